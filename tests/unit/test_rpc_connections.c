// links: rpc
/*
 * Tests how RPC connections are established: how addresses are resolved and how certificates are
 * checked. "Root" is short for "root CA certificate". The clock moves only when a test calls
 * advance_clock().
 *
 * The helpers come from rpc_connections.h. REOPEN_CHANNEL replaces the client's channel with one
 * that has the given options; REOPEN_CHANNEL(0) uses the defaults. call_and_expect makes a call,
 * and checks its error code and message. start_held_call starts a call that the server leaves
 * unanswered, and stores the server's stream in w->unanswered_stream.
 */
#include "tests/unit/rpc_connections.h"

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
	while (w->n_dispatched_calls == 0) {
		assert_true(w->n_ended_client_calls < 100);
		REOPEN_CHANNEL(0);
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
		REOPEN_CHANNEL(.address = cases[i][0]);
		call_and_expect(w, UNARY, SW_EUNAVAIL, cases[i][1]);
	}
}

/*
 * A node can report any address as its own. If that address were allowed to name a Unix socket, the
 * manager would connect to the socket without checking a certificate.
 */
static void the_address_of_a_node_is_never_a_unix_socket(void **state)
{
	struct world *w = *state;

	REOPEN_CHANNEL(.address = "unix:/proc/none", .node_id = 1);
	call_and_expect(w, UNARY, SW_EUNAVAIL, "is not in the form host:port");
	REOPEN_CHANNEL(.address = "unix:/proc/none", .allow_any_node = true);
	call_and_expect(w, UNARY, SW_EUNAVAIL, "is not in the form host:port");
}

static void an_overlong_host_name_is_refused(void **state)
{
	struct world *w = *state;

	for (int length = 255; length <= 256; length++) {
		sw_autofree char *address = sw_asprintf("%0*d:1", length, 0);

		REOPEN_CHANNEL(.address = address);
		call_and_expect(w, UNARY, SW_EUNAVAIL, "");
		assert_int_equal(sw_skip_prefix(channel_last_error(w->channel), "can't look up") !=
					 NULL,
				 length == 255);
	}
}

static void unix_socket_peers_have_the_local_role_and_no_connection_quota(void **state)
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
		call_and_expect(w, UNARY, 0, "");
	}
	rpc_server_recheck_admission(w->server);
	start_held_call(w);
	assert_int_equal(rpc_channel_peer(w->channel)->role, RPC_ROLE_LOCAL);
	assert_string_equal(rpc_stream_peer(w->unanswered_stream)->name, "local");
	assert_string_equal(rpc_stream_peer(w->unanswered_stream)->address, "unix");
	for (size_t i = 0; i + 1 < SW_COUNT(channels); i++)
		rpc_channel_close(channels[i], NULL, NULL);
	rpc_server_close(take_ptr(&w->server), 0, NULL, NULL);
	assert_int_equal(rmdir(dir), 0);
}

static void calls_work_over_ipv6(void **state)
{
	struct world *w = *state;
	sw_autoclose int ipv6_check_fd = -1;

	if (sw_listen_tcp("[::1]:0", &ipv6_check_fd, NULL) != 0)
		skip();
	strcpy(w->address, "[::1]:0");
	start_server(w);
	snprintf(w->address, sizeof w->address, "[::1]:%d", rpc_server_port(w->server));
	REOPEN_CHANNEL(0);
	start_held_call(w);
	assert_non_null(sw_skip_prefix(rpc_stream_peer(w->unanswered_stream)->address, "[::1]:"));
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
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	int fd, value = 0;

	start_held_call(w);
	uv_fileno(&w->unanswered_stream->conn->uv.handle, &fd);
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
	struct pki_cert_info cert_info;

	start_server(w);
	REOPEN_CHANNEL(.tls = rpc_tls_new(cert, key, w->ca, NULL));
	start_held_call(w);
	peer = rpc_stream_peer(w->unanswered_stream);
	assert_int_equal(pki_cert_info_from_pem(cert, &cert_info, NULL), 0);
	assert_string_equal(sw_id_format(peer->node_id).text, cert_info.cn);
	assert_string_equal(peer->serial, cert_info.serial);
	assert_int_equal(peer->issued_ms, cert_info.issued_ms);
	assert_int_equal(peer->not_after_ms, cert_info.not_after_ms);
	assert_int_equal(w->server->n_anonymous_conns, 0);
	assert_int_equal(SSL_get_min_proto_version(w->unanswered_stream->conn->ssl),
			 TLS1_3_VERSION);
	assert_int_equal(SSL_get_num_tickets(w->unanswered_stream->conn->ssl), 0);
	assert_int_equal(SSL_get_verify_depth(w->unanswered_stream->conn->ssl), 3);
	assert_int_equal(
		SSL_CTX_get_session_cache_mode(SSL_get_SSL_CTX(w->unanswered_stream->conn->ssl)),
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
	REOPEN_CHANNEL(.tls = tls);
	call_and_expect(w, UNARY, 0, "");
	assert_int_equal(w->caller_role, RPC_ROLE_WORKER);
}

static void a_server_needs_a_certificate_a_key_and_a_root(void **state)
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
	/* A client without a root accepts any server. */
	REOPEN_CHANNEL(.tls = rpc_tls_new(NULL, NULL, NULL, NULL));
	call_and_expect(w, PUBLIC, 0, "");
	assert_int_equal(rpc_channel_peer(w->channel)->role, RPC_ROLE_NONE);
	/* A client with another CA's root refuses the server. */
	assert_int_equal(pki_new_root("cluster1", &other_ca, &other_key, NULL), 0);
	REOPEN_CHANNEL(.tls = rpc_tls_new(NULL, NULL, other_ca, NULL));
	call_and_expect(w, PUBLIC, SW_EUNAVAIL, "cannot verify the other end's certificate: ");
	/* A client with the right root refuses a server from another cluster. */
	w->second_server = rpc_server_new(&w->loop, &(struct rpc_server_options){0});
	assert_int_equal(rpc_server_listen_tls(w->second_server, "127.0.0.1:0", tls, NULL), 0);
	rpc_tls_unref(tls);
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->second_server));
	REOPEN_CHANNEL(.tls = rpc_tls_new(NULL, NULL, w->ca, NULL));
	call_and_expect(w, PUBLIC, SW_EUNAVAIL,
			"belongs to cluster cluster2; this is cluster cluster1");
}

static void the_server_picks_h2_from_the_offered_protocols(void **state)
{
	/* ALPN lists, in which each protocol is preceded by its length. The last one lacks h2. */
	static const char *const offers[] = {"\3h2c\2h2", "\2x2\2h2", "\2h3\2h2", "\3h2c"};
	struct world *w = *state;

	start_server(w);
	for (size_t i = 0; i < SW_COUNT(offers); i++) {
		struct rpc_tls *tls = make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS);

		SSL_CTX_set_alpn_protos(rpc_tls_ctx(tls), (const uint8_t *)offers[i],
					(unsigned)strlen(offers[i]));
		REOPEN_CHANNEL(.tls = tls);
		call_and_expect(w, UNARY, i < 3 ? 0 : SW_EUNAVAIL, i < 3 ? "" : "TLS handshake");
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
	REOPEN_CHANNEL(.tls = rpc_tls_new(cert, key, w->ca, NULL));
	call_and_expect(w, UNARY, SW_EUNAVAIL, "");
}

/*
 * After the root is rotated, a peer whose certificate comes from the old root stays connected for a
 * grace period of 60 s.
 */
static void rechecking_admission_does_not_extend_the_grace_period(void **state)
{
	struct world *w = *state;
	sw_autofree char *new_ca = NULL, *new_ca_key = NULL;
	sw_autoclose int idle_client_fd = -1;

	start_server(w);
	REOPEN_CHANNEL(.keepalive_ms = DAY_MS);
	start_held_call(w);
	assert_int_equal(pki_new_root("cluster1", &new_ca, &new_ca_key, NULL), 0);
	assert_int_equal(
		rpc_tls_renew(w->unanswered_stream->conn->tls, new_ca, new_ca_key, new_ca, NULL),
		0);
	/* This client connects from 127.0.0.1, but never starts a TLS handshake. */
	idle_client_fd = connect_from_loopback(w, /* last_octet */ 1);
	RUN_UNTIL(w->server->n_conns == 2);
	for (int i = 0; i < 2; i++) {
		assert_non_null(w->unanswered_stream);
		rpc_server_recheck_admission(w->server);
		advance_clock(w, 0);
		advance_clock(w, 30000);
	}
	assert_null(w->unanswered_stream);
	assert_non_null(strstr(w->server_status.msg, "issued before the root CA was rotated"));
}

static void each_kind_of_refusal_gives_the_expected_error(void **state)
{
	struct world *w = *state;
	struct rpc_tls *tls_without_h2 = make_tls(w, PKI_OU_WORKER, "cluster1", DAY_MS);

	start_server(w);
	SSL_CTX_set_alpn_protos(rpc_tls_ctx(tls_without_h2), NULL, 0);
	REOPEN_CHANNEL(.tls = tls_without_h2);
	call_and_expect(w, PUBLIC, SW_EUNAVAIL, "does not speak HTTP/2");
	REOPEN_CHANNEL(.tls = make_tls(w, "visitor", "cluster1", DAY_MS));
	call_and_expect(w, PUBLIC, SW_EUNAVAIL, "");
	REOPEN_CHANNEL(.tls = make_tls(w, PKI_OU_VIEWER, "cluster1", DAY_MS));
	call_and_expect(w, UNARY, SW_EDENIED, "is read-only");
	w->refuse_all = true;
	REOPEN_CHANNEL(0);
	call_and_expect(w, PUBLIC, SW_EREVOKED, "revoked yesterday");
	assert_int_equal(w->n_dispatched_calls, 0);
}

static void root_rotation_needs_cross_signing_and_closes_old_connections(void **state)
{
	struct world *w = *state;
	sw_autofree char *new_ca = NULL, *new_ca_key = NULL, *cross_signed_root = NULL;

	assert_int_equal(pki_new_root("cluster1", &new_ca, &new_ca_key, NULL), 0);
	assert_int_equal(pki_cross_sign(new_ca, w->ca, w->ca_key, &cross_signed_root, NULL), 0);
	struct credentials creds =
		make_credentials(new_ca, new_ca_key, PKI_OU_WORKER, "cluster1", DAY_MS);
	sw_autofree char *cert = creds.cert, *key = creds.key,
			 *chain = sw_asprintf("%s%s", cert, cross_signed_root);

	start_server(w);
	/* The server has only the old root, so the new certificate alone is not enough. */
	REOPEN_CHANNEL(.tls = rpc_tls_new(cert, key, w->ca, NULL));
	call_and_expect(w, UNARY, SW_EAUTH, "does not trust our certificate");
	/* The client can connect if it also presents the cross-signed root. */
	REOPEN_CHANNEL(.tls = rpc_tls_new(chain, key, w->ca, NULL));
	/* Installing the new root on the client closes the existing connection. */
	assert_int_equal(rpc_tls_renew(start_held_call(w)->conn->tls, cert, key, new_ca, NULL), 0);
	advance_clock(w, 20000);
	expect_calls_ended(w, 2, SW_ECANCELED, "the root CA was rotated");
	RUN_UNTIL(w->n_ended_server_calls == 1);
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
	REOPEN_CHANNEL(.tls = tls, .allow_any_node = true);
	call_and_expect(w, UNARY, SW_EUNSUPP, "has no method");
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup_frozen_clock, teardown_frozen_clock)
	const struct CMUnitTest tests[] = {
		TEST(every_address_of_a_name_is_tried_eventually),
		TEST(the_error_says_why_an_address_is_unusable),
		TEST(the_address_of_a_node_is_never_a_unix_socket),
		TEST(an_overlong_host_name_is_refused),
		TEST(unix_socket_peers_have_the_local_role_and_no_connection_quota),
		TEST(calls_work_over_ipv6),
		TEST(listening_needs_a_free_port_and_a_certificate),
		TEST(a_socket_file_has_the_requested_mode_and_is_removed_on_close),
		TEST(sockets_use_nodelay_keepalive_and_a_user_timeout),
		TEST(the_peer_is_described_by_its_certificate),
		TEST(a_failed_renewal_keeps_the_working_certificate),
		TEST(a_server_needs_a_certificate_a_key_and_a_root),
		TEST(an_anonymous_client_that_has_a_root_verifies_the_server),
		TEST(the_server_picks_h2_from_the_offered_protocols),
		TEST(a_node_certificate_must_contain_a_node_id),
		TEST(rechecking_admission_does_not_extend_the_grace_period),
		TEST(each_kind_of_refusal_gives_the_expected_error),
		TEST(root_rotation_needs_cross_signing_and_closes_old_connections),
		TEST(a_worker_may_be_the_server_if_allow_any_node_is_set),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
