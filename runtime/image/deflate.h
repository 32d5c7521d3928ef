/** Deterministic gzip compression: the output contains no file name or timestamp. */
#pragma once

#include "runtime/image/inflate.h"

struct img_deflate;

/** Creates a compressor, which passes its output to `sink`. */
struct img_deflate *img_deflate_new(img_sink sink, void *ctx);
void img_deflate_free(struct img_deflate *z);
/** Compresses the next `n` bytes of input. */
int img_deflate_add(struct img_deflate *z, const void *p, size_t n,
		    struct sw_error *err) SW_MUST_CHECK;
/** Flushes the remaining output and writes the gzip trailer. Does not free `z`. */
int img_deflate_end(struct img_deflate *z, struct sw_error *err) SW_MUST_CHECK;
