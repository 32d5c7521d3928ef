/**
 * The control API (proto/control.proto), which operators use to manage the cluster. It validates
 * requests, turns them into transactions, and sends the replies.
 *
 * There is one source file for each kind of object. The functions in those files do no I/O: they
 * turn a request and the current state into a transaction or an error. writes.c proposes the
 * transactions to Raft. If a transaction conflicts with another write, it is built again from the
 * new state.
 */
#pragma once

#include "manager/leader/leader.h"
#include "manager/store/propose.h"
#include "proto/rpc/rpc.h"

struct control;

/** What the API needs from the rest of the manager. */
struct control_env {
	struct store *store;
	struct leader *leader;    /* makes the scheduling and orchestration decisions */
	struct proposer proposer; /* submits transactions to Raft */
	/** Fills `out` with the members of the Raft group, and returns the count. */
	size_t (*list_managers)(void *arg, Pb__ManagerStatus *out, size_t cap);
	/**
	 * Returns the channel to the leader. Returns NULL if this manager is the leader, or if
	 * there is no leader; only the second case sets *ret_err. This callback is optional.
	 */
	struct rpc_channel *(*leader_channel)(void *arg, struct sw_error *ret_err);
	/** Gets the term and index of the last entry in this manager's log, committed or not. */
	void (*get_last_entry)(void *arg, uint64_t *ret_term, uint64_t *ret_index);
	/** Restarts this manager as the only member of a new Raft group. */
	int (*recover)(void *arg, struct sw_error *err);
	/** For linearizable reads: calls cb when the store includes all acknowledged writes. */
	void (*read_barrier)(void *arg, void (*cb)(void *cb_arg, int rc), void *cb_arg);
	/** Finds a time zone by name, or returns NULL. The caller must not free the result. */
	const struct sw_zone *(*find_time_zone)(void *arg, const char *name);
	uint64_t self_node_id; /* this manager's node */
	/* If set, replaces that node's advertised address, which a NAT may not loop back. */
	const char *self_address;
	uint64_t login_round_ms; /* for tests; 0 = the default (login_trials.c) */
	uv_loop_t *loop;
	struct rpc_tls *tls; /* for calls to agents */
	void *arg;
};

struct control *control_new(const struct control_env *env);
/** For rpc_server_options.admit_call: refuses a client that is too old (operator/clients.h). */
int control_admit_client(struct control *c, const struct rpc_stream *s,
			 const struct rpc_method *method, struct sw_error *err) SW_MUST_CHECK;
/**
 * Says why nothing can be committed, or "" once that is over. Meanwhile writes are refused with that
 * reason, and the callers of those under way are told.
 */
void control_set_outage(struct control *c, const char *reason);
/** Only the leader saves the state to the targets that keep it, copies and checks images, and tries logins. */
void control_set_is_leader(struct control *c, bool is_leader);
/** Ends the log streams, which would otherwise delay closing the server. */
void control_end_log_streams(struct control *c);
/** Ends the streams of the Overview RPC, which would otherwise delay closing the server. */
void control_end_overview_streams(struct control *c);
/** Fails pending writes with SW_ECANCELED, and calls cb after `c` has been freed. */
void control_close(struct control *c, void (*cb)(void *), void *arg);

/**
 * Returns the channel to a node's agent; the caller must not close it. If there is none, returns
 * NULL and sets `err`. The message, such as "is down", is meant to be printed after the node's
 * name.
 */
struct rpc_channel *control_get_agent_channel(struct control *c, uint64_t node_id,
					      struct sw_error *err);

/** Adds the job that `swarmctl stack run` would create, for the manager's own use. */
int control_add_one_off(struct control *c, struct store_tx *tx, const Pb__ServiceRunRequest *r,
			uint64_t *ret_id, struct sw_error *err) SW_MUST_CHECK;

/**
 * The RPC methods of the control API. In this table and the next five, a handler's `arg` is a
 * struct control.
 */
extern const struct rpc_method control_methods[];
/** The methods that are forwarded to a task's agent. */
extern const struct rpc_method control_task_methods[];
/** The calls about projects' files, from operators and from nodes. */
extern const struct rpc_method control_project_methods[];
/** The nodes' reports about volumes. */
extern const struct rpc_method control_volume_methods[];
/** The calls that read a release from a backup target. */
extern const struct rpc_method control_saved_methods[];
/** The methods of the Images RPC service, which agents call. */
extern const struct rpc_method control_image_methods[];
