#include "proto/backup/backup_retention.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/backup/backup_carries.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/msg.h"

#include <sys/param.h>
#include <time.h>

enum { HOUR_MS = 3600 * 1000, DAY_MS = 24 * HOUR_MS };
enum { EXPIRED_MAX = 1000 }; /* they become a command's arguments; the next run removes more */
/* Anybody who may deploy can cause extra backups, so they must not be able to push each other out. */
enum { EXTRA_LEAST_AGE_MS = 7 * DAY_MS, EXTRA_LEAST_SUCCESSORS = 3 };

static int compare_numbers(int64_t a, int64_t b)
{
	return (a > b) - (a < b);
}

/* ---- one series under one policy ---- */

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
	bool is_extra;
	bool is_kept;
};

static struct retention retention_of(const Pb__BackupPolicy *p)
{
	const struct retention given = {
		p->keep_last,
		{p->keep_hourly, p->keep_daily, p->keep_weekly, p->keep_monthly, p->keep_yearly}};
	/* "daily" keeps a day's last run, which would replace a good backup with a mistake's. */
	const struct retention usual = {.n_periods = {[DAILY] = USUAL_KEEP_DAILY,
						      [WEEKLY] = USUAL_KEEP_WEEKLY,
						      [MONTHLY] = USUAL_KEEP_MONTHLY},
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

/* ---- all series ---- */

struct judge {
	const struct backup_order *history;
	const struct retention_terms *terms;
	struct candidate
		*candidates; /* sorted by name, by series, and then with the last made first */
	size_t n_candidates, cap_candidates;
	bool *stays; /* for each entry of the history */
	struct carries carries;
};

static void judge_fini(struct judge *j)
{
	free(j->candidates);
	free(j->stays);
	carries_fini(&j->carries);
}

static int compare_names(const struct candidate *x, const struct candidate *y)
{
	return compare_numbers(x->is_project, y->is_project) ?: strcmp(x->name, y->name);
}

static int compare_series(const struct candidate *x, const struct candidate *y)
{
	return compare_names(x, y) ?: (x->series > y->series) - (x->series < y->series);
}

static int compare_candidates(const void *a, const void *b)
{
	const struct candidate *x = a, *y = b;

	return compare_series(x, y) ?: compare_numbers((int64_t)y->index, (int64_t)x->index);
}

/* Returns how many of the candidates, from the first on, are equal to it. */
static size_t count_equal(const struct candidate *c, size_t n,
			  int (*compare)(const struct candidate *, const struct candidate *))
{
	size_t n_equal = 1;

	while (n_equal < n && compare(&c[n_equal], &c[0]) == 0)
		n_equal++;
	return n_equal;
}

static bool governs(const Pb__Retention *r, const struct candidate *c)
{
	if (r->policy == NULL)
		return false;
	if (c->is_project)
		return *c->name != 0 && sw_streq(r->project, c->name);
	for (size_t i = 0; i < r->n_members; i++)
		if (sw_streq(r->members[i], c->name))
			return true;
	return false;
}

static bool has_policy(const struct judge *j, const struct candidate *c)
{
	for (size_t i = 0; i < j->terms->n_retentions; i++)
		if (governs(j->terms->retentions[i], c))
			return true;
	return false;
}

static void add_candidate(struct judge *j, struct candidate c)
{
	sw_grow(j->candidates, j->cap_candidates, j->n_candidates + 1);
	j->candidates[j->n_candidates++] = c;
}

static bool is_abandoned(const struct judge *j, const char *name)
{
	for (size_t i = 0; i < j->terms->n_retentions; i++)
		for (size_t k = 0; k < j->terms->retentions[i]->n_abandoned; k++)
			if (sw_streq(j->terms->retentions[i]->abandoned[k], name))
				return true;
	return false;
}

/* A backup from before a carry is one of the heir, and also of the original while that exists. */
static void add_member(struct judge *j, size_t index, const char *member)
{
	const Pb__BackupSnapshot *s = j->history->entries[index].snapshot;
	const Pb__BackupItem *heir = carries_find_heir(&j->carries, s, member);
	const struct candidate own = {index, s->time_ms, member, snapshot_series_of(s, member),
				      .is_extra = s->is_extra};
	struct candidate inherited = own;

	inherited.name = heir != NULL && heir->series == own.series ? heir->name : member;
	bool is_inherited = !sw_streq(inherited.name, member) && has_policy(j, &inherited);

	if (is_inherited)
		add_candidate(j, inherited);
	if (!is_inherited || !is_abandoned(j, member))
		add_candidate(j, own);
}

/* A snapshot counts in the series of each of its volumes, and in that of its project. */
static void add_candidates(struct judge *j, size_t index)
{
	const Pb__BackupSnapshot *s = j->history->entries[index].snapshot;
	const struct candidate project = {index, s->time_ms, s->project, .is_project = true,
					  .is_extra = s->is_extra};

	for (size_t i = 0; i < s->n_members; i++)
		add_member(j, index, s->members[i]);
	/* If backups that lack a volume counted, they could displace all the complete ones. */
	if (snapshot_is_complete_project(s))
		add_candidate(j, project);
	else if (s->point != NULL && !has_policy(j, &project))
		j->stays[index] = true;
}

/* Keeps what the policy asks for among the series' scheduled backups, or among its extra ones. */
static void apply_policy(struct judge *j, const struct candidate *series, size_t n,
			 const Pb__BackupPolicy *policy, bool judges_extras)
{
	const struct retention r = retention_of(policy);
	sw_autofree struct candidate *counted = sw_new_n(struct candidate, n);
	size_t n_counted = 0;

	/* An extra backup competes with all others, but takes no scheduled one's place. */
	for (size_t i = 0; i < n; i++)
		if (judges_extras || !series[i].is_extra)
			counted[n_counted++] = series[i];
	if (n_counted > 0)
		keep_in_series(counted, n_counted, &r);
	for (size_t i = 0; i < n_counted; i++)
		if (counted[i].is_kept && counted[i].is_extra == judges_extras)
			j->stays[counted[i].index] = true;
}

static void keep_recent_extras(struct judge *j, const struct candidate *series, size_t n)
{
	size_t n_successors = 0;

	for (size_t i = 0; i < n; i++) {
		bool is_young = series[i].time_ms > j->terms->now_ms - EXTRA_LEAST_AGE_MS;

		if (!series[i].is_extra)
			n_successors++;
		else if (is_young || n_successors < EXTRA_LEAST_SUCCESSORS)
			j->stays[series[i].index] = true;
	}
}

/*
 * Backups whose command has failed count like any other, or a command that always fails would keep them
 * all. So they can displace the complete ones, of which the last must stay.
 */
static void keep_last_complete(struct judge *j, const struct candidate *series, size_t n)
{
	for (const struct candidate *c = series; c < series + n; c++) {
		const Pb__BackupSnapshot *s = j->history->entries[c->index].snapshot;

		if (snapshot_find_failed_command(s, c->is_project ? NULL : c->name) == NULL) {
			j->stays[c->index] = true;
			return;
		}
	}
}

static const char *project_of(const struct judge *j, const struct candidate *c)
{
	return j->history->entries[c->index].snapshot->project;
}

/* `owner` is the project that has last backed up data of this name, or "". */
static void judge_series(struct judge *j, const struct candidate *series, size_t n,
			 const char *owner)
{
	const char *project = project_of(j, &series[0]);
	/* Another project's data has merely had the same name, and its policy is not known. */
	bool is_namesake = *project != 0 && *owner != 0 && !sw_streq(project, owner);

	if (is_namesake || !has_policy(j, &series[0])) {
		for (size_t i = 0; i < n; i++)
			j->stays[series[i].index] = true;
		return;
	}
	keep_recent_extras(j, series, n);
	keep_last_complete(j, series, n);
	for (size_t i = 0; i < j->terms->n_retentions; i++) {
		const Pb__Retention *r = j->terms->retentions[i];

		if (!governs(r, &series[0]))
			continue;
		apply_policy(j, series, n, r->policy, /* judges_extras */ false);
		apply_policy(j, series, n, r->policy, /* judges_extras */ true);
	}
}

/* The candidates are all those of one name. */
static void judge_name(struct judge *j, const struct candidate *c, size_t n)
{
	const struct candidate *last_made = &c[0];

	for (size_t i = 0; i < n; i++)
		if (c[i].index > last_made->index)
			last_made = &c[i];
	for (size_t i = 0, n_in_series; i < n; i += n_in_series) {
		n_in_series = count_equal(c + i, n - i, compare_series);
		judge_series(j, c + i, n_in_series, project_of(j, last_made));
	}
}

static bool is_pinned(const struct judge *j, const Pb__BackupSnapshot *s)
{
	for (size_t i = 0; i < j->terms->n_retentions; i++) {
		const Pb__Retention *r = j->terms->retentions[i];

		for (size_t k = 0; k < r->n_pinned; k++)
			if (*r->pinned[k] != 0 && sw_skip_prefix(s->id, r->pinned[k]) != NULL)
				return true;
	}
	return false;
}

static void judge_history(struct judge *j)
{
	for (size_t i = 0; i < j->history->n_entries; i++) {
		const Pb__BackupSnapshot *s = j->history->entries[i].snapshot;
		bool is_automatic = s->is_scheduled || s->is_extra;

		if (is_automatic && s->n_members > 0 && sw_streq(s->host, j->terms->origin))
			add_candidates(j, i);
		else
			j->stays[i] = true;
		j->stays[i] |= is_pinned(j, s);
	}
	if (j->n_candidates > 1)
		qsort(j->candidates, j->n_candidates, sizeof *j->candidates, compare_candidates);
	for (size_t i = 0, n_named; i < j->n_candidates; i += n_named) {
		n_named = count_equal(j->candidates + i, j->n_candidates - i, compare_names);
		judge_name(j, j->candidates + i, n_named);
	}
}

char **backup_list_expired(const struct backup_order *h, const struct retention_terms *terms)
{
	sw_auto(judge) struct judge j = {h, terms};
	size_t n_ids = 0;
	char **ids = NULL;

	if (h->n_entries == 0)
		return NULL;
	j.stays = sw_new_n(bool, h->n_entries);
	carries_gather(&(Pb__ResticRequest)PB__RESTIC_REQUEST__INIT, h, &j.carries);
	judge_history(&j);
	SW_ASSERT(j.stays[h->n_entries - 1]);
	for (size_t i = 0; i < h->n_entries && n_ids < EXPIRED_MAX; i++)
		if (!j.stays[i]) {
			ids = sw_strv_add(ids, h->entries[i].snapshot->id);
			n_ids++;
		}
	return ids;
}

Pb__Retention *backup_retention_of_group(const Pb__VolumeGroup *g, const Pb__BackupPolicy *policy)
{
	Pb__Retention *r = msg_new(&pb__retention__descriptor);

	r->policy = msg_clone_of(Pb__BackupPolicy, policy);
	for (size_t i = 0; i < g->n_members; i++)
		msg_add_str(&r->members, &r->n_members, g->members[i]->name);
	return r;
}
