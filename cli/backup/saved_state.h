/** Reads the cluster's state from a target that keeps it (docs/protocols/saved-cluster.md). */
#pragma once

#include "cli/backup/backup_file.h"
#include "cli/client/client.h"
#include "cli/client/reporter.h"
#include "proto/saved_cluster.pb-c.h"

struct saved_state {
	struct backup backup; /* as from a file; its header has the time and the cluster's ID */
	char *origin;         /* of the cluster that wrote it */
	char *snapshot;       /* its ID in the repository */
	int64_t saved_ms;
};

/**
 * Has the agent of the client's host read the newest state that fits the wish, and falls back to older
 * ones, with a warning, if that is damaged. The host needs restic, and need not be in a cluster. Returns
 * SW_EAUTH for a wrong password, SW_ENOTFOUND if there is no repository or no such state, and
 * SW_EPRECOND, with a list of origins, if one must be chosen.
 */
int saved_state_fetch(struct client *client, const struct reporter *out,
		      const Pb__KeptStateRequest *wish, struct saved_state *ret,
		      struct sw_error *err) SW_MUST_CHECK;
void saved_state_fini(struct saved_state *s);
