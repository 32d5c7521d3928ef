/*
 * Simulates upgrades of agents and managers at random moments. In some runs, agents and managers
 * are also downgraded. In the other runs, operators upgrade the data format once all nodes support
 * a newer one. cluster_manager.c checks that no manager encounters an entry or a snapshot that its
 * release does not understand.
 */
#include "base/mem.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "tests/sim/cluster.h"

enum {
	OLD_FORMAT = FORMAT_VERSION(0, 6),
	NEW_FORMAT = FORMAT_VERSION(0, 7),
	RECORD_FORMATS_INTERVAL_MS = 100
};

void upgrades_init(struct world *w)
{
	w->may_downgrade = w->scenario == NULL && sim_chance(&w->sim, 50);
	w->first_format = !w->may_downgrade && sim_chance(&w->sim, 50) ? NEW_FORMAT : OLD_FORMAT;
	if (w->scenario != NULL)
		w->first_format = NEW_FORMAT;
	for (int i = 0; i < N_MANAGERS; i++)
		w->managers[i].max_format_version = w->first_format;
	/*
	 * Runs without downgrades are meant to test a format upgrade, which has to wait until every
	 * agent has been upgraded. To make that likely, only one agent starts with the old release
	 * in those runs.
	 */
	for (int i = 0; i < N_AGENTS; i++)
		w->agents[i].max_format_version =
			w->may_downgrade || i == 0 ? w->first_format : NEW_FORMAT;
}

static void install_manager_release(struct manager *m, uint32_t format_version)
{
	bool was_running = m->raft.core != NULL;

	if (m->max_format_version == format_version)
		return;
	if (was_running)
		manager_crash(m);
	m->max_format_version = format_version;
	if (was_running)
		manager_boot(m);
}

static void install_agent_release(struct agent *a, uint32_t format_version)
{
	if (a->max_format_version != format_version && !a->is_down)
		agent_kill(a, sw_rand_below(&a->world->sim.rand, 1000));
	a->max_format_version = format_version;
}

static void ignore_result(void *arg, int rc)
{
	(void)arg, (void)rc;
}

/*
 * Records the format version that each manager supports, as a manager does when it starts
 * (manager/membership.c).
 */
static void record_manager_formats(struct world *w, struct manager *leader)
{
	for (int i = 0; i < N_MANAGERS; i++) {
		const Pb__Node *n = store_node(leader->store, (uint64_t)i + 1);
		struct store_tx *tx;

		if (w->managers[i].raft.core == NULL || n == NULL ||
		    n->manager_format_version == w->managers[i].max_format_version)
			continue;
		tx = store_tx_new(leader->store, sw_wall_ms());
		((Pb__Node *)store_tx_edit(tx, PB__KIND__KIND_NODE, n->id))
			->manager_format_version = w->managers[i].max_format_version;
		manager_propose(leader, tx, ignore_result, NULL);
		store_tx_free(tx);
	}
}

void report_supported_format(const struct agent *a, struct manager *leader)
{
	const Pb__Node *n = store_node(leader->store, a->node_id);
	Pb__NodeDescription *d;

	if (n == NULL)
		return;
	d = msg_clone_of(Pb__NodeDescription, n->description);
	d->format_version = a->max_format_version;
	d->shutting_down = a->shutdown_since_ms != 0;
	msg_set_str(&d->problem, d->shutting_down ? "its host is shutting down" : "");
	leader_record_description(leader->leader_logic, a->node_id, d);
	msg_free(&d->base);
}

/* Upgrades the data format, as `swarmctl update --data-format-upgrade now` does. */
static void upgrade_data_format(struct manager *leader)
{
	const Pb__Cluster *cluster = store_cluster(leader->store);
	Pb__ClusterUpdateRequest request = PB__CLUSTER_UPDATE_REQUEST__INIT;
	Pb__IdReply reply = PB__ID_REPLY__INIT;
	struct control c = control_context_of(leader);
	struct store_tx *tx;

	if (cluster == NULL || cluster->next_format_version == 0)
		return;
	tx = store_tx_new(leader->store, sw_wall_ms());
	request.cluster = (Pb__Cluster *)ctl_redacted_copy(PB__KIND__KIND_CLUSTER,
							   (const struct store_object *)cluster);
	request.cluster->format_version = cluster->next_format_version;
	if (ctl_tx_for_cluster_update(&c, tx, &request.base, &reply.base, NULL) != 0)
		world_fail(leader->world, "the data format could not be upgraded",
			   cluster->format_version, cluster->next_format_version);
	else
		client_propose(leader, tx, ignore_result, NULL);
	msg_free(&request.cluster->base);
	store_tx_free(tx);
}

void upgrades_tick(struct world *w, bool inject_faults)
{
	struct sw_rand *rng = &w->sim.rand;
	struct manager *leader = find_leader(w);
	uint32_t format_version =
		w->may_downgrade && sim_chance(&w->sim, 50) ? OLD_FORMAT : NEW_FORMAT;

	if (leader != NULL && w->sim.now_ms % RECORD_FORMATS_INTERVAL_MS == 0)
		record_manager_formats(w, leader);
	if (!inject_faults)
		return;
	if (leader != NULL && w->sim.now_ms % 1000 == 0)
		create_card_services(leader);
	if (sw_rand_below(rng, 1500) == 0)
		install_manager_release(&w->managers[sw_rand_below(rng, N_MANAGERS)],
					format_version);
	if (sw_rand_below(rng, 500) == 0)
		install_agent_release(&w->agents[sw_rand_below(rng, N_AGENTS)], format_version);
	if (leader != NULL && !w->may_downgrade && sw_rand_below(rng, 100) == 0)
		upgrade_data_format(leader);
}

void upgrade_all_hosts(struct world *w)
{
	for (int i = 0; i < N_MANAGERS; i++)
		install_manager_release(&w->managers[i], NEW_FORMAT);
	for (int i = 0; i < N_AGENTS; i++)
		install_agent_release(&w->agents[i], NEW_FORMAT);
	for (int i = 0; i < 20 && w->failure[0] == 0; i++) {
		struct manager *leader;

		world_run(w, 1000, /* inject_faults */ false);
		leader = find_leader(w);
		if (leader != NULL &&
		    format_version_of_cluster(store_cluster(leader->store)) == NEW_FORMAT)
			return;
		if (leader != NULL)
			upgrade_data_format(leader);
	}
	world_fail(w, "the data format was not upgraded", 0, 0);
}
