/**
 * Checks the YAML tree of a stack file for wrong types and unknown keys, once its aliases and
 * variables have been expanded. Also replaces short forms, such as the port "80:80", with the
 * equivalent long forms.
 */
#pragma once

#include "cli/compose/schema.h"
#include "cli/compose/yaml.h"

/** The context for checking one file. */
struct schema_checker {
	struct yaml_pool *pool;
	struct diag *diag;
	bool compose_rules; /* as in compose_options */
	/* Interpret the file as `docker stack deploy` does, not as `docker compose` does. */
	bool uses_stack_deploy_rules;
	bool keeps_variables; /* they are not expanded, so a value that has one has no type yet */
	bool keeps_command_lines; /* nor is such a value split into words */
	bool allows_refused_keys; /* nothing will be deployed */
};

/** Whether `n`, which may be NULL, is a scalar that must stay as it is until it is expanded. */
bool check_awaits_variable(const struct schema_checker *c, const struct yaml_node *n);

/** Checks and normalizes the mapping `root` in place. Reports errors and drops invalid values. */
void check_file(struct schema_checker *c, struct yaml_node *root);

/*
 * These functions, defined in normalize.c, expand short forms. Each returns the long form of `n`,
 * or NULL after reporting an error.
 */
typedef struct yaml_node *schema_normalizer(struct schema_checker *c, struct yaml_node *n,
					    const struct compose_path *path);
schema_normalizer normalize_health_test, normalize_env_file, normalize_http, normalize_extra_hosts,
	normalize_name_list, normalize_ports, normalize_volumes, normalize_file_refs,
	normalize_depends_on, normalize_ulimits, normalize_devices, normalize_external,
	normalize_risks, normalize_before_backup, normalize_build, normalize_include,
	normalize_extends;

/** Returns the usual spelling of the value `n`, or `n` itself. */
struct yaml_node *normalize_spelling(struct schema_checker *c, const struct schema_section *section,
				     const struct schema_key *k, struct yaml_node *n);

/**
 * Checks that a list is short enough to be converted to a mapping (YAML_MAP_KEYS_MAX items). If it
 * is not, reports an error and returns false.
 */
bool check_list_length(struct schema_checker *c, const struct yaml_node *list,
		       const struct compose_path *path);
