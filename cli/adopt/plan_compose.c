/*
 * Plans the move of a Compose project. Its files say what to deploy, but its containers say which
 * image and which data: the files may have been edited since, or read with other variables.
 */
#include "cli/adopt/internal.h"

#include "base/path.h"
#include "cli/adopt/compare.h"
#include "cli/deploy/request.h"
#include "cli/project/project.h"
#include "cli/service/project_files.h"
#include "proto/data/anonymous_volumes.h"
#include "proto/node/pin.h"

enum { CONTAINERS_MAX = 1000, DIFFERENCES_MAX_BYTES = 240 };

#define REMEDY "give variables with --env, edit the files, or run \"docker compose up -d\" first"

static const char *compose_label(const json_t *container, const char *key)
{
	sw_autofree char *label = sw_asprintf(COMPOSE_LABEL "%s", key);

	return docker_label(container, "Config.Labels", label);
}

/* ---- the files ---- */

static int read_on_node(void *arg, const char *path, size_t max_bytes, char **ret, size_t *ret_len,
			struct sw_error *err)
{
	const struct plan *p = arg;
	sw_autofree char *copy = sw_strdup(path);
	const Pb__AdoptRequest request = {.action = PB__ADOPT_ACTION__ADOPT_READ_FILE,
					  .path = copy};
	sw_automsg Pb__NodeAdoptReply *reply = NULL;

	if (node_act(p->survey->cli, p->host->node->id, request, &reply, err) != 0)
		return err->code;
	if (!reply->found)
		return sw_fail(err, SW_ENOTFOUND, "%s is not on %s", path, p->host->name);
	if (reply->content.len > max_bytes)
		return sw_fail(err, SW_ETOOBIG, "%s is larger than %zu bytes", path, max_bytes);
	*ret_len = reply->content.len;
	*ret = sw_alloc(*ret_len + 1);
	if (*ret_len > 0)
		memcpy(*ret, reply->content.data, *ret_len);
	return 0;
}

/* A node's files must not read the operator's environment, so they get only what --env names. */
static const char *get_variable(void *arg, const char *name)
{
	const struct plan *p = arg;
	const struct cli *cli = p->survey->cli;
	const char *option, *value = sw_streq(name, "PWD") ? p->project_dir : NULL;

	for (size_t i = 0; (option = cli_option_nth_value(cli, "env", i)) != NULL; i++) {
		const char *rest = sw_skip_prefix(option, name);

		if (rest != NULL && (*rest == '=' || *rest == 0))
			value = *rest == '=' ? rest + 1 : getenv(name);
	}
	return value;
}

/* Compose 1 records the paths as they were typed. */
static char **split_paths(const char *dir, const char *list)
{
	char **paths = *list != 0 ? sw_strv_split(list, ',') : NULL;

	for (char **path = paths; path != NULL && *path != NULL; path++) {
		sw_autofree char *typed = *path;

		*path = sw_path_resolve(dir, typed);
	}
	return paths;
}

/* The project may be in the cluster already, from a move that was interrupted or taken back. */
static int merge_with_cluster(struct cli *cli, struct compose_result *project, struct sw_error *err)
{
	static const struct deploy_intent intent = {.rules = RULES_CHOSEN_COMPOSE, .prunes = true};
	sw_auto(deploy) struct deploy d = {.intent = &intent,
					   .out = cli_reporter(cli),
					   .project = project,
					   .client = cli->client,
					   .follows_compose = true};

	return request_merge_now(&d, err);
}

static int load_files(struct plan *p, const json_t *containers, struct compose_result *ret,
		      struct sw_error *err)
{
	struct compose_options o = {
		.name = p->name, .compose_rules = true, .no_dependencies = true, .is_silent = true};
	sw_autostrv char **services = NULL, **files = NULL, **env_files = NULL;
	const json_t *newest = json_array_get(containers, 0);
	const char *dir = compose_label(newest, "project.working_dir");
	int rc;

	for (size_t i = 0; i < json_array_size(containers); i++) {
		const char *service = compose_label(json_array_get(containers, i), "service");

		if (!sw_strv_has(services, service))
			services = sw_strv_add(services, service);
	}
	o.services = services;
	if (cli_option_value(p->survey->cli, "file") != NULL) {
		rc = load_project_files(p->survey->cli, &o, ret, err);
	} else if (*dir != '/') {
		return sw_fail(
			err, SW_EPRECOND,
			"its containers don't say where its files are: name your copy with -f");
	} else {
		files = split_paths(dir, compose_label(newest, "project.config_files"));
		env_files = split_paths(dir, compose_label(newest, "project.environment_file"));
		o.files = (const char *const *)files;
		o.n_files = sw_strv_len(files);
		o.env_files = (const char *const *)env_files;
		o.n_env_files = sw_strv_len(env_files);
		o.working_dir = o.project_dir = p->project_dir = dir;
		o.read = read_on_node;
		o.getenv = get_variable;
		o.arg = p;
		rc = compose_load(&o, ret);
	}
	if (*ret->diagnostics != 0)
		plan_note(p, "in the files of %s:\n%.*s", p->name,
			  (int)strlen(ret->diagnostics) - 1, ret->diagnostics);
	if (rc != 0 && strstr(ret->diagnostics, "no such service") != NULL)
		return sw_fail(err, SW_EPRECOND,
			       "it has containers that its files don't define: run \"docker "
			       "compose up -d --remove-orphans\" first");
	if (rc != 0 && o.read == NULL)
		return rc;
	if (rc != 0)
		return sw_fail(err, SW_EINVAL,
			       "its files in %s can't be deployed: correct them, give variables "
			       "with --env, or name your copy with -f",
			       dir);
	if (ret->spec->n_external_secrets + ret->spec->n_external_configs > 0)
		return sw_fail(err, SW_EINVAL,
			       "its files use an external secret or config, which Compose can't "
			       "have given it");
	return merge_with_cluster(p->survey->cli, ret, err);
}

/* ---- what runs, and what would ---- */

static void note_default_address(struct plan *p, const json_t *container)
{
	const json_t *unused;
	const char *name;

	json_object_foreach (docker_at(container, "NetworkSettings.Networks"), name, unused) {
		const char *address = docker_label(docker_find(p->host->networks, "Name", name),
						   "Options", NETWORK_OPTION_HOST_IP);

		if (!host_ip_is_wildcard(address))
			msg_set_str(&p->scope->default_address, address);
	}
}

static void find_port_scope(struct plan *p, const json_t *containers)
{
	Pb__PortScope *scope = p->scope;

	/* With one node, ingress mode reaches no further, and allows updates without a gap. */
	if (p->survey->nodes.n_items > 1)
		scope->node_id = p->host->node->id;
	for (size_t i = 0; i < json_array_size(containers); i++) {
		const json_t *c = json_array_get(containers, i);
		sw_autofree char *service =
			sw_asprintf("%s_%s", p->name, compose_label(c, "service"));
		size_t first = scope->n_ports;

		note_default_address(p, c);
		container_add_ports(c, service, &scope->ports, &scope->n_ports);
		/* Docker applies its default address only when it starts the container. */
		for (size_t k = first; k < scope->n_ports && !container_has_bound_ports(c); k++)
			if (*scope->ports[k]->host_ip == 0)
				msg_set_str(&scope->ports[k]->host_ip, scope->default_address);
	}
}

static void compare_networks(struct plan *p)
{
	for (size_t i = 0; i < p->record->spec->n_networks; i++) {
		const Pb__NetworkSpec *n = p->record->spec->networks[i];
		const json_t *theirs = docker_find(p->host->networks, "Name", n->name);
		const char *icc = msg_kv_get(n->driver_opts, n->n_driver_opts, NETWORK_OPTION_ICC);

		if (theirs != NULL && json_is_true(docker_at(theirs, "Internal")) != n->internal)
			plan_object(p,
				    "the files and Docker differ in enable_icc of network %s, "
				    "which here needs \"driver: bridge\": " REMEDY,
				    n->name);
		if (theirs != NULL &&
		    sw_streq(docker_label(theirs, "Options", NETWORK_OPTION_ICC), "false") !=
			    (sw_streq(icc ?: "", "false") && sw_streq(n->driver, "bridge")))
			plan_object(p,
				    "the files and Docker differ in the option enable_icc of "
				    "network %s: " REMEDY,
				    n->name);
	}
}

/* `running` has the service's containers that run, oldest first. */
static int compare_containers(struct plan *p, Pb__ServiceSpec *s, bool is_built,
			      const json_t *running, struct sw_error *err)
{
	const json_t *newest = json_array_get(running, json_array_size(running) - 1);
	sw_autofree char *text = NULL, *shown = NULL;
	sw_autostrv char **differences = NULL;
	sw_autojson json_t *image = NULL;

	if (plan_add_image(p, s, p->host, newest, is_built, &image, err) != 0)
		return err->code;
	for (size_t i = 0; differences == NULL && i < json_array_size(running); i++)
		differences =
			compare_with_container(s, is_built, json_array_get(running, i), image);
	if (differences == NULL)
		return 0;
	text = texts_join(differences, "; ");
	shown = sw_shorten(text, DIFFERENCES_MAX_BYTES);
	for (size_t i = 0; !sw_streq(text, shown) && differences[i] != NULL; i++)
		plan_note(p, "%s differs in %s", s->name, differences[i]);
	plan_object(p, "the files and the container of %s differ in %s: " REMEDY, s->name, shown);
	return 0;
}

/* ---- data ---- */

/* The path stays where it is. The record makes a later deploy from another directory use it too. */
static void keep_host_path(struct plan *p, const struct compose_result *files, Pb__Mount *m,
			   const char *path)
{
	Pb__AdoptRecord *r = p->record;
	bool is_new = !m->read_only && sw_strv_has(files->project_paths, mount_host_path(m));
	sw_autofree char *name =
		is_new ? project_source_name(files->project_dir, mount_host_path(m)) : NULL;
	Pb__ProjectSource *source;

	mount_set_host_path(m, path);
	for (size_t i = 0; is_new && i < r->n_sources; i++)
		is_new = !sw_streq(r->sources[i]->name, name);
	if (!is_new)
		return;
	source = msg_new(&pb__project_source__descriptor);
	msg_set_str(&source->name, name);
	msg_set_str(&source->host_path, path);
	source->kind = PB__PROJECT_SOURCE_KIND__SOURCE_HOST;
	source->node_id = r->node_id;
	msg_add(&r->sources, &r->n_sources, source);
	p->data = sw_strv_add(p->data, path);
}

static bool keeps_anonymous_volumes(const Pb__ServiceSpec *s)
{
	return s->mode <= PB__SERVICE_MODE__GLOBAL &&
	       anonymous_policy_keeps_all(anonymous_policy_of(s->labels, s->n_labels));
}

static int add_anonymous_volume(struct plan *p, const Pb__ServiceSpec *s, uint32_t slot,
				const json_t *mount, struct sw_error *err)
{
	const char *target = docker_text(mount, "Destination");
	Pb__AdoptedVolume *v;

	if (!keeps_anonymous_volumes(s)) {
		plan_note(p,
			  "%s gets a new anonymous volume at %s for each run; Docker keeps the old "
			  "one",
			  s->name, target);
		return 0;
	}
	if (plan_add_volume(p, p->host, docker_text(mount, "Name"), NULL, &v, err) != 0)
		return err->code;
	if (v == NULL)
		return 0;
	msg_set_str(&v->service, s->name);
	msg_set_str(&v->target, target);
	v->slot = s->mode == PB__SERVICE_MODE__GLOBAL ? 0 : slot;
	msg_set_str(&v->name, "");
	return 0;
}

static int add_mount(struct plan *p, const struct compose_result *files, const Pb__ServiceSpec *s,
		     uint32_t slot, const json_t *container, const json_t *mount,
		     struct sw_error *err)
{
	const char *name = docker_text(mount, "Name"), *target = docker_text(mount, "Destination");
	bool is_bind = sw_streq(docker_text(mount, "Type"), "bind");
	Pb__Mount *m = spec_find_mount(s, target);
	const char *device =
		docker_text(docker_find(p->host->volumes, "Name", name), "Options.device");
	Pb__AdoptedVolume *unused;

	if (!is_bind && !sw_streq(docker_text(mount, "Type"), "volume"))
		return 0;
	/* Compose mounts secrets and configs read-only, and `volumes_from` has no mounts of its own. */
	if (m == NULL && (json_array_size(docker_at(container, "HostConfig.VolumesFrom")) > 0 ||
			  (is_bind && !json_is_true(docker_at(mount, "RW")))))
		return 0;
	if (!is_bind && (m == NULL || *m->source == 0) && volume_is_anonymous(name))
		return add_anonymous_volume(p, s, slot, mount, err);
	if (m == NULL || is_bind != (m->type == PB__MOUNT_TYPE__MOUNT_BIND) ||
	    (!is_bind && !sw_streq(m->source, name)))
		return sw_fail(
			err, SW_EPRECOND,
			"the files and the container of %s differ in the data at %s: " REMEDY,
			s->name, target);
	if (is_bind && !mount_is_docker_socket(m))
		keep_host_path(p, files, m, docker_text(mount, "Source"));
	else if (!is_bind && mount_host_path(m) != NULL && *device == '/')
		keep_host_path(p, files, m, device);
	return is_bind ? 0 : plan_add_volume(p, p->host, name, m, &unused, err);
}

/* ---- services ---- */

/* Returns a level for each service, above those of its dependencies. The loader has refused cycles. */
static uint32_t *find_levels(const Pb__StackSpec *spec)
{
	uint32_t *levels = sw_new_n(uint32_t, spec->n_services + 1);
	bool has_risen = true;

	for (size_t round = 0; has_risen && round < spec->n_services; round++) {
		has_risen = false;
		for (size_t i = 0; i < spec->n_services; i++)
			for (size_t d = 0; d < spec->services[i]->n_depends_on; d++)
				for (size_t k = 0; k < spec->n_services; k++)
					if (levels[k] >= levels[i] &&
					    sw_streq(spec->services[k]->name,
						     spec->services[i]->depends_on[d]->service)) {
						levels[i] = levels[k] + 1;
						has_risen = true;
					}
	}
	return levels;
}

static void add_container(struct plan *p, uint32_t level, const json_t *container)
{
	Pb__AdoptedContainer *c = msg_new(&pb__adopted_container__descriptor);

	msg_set_str(&c->id, docker_text(container, "Id"));
	msg_set_str(&c->name, sw_skip_prefix(docker_text(container, "Name"), "/") ?: "");
	c->restart_policy =
		json_dumps(docker_at(container, "HostConfig.RestartPolicy"), JSON_COMPACT)
			?: sw_strdup("{}");
	c->was_running = json_is_true(docker_at(container, "State.Running"));
	c->level = level;
	msg_add(&p->record->containers, &p->record->n_containers, c);
}

/* Sets *ret_n_running to the number of the service's containers that run. */
static int add_service(struct plan *p, const struct compose_result *files, Pb__ServiceSpec *s,
		       uint32_t level, const json_t *containers, uint32_t *ret_n_running,
		       struct sw_error *err)
{
	sw_autojson json_t *running = json_array();
	json_t *newest = NULL;
	bool is_built = false;
	uint32_t slot = 0;

	for (size_t i = 0; i < files->n_builds; i++)
		is_built |= sw_streq(files->builds[i].service, s->name);
	for (size_t i = json_array_size(containers); i-- > 0;) { /* oldest first */
		const json_t *c = json_array_get(containers, i), *mounts = docker_at(c, "Mounts");

		if (!sw_streq(compose_label(c, "service"), s->name + strlen(p->name) + 1))
			continue;
		newest = json_array_get(containers, i);
		if (json_is_true(docker_at(c, "State.Running")))
			json_array_append(running, newest);
		slot++;
		for (size_t k = 0; k < json_array_size(mounts); k++)
			if (add_mount(p, files, s, slot, c, json_array_get(mounts, k), err) != 0)
				return err->code;
		add_container(p, level, c);
	}
	if (json_array_size(running) == 0 && s->has_sidecars) {
		plan_note(p,
			  "%s does not run in Docker, but will here, since others use its volumes",
			  s->name);
		json_array_append(running, newest);
	}
	if (s->mode == PB__SERVICE_MODE__REPLICATED && slot > 0)
		s->replicas = slot;
	if (s->task->n_anchors == 0) /* a sidecar follows its anchor */
		service_spec_pin(s, p->host->node->id);
	port_scope_apply(p->scope, s);
	*ret_n_running = (uint32_t)json_array_size(running);
	return *ret_n_running > 0 ? compare_containers(p, s, is_built, running, err) : 0;
}

/* A service that has finished, such as one that resets a database, must not run again by itself. */
static void leave_out_service(struct plan *p, size_t index)
{
	Pb__StackSpec *spec = p->record->spec;
	sw_automsg Pb__ServiceSpec *gone = spec->services[index];

	plan_note(p, "%s does not run in Docker, so it is not started here until the next \"up\"",
		  gone->name);
	spec->services[index] = spec->services[--spec->n_services];
	for (size_t i = 0; i < spec->n_services; i++) {
		Pb__ServiceSpec *s = spec->services[i];
		size_t n_kept = 0;

		for (size_t k = 0; k < s->n_depends_on; k++)
			if (sw_streq(s->depends_on[k]->service, gone->name))
				msg_free(&s->depends_on[k]->base);
			else
				s->depends_on[n_kept++] = s->depends_on[k];
		s->n_depends_on = n_kept;
	}
}

int plan_compose(struct plan *p, struct sw_error *err)
{
	sw_auto(compose_result) struct compose_result files = {0};
	sw_autojson json_t *containers = NULL; /* in full, and newest first */
	sw_auto(batch) struct batch b = {0};
	int rc;

	for (size_t i = 0; i < json_array_size(p->host->containers); i++)
		if (sw_streq(container_project(json_array_get(p->host->containers, i)), p->name))
			batch_add(&b, "GET", NULL, "/containers/%s/json",
				  docker_text(json_array_get(p->host->containers, i), "Id"));
	if (b.n_calls > CONTAINERS_MAX)
		return sw_fail(err, SW_ETOOBIG, "it has more than %d containers", CONTAINERS_MAX);
	rc = batch_run(p->survey->cli, p->host->node->id, &b, &containers, err)
		     ?: load_files(p, containers, &files, err);
	if (rc != 0)
		return rc;
	p->record->hosts[p->record->n_hosts++] = p->host->node->id;
	p->record->spec = take_ptr(&files.spec);
	find_port_scope(p, containers);
	compare_networks(p);
	sw_autofree uint32_t *levels = find_levels(p->record->spec);

	for (size_t i = p->record->spec->n_services; rc == 0 && i-- > 0;) {
		uint32_t n_running = 0;

		rc = add_service(p, &files, p->record->spec->services[i], levels[i], containers,
				 &n_running, err);
		if (rc == 0 && n_running == 0)
			leave_out_service(p, i);
	}
	if (rc == 0 && p->record->spec->n_services == 0)
		return sw_fail(err, SW_EPRECOND,
			       "none of its containers runs: start it first, with \"docker compose "
			       "start\"");
	return rc;
}
