/* Sends the agents their settings, the roster and their assignments. */
#include "manager/dispatch/dispatcher_internal.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/store/access.h"
#include "proto/cluster.h"
#include "proto/msg.h"

#include <string.h>

enum {
	/*
	 * An Assignments message that exceeds this size is split into parts, so that other messages
	 * can be sent between the parts.
	 */
	PART_BYTES = 1 << 20,
	ASSIGNMENTS_FIELD = 3, /* in ManagerMessage */
	/* Serving thousands of sessions takes seconds, and Raft's heartbeats must go on meanwhile. */
	FLUSH_MS = 5,
	PACED_SESSIONS_MIN = 200,
};
/*
 * One change can mean a large message for every node, as the first published port does. With many
 * sessions, these KiB are paced, or they would fill the link that heartbeats and Raft need too.
 */
static const struct sw_rate_limit paced_kib = {.per_s = 24 << 10, .burst = 8 << 10};

/* Sends the node's role, the managers' addresses and the heartbeat interval. */
static bool send_node_settings(struct session_stream *s)
{
	const Pb__Node *n = store_node(s->dispatcher->env.store, s->node_id);
	Pb__ManagerMessage m = PB__MANAGER_MESSAGE__INIT;
	char **managers = s->dispatcher->env.get_manager_addresses(s->dispatcher->env.arg);
	bool ok;

	m.heartbeat_ms = cluster_heartbeat_ms(store_cluster(s->dispatcher->env.store));
	m.node_id = s->node_id;
	m.removed = n == NULL;
	m.has_role = n != NULL;
	if (n != NULL)
		m.role = access_effective_role(n);
	m.managers = managers;
	while (managers != NULL && managers[m.n_managers] != NULL)
		m.n_managers++;
	ok = rpc_stream_send(s->stream, &m.base);
	for (size_t i = 0; i < m.n_managers; i++)
		free(managers[i]);
	free(managers);
	return ok;
}

static void list_managers(struct dispatcher *d)
{
	struct store_iter it = {0};
	size_t cap = 0;

	d->n_managers = 0;
	for (const struct store_object *object;
	     (object = store_next(d->env.store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		if (access_effective_role((const Pb__Node *)object) != PB__NODE_ROLE__MANAGER)
			continue;
		sw_grow(d->manager_ids, cap, d->n_managers + 1);
		d->manager_ids[d->n_managers++] = object->id;
	}
}

/*
 * Sends the roster: the managers' IDs, the root certificates and the revocations. Omits the
 * revocations of expired certificates, because such certificates are refused anyway.
 */
static bool send_roster(const struct session_stream *s)
{
	const struct store *store = s->dispatcher->env.store;
	Pb__ManagerMessage m = PB__MANAGER_MESSAGE__INIT;
	Pb__Roster roster = PB__ROSTER__INIT;
	Pb__Autolock autolock = PB__AUTOLOCK__INIT;
	const Pb__Node *node = store_node(store, s->node_id);
	sw_autofree char **revoked =
		sw_new_n(char *, store_count(store, PB__KIND__KIND_REVOCATION) + 1);
	const Pb__Cluster *cluster = store_cluster(store);
	struct store_iter revocation_it = {0};
	int64_t now_ms = sw_wall_ms();
	sw_autofree char *roots = NULL;

	if (s->dispatcher->manager_ids == NULL)
		list_managers(s->dispatcher);
	for (const struct store_object *object;
	     (object = store_next(store, PB__KIND__KIND_REVOCATION, &revocation_it)) != NULL;)
		if (((const Pb__Revocation *)object)->expires_ms > now_ms)
			revoked[roster.n_revoked++] = ((const Pb__Revocation *)object)->subject;
	if (cluster != NULL) {
		roots = sw_asprintf(
			"%.*s%.*s", (int)cluster->ca_cert.len, (const char *)cluster->ca_cert.data,
			(int)cluster->former_ca.len, (const char *)cluster->former_ca.data);
		roster.root_certs = (ProtobufCBinaryData){strlen(roots), (uint8_t *)roots};
	}
	if (cluster != NULL && node != NULL) {
		autolock.enabled = cluster->autolock;
		if (access_effective_role(node) == PB__NODE_ROLE__MANAGER)
			autolock.key = cluster->unlock_key;
		m.autolock = &autolock;
	}
	roster.index = store_applied_index(store);
	roster.time_ms = now_ms;
	roster.managers = s->dispatcher->manager_ids;
	roster.n_managers = s->dispatcher->n_managers;
	roster.revoked = revoked;
	m.roster = &roster;
	return rpc_stream_send(s->stream, &m.base);
}

/* Assignments may contain secrets. */
static void wipe(struct sw_buf *b)
{
	if (b->data != NULL)
		explicit_bzero(b->data, b->len);
	sw_buf_fini(b);
}

void to_agents_wipe_assignments(struct session_stream *s)
{
	wipe(&s->packed_assignments);
	s->packed_offset = 0;
}

/*
 * Sends the next part of the assignments. The stream's queue must be empty, so that the part fits.
 */
static void send_part(struct session_stream *s)
{
	size_t remaining = s->packed_assignments.len - s->packed_offset;
	size_t part_len = remaining < PART_BYTES ? remaining : PART_BYTES;
	Pb__ManagerMessage m = PB__MANAGER_MESSAGE__INIT;

	m.assignments_part = (ProtobufCBinaryData){part_len, (uint8_t *)s->packed_assignments.data +
								     s->packed_offset};
	m.last_part = part_len == remaining;
	if (!rpc_stream_send(s->stream, &m.base))
		return;
	s->packed_offset += part_len;
	if (m.last_part)
		to_agents_wipe_assignments(s);
}

static void send_whole(struct session_stream *s)
{
	struct sw_buf m = SW_BUF_INIT(SIZE_MAX);

	msg_append_field(&m, ASSIGNMENTS_FIELD, &s->packed_assignments);
	if (rpc_stream_send_packed(s->stream, m.data, m.len))
		to_agents_wipe_assignments(s);
	wipe(&m);
}

static bool is_paced(const struct dispatcher *d)
{
	return ordered_map_count(&d->sessions) >= PACED_SESSIONS_MIN;
}

/*
 * Sends the agent's next batch of assignments, but only if the stream's queue is empty. Changes
 * that happen in the meantime accumulate in the assigner. To send those, we ask the stream to call
 * us back once its queue has drained.
 */
static void send_assignments(struct session_stream *s)
{
	if (rpc_stream_queued_bytes(s->stream) == 0) {
		if (s->packed_assignments.len == 0 &&
		    !assigner_pack_next_message(s->dispatcher->assigner, s->node_id,
						&s->packed_assignments))
			return;
		if (s->packed_offset == 0 && is_paced(s->dispatcher))
			sw_rate_use(&s->dispatcher->sent_kib, paced_kib, sw_mono_ms(),
				    s->packed_assignments.len >> 10);
		if (s->packed_assignments.len > PART_BYTES)
			send_part(s);
		else
			send_whole(s);
	}
	rpc_stream_notify_when_empty(s->stream);
}

static void session_send_pending(struct session_stream *s)
{
	if (!s->has_hello)
		return;
	if (s->must_send_settings) {
		if (!send_node_settings(s))
			return;
		s->must_send_settings = false;
	}
	if (s->must_send_roster) {
		if (!send_roster(s))
			return;
		s->must_send_roster = false;
	}
	if (!assigner_is_waiting_to_catch_up(s->dispatcher->assigner, s->node_id))
		send_assignments(s);
	else
		sw_list_append(&s->dispatcher->held_back, &s->send_link);
}

void to_agents_queue(struct session_stream *s)
{
	if (!s->is_queued) {
		sw_list_remove(&s->send_link);
		sw_list_append(&s->dispatcher->to_send, &s->send_link);
	}
	s->is_queued = true;
	dispatcher_schedule_flush(s->dispatcher);
}

void to_agents_retry_held_back(struct dispatcher *d)
{
	while (!sw_list_is_empty(&d->held_back))
		to_agents_queue(sw_list_entry(d->held_back.next, struct session_stream, send_link));
}

void to_agents_flush(struct dispatcher *d)
{
	uint64_t deadline_ms = sw_mono_ms() + FLUSH_MS;

	while (!sw_list_is_empty(&d->to_send) && sw_mono_ms() < deadline_ms) {
		struct session_stream *s;

		if (sw_rate_left(&d->sent_kib, paced_kib, sw_mono_ms()) == 0)
			return; /* the heartbeat timer comes back */
		s = sw_list_entry(sw_list_pop(&d->to_send), struct session_stream, send_link);
		s->is_queued = false;
		session_send_pending(s);
	}
	if (!sw_list_is_empty(&d->to_send))
		dispatcher_schedule_flush(d);
}
