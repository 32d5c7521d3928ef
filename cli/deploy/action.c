#include "cli/deploy/action.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/task_error.h"
#include "cli/deploy/wait_kills.h"
#include "proto/condition/task.h"
#include "proto/msg.h"

enum { TIMEOUT_MS = 10 * 60 * 1000, EXPLAIN_INTERVAL_MS = 1000 };

/* Returns the task that now stands for `asked`: itself, or the successor that starts in its place. */
static const Pb__Task *find_current(const struct object_list *tasks, const Pb__Task *asked)
{
	const Pb__Task *same = NULL, *successor = NULL;

	for (size_t i = 0; i < tasks->n_items; i++) {
		const Pb__Task *t = (const Pb__Task *)tasks->items[i];

		if (t->id == asked->id)
			same = t;
		else if (t->slot == asked->slot && (t->slot != 0 || t->node_id == asked->node_id) &&
			 t->created_ms > (successor ?: asked)->created_ms)
			successor = t;
	}
	if (successor != NULL && task_has_start_request(asked) &&
	    (same == NULL || (task_has_start_request(same) && !task_counts_as_replica(same))))
		return successor;
	return same;
}

static bool is_done(const Pb__Task *asked, const Pb__Task *t)
{
	if (t == NULL || t->desired == PB__TASK_STATE__TASK_REMOVE)
		return true;
	if (asked->job_run != 0 && !task_counts_as_replica(asked)) /* its run was ended */
		return task_has_ended(t);
	if (t->id != asked->id)
		return t->state >= PB__TASK_STATE__TASK_STARTING || task_is_stopped(t);
	if (!task_has_request(t) || t->request->serial != asked->request->serial)
		return true;
	/* No node will act on such a task, and the request keeps it from being replaced. */
	return !task_has_start_request(t) &&
	       (!task_counts_as_replica(t) || t->state < PB__TASK_STATE__TASK_ASSIGNED);
}

static bool has_failed_to_start(const Pb__Task *t)
{
	return t != NULL && (t->state == PB__TASK_STATE__TASK_REJECTED ||
			     t->reason == PB__TASK_REASON__REASON_START_FAILED);
}

int action_check(const char *service, const Pb__Task *asked, const struct object_list *tasks,
		 bool *ret_is_done, struct sw_error *err)
{
	const Pb__Task *t = find_current(tasks, asked);

	*ret_is_done = is_done(asked, t);
	if (*ret_is_done && task_has_start_request(asked) && has_failed_to_start(t))
		return sw_fail(err, SW_EPRECOND, "service %s could not start: %s", service,
			       t->message);
	return 0;
}

static int check_request_errors(const char *service, const Pb__ServiceActionReply *reply,
				const struct object_list *tasks, struct sw_error *err)
{
	for (size_t i = 0; i < reply->n_tasks; i++) {
		const Pb__Task *asked = reply->tasks[i], *t = cli_find_by_id(tasks, asked->id);

		if (t != NULL && *t->request_error != 0 && task_has_request(asked) &&
		    t->request_done == task_request_serial(asked))
			return task_error_set(service, t->request_error, err);
	}
	return 0;
}

static void report_kills(struct waiting *waiting, const char *service,
			 const Pb__ServiceActionReply *reply, const struct object_list *tasks)
{
	for (size_t i = 0; i < reply->n_tasks; i++) {
		const Pb__Task *asked = reply->tasks[i], *t = cli_find_by_id(tasks, asked->id);

		if (t != NULL && t->killed_after_ms != 0 && t->killed_ms != asked->killed_ms)
			kills_report_task(waiting, service, t);
	}
}

/* Says once why a task waits. Fails if its node is down and nothing can take its place. */
static int explain_delay(struct waiting *waiting, const char *service, const Pb__Task *t,
			 uint64_t *told_hash, struct sw_error *err)
{
	sw_automsg Pb__Node *node = NULL;
	int rc = 0;

	if (t->state == PB__TASK_STATE__TASK_PENDING && *t->message != 0 &&
	    sw_hash_str(t->message) != *told_hash) {
		*told_hash = sw_hash_str(t->message);
		reporter_warn(waiting->out, "service %s waits: %s", service, t->message);
	}
	if (t->node_id != 0 && !task_has_start_request(t))
		rc = client_get(waiting->client, PB__KIND__KIND_NODE, sw_id_format(t->node_id).text,
				&node, err);
	if (rc != 0 || node == NULL || node->state != PB__NODE_STATE__NODE_DOWN ||
	    node->description == NULL)
		return rc == SW_ENOTFOUND ? 0 : rc;
	return sw_fail(err, SW_EPRECOND,
		       "node %s is down, so service %s may still run there; the request stands",
		       node->description->hostname, service);
}

static int await_reply(struct waiting *waiting, const Pb__ServiceActionRequest *request,
		       const Pb__ServiceActionReply *reply, struct sw_error *err)
{
	uint64_t deadline_ms = sw_mono_ms() + TIMEOUT_MS +
			       (request->grace_ms > 0 ? (uint64_t)request->grace_ms : 0);
	struct sw_backoff backoff = {.first_ms = 20, .max_ms = 250};
	uint64_t explain_at_ms = sw_mono_ms() + EXPLAIN_INTERVAL_MS, told_hash = 0;
	size_t n_done = 0;

	while (n_done < reply->n_tasks) {
		sw_auto(object_list) struct object_list tasks = {0};

		client_backoff_sleep(&backoff);
		if (client_list_filtered(waiting->client, PB__KIND__KIND_TASK, 0, reply->service_id,
					 0, &tasks, err) != 0)
			return err->code;
		for (bool has_ended = true; has_ended && n_done < reply->n_tasks;
		     n_done += has_ended)
			if (action_check(request->ref, reply->tasks[n_done], &tasks, &has_ended,
					 err) != 0)
				return err->code;
		if (n_done == reply->n_tasks) {
			report_kills(waiting, request->ref, reply, &tasks);
			return check_request_errors(request->ref, reply, &tasks, err);
		}
		if (sw_mono_ms() >= explain_at_ms) {
			explain_at_ms = sw_mono_ms() + EXPLAIN_INTERVAL_MS;
			if (explain_delay(waiting, request->ref,
					  find_current(&tasks, reply->tasks[n_done]), &told_hash,
					  err) != 0)
				return err->code;
		}
		if (sw_mono_ms() >= deadline_ms)
			return sw_fail(
				err, SW_ETIMEOUT,
				"timed out waiting for service %s, but the request stands: see "
				"\"swarmctl explain %s\"",
				request->ref, request->ref);
	}
	return 0;
}

int action_run(struct waiting *waiting, Pb__ServiceActionRequest *const *requests, size_t n,
	       struct sw_error *err)
{
	sw_autofree Pb__ServiceActionReply **replies = sw_new_n(Pb__ServiceActionReply *, n + 1);
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = client_call(waiting->client, METHOD_ServiceAction, &requests[i]->base,
				 &replies[i], err);
	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = await_reply(waiting, requests[i], replies[i], err);
	for (size_t i = 0; i < n; i++)
		msg_cleanup(&replies[i]);
	return rc;
}
