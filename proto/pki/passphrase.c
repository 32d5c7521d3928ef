/*
 * Encrypts chunks of data with AES-256-GCM. The key is derived from a passphrase or a random
 * secret.
 */
#include "proto/pki/passphrase.h"

#include "base/assert.h"
#include "base/mem.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <string.h>

enum { KEY_SIZE = 32, NONCE_SIZE = 12 };
/* The cost parameters of scrypt, which needs about 128 * N * R bytes of memory. */
enum { SCRYPT_N = 1 << 17, SCRYPT_R = 8, SCRYPT_P = 1 };

struct passphrase_key {
	uint8_t key[KEY_SIZE];
	EVP_CIPHER_CTX *cipher;
};

int passphrase_key_new(const char *passphrase, const void *salt, size_t salt_size,
		       struct passphrase_key **ret, struct sw_error *err)
{
	const uint64_t memory_bytes = (uint64_t)128 * SCRYPT_R * (SCRYPT_N + SCRYPT_P + 2);
	struct passphrase_key *k = sw_new(struct passphrase_key);

	if (EVP_PBE_scrypt(passphrase, strlen(passphrase), salt, salt_size, SCRYPT_N, SCRYPT_R,
			   SCRYPT_P, memory_bytes, k->key, KEY_SIZE) != 1) {
		free(k);
		return sw_fail(
			err, SW_EINTERNAL,
			"cannot derive a key from the passphrase: this needs %llu MiB of memory",
			(unsigned long long)(memory_bytes >> 20));
	}
	k->cipher = EVP_CIPHER_CTX_new();
	SW_ASSERT(k->cipher != NULL);
	*ret = k;
	return 0;
}

struct passphrase_key *passphrase_key_from_secret(const char *secret, const void *salt,
						  size_t salt_size)
{
	struct passphrase_key *k = sw_new(struct passphrase_key);

	SW_ASSERT(HMAC(EVP_sha256(), secret, (int)strlen(secret), salt, salt_size, k->key, NULL) !=
		  NULL);
	k->cipher = EVP_CIPHER_CTX_new();
	SW_ASSERT(k->cipher != NULL);
	return k;
}

void passphrase_key_free(struct passphrase_key *k)
{
	if (k == NULL)
		return;
	EVP_CIPHER_CTX_free(k->cipher);
	OPENSSL_cleanse(k->key, sizeof k->key);
	free(k);
}

/* Each key encrypts only one file, so the chunk's index makes the nonce unique. */
static void make_nonce(uint64_t chunk_index, bool is_last, uint8_t out[NONCE_SIZE])
{
	memset(out, 0, NONCE_SIZE);
	for (size_t i = 0; i < 8; i++)
		out[i] = (uint8_t)(chunk_index >> (8 * i));
	out[8] = is_last;
}

void passphrase_encrypt(struct passphrase_key *k, uint64_t chunk_index, bool is_last,
			const uint8_t *p, size_t n, uint8_t *out)
{
	uint8_t nonce[NONCE_SIZE];
	int len;

	make_nonce(chunk_index, is_last, nonce);
	SW_ASSERT(EVP_EncryptInit_ex(k->cipher, EVP_aes_256_gcm(), NULL, k->key, nonce) == 1);
	SW_ASSERT(EVP_EncryptUpdate(k->cipher, out, &len, p, (int)n) == 1);
	SW_ASSERT(EVP_EncryptFinal_ex(k->cipher, out + n, &len) == 1);
	SW_ASSERT(EVP_CIPHER_CTX_ctrl(k->cipher, EVP_CTRL_GCM_GET_TAG, PASSPHRASE_TAG_SIZE,
				      out + n) == 1);
}

bool passphrase_decrypt(struct passphrase_key *k, uint64_t chunk_index, bool is_last,
			const uint8_t *p, size_t n, uint8_t *out)
{
	uint8_t nonce[NONCE_SIZE];
	int len;

	make_nonce(chunk_index, is_last, nonce);
	return EVP_DecryptInit_ex(k->cipher, EVP_aes_256_gcm(), NULL, k->key, nonce) == 1 &&
	       EVP_DecryptUpdate(k->cipher, out, &len, p, (int)n) == 1 &&
	       EVP_CIPHER_CTX_ctrl(k->cipher, EVP_CTRL_GCM_SET_TAG, PASSPHRASE_TAG_SIZE,
				   (void *)(uintptr_t)(p + n)) == 1 &&
	       EVP_DecryptFinal_ex(k->cipher, out + n, &len) == 1;
}
