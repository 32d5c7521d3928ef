/*
 * Simulates whole clusters in virtual time. Each run is determined by its seed. Managers run the
 * real code for Raft, the store, the leader's loop and task assignment. The managers' network is
 * unreliable, and their disks lose unsynced data. Agents run the real task code on hosts where any
 * operation can fail. cluster.h lists the simulator's source files.
 *
 *	cluster_sim [--scenario replacements|jobs] [--seeds N --from S]
 *
 * As log entries are applied, the simulator checks that all managers have the same state at the
 * same index, and that the invariants of cluster_check.c hold.
 */
#include "base/mem.h"
#include "base/str.h"
#include "proto/cluster.h"
#include "proto/msg.h"
#include "tests/sim/cluster.h"
#include "tests/sim/sim_seeds.h"

#include <stdio.h>
#include <string.h>

void world_fail(struct world *w, const char *message, uint64_t a, uint64_t b)
{
	if (w->failure[0] == 0)
		snprintf(w->failure, sizeof w->failure, "%s (%llu, %llu) at %llu ms", message,
			 (unsigned long long)a, (unsigned long long)b,
			 (unsigned long long)w->sim.now_ms);
}

static void cause_or_repair_random_fault(struct world *w)
{
	struct manager *m = &w->managers[sw_rand_below(&w->sim.rand, N_MANAGERS)];
	struct agent *a = &w->agents[sw_rand_below(&w->sim.rand, N_AGENTS)];

	switch (sw_rand_below(&w->sim.rand, 12)) {
	case 0:
		if (m->raft.core != NULL)
			manager_crash(m);
		break;
	case 1:
	case 2:
		if (m->raft.core == NULL)
			manager_boot(m);
		break;
	case 3: /* blocks a manager's traffic in one or both directions */
		for (int i = 0; i < N_MANAGERS; i++) {
			w->net.blocked[m->host_number][i] = true;
			w->net.blocked[i][m->host_number] = sim_chance(&w->sim, 80);
		}
		break;
	case 4:
		memset(w->net.blocked, 0, sizeof w->net.blocked);
		break;
	case 5:
		if (a->host.tasks != NULL && a->shutdown_since_ms == 0 && sim_chance(&w->sim, 40))
			agent_shut_down_host(a);
		else if (!a->is_down)
			agent_crash_host(a);
		break;
	case 6: /* boots a crashed host, unless the node is waiting to be replaced */
		a->is_down = a->next_node_id != 0;
		break;
	case 7: /* cuts an agent off from all managers */
		a->is_cut_off = true;
		break;
	case 8: /* stops a node from applying network changes */
		a->is_network_stuck = true;
		break;
	case 9:
		a->is_network_stuck = false;
		break;
	case 10:
		if (!a->is_down)
			agent_kill(a, sw_rand_below(&w->sim.rand, MAX_AGENT_DOWNTIME_MS));
		break;
	default:
		a->is_cut_off = false;
	}
}

void world_run(struct world *w, uint64_t duration_ms, bool inject_faults)
{
	for (uint64_t end_ms = w->sim.now_ms + duration_ms;
	     w->sim.now_ms < end_ms && w->failure[0] == 0;) {
		uint64_t until_ms = w->sim.now_ms + 1;

		while (sim_step(&w->sim, until_ms) && w->failure[0] == 0)
			;
		for (int i = 0; i < N_MANAGERS; i++)
			manager_tick(&w->managers[i]);
		for (int i = 0; i < N_AGENTS && w->sim.now_ms % 5 == 0; i++)
			agent_tick(&w->agents[i]);
		client_tick(w);
		upgrades_tick(w, inject_faults && w->scenario == NULL);
		if (w->scenario != NULL && w->sim.now_ms % 5 == 0)
			w->scenario->on_tick(w);
		if (inject_faults && sw_rand_below(&w->sim.rand, 300) == 0)
			cause_or_repair_random_fault(w);
	}
}

static void bootstrap_on_done(void *arg, int rc)
{
	*(bool *)arg = rc == 0;
}

static void add_network(struct store_tx *tx, uint64_t id, const char *name)
{
	Pb__Network *n = sw_new(Pb__Network);

	pb__network__init(n);
	n->id = id;
	n->spec = sw_new(Pb__NetworkSpec);
	pb__network_spec__init(n->spec);
	msg_set_str(&n->spec->name, name);
	store_tx_create(tx, PB__KIND__KIND_NETWORK, n);
}

static void create_first_services(struct world *w, struct manager *leader, struct store_tx *tx)
{
	struct control control = control_context_of(leader);

	w->job_ids[0] = sim_job_create(tx, &w->sim.rand, "job", false);
	w->job_ids[1] = sim_job_create(tx, &w->sim.rand, "cron", true);
	create_stateful_services(tx, &control);
	/* These cover global mode, devices, and dependencies between services. */
	create_special_case_services(w, tx, &control);
}

static void bootstrap_cluster(struct world *w)
{
	bool created = false;

	for (int i = 0; i < 20 && !created && w->failure[0] == 0; i++) {
		struct manager *leader;

		world_run(w, 1000, /* inject_faults */ false);
		leader = find_leader(w);
		if (leader == NULL || created)
			continue;
		struct store_tx *tx = store_tx_new(leader->store, sw_wall_ms());
		Pb__Cluster *c = sw_new(Pb__Cluster);

		pb__cluster__init(c);
		c->id = 1;
		cluster_set_defaults(c);
		c->format_version = w->first_format;
		c->placement = sim_chance(&w->sim, 50) ? PB__PLACEMENT_STRATEGY__PLACEMENT_BINPACK
						       : PB__PLACEMENT_STRATEGY__PLACEMENT_SPREAD;
		msg_add_str(&c->address_pools, &c->n_address_pools, "10.0.0.0/8");
		store_tx_create(tx, PB__KIND__KIND_CLUSTER, c);
		add_network(tx, NETWORK_ID, NETWORK_NAME);
		add_network(tx, SECOND_NETWORK_ID, SECOND_NETWORK_NAME);
		for (uint64_t id = 1; id <= N_AGENTS; id++)
			add_simulated_node(tx, id);
		w->last_node_id = N_AGENTS;
		create_secrets_and_configs(leader, tx);
		if (w->scenario == NULL)
			create_first_services(w, leader, tx);
		else
			c->placement = PB__PLACEMENT_STRATEGY__PLACEMENT_SPREAD;
		if (manager_propose(leader, tx, bootstrap_on_done, &created))
			world_run(w, 500, /* inject_faults */ false);
		store_tx_free(tx);
	}
	if (!created)
		world_fail(w, "the cluster was not created", 0, 0);
}

static void run_random_requests(struct world *w)
{
	/* Each kind of disk fault has a probability of 1%. */
	for (int i = 0; i < N_MANAGERS; i++)
		sim_disk_set_faults(w->managers[i].raft.disk, 1, 1);
	if (w->failure[0] == 0)
		world_run(w, FAULT_PHASE_MS, /* inject_faults */ true);
	if (w->failure[0] == 0)
		world_heal(w);
}

static bool run_seed(void *arg, uint64_t seed)
{
	struct world *w = sw_new(struct world);
	bool passed;

	w->scenario = arg;
	w->faults_ended = w->scenario != NULL; /* that is, there are no random requests */
	sim_init(&w->sim, seed);
	w->net = (struct sim_net){
		.sim = &w->sim, .loss_percent = 5, .duplicate_percent = 5, .max_delay_ms = 20};
	w->net.deliver = deliver_to_manager;
	w->net.arg = w;
	for (int i = 0; i < N_MANAGERS; i++)
		manager_init(&w->managers[i], w, i);
	for (int i = 0; i < N_AGENTS; i++)
		agent_init(&w->agents[i], w, (uint64_t)i + 1);
	upgrades_init(w);
	world_run(w, 50, /* inject_faults */ false);
	for (int i = 0; i < N_MANAGERS; i++)
		manager_boot(&w->managers[i]);
	bootstrap_cluster(w);
	for (int i = 0; i < N_AGENTS; i++)
		w->agents[i].host.faults_disabled = w->scenario != NULL;
	if (w->scenario != NULL)
		w->scenario->run(w, seed);
	else
		run_random_requests(w);
	passed = w->failure[0] == 0;
	printf("seed %llu: %s, %llu entries, %zu services; checked %llu task stops, "
	       "%llu reachable tasks, %llu deploys\n",
	       (unsigned long long)seed, passed ? "passed" : w->failure,
	       (unsigned long long)w->max_applied_index, w->n_services,
	       (unsigned long long)w->n_stop_checks, (unsigned long long)w->n_reachability_checks,
	       (unsigned long long)w->n_deploys_checked);
	for (int i = 0; i < N_MANAGERS; i++)
		if (w->managers[i].raft.core != NULL)
			manager_crash(&w->managers[i]);
	ordered_map_fini(&w->stopping_since);
	ordered_map_fini(&w->running_since);
	ordered_map_fini(&w->file_contents);
	ordered_map_fini(&w->generation_fingerprints);
	sim_fini(&w->sim);
	for (int i = 0; i < N_AGENTS; i++)
		agent_fini(&w->agents[i]);
	for (int i = 0; i < N_MANAGERS; i++)
		sim_member_fini(&w->managers[i].raft);
	free(w);
	return passed;
}

int main(int argc, char **argv)
{
	static const struct scenario *const scenarios[] = {&replacements_scenario,
							   &job_rules_scenario};

	if (argc < 3 || !sw_streq(argv[1], "--scenario"))
		return sim_run_seeds(argc, argv, run_seed, NULL);
	for (size_t i = 0; i < SW_COUNT(scenarios); i++)
		if (sw_streq(argv[2], scenarios[i]->name))
			return sim_run_seeds(argc, argv, run_seed, (void *)scenarios[i]);
	fprintf(stderr, "no such scenario: %s\n", argv[2]);
	return 2;
}
