/** What requests need of an operation that all of a project's groups go through together. */
#pragma once

#include "manager/volumes/row_set.h"

/** Returns a group of the project's restore or undo that is under way, or NULL after the last one. */
const Pb__VolumeGroup *joint_restore_next_group(const struct store *s, const char *project,
						struct store_iter *it);
struct arrival {
	const char *name; /* of the data that an operation is to bring */
	uint64_t home_id; /* the node for its group, if nothing has been written under the name */
};
/** Adds the group of each to the set. Makes and merges groups as needed, and ends their backups. */
int joint_restore_load_groups(struct store_tx *tx, const struct arrival *arrivals, size_t n,
			      struct row_set *groups, struct sw_error *err) SW_MUST_CHECK;
/** Makes one operation of those that the groups have begun, also after some were added. The caller saves the groups. */
void joint_restore_join(const struct row_set *groups);
/** Has the operation deploy a release before its switch. The arguments are as in AwaitedRelease. */
void joint_restore_await_release(Pb__GroupOperation *op, uint64_t generation, const char *release,
				 const char *target);
/** Whether the leader is to deploy that release now. Only an operation's first group says so. */
bool joint_restore_needs_release(const Pb__VolumeGroup *g);
/**
 * Call this in the transaction that deploys the release which the operation awaits. From then on, the
 * operation can't be given up, because that release must not run on the present data. Fails, so that
 * the deploy does too, unless the services are held and all data is ready.
 */
int joint_restore_take_release(struct store_tx *tx, const char *project, uint64_t operation_id,
			       struct sw_error *err) SW_MUST_CHECK;
/** Whether the group is in an operation that has taken its release. */
bool joint_restore_must_switch(const Pb__VolumeGroup *g);
/** Says which migrations have completed on the data that the operation brings. `done` is NULL if unknown. */
void joint_restore_bring_migrations(Pb__GroupOperation *op, const Pb__MigrationList *done);
