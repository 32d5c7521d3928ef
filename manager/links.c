/*
 * Maintains a link to each of the other managers, which are the members of the Raft group. A link
 * has two channels. One carries Raft frames and agents' reports. The other carries calls that are
 * forwarded to the leader.
 *
 * A member's address is listed in the Raft configuration, and the member also announces it whenever
 * it connects to us. If the two disagree, the more recent one wins. The configuration alone would
 * not be enough: if all addresses change at once, the members must find each other before they can
 * agree on a new configuration.
 */
#include "manager/internal.h"

#include "base/clock.h"
#include "base/id.h"
#include "base/log.h"
#include "base/str.h"
#include "proto/methods.h"

#include <stdio.h>
#include <string.h>

enum { ALIVE_MS = 2000 };

static void links_on_stream(struct rpc_stream *s, const ProtobufCMessage *msg, void *arg);

/* The methods that managers call on each other. */
const struct rpc_method raft_methods[] = {
	[RAFT_STREAM] = {RPC_Raft_Stream,
			 RPC_ROLE_MANAGER | RPC_ROLE_WORKER, /* see refuse_former_member */
			 RPC_NOT_ROUTED, links_on_stream},
	[RAFT_JOIN] = {RPC_Raft_Join, RPC_ROLE_MANAGER, RPC_NOT_ROUTED, membership_on_join},
	[RAFT_STATUS] = {RPC_Raft_Status, RPC_ROLE_MANAGER, RPC_NOT_ROUTED,
			 batches_on_agent_reports},
	{0},
};

static struct member_link *find_link(const struct manager *m, uint64_t raft_id)
{
	return ordered_map_get(&m->links, ordered_map_id_key(raft_id));
}

/* ---- outgoing frames ---- */

static void outbound_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct member_link *l = arg;

	(void)s;
	l->stream = NULL;
	if (status->code == SW_EREVOKED && !l->manager->refcount.closing)
		consensus_on_membership_revoked(l->manager->consensus);
}

static const struct rpc_stream_ops outbound_ops = {.on_end = outbound_on_end};

/* Opens the outgoing stream and sends its first frame, which identifies us. */
static bool open_stream(struct member_link *l)
{
	Pb__RaftFrame hello = PB__RAFT_FRAME__INIT;
	struct rpc_stream *s =
		rpc_call(l->channel, &raft_methods[RAFT_STREAM], 0, &outbound_ops, l);

	hello.raft_id = l->manager->raft_id;
	hello.address = (char *)l->manager->options.advertise_address;
	hello.receiver_id = l->raft_id;
	l->stream = s;
	return rpc_stream_send(s, &hello.base);
}

/* ---- links ---- */

static void link_on_state_change(struct rpc_channel *c, bool up, const struct sw_error *reason,
				 void *arg)
{
	struct member_link *l = arg;

	(void)c;
	if (!up && reason->code != SW_ECANCELED && !l->manager->refcount.closing &&
	    l->manager->consensus != NULL)
		consensus_on_peer_lost(l->manager->consensus, l->raft_id);
}

/*
 * Checks the peer of an outgoing connection. Without this check, a removed manager could obtain the
 * Raft log by taking over a member's address.
 */
static int admit_link_peer(void *arg, struct rpc_peer *peer, struct sw_error *err)
{
	return ca_admit(((struct member_link *)arg)->manager->ca, peer, err);
}

static struct member_link *link_add(struct manager *m, uint64_t raft_id, const char *address)
{
	struct member_link *l = sw_new(struct member_link);
	struct rpc_channel_options options = {
		.address = address,
		.tls = m->tls,
		.max_message_bytes = 16 << 20,
		.connect_timeout_ms = 1000,
		.on_state_change = link_on_state_change,
		.admit_peer = admit_link_peer,
		.arg = l,
	};

	l->manager = m;
	l->raft_id = raft_id;
	snprintf(l->address, sizeof l->address, "%s", address);
	l->channel = rpc_channel_new(m->loop, &options);
	rpc_channel_keep_connected(l->channel, true);
	options.on_state_change = NULL;
	l->forwarding_channel = rpc_channel_new(m->loop, &options);
	rpc_channel_keep_connected(l->forwarding_channel, true);
	ordered_map_set(&m->links, ordered_map_id_key(raft_id), l);
	return l;
}

static void link_on_closed(void *arg)
{
	struct member_link *l = arg;
	struct manager *m = l->manager;

	if (--l->n_closing > 0)
		return;
	free(l);
	sw_refcount_release(&m->refcount);
}

static void link_remove(struct member_link *l)
{
	ordered_map_remove(&l->manager->links, ordered_map_id_key(l->raft_id));
	sw_refcount_acquire(&l->manager->refcount);
	l->n_closing = 2;
	rpc_channel_close(l->forwarding_channel, link_on_closed, l);
	rpc_channel_close(l->channel, link_on_closed, l);
}

const char *links_member_address(const struct manager *m, const struct consensus_member *member)
{
	const struct member_link *l = find_link(m, member->raft_id);

	return l != NULL ? l->address : member->address;
}

bool links_can_send(const struct manager *m, uint64_t raft_id)
{
	const struct member_link *l = find_link(m, raft_id);

	return l != NULL && rpc_channel_is_up(l->channel);
}

bool links_send(void *arg, uint64_t raft_id, const char *address, const uint8_t *p, size_t n)
{
	struct manager *m = arg;
	struct member_link *l = find_link(m, raft_id);
	Pb__RaftFrame frame = PB__RAFT_FRAME__INIT;

	/* There is no link yet if the member appears only in an uncommitted configuration. */
	if (l == NULL && !m->refcount.closing && !sw_is_empty(address))
		l = link_add(m, raft_id, address);
	if (l == NULL || !rpc_channel_is_up(l->channel))
		return false;
	if (l->stream == NULL && !open_stream(l))
		return false;
	frame.message = (ProtobufCBinaryData){n, (uint8_t *)p};
	return rpc_stream_send(l->stream, &frame.base);
}

/* Replaces the link with a new one if the address has changed. */
static void link_change_address(struct member_link *l, const char *address)
{
	struct member_link *new_link;

	if (sw_streq(l->address, address))
		return;
	sw_info("a manager has moved", SW_STR("from", l->address), SW_STR("to", address));
	link_remove(l);
	new_link = link_add(l->manager, l->raft_id, address);
	snprintf(new_link->configured_address, sizeof new_link->configured_address, "%s",
		 l->configured_address);
	/* Agents need the new address too. */
	sw_deferred_schedule(&l->manager->deferred_members_update);
}

/*
 * Adopts the member's address from the Raft configuration if it has changed there since the
 * member's last announcement. A configuration that only repeats the previous address is ignored,
 * because the member may have moved in the meantime.
 */
static void apply_configured_address(struct manager *m, const struct consensus_member *member,
				     uint64_t conf_index)
{
	struct member_link *l = find_link(m, member->raft_id);
	bool should_adopt;

	if (l == NULL)
		l = link_add(m, member->raft_id, member->address);
	should_adopt = !sw_streq(l->configured_address, member->address) &&
		       conf_index > l->raft_index_at_announcement;
	snprintf(l->configured_address, sizeof l->configured_address, "%s", member->address);
	if (should_adopt)
		link_change_address(l, member->address);
}

void links_update(struct manager *m)
{
	struct consensus_member members[CLUSTER_MANAGERS_MAX];
	size_t n_members = consensus_members(m->consensus, members, CLUSTER_MANAGERS_MAX);
	uint64_t conf_index = consensus_configuration_index(m->consensus);
	sw_auto(ordered_map) struct ordered_map obsolete = {0};
	struct ordered_map_iter it = ordered_map_begin(&m->links);

	for (struct member_link *l; (l = ordered_map_next(&it)) != NULL;)
		ordered_map_set(&obsolete, it.key, l);
	for (size_t i = 0; i < n_members; i++) {
		ordered_map_remove(&obsolete, ordered_map_id_key(members[i].raft_id));
		if (members[i].raft_id != m->raft_id)
			apply_configured_address(m, &members[i], conf_index);
	}
	/*
	 * If this manager has just joined, it has no configuration yet (n_members is 0), and keeps
	 * its links to the managers that have sent it frames.
	 */
	it = ordered_map_begin(&obsolete);
	for (struct member_link *l; n_members > 0 && (l = ordered_map_next(&it)) != NULL;)
		link_remove(l);
}

struct member_link *links_find_leader(const struct manager *m, struct sw_error *err)
{
	const char *address;
	uint64_t leader_id = consensus_leader_id(m->consensus, &address);
	struct member_link *l = leader_id != 0 ? find_link(m, leader_id) : NULL;

	if (m->is_leader)
		return NULL;
	if (l == NULL && m->outage.reason != NULL)
		sw_fail(err, SW_EUNAVAIL, "the cluster has no leader: %s", m->outage.reason);
	else if (l == NULL)
		sw_fail(err, SW_EUNAVAIL,
			"the cluster has no leader at the moment: too few "
			"managers are reachable, or an election is under way; try again");
	return l;
}

struct rpc_channel *links_leader_channel(void *arg, struct sw_error *err)
{
	const struct member_link *l = links_find_leader(arg, err);

	return l != NULL ? l->forwarding_channel : NULL;
}

/* ---- incoming frames ---- */

/* A stream of Raft frames from another member. `raft_id` is 0 until the first frame arrives. */
struct inbound {
	struct manager *manager;
	struct rpc_stream *stream;
	uint64_t node_id, raft_id;
	char address[MAX_ADDRESS_BYTES];
};

/*
 * Whether `raft_id` could belong to the node `node_id`. A follower may not know yet that the node
 * has joined, so a follower accepts any ID that is not in use by another node. The leader's state
 * is current, so the leader also refuses an ID that differs from the one stored for the node.
 */
static bool node_may_use_raft_id(const struct manager *m, uint64_t node_id, uint64_t raft_id)
{
	const Pb__Node *n = store_node(m->store, node_id);

	if (n != NULL && n->raft_id == raft_id)
		return true;
	if (n != NULL && n->raft_id != 0 && m->is_leader)
		return false;
	return membership_node_id(m, raft_id) == 0;
}

/* Switches to the address that the member itself has announced. */
static void apply_announced_address(struct manager *m, uint64_t raft_id, const char *address)
{
	struct member_link *l = find_link(m, raft_id);
	uint64_t term;

	if (l == NULL)
		link_add(m, raft_id, address);
	else
		link_change_address(l, address);
	consensus_last_entry(m->consensus, &term,
			     &find_link(m, raft_id)->raft_index_at_announcement);
}

/*
 * The leader and its followers hear from each other all the time. Two followers do not, so they
 * leave the decision to the leader, which puts a new address into the configuration.
 */
bool links_member_is_elsewhere(const struct manager *m, uint64_t raft_id, const char *address)
{
	const struct member_link *l = find_link(m, raft_id), *leader = links_find_leader(m, NULL);
	uint64_t now_ms = sw_mono_ms();

	if (raft_id == m->raft_id)
		return !sw_streq(address, m->options.advertise_address);
	return l != NULL && !sw_streq(l->address, address) && rpc_channel_is_up(l->channel) &&
	       (now_ms < l->alive_until_ms || (leader != NULL && now_ms < leader->alive_until_ms));
}

bool links_record_address(struct manager *m, uint64_t node_id, uint64_t raft_id,
			  const char *address)
{
	if (raft_id == m->raft_id)
		return node_id == m->node_id;
	if (raft_id == 0 || sw_is_empty(address) || strlen(address) >= MAX_ADDRESS_BYTES ||
	    !node_may_use_raft_id(m, node_id, raft_id) ||
	    links_member_is_elsewhere(m, raft_id, address))
		return false;
	apply_announced_address(m, raft_id, address);
	return true;
}

/*
 * If the caller is not a manager, ends the stream and returns true. The caller may be a former
 * manager that missed its own demotion. It will keep asking for votes until SW_EREVOKED tells it
 * that it is no longer a member. Only the leader sends that code, because a follower that lags
 * behind could mistake a new manager for a former one.
 */
static bool refuse_former_member(const struct manager *m, struct rpc_stream *s)
{
	struct sw_error err;

	if (rpc_stream_peer(s)->role == RPC_ROLE_MANAGER)
		return false;
	sw_fail(&err, m->is_leader ? SW_EREVOKED : SW_EDENIED, "node %s is not a manager",
		sw_id_format(rpc_stream_peer(s)->node_id).text);
	rpc_stream_finish(s, &err);
	return true;
}

static void inbound_on_message(struct rpc_stream *s, const ProtobufCMessage *msg, void *arg)
{
	struct inbound *in = arg;
	const Pb__RaftFrame *frame = (const Pb__RaftFrame *)msg;

	if (refuse_former_member(in->manager, s))
		return;
	if (in->manager->refcount.closing)
		return;
	if (in->raft_id == 0) { /* the first frame identifies the sender */
		if ((frame->receiver_id != 0 && frame->receiver_id != in->manager->raft_id) ||
		    frame->raft_id == in->manager->raft_id ||
		    !links_record_address(in->manager, in->node_id, frame->raft_id,
					  frame->address)) {
			sw_warn("Raft stream refused", SW_ID("node", in->node_id));
			rpc_stream_cancel(s);
			return;
		}
		in->raft_id = frame->raft_id;
		snprintf(in->address, sizeof in->address, "%s", frame->address);
		return;
	}
	/*
	 * Make sure that we have a link on which to reply, even if the sender is not in our
	 * configuration yet, or has been removed and must be told so.
	 */
	apply_announced_address(in->manager, in->raft_id, in->address);
	find_link(in->manager, in->raft_id)->alive_until_ms = sw_mono_ms() + ALIVE_MS;
	consensus_receive(in->manager->consensus, in->raft_id, in->address, frame->message.data,
			  frame->message.len);
}

/*
 * A member that merely reconnects (SW_ECANCELED), for example after a rotation of the root CA, does
 * not count as lost.
 */
static void inbound_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	struct inbound *in = arg;
	struct member_link *l = find_link(in->manager, in->raft_id);

	(void)s;
	if (l != NULL && sw_streq(l->address, in->address))
		l->alive_until_ms = 0;
	if (in->raft_id != 0 && status->code != SW_ECANCELED && !in->manager->refcount.closing)
		consensus_on_peer_lost(in->manager->consensus, in->raft_id);
	free(in);
}

static const struct rpc_stream_ops inbound_ops = {.on_message = inbound_on_message,
						  .on_end = inbound_on_end};

static void links_on_stream(struct rpc_stream *s, const ProtobufCMessage *msg, void *arg)
{
	struct inbound *in;

	(void)msg;
	if (refuse_former_member(arg, s))
		return;
	in = sw_new(struct inbound);
	in->manager = arg;
	in->stream = s;
	in->node_id = rpc_stream_peer(s)->node_id;
	rpc_stream_set_ops(s, &inbound_ops, in);
}

void links_close(struct manager *m)
{
	for (;;) {
		struct ordered_map_iter it = ordered_map_begin(&m->links);
		struct member_link *l = ordered_map_next(&it);

		if (l == NULL)
			return;
		link_remove(l);
	}
}
