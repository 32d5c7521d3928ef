/*
 * Builds the JSON for a task's container: the complete object that `docker inspect` shows, and the
 * summary that `docker ps` shows. The *_at_path functions (map.h) get and set JSON values, and
 * map_to_json converts a protobuf message to JSON.
 */
#include "proto/container.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "cli/map/container_options.h"
#include "cli/map/map.h"
#include "cli/map/written.h"
#include "cli/output/human.h"
#include "cli/output/output.h"
#include "proto/compose_container.h"
#include "proto/condition/legacy.h"
#include "proto/container_options.h"
#include "proto/enum_names.h"
#include "proto/grant.h"
#include "proto/log_driver.h"
#include "proto/msg.h"
#include "proto/task_state.h"

static const char *const state_names[] = {"created", "running",  "restarting",
					  "exited",  "removing", NULL};
static const char *const health_names[] = {"none", "starting", "healthy", "unhealthy", NULL};

/* ---- configuration (the spec's settings override the image's) ---- */

/* `entry` has the form NAME=VALUE. Returns true if the spec sets or unsets the variable NAME. */
static bool has_env_variable(const Pb__ContainerSpec *spec, const char *entry)
{
	size_t name_len = strcspn(entry, "=");

	for (size_t i = 0; i < spec->n_env; i++)
		if (strcspn(spec->env[i], "=") == name_len &&
		    strncmp(spec->env[i], entry, name_len) == 0)
			return true;
	return false;
}

/* A limited operator needs a gift for some labels in a spec, and so may not put them in an image. */
static void inherit_image_labels(json_t *labels, const Pb__Container *c, json_t *image_labels)
{
	const char *key;
	json_t *value;

	json_object_foreach (image_labels, key, value) {
		if (c->assignment->has_limited_writer && label_reaches_beyond_project(key))
			continue;
		if (json_object_get(labels, key) == NULL)
			json_object_set(labels, key, value);
	}
}

static void inherit_image_config(json_t *config, const Pb__ContainerSpec *spec,
				 const json_t *image_config)
{
	static const char *const inherited_keys[] = {"User", "WorkingDir", "StopSignal",
						     "Healthcheck", "Volumes"};
	const json_t *env = json_at_path(image_config, "Env");

	for (size_t i = 0; i < SW_COUNT(inherited_keys); i++)
		if (!is_set_at_path(config, inherited_keys[i]) &&
		    is_set_at_path(image_config, inherited_keys[i]))
			json_object_set(config, inherited_keys[i],
					json_at_path(image_config, inherited_keys[i]));
	if (!spec->entrypoint_set)
		json_object_set(config, "Entrypoint",
				json_at_path(image_config, "Entrypoint") ?: json_null());
	if (spec->n_entrypoint == 0 && !spec->command_set)
		json_object_set(config, "Cmd", json_at_path(image_config, "Cmd") ?: json_null());
	for (size_t i = 0; i < json_array_size(env); i++)
		if (!has_env_variable(spec, json_string_value(json_array_get(env, i)) ?: ""))
			json_array_append(json_at_path(config, "Env"), json_array_get(env, i));
	json_object_update_missing(json_at_path(config, "ExposedPorts"),
				   json_at_path(image_config, "ExposedPorts"));
}

static void write_config(json_t *j, const Pb__Container *c, const json_t *image)
{
	const Pb__TaskSpec *spec = c->revision->task;
	/* `scratch_spec` exists only to own the list of labels and free it on return. */
	sw_automsg Pb__ContainerSpec *scratch_spec = msg_new(&pb__container_spec__descriptor);
	json_t *config = map_to_json(&container_config_map, spec->container,
				     &(struct docker_json_context){0});

	set_json_at_path(j, "HostConfig", json_incref(json_at_path(config, "HostConfig")));
	json_object_del(config, "HostConfig");
	container_add_labels(c, &scratch_spec->labels, &scratch_spec->n_labels);
	set_json_at_path(config, "Labels",
			 cli_labels_to_json(scratch_spec->labels, scratch_spec->n_labels));
	set_json_text_at_path(config, "Image", container_image_name(c));
	if (*spec->container->hostname == 0)
		set_json_at_path(
			config, "Hostname",
			json_sprintf("%.12s",
				     c->hostname_is_id
					     ? container_id(c->status->named_after_id
								    ?: c->assignment->task->id)
						       .text
					     : sw_id_format(c->assignment->task->id).text));
	set_json_at_path(config, "AttachStdin", json_boolean(spec->container->stdin_open));
	set_json_at_path(config, "AttachStdout", json_true());
	set_json_at_path(config, "AttachStderr", json_true());
	set_json_at_path(config, "StdinOnce",
			 json_boolean(spec->standalone != NULL && spec->standalone->stdin_once));
	set_json_at_path(config, "ExposedPorts", json_object());
	set_json_at_path(config, "Volumes", json_null());
	inherit_image_config(config, spec->container, json_at_path(image, "Config"));
	inherit_image_labels(json_at_path(config, "Labels"), c,
			     json_at_path(image, "Config.Labels"));
	set_json_at_path(j, "Config", config);
}

static void write_path_and_args(json_t *j)
{
	json_t *args = json_array();

	json_array_extend(args, json_at_path(j, "Config.Entrypoint"));
	json_array_extend(args, json_at_path(j, "Config.Cmd"));
	set_json_text_at_path(j, "Path", json_string_value(json_array_get(args, 0)) ?: "");
	json_array_remove(args, 0);
	set_json_at_path(j, "Args", args);
}

static void write_host_config(json_t *host_config, const Pb__TaskSpec *spec)
{
	static const char *const policy_names[] = {"always", "on-failure", "no", NULL};
	static const Pb__Resources unlimited = PB__RESOURCES__INIT;
	const Pb__RestartPolicy *restart = spec->standalone != NULL ? spec->restart : NULL;

	json_object_update_new(host_config,
			       map_to_json(&container_limits_map, spec->limits ?: &unlimited,
					   &(struct docker_json_context){0}));
	/* A template of Docker's CLI fails on a key that is left out. */
	json_object_update_missing_new(host_config, json_pack("{sisisisiss}", "CpuQuota", 0,
							      "CpuPeriod", 0, "CpuShares", 0,
							      "MemorySwap", 0, "CpusetCpus", ""));
	set_json_text_at_path(host_config, "NetworkMode",
			      *spec->network_mode != 0 ? spec->network_mode
			      : spec->n_networks > 0   ? spec->networks[0]->name
						       : "bridge");
	set_json_text_at_path(host_config, "RestartPolicy.Name",
			      restart != NULL ? docker_enum_name(policy_names, restart->condition)
					      : "no");
	set_json_at_path(host_config, "RestartPolicy.MaximumRetryCount",
			 json_integer(restart != NULL ? (json_int_t)restart->max_attempts : 0));
	set_json_at_path(host_config, "AutoRemove",
			 json_boolean(spec->standalone != NULL && spec->standalone->auto_remove));
	set_json_text_at_path(host_config, "LogConfig.Type",
			      spec->log != NULL && *spec->log->name != 0 &&
					      log_driver_is_supported(spec->log->name)
				      ? spec->log->name
				      : "json-file");
	set_json_at_path(host_config, "LogConfig.Config",
			 spec->log != NULL
				 ? cli_labels_to_json(spec->log->options, spec->log->n_options)
				 : json_object());
}

static const Pb__Mount *find_mount(Pb__Mount *const *mounts, size_t n, const char *target)
{
	for (size_t i = 0; i < n; i++)
		if (sw_path_equal(mounts[i]->target, target))
			return mounts[i];
	return NULL;
}

static json_t *mount_json(const Pb__Container *c, const Pb__Mount *m)
{
	static const char *const type_names[] = {"bind", "volume", "tmpfs", "image", NULL};
	bool is_volume = m->type == PB__MOUNT_TYPE__MOUNT_VOLUME;
	sw_autofree char *target = sw_path_clean(m->target);
	sw_autofree char *data_dir = *c->volumes_dir != 0 && *m->source != 0
					     ? sw_asprintf("%s/%s/_data", c->volumes_dir, m->source)
					     : sw_strdup("");

	return json_pack("{ssss*ssssss*sssbss}", "Type", docker_enum_name(type_names, m->type),
			 "Name", is_volume ? m->source : NULL, "Source",
			 is_volume        ? data_dir
			 : *m->image != 0 ? m->image
					  : m->source,
			 "Destination", target, "Driver", is_volume ? "local" : NULL, "Mode",
			 m->read_only ? "ro" : "rw", "RW", !m->read_only, "Propagation",
			 *m->propagation == 0 && m->type == PB__MOUNT_TYPE__MOUNT_BIND
				 ? "rprivate"
				 : m->propagation);
}

/* The node's list of volumes has the real names, and includes the image's volumes. */
static json_t *mounts_json(const Pb__Container *c)
{
	const Pb__ContainerSpec *spec = c->revision->task->container;
	json_t *list = json_array();

	for (size_t i = 0; i < spec->n_mounts; i++) {
		const Pb__Mount *m = spec->mounts[i],
				*volume = find_mount(c->volumes, c->n_volumes, m->target);

		json_array_append_new(list, mount_json(c, volume ?: m));
	}
	for (size_t i = 0; i < c->n_volumes; i++)
		if (find_mount(spec->mounts, spec->n_mounts, c->volumes[i]->target) == NULL)
			json_array_append_new(list, mount_json(c, c->volumes[i]));
	return list;
}

/* Whether Compose would ask Docker for this mount in the form SOURCE:TARGET:MODE. */
static bool has_short_form(const Pb__Mount *m)
{
	if (*m->subpath != 0 || *m->source == 0)
		return false;
	if (m->type == PB__MOUNT_TYPE__MOUNT_VOLUME)
		return !m->no_copy;
	bool has_options = *m->propagation != 0 || *m->recursive != 0;

	return m->type == PB__MOUNT_TYPE__MOUNT_BIND && m->create_host_path && !has_options;
}

/* Moves those mounts from HostConfig.Mounts to HostConfig.Binds. Docker refuses a target in both. */
static void write_binds_of_project(json_t *j, const Pb__ContainerSpec *spec)
{
	json_t *requested = json_at_path(j, "HostConfig.Mounts");
	sw_autojson json_t *binds = json_array();

	for (size_t i = spec->n_mounts; i-- > 0;) {
		const json_t *shown = json_array_get(json_object_get(j, "Mounts"), i);
		bool is_volume = spec->mounts[i]->type == PB__MOUNT_TYPE__MOUNT_VOLUME;

		if (!has_short_form(spec->mounts[i]))
			continue;
		json_array_insert_new(
			binds, 0,
			json_sprintf("%s:%s:%s",
				     json_text_at_path(shown, is_volume ? "Name" : "Source"),
				     json_text_at_path(shown, "Destination"),
				     json_text_at_path(shown, "Mode")));
		json_array_remove(requested, i);
	}
	if (json_array_size(binds) > 0)
		set_json_at_path(j, "HostConfig.Binds", take_ptr(&binds));
}

/* ---- networks ---- */

/*
 * Adds a host address and port to the bindings of one container port. `key` has the form "80/tcp".
 * Port 0 is written as an empty string.
 */
static void add_binding(json_t *ports, const char *key, const char *address, uint32_t port)
{
	if (!json_is_array(json_object_get(ports, key)))
		json_object_set_new(ports, key, json_array());
	json_array_append_new(
		json_object_get(ports, key),
		json_pack("{ssso}", "HostIp", address, "HostPort", json_sprintf("%.0u", port)));
}

/*
 * Lists only the ports that are published on the container's own node (host mode). Ports that are
 * published on every node belong to the service, not to the container, except under Compose's rules.
 */
static void write_ports(json_t *j, const Pb__Container *c)
{
	json_t *exposed_ports = json_at_path(j, "Config.ExposedPorts"),
	       *requested_ports = json_object(), *bound_ports = json_object(), *unused_value;
	sw_autostrv char **expose = compose_container_exposed_ports(c->assignment);
	const char *exposed_key;

	for (char **port = expose; port != NULL && *port != NULL; port++)
		json_object_set_new(exposed_ports, *port, json_object());
	json_object_foreach (exposed_ports, exposed_key, unused_value) {
		json_object_set_new(bound_ports, exposed_key, json_null());
	}
	for (size_t i = 0; i < c->revision->n_ports; i++) {
		const Pb__PortConfig *p = c->revision->ports[i];
		sw_autofree char *key = sw_asprintf(
			"%u/%s", p->target, docker_enum_name(docker_protocol_names, p->protocol));
		bool is_own = p->mode == PB__PUBLISH_MODE__PUBLISH_HOST;

		if (!is_own && !is_compose_container(c->assignment))
			continue;
		json_object_set_new(exposed_ports, key, json_object());
		add_binding(requested_ports, key, p->host_ip, p->published);
		if (is_own || p->published != 0)
			add_binding(bound_ports, key, *p->host_ip != 0 ? p->host_ip : "0.0.0.0",
				    is_own ? task_host_port(c->assignment->task, p, i)
					   : p->published);
		else if (json_object_get(bound_ports, key) ==
			 NULL) /* only the service has the number */
			json_object_set_new(bound_ports, key, json_null());
	}
	if (c->state != PB__CONTAINER_STATE__CONTAINER_RUNNING)
		json_object_clear(bound_ports);
	if (json_at_path(j, "HostConfig.PortBindings") == NULL)
		set_json_at_path(j, "HostConfig.PortBindings", json_incref(requested_ports));
	json_decref(requested_ports);
	set_json_at_path(j, "NetworkSettings.Ports", bound_ports);
}

static json_t *empty_endpoint_json(const char *network_id)
{
	return json_pack("{sssssssissss}", "NetworkID", network_id, "EndpointID", "", "IPAddress",
			 "", "IPPrefixLen", 0, "Gateway", "", "MacAddress", "");
}

static void write_address(json_t *j, uint32_t address, const Pb__Network *n)
{
	set_json_at_path(j, "IPAddress", address_to_json(address, 0));
	set_json_at_path(j, "IPPrefixLen", json_integer(n->prefix_len));
	set_json_at_path(j, "Gateway", address_to_json(n->gateway, 0));
	set_json_at_path(j, "MacAddress",
			 json_sprintf("02:42:%02x:%02x:%02x:%02x", address >> 24,
				      address >> 16 & 255, address >> 8 & 255, address & 255));
}

static json_t *endpoint_json(const Pb__NetworkAttachment *attachment, const Pb__Task *t,
			     const struct docker_json_context *json_context)
{
	const Pb__Network *n = cli_find_by_id(&json_context->networks, attachment->network_id);
	json_t *j = empty_endpoint_json(sw_id_format(attachment->network_id).text),
	       *aliases = json_array();

	for (size_t i = 0; n != NULL && i < t->n_networks; i++)
		if (t->networks[i]->network_id == n->id)
			write_address(j, t->networks[i]->address, n);
	if (*attachment->ipv4_address != 0)
		set_json_text_at_path(j, "IPAMConfig.IPv4Address", attachment->ipv4_address);
	if (attachment->n_driver_opts > 0)
		set_json_at_path(
			j, "DriverOpts",
			cli_labels_to_json(attachment->driver_opts, attachment->n_driver_opts));
	for (size_t i = 0; i < attachment->n_aliases; i++)
		json_array_append_new(aliases, json_string(attachment->aliases[i]));
	/*
	 * docker-compose expects the container's short ID among the aliases. If that alias is
	 * missing, docker-compose disconnects the container and reconnects it with the alias.
	 */
	json_array_append_new(aliases, json_sprintf("%.12s", container_id(t->id).text));
	set_json_at_path(j, "Aliases", aliases);
	return j;
}

static json_t *networks_json(const Pb__Container *c, const struct docker_json_context *json_context)
{
	const Pb__TaskSpec *spec = c->revision->task;
	const char *mode = *spec->network_mode != 0 ? spec->network_mode : "bridge";
	json_t *j = json_object();

	if (spec->standalone != NULL && spec->n_anchors > 0) /* --network container:NAME */
		return j;
	for (size_t i = 0; i < spec->n_networks; i++)
		json_object_set_new(
			j, spec->networks[i]->name,
			endpoint_json(spec->networks[i], c->assignment->task, json_context));
	if (spec->standalone != NULL && *spec->network_mode == 0 ? spec_is_on_default_bridge(spec)
								 : spec->n_networks == 0)
		json_object_set_new(j, mode, empty_endpoint_json(mode));
	if (c->bridge_address != 0 && json_context->bridge != NULL)
		write_address(json_object_get(j, mode), c->bridge_address, json_context->bridge);
	return j;
}

/* ---- the complete object ---- */

static json_t *health_log_json(const Pb__Container *c)
{
	json_t *list = json_array();

	for (size_t i = 0; i < c->n_probes; i++) {
		const Pb__HealthProbe *p = c->probes[i];
		sw_autofree char *output =
			sw_strndup(p->output.len > 0 ? (char *)p->output.data : "", p->output.len);

		json_array_append_new(
			list, json_pack("{sososiso}", "Start", time_to_json(p->started_ms), "End",
					time_to_json(p->ended_ms), "ExitCode", p->exit_code,
					"Output", sanitized_json_string(output)));
	}
	return list;
}

static const char *state_error(const Pb__Container *c)
{
	if (task_state_info(c->status->state)->failed)
		return c->status->message;
	return *c->start_error != 0 ? c->start_error : status_unapplied_options(c->status) ?: "";
}

static json_t *state_json(const Pb__Container *c, const struct docker_json_context *json_context)
{
	bool running = c->state == PB__CONTAINER_STATE__CONTAINER_RUNNING,
	     restarting = c->state == PB__CONTAINER_STATE__CONTAINER_RESTARTING;
	json_t *j = json_pack("{sssbsbsbsbsb}", "Status",
			      c->paused ? "paused" : docker_enum_name(state_names, c->state),
			      "Running", running || restarting, "Paused", c->paused, "Restarting",
			      restarting, "OOMKilled", c->oom_killed, "Dead", false);

	set_json_at_path(j, "Pid", json_integer(c->pid));
	set_json_at_path(j, "ExitCode", json_integer(running ? 0 : c->status->exit_code));
	set_json_text_at_path(j, "Error", state_error(c));
	set_json_at_path(j, "StartedAt", time_to_json(c->started_ms));
	set_json_at_path(j, "FinishedAt", time_to_json(c->finished_ms));
	if (c->status->health != PB__TASK_HEALTH__HEALTH_NONE)
		set_json_at_path(j, "Health",
				 json_pack("{sssIso}", "Status",
					   docker_enum_name(health_names, c->status->health),
					   "FailingStreak", (json_int_t)c->failing_streak, "Log",
					   health_log_json(c)));
	else
		write_null_or_omit(j, "Health", json_context);
	return j;
}

/* Docker fills these in when it creates a container, and tools compare them with what they expect. */
static void write_defaults(json_t *j, const Pb__ContainerSpec *spec)
{
	enum { DEFAULT_SHM_BYTES = 64 << 20 };

	if (!is_set_at_path(j, "HostConfig.ShmSize"))
		set_json_at_path(j, "HostConfig.ShmSize", json_integer(DEFAULT_SHM_BYTES));
	if (!is_set_at_path(j, "HostConfig.IpcMode"))
		set_json_text_at_path(j, "HostConfig.IpcMode", "private");
	if (sw_streq(json_text_at_path(j, "HostConfig.NetworkMode"), "default"))
		set_json_text_at_path(j, "HostConfig.NetworkMode", "bridge");
	if (*spec->workdir == '/') {
		sw_autofree char *clean = sw_path_clean(spec->workdir);

		set_json_text_at_path(j, "Config.WorkingDir", clean);
	}
}

json_t *docker_container_json(const Pb__Container *c, const json_t *image,
			      const struct docker_json_context *json_context)
{
	sw_autofree char *name = container_name(c);
	json_t *j = json_object();

	set_json_text_at_path(j, "Id", container_id(c->assignment->task->id).text);
	set_json_at_path(j, "Name", json_sprintf("/%s", name));
	set_json_at_path(j, "Created", time_to_json(c->assignment->task->created_ms));
	set_json_at_path(j, "State", state_json(c, json_context));
	set_json_text_at_path(j, "Image", c->image_id);
	set_json_at_path(j, "RestartCount", json_integer(c->status->restarts));
	set_json_text_at_path(j, "Driver", "overlay2");
	set_json_text_at_path(j, "Platform", "linux");
	set_json_text_at_path(j, "LogPath", ""); /* our log files are not in Docker's format */
	write_config(j, c, image);
	write_path_and_args(j);
	write_host_config(json_at_path(j, "HostConfig"), c->revision->task);
	write_host_options(json_at_path(j, "HostConfig"), c->revision->task->container,
			   c->assignment->task);
	set_json_at_path(j, "Mounts", mounts_json(c));
	if (c->revision->task->standalone != NULL)
		written_restore(j, c->revision->task->standalone->written);
	else if (is_compose_container(c->assignment))
		write_binds_of_project(j, c->revision->task->container);
	write_defaults(j, c->revision->task->container);
	write_ports(j, c);
	set_json_text_at_path(j, "NetworkSettings.IPAddress", "");
	if (c->bridge_address != 0 && json_context->bridge != NULL)
		write_address(json_at_path(j, "NetworkSettings"), c->bridge_address,
			      json_context->bridge);
	set_json_at_path(j, "NetworkSettings.Networks", networks_json(c, json_context));
	if (c->revision->task->standalone != NULL)
		written_restore_endpoints(json_at_path(j, "NetworkSettings.Networks"),
					  c->revision->task->standalone->written);
	return j;
}

/* ---- the summary used in lists ---- */

static json_t *status_text(const Pb__Container *c, int64_t now_ms)
{
	static const char *const health_suffixes[] = {"", " (health: starting)", " (healthy)",
						      " (unhealthy)", NULL};
	char time_text[48];

	switch (c->state) {
	case PB__CONTAINER_STATE__CONTAINER_CREATED:
		return json_string("Created");
	case PB__CONTAINER_STATE__CONTAINER_RUNNING:
		return json_sprintf(
			"Up %s%s",
			human_duration((now_ms - (c->started_ms ?: now_ms)) / 1000, time_text),
			c->paused ? " (Paused)"
				  : docker_enum_name(health_suffixes, c->status->health));
	case PB__CONTAINER_STATE__CONTAINER_REMOVING:
		return json_string("Removal In Progress");
	default:
		return json_sprintf(
			"%s (%d) %s",
			c->state == PB__CONTAINER_STATE__CONTAINER_EXITED ? "Exited" : "Restarting",
			c->status->exit_code,
			human_time_ago(c->finished_ms ?: c->status->time_ms, now_ms, time_text));
	}
}

static json_t *command_text(const json_t *full_json)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(64 * 1024);
	const json_t *args = json_at_path(full_json, "Args");

	sw_buf_add_str(&text, json_text_at_path(full_json, "Path"));
	for (size_t i = 0; i < json_array_size(args); i++) {
		const char *arg = json_string_value(json_array_get(args, i)) ?: "";

		sw_buf_addf(&text, strchr(arg, ' ') != NULL ? " '%s'" : " %s", arg);
	}
	return sanitized_json_string(sw_buf_str(&text));
}

static json_t *port_summaries_json(json_t *ports)
{
	json_t *list = json_array(), *bindings;
	const char *key;

	json_object_foreach (ports, key, bindings) {
		const char *type = (strchr(key, '/') ?: "/tcp") + 1;

		if (json_is_null(bindings))
			json_array_append_new(
				list, json_pack("{siss}", "PrivatePort", atoi(key), "Type", type));
		for (size_t i = 0; i < json_array_size(bindings); i++) {
			const json_t *b = json_array_get(bindings, i);

			json_array_append_new(
				list,
				json_pack("{sssisiss}", "IP", json_text_at_path(b, "HostIp"),
					  "PrivatePort", atoi(key), "PublicPort",
					  atoi(json_text_at_path(b, "HostPort")), "Type", type));
		}
	}
	return list;
}

json_t *docker_container_summary(const Pb__Container *c, const json_t *image, int64_t now_ms,
				 const struct docker_json_context *json_context)
{
	/* Each row is {destination path in the summary, source path in the complete object}. */
	static const char *const copied_fields[][2] = {
		{"Id", "Id"},
		{"Image", "Config.Image"},
		{"ImageID", "Image"},
		{"Labels", "Config.Labels"},
		{"State", "State.Status"},
		{"Mounts", "Mounts"},
		{"HostConfig.NetworkMode", "HostConfig.NetworkMode"},
		{"NetworkSettings.Networks", "NetworkSettings.Networks"},
	};
	sw_autojson json_t *full_json = docker_container_json(c, image, json_context);
	json_t *j = json_object();

	for (size_t i = 0; i < SW_COUNT(copied_fields); i++)
		set_json_at_path(j, copied_fields[i][0],
				 json_incref(json_at_path(full_json, copied_fields[i][1])));
	set_json_at_path(j, "Names", json_pack("[s]", json_text_at_path(full_json, "Name")));
	set_json_at_path(j, "Command", command_text(full_json));
	set_json_at_path(j, "Created", json_integer(c->assignment->task->created_ms / 1000));
	set_json_at_path(j, "Ports",
			 port_summaries_json(json_at_path(full_json, "NetworkSettings.Ports")));
	set_json_at_path(j, "Status", status_text(c, now_ms));
	set_json_text_at_path(j, "Health.Status",
			      docker_enum_name(health_names, c->status->health));
	return j;
}

void docker_network_add_container(json_t *network, const Pb__Container *c,
				  const struct docker_json_context *json_context)
{
	sw_autojson json_t *endpoints = networks_json(c, json_context);
	sw_autofree char *name = container_name(c);
	const json_t *endpoint = json_object_get(endpoints, json_text_at_path(network, "Name"));
	json_t *address;

	if (endpoint == NULL || c->state != PB__CONTAINER_STATE__CONTAINER_RUNNING)
		return;
	address = is_set_at_path(endpoint, "IPAddress")
			  ? json_sprintf("%s/%lld", json_text_at_path(endpoint, "IPAddress"),
					 json_integer_value(json_at_path(endpoint, "IPPrefixLen")))
			  : json_string("");
	set_json_at_path(json_at_path(network, "Containers"),
			 container_id(c->assignment->task->id).text,
			 json_pack("{ssso}", "Name", name, "IPv4Address", address));
}
