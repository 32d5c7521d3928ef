/* Lists what Docker runs, and moves it here. */
#include "cli/adopt/internal.h"

#include "base/escape.h"
#include "base/id.h"
#include "cli/deploy/request.h"
#include "cli/deploy/wait.h"
#include "cli/output/plan.h"
#include "proto/project.pb-c.h"
#include "proto/volume.pb-c.h"

/* ---- the list ---- */

static json_t *join(char *const *texts)
{
	sw_autofree char *text = texts_join(texts, ", ");
	sw_autofree char *escaped = sw_escape_controls(*text != 0 ? text : "-");

	return json_string(escaped) ?: json_string("?");
}

static char **list_hosts(const struct survey *s, const char *project)
{
	char **names = NULL;

	for (const struct host *h = s->hosts; h < s->hosts + s->n_hosts; h++)
		for (size_t i = 0;
		     !sw_strv_has(names, h->name) && i < json_array_size(h->containers); i++)
			if (sw_streq(container_project(json_array_get(h->containers, i)), project))
				names = sw_strv_add(names, h->name);
	return names;
}

static const char *describe_move(const struct survey *s, const Pb__AdoptRecord *r)
{
	if (!adopt_record_has_arrived(r))
		return "interrupted";
	for (const struct host *h = s->hosts; h < s->hosts + s->n_hosts; h++)
		for (size_t i = 0; i < json_array_size(h->containers); i++)
			if (container_is_active(json_array_get(h->containers, i)) &&
			    sw_streq(container_project(json_array_get(h->containers, i)),
				     r->spec->name))
				return "has moved, but Docker runs it too: stop it there";
	return "has moved";
}

static int add_row(const struct survey *s, char *name, json_t *rows, struct sw_error *err)
{
	char *const alone[] = {name, NULL};
	sw_auto(plan) struct plan p = {s, name, alone};
	sw_autostrv char **hosts = list_hosts(s, name);
	sw_automsg Pb__AdoptRecord *r = NULL;
	sw_autofree char *verdict = NULL;
	struct sw_error reason;

	if (record_load(s->cli, name, &r, err) != 0)
		return err->code;
	if (r != NULL) {
		p.is_stack = r->n_services > 0;
		verdict = sw_strdup(describe_move(s, r));
	} else {
		verdict = plan_make(&p, &reason) == 0 ? sw_strdup("yes")
						      : sw_asprintf("no: %s", reason.msg);
	}
	json_array_append_new(rows, json_pack("{sosssososo}", "Name", join(alone), "Kind",
					      p.is_stack ? "stack" : "compose", "Nodes",
					      join(hosts), "Data", join(p.data), "Moves",
					      join((char *[]){verdict, NULL})));
	return 0;
}

int adopt_list(struct cli *cli, struct sw_error *err)
{
	sw_auto(survey) struct survey s = {0};
	sw_autojson json_t *rows = json_array();
	sw_autostrv char **names = NULL;
	int rc = survey_take(cli, &s, err);

	if (rc != 0)
		return rc;
	if (s.n_hosts == 0)
		cli_warn("Docker answers on no node; if its socket is not /var/run/docker.sock, "
			 "set \"docker-engine\" in agent.conf");
	names = survey_list_projects(&s);
	rc = record_list(cli, &names, err);
	texts_sort(names);
	for (size_t i = 0; rc == 0 && names != NULL && names[i] != NULL; i++)
		rc = add_row(&s, names[i], rows, err);
	return rc
		       ?: cli_print_rows(
				  cli, rows,
				  "table {{.Name}}\t{{.Kind}}\t{{.Nodes}}\t{{.Data}}\t{{.Moves}}",
				  NULL, err);
}

/* ---- the move ---- */

/* Gives each project a record, but only once all of them are known to be able to move. */
static int plan_and_prepare(struct cli *cli, char *const *names, struct records *records,
			    struct sw_error *err)
{
	sw_autofree struct plan *plans = sw_new_n(struct plan, records->n);
	sw_auto(survey) struct survey s = {0};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < records->n; i++) {
		if (records->items[i] != NULL ||
		    (s.cli == NULL && (rc = survey_take(cli, &s, err)) != 0))
			continue;
		plans[i] = (struct plan){&s, names[i], names};
		rc = plan_make(&plans[i], err);
		plan_print_notes(&plans[i]);
		if (rc != 0)
			sw_wrap(err, "%s can't move, and nothing was changed", names[i]);
	}
	for (size_t i = 0; rc == 0 && i < records->n; i++)
		if (records->items[i] == NULL)
			rc = prepare_move(&plans[i], &records->items[i], err);
	for (size_t i = 0; i < records->n; i++)
		plan_fini(&plans[i]);
	return rc;
}

static int take_volumes(struct cli *cli, const Pb__AdoptRecord *r, bool is_deployed,
			struct sw_error *err)
{
	for (size_t i = 0; i < r->n_volumes; i++) {
		const Pb__AdoptedVolume *v = r->volumes[i];
		sw_autofree char *name = volume_first_name(v);
		const Pb__AdoptRequest request = {.action = PB__ADOPT_ACTION__ADOPT_TAKE_VOLUME,
						  .path = v->path,
						  .name = name};
		sw_automsg Pb__NodeAdoptReply *reply = NULL;

		if (node_act(cli, v->node_id, request, &reply, err) != 0)
			return err->code;
		/* Once there are tasks, an anonymous volume has another name. */
		if (!reply->found && !is_deployed)
			return sw_fail(err, SW_ENOTFOUND, "Docker's volume %s is gone from %s",
				       v->docker_name, reply->node);
	}
	return 0;
}

static int apply(struct cli *cli, const Pb__AdoptRecord *r, struct sw_error *err)
{
	Pb__StackApplyRequest request = PB__STACK_APPLY_REQUEST__INIT;
	Pb__ProjectGetRequest get = PB__PROJECT_GET_REQUEST__INIT;
	Pb__Project project = PB__PROJECT__INIT;
	sw_automsg Pb__ProjectGetReply *known = NULL;
	sw_automsg Pb__StackApplyReply *reply = NULL;

	get.stack = r->spec->name;
	if (r->n_sources > 0 && cli_call_rpc(cli, METHOD_ProjectGet, &get.base, &known, err) != 0)
		return err->code;
	if (known != NULL && known->project != NULL) {
		project.key = known->project->key;
		project.sources = r->sources;
		project.n_sources = r->n_sources;
		request.project = &project;
	}
	request.spec = r->spec;
	/* Docker's containers have stopped by now, so this is no time for a question. */
	sw_auto(review) struct review review = {cli->client, cli_reporter(cli), &request.base,
						RISKS_WARN};

	if (review_apply(&review, &reply, err) != 0)
		return err->code;
	plan_print_outcome(cli_reporter(cli), reply, "Docker's");
	return 0;
}

/* A stack that has services is not deployed again, since that could undo a later edit. */
static int take_and_deploy(struct cli *cli, Pb__AdoptRecord *r, const struct object_list *services,
			   struct sw_error *err)
{
	bool is_deployed = stack_has_services(services, r->spec->name);
	sw_auto(object_list) struct object_list deployed = {0};
	int rc = take_volumes(cli, r, is_deployed, err);

	if (rc == 0 && !is_deployed)
		rc = apply(cli, r, err);
	if (rc != 0 || (rc = cli_fetch_all(cli, PB__KIND__KIND_SERVICE, &deployed, err)) != 0)
		return rc;
	record_name_anonymous_volumes(r, &deployed);
	return record_save(cli, r, PB__ADOPT_PHASE__ADOPT_MOVED, err);
}

static int await_stack(struct cli *cli, const char *name, struct sw_error *err)
{
	sw_automsg Pb__Stack *stack = NULL;
	int rc = client_get(cli->client, PB__KIND__KIND_STACK, name, &stack, err);

	if (rc == SW_ENOTFOUND)
		return sw_fail(err, rc,
			       "%s has moved, but has been removed here since: deploy it again",
			       name);
	rc = rc
		     ?: wait_until_converged(cli_waiting(cli), stack->id, 0 /* all services */,
					     false /* not a rollback */, err);
	if (rc == 0 && cli->exit_status != 0)
		return sw_fail(err, SW_ECANCELED, "%s has not been seen to start", name);
	return rc;
}

static bool is_recorded(const struct object_list *copies, const char *name)
{
	for (size_t i = 0; i < copies->n_items; i++)
		if (sw_streq(((const Pb__VolumeCopy *)copies->items[i])->name, name))
			return true;
	return false;
}

static bool is_mounted(const Pb__StackSpec *spec, const char *name)
{
	for (size_t i = 0; i < spec->n_services; i++)
		for (size_t k = 0; k < spec->services[i]->task->container->n_mounts; k++)
			if (sw_streq(spec->services[i]->task->container->mounts[k]->source, name))
				return true;
	return false;
}

/*
 * The managers learn where a volume is when a task uses it, and don't take a worker's word for it.
 * So they must be told of the others, or the first task to mount one would wait.
 */
static int record_idle_volumes(struct cli *cli, const Pb__AdoptRecord *r, struct sw_error *err)
{
	sw_auto(object_list) struct object_list copies = {0};
	int rc = cli_fetch_all(cli, PB__KIND__KIND_VOLUME_COPY, &copies, err);

	for (size_t i = 0; rc == 0 && i < r->n_volumes; i++) {
		const Pb__AdoptedVolume *v = r->volumes[i];
		sw_automsg Pb__VolumeAdoptRequest *request = NULL;
		sw_automsg Pb__VolumeReply *reply = NULL;
		struct sw_error reason;

		if (*v->service != 0 || is_mounted(r->spec, v->name) ||
		    is_recorded(&copies, v->name))
			continue;
		request = msg_new(&pb__volume_adopt_request__descriptor);
		msg_set_str(&request->volume, v->name);
		msg_set_str(&request->node, sw_id_format(v->node_id).text);
		request->confirmed_node_id = v->node_id;
		/* An empty volume is not found, and no task waits for one. */
		if (cli_call_rpc(cli, METHOD_VolumeAdopt, &request->base, &reply, &reason) != 0 &&
		    reason.code != SW_ENOTFOUND)
			cli_warn("tasks may wait for volume %s until you run \"swarmctl volume "
				 "adopt\": %s",
				 v->name, reason.msg);
	}
	return rc;
}

static int confirm_arrival(struct cli *cli, Pb__AdoptRecord *r, struct sw_error *err)
{
	if (r->n_awaited == 0)
		return 0;
	if (answers_await(cli, r, err) != 0)
		return sw_wrap(err, "%s runs here, but not as it did in Docker", r->spec->name);
	answers_forget(r);
	return record_save(cli, r, PB__ADOPT_PHASE__ADOPT_MOVED, err);
}

/* Projects may share a volume, so all of them stop before any data moves. */
static int switch_over(struct cli *cli, const struct records *records, struct sw_error *err)
{
	sw_auto(object_list) struct object_list services = {0};
	int rc = cli_fetch_all(cli, PB__KIND__KIND_SERVICE, &services, err);

	for (size_t i = 0; rc == 0 && i < records->n; i++) {
		printf("Stopping %s in Docker. If this is interrupted, run it again, or add "
		       "--back\n",
		       records->items[i]->spec->name);
		fflush(stdout);
		rc = docker_park(cli, records->items[i], err);
	}
	for (size_t i = 0; rc == 0 && i < records->n; i++)
		if (records->items[i]->phase == PB__ADOPT_PHASE__ADOPT_MOVING)
			rc = take_and_deploy(cli, records->items[i], &services, err);
	for (size_t i = 0; rc == 0 && i < records->n; i++)
		rc = await_stack(cli, records->items[i]->spec->name, err);
	for (size_t i = 0; rc == 0 && i < records->n; i++)
		rc = record_idle_volumes(cli, records->items[i], err);
	/* A proxy answers well only once the projects behind it run. */
	for (size_t i = 0; rc == 0 && i < records->n; i++)
		rc = confirm_arrival(cli, records->items[i], err);
	return rc;
}

/* Secrets and images come from running containers, so an unfinished way back is finished first. */
static int finish_going_back(struct cli *cli, char *const *names, struct records *records,
			     struct sw_error *err)
{
	sw_autostrv char **unfinished = NULL;

	for (size_t i = 0; i < records->n; i++) {
		const Pb__AdoptRecord *r = records->items[i];

		if (r == NULL || r->phase == PB__ADOPT_PHASE__ADOPT_MOVING ||
		    r->phase == PB__ADOPT_PHASE__ADOPT_MOVED)
			continue;
		if (r->phase == PB__ADOPT_PHASE__ADOPT_FORGETTING)
			return sw_fail(
				err, SW_EPRECOND,
				"%s has moved for good: run \"swarmctl adopt --done %s\" again",
				names[i], names[i]);
		unfinished = sw_strv_add(unfinished, names[i]);
		msg_free((ProtobufCMessage *)take_ptr(&records->items[i]));
	}
	return unfinished != NULL ? back_without_verdict(cli, unfinished, err) : 0;
}

int adopt_move(struct cli *cli, char *const *names, struct sw_error *err)
{
	sw_auto(records) struct records records = {0};
	int rc = records_load(cli, names, &records, err) ?: finish_going_back(cli, names, &records, err) ?: plan_and_prepare(cli, names, &records, err);
	sw_autofree char *all = texts_join(names, " ");

	if (rc == 0 && (rc = switch_over(cli, &records, err)) != 0 && rc != SW_ENOTFOUND)
		fprintf(stderr,
			"To continue, run this command again. To return to Docker, run: swarmctl "
			"adopt --back %s\n",
			all);
	for (size_t i = 0; rc == 0 && i < records.n; i++)
		printf("%s has moved\n", names[i]);
	if (rc == 0)
		printf("To return to Docker, run: swarmctl adopt --back %s\n", all);
	return rc;
}
