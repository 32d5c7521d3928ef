#include "tests/sim/sim_time.h"

#include "base/mem.h"

struct sim_event {
	uint64_t due_ms, sequence;
	void (*fn)(void *arg, bool should_run); /* see sim_schedule */
	void *arg;
};

void sim_init(struct sim *s, uint64_t seed)
{
	*s = (struct sim){.now_ms = 1000};
	sw_rand_init(&s->rand, seed);
}

static bool is_earlier(const struct sim_event *a, const struct sim_event *b)
{
	return a->due_ms != b->due_ms ? a->due_ms < b->due_ms : a->sequence < b->sequence;
}

static void swap(struct sim_event *a, struct sim_event *b)
{
	struct sim_event t = *a;

	*a = *b;
	*b = t;
}

void sim_schedule(struct sim *s, uint64_t delay_ms, void (*fn)(void *arg, bool should_run),
		  void *arg)
{
	size_t i = s->n_events;

	sw_grow(s->heap, s->heap_capacity, s->n_events + 1);
	s->heap[s->n_events++] =
		(struct sim_event){s->now_ms + delay_ms, s->next_sequence++, fn, arg};
	for (; i > 0 && is_earlier(&s->heap[i], &s->heap[(i - 1) / 2]); i = (i - 1) / 2)
		swap(&s->heap[i], &s->heap[(i - 1) / 2]);
}

static struct sim_event pop_earliest(struct sim *s)
{
	struct sim_event top = s->heap[0];
	size_t i = 0;

	s->heap[0] = s->heap[--s->n_events];
	for (;;) {
		size_t left = 2 * i + 1, earliest = i;

		if (left < s->n_events && is_earlier(&s->heap[left], &s->heap[earliest]))
			earliest = left;
		if (left + 1 < s->n_events && is_earlier(&s->heap[left + 1], &s->heap[earliest]))
			earliest = left + 1;
		if (earliest == i)
			return top;
		swap(&s->heap[i], &s->heap[earliest]);
		i = earliest;
	}
}

bool sim_step(struct sim *s, uint64_t until_ms)
{
	struct sim_event e;

	if (s->n_events == 0 || s->heap[0].due_ms > until_ms) {
		s->now_ms = until_ms;
		return false;
	}
	e = pop_earliest(s);
	s->now_ms = e.due_ms;
	e.fn(e.arg, true);
	return true;
}

void sim_fini(struct sim *s)
{
	while (s->n_events > 0) {
		struct sim_event e = pop_earliest(s);

		e.fn(e.arg, false);
	}
	free(s->heap);
}

bool sim_chance(struct sim *s, unsigned percent)
{
	return sw_rand_below(&s->rand, 100) < percent;
}
