/*
 * Converts services to and from Docker's JSON. Tasks are converted to JSON, but never back.
 *
 * Each row of a map_row table pairs a path in Docker's JSON with a field of our protobuf message.
 * "Write" means converting to JSON, and "read" means converting from JSON. A row whose path is NULL
 * names a field that is either omitted or handled by the table's hook functions. See map.h.
 */
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/map/map.h"
#include "cli/map/secret_env.h"
#include "cli/map/written.h"
#include "cli/output/output.h"
#include "proto/condition/task.h"
#include "proto/container.h"
#include "proto/enum_names.h"
#include "proto/msg.h"
#include "proto/replacement.h"

/* ---- the spec ---- */

const char *const docker_protocol_names[] = {"tcp", "udp", "sctp", NULL};

static const struct map_row port_rows[] = {
	{"Name", "name"},
	{"Protocol", "protocol", .enum_names = docker_protocol_names},
	{"TargetPort", "target"},
	{"PublishedPort", "published"},
	{"PublishMode", "mode", MAP_ENUM_NAMES("ingress", "host")},
	{0},
};
const struct map port_map = {port_rows};

static const struct map_row update_config_rows[] = {
	{"Parallelism", "parallelism", MAP_ALWAYS_WRITE},
	{"Delay", "delay_ms"},
	{"FailureAction", "failure_action", MAP_ENUM_NAMES("pause", "continue", "rollback")},
	{"Monitor", "monitor_ms", MAP_IGNORE_NONPOSITIVE},
	{"MaxFailureRatio", "max_failure_ratio", MAP_ALWAYS_WRITE},
	{"Order", "order", MAP_ENUM_NAMES("stop-first", "start-first")},
	{0},
};
static const struct map update_config_map = {update_config_rows};

static const struct map_row global_mode_rows[] = {
	{NULL, "mode"},
	{0},
};
static const struct map global_mode_map = {global_mode_rows};
static const struct map_row replicated_rows[] = {
	{"Replicas", "replicas", MAP_ALWAYS_WRITE},
	{0},
};
static const struct map replicated_map = {replicated_rows};
static const struct map_row replicated_job_rows[] = {
	{"MaxConcurrent", "max_concurrent"},
	{"TotalCompletions", "replicas", MAP_ALWAYS_WRITE},
	{0},
};
static const struct map replicated_job_map = {replicated_job_rows};

/* Indexed by ServiceMode. */
static const struct {
	const char *json_path;
	const struct map *map;
} modes[] = {
	{"Mode.Replicated", &replicated_map},
	{"Mode.Global", &global_mode_map},
	{"Mode.ReplicatedJob", &replicated_job_map},
	{"Mode.GlobalJob", &global_mode_map},
};

/*
 * Writes the service's mode. For --format templates (json_context->include_unset), a global mode is
 * written as the string "{}", because {{if}} would treat an empty object as false.
 */
static void write_service_mode(json_t *j, const void *message,
			       const struct docker_json_context *json_context)
{
	const Pb__ServiceSpec *s = message;

	for (size_t i = 0; i < SW_COUNT(modes); i++) {
		if (i != s->mode)
			write_null_or_omit(j, modes[i].json_path, json_context);
		else if (json_context->include_unset && modes[i].map == &global_mode_map)
			set_json_text_at_path(j, modes[i].json_path, "{}");
		else
			set_json_at_path(
				j, modes[i].json_path,
				map_to_json(modes[i].map, s, &(struct docker_json_context){0}));
	}
	if (s->mode == PB__SERVICE_MODE__REPLICATED_JOB && s->max_concurrent == 0)
		set_json_at_path(j, "Mode.ReplicatedJob.MaxConcurrent",
				 json_integer((json_int_t)s->replicas));
}

/* Docker's names for the zeros would be wrong here, and a client would send them back as its choice. */
static void hide_omitted_keys(json_t *j, const Pb__UpdateConfig *c)
{
	if (update_omits_order(c))
		json_object_del(j, "Order");
	if (update_omits_failure_action(c))
		json_object_del(j, "FailureAction");
}

static void write_spec(json_t *j, const void *message,
		       const struct docker_json_context *json_context)
{
	const Pb__ServiceSpec *spec = message;

	write_service_mode(j, spec, json_context);
	hide_omitted_keys(json_object_get(j, "UpdateConfig"), spec->update);
	hide_omitted_keys(json_object_get(j, "RollbackConfig"), spec->rollback);
	written_restore_values(j, spec->written);
}

static int read_mode_and_check_image(const json_t *j, void *message, struct sw_error *err)
{
	Pb__ServiceSpec *s = message;
	unsigned n_modes = 0;

	s->replicas = 1;
	for (size_t i = 0; i < SW_COUNT(modes); i++) {
		const json_t *mode = json_at_path(j, modes[i].json_path);

		if (mode == NULL)
			continue;
		if (n_modes++ > 0)
			return sw_fail(err, SW_EINVAL, "must specify only one service mode");
		s->mode = (Pb__ServiceMode)i;
		s->replicas = modes[i].map != &global_mode_map ? 1 : 0;
		s->max_concurrent = modes[i].map == &replicated_job_map ? 1 : 0;
		if (map_from_json(modes[i].map, mode, s, err) != 0)
			return sw_wrap(err, "%s", modes[i].json_path);
		if (modes[i].map == &replicated_job_map &&
		    json_at_path(mode, "TotalCompletions") == NULL)
			s->replicas = s->max_concurrent;
	}
	if (s->task == NULL || s->task->container == NULL || *s->task->container->image == 0)
		return sw_fail(err, SW_EINVAL,
			       "TaskTemplate.ContainerSpec: image reference must be provided");
	return check_type_at_path(j, "Mode", JSON_OBJECT, err);
}

static const struct map_row spec_rows[] = {
	{"Name", "name"},
	{"Labels", "labels", MAP_ALWAYS_WRITE},
	{"TaskTemplate", "task", .map = &task_spec_map},
	{NULL, "mode"},
	{NULL, "replicas"},
	{NULL, "max_concurrent"},
	{NULL, "written"},
	{"UpdateConfig", "update", MAP_KEEP_EMPTY, &update_config_map},
	{"RollbackConfig", "rollback", MAP_KEEP_EMPTY, &update_config_map},
	{"EndpointSpec.Mode", "endpoint_mode", MAP_ENUM_NAMES("vip", "dnsrr")},
	{"EndpointSpec.Ports", "ports", .map = &port_map},
	{0},
};
const struct map service_spec_map = {spec_rows, write_spec, read_mode_and_check_image};

/*
 * Rewrites the request's list of networks in the form that our responses use: inside TaskTemplate,
 * and with IDs instead of names. Otherwise an unchanged list would look like a change.
 */
static void normalize_networks(json_t *j, const struct docker_json_context *json_context)
{
	json_t *task = json_at_path(j, "TaskTemplate"), *list;

	if (!is_set_at_path(task, "Networks") &&
	    is_set_at_path(j, "Networks")) /* API 1.43 or older */
		json_object_set(task, "Networks", json_at_path(j, "Networks"));
	list = json_at_path(task, "Networks");
	for (size_t i = 0; i < json_array_size(list); i++) {
		json_t *attachment = json_array_get(list, i);

		for (size_t k = 0; k < json_context->networks.n_items; k++) {
			const Pb__Network *n = (const Pb__Network *)json_context->networks.items[k];

			if (sw_streq(n->spec->name, json_text_at_path(attachment, "Target")))
				set_json_text_at_path(attachment, "Target",
						      sw_id_format(n->id).text);
		}
	}
}

/*
 * If the client's request omits UpdateConfig or RollbackConfig, that section should return to its
 * defaults. However, merging the request with the stored spec only zeroes the fields that Docker
 * knows. The section remains if it has other fields, such as our progress deadline. This function
 * sets its parallelism back to 1, because 0 would mean "all tasks at once".
 */
static void restore_default_parallelism(const json_t *j, const char *path, Pb__UpdateConfig *merged)
{
	if (merged != NULL && json_at_path(j, path) == NULL)
		merged->parallelism = 1;
}

static void note_omitted_keys(const json_t *j, Pb__UpdateConfig *merged)
{
	if (merged == NULL)
		return;
	merged->omits_order = sw_is_empty(json_string_value(json_object_get(j, "Order")));
	merged->omits_failure_action =
		sw_is_empty(json_string_value(json_object_get(j, "FailureAction")));
}

static void keep_written_values(const json_t *request, Pb__ServiceSpec *spec)
{
	static const char *const paths[] = {
		"UpdateConfig.Delay",
		"UpdateConfig.Monitor",
		"RollbackConfig.Delay",
		"RollbackConfig.Monitor",
		"TaskTemplate.RestartPolicy.Delay",
		"TaskTemplate.RestartPolicy.Window",
		"TaskTemplate.ContainerSpec.StopGracePeriod",
		"TaskTemplate.ContainerSpec.Healthcheck.Interval",
		"TaskTemplate.ContainerSpec.Healthcheck.Timeout",
		"TaskTemplate.ContainerSpec.Healthcheck.StartPeriod",
		"TaskTemplate.ContainerSpec.Healthcheck.StartInterval",
		"TaskTemplate.ContainerSpec.Privileges.SELinuxContext.Disable",
		NULL,
	};

	msg_set_str(&spec->written, "");
	sw_autojson json_t *shown =
		map_to_json(&service_spec_map, spec, &(struct docker_json_context){0});
	sw_autofree char *written = written_values_from_request(request, shown, paths, "");

	msg_set_str(&spec->written, written);
}

int docker_parse_service(const json_t *body, const Pb__ServiceSpec *stored,
			 const struct docker_json_context *json_context, Pb__ServiceSpec **ret,
			 struct sw_error *err)
{
	sw_autojson json_t *j = json_deep_copy(body);

	normalize_networks(j, json_context);
	if (stored == NULL) {
		*ret = msg_new(&pb__service_spec__descriptor);
		if (map_from_json(&service_spec_map, j, *ret, err) != 0)
			return err->code;
	} else {
		sw_automsg Pb__ServiceSpec *known_to_docker = spec_without_secret_env(stored);

		if (map_merge_from_json(&service_spec_map, j, known_to_docker, ret, err) != 0)
			return err->code;
		restore_default_parallelism(j, "UpdateConfig", (*ret)->update);
		restore_default_parallelism(j, "RollbackConfig", (*ret)->rollback);
	}
	/* Any other service has Docker's defaults, and shows them as Docker does. */
	if (stored != NULL && spec_has_safe_defaults(stored)) {
		note_omitted_keys(json_object_get(j, "UpdateConfig"), (*ret)->update);
		note_omitted_keys(json_object_get(j, "RollbackConfig"), (*ret)->rollback);
	}
	if (read_secret_env(j, stored, *ret, err) != 0)
		return err->code;
	keep_written_values(j, *ret);
	return 0;
}

/*
 * Clients send the result back in their next update, so only defaults are inserted that change
 * nothing then. Any in TaskTemplate would replace the tasks.
 */
void docker_service_insert_defaults(json_t *service, const Pb__ServiceSpec *spec)
{
	Pb__UpdateConfig defaults = PB__UPDATE_CONFIG__INIT;

	defaults.parallelism = 1;
	sw_autojson json_t *config =
		map_to_json(&update_config_map, &defaults, &(struct docker_json_context){0});

	if (spec_has_safe_defaults(spec))
		hide_omitted_keys(config, NULL);
	if (spec->update == NULL)
		set_json_at_path(service, "Spec.UpdateConfig", json_incref(config));
	if (spec->rollback == NULL)
		set_json_at_path(service, "Spec.RollbackConfig", json_incref(config));
}

/* ---- the service ---- */

/*
 * Returns the attachment's network, or NULL if the attachment has no address yet. Such attachments
 * must be omitted, because one unparsable address makes clients reject the whole response.
 */
static const Pb__Network *network_if_allocated(const Pb__TaskNetwork *attachment,
					       const struct docker_json_context *json_context)
{
	const Pb__Network *n = cli_find_by_id(&json_context->networks, attachment->network_id);

	return n != NULL && n->prefix_len != 0 && attachment->address != 0 ? n : NULL;
}

static void write_job_status(json_t *j, const Pb__Service *s)
{
	const Pb__JobRun *last_run = s->job != NULL && s->job->n_history > 0
					     ? s->job->history[s->job->n_history - 1]
					     : NULL;
	/*
	 * JobIteration is the number of the job's latest run. A client reads this number once, and
	 * then waits for that run to finish. The number must therefore include a run that has been
	 * requested but has not yet begun.
	 */
	bool has_pending_run = s->spec->schedule == NULL &&
			       (last_run == NULL || last_run->revision_id != s->revision_id);

	set_json_at_path(
		j, "JobStatus.JobIteration.Index",
		json_integer((json_int_t)(s->job != NULL ? s->job->runs : 0) + has_pending_run));
	set_json_at_path(j, "JobStatus.LastExecution",
			 time_to_json(last_run != NULL ? last_run->started_ms : 0));
}

static void write_service(json_t *j, const void *message,
			  const struct docker_json_context *json_context)
{
	const Pb__Service *s = message;
	json_t *vips = json_array();

	for (size_t i = 0; i < s->n_vips; i++) {
		const Pb__Network *n = network_if_allocated(s->vips[i], json_context);

		if (n != NULL)
			json_array_append_new(
				vips,
				json_pack("{ssso}", "NetworkID", sw_id_format(n->id).text, "Addr",
					  address_to_json(s->vips[i]->address, n->prefix_len)));
	}
	set_json_at_path(j, "Endpoint.Spec", json_incref(json_at_path(j, "Spec.EndpointSpec")));
	set_json_at_path(j, "Endpoint.VirtualIPs", vips);
	if (s->spec->mode == PB__SERVICE_MODE__REPLICATED_JOB ||
	    s->spec->mode == PB__SERVICE_MODE__GLOBAL_JOB)
		write_job_status(j, s);
	else
		write_null_or_omit(j, "JobStatus", json_context);
}

static const struct map_row update_status_rows[] = {
	{"State", "state", .enum_names = docker_update_state_names},
	{"StartedAt", "started_ms"},
	{"CompletedAt", "completed_ms"},
	{"Message", "message"},
	{0},
};
static const struct map update_status_map = {update_status_rows};

static const struct map_row service_rows[] = {
	MAP_COMMON_ROWS,
	{"Spec", "spec", .map = &service_spec_map},
	{"PreviousSpec", "prev_spec", .map = &service_spec_map},
	{"Endpoint.Ports", "ports", .map = &port_map},
	{NULL, "vips"},
	{NULL, "rolled_back_spec"},
	{NULL, "spec_version"},
	{"UpdateStatus", "update", .map = &update_status_map},
	{0},
};
static const struct map service_map = {service_rows, write_service};

json_t *docker_service_json(const Pb__Service *s, const struct docker_json_context *json_context)
{
	Pb__Service shown = *s;

	shown.prev_spec = s->prev_spec ?: s->rolled_back_spec;
	return map_to_json(&service_map, &shown, json_context);
}

/* ---- tasks ---- */

static void write_status(json_t *j, const Pb__Task *t,
			 const struct docker_json_context *json_context)
{
	/*
	 * Reverse proxies send requests to any task that is "running", so a task whose container is
	 * down and awaiting a restart is reported as "starting".
	 */
	const char *state =
		task_is_out_of_service(t) ? "starting" : task_state_info(t->state)->name;

	if (task_is_stopped(t)) /* Docker has no such state */
		state = "shutdown";
	/*
	 * Only real problems go in Status.Err, because Docker's CLI shows that field instead of the
	 * progress bar.
	 */
	bool has_error = task_state_info(t->state)->failed ||
			 (task_is_out_of_service(t) && !task_is_stopped(t)) ||
			 t->state == PB__TASK_STATE__TASK_PENDING;

	set_json_at_path(j, "Status.Timestamp",
			 time_to_json(t->state_ms != 0 ? t->state_ms : t->created_ms));
	set_json_text_at_path(j, "Status.State", state);
	set_json_text_at_path(j, "Status.Message",
			      *t->message != 0 && !has_error ? t->message
			      : sw_streq(state, "running")   ? "started"
							     : state);
	if (json_context->include_unset || (has_error && *t->message != 0))
		set_json_text_at_path(j, "Status.Err", has_error ? t->message : "");
	if (t->node_id != 0)
		set_json_at_path(j, "Status.ContainerStatus",
				 json_pack("{sssIsi}", "ContainerID", container_id_of(t).text,
					   "PID", (json_int_t)t->pid, "ExitCode", t->exit_code));
	else
		write_null_or_omit(j, "Status.ContainerStatus", json_context);
}

static json_t *host_ports_json(const Pb__Task *t, const Pb__Revision *revision,
			       const struct docker_json_context *json_context)
{
	json_t *list = json_array();

	for (size_t i = 0;
	     revision != NULL && i < revision->n_ports && t->state == PB__TASK_STATE__TASK_RUNNING;
	     i++) {
		Pb__PortConfig port = *revision->ports[i];

		port.published = task_host_port(t, &port, i);
		if (port.mode == PB__PUBLISH_MODE__PUBLISH_HOST)
			json_array_append_new(list, map_to_json(&port_map, &port, json_context));
	}
	return list;
}

/* In a task, a network has swarm mode's own form, which differs from that of /networks. */
static json_t *attached_network_json(const Pb__Network *n)
{
	const char *driver = *n->spec->driver != 0 ? n->spec->driver : "overlay";
	json_t *j = json_pack("{sss{sI}soso}", "ID", sw_id_format(n->id).text, "Version", "Index",
			      (json_int_t)n->version, "CreatedAt", time_to_json(n->created_ms),
			      "UpdatedAt", time_to_json(n->updated_ms));

	set_json_text_at_path(j, "Spec.Name", n->spec->name);
	set_json_at_path(j, "Spec.Labels", cli_labels_to_json(n->spec->labels, n->spec->n_labels));
	set_json_text_at_path(j, "Spec.DriverConfiguration.Name", driver);
	set_json_text_at_path(j, "Spec.Scope", "swarm");
	set_json_text_at_path(j, "DriverState.Name", driver);
	set_json_text_at_path(j, "IPAMOptions.Driver.Name", "default");
	set_json_at_path(j, "IPAMOptions.Configs",
			 json_pack("[{soso}]", "Subnet", address_to_json(n->subnet, n->prefix_len),
				   "Gateway", address_to_json(n->gateway, 0)));
	return j;
}

static json_t *attachments_json(const Pb__Task *t, const struct docker_json_context *json_context)
{
	json_t *list = json_array();

	for (size_t i = 0; i < t->n_networks; i++) {
		const Pb__Network *n = network_if_allocated(t->networks[i], json_context);

		if (n != NULL)
			json_array_append_new(
				list,
				json_pack("{sos[o]}", "Network", attached_network_json(n),
					  "Addresses",
					  address_to_json(t->networks[i]->address, n->prefix_len)));
	}
	return list;
}

static void write_task(json_t *j, const void *message,
		       const struct docker_json_context *json_context)
{
	const Pb__Task *t = message;
	const Pb__Revision *revision = cli_find_by_id(&json_context->revisions, t->revision_id);

	set_json_at_path(j, "Labels", json_object());
	set_json_at_path(j, "Spec",
			 revision != NULL && revision->task != NULL
				 ? map_to_json(&task_spec_map, revision->task, json_context)
				 : json_pack("{s{}}", "ContainerSpec"));
	if (t->job_run != 0 && t->slot != 0) /* Docker numbers a job's slots from 0 */
		set_json_at_path(j, "Slot", json_integer(t->slot - 1));
	write_status(j, t, json_context);
	set_json_at_path(j, "Status.PortStatus.Ports", host_ports_json(t, revision, json_context));
	set_json_text_at_path(j, "DesiredState", task_state_info(t->desired)->name);
	set_json_at_path(j, "NetworksAttachments", attachments_json(t, json_context));
	set_json_at_path(j, "Volumes", json_null()); /* those of CSI drivers */
}

static const struct map_row task_rows[] = {
	MAP_COMMON_ROWS,
	{"ServiceID", "service_id"},
	{"Slot", "slot"},
	{"NodeID", "node_id"},
	{"GenericResources", "generic_resources", .map = &generic_resource_map},
	{"JobIteration.Index", "job_run"},
	{NULL, "desired"},
	{NULL, "state"},
	{NULL, "state_ms"},
	{NULL, "message"},
	{NULL, "exit_code"},
	{NULL, "pid"},
	{NULL, "networks"},
	{NULL, "host_ports"},
	{0},
};
static const struct map task_map = {task_rows, write_task};

json_t *docker_task_json(const Pb__Task *t, const struct docker_json_context *json_context)
{
	return map_to_json(&task_map, t, json_context);
}
