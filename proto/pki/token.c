/*
 * Formats and parses join tokens, which hold the root certificate's digest and a secret. Both are
 * written in base 36. The 256-bit digest takes 50 digits (36^50 > 2^256 > 36^49), and the secret
 * has 25 digits (129 bits). People type and paste tokens, so each kind of mistake gets a specific
 * error message.
 */
#include "base/digest.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "proto/pki/internal.h"

enum { DIGEST_LEN = 50, SECRET_LEN = 25 };

static const char prefix[] = "SWMTKN-1-";
static const char digits[] = "0123456789abcdefghijklmnopqrstuvwxyz";

/* Converts the big-endian number to base 36 by long division. Overwrites `number`. */
static void format_base36(uint8_t *number, size_t n_bytes, char *out, size_t n_digits)
{
	for (size_t d = n_digits; d-- > 0;) {
		unsigned remainder = 0;

		for (size_t i = 0; i < n_bytes; i++) {
			remainder = remainder << 8 | number[i];
			number[i] = (uint8_t)(remainder / 36);
			remainder %= 36;
		}
		out[d] = digits[remainder];
	}
	out[n_digits] = 0;
}

void pki_digest_to_base36(const uint8_t sha256[32], char ret_digest[51])
{
	uint8_t number[SW_SHA256_SIZE];

	memcpy(number, sha256, sizeof number);
	format_base36(number, sizeof number, ret_digest, DIGEST_LEN);
}

char *pki_token_format(const char *ca_cert, const char *secret, struct sw_error *err)
{
	char digest[DIGEST_LEN + 1];

	if (pki_root_digest(ca_cert, digest, err) != 0)
		return NULL;
	return sw_asprintf("%s%s-%s", prefix, digest, secret);
}

char *pki_token_new_secret(void)
{
	char *secret = sw_alloc(SECRET_LEN + 1);
	uint8_t byte;

	for (size_t i = 0; i < SECRET_LEN;) {
		sw_rand_secure_bytes(&byte, 1);
		/* Discard values of 252 (7 * 36) or more, to make all digits equally likely. */
		if (byte < 252)
			secret[i++] = digits[byte % 36];
	}
	return secret;
}

static bool read_digits(const char **s, size_t n, char *out)
{
	size_t length = strspn(*s, digits);

	if (length != n)
		return false;
	memcpy(out, *s, n);
	out[n] = 0;
	*s += n;
	return true;
}

int pki_token_parse(const char *token, char ret_digest[51], char ret_secret[26],
		    struct sw_error *err)
{
	char digest[DIGEST_LEN + 1], secret[SECRET_LEN + 1];
	const char *p = sw_skip_prefix(token, prefix);

	if (p == NULL)
		return sw_fail(err, SW_EINVAL,
			       "a join token starts with %s; to get one, run "
			       "\"swarmctl join-token worker\"",
			       prefix);
	if (!read_digits(&p, DIGEST_LEN, digest))
		return sw_fail(err, SW_EINVAL,
			       "the join token's first part should have %d letters and digits, "
			       "but has %zu; copy the token again",
			       DIGEST_LEN, strspn(p, digits));
	if (*p++ != '-')
		return sw_fail(err, SW_EINVAL,
			       "the join token has no second part; copy the token again");
	if (!read_digits(&p, SECRET_LEN, secret))
		return sw_fail(err, SW_EINVAL,
			       "the join token's second part should have %d letters and digits, "
			       "but has %zu; copy the token again",
			       SECRET_LEN, strspn(p, digits));
	if (*p != 0)
		return sw_fail(err, SW_EINVAL, "the join token has extra characters at the end");
	memcpy(ret_digest, digest, sizeof digest);
	memcpy(ret_secret, secret, sizeof secret);
	return 0;
}

bool pki_secret_equal(const char *a, const char *b)
{
	size_t len_a = strlen(a), len_b = strlen(b);
	unsigned char diff = len_a != len_b;

	/* Timing may reveal the length, but not the content. */
	for (size_t i = 0; i < len_a && len_b > 0; i++)
		diff |= (unsigned char)(a[i] ^ b[i % len_b]);
	return diff == 0;
}
