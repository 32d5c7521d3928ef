/** The calls that the commands for a project's backups share. */
#pragma once

#include "cli/client/client.h"
#include "cli/client/reporter.h"

/**
 * Lists the project's snapshots in `target`. If that is NULL, lists those in the project's own target,
 * and in the targets that some of its data goes to instead.
 */
int project_list_backups(struct client *client, const struct reporter *out, const char *stack,
			 const char *target, Pb__StackBackupsReply **ret,
			 struct sw_error *err) SW_MUST_CHECK;
/**
 * Frees *status, waits briefly, and asks for the group. Waits for a new leader if necessary. If
 * `operation_id` is not 0, it finds the group that has taken this one over.
 */
int group_poll(struct client *client, uint64_t group_id, uint64_t operation_id,
	       Pb__VolumeStatusReply **status, struct sw_error *err) SW_MUST_CHECK;

struct utc_text {
	char text[32];
};
/** Formats a time as "2026-12-28 02:30:00 UTC", which --at takes as it is. */
struct utc_text utc_text(int64_t time_ms);
