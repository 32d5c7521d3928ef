/* On x86-64, this file alone is compiled for AVX2, which xxHash then uses by itself. */
#include "runtime/mirror/quick_print.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

struct quick_print quick_print_with_avx2(const struct quick_key *key, const void *p, size_t n)
{
	XXH128_hash_t hash = XXH3_128bits_withSecret(p, n, key->secret, sizeof key->secret);

	return (struct quick_print){hash.low64, hash.high64};
}
