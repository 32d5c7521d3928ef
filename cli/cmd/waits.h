/** What a command that waits for its result does before it changes anything. */
#pragma once

#include "cli/client/cli.h"

/** Whether the user wants no wait: the command has --detach, or --wait=false. */
bool cli_is_detached(const struct cli *cli);
/** Call this before the change, so that the wait can tell which routes it has taken down. */
int cli_note_routes(struct cli *cli, struct sw_error *err) SW_MUST_CHECK;
