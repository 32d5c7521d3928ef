/* Applies the single-valued and boolean options of `service create` and `service update`. */
#include "cli/service/service_flags_internal.h"

#include "base/str.h"
#include "base/units.h"
#include "cli/compose/spec.h"
#include "proto/monitor/log_driver.h"
#include "proto/msg.h"

static int parse_u64(const char *value, uint64_t *ret, struct sw_error *err)
{
	return sw_parse_u64(value, INT64_MAX, ret)
		       ? 0
		       : invalid_flag_value_error("a number", value, err);
}

static int parse_duration_ms(const char *value, uint64_t *ret, struct sw_error *err)
{
	int64_t ns;

	if (!unit_parse_duration(value, &ns) || ns < 0)
		return invalid_flag_value_error("a duration such as 10s or 1m30s", value, err);
	*ret = unit_ns_to_ms(ns);
	return 0;
}

static int parse_nano_cpus(const char *value, uint64_t *ret, struct sw_error *err)
{
	int64_t nano_cpus;

	if (!unit_parse_nano_cpus(value, &nano_cpus) || nano_cpus < 0)
		return invalid_flag_value_error("a number of CPUs such as 0.5", value, err);
	*ret = (uint64_t)nano_cpus;
	return 0;
}

static int parse_bytes(const char *value, uint64_t *ret, struct sw_error *err)
{
	int64_t n;

	if (!unit_parse_bytes(value, 1024, &n) || n < 0)
		return invalid_flag_value_error("a size such as 50M", value, err);
	*ret = (uint64_t)n;
	return 0;
}

static int parse_ratio(const char *value, double *ret, struct sw_error *err)
{
	double ratio;

	if (!unit_parse_float(value, &ratio) || ratio < 0 || ratio > 1)
		return invalid_flag_value_error("a number from 0 to 1", value, err);
	*ret = ratio;
	return 0;
}

/*
 * Sets *ret to the index of `value` in `enum_names`. The list is NULL-terminated, and is in the
 * same order as the enum's values.
 */
static int parse_enum(const char *const *enum_names, const char *value, int *ret,
		      struct sw_error *err)
{
	struct sw_buf choices = SW_BUF_INIT(256);
	int rc;

	for (int i = 0; enum_names[i] != NULL; i++) {
		if (sw_streq(enum_names[i], value)) {
			*ret = i;
			sw_buf_fini(&choices);
			return 0;
		}
		sw_buf_addf(&choices, "%s%s",
			    i == 0                      ? ""
			    : enum_names[i + 1] != NULL ? ", "
							: " or ",
			    enum_names[i]);
	}
	rc = invalid_flag_value_error(sw_buf_str(&choices), value, err);
	sw_buf_fini(&choices);
	return rc;
}

/*
 * SETTER expands to the signature of a setter, the function that applies one option to a spec. The
 * *_SETTER macros below define complete setters.
 */
#define SETTER(name) \
	int flag_set_##name(Pb__ServiceSpec *s, const char *value, struct sw_error *err)

#define ENUM_SETTER(name, field, Enum, ...)                                  \
	SETTER(name)                                                         \
	{                                                                    \
		static const char *const enum_names[] = {__VA_ARGS__, NULL}; \
		int i, rc = parse_enum(enum_names, value, &i, err);          \
                                                                             \
		if (rc == 0)                                                 \
			s->field = (Enum)i;                                  \
		return rc;                                                   \
	}

#define STRING_SETTER(name, field)                              \
	SETTER(name)                                            \
	{                                                       \
		(void)err;                                      \
		msg_set_str(&s->task->container->field, value); \
		return 0;                                       \
	}

#define NUMBER_SETTER(name, field, parse)            \
	SETTER(name)                                 \
	{                                            \
		return parse(value, &s->field, err); \
	}

/*
 * Defines a setter for a field of a submessage. The setter creates the submessage if necessary.
 * `snake_name` is the name of `Type` in snake case, without the Pb__ prefix.
 */
#define NESTED_SETTER(name, parent, Type, snake_name, field, parse) \
	SETTER(name)                                                \
	{                                                           \
		ENSURE_MSG(s->parent, Type, snake_name);            \
		return parse(value, &s->parent->field, err);        \
	}

ENUM_SETTER(endpoint_mode, endpoint_mode, Pb__EndpointMode, "vip", "dnsrr")
ENUM_SETTER(rebalance, rebalance, Pb__Rebalance, "never", "on-join")
STRING_SETTER(hostname, hostname)
STRING_SETTER(stop_signal, stop_signal)
STRING_SETTER(user, user)
STRING_SETTER(workdir, workdir)
NUMBER_SETTER(replicas, replicas, parse_u64)
NUMBER_SETTER(max_concurrent, max_concurrent, parse_u64)
NESTED_SETTER(limit_cpu, task->limits, Pb__Resources, resources, nano_cpus, parse_nano_cpus)
NESTED_SETTER(limit_memory, task->limits, Pb__Resources, resources, memory, parse_bytes)
NESTED_SETTER(limit_pids, task->limits, Pb__Resources, resources, pids, parse_u64)
NESTED_SETTER(reserve_cpu, task->reservations, Pb__Resources, resources, nano_cpus, parse_nano_cpus)
NESTED_SETTER(reserve_memory, task->reservations, Pb__Resources, resources, memory, parse_bytes)
NESTED_SETTER(max_per_node, task->placement, Pb__Placement, placement, max_replicas_per_node,
	      parse_u64)
NESTED_SETTER(restart_max_attempts, task->restart, Pb__RestartPolicy, restart_policy, max_attempts,
	      parse_u64)
NESTED_SETTER(restart_window, task->restart, Pb__RestartPolicy, restart_policy, window_ms,
	      parse_duration_ms)

/* An empty value restores the image's default. */
SETTER(entrypoint)
{
	Pb__ContainerSpec *c = s->task->container;
	char **words = split_shell_words(value);

	if (words == NULL)
		return invalid_flag_value_error("a command line with balanced quotes", value, err);
	clear_string_list(c->entrypoint, &c->n_entrypoint);
	for (size_t i = 0; i < sw_strv_len(words); i++)
		msg_add_str(&c->entrypoint, &c->n_entrypoint, words[i]);
	c->entrypoint_set = c->n_entrypoint > 0;
	sw_strv_free(words);
	return 0;
}

SETTER(oom_score_adj)
{
	int64_t n;

	if (!sw_parse_i64(value, -1000, 1000, &n))
		return invalid_flag_value_error("a number from -1000 to 1000", value, err);
	s->task->container->oom_score_adj = (int32_t)n;
	return 0;
}

SETTER(stop_grace_period)
{
	Pb__ContainerSpec *c = s->task->container;

	c->_stop_grace_case = PB__CONTAINER_SPEC___STOP_GRACE_STOP_GRACE_MS;
	return parse_duration_ms(value, &c->stop_grace_ms, err);
}

SETTER(log_driver)
{
	(void)err;
	if (!log_driver_is_supported(value))
		cli_warn("--log-driver: \"%s\" has no effect: "
			 "logs stay on the node; read them with \"swarmctl service logs\"",
			 value);
	ENSURE_MSG(s->task->log, Pb__LogDriver, log_driver);
	msg_set_str(&s->task->log->name, value);
	return 0;
}

SETTER(restart_condition)
{
	static const char *const enum_names[] = {"any", "on-failure", "none", NULL};
	int i, rc = parse_enum(enum_names, value, &i, err);

	ENSURE_MSG(s->task->restart, Pb__RestartPolicy, restart_policy);
	if (rc == 0)
		s->task->restart->condition = (Pb__RestartCondition)i;
	return rc;
}

SETTER(restart_delay)
{
	ENSURE_MSG(s->task->restart, Pb__RestartPolicy, restart_policy);
	s->task->restart->_delay_case = PB__RESTART_POLICY___DELAY_DELAY_MS;
	return parse_duration_ms(value, &s->task->restart->delay_ms, err);
}

/* ---- updates and rollbacks ---- */

static Pb__UpdateConfig *ensure_update_config(Pb__UpdateConfig **c)
{
	if (*c == NULL) {
		ENSURE_MSG(*c, Pb__UpdateConfig, update_config);
		(*c)->parallelism = 1;
		(*c)->omits_order = (*c)->omits_failure_action = true;
	}
	return *c;
}

/*
 * Defines the setters of the --update-* or --rollback-* options. `config` names the field of the
 * spec: `update` or `rollback`. The failure actions "pause" and "continue" are always accepted.
 * `extra_action` is a third one, or NULL.
 */
#define UPDATE_SETTERS(config, extra_action)                                                       \
	SETTER(config##_parallelism)                                                               \
	{                                                                                          \
		return parse_u64(value, &ensure_update_config(&s->config)->parallelism, err);      \
	}                                                                                          \
	SETTER(config##_delay)                                                                     \
	{                                                                                          \
		return parse_duration_ms(value, &ensure_update_config(&s->config)->delay_ms, err); \
	}                                                                                          \
	SETTER(config##_monitor)                                                                   \
	{                                                                                          \
		ensure_update_config(&s->config)->_monitor_case =                                  \
			PB__UPDATE_CONFIG___MONITOR_MONITOR_MS;                                    \
		return parse_duration_ms(value, &s->config->monitor_ms, err);                      \
	}                                                                                          \
	SETTER(config##_progress_deadline)                                                         \
	{                                                                                          \
		ensure_update_config(&s->config)->_progress_timeout_case =                         \
			PB__UPDATE_CONFIG___PROGRESS_TIMEOUT_PROGRESS_TIMEOUT_MS;                  \
		return parse_duration_ms(value, &s->config->progress_timeout_ms, err);             \
	}                                                                                          \
	SETTER(config##_max_failure_ratio)                                                         \
	{                                                                                          \
		return parse_ratio(value, &ensure_update_config(&s->config)->max_failure_ratio,    \
				   err);                                                           \
	}                                                                                          \
	SETTER(config##_order)                                                                     \
	{                                                                                          \
		static const char *const enum_names[] = {"stop-first", "start-first", NULL};       \
		int i, rc = parse_enum(enum_names, value, &i, err);                                \
                                                                                                   \
		if (rc != 0)                                                                       \
			return rc;                                                                 \
		ensure_update_config(&s->config)->order = (Pb__UpdateOrder)i;                      \
		s->config->omits_order = false;                                                    \
		return 0;                                                                          \
	}                                                                                          \
	SETTER(config##_failure_action)                                                            \
	{                                                                                          \
		static const char *const enum_names[] = {"pause", "continue", extra_action, NULL}; \
		int i, rc = parse_enum(enum_names, value, &i, err);                                \
                                                                                                   \
		if (rc != 0)                                                                       \
			return rc;                                                                 \
		ensure_update_config(&s->config)->failure_action = (Pb__FailureAction)i;           \
		s->config->omits_failure_action = false;                                           \
		return 0;                                                                          \
	}

UPDATE_SETTERS(update, "rollback")
UPDATE_SETTERS(rollback, NULL)

/* ---- health ---- */

/* Setting any health option re-enables a disabled health check. */
static Pb__Healthcheck *ensure_healthcheck(Pb__ServiceSpec *s)
{
	Pb__Healthcheck *h;

	ENSURE_MSG(s->task->container->healthcheck, Pb__Healthcheck, healthcheck);
	h = s->task->container->healthcheck;
	if (h->n_test > 0 && sw_streq(h->test[0], "NONE"))
		clear_string_list(h->test, &h->n_test);
	return h;
}

/* An empty value restores the image's default. */
SETTER(health_cmd)
{
	Pb__Healthcheck *h = ensure_healthcheck(s);

	(void)err;
	clear_string_list(h->test, &h->n_test);
	if (*value != 0) {
		msg_add_str(&h->test, &h->n_test, "CMD-SHELL");
		msg_add_str(&h->test, &h->n_test, value);
	}
	return 0;
}

SETTER(health_retries)
{
	uint64_t n;

	if (!sw_parse_u64(value, 10000, &n))
		return invalid_flag_value_error("a number from 0 to 10000", value, err);
	ensure_healthcheck(s)->retries = (uint32_t)n;
	return 0;
}

SETTER(health_interval)
{
	return parse_duration_ms(value, &ensure_healthcheck(s)->interval_ms, err);
}

SETTER(health_timeout)
{
	return parse_duration_ms(value, &ensure_healthcheck(s)->timeout_ms, err);
}

SETTER(health_start_period)
{
	return parse_duration_ms(value, &ensure_healthcheck(s)->start_period_ms, err);
}

SETTER(health_start_interval)
{
	return parse_duration_ms(value, &ensure_healthcheck(s)->start_interval_ms, err);
}

/* ---- schedules ---- */

static Pb__Schedule *ensure_schedule(Pb__ServiceSpec *s)
{
	if (s->schedule == NULL) {
		ENSURE_MSG(s->schedule, Pb__Schedule, schedule);
		s->schedule->overlap = PB__OVERLAP__OVERLAP_FORBID;
	}
	return s->schedule;
}

/* An empty value removes the schedule. */
SETTER(schedule)
{
	(void)err;
	if (value[0] == 0) {
		msg_free(s->schedule != NULL ? &s->schedule->base : NULL);
		s->schedule = NULL;
		return 0;
	}
	msg_set_str(&ensure_schedule(s)->cron, value);
	return 0;
}

SETTER(schedule_timezone)
{
	(void)err;
	msg_set_str(&ensure_schedule(s)->timezone, value);
	return 0;
}

SETTER(schedule_overlap)
{
	static const char *const enum_names[] = {"allow", "forbid", "replace", NULL};
	int i, rc = parse_enum(enum_names, value, &i, err);

	if (rc == 0)
		ensure_schedule(s)->overlap = (Pb__Overlap)i;
	return rc;
}

SETTER(schedule_suspend)
{
	bool suspend;

	if (!unit_parse_bool(value, &suspend))
		return invalid_flag_value_error("true or false", value, err);
	ensure_schedule(s)->suspend = suspend;
	return 0;
}

/* ---- switches (boolean options) ---- */

/* Applies the --init option. */
void flag_set_bool_init(Pb__ServiceSpec *s, bool on)
{
	s->task->container->_init_case = PB__CONTAINER_SPEC___INIT_INIT;
	s->task->container->init = on;
}

void flag_set_bool_no_healthcheck(Pb__ServiceSpec *s, bool on)
{
	Pb__ContainerSpec *c = s->task->container;

	if (!on)
		return;
	msg_free(c->healthcheck != NULL ? &c->healthcheck->base : NULL);
	c->healthcheck = NULL;
	ENSURE_MSG(c->healthcheck, Pb__Healthcheck, healthcheck);
	msg_add_str(&c->healthcheck->test, &c->healthcheck->n_test, "NONE");
}

void flag_set_bool_read_only(Pb__ServiceSpec *s, bool on)
{
	s->task->container->read_only = on;
}

void flag_set_bool_tty(Pb__ServiceSpec *s, bool on)
{
	s->task->container->tty = on;
}
