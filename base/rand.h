/**
 * Random numbers: a seeded generator for reproducible choices, and the kernel's generator for
 * secrets.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/** A xoshiro256** generator. The same seed gives the same sequence. Do not use it for secrets. */
struct sw_rand {
	uint64_t state[4];
};

void sw_rand_init(struct sw_rand *r, uint64_t seed);
uint64_t sw_rand_u64(struct sw_rand *r);
/** Returns a uniformly distributed number in [0, n). `n` must be positive. */
uint64_t sw_rand_below(struct sw_rand *r, uint64_t n);
/** Returns a uniformly distributed number in [lo, hi]. */
uint64_t sw_rand_range(struct sw_rand *r, uint64_t lo, uint64_t hi);

/**
 * Fills `p` with random bytes from the kernel, for keys, tokens and seeds. Aborts if the kernel
 * can't supply them.
 */
void sw_rand_secure_bytes(void *p, size_t n);
/** Returns a random number from the kernel, to use as the seed for sw_rand_init. */
uint64_t sw_rand_new_seed(void);
