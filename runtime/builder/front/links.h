/** Paths inside a tree of files. Such a path is clean and relative, and the root is "". */
#pragma once

#include "base/error.h"

/** Converts any path to that form. ".." can't lead above the root. The caller frees the result. */
char *bld_path_in_tree(const char *path);
/** The caller frees the result. */
char *bld_path_join(const char *dir, const char *name);

/** If `path` is a symbolic link, sets *ret to a copy of its target. A missing path is no error. */
typedef int bld_read_link_fn(void *ctx, const char *path, char **ret, struct sw_error *err);

/**
 * Follows the links in `path` as if the tree were the root directory. The result, which the caller
 * frees, need not exist. `read_link` gets each path on the way, and none of them leads through a link.
 */
int bld_follow_links(const char *path, bld_read_link_fn *read_link, void *ctx, char **ret,
		     struct sw_error *err) SW_MUST_CHECK;
