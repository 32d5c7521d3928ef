#include "agent/self_checks.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/self_check.h"

static const struct row {
	enum part part;
	struct sw_check_kind kind;
} rows[] = {};

struct self_checks {
	struct sw_timer timer;
	struct sw_check checks[sizeof rows / sizeof *rows];
};

static void checks_on_timer(struct sw_timer *t)
{
	struct self_checks *s = container_of(t, struct self_checks, timer);

	sw_timer_set(t, sw_ms_until_next_period(1000));
	for (size_t i = 0; i != SW_COUNT(rows); i++)
		sw_check_tick(&s->checks[i]);
}

struct self_checks *self_checks_new(uv_loop_t *loop, void *const parts[PART_COUNT])
{
	struct self_checks *s = sw_new(struct self_checks);

	for (size_t i = 0; i != SW_COUNT(rows); i++)
		s->checks[i] = (struct sw_check){&rows[i].kind, parts[rows[i].part]};
	sw_timer_init(&s->timer, loop, NULL, checks_on_timer);
	sw_timer_set(&s->timer, 0);
	return s;
}
