/*
 * Finds the settings in a Docker client's request that have no effect. A field is known only if a
 * table names it, so one that a later Docker adds is warned about too.
 */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/spec.h"
#include "cli/map/map.h"
#include "proto/monitor/log_driver.h"

#include <strings.h>

enum { UNREAD_PATHS_MAX = 50 };

/* ---- fields that nothing reads ---- */

struct search {
	const struct map *const *maps;
	const char *const *other_paths;
	const char *prefix; /* the path of the object that `maps` describe, with a final dot */
	char ***found;
};

enum coverage { UNKNOWN, HAS_KNOWN_PARTS, KNOWN };

static enum coverage coverage_by(const char *known, const char *path)
{
	size_t n = strlen(path);

	if (known == NULL || strncasecmp(known, path, n) != 0)
		return UNKNOWN;
	return known[n] == 0 ? KNOWN : known[n] == '.' ? HAS_KNOWN_PARTS : UNKNOWN;
}

/* Clients send these values for settings that the user has left alone. */
static bool is_default(const json_t *value)
{
	const char *key;
	json_t *member;

	json_object_foreach ((json_t *)value, key, member)
		if (!is_default(member))
			return false;
	if (json_is_string(value))
		return json_string_length(value) == 0 ||
		       sw_streq(json_string_value(value), "default");
	return !json_is_true(value) && json_number_value(value) <= 0 && json_array_size(value) == 0;
}

static void search_object(const struct search *s, const json_t *object, const char *parent);

/* The value is what a row's own table describes, or a list of such values. */
static void search_nested(const struct search *s, const struct map *map, const json_t *value,
			  const char *path)
{
	sw_autofree char *prefix = sw_asprintf("%s%s.", s->prefix, path);
	const struct search nested = {(const struct map *[]){map, NULL}, NULL, prefix, s->found};

	search_object(&nested, value, "");
	for (size_t i = 0; i < json_array_size(value); i++)
		search_object(&nested, json_array_get(value, i), "");
}

static enum coverage coverage_by_list(const char *const *list, const char *path, enum coverage best)
{
	for (; list != NULL && *list != NULL; list++)
		best = coverage_by(*list, path) > best ? coverage_by(*list, path) : best;
	return best;
}

/* A row for an object can stand beside rows for its parts, as for "HostConfig". */
static enum coverage coverage_by_map(const struct map *map, const char *path, enum coverage best,
				     const struct map **ret_nested)
{
	for (const struct map_row *row = map->rows; row->json_path != NULL || row->field != NULL;
	     row++) {
		enum coverage c = coverage_by(row->json_path, path);

		if (c == KNOWN && row->map != NULL)
			*ret_nested = row->map;
		else if (c > best)
			best = c;
		else if (row->map != NULL && row->json_path != NULL &&
			 coverage_by(path, row->json_path) == HAS_KNOWN_PARTS)
			best = coverage_by_map(row->map, path + strlen(row->json_path) + 1, best,
					       ret_nested);
	}
	return coverage_by_list(map->hook_paths, path, best);
}

static void search_object(const struct search *s, const json_t *object, const char *parent)
{
	const char *key;
	json_t *value;

	json_object_foreach ((json_t *)object, key, value) {
		sw_autofree char *path = sw_asprintf("%s%.100s", parent, key),
				 *inside = sw_asprintf("%s.", path);
		sw_autofree char *full_path = sw_asprintf("%s%s", s->prefix, path);
		enum coverage coverage = coverage_by_list(s->other_paths, path, UNKNOWN);
		const struct map *nested = NULL;

		for (const struct map *const *map = s->maps; *map != NULL; map++)
			coverage = coverage_by_map(*map, path, coverage, &nested);
		if (coverage == HAS_KNOWN_PARTS)
			search_object(s, value, inside);
		else if (coverage == UNKNOWN && nested != NULL)
			search_nested(s, nested, value, path);
		else if (coverage == UNKNOWN && !is_default(value) &&
			 !sw_strv_has(*s->found, full_path) &&
			 sw_strv_len(*s->found) < UNREAD_PATHS_MAX)
			*s->found = sw_strv_add(*s->found, full_path);
	}
}

char **map_unread_paths(const json_t *j, const struct map *const *maps,
			const char *const *other_paths)
{
	char **found = NULL;

	search_object(&(struct search){maps, other_paths, "", &found}, j, "");
	return found;
}

static void add_warning(json_t *warnings, char *owned_text)
{
	json_array_append_new(warnings, sanitized_json_string(owned_text));
	free(owned_text);
}

void warn_about_paths(char *const *paths, json_t *warnings)
{
	for (; paths != NULL && *paths != NULL; paths++)
		add_warning(warnings, sw_asprintf("%s is not supported, and has no effect",
						  sw_skip_prefix(*paths, "HostConfig.") ?: *paths));
}

/* ---- values that have no effect ---- */

static void warn_about_logging(const Pb__LogDriver *log, json_t *warnings)
{
	struct syslog_settings settings;
	struct sw_error err;

	if (!log_driver_is_supported(log->name)) {
		add_warning(
			warnings,
			sw_asprintf("the log driver \"%.60s\" has no effect: logs stay on the node",
				    log->name));
		return;
	}
	for (size_t i = 0; i < log->n_options; i++) {
		const char *problem = log_option_problem(log->name, log->options[i]->key);

		if (problem != NULL)
			add_warning(warnings,
				    sw_asprintf("the log option \"%.60s\" has no effect: %s",
						log->options[i]->key, problem));
	}
	if (sw_streq(log->name, "syslog") && syslog_settings_read(log, &settings, &err) != 0)
		add_warning(warnings, sw_asprintf("logs stay on the node: %s", err.msg));
}

void docker_warn_about_task(const Pb__TaskSpec *task, json_t *warnings)
{
	for (size_t i = 0; task->container != NULL && i < task->container->n_security_opt; i++)
		if (!spec_supports_security_option(task->container->security_opt[i]))
			add_warning(warnings,
				    sw_asprintf("the security option \"%.60s\" has no effect",
						task->container->security_opt[i]));
	if (task->log != NULL)
		warn_about_logging(task->log, warnings);
}

void docker_warn_about_service(const json_t *j, const Pb__ServiceSpec *spec, json_t *warnings)
{
	sw_autostrv char **unread =
		map_unread_paths(j, (const struct map *[]){&service_spec_map, NULL},
				 (const char *[]){"Mode", "Networks", NULL});

	warn_about_paths(unread, warnings);
	if (spec->task != NULL)
		docker_warn_about_task(spec->task, warnings);
}

void docker_warn_about_network(const json_t *j, const Pb__NetworkSpec *spec, json_t *warnings)
{
	sw_autostrv char **unread =
		map_unread_paths(j, (const struct map *[]){&network_spec_map, NULL},
				 (const char *[]){"CheckDuplicate", "Scope", "EnableIPv4", NULL});

	warn_about_paths(unread, warnings);
	if (spec->enable_ipv6)
		add_warning(warnings, sw_strdup("containers get IPv4 addresses only"));
	for (size_t i = 0; i < spec->n_driver_opts; i++) {
		const char *problem =
			spec_network_option_problem(spec->driver, spec->driver_opts[i]->key);

		if (problem != NULL)
			add_warning(warnings, sw_asprintf("the option \"%.100s\" has no effect: %s",
							  spec->driver_opts[i]->key, problem));
	}
}
