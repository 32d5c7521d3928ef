/**
 * What several jobs ask of a target's repository, from a worker's thread. A snapshot holds the mirrors
 * of one group or of a project, and describes itself by tags (proto/backup/backup_tags.h).
 */
#pragma once

#include "agent/volume/backup/restic.h"
#include "base/json.h"
#include "proto/backup/backup_order.h"

struct duties;
struct sw_retry;

#define RESTIC_ARGS(...) ((char *const[]){__VA_ARGS__, NULL})

/** Appends to a string vector. */
void restic_add_arg(char ***args, const char *format, ...) __attribute__((format(printf, 2, 3)));
/** The caller frees the result. */
char *repository_work_dir(const struct duties *d);

/** Like restic_run, but tries again for r->patience_ms while the target is away. */
int repository_run(const struct restic *r, char *const *args, uint64_t timeout_ms,
		   char **ret_output, struct sw_error *err) SW_MUST_CHECK;
/**
 * The pause of repository_run, for a caller that must prepare each attempt. `err` is the last failure,
 * and `retry` starts zeroed. Returns whether to try again; if not, `err` says why.
 */
bool repository_await_retry(const struct restic *r, struct sw_retry *retry, struct sw_error *err);

/** Adds the filter that a snapshot passes if it has the member. */
void repository_add_filter(char ***filters, const char *member);
/** Lists the snapshots that pass any of the filters, a string vector. If that is NULL, all do. */
int repository_list(const struct restic *r, char *const *filters, uint64_t timeout_ms, json_t **ret,
		    struct sw_error *err) SW_MUST_CHECK;
/** Likewise, in the order in which they were made. */
int repository_read_history(const struct restic *r, char *const *filters, uint64_t timeout_ms,
			    struct backup_order *ret, struct sw_error *err) SW_MUST_CHECK;

/** Removes the locks of programs that have died, if the key may do that. */
int repository_unlock(const struct restic *r, struct sw_error *err) SW_MUST_CHECK;
/** Like repository_run, for a command that takes a lock. If another is in its way, unlocks and tries again. */
int repository_run_locking(const struct restic *r, char *const *args, char **ret_output,
			   struct sw_error *err) SW_MUST_CHECK;
/**
 * `ids` is a string vector, or NULL. Succeeds only if they are all gone. restic_could_not_delete tells
 * a refusal from other failures, also for the next function.
 */
int repository_forget(const struct restic *r, char *const *ids, struct sw_error *err) SW_MUST_CHECK;
/** Frees the room that no snapshot needs. */
int repository_prune(const struct restic *r, bool may_repack, struct sw_error *err) SW_MUST_CHECK;
/** Records the result of an attempt to delete. Returns `rc`, or 0 for a refusal, which is no fault. */
int repository_note_deleting(int rc, const struct sw_error *err, Pb__GroupBackup *outcome);
/** Checks and prunes the repository if that is due, and sets `outcome->check`. */
int repository_maintain(const struct restic *r, bool is_scheduled, bool is_damaged,
			Pb__GroupBackup *outcome, struct sw_error *err) SW_MUST_CHECK;
