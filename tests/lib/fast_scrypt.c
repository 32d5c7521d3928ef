/* A fast stand-in for scrypt, which derives a backup's key. test_passphrase uses the real one. */
#include <openssl/evp.h>

int EVP_PBE_scrypt(const char *pass, size_t pass_len, const unsigned char *salt, size_t salt_len,
		   uint64_t n, uint64_t r, uint64_t p, uint64_t max_memory, unsigned char *key,
		   size_t key_len)
{
	(void)n, (void)r, (void)p, (void)max_memory;
	return PKCS5_PBKDF2_HMAC(pass, (int)pass_len, salt, (int)salt_len, 1, EVP_sha256(),
				 (int)key_len, key);
}
