/** Reads which projects an image was built for. A tag can't say that, since any build may take it. */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/** Before format 0.4, a second tag with this suffix stands for ImageOwner.has_extra_args. */
#define IMAGE_EXTRA_ARGS_SUFFIX "-with-args"

/** Returns the entry of that service, or of any of the project's if `service` is NULL; or NULL. */
const Pb__ImageOwner *image_find_owner(const Pb__Image *image, const char *project,
				       const char *service);
bool image_owner_gave_name(const Pb__ImageOwner *owner, const char *full_name);
/** Whether any project's build gave the image that name, rather than a pull or a user's own command. */
bool image_name_is_owned(const Pb__Image *image, const char *full_name);
