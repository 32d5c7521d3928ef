#include "proto/condition/progress.h"

#include "base/assert.h"
#include "base/mem.h"
#include "proto/condition/placeless.h"

#include <strings.h>
#include <sys/param.h>

int64_t deploy_monitor_ms(const struct deploy_terms *terms, const Pb__Service *s)
{
	return terms->monitor_ms >= 0 ? terms->monitor_ms : update_monitor_ms(s->spec->update);
}

/* After the grace period, the closed port is only warned about: the task may have other uses. */
static bool is_yet_to_listen(const struct condition *c, const Pb__Task *t)
{
	return task_closed_port(t) != NULL &&
	       c->now_ms - task_up_since_ms(t) < TASK_LISTEN_GRACE_MS;
}

/* A version of which one task had outlasted the period before this command needs no watching. */
static int64_t needed_uptime_ms(const struct condition *c, const struct task_list *tasks)
{
	int64_t period_ms = deploy_monitor_ms(c->deploy, c->service);

	for (size_t i = 0; i < tasks->n; i++) {
		const Pb__Task *t = tasks->items[i];

		if (t->revision_id == c->service->revision_id && task_is_up(t) &&
		    c->deploy->watch_start_ms - task_up_since_ms(t) >= period_ms)
			return 0;
	}
	return period_ms;
}

/* An outdated task is not counted, because its successor may find a node. */
static void count_placeless(struct progress *p, const struct task_list *tasks)
{
	const struct condition *c = &p->condition;
	const Pb__Service *s = c->service;
	bool has_run = false;

	for (size_t i = 0; i < tasks->n; i++) {
		const Pb__Task *t = tasks->items[i];

		has_run |= t->running_ms != 0;
		p->n_placeless += task_lacked_place_before(t, c->deploy->command_start_ms) &&
				  (t->revision_id == s->revision_id || !service_is_updating(s));
	}
	p->has_no_place = has_run && p->n_placeless > 0 && p->n_placeless == c->n_desired &&
			  !s->must_start && !s->must_create;
}

static bool lacks_only_placeless(const struct progress *p)
{
	const struct condition *c = &p->condition;
	const Pb__Service *s = c->service;

	return c->n_running > 0 && c->n_running + p->n_placeless == c->n_desired &&
	       !service_is_updating(s) && !s->must_start && !s->must_create;
}

static void measure_service(struct progress *p, const struct task_list *tasks)
{
	struct condition *c = &p->condition;
	const Pb__Service *s = c->service;
	int64_t uptime_ms = needed_uptime_ms(c, tasks);
	uint64_t n_ready = 0, n_outdated = 0;

	for (size_t i = 0; i < tasks->n; i++) {
		const Pb__Task *t = tasks->items[i];

		/* After an update, older tasks count too: a change of placement may leave them. */
		if (service_is_updating(s) && t->revision_id != s->revision_id) {
			n_outdated += task_phase(t) < PHASE_STOPPING;
		} else if (task_phase(t) == PHASE_SERVING) {
			bool is_thawing = task_is_paused(t) && task_has_request(t);

			p->n_reached++;
			n_ready += t->reachable && !is_thawing && !is_yet_to_listen(c, t) &&
				   (t->health == PB__TASK_HEALTH__HEALTH_HEALTHY ||
				    c->now_ms - task_up_since_ms(t) >= uptime_ms);
		}
	}
	p->n_reached += c->n_completed;
	p->n_wanted = c->n_desired + c->n_completed + (s->must_start ? c->n_stopped : 0);
	count_placeless(p, tasks);
	c->has_converged |= p->n_placeless > 0 && lacks_only_placeless(p);
	c->has_converged &= n_ready + p->n_placeless >= c->n_desired;
	if (service_is_global(s)) {
		p->n_wanted -= MIN(n_outdated, p->n_wanted);
		/* Until the managers have created its tasks, nothing says how many it needs. */
		c->has_converged &= p->n_wanted + c->n_stopped > 0 || s->stopped;
	}
}

static void measure_job(struct progress *p)
{
	struct condition *c = &p->condition;

	p->n_reached = service_last_run(c->service) != NULL ? c->n_completed : 0;
	p->n_wanted = c->n_required;
	c->has_converged |= c->service->spec->schedule != NULL;
}

/* ---- the tasks to show ---- */

static bool reports_problem(const struct condition *c, const Pb__Task *t)
{
	const Pb__JobRun *run = service_last_run(c->service);

	if (*t->message == 0 || task_is_stopped(t))
		return false;
	if (service_is_job(c->service))
		return run != NULL && t->job_run == run->number;
	if (t->desired > PB__TASK_STATE__TASK_RUNNING && t->state_ms < c->deploy->command_start_ms)
		return t == c->failure.task;
	return !task_is_up(t) || is_yet_to_listen(c, t);
}

/* Says how likely the task's output is to explain a failed deploy. 0 means not at all. */
static int suspicion_of(const struct condition *c, const Pb__Task *t)
{
	const Pb__UpdateStatus *u = c->service->update;
	bool is_new = t->created_ms >= c->deploy->command_start_ms;
	bool has_exited = t->restarts > 0 || t->state == PB__TASK_STATE__TASK_FAILED;
	bool was_taken_back = is_new && t->revision_id != c->service->revision_id && u != NULL &&
			      u->state >= PB__UPDATE_STATE__ROLLBACK_RUNNING;

	if (t->state < PB__TASK_STATE__TASK_STARTING || t->state == PB__TASK_STATE__TASK_REJECTED)
		return 0;
	if (was_taken_back)
		return has_exited ? 5 : 4;
	if (has_exited && (is_new || t == c->failure.task))
		return 3;
	if (t == c->findings[FINDING_FAILING].task || t == c->findings[FINDING_CRASH_LOOP].task)
		return 2;
	return reports_problem(c, t) || (t->job_run != 0 && task_counts_as_replica(t));
}

static void choose_tasks_to_show(struct progress *p, const struct task_list *tasks)
{
	int highest = 0;

	for (size_t i = 0; i < tasks->n; i++) {
		const Pb__Task *t = tasks->items[i];
		int suspicion = suspicion_of(&p->condition, t);

		if (reports_problem(&p->condition, t) &&
		    (p->problem_task == NULL || t->state_ms > p->problem_task->state_ms))
			p->problem_task = t;
		if (suspicion > highest || (p->culprit != NULL && suspicion == highest &&
					    t->state_ms > p->culprit->state_ms)) {
			p->culprit = t;
			highest = suspicion;
		}
	}
}

/* ---- the trial ---- */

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

static bool was_seen_to_listen(const Pb__ServiceSpec *spec, const Pb__Task *t)
{
	size_t n_tcp_ports = 0;

	/* After the grace period, a task runs regardless. */
	if (!t->awaits_ports || t->running_ms - t->created_ms >= TASK_LISTEN_GRACE_MS)
		return false;
	for (size_t i = 0; i < spec->n_ports; i++)
		n_tcp_ports += spec->ports[i]->protocol == PB__PROTOCOL__TCP;
	/* Of several published ports, the agent waits for only one. */
	return (spec->n_http > 0 || n_tcp_ports == 1) && !may_reroute(spec->task->container);
}

static void find_trial(struct progress *p, const struct task_list *tasks)
{
	const Pb__Service *s = p->condition.service;
	bool is_rolling_back =
		service_is_updating(s) && s->update->state == PB__UPDATE_STATE__ROLLBACK_RUNNING;
	uint64_t n_up = 0, n_healthy = 0, n_listening = 0;

	/* The managers time an update, whatever the command's own monitor period is. */
	p->trial_ms = deploy_monitor_ms(p->condition.deploy, s);
	if (service_is_updating(s))
		p->trial_ms =
			update_monitor_ms(is_rolling_back ? s->spec->rollback : s->spec->update);
	/* An automatic rollback is bad news, which must not look like a new version's start. */
	if (p->trial_ms == 0 || *s->blocked_reason != 0 || s->must_start ||
	    (is_rolling_back && s->update->automatic))
		return;
	for (size_t i = 0; i < tasks->n; i++) {
		const Pb__Task *t = tasks->items[i];

		if (task_phase(t) >= PHASE_STOPPING)
			continue;
		if (t->revision_id != s->revision_id || task_phase(t) != PHASE_SERVING ||
		    !t->reachable || t->restarts > 0 || task_closed_port(t) != NULL)
			return;
		n_up++;
		n_healthy += t->health == PB__TASK_HEALTH__HEALTH_HEALTHY;
		n_listening += was_seen_to_listen(s->spec, t);
	}
	if (n_up == 0 || n_up != p->n_wanted)
		return;
	if (n_healthy == n_up)
		p->trial_state = s->spec->n_ports + s->spec->n_http > 0 ? "serving" : "healthy";
	else
		p->trial_state = n_listening == n_up ? "serving" : "running";
}

/* ---- Compose's terms ---- */

/* Whether the command has replaced a running task. That update may yet be rolled back. */
static bool replaces_running_task(const struct condition *c, const struct task_list *tasks)
{
	for (size_t i = 0; i < tasks->n; i++) {
		const Pb__Task *t = tasks->items[i];

		if (t->revision_id != c->service->revision_id && task_has_run(t) &&
		    !task_is_stopped(t) && !task_has_start_request(t) &&
		    (!task_has_ended(t) || t->state_ms >= c->deploy->command_start_ms))
			return !service_is_job(c->service);
	}
	return false;
}

/* The tasks that run then are those of the old version, which the command has not asked for. */
static bool is_taken_back(const struct condition *c)
{
	const Pb__UpdateStatus *u = c->service->update;

	return u != NULL && u->state >= PB__UPDATE_STATE__ROLLBACK_RUNNING &&
	       u->started_ms >= c->deploy->command_start_ms && !c->deploy->wants_rollback;
}

static bool have_all_started(const struct progress *p, const struct task_list *tasks)
{
	const Pb__Service *s = p->condition.service;
	sw_auto(ordered_map) struct ordered_map newest = {0};
	struct ordered_map_iter it;

	if (s->must_start || *s->blocked_reason != 0 || replaces_running_task(&p->condition, tasks))
		return false;
	if (is_taken_back(&p->condition))
		return false;
	for (size_t i = 0; i < tasks->n; i++)
		if (tasks->items[i]->desired != PB__TASK_STATE__TASK_REMOVE)
			newest_tasks_add(&newest, tasks->items[i]);
	it = ordered_map_begin(&newest);
	for (const Pb__Task *t; (t = ordered_map_next(&it)) != NULL;) {
		if (t->revision_id != s->revision_id || !task_has_run(t) || task_has_request(t) ||
		    (task_is_serving(t) && !t->reachable))
			return false;
		if (service_last_run(s) != NULL && t->job_run != service_last_run(s)->number)
			return false;
	}
	return p->n_wanted > 0 && ordered_map_count(&newest) == p->n_wanted;
}

static void apply_compose_terms(struct progress *p, const struct task_list *tasks)
{
	struct condition *c = &p->condition;

	if (c->deploy->start_is_enough && have_all_started(p, tasks)) {
		c->has_converged = true;
		c->failure = (struct finding){0};
		return;
	}
	for (size_t i = 0; c->deploy->fails_on_unhealthy && i < tasks->n; i++) {
		const Pb__Task *t = tasks->items[i];

		if (!c->failure.is_present && task_is_left_unhealthy(t) &&
		    t->revision_id == c->service->revision_id)
			c->failure = (struct finding){
				.is_present = true, .kind = FINDING_FAILING, .task = t};
	}
}

bool progress_is_at_rest(const Pb__Service *s, const struct task_list *tasks, int64_t now_ms)
{
	struct condition c = {.service = s, .now_ms = now_ms};

	for (size_t i = 0; i < tasks->n; i++)
		if (task_counts_as_replica(tasks->items[i]) && !tasks->items[i]->stopped)
			return false;
	if (s->removing || s->stopped)
		return true;
	if (service_is_job(s))
		return s->spec->schedule == NULL &&
		       !service_last_run_has_state(s, PB__JOB_STATE__JOB_ACTIVE);
	condition_judge(&c, tasks);
	return c.n_desired == 0 || c.findings[FINDING_GAVE_UP].is_present;
}

/* ---- the verdict ---- */

/* The replicas that are still to start get their chance, so that the command reports on all. */
static bool is_too_early_to_give_up(const struct condition *c)
{
	return c->n_in_phase[PHASE_STARTING] > 0 || c->n_live + c->n_failing < c->n_desired;
}

struct progress progress_of(const Pb__Service *s, const struct task_list *tasks,
			    const struct deploy_terms *terms, int64_t now_ms)
{
	struct progress p = {.condition = {.service = s, .now_ms = now_ms, .deploy = terms}};
	struct condition *c = &p.condition;

	condition_judge(c, tasks);
	if (service_is_job(s))
		measure_job(&p);
	else
		measure_service(&p, tasks);
	c->has_converged |= s->removing;
	if (c->failure.kind == FINDING_GAVE_UP && (c->has_converged || is_too_early_to_give_up(c)))
		c->failure = (struct finding){0};
	apply_compose_terms(&p, tasks);
	choose_tasks_to_show(&p, tasks);
	if (!service_is_job(s) && !c->has_converged && !c->failure.is_present)
		find_trial(&p, tasks);
	return p;
}

void progress_inherit_failure(struct progress *p, const struct progress *blocker)
{
	const Pb__Service *s = p->condition.service, *other = blocker->condition.service;

	SW_ASSERT(blocker->condition.failure.is_present);
	/* The managers are about to roll such an update back. */
	if (service_is_updating(s) &&
	    (service_run_has_failed(other) || service_update_is_paused(other)))
		return;
	/* In a stack, a service that keeps crashing gets until the timeout to recover. */
	if (spec_follows_compose(s->spec) || blocker->condition.failure.kind != FINDING_CRASH_LOOP)
		p->condition.failure = (struct finding){.is_present = true,
							.kind = FINDING_BLOCKED,
							.task = blocker->condition.failure.task
									?: blocker->culprit};
}
