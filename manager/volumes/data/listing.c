#include "manager/volumes/data/listing.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/deletions.h"
#include "manager/data/left_behind.h"
#include "manager/data/undo_log.h"
#include "manager/volumes/backup/pauses.h"
#include "manager/volumes/data/leftovers.h"
#include "manager/volumes/data/two_sets.h"
#include "manager/volumes/members.h"
#include "manager/volumes/requests.h"
#include "proto/container.h"
#include "proto/data/held_data.h"
#include "proto/data/project_mount.h"
#include "proto/standby/sync_state.h"
#include "proto/volume_name.h"

static void strand(Pb__DataItem *item, char *owned_obstacle)
{
	item->fate = PB__FATE__FATE_STRANDED;
	msg_set_str(&item->obstacle, owned_obstacle);
	free(owned_obstacle);
}

Pb__DataItem *listing_add(Pb__DataListReply *reply, const char *kind, const char *name,
			  char *owned_obstacle)
{
	Pb__DataItem *item = msg_new(&pb__data_item__descriptor);

	msg_set_str(&item->kind, kind);
	msg_set_str(&item->name, name);
	if (owned_obstacle != NULL)
		strand(item, owned_obstacle);
	msg_add(&reply->items, &reply->n_items, item);
	return item;
}

static char *name_user(const Pb__Service *s, uint32_t slot, const struct tie *tie)
{
	if (tie->target == NULL)
		return sw_asprintf("%s.%u", s->spec->name, slot);
	return sw_asprintf("%s.%u:%s", s->spec->name, slot, tie->target);
}

static void add_user(const Pb__Service *s, uint32_t slot, Pb__DataItem *item)
{
	sw_auto(ties) struct ties ties = ties_of_slot(s, slot);
	const struct tie *tie = ties_find(&ties, item->name);

	if (tie != NULL && tie->hold != HOLD_NONE)
		msg_add(&item->users, &item->n_users, name_user(s, slot, tie));
}

/* A copy that was made before the data joined its group, or got its present files, does not count. */
static void add_protection(const struct store *s, const Pb__VolumeGroup *g, Pb__DataItem *item)
{
	const Pb__GroupMember *m = group_find_member(g, item->name);
	const Pb__GroupMirror *standby = group_find_standby(g);
	const Pb__Node *half = store_node(s, group_sync(g)->standby_id);

	if (m == NULL)
		return;
	if (group_backup_holds(g, m->name))
		item->backup_ms = group_backup(g)->instant_ms;
	item->backup_is_incomplete = item->backup_ms != 0 && group_backup(g)->n_failed_commands > 0;
	item->expected_pause_ms = pauses_expected_ms(g);
	item->max_pause_ms = item->expected_pause_ms != 0 ? pauses_limit_ms(g) : 0;
	if (half != NULL && group_is_on_two_disks(g, store_node(s, g->primary_id), half))
		msg_set_str(&item->standby, row_node_name(s, half->id));
	else if (standby != NULL && standby->instant_ms > m->copy_ms &&
		 !group_mirror_lacks(standby, m->name))
		msg_set_str(&item->standby, row_node_name(s, standby->node_id));
}

static bool has_backup_elsewhere(const struct store *s, const Pb__VolumeGroup *g)
{
	const Pb__BackupTarget *t = (const Pb__BackupTarget *)store_find_by_name(
		s, PB__KIND__KIND_BACKUP_TARGET, group_backup(g)->target);
	uint64_t runner_id = group_backup(g)->node_id;

	return t != NULL && (*t->spec->repository != '/' ||
			     (runner_id != g->primary_id && store_node(s, runner_id) != NULL));
}

static Pb__DataItem *add_copy(const struct store *s, const Pb__VolumeCopy *c,
			      Pb__DataListReply *reply)
{
	bool is_host_path = tie_is_host_path(c->name);
	Pb__DataItem *item =
		listing_add(reply, is_host_path ? "host path" : tie_noun(c->name), c->name, NULL);
	const Pb__VolumeGroup *g = store_volume_group(s, c->group_id);

	item->node_id = c->node_id;
	msg_set_str(&item->node, row_node_name(s, c->node_id));
	for (size_t i = 0; i < c->n_users; i++) {
		const Pb__Service *user = store_service(s, c->users[i]->service_id);

		if (user != NULL && !user->removing)
			add_user(user, c->users[i]->slot, item);
	}
	item->needs_take_over =
		g == NULL && item->n_users > 0 && (is_host_path || c->joins_on_request);
	if (g != NULL)
		add_protection(s, g, item);
	item->is_on_one_disk = g == NULL || (*item->standby == 0 &&
					     (item->backup_ms == 0 || !has_backup_elsewhere(s, g)));
	return item;
}

/* ---- a stack's data ---- */

/* For an anonymous volume that has been replaced, or whose service has been created anew. */
static bool was_kept_for(const struct store *s, const Pb__VolumeCopy *c, const char *volume,
			 uint64_t stack_id)
{
	struct store_iter it = {0};

	for (const Pb__Service *service;
	     (service = store_next_stack_service(s, stack_id, &it)) != NULL;) {
		const char *slot = sw_skip_prefix(c->last_user, service->spec->name);

		if (anonymous_volume_belongs_to(volume, sw_id_format(service->id).text) ||
		    (slot != NULL && *slot == '.'))
			return true;
	}
	return false;
}

bool listing_copy_belongs_to(const struct store *s, const Pb__VolumeCopy *c, const char *stack_name)
{
	const struct store_object *stack = store_find_by_name(s, PB__KIND__KIND_STACK, stack_name);
	sw_autofree char *original = member_name_before_keeping(c->name);
	const Pb__Volume *v =
		(const Pb__Volume *)(store_find_by_name(s, PB__KIND__KIND_VOLUME, c->name)
					     ?: store_find_by_name(s, PB__KIND__KIND_VOLUME,
								   original));
	sw_autofree char *dir = sw_asprintf(PROJECTS_DIR "/%s", stack_name);

	for (size_t i = 0; stack != NULL && i < c->n_users; i++) {
		const Pb__Service *user = store_service(s, c->users[i]->service_id);

		/* Anonymous volumes that go with their tasks are on record, but are no data. */
		if (user != NULL && user->stack_id == stack->id)
			return !tie_is_unnamed(c->name) ||
			       tie_hold_on_slot(user, c->users[i]->slot, c->name) != HOLD_NONE;
	}
	if (volume_name_is_anonymous(original))
		return stack != NULL && was_kept_for(s, c, original, stack->id);
	return member_contains(dir, c->name) ||
	       (v != NULL &&
		sw_streq(msg_kv_get(v->spec->labels, v->spec->n_labels, STACK_LABEL) ?: "",
			 stack_name));
}

/* After a project's rename, or `down -v`, only these records say whose the data is. */
static bool was_set_aside_by(const struct store *s, const Pb__VolumeCopy *c, const char *stack)
{
	const Pb__DataChange *maker =
		member_kept_suffix(c->name) != NULL ? undo_log_find_maker(s, c) : NULL;

	return (maker != NULL && sw_streq(maker->project, stack)) ||
	       (c->hidden_from != NULL && sw_streq(c->hidden_from->stack, stack));
}

static void add_deleted(const struct store *s, const Pb__DataChange *e, Pb__DataListReply *reply)
{
	for (size_t i = 0; e->kind == PB__DATA_CHANGE_KIND__CHANGE_DELETE && i < e->n_pieces; i++) {
		sw_autofree char *kept = deletions_find_kept(s, e->pieces[i]);
		const Pb__VolumeCopy c = {.name = kept, .node_id = e->pieces[i]->node_id};

		/* It has a record if somebody has mounted it, and is listed then. */
		if (kept != NULL &&
		    store_next_volume_copy(s, kept, &(struct store_iter){0}) == NULL)
			add_copy(s, &c, reply)->leftover = leftover_describe_deleted(s, &c, e);
	}
}

void listing_add_stack(const struct store *s, const char *stack, int64_t now_ms,
		       Pb__DataListReply *reply)
{
	struct store_tx *unchanged = store_tx_new(s, now_ms);
	struct store_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = (const Pb__VolumeCopy *)store_next(
					       s, PB__KIND__KIND_VOLUME_COPY, &it)) != NULL;) {
		bool is_hidden = left_behind_is_hidden(unchanged, c);

		if (is_hidden && sw_streq(c->hidden_from->stack, stack))
			msg_add(&reply->two_sets, &reply->n_two_sets,
				two_sets_describe(unchanged, c));
		if (c->unchanged ||
		    !(listing_copy_belongs_to(s, c, stack) || was_set_aside_by(s, c, stack)))
			continue;
		Pb__DataItem *item = add_copy(s, c, reply);

		item->leftover = leftover_describe(s, c, stack, /* is_mounted */ item->n_users > 0);
		if (item->leftover != NULL && leftover_is_deleted(s, c))
			msg_free(&reply->items[--reply->n_items]->base);
	}
	it = (struct store_iter){0};
	for (const Pb__DataChange *e; (e = store_next_data_change(s, stack, &it)) != NULL;)
		add_deleted(s, e, reply);
	store_tx_free(unchanged);
}

/* ---- a node's data ---- */

/* Whether its service is gone, and may be deployed again. One that exists has moved on from it. */
static bool awaits_deploy(const struct store *s, const Pb__VolumeCopy *c)
{
	for (size_t i = 0; i < c->n_users; i++)
		if (store_service(s, c->users[i]->service_id) != NULL)
			return false;
	return c->n_users > 0;
}

static void judge_immovable(const struct store_tx *tx, const Pb__VolumeCopy *c, Pb__DataItem *item)
{
	sw_autofree char *take_over = tie_command("take-over", c->name);

	if (item->needs_take_over)
		strand(item, sw_asprintf("if it is one of the project's files, deploy from your "
					 "own machine; otherwise run: %s",
					 take_over));
	else if (item->n_users > 0)
		strand(item, sw_strdup(members_why_not(tx, c)));
	else if (awaits_deploy(store_tx_get_store(tx), c))
		strand(item, sw_asprintf("%s has used it, and is not deployed now. To go without "
					 "it, pass --leave-other-data",
					 c->last_user));
}

static void judge_movable(struct store_tx *draft, const struct sched *sched,
			  const Pb__VolumeCopy *c, Pb__DataItem *item)
{
	sw_autofree char *name = member_display_name(c->name), *remove = tie_command("rm", c->name);
	sw_automsg Pb__VolumeReply *started = msg_new(&pb__volume_reply__descriptor);
	Pb__VolumeMoveRequest request = PB__VOLUME_MOVE_REQUEST__INIT;
	sw_auto(gathering) struct gathering x = {0};
	struct sw_error why;
	int rc = members_gather(draft, c->name, &x, &why);

	request.volume = name;
	request.leave_other_data = true; /* that is an item of its own */
	if (item->n_users == 0 && (rc != 0 || x.node_id != c->node_id))
		strand(item, sw_asprintf("another node has other data under that name. To delete "
					 "this copy, run: %s --node %s",
					 remove, item->node));
	else if (rc != 0 || volumes_move(draft, sched, &request, started, &why) != 0)
		strand(item, sw_strdup(why.msg));
	else
		item->fate = PB__FATE__FATE_MOVES;
}

static bool holds_tasks(const struct store *s, const Pb__VolumeCopy *c)
{
	for (size_t i = 0; i < c->n_users; i++)
		if (tie_hold_at_risk(store_service(s, c->users[i]->service_id), c->users[i]->slot,
				     c->name) != HOLD_NONE)
			return true;
	return c->group_id != 0;
}

/* What the node has of groups whose tasks run elsewhere. */
static void add_part_in_group(const struct store *s, const Pb__VolumeGroup *g, uint64_t node_id,
			      Pb__DataListReply *reply)
{
	const Pb__GroupMirror *mirror = group_find_mirror(g, node_id);
	bool has_copy =
		(mirror != NULL && mirror->instant_ms != 0) || group_sync(g)->standby_id == node_id;
	const char *name = g->members[0]->name;
	struct sw_error why;

	if ((group_target_id(g) == node_id || group_operation(g)->unpacker_id == node_id) &&
	    volumes_check_is_steady(s, g, &why) != 0)
		listing_add(reply, "unfinished move", name, sw_strdup(why.msg));
	else if (!row_primary_can_serve(s, g) &&
		 (has_copy || (mirror != NULL && mirror->was_primary)))
		listing_add(reply, "mirror", name,
			    sw_asprintf("it may be the only copy, because %s can't provide the "
					"data (swarmctl status)",
					row_node_name(s, g->primary_id)));
	else if (mirror != NULL && !group_is_established(g))
		listing_add(reply, "unfinished move", name, NULL)->fate = PB__FATE__FATE_FOLLOWS;
}

/* ---- host paths that tasks only read ---- */

static Pb__DataItem *need_host_path(const struct store *s, const char *path, uint64_t node_id,
				    Pb__DataListReply *reply)
{
	Pb__DataItem *item;

	for (size_t i = 0; i < reply->n_items; i++)
		if (sw_streq(reply->items[i]->name, path))
			return reply->items[i];
	item = listing_add(reply, "host path", path, NULL);
	item->node_id = node_id;
	msg_set_str(&item->node, row_node_name(s, node_id));
	return item;
}

static bool has_reader(const Pb__DataItem *item, const Pb__Service *service)
{
	for (size_t i = 0; i < item->n_readers; i++)
		if (sw_streq(item->readers[i]->service, service->spec->name))
			return true;
	return false;
}

static Pb__PathReader *describe_reader(const struct store *s, const Pb__Service *service,
				       const struct tie *tie, uint64_t node_id)
{
	Pb__PathReader *reader = msg_new(&pb__path_reader__descriptor);
	struct store_iter it = {0};

	msg_set_str(&reader->service, service->spec->name);
	reader->creates_path = tie->kind == TIE_DIRECTORY;
	reader->node_ids = sw_new_n(uint64_t, store_count(s, PB__KIND__KIND_NODE));
	for (const Pb__Node *n;
	     (n = (const Pb__Node *)store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;) {
		if (n->id == node_id || !sched_node_could_take_spec(service->spec->task, n))
			continue;
		reader->node_ids[reader->n_node_ids++] = n->id;
		msg_add_str(&reader->nodes, &reader->n_nodes, row_node_name(s, n->id));
	}
	return reader;
}

/*
 * No record says where such a path exists, so only the nodes can tell whether it would be missed.
 * Tasks that have ended count too: after a plain drain, their successors may be reading nothing.
 */
static void add_read_paths(const struct store *s, uint64_t node_id, bool leave_other_data,
			   Pb__DataListReply *reply)
{
	sw_auto(ordered_map) struct ordered_map seen = {0};
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_node_task(s, node_id, &it)) != NULL;) {
		const Pb__Service *service = store_service(s, t->service_id);
		const struct ordered_map_key slot = {t->service_id, t->slot};

		if (service == NULL || service->removing || service->one_off ||
		    ordered_map_has(&seen, slot))
			continue;
		ordered_map_set(&seen, slot, &seen);
		sw_auto(ties) struct ties ties = ties_of_slot(service, t->slot);

		for (size_t i = 0; i < ties.n; i++) {
			const struct tie *tie = &ties.items[i];

			if (tie->hold != HOLD_NONE || !tie_is_host_path(tie->name))
				continue;
			Pb__DataItem *item = need_host_path(s, tie->name, node_id, reply);

			item->holds_tasks = true;
			msg_add(&item->users, &item->n_users, name_user(service, t->slot, tie));
			if (!leave_other_data && !has_reader(item, service))
				msg_add(&item->readers, &item->n_readers,
					describe_reader(s, service, tie, node_id));
		}
	}
}

void listing_add_node(const struct store *s, const struct sched *sched, uint64_t node_id,
		      bool leave_other_data, int64_t now_ms, Pb__DataListReply *reply)
{
	struct store_iter copies = {0}, groups = {0};
	const struct store_object *o;

	while ((o = store_next(s, PB__KIND__KIND_VOLUME_COPY, &copies)) != NULL) {
		const Pb__VolumeCopy *c = (const Pb__VolumeCopy *)o;
		struct store_tx *draft;
		Pb__DataItem *item;

		if (c->node_id != node_id || c->unchanged ||
		    held_data_deleted_ms(store_node(s, node_id), c->name) != 0 ||
		    (!holds_tasks(s, c) && (tie_is_unnamed(c->name) ||
					    held_data_is_missing(store_node(s, node_id), c->name))))
			continue;
		item = add_copy(s, c, reply);
		item->holds_tasks = holds_tasks(s, c);
		draft = store_tx_new(s, now_ms);
		if (members_why_not(draft, c) == NULL)
			judge_movable(draft, sched, c, item);
		else if (!leave_other_data)
			judge_immovable(draft, c, item);
		if (leave_other_data && !item->holds_tasks && item->fate == PB__FATE__FATE_STRANDED)
			item->fate = PB__FATE__FATE_STAYS;
		store_tx_free(draft);
	}
	while ((o = store_next(s, PB__KIND__KIND_VOLUME_GROUP, &groups)) != NULL) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)o;

		if (g->n_members > 0 && g->primary_id != node_id)
			add_part_in_group(s, g, node_id, reply);
	}
	add_read_paths(s, node_id, leave_other_data, reply);
}
