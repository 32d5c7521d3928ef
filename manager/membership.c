/*
 * Keeps track of the members of the Raft group and their addresses.
 *
 * When a manager of an existing cluster starts, it sends a join request. Any manager may receive
 * the request. The receiver notes the caller's address and forwards the request to the leader, if
 * there is one. The leader adds the caller to the group, unless the caller is already a member. The
 * leader also stores the caller's address and its format version (the newest version of the
 * cluster's data format that the caller supports).
 *
 * The node objects in the store determine who should be a member. A demoted node is removed from
 * the group. So is an orphan: a member whose Raft ID is not in any node object. For example, a
 * manager that has lost its state rejoins with a new Raft ID, so the member with the old ID becomes
 * an orphan.
 *
 * A member whose log is damaged or has gone back in time is rebuilt. The leader removes it when that is
 * safe (consensus/health.c). The member keeps asking whether this has happened. Only then does it set
 * its files aside and exit, to start again with a new Raft ID.
 */
#include "manager/internal.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/str.h"
#include "base/trouble.h"
#include "manager/raft_id.h"
#include "proto/format_version.h"
#include "proto/msg.h"

#include <stdio.h>
#include <string.h>

enum { JOIN_TIMEOUT_MS = 30000, NEXT_MANAGER_DELAY_MS = 100, LOST_RESTART_S = 120 };

static const char *membership_failure_text(int rc)
{
	return rc == SW_ETIMEOUT   ? "timed out; unreachable managers block membership changes, "
				     "so start or demote them first"
	       : rc == SW_EPRECOND ? "another membership change is in progress"
				   : sw_code_text(rc);
}

/* ---- joining: the leader's side ---- */

/* A join request that the leader is processing. */
struct join {
	struct manager *manager;
	struct rpc_stream *stream; /* NULL once the caller has disconnected */
	uint64_t node_id, raft_id;
	bool has_moved;          /* the caller is already a member, but has a new address */
	uint32_t format_version; /* the newest that the caller supports */
	char address[MAX_ADDRESS_BYTES];
};

static void join_finish(struct join *j, const struct sw_error *err)
{
	Pb__RaftJoinReply reply = PB__RAFT_JOIN_REPLY__INIT;

	if (j->stream != NULL) {
		rpc_stream_set_ops(j->stream, NULL, NULL);
		if (err != NULL)
			rpc_stream_finish(j->stream, err);
		else
			rpc_stream_reply(j->stream, &reply.base);
	}
	free(j);
}

/* Records the caller's Raft ID, format version and address in its node object. */
static void record_member(struct join *j, void (*cb)(void *arg, int rc, const struct sw_error *err))
{
	struct manager *m = j->manager;
	struct store_tx *tx = store_tx_new(m->store, sw_wall_ms());
	Pb__Node *n = store_tx_edit(tx, PB__KIND__KIND_NODE, j->node_id);

	n->raft_id = j->raft_id;
	n->role = PB__NODE_ROLE__MANAGER;
	n->manager_format_version = j->format_version;
	msg_set_str(&n->manager_address, j->address);
	manager_propose(m, tx, cb, j);
	store_tx_free(tx);
}

/* An existing member's node object has been updated, which completes the request. */
static void join_on_node_updated(void *arg, int rc, const struct sw_error *err)
{
	join_finish(arg, rc != 0 ? err : NULL);
}

static void join_on_added(void *arg, int rc, uint64_t index)
{
	struct join *j = arg;
	struct sw_error err;

	(void)index;
	if (rc != 0) {
		sw_fail(&err, rc, "the manager at %s could not be added: %s", j->address,
			membership_failure_text(rc));
		join_finish(j, &err);
		return;
	}
	sw_info(j->has_moved ? "member has moved" : "member added", SW_STR("address", j->address));
	if (j->has_moved && store_node(j->manager->store, j->node_id) != NULL)
		record_member(j, join_on_node_updated);
	else
		join_finish(j, NULL);
}

/*
 * A new member is added to the group only after its Raft ID has been recorded in its node object.
 * Otherwise membership_reconcile would remove the member as an orphan.
 */
static void join_on_new_member_recorded(void *arg, int rc, const struct sw_error *err)
{
	struct join *j = arg;

	if (rc != 0)
		join_finish(j, err);
	else
		consensus_add_member(j->manager->consensus, j->raft_id, j->address, join_on_added,
				     j);
}

static void join_on_stream_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	(void)status;
	((struct join *)arg)->stream = NULL;
}

static const struct rpc_stream_ops join_ops = {.on_end = join_on_stream_end};

/* Returns the member with the given Raft ID, or a zeroed struct if there is none. */
static struct consensus_member find_member(const struct manager *m, uint64_t raft_id)
{
	struct consensus_member members[CLUSTER_MANAGERS_MAX];
	size_t n_members = consensus_members(m->consensus, members, CLUSTER_MANAGERS_MAX);

	for (size_t i = 0; i < n_members; i++)
		if (members[i].raft_id == raft_id)
			return members[i];
	return (struct consensus_member){0};
}

static bool is_member(const struct manager *m, uint64_t raft_id)
{
	return find_member(m, raft_id).raft_id != 0;
}

static int check_join(const struct manager *m, const Pb__Node *n, const Pb__RaftJoinRequest *req,
		      struct sw_error *err)
{
	if (n == NULL || n->spec->role != PB__NODE_ROLE__MANAGER)
		return sw_fail(err, SW_EDENIED, "this node has not been promoted to manager");
	if (req->raft_id == 0 || strlen(req->address) >= MAX_ADDRESS_BYTES ||
	    strchr(req->address, ':') == NULL)
		return sw_fail(err, SW_EINVAL, "a Raft ID and a host:port address are required");
	if (n->raft_id != req->raft_id && membership_node_id(m, req->raft_id) != 0)
		return sw_fail(err, SW_EDENIED, "this Raft ID belongs to another node");
	if (n->raft_id != req->raft_id ? find_member(m, n->raft_id).reachable
				       : links_member_is_elsewhere(m, req->raft_id, req->address))
		return sw_fail(
			err, SW_EPRECOND,
			"another manager is running with this node's identity: stop it first");
	return format_check_program_not_too_old(req->format_version, store_cluster(m->store), err);
}

/*
 * A call is forwarded at most once; otherwise it could loop between two managers that disagree
 * about who the leader is.
 */
static void forward_to_leader(struct manager *m, struct rpc_stream *s, const ProtobufCMessage *msg)
{
	struct sw_error err = {0};
	struct rpc_channel *leader_channel = links_leader_channel(m, &err);

	if (leader_channel != NULL && rpc_stream_metadata(s, "swarm-forwarded") == NULL) {
		rpc_forward(s, leader_channel, msg);
		return;
	}
	if (err.code == 0)
		sw_fail(&err, SW_ENOTLEADER, "this manager is not the leader: try again");
	rpc_stream_finish(s, &err);
}

void membership_on_join(struct rpc_stream *s, const ProtobufCMessage *msg, void *arg)
{
	struct manager *m = arg;
	const Pb__RaftJoinRequest *req = (const Pb__RaftJoinRequest *)msg;
	uint64_t node_id = rpc_stream_peer(s)->node_id;
	const Pb__Node *n = store_node(m->store, node_id);
	struct consensus_member member = find_member(m, req->raft_id);
	struct sw_error err;
	struct join *j;

	if (!m->is_leader) {
		(void)links_record_address(m, node_id, req->raft_id, req->address);
		forward_to_leader(m, s, msg);
		return;
	}
	if (req->has_lost_log) {
		Pb__RaftJoinReply reply = PB__RAFT_JOIN_REPLY__INIT;

		reply.is_removed = member.raft_id == 0;
		rpc_stream_reply(s, &reply.base);
		return;
	}
	if (check_join(m, n, req, &err) != 0) {
		rpc_stream_finish(s, &err);
		return;
	}
	j = sw_new(struct join);
	j->manager = m;
	j->stream = s;
	j->node_id = node_id;
	j->raft_id = req->raft_id;
	j->format_version = req->format_version;
	snprintf(j->address, sizeof j->address, "%s", req->address);
	/*
	 * After an upgrade, managers restart one at a time. If the caller was the one restarting,
	 * the next manager may now go ahead.
	 */
	restart_turns_release(&m->restart_turns, node_id);
	/* The caller is treated as a new member unless its node object has the same Raft ID. */
	bool is_existing_voter = member.voter && n->raft_id == req->raft_id;

	if (is_existing_voter && sw_streq(member.address, req->address) &&
	    sw_streq(n->manager_address, req->address) &&
	    n->manager_format_version == req->format_version) {
		join_finish(j, NULL);
		return;
	}
	(void)links_record_address(m, node_id, req->raft_id, req->address);
	rpc_stream_set_ops(s, &join_ops, j);
	if (is_existing_voter && sw_streq(member.address, req->address)) {
		record_member(j, join_on_node_updated);
		return;
	}
	j->has_moved = is_existing_voter;
	if (j->has_moved)
		consensus_add_member(m->consensus, j->raft_id, j->address, join_on_added, j);
	else
		record_member(j, join_on_new_member_recorded);
}

/* ---- joining: the requesting manager's side ---- */

/*
 * If a join request fails, the next manager is asked after a short delay; the backoff applies only
 * after every manager has been tried.
 */
static void schedule_join_retry(struct manager *m)
{
	bool end_of_round = m->join_address_index % sw_strv_len(m->options.join_addresses) == 0;

	if (!m->membership_shutting_down)
		sw_timer_set(&m->join_timer, end_of_round
						     ? sw_backoff_next(&m->join_backoff, &m->rand)
						     : NEXT_MANAGER_DELAY_MS);
}

static void join_on_channel_closed(void *arg)
{
	sw_refcount_release(&((struct manager *)arg)->refcount);
}

static void drop_join_channel(struct manager *m)
{
	if (m->join_channel == NULL)
		return;
	sw_refcount_acquire(&m->refcount);
	rpc_channel_close(m->join_channel, join_on_channel_closed, m);
	m->join_channel = NULL;
}

static bool has_lost_log(const struct manager *m)
{
	return fault_is_loss(consensus_own_fault(m->consensus));
}

static void start_anew(struct manager *m)
{
	struct sw_error err;

	raft_id_retire_keeping_log(m->options.state_dir);
	sw_fail(&err, SW_EREVOKED, "this manager starts again, to be rebuilt from the leader: %s",
		manager_fault_cause(consensus_own_fault(m->consensus)));
	manager_fatal(m, &err);
}

static void join_on_reply(const ProtobufCMessage *reply, const struct sw_error *status, void *arg)
{
	struct manager *m = arg;

	m->joining = false;
	if (m->membership_shutting_down)
		return;
	drop_join_channel(m);
	if (has_lost_log(m)) { /* membership_tick asks again */
		if (reply != NULL && ((const Pb__RaftJoinReply *)reply)->is_removed)
			start_anew(m);
		return;
	}
	if (reply != NULL) {
		/* If we rejoined with a new Raft ID, the old ID's log is no longer needed. */
		raft_id_delete_retired_log(m->options.state_dir);
		sw_info("joined the Raft group");
		return;
	}
	sw_warn("join request failed; retrying", SW_ERR(status));
	schedule_join_retry(m);
}

static void join_on_timer(struct sw_timer *t)
{
	membership_join(container_of(t, struct manager, join_timer));
}

void membership_join(struct manager *m)
{
	size_t n_addresses = sw_strv_len(m->options.join_addresses);
	Pb__RaftJoinRequest req = PB__RAFT_JOIN_REQUEST__INIT;

	if (n_addresses == 0 || m->joining)
		return;
	/* Each attempt goes to the next manager in the list. */
	const struct rpc_channel_options options = {
		.address = m->options.join_addresses[m->join_address_index++ % n_addresses],
		.tls = m->tls,
		.connect_timeout_ms = 1000,
		.fail_fast = true};
	req.address = (char *)m->options.advertise_address;
	req.raft_id = m->raft_id;
	req.format_version = newest_supported_format;
	req.has_lost_log = has_lost_log(m);
	m->joining = true;
	m->join_channel = rpc_channel_new(m->loop, &options);
	rpc_call_unary(m->join_channel, &raft_methods[RAFT_JOIN], &req.base, JOIN_TIMEOUT_MS,
		       join_on_reply, m);
}

/* A leader of the first release accepts a join request without recording the format version. */
void membership_repeat_join_if_unrecorded(struct manager *m)
{
	const Pb__Node *n = store_node(m->store, m->node_id);

	if (!m->membership_shutting_down && n != NULL && n->raft_id == m->raft_id &&
	    n->manager_format_version == 0)
		sw_timer_set(&m->join_timer, NEXT_MANAGER_DELAY_MS);
}

static void removal_on_timer(struct sw_timer *t);

void membership_init(struct manager *m)
{
	m->join_backoff = (struct sw_backoff){.first_ms = 200, .max_ms = 5000};
	sw_timer_init(&m->join_timer, m->loop, &m->refcount, join_on_timer);
	m->removal_backoff = (struct sw_backoff){.first_ms = 100, .max_ms = 5000};
	sw_timer_init(&m->removal_timer, m->loop, &m->refcount, removal_on_timer);
}

void membership_close(struct manager *m)
{
	m->membership_shutting_down = true;
	drop_join_channel(m);
	sw_timer_close(&m->join_timer);
	sw_timer_close(&m->removal_timer);
}

/* ---- leaving ---- */

static void removal_on_done(void *arg, int rc, const struct sw_error *err)
{
	struct manager *m = arg;

	m->removing_member = false;
	if (m->membership_shutting_down)
		return;
	if (rc == 0) {
		sw_backoff_reset(&m->removal_backoff);
		membership_reconcile(m);
		return;
	}
	sw_warn("membership change failed; retrying", SW_ERR(err));
	sw_timer_set(&m->removal_timer, sw_backoff_next(&m->removal_backoff, &m->rand));
}

static void report_rebuild(const struct manager *m)
{
	const struct store_object *n = store_get(m->store, PB__KIND__KIND_NODE, m->rebuilt_node_id);
	sw_autofree char *detail = NULL;

	if (n == NULL)
		return;
	detail = sw_asprintf("%s gets the cluster's state anew, because %s; its old files remain "
			     "in manager/" RAFT_KEPT_LOG_NAME,
			     store_object_name(PB__KIND__KIND_NODE, n),
			     manager_fault_cause(m->rebuilt_fault));
	sw_trouble_note("has had to rebuild a manager", detail, SW_TROUBLE_INCIDENT_MS);
}

static void removal_on_raft_result(void *arg, int rc, uint64_t index)
{
	struct manager *m = arg;
	struct sw_error err = {0};

	(void)index;
	if (rc == 0)
		report_rebuild(m);
	m->rebuilt_node_id = 0;
	if (rc != 0)
		sw_fail(&err, rc, "the member could not be removed: %s",
			membership_failure_text(rc));
	removal_on_done(arg, rc, &err);
}

static void removal_on_timer(struct sw_timer *t)
{
	membership_reconcile(container_of(t, struct manager, removal_timer));
}

/* Clears the Raft ID and address of a node that has left the group. */
static void clear_membership(struct manager *m, const Pb__Node *n)
{
	struct store_tx *tx = store_tx_new(m->store, sw_wall_ms());
	Pb__Node *edited = store_tx_edit(tx, PB__KIND__KIND_NODE, n->id);

	/*
	 * We leave `role` alone: it records the role in the node's certificate, and changes only
	 * when the node requests a new certificate.
	 */
	edited->raft_id = 0;
	msg_set_str(&edited->manager_address, "");
	m->removing_member = true;
	manager_propose(m, tx, removal_on_done, m);
	store_tx_free(tx);
}

/* Returns the Raft ID of an orphan (a member that belongs to no node), or 0. */
static uint64_t find_orphan(const struct manager *m)
{
	struct consensus_member members[CLUSTER_MANAGERS_MAX];
	size_t n_members = consensus_members(m->consensus, members, CLUSTER_MANAGERS_MAX);

	for (size_t i = 0; i < n_members; i++)
		if (!members[i].self && membership_node_id(m, members[i].raft_id) == 0)
			return members[i].raft_id;
	return 0;
}

void membership_reconcile(struct manager *m)
{
	struct store_iter it = {0};
	uint64_t id_to_remove;

	if (!m->is_leader || m->removing_member || m->membership_shutting_down)
		return;
	id_to_remove = find_orphan(m);
	for (const struct store_object *object;
	     (object = store_next(m->store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__Node *n = (const Pb__Node *)object;

		if (n->raft_id == 0 || n->spec->role == PB__NODE_ROLE__MANAGER)
			continue;
		if (!is_member(m, n->raft_id)) {
			clear_membership(m, n);
			return;
		}
		/*
		 * An unreachable member is removed first, because it would block the removal of any
		 * other member.
		 */
		if (id_to_remove == 0 || !find_member(m, n->raft_id).reachable)
			id_to_remove = n->raft_id;
	}
	if (id_to_remove != 0) {
		m->removing_member = true;
		consensus_remove_member(m->consensus, id_to_remove, removal_on_raft_result, m);
	}
}

/* ---- rebuilding ---- */

/* Whether a node that is up has left the group to be rebuilt, or is joining it for another reason. */
static bool is_anyone_joining(const struct manager *m)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(m->store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__Node *n = (const Pb__Node *)object;

		if (n->raft_id != 0 && n->state == PB__NODE_STATE__NODE_READY &&
		    !is_member(m, n->raft_id))
			return true;
	}
	return false;
}

static void remove_lost_member(struct manager *m)
{
	struct consensus_member members[CLUSTER_MANAGERS_MAX];
	size_t n_members = consensus_members(m->consensus, members, CLUSTER_MANAGERS_MAX);

	for (size_t i = 0; i < n_members && !m->removing_member; i++) {
		if (!members[i].may_be_rebuilt || is_anyone_joining(m))
			continue;
		m->removing_member = true;
		m->rebuilt_node_id = membership_node_id(m, members[i].raft_id);
		m->rebuilt_fault = members[i].fault;
		consensus_remove_member(m->consensus, members[i].raft_id, removal_on_raft_result,
					m);
	}
}

void membership_tick(struct manager *m)
{
	struct sw_error err;

	if (m->is_leader) {
		remove_lost_member(m);
		return;
	}
	if (!has_lost_log(m))
		return;
	membership_join(m);
	/*
	 * An operator may have put the right files back, and the agent may know of other managers by
	 * now. A manager that has announced an outage stays, or it would announce it again.
	 */
	if (++m->lost_s >= LOST_RESTART_S && m->outage.announced == NULL) {
		sw_fail(&err, SW_ECORRUPT, "%s",
			manager_fault_cause(consensus_own_fault(m->consensus)));
		manager_fatal(m, &err);
	}
}

/* ---- member queries ---- */

char **membership_addresses(void *arg)
{
	struct manager *m = arg;
	struct consensus_member members[CLUSTER_MANAGERS_MAX];
	size_t n_members = consensus_members(m->consensus, members, CLUSTER_MANAGERS_MAX);
	char **addresses = NULL;

	for (size_t i = 0; i < n_members; i++)
		addresses = sw_strv_add(addresses, members[i].self
							   ? m->options.advertise_address
							   : links_member_address(m, &members[i]));
	return addresses;
}

uint64_t membership_node_id(const struct manager *m, uint64_t raft_id)
{
	struct store_iter it = {0};

	for (const struct store_object *object;
	     (object = store_next(m->store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (((const Pb__Node *)object)->raft_id == raft_id)
			return object->id;
	return 0;
}

size_t membership_list_unnamed(const struct manager *m, Pb__ManagerStatus *out, size_t cap)
{
	struct consensus_member members[CLUSTER_MANAGERS_MAX];
	size_t n_members = consensus_members(m->consensus, members, CLUSTER_MANAGERS_MAX);
	static char addresses[CLUSTER_MANAGERS_MAX][128];

	for (size_t i = 0; i < n_members && i < cap; i++) {
		pb__manager_status__init(&out[i]);
		snprintf(addresses[i], sizeof addresses[i], "%s", members[i].address);
		out[i].raft_id = members[i].raft_id;
		out[i].address = addresses[i];
		out[i].leader = members[i].leader;
		out[i].reachable = (members[i].reachable || members[i].self) &&
				   !fault_is_set(members[i].fault);
		out[i].fault = members[i].fault;
		out[i].is_joining = !members[i].voter;
	}
	return n_members < cap ? n_members : cap;
}

size_t membership_list_managers(void *arg, Pb__ManagerStatus *out, size_t cap)
{
	const struct manager *m = arg;
	size_t n = membership_list_unnamed(m, out, cap);

	for (size_t i = 0; i < n; i++)
		out[i].node_id = out[i].raft_id == m->raft_id
					 ? m->node_id
					 : membership_node_id(m, out[i].raft_id);
	return n;
}
