#include "manager/volumes/data/leftovers.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/undo_log.h"
#include "manager/volumes/row.h"
#include "manager/volumes/undo/undo_view.h"
#include "proto/data/held_data.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"

#include <inttypes.h>

static bool spec_mounts(const Pb__TaskSpec *task, const char *name)
{
	const Pb__ContainerSpec *c = task != NULL ? task->container : NULL;

	for (size_t i = 0; c != NULL && i < c->n_mounts; i++)
		if (member_contains(name, c->mounts[i]->source))
			return true;
	return false;
}

/* A global service is not among a copy's users, and neither is one that has yet to start. */
static bool has_mounter(const struct store *s, const Pb__Stack *stack, const char *name)
{
	struct store_iter it = {0};

	for (const Pb__Service *service;
	     (service = store_next_stack_service(s, stack->id, &it)) != NULL;)
		if (spec_mounts(service->spec->task, name))
			return true;
	return false;
}

bool leftover_is_carry_source(const struct store *s, const Pb__VolumeCopy *c)
{
	struct store_iter it = {0};

	for (const Pb__VolumeGroup *g; (g = (const Pb__VolumeGroup *)store_next(
						s, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;)
		for (size_t i = 0; g->primary_id == c->node_id && i < g->n_members; i++)
			if (member_awaits_copy(g->members[i]) &&
			    member_is_used_through(c->name, g->members[i]->copy_from))
				return true;
	return false;
}

static bool is_in_stored_version(const struct store *s, const char *name)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_REVISION, &it)) != NULL;)
		if (spec_mounts(((const Pb__Revision *)o)->task, name))
			return true;
	return false;
}

static size_t count_copies(const struct store *s, const char *name)
{
	struct store_iter it = {0};
	size_t n = 0;

	while (store_next_volume_copy(s, name, &it) != NULL)
		n++;
	return n;
}

/* Without a node, the command refuses a volume that an earlier version mounts, and deletes every copy. */
static char *make_remove_command(const struct store *s, const Pb__VolumeCopy *c,
				 const Pb__Leftover *l)
{
	sw_autofree char *remove = tie_command("rm", c->name);
	const char *purge = l->deleted_ms != 0 ? " --purge" : "";

	if (tie_is_host_path(c->name) || tie_is_unnamed(c->name))
		return sw_strdup("");
	if (count_copies(s, c->name) <= 1 && !is_in_stored_version(s, c->name))
		return sw_asprintf("%s%s", remove, purge);
	return sw_asprintf("%s%s --node %s", remove, purge, row_node_name(s, c->node_id));
}

static void describe_kept(const struct store *s, const Pb__VolumeCopy *c,
			  const Pb__DataChange *maker, Pb__Leftover *l)
{
	l->deleted_ms = held_data_deleted_ms(store_node(s, c->node_id), c->name);
	l->original = sw_strndup(c->name, (size_t)(member_kept_suffix(c->name) - c->name));
	l->since_ms = maker != NULL ? maker->created_ms : c->created_ms;
	if (maker == NULL) {
		msg_set_str(&l->reason, "set aside when other files took its name");
		return;
	}
	sw_autofree char *undo = undo_view_advise_undo(s, maker);

	msg_set_str(&l->undo_command, undo ?: "");
	l->change = maker->number;
	for (size_t i = 0; i < maker->n_pieces; i++)
		if (sw_streq(maker->pieces[i]->kept, c->name))
			l->copied_ms = maker->pieces[i]->copied_ms;
	sw_autofree char *deed =
		maker->kind == PB__DATA_CHANGE_KIND__CHANGE_DELETE
			? sw_strdup("deleted")
			: sw_asprintf("replaced by %s", undo_log_describe_kind(maker->kind));

	l->reason = sw_asprintf("%s (d%" PRIu64 "%s%s)", deed, maker->number,
				*maker->actor != 0 ? ", " : "", maker->actor);
}

/* A task may write until it ends, and its record changes then. */
static int64_t find_last_use_ms(const struct store *s, const Pb__VolumeCopy *c)
{
	int64_t last_ms = c->updated_ms;
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_node_task(s, c->node_id, &it)) != NULL;) {
		const Pb__Revision *r = store_revision(s, t->revision_id);

		if (r != NULL && t->updated_ms > last_ms && spec_mounts(r->task, c->name))
			last_ms = t->updated_ms;
	}
	return last_ms;
}

/* Returns false if the project may well use the data again, as `compose run` or the next `up` would. */
static bool describe_unmounted(const struct store *s, const Pb__VolumeCopy *c, bool is_deployed,
			       Pb__Leftover *l)
{
	if (c->hidden_from != NULL) {
		l->reason = sw_asprintf("left behind by %s", c->hidden_from->service);
		l->since_ms = c->hidden_from->left_ms;
		return true;
	}
	if (c->n_former_places > 0) {
		const Pb__DataPlace *last = c->former_places[c->n_former_places - 1];

		l->reason = sw_asprintf("its service %s was removed", last->service);
		l->since_ms = last->left_ms;
		return is_deployed;
	}
	bool may_return = !is_deployed || c->last_user_is_one_off;

	for (size_t i = 0; i < c->n_users; i++) {
		const Pb__Service *user = store_service(s, c->users[i]->service_id);

		if (user != NULL ? user->one_off : may_return)
			return false;
	}
	msg_set_str(&l->reason, "no service mounts it");
	l->since_ms = find_last_use_ms(s, c);
	/* Data that was restored for a project which is down has had no user yet. */
	return is_deployed || c->last_used_ms != 0;
}

/* A group may still have a mirror of what its primary lacks. An inventory omits kept data. */
bool leftover_is_deleted(const struct store *s, const Pb__VolumeCopy *c)
{
	return c->group_id == 0 && member_kept_suffix(c->name) == NULL &&
	       held_data_is_missing(store_node(s, c->node_id), c->name);
}

Pb__Leftover *leftover_describe(const struct store *s, const Pb__VolumeCopy *c, const char *project,
				bool is_mounted)
{
	const Pb__Stack *stack =
		(const Pb__Stack *)store_find_by_name(s, PB__KIND__KIND_STACK, project);
	bool is_deployed = stack != NULL && !stack->removing;

	if (is_mounted || leftover_is_carry_source(s, c) ||
	    (is_deployed && has_mounter(s, stack, c->name)))
		return NULL;
	sw_automsg Pb__Leftover *l = msg_new(&pb__leftover__descriptor);

	if (member_kept_suffix(c->name) != NULL)
		describe_kept(s, c, undo_log_find_maker(s, c), l);
	else if (!describe_unmounted(s, c, is_deployed, l))
		return NULL;
	l->remove_command = make_remove_command(s, c, l);
	return take_ptr(&l);
}

Pb__Leftover *leftover_describe_deleted(const struct store *s, const Pb__VolumeCopy *c,
					const Pb__DataChange *deletion)
{
	Pb__Leftover *l = msg_new(&pb__leftover__descriptor);

	describe_kept(s, c, deletion, l);
	l->remove_command = make_remove_command(s, c, l);
	return l;
}
