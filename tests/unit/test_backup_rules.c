// links: proto
/* Seeded property tests of how backups are dated, ordered, kept and checked. SW_SEEDS counts the seeds. */
#include "base/buf.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "proto/backup/backup_retention.h"
#include "proto/backup/backup_rules.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { HOUR_S = 3600, DAY_S = 24 * HOUR_S };

static uint64_t seed;
static struct sw_rand rand_source;

#define REQUIRE(condition)                                                     \
	do {                                                                   \
		if (!(condition))                                              \
			fail_msg("seed %ju: %s", (uintmax_t)seed, #condition); \
	} while (0)

static uint64_t draw(uint64_t n)
{
	return sw_rand_below(&rand_source, n);
}

static void for_each_seed(void (*check)(void))
{
	const char *text = getenv("SW_SEEDS");
	uint64_t n_seeds = 500;

	if (text != NULL)
		assert_true(sw_parse_u64(text, UINT32_MAX, &n_seeds));
	for (seed = 1; seed <= n_seeds; seed++) {
		sw_rand_init(&rand_source, seed);
		check();
	}
}

/* ---- order and retention ---- */

#define HOUR_MS (HOUR_S * INT64_C(1000))
#define DAY_MS  (DAY_S * INT64_C(1000))
#define MONDAY  INT64_C(1798416000000) /* 2026-12-28 */

struct snapshot {
	int64_t time_ms, rank;
	const char *host, *volume;
	bool is_scheduled, is_gone;
};

struct repository {
	struct snapshot
		snapshots[500]; /* in the order in which they were made; an index is an ID */
	size_t n;
};

static void add_to_history(struct backup_order *h, const struct repository *r, size_t i)
{
	Pb__BackupSnapshot *s = msg_new(&pb__backup_snapshot__descriptor);

	s->id = sw_asprintf("%zu", i);
	s->time_ms = r->snapshots[i].time_ms;
	s->is_scheduled = r->snapshots[i].is_scheduled;
	msg_set_str(&s->host, r->snapshots[i].host);
	msg_add_str(&s->members, &s->n_members, r->snapshots[i].volume);
	backup_order_add(h, s, r->snapshots[i].rank);
}

static struct backup_order list(const struct repository *r)
{
	struct backup_order h = {0};

	for (size_t i = r->n; i-- > 0;)
		if (!r->snapshots[i].is_gone)
			add_to_history(&h, r, i);
	backup_order_sort(&h);
	return h;
}

static void write_as_release_0_4(struct repository *r, int64_t time_ms)
{
	r->snapshots[r->n++] = (struct snapshot){time_ms, time_ms, "us", "db", true};
}

static void back_up(struct repository *r, struct snapshot s, const Pb__BackupPolicy *policy)
{
	sw_auto(backup_order) struct backup_order h = list(r);
	sw_autostrv char **expired = NULL;
	uint64_t i;

	s.rank = backup_order_next_rank(&h, s.time_ms);
	r->snapshots[r->n++] = s;
	if (!s.is_scheduled || !sw_streq(s.host, "us"))
		return;
	add_to_history(&h, r, r->n - 1);
	Pb__Retention for_all = {.n_members = 2,
				 .members = (char *[]){"db", "files"},
				 .policy = (Pb__BackupPolicy *)policy};

	expired = backup_list_expired(
		&h, &(struct retention_terms){"us", (Pb__Retention *[]){&for_all}, 1, s.time_ms});
	for (char **id = expired; id != NULL && *id != NULL; id++) {
		assert_true(sw_parse_u64(*id, r->n - 1, &i));
		r->snapshots[i].is_gone = true;
	}
}

static void run_schedule(struct repository *r, int64_t time_ms, const Pb__BackupPolicy *policy)
{
	back_up(r, (struct snapshot){time_ms, 0, "us", "db", true}, policy);
}

/* Returns the index of the snapshot that a restore takes. */
static size_t pick(const struct repository *r, int64_t until_ms, const char *recorded_id,
		   int64_t now_ms)
{
	sw_auto(backup_order) struct backup_order h = list(r);
	sw_automsg Pb__VolumeBackupsReply *reply = msg_new(&pb__volume_backups_reply__descriptor);
	const Pb__BackupSnapshot *picked = NULL;
	struct sw_error err;
	uint64_t i = 0;

	msg_set_str(&reply->origin, "us");
	for (size_t k = 0; k < h.n_entries; k++)
		msg_add(&reply->snapshots, &reply->n_snapshots,
			msg_clone(&h.entries[k].snapshot->base));
	backup_put_recorded_last(reply, recorded_id, now_ms);
	assert_int_equal(backup_pick(reply, &(struct backup_wish){"db", NULL, "us", until_ms},
				     &picked, &err),
			 0);
	assert_true(sw_parse_u64(picked->id, r->n, &i));
	return i;
}

static bool is_ours(const struct snapshot *s)
{
	return s->is_scheduled && sw_streq(s->host, "us");
}

static void check_retention(void)
{
	Pb__BackupPolicy policy = PB__BACKUP_POLICY__INIT;
	uint64_t step_max_ms = 60000ULL << draw(13);
	struct repository r = {0};
	int64_t now_ms = MONDAY;

	policy.keep_last = draw(2) == 0 ? 0 : (uint32_t)(1 + draw(3));
	while (r.n < 40) {
		size_t n_kept = 0, n_written = 0;

		now_ms += (int64_t)(1 + draw(step_max_ms));
		back_up(&r,
			(struct snapshot){now_ms, 0, draw(5) == 0 ? "us-a1b2c" : "us",
					  draw(5) == 0 ? "files" : "db", draw(5) != 0},
			&policy);
		for (const struct snapshot *s = r.snapshots; s < r.snapshots + r.n; s++) {
			bool is_counted = is_ours(s) && sw_streq(s->volume, "db");

			REQUIRE(s->rank == s->time_ms);
			REQUIRE(is_ours(s) || !s->is_gone);
			REQUIRE(policy.keep_last != 0 || s->time_ms <= now_ms - DAY_MS ||
				!s->is_gone);
			n_written += is_counted;
			n_kept += is_counted && !s->is_gone;
		}
		REQUIRE(policy.keep_last == 0 ||
			n_kept == (n_written < policy.keep_last ? n_written : policy.keep_last));
	}
}

static void the_default_keeps_a_day_of_runs_and_no_one_elses_backup_is_removed(void **state)
{
	(void)state;
	for_each_seed(check_retention);
}

static int64_t draw_clock_error(void)
{
	int64_t size_ms = HOUR_MS << draw(15);

	return draw(2) == 0 ? size_ms : -size_ms;
}

static void check_wrong_clocks(void)
{
	Pb__BackupPolicy policy = PB__BACKUP_POLICY__INIT;
	uint32_t *counts[] = {&policy.keep_last,   &policy.keep_hourly,  &policy.keep_daily,
			      &policy.keep_weekly, &policy.keep_monthly, &policy.keep_yearly};
	int64_t now_ms = MONDAY, error_ms = 0;
	size_t n_old = draw(4);
	struct repository r = {0};

	for (uint64_t i = draw(3); i > 0; i--)
		*counts[draw(SW_COUNT(counts))] = (uint32_t)(1 + draw(3));
	while (r.n < 30) {
		now_ms += (int64_t)(1 + draw(1000ULL << draw(20)));
		if (draw(4) == 0)
			error_ms = draw(2) == 0 ? 0 : draw_clock_error();
		if (r.n < n_old) {
			write_as_release_0_4(&r, now_ms + error_ms);
			continue;
		}
		run_schedule(&r, now_ms + error_ms, &policy);
		REQUIRE(pick(&r, INT64_MAX, "", now_ms) == r.n - 1);
		for (size_t i = n_old; i < r.n; i++)
			REQUIRE(r.n - i > policy.keep_last || !r.snapshots[i].is_gone);
	}
}

static void the_last_backup_stays_and_is_restored_whatever_the_clocks_say(void **state)
{
	(void)state;
	for_each_seed(check_wrong_clocks);
}

/* Lists how many days before `now_ms` each snapshot that is left is dated. */
static void expect_ages(const struct repository *r, int64_t now_ms, const char *expected)
{
	sw_auto(sw_buf) struct sw_buf ages = SW_BUF_INIT(4096);

	for (size_t i = r->n; i-- > 0;)
		if (!r->snapshots[i].is_gone)
			sw_buf_addf(&ages, "%s%g", ages.len > 0 ? " " : "",
				    (double)(now_ms - r->snapshots[i].time_ms) / (double)DAY_MS);
	assert_string_equal(sw_buf_str(&ages), expected);
}

static void run_daily_until_monday(struct repository *r, const Pb__BackupPolicy *policy)
{
	for (int64_t age = 400; age >= 0; age--)
		run_schedule(r, MONDAY - age * DAY_MS, policy);
}

static void periods_are_those_of_the_calendar(void **state)
{
	const struct {
		Pb__BackupPolicy policy;
		const char *ages;
	} rows[] = {
		{{.keep_hourly = 2}, "0 1"},
		{{.keep_daily = 3}, "0 1 2"},
		{{.keep_weekly = 3}, "0 1 8"},
		{{.keep_monthly = 3}, "0 28 58"},
		{{.keep_yearly = 3}, "0 362"},
		{{.keep_last = 3, .keep_weekly = 3}, "0 1 2 8"},
		{{.keep_last = 0}, "0 1 2 3 4 5 6 8 15 28 58 89 119 150"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct repository r = {0};

		run_daily_until_monday(&r, &rows[i].policy);
		expect_ages(&r, MONDAY, rows[i].ages);
	}
}

static void a_wrong_date_does_not_cost_the_history(void **state)
{
	const Pb__BackupPolicy policy = {.keep_daily = 3, .keep_monthly = 2};
	struct repository r = {0};

	(void)state;
	run_daily_until_monday(&r, &policy);
	for (int64_t day = 1; day <= 5; day++)
		run_schedule(&r, MONDAY + (day - 1000) * DAY_MS, &policy);
	expect_ages(&r, MONDAY, "995 996 997 0 1 2 28");
	/* Those five were made after any time that the user can name. */
	assert_int_equal(pick(&r, MONDAY - DAY_MS, "", MONDAY), 399);
	write_as_release_0_4(&r, MONDAY + 1000 * DAY_MS);
	run_schedule(&r, MONDAY + DAY_MS, &policy);
	expect_ages(&r, MONDAY, "-1 -1000 0 1 28");
}

static void the_cluster_knows_which_of_an_earlier_releases_backups_was_last(void **state)
{
	struct repository r = {0};

	(void)state;
	write_as_release_0_4(&r, MONDAY + DAY_MS);
	write_as_release_0_4(&r, MONDAY - 2 * HOUR_MS);
	write_as_release_0_4(&r, MONDAY - HOUR_MS);
	assert_int_equal(pick(&r, INT64_MAX, "2", MONDAY), 2);
	assert_int_equal(pick(&r, INT64_MAX, "0", MONDAY), 0);
	/* Where no date is in doubt, a record that has fallen behind must not count. */
	r.snapshots[0].is_gone = true;
	assert_int_equal(pick(&r, INT64_MAX, "1", MONDAY), 2);
}

static void one_wrong_clock_does_not_date_a_backup(void **state)
{
	(void)state;
	assert_int_equal(backup_choose_date(101, 100, 102), 101);
	assert_int_equal(backup_choose_date(999, 100, 102), 102);
	assert_int_equal(backup_choose_date(1, 100, 102), 100);
	assert_int_equal(backup_choose_date(101, 999, 102), 102);
	assert_int_equal(backup_choose_date(101, 100, 1), 100);
}

/* ---- damage ---- */

static void check_damage(void)
{
	uint64_t n_checks = 0, damaged_part = 0;
	bool is_damaged = false, was_found = false;
	const char *alert = "";
	int64_t age_s = 0;

	for (int run = 0; run < 300; run++) {
		Pb__GroupBackup outcome = PB__GROUP_BACKUP__INIT;
		bool is_scheduled = draw(8) != 0, is_locked = draw(10) == 0;
		enum check_extent extent;

		if (draw(40) == 0) {
			is_damaged = !is_damaged;
			damaged_part = draw(BACKUP_CHECK_PARTS);
		}
		age_s += (int64_t)draw(3 * DAY_S);
		extent = backup_check_due(is_scheduled, *alert != 0, age_s);
		if (extent != CHECK_NOTHING && !is_locked) {
			age_s = 0;
			if (is_damaged && (extent == CHECK_EVERYTHING ||
					   n_checks % BACKUP_CHECK_PARTS == damaged_part))
				outcome.check = PB__REPOSITORY_CHECK__CHECK_FOUND_DAMAGE;
			else if (extent == CHECK_EVERYTHING)
				outcome.check = PB__REPOSITORY_CHECK__CHECK_ALL_PASSED;
			else
				outcome.check = PB__REPOSITORY_CHECK__CHECK_PART_PASSED;
			n_checks++;
		}
		outcome.warning = draw(2) == 0 ? "restic has complained" : "";
		alert = backup_damage_after(alert, &outcome);
		was_found =
			is_damaged &&
			(was_found || outcome.check == PB__REPOSITORY_CHECK__CHECK_FOUND_DAMAGE);
		REQUIRE(!was_found || *alert != 0);
		/* After a repair, one backup by hand ends the alert. */
		REQUIRE(is_damaged || is_scheduled || is_locked || *alert == 0);
	}
}

static void damage_stays_an_alert_until_it_is_repaired(void **state)
{
	(void)state;
	for_each_seed(check_damage);
}

/* ---- origins ---- */

enum { CLUSTERS_MAX = 5 };

struct history {
	char *origins[CLUSTERS_MAX];
	int parents[CLUSTERS_MAX]; /* -1 for a cluster that was not restored */
	int authors[12];           /* of the snapshots */
	int self;
	Pb__VolumeBackupsReply *reply;
};

static void history_fini(struct history *h)
{
	for (int i = 0; i < CLUSTERS_MAX; i++)
		free(h->origins[i]);
	msg_free(&h->reply->base);
}

static struct history draw_history(void)
{
	struct history h = {.self = (int)draw(CLUSTERS_MAX),
			    .reply = msg_new(&pb__volume_backups_reply__descriptor)};
	uint64_t n_writers = 1 + draw(CLUSTERS_MAX), n_snapshots = 1 + draw(SW_COUNT(h.authors));

	for (int i = 0; i < CLUSTERS_MAX; i++) {
		h.parents[i] = (int)draw((uint64_t)i + 1) - 1;
		if (h.parents[i] < 0)
			h.origins[i] = sw_asprintf("cluster%d", i);
		else
			h.origins[i] = backup_origin_after_restore(h.origins[h.parents[i]],
								   sw_rand_u64(&rand_source));
	}
	msg_set_str(&h.reply->origin, h.origins[h.self]);
	for (size_t i = 0; i < n_snapshots; i++) {
		Pb__BackupSnapshot *s = msg_new(&pb__backup_snapshot__descriptor);

		h.authors[i] = (int)draw(n_writers);
		s->id = sw_asprintf("%02zu", i);
		s->time_ms = (int64_t)i;
		msg_set_str(&s->host, h.origins[h.authors[i]]);
		msg_add(&h.reply->snapshots, &h.reply->n_snapshots, s);
	}
	return h;
}

static int last_snapshot_of(const struct history *h, int cluster, int64_t until_ms)
{
	int last = -1;

	for (int i = 0; i < (int)h->reply->n_snapshots && i <= until_ms; i++)
		last = h->authors[i] == cluster ? i : last;
	return last;
}

static int root_of(const struct history *h, int cluster)
{
	return h->parents[cluster] < 0 ? cluster : root_of(h, h->parents[cluster]);
}

/* Returns the cluster whose backups are beyond doubt the ones that are meant, or -1. */
static int evident_author(const struct history *h)
{
	int n_authors = 0, ancestor = h->self;

	for (int i = 0; i < CLUSTERS_MAX; i++)
		n_authors += last_snapshot_of(h, i, INT64_MAX) >= 0;
	if (n_authors == 1)
		return h->authors[0];
	while (ancestor >= 0 && last_snapshot_of(h, ancestor, INT64_MAX) < 0)
		ancestor = h->parents[ancestor];
	if (ancestor < 0 || ancestor == h->self)
		return -1;
	for (int i = last_snapshot_of(h, ancestor, INT64_MAX) + 1; i < (int)h->reply->n_snapshots;
	     i++)
		if (root_of(h, h->authors[i]) == root_of(h, h->self))
			return -1;
	return ancestor;
}

static void expect_pick(const struct history *h, const struct backup_wish *wish, int expected,
			const char *refusal)
{
	const Pb__BackupSnapshot *picked = NULL;
	struct sw_error err;
	int rc = backup_pick(h->reply, wish, &picked, &err);

	if (expected >= 0)
		REQUIRE(rc == 0 && picked == h->reply->snapshots[expected]);
	else
		REQUIRE(rc != 0 && strstr(err.msg, refusal) != NULL);
}

static void check_origins(void)
{
	sw_auto(history) struct history h = draw_history();
	int64_t until_ms = (int64_t)draw(SW_COUNT(h.authors));
	int author = evident_author(&h);

	expect_pick(&h, &(struct backup_wish){"db", .until_ms = until_ms},
		    last_snapshot_of(&h, author, until_ms),
		    author < 0 ? "from several clusters" : "no such backup");
	for (int i = 0; i < CLUSTERS_MAX; i++)
		expect_pick(&h, &(struct backup_wish){"db", NULL, h.origins[i], until_ms},
			    last_snapshot_of(&h, i, until_ms), "no such backup");
	for (int i = 0; i < (int)h.reply->n_snapshots; i++)
		expect_pick(&h,
			    &(struct backup_wish){"db", h.reply->snapshots[i]->id, NULL, INT64_MAX},
			    i, "");
	expect_pick(&h, &(struct backup_wish){"db", "0", NULL, INT64_MAX},
		    h.reply->n_snapshots > 1 ? -1 : 0, "give more of it");
}

static void a_restore_reaches_every_backup_and_never_guesses_between_origins(void **state)
{
	(void)state;
	for_each_seed(check_origins);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(
			the_default_keeps_a_day_of_runs_and_no_one_elses_backup_is_removed),
		cmocka_unit_test(the_last_backup_stays_and_is_restored_whatever_the_clocks_say),
		cmocka_unit_test(periods_are_those_of_the_calendar),
		cmocka_unit_test(a_wrong_date_does_not_cost_the_history),
		cmocka_unit_test(the_cluster_knows_which_of_an_earlier_releases_backups_was_last),
		cmocka_unit_test(one_wrong_clock_does_not_date_a_backup),
		cmocka_unit_test(damage_stays_an_alert_until_it_is_repaired),
		cmocka_unit_test(a_restore_reaches_every_backup_and_never_guesses_between_origins),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
