// links: rpc
/*
 * Tests the limits that an RPC server places on its peers. A connection is "anonymous" until the
 * peer presents a certificate, and "silent" until the peer sends something. The clock moves only
 * when a test calls advance_clock().
 *
 * `struct world` is the test fixture. These helpers come from rpc_connections.h:
 * - RUN_UNTIL runs the event loop until a condition holds.
 * - REOPEN_CHANNEL replaces the client's channel with one that has the given options.
 * - call_and_expect makes a call and checks its error code and message.
 * - expect_calls_ended waits until the given number of calls have ended, and checks the last
 *   call's error code and message.
 * - start_held_call starts a call that the server leaves unanswered. It stores the server's stream
 *   in w->unanswered_stream.
 */
#include "tests/unit/rpc_connections.h"

#include <sys/resource.h>

/* ---- Limits on connections, calls and messages ---- */

static void an_address_over_its_limit_loses_its_oldest_silent_connection(void **state)
{
	struct world *w = *state;
	int fds[66]; /* 1 from 127.0.0.2 and 65 from 127.0.0.3; the limit per address is 64 */

	start_server(w);
	fds[0] = connect_from_loopback(w, /* last_octet */ 2);
	fds[1] = connect_from_loopback(w, /* last_octet */ 3);
	assert_int_equal(write(fds[1], "\x16", 1), 1); /* the first byte of a TLS handshake */
	RUN_UNTIL(w->server->n_conns == 2 && newest_conn(w->server)->has_received_data);
	for (size_t i = 2; i < SW_COUNT(fds); i++) {
		RUN_UNTIL(w->server->n_conns == i);
		fds[i] = connect_from_loopback(w, /* last_octet */ 3);
	}
	RUN_UNTIL(is_closed_by_peer(fds[2]));
	for (size_t i = 0; i < SW_COUNT(fds); i++) {
		assert_int_equal(is_closed_by_peer(fds[i]), i == 2);
		close(fds[i]);
	}
}

static void anonymous_connections_from_many_addresses_are_limited(void **state)
{
	struct world *w = *state;

	start_server(w);
	for (int i = 0; i < 1030; i++) {
		struct conn *c = server_new_conn(w->server);

		c->uses_fake_io = true;
		snprintf(c->address, sizeof c->address, "10.0.0.%d:1", i % 200);
		admission_add_anonymous_conn(c);
	}
	assert_int_equal(w->server->n_anonymous_conns, 1024);
}

/* If the server emptied its backlog in one go, a peer that refills it would stall the loop forever. */
static void a_backlog_of_connections_is_accepted_in_batches(void **state)
{
	struct world *w = *state;
	struct rlimit limit;
	int fds[600];

	assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
	limit.rlim_cur = limit.rlim_max; /* both ends of each connection are in this process */
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &limit), 0);
	start_server(w);
	for (unsigned i = 0; i < SW_COUNT(fds); i++)
		fds[i] = connect_from_loopback(w, /* last_octet */ 2 + i % 200);
	for (size_t n_before = 0; n_before < SW_COUNT(fds); n_before = w->server->n_conns) {
		RUN_UNTIL(w->server->n_conns > n_before);
		/* One turn of the loop takes a batch of 512, and the first of the next batch. */
		assert_in_range(w->server->n_conns - n_before, 1, 513);
	}
	for (size_t i = 0; i < SW_COUNT(fds); i++) {
		assert_false(is_closed_by_peer(fds[i]));
		close(fds[i]);
	}
}

static void a_flood_from_one_address_gets_smaller_batches(void **state)
{
	struct world *w = *state;
	int fds[200];

	start_server(w);
	for (size_t i = 0; i < SW_COUNT(fds); i++)
		fds[i] = connect_from_loopback(w, /* last_octet */ 2);
	/* Of the connections, the newest 64 stay. Each one beyond them evicts the oldest. */
	RUN_UNTIL(w->server->n_anonymous_conns == 64);
	assert_false(is_closed_by_peer(fds[33]));
	RUN_UNTIL(is_closed_by_peer(fds[SW_COUNT(fds) - 64 - 1]));
	for (size_t i = 0; i < SW_COUNT(fds); i++)
		close(fds[i]);
}

/* Adds a connection that has no socket. */
static struct conn *add_conn(struct world *w, const char *address)
{
	struct conn *c = server_new_conn(w->server);

	c->uses_fake_io = true;
	snprintf(c->address, sizeof c->address, "%s", address);
	admission_add_anonymous_conn(c);
	return c;
}

static void silent_connections_are_evicted_first_and_then_the_oldest(void **state)
{
	struct world *w = *state;
	struct conn *conns[1024];
	char address[32];

	start_server(w);
	for (int i = 0; i < 1024; i++) {
		snprintf(address, sizeof address, "10.0.0.%d:1", i % 200);
		conns[i] = add_conn(w, address);
		conns[i]->has_received_data = i != 500;
	}
	add_conn(w, "10.0.0.1:2")->has_received_data = true;
	assert_true(conns[500]->dead && !conns[0]->dead);
	add_conn(w, "10.0.0.1:3");
	assert_true(conns[0]->dead);
	assert_int_equal(w->server->n_anonymous_conns, 1024);
}

static void the_limit_per_peer_counts_live_connections_with_the_same_name_and_role(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	struct conn *c = NULL;

	/*
	 * A peer may have 128 connections. This loop adds 127 with the client's name and role. It
	 * also adds two that do not count, because their role or name differs. The client's own
	 * connection is then the 128th, and the next one is refused.
	 */
	for (int i = 0; i < 129; i++) {
		c = add_conn(w, "10.0.0.1:1");
		admission_remove_anonymous_conn(c);
		c->cert_role = i == 0 ? RPC_ROLE_MANAGER : RPC_ROLE_WORKER;
		strcpy(c->name, i == 1 ? "0000000000xyz" : "0000000000abc");
		callers_add_conn(c);
	}
	call_and_expect(w, UNARY, 0, "");
	c = add_conn(w, "10.0.0.1:1");
	admission_remove_anonymous_conn(c);
	c->peer.role = RPC_ROLE_WORKER;
	strcpy(c->name, "0000000000abc");
	admission_on_handshake_done(c);
	assert_true(c->dead);
}

static void a_worker_over_its_rate_waits_even_after_reconnecting(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	w->server->options.limits_workers = true;
	for (int i = 0; i < RPC_WORKER_CALLS_BURST; i++)
		call_and_expect(w, UNARY, 0, "");
	REOPEN_CHANNEL(.max_message_bytes = 100);
	start_unary_call(w, &methods[UNARY], "hello", 0);
	RUN_UNTIL(!sw_list_is_empty(&w->server->pending_callers) && w->server->n_conns == 1);
	for (int i = 0; i < 100; i++)
		advance_clock(w, 0);
	assert_int_equal(w->n_ended_client_calls, RPC_WORKER_CALLS_BURST);
	advance_clock(w, 100);
	expect_calls_ended(w, RPC_WORKER_CALLS_BURST + 1, 0, "");
}

static void canceled_calls_do_not_count_against_the_limit_on_waiting_calls(void **state)
{
	static const struct rpc_stream_ops ops = {0};
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	for (int i = 0; i < RPC_MAX_WAITING_CALLS; i++)
		rpc_stream_cancel(rpc_call(w->channel, &methods[UNARY], 0, &ops, NULL));
	call_and_expect(w, UNARY, 0, "");
	for (int i = 0; i < RPC_MAX_WAITING_CALLS; i++) {
		struct rpc_stream *s = rpc_call(w->channel, &methods[UNARY], 0, &ops, NULL);

		assert_non_null(s->conn);
		rpc_stream_cancel(s);
		if (i % 100 == 0)
			advance_clock(w, 0);
	}
}

static void a_message_may_be_exactly_as_large_as_the_limit(void **state)
{
	struct world *w = *state;
	sw_autofree char *text = sw_asprintf("%099d", 0);
	uint8_t packed[101] = {0};
	Pb__IssueRequest request = PB__ISSUE_REQUEST__INIT;

	start_server(w);
	w->server->options.max_message_bytes = 100;
	REOPEN_CHANNEL(.max_message_bytes = 100);
	for (unsigned over_limit = 0; over_limit < 2; over_limit++) {
		int code = over_limit ? SW_ETOOBIG : 0;
		const char *error = over_limit ? "exceeds the limit of 100 bytes" : "";
		size_t n;

		request.token = text + 1 - over_limit;
		n = protobuf_c_message_pack(&request.base, packed);
		assert_int_equal(n, 100 + over_limit);
		start_unary_call(w, &methods[UNARY], request.token, 0);
		expect_calls_ended(w, w->n_ended_client_calls + 1, code, error);
		for (int ignore_queue_limit = 0; ignore_queue_limit < 2; ignore_queue_limit++) {
			struct rpc_stream *s =
				rpc_call(w->channel, &methods[UNARY], 0, &client_ops, w);

			if (ignore_queue_limit)
				stream_send_ignoring_queue_limit(s, packed, n);
			else
				assert_true(rpc_stream_send_packed(s, packed, n));
			rpc_stream_half_close(s);
			expect_calls_ended(w, w->n_ended_client_calls + 1, code, error);
		}
	}
}

static void a_full_queue_becomes_writable_again_once_half_of_it_has_been_sent(void **state)
{
	static uint8_t bytes[RPC_QUEUE_BYTES];
	struct world *w = *state;
	struct rpc_stream *s;
	uint32_t flags = 0;

	strcpy(w->address, "no port"); /* an invalid address, so the channel never connects */
	start_channel(w, NULL);
	s = rpc_call(w->channel, &methods[BIDI], 0, &client_ops, w);
	stream_send_ignoring_queue_limit(s, bytes, RPC_QUEUE_BYTES - RPC_FRAME_PREFIX_BYTES);
	assert_true(s->queue_full);
	assert_false(send_request(s, 1));
	stream_dequeue_output(s, bytes, RPC_QUEUE_BYTES / 2 - 1, &flags);
	advance_clock(w, 0);
	assert_int_equal(w->n_writable_events, 0);
	stream_dequeue_output(s, bytes, 1, &flags);
	advance_clock(w, 0);
	assert_int_equal(w->n_writable_events, 1);
	rpc_stream_notify_when_empty(s);
	stream_dequeue_output(s, bytes, RPC_QUEUE_BYTES / 2 - 1, &flags);
	advance_clock(w, 0);
	assert_int_equal(w->n_writable_events, 1);
	assert_int_equal(s->out.len, 1); /* The bytes that were sent have been freed. */
	stream_dequeue_output(s, bytes, 1, &flags);
	advance_clock(w, 0);
	assert_int_equal(w->n_writable_events, 2);
	assert_int_equal(s->out.len, 0);
	stream_send_ignoring_queue_limit(s, bytes, 1);
	assert_false(s->queue_full);
}

static void a_full_socket_delays_messages_without_losing_them(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	struct rpc_stream *s = start_held_call(w);
	struct conn *c = w->unanswered_stream->conn;

	uv_send_buffer_size(&c->uv.handle, &(int){65536});
	uv_read_stop(&s->conn->uv.stream);
	assert_true(send_reply(w->unanswered_stream, 1000000));
	rpc_stream_finish(w->unanswered_stream, NULL);
	RUN_UNTIL(c->unwritten_bytes > 0);
	uv_read_start(&s->conn->uv.stream, c->uv.stream.alloc_cb, c->uv.stream.read_cb);
	expect_calls_ended(w, 1, 0, "");
	assert_int_equal(w->bytes_received, 1000000);
	assert_int_equal(c->unwritten_bytes, 0);
}

/*
 * Reads and discards data from the socket. This bypasses HTTP/2, so nothing is sent in response.
 * Returns the number of bytes read.
 */
static size_t discard_input(struct conn *c)
{
	char block[65536];
	uv_os_fd_t fd;
	ssize_t n;

	assert_int_equal(uv_fileno(&c->uv.handle, &fd), 0);
	n = read(fd, block, sizeof block);
	return n > 0 ? (size_t)n : 0;
}

static void sending_resumes_when_the_socket_has_room_even_if_the_peer_sends_nothing(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	struct rpc_stream *s = start_held_call(w);
	struct conn *c = w->unanswered_stream->conn;
	size_t n_read = 0;

	uv_send_buffer_size(&c->uv.handle, &(int){65536});
	uv_read_stop(&s->conn->uv.stream);
	assert_true(send_reply(w->unanswered_stream, 1000000));
	rpc_stream_finish(w->unanswered_stream, NULL);
	RUN_UNTIL(c->unwritten_bytes > 0);
	RUN_UNTIL((n_read += discard_input(s->conn)) >= 1000000);
}

static void both_ends_announce_their_limits(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	nghttp2_session *client = start_held_call(w)->conn->h2,
			*server = w->unanswered_stream->conn->h2;

	assert_int_equal(nghttp2_session_get_remote_settings(server, NGHTTP2_SETTINGS_ENABLE_PUSH),
			 0);
	assert_int_equal(nghttp2_session_get_remote_settings(
				 client, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS),
			 1000);
	assert_int_equal(
		nghttp2_session_get_remote_settings(client, NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE),
		16384);
	assert_int_equal(nghttp2_session_get_remote_window_size(server), 4 << 20);
}

static void little_is_queued_for_a_narrow_channel(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);
	static const uint8_t message[1019]; /* 1 KiB with its prefix */
	nghttp2_session *client;
	int n_queued = 0;

	REOPEN_CHANNEL(.tls = make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS), .is_narrow = true);
	client = start_held_call(w)->conn->h2;
	assert_int_equal(nghttp2_session_get_remote_settings(
				 client, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS),
			 16384);
	while (rpc_stream_send_packed(w->unanswered_stream, message, sizeof message))
		n_queued++;
	assert_int_equal(n_queued, 32);
}

static void a_peer_that_does_not_speak_http2_is_disconnected(void **state)
{
	static const char request[] = "GET / HTTP/1.1\r\nHost: swarm\r\n\r\n";
	struct world *w = *state;
	struct conn *c;

	w->server = rpc_server_new(&w->loop, &(struct rpc_server_options){.max_message_bytes = 1000,
									  .max_connections = 7});
	assert_int_equal(w->server->options.max_connections, 7);
	c = add_conn(w, "10.0.0.1:1");
	conn_start(c, NULL);
	/* The server's own limit applies, because it is below the limit for anonymous peers. */
	assert_int_equal(c->max_message_bytes, 1000);
	conn_receive(c, request, strlen(request));
	assert_true(c->dead);
}

static void connections_over_the_limit_are_closed(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	sw_autoclose int surplus_fd = -1;

	w->server->options.max_connections = 1;
	call_and_expect(w, UNARY, 0, "");
	surplus_fd = connect_from_loopback(w, /* last_octet */ 1);
	RUN_UNTIL(is_closed_by_peer(surplus_fd));
}

static void anonymous_callers_are_limited_to_small_messages_and_few_calls(void **state)
{
	struct world *w = *state;
	struct rpc_stream *s;

	start_server(w);
	REOPEN_CHANNEL(.tls = rpc_tls_new(NULL, NULL, w->ca, NULL));
	call_and_expect(w, PUBLIC, 0, "");
	s = rpc_call(w->channel, &methods[PUBLIC], 0, &client_ops, w);
	assert_int_equal(nghttp2_session_get_remote_settings(
				 s->conn->h2, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS),
			 4);
	assert_true(send_request(s, 65536));
	rpc_stream_half_close(s);
	expect_calls_ended(w, 2, SW_ETOOBIG, "at most 65536");
}

static void an_oversized_header_or_reply_fails_only_its_own_call(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	sw_autofree char *text = sw_asprintf("/%0*d", RPC_MAX_HEADER_BYTES, 0);
	struct rpc_method long_path_method = methods[UNARY];

	w->server->options.max_message_bytes = 1000;
	start_held_call(w);
	reply_with_text(w->unanswered_stream, text);
	expect_calls_ended(w, 1, SW_ETOOBIG, "limit of 1000 bytes");
	long_path_method.path = text;
	start_call(w, &long_path_method);
	expect_calls_ended(w, 2, SW_EINTERNAL, "HTTP/2");
	call_and_expect(w, UNARY, 0, "");
}

static void unhandled_bytes_are_counted_and_limited(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	struct rpc_stream *s = start_held_call(w);
	struct conn *c = s->conn;

	rpc_stream_set_paused(s, true);
	assert_true(send_reply(w->unanswered_stream, 1000));
	RUN_UNTIL(c->unhandled_bytes > 1000);
	call_and_expect(w, UNARY, 0, "");
	assert_int_equal(c->unhandled_bytes, s->in.len);
	w->n_ended_client_calls = 0;
	rpc_stream_cancel(s);
	expect_calls_ended(w, 1, SW_ECANCELED, "");
	assert_int_equal(c->unhandled_bytes, 0);
	call_and_expect(w, UNARY, 0, "");
	assert_int_equal(newest_conn(w->server)->unhandled_bytes, 0);
	newest_conn(w->server)->unhandled_bytes = RPC_MAX_UNHANDLED_BYTES;
	call_and_expect(w, UNARY, SW_ETOOBIG, "too much unprocessed data");
	/* Leave just enough room for the request, which packs to 7 bytes. */
	newest_conn(w->server)->unhandled_bytes =
		RPC_MAX_UNHANDLED_BYTES - RPC_FRAME_PREFIX_BYTES - 7;
	call_and_expect(w, UNARY, 0, "");
	assert_int_equal(newest_conn(w->server)->unhandled_bytes,
			 RPC_MAX_UNHANDLED_BYTES - RPC_FRAME_PREFIX_BYTES - 7);
}

static void packed_messages_respect_the_queue_limit(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	struct rpc_stream *s = rpc_call(w->channel, &methods[BIDI], 0, &client_ops, w);

	assert_true(send_request(s, RPC_QUEUE_BYTES));
	assert_false(rpc_stream_send_packed(s, "", 0));
	RUN_UNTIL(w->n_writable_events == 1);
}

/* ---- Frame size and unconfirmed peers ---- */

static void a_frame_may_be_as_large_as_the_limit(void **state)
{
	static const char message[0x010203];
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(RPC_FRAME_PREFIX_BYTES + sizeof message);
	size_t offset = 0, n;
	const void *p;

	(void)state;
	assert_true(frame_append_packed(&b, message, sizeof message));
	assert_memory_equal(b.data, "\0\0\1\2\3", RPC_FRAME_PREFIX_BYTES);
	assert_int_equal(frame_next(&b, &offset, sizeof message - 1, &p, &n, NULL), SW_ETOOBIG);
	b.len--;
	assert_int_equal(frame_next(&b, &offset, sizeof message, &p, &n, NULL), 0);
	b.len++;
	assert_int_equal(frame_next(&b, &offset, sizeof message, &p, &n, NULL), 1);
	assert_int_equal(n, sizeof message);
	assert_int_equal(offset, b.len);
	assert_false(frame_append_packed(&b, "", 0)); /* The buffer is full. */
}

/*
 * A peer with a manager's certificate is marked as unconfirmed until the server's copy of the
 * cluster state lists that peer.
 */
static void a_peer_is_confirmed_as_soon_as_it_appears_in_the_cluster_state(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);

	call_and_expect(w, UNARY, 0, "");
	for (int is_confirmed = 0; is_confirmed < 2; is_confirmed++) {
		w->managers_are_unconfirmed = !is_confirmed;
		rpc_server_recheck_admission(w->server);
		RUN_UNTIL(newest_conn(w->server)->peer.is_unconfirmed_manager == !is_confirmed);
	}
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup_frozen_clock, teardown_frozen_clock)
	const struct CMUnitTest tests[] = {
		TEST(an_address_over_its_limit_loses_its_oldest_silent_connection),
		TEST(anonymous_connections_from_many_addresses_are_limited),
		TEST(a_backlog_of_connections_is_accepted_in_batches),
		TEST(a_flood_from_one_address_gets_smaller_batches),
		TEST(silent_connections_are_evicted_first_and_then_the_oldest),
		TEST(the_limit_per_peer_counts_live_connections_with_the_same_name_and_role),
		TEST(a_worker_over_its_rate_waits_even_after_reconnecting),
		TEST(canceled_calls_do_not_count_against_the_limit_on_waiting_calls),
		TEST(a_message_may_be_exactly_as_large_as_the_limit),
		TEST(a_full_queue_becomes_writable_again_once_half_of_it_has_been_sent),
		TEST(a_full_socket_delays_messages_without_losing_them),
		TEST(sending_resumes_when_the_socket_has_room_even_if_the_peer_sends_nothing),
		TEST(both_ends_announce_their_limits),
		TEST(little_is_queued_for_a_narrow_channel),
		TEST(a_peer_that_does_not_speak_http2_is_disconnected),
		TEST(connections_over_the_limit_are_closed),
		TEST(anonymous_callers_are_limited_to_small_messages_and_few_calls),
		TEST(an_oversized_header_or_reply_fails_only_its_own_call),
		TEST(unhandled_bytes_are_counted_and_limited),
		TEST(packed_messages_respect_the_queue_limit),
		TEST(a_frame_may_be_as_large_as_the_limit),
		TEST(a_peer_is_confirmed_as_soon_as_it_appears_in_the_cluster_state),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
