/**
 * Wraps the libuv features that we use, other than streams: one-shot timers, callbacks deferred to
 * the end of the current loop iteration, and jobs that run on another thread.
 *
 * Each struct in this header is embedded in the object that owns it. Setting a timer or starting a
 * job never runs its callback synchronously. After sw_timer_close or sw_deferred_close, the struct
 * must stay valid until the next loop iteration. Use a struct sw_refcount to learn when the owner
 * can be freed.
 */
#pragma once

#include "base/error.h"

#include <uv.h>

/**
 * Counts an object's open handles, and reports when the object can be freed. The owner registers
 * a callback with sw_refcount_call_when_zero. The callback fires exactly once.
 */
struct sw_refcount {
	unsigned n_open_handles;
	bool closing; /* true once the owner has called sw_refcount_call_when_zero */
	void (*cb)(struct sw_refcount *);
};

/** These functions increment and decrement the count. They do nothing if `refcount` is NULL. */
void sw_refcount_acquire(struct sw_refcount *refcount);
void sw_refcount_release(struct sw_refcount *refcount);
/**
 * Requests a callback when the count reaches zero. If the count is already zero, the callback fires
 * inside this call.
 */
void sw_refcount_call_when_zero(struct sw_refcount *refcount, void (*cb)(struct sw_refcount *));

/** One-shot timer. Setting it again replaces the earlier deadline. */
struct sw_timer {
	uv_timer_t uv;
	void (*cb)(struct sw_timer *);
	struct sw_refcount *refcount;
};

/** `refcount`, if not NULL, counts the timer as an open handle until the timer has been closed. */
void sw_timer_init(struct sw_timer *t, uv_loop_t *loop, struct sw_refcount *refcount,
		   void (*cb)(struct sw_timer *));
void sw_timer_set(struct sw_timer *t, uint64_t delay_ms);
void sw_timer_stop(struct sw_timer *t);
bool sw_timer_is_set(const struct sw_timer *t);
void sw_timer_close(struct sw_timer *t);

/**
 * A deferred callback. It runs at the end of the loop iteration in which it was scheduled, and only
 * once, even if it was scheduled several times.
 */
struct sw_deferred {
	uv_check_t check;
	uv_idle_t idle; /* keeps the loop from blocking while a call is pending */
	void (*cb)(struct sw_deferred *);
	struct sw_refcount *refcount;
	bool scheduled;
};

void sw_deferred_init(struct sw_deferred *d, uv_loop_t *loop, struct sw_refcount *refcount,
		      void (*cb)(struct sw_deferred *));
void sw_deferred_schedule(struct sw_deferred *d);
void sw_deferred_close(struct sw_deferred *d);

/**
 * A job that may block. `work` runs in libuv's thread pool, and `done` then runs on the loop. The
 * loop keeps running during `work`, so `work` must not touch data that the loop is using.
 */
struct sw_job {
	union {
		uv_work_t uv; /* in the thread pool */
		struct {      /* on a dedicated thread */
			uv_async_t thread_ended;
			uv_thread_t thread;
		};
	};
	void (*work)(struct sw_job *);
	void (*done)(struct sw_job *);
	struct sw_refcount *refcount;
};

void sw_job_start(struct sw_job *j, uv_loop_t *loop, struct sw_refcount *refcount,
		  void (*work)(struct sw_job *), void (*done)(struct sw_job *));

/**
 * Like sw_job_start, but on a dedicated thread. Use it for work that may take minutes or wait for a
 * server, because the shared pool has only four threads. The caller must limit how many such jobs
 * run at once.
 */
void sw_job_start_on_own_thread(struct sw_job *j, uv_loop_t *loop, struct sw_refcount *refcount,
				void (*work)(struct sw_job *), void (*done)(struct sw_job *));

/** Like sw_fail_sys, but for a libuv status code. */
int sw_fail_uv(struct sw_error *err, int status, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
