/*
 * Builds the JSON for a task's container: the complete object that `docker inspect` shows, and the
 * summary that `docker ps` shows. The *_at_path functions (map.h) get and set JSON values, and
 * map_to_json converts a protobuf message to JSON.
 */
#include "proto/container.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/map/container_options.h"
#include "cli/map/container_parts.h"
#include "cli/map/written.h"
#include "cli/output/human.h"
#include "cli/output/output.h"
#include "proto/condition/texts.h"
#include "proto/container/compose_container.h"
#include "proto/container/container_options.h"
#include "proto/container/restart_label.h"
#include "proto/enum_names.h"
#include "proto/grant.h"
#include "proto/image_name.h"
#include "proto/monitor/log_driver.h"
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

static void write_config_of_project(json_t *config, const Pb__Container *c)
{
	const Pb__ContainerSpec *spec = c->revision->task->container;

	if (*c->image_id != 0)
		json_object_set_new(json_object_get(config, "Labels"), "com.docker.compose.image",
				    json_string(c->image_id));
	if (spec->_stop_grace_case == PB__CONTAINER_SPEC___STOP_GRACE_STOP_GRACE_MS)
		json_object_set_new(config, "StopTimeout",
				    json_integer((json_int_t)(spec->stop_grace_ms / 1000)));
}

static void write_config(json_t *j, const Pb__Container *c, const json_t *image)
{
	const Pb__TaskSpec *spec = c->revision->task;
	bool is_plain = spec->standalone != NULL, is_compose = is_compose_container(c->assignment);
	/* `scratch_spec` exists only to own the list of labels and free it on return. */
	sw_automsg Pb__ContainerSpec *scratch_spec = msg_new(&pb__container_spec__descriptor);
	json_t *config = map_to_json(&container_config_map, spec->container,
				     &(struct docker_json_context){0});

	set_json_at_path(j, "HostConfig", json_incref(json_at_path(config, "HostConfig")));
	json_object_del(config, "HostConfig");
	container_add_labels(c, &scratch_spec->labels, &scratch_spec->n_labels);
	set_json_at_path(config, "Labels",
			 cli_labels_to_json(scratch_spec->labels, scratch_spec->n_labels));
	set_json_text_at_path(config, "Image", container_shown_image(c));
	if (*spec->container->hostname == 0)
		set_json_at_path(
			config, "Hostname",
			json_sprintf("%.12s",
				     c->hostname_is_id
					     ? container_id(c->status->named_after_id
								    ?: c->assignment->task->id)
						       .text
					     : sw_id_format(c->assignment->task->id).text));
	set_json_at_path(config, "AttachStdin",
			 json_boolean(is_plain && spec->container->stdin_open));
	set_json_at_path(config, "AttachStdout", json_boolean(is_plain || is_compose));
	set_json_at_path(config, "AttachStderr", json_boolean(is_plain || is_compose));
	set_json_at_path(config, "StdinOnce",
			 json_boolean(spec->standalone != NULL && spec->standalone->stdin_once));
	set_json_at_path(config, "ExposedPorts", json_object());
	set_json_at_path(config, "Volumes", json_null());
	inherit_image_config(config, spec->container, json_at_path(image, "Config"));
	inherit_image_labels(json_at_path(config, "Labels"), c,
			     json_at_path(image, "Config.Labels"));
	if (is_compose)
		write_config_of_project(config, c);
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

/* Compose writes "CAP_" before the name of each capability. */
static void prefix_capabilities(json_t *names)
{
	for (size_t i = 0; i < json_array_size(names); i++) {
		const char *name = json_string_value(json_array_get(names, i));

		if (!sw_streq(name, "ALL") && sw_skip_prefix(name, "CAP_") == NULL)
			json_array_set_new(names, i, json_sprintf("CAP_%s", name));
	}
}

static const char *policy_name(const Pb__RestartPolicy *restart, const Pb__TaskAssignment *a)
{
	static const char *const names[] = {"always", "on-failure", "no", NULL};

	if (restart == NULL)
		return "no";
	/* The label is the service's, but a one-off or an outdated task may have another policy. */
	if (restart->condition == PB__RESTART_CONDITION__RESTART_ANY && restart_label_is_set(a))
		return RESTART_UNLESS_STOPPED;
	return docker_enum_name(names, restart->condition);
}

static void write_host_config(json_t *host_config, const Pb__Container *c)
{
	static const Pb__Resources unlimited = PB__RESOURCES__INIT;
	const Pb__TaskSpec *spec = c->revision->task;
	/* In swarm mode, the policy and the networks belong to the service. */
	const Pb__RestartPolicy *restart = is_swarm_mode_task(c) ? NULL : spec->restart;
	bool names_network = spec->n_networks > 0 && !is_swarm_mode_task(c);

	json_object_update_new(host_config,
			       map_to_json(&container_limits_map, spec->limits ?: &unlimited,
					   &(struct docker_json_context){0}));
	set_json_text_at_path(host_config, "NetworkMode",
			      *spec->network_mode != 0 ? spec->network_mode
			      : names_network          ? spec->networks[0]->name
						       : "bridge");
	set_json_text_at_path(host_config, "RestartPolicy.Name",
			      policy_name(restart, c->assignment));
	set_json_at_path(host_config, "RestartPolicy.MaximumRetryCount",
			 json_integer(restart != NULL ? (json_int_t)restart->max_attempts : 0));
	if (is_compose_container(c->assignment)) {
		prefix_capabilities(json_object_get(host_config, "CapAdd"));
		prefix_capabilities(json_object_get(host_config, "CapDrop"));
	}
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
	/* An exit code is no error. If a failed check has ended the program, the message says so. */
	bool has_only_exited = c->started_ms != 0 && c->status->exit_code > 0 &&
			       c->status->health != PB__TASK_HEALTH__HEALTH_UNHEALTHY;

	if (task_state_info(c->status->state)->failed)
		return has_only_exited ? "" : c->status->message;
	return *c->start_error != 0 ? c->start_error : status_unapplied_options(c->status) ?: "";
}

/* As in Docker, a container with a check is unhealthy from its exit to its next start. */
static Pb__TaskHealth shown_health(const Pb__Container *c)
{
	bool is_checked = c->n_probes > 0 || c->status->health != PB__TASK_HEALTH__HEALTH_NONE;

	if (is_checked && c->state == PB__CONTAINER_STATE__CONTAINER_EXITED)
		return PB__TASK_HEALTH__HEALTH_UNHEALTHY;
	return c->status->health;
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
	if (shown_health(c) != PB__TASK_HEALTH__HEALTH_NONE)
		set_json_at_path(j, "Health",
				 json_pack("{sssIso}", "Status",
					   docker_enum_name(health_names, shown_health(c)),
					   "FailingStreak", (json_int_t)c->failing_streak, "Log",
					   health_log_json(c)));
	else
		write_null_or_omit(j, "Health", json_context);
	return j;
}

/* Leaves out the defaults, which a list does not need. */
static json_t *describe_container(const Pb__Container *c, const json_t *image,
				  const struct docker_json_context *json_context)
{
	sw_autofree char *name = container_name(c);
	json_t *j = json_object();

	set_json_text_at_path(j, "Id", container_id_of(c->assignment->task).text);
	set_json_at_path(j, "Name", json_sprintf("/%s", name));
	set_json_at_path(j, "Created", time_to_json(container_created_ms(c->assignment->task)));
	set_json_at_path(j, "State", state_json(c, json_context));
	set_json_text_at_path(j, "Image", c->image_id);
	set_json_at_path(j, "RestartCount", json_integer(c->status->restarts));
	set_json_text_at_path(j, "Driver", "overlay2");
	set_json_text_at_path(j, "Platform", "linux");
	set_json_text_at_path(j, "LogPath", ""); /* our log files are not in Docker's format */
	write_config(j, c, image);
	write_path_and_args(j);
	write_host_config(json_at_path(j, "HostConfig"), c);
	write_host_options(json_at_path(j, "HostConfig"), c->revision->task->container,
			   c->assignment->task);
	if (c->revision->task->standalone != NULL)
		written_restore(j, c->revision->task->standalone->written);
	if (sw_streq(json_text_at_path(j, "HostConfig.NetworkMode"), "default"))
		set_json_text_at_path(j, "HostConfig.NetworkMode", "bridge");
	write_container_mounts(j, c);
	write_container_networks(j, c, json_context);
	return j;
}

json_t *docker_container_json(const Pb__Container *c, const json_t *image,
			      const struct docker_json_context *json_context)
{
	json_t *j = describe_container(c, image, json_context);

	write_container_defaults(j, c);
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
		{"HostConfig.Annotations", "HostConfig.Annotations"},
		{"NetworkSettings.Networks", "NetworkSettings.Networks"},
	};
	sw_autojson json_t *full_json = describe_container(c, image, json_context);
	json_t *j = json_object(), *endpoint;
	const char *network;

	json_object_foreach (json_at_path(full_json, "NetworkSettings.Networks"), network, endpoint)
		json_object_update_new(endpoint, json_pack("{snsn}", "Aliases", "DNSNames"));
	for (size_t i = 0; i < SW_COUNT(copied_fields); i++)
		set_json_at_path(j, copied_fields[i][0],
				 json_incref(json_at_path(full_json, copied_fields[i][1])));
	set_json_at_path(j, "Names", json_pack("[s]", json_text_at_path(full_json, "Name")));
	set_json_at_path(j, "Command", command_text(full_json));
	set_json_at_path(j, "Created",
			 json_integer(container_created_ms(c->assignment->task) / 1000));
	set_json_at_path(j, "Ports",
			 port_summaries_json(json_at_path(full_json, "NetworkSettings.Ports")));
	set_json_at_path(j, "Status", status_text(c, now_ms));
	set_json_text_at_path(j, "Health.Status", docker_enum_name(health_names, shown_health(c)));
	return j;
}
