/*
 * Simulates a database with a synchronous standby. The store, the leader, the assigner and the nodes'
 * plans are real; DRBD and the rest of the agent are models. Each seed picks some kinds of faults and
 * commands, and makes them at random. The cluster must then recover, and pass one drill.
 *
 * "--trace yes" prints what happens. tests/sim/failover-guards shows that the checks can fail.
 */
#include "tests/sim/failover.h"
#include "tests/sim/sim_seeds.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

enum { RECOVERY_TICKS = 300 * SECOND, TAKEOVER_TICKS = 30 * SECOND };

struct world w;

void trace(const char *format, ...)
{
	va_list ap;

	if (!w.is_tracing)
		return;
	printf("%5d ", w.tick);
	va_start(ap, format);
	vprintf(format, ap);
	va_end(ap);
	putchar('\n');
}

const Pb__VolumeGroup *stored_group_of(const char *volume)
{
	static const Pb__VolumeGroup none = PB__VOLUME_GROUP__INIT;
	struct store_iter it = {0};

	for (const void *g; (g = store_next(sim.store, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;)
		if (group_find_member(g, volume) != NULL)
			return g;
	return &none;
}

const Pb__VolumeGroup *stored_group(void)
{
	return stored_group_of("a");
}

/* ---- the run ---- */

static void run_leader(void)
{
	EACH (n, w.nodes)
		if (w.tick >= n->drained_until &&
		    store_node(sim.store, n->id)->spec->availability == PB__AVAILABILITY__DRAIN)
			deploy_edit(PB__KIND__KIND_NODE, n->id, "spec { availability: ACTIVE }");
	if (below(4) != 0)
		reports_deliver();
	for (int i = 0; i < 2; i++) {
		struct store_tx *tx = leader_compute_pass(sim.leader, sim.now_ms, sim.mono_ms);

		REQUIRE(leader_last_rule_violation(sim.leader) == NULL);
		reports_deliver(); /* the pass may lose against them */
		if (tx == NULL)
			break;
		leader_finish_pass(sim.leader, managers_commit(tx));
	}
}

void world_tick(void)
{
	sim.now_ms += TICK_MS;
	sim.mono_ms += TICK_MS;
	if (++w.tick == w.quorum_until) {
		leader_begin_term(sim.leader, sim.mono_ms);
		EACH (n, w.nodes)
			node_end_session(n);
	}
	for (int i = 0, first = below(N_NODES); i < N_NODES; i++)
		node_run(&w.nodes[(first + i) % N_NODES]);
	if (w.tick >= w.quorum_until)
		run_leader();
}

static bool is_healthy(void)
{
	const Pb__VolumeGroup *g = stored_group();
	int n_halves = 0, n_in_sync = 0;

	EACH (n, w.nodes)
		EACH (h, n->halves) {
			n_halves += h->record != NULL;
			n_in_sync +=
				h->drbd.is_in_sync && h->drbd.size >= group_policy(g)->sync_size;
		}
	return g->state == PB__GROUP_STATE__GROUP_STEADY &&
	       group_sync(g)->state == PB__SYNC_STATE__SYNC_BOTH && g->n_spares == 0 &&
	       n_halves == 2 && n_in_sync == 2 && w.write_tick == w.tick &&
	       w.writer_id == g->primary_id;
}

/* The operator steps in only where the status shows that data is missing or in doubt. */
static void help(void)
{
	const Pb__VolumeGroup *g = stored_group();
	uint64_t index = sim.index;

	/* "b" may have stayed behind while the service did not mount it. */
	if (stored_group_of("b")->primary_id != g->primary_id &&
	    store_service(sim.store, 1)->spec->task->container->n_mounts > 1) {
		deploy_service(1, "");
		return;
	}
	if (!w.may_need_operator)
		return;
	trace("the operator looks");
	if (operator_follow_advice() ||
	    (*g->problem == 0 && g->newer == NULL && !group_primary_report(g)->is_broken))
		return;
	operator_request(REQUEST_PROMOTION, "a", "");
	if (sim.index == index)
		operator_request(REQUEST_RESTORE, "a", "");
}

static void recover(void)
{
	EACH (n, w.nodes)
		n->agent_until = n->link_until = n->managers_until = n->deaf_until = n->mute_until =
			n->drained_until = n->back_off_until = n->sick_until = 0;
	for (int i = 1, n_healthy = 0; n_healthy < 10 * SECOND; i++) {
		REQUIRE(i < RECOVERY_TICKS);
		if (i % (40 * SECOND) == 0)
			help();
		world_tick();
		n_healthy = is_healthy() ? n_healthy + 1 : 0;
	}
}

/* Invariant 4. Neither do writes depend on the agents. */
static void drill_without_managers(void)
{
	event_lose_quorum(NULL, 8 * SECOND);
	EACH (n, w.nodes)
		node_kill_agent(n, below(8 * SECOND));
	for (int i = 0; i < 12 * SECOND; i++) {
		world_tick();
		REQUIRE(is_healthy());
	}
}

/* Returns how long it took until the standby acknowledged a write. */
static int drill_switch(void)
{
	static void (*const causes[])(struct node * n,
				      int ticks) = {node_power_off, event_partition, event_drain,
						    event_shut_down, event_fail_self_check};
	uint64_t standby_id = group_sync(stored_group())->standby_id;
	int cause = below(SW_COUNT(causes)), start = w.tick;
	unsigned n_moves = w.n_moves;

	trace("drill %d", cause);
	causes[cause](&w.nodes[stored_group()->primary_id - 1], TAKEOVER_TICKS);
	for (; w.writer_id != standby_id; world_tick())
		REQUIRE(w.tick - start < TAKEOVER_TICKS);
	REQUIRE(w.n_moves ==
		n_moves + (causes[cause] == event_drain || causes[cause] == event_shut_down));
	return w.tick - start;
}

static void create_cluster(void)
{
	struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

	managers_start(check_change);
	managers_create_cluster(tx);
	REQUIRE(managers_commit(tx) == 0);
	EACH (n, w.nodes)
		n->id = 1 + (uint64_t)(n - w.nodes);
	w.quorum_until = 1;
	world_tick();
	deploy_policy(below(4) != 0);
	deploy_service(1 + below(N_VOLUMES), "");
	for (int i = below(10 * SECOND); i > 0; i--)
		world_tick();
	deploy_policy(true);
}

static bool run(void *arg, uint64_t seed)
{
	int switch_ticks;

	(void)arg;
	managers_init(seed);
	create_cluster();
	events_run_at_random();
	while (w.tick < w.quorum_until)
		world_tick();
	deploy_policy(true);
	recover();
	if (below(3) == 0) {
		events_run_story();
		recover();
	}
	w.may_need_operator = false;
	deploy_service((int)stored_group()->n_members,
		       below(2) ? "restart { condition: RESTART_NONE }" : "");
	recover();
	drill_without_managers();
	switch_ticks = drill_switch();
	recover();
	printf("seed %" PRIu64 ": %u writes, %u takeovers, %u moves, %u eras, switched in %d ms\n",
	       seed, w.n_writes, w.n_takeovers, w.n_moves, w.era + 1, switch_ticks * TICK_MS);
	return true;
}

int main(int argc, char **argv)
{
	w.is_tracing = sw_strv_has(argv, "--trace");
	return sim_run_seeds(argc, argv, run, NULL);
}
