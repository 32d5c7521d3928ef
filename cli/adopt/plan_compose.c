/*
 * Plans the move of a Compose project. Its files say what to deploy, but its containers say which
 * image and which data: the files may have been edited since, or read with other variables.
 */
#include "cli/adopt/internal.h"

#include "base/path.h"
#include "cli/deploy/deploy.h"
#include "cli/deploy/deploy_selection.h"
#include "cli/project/project.h"
#include "proto/anonymous_volumes.h"
#include "proto/image_name.h"

enum { CONTAINERS_MAX = 1000 };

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
		rc = deploy_load_files(p->survey->cli, &o, ret, err);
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
	return selection_merge_with_deployed(p->survey->cli, ret, /* known */ NULL,
					     /* prune */ true, err);
}

/* ---- comparing a container with its service ---- */

static bool has_port(const json_t *container, const Pb__PortConfig *port)
{
	const json_t *bindings;
	const char *key;
	char text[16];

	snprintf(text, sizeof text, "%u", port->published);
	json_object_foreach (docker_at(container, "HostConfig.PortBindings"), key, bindings)
		for (size_t i = 0; i < json_array_size(bindings); i++) {
			const char *rest = sw_skip_prefix(
				docker_text(json_array_get(bindings, i), "HostPort"), text);

			if (rest != NULL && (*rest == 0 || *rest == '-'))
				return true;
		}
	return false;
}

/* Returns what the files say that the container does not have, or NULL. Values may be passwords. */
static char *find_difference(const Pb__ServiceSpec *s, bool is_built, const json_t *container)
{
	const Pb__ContainerSpec *c = s->task->container;
	sw_autojson json_t *command =
		sw_json_strings((const char *const *)c->command, c->n_command);
	sw_autojson json_t *entrypoint =
		sw_json_strings((const char *const *)c->entrypoint, c->n_entrypoint);

	for (size_t i = 0; i < c->n_env; i++)
		if (strchr(c->env[i], '=') != NULL && strstr(c->env[i], "{{") == NULL &&
		    docker_find(docker_at(container, "Config.Env"), "", c->env[i]) == NULL)
			return sw_asprintf("the variable %.*s", (int)strcspn(c->env[i], "="),
					   c->env[i]);
	if (c->n_command > 0 && strstr(c->command[c->n_command - 1], "{{") == NULL &&
	    !json_equal(command, docker_at(container, "Config.Cmd")))
		return sw_strdup("the command");
	if (c->n_entrypoint > 0 &&
	    !json_equal(entrypoint, docker_at(container, "Config.Entrypoint")))
		return sw_strdup("the entrypoint");
	if (*c->user != 0 && !sw_streq(c->user, docker_text(container, "Config.User")))
		return sw_strdup("the user");
	if (*c->workdir != 0 &&
	    !sw_path_equal(c->workdir, docker_text(container, "Config.WorkingDir")))
		return sw_strdup("the working directory");
	if (!is_built &&
	    !image_equal_ignoring_digest(c->image, docker_text(container, "Config.Image")))
		return sw_strdup("the image");
	for (size_t i = 0; i < s->n_ports; i++)
		if (s->ports[i]->published != 0 && *s->task->network_mode == 0 &&
		    !has_port(container, s->ports[i]))
			return sw_asprintf("port %u", s->ports[i]->published);
	return NULL;
}

static int fail_different(const Pb__ServiceSpec *s, const char *what, const char *more,
			  struct sw_error *err)
{
	return sw_fail(err, SW_EPRECOND,
		       "%s of %s differs between its files and its container: give variables with "
		       "--env, or run \"docker compose up -d\" first%s",
		       what, s->name, more);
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
	       anonymous_policy_of(s->labels, s->n_labels) != ANONYMOUS_DISCARD;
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
	sw_autofree char *what = sw_asprintf("the mount at %s", target);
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
		return fail_different(s, what, "", err);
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
	const char *image = "";
	bool is_built = false;
	uint32_t slot = 0;

	for (size_t i = 0; i < files->n_builds; i++)
		is_built |= sw_streq(files->builds[i].service, s->name);
	for (size_t i = json_array_size(containers); i-- > 0;) { /* oldest first */
		const json_t *c = json_array_get(containers, i), *mounts = docker_at(c, "Mounts");
		bool is_running = json_is_true(docker_at(c, "State.Running"));
		sw_autofree char *difference = NULL;

		if (!sw_streq(compose_label(c, "service"), s->name + strlen(p->name) + 1))
			continue;
		if (is_running && !cli_flag_is_on(p->survey->cli, "force") &&
		    (difference = find_difference(s, is_built, c)) != NULL)
			return fail_different(s, difference, ". --force goes by the files", err);
		*ret_n_running += is_running;
		image = docker_text(c, "Image");
		slot++;
		for (size_t k = 0; k < json_array_size(mounts); k++)
			if (add_mount(p, files, s, slot, c, json_array_get(mounts, k), err) != 0)
				return err->code;
		add_container(p, level, c);
	}
	if (*ret_n_running == 0 && s->has_sidecars) {
		plan_note(p,
			  "%s does not run in Docker, but will here, since others use its volumes",
			  s->name);
		*ret_n_running = slot;
	}
	if (*ret_n_running > 0)
		plan_add_image(p, s, p->host, image, is_built);
	if (s->mode == PB__SERVICE_MODE__REPLICATED && slot > 0)
		s->replicas = slot;
	if (s->task->n_anchors == 0) /* a sidecar follows its anchor */
		plan_pin(s, p->host);
	return 0;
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
