/*
 * The table of planned replacements: cause × the visitors' way in × health check × rules. Each seed is
 * one cell. The program takes four seconds to listen, and no request may be lost: at every moment,
 * each node has a task to send connections to, and sends them only to programs that listen.
 */
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "tests/sim/cluster.h"

#include <stdio.h>

enum { REPLICAS = 2, HOME_NODE = 4, SETTLE_MS = 40000 };
#define COMPOSE "labels { key: swarm.rules value: compose } "

static const struct way {
	const char *name, *spec;
	uint64_t network_id;
} ways[] = {
	{"route", "http { host: web.test port: 80 }", PB__NETWORK_ID__NETWORK_INGRESS},
	{"published port", "ports { target: 80 }", PB__NETWORK_ID__NETWORK_INGRESS},
	{"service name", "labels { key: swarm.expose value: \"80\" }", NETWORK_ID},
};

static struct cell {
	const struct way *way;
	const char *image, *rules;
	/* What the stack's file says now. */
	int version, db_version;
	const char *constraint, *rebalance;
	bool is_broken;

	bool has_visitors;
} cell;

static void deploy(struct world *w)
{
	scenario_do(w, &op_stack_apply,
		    "spec { name: t services { name: t_web replicas: %d %s %s rebalance: %s "
		    "depends_on { service: t_db restart: true } "
		    "task { networks { name: " NETWORK_NAME " } placement { constraints: \"%s\" } "
		    "container { image: %s env: \"V=%d\" secrets { name: %s target: file } } } } "
		    "services { name: t_db replicas: 1 task { container { image: db env: \"V=%d\" "
		    "} } } "
		    "services { name: t_client mode: GLOBAL "
		    "task { networks { name: " NETWORK_NAME " } container { image: client } } } }",
		    REPLICAS, cell.rules, cell.way->spec, cell.rebalance, cell.constraint,
		    cell.is_broken ? IMAGE_UNSTARTABLE : cell.image, cell.version, w->files[0].name,
		    cell.db_version);
}

static void set_node(struct world *w, uint64_t id, const char *availability, const char *pool)
{
	scenario_do(w, &op_node_update,
		    "ref: \"%s\" spec { availability: %s labels { key: pool value: %s } }",
		    sw_id_format(id).text, availability, pool);
}

/* ---- the causes, as manager/orch/replace.c lists them ---- */

static void deploy_new_version(struct world *w)
{
	cell.version++;
	deploy(w);
}

static void roll_stack_back(struct world *w)
{
	scenario_do(w, &op_stack_rollback, "ref: t");
}

static void roll_service_back(struct world *w)
{
	scenario_do(w, &op_service_update, "id: %s rollback: true",
		    sw_id_format(scenario_service(newest_store(w), "t_web")->id).text);
}

/* One replica has the next version when the one after it fails, and so has to go back. */
static void roll_back_automatically(struct world *w)
{
	deploy_new_version(w);
	world_run(w, 8000, /* inject_faults */ false);
	cell.is_broken = true;
	deploy(w);
}

static void change_secret(struct world *w)
{
	rewrite_secret_or_config(find_leader(w), &w->files[0]);
}

static void replace_dependency(struct world *w)
{
	cell.db_version++;
	deploy(w);
}

static void add_node(struct world *w)
{
	set_node(w, HOME_NODE + 1, "ACTIVE", "web");
}

static void drain(struct world *w)
{
	add_node(w);
	set_node(w, HOME_NODE, "DRAIN", "web");
}

static void change_constraint(struct world *w)
{
	cell.constraint = "node.labels.pool!=web";
	deploy(w);
}

static void change_label(struct world *w)
{
	add_node(w);
	set_node(w, HOME_NODE, "ACTIVE", "other");
}

static void rebalance(struct world *w)
{
	add_node(w);
	scenario_do(w, &op_rebalance, "service: t_web");
}

static void rebalance_on_join(struct world *w)
{
	cell.rebalance = "REBALANCE_ON_JOIN";
	deploy(w);
	add_node(w);
	world_run(w, 60000, /* inject_faults */ false); /* a new node must first prove steady */
}

static const struct cause {
	const char *name;
	void (*bring_about)(struct world *w);
} causes[] = {
	{"deploy", deploy_new_version},
	{"stack rollback", roll_stack_back},
	{"service rollback", roll_service_back},
	{"automatic rollback", roll_back_automatically},
	{"changed secret", change_secret},
	{"replaced dependency", replace_dependency},
	{"drain", drain},
	{"changed constraint", change_constraint},
	{"changed label", change_label},
	{"rebalance", rebalance},
	{"node that joins", rebalance_on_join},
};

/* ---- the visitors ---- */

static void visit_through(struct world *w, const struct agent *entry)
{
	const struct store *store = newest_store(w);
	uint64_t web_id = scenario_service(store, "t_web")->id;
	struct store_iter it = {0};
	bool has_target = false;

	for (const Pb__Task *t; (t = store_next_service_task(store, web_id, &it)) != NULL;) {
		if (!agent_sends_connections_to(entry, t->id, cell.way->network_id))
			continue;
		has_target = true;
		if (!host_task_is_healthy(&find_agent_by_node_id(w, t->node_id)->host, t->id))
			world_fail(w, "a request went to a program that does not listen", t->id,
				   entry->node_id);
	}
	if (!has_target)
		world_fail(w, "a node had no task for a request", 0, entry->node_id);
}

static void replacements_on_tick(struct world *w)
{
	/* A drained node has no client that could use the service's name. */
	for (int i = 0; cell.has_visitors && i < N_AGENTS; i++)
		if (w->agents[i].node_id != HOME_NODE || cell.way->network_id != NETWORK_ID)
			visit_through(w, &w->agents[i]);
}

static bool has_task_created_since(const struct store *store, int64_t since_ms)
{
	uint64_t web_id = scenario_service(store, "t_web")->id;
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(store, web_id, &it)) != NULL;)
		if (task_is_serving(t) && t->created_ms >= since_ms)
			return true;
	return false;
}

static void replacements_run(struct world *w, uint64_t seed)
{
	const struct cause *cause = &causes[seed % SW_COUNT(causes)];
	uint64_t rest = seed / SW_COUNT(causes);
	bool has_check = rest / SW_COUNT(ways) % 2 == 1,
	     is_stack = rest / SW_COUNT(ways) / 2 % 2 == 1;

#define STOP_FIRST  "update { parallelism: 1 failure_action: FAILURE_ROLLBACK } "
#define START_FIRST "update { parallelism: 1 order: START_FIRST failure_action: FAILURE_ROLLBACK } "
	cell = (struct cell){.way = &ways[rest % SW_COUNT(ways)],
			     .image = has_check ? IMAGE_SLOW_CHECKED : IMAGE_SLOW,
			     .rules = COMPOSE,
			     .constraint = "node.labels.pool==web",
			     .rebalance = "REBALANCE_NEVER"};
	if (is_stack)
		cell.rules = START_FIRST "rollback { parallelism: 1 order: START_FIRST }";
	else if (cell.way->network_id == NETWORK_ID) /* by default, it would stop first */
		cell.rules = START_FIRST COMPOSE;
	else if (rest / SW_COUNT(ways) / 4 % 2 == 1) /* the other replica must serve meanwhile */
		cell.rules = STOP_FIRST COMPOSE;
	printf("%s, %s, %s health check, %s rules%s; ", cause->name, cell.way->name,
	       has_check ? "a" : "no", is_stack ? "stack" : "Compose's",
	       sw_streq(cell.rules, STOP_FIRST COMPOSE) ? ", stop first" : "");
	set_node(w, HOME_NODE, "ACTIVE", "web");
	for (int i = 0; i < 2; i++) { /* a rollback needs an earlier version */
		deploy_new_version(w);
		scenario_await(w, "t_web");
	}
	int64_t began_ms = sw_wall_ms();

	cell.has_visitors = true;
	if (*w->failure == 0)
		cause->bring_about(w);
	world_run(w, SETTLE_MS, /* inject_faults */ false);
	scenario_await(w, "t_web");
	if (*w->failure == 0 && !has_task_created_since(newest_store(w), began_ms))
		world_fail(w, "no task was replaced", 0, 0);
}

const struct scenario replacements_scenario = {
	.name = "replacements", .run = replacements_run, .on_tick = replacements_on_tick};
