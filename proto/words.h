/** Docker's names for enum values, as shown in events and in the Docker API. */
#pragma once

#include <stddef.h>

/* Each array is indexed by the enum value and is NULL-terminated. */
extern const char *const words_node_state[],
	*const words_availability[], *const words_role[], *const words_update_state[];

/** Returns words[value], or "unknown" for a value from a later release. */
const char *words_lookup(const char *const *words, size_t value);
