#include "agent/volume/meeting.h"

#include "agent/project/lock.h"
#include "base/clock.h"
#include "base/mem.h"

void meeting_init(struct meeting *m, size_t n_seats)
{
	pthread_mutex_init(&m->lock, NULL);
	m->seats = sw_new_n(stage_record, n_seats);
	m->n_seats = n_seats;
}

void meeting_fini(struct meeting *m)
{
	pthread_mutex_destroy(&m->lock);
	free(m->seats);
}

void meeting_reach(struct meeting *m, size_t seat, unsigned stage)
{
	HOLD_LOCK(&m->lock);

	stages_reach(&m->seats[seat], stage);
}

static bool fill_empty_seat(struct meeting *m, size_t seat, unsigned stage)
{
	HOLD_LOCK(&m->lock);

	if (m->seats[seat] != 0)
		return false;
	stages_reach(&m->seats[seat], stage);
	return true;
}

bool meeting_give_up_on(struct meeting *m, size_t seat)
{
	return fill_empty_seat(m, seat, STAGE_LAST);
}

bool meeting_sit_down(struct meeting *m, size_t seat)
{
	return fill_empty_seat(m, seat, 1);
}

bool meeting_is_past(struct meeting *m, unsigned stage)
{
	HOLD_LOCK(&m->lock);

	return stages_are_past(m->seats, m->n_seats, stage);
}

static enum stage_verdict judge(struct meeting *m, unsigned stage)
{
	HOLD_LOCK(&m->lock);

	return stages_judge(m->seats, m->n_seats, stage);
}

/* Tasks may be frozen during a short wait, and a long one should cost nothing. */
uint64_t meeting_poll_ms(uint64_t waited_ms)
{
	enum { POLL_MAX_MS = 100 };

	return waited_ms / 16 < POLL_MAX_MS ? 1 + waited_ms / 16 : POLL_MAX_MS;
}

int meeting_await(struct meeting *m, struct worker *w, unsigned stage, uint64_t timeout_ms,
		  bool *ret_is_complete, struct sw_error *err)
{
	uint64_t began_ms = sw_mono_ms();
	enum stage_verdict verdict;

	*ret_is_complete = false;
	while ((verdict = judge(m, stage)) == STAGE_AWAITED) {
		uint64_t waited_ms = sw_mono_ms() - began_ms;
		int rc = worker_sleep(w, meeting_poll_ms(waited_ms), err);

		if (rc != 0)
			return rc;
		if (waited_ms >= timeout_ms)
			return sw_fail(err, SW_ETIMEOUT,
				       "another volume of the project took too long");
	}
	*ret_is_complete = verdict == STAGE_COMPLETE;
	return 0;
}
