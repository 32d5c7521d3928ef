#include "manager/store/task_requests.h"

#include "manager/store/anchors.h"
#include "manager/store/reasons.h"
#include "proto/condition/task.h"
#include "proto/msg.h"
#include "proto/service_state.h"

int task_requests_check_service(const Pb__Service *s, struct sw_error *err)
{
	if (s->removing)
		return sw_fail(err, SW_EPRECOND, "service %s is being removed", s->spec->name);
	if (service_is_job(s))
		return sw_fail(err, SW_EPRECOND,
			       "service %s is a job, whose containers can't be stopped or started "
			       "one by one",
			       s->spec->name);
	if (!spec_follows_compose(s->spec))
		return sw_fail(err, SW_EPRECOND,
			       "service %s was not deployed by Compose's rules, so it can't be "
			       "stopped or started: scale it, or deploy it with \"swarmctl up\"",
			       s->spec->name);
	return 0;
}

static bool is_node_available(const struct store_tx *tx, const Pb__Task *t)
{
	const Pb__Node *n = store_tx_get(tx, PB__KIND__KIND_NODE, t->node_id);

	return n != NULL && n->state != PB__NODE_STATE__NODE_DOWN &&
	       (n->spec == NULL || n->spec->availability != PB__AVAILABILITY__DRAIN);
}

static uint64_t family_of(const struct store_tx *tx, uint64_t revision_id)
{
	const Pb__Revision *r = store_tx_get(tx, PB__KIND__KIND_REVISION, revision_id);

	return r != NULL && r->family_id != 0 ? r->family_id : revision_id;
}

static bool can_start_in_place(const struct store_tx *tx, const Pb__Service *s, const Pb__Task *t)
{
	return task_counts_as_replica(t) && !t->moving && !task_has_lost_anchor(tx, t) &&
	       (t->node_id == 0 || is_node_available(tx, t)) &&
	       family_of(tx, t->revision_id) == family_of(tx, s->revision_id);
}

static bool is_needed(const Pb__Service *s, const Pb__Task *t, Pb__TaskAction action)
{
	bool is_down = task_is_stopped(t) || !task_counts_as_replica(t);
	bool has_started = t->state >= PB__TASK_STATE__TASK_STARTING;

	switch (action) {
	case PB__TASK_ACTION__TASK_ACTION_START:
		return is_down;
	case PB__TASK_ACTION__TASK_ACTION_RESTART:
		return is_down || has_started;
	case PB__TASK_ACTION__TASK_ACTION_STOP:
		if (t->state == PB__TASK_STATE__TASK_COMPLETE && service_may_complete(s))
			return task_has_start_request(t);
		/* One that was stopped on its node gets a request too; see keep_service_stopped. */
		return !task_is_stopped(t) || task_has_request(t) || t->request == NULL;
	case PB__TASK_ACTION__TASK_ACTION_PAUSE:
	case PB__TASK_ACTION__TASK_ACTION_UNPAUSE:
		return !is_down && has_started && !task_has_start_request(t);
	default:
		return !is_down && has_started;
	}
}

bool task_requests_put(struct store_tx *tx, const Pb__Service *s, const Pb__Task *t,
		       const Pb__TaskRequest *request)
{
	bool was_stopped = task_is_stopped(t);
	uint64_t serial = task_request_serial(t) + 1;
	/* A global service's task was shut down, or can't start, because of its node. */
	bool lacks_node = service_is_global(s) &&
			  (!is_node_available(tx, t) ||
			   (t->state == PB__TASK_STATE__TASK_SHUTDOWN && !was_stopped));

	if (!is_needed(s, t, request->action))
		return false;
	Pb__Task *edited = store_tx_edit(tx, PB__KIND__KIND_TASK, t->id);

	msg_cleanup(&edited->request);
	edited->request = msg_clone_of(Pb__TaskRequest, request);
	edited->request->serial = serial;
	/* This takes it out of load balancing, even if its node never answers. */
	if (task_is_stopped(edited))
		task_take_out_of_service(edited);
	if (request->action != PB__TASK_ACTION__TASK_ACTION_KILL &&
	    !task_action_uses_freezer(request->action))
		task_forgive_restarts(tx, edited);
	if (was_stopped && !task_is_stopped(edited) && !can_start_in_place(tx, s, edited)) {
		edited->desired = PB__TASK_STATE__TASK_SHUTDOWN;
		edited->may_stop = true; /* or else its agent would see only the request */
	}
	return !lacks_node;
}

void task_requests_put_action(struct store_tx *tx, const Pb__Service *s, const Pb__Task *t,
			      Pb__TaskAction action)
{
	Pb__TaskRequest request = PB__TASK_REQUEST__INIT;

	request.action = action;
	request.grace_ms = -1;
	task_requests_put(tx, s, t, &request);
}

void task_requests_put_retry(struct store_tx *tx, const Pb__Service *s, const Pb__Task *t)
{
	/* It applies to the same tasks as a restart, but the node must take it as a start. */
	if (!is_needed(s, t, PB__TASK_ACTION__TASK_ACTION_RESTART))
		return;
	task_requests_put_action(tx, s, t, PB__TASK_ACTION__TASK_ACTION_RESTART);
	Pb__Task *edited = store_tx_edit(tx, PB__KIND__KIND_TASK, t->id);

	edited->request->action = PB__TASK_ACTION__TASK_ACTION_START;
}
