/**
 * Streaming decompression of gzip (including multi-member streams), zstd and uncompressed data. The
 * format is detected from the first bytes.
 */
#pragma once

#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>

struct img_inflate;

/**
 * Receives the next bytes of a stream. A negative return value is an error code, which the sink's
 * caller passes on.
 */
typedef int (*img_sink)(void *ctx, const void *p, size_t n, struct sw_error *err);

struct img_inflate *img_inflate_new(img_sink sink, void *ctx);
void img_inflate_free(struct img_inflate *z);
int img_inflate_add(struct img_inflate *z, const void *p, size_t n,
		    struct sw_error *err) SW_MUST_CHECK;
/** Returns true once the first bytes have shown that the stream is not compressed. */
bool img_inflate_is_uncompressed(const struct img_inflate *z);
/** Returns SW_ECORRUPT if the stream is truncated. */
int img_inflate_end(struct img_inflate *z, struct sw_error *err) SW_MUST_CHECK;
