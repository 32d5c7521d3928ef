/** The host check that `init` and `join` run first. */
#pragma once

#include "cli/command.h"

/**
 * Prints warnings, and fails if the host can't be a node, unless --skip-check names the failed
 * check. `managers` lists the managers of the cluster to join, and is empty for a new cluster.
 */
int host_preflight(struct cli *cli, char **managers, size_t n, struct sw_error *err) SW_MUST_CHECK;
