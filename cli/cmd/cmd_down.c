/* `down`: removes a Compose project's stack and, with --volumes, its volumes and logs. */
#include "cli/cmd/cmd.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/cmd/compose_state.h"
#include "cli/cmd/compose_view.h"
#include "cli/cmd/preview_command.h"
#include "cli/cmd/silent_nodes.h"
#include "cli/cmd/steps.h"
#include "cli/cmd/volume_removal.h"
#include "cli/image/project_images.h"
#include "cli/project/project.h"
#include "proto/container.h"
#include "proto/data/project_mount.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/volume_name.h"

#include <unistd.h>

/* ---- what goes ---- */

struct plan {
	const struct compose_view *view;
	char *const *named_keys; /* from the command line, or NULL */
	bool follows_compose;    /* `compose down`, which removes no more than Compose's does */
	bool removes_orphans;
	/* The rest is filled in by plan_services. */
	const Pb__Service **removed;
	size_t n_removed;
	const Pb__Service **erased; /* those of them whose anonymous volumes -v deletes */
	size_t n_erased;
	char **volumes_in_use;   /* by the services that stay */
	char **volumes_of_named; /* those that the named services mount now */
	bool keeps_stack;
};

static void plan_fini(struct plan *p)
{
	free(p->removed);
	free(p->erased);
	sw_strv_free(p->volumes_in_use);
	sw_strv_free(p->volumes_of_named);
}

static bool is_inactive(const struct plan *p, const char *key)
{
	sw_autofree char *name = sw_asprintf("%s_%s", p->view->name, key);

	return p->named_keys == NULL && sw_strv_has(p->view->files.omitted_services, name);
}

/* Two files may share a project's name, as compose.yaml and compose.test.yaml do. */
static bool is_orphan(const struct plan *p, const char *key)
{
	return p->named_keys == NULL && p->view->files.name != NULL &&
	       !compose_has_service(&p->view->files, key);
}

/* Returns NULL if the service goes. */
static const char *why_service_stays(const struct plan *p, const Pb__Service *s, const char *key)
{
	if (!p->follows_compose)
		return NULL;
	if (is_inactive(p, key))
		return "its profile is not active; to remove it, use --profile";
	if (s->one_off && !p->removes_orphans)
		return "\"run\" started it; to remove it, use --remove-orphans";
	if (is_orphan(p, key) && !p->removes_orphans)
		return "these files do not define it; to remove it, use --remove-orphans";
	return NULL;
}

/* Whether -v leaves a service's logs and anonymous volumes, even if the service goes. */
static bool keeps_data_of(const struct plan *p, const char *key)
{
	if (p->follows_compose)
		return is_inactive(p, key) || is_orphan(p, key);
	return p->view->files.has_active_profile && is_inactive(p, key);
}

/* Returns NULL if -v deletes this volume of the stack's. */
static const char *why_volume_stays(const struct plan *p, const char *name)
{
	const struct compose_result *files = &p->view->files;

	if (sw_strv_has(p->volumes_in_use, name))
		return "a service that stays mounts it";
	if (p->named_keys != NULL) /* naming a service activates its profile */
		return NULL;
	if (p->follows_compose && files->name != NULL && !sw_strv_has(files->active_volumes, name))
		return "no active service mounts it";
	if (!p->follows_compose && files->has_active_profile &&
	    sw_strv_has(files->inactive_volumes, name))
		return "a service of another profile mounts it";
	return NULL;
}

static void add_mounted(const Pb__Service *s, char ***names)
{
	const Pb__ContainerSpec *c = s->spec->task != NULL ? s->spec->task->container : NULL;

	for (size_t i = 0; c != NULL && i < c->n_mounts; i++)
		*names = sw_strv_add(*names, c->mounts[i]->source);
}

/* As in Compose, the files decide, so that it makes no difference whether the service is deployed. */
static bool is_volume_selected(const struct plan *p, const char *name)
{
	if (p->named_keys == NULL)
		return true;
	if (p->view->files.name == NULL)
		return sw_strv_has(p->volumes_of_named, name);
	for (char *const *key = p->named_keys; *key != NULL; key++) {
		sw_autofree char *pair = sw_asprintf("%s=%s", *key, name);

		if (sw_strv_has(p->view->files.service_volumes, pair))
			return true;
	}
	return false;
}

static void keep_service(struct plan *p, const Pb__Service *s, const char *reason)
{
	p->keeps_stack = true;
	add_mounted(s, &p->volumes_in_use);
	cli_warn("service %s stays, because %s", s->spec->name, reason);
}

static void plan_services(struct plan *p)
{
	const struct object_list *services = &p->view->services;

	p->removed = sw_new_n(const Pb__Service *, services->n_items + 1);
	p->erased = sw_new_n(const Pb__Service *, services->n_items + 1);
	p->keeps_stack = p->named_keys != NULL;
	for (size_t i = 0; i < services->n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)services->items[i];
		sw_autofree char *key = compose_key_of_service(s);
		const char *reason = why_service_stays(p, s, key);

		if (p->named_keys != NULL && !sw_strv_has(p->named_keys, key)) {
			add_mounted(s, &p->volumes_in_use);
			continue;
		}
		add_mounted(s, &p->volumes_of_named);
		if (!s->removing && reason != NULL)
			keep_service(p, s, reason);
		else if (!s->removing)
			p->removed[p->n_removed++] = s;
		if (reason == NULL && !keeps_data_of(p, key))
			p->erased[p->n_erased++] = s;
	}
}

/* Whether -v deletes all of the stack's logs, with those of services that are long gone. */
static bool erases_all_logs(const struct plan *p)
{
	const struct compose_result *files = &p->view->files;

	return !p->keeps_stack && p->n_erased == p->view->services.n_items &&
	       (files->omitted_services == NULL ||
		!(p->follows_compose || files->has_active_profile));
}

/* Otherwise, it deletes the logs of these services, whether or not they are deployed. */
static char **list_keys_with_erased_logs(const struct plan *p)
{
	const Pb__ProjectIdentity *outline = p->named_keys == NULL ? p->view->files.outline : NULL;
	char **keys = NULL;

	for (size_t i = 0; i < sw_strv_len(p->named_keys); i++)
		keys = sw_strv_add(keys, p->named_keys[i]);
	for (size_t i = 0; outline != NULL && i < outline->n_services; i++)
		if (!keeps_data_of(p, outline->services[i]->name))
			keys = sw_strv_add(keys, outline->services[i]->name);
	for (size_t i = 0; i < p->n_erased; i++) {
		sw_autofree char *key = compose_key_of_service(p->erased[i]);

		if (!sw_strv_has(keys, key))
			keys = sw_strv_add(keys, key);
	}
	return keys;
}

/* ---- removing it ---- */

/*
 * Finds the volumes that the stack created. If the project's files were read, only those that they
 * still declare count: one that has since become external may be somebody else's by now. `staying`
 * gets the other declared volumes.
 */
static int find_named_volumes(struct cli *cli, const struct plan *p, char ***names, char ***staying,
			      struct sw_error *err)
{
	sw_auto(object_list) struct object_list volumes = {0};
	int rc = cli_fetch_all(cli, PB__KIND__KIND_VOLUME, &volumes, err);

	for (size_t i = 0; rc == 0 && i < volumes.n_items; i++) {
		const Pb__VolumeSpec *v = ((const Pb__Volume *)volumes.items[i])->spec;
		const char *owner = msg_kv_get(v->labels, v->n_labels, STACK_LABEL);
		bool is_own = owner != NULL && sw_streq(owner, p->view->name);
		const char *reason =
			is_own ? why_volume_stays(p, v->name) : "this project did not create it";

		bool is_meant = is_volume_selected(p, v->name) &&
				(p->view->files.name != NULL
					 ? sw_strv_has(p->view->files.own_volumes, v->name)
					 : is_own);

		if (is_meant && reason != NULL)
			cli_warn("volume %s is not removed, because %s", v->name, reason);
		if (is_meant && reason == NULL)
			*names = sw_strv_add(*names, v->name);
		else
			*staying = sw_strv_add(*staying, v->name);
	}
	return rc;
}

static void add_if_anonymous(const char *name, const Pb__Service *const *services,
			     size_t n_services, char ***names)
{
	sw_autofree char *owner = anonymous_volume_owner(name);
	uint64_t id;

	if (owner == NULL || !sw_id_parse(owner, &id) || sw_strv_has(*names, name))
		return;
	for (size_t i = 0; i < n_services; i++)
		if (services[i]->id == id)
			*names = sw_strv_add(*names, name);
}

static int find_anonymous_volumes(struct cli *cli, const Pb__Service *const *services,
				  size_t n_services, char ***names, struct sw_error *err)
{
	const Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;
	sw_automsg Pb__UsageReply *r = NULL;
	sw_auto(silent_nodes) struct silent_nodes silent = {0};

	if (cli_call_rpc(cli, METHOD_Volumes, &request.base, &r, err) != 0 ||
	    silent_nodes_read(cli, r, &silent, err) != 0)
		return err->code;
	for (size_t i = 0; i < r->n_nodes; i++)
		for (size_t k = 0; k < r->nodes[i]->n_volumes; k++)
			add_if_anonymous(r->nodes[i]->volumes[k]->name, services, n_services,
					 names);
	/* These can't be removed, and the user must learn that. */
	for (size_t i = 0; i < silent.copies.n_items; i++) {
		const Pb__VolumeCopy *copy = (const Pb__VolumeCopy *)silent.copies.items[i];

		if (!tie_is_unnamed(copy->name) && silent_nodes_find(&silent, copy) != NULL)
			add_if_anonymous(copy->name, services, n_services, names);
	}
	return 0;
}

int compose_remove_volumes(struct cli *cli, char ***names, const Pb__Service *const *services,
			   size_t n_services, struct sw_error *err)
{
	if (find_anonymous_volumes(cli, services, n_services, names, err) != 0)
		return err->code;
	if (*names == NULL)
		return 0;
	const struct removal_order order = {*names, reporter_progress(cli_reporter(cli)),
					    cli_flag_is_on(cli, "purge"), .may_be_missing = true,
					    .takes_all_copies = true};

	fputs("Removing volumes:\n", order.stream);
	return volumes_remove(cli, &order, err);
}

int compose_remove_exited_one_offs(struct cli *cli, struct compose_view *v, struct sw_error *err)
{
	int rc = compose_view_refresh(cli, NULL, VIEW_ONE_OFFS, v, err);
	sw_autofree const Pb__Service **exited = sw_new_n(const Pb__Service *, v->n_containers + 1);
	size_t n = 0;

	for (size_t i = 0; i < v->n_containers; i++)
		if (v->containers[i].service->one_off && task_has_ended(v->containers[i].task))
			exited[n++] = v->containers[i].service;
	return rc ?: compose_remove_services(cli, v, exited, n, err);
}

int compose_remove_stack(struct cli *cli, const struct compose_view *v, struct sw_error *err)
{
	if (v->stack_id == 0) {
		fprintf(stderr, "Nothing found in stack: %s\n", v->name);
		return 0;
	}
	if (stack_remove(cli, v->name, err) != 0)
		return err->code;
	for (size_t i = 0; cli->exit_status == 0 && i < v->n_containers; i++)
		report_resource("Container", v->containers[i].name, "Removed");
	return 0;
}

/* The caller frees the result. */
static char *name_owners_of_logs(const Pb__VolumesRequest *request)
{
	struct sw_buf names = SW_BUF_INIT(SIZE_MAX);

	if (request->n_remove_logs_of_services == 0)
		return sw_strdup(request->remove_logs_of_stack);
	for (size_t i = 0; i < request->n_remove_logs_of_services; i++)
		sw_buf_addf(&names, "%s%s", i > 0 ? ", " : "", request->remove_logs_of_services[i]);
	return sw_buf_take(&names);
}

static int remove_logs(struct cli *cli, const struct plan *p, struct sw_error *err)
{
	sw_autostrv char **keys = erases_all_logs(p) ? NULL : list_keys_with_erased_logs(p);
	const char *stack_name = p->view->name;
	sw_automsg Pb__VolumesRequest *request = msg_new(&pb__volumes_request__descriptor);
	sw_automsg Pb__UsageReply *r = NULL;
	bool had_logs = false;
	int rc;

	if (keys == NULL && !erases_all_logs(p))
		return 0;
	msg_set_str(&request->remove_logs_of_stack, stack_name);
	for (char **key = keys; key != NULL && *key != NULL; key++) {
		sw_autofree char *name = sw_asprintf("%s_%s", stack_name, *key);

		msg_add_str(&request->remove_logs_of_services, &request->n_remove_logs_of_services,
			    name);
	}
	sw_autofree char *whose = name_owners_of_logs(request);

	rc = cli_call_rpc(cli, METHOD_Volumes, &request->base, &r, err);
	for (size_t i = 0; rc == 0 && i < r->n_nodes; i++) {
		had_logs |= r->nodes[i]->removed_logs;
		if (*r->nodes[i]->error != 0)
			cli_warn("node %s may still have logs of %s (%s): run this command again "
				 "later, or wait until they expire",
				 r->nodes[i]->node, whose, r->nodes[i]->error);
	}
	if (had_logs)
		fprintf(stderr, "Deleted logs of %s\n", whose);
	return rc;
}

/* A removal gives each container its own grace period, so another one needs a stop. */
static int stop_removed_containers(struct cli *cli, const struct plan *p, struct sw_error *err)
{
	struct compose_view selection = *p->view; /* borrows everything */
	sw_autofree struct compose_container *containers =
		sw_new_n(struct compose_container, p->view->n_containers + 1);

	selection.containers = containers;
	selection.n_containers = 0;
	for (size_t i = 0; i < p->view->n_containers; i++) {
		const struct compose_container *c = &p->view->containers[i];

		if (why_service_stays(p, c->service, c->key) == NULL)
			containers[selection.n_containers++] = *c;
	}
	return compose_stop_selection(cli, &selection, err);
}

/* Sets *ret to an empty list if nothing of the project is left. */
static int list_data(struct cli *cli, const char *stack, Pb__DataListReply **ret,
		     struct sw_error *err)
{
	Pb__DataListRequest request = PB__DATA_LIST_REQUEST__INIT;

	request.stack = (char *)stack;
	int rc = cli_call_rpc(cli, METHOD_DataList, &request.base, ret, err);

	if (rc == SW_ENOTFOUND)
		*ret = msg_new(&pb__data_list_reply__descriptor);
	return rc == SW_ENOTFOUND ? 0 : rc;
}

/* Kept data goes unless it is that of a volume which stays. A project's key leaves all of it to a full operator. */
static bool is_kept_data_to_delete(struct cli *cli, const struct plan *p, const Pb__DataItem *item,
				   char *const *staying)
{
	sw_autofree char *original = member_name_before_keeping(item->name);
	bool is_deleted = item->leftover != NULL && item->leftover->deleted_ms != 0;

	if (member_kept_suffix(item->name) == NULL || client_is_scoped(cli->client) ||
	    (is_deleted && !cli_flag_is_on(cli, "purge")))
		return false;
	if (*original == '/' || volume_name_is_anonymous(original))
		return true;
	if (sw_strv_has(staying, original) || why_volume_stays(p, original) != NULL)
		return false;
	return p->view->files.name == NULL || sw_strv_has(p->view->files.own_volumes, original);
}

/*
 * Compose's -v leaves mounted folders alone, and so does ours. But Compose's are in plain sight,
 * while the project's copies of them are on the nodes, and may hold a copy of production's data.
 */
static void name_folders_that_stay(const Pb__DataListReply *list)
{
	for (size_t i = 0; i < list->n_items; i++) {
		const Pb__DataItem *item = list->items[i];

		if (!sw_path_is_within(item->name, PROJECTS_DIR) ||
		    member_kept_suffix(item->name) != NULL)
			continue;
		sw_autofree char *name = member_display_name(item->name);
		sw_autofree char *command = tie_command("rm", item->name);

		cli_warn("%s stays on %s, because --volumes deletes no folders. To delete it: %s",
			 name, item->node, command);
	}
}

static int remove_data(struct cli *cli, const struct plan *p, struct sw_error *err)
{
	sw_autostrv char **volumes = NULL, **staying = NULL;
	sw_automsg Pb__DataListReply *list = NULL;

	if (remove_logs(cli, p, err) != 0 ||
	    find_named_volumes(cli, p, &volumes, &staying, err) != 0 ||
	    (!p->keeps_stack && list_data(cli, p->view->name, &list, err) != 0))
		return err->code;
	for (size_t i = 0; list != NULL && i < list->n_items; i++) {
		sw_autofree char *name = member_display_name(list->items[i]->name);

		if (is_kept_data_to_delete(cli, p, list->items[i], staying) &&
		    !sw_strv_has(volumes, name))
			volumes = sw_strv_add(volumes, name);
	}
	if (list != NULL)
		name_folders_that_stay(list);
	return compose_remove_volumes(cli, &volumes, p->erased, p->n_erased, err);
}

static int remove_images(struct cli *cli, const struct plan *p, bool includes_named,
			 struct sw_error *err)
{
	const struct compose_result *files = &p->view->files;
	sw_auto(project_images) struct project_images images = {
		.project = p->view->name,
		.includes_former_services = p->named_keys == NULL && !p->keeps_stack,
		.includes_named = includes_named};

	for (size_t i = 0; i < p->n_removed; i++) {
		const Pb__ServiceSpec *spec = p->removed[i]->spec;

		images.services = sw_strv_add(images.services, spec->name);
		if (spec->task != NULL && spec->task->container != NULL)
			images.references =
				sw_strv_add(images.references, spec->task->container->image);
	}
	for (size_t i = 0; p->named_keys == NULL && i < files->n_builds; i++) {
		images.services = sw_strv_add(images.services, files->builds[i].service);
		images.references = sw_strv_add(images.references, files->builds[i].image);
	}
	return project_images_remove(cli->client, cli_reporter(cli), &images, err);
}

int cmd_down(struct cli *cli, struct sw_error *err)
{
	if (cli_option_value(cli, "preview") != NULL)
		return cmd_down_preview(cli, err);
	sw_auto(compose_view) struct compose_view v = {0};
	sw_auto(plan) struct plan p = {.view = &v,
				       .named_keys = cli->args,
				       .follows_compose =
					       sw_streq(cli->command->name, "compose down"),
				       .removes_orphans = cli_flag_is_on(cli, "remove-orphans")};
	const char *rmi = cli_option_value(cli, "rmi") ?: "";
	int rc = compose_find_project(cli, &v.files, &v.name, err);

	if (rc != 0)
		return rc;
	if (!p.follows_compose && v.files.name == NULL && cli_flag_is_on(cli, "volumes") &&
	    cli_option_value(cli, "profile") != NULL)
		return sw_fail(err, SW_EINVAL,
			       "only the files say which volumes belong to a profile: name them "
			       "with -f, or leave out --profile to delete all volumes");
	if (*rmi != 0 && !sw_streq(rmi, "local") && !sw_streq(rmi, "all"))
		return sw_fail(err, SW_EINVAL, "--rmi %s: expected local or all", rmi);
	if (cli_flag_is_on(cli, "purge") && !cli_flag_is_on(cli, "volumes"))
		return sw_fail(err, SW_EINVAL,
			       "--purge needs --volumes, without which no data is deleted");
	if (cli_flag_is_on(cli, "purge") && volumes_check_may_purge(cli, err) != 0)
		return err->code;
	bool was_preview = false;

	if (p.named_keys == NULL && preview_take_down(cli, v.name, &was_preview, err) != 0)
		return err->code;
	if (was_preview)
		return 0;
	cli_name_context(cli, "Taking down", v.name);
	rc = compose_check_claim(cli, &v.files, err)
		     ?: compose_view_refresh(cli, p.named_keys, VIEW_ONE_OFFS, &v, err);
	if (rc != 0)
		return rc;
	plan_services(&p);
	if (cli_option_value(cli, "stop-timeout") != NULL || dialect()->stops_before_removal)
		rc = stop_removed_containers(cli, &p, err);
	if (rc == 0 && p.keeps_stack)
		rc = compose_remove_services(cli, &v, p.removed, p.n_removed, err);
	else if (rc == 0)
		rc = compose_remove_stack(cli, &v, err);
	if (rc == 0 && cli->exit_status == 0 && *rmi != 0)
		rc = remove_images(cli, &p, sw_streq(rmi, "all"), err);
	if (rc != 0 || cli->exit_status != 0 || !cli_flag_is_on(cli, "volumes"))
		return rc;
	return remove_data(cli, &p, err);
}
