/**
 * Seals (encrypts and authenticates) data on disk with AES-256-GCM, so that damaged data is
 * detected and never used.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <stdint.h>

struct seal; /* a key, with its cipher state */

enum { SEAL_OVERHEAD = 30 }; /* version (1 byte), key ID (1), nonce (12) and tag (16) */

/**
 * Loads the 32-byte key from `path`. If the file is missing and `create` is set, generates a key
 * and stores it there with mode 0600.
 */
int seal_load_key(const char *path, bool create, struct seal **ret,
		  struct sw_error *err) SW_MUST_CHECK;
void seal_free(struct seal *s);
/**
 * Identifies a record on disk. The ID is authenticated as associated data, so that one record can't
 * be substituted for another.
 */
struct seal_record_id {
	uint64_t kind;
	uint64_t index, extra_data; /* their meaning depends on the kind */
};
/** Encrypts n bytes into `out` (n + SEAL_OVERHEAD bytes). Threads must not share a struct seal. */
void seal_encrypt(struct seal *s, struct seal_record_id record_id, const uint8_t *p, size_t n,
		  uint8_t *out);
/**
 * Decrypts n bytes into `out` (n - SEAL_OVERHEAD bytes). Returns false if the data is damaged or
 * was encrypted with another key or record ID.
 */
bool seal_decrypt(struct seal *s, struct seal_record_id record_id, const uint8_t *p, size_t n,
		  uint8_t *out);
