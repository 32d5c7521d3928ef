#include "agent/http/password_hash.h"

#include "base/buf.h"
#include "base/log.h"
#include "base/str.h"
#include "base/trouble.h"
#include "proto/pki/pki.h"
#include "proto/route/http_route.h"

#include <dlfcn.h>
#include <openssl/evp.h>

enum { MD5_SIZE = 16, SHA1_SIZE = 20, SALT_MAX = 8, MD5_ROUNDS = 1000, INPUT_MAX = 1 << 16 };

/* Empties `input`. */
static bool take_md5(struct sw_buf *input, uint8_t digest[MD5_SIZE])
{
	bool ok = !input->overflow &&
		  EVP_Digest(sw_buf_str(input), input->len, digest, NULL, EVP_md5(), NULL) == 1;

	sw_buf_reset(input);
	return ok;
}

static bool stretch_md5(const char *password, const char *scheme, const char *salt,
			uint8_t digest[MD5_SIZE])
{
	sw_auto(sw_buf) struct sw_buf input = SW_BUF_INIT(INPUT_MAX);
	size_t len = strlen(password);
	const struct {
		const void *p;
		size_t n;
	} ends[] = {{digest, MD5_SIZE}, {password, len}};

	sw_buf_addf(&input, "%s%s%s", password, salt, password);
	bool ok = take_md5(&input, digest);

	sw_buf_addf(&input, "%s%s%s", password, scheme, salt);
	for (size_t i = 0; i < len; i++)
		sw_buf_add(&input, &digest[i % MD5_SIZE], 1);
	for (size_t bits = len; bits != 0; bits >>= 1)
		sw_buf_add(&input, bits & 1 ? "" : password, 1);
	ok &= take_md5(&input, digest);
	for (int i = 0; ok && i < MD5_ROUNDS; i++) {
		sw_buf_add(&input, ends[i % 2].p, ends[i % 2].n);
		sw_buf_addf(&input, "%s%s", i % 3 != 0 ? salt : "", i % 7 != 0 ? password : "");
		sw_buf_add(&input, ends[1 - i % 2].p, ends[1 - i % 2].n);
		ok = take_md5(&input, digest);
	}
	return ok;
}

/* The C library lacks Apache's variant, which is what htpasswd writes by default. */
static char *hash_md5(const char *password, const char *scheme, const char *hash)
{
	static const char alphabet[] =
		"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
	static const uint8_t order[MD5_SIZE] = {12, 6,  0, 13, 7, 1,  14, 8,
						2,  15, 9, 3,  5, 10, 4,  11};
	const char *start = hash + strlen(scheme);
	sw_autofree char *salt = sw_strndup(start, strcspn(start, "$"));
	char text[MD5_SIZE * 8 / 6 + 2] = "";
	uint8_t digest[MD5_SIZE] = {0};

	if (strlen(salt) > SALT_MAX || !stretch_md5(password, scheme, salt, digest))
		return NULL;
	for (size_t bit = 0; bit < sizeof digest * 8; bit += 6) {
		size_t i = bit / 8;
		unsigned pair =
			digest[order[i]] | (i + 1 < MD5_SIZE ? digest[order[i + 1]] << 8 : 0);

		text[bit / 6] = alphabet[pair >> bit % 8 & 63];
	}
	return sw_asprintf("%s%s$%s", scheme, salt, text);
}

static char *hash_sha1(const char *password)
{
	uint8_t digest[SHA1_SIZE];

	if (EVP_Digest(password, strlen(password), digest, NULL, EVP_sha1(), NULL) != 1)
		return NULL;
	sw_autofree char *text = sw_base64(digest, sizeof digest);

	return sw_asprintf("{SHA}%s", text);
}

/* The host's libcrypt is loaded on first use, because distributions number it differently. */
static char *hash_bcrypt(const char *password, const char *hash)
{
	static char *(*crypt_function)(const char *, const char *);

	if (crypt_function == NULL) {
		void *library =
			dlopen("libcrypt.so.2", RTLD_NOW) ?: dlopen("libcrypt.so.1", RTLD_NOW);

		crypt_function = library != NULL ? dlsym(library, "crypt") : NULL;
	}
	if (crypt_function == NULL) {
		sw_trouble_note("cannot check the passwords of a route",
				"libcrypt is missing, and bcrypt needs it", SW_TROUBLE_INCIDENT_MS);
		return NULL;
	}
	if (strlen(hash) < strlen("$2y$00") ||
	    strncmp(hash + strlen("$2y$"), HTTP_BCRYPT_COST_MAX, 2) > 0)
		return NULL;
	return sw_strdup(crypt_function(password, hash));
}

bool password_matches(const char *password, const char *hash)
{
	sw_autofree char *actual = sw_skip_prefix(hash, "$apr1$")
					   ? hash_md5(password, "$apr1$", hash)
				   : sw_skip_prefix(hash, "$1$")   ? hash_md5(password, "$1$", hash)
				   : sw_skip_prefix(hash, "$2")    ? hash_bcrypt(password, hash)
				   : sw_skip_prefix(hash, "{SHA}") ? hash_sha1(password)
								   : NULL;

	return actual != NULL && pki_secret_equal(actual, hash);
}
