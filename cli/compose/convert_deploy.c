/* Converts a service's `deploy:` section: mode, updates, restarts, resources and placement. */
#include "base/cron.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/compose/convert.h"
#include "proto/msg.h"

static const char *const modes[] = {"replicated", "global", "replicated-job", "global-job", NULL};
static const char *const actions[] = {"pause", "continue", "rollback", NULL};
static const char *const orders[] = {"stop-first", "start-first", NULL};
static const char *const conditions[] = {"any", "on-failure", "none", "always", NULL};
static const char *const endpoints[] = {"vip", "dnsrr", NULL};

/*
 * Whether the service should run only once. As in `docker compose up`, this is the default if
 * another service waits for it to complete.
 */
static bool runs_once(const struct convert *c, const struct yaml_node *service, const char *key)
{
	const struct yaml_node *deploy = yaml_get(service, "deploy");
	const char *restart = yaml_get_text(service, "restart");

	return sw_strmap_has(&c->awaited, key) && yaml_get(deploy, "mode") == NULL &&
	       yaml_get(deploy, "restart_policy") == NULL && yaml_get(deploy, "schedule") == NULL &&
	       yaml_get(service, "x-cron") == NULL &&
	       (sw_is_empty(restart) || sw_streq(restart, "no"));
}

static void convert_mode(struct convert *c, Pb__ServiceSpec *out, const struct yaml_node *service,
			 const struct yaml_node *deploy, const struct compose_path *path)
{
	bool in_deploy = yaml_get_text(deploy, "replicas") != NULL;
	const struct yaml_node *from = in_deploy ? deploy : service;
	const char *key = in_deploy ? "replicas" : "scale";

	out->mode = (Pb__ServiceMode)convert_choice(c, deploy, "mode", modes, path);
	if (yaml_get_text(deploy, "mode") == NULL &&
	    (out->schedule != NULL || runs_once(c, service, path->up->key)))
		out->mode = PB__SERVICE_MODE__REPLICATED_JOB;
	if (in_deploy && yaml_get_text(service, "scale") != NULL &&
	    !sw_streq(yaml_get_text(service, "scale"), yaml_get_text(deploy, "replicas")))
		convert_error(c, yaml_get(service, "scale"), path->up, "scale",
			      "differs from deploy.replicas, which is %.20s",
			      yaml_get_text(deploy, "replicas"));
	if (out->mode == PB__SERVICE_MODE__REPLICATED ||
	    out->mode == PB__SERVICE_MODE__REPLICATED_JOB) {
		out->replicas =
			convert_count(c, from, key, 1, 1000000, in_deploy ? path : path->up);
		if (out->mode == PB__SERVICE_MODE__REPLICATED_JOB)
			out->max_concurrent = convert_count(c, deploy, "max_concurrent",
							    out->replicas, 1000000, path);
	} else if (yaml_get_text(from, key)) {
		convert_error(c, yaml_get(from, key), in_deploy ? path : path->up, key,
			      "needs mode replicated or replicated-job, not %s", modes[out->mode]);
	}
}

static void convert_history(struct convert *c, Pb__Schedule *out, const struct yaml_node *schedule,
			    const struct compose_path *path)
{
	const struct yaml_node *history = yaml_get(schedule, "history");
	struct compose_path key_path = {path, "history", 0};

	if (yaml_get_text(history, "success")) {
		out->_keep_good_case = PB__SCHEDULE___KEEP_GOOD_KEEP_GOOD;
		out->keep_good = (uint32_t)convert_count(c, history, "success", 0, 1000, &key_path);
	}
	if (yaml_get_text(history, "failure")) {
		out->_keep_bad_case = PB__SCHEDULE___KEEP_BAD_KEEP_BAD;
		out->keep_bad = (uint32_t)convert_count(c, history, "failure", 0, 1000, &key_path);
	}
}

/*
 * Converts deploy.schedule, or the service's x-cron. The expression is parsed here, so that errors
 * have a position.
 */
static Pb__Schedule *convert_schedule(struct convert *c, const struct yaml_node *parent,
				      const char *key, const struct compose_path *path)
{
	static const char *const overlaps[] = {"allow", "forbid", "replace", NULL};
	const struct yaml_node *schedule = yaml_get(parent, key);
	const char *cron = yaml_get_text(schedule, "cron"),
		   *zone = yaml_get_text(schedule, "timezone");
	struct compose_path key_path = {path, key, 0};
	struct sw_error err = {0};
	struct sw_cron parsed;
	Pb__Schedule *out;

	if (schedule == NULL)
		return NULL;
	out = CONVERT_NEW(Pb__Schedule, PB__SCHEDULE__INIT);
	msg_set_str(&out->cron, cron ? cron : "");
	msg_set_str(&out->timezone, zone ? zone : "");
	out->overlap = (Pb__Overlap)convert_choice(c, schedule, "overlap", overlaps, &key_path);
	out->suspend = convert_bool(schedule, "suspend");
	out->start_deadline_ms = convert_ms(schedule, "start_deadline");
	convert_history(c, out, schedule, &key_path);
	if (cron && sw_cron_parse(cron, &parsed, &err) != 0)
		convert_error(c, yaml_get(schedule, "cron"), &key_path, "cron", "%s", err.msg);
	return out;
}

static void convert_rebalance(struct convert *c, Pb__ServiceSpec *out,
			      const struct yaml_node *service, const struct yaml_node *deploy,
			      const struct compose_path *path)
{
	static const char *const words[] = {"never", "on-join", NULL};

	if (yaml_get_text(deploy, "rebalance"))
		out->rebalance = (Pb__Rebalance)convert_choice(c, deploy, "rebalance", words, path);
	else
		out->rebalance =
			(Pb__Rebalance)convert_choice(c, service, "x-rebalance", words, path->up);
}

static Pb__UpdateConfig *convert_update(struct convert *c, const struct yaml_node *deploy,
					const char *key, const struct compose_path *path)
{
	const struct yaml_node *config = yaml_get(deploy, key);
	struct compose_path key_path = {path, key, 0};
	const char *ratio = yaml_get_text(config, "max_failure_ratio");
	static const char *const deadlines[] = {"x-progress-deadline", "progress_deadline"};
	Pb__UpdateConfig *out;

	if (config == NULL)
		return NULL;
	out = CONVERT_NEW(Pb__UpdateConfig, PB__UPDATE_CONFIG__INIT);
	out->parallelism = convert_count(c, config, "parallelism", 1, 1000000, &key_path);
	out->delay_ms = convert_ms(config, "delay");
	out->failure_action =
		(Pb__FailureAction)convert_choice(c, config, "failure_action", actions, &key_path);
	out->order = (Pb__UpdateOrder)convert_choice(c, config, "order", orders, &key_path);
	if (yaml_get_text(config, "monitor")) {
		out->_monitor_case = PB__UPDATE_CONFIG___MONITOR_MONITOR_MS;
		out->monitor_ms = convert_ms(config, "monitor");
	}
	for (size_t i = 0; i < SW_COUNT(deadlines); i++) {
		if (yaml_get_text(config, deadlines[i]) == NULL)
			continue;
		out->_progress_case = PB__UPDATE_CONFIG___PROGRESS_PROGRESS_MS;
		out->progress_ms = convert_ms(config, deadlines[i]);
	}
	if (ratio && unit_float(ratio, &out->max_failure_ratio) &&
	    (out->max_failure_ratio < 0 || out->max_failure_ratio > 1))
		convert_error(c, yaml_get(config, "max_failure_ratio"), &key_path,
			      "max_failure_ratio", "must be from 0 to 1, not %.40s", ratio);
	if (sw_streq(key, "rollback_config") &&
	    out->failure_action == PB__FAILURE_ACTION__FAILURE_ROLLBACK) {
		struct compose_path action_path = {&key_path, "failure_action", 0};

		diag_at(c->load->diag, DIAG_WARNING, yaml_get(config, "failure_action"),
			&action_path, "is treated as pause: a rollback is not rolled back");
		out->failure_action = PB__FAILURE_ACTION__FAILURE_PAUSE;
	}
	return out;
}

static uint64_t convert_cpus(struct convert *c, const struct yaml_node *map,
			     const struct compose_path *path)
{
	const char *text = yaml_get_text(map, "cpus");
	int64_t nano;

	if (text == NULL)
		return 0;
	if (unit_nano_cpus(text, &nano) && nano >= 0)
		return (uint64_t)nano;
	convert_error(c, yaml_get(map, "cpus"), path, "cpus",
		      "must be a number of CPUs such as 0.5, not \"%.60s\"", text);
	return 0;
}

static void convert_generic(struct convert *c, Pb__Resources *out,
			    const struct yaml_node *reservations, const struct compose_path *path)
{
	const struct yaml_node *list = yaml_get(reservations, "generic_resources");
	struct compose_path key_path = {path, "generic_resources", 0};

	for (size_t i = 0; list && i < list->n; i++) {
		const struct yaml_node *spec = yaml_get(list->items[i], "discrete_resource_spec");
		const char *kind = yaml_get_text(spec, "kind");
		struct compose_path item = {&key_path, NULL, i};
		Pb__GenericResource *g;

		if (kind == NULL) {
			if (!list->items[i]->damaged)
				convert_error(c, list->items[i], &item, NULL, "kind is required");
			continue;
		}
		g = CONVERT_NEW(Pb__GenericResource, PB__GENERIC_RESOURCE__INIT);
		msg_set_str(&g->kind, kind);
		g->amount = convert_count(c, spec, "value", 0, INT64_MAX, &item);
		msg_add(&out->generic, &out->n_generic, g);
	}
}

static Pb__Resources *ensure_resources(Pb__Resources **slot)
{
	if (*slot == NULL)
		*slot = CONVERT_NEW(Pb__Resources, PB__RESOURCES__INIT);
	return *slot;
}

/*
 * Stores in *ret a limit that is set directly on the service, such as `cpus`. If deploy.resources
 * sets it too, `deploy_value` is not NULL, and `value` must equal what *ret already holds.
 */
static void merge_shorthand(struct convert *c, const struct yaml_node *service, const char *key,
			    uint64_t value, const char *deploy_value, const char *deploy_key,
			    uint64_t *ret, const struct compose_path *path)
{
	if (deploy_value != NULL && *ret != value)
		convert_error(c, yaml_get(service, key), path, key,
			      "differs from deploy.resources.%s, which is %.20s", deploy_key,
			      deploy_value);
	*ret = value;
}

/* Converts deploy.resources and, for values that it does not set, the service-level keys. */
static void convert_resources(struct convert *c, Pb__TaskSpec *out, const struct yaml_node *service,
			      const struct yaml_node *deploy, const struct compose_path *path)
{
	const struct yaml_node *resources = yaml_get(deploy, "resources");
	const struct yaml_node *limits = yaml_get(resources, "limits"),
			       *reservations = yaml_get(resources, "reservations");
	struct compose_path key_path = {path, "resources", 0},
			    limits_path = {&key_path, "limits", 0};
	struct compose_path reservations_path = {&key_path, "reservations", 0};

	if (limits) {
		ensure_resources(&out->limits)->nano_cpus = convert_cpus(c, limits, &limits_path);
		out->limits->memory = convert_bytes(limits, "memory");
		out->limits->pids = convert_count(c, limits, "pids", 0, INT64_MAX, &limits_path);
	}
	if (reservations) {
		ensure_resources(&out->reservations)->nano_cpus =
			convert_cpus(c, reservations, &reservations_path);
		out->reservations->memory = convert_bytes(reservations, "memory");
		convert_generic(c, out->reservations, reservations, &reservations_path);
	}
	if (yaml_get(service, "cpus"))
		merge_shorthand(c, service, "cpus", convert_cpus(c, service, path->up),
				yaml_get_text(limits, "cpus"), "limits.cpus",
				&ensure_resources(&out->limits)->nano_cpus, path->up);
	if (convert_int(service, "pids_limit", -1) > 0)
		merge_shorthand(c, service, "pids_limit",
				(uint64_t)convert_int(service, "pids_limit", 0),
				yaml_get_text(limits, "pids"), "limits.pids",
				&ensure_resources(&out->limits)->pids, path->up);
	if (yaml_get(service, "mem_reservation"))
		merge_shorthand(c, service, "mem_reservation",
				convert_bytes(service, "mem_reservation"),
				yaml_get_text(reservations, "memory"), "reservations.memory",
				&ensure_resources(&out->reservations)->memory, path->up);
}

static Pb__RestartPolicy *convert_restart_policy(struct convert *c, const struct yaml_node *policy,
						 const struct compose_path *path)
{
	struct compose_path key_path = {path, "restart_policy", 0};
	Pb__RestartPolicy *out = CONVERT_NEW(Pb__RestartPolicy, PB__RESTART_POLICY__INIT);
	int condition = convert_choice(c, policy, "condition", conditions, &key_path);

	/* "always" is an alias of "any". */
	out->condition = condition == 3 ? PB__RESTART_CONDITION__RESTART_ANY
					: (Pb__RestartCondition)condition;
	out->max_attempts = convert_count(c, policy, "max_attempts", 0, INT64_MAX, &key_path);
	out->window_ms = convert_ms(policy, "window");
	if (yaml_get_text(policy, "delay")) {
		out->_delay_case = PB__RESTART_POLICY___DELAY_DELAY_MS;
		out->delay_ms = convert_ms(policy, "delay");
	}
	return out;
}

/* Converts `restart:` as in `docker run --restart`: no, always, unless-stopped, on-failure[:n]. */
static Pb__RestartPolicy *convert_restart(struct convert *c, const struct yaml_node *service,
					  const struct compose_path *path)
{
	const char *word = runs_once(c, service, path->key) ? "no"
							    : yaml_get_text(service, "restart"),
		   *count;
	Pb__RestartPolicy *out;
	bool valid = true;

	if (word == NULL || *word == 0)
		return NULL;
	out = CONVERT_NEW(Pb__RestartPolicy, PB__RESTART_POLICY__INIT);
	count = sw_after(word, "on-failure");
	if (sw_streq(word, "no"))
		out->condition = PB__RESTART_CONDITION__RESTART_NONE;
	else if (sw_streq(word, "always") || sw_streq(word, "unless-stopped"))
		out->condition = PB__RESTART_CONDITION__RESTART_ANY;
	else if (count && (*count == 0 || *count == ':'))
		out->condition = PB__RESTART_CONDITION__RESTART_ON_FAILURE;
	else
		valid = false;
	if (valid && count && *count == ':')
		valid = sw_parse_u64(count + 1, INT64_MAX, &out->max_attempts);
	if (!valid)
		convert_error(c, yaml_get(service, "restart"), path, "restart",
			      "\"%.60s\" is not one of no, always, unless-stopped, on-failure[:n]",
			      word);
	return out;
}

/* Checks the syntax only; the manager validates the keys. */
static bool is_constraint(const char *text)
{
	static const char *const infix[] = {"==", "!=", " notin (", " in ("};

	if (sw_after(text, "has ") != NULL || sw_after(text, "!has ") != NULL)
		return true;
	for (size_t i = 0; i < SW_COUNT(infix); i++) {
		const char *op = strstr(text, infix[i]);

		if (op != NULL)
			return op != text && op[strlen(infix[i])] != 0;
	}
	return false;
}

static void convert_placement(struct convert *c, Pb__TaskSpec *out, const struct yaml_node *deploy,
			      const struct compose_path *path)
{
	const struct yaml_node *placement = yaml_get(deploy, "placement"), *list;
	struct compose_path key_path = {path, "placement", 0},
			    constraints_path = {&key_path, "constraints", 0};

	if (placement == NULL)
		return;
	out->placement = CONVERT_NEW(Pb__Placement, PB__PLACEMENT__INIT);
	list = yaml_get(placement, "constraints");
	for (size_t i = 0; list && i < list->n; i++) {
		const char *text = list->items[i]->text;
		struct compose_path item = {&constraints_path, NULL, i};

		if (!is_constraint(text))
			convert_error(c, list->items[i], &item, NULL,
				      "\"%.80s\" is not of the form node.role==worker, "
				      "node.labels.disk!=hdd, node.labels.zone in (a, b), "
				      "node.labels.zone notin (a, b), "
				      "has node.labels.ssd or !has node.labels.ssd",
				      text);
		else
			msg_add_str(&out->placement->constraints, &out->placement->n_constraints,
				    text);
	}
	list = yaml_get(placement, "preferences");
	for (size_t i = 0; list && i < list->n; i++) {
		const char *spread = yaml_get_text(list->items[i], "spread");

		if (spread)
			msg_add_str(&out->placement->spread, &out->placement->n_spread, spread);
	}
	out->placement->max_replicas_per_node =
		convert_count(c, placement, "max_replicas_per_node", 0, INT64_MAX, &key_path);
}

void convert_deploy(struct convert *c, Pb__ServiceSpec *out, const struct yaml_node *service,
		    const struct compose_path *path)
{
	const struct yaml_node *deploy = yaml_get(service, "deploy"),
			       *policy = yaml_get(deploy, "restart_policy");
	struct compose_path key_path = {path, "deploy", 0};

	out->schedule = yaml_get(deploy, "schedule")
				? convert_schedule(c, deploy, "schedule", &key_path)
				: convert_schedule(c, service, "x-cron", path);
	convert_mode(c, out, service, deploy, &key_path);
	convert_rebalance(c, out, service, deploy, &key_path);
	convert_pairs(deploy, "labels", &out->labels, &out->n_labels);
	out->update = convert_update(c, deploy, "update_config", &key_path);
	out->rollback = convert_update(c, deploy, "rollback_config", &key_path);
	out->endpoint_mode =
		(Pb__EndpointMode)convert_choice(c, deploy, "endpoint_mode", endpoints, &key_path);
	convert_resources(c, out->task, service, deploy, &key_path);
	convert_placement(c, out->task, deploy, &key_path);
	out->task->restart = policy ? convert_restart_policy(c, policy, &key_path)
				    : convert_restart(c, service, path);
}
