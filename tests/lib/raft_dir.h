/*
 * A fixture for tests that use a Raft member's data directory.
 *
 * Each test runs in a temporary directory. The data directory is its subdirectory "raft", which
 * holds the database ("raft.db"), the encryption key ("key"), the snapshots ("snap-INDEX") and a
 * count of the committed transactions ("mark").
 */
#pragma once

#include "manager/consensus/consensus.h"
#include "manager/consensus/disk.h"

#include <stdatomic.h>

enum { MIB = 1 << 20 };

struct raft_dir_fixture {
	char dir[40];
	uv_loop_t loop;
	struct consensus *member;
	struct consensus_disk *disk;
	struct consensus_disk_state loaded; /* the state that reopen() read from disk */
	uint8_t *snapshot;
	size_t snapshot_size;
	struct sw_error err;
};

extern struct raft_dir_fixture fixture;
/** While this is true, every call to fsync fails. */
extern atomic_bool sync_fails;
/** While this is true, calls to fsync wait. `is_sync_waiting` says whether one does. */
extern atomic_bool sync_hangs, is_sync_waiting;
/** The process is killed after this many calls to fsync. 0 means that no crash is planned. */
extern unsigned syncs_until_crash;

/** A callback for events that the test ignores. */
void do_nothing(void *arg);
/** Closes fixture.disk and fixture.member, if they are open. */
void close_all(void);
/** Closes everything, opens the directory again, and returns the result of opening it. */
int reopen(void);
/** Waits until the term and vote are durable. */
void store_term(uint64_t term, uint64_t vote);
/** Creates a temporary directory and makes it the working directory. */
int setup(void **state);
/** Closes everything and removes the temporary directory. */
int teardown(void **state);
/**
 * Queues a write that appends one log entry for each character of `letters`. All of the entries
 * have term 3. `first_index` is the index of the first entry, and also serves as the write's
 * sequence number (see consensus_disk_durable_seq).
 */
void append_entries(uint64_t first_index, const char *letters);
/**
 * Queues a snapshot that covers the log up to entry 10. If `from_leader` is set, it is installed as
 * if the leader had sent it. Otherwise it is taken locally, and entries 9 and up stay in the log.
 */
void queue_snapshot(bool from_leader);
/**
 * Reopens the directory, creating it if necessary. Checks that the log starts at `first_index`, and
 * has one entry for each character of `letters`.
 */
void reopen_and_expect_log(uint64_t first_index, const char *letters);
/** Creates a new directory that holds a snapshot at index 10 and entries 11 to 13. */
void create_populated_dir(void);
