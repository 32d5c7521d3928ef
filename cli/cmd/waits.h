/** Lets a command that does not always wait decide whether it does, before it changes anything. */
#pragma once

#include "cli/client/cli.h"

/**
 * For a command that a script expects to return at once. It waits if it has --wait, and also at a
 * terminal, unless it has --wait=false.
 */
bool cli_wants_wait(const struct cli *cli);
/** Call this before the change, so that the wait can tell which routes it has taken down. */
int cli_note_routes(struct cli *cli, struct sw_error *err) SW_MUST_CHECK;
