/**
 * Stores a record of each of this node's tasks on disk, one file per task, so that a restarted
 * agent can take the tasks over without a manager.
 *
 * These functions block, but only briefly, because the files are small and are not fsynced. Saving
 * and removing return even while the disk hangs (base/write_behind.h).
 */
#pragma once

#include "base/error.h"
#include "proto/local.pb-c.h"

/** Creates the directory if it is missing. */
int records_create_dir(const char *dir, struct sw_error *err) SW_MUST_CHECK;
/**
 * Saves the record, unless it is unchanged since the last save. To detect changes, this function
 * keeps a digest of the saved record in *last_digest, which must initially be 0.
 */
int records_save(const char *dir, const Pb__TaskRecord *r, uint64_t *last_digest,
		 struct sw_error *err) SW_MUST_CHECK;
void records_remove(const char *dir, uint64_t task_id);
/**
 * Calls `cb` for each valid record; `cb` must free the record. Removes damaged records, and counts
 * them in *ret_n_damaged. Fails at a record that it can't read, because a container without a
 * record is removed.
 */
int records_load(const char *dir, void (*cb)(void *arg, Pb__TaskRecord *owned_record), void *arg,
		 unsigned *ret_n_damaged, struct sw_error *err) SW_MUST_CHECK;
