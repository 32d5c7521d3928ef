/** Asks a registry which platforms an image was built for, and for its configuration. */
#pragma once

#include "runtime/image/manifest.h"
#include "runtime/image/registry.h"

/**
 * Lists the platforms ("linux/arm64") of the index or manifest `digest`. *ret is NULL if the image
 * names none; free it with sw_strv_free. Blocks. Recent answers are remembered, because they can't
 * change, and because registries ration requests for manifests.
 */
int img_fetch_platforms(struct img_registry *r, const char *digest, char ***ret,
			struct sw_error *err) SW_MUST_CHECK;
/** Likewise, for the digests that an index lists. *ret is NULL for a single image. */
int img_fetch_listed_digests(struct img_registry *r, const char *digest, char ***ret,
			     struct sw_error *err) SW_MUST_CHECK;
/**
 * Fetches the configuration of the image `digest`. Of an index it takes this host's image, or else
 * the first. Blocks.
 */
int img_fetch_config(struct img_registry *r, const char *digest, struct img_config *ret,
		     struct sw_error *err) SW_MUST_CHECK;
