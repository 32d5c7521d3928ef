#include "manager/data/diagnosed.h"

#include "proto/condition/spec_diagnoses.h"

enum { TASKS_MAX = 100 }; /* the replicas of a larger service would say the same */

void diagnosed_add_of_spec(struct diagnosis_list *list, const struct store *store,
			   const Pb__Service *s)
{
	Pb__ServiceSpec *siblings[DIAGNOSIS_SIBLINGS_MAX + 1];
	struct store_iter it = {0};
	size_t n = 0;

	for (const Pb__Service *other;
	     s->stack_id != 0 && n <= DIAGNOSIS_SIBLINGS_MAX &&
	     (other = store_next_stack_service(store, s->stack_id, &it)) != NULL;)
		if (!other->removing && !other->one_off && other->spec->task != NULL &&
		    other->spec->task->container != NULL)
			siblings[n++] = other->spec;
	spec_diagnose((struct spec_in_stack){s->spec, siblings, n}, list);
}

void diagnosed_add_all(struct diagnosis_list *list, const struct store *store, const Pb__Service *s,
		       bool is_failing, const Pb__Task *shown)
{
	const Pb__Stack *stack = s->stack_id != 0 ? store_stack(store, s->stack_id) : NULL;
	struct store_iter it = {0};
	size_t n = 0;

	if (shown != NULL)
		diagnosis_list_add_task(list, shown, is_failing);
	for (const Pb__Task *t;
	     n++ < TASKS_MAX && (t = store_next_service_task(store, s->id, &it)) != NULL;)
		if (task_speaks_for_service(t, s, is_failing))
			diagnosis_list_add_task(list, t, is_failing);
	diagnosed_add_of_spec(list, store, s);
	if (stack != NULL)
		diagnosis_list_add_causes(list, stack->variables, s->spec->name);
}
