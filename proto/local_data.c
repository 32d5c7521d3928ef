#include "proto/local_data.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/expand.h"

#include <string.h>

static bool has_node_placeholder(const char *name)
{
	for (const char *p = name, *end;
	     (p = strstr(p, "{{")) != NULL && (end = strstr(p, "}}")) != NULL; p = end)
		if (memmem(p, (size_t)(end - p), ".Node", strlen(".Node")) != NULL)
			return true;
	return false;
}

/*
 * Whether the mount is a named volume whose data is stored on a single node, so that a task would
 * lose the data by moving. A volume that is marked as a cache does not count, because tasks can do
 * without its data. Nor does a volume with a node placeholder such as {{.Node.ID}} in its name,
 * because each node is meant to have its own.
 */
static bool is_local_volume(const Pb__Mount *m)
{
	return m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && *m->source != 0 && !m->cache &&
	       m->n_driver_opts == 0 && (*m->driver == 0 || sw_streq(m->driver, "local")) &&
	       !has_node_placeholder(m->source);
}

bool spec_uses_local_volumes(const Pb__TaskSpec *spec)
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
static char *expand_volume_name(const char *source, const Pb__Service *service,
				const Pb__Task *task)
{
	const struct placeholder_values values = {.service_id = task->service_id,
						  .service_name = service->spec->name,
						  .service_labels = service->spec->labels,
						  .n_service_labels = service->spec->n_labels,
						  .task_id = task->id,
						  .node_hostname = "",
						  .os = "",
						  .arch = "",
						  .slot = task->slot};
	struct sw_error ignored;
	char *name = NULL;
	json_t *data;

	if (strstr(source, "{{") == NULL)
		return sw_strdup(source);
	data = template_data_new(&values);
	(void)!expand_text(source, data, &name, &ignored);
	json_decref(data);
	return name;
}

char **task_get_local_volumes(const Pb__Service *service, const Pb__TaskSpec *spec,
			      const Pb__Task *task)
{
	const Pb__ContainerSpec *c = spec != NULL ? spec->container : NULL;
	char **names = NULL;

	/* The tasks of a global service have slot 0, and are skipped. */
	for (size_t i = 0; c != NULL && service != NULL && task->slot != 0 && i < c->n_mounts;
	     i++) {
		sw_autofree char *name =
			is_local_volume(c->mounts[i])
				? expand_volume_name(c->mounts[i]->source, service, task)
				: NULL;

		if (name != NULL && !sw_strv_has(names, name))
			names = sw_strv_add(names, name);
	}
	return names;
}
