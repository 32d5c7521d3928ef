/*
 * The simulated agents run the real task code (agent/task) on simulated hosts. This file also
 * simulates their sessions, replacing agent/cluster/session.c and manager/dispatch/dispatcher.c.
 * Each task status reaches the leader at once, and all statuses are sent again when the session or
 * the leader changes. To detect a change of leader, an agent compares epochs: every newly elected
 * leader gets a unique epoch number.
 *
 * An agent is "attached" while it has a session. An agent's `host.tasks` is NULL while the agent is
 * not running, and a manager's `raft.core` is NULL while the manager is down.
 */
#include "proto/msg.h"
#include "tests/lib/assignments.h"
#include "tests/sim/cluster.h"

static bool is_attached(const struct agent *a)
{
	const struct manager *m =
		a->manager_index >= 0 ? &a->world->managers[a->manager_index] : NULL;

	return m != NULL && m->raft.core != NULL && assigner_is_attached(m->assigner, a->node_id);
}

/* Returns the leader, or NULL if the agent's manager can't reach it. */
static struct manager *reachable_leader(const struct agent *a)
{
	struct manager *leader = find_leader(a->world);

	return leader != NULL && is_attached(a) &&
			       !a->world->net.blocked[a->manager_index][leader->host_number]
		       ? leader
		       : NULL;
}

static void agent_on_status(void *arg, const Pb__TaskStatus *s)
{
	struct agent *a = arg;
	struct manager *leader = reachable_leader(a);

	if (leader != NULL && a->statuses_sent_epoch == leader->epoch)
		leader_record_status(leader->leader_logic, a->node_id, s);
	else
		a->statuses_sent_epoch = 0;
}

/*
 * Sends a heartbeat to the leader, and reports which network changes the agent has applied. If this
 * leader does not have the status of every task yet, sends the statuses too.
 */
static void send_report(struct agent *a)
{
	struct manager *leader = reachable_leader(a);

	if (leader == NULL)
		return;
	leader_record_heartbeat(leader->leader_logic, a->node_id, a->world->sim.now_ms);
	assigner_set_leader_raft_index(a->world->managers[a->manager_index].assigner, a->node_id,
				       store_applied_index(leader->store));
	if (!a->is_network_stuck)
		leader_record_network_applied_index(
			leader->leader_logic, a->node_id,
			assigner_acked_index(a->world->managers[a->manager_index].assigner,
					     a->node_id));
	if (a->statuses_sent_epoch == leader->epoch)
		return;
	a->statuses_sent_epoch = leader->epoch;
	report_supported_format(a, leader);
	tasks_report_all(a->host.tasks);
}

static void apply_assignments(struct agent *a, const Pb__Assignments *assignments)
{
	if (assignments->snapshot)
		check_assignment_snapshot(a, assignments);
	if (assignments->version < a->highest_version_ever_seen)
		world_fail(a->world, "a node received assignments out of order", a->node_id,
			   a->highest_version_ever_seen - assignments->version);
	a->highest_version_ever_seen = assignments->version;
	record_received_credentials(a, assignments);
	if (assignments->version > a->assignments_version)
		a->assignments_version = assignments->version;
	held_views_update(&a->held_views, assignments);
	tasks_apply_assignments(a->host.tasks, assignments);
	check_tasks_accepted(a, assignments);
}

static void detach(struct agent *a)
{
	if (is_attached(a))
		assigner_detach(a->world->managers[a->manager_index].assigner, a->node_id);
	a->manager_index = -1;
	a->statuses_sent_epoch = 0;
	a->next_attach_ms = a->world->sim.now_ms + 50 + sw_rand_below(&a->world->sim.rand, 500);
}

static void attach(struct agent *a)
{
	int manager_index = (int)sw_rand_below(&a->world->sim.rand, N_MANAGERS);

	a->next_attach_ms = a->world->sim.now_ms + 100;
	if (a->world->managers[manager_index].raft.core == NULL || a->is_cut_off)
		return;
	a->manager_index = manager_index;
	assigner_attach(a->world->managers[manager_index].assigner, a->node_id,
			a->assignments_version != 0 ? a->assignments_version
						    : ASSIGNER_INDEX_UNKNOWN);
	sw_automsg Pb__HeldViews *held = held_views_describe(&a->held_views);

	assigner_resume_views(a->world->managers[manager_index].assigner, a->node_id, held);
	send_report(a);
}

/*
 * Tells the leader that the agent's port refuses connections, which means that the host is up but
 * the agent is not running. In a real manager, manager/hosts.c does this.
 */
static void report_refused_connection(const struct agent *a)
{
	struct manager *leader = find_leader(a->world);

	if (leader != NULL && !a->is_cut_off)
		leader_record_connection_refused(leader->leader_logic, a->node_id,
						 a->world->sim.now_ms);
}

void agent_tick(struct agent *a)
{
	uint64_t now = a->world->sim.now_ms;
	Pb__Assignments *assignments;

	if (a->shutdown_is_done) {
		agent_crash_host(a);
		a->is_down = !a->world->faults_ended;
	}
	if (a->is_down)
		return;
	if (a->host.tasks == NULL && now < a->restart_at_ms) {
		report_refused_connection(a);
		return;
	}
	if (a->host.tasks == NULL)
		host_start_agent(&a->host);
	if (a->manager_index >= 0 && (a->is_cut_off || !is_attached(a)))
		detach(a);
	if (a->manager_index < 0 && now >= a->next_attach_ms)
		attach(a);
	while (a->manager_index >= 0 &&
	       (assignments = assigner_next_message(a->world->managers[a->manager_index].assigner,
						    a->node_id)) != NULL) {
		apply_assignments(a, assignments);
		msg_free(&assignments->base);
	}
	if (apply_due_network_changes(a) || now >= a->next_report_ms) {
		a->next_report_ms = now + REPORT_INTERVAL_MS;
		send_report(a);
	}
}

void agent_kill(struct agent *a, uint64_t downtime_ms)
{
	detach(a);
	drop_network_changes(a, /* including_applied */ false);
	held_views_clear(&a->held_views);
	host_kill_agent(&a->host);
	a->shutdown_since_ms = 0;
	a->shutdown_is_done = false;
	a->assignments_version = a->credentials_version = 0;
	a->restart_at_ms = a->world->sim.now_ms + downtime_ms;
}

void agent_crash_host(struct agent *a)
{
	agent_kill(a, 0);
	host_reboot(&a->host);
	drop_network_changes(a, /* including_applied */ true);
	a->is_down = true;
}

void agent_init(struct agent *a, struct world *w, uint64_t node_id)
{
	static const struct host_ops ops = {
		.on_status = agent_on_status,
		.on_pull = check_pull_credentials,
		.on_create = check_container_files,
		.on_start = check_task_may_start,
		.on_stop = check_task_may_stop,
		.on_network_view = agent_on_network_view,
		.on_forget_network = agent_on_forget_network,
		.on_violation = report_violation,
	};

	*a = (struct agent){.world = w, .node_id = node_id, .manager_index = -1};
	sw_list_init(&a->pending_view_changes);
	host_init(&a->host, &w->sim, &ops, a);
}

void agent_fini(struct agent *a)
{
	drop_network_changes(a, /* including_applied */ true);
	held_views_clear(&a->held_views);
	host_fini(&a->host);
}
