#include "base/loop.h"

#include "base/assert.h"
#include "base/mem.h"

#include <stdarg.h>
#include <stdio.h>

#ifdef __SANITIZE_THREAD__
#include <dlfcn.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { MAX_SYSCALL_ARGUMENTS = 6 };

static long (*libc_syscall)(long, ...);

/* Other constructors make system calls too, so this one has the first priority that is ours to use. */
__attribute__((constructor(101))) static void find_libc_syscall(void)
{
	*(void **)&libc_syscall = dlsym(RTLD_NEXT, "syscall");
}

/*
 * libuv closes descriptors with a raw system call, which the thread sanitizer does not see. It would
 * take the next file with that number for the old one, and report a race when a job's thread reads
 * or writes it. This replaces the C library's function, so that the sanitizer sees every close.
 */
long syscall(long number, ...)
{
	long a[MAX_SYSCALL_ARGUMENTS];
	va_list ap;

	va_start(ap, number);
	for (size_t i = 0; i < SW_COUNT(a); i++)
		a[i] = va_arg(ap, long);
	va_end(ap);
	if (number == SYS_close)
		return close((int)a[0]);
	return libc_syscall(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

/*
 * Nor does the sanitizer see every way to get a descriptor, such as openat. So it can wrongly report
 * races in the calls below. They only create, watch or close descriptors, and access no shared memory.
 * Patterns are matched against the full symbol, although reports print it without the prefix.
 */
const char *__tsan_default_suppressions(void);
const char *__tsan_default_suppressions(void)
{
	return "race_top:^__interceptor_close$\n"
	       "race_top:^__interceptor_closedir$\n"
	       "race_top:^__interceptor_socket$\n"
	       "race_top:^__interceptor_socketpair$\n"
	       "race_top:^__interceptor_open$\n"
	       "race_top:^__interceptor_open64$\n"
	       "race_top:^__interceptor_opendir$\n"
	       "race_top:^__interceptor_accept$\n"
	       "race_top:^__interceptor_pipe$\n"
	       "race_top:^__interceptor_accept4$\n"
	       "race_top:^__interceptor_pipe2$\n"
	       "race_top:^__interceptor_dup3$\n"
	       "race_top:^__interceptor_epoll_create1$\n"
	       "race_top:^__interceptor_epoll_ctl$\n"
	       "race_top:^__interceptor_eventfd$\n";
}
#endif

/* ---- sw_refcount: counts an object's open handles, and reports when it can be freed ---- */

void sw_refcount_acquire(struct sw_refcount *refcount)
{
	if (refcount != NULL)
		refcount->n_open_handles++;
}

void sw_refcount_release(struct sw_refcount *refcount)
{
	if (refcount == NULL)
		return;
	SW_ASSERT(refcount->n_open_handles > 0);
	if (--refcount->n_open_handles == 0 && refcount->closing)
		refcount->cb(refcount);
}

void sw_refcount_call_when_zero(struct sw_refcount *refcount, void (*cb)(struct sw_refcount *))
{
	SW_ASSERT(!refcount->closing);
	refcount->closing = true;
	refcount->cb = cb;
	if (refcount->n_open_handles == 0)
		cb(refcount);
}

/* ---- sw_timer: a one-shot timer ---- */

static void timer_on_fire(uv_timer_t *uv)
{
	struct sw_timer *t = container_of(uv, struct sw_timer, uv);

	t->cb(t);
}

static void timer_on_close(uv_handle_t *uv)
{
	struct sw_timer *t = container_of((uv_timer_t *)uv, struct sw_timer, uv);

	sw_refcount_release(t->refcount);
}

void sw_timer_init(struct sw_timer *t, uv_loop_t *loop, struct sw_refcount *refcount,
		   void (*cb)(struct sw_timer *))
{
	SW_ASSERT(uv_timer_init(loop, &t->uv) == 0);
	t->cb = cb;
	t->refcount = refcount;
	sw_refcount_acquire(refcount);
}

void sw_timer_set(struct sw_timer *t, uint64_t delay_ms)
{
	uv_update_time(t->uv.loop);
	/*
	 * libuv runs all timers that are due before it polls sockets again. A timer that rearmed
	 * itself with a delay of 0 would therefore starve everything else, so the minimum is 1 ms.
	 */
	SW_ASSERT(uv_timer_start(&t->uv, timer_on_fire, delay_ms > 0 ? delay_ms : 1, 0) == 0);
}

void sw_timer_stop(struct sw_timer *t)
{
	uv_timer_stop(&t->uv);
}

bool sw_timer_is_set(const struct sw_timer *t)
{
	return uv_is_active((const uv_handle_t *)&t->uv) != 0;
}

void sw_timer_close(struct sw_timer *t)
{
	uv_close((uv_handle_t *)&t->uv, timer_on_close);
}

/* ---- sw_deferred: a callback deferred to the end of the loop iteration ---- */

static void deferred_on_check(uv_check_t *check)
{
	struct sw_deferred *d = container_of(check, struct sw_deferred, check);

	if (!d->scheduled)
		return;
	d->scheduled = false;
	uv_idle_stop(&d->idle);
	uv_check_stop(&d->check);
	d->cb(d);
}

/* This does nothing. The idle handle is active only to keep the loop from blocking. */
static void deferred_on_idle(uv_idle_t *idle)
{
	(void)idle;
}

static void deferred_on_check_closed(uv_handle_t *uv)
{
	struct sw_deferred *d = container_of((uv_check_t *)uv, struct sw_deferred, check);

	sw_refcount_release(d->refcount);
}

static void deferred_on_idle_closed(uv_handle_t *uv)
{
	struct sw_deferred *d = container_of((uv_idle_t *)uv, struct sw_deferred, idle);

	sw_refcount_release(d->refcount);
}

void sw_deferred_init(struct sw_deferred *d, uv_loop_t *loop, struct sw_refcount *refcount,
		      void (*cb)(struct sw_deferred *))
{
	SW_ASSERT(uv_check_init(loop, &d->check) == 0);
	SW_ASSERT(uv_idle_init(loop, &d->idle) == 0);
	d->cb = cb;
	d->refcount = refcount;
	d->scheduled = false;
	sw_refcount_acquire(refcount); /* once for each handle */
	sw_refcount_acquire(refcount);
}

void sw_deferred_schedule(struct sw_deferred *d)
{
	if (d->scheduled)
		return;
	d->scheduled = true;
	uv_idle_start(&d->idle, deferred_on_idle);
	uv_check_start(&d->check, deferred_on_check);
}

void sw_deferred_close(struct sw_deferred *d)
{
	uv_close((uv_handle_t *)&d->check, deferred_on_check_closed);
	uv_close((uv_handle_t *)&d->idle, deferred_on_idle_closed);
}

/* ---- sw_job: work that runs on another thread ---- */

static void run_pooled_job(uv_work_t *uv)
{
	struct sw_job *j = container_of(uv, struct sw_job, uv);

	j->work(j);
}

static void job_on_done(uv_work_t *uv, int status)
{
	struct sw_job *j = container_of(uv, struct sw_job, uv);
	struct sw_refcount *refcount = j->refcount;

	(void)status; /* always 0, because we never call uv_cancel */
	j->done(j);
	sw_refcount_release(refcount);
}

void sw_job_start(struct sw_job *j, uv_loop_t *loop, struct sw_refcount *refcount,
		  void (*work)(struct sw_job *), void (*done)(struct sw_job *))
{
	j->work = work;
	j->done = done;
	j->refcount = refcount;
	sw_refcount_acquire(refcount);
	SW_ASSERT(uv_queue_work(loop, &j->uv, run_pooled_job, job_on_done) == 0);
}

static void run_dedicated_job(void *arg)
{
	struct sw_job *j = arg;

	j->work(j);
	uv_async_send(&j->thread_ended);
}

static void job_on_async_closed(uv_handle_t *h)
{
	struct sw_job *j = container_of((uv_async_t *)h, struct sw_job, thread_ended);
	struct sw_refcount *refcount = j->refcount;

	j->done(j);
	sw_refcount_release(refcount);
}

static void job_on_thread_ended(uv_async_t *h)
{
	struct sw_job *j = container_of(h, struct sw_job, thread_ended);

	uv_thread_join(&j->thread);
	uv_close((uv_handle_t *)h, job_on_async_closed);
}

void sw_job_start_on_own_thread(struct sw_job *j, uv_loop_t *loop, struct sw_refcount *refcount,
				void (*work)(struct sw_job *), void (*done)(struct sw_job *))
{
	j->work = work;
	j->done = done;
	j->refcount = refcount;
	sw_refcount_acquire(refcount);
	SW_ASSERT(uv_async_init(loop, &j->thread_ended, job_on_thread_ended) == 0);
	SW_ASSERT(uv_thread_create(&j->thread, run_dedicated_job, j) == 0);
}

/* ---- errors ---- */

int sw_fail_uv(struct sw_error *err, int status, const char *fmt, ...)
{
	char context[256];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(context, sizeof context, fmt, ap);
	va_end(ap);
	/*
	 * On Linux, libuv's codes are negative errno values, except those for name resolution
	 * (-3000 and below).
	 */
	if (status > -3000)
		return sw_fail_sys(err, -status, "%s", context);
	return sw_fail(err, SW_EUNAVAIL, "%s: %s", context, uv_strerror(status));
}
