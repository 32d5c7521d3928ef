#include "manager/volumes/carry/carry.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/left_behind.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/members.h"
#include "manager/volumes/requests.h"
#include "proto/backup/backup_carries.h"
#include "proto/container.h"
#include "proto/task_state.h"
#include "proto/volume_name.h"

static const Pb__Service *service_of(const struct store_tx *tx, const Pb__VolumeUser *u)
{
	return store_tx_get(tx, PB__KIND__KIND_SERVICE, u->service_id);
}

static bool has_data_in(const struct ties *ties, const char *name)
{
	for (size_t i = 0; i < ties->n; i++)
		if (ties->items[i].hold != HOLD_NONE && member_contains(name, ties->items[i].name))
			return true;
	return false;
}

static bool task_has_data_in(const struct store_tx *tx, const Pb__Task *t, const char *name)
{
	const Pb__Revision *r = store_tx_get(tx, PB__KIND__KIND_REVISION, t->revision_id);
	sw_auto(ties) struct ties ties =
		ties_of_task(store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id),
			     r != NULL ? r->task : NULL, t);

	return has_data_in(&ties, name);
}

/* ---- the request ---- */

/* The volume of an earlier image is still among the slot's ties, but no new task mounts it. */
static bool slot_uses(const Pb__Service *s, uint32_t slot, const char *name)
{
	sw_auto(ties) struct ties ties = ties_of_slot(s, slot);

	if (!has_data_in(&ties, name))
		return false;
	sw_auto(places) struct places places = places_of_slot(s, slot, NULL);

	return !volume_name_is_anonymous(name) || places_find_name(&places, name) != NULL;
}

static int check_source(const struct store_tx *tx, const Pb__VolumeCopy *from, struct sw_error *err)
{
	const struct store *store = store_tx_get_store(tx);
	const Pb__VolumeGroup *g = copies_find_group(tx, from->name);
	const Pb__Node *n = store_node(store, from->node_id);
	struct store_iter it = {0};

	if (!row_node_is_ready(store, from->node_id) || n->description == NULL)
		return sw_fail(err, SW_EPRECOND, "its node, %s, is down",
			       row_node_name(store, from->node_id));
	if (g != NULL && (!row_primary_can_serve(store, g) || !group_is_established(g)))
		return sw_fail(err, SW_EPRECOND, "its node can't provide it now (swarmctl status)");
	for (const Pb__Task *t; (t = store_next_node_task(store, n->id, &it)) != NULL;) {
		const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id);

		if (s == NULL || s->removing || !task_counts_as_replica(t))
			continue;
		/* A service that is being scaled to 0 is about to stop its tasks. */
		bool goes_on =
			s->spec->replicas > 0 || s->spec->mode != PB__SERVICE_MODE__REPLICATED;

		if (goes_on && slot_uses(s, t->slot, from->name))
			return sw_fail(
				err, SW_EPRECOND,
				"%s would continue to use it: change or remove that service too",
				s->spec->name);
	}
	return g != NULL ? volumes_check_is_steady(store, g, err) : 0;
}

/* A group has only the outermost of such directories as a member. */
static bool is_inside_other_data(const struct store_tx *tx, const char *name, uint64_t node_id)
{
	sw_autofree char *outer = sw_strdup(name);

	for (char *slash; (slash = strrchr(outer, '/')) != NULL;) {
		*slash = 0;
		if (member_name_is_valid(outer) && copies_find(tx, outer, node_id) != NULL)
			return true;
	}
	return false;
}

static int check_destination(const struct store_tx *tx, const struct carry *carry,
			     struct sw_error *err)
{
	const Pb__VolumeCopy *from = carry->from;
	const char *to = carry->to;
	const struct store *store = store_tx_get_store(tx);
	const Pb__VolumeGroup *g = copies_find_group(tx, to);
	const Pb__GroupMember *m = g != NULL ? group_find_member(g, to) : NULL;
	sw_autofree char *move = tie_command("move", to);

	if (!member_name_is_valid(to))
		return sw_fail(err, SW_EINVAL, "Swarm never writes over a path on a host");
	if (member_contains(to, from->name) || member_contains(from->name, to))
		return sw_fail(err, SW_EINVAL, "one directory is inside another");
	if (is_inside_other_data(tx, to, from->node_id))
		return sw_fail(err, SW_EINVAL,
			       "that is inside another directory that containers write to");
	if (m != NULL && member_awaits_copy(m))
		return sw_fail(
			err, SW_EPRECOND,
			"other data is being copied there: each replica needs a volume of its own");
	const Pb__Service *rival = left_behind_find_rival(tx, from, to, carry->service_id);

	if (rival != NULL && !carry->replaces_anything)
		return sw_fail(err, SW_EPRECOND, "%s has data of its own there", rival->spec->name);
	if (g == NULL)
		return 0;
	if (g->sync != NULL)
		return sw_fail(
			err, SW_EPRECOND,
			"that is on a synchronous standby's disk: deploy without \"sync\" first");
	if (g->primary_id != from->node_id)
		return sw_fail(err, SW_EPRECOND, "they are on different nodes. First run: %s %s",
			       move, row_node_name(store, from->node_id));
	return volumes_check_is_steady(store, g, err);
}

/* A task may have started empty on another node. That node keeps what was written there. */
static void displace_other_copies(struct store_tx *tx, Pb__VolumeGroup *g, const char *name)
{
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = copies_next(tx, name, &it)) != NULL;)
		if (c->node_id != g->primary_id) {
			row_need_mirror(g, c->node_id)->was_primary = true;
			store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, c->id);
		}
}

static void record_user(struct store_tx *tx, const struct carry *carry, const Pb__VolumeUser *u)
{
	const Pb__Service *s = service_of(tx, u);
	const Pb__Task place = {.slot = u->slot, .node_id = carry->from->node_id};

	if (tie_hold_on_slot(s, place.slot, carry->to) != HOLD_NONE)
		copies_record_placed(tx, s, &place, carry->to);
}

static void record_destination(struct store_tx *tx, const struct carry *carry)
{
	for (size_t i = 0; i < carry->from->n_users; i++)
		record_user(tx, carry, carry->from->users[i]);
	record_user(tx, carry,
		    &(Pb__VolumeUser){.service_id = carry->service_id, .slot = carry->slot});
}

static void add_former(Pb__GroupMember *m, const char *name, int64_t until_ms)
{
	if (m->n_formers == FORMER_NAMES_MAX)
		return;
	Pb__FormerName *former = msg_new(&pb__former_name__descriptor);

	msg_set_str(&former->name, name);
	former->until_ms = until_ms;
	msg_add(&m->formers, &m->n_formers, former);
}

/* The next backups go on from those of the original, and don't count as an empty start. */
static void continue_series(const struct store_tx *tx, Pb__GroupMember *m, const char *from)
{
	const Pb__VolumeGroup *g = copies_find_group(tx, from);
	const Pb__GroupMember *original = g != NULL ? group_find_member(g, from) : NULL;

	while (m->n_formers > 0)
		row_remove_at(m->formers, &m->n_formers, 0);
	add_former(m, from, store_tx_now(tx));
	if (original == NULL)
		return;
	m->series = member_series(original);
	for (size_t i = 0; i < original->n_formers; i++)
		add_former(m, original->formers[i]->name, original->formers[i]->until_ms);
}

/* The service may have written to its new volume on another node than the one that has the original. */
static uint64_t find_node_of_replaced(const struct store_tx *tx, const Pb__VolumeGroup *g,
				      const char *name)
{
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = copies_next(tx, name, &it)) != NULL;)
		if (c->node_id != g->primary_id && !c->unchanged)
			return c->node_id;
	return g->primary_id;
}

static void record_in_history(struct store_tx *tx, const struct carry *carry,
			      const Pb__GroupMember *m, uint64_t node_id)
{
	const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, carry->service_id);
	/* A deploy creates its stack last, so only the label names a new one. */
	const char *project = s != NULL && s->stack_id != 0
				      ? msg_kv_get(s->spec->labels, s->spec->n_labels, STACK_LABEL)
				      : NULL;
	const Pb__Stack *stack =
		s != NULL ? store_tx_get(tx, PB__KIND__KIND_STACK, s->stack_id) : NULL;
	const struct undo_log_change change = {
		stack != NULL ? stack->name : project ?: "",
		s != NULL ? PB__DATA_CHANGE_KIND__CHANGE_CARRY : PB__DATA_CHANGE_KIND__CHANGE_TAKE_OVER,
		.actor = ""};

	project_record_replacement(tx, change, m, node_id, m->epoch + 1);
}

int carry_begin(struct store_tx *tx, const struct carry *carry, uint64_t *ret_group_id,
		struct sw_error *err)
{
	const Pb__VolumeCopy *from = carry->from;
	const char *to = carry->to;
	sw_autofree char *old_name = member_display_name(from->name),
			 *new_name = member_display_name(to);
	sw_automsg Pb__VolumeGroup *g = NULL;
	const Pb__VolumeCopy *copy;
	Pb__GroupMember *m;

	if (check_source(tx, from, err) != 0 || check_destination(tx, carry, err) != 0)
		return sw_wrap(err, "can't copy %.150s to %.150s", old_name, new_name);
	record_destination(tx, carry);
	if ((copy = copies_find(tx, to, from->node_id)) == NULL)
		return sw_fail(err, SW_EPRECOND, "no service would mount %.150s", new_name);
	g = row_load(tx, members_unite(tx, &(struct gathering){from->node_id, &copy, 1}));
	m = (Pb__GroupMember *)group_find_member(g, to);
	SW_ASSERT(m != NULL);
	msg_set_str(&m->copy_from, from->name);
	record_in_history(tx, carry, m, find_node_of_replaced(tx, g, to));
	m->origin = PB__ORIGIN__ORIGIN_COPY;
	displace_other_copies(tx, g, to);
	m->epoch++;
	m->is_established = false;
	m->copy_ms = store_tx_now(tx);
	continue_series(tx, m, from->name);
	msg_set_str(&m->host_path, carry->own_path);
	row_add_event(tx, g, "carry", "%s gets the files of %s", new_name, old_name);
	row_save(tx, g);
	*ret_group_id = g->id;
	return 0;
}

bool carry_begins_for(const struct store_tx *tx, const Pb__Service *s)
{
	struct store_iter it = {0};
	struct store_change change;

	while (store_tx_next_change(tx, PB__KIND__KIND_VOLUME_GROUP, &it, &change)) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)change.new;

		for (size_t i = 0; g != NULL && i < g->n_members; i++)
			if (member_awaits_copy(g->members[i]) &&
			    tie_hold_on_slot(s, 1, g->members[i]->name) != HOLD_NONE)
				return true;
	}
	return false;
}

/* ---- the leader's pass ---- */

static void stop_if_in_the_way(struct store_tx *tx, const Pb__GroupMember *m, uint64_t task_id,
			       const char *name)
{
	const Pb__Task *t = store_tx_get(tx, PB__KIND__KIND_TASK, task_id);

	if (t != NULL && t->created_ms < m->copy_ms && task_counts_as_replica(t) &&
	    task_has_data_in(tx, t, name))
		((Pb__Task *)store_tx_edit(tx, PB__KIND__KIND_TASK, task_id))->desired =
			PB__TASK_STATE__TASK_SHUTDOWN;
}

/* All stop at once. An update would keep a service running until those that it depends on are back. */
static void stop_tasks(struct store_tx *tx, const Pb__GroupMember *m, const Pb__VolumeCopy *c)
{
	const struct store *store = store_tx_get_store(tx);
	struct store_iter it = {0};
	const Pb__Task *t;

	while ((t = store_next_node_task(store, c->node_id, &it)) != NULL)
		stop_if_in_the_way(tx, m, t->id, m->copy_from);
	for (size_t i = 0; i < c->n_users; i++) {
		it = (struct store_iter){0};
		while ((t = store_next_service_task(store, c->users[i]->service_id, &it)) != NULL)
			stop_if_in_the_way(tx, m, t->id, m->name);
	}
}

void carry_reconcile(struct store_tx *tx, const Pb__VolumeGroup *g)
{
	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__GroupMember *m = g->members[i];
		const Pb__VolumeCopy *c, *from;

		if (!member_awaits_copy(m) || (c = copies_find(tx, m->name, g->primary_id)) == NULL)
			continue;
		from = copies_find(tx, m->copy_from, g->primary_id);
		/* After a rollback, the tasks go on with the original. */
		if (from != NULL && copy_firmest_hold(tx, from) != HOLD_NONE &&
		    copy_firmest_hold(tx, c) == HOLD_NONE)
			store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, c->id);
		else
			stop_tasks(tx, m, c);
	}
}
