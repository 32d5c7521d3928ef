/*
 * Control.PreviewCopy. The leader lists the parent's backups and chooses among them by itself, because
 * the caller may have no right to see them.
 */
#include "base/mem.h"
#include "base/str.h"
#include "manager/control/backup/project_lists.h"
#include "manager/scope/owner.h"
#include "manager/store/previews.h"
#include "manager/volumes/preview/preview_data.h"
#include "manager/volumes/preview/preview_mounts.h"
#include "proto/backup/backup_list.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum { WRITE_ATTEMPTS_MAX = 5 };

struct copy_call {
	struct control *control;
	struct rpc_stream *stream; /* NULL once the caller has gone */
	char *actor, *parent;
	bool is_limited;
	Pb__PreviewCopyOrder *order;
	char **other_targets;
	size_t n_listed_others;
	unsigned n_attempts;
};

static void reply_with_data(struct rpc_stream *s, const Pb__Preview *preview,
			    const Pb__PreviewCopyRequest *request, bool was_ready)
{
	Pb__PreviewCopyReply reply = PB__PREVIEW_COPY_REPLY__INIT;
	struct sw_error err;

	if (preview == NULL || preview->phase == PB__PREVIEW_PHASE__PREVIEW_ENDING) {
		sw_fail(&err, SW_EPRECOND, "the preview %.100s has ended", request->stack);
		rpc_stream_finish(s, &err);
		return;
	}
	reply.data = preview->data;
	reply.was_ready = was_ready;
	rpc_stream_reply(s, &reply.base);
}

static void copy_call_end(struct copy_call *call, const struct sw_error *err)
{
	struct control *c = call->control;
	const Pb__PreviewCopyRequest *request = call->order->request;

	if (call->stream != NULL)
		rpc_stream_set_ops(call->stream, NULL, NULL);
	if (call->stream != NULL && err != NULL)
		rpc_stream_finish(call->stream, err);
	else if (call->stream != NULL)
		reply_with_data(call->stream, preview_of(c->env.store, request->stack), request,
				/* was_ready */ false);
	msg_free(&call->order->base);
	sw_strv_free(call->other_targets);
	free(call->actor);
	free(call->parent);
	free(call);
	sw_refcount_release(&c->refcount);
}

static void copy_call_on_caller_gone(struct rpc_stream *, const struct sw_error *, void *arg)
{
	((struct copy_call *)arg)->stream = NULL;
}

/* ---- the write ---- */

/* An empty volume is no obstacle to a restore, but the preview's end would delete it. */
static int check_volumes_are_free(const struct store_tx *tx, const char *stack,
				  const Pb__StackRestoreReply *restored, struct sw_error *err)
{
	for (size_t i = 0; i < restored->n_data; i++) {
		const char *name = restored->data[i]->to;
		const void *volume = store_tx_find_by_name(tx, PB__KIND__KIND_VOLUME, name);
		sw_autofree char *owner = owner_of_object(tx, PB__KIND__KIND_VOLUME, volume);

		if (volume != NULL && (owner == NULL || !sw_streq(owner, stack)))
			return sw_fail(err, SW_EEXIST,
				       "%.200s exists already: choose another name for the preview",
				       name);
	}
	return 0;
}

static int tx_for_order(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			ProtobufCMessage *, struct sw_error *err)
{
	const Pb__PreviewCopyOrder *order = (const Pb__PreviewCopyOrder *)m;
	sw_automsg Pb__StackRestoreReply *restored = msg_new(&pb__stack_restore_reply__descriptor);

	if (preview_data_fill(tx, order, restored, err) != 0 ||
	    check_volumes_are_free(tx, order->request->stack, restored, err) != 0)
		return err->code;
	ctl_declare_volumes_of_copy(c, tx, order->request->stack, restored);
	return 0;
}

static void copy_call_write(struct copy_call *call);

static void copy_call_on_written(void *arg, const struct sw_error *err)
{
	struct copy_call *call = arg;

	if (err != NULL && err->code == SW_ECONFLICT && call->n_attempts < WRITE_ATTEMPTS_MAX)
		copy_call_write(call);
	else
		copy_call_end(call, err);
}

static void copy_call_write(struct copy_call *call)
{
	static const struct rpc_method method = {RPC_Control_PreviewCopy};
	static const struct ctl_write_method write = {&method, tx_for_order};

	call->n_attempts++;
	ctl_start_own_write(call->control, call->actor, &call->order->base, &write,
			    copy_call_on_written, call);
}

/* ---- the lists ---- */

static void copy_call_list(struct copy_call *call, const char *target);

static void copy_call_on_listed(void *arg, Pb__StackBackupsReply *list, const struct sw_error *err)
{
	struct copy_call *call = arg;
	Pb__PreviewCopyOrder *order = call->order;

	if (list == NULL || call->stream == NULL) {
		copy_call_end(call, err);
		return;
	}
	if (order->list != NULL) {
		backup_list_merge(order->list, list);
	} else {
		order->list = msg_clone_of(Pb__StackBackupsReply, list);
		if (*order->request->target == 0)
			call->other_targets = backup_list_name_other_targets(list);
	}
	if (call->n_listed_others < sw_strv_len(call->other_targets))
		copy_call_list(call, call->other_targets[call->n_listed_others++]);
	else
		copy_call_write(call);
}

static void copy_call_list(struct copy_call *call, const char *target)
{
	const struct store *store = call->control->env.store;
	Pb__StackBackupRequest request = PB__STACK_BACKUP_REQUEST__INIT;
	struct sw_error err;

	request.stack = call->parent;
	request.target = (char *)target;
	if (store_count(store, PB__KIND__KIND_BACKUP_TARGET) == 0)
		preview_data_refuse_without_backup(store, call->parent, &err);
	else if (ctl_list_project_backups(call->control, &request, call->is_limited,
					  copy_call_on_listed, call, &err) == 0)
		return;
	copy_call_end(call, &err);
}

/* ---- the call ---- */

static void begin_copy(struct control *c, struct rpc_stream *s, const struct rights *rights,
		       const Pb__Project *project, const Pb__PreviewCopyRequest *request)
{
	static const struct rpc_stream_ops ops = {.on_end = copy_call_on_caller_gone};
	const Pb__Preview *preview = project->preview;
	struct copy_call *call = sw_new(struct copy_call);
	struct store_tx *tx = store_tx_new(c->env.store, 0);
	const bool needs_backup = preview_data_needs_backup(tx, preview, request);

	store_tx_free(tx);
	/* A limited creator can read the copy, whoever makes it. */
	*call = (struct copy_call){c,
				   s,
				   sw_strdup(rights->name),
				   sw_strdup(preview->parent),
				   .is_limited = rights->is_scoped || preview->rights != NULL,
				   .order = msg_new(&pb__preview_copy_order__descriptor)};
	call->order->request = msg_clone_of(Pb__PreviewCopyRequest, request);
	call->order->project_id = project->id;
	sw_refcount_acquire(&c->refcount);
	rpc_stream_set_ops(s, &ops, call);
	if (needs_backup)
		copy_call_list(call, request->target);
	else
		copy_call_write(call);
}

/* Returns whether it has answered the call. */
static bool review_mounts(struct control *c, struct rpc_stream *s, const Pb__Preview *preview,
			  Pb__PreviewCopyRequest *request)
{
	struct store_tx *tx = store_tx_new(c->env.store, 0);
	Pb__PreviewCopyReply reply = PB__PREVIEW_COPY_REPLY__INIT;
	sw_autofree char *doubt = NULL;
	struct sw_error err;
	const int rc = preview_mounts_review(tx, preview, request, &doubt, &err);

	store_tx_free(tx);
	reply.doubt = doubt;
	if (rc != 0)
		rpc_stream_finish(s, &err);
	else if (doubt != NULL)
		rpc_stream_reply(s, &reply.base);
	return rc != 0 || doubt != NULL;
}

void ctl_on_preview_copy(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	struct control *c = arg;
	sw_automsg Pb__PreviewCopyRequest *request = msg_clone(m);
	const struct rights rights = rights_of_call(c->env.store, s);
	const Pb__Project *project = (const Pb__Project *)store_find_by_name(
		c->env.store, PB__KIND__KIND_PROJECT, request->stack);
	const Pb__Preview *preview = project != NULL ? project->preview : NULL;
	const bool awaits_data =
		preview != NULL && preview->phase == PB__PREVIEW_PHASE__PREVIEW_AWAITS_DATA;
	struct sw_error err;

	if (rights_require(&rights, request->stack, "this preview", &err) != 0 ||
	    (preview != NULL && !awaits_data &&
	     preview_data_check_request(preview, request, &err) != 0)) {
		rpc_stream_finish(s, &err);
		return;
	}
	if (preview != NULL && review_mounts(c, s, preview, request))
		return;
	if (awaits_data)
		begin_copy(c, s, &rights, project, request);
	else
		reply_with_data(s, preview, request,
				preview != NULL &&
					preview->phase == PB__PREVIEW_PHASE__PREVIEW_READY);
}
