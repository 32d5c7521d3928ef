// links: sched
// with: lib/msg_text.c
/*
 * Tests a pass (one run) of the scheduler: the order in which it places tasks, how it accounts for
 * uncommitted changes in its transaction, and where it places tasks with local volumes. The
 * cluster has two nodes, n1 and n2, with 2 MiB of memory each. Objects are written in the format of
 * lib/msg_text.h, in which "-field" clears a field.
 *
 * A revision is a version of a service's task spec. A slot is a replica's number; a replacement
 * task keeps the slot of the old task. A volume copy represents a local volume's data on one node,
 * and lists the slots that use that data.
 */
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/review.h"
#include "manager/sched/sched.h"
#include "proto/control.pb-c.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define PUT(kind, id, ...) put_object(PB__KIND__KIND_##kind, id, sw_asprintf(__VA_ARGS__))
#define TEST(name)         cmocka_unit_test_setup_teardown(name, setup, teardown)

/* Fragments of object text. "photos" is the name of the volume that most tests use. */
#define MOUNT(name)      "mounts { type: MOUNT_VOLUME source: \"" name "\" } "
#define WITH_VOLUME      "container { " MOUNT("photos") "} "
#define ON_N1            "placement { constraints: \"node.hostname == n1\" } "
#define IN_STACK         "stack_id: 1"
#define RUNNING_ON(node) "state: TASK_RUNNING node_id: " #node " "

static struct {
	struct store *store;
	struct sched *sched;
	struct store_watcher watcher;
	struct store_tx *tx;       /* collects the changes until the next commit or pass */
	struct sw_buf result_text; /* holds the string that a helper returns */
	int64_t now_ms;
} fixture;

static void commit(void)
{
	sw_autofree uint8_t *packed = NULL;
	size_t n = store_tx_pack(fixture.tx, &packed);

	store_tx_free(fixture.tx);
	assert_int_equal(
		store_apply(fixture.store, store_applied_index(fixture.store) + 1, packed, n, NULL),
		0);
	fixture.tx = store_tx_new(fixture.store, ++fixture.now_ms);
}

/* Creates the object or, if it exists, changes the fields given in the text. */
static void put_object(Pb__Kind kind, uint64_t id, char *owned_text)
{
	if (store_tx_get(fixture.tx, kind, id) != NULL) {
		msg_text_edit(store_tx_edit(fixture.tx, kind, id), owned_text);
	} else {
		struct store_object *object =
			msg_text_read(store_kinds[kind].descriptor, owned_text);

		object->id = id;
		store_tx_create(fixture.tx, kind, object);
	}
	free(owned_text);
}

/*
 * Adds a service, and a revision with the same ID. `task_spec` holds the fields of the task spec,
 * and `extra_fields` holds additional fields of the service.
 */
static void put_service(unsigned id, const char *task_spec, const char *extra_fields)
{
	PUT(SERVICE, id, "revision_id: %u spec { name: s%u replicas: 2 task { %s } } %s", id, id,
	    task_spec, extra_fields);
	PUT(REVISION, id, "service_id: %u task { %s }", id, task_spec);
}

/* Unless `extra_fields` says otherwise, the task is pending and its slot equals its ID. */
static void put_task(unsigned id, unsigned service_id, const char *extra_fields)
{
	PUT(TASK, id,
	    "service_id: %u revision_id: %u slot: %u desired: TASK_RUNNING state: TASK_PENDING",
	    service_id, service_id, id);
	PUT(TASK, id, "%s", extra_fields);
}

static void record_task_start(unsigned task_id)
{
	copies_record_status(fixture.tx, store_tx_get(fixture.tx, PB__KIND__KIND_TASK, task_id),
			     &(Pb__TaskStatus){.state = PB__TASK_STATE__TASK_RUNNING});
}

/*
 * Runs a pass. Returns one digit per task, in order of task ID: the ID of the task's node, or
 * 0 if it has none.
 */
static const char *schedule_at_most(uint64_t max_tasks)
{
	struct store_iter it = {0};

	sched_run(fixture.sched, fixture.tx, max_tasks);
	commit();
	sw_buf_reset(&fixture.result_text);
	for (const struct store_object *t;
	     (t = store_next(fixture.store, PB__KIND__KIND_TASK, &it)) != NULL;)
		sw_buf_addf(&fixture.result_text, "%u", (unsigned)((const Pb__Task *)t)->node_id);
	return sw_buf_str(&fixture.result_text);
}

static const char *schedule(void)
{
	return schedule_at_most(100);
}

static void append_explanation(void *arg, const struct sched_node_result *result)
{
	sw_buf_addf(arg, "%s (%s);", result->reason, result->detail);
}

/* Commits, then explains whether the task fits each node, in the form "REASON (DETAIL);". */
static const char *commit_and_explain(unsigned task_id)
{
	commit();
	sw_buf_reset(&fixture.result_text);
	sched_explain(fixture.sched, store_task(fixture.store, task_id), append_explanation,
		      &fixture.result_text);
	return sw_buf_str(&fixture.result_text);
}

static void watcher_on_change(void *arg, const struct store_change *c, uint64_t index)
{
	(void)index;
	sched_on_change(arg, c);
}

static int setup(void **state)
{
	(void)state;
	memset(&fixture, 0, sizeof fixture);
	fixture.result_text.max = 4096;
	fixture.store = store_new();
	fixture.tx = store_tx_new(fixture.store, ++fixture.now_ms);
	for (unsigned id = 1; id <= 2; id++)
		PUT(NODE, id,
		    "state: NODE_READY spec { } description { hostname: n%u resources { memory: "
		    "2097152 } }",
		    id);
	commit();
	fixture.sched = sched_new(fixture.store);
	fixture.watcher =
		(struct store_watcher){.on_change = watcher_on_change, .arg = fixture.sched};
	store_watch(fixture.store, &fixture.watcher);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	store_tx_free(fixture.tx);
	store_unwatch(fixture.store, &fixture.watcher);
	sched_free(fixture.sched);
	store_free(fixture.store);
	sw_buf_fini(&fixture.result_text);
	return 0;
}

/* ---- order and ranking ---- */

static void tasks_are_placed_by_service_then_by_revision_then_by_id(void **state)
{
	(void)state;
	put_service(1, ON_N1, "");
	put_service(2, ON_N1, "");
	PUT(REVISION, 3, "service_id: 1 task { " ON_N1 "}");
	put_task(1, 2, "");
	put_task(2, 1, "revision_id: 3");
	put_task(3, 1, "");
	put_task(4, 1, "");
	put_task(5, 1, "revision_id: 3");
	assert_string_equal(schedule_at_most(1), "00100");
	assert_string_equal(schedule_at_most(1), "10100"); /* services take turns */
	assert_string_equal(schedule_at_most(2), "11110");
	assert_string_equal(schedule_at_most(1), "11111");
}

static void an_edited_task_is_placed_only_once_and_a_stopped_task_is_not_placed(void **state)
{
	(void)state;
	put_service(1, "", "");
	for (unsigned id = 1; id <= 4; id++)
		put_task(id, 1, "");
	commit();
	PUT(TASK, 2, "message: edited");
	PUT(TASK, 4, "desired: TASK_SHUTDOWN");
	assert_string_equal(schedule_at_most(3), "1210");
	assert_string_equal(schedule(), "1210");
}

static void a_task_is_placed_when_it_becomes_pending(void **state)
{
	(void)state;
	put_service(1, "", "");
	put_task(1, 1, "state: TASK_NEW");
	commit();
	assert_string_equal(schedule(), "0");
	PUT(TASK, 1, "state: TASK_PENDING");
	commit();
	assert_string_equal(schedule(), "1");
}

static void waiting_tasks_are_reconsidered_only_when_a_retry_is_requested(void **state)
{
	(void)state;
	put_service(1, "reservations { nano_cpus: 1 }", "");
	put_task(1, 1, "");
	commit();
	assert_string_equal(schedule(), "0");
	PUT(TASK, 1, "message: stale");
	commit();
	schedule();
	assert_string_equal(store_task(fixture.store, 1)->message, "stale");
	sched_retry_waiting_tasks(fixture.sched);
	schedule();
	assert_string_equal(store_task(fixture.store, 1)->message,
			    "no suitable node (insufficient resources on 2 nodes)");
}

static void a_newly_placed_task_is_counted_at_once_for_its_service(void **state)
{
	(void)state;
	put_service(1, "", "");
	put_service(2, "", "");
	put_task(1, 1, RUNNING_ON(1));
	put_task(2, 2, RUNNING_ON(1));
	put_task(3, 2, RUNNING_ON(1));
	put_task(4, 1, RUNNING_ON(2) "desired: TASK_SHUTDOWN");
	commit();
	put_task(5, 1, "");
	put_task(6, 1, "");
	assert_string_equal(schedule(), "111221");
}

static void a_newly_placed_task_is_counted_at_once_for_its_node(void **state)
{
	(void)state;
	put_service(1, "", "");
	put_service(2, "", "");
	put_task(1, 2, RUNNING_ON(1));
	put_task(2, 1, RUNNING_ON(2));
	commit();
	put_task(3, 1, "");
	put_task(4, 1, "");
	assert_string_equal(schedule(), "1212");
}

/* ---- filters ---- */

static void the_replica_limit_applies_within_a_pass_and_ignores_tasks_being_stopped(void **state)
{
	(void)state;
	put_service(1, "placement { max_replicas_per_node: 1 }", "");
	for (unsigned id = 1; id <= 3; id++)
		put_task(id, 1, "");
	assert_string_equal(schedule(), "120");
	PUT(TASK, 2, "desired: TASK_SHUTDOWN");
	commit();
	assert_string_equal(schedule(), "122");
}

static void resource_usage_follows_a_task_to_another_node(void **state)
{
	(void)state;
	put_service(1, "reservations { memory: 2097152 } placement { max_replicas_per_node: 1 }",
		    "");
	put_task(1, 1, RUNNING_ON(1));
	commit();
	PUT(TASK, 1, "node_id: 2");
	commit();
	put_task(2, 1, "");
	put_task(3, 1, "");
	assert_string_equal(schedule(), "210");
	PUT(NODE, 2, "description { resources { memory: 1048576 } }");
	assert_non_null(strstr(commit_and_explain(3), "max replicas"));
	PUT(REVISION, 1, "task { -placement }");
	assert_non_null(
		strstr(commit_and_explain(3), "(memory: 2 MiB requested, 0 of 1 MiB free)"));
}

static void only_host_mode_ports_can_conflict(void **state)
{
	(void)state;
	for (unsigned id = 1; id <= 4; id++) {
		put_service(id, ON_N1, "");
		PUT(REVISION, id, "ports { published: 80 mode: PUBLISH_%s }",
		    id == 2 ? "HOST" : "INGRESS");
		put_task(id, id, "");
	}
	PUT(REVISION, 3,
	    "ports { published: 80 mode: PUBLISH_INGRESS } ports { published: 81 mode: "
	    "PUBLISH_HOST }");
	PUT(REVISION, 4,
	    "ports { published: 80 mode: PUBLISH_INGRESS } ports { published: 81 mode: "
	    "PUBLISH_HOST }");
	assert_string_equal(schedule(), "1110");
	assert_non_null(
		sw_skip_prefix(commit_and_explain(4), "host-mode port already in use (81/tcp);"));
}

static void an_invalid_stored_constraint_is_ignored(void **state)
{
	(void)state;
	put_service(1, "placement { constraints: invalid constraints: \"node.hostname == n2\" }",
		    "");
	put_task(1, 1, "");
	assert_string_equal(commit_and_explain(1),
			    "scheduling constraints not satisfied (node.hostname == "
			    "n2, but the node's value is n1);fits ();");
	assert_string_equal(schedule(), "2");
}

static void a_node_without_a_description_has_no_resources(void **state)
{
	(void)state;
	PUT(NODE, 1, "-description -spec");
	PUT(NODE, 2, "-description spec { availability: PAUSE }");
	put_service(1, "reservations { memory: 1048576 }", "");
	put_task(1, 1, "");
	assert_string_equal(commit_and_explain(1),
			    "insufficient resources (memory: 1 MiB requested, 0 of 0 MiB free);"
			    "not available for new tasks (it is paused);");
	assert_true(sched_task_may_stay_on_node(store_revision(fixture.store, 1)->task,
						store_node(fixture.store, 1)));
}

static void a_task_without_a_revision_has_no_requirements(void **state)
{
	(void)state;
	put_task(1, 1, "");
	assert_string_equal(commit_and_explain(1), "fits ();fits ();");
	assert_string_equal(schedule(), "1");
	record_task_start(1);
	assert_true(store_tx_is_empty(fixture.tx));
}

static void a_missing_network_and_a_node_without_resources_are_tolerated(void **state)
{
	(void)state;
	PUT(NODE, 1, "description { -resources }");
	PUT(NETWORK, 1, "created_ms: 1");
	put_service(2, "networks { network_id: 1 } networks { network_id: 9 }", "");
	put_service(3, "reservations { generic { kind: gpu amount: 1 } }", "");
	put_task(2, 2, "");
	put_task(3, 3, "");
	assert_string_equal(schedule(), "10");
}

static void a_task_waits_if_its_preassigned_node_does_not_exist(void **state)
{
	(void)state;
	put_service(1, "", "");
	put_task(1, 1, "node_id: 9");
	schedule();
	assert_int_equal(store_task(fixture.store, 1)->state, PB__TASK_STATE__TASK_PENDING);
	assert_false(sched_can_move_to_node(fixture.sched, 1, 1, 9, fixture.now_ms));
}

static void task_failures_are_remembered_until_the_revision_is_removed(void **state)
{
	(void)state;
	put_service(1, "", "");
	for (unsigned id = 1; id <= 10; id++)
		put_task(id, 1,
			 id <= 5 ? "state: TASK_FAILED node_id: 1"
				 : "state: TASK_FAILED node_id: 2");
	commit();
	PUT(REVISION, 1, "task { placement { } }");
	commit();
	assert_false(sched_can_move_to_node(fixture.sched, 1, 1, 1, fixture.now_ms));
	store_tx_remove(fixture.tx, PB__KIND__KIND_REVISION, 1);
	commit();
	put_service(1, "", "");
	commit();
	assert_true(sched_can_move_to_node(fixture.sched, 1, 1, 1, fixture.now_ms));
	assert_true(sched_can_move_to_node(fixture.sched, 1, 1, 2, fixture.now_ms));
}

static void the_scarcest_requested_resource_determines_the_fit_score(void **state)
{
	(void)state;
	assert_true(sched_fit_score(&(Pb__Resources){.nano_cpus = 4, .memory = 8}, 1, 4) == 0.25);
	assert_true(sched_fit_score(&(Pb__Resources){.nano_cpus = 4}, 2, 0) == 0.5);
	assert_true(sched_fit_score(&(Pb__Resources){.memory = 8}, 0, 2) == 0.25);
	assert_true(sched_fit_score(&(Pb__Resources){.memory = 8}, 4, 16) == 1);
}

/* ---- local volumes ---- */

/* Commits, and returns the number of slots that use the node's copy of the volume "photos". */
static size_t count_volume_users(unsigned node_id)
{
	struct store_iter it = {0};

	commit();
	for (const Pb__VolumeCopy *c;
	     (c = store_next_volume_copy(fixture.store, "photos", &it)) != NULL;)
		if (c->node_id == node_id)
			return c->n_users;
	return 0;
}

static void a_slot_uses_only_the_volume_copy_on_the_node_where_it_last_started(void **state)
{
	(void)state;
	put_service(1, WITH_VOLUME, "");
	put_task(1, 1, RUNNING_ON(1));
	put_task(2, 1, RUNNING_ON(2));
	for (unsigned i = 0; i < 4; i++) {
		record_task_start(1 + i % 2);
		assert_int_equal(count_volume_users(1), 1);
	}
	assert_int_equal(count_volume_users(2), 1);
	put_task(3, 1, RUNNING_ON(2) "slot: 1");
	record_task_start(3);
	assert_int_equal(count_volume_users(1), 0);
	/*
	 * Task 3 has taken over slot 1. A late report that task 1 has started is ignored, even if
	 * task 3 has failed in the meantime.
	 */
	PUT(TASK, 3, "state: TASK_REJECTED running_ms: 1");
	record_task_start(1);
	assert_int_equal(count_volume_users(2), 2);
}

static void a_task_adopts_only_an_unused_volume_copy_on_an_existing_node(void **state)
{
	(void)state;
	put_service(1, WITH_VOLUME, "");
	put_service(2, WITH_VOLUME, "");
	/*
	 * Copy 1 is on a missing node, and copy 2 is in use. The service that used copy 3 is gone.
	 */
	PUT(VOLUME_COPY, 1, "name: photos node_id: 9 last_used_ms: 30");
	PUT(VOLUME_COPY, 2,
	    "name: photos node_id: 1 last_used_ms: 20 users { service_id: 2 slot: 1 }");
	PUT(VOLUME_COPY, 3,
	    "name: photos node_id: 2 last_used_ms: 10 users { service_id: 9 slot: 1 }");
	commit();
	put_task(1, 1, "");
	assert_string_equal(schedule(), "2");
}

static void a_pass_sees_the_volume_copies_that_its_transaction_adds_and_removes(void **state)
{
	(void)state;
	put_service(1, WITH_VOLUME, "");
	PUT(VOLUME_COPY, 1, "name: photos node_id: 1 last_used_ms: 30");
	commit();
	store_tx_remove(fixture.tx, PB__KIND__KIND_VOLUME_COPY, 1);
	PUT(VOLUME_COPY, 2, "name: logs node_id: 1 last_used_ms: 20");
	PUT(VOLUME_COPY, 3, "name: photos node_id: 2 last_used_ms: 10");
	put_task(1, 1, "");
	assert_string_equal(schedule(), "2");
}

static void a_task_that_is_waiting_for_its_data_is_not_rewritten_on_every_pass(void **state)
{
	(void)state;
	put_service(1, WITH_VOLUME, "");
	PUT(NODE, 2, "state: NODE_DOWN -description");
	PUT(VOLUME_COPY, 1, "name: photos node_id: 2");
	put_task(1, 1, "");
	assert_string_equal(commit_and_explain(1),
			    "does not have the task's data (volume photos);not available "
			    "for new tasks (it is down);");
	assert_string_equal(schedule(), "0");
	/* `home_node_id` is the node that holds the task's volume. */
	assert_int_equal(store_task(fixture.store, 1)->home_node_id, 2);
	/* Node 2 has no description, and thus no hostname. */
	assert_non_null(strstr(store_task(fixture.store, 1)->message,
			       "is on an unnamed node, which has been down"));
	sched_retry_waiting_tasks(fixture.sched);
	sched_run(fixture.sched, fixture.tx, 100);
	assert_true(store_tx_is_empty(fixture.tx));
}

static void
replicas_stay_together_only_if_another_service_in_the_stack_uses_their_volume(void **state)
{
	static const struct {
		const char *task_spec1, *task_spec2; /* for services 1 and 2 */
		const char *stack_field, *expected_nodes;
	} cases[] = {
		{WITH_VOLUME, WITH_VOLUME, IN_STACK, "111"},
		{WITH_VOLUME "placement { }", WITH_VOLUME, IN_STACK, "111"},
		{"container { " MOUNT("photos") MOUNT("logs") "}", WITH_VOLUME, IN_STACK, "111"},
		{WITH_VOLUME "placement { max_replicas_per_node: 2 }", WITH_VOLUME, IN_STACK,
		 "121"},
		{WITH_VOLUME, "", IN_STACK, "121"},
		{WITH_VOLUME, WITH_VOLUME, "", "121"},
	};

	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		put_service(1, cases[i].task_spec1, cases[i].stack_field);
		put_service(2, cases[i].task_spec2, cases[i].stack_field);
		commit();
		put_task(1, 1, "");
		put_task(2, 1, "");
		schedule();
		put_task(3, 1, "");
		assert_string_equal(schedule(), cases[i].expected_nodes);
		teardown(state);
		setup(state);
	}
}

static void new_services_in_a_stack_are_placed_on_the_same_node_if_they_share_a_volume(void **state)
{
	(void)state;
	for (unsigned id = 1; id <= 2; id++) {
		put_service(id, WITH_VOLUME, IN_STACK);
		put_task(id, id, "");
	}
	assert_string_equal(schedule(), "11");
	put_task(3, 2, "");
	assert_string_equal(commit_and_explain(3),
			    "fits ();does not have the task's data (volume photos);");
}

static void a_task_whose_service_or_revision_is_gone_does_not_tie_a_volume_to_a_node(void **state)
{
	(void)state;
	for (unsigned id = 1; id <= 3; id++)
		put_service(id, WITH_VOLUME, IN_STACK);
	put_task(1, 1, RUNNING_ON(1));
	put_task(2, 2, RUNNING_ON(1) "revision_id: 9");
	commit();
	store_tx_remove(fixture.tx, PB__KIND__KIND_SERVICE, 1);
	put_task(3, 3, "");
	assert_string_equal(schedule(), "112");
}

static void a_node_that_is_down_and_lacks_the_data_is_reported_as_unavailable(void **state)
{
	(void)state;
	put_service(1, WITH_VOLUME, "");
	PUT(NODE, 1, "state: NODE_DOWN");
	PUT(VOLUME_COPY, 1, "name: photos node_id: 2");
	put_task(1, 1, "");
	assert_string_equal(commit_and_explain(1),
			    "not available for new tasks (it is down);fits ();");
}

static void a_warning_names_the_first_volume_whose_node_is_excluded_by_constraints(void **state)
{
	sw_automsg Pb__IdReply *r = msg_text_read(&pb__id_reply__descriptor, "id: 1");

	(void)state;
	put_service(1, "container { " MOUNT("photos{{.Task.Slot}}") "} " ON_N1, "");
	assert_int_equal(
		review_change(fixture.tx, (struct change_terms){0}, r, &(struct sw_error){0}), 0);
	assert_int_equal(r->n_warnings, 0);
	PUT(VOLUME_COPY, 1, "name: photos1 node_id: 2");
	PUT(VOLUME_COPY, 2, "name: photos2 node_id: 2");
	assert_int_equal(
		review_change(fixture.tx, (struct change_terms){0}, r, &(struct sw_error){0}), 0);
	assert_int_equal(r->n_warnings, 1);
	assert_non_null(strstr(r->warnings[0], "exclude n2, which holds volume \"photos1\""));
}

static void a_full_pass_is_followed_by_the_next_service(void **state)
{
	(void)state;
	put_service(1, ON_N1, "");
	put_service(2, ON_N1, "");
	for (unsigned id = 1; id <= 7; id++)
		put_task(id, id < 7 ? 1 : 2, "");
	assert_string_equal(schedule_at_most(2), "1100000");
	assert_string_equal(schedule_at_most(2), "1110001");
}

static void a_node_takes_at_most_1020_tasks_of_one_network(void **state)
{
	(void)state;
	PUT(NETWORK, 1, "spec { name: front }");
	PUT(NETWORK, 2, "spec { name: back }");
	put_service(1, ON_N1 "networks { network_id: 1 }", "");
	put_service(2, ON_N1 "networks { network_id: 2 } networks { network_id: 1 }", "");
	put_service(3, ON_N1 "networks { network_id: 2 }", "");
	for (unsigned id = 10; id < 10 + 1019; id++)
		put_task(id, 1, RUNNING_ON(1));
	commit();
	put_task(1, 2, "");
	put_task(2, 2, "");
	put_task(3, 3, "");
	assert_memory_equal(schedule(), "101", 3);
	assert_non_null(strstr(commit_and_explain(2), "network is full (front has 1020 tasks here, "
						      "the most that a Linux bridge takes);"));
	PUT(TASK, 10, "state: TASK_SHUTDOWN");
	commit();
	assert_memory_equal(schedule(), "111", 3);
}

static void only_tasks_with_outside_access_need_an_egress_address(void **state)
{
	(void)state;
	PUT(NODE, 1, "description { hostname: n1 egress_addresses: 1 }");
	PUT(NETWORK, 1, "spec { name: lan internal: true }");
	put_service(1, ON_N1 "networks { network_id: 1 }", "");
	put_service(2, ON_N1, "");
	put_service(3, ON_N1 "network_mode: host", "");
	commit();
	put_task(1, 1, "");
	put_task(2, 2, "");
	put_task(3, 2, "");
	put_task(4, 3, "");
	assert_string_equal(schedule(), "1101");
	assert_non_null(strstr(commit_and_explain(3),
			       "egress subnet is full (it has room for 1; set a "
			       "larger egress-subnet in agent.conf);"));
	PUT(TASK, 2, "state: TASK_SHUTDOWN");
	commit();
	assert_string_equal(schedule(), "1111");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_full_pass_is_followed_by_the_next_service),
		TEST(a_node_takes_at_most_1020_tasks_of_one_network),
		TEST(only_tasks_with_outside_access_need_an_egress_address),
		TEST(tasks_are_placed_by_service_then_by_revision_then_by_id),
		TEST(an_edited_task_is_placed_only_once_and_a_stopped_task_is_not_placed),
		TEST(a_task_is_placed_when_it_becomes_pending),
		TEST(waiting_tasks_are_reconsidered_only_when_a_retry_is_requested),
		TEST(a_newly_placed_task_is_counted_at_once_for_its_service),
		TEST(a_newly_placed_task_is_counted_at_once_for_its_node),
		TEST(the_replica_limit_applies_within_a_pass_and_ignores_tasks_being_stopped),
		TEST(resource_usage_follows_a_task_to_another_node),
		TEST(only_host_mode_ports_can_conflict),
		TEST(an_invalid_stored_constraint_is_ignored),
		TEST(a_node_without_a_description_has_no_resources),
		TEST(a_task_without_a_revision_has_no_requirements),
		TEST(a_missing_network_and_a_node_without_resources_are_tolerated),
		TEST(a_task_waits_if_its_preassigned_node_does_not_exist),
		TEST(task_failures_are_remembered_until_the_revision_is_removed),
		TEST(the_scarcest_requested_resource_determines_the_fit_score),
		TEST(a_slot_uses_only_the_volume_copy_on_the_node_where_it_last_started),
		TEST(a_task_adopts_only_an_unused_volume_copy_on_an_existing_node),
		TEST(a_pass_sees_the_volume_copies_that_its_transaction_adds_and_removes),
		TEST(a_task_that_is_waiting_for_its_data_is_not_rewritten_on_every_pass),
		TEST(replicas_stay_together_only_if_another_service_in_the_stack_uses_their_volume),
		TEST(new_services_in_a_stack_are_placed_on_the_same_node_if_they_share_a_volume),
		TEST(a_task_whose_service_or_revision_is_gone_does_not_tie_a_volume_to_a_node),
		TEST(a_node_that_is_down_and_lacks_the_data_is_reported_as_unavailable),
		TEST(a_warning_names_the_first_volume_whose_node_is_excluded_by_constraints),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
