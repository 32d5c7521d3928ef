// links: cli
// with: lib/fast_scrypt.c
/*
 * Tests how backups are written and read. A file is refused if it is damaged, truncated or not a
 * backup, or if the passphrase is wrong. A backup starts with an unencrypted header. The content
 * follows in encrypted chunks of 1 MiB: first a length-prefixed bootstrap message, then the
 * cluster's state. These tests use an arbitrary 4-byte string as the bootstrap message.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "cli/backup/backup_file.h"
#include "proto/msg.h"
#include "proto/pki/passphrase.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

enum { STATE_SIZE = 3 << 20 }; /* large enough for several chunks */

static char path[64];

static int setup(void **state)
{
	Pb__BackupHeader header = PB__BACKUP_HEADER__INIT;
	struct sw_buf content = SW_BUF_INIT(STATE_SIZE + 100);
	int rc;

	(void)state;
	snprintf(path, sizeof path, "/tmp/sw-backup-%d", (int)getpid());
	header.cluster_id = 42;
	header.version = "1.0";
	backup_append_length_prefixed(&content, "head", 4);
	for (size_t i = 0; i < STATE_SIZE; i++)
		sw_buf_add_char(&content, (char)(i / 1000));
	rc = backup_write(path, "right", &header, &content, NULL);
	sw_buf_fini(&content);
	return rc;
}

static int teardown(void **state)
{
	(void)state;
	return unlink(path);
}

static void a_backup_can_be_read_back(void **state)
{
	struct backup backup;

	(void)state;
	assert_int_equal(backup_read(path, "right", &backup, NULL), 0);
	assert_int_equal(backup.header->cluster_id, 42);
	assert_int_equal(backup.bootstrap.len, 4);
	assert_memory_equal(backup.bootstrap.data, "head", 4);
	assert_int_equal(backup.state.len, STATE_SIZE);
	assert_int_equal(backup.state.data[STATE_SIZE - 1], (uint8_t)((STATE_SIZE - 1) / 1000));
	backup_fini(&backup);
}

static void expect_refused(const char *passphrase, int code, const char *message_part)
{
	struct sw_error err = {0};
	struct backup b;

	assert_int_equal(backup_read(path, passphrase, &b, &err), code);
	if (strstr(err.msg, message_part) == NULL)
		fail_msg("\"%s\" does not contain \"%s\"", err.msg, message_part);
}

static void a_wrong_passphrase_is_refused(void **state)
{
	(void)state;
	expect_refused("wrong", SW_EAUTH, "passphrase is wrong");
}

/* Writes the first n bytes of `intact`. If `flip_offset` < n, flips a bit at that offset. */
static void write_damaged(const char *intact, size_t n, size_t flip_offset)
{
	char *p = sw_memdup(intact, n);

	if (flip_offset < n)
		p[flip_offset] ^= 1;
	assert_int_equal(sw_write_file_nosync(path, p, n, 0600, NULL), 0);
	free(p);
}

static void damage_is_detected(void **state)
{
	char *intact;
	size_t n;

	(void)state;
	assert_int_equal(sw_read_file(path, STATE_SIZE * 2, &intact, &n, NULL), 0);
	write_damaged(intact, n, 0);
	expect_refused("right", SW_EINVAL, "not a backup");
	write_damaged(intact, n, 20); /* in the header, from which the key is derived */
	expect_refused("right", SW_EAUTH, "damaged");
	write_damaged(intact, n, n / 2);
	expect_refused("right", SW_ECORRUPT, "after 1 MiB");
	write_damaged(intact, n, n - 1);
	expect_refused("right", SW_ECORRUPT, "after 3 MiB");
	write_damaged(intact, n - 1, n);
	expect_refused("right", SW_ECORRUPT, "truncated");
	/*
	 * Remove the whole final chunk. The remaining chunks are intact, but none of them is marked
	 * as the last.
	 *
	 * The content is 3 MiB of state plus 8 bytes for the length-prefixed bootstrap message.
	 * Three full chunks hold all but the last 8 bytes, so the final chunk consists of a 4-byte
	 * length, those 8 bytes and a tag.
	 */
	write_damaged(intact, n - (4 + 8 + PASSPHRASE_TAG_SIZE), n);
	expect_refused("right", SW_ECORRUPT, "truncated after 2 MiB");
	free(intact);
}

/* Both the content and the position of a chunk are authenticated. */
static void chunks_cannot_be_swapped(void **state)
{
	struct passphrase_key *k;
	uint8_t encrypted[8 + PASSPHRASE_TAG_SIZE], decrypted[8];

	(void)state;
	assert_int_equal(passphrase_key_new("p", "salt", 4, &k, NULL), 0);
	passphrase_encrypt(k, 7, false, (const uint8_t *)"12345678", 8, encrypted);
	assert_true(passphrase_decrypt(k, 7, false, encrypted, 8, decrypted));
	assert_memory_equal(decrypted, "12345678", 8);
	assert_false(passphrase_decrypt(k, 7, true, encrypted, 8, decrypted));
	assert_false(passphrase_decrypt(k, 8, false, encrypted, 8, decrypted));
	for (size_t i = 0; i < 8 * sizeof encrypted; i++) {
		encrypted[i / 8] ^= (uint8_t)(1 << i % 8);
		assert_false(passphrase_decrypt(k, 7, false, encrypted, 8, decrypted));
		encrypted[i / 8] ^= (uint8_t)(1 << i % 8);
	}
	passphrase_key_free(k);
}

static void the_description_of_a_backup_counts_the_objects_of_each_kind(void **state)
{
	sw_auto(sw_buf) struct sw_buf snapshot = SW_BUF_INIT(10000);
	Pb__BackupHeader header = PB__BACKUP_HEADER__INIT;
	sw_autofree char *text = NULL;

	(void)state;
	/* Build a snapshot of the store: a header followed by rows. */
	backup_append_length_prefixed(&snapshot, "header", 6);
	backup_append_length_prefixed(&snapshot, "\xff", 1); /* a row that can't be decoded */
	/* The kind with enum value N gets N rows, so that all counts differ. */
	for (int kind = 1; kind <= PB__KIND__KIND_EVENT; kind++) {
		Pb__Row row = PB__ROW__INIT;
		uint8_t packed[32];

		row.kind = (Pb__Kind)kind;
		for (int i = 0; i < kind; i++)
			backup_append_length_prefixed(&snapshot, packed,
						      protobuf_c_message_pack(&row.base, packed));
	}
	text = backup_describe(&(struct backup){.header = &header,
						.state = {snapshot.len, (uint8_t *)snapshot.data}});
	assert_string_equal(strrchr(text, ':'),
			    ": 2 nodes, 3 stacks, 4 services, 8 secrets, 9 configs, 10 volumes");
}

static void an_incomplete_bootstrap_message_is_refused(void **state)
{
	sw_auto(sw_buf) struct sw_buf content = SW_BUF_INIT(100);
	Pb__BackupHeader header = PB__BACKUP_HEADER__INIT;

	(void)state;
	snprintf(path, sizeof path, "/tmp/sw-backup-%d", (int)getpid());
	backup_append_length_prefixed(&content, "head", 4);
	content.len--;
	assert_int_equal(backup_write(path, "right", &header, &content, NULL), 0);
	expect_refused("right", SW_ECORRUPT, "contents are incomplete");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_backup_can_be_read_back, setup, teardown),
		cmocka_unit_test_setup_teardown(a_wrong_passphrase_is_refused, setup, teardown),
		cmocka_unit_test_setup_teardown(damage_is_detected, setup, teardown),
		cmocka_unit_test(chunks_cannot_be_swapped),
		cmocka_unit_test(the_description_of_a_backup_counts_the_objects_of_each_kind),
		cmocka_unit_test_teardown(an_incomplete_bootstrap_message_is_refused, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
