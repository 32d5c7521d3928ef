// links: agent
/*
 * Tests access control on the port where an agent accepts calls from other nodes. The agent checks
 * each caller against the roster, which lists the managers and the revoked certificates.
 *
 * The fixture (struct world), `setup` and the RPC helpers come from rpc_fixture.h.
 */
#include "agent/server.h"
#include "base/fs.h"
#include "base/listen.h"
#include "proto/msg.h"
#include "tests/unit/rpc_fixture.h"

/* An agent's server cannot be closed, so the tests share one server and never free it. */
static struct world *fixture;
static struct server *server;

static int group_setup(void **state)
{
	static struct identity identity = {.address = "127.94.17.5"};
	static struct rpc_tls *tls;
	struct server_env env = {.identity = &identity, .identity_dir = "/dev/null", .tls = &tls};
	int fd;

	(void)state;
	setup((void **)&fixture);
	assert_int_equal(sw_listen_tcp("127.94.17.5:0", &fd, NULL), 0);
	env.port = (unsigned)sw_socket_port(fd);
	env.loop = &fixture->loop;
	tls = make_tls(fixture, PKI_OU_MANAGER, "cluster1", DAY_MS);
	snprintf(fixture->address, sizeof fixture->address, "%s:%u", identity.address, env.port);
	server = server_new(&env);
	close(fd);
	server_start(server);
	return 0;
}

/*
 * Calls a method, and returns the status. No request message is sent, so the call never reaches a
 * handler. SW_EINVAL therefore means that the call passed access control. Takes ownership of `tls`.
 */
static int call_and_get_status(const char *method_name, struct rpc_tls *tls)
{
	const struct rpc_channel_options options = {
		.address = fixture->address, .tls = tls, .fail_fast = true};
	struct rpc_channel *channel = rpc_channel_new(&fixture->loop, &options);
	sw_autofree char *path = sw_asprintf("/swarm.v1.%s", method_name);
	struct rpc_method method = methods[BIDI]; /* a bidirectional streaming method */

	method.path = path;
	fixture->n_ended_client_calls = 0;
	rpc_stream_half_close(rpc_call(channel, &method, 0, &client_ops, fixture));
	run_until(fixture, &fixture->n_ended_client_calls, 1);
	rpc_channel_close(channel, NULL, NULL);
	uv_run(&fixture->loop, UV_RUN_NOWAIT);
	rpc_tls_unref(tls);
	return fixture->client_status.code;
}

static void workers_may_only_fetch_images_and_anonymous_clients_are_refused(void **state)
{
	static const char *const denied[] = {
		"Peer/Logs",         "Peer/Usage",        "Peer/Volumes",    "Peer/Probe",
		"Peer/Resolve",      "Control/Exec",      "Control/Forward", "Control/Copy",
		"Control/NodeBuild", "Control/TaskImage", "Control/Attach",  "Control/NodePull",
		"Control/NodePush",  "Peer/Recall",       "Peer/ImageList",  "Peer/ImagePrune",
		"Peer/History"};
	Pb__Roster roster = PB__ROSTER__INIT;

	(void)state;
	roster.index = roster.time_ms = 1;
	assert_true(server_set_roster(server, &roster));
	for (size_t i = 0; i < SW_COUNT(denied); i++)
		assert_int_equal(call_and_get_status(denied[i], make_tls(fixture, PKI_OU_WORKER,
									 "cluster1", DAY_MS)),
				 SW_EDENIED);
	assert_int_equal(call_and_get_status("Peer/Image",
					     make_tls(fixture, PKI_OU_WORKER, "cluster1", DAY_MS)),
			 SW_EINVAL);
	/* An anonymous client, without a certificate. */
	assert_int_equal(
		call_and_get_status("Peer/Image", rpc_tls_new(NULL, NULL, fixture->ca, NULL)),
		SW_EUNAVAIL);
}

/*
 * The server keeps a request in memory until the caller has finished sending. A hostile worker
 * might never finish, so the size of requests must be limited.
 */
static void large_requests_for_images_are_refused(void **state)
{
	static const char *const paths[] = {"/swarm.v1.Peer/Image", "/swarm.v1.Peer/Layer"};
	static const char request[8192];
	struct rpc_tls *tls = make_tls(fixture, PKI_OU_WORKER, "cluster1", DAY_MS);
	const struct rpc_channel_options options = {.address = fixture->address, .tls = tls};
	struct rpc_channel *channel = rpc_channel_new(&fixture->loop, &options);

	(void)state;
	fixture->n_ended_client_calls = 0;
	for (unsigned i = 0; i < SW_COUNT(paths); i++) {
		struct rpc_method method = methods[BIDI];

		method.path = paths[i];
		assert_true(
			rpc_stream_send_packed(rpc_call(channel, &method, 0, &client_ops, fixture),
					       request, sizeof request));
		run_until(fixture, &fixture->n_ended_client_calls, i + 1);
		assert_int_equal(fixture->client_status.code, SW_ETOOBIG);
	}
	rpc_channel_close(channel, NULL, NULL);
	uv_run(&fixture->loop, UV_RUN_NOWAIT);
	rpc_tls_unref(tls);
}

static void a_node_outside_a_cluster_saves_no_roster(void **state)
{
	/* A server is never freed. A static pointer keeps it from being reported as a leak. */
	static struct server *volatile standalone_server;
	static uv_loop_t loop;
	char dir[] = "/tmp/test_agent_server.XXXXXX";
	struct identity identity = {0};
	Pb__Roster roster = PB__ROSTER__INIT;

	(void)state;
	uv_loop_init(&loop);
	standalone_server = server_new(&(struct server_env){
		.loop = &loop, .identity = &identity, .identity_dir = mkdtemp(dir)});
	roster.index = 1;
	assert_true(server_set_roster(standalone_server, &roster));
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(rmdir(dir), 0); /* fails unless the directory is empty */
}

static void revocations_survive_a_restart_and_are_dropped_on_leaving_the_cluster(void **state)
{
	/* A server is never freed. Static pointers keep these two from being reported as leaks. */
	static struct server *volatile original, *volatile restarted;
	static uv_loop_t loop;
	char dir[] = "/tmp/test_agent_server.XXXXXX", *revoked_name = "gone";
	struct identity identity = {.cert = "", .node_id = 1};
	const struct server_env env = {
		.loop = &loop, .identity = &identity, .identity_dir = mkdtemp(dir)};
	const struct rpc_peer peer = {.name = revoked_name, .issued_ms = 1};
	Pb__Roster roster = PB__ROSTER__INIT;
	struct sw_error err;

	(void)state;
	uv_loop_init(&loop);
	original = server_new(&env);
	roster.index = 9;
	roster.revoked = &revoked_name;
	/* The second roster arrives while the first is being saved. */
	for (roster.n_revoked = 0; roster.n_revoked <= 1; roster.n_revoked++)
		assert_true(server_set_roster(original, &roster));
	uv_run(&loop, UV_RUN_DEFAULT);
	restarted = server_new(&env);
	assert_int_equal(server_verify_manager(restarted, &peer, &err), SW_EAUTH);
	/* An older roster is refused, unless it is the first roster to arrive after a restart. */
	roster.index = roster.n_revoked = 1;
	assert_false(server_set_roster(original, &roster));
	assert_true(server_set_roster(restarted, &roster));
	uv_run(&loop, UV_RUN_DEFAULT);
	server_on_root_certs_changed(restarted); /* must be safe without any connections */
	server_forget_cluster(restarted);
	assert_int_equal(server_verify_manager(restarted, &peer, &err), 0);
	assert_int_equal(sw_remove_tree(dir, &err), 0);
}

static void a_node_that_has_left_its_cluster_refuses_all_calls(void **state)
{
	(void)state;
	server_forget_cluster(server);
	assert_int_equal(call_and_get_status("Peer/Image",
					     make_tls(fixture, PKI_OU_WORKER, "cluster1", DAY_MS)),
			 SW_EAUTH);
	server_start(server); /* the node joins again */
	assert_int_equal(call_and_get_status("Peer/Image",
					     make_tls(fixture, PKI_OU_WORKER, "cluster1", DAY_MS)),
			 SW_EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(workers_may_only_fetch_images_and_anonymous_clients_are_refused),
		cmocka_unit_test(large_requests_for_images_are_refused),
		cmocka_unit_test(a_node_outside_a_cluster_saves_no_roster),
		cmocka_unit_test(a_node_that_has_left_its_cluster_refuses_all_calls),
		cmocka_unit_test(
			revocations_survive_a_restart_and_are_dropped_on_leaving_the_cluster),
	};

	return cmocka_run_group_tests(tests, group_setup, NULL);
}
