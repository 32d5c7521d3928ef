/**
 * A project's history of data: one entry for each command that gave its data other files, with what
 * that replaced (docs/protocols/undo.md).
 */
#pragma once

#include "manager/store/tx.h"

enum { UNDO_LOG_ENTRIES_MAX = 50, UNDO_LOG_PIECES_MAX = 256 };
enum { UNDO_LOG_PINNING_ENTRIES = 10, UNDO_LOG_STACKLESS_DAYS = 90 };

struct undo_log_change {
	const char *project; /* "" for data outside projects */
	Pb__DataChangeKind kind;
	uint64_t operation_id; /* 0 for a carry */
	const char *actor;     /* "" if the transaction is an operator's, which gets one later */
	uint64_t undoes;       /* the number of the entry that it takes back, or 0 */
	const char *copy_of;   /* as in DataChange; may be NULL */
};

/**
 * Returns the change's entry for editing, and creates it if necessary. A new entry notes what ran
 * before the transaction.
 */
Pb__DataChange *undo_log_need_entry(struct store_tx *tx, const struct undo_log_change *change);
/**
 * Adds a piece to the change's entry. All pieces that one transaction adds for an equal change share
 * an entry. Does nothing while the cluster's format has no history.
 */
void undo_log_add(struct store_tx *tx, const struct undo_log_change *change,
		  const Pb__ReplacedData *piece);
/** If the change's operation has brought a release, returns the generation before that; or NULL. */
const Pb__StackGeneration *undo_log_find_replaced_release(const struct store_tx *tx,
							  const struct undo_log_change *change);
/**
 * If the change refreshes a copy of another project, and the refresh before it has brought the member's present
 * data, returns the time of that. Otherwise returns 0.
 */
int64_t undo_log_find_copying_ms(const struct store_tx *tx, const struct undo_log_change *change,
				 const Pb__GroupMember *m);
/** Notes the name under which a node keeps what the member's present epoch has replaced. */
void undo_log_note_kept(struct store_tx *tx, uint64_t node_id, const Pb__GroupMember *m,
			const char *kept);
/** For the leader's pass: ends the entries of projects that have long had no stack. It reads them all. */
void undo_log_expire(struct store_tx *tx);

/** Returns the project's entry with that number, or its last one for 0. Returns NULL if there is none. */
const Pb__DataChange *undo_log_find(const struct store *s, const char *project, uint64_t number);
/** Whether the release that ran before the entry had failed. */
bool undo_log_follows_failure(const struct store_tx *tx, const Pb__DataChange *e);
/**
 * If the entry follows a series of failed deploys, returns the entry of the first of those, whose undo
 * returns to a release that worked. Otherwise returns NULL.
 */
const Pb__DataChange *undo_log_find_first_bad(const struct store_tx *tx, const Pb__DataChange *e);
/** Returns the undo of the entry, if neither a deploy nor another entry has followed that; or NULL. */
const Pb__DataChange *undo_log_find_fresh_undo(const struct store *s, const Pb__DataChange *e);
/** Returns an entry that the transaction creates, or NULL. */
const Pb__DataChange *undo_log_find_new(const struct store_tx *tx);
/** Returns the entry that has made this kept data, or NULL. */
const Pb__DataChange *undo_log_find_maker(const struct store *s, const Pb__VolumeCopy *kept);
/** Returns the project's last entry, or NULL if it has none or a deploy has followed it. */
const Pb__DataChange *undo_log_find_last_of_release(const struct store *s, const Pb__Stack *stack);
/** Whether an entry of that time or later has given the data other files. */
bool undo_log_has_replaced(const struct store *s, const char *name, int64_t since_ms);
/** Whether one of the project's last entries needs the generation. */
bool undo_log_pins_generation(const struct store *s, const char *project, uint64_t generation_id);
/** Returns a noun with its article, such as "a restore". */
const char *undo_log_describe_kind(Pb__DataChangeKind kind);
/** Whether the backup is of a stretch of its project's past that an undo has taken back. */
bool undo_log_has_undone(const struct store *s, const Pb__BackupSnapshot *snapshot);
