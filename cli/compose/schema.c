#include "cli/compose/schema.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/compose/check.h"
#include "cli/compose/convert_options.h"

#include <stdio.h>

/*
 * Each section of a stack file has a table of allowed keys. Each row gives the key's name and type.
 *
 * By default, a key is supported and optional. Modifiers at the end of the row change that. For
 * example, WARN ignores the key with a warning, and REFUSE makes it an error. NORMALIZE names a
 * function that expands a value written in short form, such as the port "80:80". NOTE only
 * documents the key; a note that begins with "extension:" marks a key that Docker does not have.
 */
#define SECTION_WITH_POLICY(unknown_keys, variable, title, ...)                \
	static const struct schema_key variable##_keys[] = {__VA_ARGS__};      \
	static const struct schema_section variable = {title, variable##_keys, \
						       SW_COUNT(variable##_keys), unknown_keys}
#define SECTION(...)        SECTION_WITH_POLICY(SECTION_ALLOWS_X_KEYS, __VA_ARGS__)
#define SUBSECTION(section) .subsection = &(section)
#define NORMALIZE(f)        .normalize = (f)
#define WARN(text)          .support = SCHEMA_IGNORED, .note = (text)
#define WARN_IN_STACK_DEPLOY(text) \
	.support = SCHEMA_IGNORED, .ignored_only_by_stack_deploy = true, .note = (text)
#define SILENT(text) .support = SCHEMA_HARMLESS, .note = (text)
#define REFUSE(text) .support = SCHEMA_REFUSED, .note = (text)
#define NOTE(text)   .note = (text)
#define REQUIRED     .required = true
#define NULLABLE     .nullable = true

#define SINGLE_HOST_ONLY "it only makes sense on a single host"
#define NO_MODELS        "run the model as a service, and give its address in \"environment\""
#define WINDOWS_ONLY     "it only applies to Windows"

SECTION(update_config, "update_config", {"parallelism", TYPE_INT}, {"delay", TYPE_DURATION},
	{"failure_action", TYPE_TEXT}, {"monitor", TYPE_DURATION},
	{"max_failure_ratio", TYPE_NUMBER}, {"order", TYPE_TEXT},
	{"progress_deadline", TYPE_DURATION,
	 NOTE("extension: a new task fails if it is not running after this time "
	      "(default 10m; 0s means no limit)")},
	{"x-progress-deadline", TYPE_DURATION,
	 NOTE("same as progress_deadline, but other tools ignore it")});

SECTION(discrete_resource, "discrete_resource_spec", {"kind", TYPE_TEXT}, {"value", TYPE_INT});

SECTION(generic_resource, "generic_resources[]",
	{"discrete_resource_spec", TYPE_OBJECT, SUBSECTION(discrete_resource)});

SECTION(device_request, "devices[] and gpus[]", {"driver", TYPE_TEXT}, {"count", TYPE_TEXT},
	{"device_ids", TYPE_TEXT_LIST}, {"capabilities", TYPE_TEXT_LIST},
	{"options", TYPE_ANY, REFUSE("the node's CDI file configures the device")});

SECTION(device_rate, "blkio_config.device_*[]", {"path", TYPE_TEXT, REQUIRED},
	{"rate", TYPE_BYTES, REQUIRED});

SECTION(device_weight, "weight_device[]", {"path", TYPE_TEXT, REQUIRED},
	{"weight", TYPE_INT, REQUIRED});

SECTION(blkio_config, "blkio_config", {"weight", TYPE_INT},
	{"weight_device", TYPE_OBJECT_LIST, SUBSECTION(device_weight)},
	{"device_read_bps", TYPE_OBJECT_LIST, SUBSECTION(device_rate)},
	{"device_write_bps", TYPE_OBJECT_LIST, SUBSECTION(device_rate)},
	{"device_read_iops", TYPE_OBJECT_LIST, SUBSECTION(device_rate)},
	{"device_write_iops", TYPE_OBJECT_LIST, SUBSECTION(device_rate)});

SECTION(limits, "limits", {"cpus", TYPE_TEXT}, {"memory", TYPE_BYTES}, {"pids", TYPE_INT});

SECTION(reservations, "reservations", {"cpus", TYPE_TEXT}, {"memory", TYPE_BYTES},
	{"generic_resources", TYPE_OBJECT_LIST, SUBSECTION(generic_resource)},
	{"devices", TYPE_OBJECT_LIST, SUBSECTION(device_request)});

SECTION(resources, "resources", {"limits", TYPE_OBJECT, SUBSECTION(limits)},
	{"reservations", TYPE_OBJECT, SUBSECTION(reservations)});

SECTION(restart_policy, "restart_policy", {"condition", TYPE_TEXT}, {"delay", TYPE_DURATION},
	{"max_attempts", TYPE_INT}, {"window", TYPE_DURATION});

SECTION(preference, "preferences[]", {"spread", TYPE_TEXT});

SECTION(placement, "placement", {"constraints", TYPE_TEXT_LIST},
	{"preferences", TYPE_OBJECT_LIST, SUBSECTION(preference)},
	{"max_replicas_per_node", TYPE_INT});

SECTION(schedule_history, "history", {"success", TYPE_INT}, {"failure", TYPE_INT});

SECTION(schedule, "schedule",
	{"cron", TYPE_TEXT, REQUIRED, NOTE("fields: [second] minute hour day month weekday")},
	{"timezone", TYPE_TEXT, NOTE("a tzdata name, such as Europe/Berlin; defaults to UTC")},
	{"overlap", TYPE_TEXT, NOTE("allow, forbid (default) or replace")},
	{"history", TYPE_OBJECT, SUBSECTION(schedule_history),
	 NOTE("the number of past runs whose tasks are retained")},
	{"suspend", TYPE_BOOL, NOTE("if true, no run starts")},
	{"start_deadline", TYPE_DURATION,
	 NOTE("a run is skipped if it is delayed by more than this")});

SECTION(deploy, "deploy", {"mode", TYPE_TEXT}, {"replicas", TYPE_INT}, {"labels", TYPE_KEY_VALUES},
	{"update_config", TYPE_OBJECT, SUBSECTION(update_config)},
	{"rollback_config", TYPE_OBJECT, SUBSECTION(update_config)},
	{"resources", TYPE_OBJECT, SUBSECTION(resources)},
	{"restart_policy", TYPE_OBJECT, SUBSECTION(restart_policy)},
	{"placement", TYPE_OBJECT, SUBSECTION(placement)},
	{"schedule", TYPE_OBJECT, SUBSECTION(schedule),
	 NOTE("extension: runs a job on a schedule")},
	{"max_concurrent", TYPE_INT, NOTE("extension: how many tasks of a job run at once")},
	{"rebalance", TYPE_TEXT, NOTE("extension: the value is \"never\" or \"on-join\"")},
	{"endpoint_mode", TYPE_TEXT});

SECTION(healthcheck, "healthcheck", {"test", TYPE_ANY, NORMALIZE(normalize_health_test)},
	{"interval", TYPE_DURATION}, {"timeout", TYPE_DURATION}, {"retries", TYPE_INT},
	{"start_period", TYPE_DURATION}, {"start_interval", TYPE_DURATION}, {"disable", TYPE_BOOL});

SECTION(before_backup, "x-swarm-before-backup",
	{"command", TYPE_ANY, REQUIRED, NORMALIZE(normalize_health_test),
	 NOTE("a string or a list, as for a health check's test")},
	{"timeout", TYPE_DURATION,
	 NOTE("the command is killed after this time; 5m by default, 1h at most")});

SECTION(logging, "logging", {"driver", TYPE_TEXT}, {"options", TYPE_KEY_VALUES, NULLABLE});

SECTION(service_network, "networks of a service", {"aliases", TYPE_TEXT_LIST},
	{"driver_opts", TYPE_KEY_VALUES, WARN("network interfaces take no options")},
	{"ipv4_address", TYPE_TEXT},
	{"ipv6_address", TYPE_TEXT, WARN("networks have IPv4 addresses only")},
	{"priority", TYPE_INT}, {"gw_priority", TYPE_INT},
	{"link_local_ips", TYPE_TEXT_LIST, WARN("link-local addresses are not assigned")},
	{"mac_address", TYPE_TEXT, WARN("MAC addresses are derived from IP addresses")},
	{"interface_name", TYPE_TEXT});

SECTION(port, "ports[]", {"target", TYPE_INT}, {"published", TYPE_INT}, {"protocol", TYPE_TEXT},
	{"mode", TYPE_TEXT}, {"name", TYPE_TEXT}, {"host_ip", TYPE_TEXT},
	{"x-interface", TYPE_TEXT, NOTE("extension: publishes the port only on this interface")},
	{"app_protocol", TYPE_TEXT, SILENT("it is only informational")});

SECTION(mount_bind, "bind", {"propagation", TYPE_TEXT}, {"create_host_path", TYPE_BOOL},
	{"selinux", TYPE_TEXT, WARN("SELinux labels are not changed")}, {"recursive", TYPE_TEXT});

SECTION(mount_volume, "volume", {"nocopy", TYPE_BOOL}, {"subpath", TYPE_TEXT},
	{"labels", TYPE_KEY_VALUES});

SECTION(mount_image, "image", {"subpath", TYPE_TEXT});

SECTION(mount_tmpfs, "tmpfs", {"size", TYPE_BYTES}, {"mode", TYPE_INT});

SECTION(backup_keep, "keep", {"last", TYPE_INT}, {"hourly", TYPE_INT}, {"daily", TYPE_INT},
	{"weekly", TYPE_INT}, {"monthly", TYPE_INT}, {"yearly", TYPE_INT});

SECTION(backup, "x-backup", {"to", TYPE_TEXT, REQUIRED, NOTE("the name of a backup target")},
	{"cron", TYPE_TEXT, NOTE("defaults to midnight")},
	{"timezone", TYPE_TEXT, NOTE("defaults to UTC")},
	{"keep", TYPE_OBJECT, SUBSECTION(backup_keep),
	 NOTE("by default 24 hours of runs, 7 daily, 4 weekly and 6 monthly")},
	{"before", TYPE_TEXT,
	 REFUSE("the backup before a deploy is of the whole project: put it in x-swarm-backup")});

SECTION(project_backup, "x-swarm-backup",
	{"to", TYPE_TEXT, REQUIRED, NOTE("the name of a backup target")},
	{"cron", TYPE_TEXT, NOTE("defaults to midnight")},
	{"timezone", TYPE_TEXT, NOTE("defaults to UTC")},
	{"keep", TYPE_OBJECT, SUBSECTION(backup_keep),
	 NOTE("by default 24 hours of runs, 7 daily, 4 weekly and 6 monthly")},
	{"before", TYPE_TEXT,
	 NOTE("deploy: also backs up before each deploy that changes a service")},
	{"instant", TYPE_TEXT, NOTE("project (the default), or node for an instant on each node")},
	{"max_pause", TYPE_DURATION, NOTE("the x-max-pause of all data that has none")});

SECTION(project_standby, "x-swarm-standby",
	{"every", TYPE_DURATION, NOTE("the time between copies (default 1m)")},
	{"max_pause", TYPE_DURATION, NOTE("the x-max-pause of all data that has none")},
	{"sync", TYPE_BOOL, REFUSE("a synchronous standby is set for a volume, with x-standby")});

SECTION(standby, "x-standby",
	{"every", TYPE_DURATION, NOTE("the time between copies (default 1m); not with sync")},
	{"promote", TYPE_TEXT, NOTE("always auto with sync, and manual without")},
	{"sync", TYPE_BOOL, NOTE("copies each write at once, and fails over by itself")},
	{"size", TYPE_BYTES, NOTE("with sync: the space to set aside on both nodes")},
	{"max-loss", TYPE_DURATION,
	 REFUSE("only a standby with \"sync: true\" fails over by itself, and it loses nothing")});

#define VOLUME_POLICY_KEYS                                                                        \
	{"x-backup", TYPE_OBJECT, SUBSECTION(backup),                                             \
	 NOTE("extension: backs the data up on a schedule")},                                     \
		{"x-standby", TYPE_OBJECT, SUBSECTION(standby),                                   \
		 NOTE("extension: keeps a copy on another node")},                                \
	{                                                                                         \
		"x-max-pause", TYPE_DURATION,                                                     \
			NOTE("extension: how long a copy may freeze the tasks (default 2m for a " \
			     "backup; 5s for a standby, and before a deploy)")                    \
	}

SECTION(mount, "volumes[]", {"type", TYPE_TEXT, REQUIRED}, {"source", TYPE_TEXT},
	{"target", TYPE_TEXT}, {"read_only", TYPE_BOOL},
	{"x-cache", TYPE_BOOL,
	 NOTE("extension: a former spelling; use `x-swarm-data: disposable`")},
	{"x-shared", TYPE_BOOL, NOTE("extension: the former spelling of `x-swarm-data: external`")},
	{"x-swarm-data", TYPE_TEXT, NOTE("extension: `many-writers`, `external` or `disposable`")},
	{"x-swarm-preview", TYPE_BOOL, NOTE("extension: if `false`, a preview lacks the mount")},
	VOLUME_POLICY_KEYS, {"consistency", TYPE_TEXT, NOTE("no effect on Linux, as with Docker")},
	{"bind", TYPE_OBJECT, SUBSECTION(mount_bind)},
	{"volume", TYPE_OBJECT, SUBSECTION(mount_volume)},
	{"tmpfs", TYPE_OBJECT, SUBSECTION(mount_tmpfs)},
	{"image", TYPE_OBJECT, SUBSECTION(mount_image)});

SECTION(file_ref, "secrets[] and configs[]", {"source", TYPE_TEXT}, {"target", TYPE_TEXT},
	{"uid", TYPE_TEXT}, {"gid", TYPE_TEXT}, {"mode", TYPE_INT});

SECTION(ulimit, "ulimits.*", {"soft", TYPE_INT, REQUIRED}, {"hard", TYPE_INT, REQUIRED});

SECTION(dependency, "depends_on.*", {"condition", TYPE_TEXT},
	{"required", TYPE_BOOL, NOTE("if false, the dependency need not be in the stack")},
	{"restart", TYPE_BOOL});

SECTION(env_file, "env_file[]", {"path", TYPE_TEXT, REQUIRED}, {"required", TYPE_BOOL},
	{"format", TYPE_TEXT});

SECTION(credential_spec, "credential_spec", {"config", TYPE_TEXT}, {"file", TYPE_TEXT},
	{"registry", TYPE_TEXT});

SECTION(extends, "extends", {"file", TYPE_TEXT}, {"service", TYPE_TEXT, REQUIRED});

SECTION(include, "include[]", {"path", TYPE_TEXT_LIST, REQUIRED}, {"project_directory", TYPE_TEXT},
	{"env_file", TYPE_TEXT_LIST});

SECTION(hook, "post_start[] and pre_stop[]", {"command", TYPE_COMMAND}, {"user", TYPE_TEXT},
	{"working_dir", TYPE_TEXT}, {"environment", TYPE_KEY_VALUES},
	{"privileged", TYPE_BOOL, WARN("a hook has the capabilities of its container")},
	{"x-timeout", TYPE_DURATION, NOTE("extension: the hook fails after this time")});

SECTION(pre_start, "pre_start[]", {"command", TYPE_COMMAND}, {"image", TYPE_TEXT},
	{"user", TYPE_TEXT}, {"working_dir", TYPE_TEXT}, {"environment", TYPE_KEY_VALUES},
	{"privileged", TYPE_BOOL},
	{"per_replica", TYPE_BOOL, NOTE("must be false, as in Compose")});

/* Any key is accepted here. At build time, builds.c warns about the keys that it ignores. */
SECTION_WITH_POLICY(SECTION_ALLOWS_ANY_KEY, build, "build", {"context", TYPE_TEXT},
		    {"dockerfile", TYPE_TEXT}, {"dockerfile_inline", TYPE_TEXT},
		    {"target", TYPE_TEXT}, {"network", TYPE_TEXT}, {"args", TYPE_KEY_VALUES},
		    {"labels", TYPE_KEY_VALUES}, {"additional_contexts", TYPE_KEY_VALUES},
		    {"tags", TYPE_TEXT_LIST, NOTE("additional names for the image")},
		    {"ssh", TYPE_KEY_VALUES, NOTE("default, or ID=PATH of a key or an agent")},
		    {"no_cache", TYPE_BOOL}, {"pull", TYPE_BOOL});

SECTION(cookie, "x-http[].cookie", {"name", TYPE_TEXT}, {"secure", TYPE_BOOL},
	{"httponly", TYPE_BOOL}, {"samesite", TYPE_TEXT, NOTE("lax, strict or none")},
	{"maxage", TYPE_INT, NOTE("in seconds")});

SECTION(route_auth, "x-http[].auth",
	{"url", TYPE_TEXT, REQUIRED, NOTE("the service, port and path to ask about each request")},
	{"headers", TYPE_TEXT_LIST, NOTE("copied from its answer into the request")},
	{"request_headers", TYPE_TEXT_LIST,
	 NOTE("if set, it sees only these of the visitor's headers")});

SECTION(http, "x-http[]", {"host", TYPE_TEXT_LIST, REQUIRED, NOTE("HOST[/PATH][:PORT]")},
	{"path", TYPE_TEXT}, {"port", TYPE_INT, NOTE("the port that the containers listen on")},
	{"protocol", TYPE_TEXT, NOTE("http, h2c or https")},
	{"strip", TYPE_BOOL, NOTE("removes the path from requests")},
	{"certificate", TYPE_TEXT, NOTE("auto, internal, none or a secret")},
	{"wait", TYPE_BOOL, NOTE("if false, a request fails at once when there is no task")},
	{"redirect", TYPE_TEXT, NOTE("a host or a URL")}, {"password", TYPE_TEXT, NOTE("a secret")},
	{"allow", TYPE_TEXT_LIST, NOTE("addresses and ranges")},
	{"rate", TYPE_TEXT, NOTE("such as 100/m")}, {"auth", TYPE_OBJECT, SUBSECTION(route_auth)},
	{"compress", TYPE_BOOL, NOTE("compresses pages, styles, scripts and JSON")},
	{"plain", TYPE_BOOL, NOTE("serves HTTP too, instead of redirecting it to HTTPS")},
	{"sticky", TYPE_BOOL, NOTE("a cookie keeps each visitor with one task")},
	{"cookie", TYPE_OBJECT, SUBSECTION(cookie)});

SECTION(preview, "x-swarm-preview",
	{"domain", TYPE_TEXT, NOTE("previews get their host names below it, and none without it")},
	{"password", TYPE_TEXT, NOTE("a secret, as in x-http")},
	{"allow", TYPE_TEXT_LIST, NOTE("addresses and ranges")},
	{"auth", TYPE_OBJECT, SUBSECTION(route_auth)},
	{"public", TYPE_BOOL, NOTE("lets anybody visit the previews")},
	{"expires", TYPE_TEXT, NOTE("a preview ends this long after its last deploy (default 3d)")},
	{"max", TYPE_INT, NOTE("how many previews there may be at once (default 3)")},
	{"outbound", TYPE_BOOL, NOTE("lets previews connect to addresses outside the cluster")});

SECTION(service, "services", {"image", TYPE_TEXT}, {"entrypoint", TYPE_COMMAND, NULLABLE},
	{"command", TYPE_COMMAND, NULLABLE}, {"environment", TYPE_KEY_VALUES},
	{"env_file", TYPE_OBJECT_LIST, SUBSECTION(env_file), NORMALIZE(normalize_env_file)},
	{"label_file", TYPE_TEXT_LIST}, {"labels", TYPE_KEY_VALUES},
	{"deploy", TYPE_OBJECT, SUBSECTION(deploy), NULLABLE},
	{"x-cron", TYPE_OBJECT, SUBSECTION(schedule),
	 NOTE("same as deploy.schedule, but other tools ignore it")},
	{"x-http", TYPE_OBJECT_LIST, SUBSECTION(http), NORMALIZE(normalize_http),
	 NOTE("extension: serves the service over HTTPS, by host name")},
	{"x-swarm-before-backup", TYPE_OBJECT, SUBSECTION(before_backup),
	 NORMALIZE(normalize_before_backup),
	 NOTE("extension: a command that runs in the container just before a backup's freeze")},
	{"x-rebalance", TYPE_TEXT, NOTE("same as deploy.rebalance")}, {"hostname", TYPE_TEXT},
	{"domainname", TYPE_TEXT}, {"user", TYPE_TEXT}, {"working_dir", TYPE_TEXT},
	{"group_add", TYPE_TEXT_LIST},
	{"extra_hosts", TYPE_TEXT_LIST, NORMALIZE(normalize_extra_hosts)}, {"dns", TYPE_TEXT_LIST},
	{"dns_search", TYPE_TEXT_LIST}, {"dns_opt", TYPE_TEXT_LIST},
	{"healthcheck", TYPE_OBJECT, SUBSECTION(healthcheck)}, {"init", TYPE_BOOL},
	{"logging", TYPE_OBJECT, SUBSECTION(logging)},
	{"networks", TYPE_NAMED_OBJECTS, SUBSECTION(service_network),
	 NORMALIZE(normalize_name_list)},
	{"network_mode", TYPE_TEXT, NOTE("host, none, bridge, default or service:NAME")},
	{"ports", TYPE_OBJECT_LIST, SUBSECTION(port), NORMALIZE(normalize_ports)},
	{"volumes", TYPE_OBJECT_LIST, SUBSECTION(mount), NORMALIZE(normalize_volumes)},
	{"tmpfs", TYPE_TEXT_LIST},
	{"secrets", TYPE_OBJECT_LIST, SUBSECTION(file_ref), NORMALIZE(normalize_file_refs)},
	{"x-secret-env", TYPE_TEXT_LIST,
	 NOTE("extension: secrets as variables; SECRET is an env file, and NAME=SECRET one value")},
	{"configs", TYPE_OBJECT_LIST, SUBSECTION(file_ref), NORMALIZE(normalize_file_refs)},
	{"depends_on", TYPE_NAMED_OBJECTS, SUBSECTION(dependency), NORMALIZE(normalize_depends_on)},
	{"restart", TYPE_TEXT, NOTE("used if deploy.restart_policy is absent")},
	{"isolation", TYPE_TEXT}, {"read_only", TYPE_BOOL}, {"stdin_open", TYPE_BOOL},
	{"tty", TYPE_BOOL}, {"stop_grace_period", TYPE_DURATION}, {"stop_signal", TYPE_TEXT},
	{"sysctls", TYPE_KEY_VALUES},
	{"ulimits", TYPE_NAMED_OBJECTS, SUBSECTION(ulimit), NORMALIZE(normalize_ulimits)},
	{"cap_add", TYPE_TEXT_LIST}, {"cap_drop", TYPE_TEXT_LIST},
	{"privileged", TYPE_BOOL, NOTE("needs \"allow = privileged\" in agent.conf")},
	{"devices", TYPE_TEXT_LIST, NORMALIZE(normalize_devices)}, {"security_opt", TYPE_TEXT_LIST},
	{"pid", TYPE_TEXT, NULLABLE}, {"ipc", TYPE_TEXT}, {"userns_mode", TYPE_TEXT},
	{"cgroupns_mode", TYPE_TEXT},
	{"cgroup", TYPE_TEXT, NOTE("host or private, like cgroupns_mode")},
	{"cgroup_parent", TYPE_TEXT,
	 WARN("containers are always placed under their agent's cgroup")},
	{"shm_size", TYPE_BYTES}, {"oom_score_adj", TYPE_INT},
	{"mac_address", TYPE_TEXT, WARN("MAC addresses are derived from IP addresses")},
	{"pull_policy", TYPE_TEXT},
	{"pull_refresh_after", TYPE_TEXT, SILENT("each deploy looks the tag up")},
	{"platform", TYPE_TEXT},
	{"runtime", TYPE_TEXT, NOTE("nvidia reserves GPUs; each node always uses its own runtime")},
	{"scale", TYPE_INT, NOTE("used if deploy.replicas is absent")},
	{"cpus", TYPE_TEXT, NOTE("used if deploy.resources.limits.cpus is absent")},
	{"pids_limit", TYPE_INT, NOTE("used if deploy.resources.limits.pids is absent")},
	{"mem_reservation", TYPE_BYTES,
	 NOTE("used if deploy.resources.reservations.memory is absent")},
	{"build", TYPE_OBJECT, SUBSECTION(build), NORMALIZE(normalize_build), NULLABLE,
	 NOTE("for \"up\" and \"stack deploy --build\"")},
	{"credential_spec", TYPE_OBJECT, SUBSECTION(credential_spec), WARN(WINDOWS_ONLY)},
	{"container_name", TYPE_TEXT,
	 WARN_IN_STACK_DEPLOY("containers are named after their service and task; under Compose's "
			      "rules, the name is preserved")},
	{"expose", TYPE_TEXT_LIST,
	 SILENT("all ports are reachable on a network; under Compose's rules, proxies read it")},
	{"external_links", TYPE_TEXT_LIST, WARN("services reach each other by name on a network")},
	{"links", TYPE_TEXT_LIST,
	 WARN_IN_STACK_DEPLOY("services reach each other by name on a network")},
	{"annotations", TYPE_KEY_VALUES},
	{"attach", TYPE_BOOL, SILENT("it only concerns the display of logs")},
	{"blkio_config", TYPE_OBJECT, SUBSECTION(blkio_config), NULLABLE},
	{"cpu_count", TYPE_ANY, WARN(WINDOWS_ONLY)}, {"cpu_percent", TYPE_ANY, WARN(WINDOWS_ONLY)},
	{"cpu_period", TYPE_INT, NORMALIZE(normalize_microseconds)},
	{"cpu_rt_period", TYPE_ANY, WARN("real-time scheduling is not supported")},
	{"cpu_rt_runtime", TYPE_ANY, WARN("real-time scheduling is not supported")},
	{"develop", TYPE_ANY, SILENT(SINGLE_HOST_ONLY)}, {"device_cgroup_rules", TYPE_TEXT_LIST},
	{"mem_swappiness", TYPE_ANY, WARN("the node's own setting applies")},
	{"oom_kill_disable", TYPE_ANY, WARN("the OOM killer can't be disabled")},
	{"post_start", TYPE_OBJECT_LIST, SUBSECTION(hook)},
	{"pre_stop", TYPE_OBJECT_LIST, SUBSECTION(hook)},
	{"pre_start", TYPE_OBJECT_LIST, SUBSECTION(pre_start)},
	{"profiles", TYPE_TEXT_LIST,
	 NOTE("the service is deployed only if one of these profiles is active")},
	{"storage_opt", TYPE_ANY, WARN("the node's own settings apply")},
	{"use_api_socket", TYPE_ANY,
	 REFUSE("it would give the container control of the whole cluster")},
	{"uts", TYPE_TEXT},
	{"extends", TYPE_OBJECT, SUBSECTION(extends), NORMALIZE(normalize_extends)},
	{"volume_driver", TYPE_ANY, REFUSE("set \"driver\" in the top-level \"volumes\" section")},
	{"volumes_from", TYPE_TEXT_LIST},
	{"cpu_quota", TYPE_INT, NORMALIZE(normalize_microseconds)}, {"cpu_shares", TYPE_INT},
	{"cpuset", TYPE_TEXT}, {"mem_limit", TYPE_BYTES}, {"memswap_limit", TYPE_TEXT},
	{"gpus", TYPE_OBJECT_LIST, SUBSECTION(device_request), NORMALIZE(normalize_gpus)},
	{"models", TYPE_ANY, REFUSE(NO_MODELS)},
	{"provider", TYPE_ANY,
	 REFUSE("run the provider yourself, and declare what it creates as external")});

SECTION(ipam_config, "ipam.config[]", {"subnet", TYPE_TEXT}, {"gateway", TYPE_TEXT},
	{"ip_range", TYPE_TEXT, WARN("addresses come from the whole subnet")},
	{"aux_addresses", TYPE_KEY_VALUES, WARN("addresses can't be reserved")});

SECTION(ipam, "ipam", {"driver", TYPE_TEXT, NOTE("only the default driver is supported")},
	{"config", TYPE_OBJECT_LIST, SUBSECTION(ipam_config)},
	{"options", TYPE_KEY_VALUES, WARN("the IPAM driver has no options")});

SECTION(network, "networks", {"name", TYPE_TEXT}, {"driver", TYPE_TEXT},
	{"driver_opts", TYPE_KEY_VALUES}, {"ipam", TYPE_OBJECT, SUBSECTION(ipam)},
	{"external", TYPE_BOOL, NORMALIZE(normalize_external)}, {"internal", TYPE_BOOL},
	{"attachable", TYPE_BOOL}, {"labels", TYPE_KEY_VALUES},
	{"enable_ipv4", TYPE_BOOL, WARN("networks always have IPv4")},
	{"enable_ipv6", TYPE_BOOL, WARN("networks have IPv4 addresses only")});

SECTION(volume, "volumes", {"name", TYPE_TEXT}, {"driver", TYPE_TEXT},
	{"x-cache", TYPE_BOOL,
	 NOTE("extension: a former spelling; use `x-swarm-data: disposable`")},
	{"x-shared", TYPE_BOOL, NOTE("extension: the former spelling of `x-swarm-data: external`")},
	{"x-swarm-data", TYPE_TEXT, NOTE("extension: `many-writers`, `external` or `disposable`")},
	VOLUME_POLICY_KEYS, {"driver_opts", TYPE_KEY_VALUES},
	{"external", TYPE_BOOL, NORMALIZE(normalize_external)}, {"labels", TYPE_KEY_VALUES},
	{"x-cluster-spec", TYPE_ANY, WARN("cluster volumes are not supported")});

SECTION(secret, "secrets", {"name", TYPE_TEXT}, {"file", TYPE_TEXT}, {"environment", TYPE_TEXT},
	{"content", TYPE_TEXT}, {"external", TYPE_BOOL, NORMALIZE(normalize_external)},
	{"labels", TYPE_KEY_VALUES},
	{"driver", TYPE_TEXT,
	 NOTE("refused at deploy time, since secret drivers are not supported")},
	{"driver_opts", TYPE_KEY_VALUES}, {"template_driver", TYPE_TEXT});

SECTION(config, "configs", {"name", TYPE_TEXT}, {"file", TYPE_TEXT}, {"environment", TYPE_TEXT},
	{"content", TYPE_TEXT}, {"external", TYPE_BOOL, NORMALIZE(normalize_external)},
	{"labels", TYPE_KEY_VALUES}, {"template_driver", TYPE_TEXT});

static const struct schema_key top_keys[] = {
	{"version", TYPE_TEXT, NOTE("limits nothing; 3.x makes \"stack deploy\" use stack rules"),
	 NULLABLE},
	{"name", TYPE_TEXT, NOTE("the stack's name, unless one is given on the command line")},
	{"x-context", TYPE_TEXT, NOTE("extension: the only context that commands may use"),
	 NULLABLE},
	{"services", TYPE_NAMED_OBJECTS, SUBSECTION(service)},
	{"networks", TYPE_NAMED_OBJECTS, SUBSECTION(network)},
	{"volumes", TYPE_NAMED_OBJECTS, SUBSECTION(volume)},
	{"secrets", TYPE_NAMED_OBJECTS, SUBSECTION(secret)},
	{"configs", TYPE_NAMED_OBJECTS, SUBSECTION(config)},
	{"include", TYPE_OBJECT_LIST, SUBSECTION(include), NORMALIZE(normalize_include), NULLABLE},
	{"models", TYPE_ANY, REFUSE(NO_MODELS)},
	{"x-swarm-backup", TYPE_OBJECT, SUBSECTION(project_backup),
	 NOTE("extension: backs up all of the project's data")},
	{"x-swarm-standby", TYPE_OBJECT, SUBSECTION(project_standby),
	 NOTE("extension: keeps a copy of all of the project's data on another node")},
	{"x-swarm-preview", TYPE_OBJECT, SUBSECTION(preview),
	 NOTE("extension: what the project's previews get; only the deployed value counts")},
	{"x-swarm-risks", TYPE_TEXT, NORMALIZE(normalize_risks), NULLABLE,
	 NOTE("extension: has no effect, because a risk always stops a deploy that is not "
	      "confirmed")},
};

const struct schema_section schema_top_level = {"top level", top_keys, SW_COUNT(top_keys),
						SECTION_ALLOWS_X_KEYS};

const struct schema_key *schema_find(const struct schema_section *section, const char *name)
{
	for (size_t i = 0; i < section->n_keys; i++)
		if (sw_streq(section->keys[i].name, name))
			return &section->keys[i];
	return NULL;
}

const char *schema_suggest_key(const struct schema_section *section, const char *name)
{
	size_t len = strlen(name);
	/*
	 * Suggest a key only if it is closer than this initial distance. The limit is higher for
	 * long names, which tend to have more typos.
	 */
	unsigned best_distance = len < 4 ? 2 : len < 8 ? 3 : 4;
	const char *nearest = NULL;

	if (sw_skip_prefix(name, "x-") != NULL) /* most such keys are meant for other programs */
		best_distance = 2;
	for (size_t i = 0; i < section->n_keys; i++) {
		unsigned distance = edit_distance(name, section->keys[i].name);

		if (distance < best_distance && section->keys[i].support != SCHEMA_REFUSED) {
			best_distance = distance;
			nearest = section->keys[i].name;
		}
	}
	return nearest;
}

const char *schema_describe_type(enum schema_type t)
{
	static const char *const texts[] = {
		[TYPE_ANY] = "anything",
		[TYPE_TEXT] = "a single value",
		[TYPE_INT] = "a whole number",
		[TYPE_NUMBER] = "a number",
		[TYPE_BOOL] = "true or false",
		[TYPE_DURATION] = "a duration such as 1m30s",
		[TYPE_BYTES] = "a size such as 50M",
		[TYPE_TEXT_LIST] = "a list of single values",
		[TYPE_COMMAND] = "a command line or a list of words",
		[TYPE_KEY_VALUES] = "a mapping or a list of KEY=VALUE",
		[TYPE_OBJECT] = "a mapping",
		[TYPE_NAMED_OBJECTS] = "a mapping keyed by name",
		[TYPE_OBJECT_LIST] = "a list",
	};

	return texts[t];
}

void schema_walk(const struct schema_section *root,
		 void (*visit)(void *arg, const char *path, const struct schema_key *k), void *arg)
{
	struct pending_section {
		const struct schema_section *section;
		char prefix[160];
	} pending[64] = {{root, ""}};
	size_t n_pending = 1;

	while (n_pending > 0) {
		struct pending_section current = pending[--n_pending];

		for (size_t i = 0; i < current.section->n_keys; i++) {
			const struct schema_key *k = &current.section->keys[i];
			sw_autofree char *path = sw_asprintf("%s%s", current.prefix, k->name);
			const char *suffix = k->type == TYPE_NAMED_OBJECTS ? ".*."
					     : k->type == TYPE_OBJECT_LIST ? "[]."
									   : ".";

			visit(arg, path, k);
			if (k->subsection == NULL || n_pending >= SW_COUNT(pending))
				continue;
			pending[n_pending].section = k->subsection;
			snprintf(pending[n_pending].prefix, sizeof pending[n_pending].prefix,
				 "%s%s", path, suffix);
			n_pending++;
		}
	}
}
