/**
 * The work of the image store's self-check. To read every image would cost too much, so it verifies
 * those with which a task has failed to start. The store then fetches damaged layers again.
 */
#pragma once

#include "base/loop.h"
#include "base/self_check.h"
#include "runtime/image/store.h"

struct suspect_images;

/** The result is never freed. */
struct suspect_images *suspect_images_new(uv_loop_t *loop, struct img_store *store);
/** Has the next piece of work verify the image, unless too many are waiting for that. */
void suspect_images_add(struct suspect_images *s, const char *name);
/** Fits struct sw_check_kind. */
void suspect_images_begin(void *part, struct sw_check *c);
/** Returns the damage that was found in the image within the last seconds, or NULL. */
const char *suspect_images_get_damage(const struct suspect_images *s, const char *name);
