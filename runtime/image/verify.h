/**
 * Finds out whether a stored image is whole (docs/formats/image-store.md). Any thread may call these
 * functions, and they block.
 *
 * An image with a damaged layer stays in the store, and its containers go on. But img_store_get fails
 * with SW_ENOTFOUND until a pull, a load or a build has replaced the layer, or a pull has failed to.
 */
#pragma once

#include "runtime/image/store.h"

/**
 * Checks the image's rows and layers for about a second and a half at most; the next call does what
 * is left. Contents that have passed are not read again until a file is touched.
 *
 * For damage, returns 0, sets *ret_is_damaged, and describes it in `err`. An error, such as
 * SW_ENOTFOUND for an unknown image, leaves *ret_is_damaged false.
 */
int img_store_verify_image(struct img_store *s, const char *name, bool *ret_is_damaged,
			   struct sw_error *err) SW_MUST_CHECK;
/**
 * Likewise, but reads the whole index, and all of each layer that was stored before the wall-clock
 * time `before_ms`. A layer that is whole again no longer counts as damaged.
 */
int img_store_verify_image_fully(struct img_store *s, const char *name, int64_t before_ms,
				 bool *ret_is_damaged, struct sw_error *err) SW_MUST_CHECK;
/**
 * Call this if no good copy can be fetched. The damage may be harmless, so img_store_get returns the
 * image again, until it is next verified. Returns whether it is damaged, and then says how in `ret_why`.
 */
bool img_store_tolerate_damage(struct img_store *s, const char *name, struct sw_error *ret_why);
