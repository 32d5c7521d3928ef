/**
 * Exports images as tar archives, which are streamed to the callback `sink`. All functions block.
 */
#pragma once

#include "runtime/image/store.h"

/**
 * Writes an archive in the format of `docker save`. As in Docker 25 and later, the archive is also
 * a valid OCI layout. With `oci_only`, Docker's manifest.json is omitted. `refs` is a
 * NULL-terminated list of names or IDs. An image given by name is saved under that name only; one
 * given by ID is saved with all its names. A repository without a tag stands for all its tags.
 * Layers are uncompressed. If an image is missing, nothing is written.
 */
int img_save(struct img_store *s, char *const *refs, bool oci_only, img_sink sink, void *ctx,
	     struct sw_error *err) SW_MUST_CHECK;
/** Writes an image's root file system, with all layers combined, as one tar archive. */
int img_save_rootfs(struct img_store *s, const char *id, img_sink sink, void *ctx,
		    struct sw_error *err) SW_MUST_CHECK;
