// links: control
/*
 * Tests how an operator changes a node's role or availability, or removes the node. The fixture,
 * struct world, holds a manager's store.
 */
#include "tests/unit/control_fixture.h"

enum { FIRST_MANAGER = 101, SECOND_MANAGER, WORKER };

/* Adds a manager, or a worker if `raft_id` is 0. */
static void add_node(struct world *w, uint64_t id, uint64_t raft_id)
{
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);
	Pb__Node *node = sw_new(Pb__Node);

	pb__node__init(node);
	node->id = id;
	node->raft_id = raft_id;
	node->state = PB__NODE_STATE__NODE_READY;
	node->spec = sw_new(Pb__NodeSpec);
	pb__node_spec__init(node->spec);
	node->spec->role = node->role =
		raft_id != 0 ? PB__NODE_ROLE__MANAGER : PB__NODE_ROLE__WORKER;
	store_tx_create(tx, PB__KIND__KIND_NODE, node);
	commit(w, tx);
	store_tx_free(tx);
}

static int update_node(struct world *w, uint64_t id, Pb__NodeRole role,
		       Pb__Availability availability)
{
	Pb__NodeUpdateRequest r = PB__NODE_UPDATE_REQUEST__INIT;
	Pb__NodeSpec spec = PB__NODE_SPEC__INIT;
	Pb__IdReply reply = PB__ID_REPLY__INIT;
	struct sw_id_text ref = sw_id_format(id);

	spec.role = role;
	spec.availability = availability;
	r.ref = ref.text;
	r.spec = &spec;
	return handle_request(w, ctl_tx_for_node_update, &r, &reply);
}

static int demote(struct world *w, uint64_t id)
{
	return update_node(w, id, PB__NODE_ROLE__WORKER, PB__AVAILABILITY__ACTIVE);
}

static int remove_node(struct world *w, uint64_t id, bool force)
{
	Pb__NodeRemoveRequest r = PB__NODE_REMOVE_REQUEST__INIT;
	Pb__IdReply reply = PB__ID_REPLY__INIT;
	struct sw_id_text ref = sw_id_format(id);

	r.ref = ref.text;
	r.force = force;
	return handle_request(w, ctl_tx_for_node_remove, &r, &reply);
}

static void the_last_manager_cannot_be_demoted(void **state)
{
	struct world *w = world_new();

	(void)state;
	add_node(w, FIRST_MANAGER, 1);
	add_node(w, SECOND_MANAGER, 2);
	add_node(w, WORKER, 0);
	assert_int_equal(demote(w, FIRST_MANAGER), 0);
	assert_int_equal(demote(w, SECOND_MANAGER), SW_EPRECOND);
	assert_non_null(strstr(w->err.msg, "is the last manager"));
	/*
	 * The demoted node can't be promoted again yet, because it still has a manager's
	 * certificate and a Raft vote.
	 */
	assert_int_equal(
		update_node(w, FIRST_MANAGER, PB__NODE_ROLE__MANAGER, PB__AVAILABILITY__ACTIVE),
		SW_EUNAVAIL);
	world_free(w);
}

static void forced_removal_works_for_a_live_worker_but_not_for_a_manager(void **state)
{
	struct world *w = world_new();

	(void)state;
	add_node(w, FIRST_MANAGER, 1);
	add_node(w, WORKER, 0);
	assert_int_equal(remove_node(w, FIRST_MANAGER, /* force */ true), SW_EPRECOND);
	assert_int_equal(remove_node(w, WORKER, /* force */ false), SW_EPRECOND);
	assert_int_equal(remove_node(w, WORKER, /* force */ true), 0);
	assert_null(store_node(w->store, WORKER));
	assert_int_equal(store_count(w->store, PB__KIND__KIND_REVOCATION), 1);
	world_free(w);
}

/*
 * A drain's deadline is measured from the start of the drain, so other changes to the node must not
 * reset the start time.
 */
static void the_start_of_a_drain_is_recorded(void **state)
{
	struct world *w = world_new();
	int64_t drain_start_ms;

	(void)state;
	add_node(w, WORKER, 0);
	assert_int_equal(update_node(w, WORKER, PB__NODE_ROLE__WORKER, PB__AVAILABILITY__DRAIN), 0);
	drain_start_ms = store_node(w->store, WORKER)->availability_changed_ms;
	assert_int_equal(drain_start_ms, w->now_ms);
	assert_int_equal(update_node(w, WORKER, PB__NODE_ROLE__MANAGER, PB__AVAILABILITY__DRAIN),
			 0);
	assert_int_equal(store_node(w->store, WORKER)->availability_changed_ms, drain_start_ms);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_last_manager_cannot_be_demoted),
		cmocka_unit_test(forced_removal_works_for_a_live_worker_but_not_for_a_manager),
		cmocka_unit_test(the_start_of_a_drain_is_recorded),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
