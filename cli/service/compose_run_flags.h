/** The options that `compose run` shares with `service create`, in Compose's meaning. */
#pragma once

#include "cli/client/cli.h"

/** Applies them to a service from a project's files. `variables` is as in compose_result. */
int compose_run_flags_apply(const struct cli *cli, char *const *variables, Pb__ServiceSpec *spec,
			    struct sw_error *err) SW_MUST_CHECK;
