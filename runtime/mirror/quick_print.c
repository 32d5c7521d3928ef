#include "runtime/mirror/quick_print.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

void quick_key_derive(struct quick_key *ret, const uint8_t key[MIRROR_KEY_BYTES])
{
	(void)XXH3_generateSecret(ret->secret, sizeof ret->secret, key, MIRROR_KEY_BYTES);
}

struct quick_print quick_print_of(const struct quick_key *key, const void *p, size_t n)
{
#ifdef __x86_64__
	if (__builtin_cpu_supports("avx2"))
		return quick_print_with_avx2(key, p, n);
#endif
	XXH128_hash_t hash = XXH3_128bits_withSecret(p, n, key->secret, sizeof key->secret);

	return (struct quick_print){hash.low64, hash.high64};
}
