/**
 * `init --from-backup` and `--from-target`: hands a backup to this host's agent, which restores the
 * cluster.
 */
#pragma once

#include "cli/backup/backup_file.h"
#include "cli/client/cli.h"

#include <protobuf-c/protobuf-c.h>

/**
 * Decrypts the backup and writes the cluster state to a file for the agent. Fails if a manager of
 * the original cluster is still reachable, unless --force is given.
 *
 * Sets *ret_bootstrap to the packed ManagerBootstrap message from the backup. That message holds
 * the data that a new manager needs at startup. The caller sends the message to the agent in the
 * init request, and then frees it.
 */
int restore_prepare(struct cli *cli, const char *backup_path, ProtobufCBinaryData *ret_bootstrap,
		    struct sw_error *err) SW_MUST_CHECK;

/**
 * Likewise, for a state that a target has kept. The cluster starts paused, and so can't disturb its
 * original: whether that still runs is not asked.
 */
int restore_prepare_paused(struct cli *cli, const struct backup *backup,
			   ProtobufCBinaryData *ret_bootstrap, struct sw_error *err) SW_MUST_CHECK;
/** Fails if a context is selected. */
int restore_check_is_on_host(struct cli *cli, struct sw_error *err) SW_MUST_CHECK;

/**
 * Removes the file that restore_prepare wrote. The file would otherwise be left behind if the agent
 * refused the restore or never answered.
 */
void restore_clean_up(const struct cli *cli);
