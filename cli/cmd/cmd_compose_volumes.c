/* `compose volumes`: lists the named volumes that a project has created. */
#include "cli/cmd/cmd.h"

#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/compose_view.h"
#include "proto/container.h"
#include "proto/msg.h"

static bool is_mounted_by_selection(const struct compose_view *v, const char *name)
{
	for (size_t i = 0; i < v->n_containers; i++) {
		const Pb__ContainerSpec *c = v->containers[i].service->spec->task->container;

		for (size_t k = 0; k < c->n_mounts; k++)
			if (sw_streq(c->mounts[k]->source, name))
				return true;
	}
	return false;
}

int cmd_compose_volumes(struct cli *cli, struct sw_error *err)
{
	static const char *const headers[] = {"Name", "VOLUME NAME", NULL};
	sw_auto(compose_view) struct compose_view v = {0};
	sw_auto(object_list) struct object_list volumes = {0};
	sw_autojson json_t *rows = json_array();
	int rc = compose_view_open(cli, cli->args, 0, &v, err)
			 ?: cli_fetch_all(cli, PB__KIND__KIND_VOLUME, &volumes, err);

	for (size_t i = 0; rc == 0 && i < volumes.n_items; i++) {
		const Pb__VolumeSpec *s = ((const Pb__Volume *)volumes.items[i])->spec;

		if (!sw_streq(msg_kv_get(s->labels, s->n_labels, STACK_LABEL) ?: "", v.name) ||
		    (cli->n_args > 0 && !is_mounted_by_selection(&v, s->name)))
			continue;
		json_array_append_new(
			rows, json_pack("{ss ss ss ss}", "ID", s->name, "Name", s->name, "Driver",
					*s->driver != 0 ? s->driver : "local", "Scope", "local"));
	}
	return rc ?: cli_print_rows(cli, rows, "table {{.Driver}}\t{{.Name}}", headers, err);
}
