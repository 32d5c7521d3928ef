/** Follows the work on a volume group. */
#pragma once

#include "cli/client/client.h"

/**
 * Frees *status, waits briefly, and asks for the group. Waits for a new leader if necessary. If
 * `operation_id` is not 0, it finds the group that has taken this one over.
 */
int group_poll(struct client *client, uint64_t group_id, uint64_t operation_id,
	       Pb__VolumeStatusReply **status, struct sw_error *err) SW_MUST_CHECK;
