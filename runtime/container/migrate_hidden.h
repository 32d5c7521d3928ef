/**
 * Rescues data from hidden volumes. Earlier releases did not see that a mount at "/data/" covers an
 * image's VOLUME "/data", and mounted an anonymous volume on top. Such a container's data is in a
 * volume that its user does not know of, while the named volume or host directory stays unused.
 *
 * A hidden volume gets a note that says where its data belongs. The data is copied there when that
 * place is next used, provided that the old container has stopped and the place holds nothing else.
 * The volume itself is never deleted: it outlives its container as "rescued-NAME".
 */
#pragma once

#include "runtime/container/container.h"

struct rt_op;

struct rt_hidden {
	char *volume; /* its original name */
	char *place;  /* the host path where its data belongs; "" if we must not write there */
	char *target;
	char *image_id;  /* of its container */
	int64_t used_ms; /* when its container last ran, as of the upgrade */
};

/** Part of rt_open, after the containers have been taken over: fills in rt->hidden. */
void rt_hidden_find_all(struct rt *rt, char *const *volume_names);
/** Whether the volume is a hidden one whose data has not been copied yet. */
bool rt_hidden_is_pending(const struct vol_store *volumes, const char *name);
/** Sets op->hidden to the volumes whose data belongs in a mount of the container being started. */
void rt_hidden_select(struct rt_op *op);

/* The remaining functions block. */

/** Copies the data of op->hidden. Sets op->notice if that is not safe. */
int rt_hidden_carry_selected(struct rt_op *op);
/** Copies the data of a container that is being created again, where that is safe. */
int rt_hidden_carry_own(struct rt_op *op);
/** Renames the hidden volumes of a container that is being removed. */
int rt_hidden_keep(struct rt_op *op);
