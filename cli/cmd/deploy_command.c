#include "cli/cmd/deploy_command.h"
#include "cli/backup/saved_release.h"
#include "cli/deploy/wait_departures.h"
#include "proto/deploy/missing_parts.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/cmd/preview_command.h"
#include "cli/deploy/wait_disks.h"
#include "cli/deploy/wait_routes.h"
#include "cli/output/plan.h"
#include "cli/output/way_back.h"
#include "proto/deploy/plan.h"
#include "proto/msg.h"

void deploy_command_fini(struct deploy_command *c)
{
	c->cli->waiting.facts = NULL;
	c->deploy.out->kept_warnings = NULL;
	sw_strv_free(c->warnings);
	deploy_fini(&c->deploy);
	project_files_fini(&c->files);
	sw_strv_free(c->resets);
	sw_strv_free(c->scales);
	sw_strv_free(c->carries);
	compose_pipes_fini(&c->pipes);
	msg_cleanup(&c->preview);
}

/* ---- the options ---- */

static int connect_to_project(void *cli, const struct compose_result *project, struct client **ret,
			      struct sw_error *err)
{
	return cli_pin_context(cli, project->context, err) ?: cli_get_client(cli, ret, err);
}

void deploy_command_init(struct deploy_command *c, struct cli *cli, struct compose_result *project)
{
	struct deploy_intent *intent = &c->intent;

	*c = (struct deploy_command){.cli = cli, .resets = cli_shared_values(cli, "reset")};
	c->deploy = (struct deploy){.intent = intent,
				    .out = cli_reporter(cli),
				    .project = project,
				    .connect = connect_to_project,
				    .arg = cli};
	project_files_read_options(cli, &c->files, &intent->files);
	intent->build.may_pull = true;
	intent->sends_logins = cli_shared_flag(cli, "with-registry-auth");
	intent->docker.may_have_namesake = cli_shared_flag(cli, "beside-docker");
	intent->renews_anonymous_volumes = cli_shared_flag(cli, "renew-anon-volumes");
	intent->carries_data = cli_shared_flag(cli, "carry-data");
	intent->carries = c->carries = cli_shared_values(cli, "carry");
	intent->refuses_risks = cli_shared_flag(cli, "refuse-risks");
	intent->skips_backup = cli_shared_flag(cli, "no-backup");
	intent->prunes_files = cli_shared_flag(cli, "prune-files");
	intent->resets = c->resets;
	/* No command runs with an invalid one. */
	(void)!cli_parse_timeout(cli, &intent->timeout_ms, &(struct sw_error){0});
}

int deploy_read_build_style(const struct cli *cli, struct build_style *ret, struct sw_error *err)
{
	const char *parallel = cli_shared_value(cli, "parallel");
	const char *progress = cli_shared_value(cli, "progress") ?: "";
	int64_t limit = 0;

	/* `compose build` has a flag of that name, which takes no number. */
	if (sw_is_empty(parallel) || sw_streq(parallel, "true") || sw_streq(parallel, "false"))
		parallel =
			cli_shared_value(cli, "parallel-limit") ?: getenv("COMPOSE_PARALLEL_LIMIT");
	if (!sw_is_empty(parallel) && !sw_parse_i64(parallel, -1, INT64_MAX, &limit))
		return sw_fail(
			err, SW_EINVAL,
			"--parallel or COMPOSE_PARALLEL_LIMIT: expected a number, not \"%.60s\"",
			parallel);
	ret->max_parallel = limit > 0 ? (size_t)limit : 0;
	ret->is_plain = sw_streq(progress, "plain") ||
			sw_streq(cli_shared_value(cli, "ansi") ?: "", "never");
	ret->is_quiet = cli_shared_flag(cli, "quiet") || cli_shared_flag(cli, "quiet-build") ||
			sw_streq(progress, "quiet");
	return 0;
}

static int read_recreation(const struct cli *cli, struct deploy_intent *intent,
			   struct sw_error *err)
{
	bool forces = cli_shared_flag(cli, "force-recreate");
	bool forbids = cli_shared_flag(cli, "no-recreate");
	/* As in Compose, the dependencies of the named services are not recreated. */
	bool spares_dependencies =
		intent->files.services != NULL && !cli_shared_flag(cli, "always-recreate-deps");

	if (forces && forbids)
		return sw_fail(err, SW_EINVAL,
			       "--force-recreate and --no-recreate are incompatible");
	if (forces)
		intent->recreate = spares_dependencies ? PB__RECREATE__RECREATE_NAMED
						       : PB__RECREATE__RECREATE_ALL;
	else if (forbids)
		intent->recreate = PB__RECREATE__RECREATE_NONE;
	return 0;
}

static int read_build_policy(const struct cli *cli, enum build_policy *ret, struct sw_error *err)
{
	bool builds = cli_shared_flag(cli, "build"), forbids = cli_shared_flag(cli, "no-build");

	if (builds && forbids)
		return sw_fail(err, SW_EINVAL, "--build and --no-build are incompatible");
	if (forbids)
		*ret = BUILD_NONE;
	else
		*ret = builds ? BUILD_ALL : BUILD_MISSING;
	return 0;
}

int deploy_command_read_compose_options(struct deploy_command *c, const char *default_pull,
					struct sw_error *err)
{
	const struct cli *cli = c->cli;
	struct deploy_intent *intent = &c->intent;

	intent->rules = RULES_CHOSEN_COMPOSE;
	intent->files.name = cli_shared_value(cli, "project-name");
	intent->files.services = cli->args;
	intent->files.no_dependencies = cli_shared_flag(cli, "no-deps");
	intent->scales = c->scales = cli_shared_values(cli, "scale");
	intent->prunes = cli_shared_flag(cli, "remove-orphans");
	intent->ignores_orphans = cli_shared_flag(cli, "ignore-orphans");
	intent->is_dry_run = cli_shared_flag(cli, "dry-run");
	if (read_build_policy(cli, &intent->build.policy, err) != 0 ||
	    read_recreation(cli, intent, err) != 0 ||
	    pull_terms_from_text(cli_shared_value(cli, "pull"), default_pull, &intent->pull, err) !=
		    0)
		return err->code;
	intent->build.may_pull = intent->pull.choice != PULL_FORBIDDEN;
	return deploy_read_build_style(cli, &intent->build.style, err);
}

void deploy_command_keep_release(struct deploy_command *c)
{
	struct deploy_intent *intent = &c->intent;

	intent->keeps_release = true;
	intent->recreate = PB__RECREATE__RECREATE_NONE;
	intent->build.reuses_images = intent->build.keeps_deployed = true;
	intent->pull.keeps_deployed = intent->pull.policy != RESOLVE_ALWAYS;
}

int deploy_command_read_plan_options(struct deploy_command *c, struct sw_error *err)
{
	const char *format = cli_shared_value(c->cli, "format");

	c->shows_env = cli_shared_flag(c->cli, "show-env");
	if (format == NULL)
		return 0;
	if (!sw_streq(format, "json") && !sw_streq(format, "text"))
		return sw_fail(err, SW_EINVAL, "--format: expected text or json, not \"%s\"",
			       format);
	if (!c->intent.is_dry_run)
		return sw_fail(err, SW_EINVAL, "--format is for a plan: add --dry-run");
	c->prints_json = sw_streq(format, "json");
	if (!c->prints_json)
		return 0;
	reporter_spare_stdout(c->deploy.out);
	c->deploy.out->kept_warnings = &c->warnings;
	return 0;
}

/* ---- the steps ---- */

int deploy_command_prepare(struct deploy_command *c, const char *verb, struct sw_error *err)
{
	struct deploy *d = &c->deploy;

	if (preview_adapt_command(c, err) != 0 || deploy_load(d, err) != 0)
		return err->code;
	if (!c->intent.is_dry_run)
		cli_name_context(c->cli, verb, d->project->name);
	/* Whoever sets the variable in the shell means it, like -p. */
	if (d->project->overridden_name != NULL && sw_is_empty(getenv("COMPOSE_PROJECT_NAME")))
		reporter_warn(d->out,
			      "this deploy is of %s, because COMPOSE_PROJECT_NAME in the env file "
			      "overrides \"name: %s\"",
			      d->project->name, d->project->overridden_name);
	return deploy_read(d, err) ?: deploy_prepare(d, err);
}

static void print_plan(const struct deploy_command *c, const char *source, bool is_partial)
{
	const struct deploy *d = &c->deploy;
	const struct plan_style style = {source, is_partial, c->shows_env};

	if (c->prints_json)
		plan_print_json(d->out, stdout, d->reply, style);
	else
		plan_print(d->out, d->reply, style);
}

/* A plan changes nothing in any case, so only the option makes its risks a failure. */
static int judge_plan(const struct deploy_command *c, struct sw_error *err)
{
	const struct deploy *d = &c->deploy;

	return c->intent.refuses_risks ? review_refuse_plan(d->out, d->reply, err) : 0;
}

/* The user has asked to run a command, so a stack that needs nothing for it is not worth a word. */
static bool is_worth_reporting(const struct deploy *d)
{
	if (d->intent->docker.one_off == NULL || d->reply->n_command_warnings > 0)
		return true;
	for (size_t i = 0; i < d->reply->n_plan; i++)
		if (!sw_streq(d->reply->plan[i]->action, PLAN_REMOVE))
			return true;
	return false;
}

static void note_changed_services(struct reporter *out, const Pb__StackApplyReply *reply)
{
	size_t n = 0;

	for (size_t i = 0; i < reply->n_plan; i++) {
		const Pb__PlanItem *item = reply->plan[i];

		if (!sw_streq(item->kind, PLAN_SERVICE) || sw_streq(item->action, PLAN_REMOVE))
			continue;
		if (n == 0)
			out->changed_services = sw_new_n(char *, reply->n_plan + 1);
		out->changed_services[n++] = sw_strdup(item->name);
	}
}

static bool removes_tasks(const Pb__PlanItem *item)
{
	return sw_streq(item->kind, PLAN_SERVICE) &&
	       (sw_streq(item->action, PLAN_REMOVE) ||
		item->reason == PB__PLAN_REASON__PLAN_REASON_SCALED);
}

/* Tells the wait what the command has changed, because it is blamed for nothing else. */
static void note_change(struct deploy_command *c)
{
	const Pb__StackApplyReply *reply = c->deploy.reply;
	const struct facts *facts = deploy_latest_facts(&c->deploy);
	const Pb__ExplainReply *problems = facts->problems ?: c->deploy.facts.problems;
	struct waiting *waiting = cli_waiting(c->cli);

	note_changed_services(c->deploy.out, reply);
	waiting->knows_changed_services = true;
	for (size_t i = 0; i < reply->n_plan; i++)
		waiting->removes_tasks |= removes_tasks(reply->plan[i]);
	if (reply->changed && c->intent.will_wait)
		routes_note(waiting, facts->routes);
	msg_cleanup(&waiting->problems_before);
	if (problems != NULL)
		waiting->problems_before = msg_clone(&problems->base);
}

/* The generation also shows a change by a first attempt whose reply was lost. */
static void offer_facts(const struct deploy *d, struct waiting *waiting)
{
	const struct facts *facts = deploy_latest_facts(d);
	bool has_same_generation =
		facts->stack != NULL && facts->stack->generation == d->reply->generation;

	if (!has_same_generation || d->reply->changed || d->reply->n_plan > 0)
		return;
	waiting->facts = facts;
	waiting->facts_expire_ms = d->read_ms + FACTS_FRESH_MS;
}

/* The way back is printed when the command ends, since any of its later steps may fail. */
static void note_entry(struct deploy *d, struct waiting *waiting)
{
	if (d->reply->data_change == NULL)
		return;
	way_back_print_entry(d->out, d->reply->data_change);
	msg_cleanup(&waiting->data_change);
	waiting->data_change = msg_clone_of(Pb__DataChange, d->reply->data_change);
	waiting->first_bad_change = d->reply->first_bad_change;
	waiting->is_scoped = d->facts.project != NULL && d->facts.project->is_scoped;
}

static void warn_about_unbuilt_images(const struct deploy *d)
{
	for (char **doubt = d->builds.doubts; doubt != NULL && *doubt != NULL; doubt++)
		reporter_warn(d->out, "%s", *doubt);
}

int deploy_command_apply(struct deploy_command *c, struct sw_error *err)
{
	struct deploy *d = &c->deploy;

	if (deploy_apply(d, err) != 0)
		return err->code;
	if (c->intent.is_dry_run) {
		warn_about_unbuilt_images(d);
		print_plan(c, "the file", deploy_plan_is_partial(d));
		return judge_plan(c, err);
	}
	struct waiting *waiting = cli_waiting(c->cli);

	if (is_worth_reporting(d))
		plan_print_outcome(d->out, d->reply, d->unchecked_tags == NULL ? "the file" : NULL);
	note_entry(d, waiting);
	note_change(c);
	offer_facts(d, waiting);
	msg_cleanup(&waiting->variables);
	if (d->project->variable_uses != NULL)
		waiting->variables = msg_clone_of(Pb__VariableUse, d->project->variable_uses);
	waiting->deployed_services = take_ptr(&d->selected_services);
	if (!c->intent.will_wait)
		return 0;
	return wait_for_disks(waiting, d->project->spec, d->reply->changed, err);
}

int deploy_command_check_tags(const struct deploy_command *c, struct sw_error *err)
{
	const struct deploy *d = &c->deploy;

	if (d->unchecked_tags == NULL || c->cli->exit_status != 0)
		return 0;
	sw_auto(sw_buf) struct sw_buf tags = SW_BUF_INIT(400);

	for (char **tag = d->unchecked_tags; *tag != NULL; tag++)
		sw_buf_addf(&tags, "%s%s", tags.len > 0 ? ", " : "", *tag);
	msg_cleanup(&c->cli->waiting.data_change); /* there is nothing to take back */
	return sw_fail(err, SW_ETIMEOUT,
		       "the rest was applied, but a registry is away, so these tags may have newer "
		       "images: %s. Run the command again later, or add \"%s\"",
		       sw_buf_str(&tags),
		       d->intent->rules == RULES_CHOSEN_COMPOSE ? "--pull missing"
								: "--resolve-image changed");
}

int deploy_command_conclude(struct deploy_command *c, struct sw_error *err)
{
	const struct deploy *d = &c->deploy;
	struct waiting *waiting = cli_waiting(c->cli);

	if (c->cli->exit_status != 0)
		return 0;
	departures_note(waiting, d->reply->stack_id, d->reply->departures);
	if (departures_wait(waiting, d->reply->stack_id, "the removed services", err) != 0)
		return err->code;
	return d->files != NULL ? project_check_arrival(d->files, err) : 0;
}

static bool awaits_kept_files(const struct deploy *d)
{
	for (size_t i = 0; !d->intent->is_dry_run && d->reply->changed && i < d->reply->n_notes;
	     i++)
		if (sw_streq(d->reply->notes[i], PHRASE_FILES_ARE_KEPT))
			return true;
	return false;
}

/* A restored cluster has only the images and sent files of the generation that was current. */
static int roll_back_with_kept_parts(struct deploy *d, const char *ref, uint64_t generation,
				     struct sw_error *err)
{
	int rc = deploy_roll_back(d, ref, generation, err);

	if (rc == 0 && awaits_kept_files(d))
		(void)saved_release_fetch_for_rollback(d->client, d->out, ref,
						       d->reply->generation);
	if (rc != SW_EPRECOND || strstr(err->msg, PHRASE_IMAGE_IS_MISSING) == NULL)
		return rc;
	if (d->intent->is_dry_run) {
		reporter_warn(d->out, "if a backup target has a saved cluster, the rollback itself "
				      "first looks for the image there");
		return rc;
	}
	if (!saved_release_fetch_for_rollback(d->client, d->out, ref, generation))
		return rc;
	return deploy_roll_back(d, ref, generation, err);
}

int deploy_command_roll_back(struct deploy_command *c, const char *ref, uint64_t generation,
			     struct sw_error *err)
{
	struct deploy *d = &c->deploy;
	struct sw_error files_err;

	if (cli_get_client(c->cli, &d->client, err) != 0)
		return err->code;
	if (!c->intent.is_dry_run)
		cli_name_context(c->cli, "Rolling back", ref);
	if (roll_back_with_kept_parts(d, ref, generation, err) != 0)
		return err->code;
	note_change(c);
	if (c->intent.is_dry_run)
		print_plan(c, "the rollback target", /* is_partial */ false);
	else
		plan_print_outcome(d->out, d->reply, "the rollback target");
	if (project_describe_rollback(d->client, d->out, d->reply, c->intent.is_dry_run,
				      &files_err) != 0)
		cli_warn("can't tell which of the project's files stay on the nodes: %s",
			 files_err.msg);
	return c->intent.is_dry_run ? judge_plan(c, err) : 0;
}
