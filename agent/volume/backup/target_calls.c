/*
 * Serves Peer.Restic, by which the managers list, prune and test a target. Only `backup-target create`
 * ever creates a repository: one that can't be opened may merely be away.
 */
#include "agent/volume/backup/repository.h"
#include "agent/volume/backup/restic_complaint.h"
#include "agent/volume/internal.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/outside.h"
#include "base/percent.h"
#include "base/rand.h"
#include "base/str.h"
#include "proto/backup/backup_carries.h"
#include "proto/backup/backup_retention.h"
#include "proto/backup/backup_snapshot.h"

enum { CALLS_MAX = 4, LISTED_MAX = 5000, LISTED_MAX_BYTES = 3 << 20, SECOND_OPINION_MS = 5000 };
enum { TURN_POLL_MS = 250 };

struct restic_call {
	struct duties *duties;
	struct rpc_stream *stream; /* NULL once the caller has gone */
	struct worker *worker;
	Pb__ResticRequest *request;
	Pb__ResticReply *reply;
	struct target_turn *turn;
};

/* ---- listing ---- */

/* Whether no later snapshot of the same origin has all of this one's data. Later ones are in `seen`. */
static bool is_latest_of_some_data(const Pb__BackupSnapshot *s, struct sw_strmap *seen)
{
	bool is_latest = false;

	for (size_t i = 0; i < s->n_members; i++) {
		sw_autofree char *key = sw_asprintf("%s %s", s->host, s->members[i]);

		is_latest |= !sw_strmap_has(seen, key);
		sw_strmap_set(seen, key, seen);
	}
	return is_latest;
}

static bool is_asked_for(const Pb__ResticRequest *request, const Pb__BackupSnapshot *s,
			 struct sw_strmap *seen)
{
	if (request->lists_latest)
		return is_latest_of_some_data(s, seen);
	if (*request->member != 0)
		return snapshot_has(s, request->member) || !request->follows_carries;
	return *request->project == 0 ||
	       snapshot_concerns_project(s, request->project, request->members, request->n_members);
}

/* If they are too many for a reply, the oldest are left out. */
static void reply_with_snapshots(struct restic_call *call, const struct backup_order *h)
{
	Pb__ResticReply *reply = call->reply;
	struct sw_strmap seen = {0};
	size_t n_bytes = 0;

	for (size_t i = h->n_entries; i-- > 0 && reply->n_snapshots < LISTED_MAX;) {
		const Pb__BackupSnapshot *s = h->entries[i].snapshot;

		if (!is_asked_for(call->request, s, &seen))
			continue;
		n_bytes += protobuf_c_message_get_packed_size(&s->base);
		if (n_bytes > LISTED_MAX_BYTES)
			break;
		msg_add(&reply->snapshots, &reply->n_snapshots, msg_clone(&s->base));
	}
	sw_strmap_fini(&seen, NULL);
	for (size_t i = 0, k = reply->n_snapshots; i + 1 < k; i++, k--) {
		Pb__BackupSnapshot *newer = reply->snapshots[i];

		reply->snapshots[i] = reply->snapshots[k - 1];
		reply->snapshots[k - 1] = newer;
	}
}

/* Returns whether any filter is new. */
static bool add_former_names(const Pb__ResticRequest *request, const struct backup_order *h,
			     char ***filters)
{
	sw_auto(carries) struct carries carries = {0};
	size_t n_before = sw_strv_len(*filters);

	if (!request->follows_carries || *filters == NULL)
		return false;
	carries_gather(request, h, &carries);
	for (size_t i = 0; i < carries.n; i++)
		for (size_t k = 0; k < carries.heirs[i]->n_formers; k++)
			repository_add_filter(filters, carries.heirs[i]->formers[k]->name);
	return sw_strv_len(*filters) > n_before;
}

/* Without filters, as for a project that has no data now, everything is read. */
static int list(struct restic_call *call, const struct restic *r, struct sw_error *err)
{
	const Pb__ResticRequest *request = call->request;
	sw_auto(backup_order) struct backup_order h = {0};
	sw_autofree char *project = sw_url_encode(request->project);
	sw_autostrv char **filters = NULL;
	int rc;

	if (*request->member != 0)
		repository_add_filter(&filters, request->member);
	for (size_t i = 0; i < request->n_members; i++)
		repository_add_filter(&filters, request->members[i]);
	if (filters != NULL && *project != 0)
		restic_add_arg(&filters, "--tag=project=%s", project);
	(void)add_former_names(request, &h, &filters);
	rc = repository_read_history(r, filters, RESTIC_CONTACT_MS, &h, err);
	/* Of data that has been deleted since its carry, only the snapshots know the former names. */
	if (rc == 0 && add_former_names(request, &h, &filters)) {
		backup_order_fini(&h);
		h = (struct backup_order){0};
		rc = repository_read_history(r, filters, RESTIC_CONTACT_MS, &h, err);
	}
	if (request->follows_carries)
		carries_rename_snapshots(request, &h);
	reply_with_snapshots(call, &h);
	return rc;
}

/* ---- pruning ---- */

static void take_turn(void *arg)
{
	struct restic_call *call = arg;
	sw_autofree char *work = sw_asprintf("the pruning of %s", call->request->target->name);

	call->turn = duties_take_target_turn(call->duties, call->request->target, work);
}

/* The first pass only deletes, since a full target has no room for files that are packed anew. */
static int prune(struct restic_call *call, const struct restic *r, struct sw_error *err)
{
	const Pb__ResticRequest *request = call->request;
	sw_auto(backup_order) struct backup_order all = {0};
	sw_autostrv char **ids = NULL;
	int rc = 0;

	/* The caller's deadline ends this wait. */
	for (worker_run_on_loop(r->worker, take_turn, call); call->turn == NULL;
	     worker_run_on_loop(r->worker, take_turn, call))
		if ((rc = worker_sleep(r->worker, TURN_POLL_MS, err)) != 0)
			return rc;
	/*
	 * A sole lock that the key can't delete would stop all backups. "cat" takes a shared one, which
	 * would then stay behind instead, and keep restic from taking the other.
	 */
	rc = repository_unlock(r, err)
		     ?: repository_run(r, RESTIC_ARGS("cat", "config"), RESTIC_CONTACT_MS, NULL, err)
		     ?: repository_read_history(r, NULL, WORK_TIMEOUT_MS, &all, err);
	const struct retention_terms terms = {request->origin, request->retentions,
					      request->n_retentions, sw_wall_ms()};

	if (rc == 0)
		ids = backup_list_expired(&all, &terms);
	call->reply->n_removed = (uint32_t)sw_strv_len(ids);
	rc = rc ?: repository_forget(r, ids, err);
	rc = rc ?: repository_prune(r, /* may_repack */ false, err);
	rc = rc ?: repository_prune(r, /* may_repack */ true, err);
	if (rc != 0 && restic_could_not_delete(err))
		return sw_wrap(err, "no room was freed in %s", r->target->name);
	return rc;
}

/* ---- testing ---- */

/* Each kind of target words it differently. "file already closed" is about an ssh that has exited. */
static bool says_repository_exists(const char *message)
{
	return strstr(message, "already") != NULL && strstr(message, "already closed") == NULL;
}

/*
 * Creating comes first, because restic 0.18 tries to open a missing repository for 15 minutes. restic
 * refuses to create one where there is one, whatever would keep it from opening that.
 */
static int create_or_open(const struct restic *r, struct sw_error *err)
{
	struct sw_error opening;
	bool exists;
	int rc = repository_run(r, RESTIC_ARGS("init", "--quiet"), RESTIC_CONTACT_MS / 2, NULL,
				err),
	    open_rc;

	if (rc == 0 || sw_error_is_outage(err))
		return rc;
	exists = says_repository_exists(err->msg);
	open_rc =
		repository_run(r, RESTIC_ARGS("cat", "--no-lock", "config"),
			       exists ? RESTIC_CONTACT_MS / 2 : SECOND_OPINION_MS, NULL, &opening);
	if (open_rc == 0 || (!exists && open_rc != SW_EDENIED))
		return open_rc == 0 ? 0 : rc;
	*err = opening;
	return open_rc;
}

static int set_up_and_test(const struct restic *r, Pb__ResticReply *reply, struct sw_error *err)
{
	struct sw_id_text probe = sw_id_format(sw_rand_new_seed());
	sw_autofree char *output = NULL, *tag = sw_asprintf("--tag=test=%s", probe.text);
	struct restic with_input = *r;
	struct sw_error removal;
	const char *id;
	int rc = create_or_open(r, err);

	with_input.input = probe.text;
	rc = rc
		     ?: repository_run(&with_input,
				       RESTIC_ARGS("backup", "--quiet", "--json", "--stdin",
						   "--stdin-filename=probe", tag),
				       RESTIC_CONTACT_MS, &output, err);
	if (rc != 0)
		return rc;
	if ((id = strstr(output, "\"snapshot_id\":\"")) == NULL)
		return sw_fail(err, SW_EPRECOND, "restic did not name the test snapshot");
	sw_autofree char *short_id = sw_strndup(id + strlen("\"snapshot_id\":\""), 8),
			 *read_back = NULL;

	rc = repository_run(r, RESTIC_ARGS("dump", "--no-lock", short_id, "/probe"),
			    RESTIC_CONTACT_MS, &read_back, err);
	if (rc != 0 && sw_error_is_outage(err))
		return rc;
	/* Another failure, such as the lock of a running backup, leaves only a tiny snapshot behind. */
	reply->refuses_deleting = repository_forget(r, RESTIC_ARGS(short_id), &removal) != 0 &&
				  restic_could_not_delete(&removal);
	return rc
		       ?: sw_streq(read_back, probe.text)
			  ? 0
			  : sw_fail(err, SW_ECORRUPT, "the test backup came back changed");
}

/* ---- the call ---- */

static int serve_call(struct worker *w, void *arg, struct sw_error *err)
{
	struct restic_call *call = arg;
	sw_autofree char *work_dir = repository_work_dir(call->duties);
	struct restic r = {w,
			   call->request->target,
			   call->duties->env.run_dir,
			   work_dir,
			   .is_awaited = !call->request->prunes,
			   .patience_ms = SW_OUTAGE_PATIENCE_MS};
	const Pb__ResticRequest *request = call->request;

	if (request->prunes)
		return prune(call, &r, err);
	if (*request->member != 0 || *request->project != 0 || request->lists_latest)
		return list(call, &r, err);
	return set_up_and_test(&r, call->reply, err);
}

static void call_on_caller_gone(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct restic_call *call = arg;

	(void)s, (void)status;
	call->stream = NULL;
	worker_cancel(call->worker);
}

static void call_on_end(void *arg, const struct sw_error *err)
{
	sw_autofree struct restic_call *call = arg;

	call->duties->n_restic_calls--;
	duties_end_target_turn(call->duties, call->turn);
	if (call->stream != NULL) {
		rpc_stream_set_ops(call->stream, NULL, NULL);
		if (err->code == 0)
			rpc_stream_reply(call->stream, &call->reply->base);
		else
			rpc_stream_finish(call->stream, err);
	}
	msg_free(&call->request->base);
	msg_free(&call->reply->base);
}

void target_calls_on_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_end = call_on_caller_gone};
	const Pb__ResticRequest *request = (const Pb__ResticRequest *)m;
	struct duties *d = arg;
	struct restic_call *call;
	struct sw_error err = {0};

	if (request->target == NULL ||
	    (*request->member != 0 && !member_name_is_valid(request->member)))
		sw_fail(&err, SW_EINVAL, "the request is not valid");
	else if (d->n_restic_calls >= CALLS_MAX)
		sw_fail(&err, SW_EFULL, "restic is already running %d times: try again shortly",
			CALLS_MAX);
	if (err.code != 0) {
		rpc_stream_finish(s, &err);
		return;
	}
	d->n_restic_calls++;
	call = sw_new(struct restic_call);
	*call = (struct restic_call){d, s, NULL, msg_clone(m),
				     msg_new(&pb__restic_reply__descriptor)};
	rpc_stream_set_ops(s, &ops, call);
	call->worker = worker_start(d->env.loop, NULL, serve_call, call_on_end, call);
}
