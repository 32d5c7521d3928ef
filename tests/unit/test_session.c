// links: agent_cluster
/*
 * Tests a node's session with a manager, and the renewal of the node's certificate. The node opens
 * a stream and sends a hello; it is "attached" once the manager answers. The manager then sends the
 * node its assignments (the tasks to run). Each set of assignments has a version number.
 *
 * A fake manager runs in the same process. Sessions are never freed, so each test uses its own
 * event loop.
 */
#include "agent/cluster/renewer.h"
#include "agent/cluster/session.h"

#include "tests/unit/rpc_fixture.h"

#include "agent/cluster/identity.h"
#include "agent/cluster/managerd.h"
#include "base/fs.h"
#include "proto/msg.h"

#include <sys/stat.h>

enum { NODE_ID = 0xabc, TASK_ID = 5 };

struct manager {
	struct world *world;
	struct rpc_stream *stream; /* the manager's end of the session */
	unsigned n_hellos, n_sessions_ended, n_statuses, n_heartbeats, n_acks, n_certs_issued;
	unsigned refusals_left;    /* how many more certificate requests to refuse */
	char last_ack[40];         /* "NETWORK_ID: VERSION", followed by the error if any */
	uint64_t version_in_hello; /* the highest assignment version that the node has seen */
	Pb__TaskState last_task_state;
	Pb__NodeRole role; /* the role for which certificates are issued */
};

struct node {
	struct manager manager;
	struct sw_rand rand;
	struct identity identity;
	struct rpc_tls *tls;
	struct session *session;
	char dir[64];
	/* how many times each callback has run */
	unsigned n_times_attached, n_assignment_updates, n_removals, n_role_changes;
	unsigned n_tasks; /* the number of tasks last assigned */
	Pb__NodeRole role;
};

static const char cluster_id[] = "0000000000xyz";

/* ---- the manager ---- */

static void manager_on_message(struct rpc_stream *s, const ProtobufCMessage *msg, void *arg)
{
	const Pb__AgentMessage *m = (const Pb__AgentMessage *)msg;
	Pb__ManagerMessage answer = PB__MANAGER_MESSAGE__INIT;
	struct manager *manager = arg;

	if (m->hello != NULL) {
		manager->n_hellos++;
		manager->version_in_hello = m->hello->last_version;
		answer.node_id = NODE_ID;
		assert_true(rpc_stream_send(s, &answer.base));
	}
	manager->n_heartbeats += m->heartbeat;
	for (size_t i = 0; i < m->n_acks; i++) {
		snprintf(manager->last_ack, sizeof manager->last_ack, "%llu: %llu%s",
			 (unsigned long long)m->acks[i]->network_id,
			 (unsigned long long)m->acks[i]->version, m->acks[i]->error);
		manager->n_acks++;
	}
	for (size_t i = 0; i < m->n_statuses; i++) {
		manager->last_task_state = m->statuses[i]->state;
		manager->n_statuses++;
	}
}

static void manager_on_session_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct manager *manager = arg;

	(void)status;
	if (manager->stream == s)
		manager->stream = NULL;
	manager->n_sessions_ended++;
}

static void manager_on_new_session(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_message = manager_on_message,
						  .on_end = manager_on_session_end};
	struct manager *manager = arg;

	(void)m;
	manager->stream = s;
	rpc_stream_set_ops(s, &ops, manager);
}

static void manager_on_cert_request(struct rpc_stream *s, const ProtobufCMessage *msg, void *arg)
{
	const Pb__IssueRequest *request = (const Pb__IssueRequest *)msg;
	Pb__IssueReply reply = PB__ISSUE_REPLY__INIT;
	struct manager *manager = arg;
	struct sw_error err;
	sw_autofree char *cert = NULL;

	if (manager->refusals_left > 0) {
		manager->refusals_left--;
		sw_fail(&err, SW_EUNAVAIL, "no leader");
		rpc_stream_finish(s, &err);
		return;
	}
	sw_autofree char *csr = sw_strndup((char *)request->csr.data, request->csr.len);
	assert_int_equal(
		pki_sign(manager->world->ca, manager->world->ca_key, csr,
			 sw_id_format(NODE_ID).text,
			 manager->role == PB__NODE_ROLE__MANAGER ? PKI_OU_MANAGER : PKI_OU_WORKER,
			 cluster_id, DAY_MS, &cert, &err),
		0);
	reply.certificate = (ProtobufCBinaryData){strlen(cert), (uint8_t *)cert};
	manager->n_certs_issued++;
	rpc_stream_reply(s, &reply.base);
}

static const struct rpc_method manager_methods[] = {
	{"/swarm.v1.Dispatch/Session", &pb__agent_message__descriptor,
	 &pb__manager_message__descriptor, RPC_BIDI, AUTHENTICATED_ROLES, RPC_NOT_ROUTED,
	 manager_on_new_session},
	{"/swarm.v1.Ca/Issue", &pb__issue_request__descriptor, &pb__issue_reply__descriptor,
	 RPC_UNARY, AUTHENTICATED_ROLES, RPC_NOT_ROUTED, manager_on_cert_request},
	{0},
};

/* ---- the node ---- */

static Pb__NodeDescription *describe_node(void *arg)
{
	Pb__NodeDescription *d = sw_new(Pb__NodeDescription);

	(void)arg;
	pb__node_description__init(d);
	return d;
}

static void node_on_attached(void *arg)
{
	((struct node *)arg)->n_times_attached++;
}

static void node_on_assignments(void *arg, const Pb__Assignments *m)
{
	struct node *node = arg;

	node->n_tasks = (unsigned)m->n_tasks;
	node->n_assignment_updates++;
}

static void node_on_role_change(void *arg, Pb__NodeRole role)
{
	struct node *node = arg;

	node->role = role;
	node->n_role_changes++;
}

static void node_on_removed(void *arg)
{
	((struct node *)arg)->n_removals++;
}

static struct node *node_new(struct world *w, const char *ou)
{
	/*
	 * The nodes are static so that their sessions, which are never freed, are not reported as
	 * leaks.
	 */
	static struct node nodes[16], *next = nodes;
	static const struct rpc_method_table end_of_tables = {0};
	struct node *node = next++;
	const struct rpc_method_table tables[] = {{manager_methods, &node->manager}, end_of_tables};
	const struct rpc_server_options options = {.tables = tables};
	struct sw_error err;
	struct credentials creds;

	free(w->ca);
	pki_free_secret(w->ca_key);
	assert_int_equal(pki_new_root(cluster_id, &w->ca, &w->ca_key, &err), 0);
	node->manager.world = w;
	w->server = rpc_server_new(&w->loop, &options);
	node->tls = make_tls(w, PKI_OU_MANAGER, cluster_id, DAY_MS);
	assert_int_equal(rpc_server_listen_tls(w->server, "127.0.0.1:0", node->tls, &err), 0);
	rpc_tls_unref(node->tls);

	creds = make_credentials(w->ca, w->ca_key, ou, cluster_id, DAY_MS);
	node->tls = rpc_tls_new(creds.cert, creds.key, w->ca, &err);
	assert_int_equal(identity_set_credentials(&node->identity, creds.cert, creds.key,
						  sw_strdup(w->ca), &err),
			 0);
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->server));
	node->identity.managers = sw_strv_add(NULL, w->address);
	strcpy(node->dir, "/tmp/test-session-XXXXXX");
	assert_non_null(mkdtemp(node->dir));
	sw_rand_init(&node->rand, 1);

	const struct session_env env = {.loop = &w->loop,
					.rand = &node->rand,
					.identity = &node->identity,
					.identity_dir = node->dir,
					.tls = &node->tls,
					.describe_node = describe_node,
					.on_attached = node_on_attached,
					.on_assignments = node_on_assignments,
					.on_role = node_on_role_change,
					.on_removed = node_on_removed,
					.arg = node};
	node->session = session_new(&env);
	return node;
}

/* Stops the node and its manager. The session is never freed, so the event loop is not closed. */
static int node_stop(struct node *node)
{
	struct world *w = node->manager.world;
	struct sw_error err;
	unsigned n_ended_before = node->manager.n_sessions_ended;

	session_stop(node->session);
	if (node->manager.stream != NULL)
		run_until(w, &node->manager.n_sessions_ended, n_ended_before + 1);
	rpc_server_close(w->server, 0, NULL, NULL);
	for (int i = 0; i < 100; i++)
		uv_run(&w->loop, UV_RUN_NOWAIT);
	rpc_tls_unref(node->tls);
	return sw_remove_tree(node->dir, &err);
}

/* ---- the session ---- */

static void send_assignments(struct node *node, uint64_t version)
{
	Pb__Assignments a = PB__ASSIGNMENTS__INIT;
	Pb__ManagerMessage m = PB__MANAGER_MESSAGE__INIT;
	sw_autofree uint8_t *packed = NULL;
	unsigned n_updates_before = node->n_assignment_updates;

	a.version = version;
	m.assignments_part.len = msg_pack(&a.base, &packed);
	m.assignments_part.data = packed;
	m.last_part = true;
	assert_true(rpc_stream_send(node->manager.stream, &m.base));
	run_until(node->manager.world, &node->n_assignment_updates, n_updates_before + 1);
}

static void a_node_forgets_its_assignment_version_when_it_leaves_the_cluster(void **state)
{
	struct node *node = node_new(*state, PKI_OU_WORKER);

	session_start(node->session);
	run_until(*state, &node->n_times_attached, 1);
	send_assignments(node, 7);
	send_assignments(node, 3);
	rpc_stream_cancel(node->manager.stream);
	run_until(*state, &node->n_times_attached, 2);
	assert_int_equal(node->manager.version_in_hello, 7);
	session_stop(node->session);
	run_until(*state, &node->manager.n_sessions_ended, 2);
	session_start(node->session); /* as if the node had joined another cluster */
	run_until(*state, &node->n_times_attached, 3);
	assert_int_equal(node->manager.version_in_hello, 0);
	assert_int_equal(node_stop(node), 0);
}

static void report_status(struct node *node, Pb__TaskState task_state)
{
	Pb__TaskStatus status = PB__TASK_STATUS__INIT;

	status.task_id = TASK_ID;
	status.state = task_state;
	session_send_status(node->session, &status);
}

static void only_the_latest_queued_status_is_sent_on_connecting(void **state)
{
	struct node *node = node_new(*state, PKI_OU_WORKER);

	report_status(node, PB__TASK_STATE__TASK_STARTING);
	report_status(node, PB__TASK_STATE__TASK_RUNNING);
	session_start(node->session);
	run_until(*state, &node->manager.n_statuses, 1);
	assert_int_equal(node->manager.last_task_state, PB__TASK_STATE__TASK_RUNNING);
	rpc_stream_cancel(node->manager.stream);
	run_until(*state, &node->n_times_attached, 2); /* the session reconnects by itself */
	report_status(node, PB__TASK_STATE__TASK_COMPLETE);
	run_until(*state, &node->manager.n_statuses, 2);
	assert_int_equal(node->manager.last_task_state, PB__TASK_STATE__TASK_COMPLETE);
	assert_int_equal(node_stop(node), 0);
}

static void assignments_can_arrive_in_parts(void **state)
{
	struct node *node = node_new(*state, PKI_OU_WORKER);
	Pb__Task task = PB__TASK__INIT;
	Pb__TaskAssignment assignment = PB__TASK_ASSIGNMENT__INIT,
			   *tasks[] = {&assignment, &assignment};
	Pb__Assignments a = PB__ASSIGNMENTS__INIT;
	Pb__ManagerMessage m = PB__MANAGER_MESSAGE__INIT;
	sw_autofree uint8_t *packed = NULL;
	size_t size;

	assignment.task = &task;
	task.id = TASK_ID;
	a.tasks = tasks;
	a.n_tasks = 2;
	a.version = 9;
	size = msg_pack(&a.base, &packed);
	session_start(node->session);
	run_until(*state, &node->n_times_attached, 1);
	for (size_t offset = 0; offset < size; offset++) {
		m.assignments_part = (ProtobufCBinaryData){1, packed + offset};
		m.last_part = offset + 1 == size;
		assert_true(rpc_stream_send(node->manager.stream, &m.base));
	}
	run_until(*state, &node->n_assignment_updates, 1);
	assert_int_equal(node->n_tasks, 2);
	rpc_stream_cancel(node->manager.stream);
	run_until(*state, &node->n_times_attached, 2);
	assert_int_equal(node->manager.version_in_hello, 9);
	assert_int_equal(node_stop(node), 0);
}

static void manager_addresses_are_saved(void **state)
{
	struct node *node = node_new(*state, PKI_OU_WORKER);
	char *first_list[] = {(char *)"10.0.0.1:2377"},
	     *second_list[] = {(char *)"10.0.0.2:2377", (char *)"10.0.0.3:2377"};
	sw_autofree char *path = sw_asprintf("%s/managers", node->dir), *text = NULL;
	Pb__ManagerMessage m = PB__MANAGER_MESSAGE__INIT;

	session_start(node->session);
	run_until(*state, &node->n_times_attached, 1);
	m.managers = first_list;
	m.n_managers = 1;
	assert_true(rpc_stream_send(node->manager.stream, &m.base));
	m.managers = second_list; /* arrives while the first list is being written */
	m.n_managers = 2;
	assert_true(rpc_stream_send(node->manager.stream, &m.base));
	while (text == NULL || !sw_streq(text, "10.0.0.2:2377\n10.0.0.3:2377\n")) {
		free(take_ptr(&text));
		uv_run(&((struct world *)*state)->loop, UV_RUN_ONCE);
		(void)!sw_read_file(path, 1000, &text, NULL, NULL);
	}
	assert_string_equal(node->identity.managers[1], second_list[1]);
	assert_int_equal(node_stop(node), 0);
}

static void the_session_sends_network_acks_and_the_node_description(void **state)
{
	struct node *node = node_new(*state, PKI_OU_WORKER);
	struct sw_error err;

	assert_null(session_manager_address(node->session));
	assert_null(session_channel(node->session));
	session_start(node->session);
	run_until(*state, &node->n_times_attached, 1);
	assert_string_equal(session_manager_address(node->session),
			    ((struct world *)*state)->address);
	assert_non_null(session_channel(node->session));
	/* Two acknowledgments are queued for network 5, but only the second is sent. */
	session_send_network_ack(node->session, 5, 3, NULL);
	session_send_network_ack(node->session, 5, 4, NULL);
	run_until(*state, &node->manager.n_acks, 1);
	assert_string_equal(node->manager.last_ack, "5: 4");
	/* An acknowledgment that reports an error carries version 0. */
	sw_fail(&err, SW_EIO, " no VXLAN");
	session_send_network_ack(node->session, 5, 6, &err);
	run_until(*state, &node->manager.n_acks, 2);
	assert_string_equal(node->manager.last_ack, "5: 0 no VXLAN");
	session_send_description(node->session);
	run_until(*state, &node->manager.n_hellos, 2);
	assert_int_equal(node_stop(node), 0);
	assert_null(session_manager_address(node->session));
}

static void the_manager_can_reconfigure_and_remove_the_node(void **state)
{
	struct node *node = node_new(*state, PKI_OU_WORKER);
	Pb__ManagerMessage m = PB__MANAGER_MESSAGE__INIT;

	session_start(node->session);
	run_until(*state, &node->n_times_attached, 1);
	m.heartbeat_ms = 20;
	assert_true(rpc_stream_send(node->manager.stream, &m.base));
	run_until(*state, &node->manager.n_heartbeats, 5);
	m.role = PB__NODE_ROLE__MANAGER;
	m.has_role = true;
	assert_true(rpc_stream_send(node->manager.stream, &m.base));
	run_until(*state, &node->n_role_changes, 1);
	assert_int_equal(node->role, PB__NODE_ROLE__MANAGER);
	assert_int_equal(node->n_removals, 0);
	m.removed = true;
	assert_true(rpc_stream_send(node->manager.stream, &m.base));
	run_until(*state, &node->n_removals, 1);
	assert_int_equal(node->n_role_changes, 1);
	assert_int_equal(node_stop(node), 0);
}

static void a_revoked_certificate_means_that_the_node_was_removed(void **state)
{
	struct node *node = node_new(*state, PKI_OU_WORKER);
	struct sw_error err;

	session_start(node->session);
	run_until(*state, &node->n_times_attached, 1);
	sw_fail(&err, SW_EREVOKED, "removed");
	rpc_stream_finish(node->manager.stream, &err);
	node->manager.stream = NULL;
	run_until(*state, &node->n_removals, 1);
	assert_int_equal(node_stop(node), 0);
}

/* ---- certificate renewal ---- */

static void node_on_root_certs_changed(void *arg)
{
	(void)arg;
}

static void a_certificate_for_a_new_role_is_requested_until_it_is_issued(void **state)
{
	struct node *node = node_new(*state, PKI_OU_MANAGER);
	const struct managerd_env managerd_env = {.loop = &((struct world *)*state)->loop,
						  .rand = &node->rand};
	const struct renewer_env env = {.loop = managerd_env.loop,
					.rand = &node->rand,
					.identity = &node->identity,
					.identity_dir = node->dir,
					.tls = &node->tls,
					.session = node->session,
					.managerd = managerd_new(&managerd_env),
					.on_root_certs_changed = node_on_root_certs_changed};
	static struct renewer *renewer;

	renewer = renewer_new(&env);
	session_start(node->session);
	run_until(*state, &node->n_times_attached, 1);
	renewer_start(renewer);
	node->manager.refusals_left = 2;
	node->manager.role = PB__NODE_ROLE__WORKER;
	renewer_set_role(renewer, PB__NODE_ROLE__WORKER);
	while (node->identity.role != PB__NODE_ROLE__WORKER)
		uv_run(managerd_env.loop, UV_RUN_ONCE);
	assert_int_equal(node->manager.n_certs_issued, 1);
	renewer_stop(renewer);
	assert_int_equal(node_stop(node), 0);
}

/* ---- time since the node was last attached ---- */

static void a_detached_node_counts_as_recently_attached_only_for_a_while(void **state)
{
	struct node *node = node_new(*state, PKI_OU_WORKER);

	assert_false(session_was_attached_within(node->session, UINT64_MAX));
	session_start(node->session);
	run_until(*state, &node->n_times_attached, 1);
	assert_true(session_was_attached_within(node->session, 0));
	assert_int_equal(node_stop(node), 0);
	assert_true(session_was_attached_within(node->session, UINT64_MAX));
	assert_false(session_was_attached_within(node->session, 0));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(
			a_node_forgets_its_assignment_version_when_it_leaves_the_cluster, setup),
		cmocka_unit_test_setup(only_the_latest_queued_status_is_sent_on_connecting, setup),
		cmocka_unit_test_setup(assignments_can_arrive_in_parts, setup),
		cmocka_unit_test_setup(manager_addresses_are_saved, setup),
		cmocka_unit_test_setup(the_session_sends_network_acks_and_the_node_description,
				       setup),
		cmocka_unit_test_setup(the_manager_can_reconfigure_and_remove_the_node, setup),
		cmocka_unit_test_setup(a_revoked_certificate_means_that_the_node_was_removed,
				       setup),
		cmocka_unit_test_setup(a_certificate_for_a_new_role_is_requested_until_it_is_issued,
				       setup),
		cmocka_unit_test_setup(a_detached_node_counts_as_recently_attached_only_for_a_while,
				       setup),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
