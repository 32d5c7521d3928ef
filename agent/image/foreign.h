/** Gets base images for another platform than this node's. */
#pragma once

#include "agent/image/lookup.h"
#include "runtime/builder/front/platform.h"

/**
 * Like lookup_get_image, but prefers the image for `platform`. That one is pulled by its digest, so
 * the tag goes on naming the image that this node can run. The caller checks the result's platform.
 */
int foreign_get_image(const struct lookup *l, const struct bld_platform *platform,
		      const atomic_bool *cancel, struct img_image **ret,
		      struct sw_error *err) SW_MUST_CHECK;
