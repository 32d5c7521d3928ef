/* The requests that keep, renew, forget or remove the data in volumes and host directories. */
#include "manager/control/internal.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/preview/preview_writes.h"
#include "manager/data/anonymous.h"
#include "manager/data/claims.h"
#include "manager/data/copies.h"
#include "manager/data/left_behind.h"
#include "manager/data/newer_backups.h"
#include "manager/volumes/data/leftovers.h"
#include "manager/volumes/requests.h"
#include "proto/data/anonymous_volumes.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/node/node_fault.h"
#include "proto/task_state.h"
#include "proto/volume_name.h"

/* ---- anonymous volumes ---- */

static const char *policy_label(const Pb__ServiceSpec *spec)
{
	return msg_kv_get(spec->labels, spec->n_labels, ANONYMOUS_VOLUMES_LABEL);
}

int ctl_check_anonymous_policy(const Pb__ServiceSpec *spec, struct sw_error *err)
{
	const char *value = policy_label(spec);

	if (value == NULL || sw_strv_has((char *const *)anonymous_policy_names, value))
		return 0;
	return sw_fail(err, SW_EINVAL,
		       "service %s: label " ANONYMOUS_VOLUMES_LABEL
		       "=%.60s: expected wait, keep or discard",
		       spec->name, value);
}

void ctl_keep_anonymous_volumes(const Pb__ServiceSpec *old_spec, Pb__ServiceSpec *new_spec)
{
	if (new_spec->task->anonymous_volume_generation == 0)
		new_spec->task->anonymous_volume_generation =
			old_spec->task->anonymous_volume_generation;
	if (policy_label(new_spec) != NULL ||
	    !anonymous_policy_keeps_all(anonymous_policy_of(old_spec->labels, old_spec->n_labels)))
		return;
	msg_kv_set(&new_spec->labels, &new_spec->n_labels, ANONYMOUS_VOLUMES_LABEL,
		   policy_label(old_spec));
	/* Clients sort labels by key, and another order would look like a change. */
	for (size_t i = new_spec->n_labels - 1;
	     i > 0 && strcmp(new_spec->labels[i - 1]->key, ANONYMOUS_VOLUMES_LABEL) > 0; i--) {
		Pb__KeyValue *label = new_spec->labels[i];

		new_spec->labels[i] = new_spec->labels[i - 1];
		new_spec->labels[i - 1] = label;
	}
}

void ctl_renew_anonymous_volumes(const struct store *s, const Pb__Service *old,
				 Pb__ServiceSpec *new_spec)
{
	sw_autofree char *name = tie_name_for_anonymous_volumes(old->id);
	struct store_iter it = {0};

	/*
	 * A global service's volumes are not on record, so it may have some. The Raft index is a
	 * number that no earlier generation has had, not even one that was rolled back.
	 */
	if (old->spec->mode == PB__SERVICE_MODE__GLOBAL || old->n_anonymous_targets > 0 ||
	    store_next_volume_copy(s, name, &it) != NULL)
		new_spec->task->anonymous_volume_generation = old->version;
}

/* Returns the service that keeps this anonymous volume for one of its slots, or NULL. */
static const Pb__Service *keeper_of(const struct control *c, const char *volume)
{
	sw_autofree char *owner = anonymous_volume_owner(volume);
	uint64_t id;

	return owner != NULL && sw_id_parse(owner, &id) ? store_service(c->env.store, id) : NULL;
}

/* A node protects only the volumes that a container has, not those that a task is waiting for. */
static int check_no_task_awaits(const struct control *c, const char *volume, struct sw_error *err)
{
	const Pb__Service *s = keeper_of(c, volume);
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     s != NULL && (t = store_next_service_task(c->env.store, s->id, &it)) != NULL;)
		if (task_counts_as_replica(t) && t->state < PB__TASK_STATE__TASK_READY)
			return sw_fail(err, SW_EPRECOND,
				       "volume %s is reserved for service %s, which has a task "
				       "that has not started yet",
				       volume, s->spec->name);
	return 0;
}

/* ---- removing and forgetting ---- */

static bool mounts_volume(const Pb__Revision *r, const char *name)
{
	const Pb__ContainerSpec *c = r->task != NULL ? r->task->container : NULL;

	for (size_t i = 0; c != NULL && i < c->n_mounts; i++)
		if ((c->mounts[i]->type == PB__MOUNT_TYPE__MOUNT_VOLUME ||
		     c->mounts[i]->project != NULL) &&
		    member_contains(name, c->mounts[i]->source))
			return true;
	return false;
}

static bool spec_reaches(const Pb__TaskSpec *task, const char *name)
{
	const Pb__ContainerSpec *c = task != NULL ? task->container : NULL;

	for (size_t i = 0; c != NULL && i < c->n_mounts; i++)
		if (*c->mounts[i]->source != 0 &&
		    (c->mounts[i]->type == PB__MOUNT_TYPE__MOUNT_VOLUME ||
		     c->mounts[i]->project != NULL) &&
		    member_is_used_through(name, c->mounts[i]->source))
			return true;
	return false;
}

/* A task of an earlier version counts until it has ended. */
static const Pb__Service *find_mounter(const struct store *s, const char *name)
{
	struct store_iter services = {0};

	for (const Pb__Service *service; (service = (const Pb__Service *)store_next(
						  s, PB__KIND__KIND_SERVICE, &services)) != NULL;) {
		struct store_iter tasks = {0};

		if (spec_reaches(service->spec->task, name))
			return service;
		for (const Pb__Task *t;
		     (t = store_next_service_task(s, service->id, &tasks)) != NULL;) {
			const Pb__Revision *r = store_revision(s, t->revision_id);

			if (!task_has_ended(t) && r != NULL && spec_reaches(r->task, name))
				return service;
		}
	}
	return NULL;
}

static const char *explain_use(const struct store *store, const Pb__Service *s, const char *volume)
{
	if (s != NULL && s->removing)
		return ", which is being removed";
	const Pb__Revision *present = s != NULL ? store_revision(store, s->revision_id) : NULL;

	if (present == NULL || mounts_volume(present, volume) ||
	    find_mounter(store, volume) != NULL)
		return "";
	return ", in an earlier version. To delete the data anyway, add --node NODE";
}

int ctl_check_volume_unused(const struct control *c, const char *volume, struct sw_error *err)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(c->env.store, PB__KIND__KIND_REVISION, &it)) != NULL;) {
		const Pb__Service *s =
			store_service(c->env.store, ((const Pb__Revision *)object)->service_id);

		if (mounts_volume((const Pb__Revision *)object, volume))
			return sw_fail(err, SW_EPRECOND, "volume %s is in use by service %s%s",
				       volume, s != NULL ? s->spec->name : "?",
				       explain_use(c->env.store, s, volume));
	}
	return preview_check_deletion(c->env.store, volume, err)
		       ?: check_no_task_awaits(c, volume, err);
}

/*
 * The store has one VolumeCopy record for each node that holds data for a volume. This function
 * removes each of the volume's records for which `matches` returns true. It returns the number
 * removed.
 */
static size_t remove_copy_records(struct control *c, struct store_tx *tx, const char *volume,
				  bool (*matches)(const struct control *c,
						  const Pb__VolumeCopy *copy))
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const Pb__VolumeCopy *copy;
	     (copy = store_next_volume_copy(c->env.store, volume, &it)) != NULL;) {
		if (!matches(c, copy))
			continue;
		store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, copy->id);
		n++;
	}
	return n;
}

static bool match_all(const struct control *c, const Pb__VolumeCopy *copy)
{
	(void)c;
	(void)copy;
	return true;
}

/*
 * If a volume's data is on an unavailable node, tasks that need the volume wait for the node to
 * return. `swarmctl volume forget` ends the wait by removing that node's VolumeCopy record.
 */
static bool is_on_unavailable_node(const struct control *c, const Pb__VolumeCopy *copy)
{
	const Pb__VolumeGroup *g = store_volume_group(c->env.store, copy->group_id);
	const Pb__Node *n = store_node(c->env.store, copy->node_id);

	return n == NULL || (g != NULL && (*g->problem != 0 || g->newer != NULL)) ||
	       !node_can_store(n) || n->spec->availability != PB__AVAILABILITY__ACTIVE;
}

static bool is_left_behind(const struct control *c, const Pb__VolumeCopy *copy)
{
	return copy_left_behind_by(c->env.store, copy) != NULL;
}

static bool is_left_behind_on_live_node(const struct control *c, const Pb__VolumeCopy *copy)
{
	const Pb__Node *n = store_node(c->env.store, copy->node_id);

	return is_left_behind(c, copy) && n != NULL && n->state == PB__NODE_STATE__NODE_READY;
}

/* Whether a task waits for the copy, but its constraints keep it away from the copy's node. */
static bool is_out_of_bounds(const struct control *c, const Pb__VolumeCopy *copy)
{
	const Pb__Node *n = store_node(c->env.store, copy->node_id);
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     n != NULL && (t = store_next_node_task(c->env.store, 0, &it)) != NULL;) {
		const Pb__Service *s = store_service(c->env.store, t->service_id);

		if (task_counts_as_replica(t) &&
		    tie_hold_on_slot(s, t->slot, copy->name) != HOLD_NONE &&
		    !sched_task_may_stay_on_node(s->spec->task, n))
			return true;
	}
	return false;
}

/* A copy that another service still runs on keeps its record, though it stops nobody any more. */
static bool has_running_user(const struct control *c, const Pb__VolumeCopy *copy)
{
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     (t = store_next_node_task(c->env.store, copy->node_id, &it)) != NULL;)
		if (task_counts_as_replica(t) && copy_has_user(copy, t->service_id, t->slot) &&
		    tie_hold_on_slot(store_service(c->env.store, t->service_id), t->slot,
				     copy->name) != HOLD_NONE)
			return true;
	return false;
}

static bool is_obstacle(const struct control *c, const Pb__VolumeCopy *copy)
{
	if (is_on_unavailable_node(c, copy) || is_left_behind(c, copy))
		return true;
	return !has_running_user(c, copy) &&
	       (is_out_of_bounds(c, copy) ||
		held_data_is_missing(store_node(c->env.store, copy->node_id), copy->name));
}

/* Marks the nodes' own claims too, or the tasks would go on waiting for them. */
static size_t forget_claims(const struct control *c, struct store_tx *tx, const char *name)
{
	struct store_iter it = {0};
	size_t n_forgotten = 0;

	for (const struct store_object *o;
	     (o = store_next(c->env.store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__HeldData *item = held_data_find((const Pb__Node *)o, name);
		const Pb__VolumeCopy *copy = copies_find(tx, name, o->id);

		if (item != NULL && (!item->is_gone || held_data_has_spare(item)) &&
		    (copy == NULL || is_out_of_bounds(c, copy)))
			n_forgotten += claims_set_forgotten(tx, o->id, name, true);
	}
	return n_forgotten;
}

/* A volume need not be declared, and its name beats the start of another volume's ID. */
static int find_declared_volume(const struct store *s, const char *ref,
				const struct store_object **ret, struct sw_error *err)
{
	int rc = store_find_by_id_or_name(s, PB__KIND__KIND_VOLUME, ref, ret, err);
	struct store_iter it = {0};

	if (rc == SW_ENOTFOUND || store_find_by_name(s, PB__KIND__KIND_VOLUME, ref) != NULL)
		return rc;
	for (const struct store_object *o; (o = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (held_data_find((const Pb__Node *)o, ref) != NULL) {
			*ret = NULL;
			return SW_ENOTFOUND;
		}
	return rc;
}

/* Whether a slot that still exists mounts the anonymous volume. */
static bool is_held(const struct store_tx *tx, const char *name)
{
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *copy; (copy = copies_next(tx, name, &it)) != NULL;)
		for (size_t i = 0; i < copy->n_users; i++) {
			const Pb__VolumeUser *u = copy->users[i];
			const Pb__Service *s =
				store_tx_get(tx, PB__KIND__KIND_SERVICE, u->service_id);

			if (tie_hold_on_slot(s, u->slot, name) != HOLD_NONE &&
			    u->slot <= s->spec->replicas && service_keeps_anonymous_volume(s))
				return true;
		}
	return false;
}

/* Takes data that nothing mounts out of its group, after which its node may be asked to delete it. */
static int release_copy(struct control *c, struct store_tx *tx, const char *name,
			const Pb__Node *node, struct sw_error *err)
{
	const Pb__VolumeCopy *copy = copies_find(tx, name, node->id);
	sw_autofree char *shown = member_display_name(name);

	if (copy == NULL || copy->group_id == 0 || find_mounter(c->env.store, name) != NULL ||
	    copy_firmest_hold(tx, copy) != HOLD_NONE)
		return sw_fail(err, SW_ENOTFOUND, "that node has no unused copy of %s", shown);
	if (leftover_is_carry_source(c->env.store, copy))
		return sw_fail(err, SW_EPRECOND,
			       "%s is being carried: wait until the copy is complete", shown);
	if (node->state != PB__NODE_STATE__NODE_READY)
		return sw_fail(err, SW_EPRECOND,
			       "the node that has %s is down: try again when it is back", shown);
	uint64_t id = copy->id;
	int rc = volumes_discard(tx, name, err);

	if (rc == 0)
		store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, id);
	return rc;
}

char *ctl_parse_copy_ref(const struct store *s, const char *ref, const Pb__Node **ret_node)
{
	const char *at = strrchr(ref, '@');
	uint64_t id;

	*ret_node = at != NULL && sw_id_parse(at + 1, &id) ? store_node(s, id) : NULL;
	sw_autofree char *name =
		sw_strndup(ref, *ret_node != NULL ? (size_t)(at - ref) : strlen(ref));

	return member_parse_name(name);
}

int ctl_tx_for_volume_remove(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	const char *ref = ((const Pb__Ref *)m)->ref;
	const Pb__Node *node;
	sw_autofree char *parsed = ctl_parse_copy_ref(c->env.store, ref, &node);

	if (node != NULL)
		return release_copy(c, tx, parsed, node, err);
	const struct store_object *object = NULL;
	int rc = find_declared_volume(c->env.store, ref, &object, err);
	const char *name = rc == 0 ? store_object_name(PB__KIND__KIND_VOLUME, object) : parsed;
	const Pb__Service *keeper = keeper_of(c, name);
	sw_autofree char *tie_name =
		keeper != NULL ? tie_name_for_anonymous_volumes(keeper->id) : NULL;

	if (*name == '/' && !member_name_is_valid(name))
		return sw_fail(err, SW_EINVAL,
			       "%.200s is a path on a host, which Swarm never deletes: to drop its "
			       "record, use \"swarmctl volume forget\"",
			       ref);
	if (c->writer != NULL && c->writer->is_scoped && ctl_check_can_be_kept(tx, name, err) != 0)
		return err->code;
	/* A prune also names a volume that a task has left on one node, and uses on another. */
	if (keeper != NULL && is_held(tx, name)) {
		if (remove_copy_records(c, tx, name, is_left_behind_on_live_node) == 0)
			return sw_fail(err, SW_EPRECOND, "volume %s is reserved for service %s",
				       name, keeper->spec->name);
		return check_no_task_awaits(c, name, err);
	}
	if (rc == 0 || rc == SW_ENOTFOUND) {
		int in_use_rc =
			ctl_check_volume_unused(c, name, err) ?: volumes_discard(tx, name, err);

		if (in_use_rc != 0)
			return in_use_rc;
		if (remove_copy_records(c, tx, name, match_all) > 0 ||
		    (tie_name != NULL &&
		     remove_copy_records(c, tx, tie_name, is_left_behind_on_live_node) > 0))
			rc = 0;
	}
	if (rc != 0)
		return rc == SW_ENOTFOUND ? sw_fail(err, rc, "no such volume: %s", ref) : rc;
	forget_claims(c, tx,
		      name); /* a node that is down keeps its files, and any keeps kept data */
	if (object != NULL) {
		((Pb__IdReply *)reply)->id = object->id;
		store_tx_remove(tx, PB__KIND__KIND_VOLUME, object->id);
	}
	return 0;
}

static size_t forget_anonymous_volumes(struct control *c, struct store_tx *tx,
				       const char *common_name)
{
	sw_autostrv char **names = NULL;
	uint64_t service_id;
	size_t n = 0;

	if (sw_id_parse(strchr(common_name, '-') + 1, &service_id))
		names = anonymous_list_recorded(c->env.store, service_id);
	for (char **name = names; name != NULL && *name != NULL; name++)
		n += remove_copy_records(c, tx, *name, is_obstacle);
	return n;
}

/* The record stays, so that a service which mounts the data again is sent to its node. */
static bool dismiss_hidden_data(const struct control *c, struct store_tx *tx, const char *name)
{
	struct store_iter it = {0};
	bool has_dismissed = false;

	for (const Pb__VolumeCopy *copy;
	     (copy = store_next_volume_copy(c->env.store, name, &it)) != NULL;)
		if (copy->hidden_from != NULL && !is_on_unavailable_node(c, copy)) {
			left_behind_clear(tx, copy);
			has_dismissed = true;
		}
	return has_dismissed;
}

int ctl_tx_for_volume_forget(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	sw_autofree char *name = member_parse_name(((const Pb__Ref *)m)->ref);
	sw_autofree char *shown = member_display_name(name);

	(void)reply;
	size_t n_records = newer_backups_dismiss(tx, name);

	if (dismiss_hidden_data(c, tx, name))
		return 0;
	n_records += remove_copy_records(c, tx, name, is_obstacle);

	if (tie_is_unnamed(name)) /* it stands for all of the service's anonymous volumes */
		n_records += forget_anonymous_volumes(c, tx, name);
	if (n_records + forget_claims(c, tx, name) == 0)
		return sw_fail(err, SW_ENOTFOUND,
			       "%s \"%s\" has no data on any node that is down, drained or paused",
			       tie_noun(name), shown);
	return 0;
}

int ctl_check_copy_unused(const struct control *c, const char *name, uint64_t node_id,
			  struct sw_error *err)
{
	struct store_tx *tx = store_tx_new(c->env.store, 0);
	const Pb__VolumeCopy *copy = copies_find(tx, name, node_id);
	bool is_used = copy != NULL && !copy->unchanged &&
		       (copy->group_id != 0 || copy_firmest_hold(tx, copy) != HOLD_NONE);
	sw_autofree char *shown = member_display_name(name);

	store_tx_free(tx);
	if (is_used)
		return sw_fail(
			err, SW_EPRECOND,
			"that node has the copy of %s that tasks use; --node removes only others",
			shown);
	return 0;
}
