/**
 * Functions for freezing and advancing the monotonic clock, which libuv's timers use. Sockets keep
 * working, so timeouts can be tested exactly and without waiting.
 *
 * Even while it runs, this clock leaves out the time in which the process was stalled. So a test
 * that includes this header never sees a deadline pass only because the host was busy.
 */
#pragma once

#include <dlfcn.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

/** Runs the loop until the condition holds. Fails after a minute of real time. */
#define LOOP_UNTIL(loop, condition)                                      \
	for (int64_t deadline_ms = real_time_ms() + 60000; !(condition); \
	     uv_run(loop, UV_RUN_NOWAIT))                                \
	assert_true(real_time_ms() < deadline_ms)

enum { CLOCK_STEP_MAX_MS = 25 }; /* a longer gap between two readings is a stall */

static _Atomic int64_t frozen_at_ms;    /* 0 while the clock runs */
static _Atomic int64_t clock_offset_ms; /* how far the test has moved the running clock */

static inline int64_t real_time_ms(void)
{
	struct timespec t;

	syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &t);
	return t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

/* The order is relaxed, because a stricter one would hide races from the thread sanitizer. */
static inline int64_t time_without_stalls_ms(void)
{
	static _Atomic int64_t last_reading_ms, total_ms;
	int64_t last_ms = atomic_load_explicit(&last_reading_ms, memory_order_relaxed);
	int64_t now_ms = real_time_ms(), step_ms = 0;

	if (atomic_compare_exchange_strong_explicit(&last_reading_ms, &last_ms, now_ms,
						    memory_order_relaxed, memory_order_relaxed))
		step_ms = now_ms - last_ms;
	if (last_ms != 0 && step_ms > CLOCK_STEP_MAX_MS)
		step_ms = CLOCK_STEP_MAX_MS;
	return atomic_fetch_add_explicit(&total_ms, step_ms, memory_order_relaxed) + step_ms;
}

static __typeof__(epoll_pwait) *real_epoll_pwait;

__attribute__((constructor)) static void loop_time_init(void)
{
	real_epoll_pwait = (__typeof__(epoll_pwait) *)dlsym(RTLD_NEXT, "epoll_pwait");
	(void)time_without_stalls_ms();
}

/* Makes libuv sleep in short steps, so that waiting for a timer does not look like a stall. */
int epoll_pwait(int fd, struct epoll_event *events, int n, int timeout_ms, const sigset_t *mask)
{
	return real_epoll_pwait(fd, events, n,
				timeout_ms < CLOCK_STEP_MAX_MS ? timeout_ms : CLOCK_STEP_MAX_MS,
				mask);
}

int epoll_wait(int fd, struct epoll_event *events, int n, int timeout_ms)
{
	return epoll_pwait(fd, events, n, timeout_ms, NULL);
}

static inline int64_t loop_time_ms(void)
{
	return frozen_at_ms != 0 ? frozen_at_ms : time_without_stalls_ms() + clock_offset_ms;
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
	clock_offset_ms = loop_time_ms() - time_without_stalls_ms();
	frozen_at_ms = 0;
}

/** Advances the frozen clock. Then runs any expired timers, and any work that they schedule. */
static inline void loop_time_advance(uv_loop_t *loop, int64_t ms)
{
	frozen_at_ms += ms;
	for (int i = 0; i < 20; i++)
		uv_run(loop, UV_RUN_NOWAIT);
}
