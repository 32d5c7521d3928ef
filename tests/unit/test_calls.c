// links: manager
// with: lib/no_fsync.c
/*
 * Tests the RPCs that an operator makes to a manager. The manager is real, with its Raft log and
 * RPC server, but the agent is a fake.
 *
 * manager_fixture.h sets up a group of managers, but these tests use only the first one. The
 * group's `rpc_fixture` holds the event loop, the CA, the RPC client and the fake agent's server
 * (`second_server`).
 */
#include "base/clock.h"
#include "proto/peer.pb-c.h"
#include "tests/unit/manager_fixture.h"

static const struct rpc_method *find_method(const char *path)
{
	const struct rpc_method *m = control_methods;

	while (!sw_streq(m->path, path))
		m++;
	return m;
}

static void connect_as_operator(struct manager_group *g)
{
	snprintf(g->rpc_fixture->address, sizeof g->rpc_fixture->address, "unix:%s",
		 g->members[0].socket_path);
	start_channel(g->rpc_fixture, NULL);
}

static int call_method(struct manager_group *g, const char *path, const ProtobufCMessage *request)
{
	unsigned replies_before = g->n_replies;

	rpc_call_unary(g->rpc_fixture->channel, find_method(path), request, 3000, on_reply, g);
	run_until(g->rpc_fixture, &g->n_replies, replies_before + 1);
	return g->last_status.code;
}

/*
 * Creating a network with a specific subnet is an exclusive write: the manager submits it to Raft
 * only when no other write to the store is in progress.
 */
static void writes_succeed_before_and_after_an_exclusive_write(void **state)
{
	struct manager_group *g = *state;
	Pb__NetworkCreateRequest request = PB__NETWORK_CREATE_REQUEST__INIT;
	Pb__IpamConfig ipam = PB__IPAM_CONFIG__INIT, *ipam_list[] = {&ipam};
	Pb__NetworkSpec net = PB__NETWORK_SPEC__INIT;

	connect_as_operator(g);
	request.spec = &net;
	net.name = (char *)"plain";
	assert_int_equal(call_method(g, "/swarm.v1.Control/NetworkCreate", &request.base), 0);
	net.name = (char *)"chosen";
	ipam.subnet = (char *)"10.9.0.0/24";
	net.ipam = ipam_list;
	net.n_ipam = 1;
	assert_int_equal(call_method(g, "/swarm.v1.Control/NetworkCreate", &request.base), 0);
	net.name = (char *)"second";
	net.n_ipam = 0;
	assert_int_equal(call_method(g, "/swarm.v1.Control/NetworkCreate", &request.base), 0);
}

/* ---- watches ---- */

/* How many watch events of each type were received. */
static struct {
	unsigned n_clusters, n_tokens, n_sync_events;
} received;

static void watch_on_event(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__WatchEvent *e = (const Pb__WatchEvent *)m;

	(void)s, (void)arg;
	if (e->kind == PB__KIND__KIND_CLUSTER) {
		sw_automsg Pb__Cluster *c =
			msg_unpack(&pb__cluster__descriptor, e->object.data, e->object.len);

		assert_true(c->ca_cert.len > 0);
		assert_int_equal(c->ca_key.len, 0);
		received.n_clusters++;
	} else if (e->kind == PB__KIND__KIND_JOIN_TOKEN) {
		sw_automsg Pb__JoinToken *t =
			msg_unpack(&pb__join_token__descriptor, e->object.data, e->object.len);

		assert_string_equal(t->secret, "");
		received.n_tokens++;
	}
	received.n_sync_events += e->action == PB__WATCH_EVENT__ACTION__SYNC;
}

static void a_watch_shows_no_secrets(void **state)
{
	static const struct rpc_stream_ops ops = {.on_message = watch_on_event};
	struct manager_group *g = *state;
	Pb__WatchRequest request = PB__WATCH_REQUEST__INIT;
	struct rpc_stream *s;

	connect_as_operator(g);
	request.snapshot = true;
	s = rpc_call(g->rpc_fixture->channel, find_method("/swarm.v1.Control/Watch"), 0, &ops,
		     NULL);
	assert_true(rpc_stream_send(s, &request.base));
	rpc_stream_half_close(s);
	run_until(g->rpc_fixture, &received.n_sync_events, 1);
	assert_int_equal(received.n_clusters, 1);
	assert_int_equal(received.n_tokens, 2);
	rpc_stream_cancel(s);
}

/* ---- logs ---- */

enum { SERVICE_ID = 0x300, TASK_ID = SERVICE_ID + 1, LINE_TIME_MS = 1234567, MAX_REQUESTS = 10 };

static struct {
	unsigned n_requests;
	int64_t since_ms[MAX_REQUESTS], tail[MAX_REQUESTS]; /* arguments of each request */
} fake_agent;

/* Sends one log line and then ends the stream with an error. */
static void agent_on_logs(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__TaskLogsRequest *request = (const Pb__TaskLogsRequest *)m;
	Pb__LogLine line = PB__LOG_LINE__INIT;
	struct sw_error err;

	(void)arg;
	assert_in_range(fake_agent.n_requests, 0, MAX_REQUESTS - 1);
	fake_agent.since_ms[fake_agent.n_requests] = request->since_ms;
	fake_agent.tail[fake_agent.n_requests++] = request->tail;
	line.task_id = TASK_ID;
	line.time_ms = LINE_TIME_MS;
	assert_true(rpc_stream_send(s, &line.base));
	sw_fail(&err, SW_EUNAVAIL, "the agent is stopping");
	rpc_stream_finish(s, &err);
}

static const struct rpc_method agent_methods[] = {
	{"/swarm.v1.Peer/Logs", &pb__task_logs_request__descriptor, &pb__log_line__descriptor,
	 RPC_SERVER_STREAM, AUTHENTICATED_ROLES, RPC_NOT_ROUTED, agent_on_logs},
	{0},
};

static void start_agent(struct manager_group *g)
{
	const struct rpc_method_table tables[] = {{agent_methods, NULL}, {0}};
	const struct rpc_server_options options = {.tables = tables};
	struct credentials creds =
		make_node_credentials(g->rpc_fixture, WORKER_ID, PKI_OU_WORKER, DAY_MS);
	struct sw_error err;
	struct rpc_tls *tls = rpc_tls_new(creds.cert, creds.key, g->rpc_fixture->ca, &err);

	g->rpc_fixture->second_server = rpc_server_new(&g->rpc_fixture->loop, &options);
	assert_int_equal(
		rpc_server_listen_tls(g->rpc_fixture->second_server, "127.0.0.1:0", tls, &err), 0);
	rpc_tls_unref(tls);
	free(creds.cert);
	pki_free_secret(creds.key);
}

/* Adds a service whose task runs on the agent's node. */
static void add_service_with_task(struct manager_group *g, struct store_tx *tx)
{
	Pb__Node *n = store_tx_edit(tx, PB__KIND__KIND_NODE, WORKER_ID);
	Pb__Service *s = sw_new(Pb__Service);
	Pb__Revision *r = sw_new(Pb__Revision);
	Pb__Task *t = sw_new(Pb__Task);

	n->description = sw_new(Pb__NodeDescription);
	pb__node_description__init(n->description);
	msg_set_str(&n->description->address, "127.0.0.1");
	n->description->peer_port = (uint32_t)rpc_server_port(g->rpc_fixture->second_server);
	pb__service__init(s);
	s->id = SERVICE_ID;
	s->spec = sw_new(Pb__ServiceSpec);
	pb__service_spec__init(s->spec);
	msg_set_str(&s->spec->name, "web");
	s->spec->task = sw_new(Pb__TaskSpec);
	pb__task_spec__init(s->spec->task);
	s->spec->task->container = sw_new(Pb__ContainerSpec);
	pb__container_spec__init(s->spec->task->container);
	s->spec->replicas = 1;
	s->revision_id = SERVICE_ID + 2;
	store_tx_create(tx, PB__KIND__KIND_SERVICE, s);
	pb__revision__init(r);
	r->id = s->revision_id;
	r->service_id = SERVICE_ID;
	r->task = msg_clone_of(Pb__TaskSpec, s->spec->task);
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	pb__task__init(t);
	t->id = TASK_ID;
	t->service_id = SERVICE_ID;
	t->revision_id = r->id;
	t->slot = 1;
	t->node_id = WORKER_ID;
	t->state = t->desired = PB__TASK_STATE__TASK_RUNNING;
	store_tx_create(tx, PB__KIND__KIND_TASK, t);
}

/*
 * Records a heartbeat from the agent, schedules an iteration of the leader's control loop, and runs
 * the event loop once.
 */
static void run_with_heartbeat(struct manager_group *g)
{
	leader_record_heartbeat(g->members[0].manager->leader, WORKER_ID, sw_mono_ms());
	sw_deferred_schedule(&g->members[0].manager->next_pass);
	uv_run(&g->rpc_fixture->loop, UV_RUN_ONCE);
}

static void logs_in_follow_mode_resume_where_the_stream_broke(void **state)
{
	struct manager_group *g = *state;
	Pb__LogsRequest request = PB__LOGS_REQUEST__INIT;
	struct rpc_stream *s;

	start_agent(g);
	commit_node(g, WORKER_ID, PB__NODE_ROLE__WORKER);
	commit_changes(g, add_service_with_task);
	while (store_node(first_manager_store(g), WORKER_ID)->state != PB__NODE_STATE__NODE_READY)
		run_with_heartbeat(g);
	connect_as_operator(g);
	request.ref = (char *)"web";
	request.follow = true;
	request.tail = 5;
	s = rpc_call(g->rpc_fixture->channel, find_method("/swarm.v1.Control/ServiceLogs"), 0, NULL,
		     NULL);
	assert_true(rpc_stream_send(s, &request.base));
	rpc_stream_half_close(s);
	while (fake_agent.n_requests < 2)
		run_with_heartbeat(g);
	assert_int_equal(fake_agent.tail[0], 5);
	assert_int_equal(fake_agent.since_ms[0], 0);
	assert_int_equal(fake_agent.tail[1], -1); /* no limit */
	assert_int_equal(fake_agent.since_ms[1], LINE_TIME_MS);
	rpc_stream_cancel(s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(writes_succeed_before_and_after_an_exclusive_write,
						manager_group_setup, manager_group_teardown),
		cmocka_unit_test_setup_teardown(a_watch_shows_no_secrets, manager_group_setup,
						manager_group_teardown),
		cmocka_unit_test_setup_teardown(logs_in_follow_mode_resume_where_the_stream_broke,
						manager_group_setup, manager_group_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
