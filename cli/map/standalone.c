/*
 * Converts a `docker run` request to a service with one task on this node.
 *
 * Each map_row pairs a path in Docker's JSON with a field of our protobuf message.
 * "Write" means converting to JSON, and "read" means converting from JSON. See map.h.
 */
#include "base/id.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/portable.h"
#include "base/str.h"
#include "cli/compose/spec.h"
#include "cli/map/container_options.h"
#include "cli/map/container_parts.h"
#include "cli/map/written.h"
#include "proto/container/container_options.h"
#include "proto/msg.h"

#include <ctype.h>

enum { CONTAINER_NAME_LEN_MAX = 253, SERVICE_NAME_LEN_MAX = 63, LIST_ENTRIES_MAX = 10000 };

static const struct map_row device_rows[] = {
	{"PathOnHost", "source"},
	{"PathInContainer", "target"},
	{"CgroupPermissions", "permissions"},
	{0},
};
static const struct map device_map = {device_rows};

static const struct map_row container_config_rows[] = {
	{"Hostname", "hostname", MAP_ALWAYS_WRITE},
	{"Domainname", "domainname", MAP_ALWAYS_WRITE},
	{"User", "user", MAP_ALWAYS_WRITE},
	{"Tty", "tty", MAP_ALWAYS_WRITE},
	{"OpenStdin", "stdin_open", MAP_ALWAYS_WRITE},
	{"Env", "env", MAP_ALWAYS_WRITE},
	{"Cmd", "command", MAP_ALWAYS_WRITE},
	{"Entrypoint", "entrypoint", MAP_ALWAYS_WRITE},
	{"Healthcheck", "healthcheck", .map = &healthcheck_map},
	{"WorkingDir", "workdir", MAP_ALWAYS_WRITE},
	{"Labels", "labels", MAP_ALWAYS_WRITE},
	{"StopSignal", "stop_signal"},
	{"HostConfig.Mounts", "mounts", .map = &mount_map},
	{"HostConfig.CapAdd", "cap_add", MAP_ALWAYS_WRITE},
	{"HostConfig.CapDrop", "cap_drop", MAP_ALWAYS_WRITE},
	{"HostConfig.CgroupnsMode", "cgroupns_mode", MAP_ALWAYS_WRITE},
	{"HostConfig.Devices", "devices", MAP_ALWAYS_WRITE, &device_map},
	{"HostConfig.Dns", "dns", MAP_ALWAYS_WRITE},
	{"HostConfig.DnsOptions", "dns_options", MAP_ALWAYS_WRITE},
	{"HostConfig.DnsSearch", "dns_search", MAP_ALWAYS_WRITE},
	{"HostConfig.ExtraHosts", "extra_hosts", MAP_ALWAYS_WRITE},
	{"HostConfig.GroupAdd", "group_add", MAP_ALWAYS_WRITE},
	{"HostConfig.Init", "init"},
	{"HostConfig.IpcMode", "ipc_mode", MAP_ALWAYS_WRITE},
	{"HostConfig.OomScoreAdj", "oom_score_adj", MAP_ALWAYS_WRITE},
	{"HostConfig.PidMode", "pid_mode", MAP_ALWAYS_WRITE},
	{"HostConfig.Privileged", "privileged", MAP_ALWAYS_WRITE},
	{"HostConfig.ReadonlyRootfs", "read_only", MAP_ALWAYS_WRITE},
	{"HostConfig.SecurityOpt", "security_opt", MAP_ALWAYS_WRITE},
	{"HostConfig.ShmSize", "shm_size", MAP_ALWAYS_WRITE},
	{"HostConfig.Sysctls", "sysctls"},
	{"HostConfig.Ulimits", "ulimits", MAP_ALWAYS_WRITE, &ulimit_map},
	{"HostConfig.UsernsMode", "userns_mode", MAP_ALWAYS_WRITE},
	{"HostConfig.UTSMode", "uts_mode"},
	{"HostConfig.Annotations", "annotations"},
	{"HostConfig.DeviceCgroupRules", "device_cgroup_rules"},
	{"HostConfig.Links",
	 .unsupported_hint =
		 "put both containers on the same network, where they can find each other by name"},
	{"HostConfig.VolumeDriver", .unsupported_hint = "use a local volume"},
	{0},
};
const struct map container_config_map = {container_config_rows};

static const struct map_row log_config_rows[] = {
	{"Type", "name"},
	{"Config", "options"},
	{0},
};
static const struct map log_config_map = {log_config_rows};

static const struct map_row task_rows[] = {
	{"HostConfig", "limits", .map = &container_limits_map},
	{"HostConfig.LogConfig", "log", .map = &log_config_map},
	{0},
};
static const struct map task_map = {task_rows};

static const struct map_row standalone_rows[] = {
	{"Image", "image"},
	{"StdinOnce", "stdin_once"},
	{"HostConfig.AutoRemove", "auto_remove"},
	{0},
};
static const struct map standalone_map = {standalone_rows};

static const struct map_row restart_rows[] = {
	{"HostConfig.RestartPolicy.MaximumRetryCount", "max_attempts"},
	{0},
};
static const struct map restart_map = {restart_rows};

static const struct map_row endpoint_rows[] = {
	{"Aliases", "aliases"},
	{"IPAMConfig.IPv4Address", "ipv4_address"},
	{"DriverOpts", "driver_opts"},
	{0},
};
static const struct map endpoint_map = {endpoint_rows};

/* The expected JSON types of the fields that are read directly, without a mapping table. */
static const struct {
	const char *json_path;
	json_type type;
} directly_read_fields[] = {
	{"StopTimeout", JSON_INTEGER},
	{"Volumes", JSON_OBJECT},
	{"ExposedPorts", JSON_OBJECT},
	{"HostConfig.Binds", JSON_ARRAY},
	{"HostConfig.Tmpfs", JSON_OBJECT},
	{"HostConfig.PortBindings", JSON_OBJECT},
	{"HostConfig.NetworkMode", JSON_STRING},
	{"HostConfig.RestartPolicy.Name", JSON_STRING},
	{"HostConfig.CpuQuota", JSON_INTEGER},
	{"HostConfig.CpuPeriod", JSON_INTEGER},
	{"HostConfig.DeviceRequests", JSON_ARRAY},
	{"HostConfig.VolumesFrom", JSON_ARRAY},
	{"NetworkingConfig.EndpointsConfig", JSON_OBJECT},
};

/* What else is applied, or concerns only the client. */
static const char *const other_known_paths[] = {"AttachStdin",
						"AttachStdout",
						"AttachStderr",
						"ArgsEscaped",
						"OnBuild",
						"Shell",
						"NetworkDisabled",
						"Name",
						"StopTimeout",
						"Volumes",
						"ExposedPorts",
						"NetworkingConfig.EndpointsConfig",
						"HostConfig.Binds",
						"HostConfig.Tmpfs",
						"HostConfig.PortBindings",
						"HostConfig.PublishAllPorts",
						"HostConfig.NetworkMode",
						"HostConfig.RestartPolicy.Name",
						"HostConfig.DeviceRequests",
						"HostConfig.VolumesFrom",
						"HostConfig.Runtime",
						"HostConfig.ContainerIDFile",
						"HostConfig.ConsoleSize",
						NULL};

static char **unread_paths(const json_t *json)
{
	static const struct map *const maps[] = {&container_config_map, &task_map, &standalone_map,
						 &restart_map, NULL};
	sw_autojson json_t *request = json_deep_copy(json), *usual = protected_paths_json();
	json_t *host_config = json_at_path(request, "HostConfig"), *paths;
	const char *key;

	/* A client that copies a container sends back what `inspect` has told it. */
	json_object_foreach (usual, key, paths)
		if (json_equal(json_object_get(host_config, key), paths))
			json_object_del(host_config, key);
	return map_unread_paths(request, maps, other_known_paths);
}

static int check_fields(const json_t *json, struct sw_error *err)
{
	static const char *const namespace_fields[] = {"PidMode", "IpcMode"};
	const json_t *host_config = json_at_path(json, "HostConfig");

	for (size_t i = 0; i < SW_COUNT(directly_read_fields); i++) {
		const json_t *value = json_at_path(json, directly_read_fields[i].json_path);

		if (check_type_at_path(json, directly_read_fields[i].json_path,
				       directly_read_fields[i].type, err) != 0)
			return err->code;
		if (json_array_size(value) + json_object_size(value) > LIST_ENTRIES_MAX)
			return sw_fail(err, SW_EINVAL, "%s: expected at most %d entries",
				       directly_read_fields[i].json_path, LIST_ENTRIES_MAX);
	}
	for (size_t i = 0; i < SW_COUNT(namespace_fields); i++)
		if (sw_skip_prefix(json_text_at_path(host_config, namespace_fields[i]),
				   "container:") != NULL)
			return sw_fail(
				err, SW_EUNSUPP,
				"%s: containers can't share this namespace; use \"docker exec\"",
				namespace_fields[i]);
	return 0;
}

/*
 * The rules for service names are stricter than those for container names. If `name` is not a valid
 * service name, the service is named after a hash of it.
 */
char *docker_container_service_name(const char *name, struct sw_error *err)
{
	size_t n =
		strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-");

	/* The error message is Docker's, word for word. */
	if (!isalnum((unsigned char)*name) || name[n] != 0 || n > CONTAINER_NAME_LEN_MAX) {
		sw_fail(err, SW_EINVAL,
			"Invalid container name (%.80s), only [a-zA-Z0-9][a-zA-Z0-9_.-] are "
			"allowed",
			name);
		return NULL;
	}
	if (n <= SERVICE_NAME_LEN_MAX && strchr(name, '.') == NULL &&
	    isalnum((unsigned char)name[n - 1]))
		return sw_strdup(name);
	return sw_asprintf("container_%s", sw_id_format(sw_hash_str(name)).text);
}

static int set_names(const char *name, Pb__ServiceSpec *s, struct sw_error *err)
{
	sw_autofree char *service_name = docker_container_service_name(name, err);

	if (service_name == NULL)
		return err->code;
	msg_set_str(&s->task->standalone->name, name);
	msg_set_str(&s->name, service_name);
	return 0;
}

static int read_container_config(const json_t *json, Pb__ServiceSpec *s, struct sw_error *err)
{
	Pb__ContainerSpec *c = s->task->container;
	const json_t *timeout = json_at_path(json, "StopTimeout");
	json_int_t timeout_s = json_integer_value(timeout);
	int rc = map_from_json(&container_config_map, json, c, err);

	c->command_set = c->n_command > 0;
	c->entrypoint_set = c->n_entrypoint > 0;
	if (c->n_entrypoint == 1 && *c->entrypoint[0] == 0) /* --entrypoint "" */
		free(c->entrypoint[--c->n_entrypoint]);
	if (timeout != NULL) {
		c->_stop_grace_case = PB__CONTAINER_SPEC___STOP_GRACE_STOP_GRACE_MS;
		c->stop_grace_ms =
			1000 *
			(uint64_t)(timeout_s >= 0 && timeout_s < INT32_MAX ? timeout_s : INT32_MAX);
	}
	return rc;
}

static int read_restart_policy(const json_t *json, Pb__RestartPolicy **ret, struct sw_error *err)
{
	const char *name = json_text_at_path(json, "HostConfig.RestartPolicy.Name");
	Pb__RestartPolicy *p = *ret = msg_new(&pb__restart_policy__descriptor);

	if (*name == 0 || sw_streq(name, "no"))
		p->condition = PB__RESTART_CONDITION__RESTART_NONE;
	else if (sw_streq(name, "on-failure"))
		p->condition = PB__RESTART_CONDITION__RESTART_ON_FAILURE;
	else if (!sw_streq(name, "always") && !sw_streq(name, "unless-stopped"))
		return sw_fail(err, SW_EINVAL,
			       "invalid restart policy: unknown policy '%.40s'; use one of 'no', "
			       "'always', 'on-failure', or 'unless-stopped'",
			       name);
	if (*name != 0 && !sw_streq(name, "on-failure") &&
	    is_set_at_path(json, "HostConfig.RestartPolicy.MaximumRetryCount"))
		return sw_fail(err, SW_EINVAL,
			       "invalid restart policy: maximum retry count can only be used with "
			       "'on-failure'");
	return map_from_json(&restart_map, json, p, err);
}

/* ---- mounts ---- */

/* Adds a mount and returns it. Returns NULL if the spec already has a mount at `target`. */
static Pb__Mount *add_mount(Pb__ContainerSpec *c, Pb__MountType type, const char *target)
{
	Pb__Mount *m;

	for (size_t i = 0; i < c->n_mounts; i++)
		if (sw_path_equal(c->mounts[i]->target, target))
			return NULL;
	m = msg_new(&pb__mount__descriptor);
	m->type = type;
	msg_set_str(&m->target, target);
	msg_add(&c->mounts, &c->n_mounts, m);
	return m;
}

static int read_mounts(const json_t *json, Pb__ServiceSpec *s, struct sw_error *err)
{
	json_t *binds = json_at_path(json, "HostConfig.Binds"),
	       *tmpfs = json_at_path(json, "HostConfig.Tmpfs"),
	       *anonymous_volumes = json_at_path(json, "Volumes"), *value;
	Pb__ContainerSpec *c = s->task->container;
	const char *target;
	Pb__Mount *m;

	for (size_t i = 0; i < json_array_size(binds); i++) {
		if (spec_parse_short_mount(json_string_value(json_array_get(binds, i)) ?: "", &m,
					   err) != 0)
			return sw_wrap(err, "invalid volume specification");
		m->create_host_path = m->type == PB__MOUNT_TYPE__MOUNT_BIND;
		msg_add(&c->mounts, &c->n_mounts, m);
	}
	json_object_foreach (tmpfs, target, value) {
		if ((m = add_mount(c, PB__MOUNT_TYPE__MOUNT_TMPFS, target)) == NULL)
			return sw_fail(err, SW_EINVAL, "Duplicate mount point: %s", target);
		if (tmpfs_parse_options(m, json_string_value(value) ?: "", err) != 0)
			return sw_wrap(err, "tmpfs %s", target);
	}
	json_object_foreach (anonymous_volumes, target, value) {
		add_mount(c, PB__MOUNT_TYPE__MOUNT_VOLUME, target);
	}
	return 0;
}

/* ---- networks and ports ---- */

/* Clients send back what `inspect` has told them, and Compose repeats the fixed address. */
static const char *const reported_paths[] = {"NetworkID",   "EndpointID", "Gateway", "IPAddress",
					     "IPPrefixLen", "DNSNames",   NULL};

int docker_parse_endpoint(const json_t *j, Pb__NetworkAttachment *ret, json_t *warnings,
			  struct sw_error *err)
{
	sw_autostrv char **unread =
		map_unread_paths(j, (const struct map *[]){&endpoint_map, NULL}, reported_paths);

	warn_about_paths(unread, warnings);
	if (is_set_at_path(j, "DriverOpts"))
		warn_about_paths((char *[]){"DriverOpts", NULL}, warnings);
	return j != NULL && !json_is_null(j) ? map_from_json(&endpoint_map, j, ret, err) : 0;
}

static bool is_default_bridge(const char *name)
{
	return *name == 0 || sw_streq(name, "default") || sw_streq(name, "bridge");
}

static int add_network(Pb__ServiceSpec *s, const char *name, const json_t *settings,
		       json_t *warnings, struct sw_error *err)
{
	Pb__NetworkAttachment *attachment;

	if (is_default_bridge(name)) { /* it has no settings */
		sw_autostrv char **unread =
			map_unread_paths(settings, (const struct map *[]){NULL}, reported_paths);

		warn_about_paths(unread, warnings);
		return 0;
	}
	attachment = msg_new(&pb__network_attachment__descriptor);
	msg_set_str(&attachment->name, name);
	msg_add(&s->task->networks, &s->task->n_networks, attachment);
	/* The container's name must resolve even if the service's name differs (see set_names). */
	if (!sw_streq(s->name, s->task->standalone->name))
		msg_add_str(&attachment->aliases, &attachment->n_aliases,
			    s->task->standalone->name);
	return docker_parse_endpoint(settings, attachment, warnings, err);
}

static int read_networks(const json_t *json, const struct docker_create_context *context,
			 Pb__ServiceSpec *s, struct sw_error *err)
{
	json_t *warnings = context->warnings;
	json_t *endpoints = json_at_path(json, "NetworkingConfig.EndpointsConfig"), *settings;
	const char *name, *mode = json_text_at_path(json, "HostConfig.NetworkMode");

	/* For a shared namespace, the caller names the other container. */
	if (sw_skip_prefix(mode, "container:") != NULL) {
		msg_set_str(&s->task->network_mode, "none");
		return 0;
	}
	if (is_set_at_path(json, "NetworkDisabled"))
		return add_network(s, "none", NULL, warnings, err);
	json_object_foreach (endpoints, name, settings) {
		if (add_network(s, name, settings, warnings, err) != 0)
			return sw_wrap(err, "network %s", name);
	}
	if (s->task->n_networks > 0 && json_object_get(endpoints, "bridge") != NULL)
		s->task->standalone->bridge = PB__BRIDGE_USE__BRIDGE_CONNECTED;
	return s->task->n_networks == 0 ? add_network(s, mode, NULL, warnings, err) : 0;
}

/*
 * Publishes one container port. `key` has the form "80/tcp". If the binding is missing or has no
 * host port, the managers choose the host port. A range of host ports is kept in `extra_ports`, for the
 * caller to choose from.
 */
static int add_port(Pb__ServiceSpec *s, const char *key, const json_t *binding,
		    struct sw_error *err)
{
	const char *slash = sw_strchr_or_end(key, '/'),
		   *host_port = json_text_at_path(binding, "HostPort");
	sw_autofree char *target_text = sw_strndup(key, (size_t)(slash - key));
	Pb__PortConfig *p = msg_new(&pb__port_config__descriptor);
	sw_autofree char *first_text = sw_strndup(host_port, strcspn(host_port, "-"));
	const char *dash = strchr(host_port, '-');
	uint64_t target, published = 0, last = 0;

	msg_add(&s->ports, &s->n_ports, p);
	if (check_type_at_path(binding, "HostPort", JSON_STRING, err) != 0 ||
	    s->n_ports > LIST_ENTRIES_MAX || !sw_parse_u64(target_text, 65535, &target) ||
	    (*slash != 0 && !spec_parse_protocol(slash + 1, &p->protocol)) ||
	    (*host_port != 0 && !sw_parse_u64(first_text, 65535, &published)) ||
	    (dash != NULL &&
	     (!sw_parse_u64(dash + 1, 65535, &last) || last < published || published == 0)))
		return sw_fail(err, SW_EINVAL,
			       "invalid port specification \"%.20s:%.20s\": "
			       "expected a mapping such as 8080:80/tcp",
			       host_port, key);
	p->mode = PB__PUBLISH_MODE__PUBLISH_HOST;
	p->target = (uint32_t)target;
	p->published = (uint32_t)published;
	p->extra_ports = dash != NULL ? (uint32_t)(last - published) : 0;
	msg_set_str(&p->host_ip, json_text_at_path(binding, "HostIp"));
	return 0;
}

static int read_ports(const json_t *json, const json_t *image, Pb__ServiceSpec *s,
		      struct sw_error *err)
{
	sw_autojson json_t *ports = json_object();
	const char *key;
	json_t *bindings;

	if (is_set_at_path(json, "HostConfig.PublishAllPorts")) {
		json_object_update(ports, json_at_path(image, "Config.ExposedPorts"));
		json_object_update(ports, json_at_path(json, "ExposedPorts"));
	}
	json_object_update(ports, json_at_path(json, "HostConfig.PortBindings"));
	json_object_foreach (ports, key, bindings) {
		/* The loop runs at least once, so that a port without bindings is published too. */
		for (size_t i = 0; i == 0 || i < json_array_size(bindings); i++)
			if (add_port(s, key, json_array_get(bindings, i), err) != 0)
				return err->code;
	}
	return 0;
}

int docker_parse_container(const json_t *json, const struct docker_create_context *context,
			   Pb__ServiceSpec **ret, struct sw_error *err)
{
	Pb__ServiceSpec *s = *ret = msg_new(&pb__service_spec__descriptor);
	Pb__TaskSpec *t = s->task = msg_new(&pb__task_spec__descriptor);

	s->replicas = 1;
	s->endpoint_mode = PB__ENDPOINT_MODE__ENDPOINT_DNSRR;
	t->standalone = msg_new(&pb__standalone_container__descriptor);
	t->placement = msg_new(&pb__placement__descriptor);
	msg_add(&t->placement->constraints, &t->placement->n_constraints,
		sw_asprintf("node.id==%s", sw_id_format(context->node_id).text));
	t->container = msg_new(&pb__container_spec__descriptor);
	/*
	 * The image is pinned by ID, because the container's files depend on this exact image, and
	 * the tag may point to a different image by the time the container restarts.
	 */
	msg_set_str(&t->container->image, json_text_at_path(context->image, "Id"));
	msg_set_str(&t->container->pull_policy, "never");
	if (map_from_json(&standalone_map, json, t->standalone, err) != 0 ||
	    check_fields(json, err) != 0 || set_names(context->name, s, err) != 0 ||
	    read_container_config(json, s, err) != 0 ||
	    map_from_json(&task_map, json, t, err) != 0 ||
	    read_host_options(json_at_path(json, "HostConfig"), t, err) != 0 ||
	    read_restart_policy(json, &t->restart, err) != 0 || read_mounts(json, s, err) != 0 ||
	    read_networks(json, context, s, err) != 0)
		return err->code;
	sw_autostrv char **unread = unread_paths(json);

	warn_about_paths(unread, context->warnings);
	docker_warn_about_task(t, context->warnings);
	t->standalone->written = written_from_request(json, unread);
	return read_ports(json, context->image, s, err);
}

int docker_parse_container_update(const json_t *j, const Pb__TaskSpec *spec,
				  Pb__ContainerUpdateRequest *ret, json_t *warnings,
				  struct sw_error *err)
{
	const char *policy = json_text_at_path(j, "RestartPolicy.Name");
	sw_autojson json_t *request = json_pack("{sO}", "HostConfig", j), *changes = json_object();
	sw_autostrv char **unread =
		map_unread_paths(j, (const struct map *[]){&container_limits_map, NULL},
				 (const char *[]){"RestartPolicy", NULL});
	const char *key;
	json_t *value;

	warn_about_paths(unread, warnings);
	json_object_foreach ((json_t *)j, key, value) /* zero means "unchanged" */
		if (is_set_at_path(j, key))
			json_object_set(changes, key, value);
	ret->n_changes = spec->standalone->n_changes;
	ret->limits = spec->limits != NULL ? msg_clone(&spec->limits->base)
					   : msg_new(&pb__resources__descriptor);
	if (json_is_integer(json_at_path(j, "PidsLimit"))) /* except here, where it means "none" */
		ret->limits->pids = 0;
	if (json_integer_value(json_at_path(j, "CpuQuota")) < 0)
		ret->limits->nano_cpus = 0;
	if (*spec->standalone->written != 0)
		ret->written = written_after_update(spec->standalone->written, request);
	if (written_cpu_quota(ret->written) > 0) /* it outlasts a change of the period */
		json_object_set_new(changes, "CpuQuota",
				    json_integer(written_cpu_quota(ret->written)));
	if (map_from_json(&container_limits_map, changes, ret->limits, err) != 0)
		return err->code;
	if (*policy == 0)
		return 0;
	if (spec->standalone->auto_remove && !sw_streq(policy, "no"))
		return sw_fail(err, SW_EPRECOND,
			       "Restart policy cannot be updated because AutoRemove is enabled for "
			       "the container");
	return read_restart_policy(request, &ret->restart, err);
}
