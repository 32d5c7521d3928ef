/*
 * Runs a session (a two-way stream) for each agent that is attached to this manager. A session
 * sends the agent its assignments, such as the tasks to run. The session also collects the agent's
 * heartbeats and task statuses, which are forwarded to the leader in reports.
 */
#include "manager/dispatch/dispatcher_internal.h"

#include "base/account.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/list.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/mem.h"
#include "manager/dispatch/sanitize.h"
#include "manager/store/access.h"
#include "proto/cluster.h"
#include "proto/format_version.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/msg_escape.h"
#include "proto/node/clock_skew.h"

#include <string.h>

enum {
	HEARTBEAT_FORWARD_MS = 250, /* how often agents' heartbeats are forwarded to the leader */
	MAX_BEHIND_MS = 3000,       /* how long a session waits for this manager to catch up */
	MAX_ISOLATED_MS = 10000,    /* how long to keep sessions when no leader can be reached */
};
/*
 * The maximum number of task statuses kept for one node. It is enough for 1,000 running tasks plus
 * the older tasks that they have replaced.
 */
enum { MAX_STATUSES = 20000 };
static void dispatcher_on_wake(void *arg, uint64_t node_id)
{
	struct session_stream *s = dispatcher_session(arg, node_id);

	if (s != NULL)
		to_agents_queue(s);
}

static void dispatcher_on_flush(struct sw_deferred *flush)
{
	struct dispatcher *d = container_of(flush, struct dispatcher, flush);
	struct sw_account *former = sw_account_switch(sw_account_named("dispatch"));

	to_agents_flush(d);
	sw_account_switch(former);
	to_leader_flush(d);
}

static void end_session(struct session_stream *s, int code, const char *reason);

/*
 * If this manager has restarted or is cut off from the others, its state may be older than what a
 * node has already received. The node's assignments are then held back. This function keeps trying
 * to send them, and ends the session if the manager has not caught up within MAX_BEHIND_MS.
 */
static void check_held_back_sessions(struct dispatcher *d)
{
	uint64_t now_ms = sw_mono_ms();

	sw_list_each_safe (l, &d->held_back) {
		struct session_stream *s = sw_list_entry(l, struct session_stream, send_link);

		if (now_ms - s->started_at_ms < MAX_BEHIND_MS ||
		    !assigner_is_waiting_to_catch_up(d->assigner, s->node_id))
			to_agents_queue(s);
		else
			end_session(s, SW_EUNAVAIL,
				    "this manager is behind or has no leader: its state may be "
				    "older than what the node has already received");
	}
}

/*
 * Ends the sessions if this manager can't reach a leader, so that the agents try other managers,
 * which may still be in contact with a leader. Even the agent on this host is sent away. If the
 * cluster's CA has been rotated in the meantime, this manager needs a new certificate, and only
 * that agent can fetch one.
 */
static void end_sessions_if_isolated(struct dispatcher *d)
{
	uint64_t now_ms = sw_mono_ms();

	if (d->failing_since_ms == 0 || now_ms - d->failing_since_ms < MAX_ISOLATED_MS)
		return;
	for (uint64_t node_id = 0; (node_id = assigner_next_node(d->assigner, node_id)) != 0;) {
		struct session_stream *s =
			ordered_map_get(&d->sessions, ordered_map_id_key(node_id));

		if (s != NULL && now_ms - s->started_at_ms >= MAX_ISOLATED_MS)
			end_session(s, SW_EUNAVAIL,
				    "this manager can't reach a leader: try another manager");
	}
}

static bool is_sidelined(const struct dispatcher *d)
{
	return d->env.is_sidelined != NULL && d->env.is_sidelined(d->env.arg);
}

static void end_all_sessions(struct dispatcher *d, const char *reason)
{
	while (ordered_map_count(&d->sessions) > 0) {
		struct ordered_map_iter it = ordered_map_begin(&d->sessions);

		end_session(ordered_map_next(&it), SW_EUNAVAIL, reason);
	}
}

static void dispatcher_on_heartbeat_timer(struct sw_timer *t)
{
	struct dispatcher *d = container_of(t, struct dispatcher, heartbeat_timer);

	d->heartbeats_are_due = true;
	to_leader_flush(d);
	if (sw_list_is_empty(&d->to_send))
		assigner_drop_cache(d->assigner);
	else
		dispatcher_schedule_flush(d);
	newcomers_tick(&d->newcomers);
	check_held_back_sessions(d);
	end_sessions_if_isolated(d);
	if (is_sidelined(d))
		end_all_sessions(d, "this manager cannot store changes: try another manager");
	sw_timer_set(t, HEARTBEAT_FORWARD_MS);
}

/* ---- messages from agents ---- */

static void status_entry_free(struct status_entry *entry)
{
	msg_free(&entry->status->base);
	free(entry);
}

static void record_status(struct session_stream *s, const Pb__TaskStatus *status)
{
	struct status_entry *entry =
		ordered_map_get(&s->statuses, ordered_map_id_key(status->task_id));
	Pb__TaskStatus *sanitized;

	if (entry == NULL && ordered_map_count(&s->statuses) >= MAX_STATUSES)
		return;
	sanitized = sanitize_status(s->dispatcher->env.store, s->node_id, status);
	if (sanitized == NULL ||
	    (entry != NULL && msg_equal(&entry->status->base, &sanitized->base))) {
		msg_free(sanitized != NULL ? &sanitized->base : NULL);
		return;
	}
	if (entry == NULL) {
		entry = sw_new(struct status_entry);
		ordered_map_set(&s->statuses, ordered_map_id_key(status->task_id), entry);
	} else {
		msg_free(&entry->status->base);
	}
	entry->status = sanitized;
	entry->sent = false;
	s->has_unsent_data = true;
}

static void handle_hello(struct session_stream *s, const Pb__AgentHello *hello)
{
	if (hello->description != NULL) {
		msg_free(s->description != NULL ? &s->description->base : NULL);
		s->description = msg_clone_escaped(&hello->description->base);
		s->description_sent = false;
	}
	s->heartbeat_pending = s->has_unsent_data = true;
	if (s->has_hello)
		return;
	s->has_hello = s->must_send_settings = s->must_send_roster = true;
	/* `last_version` is the Raft index of the last assignments that the agent received. */
	assigner_attach(s->dispatcher->assigner, s->node_id,
			hello->last_version != 0 ? hello->last_version : ASSIGNER_INDEX_UNKNOWN);
	assigner_resume_views(s->dispatcher->assigner, s->node_id, hello->held_views);
	sw_info("agent attached", SW_ID("node", s->node_id));
}

static void mark_statuses_unsent(struct session_stream *s)
{
	struct ordered_map_iter it = ordered_map_begin(&s->statuses);

	for (struct status_entry *entry; (entry = ordered_map_next(&it)) != NULL;)
		entry->sent = false;
	s->has_unsent_data = true;
	s->must_resend_statuses = false;
}

static void check_clock(struct session_stream *s, const Pb__AgentMessage *heartbeat)
{
	const struct dispatcher_env *env = &s->dispatcher->env;
	Pb__ManagerMessage answer = PB__MANAGER_MESSAGE__INIT;

	/* An agent that does not read must not make the queue grow. */
	if (env->leader_clock_ms == NULL || rpc_stream_queued_bytes(s->stream) > 0)
		return;
	answer.leader_clock_ms = env->leader_clock_ms(env->arg);
	if (answer.leader_clock_ms != 0 &&
	    clock_verdict_is_doubtful(heartbeat->clock_ms, heartbeat->clock_is_off,
				      answer.leader_clock_ms))
		(void)!rpc_stream_send(s->stream,
				       &answer.base); /* the next heartbeat tries again */
}

static void session_on_message(struct rpc_stream *stream, const ProtobufCMessage *m, void *arg)
{
	struct session_stream *s = arg;
	const Pb__AgentMessage *message = (const Pb__AgentMessage *)m;
	struct sw_error err;

	(void)stream;
	if (message->hello != NULL && message->hello->description != NULL &&
	    (check_description_limits(message->hello->description, &err) != 0 ||
	     format_check_program_not_too_old(message->hello->description->format_version,
					      store_cluster(s->dispatcher->env.store),
					      &err) != 0)) {
		end_session(s, err.code, err.msg);
		return;
	}
	s->heartbeat_pending = s->heard_from_agent = true;
	if (message->clock_ms != 0 && s->has_hello && message->hello == NULL)
		check_clock(s, message);
	if (s->must_resend_statuses)
		mark_statuses_unsent(s);
	if (message->hello != NULL)
		handle_hello(s, message->hello);
	for (size_t i = 0; i < message->n_statuses; i++)
		record_status(s, message->statuses[i]);
	for (size_t i = 0; i < message->n_acks; i++)
		assigner_ack_network_view(s->dispatcher->assigner, s->node_id,
					  message->acks[i]->network_id, message->acks[i]->version);
	/* The leader may be waiting for these acknowledgments before it lets a task stop. */
	if (s->has_unsent_data || message->n_acks > 0)
		to_leader_queue(s);
}

static void session_free(struct session_stream *s)
{
	struct dispatcher *d = s->dispatcher;
	struct ordered_map_iter it = ordered_map_begin(&s->statuses);

	if (ordered_map_get(&d->sessions, ordered_map_id_key(s->node_id)) == s) {
		ordered_map_remove(&d->sessions, ordered_map_id_key(s->node_id));
		assigner_detach(d->assigner, s->node_id);
	}
	for (struct status_entry *entry; (entry = ordered_map_next(&it)) != NULL;)
		status_entry_free(entry);
	ordered_map_fini(&s->statuses);
	sw_list_remove(&s->send_link);
	sw_list_remove(&s->report_link);
	to_agents_wipe_assignments(s);
	msg_free(s->description != NULL ? &s->description->base : NULL);
	free(s);
}

static void session_on_end(struct rpc_stream *stream, const struct sw_error *status, void *arg)
{
	struct session_stream *s = arg;

	(void)stream;
	sw_info("agent detached", SW_ID("node", s->node_id), SW_ERR(status));
	session_free(s);
}

static void session_on_half_close(struct rpc_stream *stream, void *arg)
{
	(void)arg;
	rpc_stream_finish(stream, NULL);
}

static void session_on_writable(struct rpc_stream *stream, void *arg)
{
	(void)stream;
	to_agents_queue(arg);
}

static const struct rpc_stream_ops session_ops = {
	.on_message = session_on_message,
	.on_half_close = session_on_half_close,
	.on_writable = session_on_writable,
	.on_end = session_on_end,
};

static void end_session(struct session_stream *s, int code, const char *reason)
{
	struct sw_error err;

	sw_fail(&err, code, "%s", reason);
	rpc_stream_set_ops(s->stream, NULL, NULL);
	rpc_stream_finish(s->stream, &err);
	session_free(s);
}

static void dispatcher_on_admitted(struct newcomers *newcomers, struct rpc_stream *stream,
				   const Pb__AgentMessage *first)
{
	struct dispatcher *d = container_of(newcomers, struct dispatcher, newcomers);
	uint64_t node_id = rpc_stream_peer(stream)->node_id;
	struct session_stream *s = ordered_map_get(&d->sessions, ordered_map_id_key(node_id));

	if (s != NULL)
		end_session(s, SW_ECANCELED, "the agent has opened a newer session");
	s = sw_new(struct session_stream);
	s->dispatcher = d;
	s->stream = stream;
	s->node_id = node_id;
	s->started_at_ms = sw_mono_ms();
	s->packed_assignments.max = SIZE_MAX;
	ordered_map_set(&d->sessions, ordered_map_id_key(node_id), s);
	rpc_stream_set_ops(stream, &session_ops, s);
	session_on_message(stream, &first->base, s);
}

static void dispatcher_on_session(struct rpc_stream *stream, const ProtobufCMessage *m, void *arg)
{
	struct dispatcher *d = arg;
	uint64_t node_id = rpc_stream_peer(stream)->node_id;
	struct sw_error err;

	(void)m;
	if (d->refcount.closing || store_cluster(d->env.store) == NULL || is_sidelined(d)) {
		sw_fail(&err, SW_EUNAVAIL, "this manager is not ready: try another manager");
		rpc_stream_finish(stream, &err);
		return;
	}
	/* A follower that is behind may not know about a new node yet. The agent will retry. */
	if (node_id == 0 || store_node(d->env.store, node_id) == NULL) {
		sw_fail(&err, SW_ENOTFOUND, "node %s does not belong to this cluster",
			sw_id_format(node_id).text);
		rpc_stream_finish(stream, &err);
		return;
	}
	newcomers_add(&d->newcomers, stream);
}

const struct rpc_method dispatcher_methods[] = {
	{RPC_Dispatch_Session, RPC_ROLE_WORKER | RPC_ROLE_MANAGER, RPC_NOT_ROUTED,
	 dispatcher_on_session, AGENT_MESSAGE_MAX},
	{0},
};

/* ---- changes in the cluster ---- */

static void broadcast_node_settings(struct dispatcher *d)
{
	struct ordered_map_iter it = ordered_map_begin(&d->sessions);

	for (struct session_stream *s; (s = ordered_map_next(&it)) != NULL;) {
		s->must_send_settings = true;
		to_agents_queue(s);
	}
}

static void broadcast_roster(struct dispatcher *d)
{
	struct ordered_map_iter it = ordered_map_begin(&d->sessions);

	free(take_ptr(&d->manager_ids));
	for (struct session_stream *s; (s = ordered_map_next(&it)) != NULL;) {
		s->must_send_roster = true;
		to_agents_queue(s);
	}
}

static void dispatcher_on_change(void *arg, const struct store_change *c, uint64_t index)
{
	struct dispatcher *d = arg;
	struct session_stream *s;
	struct status_entry *entry;

	(void)index;
	to_agents_retry_held_back(d);
	if (access_is_affected_by(c))
		broadcast_roster(d);
	if (c->kind == PB__KIND__KIND_CLUSTER &&
	    !cluster_equal_ignoring_webhooks((const Pb__Cluster *)c->old,
					     (const Pb__Cluster *)c->new))
		broadcast_node_settings(d); /* the heartbeat interval may have changed */
	if (c->kind == PB__KIND__KIND_NODE &&
	    (s = ordered_map_get(&d->sessions, ordered_map_id_key(c->id))) != NULL) {
		const Pb__Node *old = (const Pb__Node *)c->old, *updated = (const Pb__Node *)c->new;

		if (updated == NULL ||
		    (old != NULL && access_effective_role(old) != access_effective_role(updated))) {
			s->must_send_settings = true;
			to_agents_queue(s);
		}
		if (old != NULL && updated != NULL &&
		    descriptions_name_different_hosts(old->description, updated->description) &&
		    descriptions_name_different_hosts(s->description, updated->description))
			end_session(s, SW_ECANCELED,
				    "the node has a newer session on another manager");
	}
	if (c->kind == PB__KIND__KIND_TASK && c->new == NULL &&
	    (s = ordered_map_get(&d->sessions,
				 ordered_map_id_key(((const Pb__Task *)c->old)->node_id))) !=
		    NULL &&
	    (entry = ordered_map_remove(&s->statuses, ordered_map_id_key(c->id))) != NULL)
		status_entry_free(entry);
}

/* Loading a Raft snapshot may have changed roles, keys and revocations. */
static void dispatcher_on_reset(void *arg)
{
	broadcast_node_settings(arg);
	broadcast_roster(arg);
}

static bool advances_task_state(const struct dispatcher *d, const Pb__TaskStatus *status)
{
	const Pb__Task *t = store_task(d->env.store, status->task_id);

	return t != NULL && status->state > t->state;
}

/*
 * A session may look open although its agent has moved to another manager, for example after a
 * change of address. Resending that session's statuses could overwrite newer ones. So statuses are
 * resent only after the agent's next message proves that the session is alive. The exception is a
 * status that advances a task's state: states never move backward, so it is safe to resend at once.
 */
void dispatcher_resend_reports(struct dispatcher *d)
{
	struct ordered_map_iter it = ordered_map_begin(&d->sessions);

	for (struct session_stream *s; (s = ordered_map_next(&it)) != NULL;) {
		struct ordered_map_iter status_it = ordered_map_begin(&s->statuses);

		s->heartbeat_pending = s->must_resend_statuses = true;
		to_leader_queue(s);
		for (struct status_entry *entry; (entry = ordered_map_next(&status_it)) != NULL;)
			if (advances_task_state(d, entry->status))
				entry->sent = false;
	}
}

void dispatcher_on_managers_changed(struct dispatcher *d)
{
	broadcast_node_settings(d);
}

/* ---- lifecycle ---- */

struct dispatcher *dispatcher_new(const struct dispatcher_env *env)
{
	struct dispatcher *d = sw_new(struct dispatcher);

	d->env = *env;
	d->newcomers = (struct newcomers){
		.env = &d->env, .refcount = &d->refcount, .on_admitted = dispatcher_on_admitted};
	sw_list_init(&d->to_send);
	sw_list_init(&d->held_back);
	sw_list_init(&d->to_report);
	d->assigner = assigner_new(env->store);
	assigner_set_wake_callback(d->assigner, dispatcher_on_wake, d);
	sw_deferred_init(&d->flush, env->loop, &d->refcount, dispatcher_on_flush);
	sw_timer_init(&d->heartbeat_timer, env->loop, &d->refcount, dispatcher_on_heartbeat_timer);
	sw_timer_set(&d->heartbeat_timer, HEARTBEAT_FORWARD_MS);
	d->watcher = (struct store_watcher){
		.on_change = dispatcher_on_change, .on_reset = dispatcher_on_reset, .arg = d};
	store_watch(env->store, &d->watcher);
	return d;
}

static void dispatcher_on_closed(struct sw_refcount *refcount)
{
	struct dispatcher *d = container_of(refcount, struct dispatcher, refcount);
	void (*cb)(void *) = d->on_closed;
	void *arg = d->on_closed_arg;

	ordered_map_fini(&d->sessions);
	assigner_free(d->assigner);
	free(d->manager_ids);
	free(d);
	cb(arg);
}

void dispatcher_close(struct dispatcher *d, void (*cb)(void *), void *arg)
{
	d->on_closed = cb;
	d->on_closed_arg = arg;
	newcomers_close(&d->newcomers);
	store_unwatch(d->env.store, &d->watcher);
	end_all_sessions(d, "this manager is stopping: try another manager");
	sw_deferred_close(&d->flush);
	sw_timer_close(&d->heartbeat_timer);
	sw_refcount_call_when_zero(&d->refcount, dispatcher_on_closed);
}
