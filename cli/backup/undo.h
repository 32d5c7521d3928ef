/** The steps of `stack undo`, which the dashboard takes too (docs/protocols/undo.md#undo). */
#pragma once

#include "cli/client/client.h"
#include "cli/client/reporter.h"

struct undo {
	/* The caller sets these, and zeroes the rest. */
	struct client *client;
	const struct reporter *out;
	const char *stack;
	uint64_t number; /* of the entry; 0 for the last one */

	Pb__StackUndoRequest *request;
	Pb__StackUndoReply *plan; /* after undo_prepare. Its `key` changes if the project does */
	char *release_target; /* that has plan->release; NULL if it is the only one that keeps any */
	uint64_t new_number;  /* after undo_run: the entry that takes this undo back */
};
void undo_fini(struct undo *u);

/**
 * Prints what the undo would do, and checks that all its pieces are there. Nothing is stopped or
 * replaced, but what the release needs may be loaded from a backup target.
 */
int undo_prepare(struct undo *u, struct sw_error *err) SW_MUST_CHECK;
/**
 * Carries out the plan, and follows it until the data is in place. It asks nothing, and does not wait
 * for the services.
 */
int undo_run(struct undo *u, struct sw_error *err) SW_MUST_CHECK;
