/** Copies a parsed tree, and replaces aliases, `<<` and variables. Positions are kept. */
#pragma once

#include "cli/compose/interpolate.h"
#include "cli/compose/yaml.h"

/**
 * If `env` is NULL, variables are left as they are. Variables under the top-level key `version` are
 * never replaced. Reports errors to `d`; returns NULL if the tree exceeds a limit. Adds the number
 * of new values to *n_values, because YAML_VALUES_MAX applies to all files together.
 */
struct yaml_node *expand_tree(struct yaml_pool *p, struct diag *d,
			      const struct interpolate_env *env, const struct yaml_node *raw,
			      size_t *n_values);
