/*
 * Loses the node of a project's database at each step of its standbys' updates, together with another
 * fault, and then promotes. The store, the leader, the assigner, the nodes' plans and the ballot are
 * real. The invariants are in docs/protocols/project-standbys.md.
 */
#include "base/mem.h"
#include "base/str.h"
#include "manager/volumes/standby/project_promotion.h"
#include "proto/msg.h"
#include "tests/sim/project_sim.h"
#include "tests/sim/sim_seeds.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

enum { PATIENCE_TICKS = 2000, N_STEPS = 24, FOREVER = 1 << 30, SPARE_ID = N_NODES };
enum fault { FAULT_NONE, FAULT_AGENT, FAULT_REBOOT, FAULT_LEADER, N_FAULTS };

struct world w;
const char *const volume_names[N_VOLUMES] = {"shop_rows", "shop_files", "shop_jobs"};
static uint64_t home_ids[N_VOLUMES];

static const Pb__VolumeGroup *group_of(int volume)
{
	const Pb__VolumeCopy *c =
		store_next_volume_copy(sim.store, volume_names[volume], &(struct store_iter){0});

	return c != NULL ? store_volume_group(sim.store, c->group_id) : NULL;
}

static struct node *spare(void)
{
	return &w.nodes[SPARE_ID - 1];
}

/* ---- the project ---- */

static void activate_only(uint64_t node_id)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

	for (uint64_t id = 1; id <= N_NODES; id++)
		((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, id))->spec->availability =
			node_id == 0 || id == node_id ? PB__AVAILABILITY__ACTIVE
						      : PB__AVAILABILITY__PAUSE;
	REQUIRE(managers_commit(tx) == 0);
}

/* With data on two nodes, only the spare node suits all services. */
static void create_service(int volume)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);
	sw_autofree char *task =
		sw_asprintf("task { container { image: \"app\" mounts { type: MOUNT_VOLUME source: "
			    "\"%s\" target: "
			    "\"/data\" } } placement { constraints: \"node.hostname != n%d\" } }",
			    volume_names[volume], (int)(home_ids[volume] % 3 + 1));
	sw_autofree char *revision = sw_asprintf("service_id: %d %s", volume + 1, task);
	sw_autofree char *row =
		sw_asprintf("stack_id: 1 revision_id: %d spec { name: \"%s\" replicas: 1 %s }",
			    volume + 1, volume_names[volume], task);

	managers_create(tx, PB__KIND__KIND_REVISION, (uint64_t)volume + 1, revision);
	managers_create(tx, PB__KIND__KIND_SERVICE, (uint64_t)volume + 1, row);
	REQUIRE(managers_commit(tx) == 0);
}

/* ---- time ---- */

static void tick(void)
{
	sim.now_ms += TICK_MS;
	sim.mono_ms += TICK_MS;
	for (int i = 0, first = below(N_NODES); i < N_NODES; i++)
		node_run(&w.nodes[(first + i) % N_NODES]);
	runs_advance();
	struct store_tx *tx = leader_compute_pass(sim.leader, sim.now_ms, sim.mono_ms);

	REQUIRE(leader_last_rule_violation(sim.leader) == NULL);
	if (tx != NULL)
		leader_finish_pass(sim.leader, managers_commit(tx));
}

#define TICK_UNTIL(condition)                            \
	for (int n_ticks = 0; !(condition); n_ticks++) { \
		if (n_ticks == PATIENCE_TICKS)           \
			sim_fail(#condition, __func__);  \
		tick();                                  \
	}

static bool runs_on(const struct node *n, int volume)
{
	for (const struct task *t = n->tasks; t < n->tasks + n->n_tasks; t++)
		if (t->service == volume && t->state == PB__TASK_STATE__TASK_RUNNING)
			return true;
	return false;
}

static bool has_one_standby(void)
{
	for (int v = 0; v < N_VOLUMES; v++) {
		const Pb__GroupMirror *m = group_find_standby(group_of(v));
		const Pb__GroupMirror *first = group_find_standby(group_of(0));

		if (m == NULL || m->joint_id == 0 || m->joint_id != first->joint_id ||
		    m->node_id != first->node_id)
			return false;
	}
	return true;
}

static bool has_state(uint64_t node_id, Pb__NodeState state)
{
	return store_node(sim.store, node_id)->state == state;
}

/* ---- promoting ---- */

/* Returns the plan that was confirmed, or NULL if the leader refuses. */
static Pb__StackPromoteReply *promote(bool wants_common_instant)
{
	Pb__StackPromoteRequest r = PB__STACK_PROMOTE_REQUEST__INIT;

	r.stack = "shop";
	r.common_instant = wants_common_instant;
	for (;;) {
		struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);
		sw_automsg Pb__StackPromoteReply *reply =
			msg_new(&pb__stack_promote_reply__descriptor);
		int rc = project_promote(tx, &r, reply, &(struct sw_error){0});

		REQUIRE((reply->operation_id != 0) == (r.confirmed_key != 0));
		REQUIRE(managers_commit(tx) == 0);
		if (rc != 0 || reply->operation_id != 0)
			return rc == 0 ? take_ptr(&reply) : NULL;
		r.confirmed_key = reply->key;
	}
}

static bool is_promoted(int volume)
{
	return group_of(volume)->primary_id != home_ids[volume];
}

static bool runs_on_promoted_data(const bool *is_replaced)
{
	bool has_new = false, has_old = false, has_all = true;

	for (int v = 0; v < N_VOLUMES; v++) {
		REQUIRE(is_promoted(v) == (is_replaced[v] && is_promoted(DB))); /* invariant 3 */
		if (!is_replaced[v])
			continue;
		has_new |= runs_on(spare(), v);
		has_old |= runs_on(&w.nodes[home_ids[v] - 1], v);
		has_all &= runs_on(spare(), v);
	}
	REQUIRE(!(has_new && has_old)); /* invariant 4 */
	return has_all;
}

/* Invariant 1: no volume was written to again before the last write that a promoted copy has. */
static void check_instant(const bool *is_replaced)
{
	unsigned last = 0;

	for (int v = 0; v < N_VOLUMES; v++)
		if (is_replaced[v] && spare()->shares[v].adopted.write > last)
			last = spare()->shares[v].adopted.write;
	REQUIRE(last != 0);
	for (int v = 0; v < N_VOLUMES; v++) {
		unsigned next = w.overwritten_by[spare()->shares[v].adopted.write];

		REQUIRE(!is_replaced[v] || next == 0 || next > last);
	}
}

static void strike(enum fault fault)
{
	if (fault == FAULT_AGENT) {
		node_restart_agent(spare(), 1 + below(10));
	} else if (fault == FAULT_REBOOT) {
		node_reboot(spare(), 1 + below(10));
	} else if (fault == FAULT_LEADER) {
		leader_end_term(sim.leader);
		leader_begin_term(sim.leader, sim.mono_ms);
	}
}

static void lose_database(enum fault fault)
{
	struct node *lost = &w.nodes[home_ids[DB] - 1];
	bool wants_common_instant = below(2) == 0, has_survivor = false, is_replaced[N_VOLUMES];

	node_reboot(lost, FOREVER);
	strike(fault);
	TICK_UNTIL(has_state(lost->id, PB__NODE_STATE__NODE_DOWN));
	sw_automsg Pb__StackPromoteReply *plan = promote(wants_common_instant);

	for (int v = 0; v < N_VOLUMES; v++) {
		is_replaced[v] = wants_common_instant || home_ids[v] == lost->id;
		has_survivor |= !is_replaced[v];
	}
	/* Invariant 2. */
	REQUIRE(plan != NULL && (plan->n_doubts > 0) == has_survivor);
	REQUIRE(plan->n_choices == (has_survivor ? 1 : 0));
	for (int i = below(4); i > 0; i--)
		tick();
	strike(below(N_FAULTS));
	TICK_UNTIL(runs_on_promoted_data(is_replaced));
	check_instant(is_replaced);
	/* Invariant 5. */
	REQUIRE(store_count(sim.store, PB__KIND__KIND_DATA_CHANGE) == 1);
	lost->down_ticks = 0;
	for (int v = 0; v < N_VOLUMES; v++)
		TICK_UNTIL(w.nodes[home_ids[v] - 1].shares[v].has_kept == is_replaced[v]);
}

static void try_fault(int step, enum fault fault)
{
	int status = 0;

	fflush(stdout);
	pid_t pid = fork();

	if (pid == 0) {
		sw_rand_init(&sim.rand, sim.seed << 20 | (uint64_t)step << 4 | fault);
		lose_database(fault);
		_exit(0);
	}
	REQUIRE(pid > 0 && waitpid(pid, &status, 0) == pid);
	if (status != 0)
		printf("at step %d, with fault %d\n", step, fault);
	REQUIRE(status == 0);
}

static void ignore_change(void *arg, const struct store_change *c, uint64_t index)
{
	(void)arg, (void)c, (void)index;
}

static void create_cluster(void)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

	managers_create_cluster(tx);
	for (unsigned id = 1; id <= N_NODES; id++) {
		w.nodes[id - 1].id = id;
		node_restart_agent(&w.nodes[id - 1], 0);
	}
	managers_create(
		tx, PB__KIND__KIND_STACK, 1,
		"name: \"shop\" volume_policies { is_default: true standby_every_ms: 1000 }");
	REQUIRE(managers_commit(tx) == 0);
}

/* Even seeds have all the data on one node, and odd ones have the last volume on another. */
static bool run(void *arg, uint64_t seed)
{
	(void)arg;
	w = (struct world){0};
	managers_init(seed);
	managers_start(ignore_change);
	create_cluster();
	leader_begin_term(sim.leader, sim.mono_ms);
	for (int v = 0; v < N_VOLUMES; v++) {
		home_ids[v] = v == QUEUE && seed % 2 == 1 ? 2 : 1;
		activate_only(home_ids[v]);
		create_service(v);
		TICK_UNTIL(group_of(v) != NULL && runs_on(&w.nodes[home_ids[v] - 1], v));
	}
	activate_only(SPARE_ID);
	TICK_UNTIL(has_one_standby());
	activate_only(0);
	for (int step = 0; step < N_STEPS; step++) {
		for (enum fault fault = 0; fault < N_FAULTS; fault++)
			try_fault(step, fault);
		tick();
	}
	printf("seed %" PRIu64 ": %d promotions\n", seed, N_STEPS * N_FAULTS);
	return true;
}

int main(int argc, char **argv)
{
	return sim_run_seeds(argc, argv, run, NULL);
}
