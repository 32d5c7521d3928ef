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
	struct ordered_map known; /* the services of the first snapshot, by ID */
	bool has_begun;
	char *overtaken; /* why the change will never converge, or NULL */
	char **left_out; /* the names of other services that had failed already */
};

/**
 * Call this whenever `observed` is complete and has changed. Removes the services whose failure is
 * not this command's from it, and sets `overtaken` if a later command has undone the change.
 */
void wait_scope_apply(struct wait_scope *scope, struct observed_state *observed);
void wait_scope_fini(struct wait_scope *scope);
