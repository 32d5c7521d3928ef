/*
 * Places a sidecar's task beside tasks of its anchors (store/anchors.h). The anchors were placed
 * first, with regard to the sidecar's data and constraints, because they are its companions.
 */
#include "base/mem.h"
#include "base/str.h"
#include "manager/sched/internal.h"
#include "manager/store/anchors.h"
#include "proto/condition/texts.h"
#include "proto/data/volume_group.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

struct binding {
	const struct sched *sched;
	struct store_tx *tx;
	const struct task_group *group;
	const Pb__Task *task;
};

static bool is_usable(const struct binding *b, const Pb__Anchor *anchor, const Pb__Task *t)
{
	return t != NULL && anchor_task_is_present(b->tx, anchor, t) &&
	       t->state >= PB__TASK_STATE__TASK_STARTING &&
	       (task_counts_as_replica(t) || task_has_ended(t)) &&
	       node_info_get(b->sched, t->node_id) != NULL;
}

/* A node with room comes first, then the same slot, and then a task that is up. */
static unsigned rank_task(const struct binding *b, const Pb__Task *t)
{
	bool fits =
		first_failing_filter(b->sched, b->group, node_info_get(b->sched, t->node_id)) < 0;

	return 4U * fits + 2U * (t->slot == b->task->slot) +
	       (t->state >= PB__TASK_STATE__TASK_RUNNING);
}

/* Returns the anchor's best task on the node (0 = on any node), or NULL. */
static const Pb__Task *find_anchor_task(const struct binding *b, const Pb__Anchor *anchor,
					uint64_t node_id)
{
	const struct store *store = b->sched->store;
	const Pb__Service *s = (const Pb__Service *)store_find_by_name(
		store, PB__KIND__KIND_SERVICE, anchor->service);
	const Pb__Task *best = NULL;
	struct store_iter it = {0};
	bool has_same_slot = false;

	for (const Pb__Task *t;
	     s != NULL && (t = store_next_service_task(store, s->id, &it)) != NULL;) {
		t = store_tx_get(b->tx, PB__KIND__KIND_TASK, t->id);
		has_same_slot |= t != NULL && t->slot == b->task->slot &&
				 t->desired != PB__TASK_STATE__TASK_REMOVE;
		if (is_usable(b, anchor, t) && (node_id == 0 || t->node_id == node_id) &&
		    (best == NULL || rank_task(b, t) > rank_task(b, best)))
			best = t;
	}
	/* Replicas pair up by slot, since two in one namespace would compete for its ports. */
	return best != NULL && has_same_slot && best->slot != b->task->slot &&
			       b->group->service->spec->replicas > 1
		       ? NULL
		       : best;
}

/* An anchor that ran before it had this sidecar moves to the sidecar's data, if it is free to. */
static void call_anchor_home(const struct binding *b, const Pb__Task *anchor_task,
			     const struct node_info *n)
{
	struct task_group g;

	task_group_init(&g, b->sched, b->tx, anchor_task);
	sw_auto(home_node) struct home_node home =
		sched_find_home_node(b->sched, b->tx, &g, anchor_task, NULL, 0);

	if (home.node_id == n->id && !anchor_task->moving && task_counts_as_replica(anchor_task) &&
	    !service_is_job(g.service) && first_failing_filter(b->sched, &g, n) < 0)
		((Pb__Task *)store_tx_edit(b->tx, PB__KIND__KIND_TASK, anchor_task->id))->moving =
			true;
	task_group_fini(&g);
}

/* Returns why the node can't take the task, or NULL if it can. */
static char *check_node(const struct binding *b, const struct home_node *home)
{
	struct node_info *n = node_info_get(b->sched, home->node_id);
	int filter = first_failing_filter(b->sched, b->group, n);

	if (filter < 0)
		return NULL;
	return sched_fits_after_predecessor(b->sched, b->group, b->task, n)
		       ? sw_strdup(TASK_NEEDS_ROOM_OF_PREDECESSOR)
		       : sched_explain_wait_for_home_node(b->sched, home, filter);
}

/* Handles an anchor without a task where the sidecar must run. Returns the reason to wait. */
static char *await_anchor(const struct binding *b, const Pb__Anchor *anchor,
			  const struct home_node *home)
{
	const Pb__Task *elsewhere = find_anchor_task(b, anchor, 0);
	const struct node_info *n = node_info_get(b->sched, home->node_id);

	if (elsewhere == NULL || n == NULL || home->subject == NULL)
		return sw_asprintf("waiting for a task of service %s, whose %s it uses",
				   anchor->service, anchor->network ? "network" : "volumes");
	/* Data that is being moved may be on its way to the anchor. */
	if (home->group == NULL || group_target_id(home->group) == 0)
		call_anchor_home(b, elsewhere, n);
	return sw_asprintf("%s is on %s, but it must run beside service %s, which is on %s",
			   home->subject, node_info_hostname(n), anchor->service,
			   node_info_hostname(node_info_get(b->sched, elsewhere->node_id)));
}

static bool is_mounted_by_anchor(const struct binding *b, const char *volume)
{
	const Pb__TaskSpec *spec = b->group->revision->task;

	for (size_t i = 0; i < spec->n_anchors; i++) {
		const Pb__Service *anchor = (const Pb__Service *)store_tx_find_by_name(
			b->tx, PB__KIND__KIND_SERVICE, spec->anchors[i]->service);

		if (anchor == NULL)
			continue;
		sw_auto(ties) struct ties ties = ties_of_slot(anchor, b->task->slot);

		if (ties_find(&ties, volume) != NULL)
			return true;
	}
	return false;
}

/*
 * Whether the sidecar would find an empty copy of its data on any other node. It finds what its
 * anchor mounts wherever that is, and several replicas pair up with the anchor's by slot.
 */
static bool is_bound_to_data(const struct binding *b, const struct home_node *home)
{
	bool joins_third_service = home->has_shared_data &&
				   b->group->service->spec->replicas == 1 &&
				   !is_mounted_by_anchor(b, home->volume);

	return (home->has_own_data || joins_third_service) &&
	       !is_excluded_by_constraints(b->sched, b->group,
					   node_info_get(b->sched, home->node_id));
}

uint64_t sched_bind_sidecar(const struct sched *s, struct store_tx *tx, const struct task_group *g,
			    const Pb__Task *t, char **ret_reason)
{
	const struct binding b = {s, tx, g, t};
	const Pb__TaskSpec *spec = g->revision->task;
	sw_autofree uint64_t *ids = sw_new_n(uint64_t, spec->n_anchors);
	sw_auto(home_node) struct home_node home = sched_find_home_node(s, tx, g, t, NULL, 0);
	const bool is_bound = is_bound_to_data(&b, &home);
	Pb__Task *edited;

	if (!is_bound) {
		home_node_fini(&home);
		home = (struct home_node){.node_id = t->node_id};
	}
	*ret_reason = is_bound ? check_node(&b, &home) : NULL;
	for (size_t i = 0; *ret_reason == NULL && i < spec->n_anchors; i++) {
		const Pb__Task *found = find_anchor_task(&b, spec->anchors[i], home.node_id);

		if (found == NULL) {
			*ret_reason = await_anchor(&b, spec->anchors[i], &home);
			return 0;
		}
		ids[i] = found->id;
		home.node_id = found->node_id;
		if (home.subject == NULL)
			home.subject = sw_asprintf("it must run beside %s, whose task",
						   spec->anchors[i]->service);
		*ret_reason = check_node(&b, &home);
	}
	if (*ret_reason != NULL)
		return 0;
	edited = store_tx_edit(tx, PB__KIND__KIND_TASK, t->id);
	edited->anchor_task_ids = take_ptr(&ids);
	edited->n_anchor_task_ids = spec->n_anchors;
	return home.node_id;
}
