/* Creates the module, and runs its blocking work. */
#include "agent/project/internal.h"

#include "base/mem.h"

/* Unpacking can take many seconds, so it stays out of the pool that starts containers. */
enum { THREADS_MAX = 4 };

/* The queue holds at most one of these for each task, and for each call being served. */
struct work {
	struct sw_job job;
	struct sw_list link;
	struct projects *projects;
	void (*run)(void *arg);
	void (*done)(void *arg);
	void *arg;
};

static void start_queued_work(struct projects *p);

static void work_in_thread(struct sw_job *j)
{
	struct work *w = container_of(j, struct work, job);

	w->run(w->arg);
}

static void work_on_done(struct sw_job *j)
{
	struct work *w = container_of(j, struct work, job);

	w->projects->n_threads--;
	start_queued_work(w->projects);
	w->done(w->arg);
	free(w);
}

static void start_queued_work(struct projects *p)
{
	for (; p->n_threads < THREADS_MAX && !sw_list_is_empty(&p->queued_work); p->n_threads++) {
		struct work *w = container_of(sw_list_pop(&p->queued_work), struct work, link);

		sw_job_start_on_own_thread(&w->job, p->env.loop, NULL, work_in_thread,
					   work_on_done);
	}
}

void projects_queue_work(struct projects *p, void (*run)(void *arg), void (*done)(void *arg),
			 void *arg)
{
	struct work *w = sw_new(struct work);

	*w = (struct work){.projects = p, .run = run, .done = done, .arg = arg};
	sw_list_append(&p->queued_work, &w->link);
	start_queued_work(p);
}

struct projects *projects_new(const struct projects_env *env)
{
	sw_autofree char *dir = sw_asprintf("%s/projects", env->state_dir);
	struct projects *p = sw_new(struct projects);

	p->env = *env;
	p->blobs = blobs_new(dir);
	p->places = places_new(dir, p->blobs);
	sw_list_init(&p->queued_work);
	sw_list_init(&p->fetches);
	uses_init(p);
	upkeep_init(p);
	return p;
}

const struct project_ops *projects_get_ops(const struct projects *p)
{
	return &p->ops;
}

struct blobs *projects_get_blobs(const struct projects *p)
{
	return p->blobs;
}
