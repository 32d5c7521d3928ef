/* `down`: removes a Compose project's stack and, with --volumes, its volumes and logs. */
#include "cli/cmd/cmd.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/compose_state.h"
#include "cli/project/project.h"
#include "proto/container.h"
#include "proto/msg.h"
#include "proto/volume_name.h"

/*
 * Finds the volumes that the stack created. If the project's files were read, only those that they
 * still declare count: one that has since become external may be somebody else's by now.
 */
static int find_named_volumes(struct cli *cli, const char *stack_name,
			      const struct compose_result *project, char ***names,
			      struct sw_error *err)
{
	sw_auto(object_list) struct object_list volumes = {0};
	int rc = cli_fetch_all(cli, PB__KIND__KIND_VOLUME, &volumes, err);

	for (size_t i = 0; rc == 0 && i < volumes.n_items; i++) {
		const Pb__VolumeSpec *v = ((const Pb__Volume *)volumes.items[i])->spec;
		const char *owner = msg_kv_get(v->labels, v->n_labels, STACK_LABEL);
		bool is_declared = sw_strv_has(project->own_volumes, v->name);

		if (owner != NULL && sw_streq(owner, stack_name) &&
		    (is_declared || project->name == NULL))
			*names = sw_strv_add(*names, v->name);
		else if (is_declared)
			cli_warn("volume %s is kept, because this project did not create it",
				 v->name);
	}
	return rc;
}

static int find_anonymous_volumes(struct cli *cli, const Pb__Service *const *services,
				  size_t n_services, char ***names, struct sw_error *err)
{
	const Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;
	sw_automsg Pb__UsageReply *r = NULL;
	int rc = cli_call_rpc(cli, METHOD_Volumes, &request.base, &r, err);

	for (size_t i = 0; rc == 0 && i < r->n_nodes; i++)
		for (size_t k = 0; k < r->nodes[i]->n_volumes; k++) {
			const char *name = r->nodes[i]->volumes[k]->name;
			sw_autofree char *owner = anonymous_volume_owner(name);
			uint64_t id;

			if (owner == NULL || !sw_id_parse(owner, &id) || sw_strv_has(*names, name))
				continue;
			for (size_t j = 0; j < n_services; j++)
				if (services[j]->id == id)
					*names = sw_strv_add(*names, name);
		}
	return rc;
}

int compose_remove_volumes(struct cli *cli, char ***names, const Pb__Service *const *services,
			   size_t n_services, struct sw_error *err)
{
	sw_autostrv char **words = sw_strv_split("volume rm --force --", ' ');
	int rc = find_anonymous_volumes(cli, services, n_services, names, err);

	if (rc != 0 || *names == NULL)
		return rc;
	for (char **name = *names; *name != NULL; name++)
		words = sw_strv_add(words, *name);
	puts("Removing volumes:");
	return cli_run_nested(cli, (const char *const *)words, err);
}

int compose_remove_stack(struct cli *cli, const struct compose_view *v, struct sw_error *err)
{
	sw_autostrv char **words =
		sw_strv_add(cli_forward_options(cli, "stack rm", "timeout"), v->name);

	if (v->stack_id != 0)
		return cli_run_nested(cli, (const char *const *)words, err);
	fprintf(stderr, "Nothing found in stack: %s\n", v->name);
	return 0;
}

/*
 * Two files may share a project's name, as compose.yaml and compose.test.yaml do. Like Compose,
 * `compose down` leaves the other file's services alone. Returns whether there are such orphans, and
 * adds the keys of the remaining services to *keys.
 */
static bool spare_orphans(const struct cli *cli, const struct compose_view *v, char ***keys)
{
	bool has_orphans = false;

	if (!sw_streq(cli->command->name, "compose down") || v->files.name == NULL ||
	    cli_flag_is_on(cli, "remove-orphans"))
		return false;
	for (size_t i = 0; i < v->services.n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)v->services.items[i];
		sw_autofree char *key = compose_key_of_service(s);

		if (compose_has_service(&v->files, key)) {
			*keys = sw_strv_add(*keys, key);
		} else if (!s->removing && !s->one_off) {
			has_orphans = true;
			cli_warn(
				"service %s stays, because these files do not define it; to remove "
				"it, use --remove-orphans",
				s->spec->name);
		}
	}
	return has_orphans;
}

/* `keys` is NULL if the whole stack has gone. */
static int remove_logs(struct cli *cli, const char *stack_name, char *const *keys,
		       struct sw_error *err)
{
	sw_automsg Pb__VolumesRequest *request = msg_new(&pb__volumes_request__descriptor);
	sw_automsg Pb__UsageReply *r = NULL;
	bool had_logs = false;
	int rc;

	if (keys != NULL && *keys == NULL)
		return 0;
	msg_set_str(&request->remove_logs_of_stack, stack_name);
	for (; keys != NULL && *keys != NULL; keys++) {
		sw_autofree char *name = sw_asprintf("%s_%s", stack_name, *keys);

		msg_add_str(&request->remove_logs_of_services, &request->n_remove_logs_of_services,
			    name);
	}
	rc = cli_call_rpc(cli, METHOD_Volumes, &request->base, &r, err);
	for (size_t i = 0; rc == 0 && i < r->n_nodes; i++) {
		had_logs |= r->nodes[i]->removed_logs;
		if (*r->nodes[i]->error != 0)
			cli_warn("node %s may still have logs of %s (%s): run this command again "
				 "later, or wait until they expire",
				 r->nodes[i]->node, stack_name, r->nodes[i]->error);
	}
	if (had_logs)
		fprintf(stderr, "Deleted logs of %s\n", stack_name);
	return rc;
}

int cmd_down(struct cli *cli, struct sw_error *err)
{
	sw_auto(compose_view) struct compose_view v = {0};
	sw_autostrv char **volumes = NULL, **own_keys = NULL;
	char *const *keys = cli->args; /* NULL if the whole stack goes */
	char *const no_keys[] = {NULL};
	int rc = compose_find_project(cli, &v.files, &v.name, err);

	if (rc != 0)
		return rc;
	cli_name_context(cli, "Taking down", v.name);
	if (cli_option_value(cli, "rmi") != NULL)
		cli_warn(
			"--rmi has no effect: a node removes unused images when it needs the room");
	rc = project_check_claim(cli, &v.files, err)
		     ?: compose_view_refresh(cli, keys, VIEW_ONE_OFFS, &v, err);
	if (rc == 0 && keys == NULL && spare_orphans(cli, &v, &own_keys)) {
		keys = own_keys ?: no_keys;
		compose_view_select(&v, keys, VIEW_ONE_OFFS);
	}
	/* A removal gives each container its own grace period, so another one needs a stop. */
	if (rc == 0 && cli_option_value(cli, "stop-timeout") != NULL)
		rc = compose_stop_selection(cli, &v, err);
	if (rc == 0)
		rc = keys != NULL ? compose_remove_services(cli, &v, keys, err)
				  : compose_remove_stack(cli, &v, err);
	if (rc != 0 || cli->exit_status != 0 || !cli_flag_is_on(cli, "volumes"))
		return rc;
	if (remove_logs(cli, v.name, keys, err) != 0)
		return err->code;
	if (cli->n_args > 0) {
		cli_warn("named volumes are kept, because other services may need them");
		return 0;
	}
	return find_named_volumes(cli, v.name, &v.files, &volumes, err)
		       ?: compose_remove_volumes(cli, &volumes,
						 (const Pb__Service *const *)v.services.items,
						 keys == NULL ? v.services.n_items : 0, err);
}
