/**
 * Finds the version of an image's main program in its variables and labels. An image also inherits
 * the versions of its base and its tools, so only what is clearly about its own program counts. Does no I/O.
 */
#pragma once

#include "runtime/image/manifest.h"

#include <stdbool.h>

struct img_version {
	char full[40]; /* such as "8.4.3" */
	char major
		[24]; /* such as "8.4": the part that changes when its files may need converting */
};

/** `image` is the image's name in any form, or "". Returns false if the image names no such version. */
bool img_find_version(const char *image, const struct img_config *config, struct img_version *ret);
