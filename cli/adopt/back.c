/* Ends a move, by returning the project to Docker or by making Docker forget it. */
#include "cli/adopt/internal.h"

#include "cli/deploy/wait.h"
#include "proto/volume_group.h"

/* What this cluster has of the projects now. */
struct present {
	struct object_list services, copies;
	Pb__UsageReply *volumes;
};

static void present_fini(struct present *p)
{
	object_list_fini(&p->services);
	object_list_fini(&p->copies);
	msg_free((ProtobufCMessage *)p->volumes);
}

/* ---- whether Docker would get the newest data ---- */

static bool node_has_volume(const Pb__NodeUsage *n, const char *name)
{
	for (size_t i = 0; i < n->n_volumes; i++)
		if (sw_streq(n->volumes[i]->name, name))
			return true;
	return false;
}

static const Pb__NodeUsage *find_node(const struct present *p, uint64_t id)
{
	for (size_t i = 0; i < p->volumes->n_nodes; i++)
		if (p->volumes->nodes[i]->node_id == id)
			return p->volumes->nodes[i];
	return NULL;
}

static int check_is_at_home(const struct present *p, const char *name, uint64_t home_id,
			    struct sw_error *err)
{
	for (size_t i = 0; i < p->copies.n_items; i++) {
		const Pb__VolumeCopy *c = (const Pb__VolumeCopy *)p->copies.items[i];
		const Pb__NodeUsage *other = find_node(p, c->node_id),
				    *home = find_node(p, home_id);

		if (sw_streq(c->name, name) && c->node_id != home_id && other != NULL &&
		    home != NULL)
			return sw_fail(err, SW_EPRECOND,
				       "%s has data of %s, but Docker needs it on %s: bring it "
				       "there with \"swarmctl volume move %s %s\"",
				       other->node, name, home->node, name, home->node);
	}
	return 0;
}

static int check_volume(const struct present *p, const Pb__AdoptedVolume *v, char *const *together,
			struct sw_error *err)
{
	const Pb__NodeUsage *home = find_node(p, v->node_id);
	sw_autofree char *first_name = volume_first_name(v);

	if (check_is_at_home(p, v->name, v->node_id, err) != 0)
		return err->code;
	if (home == NULL || (!node_has_volume(home, v->name) && !node_has_volume(home, first_name)))
		return sw_fail(err, SW_EPRECOND,
			       "the data of Docker's volume %s is no longer on its node: restore "
			       "it there, or end the move with --done",
			       v->docker_name);
	for (size_t i = 0; i < p->services.n_items; i++) {
		const Pb__ServiceSpec *s = ((const Pb__Service *)p->services.items[i])->spec;

		for (size_t k = 0; k < s->task->container->n_mounts; k++)
			if (sw_streq(s->task->container->mounts[k]->source, v->name) &&
			    !sw_strv_has(together,
					 msg_kv_get(s->labels, s->n_labels, STACK_LABEL) ?: ""))
				return sw_fail(err, SW_EPRECOND,
					       "%s also uses volume %s: remove it, or return both",
					       s->name, v->name);
	}
	return 0;
}

/* Docker starts what it had, which may not read what the service has written since, or elsewhere. */
static int check_is_unchanged(const Pb__AdoptRecord *r, const Pb__ServiceSpec *then,
			      const Pb__ServiceSpec *now, struct sw_error *err)
{
	bool has_data = false;

	for (size_t i = 0; i < r->n_volumes; i++)
		has_data |= sw_streq(r->volumes[i]->service, then->name);
	for (size_t i = 0; i < then->task->container->n_mounts; i++) {
		const Pb__Mount *m = then->task->container->mounts[i],
				*other = spec_find_mount(now, m->target);

		if (m->read_only || *m->source == 0 || mount_is_docker_socket(m))
			continue;
		has_data = true;
		if (other != NULL && !sw_streq(other->source, m->source))
			return sw_fail(err, SW_EPRECOND,
				       "%s now has other data at %s than Docker would get; --force "
				       "returns it anyway",
				       then->name, m->target);
	}
	if (has_data && !sw_streq(strchr(then->task->container->image, '@') ?: "",
				  strchr(now->task->container->image, '@') ?: ""))
		return sw_fail(err, SW_EPRECOND,
			       "%s has data, and now another image: Docker's old one may not read "
			       "what this one wrote; --force returns it anyway",
			       then->name);
	return 0;
}

/* The standby's half is dropped only when the files have left the disk. */
static bool uses_sync_disk(const Pb__VolumeGroup *g)
{
	for (size_t i = 0; i < g->n_spares; i++)
		if (!g->spares[i]->is_dropped)
			return true;
	return g->sync != NULL;
}

/* Docker gets a volume by a rename, which would give it only the mount point of a replicated disk. */
static int check_is_plain(struct cli *cli, const Pb__AdoptRecord *r, struct sw_error *err)
{
	sw_auto(object_list) struct object_list groups = {0};
	int rc = cli_fetch_all(cli, PB__KIND__KIND_VOLUME_GROUP, &groups, err);

	for (size_t i = 0; rc == 0 && i < groups.n_items; i++) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)groups.items[i];

		for (size_t k = 0; k < r->n_volumes; k++)
			if (uses_sync_disk(g) && group_find_member(g, r->volumes[k]->name) != NULL)
				return sw_fail(
					err, SW_EPRECOND,
					"volume %s has a synchronous standby: remove x-standby, "
					"deploy, and wait until its tasks run again",
					r->volumes[k]->name);
	}
	return rc;
}

static int check_can_return(struct cli *cli, const struct present *p, const Pb__AdoptRecord *r,
			    char *const *together, struct sw_error *err)
{
	int rc = 0;

	/* A node that does not answer may still run a task, which would be a second writer. */
	for (size_t i = 0; rc == 0 && i < r->n_hosts; i++) {
		sw_autojson json_t *unused = NULL;

		rc = docker_get(cli, r->hosts[i], &unused, err, "/version");
	}
	if (rc != 0 || r->phase != PB__ADOPT_PHASE__ADOPT_MOVED)
		return rc;
	for (size_t i = 0; rc == 0 && i < r->n_volumes; i++)
		rc = check_volume(p, r->volumes[i], together, err);
	for (size_t i = 0; rc == 0 && i < r->n_sources && !cli_flag_is_on(cli, "force"); i++)
		rc = check_is_at_home(p, r->sources[i]->host_path, r->node_id, err);
	for (size_t i = 0; i < p->services.n_items && !cli_flag_is_on(cli, "force"); i++)
		for (size_t k = 0; rc == 0 && k < r->spec->n_services; k++) {
			const Pb__ServiceSpec *now =
				((const Pb__Service *)p->services.items[i])->spec;

			if (sw_streq(now->name, r->spec->services[k]->name))
				rc = check_is_unchanged(r, r->spec->services[k], now, err);
		}
	return rc;
}

/* ---- the way back ---- */

static int remove_stack(struct cli *cli, char *name, struct sw_error *err)
{
	Pb__Ref request = PB__REF__INIT;
	sw_automsg Pb__StackRemoveReply *reply = NULL;
	sw_automsg Pb__Stack *stack = NULL;
	int rc = client_get(cli->client, PB__KIND__KIND_STACK, name, &stack, err);

	if (rc != 0 || !sw_streq(stack->name, name)) /* a prefix of an ID matches too */
		return rc == SW_ENOTFOUND ? 0 : rc;
	printf("Removing %s here\n", name);
	fflush(stdout);
	request.ref = name;
	if (!stack->removing &&
	    (rc = cli_call_rpc(cli, METHOD_StackRemove, &request.base, &reply, err)) != 0 &&
	    rc != SW_ENOTFOUND)
		return rc;
	rc = wait_until_removed(cli, PB__KIND__KIND_STACK, stack->id, name, err);
	if (rc == 0 && cli->exit_status != 0)
		return sw_fail(err, SW_ECANCELED, "interrupted");
	return rc;
}

/* Docker still has them, and a later move must bring what it has then. */
static void remove_copies(struct cli *cli, const char *stack, Pb__Kind kind, char *const *names,
			  size_t n)
{
	for (size_t i = 0; i < n; i++) {
		Pb__Ref ref = PB__REF__INIT;
		sw_automsg Pb__Secret *object = NULL; /* a config has the same layout */
		sw_automsg Pb__IdReply *reply = NULL;
		struct sw_error err;

		ref.ref = names[i];
		if (client_get(cli->client, kind, names[i], &object, &err) == 0 &&
		    sw_streq(msg_kv_get(object->spec->labels, object->spec->n_labels,
					ADOPTED_FOR_LABEL)
				     ?: "",
			     stack) &&
		    cli_call_rpc(cli,
				 kind == PB__KIND__KIND_SECRET ? METHOD_SecretRemove
							       : METHOD_ConfigRemove,
				 &ref.base, &reply, &err) != 0)
			cli_warn("%s stays here: %s", names[i], err.msg);
	}
}

/* `docker volume prune` may have removed the volume, so it is created if need be. */
static int return_volume(struct cli *cli, const Pb__AdoptedVolume *v, struct sw_error *err)
{
	sw_autojson json_t *spec = json_pack("{ssso?}", "Name", v->docker_name, "Labels",
					     json_loads(v->docker_labels, 0, NULL));
	sw_autofree char *body = json_dumps(spec, 0), *first_name = volume_first_name(v);
	Pb__AdoptRequest request = {.action = PB__ADOPT_ACTION__ADOPT_RETURN_VOLUME,
				    .path = v->path};
	char *const names[] = {first_name, *v->service != 0 ? v->name : (char *)""};
	sw_automsg Pb__IdReply *removed = NULL;
	Pb__Ref ref = PB__REF__INIT;
	struct sw_error reason;
	struct batch b = {0};
	bool is_back = false;

	batch_add(&b, "POST", body, "/volumes/create");
	if (batch_run(cli, v->node_id, &b, NULL, err) != 0)
		return err->code;
	for (size_t i = 0; i < SW_COUNT(names) && *names[i] != 0; i++) {
		sw_automsg Pb__NodeAdoptReply *reply = NULL;

		request.name = names[i];
		if (node_act(cli, v->node_id, request, &reply, err) != 0)
			return err->code;
		is_back = reply->found;
	}
	if (!is_back)
		return sw_fail(err, SW_ENOTFOUND,
			       "the data of volume %s is neither here nor in Docker",
			       v->docker_name);
	/* The records, standbys and schedules of the volume would wait for data that has left. */
	ref.ref = first_name;
	if (cli_call_rpc(cli, METHOD_VolumeRemove, &ref.base, &removed, &reason) != 0 &&
	    reason.code != SW_ENOTFOUND)
		cli_warn("the cluster keeps its records of volume %s: %s", first_name, reason.msg);
	return 0;
}

static int give_back(struct cli *cli, const struct records *records, struct sw_error *err)
{
	int rc = 0;

	/* Docker may be in the middle of a stop that a killed move began, which would undo a start. */
	for (size_t i = 0; rc == 0 && i < records->n; i++)
		if (records->items[i] != NULL &&
		    records->items[i]->phase == PB__ADOPT_PHASE__ADOPT_MOVING)
			rc = docker_park(cli, records->items[i], err);
	for (size_t i = 0; rc == 0 && i < records->n; i++) {
		Pb__AdoptRecord *r = records->items[i];

		if (r == NULL)
			continue;
		if (r->phase != PB__ADOPT_PHASE__ADOPT_PREPARING)
			rc = record_save(cli, r, PB__ADOPT_PHASE__ADOPT_RETURNING, err);
		if (rc != 0 || (rc = remove_stack(cli, r->spec->name, err)) != 0)
			return rc;
		remove_copies(cli, r->spec->name, PB__KIND__KIND_SECRET, r->spec->external_secrets,
			      r->spec->n_external_secrets);
		remove_copies(cli, r->spec->name, PB__KIND__KIND_CONFIG, r->spec->external_configs,
			      r->spec->n_external_configs);
	}
	for (size_t i = 0; i < records->n; i++)
		for (size_t k = 0;
		     rc == 0 && records->items[i] != NULL && k < records->items[i]->n_volumes; k++)
			rc = return_volume(cli, records->items[i]->volumes[k], err);
	for (size_t i = 0; rc == 0 && i < records->n; i++) {
		const Pb__AdoptRecord *r = records->items[i];

		if (r != NULL && (rc = docker_unpark(cli, r, err)
					       ?: record_remove(cli, r->spec->name, err)) == 0)
			printf("%s is back in Docker, as it was defined before the move\n",
			       r->spec->name);
	}
	return rc;
}

static int check_is_in_docker(struct cli *cli, const struct present *p, const char *name,
			      struct sw_error *err)
{
	sw_auto(survey) struct survey s = {0};
	sw_autostrv char **projects = NULL;

	if (survey_take(cli, &s, err) != 0)
		return err->code;
	projects = survey_list_projects(&s);
	if (!sw_strv_has(projects, name) || stack_has_services(&p->services, name))
		return sw_fail(err, SW_ENOTFOUND,
			       "there is no move of %s to undo: \"swarmctl adopt\" lists them",
			       name);
	printf("%s is in Docker\n", name);
	return 0;
}

int adopt_back(struct cli *cli, char *const *names, struct sw_error *err)
{
	const Pb__VolumesRequest list = PB__VOLUMES_REQUEST__INIT;
	sw_auto(records) struct records records = {0};
	sw_auto(present) struct present p = {0};
	int rc = records_load(cli, names, &records, err)
			 ?: cli_fetch_all(cli, PB__KIND__KIND_SERVICE, &p.services, err);

	rc = rc ?: cli_fetch_all(cli, PB__KIND__KIND_VOLUME_COPY, &p.copies, err) ?: cli_call_rpc(cli, METHOD_Volumes, &list.base, &p.volumes, err);
	for (size_t i = 0; rc == 0 && i < records.n; i++) {
		Pb__AdoptRecord *r = records.items[i];

		if (r == NULL) {
			rc = check_is_in_docker(cli, &p, names[i], err);
			continue;
		}
		if (r->phase == PB__ADOPT_PHASE__ADOPT_FORGETTING)
			return sw_fail(err, SW_EPRECOND,
				       "Docker has begun to forget %s, so there is no way back",
				       names[i]);
		record_name_anonymous_volumes(r, &p.services);
		rc = p.volumes->has_groups ? check_is_plain(cli, r, err) : 0;
		if (rc != 0 || (rc = check_can_return(cli, &p, r, names, err)) != 0)
			sw_wrap(err, "%s can't return, and nothing was changed", names[i]);
	}
	if (rc == 0 && (rc = give_back(cli, &records, err)) != 0)
		fprintf(stderr, "To go on, run this command again.\n");
	return rc;
}

/* ---- no way back ---- */

int adopt_done(struct cli *cli, char *const *names, struct sw_error *err)
{
	sw_auto(records) struct records records = {0};
	int rc = records_load(cli, names, &records, err);

	for (size_t i = 0; rc == 0 && i < records.n; i++) {
		const Pb__AdoptRecord *r = records.items[i];

		if (r == NULL || (r->phase != PB__ADOPT_PHASE__ADOPT_MOVED &&
				  r->phase != PB__ADOPT_PHASE__ADOPT_FORGETTING))
			return sw_fail(err, SW_EPRECOND,
				       "%s has not moved, or Docker has forgotten it already: see "
				       "\"swarmctl adopt\"",
				       names[i]);
		rc = docker_park(cli, r, err);
	}
	for (size_t i = 0; rc == 0 && i < records.n; i++) {
		Pb__AdoptRecord *r = records.items[i];

		rc = record_save(cli, r, PB__ADOPT_PHASE__ADOPT_FORGETTING, err) ?: docker_forget(cli, r, err) ?: record_remove(cli, names[i], err);
		if (rc == 0)
			printf("Docker has forgotten %s\n", names[i]);
	}
	return rc;
}
