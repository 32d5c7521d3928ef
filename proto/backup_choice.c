#include "proto/backup_choice.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/backup_snapshot.h"
#include "proto/msg.h"

/* `stack backup` begins the runs for other targets along with the project's, but they take turns. */
enum { SIBLING_RUN_MS = 60 * 1000 };

struct chooser {
	const Pb__StackBackupsReply *list;
	struct backup_wish wish;
	struct backup_choice *choice;
};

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

enum grade { GRADE_ANY, GRADE_PROJECT, GRADE_COMPLETE };

static enum grade grade_of(const struct chooser *c, const Pb__BackupSnapshot *s)
{
	if (s->point == NULL || !sw_streq(s->project, c->wish.volume))
		return GRADE_ANY;
	return snapshot_is_complete_project(s) ? GRADE_COMPLETE : GRADE_PROJECT;
}

static int pick(const struct chooser *c, enum grade least, const Pb__BackupSnapshot **ret,
		struct sw_error *err)
{
	sw_autofree Pb__BackupSnapshot **fitting =
		sw_new_n(Pb__BackupSnapshot *, c->list->n_snapshots + 1);
	Pb__VolumeBackupsReply view = PB__VOLUME_BACKUPS_REPLY__INIT;

	view.target = c->list->n_snapshots > 0 ? c->list->snapshots[0]->target : "the target";
	view.origin = c->list->origin;
	view.snapshots = fitting;
	for (size_t i = 0; i < c->list->n_snapshots; i++)
		if (grade_of(c, c->list->snapshots[i]) >= least)
			fitting[view.n_snapshots++] = c->list->snapshots[i];
	return backup_pick(&view, &c->wish, ret, err);
}

static int pick_main(struct chooser *c, struct sw_error *err)
{
	const Pb__BackupSnapshot **main = &c->choice->main;
	int rc = SW_ENOTFOUND;

	if (c->wish.snapshot == NULL)
		rc = pick(c, GRADE_COMPLETE, main, err);
	if (c->wish.snapshot == NULL && rc == SW_ENOTFOUND)
		rc = pick(c, GRADE_PROJECT, main, err);
	if (rc == SW_ENOTFOUND)
		rc = pick(c, GRADE_ANY, main, err);
	return rc;
}

static bool is_of_same_history(const struct chooser *c, const Pb__BackupSnapshot *s)
{
	return c->wish.takes_any_origin || sw_streq(s->host, c->choice->main->host);
}

static size_t index_of_main(const struct chooser *c)
{
	size_t i = 0;

	while (c->list->snapshots[i] != c->choice->main)
		i++;
	return i;
}

static void note_what_is_passed_over(struct chooser *c)
{
	const Pb__BackupSnapshot *main = c->choice->main;

	for (size_t i = index_of_main(c) + 1; i < c->list->n_snapshots; i++) {
		const Pb__BackupSnapshot *s = c->list->snapshots[i];

		if (!is_of_same_history(c, s) || s->time_ms > c->wish.until_ms)
			continue;
		for (size_t k = 0; k < s->n_members; k++)
			if (snapshot_has(main, s->members[k]))
				c->choice->passed_over = s;
	}
}

/* ---- the other data ---- */

static Pb__BackupItem describe_member(const Pb__BackupSnapshot *s, const char *member)
{
	const Pb__BackupItem *item = snapshot_find_item(s, member);
	Pb__BackupItem bare = PB__BACKUP_ITEM__INIT;

	bare.name = (char *)member;
	return item != NULL ? *item : bare;
}

/* Returns the snapshot that has been chosen for the item, or NULL. */
static const Pb__BackupSnapshot *find_source(const struct backup_choice *choice,
					     const Pb__BackupItem *item)
{
	for (size_t i = 0; i < choice->n_sources; i++) {
		const Pb__RestoreSource *source = choice->sources[i];

		for (size_t k = 0; k < source->n_members; k++) {
			const Pb__BackupItem chosen =
				describe_member(source->snapshot, source->members[k]);

			if (backup_items_match(&chosen, item))
				return source->snapshot;
		}
	}
	return NULL;
}

static bool is_listed(Pb__BackupItem *const *items, size_t n, const Pb__BackupItem *item)
{
	for (size_t i = 0; i < n; i++)
		if (backup_items_match(items[i], item))
			return true;
	return false;
}

/* A project's backup says what else belongs to it. Without one, the project's present data does. */
static bool is_wanted(const struct chooser *c, const Pb__BackupSnapshot *s,
		      const Pb__BackupItem *item)
{
	const Pb__BackupSnapshot *main = c->choice->main;

	if (grade_of(c, main) != GRADE_ANY)
		return s == main || is_listed(main->point->absent, main->point->n_absent, item);
	if (c->list->n_data == 0 || is_listed(c->list->data, c->list->n_data, item))
		return true;
	/* The volume may have been renamed since, unless the snapshot is another project's. */
	return s == main && (*s->project == 0 || sw_streq(s->project, c->wish.volume));
}

static void take_from(struct chooser *c, const Pb__BackupSnapshot *s)
{
	sw_automsg Pb__RestoreSource *source = msg_new(&pb__restore_source__descriptor);

	for (size_t i = 0; i < s->n_members; i++) {
		const Pb__BackupItem item = describe_member(s, s->members[i]);

		if (is_wanted(c, s, &item) && find_source(c->choice, &item) == NULL)
			msg_add_str(&source->members, &source->n_members, s->members[i]);
	}
	if (source->n_members == 0)
		return;
	source->snapshot = msg_clone_of(Pb__BackupSnapshot, s);
	msg_add(&c->choice->sources, &c->choice->n_sources, take_ptr(&source));
}

/* Data that has since got a target of its own is also in the project's backups from before that. */
static void note_if_outdated(struct chooser *c, const Pb__BackupItem *absent)
{
	const Pb__BackupSnapshot *source = find_source(c->choice, absent);

	if (source == NULL || *absent->target == 0 || sw_streq(source->target, absent->target))
		return;
	sw_autofree char *name = backup_item_display_name(absent);
	sw_autofree char *text = sw_asprintf(
		"%s comes from the older snapshot %.8s, because no backup of it was found in %s",
		name, source->id, absent->target);

	c->choice->outdated = sw_strv_add(c->choice->outdated, text);
}

static void take_other_data(struct chooser *c)
{
	const Pb__BackupSnapshot *main = c->choice->main;
	int64_t until_ms =
		c->wish.snapshot != NULL ? main->time_ms + SIBLING_RUN_MS : c->wish.until_ms;

	for (size_t i = c->list->n_snapshots; i-- > 0;) {
		const Pb__BackupSnapshot *s = c->list->snapshots[i];

		if (s != main && is_of_same_history(c, s) && s->time_ms <= until_ms)
			take_from(c, s);
	}
	for (size_t i = 0; grade_of(c, main) != GRADE_ANY && i < main->point->n_absent; i++) {
		sw_autofree char *name = backup_item_display_name(main->point->absent[i]);

		if (find_source(c->choice, main->point->absent[i]) == NULL)
			c->choice->missing = sw_strv_add(c->choice->missing, name);
		note_if_outdated(c, main->point->absent[i]);
	}
}

/* ---- data that has started empty ---- */

/* A renamed volume is known by the path at which its service mounts it. */
static uint64_t series_in(const Pb__BackupSnapshot *s, const Pb__BackupItem *item)
{
	for (size_t i = 0; i < s->n_items; i++)
		if (backup_items_match(s->items[i], item))
			return s->items[i]->series;
	for (size_t i = 0; i < s->n_items; i++)
		if (backup_items_share_a_place(s->items[i], item))
			return s->items[i]->series;
	return 0;
}

static bool begins_a_series(const Pb__StackBackupsReply *list, size_t index,
			    const Pb__BackupItem *item)
{
	bool had_another = false;

	for (size_t i = index; i-- > 0;) {
		const Pb__BackupSnapshot *s = list->snapshots[i];
		bool is_ancestor =
			backup_origin_descends_from(list->snapshots[index]->host, s->host);
		uint64_t series = is_ancestor ? series_in(s, item) : 0;

		if (series == item->series)
			return false;
		had_another |= series != 0;
	}
	return had_another;
}

char **backup_list_fresh_starts(const Pb__StackBackupsReply *list, size_t index)
{
	const Pb__BackupSnapshot *s = list->snapshots[index];
	char **names = NULL;

	for (size_t i = 0; i < s->n_items; i++) {
		sw_autofree char *name = backup_item_display_name(s->items[i]);

		if (s->items[i]->series != 0 && begins_a_series(list, index, s->items[i]))
			names = sw_strv_add(names, name);
	}
	return names;
}

/* A series that was there before the other one has been brought back by a restore, on purpose. */
static void look_for_earlier_series(struct chooser *c, const Pb__BackupItem *item)
{
	struct backup_choice *choice = c->choice;
	const Pb__BackupSnapshot *before = NULL, *first = choice->main;

	for (size_t i = index_of_main(c); i-- > 0;) {
		const Pb__BackupSnapshot *s = c->list->snapshots[i];
		uint64_t series = is_of_same_history(c, s) ? series_in(s, item) : 0;

		if (series == item->series && before != NULL)
			return;
		if (series == item->series)
			first = s;
		else if (series != 0 && before == NULL)
			before = s;
	}
	if (before == NULL ||
	    (choice->before_empty != NULL && first->time_ms <= choice->emptied_ms))
		return;
	choice->before_empty = before;
	choice->emptied_ms = first->time_ms;
	free(choice->emptied);
	choice->emptied = backup_item_display_name(item);
}

int backup_choose(const Pb__StackBackupsReply *list, const struct backup_wish *wish,
		  struct backup_choice *ret, struct sw_error *err)
{
	struct chooser c = {list, *wish, ret};
	int rc;

	*ret = (struct backup_choice){0};
	c.wish.is_project = true;
	c.wish.takes_any_origin = wish->origin == NULL && is_one_history(list);
	if ((rc = pick_main(&c, err)) != 0)
		return rc;
	SW_ASSERT(ret->main != NULL);
	take_from(&c, ret->main);
	take_other_data(&c);
	if (wish->snapshot == NULL && grade_of(&c, ret->main) != GRADE_ANY)
		note_what_is_passed_over(&c);
	for (size_t i = 0; i < ret->main->n_items; i++)
		if (ret->main->items[i]->series != 0)
			look_for_earlier_series(&c, ret->main->items[i]);
	return 0;
}

void backup_choice_fini(struct backup_choice *c)
{
	for (size_t i = 0; i < c->n_sources; i++)
		msg_free(&c->sources[i]->base);
	free(c->sources);
	sw_strv_free(c->missing);
	sw_strv_free(c->outdated);
	free(c->emptied);
}

void backup_list_merge(Pb__StackBackupsReply *list, Pb__StackBackupsReply *other)
{
	size_t n = list->n_snapshots + other->n_snapshots;
	Pb__BackupSnapshot **merged = sw_new_n(Pb__BackupSnapshot *, n + 1);

	for (size_t i = 0, k = 0; i + k < n;) {
		bool is_own_next = k == other->n_snapshots ||
				   (i < list->n_snapshots &&
				    list->snapshots[i]->time_ms <= other->snapshots[k]->time_ms);

		merged[i + k] = is_own_next ? list->snapshots[i] : other->snapshots[k];
		i += is_own_next;
		k += !is_own_next;
	}
	free(list->snapshots);
	list->snapshots = merged;
	list->n_snapshots = n;
	other->n_snapshots = 0;
}
