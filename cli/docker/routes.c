#include "cli/docker/routes.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/map/docker.h"

#include <ctype.h>

/* We support API versions 1.24 (DOCKER_API_MIN_VERSION) to 1.47 (DOCKER_API_VERSION). */
enum { OLDEST_API_MINOR = 24, NEWEST_API_MINOR = 47 };

/*
 * Each filter is {key, JSON path, match type}. A filter without a JSON path is applied by the
 * route's handler.
 */
static const struct query_filter node_filters[] = {
	{"id", "ID", FILTER_PREFIX},
	{"name", "Description.Hostname", FILTER_PREFIX},
	{"label", "Description.Engine.Labels", FILTER_LABEL},
	{"node.label", "Spec.Labels", FILTER_LABEL},
	{"role", "Spec.Role"},
	{"membership"},
	{0},
};
static const struct query_filter service_filters[] = {{"id"},   {"name"},    {"label"},
						      {"mode"}, {"runtime"}, {0}};
static const struct query_filter task_filters[] = {{"id"},          {"name"},    {"label"},
						   {"service"},     {"node"},    {"desired-state"},
						   {"_up-to-date"}, {"runtime"}, {0}};
static const struct query_filter secret_config_filters[] = {
	{"id", "ID", FILTER_PREFIX},
	{"name", "Spec.Name", FILTER_PREFIX},
	{"names", "Spec.Name"},
	{"label", "Spec.Labels", FILTER_LABEL},
	{0},
};
static const struct query_filter network_filters[] = {
	{"id", "Id", FILTER_PREFIX},
	{"name", "Name", FILTER_PATTERN},
	{"label", "Labels", FILTER_LABEL},
	{"driver", "Driver"},
	{"scope", "Scope"},
	{"type"},
	{"dangling"},
	{0},
};
static const struct query_filter volume_filters[] = {
	{"name", "Name", FILTER_PATTERN},
	{"label", "Labels", FILTER_LABEL},
	{"driver", "Driver"},
	{"dangling"},
	{0},
};
static const struct query_filter image_filters[] = {{"label", "Labels", FILTER_LABEL},
						    {"reference"},
						    {"dangling"},
						    {"before"},
						    {"since"},
						    {"until"},
						    {0}};
static const struct query_filter container_filters[] = {
	{"id", "Id", FILTER_PREFIX},
	{"name", NULL, FILTER_PATTERN},
	{"label", "Labels", FILTER_LABEL},
	{"status", "State"},
	{"health", "Health.Status"},
	{"is-task"},
	{"exited"},
	{"ancestor"},
	{"network"},
	{"volume"},
	{"publish"},
	{"expose"},
	{"before"},
	{"since"},
	{0},
};
static const struct query_filter event_filters[] = {
	{"type", "Type"},
	{"scope", "scope"},
	{"label", "Actor.Attributes", FILTER_LABEL},
	{"event"},
	{"image"},
	{"container"},
	{"service"},
	{"node"},
	{"network"},
	{"volume"},
	{"secret"},
	{"config"},
	{0},
};
static const struct query_filter prune_filters[] = {
	{"label", "Labels", FILTER_LABEL}, {"label!", "Labels", FILTER_NOT_LABEL}, {"until"}, {0}};
static const struct query_filter image_prune_filters[] = {{"label", "Labels", FILTER_LABEL},
							  {"label!", "Labels", FILTER_NOT_LABEL},
							  {"until"},
							  {"dangling"},
							  {0}};
static const struct query_filter build_prune_filters[] = {{"until"}, {0}};
static const struct query_filter volume_prune_filters[] = {
	{"label", "Labels", FILTER_LABEL}, {"label!", "Labels", FILTER_NOT_LABEL}, {"all"}, {0}};

#define MANAGER_ONLY_WITH_BODY (ROUTE_MANAGER_ONLY | ROUTE_JSON_BODY)

/*
 * Each row is {method, path, handler, flags, filters}. The first matching row wins. A route with
 * the flag ROUTE_SENSITIVE is refused on the read-only socket. With ROUTE_PRECONDITION_409, a
 * failed precondition is reported as HTTP status 409.
 */
static const struct route routes[] = {
	{"GET", "/_ping", system_ping},
	{"GET", "/version", system_version},
	{"GET", "/info", system_info},
	{"GET", "/events", events_start_stream, ROUTE_STREAM, event_filters},
	{"GET", "/system/df", system_df},

	{"GET", "/swarm", swarm_inspect, ROUTE_MANAGER_ONLY | ROUTE_SHOWS_TOKENS},
	{"POST", "/swarm/init", swarm_init, ROUTE_JSON_BODY},
	{"POST", "/swarm/join", swarm_join, ROUTE_JSON_BODY},
	{"POST", "/swarm/leave", swarm_leave},
	{"POST", "/swarm/update", swarm_update, MANAGER_ONLY_WITH_BODY},
	{"GET", "/swarm/unlockkey", swarm_get_unlock_key, ROUTE_MANAGER_ONLY | ROUTE_SENSITIVE},
	{"POST", "/swarm/unlock", swarm_unlock, ROUTE_JSON_BODY},

	{"GET", "/nodes", nodes_list, ROUTE_MANAGER_ONLY, node_filters},
	{"GET", "/nodes/*", nodes_inspect, ROUTE_MANAGER_ONLY},
	{"POST", "/nodes/*/update", nodes_update, MANAGER_ONLY_WITH_BODY},
	{"DELETE", "/nodes/*", nodes_remove, ROUTE_MANAGER_ONLY},

	{"GET", "/services", services_list, ROUTE_MANAGER_ONLY, service_filters},
	{"GET", "/services/*/logs", logs_stream_service, ROUTE_STREAM | ROUTE_MANAGER_ONLY},
	{"GET", "/services/*", services_inspect, ROUTE_MANAGER_ONLY},
	{"POST", "/services/create", services_create, MANAGER_ONLY_WITH_BODY},
	{"POST", "/services/*/update", services_update, MANAGER_ONLY_WITH_BODY},
	{"DELETE", "/services/*", services_remove, ROUTE_MANAGER_ONLY},

	{"GET", "/tasks", tasks_list, ROUTE_MANAGER_ONLY, task_filters},
	{"GET", "/tasks/*/logs", logs_stream_task, ROUTE_STREAM | ROUTE_MANAGER_ONLY},
	{"GET", "/tasks/*", tasks_inspect, ROUTE_MANAGER_ONLY},

	{"GET", "/secrets", secret_or_config_list, ROUTE_MANAGER_ONLY, secret_config_filters},
	{"GET", "/secrets/*", secret_or_config_inspect, ROUTE_MANAGER_ONLY},
	{"POST", "/secrets/create", secret_or_config_create, MANAGER_ONLY_WITH_BODY},
	{"POST", "/secrets/*/update", secret_or_config_update, MANAGER_ONLY_WITH_BODY},
	{"DELETE", "/secrets/*", secret_or_config_remove, ROUTE_MANAGER_ONLY},

	{"GET", "/configs", secret_or_config_list, ROUTE_MANAGER_ONLY, secret_config_filters},
	{"GET", "/configs/*", secret_or_config_inspect, ROUTE_MANAGER_ONLY},
	{"POST", "/configs/create", secret_or_config_create, MANAGER_ONLY_WITH_BODY},
	{"POST", "/configs/*/update", secret_or_config_update, MANAGER_ONLY_WITH_BODY},
	{"DELETE", "/configs/*", secret_or_config_remove, ROUTE_MANAGER_ONLY},

	{"GET", "/networks", networks_list, 0, network_filters},
	{"GET", "/networks/", networks_list, 0, network_filters},
	{"GET", "/networks/*", networks_inspect},
	{"POST", "/networks/create", networks_create, MANAGER_ONLY_WITH_BODY},
	{"POST", "/networks/prune", networks_prune, 0, prune_filters},
	{"POST", "/networks/*/connect", change_connect, MANAGER_ONLY_WITH_BODY},
	{"POST", "/networks/*/disconnect", change_disconnect, MANAGER_ONLY_WITH_BODY},
	{"POST", "/networks/*", .unsupported_hint = "use connect or disconnect"},
	{"DELETE", "/networks/*", networks_remove, ROUTE_MANAGER_ONLY},

	{"GET", "/volumes", volumes_list, 0, volume_filters},
	{"GET", "/volumes/*", volumes_inspect},
	{"POST", "/volumes/create", volumes_create, MANAGER_ONLY_WITH_BODY},
	{"POST", "/volumes/prune", volumes_prune, 0, volume_prune_filters},
	{"PUT", "/volumes/*", .unsupported_hint = "a volume can't be updated; create a new one"},
	{"DELETE", "/volumes/*", volumes_remove, ROUTE_PRECONDITION_409},

	{"GET", "/images/json", images_list, 0, image_filters},
	{"GET", "/images/search", .unsupported_hint = "search on the registry's website"},
	{"GET", "/images/get", images_save, ROUTE_STREAM | ROUTE_SENSITIVE},
	{"GET", "/images/*/get", images_save, ROUTE_STREAM | ROUTE_SENSITIVE},
	{"GET", "/images/*/json", images_inspect},
	{"GET", "/images/*/history", images_history, ROUTE_SENSITIVE},
	{"POST", "/images/create", registry_pull, ROUTE_STREAM},
	{"POST", "/images/load", images_load, ROUTE_STREAM},
	{"POST", "/images/prune", images_prune, 0, image_prune_filters},
	{"POST", "/images/*/tag", images_tag},
	{"POST", "/images/*/push", registry_push, ROUTE_STREAM | ROUTE_JSON_BODY},
	{"DELETE", "/images/*", images_remove, ROUTE_PRECONDITION_409},
	{"POST", "/auth", registry_login, ROUTE_JSON_BODY},
	{"GET", "/distribution/*/json", registry_resolve, ROUTE_MANAGER_ONLY | ROUTE_SENSITIVE},
	{"POST", "/build", builder_start, ROUTE_STREAM},
	{"POST", "/build/prune", images_prune_build_cache, 0, build_prune_filters},
	{"POST", "/build/cancel", .unsupported_hint = "to cancel a build, close its connection"},
	{"POST", "/session", buildkit_serve_session, ROUTE_STREAM},
	{"POST", "/grpc", buildkit_serve_control, ROUTE_STREAM},
	{"POST", "/commit", archive_commit, ROUTE_JSON_BODY | ROUTE_PRECONDITION_409},

	{"GET", "/containers/json", containers_list, 0, container_filters},
	{"GET", "/containers/*/json", containers_inspect},
	{"GET", "/containers/*/logs", logs_stream_container, ROUTE_STREAM},
	{"GET", "/containers/*/stats", stats_send_resource_usage,
	 ROUTE_STREAM | ROUTE_PRECONDITION_409},
	{"GET", "/containers/*/top", stats_list_processes, ROUTE_PRECONDITION_409},
	{"GET", "/containers/*/archive", archive_get,
	 ROUTE_STREAM | ROUTE_SENSITIVE | ROUTE_PRECONDITION_409},
	{"PUT", "/containers/*/archive", archive_put, ROUTE_STREAM | ROUTE_PRECONDITION_409},
	{"POST", "/containers/create", containers_create, MANAGER_ONLY_WITH_BODY},
	{"POST", "/containers/prune", containers_prune, 0, prune_filters},
	{"POST", "/containers/*/start", containers_start, ROUTE_JSON_BODY | ROUTE_PRECONDITION_409},
	{"POST", "/containers/*/stop", containers_stop, ROUTE_PRECONDITION_409},
	{"POST", "/containers/*/restart", containers_restart, ROUTE_PRECONDITION_409},
	{"POST", "/containers/*/kill", containers_kill, ROUTE_PRECONDITION_409},
	{"POST", "/containers/*/resize", containers_resize, ROUTE_PRECONDITION_409},
	{"POST", "/containers/*/wait", containers_wait, ROUTE_STREAM | ROUTE_PRECONDITION_409},
	{"POST", "/containers/*/attach", exec_attach, ROUTE_STREAM | ROUTE_PRECONDITION_409},
	{"POST", "/containers/*/exec", exec_create, ROUTE_JSON_BODY | ROUTE_PRECONDITION_409},
	{"GET", "/containers/*/attach/ws", .unsupported_hint = "use POST /containers/ID/attach"},
	{"GET", "/containers/*/export", archive_export,
	 ROUTE_STREAM | ROUTE_SENSITIVE | ROUTE_PRECONDITION_409},
	{"GET", "/containers/*/changes", archive_list_changes,
	 ROUTE_SENSITIVE | ROUTE_PRECONDITION_409},
	{"POST", "/containers/*/pause", containers_pause, ROUTE_PRECONDITION_409},
	{"POST", "/containers/*/unpause", containers_unpause, ROUTE_PRECONDITION_409},
	{"POST", "/containers/*/rename", change_name, ROUTE_MANAGER_ONLY | ROUTE_PRECONDITION_409},
	{"POST", "/containers/*/update", change_limits,
	 MANAGER_ONLY_WITH_BODY | ROUTE_PRECONDITION_409},
	{NULL, "/containers/*/checkpoints",
	 .unsupported_hint = "keep the container's state in a volume"},
	{"DELETE", "/containers/*", containers_remove, ROUTE_PRECONDITION_409},

	{"GET", "/exec/*/json", exec_inspect, ROUTE_SENSITIVE},
	{"POST", "/exec/*/start", exec_start,
	 ROUTE_STREAM | ROUTE_JSON_BODY | ROUTE_PRECONDITION_409},
	{"POST", "/exec/*/resize", exec_resize},

	{"GET", "/plugins", system_plugin_list},
	{"GET", "/plugins/*/json", system_plugin_inspect},
	{NULL, "/plugins/*",
	 .unsupported_hint = "use the built-in drivers; local volumes can mount NFS and CIFS"},
};

/*
 * Strips a prefix such as /v1.47 from *path, and sets *ret_minor to the minor version. If a client
 * asks for a version newer than ours, we use our newest version. (Docker would refuse the request.)
 */
static int parse_version_prefix(const char **path, unsigned *ret_minor, struct sw_error *err)
{
	const char *text = sw_skip_prefix(*path, "/v");
	unsigned long major, minor = 0;
	char *end;

	*ret_minor = NEWEST_API_MINOR;
	if (text == NULL || !isdigit((unsigned char)*text))
		return 0;
	major = strtoul(text, &end, 10);
	if (*end == '.' && isdigit((unsigned char)end[1]))
		minor = strtoul(end + 1, &end, 10);
	if (major < 1 || (major == 1 && minor < OLDEST_API_MINOR))
		return sw_fail(err, SW_EINVAL,
			       "client version %lu.%lu is too old. Minimum supported API version "
			       "is " DOCKER_API_MIN_VERSION
			       ", please upgrade your client to a newer version",
			       major, minor);
	if (major == 1 && minor < NEWEST_API_MINOR)
		*ret_minor = (unsigned)minor;
	*path = end;
	return 0;
}

/*
 * Returns NULL if the path does not match. Otherwise returns the part that matches the pattern's
 * "*", or "" if the pattern has no wildcard.
 */
static char *match_path(const char *pattern, const char *path)
{
	size_t prefix_len = strcspn(pattern, "*");

	if (pattern[prefix_len] == 0)
		return sw_streq(pattern, path) ? sw_strdup("") : NULL;
	if (strlen(path) < strlen(pattern) || strncmp(pattern, path, prefix_len) != 0 ||
	    !sw_ends_with(path, pattern + prefix_len + 1))
		return NULL;
	return sw_strndup(path + prefix_len, strlen(path) - strlen(pattern) + 1);
}

int routes_find(const char *method, const char *path, bool read_only, struct route_match *ret,
		struct sw_error *err)
{
	const char *route_method = sw_streq(method, "HEAD") ? "GET" : method;
	const struct route *found = NULL;

	*ret = (struct route_match){0};
	if (parse_version_prefix(&path, &ret->api_minor, err) != 0)
		return err->code;
	for (size_t i = 0; found == NULL && i < SW_COUNT(routes); i++)
		if (sw_streq(routes[i].method ?: route_method, route_method) &&
		    (ret->name = match_path(routes[i].path, path)) != NULL)
			ret->route = found = &routes[i];
	if (read_only && (!sw_streq(route_method, "GET") ||
			  (found != NULL && (found->flags & ROUTE_SENSITIVE) != 0)))
		return sw_fail(err, SW_EDENIED,
			       "%s %.200s is not allowed on the read-only socket: use the "
			       "read-write socket",
			       method, path);
	if (found == NULL)
		return sw_fail(err, SW_ENOTFOUND, "page not found");
	if (found->unsupported_hint != NULL)
		return sw_fail(err, SW_EUNSUPP, "%s %.200s is not supported: %s", method, path,
			       found->unsupported_hint);
	return 0;
}

bool routes_is_stream(const char *method, const char *path)
{
	struct route_match match;
	struct sw_error ignored;
	int rc = routes_find(method, path, /* read_only */ false, &match, &ignored);

	free(match.name);
	return rc == 0 && (match.route->flags & ROUTE_STREAM) != 0;
}

bool route_only_looks(const struct route *route, bool read_only)
{
	bool hands_out_secrets = (route->flags & (ROUTE_SENSITIVE | ROUTE_SHOWS_TOKENS)) != 0;

	return read_only || (sw_streq(route->method ?: "", "GET") && !hands_out_secrets);
}
