/** Warns where a backup would miss what a service has only in memory. */
#pragma once

#include "proto/types.pb-c.h"

/**
 * Each returns a warning, which the caller frees, or NULL. `old` is the spec that has already drawn
 * any such warning, or NULL.
 */
/** For a service whose data is backed up: it is a Redis or Valkey that may not have saved its writes. */
char *memory_data_describe_unsaved(const Pb__Service *s, const Pb__ServiceSpec *old);
/** The service has an x-swarm-before-backup that no backup would run. */
char *memory_data_describe_idle_command(const Pb__ServiceSpec *spec, const Pb__ServiceSpec *old);
