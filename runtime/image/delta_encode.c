/*
 * Writes a delta. Each piece of a file is compared with the same place in a base's file of the same
 * path. Comparing is much cheaper than hashing, and the nodes need not exchange lists of files.
 */
#include "base/assert.h"
#include "base/fs.h"
#include "runtime/image/delta_internal.h"
#include "runtime/image/split.h"

#include <endian.h>
#include <string.h>
#include <zstd.h>

enum {
	COMPRESSION_LEVEL = 1,
	WINDOW_LOG = 19, /* 512 KiB, for each of the layers that a node sends at once */
	/* Unchanged files yield so little output that the receiver would sit idle without flushes. */
	FLUSH_INTERVAL_BYTES = 2 << 20,
};

struct encoder {
	img_sink sink;
	void *ctx;
	ZSTD_CStream *zstd;
	uint64_t bytes_to_skip;
	size_t bytes_since_flush;
	int base_fds[IMG_DELTA_BASES_MAX];
	size_t base; /* the one that `old_fd` was last found in */
	int old_fd;  /* the earlier version of the current file, or -1 */
	size_t literal_len;
	char literal[DELTA_RECORD_MAX_BYTES]; /* collects bytes, so that records are few */
	char scratch[DELTA_RECORD_MAX_BYTES];
};

static int compress(struct encoder *e, const void *p, size_t n, ZSTD_EndDirective mode,
		    struct sw_error *err)
{
	bool is_flush = mode != ZSTD_e_continue;
	ZSTD_inBuffer in = {p, n, 0};
	size_t n_pending;
	int rc = 0;

	do {
		ZSTD_outBuffer out = {e->scratch, sizeof e->scratch, 0};

		n_pending = ZSTD_compressStream2(e->zstd, &out, &in, mode);
		if (ZSTD_isError(n_pending))
			return sw_fail(err, SW_EINTERNAL, "can't compress the layer: %s",
				       ZSTD_getErrorName(n_pending));
		if (out.pos > 0 || is_flush)
			rc = e->sink(e->ctx, e->scratch, out.pos, err);
	} while (rc == 0 && (in.pos < in.size || (is_flush && n_pending > 0)));
	return rc;
}

static int put_record(struct encoder *e, const struct delta_header *header, const void *payload,
		      size_t n, struct sw_error *err)
{
	int rc = compress(e, header, sizeof *header, ZSTD_e_continue, err);

	return rc != 0 ? rc : compress(e, payload, n, ZSTD_e_continue, err);
}

static int end_literal(struct encoder *e, struct sw_error *err)
{
	size_t n = e->literal_len;
	const struct delta_header header = {.size = htole32((uint32_t)n)};

	e->literal_len = 0;
	return n > 0 ? put_record(e, &header, e->literal, n, err) : 0;
}

static int put_literal(struct encoder *e, const struct img_split_piece *piece, struct sw_error *err)
{
	int rc = piece->len > sizeof e->literal - e->literal_len ? end_literal(e, err) : 0;

	memcpy(e->literal + e->literal_len, piece->data, piece->len);
	e->literal_len += piece->len;
	return rc;
}

static int put_reference(struct encoder *e, const struct img_split_piece *piece,
			 struct sw_error *err)
{
	size_t path_len = strlen(piece->path);
	const struct delta_header header = {.size = htole32((uint32_t)piece->len),
					    .path_len = htole16((uint16_t)path_len),
					    .base = htole16((uint16_t)e->base),
					    .offset = htole64(piece->offset)};
	int rc = end_literal(e, err);

	return rc != 0 ? rc : put_record(e, &header, piece->path, path_len, err);
}

static int flush(struct encoder *e, ZSTD_EndDirective mode, struct sw_error *err)
{
	int rc = end_literal(e, err);

	e->bytes_since_flush = 0;
	return rc != 0 ? rc : compress(e, "", 0, mode, err);
}

/* Neighbors tend to be in the same base, so the search begins where the last one succeeded. */
static void open_old_file(struct encoder *e, const char *path)
{
	sw_close_fd(&e->old_fd);
	for (size_t i = 0; i < IMG_DELTA_BASES_MAX && e->old_fd < 0; i++) {
		size_t base = (e->base + i) % IMG_DELTA_BASES_MAX;

		if (e->base_fds[base] < 0)
			continue;
		e->old_fd = sw_open_regular_file(e->base_fds[base], path, SW_FOLLOW_NO_SYMLINKS);
		if (e->old_fd >= 0)
			e->base = base;
	}
}

static bool is_in_old_file(struct encoder *e, const struct img_split_piece *piece)
{
	if (piece->path == NULL || e->old_fd < 0)
		return false;
	ssize_t n = pread(e->old_fd, e->scratch, piece->len, (off_t)piece->offset);

	return n == (ssize_t)piece->len && memcmp(e->scratch, piece->data, piece->len) == 0;
}

static int encoder_on_piece(void *ctx, const struct img_split_piece *whole, struct sw_error *err)
{
	struct encoder *e = ctx;
	size_t n_skipped = whole->len < e->bytes_to_skip ? whole->len : (size_t)e->bytes_to_skip;
	const struct img_split_piece piece = {.data = (const char *)whole->data + n_skipped,
					      .len = whole->len - n_skipped,
					      .path = whole->path,
					      .offset = whole->offset + n_skipped};
	int rc;

	SW_ASSERT(whole->len <= DELTA_RECORD_MAX_BYTES);
	e->bytes_to_skip -= n_skipped;
	e->bytes_since_flush += whole->len;
	if (whole->path != NULL && whole->offset == 0)
		open_old_file(e, whole->path);
	if (piece.len > 0 && is_in_old_file(e, &piece))
		rc = put_reference(e, &piece, err);
	else
		rc = put_literal(e, &piece, err);
	if (rc == 0 && e->bytes_since_flush >= FLUSH_INTERVAL_BYTES)
		rc = flush(e, ZSTD_e_flush, err);
	return rc;
}

int img_delta_encode(const char *split_path, const char *dir, const struct img_delta_bases *bases,
		     uint64_t offset, img_sink sink, void *ctx, struct sw_error *err)
{
	struct encoder *e = sw_new(struct encoder);
	int rc;

	e->sink = sink;
	e->ctx = ctx;
	e->bytes_to_skip = offset;
	e->old_fd = -1;
	e->zstd = ZSTD_createCStream();
	SW_ASSERT(e->zstd != NULL);
	ZSTD_CCtx_setParameter(e->zstd, ZSTD_c_compressionLevel, COMPRESSION_LEVEL);
	ZSTD_CCtx_setParameter(e->zstd, ZSTD_c_windowLog, WINDOW_LOG);
	ZSTD_CCtx_setParameter(e->zstd, ZSTD_c_contentSizeFlag, 0);
	delta_open_bases(bases, e->base_fds);
	rc = img_split_walk(split_path, dir, encoder_on_piece, e, err);
	if (rc == 0)
		rc = flush(e, ZSTD_e_end, err);
	delta_close_bases(e->base_fds);
	sw_close_fd(&e->old_fd);
	ZSTD_freeCStream(e->zstd);
	free(e);
	return rc;
}
