// links: rpc
/*
 * Tests each kind of RPC call between a server and a client. Also tests permissions, back pressure,
 * and the ways in which a call can end.
 *
 * The fixture (struct world) and the server's `methods` come from rpc_fixture.h. The SLOW methods
 * leave a call unanswered, and store the server's stream in w->unanswered_stream.
 */
#include "base/clock.h"
#include "tests/unit/rpc_frozen_time.h"
#include <sys/un.h>

enum { HEALTH_CHECK, HEALTH_WATCH }; /* indexes into health_methods */

/* ---- Calls ---- */

static void unary_calls_work_over_tls(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	call_and_wait(w, &methods[UNARY]);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->bytes_received, 5);
	assert_int_equal(w->caller_role, RPC_ROLE_WORKER);
	assert_string_equal(w->caller_name, "0000000000abc");
	assert_int_equal(rpc_channel_peer(w->channel)->role, RPC_ROLE_MANAGER);
	assert_int_equal(w->n_connects, 1);
	for (int i = 0; i < 300; i++)
		start_unary_call(w, &methods[UNARY], "abc", 5000);
	run_until(w, &w->n_ended_client_calls, 301);
	assert_int_equal(w->bytes_received, 5 + 900);
}

static void bidirectional_and_client_streams_work(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);
	struct rpc_stream *s = rpc_call(w->channel, &methods[BIDI], 5000, &client_ops, w);

	for (unsigned i = 1; i <= 3; i++) {
		assert_true(send_request(s, 1000 * i));
		run_until(w, &w->n_client_messages, i);
	}
	assert_int_equal(w->n_ended_client_calls, 0);
	rpc_stream_half_close(s);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->bytes_received, 6000);
	assert_int_equal(w->n_half_closes, 1);

	w->n_server_messages = 0;
	s = rpc_call(w->channel, &methods[COUNT_REQUESTS], 5000, &client_ops, w);
	for (unsigned i = 0; i < 50; i++)
		assert_true(send_request(s, 10));
	rpc_stream_half_close(s);
	run_until(w, &w->n_ended_client_calls, 2);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->n_server_messages, 50);
	assert_int_equal(w->n_client_messages, 4);
}

/*
 * Sends 6.4 MB to a reader that pauses after the first message. The server's queue must remain
 * bounded.
 */
static void a_slow_reader_throttles_the_sender(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);
	struct rpc_stream *s = rpc_call(w->channel, &methods[FLOOD_REPLIES], 0, &client_ops, w);
	size_t sent_before;

	assert_true(send_request(s, 1));
	rpc_stream_half_close(s);
	run_until(w, &w->n_client_messages, 1);
	rpc_stream_set_paused(s, true);
	do
		sent_before = w->n_flood_messages_sent;
	while (uv_run(&w->loop, UV_RUN_NOWAIT) != 0 &&
	       (w->n_refused_sends == 0 || sent_before != w->n_flood_messages_sent));
	assert_true(w->n_refused_sends > 0);
	assert_true(w->n_flood_messages_sent < FLOOD_COUNT);
	assert_int_equal(w->n_ended_client_calls, 0);
	rpc_stream_set_paused(s, false);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->n_client_messages, FLOOD_COUNT);
	assert_int_equal(w->bytes_received, FLOOD_COUNT * FLOOD_BYTES);
}

/* A caller can send one message at a time by waiting for on_writable after each message. */
static void a_sender_can_ask_to_be_notified_when_its_queue_is_empty(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);
	struct rpc_stream *s = rpc_call(w->channel, &methods[BIDI], 0, &client_ops, w);

	assert_true(send_request(s, 1));
	run_until(w, &w->n_client_messages, 1);
	assert_int_equal(w->n_writable_events, 0);
	assert_true(send_request(s, 2));
	assert_true(rpc_stream_queued_bytes(s) > 0);
	rpc_stream_notify_when_empty(s);
	assert_int_equal(w->n_writable_events, 0);
	run_until(w, &w->n_writable_events, 1);
	assert_int_equal(rpc_stream_queued_bytes(s), 0);
	run_until(w, &w->n_client_messages, 2);
	rpc_stream_notify_when_empty(s);
	assert_int_equal(w->n_writable_events, 1);
	run_until(w, &w->n_writable_events, 2);
	rpc_stream_half_close(s);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->n_writable_events, 2);
}

static void errors_keep_their_code_and_text(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);

	call_and_wait(w, &methods[FAILING]);
	assert_int_equal(w->client_status.code, SW_ECONFLICT);
	assert_string_equal(w->client_status.msg, "100% caf\xc3\xa9\nsecond line");
	call_and_wait(w, &unknown_method);
	assert_int_equal(w->client_status.code, SW_EUNSUPP);
	assert_non_null(strstr(w->client_status.msg, "/test.T/Nothing"));
}

static void a_refusal_says_which_role_is_required(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_OPERATOR);

	call_and_wait(w, &methods[MANAGER_UNARY]);
	assert_int_equal(w->client_status.code, SW_EDENIED);
	assert_non_null(strstr(w->client_status.msg, "requires the manager role"));
	assert_int_equal(w->n_dispatched_calls, 0);
	call_and_wait(w, &methods[UNARY]);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->caller_role, RPC_ROLE_OPERATOR);
	assert_string_equal(w->caller_name, "alice");
}

static void a_caller_without_a_certificate_can_use_only_public_methods(void **state)
{
	struct world *w = *state;
	struct sw_error err;

	start_server(w);
	start_channel(w, rpc_tls_new(NULL, NULL, NULL, &err));
	call_and_wait(w, &methods[UNARY]);
	assert_int_equal(w->client_status.code, SW_EAUTH);
	call_and_wait(w, &methods[PUBLIC]);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->caller_role, RPC_ROLE_NONE);
	assert_int_equal(rpc_channel_peer(w->channel)->role, RPC_ROLE_NONE);
}

/* Makes a call with the TLS settings `tls`, and expects it to time out without ever connecting. */
static void expect_no_connection(struct world *w, struct rpc_tls *tls)
{
	start_channel(w, tls);
	start_unary_call(w, &methods[UNARY], "x", 400);
	RUN_UNTIL(w->n_connects > 0 ||
		  !sw_streq(channel_last_error(w->channel), "not connected yet"));
	assert_int_equal(w->n_connects, 0);
	advance_clock(w, 400);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, SW_ETIMEOUT);
	assert_non_null(strstr(w->client_status.msg, "could not connect"));
	assert_int_equal(w->n_dispatched_calls, 0);
	assert_int_equal(w->n_connects, 0);
}

static void an_expired_certificate_is_refused(void **state)
{
	struct world *w = *state;

	start_server(w);
	expect_no_connection(w, make_tls(w, PKI_OU_MANAGER, "cluster1", -60000));
	assert_non_null(strstr(w->client_status.msg, "expired"));
}

static void a_client_signed_by_a_foreign_ca_is_refused(void **state)
{
	struct world *w = *state;
	struct sw_error err;
	char *ca, *key;
	struct credentials creds;

	start_server(w);
	assert_int_equal(pki_new_root("cluster1", &ca, &key, &err), 0);
	creds = make_credentials(ca, key, PKI_OU_MANAGER, "cluster1", DAY_MS);
	/* The client trusts our server, so the server must be the one that refuses. */
	expect_no_connection(w, rpc_tls_new(creds.cert, creds.key, w->ca, &err));
	free(ca);
	pki_free_secret(key);
	free(creds.cert);
	pki_free_secret(creds.key);
}

static void a_server_signed_by_a_foreign_ca_is_refused(void **state)
{
	struct world *w = *state;
	struct sw_error err;
	char *ca, *key;

	start_server(w);
	assert_int_equal(pki_new_root("cluster1", &ca, &key, &err), 0);
	expect_no_connection(w, rpc_tls_new(NULL, NULL, ca, &err));
	free(ca);
	pki_free_secret(key);
}

/*
 * Workers also have certificates from the cluster's CA, but must not answer calls that are meant
 * for a manager.
 */
static void a_worker_that_poses_as_a_manager_is_refused(void **state)
{
	struct world *w = *state;
	const struct rpc_method_table tables[] = {{methods, w}, {0}};
	const struct rpc_server_options options = {.tables = tables, .arg = w};
	struct rpc_tls *tls = make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS);
	struct sw_error err;

	w->server = rpc_server_new(&w->loop, &options);
	assert_int_equal(rpc_server_listen_tls(w->server, "127.0.0.1:0", tls, &err), 0);
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->server));
	expect_no_connection(w, tls);
	assert_non_null(strstr(w->client_status.msg, "expected a manager"));
}

static void a_peer_from_another_cluster_is_refused(void **state)
{
	struct world *w = *state;

	start_server(w);
	expect_no_connection(w, make_tls(w, PKI_OU_MANAGER, "cluster2", DAY_MS));
	assert_non_null(strstr(w->client_status.msg, "cluster"));
}

static void a_refused_peer_receives_the_reason(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	w->refuse_all = true; /* the server gives the reason "revoked yesterday" */
	start_unary_call(w, &methods[UNARY], "x", 600);
	RUN_UNTIL(!sw_streq(channel_last_error(w->channel), "not connected yet"));
	advance_clock(w, 600);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, SW_ETIMEOUT);
	assert_non_null(strstr(w->client_status.msg, "revoked yesterday"));
	assert_int_equal(w->n_dispatched_calls, 0);
	assert_int_equal(w->n_connects, 0);
}

static void a_deadline_ends_a_call_on_both_sides(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);

	call_and_wait(w, &methods[UNARY]); /* so that the deadline does not include the handshake */
	start_unary_call(w, &methods[SLOW], "x", 50);
	RUN_UNTIL(w->unanswered_stream != NULL);
	advance_clock(w, 50);
	run_until(w, &w->n_ended_client_calls, 2);
	assert_int_equal(w->client_status.code, SW_ETIMEOUT);
	run_until(w, &w->n_ended_server_calls, 1);
	assert_true(w->server_status.code == SW_ETIMEOUT || w->server_status.code == SW_ECANCELED);
}

static void the_earliest_deadline_expires_first(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	start_unary_call(w, &methods[SLOW], "", 10 * TEST_TIMEOUT_MS);
	start_unary_call(w, &methods[SLOW], "", 50);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, SW_ETIMEOUT);
}

static void a_cancellation_reaches_the_other_side(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);
	struct rpc_stream *s = rpc_call(w->channel, &methods[SLOW], 0, &client_ops, w);

	assert_true(send_request(s, 1));
	rpc_stream_half_close(s);
	run_until(w, &w->n_dispatched_calls, 1);
	rpc_stream_cancel(s);
	/* on_end never runs inside rpc_stream_cancel. */
	assert_int_equal(w->n_ended_client_calls, 0);
	run_until(w, &w->n_ended_server_calls, 1);
	assert_int_equal(w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, SW_ECANCELED);
	assert_int_equal(w->server_status.code, SW_ECANCELED);

	start_unary_call(w, &methods[SLOW], "x", 0);
	run_until(w, &w->n_dispatched_calls, 2);
	rpc_stream_cancel(w->unanswered_stream);
	run_until(w, &w->n_ended_client_calls, 2);
	assert_int_equal(w->client_status.code, SW_ECANCELED);
}

/* A handler that has no on_end callback may reply long after the caller has given up. */
static void a_late_reply_is_dropped(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);
	struct rpc_stream *s =
		rpc_call(w->channel, &methods[SLOW_WITHOUT_CALLBACKS], 0, &client_ops, w);

	assert_true(send_request(s, 1));
	rpc_stream_half_close(s);
	run_until(w, &w->n_dispatched_calls, 1);
	rpc_stream_cancel(s);
	run_until(w, &w->n_ended_client_calls, 1);
	call_and_wait(w, &methods[UNARY]); /* ensures that the cancellation has arrived */
	reply_with_text(w->unanswered_stream, "late");
	call_and_wait(w, &methods[UNARY]);
	assert_int_equal(w->client_status.code, 0);
}

static void an_oversized_message_is_refused(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);
	static char large_text[RPC_MAX_MESSAGE_BYTES + 100];
	struct rpc_channel_options options = {.tls = NULL};
	struct rpc_tls *tls = make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS);

	memset(large_text, 'x', sizeof large_text - 1);
	start_unary_call(w, &methods[UNARY], large_text, 5000);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, SW_ETOOBIG); /* refused by the client */

	rpc_channel_close(w->channel, NULL, NULL);
	options = (struct rpc_channel_options){
		.address = w->address, .tls = tls, .max_message_bytes = 8 << 20};
	w->channel = rpc_channel_new(&w->loop, &options);
	rpc_tls_unref(tls);
	start_unary_call(w, &methods[UNARY], large_text, 5000);
	run_until(w, &w->n_ended_client_calls, 2);
	assert_int_equal(w->client_status.code, SW_ETOOBIG); /* refused by the server */
	large_text[RPC_MAX_MESSAGE_BYTES - 100] = 0;
	start_unary_call(w, &methods[UNARY], large_text, 5000);
	run_until(w, &w->n_ended_client_calls, 3);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->bytes_received, RPC_MAX_MESSAGE_BYTES - 100);
}

static void a_channel_fails_its_calls_and_reconnects_when_the_server_restarts(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);
	uint64_t start_ms;

	rpc_channel_keep_connected(w->channel, true);
	start_unary_call(w, &methods[SLOW], "x", 0);
	run_until(w, &w->n_dispatched_calls, 1);
	start_ms = uv_now(&w->loop);
	rpc_server_close(w->server, 0, NULL, NULL);
	w->server = NULL;
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, SW_EUNAVAIL);
	assert_true(uv_now(&w->loop) - start_ms < 10000); /* sooner than a keepalive would notice */
	run_until(w, &w->n_disconnects, 1);
	assert_false(rpc_channel_is_up(w->channel));
	assert_null(rpc_channel_peer(w->channel));

	start_unary_call(w, &methods[UNARY], "back", 5000); /* waits for the new connection */
	for (int i = 0; i < 5; i++)
		uv_run(&w->loop, UV_RUN_NOWAIT);
	start_server(w);
	run_until(w, &w->n_ended_client_calls, 2);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->n_connects, 2);
}

static void free_closed_handle(uv_handle_t *h)
{
	free(h);
}

/* Accepts a connection and closes it. */
static void listener_on_connection(uv_stream_t *listener, int status)
{
	uv_tcp_t *connection = sw_new(uv_tcp_t);
	unsigned *n_accepted = listener->data;

	assert_int_equal(status, 0);
	uv_tcp_init(listener->loop, connection);
	assert_int_equal(uv_accept(listener, (uv_stream_t *)connection), 0);
	uv_close((uv_handle_t *)connection, free_closed_handle);
	++*n_accepted;
}

static void reconnection_attempts_back_off(void **state)
{
	struct world *w = *state;
	uv_tcp_t *listener = sw_new(uv_tcp_t);
	unsigned n_accepted = 0;
	struct sockaddr_in addr;
	int addr_len = sizeof addr;
	uint64_t start_ms = sw_mono_ms();

	uv_tcp_init(&w->loop, listener);
	listener->data = &n_accepted;
	uv_ip4_addr("127.0.0.1", 0, &addr);
	assert_int_equal(uv_tcp_bind(listener, (struct sockaddr *)&addr, 0), 0);
	assert_int_equal(uv_listen((uv_stream_t *)listener, 8, listener_on_connection), 0);
	uv_tcp_getsockname(listener, (struct sockaddr *)&addr, &addr_len);
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", ntohs(addr.sin_port));
	start_channel(w, make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS));
	rpc_channel_keep_connected(w->channel, true);
	run_until(w, &n_accepted, 3);
	uv_close((uv_handle_t *)listener, free_closed_handle);
	/* The delays are 100 and 200 ms; jitter shortens them by at most 25%. */
	assert_in_range(sw_mono_ms() - start_ms, 225, TEST_TIMEOUT_MS);
}

static void a_closing_server_lets_calls_finish(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);

	start_unary_call(w, &methods[SLOW], "x", 0);
	run_until(w, &w->n_dispatched_calls, 1);
	rpc_server_close(w->server, 5000, NULL, NULL);
	w->server = NULL;
	run_until(w, &w->n_disconnects, 1); /* the GOAWAY has arrived, and the call continues */
	assert_int_equal(w->n_ended_client_calls, 0);
	reply_with_text(w->unanswered_stream, "done");
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->bytes_received, 4);
}

static void callers_on_a_unix_socket_have_the_local_role(void **state)
{
	struct world *w = *state;
	struct rpc_channel_options options = {0};
	char address[96];
	struct sw_error err;

	start_server(w);
	snprintf(w->socket_path, sizeof w->socket_path, "/tmp/test-rpc-%d.sock", (int)getpid());
	assert_int_equal(rpc_server_listen_unix(w->server, w->socket_path, 0600, &err), 0);
	snprintf(address, sizeof address, "unix:%s", w->socket_path);
	options.address = address;
	w->channel = rpc_channel_new(&w->loop, &options);
	call_and_wait(w, &methods[UNARY]);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->caller_role, RPC_ROLE_LOCAL);
	call_and_wait(w, &methods[MANAGER_UNARY]);
	assert_int_equal(w->client_status.code, SW_EDENIED);
}

static void many_quick_cancellations_do_not_close_the_connection(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);

	call_and_wait(w, &methods[UNARY]);
	for (unsigned i = 0; i < 5000; i++) {
		struct rpc_stream *s = rpc_call(w->channel, &methods[SLOW], 0, &client_ops, w);

		assert_true(send_request(s, 1));
		uv_run(&w->loop, UV_RUN_NOWAIT);
		rpc_stream_cancel(s);
	}
	run_until(w, &w->n_ended_client_calls, 5001);
	call_and_wait(w, &methods[UNARY]);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->n_connects, 1);
	assert_int_equal(w->n_disconnects, 0);
}

static Pb__HealthCheckResponse__ServingStatus last_serving_status;

static void watch_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct world *w = arg;

	(void)s;
	w->n_client_messages++;
	last_serving_status = ((const Pb__HealthCheckResponse *)m)->status;
}

static const struct rpc_stream_ops watch_ops = {
	.on_message = watch_on_message,
	.on_end = client_on_end,
};

static void the_number_of_calls_waiting_for_a_connection_is_limited(void **state)
{
	struct world *w = *state;
	Pb__IssueRequest request = PB__ISSUE_REQUEST__INIT;
	struct sw_error err;

	snprintf(w->address, sizeof w->address, "127.0.0.1:1");
	start_channel(w, rpc_tls_new(NULL, NULL, w->ca, &err));
	for (unsigned i = 0; i <= RPC_MAX_WAITING_CALLS; i++)
		rpc_call_unary(w->channel, &methods[UNARY], &request.base, 0, client_on_reply, w);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, SW_EFULL);
	assert_int_equal(w->n_ended_client_calls, 1);
}

static void the_health_api_reports_changes_and_rejects_unknown_services(void **state)
{
	struct world *w = *state;
	Pb__HealthCheckRequest request = PB__HEALTH_CHECK_REQUEST__INIT;
	struct rpc_stream *s;
	struct sw_error err;

	start_server(w);
	start_channel(w, rpc_tls_new(NULL, NULL, w->ca, &err));
	s = rpc_call(w->channel, &health_methods[HEALTH_WATCH], 0, &watch_ops, w);
	assert_true(rpc_stream_send(s, &request.base));
	rpc_stream_half_close(s);
	run_until(w, &w->n_client_messages, 1);
	assert_int_equal(last_serving_status, PB__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING);
	rpc_server_set_serving(w->server, false);
	run_until(w, &w->n_client_messages, 2);
	assert_int_equal(last_serving_status,
			 PB__HEALTH_CHECK_RESPONSE__SERVING_STATUS__NOT_SERVING);
	rpc_stream_cancel(s);
	run_until(w, &w->n_ended_client_calls, 1);
	request.service = (char *)"no.such";
	rpc_call_unary(w->channel, &health_methods[HEALTH_CHECK], &request.base, 5000,
		       client_on_reply, w);
	run_until(w, &w->n_ended_client_calls, 2);
	assert_int_equal(w->client_status.code, SW_ENOTFOUND);
}

/* ---- The schema, encodings and invalid requests ---- */

/*
 * Returns whether the message type `d` leads to a cycle of nested types. `path` lists the types
 * that enclose `d`, and `depth` is its length. `*n_visited` is incremented for each type visited.
 */
static bool is_recursive(const ProtobufCMessageDescriptor *d,
			 const ProtobufCMessageDescriptor **path, size_t depth, size_t *n_visited)
{
	++*n_visited;
	assert_true(depth < 64);
	path[depth] = d;
	for (size_t i = 0; i < depth; i++)
		if (path[i] == d)
			return true;
	for (unsigned i = 0; i < d->n_fields; i++)
		if (d->fields[i].type == PROTOBUF_C_TYPE_MESSAGE &&
		    is_recursive(d->fields[i].descriptor, path, depth + 1, n_visited))
			return true;
	return false;
}

/* protobuf-c's decoder has no recursion limit, so a recursive type would let a peer crash us. */
static void no_message_type_contains_itself(void **state)
{
	static const ProtobufCServiceDescriptor *const services[] = {
		&pb__ca__descriptor,     &pb__control__descriptor, &pb__dispatch__descriptor,
		&pb__health__descriptor, &pb__local__descriptor,   &pb__raft__descriptor,
	};
	const ProtobufCMessageDescriptor *path[64];
	size_t n_visited = 0;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(services); i++) {
		for (unsigned k = 0; k < services[i]->n_methods; k++) {
			assert_false(
				is_recursive(services[i]->methods[k].input, path, 0, &n_visited));
			assert_false(
				is_recursive(services[i]->methods[k].output, path, 0, &n_visited));
		}
	}
	assert_true(n_visited > 100);
}

static void timeouts_are_parsed_and_status_texts_are_percent_encoded(void **state)
{
	static const struct {
		const char *text;
		uint64_t ms; /* 0 if invalid */
	} timeouts[] = {
		{"3010m", 3010},
		{"1S", 1000},
		{"2M", 120000},
		{"1H", 3600000},
		{"1u", 1},
		{"1n", 1},
		{"1500000n", 2},
		{"", 0},
		{"S", 0},
		{"-1S", 0},
		{"123456789S", 0},
		{"5x", 0},
		{"99999999H", RPC_MAX_TIMEOUT_MS},
	};
	char *status_text;
	uint64_t ms;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(timeouts); i++) {
		ms = 0;
		assert_int_equal(
			grpc_timeout_parse(timeouts[i].text, strlen(timeouts[i].text), &ms),
			timeouts[i].ms != 0);
		assert_int_equal(ms, timeouts[i].ms);
	}
	status_text = grpc_message_encode("50% \n\xc3\xa4~");
	assert_string_equal(status_text, "50%25%20%0A%C3%A4~");
	free(status_text);
	status_text = grpc_message_encode(" a b: ");
	assert_string_equal(status_text, "%20a%20b:%20");
	free(status_text);
	status_text = grpc_message_decode("50%25 %0A%C3%A4%zz%4", 20);
	assert_string_equal(status_text, "50% \n\xc3\xa4%zz%4");
	free(status_text);
}

static void messages_are_framed(void **state)
{
	struct sw_buf b = SW_BUF_INIT(1000);
	const void *payload;
	struct sw_error err;
	size_t offset = 0, len;

	(void)state;
	assert_int_equal(frame_next(&b, &offset, 10, &payload, &len, &err), 0);
	assert_true(frame_append_packed(&b, "hello", 5));
	assert_true(frame_append_packed(&b, "", 0));
	assert_true(frame_append_packed(&b, "01234567890", 11));
	assert_int_equal(frame_next(&b, &offset, 10, &payload, &len, &err), 1);
	assert_int_equal(len, 5);
	assert_memory_equal(payload, "hello", 5);
	assert_int_equal(frame_next(&b, &offset, 10, &payload, &len, &err), 1);
	assert_int_equal(len, 0);
	assert_int_equal(frame_next(&b, &offset, 10, &payload, &len, &err), SW_ETOOBIG);
	b.data[offset] = 1; /* the flag for a compressed message */
	assert_int_equal(frame_next(&b, &offset, 100, &payload, &len, &err), SW_EUNSUPP);
	sw_buf_fini(&b);
}

static void an_undecodable_request_is_refused_as_invalid(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	Pb__IssueReply wrong_message = PB__ISSUE_REPLY__INIT;
	struct rpc_method m = methods[UNARY];

	m.request_type = wrong_message.base.descriptor;
	wrong_message.node_id = 1;
	rpc_call_unary(w->channel, &m, &wrong_message.base, TEST_TIMEOUT_MS, client_on_reply, w);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, SW_EINVAL);
	assert_int_equal(w->n_dispatched_calls, 0);
}

static void a_unary_call_has_exactly_one_request(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	struct rpc_method m = methods[UNARY];

	m.kind = RPC_BIDI; /* lets the client send any number of requests */
	for (unsigned n_requests = 0; n_requests <= 2; n_requests++) {
		struct rpc_stream *s = rpc_call(w->channel, &m, 0, &client_ops, w);

		for (unsigned i = 0; i < n_requests; i++)
			assert_true(send_request(s, 1));
		rpc_stream_half_close(s);
		run_until(w, &w->n_ended_client_calls, n_requests + 1);
		assert_int_equal(w->client_status.code, n_requests == 1 ? 0 : SW_EINVAL);
	}
	assert_int_equal(w->n_dispatched_calls, 1);
}

static void another_user_cannot_call_through_the_unix_socket(void **state)
{
	struct world *w = *state;
	struct sockaddr_un addr = {.sun_family = AF_UNIX};
	struct sw_error err;
	ssize_t n;
	char byte;
	int fd;

	if (geteuid() != 0)
		skip();
	start_server(w);
	snprintf(addr.sun_path, sizeof addr.sun_path, "/tmp/test-rpc-%d.sock", (int)getpid());
	assert_int_equal(rpc_server_listen_unix(w->server, addr.sun_path, 0666, &err), 0);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0);
	assert_int_equal(seteuid(65534), 0); /* the user "nobody" */
	n = connect(fd, (struct sockaddr *)&addr, sizeof addr);
	assert_int_equal(seteuid(0), 0);
	assert_int_equal(n, 0);
	while ((n = read(fd, &byte, 1)) < 0)
		uv_run(&w->loop, UV_RUN_NOWAIT);
	assert_int_equal(n, 0); /* EOF: an admitted caller would get an HTTP/2 SETTINGS frame */
	close(fd);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
#define FROZEN_CLOCK_TEST(f) \
	cmocka_unit_test_setup_teardown(f, setup_frozen_clock, teardown_frozen_clock)
	const struct CMUnitTest tests[] = {
		TEST(unary_calls_work_over_tls),
		TEST(bidirectional_and_client_streams_work),
		TEST(a_slow_reader_throttles_the_sender),
		TEST(a_sender_can_ask_to_be_notified_when_its_queue_is_empty),
		TEST(errors_keep_their_code_and_text),
		TEST(a_refusal_says_which_role_is_required),
		TEST(a_caller_without_a_certificate_can_use_only_public_methods),
		FROZEN_CLOCK_TEST(an_expired_certificate_is_refused),
		FROZEN_CLOCK_TEST(a_client_signed_by_a_foreign_ca_is_refused),
		FROZEN_CLOCK_TEST(a_server_signed_by_a_foreign_ca_is_refused),
		FROZEN_CLOCK_TEST(a_worker_that_poses_as_a_manager_is_refused),
		FROZEN_CLOCK_TEST(a_peer_from_another_cluster_is_refused),
		FROZEN_CLOCK_TEST(a_refused_peer_receives_the_reason),
		FROZEN_CLOCK_TEST(a_deadline_ends_a_call_on_both_sides),
		TEST(the_earliest_deadline_expires_first),
		TEST(a_cancellation_reaches_the_other_side),
		TEST(a_late_reply_is_dropped),
		TEST(an_oversized_message_is_refused),
		TEST(a_channel_fails_its_calls_and_reconnects_when_the_server_restarts),
		TEST(reconnection_attempts_back_off),
		TEST(a_closing_server_lets_calls_finish),
		TEST(callers_on_a_unix_socket_have_the_local_role),
		TEST(many_quick_cancellations_do_not_close_the_connection),
		TEST(the_number_of_calls_waiting_for_a_connection_is_limited),
		TEST(the_health_api_reports_changes_and_rejects_unknown_services),
		cmocka_unit_test(no_message_type_contains_itself),
		cmocka_unit_test(timeouts_are_parsed_and_status_texts_are_percent_encoded),
		cmocka_unit_test(messages_are_framed),
		TEST(an_undecodable_request_is_refused_as_invalid),
		TEST(a_unary_call_has_exactly_one_request),
		TEST(another_user_cannot_call_through_the_unix_socket),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
