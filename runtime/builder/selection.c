#include "runtime/builder/selection.h"

#include "base/mem.h"
#include "base/ordered_map.h"
#include "base/portable.h"
#include "base/str.h"
#include "runtime/builder/front/glob.h"
#include "runtime/builder/front/links.h"

enum { DEPTH_MAX = 500, ITEMS_MAX = 4 << 20 };

struct selector {
	struct bld_selection *selection;
	const struct bld_query *query;
	struct bld_ignore *exclude; /* may be NULL */
	struct bld_glob *include;   /* for --parents: what is taken from a match; NULL for all */
	bool has_included;          /* something has matched `include` */
	const struct bld_node *match;
	struct ordered_map hard_links; /* in this match: (layer, inode) -> the first node */
	struct sw_error *err;
};

static void selector_fini(struct selector *s)
{
	bld_ignore_free(s->exclude);
	bld_glob_free(s->include);
	ordered_map_fini(&s->hard_links);
}

void bld_selection_fini(struct bld_selection *s)
{
	bld_tree_free(s->tree);
	free(s->items);
	free(s->pattern);
	*s = (struct bld_selection){0};
}

static int fail_not_found(const struct selector *s, const char *path)
{
	return sw_fail(s->err, SW_ENOTFOUND, "\"%s\": not found%s", path,
		       s->selection->tree->context != NULL
			       ? " in the context, or excluded by .dockerignore"
			       : "");
}

static int append_item(struct selector *s, struct bld_item item)
{
	struct bld_selection *list = s->selection;
	const struct bld_node *node = item.node;

	if (list->n_items == ITEMS_MAX)
		return sw_fail(s->err, SW_ETOOBIG, "a step can't copy more than %d entries",
			       ITEMS_MAX);
	if (list->tree->context == NULL && S_ISREG(node->mode) && node->inode != 0) {
		const struct ordered_map_key key = {node->layer, node->inode};

		item.hard_link = ordered_map_get(&s->hard_links, key);
		if (item.hard_link == NULL)
			ordered_map_set(&s->hard_links, key, (void *)node);
	}
	item.parts = 1;
	sw_grow(list->items, list->cap_items, list->n_items + 1);
	list->items[list->n_items++] = item;
	return 0;
}

static int add_children(struct selector *s, struct bld_node *dir, uint16_t depth, bool is_included);

/* `is_included` says that s->include has matched one of the node's parents. */
static int add_node(struct selector *s, struct bld_node *node, uint16_t depth, bool is_included)
{
	sw_autofree char *path =
		s->exclude != NULL || !is_included ? bld_node_path(node, s->match) : NULL;
	bool is_excluded = s->exclude != NULL && bld_ignore_is_excluded(s->exclude, path);
	struct bld_item item = {.node = node, .name = node->name, .depth = depth};
	size_t n_before = s->selection->n_items;
	int rc;

	is_included = is_included || bld_glob_match(s->include, path);
	s->has_included |= is_included;
	item.is_only_parent = is_excluded || !is_included;
	if ((item.is_only_parent && !S_ISDIR(node->mode)) ||
	    (is_excluded && is_included && !bld_ignore_may_reinclude(s->exclude, path)) ||
	    (!is_included && !bld_glob_may_match_below(s->include, path)))
		return 0;
	rc = append_item(s, item) ?: add_children(s, node, depth, is_included);
	if (item.is_only_parent && s->selection->n_items == n_before + 1)
		s->selection->n_items = n_before;
	return rc;
}

static int add_children(struct selector *s, struct bld_node *dir, uint16_t depth, bool is_included)
{
	int rc;

	if (S_ISDIR(dir->mode) && depth > DEPTH_MAX)
		return sw_fail(s->err, SW_ETOOBIG, "directories are nested too deeply");
	rc = bld_tree_read_dir(s->selection->tree, dir, s->err);
	for (size_t i = 0; rc == 0 && i < dir->n_children; i++)
		rc = add_node(s, &dir->children[i], (uint16_t)(depth + 1), is_included);
	return rc;
}

/* A link is followed if it is itself a match, but not if it is inside one. */
static int add_match(struct selector *s, const char *path, const char *name)
{
	struct bld_node *node;
	int rc = bld_tree_follow(s->selection->tree, path, &node, s->err);

	if (node == NULL)
		return rc ?: fail_not_found(s, path);
	ordered_map_fini(&s->hard_links);
	s->hard_links = (struct ordered_map){0};
	s->match = node;
	rc = append_item(s, (struct bld_item){.node = node, .name = name});
	return rc ?: add_children(s, node, 0, s->include == NULL);
}

/* Matches the remaining components of a pattern. No link is followed on the way. */
static int add_matches_below(struct selector *s, struct bld_node *dir, char *const *components)
{
	struct bld_glob *glob = NULL;
	int rc;

	if (*components == NULL) {
		sw_autofree char *path = bld_node_path(dir, NULL);

		return add_match(s, path, dir->name);
	}
	rc = bld_glob_new(*components, /* globstar */ false, &glob, s->err);
	if (rc == 0)
		rc = bld_tree_read_dir(s->selection->tree, dir, s->err);
	for (size_t i = 0; rc == 0 && i < dir->n_children; i++)
		if (bld_glob_match(glob, dir->children[i].name))
			rc = add_matches_below(s, &dir->children[i], components + 1);
	bld_glob_free(glob);
	return rc;
}

static int add_matches(struct selector *s, const char *pattern)
{
	sw_autostrv char **components = sw_strv_split(pattern, '/');
	char **wildcard = components;
	size_t fixed_len = 0;
	struct bld_node *dir;

	for (; *wildcard != NULL && !bld_glob_has_wildcard(*wildcard); wildcard++)
		fixed_len += strlen(*wildcard) + 1;
	if (*wildcard == NULL || s->query->is_mount)
		return add_match(s, pattern, sw_basename(pattern));
	sw_autofree char *fixed_dir = sw_strndup(pattern, fixed_len);
	int rc = bld_tree_follow(s->selection->tree, fixed_dir, &dir, s->err);

	/* Only the files are optional, and not the directory in which they are sought. */
	if (dir == NULL)
		return rc ?: fail_not_found(s, pattern);
	return add_matches_below(s, dir, wildcard);
}

/* With --parents, the directory before "/./" is copied, and the rest of the pattern filters it. */
static int add_with_parents(struct selector *s, const char *pattern)
{
	const char *pivot = strstr(pattern, "/./") ?: pattern;
	sw_autofree char *dir = sw_strndup(pattern, (size_t)(pivot - pattern));
	sw_autofree char *filter = bld_path_in_tree(pivot);
	int rc = *filter != 0 ? bld_glob_new(filter, /* globstar */ true, &s->include, s->err) : 0;

	s->selection->pattern = bld_path_in_tree(dir);
	if (rc == 0)
		rc = add_matches(s, s->selection->pattern);
	if (rc == 0 && s->include != NULL && !s->has_included && !bld_glob_has_wildcard(pattern))
		rc = fail_not_found(s, pattern);
	return rc;
}

int bld_select(struct bld_tree *owned_tree, const struct bld_query *query,
	       struct bld_selection *ret, struct sw_error *err)
{
	sw_auto(selector) struct selector s = {.selection = ret, .query = query, .err = err};
	int rc = query->excludes != NULL ? bld_ignore_new(query->excludes, &s.exclude, err) : 0;

	*ret = (struct bld_selection){
		.tree = owned_tree, .n_parts = 1, .is_mount = query->is_mount};
	if (rc != 0)
		return rc;
	if (query->keep_parents) {
		rc = add_with_parents(&s, query->pattern);
	} else {
		ret->pattern = bld_path_in_tree(query->pattern);
		rc = add_matches(&s, ret->pattern);
	}
	if (rc == 0 && query->may_divide)
		bld_selection_divide(ret);
	return rc;
}
