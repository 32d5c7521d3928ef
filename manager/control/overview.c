/*
 * Implements the Overview method, which streams one summary of the cluster's state per second (see
 * manager/overview/overview.h). A "reader" is a client of this method: a dashboard or `swarmctl
 * status`. Any manager can serve the call. Nothing is computed or stored while there are no
 * readers. If a reader is slow, some summaries are skipped, so that its queue does not grow.
 */
#include "manager/overview/overview.h"
#include "base/account.h"
#include "base/str.h"
#include "manager/control/internal.h"
#include "manager/control/operator/rights.h"
#include "proto/format_version.h"
#include "proto/methods.h"
#include "proto/msg.h"

enum {
	READERS_MAX = 32,
	SUMMARY_INTERVAL_MS = 1000,
	TASKS_PER_BATCH = 20000, /* tasks to scan before yielding to the event loop */
	LEADER_QUERY_INTERVAL_MS = 3000,
	LEADER_QUERY_TIMEOUT_MS = 2000
};

struct reader {
	struct sw_list link; /* in control.overview_streams */
	struct control *control;
	struct rpc_stream *stream;
	struct overview *overview;
	char *current_key; /* see overview_context */
	/* A complete copy of the last summary, even if only its changes were sent. */
	Pb__OverviewReply *last_summary;
	/*
	 * The leader's list of unreachable managers, or NULL. Followers don't talk to each other,
	 * so only the leader knows which followers are reachable.
	 */
	Pb__QuorumReply *leader_reply;
	uint64_t next_leader_query_ms; /* earliest time (uv_now) to ask again */
	struct sw_timer timer;
	struct sw_account *account;  /* the method's, which also pays for the timer's work */
	struct sw_refcount refcount; /* counts the timer and any query to the leader */
	bool send_once;              /* the stream ends after the first summary */
};

static void reader_on_closed(struct sw_refcount *refcount)
{
	struct reader *r = container_of(refcount, struct reader, refcount);

	free(r->current_key);
	msg_free((ProtobufCMessage *)r->last_summary);
	msg_free((ProtobufCMessage *)r->leader_reply);
	free(r);
}

static void reader_close(struct reader *r)
{
	sw_list_remove(&r->link);
	overview_free(r->overview);
	sw_timer_close(&r->timer);
	sw_refcount_call_when_zero(&r->refcount, reader_on_closed);
}

static void reader_finish(struct reader *r, const struct sw_error *err)
{
	rpc_stream_set_ops(r->stream, NULL, NULL);
	rpc_stream_finish(r->stream, err);
	reader_close(r);
}

static void reader_on_leader_reply(const ProtobufCMessage *reply, const struct sw_error *status,
				   void *arg)
{
	struct reader *r = arg;

	(void)status;
	msg_free((ProtobufCMessage *)r->leader_reply);
	r->leader_reply = reply != NULL ? msg_clone(reply) : NULL;
	if (!r->refcount.closing) {
		r->next_leader_query_ms = uv_now(r->control->env.loop) + LEADER_QUERY_INTERVAL_MS;
		sw_timer_set(&r->timer, 0);
	}
	sw_refcount_release(&r->refcount);
}

/*
 * Asks the leader which managers are unreachable. Returns true if the query was sent. It is not
 * sent if the last query was too recent, if we are the leader, or if there is no leader.
 */
static bool reader_query_leader(struct reader *r)
{
	static const struct rpc_method quorum_method = {RPC_Control_Quorum};
	const struct control_env *env = &r->control->env;
	Pb__Empty request = PB__EMPTY__INIT;
	struct sw_error ignored = {0};
	struct rpc_channel *channel;

	if (env->leader_channel == NULL || uv_now(env->loop) < r->next_leader_query_ms ||
	    (channel = env->leader_channel(env->arg, &ignored)) == NULL)
		return false;
	sw_refcount_acquire(&r->refcount);
	rpc_call_unary(channel, &quorum_method, &request.base, LEADER_QUERY_TIMEOUT_MS,
		       reader_on_leader_reply, r);
	return true;
}

static size_t reader_list_managers(const struct reader *r,
				   Pb__ManagerStatus out[CLUSTER_MANAGERS_MAX])
{
	const struct control_env *env = &r->control->env;
	size_t n = env->list_managers(env->arg, out, CLUSTER_MANAGERS_MAX);
	bool self_is_follower = false;

	for (size_t i = 0; i < n; i++)
		self_is_follower |= out[i].leader && out[i].node_id != env->self_node_id;
	for (size_t i = 0; self_is_follower && i < n; i++) {
		out[i].reachable = true;
		for (size_t k = 0;
		     r->leader_reply != NULL && k < r->leader_reply->n_unreachable_ids; k++)
			out[i].reachable &= r->leader_reply->unreachable_ids[k] != out[i].raft_id;
		for (size_t k = 0;
		     r->leader_reply != NULL && k < r->leader_reply->n_faulty_managers; k++)
			if (r->leader_reply->faulty_managers[k]->raft_id == out[i].raft_id)
				out[i].fault = r->leader_reply->faulty_managers[k]->fault;
	}
	return n;
}

/* Sends what has changed since the last summary, and takes ownership of the new summary. */
static void reader_send_summary(struct reader *r, Pb__OverviewReply *owned_summary)
{
	sw_automsg Pb__OverviewReply *changes = msg_clone(&owned_summary->base),
				     *previous_summary = r->last_summary;

	r->last_summary = owned_summary;
	if (previous_summary != NULL)
		overview_drop_unchanged(changes, previous_summary);
	changes->read_only = rights_of_call(r->control->env.store, r->stream).is_read_only;
	if (!rpc_stream_send(r->stream, &changes->base) || r->send_once)
		reader_finish(r, NULL);
}

static void reader_on_timer(struct sw_timer *t)
{
	struct reader *r = container_of(t, struct reader, timer);
	const struct proposer *proposer = &r->control->env.proposer;
	Pb__ManagerStatus managers[CLUSTER_MANAGERS_MAX];
	const struct overview_context context = {
		proposer->wall_ms(proposer->arg), managers, reader_list_managers(r, managers),
		leader_get_scheduler(r->control->env.leader), .current_key = r->current_key};
	Pb__OverviewReply *summary;

	if (rpc_stream_queued_bytes(r->stream) > 0) {
		sw_timer_set(t, SUMMARY_INTERVAL_MS);
		return;
	}
	if (reader_query_leader(r))
		return;
	struct sw_account *former = sw_account_switch(r->account);

	summary = overview_build_reply(r->overview, &context, TASKS_PER_BATCH);
	sw_account_switch(former);
	sw_timer_set(t, summary != NULL ? SUMMARY_INTERVAL_MS : 0);
	if (summary != NULL)
		reader_send_summary(r, summary);
}

static void reader_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s, (void)status;
	reader_close(arg);
}

static int check_can_serve(struct control *c, struct sw_error *err)
{
	size_t n_readers = 0;

	sw_list_each (l, &c->overview_streams)
		n_readers++;
	if (n_readers >= READERS_MAX)
		return sw_fail(err, SW_EFULL,
			       "this manager is already serving %d dashboards: close one, or ask "
			       "another manager",
			       READERS_MAX);
	if (store_cluster(c->env.store) == NULL && *c->outage != 0)
		return sw_fail(err, SW_EUNAVAIL, "the cluster's state is not available: %s",
			       c->outage);
	if (c->refcount.closing || store_cluster(c->env.store) == NULL)
		return sw_fail(err, SW_EUNAVAIL, "this manager is starting or stopping: try again");
	return 0;
}

void ctl_on_overview(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	static const struct rpc_stream_ops ops = {.on_end = reader_on_stream_end};
	const Pb__OverviewRequest *request = (const Pb__OverviewRequest *)m;
	struct control *c = arg;
	struct sw_error err;
	struct reader *r;

	if (check_can_serve(c, &err) != 0) {
		rpc_stream_finish(s, &err);
		return;
	}
	r = sw_new(struct reader);
	r->control = c;
	r->stream = s;
	r->account = sw_current_account;
	r->send_once = request->once;
	if (rpc_stream_peer_release(s) >= newest_supported_format)
		r->current_key = sw_strdup(rpc_stream_peer(s)->name);
	r->overview = overview_new(c->env.store, request);
	sw_list_append(&c->overview_streams, &r->link);
	rpc_stream_set_ops(s, &ops, r);
	sw_timer_init(&r->timer, c->env.loop, &r->refcount, reader_on_timer);
	sw_timer_set(&r->timer, 0);
}

void control_end_overview_streams(struct control *c)
{
	struct sw_error err;

	sw_fail(&err, SW_EUNAVAIL, "this manager is stopping");
	sw_list_each_safe (l, &c->overview_streams)
		reader_finish(sw_list_entry(l, struct reader, link), &err);
}
