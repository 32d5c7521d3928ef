#include "manager/volumes/preview/preview_data.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/store/previews.h"
#include "manager/volumes/preview/preview_mounts.h"
#include "manager/volumes/preview/preview_phase.h"
#include "manager/volumes/restore/project_restore.h"
#include "manager/volumes/row.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/backup/restore_table.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"
#include "proto/volume_name.h"

#include <time.h>

struct filling {
	struct store_tx *tx;
	const Pb__PreviewCopyRequest *request;
	const Pb__Preview *preview;
	Pb__StackBackupsReply *list;
	struct restore_table table;
	Pb__StackRestoreRequest *restore;
	Pb__PreviewData *data;
};

static void filling_fini(struct filling *f)
{
	restore_table_fini(&f->table);
	msg_free((ProtobufCMessage *)f->list);
	msg_free((ProtobufCMessage *)f->restore);
	msg_free((ProtobufCMessage *)f->data);
}

static bool names_a_backup(const Pb__PreviewCopyRequest *r)
{
	return *r->snapshot != 0 || r->until_ms != 0;
}

/* ---- which data is wanted ---- */

bool preview_data_needs_backup(const struct store_tx *tx, const Pb__Preview *preview,
			       const Pb__PreviewCopyRequest *r)
{
	sw_automsg Pb__StackBackupsReply *present = preview_mounts_list_data(tx, preview->parent);

	for (size_t i = 0; i < present->n_data; i++)
		if (present->data[i]->state != PB__MOUNT_STATE__MOUNT_AS_SENT &&
		    preview_mounts_want(r, preview->parent, present->data[i]))
			return true;
	return names_a_backup(r);
}

/* A later deploy must not start such data empty, so the preview remembers it. */
static void note_what_is_left_out(const struct filling *f)
{
	const char *parent = f->preview->parent;
	sw_automsg Pb__StackBackupsReply *present = preview_mounts_list_data(f->tx, parent);

	for (size_t i = 0; i < present->n_data; i++) {
		const Pb__BackupItem *item = present->data[i];

		if (item->state == PB__MOUNT_STATE__MOUNT_AS_SENT || item->slot > 1 ||
		    preview_mounts_want(f->request, parent, item))
			continue;
		sw_autofree char *shown = backup_item_display_name(item);
		const char *key = sw_skip_prefix(item->service, parent);
		char *name = preview_mounts_name_copy(f->request, parent, item);
		const bool is_chosen = preview_mounts_choose_service(f->request, parent, item);

		if (volume_name_is_anonymous(item->name) && key != NULL && !is_chosen)
			name = preview_data_name_service(f->request->stack, key);
		if (name != NULL)
			msg_add(&f->data->left_out, &f->data->n_left_out, name);
		if (is_chosen && member_name_is_valid(item->name))
			msg_add(&f->data->warnings, &f->data->n_warnings,
				sw_asprintf("these files no longer mount %s, so it is not copied",
					    shown));
	}
}

/* ---- choosing the backup ---- */

/* After an empty start or a restore, the newest backup may be of data that the parent has given up. */
static bool is_of_present_series(void *item, const void *arg)
{
	const Pb__BackupSnapshot *s = item;
	const struct filling *f = arg;

	for (size_t i = 0; i < f->list->n_data; i++) {
		const char *name = f->list->data[i]->name;
		const Pb__VolumeGroup *g = copies_find_group(f->tx, name);
		const Pb__GroupMember *m = g != NULL ? group_find_member(g, name) : NULL;
		const uint64_t saved = snapshot_series_of(s, name);
		const bool is_other = saved != 0 && (m == NULL || member_series(m) != saved);

		if (is_other &&
		    preview_mounts_want(f->request, f->preview->parent, f->list->data[i]))
			return false;
	}
	return true;
}

int preview_data_refuse_without_backup(const struct store *store, const char *parent,
				       struct sw_error *err)
{
	if (store_count(store, PB__KIND__KIND_BACKUP_TARGET) > 0)
		return sw_fail(
			err, SW_EPRECOND,
			"the copy starts from a backup, and %s has none of its present data. "
			"To make one, run: swarmctl stack backup %s",
			parent, parent);
	return sw_fail(
		err, SW_EPRECOND,
		"the copy starts from a backup, and %s has none. A directory on a manager will "
		"do as the target:\n"
		"    openssl rand -base64 24 >backup-password\n"
		"    swarmctl backup-target create local /var/backups/swarm --password-file "
		"backup-password\n"
		"    swarmctl stack backup %s",
		parent, parent);
}

static int refuse_early_time(const struct filling *f, struct sw_error *err)
{
	const Pb__BackupSnapshot *oldest = f->list->snapshots[0];
	char date[32];

	for (size_t i = 1; i < f->list->n_snapshots; i++)
		if (f->list->snapshots[i]->time_ms < oldest->time_ms)
			oldest = f->list->snapshots[i];
	strftime(date, sizeof date, "%F %T",
		 gmtime_r(&(time_t){oldest->time_ms / 1000}, &(struct tm){0}));
	return sw_fail(
		err, SW_ENOTFOUND,
		"%s has no backup that old. The oldest is of %s UTC: use \"--snapshot %.8s\"",
		f->preview->parent, date, oldest->id);
}

static int choose_backup(struct filling *f, struct sw_error *err)
{
	const Pb__PreviewCopyRequest *r = f->request;
	const struct backup_wish wish = {.volume = f->preview->parent,
					 .snapshot = *r->snapshot != 0 ? r->snapshot : NULL,
					 .until_ms = r->until_ms ?: INT64_MAX,
					 .is_project = true};

	if (!names_a_backup(r))
		msg_filter(f->list->snapshots, &f->list->n_snapshots, is_of_present_series, f);
	int rc = restore_table_make(f->list, &wish, &f->table, err);

	if (rc == SW_ENOTFOUND && !names_a_backup(r))
		return preview_data_refuse_without_backup(store_tx_get_store(f->tx), wish.volume,
							  err);
	if (rc == SW_ENOTFOUND && r->until_ms != 0 && f->list->n_snapshots > 0)
		return refuse_early_time(f, err);
	return rc;
}

/* ---- the restore ---- */

static Pb__RestoreSource *need_source(const struct filling *f, const Pb__BackupSnapshot *s)
{
	for (size_t i = 0; i < f->restore->n_sources; i++)
		if (sw_streq(f->restore->sources[i]->snapshot->id, s->id))
			return f->restore->sources[i];
	Pb__RestoreSource *source = msg_new(&pb__restore_source__descriptor);
	const Pb__BackupSnapshot outline = {.base = s->base,
					    .id = s->id,
					    .time_ms = s->time_ms,
					    .target = s->target,
					    .point = s->point};

	source->snapshot = msg_clone_of(Pb__BackupSnapshot, &outline);
	msg_add(&f->restore->sources, &f->restore->n_sources, source);
	return source;
}

/* The preview runs today's files, so the data gets the name and the place that it has today. */
static void add_to_restore(const struct filling *f, const struct restore_row *row)
{
	Pb__RestoreSource *source = need_source(f, row->chosen);
	Pb__BackupSnapshot *s = source->snapshot;
	Pb__BackupItem *item = msg_clone_of(Pb__BackupItem, &row->data);

	msg_set_str(&item->saved_as, backup_item_saved_name(&row->saved));
	item->series = row->saved.series;
	preview_mounts_carry(f->request, f->preview->parent, item);
	msg_add_str(&source->members, &source->n_members, item->name);
	msg_add_str(&s->members, &s->n_members, item->name);
	msg_add(&s->items, &s->n_items, item);
	if (f->data->time_ms == 0 || row->chosen->time_ms < f->data->time_ms) {
		f->data->time_ms = row->chosen->time_ms;
		msg_set_str(&f->data->snapshot, row->chosen->id);
		msg_set_str(&f->data->target, row->chosen->target);
	}
}

/* An empty database would pass most health checks. */
static int check_missing_row(const struct filling *f, const struct restore_row *row,
			     struct sw_error *err)
{
	sw_autofree char *name = restore_row_display_name(row);
	const bool was_unwritten_then = names_a_backup(f->request) && row->absent == NULL;

	if (!row->is_present && row->absent == NULL)
		return 0;
	if (row->data.state == PB__MOUNT_STATE__MOUNT_LEFT_OUT)
		return sw_fail(
			err, SW_EPRECOND,
			"no backup can hold %.200s (swarmctl stack data %s), so the copy would "
			"lack it. To start without it, mount another volume there in a second "
			"-f file",
			name, f->preview->parent);
	if (was_unwritten_then) {
		msg_add(&f->data->warnings, &f->data->n_warnings,
			sw_asprintf("that backup has nothing of %s", name));
		return 0;
	}
	return sw_fail(err, SW_EPRECOND,
		       "backup %.8s lacks %.200s, which has data. To make a new backup, run: "
		       "swarmctl stack backup %s",
		       f->table.main->id, name, f->preview->parent);
}

static int make_restore(struct filling *f, struct sw_error *err)
{
	f->restore = msg_new(&pb__stack_restore_request__descriptor);
	msg_set_str(&f->restore->stack, f->preview->parent);
	msg_set_str(&f->restore->new_name, f->request->stack);
	for (size_t i = 0; i < f->table.n_rows; i++) {
		const struct restore_row *row = &f->table.rows[i];

		if (!preview_mounts_want(f->request, f->preview->parent, &row->data))
			continue;
		if (row->action != ROW_RESTORED) {
			if (check_missing_row(f, row, err) != 0)
				return err->code;
			continue;
		}
		add_to_restore(f, row);
		if (*row->saved.command_failure != 0)
			msg_add(&f->data->warnings, &f->data->n_warnings,
				sw_asprintf("that backup is incomplete: %s",
					    row->saved.command_failure));
	}
	return 0;
}

/* The preview's data is deleted with it, so none of it may have been there before. */
static int claim_group(const struct filling *f, uint64_t group_id, struct sw_error *err)
{
	sw_automsg Pb__VolumeGroup *g = row_load(f->tx, group_id);

	for (size_t i = 0; i < g->n_members; i++) {
		sw_autofree char *name = member_display_name(g->members[i]->name);

		if (g->members[i]->origin != PB__ORIGIN__ORIGIN_NONE)
			return sw_fail(err, SW_EEXIST,
				       "%.200s exists already: choose another name for the preview",
				       name);
		msg_add_str(&f->data->names, &f->data->n_names, g->members[i]->name);
	}
	g->operation->is_for_preview = true;
	/* Reading the target is what makes a rehearsal a proof of the backup. */
	g->operation->may_copy_mirror = !f->preview->is_rehearsal;
	row_save(f->tx, g);
	return 0;
}

static int begin_restore(const struct filling *f, Pb__StackRestoreReply *restored,
			 struct sw_error *err)
{
	if (project_restore_request(f->tx, f->restore, restored, err) != 0)
		return err->code;
	if (restored->was_under_way)
		return sw_fail(err, SW_EPRECOND, "other data is being restored as %s",
			       f->request->stack);
	sw_automsg Pb__VolumeGroup *first = row_load(f->tx, restored->group_id);

	f->data->group_id = restored->group_id;
	f->data->operation_id = restored->operation_id;
	for (size_t i = 0; i < first->operation->n_joint_ids; i++)
		if (claim_group(f, first->operation->joint_ids[i], err) != 0)
			return err->code;
	return 0;
}

int preview_data_fill(struct store_tx *tx, const Pb__PreviewCopyOrder *order,
		      Pb__StackRestoreReply *restored, struct sw_error *err)
{
	const Pb__Project *project = store_tx_get(tx, PB__KIND__KIND_PROJECT, order->project_id);

	if (project == NULL)
		return sw_fail(err, SW_ENOTFOUND, "%s has been removed", order->request->stack);
	SW_ASSERT(project->preview != NULL);
	if (project->preview->phase != PB__PREVIEW_PHASE__PREVIEW_AWAITS_DATA)
		return 0;
	sw_auto(filling) struct filling f = {tx, order->request, project->preview,
					     .data = msg_new(&pb__preview_data__descriptor)};

	if (order->list == NULL && preview_data_needs_backup(tx, f.preview, f.request))
		return sw_fail(err, SW_ECONFLICT, "%s has just begun to write data",
			       f.preview->parent);
	if (order->list != NULL) {
		f.list = msg_clone_of(Pb__StackBackupsReply, order->list);
		if (choose_backup(&f, err) != 0 || make_restore(&f, err) != 0)
			return err->code;
	}
	const bool has_data = f.restore != NULL && f.restore->n_sources > 0;

	if (!has_data && names_a_backup(f.request))
		return sw_fail(
			err, SW_EPRECOND,
			"that backup has nothing that the chosen services mount, so the copy "
			"would be empty (swarmctl stack backups %s)",
			f.preview->parent);
	note_what_is_left_out(&f);
	if (has_data && begin_restore(&f, restored, err) != 0)
		return err->code;
	Pb__Preview *edited =
		((Pb__Project *)store_tx_edit(tx, PB__KIND__KIND_PROJECT, project->id))->preview;

	msg_cleanup(&edited->data);
	edited->data = take_ptr(&f.data);
	edited->phase =
		has_data ? PB__PREVIEW_PHASE__PREVIEW_COPYING : PB__PREVIEW_PHASE__PREVIEW_READY;
	return 0;
}

int preview_data_check_request(const Pb__Preview *preview, const Pb__PreviewCopyRequest *r,
			       struct sw_error *err)
{
	const Pb__PreviewData *data = preview->data;
	const bool has_named_backup = data != NULL && *r->snapshot != 0 &&
				      sw_skip_prefix(data->snapshot, r->snapshot) != NULL;

	if (!names_a_backup(r) || has_named_backup)
		return 0;
	if (preview->rights != NULL && !preview->rights->with_data)
		return sw_fail(
			err, SW_EDENIED,
			"%s can't start from a backup, because the key that made it gets no data",
			r->stack);
	return preview_refuse_other_data(preview, r->stack, "has its data already", err);
}
