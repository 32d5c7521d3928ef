/**
 * Keeps a wait about the command's own change. Other commands may change the same services
 * meanwhile, and the stack may hold services that the command has nothing to do with. Does no I/O.
 */
#pragma once

#include "cli/client/outcome.h"

/** Starts zeroed, but for the first two members. With neither, the command changed every service. */
struct wait_scope {
	uint64_t service_id;      /* the one service that it changed, or 0 */
	char *const *names;       /* the services that it deployed, or NULL */
	struct ordered_map known; /* the command's own services in the first snapshot, by ID */
	bool has_begun;
	char *overtaken; /* why the change will never converge, or NULL */
};

/** Whether the command's outcome depends on the service. */
bool wait_scope_includes(const struct wait_scope *scope, const Pb__Service *s);
/**
 * Sets `overtaken` if a later command has undone the change. Call this whenever `observed` is complete
 * and has changed.
 */
void wait_scope_update(struct wait_scope *scope, const struct observed_state *observed);
void wait_scope_fini(struct wait_scope *scope);
