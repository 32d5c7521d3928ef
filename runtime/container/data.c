/* Keeps each container's struct rt_data up to date. */
#include "base/clock.h"
#include "runtime/container/container_internal.h"

#include "base/mem.h"
#include "proto/container.h"
#include "proto/msg.h"
#include "runtime/container/mounted.h"
#include "runtime/volume/locality.h"

/* Each survey has a thread, which a file server that is down can hold for good. */
enum { SURVEYS_MAX = 64 };

struct survey {
	struct sw_job job;
	struct rt_container *container;
	Pb__ContainerSpec *spec;
};

void rt_data_load(struct rt_container *c)
{
	msg_free((ProtobufCMessage *)c->mounted);
	free(c->data.volumes);
	c->mounted = rt_mounted_load(c->rt->volumes, c->dir);
	c->data.mounted = c->mounted;
	c->data.volumes_dir = vol_store_dir(c->rt->volumes);
	c->data.volumes = sw_new_n(Pb__Mount *, c->mounted->n_mounts + 1);
	c->data.n_volumes = 0;
	for (size_t i = 0; i < c->mounted->n_mounts; i++) {
		Pb__Mount *m = c->mounted->mounts[i];

		if (m->type == PB__MOUNT_TYPE__MOUNT_VOLUME &&
		    rt_mounted_at(c->mounted, m->target) == m)
			c->data.volumes[c->data.n_volumes++] = m;
	}
}

void rt_data_fini(struct rt_container *c)
{
	msg_free((ProtobufCMessage *)c->mounted);
	free(c->data.volumes);
	free(c->data.unbound_mounts);
	free(c->data.written_mounts);
	rt_writes_free(c->writes);
	free(c->data.notice);
	free(c->pause_lock);
}

void rt_set_paused(struct rt_container *c, const char *lock_path)
{
	free(c->pause_lock);
	c->pause_lock = sw_strdup(lock_path);
	c->thawed_at_ms = sw_mono_ms();
	if (c->is_thaw_due)
		rt_thaw(c);
}

bool rt_was_paused_since(const struct rt_container *c, uint64_t since_ms)
{
	return c->pause_lock != NULL || c->is_held || c->data.is_frozen ||
	       (c->thawed_at_ms != 0 && c->thawed_at_ms >= since_ms);
}

void rt_data_find_unbound(struct rt_container *c, const Pb__ContainerSpec *spec)
{
	c->data.unbound_mounts = sw_new_n(uint32_t, spec->n_mounts + 1);
	for (size_t i = 0; i < spec->n_mounts; i++)
		if (vol_mount_is_unbound(spec->mounts[i]))
			c->data.unbound_mounts[c->data.n_unbound_mounts++] = (uint32_t)i;
}

static void survey_in_thread(struct sw_job *job)
{
	struct survey *s = container_of(job, struct survey, job);

	rt_data_find_unbound(s->container, s->spec);
}

static void survey_on_done(struct sw_job *job)
{
	struct survey *s = container_of(job, struct survey, job);

	s->container->data.surveyed = true;
	s->container->rt->n_surveys--;
	msg_free(&s->spec->base);
	free(s);
}

void rt_survey_mounts(struct rt_container *c, const Pb__ContainerSpec *spec)
{
	bool has_host_paths = false;
	struct survey *s;

	for (size_t i = 0; i < spec->n_mounts; i++)
		has_host_paths |= mount_host_path(spec->mounts[i]) != NULL;
	c->data.surveyed |= !has_host_paths;
	if (c->data.surveyed || c->survey_started || c->rt->n_surveys >= SURVEYS_MAX)
		return;
	c->survey_started = true;
	c->rt->n_surveys++;
	s = sw_new(struct survey);
	s->container = c;
	s->spec = msg_clone_of(Pb__ContainerSpec, spec);
	sw_job_start_on_own_thread(&s->job, c->rt->loop, &c->refcount, survey_in_thread,
				   survey_on_done);
}

const struct rt_data *rt_data_of(const struct rt_container *c)
{
	return c->state != RT_CREATING && c->mounted != NULL ? &c->data : NULL;
}

void rt_keep_volumes(struct rt_container *c, const struct volume_slot *heir)
{
	c->keeps_volumes = heir == NULL || !heir->keeps_only_written;
	c->heir = heir != NULL ? *heir : (struct volume_slot){0};
}
