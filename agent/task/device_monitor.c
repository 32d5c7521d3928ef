#include "agent/task/device_monitor.h"

#include "base/log.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/trouble.h"
#include "proto/generic_resources.h"
#include "proto/msg.h"
#include "runtime/device/cdi.h"

enum {
	INTERVAL_MS = 5000,
	RESOURCES_MAX_BYTES = 32 << 10, /* half of what the managers accept as a description */
};

struct device_monitor {
	uv_loop_t *loop;
	char *const *dirs;
	void (*on_change)(void *arg);
	void *arg;
	struct sw_timer timer;
	struct sw_job job;
	Pb__NodeDescription *offer; /* has only resources and device_error */
	Pb__NodeDescription *found; /* the job's result */
};

static Pb__NodeDescription *read_offer(char *const *dirs)
{
	sw_auto(cdi_catalog) struct cdi_catalog catalog = cdi_read(dirs, CDI_SETTLE_MS);
	Pb__NodeDescription *offer = msg_new(&pb__node_description__descriptor);

	offer->resources = msg_new(&pb__resources__descriptor);
	cdi_offer(&catalog, offer->resources);
	msg_set_str(&offer->device_error, catalog.problem ?: "");
	return offer;
}

static void report_problem(const Pb__NodeDescription *offer)
{
	sw_trouble_set("does not offer some of its devices", offer->device_error);
}

static void read_in_thread(struct sw_job *job)
{
	struct device_monitor *m = container_of(job, struct device_monitor, job);

	m->found = read_offer(m->dirs);
}

static void monitor_on_read(struct sw_job *job)
{
	struct device_monitor *m = container_of(job, struct device_monitor, job);
	sw_automsg Pb__NodeDescription *previous = m->offer;

	m->offer = take_ptr(&m->found);
	sw_timer_set(&m->timer, INTERVAL_MS);
	if (msg_equal(&previous->base, &m->offer->base))
		return;
	report_problem(m->offer);
	m->on_change(m->arg);
}

static void monitor_on_timer(struct sw_timer *timer)
{
	struct device_monitor *m = container_of(timer, struct device_monitor, timer);

	sw_job_start_on_own_thread(&m->job, m->loop, NULL, read_in_thread, monitor_on_read);
}

struct device_monitor *device_monitor_new(uv_loop_t *loop, char *const *dirs,
					  void (*on_change)(void *arg), void *arg)
{
	struct device_monitor *m = sw_new(struct device_monitor);

	*m = (struct device_monitor){loop, dirs, on_change, arg, .offer = read_offer(dirs)};
	report_problem(m->offer);
	if (dirs != NULL) {
		sw_timer_init(&m->timer, loop, NULL, monitor_on_timer);
		sw_timer_set(&m->timer, INTERVAL_MS);
	}
	return m;
}

static void report_double_count(Pb__NodeDescription *d, const Pb__GenericResource *configured)
{
	sw_autofree char *text =
		sw_asprintf("node-generic-resource %s=%s counts a CDI device again, but gives no "
			    "access to it: remove it from agent.conf",
			    configured->kind, configured->value);

	if (*d->device_error == 0)
		msg_set_str(&d->device_error, text);
}

void device_monitor_describe(const struct device_monitor *m, Pb__NodeDescription *d)
{
	const Pb__Resources *devices = m->offer->resources;
	Pb__Resources *all = d->resources;

	msg_set_str(&d->device_error, m->offer->device_error);
	for (size_t i = 0; i < devices->n_generic; i++)
		for (size_t k = 0; k < all->n_generic; k++)
			if (generic_resource_has_name(devices->generic[i], all->generic[k]->value))
				report_double_count(d, all->generic[k]);
	for (size_t i = 0; i < devices->n_generic; i++) {
		size_t size = pb__resources__get_packed_size(all) +
			      pb__generic_resource__get_packed_size(devices->generic[i]);

		if (all->n_generic == GENERIC_RESOURCES_MAX || size > RESOURCES_MAX_BYTES) {
			msg_set_str(&d->device_error,
				    "this node has too many devices to offer all");
			return;
		}
		msg_add(&all->generic, &all->n_generic, msg_clone(&devices->generic[i]->base));
	}
}
