/*
 * Converts a TaskSpec to and from Docker's TaskTemplate.
 *
 * Each row of a map_row table pairs a path in Docker's JSON with a field of our protobuf message.
 * "Write" means converting to JSON, and "read" means converting from JSON. If a row's path is NULL,
 * its field is not converted automatically, although the table's hook functions may handle it. See
 * map.h.
 */
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/map/container_options.h"
#include "cli/map/map.h"
#include "cli/map/secret_env.h"
#include "proto/msg.h"

/* ---- the container ---- */

static const struct map_row mount_rows[] = {
	{"Type", "type", MAP_ENUM_NAMES("bind", "volume", "tmpfs", "image")},
	{"Source", "source"},
	{"Target", "target"},
	{"ReadOnly", "read_only"},
	{"BindOptions.Propagation", "propagation"},
	{"BindOptions.CreateMountpoint", "create_host_path"},
	{NULL, "recursive"},
	{NULL, "tmpfs_options"},
	{NULL, "image"},
	{"VolumeOptions.NoCopy", "no_copy"},
	{"VolumeOptions.Labels", "labels"},
	{"VolumeOptions.Subpath", "subpath"},
	{"VolumeOptions.DriverConfig.Name", "driver"},
	{"VolumeOptions.DriverConfig.Options", "driver_opts"},
	{"TmpfsOptions.SizeBytes", "tmpfs_size"},
	{"TmpfsOptions.Mode", "tmpfs_mode"},
	{0},
};
const struct map mount_map = {
	mount_rows, write_mount_options, read_mount_options,
	MAP_HOOK_PATHS("BindOptions.NonRecursive", "BindOptions.ReadOnlyForceRecursive",
		       "BindOptions.ReadOnlyNonRecursive", "TmpfsOptions.Options", "ImageOptions",
		       "Consistency")};

static const struct map_row healthcheck_rows[] = {
	{"Test", "test"},
	{"Interval", "interval_ms"},
	{"Timeout", "timeout_ms"},
	{"StartPeriod", "start_period_ms"},
	{"StartInterval", "start_interval_ms"},
	{"Retries", "retries"},
	{0},
};
const struct map healthcheck_map = {healthcheck_rows};

static const struct map_row ulimit_rows[] = {
	{"Name", "name"},
	{"Soft", "soft", MAP_ALWAYS_WRITE},
	{"Hard", "hard", MAP_ALWAYS_WRITE},
	{0},
};
const struct map ulimit_map = {ulimit_rows};

/* The managers look up secrets and configs by name, so IDs in requests are ignored. */
static const struct map_row secret_ref_rows[] = {
	{"File.Name", "target"},
	{"File.UID", "uid", MAP_ALWAYS_WRITE},
	{"File.GID", "gid", MAP_ALWAYS_WRITE},
	{"File.Mode", "mode", MAP_ALWAYS_WRITE},
	{"SecretID", "object_id", MAP_OUTPUT_ONLY},
	{"SecretName", "name"},
	{0},
};
static const struct map secret_ref_map = {secret_ref_rows};

/* A config's relative target starts at the root. The dot records that the client wrote no slash. */
#define RELATIVE_MARK "/./"

static void write_config_ref(json_t *j, const void *message,
			     const struct docker_json_context *json_context)
{
	const char *relative =
		sw_skip_prefix(((const Pb__FileRef *)message)->target, RELATIVE_MARK);

	(void)json_context;
	if (relative != NULL)
		set_json_text_at_path(j, "File.Name", relative);
}

static int read_config_ref(const json_t *j, void *message, struct sw_error *err)
{
	Pb__FileRef *ref = message;
	sw_autofree char *absolute_target = sw_asprintf(RELATIVE_MARK "%s", ref->target);

	if (json_at_path(j, "Runtime") != NULL)
		return sw_fail(
			err, SW_EUNSUPP,
			"config %s: Runtime is only for Windows credential specs; use File instead",
			ref->name);
	if (*ref->target != '/')
		msg_set_str(&ref->target, absolute_target);
	return 0;
}

static const struct map_row config_ref_rows[] = {
	{"File.Name", "target"},
	{"File.UID", "uid", MAP_ALWAYS_WRITE},
	{"File.GID", "gid", MAP_ALWAYS_WRITE},
	{"File.Mode", "mode", MAP_ALWAYS_WRITE},
	{"ConfigID", "object_id", MAP_OUTPUT_ONLY},
	{"ConfigName", "name"},
	{0},
};
static const struct map config_ref_map = {config_ref_rows, write_config_ref, read_config_ref};

/* Maps our security options to the fields of Docker's Privileges object. */
static const struct {
	const char *option, *json_path;
	const char *mode; /* the string at `json_path`, or NULL if the value there is a boolean */
} privilege_options[] = {
	{"no-new-privileges", "Privileges.NoNewPrivileges", NULL},
	{"seccomp=unconfined", "Privileges.Seccomp.Mode", "unconfined"},
	{"apparmor=unconfined", "Privileges.AppArmor.Mode", "disabled"},
};

static void write_privilege(json_t *j, const char *security_opt)
{
	sw_autofree char *option = sw_strdup(security_opt);
	char *separator = strpbrk(option, ":=");

	/* Turns "NAME:VALUE" into "NAME=VALUE", and "NAME=true" into just "NAME". */
	if (separator != NULL)
		*separator = sw_streq(separator + 1, "true") ? 0 : '=';
	for (size_t i = 0; i < SW_COUNT(privilege_options); i++)
		if (sw_streq(option, privilege_options[i].option))
			set_json_at_path(j, privilege_options[i].json_path,
					 privilege_options[i].mode != NULL
						 ? json_string(privilege_options[i].mode)
						 : json_true());
}

/*
 * Writes the extra hosts and the privileges. We store extra hosts as "NAME:ADDRESS", whereas Docker
 * uses the format of /etc/hosts.
 */
static void write_container(json_t *j, const void *message,
			    const struct docker_json_context *json_context)
{
	const Pb__ContainerSpec *c = message;

	for (size_t i = 0; i < c->n_extra_hosts; i++) {
		const char *host = c->extra_hosts[i], *colon = strchr(host, ':');

		if (colon != NULL)
			json_array_set_new(
				json_at_path(j, "Hosts"), i,
				json_sprintf("%s %.*s", colon + 1, (int)(colon - host), host));
	}
	if (*c->isolation == 0)
		set_json_text_at_path(j, "Isolation", "default");
	write_null_or_omit(j, "Privileges", json_context);
	for (size_t i = 0; i < c->n_security_opt; i++)
		write_privilege(j, c->security_opt[i]);
	write_service_seccomp(j, c);
	write_secret_env(j, c, json_context);
}

/* Converts the extra hosts from "ADDRESS NAME..." to one "NAME:ADDRESS" per name. */
static int read_hosts(Pb__ContainerSpec *c, struct sw_error *err)
{
	sw_autofree char **lines = take_ptr(&c->extra_hosts);
	size_t n_lines = c->n_extra_hosts;
	int rc = 0;

	c->n_extra_hosts = 0;
	for (size_t i = 0; i < n_lines; i++) {
		char *rest, *address = strtok_r(lines[i], " \t", &rest),
			    *name = strtok_r(NULL, " \t", &rest);

		if (name == NULL)
			rc = sw_fail(err, SW_EINVAL,
				     "Hosts: expected \"ADDRESS NAME\", found \"%.60s\"", lines[i]);
		for (; name != NULL; name = strtok_r(NULL, " \t", &rest))
			msg_add(&c->extra_hosts, &c->n_extra_hosts,
				sw_asprintf("%s:%.64s", name, address));
		free(lines[i]);
	}
	return rc;
}

static int read_container(const json_t *j, void *message, struct sw_error *err)
{
	Pb__ContainerSpec *c = message;

	c->entrypoint_set = c->n_entrypoint > 0;
	c->command_set = c->n_command > 0;
	if (sw_streq(c->isolation, "default"))
		msg_set_str(&c->isolation, "");
	for (size_t i = 0; i < SW_COUNT(privilege_options); i++)
		if (privilege_options[i].mode != NULL
			    ? sw_streq(json_text_at_path(j, privilege_options[i].json_path),
				       privilege_options[i].mode)
			    : is_set_at_path(j, privilege_options[i].json_path))
			msg_add_str(&c->security_opt, &c->n_security_opt,
				    privilege_options[i].option);
	return read_hosts(c, err) ?: read_service_seccomp(j, c, err);
}

static const struct map_row container_rows[] = {
	{"Image", "image"},
	{"Labels", "labels"},
	{"Command", "entrypoint"},
	{NULL, "entrypoint_set"},
	{"Args", "command"},
	{NULL, "command_set"},
	{"Hostname", "hostname"},
	{"Env", "env"},
	{"Dir", "workdir"},
	{"User", "user"},
	{"Groups", "group_add"},
	{"Privileges.CredentialSpec", .unsupported_hint = "credential specs are only for Windows"},
	{NULL, "seccomp_profile"},
	{"Init", "init"},
	{"StopSignal", "stop_signal"},
	{"TTY", "tty"},
	{"OpenStdin", "stdin_open"},
	{"ReadOnly", "read_only"},
	{"Mounts", "mounts", .map = &mount_map},
	{"StopGracePeriod", "stop_grace_ms"},
	{"Healthcheck", "healthcheck", .map = &healthcheck_map},
	{"Hosts", "extra_hosts"},
	{"DNSConfig.Nameservers", "dns"},
	{"DNSConfig.Search", "dns_search"},
	{"DNSConfig.Options", "dns_options"},
	{"Secrets", "secrets", .map = &secret_ref_map},
	{"Configs", "configs", .map = &config_ref_map},
	{"Isolation", "isolation"},
	{"Sysctls", "sysctls"},
	{"CapabilityAdd", "cap_add"},
	{"CapabilityDrop", "cap_drop"},
	{"Ulimits", "ulimits", .map = &ulimit_map},
	{"OomScoreAdj", "oom_score_adj"},
	{0},
};
static const struct map container_map = {
	container_rows, write_container, read_container,
	MAP_HOOK_PATHS("Privileges.NoNewPrivileges", "Privileges.Seccomp", "Privileges.AppArmor",
		       "Privileges.SELinuxContext.Disable", "SecretEnv")};

/* ---- resources and placement ---- */

/*
 * A generic resource has either a name or an amount. The table below writes both a
 * NamedResourceSpec and a DiscreteResourceSpec, and this hook removes the one that doesn't apply.
 */
static void write_generic_resource(json_t *j, const void *message,
				   const struct docker_json_context *json_context)
{
	(void)json_context;
	json_object_del(j, *((const Pb__GenericResource *)message)->value != 0
				   ? "DiscreteResourceSpec"
				   : "NamedResourceSpec");
}

static const struct map_row generic_resource_rows[] = {
	{"NamedResourceSpec.Kind", "kind"},
	{"NamedResourceSpec.Value", "value"},
	{"DiscreteResourceSpec.Kind", "kind"},
	{"DiscreteResourceSpec.Value", "amount"},
	{0},
};
const struct map generic_resource_map = {generic_resource_rows, write_generic_resource};

static const struct map_row resources_rows[] = {
	{"NanoCPUs", "nano_cpus"},
	{"MemoryBytes", "memory"},
	{"Pids", "pids", MAP_IGNORE_NONPOSITIVE},
	{"GenericResources", "generic", .map = &generic_resource_map},
	{0},
};
const struct map resources_map = {resources_rows};

static void write_placement(json_t *j, const void *message,
			    const struct docker_json_context *json_context)
{
	const Pb__Placement *p = message;

	if (p->n_spread > 0 || json_context->include_unset)
		set_json_at_path(j, "Preferences", json_array());
	for (size_t i = 0; i < p->n_spread; i++)
		json_array_append_new(
			json_at_path(j, "Preferences"),
			json_pack("{s{ss}}", "Spread", "SpreadDescriptor", p->spread[i]));
}

static int read_placement(const json_t *j, void *message, struct sw_error *err)
{
	const json_t *list = json_at_path(j, "Preferences");
	Pb__Placement *p = message;

	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *label =
			json_text_at_path(json_array_get(list, i), "Spread.SpreadDescriptor");

		if (*label == 0)
			return sw_fail(err, SW_EINVAL,
				       "Preferences: expected a Spread with a SpreadDescriptor");
		msg_add_str(&p->spread, &p->n_spread, label);
	}
	return check_type_at_path(j, "Preferences", JSON_ARRAY, err);
}

static const struct map_row platform_rows[] = {
	{"Architecture", "arch"},
	{"OS", "os"},
	{0},
};
static const struct map platform_map = {platform_rows};

static const struct map_row placement_rows[] = {
	{"Constraints", "constraints"},
	{NULL, "spread"},
	{"MaxReplicas", "max_replicas_per_node"},
	{"Platforms", "platforms", .map = &platform_map},
	{0},
};
static const struct map placement_map = {placement_rows, write_placement, read_placement,
					 MAP_HOOK_PATHS("Preferences")};

/* ---- the task spec as a whole ---- */

static const struct map_row restart_rows[] = {
	{"Condition", "condition", MAP_ENUM_NAMES("any", "on-failure", "none")},
	{"Delay", "delay_ms"},
	{"MaxAttempts", "max_attempts", MAP_ALWAYS_WRITE},
	{"Window", "window_ms"},
	{0},
};
static const struct map restart_map = {restart_rows};

static const struct map_row log_driver_rows[] = {
	{"Name", "name"},
	{"Options", "options"},
	{0},
};
static const struct map log_driver_map = {log_driver_rows};

/*
 * In responses, the "Target" field is the network's ID. In requests it may also be a name, which
 * the managers resolve.
 */
static int read_network_attachment(const json_t *j, void *message, struct sw_error *err)
{
	msg_set_str(&((Pb__NetworkAttachment *)message)->name, json_text_at_path(j, "Target"));
	return check_type_at_path(j, "Target", JSON_STRING, err);
}

static const struct map_row network_attachment_rows[] = {
	{"Target", "network_id", MAP_OUTPUT_ONLY},
	{"Aliases", "aliases"},
	{"DriverOpts", "driver_opts"},
	{0},
};
static const struct map network_attachment_map = {network_attachment_rows,
						  .read = read_network_attachment};

static void write_task_spec(json_t *j, const void *message,
			    const struct docker_json_context *json_context)
{
	const Pb__TaskSpec *t = message;

	if (*t->network_mode != 0)
		set_json_at_path(j, "Networks", json_pack("[{ss}]", "Target", t->network_mode));
	/* Clients read these two objects without checking that they exist. */
	json_object_update_missing_new(j, json_pack("{s{}s{}}", "Resources", "Placement"));
	/* Likewise after they have removed the last limit. Only swarmctl asks for the extensions. */
	if (!json_context->include_extensions)
		json_object_update_missing_new(json_object_get(j, "Resources"),
					       json_pack("{s{}s{}}", "Limits", "Reservations"));
	set_json_text_at_path(j, "Runtime", "container");
	/* "OciRuntime" is our extension to Docker's API. */
	if (json_context->include_extensions && (json_context->include_unset || *t->runtime != 0))
		set_json_text_at_path(j, "OciRuntime", t->runtime);
}

/* Docker lists "host" and "none" as networks, whereas we store them as the network mode. */
static int read_task_spec(const json_t *j, void *message, struct sw_error *err)
{
	Pb__TaskSpec *t = message;
	const char *sole_network = t->n_networks == 1 ? t->networks[0]->name : "";

	(void)j;
	(void)err;
	if (sw_streq(sole_network, "host") || sw_streq(sole_network, "none")) {
		msg_set_str(&t->network_mode, sole_network);
		msg_free(&t->networks[--t->n_networks]->base);
	}
	return 0;
}

static const struct map_row task_spec_rows[] = {
	{"ContainerSpec", "container", .map = &container_map},
	{"PluginSpec", .unsupported_hint = "services run containers, not plugins"},
	{"Resources.Limits", "limits", .map = &resources_map},
	{"Resources.Reservations", "reservations", .map = &resources_map},
	{"RestartPolicy", "restart", MAP_KEEP_EMPTY, &restart_map},
	{"Placement", "placement", .map = &placement_map},
	{"Networks", "networks", .map = &network_attachment_map},
	{NULL, "network_mode"},
	{"LogDriver", "log", .map = &log_driver_map},
	{"ForceUpdate", "force_update", MAP_ALWAYS_WRITE},
	{NULL, "runtime"},
	{0},
};
const struct map task_spec_map = {task_spec_rows, write_task_spec, read_task_spec,
				  MAP_HOOK_PATHS("Runtime")};
