/** Docker's names for enum values, as shown in events and in the Docker API. */
#pragma once

#include <stddef.h>

/* Each array is indexed by the enum value and is NULL-terminated. */
extern const char *const docker_node_state_names[];
extern const char *const docker_availability_names[];
extern const char *const docker_role_names[];
extern const char *const docker_update_state_names[];

/**
 * Returns names[value], or "unknown" if the value is out of range (it may come from a newer
 * release).
 */
const char *docker_enum_name(const char *const *names, size_t value);
