// links: dispatch
// with: lib/msg_text.c
/*
 * The dispatcher is the part of a manager that sends assignments (tasks and the data they need) to
 * agents, and reports the agents' heartbeats and task statuses to the leader. These tests run a
 * session with one agent over a real connection. They cover messages in both directions, the size
 * limits, and the ways in which a session ends.
 *
 * To trigger new assignments, a test changes the registry credentials that the agent's task needs.
 * The credentials consist of one repeated letter. Each change uses a different letter, so that the
 * test can tell which change has reached the agent.
 */
#include "base/buf.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/loop.h"
#include "base/str.h"
#include "manager/dispatch/dispatcher.h"
#include "proto/pki/pki.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/assignment_fixture.h"
#include "tests/unit/loop_time.h"
#include "tests/unit/shifted_time.h"

#include <stdio.h>
#include <stdlib.h>

enum {
	TIMEOUT_MS = 20000,
	CLUSTER_ID = 1,
	LARGE_CREDENTIALS_SIZE = 3 << 20,
	FLUSH_ITERATIONS = 200
};
#define DAY_MS (24LL * 3600 * 1000)
static const char node_id_text[] = "0000000000abc";

struct fixture {
	uv_loop_t loop;
	struct sw_refcount refcount; /* held by `timeout` and `deferred_answer` */
	struct sw_timer timeout;
	struct sw_deferred deferred_answer; /* delivers the fake leader's answer to a report */
	struct store *store;
	struct dispatcher *dispatcher;
	struct rpc_server *server;
	struct rpc_channel *channel;
	struct rpc_stream *stream;
	char *ca_cert, *ca_key;
	uint64_t applied_index, node_id;
	void (*report_cb)(void *arg, int rc, uint64_t index);
	void *report_arg;
	/* What the agent and the leader have received, and how the leader responds. */
	char credentials_letter;         /* first letter of the latest registry credentials */
	unsigned n_credentials_received; /* counts the messages with credentials */
	unsigned n_reports;              /* reports that the leader received */
	size_t largest_report_bytes;     /* packed size of the largest report */
	unsigned n_statuses_received;    /* statuses in the reports */
	bool fail_next_report;           /* makes the next report with statuses fail */
	bool current_report_fails;       /* makes the in-flight report fail */
	size_t status_text_length;       /* the length of the last reported status text */
	bool autolock_enabled, has_unlock_key;
	bool leader_unreachable; /* makes all reports fail */
	/* Text logs of the messages that each side has received. Assignments are left out. */
	struct sw_buf agent_log, leader_log;
	bool session_ended;
	struct sw_error end_status;
	struct sw_buf assignment_parts; /* collects the parts of a large Assignments message */
};

static void test_on_timeout(struct sw_timer *t)
{
	(void)t;
	fprintf(stderr, "the test did not finish within %d ms\n", TIMEOUT_MS);
	abort();
}

static void leader_on_answer_due(struct sw_deferred *d)
{
	struct fixture *f = container_of(d, struct fixture, deferred_answer);

	f->n_reports++;
	f->report_cb(f->report_arg,
		     f->current_report_fails || f->leader_unreachable ? SW_EUNAVAIL : 0,
		     f->applied_index);
	f->current_report_fails = false;
}

static void fake_send_reports(void *arg, const Pb__StatusBatch *batch,
			      void (*cb)(void *cb_arg, int rc, uint64_t index), void *cb_arg)
{
	struct fixture *f = arg;
	size_t n = protobuf_c_message_get_packed_size(&batch->base);

	f->largest_report_bytes = n > f->largest_report_bytes ? n : f->largest_report_bytes;
	if (batch->n_nodes > 0 && batch->nodes[0]->n_statuses > 0) {
		f->n_statuses_received += (unsigned)batch->nodes[0]->n_statuses;
		f->status_text_length = strlen(batch->nodes[0]->statuses[0]->message);
		f->current_report_fails = f->fail_next_report;
		f->fail_next_report = false;
	}
	msg_text_append(&batch->base, &f->leader_log);
	f->report_cb = cb;
	f->report_arg = cb_arg;
	sw_deferred_schedule(&f->deferred_answer);
}

static char **stub_manager_addresses(void *arg)
{
	(void)arg;
	return NULL;
}

static void commit(struct fixture *f, struct store_tx *tx)
{
	commit_to_store(f->store, &f->applied_index, tx);
}

static void add_cluster_and_node(struct fixture *f, struct store_tx *tx)
{
	Pb__Node *n = sw_new(Pb__Node);
	Pb__Cluster *c = sw_new(Pb__Cluster);

	pb__cluster__init(c);
	c->id = CLUSTER_ID;
	store_tx_create(tx, PB__KIND__KIND_CLUSTER, c);
	pb__node__init(n);
	n->id = f->node_id;
	n->spec = sw_new(Pb__NodeSpec);
	pb__node_spec__init(n->spec);
	store_tx_create(tx, PB__KIND__KIND_NODE, n);
}

/* Stores `n` copies of `letter` as the registry credentials. */
static void store_credentials(struct fixture *f, char letter, size_t n)
{
	sw_autofree char *auth = sw_alloc(n + 1);

	memset(auth, letter, n);
	set_registry_auth(f->store, &f->applied_index, auth);
}

static struct rpc_tls *new_tls_context(struct fixture *f, const char *org_unit)
{
	sw_autofree char *csr = NULL, *cert = NULL;
	struct sw_error err;
	struct rpc_tls *tls;
	char *key = NULL;

	assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
	assert_int_equal(pki_sign(f->ca_cert, f->ca_key, csr, node_id_text, org_unit, "cluster1",
				  DAY_MS, &cert, &err),
			 0);
	tls = rpc_tls_new(cert, key, f->ca_cert, &err);
	assert_non_null(tls);
	pki_free_secret(key);
	return tls;
}

static void record_assignments(struct fixture *f, const Pb__Assignments *a)
{
	if (a->n_registries == 0)
		return;
	f->credentials_letter = a->registries[0]->spec->auth[0];
	f->n_credentials_received++;
}

static void agent_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__ManagerMessage *message = (const Pb__ManagerMessage *)m;
	struct fixture *f = arg;
	Pb__Assignments *assembled;

	(void)s;
	if (message->assignments == NULL && message->assignments_part.len == 0)
		msg_text_append(m, &f->agent_log);
	if (message->autolock != NULL) {
		f->autolock_enabled = message->autolock->enabled;
		f->has_unlock_key = *message->autolock->key != 0;
	}
	if (message->assignments != NULL)
		record_assignments(f, message->assignments);
	if (message->assignments_part.len == 0)
		return;
	assert_true(sw_buf_add(&f->assignment_parts, message->assignments_part.data,
			       message->assignments_part.len));
	if (!message->last_part)
		return;
	assembled = msg_unpack(&pb__assignments__descriptor, f->assignment_parts.data,
			       f->assignment_parts.len);
	assert_non_null(assembled);
	record_assignments(f, assembled);
	msg_free(&assembled->base);
	sw_buf_reset(&f->assignment_parts);
}

static void agent_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct fixture *f = arg;

	(void)s;
	f->stream = NULL;
	f->session_ended = true;
	f->end_status = *status;
}

static const struct rpc_stream_ops agent_ops = {.on_message = agent_on_message,
						.on_end = agent_on_end};

static void start_dispatcher(struct fixture *f)
{
	const struct dispatcher_env env = {.store = f->store,
					   .loop = &f->loop,
					   .send_reports = fake_send_reports,
					   .get_manager_addresses = stub_manager_addresses,
					   .arg = f};
	struct rpc_method_table tables[2] = {{dispatcher_methods, NULL}, {0}};
	const struct rpc_server_options server_options = {.tables = tables};
	struct rpc_channel_options channel_options = {0};
	struct rpc_tls *tls = new_tls_context(f, PKI_OU_MANAGER);
	sw_autofree char *address = NULL;
	struct sw_error err;

	f->dispatcher = dispatcher_new(&env);
	tables[0].arg = f->dispatcher;
	f->server = rpc_server_new(&f->loop, &server_options);
	assert_int_equal(rpc_server_listen_tls(f->server, "127.0.0.1:0", tls, &err), 0);
	rpc_tls_unref(tls);
	address = sw_asprintf("127.0.0.1:%d", rpc_server_port(f->server));
	tls = new_tls_context(f, PKI_OU_WORKER);
	channel_options.address = address;
	channel_options.tls = tls;
	f->channel = rpc_channel_new(&f->loop, &channel_options);
	rpc_tls_unref(tls);
}

/*
 * Opens the session with a hello message, and waits for the first assignments and the first report.
 */
static void open_session(struct fixture *f)
{
	Pb__AgentMessage m = PB__AGENT_MESSAGE__INIT;
	Pb__AgentHello hello = PB__AGENT_HELLO__INIT;

	m.hello = &hello;
	f->stream = rpc_call(f->channel, &dispatcher_methods[0], 0, &agent_ops, f);
	assert_true(rpc_stream_send(f->stream, &m.base));
	while (f->n_credentials_received == 0 || f->n_reports == 0)
		uv_run(&f->loop, UV_RUN_ONCE);
}

/* Runs the loop long enough for all pending messages to be sent. */
static void flush_messages(struct fixture *f)
{
	for (unsigned i = 0; i < FLUSH_ITERATIONS; i++)
		uv_run(&f->loop, UV_RUN_NOWAIT);
}

static int setup(void **state)
{
	struct fixture *f = sw_new(struct fixture);
	struct store_tx *tx;
	struct sw_error err;

	assert_true(sw_id_parse(node_id_text, &f->node_id));
	f->agent_log.max = f->leader_log.max = f->assignment_parts.max = 64 << 20;
	assert_int_equal(uv_loop_init(&f->loop), 0);
	sw_timer_init(&f->timeout, &f->loop, &f->refcount, test_on_timeout);
	sw_timer_set(&f->timeout, TIMEOUT_MS);
	sw_deferred_init(&f->deferred_answer, &f->loop, &f->refcount, leader_on_answer_due);
	assert_int_equal(pki_new_root("cluster1", &f->ca_cert, &f->ca_key, &err), 0);
	f->store = store_new();
	tx = store_tx_new(f->store, 1);
	add_cluster_and_node(f, tx);
	add_service_and_task(tx, f->node_id);
	commit(f, tx);
	store_credentials(f, 'a', 1);
	start_dispatcher(f);
	open_session(f);
	flush_messages(f);
	*state = f;
	return 0;
}

static void dispatcher_on_closed(void *arg)
{
	((struct fixture *)arg)->dispatcher = NULL;
}

static void refcount_on_zero(struct sw_refcount *refcount)
{
	(void)refcount;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	dispatcher_close(f->dispatcher, dispatcher_on_closed, f);
	while (f->dispatcher != NULL)
		uv_run(&f->loop, UV_RUN_ONCE);
	rpc_channel_close(f->channel, NULL, NULL);
	rpc_server_close(f->server, 0, NULL, NULL);
	sw_deferred_close(&f->deferred_answer);
	sw_timer_close(&f->timeout);
	sw_refcount_call_when_zero(&f->refcount, refcount_on_zero);
	uv_run(&f->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&f->loop), 0);
	store_free(f->store);
	sw_buf_fini(&f->assignment_parts);
	sw_buf_fini(&f->agent_log);
	sw_buf_fini(&f->leader_log);
	free(f->ca_cert);
	pki_free_secret(f->ca_key);
	free(f);
	return 0;
}

static void an_idle_agent_receives_every_change(void **state)
{
	struct fixture *f = *state;

	for (char c = 'b'; c <= 'e'; c++) {
		store_credentials(f, c, 1);
		while (f->credentials_letter != c)
			uv_run(&f->loop, UV_RUN_ONCE);
		flush_messages(f);
	}
}

/*
 * The agent stops reading. The first change is too large for the connection's buffers, so its
 * message stays in the manager's send queue.
 */
static void changes_wait_until_a_queued_message_has_been_sent(void **state)
{
	struct fixture *f = *state;
	unsigned n_before = f->n_credentials_received;

	rpc_stream_set_paused(f->stream, true);
	store_credentials(f, 'b', LARGE_CREDENTIALS_SIZE);
	flush_messages(f);
	store_credentials(f, 'c', 1);
	flush_messages(f);
	assert_int_equal(f->n_credentials_received, n_before);
	rpc_stream_set_paused(f->stream, false);
	while (f->credentials_letter != 'c')
		uv_run(&f->loop, UV_RUN_ONCE);
	assert_int_equal(f->n_credentials_received, n_before + 2);
}

/* The assignments must arrive even though the new list of managers is queued ahead of them. */
static void a_change_of_managers_does_not_hold_up_assignments(void **state)
{
	struct fixture *f = *state;

	dispatcher_on_managers_changed(f->dispatcher);
	store_credentials(f, 'b', 1);
	while (f->credentials_letter != 'b')
		uv_run(&f->loop, UV_RUN_ONCE);
}

/* The first change exceeds the size limit for one message, so it must be sent in parts. */
static void assignments_of_any_size_arrive(void **state)
{
	struct fixture *f = *state;

	store_credentials(f, 'b', 40 << 20);
	while (f->credentials_letter != 'b')
		uv_run(&f->loop, UV_RUN_ONCE);
	store_credentials(f, 'c', 1);
	while (f->credentials_letter != 'c')
		uv_run(&f->loop, UV_RUN_ONCE);
	assert_false(f->session_ended);
}

enum { N_STATUSES = 1000, STATUS_TEXT_LENGTH = 1000 };

/*
 * Sends statuses for `n` consecutive task IDs, each with a status text of `text_length` bytes. The
 * tasks need not exist. Returns false if the stream is full.
 */
static bool send_statuses(struct fixture *f, uint64_t first_task_id, size_t n, size_t text_length)
{
	sw_autofree char *letters = sw_alloc(text_length + 1);
	sw_autofree Pb__TaskStatus *statuses = sw_new_n(Pb__TaskStatus, n);
	sw_autofree Pb__TaskStatus **status_pointers = sw_new_n(Pb__TaskStatus *, n);
	Pb__AgentMessage m = PB__AGENT_MESSAGE__INIT;

	memset(letters, 'x', text_length);
	letters[text_length] = 0;
	for (size_t i = 0; i < n; i++) {
		pb__task_status__init(&statuses[i]);
		statuses[i].task_id = first_task_id + i;
		statuses[i].message = letters;
		status_pointers[i] = &statuses[i];
	}
	m.statuses = status_pointers;
	m.n_statuses = n;
	return rpc_stream_send(f->stream, &m.base);
}

/* A report larger than the RPC size limit would never arrive, and its heartbeats would be lost. */
static void a_report_to_the_leader_fits_in_one_message(void **state)
{
	struct fixture *f = *state;

	assert_true(send_statuses(f, 1000, 1, 1 << 20));
	while (f->n_statuses_received < 1)
		uv_run(&f->loop, UV_RUN_ONCE);
	assert_int_equal(f->status_text_length, 1024);
	for (unsigned i = 1; i <= 5; i++) {
		while (!send_statuses(f, i * 10000, N_STATUSES, STATUS_TEXT_LENGTH))
			uv_run(&f->loop, UV_RUN_ONCE);
	}
	while (f->n_statuses_received < 5 * N_STATUSES + 1)
		uv_run(&f->loop, UV_RUN_ONCE);
	assert_in_range(f->largest_report_bytes, 500000, 1100000);
}

/* The manager must retry a failed report, because the agent does not resend its statuses. */
static void failed_reports_are_retried(void **state)
{
	struct fixture *f = *state;

	f->fail_next_report = true;
	assert_true(send_statuses(f, TASK_ID, 1, 1));
	while (f->n_statuses_received < 2)
		uv_run(&f->loop, UV_RUN_ONCE);
	flush_messages(f);
	assert_int_equal(f->n_statuses_received, 2);
}

static void statuses_for_tasks_of_other_nodes_are_ignored(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx = store_tx_new(f->store, 1);

	((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, TASK_ID))->node_id = f->node_id + 1;
	commit(f, tx);
	assert_true(send_statuses(f, TASK_ID, 2, 1));
	while (f->n_statuses_received < 1)
		uv_run(&f->loop, UV_RUN_ONCE);
	flush_messages(f);
	assert_int_equal(f->n_statuses_received, 1);
}

static void expect_session_end(struct fixture *f, int code)
{
	while (!f->session_ended)
		uv_run(&f->loop, UV_RUN_ONCE);
	assert_int_equal(f->end_status.code, code);
}

/*
 * An agent's description of its node is stored in the node object, so a long description would
 * bloat every update of that object.
 */
static void long_node_descriptions_are_refused(void **state)
{
	struct fixture *f = *state;
	Pb__AgentMessage m = PB__AGENT_MESSAGE__INIT;
	Pb__AgentHello hello = PB__AGENT_HELLO__INIT;
	Pb__NodeDescription description = PB__NODE_DESCRIPTION__INIT;
	sw_autofree char *name = sw_alloc(65537);

	memset(name, 'x', 65536);
	name[65536] = 0;
	description.hostname = name;
	hello.description = &description;
	m.hello = &hello;
	assert_true(rpc_stream_send(f->stream, &m.base));
	expect_session_end(f, SW_ETOOBIG);
	assert_non_null(strstr(f->end_status.msg, "the limit is 65536"));
}

/* An empty status takes two bytes on the wire, but about a hundred bytes in memory. */
static void a_flood_of_empty_statuses_is_refused(void **state)
{
	enum { N_EMPTY = 1000000 };
	struct fixture *f = *state;
	sw_autofree uint8_t *encoded = sw_alloc(2 * N_EMPTY);

	for (size_t i = 0; i < N_EMPTY; i++) {
		encoded[2 * i] = 2 << 3 | 2; /* field 2, length-delimited */
		encoded[2 * i + 1] = 0;
	}
	assert_true(rpc_stream_send_packed(f->stream, encoded, 2 * N_EMPTY));
	expect_session_end(f, SW_EINVAL);
}

static void an_oversized_message_from_an_agent_ends_its_session(void **state)
{
	struct fixture *f = *state;

	assert_true(send_statuses(f, 1, 1, 3 << 20));
	expect_session_end(f, SW_ETOOBIG);
}

static void a_worker_does_not_get_the_unlock_key(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx = store_tx_new(f->store, 1);
	Pb__Cluster *c = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, CLUSTER_ID);

	c->autolock = true;
	msg_set_str(&c->unlock_key, "secret");
	commit(f, tx);
	while (!f->autolock_enabled)
		uv_run(&f->loop, UV_RUN_ONCE);
	assert_false(f->has_unlock_key);
}

/* Creates or edits an object as `text` describes, or removes it if `text` is NULL. */
static void put_object(struct fixture *f, Pb__Kind kind, uint64_t id, const char *text)
{
	struct store_tx *tx = store_tx_new(f->store, 1);

	if (store_get(f->store, kind, id) == NULL) {
		struct store_object *object = msg_new(store_kinds[kind].descriptor);

		object->id = id;
		store_tx_create(tx, kind, object);
	}
	if (text != NULL)
		msg_text_edit(store_tx_edit(tx, kind, id), text);
	else
		store_tx_remove(tx, kind, id);
	commit(f, tx);
}

static void send_as_agent(struct fixture *f, const char *text)
{
	sw_automsg ProtobufCMessage *m = msg_text_read(&pb__agent_message__descriptor, text);

	assert_true(rpc_stream_send(f->stream, m));
}

/* Clears the log, then runs the loop until `text` appears in it. */
static void await_text(struct fixture *f, struct sw_buf *log, const char *text)
{
	sw_buf_reset(log);
	while (strstr(sw_buf_str(log), text) == NULL)
		uv_run(&f->loop, UV_RUN_ONCE);
}

static void an_agent_learns_of_roles_keys_and_revocations(void **state)
{
	struct fixture *f = *state;

	put_object(f, PB__KIND__KIND_CLUSTER, CLUSTER_ID, "heartbeat_ms: 7000");
	await_text(f, &f->agent_log, "heartbeat_ms: 7000");
	put_object(f, PB__KIND__KIND_CLUSTER, CLUSTER_ID, "ca_cert: one former_ca: old");
	await_text(f, &f->agent_log, "root_certs: \"oneold\"");
	put_object(f, PB__KIND__KIND_CLUSTER, CLUSTER_ID, "ca_cert: two");
	await_text(f, &f->agent_log, "root_certs: \"twoold\"");
	put_object(f, PB__KIND__KIND_CLUSTER, CLUSTER_ID, "-former_ca");
	await_text(f, &f->agent_log, "root_certs: \"two\"");
	put_object(f, PB__KIND__KIND_REVOCATION, 1, "subject: expired expires_ms: 1");
	put_object(f, PB__KIND__KIND_REVOCATION, 2, "subject: gone expires_ms: 9000000000000");
	await_text(f, &f->agent_log, "revoked: \"gone\"");
	assert_null(strstr(f->agent_log.data, "expired"));
	assert_null(strstr(f->agent_log.data, "managers:"));
	put_object(f, PB__KIND__KIND_NODE, f->node_id, "spec { role: MANAGER }");
	await_text(f, &f->agent_log, "managers: 0000000000abc");
	assert_non_null(strstr(f->agent_log.data, "role: MANAGER"));
	put_object(f, PB__KIND__KIND_CLUSTER, CLUSTER_ID, "autolock: true unlock_key: open");
	await_text(f, &f->agent_log, "key: \"open\"");
	put_object(f, PB__KIND__KIND_NODE, f->node_id, NULL);
	await_text(f, &f->agent_log, "removed: true");
}

static void changes_are_reported_again_after_a_failure_or_a_change_of_leader(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *first_status = sw_asprintf("statuses { task_id: %s message: first }",
						     sw_id_format(TASK_ID).text),
			 *second_status = sw_asprintf("statuses { task_id: %s message: second }",
						      sw_id_format(TASK_ID).text);

	send_as_agent(f, first_status);
	await_text(f, &f->leader_log, "first");
	send_as_agent(f, second_status);
	await_text(f, &f->leader_log, "second");
	f->leader_unreachable = true;
	send_as_agent(f, "hello { description { hostname: renamed } }");
	await_text(f, &f->leader_log, "renamed");
	await_text(f, &f->leader_log, "renamed");
	f->leader_unreachable = false;
	flush_messages(f);
	dispatcher_resend_reports(f->dispatcher);
	send_as_agent(f, "heartbeat: true");
	await_text(f, &f->leader_log, "second");
	assert_non_null(strstr(f->leader_log.data, "renamed"));
	send_as_agent(f, "heartbeat: true");
	await_text(f, &f->leader_log, node_id_text);
}

static void a_silent_agent_is_not_reported_as_alive(void **state)
{
	struct fixture *f = *state;

	sw_buf_reset(&f->leader_log);
	mono_shift_ms += 3600000;
	for (unsigned n = f->n_reports; f->n_reports == n;)
		uv_run(&f->loop, UV_RUN_ONCE);
	assert_string_equal(sw_buf_str(&f->leader_log), "");
}

static void a_manager_that_cannot_reach_the_leader_disconnects_its_agents(void **state)
{
	struct fixture *f = *state;

	f->leader_unreachable = true;
	send_as_agent(f, "heartbeat: true");
	await_text(f, &f->leader_log, node_id_text);
	flush_messages(f);
	mono_shift_ms += 10000;
	expect_session_end(f, SW_EUNAVAIL);
}

static void reopen_session(struct fixture *f, const char *hello)
{
	f->session_ended = false;
	f->stream = rpc_call(f->channel, &dispatcher_methods[0], 0, &agent_ops, f);
	send_as_agent(f, hello);
}

static void a_session_ends_when_it_is_replaced_or_cannot_be_served(void **state)
{
	struct fixture *f = *state;

	/*
	 * The new session replaces the old one. The manager cannot serve the new session, because
	 * the agent has already seen a newer version of the store than the manager has.
	 */
	reopen_session(f, "hello { last_version: 1000 }");
	expect_session_end(f, SW_ECANCELED);
	f->session_ended = false;
	mono_shift_ms += 3000;
	expect_session_end(f, SW_EUNAVAIL);
	assert_int_equal(f->n_credentials_received, 1);
	put_object(f, PB__KIND__KIND_NODE, f->node_id, NULL);
	reopen_session(f, "hello { }");
	expect_session_end(f, SW_ENOTFOUND);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(an_idle_agent_receives_every_change, setup,
						teardown),
		cmocka_unit_test_setup_teardown(changes_wait_until_a_queued_message_has_been_sent,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_change_of_managers_does_not_hold_up_assignments,
						setup, teardown),
		cmocka_unit_test_setup_teardown(assignments_of_any_size_arrive, setup, teardown),
		cmocka_unit_test_setup_teardown(a_report_to_the_leader_fits_in_one_message, setup,
						teardown),
		cmocka_unit_test_setup_teardown(failed_reports_are_retried, setup, teardown),
		cmocka_unit_test_setup_teardown(statuses_for_tasks_of_other_nodes_are_ignored,
						setup, teardown),
		cmocka_unit_test_setup_teardown(long_node_descriptions_are_refused, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_flood_of_empty_statuses_is_refused, setup,
						teardown),
		cmocka_unit_test_setup_teardown(an_oversized_message_from_an_agent_ends_its_session,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_worker_does_not_get_the_unlock_key, setup,
						teardown),
		cmocka_unit_test_setup_teardown(an_agent_learns_of_roles_keys_and_revocations,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			changes_are_reported_again_after_a_failure_or_a_change_of_leader, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_silent_agent_is_not_reported_as_alive, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			a_manager_that_cannot_reach_the_leader_disconnects_its_agents, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_session_ends_when_it_is_replaced_or_cannot_be_served, setup, teardown),
	};
	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
