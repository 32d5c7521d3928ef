#include "agent/history/survey.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"

#include <fcntl.h>

enum {
	MIN_PAUSE_MS = 10000,
	PAUSE_FACTOR = 50, /* so that surveys take no more than a fiftieth of the time */
	LAYER_TIMEOUT_MS = 2000,
	SURVEY_TIMEOUT_MS = 10000,
};

static void add_container(const Pb__TaskAssignment *a, const struct rt_container *c, void *arg)
{
	struct survey_results *list = arg;

	if (rt_state_of(c) != RT_RUNNING || rt_container_pid(c) == 0)
		return;
	sw_grow(list->containers, list->capacity, list->n + 1);
	list->containers[list->n++] = (struct surveyed_container){
		.task_id = a->task->id,
		.pid = rt_container_pid(c),
		.id = sw_strdup(rt_container_id(c)),
		.dir = sw_asprintf("%s/upper", rt_container_dir(c)),
	};
}

static void survey_in_thread(struct sw_job *job)
{
	struct survey *s = container_of(job, struct survey, job);

	for (size_t i = 0; i < s->unfinished.n; i++) {
		struct surveyed_container *c = &s->unfinished.containers[i];
		uint64_t deadline_ms =
			MIN(sw_mono_ms() + LAYER_TIMEOUT_MS, s->began_ms + SURVEY_TIMEOUT_MS);

		rt_count_process_states(c->id, c->pid, &c->processes);
		sw_measure_tree(open(c->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC), deadline_ms,
				&c->layer);
		free(take_ptr(&c->id));
		free(take_ptr(&c->dir));
	}
}

static void survey_on_done(struct sw_job *job)
{
	struct survey *s = container_of(job, struct survey, job);
	uint64_t now_ms = sw_mono_ms();

	free(s->results.containers);
	s->results = s->unfinished;
	s->unfinished = (struct survey_results){0};
	s->is_running = false;
	s->due_ms = now_ms + MAX((uint64_t)MIN_PAUSE_MS, (now_ms - s->began_ms) * PAUSE_FACTOR);
}

void survey_refresh(struct survey *s, const struct call_env *env)
{
	if (s->is_running || sw_mono_ms() < s->due_ms)
		return;
	s->is_running = true;
	s->began_ms = sw_mono_ms();
	tasks_for_each_container(env->tasks, add_container, &s->unfinished);
	sw_job_start(&s->job, env->loop, NULL, survey_in_thread, survey_on_done);
}
