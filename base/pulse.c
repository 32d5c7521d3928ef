#include "base/pulse.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"

enum { INTERVAL_MS = 1000, STALL_THRESHOLD_MS = 1000 };

static void schedule_beat(struct sw_pulse *p)
{
	p->due_ms = sw_mono_ms() + INTERVAL_MS;
	sw_timer_set(&p->timer, INTERVAL_MS);
}

static void pulse_on_beat(struct sw_timer *t)
{
	struct sw_pulse *p = container_of(t, struct sw_pulse, timer);
	uint64_t now = sw_mono_ms();

	if (now >= p->due_ms + STALL_THRESHOLD_MS) {
		p->stalled_ms += now - p->due_ms;
		sw_warn("event loop stalled", SW_INT("ms", now - p->due_ms));
	}
	schedule_beat(p);
}

void sw_pulse_start(struct sw_pulse *p, uv_loop_t *loop)
{
	sw_timer_init(&p->timer, loop, NULL, pulse_on_beat);
	schedule_beat(p);
	uv_unref((uv_handle_t *)&p->timer.uv);
}

void sw_pulse_stop(struct sw_pulse *p)
{
	sw_timer_close(&p->timer);
}
