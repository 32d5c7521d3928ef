/**
 * File name patterns as in Docker: `*`, `?`, `[a-z]`, backslash escapes and, in .dockerignore, `**`
 * for any number of directories. Matching takes O(pattern length * path length) time.
 */
#pragma once

#include "base/error.h"

struct bld_glob;

/**
 * Compiles a pattern. If `globstar` is set, `**` also matches slashes. Returns SW_EINVAL for an
 * invalid pattern.
 */
int bld_glob_new(const char *pattern, bool globstar, struct bld_glob **ret,
		 struct sw_error *err) SW_MUST_CHECK;
void bld_glob_free(struct bld_glob *g);
/** Whether the pattern matches the whole of `path`. The path must not have a leading slash. */
bool bld_glob_match(const struct bld_glob *g, const char *path);
bool bld_glob_has_wildcard(const char *pattern);
/** Whether the pattern could match a path below the directory `dir`. */
bool bld_glob_may_match_below(const struct bld_glob *g, const char *dir);
