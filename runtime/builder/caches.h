/**
 * Manages the cache directories for RUN --mount=type=cache. The directories are kept between
 * builds. While a RUN step executes, it holds a lock on each directory that it uses, so that the
 * directory can't be removed. These functions may be called concurrently from several threads and
 * processes.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <stdint.h>

/** How steps share a directory, from least to most strict. */
enum bld_sharing {
	BLD_SHARED,  /* several steps may use it at once */
	BLD_PRIVATE, /* exclusive: each concurrent step gets a directory of its own */
	BLD_LOCKED,  /* exclusive: other steps wait */
};

enum { BLD_MAX_PRIVATE_DIRS = 64 }; /* per cache, with BLD_PRIVATE sharing */

/**
 * Opens the directory for the cache named `id`, creating the directory if necessary. The directory
 * stays locked, and can't be removed, until bld_cache_close(*ret_fd). The caller frees *ret_dir.
 * Returns 1 if another step holds a conflicting lock: try again later.
 */
int bld_cache_open(const char *caches_dir, const char *id, enum bld_sharing sharing, char **ret_dir,
		   int *ret_fd, struct sw_error *err) SW_MUST_CHECK;
/** Releases the directory. */
void bld_cache_close(int fd);

/**
 * Removes directories that have not been used since the Unix time `cutoff_ms`. Then removes the
 * least recently used directories, until the rest take up at most `keep_bytes`. A directory that a
 * step is using is never removed. If a removal fails, the function continues with the other
 * directories and reports the first error. Adds the number and size of the removed directories to
 * *ret_count and *ret_bytes.
 */
int bld_caches_prune(const char *caches_dir, int64_t cutoff_ms, uint64_t keep_bytes,
		     size_t *ret_count, uint64_t *ret_bytes, struct sw_error *err) SW_MUST_CHECK;
