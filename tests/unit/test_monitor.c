// links: monitor
// with: lib/msg_text.c
/*
 * Tests the metrics that describe a cluster's state, and the events that are sent to webhooks. A
 * webhook's `events` field is a filter: it names the events to send. Each delivery carries a list
 * of events and a text summary with one line per event.
 */
#include "base/json.h"
#include "base/metrics.h"
#include "base/str.h"
#include "manager/monitor/cluster_metrics.h"
#include "manager/monitor/payload.h"
#include "manager/store/events.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static struct store *store;
static struct sw_rand rng;
static struct sw_buf output = SW_BUF_INIT(1 << 20); /* the text that expect_line checks */

static int setup(void **state)
{
	(void)state;
	store = store_new();
	sw_rand_init(&rng, 1);
	sw_buf_reset(&output);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	store_free(store);
	return 0;
}

static void commit(struct store_tx *tx)
{
	sw_autofree uint8_t *p = NULL;
	size_t n = store_tx_pack(tx, &p);

	assert_int_equal(store_apply(store, store_applied_index(store) + 1, p, n, NULL), 0);
	store_tx_free(tx);
}

/* Stores an object. IDs are assigned in order from 1, and every task belongs to service 1. */
static void add_object(Pb__Kind kind, const char *fields)
{
	struct store_object *object = msg_text_read(store_kinds[kind].descriptor, fields);
	struct store_tx *tx = store_tx_new(store, 1);

	object->id = store_applied_index(store) + 1;
	if (kind == PB__KIND__KIND_TASK)
		((Pb__Task *)object)->service_id = 1;
	store_tx_create(tx, kind, object);
	commit(tx);
}

static void expect_line(const char *line)
{
	sw_autofree char *delimited = sw_asprintf("\n%s\n", line);

	if (strstr(sw_buf_str(&output), delimited) == NULL)
		fail_msg("missing line: %s", line);
}

static void labels_are_escaped_and_buckets_are_cumulative(void **state)
{
	struct sw_histogram h = {0};

	(void)state;
	sw_metric_add(sw_metric_begin(&output, "m", "gauge", "M."), 1798000000.5, "a", "\"\\\n",
		      NULL);
	expect_line("m{a=\"\\\"\\\\\\n\"} 1798000000.5");
	sw_histogram_observe(&h, 0.25);
	sw_histogram_observe(&h, 11);
	sw_histogram_write(&h, &output, "h", "H.");
	expect_line("h_bucket{le=\"0.1\"} 0\nh_bucket{le=\"0.25\"} 1");
	expect_line("h_bucket{le=\"10\"} 1\nh_bucket{le=\"+Inf\"} 2\nh_sum 11.25\nh_count 2");
}

static void metrics_reflect_the_cluster_state(void **state)
{
	sw_auto(cluster_metrics) struct cluster_metrics cluster_metrics = {0};
	struct store_change change = {.kind = PB__KIND__KIND_TASK};

	(void)state;
	add_object(PB__KIND__KIND_SERVICE,
		   "spec { name: \"web\" replicas: 3 } update { state: UPDATE_PAUSED }");
	add_object(PB__KIND__KIND_TASK, "desired: TASK_RUNNING state: TASK_RUNNING");
	add_object(PB__KIND__KIND_TASK, "desired: TASK_SHUTDOWN state: TASK_FAILED restarts: 2");
	add_object(PB__KIND__KIND_TASK,
		   "desired: TASK_RUNNING state: TASK_RUNNING restarting: true");
	add_object(PB__KIND__KIND_TASK, "desired: TASK_SHUTDOWN state: TASK_RUNNING");
	add_object(PB__KIND__KIND_TASK,
		   "desired: TASK_RUNNING state: TASK_PENDING message: \"no suitable node\" "
		   "reason: REASON_NO_NODE refused_by: platform");
	add_object(PB__KIND__KIND_SERVICE, "spec { name: \"once\" } one_off: true");
	add_object(PB__KIND__KIND_NODE, "spec { role: MANAGER } state: NODE_DOWN");
	change.old = store_get(store, PB__KIND__KIND_TASK, 2);
	change.new = store_get(store, PB__KIND__KIND_TASK, 3);
	cluster_metrics_on_change(&cluster_metrics, &change);
	change.old = change.new;
	cluster_metrics_on_change(&cluster_metrics, &change);
	cluster_metrics_write(&cluster_metrics, store, &output);
	expect_line("swarm_manager_nodes{state=\"down\"} 1");
	expect_line("swarm_manager_tasks_total{state=\"running\"} 3");
	expect_line("swarm_service_replicas{service=\"web\",kind=\"desired\"} 3");
	expect_line("swarm_service_replicas{service=\"web\",kind=\"running\"} 1");
	expect_line("swarm_service_update_paused{service=\"web\"} 1");
	expect_line("swarm_tasks_blocked{reason=\"platform\"} 1");
	expect_line("swarm_task_failures_total{service=\"web\",reason=\"failed\"} 1");
	expect_line("swarm_task_failures_total{service=\"web\",reason=\"restarted\"} 2");
	assert_null(strstr(output.data, "once"));
}

static void failure_counts_are_kept_until_their_service_is_removed(void **state)
{
	static const char expected[] =
		"swarm_task_failures_total{service=\"web\",reason=\"restarted\"} 3";
	sw_auto(cluster_metrics) struct cluster_metrics cluster_metrics = {0};
	Pb__Task before = {.service_id = 1, .restarts = 2},
		 after = {.service_id = 1, .restarts = 5};
	const struct store_object *fewer_restarts = (void *)&before,
				  *more_restarts = (void *)&after;
	const struct store_change changes[] = {
		{.kind = PB__KIND__KIND_TASK, .id = 1, .old = fewer_restarts, .new = more_restarts},
		/* The remaining changes do not affect the count. */
		{.kind = PB__KIND__KIND_TASK, .id = 1, .old = more_restarts, .new = fewer_restarts},
		{.kind = PB__KIND__KIND_TASK, .id = 1, .old = more_restarts},
		{.kind = PB__KIND__KIND_SERVICE,
		 .id = 1,
		 .old = fewer_restarts,
		 .new = more_restarts},
	};

	(void)state;
	add_object(PB__KIND__KIND_SERVICE, "spec { name: \"web\" }");
	for (size_t i = 0; i < SW_COUNT(changes); i++) {
		cluster_metrics_on_change(&cluster_metrics, &changes[i]);
		sw_buf_reset(&output);
		cluster_metrics_write(&cluster_metrics, store, &output);
		expect_line(expected);
	}
	cluster_metrics_on_change(
		&cluster_metrics,
		&(struct store_change){.kind = PB__KIND__KIND_SERVICE,
				       .id = 1,
				       .old = store_get(store, PB__KIND__KIND_SERVICE, 1)});
	cluster_metrics_write(&cluster_metrics, store, &output);
	expect_line("swarm_task_failures_total{service=\"web\",reason=\"restarted\"} 0");
}

/* Adds `count` copies of `e` in one Raft log entry. An entry's events are delivered together. */
static void add_events(int64_t now_ms, size_t count, struct event e)
{
	struct store_tx *tx = store_tx_new(store, now_ms);

	while (count-- > 0)
		events_add(tx, &rng, &e);
	commit(tx);
}

/*
 * Simulates the next delivery to the webhook. Returns the number of events delivered, and leaves
 * their summary in `output`.
 */
static size_t deliver(Pb__Webhook *webhook)
{
	uint64_t index;
	sw_autofree char *body = payload_build_next(store, webhook, &index);
	sw_autojson json_t *j = NULL;

	if (body == NULL)
		return 0;
	j = json_loads(body, 0, NULL);
	webhook->delivered_index = index;
	sw_buf_reset(&output);
	sw_buf_add_str(&output, json_string_value(json_object_get(j, "text")));
	return json_array_size(json_object_get(j, "events"));
}

static void selected_events_are_sent_once_even_if_the_clock_goes_back(void **state)
{
	sw_automsg Pb__Webhook *webhook =
		msg_text_read(&pb__webhook__descriptor, "events: \"node.down\" events: \"task\"");

	(void)state;
	add_events(9, 1, (struct event){"node", "down", 1, "n1", ""});
	add_events(8, 1, (struct event){"node", "ready", 1, "n1", ""});
	add_events(7, 1, (struct event){"task", "fail", 2, "web.1", "cut \xc3"});
	assert_int_equal(deliver(webhook), 2);
	assert_string_equal(output.data, "node down n1\ntask fail web.1: cut ?\n");
	assert_int_equal(deliver(webhook), 0);
	add_events(6, 1, (struct event){"node", "down", 1, "n1", ""});
	assert_int_equal(deliver(webhook), 1);
}

static void a_filter_matches_whole_words_only(void **state)
{
	sw_automsg Pb__Webhook *webhook =
		msg_text_read(&pb__webhook__descriptor, "events: \"node_down\" events: \"nodes\"");

	(void)state;
	add_events(1, 1, (struct event){"node", "down", 1, "n1", ""});
	assert_int_equal(deliver(webhook), 0);
}

static void every_non_ascii_byte_of_invalid_utf8_is_replaced(void **state)
{
	Pb__Webhook webhook = PB__WEBHOOK__INIT;

	(void)state;
	add_events(1, 1, (struct event){"node", "down", 1, "n1", "\x80~\xff"});
	assert_int_equal(deliver(&webhook), 1);
	assert_string_equal(output.data, "node down n1: ?~?\n");
}

static void a_delivery_is_split_after_a_hundred_events(void **state)
{
	Pb__Webhook webhook = PB__WEBHOOK__INIT;

	(void)state;
	add_events(1, 99, (struct event){"node", "down", 1, "n1", ""});
	for (int i = 2; i <= 3; i++)
		add_events(i, 1, (struct event){"node", "down", 1, "n1", ""});
	assert_int_equal(deliver(&webhook), 100);
	assert_int_equal(deliver(&webhook), 1);
}

static void a_summary_ends_before_the_first_line_that_does_not_fit(void **state)
{
	const struct event short_line = {"node", "down", 1, "node1", ""}; /* 16 bytes */
	const struct event long_line = {"node", "down", 1, "worker-0001",
					"no heartbeat from its agent"}; /* 51 bytes */
	Pb__Webhook webhook = PB__WEBHOOK__INIT;

	(void)state;
	/*
	 * A summary has a size limit, and some of its space is reserved for the closing line "and N
	 * more". Exactly 123 short lines fit in the rest.
	 */
	add_events(1, 123, short_line);
	assert_int_equal(deliver(&webhook), 123);
	assert_int_equal(output.len, 123 * 16);
	add_events(2, 39, long_line);
	add_events(3, 1, short_line);
	assert_int_equal(deliver(&webhook), 40);
	assert_true(sw_ends_with(output.data, "from its agent\nand 2 more\n"));
}

static void a_backlog_is_split_at_log_entry_boundaries(void **state)
{
	Pb__Webhook webhook = PB__WEBHOOK__INIT;

	(void)state;
	for (int i = 1; i <= 3; i++)
		add_events(i, 70, (struct event){"task", "fail", 2, "web.1", "exit status 1"});
	assert_int_equal(deliver(&webhook), 140);
	assert_in_range(output.len, 1, PAYLOAD_MAX_TEXT_BYTES);
	expect_line("and 77 more");
	assert_int_equal(deliver(&webhook), 70);
}

#define ZWSP "\xe2\x80\x8b"

static void what_a_program_prints_is_no_markup_in_chat(void **state)
{
	static const char *const rows[][3] = {
		/* the message, for Slack, for Discord */
		{"<!channel> &", "&lt;!channel&gt; &amp;", "\\<!channel> &"},
		{"@here web@sha256:1", "@" ZWSP "here web@sha256:1", "@" ZWSP "here web@sha256:1"},
		{"<http://x.test|go>", "&lt;http://x.test|go&gt;", "\\<http://x.test\\|go>"},
		{"[go](x)", "[go]" ZWSP "(x)", "\\[go]" ZWSP "(x)"},
		{"`a`\n*b*", "`a` *b*", "\\`a\\` \\*b\\*"},
	};
	Pb__Webhook webhook = PB__WEBHOOK__INIT;
	Pb__Event e = PB__EVENT__INIT;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		e.message = (char *)rows[i][0];
		sw_autofree char *body = payload_build_one(&webhook, &e);
		sw_autofree char *slack = sw_asprintf("  : %s\n", rows[i][1]);
		sw_autofree char *discord = sw_asprintf("  : %s\n", rows[i][2]);
		sw_autojson json_t *j = json_loads(body, 0, NULL);
		const json_t *event = json_array_get(json_object_get(j, "events"), 0);

		assert_string_equal(json_string_value(json_object_get(j, "text")), slack);
		assert_string_equal(json_string_value(json_object_get(j, "content")), discord);
		assert_string_equal(json_string_value(json_object_get(event, "message")),
				    e.message);
		assert_non_null(
			strstr(body, "\"mrkdwn\":false,\"allowed_mentions\":{\"parse\":[]}"));
	}
}

static void misspelled_event_names_are_refused(void **state)
{
	static const char *const invalid_names[] = {"", "nodes", "node.", "task.failed",
						    "task.down"};

	(void)state;
	assert_int_equal(events_validate_name("node", NULL), 0);
	assert_int_equal(events_validate_name("task.fail", NULL), 0);
	for (size_t i = 0; i < SW_COUNT(invalid_names); i++)
		assert_int_equal(events_validate_name(invalid_names[i], NULL), SW_EINVAL);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(labels_are_escaped_and_buckets_are_cumulative),
		TEST(metrics_reflect_the_cluster_state),
		TEST(failure_counts_are_kept_until_their_service_is_removed),
		TEST(selected_events_are_sent_once_even_if_the_clock_goes_back),
		TEST(a_filter_matches_whole_words_only),
		TEST(every_non_ascii_byte_of_invalid_utf8_is_replaced),
		TEST(a_delivery_is_split_after_a_hundred_events),
		TEST(a_summary_ends_before_the_first_line_that_does_not_fit),
		TEST(a_backlog_is_split_at_log_entry_boundaries),
		TEST(what_a_program_prints_is_no_markup_in_chat),
		TEST(misspelled_event_names_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
