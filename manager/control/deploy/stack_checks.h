/** Checks a stack's spec as a whole, without looking at the cluster. */
#pragma once

#include "base/error.h"
#include "proto/control.pb-c.h"
#include "proto/stack_index.h"

/*
 * A change must fit into one Raft entry, and a deploy stores the stack's whole spec, apart from the
 * contents of its secrets and configs. So no larger spec could be deployed.
 */
enum { SPEC_MAX_BYTES = 1024 * 1024 };
enum { STACK_OBJECTS_MAX = 10000 };             /* of each kind */
enum { INTENT_MAX_BYTES = 2 * SPEC_MAX_BYTES }; /* it repeats the services' names */

/** Call this first: the limits bound the time for which a deploy or a plan occupies the leader. */
int stack_check_limits(const Pb__StackSpec *spec, struct sw_error *err) SW_MUST_CHECK;
/** Likewise for the lists in the request's intent, and for its unselected services. */
int stack_check_intent(const Pb__StackApplyRequest *r, struct sw_error *err) SW_MUST_CHECK;
/** Refuses a dependency on a service that the stack lacks, and a cycle. */
int stack_check_dependencies(const struct stack_index *index, struct sw_error *err) SW_MUST_CHECK;
