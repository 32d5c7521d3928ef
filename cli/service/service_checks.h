/**
 * Checks the options of `service create` and `service update`. Options must not conflict with each
 * other or with the service's mode.
 */
#pragma once

#include "cli/client/cli.h"

int service_flags_check_conflicts(const struct cli *cli, const Pb__ServiceSpec *spec,
				  struct sw_error *err) SW_MUST_CHECK;
