/*
 * The states of a move, a restore and a promotion:
 *
 *	move:       COPYING -> CLOSING ----> steady on the target, in the next epoch
 *	restore:    UNPACKING -> COPYING --> likewise
 *	promotion:  PROMOTING -------------> likewise; so is an adoption
 *
 * Any failure before that last step leads back to steady on the old primary.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/migrations.h"
#include "manager/sched/holders.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/reconcile.h"
#include "manager/volumes/standby/sync.h"
#include "proto/data/held_data.h"

enum { COPYING_MAX_MS = 48 * 3600 * 1000, CLOSING_MAX_MS = 30 * 60 * 1000 };

static const char *failure_of(const Pb__VolumeGroup *g)
{
	if (g->operation->undoes != 0)
		return "undo_failed";
	return group_is_restoring(g) ? "restore_failed" : "move_failed";
}

void operation_give_up(struct group_view *v, const char *reason)
{
	Pb__VolumeGroup *g = v->g;
	Pb__GroupMirror *m = group_find_mirror(g, g->operation->target_id);

	msg_set_str(&g->operation->error, reason);
	row_add_event(v->tx, g, failure_of(g), "%s", reason);
	if (g->state == PB__GROUP_STATE__GROUP_CLOSING)
		members_stop_tasks_on(v->tx, v->g, g->operation->target_id);
	if (m != NULL) /* the next attempt can build on what was copied */
		m->expires_ms = v->now_ms + MIRROR_LIFETIME_MS;
	row_set_state(g, PB__GROUP_STATE__GROUP_STEADY, v->now_ms);
	for (size_t i = 0; i < g->n_members; i++) {
		msg_set_str(&g->members[i]->restored_from, "");
		g->members[i]->restored_series = 0;
		g->members[i]->is_spared = false;
	}
	if (g->n_members > 0 && g->members[0]->origin == PB__ORIGIN__ORIGIN_NONE)
		copies_forget_group(v->tx, g->id);
}

/* Marks the mirrors that may hold writes which neither the new primary nor a kept copy will have. */
static void protect_other_branches(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;
	const Pb__GroupMirror *promoted = group_find_mirror(g, g->operation->target_id);
	bool brings_other_data = group_is_restoring(g) || g->operation->is_adoption;
	int64_t fork_ms = brings_other_data || promoted == NULL || g->newer != NULL
				  ? 1
				  : promoted->instant_ms + (promoted->instant_ms == 0);

	if (brings_other_data && row_primary_can_serve(v->store, g) && group_is_established(g))
		return;
	for (size_t i = 0; i < g->n_mirrors; i++) {
		Pb__GroupMirror *m = g->mirrors[i];

		if ((m->node_id != g->operation->target_id || brings_other_data) &&
		    (m->keep_after_ms == 0 || m->keep_after_ms > fork_ms))
			m->keep_after_ms = fork_ms;
	}
}

static void choose_adopted_data(struct group_view *v, Pb__GroupMember *m)
{
	const Pb__GroupOperation *op = v->g->operation;
	const Pb__HeldData *item = held_data_find(store_node(v->store, op->target_id), m->name);

	for (size_t i = 0; i < op->n_kept; i++) {
		const Pb__VolumeCopy *record = copies_find(v->tx, op->kept[i], op->target_id);

		bool is_its_own =
			sw_skip_prefix(op->kept[i], m->name) == member_kept_suffix(op->kept[i]);

		if (!is_its_own && !sw_streq(op->kept[i], m->restored_from))
			continue;
		m->origin = PB__ORIGIN__ORIGIN_KEPT;
		msg_set_str(&m->kept_name, op->kept[i]);
		if (record != NULL)
			store_tx_remove(v->tx, PB__KIND__KIND_VOLUME_COPY, record->id);
		return;
	}
	for (size_t i = 0; i < op->n_emptied; i++)
		if (sw_streq(op->emptied[i], m->name)) {
			m->origin = PB__ORIGIN__ORIGIN_KEPT;
			return;
		}
	m->origin = PB__ORIGIN__ORIGIN_FOUND;
	if (held_data_epoch(item) != 0)
		m->lineage = item->lineage;
}

/*
 * Other copies of the same lineage must give way, and must not look newer afterward. Unrelated data
 * under the name stays where it is: the operator has seen it, and chosen.
 */
static void displace_other_copies(struct group_view *v, Pb__GroupMember *m)
{
	for (const Pb__Node *n = NULL; (n = holders_next(v->sched, m->name, n)) != NULL;) {
		const Pb__HeldData *item = held_data_find(n, m->name);
		bool is_related = item->lineage == m->lineage;

		if (is_related && held_data_epoch(item) > m->epoch)
			m->epoch = held_data_epoch(item);
		if (n->id == v->g->operation->target_id || n->id == v->g->primary_id)
			continue;
		if (is_related)
			row_need_mirror(v->g, n->id)->was_primary = true;
		else if (group_find_mirror(v->g, n->id) == NULL ||
			 !group_find_mirror(v->g, n->id)->was_primary)
			claims_set_forgotten(v->tx, n->id, m->name, true);
	}
}

static void choose_origins(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;
	const Pb__GroupMirror *mirror = group_find_mirror(g, g->operation->target_id);

	for (size_t i = 0; i < g->operation->n_displaced_ids; i++) {
		members_stop_tasks_on(v->tx, v->g, g->operation->displaced_ids[i]);
		row_need_mirror(g, g->operation->displaced_ids[i])->was_primary = true;
	}
	for (size_t i = 0; i < g->n_members; i++) {
		Pb__GroupMember *m = g->members[i];

		msg_set_str(&m->kept_name, "");
		if (g->operation->is_adoption) {
			choose_adopted_data(v, m);
			displace_other_copies(v, m);
		} else if (g->operation->uses_disk) {
			m->origin = PB__ORIGIN__ORIGIN_DISK;
		} else if (group_is_restoring(g)) {
			m->origin = m->is_spared ? PB__ORIGIN__ORIGIN_FOUND
						 : PB__ORIGIN__ORIGIN_RESTORE;
		} else if (g->newer != NULL) {
			m->origin = PB__ORIGIN__ORIGIN_NEWEST;
		} else if (g->state == PB__GROUP_STATE__GROUP_PROMOTING &&
			   group_mirror_lacks(mirror, m->name)) {
			m->origin = PB__ORIGIN__ORIGIN_EMPTY;
		} else {
			m->origin = PB__ORIGIN__ORIGIN_MIRROR;
		}
	}
}

/* All members get the same epoch, so that what one command replaces is kept under one suffix. */
static uint64_t choose_next_epoch(const Pb__VolumeGroup *g)
{
	uint64_t latest = g->newer != NULL ? g->newer->epoch : 0;

	for (size_t i = 0; i < g->n_members; i++)
		latest = g->members[i]->epoch > latest ? g->members[i]->epoch : latest;
	return latest + 1;
}

static void begin_epoch(Pb__VolumeGroup *g)
{
	uint64_t epoch = choose_next_epoch(g);

	for (size_t i = 0; i < g->n_members; i++) {
		g->members[i]->epoch = epoch;
		g->members[i]->is_established = g->members[i]->is_new = false;
		msg_set_str(&g->members[i]->restored_from, "");
		g->members[i]->series = g->members[i]->restored_series ?: g->members[i]->series;
		g->members[i]->restored_series = 0;
		g->members[i]->is_spared = false;
	}
	msg_free((ProtobufCMessage *)take_ptr(&g->newer));
	msg_set_str(&g->problem, "");
	g->ahead_id = 0;
}

/* The data now has a backup, even if its group is new. The rest of the record is about runs. */
static void note_restored_backup(Pb__VolumeGroup *g)
{
	const Pb__GroupOperation *op = g->operation;
	Pb__GroupBackup *b = row_need_backup(g);

	if (op->snapshot_ms <= b->instant_ms)
		return;
	sw_autofree char *short_id = sw_strndup(op->snapshot, 8);

	b->instant_ms = op->snapshot_ms;
	msg_set_str(&b->snapshot, short_id);
	msg_set_str(&b->target, op->backup_target);
	for (size_t i = 0; i < g->n_members; i++)
		g->members[i]->joined_ms = g->members[i]->copy_ms = 0;
}

static const char *action_of(const Pb__VolumeGroup *g)
{
	if (g->state == PB__GROUP_STATE__GROUP_CLOSING)
		return "move";
	if (g->operation->undoes != 0)
		return "undo";
	if (group_is_restoring(g))
		return "restore";
	if (g->operation->is_takeover)
		return "takeover";
	return g->operation->is_adoption ? "adopt" : "promote";
}

struct undo_log_change operation_describe_change(const Pb__VolumeGroup *g)
{
	const Pb__GroupOperation *op = g->operation;
	struct undo_log_change change = {op->project, PB__DATA_CHANGE_KIND__CHANGE_PROMOTE,
					 op->id,      op->actor,
					 op->undoes,  op->copy_of};

	if (op->undoes != 0)
		change.kind = PB__DATA_CHANGE_KIND__CHANGE_UNDO;
	else if (group_is_restoring(g))
		change.kind = PB__DATA_CHANGE_KIND__CHANGE_RESTORE;
	else if (op->is_adoption)
		change.kind = PB__DATA_CHANGE_KIND__CHANGE_ADOPT;
	return change;
}

/* A move and a synchronous standby's takeover keep the very same files, and so make no entry. */
static void record_in_history(struct group_view *v)
{
	const Pb__VolumeGroup *g = v->g;
	const Pb__GroupOperation *op = g->operation;
	const struct undo_log_change change = operation_describe_change(g);

	if (g->state == PB__GROUP_STATE__GROUP_CLOSING || op->is_takeover)
		return;
	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__GroupMember *m = g->members[i];
		bool stays =
			m->origin == PB__ORIGIN__ORIGIN_FOUND && op->target_id == g->primary_id;

		if (!stays)
			project_record_replacement(v->tx, change, m, g->primary_id,
						   choose_next_epoch(g));
	}
}

void operation_switch_primary(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;
	Pb__GroupOperation *op = g->operation;
	bool is_move = g->state == PB__GROUP_STATE__GROUP_CLOSING;
	bool swaps_roles = op->uses_disk && (is_move || op->is_takeover);
	bool had_data = g->members[0]->origin != PB__ORIGIN__ORIGIN_NONE;
	Pb__GroupMirror *m = group_find_mirror(g, op->target_id);
	const Pb__Node *target = store_node(v->store, op->target_id);

	SW_ASSERT(g->state != PB__GROUP_STATE__GROUP_STEADY);
	SW_ASSERT(!op->awaits_release); /* or the present release would run on the other data */
	row_add_event(v->tx, g, action_of(g), "now on %s", row_node_name(v->store, op->target_id));
	if (!is_move) {
		op->stopped_ms = op->stopped_ms ?: v->now_ms;
		members_stop_tasks_on(v->tx, v->g, g->primary_id);
		if (!swaps_roles)
			protect_other_branches(v);
	}
	if (swaps_roles)
		sync_swap_roles(v->tx, g);
	else if (op->uses_disk)
		sync_disown_peer(v->tx, g);
	else
		sync_give_up(g, row_primary_can_serve(v->store, g) &&
					group_primary_report(g)->is_serving &&
					group_is_established(g));
	choose_origins(v);
	record_in_history(v);
	if (m != NULL && !op->uses_disk) {
		m->is_standby = m->was_primary = false;
		m->instant_ms = m->expires_ms = m->handed_over_ms = 0;
	}
	if (op->target_id != g->primary_id && had_data && !swaps_roles) {
		m = row_need_mirror(g, g->primary_id);
		m->was_primary = true;
		m->handed_over_ms = is_move ? op->stopped_ms : 0;
		m->expires_ms = is_move ? v->now_ms + MIRROR_LIFETIME_MS : 0;
		m->instant_ms = 0;
	}
	if (op->snapshot_ms != 0)
		note_restored_backup(g);
	begin_epoch(g);
	if (target != NULL && target->description != NULL && target->description->platform != NULL)
		msg_set_str(&g->arch, target->description->platform->arch);
	g->primary_id = op->target_id;
	copies_move_group(v->tx, g->id, g->id, g->primary_id);
	row_set_state(g, PB__GROUP_STATE__GROUP_STEADY, v->now_ms);
}

static bool is_step_done(const Pb__VolumeGroup *g)
{
	if (g->state == PB__GROUP_STATE__GROUP_PROMOTING && !g->operation->is_takeover)
		return true;
	if (!g->operation->uses_disk)
		return g->operation->step_is_done;
	if (!sync_standby_has_everything(g) || g->sync->standby_id != g->operation->target_id)
		return false;
	if (g->state == PB__GROUP_STATE__GROUP_COPYING)
		return g->operation->step_is_done;
	return sync_standby_is_sealed(g) &&
	       (g->operation->is_takeover || group_primary_report(g)->is_released);
}

/* Returns why the target can't go on from the disk, or "". */
static const char *find_disk_obstacle(const Pb__VolumeGroup *g)
{
	bool is_standby = group_sync(g)->standby_id == g->operation->target_id;

	if (g->sync == NULL)
		return "it no longer has a synchronous standby";
	if (g->operation->is_move && group_primary_report(g)->is_broken)
		return "its node can't use its half of the disk";
	if (g->state == PB__GROUP_STATE__GROUP_COPYING) {
		if (g->sync->state == PB__SYNC_STATE__SYNC_BOTH)
			return "";
		return is_standby && *group_primary_report(g)->error == 0
			       ? group_standby_report(g)->error
			       : group_primary_report(g)->error;
	}
	if (!is_standby || ((g->operation->is_move || g->operation->is_takeover) &&
			    !sync_standby_has_everything(g)))
		return "the standby fell behind";
	return "";
}

/* An undo waits for the services to stop, and somebody may delete its data by hand meanwhile. */
static const char *find_missing_kept(const struct group_view *v)
{
	const Pb__GroupOperation *op = v->g->operation;
	const Pb__Node *target = store_node(v->store, op->target_id);

	for (size_t i = 0; op->undoes != 0 && i < op->n_kept; i++)
		if (!held_data_has_files(held_data_find(target, op->kept[i])))
			return op->kept[i];
	return NULL;
}

char *operation_find_obstacle(struct group_view *v)
{
	const Pb__VolumeGroup *g = v->g;
	const Pb__GroupOperation *op = g->operation;
	bool is_closing = g->state == PB__GROUP_STATE__GROUP_CLOSING;
	uint64_t source_id = group_is_restoring(g) ? op->unpacker_id : g->primary_id;

	if (*op->error != 0)
		return sw_strdup(op->error);
	if (!row_node_is_ready(v->store, op->target_id))
		return sw_asprintf("%s went down", row_node_name(v->store, op->target_id));
	if (row_disk_has_failed(v->store, op->target_id))
		return sw_asprintf("the disk of %s has failed",
				   row_node_name(v->store, op->target_id));
	if (find_missing_kept(v) != NULL) {
		sw_autofree char *shown = member_display_name(find_missing_kept(v));

		return sw_asprintf("%s has been deleted", shown);
	}
	if (op->uses_disk && *find_disk_obstacle(g) != 0)
		return sw_strdup(find_disk_obstacle(g));
	/* The target has everything then, whatever has become of the source. */
	if (g->state == PB__GROUP_STATE__GROUP_PROMOTING || (is_closing && is_step_done(g)))
		return NULL;
	if (!row_node_is_ready(v->store, source_id))
		return sw_asprintf("%s went down", row_node_name(v->store, source_id));
	if (row_disk_has_failed(v->store, source_id))
		return sw_asprintf("the disk of %s has failed", row_node_name(v->store, source_id));
	if (!group_is_restoring(g) && !row_primary_can_serve(v->store, g))
		return sw_asprintf("%s can't provide the data: %s",
				   row_node_name(v->store, source_id),
				   *g->problem != 0 ? g->problem : "another node has newer data");
	if (group_view_has_reached(v, g->state_ms + (is_closing ? CLOSING_MAX_MS : COPYING_MAX_MS)))
		return sw_strdup(is_closing ? "stopping the tasks and copying the last changes "
					      "took more than 30 minutes"
					    : "copying took more than 48 hours");
	return NULL;
}

/* A task that is about to write to a new volume would leave it behind, unless it joins the group. */
static bool may_close(struct group_view *v)
{
	enum { RECHECK_MS = 500 };
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     (t = members_next_task(v->tx, v->g, v->g->primary_id, &it)) != NULL;)
		if (members_task_has_unrecorded_data(v->tx, t))
			return group_view_has_reached(v, v->now_ms + RECHECK_MS);
	return true;
}

static void begin_closing(struct group_view *v)
{
	const Pb__Node *target = store_node(v->store, v->g->operation->target_id);
	struct sw_error err;

	if (members_check_node(v->tx, v->sched, v->g, &v->gathering, target, &err) != 0) {
		operation_give_up(v, err.msg);
	} else if (may_close(v)) {
		v->g->operation->stopped_ms = v->now_ms;
		row_set_state(v->g, PB__GROUP_STATE__GROUP_CLOSING, v->now_ms);
		members_stop_tasks_on(v->tx, v->g, v->g->primary_id);
	}
}

/* Each task may fit on the target, and yet not all of them. */
static void finish_move(struct group_view *v)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = members_next_task(v->tx, v->g, 0, &it)) != NULL;) {
		const Pb__Service *s = store_service(v->store, t->service_id);

		if (s != NULL && s->spec->task->n_anchors == 0 && *t->message != 0 &&
		    t->created_ms >= v->g->state_ms && row_primary_can_serve(v->store, v->g) &&
		    !sched_can_move_to_node((void *)v->sched, s->id, t->revision_id,
					    v->g->operation->target_id, v->now_ms)) {
			sw_autofree char *reason = sw_asprintf(
				"%s has no room for all tasks of %s",
				row_node_name(v->store, v->g->operation->target_id), s->spec->name);

			operation_give_up(v, reason);
			return;
		}
	}
	operation_switch_primary(v);
}

/* Kept data and a project's backup come with a list. A joint operation does this for all its groups at once. */
static void follow_migrations(const struct group_view *v, struct undo_log_change change)
{
	const Pb__VolumeGroup *g = v->g;

	for (size_t i = 0; g->operation->migrated != NULL && i < g->n_members; i++) {
		if (g->operation->is_adoption && *g->members[i]->kept_name == 0)
			continue;
		msg_free(&project_describe_data(v->tx, g->members[i]->name, &change.project)->base);
		const Pb__Stack *stack = project_find_deployed(v->tx, change.project);

		if (stack == NULL)
			continue;
		migrations_follow_group(v->tx, stack, undo_log_need_entry(v->tx, &change),
					g->operation->migrated);
		return;
	}
}

static void switch_to_other_data(struct group_view *v)
{
	/* The kind of change is read from the group's state, which the switch resets. */
	const struct undo_log_change change = operation_describe_change(v->g);

	operation_switch_primary(v);
	follow_migrations(v, change);
}

void operation_reconcile(struct group_view *v)
{
	sw_autofree char *obstacle = operation_find_obstacle(v);
	Pb__VolumeGroup *g = v->g;

	if (obstacle != NULL)
		operation_give_up(v, obstacle);
	else if (!is_step_done(g))
		return;
	else if (g->state == PB__GROUP_STATE__GROUP_PROMOTING)
		switch_to_other_data(v);
	else if (g->state == PB__GROUP_STATE__GROUP_UNPACKING)
		row_set_state(g, PB__GROUP_STATE__GROUP_COPYING, v->now_ms);
	else if (g->state == PB__GROUP_STATE__GROUP_CLOSING)
		finish_move(v);
	else
		(group_is_restoring(g) ? switch_to_other_data : begin_closing)(v);
}
