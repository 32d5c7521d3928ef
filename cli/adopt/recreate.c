/*
 * Tells the user how to replace containers that Docker has lost. Only a container knows which
 * anonymous volumes are its own, so a plain "docker compose up" would start on empty ones. But
 * Compose hands them on when it replaces a container, so it is enough to name them once.
 */
#include "cli/adopt/internal.h"

#define OVERRIDE_FILE "swarm-volumes.json"

/* The text comes from a node, and the user will paste it into a shell. */
static bool is_plain_word(const char *text)
{
	static const char plain[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-/";

	return *text != 0 && *text != '-' && text[strspn(text, plain)] == 0;
}

/* A Compose file can't give each replica a volume of its own. */
static bool has_replicas(const Pb__AdoptRecord *r, const char *service)
{
	for (size_t i = 0; i < r->n_volumes; i++)
		if (sw_streq(r->volumes[i]->service, service) && r->volumes[i]->slot > 1)
			return true;
	return false;
}

static void add_mount(json_t *file, const char *service, const Pb__AdoptedVolume *v)
{
	json_t *services = docker_at(file, "services");

	if (json_object_get(services, service) == NULL)
		json_object_set_new(services, service, json_pack("{s[]}", "volumes"));
	json_array_append_new(docker_at(json_object_get(services, service), "volumes"),
			      json_sprintf("%s:%s", v->docker_name, v->target));
	json_object_set_new(docker_at(file, "volumes"), v->docker_name,
			    json_pack("{sb}", "external", true));
}

static void warn_of_volume(const Pb__AdoptedVolume *v)
{
	sw_autofree char *text = sw_asprintf(
		"a new container of %s.%u starts with nothing at %s: first run \"docker compose "
		"create\", and copy its data from Docker's volume %s",
		v->service, v->slot, v->target, v->docker_name);
	sw_autofree char *escaped = sw_escape_controls(text);

	cli_warn("%s", escaped);
}

static void print_commands(const Pb__AdoptRecord *r)
{
	sw_autojson json_t *file = json_pack("{s{}s{}}", "services", "volumes");
	const char *project = r->spec->name;
	sw_autofree char *prefix = sw_asprintf("%s_", project), *text = NULL, *names = NULL;
	sw_autostrv char **services = NULL;

	for (size_t i = 0; i < r->n_volumes; i++) {
		const Pb__AdoptedVolume *v = r->volumes[i];
		const char *service = sw_skip_prefix(v->service, prefix);

		if (service == NULL) /* a named volume */
			continue;
		if (has_replicas(r, v->service) || !is_plain_word(service) ||
		    !is_plain_word(v->target) || !is_plain_word(v->docker_name)) {
			warn_of_volume(v);
			continue;
		}
		add_mount(file, service, v);
		if (!sw_strv_has(services, service))
			services = sw_strv_add(services, service);
	}
	fprintf(stderr, "Docker has lost containers of %s. Run this on its node, in its directory",
		project);
	if (services == NULL) {
		fprintf(stderr, ":\n    docker compose -p %s up -d\n", project);
		return;
	}
	text = json_dumps(file, 0);
	names = texts_join(services, " ");
	fprintf(stderr,
		" (a plain \"up\" would start without the data of its anonymous volumes):\n"
		"    echo '%s' >" OVERRIDE_FILE " &&\n"
		"    docker compose -p %s --profile '*' config |\n"
		"    docker compose -p %s -f - -f " OVERRIDE_FILE " create %s &&\n"
		"    docker compose -p %s up -d --force-recreate\n",
		text, project, project, names, project);
}

int recreate_advise(struct cli *cli, const Pb__AdoptRecord *r, struct sw_error *err)
{
	sw_autojson json_t *found = NULL;
	struct batch b = {0};
	bool has_lost = false;

	for (size_t i = 0; i < r->n_containers; i++)
		batch_add(&b, "GET", NULL, "/containers/%s/json", r->containers[i]->name);
	if (batch_run(cli, r->node_id, &b, &found, err) != 0)
		return err->code;
	for (size_t i = 0; i < json_array_size(found); i++)
		has_lost |= json_is_null(json_array_get(found, i));
	if (has_lost)
		print_commands(r);
	return 0;
}
