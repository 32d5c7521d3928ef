/*
 * Begins an undo. It finds the entry, chooses the release to return to (undo_release.c), and begins a
 * restore of the entry's backup (project_restore.c), or else an adoption of its kept data (put_back.c).
 * The plan takes the same steps in a draft, so what is described is what will be done.
 *
 * Nothing is begun if the entry is a take-over or has just been undone, if its data or its release is gone,
 * or if the project has changed since the plan. The same undo, if it is under way, is only followed.
 */
#include "manager/volumes/undo/project_undo.h"

#include "base/assert.h"
#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/deletions.h"
#include "manager/data/places.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/restore/joint_restore.h"
#include "manager/volumes/restore/project_restore.h"
#include "manager/volumes/restore/restore_scope.h"
#include "manager/volumes/undo/put_back.h"
#include "manager/volumes/undo/undo_release.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/service_state.h"
#include "proto/volume_name.h"

#include <inttypes.h>

struct undo {
	struct store_tx *tx;
	const struct store *store;
	const Pb__StackUndoRequest *request;
	Pb__StackUndoReply *reply;
	const Pb__DataChange *entry;
	struct row_set groups;
};

static void undo_fini(struct undo *u)
{
	row_set_fini(&u->groups);
}

/* ---- the entry ---- */

static int find_entry(const struct store *s, const Pb__StackUndoRequest *r,
		      const Pb__DataChange **ret, struct sw_error *err)
{
	const Pb__DataChange *last = undo_log_find(s, r->stack, 0);

	*ret = undo_log_find(s, r->stack, r->number);
	if (last == NULL)
		return sw_fail(
			err, SW_ENOTFOUND,
			"%s has nothing to undo, because no command has replaced its data, and "
			"no deploy has had a backup before it",
			r->stack);
	if (*ret == NULL)
		return sw_fail(err, SW_ENOTFOUND,
			       "the history of %s has no d%" PRIu64 ", and ends with d%" PRIu64
			       " (swarmctl stack history --all %s)",
			       r->stack, r->number, last->number, r->stack);
	return 0;
}

static int check_entry(const Pb__DataChange *e, struct sw_error *err)
{
	if (e->kind == PB__DATA_CHANGE_KIND__CHANGE_TAKE_OVER)
		return sw_fail(
			err, SW_EPRECOND,
			"it is a take-over, and Swarm never writes to a path on a host. That "
			"path still has the files from before");
	if (e->n_backups > 0)
		return 0;
	if (e->lacks_pieces)
		return sw_fail(err, SW_ETOOBIG, "it has replaced more than %d volumes and folders",
			       UNDO_LOG_PIECES_MAX);
	if (e->n_pieces == 0)
		return sw_fail(err, SW_EPRECOND, "it has replaced no data");
	return 0;
}

/* Whoever repeats an interrupted command must not set the writes since its end aside. */
static int check_is_no_repetition(const struct undo *u, struct sw_error *err)
{
	const Pb__DataChange *undo = undo_log_find_fresh_undo(u->store, u->entry);

	if (undo != NULL)
		return sw_fail(err, SW_EPRECOND, "d%" PRIu64 " has undone it already",
			       undo->number);
	return 0;
}

/* ---- the backup before a deploy ---- */

static bool has_source(const Pb__StackUndoRequest *r, const Pb__SavedPoint *point)
{
	for (size_t i = 0; i < r->n_sources; i++) {
		const Pb__BackupSnapshot *s = r->sources[i]->snapshot;

		if (s != NULL && sw_skip_prefix(s->id, point->snapshot) != NULL)
			return true;
	}
	return false;
}

static int check_sources(const struct undo *u, struct sw_error *err)
{
	bool are_entrys = u->request->n_sources == u->entry->n_backups;

	for (size_t i = 0; i < u->entry->n_backups; i++)
		are_entrys &= has_source(u->request, u->entry->backups[i]);
	if (!are_entrys)
		return sw_fail(err, SW_EINVAL, "the request does not have the entry's snapshots");
	return 0;
}

static void add_restored_rows(const struct undo *u, const Pb__VolumeGroup *g)
{
	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__GroupMember *m = g->members[i];
		bool is_saved = *m->restored_from != 0;

		if (m->is_spared)
			continue;
		Pb__UndoneData *row = msg_new(&pb__undone_data__descriptor);

		msg_set_str(&row->name, m->name);
		row->action =
			is_saved ? PB__UNDO_ACTION__UNDO_RESTORES : PB__UNDO_ACTION__UNDO_EMPTIES;
		row->node_id = m->origin != PB__ORIGIN__ORIGIN_NONE ? g->primary_id : 0;
		msg_set_str(&row->from, is_saved ? g->operation->snapshot : "");
		row->from_node_id = g->operation->target_id;
		msg_add(&u->reply->data, &u->reply->n_data, row);
	}
}

static int begin_restore(struct undo *u, struct sw_error *err)
{
	Pb__StackRestoreRequest request = PB__STACK_RESTORE_REQUEST__INIT;
	sw_automsg Pb__StackRestoreReply *plan = msg_new(&pb__stack_restore_reply__descriptor);

	request.stack = u->entry->project;
	request.sources = u->request->sources;
	request.n_sources = u->request->n_sources;
	/*
	 * With the release that wrote it, or without any, the data keeps its names. So it does if the
	 * project was down before the deploy, which may have mounted other data in its places.
	 */
	bool was_down = u->entry->generation_id == 0 && *u->entry->release == 0;

	request.brings_release =
		undo_release_changes(u->reply) || !u->reply->is_deployed || was_down;
	if (check_sources(u, err) != 0 ||
	    (was_down && undo_release_check_backup(u->tx, u->entry, u->request, err) != 0) ||
	    project_restore_begin(u->tx, &request, plan, err) != 0)
		return err->code;
	const Pb__VolumeGroup *first = row_set_add(&u->groups, u->tx, plan->group_id);

	for (size_t i = 0; i < first->operation->n_joint_ids; i++)
		add_restored_rows(u,
				  row_set_add(&u->groups, u->tx, first->operation->joint_ids[i]));
	return put_back_add_unsaved(u->tx, u->entry, &u->groups, u->reply, err);
}

/* ---- describing ---- */

static bool has_row(const Pb__StackUndoReply *reply, const char *name)
{
	for (size_t i = 0; i < reply->n_data; i++)
		if (member_contains(reply->data[i]->name, name))
			return true;
	return false;
}

static void doubt_neighbors(const struct undo *u)
{
	for (size_t i = 0; i < u->reply->n_data; i++) {
		char *doubt = restore_scope_doubt(u->tx, u->reply->data[i]->name, u->entry->project,
						  "undo");

		if (doubt != NULL)
			msg_add(&u->reply->doubts, &u->reply->n_doubts, doubt);
	}
}

static void add_staying_row(const struct undo *u, const char *name)
{
	if (has_row(u->reply, name))
		return;
	const Pb__VolumeCopy *c = copies_next(u->tx, name, &(struct copy_iter){0});
	Pb__UndoneData *row = msg_new(&pb__undone_data__descriptor);

	msg_set_str(&row->name, name);
	row->node_id = row->from_node_id = c != NULL ? c->node_id : 0;
	msg_add(&u->reply->data, &u->reply->n_data, row);
}

static void add_staying_rows(const struct undo *u, char *const *present)
{
	const Pb__ProjectPoint *point =
		u->entry->n_backups > 0 ? u->request->sources[0]->snapshot->point : NULL;

	for (size_t i = 0; i < sw_strv_len(present); i++)
		add_staying_row(u, present[i]);
	for (size_t i = 0; point != NULL && i < point->n_unsaved; i++)
		if (point->unsaved[i]->state == PB__MOUNT_STATE__MOUNT_LEFT_OUT)
			add_staying_row(u, point->unsaved[i]->name);
	/* The earlier release mounts the original of a carry again. */
	for (size_t i = 0; undo_release_changes(u->reply) && i < u->entry->n_pieces; i++)
		if (*u->entry->pieces[i]->source != 0)
			add_staying_row(u, u->entry->pieces[i]->source);
}

/* A program may have converted its files, and only the earlier one knows whether it can use those. */
static void doubt_staying_data(const struct undo *u)
{
	const Pb__StackGeneration *g =
		store_tx_get(u->tx, PB__KIND__KIND_STACK_GENERATION, u->entry->generation_id);

	for (size_t i = 0; g != NULL && u->reply->generation != 0 && i < u->reply->n_data; i++) {
		const Pb__UndoneData *row = u->reply->data[i];
		sw_automsg Pb__BackupItem *item = project_describe_data(u->tx, row->name, NULL);
		const Pb__ServiceSpec *spec = stack_spec_find_service(g->spec, item->service);
		sw_autofree char *earlier = spec != NULL ? service_image_line(spec) : NULL;

		if (row->action == PB__UNDO_ACTION__UNDO_STAYS && earlier != NULL &&
		    !sw_streq(earlier, item->image))
			msg_add(&u->reply->doubts, &u->reply->n_doubts,
				sw_asprintf("%s has run on %s, which stays. %s returns to %s, "
					    "which may be unable to use that",
					    item->image, row->shown, item->service, earlier));
	}
}

static int compare_rows(const void *a, const void *b)
{
	return strcmp((*(Pb__UndoneData *const *)a)->shown, (*(Pb__UndoneData *const *)b)->shown);
}

static void complete_rows(const struct undo *u)
{
	for (size_t i = 0; i < u->reply->n_data; i++) {
		Pb__UndoneData *row = u->reply->data[i];
		sw_automsg Pb__BackupItem *item = project_describe_data(u->tx, row->name, NULL);
		sw_autofree char *shown = backup_item_display_name(item);

		msg_set_str(&row->shown, shown);
		if (row->from_node_id != 0)
			msg_set_str(&row->from_node, row_node_name(u->store, row->from_node_id));
	}
	qsort(u->reply->data, u->reply->n_data, sizeof *u->reply->data, compare_rows);
}

/* Whoever has agreed to a plan has not agreed to undo somebody else's later change. */
static uint64_t make_key(const struct undo *u)
{
	const Pb__Stack *stack = project_find_deployed(u->tx, u->entry->project);
	sw_autofree char *release = project_release_of(stack);
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(1 << 22);

	sw_buf_addf(&text, "%" PRIu64 " %" PRIu64 " %s", u->entry->id,
		    undo_log_find(u->store, u->entry->project, 0)->number, release);
	if (stack != NULL)
		sw_buf_addf(&text, " %" PRIu64 " %" PRIu64, stack->id, stack->generation);
	uint64_t key = sw_hash_str(sw_buf_str(&text));

	/* An anonymous volume whose service is gone draws a new name in each plan, and so moves in the list. */
	for (size_t i = 0; i < u->reply->n_data; i++) {
		const Pb__UndoneData *row = u->reply->data[i];
		sw_autofree char *line = sw_asprintf(
			"%s %d %s", volume_name_is_anonymous(row->name) ? "" : row->name,
			(int)row->action, row->from);
		sw_autofree char *others =
			restore_scope_name_others(u->tx, row->name, u->entry->project);

		key += sw_hash_str(line) + sw_hash_str(others ?: "");
	}
	return key ?: 1;
}

/* ---- the whole ---- */

static int begin(struct undo *u, struct sw_error *err)
{
	sw_autostrv char **present = project_list_data(u->tx, u->entry->project);

	if (check_entry(u->entry, err) != 0 || check_is_no_repetition(u, err) != 0 ||
	    undo_release_choose(u->tx, u->entry, u->reply, err) != 0)
		return err->code;
	/* The caller has yet to find the snapshots that the entry names. */
	if (u->entry->n_backups > 0 && u->request->n_sources == 0)
		return 0;
	int rc = u->entry->n_backups > 0
			 ? begin_restore(u, err)
			 : put_back_begin(u->tx, u->entry, &u->groups, u->reply, err);

	if (rc != 0)
		return rc;
	for (size_t i = 0; i < u->groups.n; i++) {
		u->groups.items[i]->operation->undoes = u->entry->number;
		joint_restore_bring_migrations(u->groups.items[i]->operation, u->entry->migrated);
		undo_release_await(u->store, u->entry, u->reply, u->groups.items[i]->operation);
	}
	row_set_save(&u->groups, u->tx);
	doubt_neighbors(u);
	/* A deletion may have taken several commands, as when a node was down. */
	if (u->entry->kind == PB__DATA_CHANGE_KIND__CHANGE_DELETE)
		deletions_warn_of_missing(u->store, u->entry->project, u->entry->number,
					  /* spec */ NULL, &u->reply->doubts, &u->reply->n_doubts);
	add_staying_rows(u, present);
	complete_rows(u);
	doubt_staying_data(u);
	u->reply->key = make_key(u);
	return 0;
}

static void name_operation(const Pb__VolumeGroup *g, Pb__StackUndoReply *reply)
{
	reply->group_id = g->operation->joint_ids[0];
	reply->operation_id = g->operation->id;
}

/* The command may have been interrupted, and then its repetition follows what it had begun. */
static int follow_earlier(const struct undo *u, const Pb__VolumeGroup *g, struct sw_error *err)
{
	if (g->operation->undoes != u->entry->number)
		return volumes_check_is_steady(u->store, g, err);
	name_operation(g, u->reply);
	u->reply->key = g->operation->id; /* it confirms nothing new, but a plan must have a key */
	return undo_release_choose(u->tx, u->entry, u->reply, err);
}

static int describe_or_begin(struct undo *u, struct sw_error *err)
{
	const Pb__VolumeGroup *busy =
		joint_restore_next_group(u->store, u->entry->project, &(struct store_iter){0});

	if (busy != NULL)
		return follow_earlier(u, busy, err);
	if (begin(u, err) != 0)
		return err->code;
	if (u->request->confirmed_key == 0)
		return 0;
	if (u->request->confirmed_key != u->reply->key)
		return sw_fail(
			err, SW_EPRECOND,
			"the project has changed since the plan was shown: look at it again");
	SW_ASSERT(u->groups.n > 0 &&
		  u->groups.items != NULL); /* a plan without groups has no key */
	name_operation(u->groups.items[0], u->reply);
	return 0;
}

int project_undo_request(struct store_tx *tx, const Pb__StackUndoRequest *r,
			 Pb__StackUndoReply *reply, struct sw_error *err)
{
	const struct store *s = store_tx_get_store(tx);
	sw_auto(undo) struct undo u = {tx, s, r, reply};

	if (find_entry(s, r, &u.entry, err) != 0)
		return err->code;
	reply->entry = msg_clone_of(Pb__DataChange, u.entry);
	if (r->confirmed_key == 0)
		u.tx = store_tx_new(s, store_tx_now(tx));
	int rc = describe_or_begin(&u, err);

	if (u.tx != tx)
		store_tx_free(u.tx);
	return rc != 0 ? sw_wrap(err, "can't undo d%" PRIu64, u.entry->number) : 0;
}
