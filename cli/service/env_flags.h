/** Environment variables given on the command line: --env and --env-file. */
#pragma once

#include "base/error.h"

struct cli;

/**
 * Converts an --env argument to the form NAME=VALUE. If the argument is only a name, the value
 * comes from this process's environment. If the variable is not set there, *ret is just the name.
 * The caller frees *ret.
 */
int env_flag_parse(const char *text, char **ret, struct sw_error *err) SW_MUST_CHECK;

typedef int (*env_variable_fn)(void *arg, const char *name_and_value, struct sw_error *err);
/**
 * Calls `on_variable` for each NAME=VALUE line in a file. Lines are taken literally, as with
 * Docker's --env-file. The files listed under `env_file` in a stack file have a richer syntax, and
 * are parsed by cli/compose/env_file.c instead.
 */
int env_flag_read_file(const char *path, env_variable_fn on_variable, void *arg,
		       struct sw_error *err) SW_MUST_CHECK;

/**
 * Reads all values of a Compose command's `option`, such as "env" or "build-arg", and then its
 * --env-from-file. A bare name gets its value from compose_get_variable with `variables`; if there is
 * none, it stays bare. *ret has each name once. The caller frees it, even after an error.
 */
int env_flags_read_for_compose(const struct cli *cli, const char *option, char *const *variables,
			       char ***ret, struct sw_error *err) SW_MUST_CHECK;
