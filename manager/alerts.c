/*
 * While this manager leads, it reads the overview's problems every few seconds, as a dashboard
 * does, and proposes the alerts that follow from them (manager/overview/alerts.h).
 */
#include "manager/internal.h"

#include "base/clock.h"
#include "base/trouble.h"
#include "proto/msg.h"

enum {
	ROUND_MS = 3000,
	IDLE_FACTOR = 200,       /* in a large cluster, the pause is this many times the work */
	ROUND_MAX_MS = 15000,    /* but no longer than this */
	TASKS_PER_BATCH = 20000, /* tasks to count before yielding to the event loop */
};

static void alerts_stop(struct manager *m)
{
	if (m->alerts.overview != NULL)
		overview_free(take_ptr(&m->alerts.overview));
	alert_candidates_clear(&m->alerts.candidates);
}

static void alerts_on_committed(void *arg, int rc, const struct sw_error *err)
{
	(void)rc, (void)err; /* the next round proposes again what has failed */
	((struct manager *)arg)->alerts.is_proposing = false;
}

static void propose_alerts(struct manager *m, const Pb__OverviewReply *reply)
{
	struct store_tx *tx = store_tx_new(m->store, sw_wall_ms());

	alerts_update(&m->alerts.candidates, reply, sw_mono_ms(), tx, &m->rand);
	if (!store_tx_is_empty(tx)) {
		m->alerts.is_proposing = true;
		manager_propose(m, tx, alerts_on_committed, m);
	}
	store_tx_free(tx);
}

static void alerts_on_timer(struct sw_timer *t)
{
	struct manager *m = container_of(t, struct manager, alerts.timer);
	Pb__OverviewRequest request = PB__OVERVIEW_REQUEST__INIT;
	Pb__ManagerStatus managers[CLUSTER_MANAGERS_MAX];
	struct sw_trouble troubles[SW_TROUBLES_MAX];
	sw_automsg Pb__OverviewReply *reply = NULL;
	uint64_t started_ms = sw_mono_ms(), pause_ms;

	/* This is done here, because the leader may change inside a callback of the store. */
	if (!m->is_leader) {
		alerts_stop(m);
		return;
	}
	request.max_columns = request.max_rows =
		1; /* the smallest grid, since nobody looks at it */
	if (m->alerts.overview == NULL)
		m->alerts.overview = overview_new(m->store, &request);
	const struct overview_context context = {
		.now_ms = sw_wall_ms(),
		.managers = managers,
		.n_managers = membership_list_managers(m, managers, CLUSTER_MANAGERS_MAX),
		.sched = leader_get_scheduler(m->leader),
		.max_problems = ALERTS_MAX,
		.troubles = troubles,
		.n_troubles = sw_trouble_list(troubles),
	};

	reply = overview_build_reply(m->alerts.overview, &context, TASKS_PER_BATCH);
	/* An outage is announced by outage.c. An alert about it could be stored only afterward. */
	if (!managers_can_commit(&(struct manager_list){m->store, managers, context.n_managers}))
		alert_candidates_clear(&m->alerts.candidates);
	else if (reply != NULL && !m->alerts.is_proposing)
		propose_alerts(m, reply);
	pause_ms = (sw_mono_ms() - started_ms) * IDLE_FACTOR;
	if (pause_ms < ROUND_MS)
		pause_ms = ROUND_MS;
	if (pause_ms > ROUND_MAX_MS)
		pause_ms = ROUND_MAX_MS;
	sw_timer_set(t, reply != NULL ? pause_ms : 0);
}

void alerts_init(struct manager *m)
{
	sw_timer_init(&m->alerts.timer, m->loop, &m->refcount, alerts_on_timer);
}

void alerts_begin_term(struct manager *m)
{
	alert_candidates_clear(&m->alerts.candidates);
	if (!m->alerts.is_closed)
		sw_timer_set(&m->alerts.timer, ROUND_MS);
}

void alerts_close(struct manager *m)
{
	m->alerts.is_closed = true;
	sw_timer_close(&m->alerts.timer);
	alerts_stop(m);
}
