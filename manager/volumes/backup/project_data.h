/** Finds the data that a project's backup is about, and describes it for a snapshot. */
#pragma once

#include "manager/data/undo_log.h"
#include "manager/volumes/members.h"

/** Returns the stack, unless it is down or on its way there. */
const Pb__Stack *project_find_deployed(const struct store_tx *tx, const char *stack);
/** Iterates over the services of a stack, without its one-off commands. `stack` may be NULL. */
const Pb__Service *project_next_service(const struct store_tx *tx, const Pb__Stack *stack,
					struct store_iter *it);
/**
 * Returns, as a string vector, the names of the written data that a group can hold, and that the
 * project's services mount. For a project that is down, those are the services that it had.
 */
char **project_list_data(const struct store_tx *tx, const char *stack);
/** Adds what project_list_data would list for one service, which need not be in `tx`. */
void project_add_data_of(const struct store_tx *tx, const Pb__Service *s, char ***names);
/** Whether one of the stack's services mounts the data, even if nothing is there yet. */
bool project_mounts(const struct store_tx *tx, const Pb__Stack *stack, const char *name);
/**
 * Returns the `image` line of the service that would get the saved data under `name`, or "". The
 * caller frees it.
 */
char *project_find_image_for(const struct store_tx *tx, const Pb__Stack *stack, const char *name,
			     const Pb__BackupItem *saved);
/** A service that is scaled to 0 still has the data of its first slot. */
uint32_t project_count_slots(const Pb__Service *s);
void project_set_place(Pb__BackupItem *item, const Pb__Service *s, uint32_t slot, const char *path);
/** Returns the name of the data that is at the item's place now, or NULL. The caller frees it. */
char *project_find_data_at(const struct store_tx *tx, const Pb__BackupItem *item);
/**
 * Describes data that is on record. Unless `ret_stack` is NULL, sets it to the name of the stack that
 * has or had it, or to "". That string belongs to the store.
 */
Pb__BackupItem *project_describe_data(const struct store_tx *tx, const char *name,
				      const char **ret_stack);
/**
 * Adds the member to the history, as it is before the change begins its next epoch. If the change
 * names no project, that is the one which has the data.
 */
void project_record_replacement(struct store_tx *tx, struct undo_log_change change,
				const Pb__GroupMember *m, uint64_t node_id, uint64_t next_epoch);
/** Returns the group's x-backup, or NULL if it has none, or only the x-swarm-backup of `stack`. */
Pb__BackupPolicy *project_find_own_backup(const struct store_tx *tx, const Pb__VolumeGroup *g,
					  const char *stack);
/** Returns Stack.digest in hex, or "" if `stack` is NULL. The caller frees the result. */
char *project_release_of(const Pb__Stack *stack);
/** Finds the target `name` or, if that is empty, the project's or the only one. */
int project_find_target(const struct store_tx *tx, const char *stack, const char *name,
			const Pb__BackupTarget **ret, struct sw_error *err) SW_MUST_CHECK;
/** Whether the item's image is known, and is not that of a neighbor, running or down, that shares the data. */
bool project_has_written(const struct store_tx *tx, const char *project,
			 const Pb__BackupItem *item);
