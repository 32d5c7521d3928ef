// links: agent_cluster
/*
 * Tests how an agent decides which callers to accept. The agent consults the roster, which lists
 * the current managers and the subject names of revoked certificates.
 */
#include "agent/cluster/trust.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { ROSTER_TIME_MS = 5000 }; /* the timestamp of every roster from apply_roster */

/*
 * Applies a roster with at most one manager and one revoked name. A higher index means a newer
 * roster.
 */
static void apply_roster(struct trust *t, uint64_t index, uint64_t manager_id,
			 const char *revoked_name)
{
	Pb__Roster roster = PB__ROSTER__INIT;

	roster.index = index;
	roster.managers = &manager_id;
	roster.n_managers = manager_id != 0;
	roster.revoked = (char **)&revoked_name;
	roster.n_revoked = revoked_name != NULL;
	roster.time_ms = ROSTER_TIME_MS;
	trust_set_roster(t, &roster, NULL);
}

static struct rpc_peer make_peer(enum rpc_role role, uint64_t node_id, const char *name)
{
	return (struct rpc_peer){.role = role, .node_id = node_id, .name = name};
}

static void operators_and_removed_nodes_are_refused(void **state)
{
	struct trust *t = trust_new();
	struct rpc_peer removed_node = make_peer(RPC_ROLE_WORKER, 7, "0000000000007");
	struct rpc_peer other_node = make_peer(RPC_ROLE_WORKER, 8, "0000000000008");
	struct rpc_peer operator_peer = make_peer(RPC_ROLE_OPERATOR, 0, "joe");
	struct sw_error err;

	(void)state;
	assert_int_equal(trust_admit_peer(t, &removed_node, &err), 0);
	apply_roster(t, 5, 1, "0000000000007");
	assert_int_equal(trust_admit_peer(t, &removed_node, &err), SW_EAUTH);
	assert_int_equal(trust_admit_peer(t, &other_node, &err), 0);
	assert_int_equal(other_node.role, RPC_ROLE_WORKER);
	/*
	 * An agent refuses all direct calls from operators, because it can't tell which operators
	 * have been removed.
	 */
	assert_int_equal(trust_admit_peer(t, &operator_peer, &err), SW_EDENIED);
	trust_free(t);
}

static void a_former_manager_counts_as_a_worker(void **state)
{
	struct trust *t = trust_new();
	struct rpc_peer p = make_peer(RPC_ROLE_MANAGER, 1, "0000000000001");
	struct sw_error err;

	(void)state;
	/* Until there is a roster, a caller with a manager's certificate counts as a worker. */
	assert_int_equal(trust_admit_peer(t, &p, &err), 0);
	assert_int_equal(p.role, RPC_ROLE_WORKER);
	apply_roster(t, 5, 1, NULL);
	p.role = RPC_ROLE_MANAGER;
	assert_int_equal(trust_admit_peer(t, &p, &err), 0);
	assert_int_equal(p.role, RPC_ROLE_MANAGER);
	apply_roster(t, 6, 2, NULL);
	assert_int_equal(trust_admit_peer(t, &p, &err), 0);
	assert_int_equal(p.role, RPC_ROLE_WORKER);
	trust_free(t);
}

/*
 * A man in the middle must not be able to use a former manager's certificate to assign tasks to
 * this node.
 */
static void assignments_from_a_former_manager_are_refused(void **state)
{
	struct trust *t = trust_new();
	struct rpc_peer p = make_peer(RPC_ROLE_MANAGER, 1, "0000000000001");
	struct sw_error err;

	(void)state;
	p.issued_ms = ROSTER_TIME_MS - 1;
	/* Before the node has a roster, it accepts assignments from any manager. */
	assert_int_equal(trust_check_manager(t, &(struct rpc_peer){.name = "no-issue-time"}, &err),
			 0);
	assert_int_equal(trust_check_manager(t, &p, &err), 0);
	apply_roster(t, 5, 1, NULL);
	assert_int_equal(trust_check_manager(t, &p, &err), 0);
	apply_roster(t, 6, 2, NULL);
	assert_int_equal(trust_check_manager(t, &p, &err), SW_EDENIED);
	p.issued_ms = ROSTER_TIME_MS;
	assert_int_equal(trust_check_manager(t, &p, &err), SW_EDENIED);
	/*
	 * A manager that is missing from the roster is accepted if its certificate is newer than
	 * the roster, because all the managers may have been replaced while this node was down.
	 */
	p.issued_ms = ROSTER_TIME_MS + 1;
	assert_int_equal(trust_check_manager(t, &p, &err), 0);
	apply_roster(t, 7, 2, "0000000000001");
	assert_int_equal(trust_check_manager(t, &p, &err), SW_EAUTH);
	trust_free(t);
}

static void an_older_roster_is_ignored(void **state)
{
	struct trust *t = trust_new();
	struct rpc_peer removed_node = make_peer(RPC_ROLE_WORKER, 7, "0000000000007");
	struct sw_error err;

	(void)state;
	apply_roster(t, 6, 1, "0000000000007");
	apply_roster(t, 5, 1, NULL);
	assert_int_equal(trust_admit_peer(t, &removed_node, &err), SW_EAUTH);
	/* A newer roster may drop the name, as happens when a revoked certificate expires. */
	apply_roster(t, 7, 1, NULL);
	assert_int_equal(trust_admit_peer(t, &removed_node, &err), 0);
	trust_free(t);
}

/* A fake that counts its calls. */
void rpc_server_recheck_admission(struct rpc_server *s)
{
	++*(unsigned *)s; /* the test passes a counter in place of a server */
}

static void open_connections_are_checked_against_each_new_roster(void **state)
{
	struct trust *t = trust_new();
	Pb__Roster roster = PB__ROSTER__INIT;
	unsigned n_checks = 0;

	(void)state;
	assert_true(trust_set_roster(t, &roster, (struct rpc_server *)&n_checks));
	assert_int_equal(n_checks, 1);
	trust_free(t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(operators_and_removed_nodes_are_refused),
		cmocka_unit_test(a_former_manager_counts_as_a_worker),
		cmocka_unit_test(assignments_from_a_former_manager_are_refused),
		cmocka_unit_test(an_older_roster_is_ignored),
		cmocka_unit_test(open_connections_are_checked_against_each_new_roster),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
