/*
 * What synchronous standbys mean for placement. A new volume needs a node that can hold its disk, and
 * both nodes of a disk keep room for those of its tasks that are not there. That includes the primary,
 * or the other tasks of a lost node could take the room in the moment after a takeover.
 */
#include "base/mem.h"
#include "manager/data/companions.h"
#include "manager/data/copies.h"
#include "manager/sched/holders.h"
#include "manager/sched/internal.h"
#include "proto/service_state.h"
#include "proto/standby/sync_state.h"
#include "proto/standby/sync_support.h"

/* ---- new volumes ---- */

static bool volume_exists(const struct sched *s, const struct store_tx *tx, const char *name)
{
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = copies_next(tx, name, &it)) != NULL;)
		if (!c->unchanged)
			return true;
	return holders_next(s, name, NULL) != NULL;
}

uint64_t standbys_new_bytes(const struct sched *s, const struct store_tx *tx,
			    const struct task_group *g, uint32_t slot)
{
	sw_auto(ties) struct ties ties = {0};
	uint64_t sum = 0;

	if (g->stack == NULL || g->stack->n_volume_policies == 0)
		return 0;
	ties = ties_of_slot(g->service, slot);
	for (size_t i = 0; i < ties.n; i++) {
		uint64_t size = tie_sync_size(g->stack, g->service, &ties.items[i]);

		if (size != 0 && !volume_exists(s, tx, ties.items[i].name))
			sum += size;
	}
	return sum;
}

static int check_disk(const struct task_group *g, const struct node_info *n, struct sw_error *err)
{
	return sync_support_check(n->node->description, g->new_sync_bytes + n->new_sync_bytes, err);
}

bool standbys_disk_fits(const struct sched *s, const struct task_group *g,
			const struct node_info *n)
{
	(void)s;
	return g->new_sync_bytes == 0 || check_disk(g, n, NULL) == 0;
}

void explain_sync_disk(const struct task_group *g, const struct node_info *n, struct sw_buf *b)
{
	struct sw_error err;

	if (check_disk(g, n, &err) != 0)
		sw_buf_add_str(b, err.msg);
}

/* ---- which tasks go with the disks ---- */

static void add_room(struct sched *s, const Pb__VolumeGroup *g, uint64_t service_id,
		     uint64_t n_tasks)
{
	const uint64_t node_ids[] = {g->primary_id, g->sync->standby_id};

	for (size_t i = 0; n_tasks > 0 && i < SW_COUNT(node_ids); i++) {
		struct ordered_map_key key = {node_ids[i], service_id};

		ordered_map_set(&s->rooms, key,
				(void *)((uintptr_t)ordered_map_get(&s->rooms, key) + n_tasks));
	}
}

/* `slots` maps (service, slot) to the service. */
static void find_users(const struct store_tx *tx, const Pb__VolumeCopy *c,
		       struct ordered_map *slots)
{
	for (size_t i = 0; c != NULL && i < c->n_users; i++) {
		const Pb__VolumeUser *u = c->users[i];
		const Pb__Service *user = store_tx_get(tx, PB__KIND__KIND_SERVICE, u->service_id);

		if (user != NULL && !user->one_off && u->slot <= user->spec->replicas &&
		    tie_hold_on_slot(user, u->slot, c->name) != HOLD_NONE)
			ordered_map_set(slots, ordered_map_pair_key(user->id, u->slot),
					(void *)user);
	}
}

static void add_rooms_of_group(struct sched *s, const struct store_tx *tx, const Pb__VolumeGroup *g)
{
	sw_auto(ordered_map) struct ordered_map slots = {0}, counted = {0};
	struct ordered_map_iter it;

	for (size_t i = 0; i < g->n_members; i++)
		find_users(tx, copies_find(tx, g->members[i]->name, g->primary_id), &slots);
	it = ordered_map_begin(&slots);
	for (const Pb__Service *user; (user = ordered_map_next(&it)) != NULL;) {
		add_room(s, g, user->id, 1);
		ordered_map_set(&counted, ordered_map_id_key(user->id), s);
	}
	it = ordered_map_begin(&slots);
	for (const Pb__Service *user; (user = ordered_map_next(&it)) != NULL;) {
		sw_auto(companions) struct companions c = companions_find(
			tx, user, user->spec->task, &(Pb__Task){.slot = (uint32_t)it.key.second});

		for (size_t i = 1; i < c.n; i++) {
			const Pb__Service *other = c.members[i].service;

			if (!other->one_off &&
			    ordered_map_set(&counted, ordered_map_id_key(other->id), s) == NULL)
				add_room(s, g, other->id,
					 spec_needs_several_nodes(other->spec)
						 ? 1
						 : other->spec->replicas);
		}
	}
}

static void refresh_rooms(struct sched *s)
{
	struct store_tx *tx = store_tx_new(s->store, 0);
	struct store_iter it = {0};

	ordered_map_fini(&s->rooms);
	s->has_stale_rooms = s->has_sync_disks = false;
	for (const struct store_object *o;
	     (o = store_next(s->store, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;)
		if (((const Pb__VolumeGroup *)o)->sync != NULL) {
			s->has_sync_disks = true;
			add_rooms_of_group(s, tx, (const Pb__VolumeGroup *)o);
		}
	store_tx_free(tx);
}

static bool group_affects_rooms(const Pb__VolumeGroup *a, const Pb__VolumeGroup *b)
{
	if (a == NULL || b == NULL)
		return (a ?: b)->sync != NULL;
	return group_sync(a)->id != group_sync(b)->id ||
	       group_sync(a)->standby_id != group_sync(b)->standby_id ||
	       (b->sync != NULL && a->transition != b->transition);
}

static bool service_affects_rooms(const Pb__Service *a, const Pb__Service *b)
{
	return a == NULL || b == NULL || a->revision_id != b->revision_id ||
	       a->spec->replicas != b->spec->replicas || a->removing != b->removing;
}

void standbys_on_change(struct sched *s, const struct store_change *c)
{
	bool matters = false;

	if (c->kind == PB__KIND__KIND_VOLUME_GROUP)
		matters = group_affects_rooms((const Pb__VolumeGroup *)c->old,
					      (const Pb__VolumeGroup *)c->new);
	else if (s->has_sync_disks && c->kind == PB__KIND__KIND_SERVICE)
		matters = service_affects_rooms((const Pb__Service *)c->old,
						(const Pb__Service *)c->new);
	else if (s->has_sync_disks && c->kind == PB__KIND__KIND_VOLUME_COPY)
		matters = ((const Pb__VolumeCopy *)(c->new ?: c->old))->group_id != 0;
	else if (c->kind == PB__KIND__KIND_STACK && c->old != NULL) /* a key may be gone */
		s->must_retry_waiting_tasks |= ((const Pb__Stack *)c->old)->n_volume_policies > 0;
	s->has_stale_rooms |= matters;
	s->must_retry_waiting_tasks |= matters;
}

/* ---- the room ---- */

struct kept_room standbys_kept_room(const struct sched *s, const struct node_info *n,
				    uint64_t service_id)
{
	struct kept_room kept = {0};
	struct ordered_map_iter it;

	if (s->has_stale_rooms)
		refresh_rooms((struct sched *)s);
	/* Two groups that don't both fit must not keep each other out. */
	if (!s->has_sync_disks ||
	    ordered_map_has(&s->rooms, ordered_map_pair_key(n->id, service_id)))
		return kept;
	it = ordered_map_seek(&s->rooms, ordered_map_id_key(n->id));
	for (uintptr_t n_tasks;
	     (n_tasks = (uintptr_t)ordered_map_next_with_prefix(&it, n->id)) != 0;) {
		const Pb__ServiceSpec *spec = store_service(s->store, it.key.second)->spec;
		const Pb__Resources *r = spec->task->reservations;
		uint64_t n_present = sched_service_task_count(s, it.key.second, n->id);

		if (r == NULL || n_present >= n_tasks ||
		    spec->mode != PB__SERVICE_MODE__REPLICATED ||
		    !sched_task_may_stay_on_node(spec->task, n->node))
			continue;
		if (!spec_follows_compose(spec)) /* see may_exceed_cpus */
			kept.nano_cpus += r->nano_cpus * (n_tasks - n_present);
		kept.memory += r->memory * (n_tasks - n_present);
		kept.has_others = kept.service != NULL;
		kept.service = spec->name;
	}
	return kept;
}

bool sched_has_room_for_takeovers(const struct sched *s, uint64_t node_id)
{
	const struct node_info *n = node_info_get(s, node_id);
	const Pb__Resources *capacity =
		n != NULL && n->node->description != NULL ? n->node->description->resources : NULL;
	struct kept_room kept;

	if (capacity == NULL)
		return true;
	kept = standbys_kept_room(s, n, 0);
	return (kept.nano_cpus == 0 ||
		n->reserved_nano_cpus + kept.nano_cpus <= capacity->nano_cpus) &&
	       (kept.memory == 0 || n->reserved_memory + kept.memory <= capacity->memory);
}
