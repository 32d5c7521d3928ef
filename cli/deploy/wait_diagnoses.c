#include "cli/deploy/wait_diagnoses.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/spec_diagnoses.h"

enum { SERVICES_MAX = 5 };

static char *describe(const Pb__Service *s, const Pb__Diagnosis *d)
{
	sw_autofree char *text = diagnosis_describe(d);

	return text != NULL ? sw_asprintf("service %s: %s", s->spec->name, text) : NULL;
}

bool wait_diagnoses_warn(struct waiting *waiting, const struct wait_scope *scope)
{
	struct ordered_map_iter it = ordered_map_begin(&scope->watch->tasks);
	bool has_warned = false;

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		const Pb__Service *s =
			t->n_diagnoses > 0 ? watch_service(scope->watch, t->service_id) : NULL;

		if (s == NULL || t->revision_id != s->revision_id ||
		    !task_speaks_for_service(t, s, /* is_failing */ false) ||
		    !wait_scope_includes(scope, s) || !waiting_has_changed(waiting, s->spec->name))
			continue;
		sw_auto(diagnosis_list) struct diagnosis_list list = {0};

		diagnosis_list_add_task(&list, t, /* only_causes */ true);
		for (size_t i = 0; i < list.n; i++) {
			sw_autofree char *line = describe(s, list.items[i]);

			if (line == NULL || !waiting_is_news(waiting, line))
				continue;
			reporter_warn(waiting->out, "%s", line);
			has_warned = true;
		}
	}
	return has_warned;
}

static void add_of_spec(struct diagnosis_list *list, const struct watch *watch,
			const Pb__Service *s)
{
	sw_autofree Pb__ServiceSpec **siblings =
		sw_new_n(Pb__ServiceSpec *, ordered_map_count(&watch->services) + 1);
	struct ordered_map_iter it = ordered_map_begin(&watch->services);
	size_t n = 0;

	for (const Pb__Service *other; (other = ordered_map_next(&it)) != NULL;)
		if (!other->one_off && !other->removing)
			siblings[n++] = other->spec;
	spec_diagnose((struct spec_in_stack){s->spec, siblings, n}, list);
}

static bool explain_service(struct waiting *waiting, const struct watch *watch,
			    const Pb__Service *s)
{
	sw_auto(task_list) struct task_list tasks = watch_tasks_of(watch, s->id);
	sw_auto(diagnosis_list) struct diagnosis_list list = {0};

	for (size_t i = 0; i < tasks.n; i++)
		if (task_speaks_for_service(tasks.items[i], s, /* is_failing */ true))
			diagnosis_list_add_task(&list, tasks.items[i], /* only_causes */ true);
	add_of_spec(&list, watch, s);
	diagnosis_list_add_causes(&list, waiting->variables, s->spec->name);
	for (size_t i = 0; i < list.n; i++) {
		sw_autofree char *line = describe(s, list.items[i]);
		sw_autofree char *aimed = reporter_aim_advice(waiting->out, line);

		(void)waiting_is_news(waiting, line);
		fprintf(waiting->out->err, "Possible cause in %s\n", aimed);
	}
	return list.n > 0;
}

void wait_diagnoses_explain_failure(struct waiting *waiting, const struct wait_scope *scope)
{
	struct ordered_map_iter it = ordered_map_begin(&scope->watch->services);
	size_t n = 0;

	for (const Pb__Service *s; n < SERVICES_MAX && (s = ordered_map_next(&it)) != NULL;) {
		if (!wait_scope_includes(scope, s))
			continue;
		const struct condition c = wait_scope_judge(scope, s).condition;

		/* One that waits for another is not where the cause lies. */
		if ((!c.has_converged || c.failure.is_present) && *s->blocked_reason == 0)
			n += explain_service(waiting, scope->watch, s);
	}
	(void)wait_diagnoses_warn(waiting, scope);
}
