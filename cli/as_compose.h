/** Reads the command line of swarmctl when it is called as docker-compose (cli/client/dialect.h). */
#pragma once

#include "cli/client/cli.h"

/** If the docker CLI is asking what kind of plugin this is, answers and returns true. */
bool as_compose_describe_plugin(int argc, char **argv);
/** Returns the same command line for `swarmctl compose`. The caller frees it. */
char **as_compose_translate(int argc, char **argv);
/**
 * Fails if Docker's variables point the command at another host, and nothing says which cluster
 * stands for that. It would otherwise act on the wrong one.
 */
int as_compose_check_target(const struct cli *cli, struct sw_error *err) SW_MUST_CHECK;
