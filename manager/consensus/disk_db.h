/**
 * Opens, checks and loads the database in a Raft member's directory. Each write to the log or to
 * the snapshot is described by a job, and jobs are executed in batches.
 */
#pragma once

#include "manager/consensus/core.h"

enum disk_job_kind {
	DISK_WRITE,            /* writes log entries, starting at `from_index` */
	DISK_COMMIT_SNAPSHOT,  /* commits our own snapshot; drops entries before `from_index` */
	DISK_INSTALL_SNAPSHOT, /* installs a snapshot received from the leader */
};

struct disk_job {
	enum disk_job_kind kind;
	struct disk_job *next;
	uint64_t seq;                     /* the job's sequence number */
	uint64_t from_index;              /* an index in the Raft log */
	struct consensus_entry **entries; /* the job holds a reference to each entry */
	size_t n_entries;
	struct consensus_snapshot_meta meta; /* describes the snapshot to commit or install */
	const uint8_t *snapshot_data;        /* for DISK_INSTALL_SNAPSHOT; not owned */
	size_t snapshot_len;
};

struct disk_db;

int disk_db_open(const char *dir, struct disk_db **ret, struct sw_error *err) SW_MUST_CHECK;
void disk_db_close(struct disk_db *db);
const char *disk_db_dir(const struct disk_db *db);
int disk_db_load(struct disk_db *db, struct consensus_disk_state *ret, uint8_t **ret_snapshot,
		 size_t *ret_snapshot_len, struct sw_error *err) SW_MUST_CHECK;
/** Executes the list of jobs that begins at `first`, in one transaction. The list may be empty. */
int disk_db_write_batch(struct disk_db *db, struct disk_job *first,
			struct sw_error *err) SW_MUST_CHECK;
/** Records whether the log is known to be incomplete, for consensus_disk_state.loss. */
int disk_db_set_lost(struct disk_db *db, bool is_lost, struct sw_error *err) SW_MUST_CHECK;
/** Says what is wrong, after a write has failed with `err`. */
Pb__ManagerFault disk_db_diagnose(struct disk_db *db, const struct sw_error *err);
int disk_db_set_term(struct disk_db *db, uint64_t term, uint64_t voted_for,
		     struct sw_error *err) SW_MUST_CHECK;
