#include "cli/deploy/restart_default.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/compose_rules.h"
#include "proto/format_version.h"
#include "proto/msg.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

/* Returns the deployed spec of this name if it has a task that has not ended, or else NULL. */
static const Pb__ServiceSpec *find_unfinished(const char *name, const struct deployed *deployed,
					      const struct object_list *tasks)
{
	for (size_t i = 0; i < tasks->n_items; i++) {
		const Pb__Task *t = (const Pb__Task *)tasks->items[i];
		const Pb__Service *s = cli_find_by_id(&deployed->services, t->service_id);

		if (s != NULL && sw_streq(s->spec->name, name) && !task_has_ended(t))
			return s->spec;
	}
	return NULL;
}

static bool runs_with_same_policy(const Pb__ServiceSpec *spec, const struct deployed *deployed,
				  const struct object_list *tasks)
{
	const Pb__ServiceSpec *old = find_unfinished(spec->name, deployed, tasks);

	return old != NULL && old->task->restart != NULL &&
	       msg_equal(&old->task->restart->base, &spec->task->restart->base);
}

int restart_default_follow_compose(struct cli *cli, struct compose_result *project,
				   const struct deployed *deployed, struct sw_error *err)
{
	sw_auto(object_list) struct object_list tasks = {0};

	if (deployed->stack_id != 0 && project->services_without_restart != NULL &&
	    cli_fetch_filtered(cli, PB__KIND__KIND_TASK, deployed->stack_id, 0, 0, &tasks, err) !=
		    0)
		return err->code;
	for (size_t i = 0; i < project->spec->n_services; i++) {
		Pb__ServiceSpec *s = project->spec->services[i];

		if (sw_strv_has(project->services_without_restart, s->name) &&
		    !runs_with_same_policy(s, deployed, &tasks))
			s->task->restart->condition = PB__RESTART_CONDITION__RESTART_NONE;
	}
	return 0;
}

int restart_finished_in_old_cluster(struct cli *cli, Pb__StackSpec *spec,
				    const struct deployed *deployed, struct sw_error *err)
{
	sw_auto(object_list) struct object_list tasks = {0};
	int rc = deployed->stack_id != 0 ? cli_fetch_cluster_format(cli, err) : 0;

	if (rc != 0 || deployed->stack_id == 0 || cli->cluster_format >= FORMAT_VERSION(0, 4))
		return rc;
	rc = cli_fetch_filtered(cli, PB__KIND__KIND_TASK, deployed->stack_id, 0, 0, &tasks, err);
	for (size_t i = 0; rc == 0 && i < spec->n_services; i++) {
		Pb__ServiceSpec *s = spec->services[i];

		if (s->schedule == NULL && spec_pre_start_owner(s) == NULL &&
		    find_unfinished(s->name, deployed, &tasks) == NULL)
			s->task->force_update = 1;
	}
	return rc;
}
