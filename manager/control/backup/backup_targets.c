/* Backup targets, and the calls that have a manager's agent run restic. */
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/backup/project_lists.h"
#include "manager/control/backup/saved_cluster.h"
#include "manager/control/internal.h"
#include "manager/data/copies.h"
#include "manager/data/undo_log.h"
#include "manager/volumes/backup/origin.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/backup/retentions.h"
#include "manager/volumes/backup/unsaved_mounts.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/restore/restore_scope.h"
#include "proto/backup/backup_rules.h"
#include "proto/data/volume_group.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum { RESTIC_TIMEOUT_MS = 100 * 1000, PRUNE_TIMEOUT_MS = 24 * 3600 * 1000 };
enum { TARGET_NAMES_MAX_BYTES = 300 };

int ctl_tx_for_backup_target_set(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
				 ProtobufCMessage *reply, struct sw_error *err)
{
	const Pb__BackupTargetSetRequest *r = (const Pb__BackupTargetSetRequest *)m;
	Pb__BackupTarget *target;
	uint64_t id;
	int rc;

	if (r->spec == NULL)
		return sw_fail(err, SW_EINVAL, "the request has no spec");
	if ((rc = ctl_check_name("backup target", r->spec->name, err)
			  ?: backup_target_check(r->spec, err)) != 0)
		return rc;
	if (saved_cluster_check_target_change(
		    c->env.store, c->writer == NULL || c->writer->is_local, r, err) != 0)
		return err->code;
	if (ctl_find_by_name(tx, PB__KIND__KIND_BACKUP_TARGET, r->spec->name, &id) != 0) {
		target = msg_new(&pb__backup_target__descriptor);
		target->id = ctl_new_id(c);
		store_tx_create(tx, PB__KIND__KIND_BACKUP_TARGET, target);
	} else if (r->replace) {
		target = store_tx_edit(tx, PB__KIND__KIND_BACKUP_TARGET, id);
		if (!sw_streq(target->spec->repository, r->spec->repository))
			msg_set_str(&target->damage, "");
		if (!r->spec->keeps_cluster ||
		    !sw_streq(target->spec->repository, r->spec->repository))
			msg_free((ProtobufCMessage *)take_ptr(&target->kept));
		msg_free(&target->spec->base);
	} else {
		return sw_fail(err, SW_EEXIST,
			       "backup target %s already exists: to change it, pass --replace",
			       r->spec->name);
	}
	target->spec = msg_clone_of(Pb__BackupTargetSpec, r->spec);
	target->refuses_deleting = r->refuses_deleting;
	((Pb__IdReply *)reply)->id = target->id;
	return 0;
}

int ctl_tx_for_backup_target_remove(struct control *c, struct store_tx *tx,
				    const ProtobufCMessage *m, ProtobufCMessage *reply,
				    struct sw_error *err)
{
	const struct store_object *target = NULL;
	int rc = store_find_by_id_or_name(c->env.store, PB__KIND__KIND_BACKUP_TARGET,
					  ((const Pb__Ref *)m)->ref, &target, err);
	struct store_iter it = {0};
	const char *name;

	if (rc != 0)
		return rc;
	name = store_object_name(PB__KIND__KIND_BACKUP_TARGET, target);
	for (const struct store_object *o;
	     (o = store_next(c->env.store, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)o;
		const Pb__BackupPolicy *p = group_policy(g)->backup;
		sw_autofree char *volumes = group_display_name(g);

		if (g->n_members > 0 && p != NULL && sw_streq(p->target, name))
			return sw_fail(
				err, SW_EPRECOND,
				"%.200s is backed up to %s: remove its x-backup, or the volume",
				volumes, name);
	}
	((Pb__IdReply *)reply)->id = target->id;
	store_tx_remove(tx, PB__KIND__KIND_BACKUP_TARGET, target->id);
	return 0;
}

/* ---- running restic ---- */

struct restic_call {
	struct rpc_stream *stream; /* NULL once the caller has gone */
	ProtobufCMessage *reply;
	char *node;
	const struct store *store;
	char *target;
	/* For a list that the leader makes for itself. There is no stream then. */
	ctl_list_cb *on_end;
	void *arg;
	char *limited_to; /* a project, or NULL */
};

static void restic_on_caller_gone(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s, (void)status;
	((struct restic_call *)arg)->stream = NULL;
}

/*
 * A repository knows data only by its name. That may have been another project's before the volume was
 * created, or be so in another cluster. So a scoped caller gets only the snapshots that leave no doubt.
 */
static bool is_snapshot_visible(void *item, const void *arg)
{
	const struct restic_call *call = arg;
	const struct rights rights = rights_of_call(call->store, call->stream);
	const Pb__VolumeBackupsReply *reply = (const Pb__VolumeBackupsReply *)call->reply;
	const struct store_object *volume =
		store_find_by_name(call->store, PB__KIND__KIND_VOLUME, reply->member);
	const Pb__BackupSnapshot *snapshot = item;

	if (!rights.is_scoped)
		return true;
	for (size_t i = 0; i < snapshot->n_members; i++)
		if (!rights_cover_data(&rights, snapshot->members[i]))
			return false;
	/* A snapshot's time is in whole seconds. */
	return sw_streq(snapshot->host, reply->origin) &&
	       (volume == NULL || snapshot->time_ms / 1000 >= volume->created_ms / 1000);
}

static Pb__BackupSnapshot *copy_snapshot(const struct restic_call *call,
					 const Pb__BackupSnapshot *listed)
{
	Pb__BackupSnapshot *s = msg_clone_of(Pb__BackupSnapshot, listed);

	s->is_undone = undo_log_has_undone(call->store, s);
	return s;
}

static void copy_snapshots(const struct restic_call *call, const Pb__ResticReply *from)
{
	Pb__VolumeBackupsReply *to = (Pb__VolumeBackupsReply *)call->reply;

	for (size_t i = 0; i < from->n_snapshots; i++)
		msg_add(&to->snapshots, &to->n_snapshots, copy_snapshot(call, from->snapshots[i]));
	msg_filter(to->snapshots, &to->n_snapshots, is_snapshot_visible, call);
}

static void correct_order(const struct restic_call *call)
{
	Pb__VolumeBackupsReply *reply = (Pb__VolumeBackupsReply *)call->reply;
	struct store_tx *tx = store_tx_new(call->store, 0);
	const Pb__VolumeGroup *g = copies_find_group(tx, reply->member);

	if (g != NULL)
		backup_put_recorded_last(reply, group_backup(g)->snapshot, sw_wall_ms());
	store_tx_free(tx);
}

/* A project's key sees what this cluster has written of data that is the project's now. */
static bool is_visible_to_project(void *item, const void *arg)
{
	const struct restic_call *call = arg;
	const struct rights rights = call->stream != NULL
					     ? rights_of_call(call->store, call->stream)
					     : rights_of_project(call->store, &call->limited_to);
	const Pb__StackBackupsReply *reply = (const Pb__StackBackupsReply *)call->reply;
	const Pb__BackupSnapshot *snapshot = item;

	if (!rights.is_scoped)
		return true;
	for (size_t i = 0; i < snapshot->n_members; i++)
		if (!rights_cover_data(&rights, snapshot->members[i]))
			return false;
	return sw_streq(snapshot->host, reply->origin) && rights_cover(&rights, snapshot->project);
}

static void copy_project_snapshots(const struct restic_call *call, const Pb__ResticReply *from)
{
	Pb__StackBackupsReply *to = (Pb__StackBackupsReply *)call->reply;

	for (size_t i = 0; i < from->n_snapshots; i++) {
		Pb__BackupSnapshot *s = copy_snapshot(call, from->snapshots[i]);

		msg_set_str(&s->target, call->target);
		msg_add(&to->snapshots, &to->n_snapshots, s);
	}
	msg_filter(to->snapshots, &to->n_snapshots, is_visible_to_project, call);
}

static void fill_in_reply(const struct restic_call *call, const Pb__ResticReply *from)
{
	const ProtobufCMessageDescriptor *type = call->reply->descriptor;

	if (type == &pb__volume_backups_reply__descriptor) {
		copy_snapshots(call, from);
		correct_order(call);
	} else if (type == &pb__stack_backups_reply__descriptor) {
		copy_project_snapshots(call, from);
	} else if (type == &pb__backup_target_prune_reply__descriptor) {
		((Pb__BackupTargetPruneReply *)call->reply)->n_removed = from->n_removed;
	} else if (type == &pb__backup_target_test_reply__descriptor) {
		((Pb__BackupTargetTestReply *)call->reply)->refuses_deleting =
			from->refuses_deleting;
	}
}

static void restic_on_reply(const ProtobufCMessage *m, const struct sw_error *status, void *arg)
{
	sw_autofree struct restic_call *call = arg;
	struct sw_error err;

	if (m != NULL && (call->stream != NULL || call->on_end != NULL))
		fill_in_reply(call, (const Pb__ResticReply *)m);
	sw_fail(&err, SW_EPRECOND, "%s: %s", call->node, m == NULL ? status->msg : "");
	if (call->on_end != NULL)
		call->on_end(call->arg, m != NULL ? (Pb__StackBackupsReply *)call->reply : NULL,
			     &err);
	if (call->stream != NULL) {
		rpc_stream_set_ops(call->stream, NULL, NULL);
		if (m != NULL)
			rpc_stream_reply(call->stream, call->reply);
		else
			rpc_stream_finish(call->stream, &err);
	}
	msg_free(call->reply);
	free(call->node);
	free(call->target);
	free(call->limited_to);
}

/* `caller` has the stream or the callback, and the reply, which this takes over. */
static void call_restic(struct control *c, struct restic_call caller, const Pb__Node *runner,
			const Pb__ResticRequest *request)
{
	static const struct rpc_method method = {RPC_Peer_Restic};
	static const struct rpc_stream_ops ops = {.on_end = restic_on_caller_gone};
	struct restic_call *call = sw_memdup(&caller, sizeof caller);

	call->node = sw_strdup(runner->description->hostname);
	call->store = c->env.store;
	call->target = sw_strdup(request->target->name);
	if (call->stream != NULL)
		rpc_stream_set_ops(call->stream, &ops, call);
	rpc_call_unary(ctl_get_or_open_channel(c, runner), &method, &request->base,
		       request->prunes ? PRUNE_TIMEOUT_MS : RESTIC_TIMEOUT_MS, restic_on_reply,
		       call);
}

static void run_restic(struct control *c, struct rpc_stream *s, const Pb__Node *runner,
		       const Pb__ResticRequest *request, ProtobufCMessage *owned_reply)
{
	call_restic(c, (struct restic_call){s, owned_reply}, runner, request);
}

static int find_tester(const struct control *c, const Pb__BackupTargetSetRequest *r,
		       const Pb__Node **ret, struct sw_error *err)
{
	const struct store_object *n =
		store_get(c->env.store, PB__KIND__KIND_NODE, c->env.self_node_id);
	Pb__BackupTargetSpec spec;
	int rc;

	if (r->spec == NULL)
		return sw_fail(err, SW_EINVAL, "the request has no spec");
	rc = ctl_check_name("backup target", r->spec->name, err)
		     ?: backup_target_check(r->spec, err);
	if (rc == 0 && !r->replace &&
	    store_find_by_name(c->env.store, PB__KIND__KIND_BACKUP_TARGET, r->spec->name) != NULL)
		rc = sw_fail(err, SW_EEXIST,
			     "backup target %s already exists: to change it, pass --replace",
			     r->spec->name);
	if (rc == 0 && *r->node != 0)
		rc = store_find_by_id_or_name(c->env.store, PB__KIND__KIND_NODE, r->node, &n, err);
	spec = *r->spec;
	spec.node_id = n != NULL ? n->id : 0;
	if ((rc = rc ?: volumes_find_runner(c->env.store, &spec, ret, err)) != 0)
		return rc;
	return (*ret)->id == spec.node_id || *r->node == 0
		       ? 0
		       : sw_fail(err, SW_EPRECOND,
				 "%s is not a manager that is up: only managers get a target's "
				 "password",
				 r->node);
}

void ctl_on_backup_target_test(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__BackupTargetSetRequest *r = (const Pb__BackupTargetSetRequest *)m;
	Pb__ResticRequest request = PB__RESTIC_REQUEST__INIT;
	Pb__BackupTargetTestReply *reply;
	const Pb__Node *runner = NULL;
	struct sw_error err;
	const struct store *store = ((struct control *)arg)->env.store;

	if (find_tester(arg, r, &runner, &err) != 0 || runner == NULL ||
	    saved_cluster_check_target_change(store, rights_of_call(store, s).is_local, r, &err) !=
		    0) {
		rpc_stream_finish(s, &err);
		return;
	}
	reply = msg_new(&pb__backup_target_test_reply__descriptor);
	reply->node_id = runner->id;
	msg_set_str(&reply->node, runner->description->hostname);
	request.target = r->spec;
	run_restic(arg, s, runner, &request, &reply->base);
}

/* Adds the choices to that error of volumes_find_target. An operator who is limited to projects sees no targets. */
static void name_targets(const struct rights *rights, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf names = SW_BUF_INIT(TARGET_NAMES_MAX_BYTES);

	if (err->code != SW_EINVAL || !rights_cover(rights, NULL))
		return;
	for (const struct store_object *o =
		     store_next_after(rights->store, PB__KIND__KIND_BACKUP_TARGET, 0);
	     o != NULL; o = store_next_after(rights->store, PB__KIND__KIND_BACKUP_TARGET, o->id))
		sw_buf_addf(&names, "%s%s", names.len > 0 ? ", " : "",
			    ((const Pb__BackupTarget *)o)->spec->name);
	sw_fail(err, SW_EINVAL, "there are several backup targets (%s): name one with --from",
		sw_buf_str(&names));
}

static int find_volume_lister(const struct store_tx *tx, const struct rights *rights,
			      const Pb__VolumeBackupRequest *r, const Pb__BackupTarget **ret_target,
			      const Pb__Node **ret_runner, struct sw_error *err)
{
	int rc = volumes_find_target(tx, r->volume, r->target, ret_target, err);

	if (rc != 0)
		name_targets(rights, err);
	return rc ?: volumes_find_runner(rights->store, (*ret_target)->spec, ret_runner, err);
}

void ctl_on_volume_backups(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__VolumeBackupRequest *r = (const Pb__VolumeBackupRequest *)m;
	struct control *c = arg;
	const struct rights rights = rights_of_call(c->env.store, s);
	struct store_tx *tx = store_tx_new(c->env.store, 0);
	sw_autofree char *member = member_parse_name(r->volume);
	Pb__ResticRequest request = PB__RESTIC_REQUEST__INIT;
	const Pb__BackupTarget *target = NULL;
	const Pb__Node *runner = NULL;
	Pb__VolumeBackupsReply *reply;
	struct sw_error err;
	int rc = rights_cover_data(&rights, member)
			 ? 0
			 : rights_require(&rights, NULL, r->volume, &err);

	if (rc == 0)
		rc = find_volume_lister(tx, &rights, r, &target, &runner, &err);
	store_tx_free(tx);
	if (rc == 0 && !member_name_is_valid(member))
		rc = sw_fail(&err, SW_EINVAL,
			     "\"%.100s\": expected a volume's name, or STACK:./PATH", r->volume);
	if (rc != 0) {
		rpc_stream_finish(s, &err);
		return;
	}
	reply = msg_new(&pb__volume_backups_reply__descriptor);
	msg_set_str(&reply->target, target->spec->name);
	msg_set_str(&reply->member, member);
	msg_set_str(&reply->damage, target->damage);
	reply->origin = origin_of_cluster(store_cluster(c->env.store));
	restore_scope_describe(c->env.store, member, reply);
	for (size_t i = 0; rc == 0 && i < reply->n_members; i++)
		if (!rights_cover_data(&rights, reply->members[i]))
			rc = rights_require(&rights, NULL, "other data in this volume's backups",
					    &err);
	if (rc != 0) {
		msg_free(&reply->base);
		rpc_stream_finish(s, &err);
		return;
	}
	request.target = target->spec;
	request.member = member;
	request.follows_carries = true;
	request.data = reply->data;
	request.n_data = reply->n_data;
	run_restic(c, s, runner, &request, &reply->base);
}

static void describe_project(const struct store_tx *tx, const char *stack, char *const *names,
			     Pb__StackBackupsReply *reply)
{
	reply->release = project_release_of(project_find_deployed(tx, stack));
	if (*stack != 0)
		unsaved_mounts_list(tx, stack, names, &reply->unsaved, &reply->n_unsaved);
	for (size_t i = 0; names != NULL && names[i] != NULL; i++) {
		const Pb__VolumeGroup *g = copies_find_group(tx, names[i]);
		sw_automsg Pb__BackupPolicy *own =
			g != NULL ? project_find_own_backup(tx, g, stack) : NULL;
		Pb__BackupItem *item = project_describe_data(tx, names[i], NULL);

		msg_set_str(&item->target, own != NULL ? own->target : "");
		msg_add(&reply->data, &reply->n_data, item);
	}
}

static int find_lister(const struct store_tx *tx, const struct rights *rights,
		       const Pb__StackBackupRequest *r, const Pb__BackupTarget **ret_target,
		       const Pb__Node **ret_runner, struct sw_error *err)
{
	int rc = project_find_target(tx, r->stack, r->target, ret_target, err);

	if (rc != 0)
		name_targets(rights, err);
	return rc ?: volumes_find_runner(rights->store, (*ret_target)->spec, ret_runner, err);
}

static int list_project(struct control *c, const struct rights *rights,
			const Pb__StackBackupRequest *r, struct restic_call caller,
			struct sw_error *err)
{
	struct store_tx *tx = store_tx_new(c->env.store, 0);
	Pb__ResticRequest request = PB__RESTIC_REQUEST__INIT;
	const Pb__BackupTarget *target = NULL;
	const Pb__Node *runner = NULL;

	if (rights_require(rights, r->stack, "these backups", err) != 0 ||
	    find_lister(tx, rights, r, &target, &runner, err) != 0) {
		store_tx_free(tx);
		return err->code;
	}
	Pb__StackBackupsReply *reply = msg_new(&pb__stack_backups_reply__descriptor);
	sw_autostrv char **names = *r->stack != 0 ? project_list_data(tx, r->stack) : NULL;

	describe_project(tx, r->stack, names, reply);
	store_tx_free(tx);
	reply->origin = origin_of_cluster(store_cluster(c->env.store));
	if (*target->damage != 0)
		msg_add(&reply->warnings, &reply->n_warnings,
			sw_asprintf(
				"%s is damaged, so some backups may not restore (swarmctl status)",
				target->spec->name));
	request.target = target->spec;
	request.project = r->stack;
	request.members = names;
	request.n_members = sw_strv_len(names);
	request.lists_latest = *r->stack == 0;
	request.follows_carries = !request.lists_latest;
	request.data = reply->data;
	request.n_data = reply->n_data;
	caller.reply = &reply->base;
	if (caller.on_end != NULL && rights->is_scoped)
		caller.limited_to = sw_strdup(r->stack);
	call_restic(c, caller, runner, &request);
	return 0;
}

void ctl_on_stack_backups(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct control *c = arg;
	const struct rights rights = rights_of_call(c->env.store, s);
	struct sw_error err;

	if (list_project(c, &rights, (const Pb__StackBackupRequest *)m, (struct restic_call){s},
			 &err) != 0)
		rpc_stream_finish(s, &err);
}

int ctl_list_project_backups(struct control *c, const Pb__StackBackupRequest *request,
			     bool is_limited, ctl_list_cb *on_end, void *arg, struct sw_error *err)
{
	const struct rights rights =
		rights_of_project(c->env.store, is_limited ? &request->stack : &(char *){NULL});

	return list_project(c, &rights, request, (struct restic_call){.on_end = on_end, .arg = arg},
			    err);
}

static int check_target_may_be_pruned(const struct store *s, const Pb__BackupTarget *target,
				      struct sw_error *err)
{
	struct store_iter it = {0};

	/* In a damaged repository, an old snapshot may be the last one that can be restored. */
	if (*target->damage != 0)
		return sw_fail(err, SW_EPRECOND, "%s is damaged: repair it first (swarmctl status)",
			       target->spec->name);
	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)o;

		if (group_is_restoring(g) &&
		    sw_streq(g->operation->backup_target, target->spec->name))
			return sw_fail(err, SW_EPRECOND,
				       "a restore is reading from %s: try again afterward",
				       target->spec->name);
	}
	return 0;
}

void ctl_on_backup_target_prune(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct control *c = arg;
	const struct store *store = c->env.store;
	const struct store_object *found = NULL;
	const Pb__Node *runner = NULL;
	struct sw_error err;
	int rc = store_find_by_id_or_name(store, PB__KIND__KIND_BACKUP_TARGET,
					  ((const Pb__Ref *)m)->ref, &found, &err);
	const Pb__BackupTarget *target = (const Pb__BackupTarget *)found;

	if (rc != 0 || check_target_may_be_pruned(store, target, &err) != 0 ||
	    volumes_find_runner(store, target->spec, &runner, &err) != 0) {
		rpc_stream_finish(s, &err);
		return;
	}
	sw_automsg Pb__ResticRequest *request = msg_new(&pb__restic_request__descriptor);

	request->target = msg_clone_of(Pb__BackupTargetSpec, target->spec);
	request->prunes = true;
	request->origin = origin_of_cluster(store_cluster(store));
	struct store_tx *tx = store_tx_new(store, 0);

	retentions_add_for_prune(tx, request);
	store_tx_free(tx);
	run_restic(c, s, runner, request, msg_new(&pb__backup_target_prune_reply__descriptor));
}
