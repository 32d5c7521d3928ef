/**
 * Runs swarm-managerd for as long as this node is a manager, and restarts the process if it exits.
 *
 * The manager keeps running when the agent exits, and the next agent process adopts it. An agent
 * that is stopped gracefully assumes that an upgrade is under way, and marks the manager as
 * outdated. The next agent process sees the mark and restarts the manager (restarter.h).
 *
 * The agent creates one struct managerd and never frees it.
 */
#pragma once

#include "agent/cluster/identity.h"
#include "base/rand.h"

#include <uv.h>

struct managerd;

/** Everything referenced here must outlive the struct managerd. */
struct managerd_env {
	uv_loop_t *loop;
	struct sw_rand *rand;
	const struct identity *identity;
	const char *program; /* path of swarm-managerd */
	const char *identity_dir, *manager_dir, *run_dir;
	const char *user; /* the user that the manager runs as */
	uid_t uid;
	gid_t gid;
};

struct managerd *managerd_new(const struct managerd_env *env);
/**
 * Starts the manager. A manager that is already running is adopted instead, and is restarted if its
 * command line is out of date.
 */
void managerd_start(struct managerd *m);
/**
 * Marks the running manager as outdated. Call this when the agent is stopped gracefully, as in an
 * upgrade.
 */
void managerd_mark_outdated(const struct managerd *m);
/** Whether the running manager has been marked as outdated. */
bool managerd_is_outdated(const struct managerd *m);
/**
 * Stops the manager gracefully, and starts it again with an up-to-date command line. Does nothing
 * if managerd_is_started returns false.
 */
void managerd_restart(struct managerd *m);
/**
 * Stops the manager, and deletes its state if `wipe` is set. `cb` (may be NULL) is called
 * afterward. If the manager was not running, `cb` may be called before this function returns.
 */
void managerd_stop(struct managerd *m, bool wipe, void (*cb)(void *), void *arg);
/** Like managerd_restart, for a manager that would not react to a request to stop. */
void managerd_kill(struct managerd *m);

struct managerd_process {
	bool is_wanted;   /* as managerd_is_started */
	pid_t pid;        /* 0 if none is running */
	unsigned n_exits; /* those that the agent did not ask for */
	const char
		*failure; /* why the last one exited or could not start, or ""; changes in place */
};

struct managerd_process managerd_get_process(const struct managerd *m);
/** Makes the manager reload the node's certificate and key. */
void managerd_reload(struct managerd *m);
/** Whether managerd_start has been called, with no call to managerd_stop since then. */
bool managerd_is_started(const struct managerd *m);
/** Returns the host:port at which other nodes reach this node's manager. The caller frees it. */
char *managerd_address(const struct identity *id);
