/**
 * Chooses which manager this node connects to. The choice is random, but skips managers that have
 * failed since the last successful connection. Retrying a failed manager could cost a full timeout,
 * because a hung manager may still accept connections. The fallback addresses (from agent.conf) are
 * tried when all known managers have failed, for example because their addresses have changed. This
 * module does no I/O.
 */
#pragma once

#include "base/rand.h"

/** A zeroed struct is ready to use. */
struct manager_choice {
	char **failed; /* addresses of the managers that have failed */
};

/**
 * Chooses the next manager to try. The result points into `managers` or `fallbacks`, or is NULL if
 * both are empty.
 */
const char *manager_choice_next(struct manager_choice *c, char *const *managers,
				char *const *fallbacks, struct sw_rand *r);
void manager_choice_mark_failed(struct manager_choice *c, const char *manager);
/**
 * Frees the list of failed managers, so that they may be tried again. Call this when a manager has
 * answered.
 */
void manager_choice_reset(struct manager_choice *c);
