/** Streams images to a sink as archives. All functions block. */
#pragma once

#include "runtime/image/store.h"

/**
 * Writes a docker-archive that is also an OCI layout, as Docker 25 and later do. With `oci_only`,
 * writes a plain OCI layout. `refs` is a NULL-terminated list of names or IDs. An image given by
 * name is saved under that name only; one given by ID is saved with all its names. Layers are
 * uncompressed.
 */
int img_save(struct img_store *s, char *const *refs, bool oci_only, img_sink sink, void *ctx,
	     struct sw_error *err) SW_MUST_CHECK;
/** Writes the root file system, with all layers combined, as one tar archive. */
int img_save_rootfs(struct img_store *s, const char *id, img_sink sink, void *ctx,
		    struct sw_error *err) SW_MUST_CHECK;
