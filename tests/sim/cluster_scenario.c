/* Lets a scenario act as an operator does: with the real API's handlers, and requests written as text. */
#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/progress.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"
#include "tests/sim/cluster.h"

#include <stdarg.h>
#include <stdio.h>

enum { PATIENCE_MS = 10 * 60 * 1000, STEP_MS = 50 };

static void request_on_done(void *arg, int rc)
{
	*(int *)arg = rc;
}

bool scenario_try(struct world *w, const struct operation *op, const char *request_text)
{
	enum { PENDING = 1, ANSWER_MAX_MS = 2000 };
	static int outcome; /* the answer may come after this call has given up */
	struct manager *leader = find_leader(w);
	struct sw_error err;

	if (leader == NULL || outcome == PENDING)
		return false;
	sw_automsg ProtobufCMessage *request = msg_text_read(op->request, request_text);
	sw_automsg ProtobufCMessage *reply = msg_new(op->reply);
	struct store_tx *tx = store_tx_new(leader->store, sw_wall_ms());
	struct control control = control_context_of(leader);

	outcome = op->build(&control, tx, request, reply, &err);
	if (outcome != 0)
		world_fail(w, err.msg, 0, 0);
	else
		outcome = manager_propose(leader, tx, request_on_done, &outcome) ? PENDING
										 : SW_ENOTLEADER;
	store_tx_free(tx);
	for (int ms = 0; outcome == PENDING && ms < ANSWER_MAX_MS; ms += STEP_MS)
		world_run(w, STEP_MS, /* inject_faults */ false);
	return outcome == 0;
}

void scenario_do(struct world *w, const struct operation *op, const char *format, ...)
{
	char text[4000];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof text, format, args);
	va_end(args);
	for (int ms = 0; *w->failure == 0 && !scenario_try(w, op, text); ms += STEP_MS) {
		if (ms > PATIENCE_MS)
			world_fail(w, "a request was never accepted", 0, 0);
		world_run(w, STEP_MS, /* inject_faults */ false);
	}
}

const Pb__Service *scenario_service(const struct store *store, const char *name)
{
	return (const Pb__Service *)store_find_by_name(store, PB__KIND__KIND_SERVICE, name);
}

struct progress scenario_judge(const struct store *store, const Pb__Service *s)
{
	static const struct deploy_terms terms = {.monitor_ms = -1};
	sw_auto(task_list) struct task_list tasks = {0};
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, s->id, &it)) != NULL;)
		task_list_add(&tasks, t);
	return progress_of(s, &tasks, &terms, sw_wall_ms());
}

void scenario_await(struct world *w, const char *name)
{
	for (int ms = 0; *w->failure == 0 && ms < PATIENCE_MS; ms += STEP_MS) {
		const struct store *store = newest_store(w);

		if (scenario_judge(store, scenario_service(store, name)).condition.has_converged)
			return;
		world_run(w, STEP_MS, /* inject_faults */ false);
	}
	sw_autofree char *message = sw_asprintf("%s did not converge", name);

	world_fail(w, message, 0, 0);
}

#define OPERATION(name, request, reply)                                                      \
	const struct operation op_##name = {ctl_tx_for_##name, &pb__##request##__descriptor, \
					    &pb__##reply##__descriptor}
OPERATION(stack_apply, stack_apply_request, stack_apply_reply);
OPERATION(stack_rollback, stack_rollback_request, stack_apply_reply);
OPERATION(service_update, service_update_request, id_reply);
OPERATION(service_action, service_action_request, service_action_reply);
OPERATION(node_update, node_update_request, id_reply);
OPERATION(rebalance, rebalance_request, rebalance_reply);
