/** Stores what a user asks of a task's container: to stop, start, restart or get a signal. */
#pragma once

#include "manager/store/tx.h"

/** Whether the service's containers can be stopped, which only Compose's rules allow. */
int task_requests_check_service(const Pb__Service *s, struct sw_error *err) SW_MUST_CHECK;
/**
 * Gives the task a copy of `request` with the next serial, unless there is nothing to do. A stopped
 * task that is outdated or can't run on its node is shut down, so that a successor starts instead.
 * Returns whether the caller can expect a node to act.
 */
bool task_requests_put(struct store_tx *tx, const Pb__Service *s, const Pb__Task *t,
		       const Pb__TaskRequest *request);
/** Calls task_requests_put with the container's own signal and grace period. */
void task_requests_put_action(struct store_tx *tx, const Pb__Service *s, const Pb__Task *t,
			      Pb__TaskAction action);
/**
 * Asks a failing task to try again at once. If its container has come up since the node's last
 * report, it is left alone.
 */
void task_requests_put_retry(struct store_tx *tx, const Pb__Service *s, const Pb__Task *t);
