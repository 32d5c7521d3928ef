/*
 * Parses a stack file into one tree per YAML document, and expands the aliases and variables in
 * each tree. Also normalizes the trees by checking their values and replacing short forms with long
 * ones.
 */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/check.h"
#include "cli/compose/expand.h"
#include "cli/compose/load.h"

static bool is_version_3(const struct yaml_node *root)
{
	const char *version = yaml_get_text(root, "version");

	return version != NULL && *version == '3';
}

/*
 * Converts the deprecated form `external: {name: x}` to `external: true` plus `name: x`. By now,
 * normalize.c has turned the `external` node into the scalar "true", but has left the node's
 * key-value pairs in place for this function to read.
 */
static void convert_external_name(struct compose_loader *l, struct yaml_node *object,
				  const char *kind, const char *object_key)
{
	static const char *const conflicting_keys[] = {"driver", "driver_opts", "labels"};
	struct compose_path kind_path = {NULL, kind, 0}, path = {&kind_path, object_key, 0};
	struct yaml_node *external = yaml_get(object, "external"), *name = NULL;

	if (external == NULL || external->kind != YAML_SCALAR)
		return;
	for (size_t i = 0; i < external->n_children; i++)
		if (sw_streq(external->pairs[i].key->text, "name"))
			name = external->pairs[i].value;
		else if (!sw_skip_prefix(external->pairs[i].key->text, "x-"))
			diag_report(l->diag, DIAG_ERROR, external->pairs[i].key, &path,
				    "the only key allowed under \"external\" is \"name\"");
	external->n_children = 0;
	if (name && !sw_streq(yaml_get_text(object, "name") ?: name->text, name->text)) {
		diag_report(l->diag, DIAG_ERROR, name, &path,
			    "external.name and name conflict; only use name");
	} else if (name) {
		diag_report(l->diag, DIAG_WARNING, name, &path,
			    "external.name is deprecated in favor of name");
		name->quoted = true;
		yaml_set(l->pool, object, "name", name);
	}
	for (size_t i = 0; i < SW_COUNT(conflicting_keys); i++)
		if (sw_streq(kind, "volumes") && sw_streq(external->text, "true") &&
		    yaml_get(object, conflicting_keys[i]))
			diag_report(l->diag, DIAG_ERROR, yaml_get(object, conflicting_keys[i]),
				    &path, "an external volume can't have the key \"%s\"",
				    conflicting_keys[i]);
}

static void convert_external_names(struct compose_loader *l, struct yaml_node *root)
{
	static const char *const kinds[] = {"networks", "volumes", "secrets", "configs"};

	for (size_t k = 0; k < SW_COUNT(kinds); k++) {
		struct yaml_node *map = yaml_get(root, kinds[k]);

		for (size_t i = 0; map && map->kind == YAML_MAP && i < map->n_children; i++)
			convert_external_name(l, map->pairs[i].value, kinds[k],
					      map->pairs[i].key->text);
	}
}

void resolve_all_service_environments(struct compose_loader *l, struct yaml_node *root)
{
	struct yaml_node *services = yaml_get(root, "services");
	struct compose_path services_path = {NULL, "services", 0};

	for (size_t i = 0; services && services->kind == YAML_MAP && i < services->n_children;
	     i++) {
		struct compose_path path = {&services_path, services->pairs[i].key->text, 0};

		if (!loader_selects_service(l, path.key) ||
		    (l->options->skip_env_files && l->options->no_interpolation))
			continue;
		resolve_service_environment(l, services->pairs[i].value, &path);
		resolve_label_files(l, services->pairs[i].value, &path);
	}
}

/* Variables are looked up in the scope that was passed to document_read for this file. */
struct yaml_node *document_expand(struct compose_loader *l, const struct yaml_node *raw)
{
	const struct scope *scope = scope_of_yaml_node(l, raw);

	return expand_tree(l->pool, l->diag, l->options->no_interpolation ? NULL : &scope->env, raw,
			   &l->n_values);
}

void document_normalize(struct compose_loader *l, struct yaml_node *root)
{
	struct schema_checker checker = {.pool = l->pool,
					 .diag = l->diag,
					 .compose_rules = l->options->compose_rules,
					 .uses_stack_deploy_rules = l->uses_stack_deploy_rules};

	checker.keeps_variables = l->options->compose_rules && l->options->no_interpolation;
	checker.keeps_command_lines = l->options->style.is_model;
	checker.allows_refused_keys = l->options->compose_rules && l->options->skip_stack_spec;
	check_file(&checker, root);
	convert_external_names(l, root);
	/*
	 * Under the rules of `docker stack deploy`, `env_file` in a later stack file overrides
	 * `environment` in an earlier one. Each `env_file` must therefore be resolved before the
	 * stack files are merged.
	 */
	if (l->uses_stack_deploy_rules)
		resolve_all_service_environments(l, root);
}

/*
 * Reports that a file can't be read. The error points at `referrer`, the node that names the file,
 * or at the file itself if `referrer` is NULL.
 */
static void report_unreadable(struct compose_loader *l, const struct scope *scope, const char *path,
			      const struct yaml_node *referrer, const struct sw_error *err)
{
	if (referrer)
		diag_report(l->diag, DIAG_ERROR, referrer, NULL, "%s", err->msg);
	else
		diag_report_at(l->diag, DIAG_ERROR, loader_add_source(l, scope, path, "", 0), 0, 0,
			       NULL, "%s", loader_describe_read_error(err));
}

bool document_read(struct compose_loader *l, const struct scope *scope, const char *path,
		   const struct yaml_node *referrer, struct yaml_node *docs)
{
	sw_autofree char *text = NULL;
	struct sw_error err = {0};
	struct yaml_reader *reader;
	struct yaml_node *root = NULL;
	size_t len = 0;
	uint16_t file_index;
	bool parsed_ok;

	if (referrer && l->n_source_files >= LOAD_FILES_MAX) {
		diag_report(l->diag, DIAG_ERROR, referrer, NULL,
			    "more than %d files are included or extended", LOAD_FILES_MAX);
		return false;
	}
	if (loader_read_text(l, path, YAML_BYTES_MAX, &text, &len, &err)) {
		report_unreadable(l, scope, path, referrer, &err);
		return false;
	}
	file_index = loader_add_source(l, scope, path, text, len);
	reader = yaml_open(l->pool, l->diag, file_index, text, len);
	while ((parsed_ok = yaml_next_document(reader, &root)) && root != NULL) {
		if (yaml_is_null(root)) /* as after a final "---" */
			continue;
		if (root->kind != YAML_MAP) {
			diag_report(l->diag, DIAG_ERROR, root, NULL,
				    "top-level object must be a mapping, not %s",
				    yaml_kind_name(root));
			parsed_ok = false;
			break;
		}
		if (!l->has_chosen_rules)
			l->uses_stack_deploy_rules =
				!l->options->compose_rules && is_version_3(root);
		l->has_chosen_rules = true;
		yaml_append_item(l->pool, docs, root);
		if (l->uses_stack_deploy_rules) {
			yaml_warn_if_more_documents(reader);
			break;
		}
	}
	yaml_close(reader);
	/* An override file may have all of its lines commented out. */
	if (parsed_ok && docs->n_children == 0)
		diag_report_at(l->diag, DIAG_ERROR, file_index, 0, 0, NULL, "the file is empty");
	return parsed_ok && docs->n_children > 0;
}
