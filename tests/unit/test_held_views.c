// links: dispatch agent_cluster
/*
 * Tests that an agent that moves to another manager is sent only the changes to its network views,
 * and that it ends up with the same views as an agent that is sent everything.
 */
#include "agent/cluster/held_views.h"
#include "base/id.h"
#include "base/str.h"
#include "manager/dispatch/assigner.h"
#include "tests/lib/assignments.h"
#include "tests/unit/assignment_fixture.h"

enum { NODE = 1, N_NODES = 5, FIRST_NETWORK = 201, N_NETWORKS = 2, FIRST_TASK = 1000 };

struct agent {
	struct assigner *manager;
	struct held_views held;
	uint64_t seen_version;
	struct ordered_map items; /* (network, task or node) -> hash of the endpoint or peer */
	size_t n_full_views, n_deltas, n_items; /* received in this session */
};

static struct fixture {
	struct store *store;
	uint64_t index;
	struct assigner *managers[2];
	struct agent agent;
} f;

/* ---- the agent ---- */

static void put_item(struct agent *a, uint64_t network_id, uint64_t id, const ProtobufCMessage *m)
{
	sw_autofree uint8_t *bytes = NULL;
	size_t n = msg_pack(m, &bytes);

	ordered_map_set(&a->items, ordered_map_pair_key(network_id, id),
			(void *)(uintptr_t)(sw_hash(bytes, n) | 1));
	a->n_items++;
}

static void forget_network(struct agent *a, uint64_t network_id)
{
	struct ordered_map_iter it = ordered_map_seek(&a->items, ordered_map_id_key(network_id));

	while (ordered_map_next_with_prefix(&it, network_id) != NULL) {
		ordered_map_remove(&a->items, it.key);
		it = ordered_map_seek(&a->items, it.key);
	}
}

static void apply_view(struct agent *a, const Pb__NetworkView *v)
{
	uint64_t id = v->network_id;

	a->n_full_views += v->snapshot;
	a->n_deltas += !v->snapshot;
	if (v->snapshot)
		forget_network(a, id);
	for (size_t i = 0; i < v->n_endpoints; i++)
		put_item(a, id, v->endpoints[i]->task_id, &v->endpoints[i]->base);
	for (size_t i = 0; i < v->n_peers; i++)
		put_item(a, id, v->peers[i]->node_id, &v->peers[i]->base);
	for (size_t i = 0; i < v->n_removed_endpoints; i++)
		ordered_map_remove(&a->items, ordered_map_pair_key(id, v->removed_endpoints[i]));
	for (size_t i = 0; i < v->n_removed_peers; i++)
		ordered_map_remove(&a->items, ordered_map_pair_key(id, v->removed_peers[i]));
}

static bool receive(struct agent *a)
{
	sw_automsg Pb__Assignments *m = assigner_next_message(a->manager, NODE);

	if (m == NULL)
		return false;
	a->seen_version = m->version;
	held_views_update(&a->held, m);
	for (size_t i = 0; i < m->n_networks; i++)
		apply_view(a, m->networks[i]);
	return true;
}

static void receive_all(struct agent *a)
{
	for (int n = 0; receive(a); n++)
		assert_in_range(n, 0, 10);
}

static void attach(struct agent *a, struct assigner *manager)
{
	sw_automsg Pb__HeldViews *held = held_views_describe(&a->held);

	if (a->manager != NULL)
		assigner_detach(a->manager, NODE);
	a->manager = manager;
	a->n_full_views = a->n_deltas = a->n_items = 0;
	assigner_attach(manager, NODE, a->seen_version);
	assigner_resume_views(manager, NODE, held);
}

static void agent_fini(struct agent *a)
{
	held_views_clear(&a->held);
	ordered_map_fini(&a->items);
}

static void expect_views_of_a_new_agent(void)
{
	struct agent fresh = {0};
	struct ordered_map_iter it;

	attach(&fresh, assigner_new(f.store));
	receive_all(&fresh);
	assert_int_equal(ordered_map_count(&f.agent.items), ordered_map_count(&fresh.items));
	it = ordered_map_begin(&fresh.items);
	for (void *hash; (hash = ordered_map_next(&it)) != NULL;)
		assert_ptr_equal(ordered_map_get(&f.agent.items, it.key), hash);
	assigner_free(fresh.manager);
	agent_fini(&fresh);
}

/* The agent has three views: those of the two networks, and the ingress network's. */
static void move_and_expect_full_views(size_t n)
{
	attach(&f.agent, f.managers[f.agent.manager == f.managers[0]]);
	receive_all(&f.agent);
	assert_int_equal(f.agent.n_full_views, n);
	assert_int_equal(f.agent.n_deltas, N_NETWORKS + 1 - n);
	expect_views_of_a_new_agent();
}

/* ---- the cluster ---- */

static void join_network(Pb__Task *t, uint64_t network_id)
{
	Pb__TaskNetwork *attachment = msg_new(&pb__task_network__descriptor);

	attachment->network_id = network_id;
	attachment->address = (uint32_t)t->id;
	msg_add(&t->networks, &t->n_networks, attachment);
}

/* Adds the `n` tasks from `first` on, or removes those that exist. */
static void toggle_tasks(uint64_t first, uint64_t n, uint64_t network_id)
{
	struct store_tx *tx = store_tx_new(f.store, 1);

	for (uint64_t id = first; id < first + n; id++) {
		Pb__Task *t;

		if (store_task(f.store, id) != NULL) {
			store_tx_remove(tx, PB__KIND__KIND_TASK, id);
			continue;
		}
		t = msg_new(&pb__task__descriptor);
		t->id = id;
		t->service_id = SERVICE_ID;
		t->revision_id = REVISION_ID;
		t->node_id = NODE + 1 + id % (N_NODES - 1);
		t->state = t->desired = PB__TASK_STATE__TASK_RUNNING;
		join_network(t, network_id);
		store_tx_create(tx, PB__KIND__KIND_TASK, t);
	}
	commit_to_store(f.store, &f.index, tx);
}

static void toggle_node_state(uint64_t id)
{
	struct store_tx *tx = store_tx_new(f.store, 1);
	Pb__Node *n = store_tx_edit(tx, PB__KIND__KIND_NODE, id);

	n->state = n->state == PB__NODE_STATE__NODE_DOWN ? PB__NODE_STATE__NODE_READY
							 : PB__NODE_STATE__NODE_DOWN;
	commit_to_store(f.store, &f.index, tx);
}

static void restart_idle_manager(void)
{
	struct assigner **idle = &f.managers[f.agent.manager == f.managers[0]];

	assigner_free(*idle);
	*idle = assigner_new(f.store);
}

static int setup(void **state)
{
	Pb__PortConfig *port = msg_new(&pb__port_config__descriptor);
	struct store_tx *tx;
	Pb__Service *service;

	(void)state;
	f = (struct fixture){.store = store_new()};
	f.managers[0] = assigner_new(f.store);
	f.managers[1] = assigner_new(f.store);
	tx = store_tx_new(f.store, 1);
	add_service_and_task(tx, NODE);
	service = store_tx_edit(tx, PB__KIND__KIND_SERVICE, SERVICE_ID);
	port->mode = PB__PUBLISH_MODE__PUBLISH_INGRESS;
	msg_add(&service->ports, &service->n_ports, port);
	for (uint64_t id = NODE; id < NODE + N_NODES; id++) {
		Pb__Node *n = msg_new(&pb__node__descriptor);

		n->id = id;
		n->description = msg_new(&pb__node_description__descriptor);
		n->description->address = sw_asprintf("10.0.0.%d", (int)id);
		store_tx_create(tx, PB__KIND__KIND_NODE, n);
	}
	for (uint64_t id = FIRST_NETWORK; id < FIRST_NETWORK + N_NETWORKS; id++) {
		Pb__Network *n = msg_new(&pb__network__descriptor);

		n->id = id;
		n->spec = msg_new(&pb__network_spec__descriptor);
		n->spec->name = sw_asprintf("net%d", (int)id);
		store_tx_create(tx, PB__KIND__KIND_NETWORK, n);
		join_network(store_tx_edit(tx, PB__KIND__KIND_TASK, TASK_ID), id);
	}
	commit_to_store(f.store, &f.index, tx);
	attach(&f.agent, f.managers[0]);
	receive_all(&f.agent);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	agent_fini(&f.agent);
	assigner_free(f.managers[0]);
	assigner_free(f.managers[1]);
	store_free(f.store);
	return 0;
}

/* ---- the tests ---- */

static void unchanged_views_are_not_sent_but_must_be_acknowledged(void **state)
{
	(void)state;
	move_and_expect_full_views(0);
	assert_int_equal(f.agent.n_items, 0);
	assert_int_equal(assigner_acked_index(f.agent.manager, NODE), 0);
}

static void only_missed_changes_are_sent(void **state)
{
	(void)state;
	toggle_tasks(FIRST_TASK, 1000, FIRST_NETWORK);
	receive_all(&f.agent);
	toggle_tasks(FIRST_TASK, 1, FIRST_NETWORK);
	toggle_node_state(NODE + 1);
	move_and_expect_full_views(0);
	assert_int_equal(f.agent.n_items,
			 2); /* the node, in one network and in the ingress network */
}

static void a_view_whose_changes_are_forgotten_is_sent_whole(void **state)
{
	(void)state;
	toggle_tasks(FIRST_TASK, 1000, FIRST_NETWORK);
	move_and_expect_full_views(1);
}

static void a_manager_knows_no_changes_from_before_its_start(void **state)
{
	(void)state;
	toggle_node_state(NODE + 1);
	restart_idle_manager();
	move_and_expect_full_views(3);
}

static void an_old_view_is_resumed_if_a_later_message_has_vouched_for_it(void **state)
{
	(void)state;
	toggle_node_state(NODE + 1);
	restart_idle_manager();
	receive_all(&f.agent); /* only the ingress network has changed */
	move_and_expect_full_views(0);
}

static void a_change_that_did_not_fit_into_the_last_message_is_not_lost(void **state)
{
	(void)state;
	toggle_tasks(FIRST_TASK, 1, FIRST_NETWORK + 1);
	toggle_tasks(FIRST_TASK + 1, 5000, FIRST_NETWORK);
	assert_true(receive(&f.agent));
	assert_false(ordered_map_has(&f.agent.items,
				     ordered_map_pair_key(FIRST_NETWORK + 1, FIRST_TASK)));
	move_and_expect_full_views(1);
}

static void a_change_that_only_new_sessions_get_prevents_resuming(void **state)
{
	struct store_tx *tx = store_tx_new(f.store, 1);
	Pb__Node *n = store_tx_edit(tx, PB__KIND__KIND_NODE, NODE + 1);

	(void)state;
	n->description->wireguard_port = 1234;
	commit_to_store(f.store, &f.index, tx);
	move_and_expect_full_views(3);
}

static void views_from_another_release_are_sent_whole(void **state)
{
	(void)state;
	f.agent.held.format--;
	move_and_expect_full_views(3);
	f.agent.held.version = 0; /* as from a manager that does not know the field */
	move_and_expect_full_views(3);
}

static void random_changes_and_moves_lose_nothing(void **state)
{
	struct sw_rand rand;
	size_t n_deltas = 0, n_full_views = 0;

	(void)state;
	sw_rand_init(&rand, 1);
	for (int move = 0; move < 300; move++) {
		for (uint64_t n = sw_rand_below(&rand, 8); n > 0; n--) {
			toggle_tasks(FIRST_TASK + sw_rand_below(&rand, 100),
				     sw_rand_below(&rand, 150),
				     FIRST_NETWORK + sw_rand_below(&rand, N_NETWORKS));
			toggle_node_state(NODE + sw_rand_below(&rand, N_NODES));
			if (sw_rand_below(&rand, 4) == 0)
				receive(&f.agent);
			if (sw_rand_below(&rand, 50) == 0)
				restart_idle_manager();
		}
		attach(&f.agent, f.managers[sw_rand_below(&rand, 2)]);
		receive_all(&f.agent);
		expect_views_of_a_new_agent();
		n_deltas += f.agent.n_deltas;
		n_full_views += f.agent.n_full_views;
	}
	assert_true(n_deltas > 100 && n_full_views > 20); /* both cases have been tested */
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(unchanged_views_are_not_sent_but_must_be_acknowledged),
		TEST(only_missed_changes_are_sent),
		TEST(a_view_whose_changes_are_forgotten_is_sent_whole),
		TEST(a_manager_knows_no_changes_from_before_its_start),
		TEST(an_old_view_is_resumed_if_a_later_message_has_vouched_for_it),
		TEST(a_change_that_did_not_fit_into_the_last_message_is_not_lost),
		TEST(a_change_that_only_new_sessions_get_prevents_resuming),
		TEST(views_from_another_release_are_sent_whole),
		TEST(random_changes_and_moves_lose_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
