// links: control
/* Tests which changes are accepted while the managers' disks are full. */
#include "proto/methods.h"
#include "tests/unit/control_fixture.h"

enum { N_MANAGERS = 3 };

/* Creates a cluster of three managers. The first `n_full` of them have full disks. */
static struct world *new_cluster(unsigned n_full)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, w->now_ms);

	for (unsigned i = 0; i < N_MANAGERS; i++) {
		Pb__Node *n = sw_new(Pb__Node);

		pb__node__init(n);
		n->id = 101 + i;
		n->raft_id = 1 + i;
		n->spec = sw_new(Pb__NodeSpec);
		pb__node_spec__init(n->spec);
		n->description = sw_new(Pb__NodeDescription);
		pb__node_description__init(n->description);
		if (i < n_full) {
			Pb__NodeTrouble *t = msg_new(&pb__node_trouble__descriptor);

			t->fault = PB__NODE_FAULT__FAULT_DISK_FULL;
			msg_set_str(&t->detail, "the disk is full");
			msg_add(&n->description->troubles, &n->description->n_troubles, t);
		}
		store_tx_create(tx, PB__KIND__KIND_NODE, n);
	}
	commit(w, tx);
	store_tx_free(tx);
	return w;
}

/*
 * Returns 0 if the method may be called while `n_full` managers have full disks, or an error code
 * otherwise.
 */
static int check_method_allowed(unsigned n_full, const char *method_path)
{
	struct world *w = new_cluster(n_full);
	const struct rpc_method m = {.path = method_path};
	int rc = ctl_check_disk_space(w->store, &m, &w->err);

	world_free(w);
	return rc;
}

static void writes_need_free_disk_space_on_a_majority_of_managers(void **state)
{
	(void)state;
	assert_int_equal(check_method_allowed(0, CONTROL_PATH "StackApply"), 0);
	assert_int_equal(check_method_allowed(1, CONTROL_PATH "StackApply"), 0);
	assert_int_equal(check_method_allowed(2, CONTROL_PATH "StackApply"), SW_EPRECOND);
	assert_int_equal(check_method_allowed(2, CONTROL_PATH "StackRemove"), 0); /* frees space */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(writes_need_free_disk_space_on_a_majority_of_managers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
