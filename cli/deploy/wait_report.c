#include "cli/deploy/wait_report.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/task_error.h"
#include "cli/output/way_back.h"
#include "proto/condition/findings.h"
#include "proto/condition/task.h"
#include "proto/condition/texts.h"
#include "proto/container.h"
#include "proto/container/compose_container.h"
#include "proto/msg.h"
#include "proto/service_state.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

enum {
	KEPT_NAMES_MAX = 10,
	LOG_TAIL_LINES = 10,
	LOG_TIMEOUT_MS = 30000, /* for all tasks; the node of a failing task is often overloaded */
	LOG_TIMEOUT_MIN_MS = 1000,
};

static bool has_failed_by(const struct progress *p, enum finding_kind kind)
{
	return p->condition.failure.is_present && p->condition.failure.kind == kind;
}

static void print_task_status(const struct reporter *out, const Pb__Task *t, const Pb__Service *s)
{
	sw_autofree char *name = task_short_name(t, s);

	fprintf(out->err, "%s: %s: %s\n", name, task_state_name(t),
		t->message[0] != 0 ? t->message : "no reason given yet");
}

/* Lists each task that should be running but is not, and says why. */
static void print_why_not_converged(const struct reporter *out, const struct wait_scope *scope,
				    const struct progress *p)
{
	const Pb__Service *s = p->condition.service;
	sw_auto(task_list) struct task_list tasks = watch_tasks_of(scope->watch, s->id);

	if (*s->blocked_reason != 0)
		fprintf(out->err, "%s: %s\n", s->spec->name, s->blocked_reason);
	if (s->update != NULL && p->condition.failure.is_present)
		fprintf(out->err, "%s: %s\n", s->spec->name, s->update->message);
	for (size_t i = 0; i < tasks.n; i++) {
		const Pb__Task *t = tasks.items[i];

		bool is_explained = *t->message == 0 && has_failed_by(p, FINDING_ROLLED_BACK);

		if (task_phase(t) < PHASE_STOPPING && !task_is_up(t) && t != p->problem_task &&
		    !is_explained)
			print_task_status(out, t, s);
	}
	if (p->problem_task != NULL && !p->condition.has_converged)
		print_task_status(out, p->problem_task, s);
}

struct log_tail {
	FILE *stream;
	const char *task_name;
	bool heading_printed;
};

/*
 * Prints one line of a task's log. The heading is printed with the first line, so a task that has
 * no output gets no heading.
 */
static void print_log_line(const ProtobufCMessage *m, void *arg)
{
	const Pb__LogLine *line = (const Pb__LogLine *)m;
	struct log_tail *tail = arg;

	if (!tail->heading_printed)
		fprintf(tail->stream, "Last output of %s:\n", tail->task_name);
	tail->heading_printed = true;
	if (line->notice[0] != 0)
		fprintf(tail->stream, "    (%s)\n", line->notice);
	else
		fprintf(tail->stream, "    %.*s\n", (int)line->line.len,
			(const char *)line->line.data);
}

void wait_report_output(const struct reporter *out, const struct wait_scope *scope,
			const Pb__Task *t, int64_t until_ms, uint64_t deadline_ms)
{
	struct client_stream_ops ops = {.on_message = print_log_line};
	const Pb__Service *s = watch_service(scope->watch, t->service_id);
	sw_autofree char *task_name = task_short_name(t, s);
	struct sw_id_text id = sw_id_format(t->id);
	Pb__LogsRequest request = PB__LOGS_REQUEST__INIT;
	uint64_t now_ms = sw_mono_ms();
	struct sw_error err;
	int rc;

	request.ref = id.text;
	request.tail = LOG_TAIL_LINES;
	request.until_ms = until_ms;
	ops.timeout_ms = MAX(deadline_ms, now_ms + LOG_TIMEOUT_MIN_MS) - now_ms;
	rc = client_call_streaming(scope->watch->client, METHOD_ServiceLogs, &request.base, &ops,
				   &(struct log_tail){out->err, task_name}, &err);
	if (rc != 0 && s != NULL && sw_code_is_retryable(rc))
		fprintf(out->err,
			"Can't read the output of %s (%s); try: swarmctl service logs %s\n",
			task_name, err.msg, s->spec->name);
}

static void print_last_output(const struct reporter *out, const struct wait_scope *scope,
			      const struct progress *p, uint64_t deadline_ms)
{
	const Pb__Task *t = p->culprit;

	/* A dependency that has started is not among the unfinished, so its dependent speaks for it. */
	if (t == NULL && scope->terms.start_is_enough && p->condition.failure.task != NULL &&
	    task_has_run(p->condition.failure.task))
		t = p->condition.failure.task;
	if (t != NULL)
		wait_report_output(out, scope, t, task_failed_exit_ms(t), deadline_ms);
}

/* Says what runs after an update that has failed. */
static void print_what_runs(const struct reporter *out, const struct wait_scope *scope,
			    const Pb__Service *s)
{
	sw_auto(task_list) struct task_list tasks = watch_tasks_of(scope->watch, s->id);
	bool is_paused = s->update->state == PB__UPDATE_STATE__UPDATE_PAUSED;
	size_t n_old = 0, n_new = 0;

	for (size_t i = 0; i < tasks.n; i++) {
		const Pb__Task *t = tasks.items[i];

		if (!task_is_serving(t))
			continue;
		/* A rollback has made the previous revision the current one. */
		if (t->created_ms >= scope->terms.command_start_ms &&
		    (t->revision_id == s->revision_id) == is_paused)
			n_new++;
		else
			n_old++;
	}
	if (n_old + n_new == 0)
		fprintf(out->err, "%s is down: none of its tasks is running\n", s->spec->name);
	else
		fprintf(out->err,
			"%s now runs %zu task%s of the previous version, and %zu of the new\n",
			s->spec->name, n_old, n_old == 1 ? "" : "s", n_new);
}

/* Returns the command that `status` gives for the same service. The caller frees it. */
static char *next_step_of(const struct wait_scope *scope, const struct condition *c)
{
	const struct finding *f = c->failure.is_present ? &c->failure : condition_main_finding(c);

	if (f == NULL)
		return sw_asprintf("swarmctl explain %s", c->service->spec->name);
	const struct finding_hints hints =
		f->kind == FINDING_UPDATE_PAUSED
			? way_back_judge(scope->watch->client, c->service->stack_id, c->service)
			: (struct finding_hints){0};

	return finding_next_step(c, f, &hints);
}

/* A stack's rollback also takes back the services whose updates have succeeded. */
static bool would_hide_data(const struct wait_scope *scope, const Pb__Service *failed,
			    const char *step)
{
	struct ordered_map_iter it = ordered_map_begin(&scope->watch->services);

	if (strstr(step, " stack rollback ") == NULL || failed->update == NULL)
		return false;
	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;) {
		bool is_of_same_deploy = s->stack_id == failed->stack_id && s->update != NULL &&
					 s->update->started_ms >= failed->update->started_ms;

		if (is_of_same_deploy && update_changes_data(s))
			return true;
	}
	return false;
}

static const char *describe_step(const char *step)
{
	if (strstr(step, " rollback ") != NULL)
		return "go back";
	bool shows_data = strstr(step, " stack data ") != NULL || sw_ends_with(step, " volume ls");

	return shows_data ? "see its data before you go back" : "see why";
}

static void print_consequences(const struct reporter *out, const struct wait_scope *scope,
			       const struct progress *p)
{
	const Pb__Service *s = p->condition.service;
	sw_autofree char *step = NULL;

	if (p->n_wanted > 0 &&
	    (service_update_is_paused(s) || has_failed_by(p, FINDING_ROLLED_BACK)))
		print_what_runs(out, scope, s);
	if (has_failed_by(p, FINDING_UPDATE_PAUSED) && !scope->has_replaced_data) {
		step = next_step_of(scope, &p->condition);
		if (would_hide_data(scope, s, step)) {
			free(step);
			step = sw_asprintf(
				"swarmctl stack data %s",
				msg_kv_get(s->spec->labels, s->spec->n_labels, STACK_LABEL));
		}
		/* A stack's rollback has just failed, and the next one would keep that secret too. */
		const char *secret = scope->excuses_jobs && strstr(step, " stack rollback ") != NULL
					     ? way_back_find_edited_secret(scope->watch->client, s)
					     : NULL;

		if (secret != NULL)
			fprintf(out->err,
				"The secret %s has changed since the last deploy that worked. To "
				"take that back, run: swarmctl secret rollback %s\n",
				secret, secret);
		else if (!scope->offers_undo || strstr(step, " rollback ") == NULL)
			fprintf(out->err, "To %s, run: %s\n", describe_step(step), step);
	} else if (s->block != PB__BLOCK__BLOCK_NONE) {
		step = job_kill_command(s);
		fprintf(out->err, "To give up that run, run: %s\n", step);
	}
}

/* Other programs, and services that have run on their data, don't return with the one that has failed. */
static void print_partial_release(const struct reporter *out, const struct wait_scope *scope)
{
	struct ordered_map_iter it = ordered_map_begin(&scope->watch->services);
	sw_auto(sw_buf) struct sw_buf names = SW_BUF_INIT(1 << 16);
	const Pb__Service *kept = NULL;
	size_t n_kept = 0;
	bool has_rollback = false, has_pause = false;

	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;) {
		if (!wait_scope_includes(scope, s) || s->update == NULL ||
		    s->update->started_ms < scope->terms.command_start_ms)
			continue;
		has_rollback |= s->update->state == PB__UPDATE_STATE__ROLLBACK_COMPLETED;
		has_pause |= s->update->state == PB__UPDATE_STATE__UPDATE_PAUSED &&
			     service_joint_update(s) != NULL;
		if (s->update->state != PB__UPDATE_STATE__UPDATE_COMPLETED || service_is_job(s))
			continue;
		kept = s;
		if (n_kept++ < KEPT_NAMES_MAX)
			sw_buf_addf(&names, "%s%s", n_kept > 1 ? ", " : "", s->spec->name);
	}
	const char *stack =
		kept != NULL ? msg_kv_get(kept->spec->labels, kept->spec->n_labels, STACK_LABEL)
			     : NULL;

	if ((!has_rollback && !has_pause) || stack == NULL)
		return;
	if (n_kept > KEPT_NAMES_MAX)
		sw_buf_addf(&names, " and %zu more", n_kept - KEPT_NAMES_MAX);
	fprintf(out->err, "%s keep%s the new version", sw_buf_str(&names), n_kept == 1 ? "s" : "");
	/* A service that has paused has had its own advice. */
	if (!has_pause && !way_back_is_missing(scope->watch->client, kept->stack_id))
		fprintf(out->err,
			". To take back the whole release, run: swarmctl stack rollback %s", stack);
	fputc('\n', out->err);
}

/* The others may only have returned with that one. */
static const struct progress *find_cause_of_rollback(const struct progress *unfinished, size_t n)
{
	const struct progress *first = NULL;

	for (const struct progress *p = unfinished; p < unfinished + n; p++) {
		if (!has_failed_by(p, FINDING_ROLLED_BACK))
			continue;
		const Pb__UpdateStatus *update = p->condition.service->update;
		sw_autofree char *followed = rollback_find_culprit(update);

		if (followed == NULL && (p->culprit != NULL || update->failed_task_id != 0))
			return p;
		first = first ?: p;
	}
	return first;
}

static char *parenthesize(const char *name, const char *text)
{
	return sw_asprintf(" (%.80s: %.*s)", name, (int)MIN(strcspn(text, "\n"), 200), text);
}

/* A CI job's last line is often all that gets read. Returns "" or " (NAME: WHY)", which the caller frees. */
static char *quote_cause(const struct wait_scope *scope, const struct progress *p)
{
	if (p == NULL)
		return sw_strdup("");
	const Pb__Service *s = p->condition.service;
	const Pb__Task *t = p->culprit ?: p->problem_task;
	bool update_has_failed = s->update != NULL && (has_failed_by(p, FINDING_ROLLED_BACK) ||
						       has_failed_by(p, FINDING_UPDATE_PAUSED));
	const char *why = update_has_failed ? rollback_failure_text(s->update)
						      ?: update_failure_text(s->update)
					    : NULL;

	if (why != NULL)
		return parenthesize(s->spec->name, why);
	if (t == NULL || *t->message == 0)
		return sw_strdup("");
	sw_autofree char *name = task_short_name(t, watch_service(scope->watch, t->service_id));

	return parenthesize(name, t->message);
}

/* A service that only waits for another has nothing to show. */
static const struct progress *find_cause(const struct progress *unfinished, size_t n,
					 bool has_failure)
{
	for (const struct progress *p = unfinished; p < unfinished + n; p++)
		if (*p->condition.service->blocked_reason == 0 &&
		    p->condition.failure.is_present == has_failure)
			return p;
	return n > 0 ? unfinished : NULL;
}

static int fail(const struct reporter *out, const struct wait_scope *scope,
		const struct progress *unfinished, size_t n, struct sw_error *err)
{
	const Pb__Service *by_kind[N_FINDING_KINDS] = {0}, *s;
	bool has_failure = false;
	const struct progress *rolled_back = find_cause_of_rollback(unfinished, n);

	for (size_t i = n; i-- > 0;) {
		const struct condition *c = &unfinished[i].condition;

		if (c->failure.is_present)
			by_kind[c->failure.kind] = c->service;
		has_failure |= c->failure.is_present;
	}
	const struct progress *cause = find_cause(unfinished, n, has_failure);
	sw_autofree char *quote = quote_cause(scope, rolled_back ?: cause);

	if (by_kind[FINDING_UPDATE_PAUSED] != NULL || by_kind[FINDING_ROLLBACK_PAUSED] != NULL) {
		*out->exit_status = EXIT_PAUSED;
		return sw_fail(err, SW_EPRECOND, "update paused%s", quote);
	}
	if (rolled_back != NULL) {
		*out->exit_status = EXIT_ROLLED_BACK;
		return sw_fail(err, SW_EPRECOND,
			       "the update was rolled back%s; run: swarmctl %s %s", quote,
			       rolled_back->culprit != NULL ? "service logs" : "explain",
			       rolled_back->condition.service->spec->name);
	}
	if ((s = by_kind[FINDING_NO_GRANT]) != NULL)
		return sw_fail(err, SW_EPRECOND,
			       "service %s will start once a node allows its privileges; "
			       "for the missing line, run: swarmctl explain %s",
			       s->spec->name, s->spec->name);
	if ((s = by_kind[FINDING_RUN_STOPPED]) != NULL)
		return sw_fail(err, SW_EPRECOND, "job %s was stopped before it had completed",
			       s->spec->name);
	for (size_t i = 0; i < n; i++) {
		const struct condition *c = &unfinished[i].condition;
		const Pb__Task *t = c->failure.task;

		if (t != NULL && (t->reason == PB__TASK_REASON__REASON_HOOK_FAILED ||
				  spec_pre_start_owner(c->service->spec) != NULL))
			return task_error_set(spec_declared_name(c->service->spec), t->message,
					      err);
	}
	if (!has_failure && (s = watch_service(scope->watch, scope->undecided_id)) != NULL)
		return sw_fail(err, SW_ETIMEOUT,
			       "%s can't start until you decide about its data; for the choices, "
			       "run: swarmctl status",
			       s->spec->name);
	if (scope->is_rehearsal)
		return has_failure ? sw_fail(err, SW_EPRECOND,
					     "the release did not become healthy%s", quote)
				   : sw_fail(err, SW_ETIMEOUT,
					     "timed out waiting for the release to become healthy");
	sw_autofree char *step = cause != NULL ? next_step_of(scope, &cause->condition)
					       : sw_strdup("swarmctl status");

	if (has_failure)
		return sw_fail(err, SW_EPRECOND,
			       "the service did not converge: its tasks keep failing%s; run: %s",
			       quote, step);
	return sw_fail(err, SW_ETIMEOUT,
		       "timed out waiting for the change to complete%s; it continues in the "
		       "background; run: %s",
		       quote, step);
}

/* Gives Compose's reason if a container has exited or is unhealthy. Returns 0 otherwise. */
static int blame_container(const struct wait_scope *scope, const struct finding *failure,
			   struct sw_error *err)
{
	const Pb__Task *t = failure->task;
	const Pb__Service *s = t != NULL ? watch_service(scope->watch, t->service_id) : NULL;
	const char *lead = failure->kind == FINDING_BLOCKED ? "dependency failed to start: " : "";

	if (s == NULL || !task_has_run(t))
		return 0;
	if (spec_pre_start_owner(s->spec) != NULL)
		return task_error_set(spec_declared_name(s->spec), t->message, err);
	const Pb__TaskAssignment a = assignment_of_task(s->spec, t);
	sw_autofree char *name = compose_container_name(&a) ?: container_task_name(&a);

	if (task_is_left_unhealthy(t))
		return sw_fail(err, SW_EPRECOND, "%scontainer %s is unhealthy", lead, name);
	if (t->exit_code == 0)
		return 0;
	return sw_fail(err, SW_EPRECOND, "%scontainer %s exited (%d)", lead, name, t->exit_code);
}

/* The command does not depend on this service, so it is judged as `status` would. */
static void warn_about_bystander(const struct reporter *out, const struct wait_scope *scope,
				 const Pb__Service *s)
{
	sw_auto(task_list) struct task_list tasks = watch_tasks_of(scope->watch, s->id);
	struct condition c = {.service = s, .now_ms = scope->now_ms};

	condition_judge(&c, &tasks);
	if (service_update_is_paused(s))
		c.failure.is_present = false; /* the pause is the main finding */
	sw_autofree char *step = next_step_of(scope, &c);
	struct progress p = wait_scope_judge(scope, s);

	if (!wait_scope_includes(scope, s)) {
		if (c.failure.is_present || p.condition.failure.is_present)
			fprintf(out->err,
				"%s has failed, but is not part of this deploy; run: %s\n",
				s->spec->name, step);
	} else if (!p.condition.has_converged) {
		print_why_not_converged(out, scope, &p);
		print_last_output(out, scope, &p, sw_mono_ms() + LOG_TIMEOUT_MS);
		fprintf(out->err,
			"warning: the services are rolled back, but the old version of job %s has "
			"%s; "
			"run: %s\n",
			s->spec->name, c.failure.is_present ? "failed" : "not completed", step);
	}
}

/* The command succeeds without these replicas, so it must not keep quiet about them. */
static void warn_about_placeless(const struct reporter *out, const struct progress *p)
{
	const Pb__Service *s = p->condition.service;
	const Pb__Task *t = p->condition.findings[FINDING_NO_NODE].task;

	if (p->n_placeless == 0 || !p->condition.has_converged)
		return;
	reporter_warn(out,
		      "%" PRIu64 " of the %" PRIu64 " replicas of %s had no node before, and still "
		      "%s none: %s",
		      p->n_placeless, p->condition.n_desired, s->spec->name,
		      p->n_placeless == 1 ? "has" : "have",
		      t != NULL ? t->message : "see its tasks");
}

static void warn_about_lost_data(const struct reporter *out, const struct wait_scope *scope,
				 const Pb__Service *s)
{
	const Pb__Task *t = wait_scope_find_data_wait(scope, s);

	reporter_warn(out, "%s does not run: %s", s->spec->name,
		      t->service_id == s->id ? t->message : s->blocked_reason);
}

int wait_report(const struct reporter *out, const struct wait_scope *scope, struct sw_error *err)
{
	const struct ordered_map *services = &scope->watch->services;
	sw_autofree struct progress *unfinished =
		sw_new_n(struct progress, ordered_map_count(services) + 1);
	uint64_t deadline_ms = sw_mono_ms() + LOG_TIMEOUT_MS;
	struct ordered_map_iter it = ordered_map_begin(services);
	size_t n = 0;

	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;) {
		if (!wait_scope_depends_on(scope, s))
			continue;
		unfinished[n] = wait_scope_judge(scope, s);
		warn_about_placeless(out, &unfinished[n]);
		n += !unfinished[n].condition.has_converged ||
		     unfinished[n].condition.failure.is_present;
	}
	for (size_t i = 0; i < n; i++)
		print_why_not_converged(out, scope, &unfinished[i]);
	for (size_t i = 0; i < n; i++)
		print_last_output(out, scope, &unfinished[i], deadline_ms);
	for (size_t i = 0; i < n; i++)
		print_consequences(out, scope, &unfinished[i]);
	if (n > 0 && scope->terms.is_of_stack && !scope->excuses_jobs)
		print_partial_release(out, scope);
	it = ordered_map_begin(services);
	for (const Pb__Service *s; (s = ordered_map_next(&it)) != NULL;) {
		/* A service that the command has left alone matters only as the cause of a failure. */
		bool is_worth_a_word = wait_scope_includes(scope, s)
					       ? n == 0 && !wait_scope_depends_on(scope, s)
					       : n > 0;

		if (wait_scope_includes(scope, s) && wait_scope_has_lost_data(scope, s))
			warn_about_lost_data(out, scope, s);
		else if (wait_scope_includes(scope, s) && wait_scope_had_failed(scope, s))
			reporter_warn(out,
				      "%s had failed before this command; run: swarmctl explain %s",
				      s->spec->name, s->spec->name);
		else if (is_worth_a_word)
			warn_about_bystander(out, scope, s);
	}
	for (size_t i = 0; scope->terms.fails_on_unhealthy && i < n; i++)
		if (blame_container(scope, &unfinished[i].condition.failure, err) != 0)
			return err->code;
	/* Without a manager's answer, nothing is known to have converged. */
	bool is_in_the_dark = scope->watch->has_timed_out &&
			      (!scope->watch->is_complete || ordered_map_count(services) == 0);

	return n > 0 || is_in_the_dark ? fail(out, scope, unfinished, n, err) : 0;
}
