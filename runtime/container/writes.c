/* Notices a container's first write to the data that holds its task only from then on. */
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/container_internal.h"
#include "runtime/container/mounted.h"
#include "runtime/volume/changes.h"

#include <sys/param.h>

/* Most programs write as they start. A later first write is rare, so the looks become fewer. */
enum { PAUSE_MIN_MS = 250, PAUSE_MAX_MS = 10000 };

struct rt_writes {
	struct sw_job job;
	struct rt_container *container;
	struct rt_watch watch;
	size_t n_paths;
	uint64_t due_ms;
	uint64_t pause_ms;
	bool is_busy;       /* the job's thread owns the next three */
	bool *is_written;   /* for each path */
	char **own_volumes; /* the anonymous ones that the slot did not have before this look */
	bool has_given_volume;
	bool has_news;
};

void rt_writes_free(struct rt_writes *w)
{
	if (w == NULL)
		return;
	sw_strv_free(w->watch.paths);
	free(w->watch.positions);
	free(w->is_written);
	free(w);
}

void rt_watch_writes(struct rt_container *c, struct rt_watch watch)
{
	struct rt_writes *w = sw_new(struct rt_writes);

	w->container = c;
	w->watch = watch;
	w->n_paths = sw_strv_len(watch.paths);
	w->is_written = sw_new_n(bool, w->n_paths + 1);
	w->pause_ms = PAUSE_MIN_MS;
	if (c->writes != NULL || (w->n_paths == 0 && !watch.slot.keeps_only_written)) {
		rt_writes_free(w);
		return;
	}
	c->data.written_mounts = sw_new_n(uint32_t, w->n_paths + 1);
	c->writes = w;
}

static void look_in_thread(struct sw_job *job)
{
	struct rt_writes *w = container_of(job, struct rt_writes, job);
	const struct rt_container *c = w->container;
	struct sw_error
		ignored; /* the next look tries again, and so does the container's removal */

	for (size_t i = 0; i < w->n_paths; i++)
		if (!w->is_written[i])
			w->is_written[i] =
				vol_path_has_changed(w->watch.paths[i], w->watch.since_ms);
	if (w->own_volumes == NULL)
		return;
	(void)!rt_mounted_give_to_slot(c->rt->volumes, c->dir, c->record.id, &w->watch.slot,
				       &ignored);
	for (char **name = w->own_volumes; *name != NULL; name++)
		w->has_given_volume |= !vol_exists(c->rt->volumes, *name);
}

static void writes_on_looked(struct sw_job *job)
{
	struct rt_writes *w = container_of(job, struct rt_writes, job);
	struct rt_container *c = w->container;
	size_t n_before = c->data.n_written_mounts;

	c->data.n_written_mounts = 0;
	for (size_t i = 0; i < w->n_paths; i++)
		if (w->is_written[i])
			c->data.written_mounts[c->data.n_written_mounts++] = w->watch.positions[i];
	if (w->has_given_volume && c->state != RT_CREATING && c->state != RT_REMOVING)
		rt_data_load(c); /* the volume has a new name */
	w->has_news |= w->has_given_volume || c->data.n_written_mounts != n_before;
	sw_strv_free(take_ptr(&w->own_volumes));
	w->has_given_volume = w->is_busy = false;
	w->due_ms = sw_mono_ms() + w->pause_ms;
	w->pause_ms = MIN(2 * w->pause_ms, (uint64_t)PAUSE_MAX_MS);
}

static void begin_look(struct rt_writes *w)
{
	struct rt_container *c = w->container;

	for (size_t i = 0; w->watch.slot.keeps_only_written && i < c->data.n_volumes; i++)
		if (rt_mounted_is_own(c->data.volumes[i], c->record.id))
			w->own_volumes = sw_strv_add(w->own_volumes, c->data.volumes[i]->source);
	if (w->own_volumes == NULL && c->data.n_written_mounts == w->n_paths)
		return;
	w->is_busy = true;
	sw_job_start_on_own_thread(&w->job, c->rt->loop, &c->refcount, look_in_thread,
				   writes_on_looked);
}

bool rt_poll_writes(struct rt_container *c)
{
	struct rt_writes *w = c->writes;

	if (w == NULL)
		return false;
	bool has_news = w->has_news;

	w->has_news = false;
	if (!w->is_busy && c->state == RT_RUNNING && sw_mono_ms() >= w->due_ms)
		begin_look(w);
	return has_news;
}
