/** Shared by context.c and tree.c. */
#pragma once

#include "base/digest.h"
#include "runtime/builder/context.h"
#include "runtime/builder/pool.h"

struct entry {
	char *path;
	char *target; /* a symbolic link's target, or NULL */
	mode_t mode;
	uint64_t size;
	int64_t mtime; /* seconds; not part of any digest */
	uint8_t digest[SW_SHA256_SIZE];
	uint32_t client_index; /* the entry's position in the client's list */
};

struct bld_context {
	char *pool_dir;
	struct bld_pool_user pool_user;
	struct entry *entries; /* sorted by path once the context is finalized */
	size_t n_entries, cap_entries;
	size_t path_bytes;                /* total length of all paths and link targets */
	uint32_t *client_to_sorted_index; /* client's index -> index in `entries` */

	/* The file that is being received: */
	int fd; /* -1 if there is none */
	uint32_t receiving_index;
	uint64_t received_bytes;
	struct sw_sha256 *hash;
	char *tmp_path;
};

/** Returns the entry with this path, or NULL. */
const struct entry *context_find_entry(const struct bld_context *c, const char *path);
/** Returns the path of a file's content in the pool. The caller frees it. */
char *context_content_path(const struct bld_context *c, const struct entry *e);
