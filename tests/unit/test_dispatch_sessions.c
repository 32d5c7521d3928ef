// links: dispatch
// with: lib/msg_text.c
/*
 * Tests how one manager's dispatcher serves the sessions of several agents. The streams, the clock
 * and the leader are fakes. Objects and messages are written as text (see lib/msg_text.h).
 *
 * The dispatcher sends each agent a snapshot (everything that is assigned to the agent's node),
 * followed by changes. The dispatcher also sends a roster, which lists the managers and the revoked
 * certificates. In the other direction, it collects heartbeats, task statuses and node
 * descriptions, and reports them to the leader. In an agent's hello message, `last_version` is the
 * latest store index that the agent has received.
 */
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/dispatch/dispatcher.h"
#include "manager/store/tx.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/frozen_time.h"
#include "tests/unit/loop_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

enum { MAX_TEXT_BYTES = 1 << 20, STILL_OPEN = 1 };

/* A fake stream that records what the dispatcher sends to one agent. */
struct rpc_stream {
	struct rpc_peer peer;
	const struct rpc_stream_ops *ops;
	void *arg;
	struct sw_buf received;
	bool is_full;             /* makes rpc_stream_send fail */
	bool is_waiting_for_room; /* the dispatcher is waiting for on_writable */
	size_t queued_bytes;
	int end_code; /* STILL_OPEN, or the code that the stream ended with */
};

static struct {
	uv_loop_t loop;
	uv_timer_t *timer; /* the dispatcher's timer, or NULL if it is not running */
	uv_timer_cb timer_cb;
	struct store *store;
	struct dispatcher *dispatcher;
	struct rpc_stream agents[3];   /* the streams of nodes 1, 2 and 3 */
	const Pb__StatusBatch *report; /* NULL unless a report is in flight */
	void (*report_cb)(void *arg, int rc, uint64_t index);
	void *report_arg;
	char claimed_address[64];
	void (*claim_cb)(void *arg, int verdict); /* NULL unless a claim is in flight */
	void *claim_arg;
} fixture;
static struct rpc_stream *const agent1 = fixture.agents, *const agent2 = fixture.agents + 1,
				*const agent3 = fixture.agents + 2;

/* ---- fakes ---- */

int uv_timer_start(uv_timer_t *timer, uv_timer_cb cb, uint64_t timeout, uint64_t repeat)
{
	(void)timeout;
	(void)repeat;
	fixture.timer = timer;
	fixture.timer_cb = cb;
	return 0;
}

const struct rpc_peer *rpc_stream_peer(const struct rpc_stream *s)
{
	return &s->peer;
}

void rpc_stream_set_ops(struct rpc_stream *s, const struct rpc_stream_ops *ops, void *arg)
{
	s->ops = ops;
	s->arg = arg;
}

bool rpc_stream_send(struct rpc_stream *s, const ProtobufCMessage *m)
{
	if (s->is_full)
		s->is_waiting_for_room = true;
	else
		msg_text_append(m, &s->received);
	return !s->is_full;
}

bool rpc_stream_send_packed(struct rpc_stream *s, const void *data, size_t n)
{
	sw_automsg Pb__ManagerMessage *m = pb__manager_message__unpack(NULL, n, data);

	assert_non_null(m);
	return rpc_stream_send(s, &m->base);
}

size_t rpc_stream_queued_bytes(const struct rpc_stream *s)
{
	return s->queued_bytes;
}

void rpc_stream_notify_when_empty(struct rpc_stream *s)
{
	s->is_waiting_for_room = true;
}

void rpc_stream_finish(struct rpc_stream *s, const struct sw_error *err)
{
	s->end_code = err != NULL ? err->code : 0;
}

static void fake_send_reports(void *arg, const Pb__StatusBatch *batch,
			      void (*cb)(void *, int, uint64_t), void *cb_arg)
{
	(void)arg;
	assert_null(fixture.report);
	fixture.report = batch;
	fixture.report_cb = cb;
	fixture.report_arg = cb_arg;
}

static void fake_send_claim(void *arg, const Pb__IdentityClaim *claim, void (*cb)(void *, int),
			    void *cb_arg)
{
	(void)arg;
	assert_null(fixture.claim_cb);
	snprintf(fixture.claimed_address, sizeof fixture.claimed_address, "%s", claim->address);
	fixture.claim_cb = cb;
	fixture.claim_arg = cb_arg;
}

static char **fake_manager_addresses(void *arg)
{
	(void)arg;
	return sw_strv_split("m1 m2", ' ');
}

/* ---- helpers ---- */

/* Runs one iteration of the loop, then calls on_writable for the streams that have room. */
static void run_loop_once(void)
{
	uv_run(&fixture.loop, UV_RUN_NOWAIT);
	for (struct rpc_stream *s = agent1; s <= agent3; s++)
		while (s->is_waiting_for_room && !s->is_full && s->queued_bytes == 0 &&
		       s->end_code == STILL_OPEN) {
			s->is_waiting_for_room = false;
			s->ops->on_writable(s, s->arg);
			uv_run(&fixture.loop, UV_RUN_NOWAIT);
		}
}

static void fire_timer_after(uint64_t ms)
{
	fake_now_ms += ms;
	assert_non_null(fixture.timer);
	fixture.timer_cb(take_ptr(&fixture.timer));
	run_loop_once();
}

/* Acts as the leader, and answers the report in flight with `rc`. */
static void answer_report(int rc)
{
	assert_non_null(take_ptr(&fixture.report));
	fixture.report_cb(fixture.report_arg, rc, store_applied_index(fixture.store));
	run_loop_once();
}

/* Creates or edits an object. If `text` is NULL, removes the object. */
static void put_object(Pb__Kind kind, uint64_t id, const char *text)
{
	struct store_tx *tx = store_tx_new(fixture.store, 1);
	sw_autofree uint8_t *packed = NULL;
	size_t n;

	if (store_get(fixture.store, kind, id) == NULL) {
		struct store_object *object = msg_new(store_kinds[kind].descriptor);

		object->id = id;
		store_tx_create(tx, kind, object);
	}
	if (text != NULL)
		msg_text_edit(store_tx_edit(tx, kind, id), text);
	else
		store_tx_remove(tx, kind, id);
	n = store_tx_pack(tx, &packed);
	assert_int_equal(
		store_apply(fixture.store, store_applied_index(fixture.store) + 1, packed, n, NULL),
		0);
	store_tx_free(tx);
}

static void send_as_agent(struct rpc_stream *s, const char *text)
{
	sw_automsg ProtobufCMessage *m = msg_text_read(&pb__agent_message__descriptor, text);

	s->ops->on_message(s, m, s->arg);
	run_loop_once();
}

/* Sends one status for each task ID from 1 to `n`, without running the loop. */
static void send_statuses(struct rpc_stream *s, uint64_t n)
{
	Pb__TaskStatus status = PB__TASK_STATUS__INIT, *status_pointer = &status;
	Pb__AgentMessage m = PB__AGENT_MESSAGE__INIT;

	m.statuses = &status_pointer;
	m.n_statuses = 1;
	for (status.task_id = 1; status.task_id <= n; status.task_id++)
		s->ops->on_message(s, &m.base, s->arg);
}

static void open_session(struct rpc_stream *s)
{
	s->end_code = STILL_OPEN;
	dispatcher_methods[0].handle(s, NULL, fixture.dispatcher);
}

static bool has_received(struct rpc_stream *s, const char *text)
{
	run_loop_once();
	return strstr(sw_buf_str(&s->received), text) != NULL;
}

/* Opens sessions for agent1 and agent2, and leaves no message or report pending. */
static int setup(void **state)
{
	(void)state;
	memset(&fixture, 0, sizeof fixture);
	assert_int_equal(uv_loop_init(&fixture.loop), 0);
	fixture.store = store_new();
	put_object(PB__KIND__KIND_CLUSTER, 1, "");
	fixture.dispatcher = dispatcher_new(
		&(struct dispatcher_env){fixture.store, &fixture.loop, fake_send_reports,
					 fake_manager_addresses, fake_send_claim, NULL});
	for (uint64_t i = 0; i < SW_COUNT(fixture.agents); i++) {
		fixture.agents[i] =
			(struct rpc_stream){.peer.node_id = i + 1, .received.max = MAX_TEXT_BYTES};
		put_object(PB__KIND__KIND_NODE, i + 1, "spec { } description { }");
	}
	for (struct rpc_stream *s = agent1; s <= agent2; s++) {
		open_session(s);
		send_as_agent(s, "hello { description { } }");
		answer_report(0);
		sw_buf_reset(&s->received);
	}
	return 0;
}

static void dispatcher_on_closed(void *arg)
{
	store_free(arg);
}

static int teardown(void **state)
{
	(void)state;
	if (fixture.dispatcher != NULL)
		dispatcher_close(fixture.dispatcher, dispatcher_on_closed, fixture.store);
	if (fixture.report != NULL)
		answer_report(SW_ECANCELED);
	uv_run(&fixture.loop, UV_RUN_DEFAULT);
	for (struct rpc_stream *s = agent1; s <= agent3; s++) {
		assert_int_not_equal(s->end_code, STILL_OPEN);
		sw_buf_fini(&s->received);
	}
	return uv_loop_close(&fixture.loop);
}

/* ---- messages to agents ---- */

static void no_snapshot_is_sent_until_the_leader_knows_of_the_new_agent(void **state)
{
	(void)state;
	fake_now_ms += 5000; /* an idle manager sends an empty report every five seconds */
	open_session(agent3);
	dispatcher_on_managers_changed(fixture.dispatcher);
	send_as_agent(agent3, "heartbeat: true");
	fire_timer_after(250);
	assert_int_equal(agent3->received.len + fixture.report->n_nodes, 0);
	send_as_agent(agent3, "hello { }");
	assert_true(has_received(agent3, "has_role: true"));
	assert_true(has_received(agent3, "node_id: 0000000000003"));
	assert_true(has_received(agent3, "roster"));
	answer_report(0);
	answer_report(SW_EUNAVAIL);
	fire_timer_after(250);
	assert_false(has_received(agent3, "snapshot"));
	answer_report(0);
	assert_true(has_received(agent3, "snapshot"));
}

/* The agent has seen index 5, while the manager's store is at index 4. */
static void a_lagging_manager_serves_an_agent_only_after_catching_up(void **state)
{
	(void)state;
	open_session(agent3);
	send_as_agent(agent3, "hello { last_version: 5 }");
	fire_timer_after(2000);
	assert_false(has_received(agent3, "snapshot"));
	put_object(PB__KIND__KIND_EVENT, 1, "");
	send_as_agent(agent3, "heartbeat: true");
	assert_true(has_received(agent3, "snapshot"));
}

static void every_agent_learns_of_all_managers_and_revocations(void **state)
{
	(void)state;
	dispatcher_on_managers_changed(fixture.dispatcher);
	assert_true(has_received(agent2, "managers: \"m1\" managers: \"m2\""));
	put_object(PB__KIND__KIND_NODE, 1, "spec { role: MANAGER }");
	put_object(PB__KIND__KIND_NODE, 3, "raft_id: 7");
	put_object(PB__KIND__KIND_REVOCATION, 1, "subject: a expires_ms: 9000000");
	put_object(PB__KIND__KIND_REVOCATION, 2, "subject: b expires_ms: 9000000");
	assert_true(has_received(agent2, "managers: 0000000000001 managers: 0000000000003"));
	assert_true(has_received(agent2, "revoked: \"a\" revoked: \"b\""));
	assert_true(has_received(agent2, "index: 8"));
	assert_true(has_received(agent2, "time_ms:"));
	put_object(PB__KIND__KIND_NODE, 3, "-raft_id");
	assert_true(has_received(agent2, "index: 9"));
	put_object(PB__KIND__KIND_NODE, 1, NULL);
	assert_true(has_received(agent2, "index: 10"));
}

static void a_removed_worker_is_notified_at_once(void **state)
{
	(void)state;
	put_object(PB__KIND__KIND_NODE, 2, NULL);
	assert_true(has_received(agent2, "removed: true"));
	assert_int_equal(agent1->received.len, 0);
}

/* Checks that agent1 receives `text` only after its stream has room again. */
static void expect_sent_when_writable(const char *text)
{
	agent1->is_full = true;
	assert_false(has_received(agent1, text));
	agent1->is_full = false;
	assert_true(has_received(agent1, text));
}

static void messages_wait_while_the_stream_is_full(void **state)
{
	(void)state;
	dispatcher_on_managers_changed(fixture.dispatcher);
	expect_sent_when_writable("m1");
	put_object(PB__KIND__KIND_REVOCATION, 1, "");
	expect_sent_when_writable("roster");
	put_object(PB__KIND__KIND_TASK, 1, "node_id: 1 state: TASK_FAILED");
	expect_sent_when_writable("TASK_FAILED");
}

static void a_node_that_never_stops_reporting_waits_for_the_heartbeats(void **state)
{
	int n_reports = 0;

	(void)state;
	for (int i = 0; i < 6000; i++) {
		send_as_agent(agent1, i % 2 == 0 ? "statuses { task_id: 1 message: even }"
						 : "statuses { task_id: 1 message: odd }");
		if (fixture.report != NULL) {
			n_reports++;
			answer_report(0);
		}
	}
	assert_in_range(n_reports, 4990, 5000);
	send_as_agent(agent2, "statuses { task_id: 9 }");
	assert_int_equal(fixture.report->n_nodes, 1);
	assert_int_equal(fixture.report->nodes[0]->node_id, 2);
	answer_report(0);
	fire_timer_after(250);
	assert_int_equal(fixture.report->nodes[0]->node_id, 1);
	assert_int_equal(fixture.report->nodes[0]->n_statuses, 1);
}

/* A batch of changes has at most 500 tasks. */
static void changes_are_sent_in_batches_but_a_snapshot_is_one_message(void **state)
{
	(void)state;
	for (uint64_t id = 1; id <= 501; id++)
		put_object(PB__KIND__KIND_TASK, id, "node_id: 1 state: TASK_FAILED");
	put_object(PB__KIND__KIND_TASK, 501, "message: last");
	assert_true(has_received(agent1, "last"));
	assert_non_null(strstr(strstr(agent1->received.data, "tasks {"), "assignments {"));
	sw_buf_reset(&agent1->received);
	open_session(agent1);
	agent1->end_code = STILL_OPEN; /* forget how the old session ended */
	send_as_agent(agent1, "hello { last_version: 1 }");
	assert_true(has_received(agent1, "last"));
	assert_null(strstr(strstr(agent1->received.data, "tasks {"), "assignments {"));
}

static void changes_are_merged_while_a_message_is_queued(void **state)
{
	(void)state;
	agent1->queued_bytes = 1;
	put_object(PB__KIND__KIND_TASK, 1, "node_id: 1 state: TASK_FAILED message: first");
	assert_false(has_received(agent1, "tasks"));
	put_object(PB__KIND__KIND_TASK, 1, "message: second");
	agent1->queued_bytes = 0;
	assert_true(has_received(agent1, "second"));
	assert_false(has_received(agent1, "first"));
}

/* Returns `prefix` followed by `n` letters. The caller frees the result. */
static char *pad_with_letters(const char *prefix, size_t n)
{
	char *text = sw_asprintf("%s%*s", prefix, (int)n, "");

	memset(text + strlen(prefix), 'x', n);
	return text;
}

static void every_large_message_is_split_into_parts_in_the_same_way(void **state)
{
	sw_autofree char *task =
		pad_with_letters("node_id: 1 state: TASK_FAILED message: ", 600000);
	sw_autofree char *first_received = NULL;

	(void)state;
	for (uint64_t id = 1; id <= 3; id += 2) {
		put_object(PB__KIND__KIND_TASK, id, task);
		put_object(PB__KIND__KIND_TASK, id + 1, task);
		expect_sent_when_writable("last_part: true");
		if (first_received == NULL)
			first_received = sw_strdup(sw_buf_str(&agent1->received));
		assert_string_equal(sw_buf_str(&agent1->received), first_received);
		assert_true(has_received(agent1, "1048576")); /* the size of a full part */
		sw_buf_reset(&agent1->received);
	}
}

/*
 * Calls put_object, then checks that agent1 receives `expected`. If `expected` is NULL, agent1 must
 * receive nothing.
 */
static void put_object_and_expect(Pb__Kind kind, uint64_t id, const char *text,
				  const char *expected)
{
	run_loop_once();
	sw_buf_reset(&agent1->received);
	put_object(kind, id, text);
	run_loop_once();
	if (expected == NULL ? agent1->received.len > 0 : !has_received(agent1, expected))
		fail_msg("expected %s in \"%s\"", expected != NULL ? expected : "nothing",
			 sw_buf_str(&agent1->received));
}

static void an_agent_is_sent_its_role_and_settings_only_when_they_change(void **state)
{
	(void)state;
	put_object_and_expect(PB__KIND__KIND_NODE, 1, "message: busy", NULL);
	put_object_and_expect(PB__KIND__KIND_EVENT, 1, "", NULL);
	put_object_and_expect(PB__KIND__KIND_EVENT, 1, NULL, NULL);
	put_object_and_expect(PB__KIND__KIND_CLUSTER, 1, "webhooks { }", NULL);
	put_object_and_expect(PB__KIND__KIND_CLUSTER, 1, "heartbeat_ms: 700", "heartbeat_ms: 700");
}

static void a_revocation_is_not_listed_once_it_has_expired(void **state)
{
	sw_autofree char *text =
		sw_asprintf("subject: a expires_ms: %lld", (long long)sw_wall_ms());

	(void)state;
	put_object_and_expect(PB__KIND__KIND_REVOCATION, 1, text, "roster");
	assert_false(has_received(agent1, "revoked"));
}

/*
 * A revision is a version of a service's task spec. An agent drops any revision that is no longer
 * used by a task on its node.
 */
static void a_dropped_revision_is_sent_again_when_a_task_needs_it(void **state)
{
	static const char task[] = "node_id: 1 revision_id: 1 state: TASK_ASSIGNED";

	(void)state;
	put_object(PB__KIND__KIND_REVISION, 1,
		   "task { container { image: \"reg:1/a\" secrets { object_id: gone } configs { "
		   "object_id: gone } } }");
	put_object_and_expect(PB__KIND__KIND_TASK, 1, task, "revisions {");
	put_object_and_expect(PB__KIND__KIND_TASK, 2, task, "tasks {");
	assert_false(has_received(agent1, "revisions {"));
	put_object_and_expect(PB__KIND__KIND_TASK, 1, NULL, "removed_tasks");
	put_object_and_expect(PB__KIND__KIND_REGISTRY, 1, "spec { name: \"reg:1\" auth: one }",
			      "one");
	put_object_and_expect(PB__KIND__KIND_TASK, 2, NULL, "removed_tasks");
	put_object_and_expect(PB__KIND__KIND_REGISTRY, 1, "spec { auth: two }", NULL);
	put_object_and_expect(PB__KIND__KIND_TASK, 3, task, "revisions {");
}

static void tasks_with_incomplete_revisions_are_sent_without_registry_credentials(void **state)
{
	static const char *const revisions[] = {"", "task { }"};

	(void)state;
	put_object(PB__KIND__KIND_REGISTRY, 1, "spec { name: reg }");
	for (size_t i = 0; i < SW_COUNT(revisions); i++) {
		sw_autofree char *task = sw_asprintf("node_id: 1 revision_id: %zu state: "
						     "TASK_ASSIGNED networks { network_id: 7 }",
						     i + 1);

		put_object(PB__KIND__KIND_REVISION, i + 1, revisions[i]);
		put_object_and_expect(PB__KIND__KIND_TASK, i + 1, task, "endpoints {");
		assert_false(has_received(agent1, "registries"));
	}
	put_object(PB__KIND__KIND_REVISION, 1, NULL);
	put_object_and_expect(PB__KIND__KIND_REGISTRY, 1, "spec { auth: one }", NULL);
}

static void a_node_is_told_about_a_network_only_while_it_has_a_live_task_there(void **state)
{
	(void)state;
	put_object_and_expect(
		PB__KIND__KIND_TASK, 1,
		"node_id: 1 revision_id: r state: TASK_PENDING networks { network_id: 7 }", NULL);
	put_object_and_expect(PB__KIND__KIND_TASK, 1, "state: TASK_ASSIGNED", "endpoints {");
	put_object_and_expect(PB__KIND__KIND_TASK, 1, "state: TASK_STARTING", NULL);
	put_object_and_expect(PB__KIND__KIND_TASK, 1, "state: TASK_RUNNING", "ready: true");
	assert_false(has_received(agent1, "snapshot"));
	put_object(PB__KIND__KIND_TASK, 1, "state: TASK_FAILED");
	send_as_agent(agent1, "heartbeat: true");
	assert_true(has_received(agent1, "removed_networks"));
	put_object_and_expect(
		PB__KIND__KIND_TASK, 2,
		"node_id: 1 revision_id: r state: TASK_ASSIGNED networks { network_id: 7 }",
		"endpoints {");
	put_object_and_expect(PB__KIND__KIND_TASK, 1, NULL, "removed_tasks");
	assert_false(has_received(agent1, "removed_networks"));

	/* If a network is needed again before its removal has been sent, the removal is dropped. */
	put_object(PB__KIND__KIND_TASK, 2, NULL);
	put_object(PB__KIND__KIND_TASK, 3,
		   "node_id: 1 revision_id: r state: TASK_ASSIGNED networks { network_id: 7 }");
	assert_true(has_received(agent1, "snapshot"));
	assert_false(has_received(agent1, "removed_networks"));
}

static void a_node_is_a_network_peer_only_while_it_has_a_task_on_the_network(void **state)
{
	static const char task[] =
		"node_id: 2 revision_id: r state: TASK_RUNNING networks { network_id: 7 }";

	(void)state;
	put_object(PB__KIND__KIND_NODE, 2, "description { address: 10.0.0.2 }");
	put_object(PB__KIND__KIND_TASK, 1,
		   "node_id: 1 revision_id: r state: TASK_RUNNING networks { network_id: 7 }");
	put_object_and_expect(PB__KIND__KIND_TASK, 2, task, " peers {");
	put_object_and_expect(PB__KIND__KIND_TASK, 3, task, "endpoints {");
	assert_false(has_received(agent1, "peers"));
	put_object_and_expect(PB__KIND__KIND_TASK, 2, "state: TASK_FAILED",
			      "removed_endpoints: 0000000000002");
	assert_false(has_received(agent1, "peers"));
	put_object_and_expect(PB__KIND__KIND_NODE, 2, "description { address: 10.0.0.3 }",
			      "endpoints {");
	assert_false(has_received(agent1, "removed"));
	put_object_and_expect(PB__KIND__KIND_TASK, 3, NULL, "removed_peers: 0000000000002");
}

static void only_services_that_publish_ports_cause_ingress_updates(void **state)
{
	(void)state;
	put_object_and_expect(PB__KIND__KIND_SERVICE, 1,
			      "spec { name: web } ports { published: 80 mode: PUBLISH_INGRESS }",
			      "published: 80");
	put_object_and_expect(PB__KIND__KIND_SERVICE, 1, "spec { replicas: 2 }", NULL);
	put_object_and_expect(PB__KIND__KIND_SERVICE, 1, "spec { task { } }", "published: 80");
	put_object_and_expect(PB__KIND__KIND_SERVICE, 1, "spec { -task }", "published: 80");
	put_object_and_expect(PB__KIND__KIND_SERVICE, 1,
			      "ports { published: 81 mode: PUBLISH_INGRESS }", "published: 81");
	put_object_and_expect(PB__KIND__KIND_SERVICE, 2, "spec { name: db }", NULL);
	put_object_and_expect(PB__KIND__KIND_SERVICE, 2, NULL, NULL);
	put_object(PB__KIND__KIND_REVISION, 1,
		   "ports { published: 81 mode: PUBLISH_INGRESS } "
		   "task { container { hostname: own } }");
	put_object_and_expect(PB__KIND__KIND_TASK, 1,
			      "node_id: 2 service_id: 1 revision_id: 1 state: TASK_RUNNING",
			      "hostname: \"own\"");
	assert_false(has_received(agent1, "peers"));
	put_object_and_expect(PB__KIND__KIND_SERVICE, 1, NULL, "removed_services");
	put_object_and_expect(PB__KIND__KIND_TASK, 1, "restarting: true", "endpoints {");
	assert_false(has_received(agent1, "hostname"));
	put_object(PB__KIND__KIND_REVISION, 1, NULL);
	put_object_and_expect(PB__KIND__KIND_TASK, 1, NULL, "removed_endpoints: 0000000000001");
}

/* ---- reports ---- */

static void heartbeats_wait_for_the_timer_and_only_changes_are_reported(void **state)
{
	(void)state;
	send_as_agent(agent1, "statuses { task_id: a } statuses { task_id: b }");
	assert_null(fixture.report->nodes[0]->description);
	answer_report(0);
	send_as_agent(agent1, "statuses { task_id: a }");
	send_as_agent(agent2, "heartbeat: true");
	assert_null(fixture.report);
	fire_timer_after(250);
	assert_int_equal(fixture.report->n_nodes, 2);
	answer_report(0);
	send_as_agent(agent1,
		      "hello { description { hostname: new } } statuses { task_id: b pid: 7 }");
	assert_int_equal(fixture.report->nodes[0]->n_statuses, 1);
	assert_string_equal(fixture.report->nodes[0]->description->hostname, "new");
	assert_int_equal(agent1->received.len, 0);
}

static void expect_two_statuses_per_node(void)
{
	assert_int_equal(fixture.report->n_nodes, 2);
	for (size_t i = 0; i < 2; i++)
		assert_int_equal(fixture.report->nodes[i]->n_statuses, 2);
}

static void current_statuses_are_resent_after_a_failure_or_a_change_of_leader(void **state)
{
	(void)state;
	put_object(PB__KIND__KIND_TASK, 3, "node_id: 1");
	send_statuses(agent1, 3);
	send_statuses(agent2, 2);
	run_loop_once();
	answer_report(0);
	put_object(PB__KIND__KIND_TASK, 3, NULL);
	run_loop_once();
	dispatcher_resend_reports(fixture.dispatcher);
	send_statuses(agent1, 1); /* an unchanged status, which serves as a heartbeat */
	send_statuses(agent2, 1);
	run_loop_once();
	expect_two_statuses_per_node();
	answer_report(SW_EUNAVAIL);
	assert_null(fixture.report);
	fire_timer_after(250);
	expect_two_statuses_per_node();
}

static void a_description_is_resent_after_a_failure(void **state)
{
	(void)state;
	send_as_agent(agent1, "hello { description { hostname: new } }");
	answer_report(SW_EUNAVAIL);
	fire_timer_after(250);
	assert_string_equal(fixture.report->nodes[0]->description->hostname, "new");
}

/*
 * The agent has moved to another manager and reported two changes there: the node has a new
 * address, and task 1 is restarting. The agent's old session on this manager must not overwrite
 * either change.
 */
static void a_stale_session_does_not_overwrite_newer_data(void **state)
{
	(void)state;
	put_object(PB__KIND__KIND_TASK, 1, "node_id: 1 state: TASK_RUNNING restarting: true");
	put_object(PB__KIND__KIND_TASK, 2, "node_id: 1 state: TASK_RUNNING");
	send_as_agent(agent1, "statuses { task_id: 1 state: TASK_RUNNING } "
			      "statuses { task_id: 2 state: TASK_FAILED }");
	answer_report(0);
	put_object(PB__KIND__KIND_NODE, 1, "description { address: 10.0.0.2 }");
	dispatcher_resend_reports(fixture.dispatcher);
	run_loop_once();
	assert_null(fixture.report->nodes[0]->description);
	assert_int_equal(fixture.report->nodes[0]->n_statuses, 1);
	assert_int_equal(fixture.report->nodes[0]->statuses[0]->task_id, 2);
}

static void a_live_session_corrects_a_stale_description_in_the_store(void **state)
{
	(void)state;
	put_object(PB__KIND__KIND_NODE, 1, "description { address: 10.0.0.2 }");
	send_as_agent(agent1, "heartbeat: true");
	send_as_agent(agent2, "heartbeat: true");
	fire_timer_after(250);
	assert_non_null(fixture.report->nodes[0]->description);
	assert_string_equal(fixture.report->nodes[0]->description->address, "");
	assert_null(fixture.report->nodes[1]->description);
}

static void a_flood_of_statuses_is_bounded_and_does_not_hold_up_other_nodes(void **state)
{
	size_t n_reported = 0;

	(void)state;
	send_statuses(agent1, 20001); /* one more than the limit per node */
	send_as_agent(agent2, "statuses { task_id: a }");
	for (int i = 0; fixture.report != NULL; i++) {
		assert_int_equal(fixture.report->nodes[0]->node_id, i == 1 ? 2 : 1);
		for (size_t k = 0; k < fixture.report->n_nodes; k++)
			n_reported += fixture.report->nodes[k]->n_statuses;
		answer_report(0);
	}
	assert_int_equal(n_reported, 20000 + 1);
}

static void a_report_has_at_most_2000_statuses_and_descriptions_in_total(void **state)
{
	(void)state;
	send_statuses(agent1, 2001);
	send_as_agent(agent2, "hello { description { hostname: new } }");
	assert_int_equal(fixture.report->nodes[0]->n_statuses, 2000);
	assert_int_equal(fixture.report->n_nodes, 1);
	answer_report(0);
	assert_string_equal(fixture.report->nodes[0]->description->hostname, "new");
	assert_int_equal(fixture.report->nodes[1]->n_statuses, 1);
}

static void the_size_of_a_report_is_limited_to_one_mebibyte(void **state)
{
	sw_autofree char *message = pad_with_letters("", 1000);
	size_t n_reported = 0;

	(void)state;
	for (unsigned id = 1; id <= 1500; id++) {
		Pb__TaskStatus status = PB__TASK_STATUS__INIT, *status_pointer = &status;
		Pb__AgentMessage m = PB__AGENT_MESSAGE__INIT;

		status.task_id = id;
		status.message = message;
		m.statuses = &status_pointer;
		m.n_statuses = 1;
		agent1->ops->on_message(agent1, &m.base, agent1->arg);
	}
	send_as_agent(agent2, "statuses { task_id: a }");
	assert_in_range(fixture.report->nodes[0]->n_statuses, 1000, 1048);
	assert_int_equal(fixture.report->n_nodes, 1);
	for (; fixture.report != NULL; answer_report(0))
		for (size_t i = 0; i < fixture.report->n_nodes; i++)
			n_reported += fixture.report->nodes[i]->n_statuses;
	assert_int_equal(n_reported, 1500 + 1);
}

static void existing_statuses_can_still_be_updated_when_a_node_is_at_its_limit(void **state)
{
	(void)state;
	send_statuses(agent1, 20000);
	run_loop_once();
	while (fixture.report != NULL)
		answer_report(0);
	send_as_agent(agent1, "statuses { task_id: 1 pid: 7 }");
	assert_non_null(fixture.report);
	assert_int_equal(fixture.report->nodes[0]->statuses[0]->pid, 7);
}

static void a_retry_omits_removed_tasks_and_anything_already_delivered(void **state)
{
	(void)state;
	put_object(PB__KIND__KIND_TASK, 1, "node_id: 1");
	put_object(PB__KIND__KIND_TASK, 2, "node_id: 1");
	put_object(PB__KIND__KIND_TASK, 3, "node_id: 1");
	send_as_agent(agent1, "statuses { task_id: 1 } statuses { task_id: 2 }");
	put_object(PB__KIND__KIND_TASK, 1, NULL);
	put_object(PB__KIND__KIND_TASK, 3, NULL);
	answer_report(SW_EUNAVAIL);
	fire_timer_after(250);
	assert_int_equal(fixture.report->nodes[0]->n_statuses, 1);
	assert_int_equal(fixture.report->nodes[0]->statuses[0]->task_id, 2);
	assert_null(fixture.report->nodes[0]->description);
}

static void an_idle_manager_reports_every_five_seconds(void **state)
{
	(void)state;
	fire_timer_after(4999);
	assert_null(fixture.report);
	fire_timer_after(1);
	answer_report(0);
	fake_now_ms += 5000;
	send_as_agent(agent1, "heartbeat: true"); /* a heartbeat does not trigger the report */
	assert_null(fixture.report);
}

/* In an ack, an agent tells the manager which version of a network it has applied. */
static void acks_are_ignored_until_the_node_has_been_sent_its_snapshot(void **state)
{
	(void)state;
	open_session(agent3);
	send_as_agent(agent3, "acks { network_id: a version: 3 }");
	send_as_agent(agent3, "hello { } acks { network_id: a version: 3 }");
	assert_int_equal(fixture.report->nodes[0]->applied_index, 0);
}

/*
 * A node's applied index tells the leader how up to date the node's networks are. It is the store's
 * current index if the agent has acknowledged every network change. Otherwise it is the version of
 * the network that is furthest behind. (A network's version is a store index too.)
 */
static void the_applied_index_of_a_node_is_its_oldest_network_version(void **state)
{
	(void)state;
	put_object(PB__KIND__KIND_TASK, 1,
		   "node_id: 1 revision_id: r state: TASK_RUNNING networks { network_id: a } "
		   "networks { network_id: b }");
	run_loop_once();
	send_as_agent(agent1,
		      "acks { network_id: a version: 3 } acks { network_id: b version: 4 }");
	assert_int_equal(fixture.report->nodes[0]->applied_index, 3);
	answer_report(0);
	put_object(PB__KIND__KIND_EVENT, 1, "");
	send_as_agent(agent1,
		      "acks { network_id: a version: 5 } acks { network_id: b version: 5 }");
	assert_int_equal(fixture.report->nodes[0]->applied_index, 6);
}

/* ---- the end of a session ---- */

static void sessions_end_only_after_ten_seconds_without_a_leader(void **state)
{
	(void)state;
	fire_timer_after(5000);
	answer_report(SW_EUNAVAIL);
	fire_timer_after(5000);
	answer_report(0);
	fire_timer_after(10000);
	answer_report(SW_EUNAVAIL);
	fire_timer_after(9999);
	answer_report(SW_EUNAVAIL);
	assert_int_equal(agent1->end_code, STILL_OPEN);
	open_session(agent3);
	send_as_agent(agent3, "hello { last_version: 1 }");
	fire_timer_after(1);
	assert_int_equal(agent1->end_code, SW_EUNAVAIL);
	assert_int_equal(agent2->end_code, SW_EUNAVAIL);
	assert_int_equal(agent3->end_code, STILL_OPEN);
}

static void a_manager_that_is_behind_has_three_seconds_to_catch_up(void **state)
{
	(void)state;
	open_session(agent3);
	send_as_agent(agent3, "hello { last_version: 99 }");
	fire_timer_after(2999);
	assert_int_equal(agent3->end_code, STILL_OPEN);
	fire_timer_after(1);
	assert_int_equal(agent3->end_code, SW_EUNAVAIL);
}

static void a_new_session_ends_after_ten_seconds_without_a_leader(void **state)
{
	(void)state;
	open_session(agent3);
	send_as_agent(agent3, "hello { last_version: 1 }");
	answer_report(SW_EUNAVAIL);
	fire_timer_after(10000);
	assert_int_equal(agent3->end_code, SW_EUNAVAIL);
}

static void an_agent_can_disconnect_while_its_report_is_in_flight(void **state)
{
	(void)state;
	send_as_agent(agent1, "statuses { task_id: a }");
	agent1->ops->on_half_close(agent1, agent1->arg);
	assert_int_equal(agent1->end_code, 0);
	agent1->ops->on_end(agent1, &(struct sw_error){0}, agent1->arg);
	answer_report(SW_EUNAVAIL);
	fire_timer_after(5000);
	assert_int_equal(fixture.report->n_nodes, 0);
}

static void an_agent_that_is_too_old_for_the_cluster_is_refused(void **state)
{
	(void)state;
	store_set_max_format_version(fixture.store, 7);
	put_object(PB__KIND__KIND_CLUSTER, 1, "format_version: 7");
	send_as_agent(agent1, "hello { description { format_version: 6 } }");
	send_as_agent(agent2, "hello { description { format_version: 7 } }");
	assert_true(agent1->end_code < 0);
	assert_int_equal(agent2->end_code, STILL_OPEN);
}

static void a_manager_without_a_cluster_object_refuses_agents(void **state)
{
	(void)state;
	put_object(PB__KIND__KIND_CLUSTER, 1, NULL);
	open_session(agent3);
	assert_int_equal(agent3->end_code, SW_EUNAVAIL);
}

/*
 * A Raft snapshot is a copy of the whole store. It may contain revocations and role changes whose
 * log entries this manager never saw.
 */
static void agents_are_brought_up_to_date_after_a_raft_snapshot(void **state)
{
	struct store_snapshot *raft_snapshot = store_snapshot_begin(fixture.store);
	uint8_t data[1024];
	size_t n = store_snapshot_read(raft_snapshot, data, sizeof data);

	(void)state;
	store_snapshot_end(raft_snapshot);
	assert_int_equal(store_restore(fixture.store, data, n, NULL), 0);
	assert_true(has_received(agent2, "snapshot: true"));
	assert_true(has_received(agent2, "roster"));
	assert_true(has_received(agent2, "has_role: true"));
}

static void a_manager_that_is_stopping_refuses_agents(void **state)
{
	(void)state;
	dispatcher_close(fixture.dispatcher, dispatcher_on_closed, fixture.store);
	open_session(agent3);
	fixture.dispatcher = NULL;
	assert_int_equal(agent1->end_code, SW_EUNAVAIL);
	assert_int_equal(agent3->end_code, SW_EUNAVAIL);
}

/* ---- clones ---- */

/* Node 1 is at the address "a". agent3 connects from `source`, with that node's certificate. */
static void connect_as_node1(const char *source, const char *hello)
{
	put_object(PB__KIND__KIND_NODE, 1, "description { address: a boot_id: first }");
	agent3->peer = (struct rpc_peer){.node_id = 1, .address = source};
	open_session(agent3);
	send_as_agent(agent3, hello);
}

static void answer_claim(int verdict)
{
	assert_non_null(fixture.claim_cb);
	take_ptr (&fixture.claim_cb)(fixture.claim_arg, verdict);
	run_loop_once();
}

static void a_clone_does_not_disturb_the_original(void **state)
{
	(void)state;
	/* The clone has even inherited the advertised address. */
	connect_as_node1("b:999", "hello { description { address: a boot_id: second } }");
	assert_string_equal(fixture.claimed_address, "b");
	send_as_agent(agent3, "heartbeat: true statuses { task_id: 1 }");
	answer_claim(PB__CLAIM_VERDICT__CLAIM_REFUSED);
	fire_timer_after(250);
	assert_int_equal(agent3->end_code, SW_EEXIST);
	assert_int_equal(agent3->received.len, 0);
	assert_int_equal(agent1->end_code, STILL_OPEN);
	assert_null(fixture.report);
}

static void a_node_that_moved_is_admitted_after_the_verdict(void **state)
{
	(void)state;
	connect_as_node1("b:999", "hello { description { address: b } }");
	answer_claim(PB__CLAIM_VERDICT__CLAIM_PENDING);
	fire_timer_after(250);
	assert_int_equal(agent1->end_code, STILL_OPEN);
	answer_claim(PB__CLAIM_VERDICT__CLAIM_GRANTED);
	assert_int_equal(agent1->end_code, SW_ECANCELED);
	assert_string_equal(fixture.report->nodes[0]->description->address, "b");
}

static void a_reboot_needs_no_verdict(void **state)
{
	(void)state;
	connect_as_node1("a:999", "hello { description { address: a boot_id: second } }");
	assert_null(fixture.claim_cb);
	assert_true(has_received(agent3, "roster"));
}

static void a_claim_has_a_deadline(void **state)
{
	(void)state;
	connect_as_node1("b:999", "hello { description { address: b } }");
	fire_timer_after(16000);
	assert_int_equal(agent3->end_code, SW_EUNAVAIL);
	answer_claim(PB__CLAIM_VERDICT__CLAIM_GRANTED);
	assert_int_equal(agent1->end_code, STILL_OPEN);
}

static void a_session_ends_when_its_node_moves(void **state)
{
	(void)state;
	connect_as_node1("a:999", "hello { description { address: a } }");
	put_object(PB__KIND__KIND_NODE, 1, "description { address: b }");
	assert_int_equal(agent3->end_code, SW_ECANCELED);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			no_snapshot_is_sent_until_the_leader_knows_of_the_new_agent, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_lagging_manager_serves_an_agent_only_after_catching_up, setup, teardown),
		cmocka_unit_test_setup_teardown(every_agent_learns_of_all_managers_and_revocations,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_removed_worker_is_notified_at_once, setup,
						teardown),
		cmocka_unit_test_setup_teardown(messages_wait_while_the_stream_is_full, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			changes_are_sent_in_batches_but_a_snapshot_is_one_message, setup, teardown),
		cmocka_unit_test_setup_teardown(changes_are_merged_while_a_message_is_queued, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			every_large_message_is_split_into_parts_in_the_same_way, setup, teardown),
		cmocka_unit_test_setup_teardown(
			an_agent_is_sent_its_role_and_settings_only_when_they_change, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_revocation_is_not_listed_once_it_has_expired,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_dropped_revision_is_sent_again_when_a_task_needs_it, setup, teardown),
		cmocka_unit_test_setup_teardown(
			tasks_with_incomplete_revisions_are_sent_without_registry_credentials,
			setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_node_is_told_about_a_network_only_while_it_has_a_live_task_there, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_node_is_a_network_peer_only_while_it_has_a_task_on_the_network, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			only_services_that_publish_ports_cause_ingress_updates, setup, teardown),
		cmocka_unit_test_setup_teardown(
			heartbeats_wait_for_the_timer_and_only_changes_are_reported, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			current_statuses_are_resent_after_a_failure_or_a_change_of_leader, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_description_is_resent_after_a_failure, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_stale_session_does_not_overwrite_newer_data,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_live_session_corrects_a_stale_description_in_the_store, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_flood_of_statuses_is_bounded_and_does_not_hold_up_other_nodes, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_report_has_at_most_2000_statuses_and_descriptions_in_total, setup,
			teardown),
		cmocka_unit_test_setup_teardown(the_size_of_a_report_is_limited_to_one_mebibyte,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			existing_statuses_can_still_be_updated_when_a_node_is_at_its_limit, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_retry_omits_removed_tasks_and_anything_already_delivered, setup,
			teardown),
		cmocka_unit_test_setup_teardown(an_idle_manager_reports_every_five_seconds, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			acks_are_ignored_until_the_node_has_been_sent_its_snapshot, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			the_applied_index_of_a_node_is_its_oldest_network_version, setup, teardown),
		cmocka_unit_test_setup_teardown(
			sessions_end_only_after_ten_seconds_without_a_leader, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_manager_that_is_behind_has_three_seconds_to_catch_up, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_new_session_ends_after_ten_seconds_without_a_leader, setup, teardown),
		cmocka_unit_test_setup_teardown(
			an_agent_can_disconnect_while_its_report_is_in_flight, setup, teardown),
		cmocka_unit_test_setup_teardown(an_agent_that_is_too_old_for_the_cluster_is_refused,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_manager_without_a_cluster_object_refuses_agents,
						setup, teardown),
		cmocka_unit_test_setup_teardown(agents_are_brought_up_to_date_after_a_raft_snapshot,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_manager_that_is_stopping_refuses_agents, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_clone_does_not_disturb_the_original, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_node_that_moved_is_admitted_after_the_verdict,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_node_that_never_stops_reporting_waits_for_the_heartbeats, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_reboot_needs_no_verdict, setup, teardown),
		cmocka_unit_test_setup_teardown(a_claim_has_a_deadline, setup, teardown),
		cmocka_unit_test_setup_teardown(a_session_ends_when_its_node_moves, setup,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
