// links: image
/* An archive is reproduced byte for byte from its unpacked files, in every tar format. */
#include "base/buf.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/image/split.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

static int buf_sink(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	(void)err;
	return sw_buf_add(ctx, p, n) ? 0 : SW_ETOOBIG;
}

static void a_split_archive_is_reassembled_exactly(void **state)
{
	static const char *const commands[] = {
		"tar cf tar -C files -H gnu .",
		"tar cf tar -C files -H ustar .",
		"tar cf tar -C files -H pax .",
		"tar cf tar -C files -H v7 a",
		/* The headers fill more than one record, and the set of names has to grow. */
		"cd files && touch $(seq 600) && tar cf ../tar a $(seq 600)",
		"tar cf tar -C files a && truncate -s 1100 tar", /* the archive ends in mid-block */
		/* Only the extended header has the size, as for a file of 8 GiB. */
		("tar cf tar -C files -H pax --pax-option=size:=4 a && "
		 "printf 00000000000 | dd of=tar bs=1 seek=1148 conv=notrunc status=none"),
		/* The size is in base 256. */
		("tar cf tar -C files a && printf '\\200\\0\\0\\0\\0\\0\\0\\0\\0\\0\\0\\4' | "
		 "dd of=tar bs=1 seek=124 conv=notrunc status=none"),
	};
	char dir[] = "/tmp/test_split.XXXXXX";

	(void)state;
	assert_int_equal(chdir(mkdtemp(dir)), 0);
	assert_int_equal(system("long=$(printf %090d 1) && mkdir -p files/$long && seq 999 "
				">files/$long/$long"),
			 0);
	for (size_t i = 0; i < SW_COUNT(commands); i++) {
		sw_auto(sw_buf) struct sw_buf joined = SW_BUF_INIT(1 << 20);
		sw_autofree char *tar = NULL;
		struct img_split *s;
		struct sw_error err;
		size_t n;

		assert_int_equal(system("rm -f split; echo one >files/a") ?: system(commands[i]),
				 0);
		assert_int_equal(sw_read_file("tar", joined.max, &tar, &n, &err), 0);
		assert_int_equal(img_split_new("split", &s, &err), 0);
		for (size_t offset = 0; offset < n; offset += 100)
			img_split_add(s, tar + offset, n - offset < 100 ? n - offset : 100);
		assert_int_equal(img_split_end(s, &err), 0);
		assert_int_equal(img_split_join("split", "files", buf_sink, &joined, &err), 0);
		assert_int_equal(joined.len, n);
		assert_memory_equal(joined.data, tar, n);
		assert_int_equal(truncate("files/a", 1), 0);
		assert_int_not_equal(img_split_join("split", "files", buf_sink, &joined, &err), 0);
	}
	assert_int_equal(chdir("/") ?: sw_remove_tree(dir, NULL), 0);
}

static void incompressible_headers_are_kept_in_full(void **state)
{
	enum { NOISE_SIZE = 100000 };
	sw_auto(sw_buf) struct sw_buf tar = SW_BUF_INIT(1 << 20), joined = SW_BUF_INIT(1 << 20);
	char dir[] = "/tmp/test_split.XXXXXX", header[512] = {[156] = 'g'};
	struct img_split *s;
	struct sw_error err;
	unsigned seed = 1;

	(void)state;
	assert_int_equal(chdir(mkdtemp(dir)), 0);
	snprintf(header + 124, 12, "%011o", NOISE_SIZE);
	sw_buf_add(&tar, header, sizeof header);
	for (int i = 0; i < NOISE_SIZE; i++)
		sw_buf_addc(&tar, (char)(rand_r(&seed) >> 8));
	assert_int_equal(img_split_new("split", &s, &err), 0);
	img_split_add(s, tar.data, tar.len);
	assert_int_equal(img_split_end(s, &err), 0);
	assert_int_equal(img_split_join("split", ".", buf_sink, &joined, &err), 0);
	assert_int_equal(joined.len, tar.len);
	assert_memory_equal(joined.data, tar.data, tar.len);
	assert_int_equal(chdir("/") ?: sw_remove_tree(dir, NULL), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_split_archive_is_reassembled_exactly),
		cmocka_unit_test(incompressible_headers_are_kept_in_full),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
