/**
 * Decides from a series of samples whether something deserves an alert. Each function takes the
 * next sample, and returns whether the alert is on. An alert ends at a lower level than it begins.
 * A zeroed struct is the state before the first sample. This module does no I/O.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { TREND_MEMORY_PERCENT = 90, TREND_MEMORY_SAMPLES = 10 };

struct memory_trend {
	bool is_on;
	unsigned n_against; /* consecutive samples that speak for a change */
};

/** `percent` is the share of its limit that the largest task takes up. */
bool memory_trend_add(struct memory_trend *t, unsigned percent);

enum { TREND_ERROR_SAMPLES = 5 };

struct error_trend {
	bool is_on;
	uint64_t requests[TREND_ERROR_SAMPLES], errors[TREND_ERROR_SAMPLES]; /* newest first */
	uint64_t n_requests, n_errors;                                       /* their sums */
};

bool error_trend_add(struct error_trend *t, uint64_t n_requests, uint64_t n_errors);

enum { TREND_DISK_PERIODS = 6, TREND_DISK_PERIOD_SAMPLES = 10 };

struct disk_trend {
	bool is_on;
	uint64_t n_samples;
	uint64_t free_bytes[TREND_DISK_PERIODS + 1]; /* at the end of each period, newest first */
	uint64_t bytes_per_hour;                     /* the typical loss; set while it is on */
};

/** The samples are taken to be a minute apart. */
bool disk_trend_add(struct disk_trend *t, uint64_t free_bytes);
