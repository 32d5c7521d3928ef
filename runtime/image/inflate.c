/*
 * Streaming decompression of gzip (using Intel's ISA-L library) and zstd. Data in any other format
 * is passed through unchanged. A gzip stream consists of one or more "members", and a zstd stream
 * consists of one or more "frames".
 */
#include "runtime/image/inflate.h"

#include "base/mem.h"

#include <isa-l/igzip_lib.h>
#include <string.h>
#include <zstd.h>

enum { OUT_BUF_SIZE = 256 << 10, MAGIC_LEN = 4, ZSTD_WINDOW_LOG_MAX = 27 };

enum format { FORMAT_UNKNOWN, FORMAT_PLAIN, FORMAT_GZIP, FORMAT_ZSTD };

struct img_inflate {
	enum format format;
	img_sink sink;
	void *ctx;
	unsigned char magic[MAGIC_LEN]; /* the first bytes of the stream */
	size_t magic_len;
	bool in_frame;            /* inside a gzip member or zstd frame */
	bool has_seen_member_end; /* a gzip member has ended; zero padding may follow */
	struct inflate_state gzip;
	ZSTD_DStream *zstd;
	unsigned char out[OUT_BUF_SIZE];
};

struct img_inflate *img_inflate_new(img_sink sink, void *ctx)
{
	struct img_inflate *z = sw_new(struct img_inflate);

	z->sink = sink;
	z->ctx = ctx;
	return z;
}

void img_inflate_free(struct img_inflate *z)
{
	if (z == NULL)
		return;
	ZSTD_freeDStream(z->zstd);
	free(z);
}

void img_inflate_disable(struct img_inflate *z)
{
	z->format = FORMAT_PLAIN;
}

static void begin_gzip_member(struct img_inflate *z)
{
	isal_inflate_init(&z->gzip);
	z->gzip.crc_flag = ISAL_GZIP;
	z->in_frame = true;
}

static int decompress_gzip(struct img_inflate *z, const unsigned char *p, size_t n,
			   struct sw_error *err)
{
	while (n > 0) {
		int rc;

		if (!z->in_frame) {
			/*
			 * Skip the zero padding that may follow a member. A new member never starts
			 * with a zero byte.
			 */
			if (z->has_seen_member_end && *p == 0) {
				p++, n--;
				continue;
			}
			begin_gzip_member(z);
		}
		z->gzip.next_in = (uint8_t *)p;
		z->gzip.avail_in = (uint32_t)(n > (1u << 30) ? 1u << 30 : n);
		uint32_t chunk_len = z->gzip.avail_in;

		do {
			z->gzip.next_out = z->out;
			z->gzip.avail_out = OUT_BUF_SIZE;
			rc = isal_inflate(&z->gzip);
			if (rc != ISAL_DECOMP_OK && rc != ISAL_END_INPUT)
				return sw_fail(err, SW_ECORRUPT, "gzip data is damaged (error %d)",
					       rc);
			if (z->gzip.avail_out < OUT_BUF_SIZE &&
			    (rc = z->sink(z->ctx, z->out, OUT_BUF_SIZE - z->gzip.avail_out, err)) <
				    0)
				return rc;
		} while (z->gzip.avail_out == 0); /* if the buffer is full, there may be more */
		p += chunk_len - z->gzip.avail_in;
		n -= chunk_len - z->gzip.avail_in;
		if (z->gzip.block_state == ISAL_BLOCK_FINISH) {
			z->in_frame = false;
			z->has_seen_member_end = true;
		}
	}
	return 0;
}

static int decompress_zstd(struct img_inflate *z, const void *p, size_t n, struct sw_error *err)
{
	ZSTD_inBuffer in = {p, n, 0};

	for (;;) {
		ZSTD_outBuffer out = {z->out, OUT_BUF_SIZE, 0};
		size_t zstd_rc = ZSTD_decompressStream(z->zstd, &out, &in);
		int rc;

		if (ZSTD_isError(zstd_rc))
			return sw_fail(err, SW_ECORRUPT, "zstd data is damaged: %s",
				       ZSTD_getErrorName(zstd_rc));
		if (out.pos > 0 && (rc = z->sink(z->ctx, z->out, out.pos, err)) < 0)
			return rc;
		z->in_frame = zstd_rc != 0; /* zstd returns 0 at the end of a frame */
		if (in.pos == in.size && (out.pos < OUT_BUF_SIZE || !z->in_frame))
			return 0;
	}
}

static int decompress(struct img_inflate *z, const void *p, size_t n, struct sw_error *err)
{
	if (n == 0)
		return 0;
	switch (z->format) {
	case FORMAT_GZIP:
		return decompress_gzip(z, p, n, err);
	case FORMAT_ZSTD:
		return decompress_zstd(z, p, n, err);
	default:
		return z->sink(z->ctx, p, n, err);
	}
}

static void detect_format(struct img_inflate *z)
{
	if (z->magic_len >= 2 && memcmp(z->magic, "\x1f\x8b", 2) == 0) {
		z->format = FORMAT_GZIP;
	} else if (z->magic_len == MAGIC_LEN && memcmp(z->magic, "\x28\xb5\x2f\xfd", 4) == 0) {
		z->format = FORMAT_ZSTD;
		z->zstd = ZSTD_createDStream();
		/* A stream can ask for any window size, so limit the window to 128 MiB. */
		ZSTD_DCtx_setParameter(z->zstd, ZSTD_d_windowLogMax, ZSTD_WINDOW_LOG_MAX);
	} else {
		z->format = FORMAT_PLAIN;
	}
}

int img_inflate_feed(struct img_inflate *z, const void *p, size_t n, struct sw_error *err)
{
	const unsigned char *cursor = p;
	int rc;

	if (z->format == FORMAT_UNKNOWN) {
		while (z->magic_len < MAGIC_LEN && n > 0) {
			z->magic[z->magic_len++] = *cursor++;
			n--;
		}
		if (z->magic_len < MAGIC_LEN)
			return 0;
		detect_format(z);
		rc = decompress(z, z->magic, z->magic_len, err);
		if (rc < 0)
			return rc;
	}
	return decompress(z, cursor, n, err);
}

bool img_inflate_is_uncompressed(const struct img_inflate *z)
{
	return z->format == FORMAT_PLAIN;
}

int img_inflate_end(struct img_inflate *z, struct sw_error *err)
{
	if (z->format == FORMAT_UNKNOWN && z->magic_len > 0) {
		int rc;

		detect_format(z);
		rc = decompress(z, z->magic, z->magic_len, err);
		if (rc < 0)
			return rc;
	}
	if (z->in_frame)
		return sw_fail(err, SW_ECORRUPT, "compressed data is truncated");
	return 0;
}
