// links: agent
/* Access control on the port that an agent opens to its cluster. */
#include "agent/server.h"
#include "base/fs.h"
#include "base/listen.h"
#include "proto/msg.h"
#include "tests/unit/rpc_world.h"

/* An agent's server is never closed, so its fixture is never freed. */
static struct world *world;
static struct server *server;

static int group_setup(void **state)
{
	static struct identity id = {.address = "127.94.17.5"};
	static struct rpc_tls *tls;
	struct server_env env = {.id = &id, .identity_dir = "/dev/null", .tls = &tls};
	int fd;

	(void)state;
	setup((void **)&world);
	assert_int_equal(sw_listen_tcp("127.94.17.5:0", &fd, NULL), 0);
	env.port = (unsigned)sw_listen_port(fd);
	env.loop = &world->loop;
	tls = make_tls(world, PKI_OU_MANAGER, "cluster1", DAY_MS);
	snprintf(world->address, sizeof world->address, "%s:%u", id.address, env.port);
	server = server_new(&env);
	close(fd);
	server_start(server);
	return 0;
}

/* The call has no request, so it never reaches a handler. */
static int call_status(const char *name, struct rpc_tls *takes_tls)
{
	const struct rpc_channel_options options = {
		.address = world->address, .tls = takes_tls, .fail_fast = true};
	struct rpc_channel *channel = rpc_channel_new(&world->loop, &options);
	sw_autofree char *path = sw_asprintf("/swarm.v1.%s", name);
	struct rpc_method method = methods[BIDI];

	method.path = path;
	world->ends = 0;
	rpc_stream_half_close(rpc_call(channel, &method, 0, &cli_ops, world));
	run_until(world, &world->ends, 1);
	rpc_channel_close(channel, NULL, NULL);
	uv_run(&world->loop, UV_RUN_NOWAIT);
	rpc_tls_unref(takes_tls);
	return world->end.code;
}

static void workers_may_only_fetch_images_and_strangers_cannot_connect(void **state)
{
	static const char *const denied[] = {
		"Peer/Logs",       "Peer/Usage",   "Peer/Volumes",
		"Peer/Probe",      "Peer/Resolve", "Control/Exec",
		"Control/Forward", "Control/Copy", "Control/NodeBuild"};
	Pb__Roster roster = PB__ROSTER__INIT;

	(void)state;
	roster.index = roster.time_ms = 1;
	assert_true(server_set_roster(server, &roster));
	for (size_t i = 0; i < SW_COUNT(denied); i++)
		assert_int_equal(
			call_status(denied[i], make_tls(world, PKI_OU_WORKER, "cluster1", DAY_MS)),
			SW_EDENIED);
	assert_int_equal(
		call_status("Peer/Image", make_tls(world, PKI_OU_WORKER, "cluster1", DAY_MS)),
		SW_EINVAL);
	assert_int_equal(call_status("Peer/Image", rpc_tls_new(NULL, NULL, world->ca, NULL)),
			 SW_EUNAVAIL);
}

static void a_node_outside_a_cluster_saves_no_roster(void **state)
{
	static struct server *volatile outside; /* an agent never frees its server */
	static uv_loop_t loop;
	char dir[] = "/tmp/test_agent_server.XXXXXX";
	struct identity id = {0};
	Pb__Roster roster = PB__ROSTER__INIT;

	(void)state;
	uv_loop_init(&loop);
	outside = server_new(
		&(struct server_env){.loop = &loop, .id = &id, .identity_dir = mkdtemp(dir)});
	roster.index = 1;
	assert_true(server_set_roster(outside, &roster));
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(rmdir(dir), 0); /* it is still empty */
}

static void revocations_survive_a_restart_and_are_dropped_on_leaving_the_cluster(void **state)
{
	/* These are static because an agent never frees its server. */
	static struct server *volatile first, *volatile second;
	static uv_loop_t loop;
	char dir[] = "/tmp/test_agent_server.XXXXXX", *name = "gone";
	struct identity id = {.cert = "", .node_id = 1};
	const struct server_env env = {.loop = &loop, .id = &id, .identity_dir = mkdtemp(dir)};
	const struct rpc_peer peer = {.name = name, .issued_ms = 1};
	Pb__Roster roster = PB__ROSTER__INIT;
	struct sw_error err;

	(void)state;
	uv_loop_init(&loop);
	first = server_new(&env);
	roster.index = 9;
	roster.revoked = &name;
	/* The second roster arrives while the first is being saved. */
	for (roster.n_revoked = 0; roster.n_revoked <= 1; roster.n_revoked++)
		assert_true(server_set_roster(first, &roster));
	uv_run(&loop, UV_RUN_DEFAULT);
	second = server_new(&env);
	assert_int_equal(server_verify_manager(second, &peer, &err), SW_EAUTH);
	roster.index = roster.n_revoked = 1;
	assert_false(server_set_roster(first, &roster));
	assert_true(server_set_roster(second, &roster));
	uv_run(&loop, UV_RUN_DEFAULT);
	server_on_roots_changed(second); /* it has no connections to check */
	server_forget_cluster(second);
	assert_int_equal(server_verify_manager(second, &peer, &err), 0);
	assert_int_equal(sw_remove_tree(dir, &err), 0);
}

static void a_node_that_has_left_refuses_all_calls(void **state)
{
	(void)state;
	server_forget_cluster(server);
	assert_int_equal(
		call_status("Peer/Image", make_tls(world, PKI_OU_WORKER, "cluster1", DAY_MS)),
		SW_EAUTH);
	server_start(server); /* it joins again */
	assert_int_equal(
		call_status("Peer/Image", make_tls(world, PKI_OU_WORKER, "cluster1", DAY_MS)),
		SW_EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(workers_may_only_fetch_images_and_strangers_cannot_connect),
		cmocka_unit_test(a_node_outside_a_cluster_saves_no_roster),
		cmocka_unit_test(a_node_that_has_left_refuses_all_calls),
		cmocka_unit_test(
			revocations_survive_a_restart_and_are_dropped_on_leaving_the_cluster),
	};

	return cmocka_run_group_tests(tests, group_setup, NULL);
}
