/** Reads which projects an image was built for. A tag can't say that, since any build may take it. */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/** Before format 0.4, images got a second tag with this suffix, which stands for ImageOwner.has_extra_args. */
#define IMAGE_EXTRA_ARGS_SUFFIX "-with-args"

/** The label of a limited operator's build. No Dockerfile can set it, and no image inherits it. */
#define IMAGE_PROJECT_LABEL "swarm.built-for"

/** Returns that label's value, or "". `labels` is a string vector of KEY=VALUE, or NULL. */
const char *image_project_in_labels(char *const *labels);

/** Returns the entry of that service, or of any of the project's if `service` is NULL; or NULL. */
const Pb__ImageOwner *image_find_owner(const Pb__Image *image, const char *project,
				       const char *service);
bool image_owner_gave_name(const Pb__ImageOwner *owner, const char *full_name);
/** Whether any project's build gave the image that name, rather than a pull or a user's own command. */
bool image_name_is_owned(const Pb__Image *image, const char *full_name);
