/* Docker's names for enum values. */
#include "proto/words.h"

const char *const words_node_state[] = {"unknown", "ready", "down", "disconnected", NULL};
const char *const words_availability[] = {"active", "pause", "drain", NULL};
const char *const words_role[] = {"worker", "manager", NULL};
const char *const words_update_state[] = {"",
					  "updating",
					  "paused",
					  "completed",
					  "rollback_started",
					  "rollback_paused",
					  "rollback_completed",
					  NULL};

const char *words_lookup(const char *const *names, size_t value)
{
	for (size_t i = 0; names[i] != NULL; i++)
		if (i == value)
			return names[i];
	return "unknown";
}
