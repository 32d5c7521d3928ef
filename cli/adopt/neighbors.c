/*
 * Finds the projects that must move together, in either direction. Containers here can't reach those
 * in Docker, and only one side can have a volume. Does no I/O.
 */
#include "cli/adopt/internal.h"

#include "base/id.h"

/* That a container or a service uses a network or a volume. */
struct use {
	const char *project; /* "" if it belongs to none */
	const char *user;
	const char *kind, *name;
	char *identity; /* tells apart objects that have one name */
};

struct uses {
	struct use *items;
	size_t n, capacity;
};

static void uses_fini(struct uses *u)
{
	for (size_t i = 0; i < u->n; i++)
		free(u->items[i].identity);
	free(u->items);
}

static void uses_add(struct uses *u, struct use use, const char *kind, const char *name,
		     const char *place)
{
	static char *const unshared[] = {(char *)"bridge", (char *)"host", (char *)"none",
					 (char *)"ingress", NULL};

	if (*name == 0 || (sw_streq(kind, "network") && sw_strv_has(unshared, name)))
		return;
	use.kind = kind;
	use.name = name;
	use.identity = sw_asprintf("%s %s %s", kind, name, place);
	sw_grow(u->items, u->capacity, u->n + 1);
	u->items[u->n++] = use;
}

/* Returns a use, by somebody outside `moving`, of something that `project` uses too; or NULL. */
static const struct use *find_outsider(const struct uses *u, const char *project,
				       char *const *moving, const char *kind, bool needs_project)
{
	for (size_t i = 0; i < u->n; i++) {
		const struct use *own = &u->items[i];

		if (!sw_streq(own->project, project) ||
		    (kind != NULL && !sw_streq(own->kind, kind)))
			continue;
		for (const struct use *other = u->items; other < u->items + u->n; other++)
			if (sw_streq(own->identity, other->identity) &&
			    !sw_strv_has(moving, other->project) &&
			    (!needs_project || *other->project != 0))
				return other;
	}
	return NULL;
}

/* The neighbors' neighbors belong to the set too. */
static char *list_whole_set(const struct uses *u, char *const *together)
{
	sw_autostrv char **set = NULL;
	const struct use *other;

	for (size_t i = 0; together[i] != NULL; i++)
		set = sw_strv_add(set, together[i]);
	for (size_t i = 0; set != NULL && set[i] != NULL; i++)
		while ((other = find_outsider(u, set[i], set, NULL, true)) != NULL)
			set = sw_strv_add(set, other->project);
	texts_sort(set);
	return texts_join(set, " ");
}

static char *describe_outsider(const struct uses *u, const char *project, char *const *together,
			       const char *kind, const char *command)
{
	const struct use *other = find_outsider(u, project, together, kind, false);
	sw_autofree char *set = NULL;

	if (other == NULL)
		return NULL;
	if (*other->project == 0)
		return sw_asprintf(
			"it shares %s %s with %s, which belongs to no project: stop that first",
			kind, other->name, other->user);
	set = list_whole_set(u, together);
	return sw_asprintf("it shares %s %s with %s: move them together, with \"swarmctl %s %s\"",
			   kind, other->name, other->project, command, set);
}

static void add_container(struct uses *u, const struct host *h, const json_t *c)
{
	const char *name = docker_text(json_array_get(docker_at(c, "Names"), 0), "");
	const struct use use = {container_project(c), sw_skip_prefix(name, "/") ?: "a container"};
	const json_t *mounts = docker_at(c, "Mounts"), *endpoint;

	json_object_foreach (docker_at(c, "NetworkSettings.Networks"), name, endpoint)
		uses_add(u, use, "network", name, docker_text(endpoint, "NetworkID"));
	for (size_t i = 0; i < json_array_size(mounts); i++) {
		name = docker_text(json_array_get(mounts, i), "Name");
		/* A volume with a device is only a name for files that stay where they are. */
		if (docker_at(docker_find(h->volumes, "Name", name), "Options.device") == NULL)
			uses_add(u, use, "volume", name, sw_id_format(h->node->id).text);
	}
}

char *neighbors_in_docker(const struct plan *p, const char *kind)
{
	sw_auto(uses) struct uses u = {0};

	for (size_t i = 0; i < p->record->n_volumes; i++) /* it may not mount them all */
		uses_add(&u, (struct use){p->name}, "volume", p->record->volumes[i]->docker_name,
			 sw_id_format(p->record->volumes[i]->node_id).text);
	for (const struct host *h = p->survey->hosts; h < p->survey->hosts + p->survey->n_hosts;
	     h++)
		for (size_t i = 0; i < json_array_size(h->containers); i++) {
			const json_t *c = json_array_get(h->containers, i);

			if (container_is_active(c) || sw_streq(container_project(c), p->name))
				add_container(&u, h, c);
		}
	return describe_outsider(&u, p->name, p->together, kind, "adopt");
}

static void add_networks(struct uses *u, struct use use, const Pb__ServiceSpec *s)
{
	for (size_t i = 0; i < s->task->n_networks; i++)
		uses_add(u, use, "network", s->task->networks[i]->name, "");
}

char *neighbors_here(const Pb__AdoptRecord *r, const struct object_list *services,
		     char *const *together, const char *kind)
{
	const struct use own = {r->spec->name};
	sw_auto(uses) struct uses u = {0};

	for (size_t i = 0; i < r->n_volumes; i++)
		uses_add(&u, own, "volume", r->volumes[i]->name, "");
	for (size_t i = 0; i < r->spec->n_services; i++) /* it may have been removed here */
		add_networks(&u, own, r->spec->services[i]);
	for (size_t i = 0; i < services->n_items; i++) {
		const Pb__ServiceSpec *s = ((const Pb__Service *)services->items[i])->spec;
		const struct use use = {msg_kv_get(s->labels, s->n_labels, STACK_LABEL) ?: "",
					s->name};
		const Pb__ContainerSpec *c = s->task->container;

		add_networks(&u, use, s);
		/* A volume that the project has got since the move stays here. */
		for (size_t k = 0; k < c->n_mounts && !sw_streq(use.project, own.project); k++)
			if (c->mounts[k]->type == PB__MOUNT_TYPE__MOUNT_VOLUME)
				uses_add(&u, use, "volume", c->mounts[k]->source, "");
	}
	return describe_outsider(&u, own.project, together, kind, "adopt --back");
}
