/** Pushes an image to a registry. The call blocks. */
#pragma once

#include "runtime/image/registry.h"
#include "runtime/image/store.h"

struct img_push_options {
	const struct img_registry_config *registries;
	const char *auth; /* "user:password" in base64; may be NULL */
	void (*on_progress)(void *ctx, const char *line); /* receives progress messages */
	void *ctx;
	const atomic_bool *cancel;
	const char
		*image_id; /* if set, this image is pushed, whichever has the name in the store */
};

/**
 * Pushes the local image `name`. The name also specifies the destination repository. A layer is
 * skipped if that repository already has it. If the layer is in another repository on the same
 * registry, it is linked ("mounted") from there instead of being uploaded. *ret_digest is the
 * pushed manifest's digest; the caller frees it.
 */
int img_push(struct img_store *s, const char *name, const struct img_push_options *options,
	     char **ret_digest, struct sw_error *err) SW_MUST_CHECK;
