/**
 * The pool is a directory of what builds could get again, but only at a cost: the files of contexts,
 * downloads, and memos. A memo is a small record, such as the digest of some files in a layer.
 * All functions are thread-safe.
 */
#pragma once

#include "base/error.h"
#include "base/list.h"

#include <stdint.h>

struct bld_pool_user {
	struct sw_list link;
	int64_t since_s;
};

/** Files that are added or claimed between these two calls are not pruned before the second. */
void bld_pool_enter(struct bld_pool_user *user);
void bld_pool_leave(struct bld_pool_user *user);

/**
 * Whoever knows a file's digest can use it, so a limited project has a pool of its own, inside the
 * common one. `project` may be empty or NULL. The caller frees the result.
 */
char *bld_pool_dir(const char *store_dir, const char *project);
/** The path of the file with the digest `hex`. The caller frees it. */
char *bld_pool_path(const char *pool_dir, const char *hex, const char *kind);
/** Whether the file exists and has this size. If so, it counts as just used. */
bool bld_pool_claim(const char *path, uint64_t size);

/** Stores a memo under a digest in hexadecimal. A failure is ignored. */
void bld_pool_remember(const char *pool_dir, const char *key, const void *memo, size_t size);
/** Returns false, and leaves `ret` alone, if the memo is missing or damaged. */
bool bld_pool_recall(const char *pool_dir, const char *key, void *ret, size_t size);

/**
 * Removes the files that were last used before `before_ms`, and then the least recently used ones
 * beyond `keep_bytes`. Adds their size to *freed_bytes.
 */
int bld_pool_prune(const char *pool_dir, int64_t before_ms, uint64_t keep_bytes,
		   uint64_t *freed_bytes, struct sw_error *err) SW_MUST_CHECK;
