// links: rpc
/*
 * RPC connections: their timeouts, addresses, certificates and limits, and peers that misbehave.
 * The clock moves only when a test calls advance_clock(). A root is a CA certificate. A connection
 * is silent if its peer has sent nothing. Tests that must never connect use the invalid address "no
 * port".
 */
#include "base/listen.h"
#include "base/mem.h"
#include "tests/unit/rpc_frozen.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include <cmocka.h>

enum { HEALTH_CHECK, HEALTH_WATCH }; /* indexes into health_methods */
enum { MAX_FIRST_BACKOFF_MS = 125 }; /* the first reconnect delay: 100 ms plus 25% jitter */

/*
 * Replaces the channel with one that has `fail_fast` set. Unless `options` says otherwise, the new
 * channel connects to the fixture's server as a worker.
 */
static void reopen_channel(struct world *w, struct rpc_channel_options options)
{
	if (w->channel != NULL)
		rpc_channel_close(w->channel, NULL, NULL);
	options.address = options.address ?: w->address;
	options.tls = options.tls ?: make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS);
	options.fail_fast = true;
	w->channel = rpc_channel_new(&w->loop, &options);
	rpc_tls_unref(options.tls);
}

#define REOPEN(...) reopen_channel(w, (struct rpc_channel_options){__VA_ARGS__})

/* Opens a TCP connection from 127.0.0.N, where N is `last_octet`. */
static int connect_from(struct world *w, unsigned last_octet)
{
	struct sockaddr_in source_addr = {.sin_family = AF_INET,
					  .sin_addr.s_addr = htonl(127U << 24 | last_octet)};
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	struct sockaddr_storage server_addr;

	assert_int_equal(sw_parse_listen_address(w->address, &server_addr, NULL), 0);
	assert_int_equal(bind(fd, (struct sockaddr *)&source_addr, sizeof source_addr), 0);
	assert_int_equal(connect(fd, (struct sockaddr *)&server_addr, sizeof server_addr), 0);
	return fd;
}

static bool is_closed(int fd)
{
	return recv(fd, &(char){0}, 1, MSG_DONTWAIT) == 0;
}

/*
 * Starts a call that the server leaves unanswered, and waits until the server has received it.
 * Returns the client's stream; the server's stream is w->held_stream.
 */
static struct rpc_stream *start_held_call(struct world *w)
{
	struct rpc_stream *s = start_call(w, &methods[SLOW]);
	unsigned n_handled_before = w->calls_handled;

	UNTIL(w->calls_handled > n_handled_before);
	return s;
}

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

		REOPEN(.keepalive_ms = cases[i].keepalive_ms);
		c = start_held_call(w)->conn;
		expect_call(w, UNARY, 0, "");
		for (int ping = 0; ping < 10; ping++) {
			advance_clock(w, cases[i].idle_ms + cases[i].ping_timeout_ms);
			UNTIL(c->last_received_ms == uv_now(&w->loop));
		}
		advance_clock(w, cases[i].ping_timeout_ms - 1);
		expect_call(w, UNARY, 0, ""); /* Traffic postpones the next ping. */
		uv_read_stop(&newest_conn(w->server)->uv.stream);
		advance_clock(w, cases[i].idle_ms - 1);
		advance_clock(w, 1);
		advance_clock(w, cases[i].ping_timeout_ms - 1);
		assert_true(rpc_channel_is_up(w->channel));
		advance_clock(w, 1);
		expect_end(w, 3 * (i + 1), SW_EUNAVAIL, "no answer to a keepalive");
	}
}

static void connecting_to_a_silent_server_times_out(void **state)
{
	struct world *w = *state;
	sw_autoclose int fd = -1;

	assert_int_equal(sw_listen_tcp("127.0.0.1:0", &fd, NULL), 0);
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", sw_socket_port(fd));
	for (unsigned i = 0; i < 2; i++) {
		REOPEN(.connect_timeout_ms = i * 700); /* 0 selects the default of 5 s */
		start_call(w, &methods[UNARY]);
		advance_clock(w, 0);
		advance_clock(w, i == 0 ? 4999 : 699);
		assert_int_equal(w->client_calls_ended, i);
		assert_null(rpc_channel_peer(w->channel));
		advance_clock(w, 1);
		expect_end(w, i + 1, SW_EUNAVAIL, "timed out while connecting");
	}
}

static void anonymous_connections_expire(void **state)
{
	struct world *w = *state;
	sw_autoclose int silent_fd = -1;

	start_server(w);
	silent_fd = connect_from(w, 1);
	REOPEN(.tls = rpc_tls_new(NULL, NULL, w->ca, NULL), .keepalive_ms = DAY_MS);
	expect_call(w, PUBLIC, 0, "");
	advance_clock(w, RPC_HANDSHAKE_TIMEOUT_MS - 1);
	assert_int_equal(w->server->n_anonymous, 2);
	advance_clock(w, 1);
	UNTIL(is_closed(silent_fd));
	advance_clock(w, RPC_ANONYMOUS_LIFETIME_MS - RPC_HANDSHAKE_TIMEOUT_MS - 1);
	assert_int_equal(w->server->n_anonymous, 1);
	advance_clock(w, 1);
	assert_int_equal(w->server->n_anonymous, 0);
}

static void a_refused_peer_that_stays_connected_is_dropped(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	uv_read_stop(&start_held_call(w)->conn->uv.stream);
	w->refuse_all = true;
	rpc_server_recheck_admission(w->server);
	UNTIL(w->server_calls_ended == 1);
	assert_int_equal(w->server_status.code, SW_EDENIED);
	advance_clock(w, RPC_LINGER_MS);
	assert_int_equal(w->server->n_conns, 0);
}

static void each_call_ends_at_its_own_deadline(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	for (unsigned i = 3; i > 0; i--)
		start_unary_call(w, &methods[SLOW], "", i * 1000);
	UNTIL(w->calls_handled == 3);
	uv_read_stop(&newest_conn(w->server)->uv.stream); /* The server sees no cancellation. */
	for (unsigned i = 1; i <= 3; i++) {
		advance_clock(w, 999);
		assert_int_equal(w->client_calls_ended, i - 1);
		advance_clock(w, 1);
		expect_end(w, i, SW_ETIMEOUT, "/test.T/Slow");
		UNTIL(w->server_calls_ended == i);
		assert_int_equal(w->server_status.code, SW_ETIMEOUT);
	}
	start_unary_call(w, &methods[SLOW], "", 1000);
	advance_clock(w, 1000);
	expect_end(w, 4, SW_ETIMEOUT, "timed out waiting for an answer");
}

static void a_later_deadline_does_not_postpone_an_earlier_one(void **state)
{
	struct world *w = *state;

	strcpy(w->address, "no port");
	start_channel(w, NULL);
	start_unary_call(w, &methods[UNARY], "", 1000);
	start_unary_call(w, &methods[UNARY], "", 2000);
	rpc_stream_cancel(rpc_call(w->channel, &methods[UNARY], 1500, &client_ops, w));
	expect_end(w, 1, SW_ECANCELED, "");
	for (unsigned n_ended = 2; n_ended <= 4; n_ended++) {
		advance_clock(w, 1000);
		assert_int_equal(w->client_calls_ended, n_ended);
		assert_int_equal(w->client_status.code, SW_ETIMEOUT);
		if (n_ended == 2)
			start_unary_call(w, &methods[UNARY], "", 2000);
	}
	start_unary_call(w, &methods[UNARY], "", 1000);
	advance_clock(w, 1000);
	assert_int_equal(w->client_calls_ended, 5);
}

static void a_deadline_of_several_days_reaches_the_server(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	start_unary_call(w, &methods[SLOW], "", 3 * DAY_MS);
	UNTIL(w->held_stream != NULL);
	assert_int_equal(rpc_stream_deadline(w->held_stream), uv_now(&w->loop) + 3 * DAY_MS);
}

static void deadlines_are_capped_and_still_expire_after_other_calls_finish(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct rpc_stream *s = rpc_call(w->channel, &methods[BIDI], UINT64_MAX, &client_ops, w);

	assert_int_equal(rpc_stream_deadline(s), uv_now(&w->loop) + 100 * DAY_MS);
	for (unsigned i = 0; i < 2; i++) {
		start_unary_call(w, &methods[UNARY], "", 500);
		expect_end(w, 2 * i + 1, 0, "");
		advance_clock(w, 0);
		start_unary_call(w, &methods[SLOW], "", 1000);
		UNTIL(w->held_stream != NULL);
		advance_clock(w, 1000);
		expect_end(w, 2 * i + 2, SW_ETIMEOUT, "/test.T/Slow");
		UNTIL(w->held_stream == NULL);
	}
}

static void a_server_reports_an_expired_deadline_to_the_caller(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	start_unary_call(w, &methods[UNARY], "", 500);
	expect_end(w, 1, 0, "");
	start_held_call(w);
	stream_set_deadline(w->held_stream, uv_now(&w->loop) + 1000);
	advance_clock(w, 1000);
	expect_end(w, 2, SW_ETIMEOUT, "/test.T/Slow took longer than its deadline");
	start_held_call(w);
	stream_set_deadline(w->held_stream, uv_now(&w->loop) - 1);
	advance_clock(w, 1);
	expect_end(w, 3, SW_ETIMEOUT, "took longer");
}

static void the_backoff_grows_from_100_ms_to_5_s(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	uint64_t delay_ms = 0;

	REOPEN(.address = "no port");
	rpc_channel_keep_connected(w->channel, true);
	advance_clock(w, 0);
	for (unsigned i = 0; i < 12; i++) {
		/*
		 * The call fails as soon as the next connection attempt fails, so its duration is
		 * the back-off delay.
		 */
		start_call(w, &methods[UNARY]);
		for (delay_ms = 0; w->client_calls_ended == i; delay_ms += 25) {
			assert_true(delay_ms < (i == 0 ? MAX_FIRST_BACKOFF_MS : 6250));
			advance_clock(w, 25);
		}
	}
	assert_true(delay_ms >= 3750);
}

static void a_channel_without_calls_does_not_reconnect(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	rpc_channel_keep_connected(w->channel, true);
	UNTIL(w->connects == 1);
	conn_fail(newest_conn(w->server), &(struct sw_error){.code = SW_EIO});
	UNTIL(w->disconnects == 1);
	rpc_channel_keep_connected(w->channel, false);
	advance_clock(w, MAX_FIRST_BACKOFF_MS);
	assert_int_equal(w->server->n_conns, 0);
	start_held_call(w);
	conn_fail(newest_conn(w->server), &(struct sw_error){.code = SW_EIO});
	UNTIL(w->disconnects == 2);
	expect_call(w, UNARY, 0, ""); /* No back-off delays the next call. */
}

static void a_successful_connection_resets_the_backoff(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	rpc_channel_keep_connected(w->channel, true);
	for (unsigned i = 1; i <= 4; i++) {
		UNTIL(w->connects == i);
		conn_fail(newest_conn(w->server), &(struct sw_error){.code = SW_EIO});
		UNTIL(w->disconnects == i);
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
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	static const struct rpc_stream_ops ops = {.on_end = client_on_end};
	struct rpc_stream *watch = rpc_call(w->channel, &health_methods[HEALTH_WATCH], 0, &ops, w);
	sw_autoclose int silent_fd = connect_from(w, 1);

	assert_true(rpc_stream_send_packed(watch, "", 0));
	rpc_stream_half_close(watch);
	UNTIL(watch->n_received == 1);
	rpc_server_close(take_ptr(&w->server), DAY_MS, server_on_closed, w);
	UNTIL(w->server_closed && is_closed(silent_fd) && w->client_calls_ended == 1);
}

static void a_closing_server_gives_its_calls_the_whole_grace_period(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	expect_call(w, UNARY, 0, "");
	start_call(w, &methods[SLOW]);
	rpc_server_close(take_ptr(&w->server), 3000, server_on_closed, w);
	UNTIL(w->held_stream != NULL);
	advance_clock(w, 2999);
	assert_false(w->server_closed);
	advance_clock(w, 1);
	assert_true(w->server_closed);
}

static void a_closing_server_refuses_new_calls_and_closes_once_its_calls_end(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct conn *client_conn = start_held_call(w)->conn, *server_conn = w->held_stream->conn;

	uv_read_stop(&client_conn->uv.stream);
	rpc_server_close(take_ptr(&w->server), DAY_MS, server_on_closed, w);
	advance_clock(w, 0);
	assert_false(server_conn->goaway); /* The final GOAWAY waits for the answer to a ping. */
	uv_read_start(&client_conn->uv.stream, server_conn->uv.stream.alloc_cb,
		      server_conn->uv.stream.read_cb);
	UNTIL(server_conn->goaway);
	assert_false(nghttp2_session_check_request_allowed(client_conn->h2));
	assert_false(rpc_channel_is_up(w->channel));
	assert_string_equal(strchr(channel_last_error(w->channel), ' '), " is going away");
	uv_read_stop(&client_conn->uv.stream);
	rpc_stream_cancel(w->held_stream);
	UNTIL(w->server_closed);
}

static void a_closing_server_waits_for_a_handler_that_still_holds_a_call(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	start_call(w, &methods[SLOW_WITHOUT_OPS]);
	UNTIL(w->held_stream != NULL);
	rpc_server_close(take_ptr(&w->server), 0, server_on_closed, w);
	advance_clock(w, 1);
	expect_end(w, 1, SW_EUNAVAIL, "lost");
	advance_clock(w, 0);
	assert_false(w->server_closed);
	assert_int_equal(rpc_stream_peer(w->held_stream)->role, RPC_ROLE_NONE);
	rpc_stream_cancel(w->held_stream);
	UNTIL(w->server_closed);
}

static void set_flag(void *arg)
{
	*(bool *)arg = true;
}

static void closing_a_channel_runs_its_callback_and_reports_no_lost_connection(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	rpc_channel_keep_connected(w->channel, true);
	start_held_call(w);
	rpc_channel_close(take_ptr(&w->channel), set_flag, &w->channel_closed);
	UNTIL(w->channel_closed);
	assert_int_equal(w->client_calls_ended, 1);
	assert_int_equal(w->disconnects, 0);
}

static void a_channel_can_be_closed_while_it_connects(void **state)
{
	struct world *w = *state;

	start_server(w);
	const char *const addresses[] = {w->address, "managers:1", "unknown:1"};

	for (unsigned i = 0; i < SW_COUNT(addresses); i++) {
		w->channel_closed = false;
		REOPEN(.address = addresses[i]);
		hub_run(start_call(w, &methods[UNARY])->hub);
		rpc_channel_close(take_ptr(&w->channel), set_flag, &w->channel_closed);
		UNTIL(w->channel_closed);
		expect_end(w, i + 1, SW_ECANCELED, "was closed");
	}
}

static void the_error_says_why_a_connection_was_lost(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	sw_autofree char *closed_message =
		sw_asprintf("connection to %s lost: closed by the other end", w->address);
	struct conn *c;
	int fd;

	start_held_call(w);
	uv_fileno(&w->held_stream->conn->uv.handle, &fd);
	shutdown(fd, SHUT_WR);
	expect_end(w, 1, SW_EUNAVAIL, closed_message);
	start_held_call(w);
	SSL_shutdown(w->held_stream->conn->ssl);
	conn_schedule_flush(w->held_stream->conn);
	expect_end(w, 2, SW_EUNAVAIL, closed_message);
	start_held_call(w);
	uv_fileno(&w->held_stream->conn->uv.handle, &fd);
	setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1},
		   sizeof(struct linger));
	conn_fail(w->held_stream->conn, &(struct sw_error){.code = SW_EIO});
	expect_end(w, 3, SW_EUNAVAIL, "lost: read");
	c = start_held_call(w)->conn;
	uv_read_stop(&c->uv.stream);
	uv_fileno(&c->uv.handle, &fd);
	shutdown(fd, SHUT_WR);
	start_call(w, &methods[UNARY]);
	expect_end(w, 5, SW_EUNAVAIL, "lost: write");
	SSL_set_shutdown(start_held_call(w)->conn->ssl, SSL_SENT_SHUTDOWN);
	start_call(w, &methods[UNARY]);
	expect_end(w, 7, SW_EUNAVAIL, "lost: TLS write");
}

static void a_goaway_with_an_error_ends_calls_with_its_reason(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	sw_autofree char *text = sw_asprintf("%0200dcut off", 0);
	sw_autofree char *truncated_error = sw_asprintf("refused by the other end: %.200s", text);
	const char *const cases[][2] = {{"", "refused by the other end: ENHANCE_YOUR_CALM"},
					{"busy", "refused by the other end: busy"},
					{text, truncated_error}};

	for (unsigned i = 0; i < SW_COUNT(cases); i++) {
		start_held_call(w);
		nghttp2_submit_goaway(w->held_stream->conn->h2, NGHTTP2_FLAG_NONE,
				      w->held_stream->id, NGHTTP2_ENHANCE_YOUR_CALM,
				      (const uint8_t *)cases[i][0], strlen(cases[i][0]));
		conn_schedule_flush(w->held_stream->conn);
		expect_end(w, i + 1, SW_EUNAVAIL, "lost");
		assert_string_equal(channel_last_error(w->channel), cases[i][1]);
		assert_non_null(strstr(w->client_status.msg, "lost: refused by the other end"));
	}
}

static void closing_a_channel_cancels_current_and_future_calls(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	start_held_call(w);
	rpc_channel_close(w->channel, NULL, NULL);
	start_call(w, &methods[UNARY]);
	w->channel = NULL;
	expect_end(w, 2, SW_ECANCELED, "was closed");
	UNTIL(w->server_calls_ended == 1);
}

static void a_connection_that_runs_out_of_stream_ids_is_replaced(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	nghttp2_session_set_next_stream_id(start_held_call(w)->conn->h2, INT32_MAX);
	expect_call(w, UNARY, 0, "");
	start_call(w, &methods[UNARY]);
	UNTIL(w->disconnects == 1);
	advance_clock(w, MAX_FIRST_BACKOFF_MS);
	expect_end(w, 2, 0, "");
	assert_non_null(w->held_stream);
	reply_with_text(w->held_stream, "done");
	expect_end(w, 3, 0, "");
	UNTIL(w->server->n_conns == 1);
	assert_true(rpc_channel_is_up(w->channel));
	assert_int_equal(w->disconnects, 1);
}

/* ---- Addresses ---- */

/*
 * Overrides libc's resolver: the name "managers" has two addresses, and only the second has a
 * listener.
 */
int getaddrinfo(const char *name, const char *port, const struct addrinfo *hints,
		struct addrinfo **ret)
{
	static struct sockaddr_in addresses[2];
	static struct addrinfo results[2];

	if (!sw_streq(name, "managers") || hints->ai_socktype != SOCK_STREAM)
		return EAI_NONAME;
	for (int i = 0; i < 2; i++) {
		uv_ip4_addr(i == 0 ? "127.0.0.99" : "127.0.0.1", atoi(port), &addresses[i]);
		results[i] = (struct addrinfo){.ai_family = AF_INET,
					       .ai_addr = (struct sockaddr *)&addresses[i]};
	}
	results[0].ai_next = &results[1];
	*ret = results;
	return 0;
}

void freeaddrinfo(struct addrinfo *results)
{
	(void)results;
}

static void every_address_of_a_name_is_tried_eventually(void **state)
{
	struct world *w = *state;

	start_server(w);
	snprintf(w->address, sizeof w->address, "managers:%d", rpc_server_port(w->server));
	while (w->calls_handled == 0) {
		assert_true(w->client_calls_ended < 100);
		REOPEN(0);
		call_and_wait(w, &methods[UNARY]);
	}
}

static void the_error_says_why_an_address_is_unusable(void **state)
{
	static const char *const cases[][2] = {
		{"unknown:1", "look up unknown:1"},
		{"host", "is not in the form host:port"},
		{":1", "is not in the form host:port"},
		{"host:65536", "is not in the form host:port"},
		{"[127.0.0.1x:1", "look up [127.0.0.1x:1"},
		{"x127.0.0.1]:1", "look up x127.0.0.1]:1"},
		{"224.0.0.1:1", "connect to 224.0.0.1:1"},
		{"unix:/proc/none", "No such file"},
	};
	struct world *w = *state;

	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		REOPEN(.address = cases[i][0]);
		expect_call(w, UNARY, SW_EUNAVAIL, cases[i][1]);
	}
}

/*
 * A node can report any address. If that address could name a local socket, the manager would
 * connect to that socket without checking a certificate.
 */
static void the_address_of_a_node_is_never_a_local_socket(void **state)
{
	struct world *w = *state;

	REOPEN(.address = "unix:/proc/none", .node_id = 1);
	expect_call(w, UNARY, SW_EUNAVAIL, "is not in the form host:port");
	REOPEN(.address = "unix:/proc/none", .allow_any_node = true);
	expect_call(w, UNARY, SW_EUNAVAIL, "is not in the form host:port");
}

static void an_overlong_host_name_is_refused(void **state)
{
	struct world *w = *state;

	for (int length = 255; length <= 256; length++) {
		sw_autofree char *address = sw_asprintf("%0*d:1", length, 0);

		REOPEN(.address = address);
		expect_call(w, UNARY, SW_EUNAVAIL, "");
		assert_int_equal(sw_skip_prefix(channel_last_error(w->channel), "look up") != NULL,
				 length == 255);
	}
}

static void both_ends_of_a_unix_socket_are_local_and_have_no_quota(void **state)
{
	struct world *w = *state;
	char dir[] = "/tmp/test_rpc.XXXXXX";
	struct rpc_channel *channels[130]; /* more than a peer's quota of 128 connections */

	start_server(w);
	snprintf(w->address, sizeof w->address, "unix:%s/socket", mkdtemp(dir));
	assert_int_equal(
		rpc_server_listen_unix(w->server, w->address + strlen("unix:"), 0600, NULL), 0);
	for (size_t i = 0; i < SW_COUNT(channels); i++) {
		start_channel(w, NULL);
		channels[i] = w->channel;
		expect_call(w, UNARY, 0, "");
	}
	rpc_server_recheck_admission(w->server);
	start_held_call(w);
	assert_int_equal(rpc_channel_peer(w->channel)->role, RPC_ROLE_LOCAL);
	assert_string_equal(rpc_stream_peer(w->held_stream)->name, "local");
	assert_string_equal(rpc_stream_peer(w->held_stream)->address, "unix");
	for (size_t i = 0; i + 1 < SW_COUNT(channels); i++)
		rpc_channel_close(channels[i], NULL, NULL);
	rpc_server_close(take_ptr(&w->server), 0, NULL, NULL);
	assert_int_equal(rmdir(dir), 0);
}

static void calls_work_over_ipv6(void **state)
{
	struct world *w = *state;
	sw_autoclose int probe_fd = -1;

	if (sw_listen_tcp("[::1]:0", &probe_fd, NULL) != 0)
		skip();
	strcpy(w->address, "[::1]:0");
	start_server(w);
	snprintf(w->address, sizeof w->address, "[::1]:%d", rpc_server_port(w->server));
	REOPEN(0);
	start_held_call(w);
	assert_non_null(sw_skip_prefix(rpc_stream_peer(w->held_stream)->address, "[::1]:"));
}

static void listening_needs_a_free_port_and_a_certificate(void **state)
{
	struct world *w = *state;
	struct rpc_tls *tls = make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS);
	struct sw_error err;

	start_server(w);
	assert_int_not_equal(rpc_server_listen_tls(w->server, w->address, tls, &err), 0);
	assert_int_equal(err.sys_errno, EADDRINUSE);
	assert_int_equal(rpc_tls_renew(tls, NULL, NULL, w->ca, &err), 0);
	assert_int_equal(rpc_server_listen_tls(w->server, "127.0.0.1:0", tls, &err), SW_EINVAL);
	rpc_tls_unref(tls);
	advance_clock(w, 0);
}

static void a_socket_file_has_the_requested_mode_and_is_removed_on_close(void **state)
{
	struct world *w = *state;
	char dir[] = "/tmp/test_rpc.XXXXXX";
	struct stat st;

	start_server(w);
	snprintf(w->socket_path, sizeof w->socket_path, "%s/socket", mkdtemp(dir));
	assert_int_equal(rpc_server_listen_unix(w->server, w->socket_path, 0620, NULL), 0);
	assert_true(stat(w->socket_path, &st) == 0 && (st.st_mode & 0777) == 0620);
	rpc_server_close(take_ptr(&w->server), 0, NULL, NULL);
	assert_int_equal(rmdir(dir), 0);
}

static void sockets_use_nodelay_keepalive_and_a_user_timeout(void **state)
{
	/* Each row: socket level, option, expected value. */
	static const int options[][3] = {{IPPROTO_TCP, TCP_NODELAY, 1},
					 {SOL_SOCKET, SO_KEEPALIVE, 1},
					 {IPPROTO_TCP, TCP_USER_TIMEOUT, 30000}};
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	int fd, value = 0;

	start_held_call(w);
	uv_fileno(&w->held_stream->conn->uv.handle, &fd);
	for (size_t i = 0; i < SW_COUNT(options); i++) {
		getsockopt(fd, options[i][0], options[i][1], &value, &(socklen_t){sizeof value});
		assert_int_equal(value, options[i][2]);
	}
}

/* ---- Certificates ---- */

static void the_peer_is_described_by_its_certificate(void **state)
{
	struct world *w = *state;
	struct credentials creds =
		make_credentials(w->ca, w->ca_key, PKI_OU_WORKER, "cluster1", DAY_MS);
	sw_autofree char *cert = creds.cert, *key = creds.key;
	const struct rpc_peer *peer;
	struct pki_subject subject;

	start_server(w);
	REOPEN(.tls = rpc_tls_new(cert, key, w->ca, NULL));
	start_held_call(w);
	peer = rpc_stream_peer(w->held_stream);
	assert_int_equal(pki_subject_of(cert, &subject, NULL), 0);
	assert_string_equal(sw_id(peer->node_id).s, subject.cn);
	assert_string_equal(peer->serial, subject.serial);
	assert_int_equal(peer->issued_ms, subject.issued_ms);
	assert_int_equal(peer->not_after_ms, subject.not_after_ms);
	assert_int_equal(w->server->n_anonymous, 0);
	assert_int_equal(SSL_get_min_proto_version(w->held_stream->conn->ssl), TLS1_3_VERSION);
	assert_int_equal(SSL_get_num_tickets(w->held_stream->conn->ssl), 0);
	assert_int_equal(SSL_get_verify_depth(w->held_stream->conn->ssl), 3);
	assert_int_equal(SSL_CTX_get_session_cache_mode(SSL_get_SSL_CTX(w->held_stream->conn->ssl)),
			 SSL_SESS_CACHE_OFF);
}

static void a_failed_renewal_keeps_the_working_certificate(void **state)
{
	struct world *w = *state;
	struct rpc_tls *tls = make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS);
	struct credentials creds =
		make_credentials(w->ca, w->ca_key, PKI_OU_MANAGER, "cluster1", DAY_MS);
	sw_autofree char *cert = creds.cert, *key = creds.key;

	assert_int_equal(rpc_tls_renew(tls, cert, w->ca_key, w->ca, NULL), SW_EINVAL);
	assert_int_equal(rpc_tls_renew(tls, cert, NULL, w->ca, NULL), SW_EINVAL);
	assert_int_equal(rpc_tls_renew(tls, cert, key, "damaged", NULL), SW_EINVAL);
	assert_int_equal(rpc_tls_renew(tls, "damaged", key, w->ca, NULL), SW_EINVAL);
	start_server(w);
	REOPEN(.tls = tls);
	expect_call(w, UNARY, 0, "");
	assert_int_equal(w->caller_role, RPC_ROLE_WORKER);
}

static void a_server_needs_a_certificate_its_key_and_a_root(void **state)
{
	struct world *w = *state;
	struct rpc_tls *tls_without_root = rpc_tls_new(w->ca, w->ca_key, NULL, NULL);
	struct sw_error err;

	assert_false(rpc_tls_can_serve(tls_without_root));
	rpc_tls_unref(tls_without_root);
	assert_null(rpc_tls_new(NULL, w->ca_key, w->ca, &err));
	assert_string_equal(err.msg, "a certificate and its key must be given together");
	assert_null(rpc_tls_new(w->ca, "damaged", w->ca, &err));
	assert_int_equal(err.code, SW_EINVAL);
}

static void an_anonymous_client_that_has_a_root_verifies_the_server(void **state)
{
	struct world *w = *state;
	struct rpc_tls *tls = make_tls(w, PKI_OU_MANAGER, "cluster2", DAY_MS);
	sw_autofree char *other_ca = NULL, *other_key = NULL;

	start_server(w);
	REOPEN(.tls = rpc_tls_new(NULL, NULL, NULL, NULL));
	expect_call(w, PUBLIC, 0, "");
	assert_int_equal(rpc_channel_peer(w->channel)->role, RPC_ROLE_NONE);
	assert_int_equal(pki_new_root("cluster1", &other_ca, &other_key, NULL), 0);
	REOPEN(.tls = rpc_tls_new(NULL, NULL, other_ca, NULL));
	expect_call(w, PUBLIC, SW_EUNAVAIL, "cannot verify the other end's certificate: ");
	w->second_server = rpc_server_new(&w->loop, &(struct rpc_server_options){0});
	assert_int_equal(rpc_server_listen_tls(w->second_server, "127.0.0.1:0", tls, NULL), 0);
	rpc_tls_unref(tls);
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->second_server));
	REOPEN(.tls = rpc_tls_new(NULL, NULL, w->ca, NULL));
	expect_call(w, PUBLIC, SW_EUNAVAIL,
		    "belongs to cluster cluster2; this is cluster cluster1");
}

static void the_server_picks_h2_among_the_offered_protocols(void **state)
{
	/* ALPN lists, in which each protocol is preceded by its length. The last one lacks h2. */
	static const char *const offers[] = {"\3h2c\2h2", "\2x2\2h2", "\2h3\2h2", "\3h2c"};
	struct world *w = *state;

	start_server(w);
	for (size_t i = 0; i < SW_COUNT(offers); i++) {
		struct rpc_tls *tls = make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS);

		SSL_CTX_set_alpn_protos(rpc_tls_ctx(tls), (const uint8_t *)offers[i],
					(unsigned)strlen(offers[i]));
		REOPEN(.tls = tls);
		expect_call(w, UNARY, i < 3 ? 0 : SW_EUNAVAIL, i < 3 ? "" : "TLS handshake");
	}
}

static void a_node_certificate_must_contain_a_node_id(void **state)
{
	struct world *w = *state;
	sw_autofree char *key = NULL, *csr = NULL, *cert = NULL;

	assert_int_equal(pki_new_key_and_csr(&key, &csr, NULL), 0);
	assert_int_equal(pki_sign(w->ca, w->ca_key, csr, "not an id", PKI_OU_WORKER, "cluster1",
				  DAY_MS, &cert, NULL),
			 0);
	start_server(w);
	REOPEN(.tls = rpc_tls_new(cert, key, w->ca, NULL));
	expect_call(w, UNARY, SW_EUNAVAIL, "");
}

static void rechecking_admission_does_not_extend_the_grace_period_of_an_old_root(void **state)
{
	struct world *w = *state;
	sw_autofree char *ca = NULL, *ca_key = NULL;
	sw_autoclose int silent_fd = -1;

	start_server(w);
	REOPEN(.keepalive_ms = DAY_MS);
	start_held_call(w);
	assert_int_equal(pki_new_root("cluster1", &ca, &ca_key, NULL), 0);
	assert_int_equal(rpc_tls_renew(w->held_stream->conn->tls, ca, ca_key, ca, NULL), 0);
	silent_fd = connect_from(w, 1);
	UNTIL(w->server->n_conns == 2);
	for (int i = 0; i < 2; i++) {
		assert_non_null(w->held_stream);
		rpc_server_recheck_admission(w->server);
		advance_clock(w, 0);
		advance_clock(w, 30000);
	}
	assert_null(w->held_stream);
	assert_non_null(strstr(w->server_status.msg, "issued before the root CA was rotated"));
}

static void each_kind_of_refusal_has_its_own_code(void **state)
{
	struct world *w = *state;
	struct rpc_tls *tls_without_h2 = make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS);

	start_server(w);
	SSL_CTX_set_alpn_protos(rpc_tls_ctx(tls_without_h2), NULL, 0);
	REOPEN(.tls = tls_without_h2);
	expect_call(w, PUBLIC, SW_EUNAVAIL, "does not speak HTTP/2");
	REOPEN(.tls = make_tls(w, "visitor", "cluster1", DAY_MS));
	expect_call(w, PUBLIC, SW_EUNAVAIL, "");
	REOPEN(.tls = make_tls(w, PKI_OU_VIEWER, "cluster1", DAY_MS));
	expect_call(w, UNARY, SW_EDENIED, "is read-only");
	w->refuse_all = true;
	REOPEN(0);
	expect_call(w, PUBLIC, SW_EREVOKED, "revoked yesterday");
	assert_int_equal(w->calls_handled, 0);
}

static void a_new_root_must_be_cross_signed_and_installing_it_closes_old_connections(void **state)
{
	struct world *w = *state;
	sw_autofree char *ca = NULL, *ca_key = NULL, *cross_cert = NULL;

	assert_int_equal(pki_new_root("cluster1", &ca, &ca_key, NULL), 0);
	assert_int_equal(pki_cross_sign(ca, w->ca, w->ca_key, &cross_cert, NULL), 0);
	struct credentials creds = make_credentials(ca, ca_key, PKI_OU_WORKER, "cluster1", DAY_MS);
	sw_autofree char *cert = creds.cert, *key = creds.key,
			 *chain = sw_asprintf("%s%s", cert, cross_cert);

	start_server(w);
	REOPEN(.tls = rpc_tls_new(cert, key, w->ca, NULL));
	expect_call(w, UNARY, SW_EAUTH, "does not trust our certificate");
	REOPEN(.tls = rpc_tls_new(chain, key, w->ca, NULL));
	assert_int_equal(rpc_tls_renew(start_held_call(w)->conn->tls, cert, key, ca, NULL), 0);
	advance_clock(w, 20000);
	expect_end(w, 2, SW_ECANCELED, "the root CA was rotated");
	UNTIL(w->server_calls_ended == 1);
	assert_int_equal(w->server_status.code, SW_ECANCELED);
	assert_false(rpc_channel_is_up(w->channel));
}

static void a_worker_may_be_the_server_if_allow_any_node_is_set(void **state)
{
	struct world *w = *state;
	struct rpc_tls *tls = make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS);

	w->server = rpc_server_new(&w->loop, &(struct rpc_server_options){0});
	assert_int_equal(rpc_server_listen_tls(w->server, "127.0.0.1:0", tls, NULL), 0);
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->server));
	REOPEN(.tls = tls, .allow_any_node = true);
	expect_call(w, UNARY, SW_EUNSUPP, "has no method");
}

/* ---- Limits ---- */

static void a_flood_evicts_the_oldest_silent_connection_from_the_same_address(void **state)
{
	struct world *w = *state;
	int fds[66]; /* 1 from 127.0.0.2 and 65 from 127.0.0.3; the limit per address is 64 */

	start_server(w);
	fds[0] = connect_from(w, 2);
	fds[1] = connect_from(w, 3);
	assert_int_equal(write(fds[1], "\x16", 1), 1); /* the first byte of a TLS handshake */
	UNTIL(w->server->n_conns == 2 && newest_conn(w->server)->received_data);
	for (size_t i = 2; i < SW_COUNT(fds); i++) {
		UNTIL(w->server->n_conns == i);
		fds[i] = connect_from(w, 3);
	}
	UNTIL(is_closed(fds[2]));
	for (size_t i = 0; i < SW_COUNT(fds); i++) {
		assert_int_equal(is_closed(fds[i]), i == 2);
		close(fds[i]);
	}
}

static void anonymous_connections_from_many_addresses_are_limited(void **state)
{
	struct world *w = *state;

	start_server(w);
	for (int i = 0; i < 1030; i++) {
		struct conn *c = server_new_conn(w->server);

		c->has_no_socket = true;
		snprintf(c->address, sizeof c->address, "10.0.0.%d:1", i % 200);
		admission_add_anonymous(c);
	}
	assert_int_equal(w->server->n_anonymous, 1024);
}

/* Adds a connection that has no socket. */
static struct conn *add_conn(struct world *w, const char *address)
{
	struct conn *c = server_new_conn(w->server);

	c->has_no_socket = true;
	snprintf(c->address, sizeof c->address, "%s", address);
	admission_add_anonymous(c);
	return c;
}

static void a_silent_connection_is_evicted_first_and_otherwise_the_oldest(void **state)
{
	struct world *w = *state;
	struct conn *conns[1024];
	char address[32];

	start_server(w);
	for (int i = 0; i < 1024; i++) {
		snprintf(address, sizeof address, "10.0.0.%d:1", i % 200);
		conns[i] = add_conn(w, address);
		conns[i]->received_data = i != 500;
	}
	add_conn(w, "10.0.0.1:2")->received_data = true;
	assert_true(conns[500]->dead && !conns[0]->dead);
	add_conn(w, "10.0.0.1:3");
	assert_true(conns[0]->dead);
	assert_int_equal(w->server->n_anonymous, 1024);
	assert_int_equal(address_host_length("unix"), 4);
}

static void the_quota_counts_live_connections_with_the_same_name_and_role(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct conn *c = NULL;

	/*
	 * A peer's quota is 128 connections. The first two connections do not count, because their
	 * role or name differs from the client's.
	 */
	for (int i = 0; i < 129; i++) {
		c = add_conn(w, "10.0.0.1:1");
		admission_remove_anonymous(c);
		c->cert_role = i == 0 ? RPC_ROLE_MANAGER : RPC_ROLE_WORKER;
		strcpy(c->name, i == 1 ? "0000000000xyz" : "0000000000abc");
	}
	expect_call(w, UNARY, 0, "");
	c = add_conn(w, "10.0.0.1:1");
	admission_remove_anonymous(c);
	c->peer.role = RPC_ROLE_WORKER;
	strcpy(c->name, "0000000000abc");
	admission_on_handshake_done(c);
	assert_true(c->dead);
}

static void only_calls_that_are_still_waiting_count_against_the_limit(void **state)
{
	static const struct rpc_stream_ops ops = {0};
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	for (int i = 0; i < RPC_MAX_WAITING_CALLS; i++)
		rpc_stream_cancel(rpc_call(w->channel, &methods[UNARY], 0, &ops, NULL));
	expect_call(w, UNARY, 0, "");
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
	w->server->options.max_message = 100;
	REOPEN(.max_message = 100);
	for (unsigned over_limit = 0; over_limit < 2; over_limit++) {
		int code = over_limit ? SW_ETOOBIG : 0;
		const char *error = over_limit ? "exceeds the limit of 100 bytes" : "";
		size_t n;

		request.token = text + 1 - over_limit;
		n = protobuf_c_message_pack(&request.base, packed);
		assert_int_equal(n, 100 + over_limit);
		start_unary_call(w, &methods[UNARY], request.token, 0);
		expect_end(w, w->client_calls_ended + 1, code, error);
		for (int force_send = 0; force_send < 2; force_send++) {
			struct rpc_stream *s =
				rpc_call(w->channel, &methods[UNARY], 0, &client_ops, w);

			if (force_send)
				stream_force_send(s, packed, n);
			else
				assert_true(rpc_stream_send_packed(s, packed, n));
			rpc_stream_half_close(s);
			expect_end(w, w->client_calls_ended + 1, code, error);
		}
	}
}

static void a_full_queue_becomes_writable_when_it_is_half_empty(void **state)
{
	static uint8_t bytes[RPC_QUEUE_BYTES];
	struct world *w = *state;
	struct rpc_stream *s;
	uint32_t flags = 0;

	strcpy(w->address, "no port");
	start_channel(w, NULL);
	s = rpc_call(w->channel, &methods[BIDI], 0, &client_ops, w);
	stream_force_send(s, bytes, RPC_QUEUE_BYTES - RPC_FRAME_PREFIX_BYTES);
	assert_true(s->queue_full);
	assert_false(send_request(s, 1));
	stream_provide_data(s, bytes, RPC_QUEUE_BYTES / 2 - 1, &flags);
	advance_clock(w, 0);
	assert_int_equal(w->writable_events, 0);
	stream_provide_data(s, bytes, 1, &flags);
	advance_clock(w, 0);
	assert_int_equal(w->writable_events, 1);
	rpc_stream_notify_when_empty(s);
	stream_provide_data(s, bytes, RPC_QUEUE_BYTES / 2 - 1, &flags);
	advance_clock(w, 0);
	assert_int_equal(w->writable_events, 1);
	assert_int_equal(s->out.len, 1); /* The bytes that were sent have been freed. */
	stream_provide_data(s, bytes, 1, &flags);
	advance_clock(w, 0);
	assert_int_equal(w->writable_events, 2);
	assert_int_equal(s->out.len, 0);
	stream_force_send(s, bytes, 1);
	assert_false(s->queue_full);
}

static void a_full_socket_delays_messages_without_losing_them(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct rpc_stream *s = start_held_call(w);
	struct conn *c = w->held_stream->conn;

	uv_send_buffer_size(&c->uv.handle, &(int){65536});
	uv_read_stop(&s->conn->uv.stream);
	assert_true(send_reply(w->held_stream, 1000000));
	rpc_stream_finish(w->held_stream, NULL);
	UNTIL(c->unwritten_bytes > 0);
	uv_read_start(&s->conn->uv.stream, c->uv.stream.alloc_cb, c->uv.stream.read_cb);
	expect_end(w, 1, 0, "");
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

static void sending_resumes_when_the_socket_has_room_even_if_the_peer_is_silent(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct rpc_stream *s = start_held_call(w);
	struct conn *c = w->held_stream->conn;
	size_t n_read = 0;

	uv_send_buffer_size(&c->uv.handle, &(int){65536});
	uv_read_stop(&s->conn->uv.stream);
	assert_true(send_reply(w->held_stream, 1000000));
	rpc_stream_finish(w->held_stream, NULL);
	UNTIL(c->unwritten_bytes > 0);
	UNTIL((n_read += discard_input(s->conn)) >= 1000000);
}

static void both_ends_announce_their_limits(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	nghttp2_session *client = start_held_call(w)->conn->h2, *server = w->held_stream->conn->h2;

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

static void a_peer_that_does_not_speak_http2_is_disconnected(void **state)
{
	static const char request[] = "GET / HTTP/1.1\r\nHost: swarm\r\n\r\n";
	struct world *w = *state;
	struct conn *c;

	w->server = rpc_server_new(
		&w->loop, &(struct rpc_server_options){.max_message = 1000, .max_connections = 7});
	assert_int_equal(w->server->options.max_connections, 7);
	c = add_conn(w, "10.0.0.1:1");
	conn_start(c, NULL);
	assert_int_equal(c->max_message, 1000); /* stricter than the limit for anonymous peers */
	conn_feed(c, request, strlen(request));
	assert_true(c->dead);
}

static void connections_over_the_limit_are_closed(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	sw_autoclose int surplus_fd = -1;

	w->server->options.max_connections = 1;
	expect_call(w, UNARY, 0, "");
	surplus_fd = connect_from(w, 1);
	UNTIL(is_closed(surplus_fd));
}

static void anonymous_callers_are_limited_to_small_messages_and_few_calls(void **state)
{
	struct world *w = *state;
	struct rpc_stream *s;

	start_server(w);
	REOPEN(.tls = rpc_tls_new(NULL, NULL, w->ca, NULL));
	expect_call(w, PUBLIC, 0, "");
	s = rpc_call(w->channel, &methods[PUBLIC], 0, &client_ops, w);
	assert_int_equal(nghttp2_session_get_remote_settings(
				 s->conn->h2, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS),
			 4);
	assert_true(send_request(s, 65536));
	rpc_stream_half_close(s);
	expect_end(w, 2, SW_ETOOBIG, "at most 65536");
}

static void an_oversized_header_or_reply_fails_only_its_own_call(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	sw_autofree char *text = sw_asprintf("/%0*d", RPC_MAX_HEADER_BYTES, 0);
	struct rpc_method long_path_method = methods[UNARY];

	w->server->options.max_message = 1000;
	start_held_call(w);
	reply_with_text(w->held_stream, text);
	expect_end(w, 1, SW_ETOOBIG, "limit of 1000 bytes");
	long_path_method.path = text;
	start_call(w, &long_path_method);
	expect_end(w, 2, SW_EINTERNAL, "HTTP/2");
	expect_call(w, UNARY, 0, "");
}

static void unhandled_bytes_are_counted_and_limited(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct rpc_stream *s = start_held_call(w);
	struct conn *c = s->conn;

	rpc_stream_pause(s, true);
	assert_true(send_reply(w->held_stream, 1000));
	UNTIL(c->unhandled_bytes > 1000);
	expect_call(w, UNARY, 0, "");
	assert_int_equal(c->unhandled_bytes, s->in.len);
	w->client_calls_ended = 0;
	rpc_stream_cancel(s);
	expect_end(w, 1, SW_ECANCELED, "");
	assert_int_equal(c->unhandled_bytes, 0);
	expect_call(w, UNARY, 0, "");
	assert_int_equal(newest_conn(w->server)->unhandled_bytes, 0);
	newest_conn(w->server)->unhandled_bytes = RPC_MAX_UNHANDLED_BYTES;
	expect_call(w, UNARY, SW_ETOOBIG, "too much unprocessed data");
	/* This leaves just enough room for the request, which packs to 7 bytes. */
	newest_conn(w->server)->unhandled_bytes =
		RPC_MAX_UNHANDLED_BYTES - RPC_FRAME_PREFIX_BYTES - 7;
	expect_call(w, UNARY, 0, "");
	assert_int_equal(newest_conn(w->server)->unhandled_bytes,
			 RPC_MAX_UNHANDLED_BYTES - RPC_FRAME_PREFIX_BYTES - 7);
}

static void packed_messages_respect_the_queue_limit(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct rpc_stream *s = rpc_call(w->channel, &methods[BIDI], 0, &client_ops, w);

	assert_true(send_request(s, RPC_QUEUE_BYTES));
	assert_false(rpc_stream_send_packed(s, "", 0));
	UNTIL(w->writable_events == 1);
}

/* ---- Replies ---- */

static void a_paused_reader_gets_its_messages_before_the_call_ends(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct rpc_stream *s = start_held_call(w);

	rpc_stream_pause(s, true);
	reply_with_text(w->held_stream, "last words");
	UNTIL(w->client_calls_ended > 0 || s->got_trailers);
	advance_clock(w, 0);
	assert_int_equal(w->client_messages + w->half_closes + w->client_calls_ended, 0);
	rpc_stream_pause(s, false);
	expect_end(w, 1, 0, "");
	assert_int_equal(w->bytes_received, 10);
}

static void a_unary_call_needs_exactly_one_valid_reply(void **state)
{
	static const struct {
		int count;
		const char *bytes, *error;
	} cases[] = {{0, "", "without a reply"},
		     {2, "", "a second one"},
		     {1, "\xff", "can't be decoded"}};
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	for (unsigned i = 0; i < SW_COUNT(cases); i++) {
		start_unary_call(w, &methods[SLOW], "", 0);
		UNTIL(w->calls_handled > i);
		for (int k = 0; k < cases[i].count; k++)
			assert_true(rpc_stream_send_packed(w->held_stream, cases[i].bytes,
							   strlen(cases[i].bytes)));
		rpc_stream_finish(w->held_stream, NULL);
		expect_end(w, i + 1, SW_EINTERNAL, cases[i].error);
	}
}

static void non_grpc_http_replies_are_errors(void **state)
{
	static const struct {
		const char *status;
		int code;
	} cases[] = {{"200", SW_EINTERNAL}, {"400", SW_EINTERNAL}, {"401", SW_EAUTH},
		     {"403", SW_EDENIED},   {"404", SW_EUNSUPP},   {"429", SW_EUNAVAIL},
		     {"503", SW_EUNAVAIL},  {"500", SW_EUNKNOWN}};
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	for (unsigned i = 0; i < SW_COUNT(cases); i++) {
		nghttp2_nv status = {(uint8_t *)":status", (uint8_t *)cases[i].status, 7, 3, 0};

		start_held_call(w);
		nghttp2_submit_response(w->held_stream->conn->h2, w->held_stream->id, &status, 1,
					NULL);
		conn_schedule_flush(w->held_stream->conn);
		expect_end(w, i + 1, cases[i].code, "the server");
	}
}

/* Fills `nv` from a NULL-terminated list of names and values. Returns the number of headers. */
static size_t make_headers(nghttp2_nv *nv, const char *const *names_and_values)
{
	size_t n = 0;

	for (; *names_and_values != NULL; names_and_values += 2)
		nv[n++] =
			(nghttp2_nv){(uint8_t *)names_and_values[0], (uint8_t *)names_and_values[1],
				     strlen(names_and_values[0]), strlen(names_and_values[1]), 0};
	return n;
}

static void the_status_from_a_third_party_grpc_server_is_understood(void **state)
{
	static const struct {
		const char *headers[7];
		int code;
		const char *text;
	} cases[] = {
		{{":status", "200", "grpc-status", "5"}, SW_ENOTFOUND, "the server gave no reason"},
		{{":status", "503", "grpc-status", "5", "grpc-message", "a%20b"},
		 SW_ENOTFOUND,
		 "a b"},
		{{":status", "200", "grpc-status", "5", "swarm-code", "E"}, SW_ENOTFOUND, ""},
		{{":status", "200", "grpc-status", "5", "grpc-stat", "0"}, SW_ENOTFOUND, ""},
		{{":status", "200", "grpc-status", ""}, SW_EINTERNAL, "without a status"},
		{{":status", "200", "grpc-status", "ok"}, SW_EINTERNAL, "without a status"},
		{{":status", "200", "grpc-status", "00000000"}, SW_EINTERNAL, "without a status"},
		{{":status", "502"}, SW_EUNAVAIL, "HTTP status 502"},
		{{":status", "504"}, SW_EUNAVAIL, "HTTP status 504"},
	};
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	nghttp2_nv nv[3];

	for (unsigned i = 0; i < SW_COUNT(cases); i++) {
		start_held_call(w);
		nghttp2_submit_response(w->held_stream->conn->h2, w->held_stream->id, nv,
					make_headers(nv, cases[i].headers), NULL);
		conn_schedule_flush(w->held_stream->conn);
		expect_end(w, i + 1, cases[i].code, cases[i].text);
	}
}

/* ---- Requests and headers ---- */

/* Sends a request without a body. `extra_headers` alternates between names and values. */
static void send_headers(struct world *w, struct conn *c, const char *method,
			 const char *const *extra_headers)
{
	struct rpc_stream *s = stream_new(c->hub, RPC_MAX_MESSAGE_BYTES);
	nghttp2_nv nv[10];
	size_t n = make_headers(nv, (const char *[]){":method", method, ":scheme", "https",
						     ":authority", "swarm", ":path",
						     methods[BIDI].path, NULL});

	s->method = &methods[BIDI];
	s->phase = PHASE_OPEN;
	rpc_stream_set_ops(s, &client_ops, w);
	stream_attach(s, c);
	s->id = nghttp2_submit_request(c->h2, NULL, nv, n + make_headers(nv + n, extra_headers),
				       NULL, s);
	conn_schedule_flush(c);
}

#define GRPC_CONTENT_TYPE "content-type", "application/grpc"

static void only_grpc_post_requests_are_served(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct conn *c = start_held_call(w)->conn;

	send_headers(w, c, "GET", (const char *[]){GRPC_CONTENT_TYPE, NULL});
	expect_end(w, 1, SW_EINVAL, "not a gRPC request");
	send_headers(w, c, "POST", (const char *[]){NULL});
	expect_end(w, 2, SW_EINVAL, "not a gRPC request");
	send_headers(w, c, "POST", (const char *[]){"content-type", "text/plain", NULL});
	expect_end(w, 3, SW_EINVAL, "not a gRPC request");
	send_headers(w, c, "POST",
		     (const char *[]){"content-type", "application/grpc+proto", NULL});
	expect_end(w, 4, 0, "");
}

static void a_manager_needs_all_three_headers_to_call_on_behalf_of_someone_else(void **state)
{
	static const struct {
		const char *headers[9];
		enum rpc_role role;
	} cases[] = {
		{{GRPC_CONTENT_TYPE, "swarm-forwarded", "1", "swarm-role", "local", "swarm-caller",
		  "x"},
		 RPC_ROLE_LOCAL},
		{{GRPC_CONTENT_TYPE, "swarm-role", "local", "swarm-caller", "x"}, RPC_ROLE_MANAGER},
		{{GRPC_CONTENT_TYPE, "swarm-forwarded", "1", "swarm-caller", "x"},
		 RPC_ROLE_MANAGER},
		{{GRPC_CONTENT_TYPE, "swarm-forwarded", "1", "swarm-role", "local"},
		 RPC_ROLE_MANAGER},
	};
	struct world *w = setup_connected(state, PKI_OU_MANAGER);
	struct conn *c = start_held_call(w)->conn;

	for (unsigned i = 0; i < SW_COUNT(cases); i++) {
		send_headers(w, c, "POST", cases[i].headers);
		expect_end(w, i + 1, 0, "");
		assert_int_equal(w->caller_role, cases[i].role);
	}
	send_headers(w, c, "POST",
		     (const char *[]){GRPC_CONTENT_TYPE, "swarm-forwarded", "1", "swarm-role",
				      "king", "swarm-caller", "x", NULL});
	expect_end(w, 5, SW_EAUTH, "the caller has the role none");
}

static void metadata_excludes_transport_headers(void **state)
{
	static const char *const names[] = {
		"te",     "user-agent", "grpc-encoding", "grpc-accept-encoding", "accept-encoding",
		":scheme"};
	static const char filler[RPC_MAX_HEADER_BYTES];
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	start_held_call(w);
	for (size_t i = 0; i < SW_COUNT(names); i++) {
		assert_true(
			stream_receive_header(w->held_stream, names[i], strlen(names[i]), "x", 1));
		assert_null(rpc_stream_metadata(w->held_stream, names[i]));
	}
	/*
	 * This header brings the total to exactly the limit. Its name and HTTP/2's overhead take 33
	 * bytes.
	 */
	assert_true(
		stream_receive_header(w->held_stream, "t", 1, filler,
				      RPC_MAX_HEADER_BYTES - w->held_stream->headers_size - 33));
	assert_non_null(rpc_stream_metadata(w->held_stream, "t"));
	assert_false(stream_receive_header(w->held_stream, "u", 1, "", 0));
}

static void extreme_header_values_are_converted_correctly(void **state)
{
	static const struct {
		uint64_t ms;
		const char *text;
	} timeouts[] = {{99999999, "99999999m"}, {100000000, "100000S"}, {UINT64_MAX, "99999999S"}};
	sw_autofree char *truncated = grpc_message_decode("a%41", 3),
			 *with_nul = grpc_message_decode("a%00\0b", 6);
	char text[16];
	uint64_t ms;

	(void)state;
	assert_string_equal(truncated, "a%4");
	assert_string_equal(with_nul, "a%00b");
	assert_int_equal(error_code_by_name(sw_code_name(SW_ENOTFOUND), 3), 0);
	for (size_t i = 0; i < SW_COUNT(timeouts); i++) {
		timeout_format(timeouts[i].ms, text);
		assert_string_equal(text, timeouts[i].text);
	}
	assert_false(timeout_parse("000000001S", 10, &ms));
	assert_true(timeout_parse("6000000H", 8, &ms));
	assert_int_equal(ms, 100 * DAY_MS);
}

/* ---- How calls end ---- */

static void nothing_is_sent_after_a_call_has_finished(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct rpc_stream *s = start_held_call(w);

	assert_true(send_reply(w->held_stream, 7));
	rpc_stream_finish(w->held_stream, &(struct sw_error){.msg = "not an error"});
	assert_true(send_reply(w->held_stream, 1) && rpc_stream_send_packed(w->held_stream, "", 0));
	stream_force_send(w->held_stream, "", 0);
	stream_finish_with_error(w->held_stream, &(struct sw_error){.code = SW_EIO});
	reply_with_text(w->held_stream, "again");
	UNTIL(w->client_calls_ended == 1 && w->server_calls_ended == 1);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->client_messages, 1);
	assert_int_equal(w->bytes_received, 7);
	assert_int_equal(w->half_closes, 1);

	/* If a call is ended twice, the first reason is reported. */
	s = start_held_call(w);
	rpc_stream_cancel(s);
	stream_abort(s, &(struct sw_error){.code = SW_EIO}, NGHTTP2_CANCEL);
	expect_end(w, 2, SW_ECANCELED, "cancelled");
	assert_int_equal(w->half_closes, 1);
	UNTIL(w->server_calls_ended == 2);
	assert_string_equal(w->server_status.msg, "the caller has cancelled the call");
}

static void a_handler_learns_how_its_call_ended(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	start_held_call(w);
	rpc_stream_pause(w->held_stream, true);
	reply_with_text(w->held_stream, "done");
	UNTIL(w->server_calls_ended == 1 && w->client_calls_ended == 1);
	start_held_call(w);
	assert_true(send_reply(w->held_stream, 1));
	stream_finish_with_error(w->held_stream, &(struct sw_error){.code = SW_EIO});
	expect_end(w, 2, SW_EIO, "");
	assert_int_equal(w->client_messages, 1); /* The queued message was dropped. */
	start_held_call(w);
	reply_with_text(w->held_stream, "done");
	conn_fail(w->held_stream->conn, &(struct sw_error){.code = SW_EIO});
	UNTIL(w->server_calls_ended == 3);
	assert_int_equal(w->server_status.code, 0);
}

static void a_reply_to_an_abandoned_call_is_ignored(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	stream_abort(start_held_call(w), &(struct sw_error){.code = SW_EIO}, NGHTTP2_NO_ERROR);
	expect_end(w, 1, SW_EIO, "");
	reply_with_text(w->held_stream, "late");
	expect_call(w, UNARY, 0, "");
	assert_int_equal(w->client_messages, 0);
}

static void a_status_without_messages_is_a_complete_grpc_response(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct rpc_stream *s = start_held_call(w);

	rpc_stream_pause(s, true);
	rpc_stream_finish(w->held_stream, &(struct sw_error){0});
	UNTIL(s->got_trailers);
	assert_non_null(s->content_type);
	assert_string_equal(s->content_type, "application/grpc");
	assert_null(s->grpc_message);
	rpc_stream_pause(s, false);
	expect_end(w, 1, 0, "");
}

static void callbacks_are_optional_and_a_half_close_is_reported_once(void **state)
{
	static const struct rpc_stream_ops ops = {.on_half_close = client_on_half_close};
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct rpc_stream *s = rpc_call(w->channel, &methods[BIDI], 0, NULL, NULL);
	Pb__IssueRequest request = PB__ISSUE_REQUEST__INIT;

	rpc_unary(w->channel, &methods[UNARY], &request.base, 0, NULL, NULL);
	rpc_stream_notify_when_empty(s);
	rpc_stream_half_close(s);
	UNTIL(w->server_calls_ended == 1 && w->calls_handled == 2);
	s = rpc_call(w->channel, &methods[COUNT_REQUESTS], 0, &client_ops, w);
	expect_call(w, UNARY, 0, "");
	w->held_stream =
		sw_list_entry(newest_conn(w->server)->streams.next, struct rpc_stream, link);
	rpc_stream_set_ops(w->held_stream, &ops, w);
	rpc_stream_half_close(s);
	UNTIL(w->half_closes == 1);
	rpc_stream_notify_when_empty(w->held_stream);
	advance_clock(w, 0);
	assert_int_equal(w->half_closes, 1);

	/* Without on_end, the stream outlives its call until the handler finishes it. */
	rpc_stream_cancel(s);
	UNTIL(newest_conn(w->server)->n_streams == 0);
	advance_clock(w, 0);
	assert_int_equal(w->server->hub.n_streams, 1);
	rpc_stream_finish(w->held_stream, NULL);
	UNTIL(w->server->hub.n_streams == 0);
}

static void a_client_streaming_call_gets_only_one_reply(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct rpc_method upload_method = methods[SLOW];

	upload_method.kind = RPC_CLIENT_STREAM;
	start_call(w, &upload_method);
	UNTIL(w->held_stream != NULL);
	assert_true(send_reply(w->held_stream, 1));
	reply_with_text(w->held_stream, "again");
	expect_end(w, 1, SW_EINTERNAL, "a second one");
}

static void every_error_code_arrives_unchanged(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	for (int code = SW_EREVOKED; code < 0; code++) { /* SW_EREVOKED is the lowest code */
		start_held_call(w);
		rpc_stream_finish(w->held_stream, &(struct sw_error){.code = code, .msg = "100%"});
		expect_end(w, w->client_calls_ended + 1, code, "");
		assert_string_equal(w->client_status.msg, "100%");
	}
}

/* ---- Health checks ---- */

static void health_on_reply(const ProtobufCMessage *m, const struct sw_error *status, void *arg)
{
	*(int *)arg = m != NULL ? (int)((const Pb__HealthCheckResponse *)m)->status : status->code;
}

/* Runs a health check. Returns the serving status, or a negative error code. */
static int check_health(struct world *w, const char *service)
{
	Pb__HealthCheckRequest request = PB__HEALTH_CHECK_REQUEST__INIT;
	int result = 0;

	request.service = (char *)service;
	rpc_unary(w->channel, &health_methods[HEALTH_CHECK], &request.base, 0, health_on_reply,
		  &result);
	while (result == 0)
		uv_run(&w->loop, UV_RUN_ONCE);
	return result;
}

static void a_health_check_reports_the_state_of_a_known_service(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_VIEWER);

	assert_int_equal(check_health(w, "test.T"),
			 PB__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING);
	assert_int_equal(check_health(w, "test"), SW_ENOTFOUND);
	assert_int_equal(check_health(w, "test.U"), SW_ENOTFOUND);
	rpc_server_set_serving(w->server, false);
	assert_int_equal(check_health(w, ""),
			 PB__HEALTH_CHECK_RESPONSE__SERVING_STATUS__NOT_SERVING);
}

static void health_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	(void)s;
	health_on_reply(m, NULL, arg);
}

static void health_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	health_on_reply(NULL, status, arg);
}

static void a_health_watch_reports_changes_from_either_initial_state(void **state)
{
	static const struct rpc_stream_ops ops = {.on_message = health_on_message,
						  .on_end = health_on_end};
	struct world *w = setup_connected(state, PKI_OU_VIEWER);
	Pb__HealthCheckRequest request = PB__HEALTH_CHECK_REQUEST__INIT;

	for (int initially_serving = 0; initially_serving < 2; initially_serving++) {
		static int status;
		struct rpc_stream *s;

		status = 0;
		rpc_server_set_serving(w->server, initially_serving);
		s = rpc_call(w->channel, &health_methods[HEALTH_WATCH], 0, &ops, &status);
		assert_true(rpc_stream_send(s, &request.base));
		rpc_stream_half_close(s);
		for (int i = initially_serving; i < initially_serving + 3; i++) {
			rpc_server_set_serving(w->server, i % 2);
			UNTIL(status != 0);
			assert_int_equal(status, check_health(w, ""));
			status = 0;
		}
		rpc_stream_cancel(s);
		UNTIL(status == SW_ECANCELED);
	}
}

/*
 * Starts a watch that stores each serving status in `*status`. When the watch ends, its error code
 * is stored there.
 */
static struct rpc_stream *watch_health(struct world *w, const char *service, int *status)
{
	static const struct rpc_stream_ops ops = {.on_message = health_on_message,
						  .on_end = health_on_end};
	Pb__HealthCheckRequest request = PB__HEALTH_CHECK_REQUEST__INIT;
	struct rpc_stream *s = rpc_call(w->channel, &health_methods[HEALTH_WATCH], 0, &ops, status);

	*status = 0;
	request.service = (char *)service;
	assert_true(rpc_stream_send(s, &request.base));
	rpc_stream_half_close(s);
	UNTIL(*status != 0);
	return s;
}

static void a_health_watch_reports_only_changes_and_only_for_a_known_service(void **state)
{
	static int known_status, unknown_status;
	struct world *w = setup_connected(state, PKI_OU_VIEWER);
	struct rpc_stream *s = watch_health(w, "test.T", &known_status);

	watch_health(w, "test.U", &unknown_status);
	rpc_server_set_serving(w->server, true);
	rpc_server_set_serving(w->server, false);
	/* Two round trips give all pending messages time to arrive. */
	check_health(w, "");
	check_health(w, "");
	assert_int_equal(s->n_received, 2);
	assert_int_equal(unknown_status,
			 PB__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVICE_UNKNOWN);

	/* A watcher that has fallen too far behind is cancelled. */
	for (int i = 0; i < RPC_QUEUE_BYTES / RPC_FRAME_PREFIX_BYTES; i++)
		rpc_server_set_serving(w->server, i % 2);
	UNTIL(known_status == SW_ECANCELED);
	rpc_server_set_serving(w->server, true);
	s = watch_health(w, "", &known_status);
	rpc_server_close(take_ptr(&w->server), DAY_MS, NULL, NULL);
	rpc_stream_pause(s, true);
	UNTIL(s->got_trailers);
	/* The watcher receives a final message when the server stops serving. */
	assert_int_equal(s->in.len, RPC_FRAME_PREFIX_BYTES + 2);
	rpc_stream_cancel(s);
	advance_clock(w, DAY_MS);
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
 * A peer that has a manager's certificate is marked as unconfirmed until it appears in the server's
 * copy of the cluster state.
 */
static void a_peer_is_confirmed_as_soon_as_it_appears_in_the_cluster_state(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_MANAGER);

	expect_call(w, UNARY, 0, "");
	for (int is_confirmed = 0; is_confirmed < 2; is_confirmed++) {
		w->peers_are_unconfirmed = !is_confirmed;
		rpc_server_recheck_admission(w->server);
		UNTIL(newest_conn(w->server)->peer.unconfirmed == !is_confirmed);
	}
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup_frozen, teardown_frozen)
	const struct CMUnitTest tests[] = {
		TEST(keepalives_distinguish_an_idle_server_from_a_dead_one),
		TEST(connecting_to_a_silent_server_times_out),
		TEST(anonymous_connections_expire),
		TEST(a_refused_peer_that_stays_connected_is_dropped),
		TEST(each_call_ends_at_its_own_deadline),
		TEST(a_later_deadline_does_not_postpone_an_earlier_one),
		TEST(a_deadline_of_several_days_reaches_the_server),
		TEST(deadlines_are_capped_and_still_expire_after_other_calls_finish),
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
		TEST(closing_a_channel_cancels_current_and_future_calls),
		TEST(a_connection_that_runs_out_of_stream_ids_is_replaced),
		TEST(every_address_of_a_name_is_tried_eventually),
		TEST(the_error_says_why_an_address_is_unusable),
		TEST(the_address_of_a_node_is_never_a_local_socket),
		TEST(an_overlong_host_name_is_refused),
		TEST(both_ends_of_a_unix_socket_are_local_and_have_no_quota),
		TEST(calls_work_over_ipv6),
		TEST(listening_needs_a_free_port_and_a_certificate),
		TEST(a_socket_file_has_the_requested_mode_and_is_removed_on_close),
		TEST(sockets_use_nodelay_keepalive_and_a_user_timeout),
		TEST(the_peer_is_described_by_its_certificate),
		TEST(a_failed_renewal_keeps_the_working_certificate),
		TEST(a_server_needs_a_certificate_its_key_and_a_root),
		TEST(an_anonymous_client_that_has_a_root_verifies_the_server),
		TEST(the_server_picks_h2_among_the_offered_protocols),
		TEST(a_node_certificate_must_contain_a_node_id),
		TEST(rechecking_admission_does_not_extend_the_grace_period_of_an_old_root),
		TEST(each_kind_of_refusal_has_its_own_code),
		TEST(a_new_root_must_be_cross_signed_and_installing_it_closes_old_connections),
		TEST(a_worker_may_be_the_server_if_allow_any_node_is_set),
		TEST(a_flood_evicts_the_oldest_silent_connection_from_the_same_address),
		TEST(anonymous_connections_from_many_addresses_are_limited),
		TEST(a_silent_connection_is_evicted_first_and_otherwise_the_oldest),
		TEST(the_quota_counts_live_connections_with_the_same_name_and_role),
		TEST(only_calls_that_are_still_waiting_count_against_the_limit),
		TEST(a_message_may_be_exactly_as_large_as_the_limit),
		TEST(a_full_queue_becomes_writable_when_it_is_half_empty),
		TEST(a_full_socket_delays_messages_without_losing_them),
		TEST(sending_resumes_when_the_socket_has_room_even_if_the_peer_is_silent),
		TEST(both_ends_announce_their_limits),
		TEST(a_peer_that_does_not_speak_http2_is_disconnected),
		TEST(connections_over_the_limit_are_closed),
		TEST(anonymous_callers_are_limited_to_small_messages_and_few_calls),
		TEST(an_oversized_header_or_reply_fails_only_its_own_call),
		TEST(unhandled_bytes_are_counted_and_limited),
		TEST(packed_messages_respect_the_queue_limit),
		TEST(a_paused_reader_gets_its_messages_before_the_call_ends),
		TEST(a_unary_call_needs_exactly_one_valid_reply),
		TEST(non_grpc_http_replies_are_errors),
		TEST(the_status_from_a_third_party_grpc_server_is_understood),
		TEST(only_grpc_post_requests_are_served),
		TEST(a_manager_needs_all_three_headers_to_call_on_behalf_of_someone_else),
		TEST(metadata_excludes_transport_headers),
		TEST(extreme_header_values_are_converted_correctly),
		TEST(nothing_is_sent_after_a_call_has_finished),
		TEST(a_handler_learns_how_its_call_ended),
		TEST(a_reply_to_an_abandoned_call_is_ignored),
		TEST(a_status_without_messages_is_a_complete_grpc_response),
		TEST(callbacks_are_optional_and_a_half_close_is_reported_once),
		TEST(a_client_streaming_call_gets_only_one_reply),
		TEST(every_error_code_arrives_unchanged),
		TEST(a_health_check_reports_the_state_of_a_known_service),
		TEST(a_health_watch_reports_changes_from_either_initial_state),
		TEST(a_health_watch_reports_only_changes_and_only_for_a_known_service),
		TEST(a_frame_may_be_as_large_as_the_limit),
		TEST(a_peer_is_confirmed_as_soon_as_it_appears_in_the_cluster_state),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
