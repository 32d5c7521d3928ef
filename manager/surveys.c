/*
 * After a restore, the leader has each target's list read, until that works. It then looks after the
 * records of newer backups until none is left (manager/data/newer_backups.h).
 */
#include "manager/internal.h"

#include "base/clock.h"
#include "base/str.h"
#include "manager/data/newer_backups.h"
#include "manager/volumes/backup/origin.h"
#include "manager/volumes/requests.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum {
	TICK_MS = 500,
	CONNECT_TIMEOUT_MS = 3000,
	CALL_TIMEOUT_MS = 10 * 60 * 1000,
	FIRST_PAUSE_MS = 1000,
	MAX_PAUSE_MS = 60000,
};

/* The attempts to read one target's list. */
struct survey_call {
	struct manager *manager;
	uint64_t target_id;
	Pb__BackupTargetSpec *spec;  /* of the latest attempt, or NULL */
	struct rpc_channel *channel; /* NULL between attempts */
	struct sw_backoff backoff;
	uint64_t next_call_ms;
	bool is_closing; /* the call has ended, and `channel` is being closed */
};

static void survey_call_free(struct survey_call *call)
{
	msg_cleanup(&call->spec);
	free(call);
}

/* If the write has failed, a later tick repeats it. */
static void surveys_on_written(void *arg, int rc, const struct sw_error *err)
{
	(void)arg, (void)rc, (void)err;
}

static void propose_and_free(struct manager *m, struct store_tx *tx)
{
	if (!store_tx_is_empty(tx))
		manager_propose(m, tx, surveys_on_written, NULL);
	store_tx_free(tx);
}

/* `list` is NULL if the attempt has failed. */
static void record_outcome(const struct survey_call *call, const Pb__ResticReply *list,
			   const struct sw_error *status)
{
	struct manager *m = call->manager;
	const Pb__BackupTarget *target = (const Pb__BackupTarget *)store_get(
		m->store, PB__KIND__KIND_BACKUP_TARGET, call->target_id);

	if (target == NULL || !newer_backups_awaits_list(target) ||
	    !msg_equal(&target->spec->base, &call->spec->base))
		return;
	struct store_tx *tx = store_tx_new(m->store, sw_wall_ms());
	sw_autofree char *origin = origin_of_cluster(store_cluster(m->store));

	if (list != NULL) {
		newer_backups_record_list(tx, target->id, origin, list);
	} else if (!sw_streq(target->survey->error, status->msg)) {
		Pb__BackupTarget *edited =
			store_tx_edit(tx, PB__KIND__KIND_BACKUP_TARGET, target->id);

		msg_set_str(&edited->survey->error, status->msg);
	}
	propose_and_free(m, tx);
}

static void survey_call_on_channel_closed(void *arg)
{
	struct survey_call *call = arg;
	struct manager *m = call->manager;

	call->channel = NULL;
	call->next_call_ms = sw_mono_ms() + sw_backoff_next(&call->backoff, &m->rand);
	if (m->surveys.is_closed)
		survey_call_free(call);
	sw_refcount_release(&m->refcount);
}

static void survey_call_on_reply(const ProtobufCMessage *reply, const struct sw_error *status,
				 void *arg)
{
	struct survey_call *call = arg;

	if (call->manager->surveys.is_closed)
		return;
	if (call->manager->is_leader)
		record_outcome(call, (const Pb__ResticReply *)reply, status);
	call->is_closing = true;
	rpc_channel_close(call->channel, survey_call_on_channel_closed, call);
}

static void survey_call_start(struct survey_call *call, const Pb__Node *runner)
{
	static const struct rpc_method method = {RPC_Peer_Restic};
	struct manager *m = call->manager;
	const char *own_address = runner->id == m->node_id ? m->options.local_address : NULL;
	sw_autofree char *address =
		sw_asprintf("%s:%u", own_address ?: runner->description->address,
			    runner->description->peer_port);
	const struct rpc_channel_options options = {.address = address,
						    .tls = m->tls,
						    .connect_timeout_ms = CONNECT_TIMEOUT_MS,
						    .fail_fast = true,
						    .node_id = runner->id};
	Pb__ResticRequest request = PB__RESTIC_REQUEST__INIT;

	request.target = call->spec;
	request.lists_latest = true;
	sw_refcount_acquire(&m->refcount);
	call->is_closing = false;
	call->channel = rpc_channel_new(m->loop, &options);
	rpc_call_unary(call->channel, &method, &request.base, CALL_TIMEOUT_MS, survey_call_on_reply,
		       call);
}

static struct survey_call *need_call(struct manager *m, uint64_t target_id)
{
	struct survey_call *call =
		ordered_map_get(&m->surveys.calls, ordered_map_id_key(target_id));

	if (call == NULL) {
		call = sw_new(struct survey_call);
		*call = (struct survey_call){m, target_id,
					     .backoff = {FIRST_PAUSE_MS, MAX_PAUSE_MS}};
		ordered_map_set(&m->surveys.calls, ordered_map_id_key(target_id), call);
	}
	return call;
}

/* A target that an operator has just corrected is tried at once. */
static void read_list_if_due(struct manager *m, const Pb__BackupTarget *target)
{
	struct survey_call *call = need_call(m, target->id);
	bool is_changed = call->spec == NULL || !msg_equal(&call->spec->base, &target->spec->base);
	const Pb__Node *runner = NULL;
	struct sw_error err;

	if (call->channel != NULL || (!is_changed && sw_mono_ms() < call->next_call_ms))
		return;
	msg_cleanup(&call->spec);
	call->spec = msg_clone_of(Pb__BackupTargetSpec, target->spec);
	if (volumes_find_runner(m->store, target->spec, &runner, &err) == 0)
		survey_call_start(call, runner);
	else
		record_outcome(call, NULL, &err);
}

static void surveys_on_tick(struct sw_timer *t)
{
	struct manager *m = container_of(t, struct manager, surveys.timer);
	const struct store_object *o;
	bool has_work = false;

	/* A proposal may be applied at once, which would spoil an iterator. */
	for (uint64_t id = 0;
	     m->is_leader &&
	     (o = store_next_after(m->store, PB__KIND__KIND_BACKUP_TARGET, id)) != NULL;) {
		const Pb__BackupTarget *target = (const Pb__BackupTarget *)o;

		id = target->id;
		if (newer_backups_awaits_list(target)) {
			has_work = true;
			read_list_if_due(m, target);
		} else if (target->survey != NULL && target->survey->n_unseen > 0) {
			struct store_tx *tx = store_tx_new(m->store, sw_wall_ms());

			has_work = true;
			newer_backups_tidy(tx, target);
			propose_and_free(m, tx);
		}
	}
	if (has_work)
		sw_timer_set(t, sw_ms_until_next_period(TICK_MS));
}

void surveys_init(struct manager *m)
{
	sw_timer_init(&m->surveys.timer, m->loop, &m->refcount, surveys_on_tick);
}

void surveys_begin_term(struct manager *m)
{
	if (!m->surveys.is_closed)
		sw_timer_set(&m->surveys.timer, TICK_MS);
}

void surveys_close(struct manager *m)
{
	struct ordered_map_iter it = ordered_map_begin(&m->surveys.calls);

	m->surveys.is_closed = true;
	sw_timer_close(&m->surveys.timer);
	for (struct survey_call *call; (call = ordered_map_next(&it)) != NULL;)
		if (call->channel == NULL)
			survey_call_free(call);
		else if (!call->is_closing)
			rpc_channel_close(call->channel, survey_call_on_channel_closed, call);
	ordered_map_fini(&m->surveys.calls);
}
