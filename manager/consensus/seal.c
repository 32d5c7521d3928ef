/* Seals (encrypts and authenticates) the records that a Raft member stores on disk. */
#include "manager/consensus/seal.h"

#include "base/assert.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/rand.h"
#include "proto/pki/keyfile.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <string.h>

enum { KEY_SIZE = 32, NONCE_SIZE = 12, TAG_SIZE = 16, FORMAT_VERSION = 1, KEY_ID = 1 };
/* Sealed data consists of the format version, the key ID, the nonce, the ciphertext and the tag. */
enum { NONCE_OFFSET = 2, CIPHERTEXT_OFFSET = NONCE_OFFSET + NONCE_SIZE };

struct seal {
	uint8_t key[KEY_SIZE];
	/*
	 * A nonce is 8 random bytes, chosen at startup, followed by a counter. As a result, no
	 * nonce is used twice with the same key, even across restarts.
	 */
	uint8_t nonce_prefix[8];
	uint32_t nonce_counter;
	EVP_CIPHER_CTX *encryptor, *decryptor;
};

int seal_load_key(const char *path, bool create, struct seal **ret, struct sw_error *err)
{
	uint8_t new_key[KEY_SIZE];
	sw_autofree char *key_data = NULL;
	struct seal *s;
	size_t n = 0;
	int rc;

	if (create && sw_path_is_absent(path)) {
		sw_rand_secure_bytes(new_key, sizeof new_key);
		rc = keyfile_write(path, new_key, sizeof new_key, 0600, err);
		OPENSSL_cleanse(new_key, sizeof new_key);
		if (rc != 0)
			return rc;
	}
	rc = keyfile_read(path, &key_data, &n, err);
	if (rc != 0)
		return sw_wrap(err, "can't read the Raft log's encryption key");
	if (n != KEY_SIZE)
		return sw_fail(
			err, SW_ECORRUPT,
			"key file %s is %zu bytes long instead of %d: restore the original file",
			path, n, KEY_SIZE);
	s = sw_new(struct seal);
	memcpy(s->key, key_data, KEY_SIZE);
	OPENSSL_cleanse(key_data, n);
	sw_rand_secure_bytes(s->nonce_prefix, sizeof s->nonce_prefix);
	s->encryptor = EVP_CIPHER_CTX_new();
	s->decryptor = EVP_CIPHER_CTX_new();
	SW_ASSERT(s->encryptor != NULL && s->decryptor != NULL);
	SW_ASSERT(EVP_EncryptInit_ex(s->encryptor, EVP_aes_256_gcm(), NULL, s->key, NULL) == 1);
	SW_ASSERT(EVP_DecryptInit_ex(s->decryptor, EVP_aes_256_gcm(), NULL, s->key, NULL) == 1);
	*ret = s;
	return 0;
}

void seal_free(struct seal *s)
{
	if (s == NULL)
		return;
	EVP_CIPHER_CTX_free(s->encryptor);
	EVP_CIPHER_CTX_free(s->decryptor);
	OPENSSL_cleanse(s->key, sizeof s->key);
	free(s);
}

static void encode_record_id(struct seal_record_id record_id, uint8_t out[24])
{
	uint64_t fields[3] = {record_id.kind, record_id.index, record_id.extra_data};

	for (size_t i = 0; i < 24; i++)
		out[i] = (uint8_t)(fields[i / 8] >> (8 * (i % 8)));
}

void seal_encrypt(struct seal *s, struct seal_record_id record_id, const uint8_t *p, size_t n,
		  uint8_t *out)
{
	uint8_t aad[24];
	int len;

	out[0] = FORMAT_VERSION;
	out[1] = KEY_ID;
	if (++s->nonce_counter == 0)
		sw_rand_secure_bytes(s->nonce_prefix, sizeof s->nonce_prefix);
	memcpy(out + NONCE_OFFSET, s->nonce_prefix, sizeof s->nonce_prefix);
	memcpy(out + NONCE_OFFSET + sizeof s->nonce_prefix, &s->nonce_counter,
	       sizeof s->nonce_counter);
	encode_record_id(record_id, aad);
	SW_ASSERT(EVP_EncryptInit_ex(s->encryptor, NULL, NULL, NULL, out + NONCE_OFFSET) == 1);
	SW_ASSERT(EVP_EncryptUpdate(s->encryptor, NULL, &len, aad, sizeof aad) == 1);
	SW_ASSERT(EVP_EncryptUpdate(s->encryptor, out + CIPHERTEXT_OFFSET, &len, p, (int)n) == 1);
	SW_ASSERT(EVP_EncryptFinal_ex(s->encryptor, out + CIPHERTEXT_OFFSET + n, &len) == 1);
	SW_ASSERT(EVP_CIPHER_CTX_ctrl(s->encryptor, EVP_CTRL_GCM_GET_TAG, TAG_SIZE,
				      out + CIPHERTEXT_OFFSET + n) == 1);
}

bool seal_decrypt(struct seal *s, struct seal_record_id record_id, const uint8_t *p, size_t n,
		  uint8_t *out)
{
	uint8_t aad[24];
	size_t ciphertext_len;
	int len;

	if (n < SEAL_OVERHEAD || p[0] != FORMAT_VERSION || p[1] != KEY_ID)
		return false;
	ciphertext_len = n - SEAL_OVERHEAD;
	encode_record_id(record_id, aad);
	return EVP_DecryptInit_ex(s->decryptor, NULL, NULL, NULL, p + NONCE_OFFSET) == 1 &&
	       EVP_DecryptUpdate(s->decryptor, NULL, &len, aad, sizeof aad) == 1 &&
	       EVP_DecryptUpdate(s->decryptor, out, &len, p + CIPHERTEXT_OFFSET,
				 (int)ciphertext_len) == 1 &&
	       EVP_CIPHER_CTX_ctrl(s->decryptor, EVP_CTRL_GCM_SET_TAG, TAG_SIZE,
				   (void *)(uintptr_t)(p + n - TAG_SIZE)) == 1 &&
	       EVP_DecryptFinal_ex(s->decryptor, out + ciphertext_len, &len) == 1;
}
