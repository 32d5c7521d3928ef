// links: image
/*
 * Tests our tar writer, partly by reading its output back with libarchive. The entry types used
 * here are '0' (file), '2' (symbolic link) and '5' (directory).
 */
#include "base/buf.h"
#include "base/mem.h"
#include "runtime/image/tar.h"

#include <archive.h>
#include <archive_entry.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

static int buf_sink(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	(void)err;
	return sw_buf_add(ctx, p, n) ? 0 : SW_ETOOBIG;
}

/* Checks that libarchive reads the entry back unchanged. */
static void assert_round_trips(const struct img_tar_entry *e)
{
	sw_auto(sw_buf) struct sw_buf bytes = SW_BUF_INIT(1 << 16);
	struct img_tar_writer writer = {.sink = buf_sink, .ctx = &bytes};
	struct archive *reader = archive_read_new();
	struct archive_entry *read_back;

	assert_int_equal(img_tar_begin_entry(&writer, e, NULL), 0);
	archive_read_support_format_tar(reader);
	assert_int_equal(archive_read_open_memory(reader, bytes.data, bytes.len), ARCHIVE_OK);
	assert_int_equal(archive_read_next_header(reader, &read_back), ARCHIVE_OK);
	assert_string_equal(archive_entry_pathname(read_back), e->path);
	assert_string_equal(archive_entry_symlink(read_back) ?: "", e->target ?: "");
	assert_int_equal(archive_entry_size(read_back), e->size);
	assert_int_equal(archive_entry_uid(read_back), e->uid);
	assert_int_equal(archive_entry_gid(read_back), e->gid);
	archive_read_free(reader);
}

/* The digest of a layer depends on all its bytes, even those that tar readers ignore. */
static void headers_are_written_in_one_canonical_form(void **state)
{
	/* Offsets of the fields in a tar header. */
	enum {
		MODE_OFFSET = 100,
		UID_OFFSET = 108,
		GID_OFFSET = 116,
		SIZE_OFFSET = 124,
		MTIME_OFFSET = 136,
		CHECKSUM_END_OFFSET = 154
	};
	static char max_length_name[101];
	static const struct {
		struct img_tar_entry entry;
		const char *pax_header; /* the extended header, if one is needed */
		size_t offset;          /* the offset of the header field to check */
		const char *expected;
	} rows[] = {
		{{.type = '5', .path = "d"}, NULL, 0, "d/"},
		{{.type = '5', .path = "d", .size = 9}, NULL, SIZE_OFFSET, "00000000000"},
		{{.type = '0', .path = "a", .mtime = -1}, NULL, MTIME_OFFSET, "00000000000"},
		{{.type = '0', .path = "a"}, NULL, CHECKSUM_END_OFFSET, ""},
		{{.type = '2', .path = max_length_name, .target = max_length_name},
		 NULL,
		 MODE_OFFSET,
		 "0000000"},
		{{.type = '0', .path = "a", .uid = 07777777}, NULL, UID_OFFSET, "7777777"},
		{{.type = '0', .path = "a", .gid = 07777777}, NULL, GID_OFFSET, "7777777"},
		{{.type = '0', .path = "a", .size = 077777777777},
		 NULL,
		 SIZE_OFFSET,
		 "77777777777"},
		{{.type = '0', .path = "a", .uid = 3000000},
		 "15 uid=3000000\n",
		 UID_OFFSET,
		 "0000000"},
		{{.type = '0', .path = "a", .gid = 3000000},
		 "15 gid=3000000\n",
		 GID_OFFSET,
		 "0000000"},
		{{.type = '0', .path = "a", .size = 9000000000},
		 "19 size=9000000000\n",
		 SIZE_OFFSET,
		 "00000000000"},
		{{.type = '0', .path = "\200"}, "9 path=\200\n", 0, "\200"},
		{{.type = '2', .path = "a", .target = "\200"}, "14 linkpath=\200\n", 0, "a"},
	};

	(void)state;
	memset(max_length_name, 'n', sizeof max_length_name - 1);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_auto(sw_buf) struct sw_buf bytes = SW_BUF_INIT(1 << 16);
		struct img_tar_writer writer = {.sink = buf_sink, .ctx = &bytes};
		const char *out;

		assert_int_equal(img_tar_begin_entry(&writer, &rows[i].entry, NULL), 0);
		assert_int_equal(writer.bytes_left,
				 rows[i].entry.type == '0' ? rows[i].entry.size : 0);
		assert_int_equal(bytes.len, rows[i].pax_header != NULL ? 3 * 512 : 512);
		out = sw_buf_str(&bytes);
		assert_string_equal(out + bytes.len - 512 + rows[i].offset, rows[i].expected);
		if (rows[i].pax_header == NULL)
			continue;
		assert_string_equal(out, "PaxHeaders.0");
		assert_string_equal(out + MODE_OFFSET, "0000644");
		assert_string_equal(out + 512, rows[i].pax_header);
	}
}

static void excess_data_and_oversized_attributes_are_refused(void **state)
{
	sw_auto(sw_buf) struct sw_buf bytes = SW_BUF_INIT(4 << 20);
	sw_autofree char *value = sw_alloc(2 << 20);
	struct img_tar_writer writer = {.sink = buf_sink, .ctx = &bytes};
	struct img_tar_entry e = {.type = '0', .path = "a", .size = 2};

	(void)state;
	assert_int_equal(img_tar_begin_entry(&writer, &e, NULL), 0);
	assert_int_equal(img_tar_write_data(&writer, "abc", 3, NULL), SW_ECORRUPT);
	e.xattrs = &(struct img_tar_xattr){"user.large", value, 2 << 20};
	e.n_xattrs = 1;
	assert_int_equal(img_tar_begin_entry(&writer, &e, NULL), SW_ETOOBIG);
	assert_int_equal(bytes.len, 512);
}

static void values_at_and_beyond_the_ustar_limits_survive_a_round_trip(void **state)
{
	(void)state;
	for (unsigned over_limit = 0; over_limit <= 1; over_limit++) {
		sw_autofree char *name = sw_asprintf("%0*d", 100 + (int)over_limit, 1);

		assert_round_trips(
			&(struct img_tar_entry){.type = '2', .path = name, .target = name});
		assert_round_trips(&(struct img_tar_entry){.type = '0',
							   .path = "a",
							   .size = 077777777777ULL + over_limit,
							   .uid = 07777777 + over_limit,
							   .gid = 07777777 + over_limit});
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(headers_are_written_in_one_canonical_form),
		cmocka_unit_test(excess_data_and_oversized_attributes_are_refused),
		cmocka_unit_test(values_at_and_beyond_the_ustar_limits_survive_a_round_trip),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
