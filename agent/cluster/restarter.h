/**
 * Restarts this node's manager after an upgrade, once the leader gives permission. The leader makes
 * managers take turns, so that the cluster keeps its quorum (manager/leader/restart_turns.h). If
 * there is no leader for a minute, the manager restarts without permission, because the new release
 * may fix whatever is preventing an election.
 *
 * The agent has one restarter, which is never freed.
 */
#pragma once

#include "agent/cluster/managerd.h"
#include "agent/cluster/session.h"

struct restarter;

/** `session` and `managerd` (which controls the manager process) must outlive the restarter. */
struct restarter *restarter_new(uv_loop_t *loop, const struct session *session,
				struct managerd *managerd);
/**
 * If the manager is marked as outdated, starts asking the leader for permission to restart it. An
 * outdated manager is one that may still be running the previous release. Call this function after
 * starting the manager.
 */
void restarter_schedule_if_outdated(struct restarter *r);
