// links: overview
// with: lib/msg_text.c
/*
 * Tests the overview, a grid with a row for each service and a column for each node. The tests
 * cover what its cells count, when each problem appears and disappears, and how a large cluster is
 * condensed.
 *
 * A "fold" is a single row or column that stands for several services or nodes. A request can
 * "expand" a fold, to see only the range of items that the fold covers. Nodes with the same zone
 * label form a "group". Nodes without that label form a group if their names differ only by a
 * number.
 *
 * The fixture has three managers, n1 to n3, and the service "web" with two running tasks.
 */
#include "base/id.h"
#include "base/str.h"
#include "manager/overview/overview.h"
#include "manager/store/tx.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { WEB_ID = 1, OLD_REV = 1, NEW_REV = 2, HOUR_MS = 3600000 };

static struct {
	struct store *store;
	struct overview *overview;
	Pb__OverviewReply *reply;
	Pb__ManagerStatus managers[3];
	struct sw_buf text;
	int64_t now_ms;
} fixture;

static void commit(struct store_tx *owned_tx)
{
	sw_autofree uint8_t *packed = NULL;
	size_t n = store_tx_pack(owned_tx, &packed);

	store_tx_free(owned_tx);
	assert_int_equal(
		store_apply(fixture.store, store_applied_index(fixture.store) + 1, packed, n, NULL),
		0);
}

static void remove_object(Pb__Kind kind, uint64_t id)
{
	struct store_tx *tx = store_tx_new(fixture.store, ++fixture.now_ms);

	store_tx_remove(tx, kind, id);
	commit(tx);
}

/* Creates an object from protobuf text, replacing any object with the same ID. */
static void put_object(Pb__Kind kind, uint64_t id, char *owned_text)
{
	struct store_object *object = msg_text_read(store_kinds[kind].descriptor, owned_text);
	struct store_tx *tx;

	remove_object(kind, object->id = id);
	tx = store_tx_new(fixture.store, fixture.now_ms);
	store_tx_create(tx, kind, object);
	commit(tx);
	free(owned_text);
}

static void put_node(unsigned id, const char *state, const char *spec)
{
	put_object(PB__KIND__KIND_NODE, id,
		   sw_asprintf("state: NODE_%s state_ms: %lld spec { %s } description { hostname: "
			       "\"n%u\" }",
			       state, (long long)fixture.now_ms, spec, id));
}

static void put_web(const char *spec_fields, const char *service_fields)
{
	put_object(PB__KIND__KIND_SERVICE, WEB_ID,
		   sw_asprintf("revision_id: %s spec { name: \"web\" replicas: 2 %s } %s",
			       sw_id_format(NEW_REV).text, spec_fields, service_fields));
}

/* Creates or replaces a task of "web". A `node_id` of 0 leaves it unassigned. */
static void put_task(unsigned id, unsigned slot, unsigned node_id, unsigned revision_id,
		     const char *task_fields)
{
	sw_autofree char *node_field =
		node_id != 0 ? sw_asprintf("node_id: %s", sw_id_format(node_id).text) : NULL;

	put_object(PB__KIND__KIND_TASK, id,
		   sw_asprintf("service_id: %s revision_id: %s slot: %u %s %s",
			       sw_id_format(WEB_ID).text, sw_id_format(revision_id).text, slot,
			       node_field ?: "", task_fields));
}

#define RUNNING "desired: TASK_RUNNING state: TASK_RUNNING "
#define FAILED  "desired: TASK_SHUTDOWN state: TASK_FAILED "

static const Pb__OverviewReply *build_reply(void)
{
	const struct overview_context context = {fixture.now_ms, fixture.managers,
						 SW_COUNT(fixture.managers)};

	msg_free((ProtobufCMessage *)fixture.reply);
	while ((fixture.reply = overview_build_reply(fixture.overview, &context,
						     /* max_tasks */ 10)) == NULL)
		continue;
	sw_buf_reset(&fixture.text);
	return fixture.reply;
}

static const char *problems_text(void)
{
	build_reply();
	for (size_t i = 0; i < fixture.reply->n_problems; i++)
		sw_buf_addf(&fixture.text, "%s%s", i > 0 ? "; " : "",
			    fixture.reply->problems[i]->title);
	return sw_buf_str(&fixture.text);
}

/*
 * Describes each cell of the first row by its node ID, followed by one letter per task:
 *	r = running, u = running and already updated, s = starting,
 *	f = failing, w = waiting, l = lost because its node is down.
 * For example, "1:rr 2:f" means two running tasks on node 1 and a failing one on node 2.
 */
static const char *cells_text(void)
{
	const Pb__OverviewRow *row = build_reply()->rows[0];

	for (size_t i = 0; i < row->n_cells; i++) {
		const Pb__OverviewCell *c = row->cells[i];
		const uint32_t counts[] = {c->running, c->updated, c->starting,
					   c->failing, c->waiting, c->lost};

		sw_buf_addf(&fixture.text, "%s%u:", i > 0 ? " " : "", (unsigned)c->column);
		for (size_t k = 0; k < SW_COUNT(counts); k++)
			for (uint32_t n = 0; n < counts[k]; n++)
				sw_buf_add_char(&fixture.text, "rusfwl"[k]);
	}
	return sw_buf_str(&fixture.text);
}

static const char *columns_text(void)
{
	build_reply();
	for (size_t i = 0; i < fixture.reply->n_columns; i++)
		sw_buf_addf(&fixture.text, "%s%s", i > 0 ? ", " : "",
			    fixture.reply->columns[i]->heading->name);
	return sw_buf_str(&fixture.text);
}

static void reopen_overview(const Pb__OverviewRange *node_range, const char *search)
{
	Pb__OverviewRequest request = PB__OVERVIEW_REQUEST__INIT;

	request.max_columns = 8;
	request.nodes = (Pb__OverviewRange *)node_range;
	request.search = (char *)search;
	if (fixture.overview != NULL)
		overview_free(fixture.overview);
	fixture.overview = overview_new(fixture.store, &request);
}

static int setup(void **state)
{
	(void)state;
	memset(&fixture, 0, sizeof fixture);
	fixture.text.max = 4096;
	fixture.store = store_new();
	reopen_overview(NULL, "");
	for (unsigned i = 0; i < 3; i++) {
		put_node(i + 1, "READY", "");
		fixture.managers[i] =
			(Pb__ManagerStatus){.node_id = i + 1, .leader = i == 0, .reachable = true};
	}
	for (unsigned id = OLD_REV; id <= NEW_REV; id++)
		put_object(PB__KIND__KIND_REVISION, id,
			   sw_asprintf("service_id: %s task { reservations { memory: 5 } }",
				       sw_id_format(WEB_ID).text));
	put_web("", "");
	put_task(1, 1, 1, NEW_REV, RUNNING);
	put_task(2, 2, 2, NEW_REV, RUNNING);
	assert_string_equal(build_reply()->headline, "Both tasks are running.");
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	msg_free(&fixture.reply->base);
	overview_free(fixture.overview);
	store_free(fixture.store);
	sw_buf_fini(&fixture.text);
	return 0;
}

static void a_failure_is_shown_until_its_slot_recovers(void **state)
{
	(void)state;
	put_task(2, 2, 2, NEW_REV, FAILED);
	assert_string_equal(cells_text(), "1:r 2:f");
	assert_string_equal(problems_text(), "");
	fixture.now_ms += 10000;
	assert_string_equal(problems_text(), "web has failed");
	put_task(3, 2, 3, NEW_REV, FAILED "attempt: 3");
	assert_string_equal(cells_text(), "1:r 3:f");
	assert_string_equal(problems_text(), "web keeps failing");
	assert_int_equal(fixture.reply->problems[0]->task_id, 3);
	put_task(4, 2, 1, NEW_REV, RUNNING "restarts: 4");
	assert_string_equal(cells_text(), "1:rr");
	assert_int_equal(fixture.reply->columns[0]->reserved_memory, 10);
	assert_string_equal(problems_text(), "web keeps failing");
	fixture.now_ms += 10000;
	assert_string_equal(problems_text(), "");
}

static void a_paused_update_shows_the_tasks_of_both_revisions(void **state)
{
	(void)state;
	put_task(2, 2, 2, OLD_REV, RUNNING);
	put_task(3, 2, 3, NEW_REV, FAILED);
	put_web("", "update { state: UPDATE_PAUSED } prev_spec { }");
	assert_string_equal(cells_text(), "1:u 2:r 3:f");
	assert_string_equal(problems_text(), "web cannot update");
	assert_true(fixture.reply->problems[0]->can_roll_back);
}

static void a_task_is_shown_as_starting_unless_it_is_pending_with_a_message(void **state)
{
	(void)state;
	put_task(2, 2, 2, NEW_REV, "desired: TASK_RUNNING state: TASK_PENDING");
	assert_string_equal(cells_text(), "1:r 2:s");
	put_task(2, 2, 2, NEW_REV, "desired: TASK_RUNNING state: TASK_PREPARING message: pulling");
	assert_string_equal(cells_text(), "1:r 2:s");
}

static void a_task_is_shown_as_failing_while_it_restarts_but_not_while_it_prepares(void **state)
{
	(void)state;
	put_task(2, 2, 2, NEW_REV, "desired: TASK_RUNNING state: TASK_PREPARING attempt: 3");
	assert_string_equal(cells_text(), "1:r 2:s");
	put_task(2, 2, 2, OLD_REV, RUNNING "restarting: true restarts: 3");
	assert_string_equal(cells_text(), "1:r 2:f");
}

static void the_desired_count_equals_the_running_count_during_a_removal(void **state)
{
	(void)state;
	put_task(2, 2, 2, NEW_REV, "desired: TASK_RUNNING state: TASK_PREPARING");
	put_web("", "removing: true");
	assert_int_equal(build_reply()->rows[0]->desired, 1);
}

static void a_global_task_on_a_removed_node_is_not_a_failure(void **state)
{
	(void)state;
	put_web("mode: GLOBAL", "");
	put_task(2, 0, 2, NEW_REV, FAILED);
	assert_string_equal(cells_text(), "1:r 2:f");
	remove_object(PB__KIND__KIND_NODE, 2);
	assert_string_equal(cells_text(), "1:r");
}

static void a_row_shows_the_state_of_its_service(void **state)
{
	/* Each case has spec fields, service fields and the expected state. */
	static const char *const cases[][3] = {
		{"task { }", "", "converged"},
		{"replicas: 1", "", "stopping"},
		{"replicas: 3", "", "starting"},
		{"", "update { state: UPDATE_RUNNING }", "updating"},
		{"mode: REPLICATED_JOB", "job { history { revision_id: 2 } }", "running"},
		{"mode: REPLICATED_JOB", "job { history { revision_id: 2 state: JOB_SUCCEEDED } }",
		 "completed"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		put_web(cases[i][0], cases[i][1]);
		assert_string_equal(build_reply()->rows[0]->state, cases[i][2]);
	}
}

static void lost_tasks_are_shown_for_ten_minutes(void **state)
{
	const int64_t went_down_at_ms = fixture.now_ms;

	(void)state;
	put_node(2, "DOWN", "");
	put_task(2, 2, 2, NEW_REV, "desired: TASK_SHUTDOWN state: TASK_RUNNING");
	fixture.now_ms = went_down_at_ms + 10 * 60 * 1000 - 1;
	assert_string_equal(cells_text(), "1:r 2:l");
	fixture.now_ms++;
	assert_string_equal(cells_text(), "1:r");
}

static void a_job_that_never_missed_a_run_is_not_a_problem(void **state)
{
	(void)state;
	put_web("mode: REPLICATED_JOB schedule { }", "job { }");
	assert_string_equal(problems_text(), "");
}

static void the_headline_counts_tasks_or_problems(void **state)
{
	(void)state;
	put_web("replicas: 1", "");
	assert_string_equal(build_reply()->headline, "The only task is running.");
	put_web("replicas: 100", "");
	assert_string_equal(build_reply()->headline, "2 of 100 tasks are running.");
	/* Each of these jobs has missed a run. At most 24 problems are listed. */
	for (unsigned n = 1; n <= 25; n++) {
		put_object(PB__KIND__KIND_SERVICE, WEB_ID + n,
			   sw_asprintf("spec { name: \"s%u\" } job { missed_ms: 1 }", n));
		assert_int_equal(build_reply()->n_problems, n < 24 ? n : 24);
		if (n == 9)
			assert_string_equal(fixture.reply->headline, "Nine things need attention.");
		if (n == 10)
			assert_string_equal(fixture.reply->headline, "10 things need attention.");
	}
	/* Service "z" sorts last, so its problem is left out. */
	put_object(PB__KIND__KIND_SERVICE, 99, sw_strdup("spec { name: z } job { missed_ms: 1 }"));
	assert_string_equal(build_reply()->problems[23]->title, "s24 missed a run");
}

static void problems_about_past_events_expire_after_an_hour(void **state)
{
	/* Each case has spec fields, service fields and the expected problem. */
	static const char *const cases[][3] = {
		{"", "update { state: ROLLBACK_COMPLETED completed_ms: 1 }", ""},
		{"", "update { state: ROLLBACK_COMPLETED completed_ms: 1 automatic: true }",
		 "web was rolled back"},
		{"mode: REPLICATED_JOB schedule { }", "job { missed_ms: 1 }", "web missed a run"},
		{"mode: REPLICATED_JOB schedule { }",
		 "job { history { state: JOB_FAILED ended_ms: 1 } }", "web failed in its last run"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		put_web(cases[i][0], cases[i][1]);
		fixture.now_ms = HOUR_MS;
		assert_string_equal(problems_text(), cases[i][2]);
		fixture.now_ms++;
		assert_string_equal(problems_text(), "");
	}
}

static void a_task_that_makes_no_progress_toward_starting_is_a_problem(void **state)
{
	(void)state;
	put_task(2, 2, 2, NEW_REV,
		 "desired: TASK_RUNNING state: TASK_PREPARING message: \"joining networks\"");
	fixture.now_ms += 119000;
	put_task(1, 1, 1, NEW_REV, "desired: TASK_RUNNING state: TASK_ASSIGNED");
	assert_string_equal(problems_text(), "");
	fixture.now_ms += 1000;
	assert_string_equal(problems_text(), "web is slow to start");
	assert_string_equal(fixture.reply->problems[0]->details[0],
			    "A task on n2 has been at the same step for 2 minutes.");
	assert_string_equal(fixture.reply->problems[0]->details[1], "Joining networks.");
	/* The service's own settings decide how long these two wait. */
	put_task(1, 1, 1, NEW_REV, "desired: TASK_READY state: TASK_READY");
	put_task(2, 2, 2, NEW_REV,
		 "desired: TASK_RUNNING state: TASK_STARTING health: HEALTH_STARTING");
	fixture.now_ms += HOUR_MS;
	assert_string_equal(problems_text(), "");
}

static void problems_are_sorted_by_urgency(void **state)
{
	(void)state;
	put_node(2, "DOWN", "");
	fixture.managers[1].reachable = false;
	put_task(2, 2, 2, NEW_REV, "desired: TASK_SHUTDOWN state: TASK_RUNNING");
	put_task(3, 2, 0, NEW_REV,
		 "desired: TASK_RUNNING state: TASK_PENDING message: \"no room\"");
	assert_string_equal(cells_text(), "1:r 2:l 0:w");
	assert_string_equal(problems_text(), "1 of 3 managers is unreachable; n2 is down");
	fixture.now_ms += HOUR_MS;
	assert_string_equal(cells_text(), "1:r 0:w");
	assert_string_equal(
		problems_text(),
		"1 of 3 managers is unreachable; n2 is down; web has no suitable node for 1 task");
	assert_string_equal(fixture.reply->headline, "Three things need attention.");
	remove_object(PB__KIND__KIND_TASK, 1);
	put_node(2, "DOWN", "availability: DRAIN");
	fixture.managers[0].leader = false;
	assert_string_equal(
		problems_text(),
		"No leader: nothing can be changed now; web has no suitable node for 1 task");
}

static void healthy_nodes_are_folded(void **state)
{
	(void)state;
	for (unsigned id = 1; id <= 400; id++) {
		put_node(id, "READY",
			 id <= 200 ? "labels { key: \"zone\" value: \"a\" }"
				   : "labels { key: \"zone\" value: \"b\" }");
		put_task(id, id, id, NEW_REV, RUNNING);
	}
	assert_string_equal(columns_text(), "a, b");
	put_task(7, 7, 7, NEW_REV, RUNNING "restarting: true");
	assert_string_equal(columns_text(), "a, n7, b");
	assert_int_equal(fixture.reply->rows[0]->cells[0]->running, 199);
	put_task(7, 7, 7, NEW_REV, RUNNING);
	assert_string_equal(columns_text(), "a, b");
	assert_int_equal(fixture.reply->rows[0]->cells[0]->running, 200);
	reopen_overview(fixture.reply->columns[1]->heading->folded_range, "N333");
	assert_string_equal(columns_text(),
			    "n201 to n250, n251 to n300, n301 to n350, n333, n351 to n400");
	assert_int_equal(fixture.reply->rows[0]->total->running, 400);
}

static void nodes_are_folded_only_if_they_outnumber_the_columns(void **state)
{
	(void)state;
	for (unsigned id = 4; id <= 8; id++)
		put_node(id, "READY", "availability: PAUSE");
	assert_string_equal(columns_text(), "n1, n2, n3, n4, n5, n6, n7, n8");
	assert_int_equal(fixture.reply->columns[7]->availability, PB__AVAILABILITY__PAUSE);
	put_node(9, "READY", "availability: PAUSE");
	assert_string_equal(columns_text(), "n1 to n3, n4 to n6, n7 to n9");
	assert_int_equal(fixture.reply->columns[2]->availability, PB__AVAILABILITY__ACTIVE);
}

static void put_zones(unsigned n_zones, unsigned nodes_per_zone)
{
	for (unsigned i = 0; i < n_zones * nodes_per_zone; i++) {
		sw_autofree char *spec =
			sw_asprintf("labels { key: zone value: %c }", 'a' + i / nodes_per_zone);

		put_node(i + 1, "READY", spec);
	}
}

/* The groups may take at most three quarters of the columns: here, six of eight. */
static void each_group_gets_its_own_column_if_there_is_room(void **state)
{
	(void)state;
	put_zones(6, 3);
	assert_string_equal(columns_text(), "a, b, c, d, e, f");
	/* Three nodes get a failed task, but there are spare columns for only two of them. */
	for (unsigned id = 3; id <= 9; id += 3)
		put_task(id, id, id, NEW_REV, FAILED);
	assert_string_equal(columns_text(), "a, n3, b, n6, c, d, e, f");
	for (unsigned id = 3; id <= 9; id += 3)
		remove_object(PB__KIND__KIND_TASK, id);
	put_zones(7, 3);
	assert_string_equal(columns_text(), "n1 to n6, n7 to n12, n13 to n18, g");
	assert_string_equal(fixture.reply->columns[0]->heading->group, "");
	assert_string_equal(fixture.reply->columns[3]->heading->group, "g");
}

static void nodes_without_zones_are_grouped_by_name_prefix(void **state)
{
	/* Each case has a host name and the expected group. */
	static const char *const cases[][2] = {
		{"fra-b-07.example.org", "fra-b"},
		{"db_1", "db"},
		{"gateway", ""},
		{"10.0.0.1", ""},
		{"", ""},
	};

	(void)state;
	remove_object(PB__KIND__KIND_NODE, 2);
	remove_object(PB__KIND__KIND_NODE, 3);
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		put_object(PB__KIND__KIND_NODE, 1,
			   sw_asprintf("spec { } description { hostname: \"%s\" }", cases[i][0]));
		assert_string_equal(columns_text(),
				    cases[i][0][0] != 0 ? cases[i][0] : sw_id_format(1).text);
		assert_string_equal(fixture.reply->columns[0]->heading->group, cases[i][1]);
	}
}

static void changing_the_zone_of_a_node_moves_its_column(void **state)
{
	struct store_tx *tx;

	(void)state;
	put_zones(3, 1);
	assert_string_equal(columns_text(), "n1, n2, n3");
	tx = store_tx_new(fixture.store, fixture.now_ms);
	msg_text_edit(store_tx_edit(tx, PB__KIND__KIND_NODE, 1),
		      "spec { labels { key: zone value: z } }");
	commit(tx);
	assert_string_equal(columns_text(), "n2, n3, n1");
}

static void an_expanded_range_hides_other_nodes_but_a_reversed_range_is_ignored(void **state)
{
	Pb__OverviewRange range = PB__OVERVIEW_RANGE__INIT;

	(void)state;
	put_task(3, 3, 3, NEW_REV, FAILED);
	range.first = range.last = 2;
	reopen_overview(&range, "");
	assert_string_equal(cells_text(), "2:r");
	range.last = 1;
	reopen_overview(&range, "");
	assert_string_equal(cells_text(), "1:r 2:r 3:f");
}

static void the_requested_number_of_rows_is_limited(void **state)
{
	/*
	 * The requested maximum is clamped to the range 8-60, and 0 means 60. The 120 services in
	 * this test never fit, so they are folded. The folds then use half of the allowed rows.
	 */
	static const struct {
		uint32_t requested, expected;
	} cases[] = {{0, 30}, {1, 4}, {20, 10}, {1000, 30}};

	(void)state;
	for (unsigned id = 2; id <= 120; id++)
		put_object(PB__KIND__KIND_SERVICE, id, sw_asprintf("spec { name: \"s%u\" }", id));
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		Pb__OverviewRequest request = PB__OVERVIEW_REQUEST__INIT;

		request.max_rows = cases[i].requested;
		overview_free(fixture.overview);
		fixture.overview = overview_new(fixture.store, &request);
		assert_int_equal(build_reply()->n_rows, cases[i].expected);
	}
}

static void services_outside_the_expanded_range_still_reserve_resources(void **state)
{
	sw_automsg Pb__OverviewRequest *request =
		msg_text_read(&pb__overview_request__descriptor, "services { first: 2 last: 2 }");

	(void)state;
	put_object(PB__KIND__KIND_SERVICE, 2, sw_strdup("spec { name: db }"));
	overview_free(fixture.overview);
	fixture.overview = overview_new(fixture.store, request);
	assert_string_equal(cells_text(), "");
	assert_int_equal(fixture.reply->n_rows, 1);
	assert_int_equal(fixture.reply->columns[0]->reserved_memory, 5);
}

static void restoring_a_snapshot_replaces_the_counts(void **state)
{
	struct store_snapshot *snapshot = store_snapshot_begin(fixture.store);
	uint8_t data[4096];
	size_t len = 0, chunk_len;

	(void)state;
	while ((chunk_len = store_snapshot_read(snapshot, data + len, sizeof data - len)) > 0)
		len += chunk_len;
	store_snapshot_end(snapshot);
	put_task(3, 3, 3, NEW_REV, RUNNING);
	assert_string_equal(cells_text(), "1:r 2:r 3:r");
	assert_int_equal(store_restore(fixture.store, data, len, NULL), 0);
	assert_string_equal(cells_text(), "1:r 2:r");
}

static void the_overview_stays_bounded_in_a_mass_failure(void **state)
{
	(void)state;
	for (unsigned id = 4; id < 1004; id++) {
		put_node(id, "DOWN", "");
		put_object(PB__KIND__KIND_SERVICE, id,
			   sw_asprintf("spec { name: \"s%u\" } job { missed_ms: 1 }", id));
	}
	assert_string_equal(build_reply()->problems[0]->title, "1,000 nodes are down");
	assert_string_equal(fixture.reply->headline, "1,001 things need attention.");
	assert_int_equal(fixture.reply->n_problems, 24);
	assert_int_equal(fixture.reply->n_columns, 8);
	assert_in_range(fixture.reply->n_rows, 2, 60);
}

static void building_a_reply_can_take_several_calls(void **state)
{
	const struct overview_context context = {.now_ms = fixture.now_ms};

	(void)state;
	reopen_overview(NULL, "");
	assert_null(overview_build_reply(fixture.overview, &context, /* max_tasks */ 0));
	assert_string_equal(cells_text(), "1:r 2:r");
}

/* A stack's generation is its version number. */
static void a_fold_shows_a_generation_only_if_it_covers_a_single_stack(void **state)
{
	(void)state;
	for (unsigned id = 1; id <= 61; id++) {
		put_object(PB__KIND__KIND_STACK, id, sw_asprintf("name: s%u generation: 7", id));
		put_object(PB__KIND__KIND_SERVICE, id,
			   sw_asprintf("stack_id: %s spec { name: s%u_web }", sw_id_format(id).text,
				       id));
	}
	/* The first row covers several stacks, and the last row covers only one. */
	assert_int_equal(build_reply()->rows[0]->generation, 0);
	assert_int_equal(fixture.reply->rows[fixture.reply->n_rows - 1]->generation, 7);
}

static void only_changes_are_sent(void **state)
{
	sw_automsg Pb__OverviewReply *previous_reply = take_ptr(&fixture.reply);

	(void)state;
	put_node(3, "READY", "availability: PAUSE");
	build_reply();
	overview_drop_unchanged(fixture.reply, previous_reply);
	assert_int_equal(fixture.reply->n_rows, 0);
	assert_int_equal(fixture.reply->n_columns, 1);
	assert_int_equal(fixture.reply->n_column_keys, 3);
	/* A new column is always sent, since the previous reply has nothing to compare it with. */
	put_node(4, "READY", "");
	build_reply();
	overview_drop_unchanged(fixture.reply, previous_reply);
	assert_int_equal(fixture.reply->n_columns, 2);
}

/* Returns the details of the only problem, followed by the command that it suggests. */
static const char *details_text(void)
{
	const Pb__Problem *problem;

	assert_int_equal(build_reply()->n_problems, 1);
	problem = fixture.reply->problems[0];
	for (size_t i = 0; i < problem->n_details; i++)
		sw_buf_addf(&fixture.text, "%s ", problem->details[i]);
	sw_buf_add_str(&fixture.text, problem->command);
	return sw_buf_str(&fixture.text);
}

static void only_tasks_that_need_replacing_are_counted_when_a_node_is_down(void **state)
{
	(void)state;
	put_task(3, 2, 3, NEW_REV, "desired: TASK_SHUTDOWN state: TASK_RUNNING");
	put_task(4, 0, 3, NEW_REV, RUNNING);
	put_task(5, 3, 3, NEW_REV, "desired: TASK_REMOVE state: TASK_RUNNING");
	put_task(2, 2, 2, NEW_REV, RUNNING);
	put_task(6, 4, 3, NEW_REV, RUNNING);
	put_node(3, "DOWN", "");
	/* Tasks 3 and 6 need replacing, and only task 3 has been replaced. */
	assert_non_null(strstr(details_text(), ": 1 of 2."));
}

static void at_most_five_down_nodes_are_listed_by_name(void **state)
{
	(void)state;
	for (unsigned id = 2; id <= 6; id++)
		put_node(id, "DOWN", "");
	assert_string_equal(details_text(), "n2, n3, n4, n5, n6 swarmctl node ls");
	put_node(7, "DOWN", "");
	assert_string_equal(details_text(), "n2, n3, n4, n5, n6 and others swarmctl node ls");
}

static void a_problem_on_a_ready_node_does_not_mention_lost_tasks(void **state)
{
	sw_autofree char *expected =
		sw_asprintf("Disk full. swarmctl explain %s", sw_id_format(2).text);

	(void)state;
	put_object(PB__KIND__KIND_NODE, 2,
		   sw_strdup("state: NODE_READY spec { } description { problem: \"disk full\" }"));
	assert_string_equal(details_text(), expected);
}

static void a_missing_leader_is_a_problem_even_if_all_managers_answer(void **state)
{
	(void)state;
	fixture.managers[0].leader = false;
	assert_string_equal(problems_text(), "No leader: nothing can be changed now");
	assert_int_equal(fixture.reply->problems[0]->n_details, 1);
	fixture.managers[0].leader = true;
	fixture.managers[1].reachable = fixture.managers[2].reachable = false;
	assert_string_equal(problems_text(), "2 of 3 managers are unreachable");
	assert_string_equal(fixture.reply->problems[0]->details[0], "No answer from n2, n3.");
}

static void a_single_restart_is_reported_in_the_singular(void **state)
{
	(void)state;
	put_task(2, 2, 2, NEW_REV, FAILED "attempt: 1");
	fixture.now_ms += 10000;
	assert_string_equal(details_text(),
			    "1 restart so far. 1 of 2 tasks is running. swarmctl service logs web");
}

static void a_task_that_fails_its_health_check_is_not_said_to_be_down(void **state)
{
	(void)state;
	put_task(2, 2, 2, NEW_REV,
		 "desired: TASK_RUNNING state: TASK_STARTING health: HEALTH_UNHEALTHY "
		 "reason: REASON_LEFT_UNHEALTHY message: \"its check fails\"");
	fixture.now_ms += 10000;
	assert_string_equal(details_text(),
			    "Its check fails. 1 of 2 tasks is healthy. swarmctl service logs web");
}

/* `exit_age_ms` is negative if the node's clock is ahead. */
static void put_task_awaiting_restart(int64_t exit_age_ms, const char *delay)
{
	sw_autofree char *fields =
		sw_asprintf("desired: TASK_RUNNING state: TASK_RUNNING restarting: true restarts: "
			    "8 last_exit_ms: %lld "
			    "message: \"non-zero exit (1); restart 8 has a delay of %s s\"",
			    (long long)(fixture.now_ms - exit_age_ms), delay);

	put_task(2, 2, 2, NEW_REV, fields);
}

static void a_crash_loop_says_when_the_next_try_is(void **state)
{
	static const struct {
		int64_t exit_age_ms;
		const char *delay, *next_try;
	} cases[] = {
		{0, "131.7", "in 2 minutes"},
		{90000, "131.7", "in 40 s"},
		{140000, "131.7", "due now"},
		{-3600000, "5.0", "in 5 s"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_autofree char *expected = sw_asprintf(
			"8 restarts so far: non-zero exit (1). The next try is %s. 1 of 2 tasks is "
			"running. swarmctl service logs web",
			cases[i].next_try);

		put_task_awaiting_restart(cases[i].exit_age_ms, cases[i].delay);
		assert_string_equal(details_text(), expected);
	}
}

/* The fixture has no scheduler, so the overview cannot work out why a task does not fit. */
static void waiting_tasks_show_their_own_message_if_there_is_no_scheduler(void **state)
{
	(void)state;
	for (unsigned id = 1; id <= 2; id++)
		put_task(id, id, 0, NEW_REV,
			 "desired: TASK_RUNNING state: TASK_PENDING message: \"no suitable node\"");
	fixture.now_ms += 10000;
	assert_string_equal(details_text(),
			    "No suitable node. 0 of 2 tasks are running. swarmctl explain web");
	assert_string_equal(problems_text(), "web has no suitable node for 2 tasks");
}

static void a_wait_for_data_offers_its_ways_on_as_choices(void **state)
{
	(void)state;
	put_task(2, 2, 0, NEW_REV,
		 "desired: TASK_RUNNING state: TASK_PENDING message: \"its volume was on a node "
		 "that "
		 "has been removed. If that host has joined again, run: swarmctl volume adopt db "
		 "n1. "
		 "To continue from a backup, run: swarmctl volume restore 'shop:./a. b'. To start "
		 "with "
		 "an empty volume elsewhere, run: swarmctl volume forget db\"");
	fixture.now_ms += 10000;
	const Pb__Problem *p = build_reply()->problems[0];

	assert_int_equal(p->n_choices, 2);
	assert_string_equal(p->choices[0]->label, "To continue from a backup");
	assert_string_equal(p->choices[0]->command, "swarmctl volume restore 'shop:./a. b'");
	assert_string_equal(p->choices[1]->label, "To start with an empty volume elsewhere");
	assert_string_equal(p->choices[1]->command, "swarmctl volume forget db");
	assert_string_equal(
		details_text(),
		"Its volume was on a node that has been removed. If that host has joined "
		"again, run: swarmctl volume adopt db n1. 1 of 2 tasks is running. "
		"swarmctl explain web");
}

static void a_problem_states_its_cause_and_suggests_a_command(void **state)
{
	(void)state;
	put_task(2, 2, 2, NEW_REV,
		 "desired: TASK_SHUTDOWN state: TASK_REJECTED message: \"no image\"");
	fixture.now_ms += 10000;
	assert_string_equal(details_text(),
			    "No image. 1 of 2 tasks is running. swarmctl explain web");
	put_task(2, 2, 2, NEW_REV, FAILED "attempt: 2 restarts: 1 message: \"exit 1\"");
	assert_string_equal(
		details_text(),
		"3 restarts so far: exit 1. 1 of 2 tasks is running. swarmctl service logs web");
	put_web("", "update { state: ROLLBACK_PAUSED } prev_spec { }");
	assert_string_equal(details_text(), "1 of 2 tasks is running. swarmctl explain web");
	put_web("", "removing: true");
	assert_string_equal(problems_text(), "");
}

static void only_failures_of_tasks_that_are_still_needed_are_shown(void **state)
{
	static const char job_mode[] = "mode: REPLICATED_JOB",
			  active_run[] = "job { history { number: 2 revision_id: 2 } }";
	static const struct {
		const char *spec, *service, *node, *task;
		bool is_shown;
	} rows[] = {
		{"", "", "", FAILED, true},
		{"", "", "", FAILED "revision_id: 1", false},
		{"", "", "", FAILED "desired: TASK_REMOVE", false},
		{"", "", "", FAILED "state: TASK_REJECTED", true},
		{"", "", "", RUNNING "restarting: true", true},
		{job_mode, active_run, "", FAILED "job_run: 2", true},
		{job_mode, active_run, "", FAILED "job_run: 1", false},
		{job_mode, "job { history { number: 2 revision_id: 2 state: JOB_SUCCEEDED } }", "",
		 FAILED "job_run: 2", false},
		/* "-slot" clears the slot field, because global tasks have no slot. */
		{"mode: GLOBAL", "", "", FAILED "-slot", true},
		{"mode: GLOBAL", "", "availability: PAUSE", FAILED "-slot", false},
		{"", "", "availability: PAUSE", FAILED, true},
		{"", "removing: true", "", FAILED, false},
		{"", "one_off: true", "", FAILED, false},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		put_web(rows[i].spec, rows[i].service);
		put_node(2, "READY", rows[i].node);
		put_task(2, 2, 2, NEW_REV, rows[i].task);
		if ((build_reply()->n_rows > 0 && strchr(cells_text(), 'f') != NULL) !=
		    rows[i].is_shown)
			fail_msg("row %zu: %s", i, sw_buf_str(&fixture.text));
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_failure_is_shown_until_its_slot_recovers),
		TEST(a_paused_update_shows_the_tasks_of_both_revisions),
		TEST(a_task_is_shown_as_starting_unless_it_is_pending_with_a_message),
		TEST(a_task_is_shown_as_failing_while_it_restarts_but_not_while_it_prepares),
		TEST(the_desired_count_equals_the_running_count_during_a_removal),
		TEST(a_global_task_on_a_removed_node_is_not_a_failure),
		TEST(a_row_shows_the_state_of_its_service),
		TEST(lost_tasks_are_shown_for_ten_minutes),
		TEST(a_job_that_never_missed_a_run_is_not_a_problem),
		TEST(the_headline_counts_tasks_or_problems),
		TEST(problems_about_past_events_expire_after_an_hour),
		TEST(a_task_that_makes_no_progress_toward_starting_is_a_problem),
		TEST(problems_are_sorted_by_urgency),
		TEST(healthy_nodes_are_folded),
		TEST(nodes_are_folded_only_if_they_outnumber_the_columns),
		TEST(each_group_gets_its_own_column_if_there_is_room),
		TEST(nodes_without_zones_are_grouped_by_name_prefix),
		TEST(changing_the_zone_of_a_node_moves_its_column),
		TEST(an_expanded_range_hides_other_nodes_but_a_reversed_range_is_ignored),
		TEST(the_requested_number_of_rows_is_limited),
		TEST(services_outside_the_expanded_range_still_reserve_resources),
		TEST(restoring_a_snapshot_replaces_the_counts),
		TEST(the_overview_stays_bounded_in_a_mass_failure),
		TEST(building_a_reply_can_take_several_calls),
		TEST(a_fold_shows_a_generation_only_if_it_covers_a_single_stack),
		TEST(only_changes_are_sent),
		TEST(only_tasks_that_need_replacing_are_counted_when_a_node_is_down),
		TEST(at_most_five_down_nodes_are_listed_by_name),
		TEST(a_problem_on_a_ready_node_does_not_mention_lost_tasks),
		TEST(a_missing_leader_is_a_problem_even_if_all_managers_answer),
		TEST(a_single_restart_is_reported_in_the_singular),
		TEST(a_task_that_fails_its_health_check_is_not_said_to_be_down),
		TEST(a_crash_loop_says_when_the_next_try_is),
		TEST(waiting_tasks_show_their_own_message_if_there_is_no_scheduler),
		TEST(a_wait_for_data_offers_its_ways_on_as_choices),
		TEST(a_problem_states_its_cause_and_suggests_a_command),
		TEST(only_failures_of_tasks_that_are_still_needed_are_shown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
