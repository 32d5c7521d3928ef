#include "agent/task/hooks.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/str.h"
#include "proto/compose_rules.h"
#include "proto/condition/texts.h"
#include "proto/msg.h"
#include "proto/task_state.h"
#include "runtime/container/process.h"

#include <stdio.h>

enum {
	POST_START_TIMEOUT_MS = 60000,
	LAST_GRACE_MS = 2000, /* what the program gets if the hooks have used up the grace period */
	OUTPUT_MAX_BYTES = 200,
};

static const Pb__ContainerSpec *spec_of(const struct task *t)
{
	return t->revision->task->container;
}

static char **to_strv(char *const *items, size_t n)
{
	char **list = NULL;

	for (size_t i = 0; i < n; i++)
		list = sw_strv_add(list, items[i]);
	return list;
}

/* If the hook can't be started, `done` is called before this function returns. */
static void run_hook(struct task *t, const Pb__Hook *hook, uint64_t timeout_ms,
		     rt_exec_done_fn done)
{
	sw_autostrv char **argv = to_strv(hook->command, hook->n_command);
	sw_autostrv char **env = to_strv(hook->env, hook->n_env);
	const struct rt_process_spec spec = {
		.argv = argv, .env = env, .user = hook->user, .cwd = hook->workdir};
	struct rt_exec_result result = {.code = 126};
	struct sw_error err;

	if (rt_exec_process(t->container, &spec, timeout_ms, done, t, &t->hooks.exec, &err) == 0)
		return;
	snprintf(result.output, sizeof result.output, "%s", err.msg);
	done(&result, t);
}

/* Returns NULL if the hook has succeeded. `limit` names the time that it had. */
static char *describe_failure(const char *prefix, Pb__Hook *const *hooks, uint32_t index,
			      const char *limit, const struct rt_exec_result *r)
{
	size_t len = strlen(r->output);
	const char *tail = r->output + (len > OUTPUT_MAX_BYTES ? len - OUTPUT_MAX_BYTES : 0);

	if (r->code == 0 && !r->timed_out)
		return NULL;
	while ((*tail & 0xc0) == 0x80) /* the middle of a UTF-8 sequence */
		tail++;
	sw_autofree char *output = sw_strdup(tail);
	sw_autofree char *outcome = r->timed_out ? sw_asprintf("did not finish within %s", limit)
						 : sw_asprintf("exited with %d", r->code);

	for (size_t i = strlen(output); i-- > 0;)
		if ((unsigned char)output[i] <= ' ' || output[i] == 0x7f)
			output[i] = output[i + 1] == 0 ? 0 : ' ';
	return sw_asprintf("%s%u (%.40s) %s%s%s", prefix, index + 1, hooks[index]->command[0],
			   outcome, *output != 0 ? ": " : "", output);
}

void hooks_cancel(struct task *t)
{
	if (t->hooks.exec != NULL)
		rt_exec_cancel(take_ptr(&t->hooks.exec));
}

const char *hooks_pre_start_index(const struct task *t)
{
	const Pb__TaskAssignment *a = t->assignment;
	const char *owner = msg_kv_get(a->service_labels, a->n_service_labels, PRE_START_LABEL);
	const char *rest = owner != NULL ? sw_skip_prefix(a->service_name, owner) : NULL;

	return rest != NULL ? sw_skip_prefix(rest, PRE_START_INFIX) : NULL;
}

/* ---- post_start ---- */

bool hooks_are_pending(const struct task *t)
{
	return t->hooks.n_post_start_done < spec_of(t)->n_post_start;
}

static uint64_t post_start_timeout_ms(const struct task *t)
{
	return spec_of(t)->post_start[t->hooks.n_post_start_done]->timeout_ms
		       ?: POST_START_TIMEOUT_MS;
}

static void post_start_on_done(const struct rt_exec_result *r, void *ctx)
{
	struct task *t = ctx;
	sw_autofree char *limit =
		sw_asprintf("its x-timeout of %g s", (double)post_start_timeout_ms(t) / 1000);

	t->hooks.exec = NULL;
	t->hooks.post_start_error = describe_failure(TASK_POST_START_FAILED, spec_of(t)->post_start,
						     t->hooks.n_post_start_done, limit, r);
	t->hooks.n_post_start_done += t->hooks.post_start_error == NULL;
	tasks_save_record(t->tasks, t);
	if (t->hooks.post_start_error == NULL) {
		hooks_run_post_start(t);
		return;
	}
	report_reason(t, t->status.state, PB__TASK_REASON__REASON_HOOK_FAILED,
		      t->hooks.post_start_error);
	rt_stop(t->container, 0, -1); /* default signal and grace period */
}

static void run_next_post_start(struct task *t)
{
	run_hook(t, spec_of(t)->post_start[t->hooks.n_post_start_done], post_start_timeout_ms(t),
		 post_start_on_done);
}

void hooks_run_post_start(struct task *t)
{
	if (!hooks_are_pending(t)) {
		task_finish_start(t);
		return;
	}
	report_state(t, t->status.state, "running its post_start hooks");
	run_next_post_start(t);
}

void hooks_take_over(struct task *t, const Pb__TaskRecord *record)
{
	t->status.state = PB__TASK_STATE__TASK_STARTING;
	if (*record->health_error != 0) {
		t->hooks.post_start_error = sw_strdup(record->health_error);
		task_set_status_message(t, PB__TASK_REASON__REASON_HOOK_FAILED,
					t->hooks.post_start_error);
		rt_stop(t->container, 0, -1);
	} else if (rt_state_of(t->container) != RT_EXITED) {
		run_next_post_start(t);
	}
}

/* ---- pre_stop ---- */

static void pre_stop_on_done(const struct rt_exec_result *r, void *ctx)
{
	struct task *t = ctx;
	Pb__Hook *const *hooks = spec_of(t)->pre_stop;

	t->hooks.exec = NULL;
	t->hooks.pre_stop_error =
		describe_failure("pre_stop hook ", hooks, t->hooks.n_pre_stop_done,
				 hooks[t->hooks.n_pre_stop_done]->timeout_ms != 0
					 ? "its x-timeout or stop_grace_period"
					 : "stop_grace_period",
				 r);
	t->hooks.n_pre_stop_done++;
	if (t->hooks.pre_stop_error != NULL)
		sw_warn("a hook failed", SW_ID("task", t->id),
			SW_STR("text", t->hooks.pre_stop_error));
	if (t->hooks.pre_stop_error != NULL && t->request.serial > t->status.request_done)
		msg_set_str(&t->status.request_error, t->hooks.pre_stop_error);
	hooks_stop_container(t);
}

void hooks_forget_pre_stop(struct task *t)
{
	t->hooks.n_pre_stop_done = 0;
	t->hooks.grace_ends_ms = 0;
	t->hooks.ends_with_kill = false;
	free(take_ptr(&t->hooks.pre_stop_error));
}

void hooks_stop_container(struct task *t)
{
	const Pb__ContainerSpec *spec = spec_of(t);
	uint64_t now_ms = sw_mono_ms(), left_ms;

	if (t->hooks.grace_ends_ms == 0)
		t->hooks.grace_ends_ms = now_ms + task_stop_grace_ms(t);
	left_ms = t->hooks.grace_ends_ms > now_ms ? t->hooks.grace_ends_ms - now_ms : 1;
	if (t->hooks.n_pre_stop_done < spec->n_pre_stop && t->hooks.pre_stop_error == NULL) {
		const Pb__Hook *hook = spec->pre_stop[t->hooks.n_pre_stop_done];

		run_hook(t, hook,
			 hook->timeout_ms != 0 && hook->timeout_ms < left_ms ? hook->timeout_ms
									     : left_ms,
			 pre_stop_on_done);
		return;
	}
	if (t->hooks.ends_with_kill)
		left_ms = 0;
	else if (left_ms < LAST_GRACE_MS)
		left_ms = LAST_GRACE_MS;
	task_emit_event(t, TASK_EVENT_KILL);
	if (spec->n_pre_stop > 0)
		rt_stop(t->container, 0, (int64_t)left_ms);
	else if (task_stop_grace_ms(t) > grace_period_ms(t->revision->task))
		rt_stop(t->container, 0, (int64_t)task_stop_grace_ms(t));
	else
		rt_stop(t->container, 0, -1); /* the container's own period */
}
