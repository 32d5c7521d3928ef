/**
 * A COPY of very many files from a build context becomes several layers, called parts. After an edit,
 * only the part with the changed file is built, stored and sent again. A file's part depends only on
 * the path of its directory, so a build gives the same layers with or without the cache.
 */
#pragma once

#include "runtime/builder/context.h"

enum { BLD_N_PARTS = 16, BLD_PARTS_MIN_ENTRIES = 5000 };

/** One part of a directory of the context. Each is a context of its own, which shares the pool. */
struct bld_parts {
	struct bld_context *contexts[BLD_N_PARTS];
	size_t n; /* empty parts are left out */
};

/** Returns no parts unless `source` names a large directory, without wildcards or links. */
struct bld_parts bld_context_divide(const struct bld_context *c, const char *source);
void bld_parts_fini(struct bld_parts *parts);
