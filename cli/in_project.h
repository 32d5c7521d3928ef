/**
 * Lets a command line that would fail use the project in the current directory instead. A line that
 * works without the project keeps its meaning, but for those of in_project_before_command. The
 * functions that return a line return NULL if there is none to try; the caller frees it.
 */
#pragma once

#include "cli/client/cli.h"
#include "cli/compose/compose.h"

/**
 * Reads the names in the project that the options or the current directory name, and prints nothing.
 * Returns false if there is no valid one. The caller frees `ret` in both cases.
 */
bool in_project_load(const struct cli *cli, struct compose_result *ret);
/** Likewise, as if `-p name` had been given. */
bool in_project_load_as(const struct cli *cli, const char *name, struct compose_result *ret);
bool in_project_has_service(const struct cli *cli, const char *key);

/** Turns "stop web" into "compose stop web", and "stack ps" into "stack ps shop". */
char **in_project_after_usage_error(struct cli *cli, int argc, char **argv);
/** Turns "logs web" into "logs shop_web", and a laptop's "ps" into "compose ps". */
char **in_project_after_failure(struct cli *cli, int argc, char **argv, const struct sw_error *err);
/**
 * Turns a laptop's "images" into "compose images" ("image ls" lists the images of all nodes), and
 * "stack rollback 2" into "stack rollback shop 2".
 */
char **in_project_before_command(struct cli *cli, int argc, char **argv);
