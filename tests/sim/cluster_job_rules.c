/*
 * An operator deploys a stack in quick succession, while managers and nodes fail. The stack has a
 * migration that often needs its retries, a service that waits for it, and a scheduled job that
 * always fails.
 *
 * The invariants:
 * - On all hosts together, at most one program of the migration runs.
 * - Only an operator's stop or its node's trouble interrupts it.
 * - While it has retries, neither it nor the update that waits for it has failed.
 * - A scheduled run is not retried.
 * - A stopped job begins no run, and its programs end.
 * - A rollback brings the service back even if the old migration fails.
 */
#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/findings.h"
#include "tests/sim/cluster.h"

#include <string.h>

enum { N_STEPS = 40, STEP_MAX_MS = 3000, SETTLE_MS = 15000 };
#define COMPOSE "labels { key: swarm.rules value: compose } "

static struct {
	int version, cron_version;
	bool is_suspended;
	const char *overlap, *migration_image;
	bool has_ended_migration; /* the operator has stopped or killed it */
} story;

static char *stack_text(void)
{
	return sw_asprintf(
		"spec { name: t services { name: t_migrate replicas: 1 " COMPOSE
		"task { restart { condition: RESTART_ON_FAILURE delay_ms: 500 } "
		"container { image: %s env: \"V=%d\" } } } "
		"services { name: t_web replicas: 1 " COMPOSE
		"update { failure_action: FAILURE_CONTINUE } "
		"depends_on { service: t_migrate condition: SERVICE_COMPLETED } "
		"task { container { image: web env: \"V=%d\" } } } "
		"services { name: t_cron mode: REPLICATED_JOB replicas: 1 max_concurrent: "
		"1 " COMPOSE "schedule { cron: \"*/%d * * * * *\" overlap: %s suspend: %s } "
		"task { container { image: " IMAGE_CRASHING " env: \"V=%d\" } } } }",
		story.migration_image, story.version, story.version, SIM_JOB_PERIOD_MS / 1000,
		story.overlap, story.is_suspended ? "true" : "false", story.cron_version);
}

static unsigned count_programs(const struct world *w, const char *image)
{
	unsigned n = 0;

	for (int i = 0; i < N_AGENTS; i++)
		n += host_count_programs(&w->agents[i].host, image);
	return n;
}

/* ---- the invariants ---- */

static void job_rules_on_tick(struct world *w)
{
	if (count_programs(w, IMAGE_FLAKY) > 1)
		world_fail(w, "two migrations run at once", 0, 0);
}

static void check_migration(struct manager *m, const struct store_tx *tx, const Pb__Service *s)
{
	const Pb__UpdateStatus *update = scenario_service(m->store, "t_web")->update;
	struct store_iter it = {0};

	if (story.has_ended_migration)
		return;
	if (scenario_judge(m->store, s).condition.failure.is_present ||
	    (update != NULL && update->automatic))
		world_fail(m->world, "a migration failed a deploy although it had retries", 0, 0);
	for (const Pb__Task *before;
	     (before = store_next_service_task(m->store, s->id, &it)) != NULL;) {
		const Pb__Task *t = store_tx_get(tx, PB__KIND__KIND_TASK, before->id);
		const Pb__Node *n = store_tx_get(tx, PB__KIND__KIND_NODE, before->node_id);

		if (task_is_serving(before) && t != NULL && task_phase(t) == PHASE_STOPPING &&
		    n->state == PB__NODE_STATE__NODE_READY && !n->description->shutting_down)
			world_fail(m->world, "a migration was interrupted", t->id, n->id);
	}
}

static void check_one_attempt(struct manager *m, const Pb__Service *s)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(m->store, s->id, &it)) != NULL;)
		if (t->attempt > 0)
			world_fail(m->world, "a scheduled run was retried", t->id, 0);
}

static void check_stays_stopped(struct manager *m, const struct store_tx *tx, const Pb__Service *s)
{
	const Pb__Service *after = store_tx_get(tx, PB__KIND__KIND_SERVICE, s->id);

	if (s->stopped && after->job != NULL &&
	    after->job->runs != (s->job != NULL ? s->job->runs : 0))
		world_fail(m->world, "a stopped job began a run", s->id, 0);
}

static void job_rules_on_pass(struct manager *m, const struct store_tx *tx)
{
	const Pb__Service *migration = scenario_service(m->store, "t_migrate");
	const Pb__Service *cron = scenario_service(m->store, "t_cron");

	if (migration == NULL)
		return;
	check_migration(m, tx, migration);
	check_one_attempt(m, cron);
	check_stays_stopped(m, tx, migration);
	check_stays_stopped(m, tx, cron);
}

/* ---- the operator ---- */

/* Follows the advice for a lost run, which is to make sure first that its host is off. */
static void give_up_lost_run(struct world *w)
{
	struct manager *leader = find_leader(w);

	if (leader == NULL ||
	    scenario_service(leader->store, "t_migrate")->block != PB__BLOCK__BLOCK_LOST_RUN)
		return;
	for (int i = 0; i < N_AGENTS; i++)
		if (!w->agents[i].is_down &&
		    store_node(leader->store, w->agents[i].node_id)->state ==
			    PB__NODE_STATE__NODE_DOWN)
			agent_crash_host(&w->agents[i]);
	(void)scenario_try(w, &op_service_action, "ref: t_migrate action: TASK_ACTION_KILL");
}

static void act_at_random(struct world *w, bool may_stop_migration)
{
	switch (sw_rand_below(&w->sim.rand, 10)) {
	case 0:
		story.is_suspended = sim_chance(&w->sim, 40);
		break;
	case 1:
		story.cron_version++;
		break;
	case 2:
		(void)scenario_try(w, &op_service_action, "ref: t_cron action: TASK_ACTION_STOP");
		return;
	case 3:
		story.has_ended_migration |= may_stop_migration;
		if (may_stop_migration)
			(void)scenario_try(w, &op_service_action,
					   "ref: t_migrate action: TASK_ACTION_STOP");
		return;
	case 4:
	case 5:
		give_up_lost_run(w);
		return;
	default:
		story.version++;
	}
	sw_autofree char *text = stack_text();

	(void)scenario_try(w, &op_stack_apply, text);
}

static void deploy(struct world *w, const char *migration_image)
{
	story.migration_image = migration_image;
	story.version++;
	sw_autofree char *text = stack_text();

	scenario_do(w, &op_stack_apply, "%s", text);
}

static void await_web(struct world *w, int version)
{
	sw_autofree char *expected = sw_asprintf("V=%d", version);

	scenario_await(w, "t_web");
	if (*w->failure == 0 &&
	    !sw_streq(scenario_service(newest_store(w), "t_web")->spec->task->container->env[0],
		      expected))
		world_fail(w, "the service runs another version", (uint64_t)version, 0);
}

static void repair_everything(struct world *w)
{
	memset(w->net.blocked, 0, sizeof w->net.blocked);
	for (int i = 0; i < N_MANAGERS; i++)
		if (w->managers[i].raft.core == NULL)
			manager_boot(&w->managers[i]);
	for (int i = 0; i < N_AGENTS; i++)
		w->agents[i].is_down = w->agents[i].is_cut_off = w->agents[i].is_network_stuck =
			false;
}

static void job_rules_run(struct world *w, uint64_t seed)
{
	static const char *const overlaps[] = {"OVERLAP_ALLOW", "OVERLAP_FORBID",
					       "OVERLAP_REPLACE"};

	story.overlap = overlaps[seed % SW_COUNT(overlaps)];
	deploy(w, IMAGE_UNSTARTABLE); /* generation 1, whose migration never succeeds */
	deploy(w, IMAGE_FLAKY);
	await_web(w, story.version);
	scenario_do(w, &op_stack_rollback, "ref: t generation: 1");
	await_web(w, 1);

	for (int i = 0; i < N_STEPS && *w->failure == 0; i++) {
		act_at_random(w, /* may_stop_migration */ seed % 2 == 0);
		world_run(w, sw_rand_below(&w->sim.rand, STEP_MAX_MS), sim_chance(&w->sim, 60));
		if (sim_chance(&w->sim, 10))
			repair_everything(w);
	}

	repair_everything(w);
	world_run(w, SETTLE_MS, /* inject_faults */ false);
	deploy(w, IMAGE_FLAKY);
	await_web(w, story.version);
	scenario_await(w, "t_migrate");
	scenario_do(w, &op_service_action, "ref: t_cron action: TASK_ACTION_STOP");
	world_run(w, SETTLE_MS, /* inject_faults */ false);
	if (count_programs(w, IMAGE_CRASHING) > 0)
		world_fail(w, "a stopped job still runs", 0, 0);
}

const struct scenario job_rules_scenario = {.name = "jobs",
					    .run = job_rules_run,
					    .on_tick = job_rules_on_tick,
					    .on_pass = job_rules_on_pass};
