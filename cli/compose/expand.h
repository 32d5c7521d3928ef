/**
 * Copies a parsed YAML tree, expanding its aliases, merge keys (`<<`) and variables. Each copied
 * node remembers where it appears in the source file.
 */
#pragma once

#include "cli/compose/interpolate.h"
#include "cli/compose/yaml.h"

/**
 * Returns an expanded copy of the tree `raw`. If `env` is NULL, variables are left as they are.
 * Variables under the top-level key `version` are never expanded. Reports errors to `d`; returns
 * NULL if the tree exceeds a limit. `n_values` points to the running total of values copied from
 * all files. That total is limited to YAML_VALUES_MAX.
 */
struct yaml_node *expand_tree(struct yaml_pool *p, struct diag *d,
			      const struct interpolate_env *env, const struct yaml_node *raw,
			      size_t *n_values);
