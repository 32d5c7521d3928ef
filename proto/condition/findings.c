#include "proto/condition/findings.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/next_try.h"
#include "proto/condition/problems.h"
#include "proto/condition/progress.h"
#include "proto/condition/sentences.h"
#include "proto/condition/texts.h"
#include "proto/container.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/service_state.h"

#include <inttypes.h>

enum {
	SHORT_GRACE_MS = 10000,
	BARE_UPDATE_GRACE_MS = 20000,
	LEFT_STOPPED_GRACE_MS = 30000,
	STALL_GRACE_MS = 2 * 60 * 1000
};
#define NEVER_LISTED INT64_MAX

enum effect_on_deploy {
	DEPLOY_GOES_ON,
	DEPLOY_FAILS,
	DEPLOY_FAILS_IF_NEW, /* only if it has happened since the command began */
};

#define KIND(name) PB__PROBLEM_KIND__PROBLEM_##name
static const struct row {
	enum problem_id problem;
	enum effect_on_deploy effect;
	int64_t grace_ms; /* how long it may last before it needs attention */
	bool is_past;     /* it tells of an event, which is listed for NOTICE_TTL_MS */
} rows[N_FINDING_KINDS] = {
	[FINDING_UPDATE_PAUSED] = {PROBLEM_UPDATE_PAUSED, DEPLOY_FAILS},
	[FINDING_ROLLBACK_PAUSED] = {PROBLEM_ROLLBACK_PAUSED, DEPLOY_FAILS},
	[FINDING_LOST_RUN] = {PROBLEM_RUN_LOST, DEPLOY_GOES_ON},
	[FINDING_GAVE_UP] = {PROBLEM_GAVE_UP, DEPLOY_FAILS},
	[FINDING_CRASH_LOOP] = {PROBLEM_CRASH_LOOP, DEPLOY_FAILS_IF_NEW},
	[FINDING_HOOK_FAILED] = {PROBLEM_HOOK_FAILED, DEPLOY_FAILS_IF_NEW, SHORT_GRACE_MS},
	[FINDING_FAILING] = {PROBLEM_TASK_FAILED, DEPLOY_GOES_ON, SHORT_GRACE_MS},
	[FINDING_NO_GRANT] = {PROBLEM_NO_GRANT, DEPLOY_FAILS, SHORT_GRACE_MS},
	[FINDING_NO_NODE] = {PROBLEM_NO_NODE, DEPLOY_GOES_ON, SHORT_GRACE_MS},
	[FINDING_STALLED] = {PROBLEM_SLOW_START, DEPLOY_GOES_ON, STALL_GRACE_MS},
	[FINDING_PORT_CLOSED] = {PROBLEM_PORT_CLOSED, DEPLOY_GOES_ON, TASK_LISTEN_GRACE_MS},
	[FINDING_ROUTE_UNSERVED] = {PROBLEM_ROUTE_UNSERVED, DEPLOY_GOES_ON},
	[FINDING_CONTAINER_PAUSED] = {PROBLEM_CONTAINER_PAUSED, DEPLOY_GOES_ON},
	[FINDING_OUT_OF_MEMORY] = {PROBLEM_OUT_OF_MEMORY, DEPLOY_GOES_ON, .is_past = true},
	[FINDING_ROLLED_BACK] = {PROBLEM_ROLLED_BACK, DEPLOY_FAILS_IF_NEW, .is_past = true},
	[FINDING_RUN_FAILED] = {PROBLEM_RUN_FAILED, DEPLOY_FAILS, .is_past = true},
	[FINDING_RUN_MISSED] = {PROBLEM_RUN_MISSED, DEPLOY_GOES_ON, .is_past = true},
	[FINDING_STOPPED_BY_SOCKET] = {PROBLEM_STOPPED_THROUGH_SOCKET, DEPLOY_GOES_ON,
				       LEFT_STOPPED_GRACE_MS},
	/* These two matter only to a deploy, which takes its next step from a related row. */
	[FINDING_RUN_STOPPED] = {PROBLEM_TASK_FAILED, DEPLOY_FAILS, NEVER_LISTED},
	[FINDING_BLOCKED] = {PROBLEM_RUN_LOST, DEPLOY_FAILS, NEVER_LISTED},
};

static bool is_of_failing_task(const struct finding *f)
{
	return f->kind >= FINDING_GAVE_UP && f->kind <= FINDING_FAILING;
}

/* An update stops no task before the new one is prepared, so the old ones were lost in another way. */
static bool is_update_without_old_tasks(const struct condition *c, const struct finding *f)
{
	return f->kind == FINDING_STALLED && f->task->state == PB__TASK_STATE__TASK_PREPARING &&
	       c->n_running == 0 && service_is_updating(c->service);
}

static bool needs_attention(const struct condition *c, const struct finding *f)
{
	if (!f->is_present)
		return false;
	const struct row *row = &rows[f->kind];
	int64_t age_ms = c->now_ms - f->since_ms;
	int64_t grace_ms = is_update_without_old_tasks(c, f) ? BARE_UPDATE_GRACE_MS : row->grace_ms;

	if (grace_ms > 0 && age_ms < grace_ms)
		return false;
	return !row->is_past || (f->since_ms != 0 && age_ms < NOTICE_TTL_MS);
}

/* Whether a task's failure is the end of the deploy, and not a step on its way. */
static bool is_final(const struct condition *c, const struct finding *f)
{
	int64_t monitor_ms = deploy_monitor_ms(c->deploy, c->service);

	if (service_is_job(c->service)) /* it may still succeed within its retries */
		return false;
	if (f->kind != FINDING_CRASH_LOOP) /* the managers decide the fate of an update */
		return !service_is_updating(c->service);
	SW_ASSERT(f->task != NULL);
	return monitor_ms > 0 &&
	       (!task_is_up(f->task) || c->now_ms - task_up_since_ms(f->task) < monitor_ms);
}

bool finding_is_failure(const struct condition *c, const struct finding *f)
{
	const Pb__Service *s = c->service;
	enum effect_on_deploy effect = rows[f->kind].effect;

	if (f->kind == FINDING_RUN_FAILED)
		return s->spec->schedule == NULL && !s->must_start &&
		       service_last_run_has_state(s, PB__JOB_STATE__JOB_FAILED);
	if (c->deploy == NULL)
		return is_of_failing_task(f) && needs_attention(c, f);
	if (effect == DEPLOY_GOES_ON ||
	    (f->task != NULL && f->task->revision_id != s->revision_id) ||
	    (effect == DEPLOY_FAILS_IF_NEW && f->since_ms < c->deploy->command_start_ms))
		return false;
	if (f->kind == FINDING_ROLLED_BACK)
		return !c->deploy->wants_rollback;
	return !is_of_failing_task(f) || is_final(c, f);
}

const struct finding *condition_main_finding(const struct condition *c)
{
	for (size_t i = 0; i < N_FINDING_KINDS; i++)
		if (needs_attention(c, &c->findings[i]))
			return &c->findings[i];
	return NULL;
}

bool condition_has_problem(const struct condition *c)
{
	const struct finding *f = condition_main_finding(c);

	return c->n_failing > 0 || c->findings[FINDING_NO_NODE].is_present ||
	       c->findings[FINDING_NO_GRANT].is_present ||
	       (f != NULL && problem_rows[rows[f->kind].problem].severity != KIND(NOTICE));
}

/* ---- the next step ---- */

static const char *stack_of(const Pb__Service *s)
{
	return msg_kv_get(s->spec->labels, s->spec->n_labels, STACK_LABEL);
}

static const char *key_of(const Pb__Service *s)
{
	const char *key = sw_skip_prefix(s->spec->name, stack_of(s) ?: "");

	return key != NULL && *key == '_' ? key + 1 : s->spec->name;
}

static char *compose_command(const Pb__Service *s, const char *verb)
{
	return sw_asprintf("swarmctl compose -p %s %s %s", stack_of(s) ?: "", verb, key_of(s));
}

char *job_kill_command(const Pb__Service *s)
{
	return compose_command(s, "kill");
}

/* To take back one service of a release would leave the others on the new code. */
static bool returns_with_stack(const struct condition *c, const struct finding_hints *hints)
{
	return stack_of(c->service) != NULL && c->service->update->is_of_stack &&
	       !hints->goes_back_alone;
}

static bool is_rollback_refused(const struct condition *c, const struct finding_hints *hints)
{
	return hints->has_no_way_back && returns_with_stack(c, hints);
}

static bool has_logs(const Pb__Task *t)
{
	return t != NULL && t->state >= PB__TASK_STATE__TASK_STARTING &&
	       t->state != PB__TASK_STATE__TASK_REJECTED;
}

bool update_changes_data(const Pb__Service *s)
{
	if (s->prev_spec == NULL || s->prev_spec->task == NULL || s->spec->task == NULL)
		return false;
	const Pb__Task first_slot = {.slot = 1};
	sw_auto(ties) struct ties before = ties_of_task(s, s->prev_spec->task, &first_slot);
	sw_auto(ties) struct ties now = ties_of_task(s, s->spec->task, &first_slot);

	for (const struct tie *tie = now.items; tie != NULL && tie < now.items + now.n; tie++)
		if (tie->hold != HOLD_NONE && ties_find(&before, tie->name) == NULL)
			return true;
	return false;
}

static bool has_changed_image(const Pb__Service *s)
{
	return s->prev_spec != NULL && s->prev_spec->task != NULL &&
	       !sw_streq(s->prev_spec->task->container->image, s->spec->task->container->image);
}

bool update_survives_rollback(const Pb__Service *s, const Pb__StackGeneration *way_back)
{
	const Pb__ServiceSpec *earlier =
		way_back != NULL && way_back->spec != NULL
			? stack_spec_find_service(way_back->spec, s->spec->name)
			: NULL;

	return earlier != NULL && has_changed_image(s) &&
	       sw_streq(earlier->task->container->image, s->spec->task->container->image);
}

/* The undo of a deploy with a backup returns all data, so only a bare carry leaves some as it is. */
static bool is_updated_by_carry(const Pb__Service *s, const Pb__DataChange *change)
{
	return change->kind == PB__DATA_CHANGE_KIND__CHANGE_CARRY && s->update != NULL &&
	       s->update->is_of_stack && s->update->started_ms >= change->created_ms;
}

bool update_has_failed_on_carry(const Pb__Service *s, const Pb__DataChange *change)
{
	return is_updated_by_carry(s, change) &&
	       s->update->state == PB__UPDATE_STATE__UPDATE_PAUSED && update_changes_data(s);
}

bool update_works_on_staying_data(const Pb__Service *s, const Pb__DataChange *change)
{
	if (!is_updated_by_carry(s, change) || service_is_job(s) || !has_changed_image(s) ||
	    s->update->state != PB__UPDATE_STATE__UPDATE_COMPLETED)
		return false;
	const Pb__Task first_slot = {.slot = 1};
	sw_auto(ties) struct ties before = ties_of_task(s, s->prev_spec->task, &first_slot);
	sw_auto(ties) struct ties now = ties_of_task(s, s->spec->task, &first_slot);

	for (size_t i = 0; i < now.n; i++)
		if (now.items[i].hold != HOLD_NONE && ties_find(&before, now.items[i].name) != NULL)
			return true;
	return false;
}

void problem_look_before_rollback(Pb__Problem *p, const Pb__Service *s)
{
	if (strstr(p->command, " rollback ") == NULL)
		return;
	problem_add_choice(p,
			   "To go back, without what this version has written to its new volumes",
			   sw_strdup(p->command));
	problem_set_next_step(p, stack_of(s) != NULL
					 ? sw_asprintf("swarmctl stack data %s", stack_of(s))
					 : sw_strdup("swarmctl volume ls"));
}

/* Returns NULL if the usual step of the finding's row is the best. */
static char *find_better_step(const struct condition *c, const struct finding *f,
			      const struct finding_hints *hints)
{
	const Pb__Service *s = c->service;

	if (f->kind == FINDING_LOST_RUN)
		return job_kill_command(s);
	if (f->kind == FINDING_CONTAINER_PAUSED && spec_follows_compose(s->spec))
		return compose_command(s, "unpause");
	if (f->kind == FINDING_UPDATE_PAUSED && is_rollback_refused(c, hints))
		return NULL;
	if (f->kind == FINDING_UPDATE_PAUSED && returns_with_stack(c, hints))
		return sw_asprintf("swarmctl stack rollback %s", stack_of(s));
	if (f->kind == FINDING_UPDATE_PAUSED && s->prev_spec != NULL)
		return sw_asprintf("swarmctl service rollback %s", s->spec->name);
	if (is_of_failing_task(f) && f->task->state == PB__TASK_STATE__TASK_REJECTED)
		return sw_asprintf("swarmctl explain %s", s->spec->name);
	return NULL;
}

/* Returns the finding's problem, without its details. */
static Pb__Problem *new_problem(const struct condition *c, const struct finding *f,
				const struct finding_hints *hints)
{
	const Pb__Service *s = c->service;
	uint64_t n_waiting = c->n_in_phase[PHASE_UNPLACED];
	sw_autofree char *count =
		sw_asprintf("%s task%s", format_number(n_waiting).text, n_waiting == 1 ? "" : "s");
	const struct problem_words words = {.service = s->spec->name,
					    .key = key_of(s),
					    .project = stack_of(s) ?: "",
					    .count = count};
	bool fails_again = f->kind == FINDING_FAILING && task_recent_restarts(f->task) > 0;
	Pb__Problem *p = problem_new(
		&problem_rows[fails_again ? PROBLEM_CRASH_LOOP : rows[f->kind].problem], &words);
	char *better_step = find_better_step(c, f, hints);

	if (better_step != NULL)
		problem_set_next_step(p, better_step);
	if (f->kind == FINDING_UPDATE_PAUSED && update_changes_data(s))
		problem_look_before_rollback(p, s);
	return p;
}

char *finding_next_step(const struct condition *c, const struct finding *f,
			const struct finding_hints *hints)
{
	sw_automsg Pb__Problem *p = new_problem(c, f, hints);

	return sw_strdup(p->command);
}

/* ---- the description ---- */

static void point_to_logs(Pb__Problem *p, const Pb__Task *t)
{
	if (!has_logs(t))
		return;
	p->task_id = t->id;
	p->exit_ms = task_failed_exit_ms(t);
}

static void describe_failing_task(Pb__Problem *p, const Pb__Task *t)
{
	uint32_t n_restarts = task_recent_restarts(t);
	bool is_trying_again = *t->message == 0 || (task_awaits_health(t) && *t->last_exit != 0 &&
						    !task_is_left_unhealthy(t));
	sw_autofree char *message = task_message_without_delay(t);
	const char *cause = is_trying_again ? t->last_exit : message;

	point_to_logs(p, t);
	if (n_restarts == 0) {
		problem_add_sentence(p, message);
		return;
	}
	p->since_ms = 0; /* only the latest failure has a time */
	problem_add_detail(p, "%u restart%s so far%s%s%s", n_restarts, n_restarts == 1 ? "" : "s",
			   *cause != 0 ? ": " : "", cause, sw_ends_with(cause, ".") ? "" : ".");
}

static void describe_next_try(Pb__Problem *p, const Pb__Task *t, int64_t now_ms)
{
	sw_autofree char *next_try = task_describe_next_try(t, now_ms);

	if (next_try != NULL)
		problem_add_sentence(p, next_try);
}

/* `failed` is the task that caused the rollback, or NULL if that is not known. */
static void describe_rollback(Pb__Problem *p, const Pb__UpdateStatus *u, const Pb__Task *failed)
{
	problem_add_sentence(p, rollback_failure_text(u) ?: u->message);
	if (!has_logs(failed))
		return;
	p->task_id = failed->id;
	/* The task may have been started once more before the rollback stopped it. */
	p->exit_ms = failed->last_exit_ms;
}

static void describe_stall(Pb__Problem *p, const struct condition *c, const struct finding *f,
			   const struct finding_hints *hints)
{
	const char *node = hints->node ?: "a removed node";
	int64_t n_minutes = (c->now_ms - f->since_ms) / 60000;
	const Pb__Service *s = c->service;

	if (n_minutes >= 2)
		problem_add_detail(
			p, "A task on %s has been at the same step for %" PRId64 " minutes.", node,
			n_minutes);
	else
		problem_add_detail(p, "The new task on %s is not prepared yet.", node);
	problem_add_sentence(p, f->task->message);
	if (!is_update_without_old_tasks(c, f) || s->prev_spec == NULL ||
	    s->update->state != PB__UPDATE_STATE__UPDATE_RUNNING || is_rollback_refused(c, hints))
		return;
	if (returns_with_stack(c, hints))
		problem_add_detail(
			p, "To run the earlier version again, use \"swarmctl stack rollback %s\".",
			stack_of(s));
	else
		problem_add_detail(
			p,
			"To run the earlier version again, use \"swarmctl service rollback %s\".",
			s->spec->name);
}

/* A task that waits for its data names the ways on. They give up or replace data, and so are choices. */
static void describe_wait(Pb__Problem *p, const char *message)
{
	struct way_on way;

	for (; wait_find_way_on(message, &way); message = way.rest) {
		size_t n_before = (size_t)(way.start - message);
		sw_autofree char *before = sw_strndup(message, n_before - (n_before > 0));
		sw_autofree char *label =
			sw_strndup(way.start, (size_t)(way.label_end - way.start));

		problem_add_sentence(p, before);
		problem_add_choice(
			p, label, sw_strndup(way.command, (size_t)(way.command_end - way.command)));
	}
	problem_add_sentence(p, message);
}

static void describe_cause(Pb__Problem *p, const struct condition *c, const struct finding *f,
			   const struct finding_hints *hints)
{
	const Pb__Service *s = c->service;
	const Pb__Task *t = f->task;

	switch (f->kind) {
	case FINDING_UPDATE_PAUSED:
	case FINDING_ROLLBACK_PAUSED:
		p->can_roll_back = f->kind == FINDING_UPDATE_PAUSED && s->prev_spec != NULL &&
				   !is_rollback_refused(c, hints);
		if (p->can_roll_back && returns_with_stack(c, hints))
			msg_set_str(&p->rollback_stack, stack_of(s));
		point_to_logs(p, c->findings[FINDING_FAILING].task
					 ?: c->findings[FINDING_CRASH_LOOP].task);
		problem_add_sentence(p, update_failure_text(s->update) ?: s->update->message);
		break;
	case FINDING_LOST_RUN:
		problem_add_sentence(p, s->blocked_reason);
		break;
	case FINDING_GAVE_UP:
	case FINDING_CRASH_LOOP:
	case FINDING_HOOK_FAILED:
	case FINDING_FAILING:
		describe_failing_task(p, t);
		describe_next_try(p, t, c->now_ms);
		break;
	case FINDING_NO_GRANT:
	case FINDING_NO_NODE:
		describe_wait(p, sw_is_empty(hints->closest_fit) ? t->message : hints->closest_fit);
		break;
	case FINDING_STALLED:
		describe_stall(p, c, f, hints);
		break;
	case FINDING_PORT_CLOSED:
	case FINDING_RUN_FAILED:
		point_to_logs(p, t);
		if (t != NULL)
			problem_add_sentence(p, task_closed_port(t) ?: t->message);
		break;
	case FINDING_ROUTE_UNSERVED:
		problem_add_sentence(p, "no task is left to answer: give the route to a service "
					"that keeps running");
		break;
	case FINDING_CONTAINER_PAUSED:
		problem_add_sentence(p, "it does no work, and connections to it get no answer");
		break;
	case FINDING_OUT_OF_MEMORY:
		problem_add_detail(
			p, "The kernel killed %s: raise its memory limit, or look for a leak.",
			f->since_ms == t->last_exit_ms ? "a container"
						       : "a process in a container");
		break;
	case FINDING_ROLLED_BACK:
		describe_rollback(p, s->update, hints->failed_task);
		break;
	case FINDING_STOPPED_BY_SOCKET:
		problem_add_detail(p,
				   "A client of the Docker socket stopped its container on %s, and "
				   "has not started it again.",
				   hints->node ?: "a removed node");
		problem_add_detail(
			p, "If it should stay stopped, say so with \"swarmctl compose stop\".");
		break;
	case FINDING_RUN_MISSED:
		problem_add_sentence(p, s->job->message);
		break;
	case FINDING_RUN_STOPPED:
	case FINDING_BLOCKED:
	case N_FINDING_KINDS:
		break;
	}
}

Pb__Problem *finding_describe(const struct condition *c, const struct finding *f,
			      const struct finding_hints *hints)
{
	Pb__Problem *p = new_problem(c, f, hints);
	bool may_cost_replicas = f->kind <= FINDING_STALLED && f->kind != FINDING_LOST_RUN;

	if (may_cost_replicas && c->n_running == 0)
		p->kind = KIND(OUTAGE);
	p->since_ms = f->since_ms;
	p->service_id = c->service->id;
	describe_cause(p, c, f, hints);
	/* That all its tasks are running would contradict the title. */
	bool is_between_failures = f->kind == FINDING_CRASH_LOOP && task_is_up(f->task) &&
				   c->n_running >= c->n_desired;

	if (is_between_failures) {
		problem_add_detail(p, "It has been started again, but has yet to stay up.");
	} else if (may_cost_replicas) {
		sw_autofree char *count =
			format_count_with_verb(c->n_running, c->n_desired, "task");
		/* Such a task's container does run. */
		const Pb__Task *t = f->task ?: c->findings[FINDING_FAILING].task;
		bool lacks_health = t != NULL && task_awaits_health(t) && !task_is_up(t);

		problem_add_detail(p, "%s %s.", count, lacks_health ? "healthy" : "running");
	}
	return p;
}
