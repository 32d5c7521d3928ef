/** The paths of the Docker API, and their handlers. */
#pragma once

#include "cli/docker/query.h"

struct request;
typedef void route_handler(struct request *r);

enum route_flag {
	ROUTE_MANAGER_ONLY = 1,     /* this node must be a manager */
	ROUTE_JSON_BODY = 2,        /* the request has a JSON body */
	ROUTE_SENSITIVE = 4,        /* refused on the read-only socket, even though it is a GET */
	ROUTE_PRECONDITION_409 = 8, /* a failed precondition gives status 409 instead of 400 */
	ROUTE_STREAM = 16,       /* may last for long, so it takes no place from short requests */
	ROUTE_SHOWS_TOKENS = 32, /* has the join tokens, except on the read-only socket */
};

struct route {
	const char *method; /* NULL matches any method; GET also matches HEAD */
	const char *path;   /* the wildcard "*" matches a name, which may contain slashes */
	route_handler *handle;
	unsigned flags;
	const struct query_filter *filters;
	const char *unsupported_hint; /* set for unsupported routes; says what to do instead */
};

struct route_match {
	const struct route *route;
	char *name; /* the part of the path that matched the wildcard; the caller frees it */
	unsigned api_minor; /* 47 for API 1.47 */
};

/** Finds the route for a request. `read_only` is set for requests on the read-only socket. */
int routes_find(const char *method, const char *path, bool read_only, struct route_match *ret,
		struct sw_error *err) SW_MUST_CHECK;
/** Whether the request's route has ROUTE_STREAM. */
bool routes_is_stream(const char *method, const char *path);
/**
 * Whether the route is a list, an inspection, a log or statistics. It may make no call that the audit
 * trail records, since tools poll it.
 */
bool route_only_looks(const struct route *route, bool read_only);

/* The handlers, grouped by file. */
route_handler system_ping, system_version, system_info, system_df, system_plugin_list,
	system_plugin_inspect;
route_handler events_start_stream;
route_handler swarm_inspect, swarm_init, swarm_join, swarm_leave, swarm_update;
route_handler swarm_unlock, swarm_get_unlock_key;
route_handler nodes_list, nodes_inspect, nodes_update, nodes_remove;
route_handler services_list, services_inspect, services_create, services_update, services_remove;
route_handler tasks_list, tasks_inspect;
route_handler logs_stream_service, logs_stream_task, logs_stream_container;
route_handler secret_or_config_list, secret_or_config_inspect, secret_or_config_create,
	secret_or_config_update, secret_or_config_remove;
route_handler networks_list, networks_inspect, networks_create, networks_remove, networks_prune;
route_handler volumes_list, volumes_inspect, volumes_create, volumes_remove, volumes_prune;
route_handler images_list, images_inspect, images_history, images_tag, images_remove, images_prune,
	images_prune_build_cache, images_load, images_save;
route_handler registry_login, registry_resolve, registry_pull, registry_push;
route_handler builder_start;
route_handler containers_list, containers_inspect;
route_handler containers_create, containers_start, containers_stop, containers_restart,
	containers_kill, containers_resize, containers_wait, containers_remove, containers_prune;
route_handler exec_create, exec_start, exec_resize, exec_inspect, exec_attach;
route_handler containers_pause, containers_unpause;
route_handler change_name, change_limits, change_connect, change_disconnect;
route_handler archive_get, archive_put, archive_export, archive_list_changes, archive_commit;
route_handler buildkit_serve_control, buildkit_serve_session;
route_handler stats_send_resource_usage, stats_list_processes;
