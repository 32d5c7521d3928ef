#include "manager/control/data/volume_options.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/container.h"
#include "proto/msg.h"

static bool has_options(const Pb__VolumeSpec *v, Pb__KeyValue *const *options, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		const char *value = msg_kv_get(v->driver_opts, v->n_driver_opts, options[i]->key);

		if (value == NULL || !sw_streq(value, options[i]->value))
			return false;
	}
	return n == v->n_driver_opts;
}

/* This is false of a relative device, which the client replaces with its place in the cluster. */
static bool mounts_as_declared(const Pb__ServiceSpec *s, const Pb__VolumeSpec *v)
{
	const Pb__ContainerSpec *c = s->task->container;

	for (size_t i = 0; i < c->n_mounts; i++) {
		const Pb__Mount *m = c->mounts[i];

		if (m->type == PB__MOUNT_TYPE__MOUNT_VOLUME && sw_streq(m->source, v->name) &&
		    has_options(v, m->driver_opts, m->n_driver_opts))
			return true;
	}
	return false;
}

/* A service that has the options already may work, on a node that never saw the first ones. */
static bool is_newly_mounted(const struct store *store, const Pb__StackSpec *stack,
			     const Pb__VolumeSpec *v)
{
	bool is_mounted = false;

	for (size_t i = 0; i < stack->n_services; i++) {
		const Pb__Service *old = (const Pb__Service *)store_find_by_name(
			store, PB__KIND__KIND_SERVICE, stack->services[i]->name);

		if (old != NULL && mounts_as_declared(old->spec, v))
			return false;
		is_mounted |= mounts_as_declared(stack->services[i], v);
	}
	return is_mounted;
}

/* The label outlasts a removal of the stack, whereas the stack's ID does not. */
static const Pb__VolumeSpec *find_own_volume(const struct store *store, const char *stack,
					     const char *name)
{
	const Pb__Volume *v =
		(const Pb__Volume *)store_find_by_name(store, PB__KIND__KIND_VOLUME, name);

	if (v == NULL ||
	    !sw_streq(msg_kv_get(v->spec->labels, v->spec->n_labels, STACK_LABEL) ?: "", stack))
		return NULL;
	return v->spec;
}

int volume_options_check_unchanged(const struct store *store, const Pb__StackSpec *stack,
				   Pb__StackApplyReply *reply, struct sw_error *err)
{
	for (size_t i = 0; i < stack->n_volumes; i++) {
		const Pb__VolumeSpec *v = stack->volumes[i];
		const Pb__VolumeSpec *old = find_own_volume(store, stack->name, v->name);

		if (old == NULL || has_options(old, v->driver_opts, v->n_driver_opts) ||
		    !is_newly_mounted(store, stack, v))
			continue;
		if (v->n_driver_opts > 0)
			return sw_fail(err, SW_EPRECOND,
				       "volume %s was created with %s driver_opts, and that can't "
				       "change: to use the new ones, give the volume another name",
				       v->name, old->n_driver_opts > 0 ? "other" : "no");
		msg_add(&reply->warnings, &reply->n_warnings,
			sw_asprintf("volume %s keeps the driver_opts that it was created with: "
				    "put them back, or give the volume another name",
				    v->name));
	}
	return 0;
}
