// links: ca
/*
 * Tests peer admission, and the initial objects of a new cluster. A manager decides whether to
 * admit a peer, and in which role. The decision depends on the cluster's state as well as on the
 * peer's certificate.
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

enum {
	NODE_ID = 7,         /* the peer's ID */
	SIGNED_AT_MS = 5000, /* when the peer's certificate was signed */
};

struct fixture {
	struct store *store;
	struct ca *ca;
	uint64_t index; /* the Raft index of the last commit */
	int64_t now_ms;
};

static void commit(struct fixture *f, struct store_tx *tx)
{
	uint8_t *bytes;
	size_t n = store_tx_pack(tx, &bytes);

	assert_int_equal(store_apply(f->store, ++f->index, bytes, n, NULL), 0);
	free(bytes);
	store_tx_free(tx);
}

static struct fixture *fixture_new(void)
{
	struct fixture *f = sw_new(struct fixture);
	struct ca_env env = {0};

	env.store = f->store = store_new();
	f->ca = ca_new(&env);
	f->now_ms = SIGNED_AT_MS;
	return f;
}

static void fixture_free(struct fixture *f)
{
	ca_free(f->ca);
	store_free(f->store);
	free(f);
}

static void add_cluster(struct fixture *f)
{
	struct store_tx *tx = store_tx_new(f->store, f->now_ms);
	Pb__Cluster *c = sw_new(Pb__Cluster);

	pb__cluster__init(c);
	c->id = 1;
	store_tx_create(tx, PB__KIND__KIND_CLUSTER, c);
	commit(f, tx);
}

static void add_node(struct fixture *f, Pb__NodeRole role)
{
	struct store_tx *tx = store_tx_new(f->store, f->now_ms);
	Pb__Node *n = sw_new(Pb__Node);

	pb__node__init(n);
	n->id = NODE_ID;
	n->spec = sw_new(Pb__NodeSpec);
	pb__node_spec__init(n->spec);
	n->spec->role = role;
	n->manager_cert_signed_ms = role == PB__NODE_ROLE__MANAGER ? SIGNED_AT_MS : 0;
	store_tx_create(tx, PB__KIND__KIND_NODE, n);
	commit(f, tx);
}

static void set_role(struct fixture *f, Pb__NodeRole role, uint64_t raft_id)
{
	struct store_tx *tx = store_tx_new(f->store, ++f->now_ms);
	Pb__Node *n = store_tx_edit(tx, PB__KIND__KIND_NODE, NODE_ID);

	n->spec->role = role;
	n->raft_id = raft_id;
	commit(f, tx);
}

static struct rpc_peer manager_peer(int64_t signed_at_ms)
{
	static struct sw_id_text id;

	id = sw_id_format(NODE_ID);
	return (struct rpc_peer){.role = RPC_ROLE_MANAGER,
				 .node_id = NODE_ID,
				 .name = id.text,
				 .serial = "1",
				 .issued_ms = signed_at_ms};
}

/*
 * A demoted manager is still admitted as a manager while it is in the Raft group, so that its Raft
 * messages are accepted. Once it has left the group, its raft_id is 0.
 */
static void a_demoted_manager_becomes_a_worker_once_it_leaves_the_raft_group(void **state)
{
	struct fixture *f = fixture_new();
	struct rpc_peer peer = manager_peer(SIGNED_AT_MS);
	struct sw_error err;

	(void)state;
	add_cluster(f);
	add_node(f, PB__NODE_ROLE__MANAGER);
	assert_int_equal(ca_admit(f->ca, &peer, &err), 0);
	assert_int_equal(peer.role, RPC_ROLE_MANAGER);
	assert_false(peer.is_unconfirmed_manager);
	set_role(f, PB__NODE_ROLE__WORKER, 3);
	assert_int_equal(ca_admit(f->ca, &peer, &err), 0);
	assert_int_equal(peer.role, RPC_ROLE_MANAGER);
	set_role(f, PB__NODE_ROLE__WORKER, 0);
	assert_int_equal(ca_admit(f->ca, &peer, &err), 0);
	assert_int_equal(peer.role, RPC_ROLE_WORKER);
	fixture_free(f);
}

/*
 * A manager that was down may not know that a peer has been promoted. If the peer presents a
 * manager's certificate, it is admitted as an "unconfirmed" manager: its Raft messages are
 * accepted, but it may not forward calls from operators.
 */
static void the_role_comes_from_the_certificate_if_the_store_is_out_of_date(void **state)
{
	struct fixture *f = fixture_new();
	struct rpc_peer peer = manager_peer(SIGNED_AT_MS);
	struct sw_error err;

	(void)state;
	assert_int_equal(ca_admit(f->ca, &peer, &err), 0);
	assert_int_equal(peer.role, RPC_ROLE_MANAGER);
	assert_true(peer.is_unconfirmed_manager);
	add_cluster(f);
	add_node(f, PB__NODE_ROLE__WORKER);
	peer = manager_peer(SIGNED_AT_MS);
	assert_int_equal(ca_admit(f->ca, &peer, &err), 0);
	assert_int_equal(peer.role, RPC_ROLE_MANAGER);
	assert_true(peer.is_unconfirmed_manager);
	fixture_free(f);
}

static void add_operator(struct fixture *f, uint64_t id, const char *serial)
{
	struct store_tx *tx = store_tx_new(f->store, f->now_ms);
	Pb__Operator *o = sw_new(Pb__Operator);

	pb__operator__init(o);
	o->id = id;
	msg_set_str(&o->name, "joe");
	msg_set_str(&o->serial, serial);
	store_tx_create(tx, PB__KIND__KIND_OPERATOR, o);
	commit(f, tx);
}

static void a_promoted_worker_remains_a_worker_until_it_has_a_new_certificate(void **state)
{
	struct fixture *f = fixture_new();
	struct rpc_peer peer = manager_peer(SIGNED_AT_MS);

	(void)state;
	peer.role = RPC_ROLE_WORKER;
	assert_int_equal(ca_admit(f->ca, &peer, NULL), 0);
	assert_false(peer.is_unconfirmed_manager);
	add_cluster(f);
	add_node(f, PB__NODE_ROLE__MANAGER);
	assert_int_equal(ca_admit(f->ca, &peer, NULL), 0);
	assert_int_equal(peer.role, RPC_ROLE_WORKER);
	fixture_free(f);
}

static void an_operator_that_is_not_in_the_store_is_refused(void **state)
{
	struct fixture *f = fixture_new();
	struct rpc_peer peer = {.role = RPC_ROLE_OPERATOR, .name = "joe", .serial = "1"};
	struct store_tx *tx;
	struct sw_error err;

	(void)state;
	assert_int_equal(ca_admit(f->ca, &peer, &err), SW_EUNAVAIL);
	add_cluster(f);
	assert_int_equal(ca_admit(f->ca, &peer, &err), SW_EAUTH);
	add_operator(f, 1, "1");
	assert_int_equal(ca_admit(f->ca, &peer, &err), 0);
	tx = store_tx_new(f->store, f->now_ms);
	store_tx_remove(tx, PB__KIND__KIND_OPERATOR, 1);
	commit(f, tx);
	assert_int_equal(ca_admit(f->ca, &peer, &err), SW_EAUTH);
	/* A new operator of the same name does not make the old certificate valid again. */
	add_operator(f, 2, "2");
	assert_int_equal(ca_admit(f->ca, &peer, &err), SW_EAUTH);
	fixture_free(f);
}

/* Without revocation, a removed node's certificate would stay valid for weeks. */
static void a_revoked_certificate_is_refused(void **state)
{
	struct fixture *f = fixture_new();
	struct rpc_peer peer = manager_peer(SIGNED_AT_MS);
	struct store_tx *tx;
	Pb__Revocation *r = sw_new(Pb__Revocation);
	struct sw_error err;

	(void)state;
	add_cluster(f);
	add_node(f, PB__NODE_ROLE__MANAGER);
	assert_int_equal(ca_admit(f->ca, &peer, &err), 0);
	tx = store_tx_new(f->store, f->now_ms);
	pb__revocation__init(r);
	r->id = 1;
	msg_set_str(&r->subject, peer.name);
	store_tx_create(tx, PB__KIND__KIND_REVOCATION, r);
	commit(f, tx);
	assert_int_equal(ca_admit(f->ca, &peer, &err), SW_EAUTH);
	peer.role = RPC_ROLE_WORKER;
	assert_int_equal(ca_admit(f->ca, &peer, &err), SW_EAUTH);
	/* Revocations do not apply to peers without a certificate. */
	peer.role = RPC_ROLE_LOCAL;
	assert_int_equal(ca_admit(f->ca, &peer, &err), 0);
	peer.role = RPC_ROLE_NONE;
	assert_int_equal(ca_admit(f->ca, &peer, &err), 0);
	fixture_free(f);
}

static void a_new_cluster_keeps_the_chosen_network_settings(void **state)
{
	struct fixture *f = fixture_new();
	struct store_tx *tx = store_tx_new(f->store, f->now_ms);
	const struct ca_bootstrap bootstrap = {.cluster_id = 1,
					       .node_id = NODE_ID,
					       .ca_cert = "cert",
					       .ca_key = "key",
					       .manager_address = "10.0.0.1:2377",
					       .subnet_size = 26,
					       .vxlan_port = 4790};
	struct sw_rand rand;

	(void)state;
	sw_rand_init(&rand, 1);
	ca_add_initial_objects(tx, &rand, &bootstrap);
	commit(f, tx);
	assert_int_equal(store_cluster(f->store)->subnet_size, 26);
	assert_int_equal(store_cluster(f->store)->vxlan_port, 4790);
	fixture_free(f);
}

static void a_new_cluster_has_its_first_node_and_default_settings(void **state)
{
	struct fixture *f = fixture_new();
	struct store_tx *tx = store_tx_new(f->store, f->now_ms);
	const struct ca_bootstrap bootstrap = {.cluster_id = 1,
					       .node_id = NODE_ID,
					       .raft_id = 3,
					       .ca_cert = "cert",
					       .ca_key = "key",
					       .manager_address = "10.0.0.1:2377",
					       .availability = PB__AVAILABILITY__DRAIN};
	const Pb__Node *n;
	struct sw_rand rand;

	(void)state;
	sw_rand_init(&rand, 1);
	ca_add_initial_objects(tx, &rand, &bootstrap);
	commit(f, tx);
	n = store_node(f->store, NODE_ID);
	assert_int_equal(n->raft_id, 3);
	assert_int_equal(n->spec->role, PB__NODE_ROLE__MANAGER);
	assert_int_equal(n->spec->availability, PB__AVAILABILITY__DRAIN);
	assert_string_equal(n->manager_address, "10.0.0.1:2377");
	assert_int_equal(store_count(f->store, PB__KIND__KIND_JOIN_TOKEN), 2);
	assert_int_equal(store_cluster(f->store)->subnet_size, 20);
	assert_int_equal(store_cluster(f->store)->vxlan_port, 4789);
	assert_string_equal(store_cluster(f->store)->address_pools[0], "10.0.0.0/8");
	fixture_free(f);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_demoted_manager_becomes_a_worker_once_it_leaves_the_raft_group),
		cmocka_unit_test(the_role_comes_from_the_certificate_if_the_store_is_out_of_date),
		cmocka_unit_test(a_promoted_worker_remains_a_worker_until_it_has_a_new_certificate),
		cmocka_unit_test(an_operator_that_is_not_in_the_store_is_refused),
		cmocka_unit_test(a_revoked_certificate_is_refused),
		cmocka_unit_test(a_new_cluster_keeps_the_chosen_network_settings),
		cmocka_unit_test(a_new_cluster_has_its_first_node_and_default_settings),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
