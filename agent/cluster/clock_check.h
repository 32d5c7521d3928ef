/**
 * Reports a wall clock that is far from the leader's. Each heartbeat has this node's time and verdict,
 * and the manager answers with the leader's time only if it disagrees (proto/node/clock_skew.h).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/** Begins or ends the trouble, and returns whether the clock is off. */
bool clock_check_against(int64_t leader_clock_ms);
