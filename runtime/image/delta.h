/**
 * A delta is the form in which a layer's archive travels between nodes. It is compressed, and leaves
 * out what the receiver can read from the files of its "bases", which are layers that both nodes have.
 * docs/protocols/layers.md describes the format.
 *
 * Neither side checks the layer's digest here: the receiver does, while it unpacks the archive. All
 * functions block, and their memory does not depend on the layer's size.
 */
#pragma once

#include "runtime/image/inflate.h"

#include <stdint.h>

/* That many diff IDs fit into the 1 KiB that nodes of any release allow for a request. */
enum { IMG_DELTA_BASES_MAX = 8 };

struct img_delta_bases { /* both nodes list them in the same order */
	size_t n;
	char *diff_ids[IMG_DELTA_BASES_MAX];
	char *dirs[IMG_DELTA_BASES_MAX]; /* NULL for a layer that this node lacks */
};

/**
 * Streams the delta of the layer in `dir` to `sink`, without the archive's first `offset` bytes.
 * `split_path` is the layer's split file (split.h). The sink is called at least once for every few
 * megabytes of the archive, perhaps with no bytes, so that it can show progress or cancel.
 */
int img_delta_encode(const char *split_path, const char *dir, const struct img_delta_bases *bases,
		     uint64_t offset, img_sink sink, void *ctx, struct sw_error *err) SW_MUST_CHECK;

struct img_delta_decoder;

/**
 * Creates a decoder, which passes the archive to `sink`. A delta can make it read any regular file of
 * the bases, and nothing else. A small delta can stand for a huge archive, so the sink needs a limit.
 */
struct img_delta_decoder *img_delta_decoder_new(const struct img_delta_bases *bases, img_sink sink,
						void *ctx);
/** `d` may be NULL. */
void img_delta_decoder_free(struct img_delta_decoder *d);
/** Decodes the next bytes. Returns SW_ECORRUPT if they are malformed, or don't fit the bases. */
int img_delta_decoder_feed(struct img_delta_decoder *d, const void *p, size_t n,
			   struct sw_error *err) SW_MUST_CHECK;
/** Marks the end of the input. Returns SW_ECORRUPT if the delta is incomplete. */
int img_delta_decoder_end(const struct img_delta_decoder *d, struct sw_error *err) SW_MUST_CHECK;
