#include "cli/deploy/restart_default.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/task_state.h"

static bool runs_with_same_policy(const Pb__ServiceSpec *spec, const struct deployed *deployed,
				  const struct object_list *tasks)
{
	for (size_t i = 0; i < tasks->n_items; i++) {
		const Pb__Task *t = (const Pb__Task *)tasks->items[i];
		const Pb__Service *s = cli_find_by_id(&deployed->services, t->service_id);

		if (s != NULL && sw_streq(s->spec->name, spec->name) && !task_has_ended(t))
			return s->spec->task->restart != NULL &&
			       msg_equal(&s->spec->task->restart->base, &spec->task->restart->base);
	}
	return false;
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
