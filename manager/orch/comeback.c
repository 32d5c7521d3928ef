/*
 * Restores the depends_on order after a reboot. The successor of a task that went down with its
 * node is prepared, but starts only when each dependency has a task that meets the condition, or
 * after MAX_WAIT_MS.
 *
 * While the old node is still away, the successor is a replica that is moving. It waits only for
 * dependencies that are starting somewhere, not for those that need the node to return.
 */
#include "manager/orch/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/store/reasons.h"
#include "proto/condition/task.h"
#include "proto/condition/texts.h"
#include "proto/msg.h"

enum {
	MAX_WAIT_MINUTES = 5,
	MAX_WAIT_MS = MAX_WAIT_MINUTES * 60 * 1000,
	RECHECK_MS = 1000, /* a node can get back in contact without any change in the store */
};

static bool is_node_away(const struct service_view *v, uint64_t node_id)
{
	const Pb__Node *n = store_tx_get(v->tx, PB__KIND__KIND_NODE, node_id);

	return n != NULL && (n->state == PB__NODE_STATE__NODE_DOWN || node_is_shutting_down(n));
}

bool task_was_interrupted(const struct service_view *v, const Pb__Task *t)
{
	return task_was_ended_by_reboot(t) || (!task_has_ended(t) && is_node_away(v, t->node_id));
}

/*
 * Returns the last task before `successor` that reached a node, if it was interrupted. A NULL
 * `successor` stands for the slot's next task.
 */
static const Pb__Task *interrupted_predecessor(const struct service_view *v, const struct slot *s,
					       const Pb__Task *successor)
{
	const Pb__Task *last = NULL;

	for (size_t i = 0; i < s->n_tasks && s->tasks[i] != successor; i++)
		if (s->tasks[i]->node_id != 0)
			last = s->tasks[i];
	return last != NULL && task_was_interrupted(v, last) ? last : NULL;
}

bool comeback_is_ordered(const struct service_view *v, const struct slot *s)
{
	return v->service->spec->n_depends_on > 0 && interrupted_predecessor(v, s, NULL) != NULL;
}

static bool is_up(const struct service_view *v, const Pb__Task *t, Pb__Condition c)
{
	const struct orch *o = v->orch;
	Pb__TaskState needed = c == PB__CONDITION__SERVICE_HEALTHY ? PB__TASK_STATE__TASK_RUNNING
								   : PB__TASK_STATE__TASK_STARTING;

	return task_counts_as_replica(t) && t->state >= needed && !task_is_out_of_service(t) &&
	       !is_node_away(v, t->node_id) &&
	       (o->is_in_contact == NULL || o->is_in_contact(o->contact_arg, t->node_id));
}

static bool has_wanted_task(const struct service_view *v, const char *name)
{
	const struct store_object *s =
		store_find_by_name(v->orch->store, PB__KIND__KIND_SERVICE, name);
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     s != NULL && (t = store_next_service_task(v->orch->store, s->id, &it)) != NULL;)
		if (t->desired <= PB__TASK_STATE__TASK_RUNNING)
			return true;
	return false;
}

/* Whether the service shares the network of one that stays down, as with `restart: "no"`. */
static bool lacks_anchor(const struct service_view *v, const Pb__Service *s)
{
	const Pb__TaskSpec *task = s->spec->task;

	for (size_t i = 0; i < task->n_anchors; i++)
		if (task->anchors[i]->network && !has_wanted_task(v, task->anchors[i]->service))
			return true;
	return false;
}

/* Whether the dependency has no task that is up, but can be expected to get one. */
static bool is_coming_back(const struct service_view *v, const Pb__Dependency *d, bool is_moving)
{
	const Pb__Service *s = (const Pb__Service *)store_find_by_name(
		v->orch->store, PB__KIND__KIND_SERVICE, d->service);
	struct store_iter it = {0};
	bool expected = false;

	if (s == NULL || service_is_job(s) || d->condition == PB__CONDITION__SERVICE_COMPLETED)
		return false;
	if (lacks_anchor(v, s))
		return false;
	for (const Pb__Task *stored;
	     (stored = store_next_service_task(v->orch->store, s->id, &it)) != NULL;) {
		const Pb__Task *t = store_tx_get(v->tx, PB__KIND__KIND_TASK, stored->id);

		if (t != NULL && is_up(v, t, d->condition))
			return false;
		/* Use the stored task: a successor created in this pass is not in the index yet. */
		if (stored->desired <= PB__TASK_STATE__TASK_RUNNING)
			expected |= !is_moving ||
				    (stored->node_id != 0 && !is_node_away(v, stored->node_id));
		else if (service_is_global(s)) /* it gets no successor until its node is back */
			expected |= !is_moving && is_node_away(v, stored->node_id);
	}
	return expected;
}

bool comeback_expects(const struct service_view *v, const Pb__Dependency *d)
{
	return is_coming_back(v, d, /* is_moving */ false);
}

static void show_wait(struct service_view *v, const Pb__Task *t, const Pb__Dependency *d)
{
	char *message =
		sw_asprintf(SERVICE_WAITS_FOR "%s to be %s again (at most %d minutes)", d->service,
			    d->condition == PB__CONDITION__SERVICE_HEALTHY ? "healthy" : "started",
			    MAX_WAIT_MINUTES);

	if (!sw_streq(t->message, message) && !service_view_tx_is_full(v))
		task_set_message(v->tx, service_view_edit_task(v, t),
				 PB__TASK_REASON__REASON_AWAITS_DEPENDENCY, message);
	free(message);
}

bool comeback_must_wait(struct service_view *v, const struct slot *s, const Pb__Task *t)
{
	const Pb__ServiceSpec *spec = v->service->spec;
	const Pb__Task *predecessor =
		spec->n_depends_on > 0 ? interrupted_predecessor(v, s, t) : NULL;

	if (predecessor == NULL)
		return false;
	/* The wait begins when the task is prepared, however long its node was away. */
	if (t->state < PB__TASK_STATE__TASK_READY)
		return true;
	for (size_t i = 0; i < spec->n_depends_on && v->now_ms < t->state_ms + MAX_WAIT_MS; i++) {
		if (!is_coming_back(v, spec->depends_on[i], is_node_away(v, predecessor->node_id)))
			continue;
		show_wait(v, t, spec->depends_on[i]);
		dependencies_set_watch(v, true);
		/* Rounded, so that repeated checks share one timer. */
		service_view_wake_at(v, (v->now_ms / RECHECK_MS + 1) * RECHECK_MS);
		return true;
	}
	return false;
}
