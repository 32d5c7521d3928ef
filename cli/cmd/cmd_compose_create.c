/* `compose create` and `up --no-start`: deploy a project, and leave its new containers stopped. */
#include "cli/cmd/cmd.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/cmd/compose_state.h"
#include "cli/cmd/deploy_command.h"
#include "cli/deploy/wait_containers.h"
#include "cli/deploy/wait_kills.h"
#include "proto/service_state.h"

static void report(const struct compose_view *before, const struct compose_container *c)
{
	const char *outcome = "Created";

	if (cli_find_by_id(&before->tasks, c->task->id) != NULL) {
		if (compose_container_is_up(c))
			report_resource("Container", c->name, "Running");
		return;
	}
	for (size_t i = 0; i < before->n_containers; i++)
		if (sw_streq(before->containers[i].name, c->name))
			outcome = "Recreated";
	fprintf(stderr, " Container %s %s\n", c->name, outcome);
}

static int wait_and_report(struct cli *cli, const struct compose_view *before,
			   struct compose_view *v, struct sw_error *err)
{
	sw_auto(object_list) struct object_list nodes = {0};
	int rc = compose_view_refresh(cli, NULL, 0, v, err);

	/* The view lacks the nodes of tasks that have yet to be placed. */
	if (rc == 0)
		rc = cli_fetch_all(cli, PB__KIND__KIND_NODE, &nodes, err);
	for (size_t i = 0; rc == 0 && i < v->services.n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)v->services.items[i];

		if (!service_is_job(s) &&
		    sw_strv_has(cli->waiting.deployed_services, s->spec->name))
			rc = wait_until_created(cli_waiting(cli), s->id, &nodes, err);
	}
	if (rc == 0 && compose_view_has_running(before)) /* those may have been replaced */
		kills_report_removed(cli_waiting(cli), v->stack_id, 0 /* all services */);
	if (rc != 0 || cli_shared_flag(cli, "quiet"))
		return rc;
	rc = compose_view_refresh(cli, NULL, 0, v, err);
	for (size_t i = 0; rc == 0 && i < v->n_containers; i++)
		if (sw_strv_has(cli->waiting.deployed_services,
				v->containers[i].service->spec->name))
			report(before, &v->containers[i]);
	return rc;
}

int cmd_compose_create(struct cli *cli, struct sw_error *err)
{
	sw_auto(compose_view) struct compose_view before = {0}, v = {0};
	sw_auto(deploy_command) struct deploy_command c;
	bool is_up = cli_shared_flag(cli, "no-start");

	deploy_command_init(&c, cli, &v.files);
	c.intent.no_start = true;
	/* As in Compose, `create` builds and pulls only what is missing. */
	c.intent.build.reuses_images = !is_up;
	if (deploy_command_read_compose_options(&c, is_up ? dialect()->default_pull : "missing",
						err) != 0 ||
	    deploy_command_read_plan_options(&c, err) != 0 ||
	    deploy_command_prepare(&c, "Deploying", err) != 0)
		return err->code;
	if (c.intent.is_dry_run)
		return deploy_command_apply(&c, err);
	before.name = v.name = v.files.name;
	if (compose_view_refresh(cli, NULL, 0, &before, err) != 0 ||
	    deploy_command_apply(&c, err) != 0)
		return err->code;
	v.stack_id = c.deploy.reply->stack_id;
	return wait_and_report(cli, &before, &v, err) ?: deploy_command_check_tags(&c, err);
}
