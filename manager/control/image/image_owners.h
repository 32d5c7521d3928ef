/**
 * Records which projects images were built for, and decides when they are done with one. Nothing
 * else may delete the last copy of a built image. This module does no I/O.
 */
#pragma once

#include "base/strmap.h"
#include "manager/store/tx.h"

/** Makes the image the latest build of the owner's service. */
int image_owners_add(struct store_tx *tx, uint64_t row_id, const Pb__ImageOwner *owner,
		     struct sw_error *err) SW_MUST_CHECK;

/** Returns the latest build of the owner's service, or NULL. */
const Pb__Image *image_owners_find_latest(const struct store *store, const Pb__ImageOwner *owner);
/** Makes the image an earlier build of the services that gave it the name, so that they build again. */
void image_owners_give_up_name(Pb__Image *image, const char *name);
/** Whether only services that have gone on from this build gave it the name. */
bool image_owners_have_given_up(const Pb__Image *image, const char *name);

/** The images that services use now, or would use after any rollback. The maps are sets. */
struct needed_images {
	struct sw_strmap references; /* as the specs have them */
	struct sw_strmap keys; /* the digests of those that are pinned; the others' full names */
};
struct needed_images needed_images_find(const struct store *s);
void needed_images_fini(struct needed_images *needed);

enum image_worth {
	IMAGE_WANTED,
	IMAGE_SPARE,    /* a node may delete it when its disk fills up */
	IMAGE_OBSOLETE, /* every node deletes it now */
};
enum image_worth image_judge_worth(const Pb__Image *image, const struct needed_images *needed,
				   int64_t now_ms);
