/**
 * A periodic timer that logs a warning when an event loop stalls for a second or more. The cause
 * may be a callback that blocked, or a host that was overloaded or paused. The warning helps to
 * explain other delays and timeouts in the log.
 */
#pragma once

#include "base/loop.h"

struct sw_stall_detector {
	struct sw_timer timer;
	uint64_t due_ms;     /* monotonic time at which the timer should fire */
	uint64_t stalled_ms; /* the sum of all delays that were logged */
};

/** `detector` must live as long as the loop. Its timer does not keep the loop running. */
void sw_stall_detector_start(struct sw_stall_detector *detector, uv_loop_t *loop);
void sw_stall_detector_stop(struct sw_stall_detector *detector);
