// links: dispatch
/*
 * The assignments that a manager sends to an agent. They must never contain state older than the
 * agent's, or credentials that the agent does not need.
 */
#include "manager/dispatch/assign.h"
#include "tests/unit/assignment_world.h"

#include <stdlib.h>

enum { PULLER = 1, OTHER, NEXT }; /* node IDs; NEXT also serves as a task ID */

struct world {
	struct store *store;
	struct assign *assign;
	uint64_t index;
};

static void commit(struct world *w, struct store_tx *tx)
{
	commit_to(w->store, &w->index, tx);
}

static int setup(void **state)
{
	struct world *w = sw_new(struct world);
	struct store_tx *tx;

	w->store = store_new();
	w->assign = assign_new(w->store);
	tx = store_tx_new(w->store, 1);
	add_task(tx, PULLER);
	commit(w, tx);
	*state = w;
	return 0;
}

static int teardown(void **state)
{
	struct world *w = *state;

	assign_free(w->assign);
	store_free(w->store);
	free(w);
	return 0;
}

static void log_in(struct world *w, const char *auth)
{
	log_in_to(w->store, &w->index, auth);
}

/*
 * Checks the credentials in the node's next message. "-" means no message, "" means no credentials,
 * and "?" means that they are withdrawn.
 */
static void expect_auth_sent(struct world *w, uint64_t node, const char *auth)
{
	Pb__Assignments *m = assign_next(w->assign, node);

	if (m == NULL) {
		assert_string_equal(auth, "-");
		return;
	}
	if (m->n_registries == 0)
		assert_string_equal(auth, "");
	else
		assert_string_equal(
			auth, m->registries[0]->spec != NULL ? m->registries[0]->spec->auth : "?");
	msg_free(&m->base);
}

static void an_agent_that_is_ahead_waits(void **state)
{
	struct world *w = *state;

	assign_attach(w->assign, PULLER, w->index + 2);
	assert_true(assign_is_behind(w->assign, PULLER));
	expect_auth_sent(w, PULLER, "-");
	log_in(w, "one");
	assert_true(assign_is_behind(w->assign, PULLER));
	expect_auth_sent(w, PULLER, "-");
	log_in(w, "two");
	assert_false(assign_is_behind(w->assign, PULLER));
	expect_auth_sent(w, PULLER, "two");
}

/* The host has just booted, so only the leader knows which state the agent needs. */
static void an_agent_without_state_waits_for_the_leader(void **state)
{
	struct world *w = *state;

	assign_attach(w->assign, PULLER, ASSIGN_SEEN_UNKNOWN);
	expect_auth_sent(w, PULLER, "-");
	assign_set_leader_index(w->assign, PULLER, w->index + 1);
	assert_true(assign_is_behind(w->assign, PULLER));
	expect_auth_sent(w, PULLER, "-");
	log_in(w, "one");
	expect_auth_sent(w, PULLER, "one");

	/* A later answer changes nothing. */
	assign_set_leader_index(w->assign, PULLER, w->index + 5);
	log_in(w, "two");
	expect_auth_sent(w, PULLER, "two");
}

static void an_agent_with_older_state_is_served_at_once(void **state)
{
	struct world *w = *state;

	assign_attach(w->assign, PULLER, w->index);
	assert_false(assign_is_behind(w->assign, PULLER));
	expect_auth_sent(w, PULLER, "");
}

static void credentials_are_sent_to_nodes_that_pull(void **state)
{
	struct world *w = *state;

	log_in(w, "one");
	assign_attach(w->assign, PULLER, 0);
	assign_attach(w->assign, OTHER, 0);
	expect_auth_sent(w, PULLER, "one");
	expect_auth_sent(w, OTHER, "");
	log_in(w, "two");
	expect_auth_sent(w, PULLER, "two");
	expect_auth_sent(w, OTHER, "-");
}

static void unneeded_credentials_are_withdrawn(void **state)
{
	struct world *w = *state;
	struct store_tx *tx;

	log_in(w, "one");
	assign_attach(w->assign, PULLER, 0);
	expect_auth_sent(w, PULLER, "one");
	tx = store_tx_new(w->store, 1);
	store_tx_remove(tx, PB__KIND__KIND_REGISTRY, REGISTRY);
	commit(w, tx);
	expect_auth_sent(w, PULLER, "?");
	expect_auth_sent(w, PULLER, "-");
}

/*
 * An agent keeps no revision for a task that ended before it was assigned. Such a task does not
 * count as a user of the revision, so the next task's message includes the revision.
 */
static void no_revision_is_sent_for_an_ended_task(void **state)
{
	struct world *w = *state;
	struct store_tx *tx = store_tx_new(w->store, 1);
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, TASK);
	Pb__Assignments *m;

	t->state = PB__TASK_STATE__TASK_FAILED;
	t->desired = PB__TASK_STATE__TASK_SHUTDOWN;
	commit(w, tx);
	assign_attach(w->assign, PULLER, 0);
	m = assign_next(w->assign, PULLER);
	assert_int_equal(m->n_tasks, 1); /* its container remains, if there is one */
	assert_int_equal(m->n_revisions, 0);
	msg_free(&m->base);

	tx = store_tx_new(w->store, 1);
	t = msg_clone_of(Pb__Task, store_task(w->store, TASK));
	t->id = NEXT;
	t->state = PB__TASK_STATE__TASK_ASSIGNED;
	t->desired = PB__TASK_STATE__TASK_RUNNING;
	store_tx_create(tx, PB__KIND__KIND_TASK, t);
	commit(w, tx);
	m = assign_next(w->assign, PULLER);
	assert_int_equal(m->n_revisions, 1);
	msg_free(&m->base);

	/* The end of the first task removes nothing that the second one needs. */
	tx = store_tx_new(w->store, 1);
	store_tx_remove(tx, PB__KIND__KIND_TASK, TASK);
	commit(w, tx);
	m = assign_next(w->assign, PULLER);
	assert_int_equal(m->n_removed_tasks, 1);
	msg_free(&m->base);
	log_in(w, "one");
	expect_auth_sent(w, PULLER, "one");
}

/* The last task on a network ends, and another one is assigned before the agent is notified. */
static void a_network_that_is_still_used_is_not_removed(void **state)
{
	struct world *w = *state;
	struct store_tx *tx = store_tx_new(w->store, 1);
	Pb__Network *n = sw_new(Pb__Network);
	Pb__TaskNetwork *attachment = sw_new(Pb__TaskNetwork);
	Pb__Assignments *m;
	Pb__Task *t;

	pb__network__init(n);
	n->id = 201;
	n->prefix = 24;
	n->spec = sw_new(Pb__NetworkSpec);
	pb__network_spec__init(n->spec);
	store_tx_create(tx, PB__KIND__KIND_NETWORK, n);
	pb__task_network__init(attachment);
	attachment->network_id = 201;
	t = store_tx_edit(tx, PB__KIND__KIND_TASK, TASK);
	msg_add(&t->networks, &t->n_networks, attachment);
	commit(w, tx);
	assign_attach(w->assign, PULLER, 0);
	expect_auth_sent(w, PULLER, "");

	tx = store_tx_new(w->store, 1);
	t = msg_clone_of(Pb__Task, store_task(w->store, TASK));
	t->id = NEXT;
	((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, TASK))->state =
		PB__TASK_STATE__TASK_FAILED;
	commit(w, tx);
	tx = store_tx_new(w->store, 1);
	store_tx_create(tx, PB__KIND__KIND_TASK, t);
	commit(w, tx);
	m = assign_next(w->assign, PULLER);
	assert_int_equal(m->n_networks, 1);
	assert_int_equal(m->n_removed_networks, 0);
	msg_free(&m->base);
}

/* Otherwise a thousand starting tasks would each be sent several times. */
static void an_agent_is_not_sent_its_own_reports(void **state)
{
	struct world *w = *state;
	struct store_tx *tx;
	Pb__Assignments *m;

	assign_attach(w->assign, PULLER, 0);
	expect_auth_sent(w, PULLER, "");
	for (int i = PB__TASK_STATE__TASK_PREPARING; i <= PB__TASK_STATE__TASK_RUNNING; i += 64) {
		tx = store_tx_new(w->store, 1);
		((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, TASK))->state = i;
		commit(w, tx);
		expect_auth_sent(w, PULLER, "-");
	}
	tx = store_tx_new(w->store, 1);
	((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, TASK))->desired =
		PB__TASK_STATE__TASK_SHUTDOWN;
	commit(w, tx);
	expect_auth_sent(w, PULLER, "-"); /* other nodes still send connections to it */
	tx = store_tx_new(w->store, 1);
	((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, TASK))->released = true;
	commit(w, tx);
	m = assign_next(w->assign, PULLER);
	assert_int_equal(m->n_tasks, 1);
	assert_int_equal(m->tasks[0]->task->desired, PB__TASK_STATE__TASK_SHUTDOWN);
	msg_free(&m->base);
}

static void count_wake(void *arg, uint64_t node)
{
	assert_int_equal(node, PULLER);
	++*(unsigned *)arg;
}

static void a_session_wakes_once_until_it_has_nothing_to_send(void **state)
{
	struct world *w = *state;
	unsigned wakes = 0;

	assign_set_wake_callback(w->assign, count_wake, &wakes);
	assign_attach(w->assign, PULLER, 0);
	expect_auth_sent(w, PULLER, "");
	log_in(w, "one");
	expect_auth_sent(w, PULLER, "one");
	assert_int_equal(wakes, 1);
	expect_auth_sent(w, PULLER, "-");
	log_in(w, "two");
	assert_int_equal(wakes, 2);
}

static void a_node_without_a_session_is_ignored(void **state)
{
	struct world *w = *state;

	assign_set_leader_index(w->assign, PULLER, w->index);
	assign_ack(w->assign, PULLER, PB__NETWORK_ID__NETWORK_INGRESS, w->index);
	assert_false(assign_is_behind(w->assign, PULLER));
	assert_int_equal(assign_applied_index(w->assign, PULLER), 0);
	expect_auth_sent(w, PULLER, "-");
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
	Pb__Service *s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, SERVICE);
	Pb__PortConfig *p = sw_new(Pb__PortConfig);

	pb__port_config__init(p);
	p->mode = PB__PUBLISH_MODE__PUBLISH_INGRESS;
	msg_add(&s->ports, &s->n_ports, p);
}

/* Returns the only peer in the message. `n_removed` others must be reported as removed. */
static uint64_t expect_single_peer(struct world *w, size_t n_removed)
{
	Pb__Assignments *m = assign_next(w->assign, OTHER);
	uint64_t id;

	assert_non_null(m);
	assert_int_equal(m->n_networks, 1);
	assert_int_equal(m->networks[0]->n_peers, 1);
	assert_int_equal(m->networks[0]->n_removed_peers, n_removed);
	id = m->networks[0]->peers[0]->node_id;
	msg_free(&m->base);
	return id;
}

/* After a host is reinstalled, its address belongs to the live node's row. */
static void only_one_node_is_announced_for_an_address(void **state)
{
	struct world *w = *state;
	struct store_tx *tx = store_tx_new(w->store, 1);

	add_node(tx, PULLER, PB__NODE_STATE__NODE_READY);
	add_node(tx, NEXT, PB__NODE_STATE__NODE_DOWN);
	publish_port(tx);
	commit(w, tx);
	assign_attach(w->assign, OTHER, 1);
	assert_int_equal(expect_single_peer(w, 1), PULLER);
	tx = store_tx_new(w->store, 2);
	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, PULLER))->state =
		PB__NODE_STATE__NODE_DOWN;
	((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, NEXT))->state =
		PB__NODE_STATE__NODE_READY;
	commit(w, tx);
	assert_int_equal(expect_single_peer(w, 1), NEXT);
}

static void set_node_address(struct world *w, uint64_t id, const char *address)
{
	struct store_tx *tx = store_tx_new(w->store, 1);
	Pb__Node *n = store_tx_edit(tx, PB__KIND__KIND_NODE, id);

	msg_set_str(&n->description->address, address);
	commit(w, tx);
}

/* Adds two nodes, the second without a task. OTHER's agent receives and applies both. */
static void add_two_nodes(struct world *w)
{
	struct store_tx *tx = store_tx_new(w->store, 1);
	Pb__Assignments *m;

	add_node(tx, PULLER, PB__NODE_STATE__NODE_READY);
	add_node(tx, NEXT, PB__NODE_STATE__NODE_READY);
	publish_port(tx);
	commit(w, tx);
	set_node_address(w, NEXT, "10.0.0.3");
	assign_attach(w->assign, OTHER, 1);
	m = assign_next(w->assign, OTHER);
	assert_int_equal(m->networks[0]->n_peers, 2);
	msg_free(&m->base);
	assign_ack(w->assign, OTHER, PB__NETWORK_ID__NETWORK_INGRESS, w->index);
}

/* Any node may get a task of a published service next, or send connections to one. */
static void all_nodes_learn_the_new_address_of_a_node(void **state)
{
	struct world *w = *state;

	add_two_nodes(w);
	set_node_address(w, NEXT, "10.0.0.4");
	assert_int_equal(expect_single_peer(w, 0), NEXT);
}

static void views_are_built_from_existing_and_restored_state(void **state)
{
	struct world *w = *state;
	struct store_snapshot *snapshot;
	struct store_tx *tx = store_tx_new(w->store, 1);
	uint8_t data[4096];
	size_t n;

	add_node(tx, PULLER, PB__NODE_STATE__NODE_READY);
	publish_port(tx);
	commit(w, tx);
	assign_free(w->assign);
	w->assign = assign_new(w->store);
	assign_attach(w->assign, OTHER, 0);
	assert_int_equal(expect_single_peer(w, 0), PULLER);

	snapshot = store_snapshot_begin(w->store);
	n = store_snapshot_next(snapshot, data, sizeof data);
	store_snapshot_end(snapshot);
	assign_free(w->assign);
	store_free(w->store);
	w->store = store_new();
	w->assign = assign_new(w->store);
	assign_attach(w->assign, OTHER, 0);
	assert_int_equal(store_restore(w->store, data, n, NULL), 0);
	assert_int_equal(expect_single_peer(w, 0), PULLER);
}

static void ended_tasks_are_left_out_of_a_rebuilt_view(void **state)
{
	struct world *w = *state;
	struct store_tx *tx = store_tx_new(w->store, 1);
	Pb__Task *t = store_tx_edit(tx, PB__KIND__KIND_TASK, TASK);
	Pb__TaskNetwork *attachment = msg_new(&pb__task_network__descriptor);
	sw_automsg Pb__Assignments *m = NULL;

	attachment->network_id = 201;
	msg_add(&t->networks, &t->n_networks, attachment);
	t = msg_clone_of(Pb__Task, t);
	t->id = NEXT;
	t->state = PB__TASK_STATE__TASK_FAILED;
	store_tx_create(tx, PB__KIND__KIND_TASK, t);
	commit(w, tx);
	assign_free(w->assign);
	w->assign = assign_new(w->store);
	assign_attach(w->assign, PULLER, 0);
	m = assign_next(w->assign, PULLER);
	assert_int_equal(m->networks[0]->n_endpoints, 1);
	assert_int_equal(m->networks[0]->endpoints[0]->task_id, TASK);
}

/* The leader compares addresses as text, so it would not notice that the address is taken. */
static void another_spelling_of_an_address_is_not_announced(void **state)
{
	static const char *const spellings[] = {"010.0.0.1", " 10.0.0.1", "10.0.0.+1"};
	struct world *w = *state;

	add_two_nodes(w);
	for (size_t i = 0; i < SW_COUNT(spellings); i++) {
		Pb__Assignments *m;

		set_node_address(w, NEXT, spellings[i]);
		m = assign_next(w->assign, OTHER);
		assert_int_equal(m->networks[0]->n_peers, 1);
		assert_int_equal(m->networks[0]->peers[0]->address, 0);
		msg_free(&m->base);
	}
}

/* This matters because an agent's acknowledgement lets tasks stop, or marks them as reachable. */
static void an_unsent_version_does_not_count_as_applied(void **state)
{
	struct world *w = *state;
	uint64_t before;

	add_two_nodes(w);
	assert_int_equal(assign_applied_index(w->assign, OTHER), w->index);
	before = w->index;
	set_node_address(w, NEXT, "10.0.0.4");
	assert_int_equal(assign_applied_index(w->assign, OTHER), before);
	expect_single_peer(w, 0);
	assert_int_equal(assign_applied_index(w->assign, OTHER), before);
	assign_ack(w->assign, OTHER, PB__NETWORK_ID__NETWORK_INGRESS, w->index);
	assert_int_equal(assign_applied_index(w->assign, OTHER), w->index);
}

static void a_late_acknowledgement_changes_nothing(void **state)
{
	struct world *w = *state;

	add_two_nodes(w);
	assign_ack(w->assign, OTHER, PB__NETWORK_ID__NETWORK_INGRESS, w->index - 1);
	assert_int_equal(assign_applied_index(w->assign, OTHER), w->index);
}

static void large_networks_are_sent_in_separate_messages(void **state)
{
	struct world *w = *state;
	struct store_tx *tx = store_tx_new(w->store, 1);

	for (uint32_t i = 0; i < 5000; i++) {
		Pb__Task *t = msg_clone_of(Pb__Task, store_task(w->store, TASK));

		t->id = 1000 + i;
		t->node_id = i == 0 ? OTHER : PULLER;
		t->state = PB__TASK_STATE__TASK_RUNNING;
		for (uint64_t id = 201; id <= (i == 0 ? 202 : 201); id++) {
			Pb__TaskNetwork *attachment = msg_new(&pb__task_network__descriptor);

			attachment->network_id = id;
			attachment->address = 0x0a000002 + i;
			msg_add(&t->networks, &t->n_networks, attachment);
		}
		store_tx_create(tx, PB__KIND__KIND_TASK, t);
	}
	commit(w, tx);
	assign_attach(w->assign, OTHER, 0);
	for (uint64_t id = 201; id <= 202; id++) {
		sw_automsg Pb__Assignments *m = assign_next(w->assign, OTHER);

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
		cmocka_unit_test_setup_teardown(an_agent_that_is_ahead_waits, setup, teardown),
		cmocka_unit_test_setup_teardown(an_agent_without_state_waits_for_the_leader, setup,
						teardown),
		cmocka_unit_test_setup_teardown(an_agent_with_older_state_is_served_at_once, setup,
						teardown),
		cmocka_unit_test_setup_teardown(credentials_are_sent_to_nodes_that_pull, setup,
						teardown),
		cmocka_unit_test_setup_teardown(unneeded_credentials_are_withdrawn, setup,
						teardown),
		cmocka_unit_test_setup_teardown(no_revision_is_sent_for_an_ended_task, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_network_that_is_still_used_is_not_removed, setup,
						teardown),
		cmocka_unit_test_setup_teardown(an_agent_is_not_sent_its_own_reports, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_session_wakes_once_until_it_has_nothing_to_send,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_node_without_a_session_is_ignored, setup,
						teardown),
		cmocka_unit_test_setup_teardown(only_one_node_is_announced_for_an_address, setup,
						teardown),
		cmocka_unit_test_setup_teardown(another_spelling_of_an_address_is_not_announced,
						setup, teardown),
		cmocka_unit_test_setup_teardown(all_nodes_learn_the_new_address_of_a_node, setup,
						teardown),
		cmocka_unit_test_setup_teardown(views_are_built_from_existing_and_restored_state,
						setup, teardown),
		cmocka_unit_test_setup_teardown(ended_tasks_are_left_out_of_a_rebuilt_view, setup,
						teardown),
		cmocka_unit_test_setup_teardown(an_unsent_version_does_not_count_as_applied, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_late_acknowledgement_changes_nothing, setup,
						teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
