#include "cli/cmd/preview_command.h"

#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "cli/backup/preview_data.h"
#include "cli/client/dialect.h"
#include "cli/cmd/compose_view.h"
#include "cli/cmd/volume_data.h"
#include "cli/deploy/preview_calls.h"
#include "cli/deploy/rehearsal_lease.h"
#include "cli/deploy/rehearsal_plan.h"
#include "cli/deploy/risk_terms.h"
#include "cli/deploy/wait.h"
#include "cli/output/human.h"
#include "cli/output/rehearsal_report.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"
#include "proto/preview/preview_terms.h"

#include <ctype.h>

/* ---- the project ---- */

/* Loads no more than the name and the context, which must be known before the cluster is asked. */
static int outline_project(struct deploy_command *c, struct compose_result *ret,
			   struct sw_error *err)
{
	c->intent.files.pipes = &c->pipes;
	const struct compose_options options = {.name = c->intent.files.name,
						.preview_name = c->intent.files.preview_name,
						.pipes = &c->pipes,
						.compose_rules = true,
						.skip_stack_spec = true,
						.skip_env_files = true,
						.is_silent = true};

	return load_project_files(c->cli, &options, ret, err);
}

/* A preview's data is a copy that nobody keeps, so no risk to it is worth a question. */
static void aim_at_preview(struct deploy_command *c)
{
	c->intent.files.name = c->preview->stack;
	c->intent.files.preview = c->preview;
	c->intent.files.preview_name =
		c->preview->stack + strlen(c->preview->preview->parent) + strlen("--");
	/* An orphan could be a second writer. */
	c->intent.prunes |= !c->intent.keeps_release && c->intent.docker.one_off == NULL;
	c->deploy.out->says_yes = true;
	reporter_aim_at_preview(c->deploy.out, c->preview->stack);
}

int preview_adapt_command(struct deploy_command *c, struct sw_error *err)
{
	const char *name = c->intent.files.name ?: getenv("COMPOSE_PROJECT_NAME");
	sw_auto(compose_result) struct compose_result outline = {0};
	struct client *client;

	if (name == NULL || !preview_name_is_possible(name))
		return 0;
	c->intent.files.preview_name =
		strrchr(name, '-') + 1; /* any value will do for the outline */
	(void)!outline_project(c, &outline, &(struct sw_error){0}); /* deploy_load reports that */
	c->intent.files.preview_name = NULL;
	if (cli_pin_context(c->cli, outline.context, err) != 0 ||
	    cli_get_client(c->cli, &client, err) != 0 ||
	    preview_look_up(client, name, &c->preview, err) != 0)
		return err->code;
	if (c->preview != NULL)
		aim_at_preview(c);
	return 0;
}

/* A key for previews may not read the parent, and has no other project to mistake it for. */
static int check_claim(struct cli *cli, const struct compose_result *files, struct sw_error *err)
{
	struct compose_result of_preview = *files;

	of_preview.is_preview = true;
	return client_is_scoped(cli->client) ? 0 : compose_check_claim(cli, &of_preview, err);
}

/* ---- up ---- */

struct preview_up {
	struct deploy_command command;
	struct compose_result outline, project;
	Pb__PreviewOpenRequest opening;
	struct rehearsal_plan plan; /* of the parent */
	struct preview_data data;
	Pb__StackSpec *placed_spec; /* for `data` */
	bool has_data;
};

static void preview_up_fini(struct preview_up *u)
{
	preview_data_fini(&u->data);
	msg_cleanup(&u->placed_spec);
	rehearsal_plan_fini(&u->plan);
	deploy_command_fini(&u->command);
	compose_result_fini(&u->project);
	compose_result_fini(&u->outline);
}

static const char *find_choice_of_backup(const struct cli *cli)
{
	static const char *const options[] = {"at", "snapshot", "from"};

	for (size_t i = 0; i < SW_COUNT(options); i++)
		if (cli_option_value(cli, options[i]) != NULL)
			return options[i];
	return NULL;
}

bool preview_is_asked_for(const struct cli *cli)
{
	return cli_option_value(cli, "preview") != NULL || cli_flag_is_on(cli, "rehearse") ||
	       find_choice_of_backup(cli) != NULL;
}

static int check_options(const struct cli *cli, struct sw_error *err)
{
	static const char *const foreign[] = {"abort-on-container-exit",
					      "abort-on-container-failure",
					      "attach",
					      "attach-dependencies",
					      "dry-run",
					      "exit-code-from",
					      "format",
					      "no-start",
					      "scale"};
	const char *name = cli_option_value(cli, "preview");
	const bool rehearses = cli_flag_is_on(cli, "rehearse");

	if (name == NULL && !rehearses)
		return sw_fail(err, SW_EINVAL,
			       "--%s chooses the data of a copy: add --preview NAME or --rehearse",
			       find_choice_of_backup(cli));
	if (name != NULL && rehearses)
		return sw_fail(err, SW_EINVAL, "--preview and --rehearse are incompatible");
	for (size_t i = 0; i < SW_COUNT(foreign); i++)
		if (!sw_streq(cli_option_value(cli, foreign[i]) ?: "false", "false"))
			return sw_fail(err, SW_EINVAL, "--%s and --%s are incompatible",
				       rehearses ? "rehearse" : "preview", foreign[i]);
	if (cli_option_value(cli, "at") != NULL && cli_option_value(cli, "snapshot") != NULL)
		return sw_fail(err, SW_EINVAL, "--at and --snapshot are incompatible");
	return rehearses ? 0 : preview_check_name(name, err);
}

/* Otherwise the user would take the data that is there for that of the chosen backup. */
static int check_choice_applies(const struct preview_up *u, struct sw_error *err)
{
	const Pb__PreviewOpenReply *terms = u->command.preview;
	const Pb__PreviewData *present = terms->preview->data;
	const char *option = find_choice_of_backup(u->command.cli);
	const bool is_same = present != NULL && u->data.snapshot != NULL &&
			     sw_skip_prefix(present->snapshot, u->data.snapshot) != NULL;

	if (option == NULL || is_same ||
	    terms->preview->phase == PB__PREVIEW_PHASE__PREVIEW_AWAITS_DATA)
		return 0;
	if (terms->preview->rights != NULL && !terms->preview->rights->with_data)
		return sw_fail(err, SW_EDENIED, "--%s: the previews of %s get no data", option,
			       terms->preview->creator);
	return sw_fail(err, SW_EPRECOND,
		       "--%s: %s has its data already. Choose another name, or first run: swarmctl "
		       "down --preview %s",
		       option, terms->stack, u->opening.name);
}

/* Finds out what applies to the preview, and loads its files. Changes nothing. */
static int load(struct preview_up *u, struct sw_error *err)
{
	struct deploy_command *c = &u->command;
	struct cli *cli = c->cli;

	c->intent.files.preview_name = u->opening.is_rehearsal ? REHEARSAL_NAME : u->opening.name;
	if (outline_project(c, &u->outline, err) != 0) {
		fputs(u->outline.diagnostics, stderr);
		return err->code;
	}
	if (cli_pin_context(cli, u->outline.context, err) != 0 ||
	    cli_get_client(cli, &c->deploy.client, err) != 0)
		return err->code;
	cli_name_context(cli, u->opening.is_rehearsal ? "Rehearsing" : "Deploying a preview of",
			 u->outline.name);
	u->opening.parent = u->outline.name;
	Pb__PreviewOpenRequest question = u->opening;

	question.dry_run = true;
	if (check_claim(cli, &u->outline, err) != 0 ||
	    preview_open(c->deploy.client, &question, &c->preview, err) != 0 ||
	    check_choice_applies(u, err) != 0)
		return err->code;
	if (c->preview->preview->rights == NULL) {
		if (rehearsal_plan_load(&u->plan, &c->deploy, u->outline.name,
					u->opening.is_rehearsal, err) != 0)
			return err->code;
		if (facts_have(&u->plan.deploy.facts, FACT_SERVICES))
			c->deploy.parent = &u->plan.deploy.facts;
		if (!u->plan.deploy.follows_compose)
			c->intent.rules = RULES_CHOSEN_STACK;
	}
	/* The copy gets its data under the new names, so its deploy has nothing to carry. */
	u->data.carries = take_ptr(&c->intent.carries);
	u->data.carries_data = c->intent.carries_data;
	c->intent.carries_data = false;
	u->data.accepts_empty = c->deploy.out->says_yes;
	aim_at_preview(c);
	c->intent.refuses_risks &= !u->opening.is_rehearsal; /* that is about the parent's */
	return deploy_load(&c->deploy, err);
}

/*
 * Gives the mounts of folders the names that they have in the cluster, which the spec itself only gets
 * when they are sent. Returns whether containers may write to any of them.
 */
static bool place_folders(const struct compose_result *project, const Pb__StackSpec *spec)
{
	bool is_any_written = false;

	for (size_t i = 0; i < spec->n_services; i++) {
		const Pb__ContainerSpec *c = spec->services[i]->task->container;

		for (size_t k = 0; k < c->n_mounts; k++) {
			Pb__Mount *m = c->mounts[k];

			if (m->type != PB__MOUNT_TYPE__MOUNT_BIND ||
			    !sw_strv_has(project->project_paths, m->source))
				continue;
			sw_autofree char *name =
				project_source_name(project->project_dir, m->source);
			sw_autofree char *place = project_source_path(spec->name, name);

			msg_set_str(&m->source, place);
			m->project = msg_new(&pb__project_mount__descriptor);
			m->project->shared = true;
			is_any_written |= !m->read_only;
		}
	}
	return is_any_written;
}

static int await_data(struct preview_up *u, struct sw_error *err)
{
	if (!u->has_data && preview_data_await(&u->data, err) != 0)
		return err->code;
	u->has_data = true;
	return u->command.cli->exit_status == 0 ? 0 : sw_fail(err, SW_ECANCELED, "interrupted");
}

/* Everything up to the deploy itself. The data is copied meanwhile. */
static int prepare(struct preview_up *u, struct sw_error *err)
{
	struct deploy_command *c = &u->command;

	u->data.client = c->deploy.client;
	u->data.out = c->deploy.out;
	u->data.unselected = u->project.omitted_services;
	u->data.volume_names = u->project.volume_names;
	u->data.spec = u->placed_spec = msg_clone_of(Pb__StackSpec, u->project.spec);
	/* What is sent of such a folder depends on what its copy holds. */
	const bool needs_data_first = place_folders(&u->project, u->placed_spec);

	if (preview_data_begin(&u->data, err) != 0)
		return err->code;
	if (u->opening.is_rehearsal && c->preview->preview->rights == NULL &&
	    rehearsal_plan_report(&u->plan, c->deploy.out, err) != 0) {
		reporter_aim_at_preview(c->deploy.out, NULL); /* this error is about the parent */
		return err->code;
	}
	if (needs_data_first && await_data(u, err) != 0)
		return err->code;
	return deploy_read(&c->deploy, err) ?: deploy_prepare(&c->deploy, err) ?: await_data(u, err);
}

static int apply_and_wait(struct deploy_command *c, struct sw_error *err)
{
	if (deploy_command_apply(c, err) != 0 ||
	    wait_until_up(cli_waiting(c->cli), c->deploy.reply->stack_id, err) != 0)
		return err->code;
	return deploy_command_conclude(c, err) ?: deploy_command_check_tags(c, err);
}

static int open_preview(struct preview_up *u, struct sw_error *err)
{
	sw_automsg Pb__PreviewOpenReply *reply = NULL;

	return preview_open(u->command.deploy.client, &u->opening, &reply, err);
}

static int remove_preview(const struct preview_up *u, struct sw_error *err)
{
	const struct deploy_command *c = &u->command;

	return preview_end_and_wait(c->deploy.client, c->deploy.out, c->preview->stack,
				    u->opening.client_token, 0 /* the default timeout */, NULL,
				    err);
}

static void print_how_to_use(const struct preview_up *u)
{
	const Pb__PreviewOpenReply *terms = u->command.preview;
	char lifetime[32];

	human_duration((int64_t)(terms->policy->lifetime_ms / 1000), lifetime);
	*lifetime = (char)tolower((unsigned char)*lifetime);
	fprintf(u->command.deploy.out->out,
		"%s ends in %s, or with: swarmctl down --preview %s\n"
		"Logs, exec, cp and run reach it as in: swarmctl compose -p %s logs\n"
		"To forward a port, run: swarmctl port-forward -p %s SERVICE PORT\n",
		terms->stack, lifetime, u->opening.name, terms->stack, terms->stack);
}

static int deploy_preview(struct preview_up *u, struct sw_error *err)
{
	struct deploy_command *c = &u->command;
	struct sw_error why;

	if (open_preview(u, err) != 0)
		return err->code;
	if (prepare(u, err) != 0) {
		/* Nothing has run in it, and it would only count against the limit. */
		if (c->preview->is_new && remove_preview(u, &why) != 0)
			reporter_warn(c->deploy.out, "%s", why.msg);
		return err->code;
	}
	if (apply_and_wait(c, err) != 0)
		return err->code;
	if (c->cli->exit_status == 0 && !c->deploy.out->is_quiet)
		print_how_to_use(u);
	return 0;
}

static void print_durations(const struct deploy_command *c)
{
	sw_auto(facts) struct facts facts = {.stack_name = c->preview->stack};
	struct sw_error err;

	if (c->deploy.reply == NULL || c->deploy.out->is_quiet)
		return;
	if (facts_read(c->deploy.client, FACT_SERVICES | FACT_TASKS, &facts, &err) != 0)
		reporter_warn(c->deploy.out, "can't tell how long the services took: %s", err.msg);
	else
		rehearsal_report_print(c->deploy.out->out, &facts);
}

static bool has_copy(const struct preview_up *u)
{
	return u->data.reply != NULL && *u->data.reply->doubt == 0;
}

static int rehearse(struct preview_up *u, struct sw_error *err)
{
	struct deploy_command *c = &u->command;
	const struct reporter *out = c->deploy.out;
	struct rehearsal_lease *lease = NULL;
	struct sw_error why;

	if (rehearsal_lease_start(c->deploy.client, out, &u->opening, &lease, err) != 0)
		return err->code;
	if (open_preview(u, err) != 0) {
		rehearsal_lease_stop(lease);
		return err->code;
	}
	cli_waiting(c->cli)->is_rehearsal = true;
	const int rc = prepare(u, err) ?: apply_and_wait(c, err);
	const bool has_passed = rc == 0 && c->cli->exit_status == 0;

	if (c->cli->exit_status != EXIT_INTERRUPTED)
		print_durations(c);
	const bool is_removed = remove_preview(u, &why) == 0;

	rehearsal_lease_stop(lease);
	if (!is_removed)
		reporter_warn(out, "%s", why.msg);
	const char *fate = is_removed ? "is removed" : "ends by itself";

	if (has_passed && !out->is_quiet)
		fprintf(out->out, "The rehearsal has passed. Its copy %s.\n", fate);
	else if (!has_passed && is_removed && !has_copy(u))
		fprintf(out->err, "The rehearsal could not begin, and %s is unchanged.\n",
			u->opening.parent);
	else if (!has_passed)
		fprintf(out->err, "The rehearsal has failed. Its copy %s, and %s is unchanged.\n",
			fate, u->opening.parent);
	return rc;
}

int cmd_up_preview(struct cli *cli, struct sw_error *err)
{
	if (check_options(cli, err) != 0)
		return err->code;
	sw_auto(preview_up) struct preview_up u = {
		.opening = PB__PREVIEW_OPEN_REQUEST__INIT,
		.data = {.target = cli_option_value(cli, "from"),
			 .snapshot = cli_option_value(cli, "snapshot")}};
	struct reporter *out = cli_reporter(cli);

	deploy_command_init(&u.command, cli, &u.project);
	u.command.intent.will_wait = true;
	u.opening.is_rehearsal = cli_flag_is_on(cli, "rehearse");
	if (u.opening.is_rehearsal)
		u.opening.client_token = sw_rand_new_seed() | 1;
	else
		u.opening.name = (char *)cli_option_value(cli, "preview");
	if (deploy_command_read_compose_options(&u.command, dialect()->default_pull, err) != 0)
		return err->code;
	if (risk_terms_check_pairs(u.command.carries, err) != 0)
		return err->code;
	if (cli_option_value(cli, "at") != NULL &&
	    volume_read_time_limit(cli, &u.data.until_ms, err) != 0)
		return err->code;
	out->remarks.are_held = !cli_flag_is_on(cli, "verbose");
	int rc = load(&u, err) ?: (u.opening.is_rehearsal ? rehearse : deploy_preview)(&u, err);

	if (rc != 0) /* one that was harmless so far may be the cause */
		remarks_print(&out->remarks, NULL);
	return rc;
}

/* ---- down ---- */

int preview_take_down(struct cli *cli, const char *stack, bool *ret_was_preview,
		      struct sw_error *err)
{
	struct client *client;
	uint64_t timeout_ms = 0;

	*ret_was_preview = false;
	if (!preview_name_is_possible(stack))
		return 0;
	if (cli_get_client(cli, &client, err) != 0 ||
	    preview_exists(client, stack, ret_was_preview, err) != 0)
		return err->code;
	if (!*ret_was_preview)
		return 0;
	cli_name_context(cli, "Taking down", stack);
	if (cli_parse_timeout(cli, &timeout_ms, err) != 0 ||
	    preview_end_and_wait(client, cli_reporter(cli), stack, 0 /* no rehearsal */, timeout_ms,
				 NULL, err) != 0)
		return err->code;
	printf("Removed %s, with its data\n", stack);
	return 0;
}

/* A branch's files may be wrong, or lack their variables, and its preview must go all the same. */
static int find_parent(struct cli *cli, struct compose_result *files, const char **ret,
		       struct sw_error *err)
{
	struct compose_options options = {.compose_rules = true,
					  .skip_stack_spec = true,
					  .skip_env_files = true,
					  .is_silent = true,
					  .preview_name = cli_option_value(cli, "preview")};
	sw_auto(compose_pipes) struct compose_pipes pipes = {0};
	struct sw_error ignored;

	options.name = cli_option_value(cli, "project-name");
	options.pipes = &pipes;
	if (load_project_files(cli, &options, files, &ignored) != 0 && !files->knows_project) {
		compose_result_fini(files);
		options.no_interpolation = true;
		(void)!load_project_files(cli, &options, files, &ignored);
	}
	*ret = options.name;
	if (*ret == NULL && (files->knows_project || files->has_no_files))
		*ret = compose_get_variable(files->variables, "COMPOSE_PROJECT_NAME");
	if (!sw_is_empty(*ret))
		return cli_pin_context(cli, files->context, err);
	fputs(files->diagnostics, stderr);
	return sw_fail(err, SW_EINVAL,
		       "the files don't say which project this is: add \"-p NAME\"");
}

int cmd_down_preview(struct cli *cli, struct sw_error *err)
{
	sw_auto(compose_result) struct compose_result files = {0};
	const char *name = cli_option_value(cli, "preview"), *parent;
	uint64_t timeout_ms = 0;
	struct client *client;
	bool has_existed;

	if (cli->n_args > 0)
		return sw_fail(err, SW_EINVAL,
			       "--preview removes a whole preview: name no service");
	if (preview_check_name(name, err) != 0 || cli_parse_timeout(cli, &timeout_ms, err) != 0 ||
	    find_parent(cli, &files, &parent, err) != 0)
		return err->code;
	sw_autofree char *stack = preview_stack_name(parent, name);

	cli_name_context(cli, "Taking down", stack);
	if (cli_get_client(cli, &client, err) != 0 || check_claim(cli, &files, err) != 0 ||
	    preview_end_and_wait(client, cli_reporter(cli), stack, 0 /* no rehearsal */, timeout_ms,
				 &has_existed, err) != 0)
		return err->code;
	if (has_existed)
		printf("Removed %s, with its data\n", stack);
	else
		printf("%s has no preview %s\n", parent, name);
	return 0;
}
