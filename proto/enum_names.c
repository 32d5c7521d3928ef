/* Docker's names for enum values. */
#include "proto/enum_names.h"

const char *const docker_node_state_names[] = {"unknown", "ready", "down", "disconnected", NULL};
const char *const docker_availability_names[] = {"active", "pause", "drain", NULL};
const char *const docker_role_names[] = {"worker", "manager", NULL};
const char *const docker_update_state_names[] = {"",
						 "updating",
						 "paused",
						 "completed",
						 "rollback_started",
						 "rollback_paused",
						 "rollback_completed",
						 NULL};

const char *docker_enum_name(const char *const *names, size_t value)
{
	for (size_t i = 0; names[i] != NULL; i++)
		if (i == value)
			return names[i];
	return "unknown";
}
