#include "manager/volumes/requests.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/claims.h"
#include "manager/data/copies.h"
#include "manager/data/loose_data.h"
#include "manager/store/access.h"
#include "manager/volumes/backup/left_out.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/members.h"
#include "manager/volumes/standby/sync.h"
#include "proto/condition/texts.h"
#include "proto/node/node_fault.h"
#include "proto/service_state.h"
#include "proto/standby/sync_state.h"

enum { DISCARDED_MAX = 64, BACKUP_RETRY_MS = 10 * 60 * 1000 };

int volumes_load_group(struct store_tx *tx, const char *volume, Pb__VolumeGroup **ret,
		       struct sw_error *err)
{
	sw_autofree char *name = member_parse_name(volume);
	sw_auto(gathering) struct gathering x = {0};
	int rc = members_gather(tx, name, &x, err);

	if (rc == 0)
		*ret = row_load(tx, members_unite(tx, &x));
	return rc;
}

int volumes_check_is_steady(const struct store *s, const Pb__VolumeGroup *g, struct sw_error *err)
{
	sw_autofree char *name = member_display_name(g->members[0]->name);

	if (g->state == PB__GROUP_STATE__GROUP_STEADY)
		return 0;
	if (g->operation->undoes != 0)
		return sw_fail(
			err, SW_EPRECOND,
			"%s is part of the undo of d%llu: wait, or run \"swarmctl stack restore "
			"--cancel %s\"",
			name, (unsigned long long)g->operation->undoes, g->operation->project);
	if (group_is_restoring(g) && *g->operation->project != 0)
		return sw_fail(
			err, SW_EPRECOND,
			"%s is being restored with its project: wait, or run \"swarmctl stack "
			"restore --cancel %s\"",
			name, g->operation->project);
	return sw_fail(err, SW_EPRECOND,
		       "%s is being %s to %s: wait, or run \"swarmctl volume move --cancel %s\"",
		       name, group_is_restoring(g) ? "restored" : "moved",
		       row_node_name(s, g->operation->target_id), name);
}

int volumes_check_tasks_can_stop(const struct store_tx *tx, const Pb__VolumeGroup *g,
				 struct sw_error *err)
{
	const struct store *store = store_tx_get_store(tx);
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_node_task(store, g->primary_id, &it)) != NULL;) {
		const Pb__Service *s = store_service(store, t->service_id);
		const Pb__TaskSpec *spec = s != NULL ? s->spec->task : NULL;

		if (spec == NULL || t->desired > PB__TASK_STATE__TASK_RUNNING ||
		    (spec->standalone == NULL && !service_is_global(s)))
			continue;
		for (size_t i = 0; i < spec->container->n_mounts; i++)
			if (group_find_member(g, spec->container->mounts[i]->source) != NULL)
				return sw_fail(
					err, SW_EPRECOND,
					"the %s %s mounts %s, and can't go along: remove it first",
					spec->standalone != NULL ? "container" : "global service",
					spec->standalone != NULL ? spec->standalone->name
								 : s->spec->name,
					spec->container->mounts[i]->source);
	}
	return 0;
}

int volumes_check_kept_is_free(const struct store_tx *tx, const char *kept, uint64_t node_id,
			       struct sw_error *err)
{
	const Pb__VolumeCopy *record = copies_find(tx, kept, node_id);
	const Pb__VolumeGroup *g = copies_find_group(tx, kept);
	sw_autofree char *shown = member_display_name(kept);

	if (g != NULL && volumes_check_is_steady(store_tx_get_store(tx), g, err) != 0)
		return err->code;
	if (record == NULL)
		return 0;
	if (copy_firmest_hold(tx, record) != HOLD_NONE || (g != NULL && g->policy != NULL))
		return sw_fail(err, SW_EPRECOND, "%.200s is in use by %s: remove that first", shown,
			       record->last_user);
	return 0;
}

/* Kept data can be put back only where its tasks may run, and with what was kept beside it. */
static const Pb__Node *find_node_of_original(const struct store_tx *tx, const Pb__VolumeGroup *g)
{
	const char *name = g->n_members > 0 ? g->members[0]->name : "",
		   *suffix = member_kept_suffix(name);

	if (suffix == NULL)
		return NULL;
	sw_autofree char *original = sw_strndup(name, (size_t)(suffix - name));
	const Pb__VolumeCopy *c = copies_next(tx, original, &(struct copy_iter){0});

	if (c == NULL || c->node_id == g->primary_id)
		return NULL;
	return store_tx_get(tx, PB__KIND__KIND_NODE, c->node_id);
}

/* Sets *ret_id to the named node or, if `ref` is empty, to the best one but the primary. */
static int pick_node(const struct store_tx *tx, const struct sched *sched, const Pb__VolumeGroup *g,
		     const char *ref, uint64_t *ret_id, struct sw_error *err)
{
	sw_auto(gathering) struct gathering x = {0};
	const Pb__Node *n = NULL;
	int rc;

	members_gather_group(tx, g, &x);
	if (*ref == 0) {
		n = find_node_of_original(tx, g);
		if (n != NULL && members_check_node(tx, sched, g, &x, n, NULL) == 0)
			*ret_id = n->id;
		else
			*ret_id = members_choose_node(tx, sched, g, &x);
		return *ret_id != 0 ? 0 : members_explain_no_node(tx, sched, g, err);
	}
	if ((rc = row_find_node(store_tx_get_store(tx), ref, &n, err)) != 0)
		return rc;
	*ret_id = n->id;
	return members_check_node(tx, sched, g, &x, n, err);
}

void volumes_begin_operation(struct store_tx *tx, Pb__VolumeGroup *g, Pb__GroupState state,
			     uint64_t target_id, Pb__VolumeReply *reply)
{
	uint64_t id = row_new_token(tx, g->id ^ group_operation(g)->id);

	msg_free((ProtobufCMessage *)g->operation);
	g->operation = msg_new(&pb__group_operation__descriptor);
	g->operation->id = reply->operation_id = id;
	g->operation->target_id = target_id;
	g->operation->is_move = state == PB__GROUP_STATE__GROUP_COPYING;
	row_set_state(g, state, store_tx_now(tx));
}

/* ---- moves ---- */

static int check_all_data_moves(const struct store_tx *tx, const Pb__VolumeGroup *g,
				bool leave_other_data, struct sw_error *err)
{
	sw_auto(gathering) struct gathering x = {0};

	members_gather_group(tx, g, &x);
	for (size_t i = 0; i < x.n_copies; i++)
		if (x.copies[i]->group_id != g->id)
			return sw_fail(
				err, SW_EPRECOND,
				"it is used together with %s, which is busy: try again later",
				x.copies[i]->name);
	if (x.other_data == NULL || leave_other_data)
		return 0;
	sw_autofree char *other = member_display_name(x.other_data->name);

	return sw_fail(err, SW_EPRECOND,
		       "%s also writes to %.150s, which can't go along: %s. To move without it, "
		       "pass --leave-other-data",
		       x.other_data->last_user, other, members_why_not(tx, x.other_data));
}

static int check_tasks_can_leave(const struct store_tx *tx, const Pb__VolumeGroup *g,
				 struct sw_error *err)
{
	const struct store *s = store_tx_get_store(tx);
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = members_next_task(tx, g, g->primary_id, &it)) != NULL;) {
		const Pb__Service *old = store_service(s, t->service_id);
		const Pb__Service *new = store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id);
		/* A deploy that replaces the container has a risk for that, which a yes accepts. */
		bool is_replaced = old == NULL || new == NULL || new->removing ||
				   new->revision_id != old->revision_id;

		if (!is_replaced && loose_data_check_can_leave(s, t, err) != 0)
			return err->code;
	}
	return 0;
}

static int begin_move(struct store_tx *tx, Pb__VolumeGroup *g, uint64_t target_id,
		      Pb__VolumeReply *reply, struct sw_error *err)
{
	int rc = volumes_check_tasks_can_stop(tx, g, err);

	if (rc != 0)
		return rc;
	if (group_sync(g)->state == PB__SYNC_STATE__SYNC_IN_DOUBT)
		return sw_fail(err, SW_EPRECOND,
			       "its standby may have newer data (swarmctl status)");
	if (!group_sync(g)->is_made) /* perhaps for lack of room, which the move remedies */
		sync_give_up(g, /* has_whole_primary */ true);
	/* Any other mirror is written to directly from now on. */
	if (g->sync == NULL && !group_mirror_is_protected(g, target_id))
		row_need_mirror(g, target_id)->instant_ms = 0;
	volumes_begin_operation(tx, g, PB__GROUP_STATE__GROUP_COPYING, target_id, reply);
	g->operation->uses_disk = g->sync != NULL;
	row_save(tx, g);
	return 0;
}

static int check_primary_can_serve(const struct store *s, const Pb__VolumeGroup *g,
				   struct sw_error *err)
{
	if (row_primary_can_serve(s, g))
		return 0;
	if (row_disk_has_failed(s, g->primary_id))
		return sw_fail(err, SW_EPRECOND,
			       "the disk of its node, %s, has failed: repair that, or continue "
			       "with \"swarmctl volume promote\", \"restore\" or \"forget\"",
			       row_node_name(s, g->primary_id));
	return sw_fail(err, SW_EPRECOND, "its node, %s, %s%s", row_node_name(s, g->primary_id),
		       g->newer != NULL   ? "may not have its newest data (swarmctl status)"
		       : *g->problem != 0 ? "can't provide it: "
					  : "is down",
		       g->newer != NULL ? "" : g->problem);
}

static bool names_node(const struct store *s, const char *ref, uint64_t node_id)
{
	const Pb__Node *n = NULL;

	return *ref == 0 || (row_find_node(s, ref, &n, NULL) == 0 && n->id == node_id);
}

int volumes_move(struct store_tx *tx, const struct sched *sched, const Pb__VolumeMoveRequest *r,
		 Pb__VolumeReply *reply, struct sw_error *err)
{
	const struct store *s = store_tx_get_store(tx);
	sw_automsg Pb__VolumeGroup *g = NULL;
	uint64_t target_id = 0;
	int rc = volumes_load_group(tx, r->volume, &g, err);

	if (g == NULL)
		return rc;
	reply->group_id = g->id;
	if (r->cancel && g->state == PB__GROUP_STATE__GROUP_STEADY)
		return sw_fail(err, SW_EPRECOND, "%s is not being moved or restored", r->volume);
	if (r->cancel) {
		msg_set_str(&g->operation->error, "it was canceled");
		reply->operation_id = g->operation->id;
		row_save(tx, g);
		return 0;
	}
	if (group_target_id(g) != 0 && !group_is_restoring(g) &&
	    names_node(s, r->node, group_target_id(g))) {
		reply->operation_id = g->operation->id;
		return 0;
	}
	if ((rc = volumes_check_is_steady(s, g, err)) != 0 ||
	    (*r->node != 0 && names_node(s, r->node, g->primary_id)))
		return rc;
	rc = check_primary_can_serve(s, g, err)
		     ?: check_all_data_moves(tx, g, r->leave_other_data, err)
		     ?: check_tasks_can_leave(tx, g, err)
		     ?: pick_node(tx, sched, g, r->node, &target_id, err)
		     ?: begin_move(tx, g, target_id, reply, err);
	return rc != 0 ? sw_wrap(err, "can't move %s", r->volume) : 0;
}

/* ---- promotions ---- */

/* Describes the standby's half of the disk as if it were a mirror. */
static Pb__GroupMirror describe_half(const struct store_tx *tx, const Pb__VolumeGroup *g)
{
	Pb__GroupMirror half = PB__GROUP_MIRROR__INIT;

	half.node_id = group_sync(g)->standby_id;
	half.lacks = group_sync(g)->lacks;
	half.n_lacks = group_sync(g)->n_lacks;
	if (store_tx_get(tx, PB__KIND__KIND_NODE, half.node_id) != NULL &&
	    group_standby_report(g)->content >= PB__SYNC_CONTENT__CONTENT_PAST)
		half.instant_ms = g->sync->state == PB__SYNC_STATE__SYNC_BOTH
					  ? store_tx_now(tx)
					  : g->sync->both_until_ms;
	return half;
}

/* Returns the newest complete mirror, or `half`, on a node that can run the tasks, or NULL. */
static const Pb__GroupMirror *find_best_mirror(const struct store_tx *tx, const Pb__VolumeGroup *g,
					       const Pb__GroupMirror *half, struct sw_error *err)
{
	sw_auto(gathering) struct gathering x = {0};
	const Pb__GroupMirror *best = NULL;

	members_gather_group(tx, g, &x);
	sw_fail(err, SW_EPRECOND, "it has no complete standby (x-standby)");
	if (half->instant_ms != 0 &&
	    members_check_node(tx, NULL, g, &x,
			       store_tx_get(tx, PB__KIND__KIND_NODE, half->node_id), err) == 0)
		best = half;
	for (size_t i = 0; i < g->n_mirrors; i++) {
		const Pb__GroupMirror *m = g->mirrors[i];
		const Pb__Node *n = store_tx_get(tx, PB__KIND__KIND_NODE, m->node_id);

		if (n != NULL && !m->is_dropped &&
		    m->instant_ms > (best != NULL ? best->instant_ms : 0) &&
		    members_check_node(tx, NULL, g, &x, n, err) == 0)
			best = m;
	}
	/* That is the choice on offer. A later mirror may be a copy of the older data. */
	if (g->ahead_id != 0 && best != half) {
		const Pb__Node *n = store_tx_get(tx, PB__KIND__KIND_NODE, g->ahead_id);

		if (n == NULL || members_check_node(tx, NULL, g, &x, n, err) != 0)
			return NULL;
		return group_find_mirror(g, g->ahead_id);
	}
	return best;
}

static char *ask_about_newer_data(const struct store *s, const Pb__VolumeGroup *g)
{
	const Pb__Node *n = store_node(s, g->newer->node_id);
	const char *name = row_node_name(s, g->newer->node_id);
	bool is_mirror = held_data_of(n)->is_complete &&
			 held_data_epoch(held_data_find(n, g->members[0]->name)) < g->newer->epoch;

	return sw_asprintf(
		"%s has newer data than the managers remember. %sWhat %s has is kept as "
		"another volume.\nPromote %s?",
		name,
		is_mirror ? "But it is only a mirror: the node that had the latest writes is "
			    "out of reach. "
			  : "",
		row_node_name(s, g->primary_id), name);
}

static char *ask_about_promotion(const struct store_tx *tx, const Pb__VolumeGroup *g,
				 const Pb__GroupMirror *m)
{
	const struct store *s = store_tx_get_store(tx);
	const char *primary = row_node_name(s, g->primary_id), *name = row_node_name(s, m->node_id);
	struct sw_buf b = SW_BUF_INIT(65536);
	char instant[32];

	sw_time_rfc3339(m->instant_ms, instant);
	if (g->ahead_id != 0 || group_primary_checks(g)->went_back)
		sw_buf_addf(&b, "The disk of %s has gone back in time. ", primary);
	else if (row_disk_has_failed(s, g->primary_id))
		sw_buf_addf(&b, "The disk of %s has failed. ", primary);
	else if (*g->problem != 0 || group_primary_report(g)->is_broken)
		sw_buf_addf(&b, "%s has lost the data. ", primary);
	else if (row_node_is_ready(s, g->primary_id))
		sw_buf_addf(&b, "%s is up, but is not asked for its last changes. ", primary);
	else
		sw_buf_addf(&b, "%s is out of reach, and may still be running its tasks. ",
			    primary);
	if (m != group_find_mirror(g, m->node_id) && g->sync->state != PB__SYNC_STATE__SYNC_ALONE)
		sw_buf_addf(&b, "%s was its standby, but may lack the last writes.\n", name);
	else
		sw_buf_addf(&b, "The copy on %s lacks all writes after %.10s %.8s UTC, %s ago.\n",
			    name, instant, instant + 11,
			    age_text(store_tx_now(tx) - m->instant_ms).text);
	for (size_t i = 0; i < g->n_members; i++) {
		sw_autofree char *member = member_display_name(g->members[i]->name);

		if (group_mirror_lacks(m, g->members[i]->name))
			sw_buf_addf(&b, "%s was added after that, and may start empty.\n", member);
	}
	sw_buf_addf(&b, "If %s still has the data, it is kept there as another volume. Promote %s?",
		    primary, name);
	return sw_buf_take(&b);
}

/* Managers that have gone back to older state have heard from the primary, but not from all others. */
static void end_doubt(struct store_tx *tx, Pb__VolumeGroup *g, const Pb__VolumePromoteRequest *r,
		      Pb__VolumeReply *reply)
{
	const struct store *s = store_tx_get_store(tx);

	reply->node_id = g->primary_id;
	if (r->confirmed_node_id != g->primary_id) {
		reply->question = sw_asprintf(
			"%s is out of reach, and may have become the primary in a failover that "
			"the managers have forgotten. If it returns, its data is kept.\n"
			"Continue with the data on %s?",
			g->sync->standby == NULL && !g->sync->primary->is_stranger
				? row_node_name(s, g->sync->standby_id)
				: "Another node",
			row_node_name(s, g->primary_id));
		return;
	}
	if (g->sync->primary->is_stranger)
		sync_give_up(g, /* has_whole_primary */ false);
	else
		sync_disown_peer(tx, g);
	row_save(tx, g);
}

int volumes_promote(struct store_tx *tx, const struct sched *sched,
		    const Pb__VolumePromoteRequest *r, Pb__VolumeReply *reply, struct sw_error *err)
{
	const struct store *s = store_tx_get_store(tx);
	sw_automsg Pb__VolumeGroup *g = NULL;
	const Pb__GroupMirror *m = NULL;
	Pb__GroupMirror half;
	int rc = volumes_load_group(tx, r->volume, &g, err);

	if (g == NULL || (rc = volumes_check_is_steady(s, g, err)) != 0)
		return rc;
	reply->group_id = g->id;
	if (group_sync(g)->state == PB__SYNC_STATE__SYNC_IN_DOUBT && g->sync->primary != NULL &&
	    row_primary_can_serve(s, g)) {
		end_doubt(tx, g, r, reply);
		return 0;
	}
	half = describe_half(tx, g);
	if (g->newer == NULL && (m = find_best_mirror(tx, g, &half, err)) == NULL)
		return sw_wrap(err, "can't promote %s", r->volume);
	if (m != NULL && row_primary_can_serve(s, g) && !group_primary_report(g)->is_broken &&
	    !r->force) {
		const Pb__GroupMirror *standby = group_find_standby(g);
		Pb__VolumeMoveRequest move = PB__VOLUME_MOVE_REQUEST__INIT;
		struct sw_id_text id = sw_id_format(half.node_id ?: (standby ?: m)->node_id);

		move.volume = r->volume;
		move.node = id.text;
		return volumes_move(tx, sched, &move, reply, err);
	}
	reply->node_id = m != NULL ? m->node_id : g->newer->node_id;
	if (r->confirmed_node_id != reply->node_id) {
		sw_autofree char *left_out = left_out_of_group(tx, g);

		reply->question =
			m != NULL ? ask_about_promotion(tx, g, m) : ask_about_newer_data(s, g);
		if (left_out != NULL)
			msg_add(&reply->warnings, &reply->n_warnings,
				sw_asprintf("the tasks will start without %s", left_out));
		return 0;
	}
	volumes_begin_operation(tx, g, PB__GROUP_STATE__GROUP_PROMOTING, reply->node_id, reply);
	g->operation->uses_disk = m == &half;
	row_save(tx, g);
	return 0;
}

/* ---- backups ---- */

int volumes_find_target(const struct store_tx *tx, const char *volume, const char *name,
			const Pb__BackupTarget **ret, struct sw_error *err)
{
	const struct store *s = store_tx_get_store(tx);
	sw_autofree char *member = member_parse_name(volume);
	const Pb__VolumeGroup *g = copies_find_group(tx, member);
	size_t n_targets = store_count(s, PB__KIND__KIND_BACKUP_TARGET);

	if (*name == 0 && g != NULL)
		name = group_policy(g)->backup != NULL ? g->policy->backup->target
						       : group_backup(g)->target;
	if (*name != 0)
		*ret = (const Pb__BackupTarget *)store_find_by_name(s, PB__KIND__KIND_BACKUP_TARGET,
								    name);
	else
		*ret = n_targets == 1 ? (const Pb__BackupTarget *)store_next_after(
						s, PB__KIND__KIND_BACKUP_TARGET, 0)
				      : NULL;
	if (*ret != NULL)
		return 0;
	if (*name == 0 && n_targets > 1)
		sw_fail(err, SW_EINVAL,
			"there are several backup targets: name one with --from, or with --to for "
			"a new backup");
	else
		sw_fail(err, SW_ENOTFOUND,
			"there is no backup target%s%.100s (swarmctl backup-target create NAME "
			"REPOSITORY --password-file FILE)",
			*name != 0 ? " " : "", name);
	return SW_ENOTFOUND;
}

static bool is_manager(const Pb__Node *n)
{
	return n != NULL && n->description != NULL && n->spec->role == PB__NODE_ROLE__MANAGER &&
	       access_effective_role(n) == PB__NODE_ROLE__MANAGER;
}

/* Another manager stands in, unless the repository is a directory on a manager that is only down. */
int volumes_find_runner(const struct store *s, const Pb__BackupTargetSpec *target,
			const Pb__Node **ret, struct sw_error *err)
{
	const Pb__Node *n = store_node(s, target->node_id);
	bool is_bound = is_manager(n) && *target->repository == '/';
	struct store_iter it = {0};

	while (!is_bound && !(is_manager(n) && node_can_store(n)))
		if ((n = (const Pb__Node *)store_next(s, PB__KIND__KIND_NODE, &it)) == NULL)
			break;
	*ret = n;
	if (node_can_store(n))
		return 0;
	sw_fail(err, SW_EPRECOND, "%s, which runs restic for the target %s, %s",
		row_node_name(s, target->node_id), target->name,
		row_disk_has_failed(s, target->node_id) ? "has a failed disk" : "is down");
	return SW_EPRECOND;
}

static void drop_retentions(Pb__GroupBackup *b)
{
	while (b->n_retentions > 0)
		msg_free(&b->retentions[--b->n_retentions]->base);
}

void volumes_end_backup(struct store_tx *tx, Pb__VolumeGroup *g, const char *error)
{
	Pb__GroupBackup *b = g->backup;
	int64_t retry_ms = store_tx_now(tx) + BACKUP_RETRY_MS;

	b->is_running = false;
	b->ended_ms = store_tx_now(tx);
	msg_set_str(&b->awaits, "");
	while (b->n_items > 0)
		msg_free(&b->items[--b->n_items]->base);
	drop_retentions(b);
	msg_set_str(&b->error, error);
	if (*error == 0) {
		b->due_ms = b->next_ms;
		row_add_event(tx, g, "backup", "snapshot %.8s is in %s%s", b->snapshot, b->target,
			      b->n_failed_commands > 0 ? ", but is incomplete" : "");
		return;
	}
	/* Each such attempt freezes the tasks for nothing, so the delay doubles. */
	if (backup_error_is_of_pause(error) && b->due_ms != 0 &&
	    store_tx_now(tx) - b->due_ms > BACKUP_RETRY_MS)
		retry_ms = 2 * store_tx_now(tx) - b->due_ms;
	if (b->is_scheduled && retry_ms < b->next_ms)
		b->next_ms = retry_ms;
	row_add_event(tx, g, "backup_failed", "%s", error);
}

/* The snapshot is to say whose data it has, and where that was mounted. */
static void describe_for_snapshot(const struct store_tx *tx, Pb__VolumeGroup *g)
{
	Pb__GroupBackup *b = g->backup;

	b->started_ms = store_tx_now(tx);
	msg_free((ProtobufCMessage *)take_ptr(&b->joint));
	msg_set_str(&b->project, "");
	while (b->n_items > 0)
		msg_free(&b->items[--b->n_items]->base);
	for (size_t i = 0; i < g->n_members; i++) {
		const char *stack;

		msg_add(&b->items, &b->n_items,
			project_describe_data(tx, g->members[i]->name, &stack));
		if (*b->project == 0)
			msg_set_str(&b->project, stack);
	}
}

/* The command that began the last run may not have seen its end yet. */
static void keep_result(Pb__VolumeGroup *g)
{
	enum { RESULTS_MAX = 3 };
	Pb__GroupBackup *b = g->backup;
	Pb__BackupResult result;

	if (b->run == 0 || b->is_scheduled || !group_find_backup_result(g, b->run, &result))
		return;
	if (b->n_results == RESULTS_MAX) {
		msg_free(&b->results[0]->base);
		memmove(b->results, b->results + 1, --b->n_results * sizeof(Pb__BackupResult *));
	}
	msg_add(&b->results, &b->n_results, msg_clone(&result.base));
}

void volumes_start_backup(struct store_tx *tx, Pb__VolumeGroup *g, const char *target_name,
			  bool is_scheduled)
{
	const struct store *s = store_tx_get_store(tx);
	Pb__GroupBackup *b = row_need_backup(g);
	const Pb__BackupTarget *target = NULL;
	const Pb__Node *runner = NULL;
	struct sw_error err;

	keep_result(g);
	b->run = row_new_token(tx, b->run ^ g->id);
	b->is_scheduled = is_scheduled;
	b->is_extra = b->is_retry = false;
	msg_set_str(&b->awaits, "");
	b->is_running = true;
	drop_retentions(b);
	msg_set_str(&b->target, target_name);
	describe_for_snapshot(tx, g);
	if (volumes_find_target(tx, "", b->target, &target, &err) != 0 ||
	    volumes_find_runner(s, target->spec, &runner, &err) != 0 ||
	    check_primary_can_serve(s, g, &err) != 0) {
		volumes_end_backup(tx, g, err.msg);
		return;
	}
	b->node_id = runner->id;
	row_need_mirror(g, runner->id)->is_backup = true;
}

int volumes_back_up(struct store_tx *tx, const Pb__VolumeBackupRequest *r, Pb__VolumeReply *reply,
		    struct sw_error *err)
{
	sw_automsg Pb__VolumeGroup *g = NULL;
	const Pb__BackupTarget *target = NULL;
	sw_autofree char *left_out = NULL;
	int rc = volumes_find_target(tx, r->volume, r->target, &target, err)
			 ?: volumes_load_group(tx, r->volume, &g, err);

	if (g == NULL || (rc = volumes_check_is_steady(store_tx_get_store(tx), g, err)) != 0)
		return rc;
	if (group_backup(g)->is_running)
		return sw_fail(err, SW_EPRECOND, "%s is being backed up: try again afterward",
			       r->volume);
	volumes_start_backup(tx, g, target->spec->name, /* is_scheduled */ false);
	row_save(tx, g);
	reply->group_id = g->id;
	reply->operation_id = g->backup->run;
	if ((left_out = left_out_of_group(tx, g)) != NULL)
		msg_add(&reply->warnings, &reply->n_warnings,
			sw_asprintf("the backup leaves out %s: " LEFT_OUT_ADVICE, left_out));
	return 0;
}

/* ---- restores ---- */

int volumes_choose_restore_node(const struct store_tx *tx, const Pb__VolumeGroup *g,
				const char *ref, uint64_t *ret_id, struct sw_error *err)
{
	if (*ref == 0 &&
	    pick_node(tx, NULL, g, sw_id_format(g->primary_id).text, ret_id, NULL) == 0)
		return 0;
	return pick_node(tx, NULL, g, ref, ret_id, err);
}

static int check_is_not_being_put_back(const struct store_tx *tx, const char *name,
				       struct sw_error *err)
{
	sw_autofree char *original = member_name_before_keeping(name);
	const Pb__VolumeGroup *g = copies_find_group(tx, original);

	for (size_t i = 0; g != NULL && i < group_operation(g)->n_kept; i++)
		if (sw_streq(g->operation->kept[i], name))
			return volumes_check_is_steady(store_tx_get_store(tx), g, err);
	return 0;
}

int volumes_discard(struct store_tx *tx, const char *name, struct sw_error *err)
{
	if (check_is_not_being_put_back(tx, name, err) != 0)
		return err->code;
	const Pb__VolumeGroup *stored = copies_find_group(tx, name);
	sw_automsg Pb__VolumeGroup *g = stored != NULL ? row_load(tx, stored->id) : NULL;
	sw_auto(gathering) struct gathering x = {0};
	const Pb__GroupMember *member;
	int rc = g != NULL ? volumes_check_is_steady(store_tx_get_store(tx), g, err) : 0;

	if (g == NULL || rc != 0)
		return rc;
	if (g->n_discarded < DISCARDED_MAX)
		msg_add_str(&g->discarded, &g->n_discarded, name);
	/* The policy outlasts `down` for the next `up`, but not the removal of the data. */
	members_gather_group(tx, g, &x);
	member = group_find_member(g, name);
	if (!x.is_mounted && (member == NULL || sw_streq(member->name, name))) {
		msg_free((ProtobufCMessage *)take_ptr(&g->policy));
		if (g->backup != NULL)
			g->backup->next_ms = g->backup->due_ms = 0;
	}
	row_save(tx, g);
	return 0;
}
