/**
 * A user can freeze a running container: through the Docker socket, or by a request that the managers
 * pass on. The runtime keeps it frozen over restarts of the agent, and no probe runs meanwhile.
 */
#pragma once

#include "agent/task/task.h"

/** Freezes or thaws the running container, and tells the managers. */
int paused_set(struct task *t, bool paused, struct sw_error *err) SW_MUST_CHECK;
/** Thaws a container that is about to be stopped, so that its hooks and its program can act. */
void paused_end(struct task *t);
/** Carries out a request, or sets the status's `request_error`. Returns false if it must wait. */
bool paused_try_request(struct task *t, bool paused);
