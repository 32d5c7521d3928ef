// links: history
// with: lib/msg_text.c
/* Tests how a manager adds up the history that its nodes send: n1, a manager, and n2, a worker. */
#include "base/str.h"
#include "manager/history/marks.h"
#include "manager/history/summary.h"
#include "manager/store/tx.h"
#include "proto/monitor/history_figures.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define MINUTE INT64_C(60000)
#define DAY    (1440 * MINUTE)
#define SINCE  (100 * DAY) /* 8640000000 */
#define NOW    (SINCE + 60 * MINUTE)
#define ALL    "recorded: 0 recorded: 1 recorded: 2 weights: 1 weights: 1 weights: 1 "

static struct store *store;
static struct summary *summary;
static Pb__HistoryReply *reply;
static struct sw_buf text;

static void put(Pb__Kind kind, uint64_t id, int64_t now_ms, const char *fields)
{
	struct store_object *object = msg_text_read(store_kinds[kind].descriptor, fields);
	struct store_tx *tx = store_tx_new(store, now_ms);
	sw_autofree uint8_t *packed = NULL;
	size_t n;

	object->id = id;
	store_tx_create(tx, kind, object);
	n = store_tx_pack(tx, &packed);
	store_tx_free(tx);
	assert_int_equal(store_apply(store, store_applied_index(store) + 1, packed, n, NULL), 0);
}

static int setup(void **state)
{
	(void)state;
	store = store_new();
	text = (struct sw_buf)SW_BUF_INIT(1 << 20);
	put(PB__KIND__KIND_NODE, 1, DAY, "spec { role: MANAGER } description { hostname: n1 }");
	put(PB__KIND__KIND_NODE, 2, DAY, "spec { role: WORKER } description { hostname: n2 }");
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	msg_free((ProtobufCMessage *)take_ptr(&reply));
	store_free(store);
	sw_buf_fini(&text);
	return 0;
}

/* Begins a request for three steps of a minute. */
static void ask(Pb__HistoryKind kind)
{
	const Pb__HistoryRequest r = {
		.kind = kind, .since_ms = SINCE, .until_ms = SINCE + 3 * MINUTE};

	assert_int_equal(summary_new(store, &r, NOW, &summary, NULL), 0);
}

/* With a `name`, the answer gets a row for one step, all of whose figures are `value`. */
static void answer(uint64_t node_id, const char *fields, const char *name, uint32_t step,
		   uint64_t value)
{
	sw_automsg Pb__NodeHistory *h = msg_text_read(&pb__node_history__descriptor, fields);

	if (name != NULL) {
		Pb__HistoryRow *row = history_row_new(summary_request(summary)->kind, name);

		row->steps = sw_memdup(&step, sizeof step);
		row->n_steps = 1;
		for (size_t i = 0; i < row->n_values; i++)
			row->values[i] = value;
		msg_add(&h->rows, &h->n_rows, row);
	}
	summary_add_node(summary, node_id, h, NULL);
}

/* Returns each subject with one metric as STEP=VALUE and its marks, and then the notices. */
static const char *finish(const char *metric)
{
	msg_cleanup(&reply);
	summary_finish(summary, reply = msg_new(&pb__history_reply__descriptor));
	sw_buf_reset(&text);
	for (size_t i = 0; i < reply->n_histories; i++) {
		const Pb__History *h = reply->histories[i];

		sw_buf_addf(&text, "%s:", h->name);
		for (size_t k = 0; k < h->n_series; k++)
			for (size_t n = 0;
			     sw_streq(h->series[k]->metric, metric) && n < h->series[k]->n_steps;
			     n++)
				sw_buf_addf(&text, " %u=%llu", h->series[k]->steps[n],
					    (unsigned long long)h->series[k]->values[n]);
		for (size_t k = 0; k < h->n_marks; k++)
			sw_buf_addf(&text, " [%s%s]", h->marks[k]->text,
				    h->marks[k]->end_ms != 0 ? ", over" : "");
		sw_buf_add_str(&text, "; ");
	}
	for (size_t i = 0; i < reply->n_notices; i++)
		sw_buf_add_str(&text, reply->notices[i]);
	return sw_buf_str(&text);
}

static void shares_are_added_and_an_idle_service_is_zero(void **state)
{
	static const char *const expected[][2] = {{"memory", "web: 0=0 1=12 2=0; "},
						  {"task_memory", "web: 0=0 1=7 2=0; "},
						  {"memory_limit", "web: 1=7; "}};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(expected); i++) {
		ask(PB__HISTORY_KIND__HISTORY_SERVICE);
		answer(1, ALL, "web", 1, 5);
		answer(2, ALL, "web", 1, 7);
		assert_string_equal(finish(expected[i][0]), expected[i][1]);
	}
}

/* Answers with one step, in which the node has taken these samples of a service. */
static void answer_samples(uint64_t node_id, const char *name, size_t stack_length,
			   const uint64_t *memory, uint32_t n_samples)
{
	sw_auto(history_table) struct history_table table = {PB__HISTORY_KIND__HISTORY_SERVICE, 1};
	sw_automsg Pb__HistoryRow *row = history_row_new(table.kind, name);
	sw_automsg Pb__NodeHistory *h =
		msg_text_read(&pb__node_history__descriptor, "recorded: 0 weights: 0");

	row->values[SERVICE_STACK_LENGTH] = stack_length;
	for (size_t i = 0; i < n_samples; i++) {
		row->values[SERVICE_MEMORY] = row->values[SERVICE_MEMORY_SUM] = memory[i];
		history_table_add_sample(&table, row, 0, 1);
	}
	h->weights[0] = n_samples;
	history_table_to_rows(&table, h->weights, &h->rows, &h->n_rows);
	summary_add_node(summary, node_id, h, NULL);
}

static void peaks_at_different_times_are_not_added(void **state)
{
	static const struct {
		uint64_t on_n1[4], on_n2[4];
		uint32_t n_samples_of_n2;
		uint64_t expected;
	} cases[] = {{{0, 0, 20, 23}, {18, 18, 0, 0}, 4, 23},      /* the task has moved */
		     {{0, 0, 20, 23}, {18, 18}, 2, 23},            /* because n2 went down */
		     {{20, 20, 20, 20}, {18, 18, 18, 18}, 4, 38}}; /* two tasks */

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		ask(PB__HISTORY_KIND__HISTORY_SERVICE);
		answer_samples(1, "web", 0, cases[i].on_n1, 4);
		answer_samples(2, "web", 0, cases[i].on_n2, cases[i].n_samples_of_n2);
		finish("");
		assert_int_equal(reply->histories[0]->series[SERVICE_MEMORY]->values[0],
				 cases[i].expected);
	}
}

static void a_service_has_its_stack_also_when_it_is_gone(void **state)
{
	static const char *const stacks[] = {"", "p_st", "p", "p_st", "p", ""};

	(void)state;
	put(PB__KIND__KIND_SERVICE, 1, DAY,
	    "spec { name: p_st_c labels { key: com.docker.stack.namespace value: p } }");
	put(PB__KIND__KIND_EVENT, 1, SINCE, "kind: stack action: remove name: p_st");
	put(PB__KIND__KIND_EVENT, 2, SINCE, "kind: stack action: create name: p");
	put(PB__KIND__KIND_EVENT, 3, SINCE, "kind: service action: remove name: p_st_b");
	put(PB__KIND__KIND_EVENT, 4, SINCE, "kind: service action: create name: p_st_c");
	ask(PB__HISTORY_KIND__HISTORY_SERVICE);
	answer_samples(1, "p_alone", 0, &(uint64_t){1}, 1);
	answer_samples(1, "p_st_d", 4, &(uint64_t){1}, 1);
	answer_samples(1, "p_st_e", 1, &(uint64_t){1}, 1);
	answer_samples(1, "p_wrong", 99, &(uint64_t){1}, 1);
	finish("");
	assert_int_equal(reply->n_histories, SW_COUNT(stacks));
	for (size_t i = 0; i < SW_COUNT(stacks); i++)
		assert_string_equal(reply->histories[i]->stack, stacks[i]);
}

static void a_rollback_is_marked_as_such(void **state)
{
	(void)state;
	put(PB__KIND__KIND_EVENT, 1, SINCE, "kind: service action: update name: web actor: ann");
	put(PB__KIND__KIND_EVENT, 2, SINCE + 1,
	    "kind: service action: update name: web "
	    "attributes { key: updatestate.new value: rollback_started }");
	ask(PB__HISTORY_KIND__HISTORY_SERVICE);
	assert_string_equal(finish(""), "web: [web was updated by ann] [web was rolled back]; ");
}

static void nothing_is_zero_while_a_node_is_missing(void **state)
{
	(void)state;
	ask(PB__HISTORY_KIND__HISTORY_SERVICE);
	answer(1, ALL, "web", 1, 5);
	answer(2, "recorded: 0 weights: 1", NULL, 0, 0);
	assert_string_equal(finish("cpu"),
			    "web: 0=0 1=5; n2 recorded nothing during a part of this time");
	ask(PB__HISTORY_KIND__HISTORY_SERVICE);
	answer(1, ALL, "web", 1, 5);
	summary_add_node(summary, 2, NULL, "is down");
	assert_string_equal(finish("cpu"), "web: 1=5; n2 is down");
	/* A node is not missed before it has joined. */
	put(PB__KIND__KIND_NODE, 3, NOW, "spec {} description { hostname: n3 }");
	ask(PB__HISTORY_KIND__HISTORY_SERVICE);
	answer(1, ALL, "web", 1, 5);
	answer(3, "", NULL, 0, 0);
	assert_string_equal(finish("cpu"), "web: 0=0 1=5 2=0; ");
}

static void a_malformed_answer_is_left_out(void **state)
{
	static const char *const answers[] = {"recorded: 3 weights: 1", "recorded: 0",
					      "rows { name: a steps: 0 values: 1 }",
					      "rows { kind: HISTORY_ROUTE name: a }"};

	(void)state;
	for (size_t i = 0; i <= SW_COUNT(answers); i++) {
		ask(PB__HISTORY_KIND__HISTORY_SERVICE);
		answer(2, i < SW_COUNT(answers) ? answers[i] : ALL, "web",
		       i < SW_COUNT(answers) ? 0 : 3, 1);
		assert_string_equal(finish("cpu"), "n2 has sent a malformed answer");
	}
}

static void a_node_speaks_only_for_itself(void **state)
{
	(void)state;
	ask(PB__HISTORY_KIND__HISTORY_NODE);
	answer(2,
	       ALL
	       "marks { subject_kind: HISTORY_NODE subject: n1 mark { kind: alert time_ms: 1 } }",
	       "n1", 0, UINT64_MAX);
	assert_string_equal(finish("cpu"), "n2: 0=562949953421311; ");
	ask(PB__HISTORY_KIND__HISTORY_SERVICE);
	answer(2,
	       ALL "marks { subject: web } marks { subject: web key: 0000000000001 mark { kind: "
		   "deploy time_ms: 1 text: fake } } "
		   "marks { subject: web count: 3 mark { kind: exit time_ms: 1 text: died } }",
	       NULL, 0, 0);
	assert_string_equal(finish(""), "web: [died, on n2 (3 such exits in 10 minutes)]; ");
}

static void too_many_subjects_are_cut(void **state)
{
	(void)state;
	ask(PB__HISTORY_KIND__HISTORY_SERVICE);
	for (int i = 1999; i >= 1000; i--) {
		sw_autofree char *name = sw_asprintf("s%d", i);

		answer(1, ALL, name, 0, 1);
	}
	assert_true(sw_ends_with(
		finish(""), "s1499:; there are too many to show them all: ask for some by name"));
	assert_int_equal(reply->n_histories, HISTORY_SUBJECTS_MAX);
}

static void deploys_and_alerts_are_marked_once_also_on_routes(void **state)
{
	sw_automsg Pb__NodeHistory *kept = msg_new(&pb__node_history__descriptor);
	sw_automsg Pb__KeptMarks *marks = NULL;

	(void)state;
	put(PB__KIND__KIND_SERVICE, 1, DAY, "spec { name: web }");
	put(PB__KIND__KIND_HTTP_SITE, 1, DAY, "rules { host: \"a.test\" }");
	put(PB__KIND__KIND_EVENT, 1, SINCE,
	    "kind: service action: update name: web actor: ann "
	    "attributes { key: \"image.new\" value: \"web:2@sha256:00\" }");
	put(PB__KIND__KIND_EVENT, 2, SINCE + 1,
	    "kind: service action: update name: web message: UPDATE_COMPLETED");
	put(PB__KIND__KIND_EVENT, 3, SINCE + 9,
	    "kind: alert action: end name: hot "
	    "attributes { key: service value: web } attributes { key: begin_ms value: "
	    "\"8640000002\" }");
	put(PB__KIND__KIND_ALERT, 9, SINCE + 3,
	    "problem { title: fat name: web service_id: 0000000000001 }");
	marks = marks_from_store(store, 0);
	kept->marks = take_ptr(&marks->marks);
	kept->n_marks = marks->n_marks;
	marks->n_marks = 0;
	ask(PB__HISTORY_KIND__HISTORY_ROUTE);
	summary_add_node(summary, 1, kept, NULL);
	answer(2, ALL, "a.test", 1, 1);
	assert_non_null(sw_skip_prefix(
		finish("latency_p95"),
		"a.test: 1=10000000 [web was updated by ann, image web:2] [hot, over] [fat]; "));
	assert_string_equal(reply->histories[0]->service, "web");
}

static void steps_fit_the_span(void **state)
{
	static const struct {
		int64_t ago_ms, step_ms;
		uint32_t max_steps, n_steps;
		bool coarse;
	} cases[] = {{5 * MINUTE + 1, MINUTE, 0, 6, false},
		     {2 * DAY, 8 * MINUTE, 0, 360, false},
		     {2 * DAY, 2 * MINUTE, UINT32_MAX, 1440, false},
		     {3 * DAY, 30 * MINUTE, 0, 144, true},
		     {30 * DAY, 30 * DAY, 1, 1, true},
		     {90 * DAY, 30 * DAY, 1, 1, true}};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		const Pb__HistoryRequest r = {.since_ms = NOW - cases[i].ago_ms,
					      .max_steps = cases[i].max_steps};

		assert_int_equal(summary_new(store, &r, NOW, &summary, NULL), 0);
		assert_int_equal(summary_request(summary)->coarse, cases[i].coarse);
		assert_string_equal(finish(""),
				    cases[i].ago_ms > 30 * DAY
					    ? "history covers 30 days: the span begins there"
					    : "");
		assert_int_equal(reply->step_ms, cases[i].step_ms);
		assert_int_equal(reply->n_steps, cases[i].n_steps);
	}
}

static void a_bad_request_is_refused(void **state)
{
	static const struct {
		Pb__HistoryRequest request;
		const char *message;
	} cases[] = {
		{{.kind = 3}, "history is recorded for services, routes and nodes"},
		{{.n_names = 501}, "expected at most 500 names, found 501"},
		{{.until_ms = INT64_MIN}, "history covers 30 days: choose a later time"},
		{{.since_ms = INT64_MAX}, "the span must begin in the past, and before it ends"},
	};
	struct sw_error err;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		assert_int_equal(summary_new(store, &cases[i].request, NOW, &summary, &err),
				 SW_EINVAL);
		assert_string_equal(err.msg, cases[i].message);
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(shares_are_added_and_an_idle_service_is_zero),
		TEST(peaks_at_different_times_are_not_added),
		TEST(a_service_has_its_stack_also_when_it_is_gone),
		TEST(a_rollback_is_marked_as_such),
		TEST(nothing_is_zero_while_a_node_is_missing),
		TEST(a_malformed_answer_is_left_out),
		TEST(a_node_speaks_only_for_itself),
		TEST(too_many_subjects_are_cut),
		TEST(deploys_and_alerts_are_marked_once_also_on_routes),
		TEST(steps_fit_the_span),
		TEST(a_bad_request_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
