// links: proto
/*
 * Gives a project a year of backups from each seed, and judges what is removed and what a restore takes.
 * The judge knows the rules of the manual, and shares no code with the product. SW_SEEDS counts the years.
 */
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "proto/backup/backup_retention.h"
#include "proto/backup/backup_tags.h"
#include "proto/backup/restore_table.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <time.h>

#include <cmocka.h>

enum { N_VOLUMES = 4, PROJECT = N_VOLUMES, BACKUPS_MAX = 2000, NONE = -1 };
enum { LAST, HOURLY, DAILY, WEEKLY, MONTHLY, YEARLY, N_COUNTS };
enum kind { SCHEDULED, EXTRA, MANUAL };

#define HOUR_MS  INT64_C(3600000)
#define DAY_MS   (24 * HOUR_MS)
#define NEW_YEAR INT64_C(1798761600000)

static char *const names[N_VOLUMES] = {"shop_db", "shop_files", "shop_logs", "shop_thumbs"};

struct policy {
	bool exists;
	uint32_t counts[N_COUNTS];
};

struct volume {
	bool is_mounted;
	uint64_t series;
	struct policy own;
};

struct backup {
	int64_t time_ms;
	char periods[N_COUNTS][16];
	enum kind kind;
	bool is_of_project, has_failure, is_gone;
	uint64_t series[N_VOLUMES]; /* 0 for a volume that it does not hold */
	bool is_absent[N_VOLUMES];
	Pb__BackupSnapshot *snapshot;
};

static struct world {
	int64_t now_ms;
	struct policy project;
	struct volume volumes[N_VOLUMES];
	struct backup backups[BACKUPS_MAX];
	int n_backups;
	uint64_t n_series;
} w;

static uint64_t seed;
static struct sw_rand rand_source;
static uint64_t n_removed, n_rows, n_passed_over;

#define REQUIRE(condition)                                                     \
	do {                                                                   \
		if (!(condition))                                              \
			fail_msg("seed %ju: %s", (uintmax_t)seed, #condition); \
	} while (0)

static int draw(int n)
{
	return (int)sw_rand_below(&rand_source, (uint64_t)n);
}

/* ---- the judge of what is removed ---- */

/* `who` is a volume, or PROJECT. */
static const struct policy *policy_of(int who)
{
	static const struct policy none;

	if (who != PROJECT && !w.volumes[who].is_mounted)
		return &none;
	return who != PROJECT && w.volumes[who].own.exists ? &w.volumes[who].own : &w.project;
}

static bool is_in_same_series(const struct backup *a, const struct backup *b, int who)
{
	if (a->is_gone || a->kind == MANUAL)
		return false;
	return who == PROJECT ? a->is_of_project && !a->has_failure
			      : a->series[who] == b->series[who];
}

/* Lists the later backups that count against this one, in the order in which they were made. */
static int list_rivals(const struct backup *b, int who, const struct backup **rivals)
{
	int n = 0;

	for (const struct backup *later = b + 1; later < w.backups + w.n_backups; later++)
		if (is_in_same_series(later, b, who) &&
		    (later->kind == SCHEDULED || b->kind == EXTRA))
			rivals[n++] = later;
	return n;
}

static bool ends_recent_period(const struct backup *b, const struct backup **rivals, int n,
			       int period, uint32_t count)
{
	uint32_t n_later_periods = 0;

	if (count == 0 || sw_streq(rivals[0]->periods[period], b->periods[period]))
		return false;
	for (int i = 0; i < n; i++)
		n_later_periods += i == 0 || !sw_streq(rivals[i]->periods[period],
						       rivals[i - 1]->periods[period]);
	return n_later_periods < count;
}

static bool is_kept_by(const struct backup *b, int who)
{
	static const struct policy usual = {true, {[DAILY] = 7, [WEEKLY] = 4, [MONTHLY] = 6}};
	static const uint32_t no_counts[N_COUNTS];
	static const struct backup *rivals[BACKUPS_MAX];
	const struct policy *p = policy_of(who);
	int n = list_rivals(b, who, rivals), n_scheduled = 0;

	if (!p->exists || n == 0)
		return true;
	for (int i = 0; i < n; i++)
		n_scheduled += rivals[i]->kind == SCHEDULED;
	if (b->kind == EXTRA && (n_scheduled < 3 || w.now_ms - b->time_ms < 7 * DAY_MS))
		return true;
	if (memcmp(p->counts, no_counts, sizeof no_counts) == 0) {
		p = &usual;
		if (n == 1 || rivals[n - 2]->time_ms - b->time_ms < DAY_MS)
			return true;
	}
	for (int period = HOURLY; period < N_COUNTS; period++)
		if (ends_recent_period(b, rivals, n, period, p->counts[period]))
			return true;
	return (uint32_t)n < p->counts[LAST];
}

static bool must_stay(const struct backup *b)
{
	if (b->kind == MANUAL)
		return true;
	for (int v = 0; v < N_VOLUMES; v++)
		if (b->series[v] != 0 && is_kept_by(b, v))
			return true;
	if (b->is_of_project && b->has_failure)
		return !w.project.exists;
	return b->is_of_project && is_kept_by(b, PROJECT);
}

/* ---- the product ---- */

static Pb__BackupItem *make_item(int v, uint64_t series)
{
	Pb__BackupItem *item = msg_new(&pb__backup_item__descriptor);

	msg_set_str(&item->name, names[v]);
	item->series = series;
	return item;
}

/* The snapshot goes through its tags, as in a repository. */
static Pb__BackupSnapshot *make_snapshot(const struct backup *b)
{
	sw_automsg Pb__BackupSnapshot *s = msg_new(&pb__backup_snapshot__descriptor);
	Pb__BackupSnapshot *read = msg_new(&pb__backup_snapshot__descriptor);
	int64_t rank = 0;

	s->time_ms = b->time_ms;
	s->is_scheduled = b->kind == SCHEDULED;
	s->is_extra = b->kind == EXTRA;
	msg_set_str(&s->project, "shop");
	s->point = b->is_of_project ? msg_new(&pb__project_point__descriptor) : NULL;
	for (int v = 0; v < N_VOLUMES; v++) {
		if (b->series[v] != 0) {
			msg_add_str(&s->members, &s->n_members, names[v]);
			msg_add(&s->items, &s->n_items, make_item(v, b->series[v]));
		}
		if (!b->is_absent[v] || s->point == NULL)
			continue;
		Pb__BackupItem *absent = make_item(v, 0);

		msg_set_str(&absent->target, w.volumes[v].own.exists ? "far" : "");
		msg_add(&s->point->absent, &s->point->n_absent, absent);
	}
	sw_autostrv char **tags = backup_tags_write(s, b->time_ms);

	for (char **tag = tags; *tag != NULL; tag++)
		backup_tags_read(*tag, read, &rank);
	read->id = sw_asprintf("%05td", b - w.backups);
	msg_set_str(&read->host, "us");
	msg_set_str(&read->target, "far");
	return read;
}

static int number_of(const Pb__BackupSnapshot *s)
{
	return s != NULL ? (int)strtol(s->id, NULL, 10) : NONE;
}

static void add_retention(Pb__ResticRequest *request, int who)
{
	const uint32_t *counts = policy_of(who)->counts;

	if (!policy_of(who)->exists)
		return;
	Pb__Retention *r = msg_new(&pb__retention__descriptor);
	Pb__BackupPolicy *p = msg_new(&pb__backup_policy__descriptor);

	p->keep_last = counts[LAST];
	p->keep_hourly = counts[HOURLY];
	p->keep_daily = counts[DAILY];
	p->keep_weekly = counts[WEEKLY];
	p->keep_monthly = counts[MONTHLY];
	p->keep_yearly = counts[YEARLY];
	r->policy = p;
	if (who == PROJECT)
		msg_set_str(&r->project, "shop");
	else
		msg_add_str(&r->members, &r->n_members, names[who]);
	msg_add(&request->retentions, &request->n_retentions, r);
}

static void prune(void)
{
	static struct backup_entry entries[BACKUPS_MAX];
	static bool stays[BACKUPS_MAX];
	sw_automsg Pb__ResticRequest *request = msg_new(&pb__restic_request__descriptor);
	struct backup_order h = {entries};

	for (int who = 0; who <= PROJECT; who++)
		add_retention(request, who);
	for (int i = 0; i < w.n_backups; i++) {
		stays[i] = !w.backups[i].is_gone && must_stay(&w.backups[i]);
		if (!w.backups[i].is_gone)
			entries[h.n_entries++] = (struct backup_entry){w.backups[i].snapshot, i};
	}
	const struct retention_terms terms = {"us", request->retentions, request->n_retentions,
					      w.now_ms};
	sw_autostrv char **ids = backup_list_expired(&h, &terms);

	for (size_t i = 0; i < sw_strv_len(ids); i++)
		w.backups[strtol(ids[i], NULL, 10)].is_gone = true;
	n_removed += sw_strv_len(ids);
	for (int i = 0; i < w.n_backups; i++) {
		REQUIRE(!stays[i] || !w.backups[i].is_gone);
		REQUIRE(stays[i] || w.backups[i].is_gone);
	}
}

/* ---- the judge of a restore ---- */

static int find_last(int64_t until_ms, bool (*fits)(const struct backup *, int), int v)
{
	for (int i = w.n_backups; i-- > 0;)
		if (!w.backups[i].is_gone && w.backups[i].time_ms <= until_ms &&
		    fits(&w.backups[i], v))
			return i;
	return NONE;
}

static bool holds(const struct backup *b, int v)
{
	return b->series[v] != 0;
}

static bool is_by_own_schedule(const struct backup *b, int v)
{
	return holds(b, v) && !b->is_of_project && b->kind != MANUAL;
}

static bool is_of_project(const struct backup *b, int v)
{
	(void)v;
	return b->is_of_project;
}

static bool is_whole(const struct backup *b, int v)
{
	return is_of_project(b, v) && !b->has_failure;
}

static int choose_by_the_manual(int v, int64_t until_ms, bool knows_policies)
{
	int newest = find_last(until_ms, holds, v), main = find_last(until_ms, is_whole, v);

	main = main != NONE ? main : find_last(until_ms, is_of_project, v);
	bool has_own_schedule = (knows_policies && w.volumes[v].own.exists) ||
				find_last(INT64_MAX, is_by_own_schedule, v) > main;

	if (main == NONE || w.backups[main].is_absent[v] || (has_own_schedule && newest > main))
		return newest;
	return holds(&w.backups[main], v) ? main : NONE;
}

static void judge_volume(const struct restore_table *t, int v, int64_t until_ms, bool is_up)
{
	const struct restore_row *row = NULL;
	int expected = choose_by_the_manual(v, until_ms, is_up);
	int allowed = find_last(until_ms, holds, v);

	for (size_t i = 0; i < t->n_rows; i++)
		if (sw_streq(restore_row_name(&t->rows[i]), names[v])) {
			REQUIRE(row == NULL);
			row = &t->rows[i];
		}
	if (row == NULL) {
		REQUIRE(!is_up && expected == NONE);
		return;
	}
	n_rows++;
	n_passed_over += row->passed_over != NULL;
	REQUIRE(number_of(row->chosen) == expected);
	REQUIRE(row->action == (expected != NONE ? ROW_RESTORED : ROW_STAYS));
	REQUIRE(number_of(row->newest) == find_last(INT64_MAX, holds, v));
	bool is_newer = allowed > (expected != NONE ? expected : number_of(t->main));

	REQUIRE(number_of(row->passed_over) == (is_newer ? allowed : NONE));
}

/* After `down -v`, or with a state that is too old, only the backups say what the project had. */
static void restore(void)
{
	static Pb__BackupSnapshot *snapshots[BACKUPS_MAX];
	sw_automsg Pb__StackBackupsReply *present = msg_new(&pb__stack_backups_reply__descriptor);
	sw_auto(restore_table) struct restore_table t = {0};
	int64_t until_ms = draw(2) == 0 ? INT64_MAX : w.now_ms - draw(30 * 24) * HOUR_MS;
	bool is_up = draw(3) != 0, has_any = false;
	struct sw_error err;

	for (int v = 0; is_up && v < N_VOLUMES; v++) {
		if (!w.volumes[v].is_mounted)
			continue;
		Pb__BackupItem *item = make_item(v, 0);

		msg_set_str(&item->target, w.volumes[v].own.exists ? "far" : "");
		msg_add(&present->data, &present->n_data, item);
	}
	Pb__StackBackupsReply list = *present;

	list.origin = "us";
	list.snapshots = snapshots;
	for (int i = 0; i < w.n_backups; i++)
		if (!w.backups[i].is_gone) {
			snapshots[list.n_snapshots++] = w.backups[i].snapshot;
			has_any |= w.backups[i].time_ms <= until_ms;
		}
	const struct backup_wish wish = {"shop", .until_ms = until_ms, .is_project = true};

	REQUIRE(restore_table_make(&list, &wish, &t, &err) == (has_any ? 0 : SW_ENOTFOUND));
	for (int v = 0; has_any && v < N_VOLUMES; v++)
		if (w.volumes[v].is_mounted)
			judge_volume(&t, v, until_ms, is_up);
}

/* ---- the past ---- */

static void add_backup(struct backup b)
{
	static const char *const formats[N_COUNTS] = {"-", "%F %H", "%F", "%G %V", "%Y %m", "%Y"};
	bool holds_any = false;
	struct tm date;

	for (int v = 0; v < N_VOLUMES; v++)
		holds_any |= holds(&b, v);
	if (!holds_any)
		return;
	assert_true(w.n_backups < BACKUPS_MAX);
	w.now_ms += 1000;
	b.time_ms = w.now_ms;
	gmtime_r(&(time_t){w.now_ms / 1000}, &date);
	for (int period = 0; period < N_COUNTS; period++)
		assert_true(strftime(b.periods[period], sizeof b.periods[0], formats[period],
				     &date) > 0);
	struct backup *added = &w.backups[w.n_backups++];

	*added = b;
	added->snapshot = make_snapshot(added);
	if (b.kind != MANUAL)
		prune();
}

static void back_up_project(enum kind kind)
{
	struct backup b = {.kind = kind, .is_of_project = true};

	for (int v = 0; v < N_VOLUMES; v++) {
		const struct volume *volume = &w.volumes[v];
		bool fails = !volume->own.exists && draw(12) == 0;

		if (!volume->is_mounted)
			continue;
		b.has_failure |= fails;
		b.is_absent[v] = fails || (volume->own.exists && kind != MANUAL);
		b.series[v] = b.is_absent[v] ? 0 : volume->series;
	}
	add_backup(b);
}

static void back_up_volume(int v, enum kind kind)
{
	struct backup b = {.kind = kind};

	b.series[v] = w.volumes[v].is_mounted ? w.volumes[v].series : 0;
	add_backup(b);
}

static struct policy draw_policy(int one_in_n_is_none)
{
	struct policy p = {.exists = draw(one_in_n_is_none) != 0};

	for (int n = draw(3); n > 0; n--)
		p.counts[draw(2) == 0 ? LAST : draw(N_COUNTS)] =
			1 + (uint32_t)draw(draw(2) == 0 ? 2 : 12);
	return p;
}

static void start_empty(int v)
{
	w.volumes[v].is_mounted = true;
	w.volumes[v].series = ++w.n_series;
	if (w.volumes[v].own.exists)
		back_up_volume(v, EXTRA);
	else if (w.project.exists)
		back_up_project(EXTRA);
}

static void take_step(void)
{
	int v = draw(N_VOLUMES), step = draw(100);

	if (step < 3)
		w.project = draw_policy(5);
	else if (step < 8)
		w.volumes[v].own = draw_policy(2);
	else if (step < 11)
		start_empty(v);
	else if (step < 12)
		w.volumes[v].is_mounted = v == 0;
	else if (step < 15)
		back_up_project(MANUAL);
	else if (step < 17)
		back_up_volume(v, MANUAL);
	else if (step < 27)
		restore();
	else if (step < 55 && w.volumes[v].own.exists)
		back_up_volume(v, SCHEDULED);
	else if (w.project.exists)
		back_up_project(SCHEDULED);
}

static void live_a_year(void)
{
	memset(&w, 0, sizeof w);
	w.now_ms = NEW_YEAR + draw(365) * DAY_MS;
	w.project = draw_policy(5);
	start_empty(0);
	start_empty(1);
	for (int64_t end_ms = w.now_ms + 365 * DAY_MS; w.now_ms < end_ms;) {
		w.now_ms += draw(2) == 0 ? draw(180) * HOUR_MS / 60 : draw(10 * 24) * HOUR_MS;
		take_step();
	}
	for (int i = 0; i < w.n_backups; i++)
		msg_free(&w.backups[i].snapshot->base);
}

static void backups_go_and_return_as_the_manual_says(void **state)
{
	const char *text = getenv("SW_SEEDS");
	uint64_t n_seeds = 200;

	(void)state;
	if (text != NULL)
		assert_true(sw_parse_u64(text, UINT32_MAX, &n_seeds));
	for (seed = 1; seed <= n_seeds; seed++) {
		sw_rand_init(&rand_source, seed);
		live_a_year();
	}
	print_message("%ju years: %ju backups removed, %ju rows judged, of which %ju pass over a "
		      "backup\n",
		      (uintmax_t)n_seeds, (uintmax_t)n_removed, (uintmax_t)n_rows,
		      (uintmax_t)n_passed_over);
	assert_true(n_removed > 0 && n_passed_over > 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(backups_go_and_return_as_the_manual_says)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
