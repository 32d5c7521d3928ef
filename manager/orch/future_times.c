/*
 * After the clock has been set back, stored times lie in the future. A new task would then count as
 * older than those before it, and delays would last until the clock has caught up.
 */
#include "manager/orch/internal.h"

/* Managers' clocks may differ by this much without causing writes at each change of leader. */
enum { TOLERANCE_MS = 60000 };

static int64_t earlier_of(int64_t a_ms, int64_t b_ms)
{
	return a_ms < b_ms ? a_ms : b_ms;
}

static bool slot_has_future_time(const struct slot *s, int64_t limit_ms)
{
	for (size_t i = 0; i < s->n_tasks; i++)
		if (s->tasks[i]->created_ms > limit_ms || s->tasks[i]->running_ms > limit_ms ||
		    s->tasks[i]->state_ms > limit_ms)
			return true;
	return false;
}

/* The tasks keep their order. */
static void correct_slot(struct service_view *v, const struct slot *s)
{
	int64_t next_created_ms = v->now_ms;

	for (size_t i = s->n_tasks; i-- > 0;) {
		Pb__Task *t = service_view_edit_task(v, s->tasks[i]);

		t->created_ms = next_created_ms = earlier_of(t->created_ms, next_created_ms - 1);
		t->running_ms = earlier_of(t->running_ms, v->now_ms);
		t->state_ms = earlier_of(t->state_ms, v->now_ms);
		t->not_before_ms = earlier_of(t->not_before_ms, v->now_ms);
	}
}

void future_times_correct(struct service_view *v)
{
	int64_t limit_ms = v->now_ms + TOLERANCE_MS;

	for (size_t i = 0; i < v->n_slots; i++)
		if (slot_has_future_time(&v->slots[i], limit_ms) && !service_view_tx_is_full(v))
			correct_slot(v, &v->slots[i]);
	/* The update's own tasks, which are now dated a moment ago, must not precede it. */
	if (v->service->update != NULL && v->service->update->started_ms > limit_ms)
		service_view_edit_service(v)->update->started_ms = v->now_ms - TOLERANCE_MS;
}
