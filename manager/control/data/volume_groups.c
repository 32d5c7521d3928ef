/* The calls that move, promote, back up and restore volumes, and the nodes' reports about them. */
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/backup/project_lists.h"
#include "manager/control/data/take_over.h"
#include "manager/control/internal.h"
#include "manager/control/operator/visible.h"
#include "manager/scope/gifts.h"
#include "manager/scope/owner.h"
#include "manager/volumes/backup/project_backup.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/restore/project_restore.h"
#include "manager/volumes/standby/project_promotion.h"
#include "manager/volumes/status.h"
#include "manager/volumes/undo/project_undo.h"
#include "manager/volumes/undo/undo_view.h"
#include "proto/container.h"
#include "proto/data/volume_group.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/msg_escape.h"
#include "proto/volume_name.h"

enum { REPORT_MAX_BYTES = 64 << 10 };

int ctl_tx_for_volume_move(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			   ProtobufCMessage *reply, struct sw_error *err)
{
	return volumes_move(tx, leader_get_scheduler(c->env.leader),
			    (const Pb__VolumeMoveRequest *)m, (Pb__VolumeReply *)reply, err);
}

int ctl_tx_for_volume_promote(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			      ProtobufCMessage *reply, struct sw_error *err)
{
	return volumes_promote(tx, leader_get_scheduler(c->env.leader),
			       (const Pb__VolumePromoteRequest *)m, (Pb__VolumeReply *)reply, err);
}

int ctl_tx_for_volume_adopt(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			    ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__VolumeAdoptRequest *r = (const Pb__VolumeAdoptRequest *)m;
	Pb__VolumeReply *started = (Pb__VolumeReply *)reply;
	int rc = volumes_adopt(tx, leader_get_scheduler(c->env.leader), r, started, err);

	if (rc == 0 && started->group_id != 0)
		take_over_resume(c, tx);
	return rc;
}

int ctl_tx_for_volume_backup(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	(void)c;
	return volumes_back_up(tx, (const Pb__VolumeBackupRequest *)m, (Pb__VolumeReply *)reply,
			       err);
}

int ctl_tx_for_volume_restore(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			      ProtobufCMessage *reply, struct sw_error *err)
{
	(void)c;
	return volumes_restore(tx, (const Pb__VolumeRestoreRequest *)m, (Pb__VolumeReply *)reply,
			       err);
}

static bool has_given_data(const struct store_tx *tx, const char *project)
{
	sw_autostrv char **names = project_list_data(tx, project);

	for (size_t i = 0; i < sw_strv_len(names); i++) {
		sw_autofree char *owner = owner_of_data(tx, names[i]);

		if (!sw_streq(owner ?: "", project) &&
		    gifts_include_data(store_tx_get_store(tx), project, names[i]))
			return true;
	}
	return false;
}

/* A project's key can back up given data only in the way of manager/scope/gift_backup.h. */
int ctl_tx_for_stack_backup(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			    ProtobufCMessage *reply, struct sw_error *err)
{
	Pb__StackBackupRequest r = *(const Pb__StackBackupRequest *)m;
	Pb__StackBackupReply *started = (Pb__StackBackupReply *)reply;
	bool is_limited = c->writer != NULL && c->writer->is_scoped;

	if (is_limited && !r.is_before_deploy && has_given_data(tx, r.stack)) {
		r.is_before_deploy = true;
		r.n_returning_data = 0;
		msg_add_str(&started->warnings, &started->n_warnings,
			    "this backup has data from outside the project, so it expires like one "
			    "before a deploy, and only a full operator can restore it");
	}
	return project_back_up(tx, &r, started, err);
}

int ctl_tx_for_stack_promote(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__StackPromoteRequest *r = (const Pb__StackPromoteRequest *)m;

	(void)c;
	return ctl_check_name("stack", r->stack, err)
		       ?: project_promote(tx, r, (Pb__StackPromoteReply *)reply, err);
}

int ctl_tx_for_stack_undo(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			  ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__StackUndoRequest *r = (const Pb__StackUndoRequest *)m;

	(void)c;
	return ctl_check_name("stack", r->stack, err)
		       ?: project_undo_request(tx, r, (Pb__StackUndoReply *)reply, err);
}

/*
 * A deploy records which volumes are a project's, but a copy may never be deployed. Without these
 * records, `down -v` would leave the original's data in its volumes, and `stack data` would not list it.
 */
void ctl_declare_volumes_of_copy(struct control *c, struct store_tx *tx, const char *stack,
				 const Pb__StackRestoreReply *reply)
{
	for (size_t i = 0; i < reply->n_data; i++) {
		const char *name = reply->data[i]->to;
		struct sw_error ignored;
		bool is_named_volume = ctl_check_name("volume", name, &ignored) == 0 &&
				       !volume_name_is_anonymous(name);

		if (!is_named_volume || reply->data[i]->replaces ||
		    store_tx_find_by_name(tx, PB__KIND__KIND_VOLUME, name) != NULL)
			continue;
		Pb__Volume *v = msg_new(&pb__volume__descriptor);

		v->id = ctl_new_id(c);
		v->spec = msg_new(&pb__volume_spec__descriptor);
		msg_set_str(&v->spec->name, name);
		msg_kv_set(&v->spec->labels, &v->spec->n_labels, STACK_LABEL, stack);
		store_tx_create(tx, PB__KIND__KIND_VOLUME, v);
	}
}

int ctl_tx_for_stack_restore(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__StackRestoreRequest *r = (const Pb__StackRestoreRequest *)m;
	Pb__StackRestoreReply *begun = (Pb__StackRestoreReply *)reply;
	bool is_copy = *r->new_name != 0;
	int rc = ctl_check_name("stack", is_copy ? r->new_name : r->stack, err)
			 ?: project_restore_request(tx, r, begun, err);
	bool has_begun = rc == 0 && !r->dry_run && !r->cancel && !begun->was_under_way;

	if (has_begun && is_copy && !begun->is_deployed)
		ctl_declare_volumes_of_copy(c, tx, r->new_name, begun);
	return rc;
}

/* ---- progress, which only the leader's memory holds ---- */

struct progress {
	uint64_t transition, run, n_bytes;
	Pb__VolumeActivity activity;
};

/* Returns the node whose work an operator is waiting for, or 0. */
static uint64_t find_actor(const Pb__VolumeGroup *g)
{
	if (g->state == PB__GROUP_STATE__GROUP_UNPACKING)
		return g->operation->unpacker_id;
	if (g->state != PB__GROUP_STATE__GROUP_STEADY)
		return g->operation->target_id;
	return group_backup(g)->is_running ? g->backup->node_id : 0;
}

static void note_progress(struct control *c, const Pb__VolumeReport *r)
{
	const Pb__VolumeGroup *g = store_volume_group(c->env.store, r->group_id);
	const struct ordered_map_key key = ordered_map_id_key(r->group_id);

	if (g == NULL || find_actor(g) == 0) {
		free(ordered_map_remove(&c->volume_progress, key));
	} else if (find_actor(g) == r->node_id) {
		const struct progress p = {r->transition, group_backup(g)->run, r->n_bytes,
					   r->activity};

		free(ordered_map_set(&c->volume_progress, key, sw_memdup(&p, sizeof p)));
	}
}

/* The groups of a project may be at different steps. The earliest counts, with its groups' bytes. */
static void add_progress(const struct control *c, uint64_t group_id, Pb__VolumeStatusReply *reply)
{
	const Pb__VolumeGroup *g = store_volume_group(c->env.store, group_id);
	const struct progress *p =
		ordered_map_get(&c->volume_progress, ordered_map_id_key(group_id));

	if (g == NULL || p == NULL || p->transition != g->transition || find_actor(g) == 0 ||
	    p->run != group_backup(g)->run)
		return;
	bool has_activity = reply->activity != PB__VOLUME_ACTIVITY__ACTIVITY_NONE;
	bool is_earlier = p->activity != PB__VOLUME_ACTIVITY__ACTIVITY_NONE &&
			  (!has_activity || p->activity < reply->activity);

	if (is_earlier) {
		reply->activity = p->activity;
		reply->n_bytes = 0;
	}
	if (p->activity == reply->activity)
		reply->n_bytes += p->n_bytes;
}

static void describe_progress(const struct control *c, const Pb__VolumeGroup *g,
			      Pb__VolumeStatusReply *reply)
{
	const uint64_t *ids = &g->id;
	size_t n_ids = 1;

	if (group_is_restoring(g) && g->operation->n_joint_ids > 0) {
		ids = g->operation->joint_ids;
		n_ids = g->operation->n_joint_ids;
	} else if (group_target_id(g) == 0 && group_is_in_run(g, group_backup(g)->run)) {
		ids = g->backup->joint->group_ids;
		n_ids = g->backup->joint->n_group_ids;
	}
	for (size_t i = 0; i < n_ids; i++)
		add_progress(c, ids[i], reply);
}

void ctl_volume_progress_fini(struct control *c)
{
	struct ordered_map_iter it = ordered_map_begin(&c->volume_progress);

	for (void *progress; (progress = ordered_map_next(&it)) != NULL;)
		free(progress);
	ordered_map_fini(&c->volume_progress);
}

static const Pb__VolumeGroup *find_followed_group(const struct store *s,
						  const Pb__VolumeStatusRequest *r)
{
	const Pb__VolumeGroup *g = store_volume_group(s, r->group_id);
	struct store_iter it = {0};

	for (const struct store_object *o;
	     g == NULL && r->operation_id != 0 &&
	     (o = store_next(s, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;)
		if (group_operation((const Pb__VolumeGroup *)o)->id == r->operation_id)
			g = (const Pb__VolumeGroup *)o;
	return g;
}

/* A group that was made for a restore goes when the restore fails, and takes the error with it. */
static const char *find_last_failure(const struct rights *rights, uint64_t group_id)
{
	const char *message = "";
	struct store_iter it = {0};

	for (const Pb__Event *e;
	     (e = store_next_event_about(rights->store, group_id, &it)) != NULL;)
		if (sw_ends_with(e->action, "_failed") &&
		    visible_to(rights, PB__KIND__KIND_EVENT, e))
			message = e->message;
	return message;
}

static void describe_change(const struct rights *rights, const Pb__VolumeGroup *g,
			    Pb__VolumeStatusReply *reply)
{
	const Pb__DataChange *e = undo_view_find_for_group(rights->store, g);

	if (e != NULL && rights_cover(rights, e->project))
		reply->change = undo_view_describe(rights->store, e);
}

void ctl_on_volume_status(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const struct control *c = arg;
	const struct rights rights = rights_of_call(c->env.store, s);
	const Pb__VolumeStatusRequest *r = (const Pb__VolumeStatusRequest *)m;
	const Pb__VolumeGroup *g = find_followed_group(c->env.store, r);
	sw_automsg Pb__VolumeStatusReply *reply = msg_new(&pb__volume_status_reply__descriptor);

	if (!visible_to(&rights, PB__KIND__KIND_VOLUME_GROUP, g)) {
		reply->group = visible_outline_backup(&rights, g);
		g = NULL;
	}
	if (g != NULL) {
		volumes_describe(c->env.store, g, reply);
		describe_progress(c, g, reply);
		describe_change(&rights, g, reply);
	}
	if (g == NULL || g->n_members == 0)
		msg_set_str(&reply->last_event, find_last_failure(&rights, r->group_id));
	rpc_stream_reply(s, &reply->base);
}

/* ---- reports ---- */

static int tx_for_report(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			 ProtobufCMessage *reply, struct sw_error *err)
{
	(void)c, (void)reply, (void)err;
	volumes_apply_report(tx, (const Pb__VolumeReport *)m);
	return 0;
}

static void on_report(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct ctl_write_method method = {&control_volume_methods[0], tx_for_report};
	sw_automsg Pb__VolumeReport *report = msg_clone_escaped(m);

	report->node_id = rpc_stream_peer(s)->node_id;
	note_progress(arg, report);
	ctl_start_write(arg, s, &report->base, &method);
}

const struct rpc_method control_volume_methods[] = {
	{RPC_Dispatch_VolumeReport, RPC_ROLE_WORKER | RPC_ROLE_MANAGER, RPC_TO_LEADER_WITH_RETRY,
	 on_report, REPORT_MAX_BYTES},
	{0},
};
