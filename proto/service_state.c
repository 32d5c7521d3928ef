/* Derives a service's state, and a label for that state, from the stored service. */
#include "proto/service_state.h"

bool service_is_global(const Pb__Service *s)
{
	return s->spec->mode == PB__SERVICE_MODE__GLOBAL ||
	       s->spec->mode == PB__SERVICE_MODE__GLOBAL_JOB;
}

bool service_is_job(const Pb__Service *s)
{
	return s->spec->mode == PB__SERVICE_MODE__REPLICATED_JOB ||
	       s->spec->mode == PB__SERVICE_MODE__GLOBAL_JOB;
}

const Pb__JobRun *service_last_run(const Pb__Service *s)
{
	const Pb__JobRun *run = s->job != NULL && s->job->n_history > 0
					? s->job->history[s->job->n_history - 1]
					: NULL;

	/* Ignore a run that used an older task spec, unless the job has a cron schedule. */
	return run != NULL && s->spec->schedule == NULL && run->revision_id != s->revision_id ? NULL
											      : run;
}

bool service_last_run_has_state(const Pb__Service *s, Pb__JobState state)
{
	return service_is_job(s) && service_last_run(s) != NULL &&
	       service_last_run(s)->state == state;
}

static bool update_state_is_either(const Pb__Service *s, Pb__UpdateState a, Pb__UpdateState b)
{
	return s->update != NULL && (s->update->state == a || s->update->state == b);
}

bool service_uses_network(const Pb__Service *s, uint64_t network_id)
{
	const Pb__TaskSpec *task_spec = s->spec->task;

	for (size_t i = 0; task_spec != NULL && i < task_spec->n_networks; i++)
		if (task_spec->networks[i]->network_id == network_id)
			return true;
	return false;
}

bool service_is_updating(const Pb__Service *s)
{
	return update_state_is_either(s, PB__UPDATE_STATE__UPDATE_RUNNING,
				      PB__UPDATE_STATE__ROLLBACK_RUNNING);
}

bool service_update_is_paused(const Pb__Service *s)
{
	return update_state_is_either(s, PB__UPDATE_STATE__UPDATE_PAUSED,
				      PB__UPDATE_STATE__ROLLBACK_PAUSED);
}

const char *service_state_label(const Pb__Service *s, const struct service_progress *p)
{
	if (s->removing)
		return "being removed";
	if (p->rolled_back)
		return "rolled back";
	if (service_update_is_paused(s))
		return "paused";
	if (p->failed)
		return "failed";
	if (service_is_job(s) && s->spec->schedule != NULL)
		return s->spec->schedule->suspend ? "suspended" : "scheduled";
	if (p->converged)
		return service_is_job(s) ? "completed" : "converged";
	if (s->blocked_reason[0] != 0) /* a message that says why no tasks are being created */
		return s->blocked_reason;
	if (service_is_updating(s))
		return s->update->state == PB__UPDATE_STATE__ROLLBACK_RUNNING ? "rolling back"
									      : "updating";
	if (p->running > p->desired)
		return "stopping";
	return p->running == p->desired && p->desired > 0 ? "running" : "starting";
}
