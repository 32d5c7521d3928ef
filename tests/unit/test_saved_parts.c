// links: proto
/* Tests proto/backup/saved_parts.h and proto/backup/save_schedule.h. */
#include "base/mem.h"
#include "base/str.h"
#include "proto/backup/save_schedule.h"
#include "proto/backup/saved_parts.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define HOUR_MS (3600 * INT64_C(1000))
#define DAY_MS  (24 * HOUR_MS)
#define NOW_MS  (20000 * DAY_MS)

/* ---- parts ---- */

/* `tags` are separated by spaces. */
static void add(struct saved_list *list, const char *id, const char *origin, const char *tags)
{
	sw_autostrv char **split = sw_strv_split(tags, ' ');

	saved_list_add(list, id, origin, split);
}

/* The snapshot's ID is "s" and its order. */
static void add_state(struct saved_list *list, const char *origin, int64_t saved_ms,
		      const char *needs)
{
	sw_autostrv char **names = needs != NULL ? sw_strv_split(needs, ' ') : NULL;
	const struct saved_part part = {SAVED_STATE, .needs = names,
					.order = saved_list_next_order(list), .saved_ms = saved_ms};
	sw_autofree char *id = sw_asprintf("s%u", (unsigned)part.order);
	sw_autostrv char **tags = saved_part_list_tags(&part);

	saved_list_add(list, id, origin, tags);
}

static void assert_expired(const struct saved_list *list, const char *origin, const char *expected,
			   bool expects_bulk)
{
	bool has_bulk;
	sw_autostrv char **ids = saved_list_expired(list, origin, &has_bulk);
	char text[1000] = "";

	for (size_t i = 0, n = 0; i < sw_strv_len(ids); i++)
		n += (size_t)snprintf(text + n, sizeof text - n, "%s%s", i > 0 ? " " : "", ids[i]);
	assert_string_equal(text, expected);
	assert_int_equal(has_bulk, expects_bulk);
}

static const char *pick_by(const struct saved_list *list, struct saved_wish wish)
{
	static struct sw_error err;
	const struct saved_part *state;

	return saved_list_pick_state(list, &wish, "R", &state, &err) == 0 ? state->snapshot
									  : err.msg;
}

static const char *pick(const struct saved_list *list, const char *origin)
{
	return pick_by(list, (struct saved_wish){.origin = origin});
}

static void an_older_state_is_of_the_same_cluster(void **state)
{
	sw_auto(saved_list) struct saved_list list = {0};
	char *damaged[] = {"s3"};

	(void)state;
	add_state(&list, "a", DAY_MS, NULL);
	add_state(&list, "a-x", 2 * DAY_MS, NULL);
	add_state(&list, "a", 3 * DAY_MS, NULL);
	assert_string_equal(pick_by(&list, (struct saved_wish){.until_ms = 3 * DAY_MS}), "s3");
	assert_string_equal(pick_by(&list, (struct saved_wish){.until_ms = 3 * DAY_MS - 1}), "s1");
	assert_string_equal(pick_by(&list, (struct saved_wish){.damaged = damaged, .n_damaged = 1}),
			    "s1");
	assert_string_equal(pick_by(&list, (struct saved_wish){.until_ms = 1}),
			    "R has no state that is early enough, but those of "
			    "1970-01-02T00:00:00Z, 1970-01-04T00:00:00Z");
}

static void newest_state_does_not_depend_on_clocks(void **state)
{
	sw_auto(saved_list) struct saved_list list = {0};

	(void)state;
	add(&list, "data", "a", "volume=db part=state order=99");
	assert_string_equal(pick(&list, NULL),
			    "R has no state of a cluster: only a target that was "
			    "created with --keep-cluster gets one");
	add_state(&list, "a", NOW_MS + 400 * DAY_MS, NULL);
	add_state(&list, "a", NOW_MS, NULL);
	assert_string_equal(pick(&list, NULL), "s2");
	assert_string_equal(pick(&list, "b"), "R has no state from b, but from a");
}

static void rehearsal_is_not_taken_for_production(void **state)
{
	sw_auto(saved_list) struct saved_list list = {0};

	(void)state;
	add_state(&list, "a", NOW_MS, NULL);
	add_state(&list, "a-x", NOW_MS, NULL);
	assert_string_equal(pick(&list, NULL), "R has the states of several clusters, the latest "
					       "first: a-x, a. Choose one with --origin");
	assert_string_equal(pick(&list, "a"), "s1");
	assert_string_equal(pick(&list, "a-x"), "s2");
	add_state(&list, "a", NOW_MS, NULL);
	assert_string_equal(pick(&list, NULL), "s3");
	add_state(&list, "ab", NOW_MS, NULL);
	add_state(&list, "a", NOW_MS, NULL);
	assert_string_equal(pick(&list, NULL), "R has the states of several clusters, the latest "
					       "first: a, ab, a-x. Choose one with --origin");
}

static void states_are_thinned_out(void **state)
{
	sw_auto(saved_list) struct saved_list list = {0};

	(void)state;
	/* Day 19999 begins a week. s1 to s6 are of earlier weeks, and s7 to s20 of the next 14 days. */
	for (int64_t week = 6; week > 0; week--)
		add_state(&list, "a", (19999 - 7 * week) * DAY_MS, NULL);
	for (int64_t day = 0; day < 14; day++)
		add_state(&list, "a", (19999 + day) * DAY_MS, NULL);
	assert_expired(&list, "a", "s12 s11 s10 s9 s8 s7 s3 s2 s1", false);
	/* A busy day displaces no earlier day. */
	for (int i = 0; i < 6; i++)
		add_state(&list, "a", 20012 * DAY_MS + i, NULL);
	assert_expired(&list, "a", "s21 s20 s12 s11 s10 s9 s8 s7 s3 s2 s1", false);
	assert_expired(&list, "a-x", "", false);
}

static void parts_stay_while_any_origin_needs_them(void **state)
{
	sw_auto(saved_list) struct saved_list list = {0};

	(void)state;
	add(&list, "base", "a", "kept part=layer:base");
	add(&list, "l1", "a", "kept part=layer:1");
	add(&list, "i1", "a", "kept part=image:1 needs=layer:base needs=layer:1");
	add(&list, "i2", "a", "kept part=image:2 needs=layer:base");
	add(&list, "t1", "a", "kept part=tree:1");
	add(&list, "r1", "a", "kept part=release:1 needs=image:1");
	add(&list, "r2", "a", "kept part=release:2 needs=image:2");
	add(&list, "r3", "a", "kept part=release:3 needs=tree:1");
	add(&list, "new", "a", "kept part=novelty:1");
	add(&list, "other", "b", "kept part=tree:2");
	add_state(&list, "a", NOW_MS, "release:1");
	for (int i = 0; i < 5; i++)
		add_state(&list, "a", NOW_MS, "release:2");
	assert_expired(&list, "a", "s1 l1 i1 t1 r1 r3", true);
	add(&list, "data", "c", "project=shop whole=3:7:abc");
	assert_expired(&list, "a", "s1 l1 i1 r1", true);
	add_state(&list, "a-x", NOW_MS, "image:1");
	assert_expired(&list, "a", "s1 r1", false);
}

static void image_is_found_and_checked(void **state)
{
	sw_auto(saved_list) struct saved_list list = {0};

	(void)state;
	add(&list, "i1", "a", "kept part=image:sha256:1 needs=layer:1 ref=web:latest@sha256:d1");
	add(&list, "i2", "a", "kept part=image:sha256:2 ref=web:latest");
	assert_string_equal(saved_list_find_image(&list, "other@sha256:d1")->snapshot, "i1");
	assert_string_equal(saved_list_find_image(&list, "web:latest@sha256:1")->snapshot, "i1");
	assert_string_equal(saved_list_find_image(&list, "web:latest")->snapshot, "i2");
	assert_null(saved_list_find_image(&list, "web:latest@sha256:d2"));
	assert_false(saved_list_has_whole(&list, "image:sha256:1"));
	add(&list, "l1", "a", "kept part=layer:1");
	assert_true(saved_list_has_whole(&list, "image:sha256:1"));
}

/* ---- the schedule ---- */

struct world {
	Pb__Cluster cluster;
	Pb__BackupTarget target;
	Pb__BackupTargetSpec spec;
	Pb__KeptState kept;
	struct save_pace pace;
};

static void world_init(struct world *w)
{
	*w = (struct world){PB__CLUSTER__INIT, PB__BACKUP_TARGET__INIT,
			    PB__BACKUP_TARGET_SPEC__INIT, PB__KEPT_STATE__INIT};
	w->target.spec = &w->spec;
	w->target.kept = &w->kept;
	w->spec.keeps_cluster = true;
	w->kept.saved_ms = NOW_MS;
}

static uint64_t delay(const struct world *w, uint64_t mono_ms, int64_t wall_ms)
{
	return save_delay_ms(&w->cluster, &w->target, &w->pace, mono_ms, wall_ms);
}

static void a_waiting_change_is_recorded_once(void **state)
{
	struct world w;

	(void)state;
	world_init(&w);
	assert_false(save_record_hides_change(&w.cluster, &w.target, &w.pace));
	save_pace_note_change(&w.pace, 0);
	assert_true(save_record_hides_change(&w.cluster, &w.target, &w.pace));
	w.kept.changed_ms = NOW_MS;
	assert_false(save_record_hides_change(&w.cluster, &w.target, &w.pace));
}

static void saves_at_once_and_daily(void **state)
{
	struct world w;

	(void)state;
	world_init(&w);
	assert_int_equal(delay(&w, 0, NOW_MS + HOUR_MS), 23 * HOUR_MS);
	assert_int_equal(delay(&w, 0, NOW_MS + DAY_MS), 0);
	assert_int_equal(delay(&w, 0, NOW_MS - 30 * DAY_MS), 0); /* the clock has been corrected */
	w.target.kept = NULL;
	save_pace_note_change(&w.pace, 5);
	assert_int_equal(delay(&w, 5, NOW_MS), 0);
}

static void bursts_of_changes_are_bounded(void **state)
{
	struct world w;

	(void)state;
	world_init(&w);
	save_pace_note_change(&w.pace, 1000);
	assert_int_equal(delay(&w, 1500, NOW_MS), 1500);
	save_pace_note_change(&w.pace, 15500);
	assert_int_equal(delay(&w, 15500, NOW_MS), 500);
	/* A change during a save needs another. */
	save_pace_note_start(&w.pace);
	save_pace_note_change(&w.pace, 17000);
	save_pace_note_end(&w.pace, true, 18000);
	assert_int_equal(delay(&w, 18000, NOW_MS), 1000);
}

static void failures_back_off_until_a_change(void **state)
{
	struct world w;

	(void)state;
	world_init(&w);
	w.kept.saved_ms = 0;
	save_pace_note_end(&w.pace, false, 0);
	assert_int_equal(delay(&w, 0, NOW_MS), 10000);
	for (int i = 0; i < 100; i++)
		save_pace_note_end(&w.pace, false, 0);
	assert_int_equal(delay(&w, 0, NOW_MS), 1280000);
	save_pace_note_change(&w.pace, 0);
	assert_int_equal(delay(&w, 0, NOW_MS), 2000);
}

static void assert_problem(const struct world *w, int64_t wall_ms, unsigned kind)
{
	struct save_problem problem = save_find_problem(&w->cluster, &w->target, wall_ms);

	free(problem.detail);
	assert_int_equal(problem.kind, kind);
}

static void paused_or_plain_targets_are_left_alone(void **state)
{
	Pb__ClusterPause pause = PB__CLUSTER_PAUSE__INIT;
	struct world w;

	(void)state;
	world_init(&w);
	save_pace_note_change(&w.pace, 0);
	w.cluster.pause = &pause;
	assert_int_equal(delay(&w, 99999, NOW_MS + 9 * DAY_MS), SAVE_NEVER);
	assert_problem(&w, NOW_MS + 9 * DAY_MS, SAVE_FINE);
	w.cluster.pause = NULL;
	w.spec.keeps_cluster = false;
	assert_int_equal(delay(&w, 99999, NOW_MS + 9 * DAY_MS), SAVE_NEVER);
	assert_problem(&w, NOW_MS + 9 * DAY_MS, SAVE_FINE);
}

static void problems_are_named(void **state)
{
	char *lack = "the image web: no node has supplied it";
	struct world w;

	(void)state;
	world_init(&w);
	assert_problem(&w, NOW_MS + 25 * HOUR_MS, SAVE_FINE);
	assert_problem(&w, NOW_MS + 26 * HOUR_MS, SAVE_LATE);
	w.kept.changed_ms = NOW_MS;
	assert_problem(&w, NOW_MS + HOUR_MS, SAVE_FINE);
	assert_problem(&w, NOW_MS + 2 * HOUR_MS, SAVE_LATE);
	w.kept.lacks = &lack;
	w.kept.n_lacks = 1;
	assert_problem(&w, NOW_MS, SAVE_INCOMPLETE);
	w.kept.error = "n1: restic unlock failed";
	assert_problem(&w, NOW_MS, SAVE_FAILED);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_older_state_is_of_the_same_cluster),
		cmocka_unit_test(newest_state_does_not_depend_on_clocks),
		cmocka_unit_test(rehearsal_is_not_taken_for_production),
		cmocka_unit_test(states_are_thinned_out),
		cmocka_unit_test(parts_stay_while_any_origin_needs_them),
		cmocka_unit_test(image_is_found_and_checked),
		cmocka_unit_test(a_waiting_change_is_recorded_once),
		cmocka_unit_test(saves_at_once_and_daily),
		cmocka_unit_test(bursts_of_changes_are_bounded),
		cmocka_unit_test(failures_back_off_until_a_change),
		cmocka_unit_test(paused_or_plain_targets_are_left_alone),
		cmocka_unit_test(problems_are_named),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
