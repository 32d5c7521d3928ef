/*
 * Decides whether a new or changed service has converged or failed. A task that is not known to be
 * healthy counts as ready only after it has stayed up for the "monitor period".
 *
 * Task states are numbered in lifecycle order, so `desired > TASK_RUNNING` means that the task
 * should stop. A job's task ends in TASK_COMPLETE if it succeeds.
 */
#include "cli/client/outcome.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/task_state.h"

#include <strings.h>
#include <sys/param.h>

/*
 * Counts the tasks of the job's most recent run. A job's progress is measured in completed tasks,
 * so tally.n_running counts those instead of running tasks. The count includes completed tasks that
 * have since been deleted.
 */
static struct outcome_tally count_job_tasks(const struct observed_state *observed,
					    const Pb__Service *s)
{
	const Pb__JobRun *run = service_last_run(s);
	struct outcome_tally tally = {.n_desired = s->spec->replicas};
	struct ordered_map_iter it = ordered_map_begin(&observed->tasks);

	if (run == NULL)
		return tally;
	tally.n_running = run->state == PB__JOB_STATE__JOB_ACTIVE ? run->deleted_completed_tasks
								  : run->completed;
	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		if (t->service_id != s->id || t->job_run != run->number)
			continue;
		if (t->message[0] != 0 &&
		    (tally.problem_task == NULL || t->state_ms > tally.problem_task->state_ms))
			tally.problem_task = t;
		tally.n_desired +=
			service_is_global(s) && t->desired <= PB__TASK_STATE__TASK_COMPLETE;
		tally.n_running += run->state == PB__JOB_STATE__JOB_ACTIVE &&
				   t->state == PB__TASK_STATE__TASK_COMPLETE;
	}
	return tally;
}

static int64_t monitor_period_ms(const struct observed_state *observed, const Pb__Service *s)
{
	return observed->monitor_ms >= 0 ? observed->monitor_ms
					 : update_monitor_ms(s->spec->update);
}

static bool task_is_up(const Pb__Task *t)
{
	return t->state == PB__TASK_STATE__TASK_RUNNING && !t->restarting;
}

/* After the grace period, the closed port is only warned about: the task may have other uses. */
static bool is_yet_to_listen(const struct observed_state *observed, const Pb__Task *t)
{
	return task_closed_port(t) != NULL &&
	       observed->now_ms - task_up_since_ms(t) < TASK_LISTEN_GRACE_MS;
}

/*
 * Whether a task of the current revision had already been up for the whole monitor period when this
 * command started. If so, the revision is stable, and its other tasks need no monitoring.
 */
static bool has_proved_stable(const struct observed_state *observed, const Pb__Service *s)
{
	struct ordered_map_iter it = ordered_map_begin(&observed->tasks);

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;)
		if (t->service_id == s->id && t->revision_id == s->revision_id && task_is_up(t) &&
		    observed->watch_start_ms - task_up_since_ms(t) >=
			    monitor_period_ms(observed, s))
			return true;
	return false;
}

static void add_idle_replicas(const struct observed_state *observed, const Pb__Service *s,
			      struct outcome_tally *tally)
{
	sw_auto(ordered_map) struct ordered_map newest = {0};
	struct ordered_map_iter it = ordered_map_begin(&observed->tasks);

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;)
		if (t->service_id == s->id)
			newest_tasks_add(&newest, t);
	if (!s->must_start)
		tally->n_stopped = newest_tasks_count_stopped(&newest, s);
	if (!service_is_global(s))
		tally->n_desired -= MIN(tally->n_stopped, tally->n_desired);
	if (!service_may_complete(s))
		return;
	tally->n_completed =
		newest_tasks_count_completed(&newest, service_is_updating(s) ? s->revision_id : 0);
	tally->n_running += tally->n_completed;
	tally->n_ready += tally->n_completed;
	tally->n_desired += service_is_global(s) ? tally->n_completed : 0;
}

struct outcome_tally outcome_count_tasks(const struct observed_state *observed,
					 const Pb__Service *s)
{
	struct outcome_tally tally = {0};
	struct ordered_map_iter it = ordered_map_begin(&observed->tasks);
	int64_t monitor_ms;

	/*
	 * During an update, only tasks of the current revision count. Afterward, older tasks count
	 * too, because an update that changes only the placement rules may leave them running.
	 */
	bool is_updating = service_is_updating(s);

	if (service_is_job(s))
		return count_job_tasks(observed, s);
	tally.n_desired = s->spec->replicas;
	monitor_ms = has_proved_stable(observed, s) ? 0 : monitor_period_ms(observed, s);
	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		if (t->service_id != s->id || task_is_stopped(t))
			continue;
		if (t->desired > PB__TASK_STATE__TASK_RUNNING &&
		    t->state_ms < observed->watch_start_ms)
			continue; /* the task was stopped before we began watching */
		if (t->message[0] != 0 && (!task_is_up(t) || is_yet_to_listen(observed, t)) &&
		    (tally.problem_task == NULL || t->state_ms > tally.problem_task->state_ms))
			tally.problem_task = t;
		if (t->desired > PB__TASK_STATE__TASK_RUNNING ||
		    (is_updating && t->revision_id != s->revision_id))
			continue;
		tally.n_desired += service_is_global(s);
		tally.n_running += task_is_up(t);
		tally.n_ready += task_is_up(t) && t->reachable && !is_yet_to_listen(observed, t) &&
				 (t->health == PB__TASK_HEALTH__HEALTH_HEALTHY ||
				  observed->now_ms - task_up_since_ms(t) >= monitor_ms);
	}
	if (spec_follows_compose(s->spec))
		add_idle_replicas(observed, s, &tally);
	return tally;
}

bool outcome_has_converged(const struct observed_state *observed, const Pb__Service *s)
{
	struct outcome_tally tally = outcome_count_tasks(observed, s);

	if (s->removing || (service_is_job(s) && s->spec->schedule != NULL))
		return true;
	if (service_is_job(s))
		return service_last_run_has_state(s, PB__JOB_STATE__JOB_SUCCEEDED);
	return tally.n_ready >= tally.n_desired && !s->must_start &&
	       (service_is_global(s) ? tally.n_desired + tally.n_stopped > 0 || s->stopped
				     : tally.n_running <= tally.n_desired) &&
	       !service_is_updating(s);
}

bool outcome_was_rolled_back(const struct observed_state *observed, const Pb__Service *s)
{
	return !observed->rollback_requested && s->update != NULL &&
	       s->update->state == PB__UPDATE_STATE__ROLLBACK_COMPLETED &&
	       s->update->completed_ms >= observed->command_start_ms;
}

/*
 * Whether the service is stuck: some of its tasks have failed, its restart policy will not replace
 * them, and no other tasks are starting.
 */
static bool is_stuck(const struct observed_state *observed, const Pb__Service *s)
{
	const Pb__RestartPolicy *p = s->spec->task != NULL ? s->spec->task->restart : NULL;
	struct ordered_map_iter it = ordered_map_begin(&observed->tasks);
	size_t n_failed = 0, n_starting = 0;

	if (service_is_job(s) || service_is_global(s) || p == NULL ||
	    p->condition != PB__RESTART_CONDITION__RESTART_NONE)
		return false;
	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		if (t->service_id != s->id)
			continue;
		n_failed += t->revision_id == s->revision_id && task_state_info(t->state)->failed &&
			    !task_has_start_request(t) && !task_is_stopped(t);
		n_starting += task_counts_as_replica(t) && t->state != PB__TASK_STATE__TASK_RUNNING;
	}
	return n_failed > 0 && n_starting == 0 &&
	       outcome_count_tasks(observed, s).n_running + n_failed >= s->spec->replicas &&
	       !outcome_has_converged(observed, s) && !service_is_updating(s);
}

const Pb__Task *outcome_find_crashing_task(const struct observed_state *observed,
					   const Pb__Service *s)
{
	struct ordered_map_iter it = ordered_map_begin(&observed->tasks);
	int64_t monitor_ms = monitor_period_ms(observed, s);

	if (service_is_job(s) || monitor_ms == 0)
		return NULL;
	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;)
		if (t->service_id == s->id && t->revision_id == s->revision_id &&
		    t->desired <= PB__TASK_STATE__TASK_RUNNING && task_is_crash_looping(t) &&
		    !t->stopped && !task_has_request(t) &&
		    (!task_is_up(t) || observed->now_ms - task_up_since_ms(t) < monitor_ms))
			return t;
	return NULL;
}

/* Whether the message says that every node that the constraints allow lacks a grant. */
static bool lacks_only_grant(const char *message)
{
	if (strstr(message, TASK_LACKS_GRANT) == NULL)
		return false;
	sw_autostrv char **reasons = sw_strv_split(message, ';');

	for (char **reason = reasons; *reason != NULL; reason++)
		if (strstr(*reason, TASK_LACKS_GRANT) == NULL &&
		    strstr(*reason, "constraints") == NULL)
			return false;
	return true;
}

bool outcome_lacks_grant(const struct observed_state *observed, const Pb__Service *s)
{
	const Pb__Task *t = outcome_count_tasks(observed, s).problem_task;

	return t != NULL && t->revision_id == s->revision_id &&
	       t->state == PB__TASK_STATE__TASK_PENDING && lacks_only_grant(t->message);
}

/* A hook that hangs would take minutes to fail often enough for a crash loop. */
static bool has_failed_hook(const struct observed_state *observed, const Pb__Service *s)
{
	struct ordered_map_iter it = ordered_map_begin(&observed->tasks);

	if (service_is_updating(s) || service_is_job(s))
		return false;
	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;)
		if (t->revision_id == s->revision_id && t->state == PB__TASK_STATE__TASK_FAILED &&
		    t->state_ms >= observed->watch_start_ms &&
		    sw_skip_prefix(t->message, TASK_POST_START_FAILED) != NULL)
			return !outcome_has_converged(observed, s);
	return false;
}

static bool has_failed_itself(const struct observed_state *observed, const Pb__Service *s)
{
	return service_update_is_paused(s) || outcome_was_rolled_back(observed, s) ||
	       outcome_lacks_grant(observed, s) || has_failed_hook(observed, s) ||
	       is_stuck(observed, s) || outcome_find_crashing_task(observed, s) != NULL ||
	       (service_last_run_has_state(s, PB__JOB_STATE__JOB_FAILED) &&
		s->spec->schedule == NULL);
}

/* Returns the service that `s` says it is waiting for, or NULL. */
static const Pb__Service *find_blocker(const struct observed_state *observed, const Pb__Service *s)
{
	const char *name = sw_skip_prefix(s->blocked_reason, SERVICE_WAITS_FOR);
	struct ordered_map_iter it = ordered_map_begin(&observed->services);

	for (const Pb__Service *other; name != NULL && (other = ordered_map_next(&it)) != NULL;) {
		const char *rest = sw_skip_prefix(name, other->spec->name);

		if (rest != NULL && *rest == ' ')
			return other;
	}
	return NULL;
}

static bool waits_in_vain(const struct observed_state *observed, const Pb__Service *s)
{
	const Pb__Service *blocker = s;

	for (size_t depth = 0; depth < ordered_map_count(&observed->services) &&
			       (blocker = find_blocker(observed, blocker)) != NULL;
	     depth++) {
		if (!has_failed_itself(observed, blocker))
			continue;
		/* The managers are about to roll such an update back. */
		if (service_is_updating(s) &&
		    (service_last_run_has_state(blocker, PB__JOB_STATE__JOB_FAILED) ||
		     service_update_is_paused(blocker)))
			return false;
		/* In a stack, a service that keeps crashing gets until the timeout to recover. */
		return spec_follows_compose(s->spec) ||
		       outcome_find_crashing_task(observed, blocker) == NULL;
	}
	return false;
}

bool outcome_has_failed(const struct observed_state *observed, const Pb__Service *s)
{
	return has_failed_itself(observed, s) || waits_in_vain(observed, s);
}

/* The agents don't look at the ports of a container that could redirect them. */
static bool may_reroute(const Pb__ContainerSpec *c)
{
	for (size_t i = 0; i < c->n_cap_add; i++)
		if (strcasecmp(c->cap_add[i], "ALL") == 0 ||
		    strcasecmp(c->cap_add[i], "NET_ADMIN") == 0 ||
		    strcasecmp(c->cap_add[i], "CAP_NET_ADMIN") == 0)
			return true;
	return c->privileged;
}

/* Whether a task that starts beside its predecessor runs only once it listens (agent/task/listening.c). */
static bool awaits_ports(const struct observed_state *observed, const Pb__Service *s)
{
	size_t n_tcp_ports = 0;

	for (size_t i = 0; i < s->spec->n_ports; i++)
		n_tcp_ports += s->spec->ports[i]->protocol == PB__PROTOCOL__TCP;
	/* Of several published ports, the agent waits for only one. */
	return observed->nodes_await_ports && (s->spec->n_http > 0 || n_tcp_ports == 1) &&
	       spec_updates_safely(s->spec) && service_is_updating(s) &&
	       !may_reroute(s->spec->task->container);
}

/* `old` is the previous task of the slot, or NULL. After the grace period, a task runs regardless. */
static bool was_held_until_listening(const Pb__Task *t, const Pb__Task *old)
{
	if (old == NULL || t->restarts > 0 || t->running_ms - t->created_ms >= TASK_LISTEN_GRACE_MS)
		return false;
	if (old->state == PB__TASK_STATE__TASK_RUNNING)
		return old->desired == PB__TASK_STATE__TASK_RUNNING ||
		       old->updated_ms >= t->running_ms;
	return old->state == PB__TASK_STATE__TASK_SHUTDOWN && old->state_ms > t->running_ms;
}

/* Maps each slot to its newest task of another revision that has run. */
static struct ordered_map find_predecessors(const struct observed_state *observed,
					    const Pb__Service *s)
{
	struct ordered_map_iter it = ordered_map_begin(&observed->tasks);
	struct ordered_map by_slot = {0};

	for (Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		if (t->service_id != s->id || t->revision_id == s->revision_id || t->slot == 0 ||
		    t->running_ms == 0)
			continue;
		const Pb__Task *other = ordered_map_get(&by_slot, ordered_map_id_key(t->slot));

		if (other == NULL || other->created_ms < t->created_ms)
			ordered_map_set(&by_slot, ordered_map_id_key(t->slot), t);
	}
	return by_slot;
}

/* The managers time an update, whatever the command's own monitor period is. */
static int64_t trial_period_ms(const struct observed_state *observed, const Pb__Service *s)
{
	if (!service_is_updating(s))
		return monitor_period_ms(observed, s);
	return update_monitor_ms(s->update->state == PB__UPDATE_STATE__ROLLBACK_RUNNING
					 ? s->spec->rollback
					 : s->spec->update);
}

struct outcome_trial outcome_find_trial(const struct observed_state *observed, const Pb__Service *s)
{
	struct outcome_trial trial = {.period_ms = trial_period_ms(observed, s)};
	struct ordered_map_iter it = ordered_map_begin(&observed->tasks);
	uint64_t n_up = 0, n_healthy = 0, n_listening = 0;

	/* An automatic rollback is bad news, which must not look like a new version's start. */
	if (trial.period_ms == 0 || service_is_job(s) || *s->blocked_reason != 0 || s->must_start ||
	    (service_is_updating(s) && s->update->automatic &&
	     s->update->state == PB__UPDATE_STATE__ROLLBACK_RUNNING) ||
	    outcome_has_converged(observed, s) || outcome_has_failed(observed, s))
		return trial;
	sw_auto(ordered_map) struct ordered_map predecessors = find_predecessors(observed, s);

	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		if (t->service_id != s->id || t->desired > PB__TASK_STATE__TASK_RUNNING ||
		    task_is_stopped(t))
			continue;
		if (t->revision_id != s->revision_id || !task_is_up(t) || !t->reachable ||
		    t->restarts > 0 || task_closed_port(t) != NULL ||
		    t->health == PB__TASK_HEALTH__HEALTH_STARTING ||
		    t->health == PB__TASK_HEALTH__HEALTH_UNHEALTHY)
			return trial;
		n_up++;
		n_healthy += t->health == PB__TASK_HEALTH__HEALTH_HEALTHY;
		n_listening += was_held_until_listening(
			t, ordered_map_get(&predecessors, ordered_map_id_key(t->slot)));
	}
	if (n_up == 0 || n_up != outcome_count_tasks(observed, s).n_desired)
		return trial;
	if (n_healthy == n_up)
		trial.state = s->spec->n_ports + s->spec->n_http > 0 ? "serving" : "healthy";
	else
		trial.state =
			n_listening == n_up && awaits_ports(observed, s) ? "serving" : "running";
	return trial;
}

const char *outcome_state_text(const struct observed_state *observed, const Pb__Service *s)
{
	struct outcome_tally tally = outcome_count_tasks(observed, s);
	const struct service_progress progress = {
		.running = tally.n_running,
		.desired = tally.n_desired,
		.converged = outcome_has_converged(observed, s),
		.completed = tally.n_completed > 0 && tally.n_completed == tally.n_desired,
		.stopped = tally.n_stopped > 0 && tally.n_desired == 0,
		.failed = outcome_has_failed(observed, s),
		.rolled_back = outcome_was_rolled_back(observed, s),
	};

	return service_state_label(s, &progress);
}
