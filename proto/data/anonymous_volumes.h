/**
 * What happens to a task's anonymous volumes, and to those for its image's VOLUME paths, when the
 * task is replaced.
 *
 * The policy is a service label, not a field. That way it can be stored in every format version,
 * Docker's clients can set it, and a change to it replaces no task.
 */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

#define ANONYMOUS_VOLUMES_LABEL "swarm.anonymous-volumes"

enum anonymous_policy {
	ANONYMOUS_DISCARD, /* they are removed with the task, as in Docker's swarm mode */
	ANONYMOUS_KEEP,    /* the slot keeps them, but leaves them behind if its node is lost */
	ANONYMOUS_WAIT,    /* the slot keeps them, and waits for their node */
	/*
	 * A stack's default, which no label names. A volume is as under ANONYMOUS_DISCARD until its node
	 * finds it written, and as under ANONYMOUS_WAIT from then on.
	 */
	ANONYMOUS_WAIT_IF_WRITTEN,
};

/** The label's values, indexed by policy and NULL-terminated. */
extern const char *const anonymous_policy_names[];

/** Reads the policy from a service's labels. Outside a stack, the default is ANONYMOUS_DISCARD. */
enum anonymous_policy anonymous_policy_of(Pb__KeyValue *const *labels, size_t n_labels);

/** Whether a slot keeps its volumes even while they are unwritten. */
static inline bool anonymous_policy_keeps_all(enum anonymous_policy policy)
{
	return policy == ANONYMOUS_KEEP || policy == ANONYMOUS_WAIT;
}
