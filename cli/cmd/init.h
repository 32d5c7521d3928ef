/** What the forms of `init` share: on this host, over ssh, and from a backup target. */
#pragma once

#include "cli/backup/backup_file.h"
#include "cli/client/cli.h"

#define INIT_IN_CLUSTER_TEXT                                                                  \
	"the host is already in a cluster: manage that with \"swarmctl context create\", or " \
	"run \"swarmctl leave\" on the host first"

/** Creates or restores the cluster on this host. `kept` is the state for --from-target, or NULL. */
int init_create_cluster(struct cli *cli, const struct backup *kept,
			struct sw_error *err) SW_MUST_CHECK;

bool init_is_from_target(const struct cli *cli);
/** Reads and checks the options that describe the target. The caller frees *ret, even after an error. */
int init_read_target(const struct cli *cli, Pb__BackupTargetSpec **ret,
		     struct sw_error *err) SW_MUST_CHECK;
/** Brings back a cluster and its projects on this host, or goes on with that. */
int init_from_target(struct cli *cli, struct sw_error *err) SW_MUST_CHECK;
/** The second half of that, in a paused cluster. `target` and `node` are names. */
int init_bring_back_projects(struct cli *cli, const char *target, const char *node,
			     struct sw_error *err) SW_MUST_CHECK;
/** Reads --state-at. Without that option, *ret_ms is 0. */
int init_read_state_time(const struct cli *cli, int64_t *ret_ms,
			 struct sw_error *err) SW_MUST_CHECK;
