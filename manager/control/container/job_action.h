/** Stops, kills and starts jobs. A job has runs where a service has containers. */
#pragma once

#include "manager/store/tx.h"
#include "proto/control.pb-c.h"

/**
 * Applies the request to the job. Stop and kill end its active runs, and stop also keeps it from
 * running until it is started. Start runs a job without a schedule again. The reply gets the tasks
 * whose end the client should wait for.
 */
void job_action_apply(struct store_tx *tx, const Pb__Service *job, const Pb__TaskRequest *request,
		      Pb__ServiceActionReply *reply);
