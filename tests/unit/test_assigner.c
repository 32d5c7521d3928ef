// links: dispatch
/*
 * Tests the assignments that a manager sends to an agent during its session: tasks, registry
 * credentials and views. A view is what a node needs to know about a network. An agent must never
 * be sent state that is older than what it already has. It must get only the credentials it needs.
 *
 * assigner_attach starts a session. Its last argument is the Raft index of the newest state that
 * the agent has seen.
 */
#include "manager/dispatch/assigner.h"
#include "tests/lib/assignments.h"
#include "tests/unit/assignment_fixture.h"

#include <stdlib.h>

/* PULLING_NODE runs the fixture's task, so it needs the credentials to pull the task's image. */
enum { PULLING_NODE = 1, OTHER_NODE, THIRD_NODE };
enum { SECOND_TASK = 3, NETWORK = 201, SECOND_NETWORK }; /* IDs */
enum { TASK_STATE_STEP = 64 }; /* the difference between the values of successive task states */

struct fixture {
	struct store *store;
	struct assigner *assigner;
	uint64_t index; /* the Raft index of the last commit */
};

static void commit(struct fixture *f, struct store_tx *tx)
{
	commit_to_store(f->store, &f->index, tx);
}

static int setup(void **state)
{
	struct fixture *f = sw_new(struct fixture);
	struct store_tx *tx;

	f->store = store_new();
	f->assigner = assigner_new(f->store);
	tx = store_tx_new(f->store, 1);
	add_service_and_task(tx, PULLING_NODE);
	commit(f, tx);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	assigner_free(f->assigner);
	store_free(f->store);
	free(f);
	return 0;
}

static void log_in_to_registry(struct fixture *f, const char *auth)
{
	set_registry_auth(f->store, &f->index, auth);
}

#define NO_MESSAGE            "-"
#define NO_CREDENTIALS        "" /* a message without credentials */
#define CREDENTIALS_WITHDRAWN "?"

/*
 * Checks the credentials in the node's next message. `auth` is either the expected credentials or
 * one of the special values above.
 */
static void expect_sent(struct fixture *f, uint64_t node_id, const char *auth)
{
	Pb__Assignments *m = assigner_next_message(f->assigner, node_id);

	if (m == NULL) {
		assert_string_equal(auth, NO_MESSAGE);
		return;
	}
	if (m->n_registries == 0)
		assert_string_equal(auth, NO_CREDENTIALS);
	else
		assert_string_equal(auth, m->registries[0]->spec != NULL
						  ? m->registries[0]->spec->auth
						  : CREDENTIALS_WITHDRAWN);
	msg_free(&m->base);
}

static void an_agent_that_is_ahead_of_its_manager_waits(void **state)
{
	struct fixture *f = *state;

	assigner_attach(f->assigner, PULLING_NODE, f->index + 2);
	assert_true(assigner_is_waiting_to_catch_up(f->assigner, PULLING_NODE));
	expect_sent(f, PULLING_NODE, NO_MESSAGE);
	log_in_to_registry(f, "one");
	assert_true(assigner_is_waiting_to_catch_up(f->assigner, PULLING_NODE));
	expect_sent(f, PULLING_NODE, NO_MESSAGE);
	log_in_to_registry(f, "two");
	assert_false(assigner_is_waiting_to_catch_up(f->assigner, PULLING_NODE));
	expect_sent(f, PULLING_NODE, "two");
}

/*
 * An agent that has just started does not know which Raft index it last saw. Its manager must
 * therefore ask the leader for the current index, and catch up to that index before sending
 * anything.
 */
static void an_agent_without_state_waits_for_the_leader(void **state)
{
	struct fixture *f = *state;

	assigner_attach(f->assigner, PULLING_NODE, ASSIGNER_INDEX_UNKNOWN);
	expect_sent(f, PULLING_NODE, NO_MESSAGE);
	assigner_set_leader_raft_index(f->assigner, PULLING_NODE, f->index + 1);
	assert_true(assigner_is_waiting_to_catch_up(f->assigner, PULLING_NODE));
	expect_sent(f, PULLING_NODE, NO_MESSAGE);
	log_in_to_registry(f, "one");
	expect_sent(f, PULLING_NODE, "one");

	/* A second answer from the leader changes nothing. */
	assigner_set_leader_raft_index(f->assigner, PULLING_NODE, f->index + 5);
	log_in_to_registry(f, "two");
	expect_sent(f, PULLING_NODE, "two");
}

static void an_agent_that_is_not_ahead_is_served_at_once(void **state)
{
	struct fixture *f = *state;

	assigner_attach(f->assigner, PULLING_NODE, f->index);
	assert_false(assigner_is_waiting_to_catch_up(f->assigner, PULLING_NODE));
	expect_sent(f, PULLING_NODE, NO_CREDENTIALS);
}

static void credentials_are_sent_only_to_nodes_that_pull_the_image(void **state)
{
	struct fixture *f = *state;

	log_in_to_registry(f, "one");
	assigner_attach(f->assigner, PULLING_NODE, 0);
	assigner_attach(f->assigner, OTHER_NODE, 0);
	expect_sent(f, PULLING_NODE, "one");
	expect_sent(f, OTHER_NODE, NO_CREDENTIALS);
	log_in_to_registry(f, "two");
	expect_sent(f, PULLING_NODE, "two");
	expect_sent(f, OTHER_NODE, NO_MESSAGE);
}

static void add_login(struct fixture *f, uint64_t id, const char *name, const char *auth)
{
	struct store_tx *tx = store_tx_new(f->store, 1);
	Pb__RegistrySpec spec = PB__REGISTRY_SPEC__INIT;
	Pb__Registry r = PB__REGISTRY__INIT;

	spec.name = (char *)name;
	spec.auth = (char *)auth;
	r.id = id;
	r.spec = &spec;
	store_tx_create(tx, PB__KIND__KIND_REGISTRY, msg_clone(&r.base));
	commit(f, tx);
}

static void a_node_gets_no_login_of_another_repository(void **state)
{
	struct fixture *f = *state;

	add_login(f, REGISTRY_ID, "reg:5000/other", "other");
	assigner_attach(f->assigner, PULLING_NODE, 0);
	expect_sent(f, PULLING_NODE, NO_CREDENTIALS);
	add_login(f, REGISTRY_ID + 1, "reg:5000/app/sub", "sub");
	expect_sent(f, PULLING_NODE, NO_MESSAGE);
	add_login(f, REGISTRY_ID + 2, "reg:5000/app", "own");
	expect_sent(f, PULLING_NODE, "own");
}

static void unneeded_credentials_are_withdrawn(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx;

	log_in_to_registry(f, "one");
	assigner_attach(f->assigner, PULLING_NODE, 0);
	expect_sent(f, PULLING_NODE, "one");
	tx = store_tx_new(f->store, 1);
	store_tx_remove(tx, PB__KIND__KIND_REGISTRY, REGISTRY_ID);
	commit(f, tx);
	expect_sent(f, PULLING_NODE, CREDENTIALS_WITHDRAWN);
	expect_sent(f, PULLING_NODE, NO_MESSAGE);
}

/*
 * A revision is a version of a service's task spec. If a task has already ended when an agent first
 * hears of it, the agent does not store the task's revision. The revision must therefore be sent
 * with the next task that uses it.
 */
static void no_revision_is_sent_for_an_ended_task(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx = store_tx_new(f->store, 1);
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, TASK_ID);
	Pb__Assignments *m;

	t->state = PB__TASK_STATE__TASK_FAILED;
	t->desired = PB__TASK_STATE__TASK_SHUTDOWN;
	commit(f, tx);
	assigner_attach(f->assigner, PULLING_NODE, 0);
	m = assigner_next_message(f->assigner, PULLING_NODE);
	assert_int_equal(m->n_tasks, 1); /* so that the agent keeps the task's container */
	assert_int_equal(m->n_revisions, 0);
	msg_free(&m->base);

	tx = store_tx_new(f->store, 1);
	t = msg_clone_of(Pb__Task, store_task(f->store, TASK_ID));
	t->id = SECOND_TASK;
	t->state = PB__TASK_STATE__TASK_ASSIGNED;
	t->desired = PB__TASK_STATE__TASK_RUNNING;
	store_tx_create(tx, PB__KIND__KIND_TASK, t);
	commit(f, tx);
	m = assigner_next_message(f->assigner, PULLING_NODE);
	assert_int_equal(m->n_revisions, 1);
	msg_free(&m->base);

	/* Removing the first task withdraws nothing that the second one needs. */
	tx = store_tx_new(f->store, 1);
	store_tx_remove(tx, PB__KIND__KIND_TASK, TASK_ID);
	commit(f, tx);
	m = assigner_next_message(f->assigner, PULLING_NODE);
	assert_int_equal(m->n_removed_tasks, 1);
	msg_free(&m->base);
	log_in_to_registry(f, "one");
	expect_sent(f, PULLING_NODE, "one");
}

/*
 * A node's only task on a network ends. Before the agent is told, the node gets a new task on the
 * same network.
 */
static void a_network_that_is_still_used_is_not_removed(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx = store_tx_new(f->store, 1);
	Pb__Network *n = sw_new(Pb__Network);
	Pb__TaskNetwork *attachment = sw_new(Pb__TaskNetwork);
	Pb__Assignments *m;
	Pb__Task *t;

	pb__network__init(n);
	n->id = NETWORK;
	n->prefix_len = 24;
	n->spec = sw_new(Pb__NetworkSpec);
	pb__network_spec__init(n->spec);
	store_tx_create(tx, PB__KIND__KIND_NETWORK, n);
	pb__task_network__init(attachment);
	attachment->network_id = NETWORK;
	t = store_tx_edit(tx, PB__KIND__KIND_TASK, TASK_ID);
	msg_add(&t->networks, &t->n_networks, attachment);
	commit(f, tx);
	assigner_attach(f->assigner, PULLING_NODE, 0);
	expect_sent(f, PULLING_NODE, NO_CREDENTIALS);

	tx = store_tx_new(f->store, 1);
	t = msg_clone_of(Pb__Task, store_task(f->store, TASK_ID));
	t->id = SECOND_TASK;
	((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, TASK_ID))->state =
		PB__TASK_STATE__TASK_FAILED;
	commit(f, tx);
	tx = store_tx_new(f->store, 1);
	store_tx_create(tx, PB__KIND__KIND_TASK, t);
	commit(f, tx);
	m = assigner_next_message(f->assigner, PULLING_NODE);
	assert_int_equal(m->n_networks, 1);
	assert_int_equal(m->n_removed_networks, 0);
	msg_free(&m->base);
}

/* If an agent's status reports were echoed back, each starting task would be sent several times. */
static void an_agent_is_not_sent_its_own_status_reports(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx;
	Pb__Assignments *m;

	assigner_attach(f->assigner, PULLING_NODE, 0);
	expect_sent(f, PULLING_NODE, NO_CREDENTIALS);
	for (int task_state = PB__TASK_STATE__TASK_PREPARING;
	     task_state <= PB__TASK_STATE__TASK_RUNNING; task_state += TASK_STATE_STEP) {
		tx = store_tx_new(f->store, 1);
		((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, TASK_ID))->state = task_state;
		commit(f, tx);
		expect_sent(f, PULLING_NODE, NO_MESSAGE);
	}
	tx = store_tx_new(f->store, 1);
	((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, TASK_ID))->desired =
		PB__TASK_STATE__TASK_SHUTDOWN;
	commit(f, tx);
	/*
	 * The agent is not told to stop the task until `may_stop` is set. The leader sets that flag
	 * once all nodes have stopped routing new connections to the task.
	 */
	expect_sent(f, PULLING_NODE, NO_MESSAGE);
	tx = store_tx_new(f->store, 1);
	((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, TASK_ID))->may_stop = true;
	commit(f, tx);
	m = assigner_next_message(f->assigner, PULLING_NODE);
	assert_int_equal(m->n_tasks, 1);
	assert_int_equal(m->tasks[0]->task->desired, PB__TASK_STATE__TASK_SHUTDOWN);
	msg_free(&m->base);
}

static void count_wakeup(void *arg, uint64_t node_id)
{
	assert_int_equal(node_id, PULLING_NODE);
	++*(unsigned *)arg;
}

static void a_session_is_not_woken_again_until_all_its_messages_are_sent(void **state)
{
	struct fixture *f = *state;
	unsigned n_wakeups = 0;

	assigner_set_wake_callback(f->assigner, count_wakeup, &n_wakeups);
	assigner_attach(f->assigner, PULLING_NODE, 0);
	expect_sent(f, PULLING_NODE, NO_CREDENTIALS);
	log_in_to_registry(f, "one");
	expect_sent(f, PULLING_NODE, "one");
	assert_int_equal(n_wakeups, 1);
	expect_sent(f, PULLING_NODE, NO_MESSAGE);
	log_in_to_registry(f, "two");
	assert_int_equal(n_wakeups, 2);
}

static void a_node_without_a_session_is_ignored(void **state)
{
	struct fixture *f = *state;

	assigner_set_leader_raft_index(f->assigner, PULLING_NODE, f->index);
	assigner_ack_network_view(f->assigner, PULLING_NODE, PB__NETWORK_ID__NETWORK_INGRESS,
				  f->index);
	assert_false(assigner_is_waiting_to_catch_up(f->assigner, PULLING_NODE));
	assert_int_equal(assigner_acked_index(f->assigner, PULLING_NODE), 0);
	expect_sent(f, PULLING_NODE, NO_MESSAGE);
}

static void add_node(struct store_tx *tx, uint64_t id, Pb__NodeState state)
{
	Pb__Node *n = sw_new(Pb__Node);

	pb__node__init(n);
	n->id = id;
	n->state = state;
	n->spec = sw_new(Pb__NodeSpec);
	pb__node_spec__init(n->spec);
	n->description = sw_new(Pb__NodeDescription);
	pb__node_description__init(n->description);
	msg_set_str(&n->description->address, "10.0.0.1");
	store_tx_create(tx, PB__KIND__KIND_NODE, n);
}

/* Publishes a port, so that every node receives the addresses of all nodes. */
static void publish_port(struct store_tx *tx)
{
	Pb__Service *s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, SERVICE_ID);
	Pb__PortConfig *p = sw_new(Pb__PortConfig);

	pb__port_config__init(p);
	p->mode = PB__PUBLISH_MODE__PUBLISH_INGRESS;
	msg_add(&s->ports, &s->n_ports, p);
}

/*
 * Checks that OTHER_NODE's next message announces exactly one peer and removes `n_removed` peers.
 * Returns the node ID of the announced peer.
 */
static uint64_t expect_single_peer(struct fixture *f, size_t n_removed)
{
	Pb__Assignments *m = assigner_next_message(f->assigner, OTHER_NODE);
	uint64_t id;

	assert_non_null(m);
	assert_int_equal(m->n_networks, 1);
	assert_int_equal(m->networks[0]->n_peers, 1);
	assert_int_equal(m->networks[0]->n_removed_peers, n_removed);
	id = m->networks[0]->peers[0]->node_id;
	msg_free(&m->base);
	return id;
}

/*
 * After a host is reinstalled, two nodes have the same address. Only the node that is up is
 * announced as a peer.
 */
static void only_one_node_is_announced_for_an_address(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx = store_tx_new(f->store, 1);

	add_node(tx, PULLING_NODE, PB__NODE_STATE__NODE_READY);
	add_node(tx, THIRD_NODE, PB__NODE_STATE__NODE_DOWN);
	publish_port(tx);
	commit(f, tx);
	assigner_attach(f->assigner, OTHER_NODE, 1);
	assert_int_equal(expect_single_peer(f, 1), PULLING_NODE);
	tx = store_tx_new(f->store, 2);
	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, PULLING_NODE))->state =
		PB__NODE_STATE__NODE_DOWN;
	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, THIRD_NODE))->state =
		PB__NODE_STATE__NODE_READY;
	commit(f, tx);
	assert_int_equal(expect_single_peer(f, 1), THIRD_NODE);
}

static void set_node_address(struct fixture *f, uint64_t id, const char *address)
{
	struct store_tx *tx = store_tx_new(f->store, 1);
	Pb__Node *n = store_tx_edit(tx, PB__KIND__KIND_NODE, id);

	msg_set_str(&n->description->address, address);
	commit(f, tx);
}

/*
 * Adds PULLING_NODE and THIRD_NODE; only the first has a task. Then starts a session for
 * OTHER_NODE, which receives and acknowledges a view that lists both nodes as peers.
 */
static void add_two_nodes(struct fixture *f)
{
	struct store_tx *tx = store_tx_new(f->store, 1);
	Pb__Assignments *m;

	add_node(tx, PULLING_NODE, PB__NODE_STATE__NODE_READY);
	add_node(tx, THIRD_NODE, PB__NODE_STATE__NODE_READY);
	publish_port(tx);
	commit(f, tx);
	set_node_address(f, THIRD_NODE, "10.0.0.3");
	assigner_attach(f->assigner, OTHER_NODE, 1);
	m = assigner_next_message(f->assigner, OTHER_NODE);
	assert_int_equal(m->networks[0]->n_peers, 2);
	msg_free(&m->base);
	assigner_ack_network_view(f->assigner, OTHER_NODE, PB__NETWORK_ID__NETWORK_INGRESS,
				  f->index);
}

/* Any node may soon run a task of a published service, or forward connections to such a task. */
static void all_nodes_learn_the_new_address_of_a_node(void **state)
{
	struct fixture *f = *state;

	add_two_nodes(f);
	set_node_address(f, THIRD_NODE, "10.0.0.4");
	assert_int_equal(expect_single_peer(f, 0), THIRD_NODE);
}

static void views_are_built_from_existing_and_restored_state(void **state)
{
	struct fixture *f = *state;
	struct store_snapshot *snapshot;
	struct store_tx *tx = store_tx_new(f->store, 1);
	uint8_t data[4096];
	size_t data_len;

	add_node(tx, PULLING_NODE, PB__NODE_STATE__NODE_READY);
	publish_port(tx);
	commit(f, tx);
	assigner_free(f->assigner);
	f->assigner = assigner_new(f->store);
	assigner_attach(f->assigner, OTHER_NODE, 0);
	assert_int_equal(expect_single_peer(f, 0), PULLING_NODE);

	snapshot = store_snapshot_begin(f->store);
	data_len = store_snapshot_read(snapshot, data, sizeof data);
	store_snapshot_end(snapshot);
	assigner_free(f->assigner);
	store_free(f->store);
	f->store = store_new();
	f->assigner = assigner_new(f->store);
	assigner_attach(f->assigner, OTHER_NODE, 0);
	assert_int_equal(store_restore(f->store, data, data_len, NULL), 0);
	assert_int_equal(expect_single_peer(f, 0), PULLING_NODE);
}

static void ended_tasks_are_left_out_of_a_rebuilt_view(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx = store_tx_new(f->store, 1);
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, TASK_ID);
	Pb__TaskNetwork *attachment = msg_new(&pb__task_network__descriptor);
	sw_automsg Pb__Assignments *m = NULL;

	attachment->network_id = NETWORK;
	msg_add(&t->networks, &t->n_networks, attachment);
	t = msg_clone_of(Pb__Task, t);
	t->id = SECOND_TASK;
	t->state = PB__TASK_STATE__TASK_FAILED;
	store_tx_create(tx, PB__KIND__KIND_TASK, t);
	commit(f, tx);
	assigner_free(f->assigner);
	f->assigner = assigner_new(f->store);
	assigner_attach(f->assigner, PULLING_NODE, 0);
	m = assigner_next_message(f->assigner, PULLING_NODE);
	assert_int_equal(m->networks[0]->n_endpoints, 1);
	assert_int_equal(m->networks[0]->endpoints[0]->task_id, TASK_ID);
}

/*
 * THIRD_NODE claims to have PULLING_NODE's address, but writes it in unusual ways. The leader
 * compares addresses as text and would miss the duplicate, so the assigner must not pass such an
 * address on.
 */
static void a_noncanonical_address_is_not_announced(void **state)
{
	static const char *const spellings[] = {"010.0.0.1", " 10.0.0.1", "10.0.0.+1"};
	struct fixture *f = *state;

	add_two_nodes(f);
	for (size_t i = 0; i < SW_COUNT(spellings); i++) {
		Pb__Assignments *m;

		set_node_address(f, THIRD_NODE, spellings[i]);
		m = assigner_next_message(f->assigner, OTHER_NODE);
		assert_int_equal(m->networks[0]->n_peers, 1);
		assert_int_equal(m->networks[0]->peers[0]->address, 0);
		msg_free(&m->base);
	}
}

/*
 * The acked index is the Raft index up to which a node has acknowledged its views. The leader uses
 * this index to decide when a task may stop, and when a task counts as reachable.
 */
static void the_acked_index_advances_only_when_the_agent_acknowledges(void **state)
{
	struct fixture *f = *state;
	uint64_t index_before;

	add_two_nodes(f);
	assert_int_equal(assigner_acked_index(f->assigner, OTHER_NODE), f->index);
	index_before = f->index;
	set_node_address(f, THIRD_NODE, "10.0.0.4");
	assert_int_equal(assigner_acked_index(f->assigner, OTHER_NODE), index_before);
	expect_single_peer(f, 0);
	assert_int_equal(assigner_acked_index(f->assigner, OTHER_NODE), index_before);
	assigner_ack_network_view(f->assigner, OTHER_NODE, PB__NETWORK_ID__NETWORK_INGRESS,
				  f->index);
	assert_int_equal(assigner_acked_index(f->assigner, OTHER_NODE), f->index);
}

static void a_late_acknowledgment_changes_nothing(void **state)
{
	struct fixture *f = *state;

	add_two_nodes(f);
	assigner_ack_network_view(f->assigner, OTHER_NODE, PB__NETWORK_ID__NETWORK_INGRESS,
				  f->index - 1);
	assert_int_equal(assigner_acked_index(f->assigner, OTHER_NODE), f->index);
}

static void large_networks_are_sent_in_separate_messages(void **state)
{
	struct fixture *f = *state;
	struct store_tx *tx = store_tx_new(f->store, 1);

	for (uint32_t i = 0; i < 5000; i++) {
		Pb__Task *t = msg_clone_of(Pb__Task, store_task(f->store, TASK_ID));

		t->id = 1000 + i;
		t->node_id = i == 0 ? OTHER_NODE : PULLING_NODE;
		t->state = PB__TASK_STATE__TASK_RUNNING;
		for (uint64_t id = NETWORK; id <= (i == 0 ? SECOND_NETWORK : NETWORK); id++) {
			Pb__TaskNetwork *attachment = msg_new(&pb__task_network__descriptor);

			attachment->network_id = id;
			attachment->address = 0x0a000002 + i;
			msg_add(&t->networks, &t->n_networks, attachment);
		}
		store_tx_create(tx, PB__KIND__KIND_TASK, t);
	}
	commit(f, tx);
	assigner_attach(f->assigner, OTHER_NODE, 0);
	for (uint64_t id = NETWORK; id <= SECOND_NETWORK; id++) {
		sw_automsg Pb__Assignments *m = assigner_next_message(f->assigner, OTHER_NODE);

		assert_non_null(m);
		assert_int_equal(m->n_networks, 1);
		assert_int_equal(m->networks[0]->network_id, id);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(large_networks_are_sent_in_separate_messages, setup,
						teardown),
		cmocka_unit_test_setup_teardown(an_agent_that_is_ahead_of_its_manager_waits, setup,
						teardown),
		cmocka_unit_test_setup_teardown(an_agent_without_state_waits_for_the_leader, setup,
						teardown),
		cmocka_unit_test_setup_teardown(an_agent_that_is_not_ahead_is_served_at_once, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			credentials_are_sent_only_to_nodes_that_pull_the_image, setup, teardown),
		cmocka_unit_test_setup_teardown(a_node_gets_no_login_of_another_repository, setup,
						teardown),
		cmocka_unit_test_setup_teardown(unneeded_credentials_are_withdrawn, setup,
						teardown),
		cmocka_unit_test_setup_teardown(no_revision_is_sent_for_an_ended_task, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_network_that_is_still_used_is_not_removed, setup,
						teardown),
		cmocka_unit_test_setup_teardown(an_agent_is_not_sent_its_own_status_reports, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			a_session_is_not_woken_again_until_all_its_messages_are_sent, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_node_without_a_session_is_ignored, setup,
						teardown),
		cmocka_unit_test_setup_teardown(only_one_node_is_announced_for_an_address, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_noncanonical_address_is_not_announced, setup,
						teardown),
		cmocka_unit_test_setup_teardown(all_nodes_learn_the_new_address_of_a_node, setup,
						teardown),
		cmocka_unit_test_setup_teardown(views_are_built_from_existing_and_restored_state,
						setup, teardown),
		cmocka_unit_test_setup_teardown(ended_tasks_are_left_out_of_a_rebuilt_view, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			the_acked_index_advances_only_when_the_agent_acknowledges, setup, teardown),
		cmocka_unit_test_setup_teardown(a_late_acknowledgment_changes_nothing, setup,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
