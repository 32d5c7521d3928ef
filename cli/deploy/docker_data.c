#include "cli/deploy/docker_data.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "cli/deploy/docker_ports.h"
#include "proto/adopt_record.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"
#include "proto/msg.h"

#include <unistd.h>

enum { VOLUMES_MAX = 100, FIRST_SESSION_TIMEOUT_MS = 3000, FIRST_SESSION_POLL_MS = 20 };

/* The indexes of a query's first answers. */
enum { COMPOSE_CONTAINERS, STACK_CONTAINERS, FIRST_VOLUME };

/* What a deploy mounts for the first time. */
struct new_data {
	char **volumes;
	char **paths; /* on a host, and mounted for writing */
};

static void new_data_fini(struct new_data *d)
{
	sw_strv_free(d->volumes);
	sw_strv_free(d->paths);
}

static bool is_mounted(const struct object_list *services, const char *source)
{
	for (size_t i = 0; i < services->n_items; i++) {
		const Pb__TaskSpec *task = ((const Pb__Service *)services->items[i])->spec->task;

		for (size_t k = 0;
		     task != NULL && task->container != NULL && k < task->container->n_mounts; k++)
			if (sw_streq(task->container->mounts[k]->source, source))
				return true;
	}
	return false;
}

static void add_mount(struct new_data *d, const Pb__Mount *m)
{
	/* A node that has files at a sent source's own path mounts those. */
	const char *path = m->project != NULL ? m->project->host_path : mount_host_path(m);

	if (!sw_is_empty(path) && !m->read_only && !m->cache && !mount_is_docker_socket(m))
		d->paths = sw_strv_add(d->paths, path);
	if (m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && *m->source != 0 && m->n_driver_opts == 0 &&
	    strchr(m->source, '{') == NULL && sw_strv_len(d->volumes) < VOLUMES_MAX &&
	    !sw_strv_has(d->volumes, m->source))
		d->volumes = sw_strv_add(d->volumes, m->source);
}

static int check_move_is_finished(const struct facts *facts, struct sw_error *err)
{
	const char *name = facts->stack_name;
	const Pb__Config *config = facts->adopt_record;
	sw_automsg Pb__AdoptRecord *record = NULL;

	SW_ASSERT(facts_have(facts, FACT_ADOPT_RECORD));
	if (config != NULL)
		record = msg_unpack(&pb__adopt_record__descriptor, config->spec->data.data,
				    config->spec->data.len);
	if (record == NULL || record->phase == PB__ADOPT_PHASE__ADOPT_MOVED ||
	    record->phase == PB__ADOPT_PHASE__ADOPT_FORGETTING)
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "the move of %s between Docker and this cluster is unfinished: run "
		       "\"swarmctl adopt %s\", or \"swarmctl adopt --back %s\"",
		       name, name, name);
}

static const char *find_common_path(const json_t *container, char *const *paths)
{
	const json_t *mounts = json_object_get(container, "Mounts");

	for (size_t i = 0; i < json_array_size(mounts); i++) {
		const json_t *m = json_array_get(mounts, i);
		const char *source = json_string_value(json_object_get(m, "Source")) ?: "";

		for (size_t k = 0; paths != NULL && paths[k] != NULL; k++)
			if (json_is_true(json_object_get(m, "RW")) &&
			    sw_path_equal(source, paths[k]))
				return paths[k];
	}
	return NULL;
}

static int check_no_second_writer(const Pb__NodeAdoptReply *r, const char *name, char *const *paths,
				  struct sw_error *err)
{
	sw_autojson json_t *containers = docker_query_get_answer(r, COMPOSE_CONTAINERS);

	for (size_t i = 0; i < json_array_size(containers); i++) {
		const char *path = find_common_path(json_array_get(containers, i), paths);

		if (path != NULL)
			return sw_fail(err, SW_EPRECOND,
				       "Docker on %s runs %s, which writes to %s, as it would "
				       "here: stop it there, or move it with \"swarmctl adopt %s\"",
				       r->node, name, path, name);
	}
	return 0;
}

/* Docker keeps the name of a volume whose data has moved here. */
static bool is_on_a_node(struct client *c, const char *name)
{
	const Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;
	sw_automsg Pb__UsageReply *r = NULL;
	struct sw_error ignored;

	if (client_call(c, METHOD_Volumes, &request.base, &r, &ignored) != 0)
		return false;
	for (size_t n = 0; n < r->n_nodes; n++)
		for (size_t i = 0; i < r->nodes[n]->n_volumes; i++)
			if (sw_streq(r->nodes[n]->volumes[i]->name, name))
				return true;
	return false;
}

/* Begins a query with the containers of the project or stack `name`, or of all if that is NULL. */
static void ask_for_projects(struct docker_query *q, const char *name)
{
	static const char *const labels[] = {
		[COMPOSE_CONTAINERS] = COMPOSE_PROJECT_LABEL, [STACK_CONTAINERS] = STACK_LABEL};

	for (size_t i = 0; i < SW_COUNT(labels); i++) {
		sw_autofree char *label =
			name != NULL ? sw_asprintf("%s=%s", labels[i], name) : sw_strdup(labels[i]);

		docker_query_add_containers(q, "label", (char *[]){label, NULL});
	}
}

/*
 * An image that Compose has built passes the project's label on to any container, so it takes a
 * second label to show that Compose runs it. Returns NULL for a container of no project.
 */
static const json_t *project_of(const json_t *container)
{
	const json_t *labels = json_object_get(container, "Labels");

	if (sw_streq(json_string_value(json_object_get(labels, COMPOSE_ONE_OFF_LABEL)) ?: "",
		     "False"))
		return json_object_get(labels, COMPOSE_PROJECT_LABEL);
	return json_object_get(labels, STACK_LABEL);
}

static char **list_projects(const Pb__NodeAdoptReply *r)
{
	char **names = NULL;

	for (size_t answer = COMPOSE_CONTAINERS; answer <= STACK_CONTAINERS; answer++) {
		sw_autojson json_t *containers = docker_query_get_answer(r, answer);

		for (size_t i = 0; i < json_array_size(containers); i++) {
			sw_autofree char *name =
				docker_query_get_text(project_of(json_array_get(containers, i)));

			if (*name != 0 && !sw_strv_has(names, name))
				names = sw_strv_add(names, name);
		}
	}
	return names;
}

static int check_no_namesake(const Pb__NodeAdoptReply *r, const char *name, struct sw_error *err)
{
	sw_autostrv char **projects = list_projects(r);

	if (!sw_strv_has(projects, name))
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "Docker on %s runs %s. A second one here would start without its data, and "
		       "capture its ports: move it with \"swarmctl adopt %s\", or add "
		       "--beside-docker to start one anyway",
		       r->node, name, name);
}

static void warn_about_empty_volumes(struct client *c, const struct reporter *out,
				     const Pb__NodeAdoptReply *r, char *const *volumes)
{
	for (size_t i = 0; volumes != NULL && volumes[i] != NULL; i++) {
		sw_autojson json_t *theirs = docker_query_get_answer(r, FIRST_VOLUME + i);

		if (theirs != NULL && !is_on_a_node(c, volumes[i]))
			reporter_warn(
				out,
				"volume %s starts empty, but Docker on %s has a volume of "
				"that name. \"swarmctl adopt\" moves a project here with its data",
				volumes[i], r->node);
	}
}

/* Finds the service `name`, or any if that is NULL. A container of `run` does not count. */
static const Pb__ServiceSpec *find_deployed(const struct object_list *services, const char *name)
{
	for (size_t i = 0; i < services->n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)services->items[i];

		if (!s->one_off && !s->removing && (name == NULL || sw_streq(s->spec->name, name)))
			return s->spec;
	}
	return NULL;
}

unsigned docker_data_needs(const Pb__StackSpec *spec)
{
	for (size_t i = 0; i < spec->n_services; i++)
		if (spec->services[i]->task->container->n_mounts > 0)
			return FACT_SERVICES | FACT_ADOPT_RECORD;
	return FACT_SERVICES;
}

int docker_data_check(struct client *c, const struct reporter *out, const Pb__StackSpec *spec,
		      const struct facts *facts, struct docker_terms terms, struct sw_error *err)
{
	const struct object_list *deployed = &facts->services;
	bool needs_free_name = find_deployed(deployed, NULL) == NULL && !terms.may_have_namesake;
	sw_autofree char *one_off_name = sw_asprintf("%s_%s", spec->name, terms.one_off ?: "");
	sw_auto(docker_ports) struct docker_ports ports = {0};
	sw_auto(docker_query) struct docker_query q = {0};
	sw_auto(new_data) struct new_data d = {0};
	bool has_new_data;

	for (size_t i = 0; i < spec->n_services; i++) {
		const Pb__ServiceSpec *s = spec->services[i];

		for (size_t k = 0; k < s->task->container->n_mounts; k++)
			if (!is_mounted(deployed, s->task->container->mounts[k]->source))
				add_mount(&d, s->task->container->mounts[k]);
		if (!sw_streq(s->name, one_off_name))
			docker_ports_add(&ports, s, find_deployed(deployed, s->name));
	}
	has_new_data = d.volumes != NULL || d.paths != NULL;
	if (!needs_free_name && !has_new_data && ports.n_items == 0)
		return 0;
	if (has_new_data && check_move_is_finished(facts, err) != 0)
		return err->code;
	ask_for_projects(&q, spec->name);
	for (size_t i = 0; d.volumes != NULL && d.volumes[i] != NULL; i++)
		docker_query_add(&q, sw_asprintf("/volumes/%s", d.volumes[i]));
	docker_ports_ask(&ports, &q);
	docker_query_run(c, out, &q);
	for (size_t n = 0; n < q.reply->n_nodes; n++)
		if (check_no_second_writer(q.reply->nodes[n], spec->name, d.paths, err) != 0 ||
		    (needs_free_name && check_no_namesake(q.reply->nodes[n], spec->name, err) != 0))
			return err->code;
	for (size_t n = 0; n < q.reply->n_nodes; n++)
		warn_about_empty_volumes(c, out, q.reply->nodes[n], d.volumes);
	docker_ports_warn(out, &ports, &q);
	return 0;
}

char **docker_data_list_projects(struct client *c, const struct reporter *out)
{
	uint64_t deadline_ms = sw_mono_ms() + FIRST_SESSION_TIMEOUT_MS;
	sw_auto(docker_query) struct docker_query q = {0};

	ask_for_projects(&q, NULL);
	for (;; usleep(FIRST_SESSION_POLL_MS * 1000)) {
		docker_query_run(c, out, &q);
		if (q.reply->n_nodes != 1)
			return NULL;
		/* The node counts as down until its agent has reached the new manager. */
		if (!sw_streq(q.reply->nodes[0]->error, "is down") || sw_mono_ms() >= deadline_ms)
			return list_projects(q.reply->nodes[0]);
	}
}
