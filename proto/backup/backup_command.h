/**
 * A service's x-swarm-before-backup, and the sentence that reports its failure. That sentence quotes a
 * container, and passes through a worker and a repository, none of which is trusted.
 */
#pragma once

#include "base/error.h"
#include "proto/types.pb-c.h"
#include "proto/volume.pb-c.h"

#define BACKUP_COMMAND_KEY "x-swarm-before-backup"

enum {
	BACKUP_COMMAND_DEFAULT_MS = 5 * 60 * 1000,
	/* It also limits all of a group's commands together, because other backups wait for them. */
	BACKUP_COMMAND_MAX_MS = 60 * 60 * 1000,
};

/** `command` may be NULL. */
int backup_command_check(const Pb__BackupCommand *command, struct sw_error *err) SW_MUST_CHECK;

/**
 * Returns a sentence such as "x-swarm-before-backup of shop_db.1 exited with 1: OUTPUT", with the end
 * of the output. The caller frees it.
 */
char *backup_command_describe_failure(const char *task, const char *outcome, const char *output);
/** Returns such a sentence as one short line of UTF-8 without control characters. The caller frees it. */
char *backup_command_clean_failure(const char *untrusted);
/** Returns the sentence for the group in a list such as GroupBackup.failed_commands, or NULL. */
const char *backup_command_find_failure(Pb__PartFailure *const *failures, size_t n,
					uint64_t group_id);
/** Adds the group's sentence to such a list. */
void backup_command_add_failure(Pb__PartFailure ***failures, size_t *n, uint64_t group_id,
				const char *untrusted);
