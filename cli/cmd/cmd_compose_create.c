/* `compose create` and `up --no-start`: deploy a project, and leave its new containers stopped. */
#include "cli/cmd/cmd.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/client/dialect.h"
#include "cli/cmd/compose_state.h"
#include "cli/deploy/deploy.h"
#include "cli/deploy/wait_containers.h"
#include "proto/format_version.h"
#include "proto/service_state.h"

struct creation {
	struct cli *cli;
	struct compose_view before;
};

static int look_before_deploy(void *arg, struct compose_result *project, struct sw_error *err)
{
	struct creation *c = arg;

	if (cli_fetch_cluster_format(c->cli, err) != 0)
		return err->code;
	/* An older manager would overlook the wish, and start the containers. */
	if (c->cli->cluster_format < FORMAT_VERSION(0, 4))
		return sw_fail(err, SW_EPRECOND,
			       "creating containers without a start needs release 0.4 on all "
			       "nodes; see \"swarmctl cluster inspect\"");
	c->before.name = project->name;
	return compose_view_refresh(c->cli, NULL, 0, &c->before, err);
}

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

static int wait_and_report(const struct creation *c, struct compose_view *v, struct sw_error *err)
{
	struct cli *cli = c->cli;
	int rc = compose_view_refresh(cli, NULL, 0, v, err);

	for (size_t i = 0; rc == 0 && i < v->services.n_items; i++) {
		const Pb__Service *s = (const Pb__Service *)v->services.items[i];

		if (!service_is_job(s) && sw_strv_has(cli->deployed_services, s->spec->name))
			rc = wait_until_created(cli, s->id, &v->nodes, err);
	}
	if (rc != 0 || cli_flag_is_on(cli, "quiet"))
		return rc;
	rc = compose_view_refresh(cli, NULL, 0, v, err);
	for (size_t i = 0; rc == 0 && i < v->n_containers; i++)
		if (sw_strv_has(cli->deployed_services, v->containers[i].service->spec->name))
			report(&c->before, &v->containers[i]);
	return rc;
}

int cmd_compose_create(struct cli *cli, struct sw_error *err)
{
	sw_auto(compose_view) struct compose_view v = {0};
	struct creation c = {.cli = cli};
	struct deploy_options options = {
		.no_start = true,
		.before_apply = look_before_deploy,
		.arg = &c,
	};
	int rc = up_read_options(cli, &options, err)
			 ?: deploy_stack(cli, &options, &v.files, &v.stack_id, err);

	v.name = v.files.name;
	if (rc == 0 && !options.dry_run)
		rc = wait_and_report(&c, &v, err);
	compose_view_fini(&c.before);
	return rc;
}
