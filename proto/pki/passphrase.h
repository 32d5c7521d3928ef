/**
 * Encrypts data with a passphrase, using AES-256-GCM with a key derived by scrypt. The data is
 * split into chunks. Decryption fails if a chunk has been changed, omitted, added or moved.
 */
#pragma once

#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { PASSPHRASE_TAG_SIZE = 16 }; /* the authentication tag at the end of each encrypted chunk */

struct passphrase_key;

/**
 * Derives a key. This is deliberately slow and uses 128 MiB of memory, to resist brute-force
 * attacks. Each key derived from a passphrase needs its own salt.
 */
int passphrase_key_new(const char *passphrase, const void *salt, size_t salt_size,
		       struct passphrase_key **ret, struct sw_error *err) SW_MUST_CHECK;
/**
 * Like passphrase_key_new, but skips the slow derivation. Use it only for random secrets that can't
 * be guessed.
 */
struct passphrase_key *passphrase_key_from_secret(const char *secret, const void *salt,
						  size_t salt_size);
void passphrase_key_free(struct passphrase_key *k);
/**
 * Encrypts one chunk of n bytes into n + PASSPHRASE_TAG_SIZE bytes. `is_last` marks the final
 * chunk.
 */
void passphrase_encrypt(struct passphrase_key *k, uint64_t chunk_index, bool is_last,
			const uint8_t *p, size_t n, uint8_t *out);
/**
 * Decrypts n + PASSPHRASE_TAG_SIZE bytes into n bytes. Returns false if the chunk is out of order
 * or damaged, or if the passphrase is wrong.
 */
bool passphrase_decrypt(struct passphrase_key *k, uint64_t chunk_index, bool is_last,
			const uint8_t *p, size_t n, uint8_t *out);
