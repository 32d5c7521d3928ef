/**
 * Derives a container's health from the results and timing of its probes. This module does no I/O.
 *
 *	STARTING --success--> HEALTHY --`retries` failures in a row--> UNHEALTHY (final)
 *	    '---------- `retries` failures after the start period ---------^
 *
 * `retries`, the start period and the intervals are settings of the health check. Until the first
 * success, probes run at the start interval, if that is shorter than the normal one. In that phase,
 * failures are ignored until one normal interval after the start period ends; from then on, at most
 * one failure per normal interval is counted. A shorter start interval can therefore make a
 * container healthy sooner, but never makes it unhealthy sooner.
 */
#pragma once

#include "runtime/container/health.h"

#include <stdbool.h>

enum health_state { HEALTH_STARTING, HEALTH_HEALTHY, HEALTH_UNHEALTHY };

struct health {
	enum health_state state;
	uint32_t failing_streak; /* consecutive counted failures */
	uint64_t next_probe_ms;  /* time of the next probe, or UINT64_MAX if there is none */
	uint64_t count_failures_from_ms; /* earlier failures are ignored in HEALTH_STARTING */
};

/** The initial health of a newly started container. */
struct health health_begin(const struct rt_health *check, uint64_t container_started_ms,
			   uint64_t now_ms);
/**
 * The initial health of a container that was healthy before the agent restarted. The next probe is
 * due after `delay_ms`.
 */
struct health health_resume(uint64_t now_ms, uint64_t delay_ms);
/**
 * Records the result of a probe. Returns false only if the probe failed and the failure was
 * ignored.
 */
bool health_record_probe(struct health *h, const struct rt_health *check, bool success,
			 uint64_t probe_began_ms, uint64_t now_ms);
