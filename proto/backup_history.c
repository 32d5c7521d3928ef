#include "proto/backup_history.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/backup_snapshot.h"
#include "proto/msg.h"

#include <sys/param.h>
#include <time.h>

enum { HOUR_MS = 3600 * 1000, DAY_MS = 24 * HOUR_MS };
enum { EXPIRED_MAX = 1000 }; /* they become a command's arguments; the next run removes more */

/* ---- order ---- */

void backup_history_add(struct backup_history *h, Pb__BackupSnapshot *owned_snapshot, int64_t rank)
{
	sw_grow(h->entries, h->cap_entries, h->n_entries + 1);
	h->entries[h->n_entries++] = (struct backup_entry){owned_snapshot, rank};
}

static int compare_numbers(int64_t a, int64_t b)
{
	return (a > b) - (a < b);
}

static int compare_ranks(const void *a, const void *b)
{
	const struct backup_entry *x = a, *y = b;

	return compare_numbers(x->rank, y->rank)
		       ?: compare_numbers(x->snapshot->time_ms, y->snapshot->time_ms);
}

void backup_history_sort(struct backup_history *h)
{
	if (h->n_entries > 1)
		qsort(h->entries, h->n_entries, sizeof *h->entries, compare_ranks);
}

void backup_history_fini(struct backup_history *h)
{
	for (size_t i = 0; i < h->n_entries; i++)
		msg_free(&h->entries[i].snapshot->base);
	free(h->entries);
}

int64_t backup_history_next_rank(const struct backup_history *h, int64_t time_ms)
{
	int64_t rank = time_ms;

	for (size_t i = 0; i < h->n_entries; i++)
		rank = MAX(rank, h->entries[i].rank + 1);
	return rank;
}

/* ---- retention ---- */

enum period { HOURLY, DAILY, WEEKLY, MONTHLY, YEARLY, N_PERIODS };

struct retention {
	uint32_t n_last, n_periods[N_PERIODS];
	bool keeps_last_day;
};

struct candidate {
	size_t index; /* in the history */
	int64_t time_ms;
	const char *name; /* of the data, or of the project */
	uint64_t series;
	bool is_project;
	bool is_kept;
};

static struct retention retention_of(const Pb__BackupPolicy *p)
{
	const struct retention given = {
		p->keep_last,
		{p->keep_hourly, p->keep_daily, p->keep_weekly, p->keep_monthly, p->keep_yearly}};
	/* "daily" keeps a day's last run, which would replace a good backup with a mistake's. */
	const struct retention usual = {.n_periods = {[DAILY] = 7, [WEEKLY] = 4, [MONTHLY] = 6},
					.keeps_last_day = true};
	bool is_given = given.n_last != 0;

	for (int i = 0; i < N_PERIODS; i++)
		is_given |= given.n_periods[i] != 0;
	return is_given ? given : usual;
}

/* Numbers the periods in UTC. A week begins on Monday, and 1970 began on a Thursday. */
static int64_t period_number(enum period period, int64_t time_ms)
{
	time_t time_s = (time_t)(time_ms / 1000);
	struct tm date = {0};

	if (period == HOURLY)
		return time_ms / HOUR_MS;
	if (period == DAILY)
		return time_ms / DAY_MS;
	if (period == WEEKLY)
		return (time_ms / DAY_MS + 3) / 7;
	gmtime_r(&time_s, &date);
	return period == MONTHLY ? (int64_t)date.tm_year * 12 + date.tm_mon : date.tm_year;
}

/*
 * Keeps the last snapshot of each of the latest periods that have one. `c` has the latest date
 * first. If that one is not the last that was made, either date may be the wrong one, so both stay.
 */
static void keep_periods(struct candidate *c, size_t n, enum period period, uint32_t n_periods)
{
	for (size_t i = 0; i < n && n_periods > 0; n_periods--) {
		int64_t number = period_number(period, c[i].time_ms);
		struct candidate *last_made = &c[i];

		c[i].is_kept = true;
		for (; i < n && period_number(period, c[i].time_ms) == number; i++)
			if (c[i].index > last_made->index)
				last_made = &c[i];
		last_made->is_kept = true;
	}
}

static int compare_dates_descending(const void *a, const void *b)
{
	const struct candidate *x = a, *y = b;

	return compare_numbers(y->time_ms, x->time_ms)
		       ?: compare_numbers((int64_t)y->index, (int64_t)x->index);
}

/* `c` has the snapshot that was made last first. This function reorders it. */
static void keep_in_series(struct candidate *c, size_t n, const struct retention *r)
{
	int64_t newest_ms = c[0].time_ms;
	/* It takes two runs to end a day, or one with a clock that is ahead would do so. */
	int64_t day_ends_ms = n > 1 ? MIN(newest_ms, c[1].time_ms) : newest_ms;
	size_t n_ahead = 0;

	c[0].is_kept = true;
	for (size_t i = 0; i < n; i++) {
		c[i].is_kept |= i < r->n_last;
		c[i].is_kept |= r->keeps_last_day && c[i].time_ms > day_ends_ms - DAY_MS;
		n_ahead += c[i].time_ms > newest_ms;
	}
	qsort(c, n, sizeof *c, compare_dates_descending);
	/*
	 * Either the dates after the newest snapshot's are wrong, or its own is. So each side is
	 * counted by itself, and neither can crowd out the other.
	 */
	for (int period = 0; period < N_PERIODS; period++) {
		keep_periods(c, n_ahead, period, r->n_periods[period]);
		keep_periods(c + n_ahead, n - n_ahead, period, r->n_periods[period]);
	}
}

static int compare_series(const struct candidate *x, const struct candidate *y)
{
	if (x->is_project != y->is_project)
		return x->is_project ? 1 : -1;
	if (x->series != y->series)
		return x->series > y->series ? 1 : -1;
	return strcmp(x->name, y->name);
}

static int compare_candidates(const void *a, const void *b)
{
	const struct candidate *x = a, *y = b;

	return compare_series(x, y) ?: compare_numbers((int64_t)y->index, (int64_t)x->index);
}

struct candidates {
	struct candidate *items;
	size_t n, cap;
};

/* A snapshot counts in the series of each of its volumes, and in that of its project. */
static void add_candidates(struct candidates *c, const Pb__BackupSnapshot *s, size_t index)
{
	sw_grow(c->items, c->cap, c->n + s->n_members + 1);
	SW_ASSERT(c->items != NULL);
	for (size_t i = 0; i < s->n_members; i++)
		c->items[c->n++] = (struct candidate){index, s->time_ms, s->members[i],
						      snapshot_series_of(s, s->members[i])};
	/* Otherwise backups that lack a volume could displace all the complete ones. */
	if (snapshot_is_complete_project(s))
		c->items[c->n++] =
			(struct candidate){index, s->time_ms, s->project, .is_project = true};
}

/* Sets a flag in `is_expired` for each entry of the history. */
static void find_expired(const struct backup_history *h, const char *origin,
			 const struct retention *r, bool *is_expired)
{
	struct candidates c = {0};

	for (size_t i = 0; i < h->n_entries; i++) {
		const Pb__BackupSnapshot *s = h->entries[i].snapshot;

		is_expired[i] = s->is_scheduled && s->n_members > 0 && sw_streq(s->host, origin);
		if (is_expired[i])
			add_candidates(&c, s, i);
	}
	if (c.n > 1)
		qsort(c.items, c.n, sizeof *c.items, compare_candidates);
	for (size_t begin = 0, end = 0; begin < c.n; begin = end) {
		while (end < c.n && compare_series(&c.items[end], &c.items[begin]) == 0)
			end++;
		keep_in_series(c.items + begin, end - begin, r);
	}
	for (size_t i = 0; i < c.n; i++)
		if (c.items[i].is_kept)
			is_expired[c.items[i].index] = false;
	free(c.items);
}

void backup_history_assume_series(struct backup_history *h, const char *name, uint64_t series,
				  int64_t since_ms)
{
	for (size_t i = 0; i < h->n_entries; i++) {
		Pb__BackupSnapshot *s = h->entries[i].snapshot;
		bool lacks_series = snapshot_has(s, name) && snapshot_find_item(s, name) == NULL;

		if (!lacks_series || s->time_ms < since_ms)
			continue;
		Pb__BackupItem *item = msg_new(&pb__backup_item__descriptor);

		msg_set_str(&item->name, name);
		item->series = series;
		msg_add(&s->items, &s->n_items, item);
	}
}

char **backup_history_list_expired(const struct backup_history *h, const char *origin,
				   const Pb__BackupPolicy *p)
{
	const struct retention r = retention_of(p);
	sw_autofree bool *is_expired = NULL;
	size_t n_ids = 0;
	char **ids = NULL;

	if (h->n_entries == 0)
		return NULL;
	is_expired = sw_new_n(bool, h->n_entries);
	find_expired(h, origin, &r, is_expired);
	SW_ASSERT(!is_expired[h->n_entries - 1]);
	for (size_t i = 0; i < h->n_entries && n_ids < EXPIRED_MAX; i++)
		if (is_expired[i]) {
			ids = sw_strv_add(ids, h->entries[i].snapshot->id);
			n_ids++;
		}
	return ids;
}
