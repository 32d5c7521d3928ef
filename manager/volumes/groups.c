#include "manager/volumes/groups.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/sched/holders.h"
#include "manager/volumes/carry/carry.h"
#include "manager/volumes/data/first_use.h"
#include "manager/volumes/reconcile.h"
#include "manager/volumes/restore/joint_restore.h"
#include "manager/volumes/standby/sync.h"
#include "proto/node/node_fault.h"

struct groups {
	const struct store *store;
	const struct sched *sched;
	const struct sw_zone *(*find_zone)(void *arg, const char *name);
	void *zone_arg;
	struct ordered_map dirty_groups; /* a set of (group, 0) */
	struct ordered_map dirty_copies; /* a set of (copy, 0): they may need a group */
	struct ordered_map timers;       /* a set of (wall-clock ms, group) */
	bool must_check_all_groups, must_check_all_copies;
	bool has_sync_policies; /* in any stack */
};

struct groups *groups_new(const struct store *s, const struct sched *sched)
{
	struct groups *groups = sw_new(struct groups);

	groups->store = s;
	groups->sched = sched;
	return groups;
}

void groups_free(struct groups *groups)
{
	groups_reset(groups);
	free(groups);
}

void groups_set_time_zone_source(struct groups *groups,
				 const struct sw_zone *(*find_zone)(void *arg, const char *name),
				 void *arg)
{
	groups->find_zone = find_zone;
	groups->zone_arg = arg;
}

void groups_reset(struct groups *groups)
{
	ordered_map_fini(&groups->dirty_groups);
	ordered_map_fini(&groups->dirty_copies);
	ordered_map_fini(&groups->timers);
	groups->must_check_all_groups = groups->must_check_all_copies = true;
}

/* ---- noticing changes ---- */

static void mark(struct ordered_map *set, uint64_t id)
{
	if (id != 0)
		ordered_map_set(set, ordered_map_id_key(id), set);
}

static bool has_policies(const struct store_object *stack)
{
	return stack != NULL && ((const Pb__Stack *)stack)->n_volume_policies > 0;
}

static void mark_groups_of_service(struct groups *groups, const Pb__Service *s)
{
	sw_auto(ties) struct ties ties = ties_of_slot(s, 1);

	for (size_t i = 0; i < ties.n; i++) {
		struct store_iter it = {0};

		for (const Pb__VolumeCopy *c;
		     (c = store_next_volume_copy(groups->store, ties.items[i].name, &it)) != NULL;)
			mark(&groups->dirty_copies, c->id);
	}
}

/* Only data with a stamp can be newer than a group's. */
static void mark_groups_of_held_data(struct groups *groups, const Pb__Node *old, const Pb__Node *n)
{
	const Pb__DataInventory *inventory = held_data_of(n);

	if (msg_equal(&held_data_of(old)->base, &inventory->base))
		return;
	for (size_t i = 0; i < inventory->n_items; i++) {
		struct store_iter it = {0};

		for (const Pb__VolumeCopy *c;
		     inventory->items[i]->lineage != 0 &&
		     (c = store_next_volume_copy_by_key(groups->store, inventory->items[i]->key,
							&it)) != NULL;)
			mark(&groups->dirty_groups, c->group_id);
	}
}

static bool node_has_changed(const Pb__Node *old, const Pb__Node *n)
{
	return old == NULL || n == NULL || old->state != n->state ||
	       !msg_equal(&old->spec->base, &n->spec->base) || old->description == NULL ||
	       n->description == NULL ||
	       (node_task_fault(old->description) == NULL) !=
		       (node_task_fault(n->description) == NULL) ||
	       (node_disk_fault(old->description) == NULL) !=
		       (node_disk_fault(n->description) == NULL) ||
	       old->description->shutting_down != n->description->shutting_down;
}

static bool has_resumed(const Pb__Cluster *old, const Pb__Cluster *cluster)
{
	return old != NULL && cluster != NULL && old->pause != NULL && cluster->pause == NULL;
}

void groups_on_change(struct groups *groups, const struct store_change *c)
{
	bool has_groups = store_count(groups->store, PB__KIND__KIND_VOLUME_GROUP) > 0;

	if (c->kind == PB__KIND__KIND_VOLUME_GROUP) {
		mark(&groups->dirty_groups, c->id);
	} else if (c->kind == PB__KIND__KIND_VOLUME_COPY) {
		mark(&groups->dirty_copies, c->id);
		if (c->old != NULL)
			mark(&groups->dirty_groups, ((const Pb__VolumeCopy *)c->old)->group_id);
	} else if (c->kind == PB__KIND__KIND_CLUSTER) {
		groups->must_check_all_groups |=
			has_resumed((const Pb__Cluster *)c->old, (const Pb__Cluster *)c->new);
	} else if (c->kind == PB__KIND__KIND_STACK) {
		groups->must_check_all_copies |= has_policies(c->old) || has_policies(c->new);
	} else if (c->kind == PB__KIND__KIND_SERVICE && has_groups) {
		if (c->old != NULL) /* it may have been all that held a group together */
			mark_groups_of_service(groups, (const Pb__Service *)c->old);
		if (c->new != NULL)
			mark_groups_of_service(groups, (const Pb__Service *)c->new);
	} else if (c->kind == PB__KIND__KIND_NODE && has_groups) {
		groups->must_check_all_groups |=
			node_has_changed((const Pb__Node *)c->old, (const Pb__Node *)c->new);
		mark_groups_of_held_data(groups, (const Pb__Node *)c->old,
					 (const Pb__Node *)c->new);
	}
}

static void mark_all(const struct store *s, Pb__Kind kind, struct ordered_map *set)
{
	struct store_iter it = {0};

	for (const struct store_object *o; (o = store_next(s, kind, &it)) != NULL;)
		mark(set, o->id);
}

/* Returns 0 if the set is empty. */
static uint64_t take_first(struct ordered_map *set)
{
	struct ordered_map_iter it = ordered_map_begin(set);

	if (ordered_map_next(&it) == NULL)
		return 0;
	ordered_map_remove(set, it.key);
	return it.key.first;
}

/* ---- the pass ---- */

/* What one pass has found out about the copies that it came across, so that they need no search of their own. */
struct searches {
	struct ordered_map apart;    /* used with no member of a group */
	struct ordered_map too_many; /* used with more copies than a group can have */
};

static void searches_fini(struct searches *s)
{
	ordered_map_fini(&s->apart);
	ordered_map_fini(&s->too_many);
	*s = (struct searches){0};
}

static void note_copies(struct ordered_map *set, const struct gathering *x)
{
	for (size_t i = 0; i < x->n_copies; i++)
		ordered_map_set(set, ordered_map_id_key(x->copies[i]->id), set);
}

/* A copy joins a group if it has a policy, or if it is used together with a group's member. */
static void check_copy(struct groups *groups, struct store_tx *tx, uint64_t id,
		       struct searches *known)
{
	const Pb__VolumeCopy *c = store_tx_get(tx, PB__KIND__KIND_VOLUME_COPY, id);
	sw_auto(gathering) struct gathering x = {0};

	if (c == NULL || c->group_id != 0) {
		mark(&groups->dirty_groups, c != NULL ? c->group_id : 0);
		return;
	}
	if (ordered_map_has(&known->too_many, ordered_map_id_key(id)))
		return;
	bool needs_group = members_copy_has_policy(tx, c);
	bool is_apart = store_count(groups->store, PB__KIND__KIND_VOLUME_GROUP) == 0 ||
			ordered_map_has(&known->apart, ordered_map_id_key(id));

	if (!needs_group && is_apart)
		return;
	int rc = members_gather(tx, c->name, &x, NULL);

	if (rc == SW_ETOOBIG)
		note_copies(&known->too_many, &x);
	if (rc != 0)
		return;
	for (size_t i = 0; i < x.n_copies; i++)
		needs_group |= x.copies[i]->group_id != 0;
	if (!needs_group) {
		note_copies(&known->apart, &x);
		return;
	}
	mark(&groups->dirty_groups, members_unite(tx, &x));
	searches_fini(known); /* the new members may be used with those copies */
}

/* A group without members stays until the mirrors of removed volumes have been deleted. */
static bool wind_up(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;

	for (size_t i = 0; i < g->n_mirrors; i++) {
		g->mirrors[i]->is_standby = g->mirrors[i]->is_backup = false;
		g->mirrors[i]->is_dropped = true;
	}
	msg_free((ProtobufCMessage *)take_ptr(&g->backup));
	copies_forget_group(v->tx, g->id);
	return g->n_discarded == 0 || g->n_mirrors + g->n_spares == 0;
}

/*
 * Managers that have gone back to older state give no duty to the node that has the data by now, so
 * only its inventory tells. What tasks have written to beats a mirror of the same epoch.
 */
static void look_for_newer_data(const struct groups *groups, const struct store_tx *tx,
				Pb__VolumeGroup *g)
{
	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__GroupMember *m = g->members[i];

		for (const Pb__Node *n = NULL;
		     (n = holders_next(groups->sched, m->name, n)) != NULL;) {
			const Pb__HeldData *item = held_data_find(n, m->name);
			uint64_t epoch = held_data_epoch(item);

			if (item->lineage != m->lineage || epoch <= m->epoch ||
			    (g->newer != NULL && epoch < g->newer->epoch) ||
			    !claims_has(tx, n, m->name))
				continue;
			g->newer = g->newer ?: msg_new(&pb__newer_epoch__descriptor);
			g->newer->node_id = n->id;
			g->newer->epoch = epoch;
		}
	}
}

static void reconcile_group(struct groups *groups, struct store_tx *tx, uint64_t id)
{
	sw_automsg Pb__VolumeGroup *g = row_load(tx, id);
	struct group_view v = {tx,
			       groups->store,
			       groups->sched,
			       groups->find_zone,
			       groups->zone_arg,
			       .now_ms = store_tx_now(tx),
			       .wake_at_ms = INT64_MAX};

	if (g == NULL)
		return;
	members_gather_group(tx, g, &v.gathering);
	if (v.gathering.n_copies > 0) {
		members_unite(tx, &v.gathering);
		msg_free(&g->base);
		g = row_load(tx, id);
	}
	gathering_fini(&v.gathering);
	if (g == NULL) /* it has been merged into another */
		return;
	v.g = g;
	sync_discard_if_empty(g);
	carry_reconcile(tx, g);
	if (members_drop_unrecorded(tx, g)) {
		sync_recheck(tx, g);
		if (g->state != PB__GROUP_STATE__GROUP_STEADY)
			msg_set_str(&g->operation->error, "a volume has been forgotten");
	}
	for (size_t i = g->n_mirrors; i-- > 0;)
		if (store_node(groups->store, g->mirrors[i]->node_id) == NULL)
			row_remove_at(g->mirrors, &g->n_mirrors, i);
	if (g->newer != NULL && store_node(groups->store, g->newer->node_id) == NULL)
		msg_free(&take_ptr(&g->newer)->base);
	look_for_newer_data(groups, tx, g);
	members_split_if_apart(tx, g);
	members_gather_group(tx, g, &v.gathering);
	/* The release may bring another policy, whose mirrors would have the data staged anew. */
	if (g->n_members > 0 && !joint_restore_must_switch(g))
		upkeep_reconcile(&v);
	if (g->state != PB__GROUP_STATE__GROUP_STEADY && g->operation->n_joint_ids > 0)
		joint_restore_reconcile(&v);
	else if (g->state != PB__GROUP_STATE__GROUP_STEADY)
		operation_reconcile(&v);
	gathering_fini(&v.gathering);
	failover_reconcile(&v);
	if (g->n_members == 0 && wind_up(&v))
		store_tx_remove(tx, PB__KIND__KIND_VOLUME_GROUP, id);
	else
		row_save(tx, g);
	if (v.wake_at_ms != INT64_MAX)
		ordered_map_set(&groups->timers, ordered_map_pair_key((uint64_t)v.wake_at_ms, id),
				groups);
}

bool groups_run(struct groups *groups, struct store_tx *tx, size_t max_changes)
{
	enum { CHECKS_PER_PASS_MAX = 500 };
	struct store_iter changes = {0};
	struct store_change change;
	sw_auto(searches) struct searches known = {0};
	unsigned n_checks = 0;

	if (groups->must_check_all_copies) {
		mark_all(groups->store, PB__KIND__KIND_VOLUME_COPY, &groups->dirty_copies);
		groups->has_sync_policies = first_use_matters(groups->store);
	}
	if (groups->must_check_all_groups)
		mark_all(groups->store, PB__KIND__KIND_VOLUME_GROUP, &groups->dirty_groups);
	groups->must_check_all_copies = groups->must_check_all_groups = false;
	while (store_tx_next_change(tx, PB__KIND__KIND_VOLUME_COPY, &changes, &change))
		mark(&groups->dirty_copies, change.id);
	while (groups_next_due_ms(groups) <= store_tx_now(tx)) {
		struct ordered_map_iter it = ordered_map_begin(&groups->timers);

		ordered_map_next(&it);
		mark(&groups->dirty_groups, it.key.second);
		ordered_map_remove(&groups->timers, it.key);
	}
	for (uint64_t id;
	     n_checks++ < CHECKS_PER_PASS_MAX && store_tx_change_count(tx) < max_changes;) {
		if ((id = take_first(&groups->dirty_copies)) != 0)
			check_copy(groups, tx, id, &known);
		else if ((id = take_first(&groups->dirty_groups)) != 0)
			reconcile_group(groups, tx, id);
		else
			return false;
	}
	return true;
}

void groups_follow_placements(struct groups *groups, struct store_tx *tx)
{
	sw_auto(ordered_map) struct ordered_map placed = {0};
	struct store_iter it = {0};
	struct store_change c;

	while (groups->has_sync_policies && store_tx_next_change(tx, PB__KIND__KIND_TASK, &it, &c))
		if (c.new != NULL && ((const Pb__Task *)c.new)->node_id != 0 &&
		    (c.old == NULL || ((const Pb__Task *)c.old)->node_id == 0))
			mark(&placed, c.id);
	for (uint64_t id; (id = take_first(&placed)) != 0;)
		reconcile_group(groups, tx,
				first_use_record(tx, store_tx_get(tx, PB__KIND__KIND_TASK, id)));
}

int64_t groups_next_due_ms(const struct groups *groups)
{
	struct ordered_map_iter it = ordered_map_begin(&groups->timers);

	return ordered_map_next(&it) != NULL ? (int64_t)it.key.first : INT64_MAX;
}
