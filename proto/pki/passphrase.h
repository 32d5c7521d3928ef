/**
 * Data sealed with a passphrase: AES-256-GCM with a key derived by scrypt. The data is split into
 * chunks, none of which can be changed, omitted, added or reordered without detection.
 */
#pragma once

#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { PASS_TAG_SIZE = 16 };

struct pass_key;

/**
 * Derives a key. This is deliberately slow and uses 128 MiB of memory, to resist brute-force
 * attacks. Each key derived from a passphrase needs its own salt.
 */
int pass_key_new(const char *passphrase, const void *salt, size_t salt_size, struct pass_key **ret,
		 struct sw_error *err) SW_MUST_CHECK;
/**
 * Like pass_key_new, but skips the slow derivation. Only for random secrets that can't be guessed.
 */
struct pass_key *pass_key_from_secret(const char *secret, const void *salt, size_t salt_size);
void pass_key_free(struct pass_key *k);
/** Encrypts chunk number `index` into n + PASS_TAG_SIZE bytes. `last` marks the final chunk. */
void pass_seal(struct pass_key *k, uint64_t index, bool last, const uint8_t *p, size_t n,
	       uint8_t *out);
/**
 * Decrypts n + PASS_TAG_SIZE bytes into n bytes. Returns false if the chunk is out of order or
 * damaged, or if the passphrase is wrong.
 */
bool pass_open(struct pass_key *k, uint64_t index, bool last, const uint8_t *p, size_t n,
	       uint8_t *out);
