#include "agent/http/farewell.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/list.h"
#include "base/mem.h"

enum { LIMIT_MS = 30000, POLL_MS = 100 };

struct farewell_waiter {
	struct farewell_waiter *next;
	void (*cb)(void *arg);
	void *arg;
};

static void farewell_on_timer(struct sw_timer *timer)
{
	struct farewell *f = container_of(timer, struct farewell, timer);

	if (sw_mono_ms() < f->deadline_ms && f->has_visitors(f)) {
		sw_timer_set(timer, POLL_MS);
		return;
	}
	while (f->waiters != NULL) {
		struct farewell_waiter *w = f->waiters;

		f->waiters = w->next;
		w->cb(w->arg);
		free(w);
	}
}

void farewell_init(struct farewell *f, uv_loop_t *loop, bool (*has_visitors)(struct farewell *f))
{
	*f = (struct farewell){.has_visitors = has_visitors};
	sw_timer_init(&f->timer, loop, NULL, farewell_on_timer);
}

void farewell_begin(struct farewell *f)
{
	if (!farewell_has_begun(f))
		f->deadline_ms = sw_mono_ms() + LIMIT_MS;
}

bool farewell_has_begun(const struct farewell *f)
{
	return f->deadline_ms != 0;
}

void farewell_wait(struct farewell *f, void (*cb)(void *arg), void *arg)
{
	struct farewell_waiter *w = sw_new(struct farewell_waiter);

	SW_ASSERT(farewell_has_begun(f));
	*w = (struct farewell_waiter){f->waiters, cb, arg};
	f->waiters = w;
	sw_timer_set(&f->timer, 0);
}
