// links: rpc
/*
 * Tests how RPC servers and channels treat unauthenticated peers, refused peers, and peers whose
 * role has changed.
 *
 * The fixture (struct world) and the table of test methods come from rpc_fixture.h. The PUBLIC
 * method needs no certificate, and the SLOW method never replies. The last argument of
 * start_unary_call is a timeout in ms, or 0 for none.
 */
#include "tests/unit/rpc_fixture.h"

#include <arpa/inet.h>

enum { N_IDLE_CONNS = 300, MAX_CONNS_PER_ADDRESS = 64, MAX_CONNS_PER_CERTIFICATE = 128 };

/* Opens a connection that sends nothing. */
static int open_idle_connection(const struct world *w)
{
	struct sockaddr_in addr = {.sin_family = AF_INET,
				   .sin_port = htons((uint16_t)rpc_server_port(w->server)),
				   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_true(fd >= 0);
	assert_int_equal(connect(fd, (struct sockaddr *)&addr, sizeof addr), 0);
	return fd;
}

static void idle_connections_do_not_block_other_clients(void **state)
{
	struct world *w = *state;
	int fds[N_IDLE_CONNS];

	start_server(w);
	w->server->options.max_connections = MAX_CONNS_PER_ADDRESS + 10;
	for (int i = 0; i < N_IDLE_CONNS; i++) {
		fds[i] = open_idle_connection(w);
		uv_run(&w->loop, UV_RUN_NOWAIT);
	}
	assert_true(w->server->n_conns <= MAX_CONNS_PER_ADDRESS + 1);
	start_channel(w, make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS));
	call_and_wait(w, &methods[UNARY]);
	assert_int_equal(w->client_status.code, 0);
	for (int i = 0; i < N_IDLE_CONNS; i++)
		close(fds[i]);
}

static void a_server_can_require_a_certificate(void **state)
{
	struct world *w = *state;
	struct sw_error err;

	start_server(w);
	w->server->options.require_certificate = true;
	start_channel(w, rpc_tls_new(NULL, NULL, w->ca, &err));
	start_unary_call(w, &methods[PUBLIC], "x", 500);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, SW_ETIMEOUT);
	assert_int_equal(w->n_dispatched_calls, 0);
}

static struct rpc_tls *make_tls_for_another_worker(const struct world *w)
{
	sw_autofree char *csr = NULL, *cert = NULL;
	struct rpc_tls *t;
	struct sw_error err;
	char *key;

	assert_int_equal(pki_new_key_and_csr(&key, &csr, &err), 0);
	assert_int_equal(pki_sign(w->ca, w->ca_key, csr, "0000000000abd", PKI_OU_WORKER, "cluster1",
				  DAY_MS, &cert, &err),
			 0);
	t = rpc_tls_new(cert, key, w->ca, &err);
	pki_free_secret(key);
	return t;
}

static void connections_per_certificate_are_limited(void **state)
{
	struct world *w = *state;
	struct rpc_channel *channels[MAX_CONNS_PER_CERTIFICATE + 1];
	struct rpc_tls *tls;
	struct rpc_channel_options options = {.address = w->address};

	start_server(w);
	tls = make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS);
	options.tls = tls;
	for (int i = 0; i <= MAX_CONNS_PER_CERTIFICATE; i++) {
		channels[i] = w->channel = rpc_channel_new(&w->loop, &options);
		start_unary_call(w, &methods[UNARY], "x",
				 i < MAX_CONNS_PER_CERTIFICATE ? 5000 : 3000);
		run_until(w, &w->n_ended_client_calls, (unsigned)i + 1);
		assert_int_equal(w->client_status.code,
				 i < MAX_CONNS_PER_CERTIFICATE ? 0 : SW_ETIMEOUT);
	}
	assert_non_null(strstr(w->client_status.msg, "more than 128 connections"));
	start_channel(w, make_tls_for_another_worker(w));
	call_and_wait(w, &methods[UNARY]);
	assert_int_equal(w->client_status.code, 0);
	rpc_channel_close(w->channel, NULL, NULL);
	for (int i = 0; i <= MAX_CONNS_PER_CERTIFICATE; i++)
		rpc_channel_close(channels[i], NULL, NULL);
	rpc_tls_unref(tls);
	start_channel(w, make_tls(w, PKI_OU_OPERATOR, "cluster1", DAY_MS));
	call_and_wait(w, &methods[UNARY]);
	assert_int_equal(w->client_status.code, 0);
}

/* Simulates a call that arrives together with the last packet of the handshake. */
static void a_refused_peer_cannot_make_calls(void **state)
{
	/*
	 * Raw HTTP/2: the preface, a SETTINGS frame, and the HEADERS and DATA frames of a call to
	 * methods[PUBLIC].
	 */
	static const char raw_call[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
				       "\0\0\0\4\0\0\0\0\0"
				       "\0\0\x26\1\4\0\0\0\1"
				       "\x83\x86\x01\x01x\x04\x0c/test.T/Open\x0f\x10\x10"
				       "application/grpc"
				       "\0\0\5\0\1\0\0\0\1\0\0\0\0\0";
	struct world *w = *state;

	start_server(w);
	for (int refuse = 0; refuse < 2; refuse++) {
		struct conn *c = server_new_conn(w->server);

		w->refuse_all = refuse;
		c->uses_fake_io = true; /* the output is discarded */
		conn_start(c, NULL);
		conn_receive(c, raw_call, sizeof raw_call - 1);
		reactor_run(c->reactor); /* delivers the pending events */
		reactor_run(c->reactor);
		/*
		 * The first peer's call is dispatched. The second peer is refused, so the count
		 * stays at 1.
		 */
		assert_int_equal(w->n_dispatched_calls, 1);
	}
}

static void a_peer_is_disconnected_when_it_is_revoked(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	start_unary_call(w, &methods[SLOW], "x", 0);
	run_until(w, &w->n_dispatched_calls, 1);
	rpc_server_recheck_admission(w->server);
	call_and_wait(w, &methods[UNARY]);
	assert_int_equal(w->client_status.code, 0);
	w->refuse_all = true;
	rpc_server_recheck_admission(w->server);
	run_until(w, &w->n_ended_client_calls, 2);
	assert_int_equal(w->client_status.code, SW_EUNAVAIL);
}

/* A demotion leaves the connection open, and ends only the calls that need the old role. */
static void a_demoted_manager_can_still_make_worker_calls(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);

	rpc_call(w->channel, &methods[MANAGER_BIDI], 0, &client_ops, w);
	start_unary_call(w, &methods[SLOW], "x", 0);
	run_until(w, &w->n_dispatched_calls, 2);
	w->role_override = RPC_ROLE_WORKER;
	rpc_server_recheck_admission(w->server);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, SW_EDENIED);
	assert_non_null(w->unanswered_stream);
	call_and_wait(w, &methods[MANAGER_UNARY]);
	assert_int_equal(w->client_status.code, SW_EDENIED);
	w->role_override = 0;
	rpc_server_recheck_admission(w->server);
	call_and_wait(w, &methods[MANAGER_UNARY]);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->n_disconnects, 0);
}

/*
 * Makes a call over a new channel, and checks that it ends with `code`. The channel expects the
 * server to be node `node_id`, unless `node_id` is 0.
 */
static void expect_call_on_new_channel(struct world *w, uint64_t node_id, int code)
{
	struct rpc_channel_options options = {.address = w->address,
					      .node_id = node_id,
					      .admit_peer = admit,
					      .arg = w,
					      .fail_fast = true};
	unsigned n_calls_expected = w->n_ended_client_calls + 1;

	options.tls = make_tls(w, PKI_OU_OPERATOR, "cluster1", DAY_MS);
	w->channel = rpc_channel_new(&w->loop, &options);
	rpc_tls_unref(options.tls);
	start_unary_call(w, &methods[UNARY], "x", 5000);
	run_until(w, &w->n_ended_client_calls, n_calls_expected);
	assert_int_equal(w->client_status.code, code);
	rpc_channel_close(take_ptr(&w->channel), NULL, NULL);
}

/* In this test, another node in the cluster has taken over the intended node's address. */
static void a_call_is_not_delivered_to_the_wrong_node(void **state)
{
	struct world *w = *state;
	uint64_t id;

	/* This is the node ID in the server's certificate. */
	assert_true(sw_id_parse("0000000000abc", &id));
	start_server(w);
	expect_call_on_new_channel(w, id, 0);
	expect_call_on_new_channel(w, id + 1, SW_EUNAVAIL);
	assert_non_null(strstr(w->client_status.msg, "expected"));
	assert_int_equal(w->n_dispatched_calls, 1);
}

static void a_channel_refuses_a_former_manager(void **state)
{
	struct world *w = *state;

	start_server(w);
	w->server->options.admit_peer = NULL;
	expect_call_on_new_channel(w, 0, 0);
	w->role_override = RPC_ROLE_WORKER;
	expect_call_on_new_channel(w, 0, SW_EUNAVAIL);
	w->role_override = 0;
	w->refuse_all = true;
	expect_call_on_new_channel(w, 0, SW_EUNAVAIL);
	assert_int_equal(w->n_dispatched_calls, 1);
}

static void a_connection_whose_root_ca_is_retired_is_closed_after_a_delay(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	sw_autofree char *ca = NULL, *ca_key = NULL;
	struct conn *c;
	struct credentials creds;

	call_and_wait(w, &methods[UNARY]);
	c = sw_list_entry(w->server->conns.next, struct conn, link);
	assert_int_equal(pki_new_root("cluster1", &ca, &ca_key, NULL), 0);
	creds = make_credentials(ca, ca_key, PKI_OU_MANAGER, "cluster1", DAY_MS);
	sw_autofree char *both_roots = sw_asprintf("%s%s", ca, w->ca);

	for (int root_is_retired = 0; root_is_retired <= 1; root_is_retired++) {
		assert_int_equal(rpc_tls_renew(c->tls, creds.cert, creds.key,
					       root_is_retired ? ca : both_roots, NULL),
				 0);
		admission_recheck_now(w->server);
		assert_int_equal(c->peer_root_is_untrusted, root_is_retired);
	}
	assert_true(sw_timer_is_set(&c->timer));
	sw_timer_set(&c->timer, 0);
	run_until(w, &w->n_disconnects, 1);
	free(creds.cert);
	pki_free_secret(creds.key);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

static char bad_certificate[100];

static void *ignore_call(void *arg, const struct rpc_peer *peer, const struct rpc_method *m)
{
	(void)arg, (void)peer, (void)m;
	return NULL;
}

static void note_bad_certificate(void *arg, const struct rpc_peer *peer, const char *fault)
{
	snprintf(bad_certificate, sizeof bad_certificate, "%s %s", peer->name, fault);
	++*(unsigned *)arg;
}

static void an_expired_operator_is_cut_off_and_reported(void **state)
{
	static const struct rpc_observer observer = {ignore_call,
						     .on_bad_certificate = note_bad_certificate};
	static unsigned n_reports;
	struct world *w = *state;

	start_server(w);
	w->server->options.observer = &observer;
	w->server->options.observer_arg = &n_reports;
	start_channel(w, make_tls(w, PKI_OU_OPERATOR, "cluster1", DAY_MS));
	start_unary_call(w, &methods[SLOW], "x", 0);
	run_until(w, &w->n_dispatched_calls, 1);
	struct conn *c = sw_list_entry(w->server->conns.next, struct conn, link);

	assert_true(sw_timer_is_set(&c->timer));
	c->peer.not_after_ms -= DAY_MS;
	sw_timer_set(&c->timer, 0);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_non_null(strstr(w->client_status.msg, "the context has expired"));
	assert_int_equal(n_reports, 1);

	rpc_channel_close(w->channel, NULL, NULL);
	start_channel(w, make_tls(w, PKI_OU_OPERATOR, "cluster1", -60000));
	rpc_channel_keep_connected(w->channel, true);
	run_until(w, &n_reports, 2);
	assert_string_equal(bad_certificate, "alice expired");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(an_expired_operator_is_cut_off_and_reported),
		TEST(idle_connections_do_not_block_other_clients),
		TEST(a_server_can_require_a_certificate),
		TEST(connections_per_certificate_are_limited),
		TEST(a_refused_peer_cannot_make_calls),
		TEST(a_peer_is_disconnected_when_it_is_revoked),
		TEST(a_demoted_manager_can_still_make_worker_calls),
		TEST(a_call_is_not_delivered_to_the_wrong_node),
		TEST(a_channel_refuses_a_former_manager),
		TEST(a_connection_whose_root_ca_is_retired_is_closed_after_a_delay),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
