/**
 * Parses Compose's env file format, which is used for `.env` and, unless the stack file has version
 * 3.x, for env_file.
 *
 *	PLAIN=the rest of the line   # a comment begins after a space
 *	DOUBLE="two\nlines, $VARIABLES"
 *	SINGLE='taken literally'
 *	export ALSO=this
 *	FROM_THE_SHELL
 *
 * Quoted values may span several lines. $X is looked up in the environment first, and then in
 * earlier lines.
 */
#pragma once

#include "base/strmap.h"
#include "cli/compose/interpolate.h"

struct dotenv_place {
	unsigned line, col; /* 1-based */
};

/**
 * Adds the entries to `variables` (name -> char *, which the caller frees). A name without "="
 * takes its value from `env`, and is omitted if it is not set there. On failure, `error_place`
 * receives the position of the error.
 */
int dotenv_parse(const char *text, const struct interpolate_env *env, struct sw_strmap *variables,
		 struct dotenv_place *error_place, struct sw_error *err) SW_MUST_CHECK;
