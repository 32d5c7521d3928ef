/*
 * Reads each service's `build:` section, which tells `stack deploy --build` what to build.
 *
 * Each stack file has a "scope", which holds its variables and its base directory. A variable or
 * relative path is resolved in the scope of the file that contains it.
 */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/compose.h"
#include "cli/compose/convert.h"
#include "cli/compose/spec.h"

static const char *const known_build_keys[] = {
	"context",   "dockerfile", "dockerfile_inline", "args", "target",
	"labels",    "network",    "no_cache",          "pull", "tags",
	"platforms", "cache_from", "cache_to",
};

static bool is_known_build_key(const char *key)
{
	for (size_t i = 0; i < SW_COUNT(known_build_keys); i++)
		if (sw_streq(known_build_keys[i], key))
			return true;
	return sw_skip_prefix(key, "x-") != NULL;
}

/*
 * Returns the mapping under `key` as NAME=value strings. A name that has no value is looked up in
 * the environment.
 */
static char **read_pairs(struct compose_loader *l, const struct yaml_node *build, const char *key)
{
	const struct yaml_node *map = yaml_get(build, key);
	char **pairs = NULL;

	for (size_t i = 0; map != NULL && i < map->n_children; i++) {
		const struct yaml_node *node = map->pairs[i].value;
		const char *name = map->pairs[i].key->text;
		const char *value = yaml_is_null(node)
					    ? scope_get_var(scope_of_yaml_node(l, node), name)
					    : node->text;
		sw_autofree char *pair = value != NULL ? sw_asprintf("%s=%s", name, value) : NULL;

		if (pair != NULL)
			pairs = sw_strv_add(pairs, pair);
	}
	return pairs;
}

static char **read_tags(struct compose_loader *l, const struct yaml_node *build,
			const struct compose_path *path)
{
	const struct yaml_node *list = yaml_get(build, "tags");
	struct compose_path key_path = {path, "tags", 0};
	char **tags = NULL;

	for (size_t i = 0; list != NULL && i < list->n_children; i++) {
		struct compose_path item_path = {&key_path, NULL, list->items[i]->source_index};
		sw_autofree char *normalized = NULL;
		struct sw_error err = {0};

		if (spec_normalize_image(list->items[i]->text, &normalized, &err) != 0)
			diag_report(l->diag, DIAG_ERROR, list->items[i], &item_path, "%s", err.msg);
		else
			tags = sw_strv_add(tags, list->items[i]->text);
	}
	return tags;
}

char *loader_resolve_build_context(const struct compose_loader *l, const struct yaml_node *context)
{
	if (strstr(context->text, "://") != NULL)
		return sw_strdup(context->text);
	return scope_resolve_path(scope_of_yaml_node(l, context), context->text);
}

static char *copy_text_or_empty(const struct yaml_node *map, const char *key)
{
	const char *text = yaml_get_text(map, key);

	return sw_strdup(text != NULL ? text : "");
}

/*
 * Warns about the keys under `build:` that have no effect. The messages begin with a verb, because
 * diag_report prints the key's path before them.
 */
static void warn_about_ignored_keys(struct compose_loader *l, const struct yaml_node *build,
				    const struct compose_path *path)
{
	for (size_t i = 0; i < build->n_children; i++) {
		const struct yaml_node *key = build->pairs[i].key;
		struct compose_path key_path = {path, key->text, 0};

		if (!is_known_build_key(key->text))
			diag_report(l->diag, DIAG_WARNING, key, &key_path,
				    "has no effect: the builder does not support this key");
		else if (sw_streq(key->text, "cache_from") || sw_streq(key->text, "cache_to") ||
			 sw_streq(key->text, "platforms"))
			diag_report(
				l->diag, DIAG_WARNING, key, &key_path,
				"has no effect: "
				"a node builds for its own architecture and uses its own cache");
	}
}

static void fill_build(struct compose_loader *l, const struct yaml_node *build,
		       const struct compose_path *path, struct compose_build *b)
{
	const struct yaml_node *context = yaml_get(build, "context");

	b->context = context != NULL ? loader_resolve_build_context(l, context)
				     : scope_resolve_path(scope_of_yaml_node(l, build), ".");
	b->dockerfile = copy_text_or_empty(build, "dockerfile");
	b->dockerfile_inline = copy_text_or_empty(build, "dockerfile_inline");
	b->target = copy_text_or_empty(build, "target");
	b->network = copy_text_or_empty(build, "network");
	b->args = read_pairs(l, build, "args");
	b->labels = read_pairs(l, build, "labels");
	b->tags = read_tags(l, build, path);
	b->no_cache = convert_bool(build, "no_cache");
	b->pull = convert_bool(build, "pull");
}

static void add_build(struct compose_loader *l, const char *stack_name, const char *service_name,
		      const struct yaml_node *service, struct compose_result *ret)
{
	const struct yaml_node *build = yaml_get(service, "build");
	struct compose_path services_path = {NULL, "services", 0},
			    service_path = {&services_path, service_name, 0},
			    path = {&service_path, "build", 0};
	const char *image = yaml_get_text(service, "image");
	struct compose_build b = {0};

	b.service = sw_asprintf("%s_%s", stack_name, service_name);
	b.image = image != NULL && *image != 0 ? sw_strdup(image)
					       : sw_asprintf("%s-%s", stack_name, service_name);
	if (l->options->build_images) {
		warn_about_ignored_keys(l, build, &path);
		fill_build(l, build, &path, &b);
	}
	ret->builds = sw_realloc(ret->builds, sizeof b * (ret->n_builds + 1));
	ret->builds[ret->n_builds++] = b;
}

void loader_collect_builds(struct compose_loader *l, const char *stack_name,
			   const struct yaml_node *root, struct compose_result *ret)
{
	const struct yaml_node *services = yaml_get(root, "services");

	for (size_t i = 0; services != NULL && i < services->n_children; i++) {
		const struct yaml_node *build = yaml_get(services->pairs[i].value, "build");

		if (build != NULL && !yaml_is_null(build))
			add_build(l, stack_name, services->pairs[i].key->text,
				  services->pairs[i].value, ret);
	}
}

void compose_build_fini(struct compose_build *b)
{
	free(b->service);
	free(b->image);
	free(b->context);
	free(b->dockerfile);
	free(b->dockerfile_inline);
	free(b->target);
	free(b->network);
	sw_strv_free(b->args);
	sw_strv_free(b->labels);
	sw_strv_free(b->tags);
	*b = (struct compose_build){0};
}
