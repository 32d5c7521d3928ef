/* Plans the move of a stack of Docker's swarm mode, from its services and their running tasks. */
#include "cli/adopt/internal.h"

#include "cli/adopt/compare.h"
#include "cli/adopt/stack_file.h"
#include "cli/compose/compose.h"
#include "proto/node/pin.h"

/* Where a service of Docker's runs. */
struct whereabouts {
	const struct host *host; /* of its first running task, or NULL */
	const json_t *container;
	size_t n_running;
	bool is_on_several_hosts;
};

static struct whereabouts locate(const struct survey *s, const json_t *service)
{
	struct whereabouts w = {0};

	for (const struct host *h = s->hosts; h < s->hosts + s->n_hosts; h++)
		for (size_t i = 0; i < json_array_size(h->containers); i++) {
			const json_t *c = json_array_get(h->containers, i);

			if (!container_is_active(c) ||
			    !sw_streq(docker_label(c, "Labels", SERVICE_LABEL),
				      docker_text(service, "ID")))
				continue;
			w.is_on_several_hosts |= w.host != NULL && w.host != h;
			if (w.n_running++ == 0) {
				w.host = h;
				w.container = c;
			}
		}
	return w;
}

/* Returns the object or array at `key`, which is made if need be. */
static json_t *need(json_t *parent, const char *key, json_t *(*make)(void))
{
	if (docker_at(parent, key) == NULL)
		json_object_set_new(parent, key, make());
	return json_object_get(parent, key);
}

/* ---- refusals ---- */

static int check_nodes(struct plan *p, bool uses_roles, struct sw_error *err)
{
	for (size_t i = 0; i < json_array_size(p->host->nodes); i++) {
		const json_t *node = json_array_get(p->host->nodes, i);
		const struct host *h = survey_find_swarm_node(p->survey, docker_text(node, "ID"));
		bool is_manager = sw_streq(docker_text(node, "Spec.Role"), "manager");

		if (h == NULL || p->record->n_hosts == p->survey->n_hosts)
			return sw_fail(err, SW_EPRECOND,
				       "Docker's node %s is not in this cluster, or does not "
				       "answer: add it, or remove it from Docker's swarm",
				       docker_text(node, "Description.Hostname"));
		if (uses_roles && is_manager != (h->node->spec->role == PB__NODE_ROLE__MANAGER))
			return sw_fail(err, SW_EPRECOND,
				       "it has a constraint on node.role, but %s is a %s only in "
				       "Docker: run \"swarmctl node %s %s\"",
				       h->name, is_manager ? "manager" : "worker",
				       is_manager ? "promote" : "demote", h->name);
		p->record->hosts[p->record->n_hosts++] = h->node->id;
	}
	return 0;
}

/* Only a running task tells where a service's data is. */
static int check_is_steady(const json_t *service, const struct whereabouts *w, struct sw_error *err)
{
	const char *update = docker_text(service, "UpdateStatus.State"),
		   *name = docker_text(service, "Spec.Name");
	json_int_t n_desired = json_integer_value(docker_at(service, "ServiceStatus.DesiredTasks"));
	bool is_job = docker_at(service, "Spec.Mode.ReplicatedJob") != NULL ||
		      docker_at(service, "Spec.Mode.GlobalJob") != NULL;

	if (*docker_label(service, "Spec.Labels", "swarm.adopted") != 0)
		return sw_fail(
			err, SW_EPRECOND,
			"%s was stopped in Docker by a move that this cluster has no record of",
			name);
	if (!is_job && ((json_int_t)w->n_running != n_desired || sw_streq(update, "updating") ||
			sw_streq(update, "rollback_started")))
		return sw_fail(err, SW_EPRECOND,
			       "%s is being updated, or runs %zu of its %lld tasks: wait for it, "
			       "or repair it",
			       name, w->n_running, (long long)n_desired);
	return 0;
}

/* ---- before the file is written ---- */

/* Clients know the ports that Docker has chosen. */
static void keep_chosen_ports(json_t *service)
{
	json_t *ports = docker_at(service, "Endpoint.Ports");

	if (json_array_size(ports) > 0)
		json_object_set(docker_at(service, "Spec.EndpointSpec"), "Ports", ports);
}

/* Docker gives each task new anonymous volumes. Those of a single task are kept by naming them. */
static int name_anonymous_volumes(struct plan *p, json_t *spec, const struct whereabouts *w,
				  struct sw_error *err)
{
	const json_t *mounted = docker_at(w->container, "Mounts"),
		     *limit = docker_at(
			     p->host->info,
			     "Swarm.Cluster.Spec.Orchestration.TaskHistoryRetentionLimit");

	for (size_t i = 0; i < json_array_size(mounted); i++) {
		const char *name = docker_text(json_array_get(mounted, i), "Name"),
			   *target = docker_text(json_array_get(mounted, i), "Destination");
		json_t *mount = docker_find(docker_at(spec, "TaskTemplate.ContainerSpec.Mounts"),
					    "Target", target);

		if (!volume_is_anonymous(name) || *docker_text(mount, "Source") != 0)
			continue;
		if (w->n_running > 1 || docker_at(spec, "Mode.Replicated") == NULL) {
			plan_note(
				p,
				"%s gets new anonymous volumes at %s, as at each update in Docker",
				docker_text(spec, "Name"), target);
			continue;
		}
		if (json_integer_value(limit) == 0 || json_integer_value(limit) == 1)
			return sw_fail(
				err, SW_EPRECOND,
				"Docker would delete the anonymous volume of %s along with its "
				"task: run \"docker swarm update --task-history-limit 5\"",
				docker_text(spec, "Name"));
		if (mount == NULL) {
			json_t *mounts = need(docker_at(spec, "TaskTemplate.ContainerSpec"),
					      "Mounts", json_array);

			json_array_append_new(
				mounts, json_pack("{ssss}", "Type", "volume", "Target", target));
			mount = docker_find(mounts, "Target", target);
		}
		json_object_set_new(mount, "Source", json_string(name));
		plan_note(p,
			  "the anonymous volume of %s at %s has a name in %s.yml: a file without "
			  "that mount starts it empty",
			  docker_text(spec, "Name"), target, p->name);
	}
	return 0;
}

static int read_file(void *arg, const char *path, size_t max_bytes, char **ret, size_t *ret_len,
		     struct sw_error *err)
{
	const struct plan *p = arg;

	if (!sw_ends_with(path, ".yml") || strlen(p->file) > max_bytes)
		return sw_fail(err, SW_ENOTFOUND, "there is no file %s", path);
	*ret = sw_strdup(p->file);
	*ret_len = strlen(p->file);
	return 0;
}

static const char *no_variables(void *arg, const char *name)
{
	(void)arg;
	(void)name;
	return NULL;
}

/* Docker's list lacks the IDs under which its swarm knows the networks `host` and `bridge`. */
static int complete_networks(const struct plan *p, const json_t *services, json_t *networks,
			     struct sw_error *err)
{
	for (size_t i = 0; i < json_array_size(services); i++) {
		const json_t *used =
			docker_at(json_array_get(services, i), "Spec.TaskTemplate.Networks");

		for (size_t k = 0; k < json_array_size(used); k++) {
			const char *id = docker_text(json_array_get(used, k), "Target");
			json_t *network;

			if (docker_find(networks, "Id", id) != NULL)
				continue;
			if (docker_get(p->survey->cli, p->host->node->id, &network, err,
				       "/networks/%s", id) != 0)
				return err->code;
			json_array_append_new(networks, network);
		}
	}
	return 0;
}

/* The file itself is deployed, so that it is known to say what runs. */
static int write_and_load(struct plan *p, const json_t *services, struct sw_error *err)
{
	sw_autojson json_t *networks = json_deep_copy(p->host->networks);
	const struct docker_stack stack = {p->name, services, networks, p->host->nodes};
	sw_autofree char *path = sw_asprintf("%s.yml", p->name);
	const struct compose_options o = {.files = (const char *[]){path},
					  .n_files = 1,
					  .name = p->name,
					  .working_dir = "/",
					  .getenv = no_variables,
					  .read = read_file,
					  .arg = p};
	sw_auto(compose_result) struct compose_result loaded = {0};

	if (complete_networks(p, services, networks, err) != 0 ||
	    stack_file_write(&stack, &p->file, err) != 0)
		return err->code;
	if (compose_load(&o, &loaded) != 0)
		return sw_fail(err, SW_EINVAL, "it can't run here: %.*s",
			       (int)strcspn(loaded.diagnostics, "\n"), loaded.diagnostics);
	if (strstr(p->file, "x-unset-in-docker") != NULL)
		plan_note(p, "a file can't unset an image's variable: see x-unset-in-docker in %s",
			  path);
	if (*loaded.diagnostics != 0)
		plan_note(p, "in %s:\n%.*s", path, (int)strlen(loaded.diagnostics) - 1,
			  loaded.diagnostics);
	p->record->spec = take_ptr(&loaded.spec);
	return 0;
}

/* ---- secrets and configs ---- */

/* Docker's API never gives a secret's content, but a running task has it in a tmpfs on its node. */
static int read_secret(const struct plan *p, const json_t *services, const char *name,
		       Pb__SecretSpec *spec, json_t **ret_object, struct sw_error *err)
{
	for (size_t i = 0; i < json_array_size(services); i++) {
		const json_t *service = json_array_get(services, i);
		const char *id = docker_text(
			docker_find(docker_at(service, "Spec.TaskTemplate.ContainerSpec.Secrets"),
				    "SecretName", name),
			"SecretID");
		const struct whereabouts w = locate(p->survey, service);
		sw_automsg Pb__NodeAdoptReply *reply = NULL;
		sw_autofree char *path = NULL;

		if (*id == 0 || w.host == NULL)
			continue;
		path = sw_asprintf("%s/containers/%s/mounts/secrets/%s",
				   docker_text(w.host->info, "DockerRootDir"),
				   docker_text(w.container, "Id"), id);
		if (node_act(p->survey->cli, w.host->node->id,
			     (Pb__AdoptRequest){.action = PB__ADOPT_ACTION__ADOPT_READ_FILE,
						.path = path},
			     &reply, err) != 0)
			return err->code;
		if (reply->content.len == 0)
			continue;
		spec->data = (ProtobufCBinaryData){
			reply->content.len, sw_memdup(reply->content.data, reply->content.len)};
		return docker_get(p->survey->cli, p->host->node->id, ret_object, err, "/secrets/%s",
				  id);
	}
	return sw_fail(err, SW_EPRECOND,
		       "secret %s can be read only from a running task: start a service that uses "
		       "it, or run \"swarmctl secret create %s FILE\"",
		       name, name);
}

static int read_config(const struct plan *p, const char *name, Pb__SecretSpec *spec,
		       json_t **ret_object, struct sw_error *err)
{
	if (docker_get(p->survey->cli, p->host->node->id, ret_object, err, "/configs/%s", name) !=
	    0)
		return err->code;
	spec->data.data = sw_unbase64(docker_text(*ret_object, "Spec.Data"), &spec->data.len);
	if (spec->data.data == NULL || spec->data.len == 0)
		return sw_fail(err, SW_EPRECOND, "Docker does not give the content of config %s",
			       name);
	msg_set_str(&spec->template_driver, docker_text(*ret_object, "Spec.Templating.Name"));
	return 0;
}

/* Pb__SecretSpec and Pb__ConfigSpec have the same layout. */
static int add_file(struct plan *p, const json_t *services, bool is_secret, const char *name,
		    struct sw_error *err)
{
	Pb__SecretSpec *spec =
		msg_new(is_secret ? &pb__secret_spec__descriptor : &pb__config_spec__descriptor);
	Pb__StackSpec *stack = p->record->spec;
	sw_autojson json_t *object = NULL;
	const json_t *value;
	const char *key;

	msg_set_str(&spec->name, name);
	if (is_secret)
		msg_add(&stack->secrets, &stack->n_secrets, spec);
	else
		msg_add(&stack->configs, &stack->n_configs, spec);
	if ((is_secret ? read_secret(p, services, name, spec, &object, err)
		       : read_config(p, name, spec, &object, err)) != 0)
		return err->code;
	if (is_secret && *docker_text(object, "Spec.Templating.Name") != 0)
		plan_note(p,
			  "secret %s is a template: every task gets it as one of Docker's tasks "
			  "had it",
			  name);
	json_object_foreach (docker_at(object, "Spec.Labels"), key, value)
		if (!sw_streq(key, STACK_LABEL))
			msg_kv_set(&spec->labels, &spec->n_labels, key,
				   json_string_value(value) ?: "");
	if (!sw_streq(docker_label(object, "Spec.Labels", STACK_LABEL), p->name))
		p->outside = sw_strv_add(p->outside, name);
	return 0;
}

static int add_files(struct plan *p, const json_t *services, Pb__Kind kind, char **names,
		     size_t *n_names, struct sw_error *err)
{
	bool is_secret = kind == PB__KIND__KIND_SECRET;

	for (size_t i = *n_names; i-- > 0;) {
		sw_automsg ProtobufCMessage *ours = NULL;
		int rc = client_get(p->survey->cli->client, kind, names[i], &ours, err);

		if (rc == 0) {
			plan_note(p, "%s %s exists here, and is used instead of Docker's",
				  is_secret ? "secret" : "config", names[i]);
			continue;
		}
		if (rc != SW_ENOTFOUND || add_file(p, services, is_secret, names[i], err) != 0)
			return err->code;
		free(names[i]);
		names[i] = names[--*n_names];
	}
	return 0;
}

/* ---- data ---- */

/* A service without tasks may have left its volume on any node. */
static int add_volume(struct plan *p, Pb__Mount *m, const struct whereabouts *w,
		      const struct host **ret_home, struct sw_error *err)
{
	const char *name = docker_text(
		docker_find(docker_at(w->container, "Mounts"), "Destination", m->target), "Name");
	Pb__AdoptedVolume *unused;

	if (strstr(m->source, "{{") != NULL && w->n_running != 1)
		return sw_fail(err, SW_EPRECOND,
			       "the volume %s has a name for each task, which can't be moved",
			       m->source);
	if (*name == 0)
		name = m->source;
	for (size_t i = 0; i < p->record->n_hosts; i++)
		for (const struct host *h = p->survey->hosts;
		     h < p->survey->hosts + p->survey->n_hosts; h++) {
			const json_t *volume = docker_find(h->volumes, "Name", name);

			if (h->node->id != p->record->hosts[i] || volume == NULL)
				continue;
			if (docker_at(volume, "Options.device") == NULL)
				*ret_home = h;
			return plan_add_volume(p, h, name, m, &unused, err);
		}
	return 0;
}

/* ---- services ---- */

static void compare_service(struct plan *p, const Pb__ServiceSpec *s, const json_t *spec)
{
	sw_autostrv char **differences = compare_with_service(s, spec);
	sw_autofree char *text = texts_join(differences, "; ");

	if (differences != NULL)
		plan_object(p, "a stack file for %s would differ from Docker's service in %s",
			    s->name, text);
}

/* Only a container tells which image runs, and at which addresses its ports in host mode are. */
static int add_running_task(struct plan *p, Pb__ServiceSpec *s, const struct whereabouts *w,
			    struct sw_error *err)
{
	sw_autojson json_t *container = NULL, *unused = NULL;

	if (docker_get(p->survey->cli, w->host->node->id, &container, err, "/containers/%s/json",
		       docker_text(w->container, "Id")) != 0)
		return err->code;
	container_add_ports(container, s->name, &p->scope->ports, &p->scope->n_ports);
	return plan_add_image(p, s, w->host, container, /* is_built */ false, &unused, err);
}

/* Each engine has its own default address, but a service here has one address for all nodes. */
static void check_default_addresses(struct plan *p, const Pb__ServiceSpec *s,
				    const Pb__PortConfig *port)
{
	for (const struct host *h = p->survey->hosts; h < p->survey->hosts + p->survey->n_hosts;
	     h++) {
		const char *address =
			docker_label(docker_find(h->networks, "Name", "docker_gwbridge"), "Options",
				     NETWORK_OPTION_HOST_IP);

		if (record_has_host(p->record, h->node->id) && !host_ip_is_wildcard(address) &&
		    !sw_streq(address, port->host_ip))
			plan_object(p,
				    "Docker on %s publishes the ports of %s only at %s, which "
				    "would not hold here",
				    h->name, s->name, address);
	}
}

static void keep_reach(struct plan *p, Pb__ServiceSpec *s)
{
	/* Docker's routing mesh serves only IPv4, and ours would serve IPv6 too. */
	for (size_t i = 0; i < s->n_ports; i++) {
		Pb__PortConfig bound = *s->ports[i];

		bound.name = s->name;
		bound.host_ip = (char *)"0.0.0.0";
		if (bound.mode == PB__PUBLISH_MODE__PUBLISH_INGRESS)
			msg_add(&p->scope->ports, &p->scope->n_ports, msg_clone(&bound.base));
	}
	port_scope_apply(p->scope, s);
	for (size_t i = 0; i < s->n_ports; i++)
		if (s->ports[i]->mode == PB__PUBLISH_MODE__PUBLISH_HOST)
			check_default_addresses(p, s, s->ports[i]);
}

static int add_service(struct plan *p, const json_t *service, struct sw_error *err)
{
	const struct whereabouts w = locate(p->survey, service);
	sw_autojson json_t *back = json_deep_copy(docker_at(service, "Spec"));
	Pb__AdoptedService *adopted = msg_new(&pb__adopted_service__descriptor);
	const struct host *home = NULL;
	Pb__ServiceSpec *s = NULL;

	msg_add(&p->record->services, &p->record->n_services, adopted);
	for (size_t i = 0; i < p->record->spec->n_services; i++)
		if (sw_streq(p->record->spec->services[i]->name, docker_text(back, "Name")))
			s = p->record->spec->services[i];
	if (s == NULL)
		return sw_fail(err, SW_EPRECOND, "the name of service %s does not begin with %s_",
			       docker_text(back, "Name"), p->name);
	for (size_t i = 0; i < s->task->container->n_mounts; i++) {
		Pb__Mount *m = s->task->container->mounts[i];

		if (m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && *m->source != 0 &&
		    add_volume(p, m, &w, &home, err) != 0)
			return err->code;
		if (mount_host_path(m) == NULL || mount_is_docker_socket(m))
			continue;
		if (!w.is_on_several_hosts && s->mode == PB__SERVICE_MODE__REPLICATED)
			home = home ?: w.host;
		if (!m->read_only && !sw_strv_has(p->data, mount_host_path(m)))
			p->data = sw_strv_add(p->data, mount_host_path(m));
	}
	/* Docker does not place a task by its data, so it might start it elsewhere with none. */
	if (home != NULL) {
		sw_autofree char *pin =
			sw_asprintf("node.id==%s", docker_text(home->info, "Swarm.NodeID"));
		json_t *constraints =
			need(need(docker_at(back, "TaskTemplate"), "Placement", json_object),
			     "Constraints", json_array);

		service_spec_pin(s, home->node->id);
		if (docker_find(constraints, "", pin) == NULL)
			json_array_append_new(constraints, json_string(pin));
	}
	compare_service(p, s, docker_at(service, "Spec"));
	if (w.host != NULL && add_running_task(p, s, &w, err) != 0)
		return err->code;
	keep_reach(p, s);
	msg_set_str(&adopted->id, docker_text(service, "ID"));
	msg_set_str(&adopted->name, s->name);
	adopted->spec = json_dumps(back, JSON_COMPACT) ?: sw_strdup("{}");
	adopted->n_running = s->mode <= PB__SERVICE_MODE__GLOBAL ? (uint32_t)w.n_running : 0;
	return 0;
}

static bool has_role_constraint(const json_t *service)
{
	const json_t *constraints = docker_at(service, "Spec.TaskTemplate.Placement.Constraints");

	for (size_t i = 0; i < json_array_size(constraints); i++)
		if (strstr(docker_text(json_array_get(constraints, i), ""), "node.role") != NULL)
			return true;
	return false;
}

int plan_stack(struct plan *p, struct sw_error *err)
{
	sw_autojson json_t *services = json_array();
	bool uses_roles = false;
	Pb__StackSpec *spec;
	int rc;

	for (size_t i = 0; i < json_array_size(p->host->services); i++) {
		const json_t *service = json_array_get(p->host->services, i);

		if (!sw_streq(docker_label(service, "Spec.Labels", STACK_LABEL), p->name))
			continue;
		json_array_append_new(services, json_deep_copy(service));
		keep_chosen_ports(json_array_get(services, json_array_size(services) - 1));
		uses_roles |= has_role_constraint(service);
	}
	rc = check_nodes(p, uses_roles, err);
	for (size_t i = 0; rc == 0 && i < json_array_size(services); i++) {
		const json_t *service = json_array_get(services, i);
		const struct whereabouts w = locate(p->survey, service);

		rc = check_is_steady(service, &w, err)
			     ?: name_anonymous_volumes(p, docker_at(service, "Spec"), &w, err);
	}
	if (rc != 0 || (rc = write_and_load(p, services, err)) != 0)
		return rc;
	spec = p->record->spec;
	for (size_t i = 0; rc == 0 && i < json_array_size(services); i++)
		rc = add_service(p, json_array_get(services, i), err);
	return rc ?: add_files(p, services, PB__KIND__KIND_SECRET, spec->external_secrets, &spec->n_external_secrets, err)
		  ?: add_files(p, services, PB__KIND__KIND_CONFIG, spec->external_configs, &spec->n_external_configs, err);
}
