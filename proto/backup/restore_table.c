#include "proto/backup/restore_table.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/msg.h"

/* `stack backup` begins the runs for other targets along with the project's, but they take turns. */
enum { SIBLING_RUN_MS = 60 * 1000 };

struct chooser {
	const Pb__StackBackupsReply *list;
	struct backup_wish wish;
	struct restore_table *table;
	int64_t until_ms; /* for the data that does not come from the main snapshot */
	const Pb__BackupSnapshot *before_down; /* or NULL */
	bool avoids_undone; /* the user has named neither a snapshot nor a time */
};

static size_t index_of(const Pb__StackBackupsReply *list, const Pb__BackupSnapshot *s)
{
	size_t i = list->n_snapshots - 1;

	while (list->snapshots[i] != s)
		i--;
	return i;
}

static bool is_made_after(const struct chooser *c, const Pb__BackupSnapshot *s,
			  const Pb__BackupSnapshot *other)
{
	return s != NULL && index_of(c->list, s) > index_of(c->list, other);
}

/* ---- the main snapshot ---- */

/* Whether the snapshots are those of this cluster's ancestors and its own, one after the other. */
static bool is_one_history(const Pb__StackBackupsReply *list)
{
	for (size_t i = 0; i < list->n_snapshots; i++) {
		const char *host = list->snapshots[i]->host;

		if (!backup_origin_descends_from(list->origin, host))
			return false;
		if (i > 0 && !backup_origin_descends_from(host, list->snapshots[i - 1]->host))
			return false;
	}
	return true;
}

static bool is_avoided(const struct chooser *c, const Pb__BackupSnapshot *s)
{
	return c->avoids_undone && s->is_undone;
}

static bool is_any_backup(const struct chooser *c, const Pb__BackupSnapshot *s)
{
	(void)c, (void)s;
	return true;
}

static bool is_project_backup(const struct chooser *c, const Pb__BackupSnapshot *s)
{
	return c->wish.is_project && s->point != NULL && sw_streq(s->project, c->wish.volume);
}

static bool is_complete_project_backup(const struct chooser *c, const Pb__BackupSnapshot *s)
{
	return is_project_backup(c, s) && snapshot_is_complete_project(s);
}

static int pick_main_among(struct chooser *c,
			   bool (*fits)(const struct chooser *, const Pb__BackupSnapshot *),
			   struct sw_error *err)
{
	sw_autofree Pb__BackupSnapshot **fitting =
		sw_new_n(Pb__BackupSnapshot *, c->list->n_snapshots + 1);
	Pb__VolumeBackupsReply view = PB__VOLUME_BACKUPS_REPLY__INIT;

	view.target =
		c->list->n_snapshots > 0 ? c->list->snapshots[0]->target : (char *)c->wish.target;
	view.origin = c->list->origin;
	view.snapshots = fitting;
	for (size_t i = 0; i < c->list->n_snapshots; i++)
		if (fits(c, c->list->snapshots[i]) && !is_avoided(c, c->list->snapshots[i]))
			fitting[view.n_snapshots++] = c->list->snapshots[i];
	return backup_pick(&view, &c->wish, &c->table->main, err);
}

static int refuse_undone(const struct chooser *c, struct sw_error *err)
{
	const Pb__BackupSnapshot *last = c->list->snapshots[c->list->n_snapshots - 1];

	if (!last->is_undone)
		return err->code;
	return sw_fail(err, SW_ENOTFOUND,
		       "each backup of %s has data that an undo has set aside. To restore the last "
		       "one anyway, add \"--snapshot %.8s\"",
		       c->wish.volume, last->id);
}

/* The volumes that share the project's schedule must match each other, so none may have failed. */
static int pick_main(struct chooser *c, struct sw_error *err)
{
	int rc = SW_ENOTFOUND;

	if (c->wish.snapshot == NULL)
		rc = pick_main_among(c, is_complete_project_backup, err);
	if (c->wish.snapshot == NULL && rc == SW_ENOTFOUND)
		rc = pick_main_among(c, is_project_backup, err);
	if (rc == SW_ENOTFOUND)
		rc = pick_main_among(c, is_any_backup, err);
	if (rc == SW_ENOTFOUND && c->avoids_undone && c->list->n_snapshots > 0)
		return refuse_undone(c, err);
	return rc;
}

static bool is_of_same_history(const struct chooser *c, const Pb__BackupSnapshot *s)
{
	return c->wish.takes_any_origin || sw_streq(s->host, c->table->main->host);
}

/* ---- a row's data in a snapshot ---- */

enum match { BY_NAME, BY_NAME_OR_PLACE };

static struct restore_row *find_row_by_name(const struct restore_table *t,
					    const Pb__BackupItem *item)
{
	for (size_t i = 0; i < t->n_rows; i++)
		if (backup_items_match(&t->rows[i].data, item))
			return &t->rows[i];
	return NULL;
}

static bool is_at_place_of(const struct restore_table *t, const struct restore_row *row,
			   const Pb__BackupItem *item)
{
	return (t->follows_places || !row->is_present) &&
	       backup_items_share_a_place(&row->data, item);
}

/* Data that the project no longer has under its name goes to whatever is mounted in its place. */
static const Pb__BackupItem *find_among(const struct restore_table *t,
					const struct restore_row *row, Pb__BackupItem *const *items,
					size_t n, enum match match)
{
	for (size_t i = 0; i < n; i++)
		if (backup_items_match(&row->data, items[i]))
			return items[i];
	for (size_t i = 0; match == BY_NAME_OR_PLACE && i < n; i++)
		if (is_at_place_of(t, row, items[i]) && find_row_by_name(t, items[i]) == NULL)
			return items[i];
	return NULL;
}

/* Returns the name under which the snapshot holds the row's data, or NULL. */
static const char *find_member(const struct restore_table *t, const struct restore_row *row,
			       const Pb__BackupSnapshot *s, enum match match)
{
	/* A snapshot of release 0.4 has members, but no items. */
	if (snapshot_has(s, row->data.name))
		return row->data.name;
	const Pb__BackupItem *item = find_among(t, row, s->items, s->n_items, match);

	return item != NULL && snapshot_has(s, item->name) ? item->name : NULL;
}

/* Returns the last backup of the row up to a time, or NULL. backup_pick has the same rule for dates. */
static const Pb__BackupSnapshot *find_newest(const struct chooser *c, const struct restore_row *row,
					     int64_t until_ms, enum match match)
{
	const Pb__BackupSnapshot *last_made = NULL, *last_dated = NULL;
	bool is_limited = false;

	for (size_t i = c->list->n_snapshots; i-- > 0;) {
		const Pb__BackupSnapshot *s = c->list->snapshots[i];

		if (!is_of_same_history(c, s) || is_avoided(c, s) ||
		    find_member(c->table, row, s, match) == NULL)
			continue;
		if (until_ms == INT64_MAX)
			return s;
		if (s->time_ms > until_ms) {
			is_limited = true;
			continue;
		}
		last_made = last_made ?: s;
		if (last_dated == NULL || s->time_ms > last_dated->time_ms)
			last_dated = s;
	}
	return is_limited ? last_dated : last_made;
}

/* ---- listing the rows ---- */

static struct restore_row *add_row(struct restore_table *t, const Pb__BackupItem *item)
{
	sw_grow(t->rows, t->cap_rows, t->n_rows + 1);
	t->rows[t->n_rows] =
		(struct restore_row){*item, .saved = PB__BACKUP_ITEM__INIT, .present_image = ""};
	return &t->rows[t->n_rows++];
}

static void add_present_data(struct restore_table *t, Pb__BackupItem *const *items, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (items[i]->state == PB__MOUNT_STATE__MOUNT_AS_SENT)
			continue;
		struct restore_row *row = add_row(t, items[i]);

		row->is_present = true;
		row->present_image = items[i]->image;
	}
}

/* `item` is one that the snapshot names, whether or not it holds it. */
static bool has_row_for(const struct restore_table *t, const Pb__BackupSnapshot *s,
			const Pb__BackupItem *item)
{
	if (find_row_by_name(t, item) != NULL)
		return true;
	for (size_t i = 0; i < t->n_rows; i++)
		if (is_at_place_of(t, &t->rows[i], item) &&
		    find_member(t, &t->rows[i], s, BY_NAME) == NULL)
			return true;
	return false;
}

static void add_members(struct restore_table *t, const Pb__BackupSnapshot *s)
{
	for (size_t i = 0; i < s->n_members; i++) {
		const Pb__BackupItem item = snapshot_describe_member(s, s->members[i]);

		if (!has_row_for(t, s, &item))
			add_row(t, &item);
	}
}

static void add_other_mounts(struct restore_table *t, const Pb__BackupSnapshot *s)
{
	for (size_t i = 0; i < s->point->n_absent; i++)
		if (!has_row_for(t, s, s->point->absent[i]))
			add_row(t, s->point->absent[i]);
	for (size_t i = 0; i < s->point->n_unsaved; i++) {
		const Pb__BackupItem *item = s->point->unsaved[i];
		/* A volume that had no data then, and has none now, is not worth a row. */
		bool is_unused_volume =
			item->state == PB__MOUNT_STATE__MOUNT_AS_SENT && *item->name != '/';

		if (!is_unused_volume && !has_row_for(t, s, item))
			add_row(t, item);
	}
}

static bool may_be_of_project(const struct chooser *c, const Pb__BackupSnapshot *s)
{
	return *s->project == 0 || sw_streq(s->project, c->wish.volume);
}

/* A project that has no data now is described by its backups, of which the later know its names best. */
static void add_data_of_later_backups(const struct chooser *c)
{
	const Pb__BackupSnapshot *main = c->table->main;
	bool has_record = is_project_backup(c, main);

	for (size_t i = c->list->n_snapshots; i-- > 0;) {
		const Pb__BackupSnapshot *s = c->list->snapshots[i];

		if (has_record && s == main)
			return;
		if (!is_of_same_history(c, s) || is_avoided(c, s) || s->time_ms > c->until_ms)
			continue;
		if (!has_record || sw_streq(s->project, c->wish.volume))
			add_members(c->table, s);
	}
}

/*
 * A backup of a project that is down knows only the data that is left, which after `down -v` is its
 * folders. Returns the last one from when the project ran, or NULL if the main one is that.
 */
static const Pb__BackupSnapshot *find_backup_before_down(const struct chooser *c)
{
	const Pb__BackupSnapshot *main = c->table->main;

	if (!is_project_backup(c, main) || *main->point->release != 0 || c->wish.snapshot != NULL)
		return NULL;
	for (size_t i = index_of(c->list, main); i-- > 0;) {
		const Pb__BackupSnapshot *s = c->list->snapshots[i];

		if (is_project_backup(c, s) && is_of_same_history(c, s) && !is_avoided(c, s) &&
		    *s->point->release != 0)
			return s;
	}
	return NULL;
}

static void list_rows(const struct chooser *c)
{
	struct restore_table *t = c->table;

	if (!c->wish.is_project)
		return;
	if (c->list->n_data == 0)
		add_data_of_later_backups(c);
	if (may_be_of_project(c, t->main))
		add_members(t, t->main);
	if (is_project_backup(c, t->main))
		add_other_mounts(t, t->main);
	if (c->before_down != NULL) {
		add_members(t, c->before_down);
		add_other_mounts(t, c->before_down);
	}
}

/* ---- choosing for a row ---- */

/* The policy may be gone with the cluster, or with `down -v`. Then its backups show that it had one. */
static bool has_own_schedule(const struct chooser *c, const struct restore_row *row)
{
	if (*row->data.target != 0)
		return true;
	for (size_t i = c->list->n_snapshots; c->list->snapshots[--i] != c->table->main;) {
		const Pb__BackupSnapshot *s = c->list->snapshots[i];
		bool is_by_own_schedule = s->point == NULL && (s->is_scheduled || s->is_extra);

		if (is_by_own_schedule && is_of_same_history(c, s) &&
		    find_member(c->table, row, s, BY_NAME) != NULL)
			return true;
	}
	return false;
}

static void take_from(const struct chooser *c, struct restore_row *row, const Pb__BackupSnapshot *s)
{
	if (s == NULL)
		return;
	row->action = ROW_RESTORED;
	row->chosen = s;
	row->saved = snapshot_describe_member(s, find_member(c->table, row, s, BY_NAME_OR_PLACE));
}

static void take_newest(const struct chooser *c, struct restore_row *row)
{
	/* What another volume has written in its place is a last resort. */
	enum match match =
		find_newest(c, row, c->until_ms, BY_NAME) != NULL ? BY_NAME : BY_NAME_OR_PLACE;
	const Pb__BackupSnapshot *newest = find_newest(c, row, c->until_ms, match);
	int64_t main_ms = c->table->main->time_ms;
	const Pb__BackupSnapshot *before =
		c->wish.snapshot != NULL ? find_newest(c, row, main_ms, match) : NULL;

	/* Beside a snapshot that the user has named, the nearer one matches it better. */
	bool is_earlier_nearer = newest != NULL && before != NULL &&
				 main_ms - before->time_ms < newest->time_ms - main_ms;

	take_from(c, row, is_earlier_nearer ? before : newest);
}

static bool was_deleted_while_down(const struct chooser *c, const struct restore_row *row)
{
	const Pb__BackupSnapshot *s = c->before_down;

	return s != NULL &&
	       (find_member(c->table, row, s, BY_NAME_OR_PLACE) != NULL ||
		find_among(c->table, row, s->point->absent, s->point->n_absent, BY_NAME) != NULL);
}

static void choose_by_record(const struct chooser *c, struct restore_row *row, bool is_in_main)
{
	const struct restore_table *t = c->table;
	const Pb__ProjectPoint *record = t->main->point;
	const Pb__BackupItem *unsaved =
		find_among(t, row, record->unsaved, record->n_unsaved, BY_NAME_OR_PLACE);
	bool is_main_named = c->wish.snapshot != NULL || c->wish.keeps_to_release;
	const Pb__BackupSnapshot *newest = find_newest(c, row, c->until_ms, BY_NAME);
	bool has_newer_own_backup =
		!is_main_named && is_made_after(c, newest, t->main) && has_own_schedule(c, row);

	if (!is_in_main)
		row->absent =
			find_among(t, row, record->absent, record->n_absent, BY_NAME_OR_PLACE);
	if (has_newer_own_backup) {
		take_from(c, row, newest);
	} else if (is_in_main) {
		take_from(c, row, t->main);
	} else if (row->absent != NULL || was_deleted_while_down(c, row)) {
		take_newest(c, row);
	} else if (unsaved != NULL && unsaved->state == PB__MOUNT_STATE__MOUNT_AS_SENT) {
		row->action = ROW_AS_SENT;
		row->chosen = t->main;
		row->saved = *unsaved;
	}
}

/* The restore of a volume takes its whole group from one snapshot. */
static void choose_for_group(const struct chooser *c, struct restore_row *row)
{
	const Pb__BackupSnapshot *main = c->table->main;
	const char *member = snapshot_find_member(main, row->data.name);

	if (member == NULL)
		return;
	row->action = ROW_RESTORED;
	row->chosen = main;
	row->saved = snapshot_describe_member(main, member);
}

static void choose_for_row(const struct chooser *c, struct restore_row *row)
{
	const struct restore_table *t = c->table;
	bool is_in_main = find_member(t, row, t->main, BY_NAME_OR_PLACE) != NULL;

	if (!c->wish.is_project)
		choose_for_group(c, row);
	else if (is_project_backup(c, t->main))
		choose_by_record(c, row, is_in_main);
	else if (is_in_main)
		take_from(c, row, t->main);
	else
		take_newest(c, row);
}

/* A group comes back whole, even if the project no longer mounts all of it. */
static void add_companions(const struct chooser *c)
{
	struct restore_table *t = c->table;

	for (size_t i = 0, n_rows = t->n_rows; i < n_rows; i++) {
		const Pb__BackupSnapshot *s = t->rows[i].chosen;
		size_t first_new = t->n_rows;

		if (s == NULL || s->point != NULL || !may_be_of_project(c, s))
			continue;
		add_members(t, s);
		for (size_t k = first_new; k < t->n_rows; k++)
			take_from(c, &t->rows[k], s);
	}
}

/* It is never chosen by itself, because it may be months older than the files in the chosen one. */
static const Pb__BackupSnapshot *find_last_complete(const struct chooser *c,
						    const struct restore_row *row)
{
	for (size_t i = index_of(c->list, row->chosen); i-- > 0;) {
		const Pb__BackupSnapshot *s = c->list->snapshots[i];
		const char *member = find_member(c->table, row, s, BY_NAME_OR_PLACE);

		if (member != NULL && is_of_same_history(c, s) &&
		    snapshot_find_failed_command(s, member) == NULL)
			return s;
	}
	return NULL;
}

static void compare_with_other_backups(const struct chooser *c, struct restore_row *row)
{
	const Pb__BackupSnapshot *allowed = find_newest(c, row, c->until_ms, BY_NAME_OR_PLACE);

	row->newest = find_newest(c, row, INT64_MAX, BY_NAME_OR_PLACE);
	if (row->newest == NULL && row->action == ROW_RESTORED)
		row->newest = row->chosen; /* it has another name there, and no place */
	if (c->wish.snapshot == NULL && is_made_after(c, allowed, row->chosen ?: c->table->main))
		row->passed_over = allowed;
	if (row->action == ROW_RESTORED && *row->saved.command_failure != 0)
		row->last_complete = find_last_complete(c, row);
	if (row->action == ROW_RESTORED)
		row->empty_start = backup_find_empty_start(c->list, index_of(c->list, row->chosen),
							   &row->saved, c->wish.takes_any_origin);
}

static int compare_rows(const void *a, const void *b)
{
	sw_autofree char *x = restore_row_display_name(a), *y = restore_row_display_name(b);

	return strcmp(x, y);
}

int restore_table_make(const Pb__StackBackupsReply *list, const struct backup_wish *wish,
		       struct restore_table *ret, struct sw_error *err)
{
	struct chooser c = {list, *wish, ret};
	int rc;

	*ret = (struct restore_table){list};
	c.avoids_undone = wish->snapshot == NULL && wish->until_ms == INT64_MAX;
	c.wish.target = wish->target ?: "the target";
	c.wish.takes_any_origin = wish->is_project && wish->origin == NULL && is_one_history(list);
	/* The leader looks for places only in the services that go on. */
	ret->follows_places = *list->release != 0 && !wish->keeps_to_release;
	add_present_data(ret, list->data, list->n_data);
	add_present_data(ret, list->unsaved, list->n_unsaved);
	if ((rc = pick_main(&c, err)) != 0)
		return rc;
	SW_ASSERT(ret->main != NULL && (ret->rows != NULL || ret->n_rows == 0));
	c.until_ms = wish->snapshot != NULL ? ret->main->time_ms + SIBLING_RUN_MS : wish->until_ms;
	c.before_down = find_backup_before_down(&c);
	list_rows(&c);
	for (size_t i = 0; i < ret->n_rows; i++)
		choose_for_row(&c, &ret->rows[i]);
	if (wish->is_project)
		add_companions(&c);
	c.avoids_undone = false; /* the table names the newest backups, whatever they hold */
	for (size_t i = 0; i < ret->n_rows; i++)
		compare_with_other_backups(&c, &ret->rows[i]);
	if (ret->n_rows > 1)
		qsort(ret->rows, ret->n_rows, sizeof *ret->rows, compare_rows);
	return 0;
}

void restore_table_fini(struct restore_table *t)
{
	free(t->rows);
	*t = (struct restore_table){0};
}

/* ---- several projects ---- */

/* Whether `row` has more right to its name than `rival`, which is in a later table. */
static bool outranks(const struct restore_row *row, const struct restore_row *rival)
{
	if (row->action != ROW_RESTORED || rival->action != ROW_RESTORED)
		return rival->action != ROW_RESTORED;
	return row->chosen->time_ms >= rival->chosen->time_ms;
}

/* One project may know the data under a later name, and then restores the other's volume as that. */
static bool has_renamed(const struct restore_row *row, const struct restore_row *former)
{
	bool are_both_restored = row->action == ROW_RESTORED && former->action == ROW_RESTORED;

	return are_both_restored && row->is_present && !former->is_present &&
	       sw_streq(row->saved.name, former->saved.name) &&
	       row->chosen->time_ms > former->chosen->time_ms;
}

static bool are_about_same_data(const struct restore_row *a, const struct restore_row *b)
{
	return sw_streq(restore_row_name(a), restore_row_name(b)) || has_renamed(a, b) ||
	       has_renamed(b, a);
}

static void settle_claim(struct restore_row *row, struct restore_row *rival)
{
	bool compete = row->action != ROW_CLAIMED && rival->action != ROW_CLAIMED &&
		       are_about_same_data(row, rival);

	if (!compete)
		return;
	struct restore_row *winner = outranks(row, rival) ? row : rival;
	struct restore_row *loser = winner == row ? rival : row;
	const Pb__BackupSnapshot *other = loser->newest;

	loser->action = ROW_CLAIMED;
	/* Each project lists its own backups, so the other may know of a newer one. */
	if (other != NULL && (winner->newest == NULL || other->time_ms > winner->newest->time_ms))
		winner->newest = winner->passed_over = other;
}

void restore_tables_settle_claims(struct restore_table *const *tables, size_t n)
{
	for (size_t a = 0; a < n; a++)
		for (size_t b = a + 1; b < n; b++)
			for (size_t i = 0; i < tables[a]->n_rows; i++)
				for (size_t k = 0; k < tables[b]->n_rows; k++)
					settle_claim(&tables[a]->rows[i], &tables[b]->rows[k]);
}

/* ---- the request and its plan ---- */

static bool takes(const struct restore_table *t, const Pb__BackupSnapshot *s, const char *name,
		  enum row_action action)
{
	for (const struct restore_row *row = t->rows; row < t->rows + t->n_rows; row++)
		if (row->chosen == s && row->action == action && sw_streq(row->saved.name, name))
			return true;
	return false;
}

static bool is_chosen(const struct restore_table *t, const Pb__BackupSnapshot *s)
{
	for (size_t i = 0; i < t->n_rows; i++)
		if (t->rows[i].chosen == s && t->rows[i].action != ROW_CLAIMED)
			return true;
	return false;
}

static void add_source(const struct restore_table *t, const Pb__BackupSnapshot *s,
		       Pb__StackRestoreRequest *request)
{
	if (!is_chosen(t, s))
		return;
	Pb__RestoreSource *source = msg_new(&pb__restore_source__descriptor);

	source->snapshot = msg_clone_of(Pb__BackupSnapshot, s);
	for (size_t i = 0; i < s->n_members; i++)
		if (takes(t, s, s->members[i], ROW_RESTORED))
			msg_add_str(&source->members, &source->n_members, s->members[i]);
	for (size_t i = 0; s->point != NULL && i < s->point->n_unsaved; i++)
		if (takes(t, s, s->point->unsaved[i]->name, ROW_AS_SENT))
			msg_add_str(&source->as_sent, &source->n_as_sent,
				    s->point->unsaved[i]->name);
	msg_add(&request->sources, &request->n_sources, source);
}

void restore_table_add_sources(const struct restore_table *t, Pb__StackRestoreRequest *request)
{
	add_source(t, t->main, request);
	for (size_t i = t->list->n_snapshots; i-- > 0;)
		if (t->list->snapshots[i] != t->main)
			add_source(t, t->list->snapshots[i], request);
}

/* The table names the data that is replaced, so the row of the saved name gives its backup to that one. */
static void pass_on_backup(struct restore_row *source, struct restore_row *row)
{
	struct restore_row merged = *source;

	merged.data = row->data;
	merged.is_present = row->is_present;
	if (row->newest != NULL && row->newest->time_ms > source->newest->time_ms)
		merged.newest = row->newest;
	merged.passed_over = row->passed_over ?: source->passed_over;
	*row = merged;
	source->action = ROW_CLAIMED;
}

static void take_planned_data(struct restore_table *t, const Pb__RestoredData *data)
{
	struct restore_row *source = NULL;

	for (struct restore_row *row = t->rows; row < t->rows + t->n_rows; row++)
		if (row->action == ROW_RESTORED && sw_streq(row->saved.name, data->member)) {
			row->present_image = data->image;
			source = row;
		}
	/* The leader knows more places: all those of shared data, and of what release 0.4 has backed up. */
	for (struct restore_row *row = t->rows; row < t->rows + t->n_rows; row++) {
		sw_autofree char *name = restore_row_display_name(row);

		if (row->action != ROW_STAYS || !sw_streq(name, data->to))
			continue;
		if (source != NULL && source->action == ROW_RESTORED && !source->is_present)
			pass_on_backup(source, row);
		else
			row->action = ROW_CLAIMED;
	}
}

void restore_table_take_plan(struct restore_table *t, const Pb__StackRestoreReply *plan)
{
	for (size_t i = 0; i < plan->n_data; i++)
		take_planned_data(t, plan->data[i]);
	for (size_t i = 0; i < t->n_rows; i++) {
		struct restore_row *row = &t->rows[i];

		for (size_t k = 0; k < plan->n_emptied; k++)
			if (row->action == ROW_STAYS && sw_streq(row->data.name, plan->emptied[k]))
				row->action = ROW_EMPTIED;
	}
}

/* ---- questions about a row ---- */

static const Pb__BackupItem *item_to_name(const struct restore_row *row)
{
	return row->is_present || row->chosen == NULL ? &row->data : &row->saved;
}

const char *restore_row_name(const struct restore_row *row)
{
	return item_to_name(row)->name;
}

char *restore_row_display_name(const struct restore_row *row)
{
	return backup_item_display_name(item_to_name(row));
}

/* An image that a project builds is named after the project, as in shop-web. */
static bool is_same_built_image(const struct restore_row *row)
{
	const char *service = sw_skip_prefix(row->saved.image, snapshot_saved_project(row->chosen));
	bool are_bare_names = strpbrk(row->saved.image, ":/") == NULL &&
			      strpbrk(row->present_image, ":/") == NULL;

	return are_bare_names && service != NULL && (*service == '-' || *service == '_') &&
	       sw_ends_with(row->present_image, service);
}

bool restore_row_changes_image(const struct restore_row *row)
{
	bool are_both_known = *row->saved.image != 0 && *row->present_image != 0;

	return row->action == ROW_RESTORED && are_both_known &&
	       !sw_streq(row->saved.image, row->present_image) && !is_same_built_image(row);
}

bool restore_row_is_outdated(const struct restore_row *row)
{
	bool has_own_target = row->absent != NULL && *row->absent->target != 0;

	return row->action == ROW_RESTORED && has_own_target &&
	       !sw_streq(row->chosen->target, row->absent->target);
}
