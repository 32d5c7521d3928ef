/**
 * Checks the YAML tree of a stack file for wrong types and unknown keys, once its aliases and
 * variables have been expanded. Also replaces short forms, such as the port "80:80", with the
 * equivalent long forms.
 */
#pragma once

#include "cli/compose/schema.h"
#include "cli/compose/yaml.h"

/** The context for checking one file. */
struct check {
	struct yaml_pool *pool;
	struct diag *diag;
	unsigned minor_version; /* the x in the file's version, 3.x */
	bool stack_rules;       /* the rules of `docker stack deploy` apply, not Compose's */
};

/** Normalises `root` (a mapping) in place. Reports errors and drops invalid values. */
void check_file(struct check *c, struct yaml_node *root);

/* Functions that expand short forms, defined in normal.c. See schema_key.normalize. */
typedef struct yaml_node *schema_normalizer(struct check *c, struct yaml_node *n,
					    const struct compose_path *path);
schema_normalizer normalize_health_test, normalize_env_file, normalize_extra_hosts,
	normalize_name_list, normalize_ports, normalize_volumes, normalize_file_refs,
	normalize_depends_on, normalize_ulimits, normalize_devices, normalize_external,
	normalize_build, normalize_include, normalize_extends;

/** Reports an error and returns false if the list has more than YAML_MAP_MAX items. */
bool check_list_length(struct check *c, const struct yaml_node *list,
		       const struct compose_path *path);
