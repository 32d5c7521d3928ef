#include "base/str.h"

#include "base/mem.h"
#include "base/portable.h"

#include <ctype.h>
#include <errno.h>
#include <openssl/evp.h>
#include <stdlib.h>

char *sw_shorten(const char *s, size_t max)
{
	if (strnlen(s, max + 1) <= max)
		return sw_strdup(s);
	while (max > 0 && (s[max] & 0xc0) == 0x80) /* a UTF-8 continuation byte */
		max--;
	return sw_asprintf("%.*s…", (int)max, s);
}

bool sw_parse_i64(const char *s, int64_t lo, int64_t hi, int64_t *ret)
{
	char *end;
	long long x;

	if (!isdigit((unsigned char)*s) && *s != '-')
		return false;
	errno = 0;
	x = strtoll(s, &end, 10);
	if (errno != 0 || *end != 0 || end == s || x < lo || x > hi)
		return false;
	*ret = x;
	return true;
}

bool sw_parse_u64(const char *s, uint64_t hi, uint64_t *ret)
{
	char *end;
	unsigned long long x;

	if (!isdigit((unsigned char)*s))
		return false;
	errno = 0;
	x = strtoull(s, &end, 10);
	if (errno != 0 || *end != 0 || x > hi)
		return false;
	*ret = x;
	return true;
}

char *sw_hex(const void *p, size_t n, char *out)
{
	static const char digits[] = "0123456789abcdef";
	const uint8_t *bytes = p;

	for (size_t i = 0; i < n; i++) {
		out[2 * i] = digits[bytes[i] >> 4];
		out[2 * i + 1] = digits[bytes[i] & 15];
	}
	out[2 * n] = 0;
	return out;
}

bool sw_unhex(const char *s, size_t n, void *out)
{
	uint8_t *bytes = out;

	if (strnlen(s, 2 * n + 1) < 2 * n)
		return false;
	for (size_t i = 0; i < n; i++) {
		int hi = OPENSSL_hexchar2int((unsigned char)s[2 * i]);
		int lo = OPENSSL_hexchar2int((unsigned char)s[2 * i + 1]);

		if (hi < 0 || lo < 0)
			return false;
		bytes[i] = (uint8_t)(hi << 4 | lo);
	}
	return true;
}

char *sw_base64(const void *p, size_t n)
{
	char *out = sw_alloc((n + 2) / 3 * 4 + 1);

	EVP_EncodeBlock((unsigned char *)out, p, (int)n);
	return out;
}

void *sw_unbase64(const char *s, size_t *ret_n)
{
	size_t n = strlen(s);
	unsigned char *out;
	int n_decoded;

	if (n % 4 != 0 || n > 1 << 30)
		return NULL;
	out = sw_alloc(n / 4 * 3 + 1);
	n_decoded = EVP_DecodeBlock(out, (const unsigned char *)s, (int)n);
	if (n_decoded < 0) {
		free(out);
		return NULL;
	}
	/*
	 * EVP_DecodeBlock decodes each "=" of padding as a NUL byte, and includes it in the count.
	 */
	for (size_t i = n; i > 0 && n - i < 2 && s[i - 1] == '='; i--)
		n_decoded--;
	out[n_decoded] = 0;
	*ret_n = (size_t)n_decoded;
	return out;
}

/* This is 64-bit FNV-1a, followed by a step that mixes the bits. */
uint64_t sw_hash(const void *p, size_t n)
{
	const uint8_t *bytes = p;
	uint64_t h = 0xcbf29ce484222325ULL;

	for (size_t i = 0; i < n; i++)
		h = (h ^ bytes[i]) * 0x100000001b3ULL;
	h = (h ^ (h >> 32)) * 0xd6e8feb86659fd93ULL;
	return h ^ (h >> 32);
}

uint64_t sw_hash_str(const char *s)
{
	return sw_hash(s, strlen(s));
}

/* A strv (string vector) is a NULL-terminated array that owns its strings. */

size_t sw_strv_len(char *const *v)
{
	size_t n = 0;

	while (v != NULL && v[n] != NULL)
		n++;
	return n;
}

char **sw_strv_add(char **v, const char *s)
{
	size_t n = sw_strv_len(v);

	v = sw_realloc(v, (n + 2) * sizeof *v);
	v[n] = sw_strdup(s);
	v[n + 1] = NULL;
	return v;
}

bool sw_strv_has(char *const *v, const char *s)
{
	for (; v != NULL && *v != NULL; v++)
		if (sw_streq(*v, s))
			return true;
	return false;
}

void sw_strv_free(char **v)
{
	for (size_t i = 0; v != NULL && v[i] != NULL; i++)
		free(v[i]);
	free(v);
}

char **sw_strv_split(const char *s, char sep)
{
	char **v = NULL;

	for (;;) {
		const char *end = sw_strchr_or_end(s, sep);
		sw_autofree char *part = sw_strndup(s, (size_t)(end - s));

		v = sw_strv_add(v, part);
		if (*end == 0)
			return v;
		s = end + 1;
	}
}

bool sw_is_interface_name(const char *s)
{
	static const char safe_chars[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-";
	size_t n = strlen(s);

	return n > 0 && n < 16 && strspn(s, safe_chars) == n;
}

bool sw_is_camel_case_boundary(const char *name, size_t i)
{
	const unsigned char *c = (const unsigned char *)name + i;

	if (i == 0 || !isupper(*c))
		return false;
	/*
	 * A capital that follows another capital starts a word only if two lowercase letters come
	 * next. So "IPAddress" is two words, but "IDs" is one.
	 */
	return islower(c[-1]) || (isupper(c[-1]) && islower(c[1]) && islower(c[2]));
}
