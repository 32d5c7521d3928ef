#include "agent/task/examination.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

#include <sys/param.h>

enum {
	HOLD_MS = 500,
	YOUTH_MS = 3000,
	PAUSE_MIN_MS = 2000,
	PAUSE_MAX_MS = 60000,
	RECOVERY_MS = 30000, /* a program that has run for so long has got over its last failure */
};

struct question {
	struct tasks *tasks;
	uint64_t task_id;
	enum occasion occasion;
};

static struct task *find_task(const struct tasks *tasks, uint64_t id)
{
	struct task *t = tasks_next_task(tasks, id - 1);

	return t != NULL && t->id == id ? t : NULL;
}

static bool can_be_examined(const struct task *t)
{
	return t->env->examine != NULL && t->container != NULL && !task_is_standalone(t) &&
	       !task_should_stop(t);
}

static bool calls_for_look(const struct task *t)
{
	const Pb__TaskSpec *spec = t->revision->task;
	const Pb__ContainerSpec *c = spec->container;

	for (size_t i = 0; i < c->n_env; i++)
		if (sw_skip_prefix(c->env[i], "TZ=") != NULL)
			return true;
	return c->n_mounts + c->n_devices + c->n_cap_drop + c->n_ulimits + t->status.n_diagnoses >
		       0 ||
	       c->read_only || *c->user != 0 || (spec->limits != NULL && spec->limits->pids > 0) ||
	       t->listening.problem != NULL;
}

static int64_t age_ms(const struct task *t)
{
	return sw_wall_ms() - t->started_wall_ms;
}

static void forget_diagnoses(struct task *t)
{
	while (t->status.n_diagnoses > 0)
		msg_free(&t->status.diagnoses[--t->status.n_diagnoses]->base);
	free(take_ptr(&t->status.diagnoses));
}

/* Returns whether the status has changed. */
static bool take_diagnoses(struct task *t, enum occasion occasion, const Pb__TaskStatus *found)
{
	Pb__TaskStatus known = PB__TASK_STATUS__INIT;
	const bool may_fail_again =
		t->examination.found_on != OCCASION_ROUTINE &&
		t->status.health != PB__TASK_HEALTH__HEALTH_HEALTHY &&
		(t->step != STEP_RUNNING || (t->status.exits > 0 && age_ms(t) < RECOVERY_MS));

	if (occasion == OCCASION_FAILED_CHECK && !t->probe.is_failing)
		return false;
	if (occasion != OCCASION_FAILURE && may_fail_again &&
	    found->n_diagnoses < t->status.n_diagnoses)
		return false;
	known.diagnoses = t->status.diagnoses;
	known.n_diagnoses = t->status.n_diagnoses;
	if (msg_equal(&known.base, &found->base)) {
		t->examination.found_on = MAX(t->examination.found_on, occasion);
		return false;
	}
	t->examination.found_on = occasion;
	forget_diagnoses(t);
	for (size_t i = 0; i < found->n_diagnoses; i++)
		msg_add(&t->status.diagnoses, &t->status.n_diagnoses,
			msg_clone(&found->diagnoses[i]->base));
	return true;
}

static void send_status(struct task *t)
{
	t->examination.held_until_ms = 0;
	t->env->on_status(t->env->arg, &t->status);
}

static void begin(struct task *t, enum occasion occasion);

static void examination_on_result(void *arg, const Pb__TaskStatus *found)
{
	sw_autofree struct question *q = arg;
	struct task *t = find_task(q->tasks, q->task_id);

	if (t == NULL)
		return;
	t->examination.is_busy = false;
	const bool has_changed = take_diagnoses(t, q->occasion, found);

	if (t->examination.failure != NULL && can_be_examined(t))
		begin(t, OCCASION_FAILURE);
	else if (has_changed || examination_holds_status(t))
		send_status(t);
}

static void begin(struct task *t, enum occasion occasion)
{
	if (t->examination.is_busy || !can_be_examined(t))
		return;
	sw_autofree char *failure = take_ptr(&t->examination.failure);
	const Pb__HealthProbe *probe =
		occasion == OCCASION_FAILED_CHECK ? t->probe.log[t->probe.n_log - 1] : NULL;
	const struct circumstances circumstances = {
		.occasion = occasion,
		.revision = t->revision,
		.arch = t->env->arch,
		.error = failure ?: "",
		.probe_output = probe != NULL ? (const char *)probe->output.data : "",
		.started_ms = t->started_wall_ms,
		.exit_code = occasion == OCCASION_FAILURE ? t->status.exit_code : 0,
		.is_young = age_ms(t) < YOUTH_MS,
		.may_be_setting_up = age_ms(t) < RECOVERY_MS,
		.has_egress = t->has_egress,
		.is_check_overdue = t->probe.health.failing_streak > 0,
		.searches_mounts = t->examination.has_new_files || t->status.n_diagnoses > 0,
		.is_brief = occasion == OCCASION_ROUTINE && !calls_for_look(t),
	};
	const struct question q = {t->tasks, t->id, occasion};

	t->examination.is_busy = true;
	t->examination.has_new_files &= circumstances.may_be_setting_up;
	t->examination.due_ms =
		sw_mono_ms() + (uint64_t)MIN(MAX(age_ms(t), PAUSE_MIN_MS), PAUSE_MAX_MS);
	t->env->examine(t->env->examiner, t->container, &circumstances, examination_on_result,
			sw_memdup(&q, sizeof q));
}

/* While a check fails, a look between probes could see a port that the last probe had no chance to. */
static void look_if_due(struct task *t)
{
	if (t->step == STEP_RUNNING && sw_mono_ms() >= t->examination.due_ms &&
	    !t->probe.is_failing)
		begin(t, OCCASION_ROUTINE);
}

void examination_on_start(struct task *t)
{
	t->examination.due_ms = 0;
	t->examination.has_new_files = true;
	look_if_due(t);
}

void tasks_note_upload(struct tasks *tasks, uint64_t task_id)
{
	struct task *t = find_task(tasks, task_id);

	if (t != NULL)
		examination_on_start(t);
}

void examination_on_failure(struct task *t, const char *error)
{
	if (!can_be_examined(t))
		return;
	free(t->examination.failure);
	t->examination.failure = sw_strdup(error);
	t->examination.held_until_ms = sw_mono_ms() + HOLD_MS;
	begin(t, OCCASION_FAILURE);
}

void examination_on_probe(struct task *t, bool was_failing)
{
	if (t->probe.is_failing) {
		if (!was_failing || t->probe.health.failing_streak == 1 ||
		    sw_mono_ms() >= t->examination.due_ms)
			begin(t, OCCASION_FAILED_CHECK);
	} else if (t->examination.found_on != OCCASION_ROUTINE && t->status.n_diagnoses > 0) {
		/* A deploy ends with this report, and must not show what no longer holds. */
		forget_diagnoses(t);
		examination_on_start(t);
	}
}

void examination_poll(struct task *t)
{
	if (examination_holds_status(t) && sw_mono_ms() >= t->examination.held_until_ms)
		send_status(t);
	look_if_due(t);
}

bool examination_holds_status(const struct task *t)
{
	return t->examination.held_until_ms != 0;
}

void examination_fini(struct task *t)
{
	forget_diagnoses(t);
	free(t->examination.failure);
}
