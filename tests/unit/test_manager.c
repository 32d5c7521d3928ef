// links: manager
// with: lib/no_fsync.c
/*
 * Runs several managers in one event loop, to test Raft membership, authentication between
 * managers, the forwarding of agent reports, and recovery from the loss of a majority.
 *
 * `struct manager_group` and its helpers come from manager_fixture.h. At the start of each test,
 * only the first manager is running. `commit_node` stores a node with the given ID and role.
 * `g->rpc_fixture` holds the event loop and the test's RPC client.
 */
#include "proto/format_version.h"
#include "tests/unit/manager_fixture.h"

/* Starts the other managers one at a time, and waits until each has joined the first one. */
static void add_other_managers(struct manager_group *g)
{
	for (size_t i = 1; i < N_MANAGERS; i++) {
		commit_node(g, FIRST_MANAGER_ID + i, PB__NODE_ROLE__MANAGER);
		start_manager(g, i);
		while (count_voters(g) < i + 1 ||
		       store_node(g->members[i].manager->store, FIRST_MANAGER_ID + i) == NULL)
			uv_run(&g->rpc_fixture->loop, UV_RUN_ONCE);
	}
}

/* Asks the first manager to add `node_id` to the Raft group. Returns the call's status code. */
static int request_raft_join(struct manager_group *g, uint64_t node_id)
{
	Pb__RaftJoinRequest request = PB__RAFT_JOIN_REQUEST__INIT;
	unsigned n_replies_before = g->n_replies;

	connect_to(g, 0, node_id, PKI_OU_MANAGER);
	request.raft_id = 12345;
	request.address = (char *)"127.0.0.1:1";
	rpc_call_unary(g->rpc_fixture->channel, &raft_methods[RAFT_JOIN], &request.base, 5000,
		       on_reply, g);
	run_until(g->rpc_fixture, &g->n_replies, n_replies_before + 1);
	return g->last_status.code;
}

static void only_managers_can_join_the_raft_group(void **state)
{
	struct manager_group *g = *state;

	commit_node(g, WORKER_ID, PB__NODE_ROLE__WORKER);
	assert_int_equal(request_raft_join(g, WORKER_ID), SW_EDENIED);
	assert_int_equal(request_raft_join(g, WORKER_ID + 1), SW_EDENIED); /* an unknown node */
	assert_int_equal(count_voters(g), 1);
	assert_int_equal(store_node(first_manager_store(g), WORKER_ID)->raft_id, 0);
}

static void stream_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	on_reply(NULL, status, arg);
}

/* Opens a Raft stream whose greeting claims to come from `raft_id`. */
static struct rpc_stream *open_stream_as(struct manager_group *g, uint64_t raft_id)
{
	static const struct rpc_stream_ops ops = {.on_end = stream_on_end};
	Pb__RaftFrame greeting = PB__RAFT_FRAME__INIT;
	struct rpc_stream *s =
		rpc_call(g->rpc_fixture->channel, &raft_methods[RAFT_STREAM], 0, &ops, g);

	greeting.raft_id = raft_id;
	greeting.address = g->members[2].address;
	assert_true(rpc_stream_send(s, &greeting.base));
	return s;
}

static void a_manager_cannot_use_the_raft_id_of_another_manager(void **state)
{
	struct manager_group *g = *state;

	add_other_managers(g);
	connect_to(g, 0, FIRST_MANAGER_ID + 2, PKI_OU_MANAGER);
	open_stream_as(g, g->members[1].manager->raft_id);
	run_until(g->rpc_fixture, &g->n_replies, 1);
	assert_int_not_equal(g->last_status.code, 0);
}

/* ---- an agent connected to a follower ---- */

static void a_follower_forwards_agent_reports(void **state)
{
	static const struct rpc_stream_ops ops = {.on_end = stream_on_end};
	struct manager_group *g = *state;
	Pb__AgentMessage message = PB__AGENT_MESSAGE__INIT;
	Pb__AgentHello hello = PB__AGENT_HELLO__INIT;
	Pb__NodeDescription description = PB__NODE_DESCRIPTION__INIT;
	const Pb__Node *node;
	struct rpc_stream *s;

	add_other_managers(g);
	commit_node(g, WORKER_ID, PB__NODE_ROLE__WORKER);
	while (store_node(g->members[1].manager->store, WORKER_ID) == NULL)
		uv_run(&g->rpc_fixture->loop, UV_RUN_ONCE);
	connect_to(g, 1, WORKER_ID, PKI_OU_WORKER);
	s = rpc_call(g->rpc_fixture->channel, &dispatcher_methods[0], 0, &ops, g);
	description.format_version = newest_supported_format;
	description.hostname = (char *)"n9";
	description.address = (char *)"127.0.0.1";
	hello.description = &description;
	message.hello = &hello;
	message.heartbeat = true;
	assert_true(rpc_stream_send(s, &message.base));
	do {
		uv_run(&g->rpc_fixture->loop, UV_RUN_ONCE);
		node = store_node(first_manager_store(g), WORKER_ID);
	} while (node->state != PB__NODE_STATE__NODE_READY || node->description == NULL);
	assert_string_equal(node->description->hostname, "n9");
	rpc_stream_cancel(s);
}

/* ---- after a power failure ---- */

/* Returns true if every manager knows the current address of `m`, and knows who the leader is. */
static bool is_known_everywhere(const struct manager_group *g, const struct member *m)
{
	for (size_t i = 0; i < N_MANAGERS; i++) {
		struct consensus_member raft_members[CLUSTER_MANAGERS_MAX];
		size_t n_members = consensus_members(g->members[i].manager->consensus, raft_members,
						     CLUSTER_MANAGERS_MAX),
		       k = 0;

		while (k < n_members && !sw_streq(raft_members[k].address, m->address))
			k++;
		if (k == n_members ||
		    consensus_leader_id(g->members[i].manager->consensus, NULL) == 0)
			return false;
	}
	return true;
}

/*
 * All managers restart at new addresses. Each is given only the first manager's new address, and
 * must discover the others.
 */
static void managers_find_each_other_after_all_their_addresses_change(void **state)
{
	struct manager_group *g = *state;

	add_other_managers(g);
	/* The fixture sets a join address for the other managers, but not for the first. */
	g->members[0].join_addresses[0] = g->members[0].address;
	for (int round = 0; round < 2; round++) {
		stop_all_managers(g);
		for (size_t i = 0; i < N_MANAGERS; i++)
			snprintf(g->members[i].address, sizeof g->members[i].address,
				 "127.0.0.1:%d", reserve_port());
		for (size_t i = 0; i < N_MANAGERS; i++)
			start_manager(g, i);
		for (size_t i = 0; i < N_MANAGERS; i++)
			while (!is_known_everywhere(g, &g->members[i]))
				uv_run(&g->rpc_fixture->loop, UV_RUN_ONCE);
	}
}

static void managers_whose_certificates_have_expired_elect_a_leader(void **state)
{
	struct manager_group *g = *state;

	add_other_managers(g);
	stop_all_managers(g);
	/* These certificates expired half an hour ago. */
	for (size_t i = 0; i < N_MANAGERS; i++)
		write_identity(g->rpc_fixture, &g->members[i], FIRST_MANAGER_ID + i,
			       -30 * 60 * 1000);
	for (size_t i = 0; i < N_MANAGERS; i++)
		start_manager(g, i);
	for (size_t i = 0; i < N_MANAGERS; i++)
		while (!is_known_everywhere(g, &g->members[i]))
			uv_run(&g->rpc_fixture->loop, UV_RUN_ONCE);
}

/* ---- diverged states, format versions and recovery ---- */

static bool has_event(const struct store *s, const char *action)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(s, PB__KIND__KIND_EVENT, &it)) != NULL;)
		if (sw_streq(((const Pb__Event *)object)->action, action))
			return true;
	return false;
}

/*
 * Each manager sends the leader a digest of its state. The leader calls compare_state_digest, which
 * records an event if that digest differs from the leader's own.
 */
static void an_event_is_recorded_if_the_states_of_managers_diverge(void **state)
{
	struct manager_group *g = *state;
	struct manager *m = g->members[0].manager;
	Pb__StatusBatch batch = PB__STATUS_BATCH__INIT;

	batch.index = store_applied_index(m->store);
	batch.digest = store_digest(m->store);
	compare_state_digest(m, FIRST_MANAGER_ID, &batch);
	assert_int_equal(ordered_map_count(&m->diverged_managers), 0);
	batch.digest++;
	compare_state_digest(m, FIRST_MANAGER_ID, &batch);
	batch.digest--;
	batch.index++; /* a digest for an entry that the leader has not applied is ignored */
	compare_state_digest(m, FIRST_MANAGER_ID, &batch);
	assert_int_equal(ordered_map_count(&m->diverged_managers), 1);
	while (!has_event(m->store, "diverged"))
		uv_run(&g->rpc_fixture->loop, UV_RUN_ONCE);
}

static void managers_report_which_format_version_they_support(void **state)
{
	struct manager_group *g = *state;

	add_other_managers(g);
	for (size_t i = 0; i < N_MANAGERS; i++)
		assert_int_equal(store_node(first_manager_store(g), FIRST_MANAGER_ID + i)
					 ->manager_format_version,
				 newest_supported_format);
}

static void upgrade_data_format(struct manager_group *g, struct store_tx *tx)
{
	((Pb__Cluster *)store_tx_edit(tx, PB__KIND__KIND_CLUSTER,
				      store_cluster(first_manager_store(g))->id))
		->format_version = FORMAT_VERSION(9, 0);
}

static void a_manager_too_old_for_the_data_format_cannot_join(void **state)
{
	struct manager_group *g = *state;

	commit_node(g, WORKER_ID, PB__NODE_ROLE__MANAGER); /* a worker that has been promoted */
	store_set_max_format_version(g->members[0].manager->store, FORMAT_VERSION(9, 0));
	commit_changes(g, upgrade_data_format);
	assert_int_equal(request_raft_join(g, WORKER_ID), SW_EPRECOND);
	assert_non_null(strstr(g->last_status.msg, "needs release 9.0"));
}

static void a_recovery_demotes_the_other_managers_and_marks_lost_ones_as_down(void **state)
{
	struct manager_group *g = *state;
	sw_autofree char *marker_path = sw_asprintf("%s/recover", g->members[0].state_dir);

	add_other_managers(g);
	stop_all_managers(g);
	g->members[1].manager = g->members[2].manager = NULL;
	/* The marker file requests a recovery, and lists the lost managers. */
	write_file(g->members[0].state_dir, "recover", sw_id_format(FIRST_MANAGER_ID + 1).text,
		   SW_ID_LEN);
	start_manager(g, 0);
	while (!g->members[0].manager->is_leader)
		uv_run(&g->rpc_fixture->loop, UV_RUN_ONCE);
	assert_int_equal(count_voters(g), 1);
	assert_false(sw_path_exists(marker_path));
	assert_true(has_event(first_manager_store(g), "recover"));
	for (unsigned i = 0; i < N_MANAGERS; i++) {
		const Pb__Node *node = store_node(first_manager_store(g), FIRST_MANAGER_ID + i);
		bool is_still_manager = i == 0, is_lost = i == 1;

		assert_int_equal(node->spec->role == PB__NODE_ROLE__MANAGER, is_still_manager);
		assert_int_equal(node->raft_id != 0, is_still_manager);
		assert_int_equal(*node->manager_address != 0, is_still_manager);
		if (!is_still_manager) {
			assert_int_not_equal(node->manager_cert_signed_ms, 0);
			assert_int_equal(node->state == PB__NODE_STATE__NODE_DOWN, is_lost);
		}
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(only_managers_can_join_the_raft_group,
						manager_group_setup, manager_group_teardown),
		cmocka_unit_test_setup_teardown(a_manager_cannot_use_the_raft_id_of_another_manager,
						manager_group_setup, manager_group_teardown),
		cmocka_unit_test_setup_teardown(
			an_event_is_recorded_if_the_states_of_managers_diverge, manager_group_setup,
			manager_group_teardown),
		cmocka_unit_test_setup_teardown(managers_report_which_format_version_they_support,
						manager_group_setup, manager_group_teardown),
		cmocka_unit_test_setup_teardown(a_manager_too_old_for_the_data_format_cannot_join,
						manager_group_setup, manager_group_teardown),
		cmocka_unit_test_setup_teardown(a_follower_forwards_agent_reports,
						manager_group_setup, manager_group_teardown),
		cmocka_unit_test_setup_teardown(
			managers_find_each_other_after_all_their_addresses_change,
			manager_group_setup, manager_group_teardown),
		cmocka_unit_test_setup_teardown(
			managers_whose_certificates_have_expired_elect_a_leader,
			manager_group_setup, manager_group_teardown),
		cmocka_unit_test_setup_teardown(
			a_recovery_demotes_the_other_managers_and_marks_lost_ones_as_down,
			manager_group_setup, manager_group_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
