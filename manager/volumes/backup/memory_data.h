/** Finds where a backup would miss what a service has only in memory. */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

struct unsaved_memory {
	const char *product, *client; /* such as "Redis" and "redis-cli" */
	bool may_be_configured;       /* its own configuration may save each write */
};

/** Whether the service is a Redis or Valkey whose files count, and may lack its latest writes. */
bool memory_data_find_unsaved(const Pb__Service *s, struct unsaved_memory *ret);
/**
 * Returns a warning, which the caller frees, if the service has an x-swarm-before-backup that no
 * backup would run. `old` is the spec that has already drawn any such warning, or NULL.
 */
char *memory_data_describe_idle_command(const Pb__ServiceSpec *spec, const Pb__ServiceSpec *old);
