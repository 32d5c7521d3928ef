/**
 * Runs the tasks that use the network namespace or the volumes of other tasks, their anchors.
 *
 * A sidecar that shares a network must never run without its anchor, which may be a VPN. It starts
 * after the anchor and is stopped before it. If the anchor exits by itself, the sidecar's shim kills
 * the sidecar, with or without an agent, and it is restarted in place once the anchor is back.
 */
#pragma once

#include "agent/task/task.h"

enum { SIDECAR_POLL_MS = 100 };

/* These functions take the sidecar. They do nothing for any other task. */

/** Why the task must not create or start its container yet, or NULL. The caller frees the result. */
char *sidecar_wait_reason(struct task *t);
/** Whether a restart that is due must wait for an anchor. If so, sets a new time for it. */
bool sidecar_postpone_restart(struct task *t);
/** Handles an exit that is due to the anchor going down. Returns false for any other exit. */
bool sidecar_handle_exit(struct task *t, const struct rt_exit *e);
/** Call this regularly. Makes what the task may write count as data of its ended anchors. */
void sidecar_claim_project_files(const struct task *t);

struct shared_network { /* owns the strings that sidecar_share_network puts into a spec */
	char *netns, *hostname, *owner_id;
};
void shared_network_fini(struct shared_network *s);
/** Call these two only after sidecar_wait_reason has returned NULL. */
void sidecar_share_network(const struct task *t, struct shared_network *s, struct rt_spec *spec);
void sidecar_add_mounts(const struct task *t, Pb__ContainerSpec *spec);

/* These functions take the anchor, and act on the sidecars in its network namespace. */

/** Stops them for good. Call it every SIDECAR_POLL_MS until it returns true. */
bool sidecars_stop(struct task *anchor);
/** Like sidecars_suspend, but with their grace periods. Call it until it returns true. */
bool sidecars_suspend_gently(struct task *anchor);
/** Kills them. They restart once the anchor is up again. */
void sidecars_suspend(const struct task *anchor);
