/**
 * Keeps incomplete downloads on disk. A "part file" holds the bytes received so far for one blob
 * (an image layer from a registry or from another node). The file is kept until the layer is in the
 * image store, so an interrupted pull can resume where it left off, even after a crash.
 *
 * A failure to write the file does not stop the pull. The saved bytes are not trusted until the
 * digest of the whole blob has been verified.
 */
#pragma once

#include "base/error.h"
#include "runtime/image/inflate.h"

#include <stddef.h>
#include <stdint.h>

struct img_partial;

/**
 * Opens or creates a blob's part file. Returns NULL if the blob is small, the disk is nearly
 * full, or another pull is using the file. The other functions accept NULL, and treat it as a file
 * that always stays empty.
 *
 * `store_dir` is the image store's directory. `size` is the blob's size in bytes. Pass -1 if the
 * size is not known, as with a layer from another node; the file is then limited to a fraction of
 * the free disk space.
 */
struct img_partial *img_partial_open(const char *store_dir, const char *digest, int64_t size);
/** Closes the file, and deletes it unless `keep` is set. */
void img_partial_close(struct img_partial *p, bool keep);

/** Passes the saved bytes to the sink. */
int img_partial_replay(struct img_partial *p, img_sink sink, void *ctx,
		       struct sw_error *err) SW_MUST_CHECK;
/** Appends bytes. If they can't be written, the whole file is discarded. */
void img_partial_append(struct img_partial *p, const void *data, size_t n);

/** Returns the number of saved bytes. */
int64_t img_partial_size(const struct img_partial *p);

/**
 * Removes the part files that were last written before `before_ms`, a wall-clock time. Files
 * that are open are kept.
 */
void img_partial_remove_old(const char *store_dir, int64_t before_ms);
