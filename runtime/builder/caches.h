/**
 * Manages the cache folders for RUN --mount=type=cache. The folders are kept between builds. While
 * a RUN step executes, it holds a lock on each folder that it uses, so that the folder can't be
 * removed. These functions may be called concurrently from several threads and processes.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <stdint.h>

/** How steps share a folder, from least to most strict. */
enum bld_sharing {
	BLD_SHARED,  /* several steps may use it at once */
	BLD_PRIVATE, /* exclusive: each concurrent step gets a folder of its own */
	BLD_LOCKED,  /* exclusive: other steps wait */
};

enum { BLD_MAX_PRIVATE_FOLDERS = 64 }; /* per cache, with BLD_PRIVATE sharing */

/**
 * Opens the folder for the cache named `id`, creating the folder if necessary. The folder stays
 * locked, and can't be removed, until bld_cache_close(*ret_fd). The caller frees *ret_dir. Returns
 * 1 if another step holds a conflicting lock: try again later.
 */
int bld_cache_open(const char *caches_dir, const char *id, enum bld_sharing sharing, char **ret_dir,
		   int *ret_fd, struct sw_error *err) SW_MUST_CHECK;
/** Releases the folder. */
void bld_cache_close(int fd);

/**
 * Removes folders that have not been used since the Unix time `cutoff_ms`. Then removes the least
 * recently used folders, until the rest take up at most `keep_bytes`. A folder that a step is using
 * is never removed. If a removal fails, the function continues with the other folders and reports
 * the first error. Adds the number and size of the removed folders to *ret_count and *ret_bytes.
 */
int bld_caches_prune(const char *caches_dir, int64_t cutoff_ms, uint64_t keep_bytes,
		     size_t *ret_count, uint64_t *ret_bytes, struct sw_error *err) SW_MUST_CHECK;
