/** Docker's names for enum values, as shown in events and in the Docker API. */
#pragma once

#include <stddef.h>

/* Each array is indexed by the enum value and is NULL-terminated. */
extern const char *const words_node_state[],
	*const words_availability[], *const words_role[], *const words_update_state[];

/**
 * Returns names[value], or "unknown" if the value is out of range (it may come from a newer
 * release).
 */
const char *words_lookup(const char *const *names, size_t value);
