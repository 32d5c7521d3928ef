/* Turns a delta, which is not trusted, back into a layer's archive. */
#include "base/assert.h"
#include "base/fs.h"
#include "runtime/image/delta_internal.h"

#include <endian.h>
#include <string.h>
#include <zstd.h>

enum part { PART_HEADER, PART_LITERAL, PART_PATH };

struct img_delta_decoder {
	img_sink sink;
	void *ctx;
	ZSTD_DStream *zstd;
	size_t n_checked; /* by check_start */
	bool has_ended;   /* the zstd frame is complete */
	int base_fds[IMG_DELTA_BASES_MAX];
	enum part part;        /* what is being decompressed */
	ZSTD_outBuffer target; /* where that goes: `header`, `path` or the end of `archive` */
	struct delta_header header;
	char path[DELTA_PATH_MAX_LEN + 1];
	size_t archive_len;
	char archive[DELTA_RECORD_MAX_BYTES]; /* collects small records, to save system calls */
};

static void expect(struct img_delta_decoder *d, enum part part, void *place, size_t n)
{
	d->part = part;
	d->target = (ZSTD_outBuffer){place, n, 0};
}

struct img_delta_decoder *img_delta_decoder_new(const struct img_delta_bases *bases, img_sink sink,
						void *ctx)
{
	struct img_delta_decoder *d = sw_new(struct img_delta_decoder);

	d->sink = sink;
	d->ctx = ctx;
	d->zstd = ZSTD_createDStream();
	SW_ASSERT(d->zstd != NULL);
	ZSTD_DCtx_setParameter(d->zstd, ZSTD_d_windowLogMax, DELTA_WINDOW_LOG_MAX);
	delta_open_bases(bases, d->base_fds);
	expect(d, PART_HEADER, &d->header, sizeof d->header);
	return d;
}

void img_delta_decoder_free(struct img_delta_decoder *d)
{
	if (d == NULL)
		return;
	delta_close_bases(d->base_fds);
	ZSTD_freeDStream(d->zstd);
	free(d);
}

static int flush(struct img_delta_decoder *d, struct sw_error *err)
{
	size_t n = d->archive_len;

	d->archive_len = 0;
	return n > 0 ? d->sink(d->ctx, d->archive, n, err) : 0;
}

static int begin_record(struct img_delta_decoder *d, struct sw_error *err)
{
	size_t size = le32toh(d->header.size), path_len = le16toh(d->header.path_len);
	int rc = 0;

	/* Empty records would keep us busy without ever reaching the sink's limit. */
	if (size == 0 || size > DELTA_RECORD_MAX_BYTES || path_len > DELTA_PATH_MAX_LEN)
		return sw_fail(err, SW_ECORRUPT, "the delta has a malformed record");
	if (size > sizeof d->archive - d->archive_len)
		rc = flush(d, err);
	d->path[path_len] = 0;
	if (path_len > 0)
		expect(d, PART_PATH, d->path, path_len);
	else
		expect(d, PART_LITERAL, d->archive + d->archive_len, size);
	return rc;
}

static bool read_from_base(struct img_delta_decoder *d, size_t size)
{
	size_t base = le16toh(d->header.base);
	uint64_t offset = le64toh(d->header.offset);

	if (base >= IMG_DELTA_BASES_MAX || d->base_fds[base] < 0 || offset > INT64_MAX)
		return false;
	sw_autoclose int fd =
		sw_open_regular_file(d->base_fds[base], d->path, SW_FOLLOW_NO_SYMLINKS);

	return fd >= 0 &&
	       pread(fd, d->archive + d->archive_len, size, (off_t)offset) == (ssize_t)size;
}

static int end_record(struct img_delta_decoder *d, struct sw_error *err)
{
	size_t size = le32toh(d->header.size);

	if (d->part == PART_PATH && !read_from_base(d, size))
		return sw_fail(err, SW_ECORRUPT, "the delta refers to data that this node lacks");
	d->archive_len += size;
	expect(d, PART_HEADER, &d->header, sizeof d->header);
	return 0;
}

/* libzstd also reads its formats from before 1.0, and does not limit their windows. */
static bool check_start(struct img_delta_decoder *d, const unsigned char *p, size_t n)
{
	static const unsigned char start[] = {0x28, 0xb5, 0x2f, 0xfd, 0}; /* magic; no flags */

	for (size_t i = 0; i < n && d->n_checked < sizeof start; i++)
		if (p[i] != start[d->n_checked++])
			return false;
	return true;
}

int img_delta_decoder_feed(struct img_delta_decoder *d, const void *p, size_t n,
			   struct sw_error *err)
{
	ZSTD_inBuffer in = {p, n, 0};
	bool may_have_more = n > 0;
	int rc = 0;

	if (!check_start(d, p, n))
		return sw_fail(err, SW_ECORRUPT, "the delta is not a plain zstd frame");
	while (rc == 0 && may_have_more && !d->has_ended) {
		size_t result = ZSTD_decompressStream(d->zstd, &d->target, &in);

		if (ZSTD_isError(result))
			return sw_fail(err, SW_ECORRUPT, "can't decompress the delta: %s",
				       ZSTD_getErrorName(result));
		d->has_ended = result == 0;
		if (d->target.pos < d->target.size)
			may_have_more = in.pos < in.size;
		else if (d->part == PART_HEADER)
			rc = begin_record(d, err);
		else
			rc = end_record(d, err);
	}
	if (rc == 0 && in.pos < in.size)
		return sw_fail(err, SW_ECORRUPT, "the delta has data after its end");
	return rc == 0 && d->has_ended ? flush(d, err) : rc;
}

int img_delta_decoder_end(const struct img_delta_decoder *d, struct sw_error *err)
{
	if (!d->has_ended || d->part != PART_HEADER || d->target.pos > 0)
		return sw_fail(err, SW_ECORRUPT, "the delta is truncated");
	return 0;
}
