// links: dispatch
// with: lib/msg_text.c
/*
 * The dispatcher's session with one agent, over a real connection: assignments, reports to the
 * leader, size limits and the end of the session.
 */
#include "base/buf.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/loop.h"
#include "base/str.h"
#include "manager/dispatch/dispatch.h"
#include "proto/pki/pki.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/assignment_world.h"
#include "tests/unit/shifted_time.h"

#include <stdio.h>
#include <stdlib.h>

enum { TIMEOUT_MS = 20000, CLUSTER = 1, LARGE_SIZE = 3 << 20, SETTLE_TURNS = 200 };
#define DAY_MS (24LL * 3600 * 1000)
static const char node_name[] = "0000000000abc";

struct world {
	uv_loop_t loop;
	struct sw_closer closer;
	struct sw_timer timeout;
	struct sw_later reported;
	struct store *store;
	struct dispatch *dispatch;
	struct rpc_server *server;
	struct rpc_channel *channel;
	struct rpc_stream *stream;
	char *ca, *ca_key;
	uint64_t index, node;
	void (*report_cb)(void *arg, int rc, uint64_t index);
	void *report_arg;
	/* What the agent and the leader have received. */
	char last_letter;           /* the credentials' first letter */
	unsigned auth_messages;     /* messages with credentials */
	unsigned reports;           /* reports that the leader received */
	size_t largest_report;      /* size of the largest report */
	unsigned statuses_received; /* statuses in the reports */
	bool drop_next, lost;       /* the next report with statuses is never answered */
	size_t message_length;      /* the length of the status message in the last report */
	bool autolock, has_unlock_key;
	bool isolated; /* all reports fail */
	/* messages sent to the agent and the leader, except assignments */
	struct sw_buf sent_text, reported_text;
	bool ended;
	struct sw_error end;
	struct sw_buf parts;
};

static void world_on_timeout(struct sw_timer *t)
{
	(void)t;
	fprintf(stderr, "the test did not finish within %d ms\n", TIMEOUT_MS);
	abort();
}

static void leader_on_reported(struct sw_later *l)
{
	struct world *w = container_of(l, struct world, reported);

	w->reports++;
	w->report_cb(w->report_arg, w->lost || w->isolated ? SW_EUNAVAIL : 0, w->index);
	w->lost = false;
}

static void fake_report(void *arg, const Pb__StatusBatch *b,
			void (*cb)(void *cb_arg, int rc, uint64_t index), void *cb_arg)
{
	struct world *w = arg;
	size_t n = protobuf_c_message_get_packed_size(&b->base);

	w->largest_report = n > w->largest_report ? n : w->largest_report;
	if (b->n_nodes > 0 && b->nodes[0]->n_statuses > 0) {
		w->statuses_received += (unsigned)b->nodes[0]->n_statuses;
		w->message_length = strlen(b->nodes[0]->statuses[0]->message);
		w->lost = w->drop_next;
		w->drop_next = false;
	}
	msg_text_put(&b->base, &w->reported_text);
	w->report_cb = cb;
	w->report_arg = cb_arg;
	sw_later_schedule(&w->reported);
}

static char **stub_managers(void *arg)
{
	(void)arg;
	return NULL;
}

static void commit(struct world *w, struct store_tx *tx)
{
	commit_to(w->store, &w->index, tx);
}

static void add_node(struct world *w, struct store_tx *tx)
{
	Pb__Node *n = sw_new(Pb__Node);
	Pb__Cluster *c = sw_new(Pb__Cluster);

	pb__cluster__init(c);
	c->id = CLUSTER;
	store_tx_create(tx, PB__KIND__KIND_CLUSTER, c);
	pb__node__init(n);
	n->id = w->node;
	n->spec = sw_new(Pb__NodeSpec);
	pb__node_spec__init(n->spec);
	store_tx_create(tx, PB__KIND__KIND_NODE, n);
}

/* Stores credentials that consist of `n` copies of `letter`. */
static void log_in(struct world *w, char letter, size_t n)
{
	sw_autofree char *auth = sw_alloc(n + 1);

	memset(auth, letter, n);
	log_in_to(w->store, &w->index, auth);
}

static struct rpc_tls *tls_of(struct world *w, const char *ou)
{
	sw_autofree char *csr = NULL, *cert = NULL;
	struct sw_error err;
	struct rpc_tls *tls;
	char *key = NULL;

	assert_int_equal(pki_new_request(&key, &csr, &err), 0);
	assert_int_equal(
		pki_sign(w->ca, w->ca_key, csr, node_name, ou, "cluster1", DAY_MS, &cert, &err), 0);
	tls = rpc_tls_new(cert, key, w->ca, &err);
	assert_non_null(tls);
	pki_free_key(key);
	return tls;
}

static void record_assignments(struct world *w, const Pb__Assignments *a)
{
	if (a->n_registries == 0)
		return;
	w->last_letter = a->registries[0]->spec->auth[0];
	w->auth_messages++;
}

static void agent_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__ManagerMessage *message = (const Pb__ManagerMessage *)m;
	struct world *w = arg;
	Pb__Assignments *assembled;

	(void)s;
	if (message->assignments == NULL && message->assignments_part.len == 0)
		msg_text_put(m, &w->sent_text);
	if (message->autolock != NULL) {
		w->autolock = message->autolock->enabled;
		w->has_unlock_key = *message->autolock->key != 0;
	}
	if (message->assignments != NULL)
		record_assignments(w, message->assignments);
	if (message->assignments_part.len == 0)
		return;
	assert_true(sw_buf_add(&w->parts, message->assignments_part.data,
			       message->assignments_part.len));
	if (!message->last_part)
		return;
	assembled = msg_unpack(&pb__assignments__descriptor, w->parts.data, w->parts.len);
	assert_non_null(assembled);
	record_assignments(w, assembled);
	msg_free(&assembled->base);
	sw_buf_reset(&w->parts);
}

static void agent_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct world *w = arg;

	(void)s;
	w->stream = NULL;
	w->ended = true;
	w->end = *status;
}

static const struct rpc_stream_ops agent_ops = {.on_message = agent_on_message,
						.on_end = agent_on_end};

static void start_dispatcher(struct world *w)
{
	const struct dispatch_env env = {.store = w->store,
					 .loop = &w->loop,
					 .report = fake_report,
					 .manager_addresses = stub_managers,
					 .arg = w};
	struct rpc_table tables[2] = {{dispatch_methods, NULL}, {0}};
	const struct rpc_server_options server_options = {.tables = tables};
	struct rpc_channel_options channel_options = {0};
	struct rpc_tls *tls = tls_of(w, PKI_OU_MANAGER);
	sw_autofree char *address = NULL;
	struct sw_error err;

	w->dispatch = dispatch_new(&env);
	tables[0].arg = w->dispatch;
	w->server = rpc_server_new(&w->loop, &server_options);
	assert_int_equal(rpc_server_listen_tls(w->server, "127.0.0.1:0", tls, &err), 0);
	rpc_tls_unref(tls);
	address = sw_asprintf("127.0.0.1:%d", rpc_server_port(w->server));
	tls = tls_of(w, PKI_OU_WORKER);
	channel_options.address = address;
	channel_options.tls = tls;
	w->channel = rpc_channel_new(&w->loop, &channel_options);
	rpc_tls_unref(tls);
}

/* Sends the agent's only message. From then on, the agent just listens. */
static void attach(struct world *w)
{
	Pb__AgentMessage m = PB__AGENT_MESSAGE__INIT;
	Pb__AgentHello hello = PB__AGENT_HELLO__INIT;

	m.hello = &hello;
	w->stream = rpc_call(w->channel, &dispatch_methods[0], 0, &agent_ops, w);
	assert_true(rpc_stream_send(w->stream, &m.base));
	while (w->auth_messages == 0 || w->reports == 0)
		uv_run(&w->loop, UV_RUN_ONCE);
}

/* Runs until all pending messages have been sent. */
static void settle(struct world *w)
{
	for (unsigned i = 0; i < SETTLE_TURNS; i++)
		uv_run(&w->loop, UV_RUN_NOWAIT);
}

static int setup(void **state)
{
	struct world *w = sw_new(struct world);
	struct store_tx *tx;
	struct sw_error err;

	assert_true(sw_id_parse(node_name, &w->node));
	w->sent_text.max = w->reported_text.max = w->parts.max = 64 << 20;
	assert_int_equal(uv_loop_init(&w->loop), 0);
	sw_timer_init(&w->timeout, &w->loop, &w->closer, world_on_timeout);
	sw_timer_set(&w->timeout, TIMEOUT_MS);
	sw_later_init(&w->reported, &w->loop, &w->closer, leader_on_reported);
	assert_int_equal(pki_new_root("cluster1", &w->ca, &w->ca_key, &err), 0);
	w->store = store_new();
	tx = store_tx_new(w->store, 1);
	add_node(w, tx);
	add_task(tx, w->node);
	commit(w, tx);
	log_in(w, 'a', 1);
	start_dispatcher(w);
	attach(w);
	settle(w);
	*state = w;
	return 0;
}

static void dispatch_on_closed(void *arg)
{
	((struct world *)arg)->dispatch = NULL;
}

static void closer_on_closed(struct sw_closer *c)
{
	(void)c;
}

static int teardown(void **state)
{
	struct world *w = *state;

	dispatch_close(w->dispatch, dispatch_on_closed, w);
	while (w->dispatch != NULL)
		uv_run(&w->loop, UV_RUN_ONCE);
	rpc_channel_close(w->channel, NULL, NULL);
	rpc_server_close(w->server, 0, NULL, NULL);
	sw_later_close(&w->reported);
	sw_timer_close(&w->timeout);
	sw_closer_close(&w->closer, closer_on_closed);
	uv_run(&w->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&w->loop), 0);
	store_free(w->store);
	sw_buf_fini(&w->parts);
	sw_buf_fini(&w->sent_text);
	sw_buf_fini(&w->reported_text);
	free(w->ca);
	pki_free_key(w->ca_key);
	free(w);
	return 0;
}

static void an_agent_that_sends_nothing_gets_each_change(void **state)
{
	struct world *w = *state;

	for (char c = 'b'; c <= 'e'; c++) {
		log_in(w, c, 1);
		while (w->last_letter != c)
			uv_run(&w->loop, UV_RUN_ONCE);
		settle(w);
	}
}

/* The message exceeds what the server buffers for an agent that does not read. */
static void changes_during_a_message_are_sent_after_it(void **state)
{
	struct world *w = *state;
	unsigned before = w->auth_messages;

	rpc_stream_pause(w->stream, true);
	log_in(w, 'b', LARGE_SIZE);
	settle(w);
	log_in(w, 'c', 1);
	settle(w);
	assert_int_equal(w->auth_messages, before);
	rpc_stream_pause(w->stream, false);
	while (w->last_letter != 'c')
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_int_equal(w->auth_messages, before + 2);
}

/* The list of managers is queued before the assignments. */
static void a_change_of_managers_does_not_hold_up_assignments(void **state)
{
	struct world *w = *state;

	dispatch_managers_changed(w->dispatch);
	log_in(w, 'b', 1);
	while (w->last_letter != 'b')
		uv_run(&w->loop, UV_RUN_ONCE);
}

/* The changes exceed the limit for one message, so they must be sent in parts. */
static void assignments_of_any_size_arrive(void **state)
{
	struct world *w = *state;

	log_in(w, 'b', 40 << 20);
	while (w->last_letter != 'b')
		uv_run(&w->loop, UV_RUN_ONCE);
	log_in(w, 'c', 1);
	while (w->last_letter != 'c')
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_false(w->ended);
}

enum { STATUSES = 1000, MESSAGE_LENGTH = 1000 };

/* Sends statuses with messages of this length. The managers do not know these tasks. */
static bool send_statuses(struct world *w, uint64_t first, size_t n, size_t length)
{
	sw_autofree char *letters = sw_alloc(length + 1);
	sw_autofree Pb__TaskStatus *statuses = sw_new_n(Pb__TaskStatus, n);
	sw_autofree Pb__TaskStatus **list = sw_new_n(Pb__TaskStatus *, n);
	Pb__AgentMessage m = PB__AGENT_MESSAGE__INIT;

	memset(letters, 'x', length);
	letters[length] = 0;
	for (size_t i = 0; i < n; i++) {
		pb__task_status__init(&statuses[i]);
		statuses[i].task_id = first + i;
		statuses[i].message = letters;
		list[i] = &statuses[i];
	}
	m.statuses = list;
	m.n_statuses = n;
	return rpc_stream_send(w->stream, &m.base);
}

/* A report above the limit would never arrive, nor would the heartbeats of its nodes. */
static void a_report_to_the_leader_fits_in_one_message(void **state)
{
	struct world *w = *state;

	assert_true(send_statuses(w, 1000, 1, 1 << 20));
	while (w->statuses_received < 1)
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_int_equal(w->message_length, 1024);
	for (unsigned i = 1; i <= 5; i++) {
		while (!send_statuses(w, i * 10000, STATUSES, MESSAGE_LENGTH))
			uv_run(&w->loop, UV_RUN_ONCE);
	}
	while (w->statuses_received < 5 * STATUSES + 1)
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_in_range(w->largest_report, 500000, 1100000);
}

/* The manager must repeat a lost report, because the agent does not. */
static void unacknowledged_reports_are_repeated(void **state)
{
	struct world *w = *state;

	w->drop_next = true;
	assert_true(send_statuses(w, TASK, 1, 1));
	while (w->statuses_received < 2)
		uv_run(&w->loop, UV_RUN_ONCE);
	settle(w);
	assert_int_equal(w->statuses_received, 2);
}

static void reports_on_tasks_of_other_nodes_are_ignored(void **state)
{
	struct world *w = *state;
	struct store_tx *tx = store_tx_new(w->store, 1);

	((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, TASK))->node_id = w->node + 1;
	commit(w, tx);
	assert_true(send_statuses(w, TASK, 2, 1));
	while (w->statuses_received < 1)
		uv_run(&w->loop, UV_RUN_ONCE);
	settle(w);
	assert_int_equal(w->statuses_received, 1);
}

static void expect_end(struct world *w, int code)
{
	while (!w->ended)
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_int_equal(w->end.code, code);
}

/* Otherwise every change to the node's row would be as large as the description. */
static void long_descriptions_are_refused(void **state)
{
	struct world *w = *state;
	Pb__AgentMessage m = PB__AGENT_MESSAGE__INIT;
	Pb__AgentHello hello = PB__AGENT_HELLO__INIT;
	Pb__NodeDescription description = PB__NODE_DESCRIPTION__INIT;
	sw_autofree char *name = sw_alloc(65537);

	memset(name, 'x', 65536);
	name[65536] = 0;
	description.hostname = name;
	hello.description = &description;
	m.hello = &hello;
	assert_true(rpc_stream_send(w->stream, &m.base));
	expect_end(w, SW_ETOOBIG);
	assert_non_null(strstr(w->end.msg, "65536 are allowed"));
}

/* An empty status takes two bytes on the wire, but a hundred in memory. */
static void a_flood_of_empty_statuses_is_refused(void **state)
{
	enum { MANY = 1000000 };
	struct world *w = *state;
	sw_autofree uint8_t *p = sw_alloc(2 * MANY);

	for (size_t i = 0; i < MANY; i++) {
		p[2 * i] = 2 << 3 | 2; /* field 2, length-delimited */
		p[2 * i + 1] = 0;
	}
	assert_true(rpc_stream_send_packed(w->stream, p, 2 * MANY));
	expect_end(w, SW_EINVAL);
}

static void the_size_of_a_message_is_bounded(void **state)
{
	struct world *w = *state;

	assert_true(send_statuses(w, 1, 1, 3 << 20));
	expect_end(w, SW_ETOOBIG);
}

static void a_worker_does_not_get_the_unlock_key(void **state)
{
	struct world *w = *state;
	struct store_tx *tx = store_tx_new(w->store, 1);
	Pb__Cluster *c = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, CLUSTER);

	c->autolock = true;
	msg_set_str(&c->unlock_key, "secret");
	commit(w, tx);
	while (!w->autolock)
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_false(w->has_unlock_key);
}

/* Creates or edits an object, or removes it if no text is given. */
static void put_object(struct world *w, Pb__Kind kind, uint64_t id, const char *text)
{
	struct store_tx *tx = store_tx_new(w->store, 1);

	if (store_get(w->store, kind, id) == NULL) {
		struct store_head *head = msg_new(store_kinds[kind].descriptor);

		head->id = id;
		store_tx_create(tx, kind, head);
	}
	if (text != NULL)
		msg_text_edit(store_tx_edit(tx, kind, id), text);
	else
		store_tx_remove(tx, kind, id);
	commit(w, tx);
}

static void agent_sends(struct world *w, const char *text)
{
	sw_automsg ProtobufCMessage *m = msg_text_read(&pb__agent_message__descriptor, text);

	assert_true(rpc_stream_send(w->stream, m));
}

static void await_text(struct world *w, struct sw_buf *b, const char *text)
{
	sw_buf_reset(b);
	while (strstr(sw_buf_str(b), text) == NULL)
		uv_run(&w->loop, UV_RUN_ONCE);
}

static void an_agent_learns_of_roles_keys_and_revocations(void **state)
{
	struct world *w = *state;

	put_object(w, PB__KIND__KIND_CLUSTER, CLUSTER, "heartbeat_ms: 7000");
	await_text(w, &w->sent_text, "heartbeat_ms: 7000");
	put_object(w, PB__KIND__KIND_CLUSTER, CLUSTER, "ca_cert: one former_ca: old");
	await_text(w, &w->sent_text, "roots: \"oneold\"");
	put_object(w, PB__KIND__KIND_CLUSTER, CLUSTER, "ca_cert: two");
	await_text(w, &w->sent_text, "roots: \"twoold\"");
	put_object(w, PB__KIND__KIND_CLUSTER, CLUSTER, "-former_ca");
	await_text(w, &w->sent_text, "roots: \"two\"");
	put_object(w, PB__KIND__KIND_REVOCATION, 1, "subject: expired expires_ms: 1");
	put_object(w, PB__KIND__KIND_REVOCATION, 2, "subject: gone expires_ms: 9000000000000");
	await_text(w, &w->sent_text, "revoked: \"gone\"");
	assert_null(strstr(w->sent_text.data, "expired"));
	assert_null(strstr(w->sent_text.data, "managers:"));
	put_object(w, PB__KIND__KIND_NODE, w->node, "spec { role: MANAGER }");
	await_text(w, &w->sent_text, "managers: 0000000000abc");
	assert_non_null(strstr(w->sent_text.data, "role: MANAGER"));
	put_object(w, PB__KIND__KIND_CLUSTER, CLUSTER, "autolock: true unlock_key: open");
	await_text(w, &w->sent_text, "key: \"open\"");
	put_object(w, PB__KIND__KIND_NODE, w->node, NULL);
	await_text(w, &w->sent_text, "removed: true");
}

static void changes_are_reported_again_after_a_failure_and_to_a_new_leader(void **state)
{
	struct world *w = *state;
	sw_autofree char *first = sw_asprintf("statuses { task_id: %s message: first }",
					      sw_id(TASK).s),
			 *second = sw_asprintf("statuses { task_id: %s message: second }",
					       sw_id(TASK).s);

	agent_sends(w, first);
	await_text(w, &w->reported_text, "first");
	agent_sends(w, second);
	await_text(w, &w->reported_text, "second");
	w->isolated = true;
	agent_sends(w, "hello { description { hostname: renamed } }");
	await_text(w, &w->reported_text, "renamed");
	await_text(w, &w->reported_text, "renamed");
	w->isolated = false;
	settle(w);
	dispatch_resend_reports(w->dispatch);
	await_text(w, &w->reported_text, "second");
	assert_non_null(strstr(w->reported_text.data, "renamed"));
	agent_sends(w, "heartbeat: true");
	await_text(w, &w->reported_text, node_name);
}

static void a_silent_agent_is_not_reported_as_alive(void **state)
{
	struct world *w = *state;

	sw_buf_reset(&w->reported_text);
	mono_shift_ms += 3600000;
	for (unsigned n = w->reports; w->reports == n;)
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_string_equal(sw_buf_str(&w->reported_text), "");
}

static void a_manager_without_a_leader_disconnects_its_agents(void **state)
{
	struct world *w = *state;

	w->isolated = true;
	agent_sends(w, "heartbeat: true");
	await_text(w, &w->reported_text, node_name);
	settle(w);
	mono_shift_ms += 10000;
	expect_end(w, SW_EUNAVAIL);
}

static void attach_again(struct world *w, const char *hello)
{
	w->ended = false;
	w->stream = rpc_call(w->channel, &dispatch_methods[0], 0, &agent_ops, w);
	agent_sends(w, hello);
}

static void a_session_ends_if_it_is_replaced_is_ahead_of_the_manager_or_has_no_node(void **state)
{
	struct world *w = *state;

	attach_again(w, "hello { seen: 1000 }");
	expect_end(w, SW_ECANCELED);
	w->ended = false;
	mono_shift_ms += 3000;
	expect_end(w, SW_EUNAVAIL);
	assert_int_equal(w->auth_messages, 1);
	put_object(w, PB__KIND__KIND_NODE, w->node, NULL);
	attach_again(w, "hello { }");
	expect_end(w, SW_ENOTFOUND);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(an_agent_that_sends_nothing_gets_each_change, setup,
						teardown),
		cmocka_unit_test_setup_teardown(changes_during_a_message_are_sent_after_it, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_change_of_managers_does_not_hold_up_assignments,
						setup, teardown),
		cmocka_unit_test_setup_teardown(assignments_of_any_size_arrive, setup, teardown),
		cmocka_unit_test_setup_teardown(a_report_to_the_leader_fits_in_one_message, setup,
						teardown),
		cmocka_unit_test_setup_teardown(unacknowledged_reports_are_repeated, setup,
						teardown),
		cmocka_unit_test_setup_teardown(reports_on_tasks_of_other_nodes_are_ignored, setup,
						teardown),
		cmocka_unit_test_setup_teardown(long_descriptions_are_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(a_flood_of_empty_statuses_is_refused, setup,
						teardown),
		cmocka_unit_test_setup_teardown(the_size_of_a_message_is_bounded, setup, teardown),
		cmocka_unit_test_setup_teardown(a_worker_does_not_get_the_unlock_key, setup,
						teardown),
		cmocka_unit_test_setup_teardown(an_agent_learns_of_roles_keys_and_revocations,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			changes_are_reported_again_after_a_failure_and_to_a_new_leader, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_silent_agent_is_not_reported_as_alive, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_manager_without_a_leader_disconnects_its_agents,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_session_ends_if_it_is_replaced_is_ahead_of_the_manager_or_has_no_node,
			setup, teardown),
	};
	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
