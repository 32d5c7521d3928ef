#include "agent/task/health.h"

static uint64_t probe_interval_ms(const struct health *h, const struct rt_health_config *check)
{
	return h->state == HEALTH_STARTING && check->start_interval_ms < check->interval_ms
		       ? check->start_interval_ms
		       : check->interval_ms;
}

struct health health_begin(const struct rt_health_config *check, uint64_t container_started_ms,
			   uint64_t now_ms)
{
	struct health h = {
		.state = HEALTH_STARTING,
		.ignore_failures_until_ms =
			container_started_ms + check->start_period_ms + check->interval_ms,
	};

	h.next_probe_ms = now_ms + probe_interval_ms(&h, check);
	return h;
}

struct health health_resume(uint64_t now_ms, uint64_t delay_ms)
{
	return (struct health){.state = HEALTH_HEALTHY, .next_probe_ms = now_ms + delay_ms};
}

bool health_expire(struct health *h, const struct rt_health_config *check, uint64_t now_ms)
{
	if (h->state != HEALTH_STARTING ||
	    now_ms < h->ignore_failures_until_ms + (check->retries - 1) * check->interval_ms)
		return false;
	h->state = HEALTH_UNHEALTHY;
	h->failing_streak = check->retries;
	return true;
}

bool health_record_probe(struct health *h, const struct rt_health_config *check, bool success,
			 uint64_t probe_started_ms, uint64_t now_ms)
{
	bool should_count_probe = success || h->state != HEALTH_STARTING ||
				  probe_started_ms >= h->ignore_failures_until_ms;

	if (success) {
		h->state = HEALTH_HEALTHY;
		h->failing_streak = 0;
	} else if (should_count_probe) {
		h->failing_streak++;
		/*
		 * During startup, probes run more often. At most one failure is counted per normal
		 * interval, so that the retries are not used up sooner.
		 */
		h->ignore_failures_until_ms = probe_started_ms + check->interval_ms;
		if (h->failing_streak >= check->retries)
			h->state = HEALTH_UNHEALTHY;
	}
	h->next_probe_ms = now_ms + probe_interval_ms(h, check);
	return should_count_probe;
}
