/** The time that a container gets between its stop signal and SIGKILL. */
#pragma once

#include "proto/types.pb-c.h"

/** Returns the spec's period, or the default. `task` may be NULL. */
uint64_t grace_period_ms(const Pb__TaskSpec *task);
/**
 * Returns the period of a task that was made from `own`, while its service has the spec `present`. The
 * longer one applies, or else the deploy that raises the period would cut a stop short once more.
 */
uint64_t grace_period_in_update_ms(const Pb__TaskSpec *own, const Pb__TaskSpec *present);
/** Completes "the container was …". The caller frees the result. */
char *grace_describe_kill(uint64_t period_ms);
