/**
 * Derives a container's health from the results and timing of its probes. This module does no I/O.
 *
 *	STARTING --success--> HEALTHY --`retries` failures in a row--> UNHEALTHY (final)
 *	    '----------------- `retries` counted failures -----------------^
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
	uint64_t count_from_ms;  /* in HEALTH_STARTING, failures before this time don't count */
};

/** The initial health of a container that started at `started_ms`. */
struct health health_begin(const struct rt_health *check, uint64_t started_ms, uint64_t now_ms);
/**
 * The initial health of a container that was healthy before the agent restarted. The next probe is
 * due after `delay_ms`.
 */
struct health health_resume(uint64_t now_ms, uint64_t delay_ms);
/**
 * Records the result of a probe that began at `began_ms`. Returns false only if the probe failed
 * and the failure was not counted.
 */
bool health_record_probe(struct health *h, const struct rt_health *check, bool success,
			 uint64_t began_ms, uint64_t now_ms);
