/*
 * Stores a manager's Raft ID next to its Raft log. A manager that is removed from the Raft group
 * retires its ID, and starts again with a new ID and an empty log.
 *
 * When a node is demoted, its agent deletes the manager's state directory, including the ID.
 * However, the node may be promoted again before the directory is deleted. Retiring the ID ensures
 * that it is not reused in that case.
 */
#pragma once

#include "base/error.h"

#include <stdint.h>

#define RAFT_KEPT_SUFFIX   ".lost"
#define RAFT_KEPT_LOG_NAME "raft" RAFT_KEPT_SUFFIX

/*
 * Reads the ID, or generates one. If the previous ID was retired, the old Raft log is first moved
 * to the directory "raft.removed".
 */
int raft_id_load(const char *state_dir, uint64_t *ret, struct sw_error *err);
/* Marks the ID as retired, because the group has removed this manager. */
void raft_id_retire(const char *state_dir);
/*
 * Likewise, for a manager that is rebuilt. Its log is moved to RAFT_KEPT_LOG_NAME, where it stays
 * until the next such log replaces it.
 */
void raft_id_retire_keeping_log(const char *state_dir);
/* Deletes the log of a retired ID. Call this after the manager has rejoined the group. */
void raft_id_delete_retired_log(const char *state_dir);
