// links: agent
/*
 * Tests how a node renews its certificate when its role changes. Two things are faked: the node's
 * manager process (swarm-managerd), and the node's session (its connection to the cluster).
 */
#include "agent/cluster/renewer.h"
#include "base/fs.h"
#include "tests/unit/rpc_fixture.h"

#include <unistd.h>

static const char cluster_id[] = "0000000000xyz";

/* These objects are never freed, just as in the real agent. */
static struct {
	struct world *world; /* the test fixture: an RPC server and a client */
	struct renewer *renewer;
	struct identity identity;
	struct rpc_tls *tls;
	struct sw_rand rand;
	Pb__NodeRole assigned_role;
	unsigned n_manager_starts, n_manager_stops;
} node;

struct rpc_channel *session_channel(const struct session *s)
{
	(void)s;
	return node.world->channel;
}

/* The fake manager process begins in the running state, so equal counts mean that it is running. */
bool managerd_is_started(const struct managerd *m)
{
	(void)m;
	return node.n_manager_starts == node.n_manager_stops;
}

void managerd_start(struct managerd *m)
{
	(void)m;
	node.n_manager_starts++;
}

void managerd_stop(struct managerd *m, bool wipe, void (*cb)(void *), void *arg)
{
	(void)m;
	assert_true(wipe);
	node.n_manager_stops++;
	cb(arg);
}

void managerd_reload(struct managerd *m)
{
	(void)m;
}

static void node_on_root_certs_changed(void *arg)
{
	(void)arg;
}

static void assign_role(Pb__NodeRole role)
{
	node.assigned_role = role;
	renewer_set_role(node.renewer, role);
}

/*
 * Issues a certificate for the assigned role, and then promotes the node while the reply is still
 * on its way.
 */
static void ca_on_issue(struct rpc_stream *s, const ProtobufCMessage *msg, void *arg)
{
	const Pb__IssueRequest *request = (const Pb__IssueRequest *)msg;
	const struct world *w = arg;
	const char *ou =
		node.assigned_role == PB__NODE_ROLE__MANAGER ? PKI_OU_MANAGER : PKI_OU_WORKER;
	sw_autofree char *csr = sw_strndup((char *)request->csr.data, request->csr.len),
			 *cert = NULL;

	assert_int_equal(pki_sign(w->ca, w->ca_key, csr, sw_id_format(node.identity.node_id).text,
				  ou, cluster_id, DAY_MS, &cert, NULL),
			 0);
	reply_with_text(s, cert);
	assign_role(PB__NODE_ROLE__MANAGER);
}

static void start_manager_node(struct world *w, const char *identity_dir)
{
	static const struct rpc_method ca_methods[] = {
		{"/swarm.v1.Ca/Issue", &pb__issue_request__descriptor, &pb__issue_reply__descriptor,
		 RPC_UNARY, AUTHENTICATED_ROLES, RPC_NOT_ROUTED, ca_on_issue},
		{0},
	};
	const struct rpc_method_table tables[] = {{ca_methods, w}, {0}};
	struct credentials creds =
		make_credentials(w->ca, w->ca_key, PKI_OU_MANAGER, cluster_id, DAY_MS);
	struct sw_error err;

	node.world = w;
	w->server = rpc_server_new(&w->loop, &(struct rpc_server_options){.tables = tables});
	listen_on(w, w->server, "127.0.0.1:0");
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->server));
	start_channel(w, make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS));
	assert_int_equal(identity_set_credentials(&node.identity, creds.cert, creds.key,
						  sw_strdup(w->ca), &err),
			 0);
	node.tls = rpc_tls_new(node.identity.cert, node.identity.key, w->ca, &err);
	sw_rand_init(&node.rand, 1);
	node.renewer = renewer_new(
		&(struct renewer_env){.loop = &w->loop,
				      .rand = &node.rand,
				      .identity = &node.identity,
				      .identity_dir = identity_dir,
				      .manager_gid = getgid(),
				      .tls = &node.tls,
				      .on_root_certs_changed = node_on_root_certs_changed});
	renewer_start(node.renewer);
}

/*
 * A manager is demoted and then, while it is fetching its worker certificate, promoted again. The
 * promotion must take effect at once. If the node waited for its next periodic certificate check,
 * the test would time out.
 */
static void a_promotion_during_a_renewal_takes_effect(void **state)
{
	char dir[] = "/tmp/test_renewer.XXXXXX";
	sw_autofree char *identity_dir = sw_asprintf("%s/identity", mkdtemp(dir));

	start_manager_node(*state, identity_dir);
	assign_role(PB__NODE_ROLE__WORKER);
	run_until(*state, &node.n_manager_starts, 1);
	assert_int_equal(node.n_manager_stops, 1);
	assert_int_equal(node.identity.role, PB__NODE_ROLE__MANAGER);
	assert_int_equal(sw_remove_tree(dir, NULL), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(a_promotion_during_a_renewal_takes_effect, setup),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
