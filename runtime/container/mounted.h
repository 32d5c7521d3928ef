/**
 * What a container has mounted. This is read from its config.json, which every release has written
 * and which outlasts a restart in place. `dir` is the container's directory.
 */
#pragma once

#include "runtime/container/container.h"

/** A temporary mount point in `dir` may have a file with this suffix, which names its source. */
#define RT_SOURCE_SUFFIX ".source"

/**
 * Returns a spec with only `mounts` set: the volumes, by their current names, and the bind mounts,
 * in the order of mounting and with clean targets. There are none if the container was never
 * created. The caller frees the result.
 */
Pb__ContainerSpec *rt_mounted_load(const struct vol_store *volumes, const char *dir);
/**
 * Likewise, for a caller that goes on to change something: fails with SW_EIO if a file is unreadable,
 * so that some mounts may be missing or wrong. *ret is set in any case.
 */
int rt_mounted_read(const struct vol_store *volumes, const char *dir, Pb__ContainerSpec **ret,
		    struct sw_error *err) SW_MUST_CHECK;
/** Returns the topmost mount at `target`, or NULL. */
const Pb__Mount *rt_mounted_at(const Pb__ContainerSpec *mounted, const char *target);
/** Whether `m` is an anonymous volume that is named after the container `id`. */
bool rt_mounted_is_own(const Pb__Mount *m, const char *id);
/** Returns the clean path on the host that `m` mounts. The caller frees it. */
char *rt_mounted_path(const struct vol_store *volumes, const Pb__Mount *m);
/**
 * Renames the anonymous volumes of container `id`, which may be running, after `slot`. A target for
 * which the slot already has a volume is skipped, and so is an unwritten volume if the slot keeps none.
 * Blocks.
 */
int rt_mounted_give_to_slot(struct vol_store *volumes, const char *dir, const char *id,
			    const struct volume_slot *slot, struct sw_error *err) SW_MUST_CHECK;
