#include "agent/task/project.h"

#include "agent/task/data.h"
#include "base/buf.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/data/project_mount.h"
#include "proto/msg.h"

enum { NOTICE_MAX_BYTES = 4096 };

static size_t count_places(const struct task *t)
{
	return t->project.use != NULL && t->project.use->places != NULL
		       ? t->revision->task->container->n_mounts
		       : 0;
}

static void start(struct task *t, enum project_step step)
{
	t->project.use->has_run = t->step > STEP_CREATING;
	t->env->projects->start(t->project.use, step);
}

bool task_project_describe(const struct task *t, Pb__TaskData *data)
{
	size_t n_before = data->n_unchanged_mounts;

	free(take_ptr(&data->unchanged_mounts));
	data->n_unchanged_mounts = 0;
	for (size_t i = 0; i < count_places(t); i++) {
		data->unchanged_mounts =
			data->unchanged_mounts ?: sw_new_n(uint32_t, count_places(t));
		if (t->project.use->places[i].is_unchanged && !t->project.is_lent)
			data->unchanged_mounts[data->n_unchanged_mounts++] = (uint32_t)i;
	}
	return data->n_unchanged_mounts != n_before;
}

static void update_notice(struct task *t)
{
	struct sw_buf b = SW_BUF_INIT(NOTICE_MAX_BYTES);

	for (size_t i = 0; i < count_places(t); i++)
		if (t->project.use->places[i].notice != NULL)
			sw_buf_addf(&b, "%s%s", b.len == 0 ? PROJECT_NOTICE_PREFIX : "; ",
				    t->project.use->places[i].notice);
	if (b.len == 0) /* a later look finds no notices, so the first ones stand */
		return;
	free(t->project.notice);
	t->project.notice = sw_buf_take(&b);
}

static void task_on_project_change(void *arg)
{
	struct task *t = arg;

	update_notice(t);
	if (task_data_learn(t) ||
	    (t->status.data != NULL && task_project_describe(t, t->status.data)))
		t->env->on_status(t->env->arg, &t->status);
	if (t->step == STEP_CREATING)
		task_advance(t);
}

static bool open_if_needed(struct task *t)
{
	const Pb__ContainerSpec *spec = t->revision->task->container;

	for (size_t i = 0; t->project.use == NULL && i < spec->n_mounts; i++)
		if (spec->mounts[i]->project != NULL && t->env->projects != NULL)
			t->project.use = t->env->projects->open(t->env->projects, t->id, spec,
								task_on_project_change, t);
	return t->project.use != NULL;
}

enum project_readiness task_project_prepare(struct task *t)
{
	bool awaits_apply = false;

	if (!open_if_needed(t))
		return PROJECT_IS_READY;
	if (!t->project.use->busy && !t->project.is_checked) {
		/* A restart must not undo what a newer task has applied. */
		start(t, t->project.was_mounted ? PROJECT_LOOK : PROJECT_PREPARE);
		t->project.is_checked = true;
	}
	if (t->project.use->busy)
		return PROJECT_IS_BUSY;
	if (t->project.use->error.code != 0)
		return PROJECT_HAS_FAILED;
	for (size_t i = 0; i < count_places(t); i++)
		awaits_apply |= t->project.use->places[i].awaits_apply;
	if (!awaits_apply)
		return PROJECT_IS_READY;
	if (tasks_slot_is_taken(t->tasks, t) ||
	    t->assignment->task->desired < PB__TASK_STATE__TASK_RUNNING)
		return PROJECT_AWAITS_TURN;
	start(t, PROJECT_APPLY);
	return PROJECT_IS_BUSY;
}

void task_project_on_create(struct task *t)
{
	t->project.was_mounted = true;
	t->project.is_checked = false;
}

void task_project_set_sources(const struct task *t, Pb__ContainerSpec *spec)
{
	for (size_t i = 0; i < count_places(t); i++) {
		const char *path = t->project.use->places[i].path;
		Pb__Mount *m = spec->mounts[i];

		if (path == NULL)
			continue;
		m->create_host_path = false;
		if (*m->project->volume != 0) {
			m->type = PB__MOUNT_TYPE__MOUNT_VOLUME;
			msg_set_str(&m->source, m->project->volume);
		}
		mount_set_host_path(m, path);
	}
}

void task_project_take_over(struct task *t)
{
	if (t->container == NULL || !open_if_needed(t))
		return;
	t->project.was_mounted = true;
	t->project.use->has_ended = t->step >= STEP_ENDED;
	start(t, PROJECT_LOOK);
}

/* After a start-first update has failed, the tasks that are left need their own version back. */
static void undo_changes(const struct task *t)
{
	struct task *newest = NULL;

	for (struct task *other = tasks_next_task(t->tasks, 0); other != NULL;
	     other = tasks_next_task(t->tasks, other->id))
		if (other->assignment->task->service_id == t->assignment->task->service_id &&
		    other->step < STEP_ENDED && !task_should_stop(other) &&
		    (newest == NULL ||
		     other->assignment->task->created_ms > newest->assignment->task->created_ms))
			newest = other;
	if (newest != NULL && newest->revision->id != t->revision->id &&
	    newest->project.was_mounted &&
	    newest->assignment->task->created_ms < t->assignment->task->created_ms &&
	    newest->project.use != NULL && !newest->project.use->busy)
		start(newest, PROJECT_APPLY);
}

void task_project_on_end(struct task *t)
{
	if (t->project.use == NULL || t->project.use->has_ended)
		return;
	t->project.use->has_ended = true;
	if (t->status.data != NULL && t->status.data->n_unchanged_mounts > 0 &&
	    !t->project.use->busy)
		start(t, PROJECT_LOOK); /* many programs save their state as they stop */
	undo_changes(t);
}

void task_project_lend(struct task *t)
{
	if (t->project.use == NULL || t->step < STEP_ENDED || t->project.is_lent)
		return;
	t->project.is_lent = true;
	task_on_project_change(t);
}

bool task_project_is_unknown(const struct task *t)
{
	return t->project.use != NULL && t->project.use->busy && t->project.use->places == NULL;
}

void task_project_fini(struct task *t)
{
	if (t->project.use != NULL)
		t->env->projects->close(t->project.use);
	free(t->project.notice);
}
