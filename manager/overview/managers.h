/**
 * Says what is wrong with the managers. An "outage" is a time in which they can't commit. It is judged
 * from what one manager sees of the others, since the store stands still. This module does no I/O.
 */
#pragma once

#include "manager/store/store.h"
#include "proto/node/manager_fault.h"

struct manager_list {
	const struct store *store; /* for the names */
	const Pb__ManagerStatus *items;
	size_t n;
};

/** Completes a sentence about a node, as in "its disk is full". */
const char *manager_fault_cause(Pb__ManagerFault fault);
/** Returns a sentence that says what to do. `can_commit` is about the other managers. */
const char *manager_fault_advice(Pb__ManagerFault fault, bool can_commit);

bool managers_can_commit(const struct manager_list *l);
/** Returns a phrase such as "n1 cannot store changes (its disk is full)". The caller frees it. */
char *managers_explain_outage(const struct manager_list *l);
/** Returns the problem that `status` lists for the outage. The caller frees it. */
Pb__Problem *managers_describe_outage(const struct manager_list *l);
