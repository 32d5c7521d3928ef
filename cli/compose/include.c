/*
 * Implements `include`, which adds objects (services, networks and so on) from other Compose
 * projects to the stack. Each project has its own directory and variables. If names conflict, the
 * including file takes precedence.
 */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/load.h"

/*
 * Creates the scope (directory and variables) of an included project. The directory is
 * `project_directory` if given, and otherwise the directory of the project's first file. Variables
 * from the including file take precedence over those of the included project.
 */
static struct scope *create_project_scope(struct compose_loader *l,
					  const struct yaml_node *include_entry,
					  const char *first_path)
{
	const struct scope *including_scope = scope_of_yaml_node(l, include_entry);
	const struct yaml_node *env_files = yaml_get(include_entry, "env_file");
	const char *project_directory = yaml_get_text(include_entry, "project_directory");
	sw_autofree char *dir =
		project_directory ? sw_strdup(project_directory) : path_dirname(first_path);
	struct scope *s = scope_new(l, including_scope, dir);

	if (env_files == NULL)
		scope_read_default_env_file(s, include_entry);
	for (size_t i = 0; env_files && i < env_files->n_children; i++) {
		sw_autofree char *path =
			scope_resolve_path(including_scope, env_files->items[i]->text);

		if (!sw_streq(path, "/dev/null")) /* /dev/null means no variables */
			scope_read_env_file(s, path, env_files->items[i], /* required */ true);
	}
	return s;
}

/* Reports an error and returns false if the include is circular or too deep. */
static bool check_include_chain(struct compose_loader *l, const struct yaml_node *path_node,
				const char *path, const struct include_chain *include_chain)
{
	int depth = 0;

	for (; include_chain; include_chain = include_chain->parent, depth++)
		if (sw_streq(include_chain->path, path)) {
			diag_report(l->diag, DIAG_ERROR, path_node, NULL,
				    "circular include: \"%.200s\" includes this file",
				    path_node->text);
			return false;
		}
	if (depth > LOAD_INCLUDE_DEPTH_MAX)
		diag_report(l->diag, DIAG_ERROR, path_node, NULL,
			    "includes are nested more than %d levels deep", LOAD_INCLUDE_DEPTH_MAX);
	return depth <= LOAD_INCLUDE_DEPTH_MAX;
}

static struct yaml_node *load_included_project(struct compose_loader *l,
					       const struct yaml_node *include_entry,
					       const struct include_chain *include_chain)
{
	const struct yaml_node *path_nodes = yaml_get(include_entry, "path");
	struct yaml_node *root = NULL;
	sw_autostrv char **paths = NULL;
	bool valid = true;

	for (size_t i = 0; path_nodes && i < path_nodes->n_children; i++) {
		sw_autofree char *path = loader_resolve_file_path(l, path_nodes->items[i]);

		valid &= path && check_include_chain(l, path_nodes->items[i], path, include_chain);
		paths = sw_strv_add(paths, path ? path : "");
	}
	if (paths == NULL && !include_entry->had_errors)
		diag_report(l->diag, DIAG_ERROR, include_entry, NULL,
			    "an include entry needs a path");
	if (valid && paths)
		root = load_files(l, create_project_scope(l, include_entry, paths[0]), paths,
				  path_nodes, include_chain);
	return root;
}

static bool yaml_nodes_equal(const struct yaml_node *a, const struct yaml_node *b)
{
	bool equal =
		a->kind == b->kind && a->n_children == b->n_children && sw_streq(a->text, b->text);

	for (size_t i = 0; equal && a->kind == YAML_SEQ && i < a->n_children; i++)
		equal = yaml_nodes_equal(a->items[i], b->items[i]);
	for (size_t i = 0; equal && a->kind == YAML_MAP && i < a->n_children; i++)
		equal = sw_streq(a->pairs[i].key->text, b->pairs[i].key->text) &&
			yaml_nodes_equal(a->pairs[i].value, b->pairs[i].value);
	return equal;
}

/*
 * Copies `map`, leaving out each object that is defined identically in `existing`. Merging two
 * identical definitions would duplicate the items in their lists.
 */
static struct yaml_node *without_duplicates(struct compose_loader *l, const struct yaml_node *map,
					    const struct yaml_node *existing)
{
	struct yaml_node *out = yaml_new(l->pool, YAML_MAP, map);

	for (size_t i = 0; map->kind == YAML_MAP && i < map->n_children; i++) {
		const struct yaml_node *existing_object =
			yaml_get(existing, map->pairs[i].key->text);

		if (existing_object == NULL ||
		    !yaml_nodes_equal(existing_object, map->pairs[i].value))
			yaml_append_pair(l->pool, out, map->pairs[i].key, map->pairs[i].value);
	}
	out->had_errors = map->had_errors;
	return out;
}

/*
 * Returns the included project's objects, without its `name` and x-* extension keys. An object is
 * skipped if the including file (`root`) has an identical definition.
 */
static struct yaml_node *included_objects(struct compose_loader *l, const struct yaml_node *project,
					  const struct yaml_node *root)
{
	static const char *const kinds[] = {"services", "networks", "volumes", "secrets",
					    "configs"};
	struct yaml_node *out = yaml_new(l->pool, YAML_MAP, project);

	for (size_t i = 0; i < SW_COUNT(kinds); i++) {
		struct yaml_pair *pair = yaml_get_pair(project, kinds[i]);

		if (pair)
			yaml_append_pair(
				l->pool, out, pair->key,
				without_duplicates(l, pair->value, yaml_get(root, kinds[i])));
	}
	return out;
}

struct yaml_node *apply_includes(struct compose_loader *l, struct yaml_node *root,
				 const struct include_chain *include_chain)
{
	const struct include_chain current = {include_chain, l->source_files[root->file].path};
	const struct yaml_node *include_entries = yaml_get(root, "include");

	yaml_remove(root, "include");
	for (size_t i = 0; include_entries && i < include_entries->n_children; i++) {
		struct yaml_node *project =
			load_included_project(l, include_entries->items[i], &current);

		if (project)
			root = merge_files(l, included_objects(l, project, root), root);
		else
			root->had_errors = true; /* suppress follow-up errors */
	}
	return root;
}
