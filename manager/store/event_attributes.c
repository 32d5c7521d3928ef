#include "manager/store/event_attributes.h"

#include "base/mem.h"
#include "base/str.h"
#include "proto/enum_names.h"
#include "proto/msg.h"

#include <inttypes.h>

/* Sets KEY.old and KEY.new if the values differ. An empty value is omitted. */
static void add_change(Pb__Event *e, const char *key, const char *old, const char *new)
{
	sw_autofree char *old_key = NULL, *new_key = NULL;

	if (sw_streq(old, new))
		return;
	old_key = sw_asprintf("%s.old", key);
	new_key = sw_asprintf("%s.new", key);
	if (*old != 0)
		msg_kv_set(&e->attributes, &e->n_attributes, old_key, old);
	if (*new != 0)
		msg_kv_set(&e->attributes, &e->n_attributes, new_key, new);
}

/* Like add_change, but for an enum. `value_names` holds the name of each value. */
static void add_enum_change(Pb__Event *e, const char *key, const char *const *value_names,
			    size_t old, size_t new)
{
	add_change(e, key, docker_enum_name(value_names, old), docker_enum_name(value_names, new));
}

static void add_node_attributes(Pb__Event *e, const Pb__Node *before, const Pb__Node *after)
{
	add_enum_change(e, "state", docker_node_state_names, before->state, after->state);
	add_enum_change(e, "availability", docker_availability_names, before->spec->availability,
			after->spec->availability);
	add_enum_change(e, "role", docker_role_names, before->spec->role, after->spec->role);
}

static const char *image_of(const Pb__Service *s)
{
	const Pb__TaskSpec *t = s->spec->task;

	return t != NULL && t->container != NULL ? t->container->image : "";
}

static void add_service_attributes(Pb__Event *e, const Pb__Service *before,
				   const Pb__Service *after)
{
	sw_autofree char *old_replicas = sw_asprintf("%" PRIu64, before->spec->replicas),
			 *new_replicas = sw_asprintf("%" PRIu64, after->spec->replicas);

	add_change(e, "replicas", old_replicas, new_replicas);
	add_change(e, "image", image_of(before), image_of(after));
	add_enum_change(e, "updatestate", docker_update_state_names,
			before->update != NULL ? before->update->state : 0,
			after->update != NULL ? after->update->state : 0);
	/* If the service represents a `docker run` container, add the container's name. */
	if (after->spec->task != NULL && after->spec->task->standalone != NULL)
		msg_kv_set(&e->attributes, &e->n_attributes, "container",
			   after->spec->task->standalone->name);
}

/* With these, the event of an alert's end says all that history needs (manager/history/marks.c). */
static void add_alert_attributes(Pb__Event *e, const Pb__Alert *a)
{
	sw_autofree char *begin_ms = sw_asprintf("%" PRId64, a->created_ms);

	if (a->problem->service_id == 0 && a->problem->node_id == 0)
		return;
	msg_kv_set(&e->attributes, &e->n_attributes,
		   a->problem->service_id != 0 ? "service" : "node", a->problem->name);
	msg_kv_set(&e->attributes, &e->n_attributes, "begin_ms", begin_ms);
}

void event_add_attributes(Pb__Event *e, const struct store_object *old,
			  const struct store_object *new)
{
	/*
	 * `old` is NULL if the object was created, and `new` is NULL if it was removed. In both
	 * cases, compare the object with itself, so that no change is reported.
	 */
	const struct store_object *before = old != NULL ? old : new,
				  *after = new != NULL ? new : old;

	if (before != NULL && before->base.descriptor == &pb__node__descriptor)
		add_node_attributes(e, (const Pb__Node *)before, (const Pb__Node *)after);
	else if (before != NULL && before->base.descriptor == &pb__service__descriptor)
		add_service_attributes(e, (const Pb__Service *)before, (const Pb__Service *)after);
	else if (before != NULL && before->base.descriptor == &pb__alert__descriptor)
		add_alert_attributes(e, (const Pb__Alert *)before);
}
