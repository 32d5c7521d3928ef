/**
 * When a node's clock counts as far from the leader's. A delayed heartbeat makes the node seem behind,
 * and a delayed answer makes it seem ahead. So the manager only suspects, and the node has to agree.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
	CLOCK_OFF_MS = 45000, /* the node's verdict */
	CLOCK_MARGIN_MS =
		15000, /* keeps a clock near that limit from being judged again and again */
};

/** Both times come from other hosts, so they may have any value. */
static inline int64_t clock_distance_ms(int64_t a_ms, int64_t b_ms)
{
	uint64_t distance =
		a_ms > b_ms ? (uint64_t)a_ms - (uint64_t)b_ms : (uint64_t)b_ms - (uint64_t)a_ms;

	return distance > INT64_MAX ? INT64_MAX : (int64_t)distance;
}

/** Whether the node should be sent the leader's time, so that it reconsiders its verdict. */
static inline bool clock_verdict_is_doubtful(int64_t node_ms, bool says_off, int64_t leader_ms)
{
	int64_t distance_ms = clock_distance_ms(node_ms, leader_ms);

	if (says_off)
		return distance_ms < CLOCK_OFF_MS - CLOCK_MARGIN_MS;
	return distance_ms > CLOCK_OFF_MS + CLOCK_MARGIN_MS;
}
