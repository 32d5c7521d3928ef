/*
 * Starts the runs of a job and keeps their history. A job without a schedule runs once for each
 * revision (version) of its spec. A job with a schedule runs at each tick, that is, at each time
 * that matches the schedule. The time of the next tick is stored with the service, and is updated
 * in the same transaction that begins a run, so a change of leader can't lose or repeat a run. If a
 * tick does not start a run, it is recorded as missed, along with the reason.
 */
#include "manager/orch/internal.h"

#include "base/cron.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/backup/cluster_pause.h"
#include "proto/container/compose_container.h"
#include "proto/msg.h"

#include <inttypes.h>
#include <stdio.h>

enum { DEFAULT_SUCCEEDED_RUNS_KEPT = 3, DEFAULT_FAILED_RUNS_KEPT = 1 };
enum { MAX_ACTIVE_RUNS = 100 };    /* applies if the schedule lets runs overlap */
enum { MAX_MISSED_TICKS = 10000 }; /* limits the work of catching up after an outage */

/* How long a one-off service (created by `swarmctl run`) is kept after its run has ended. */
static const int64_t one_off_retention_ms = 3600 * 1000;

static Pb__JobStatus *edit_job(struct service_view *v)
{
	Pb__Service *s = service_view_edit_service(v);

	if (s->job == NULL) {
		s->job = sw_new(Pb__JobStatus);
		pb__job_status__init(s->job);
	}
	return s->job;
}

Pb__JobRun *job_edit_run(struct service_view *v, uint64_t run_number)
{
	Pb__JobStatus *job = edit_job(v);

	for (size_t i = 0; i < job->n_history; i++)
		if (job->history[i]->number == run_number)
			return job->history[i];
	return NULL;
}

static size_t count_active_runs(const Pb__JobStatus *job)
{
	size_t n = 0;

	for (size_t i = 0; job != NULL && i < job->n_history; i++)
		n += job->history[i]->state == PB__JOB_STATE__JOB_ACTIVE;
	return n;
}

static void begin_run(struct service_view *v, int64_t tick_ms)
{
	Pb__JobStatus *job = edit_job(v);
	Pb__JobRun *r = sw_new(Pb__JobRun);

	pb__job_run__init(r);
	job->is_owed = false;
	r->number = ++job->runs;
	r->scheduled_ms = tick_ms;
	r->started_ms = v->now_ms;
	r->revision_id = v->service->revision_id;
	/* `total` is the number of tasks that must complete; 0 means one on each node. */
	r->total = service_is_global(v->service) ? 0 : v->service->spec->replicas;
	msg_add(&job->history, &job->n_history, r);
}

static void mark_active_runs_replaced(struct service_view *v)
{
	Pb__JobStatus *job;

	if (count_active_runs(v->service->job) == 0)
		return;
	job = edit_job(v);
	for (size_t i = 0; i < job->n_history; i++) {
		if (job->history[i]->state != PB__JOB_STATE__JOB_ACTIVE)
			continue;
		job->history[i]->state = PB__JOB_STATE__JOB_REPLACED;
		job->history[i]->ended_ms = v->now_ms;
	}
}

/* ---- jobs without a schedule ---- */

static void ensure_run_for_revision(struct service_view *v)
{
	const Pb__JobStatus *job = v->service->job;
	const Pb__JobRun *last_run =
		job != NULL && job->n_history > 0 ? job->history[job->n_history - 1] : NULL;
	uint64_t total_tasks = service_is_global(v->service) ? 0 : v->service->spec->replicas;

	if (v->service->stopped)
		return;
	if (last_run != NULL && last_run->revision_id == v->service->revision_id &&
	    (last_run->state == PB__JOB_STATE__JOB_ACTIVE || !v->service->must_start)) {
		if (last_run->state == PB__JOB_STATE__JOB_ACTIVE && last_run->total != total_tasks)
			job_edit_run(v, last_run->number)->total = total_tasks;
		return;
	}
	mark_active_runs_replaced(v);
	begin_run(v, /* tick_ms */ 0);
}

/* ---- scheduled jobs ---- */

static void record_missed_ticks(struct service_view *v, uint64_t n, const char *reason)
{
	Pb__JobStatus *job = edit_job(v);

	job->missed += n;
	job->missed_ms = v->now_ms;
	msg_set_str(&job->message, reason);
}

static void set_job_message(struct service_view *v, const char *text)
{
	if (v->service->job == NULL || !sw_streq(v->service->job->message, text))
		msg_set_str(&edit_job(v)->message, text);
}

static int64_t next_tick_ms(const struct sw_cron *cron, const struct sw_zone *zone,
			    int64_t after_ms)
{
	int64_t next_s = sw_cron_next(cron, zone, after_ms / 1000);

	return next_s == INT64_MAX ? INT64_MAX : next_s * 1000;
}

/*
 * Several ticks may have passed since `tick_ms`, for example during an outage. Returns the latest
 * of them, and records the earlier ones as missed. At most MAX_MISSED_TICKS ticks are skipped. Sets
 * *ret_next_ms to the first tick in the future.
 */
static int64_t skip_to_last_due_tick(struct service_view *v, const struct sw_cron *cron,
				     const struct sw_zone *zone, int64_t tick_ms,
				     int64_t *ret_next_ms)
{
	uint64_t n_missed = 0;
	int64_t next_ms = next_tick_ms(cron, zone, tick_ms);

	while (next_ms <= v->now_ms && n_missed < MAX_MISSED_TICKS) {
		n_missed++;
		tick_ms = next_ms;
		next_ms = next_tick_ms(cron, zone, tick_ms);
	}
	if (n_missed > 0)
		record_missed_ticks(
			v, n_missed,
			"some runs were due while the cluster had no leader, and later runs "
			"superseded them");
	*ret_next_ms = next_ms > v->now_ms ? next_ms : next_tick_ms(cron, zone, v->now_ms);
	return tick_ms;
}

/* Returns the reason for skipping the tick, or NULL if a run should start. */
static char *reason_for_skipping(struct service_view *v, int64_t tick_ms)
{
	const Pb__Schedule *s = v->service->spec->schedule;
	size_t n_active = count_active_runs(v->service->job);

	if (s->start_deadline_ms > 0 && v->now_ms - tick_ms > (int64_t)s->start_deadline_ms)
		return sw_asprintf("the run was %" PRId64 " s late and missed its start deadline",
				   (v->now_ms - tick_ms) / 1000);
	if (s->overlap == PB__OVERLAP__OVERLAP_FORBID && n_active > 0)
		return sw_strdup("the previous run was still in progress (overlap: forbid)");
	if (s->overlap == PB__OVERLAP__OVERLAP_ALLOW && n_active >= MAX_ACTIVE_RUNS)
		return sw_asprintf("%d runs were still in progress", MAX_ACTIVE_RUNS);
	return NULL;
}

static void handle_tick(struct service_view *v, const struct sw_cron *cron,
			const struct sw_zone *zone)
{
	int64_t next_ms,
		tick_ms = skip_to_last_due_tick(v, cron, zone, v->service->job->next_ms, &next_ms);
	sw_autofree char *reason = reason_for_skipping(v, tick_ms);

	if (reason != NULL) {
		record_missed_ticks(v, 1, reason);
	} else {
		if (v->service->spec->schedule->overlap == PB__OVERLAP__OVERLAP_REPLACE)
			mark_active_runs_replaced(v);
		begin_run(v, tick_ms);
	}
	edit_job(v)->next_ms = next_ms;
}

/*
 * Returns the schedule's time zone, or NULL for UTC. If the zone is unknown, returns NULL and sets
 * *ret_known to false.
 */
static const struct sw_zone *schedule_zone(struct service_view *v, bool *ret_known)
{
	const char *name = v->service->spec->schedule->timezone;
	const struct sw_zone *zone = NULL;

	*ret_known = name[0] == 0 || sw_streq(name, "UTC");
	if (!*ret_known && v->orch->find_time_zone != NULL) {
		zone = v->orch->find_time_zone(v->orch->time_zone_arg, name);
		*ret_known = zone != NULL;
	}
	return zone;
}

static void follow_schedule(struct service_view *v)
{
	const Pb__Schedule *s = v->service->spec->schedule;
	const Pb__JobStatus *job = v->service->job;
	struct sw_cron cron;
	struct sw_error err;
	bool zone_known;
	const struct sw_zone *zone = schedule_zone(v, &zone_known);

	if (sw_cron_parse(s->cron, &cron, &err) != 0) {
		set_job_message(v, err.msg);
		return;
	}
	if (!zone_known) {
		sw_autofree char *reason =
			sw_asprintf("the leader does not know the time zone \"%s\"", s->timezone);

		set_job_message(v, reason);
		return;
	}
	if (s->suspend || v->service->stopped || cluster_is_paused(store_cluster(v->orch->store))) {
		if (job != NULL && job->next_ms != 0)
			edit_job(v)->next_ms = 0;
		return;
	}
	if (job == NULL || job->next_ms == 0 ||
	    job->next_ms > next_tick_ms(&cron, zone, v->now_ms + SW_CRON_SET_BACK_MAX_MS))
		edit_job(v)->next_ms = next_tick_ms(&cron, zone, v->now_ms);
	else if (job->next_ms <= v->now_ms)
		handle_tick(v, &cron, zone);
	service_view_wake_at(v, v->service->job->next_ms);
}

/* ---- history ---- */

static uint32_t history_limit(const Pb__Service *s, bool succeeded)
{
	const Pb__Schedule *schedule = s->spec->schedule;

	if (succeeded)
		return schedule != NULL && schedule->_keep_successful_case !=
						   PB__SCHEDULE___KEEP_SUCCESSFUL__NOT_SET
			       ? schedule->keep_successful
			       : DEFAULT_SUCCEEDED_RUNS_KEPT;
	return schedule != NULL &&
			       schedule->_keep_failed_case != PB__SCHEDULE___KEEP_FAILED__NOT_SET
		       ? schedule->keep_failed
		       : DEFAULT_FAILED_RUNS_KEPT;
}

static void trim_history(struct service_view *v)
{
	const Pb__JobStatus *job = v->service->job;
	uint32_t n_succeeded = 0, n_failed = 0;

	for (size_t i = job != NULL ? job->n_history : 0; i-- > 0;) {
		const Pb__JobRun *r = v->service->job->history[i];
		bool succeeded = r->state == PB__JOB_STATE__JOB_SUCCEEDED;

		if (r->state == PB__JOB_STATE__JOB_ACTIVE)
			continue;
		if (succeeded ? ++n_succeeded <= history_limit(v->service, succeeded)
			      : ++n_failed <= history_limit(v->service, succeeded))
			continue;
		job_stop_tasks_of_run(v, r->number, PB__TASK_STATE__TASK_REMOVE);
		Pb__JobStatus *edited = edit_job(v);
		msg_free(&edited->history[i]->base);
		memmove(&edited->history[i], &edited->history[i + 1],
			(--edited->n_history - i) * sizeof *edited->history);
	}
}

/* Returns the time since which a one-off service has been of no use, or 0 if it is in use. */
static int64_t unused_since_ms(const struct service_view *v)
{
	const Pb__JobStatus *job = v->service->job;
	const Pb__Task *t = v->n_tasks > 0 ? v->tasks[0] : NULL;

	if (job != NULL && job->n_history > 0 && job->history[job->n_history - 1]->ended_ms != 0)
		return job->history[job->n_history - 1]->ended_ms;
	/* The client that was to attach to it has gone. */
	if (v->service->spec->task->awaits_attach && t != NULL &&
	    t->state == PB__TASK_STATE__TASK_READY)
		return t->state_ms;
	return 0;
}

/* A task that could not be started stays, so that its client can read the error. */
static bool is_removed_at_exit(const struct service_view *v)
{
	const Pb__ServiceSpec *spec = v->service->spec;
	const Pb__Task *t = v->n_tasks > 0 ? v->tasks[0] : NULL;

	if (t == NULL || msg_kv_get(spec->labels, spec->n_labels, AUTO_REMOVE_LABEL) == NULL)
		return false;
	return t->running_ms != 0 || t->state == PB__TASK_STATE__TASK_COMPLETE;
}

/* Removes a one-off service some time after its run, in case its creator did not remove it. */
static void expire_one_off(struct service_view *v)
{
	int64_t since_ms = v->service->one_off ? unused_since_ms(v) : 0;

	if (since_ms == 0)
		return;
	if (is_removed_at_exit(v) || v->now_ms >= since_ms + one_off_retention_ms)
		service_view_edit_service(v)->removing = true;
	else
		service_view_wake_at(v, since_ms + one_off_retention_ms);
}

static bool is_in_history(const Pb__JobStatus *job, uint64_t run_number)
{
	for (size_t i = 0; job != NULL && i < job->n_history; i++)
		if (job->history[i]->number == run_number)
			return true;
	return false;
}

/* A run is reconciled once in a pass, because the view lacks the tasks that the pass has created. */
static void reconcile_runs_from(struct service_view *v, uint64_t first_number)
{
	for (size_t i = 0; v->service->job != NULL && i < v->service->job->n_history; i++) {
		const Pb__JobRun *r = v->service->job->history[i];

		if (r->state != PB__JOB_STATE__JOB_ACTIVE)
			job_stop_tasks_of_run(v, r->number, PB__TASK_STATE__TASK_SHUTDOWN);
		else if (r->number >= first_number)
			job_reconcile_run(v, r);
	}
}

void job_reconcile(struct service_view *v)
{
	const Pb__Schedule *schedule = v->service->spec->schedule;
	uint64_t first_number = 0;

	if (v->revision == NULL)
		return;
	/* A run whose retries end at this tick must not make the job miss it. */
	if (schedule != NULL && schedule->overlap == PB__OVERLAP__OVERLAP_FORBID &&
	    v->service->job != NULL) {
		reconcile_runs_from(v, 0);
		first_number = v->service->job->runs + 1;
	}
	if (schedule != NULL)
		follow_schedule(v);
	else
		ensure_run_for_revision(v);
	if (v->service->must_start)
		service_view_edit_service(v)->must_start = false;
	reconcile_runs_from(v, first_number);
	trim_history(v);
	for (size_t i = 0; i < v->n_tasks && !service_view_tx_is_full(v); i++)
		if (!is_in_history(v->service->job, v->tasks[i]->job_run))
			job_retire_task(v, v->tasks[i], PB__TASK_STATE__TASK_REMOVE);
	expire_one_off(v);
}
