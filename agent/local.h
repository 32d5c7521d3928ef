/** The agent's local API: the RPC methods that it serves on its Unix socket. */
#pragma once

#include "agent/host_check.h"
#include "agent/image/images.h"
#include "agent/join.h"
#include "agent/task/tasks.h"

/** Everything referenced here must outlive the local RPC server. */
struct local_env {
	uv_loop_t *loop;
	const char *state_dir;
	const struct identity *identity;
	const struct session *session;
	const struct tasks *tasks;
	struct vol_store *volumes;
	const struct join_env *join;
	const struct host_check_env *host_check;
	/** Returns a description of this host. The caller frees the result. */
	Pb__NodeDescription *(*describe_node)(void *arg);
	/**
	 * Adds the addresses in `managers` to the node's list of managers, so that the node can
	 * find its cluster again.
	 */
	int (*rejoin)(void *arg, char *const *managers, struct sw_error *err);
	/**
	 * Unlocks and starts the node. A wrong key is not an error; it just leaves the node locked.
	 * After an error, the agent must exit.
	 */
	int (*unlock)(void *arg, const char *key, struct sw_error *err);
	/**
	 * Leaves the cluster; `cb` is called when all cluster state has been removed from this
	 * host.
	 */
	void (*leave)(void *arg, void (*cb)(void *cb_arg), void *cb_arg);
	/**
	 * Like `leave`, but keeps the node's identity and any manager state on disk. The node
	 * returns to its cluster when the agent restarts.
	 */
	void (*stop)(void *arg, void (*cb)(void *cb_arg), void *cb_arg);
	/**
	 * Stops the tasks because the host is going down; `cb` is called when they have stopped.
	 */
	void (*stop_tasks)(void *arg, void (*cb)(void *cb_arg), void *cb_arg);
	void *arg;
};

/* The comment after each table names the struct that its handlers receive as `arg`. */
extern const struct rpc_method local_methods[];       /* struct local_env */
extern const struct rpc_method local_image_methods[]; /* struct images_env */
extern const struct rpc_method local_task_methods[];  /* struct call_env */
