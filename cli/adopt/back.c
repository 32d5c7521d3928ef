/* Ends a move, by returning the project to Docker or by making Docker forget it. */
#include "cli/adopt/internal.h"

#include "cli/deploy/wait.h"
#include "cli/deploy/wait_departures.h"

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
	if (reply != NULL)
		departures_note(cli_waiting(cli), stack->id, reply->departures);
	rc = wait_until_removed(cli_waiting(cli), PB__KIND__KIND_STACK, stack->id, name, err);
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
	/* All are saved before any is removed, which would change what the others' ports answer. */
	for (size_t i = 0; rc == 0 && i < records->n; i++)
		if (records->items[i] != NULL &&
		    records->items[i]->phase != PB__ADOPT_PHASE__ADOPT_PREPARING)
			rc = record_save(cli, records->items[i], PB__ADOPT_PHASE__ADOPT_RETURNING,
					 err);
	for (size_t i = 0; rc == 0 && i < records->n; i++) {
		const Pb__AdoptRecord *r = records->items[i];

		if (r == NULL)
			continue;
		if ((rc = remove_stack(cli, r->spec->name, err)) != 0)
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
	for (size_t i = 0; rc == 0 && i < records->n; i++)
		if (records->items[i] != NULL)
			rc = docker_unpark(cli, records->items[i], err)
				     ?: recreate_advise(cli, records->items[i], err);
	return rc;
}

static int check_has_returned(struct cli *cli, const Pb__AdoptRecord *r, struct sw_error *err)
{
	if (docker_check_runs(cli, r, err) != 0 || answers_await(cli, r, err) != 0)
		return sw_wrap(err,
			       "Docker has the data of %s again, but does not serve it as before",
			       r->spec->name);
	printf("%s is back in Docker, as it was defined before the move\n", r->spec->name);
	return 0;
}

static int remove_records(struct cli *cli, const struct records *records, struct sw_error *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < records->n; i++) {
		const Pb__AdoptRecord *r = records->items[i];

		if (r != NULL)
			rc = scope_save(cli, r->spec->name, NULL, err)
				     ?: record_remove(cli, r->spec->name, err);
	}
	return rc;
}

static int plan_and_give_back(struct cli *cli, char *const *names, struct records *ret,
			      struct sw_error *err)
{
	int rc = records_load(cli, names, ret, err) ?: plan_back(cli, names, ret, err);

	if (rc == 0 && (rc = give_back(cli, ret, err)) != 0)
		fprintf(stderr, "To continue, run this command again.\n");
	return rc;
}

int back_without_verdict(struct cli *cli, char *const *names, struct sw_error *err)
{
	sw_auto(records) struct records records = {0};

	return plan_and_give_back(cli, names, &records, err) ?: remove_records(cli, &records, err);
}

int adopt_back(struct cli *cli, char *const *names, struct sw_error *err)
{
	sw_auto(records) struct records records = {0};
	sw_autofree char *all = texts_join(names, " ");
	struct sw_error verdict;
	int rc = plan_and_give_back(cli, names, &records, err);

	if (rc != 0)
		return rc;
	for (size_t i = 0; rc == 0 && i < records.n; i++)
		if (records.items[i] != NULL)
			rc = check_has_returned(cli, records.items[i], &verdict);
	/* While the records stay, `status` shows the move, and the command can be repeated. */
	if (rc != 0 && !cli_flag_is_on(cli, "force"))
		fprintf(stderr, "To check again, repeat this command; with --force, the move ends "
				"in any case.\n");
	else if (remove_records(cli, &records, err) != 0)
		return err->code;
	if (rc != 0) {
		fprintf(stderr,
			"To return here, while Docker runs the containers: swarmctl adopt %s\n",
			all);
		*err = verdict;
	}
	return rc;
}

/* ---- no way back ---- */

/* Nothing can be done about a Docker whose node has left the cluster. */
static bool can_reach_docker(const Pb__AdoptRecord *r, const struct object_list *nodes)
{
	for (size_t i = 0; i < r->n_hosts; i++)
		if (cli_find_by_id(nodes, r->hosts[i]) == NULL)
			return false;
	return true;
}

static int forget(struct cli *cli, Pb__AdoptRecord *r, const struct object_list *nodes,
		  struct sw_error *err)
{
	const char *name = r->spec->name;
	int rc;

	if (!can_reach_docker(r, nodes)) {
		cli_warn("a node of %s has left the cluster, so Docker keeps what it has of it",
			 name);
		return record_remove(cli, name, err);
	}
	rc = record_save(cli, r, PB__ADOPT_PHASE__ADOPT_FORGETTING, err);
	if (rc == 0)
		rc = docker_forget(cli, r, err) ?: record_remove(cli, name, err);
	if (rc == 0)
		printf("Docker has forgotten %s\n", name);
	return rc;
}

int adopt_done(struct cli *cli, char *const *names, struct sw_error *err)
{
	sw_auto(records) struct records records = {0};
	sw_auto(object_list) struct object_list nodes = {0};
	int rc = records_load(cli, names, &records, err)
			 ?: cli_fetch_all(cli, PB__KIND__KIND_NODE, &nodes, err);

	for (size_t i = 0; rc == 0 && i < records.n; i++) {
		const Pb__AdoptRecord *r = records.items[i];

		if (r == NULL || (r->phase != PB__ADOPT_PHASE__ADOPT_MOVED &&
				  r->phase != PB__ADOPT_PHASE__ADOPT_FORGETTING))
			return sw_fail(err, SW_EPRECOND,
				       "%s has not moved, or Docker has forgotten it already: see "
				       "\"swarmctl adopt\"",
				       names[i]);
		if (can_reach_docker(r, &nodes))
			rc = docker_park(cli, r, err);
	}
	for (size_t i = 0; rc == 0 && i < records.n; i++)
		rc = forget(cli, records.items[i], &nodes, err);
	return rc;
}
