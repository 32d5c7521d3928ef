/** When a standby is updated next. This module does no I/O. */
#pragma once

#include <stdint.h>

/**
 * Returns the delay after an update that ended with the code `rc`, and left the mirror `age_ms` old.
 * Keeps count in *n_costly_failures, which begins at 0.
 */
uint64_t pace_next_update_ms(uint64_t every_ms, uint64_t age_ms, int rc,
			     unsigned *n_costly_failures);
/** Returns the delay after a restore's early update, whose source has to read some files again. */
uint64_t pace_next_head_start_ms(uint64_t rereading_ms);
