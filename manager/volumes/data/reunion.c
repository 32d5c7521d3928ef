#include "manager/volumes/data/reunion.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/companion_pool.h"
#include "manager/data/copies.h"
#include "manager/store/constraint.h"
#include "manager/volumes/members.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/row.h"
#include "proto/data/held_data.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"
#include "proto/task_state.h"

/* ---- where the data is ---- */

/* A node's copy of a tie that is worth waiting for. An empty one that nobody uses is not. */
static bool holds_data(const struct store_tx *tx, const Pb__VolumeCopy *c)
{
	const Pb__Node *n = store_node(store_tx_get_store(tx), c->node_id);

	if (n == NULL || c->unchanged)
		return false;
	const Pb__HeldData *item = held_data_find(n, c->name);

	return c->n_users > 0 || (item != NULL && !item->is_empty);
}

/* Returns the copy that the slot has used, or else the only one. May be NULL. */
static const Pb__VolumeCopy *find_copy(const struct store_tx *tx, const Pb__Service *s,
				       uint32_t slot, const struct tie *tie)
{
	const Pb__VolumeCopy *other = NULL;
	struct copy_iter it = {0};
	size_t n_others = 0;

	if (tie->hold != HOLD_HARD)
		return NULL;
	for (const Pb__VolumeCopy *c; (c = copies_next(tx, tie->name, &it)) != NULL;) {
		if (!holds_data(tx, c))
			continue;
		if (copy_has_user(c, s->id, slot))
			return c;
		other = c;
		n_others++;
	}
	/* Each node may have its own directory at a path of the host. */
	return n_others == 1 && member_name_is_valid(tie->name) ? other : NULL;
}

/* Returns the node that has the slot's data for the tie, or is about to get it; or 0. */
static uint64_t find_home(const struct store_tx *tx, const Pb__Service *s, uint32_t slot,
			  const struct tie *tie)
{
	const Pb__VolumeCopy *c = find_copy(tx, s, slot, tie);

	if (c == NULL)
		return 0;
	const Pb__VolumeGroup *g = copies_find_group(tx, c->name);

	return g != NULL && group_target_id(g) != 0 ? group_target_id(g) : c->node_id;
}

/* Something that a replica must run beside. */
struct spot {
	const Pb__Service *service;
	uint32_t slot;
	const struct tie *tie; /* NULL for a task that keeps running */
	uint64_t node_id;
};

struct spots {
	struct spot *items;
	size_t n, cap;
	struct ties *ties; /* a list for each replica, which the items point into */
	size_t n_ties, ties_cap;
};

static void spots_fini(struct spots *spots)
{
	for (size_t i = 0; i < spots->n_ties; i++)
		ties_fini(&spots->ties[i]);
	free(spots->ties);
	free(spots->items);
}

static void spots_add(struct spots *spots, struct spot spot)
{
	sw_grow(spots->items, spots->cap, spots->n + 1);
	spots->items[spots->n++] = spot;
}

static void add_data(const struct store_tx *tx, const Pb__Service *s, uint32_t slot,
		     struct spots *spots)
{
	const struct ties ties = ties_of_slot(s, slot);

	sw_grow(spots->ties, spots->ties_cap, spots->n_ties + 1);
	spots->ties[spots->n_ties++] = ties;
	for (size_t i = 0; i < ties.n; i++) {
		uint64_t node_id = find_home(tx, s, slot, &ties.items[i]);

		if (node_id != 0)
			spots_add(spots, (struct spot){s, slot, &ties.items[i], node_id});
	}
}

static bool gets_new_tasks(const struct store_tx *tx, const Pb__Service *edited)
{
	const Pb__Service *stored = store_service(store_tx_get_store(tx), edited->id);

	return stored == NULL || stored->revision_id != edited->revision_id;
}

/* ---- choosing a node ---- */

static bool is_up(const struct store *store, uint64_t node_id)
{
	const Pb__Node *n = store_node(store, node_id);

	return n != NULL && n->state == PB__NODE_STATE__NODE_READY;
}

/* A service without data could follow the others, but its container would lose its files. */
static void add_running_task(const struct store_tx *tx, const Pb__Service *s, struct spots *spots)
{
	struct store_iter it = {0};

	if (s->one_off || s->spec->replicas != 1 || gets_new_tasks(tx, s))
		return;
	for (const Pb__Task *t;
	     (t = store_next_service_task(store_tx_get_store(tx), s->id, &it)) != NULL;)
		if (t->node_id != 0 && !t->moving && task_counts_as_replica(t))
			spots_add(spots, (struct spot){s, t->slot, /* tie */ NULL, t->node_id});
}

/* A refused move leaves a new group in the transaction, so the usual obstacles are ruled out first. */
static bool can_move(const struct store_tx *tx, const struct spot *spot)
{
	if (!gets_new_tasks(tx, spot->service))
		return false;
	const Pb__VolumeGroup *g = copies_find_group(tx, spot->tie->name);
	sw_auto(gathering) struct gathering x = {0};
	struct sw_error ignored;

	if (g != NULL && g->state != PB__GROUP_STATE__GROUP_STEADY)
		return false;
	return members_gather(tx, spot->tie->name, &x, &ignored) == 0 && x.other_data == NULL &&
	       is_up(store_tx_get_store(tx), x.node_id);
}

static bool can_host(const struct store_tx *tx, const struct companions *c, uint64_t node_id)
{
	const Pb__Node *n = store_node(store_tx_get_store(tx), node_id);

	if (!is_up(store_tx_get_store(tx), node_id) ||
	    n->spec->availability != PB__AVAILABILITY__ACTIVE)
		return false;
	for (size_t i = 0; i < c->n; i++) {
		sw_auto(constraints) struct constraints constraints =
			constraints_of(c->members[i].service->spec->task);

		if (!constraints_allow(&constraints, n))
			return false;
	}
	return true;
}

/* A volume that two services mount counts twice, so newcomers tend to go to what they join. */
static const struct spot *find_most_used(const struct store_tx *tx, const struct companions *c,
					 const struct spots *spots)
{
	sw_auto(ordered_map) struct ordered_map counts = {0};
	const struct spot *best = NULL;
	uintptr_t best_count = 0;

	for (size_t i = 0; i < spots->n; i++) {
		struct ordered_map_key key = ordered_map_id_key(spots->items[i].node_id);
		uintptr_t count = (uintptr_t)ordered_map_get(&counts, key) + 1;

		ordered_map_set(&counts, key, (void *)count);
		if (count > best_count && can_host(tx, c, spots->items[i].node_id)) {
			best = &spots->items[i];
			best_count = count;
		}
	}
	return best;
}

static const struct spot *find_spot_elsewhere(const struct spots *spots)
{
	for (size_t i = 1; i < spots->n; i++)
		if (spots->items[i].node_id != spots->items[0].node_id)
			return &spots->items[i];
	return NULL;
}

/* Returns a spot on the node to which all others can go. NULL if there is none, or no need. */
static const struct spot *find_target(const struct store_tx *tx, const struct companions *c,
				      const struct spots *spots)
{
	const struct spot *fixed = NULL;

	if (find_spot_elsewhere(spots) == NULL)
		return NULL;
	for (size_t i = 0; i < spots->n; i++) {
		const struct spot *spot = &spots->items[i];

		if ((fixed != NULL && fixed->node_id == spot->node_id) || can_move(tx, spot))
			continue;
		if (fixed != NULL)
			return NULL;
		fixed = spot;
	}
	if (fixed == NULL)
		return find_most_used(tx, c, spots);
	return can_host(tx, c, fixed->node_id) ? fixed : NULL;
}

/* ---- moving ---- */

struct reunion {
	struct companion_pool pool;
	struct store_tx *tx;
	const struct sched *sched;
	struct ordered_map examined; /* a set of services' IDs */
	char ***notes;
	size_t *n_notes;
};

static char *describe_move(const struct store *store, const struct spot *from,
			   const struct spot *to)
{
	sw_autofree char *data = tie_describe(from->tie);
	sw_autofree char *aim = NULL;

	if (to->service != from->service)
		aim = sw_strdup(to->service->spec->name);
	else if (to->slot != from->slot)
		aim = sw_asprintf("its replica %u", to->slot);
	else
		aim = tie_describe(to->tie);

	return sw_asprintf("Moving %s from %s to %s, because service %s must now run beside %s",
			   data, row_node_name(store, from->node_id),
			   row_node_name(store, to->node_id), from->service->spec->name, aim);
}

static void begin_move(struct reunion *r, const struct spot *from, const struct spot *to)
{
	/* An earlier move may take this data along. */
	if (from->tie == NULL ||
	    find_home(r->tx, from->service, from->slot, from->tie) == to->node_id)
		return;
	sw_autofree char *name = member_display_name(from->tie->name);
	sw_automsg Pb__VolumeReply *reply = msg_new(&pb__volume_reply__descriptor);
	Pb__VolumeMoveRequest request = PB__VOLUME_MOVE_REQUEST__INIT;
	struct sw_id_text target = sw_id_format(to->node_id);
	struct sw_error ignored; /* reunion_check tells whether the deploy can do without it */

	request.volume = name;
	request.node = target.text;
	if (volumes_move(r->tx, r->sched, &request, reply, &ignored) == 0)
		msg_add(r->notes, r->n_notes, describe_move(store_tx_get_store(r->tx), from, to));
}

static bool is_used_by_its_service(const struct store_tx *tx, const struct spot *spot)
{
	const Pb__VolumeCopy *c =
		spot->tie != NULL ? find_copy(tx, spot->service, spot->slot, spot->tie) : NULL;

	return c != NULL && copy_has_user(c, spot->service->id, spot->slot);
}

/* Whether the member's other replicas get new tasks, which belong on the same node as its first. */
static bool has_tied_replicas(const struct store_tx *tx, const struct companions *c,
			      const struct companion *member)
{
	const Pb__Service *s = member->service;

	if (s->spec->replicas < 2 || !gets_new_tasks(tx, s) || spec_needs_several_nodes(s->spec))
		return false;
	sw_auto(ties) struct ties second =
		ties_with_bridges(tx, s, s->spec->task, &(Pb__Task){.slot = 2});

	for (size_t i = 0; i < member->ties.n; i++) {
		const struct tie *tie = &member->ties.items[i];
		bool is_shared = tie == c->replica_link || companions_share(c, member, tie);

		if (is_shared && ties_find(&second, tie->name) != NULL)
			return true;
	}
	return false;
}

/*
 * Whether the member shares a folder with the project's files, and no task has written to it yet. A node
 * that has those files itself mounts its own, so a group that took the folder in would be unusable there.
 */
static bool has_undecided_folder(const struct store_tx *tx, const struct companions *c,
				 const struct companion *member)
{
	const Pb__ContainerSpec *container = member->service->spec->task->container;

	for (size_t i = 0; i < member->ties.n; i++) {
		const struct tie *tie = &member->ties.items[i];
		bool is_shared = tie == c->replica_link || companions_share(c, member, tie);

		if (!is_shared || tie->hold != HOLD_HARD ||
		    tie->mount_index >= container->n_mounts || tie->kind != TIE_DIRECTORY)
			continue;
		const Pb__ProjectMount *folder = container->mounts[tie->mount_index]->project;
		bool may_be_on_node =
			folder != NULL && *folder->tree != 0 && *folder->host_path != 0;

		if (may_be_on_node && find_copy(tx, member->service, /* slot */ 1, tie) == NULL)
			return true;
	}
	return false;
}

static void reunite_companions(struct reunion *r, const Pb__Service *s)
{
	sw_auto(companions) struct companions c = companion_pool_find(&r->pool, s);
	sw_auto(spots) struct spots spots = {0};
	bool is_undecided = false;

	for (size_t i = 0; i < c.n; i++) {
		const Pb__Service *member = c.members[i].service;

		ordered_map_set(&r->examined, ordered_map_id_key(member->id), r);
		is_undecided |= has_undecided_folder(r->tx, &c, &c.members[i]);
		add_data(r->tx, member, /* slot */ 1, &spots);
		if (has_tied_replicas(r->tx, &c, &c.members[i]))
			for (uint32_t slot = 2; slot <= member->spec->replicas; slot++)
				add_data(r->tx, member, slot, &spots);
	}
	if (is_undecided)
		return;
	const size_t n_data = spots.n;

	for (size_t i = 0; i < c.n; i++)
		add_running_task(r->tx, c.members[i].service, &spots);
	const struct spot *target = find_target(r->tx, &c, &spots);

	if (target == NULL) { /* then the data alone decides, and those tasks follow it */
		spots.n = n_data;
		target = find_target(r->tx, &c, &spots);
	}
	if (target == NULL)
		return;
	/* Data in use goes first. It takes along all that its service mounts, unless that is busy. */
	for (size_t i = 0; i < spots.n; i++)
		if (is_used_by_its_service(r->tx, &spots.items[i]))
			begin_move(r, &spots.items[i], target);
	for (size_t i = 0; i < spots.n; i++)
		begin_move(r, &spots.items[i], target);
}

static bool has_data(const struct store_tx *tx, const Pb__Service *s)
{
	sw_auto(spots) struct spots spots = {0};

	add_data(tx, s, /* slot */ 1, &spots);
	return spots.n > 0;
}

static bool is_to_be_placed(const struct store_tx *tx, const Pb__Service *s)
{
	return store_count(store_tx_get_store(tx), PB__KIND__KIND_NODE) > 1 &&
	       s->spec->replicas > 0 && gets_new_tasks(tx, s);
}

void reunion_begin(struct store_tx *tx, const struct sched *sched, const uint64_t *service_ids,
		   size_t n_services, char ***notes, size_t *n_notes)
{
	struct reunion r = {
		.pool.tx = tx, .tx = tx, .sched = sched, .notes = notes, .n_notes = n_notes};

	for (size_t i = 0; i < n_services; i++) {
		const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, service_ids[i]);

		if (!ordered_map_has(&r.examined, ordered_map_id_key(s->id)) &&
		    is_to_be_placed(tx, s) && has_data(tx, s))
			reunite_companions(&r, s);
	}
	ordered_map_fini(&r.examined);
	companion_pool_fini(&r.pool);
}

/* ---- refusing ---- */

static char *advise(const struct store *store, const struct spot *one, const struct spot *other)
{
	if (!is_up(store, one->node_id) || !is_up(store, other->node_id))
		return sw_asprintf("Try again once %s is back",
				   row_node_name(store, is_up(store, one->node_id) ? other->node_id
										   : one->node_id));
	bool is_first_movable = other->tie == NULL || member_name_is_valid(one->tie->name);
	const struct spot *from = is_first_movable ? one : other;
	const struct spot *to = is_first_movable ? other : one;
	sw_autofree char *move = tie_command("move", from->tie->name);

	return sw_asprintf("Move one of them first, as with: %s %s", move,
			   row_node_name(store, to->node_id));
}

static int refuse(const struct store_tx *tx, const struct spot *one, const struct spot *other,
		  struct sw_error *err)
{
	const struct store *store = store_tx_get_store(tx);
	sw_autofree char *first = tie_describe(one->tie);
	sw_autofree char *second = other->tie != NULL
					   ? tie_describe(other->tie)
					   : sw_asprintf("service %s", other->service->spec->name);
	sw_autofree char *advice = advise(store, one, other);

	return sw_fail(err, SW_EPRECOND,
		       "service %s needs %s on %s and %s on %s, and this deploy can't bring them "
		       "together. %s",
		       one->service->spec->name, first, row_node_name(store, one->node_id), second,
		       row_node_name(store, other->node_id), advice);
}

/* An anchor with data of its own does not follow its sidecar, even if it could do without that. */
static int check_anchor(const struct store_tx *tx, const struct sched *sched,
			const struct spot *own, const char *name, struct sw_error *err)
{
	const Pb__Service *anchor =
		(const Pb__Service *)store_tx_find_by_name(tx, PB__KIND__KIND_SERVICE, name);

	if (anchor == NULL || anchor->spec->replicas != 1)
		return 0;
	sw_auto(spots) struct spots spots = {0};

	add_data(tx, anchor, /* slot */ 1, &spots);
	for (size_t i = 0; i < spots.n; i++)
		if (spots.items[i].node_id == own->node_id)
			return 0;
	if (spots.n > 0)
		return refuse(tx, own, &spots.items[0], err);
	const struct spot home = {anchor, /* slot */ 1, /* tie */ NULL,
				  sched_find_first_home(sched, tx, anchor)};

	return home.node_id != 0 && home.node_id != own->node_id ? refuse(tx, own, &home, err) : 0;
}

static int check_service(const struct store_tx *tx, const struct sched *sched, const Pb__Service *s,
			 struct sw_error *err)
{
	const Pb__TaskSpec *task = s->spec->task;
	sw_auto(spots) struct spots spots = {0};

	add_data(tx, s, /* slot */ 1, &spots);
	if (spots.n == 0)
		return 0;
	const struct spot *own = &spots.items[0], *elsewhere = find_spot_elsewhere(&spots);

	if (elsewhere != NULL && sched_first_task_awaits_data(sched, tx, s))
		return refuse(tx, own, elsewhere, err);
	/* If its constraints exclude that node, a sidecar is not bound to it. */
	if (task->n_anchors == 0 || sched_find_first_home(sched, tx, s) != own->node_id)
		return 0;
	for (size_t i = 0; i < task->n_anchors; i++)
		if (check_anchor(tx, sched, own, task->anchors[i]->service, err) != 0)
			return err->code;
	return 0;
}

int reunion_check(const struct store_tx *tx, const struct sched *sched, const uint64_t *service_ids,
		  size_t n_services, struct sw_error *err)
{
	for (size_t i = 0; i < n_services; i++) {
		const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, service_ids[i]);

		if (is_to_be_placed(tx, s) && check_service(tx, sched, s, err) != 0)
			return err->code;
	}
	return 0;
}
