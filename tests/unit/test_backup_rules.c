// links: proto
/* Seeded property tests of proto/backup_rules.h. SW_SEEDS sets the number of seeds. */
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "proto/backup_rules.h"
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

/* ---- retention, against a model of `restic forget` ---- */

struct snapshot {
	int64_t time_s;
	const char *host, *key;
	bool is_scheduled, is_gone;
};

static const char *option_value(char *const *args, const char *name)
{
	for (; *args != NULL; args++)
		if (sw_skip_prefix(*args, name) != NULL)
			return *args + strlen(name);
	return NULL;
}

static bool is_selected(char *const *args, const struct snapshot *s)
{
	const char *host = option_value(args, "--host=");
	sw_autofree char *tags =
		sw_asprintf("--tag=%svolume=%s", s->is_scheduled ? "scheduled," : "", s->key);
	sw_autofree char *volume_tag = sw_asprintf("--tag=volume=%s", s->key);

	return !s->is_gone && (host == NULL || sw_streq(host, s->host)) &&
	       (option_value(args, "--tag=") == NULL || sw_strv_has(args, tags) ||
		sw_strv_has(args, volume_tag));
}

/* Each --keep-PERIOD=N keeps the latest snapshot in each of the last N periods that have one. */
static void forget(char *const *args, struct snapshot *snapshots, size_t n)
{
	struct {
		const char *option;
		int64_t length_s, n_left, previous;
	} periods[] = {{"--keep-last=", 1},
		       {"--keep-hourly=", HOUR_S},
		       {"--keep-daily=", DAY_S},
		       {"--keep-weekly=", 7 * DAY_S},
		       {"--keep-monthly=", 30 * DAY_S},
		       {"--keep-yearly=", 365 * DAY_S}};
	bool keeps_a_day = sw_strv_has(args, "--keep-within=1d");
	int64_t latest_s = 0;

	for (size_t k = 0; k < SW_COUNT(periods); k++)
		assert_true(sw_parse_i64(option_value(args, periods[k].option) ?: "0", 0, 99,
					 &periods[k].n_left));
	for (struct snapshot *s = snapshots + n; s-- > snapshots;) {
		if (!is_selected(args, s))
			continue;
		latest_s = latest_s ?: s->time_s;
		s->is_gone = !keeps_a_day || s->time_s <= latest_s - DAY_S;
		for (size_t k = 0; k < SW_COUNT(periods); k++)
			if (periods[k].n_left > 0 &&
			    s->time_s / periods[k].length_s != periods[k].previous) {
				periods[k].previous = s->time_s / periods[k].length_s;
				periods[k].n_left--;
				s->is_gone = false;
			}
	}
}

static bool is_ours(const struct snapshot *s)
{
	return s->is_scheduled && sw_streq(s->host, "us") && sw_streq(s->key, "db");
}

static void check_retention(void)
{
	Pb__BackupPolicy policy = PB__BACKUP_POLICY__INIT;
	uint64_t step_max_s = 60ULL << draw(13);
	struct snapshot snapshots[40];
	sw_autostrv char **args = NULL;
	int64_t now_s = 1000LL * DAY_S;

	policy.keep_last = draw(2) == 0 ? 0 : (uint32_t)(1 + draw(3));
	args = backup_forget_args(&policy, "us", (char *[]){"db", NULL});
	for (size_t n = 1; n <= SW_COUNT(snapshots); n++) {
		size_t n_kept = 0, n_written = 0;

		now_s += (int64_t)(1 + draw(step_max_s));
		snapshots[n - 1] = (struct snapshot){now_s, draw(5) == 0 ? "us-a1b2c" : "us",
						     draw(5) == 0 ? "files" : "db", draw(5) != 0};
		forget(args, snapshots, n);
		for (const struct snapshot *s = snapshots; s < snapshots + n; s++) {
			REQUIRE(is_ours(s) || !s->is_gone);
			REQUIRE(policy.keep_last != 0 || s->time_s <= now_s - DAY_S || !s->is_gone);
			n_written += is_ours(s);
			n_kept += is_ours(s) && !s->is_gone;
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
		cmocka_unit_test(damage_stays_an_alert_until_it_is_repaired),
		cmocka_unit_test(a_restore_reaches_every_backup_and_never_guesses_between_origins),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
