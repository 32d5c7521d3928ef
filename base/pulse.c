#include "base/pulse.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"

enum { INTERVAL_MS = 1000, STALL_THRESHOLD_MS = 1000 };

static void schedule_check(struct sw_pulse *detector)
{
	detector->due_ms = sw_mono_ms() + INTERVAL_MS;
	sw_timer_set(&detector->timer, INTERVAL_MS);
}

static void detector_on_timer(struct sw_timer *t)
{
	struct sw_pulse *detector = container_of(t, struct sw_pulse, timer);
	uint64_t now = sw_mono_ms();

	if (now >= detector->due_ms + STALL_THRESHOLD_MS) {
		detector->stalled_ms += now - detector->due_ms;
		sw_warn("event loop stalled", SW_INT("ms", now - detector->due_ms));
	}
	schedule_check(detector);
}

void sw_pulse_start(struct sw_pulse *detector, uv_loop_t *loop)
{
	sw_timer_init(&detector->timer, loop, NULL, detector_on_timer);
	schedule_check(detector);
	uv_unref((uv_handle_t *)&detector->timer.uv);
}

void sw_pulse_stop(struct sw_pulse *detector)
{
	sw_timer_close(&detector->timer);
}
