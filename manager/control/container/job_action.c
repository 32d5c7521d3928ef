#include "manager/control/container/job_action.h"

#include "manager/store/reasons.h"
#include "manager/store/task_requests.h"
#include "proto/condition/task.h"
#include "proto/msg.h"
#include "proto/service_state.h"

#include <signal.h>

/* A kill is for what runs. A run that still waits for its turn then gets it. */
static void end_runs(struct store_tx *tx, Pb__Service *job, bool is_kill)
{
	if (is_kill && *job->blocked_reason != 0)
		return;
	for (size_t i = 0; job->job != NULL && i < job->job->n_history; i++) {
		Pb__JobRun *run = job->job->history[i];

		if (run->state != PB__JOB_STATE__JOB_ACTIVE)
			continue;
		run->state = PB__JOB_STATE__JOB_REPLACED;
		run->ended_ms = store_tx_now(tx);
	}
}

/* Returns true if the task's node has yet to end it. */
static bool end_task(struct store_tx *tx, const Pb__Task *t, bool is_kill)
{
	const Pb__Node *n = store_tx_get(tx, PB__KIND__KIND_NODE, t->node_id);
	Pb__Task *edited = store_tx_edit(tx, PB__KIND__KIND_TASK, t->id);

	if (edited->desired < PB__TASK_STATE__TASK_SHUTDOWN)
		edited->desired = PB__TASK_STATE__TASK_SHUTDOWN;
	edited->may_stop = true; /* so that a node that returns does not keep it */
	/* The operator takes it upon themselves that the task is gone. */
	if (is_kill && n != NULL && n->state == PB__NODE_STATE__NODE_DOWN) {
		edited->desired = PB__TASK_STATE__TASK_REMOVE;
		return false;
	}
	return n != NULL;
}

void job_action_apply(struct store_tx *tx, const Pb__Service *job, const Pb__TaskRequest *request,
		      Pb__ServiceActionReply *reply)
{
	const struct store *store = store_tx_get_store(tx);
	bool is_kill = request->action == PB__TASK_ACTION__TASK_ACTION_KILL;
	bool only_signals = is_kill && request->signal != 0 && request->signal != SIGKILL;
	bool ends_runs = request->action != PB__TASK_ACTION__TASK_ACTION_START && !only_signals;
	struct store_iter it = {0};

	Pb__Service *edited = store_tx_edit(tx, PB__KIND__KIND_SERVICE, job->id);

	reply->service_id = job->id;
	if (ends_runs)
		end_runs(tx, edited, is_kill);
	if (!is_kill) {
		edited->stopped = request->action == PB__TASK_ACTION__TASK_ACTION_STOP;
		edited->must_start = !edited->stopped;
	}
	for (const Pb__Task *t; (t = store_next_service_task(store, job->id, &it)) != NULL;) {
		if (task_has_ended(t))
			continue;
		bool is_awaited = is_kill && task_requests_put(tx, job, t, request);

		if (ends_runs)
			is_awaited = end_task(tx, t, is_kill);
		if (is_awaited)
			msg_add(&reply->tasks, &reply->n_tasks,
				msg_clone(store_tx_get(tx, PB__KIND__KIND_TASK, t->id)));
	}
}
