/**
 * Holds a build's context (the files that the client sends) on the node that runs the build. A
 * context is a list of entries (files, directories and symbolic links), with a digest for each
 * file. The files' contents are stored in a directory called the pool. The pool is kept between
 * builds, so the client sends only the files that the pool lacks.
 *
 * Paths come from another machine, so they are checked: they must be normalized, relative and free
 * of "..". The contexts in this process share a quota of BLD_CONTEXT_ENTRIES_MAX entries and
 * BLD_CONTEXT_PATH_BYTES_QUOTA bytes of paths.
 *
 * These functions do no locking. Once its files have arrived, a context is only read.
 */
#pragma once

#include "runtime/builder/front/ignore.h"
#include "runtime/image/store.h"

#include <sys/types.h>

/** The limit on the total size of the paths in all contexts. */
enum { BLD_CONTEXT_PATH_BYTES_QUOTA = 256 << 20 };

struct bld_context;

/** Creates an empty context whose file contents are kept in the pool at `pool_dir`. */
struct bld_context *bld_context_new(const char *pool_dir);
void bld_context_free(struct bld_context *c);

/**
 * Adds a directory, file or symbolic link. For a file, `digest_hex` is the SHA-256 of its content.
 * For a link, `target` is the path that it points to. `mtime` is in seconds since 1970.
 */
int bld_context_add(struct bld_context *c, const char *path, mode_t mode, uint64_t size,
		    int64_t mtime, const char *digest_hex, const char *target,
		    struct sw_error *err) SW_MUST_CHECK;
/** Sorts the entries and rejects duplicate paths. Call this after adding the last entry. */
int bld_context_finalize(struct bld_context *c, struct sw_error *err) SW_MUST_CHECK;

/**
 * Finds the files whose content is not in the pool, and returns their count. Stores their indexes
 * in *ret and their total size in *ret_bytes. Indexes follow the order in which the entries were
 * added. Identical files are listed only once. The caller frees *ret. This function calls stat for
 * every file, so don't call it on an event loop.
 */
size_t bld_context_find_missing(struct bld_context *c, uint32_t **ret, uint64_t *ret_bytes);
/**
 * Stores the next chunk of a missing file. `index` comes from bld_context_find_missing. After the
 * last chunk (`is_last`), the file is checked against its digest.
 */
int bld_context_store_chunk(struct bld_context *c, uint32_t index, const void *p, size_t n,
			    bool is_last, struct sw_error *err) SW_MUST_CHECK;

/** Reads a file from the context. Returns SW_ENOTFOUND if there is no such file. */
int bld_context_read_file(const struct bld_context *c, const char *path, size_t max_bytes,
			  char **ret, size_t *ret_n, struct sw_error *err) SW_MUST_CHECK;
/** Trims the pool to `keep_bytes`, and to the files that were used in the last two weeks. */
int bld_context_prune_pool(const char *pool_dir, uint64_t keep_bytes,
			   struct sw_error *err) SW_MUST_CHECK;
