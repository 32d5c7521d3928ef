/*
 * A node has one copy of a source that containers write to, and any task that starts brings it up to date
 * with its own tree. So a one-off task must not have the checkout's, or the running services would get it.
 */
#include "cli/project/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/data/project_mount.h"

#include <stdio.h>

/* Returns a deployed mount of a shared copy that is inside the source or, with `is_around`, around it. */
static const Pb__Mount *find_overlap(const struct sending *s, const struct source *source,
				     bool is_around)
{
	for (size_t i = 0; i < s->facts->services.n_items; i++) {
		const Pb__Service *service = (const Pb__Service *)s->facts->services.items[i];
		const Pb__ContainerSpec *c = service->spec->task->container;

		for (size_t k = 0; !service->one_off && k < c->n_mounts; k++) {
			const Pb__Mount *m = c->mounts[k];

			if (m->project == NULL || !m->project->shared)
				continue;
			if ((is_around ? entry_path_below(source->place, m->source)
				       : entry_path_below(m->source, source->place)) != NULL)
				return m;
		}
	}
	return NULL;
}

/* Unlike source->deployed, this passes over the tasks of earlier runs. */
static const Pb__Mount *find_released(const struct sending *s, const struct source *source)
{
	for (size_t i = 0; i < s->facts->services.n_items; i++) {
		const Pb__Service *service = (const Pb__Service *)s->facts->services.items[i];
		const Pb__ContainerSpec *c = service->spec->task->container;

		for (size_t k = 0; !service->one_off && k < c->n_mounts; k++)
			if (c->mounts[k]->project != NULL &&
			    sw_streq(c->mounts[k]->source, source->place))
				return c->mounts[k];
	}
	return NULL;
}

static void replace_content(struct source *source, const char *tree)
{
	pack_fini(&source->pack);
	source->pack = (struct pack){0};
	snprintf(source->pack.tree, sizeof source->pack.tree, "%s", tree);
	free(take_ptr(&source->real_path));
}

static void keep_released(const struct sending *s, struct source *source, const Pb__Mount *released)
{
	bool is_shared = released->project->shared || source_is_shared(s, source);

	if (sw_streq(released->project->tree, source->pack.tree) ||
	    (s->terms.tries_own_files && !is_shared))
		return;
	reporter_warn(s->out, "%s has changed here, but the deployed files are used; %s",
		      source->shown_name,
		      is_shared ? "only \"swarmctl up\" sends the new ones"
				: "to try the new ones, add --build");
	replace_content(source, released->project->tree);
	source->type = released->project->is_file ? SOURCE_FILE : SOURCE_DIRECTORY;
	source->deployed = released;
}

static int keep_source(const struct sending *s, struct source *source, struct sw_error *err)
{
	const Pb__Mount *released = find_released(s, source);

	if (released != NULL) {
		keep_released(s, source, released);
		return 0;
	}
	if (!source_is_shared(s, source))
		return 0;
	const Pb__Mount *around = find_overlap(s, source, /* is_around */ true);
	const Pb__Mount *overlap = around ?: find_overlap(s, source, /* is_around */ false);

	if (around != NULL && source->type == SOURCE_DIRECTORY) {
		replace_content(source, ""); /* it is a part of what has been sent */
		return 0;
	}
	if (overlap == NULL)
		return 0;
	sw_autofree char *name = project_mount_name(overlap);

	return sw_fail(
		err, SW_EPRECOND,
		"sending %s would change %s, which a deployed service mounts: mount only that, "
		"or deploy this service with \"swarmctl up\"",
		source->shown_name, name);
}

int sources_keep_deployed(struct sending *s, struct sw_error *err)
{
	for (size_t i = 0; i < s->n_sources; i++)
		if (source_has_content(&s->sources[i]) && keep_source(s, &s->sources[i], err) != 0)
			return err->code;
	return 0;
}
