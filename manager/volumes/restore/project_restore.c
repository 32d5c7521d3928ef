/*
 * Begins a project's restore. It names the pieces (restore_plan.c), gives each a group, and aims each
 * member at its snapshot and its series. joint_restore.c then takes all groups to the switch together.
 * A volume's restore takes the same steps for one group, which is joined to none and names no project.
 * So it locks nothing, and stops only the tasks that use the data (operation.c).
 *
 * Nothing is begun if a group is busy, has no node that could take it, or was backed up apart. Data that
 * stays, starts empty or is another project's too raises a doubt, which the request must have accepted.
 */
#include "manager/volumes/restore/project_restore.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/volumes/backup/left_out.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/restore/joint_restore.h"
#include "manager/volumes/restore/restore_plan.h"
#include "manager/volumes/restore/restore_scope.h"
#include "proto/backup/backup_snapshot.h"

struct restore {
	struct store_tx *tx;
	const Pb__StackRestoreRequest *request;
	Pb__StackRestoreReply *reply;
	struct restore_plan plan;
	struct row_set groups;
};

static void restore_fini(struct restore *x)
{
	restore_plan_fini(&x->plan);
	row_set_fini(&x->groups);
}

/* Whoever agrees to affect some projects has not agreed to more, so `others` goes into the key. */
static void add_doubt(const struct restore *x, const char *code, const char *data,
		      const char *others, char *owned_sentence)
{
	Pb__RestoreDoubt *doubt = msg_new(&pb__restore_doubt__descriptor);
	sw_autofree char *subject = sw_asprintf("%s\n%s\n%s", code, data, others);

	msg_set_str(&doubt->code, code);
	msg_set_str(&doubt->data, data);
	doubt->key = sw_hash_str(subject);
	msg_add(&x->reply->coded_doubts, &x->reply->n_coded_doubts, doubt);
	msg_add(&x->reply->doubts, &x->reply->n_doubts, owned_sentence);
}

static char *display_name_of(const struct store_tx *tx, const char *name)
{
	sw_automsg Pb__BackupItem *item = project_describe_data(tx, name, NULL);

	return backup_item_display_name(item);
}

static int find_runner(const struct store_tx *tx, const Pb__BackupSnapshot *s, const Pb__Node **ret,
		       struct sw_error *err)
{
	const Pb__BackupTarget *target = NULL;

	return volumes_find_target(tx, "", s->target, &target, err)
		       ?: volumes_find_runner(store_tx_get_store(tx), target->spec, ret, err);
}

/* ---- a restore that is under way ---- */

static bool is_requested(const Pb__StackRestoreRequest *r, const char *snapshot)
{
	for (size_t i = 0; i < r->n_sources; i++)
		if (r->sources[i]->snapshot != NULL &&
		    sw_streq(r->sources[i]->snapshot->id, snapshot))
			return true;
	return false;
}

/* The command may have been interrupted, and then its repetition follows what it had begun. */
static int follow_earlier(struct restore *x, const char *stack, struct sw_error *err)
{
	const struct store *s = store_tx_get_store(x->tx);
	struct store_iter it = {0};

	for (const Pb__VolumeGroup *g; (g = joint_restore_next_group(s, stack, &it)) != NULL;) {
		if (x->request->n_sources > 0 && g->operation->undoes != 0)
			return volumes_check_is_steady(s, g, err);
		if (x->request->n_sources > 0 && !is_requested(x->request, g->operation->snapshot))
			return sw_fail(err, SW_EPRECOND,
				       "%s is being restored from snapshot %.8s: wait, or run "
				       "\"swarmctl stack restore --cancel %s\"",
				       stack, g->operation->snapshot, stack);
		x->reply->group_id = g->operation->joint_ids[0];
		x->reply->operation_id = g->operation->id;
		x->reply->was_under_way = true;
	}
	return 0;
}

static int cancel(struct restore *x, const char *stack, struct sw_error *err)
{
	sw_automsg Pb__VolumeGroup *g = row_load(x->tx, x->reply->group_id);

	if (g == NULL)
		return sw_fail(err, SW_EPRECOND, "%.100s is not being restored", stack);
	if (joint_restore_must_switch(g))
		return sw_fail(err, SW_EPRECOND,
			       "it is too late to cancel, because the release is deployed already. "
			       "Afterward, \"swarmctl stack history %.100s\" shows what to undo",
			       stack);
	msg_set_str(&g->operation->error, "it was canceled");
	row_save(x->tx, g);
	return 0;
}

/* ---- the groups ---- */

/* A volume that was removed by mistake belongs where the rest of its group still is. */
static uint64_t find_former_home(const struct store *s, const char *name)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)o;

		for (size_t i = 0; g->n_members > 0 && i < g->n_discarded; i++)
			if (sw_streq(g->discarded[i], name))
				return g->primary_id;
	}
	return 0;
}

/* The services that will mount new data may have constraints, which its former node has met. */
static uint64_t choose_home(const struct restore *x, const struct restore_piece *piece,
			    uint64_t runner_id)
{
	const struct store *s = store_tx_get_store(x->tx);
	const Pb__VolumeCopy *sent = copies_next(x->tx, piece->name, &(struct copy_iter){0});
	uint64_t id = sent != NULL ? sent->node_id : find_former_home(s, piece->name);
	const Pb__Node *former = NULL;

	if (id == 0 && *piece->item->node != 0 &&
	    row_find_node(s, piece->item->node, &former, NULL) == 0 &&
	    row_node_is_ready(s, former->id))
		return former->id;
	return id ?: runner_id;
}

static int load_groups(struct restore *x, struct sw_error *err)
{
	sw_autofree struct arrival *arrivals = sw_new_n(struct arrival, x->plan.n_pieces);

	for (size_t i = 0; i < x->plan.n_pieces; i++) {
		const struct restore_piece *piece = &x->plan.pieces[i];
		const Pb__Node *runner = NULL;
		int rc = find_runner(x->tx, piece->snapshot, &runner, err);

		if (rc != 0)
			return rc;
		arrivals[i] = (struct arrival){piece->name, choose_home(x, piece, runner->id)};
	}
	return joint_restore_load_groups(x->tx, arrivals, x->plan.n_pieces, &x->groups, err);
}

/* ---- what else changes ---- */

static int check_owners(const struct restore *x, const Pb__GroupMember *m, struct sw_error *err)
{
	sw_autofree char *others = restore_scope_name_others(x->tx, m->name, x->plan.stack);
	sw_autofree char *name = display_name_of(x->tx, m->name);

	if (others == NULL)
		return 0;
	if (*x->request->new_name != 0)
		return sw_fail(err, SW_EPRECOND,
			       "the restore would replace %.200s, and so affect %.200s: give %s "
			       "volumes of its own in its file, and deploy it again",
			       name, others, x->plan.stack);
	add_doubt(x, "affects-others", m->name, others,
		  restore_scope_doubt(x->tx, m->name, x->plan.stack, "restore"));
	return 0;
}

static void doubt_data_that_stays(const struct restore *x, const char *data)
{
	sw_autofree char *name = display_name_of(x->tx, data);

	add_doubt(x, "stays", data, "",
		  sw_asprintf("the backup lacks %s, which stays as it is now", name));
}

static void doubt_other_groups(const struct restore *x, char *const *names)
{
	for (size_t i = 0; names != NULL && names[i] != NULL; i++) {
		const Pb__VolumeGroup *g = copies_find_group(x->tx, names[i]);

		if (g == NULL || row_set_find(&x->groups, g->id) == NULL)
			doubt_data_that_stays(x, names[i]);
	}
}

static bool is_accepted(const Pb__StackRestoreRequest *request, uint64_t key)
{
	for (size_t i = 0; i < request->n_accepted_keys; i++)
		if (request->accepted_keys[i] == key)
			return true;
	return false;
}

static int check_doubts_are_accepted(const Pb__StackRestoreRequest *request,
				     const Pb__StackRestoreReply *reply, struct sw_error *err)
{
	for (size_t i = 0; i < reply->n_doubts; i++)
		if (!is_accepted(request, reply->coded_doubts[i]->key))
			return sw_fail(err, SW_EPRECOND, "nothing was restored, because %.400s",
				       reply->doubts[i]);
	return 0;
}

/* ---- beginning ---- */

static void describe_piece(const struct restore *x, const struct restore_piece *piece,
			   const Pb__VolumeGroup *g, const Pb__GroupMember *m)
{
	Pb__RestoredData *data = msg_new(&pb__restored_data__descriptor);
	const Pb__BackupItem *original = snapshot_find_item(piece->snapshot, piece->item->name);
	Pb__BackupItem saved = *(original ?: piece->item);

	saved.name = (char *)backup_item_saved_name(&saved);
	data->from = backup_item_display_name(&saved);
	data->to = restore_piece_display_name(piece);
	msg_set_str(&data->node, row_node_name(store_tx_get_store(x->tx), g->operation->target_id));
	data->replaces = m->origin != PB__ORIGIN__ORIGIN_NONE;
	msg_set_str(&data->member, piece->item->name);
	/* With its release, the data gets the image that wrote it. */
	if (!x->request->brings_release)
		data->image = project_find_image_for(
			x->tx, project_find_deployed(x->tx, x->plan.stack), m->name, piece->item);
	msg_add(&x->reply->data, &x->reply->n_data, data);
}

/* Returns the snapshot that the group's members come from. */
static int find_snapshot(const struct restore *x, const Pb__VolumeGroup *g,
			 const Pb__BackupSnapshot **ret, struct sw_error *err)
{
	sw_autofree char *name = group_display_name(g);
	const Pb__BackupSnapshot *of_unwritten = NULL;

	for (size_t i = 0; i < g->n_members; i++) {
		const struct restore_piece *piece =
			restore_plan_find(&x->plan, g->members[i]->name);

		if (piece == NULL || piece->is_as_sent) {
			of_unwritten = piece != NULL ? piece->snapshot : of_unwritten;
			continue;
		}
		if (*ret != NULL && piece->snapshot != *ret)
			return sw_fail(err, SW_EPRECOND,
				       "%.200s are used together now, but were backed up apart: "
				       "restore each with \"swarmctl volume restore --as\"",
				       name);
		*ret = piece->snapshot;
	}
	*ret = *ret ?: of_unwritten;
	if (*ret == NULL)
		return sw_fail(err, SW_EPRECOND,
			       "the backup has only a folder inside %.200s: restore that with "
			       "\"swarmctl volume restore --as\"",
			       name);
	return 0;
}

static void start_empty(const struct restore *x, Pb__GroupMember *m)
{
	sw_autofree char *name = display_name_of(x->tx, m->name);

	add_doubt(x, "starts-empty", m->name, "",
		  sw_asprintf("the backup lacks %s, which will be empty; its present data is kept",
			      name));
	msg_add_str(&x->reply->emptied, &x->reply->n_emptied, m->name);
}

static void aim_unsaved_member(const struct restore *x, Pb__VolumeGroup *g, Pb__GroupMember *m,
			       const struct restore_piece *piece)
{
	bool returns_to_sent_files = piece != NULL && *m->name == '/';

	m->is_spared = piece == NULL && restore_scope_can_spare(store_tx_get_store(x->tx), g,
								g->operation->target_id);
	if (m->is_spared) {
		doubt_data_that_stays(x, m->name);
		return;
	}
	if (!returns_to_sent_files)
		start_empty(x, m);
	row_aim_member(x->tx, g, m, /* source */ NULL, /* series */ 0);
}

/* Returns whether the member gets back what the snapshot has under its own name. */
static bool aim_member(const struct restore *x, Pb__VolumeGroup *g, Pb__GroupMember *m)
{
	const struct restore_piece *piece = restore_plan_find(&x->plan, m->name);

	if (piece == NULL || piece->is_as_sent) {
		aim_unsaved_member(x, g, m, piece);
		return false;
	}
	row_aim_member(x->tx, g, m, backup_item_saved_name(piece->item), piece->item->series);
	if (piece->awaits_service && m->awaited_by == NULL)
		m->awaited_by = msg_clone_of(Pb__BackupItem, piece->item);
	describe_piece(x, piece, g, m);
	return sw_streq(m->name, backup_item_saved_name(piece->item));
}

/* `node` is the one that the operator has named, or "". */
static int begin_group(const struct restore *x, Pb__VolumeGroup *g, const char *node,
		       struct sw_error *err)
{
	const Pb__BackupSnapshot *snapshot = NULL;
	const Pb__Node *runner = NULL;
	Pb__VolumeReply begun = PB__VOLUME_REPLY__INIT;
	sw_autofree char *name = group_display_name(g);
	uint64_t target_id = 0;
	bool keeps_names = true;
	int rc = volumes_check_is_steady(store_tx_get_store(x->tx), g, err)
			 ?: volumes_check_tasks_can_stop(x->tx, g, err)
			 ?: find_snapshot(x, g, &snapshot, err);

	for (size_t i = 0; rc == 0 && i < g->n_members; i++)
		rc = check_owners(x, g->members[i], err);
	if (rc != 0)
		return rc;
	SW_ASSERT(snapshot != NULL);
	if ((rc = find_runner(x->tx, snapshot, &runner, err)) != 0)
		return rc;
	if (g->members[0]->origin == PB__ORIGIN__ORIGIN_NONE)
		msg_set_str(&g->arch, "");
	if (volumes_choose_restore_node(x->tx, g, node, &target_id, err) != 0)
		return sw_wrap(err, "can't restore %.200s", name);
	volumes_begin_operation(x->tx, g, PB__GROUP_STATE__GROUP_UNPACKING, target_id, &begun);
	g->operation->unpacker_id = runner->id;
	msg_set_str(&g->operation->backup_target, snapshot->target);
	msg_set_str(&g->operation->snapshot, snapshot->id);
	for (size_t i = 0; i < g->n_members; i++) {
		keeps_names &= aim_member(x, g, g->members[i]);
		SW_ASSERT(g->members[i]->is_spared || g->members[i]->restored_series != 0);
	}
	g->operation->snapshot_ms = keeps_names ? snapshot->time_ms : 0;
	return 0;
}

static void join_groups(const struct restore *x)
{
	const Pb__BackupSnapshot *s = x->request->sources[0]->snapshot;

	for (size_t i = 0; i < x->groups.n; i++) {
		Pb__GroupOperation *op = x->groups.items[i]->operation;

		msg_set_str(&op->project, x->plan.stack);
		if (!sw_streq(x->plan.stack, x->request->stack))
			msg_set_str(&op->copy_of, x->request->stack);
		joint_restore_bring_migrations(op, s->point != NULL ? s->point->migrated : NULL);
		if (x->request->brings_release && x->reply->is_deployed)
			joint_restore_await_release(op, /* generation */ 0,
						    s->point != NULL ? s->point->release : "",
						    s->target);
	}
	joint_restore_join(&x->groups);
	x->reply->group_id = x->groups.items[0]->id;
	x->reply->operation_id = x->groups.items[0]->operation->id;
	row_set_save(&x->groups, x->tx);
}

int project_restore_begin(struct store_tx *tx, const Pb__StackRestoreRequest *r,
			  Pb__StackRestoreReply *reply, struct sw_error *err)
{
	sw_auto(restore) struct restore x = {tx, r, reply};
	const char *stack = *r->new_name != 0 ? r->new_name : r->stack;
	int rc = follow_earlier(&x, stack, err);

	reply->is_deployed = project_find_deployed(tx, stack) != NULL;
	if (rc == 0 && r->cancel)
		return cancel(&x, stack, err);
	if (rc != 0 || reply->was_under_way)
		return rc;
	/* Data that the backup lacks is none of its release's either. */
	bool keeps_services = reply->is_deployed && !r->brings_release;
	sw_autostrv char **present = keeps_services ? project_list_data(tx, stack) : NULL;

	rc = restore_plan_make(tx, r, &x.plan, reply, err) ?: load_groups(&x, err);
	for (size_t i = 0; rc == 0 && i < x.groups.n; i++)
		rc = begin_group(&x, x.groups.items[i], "", err);
	if (rc != 0)
		return rc;
	doubt_other_groups(&x, present);
	if (!r->dry_run)
		join_groups(&x);
	return 0;
}

int project_restore_request(struct store_tx *tx, const Pb__StackRestoreRequest *r,
			    Pb__StackRestoreReply *reply, struct sw_error *err)
{
	const struct store *s = store_tx_get_store(tx);

	if (!r->dry_run)
		return project_restore_begin(tx, r, reply, err)
			       ?: check_doubts_are_accepted(r, reply, err);
	struct store_tx *draft = store_tx_new(s, store_tx_now(tx));
	int rc = project_restore_begin(draft, r, reply, err);

	store_tx_free(draft);
	return rc;
}

/* ---- one volume ---- */

/* The group may have changed since the operator was told what the restore replaces. */
static int check_members_are_agreed(const Pb__VolumeRestoreRequest *r, const Pb__VolumeGroup *g,
				    struct sw_error *err)
{
	for (size_t i = 0; r->n_agreed_members > 0 && g->n_members > 1 && i < g->n_members; i++) {
		sw_autofree char *name = member_display_name(g->members[i]->name);

		if (!g->members[i]->is_spared && !restore_plan_is_agreed(r, g->members[i]->name))
			return sw_fail(err, SW_EPRECOND,
				       "the restore would now replace %.200s too: run it again",
				       name);
	}
	return 0;
}

/* If the primary is gone, so is its other data, and the restore is the way out. */
static int check_nothing_is_left(const struct store_tx *tx, const Pb__VolumeGroup *g,
				 struct sw_error *err)
{
	const struct store *s = store_tx_get_store(tx);
	uint64_t target_id = g->operation->target_id;
	sw_autofree char *left_out = left_out_of_group(tx, g);

	if (target_id == g->primary_id || left_out == NULL || !row_node_is_ready(s, g->primary_id))
		return 0;
	return sw_fail(err, SW_EPRECOND,
		       "on %s, the tasks would start without %.300s, which stays on %s: to restore "
		       "anyway, pass --yes",
		       row_node_name(s, target_id), left_out, row_node_name(s, g->primary_id));
}

int volumes_restore(struct store_tx *tx, const Pb__VolumeRestoreRequest *r, Pb__VolumeReply *reply,
		    struct sw_error *err)
{
	static const Pb__StackRestoreRequest no_options = PB__STACK_RESTORE_REQUEST__INIT;
	/* The client has asked about the doubts, from what restore_scope_describe has told it. */
	sw_automsg Pb__StackRestoreReply *unread = msg_new(&pb__stack_restore_reply__descriptor);
	sw_auto(restore) struct restore x = {tx, &no_options, unread};

	if (restore_plan_make_for_volume(tx, r, &x.plan, err) != 0 || load_groups(&x, err) != 0)
		return err->code;
	SW_ASSERT(x.groups.n == 1);
	Pb__VolumeGroup *g = x.groups.items[0];

	if (begin_group(&x, g, r->node, err) != 0 || check_members_are_agreed(r, g, err) != 0 ||
	    (r->checks_other_data && check_nothing_is_left(tx, g, err) != 0))
		return err->code;
	joint_restore_bring_migrations(g->operation, r->migrated);
	row_save(tx, g);
	reply->group_id = g->id;
	reply->operation_id = g->operation->id;
	return 0;
}
