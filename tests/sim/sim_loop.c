#include "tests/sim/sim_loop.h"

#include "base/clock.h"
#include "base/loop.h"
#include "base/mem.h"

#include <stdio.h>

enum {
	WALL_OFFSET_MS = 1000000, /* the wall-clock time at which the simulation starts */
	MAX_JOB_MS = 20           /* the longest time that a thread-pool job (sw_job) takes */
};

/* ---- clocks and processor count ---- */

static const struct sim *clock_source;

void sim_set_clock_source(const struct sim *sim)
{
	clock_source = sim;
}

uint64_t sw_mono_ms(void)
{
	return clock_source->now_ms;
}

uint64_t sw_mono_us(void)
{
	return clock_source->now_ms * 1000;
}

int64_t sw_wall_ms(void)
{
	return (int64_t)clock_source->now_ms + WALL_OFFSET_MS;
}

/* Unlike the real function, this stub prints the simulated time in milliseconds. */
char *sw_time_rfc3339(int64_t wall_ms, char buf[32])
{
	snprintf(buf, 32, "%lld ms", (long long)wall_ms - WALL_OFFSET_MS);
	return buf;
}

unsigned uv_available_parallelism(void)
{
	return 2;
}

/* ---- the loop ---- */

/* The pending callback of a timer, a deferred call (sw_deferred) or a job. */
struct loop_event {
	struct sim_process *process;
	void (*fn)(void *owner);
	void *owner; /* the timer, deferred call or job; NULL if the event was canceled */
	struct loop_event *next;
};

/*
 * The events of killed processes are never freed. They are kept in this list so that the leak
 * sanitizer does not report them.
 */
static struct loop_event *orphaned_events;

/* `should_run` is false if the simulation ended before the event could fire. */
static void loop_event_on_fire(void *arg, bool should_run)
{
	struct loop_event *event = arg;

	if (event->owner != NULL && (!should_run || event->process->dead)) {
		event->next = orphaned_events;
		orphaned_events = event;
		return;
	}
	if (event->owner != NULL)
		event->fn(event->owner);
	free(event);
}

static struct loop_event *schedule_once(uv_loop_t *loop, uint64_t delay_ms, void (*fn)(void *owner),
					void *owner)
{
	struct loop_event *event = sw_new(struct loop_event);

	*event = (struct loop_event){.process = sim_process_of(loop), .fn = fn, .owner = owner};
	sim_schedule(event->process->sim, delay_ms, loop_event_on_fire, event);
	return event;
}

void sim_process_init(struct sim_process *p, struct sim *sim)
{
	*p = (struct sim_process){.sim = sim};
}

struct sim_process *sim_process_of(uv_loop_t *loop)
{
	return container_of(loop, struct sim_process, loop);
}

void sw_timer_init(struct sw_timer *t, uv_loop_t *loop, struct sw_refcount *refcount,
		   void (*cb)(struct sw_timer *))
{
	t->uv.loop = loop;
	t->uv.data = NULL; /* points to a struct loop_event while the timer is set */
	t->refcount = refcount;
	t->cb = cb;
}

static void timer_on_fire(void *owner)
{
	struct sw_timer *t = owner;

	t->uv.data = NULL;
	t->cb(t);
}

void sw_timer_stop(struct sw_timer *t)
{
	if (t->uv.data != NULL)
		((struct loop_event *)t->uv.data)->owner = NULL;
	t->uv.data = NULL;
}

void sw_timer_set(struct sw_timer *t, uint64_t delay_ms)
{
	sw_timer_stop(t);
	t->uv.data = schedule_once(t->uv.loop, delay_ms > 0 ? delay_ms : 1, timer_on_fire, t);
}

void sw_deferred_init(struct sw_deferred *d, uv_loop_t *loop, struct sw_refcount *refcount,
		      void (*cb)(struct sw_deferred *))
{
	*d = (struct sw_deferred){.cb = cb, .refcount = refcount};
	d->check.loop = loop;
}

static void deferred_on_fire(void *owner)
{
	struct sw_deferred *d = owner;

	d->scheduled = false;
	d->cb(d);
}

void sw_deferred_schedule(struct sw_deferred *d)
{
	if (!d->scheduled)
		(void)schedule_once(d->check.loop, 0, deferred_on_fire, d);
	d->scheduled = true;
}

static void job_on_fire(void *owner)
{
	struct sw_job *j = owner;

	j->work(j);
	j->done(j);
}

void sw_job_start(struct sw_job *j, uv_loop_t *loop, struct sw_refcount *refcount,
		  void (*work)(struct sw_job *), void (*done)(struct sw_job *))
{
	j->work = work;
	j->done = done;
	j->refcount = refcount;
	(void)schedule_once(loop, sw_rand_below(&sim_process_of(loop)->sim->rand, MAX_JOB_MS),
			    job_on_fire, j);
}
