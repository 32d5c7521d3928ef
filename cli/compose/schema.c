#include "cli/compose/schema.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/compose/check.h"

#include <stdio.h>

/*
 * A level is a table of the keys allowed in one kind of mapping. Each row gives the key's name, its
 * type, and the minor version of the file format that introduced it: 4 means version 3.4, and SPEC
 * means that the key comes from the Compose specification. Modifiers such as REQUIRED or WARN may
 * follow. By default a key is honoured, is optional and has no short form.
 */
#define LEVEL_WITH_POLICY(unknown_keys, variable, title, ...)                \
	static const struct schema_key variable##_keys[] = {__VA_ARGS__};    \
	static const struct schema_level variable = {title, variable##_keys, \
						     SW_COUNT(variable##_keys), unknown_keys}
#define LEVEL(...)            LEVEL_WITH_POLICY(LEVEL_CLOSED, __VA_ARGS__)
#define EXTENSIBLE_LEVEL(...) LEVEL_WITH_POLICY(LEVEL_EXTENSIBLE, __VA_ARGS__)
#define SPEC                  SCHEMA_COMPOSE_SPEC
#define SUBLEVEL(l)           .sublevel = &(l)
#define NORMALIZE(f)          .normalize = (f)
#define WARN(text)            .support = SCHEMA_IGNORED, .note = (text)
#define WARN_UNDER_STACK_RULES(text) \
	.support = SCHEMA_IGNORED, .only_under_stack_deploy_rules = true, .note = (text)
#define REFUSE(text) .support = SCHEMA_REFUSED, .note = (text)
#define NOTE(text)   .note = (text)
#define REQUIRED     .required = true
#define NULLABLE     .nullable = true

#define SINGLE_HOST_ONLY "it only makes sense on a single host"
#define WINDOWS_ONLY     "it only applies to Windows"
#define USE_LIMITS       "use deploy.resources.limits instead"

LEVEL(update_config, "update_config", {"parallelism", ST_INT, 0}, {"delay", ST_DURATION, 0},
      {"failure_action", ST_TEXT, 0}, {"monitor", ST_DURATION, 0},
      {"max_failure_ratio", ST_NUMBER, 0}, {"order", ST_TEXT, 4},
      {"progress_deadline", ST_DURATION, SPEC,
       NOTE("extension: a new task fails unless it is running within this time "
	    "(default 10m; 0s means no limit)")},
      {"x-progress-deadline", ST_DURATION, 0,
       NOTE("same as progress_deadline, for files shared with other tools")});

LEVEL(discrete_resource, "discrete_resource_spec", {"kind", ST_TEXT, 5}, {"value", ST_INT, 5});

LEVEL(generic_resource, "generic_resources[]",
      {"discrete_resource_spec", ST_OBJECT, 5, SUBLEVEL(discrete_resource)});

LEVEL(limits, "limits", {"cpus", ST_TEXT, 0}, {"memory", ST_BYTES, 0}, {"pids", ST_INT, 9});

LEVEL(reservations, "reservations", {"cpus", ST_TEXT, 0}, {"memory", ST_BYTES, 0},
      {"generic_resources", ST_LIST, 5, SUBLEVEL(generic_resource)},
      {"devices", ST_ANY, SPEC, REFUSE("use generic_resources and node labels instead")});

LEVEL(resources, "resources", {"limits", ST_OBJECT, 0, SUBLEVEL(limits)},
      {"reservations", ST_OBJECT, 0, SUBLEVEL(reservations)});

LEVEL(restart_policy, "restart_policy", {"condition", ST_TEXT, 0}, {"delay", ST_DURATION, 0},
      {"max_attempts", ST_INT, 0}, {"window", ST_DURATION, 0});

LEVEL(preference, "preferences[]", {"spread", ST_TEXT, 3});

LEVEL(placement, "placement", {"constraints", ST_TEXT_LIST, 0},
      {"preferences", ST_LIST, 3, SUBLEVEL(preference)}, {"max_replicas_per_node", ST_INT, 8});

LEVEL(schedule_history, "history", {"success", ST_INT, SPEC}, {"failure", ST_INT, SPEC});

LEVEL(schedule, "schedule",
      {"cron", ST_TEXT, SPEC, REQUIRED, NOTE("[second] minute hour day month weekday")},
      {"timezone", ST_TEXT, SPEC, NOTE("a tzdata name, such as Europe/Berlin; defaults to UTC")},
      {"overlap", ST_TEXT, SPEC, NOTE("allow, forbid or replace")},
      {"history", ST_OBJECT, SPEC, SUBLEVEL(schedule_history),
       NOTE("the number of past runs whose tasks are kept")},
      {"suspend", ST_BOOL, SPEC},
      {"start_deadline", ST_DURATION, SPEC,
       NOTE("a run is skipped if it is delayed by more than this")});

LEVEL(deploy, "deploy", {"mode", ST_TEXT, 0}, {"replicas", ST_INT, 0}, {"labels", ST_PAIRS, 0},
      {"update_config", ST_OBJECT, 0, SUBLEVEL(update_config)},
      {"rollback_config", ST_OBJECT, 7, SUBLEVEL(update_config)},
      {"resources", ST_OBJECT, 0, SUBLEVEL(resources)},
      {"restart_policy", ST_OBJECT, 0, SUBLEVEL(restart_policy)},
      {"placement", ST_OBJECT, 0, SUBLEVEL(placement)},
      {"schedule", ST_OBJECT, SPEC, SUBLEVEL(schedule),
       NOTE("extension: runs a job on a schedule")},
      {"max_concurrent", ST_INT, SPEC, NOTE("extension: how many tasks of a job run at once")},
      {"rebalance", ST_TEXT, SPEC, NOTE("extension: never or on-join")},
      {"endpoint_mode", ST_TEXT, 2});

LEVEL(healthcheck, "healthcheck", {"test", ST_ANY, 0, NORMALIZE(normalize_health_test)},
      {"interval", ST_DURATION, 0}, {"timeout", ST_DURATION, 0}, {"retries", ST_INT, 0},
      {"start_period", ST_DURATION, 4}, {"start_interval", ST_DURATION, 12},
      {"disable", ST_BOOL, 0});

LEVEL(logging, "logging", {"driver", ST_TEXT, 0}, {"options", ST_PAIRS, 0, NULLABLE});

EXTENSIBLE_LEVEL(
	service_network, "networks of a service", {"aliases", ST_TEXT_LIST, 0},
	{"driver_opts", ST_PAIRS, 13, WARN("network interfaces take no options")},
	{"ipv4_address", ST_TEXT, 0},
	{"ipv6_address", ST_TEXT, 0, WARN("networks have IPv4 addresses only")},
	{"priority", ST_INT, SPEC, WARN("networks are attached in the order of their names")},
	{"gw_priority", ST_INT, SPEC, WARN("the gateway is chosen by the node")},
	{"link_local_ips", ST_TEXT_LIST, SPEC, WARN("link-local addresses are not assigned")},
	{"mac_address", ST_TEXT, SPEC, WARN("MAC addresses are derived from IP addresses")},
	{"interface_name", ST_TEXT, SPEC, WARN("interfaces are named by the node")});

EXTENSIBLE_LEVEL(port, "ports[]", {"target", ST_INT, 2}, {"published", ST_INT, 2},
		 {"protocol", ST_TEXT, 2}, {"mode", ST_TEXT, 2}, {"name", ST_TEXT, SPEC},
		 {"host_ip", ST_TEXT, SPEC}, {"x-interface", ST_TEXT, 0},
		 {"app_protocol", ST_TEXT, SPEC, WARN("it is only informational")});

LEVEL(mount_bind, "bind", {"propagation", ST_TEXT, 2}, {"create_host_path", ST_BOOL, SPEC},
      {"selinux", ST_TEXT, SPEC, WARN("SELinux labels are not changed")},
      {"recursive", ST_TEXT, SPEC, WARN("bind mounts are always recursive")});

LEVEL(mount_volume, "volume", {"nocopy", ST_BOOL, 2}, {"subpath", ST_TEXT, SPEC},
      {"labels", ST_PAIRS, SPEC});

LEVEL(mount_tmpfs, "tmpfs", {"size", ST_BYTES, 6}, {"mode", ST_INT, SPEC});

EXTENSIBLE_LEVEL(mount, "volumes[]", {"type", ST_TEXT, 2, REQUIRED}, {"source", ST_TEXT, 2},
		 {"target", ST_TEXT, 2}, {"read_only", ST_BOOL, 2},
		 {"consistency", ST_TEXT, 2, NOTE("no effect on Linux, as with Docker")},
		 {"bind", ST_OBJECT, 2, SUBLEVEL(mount_bind)},
		 {"volume", ST_OBJECT, 2, SUBLEVEL(mount_volume)},
		 {"tmpfs", ST_OBJECT, 6, SUBLEVEL(mount_tmpfs)},
		 {"image", ST_ANY, SPEC, REFUSE("images can't be mounted")});

EXTENSIBLE_LEVEL(file_ref, "secrets[] and configs[]", {"source", ST_TEXT, 1},
		 {"target", ST_TEXT, 1}, {"uid", ST_TEXT, 1}, {"gid", ST_TEXT, 1},
		 {"mode", ST_INT, 1});

LEVEL(ulimit, "ulimits.*", {"soft", ST_INT, 0, REQUIRED}, {"hard", ST_INT, 0, REQUIRED});

LEVEL(dependency, "depends_on.*", {"condition", ST_TEXT, SPEC},
      {"required", ST_BOOL, SPEC, NOTE("if false, the dependency need not be in the stack")},
      {"restart", ST_BOOL, SPEC, WARN("services are not restarted along with their dependencies")});

LEVEL(env_file, "env_file[]", {"path", ST_TEXT, SPEC, REQUIRED}, {"required", ST_BOOL, SPEC},
      {"format", ST_TEXT, SPEC});

LEVEL(credential_spec, "credential_spec", {"config", ST_TEXT, 8}, {"file", ST_TEXT, 3},
      {"registry", ST_TEXT, 3});

LEVEL(extends, "extends", {"file", ST_TEXT, 0}, {"service", ST_TEXT, 0, REQUIRED});

LEVEL(include, "include[]", {"path", ST_TEXT_LIST, SPEC, REQUIRED},
      {"project_directory", ST_TEXT, SPEC}, {"env_file", ST_TEXT_LIST, SPEC});

/* Any key is accepted here. Those that have no effect are reported at build time (builds.c). */
LEVEL_WITH_POLICY(LEVEL_OPEN, build, "build", {"context", ST_TEXT, 0}, {"dockerfile", ST_TEXT, 0},
		  {"dockerfile_inline", ST_TEXT, 0}, {"target", ST_TEXT, 0},
		  {"network", ST_TEXT, 0}, {"args", ST_PAIRS, 0}, {"labels", ST_PAIRS, 0},
		  {"additional_contexts", ST_PAIRS, 0},
		  {"tags", ST_TEXT_LIST, 0, NOTE("additional names for the image")},
		  {"no_cache", ST_BOOL, 0}, {"pull", ST_BOOL, 0});

EXTENSIBLE_LEVEL(
	service, "services", {"image", ST_TEXT, 0}, {"entrypoint", ST_COMMAND, 0, NULLABLE},
	{"command", ST_COMMAND, 0, NULLABLE}, {"environment", ST_PAIRS, 0},
	{"env_file", ST_LIST, 0, SUBLEVEL(env_file), NORMALIZE(normalize_env_file)},
	{"labels", ST_PAIRS, 0}, {"deploy", ST_OBJECT, 0, SUBLEVEL(deploy), NULLABLE},
	{"x-cron", ST_OBJECT, 0, SUBLEVEL(schedule),
	 NOTE("same as deploy.schedule, for files shared with other tools")},
	{"x-rebalance", ST_TEXT, 0, NOTE("same as deploy.rebalance")}, {"hostname", ST_TEXT, 0},
	{"domainname", ST_TEXT, 0}, {"user", ST_TEXT, 0}, {"working_dir", ST_TEXT, 0},
	{"group_add", ST_TEXT_LIST, SPEC},
	{"extra_hosts", ST_TEXT_LIST, 0, NORMALIZE(normalize_extra_hosts)},
	{"dns", ST_TEXT_LIST, 0}, {"dns_search", ST_TEXT_LIST, 0}, {"dns_opt", ST_TEXT_LIST, SPEC},
	{"healthcheck", ST_OBJECT, 0, SUBLEVEL(healthcheck)}, {"init", ST_BOOL, 7},
	{"logging", ST_OBJECT, 0, SUBLEVEL(logging)},
	{"networks", ST_NAMED, 0, SUBLEVEL(service_network), NORMALIZE(normalize_name_list)},
	{"network_mode", ST_TEXT, 0, NOTE("host, none, bridge or default")},
	{"ports", ST_LIST, 0, SUBLEVEL(port), NORMALIZE(normalize_ports)},
	{"volumes", ST_LIST, 0, SUBLEVEL(mount), NORMALIZE(normalize_volumes)},
	{"tmpfs", ST_TEXT_LIST, 0},
	{"secrets", ST_LIST, 1, SUBLEVEL(file_ref), NORMALIZE(normalize_file_refs)},
	{"configs", ST_LIST, 3, SUBLEVEL(file_ref), NORMALIZE(normalize_file_refs)},
	{"depends_on", ST_NAMED, 0, SUBLEVEL(dependency), NORMALIZE(normalize_depends_on),
	 NOTE("tasks are not created until the conditions have been met once")},
	{"restart", ST_TEXT, 0, NOTE("used if deploy.restart_policy is absent")},
	{"isolation", ST_TEXT, 5}, {"read_only", ST_BOOL, 0}, {"stdin_open", ST_BOOL, 0},
	{"tty", ST_BOOL, 0}, {"stop_grace_period", ST_DURATION, 0}, {"stop_signal", ST_TEXT, 0},
	{"sysctls", ST_PAIRS, 0},
	{"ulimits", ST_NAMED, 0, SUBLEVEL(ulimit), NORMALIZE(normalize_ulimits)},
	{"cap_add", ST_TEXT_LIST, 0}, {"cap_drop", ST_TEXT_LIST, 0}, {"privileged", ST_BOOL, 0},
	{"devices", ST_TEXT_LIST, 0, NORMALIZE(normalize_devices)},
	{"security_opt", ST_TEXT_LIST, 0}, {"pid", ST_TEXT, 0}, {"ipc", ST_TEXT, 0},
	{"userns_mode", ST_TEXT, 0}, {"cgroupns_mode", ST_TEXT, 9},
	{"cgroup", ST_TEXT, SPEC, NOTE("host or private, like cgroupns_mode")},
	{"cgroup_parent", ST_TEXT, 0,
	 WARN("containers are always placed under their agent's cgroup")},
	{"shm_size", ST_BYTES, 0}, {"oom_score_adj", ST_INT, 13},
	{"mac_address", ST_TEXT, 0, WARN("MAC addresses are derived from IP addresses")},
	{"pull_policy", ST_TEXT, SPEC}, {"platform", ST_TEXT, SPEC},
	{"runtime", ST_TEXT, SPEC,
	 NOTE("runc and crun are accepted, but each node always uses its own runtime")},
	{"scale", ST_INT, SPEC, NOTE("used if deploy.replicas is absent")},
	{"cpus", ST_TEXT, SPEC, NOTE("used if deploy.resources.limits.cpus is absent")},
	{"pids_limit", ST_INT, SPEC, NOTE("used if deploy.resources.limits.pids is absent")},
	{"mem_reservation", ST_BYTES, SPEC,
	 NOTE("used if deploy.resources.reservations.memory is absent")},
	{"build", ST_OBJECT, 0, SUBLEVEL(build), NORMALIZE(normalize_build), NULLABLE,
	 NOTE("for `stack deploy --build`")},
	{"credential_spec", ST_OBJECT, 3, SUBLEVEL(credential_spec), WARN(WINDOWS_ONLY)},
	{"container_name", ST_TEXT, 0,
	 WARN_UNDER_STACK_RULES("containers are named after their service and task; "
				"in a file without `version`, this name becomes a DNS alias")},
	{"expose", ST_TEXT_LIST, 0,
	 WARN("services on one network can reach all of each other's ports")},
	{"external_links", ST_TEXT_LIST, 0, WARN("services reach each other by name on a network")},
	{"links", ST_TEXT_LIST, 0,
	 WARN_UNDER_STACK_RULES("services reach each other by name on a network")},
	{"annotations", ST_PAIRS, SPEC, WARN("annotations are not supported")},
	{"attach", ST_BOOL, SPEC, WARN("deploying never attaches to a service's output")},
	{"blkio_config", ST_ANY, SPEC, WARN("disk I/O limits are not supported")},
	{"cpu_count", ST_ANY, SPEC, WARN(WINDOWS_ONLY)},
	{"cpu_percent", ST_ANY, SPEC, WARN(WINDOWS_ONLY)},
	{"cpu_period", ST_ANY, SPEC, WARN(USE_LIMITS)},
	{"cpu_rt_period", ST_ANY, SPEC, WARN("real-time scheduling is not supported")},
	{"cpu_rt_runtime", ST_ANY, SPEC, WARN("real-time scheduling is not supported")},
	{"develop", ST_ANY, SPEC, WARN(SINGLE_HOST_ONLY)},
	{"device_cgroup_rules", ST_TEXT_LIST, SPEC,
	 WARN("list the devices under `devices` instead")},
	{"mem_swappiness", ST_ANY, SPEC, WARN("the node's own setting applies")},
	{"oom_kill_disable", ST_ANY, SPEC, WARN("the OOM killer can't be disabled")},
	{"post_start", ST_ANY, SPEC, WARN("hooks are not run")},
	{"pre_stop", ST_ANY, SPEC, WARN("hooks are not run")},
	{"profiles", ST_TEXT_LIST, SPEC,
	 NOTE("the service is deployed only if one of these profiles is active")},
	{"storage_opt", ST_ANY, SPEC, WARN("the node's own settings apply")},
	{"use_api_socket", ST_ANY, SPEC,
	 REFUSE("it would give the container control of the whole cluster")},
	{"uts", ST_TEXT, SPEC, REFUSE("the host's UTS namespace can't be shared")},
	{"extends", ST_OBJECT, 0, SUBLEVEL(extends), NORMALIZE(normalize_extends)},
	{"volume_driver", ST_ANY, 0, REFUSE("set `driver` in the top-level `volumes` section")},
	{"volumes_from", ST_ANY, 0, REFUSE("mount the same named volume in both services")},
	{"cpu_quota", ST_ANY, 0, REFUSE(USE_LIMITS)},
	{"cpu_shares", ST_ANY, 0, REFUSE("use deploy.resources.reservations.cpus instead")},
	{"cpuset", ST_ANY, 0, REFUSE(USE_LIMITS)},
	{"mem_limit", ST_ANY, 0, REFUSE("use deploy.resources.limits.memory instead")},
	{"memswap_limit", ST_ANY, 0, REFUSE("use deploy.resources.limits.memory instead")},
	{"gpus", ST_ANY, SPEC, REFUSE("use deploy.resources.reservations.generic_resources")},
	{"models", ST_ANY, SPEC, REFUSE(SINGLE_HOST_ONLY)},
	{"provider", ST_ANY, SPEC, REFUSE(SINGLE_HOST_ONLY)});

LEVEL(ipam_config, "ipam.config[]", {"subnet", ST_TEXT, 0}, {"gateway", ST_TEXT, SPEC},
      {"ip_range", ST_TEXT, SPEC, WARN("addresses come from the whole subnet")},
      {"aux_addresses", ST_PAIRS, SPEC, WARN("addresses can't be reserved")});

LEVEL(ipam, "ipam", {"driver", ST_TEXT, 0, NOTE("only the default driver is supported")},
      {"config", ST_LIST, 0, SUBLEVEL(ipam_config)},
      {"options", ST_PAIRS, SPEC, WARN("the IPAM driver has no options")});

EXTENSIBLE_LEVEL(network, "networks", {"name", ST_TEXT, 0}, {"driver", ST_TEXT, 0},
		 {"driver_opts", ST_PAIRS, 0}, {"ipam", ST_OBJECT, 0, SUBLEVEL(ipam)},
		 {"external", ST_BOOL, 0, NORMALIZE(normalize_external)}, {"internal", ST_BOOL, 0},
		 {"attachable", ST_BOOL, 2}, {"labels", ST_PAIRS, 0},
		 {"enable_ipv4", ST_BOOL, SPEC, WARN("networks always have IPv4")},
		 {"enable_ipv6", ST_BOOL, SPEC, WARN("networks have IPv4 addresses only")});

EXTENSIBLE_LEVEL(volume, "volumes", {"name", ST_TEXT, 0}, {"driver", ST_TEXT, 0},
		 {"x-cache", ST_BOOL, 0}, {"driver_opts", ST_PAIRS, 0},
		 {"external", ST_BOOL, 0, NORMALIZE(normalize_external)}, {"labels", ST_PAIRS, 0},
		 {"x-cluster-spec", ST_ANY, 10, WARN("cluster volumes are not supported")});

EXTENSIBLE_LEVEL(secret, "secrets", {"name", ST_TEXT, 0}, {"file", ST_TEXT, 1},
		 {"environment", ST_TEXT, SPEC}, {"content", ST_TEXT, SPEC},
		 {"external", ST_BOOL, 1, NORMALIZE(normalize_external)}, {"labels", ST_PAIRS, 1},
		 {"driver", ST_TEXT, 8,
		  NOTE("refused at deploy time, since secret drivers are not supported")},
		 {"driver_opts", ST_PAIRS, 8}, {"template_driver", ST_TEXT, 8});

EXTENSIBLE_LEVEL(config, "configs", {"name", ST_TEXT, 0}, {"file", ST_TEXT, 3},
		 {"environment", ST_TEXT, SPEC}, {"content", ST_TEXT, SPEC},
		 {"external", ST_BOOL, 3, NORMALIZE(normalize_external)}, {"labels", ST_PAIRS, 3},
		 {"template_driver", ST_TEXT, 8});

static const struct schema_key top_keys[] = {
	{"version", ST_TEXT, 0, NOTE("\"3\" to \"3.13\"; defaults to the newest")},
	{"name", ST_TEXT, SPEC, NOTE("the stack's name, unless one is given on the command line")},
	{"services", ST_NAMED, 0, SUBLEVEL(service)},
	{"networks", ST_NAMED, 0, SUBLEVEL(network)},
	{"volumes", ST_NAMED, 0, SUBLEVEL(volume)},
	{"secrets", ST_NAMED, 1, SUBLEVEL(secret)},
	{"configs", ST_NAMED, 3, SUBLEVEL(config)},
	{"include", ST_LIST, SPEC, SUBLEVEL(include), NORMALIZE(normalize_include), NULLABLE},
	{"models", ST_ANY, SPEC, REFUSE(SINGLE_HOST_ONLY)},
};

const struct schema_level schema_top_level = {"top level", top_keys, SW_COUNT(top_keys),
					      LEVEL_EXTENSIBLE};

const struct schema_key *schema_find(const struct schema_level *level, const char *name)
{
	for (size_t i = 0; i < level->n_keys; i++)
		if (sw_streq(level->keys[i].name, name))
			return &level->keys[i];
	return NULL;
}

const char *schema_suggest_key(const struct schema_level *level, const char *name)
{
	size_t len = strlen(name);
	/* A suggestion must be fewer edits away than this. Longer names are allowed more typos. */
	unsigned best_distance = len < 4 ? 2 : len < 8 ? 3 : 4;
	const char *nearest = NULL;

	for (size_t i = 0; i < level->n_keys; i++) {
		unsigned distance = edit_distance(name, level->keys[i].name);

		if (distance < best_distance && level->keys[i].support != SCHEMA_REFUSED) {
			best_distance = distance;
			nearest = level->keys[i].name;
		}
	}
	return nearest;
}

const char *schema_type_text(enum schema_type t)
{
	static const char *const texts[] = {
		[ST_ANY] = "anything",
		[ST_TEXT] = "a single value",
		[ST_INT] = "a whole number",
		[ST_NUMBER] = "a number",
		[ST_BOOL] = "true or false",
		[ST_DURATION] = "a duration such as 1m30s",
		[ST_BYTES] = "a size such as 50M",
		[ST_TEXT_LIST] = "a list of single values",
		[ST_COMMAND] = "a command line or a list of words",
		[ST_PAIRS] = "a mapping or a list of KEY=VALUE",
		[ST_OBJECT] = "a mapping",
		[ST_NAMED] = "a mapping of names",
		[ST_LIST] = "a list",
	};

	return texts[t];
}

void schema_walk(const struct schema_level *root,
		 void (*visit)(void *arg, const char *path, const struct schema_key *k), void *arg)
{
	struct pending_level {
		const struct schema_level *level;
		char prefix[160];
	} pending[64] = {{root, ""}};
	size_t n_pending = 1;

	while (n_pending > 0) {
		struct pending_level current = pending[--n_pending];

		for (size_t i = 0; i < current.level->n_keys; i++) {
			const struct schema_key *k = &current.level->keys[i];
			sw_autofree char *path = sw_asprintf("%s%s", current.prefix, k->name);
			const char *suffix = k->type == ST_NAMED  ? ".*."
					     : k->type == ST_LIST ? "[]."
								  : ".";

			visit(arg, path, k);
			if (k->sublevel == NULL || n_pending >= SW_COUNT(pending))
				continue;
			pending[n_pending].level = k->sublevel;
			snprintf(pending[n_pending].prefix, sizeof pending[n_pending].prefix,
				 "%s%s", path, suffix);
			n_pending++;
		}
	}
}
