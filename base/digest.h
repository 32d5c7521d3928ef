/** Computes SHA-256 digests, either in one call or incrementally. */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum { SW_SHA256_SIZE = 32, SW_SHA256_HEX_SIZE = 65 /* includes the NUL */ };

struct sw_sha256;

struct sw_sha256 *sw_sha256_new(void);
void sw_sha256_add(struct sw_sha256 *h, const void *p, size_t n);
/** Writes the digest and frees `h`. If `out` is NULL, the digest is discarded. */
void sw_sha256_end(struct sw_sha256 *h, uint8_t out[SW_SHA256_SIZE]);
/** Computes the digest of `p` in one call. */
void sw_sha256_of(const void *p, size_t n, uint8_t out[SW_SHA256_SIZE]);
/** Writes the digest of `p` to `out` in hexadecimal, and returns `out`. */
char *sw_sha256_hex(const void *p, size_t n, char out[SW_SHA256_HEX_SIZE]);
