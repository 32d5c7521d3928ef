/*
 * The leader calls the agents whose heartbeats are missing, and tells them its address. That brings
 * back the nodes that know only addresses which the managers no longer have. If a node stays down,
 * what the call has shown is added to the node's message.
 */
#include "manager/internal.h"

#include "base/clock.h"
#include "base/str.h"
#include "manager/leader/liveness.h"
#include "manager/store/reasons.h"
#include "proto/condition/texts.h"
#include "proto/format_version.h"
#include "proto/methods.h"
#include "proto/msg.h"
#include "proto/msg_escape.h"

#include <string.h>

enum {
	TICK_MS = 500,
	CALLS_MAX = 64, /* at a time */
	OVERDUE_NODES_MAX = 1024,
	CONNECT_TIMEOUT_MS = 1500,
	CALL_TIMEOUT_MS = 4000,
	FIRST_PAUSE_MS = 2000,
	MAX_PAUSE_MS = 30000,
	OBSTACLE_MAX_BYTES = 300,
	/* A node is marked down within this time after its managers have moved. */
	MOVE_TO_DOWN_MS = 5 * 60 * 1000,
};

static const struct rpc_method recall_method = {RPC_Peer_Recall};

/* A node whose heartbeats are missing. */
struct recall {
	struct manager *manager;
	uint64_t node_id;
	struct rpc_channel *channel; /* NULL between calls */
	uint64_t next_call_ms, pause_ms;
	uint64_t last_tick; /* the latest tick that found the node silent */
	bool is_closing;    /* the call has ended, and `channel` is being closed */
	bool is_down;
};

static bool is_down_and_silent(const Pb__Node *n)
{
	return n != NULL && n->state == PB__NODE_STATE__NODE_DOWN &&
	       n->reason == PB__NODE_REASON__NODE_SILENT;
}

/* Whether every manager may have changed its address since `n` last had a session. */
static bool have_managers_moved(const struct store *s, const Pb__Node *n)
{
	struct store_iter it = {0};

	for (const struct store_object *o; (o = store_next(s, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__Node *manager = (const Pb__Node *)o;

		if (manager->raft_id != 0 &&
		    (manager->address_changed_ms <= n->address_changed_ms ||
		     manager->address_changed_ms < n->state_ms - MOVE_TO_DOWN_MS))
			return false;
	}
	return true;
}

/* `reply` is NULL if the call has failed. The caller frees the result. */
static char *explain_silence(const struct store *s, const Pb__Node *n, const char *own_address,
			     const Pb__RecallReply *reply, const struct sw_error *status)
{
	struct sw_error refusal;

	if (reply != NULL && *reply->obstacle != 0) {
		sw_autofree char *obstacle = sw_shorten(reply->obstacle, OBSTACLE_MAX_BYTES);

		return sw_asprintf(NODE_SILENT_MESSAGE ", which is running and reports: %s",
				   obstacle);
	}
	/* A restore lifts the format without its nodes, and the oldest agents name no obstacle. */
	if (format_check_program_not_too_old(n->description->format_version, store_cluster(s),
					     &refusal) != 0)
		return sw_asprintf(NODE_SILENT_MESSAGE ", and %s", refusal.msg);
	if (reply == NULL && strstr(status->msg, PKI_CLOCK_ADVICE) != NULL)
		return sw_strdup(
			NODE_SILENT_MESSAGE
			", which is running, but disagrees with the leader about whether a "
			"certificate is valid now: " PKI_CLOCK_ADVICE);
	if (reply == NULL && have_managers_moved(s, n))
		return sw_asprintf(
			NODE_SILENT_MESSAGE
			", which could not be told that the manager's address is now %s: "
			"run \"swarmctl rejoin %s\" on the node",
			own_address, own_address);
	return sw_strdup(NODE_SILENT_MESSAGE);
}

/* If the write has failed, the next call repeats it. */
static void message_on_written(void *arg, int rc, const struct sw_error *err)
{
	(void)arg, (void)rc, (void)err;
}

static void record_outcome(struct manager *m, const Pb__Node *n, const ProtobufCMessage *answer,
			   const struct sw_error *status)
{
	sw_automsg Pb__RecallReply *reply = answer != NULL ? msg_clone_escaped(answer) : NULL;
	sw_autofree char *message =
		explain_silence(m->store, n, m->options.advertise_address, reply, status);
	struct store_tx *tx;

	if (sw_streq(message, n->message))
		return;
	tx = store_tx_new(m->store, sw_wall_ms());
	node_set_message(tx, store_tx_edit(tx, PB__KIND__KIND_NODE, n->id),
			 PB__NODE_REASON__NODE_SILENT, message);
	manager_propose(m, tx, message_on_written, NULL);
	store_tx_free(tx);
}

static void recall_on_channel_closed(void *arg)
{
	struct recall *r = arg;
	struct manager *m = r->manager;

	r->channel = NULL;
	r->next_call_ms = sw_mono_ms() + r->pause_ms;
	r->pause_ms = r->pause_ms * 2 < MAX_PAUSE_MS ? r->pause_ms * 2 : MAX_PAUSE_MS;
	m->recalls.n_calls--;
	if (m->recalls.is_closed)
		free(r);
	sw_refcount_release(&m->refcount);
}

static void recall_on_reply(const ProtobufCMessage *reply, const struct sw_error *status, void *arg)
{
	struct recall *r = arg;
	struct manager *m = r->manager;
	const Pb__Node *n = store_node(m->store, r->node_id);

	if (m->recalls.is_closed)
		return;
	if (m->is_leader && is_down_and_silent(n))
		record_outcome(m, n, reply, status);
	r->is_closing = true;
	rpc_channel_close(r->channel, recall_on_channel_closed, r);
}

/* Each call has its own channel, so that an error is never that of an earlier attempt. */
static void recall_start_call(struct recall *r, const Pb__NodeDescription *d)
{
	struct manager *m = r->manager;
	const char *own_address = r->node_id == m->node_id ? m->options.local_address : NULL;
	sw_autofree char *address = sw_asprintf("%s:%u", own_address ?: d->address, d->peer_port);
	const struct rpc_channel_options options = {.address = address,
						    .tls = m->tls,
						    .max_message_bytes = 4096,
						    .connect_timeout_ms = CONNECT_TIMEOUT_MS,
						    .fail_fast = true,
						    .node_id = r->node_id};
	Pb__RecallRequest request = PB__RECALL_REQUEST__INIT;

	request.manager = (char *)m->options.advertise_address;
	m->recalls.n_calls++;
	sw_refcount_acquire(&m->refcount);
	r->is_closing = false;
	r->channel = rpc_channel_new(m->loop, &options);
	rpc_call_unary(r->channel, &recall_method, &request.base, CALL_TIMEOUT_MS, recall_on_reply,
		       r);
}

static void recall_if_due(struct manager *m, const Pb__Node *n)
{
	struct recall *r = ordered_map_get(&m->recalls.nodes, ordered_map_id_key(n->id));
	bool is_down = n->state == PB__NODE_STATE__NODE_DOWN;

	if (n->description == NULL || n->description->peer_port == 0)
		return;
	if (r == NULL) {
		r = sw_new(struct recall);
		*r = (struct recall){.manager = m, .node_id = n->id, .pause_ms = FIRST_PAUSE_MS};
		ordered_map_set(&m->recalls.nodes, ordered_map_id_key(n->id), r);
	}
	r->last_tick = m->recalls.n_ticks;
	if (is_down != r->is_down) { /* the node's message should not wait for a long pause */
		r->is_down = is_down;
		r->next_call_ms = 0;
		r->pause_ms = FIRST_PAUSE_MS;
	}
	if (r->channel == NULL && sw_mono_ms() >= r->next_call_ms && m->recalls.n_calls < CALLS_MAX)
		recall_start_call(r, n->description);
}

static void forget_nodes_that_are_back(struct recalls *recalls)
{
	struct ordered_map_iter it = ordered_map_begin(&recalls->nodes);

	for (struct recall *r; (r = ordered_map_next(&it)) != NULL;) {
		if (r->last_tick == recalls->n_ticks || r->channel != NULL)
			continue;
		free(ordered_map_remove(&recalls->nodes, it.key));
		ordered_map_resume(&it);
	}
}

/* Overdue nodes come first: their tasks are not replaced if they are back in time. */
static void recalls_on_tick(struct sw_timer *t)
{
	struct manager *m = container_of(t, struct manager, recalls.timer);
	uint64_t overdue[OVERDUE_NODES_MAX];
	size_t n_overdue = leader_list_overdue_nodes(m->leader, overdue, OVERDUE_NODES_MAX);
	struct store_iter it = {0};

	m->recalls.n_ticks++;
	for (size_t i = 0; i < n_overdue; i++)
		recall_if_due(m, store_node(m->store, overdue[i]));
	for (const struct store_object *o;
	     m->is_leader && (o = store_next(m->store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (is_down_and_silent((const Pb__Node *)o))
			recall_if_due(m, (const Pb__Node *)o);
	forget_nodes_that_are_back(&m->recalls);
	if (m->is_leader)
		sw_timer_set(t, sw_ms_until_next_period(TICK_MS));
}

void recalls_init(struct manager *m)
{
	sw_timer_init(&m->recalls.timer, m->loop, &m->refcount, recalls_on_tick);
}

void recalls_begin_term(struct manager *m)
{
	if (!m->recalls.is_closed)
		sw_timer_set(&m->recalls.timer, TICK_MS);
}

void recalls_close(struct manager *m)
{
	struct ordered_map_iter it = ordered_map_begin(&m->recalls.nodes);

	m->recalls.is_closed = true;
	sw_timer_close(&m->recalls.timer);
	for (struct recall *r; (r = ordered_map_next(&it)) != NULL;)
		if (r->channel == NULL)
			free(r);
		else if (!r->is_closing)
			rpc_channel_close(r->channel, recall_on_channel_closed, r);
	ordered_map_fini(&m->recalls.nodes);
}
