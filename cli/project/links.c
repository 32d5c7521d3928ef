/*
 * Finds the links that work in the project, but not in a container. A link is sent as it is, so what it
 * leads to must be mounted too. Certbot's `live` folder is the usual case.
 */
#include "cli/project/internal.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "proto/msg.h"

/* A link such as /dev/stdout, or a virtual environment's Python, is meant for the image's own file. */
static bool is_in_every_image(const char *path)
{
	static const char *const dirs[] = {"/bin",  "/dev",  "/lib", "/lib64",
					   "/proc", "/sbin", "/sys", "/usr"};

	for (size_t i = 0; i < SW_COUNT(dirs); i++)
		if (sw_path_is_within(path, dirs[i]))
			return true;
	return false;
}

static bool is_mounted(const Pb__ContainerSpec *c, const char *path)
{
	for (size_t i = 0; i < c->n_mounts; i++) {
		sw_autofree char *target = sw_path_clean_absolute(c->mounts[i]->target);

		if (sw_path_is_within(path, target))
			return true;
	}
	return false;
}

/* Returns the path in the container that the link leads to, or NULL if that is as it should be. */
static char *find_stray_end(const struct source *source, const Pb__ContainerSpec *c,
			    const Pb__Mount *m, const Pb__ProjectEntry *e)
{
	if (*e->link == 0 || (*e->link == '/' && is_in_every_image(e->link)))
		return NULL;
	sw_autofree char *parent = entry_path_parent(e->path);
	sw_autofree char *target = sw_path_clean_absolute(m->target);
	sw_autofree char *dir = sw_path_resolve(target, parent);
	sw_autofree char *end = sw_path_resolve(dir, e->link);
	sw_autofree char *here = sw_asprintf("%s/%s", source->real_path, e->path);
	sw_autofree char *end_here = is_mounted(c, end) ? NULL : realpath(here, NULL);

	/* One that leads nowhere here was made for the container. */
	return end_here != NULL ? take_ptr(&end) : NULL;
}

static bool has_same_mounts(const Pb__ContainerSpec *a, const Pb__ContainerSpec *b)
{
	for (size_t i = 0; a->n_mounts == b->n_mounts && i < a->n_mounts; i++)
		if (!msg_equal(&a->mounts[i]->base, &b->mounts[i]->base))
			return false;
	return a->n_mounts == b->n_mounts;
}

/* `up` remembers a remark, so that an edit of another file in the folder does not repeat it. */
static void warn_once(const struct sending *s, const Pb__ServiceSpec *service, const char *text)
{
	const Pb__ServiceSpec *deployed = sources_find_deployed(s, service->name);
	sw_autofree char *remark = sw_asprintf("warning: %s\n", text);

	if (deployed != NULL &&
	    has_same_mounts(deployed->task->container, service->task->container))
		remarks_add_silently(&s->out->remarks, remark);
	else if (s->out->remarks.are_held)
		remarks_add(&s->out->remarks, remark, 0);
	else
		reporter_warn(s->out, "%s", text);
}

static void check_mount(const struct sending *s, const struct source *source,
			const Pb__ServiceSpec *service, const Pb__Mount *m)
{
	const Pb__ProjectListing *l = source->pack.scan.listing;

	for (size_t i = 0; l != NULL && i < l->n_entries; i++) {
		sw_autofree char *end =
			find_stray_end(source, service->task->container, m, l->entries[i]);

		if (end == NULL)
			continue;
		sw_autofree char *text = sw_asprintf(
			"%s/%s is a link to %s. In service %s, that is %s, which is in none of its "
			"mounts: mount what the link leads to there, or a folder that has both",
			source->shown_name, l->entries[i]->path, l->entries[i]->link, service->name,
			end);

		warn_once(s, service, text);
		return; /* its neighbors usually have the same cause */
	}
}

void links_check(const struct sending *s, const Pb__ServiceSpec *service)
{
	const Pb__ContainerSpec *c = service->task->container;

	for (size_t i = 0; i < c->n_mounts; i++)
		for (size_t k = 0; c->mounts[i]->project != NULL && k < s->n_sources; k++)
			if (sw_streq(c->mounts[i]->source, s->sources[k].place)) {
				check_mount(s, &s->sources[k], service, c->mounts[i]);
				break;
			}
}
