#include "proto/condition/diagnosis_list.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/task.h"
#include "proto/msg.h"

enum { DIAGNOSES_MAX = 8, RECORDED_MAX = 200 };

void diagnosis_list_fini(struct diagnosis_list *list)
{
	for (size_t i = 0; i < list->n; i++)
		msg_free(&list->items[i]->base);
	free(list->items);
}

static bool are_equal(const Pb__Diagnosis *a, const Pb__Diagnosis *b)
{
	if (!sw_streq(a->code, b->code) || a->n_words != b->n_words)
		return false;
	for (size_t i = 0; i < a->n_words; i++)
		if (!sw_streq(a->words[i], b->words[i]))
			return false;
	return true;
}

bool diagnosis_list_has(const struct diagnosis_list *list, const Pb__Diagnosis *d)
{
	for (size_t i = 0; i < list->n; i++)
		if (are_equal(list->items[i], d))
			return true;
	return false;
}

void diagnosis_list_add(struct diagnosis_list *list, Pb__Diagnosis *owned)
{
	if (list->n < DIAGNOSES_MAX && diagnosis_find_row(owned->code) != NULL &&
	    !diagnosis_list_has(list, owned))
		msg_add(&list->items, &list->n, owned);
	else
		msg_free(&owned->base);
}

void diagnosis_list_add_task(struct diagnosis_list *list, const Pb__Task *t, bool only_causes)
{
	for (size_t i = 0; i < t->n_diagnoses; i++) {
		const struct diagnosis_row *row = diagnosis_find_row(t->diagnoses[i]->code);

		if (row != NULL && !(only_causes && row->needs_edit))
			diagnosis_list_add(list, msg_clone(&t->diagnoses[i]->base));
	}
}

void diagnosis_list_add_recorded(struct diagnosis_list *list, const Pb__VariableUse *record,
				 const char *service)
{
	for (size_t i = 0; record != NULL && i < record->n_diagnoses; i++)
		if (sw_streq(record->diagnoses[i]->service, service))
			diagnosis_list_add(list, msg_clone(&record->diagnoses[i]->base));
}

void diagnosis_list_add_causes(struct diagnosis_list *list, const Pb__VariableUse *record,
			       const char *service)
{
	sw_auto(diagnosis_list) struct diagnosis_list all = {0};

	diagnosis_list_add_recorded(&all, record, service);
	for (size_t i = 0; i < all.n; i++)
		if (!diagnosis_find_row(all.items[i]->code)->needs_edit)
			diagnosis_list_add(list, msg_clone(&all.items[i]->base));
}

void diagnosis_list_record(const struct diagnosis_list *list, Pb__VariableUse *record,
			   const char *service)
{
	for (size_t i = 0; i < list->n && record->n_diagnoses < RECORDED_MAX; i++) {
		Pb__Diagnosis *d = msg_clone(&list->items[i]->base);

		msg_set_str(&d->service, service);
		msg_add(&record->diagnoses, &record->n_diagnoses, d);
	}
}

bool task_speaks_for_service(const Pb__Task *t, const Pb__Service *s, bool is_failing)
{
	if (!is_failing)
		return task_phase(t) < PHASE_STOPPING;
	return t->revision_id == s->revision_id ||
	       (s->update != NULL && t->id == s->update->failed_task_id);
}

bool task_is_harmed(const Pb__Task *t)
{
	for (size_t i = 0; task_is_serving(t) && i < t->n_diagnoses; i++) {
		const struct diagnosis_row *row = diagnosis_find_row(t->diagnoses[i]->code);

		if (row != NULL && row->is_ongoing)
			return true;
	}
	return false;
}
