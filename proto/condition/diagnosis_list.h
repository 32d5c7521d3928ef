/** Gathers the diagnoses of one service, from its tasks, its spec and its project's files. */
#pragma once

#include "proto/condition/diagnoses.h"

/** Starts zeroed, and owns its items. It has at most a screenful, of known rows, and no two equal ones. */
struct diagnosis_list {
	Pb__Diagnosis **items;
	size_t n;
};
void diagnosis_list_fini(struct diagnosis_list *list);

void diagnosis_list_add(struct diagnosis_list *list, Pb__Diagnosis *owned);
/** Compares only the codes and the words. */
bool diagnosis_list_has(const struct diagnosis_list *list, const Pb__Diagnosis *d);
/** With `only_causes`, leaves out those that can't explain a failure. */
void diagnosis_list_add_task(struct diagnosis_list *list, const Pb__Task *t, bool only_causes);
/** Adds what a client has found in the files for the service of that name. `record` may be NULL. */
void diagnosis_list_add_recorded(struct diagnosis_list *list, const Pb__VariableUse *record,
				 const char *service);
/** Like that, but only those that may explain a failure. */
void diagnosis_list_add_causes(struct diagnosis_list *list, const Pb__VariableUse *record,
			       const char *service);
/** The reverse of diagnosis_list_add_recorded. The record's size is bounded. */
void diagnosis_list_record(const struct diagnosis_list *list, Pb__VariableUse *record,
			   const char *service);

/** Whether what the task's node has seen says something about the service as it is now. */
bool task_speaks_for_service(const Pb__Task *t, const Pb__Service *s, bool is_failing);
/** Whether the task serves, but has a diagnosis whose row `is_ongoing`. */
bool task_is_harmed(const Pb__Task *t);
