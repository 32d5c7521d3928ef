/** Environment variables given on the command line: --env and --env-file. */
#pragma once

#include "base/error.h"

/**
 * Converts an --env argument to a spec's NAME=VALUE form. A name without a value takes its value
 * from our environment; if it is unset there, the bare name is kept. The caller frees *ret.
 */
int env_flag_parse(const char *text, char **ret, struct sw_error *err) SW_MUST_CHECK;

typedef int (*env_flag_fn)(void *arg, const char *line, struct sw_error *err);
/**
 * Calls `on_variable` for each NAME=VALUE line in a file. Lines are taken literally, as with
 * Docker's --env-file. For env_file in stack files, which has quotes and placeholders, see
 * cli/compose/env_file.c.
 */
int env_flag_read_file(const char *path, env_flag_fn on_variable, void *arg,
		       struct sw_error *err) SW_MUST_CHECK;
