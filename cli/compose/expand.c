#include "cli/compose/expand.h"

#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"

#include <string.h>

/* The state of one call to expand_tree. */
struct expansion {
	struct yaml_pool *pool;
	struct diag *diag;
	const struct interpolate_env *env;
	size_t *n_values; /* running total of YAML values, shared by all files */
	int depth;        /* nesting depth after aliases are expanded */
	bool too_large;
};

static struct yaml_node *copy_node(struct expansion *e, const struct yaml_node *n,
				   const struct compose_path *path);

/* Variables are expanded everywhere except under the top-level key `version`. */
static bool should_interpolate(const struct compose_path *path)
{
	if (path == NULL)
		return true;
	while (path->parent)
		path = path->parent;
	return path->key == NULL || !sw_streq(path->key, "version");
}

/* What follows a bare $ may be a part of a password or a hash, unless it is a word of its own, in capitals. */
static bool is_plainly_variable(const char *text, const char *name)
{
	sw_autofree char *braced = sw_asprintf("${%s}", name), *bare = sw_asprintf("$%s", name);
	const char *at = strstr(text, bare);

	if (strstr(text, braced) != NULL)
		return true;
	return at != NULL && (at == text || strchr(" =:/@\"'", at[-1]) != NULL) &&
	       strpbrk(name, "abcdefghijklmnopqrstuvwxyz") == NULL;
}

/* `names` ends with NULL. */
static void warn_about_unset(struct expansion *e, const struct yaml_node *n,
			     const struct compose_path *path, char *const *names)
{
	size_t n_unnamed = 0;

	for (; *names != NULL; names++) {
		if (is_plainly_variable(n->text, *names))
			diag_report(
				e->diag, DIAG_WARNING, n, path,
				"the \"%.60s\" variable is not set: defaulting to a blank string",
				*names);
		else if (n_unnamed++ == 0)
			diag_report(
				e->diag, DIAG_WARNING, n, path,
				"a $ in this value starts a variable that is not set, so a part "
				"of the value is lost; write $$ for a literal dollar sign");
		diag_omit_excerpt(e->diag);
	}
}

static struct yaml_node *copy_scalar(struct expansion *e, const struct yaml_node *n,
				     const struct compose_path *path)
{
	struct yaml_node *copy = yaml_pool_alloc(e->pool, sizeof *copy);
	sw_autofree char *text = NULL;
	struct sw_error err = {0};
	size_t n_reported_names;

	*copy = *n;
	if (e->env == NULL || memchr(n->text, '$', n->len) == NULL || !should_interpolate(path))
		return copy;
	/* interpolate() appends to env->unset_names. Warn only about the names that it adds. */
	n_reported_names = e->env->unset_names ? sw_strv_len(*e->env->unset_names) : 0;
	sw_auto(interpolate_uses) struct interpolate_uses uses = {0};
	struct interpolate_env env = *e->env;

	env.uses = &uses;
	if (interpolate(n->text, &env, &text, &err)) {
		diag_report(e->diag, DIAG_ERROR, n, path, "%s", err.msg);
		diag_omit_excerpt(e->diag);
		return copy;
	}
	if (e->env->unset_names != NULL && *e->env->unset_names != NULL)
		warn_about_unset(e, n, path, *e->env->unset_names + n_reported_names);
	copy->len = strlen(text);
	copy->text = yaml_pool_strndup(e->pool, text, copy->len);
	copy->quoted = true;
	copy->written = n->text;
	yaml_add_variables(e->pool, copy, &uses);
	return copy;
}

static struct yaml_node *copy_seq(struct expansion *e, const struct yaml_node *n,
				  const struct compose_path *path)
{
	struct yaml_node *copy = yaml_new(e->pool, YAML_SEQ, n);

	copy->has_reset_tag = n->has_reset_tag;
	copy->has_override_tag = n->has_override_tag;
	for (size_t i = 0; i < n->n_children && !e->too_large; i++) {
		struct compose_path child_path = {path, NULL, i};
		struct yaml_node *item = copy_node(e, n->items[i], &child_path);

		item->source_index = (uint32_t)i;
		yaml_append_item(e->pool, copy, item);
	}
	return copy;
}

/* Builds a copy of a mapping, including the pairs that its `<<` keys merge in. */
struct map_builder {
	struct yaml_node *map;
	struct sw_strmap seen_keys;
	const struct compose_path *path;
};

static void apply_merge_key(struct expansion *e, struct map_builder *m,
			    const struct yaml_node *source);

/*
 * Adds each pair of `source` unless its key is already present. Explicit keys are added first, so
 * they take precedence over keys that are merged in with `<<`.
 */
static void add_missing_pairs(struct expansion *e, struct map_builder *m,
			      const struct yaml_node *source)
{
	for (size_t i = 0; i < source->n_children && !e->too_large; i++) {
		const struct yaml_pair *pair = &source->pairs[i];
		struct compose_path child_path = {m->path, pair->key->text, 0};

		if (!pair->key->quoted && sw_streq(pair->key->text, "<<"))
			continue;
		if (sw_strmap_has(&m->seen_keys, pair->key->text))
			continue;
		sw_strmap_set(&m->seen_keys, pair->key->text, m /* dummy value */);
		yaml_append_pair(e->pool, m->map, pair->key,
				 copy_node(e, pair->value, &child_path));
	}
	for (size_t i = 0; i < source->n_children && !e->too_large; i++)
		if (!source->pairs[i].key->quoted && sw_streq(source->pairs[i].key->text, "<<"))
			apply_merge_key(e, m, source->pairs[i].value);
}

/* Merges `source`, the value of a `<<` key, into the mapping that is being built. */
static void apply_merge_key(struct expansion *e, struct map_builder *m,
			    const struct yaml_node *source)
{
	if (++e->depth > YAML_DEPTH_MAX || ++*e->n_values > YAML_VALUES_MAX) {
		diag_report(e->diag, DIAG_ERROR, source, m->path,
			    "merge keys (<<) are too numerous or nested too deeply");
		e->too_large = true;
	} else if (source->kind == YAML_MAP) {
		add_missing_pairs(e, m, source);
	} else if (source->kind == YAML_SEQ) {
		for (size_t i = 0; i < source->n_children && !e->too_large; i++)
			apply_merge_key(e, m, source->items[i]);
	} else {
		diag_report(e->diag, DIAG_ERROR, source, m->path,
			    "<< takes a mapping or a list of mappings, not %s",
			    yaml_kind_name(source));
	}
	e->depth--;
}

static struct yaml_node *copy_map(struct expansion *e, const struct yaml_node *n,
				  const struct compose_path *path)
{
	struct map_builder m = {.map = yaml_new(e->pool, YAML_MAP, n), .path = path};

	m.map->has_reset_tag = n->has_reset_tag;
	m.map->has_override_tag = n->has_override_tag;
	add_missing_pairs(e, &m, n);
	sw_strmap_fini(&m.seen_keys, NULL);
	return m.map;
}

static struct yaml_node *copy_node(struct expansion *e, const struct yaml_node *n,
				   const struct compose_path *path)
{
	struct yaml_node *copy;

	if (e->depth >= YAML_DEPTH_MAX || *e->n_values > YAML_VALUES_MAX) {
		if (!e->too_large)
			diag_report(e->diag, DIAG_ERROR, n, NULL,
				    "the stack is too large after resolving aliases, "
				    "included files and extended services: "
				    "more than %d values or %d levels of nesting",
				    YAML_VALUES_MAX, YAML_DEPTH_MAX);
		e->too_large = true;
		return yaml_new(e->pool, YAML_SCALAR, n);
	}
	e->depth++;
	if (n->kind == YAML_SCALAR)
		copy = copy_scalar(e, n, path);
	else if (n->kind == YAML_SEQ)
		copy = copy_seq(e, n, path);
	else
		copy = copy_map(e, n, path);
	*e->n_values += yaml_node_value_count(copy);
	e->depth--;
	return copy;
}

struct yaml_node *expand_tree(struct yaml_pool *p, struct diag *d,
			      const struct interpolate_env *env, const struct yaml_node *raw,
			      size_t *n_values)
{
	struct expansion e = {.pool = p, .diag = d, .env = env, .n_values = n_values};
	struct yaml_node *copy = copy_node(&e, raw, NULL);

	return e.too_large ? NULL : copy;
}
