#include "proto/condition/findings.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/condition/legacy.h"
#include "proto/condition/progress.h"
#include "proto/condition/sentences.h"
#include "proto/container.h"
#include "proto/msg.h"

#include <inttypes.h>

enum { SHORT_GRACE_MS = 10000, STALL_GRACE_MS = 2 * 60 * 1000 };
#define NEVER_LISTED INT64_MAX

enum effect_on_deploy {
	DEPLOY_GOES_ON,
	DEPLOY_FAILS,
	DEPLOY_FAILS_IF_NEW, /* only if it has happened since the command began */
};

#define KIND(name) PB__PROBLEM_KIND__PROBLEM_##name
static const struct row {
	Pb__ProblemKind severity; /* while some task runs */
	enum effect_on_deploy effect;
	int64_t grace_ms;   /* how long it may last before it needs attention */
	const char *phrase; /* follows the service's name in the title */
	const char *subcommand;
} rows[N_FINDING_KINDS] = {
	[FINDING_UPDATE_PAUSED] = {KIND(UPDATE), DEPLOY_FAILS, 0, "cannot update", "explain"},
	[FINDING_ROLLBACK_PAUSED] = {KIND(UPDATE), DEPLOY_FAILS, 0, "cannot roll back", "explain"},
	[FINDING_LOST_RUN] = {KIND(UPDATE), DEPLOY_GOES_ON, 0, "cannot run again", "explain"},
	[FINDING_GAVE_UP] = {KIND(FAILING), DEPLOY_FAILS, 0, "has failed", "service logs"},
	[FINDING_CRASH_LOOP] = {KIND(FAILING), DEPLOY_FAILS_IF_NEW, 0, "keeps failing",
				"service logs"},
	[FINDING_HOOK_FAILED] = {KIND(FAILING), DEPLOY_FAILS_IF_NEW, SHORT_GRACE_MS, "has failed",
				 "service logs"},
	[FINDING_FAILING] = {KIND(FAILING), DEPLOY_GOES_ON, SHORT_GRACE_MS, "has failed",
			     "service logs"},
	[FINDING_NO_GRANT] = {KIND(PLACEMENT), DEPLOY_FAILS, SHORT_GRACE_MS, "has no suitable node",
			      "explain"},
	[FINDING_NO_NODE] = {KIND(PLACEMENT), DEPLOY_GOES_ON, SHORT_GRACE_MS,
			     "has no suitable node", "explain"},
	[FINDING_STALLED] = {KIND(FAILING), DEPLOY_GOES_ON, STALL_GRACE_MS, "is slow to start",
			     "explain"},
	[FINDING_PORT_CLOSED] = {KIND(FAILING), DEPLOY_GOES_ON, TASK_LISTEN_GRACE_MS,
				 "does not answer", "explain"},
	[FINDING_ROUTE_UNSERVED] = {KIND(OUTAGE), DEPLOY_GOES_ON, 0,
				    "has a route, but has finished", "explain"},
	[FINDING_CONTAINER_PAUSED] = {KIND(NOTICE), DEPLOY_GOES_ON, 0, "has a paused container",
				      "service ps"},
	[FINDING_OUT_OF_MEMORY] = {KIND(NOTICE), DEPLOY_GOES_ON, 0, "ran out of memory",
				   "service ps"},
	[FINDING_ROLLED_BACK] = {KIND(NOTICE), DEPLOY_FAILS_IF_NEW, 0, "was rolled back",
				 "service ps"},
	[FINDING_RUN_FAILED] = {KIND(NOTICE), DEPLOY_FAILS, 0, "failed in its last run",
				"service ps"},
	[FINDING_RUN_STOPPED] = {KIND(NOTICE), DEPLOY_FAILS, NEVER_LISTED,
				 "was stopped before it had completed", "service logs"},
	[FINDING_RUN_MISSED] = {KIND(NOTICE), DEPLOY_GOES_ON, 0, "missed a run", "service ps"},
	[FINDING_BLOCKED] = {KIND(NOTICE), DEPLOY_FAILS, NEVER_LISTED, "waits in vain", "explain"},
};

static bool is_of_failing_task(const struct finding *f)
{
	return f->kind >= FINDING_GAVE_UP && f->kind <= FINDING_FAILING;
}

static bool needs_attention(const struct condition *c, const struct finding *f)
{
	const struct row *row = &rows[f->kind];
	int64_t age_ms = c->now_ms - f->since_ms;

	if (!f->is_present || (row->grace_ms > 0 && age_ms < row->grace_ms))
		return false;
	if (f->kind == FINDING_CONTAINER_PAUSED) /* the other notices are about the past */
		return true;
	return row->severity != KIND(NOTICE) || (f->since_ms != 0 && age_ms < NOTICE_TTL_MS);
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
	       (f != NULL && rows[f->kind].severity != KIND(NOTICE));
}

/* ---- the next step ---- */

static const char *stack_of(const Pb__Service *s)
{
	return msg_kv_get(s->spec->labels, s->spec->n_labels, STACK_LABEL);
}

static char *compose_command(const Pb__Service *s, const char *verb)
{
	const char *stack = stack_of(s) ?: "", *key = sw_skip_prefix(s->spec->name, stack);

	return sw_asprintf("swarmctl compose -p %s %s %s", stack, verb,
			   key != NULL && *key == '_' ? key + 1 : s->spec->name);
}

char *job_kill_command(const Pb__Service *s)
{
	return compose_command(s, "kill");
}

/* To take back one service of a release would leave the others on the new code. */
static bool is_update_of_stack(const struct condition *c)
{
	const Pb__UpdateStatus *u = c->service->update;
	/* Before format 0.4, only the command that began the update knows. */
	bool is_own = c->deploy != NULL && c->deploy->is_of_stack &&
		      u->started_ms >= c->deploy->command_start_ms;

	return stack_of(c->service) != NULL && (u->is_of_stack || is_own);
}

static bool has_logs(const Pb__Task *t)
{
	return t != NULL && t->state >= PB__TASK_STATE__TASK_STARTING &&
	       t->state != PB__TASK_STATE__TASK_REJECTED;
}

char *finding_next_step(const struct condition *c, const struct finding *f)
{
	const Pb__Service *s = c->service;
	const char *subcommand = rows[f->kind].subcommand;

	if (f->kind == FINDING_LOST_RUN)
		return job_kill_command(s);
	if (f->kind == FINDING_CONTAINER_PAUSED && spec_follows_compose(s->spec))
		return compose_command(s, "unpause");
	if (f->kind == FINDING_UPDATE_PAUSED && is_update_of_stack(c))
		return sw_asprintf("swarmctl stack rollback %s", stack_of(s));
	if (f->kind == FINDING_UPDATE_PAUSED && s->prev_spec != NULL)
		subcommand = "service rollback";
	if (is_of_failing_task(f) && f->task->state == PB__TASK_STATE__TASK_REJECTED)
		subcommand = "explain";
	return sw_asprintf("swarmctl %s %s", subcommand, s->spec->name);
}

/* ---- the description ---- */

static char *make_title(const struct condition *c, const struct finding *f)
{
	const char *name = c->service->spec->name, *phrase = rows[f->kind].phrase;
	uint64_t n_waiting = c->n_in_phase[PHASE_UNPLACED];

	if (rows[f->kind].severity == KIND(PLACEMENT))
		return sw_asprintf("%s %s for %s task%s", name, phrase,
				   format_number(n_waiting).text, n_waiting == 1 ? "" : "s");
	if (f->kind == FINDING_FAILING && task_recent_restarts(f->task) > 0)
		phrase = rows[FINDING_CRASH_LOOP].phrase;
	return sw_asprintf("%s %s", name, phrase);
}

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
	const char *cause = is_trying_again ? t->last_exit : t->message;

	point_to_logs(p, t);
	if (n_restarts == 0) {
		problem_add_sentence(p, t->message);
		return;
	}
	p->since_ms = 0; /* only the latest failure has a time */
	problem_add_detail(p, "%u restart%s so far%s%s%s", n_restarts, n_restarts == 1 ? "" : "s",
			   *cause != 0 ? ": " : "", cause, sw_ends_with(cause, ".") ? "" : ".");
}

static void describe_cause(Pb__Problem *p, const struct condition *c, const struct finding *f,
			   const struct finding_hints *hints)
{
	const Pb__Service *s = c->service;
	const Pb__Task *t = f->task;

	switch (f->kind) {
	case FINDING_UPDATE_PAUSED:
	case FINDING_ROLLBACK_PAUSED:
		p->can_roll_back = f->kind == FINDING_UPDATE_PAUSED && s->prev_spec != NULL;
		if (p->can_roll_back && is_update_of_stack(c))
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
		break;
	case FINDING_NO_GRANT:
	case FINDING_NO_NODE:
		problem_add_sentence(p, sw_is_empty(hints->closest_fit) ? t->message
									: hints->closest_fit);
		break;
	case FINDING_STALLED:
		problem_add_detail(
			p, "A task on %s has been at the same step for %" PRId64 " minutes.",
			hints->node ?: "a removed node", (c->now_ms - f->since_ms) / 60000);
		problem_add_sentence(p, t->message);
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
		problem_add_sentence(p, s->update->message);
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
	Pb__Problem *p = msg_new(&pb__problem__descriptor);
	bool may_cost_replicas = f->kind <= FINDING_STALLED && f->kind != FINDING_LOST_RUN;

	p->kind = may_cost_replicas && c->n_running == 0 ? KIND(OUTAGE) : rows[f->kind].severity;
	p->since_ms = f->since_ms;
	p->service_id = c->service->id;
	p->name = sw_strdup(c->service->spec->name);
	p->title = make_title(c, f);
	p->command = finding_next_step(c, f);
	describe_cause(p, c, f, hints);
	if (may_cost_replicas) {
		sw_autofree char *count =
			format_count_with_verb(c->n_running, c->n_desired, "task");

		problem_add_detail(p, "%s running.", count);
	}
	return p;
}
