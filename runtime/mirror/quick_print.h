/**
 * A block's quick print tells whether it has changed since this node last read it. It costs a fraction
 * of a fingerprint, which is then needed only for the blocks that have. It never leaves the node.
 */
#pragma once

#include "runtime/mirror/mirror.h"

#include <stddef.h>

struct quick_print {
	uint64_t low, high;
};

/** Containers must not learn it, or they could write two blocks with the same print. */
struct quick_key {
	uint8_t secret[192];
};

void quick_key_derive(struct quick_key *ret, const uint8_t key[MIRROR_KEY_BYTES]);
/** Any thread may call this. */
struct quick_print quick_print_of(const struct quick_key *key, const void *p, size_t n);
/** The same result, for processors that have AVX2. */
struct quick_print quick_print_with_avx2(const struct quick_key *key, const void *p, size_t n);

static inline bool quick_print_equal(const struct quick_print *a, const struct quick_print *b)
{
	return a->low == b->low && a->high == b->high;
}
