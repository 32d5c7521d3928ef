/*
 * `compose run`: runs a command with the settings that the files give a service. The service becomes
 * a one-off task. What it needs and the cluster lacks is deployed as by `up SERVICE`.
 */
#include "cli/cmd/cmd.h"

#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/cmd/compose_state.h"
#include "cli/cmd/compose_view.h"
#include "cli/cmd/deploy_command.h"
#include "cli/cmd/session.h"
#include "cli/compose/spec.h"
#include "cli/deploy/request.h"
#include "cli/deploy/risk_terms.h"
#include "cli/deploy/wait.h"
#include "cli/service/compose_run_flags.h"
#include "cli/service/service_flags.h"
#include "proto/container/compose_container.h"
#include "proto/deploy/plan.h"
#include "proto/msg.h"
#include "proto/service_state.h"

#include <assert.h>

struct run {
	struct cli *cli;
	Pb__ServiceSpec *spec; /* taken out of the project */
	char **dependencies;   /* the full names of the services that it depends on */
};

/* ---- the task's spec ---- */

/* A bind mount's source is a path on the node, where the user's own files are not. */
static int add_mount(struct cli *cli, const struct compose_result *project, const char *text,
		     Pb__ContainerSpec *c, struct sw_error *err)
{
	sw_automsg Pb__Mount *m = NULL;
	sw_autofree char *own_name = NULL;
	size_t n_kept = 0;

	if (spec_parse_short_mount(text, &m, err) != 0)
		return sw_wrap(err, "--volume");
	if (m->type == PB__MOUNT_TYPE__MOUNT_BIND &&
	    (*m->source != '/' ||
	     (cli_is_remote(cli) && (sw_path_equal(m->source, project->project_dir) ||
				     sw_path_is_within(m->source, project->project_dir)))))
		return sw_fail(
			err, SW_EUNSUPP,
			"--volume %s: the task runs on a node, and would not see this directory; "
			"pass files through standard input and output, or mount them in the file",
			text);
	own_name = sw_asprintf("%s_%s", project->name, m->source);
	if (m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && sw_strv_has(project->own_volumes, own_name))
		msg_set_str(&m->source, own_name);
	m->create_host_path = false;
	for (size_t i = 0; i < c->n_mounts; i++)
		if (sw_path_equal(c->mounts[i]->target, m->target))
			msg_free(&c->mounts[i]->base);
		else
			c->mounts[n_kept++] = c->mounts[i];
	c->n_mounts = n_kept;
	msg_add(&c->mounts, &c->n_mounts, take_ptr(&m));
	return 0;
}

static bool has_other_command(struct cli *cli)
{
	return cli->n_args > 1 || cli_option_value(cli, "entrypoint") != NULL;
}

static int apply_options(struct cli *cli, const struct compose_result *project,
			 Pb__ServiceSpec *spec, struct sw_error *err)
{
	Pb__ContainerSpec *c = spec->task->container;
	struct session_mode mode = session_mode_of_compose(cli);
	const char *mount;
	int rc;

	while (!cli_flag_is_on(cli, "service-ports") && spec->n_ports > 0)
		msg_free(&spec->ports[--spec->n_ports]->base);
	for (size_t i = 0; !cli_flag_is_on(cli, "use-aliases") && i < spec->task->n_networks; i++)
		while (spec->task->networks[i]->n_aliases > 0)
			free(spec->task->networks[i]
				     ->aliases[--spec->task->networks[i]->n_aliases]);
	msg_kv_set(&spec->labels, &spec->n_labels, CONTAINER_NAME_LABEL,
		   cli_option_value(cli, "name") ?: "");
	rc = compose_run_flags_apply(cli, project->variables, spec, err);
	for (size_t i = 0; rc == 0 && (mount = cli_option_nth_value(cli, "volume", i)) != NULL; i++)
		rc = add_mount(cli, project, mount, c, err);
	/* As in Compose, the service's command was meant for its own entrypoint. */
	if (has_other_command(cli))
		service_flags_set_command(spec, cli->args + 1, cli->n_args - 1);
	if (cli_flag_is_on(cli, "detach")) {
		/* Compose keeps the input open, so that a shell stays for `exec` or `attach`. */
		c->stdin_open |= dialect()->attaches &&
				 !sw_streq(cli_option_value(cli, "interactive") ?: "", "false");
		/* No client stays to remove the container. */
		if (cli_flag_is_on(cli, "rm"))
			msg_kv_set(&spec->labels, &spec->n_labels, AUTO_REMOVE_LABEL, "true");
		return rc;
	}
	spec->task->awaits_attach = true;
	c->tty = mode.tty;
	c->stdin_open = mode.input;
	return rc;
}

/* ---- the rest of the project ---- */

/* Renames a secret or config whose content would be replaced, and the task's references to it. */
static void make_own_copy(const Pb__StackApplyReply *plan, const char *kind, char **name,
			  Pb__FileRef **refs, size_t n_refs)
{
	sw_autofree char *copy = sw_asprintf("%s-run", *name);

	assert(*name != NULL);
	if (plan_find(plan, kind, *name, PLAN_REPLACE) == NULL)
		return;
	cli_warn("%s %s has changed here; the services keep their version until \"up\"", kind,
		 *name);
	for (size_t i = 0; i < n_refs; i++)
		if (sw_streq(refs[i]->name, *name))
			msg_set_str(&refs[i]->name, copy);
	msg_set_str(name, copy);
}

/*
 * New content in a secret or config reaches every container and route that has it. A command such as
 * `nginx -t` is to try that content before the services get it, so it is given a copy.
 */
static int spare_running_services(struct run *r, Pb__StackSpec *stack, struct sw_error *err)
{
	Pb__ContainerSpec *c = r->spec->task->container;
	Pb__StackApplyRequest request = PB__STACK_APPLY_REQUEST__INIT;
	Pb__StackSpec files_only = *stack;
	sw_automsg Pb__StackApplyReply *plan = NULL;
	int rc;

	if (stack->n_secrets + stack->n_configs == 0)
		return 0;
	files_only.n_services = 0;
	files_only.n_networks =
		0; /* without an intent, one that the project joins would be refused */
	request.spec = &files_only;
	request.dry_run = true;
	rc = client_call(r->cli->client, METHOD_StackApply, &request.base, &plan, err);
	if (rc != 0)
		return rc;
	for (size_t i = 0; i < stack->n_secrets; i++)
		make_own_copy(plan, PLAN_SECRET, &stack->secrets[i]->name, c->secrets,
			      c->n_secrets);
	for (size_t i = 0; i < stack->n_configs; i++)
		make_own_copy(plan, PLAN_CONFIG, &stack->configs[i]->name, c->configs,
			      c->n_configs);
	return 0;
}

static int remove_earlier_runs(void *command, struct sw_error *err)
{
	const struct deploy_command *c = command;
	sw_auto(compose_view) struct compose_view v = {.name = c->deploy.project->name};

	return compose_remove_exited_one_offs(c->cli, &v, err);
}

/* Whether the task asks for more of the service than its start. */
static bool needs_condition_of(const struct run *r, const Pb__Service *s)
{
	for (size_t i = 0; i < r->spec->n_depends_on; i++)
		if (sw_streq(r->spec->depends_on[i]->service, s->spec->name))
			return r->spec->depends_on[i]->condition != PB__CONDITION__SERVICE_STARTED;
	return false;
}

/* The service has got its image and files by now. If it is deployed, it stays as it is. */
static int take_service_out(struct run *r, struct deploy *d, struct sw_error *err)
{
	struct compose_result *project = d->project;
	sw_autofree char *name = sw_asprintf("%s_%s", project->name, r->cli->args[0]);
	Pb__StackSpec *stack = project->spec;
	size_t n_kept = 0;

	for (size_t i = 0; i < stack->n_services; i++) {
		if (sw_streq(stack->services[i]->name, name)) {
			r->spec = stack->services[i];
			continue;
		}
		if (sw_streq(spec_declared_name(stack->services[i]), name)) { /* a pre_start hook */
			msg_free(&stack->services[i]->base);
			continue;
		}
		r->dependencies = sw_strv_add(r->dependencies, stack->services[i]->name);
		stack->services[n_kept++] = stack->services[i];
	}
	assert(r->spec != NULL); /* the loader refuses an unknown key */
	stack->n_services = n_kept;
	for (char **other = d->deployed_dependencies; other != NULL && *other != NULL; other++)
		r->dependencies = sw_strv_add(r->dependencies, *other);
	project->omitted_services = sw_strv_add(project->omitted_services, name);
	if (apply_options(r->cli, project, r->spec, err) != 0)
		return err->code;
	d->one_off = risk_terms_outline_one_off(r->spec, has_other_command(r->cli));
	return spare_running_services(r, stack, err);
}

static int deploy_dependencies(struct run *r, uint64_t *ret_stack_id, struct sw_error *err)
{
	char *const selection[] = {r->cli->args[0], NULL};
	sw_auto(compose_result) struct compose_result project = {0};
	sw_auto(deploy_command) struct deploy_command c;

	deploy_command_init(&c, r->cli, &project);
	/* A one-off command is no reason to update a database whose tag has moved. */
	if (deploy_command_read_compose_options(&c, "missing", err) != 0)
		return err->code;
	if (!dialect()->run_deploys)
		deploy_command_keep_release(&c);
	c.intent.files.services = selection;
	c.intent.docker.one_off = selection[0];
	c.deploy.clear_away = c.intent.prunes ? remove_earlier_runs : NULL;
	c.deploy.clearing_arg = &c;
	c.intent.reruns_finished = dialect()->reruns_finished;
	if (deploy_command_prepare(&c, "Running a command in", err) != 0 ||
	    take_service_out(r, &c.deploy, err) != 0 || deploy_command_apply(&c, err) != 0)
		return err->code;
	*ret_stack_id = c.deploy.reply->stack_id;
	return deploy_command_check_tags(&c, err);
}

static int prepare_project(struct run *r, uint64_t *ret_stack_id, struct sw_error *err)
{
	struct cli *cli = r->cli;
	sw_auto(object_list) struct object_list services = {0};
	int rc = deploy_dependencies(r, ret_stack_id, err);

	if (rc == 0 && r->dependencies != NULL && dialect()->start_is_enough)
		rc = wait_until_up(cli_waiting(cli), *ret_stack_id, err);
	if (rc == 0 && r->dependencies != NULL)
		rc = cli_fetch_filtered(cli, PB__KIND__KIND_SERVICE, *ret_stack_id, 0, 0, &services,
					err);
	for (size_t i = 0; rc == 0 && cli->exit_status == 0 && i < services.n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)services.items[i];

		if (!sw_strv_has(r->dependencies, s->spec->name))
			continue;
		report_resource("Service", s->spec->name, "Started");
		if ((!dialect()->start_is_enough || needs_condition_of(r, s)) &&
		    (rc = wait_until_converged(cli_waiting(cli), 0, s->id, /* rollback */ false,
					       err)) != 0)
			sw_wrap(err, "dependency %s", s->spec->name);
	}
	return rc;
}

/* Under Compose, such files appear in the user's own directory. */
static void say_where_writes_go(struct cli *cli, const Pb__ContainerSpec *c)
{
	for (size_t i = 0; cli_is_remote(cli) && i < c->n_mounts; i++) {
		const Pb__Mount *m = c->mounts[i];

		if (m->project != NULL && !m->read_only && !m->project->is_file)
			cli_warn("what the command writes in %s stays in the cluster; to fetch it, "
				 "leave out --rm, then: swarmctl compose cp --all %s:%s/. DIR",
				 m->target, cli->args[0], m->target);
	}
}

int cmd_compose_run(struct cli *cli, struct sw_error *err)
{
	Pb__ServiceRunRequest request = PB__SERVICE_RUN_REQUEST__INIT;
	struct session_mode mode = session_mode_of_compose(cli);
	struct reporter *out = cli_reporter(cli);
	struct run r = {cli};
	int rc;

	if (cli_flag_is_on(cli, "service-ports") && cli_option_value(cli, "publish") != NULL)
		return sw_fail(err, SW_EINVAL, "--service-ports and --publish are incompatible");
	/* Standard output belongs to the command, which may write a database's dump there. */
	if (!dialect()->has_compose_streams)
		reporter_spare_stdout(out);
	rc = prepare_project(&r, &request.stack_id, err);
	fflush(stdout);
	request.spec = r.spec;
	assert(rc != 0 || r.spec != NULL);
	if (rc == 0 && !out->is_quiet)
		say_where_writes_go(cli, r.spec->task->container);
	if (rc == 0 && cli->exit_status == 0)
		rc = run_one_off(cli, &request, mode, /* keeps */ !cli_flag_is_on(cli, "rm"), err);
	msg_cleanup(&r.spec);
	sw_strv_free(r.dependencies);
	return rc;
}
