#include "cli/backup/undo.h"

#include "base/assert.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/joint_follow.h"
#include "cli/backup/project_calls.h"
#include "cli/backup/undo_release.h"
#include "cli/backup/undo_report.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/msg.h"

#include <inttypes.h>

/* Right after a change, the nodes may not have reported yet what they have kept. */
enum { REPORTS_WAIT_MS = 15000 };

void undo_fini(struct undo *u)
{
	msg_free((ProtobufCMessage *)take_ptr(&u->request));
	msg_free((ProtobufCMessage *)take_ptr(&u->plan));
	free(take_ptr(&u->release_target));
}

static bool changes_release(const struct undo *u)
{
	return u->plan->generation != 0 || *u->plan->release != 0;
}

/* Repeating the call is safe, because the leader recognizes an undo that it has begun. */
static int call_leader(struct undo *u, struct sw_error *err)
{
	struct sw_backoff backoff = {.first_ms = 100, .max_ms = 1000};
	uint64_t deadline_ms = sw_mono_ms() + REPORTS_WAIT_MS;

	for (;;) {
		sw_automsg Pb__StackUndoReply *reply = NULL;
		int rc = client_call(u->client, METHOD_StackUndo, &u->request->base, &reply, err);

		if (rc == 0 && reply->entry == NULL)
			return sw_fail(err, SW_EINTERNAL, "the leader's reply names no entry");
		if (rc == 0) {
			msg_free((ProtobufCMessage *)u->plan);
			u->plan = take_ptr(&reply);
			return 0;
		}
		if (rc != SW_EUNAVAIL || sw_mono_ms() > deadline_ms)
			return rc;
		client_backoff_sleep(&backoff);
	}
}

/* ---- the backup before a deploy ---- */

static bool is_written_now(const Pb__StackBackupsReply *list, const Pb__BackupItem *item)
{
	for (size_t i = 0; i < list->n_data; i++)
		if (backup_items_match(list->data[i], item))
			return true;
	return false;
}

/* There is nothing to choose: all of the snapshot returns, and no other. */
static Pb__RestoreSource *make_source(const Pb__StackBackupsReply *list,
				      const Pb__BackupSnapshot *s)
{
	Pb__RestoreSource *source = msg_new(&pb__restore_source__descriptor);

	source->snapshot = msg_clone_of(Pb__BackupSnapshot, s);
	for (size_t i = 0; i < s->n_members; i++)
		msg_add_str(&source->members, &source->n_members, s->members[i]);
	for (size_t i = 0; s->point != NULL && i < s->point->n_unsaved; i++) {
		const Pb__BackupItem *item = s->point->unsaved[i];

		if (item->state == PB__MOUNT_STATE__MOUNT_AS_SENT && is_written_now(list, item))
			msg_add_str(&source->as_sent, &source->n_as_sent, item->name);
	}
	return source;
}

static int add_source(struct undo *u, const Pb__SavedPoint *point, struct sw_error *err)
{
	sw_automsg Pb__StackBackupsReply *list = NULL;

	if (project_list_backups(u->client, u->out, u->stack, point->target, &list, err) != 0)
		return err->code;
	for (size_t i = 0; i < list->n_snapshots; i++) {
		if (sw_skip_prefix(list->snapshots[i]->id, point->snapshot) == NULL)
			continue;
		msg_add(&u->request->sources, &u->request->n_sources,
			make_source(list, list->snapshots[i]));
		return 0;
	}
	return sw_fail(err, SW_ENOTFOUND,
		       "%s no longer has snapshot %.8s. \"swarmctl stack backups %s\" lists those "
		       "that are left",
		       point->target, point->snapshot, u->stack);
}

static int add_sources(struct undo *u, struct sw_error *err)
{
	const Pb__DataChange *entry = u->plan->entry;

	for (size_t i = 0; i < entry->n_backups; i++)
		if (add_source(u, entry->backups[i], err) != 0)
			return sw_wrap(err, "can't undo d%" PRIu64, entry->number);
	return entry->n_backups > 0 ? call_leader(u, err) : 0;
}

/* ---- the steps ---- */

int undo_prepare(struct undo *u, struct sw_error *err)
{
	sw_automsg Pb__StackApplyReply *deploy = NULL;

	u->request = msg_new(&pb__stack_undo_request__descriptor);
	msg_set_str(&u->request->stack, u->stack);
	u->request->number = u->number;
	if (call_leader(u, err) != 0)
		return err->code;
	/* The last entry may be another by the next call. */
	u->number = u->request->number = u->plan->entry->number;
	if (u->plan->operation_id == 0 && add_sources(u, err) != 0)
		return err->code;
	if (u->plan->operation_id != 0) {
		fprintf(u->out->out, "d%" PRIu64 " is being undone already.\n", u->number);
		return 0;
	}
	if (changes_release(u) && undo_release_prepare(u, &deploy, err) != 0)
		return sw_wrap(err, "can't undo d%" PRIu64, u->number);
	undo_report_print(u, deploy);
	return 0;
}

static int undo_on_held(void *arg, struct sw_error *err)
{
	return undo_release_deploy(arg, err);
}

/* `down -v` has also deleted the kept data that the project had, which no entry puts back. */
static void revive_kept_data(const struct undo *u)
{
	const Pb__DataChange *e = u->plan->entry;
	Pb__VolumesRequest request = PB__VOLUMES_REQUEST__INIT;
	sw_automsg Pb__UsageReply *reply = NULL;
	struct sw_error why;

	if (e->kind != PB__DATA_CHANGE_KIND__CHANGE_DELETE || e->n_pieces == 0)
		return;
	request.revived_mark = e->pieces[0]->lineage;
	int rc = client_call(u->client, METHOD_Volumes, &request.base, &reply, &why);

	for (size_t i = 0; rc == 0 && i < reply->n_nodes; i++)
		if (*reply->nodes[i]->error != 0)
			rc = sw_fail(&why, SW_EUNAVAIL, "node %s %s", reply->nodes[i]->node,
				     reply->nodes[i]->error);
	if (rc != 0)
		reporter_warn(u->out,
			      "any kept data that d%" PRIu64
			      " has deleted may still be purged (swarmctl volume ls --deleted): %s",
			      e->number, why.msg);
}

int undo_run(struct undo *u, struct sw_error *err)
{
	SW_ASSERT(u->plan != NULL);
	u->request->confirmed_key = u->plan->key;
	if (u->plan->operation_id == 0 && call_leader(u, err) != 0)
		return err->code;
	revive_kept_data(u);
	if (!u->out->is_quiet)
		fprintf(reporter_progress(u->out),
			"The undo has begun, and continues even if this command is interrupted\n");
	fflush(reporter_progress(u->out));
	sw_auto(joint_follow) struct joint_follow f = {
		.client = u->client,
		.out = u->out,
		.stack = u->stack,
		.group_id = u->plan->group_id,
		.operation_id = u->plan->operation_id,
		.timeout_ms = JOINT_FOLLOW_TIMEOUT_MS,
		.deploy = changes_release(u) ? undo_on_held : NULL,
		.arg = u,
	};
	int rc = joint_follow_run(&f, err);

	if (rc == 0)
		fprintf(u->out->out, "%s has the data%s from before d%" PRIu64 " again.\n",
			u->stack, f.has_deployed ? " and the release" : "", u->number);
	const Pb__HistoryItem *change = joint_follow_change(&f);

	if (change != NULL && change->entry != NULL)
		u->new_number = change->entry->number;
	joint_follow_say_how_to_go_back(&f);
	return rc;
}
