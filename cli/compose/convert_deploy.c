/* Converts a service's `deploy:` section: mode, updates, restarts, resources and placement. */
#include "base/cron.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/compose/convert.h"
#include "cli/compose/convert_options.h"
#include "proto/compose_rules.h"
#include "proto/msg.h"

enum { TASKS_MAX = 1000000, KEPT_RUNS_MAX = 1000 };

/*
 * Each list is in the order of the corresponding protobuf enum. The restart condition "always" has
 * no enum value of its own: it is an alias of "any".
 */
static const char *const modes[] = {"replicated", "global", "replicated-job", "global-job", NULL};
static const char *const failure_actions[] = {"pause", "continue", "rollback", NULL};
static const char *const update_orders[] = {"stop-first", "start-first", NULL};
static const char *const restart_conditions[] = {"any", "on-failure", "none", "always", NULL};
static const char *const endpoint_modes[] = {"vip", "dnsrr", NULL};

/*
 * Whether the service should run only once. By default, a service runs once if another service
 * waits for it to complete. `docker compose up` behaves the same way.
 */
static bool runs_once(const struct converter *c, const struct yaml_node *service,
		      const char *service_key)
{
	const struct yaml_node *deploy = yaml_get(service, "deploy");
	const char *restart = yaml_get_text(service, "restart");

	return sw_strmap_has(&c->awaited_services, service_key) &&
	       yaml_get(deploy, "mode") == NULL && yaml_get(deploy, "restart_policy") == NULL &&
	       yaml_get(deploy, "schedule") == NULL && yaml_get(service, "x-cron") == NULL &&
	       (sw_is_empty(restart) || sw_streq(restart, "no"));
}

static void convert_mode(struct converter *c, Pb__ServiceSpec *out, const struct yaml_node *service,
			 const struct yaml_node *deploy, const struct compose_path *deploy_path)
{
	/* The number of tasks comes from deploy.replicas, or else from the service's `scale`. */
	bool deploy_has_replicas = yaml_get_text(deploy, "replicas") != NULL;
	const struct yaml_node *replicas_parent = deploy_has_replicas ? deploy : service;
	const char *replicas_key = deploy_has_replicas ? "replicas" : "scale";

	out->mode = (Pb__ServiceMode)convert_enum(c, deploy, "mode", modes, deploy_path);
	if (yaml_get_text(deploy, "mode") == NULL &&
	    (out->schedule != NULL || runs_once(c, service, deploy_path->parent->key)))
		out->mode = PB__SERVICE_MODE__REPLICATED_JOB;
	if (deploy_has_replicas && yaml_get_text(service, "scale") != NULL &&
	    !sw_streq(yaml_get_text(service, "scale"), yaml_get_text(deploy, "replicas")))
		converter_report_error(c, yaml_get(service, "scale"), deploy_path->parent, "scale",
				       "differs from deploy.replicas, which is %.20s",
				       yaml_get_text(deploy, "replicas"));
	if (out->mode == PB__SERVICE_MODE__REPLICATED ||
	    out->mode == PB__SERVICE_MODE__REPLICATED_JOB) {
		out->replicas =
			convert_uint(c, replicas_parent, replicas_key, 1, TASKS_MAX,
				     deploy_has_replicas ? deploy_path : deploy_path->parent);
		if (out->mode == PB__SERVICE_MODE__REPLICATED_JOB)
			out->max_concurrent = convert_uint(c, deploy, "max_concurrent",
							   out->replicas, TASKS_MAX, deploy_path);
	} else if (yaml_get_text(replicas_parent, replicas_key)) {
		converter_report_error(
			c, yaml_get(replicas_parent, replicas_key),
			deploy_has_replicas ? deploy_path : deploy_path->parent, replicas_key,
			"requires the mode to be replicated or replicated-job, not %s",
			modes[out->mode]);
	}
}

/* Sets how many successful runs and how many failed runs are kept in the job's history. */
static void convert_history(struct converter *c, Pb__Schedule *out,
			    const struct yaml_node *schedule, const struct compose_path *path)
{
	const struct yaml_node *history = yaml_get(schedule, "history");
	struct compose_path key_path = {path, "history", 0};

	if (yaml_get_text(history, "success")) {
		out->_keep_successful_case = PB__SCHEDULE___KEEP_SUCCESSFUL_KEEP_SUCCESSFUL;
		out->keep_successful =
			(uint32_t)convert_uint(c, history, "success", 0, KEPT_RUNS_MAX, &key_path);
	}
	if (yaml_get_text(history, "failure")) {
		out->_keep_failed_case = PB__SCHEDULE___KEEP_FAILED_KEEP_FAILED;
		out->keep_failed =
			(uint32_t)convert_uint(c, history, "failure", 0, KEPT_RUNS_MAX, &key_path);
	}
}

/*
 * Converts deploy.schedule or its alternative, the service's `x-cron` key. The cron expression is
 * validated here, so that errors can point to its position in the file.
 */
static Pb__Schedule *convert_schedule(struct converter *c, const struct yaml_node *parent,
				      const char *key, const struct compose_path *path)
{
	static const char *const overlap_policies[] = {"allow", "forbid", "replace", NULL};
	const struct yaml_node *schedule = yaml_get(parent, key);
	const char *cron = yaml_get_text(schedule, "cron"),
		   *zone = yaml_get_text(schedule, "timezone");
	struct compose_path key_path = {path, key, 0};
	struct sw_error err = {0};
	struct sw_cron parsed_cron;
	Pb__Schedule *out;

	if (schedule == NULL)
		return NULL;
	out = NEW_MESSAGE(Pb__Schedule, PB__SCHEDULE__INIT);
	msg_set_str(&out->cron, cron ? cron : "");
	msg_set_str(&out->timezone, zone ? zone : "");
	out->overlap = PB__OVERLAP__OVERLAP_FORBID;
	if (yaml_get_text(schedule, "overlap") != NULL)
		out->overlap = (Pb__Overlap)convert_enum(c, schedule, "overlap", overlap_policies,
							 &key_path);
	out->suspend = convert_bool(schedule, "suspend");
	out->start_deadline_ms = convert_duration_ms(schedule, "start_deadline");
	convert_history(c, out, schedule, &key_path);
	if (cron && sw_cron_parse(cron, &parsed_cron, &err) != 0)
		converter_report_error(c, yaml_get(schedule, "cron"), &key_path, "cron", "%s",
				       err.msg);
	return out;
}

static void convert_rebalance(struct converter *c, Pb__ServiceSpec *out,
			      const struct yaml_node *service, const struct yaml_node *deploy,
			      const struct compose_path *deploy_path)
{
	static const char *const rebalance_modes[] = {"never", "on-join", NULL};

	if (yaml_get_text(deploy, "rebalance"))
		out->rebalance = (Pb__Rebalance)convert_enum(c, deploy, "rebalance",
							     rebalance_modes, deploy_path);
	else
		out->rebalance = (Pb__Rebalance)convert_enum(c, service, "x-rebalance",
							     rebalance_modes, deploy_path->parent);
}

static Pb__UpdateConfig *convert_update_config(struct converter *c, const struct yaml_node *deploy,
					       const char *key, const struct compose_path *path)
{
	const struct yaml_node *config = yaml_get(deploy, key);
	struct compose_path key_path = {path, key, 0};
	const char *ratio = yaml_get_text(config, "max_failure_ratio");
	static const char *const deadline_keys[] = {"x-progress-deadline", "progress_deadline"};
	Pb__UpdateConfig *out;

	if (config == NULL)
		return NULL;
	out = NEW_MESSAGE(Pb__UpdateConfig, PB__UPDATE_CONFIG__INIT);
	out->parallelism = convert_uint(c, config, "parallelism", 1, TASKS_MAX, &key_path);
	out->delay_ms = convert_duration_ms(config, "delay");
	out->failure_action = (Pb__FailureAction)convert_enum(c, config, "failure_action",
							      failure_actions, &key_path);
	out->order = (Pb__UpdateOrder)convert_enum(c, config, "order", update_orders, &key_path);
	out->omits_order = yaml_get_text(config, "order") == NULL;
	out->omits_failure_action = yaml_get_text(config, "failure_action") == NULL;
	if (yaml_get_text(config, "monitor")) {
		out->_monitor_case = PB__UPDATE_CONFIG___MONITOR_MONITOR_MS;
		out->monitor_ms = convert_duration_ms(config, "monitor");
	}
	for (size_t i = 0; i < SW_COUNT(deadline_keys); i++) {
		if (yaml_get_text(config, deadline_keys[i]) == NULL)
			continue;
		out->_progress_timeout_case =
			PB__UPDATE_CONFIG___PROGRESS_TIMEOUT_PROGRESS_TIMEOUT_MS;
		out->progress_timeout_ms = convert_duration_ms(config, deadline_keys[i]);
	}
	if (ratio && unit_parse_float(ratio, &out->max_failure_ratio) &&
	    (out->max_failure_ratio < 0 || out->max_failure_ratio > 1))
		converter_report_error(c, yaml_get(config, "max_failure_ratio"), &key_path,
				       "max_failure_ratio", "must be from 0 to 1, not %.40s",
				       ratio);
	if (sw_streq(key, "rollback_config") &&
	    out->failure_action == PB__FAILURE_ACTION__FAILURE_ROLLBACK) {
		struct compose_path action_path = {&key_path, "failure_action", 0};

		diag_report(c->loader->diag, DIAG_WARNING, yaml_get(config, "failure_action"),
			    &action_path,
			    "is treated as \"pause\", because a rollback can't be rolled back");
		out->failure_action = PB__FAILURE_ACTION__FAILURE_PAUSE;
	}
	return out;
}

static uint64_t convert_cpus(struct converter *c, const struct yaml_node *map,
			     const struct compose_path *path)
{
	const char *text = yaml_get_text(map, "cpus");
	int64_t nano_cpus;

	if (text == NULL)
		return 0;
	if (unit_parse_nano_cpus(text, &nano_cpus) && nano_cpus >= 0)
		return (uint64_t)nano_cpus;
	converter_report_error(c, yaml_get(map, "cpus"), path, "cpus",
			       "must be a number of CPUs such as 0.5, not \"%.60s\"", text);
	return 0;
}

static void convert_generic_resources(struct converter *c, Pb__Resources *out,
				      const struct yaml_node *reservations,
				      const struct compose_path *path)
{
	const struct yaml_node *list = yaml_get(reservations, "generic_resources");
	struct compose_path key_path = {path, "generic_resources", 0};

	for (size_t i = 0; list && i < list->n_children; i++) {
		const struct yaml_node *spec = yaml_get(list->items[i], "discrete_resource_spec");
		const char *kind = yaml_get_text(spec, "kind");
		struct compose_path item_path = {&key_path, NULL, list->items[i]->source_index};
		Pb__GenericResource *g;

		if (kind == NULL) {
			if (!list->items[i]->had_errors)
				converter_report_error(c, list->items[i], &item_path, NULL,
						       "kind is required");
			continue;
		}
		g = NEW_MESSAGE(Pb__GenericResource, PB__GENERIC_RESOURCE__INIT);
		msg_set_str(&g->kind, kind);
		g->amount = convert_uint(c, spec, "value", 0, INT64_MAX, &item_path);
		msg_add(&out->generic, &out->n_generic, g);
	}
}

static Pb__Resources *ensure_resources(Pb__Resources **field)
{
	if (*field == NULL)
		*field = NEW_MESSAGE(Pb__Resources, PB__RESOURCES__INIT);
	return *field;
}

/*
 * Stores `value` in *field. The value comes from `key`, a resource setting directly under the
 * service, such as `cpus`.
 *
 * `deploy_key` names the equivalent setting under deploy.resources, and `deploy_text` is its text,
 * or NULL if it is absent. If that setting is present, *field already holds its value, and `value`
 * must match.
 */
static void set_resource_field(struct converter *c, const struct yaml_node *service,
			       const char *key, uint64_t value, const char *deploy_text,
			       const char *deploy_key, uint64_t *field,
			       const struct compose_path *path)
{
	if (deploy_text != NULL && *field != value)
		converter_report_error(c, yaml_get(service, key), path, key,
				       "differs from deploy.resources.%s, which is %.20s",
				       deploy_key, deploy_text);
	*field = value;
}

/* Converts deploy.resources, and the equivalent keys directly under the service, such as `cpus`. */
static void convert_resources(struct converter *c, Pb__TaskSpec *out,
			      const struct yaml_node *service, const struct yaml_node *deploy,
			      const struct compose_path *deploy_path)
{
	const struct yaml_node *resources = yaml_get(deploy, "resources");
	const struct yaml_node *limits = yaml_get(resources, "limits"),
			       *reservations = yaml_get(resources, "reservations");
	struct compose_path resources_path = {deploy_path, "resources", 0},
			    limits_path = {&resources_path, "limits", 0};
	struct compose_path reservations_path = {&resources_path, "reservations", 0};

	if (limits) {
		ensure_resources(&out->limits)->nano_cpus = convert_cpus(c, limits, &limits_path);
		out->limits->memory = convert_byte_size(limits, "memory");
		out->limits->pids = convert_uint(c, limits, "pids", 0, INT64_MAX, &limits_path);
	}
	if (reservations) {
		ensure_resources(&out->reservations)->nano_cpus =
			convert_cpus(c, reservations, &reservations_path);
		out->reservations->memory = convert_byte_size(reservations, "memory");
		convert_generic_resources(c, out->reservations, reservations, &reservations_path);
	}
	if (yaml_get(service, "cpus"))
		set_resource_field(c, service, "cpus",
				   convert_cpus(c, service, deploy_path->parent),
				   yaml_get_text(limits, "cpus"), "limits.cpus",
				   &ensure_resources(&out->limits)->nano_cpus, deploy_path->parent);
	if (convert_int(service, "pids_limit", -1) > 0)
		set_resource_field(c, service, "pids_limit",
				   (uint64_t)convert_int(service, "pids_limit", 0),
				   yaml_get_text(limits, "pids"), "limits.pids",
				   &ensure_resources(&out->limits)->pids, deploy_path->parent);
	if (yaml_get(service, "mem_reservation"))
		set_resource_field(c, service, "mem_reservation",
				   convert_byte_size(service, "mem_reservation"),
				   yaml_get_text(reservations, "memory"), "reservations.memory",
				   &ensure_resources(&out->reservations)->memory,
				   deploy_path->parent);
}

static Pb__RestartPolicy *convert_restart_policy(struct converter *c,
						 const struct yaml_node *policy,
						 const struct compose_path *path)
{
	struct compose_path key_path = {path, "restart_policy", 0};
	Pb__RestartPolicy *out = NEW_MESSAGE(Pb__RestartPolicy, PB__RESTART_POLICY__INIT);
	int condition = convert_enum(c, policy, "condition", restart_conditions, &key_path);

	/* "always" (index 3) is an alias of "any". */
	out->condition = condition == 3 ? PB__RESTART_CONDITION__RESTART_ANY
					: (Pb__RestartCondition)condition;
	out->max_attempts = convert_uint(c, policy, "max_attempts", 0, INT64_MAX, &key_path);
	out->window_ms = convert_duration_ms(policy, "window");
	if (yaml_get_text(policy, "delay")) {
		out->_delay_case = PB__RESTART_POLICY___DELAY_DELAY_MS;
		out->delay_ms = convert_duration_ms(policy, "delay");
	}
	return out;
}

/* Converts `restart:`, which takes the same values as `docker run --restart`. */
static Pb__RestartPolicy *convert_restart_key(struct converter *c, const struct yaml_node *service,
					      const struct compose_path *path)
{
	const char *policy = runs_once(c, service, path->key) ? "no"
							      : yaml_get_text(service, "restart"),
		   *suffix;
	Pb__RestartPolicy *out;
	bool valid = true;

	if (policy == NULL || *policy == 0)
		return NULL;
	out = NEW_MESSAGE(Pb__RestartPolicy, PB__RESTART_POLICY__INIT);
	suffix = sw_skip_prefix(policy, "on-failure");
	if (sw_streq(policy, "no"))
		out->condition = PB__RESTART_CONDITION__RESTART_NONE;
	else if (sw_streq(policy, "always") || sw_streq(policy, "unless-stopped"))
		out->condition = PB__RESTART_CONDITION__RESTART_ANY;
	else if (suffix && (*suffix == 0 || *suffix == ':'))
		out->condition = PB__RESTART_CONDITION__RESTART_ON_FAILURE;
	else
		valid = false;
	if (valid && suffix && *suffix == ':')
		valid = sw_parse_u64(suffix + 1, INT64_MAX, &out->max_attempts);
	if (!valid)
		converter_report_error(
			c, yaml_get(service, "restart"), path, "restart",
			"\"%.60s\" is not one of these: no, always, unless-stopped, on-failure[:n]",
			policy);
	return out;
}

/* Checks only the syntax; the manager validates keys such as node.role. */
static bool is_valid_constraint(const char *text)
{
	static const char *const operators[] = {"==", "!=", " notin (", " in ("};

	if (sw_skip_prefix(text, "has ") != NULL || sw_skip_prefix(text, "!has ") != NULL)
		return true;
	for (size_t i = 0; i < SW_COUNT(operators); i++) {
		const char *op = strstr(text, operators[i]);

		if (op != NULL)
			return op != text && op[strlen(operators[i])] != 0;
	}
	return false;
}

static void convert_placement(struct converter *c, Pb__TaskSpec *out,
			      const struct yaml_node *deploy, const struct compose_path *path)
{
	const struct yaml_node *placement = yaml_get(deploy, "placement"), *list;
	struct compose_path key_path = {path, "placement", 0},
			    constraints_path = {&key_path, "constraints", 0};

	if (placement == NULL)
		return;
	out->placement = NEW_MESSAGE(Pb__Placement, PB__PLACEMENT__INIT);
	list = yaml_get(placement, "constraints");
	for (size_t i = 0; list && i < list->n_children; i++) {
		const char *text = list->items[i]->text;
		struct compose_path item_path = {&constraints_path, NULL,
						 list->items[i]->source_index};

		if (!is_valid_constraint(text))
			converter_report_error(c, list->items[i], &item_path, NULL,
					       "invalid constraint \"%.80s\"; "
					       "expected a form such as node.role==worker, "
					       "node.labels.disk!=hdd, node.labels.zone in (a, b), "
					       "node.labels.zone notin (a, b), "
					       "has node.labels.ssd or !has node.labels.ssd",
					       text);
		else
			msg_add_str(&out->placement->constraints, &out->placement->n_constraints,
				    text);
	}
	list = yaml_get(placement, "preferences");
	for (size_t i = 0; list && i < list->n_children; i++) {
		const char *spread = yaml_get_text(list->items[i], "spread");

		if (spread)
			msg_add_str(&out->placement->spread, &out->placement->n_spread, spread);
	}
	out->placement->max_replicas_per_node =
		convert_uint(c, placement, "max_replicas_per_node", 0, INT64_MAX, &key_path);
}

void convert_deploy_section(struct converter *c, Pb__ServiceSpec *out,
			    const struct yaml_node *service, const struct compose_path *path)
{
	const struct yaml_node *deploy = yaml_get(service, "deploy"),
			       *policy = yaml_get(deploy, "restart_policy");
	struct compose_path deploy_path = {path, "deploy", 0};

	out->schedule = yaml_get(deploy, "schedule")
				? convert_schedule(c, deploy, "schedule", &deploy_path)
				: convert_schedule(c, service, "x-cron", path);
	convert_mode(c, out, service, deploy, &deploy_path);
	convert_rebalance(c, out, service, deploy, &deploy_path);
	convert_key_values(deploy, "labels", &out->labels, &out->n_labels);
	/* The managers would make a job of it, because a spec can't show that its mode was chosen. */
	if (sw_streq(yaml_get_text(deploy, "mode") ?: "", "replicated") &&
	    sw_strmap_has(&c->awaited_services, path->key))
		msg_kv_set(&out->labels, &out->n_labels, NOT_A_JOB_LABEL, "true");
	out->update = convert_update_config(c, deploy, "update_config", &deploy_path);
	out->rollback = convert_update_config(c, deploy, "rollback_config", &deploy_path);
	out->endpoint_mode = (Pb__EndpointMode)convert_enum(c, deploy, "endpoint_mode",
							    endpoint_modes, &deploy_path);
	convert_resources(c, out->task, service, deploy, &deploy_path);
	convert_limits(c, out->task, service, path);
	convert_device_requests(c, out->task, service, path);
	convert_placement(c, out->task, deploy, &deploy_path);
	out->task->restart = policy ? convert_restart_policy(c, policy, &deploy_path)
				    : convert_restart_key(c, service, path);
}
