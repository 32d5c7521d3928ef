/**
 * The records of where data is. A VolumeCopy is the record of one tie (proto/local_data.h) on one
 * node. Its "users" are the slots whose latest task used the tie there.
 */
#pragma once

#include "manager/store/tx.h"
#include "proto/dispatch.pb-c.h"
#include "proto/local_data.h"

/** Must be zeroed before the first call to copies_next. */
struct copy_iter {
	struct store_iter stored, created;
	bool has_read_stored;
};
/** Iterates over the copies named `name`, as the transaction sees them. */
const Pb__VolumeCopy *copies_next(const struct store_tx *tx, const char *name,
				  struct copy_iter *it);

bool copy_has_user(const Pb__VolumeCopy *c, uint64_t service_id, uint32_t slot);
/** The firmest hold that the copy has on any of its users. */
enum hold copy_firmest_hold(const struct store_tx *tx, const Pb__VolumeCopy *c);
/** If the copy's last user has moved to another node without it, returns that user's service. */
const Pb__Service *copy_left_behind_by(const struct store *s, const Pb__VolumeCopy *c);

/**
 * Records that a task's data is on its node. Call this for every status, before it is applied to
 * `t`. Agents repeat their statuses to each new leader, which is how the managers learn about tasks
 * that an earlier release started.
 */
void copies_record_status(struct store_tx *tx, const Pb__Task *t, const Pb__TaskStatus *status);
/**
 * Records that containers have written to files that a project sent, or to a host path that had to exist.
 * Call this even for a task that has ended: its last writes are found only then.
 */
void copies_record_changes(struct store_tx *tx, const Pb__Task *t, const Pb__TaskData *data);
/** Records that the node has the directory which the service's one replica is going to use. */
void copies_record_found(struct store_tx *tx, const Pb__Service *service, const char *path,
			 uint64_t node_id);
/** Records that a task which has yet to start is going to write to `name` on its node. */
Pb__VolumeCopy *copies_record_placed(struct store_tx *tx, const Pb__Service *service,
				     const Pb__Task *t, const char *name);

/**
 * Returns the copy that the slot has used. A first slot that has used none would go to an existing
 * one, so for that this returns the latest. Returns NULL otherwise.
 */
const Pb__VolumeCopy *copies_find_for_slot(const struct store_tx *tx, const char *name,
					   uint64_t service_id, uint32_t slot);
/** Returns the record of the node's copy named `name`, or NULL. */
const Pb__VolumeCopy *copies_find(const struct store_tx *tx, const char *name, uint64_t node_id);
/** Records a copy that no task has used, and returns it for editing. */
Pb__VolumeCopy *copies_record_unused(struct store_tx *tx, const char *name, uint64_t node_id);

/** Whether a task has written to the data on some node, as far as the records know. */
bool copies_any_is_written(const struct store_tx *tx, const char *name);
/** Returns the group that governs the tie `name`, or NULL. */
const Pb__VolumeGroup *copies_find_group(const struct store_tx *tx, const char *name);
/** Gives the copies of one group to another, or to the same one, and puts them on the node. */
void copies_move_group(struct store_tx *tx, uint64_t from_id, uint64_t to_id, uint64_t node_id);
/** Gives to the group `to` those copies of another group that are among its members. */
void copies_split_group(struct store_tx *tx, uint64_t from_id, const Pb__VolumeGroup *to);
void copies_forget_group(struct store_tx *tx, uint64_t group_id);
