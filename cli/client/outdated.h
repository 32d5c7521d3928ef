/** Tells which nodes a call may have failed on for being too new. */
#pragma once

#include "cli/client/cli.h"

/**
 * A node that lacks a method calls itself "this node", and the call may have been forwarded to it.
 * If `err` is such a refusal, this adds the names of the nodes that have that release.
 */
void outdated_name_nodes(struct cli *cli, struct sw_error *err);
