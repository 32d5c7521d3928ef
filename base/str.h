/** String helpers: comparison, number parsing, hex, base64, hashes and string vectors. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define sw_streq(a, b) (strcmp((a), (b)) == 0)

static inline bool sw_is_empty(const char *s)
{
	return s == NULL || *s == 0;
}

/** Returns the text after the prefix, or NULL if `s` does not begin with it. */
static inline const char *sw_skip_prefix(const char *s, const char *prefix)
{
	size_t n = strlen(prefix);

	return strncmp(s, prefix, n) == 0 ? s + n : NULL;
}

static inline bool sw_ends_with(const char *s, const char *suffix)
{
	size_t len = strlen(s), suffix_len = strlen(suffix);

	return len >= suffix_len && strcmp(s + len - suffix_len, suffix) == 0;
}

/**
 * Copies the text. If it is longer than `max` bytes, it is cut at a character boundary and "…" is
 * appended. The caller frees the result.
 */
char *sw_shorten(const char *s, size_t max);

/** Parses the whole string as a decimal number in the range [lo, hi]. */
bool sw_parse_i64(const char *s, int64_t lo, int64_t hi, int64_t *ret);
/** Parses the whole string as a decimal number in the range [0, hi]. */
bool sw_parse_u64(const char *s, uint64_t hi, uint64_t *ret);

/** Writes n bytes as lowercase hex into `out`, which must hold 2n + 1 bytes. Returns `out`. */
char *sw_hex(const void *p, size_t n, char *out);
/** Decodes 2n hex digits into n bytes. Returns false if `s` does not begin with 2n hex digits. */
bool sw_unhex(const char *s, size_t n, void *out);

/** Encodes the bytes as standard, padded base64. The caller frees the result. */
char *sw_base64(const void *p, size_t n);
/** Decodes base64, or returns NULL if `s` is invalid. The caller frees the result. */
void *sw_unbase64(const char *s, size_t *ret_n);

/**
 * Computes an FNV-1a hash, and then mixes its bits. The result is suitable for hash tables, but is
 * not safe against deliberate collisions.
 */
uint64_t sw_hash(const void *p, size_t n);
uint64_t sw_hash_str(const char *s);

/**
 * Whether `s` is an interface name that is safe to use in a firewall rule: 1 to 15 characters from
 * [A-Za-z0-9_.-].
 */
bool sw_is_interface_name(const char *s);

/*
 * A strv (string vector) is a NULL-terminated array that owns its strings. NULL is an empty strv.
 */

/** Appends a copy of `s`, and returns the vector, which may have moved. */
char **sw_strv_add(char **v, const char *s);
size_t sw_strv_len(char *const *v);
bool sw_strv_has(char *const *v, const char *s);
void sw_strv_free(char **v);
static inline void sw_strv_cleanup(char ***v)
{
	sw_strv_free(*v);
}
#define sw_autostrv __attribute__((cleanup(sw_strv_cleanup)))
/** Splits `s` at each `sep`. If `s` is empty, the result holds one empty string. */
char **sw_strv_split(const char *s, char sep);
/**
 * Whether a word ends just before name[i] and another begins there. In "TLSStatus", this is true
 * only if `i` is 3.
 */
bool sw_is_camel_case_boundary(const char *name, size_t i);
