// links: rpc
/*
 * Tests how RPC connections and calls time out, and how channels and servers close. The clock moves
 * only when a test calls advance_clock().
 *
 * These helpers come from rpc_connections.h:
 * - RUN_UNTIL runs the event loop until a condition holds.
 * - REOPEN_CHANNEL replaces the client's channel with one that has the given options.
 * - call_and_expect makes a call and checks its error code and message.
 * - expect_calls_ended waits until the given number of calls have ended, and checks the last
 *   call's error code and message.
 * - start_held_call starts a call that the server leaves unanswered. It stores the server's stream
 *   in w->unanswered_stream.
 *
 * Some tests use the invalid address "no port" to keep a channel from connecting.
 */
#include "tests/unit/rpc_connections.h"

/* ---- Timeouts ---- */

static void keepalives_distinguish_an_idle_server_from_a_dead_one(void **state)
{
	static const struct {
		unsigned keepalive_ms, idle_ms, ping_timeout_ms;
	} cases[] = {{0, 20000, 10000}, {1000, 1000, 1500}};
	struct world *w = *state;

	start_server(w);
	for (unsigned i = 0; i < SW_COUNT(cases); i++) {
		struct conn *c;

		REOPEN_CHANNEL(.keepalive_ms = cases[i].keepalive_ms);
		c = start_held_call(w)->conn;
		call_and_expect(w, UNARY, 0, "");
		for (int ping = 0; ping < 10; ping++) {
			advance_clock(w, cases[i].idle_ms + cases[i].ping_timeout_ms);
			RUN_UNTIL(c->last_received_ms == uv_now(&w->loop));
		}
		advance_clock(w, cases[i].idle_ms - 1);
		call_and_expect(w, UNARY, 0, ""); /* Traffic postpones the next ping. */
		/* The server stops reading, so the next ping goes unanswered. */
		uv_read_stop(&newest_conn(w->server)->uv.stream);
		advance_clock(w, cases[i].idle_ms - 1);
		advance_clock(w, 1);
		advance_clock(w, cases[i].ping_timeout_ms - 1);
		assert_true(rpc_channel_is_up(w->channel));
		advance_clock(w, 1);
		expect_calls_ended(w, 3 * (i + 1), SW_EUNAVAIL, "no answer to a keepalive");
	}
}

static void connecting_to_a_silent_server_times_out(void **state)
{
	struct world *w = *state;
	sw_autoclose int fd = -1;

	assert_int_equal(sw_listen_tcp("127.0.0.1:0", &fd, NULL), 0);
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", sw_socket_port(fd));
	for (unsigned i = 0; i < 2; i++) {
		/* A timeout of 0 selects the default of 5 s. */
		REOPEN_CHANNEL(.connect_timeout_ms = i == 0 ? 0 : 700);
		start_call(w, &methods[UNARY]);
		advance_clock(w, 0);
		advance_clock(w, i == 0 ? 4999 : 699);
		assert_int_equal(w->n_ended_client_calls, i);
		assert_null(rpc_channel_peer(w->channel));
		advance_clock(w, 1);
		expect_calls_ended(w, i + 1, SW_EUNAVAIL, "timed out while connecting");
	}
}

static void a_keepalive_that_is_due_goes_out_with_a_call(void **state)
{
	struct world *w = *state;
	struct conn *c;

	start_server(w);
	REOPEN_CHANNEL(.keepalive_ms = 1000);
	c = start_held_call(w)->conn;
	call_and_expect(w, UNARY, 0, "");
	advance_clock(w, 1000);
	RUN_UNTIL(c->last_received_ms == uv_now(&w->loop));
	uv_read_stop(&newest_conn(w->server)->uv.stream);
	advance_clock(w, 1000); /* The timer runs for another 500 ms. */
	assert_false(c->ping_pending);
	start_call(w, &methods[UNARY]);
	advance_clock(w, 0);
	assert_true(c->ping_pending);
	advance_clock(w, 1499);
	assert_true(rpc_channel_is_up(w->channel));
	advance_clock(w, 1);
	expect_calls_ended(w, 3, SW_EUNAVAIL, "no answer to a keepalive");
}

/* If the client has been paused, its timer fires before it has read the server's answer. */
static void an_unread_answer_to_a_keepalive_counts(void **state)
{
	struct world *w = *state;
	struct conn *c;
	char byte;
	int fd;

	start_server(w);
	REOPEN_CHANNEL(.keepalive_ms = 1000);
	c = start_held_call(w)->conn;
	call_and_expect(w, UNARY, 0, "");
	assert_int_equal(uv_fileno(&c->uv.handle, &fd), 0);
	uv_read_stop(&c->uv.stream);
	advance_clock(w, 1000);
	assert_true(c->ping_pending);
	RUN_UNTIL(recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 1);
	advance_clock(w, 1500);
	assert_true(rpc_channel_is_up(w->channel));
}

static void a_server_that_has_begun_its_handshake_gets_more_time_once(void **state)
{
	struct world *w = *state;
	sw_autoclose int listener = -1;
	sw_autoclose int fd = -1;

	assert_int_equal(sw_listen_tcp("127.0.0.1:0", &listener, NULL), 0);
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", sw_socket_port(listener));
	REOPEN_CHANNEL(.connect_timeout_ms = 700);
	start_call(w, &methods[UNARY]);
	advance_clock(w, 0);
	RUN_UNTIL(fd >= 0 || (fd = accept(listener, NULL, NULL)) >= 0);
	assert_int_equal(write(fd, "\x16", 1), 1); /* the first byte of a handshake record */
	advance_clock(w, 700);
	advance_clock(w, 6999);
	assert_int_equal(w->n_ended_client_calls, 0);
	advance_clock(w, 1);
	expect_calls_ended(w, 1, SW_EUNAVAIL, "timed out while connecting");
}

static void anonymous_connections_expire(void **state)
{
	struct world *w = *state;
	sw_autoclose int silent_fd = -1;

	start_server(w);
	silent_fd = connect_from_loopback(w, /* last_octet */ 1);
	REOPEN_CHANNEL(.tls = rpc_tls_new(NULL, NULL, w->ca, NULL), .keepalive_ms = DAY_MS);
	call_and_expect(w, PUBLIC, 0, "");
	advance_clock(w, RPC_HANDSHAKE_TIMEOUT_MS - 1);
	assert_int_equal(w->server->n_anonymous_conns, 2);
	advance_clock(w, 1);
	RUN_UNTIL(is_closed_by_peer(silent_fd));
	advance_clock(w, RPC_ANONYMOUS_LIFETIME_MS - RPC_HANDSHAKE_TIMEOUT_MS - 1);
	assert_int_equal(w->server->n_anonymous_conns, 1);
	advance_clock(w, 1);
	assert_int_equal(w->server->n_anonymous_conns, 0);
}

static void a_refused_peer_that_stays_connected_is_dropped(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	uv_read_stop(&start_held_call(w)->conn->uv.stream);
	w->refuse_all = true;
	rpc_server_recheck_admission(w->server);
	RUN_UNTIL(w->n_ended_server_calls == 1);
	assert_int_equal(w->server_status.code, SW_EDENIED);
	advance_clock(w, RPC_LINGER_MS);
	assert_int_equal(w->server->n_conns, 0);
}

static void each_call_ends_at_its_own_deadline(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	for (unsigned i = 3; i > 0; i--)
		start_unary_call(w, &methods[SLOW], "", i * 1000);
	RUN_UNTIL(w->n_dispatched_calls == 3);
	uv_read_stop(&newest_conn(w->server)->uv.stream); /* The server sees no cancellation. */
	for (unsigned i = 1; i <= 3; i++) {
		advance_clock(w, 999);
		assert_int_equal(w->n_ended_client_calls, i - 1);
		advance_clock(w, 1);
		expect_calls_ended(w, i, SW_ETIMEOUT, "/test.T/Slow");
		RUN_UNTIL(w->n_ended_server_calls == i);
		assert_int_equal(w->server_status.code, SW_ETIMEOUT);
	}
	start_unary_call(w, &methods[SLOW], "", 1000);
	advance_clock(w, 1000);
	expect_calls_ended(w, 4, SW_ETIMEOUT, "timed out waiting for an answer");
}

static void a_later_deadline_does_not_postpone_an_earlier_one(void **state)
{
	struct world *w = *state;

	strcpy(w->address, "no port");
	start_channel(w, NULL);
	start_unary_call(w, &methods[UNARY], "", 1000);
	start_unary_call(w, &methods[UNARY], "", 2000);
	rpc_stream_cancel(rpc_call(w->channel, &methods[UNARY], 1500, &client_ops, w));
	expect_calls_ended(w, 1, SW_ECANCELED, "");
	for (unsigned n_ended = 2; n_ended <= 4; n_ended++) {
		advance_clock(w, 1000);
		assert_int_equal(w->n_ended_client_calls, n_ended);
		assert_int_equal(w->client_status.code, SW_ETIMEOUT);
		if (n_ended == 2)
			start_unary_call(w, &methods[UNARY], "", 2000);
	}
	start_unary_call(w, &methods[UNARY], "", 1000);
	advance_clock(w, 1000);
	assert_int_equal(w->n_ended_client_calls, 5);
}

static void a_deadline_of_several_days_reaches_the_server(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	start_unary_call(w, &methods[SLOW], "", 3 * DAY_MS);
	RUN_UNTIL(w->unanswered_stream != NULL);
	assert_int_equal(rpc_stream_deadline(w->unanswered_stream), uv_now(&w->loop) + 3 * DAY_MS);
}

static void deadlines_are_capped_and_are_unaffected_by_finished_calls(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	struct rpc_stream *s = rpc_call(w->channel, &methods[BIDI], UINT64_MAX, &client_ops, w);

	assert_int_equal(rpc_stream_deadline(s), uv_now(&w->loop) + 100 * DAY_MS);
	for (unsigned i = 0; i < 2; i++) {
		start_unary_call(w, &methods[UNARY], "", 500);
		expect_calls_ended(w, 2 * i + 1, 0, "");
		advance_clock(w, 0);
		start_unary_call(w, &methods[SLOW], "", 1000);
		RUN_UNTIL(w->unanswered_stream != NULL);
		advance_clock(w, 1000);
		expect_calls_ended(w, 2 * i + 2, SW_ETIMEOUT, "/test.T/Slow");
		RUN_UNTIL(w->unanswered_stream == NULL);
	}
}

static void a_server_reports_an_expired_deadline_to_the_caller(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	start_unary_call(w, &methods[UNARY], "", 500);
	expect_calls_ended(w, 1, 0, "");
	start_held_call(w);
	stream_set_deadline(w->unanswered_stream, uv_now(&w->loop) + 1000);
	advance_clock(w, 1000);
	expect_calls_ended(w, 2, SW_ETIMEOUT, "/test.T/Slow exceeded its deadline");
	start_held_call(w);
	stream_set_deadline(w->unanswered_stream, uv_now(&w->loop) - 1);
	advance_clock(w, 1);
	expect_calls_ended(w, 3, SW_ETIMEOUT, "exceeded its deadline");
}

static void the_backoff_grows_from_100_ms_to_5_s(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	uint64_t delay_ms = 0;

	REOPEN_CHANNEL(.address = "no port");
	rpc_channel_keep_connected(w->channel, true);
	advance_clock(w, 0);
	for (unsigned i = 0; i < 12; i++) {
		/*
		 * The call fails as soon as the next connection attempt fails, so its duration is
		 * the backoff delay.
		 */
		start_call(w, &methods[UNARY]);
		for (delay_ms = 0; w->n_ended_client_calls == i; delay_ms += 25) {
			assert_true(delay_ms < (i == 0 ? MAX_FIRST_BACKOFF_MS : 6250));
			advance_clock(w, 25);
		}
	}
	assert_true(delay_ms >= 3750);
}

static void a_channel_without_calls_does_not_reconnect(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	rpc_channel_keep_connected(w->channel, true);
	RUN_UNTIL(w->n_connects == 1);
	conn_fail(newest_conn(w->server), &(struct sw_error){.code = SW_EIO});
	RUN_UNTIL(w->n_disconnects == 1);
	rpc_channel_keep_connected(w->channel, false);
	advance_clock(w, MAX_FIRST_BACKOFF_MS);
	assert_int_equal(w->server->n_conns, 0);
	start_held_call(w);
	conn_fail(newest_conn(w->server), &(struct sw_error){.code = SW_EIO});
	RUN_UNTIL(w->n_disconnects == 2);
	call_and_expect(w, UNARY, 0, ""); /* The next call connects without a backoff. */
}

static void a_successful_connection_resets_the_backoff(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	rpc_channel_keep_connected(w->channel, true);
	for (unsigned i = 1; i <= 4; i++) {
		RUN_UNTIL(w->n_connects == i);
		conn_fail(newest_conn(w->server), &(struct sw_error){.code = SW_EIO});
		RUN_UNTIL(w->n_disconnects == i);
		advance_clock(w, MAX_FIRST_BACKOFF_MS);
	}
}

/* ---- Closing ---- */

static void server_on_closed(void *arg)
{
	((struct world *)arg)->server_closed = true;
}

static void idle_clients_and_health_watches_do_not_delay_closing(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	static const struct rpc_stream_ops ops = {.on_end = client_on_end};
	struct rpc_stream *watch = rpc_call(w->channel, &health_methods[HEALTH_WATCH], 0, &ops, w);
	sw_autoclose int silent_fd = connect_from_loopback(w, /* last_octet */ 1);

	assert_true(rpc_stream_send_packed(watch, "", 0));
	rpc_stream_half_close(watch);
	RUN_UNTIL(watch->n_received == 1);
	rpc_server_close(take_ptr(&w->server), DAY_MS, server_on_closed, w);
	RUN_UNTIL(w->server_closed && is_closed_by_peer(silent_fd) && w->n_ended_client_calls == 1);
}

static void a_closing_server_gives_its_calls_the_whole_grace_period(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	call_and_expect(w, UNARY, 0, "");
	start_call(w, &methods[SLOW]);
	rpc_server_close(take_ptr(&w->server), 3000, server_on_closed, w);
	RUN_UNTIL(w->unanswered_stream != NULL);
	advance_clock(w, 2999);
	assert_false(w->server_closed);
	advance_clock(w, 1);
	assert_true(w->server_closed);
}

static void a_closing_server_refuses_new_calls_and_closes_once_its_calls_end(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	struct conn *client_conn = start_held_call(w)->conn,
		    *server_conn = w->unanswered_stream->conn;

	uv_read_stop(&client_conn->uv.stream);
	rpc_server_close(take_ptr(&w->server), DAY_MS, server_on_closed, w);
	advance_clock(w, 0);
	/* The server sends its final GOAWAY only after the client has answered a ping. */
	assert_false(server_conn->going_away);
	uv_read_start(&client_conn->uv.stream, server_conn->uv.stream.alloc_cb,
		      server_conn->uv.stream.read_cb);
	RUN_UNTIL(server_conn->going_away);
	assert_false(nghttp2_session_check_request_allowed(client_conn->h2));
	assert_false(rpc_channel_is_up(w->channel));
	assert_string_equal(strchr(channel_last_error(w->channel), ' '), " is shutting down");
	uv_read_stop(&client_conn->uv.stream);
	rpc_stream_cancel(w->unanswered_stream);
	RUN_UNTIL(w->server_closed);
}

static void a_closing_server_waits_for_a_handler_that_still_holds_a_call(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	start_call(w, &methods[SLOW_WITHOUT_CALLBACKS]);
	RUN_UNTIL(w->unanswered_stream != NULL);
	rpc_server_close(take_ptr(&w->server), 0, server_on_closed, w);
	advance_clock(w, 1);
	expect_calls_ended(w, 1, SW_EUNAVAIL, "lost");
	advance_clock(w, 0);
	assert_false(w->server_closed);
	assert_int_equal(rpc_stream_peer(w->unanswered_stream)->role, RPC_ROLE_NONE);
	rpc_stream_cancel(w->unanswered_stream);
	RUN_UNTIL(w->server_closed);
}

static void set_flag(void *arg)
{
	*(bool *)arg = true;
}

static void closing_a_channel_runs_its_callback_and_reports_no_lost_connection(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	rpc_channel_keep_connected(w->channel, true);
	start_held_call(w);
	rpc_channel_close(take_ptr(&w->channel), set_flag, &w->channel_closed);
	RUN_UNTIL(w->channel_closed);
	assert_int_equal(w->n_ended_client_calls, 1);
	assert_int_equal(w->n_disconnects, 0);
}

static void a_channel_can_be_closed_while_it_connects(void **state)
{
	struct world *w = *state;

	start_server(w);
	const char *const addresses[] = {w->address, "managers:1", "unknown:1"};

	for (unsigned i = 0; i < SW_COUNT(addresses); i++) {
		w->channel_closed = false;
		REOPEN_CHANNEL(.address = addresses[i]);
		/* Run the channel's event dispatcher, so that it starts connecting. */
		reactor_run(start_call(w, &methods[UNARY])->reactor);
		rpc_channel_close(take_ptr(&w->channel), set_flag, &w->channel_closed);
		RUN_UNTIL(w->channel_closed);
		expect_calls_ended(w, i + 1, SW_ECANCELED, "was closed");
	}
}

static void the_error_says_why_a_connection_was_lost(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	sw_autofree char *closed_message =
		sw_asprintf("connection to %s lost: closed by the other end", w->address);
	struct conn *c;
	int fd;

	/* The server closes the TCP connection. */
	start_held_call(w);
	uv_fileno(&w->unanswered_stream->conn->uv.handle, &fd);
	shutdown(fd, SHUT_WR);
	expect_calls_ended(w, 1, SW_EUNAVAIL, closed_message);
	/* The server ends the TLS session. */
	start_held_call(w);
	SSL_shutdown(w->unanswered_stream->conn->ssl);
	conn_schedule_flush(w->unanswered_stream->conn);
	expect_calls_ended(w, 2, SW_EUNAVAIL, closed_message);
	/* The server resets the connection. */
	start_held_call(w);
	uv_fileno(&w->unanswered_stream->conn->uv.handle, &fd);
	setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1},
		   sizeof(struct linger));
	conn_fail(w->unanswered_stream->conn, &(struct sw_error){.code = SW_EIO});
	expect_calls_ended(w, 3, SW_EUNAVAIL, "lost: read");
	/* The client can't write to its socket. */
	c = start_held_call(w)->conn;
	uv_read_stop(&c->uv.stream);
	uv_fileno(&c->uv.handle, &fd);
	shutdown(fd, SHUT_WR);
	start_call(w, &methods[UNARY]);
	expect_calls_ended(w, 5, SW_EUNAVAIL, "lost: write");
	/* The client can't write to its TLS session. */
	SSL_set_shutdown(start_held_call(w)->conn->ssl, SSL_SENT_SHUTDOWN);
	start_call(w, &methods[UNARY]);
	expect_calls_ended(w, 7, SW_EUNAVAIL, "lost: TLS write");
}

static void a_goaway_with_an_error_ends_calls_with_its_reason(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	sw_autofree char *text = sw_asprintf("%0200dcut off", 0);
	sw_autofree char *truncated_error = sw_asprintf("refused by the other end: %.200s", text);
	const char *const cases[][2] = {{"", "refused by the other end: ENHANCE_YOUR_CALM"},
					{"busy", "refused by the other end: busy"},
					{text, truncated_error}};

	for (unsigned i = 0; i < SW_COUNT(cases); i++) {
		start_held_call(w);
		nghttp2_submit_goaway(w->unanswered_stream->conn->h2, NGHTTP2_FLAG_NONE,
				      w->unanswered_stream->id, NGHTTP2_ENHANCE_YOUR_CALM,
				      (const uint8_t *)cases[i][0], strlen(cases[i][0]));
		conn_schedule_flush(w->unanswered_stream->conn);
		expect_calls_ended(w, i + 1, SW_EUNAVAIL, "lost");
		assert_string_equal(channel_last_error(w->channel), cases[i][1]);
		assert_non_null(strstr(w->client_status.msg, "lost: refused by the other end"));
	}
}

/* The server allows no more streams, so each new request stays in the client's queue. */
static void a_connection_with_too_many_unsent_frames_is_dropped(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	const nghttp2_settings_entry one_stream = {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, 1};
	struct conn *client_conn = start_held_call(w)->conn,
		    *server_conn = w->unanswered_stream->conn;

	nghttp2_submit_settings(server_conn->h2, NGHTTP2_FLAG_NONE, &one_stream, 1);
	conn_schedule_flush(server_conn);
	RUN_UNTIL(nghttp2_session_get_remote_settings(client_conn->h2, one_stream.settings_id) ==
		  1);
	for (int i = 0; i <= RPC_MAX_UNSENT_FRAMES; i++)
		assert_true(nghttp2_submit_request(client_conn->h2, NULL, NULL, 0, NULL, NULL) > 0);
	nghttp2_submit_ping(server_conn->h2, NGHTTP2_FLAG_NONE, NULL);
	conn_schedule_flush(server_conn);
	RUN_UNTIL(w->n_disconnects == 1);
	assert_non_null(strstr(channel_last_error(w->channel), "too many unsent frames"));
}

static void closing_a_channel_cancels_current_and_future_calls(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	start_held_call(w);
	rpc_channel_close(w->channel, NULL, NULL);
	start_call(w, &methods[UNARY]);
	w->channel = NULL;
	expect_calls_ended(w, 2, SW_ECANCELED, "was closed");
	RUN_UNTIL(w->n_ended_server_calls == 1);
}

static void a_connection_that_runs_out_of_stream_ids_is_replaced(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	nghttp2_session_set_next_stream_id(start_held_call(w)->conn->h2, INT32_MAX);
	call_and_expect(w, UNARY, 0, "");
	start_call(w, &methods[UNARY]);
	RUN_UNTIL(w->n_disconnects == 1);
	advance_clock(w, MAX_FIRST_BACKOFF_MS);
	expect_calls_ended(w, 2, 0, "");
	assert_non_null(w->unanswered_stream);
	reply_with_text(w->unanswered_stream, "done");
	expect_calls_ended(w, 3, 0, "");
	RUN_UNTIL(w->server->n_conns == 1);
	assert_true(rpc_channel_is_up(w->channel));
	assert_int_equal(w->n_disconnects, 1);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup_frozen_clock, teardown_frozen_clock)
	const struct CMUnitTest tests[] = {
		TEST(an_unread_answer_to_a_keepalive_counts),
		TEST(a_server_that_has_begun_its_handshake_gets_more_time_once),
		TEST(a_keepalive_that_is_due_goes_out_with_a_call),
		TEST(keepalives_distinguish_an_idle_server_from_a_dead_one),
		TEST(connecting_to_a_silent_server_times_out),
		TEST(anonymous_connections_expire),
		TEST(a_refused_peer_that_stays_connected_is_dropped),
		TEST(each_call_ends_at_its_own_deadline),
		TEST(a_later_deadline_does_not_postpone_an_earlier_one),
		TEST(a_deadline_of_several_days_reaches_the_server),
		TEST(deadlines_are_capped_and_are_unaffected_by_finished_calls),
		TEST(a_server_reports_an_expired_deadline_to_the_caller),
		TEST(the_backoff_grows_from_100_ms_to_5_s),
		TEST(a_channel_without_calls_does_not_reconnect),
		TEST(a_successful_connection_resets_the_backoff),
		TEST(idle_clients_and_health_watches_do_not_delay_closing),
		TEST(a_closing_server_gives_its_calls_the_whole_grace_period),
		TEST(a_closing_server_refuses_new_calls_and_closes_once_its_calls_end),
		TEST(a_closing_server_waits_for_a_handler_that_still_holds_a_call),
		TEST(closing_a_channel_runs_its_callback_and_reports_no_lost_connection),
		TEST(a_channel_can_be_closed_while_it_connects),
		TEST(the_error_says_why_a_connection_was_lost),
		TEST(a_goaway_with_an_error_ends_calls_with_its_reason),
		TEST(a_connection_with_too_many_unsent_frames_is_dropped),
		TEST(closing_a_channel_cancels_current_and_future_calls),
		TEST(a_connection_that_runs_out_of_stream_ids_is_replaced),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
