/**
 * Streaming decompression of gzip (including multi-member streams) and zstd. The format is detected
 * from the first bytes; uncompressed data is passed through unchanged.
 */
#pragma once

#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>

struct img_inflate;

/**
 * A callback that receives the next bytes of a stream. Returning a negative error code aborts the
 * operation with that code.
 */
typedef int (*img_sink)(void *ctx, const void *p, size_t n, struct sw_error *err);

/** Creates a decompressor, which passes its output to `sink`. */
struct img_inflate *img_inflate_new(img_sink sink, void *ctx);
void img_inflate_free(struct img_inflate *z);
/** Turns off format detection, so all input is passed through. Call this before the first input. */
void img_inflate_disable(struct img_inflate *z);
/** Decompresses the next `n` bytes of input. */
int img_inflate_feed(struct img_inflate *z, const void *p, size_t n,
		     struct sw_error *err) SW_MUST_CHECK;
/** Returns true once the first bytes have shown that the stream is not compressed. */
bool img_inflate_is_uncompressed(const struct img_inflate *z);
/** Marks the end of the input. Returns SW_ECORRUPT if the stream is truncated. */
int img_inflate_end(struct img_inflate *z, struct sw_error *err) SW_MUST_CHECK;
