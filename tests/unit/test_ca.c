// links: ca
/*
 * Peer admission: a manager checks a peer's access and role against the cluster's state, not just
 * its certificate.
 */
#include "base/id.h"
#include "base/mem.h"
#include "manager/ca/ca.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { NODE = 7, SIGNED_MS = 5000 };

struct world {
	struct store *store;
	struct ca *ca;
	uint64_t index;
	int64_t now;
};

static void commit(struct world *w, struct store_tx *tx)
{
	uint8_t *bytes;
	size_t n = store_tx_pack(tx, &bytes);

	assert_int_equal(store_apply(w->store, ++w->index, bytes, n, NULL), 0);
	free(bytes);
	store_tx_free(tx);
}

static struct world *world_new(void)
{
	struct world *w = sw_new(struct world);
	struct ca_env env = {0};

	env.store = w->store = store_new();
	w->ca = ca_new(&env);
	w->now = SIGNED_MS;
	return w;
}

static void world_free(struct world *w)
{
	ca_free(w->ca);
	store_free(w->store);
	free(w);
}

static void add_cluster(struct world *w)
{
	struct store_tx *tx = store_tx_new(w->store, w->now);
	Pb__Cluster *c = sw_new(Pb__Cluster);

	pb__cluster__init(c);
	c->id = 1;
	store_tx_create(tx, PB__KIND__KIND_CLUSTER, c);
	commit(w, tx);
}

static void add_node(struct world *w, Pb__NodeRole role)
{
	struct store_tx *tx = store_tx_new(w->store, w->now);
	Pb__Node *n = sw_new(Pb__Node);

	pb__node__init(n);
	n->id = NODE;
	n->spec = sw_new(Pb__NodeSpec);
	pb__node_spec__init(n->spec);
	n->spec->role = role;
	n->manager_cert_ms = role == PB__NODE_ROLE__MANAGER ? SIGNED_MS : 0;
	store_tx_create(tx, PB__KIND__KIND_NODE, n);
	commit(w, tx);
}

static void set_role(struct world *w, Pb__NodeRole role, uint64_t raft_id)
{
	struct store_tx *tx = store_tx_new(w->store, ++w->now);
	Pb__Node *n = store_tx_edit(tx, PB__KIND__KIND_NODE, NODE);

	n->spec->role = role;
	n->raft_id = raft_id;
	commit(w, tx);
}

static struct rpc_peer manager_peer(int64_t signed_ms)
{
	static struct sw_id_text id;

	id = sw_id(NODE);
	return (struct rpc_peer){.role = RPC_ROLE_MANAGER,
				 .node_id = NODE,
				 .name = id.s,
				 .serial = "1",
				 .issued_ms = signed_ms};
}

/* The role changes when the node leaves the Raft group; until then, its frames must be accepted. */
static void a_demoted_manager_is_a_worker(void **state)
{
	struct world *w = world_new();
	struct rpc_peer peer = manager_peer(SIGNED_MS);
	struct sw_error err;

	(void)state;
	add_cluster(w);
	add_node(w, PB__NODE_ROLE__MANAGER);
	assert_int_equal(ca_admit(w->ca, &peer, &err), 0);
	assert_int_equal(peer.role, RPC_ROLE_MANAGER);
	assert_false(peer.unconfirmed);
	set_role(w, PB__NODE_ROLE__WORKER, 3);
	assert_int_equal(ca_admit(w->ca, &peer, &err), 0);
	assert_int_equal(peer.role, RPC_ROLE_MANAGER);
	set_role(w, PB__NODE_ROLE__WORKER, 0);
	assert_int_equal(ca_admit(w->ca, &peer, &err), 0);
	assert_int_equal(peer.role, RPC_ROLE_WORKER);
	world_free(w);
}

/*
 * A manager that was down while others were promoted must accept their Raft frames, but not the
 * operators' calls that they forward.
 */
static void a_certificate_newer_than_our_state_decides_the_role(void **state)
{
	struct world *w = world_new();
	struct rpc_peer peer = manager_peer(SIGNED_MS);
	struct sw_error err;

	(void)state;
	assert_int_equal(ca_admit(w->ca, &peer, &err), 0);
	assert_int_equal(peer.role, RPC_ROLE_MANAGER);
	assert_true(peer.unconfirmed);
	add_cluster(w);
	add_node(w, PB__NODE_ROLE__WORKER);
	peer = manager_peer(SIGNED_MS);
	assert_int_equal(ca_admit(w->ca, &peer, &err), 0);
	assert_int_equal(peer.role, RPC_ROLE_MANAGER);
	assert_true(peer.unconfirmed);
	world_free(w);
}

static void add_operator(struct world *w, uint64_t id, const char *serial)
{
	struct store_tx *tx = store_tx_new(w->store, w->now);
	Pb__Operator *o = sw_new(Pb__Operator);

	pb__operator__init(o);
	o->id = id;
	msg_set_str(&o->name, "joe");
	msg_set_str(&o->serial, serial);
	store_tx_create(tx, PB__KIND__KIND_OPERATOR, o);
	commit(w, tx);
}

static void a_promoted_worker_is_a_worker_until_it_has_a_new_certificate(void **state)
{
	struct world *w = world_new();
	struct rpc_peer peer = manager_peer(SIGNED_MS);

	(void)state;
	peer.role = RPC_ROLE_WORKER;
	assert_int_equal(ca_admit(w->ca, &peer, NULL), 0);
	assert_false(peer.unconfirmed);
	add_cluster(w);
	add_node(w, PB__NODE_ROLE__MANAGER);
	assert_int_equal(ca_admit(w->ca, &peer, NULL), 0);
	assert_int_equal(peer.role, RPC_ROLE_WORKER);
	world_free(w);
}

static void an_operator_without_a_row_is_refused(void **state)
{
	struct world *w = world_new();
	struct rpc_peer peer = {.role = RPC_ROLE_OPERATOR, .name = "joe", .serial = "1"};
	struct store_tx *tx;
	struct sw_error err;

	(void)state;
	assert_int_equal(ca_admit(w->ca, &peer, &err), SW_EUNAVAIL);
	add_cluster(w);
	assert_int_equal(ca_admit(w->ca, &peer, &err), SW_EAUTH);
	add_operator(w, 1, "1");
	assert_int_equal(ca_admit(w->ca, &peer, &err), 0);
	tx = store_tx_new(w->store, w->now);
	store_tx_remove(tx, PB__KIND__KIND_OPERATOR, 1);
	commit(w, tx);
	assert_int_equal(ca_admit(w->ca, &peer, &err), SW_EAUTH);
	/* A new operator of the same name does not make the old certificate valid again. */
	add_operator(w, 2, "2");
	assert_int_equal(ca_admit(w->ca, &peer, &err), SW_EAUTH);
	world_free(w);
}

/* A removed node's certificate stays valid for weeks. */
static void a_revoked_certificate_is_refused(void **state)
{
	struct world *w = world_new();
	struct rpc_peer peer = manager_peer(SIGNED_MS);
	struct store_tx *tx;
	Pb__Revocation *r = sw_new(Pb__Revocation);
	struct sw_error err;

	(void)state;
	add_cluster(w);
	add_node(w, PB__NODE_ROLE__MANAGER);
	assert_int_equal(ca_admit(w->ca, &peer, &err), 0);
	tx = store_tx_new(w->store, w->now);
	pb__revocation__init(r);
	r->id = 1;
	msg_set_str(&r->subject, peer.name);
	store_tx_create(tx, PB__KIND__KIND_REVOCATION, r);
	commit(w, tx);
	assert_int_equal(ca_admit(w->ca, &peer, &err), SW_EAUTH);
	peer.role = RPC_ROLE_WORKER;
	assert_int_equal(ca_admit(w->ca, &peer, &err), SW_EAUTH);
	/* Revocations do not concern peers without a certificate. */
	peer.role = RPC_ROLE_LOCAL;
	assert_int_equal(ca_admit(w->ca, &peer, &err), 0);
	peer.role = RPC_ROLE_NONE;
	assert_int_equal(ca_admit(w->ca, &peer, &err), 0);
	world_free(w);
}

static void a_new_cluster_keeps_the_chosen_network_settings(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, w->now);
	const struct ca_bootstrap bootstrap = {.cluster_id = 1,
					       .node_id = NODE,
					       .ca_cert = "cert",
					       .ca_key = "key",
					       .manager_address = "10.0.0.1:2377",
					       .subnet_size = 26,
					       .vxlan_port = 4790};
	struct sw_rand rand;

	(void)state;
	sw_rand_init(&rand, 1);
	ca_fill_bootstrap(tx, &rand, &bootstrap);
	commit(w, tx);
	assert_int_equal(store_cluster(w->store)->subnet_size, 26);
	assert_int_equal(store_cluster(w->store)->vxlan_port, 4790);
	world_free(w);
}

static void a_new_cluster_has_the_settings_of_its_first_node(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, w->now);
	const struct ca_bootstrap bootstrap = {.cluster_id = 1,
					       .node_id = NODE,
					       .raft_id = 3,
					       .ca_cert = "cert",
					       .ca_key = "key",
					       .manager_address = "10.0.0.1:2377",
					       .availability = PB__AVAILABILITY__DRAIN};
	const Pb__Node *n;
	struct sw_rand rand;

	(void)state;
	sw_rand_init(&rand, 1);
	ca_fill_bootstrap(tx, &rand, &bootstrap);
	commit(w, tx);
	n = store_node(w->store, NODE);
	assert_int_equal(n->raft_id, 3);
	assert_int_equal(n->spec->role, PB__NODE_ROLE__MANAGER);
	assert_int_equal(n->spec->availability, PB__AVAILABILITY__DRAIN);
	assert_string_equal(n->manager_address, "10.0.0.1:2377");
	assert_int_equal(store_count(w->store, PB__KIND__KIND_JOIN_TOKEN), 2);
	assert_int_equal(store_cluster(w->store)->subnet_size, 20);
	assert_int_equal(store_cluster(w->store)->vxlan_port, 4789);
	assert_string_equal(store_cluster(w->store)->address_pools[0], "10.0.0.0/8");
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_demoted_manager_is_a_worker),
		cmocka_unit_test(a_certificate_newer_than_our_state_decides_the_role),
		cmocka_unit_test(a_promoted_worker_is_a_worker_until_it_has_a_new_certificate),
		cmocka_unit_test(an_operator_without_a_row_is_refused),
		cmocka_unit_test(a_revoked_certificate_is_refused),
		cmocka_unit_test(a_new_cluster_keeps_the_chosen_network_settings),
		cmocka_unit_test(a_new_cluster_has_the_settings_of_its_first_node),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
