/**
 * Compose's variables that stand for options. Those that find and name the project, such as
 * COMPOSE_FILE, are the loader's (cli/compose).
 */
#pragma once

#include "cli/client/cli.h"

/**
 * If the command is one of Compose's, adds the options that the shell and the project's env files ask
 * for, unless the command line has them. Warns of variables that have no effect. The options point
 * into *ret_values, which the caller frees after the command.
 */
int compose_variables_apply(struct cli *cli, char ***ret_values,
			    struct sw_error *err) SW_MUST_CHECK;
