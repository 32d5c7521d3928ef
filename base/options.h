/**
 * Parses a daemon's command-line options, which are declared in a table. An option has the form
 * `--name VALUE` or `--name=VALUE`, and a flag is just `--name`. Every option can also be given in
 * a file of `name = value` lines (--config FILE). The command line takes precedence over the file,
 * but a list option collects its values from both.
 */
#pragma once

#include "base/error.h"

#include <stdbool.h>

enum sw_option_kind { SW_OPTION_STRING, SW_OPTION_FLAG, SW_OPTION_LIST };

struct sw_option {
	const char *name;
	enum sw_option_kind kind;
	/*
	 * Points to the variable that receives the value: a char * for a string, a bool for a flag,
	 * or a NULL-terminated char ** for a list. The caller frees strings and lists.
	 */
	void *variable;
	const char *default_text; /* the default value of a string option; may be NULL */
	const char *help;
};

/**
 * Parses the command line. The table ends with a row whose name is NULL. For --help and --version,
 * this function prints the requested text and exits with status 0.
 */
int sw_options_parse(const char *program, const struct sw_option *table, int argc, char **argv,
		     struct sw_error *err) SW_MUST_CHECK;
