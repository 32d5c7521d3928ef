/*
 * A fixture (struct world) that runs the RPC server and client in one loop, over loopback TLS or a
 * Unix socket. The messages are borrowed from ca.proto, since their contents do not matter here.
 * Each test ends with every handle closed.
 */
#pragma once

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/ca.pb-c.h"
#include "proto/control.pb-c.h"
#include "proto/dispatch.pb-c.h"
#include "proto/health.pb-c.h"
#include "proto/local.pb-c.h"
#include "proto/pki/pki.h"
#include "proto/raft.pb-c.h"
#include "proto/rpc/internal.h"
#include "tests/unit/loop_time.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

enum { TEST_TIMEOUT_MS = 60000 }; /* the time limit for each test */
#define DAY_MS (24LL * 3600 * 1000)

/* ---- the fixture: a loop, a CA, servers and channels ---- */

struct credentials {
	char *cert, *key;
};

struct world {
	uv_loop_t loop;
	struct sw_timer watchdog;
	struct sw_refcount refcount;
	char *ca, *ca_key;
	struct rpc_server *server, *second_server;
	struct rpc_channel *channel;
	char address[64], socket_path[64];
	bool server_closed, channel_closed;
	/* Recorded by the server's handlers. */
	struct rpc_stream *unanswered_stream; /* a call that its handler has left open */
	struct sw_error server_status;
	unsigned n_ended_server_calls, n_server_messages, n_dispatched_calls;
	size_t n_flood_messages_sent, n_refused_sends;
	enum rpc_role caller_role;
	char caller_name[65];
	/* Recorded by the client's callbacks. */
	unsigned n_ended_client_calls, n_client_messages, n_writable_events, n_half_closes;
	struct sw_error client_status;
	size_t bytes_received;
	unsigned n_connects, n_disconnects;
	/* For the tests of forwarding and admission. */
	struct rpc_channel *leader_channel;
	bool no_leader;              /* the cluster has no leader */
	bool follower_became_leader; /* second_server, a follower, now leads */
	bool refuse_all;             /* admit() refuses every caller */
	enum rpc_role role_override; /* the role that admit() assigns, or 0 for no change */
	/* If set, admit() marks each caller as a manager that the cluster has not confirmed yet. */
	bool managers_are_unconfirmed;
	unsigned n_leader_lookups;
};

static inline void watchdog_on_timeout(struct sw_timer *t)
{
	(void)t;
	fprintf(stderr, "the test timed out after %d ms\n", TEST_TIMEOUT_MS);
	abort();
}

/* `ou` is the certificate's organizational unit, which gives the holder's role. */
static inline struct credentials make_credentials(const char *ca, const char *ca_key,
						  const char *ou, const char *organization,
						  int64_t lifetime_ms)
{
	sw_autofree char *csr = NULL;
	struct sw_error err;
	struct credentials creds = {0};
	const char *cn = sw_streq(ou, PKI_OU_OPERATOR) ? "alice" : "0000000000abc";

	assert_int_equal(pki_new_key_and_csr(&creds.key, &csr, &err), 0);
	assert_int_equal(
		pki_sign(ca, ca_key, csr, cn, ou, organization, lifetime_ms, &creds.cert, &err), 0);
	return creds;
}

static inline struct rpc_tls *make_tls(const struct world *w, const char *ou,
				       const char *organization, int64_t lifetime_ms)
{
	struct credentials creds =
		make_credentials(w->ca, w->ca_key, ou, organization, lifetime_ms);
	struct sw_error err;
	struct rpc_tls *t = rpc_tls_new(creds.cert, creds.key, w->ca, &err);

	assert_non_null(t);
	free(creds.cert);
	pki_free_secret(creds.key);
	return t;
}

static inline int setup(void **state)
{
	struct world *w = sw_new(struct world);
	struct sw_error err;

	assert_int_equal(uv_loop_init(&w->loop), 0);
	sw_timer_init(&w->watchdog, &w->loop, &w->refcount, watchdog_on_timeout);
	sw_timer_set(&w->watchdog, TEST_TIMEOUT_MS);
	uv_unref((uv_handle_t *)&w->watchdog.uv);
	assert_int_equal(pki_new_root("cluster1", &w->ca, &w->ca_key, &err), 0);
	*state = w;
	return 0;
}

static inline void on_all_closed(struct sw_refcount *refcount)
{
	(void)refcount;
}

static inline int teardown(void **state)
{
	struct world *w = *state;

	if (w->channel != NULL)
		rpc_channel_close(w->channel, NULL, NULL);
	if (w->leader_channel != NULL)
		rpc_channel_close(w->leader_channel, NULL, NULL);
	if (w->server != NULL)
		rpc_server_close(w->server, 0, NULL, NULL);
	if (w->second_server != NULL)
		rpc_server_close(w->second_server, 0, NULL, NULL);
	sw_timer_close(&w->watchdog);
	sw_refcount_call_when_zero(&w->refcount, on_all_closed);
	uv_run(&w->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&w->loop), 0);
	free(w->ca);
	pki_free_secret(w->ca_key);
	free(w);
	return 0;
}

static inline void run_until(struct world *w, const unsigned *counter, unsigned n)
{
	while (*counter < n)
		uv_run(&w->loop, UV_RUN_ONCE);
}

/* ---- the service: it takes an IssueRequest and returns an IssueReply ---- */

static inline void reply_with_text(struct rpc_stream *s, const char *text)
{
	Pb__IssueReply r = PB__ISSUE_REPLY__INIT;

	r.certificate = (ProtobufCBinaryData){.data = (uint8_t *)text, .len = strlen(text)};
	rpc_stream_reply(s, &r.base);
}

/* Sends a reply with `size` bytes of payload. Returns false if the stream's queue is full. */
static inline bool send_reply(struct rpc_stream *s, size_t size)
{
	sw_autofree uint8_t *p = sw_alloc(size + 1);
	Pb__IssueReply r = PB__ISSUE_REPLY__INIT;

	r.certificate = (ProtobufCBinaryData){.data = p, .len = size};
	return rpc_stream_send(s, &r.base);
}

static inline void handler_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct world *w = arg;

	if (w->unanswered_stream == s)
		w->unanswered_stream = NULL;
	w->n_ended_server_calls++;
	w->server_status = *status;
}

static inline void echo_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct world *w = arg;
	const Pb__IssueRequest *request = (const Pb__IssueRequest *)m;

	w->n_server_messages++;
	assert_true(send_reply(s, request->csr.len));
}

static inline void echo_on_half_close(struct rpc_stream *s, void *arg)
{
	(void)arg;
	rpc_stream_finish(s, NULL);
}

static const struct rpc_stream_ops echo_ops = {
	.on_message = echo_on_message,
	.on_half_close = echo_on_half_close,
	.on_end = handler_on_end,
};

static inline void counter_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct world *w = arg;

	(void)s, (void)m;
	w->n_server_messages++;
}

static inline void counter_on_half_close(struct rpc_stream *s, void *arg)
{
	struct world *w = arg;
	char text[32];

	snprintf(text, sizeof text, "%u", w->n_server_messages);
	reply_with_text(s, text);
}

static const struct rpc_stream_ops counter_ops = {
	.on_message = counter_on_message,
	.on_half_close = counter_on_half_close,
	.on_end = handler_on_end,
};

static inline void record_caller(struct world *w, struct rpc_stream *s)
{
	w->n_dispatched_calls++;
	w->caller_role = rpc_stream_peer(s)->role;
	snprintf(w->caller_name, sizeof w->caller_name, "%s", rpc_stream_peer(s)->name);
}

/* Replies with the request's token. */
static inline void do_unary(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	record_caller(arg, s);
	reply_with_text(s, ((const Pb__IssueRequest *)m)->token);
}

static inline void do_fail(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct sw_error err;

	(void)m, (void)arg;
	/* The message contains characters that gRPC has to percent-encode. */
	sw_fail(&err, SW_ECONFLICT, "100%% caf\xc3\xa9\nsecond line");
	rpc_stream_finish(s, &err);
}

static const struct rpc_stream_ops hold_ops = {.on_end = handler_on_end};

/* Leaves the call unanswered, for the test to finish or cancel. */
static inline void do_hold(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct world *w = arg;

	(void)m;
	w->n_dispatched_calls++;
	w->unanswered_stream = s;
	rpc_stream_set_ops(s, &hold_ops, w);
}

/* Leaves the first call unanswered, and answers its retry. */
static inline void do_hold_first_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct world *w = arg;

	if (w->n_dispatched_calls == 0)
		do_hold(s, m, arg);
	else
		do_unary(s, m, arg);
}

/* Like do_hold, but sets no callbacks on the stream. */
static inline void do_hold_without_callbacks(struct rpc_stream *s, const ProtobufCMessage *m,
					     void *arg)
{
	struct world *w = arg;

	(void)m;
	w->n_dispatched_calls++;
	w->unanswered_stream = s;
}

static inline void do_echo_stream(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	assert_null(m);
	record_caller(arg, s);
	rpc_stream_set_ops(s, &echo_ops, arg);
}

static inline void do_count_requests(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	assert_null(m);
	rpc_stream_set_ops(s, &counter_ops, arg);
}

/* A flood consists of FLOOD_COUNT replies of FLOOD_BYTES each. */
enum { FLOOD_COUNT = 400, FLOOD_BYTES = 16 * 1024 };

static inline void send_flood(struct rpc_stream *s, void *arg)
{
	struct world *w = arg;

	while (w->n_flood_messages_sent < FLOOD_COUNT) {
		if (!send_reply(s, FLOOD_BYTES)) {
			w->n_refused_sends++;
			assert_true(rpc_stream_queued_bytes(s) <
				    RPC_QUEUE_BYTES + FLOOD_BYTES + 64);
			return;
		}
		w->n_flood_messages_sent++;
	}
	rpc_stream_finish(s, NULL);
}

static const struct rpc_stream_ops flood_ops = {.on_writable = send_flood,
						.on_end = handler_on_end};

static inline void do_flood(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	(void)m;
	rpc_stream_set_ops(s, &flood_ops, arg);
	send_flood(s, arg);
}

#define TEST_METHOD(name, method_kind, allowed_roles, fn)                                \
	{                                                                                \
		.path = "/test.T/" name, .request_type = &pb__issue_request__descriptor, \
		.reply_type = &pb__issue_reply__descriptor, .kind = (method_kind),       \
		.roles = (allowed_roles), .handle = (fn),                                \
	}
/* The roles of all authenticated callers. */
#define AUTHENTICATED_ROLES \
	(RPC_ROLE_WORKER | RPC_ROLE_MANAGER | RPC_ROLE_LOCAL | RPC_ROLE_OPERATOR)

/* Indexes into `methods`. */
enum {
	UNARY,
	FAILING,
	SLOW, /* the SLOW methods leave the call unanswered */
	SLOW_WITHOUT_CALLBACKS,
	BIDI,
	COUNT_REQUESTS,
	FLOOD_REPLIES,
	MANAGER_UNARY,
	MANAGER_BIDI,
	PUBLIC, /* needs no certificate */
	/* In the forwarding tests, the server routes the LEADER_* methods to the leader. */
	LEADER_UNARY,
	LEADER_SLOW,
	LEADER_IDEMPOTENT,
	/* In the same tests, a handler on the follower forwards the FORWARDED_* methods itself. */
	FORWARDED_BIDI,
	FORWARDED_UNARY,
	N_METHODS
};

static const struct rpc_method methods[] = {
	[UNARY] = TEST_METHOD("Unary", RPC_UNARY, AUTHENTICATED_ROLES, do_unary),
	[FAILING] = TEST_METHOD("Error", RPC_UNARY, AUTHENTICATED_ROLES, do_fail),
	[SLOW] = TEST_METHOD("Slow", RPC_UNARY, AUTHENTICATED_ROLES, do_hold),
	[SLOW_WITHOUT_CALLBACKS] = TEST_METHOD("SlowWithoutCallbacks", RPC_UNARY,
					       AUTHENTICATED_ROLES, do_hold_without_callbacks),
	[BIDI] = TEST_METHOD("Bidi", RPC_BIDI, AUTHENTICATED_ROLES, do_echo_stream),
	[COUNT_REQUESTS] =
		TEST_METHOD("Count", RPC_CLIENT_STREAM, AUTHENTICATED_ROLES, do_count_requests),
	[FLOOD_REPLIES] = TEST_METHOD("Flood", RPC_SERVER_STREAM, AUTHENTICATED_ROLES, do_flood),
	[MANAGER_UNARY] = TEST_METHOD("Manager", RPC_UNARY, RPC_ROLE_MANAGER, do_unary),
	[MANAGER_BIDI] = TEST_METHOD("ManagerBidi", RPC_BIDI, RPC_ROLE_MANAGER, do_echo_stream),
	[PUBLIC] = TEST_METHOD("Open", RPC_UNARY, AUTHENTICATED_ROLES | RPC_ROLE_NONE, do_unary),
	[LEADER_UNARY] = TEST_METHOD("Leader", RPC_UNARY, AUTHENTICATED_ROLES, do_unary),
	[LEADER_SLOW] = TEST_METHOD("LeaderSlow", RPC_UNARY, AUTHENTICATED_ROLES, do_hold),
	[LEADER_IDEMPOTENT] =
		TEST_METHOD("LeaderIdempotent", RPC_UNARY, AUTHENTICATED_ROLES, do_hold_first_call),
	[FORWARDED_BIDI] = TEST_METHOD("Forwarded", RPC_BIDI, AUTHENTICATED_ROLES, do_echo_stream),
	[FORWARDED_UNARY] = TEST_METHOD("ForwardedUnary", RPC_UNARY, AUTHENTICATED_ROLES, do_unary),
	[N_METHODS] = {0},
};

/* A method that the server does not have. */
static const struct rpc_method unknown_method =
	TEST_METHOD("Nothing", RPC_UNARY, AUTHENTICATED_ROLES, do_unary);

/* The admission callback. The test controls it through the fields of struct world. */
static inline int admit(void *arg, struct rpc_peer *peer, struct sw_error *err)
{
	struct world *w = arg;

	if (w->refuse_all)
		return sw_fail(err, SW_EDENIED, "revoked yesterday");
	if (w->managers_are_unconfirmed)
		peer->is_unconfirmed_manager = true;
	if (w->role_override != 0)
		peer->role = w->role_override;
	return 0;
}

static inline void listen_on(struct world *w, struct rpc_server *s, const char *address)
{
	struct rpc_tls *tls = make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS);
	struct sw_error err;

	assert_int_equal(rpc_server_listen_tls(s, address, tls, &err), 0);
	rpc_tls_unref(tls);
}

static inline void start_server(struct world *w)
{
	const struct rpc_method_table tables[] = {{methods, w}, {0}};
	const struct rpc_server_options options = {.tables = tables, .arg = w, .admit_peer = admit};

	w->server = rpc_server_new(&w->loop, &options);
	listen_on(w, w->server, w->address[0] != 0 ? w->address : "127.0.0.1:0");
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->server));
}

static inline void channel_on_state_change(struct rpc_channel *c, bool up,
					   const struct sw_error *reason, void *arg)
{
	struct world *w = arg;

	(void)c;
	assert_true(up == (reason == NULL));
	if (up)
		w->n_connects++;
	else
		w->n_disconnects++;
}

static inline void start_channel(struct world *w, struct rpc_tls *tls)
{
	const struct rpc_channel_options options = {.address = w->address,
						    .tls = tls,
						    .on_state_change = channel_on_state_change,
						    .arg = w};

	w->channel = rpc_channel_new(&w->loop, &options);
	rpc_tls_unref(tls);
}

static inline struct world *start_server_and_channel(void **state, const char *ou)
{
	struct world *w = *state;

	start_server(w);
	start_channel(w, make_tls(w, ou, "cluster1", DAY_MS));
	return w;
}

/* ---- the client ---- */

static inline void client_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct world *w = arg;

	(void)s;
	w->n_client_messages++;
	w->bytes_received += ((const Pb__IssueReply *)m)->certificate.len;
}

static inline void client_on_half_close(struct rpc_stream *s, void *arg)
{
	struct world *w = arg;

	(void)s;
	w->n_half_closes++;
}

static inline void client_on_writable(struct rpc_stream *s, void *arg)
{
	struct world *w = arg;

	(void)s;
	w->n_writable_events++;
}

static inline void client_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct world *w = arg;

	(void)s;
	w->n_ended_client_calls++;
	w->client_status = *status;
}

static const struct rpc_stream_ops client_ops = {
	.on_message = client_on_message,
	.on_half_close = client_on_half_close,
	.on_writable = client_on_writable,
	.on_end = client_on_end,
};

static inline void client_on_reply(const ProtobufCMessage *m, const struct sw_error *status,
				   void *arg)
{
	struct world *w = arg;
	const Pb__IssueReply *r = (const Pb__IssueReply *)m;

	assert_true((m != NULL) == (status->code == 0));
	if (r != NULL)
		w->bytes_received += r->certificate.len;
	w->client_status = *status;
	w->n_ended_client_calls++;
}

/* Starts a unary call, without waiting for it. A timeout of 0 means none. */
static inline void start_unary_call(struct world *w, const struct rpc_method *m, const char *text,
				    uint64_t timeout_ms)
{
	Pb__IssueRequest request = PB__ISSUE_REQUEST__INIT;

	request.token = (char *)text;
	rpc_call_unary(w->channel, m, &request.base, timeout_ms, client_on_reply, w);
}

static inline void call_and_wait(struct world *w, const struct rpc_method *m)
{
	unsigned n_expected = w->n_ended_client_calls + 1;

	start_unary_call(w, m, "hello", 5000);
	run_until(w, &w->n_ended_client_calls, n_expected);
}

static inline bool send_request(struct rpc_stream *s, size_t size)
{
	sw_autofree uint8_t *p = sw_alloc(size + 1);
	Pb__IssueRequest request = PB__ISSUE_REQUEST__INIT;

	request.csr = (ProtobufCBinaryData){.data = p, .len = size};
	return rpc_stream_send(s, &request.base);
}

/*
 * Ignores SIGPIPE, as the daemons do. Otherwise, writing to a connection that the peer has just
 * closed would kill the test.
 */
__attribute__((constructor)) static void ignore_sigpipe(void)
{
	signal(SIGPIPE, SIG_IGN);
}
