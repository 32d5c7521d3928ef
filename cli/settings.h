/** The cluster's settings, as set by the options of `init` and `update`. */
#pragma once

#include "cli/command.h"

/** Whether any of these options was given. */
bool settings_are_given(const struct cli *cli);
/** Checks the options of `init` before a cluster is created. */
int settings_check(const struct cli *cli, struct sw_error *err) SW_MUST_CHECK;
/** Reads the settings, applies the options and writes them back. */
int settings_change(struct cli *cli, struct sw_error *err) SW_MUST_CHECK;
