#include "proto/backup/backup_series.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/backup/backup_rules.h"
#include "proto/backup/backup_snapshot.h"

/* A renamed volume is known by the path at which its service mounts it. */
static const Pb__BackupItem *find_counterpart(const Pb__BackupSnapshot *s,
					      const Pb__BackupItem *item)
{
	for (size_t i = 0; i < s->n_items; i++)
		if (backup_items_match(s->items[i], item))
			return s->items[i];
	for (size_t i = 0; i < s->n_items; i++)
		if (backup_items_share_a_place(s->items[i], item))
			return s->items[i];
	return NULL;
}

static bool begins_a_series(const Pb__StackBackupsReply *list, size_t index,
			    const Pb__BackupItem *item)
{
	bool had_another = false;

	if (item->series == 0 || item->is_continued)
		return false;
	for (size_t i = index; i-- > 0;) {
		const Pb__BackupSnapshot *s = list->snapshots[i];
		bool is_ancestor =
			backup_origin_descends_from(list->snapshots[index]->host, s->host);
		const Pb__BackupItem *earlier = is_ancestor ? find_counterpart(s, item) : NULL;

		if (earlier != NULL && earlier->series == item->series)
			return false;
		had_another |= earlier != NULL && earlier->series != 0;
	}
	return had_another;
}

char **backup_list_fresh_starts(const Pb__StackBackupsReply *list, size_t index)
{
	const Pb__BackupSnapshot *s = list->snapshots[index];
	char **names = NULL;

	for (size_t i = 0; i < s->n_items; i++) {
		sw_autofree char *name = backup_item_display_name(s->items[i]);

		if (begins_a_series(list, index, s->items[i]))
			names = sw_strv_add(names, name);
	}
	return names;
}

struct empty_start backup_find_empty_start(const Pb__StackBackupsReply *list, size_t index,
					   const Pb__BackupItem *item, bool spans_origins)
{
	const Pb__BackupSnapshot *chosen = list->snapshots[index];
	struct empty_start start = {.first_ms = chosen->time_ms};
	const Pb__BackupItem *first = item;

	for (size_t i = index; item->series != 0 && i-- > 0;) {
		const Pb__BackupSnapshot *s = list->snapshots[i];
		bool counts = spans_origins || sw_streq(s->host, chosen->host);
		const Pb__BackupItem *earlier = counts ? find_counterpart(s, item) : NULL;

		if (earlier == NULL || earlier->series == 0)
			continue;
		if (earlier->series != item->series) {
			start.before = start.before ?: s;
			continue;
		}
		/* The series was there before the other one, so it has been brought back on purpose. */
		if (start.before != NULL)
			return (struct empty_start){0};
		first = earlier;
		start.first_ms = s->time_ms;
	}
	/* That is so even after the backups from before the other series have been removed. */
	return first->is_continued ? (struct empty_start){0} : start;
}
