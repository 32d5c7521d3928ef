// links: image
// seeds: samples delta_records
// mutations: 2000
/*
 * Fuzzes the decoder of deltas. The input is a delta's records, which are compressed here. The
 * decoder must never yield the content of a file that is outside its base.
 */
#include "base/assert.h"
#include "base/fs.h"
#include "base/mem.h"
#include "runtime/image/delta.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <zstd.h>

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

static char dir[] = "/tmp/fuzz-delta-XXXXXX", base_dir[64];

static void remove_files(void)
{
	struct sw_error err;

	SW_ASSERT(sw_remove_tree(dir, &err) == 0);
}

static void create_files(void)
{
	struct sw_error err;

	SW_ASSERT(mkdtemp(dir) != NULL && atexit(remove_files) == 0);
	sw_autofree char *inside = sw_asprintf("%s/base/file", dir);
	sw_autofree char *link = sw_asprintf("%s/base/link", dir);
	sw_autofree char *outside = sw_asprintf("%s/outside", dir);

	snprintf(base_dir, sizeof base_dir, "%s/base", dir);
	SW_ASSERT(mkdir(base_dir, 0700) == 0 && symlink(outside, link) == 0);
	SW_ASSERT(sw_write_file_nosync(inside, "inside", 6, 0600, &err) == 0);
	SW_ASSERT(sw_write_file_nosync(outside, "######", 6, 0600, &err) == 0);
}

static int check_output(void *ctx, const void *p, size_t n, struct sw_error *err)
{
	const bool *input_has_mark = ctx;

	(void)err;
	SW_ASSERT(*input_has_mark || memchr(p, '#', n) == NULL);
	return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	const struct img_delta_bases bases = {.n = 2, .dirs = {base_dir}};
	sw_autofree char *delta = sw_alloc(ZSTD_compressBound(n));
	bool input_has_mark = n > 0 && memchr(p, '#', n) != NULL;
	ZSTD_CCtx *zstd = ZSTD_createCCtx();
	struct img_delta_decoder *d;
	struct sw_error err;
	size_t len, step = 1 + n % 50;
	int rc = 0;

	if (*base_dir == 0)
		create_files();
	ZSTD_CCtx_setParameter(zstd, ZSTD_c_contentSizeFlag, 0);
	len = ZSTD_compress2(zstd, delta, ZSTD_compressBound(n), p, n);
	SW_ASSERT(!ZSTD_isError(len));
	ZSTD_freeCCtx(zstd);
	d = img_delta_decoder_new(&bases, check_output, &input_has_mark);
	for (size_t at = 0; rc == 0 && at < len; at += step)
		rc = img_delta_decoder_feed(d, delta + at, len - at < step ? len - at : step, &err);
	if (rc == 0)
		rc = img_delta_decoder_end(d, &err);
	SW_ASSERT(rc == 0 || rc == SW_ECORRUPT);
	img_delta_decoder_free(d);
	return 0;
}
