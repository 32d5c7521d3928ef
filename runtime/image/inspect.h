/** Describes an image in the JSON formats of `docker image inspect` and `docker history`. */
#pragma once

#include "runtime/image/store.h"

/** Returns the image as an indented JSON object; the caller frees the result. */
char *img_image_json(const struct img_image *image);
/**
 * Sets *ret to the history of the image `name` as a JSON list, newest entry first. The caller frees
 * *ret.
 */
int img_history_json(struct img_store *s, const char *name, char **ret,
		     struct sw_error *err) SW_MUST_CHECK;
