#include "proto/deploy/restart_default.h"

#include "base/mem.h"
#include "base/ordered_map.h"
#include "proto/msg.h"
#include "proto/stack_index.h"
#include "proto/task_state.h"

/* The deployed specs that have a task which has not ended, by name. */
struct unfinished {
	struct sw_strmap specs;
};

static void unfinished_fini(struct unfinished *u)
{
	sw_strmap_fini(&u->specs, NULL);
}

static struct unfinished find_unfinished(const struct deploy_state *state)
{
	sw_auto(ordered_map) struct ordered_map service_ids = {0};
	struct unfinished u = {0};

	for (size_t i = 0; i < state->n_tasks; i++)
		if (!task_has_ended(state->tasks[i]))
			ordered_map_set(&service_ids,
					ordered_map_id_key(state->tasks[i]->service_id),
					(void *)state->tasks[i]);
	for (size_t i = 0; i < state->n_services; i++) {
		const Pb__Service *s = state->services[i];

		if (ordered_map_has(&service_ids, ordered_map_id_key(s->id)))
			sw_strmap_set(&u.specs, s->spec->name, s->spec);
	}
	return u;
}

static bool runs_with_same_policy(const struct unfinished *u, const Pb__ServiceSpec *spec)
{
	const Pb__ServiceSpec *old = sw_strmap_get(&u->specs, spec->name);

	if (old == NULL || old->task->restart == NULL)
		return false;
	return msg_equal(&old->task->restart->base, &spec->task->restart->base);
}

void restart_default_follow_compose(const struct deploy_state *state,
				    const Pb__DeployIntent *intent, Pb__StackSpec *spec)
{
	if (intent->n_without_restart == 0)
		return;
	sw_auto(unfinished) struct unfinished u = find_unfinished(state);
	sw_auto(stack_index) struct stack_index index = stack_index_make(spec);

	for (size_t i = 0; i < intent->n_without_restart; i++) {
		Pb__ServiceSpec *s = stack_index_find(&index, intent->without_restart[i]);

		if (s != NULL && s->task->restart != NULL && !runs_with_same_policy(&u, s))
			s->task->restart->condition = PB__RESTART_CONDITION__RESTART_NONE;
	}
}
