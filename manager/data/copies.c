#include "manager/data/copies.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/anonymous.h"
#include "manager/data/claims.h"
#include "manager/store/events.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"
#include "proto/task_state.h"

/* The ID is never 0. */
static uint64_t volume_copy_id(const char *name, uint64_t node_id)
{
	sw_autofree char *key = sw_asprintf("%s %llx", name, (unsigned long long)node_id);

	return sw_hash_str(key) | 1;
}

/* Returns the slot's index in c->users, or c->n_users if the slot does not use this copy. */
static size_t find_slot_in_users(const Pb__VolumeCopy *c, uint64_t service_id, uint32_t slot)
{
	size_t i = 0;

	while (i < c->n_users &&
	       (c->users[i]->service_id != service_id || c->users[i]->slot != slot))
		i++;
	return i;
}

bool copy_has_user(const Pb__VolumeCopy *c, uint64_t service_id, uint32_t slot)
{
	return find_slot_in_users(c, service_id, slot) < c->n_users;
}

const Pb__VolumeCopy *copies_next(const struct store_tx *tx, const char *name, struct copy_iter *it)
{
	const Pb__VolumeCopy *c;
	struct store_change change;

	while (!it->has_read_stored &&
	       (c = store_next_volume_copy(store_tx_get_store(tx), name, &it->stored)) != NULL) {
		c = store_tx_get(tx, PB__KIND__KIND_VOLUME_COPY, c->id);
		if (c != NULL)
			return c;
	}
	it->has_read_stored = true;
	while (store_tx_next_change(tx, PB__KIND__KIND_VOLUME_COPY, &it->created, &change)) {
		c = (const Pb__VolumeCopy *)change.new;
		if (change.old == NULL && c != NULL && sw_streq(c->name, name))
			return c;
	}
	return NULL;
}

enum hold copy_firmest_hold(const struct store_tx *tx, const Pb__VolumeCopy *c)
{
	enum hold firmest = HOLD_NONE;

	for (size_t i = 0; i < c->n_users && firmest != HOLD_HARD; i++) {
		const Pb__VolumeUser *u = c->users[i];
		enum hold hold = tie_hold_on_slot(
			store_tx_get(tx, PB__KIND__KIND_SERVICE, u->service_id), u->slot, c->name);

		hold = tie_hold_of_copy(c, hold);
		firmest = hold > firmest ? hold : firmest;
	}
	return firmest;
}

const Pb__Service *copy_left_behind_by(const struct store *s, const Pb__VolumeCopy *c)
{
	const char *dot = strrchr(c->last_user, '.');
	sw_autofree char *name = NULL;
	const Pb__Service *service;
	uint64_t slot;

	if (c->n_users > 0 || c->unchanged || dot == NULL ||
	    !sw_parse_u64(dot + 1, UINT32_MAX, &slot) ||
	    held_data_is_missing(store_node(s, c->node_id), c->name))
		return NULL;
	name = sw_strndup(c->last_user, (size_t)(dot - c->last_user));
	service = (const Pb__Service *)store_find_by_name(s, PB__KIND__KIND_SERVICE, name);
	return tie_hold_on_slot(service, (uint32_t)slot, c->name) != HOLD_NONE ? service : NULL;
}

/* ---- recording ---- */

/* A task that has started, and what its node has said about it. */
struct sighting {
	struct store_tx *tx;
	const Pb__Service *service;
	const Pb__Task *task;
	const Pb__TaskData *data; /* may be NULL */
	bool is_first;            /* the store does not know yet that the task has started */
};

static const char *node_name(const struct store_tx *tx, uint64_t node_id)
{
	const struct store_object *node = store_tx_get(tx, PB__KIND__KIND_NODE, node_id);

	return node != NULL ? store_object_name(PB__KIND__KIND_NODE, node) : "a removed node";
}

static void add_left_behind_event(const struct sighting *s, const Pb__VolumeCopy *c)
{
	sw_autofree char *slot_name = task_short_name(s->task, s->service);
	sw_autofree char *message = sw_asprintf("%s moved to %s, and left behind its %s on %s",
						slot_name, node_name(s->tx, s->task->node_id),
						tie_noun(c->name), node_name(s->tx, c->node_id));
	struct sw_rand rand;

	sw_rand_init(&rand, s->task->id ^ c->id);
	events_add(s->tx, &rand, &(struct event){"volume", "left_behind", c->id, c->name, message});
}

static void remove_user_at(Pb__VolumeCopy *c, size_t i)
{
	msg_free(&c->users[i]->base);
	c->users[i] = c->users[--c->n_users];
}

/* Returns a copy that lists the task's slot and is not on `except_node_id`, or NULL. */
static const Pb__VolumeCopy *find_used_copy(const struct sighting *s, const char *name,
					    uint64_t except_node_id)
{
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = copies_next(s->tx, name, &it)) != NULL;)
		if (c->node_id != except_node_id && copy_has_user(c, s->service->id, s->task->slot))
			return c;
	return NULL;
}

/* Takes the slot off the tie's copies. If it `leaves_data`, they stay on record, with an event. */
static void leave_copies(const struct sighting *s, const struct tie *tie, uint64_t except_node_id,
			 bool leaves_data)
{
	for (const Pb__VolumeCopy *c; (c = find_used_copy(s, tie->name, except_node_id)) != NULL;) {
		Pb__VolumeCopy *edited = store_tx_edit(s->tx, PB__KIND__KIND_VOLUME_COPY, c->id);

		remove_user_at(edited, find_slot_in_users(edited, s->service->id, s->task->slot));
		if (leaves_data && !edited->unchanged)
			add_left_behind_event(s, edited);
		else if (!leaves_data && edited->n_users == 0)
			store_tx_remove(s->tx, PB__KIND__KIND_VOLUME_COPY, edited->id);
	}
}

static void add_user(const struct sighting *s, const char *name, uint64_t copy_id,
		     bool is_unchanged)
{
	sw_autofree char *slot_name = task_short_name(s->task, s->service);
	Pb__VolumeUser *user;
	Pb__VolumeCopy *c;

	if (store_tx_get(s->tx, PB__KIND__KIND_VOLUME_COPY, copy_id) != NULL) {
		c = store_tx_edit(s->tx, PB__KIND__KIND_VOLUME_COPY, copy_id);
	} else {
		c = msg_new(&pb__volume_copy__descriptor);
		c->id = copy_id;
		c->unchanged = is_unchanged;
		c->node_id = s->task->node_id;
		msg_set_str(&c->name, name);
		store_tx_create(s->tx, PB__KIND__KIND_VOLUME_COPY, c);
	}
	c->last_used_ms = store_tx_now(s->tx);
	c->last_user_is_one_off = s->service->one_off;
	if (!is_unchanged)
		claims_set_forgotten(s->tx, c->node_id, name, false);
	msg_set_str(&c->last_user, slot_name);
	if (copy_has_user(c, s->service->id, s->task->slot))
		return;
	/* The slot takes the place of the same slot of a removed service. */
	for (size_t i = c->n_users; i-- > 0;) {
		const Pb__Service *other =
			store_tx_get(s->tx, PB__KIND__KIND_SERVICE, c->users[i]->service_id);

		if (c->users[i]->slot == s->task->slot && (other == NULL || other->removing))
			remove_user_at(c, i);
	}
	user = msg_new(&pb__volume_user__descriptor);
	user->service_id = s->service->id;
	user->slot = s->task->slot;
	msg_add(&c->users, &c->n_users, user);
}

/*
 * Whether a newer task in the same slot has already started. If so, the newer task's node has the
 * data. This can happen when a node was unreachable for a while and only now reports that `t` has
 * started.
 */
static bool is_superseded(const struct store_tx *tx, const Pb__Task *t)
{
	struct store_iter it = {0};

	for (const Pb__Task *stored;
	     (stored = store_next_service_task(store_tx_get_store(tx), t->service_id, &it)) !=
	     NULL;) {
		const Pb__Task *newer_task =
			stored->slot == t->slot && stored->created_ms > t->created_ms
				? store_tx_get(tx, PB__KIND__KIND_TASK, stored->id)
				: NULL;

		if (newer_task != NULL &&
		    (newer_task->running_ms != 0 || task_state_info(newer_task->state)->started))
			return true;
	}
	return false;
}

enum locality { LOCALITY_UNKNOWN, LOCALITY_ON_NODE, LOCALITY_NOT_ON_NODE };

/* The status of a task that release 0.3 started does not say where. */
static bool has_volume_at(const struct sighting *s, const char *target)
{
	const Pb__TaskData *data = s->data;

	for (size_t i = 0; i < data->n_anonymous_targets; i++)
		if (sw_streq(data->anonymous_targets[i], target))
			return true;
	if (anonymous_only_written_are_kept(s->service))
		return false;
	return data->has_anonymous_volumes && data->n_anonymous_targets == 0;
}

static enum locality locality_of(const struct sighting *s, const struct tie *tie)
{
	if (tie->kind == TIE_VOLUME)
		return LOCALITY_ON_NODE;
	if (tie->kind == TIE_ANONYMOUS) {
		if (s->data == NULL)
			return LOCALITY_UNKNOWN;
		/* The record of a volume that this task lacks stays, for a rollback. */
		if (tie->target != NULL)
			return has_volume_at(s, tie->target) ? LOCALITY_ON_NODE : LOCALITY_UNKNOWN;
		return s->data->has_anonymous_volumes ? LOCALITY_ON_NODE : LOCALITY_NOT_ON_NODE;
	}
	if (tie->hold == HOLD_NONE || (s->data == NULL && !s->is_first))
		return LOCALITY_UNKNOWN;
	for (size_t i = 0; s->data != NULL && i < s->data->n_unbound_mounts; i++)
		if (s->data->unbound_mounts[i] == tie->mount_index)
			return LOCALITY_NOT_ON_NODE;
	return LOCALITY_ON_NODE;
}

static bool is_unchanged(const Pb__TaskSpec *spec, const Pb__TaskData *data, const struct tie *tie)
{
	for (size_t i = 0; data != NULL && i < data->n_unchanged_mounts; i++)
		if (data->unchanged_mounts[i] == tie->mount_index && tie->kind == TIE_DIRECTORY)
			return spec->container->mounts[tie->mount_index]->project != NULL;
	return false;
}

static bool is_written(const Pb__TaskData *data, const struct tie *tie)
{
	for (size_t i = 0; data != NULL && i < data->n_written_mounts; i++)
		if (data->written_mounts[i] == tie->mount_index)
			return tie->kind == TIE_EXISTING_PATH;
	return false;
}

static void record_tie(const struct sighting *s, const Pb__TaskSpec *spec, const struct tie *tie)
{
	const Pb__VolumeGroup *group = copies_find_group(s->tx, tie->name);
	enum locality locality = locality_of(s, tie);
	uint64_t copy_id;
	const Pb__VolumeCopy *c;

	/* Only the group decides where its data is, whatever a late report says. */
	if (locality == LOCALITY_UNKNOWN ||
	    (group != NULL &&
	     (group->primary_id != s->task->node_id || locality != LOCALITY_ON_NODE)))
		return;
	copy_id = volume_copy_id(tie->name, s->task->node_id);
	c = store_tx_get(s->tx, PB__KIND__KIND_VOLUME_COPY, copy_id);
	if (locality == LOCALITY_NOT_ON_NODE) {
		if (tie->kind != TIE_ANONYMOUS) /* what is true of a path holds for all its users */
			store_tx_remove(s->tx, PB__KIND__KIND_VOLUME_COPY, copy_id);
		if (find_used_copy(s, tie->name, 0) != NULL && !is_superseded(s->tx, s->task))
			leave_copies(s, tie, 0, /* leaves_data */ tie->kind != TIE_ANONYMOUS);
		return;
	}
	if ((!s->is_first && c != NULL && copy_has_user(c, s->service->id, s->task->slot)) ||
	    is_superseded(s->tx, s->task))
		return;
	leave_copies(s, tie, s->task->node_id, /* leaves_data */ tie->hold != HOLD_NONE);
	add_user(s, tie->name, copy_id, is_unchanged(spec, s->data, tie));
}

void copies_record_status(struct store_tx *tx, const Pb__Task *t, const Pb__TaskStatus *status)
{
	const Pb__Revision *r = store_tx_get(tx, PB__KIND__KIND_REVISION, t->revision_id);
	struct sighting s = {
		.tx = tx,
		.service = store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id),
		.task = t,
		.data = status->data,
		.is_first = t->state < PB__TASK_STATE__TASK_STARTING,
	};
	sw_auto(ties) struct ties ties = {0};

	/* A retired task must not bring back a record that the operator has had forgotten. */
	if (r == NULL || s.service == NULL ||
	    (s.is_first ? !task_state_info(status->state)->started : !task_counts_as_replica(t)))
		return;
	anonymous_learn_targets(tx, t, s.data);
	s.service = store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id);
	ties = ties_of_task(s.service, r->task, t);
	for (size_t i = 0; i < ties.n; i++)
		record_tie(&s, r->task, &ties.items[i]);
}

void copies_record_changes(struct store_tx *tx, const Pb__Task *t, const Pb__TaskData *data)
{
	const Pb__Revision *r = store_tx_get(tx, PB__KIND__KIND_REVISION, t->revision_id);
	sw_auto(ties) struct ties ties = {0};

	if (r == NULL)
		return;
	ties = ties_of_task(store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id), r->task, t);
	for (size_t i = 0; i < ties.n; i++) {
		const struct tie *tie = &ties.items[i];
		const Pb__VolumeCopy *c = store_tx_get(tx, PB__KIND__KIND_VOLUME_COPY,
						       volume_copy_id(tie->name, t->node_id));

		if (c != NULL && c->unchanged && tie->hold != HOLD_NONE &&
		    !is_unchanged(r->task, data, tie))
			((Pb__VolumeCopy *)store_tx_edit(tx, PB__KIND__KIND_VOLUME_COPY, c->id))
				->unchanged = false;
		if (c != NULL && !c->is_written && is_written(data, tie))
			((Pb__VolumeCopy *)store_tx_edit(tx, PB__KIND__KIND_VOLUME_COPY, c->id))
				->is_written = true;
	}
}

void copies_record_found(struct store_tx *tx, const Pb__Service *service, const char *path,
			 uint64_t node_id)
{
	const struct sighting s = {tx, service, &(Pb__Task){.slot = 1, .node_id = node_id}};

	if (find_used_copy(&s, path, 0) == NULL)
		add_user(&s, path, volume_copy_id(path, node_id), /* is_unchanged */ false);
}

Pb__VolumeCopy *copies_record_placed(struct store_tx *tx, const Pb__Service *service,
				     const Pb__Task *t, const char *name)
{
	uint64_t id = volume_copy_id(name, t->node_id);
	Pb__VolumeCopy *c;

	add_user(&(struct sighting){tx, service, t}, name, id, /* is_unchanged */ false);
	c = store_tx_edit(tx, PB__KIND__KIND_VOLUME_COPY, id);
	c->unchanged = false;
	return c;
}

const Pb__VolumeCopy *copies_find_for_slot(const struct store_tx *tx, const char *name,
					   uint64_t service_id, uint32_t slot)
{
	const Pb__VolumeCopy *newest = NULL;
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = copies_next(tx, name, &it)) != NULL;) {
		if (copy_has_user(c, service_id, slot))
			return c;
		if (slot == 1 && (newest == NULL || c->last_used_ms > newest->last_used_ms))
			newest = c;
	}
	return newest;
}

const Pb__VolumeCopy *copies_find(const struct store_tx *tx, const char *name, uint64_t node_id)
{
	return store_tx_get(tx, PB__KIND__KIND_VOLUME_COPY, volume_copy_id(name, node_id));
}

Pb__VolumeCopy *copies_record_unused(struct store_tx *tx, const char *name, uint64_t node_id)
{
	Pb__VolumeCopy *c = msg_new(&pb__volume_copy__descriptor);

	c->id = volume_copy_id(name, node_id);
	c->node_id = node_id;
	msg_set_str(&c->name, name);
	store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, c->id);
	return store_tx_create(tx, PB__KIND__KIND_VOLUME_COPY, c);
}

/* ---- copies that belong to a VolumeGroup ---- */

bool copies_any_is_written(const struct store_tx *tx, const char *name)
{
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = copies_next(tx, name, &it)) != NULL;)
		if (!c->unchanged)
			return true;
	return false;
}

const Pb__VolumeGroup *copies_find_group(const struct store_tx *tx, const char *name)
{
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = copies_next(tx, name, &it)) != NULL;)
		if (c->group_id != 0)
			return store_tx_get(tx, PB__KIND__KIND_VOLUME_GROUP, c->group_id);
	return NULL;
}

static void note_if_in_group(const Pb__VolumeCopy *c, uint64_t group_id, struct ordered_map *ids)
{
	if (c != NULL && c->group_id == group_id)
		ordered_map_set(ids, ordered_map_id_key(c->id), ids);
}

static struct ordered_map list_copies_of_group(const struct store_tx *tx, uint64_t group_id)
{
	struct store_iter stored = {0}, changed = {0};
	struct ordered_map ids = {0};
	struct store_change change;

	for (const struct store_object *o;
	     (o = store_next(store_tx_get_store(tx), PB__KIND__KIND_VOLUME_COPY, &stored)) != NULL;)
		note_if_in_group(store_tx_get(tx, PB__KIND__KIND_VOLUME_COPY, o->id), group_id,
				 &ids);
	while (store_tx_next_change(tx, PB__KIND__KIND_VOLUME_COPY, &changed, &change))
		note_if_in_group((const Pb__VolumeCopy *)change.new, group_id, &ids);
	return ids;
}

void copies_move_group(struct store_tx *tx, uint64_t from_id, uint64_t to_id, uint64_t node_id)
{
	sw_auto(ordered_map) struct ordered_map ids = list_copies_of_group(tx, from_id);

	for (struct ordered_map_iter it = ordered_map_begin(&ids); ordered_map_next(&it) != NULL;) {
		Pb__VolumeCopy *c = store_tx_edit(tx, PB__KIND__KIND_VOLUME_COPY, it.key.first);

		c->group_id = to_id;
		if (c->node_id == node_id)
			continue;
		c = msg_clone_with_unknown_fields(&c->base);
		c->node_id = node_id;
		c->id = volume_copy_id(c->name, node_id);
		store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, it.key.first);
		store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, c->id);
		store_tx_create(tx, PB__KIND__KIND_VOLUME_COPY, c);
	}
}

void copies_split_group(struct store_tx *tx, uint64_t from_id, const Pb__VolumeGroup *to)
{
	sw_auto(ordered_map) struct ordered_map ids = list_copies_of_group(tx, from_id);

	for (struct ordered_map_iter it = ordered_map_begin(&ids); ordered_map_next(&it) != NULL;) {
		const Pb__VolumeCopy *c =
			store_tx_get(tx, PB__KIND__KIND_VOLUME_COPY, it.key.first);

		if (group_find_member(to, c->name) != NULL)
			((Pb__VolumeCopy *)store_tx_edit(tx, PB__KIND__KIND_VOLUME_COPY, c->id))
				->group_id = to->id;
	}
}

void copies_forget_group(struct store_tx *tx, uint64_t group_id)
{
	sw_auto(ordered_map) struct ordered_map ids = list_copies_of_group(tx, group_id);

	for (struct ordered_map_iter it = ordered_map_begin(&ids); ordered_map_next(&it) != NULL;)
		store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, it.key.first);
}
