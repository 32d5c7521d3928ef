/*
 * Creates the output of `stack config`. How a value is printed depends on its key's type in the
 * schema. The tables below list the exceptions.
 *
 * A file that declares version 3.x is read under the rules of `docker stack deploy`. Other files
 * are read under Compose's rules.
 */
#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/compose/load.h"
#include "cli/compose/port_ranges.h"
#include "cli/compose/schema.h"

#include <stdio.h>

/* Identifies a key of the schema. The tables below list the keys that get special treatment. */
struct key_ref {
	const char *section, *key;
};

/* Paths that are printed in absolute form. */
static const struct key_ref absolute_paths[] = {{"secrets", "file"}, {"configs", "file"}};

/* Sizes that are printed as quoted byte counts. */
static const struct key_ref sizes_as_strings[] = {
	{"limits", "memory"},
	{"reservations", "memory"},
	{"services", "mem_reservation"},
	{"services", "mem_limit"},
};

/* Numbers and durations that are omitted if they are 0. */
static const struct key_ref omitted_if_zero[] = {
	{"ports[]", "published"},
	{"ports[]", "target"},
	{"limits", "pids"},
	{"placement", "max_replicas_per_node"},
	{"update_config", "delay"},
	{"update_config", "monitor"},
	{"update_config", "max_failure_ratio"},
	{"tmpfs", "size"},
};

#define IS_LISTED(table, section, key) is_key_listed(table, SW_COUNT(table), section, key)

static bool is_key_listed(const struct key_ref *table, size_t n, const char *section,
			  const char *key)
{
	for (size_t i = 0; i < n; i++)
		if (sw_streq(table[i].section, section) && sw_streq(table[i].key, key))
			return true;
	return false;
}

static struct yaml_node *render_mapping(struct compose_loader *l,
					const struct schema_section *section,
					const struct yaml_node *map);

/* Creates a scalar that is printed without quotes: a number or a boolean. */
static struct yaml_node *unquoted_node(struct compose_loader *l, const char *text,
				       const struct yaml_node *origin)
{
	struct yaml_node *n = yaml_new_string(l->pool, text, origin);

	n->print_unquoted = true;
	return n;
}

static struct yaml_node *render_duration(struct compose_loader *l, const struct yaml_node *n)
{
	int64_t ns = 0;
	char text[40];

	(void)unit_parse_duration(n->text, &ns);
	unit_format_duration(ns, text);
	return yaml_new_string(l->pool, text, n);
}

static struct yaml_node *render_bytes(struct compose_loader *l, const char *section,
				      const char *key, struct yaml_node *n)
{
	int64_t bytes = 0;
	char text[24];

	(void)unit_parse_bytes(n->text, 1024, &bytes);
	snprintf(text, sizeof text, "%lld", (long long)bytes);
	if (IS_LISTED(sizes_as_strings, section, key))
		return yaml_new_string(l->pool, text, n);
	return sw_streq(section, "tmpfs") ? unquoted_node(l, text, n) : n;
}

static bool awaits_variable(const struct compose_loader *l, const struct yaml_node *n)
{
	return l->options->compose_rules && l->options->no_interpolation &&
	       strchr(n->text, '$') != NULL;
}

bool config_keeps_path(const struct compose_loader *l, const struct yaml_node *n)
{
	return l->options->style.keeps_paths || (awaits_variable(l, n) && *n->text == '$');
}

/* Compose prints a build context as an absolute path; `docker stack config` keeps it as written. */
static struct yaml_node *render_build_context(struct compose_loader *l, struct yaml_node *n)
{
	sw_autofree char *absolute_path = l->uses_stack_deploy_rules || config_keeps_path(l, n)
						  ? NULL
						  : loader_resolve_build_context(l, n);

	return absolute_path ? yaml_new_string(l->pool, absolute_path, n) : n;
}

static struct yaml_node *render_path(struct compose_loader *l, const struct yaml_node *n)
{
	sw_autofree char *absolute_path = scope_resolve_path(scope_of_yaml_node(l, n), n->text);

	return yaml_new_string(l->pool, config_keeps_path(l, n) ? n->text : absolute_path, n);
}

/* The schema does not describe x- keys, so YAML's rules decide the types of their values. */
static struct yaml_node *render_untyped(struct compose_loader *l, const struct yaml_node *n)
{
	struct yaml_node *out = yaml_new(l->pool, n->kind, n);
	char text[64];
	bool is_true;

	if (n->kind == YAML_SCALAR && !n->quoted && unit_normalize_number(n->text, text))
		return unquoted_node(l, text, n);
	if (n->kind == YAML_SCALAR && !n->quoted && unit_parse_bool(n->text, &is_true))
		return unquoted_node(l, is_true ? "true" : "false", n);
	if (n->kind == YAML_SCALAR)
		*out = *n;
	for (size_t i = 0; n->kind != YAML_SCALAR && i < n->n_children; i++)
		if (n->kind == YAML_SEQ)
			yaml_append_item(l->pool, out, render_untyped(l, n->items[i]));
		else
			yaml_append_pair(l->pool, out, n->pairs[i].key,
					 render_untyped(l, n->pairs[i].value));
	return out;
}

/*
 * Some mappings have a short form, such as `nproc: 1` for a ulimit. Returns the short form if the
 * user wrote one, or NULL if the long form should be printed.
 */
static struct yaml_node *render_short_form(struct compose_loader *l,
					   const struct schema_section *section,
					   const struct yaml_node *map)
{
	if (map->kind == YAML_SCALAR) /* it has a variable, so it could not be taken apart */
		return yaml_new_string(l->pool, map->text, map);
	if (!map->from_short_form)
		return NULL;
	if (sw_streq(section->name, "ulimits.*"))
		return yaml_get(map, "soft");
	if (sw_streq(section->name, "env_file[]") && !l->options->style.is_project)
		return yaml_get(map, "path");
	if (sw_streq(section->name, "networks of a service") && map->n_children == 0) {
		struct yaml_node *null_node = yaml_new_string(l->pool, "null", map);

		null_node->quoted = false;
		return null_node;
	}
	return NULL;
}

static bool was_written_as_list(const struct yaml_node *depends_on)
{
	bool all_from_short_form = depends_on->kind == YAML_MAP;

	for (size_t i = 0; all_from_short_form && i < depends_on->n_children; i++)
		all_from_short_form = depends_on->pairs[i].value->from_short_form;
	return all_from_short_form;
}

static struct yaml_node *render_named_objects(struct compose_loader *l, const struct schema_key *k,
					      const struct yaml_node *map)
{
	bool as_list = sw_streq(k->name, "depends_on") && was_written_as_list(map) &&
		       !l->options->style.is_model;
	struct yaml_node *out = yaml_new(l->pool, as_list ? YAML_SEQ : YAML_MAP, map);

	for (size_t i = 0; map->kind == YAML_MAP && i < map->n_children; i++) {
		struct yaml_node *key = map->pairs[i].key, *value;

		if (as_list) {
			yaml_append_item(l->pool, out, yaml_new_string(l->pool, key->text, key));
			continue;
		}
		value = render_short_form(l, k->subsection, map->pairs[i].value);
		if (value == NULL)
			value = render_mapping(l, k->subsection, map->pairs[i].value);
		if (yaml_get_text(value, "external") && yaml_get(value, "name") == NULL)
			yaml_set(l->pool, value, "name", yaml_new_string(l->pool, key->text, key));
		yaml_append_pair(l->pool, out, key, value);
	}
	return out;
}

static struct yaml_node *render_list(struct compose_loader *l, const struct schema_key *k,
				     const struct yaml_node *list)
{
	struct yaml_node *out = yaml_new(l->pool, YAML_SEQ, list);

	for (size_t i = 0; i < list->n_children; i++) {
		struct yaml_node *item = render_short_form(l, k->subsection, list->items[i]);
		const char *type;

		if (item == NULL)
			item = render_mapping(l, k->subsection, list->items[i]);
		type = yaml_get_text(item, "type");
		if (type && sw_streq(type, "bind") && yaml_get_text(item, "source"))
			yaml_set(l->pool, item, "source", render_path(l, yaml_get(item, "source")));
		yaml_append_item(l->pool, out, item);
	}
	return out;
}

/* Whether the key can default to true, in which case an explicit false must be printed. */
static bool may_default_to_true(const char *key)
{
	return sw_streq(key, "init") || sw_streq(key, "attach") || sw_streq(key, "required") ||
	       sw_streq(key, "create_host_path");
}

/*
 * Whether a service's key is omitted because the loader has already applied it. Printing it would
 * make the output depend on the current directory, or on the --profile options.
 */
static bool is_resolved(const struct compose_loader *l, const char *key)
{
	if (l->uses_stack_deploy_rules)
		return false;
	return (sw_streq(key, "env_file") && !l->options->skip_env_files) ||
	       (sw_streq(key, "profiles") && !l->options->style.is_model);
}

/* Returns the node to print as a key's value, or NULL if the key is redundant. */
static struct yaml_node *render_value(struct compose_loader *l,
				      const struct schema_section *section,
				      const struct schema_key *k, struct yaml_node *n,
				      const struct yaml_node *parent)
{
	bool is_zero =
		n->kind == YAML_SCALAR && (sw_streq(n->text, "0") || sw_streq(n->text, "0s"));

	if (sw_streq(section->name, "services") && is_resolved(l, k->name))
		return NULL;
	if (k->type == TYPE_NAMED_OBJECTS)
		return n->n_children == 0 ? NULL : render_named_objects(l, k, n);
	if (k->type == TYPE_OBJECT_LIST && n->kind == YAML_SEQ)
		return render_list(
			l, k, sw_streq(k->name, "ports") ? port_ranges_spell_out(l->pool, n) : n);
	if (k->type == TYPE_OBJECT)
		return n->kind == YAML_MAP ? render_mapping(l, k->subsection, n) : NULL;
	if (k->type == TYPE_BOOL && sw_streq(n->text, "false") && !may_default_to_true(k->name))
		return NULL;
	if (is_zero && IS_LISTED(omitted_if_zero, section->name, k->name))
		return NULL;
	if (k->type == TYPE_DURATION && !awaits_variable(l, n))
		return render_duration(l, n);
	if (k->type == TYPE_BYTES && !awaits_variable(l, n))
		return render_bytes(l, section->name, k->name, n);
	if (sw_streq(section->name, "build") && sw_streq(k->name, "context"))
		return render_build_context(l, n);
	if (IS_LISTED(absolute_paths, section->name, k->name) &&
	    yaml_get(parent, "external") == NULL)
		return render_path(l, n);
	return n;
}

static struct yaml_node *render_mapping(struct compose_loader *l,
					const struct schema_section *section,
					const struct yaml_node *map)
{
	struct yaml_node *out = yaml_new(l->pool, YAML_MAP, map);

	out->from_short_form = map->from_short_form;
	for (size_t i = 0; i < map->n_children; i++) {
		const struct yaml_pair *pair = &map->pairs[i];
		const struct schema_key *k = schema_find(section, pair->key->text);
		struct yaml_node *value = k ? render_value(l, section, k, pair->value, map)
					    : render_untyped(l, pair->value);

		if (value)
			yaml_append_pair(l->pool, out, pair->key, value);
	}
	return out;
}

/*
 * Replaces each "$" with "$$". If the stack's name is not known yet, a variable reference
 * (STACK_NAME_PLACEHOLDER) stands in for it. That reference is left unescaped, so that it expands
 * at deploy time.
 */
static struct yaml_node *escape_dollar_signs(struct compose_loader *l, struct yaml_node *n)
{
	bool name_is_placeholder = sw_streq(l->stack_name, STACK_NAME_PLACEHOLDER);
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(2 * n->len + 1);
	struct yaml_node *out = n;

	for (const char *p = n->text; *p; p++) {
		if (*p == '$' &&
		    !(name_is_placeholder && sw_skip_prefix(p, STACK_NAME_PLACEHOLDER)))
			sw_buf_add_char(&b, '$');
		sw_buf_add_char(&b, *p);
	}
	if (b.len > n->len)
		out = yaml_new_string(l->pool, sw_buf_str(&b), n);
	return out;
}

/* Escapes the dollar signs in the tree, so that deploying the output yields the same values. */
static struct yaml_node *escape_tree(struct compose_loader *l, struct yaml_node *n)
{
	struct yaml_node *out;

	if (n->kind == YAML_SCALAR)
		return escape_dollar_signs(l, n);
	out = yaml_new(l->pool, n->kind, n);
	out->keeps_order = n->keeps_order;
	for (size_t i = 0; n->kind == YAML_SEQ && i < n->n_children; i++)
		yaml_append_item(l->pool, out, escape_tree(l, n->items[i]));
	for (size_t i = 0; n->kind == YAML_MAP && i < n->n_children; i++)
		yaml_append_pair(l->pool, out, n->pairs[i].key, escape_tree(l, n->pairs[i].value));
	return out;
}

struct yaml_node *render_config_tree(struct compose_loader *l, const struct yaml_node *root)
{
	struct yaml_node *out = render_mapping(l, &schema_top_level, root);
	const char *version = yaml_get_text(root, "version");
	char latest_version[16];

	snprintf(latest_version, sizeof latest_version, "3.%d", SCHEMA_LATEST_MINOR);
	if (version == NULL || *version == 0 || sw_streq(version, "3"))
		version = latest_version;
	/*
	 * A `version` key would cause the output to be read under the rules of `docker stack
	 * deploy`. Print the key only if the input was also read under those rules.
	 */
	if (l->uses_stack_deploy_rules)
		yaml_set(l->pool, out, "version", yaml_new_string(l->pool, version, root));
	else
		yaml_remove(out, "version");
	for (size_t i = 0;
	     yaml_get(root, "services") != NULL && i < yaml_get(root, "services")->n_children;
	     i++) {
		const char *key = yaml_get(root, "services")->pairs[i].key->text;

		if (!loader_selects_service(l, key))
			yaml_remove(yaml_get(out, "services"), key);
	}
	if (yaml_get(out, "services") == NULL)
		yaml_set(l->pool, out, "services", yaml_new(l->pool, YAML_MAP, root));
	if (l->options->style.is_project)
		apply_config_style(l, out);
	return l->uses_stack_deploy_rules || l->options->no_interpolation ? out
									  : escape_tree(l, out);
}
