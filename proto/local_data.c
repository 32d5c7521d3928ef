#include "proto/local_data.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/expand.h"

#include <string.h>

/*
 * Whether the mount is a volume whose content exists on one node only. A name with a .Node
 * placeholder does not count, because it refers to a different volume on each node.
 */
static bool is_local_volume(const Pb__Mount *m)
{
	return m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && *m->source != 0 && !m->cache &&
	       m->n_driver_opts == 0 && (*m->driver == 0 || sw_streq(m->driver, "local")) &&
	       strstr(m->source, ".Node") == NULL;
}

bool local_data_is_used(const Pb__TaskSpec *spec)
{
	const Pb__ContainerSpec *c = spec != NULL ? spec->container : NULL;

	for (size_t i = 0; c != NULL && i < c->n_mounts; i++)
		if (is_local_volume(c->mounts[i]))
			return true;
	return false;
}

/*
 * Expands "data-{{.Task.Slot}}" to "data-1". Returns NULL for an invalid template, which the agent
 * will reject in any case.
 */
static char *expand_volume_name(const char *source, const Pb__Service *s, const Pb__Task *t)
{
	const struct expand_values values = {.service_id = t->service_id,
					     .service_name = s->spec->name,
					     .labels = s->spec->labels,
					     .n_labels = s->spec->n_labels,
					     .task_id = t->id,
					     .hostname = "",
					     .os = "",
					     .arch = "",
					     .slot = t->slot};
	struct sw_error ignored;
	char *name = NULL;
	json_t *data;

	if (strstr(source, "{{") == NULL)
		return sw_strdup(source);
	data = expand_new_template_data(&values);
	(void)!expand_text(source, data, &name, &ignored);
	json_decref(data);
	return name;
}

char **local_data_volumes(const Pb__Service *s, const Pb__TaskSpec *spec, const Pb__Task *t)
{
	const Pb__ContainerSpec *c = spec != NULL ? spec->container : NULL;
	char **names = NULL;

	for (size_t i = 0; c != NULL && s != NULL && t->slot != 0 && i < c->n_mounts; i++) {
		sw_autofree char *name = is_local_volume(c->mounts[i])
						 ? expand_volume_name(c->mounts[i]->source, s, t)
						 : NULL;

		if (name != NULL && !sw_strv_has(names, name))
			names = sw_strv_add(names, name);
	}
	return names;
}
