/*
 * Decides how a serving task is replaced: which of the two goes first, and when the new one is ready.
 * Nothing here asks why. A task becomes outdated, and update.c then replaces it, for these causes:
 *
 *	a new version       a deploy, `service update`, a rollback, a changed secret or config, or a
 *	                    dependency with `restart: true`
 *	a forbidden node    a drain, a changed constraint, or a changed label of the node
 *	a sick node         its disk has failed
 *	a better node       `swarmctl rebalance`, or a node that joins
 */
#include "manager/orch/internal.h"

#include "base/mem.h"
#include "manager/store/reasons.h"
#include "proto/condition/task.h"
#include "proto/local_data.h"
#include "proto/replacement.h"
#include "proto/revision.h"

bool replacement_has_hooks(const Pb__Service *s)
{
	const Pb__TaskSpec *t = s->spec->task;

	return t != NULL && t->container != NULL && t->container->n_post_start > 0;
}

/* Whether two tasks of one slot would compete for nothing that the managers know of. */
static bool can_overlap(const struct store *store, const Pb__Service *s)
{
	sw_autofree char *anonymous = tie_name_for_anonymous_volumes(s->id);

	return !spec_tasks_compete(s->spec) && !service_keeps_anonymous_volume(s) &&
	       spec_writable_mount(s->spec) == NULL &&
	       store_next_volume_copy(store, anonymous, &(struct store_iter){0}) == NULL;
}

static bool has_route(const struct service_view *v)
{
	return store_http_site(v->orch->store, v->service->id) != NULL;
}

bool orch_starts_first_for_visitors(const struct store *store, const Pb__Service *s)
{
	/* Any other service may be a queue's only worker, which must not run twice. */
	bool has_visitors = s->spec->n_ports > 0 || store_http_site(store, s->id) != NULL;

	return spec_has_default_order(s->spec) && has_visitors && can_overlap(store, s);
}

static bool service_starts_first(const struct service_view *v)
{
	const Pb__ServiceSpec *spec = v->service->spec;
	const struct store *store = v->orch->store;
	const Pb__UpdateConfig *config = effective_update_config(v->service);

	if (!update_omits_order(config))
		return config->order == PB__UPDATE_ORDER__START_FIRST;
	/* A rollback follows the order of updates, but in Docker's stacks it stops first. */
	if (!update_omits_order(spec->update))
		return spec_asks_to_start_first(spec) && spec_follows_compose(spec);
	if (replacement_has_hooks(v->service))
		return can_overlap(store, v->service);
	return orch_starts_first_for_visitors(store, v->service);
}

/* Whether the slot's next task takes over the files of one that has yet to end. */
static bool hands_over_files(const struct service_view *v, const struct slot *s)
{
	for (size_t i = 0; v->revision != NULL && i < s->n_tasks; i++) {
		const Pb__Task *t = s->tasks[i];

		if (task_has_ended(t) || service_view_task_in_current_family(v, t))
			continue;
		const Pb__Revision *r =
			store_tx_get(v->tx, PB__KIND__KIND_REVISION, t->revision_id);

		if (r != NULL && revision_lineage_id(r) == revision_lineage_id(v->revision))
			return true;
	}
	return false;
}

bool slot_uses_start_first(const struct service_view *v, const struct slot *s)
{
	const Pb__Task *outdated = slot_live_task(v, s, WANT_OUTDATED_TASK);

	if (hands_over_files(v, s))
		return false;
	/* When rebalancing moves a task, that task keeps running until its successor is running. */
	return service_starts_first(v) ||
	       (outdated != NULL && outdated->moving && !task_is_on_failed_disk(v, outdated) &&
		service_view_task_in_current_family(v, outdated) &&
		!service_view_is_node_drained_or_excluded(v, outdated));
}

static bool slot_listens(const struct slot *s)
{
	for (size_t i = 0; i < s->n_tasks; i++)
		if (task_is_serving(s->tasks[i]) && task_closed_port(s->tasks[i]) == NULL)
			return true;
	return false;
}

/* `except` may be NULL. The search is done once, because a pass may create thousands of tasks. */
static bool has_listening_slot(struct service_view *v, const struct slot *except)
{
	size_t n = 0;

	for (size_t i = 0; !v->has_sought_listeners && n < SW_COUNT(v->listeners) && i < v->n_slots;
	     i++)
		if (slot_listens(&v->slots[i]))
			v->listeners[n++] = &v->slots[i];
	v->has_sought_listeners = true;
	return v->listeners[1] != NULL || (v->listeners[0] != NULL && v->listeners[0] != except);
}

bool replacement_awaits_ports(struct service_view *v, const struct slot *s)
{
	const Pb__ServiceSpec *spec = v->service->spec;

	/* If no other task answers meanwhile, to hold this one back would keep nothing up. */
	if (service_is_job(v->service) || !has_listening_slot(v, /* except */ NULL))
		return false;
	if (s != NULL ? slot_uses_start_first(v, s) : service_starts_first(v))
		return has_route(v) || spec_known_ports(spec).n > 0;
	/*
	 * The old task stops first, and the next replica must not stop before this one listens. But
	 * an anchor's port may be its sidecar's, which starts only once the anchor runs.
	 */
	return spec_follows_compose(spec) && !spec->has_sidecars && has_listening_slot(v, s) &&
	       (has_route(v) || spec_known_ports(spec).are_published);
}
