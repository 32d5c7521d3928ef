/**
 * Keeps incomplete downloads on disk. A "part" is the bytes received so far of a blob from a
 * registry, or of a layer from another node. It is kept until the layer is in the image store. A
 * pull that was interrupted, even by a crash of the agent, resumes where the part ends. Failing to
 * keep a part is not an error, and a kept part is not trusted until the digest of the whole blob
 * has been verified.
 */
#pragma once

#include "base/error.h"
#include "runtime/image/inflate.h"

#include <stddef.h>
#include <stdint.h>

struct img_part;

/**
 * Opens the blob's partial download, including any bytes kept earlier. Returns NULL, and keeps
 * nothing, if the blob is small, the disk is nearly full, or another pull is using the part. The
 * other functions accept a NULL part. `store_dir` is the image store's folder. `size` is -1 if it
 * is not known, as for uncompressed blobs; the part is then limited to a fraction of the free disk
 * space.
 */
struct img_part *img_part_open(const char *store_dir, const char *digest, int64_t size);
/** Closes the part, and deletes its file unless `keep` is set. */
void img_part_close(struct img_part *p, bool keep);

/** Passes the kept bytes to the sink. */
int img_part_replay(struct img_part *p, img_sink sink, void *ctx,
		    struct sw_error *err) SW_MUST_CHECK;
/** Appends bytes. If they can't be written, the whole part is discarded. */
void img_part_add(struct img_part *p, const void *data, size_t n);

/** The number of kept bytes. */
int64_t img_part_size(const struct img_part *p);

/**
 * Removes parts that are not in use and that have not grown since the wall-clock time `before_ms`.
 */
void img_parts_prune(const char *store_dir, int64_t before_ms);
