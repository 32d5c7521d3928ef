// links: image
/*
 * Tests that image layers are compressed and decompressed correctly, no matter how the input is
 * split into chunks.
 */
#include "base/buf.h"
#include "runtime/image/deflate.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <zstd.h>

#include <cmocka.h>

enum {
	BUFFER_SIZE = 256 << 10, /* the size of the output buffers in the code under test */
	ORIGINAL_SIZE = 3 * BUFFER_SIZE,
};

static char original[ORIGINAL_SIZE];

/* Fills `original` with pseudo-random 6-bit values, so that it compresses a little. */
static int setup(void **state)
{
	uint32_t x = 1;

	(void)state;
	for (size_t i = 0; i < ORIGINAL_SIZE; i++)
		original[i] = (char)((x = x * 1664525u + 1013904223u) >> 26);
	return 0;
}

static int append_to_buf(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	(void)err;
	return sw_buf_add(ctx, p, n) ? 0 : SW_ETOOBIG;
}

/* Compresses the range [from, to) of `original`, and appends the result to `b`. */
static void append_gzip(struct sw_buf *b, size_t from, size_t to)
{
	struct img_deflate *z = img_deflate_new(append_to_buf, b);

	assert_int_equal(img_deflate_add(z, original + from, to - from, NULL), 0);
	assert_int_equal(img_deflate_end(z, NULL), 0);
	img_deflate_free(z);
}

static void append_zstd(struct sw_buf *b, size_t from, size_t to)
{
	b->len += ZSTD_compress(sw_buf_reserve(b, ORIGINAL_SIZE), ORIGINAL_SIZE, original + from,
				to - from, 1);
}

static void (*const compressors[])(struct sw_buf *, size_t, size_t) = {append_gzip, append_zstd};

/*
 * Decompresses `b` in chunks. Returns SW_ETOOBIG if the output is longer than `expected_size`. On
 * success, the output must equal the first `expected_size` bytes of `original`.
 */
static int decompress(const struct sw_buf *b, size_t chunk_size, size_t expected_size)
{
	sw_auto(sw_buf) struct sw_buf out = SW_BUF_INIT(expected_size);
	struct img_inflate *z = img_inflate_new(append_to_buf, &out);
	int rc = 0;

	for (size_t offset = 0; rc == 0 && offset < b->len; offset += chunk_size)
		rc = img_inflate_feed(z, b->data + offset,
				      b->len - offset < chunk_size ? b->len - offset : chunk_size,
				      NULL);
	rc = rc ?: img_inflate_end(z, NULL);
	img_inflate_free(z);
	assert_true(rc != 0 ||
		    (out.len == expected_size && memcmp(out.data, original, expected_size) == 0));
	return rc;
}

static void concatenated_streams_are_read_and_damage_is_reported(void **state)
{
	(void)state;
	for (size_t i = 0; i < SW_COUNT(compressors); i++) {
		sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(2 * ORIGINAL_SIZE);
		size_t second_stream_offset;

		compressors[i](&b, 0, 1000);
		assert_int_equal(decompress(&b, 1, 1000), 0);
		assert_int_equal(decompress(&b, 1, 999), SW_ETOOBIG);
		second_stream_offset = b.len;
		compressors[i](&b, 1000, ORIGINAL_SIZE);
		assert_int_equal(decompress(&b, ORIGINAL_SIZE, ORIGINAL_SIZE), 0);
		b.len--;
		assert_int_equal(decompress(&b, ORIGINAL_SIZE, ORIGINAL_SIZE), SW_ECORRUPT);
		b.len++;
		b.data[second_stream_offset] ^= 1;
		assert_int_equal(decompress(&b, ORIGINAL_SIZE, ORIGINAL_SIZE), SW_ECORRUPT);
	}
}

static void a_gzip_stream_may_be_padded_but_its_checksum_must_match(void **state)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(ORIGINAL_SIZE);

	(void)state;
	append_gzip(&b, 0, 1000);
	sw_buf_add(&b, (char[20]){0}, 20);
	assert_int_equal(decompress(&b, ORIGINAL_SIZE, 1000), 0);
	b.data[b.len - 28] ^= 1; /* the checksum, which starts 8 bytes before the padding */
	assert_int_equal(decompress(&b, ORIGINAL_SIZE, 1000), SW_ECORRUPT);
}

static void very_short_input_is_passed_through_unless_it_begins_like_gzip(void **state)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(ORIGINAL_SIZE);

	(void)state;
	sw_buf_add(&b, original, 3);
	assert_int_equal(decompress(&b, 1, 3), 0);
	assert_int_equal(decompress(&b, 1, 2), SW_ETOOBIG);
	sw_buf_reset(&b);
	sw_buf_add_str(&b, "\x1f\x8b");
	assert_int_equal(decompress(&b, 1, 2), SW_ECORRUPT);
}

static void a_stream_may_fill_the_output_buffer_exactly(void **state)
{
	(void)state;
	for (size_t i = 0; i < SW_COUNT(compressors); i++) {
		sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(2 * ORIGINAL_SIZE);

		compressors[i](&b, 0, BUFFER_SIZE);
		assert_int_equal(decompress(&b, ORIGINAL_SIZE, BUFFER_SIZE), 0);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(concatenated_streams_are_read_and_damage_is_reported),
		cmocka_unit_test(a_gzip_stream_may_be_padded_but_its_checksum_must_match),
		cmocka_unit_test(very_short_input_is_passed_through_unless_it_begins_like_gzip),
		cmocka_unit_test(a_stream_may_fill_the_output_buffer_exactly),
	};

	return cmocka_run_group_tests(tests, setup, NULL);
}
