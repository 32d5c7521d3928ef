/* Streaming gzip compression, using Intel's ISA-L library. */
#include "runtime/image/deflate.h"

#include "base/mem.h"

#include <isa-l/igzip_lib.h>

enum { OUT_BUF_SIZE = 256 << 10, COMPRESSION_LEVEL = 1 };

struct img_deflate {
	struct isal_zstream stream;
	img_sink sink;
	void *ctx;
	uint8_t level_buf[ISAL_DEF_LVL1_DEFAULT];
	uint8_t out[OUT_BUF_SIZE];
};

struct img_deflate *img_deflate_new(img_sink sink, void *ctx)
{
	struct img_deflate *z = sw_new(struct img_deflate);

	isal_deflate_init(&z->stream);
	z->stream.gzip_flag = IGZIP_GZIP;
	z->stream.level = COMPRESSION_LEVEL;
	z->stream.level_buf = z->level_buf;
	z->stream.level_buf_size = sizeof z->level_buf;
	z->sink = sink;
	z->ctx = ctx;
	return z;
}

void img_deflate_free(struct img_deflate *z)
{
	free(z);
}

static int run_deflate(struct img_deflate *z, const void *p, size_t n, bool finish,
		       struct sw_error *err)
{
	z->stream.next_in = (uint8_t *)p;
	z->stream.avail_in = (uint32_t)n;
	z->stream.end_of_stream = finish;
	do {
		int rc;

		z->stream.next_out = z->out;
		z->stream.avail_out = OUT_BUF_SIZE;
		rc = isal_deflate(&z->stream);
		if (rc != COMP_OK)
			return sw_fail(err, SW_EINTERNAL, "gzip compression failed (error %d)", rc);
		rc = z->stream.avail_out < OUT_BUF_SIZE
			     ? z->sink(z->ctx, z->out, OUT_BUF_SIZE - z->stream.avail_out, err)
			     : 0;
		if (rc < 0)
			return rc;
	} while (z->stream.avail_in > 0 || z->stream.avail_out == 0 ||
		 (finish && z->stream.internal_state.state != ZSTATE_END));
	return 0;
}

int img_deflate_add(struct img_deflate *z, const void *p, size_t n, struct sw_error *err)
{
	const char *cursor = p;

	while (n > 0) {
		size_t chunk_len = n < 1u << 30 ? n : 1u << 30; /* ISA-L uses 32-bit lengths */
		int rc = run_deflate(z, cursor, chunk_len, /* finish */ false, err);

		if (rc < 0)
			return rc;
		cursor += chunk_len;
		n -= chunk_len;
	}
	return 0;
}

int img_deflate_end(struct img_deflate *z, struct sw_error *err)
{
	return run_deflate(z, NULL, 0, /* finish */ true, err);
}
