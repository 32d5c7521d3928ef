// links: image
/* Our tar writer, read back by libarchive. */
#include "base/buf.h"
#include "base/mem.h"
#include "runtime/image/tar.h"

#include <archive.h>
#include <archive_entry.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static int buf_sink(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	(void)err;
	return sw_buf_add(ctx, p, n) ? 0 : SW_ETOOBIG;
}

static void assert_round_trips(const struct img_tar_entry *e)
{
	sw_auto(sw_buf) struct sw_buf bytes = SW_BUF_INIT(1 << 16);
	struct img_tar t = {.sink = buf_sink, .ctx = &bytes};
	struct archive *reader = archive_read_new();
	struct archive_entry *read_back;

	assert_int_equal(img_tar_entry(&t, e, NULL), 0);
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

static void values_at_and_beyond_the_ustar_limits_survive_a_round_trip(void **state)
{
	(void)state;
	for (unsigned beyond = 0; beyond <= 1; beyond++) {
		sw_autofree char *name = sw_asprintf("%0*d", 100 + (int)beyond, 1);

		assert_round_trips(
			&(struct img_tar_entry){.type = '2', .path = name, .target = name});
		assert_round_trips(&(struct img_tar_entry){.type = '0',
							   .path = "a",
							   .size = 077777777777ULL + beyond,
							   .uid = 07777777 + beyond,
							   .gid = 07777777 + beyond});
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(values_at_and_beyond_the_ustar_limits_survive_a_round_trip),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
