/**
 * Derives a container's health from the results of its probes and the time. It does no I/O.
 *
 *	STARTING --success--> HEALTHY --retries failures in a row--> UNHEALTHY (final)
 *	    '---------------- retries failures that count ---------------^
 *
 * Until the first success, probes run at the start interval. Failures in that time count as if the probes had run at the check's normal interval, beginning one interval after the start period: early probes detect a
 * healthy container sooner, but never fail it sooner.
 */
#pragma once

#include "runtime/container/health.h"

#include <stdbool.h>

enum health_state { HEALTH_STARTING, HEALTH_HEALTHY, HEALTH_UNHEALTHY };

struct health {
	enum health_state state;
	uint32_t streak;     /* consecutive counted failures */
	uint64_t next_ms;    /* time of the next probe, or UINT64_MAX if there is none */
	uint64_t counted_ms; /* in HEALTH_STARTING, failures before this time don't count */
};

/** The initial health of a container that started at `started_ms`. */
struct health health_begin(const struct rt_health *check, uint64_t started_ms, uint64_t now_ms);
/**
 * The initial health of a container that was healthy when an earlier agent last checked; the next
 * probe runs after first_ms.
 */
struct health health_resume(uint64_t now_ms, uint64_t first_ms);
/**
 * Records the result of a probe that began at `began_ms`. Returns true if the probe succeeded or
 * its failure counted.
 */
bool health_record_probe(struct health *h, const struct rt_health *check, bool success,
			 uint64_t began_ms, uint64_t now_ms);
