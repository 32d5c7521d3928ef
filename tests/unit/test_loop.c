// links: base
/* Tests the guarantees that base/loop.h adds to those of libuv. */
#include "base/clock.h"
#include "base/loop.h"
#include "base/mem.h"
#include "tests/unit/loop_time.h"

#include <stdatomic.h>
#include <unistd.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { MAX_TIMER_CALLS = 100 };

struct fixture {
	struct sw_refcount refcount; /* counts the open handles: `timer` and `deferred_call` */
	struct sw_timer timer;
	struct sw_deferred deferred_call; /* runs at the end of a loop iteration */
	unsigned n_calls;                 /* how many times the callbacks have run */
	unsigned n_calls_before_deferred; /* `n_calls` when the deferred callback ran */
};

/*
 * Stays busy for more than a millisecond, and then sets its timer to fire again at once. The
 * leader's timer behaves like this in a large cluster.
 */
static void busy_timer_on_due(struct sw_timer *t)
{
	struct fixture *f = container_of(t, struct fixture, timer);
	uint64_t until_ms = sw_mono_ms() + 2;

	while (sw_mono_ms() < until_ms)
		continue;
	if (++f->n_calls < MAX_TIMER_CALLS)
		sw_timer_set(t, 0);
}

static void deferred_call_on_run(struct sw_deferred *call)
{
	struct fixture *f = container_of(call, struct fixture, deferred_call);

	f->n_calls_before_deferred = f->n_calls;
	sw_timer_close(&f->timer);
	sw_deferred_close(&f->deferred_call);
}

static void fixture_on_closed(struct sw_refcount *refcount)
{
	(void)refcount;
}

static void a_timer_that_is_always_due_does_not_block_the_loop(void **state)
{
	struct fixture f = {0};
	uv_loop_t loop;

	(void)state;
	assert_int_equal(uv_loop_init(&loop), 0);
	sw_timer_init(&f.timer, &loop, &f.refcount, busy_timer_on_due);
	sw_deferred_init(&f.deferred_call, &loop, &f.refcount, deferred_call_on_run);
	sw_timer_set(&f.timer, 0);
	sw_deferred_schedule(&f.deferred_call);
	uv_run(&loop, UV_RUN_DEFAULT);
	sw_refcount_call_when_zero(&f.refcount, fixture_on_closed);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_in_range(f.n_calls_before_deferred, 0, 2);
}

static void counting_timer_on_due(struct sw_timer *t)
{
	container_of(t, struct fixture, timer)->n_calls++;
}

static void counting_deferred_call_on_run(struct sw_deferred *call)
{
	container_of(call, struct fixture, deferred_call)->n_calls++;
}

static void callbacks_run_once_and_leave_the_loop_idle(void **state)
{
	struct fixture f = {0};
	uv_loop_t loop;

	(void)state;
	loop_time_freeze();
	uv_loop_init(&loop);
	sw_timer_init(&f.timer, &loop, NULL, counting_timer_on_due);
	sw_deferred_init(&f.deferred_call, &loop, NULL, counting_deferred_call_on_run);
	/*
	 * Advance the clock without running the loop. The timer must not use the loop's cached
	 * time.
	 */
	frozen_at_ms += 500;
	sw_timer_set(&f.timer, 100);
	loop_time_advance(&loop, 99);
	assert_int_equal(f.n_calls, 0);
	loop_time_advance(&loop, 1);
	assert_int_equal(f.n_calls, 1);
	sw_timer_set(&f.timer, 100);
	sw_timer_stop(&f.timer);
	sw_deferred_schedule(&f.deferred_call);
	sw_deferred_schedule(&f.deferred_call);
	loop_time_advance(&loop, 100);
	assert_int_equal(f.n_calls, 2);
	assert_false(uv_loop_alive(&loop));
	sw_timer_close(&f.timer);
	sw_deferred_close(&f.deferred_call);
	loop_time_resume();
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}

/*
 * The next test expects three steps, in this order: a job does its work, the job's completion
 * callback runs, and the job's owner is closed.
 */
static unsigned n_steps_done;

static void count_step(struct sw_job *j)
{
	(void)j;
	n_steps_done++;
}

static void owner_on_closed(struct sw_refcount *refcount)
{
	(void)refcount;
	assert_int_equal(n_steps_done++, 2);
}

static void an_owner_is_closed_only_after_its_job_has_finished(void **state)
{
	(void)state;
	for (int use_own_thread = 0; use_own_thread <= 1; use_own_thread++) {
		struct sw_refcount refcount = {0};
		struct sw_job job = {0};
		uv_loop_t loop;

		n_steps_done = 0;
		uv_loop_init(&loop);
		(use_own_thread ? sw_job_start_on_own_thread
				: sw_job_start)(&job, &loop, &refcount, count_step, count_step);
		sw_refcount_call_when_zero(&refcount, owner_on_closed);
		uv_run(&loop, UV_RUN_DEFAULT);
		assert_int_equal(n_steps_done, 3);
		assert_int_equal(uv_loop_close(&loop), 0);
	}
}

static void a_resolver_error_is_not_mistaken_for_an_errno(void **state)
{
	struct sw_error err;

	(void)state;
	assert_int_equal(sw_fail_uv(&err, UV_EAI_NONAME, "look up example.com"), SW_EUNAVAIL);
	assert_string_equal(err.msg, "look up example.com: unknown node or service");
}

static void *reuse_descriptor(void *closed)
{
	int fd;

	while (!atomic_load_explicit((atomic_bool *)closed, memory_order_relaxed))
		uv_sleep(1);
	fd = openat(AT_FDCWD, "/dev/null", O_WRONLY);
	assert_int_equal(write(fd, "x", 1), 1);
	close(fd);
	closedir(fdopendir(openat(AT_FDCWD, "/", O_RDONLY)));
	return NULL;
}

/* Under the thread sanitizer, this fails unless base/loop.c shows it the close. */
static void a_thread_may_reuse_a_descriptor_that_the_loop_closed(void **state)
{
	atomic_bool closed = false;
	pthread_t thread;
	uv_loop_t loop;
	uv_udp_t udp;
	struct sockaddr_in peer;

	(void)state;
	uv_loop_init(&loop);
	assert_int_equal(pthread_create(&thread, NULL, reuse_descriptor, &closed), 0);
	assert_int_equal(uv_udp_init_ex(&loop, &udp, AF_INET), 0);
	uv_ip4_addr("127.0.0.1", 9, &peer);
	assert_int_equal(uv_udp_connect(&udp, (struct sockaddr *)&peer), 0); /* sends nothing */
	uv_close((uv_handle_t *)&udp, NULL);
	atomic_store_explicit(&closed, true, memory_order_relaxed);
	assert_int_equal(pthread_join(thread, NULL), 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_timer_that_is_always_due_does_not_block_the_loop),
		cmocka_unit_test(callbacks_run_once_and_leave_the_loop_idle),
		cmocka_unit_test(an_owner_is_closed_only_after_its_job_has_finished),
		cmocka_unit_test(a_resolver_error_is_not_mistaken_for_an_errno),
		cmocka_unit_test(a_thread_may_reuse_a_descriptor_that_the_loop_closed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
