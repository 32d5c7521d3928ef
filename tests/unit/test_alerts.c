// links: overview
// with: lib/msg_text.c
/* Tests which events follow from the overview's problems as they come, change and go. */
#include "base/id.h"
#include "base/str.h"
#include "manager/overview/alerts.h"
#include "manager/overview/overview.h"
#include "manager/store/events.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static struct {
	struct store *store;
	struct overview *overview;
	struct alert_candidates candidates;
	struct sw_rand rand;
	struct sw_buf text;
	struct sw_trouble leader_trouble;
	size_t max_problems;
	int64_t now_ms;
} f;

static void commit(struct store_tx *owned_tx)
{
	sw_autofree uint8_t *packed = NULL;
	size_t n = store_tx_pack(owned_tx, &packed);

	store_tx_free(owned_tx);
	assert_int_equal(store_apply(f.store, store_applied_index(f.store) + 1, packed, n, NULL),
			 0);
}

/* Creates or replaces an object. */
static void put(Pb__Kind kind, uint64_t id, char *owned_text)
{
	struct store_object *object = msg_text_read(store_kinds[kind].descriptor, owned_text);
	struct store_tx *tx = store_tx_new(f.store, f.now_ms);

	store_tx_remove(tx, kind, object->id = id);
	commit(tx);
	tx = store_tx_new(f.store, f.now_ms);
	store_tx_create(tx, kind, object);
	commit(tx);
	free(owned_text);
}

static void put_node(unsigned id, const char *state, const char *description)
{
	put(PB__KIND__KIND_NODE, id,
	    sw_asprintf("state: NODE_%s spec {} description { hostname: n%u %s }", state, id,
			description));
}

static void put_task(const char *fields)
{
	struct sw_id_text one = sw_id_format(1);

	put(PB__KIND__KIND_TASK, 1,
	    sw_asprintf("service_id: %s revision_id: %s node_id: %s slot: 1 desired: TASK_RUNNING "
			"state: TASK_RUNNING %s",
			one.text, one.text, one.text, fields));
}

static Pb__OverviewReply *build_reply(bool as_leader)
{
	Pb__ManagerStatus leader = {.node_id = 1, .leader = true, .reachable = true};
	const struct overview_context context = {f.now_ms,
						 &leader,
						 1,
						 .max_problems = f.max_problems,
						 .troubles = as_leader ? &f.leader_trouble : NULL,
						 .n_troubles =
							 as_leader && f.leader_trouble.phrase};

	return overview_build_reply(f.overview, &context, SIZE_MAX);
}

/* Runs a round every second, and returns the events that they have added. */
static const char *pass(int seconds)
{
	sw_buf_reset(&f.text);
	while (seconds-- > 0) {
		struct store_tx *tx = store_tx_new(f.store, f.now_ms += 1000);
		sw_automsg Pb__OverviewReply *reply = build_reply(true);
		const struct store_object *o;
		uint64_t id;

		alerts_update(&f.candidates, reply, (uint64_t)f.now_ms, tx, &f.rand);
		for (struct store_iter it = {0};
		     store_tx_next_changed_object(tx, PB__KIND__KIND_EVENT, &it, &id, &o);)
			sw_buf_addf(&f.text, "%s %s: %s\n", ((const Pb__Event *)o)->action,
				    ((const Pb__Event *)o)->name, ((const Pb__Event *)o)->message);
		commit(tx);
	}
	return sw_buf_str(&f.text);
}

static int setup(void **state)
{
	Pb__OverviewRequest request = PB__OVERVIEW_REQUEST__INIT;
	struct sw_id_text one = sw_id_format(1);

	(void)state;
	f = (typeof(f)){store_new(), .text = SW_BUF_INIT(1 << 20), .now_ms = 1000000000};
	sw_rand_init(&f.rand, 1);
	f.overview = overview_new(f.store, &request);
	for (unsigned id = 1; id <= 3; id++)
		put_node(id, "READY", "");
	put(PB__KIND__KIND_SERVICE, 1,
	    sw_asprintf("revision_id: %s spec { name: web replicas: 1 }", one.text));
	put(PB__KIND__KIND_REVISION, 1, sw_asprintf("service_id: %s", one.text));
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	alert_candidates_clear(&f.candidates);
	overview_free(f.overview);
	store_free(f.store);
	sw_buf_fini(&f.text);
	return 0;
}

static void an_alert_begins_changes_and_ends(void **state)
{
	(void)state;
	put_node(2, "DOWN", "");
	assert_string_equal(pass(60), "begin n2 is down: Next step: swarmctl explain n2\n");
	put_node(3, "DOWN", "");
	assert_string_equal(pass(60),
			    "change 2 nodes are down: n2, n3 Next step: swarmctl node ls\n");
	put_node(2, "READY", "");
	put_node(3, "READY", "");
	assert_string_equal(pass(60), "end 2 nodes are down: over after 2 minutes\n");
	assert_int_equal(store_count(f.store, PB__KIND__KIND_ALERT), 0);
}

static void a_node_reports_troubles_of_its_services_and_of_routes(void **state)
{
	static const char troubles[] =
		"troubles { phrase: \"is fat\" detail: much service: web } "
		"troubles { phrase: fails detail: often route: \"a.test/x\" }";

	(void)state;
	put_task("");
	put_node(2, "READY", troubles); /* it has no task of the service, and there is no route */
	assert_string_equal(pass(60), "");
	put_node(1, "READY", troubles);
	assert_string_equal(pass(60), "begin web is fat: On n1, much. Next step: swarmctl top "
				      "--since 12h web\n");
	put(PB__KIND__KIND_HTTP_SITE, 1,
	    sw_strdup("rules { host: \"a.test\" path: \"/x\" action: ACTION_MOVED }"));
	assert_string_equal(pass(60),
			    "begin a.test/x fails: On n1, often. On n2, often. Next step: "
			    "swarmctl service logs --since 10m web\n");
}

static void troubles_of_services_leave_room_for_the_nodes_own(void **state)
{
	struct sw_trouble list[SW_TROUBLES_MAX];
	char name[] = "a";

	(void)state;
	for (*name = 'a'; *name <= 'z'; ++*name)
		sw_trouble_set_for(SW_TROUBLE_SERVICE, name, "is fat", "much");
	sw_trouble_set_for(SW_TROUBLE_SERVICE, "h", "is fat", "more");
	assert_int_equal(sw_trouble_list(list), SW_TROUBLES_MAX / 2);
	assert_string_equal(list[7].detail, "more");
	for (*name = 'a'; *name <= 'z'; ++*name)
		sw_trouble_set_for(SW_TROUBLE_SERVICE, name, "is fat", NULL);
	assert_int_equal(sw_trouble_list(list), 0);
}

static void a_short_problem_or_a_short_relief_is_no_event(void **state)
{
	(void)state;
	for (int i = 0; i < 10; i++) {
		put_node(2, "DOWN", "");
		assert_string_equal(pass(4), "");
		put_node(2, "READY", "");
		assert_string_equal(pass(1), "");
	}
	put_node(2, "DOWN", "");
	assert_non_null(strstr(pass(6), "begin n2 is down"));
	put_node(2, "READY", "");
	assert_string_equal(pass(4), "");
	put_node(2, "DOWN", "");
	assert_string_equal(pass(60), "");
}

static void a_new_leader_ends_an_alert_and_does_not_repeat_it(void **state)
{
	(void)state;
	put_node(2, "DOWN", "");
	assert_non_null(strstr(pass(6), "begin n2 is down"));
	alert_candidates_clear(&f.candidates);
	assert_string_equal(pass(10), "");
	put_node(2, "READY", "");
	alert_candidates_clear(&f.candidates);
	assert_string_equal(pass(6), "end n2 is down: over after 16 s\n");
}

static void nodes_with_the_same_trouble_share_an_alert(void **state)
{
	(void)state;
	put_node(2, "READY", "troubles { phrase: \"is hot\" detail: \"the fan stands\" }");
	put_node(3, "READY", "troubles { phrase: \"is hot\" detail: other }");
	assert_string_equal(pass(10), "begin n2 is hot (and 1 more node): The fan stands. On "
				      "n3: other. Next step: swarmctl explain n2\n");
}

static void followers_list_the_troubles_of_the_leader(void **state)
{
	sw_automsg Pb__OverviewReply *reply = NULL;

	(void)state;
	f.leader_trouble = (struct sw_trouble){"is tired", "let it rest"};
	assert_string_equal(pass(10), "begin The leader is tired: Let it rest.\n");
	reply = build_reply(false);
	assert_int_equal(reply->n_problems, 1);
	assert_string_equal(reply->problems[0]->title, "The leader is tired");
	f.leader_trouble.phrase = NULL;
	assert_string_equal(pass(10), "end The leader is tired: over after 10 s\n");
}

static void a_slow_crash_loop_is_one_alert(void **state)
{
	const char *begin =
		"begin web keeps failing: 3 restarts so far: crash. It has been started "
		"again, but has yet to stay up. Next step: swarmctl service logs web\n";

	(void)state;
	put_task("");
	for (unsigned exits = 1; exits <= 6; exits++) {
		assert_string_equal(pass(70), exits == 4 ? begin : "");
		struct store_tx *tx = store_tx_new(f.store, f.now_ms);
		Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, 1);

		t->restarts = t->exits = exits;
		t->last_exit_ms = f.now_ms;
		msg_set_str(&t->last_exit, "crash");
		commit(tx);
	}
	assert_non_null(strstr(pass(150), "end web keeps failing"));
}

static void one_kill_for_lack_of_memory_is_listed_for_an_hour(void **state)
{
	sw_autofree char *fields =
		sw_asprintf("restarts: 1 exits: 1 last_exit_ms: %lld out_of_memory_ms: %lld",
			    (long long)f.now_ms, (long long)f.now_ms);

	(void)state;
	put_task(fields);
	assert_non_null(strstr(pass(10), "begin web ran out of memory: The kernel killed"));
	assert_string_equal(pass(3500), "");
	assert_string_equal(pass(100),
			    "end web ran out of memory: no longer listed after 59 minutes\n");
}

/* Replaces the service with one that may complete, as Compose's rules allow. */
static void put_service(const char *fields)
{
	put(PB__KIND__KIND_SERVICE, 1,
	    sw_asprintf("revision_id: %s spec { name: web replicas: 1 "
			"labels { key: \"swarm.rules\" value: compose } "
			"task { restart { condition: RESTART_ON_FAILURE } } } %s",
			sw_id_format(1).text, fields));
}

static void a_fault_of_a_service_begins_and_ends_an_alert_within_a_minute(void **state)
{
	static const struct {
		const char *service, *task, *title, *cause;
	} faults[] = {
		{"", "restarting: true restarts: 3 message: \"non-zero exit (7)\"", "keeps failing",
		 "non-zero exit (7)"},
		{"", "state: TASK_FAILED message: \"unhealthy: curl: not found\"", "has failed",
		 "curl: not found"},
		{"", "state: TASK_REJECTED message: \"no such image: busybox:lastest\"",
		 "has failed", "busybox:lastest"},
		{"",
		 "node_id: 0000000000000 state: TASK_PENDING "
		 "message: \"no suitable node (insufficient memory)\"",
		 "has no suitable node", "insufficient memory"},
		{"",
		 "message: \"nothing accepts connections on port 80; the task listens on "
		 "127.0.0.1:80\" reason: REASON_PORT_CLOSED",
		 "does not answer", "listens on 127.0.0.1:80"},
		{"", "state: TASK_COMPLETE desired: TASK_SHUTDOWN", "has a route, but has finished",
		 "No task is left to answer"},
		{"update { state: ROLLBACK_COMPLETED automatic: true completed_ms: 1000000000 "
		 "message: \"a task failed\" }",
		 "", "was rolled back", "A task failed"},
	};

	(void)state;
	put(PB__KIND__KIND_HTTP_SITE, 1, sw_strdup("rules { host: \"a.test\" }"));
	for (size_t i = 0; i < SW_COUNT(faults); i++) {
		sw_autofree char *begin = sw_asprintf("begin web %s", faults[i].title),
				 *end = sw_asprintf("end web %s", faults[i].title);
		const char *events;

		put_service(faults[i].service);
		put_task(faults[i].task);
		events = pass(60);
		if (strstr(events, begin) != events || strstr(events, faults[i].cause) == NULL)
			fail_msg("expected \"%s\" with \"%s\", got: %s", begin, faults[i].cause,
				 events);
		put_service("");
		put_task("");
		assert_non_null(sw_skip_prefix(pass(60), end));
	}
}

static void an_alert_that_is_pushed_off_the_list_has_not_ended(void **state)
{
	(void)state;
	f.max_problems = 1;
	put_node(2, "READY", "troubles { phrase: \"is hot\" }");
	assert_non_null(strstr(pass(10), "begin n2 is hot"));
	f.leader_trouble = (struct sw_trouble){"is tired", "let it rest"};
	assert_string_equal(pass(60), "begin The leader is tired: Let it rest.\n");
}

static void a_key_that_may_not_delete_is_listed_without_an_alert(void **state)
{
	(void)state;
	put(PB__KIND__KIND_BACKUP_TARGET, 1,
	    sw_strdup("spec { name: far } refuses_deleting: true"));
	sw_automsg Pb__OverviewReply *reply = build_reply(true);

	assert_int_equal(reply->total_remarks, 1);
	assert_string_equal(pass(60), "");
}

static void troubles_are_set_changed_and_ended(void **state)
{
	struct sw_trouble list[SW_TROUBLES_MAX];
	uint64_t version;

	(void)state;
	sw_trouble_set("is hot", "40 degrees");
	version = sw_trouble_version();
	sw_trouble_set("is hot", "40 degrees");
	sw_trouble_set("is cold", NULL);
	assert_int_equal(sw_trouble_version(), version);
	sw_trouble_set("is hot", "50 degrees");
	assert_int_not_equal(sw_trouble_version(), version);
	sw_trouble_note("has sneezed", "once", /* duration_ms */ 0);
	assert_int_equal(sw_trouble_list(list), 1);
	assert_string_equal(list[0].detail, "50 degrees");
	sw_trouble_set_result("is hot", 0, NULL);
	assert_int_equal(sw_trouble_list(list), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(an_alert_begins_changes_and_ends),
		TEST(a_node_reports_troubles_of_its_services_and_of_routes),
		TEST(troubles_of_services_leave_room_for_the_nodes_own),
		TEST(a_short_problem_or_a_short_relief_is_no_event),
		TEST(a_new_leader_ends_an_alert_and_does_not_repeat_it),
		TEST(nodes_with_the_same_trouble_share_an_alert),
		TEST(followers_list_the_troubles_of_the_leader),
		TEST(a_slow_crash_loop_is_one_alert),
		TEST(one_kill_for_lack_of_memory_is_listed_for_an_hour),
		TEST(a_fault_of_a_service_begins_and_ends_an_alert_within_a_minute),
		TEST(an_alert_that_is_pushed_off_the_list_has_not_ended),
		TEST(a_key_that_may_not_delete_is_listed_without_an_alert),
		cmocka_unit_test(troubles_are_set_changed_and_ended),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
