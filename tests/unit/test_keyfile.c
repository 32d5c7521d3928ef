// links: pki
/*
 * Tests how private keys are encrypted on disk. The file "disk-key" holds the encryption secret. If
 * that file does not exist, keys are stored unencrypted.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/pki/keyfile.h"
#include "proto/pki/passphrase.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include <cmocka.h>

#define SECRET "SWMKEY-1-secret"
#define SALT   "salt of 16 bytes"

enum { HEADER_SIZE = 24 }; /* an encrypted file begins with a magic number and a salt */

static int setup(void **state)
{
	*state = sw_strdup("/tmp/test_keyfile.XXXXXX");
	keyfile_init("disk-key");
	return mkdtemp(*state) == NULL || chdir(*state) != 0;
}

static int teardown(void **state)
{
	sw_autofree char *dir = *state;

	return sw_remove_tree(dir, NULL);
}

/*
 * Checks that the test's key file contains "key" and has mode 0640. `encrypted` says whether the
 * file should be encrypted.
 */
static void expect_key(bool encrypted)
{
	sw_autofree char *key = NULL, *key_read_without_secret = NULL;
	struct stat st;
	size_t n;

	assert_int_equal(keyfile_read("file", &key, &n, NULL), 0);
	assert_true(n == 3 && sw_streq(key, "key"));
	assert_int_equal(keyfile_read_with_secret(NULL, "file", &key_read_without_secret, &n, NULL),
			 encrypted ? SW_EAUTH : 0);
	assert_true(stat("file", &st) == 0 && (st.st_mode & 0777) == 0640);
}

/* The ciphertexts in the next two tests were produced by an independent implementation. */
static void the_format_of_key_files_is_stable(void **state)
{
	char contents[HEADER_SIZE + 3 + PASSPHRASE_TAG_SIZE] = "SWLOCK1\n" SALT;
	sw_autofree char *key = NULL;

	(void)state;
	assert_true(sw_unhex("32a5580b5f2c4c3a343f18ec7b610ae4ee9fd3", 3 + PASSPHRASE_TAG_SIZE,
			     contents + HEADER_SIZE));
	assert_int_equal(keyfile_decode(SECRET, contents, HEADER_SIZE + PASSPHRASE_TAG_SIZE - 1,
					&key, NULL, NULL),
			 SW_ECORRUPT);
	assert_int_equal(keyfile_decode(SECRET, contents, HEADER_SIZE + PASSPHRASE_TAG_SIZE, &key,
					NULL, NULL),
			 SW_EAUTH);
	assert_int_equal(keyfile_decode(SECRET "2", contents, sizeof contents, &key, NULL, NULL),
			 SW_EAUTH);
	assert_int_equal(keyfile_decode(SECRET, contents, sizeof contents, &key, NULL, NULL), 0);
	assert_string_equal(key, "key");
}

static void the_key_derived_from_a_passphrase_is_stable(void **state)
{
	enum { CHUNK_INDEX = 258 };
	uint8_t ciphertext[3 + PASSPHRASE_TAG_SIZE], plaintext[3];
	struct passphrase_key *key;

	(void)state;
	assert_true(
		sw_unhex("c1bc3f1dce8241c2de9986d419de878c5f8783", sizeof ciphertext, ciphertext));
	assert_int_equal(passphrase_key_new("a long passphrase", SALT, 16, &key, NULL), 0);
	assert_true(passphrase_decrypt(key, CHUNK_INDEX, /* is_last */ false, ciphertext, 3,
				       plaintext));
	ciphertext[sizeof ciphertext - 1] ^= 1;
	assert_false(passphrase_decrypt(key, CHUNK_INDEX, /* is_last */ false, ciphertext, 3,
					plaintext));
	passphrase_key_free(key);
}

static void secrets_and_salts_are_never_reused(void **state)
{
	sw_autofree char *secret = keyfile_new_secret(), *other_secret = keyfile_new_secret(),
			 *first_contents = NULL, *second_contents = NULL;

	(void)state;
	assert_int_equal(strlen(secret), 52);
	assert_string_not_equal(secret + 40, other_secret + 40); /* even the tail is random */
	for (int i = 0; i < 2; i++) {
		assert_int_equal(keyfile_write_with_secret(secret, "file", "key", 3, 0600, NULL),
				 0);
		assert_int_equal(sw_read_file("file", 100,
					      i == 0 ? &first_contents : &second_contents, NULL,
					      NULL),
				 0);
	}
	assert_memory_not_equal(first_contents, second_contents, HEADER_SIZE);
}

static void encrypting_wipes_the_plaintext_and_decrypting_restores_it(void **state)
{
	sw_autoclose int plaintext_fd = -1;
	char bytes[3];

	(void)state;
	assert_int_equal(keyfile_write("file", "key", 3, 0640, NULL), 0);
	expect_key(false);
	plaintext_fd = open("file", O_RDONLY);
	assert_int_equal(sw_write_file_nosync("disk-key", SECRET, strlen(SECRET), 0600, NULL), 0);
	for (int i = 0; i < 2; i++) { /* the second call changes nothing */
		assert_int_equal(keyfile_encrypt("file", 0640, NULL), 0);
		expect_key(true);
	}
	assert_int_equal(read(plaintext_fd, bytes, 3), 3);
	assert_memory_equal(bytes, "\0\0\0", 3);
	assert_int_equal(keyfile_write("file", "key", 3, 0640, NULL), 0);
	assert_int_equal(mkdir("file.tmp", 0700), 0); /* makes writing fail */
	assert_int_not_equal(keyfile_disable_encryption("file", 0640, NULL), 0);
	assert_int_not_equal(keyfile_write("file", "new", 3, 0640, NULL), 0);
	expect_key(true);
	assert_int_equal(rmdir("file.tmp"), 0);
	for (int i = 0; i < 2; i++) { /* the second call changes nothing */
		assert_int_equal(keyfile_disable_encryption("file", 0640, NULL), 0);
		expect_key(false);
		assert_false(sw_path_exists("disk-key"));
	}
}

static void the_error_for_a_truncated_file_includes_its_name(void **state)
{
	sw_autofree char *key = NULL;
	struct sw_error err;

	(void)state;
	assert_int_equal(sw_write_file_nosync("file", "SWLOCK1\n", 8, 0600, NULL), 0);
	assert_int_equal(keyfile_read_with_secret(SECRET, "file", &key, NULL, &err), SW_ECORRUPT);
	assert_string_equal(err.msg, "file: the file is truncated");
	/* An incomplete magic number does not mark a file as encrypted. */
	assert_int_equal(keyfile_decode(SECRET, "SWLOCK1\n", 7, &key, NULL, NULL), 0);
	assert_string_equal(key, "SWLOCK1");
}

static void a_file_with_a_second_hard_link_is_not_wiped(void **state)
{
	(void)state;
	assert_int_equal(keyfile_write("file", "key", 3, 0640, NULL) ?: link("file", "other"), 0);
	assert_int_equal(keyfile_write_with_secret(SECRET, "other", "new", 3, 0640, NULL), 0);
	expect_key(false);
}

static void nothing_is_written_if_the_disk_key_is_unreadable(void **state)
{
	(void)state;
	assert_int_equal(mkdir("disk-key", 0700), 0);
	assert_int_not_equal(keyfile_write("file", "key", 3, 0640, NULL), 0);
	assert_false(sw_path_exists("file"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(the_format_of_key_files_is_stable, setup, teardown),
		cmocka_unit_test_setup_teardown(the_key_derived_from_a_passphrase_is_stable, setup,
						teardown),
		cmocka_unit_test_setup_teardown(secrets_and_salts_are_never_reused, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			encrypting_wipes_the_plaintext_and_decrypting_restores_it, setup, teardown),
		cmocka_unit_test_setup_teardown(the_error_for_a_truncated_file_includes_its_name,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_file_with_a_second_hard_link_is_not_wiped, setup,
						teardown),
		cmocka_unit_test_setup_teardown(nothing_is_written_if_the_disk_key_is_unreadable,
						setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
