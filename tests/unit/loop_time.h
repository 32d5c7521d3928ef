/**
 * Functions for freezing and advancing the monotonic clock, which libuv's timers use. Sockets keep
 * working, so timeouts can be tested exactly and without waiting.
 */
#pragma once

#include <stdint.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

/** Runs the loop until the condition holds. Fails after a minute of real time. */
#define LOOP_UNTIL(loop, condition)                                      \
	for (int64_t deadline_ms = real_time_ms() + 60000; !(condition); \
	     uv_run(loop, UV_RUN_NOWAIT))                                \
	assert_true(real_time_ms() < deadline_ms)

static _Atomic int64_t frozen_at_ms;    /* 0 while the clock runs */
static _Atomic int64_t clock_offset_ms; /* how far the running clock is ahead of real time */

static inline int64_t real_time_ms(void)
{
	struct timespec t;

	syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &t);
	return t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

static inline int64_t loop_time_ms(void)
{
	return frozen_at_ms != 0 ? frozen_at_ms : real_time_ms() + clock_offset_ms;
}

/* Overrides the C library's function. */
int clock_gettime(clockid_t id, struct timespec *t)
{
	int64_t ms = loop_time_ms();

	if (id != CLOCK_MONOTONIC && id != CLOCK_MONOTONIC_COARSE)
		return (int)syscall(SYS_clock_gettime, id, t);
	*t = (struct timespec){ms / 1000, ms % 1000 * 1000000};
	return 0;
}

static inline void loop_time_freeze(void)
{
	frozen_at_ms = loop_time_ms();
}

static inline void loop_time_resume(void)
{
	clock_offset_ms = loop_time_ms() - real_time_ms();
	frozen_at_ms = 0;
}

/** Advances the frozen clock. Then runs any expired timers, and any work that they schedule. */
static inline void loop_time_advance(uv_loop_t *loop, int64_t ms)
{
	frozen_at_ms += ms;
	for (int i = 0; i < 20; i++)
		uv_run(loop, UV_RUN_NOWAIT);
}
