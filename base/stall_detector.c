#include "base/stall_detector.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"

enum { CHECK_INTERVAL_MS = 1000, STALL_THRESHOLD_MS = 1000 };

static void schedule_check(struct sw_stall_detector *detector)
{
	uint64_t delay_ms = sw_ms_until_next_period(CHECK_INTERVAL_MS);

	detector->due_ms = sw_mono_ms() + delay_ms;
	sw_timer_set(&detector->timer, delay_ms);
}

static void detector_on_timer(struct sw_timer *t)
{
	struct sw_stall_detector *detector = container_of(t, struct sw_stall_detector, timer);
	uint64_t now_ms = sw_mono_ms();

	if (now_ms >= detector->due_ms + STALL_THRESHOLD_MS) {
		detector->stalled_ms += now_ms - detector->due_ms;
		sw_warn("event loop stalled", SW_INT("ms", now_ms - detector->due_ms));
	}
	schedule_check(detector);
}

void sw_stall_detector_start(struct sw_stall_detector *detector, uv_loop_t *loop)
{
	sw_timer_init(&detector->timer, loop, NULL, detector_on_timer);
	schedule_check(detector);
	uv_unref((uv_handle_t *)&detector->timer.uv);
}

void sw_stall_detector_stop(struct sw_stall_detector *detector)
{
	sw_timer_close(&detector->timer);
}
