/**
 * The names of anonymous volumes, which have the form anon-CONTAINER-INDEX. CONTAINER is the ID of
 * the container that owns the volume, and INDEX is the position of the mount in that container.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/** The owner of anonymous volumes that outlive their tasks (anonymous_volumes.h). */
struct volume_slot {
	uint64_t service_id;
	uint32_t number;
	uint64_t generation;     /* TaskSpec.anonymous_volume_generation */
	uint64_t name_hash;      /* sw_hash_str of the service's name */
	bool keeps_only_written; /* a volume is its container's alone until it has been written to */
};

/** Returns anon-SERVICE-NUMBER, the name of the slot's volume at `target`. The caller frees it. */
char *slot_volume_name(const struct volume_slot *slot, const char *target);
/**
 * Returns the name under which a volume from Docker waits until the slot first mounts `target`. It
 * does not depend on the service's ID, which does not exist yet. The caller frees it.
 */
char *adopted_volume_name(const struct volume_slot *slot, const char *target);
/** Whether `name` is that of an anonymous volume whose CONTAINER part is `id`. */
bool anonymous_volume_belongs_to(const char *name, const char *id);

/** Returns the name of the anonymous volume for a container's mount. The caller frees it. */
char *anonymous_volume_name(const char *container_id, size_t mount_index);
/** Returns the container ID in `name`, or NULL if there is none. The caller frees the ID. */
char *anonymous_volume_owner(const char *name);
/**
 * Whether `name` is the name of a task's anonymous volume. The CONTAINER part must be a valid task
 * ID, because a task's container is identified by the task's ID. A user-chosen name such as
 * "anon-uploads-1" therefore does not count.
 */
bool volume_name_is_anonymous(const char *name);
/**
 * Whether both are anonymous volumes of the same slot and target. A service that is created anew, as
 * on another cluster, has another ID, and finds its volumes in a backup this way.
 */
bool anonymous_volumes_correspond(const char *a, const char *b);
