/**
 * Has nodes fetch the spare copies of images that image_spares.h chooses, from other nodes. Only the
 * leader does so. It looks at a service again when something that concerns it has changed.
 */
#pragma once

#include "base/loop.h"
#include "manager/store/store.h"

struct control;

struct image_copies { /* a part of struct control */
	struct sw_timer timer;
	uint64_t timer_ms;          /* when it fires. This and the next are on the loop's clock. */
	uint64_t all_due_ms;        /* when every service is looked at; 0 = never */
	bool has_removals_due;      /* see ctl_remove_obsolete_images */
	struct ordered_map pending; /* service ID -> struct pending_service */
	struct ordered_map pulls;   /* an image's row -> its struct pull, while that is under way */
};

void ctl_image_copies_init(struct control *c);
void ctl_image_copies_close(struct control *c);
void ctl_image_copies_on_change(struct control *c, const struct store_change *change);
/** Has every service looked at, and obsolete images removed. */
void ctl_image_copies_check_soon(struct control *c);
/** Whether the node is fetching the image with this digest because it was told to. */
bool ctl_image_copies_is_fetching(const struct control *c, uint64_t node_id, const char *digest);
