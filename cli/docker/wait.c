/*
 * POST /containers/ID/wait. The agent watches a container on this node. For one on another node, we
 * poll the managers' records of its runs. See request.h for how handlers wait for answers.
 */
#include "cli/docker/find.h"
#include "proto/condition/task.h"
#include "proto/container.h"

enum { POLL_INTERVAL_MS = 250 };

/* ---- on this node ---- */

/*
 * The agent's first message confirms that the agent has begun to wait. Only then do we send the
 * response headers. Clients wait for the headers before they start the container, so even an
 * immediate exit is reported.
 */
static void wait_call_on_message(struct request *r, const ProtobufCMessage *m)
{
	const Pb__ContainerActionReply *reply = (const Pb__ContainerActionReply *)m;

	reply_begin(r, REPLY_JSON);
	if (reply->done)
		reply_line(r, json_pack("{si}", "StatusCode", reply->exit_code));
}

static void wait_call_on_end(struct request *r, const struct sw_error *status)
{
	if (r->reply_format != REPLY_NOT_STARTED && status->code != 0)
		reply_line(r, json_pack("{sis{so}}", "StatusCode", -1, "Error", "Message",
					sanitized_json_string(status->msg)));
	reply_end(r, r->reply_format == REPLY_NOT_STARTED ? status : NULL);
}

static void wait_on_this_node(struct request *r, uint64_t task_id, Pb__ContainerAction condition)
{
	static const struct request_callbacks callbacks = {.on_message = wait_call_on_message,
							   .on_end = wait_call_on_end};
	Pb__ContainerActionRequest req = PB__CONTAINER_ACTION_REQUEST__INIT;

	req.task_id = task_id;
	req.action = condition;
	stream_open(r, &callbacks, METHOD_ContainerAction, &req);
}

/* ---- on another node ---- */

/* What the polls so far have shown. */
struct remote_wait {
	int64_t exit_ms; /* of the last exit before the wait began, or 0 */
	uint64_t running_task_id;
	int64_t up_again_ms; /* of that task */
	int exit_code;
};

static int64_t last_exit_ms(const Pb__Task *t)
{
	if (task_container_phase(t) != CONTAINER_IS_EXITED)
		return t->last_exit_ms;
	return t->state == PB__TASK_STATE__TASK_SHUTDOWN && !task_has_run(t) ? 0 : t->state_ms;
}

/* Returns the run that has exited last, or NULL if none has. */
static const Pb__Task *find_last_exit(const struct object_list *runs, uint64_t first_task_id)
{
	const Pb__Task *found = NULL;

	for (size_t i = 0; i < runs->n_items; i++) {
		const Pb__Task *t = (const Pb__Task *)runs->items[i];

		if (container_first_task_id(t) == first_task_id &&
		    last_exit_ms(t) > (found != NULL ? last_exit_ms(found) : 0))
			found = t;
	}
	return found;
}

static void end_remote_wait(struct request *r, int exit_code)
{
	reply_line(r, json_pack("{si}", "StatusCode", exit_code));
	reply_end(r, NULL);
}

/* Its exit code is 0, which a client would take for a success. */
static bool lacks_exit_code(const Pb__Task *t)
{
	return t->state == PB__TASK_STATE__TASK_ORPHANED ||
	       (task_state_info(t->state)->failed && t->exit_code == 0);
}

static void end_remote_wait_with(struct request *r, const Pb__Task *t)
{
	struct sw_error err;

	if (!lacks_exit_code(t)) {
		end_remote_wait(r, t->exit_code);
		return;
	}
	sw_fail(&err, SW_EPRECOND, "the container has no exit code: %s",
		*t->message != 0 ? t->message : "its node was lost");
	wait_call_on_end(r, &err);
}

static void wait_on_another_node(struct request *r, const Pb__Task *named,
				 Pb__ContainerAction condition)
{
	uint64_t first_task_id = container_first_task_id(named);
	struct object_list runs = await_runs(r, named->service_id, first_task_id);
	const Pb__Task *present = container_find_run(runs.items, runs.n_items, first_task_id);
	const Pb__Task *exited = find_last_exit(&runs, first_task_id);
	struct remote_wait *w = r->state;

	/* A wait may last for days, and must outlive a restart of the manager. */
	if (w != NULL && request_ignore_error(r, SW_EUNAVAIL))
		request_retry_in(r, POLL_INTERVAL_MS);
	else if (r->err.code != 0)
		wait_call_on_end(r, &r->err);
	if (!request_can_continue(r))
		return;
	bool is_running = present != NULL && task_container_phase(present) == CONTAINER_IS_RUNNING;

	if (w == NULL) {
		w = r->state = sw_new(struct remote_wait);
		w->exit_ms = exited != NULL ? last_exit_ms(exited) : 0;
		w->running_task_id = is_running ? present->id : 0;
		w->up_again_ms = is_running ? present->up_again_ms : 0;
		reply_begin(r, REPLY_JSON);
	}
	bool has_exited = exited != NULL && last_exit_ms(exited) > w->exit_ms;
	/* A restart by a user is not counted as an exit, and may fall between two polls. */
	bool was_restarted = is_running && present->id == w->running_task_id &&
			     present->up_again_ms != w->up_again_ms;
	bool awaits_exit = condition != PB__CONTAINER_ACTION__ACTION_WAIT_REMOVED;
	bool is_over = !is_running && condition == PB__CONTAINER_ACTION__ACTION_WAIT_NOT_RUNNING;
	struct sw_error err;

	w->exit_code = exited != NULL ? exited->exit_code : w->exit_code;
	if (present == NULL && awaits_exit) {
		sw_fail(&err, SW_EPRECOND, "the container was removed");
		wait_call_on_end(r, &err);
	} else if (present == NULL) {
		end_remote_wait(r, w->exit_code);
	} else if (awaits_exit && (has_exited || is_over || was_restarted)) {
		end_remote_wait_with(r, exited != NULL && !was_restarted ? exited : present);
	} else {
		request_retry_in(r, POLL_INTERVAL_MS);
	}
}

/* ---- the request ---- */

static Pb__ContainerAction requested_condition(struct request *r)
{
	const char *condition = request_param(r, "condition");

	if (sw_streq(condition, "next-exit"))
		return PB__CONTAINER_ACTION__ACTION_WAIT_NEXT_EXIT;
	if (sw_streq(condition, "removed"))
		return PB__CONTAINER_ACTION__ACTION_WAIT_REMOVED;
	if (*condition != 0 && !sw_streq(condition, "not-running"))
		sw_fail(&r->err, SW_EINVAL,
			"invalid condition \"%.40s\": expected not-running, next-exit or removed",
			condition);
	return PB__CONTAINER_ACTION__ACTION_WAIT_NOT_RUNNING;
}

void containers_wait(struct request *r)
{
	Pb__ContainerAction condition = requested_condition(r);
	struct found_container found;

	if (!request_can_continue(r) || !find_container(r, &found))
		return;
	/* Only its node knows whether a standalone container is running. */
	if (!found.is_local && found.info->revision->task->standalone == NULL)
		wait_on_another_node(r, found.info->assignment->task, condition);
	else if (require_local(r, &found) != NULL)
		wait_on_this_node(r, found.location.task_id, condition);
}
