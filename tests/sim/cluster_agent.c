/*
 * Agents that run the real task code (agent/task) on simulated hosts. Sessions are simulated too,
 * in place of agent/cluster/session.c and manager/dispatch/dispatch.c: each status reaches the
 * leader at once, and all statuses are sent again when the session or the leader changes.
 */
#include "proto/msg.h"
#include "tests/sim/cluster.h"

static bool is_attached(const struct agent *a)
{
	const struct manager *m = a->manager >= 0 ? &a->world->managers[a->manager] : NULL;

	return m != NULL && m->raft.core != NULL && assign_is_attached(m->assign, a->node);
}

/* The leader, if the agent's manager can reach it. */
static struct manager *reachable_leader(const struct agent *a)
{
	struct manager *leader = find_leader(a->world);

	return leader != NULL && is_attached(a) &&
			       !a->world->net.blocked[a->manager][leader->net_index]
		       ? leader
		       : NULL;
}

static void agent_on_status(void *arg, const Pb__TaskStatus *s)
{
	struct agent *a = arg;
	struct manager *leader = reachable_leader(a);

	if (leader != NULL && a->epoch == leader->epoch)
		leader_record_status(leader->leader, a->node, s);
	else
		a->epoch = 0;
}

static void send_report(struct agent *a)
{
	struct manager *leader = reachable_leader(a);

	if (leader == NULL)
		return;
	leader_record_heartbeat(leader->leader, a->node, a->world->sim.now);
	assign_set_leader_index(a->world->managers[a->manager].assign, a->node,
				store_index(leader->store));
	if (!a->mute)
		leader_record_applied(
			leader->leader, a->node,
			assign_applied_index(a->world->managers[a->manager].assign, a->node));
	if (a->epoch == leader->epoch)
		return;
	a->epoch = leader->epoch;
	releases_describe(a, leader);
	tasks_report_all(a->host.tasks);
}

static void apply_assignments(struct agent *a, const Pb__Assignments *assignments)
{
	if (assignments->snapshot)
		check_snapshot(a, assignments);
	if (assignments->version < a->last_version)
		world_fail(a->world, "a node received older assignments than before", a->node,
			   a->last_version - assignments->version);
	a->last_version = assignments->version;
	kinds_note_credentials(a, assignments);
	if (assignments->version > a->seen_version)
		a->seen_version = assignments->version;
	tasks_assign(a->host.tasks, assignments);
	check_accepted(a, assignments);
}

static void detach(struct agent *a)
{
	if (is_attached(a))
		assign_detach(a->world->managers[a->manager].assign, a->node);
	a->manager = -1;
	a->epoch = 0;
	views_drop(a, false);
	a->attach_ms = a->world->sim.now + 50 + sw_rand_below(&a->world->sim.rand, 500);
}

static void attach(struct agent *a)
{
	int manager_index = (int)sw_rand_below(&a->world->sim.rand, MANAGERS);

	a->attach_ms = a->world->sim.now + 100;
	if (a->world->managers[manager_index].raft.core == NULL || a->cut_off)
		return;
	a->manager = manager_index;
	assign_attach(a->world->managers[manager_index].assign, a->node,
		      a->seen_version != 0 ? a->seen_version : ASSIGN_SEEN_UNKNOWN);
	send_report(a);
}

/* Reports to the leader that the host refuses connections to the agent's port (manager/hosts.c). */
static void refuse_connections(const struct agent *a)
{
	struct manager *leader = find_leader(a->world);

	if (leader != NULL && !a->cut_off)
		leader_record_refusal(leader->leader, a->node, a->world->sim.now);
}

void agent_tick(struct agent *a)
{
	uint64_t now = a->world->sim.now;
	Pb__Assignments *assignments;

	if (a->down)
		return;
	if (a->host.tasks == NULL && now < a->start_ms) {
		refuse_connections(a);
		return;
	}
	if (a->host.tasks == NULL)
		host_start_agent(&a->host);
	if (a->manager >= 0 && (a->cut_off || !is_attached(a)))
		detach(a);
	if (a->manager < 0 && now >= a->attach_ms)
		attach(a);
	while (a->manager >= 0 && (assignments = assign_next(a->world->managers[a->manager].assign,
							     a->node)) != NULL) {
		apply_assignments(a, assignments);
		msg_free(&assignments->base);
	}
	if (views_apply_due(a) || now >= a->report_ms) {
		a->report_ms = now + REPORT_MS;
		send_report(a);
	}
}

void agent_kill(struct agent *a, uint64_t ms)
{
	detach(a);
	host_kill_agent(&a->host);
	a->seen_version = a->login_version = 0;
	a->start_ms = a->world->sim.now + ms;
}

void agent_crash_host(struct agent *a)
{
	agent_kill(a, 0);
	host_reboot(&a->host);
	views_drop(a, true);
	a->down = true;
}

void agent_init(struct agent *a, struct world *w, uint64_t node_id)
{
	static const struct host_ops ops = {
		.status = agent_on_status,
		.on_pull = kinds_check_pull,
		.on_create = files_check_create,
		.on_start = check_start,
		.on_stop = check_stop,
		.on_view = views_receive,
		.on_forget = views_forget,
		.on_violation = report_violation,
	};

	*a = (struct agent){.world = w, .node = node_id, .manager = -1};
	sw_list_init(&a->views);
	host_init(&a->host, &w->sim, &ops, a);
}

void agent_fini(struct agent *a)
{
	views_drop(a, true);
	host_fini(&a->host);
}
