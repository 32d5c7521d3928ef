/** The calls that the commands for a project's backups share. */
#pragma once

#include "cli/client/client.h"
#include "cli/client/group_poll.h"
#include "cli/client/reporter.h"

/**
 * Lists the project's snapshots in `target`. If that is NULL, lists those in the project's own target,
 * and in the targets that some of its data goes to instead.
 */
int project_list_backups(struct client *client, const struct reporter *out, const char *stack,
			 const char *target, Pb__StackBackupsReply **ret,
			 struct sw_error *err) SW_MUST_CHECK;

struct utc_text {
	char text[32];
};
/** Formats a time as "2026-12-28 02:30:00 UTC", which --at takes as it is. */
struct utc_text utc_text(int64_t time_ms);
