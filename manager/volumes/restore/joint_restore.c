/*
 * Takes the groups of a project's restore through their states together. Whichever of them the pass
 * comes to acts for all, in one transaction, so that they all switch to the restored data or none does.
 * A project's promotion is the same, with the standbys as data that is staged already. So is an undo
 * that puts kept data back.
 */
#include "manager/volumes/restore/joint_restore.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/migrations.h"
#include "manager/store/held_stacks.h"
#include "manager/volumes/backup/project_backup.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/preview/preview_phase.h"
#include "manager/volumes/reconcile.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

enum { RECHECK_MS = 100, STOPPING_MAX_MINUTES = 30 };
enum { RELEASE_WAIT_MS = 2 * 60 * 1000 }; /* the site is down meanwhile */

static struct group_view view_of(const struct group_view *v, Pb__VolumeGroup *g)
{
	return (struct group_view){v->tx, v->store, v->sched, .g = g, .now_ms = v->now_ms};
}

static bool is_part(const Pb__VolumeGroup *g, uint64_t operation_id)
{
	return g != NULL && g->state != PB__GROUP_STATE__GROUP_STEADY &&
	       g->operation->id == operation_id;
}

/* Loads the groups that are still in the operation. Returns why it can't go on, or NULL. */
static char *load_parts(struct group_view *v, struct row_set *parts)
{
	const Pb__GroupOperation *op = v->g->operation;
	char *obstacle = operation_find_obstacle(v);

	for (size_t i = 0; i < op->n_joint_ids; i++) {
		const Pb__VolumeGroup *stored =
			store_tx_get(v->tx, PB__KIND__KIND_VOLUME_GROUP, op->joint_ids[i]);

		if (!is_part(stored, op->id)) {
			obstacle = obstacle ?: sw_strdup("one of the volumes has been removed");
			continue;
		}
		struct group_view part = view_of(v, row_set_add(parts, v->tx, stored->id));

		obstacle = obstacle ?: operation_find_obstacle(&part);
	}
	return obstacle;
}

static bool is_staged(const Pb__VolumeGroup *g)
{
	return g->state == PB__GROUP_STATE__GROUP_PROMOTING ||
	       (g->state == PB__GROUP_STATE__GROUP_COPYING && g->operation->step_is_done);
}

static bool is_all_staged(const struct row_set *parts)
{
	for (size_t i = 0; i < parts->n; i++)
		if (!is_staged(parts->items[i]))
			return false;
	return true;
}

/* The services that still have their data go on, if the promotion leaves all of that alone. */
static bool promotes_only_lost_data(const struct group_view *v, const struct row_set *parts)
{
	for (size_t i = 0; i < parts->n; i++)
		if (row_primary_can_serve(v->store, parts->items[i]))
			return false;
	return v->g->state == PB__GROUP_STATE__GROUP_PROMOTING &&
	       v->g->operation->stopped_ms == 0 && v->g->operation->undoes == 0;
}

/* ---- stopping the project ---- */

/* A node that is down can't be waited for. What its tasks write from now on is kept aside. */
static bool may_be_running(const struct store *s, const Pb__Task *t)
{
	const Pb__Node *n = store_node(s, t->node_id);

	if (task_has_ended(t) || (task_is_stopped(t) && !task_has_request(t)))
		return false;
	if (t->node_id == 0)
		return task_counts_as_replica(t) && !task_is_stopped(t);
	return n != NULL && n->state != PB__NODE_STATE__NODE_DOWN;
}

static bool has_running_task(const struct store *s, const Pb__Service *service)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_service_task(s, service->id, &it)) != NULL;)
		if (may_be_running(s, t))
			return true;
	return false;
}

/*
 * A service that the release has just removed must not get to see the other data either. Nor must a
 * one-off command, which is ended for good, because it could not go on where it was.
 */
static const Pb__Service *end_other_services(const struct group_view *v, const Pb__Stack *stack)
{
	const Pb__Service *running = NULL;
	struct store_iter it = {0};

	for (const Pb__Service *s;
	     stack != NULL && (s = store_next_stack_service(v->store, stack->id, &it)) != NULL;) {
		if ((!s->removing && !s->one_off) || !has_running_task(v->store, s))
			continue;
		if (!s->removing && store_tx_get(v->tx, PB__KIND__KIND_SERVICE, s->id) != NULL)
			((Pb__Service *)store_tx_edit(v->tx, PB__KIND__KIND_SERVICE, s->id))
				->removing = true;
		running = s;
	}
	return running;
}

/* Returns a service that may still be running, or NULL. The release may add services. */
static const Pb__Service *hold_services(struct group_view *v)
{
	const Pb__GroupOperation *op = v->g->operation;
	const Pb__Stack *stack = project_find_deployed(v->tx, op->project);
	const Pb__Service *running = NULL;
	struct store_iter services = {0};

	for (const Pb__Service *s; (s = project_next_service(v->tx, stack, &services)) != NULL;) {
		if (s->held_by_group_id != op->joint_ids[0]) {
			Pb__Service *edited = store_tx_edit(v->tx, PB__KIND__KIND_SERVICE, s->id);

			edited->held_by_group_id = op->joint_ids[0];
			edited->restarts_in_order = true;
			s = edited;
		}
		if (has_running_task(v->store, s))
			running = s;
	}
	return end_other_services(v, stack) ?: running;
}

static void give_up_all(const struct group_view *v, const struct row_set *parts, const char *why)
{
	preview_note_end_of_copy(v->tx, v->g->operation, /* has_switched */ false);
	for (size_t i = 0; i < parts->n; i++) {
		struct group_view part = view_of(v, parts->items[i]);

		operation_give_up(&part, why);
	}
}

/* An update may have failed on the data that is set aside, and `status` would go on advising a rollback. */
static void resume_updates(const struct group_view *v)
{
	const Pb__Stack *stack = project_find_deployed(v->tx, v->g->operation->project);
	struct store_iter it = {0};

	for (const Pb__Service *s; (s = project_next_service(v->tx, stack, &it)) != NULL;)
		if (service_update_is_paused(s))
			service_resume_update(store_tx_edit(v->tx, PB__KIND__KIND_SERVICE, s->id),
					      v->now_ms);
}

static void switch_all(const struct group_view *v, const struct row_set *parts)
{
	const struct undo_log_change change = operation_describe_change(v->g);
	bool is_restore = false;

	/* Only a release that is deployed already makes the groups switch without all of their data. */
	SW_ASSERT(joint_restore_must_switch(v->g) || parts->n == v->g->operation->n_joint_ids);
	for (size_t i = 0; i < parts->n; i++) {
		struct group_view part = view_of(v, parts->items[i]);

		SW_ASSERT(is_part(part.g, change.operation_id));
		is_restore |= group_is_restoring(part.g);
		/* It may have been canceled too late. */
		msg_set_str(&part.g->operation->error, "");
		operation_switch_primary(&part);
	}
	preview_note_end_of_copy(v->tx, v->g->operation, /* has_switched */ true);
	if (is_restore)
		held_stacks_note_restore(v->tx, v->g->operation->project);
	if (!is_restore && v->g->operation->undoes == 0)
		return;
	resume_updates(v);
	const Pb__Stack *stack = project_find_deployed(v->tx, change.project);

	/* The services are still held, so no job has begun a run with the release that came for the data. */
	if (stack != NULL)
		migrations_follow_data(v->tx, stack, undo_log_need_entry(v->tx, &change),
				       v->g->operation->migrated);
}

static void stop_and_switch(struct group_view *v, const struct row_set *parts)
{
	const Pb__Service *running = hold_services(v);

	for (size_t i = 0; i < parts->n; i++)
		if (parts->items[i]->operation->stopped_ms == 0)
			parts->items[i]->operation->stopped_ms = v->now_ms;
	const Pb__GroupOperation *op = v->g->operation;

	if (op->awaits_release && v->now_ms > op->stopped_ms + RELEASE_WAIT_MS) {
		give_up_all(v, parts, "the release could not be deployed in time");
		return;
	}
	if (running == NULL && is_all_staged(parts) && !op->awaits_release) {
		switch_all(v, parts);
		return;
	}
	if (v->now_ms < op->stopped_ms + STOPPING_MAX_MINUTES * 60 * 1000LL) {
		group_view_has_reached(v, (v->now_ms / RECHECK_MS + 1) * RECHECK_MS);
		return;
	}
	sw_autofree char *why =
		sw_asprintf("%s did not stop within %d minutes",
			    running != NULL ? running->spec->name : "the copying of the data",
			    STOPPING_MAX_MINUTES);

	give_up_all(v, parts, why);
}

/*
 * The release is deployed, so there is no way back to the present data. If a node has failed, its
 * services wait for it, as they would a moment after the switch.
 */
static void switch_under_release(struct group_view *v, const struct row_set *parts,
				 bool has_obstacle)
{
	const Pb__Service *running = hold_services(v);
	bool awaits_data = !is_all_staged(parts) && !has_obstacle;
	bool is_overdue =
		v->now_ms >= v->g->operation->stopped_ms + STOPPING_MAX_MINUTES * 60 * 1000LL;

	if (is_overdue || (running == NULL && !awaits_data))
		switch_all(v, parts);
	else
		group_view_has_reached(v, (v->now_ms / RECHECK_MS + 1) * RECHECK_MS);
}

void joint_restore_reconcile(struct group_view *v)
{
	sw_auto(row_set) struct row_set parts = {.borrowed = v->g};
	sw_autofree char *obstacle = load_parts(v, &parts);
	Pb__VolumeGroup *g = v->g;

	if (joint_restore_must_switch(g))
		switch_under_release(v, &parts, obstacle != NULL);
	else if (obstacle != NULL)
		give_up_all(v, &parts, obstacle);
	else if (g->state == PB__GROUP_STATE__GROUP_UNPACKING && g->operation->step_is_done)
		row_set_state(g, PB__GROUP_STATE__GROUP_COPYING, v->now_ms);
	else if (promotes_only_lost_data(v, &parts))
		switch_all(v, &parts);
	else if (g->operation->stopped_ms != 0 || is_all_staged(&parts))
		stop_and_switch(v, &parts);
	row_set_save(&parts, v->tx);
}

/* ---- for requests ---- */

bool joint_restore_must_switch(const Pb__VolumeGroup *g)
{
	return g->state != PB__GROUP_STATE__GROUP_STEADY && g->operation->has_release;
}

bool joint_restore_needs_release(const Pb__VolumeGroup *g)
{
	const Pb__GroupOperation *op = g->operation;

	return g->state != PB__GROUP_STATE__GROUP_STEADY && op->awaits_release &&
	       op->release != NULL && op->stopped_ms != 0 && *op->error == 0 &&
	       g->id == op->joint_ids[0];
}

void joint_restore_await_release(Pb__GroupOperation *op, uint64_t generation, const char *release,
				 const char *target)
{
	msg_cleanup(&op->release);
	op->awaits_release = true;
	op->release = msg_new(&pb__awaited_release__descriptor);
	op->release->generation = generation;
	msg_set_str(&op->release->release, release);
	msg_set_str(&op->release->target, target);
}

void joint_restore_bring_migrations(Pb__GroupOperation *op, const Pb__MigrationList *done)
{
	if (done == NULL)
		return;
	msg_cleanup(&op->migrated);
	op->migrated = msg_clone_of(Pb__MigrationList, done);
}

const Pb__VolumeGroup *joint_restore_next_group(const struct store *s, const char *project,
						struct store_iter *it)
{
	for (const Pb__VolumeGroup *g; (g = store_next_changing_group(s, project, it)) != NULL;)
		if (group_is_restoring(g) || g->operation->undoes != 0)
			return g;
	return NULL;
}

/* What a project has merely sent to a node is no data. It is put aside like any other files. */
static bool has_written_data(const struct store_tx *tx, const char *name)
{
	return copies_any_is_written(tx, name) || copies_find_group(tx, name) != NULL;
}

static int make_group(struct store_tx *tx, const struct arrival *a, struct sw_error *err)
{
	sw_auto(gathering) struct gathering used_with = {0};

	if (!has_written_data(tx, a->name))
		members_create_empty(tx, a->name, a->home_id);
	else if (members_gather(tx, a->name, &used_with, err) == 0)
		members_unite(tx, &used_with);
	else
		return err->code;
	return 0;
}

/* All groups are made before any is loaded, since making one may merge two others. */
int joint_restore_load_groups(struct store_tx *tx, const struct arrival *arrivals, size_t n,
			      struct row_set *groups, struct sw_error *err)
{
	/* Data that exists comes first, or it would be united with the new data of its services. */
	for (int pass = 0; pass < 2; pass++)
		for (size_t i = 0; i < n; i++)
			if (has_written_data(tx, arrivals[i].name) == (pass == 0) &&
			    make_group(tx, &arrivals[i], err) != 0)
				return err->code;
	for (size_t i = 0; i < n; i++) {
		sw_automsg Pb__VolumeGroup *g =
			row_load(tx, copies_find_group(tx, arrivals[i].name)->id);

		project_backup_withdraw(tx, g);
		row_save(tx, g);
	}
	for (size_t i = 0; i < n; i++)
		row_set_add(groups, tx, copies_find_group(tx, arrivals[i].name)->id);
	if (groups->n > PROJECT_GROUPS_MAX)
		return sw_fail(err, SW_ETOOBIG,
			       "one command can bring back at most %d separate groups of volumes",
			       PROJECT_GROUPS_MAX);
	return 0;
}

void joint_restore_join(const struct row_set *groups)
{
	for (size_t i = 0; i < groups->n; i++) {
		Pb__GroupOperation *op = groups->items[i]->operation;

		SW_ASSERT(groups->items[i]->state != PB__GROUP_STATE__GROUP_STEADY);
		SW_ASSERT(op->n_joint_ids == 0 || op->id == groups->items[0]->operation->id);
		op->id = groups->items[0]->operation->id;
		free(op->joint_ids);
		op->joint_ids = sw_new_n(uint64_t, groups->n);
		for (op->n_joint_ids = 0; op->n_joint_ids < groups->n; op->n_joint_ids++)
			op->joint_ids[op->n_joint_ids] = groups->items[op->n_joint_ids]->id;
	}
}

int joint_restore_take_release(struct store_tx *tx, const char *project, uint64_t operation_id,
			       struct sw_error *err)
{
	const struct store *s = store_tx_get_store(tx);
	const Pb__VolumeGroup *stored =
		joint_restore_next_group(s, project, &(struct store_iter){0});

	if (stored == NULL || stored->operation->id != operation_id ||
	    !stored->operation->awaits_release)
		return sw_fail(err, SW_EPRECOND, "the data of %.100s no longer waits for a release",
			       project);
	sw_automsg Pb__VolumeGroup *g = row_load(tx, stored->id);
	struct group_view v = {tx, s, .g = g, .now_ms = store_tx_now(tx), .wake_at_ms = INT64_MAX};
	sw_auto(row_set) struct row_set parts = {.borrowed = g};
	sw_autofree char *obstacle = load_parts(&v, &parts);

	if (obstacle != NULL)
		return sw_fail(err, SW_EPRECOND, "%s", obstacle);
	if (g->operation->stopped_ms == 0 || !is_all_staged(&parts))
		return sw_fail(err, SW_EUNAVAIL, "the data of %.100s is not ready yet", project);
	for (size_t i = 0; i < parts.n; i++) {
		parts.items[i]->operation->awaits_release = false;
		parts.items[i]->operation->has_release = true;
	}
	/* Only this transaction can still see the release that has run until now. */
	const struct undo_log_change change = operation_describe_change(g);

	undo_log_need_entry(tx, &change);
	row_set_save(&parts, tx);
	row_save(tx, g);
	return 0;
}
