#include "tests/sim/sim_jobs.h"

#include "base/id.h"
#include "base/mem.h"
#include "proto/msg.h"
#include "proto/task_state.h"
#include "tests/sim/sim_host.h"

/* These generous limits are exceeded only if old runs or tasks are not being removed. */
enum { MAX_KEPT_RUNS = 110, MAX_KEPT_TASKS = 60 };

uint64_t sim_job_create(struct store_tx *tx, struct sw_rand *rand, const char *name,
			bool is_scheduled)
{
	Pb__Service *s = sw_new(Pb__Service);
	Pb__Revision *r = sw_new(Pb__Revision);
	uint64_t id = sw_id_new(rand);

	pb__service__init(s);
	s->id = id;
	s->spec = sw_new(Pb__ServiceSpec);
	pb__service_spec__init(s->spec);
	msg_set_str(&s->spec->name, name);
	s->spec->mode = PB__SERVICE_MODE__REPLICATED_JOB;
	s->spec->replicas = is_scheduled ? 1 : SIM_JOB_TOTAL_TASKS;
	s->spec->max_concurrent = is_scheduled ? 1 : SIM_JOB_MAX_CONCURRENT;
	if (is_scheduled) {
		s->spec->schedule = sw_new(Pb__Schedule);
		pb__schedule__init(s->spec->schedule);
		msg_set_str(&s->spec->schedule->cron, "*/3 * * * * *");
		s->spec->schedule->overlap = (Pb__Overlap)sw_rand_below(rand, 3);
	}
	pb__revision__init(r);
	r->id = sw_id_new(rand);
	r->service_id = id;
	r->task = sw_new(Pb__TaskSpec);
	pb__task_spec__init(r->task);
	r->task->container = sw_new(Pb__ContainerSpec);
	pb__container_spec__init(r->task->container);
	msg_set_str(&r->task->container->image, IMAGE_ONE_SHOT);
	s->revision_id = r->id;
	s->spec->task = msg_clone_of(Pb__TaskSpec, r->task);
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	store_tx_create(tx, PB__KIND__KIND_SERVICE, s);
	return id;
}

/*
 * A tick is a time at which a scheduled job is due. Each tick increments either `runs` (if the job
 * started) or `missed` (if it did not). For each increment, `next_ms` must advance by exactly one
 * period.
 */
static const char *check_ticks(const Pb__JobStatus *before, const Pb__JobStatus *after,
			       bool suspended, int64_t now_ms)
{
	uint64_t n_ticks = after->runs + after->missed - before->runs - before->missed;

	if (suspended && (after->runs != before->runs || after->missed != before->missed))
		return "a tick was counted while the job was suspended";
	if (before->next_ms == 0 && n_ticks != 0)
		return "a tick was counted before any was due";
	if (before->next_ms == 0 && after->next_ms != 0 && after->next_ms <= now_ms)
		return "a resumed job's next tick is in the past";
	if (before->next_ms == 0 || (suspended && after->next_ms == 0))
		return NULL; /* the schedule has just been started or suspended */
	if (after->next_ms < before->next_ms || after->runs < before->runs ||
	    after->missed < before->missed)
		return "a schedule moved backwards";
	if ((uint64_t)(after->next_ms - before->next_ms) != n_ticks * SIM_JOB_PERIOD_MS)
		return "a tick was lost or repeated";
	return NULL;
}

/*
 * When the run counter advances, the history must contain the new run. At most one run may be
 * active, unless the schedule allows overlaps.
 */
static const char *check_runs(const Pb__Service *old, const Pb__Service *new)
{
	const Pb__JobStatus *before = old->job, *after = new->job;
	const Pb__JobRun *last_run =
		after->n_history > 0 ? after->history[after->n_history - 1] : NULL;
	size_t n_active = 0;

	if (after->runs != before->runs &&
	    (last_run == NULL || last_run->number != after->runs ||
	     (last_run->scheduled_ms != 0 && (last_run->scheduled_ms < before->next_ms ||
					      last_run->scheduled_ms >= after->next_ms))))
		return "a tick's run is missing from the history";
	for (size_t i = 0; i < after->n_history; i++)
		n_active += after->history[i]->state == PB__JOB_STATE__JOB_ACTIVE;
	if (new->spec->schedule->overlap != PB__OVERLAP__OVERLAP_ALLOW && n_active > 1)
		return "two runs overlap although the schedule forbids it";
	return NULL;
}

static const char *check_history(const Pb__JobStatus *j)
{
	for (size_t i = 0; i < j->n_history; i++) {
		const Pb__JobRun *r = j->history[i];

		if (i > 0 &&
		    (r->number <= j->history[i - 1]->number ||
		     (r->scheduled_ms != 0 && r->scheduled_ms <= j->history[i - 1]->scheduled_ms)))
			return "a job's history is out of order";
		if (r->deleted_completed_tasks > r->total || r->completed > r->total)
			return "a run completed more tasks than its total";
	}
	return j->n_history > MAX_KEPT_RUNS ? "old runs are not removed" : NULL;
}

const char *sim_job_check_change(const Pb__Service *old, const Pb__Service *new)
{
	const char *violation = NULL;

	if (new == NULL || new->job == NULL)
		return NULL;
	if (old != NULL && old->job != NULL && new->spec->schedule != NULL)
		violation =
			check_ticks(old->job, new->job,
				    new->spec->schedule->suspend || new->stopped, new->updated_ms);
	if (violation == NULL && old != NULL && old->job != NULL && new->spec->schedule != NULL)
		violation = check_runs(old, new);
	return violation != NULL ? violation : check_history(new->job);
}

const char *sim_job_check_concurrency(const struct store *s, const Pb__Service *svc)
{
	struct ordered_map live_tasks_per_run = {0};
	struct store_iter it = {0};
	const char *violation = NULL;

	for (const Pb__Task *t; (t = store_next_service_task(s, svc->id, &it)) != NULL;) {
		const struct ordered_map_key run = {t->job_run, 0};
		uintptr_t n_live = (uintptr_t)ordered_map_get(&live_tasks_per_run, run);

		if (task_counts_as_replica(t))
			ordered_map_set(&live_tasks_per_run, run, (void *)(n_live + 1));
		if (task_counts_as_replica(t) && n_live + 1 > svc->spec->max_concurrent)
			violation = "a job exceeds its concurrency limit";
	}
	ordered_map_fini(&live_tasks_per_run);
	return violation;
}

const char *sim_job_check_final_state(const struct store *s, const Pb__Service *svc, int64_t now_ms)
{
	const Pb__JobRun *last_run = svc->job != NULL && svc->job->n_history > 0
					     ? svc->job->history[svc->job->n_history - 1]
					     : NULL;
	const char *violation = sim_job_check_concurrency(s, svc);
	struct store_iter it = {0};
	size_t n_tasks = 0;

	if (violation != NULL)
		return violation;
	if (last_run == NULL)
		return "a job never ran";
	if (svc->spec->schedule == NULL &&
	    (last_run->state != PB__JOB_STATE__JOB_SUCCEEDED ||
	     last_run->completed != SIM_JOB_TOTAL_TASKS || last_run->number != 1))
		return "a job did not complete";
	if (svc->spec->schedule != NULL && svc->job->next_ms + SIM_JOB_MAX_TICK_DELAY_MS < now_ms)
		return "a tick is late";
	while (store_next_service_task(s, svc->id, &it) != NULL)
		n_tasks++;
	return n_tasks > MAX_KEPT_TASKS ? "old tasks of a job are not removed" : NULL;
}
