// links: rpc
/* RPC connections: their timeouts, addresses, certificates and limits, and peers that misbehave. */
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

/*
 * Replaces the channel with one that fails fast. By default, it connects to the server as a worker.
 */
static void reopen(struct world *w, struct rpc_channel_options options)
{
	if (w->channel != NULL)
		rpc_channel_close(w->channel, NULL, NULL);
	options.address = options.address ?: w->address;
	options.tls = options.tls ?: make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS);
	options.fail_fast = true;
	w->channel = rpc_channel_new(&w->loop, &options);
	rpc_tls_unref(options.tls);
}

#define REOPEN(...) reopen(w, (struct rpc_channel_options){__VA_ARGS__})

/* Opens a TCP connection from 127.0.0.`host`. */
static int connect_from(struct world *w, unsigned host)
{
	struct sockaddr_in from = {.sin_family = AF_INET,
				   .sin_addr.s_addr = htonl(127U << 24 | host)};
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	struct sockaddr_storage to;

	assert_int_equal(sw_listen_parse(w->address, &to, NULL), 0);
	assert_int_equal(bind(fd, (struct sockaddr *)&from, sizeof from), 0);
	assert_int_equal(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
	return fd;
}

static bool is_closed(int fd)
{
	return recv(fd, &(char){0}, 1, MSG_DONTWAIT) == 0;
}

static struct rpc_stream *hold_call(struct world *w)
{
	struct rpc_stream *s = start_call(w, &methods[SLOW]);
	unsigned calls = w->calls;

	UNTIL(w->calls > calls);
	return s;
}

/* ---- Timeouts ---- */

static void keepalives_distinguish_an_idle_server_from_a_dead_one(void **state)
{
	static const struct {
		unsigned keepalive_ms, idle_ms, answer_ms;
	} cases[] = {{0, 20000, 10000}, {1000, 1000, 1500}};
	struct world *w = *state;

	start_server(w);
	for (unsigned i = 0; i < SW_COUNT(cases); i++) {
		struct conn *c;

		REOPEN(.keepalive_ms = cases[i].keepalive_ms);
		c = hold_call(w)->conn;
		expect_call(w, UNARY, 0, "");
		for (int ping = 0; ping < 10; ping++) {
			advance(w, cases[i].idle_ms + cases[i].answer_ms);
			UNTIL(c->last_received_ms == uv_now(&w->loop));
		}
		advance(w, cases[i].answer_ms - 1);
		expect_call(w, UNARY, 0, ""); /* Traffic postpones the next ping. */
		uv_read_stop(&newest_conn(w->server)->uv.stream);
		advance(w, cases[i].idle_ms - 1);
		advance(w, 1);
		advance(w, cases[i].answer_ms - 1);
		assert_true(rpc_channel_is_up(w->channel));
		advance(w, 1);
		expect_end(w, 3 * (i + 1), SW_EUNAVAIL, "no answer to a keepalive");
	}
}

static void connecting_to_a_silent_server_times_out(void **state)
{
	struct world *w = *state;
	sw_autoclose int fd = -1;

	assert_int_equal(sw_listen_tcp("127.0.0.1:0", &fd, NULL), 0);
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", sw_listen_port(fd));
	for (unsigned i = 0; i < 2; i++) {
		REOPEN(.connect_ms = i * 700);
		start_call(w, &methods[UNARY]);
		advance(w, 0);
		advance(w, i == 0 ? 4999 : 699);
		assert_int_equal(w->ends, i);
		assert_null(rpc_channel_peer(w->channel));
		advance(w, 1);
		expect_end(w, i + 1, SW_EUNAVAIL, "timed out while connecting");
	}
}

static void unauthenticated_connections_expire(void **state)
{
	struct world *w = *state;
	sw_autoclose int silent = -1;

	start_server(w);
	silent = connect_from(w, 1);
	REOPEN(.tls = rpc_tls_new(NULL, NULL, w->ca, NULL), .keepalive_ms = DAY_MS);
	expect_call(w, OPEN, 0, "");
	advance(w, 9999);
	assert_int_equal(w->server->n_anonymous, 2);
	advance(w, 1);
	UNTIL(is_closed(silent));
	advance(w, 109999);
	assert_int_equal(w->server->n_anonymous, 1);
	advance(w, 1);
	assert_int_equal(w->server->n_anonymous, 0);
}

static void a_refused_peer_that_stays_connected_is_dropped(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	uv_read_stop(&hold_call(w)->conn->uv.stream);
	w->refuse_all = true;
	rpc_server_recheck_admission(w->server);
	UNTIL(w->server_ends == 1);
	assert_int_equal(w->server_end.code, SW_EDENIED);
	advance(w, RPC_LINGER_MS);
	assert_int_equal(w->server->n_conns, 0);
}

static void each_call_ends_at_its_own_deadline(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	for (unsigned i = 3; i > 0; i--)
		call(w, &methods[SLOW], "", i * 1000);
	UNTIL(w->calls == 3);
	uv_read_stop(&newest_conn(w->server)->uv.stream); /* The server sees no cancellation. */
	for (unsigned i = 1; i <= 3; i++) {
		advance(w, 999);
		assert_int_equal(w->ends, i - 1);
		advance(w, 1);
		expect_end(w, i, SW_ETIMEOUT, "/test.T/Slow");
		UNTIL(w->server_ends == i);
		assert_int_equal(w->server_end.code, SW_ETIMEOUT);
	}
	call(w, &methods[SLOW], "", 1000);
	advance(w, 1000);
	expect_end(w, 4, SW_ETIMEOUT, "timed out waiting for an answer");
}

static void a_deadline_of_days_reaches_the_server(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	call(w, &methods[SLOW], "", 3 * DAY_MS);
	UNTIL(w->held != NULL);
	assert_int_equal(rpc_stream_deadline(w->held), uv_now(&w->loop) + 3 * DAY_MS);
}

static void a_successful_connection_resets_the_backoff(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	rpc_channel_keep_connected(w->channel, true);
	for (unsigned i = 1; i <= 4; i++) {
		UNTIL(w->connects == i);
		conn_fail(newest_conn(w->server), &(struct sw_error){.code = SW_EIO});
		UNTIL(w->disconnects == i);
		advance(w, 125);
	}
}

/* ---- Closing ---- */

static void server_on_closed(void *arg)
{
	((struct world *)arg)->server_closed = true;
}

static void idle_clients_and_watchers_do_not_delay_closing(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	static const struct rpc_stream_ops ops = {.on_end = cli_on_end};
	struct rpc_stream *watch = rpc_call(w->channel, &health_methods[1], 0, &ops, w);
	sw_autoclose int silent = connect_from(w, 1);

	assert_true(rpc_stream_send_packed(watch, "", 0));
	rpc_stream_half_close(watch);
	UNTIL(watch->n_in == 1);
	rpc_server_close(take_ptr(&w->server), DAY_MS, server_on_closed, w);
	UNTIL(w->server_closed && is_closed(silent) && w->ends == 1);
}

static void calls_in_flight_get_the_whole_grace_period(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	expect_call(w, UNARY, 0, "");
	start_call(w, &methods[SLOW]);
	rpc_server_close(take_ptr(&w->server), 3000, server_on_closed, w);
	UNTIL(w->held != NULL);
	advance(w, 2999);
	assert_false(w->server_closed);
	advance(w, 1);
	assert_true(w->server_closed);
}

static void closing_a_channel_cancels_open_and_later_calls(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	hold_call(w);
	rpc_channel_close(w->channel, NULL, NULL);
	start_call(w, &methods[UNARY]);
	w->channel = NULL;
	expect_end(w, 2, SW_ECANCELED, "was closed");
	UNTIL(w->server_ends == 1);
}

static void a_connection_that_runs_out_of_stream_ids_is_replaced(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	nghttp2_session_set_next_stream_id(hold_call(w)->conn->h2, INT32_MAX);
	expect_call(w, UNARY, 0, "");
	start_call(w, &methods[UNARY]);
	UNTIL(w->disconnects == 1);
	advance(w, 125);
	expect_end(w, 2, 0, "");
	assert_non_null(w->held);
}

/* ---- Addresses ---- */

/*
 * Overrides libc's resolver: the name "managers" has two addresses. Nothing listens on the first.
 */
int getaddrinfo(const char *name, const char *port, const struct addrinfo *hints,
		struct addrinfo **ret)
{
	static struct sockaddr_in addresses[2];
	static struct addrinfo found[2];

	(void)hints;
	if (!sw_streq(name, "managers"))
		return EAI_NONAME;
	for (int i = 0; i < 2; i++) {
		uv_ip4_addr(i == 0 ? "127.0.0.99" : "127.0.0.1", atoi(port), &addresses[i]);
		found[i] = (struct addrinfo){.ai_family = AF_INET,
					     .ai_addr = (struct sockaddr *)&addresses[i]};
	}
	found[0].ai_next = &found[1];
	*ret = found;
	return 0;
}

void freeaddrinfo(struct addrinfo *found)
{
	(void)found;
}

static void every_address_of_a_name_is_tried_eventually(void **state)
{
	struct world *w = *state;

	start_server(w);
	snprintf(w->address, sizeof w->address, "managers:%d", rpc_server_port(w->server));
	while (w->calls == 0) {
		assert_true(w->ends < 100);
		REOPEN(0);
		call_and_wait(w, &methods[UNARY]);
	}
}

static void unusable_addresses_are_explained(void **state)
{
	static const char *const cases[][2] = {
		{"unknown:1", "look up unknown:1"},
		{"host", "is not host:port"},
		{":1", "is not host:port"},
		{"host:65536", "is not host:port"},
		{"224.0.0.1:1", "connect to 224.0.0.1:1"},
		{"unix:/proc/none", "No such file"},
	};
	struct world *w = *state;

	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		REOPEN(.address = cases[i][0]);
		expect_call(w, UNARY, SW_EUNAVAIL, cases[i][1]);
	}
}

/* A node chooses the address that it reports, and a local socket has no certificate to check. */
static void the_address_of_a_node_is_never_a_local_socket(void **state)
{
	struct world *w = *state;

	REOPEN(.address = "unix:/proc/none", .node_id = 1);
	expect_call(w, UNARY, SW_EUNAVAIL, "is not host:port");
	REOPEN(.address = "unix:/proc/none", .any_node = true);
	expect_call(w, UNARY, SW_EUNAVAIL, "is not host:port");
}

static void calls_work_over_ipv6(void **state)
{
	struct world *w = *state;
	sw_autoclose int probe = -1;

	if (sw_listen_tcp("[::1]:0", &probe, NULL) != 0)
		skip();
	strcpy(w->address, "[::1]:0");
	start_server(w);
	snprintf(w->address, sizeof w->address, "[::1]:%d", rpc_server_port(w->server));
	REOPEN(0);
	hold_call(w);
	assert_non_null(sw_after(rpc_stream_peer(w->held)->address, "[::1]:"));
}

static void listening_needs_a_free_port_and_a_certificate(void **state)
{
	struct world *w = *state;
	struct rpc_tls *tls = make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS);
	struct sw_error err;

	start_server(w);
	assert_int_not_equal(rpc_server_listen_tls(w->server, w->address, tls, &err), 0);
	assert_int_equal(err.sys, EADDRINUSE);
	assert_int_equal(rpc_tls_renew(tls, NULL, NULL, w->ca, &err), 0);
	assert_int_equal(rpc_server_listen_tls(w->server, "127.0.0.1:0", tls, &err), SW_EINVAL);
	rpc_tls_unref(tls);
	advance(w, 0);
}

static void a_socket_file_has_the_requested_mode_and_is_removed_on_close(void **state)
{
	struct world *w = *state;
	char dir[] = "/tmp/test_rpc.XXXXXX";
	struct stat st;

	start_server(w);
	snprintf(w->path, sizeof w->path, "%s/socket", mkdtemp(dir));
	assert_int_equal(rpc_server_listen_unix(w->server, w->path, 0620, NULL), 0);
	assert_true(stat(w->path, &st) == 0 && (st.st_mode & 0777) == 0620);
	rpc_server_close(take_ptr(&w->server), 0, NULL, NULL);
	assert_int_equal(rmdir(dir), 0);
}

static void sockets_use_nodelay_keepalive_and_a_user_timeout(void **state)
{
	static const int options[][3] = {{IPPROTO_TCP, TCP_NODELAY, 1},
					 {SOL_SOCKET, SO_KEEPALIVE, 1},
					 {IPPROTO_TCP, TCP_USER_TIMEOUT, 30000}};
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	int fd, value = 0;

	hold_call(w);
	uv_fileno(&w->held->conn->uv.handle, &fd);
	for (size_t i = 0; i < SW_COUNT(options); i++) {
		getsockopt(fd, options[i][0], options[i][1], &value, &(socklen_t){sizeof value});
		assert_int_equal(value, options[i][2]);
	}
}

/* ---- Certificates ---- */

static void the_peer_is_described_by_its_certificate(void **state)
{
	struct world *w = *state;
	struct ident id = make_ident(w->ca, w->ca_key, PKI_OU_WORKER, "cluster1", DAY_MS);
	sw_autofree char *cert = id.cert, *key = id.key;
	const struct rpc_peer *peer;
	struct pki_subject subject;

	start_server(w);
	REOPEN(.tls = rpc_tls_new(cert, key, w->ca, NULL));
	hold_call(w);
	peer = rpc_stream_peer(w->held);
	assert_int_equal(pki_subject_of(cert, &subject, NULL), 0);
	assert_string_equal(sw_id(peer->node_id).s, subject.cn);
	assert_string_equal(peer->serial, subject.serial);
	assert_int_equal(peer->issued_ms, subject.issued_ms);
	assert_int_equal(peer->not_after_ms, subject.not_after_ms);
	assert_int_equal(w->server->n_anonymous, 0);
	assert_int_equal(SSL_get_min_proto_version(w->held->conn->ssl), TLS1_3_VERSION);
	assert_int_equal(SSL_get_num_tickets(w->held->conn->ssl), 0);
}

static void a_failed_renewal_keeps_the_working_certificate(void **state)
{
	struct world *w = *state;
	struct rpc_tls *tls = make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS);
	struct ident id = make_ident(w->ca, w->ca_key, PKI_OU_MANAGER, "cluster1", DAY_MS);
	sw_autofree char *cert = id.cert, *key = id.key;

	assert_int_equal(rpc_tls_renew(tls, cert, w->ca_key, w->ca, NULL), SW_EINVAL);
	assert_int_equal(rpc_tls_renew(tls, cert, NULL, w->ca, NULL), SW_EINVAL);
	assert_int_equal(rpc_tls_renew(tls, cert, key, "damaged", NULL), SW_EINVAL);
	assert_int_equal(rpc_tls_renew(tls, "damaged", key, w->ca, NULL), SW_EINVAL);
	start_server(w);
	REOPEN(.tls = tls);
	expect_call(w, UNARY, 0, "");
	assert_int_equal(w->role, RPC_ROLE_WORKER);
}

static void each_kind_of_refusal_has_its_own_code(void **state)
{
	struct world *w = *state;
	struct rpc_tls *no_h2 = make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS);

	start_server(w);
	SSL_CTX_set_alpn_protos(rpc_tls_ctx(no_h2), NULL, 0);
	REOPEN(.tls = no_h2);
	expect_call(w, OPEN, SW_EUNAVAIL, "does not speak HTTP/2");
	REOPEN(.tls = make_tls(w, "visitor", "cluster1", DAY_MS));
	expect_call(w, OPEN, SW_EUNAVAIL, "");
	REOPEN(.tls = make_tls(w, PKI_OU_VIEWER, "cluster1", DAY_MS));
	expect_call(w, UNARY, SW_EDENIED, "is read-only");
	w->refuse_all = true;
	REOPEN(0);
	expect_call(w, OPEN, SW_EREVOKED, "revoked yesterday");
	assert_int_equal(w->calls, 0);
}

static void a_new_root_needs_its_bridge_and_replaces_old_connections(void **state)
{
	struct world *w = *state;
	sw_autofree char *ca = NULL, *ca_key = NULL, *bridge = NULL;

	assert_int_equal(pki_new_root("cluster1", &ca, &ca_key, NULL), 0);
	assert_int_equal(pki_cross_sign(ca, w->ca, w->ca_key, &bridge, NULL), 0);
	struct ident id = make_ident(ca, ca_key, PKI_OU_WORKER, "cluster1", DAY_MS);
	sw_autofree char *cert = id.cert, *key = id.key, *chain = sw_asprintf("%s%s", cert, bridge);

	start_server(w);
	REOPEN(.tls = rpc_tls_new(cert, key, w->ca, NULL));
	expect_call(w, UNARY, SW_EAUTH, "does not trust our certificate");
	REOPEN(.tls = rpc_tls_new(chain, key, w->ca, NULL));
	assert_int_equal(rpc_tls_renew(hold_call(w)->conn->tls, cert, key, ca, NULL), 0);
	advance(w, 20000);
	expect_end(w, 2, SW_ECANCELED, "the root CA was rotated");
	UNTIL(w->server_ends == 1);
	assert_int_equal(w->server_end.code, SW_ECANCELED);
	assert_false(rpc_channel_is_up(w->channel));
}

static void a_channel_to_any_node_accepts_a_worker(void **state)
{
	struct world *w = *state;
	struct rpc_tls *tls = make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS);

	w->server = rpc_server_new(&w->loop, &(struct rpc_server_options){0});
	assert_int_equal(rpc_server_listen_tls(w->server, "127.0.0.1:0", tls, NULL), 0);
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->server));
	REOPEN(.tls = tls, .any_node = true);
	expect_call(w, UNARY, SW_EUNSUPP, "has no method");
}

/* ---- Limits ---- */

static void a_flood_evicts_the_oldest_silent_connection_from_the_same_address(void **state)
{
	struct world *w = *state;
	int fds[66];

	start_server(w);
	fds[0] = connect_from(w, 2);
	fds[1] = connect_from(w, 3);
	assert_int_equal(write(fds[1], "\x16", 1), 1);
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

		c->sink = true;
		snprintf(c->address, sizeof c->address, "10.0.0.%d:1", i % 200);
		admission_begin(c);
	}
	assert_int_equal(w->server->n_anonymous, 1024);
}

static void connections_over_the_limit_are_closed(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	sw_autoclose int surplus = -1;

	w->server->options.max_connections = 1;
	expect_call(w, UNARY, 0, "");
	surplus = connect_from(w, 1);
	UNTIL(is_closed(surplus));
}

static void anonymous_callers_get_small_messages_and_few_calls(void **state)
{
	struct world *w = *state;
	struct rpc_stream *s;

	start_server(w);
	REOPEN(.tls = rpc_tls_new(NULL, NULL, w->ca, NULL));
	expect_call(w, OPEN, 0, "");
	s = rpc_call(w->channel, &methods[OPEN], 0, &cli_ops, w);
	assert_int_equal(nghttp2_session_get_remote_settings(
				 s->conn->h2, NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS),
			 4);
	assert_true(send_request(s, 65536));
	rpc_stream_half_close(s);
	expect_end(w, 2, SW_ETOOBIG, "at most 65536");
}

static void oversized_headers_and_replies_fail_only_their_call(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	sw_autofree char *text = sw_asprintf("/%0*d", RPC_MAX_HEADERS, 0);
	struct rpc_method long_path = methods[UNARY];

	w->server->options.max_message = 1000;
	hold_call(w);
	reply(w->held, text);
	expect_end(w, 1, SW_ETOOBIG, "limit of 1000 bytes");
	long_path.path = text;
	start_call(w, &long_path);
	expect_end(w, 2, SW_EINTERNAL, "HTTP/2");
	expect_call(w, UNARY, 0, "");
}

static void unprocessed_data_is_counted_and_limited(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct rpc_stream *s = hold_call(w);
	struct conn *c = s->conn;

	rpc_stream_pause(s, true);
	assert_true(send_reply(w->held, 1000));
	UNTIL(c->held > 1000);
	rpc_stream_cancel(s);
	expect_end(w, 1, SW_ECANCELED, "");
	assert_int_equal(c->held, 0);
	expect_call(w, UNARY, 0, "");
	assert_int_equal(newest_conn(w->server)->held, 0);
	newest_conn(w->server)->held = RPC_MAX_HELD;
	expect_call(w, UNARY, SW_ETOOBIG, "too much unprocessed data");
}

static void packed_messages_respect_the_queue_limit(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct rpc_stream *s = rpc_call(w->channel, &methods[BIDI], 0, &cli_ops, w);

	assert_true(send_request(s, RPC_QUEUE_BYTES));
	assert_false(rpc_stream_send_packed(s, "", 0));
	UNTIL(w->writable == 1);
}

/* ---- Replies ---- */

static void a_paused_reader_gets_its_messages_before_the_end(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);
	struct rpc_stream *s = hold_call(w);

	rpc_stream_pause(s, true);
	reply(w->held, "last words");
	UNTIL(w->ends > 0 || s->got_trailers);
	advance(w, 0);
	assert_int_equal(w->messages + w->half_closes + w->ends, 0);
	rpc_stream_pause(s, false);
	expect_end(w, 1, 0, "");
	assert_int_equal(w->bytes, 10);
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
		call(w, &methods[SLOW], "", 0);
		UNTIL(w->calls > i);
		for (int k = 0; k < cases[i].count; k++)
			assert_true(rpc_stream_send_packed(w->held, cases[i].bytes,
							   strlen(cases[i].bytes)));
		rpc_stream_finish(w->held, NULL);
		expect_end(w, i + 1, SW_EINTERNAL, cases[i].error);
	}
}

static void plain_http_replies_are_errors(void **state)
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

		hold_call(w);
		nghttp2_submit_response(w->held->conn->h2, w->held->id, &status, 1, NULL);
		conn_mark_dirty(w->held->conn);
		expect_end(w, i + 1, cases[i].code, "the server");
	}
}

static void every_error_code_arrives_unchanged(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_WORKER);

	for (int code = SW_EREVOKED; code < 0; code++) {
		hold_call(w);
		rpc_stream_finish(w->held, &(struct sw_error){.code = code, .msg = "100%"});
		expect_end(w, w->ends + 1, code, "");
		assert_string_equal(w->end.msg, "100%");
	}
}

static void health_on_reply(const ProtobufCMessage *m, const struct sw_error *status, void *arg)
{
	*(int *)arg = m != NULL ? (int)((const Pb__HealthCheckResponse *)m)->status : status->code;
}

static int health_of(struct world *w, const char *service)
{
	Pb__HealthCheckRequest request = PB__HEALTH_CHECK_REQUEST__INIT;
	int result = 0;

	request.service = (char *)service;
	rpc_unary(w->channel, &health_methods[0], &request.base, 0, health_on_reply, &result);
	while (result == 0)
		uv_run(&w->loop, UV_RUN_ONCE);
	return result;
}

static void a_health_check_reports_the_state_of_a_known_service(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_VIEWER);

	assert_int_equal(health_of(w, "test.T"),
			 PB__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING);
	assert_int_equal(health_of(w, "test"), SW_ENOTFOUND);
	assert_int_equal(health_of(w, "test.U"), SW_ENOTFOUND);
	rpc_server_set_serving(w->server, false);
	assert_int_equal(health_of(w, ""), PB__HEALTH_CHECK_RESPONSE__SERVING_STATUS__NOT_SERVING);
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

	for (int start = 0; start < 2; start++) {
		static int seen;
		struct rpc_stream *s;

		seen = 0;
		rpc_server_set_serving(w->server, start);
		s = rpc_call(w->channel, &health_methods[1], 0, &ops, &seen);
		assert_true(rpc_stream_send(s, &request.base));
		rpc_stream_half_close(s);
		for (int i = start; i < start + 3; i++) {
			rpc_server_set_serving(w->server, i % 2);
			UNTIL(seen != 0);
			assert_int_equal(seen, health_of(w, ""));
			seen = 0;
		}
		rpc_stream_cancel(s);
		UNTIL(seen == SW_ECANCELED);
	}
}

static void a_frame_may_be_as_large_as_the_limit(void **state)
{
	static const char message[0x010203];
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(RPC_FRAME_HEAD + sizeof message);
	size_t offset = 0, n;
	const void *p;

	(void)state;
	assert_true(frame_wrap(&b, message, sizeof message));
	assert_memory_equal(b.data, "\0\0\1\2\3", RPC_FRAME_HEAD);
	assert_int_equal(frame_next(&b, &offset, sizeof message - 1, &p, &n, NULL), SW_ETOOBIG);
	b.len--;
	assert_int_equal(frame_next(&b, &offset, sizeof message, &p, &n, NULL), 0);
	b.len++;
	assert_int_equal(frame_next(&b, &offset, sizeof message, &p, &n, NULL), 1);
	assert_int_equal(n, sizeof message);
	assert_int_equal(offset, b.len);
	assert_false(frame_wrap(&b, "", 0)); /* The buffer is full. */
}

static void a_peer_is_known_as_soon_as_the_state_has_caught_up(void **state)
{
	struct world *w = setup_connected(state, PKI_OU_MANAGER);

	expect_call(w, UNARY, 0, "");
	for (int known = 0; known < 2; known++) {
		w->peers_are_unknown = !known;
		rpc_server_recheck_admission(w->server);
		UNTIL(newest_conn(w->server)->peer.unknown == !known);
	}
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup_frozen, teardown_frozen)
	const struct CMUnitTest tests[] = {
		TEST(keepalives_distinguish_an_idle_server_from_a_dead_one),
		TEST(connecting_to_a_silent_server_times_out),
		TEST(unauthenticated_connections_expire),
		TEST(a_refused_peer_that_stays_connected_is_dropped),
		TEST(each_call_ends_at_its_own_deadline),
		TEST(a_deadline_of_days_reaches_the_server),
		TEST(a_successful_connection_resets_the_backoff),
		TEST(idle_clients_and_watchers_do_not_delay_closing),
		TEST(calls_in_flight_get_the_whole_grace_period),
		TEST(closing_a_channel_cancels_open_and_later_calls),
		TEST(a_connection_that_runs_out_of_stream_ids_is_replaced),
		TEST(every_address_of_a_name_is_tried_eventually),
		TEST(unusable_addresses_are_explained),
		TEST(the_address_of_a_node_is_never_a_local_socket),
		TEST(calls_work_over_ipv6),
		TEST(listening_needs_a_free_port_and_a_certificate),
		TEST(a_socket_file_has_the_requested_mode_and_is_removed_on_close),
		TEST(sockets_use_nodelay_keepalive_and_a_user_timeout),
		TEST(the_peer_is_described_by_its_certificate),
		TEST(a_failed_renewal_keeps_the_working_certificate),
		TEST(each_kind_of_refusal_has_its_own_code),
		TEST(a_new_root_needs_its_bridge_and_replaces_old_connections),
		TEST(a_channel_to_any_node_accepts_a_worker),
		TEST(a_flood_evicts_the_oldest_silent_connection_from_the_same_address),
		TEST(anonymous_connections_from_many_addresses_are_limited),
		TEST(connections_over_the_limit_are_closed),
		TEST(anonymous_callers_get_small_messages_and_few_calls),
		TEST(oversized_headers_and_replies_fail_only_their_call),
		TEST(unprocessed_data_is_counted_and_limited),
		TEST(packed_messages_respect_the_queue_limit),
		TEST(a_paused_reader_gets_its_messages_before_the_end),
		TEST(a_unary_call_needs_exactly_one_valid_reply),
		TEST(plain_http_replies_are_errors),
		TEST(every_error_code_arrives_unchanged),
		TEST(a_health_check_reports_the_state_of_a_known_service),
		TEST(a_health_watch_reports_changes_from_either_initial_state),
		TEST(a_frame_may_be_as_large_as_the_limit),
		TEST(a_peer_is_known_as_soon_as_the_state_has_caught_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
