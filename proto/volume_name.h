/**
 * The names of anonymous volumes, which have the form anon-CONTAINER-INDEX. CONTAINER is the ID of
 * the container that owns the volume, and INDEX is the position of the mount in that container.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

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
