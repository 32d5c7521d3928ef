/**
 * Turns the upper folder of an overlay mount into an image layer. Packing clamps timestamps,
 * removes overlayfs's own attributes, and writes the layer as a reproducible archive.
 */
#pragma once

#include "runtime/image/inflate.h"

#include <stdint.h>

struct img_pack_result {
	char diff_id[72];
	uint64_t size;    /* of the archive, in bytes */
	uint64_t entries; /* number of entries in the archive; 0 if the folder is empty */
};

#define IMG_KEEP_TIMES INT64_MAX /* pass this as `epoch` to disable clamping */

/**
 * Packs `dir` into an archive. This call blocks. `split_path` (may be NULL) is where to write the
 * layer's split file (split.h). `sink` (may be NULL) receives the archive. Modification times later
 * than `epoch` (in seconds) are clamped to it, both in the archive and on disk.
 */
int img_pack(const char *dir, int64_t epoch, const char *split_path, img_sink sink, void *ctx,
	     struct img_pack_result *ret, struct sw_error *err) SW_MUST_CHECK;
