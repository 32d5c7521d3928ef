/*
 * The second half of `init --from-target`: gives each project its release and its data, starts those
 * that are whole, and lists what is not. One project's failure does not stop the others.
 */
#include "cli/cmd/init.h"

#include "base/fs.h"
#include "base/mem.h"
#include "cli/backup/project_restore.h"
#include "cli/backup/restore_report.h"
#include "cli/backup/return_plan.h"
#include "cli/backup/saved_release.h"
#include "cli/deploy/wait.h"
#include "cli/deploy/wait_routes.h"
#include "proto/backup/cluster_pause.h"
#include "proto/msg.h"

struct returning_project {
	const char *name;
	struct project_wish wish;
	struct project_choice choice; /* its table is empty unless there is data to restore */
};

struct comeback {
	struct cli *cli;
	const char *target;
	bool has_other_targets;
	Pb__ClusterReply *cluster;
	Pb__StackBackupsReply *backups;
	struct return_facts facts;
	struct return_gaps gaps;
	char **names; /* of the projects */
	struct returning_project *projects;
	struct restore_table **tables; /* those of the projects */
	size_t n_projects;
	char **failed;    /* the projects whose data or release could not be restored */
	char **unfit;     /* those that may start, but whose services can't all come up */
	size_t n_running; /* projects */
};

static void forget_cluster(struct comeback *x)
{
	struct object_list *lists[] = {&x->facts.nodes, &x->facts.stacks, &x->facts.services,
				       &x->facts.copies, &x->facts.groups};

	for (size_t i = 0; i < SW_COUNT(lists); i++) {
		object_list_fini(lists[i]);
		*lists[i] = (struct object_list){0};
	}
	msg_free((ProtobufCMessage *)take_ptr(&x->cluster));
}

static void comeback_fini(struct comeback *x)
{
	forget_cluster(x);
	msg_cleanup(&x->backups);
	return_gaps_fini(&x->gaps);
	for (size_t i = 0; i < x->n_projects; i++)
		project_choice_fini(&x->projects[i].choice);
	free(x->projects);
	free(x->tables);
	sw_strv_free(x->names);
	sw_strv_free(x->failed);
	sw_strv_free(x->unfit);
}

/* ---- the facts ---- */

static int read_cluster(struct comeback *x, struct sw_error *err)
{
	const Pb__Empty request = PB__EMPTY__INIT;
	struct return_facts *f = &x->facts;
	int rc;

	forget_cluster(x);
	if ((rc = cli_call_rpc(x->cli, METHOD_ClusterGet, &request.base, &x->cluster, err)) != 0 ||
	    (rc = cli_fetch_all(x->cli, PB__KIND__KIND_NODE, &f->nodes, err)) != 0 ||
	    (rc = cli_fetch_all(x->cli, PB__KIND__KIND_STACK, &f->stacks, err)) != 0 ||
	    (rc = cli_fetch_all(x->cli, PB__KIND__KIND_SERVICE, &f->services, err)) != 0 ||
	    (rc = cli_fetch_all(x->cli, PB__KIND__KIND_VOLUME_COPY, &f->copies, err)) != 0 ||
	    (rc = cli_fetch_all(x->cli, PB__KIND__KIND_VOLUME_GROUP, &f->groups, err)) != 0)
		return rc;
	f->cluster = x->cluster->cluster;
	return 0;
}

static int read_target(struct comeback *x, struct sw_error *err)
{
	Pb__StackBackupRequest request = PB__STACK_BACKUP_REQUEST__INIT;
	sw_auto(object_list) struct object_list targets = {0};

	request.target = (char *)x->target;
	if (cli_fetch_all(x->cli, PB__KIND__KIND_BACKUP_TARGET, &targets, err) != 0 ||
	    cli_call_rpc(x->cli, METHOD_StackBackups, &request.base, &x->backups, err) != 0)
		return err->code;
	x->facts.backups = x->backups;
	x->has_other_targets = targets.n_items > 1;
	for (size_t i = 0; i < targets.n_items; i++) {
		const Pb__BackupTarget *target = (const Pb__BackupTarget *)targets.items[i];

		if (target->survey != NULL && sw_streq(target->spec->name, x->target))
			x->facts.state_ms = target->survey->state_ms;
	}
	return 0;
}

/* ---- one project ---- */

static void note_failure(struct comeback *x, const char *project, const char *part,
			 const struct sw_error *why)
{
	x->failed = sw_strv_add(x->failed, project);
	return_gaps_add(&x->gaps,
			sw_asprintf("The %s of %s was not restored: %s.", part, project, why->msg),
			sw_strdup("Remove the cause, and run this command again."));
}

/* `release` is NULL for the one that is deployed. `project` is "" for the services in no stack. */
static int fetch_release(struct comeback *x, const char *project, const char *release,
			 struct sw_error *err)
{
	sw_autostrv char **lacks = NULL;
	int rc = saved_release_fetch(x->cli->client, cli_reporter(x->cli), x->target, project,
				     release, &lacks, err);

	for (size_t i = 0; i < sw_strv_len(lacks); i++)
		return_gaps_add(
			&x->gaps,
			sw_asprintf("%s: %s.", *project != 0 ? project : "A service", lacks[i]),
			sw_strdup(*project != 0
					  ? "Run \"swarmctl up\" in the project's folder, which "
					    "builds its images and sends its files."
					  : "Build the image again, and update the service."));
	if (lacks != NULL)
		x->unfit = sw_strv_add(x->unfit, project);
	return rc;
}

static int restore_release(struct comeback *x, const char *project,
			   const struct project_return *plan, struct sw_error *err)
{
	sw_automsg Pb__StackApplyReply *reply = NULL;

	if (plan->release == NULL)
		return plan->stack != NULL ? fetch_release(x, project, NULL, err) : 0;
	printf("The last backup of %s has a later release than the cluster's state. Deploying "
	       "that.\n",
	       project);
	return fetch_release(x, project, plan->release, err)
		       ?: saved_release_deploy(x->cli->client, cli_reporter(x->cli), x->target,
					       project, plan->release, /* operation_id */ 0, &reply,
					       err);
}

static bool is_held(const struct comeback *x, const struct project_return *plan)
{
	return plan->stack != NULL && cluster_holds_stack(x->facts.cluster, plan->stack->id);
}

/* The project may have named another target, which was lost along with its node. */
static bool fall_back_to_own_target(struct comeback *x, struct returning_project *p,
				    const struct sw_error *why)
{
	bool has_backup_here = return_plan_project(&x->facts, p->name).origin != NULL;

	if (why->code == SW_ECANCELED || !x->has_other_targets || p->wish.target != NULL ||
	    !has_backup_here)
		return false;
	cli_warn("%s. Trying with %s alone", why->msg, x->target);
	p->wish.target = x->target;
	return true;
}

static int choose_data(struct comeback *x, struct returning_project *p, struct sw_error *err)
{
	int rc;

	do {
		project_choice_fini(&p->choice);
		rc = project_choose_backups(x->cli->client, cli_reporter(x->cli), &p->wish,
					    &p->choice, err);
	} while (rc != 0 && fall_back_to_own_target(x, p, err));
	if (rc == 0)
		return_spare_live_data(&x->facts, p->name, &p->choice.table);
	return rc;
}

static void pass_over_if_removed(const struct comeback *x, struct returning_project *p,
				 const struct project_return *plan)
{
	if (!return_project_was_removed(&x->facts, plan, &p->choice.table))
		return;
	printf("%s had been renamed, or removed with its data, so its backups are not restored. "
	       "\"swarmctl stack backups %s\" lists them.\n",
	       p->name, p->name);
	project_choice_fini(&p->choice);
}

/* A stack of the restored state is held, and gets its release first, so that the data finds its places. */
static void prepare_project(struct comeback *x, struct returning_project *p)
{
	const struct project_return plan = return_plan_project(&x->facts, p->name);
	struct sw_error err;

	if (plan.stack != NULL && restore_release(x, p->name, &plan, &err) != 0) {
		note_failure(x, p->name, "release", &err);
		return;
	}
	p->wish = (struct project_wish){p->name, .until_ms = INT64_MAX, .is_recovery = true};
	p->wish.origin = plan.has_foreign_backups ? plan.origin : NULL;
	p->wish.target = plan.stack == NULL ? x->target : NULL;
	if (!plan.needs_data)
		return;
	if (choose_data(x, p, &err) == 0) {
		pass_over_if_removed(x, p, &plan);
		return;
	}
	/* Without a backup in the target, the project may well have no data. That is judged later. */
	if (plan.origin != NULL)
		note_failure(x, p->name, "data", &err);
	else if (err.code != SW_ENOTFOUND && err.code != SW_EINVAL)
		cli_warn("%s", err.msg);
}

static int restore_data(struct comeback *x, struct returning_project *p, struct sw_error *err)
{
	struct client *client = x->cli->client;
	const struct reporter *out = cli_reporter(x->cli);
	int rc = project_restore_chosen(client, out, &p->wish, &p->choice, err);

	if (rc == 0 || !fall_back_to_own_target(x, p, err))
		return rc;
	if (choose_data(x, p, err) != 0)
		return err->code;
	restore_tables_settle_claims(x->tables, x->n_projects);
	restore_report_print(out, (struct restore_table *[]){&p->choice.table}, 1);
	return project_restore_chosen(client, out, &p->wish, &p->choice, err);
}

/* A stack that the restored state lacks is not held, and so is deployed only once its data is back. */
static void bring_back(struct comeback *x, struct returning_project *p)
{
	const struct project_return plan = return_plan_project(&x->facts, p->name);
	bool has_data = p->choice.table.main != NULL;
	struct sw_error err;

	if (sw_strv_has(x->failed, p->name) ||
	    (!is_held(x, &plan) && !has_data && plan.release == NULL))
		return;
	printf("\nRestoring %s\n", p->name);
	if (has_data && restore_data(x, p, &err) != 0) {
		note_failure(x, p->name, "data", &err);
		return;
	}
	return_add_gaps_of_table(&x->gaps, p->name, &p->choice.table, plan.stack != NULL);
	if (plan.stack == NULL && restore_release(x, p->name, &plan, &err) != 0)
		note_failure(x, p->name, "release", &err);
	else if (plan.stack == NULL && plan.release == NULL)
		printf("%s was not deployed. \"swarmctl up\" in its folder will find its data.\n",
		       p->name);
}

static void warn_of_other_images(const struct restore_table *t)
{
	for (size_t i = 0; i < t->n_rows; i++) {
		sw_autofree char *sentence = restore_report_other_image(&t->rows[i]);

		if (sentence != NULL)
			cli_warn("%s", sentence);
	}
}

static bool was_interrupted(const struct comeback *x)
{
	return x->cli->exit_status == EXIT_INTERRUPTED;
}

/* All backups are chosen before any is restored, because two projects may claim the same name. */
static void bring_all_back(struct comeback *x)
{
	x->names = return_list_projects(&x->facts);
	x->n_projects = sw_strv_len(x->names);
	x->projects = sw_new_n(struct returning_project, x->n_projects + 1);
	x->tables = sw_new_n(struct restore_table *, x->n_projects + 1);
	for (size_t i = 0; i < x->n_projects; i++) {
		x->projects[i].name = x->names[i];
		x->tables[i] = &x->projects[i].choice.table;
	}
	for (size_t i = 0; i < x->n_projects && !was_interrupted(x); i++)
		prepare_project(x, &x->projects[i]);
	restore_tables_settle_claims(x->tables, x->n_projects);
	restore_report_print(cli_reporter(x->cli), x->tables, x->n_projects);
	for (size_t i = 0; i < x->n_projects; i++)
		warn_of_other_images(x->tables[i]);
	for (size_t i = 0; i < x->n_projects && !was_interrupted(x); i++)
		bring_back(x, &x->projects[i]);
}

static bool has_services_outside_stacks(const struct comeback *x)
{
	for (size_t i = 0; i < x->facts.services.n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)x->facts.services.items[i];

		if (s->stack_id == 0 && !s->removing)
			return true;
	}
	return false;
}

/* ---- starting ---- */

static void note_unmet_constraints(struct comeback *x, const Pb__ClusterResumeReply *reply,
				   const char *node)
{
	for (size_t i = 0; i < x->facts.services.n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)x->facts.services.items[i];
		const Pb__Stack *stack = cli_find_by_id(&x->facts.stacks, s->stack_id);
		const char *constraint = msg_kv_get(reply->unmet_constraints,
						    reply->n_unmet_constraints, s->spec->name);

		if (constraint == NULL)
			continue;
		return_add_unmet_constraint(&x->gaps, s->spec->name, constraint, node);
		if (stack != NULL)
			x->unfit = sw_strv_add(x->unfit, stack->name);
	}
}

static bool is_ready_to_start(struct comeback *x, const Pb__Stack *stack)
{
	return cluster_holds_stack(x->facts.cluster, stack->id) && !stack->removing &&
	       !sw_strv_has(x->failed, stack->name) &&
	       !return_find_missing_data(&x->facts, stack, &x->gaps);
}

static int release_whole_projects(struct comeback *x, Pb__ClusterResumeReply **ret,
				  struct sw_error *err)
{
	sw_automsg Pb__ClusterResumeRequest *request =
		msg_new(&pb__cluster_resume_request__descriptor);

	for (size_t i = 0; i < x->facts.stacks.n_items; i++) {
		const Pb__Stack *stack = (const Pb__Stack *)x->facts.stacks.items[i];

		if (is_ready_to_start(x, stack))
			msg_add_str(&request->stacks, &request->n_stacks, stack->name);
	}
	return_find_missing_data(&x->facts, /* stack */ NULL, &x->gaps);
	request->starts_services = !cli_flag_is_on(x->cli, "no-start");
	return cli_call_rpc(x->cli, METHOD_ClusterResume, &request->base, ret, err);
}

static bool is_still_held(const Pb__ClusterResumeReply *reply, const char *project)
{
	for (size_t i = 0; i < reply->n_held_stacks; i++)
		if (sw_streq(reply->held_stacks[i], project))
			return true;
	return false;
}

static char *advise_on_failed_start(const struct comeback *x, const char *project)
{
	for (size_t i = 0; i < x->n_projects; i++)
		if (sw_streq(x->projects[i].name, project))
			return return_advise_on_failed_start(project, &x->projects[i].choice.table);
	return return_advise_on_failed_start(project, &(struct restore_table){0});
}

static void wait_for_projects(struct comeback *x, const Pb__ClusterResumeReply *reply)
{
	routes_note(cli_waiting(x->cli), /* list */ NULL); /* every route is new to this host */
	for (size_t i = 0; i < x->facts.stacks.n_items && !was_interrupted(x); i++) {
		const Pb__Stack *stack = (const Pb__Stack *)x->facts.stacks.items[i];
		struct sw_error err;

		if (stack->removing || is_still_held(reply, stack->name) ||
		    sw_strv_has(x->unfit, stack->name))
			continue;
		printf("\nStarting %s\n", stack->name);
		if (wait_until_up(cli_waiting(x->cli), stack->id, &err) == 0)
			x->n_running++;
		else
			return_gaps_add(
				&x->gaps,
				sw_asprintf("%s has not come up: %s.", stack->name, err.msg),
				advise_on_failed_start(x, stack->name));
	}
}

/* ---- the result ---- */

static void print_result(const struct comeback *x, const Pb__ClusterResumeReply *reply)
{
	printf("\nThe cluster is restored");
	if (cli_flag_is_on(x->cli, "no-start"))
		printf(". To start its services, run: " CLUSTER_START_COMMAND "\n");
	else
		printf(", and %zu project%s running.\n", x->n_running,
		       x->n_running == 1 ? " is" : "s are");
	for (size_t i = 0; i < reply->n_held_stacks; i++)
		printf("%s stays stopped, because it is not complete.\n", reply->held_stacks[i]);
	if (x->facts.cluster->autolock)
		printf("Autolock is on, and a restart needs the key that \"swarmctl unlock-key\" "
		       "shows.\n");
	printf(CLUSTER_PAUSED_PARTS
	       " are paused.\n"
	       "Unless this is a rehearsal, resume them now:\n\n    " CLUSTER_RESUME_COMMAND "\n");
	if (x->gaps.what != NULL)
		printf("\nNot restored:\n");
	for (size_t i = 0; x->gaps.what != NULL && x->gaps.what[i] != NULL; i++)
		printf("- %s\n  %s\n", x->gaps.what[i], x->gaps.next_steps[i]);
}

int init_bring_back_projects(struct cli *cli, const char *target, const char *node,
			     struct sw_error *err)
{
	sw_auto(comeback) struct comeback x = {cli, target, .facts.host_has_path = sw_path_exists};
	sw_automsg Pb__ClusterResumeReply *reply = NULL;
	struct sw_error why;

	if (read_target(&x, err) != 0 || read_cluster(&x, err) != 0)
		return err->code;
	bring_all_back(&x);
	if (was_interrupted(&x))
		return sw_fail(err, SW_ECANCELED,
			       "interrupted: run this command again to continue");
	if (has_services_outside_stacks(&x) && fetch_release(&x, "", NULL, &why) != 0)
		note_failure(&x, "the services in no stack", "release", &why);
	if (read_cluster(&x, err) != 0 || release_whole_projects(&x, &reply, err) != 0)
		return err->code;
	note_unmet_constraints(&x, reply, node);
	if (!cli_flag_is_on(cli, "no-start"))
		wait_for_projects(&x, reply);
	if (was_interrupted(&x))
		return sw_fail(err, SW_ECANCELED,
			       "interrupted: run this command again to continue");
	print_result(&x, reply);
	size_t n_gaps = sw_strv_len(x.gaps.what);

	return n_gaps == 0
		       ? 0
		       : sw_fail(err, SW_EPRECOND, "%zu thing%s not restored: see the list above",
				 n_gaps, n_gaps == 1 ? " was" : "s were");
}
