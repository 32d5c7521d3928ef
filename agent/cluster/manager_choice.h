/**
 * Chooses the manager that a node attaches to: a random pick from those that have not failed since
 * the node last reached a manager. Failures are remembered because a manager that hangs still
 * accepts connections, so each attempt to use it would cost a full timeout. The fallback addresses
 * (from agent.conf) are tried when all known managers have failed, for example after a network was
 * renumbered. This module does no I/O.
 */
#pragma once

#include "base/rand.h"

/** The managers that have failed. A zeroed struct is ready to use. */
struct manager_choice {
	char **failed;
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
