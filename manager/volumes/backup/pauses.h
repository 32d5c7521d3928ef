/** Says how long a group's next backup or standby update is going to freeze its tasks. */
#pragma once

#include "proto/volume.pb-c.h"

#include <stdbool.h>

enum { PAUSE_MAX_MS = 10 * 60 * 1000 }; /* the longest x-max-pause */

/** The shortest limit that holds for any of the group's copies. */
uint64_t pauses_limit_ms(const Pb__VolumeGroup *g);
/** Returns 0 if that is not known, or if the group has neither backups nor a standby that pauses. */
uint64_t pauses_expected_ms(const Pb__VolumeGroup *g);
/** Returns the figures and the remedies, which the caller frees. NULL below half of the short limit. */
char *pauses_describe_danger(const Pb__VolumeGroup *g);
