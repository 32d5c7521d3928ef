#include "agent/history/trends.h"

#include <stdlib.h>
#include <string.h>

enum { MEMORY_END_PERCENT = 85, MEMORY_END_SAMPLES = 3 };
enum { ERRORS_MIN = 10, ERRORS_PERCENT = 10, BAD_SAMPLES_MIN = 3, ERRORS_END_PERCENT = 5 };
enum { PERIODS_PER_HOUR = 60 / TREND_DISK_PERIOD_SAMPLES, DISK_HOURS = 24, DISK_END_HOURS = 48 };

static void push(uint64_t *values, size_t n, uint64_t newest)
{
	memmove(values + 1, values, (n - 1) * sizeof *values);
	values[0] = newest;
}

bool memory_trend_add(struct memory_trend *t, unsigned percent)
{
	bool is_against = t->is_on ? percent < MEMORY_END_PERCENT : percent >= TREND_MEMORY_PERCENT;

	t->n_against = is_against ? t->n_against + 1 : 0;
	if (t->n_against == (t->is_on ? MEMORY_END_SAMPLES : TREND_MEMORY_SAMPLES))
		*t = (struct memory_trend){.is_on = !t->is_on};
	return t->is_on;
}

/* Several samples must be bad, so that the burst of errors during a restart raises no alert. */
bool error_trend_add(struct error_trend *t, uint64_t n_requests, uint64_t n_errors)
{
	unsigned n_bad = 0;

	t->n_requests += n_requests - t->requests[TREND_ERROR_SAMPLES - 1];
	t->n_errors += n_errors - t->errors[TREND_ERROR_SAMPLES - 1];
	push(t->requests, TREND_ERROR_SAMPLES, n_requests);
	push(t->errors, TREND_ERROR_SAMPLES, n_errors);
	for (size_t i = 0; i < TREND_ERROR_SAMPLES; i++)
		n_bad += t->errors[i] > 0 && t->errors[i] * 100 >= t->requests[i] * ERRORS_PERCENT;
	if (t->is_on)
		t->is_on =
			t->n_errors > 0 && t->n_errors * 100 >= t->n_requests * ERRORS_END_PERCENT;
	else
		t->is_on = n_bad >= BAD_SAMPLES_MIN && t->n_errors >= ERRORS_MIN &&
			   t->n_errors * 100 >= t->n_requests * ERRORS_PERCENT;
	return t->is_on;
}

static int compare_losses(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return (x > y) - (x < y);
}

/* Returns the least free space in the half hour that ended `age` periods ago. */
static uint64_t low_point(const struct disk_trend *t, size_t age)
{
	uint64_t low = UINT64_MAX;

	for (size_t i = age; i <= age + PERIODS_PER_HOUR / 2; i++)
		low = t->free_bytes[i] < low ? t->free_bytes[i] : low;
	return low;
}

/*
 * A pull or a build takes space in only a few periods, so the disk must have been filling fast
 * enough in all but one. A rotated log gives its space back, so the low point must have fallen that
 * fast too.
 */
bool disk_trend_add(struct disk_trend *t, uint64_t free_bytes)
{
	uint64_t losses[TREND_DISK_PERIODS];

	if (t->n_samples++ % TREND_DISK_PERIOD_SAMPLES != 0)
		return t->is_on;
	push(t->free_bytes, TREND_DISK_PERIODS + 1, free_bytes);
	if (t->n_samples <= TREND_DISK_PERIODS * TREND_DISK_PERIOD_SAMPLES)
		return false;
	for (size_t i = 0; i < TREND_DISK_PERIODS; i++) {
		uint64_t before = t->free_bytes[i + 1], after = t->free_bytes[i];

		losses[i] = before > after ? before - after : 0;
	}
	qsort(losses, TREND_DISK_PERIODS, sizeof *losses, compare_losses);
	t->bytes_per_hour = losses[TREND_DISK_PERIODS / 2] * PERIODS_PER_HOUR;
	if (t->is_on)
		t->is_on = t->bytes_per_hour * DISK_END_HOURS > free_bytes;
	else
		t->is_on = losses[1] * PERIODS_PER_HOUR * DISK_HOURS > free_bytes &&
			   low_point(t, PERIODS_PER_HOUR / 2) >
				   low_point(t, 0) + free_bytes / DISK_HOURS / 2;
	return t->is_on;
}
