/**
 * The files that a COPY, an ADD or a mount takes from a tree. The cache key and the copy are both
 * made from this one list, so they can't disagree.
 */
#pragma once

#include "runtime/builder/tree.h"

enum { BLD_PARTS_MAX = 16 };

struct bld_query {
	const char *pattern;
	char *const *excludes; /* --exclude; may be NULL */
	bool keep_parents;     /* --parents */
	bool is_mount;   /* there are no wildcards, and a directory's own mode and owner count */
	bool may_divide; /* see bld_selection_divide */
};

struct bld_item {
	const struct bld_node *node;
	const struct bld_node
		*hard_link;  /* an earlier item's node that is the same file, or NULL */
	const char *name;    /* of the copy; that of the link, if one was followed */
	uint16_t depth;      /* 0 for a path that matches the pattern */
	uint16_t parts;      /* a bit for each part that has the item */
	bool is_only_parent; /* a directory that is there only for what it holds */
};

struct bld_selection {
	struct bld_tree *tree;
	struct bld_item *items; /* each directory is followed by what it holds */
	size_t n_items, cap_items;
	char *pattern;
	unsigned n_parts;
	bool is_mount;
};

/**
 * Selects as BuildKit does. A wildcard may match nothing, but any other missing path is SW_ENOTFOUND.
 * `ret` takes the tree, and the caller frees `ret`, even after an error.
 */
int bld_select(struct bld_tree *owned_tree, const struct bld_query *query,
	       struct bld_selection *ret, struct sw_error *err) SW_MUST_CHECK;
void bld_selection_fini(struct bld_selection *s);

/* ---- parts.c ---- */

/** Whether the selection takes long to copy: it has 5,000 entries, 40 MB, or a mix of the two. */
bool bld_selection_is_large(const struct bld_selection *s);
/**
 * Divides a large directory into parts, each of which becomes a layer. After an edit, only the part
 * with the changed file is built, stored and sent again. The cache has no influence on the division.
 */
void bld_selection_divide(struct bld_selection *s);

/* ---- selection_digest.c ---- */

/** Where the digests of files in layers are remembered. */
struct bld_memos {
	const char *pool_dir;
	char *const *layers; /* the diff IDs of the tree's layers */
	bool is_write_only;  /* for a build without the cache */
};

/**
 * Hashes all that a copy of the part would have, except times, into 65 bytes at `hex`. `memos` may be
 * NULL.
 */
int bld_selection_digest(const struct bld_selection *s, unsigned part,
			 const struct bld_memos *memos, char *hex,
			 struct sw_error *err) SW_MUST_CHECK;
/**
 * Hashes all that can affect a copy to `dest` in `t`, so that its layer can be reused on any tree
 * with the same digest. `hex` is left empty if that is too much to look at.
 */
int bld_destination_digest(struct bld_tree *t, const char *dest, bool with_times, char *hex,
			   struct sw_error *err) SW_MUST_CHECK;
