#include "cli/docker/routes.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/map/docker.h"

#include <ctype.h>

/* The minor numbers of DOCKER_API_OLDEST and DOCKER_API_VERSION. */
enum { OLDEST_MINOR = 24, NEWEST_MINOR = 47 };

/* A filter without a JSON path is applied by the route's handler. */
static const struct filter node_filters[] = {
	{"id", "ID", FILTER_PREFIX},
	{"name", "Description.Hostname", FILTER_PREFIX},
	{"label", "Description.Engine.Labels", FILTER_LABEL},
	{"node.label", "Spec.Labels", FILTER_LABEL},
	{"role", "Spec.Role"},
	{"membership"},
	{0},
};
static const struct filter service_filters[] = {{"id"},   {"name"},    {"label"},
						{"mode"}, {"runtime"}, {0}};
static const struct filter task_filters[] = {{"id"},          {"name"},    {"label"},
					     {"service"},     {"node"},    {"desired-state"},
					     {"_up-to-date"}, {"runtime"}, {0}};
static const struct filter secret_config_filters[] = {
	{"id", "ID", FILTER_PREFIX},
	{"name", "Spec.Name", FILTER_PREFIX},
	{"names", "Spec.Name"},
	{"label", "Spec.Labels", FILTER_LABEL},
	{0},
};
static const struct filter network_filters[] = {
	{"id", "Id", FILTER_PREFIX},
	{"name", "Name", FILTER_PATTERN},
	{"label", "Labels", FILTER_LABEL},
	{"driver", "Driver"},
	{"scope", "Scope"},
	{"type"},
	{0},
};
static const struct filter volume_filters[] = {
	{"name", "Name", FILTER_PATTERN},
	{"label", "Labels", FILTER_LABEL},
	{"driver", "Driver"},
	{"dangling"},
	{0},
};
static const struct filter image_filters[] = {
	{"label", "Labels", FILTER_LABEL}, {"reference"}, {"dangling"}, {0}};
static const struct filter container_filters[] = {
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
	{0},
};
static const struct filter event_filters[] = {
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
static const struct filter prune_filters[] = {{"label", "Labels", FILTER_LABEL}, {"until"}, {0}};
static const struct filter image_prune_filters[] = {
	{"label", "Labels", FILTER_LABEL}, {"until"}, {"dangling"}, {0}};
static const struct filter cache_prune_filters[] = {{"until"}, {0}};
static const struct filter volume_prune_filters[] = {
	{"label", "Labels", FILTER_LABEL}, {"all"}, {0}};

#define MANAGER_JSON (ROUTE_MANAGER | ROUTE_JSON)

/* The first matching row wins. */
static const struct route routes[] = {
	{"GET", "/_ping", system_ping},
	{"GET", "/version", system_version},
	{"GET", "/info", system_info},
	{"GET", "/events", events_follow, 0, event_filters},
	{"GET", "/system/df", system_df},

	{"GET", "/swarm", swarm_inspect, ROUTE_MANAGER},
	{"POST", "/swarm/init", swarm_init, ROUTE_JSON},
	{"POST", "/swarm/join", swarm_join, ROUTE_JSON},
	{"POST", "/swarm/leave", swarm_leave},
	{"POST", "/swarm/update", swarm_update, MANAGER_JSON},
	{"GET", "/swarm/unlockkey", swarm_get_unlock_key, ROUTE_MANAGER | ROUTE_PRIVATE},
	{"POST", "/swarm/unlock", swarm_unlock, ROUTE_JSON},

	{"GET", "/nodes", nodes_list, ROUTE_MANAGER, node_filters},
	{"GET", "/nodes/*", nodes_inspect, ROUTE_MANAGER},
	{"POST", "/nodes/*/update", nodes_update, MANAGER_JSON},
	{"DELETE", "/nodes/*", nodes_remove, ROUTE_MANAGER},

	{"GET", "/services", services_list, ROUTE_MANAGER, service_filters},
	{"GET", "/services/*/logs", logs_stream_service, ROUTE_MANAGER},
	{"GET", "/services/*", services_inspect, ROUTE_MANAGER},
	{"POST", "/services/create", services_create, MANAGER_JSON},
	{"POST", "/services/*/update", services_update, MANAGER_JSON},
	{"DELETE", "/services/*", services_remove, ROUTE_MANAGER},

	{"GET", "/tasks", tasks_list, ROUTE_MANAGER, task_filters},
	{"GET", "/tasks/*/logs", logs_stream_task, ROUTE_MANAGER},
	{"GET", "/tasks/*", tasks_inspect, ROUTE_MANAGER},

	{"GET", "/secrets", files_list, ROUTE_MANAGER, secret_config_filters},
	{"GET", "/secrets/*", files_inspect, ROUTE_MANAGER},
	{"POST", "/secrets/create", files_create, MANAGER_JSON},
	{"POST", "/secrets/*/update", files_update, MANAGER_JSON},
	{"DELETE", "/secrets/*", files_remove, ROUTE_MANAGER},

	{"GET", "/configs", files_list, ROUTE_MANAGER, secret_config_filters},
	{"GET", "/configs/*", files_inspect, ROUTE_MANAGER},
	{"POST", "/configs/create", files_create, MANAGER_JSON},
	{"POST", "/configs/*/update", files_update, MANAGER_JSON},
	{"DELETE", "/configs/*", files_remove, ROUTE_MANAGER},

	{"GET", "/networks", networks_list, 0, network_filters},
	{"GET", "/networks/", networks_list, 0, network_filters},
	{"GET", "/networks/*", networks_inspect},
	{"POST", "/networks/create", networks_create, MANAGER_JSON},
	{"POST", "/networks/prune", networks_prune, 0, prune_filters},
	{"POST", "/networks/*",
	 .refusal = "set a container's networks when you create it, "
		    "or use docker service update --network-add"},
	{"DELETE", "/networks/*", networks_remove, ROUTE_MANAGER},

	{"GET", "/volumes", volumes_list, 0, volume_filters},
	{"GET", "/volumes/*", volumes_inspect},
	{"POST", "/volumes/create", volumes_create, MANAGER_JSON},
	{"POST", "/volumes/prune", volumes_prune, 0, volume_prune_filters},
	{"PUT", "/volumes/*", .refusal = "volumes can't be updated; create a new one"},
	{"DELETE", "/volumes/*", volumes_remove, ROUTE_CONFLICT},

	{"GET", "/images/json", images_list, 0, image_filters},
	{"GET", "/images/search", .refusal = "search on the registry's website"},
	{"GET", "/images/get", images_save, ROUTE_PRIVATE},
	{"GET", "/images/*/get", images_save, ROUTE_PRIVATE},
	{"GET", "/images/*/json", images_inspect},
	{"GET", "/images/*/history", images_history, ROUTE_PRIVATE},
	{"POST", "/images/create", registry_pull},
	{"POST", "/images/load", images_load},
	{"POST", "/images/prune", images_prune, 0, image_prune_filters},
	{"POST", "/images/*/tag", images_tag},
	{"POST", "/images/*/push", registry_push, ROUTE_JSON},
	{"DELETE", "/images/*", images_remove, ROUTE_CONFLICT},
	{"POST", "/auth", registry_login, ROUTE_JSON},
	{"GET", "/distribution/*/json", registry_resolve, ROUTE_MANAGER | ROUTE_PRIVATE},
	{"POST", "/build", builder_start},
	{"POST", "/build/prune", images_prune_cache, 0, cache_prune_filters},
	{"POST", "/build/cancel", .refusal = "to cancel a build, close its connection"},
	{"POST", "/session", .refusal = "set DOCKER_BUILDKIT=0, or use swarmctl image build"},
	{"POST", "/grpc", .refusal = "set DOCKER_BUILDKIT=0, or use swarmctl image build"},
	{"POST", "/commit", .refusal = "build the image from a Dockerfile"},

	{"GET", "/containers/json", containers_list, 0, container_filters},
	{"GET", "/containers/*/json", containers_inspect},
	{"GET", "/containers/*/logs", logs_stream_container},
	{"GET", "/containers/*/stats", stats_send_usage, ROUTE_CONFLICT},
	{"GET", "/containers/*/top", stats_top, ROUTE_CONFLICT},
	{"GET", "/containers/*/archive", archive_get, ROUTE_PRIVATE | ROUTE_CONFLICT},
	{"PUT", "/containers/*/archive", archive_put, ROUTE_CONFLICT},
	{"POST", "/containers/create", containers_create, MANAGER_JSON},
	{"POST", "/containers/prune", containers_prune, 0, prune_filters},
	{"POST", "/containers/*/start", containers_start, ROUTE_JSON | ROUTE_CONFLICT},
	{"POST", "/containers/*/stop", containers_stop, ROUTE_CONFLICT},
	{"POST", "/containers/*/restart", containers_restart, ROUTE_CONFLICT},
	{"POST", "/containers/*/kill", containers_kill, ROUTE_CONFLICT},
	{"POST", "/containers/*/resize", containers_resize, ROUTE_CONFLICT},
	{"POST", "/containers/*/wait", containers_wait, ROUTE_CONFLICT},
	{"POST", "/containers/*/attach", exec_attach, ROUTE_CONFLICT},
	{"POST", "/containers/*/exec", exec_create, ROUTE_JSON | ROUTE_CONFLICT},
	{"GET", "/containers/*/attach/ws", .refusal = "use POST /containers/ID/attach"},
	{"GET", "/containers/*/export", .refusal = "use docker cp CONTAINER:/ -"},
	{"GET", "/containers/*/changes",
	 .refusal = "use docker exec to list the container's files"},
	{"POST", "/containers/*/pause", .refusal = "use docker stop, or docker kill --signal STOP"},
	{"POST", "/containers/*/unpause",
	 .refusal = "use docker start, or docker kill --signal CONT"},
	{"POST", "/containers/*/rename",
	 .refusal = "remove and recreate the container (with Compose, run down and then up)"},
	{"POST", "/containers/*/update",
	 .refusal = "use docker service update, or recreate the container"},
	{NULL, "/containers/*/checkpoints", .refusal = "keep the container's state in a volume"},
	{"DELETE", "/containers/*", containers_remove, ROUTE_CONFLICT},

	{"GET", "/exec/*/json", exec_inspect, ROUTE_PRIVATE},
	{"POST", "/exec/*/start", exec_start, ROUTE_JSON | ROUTE_CONFLICT},
	{"POST", "/exec/*/resize", exec_resize},

	{"GET", "/plugins", system_plugin_list},
	{"GET", "/plugins/*/json", system_plugin_inspect},
	{NULL, "/plugins/*",
	 .refusal = "use the built-in drivers; local volumes can mount NFS and CIFS"},
};

/*
 * Strips a prefix such as /v1.47 from *path, and sets *ret to the minor version. If a client asks
 * for a version newer than ours, we use our newest, whereas Docker would refuse the request.
 */
static int parse_version_prefix(const char **path, unsigned *ret, struct sw_error *err)
{
	const char *text = sw_skip_prefix(*path, "/v");
	unsigned long major, minor = 0;
	char *end;

	*ret = NEWEST_MINOR;
	if (text == NULL || !isdigit((unsigned char)*text))
		return 0;
	major = strtoul(text, &end, 10);
	if (*end == '.' && isdigit((unsigned char)end[1]))
		minor = strtoul(end + 1, &end, 10);
	if (major < 1 || (major == 1 && minor < OLDEST_MINOR))
		return sw_fail(err, SW_EINVAL,
			       "client version %lu.%lu is too old. Minimum supported API version "
			       "is " DOCKER_API_OLDEST
			       ", please upgrade your client to a newer version",
			       major, minor);
	if (major == 1 && minor < NEWEST_MINOR)
		*ret = (unsigned)minor;
	*path = end;
	return 0;
}

/*
 * Returns NULL if the path does not match. Otherwise returns the part that matches the * in the
 * pattern, or "" if there is no *.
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
			  (found != NULL && (found->flags & ROUTE_PRIVATE) != 0)))
		return sw_fail(err, SW_EDENIED,
			       "%s %.200s is not allowed on the read-only socket: use docker.sock",
			       method, path);
	if (found == NULL)
		return sw_fail(err, SW_ENOTFOUND, "page not found");
	if (found->refusal != NULL)
		return sw_fail(err, SW_EUNSUPP, "%s %.200s is not supported: %s", method, path,
			       found->refusal);
	return 0;
}
