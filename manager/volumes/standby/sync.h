/**
 * The changes of a group's SyncDisk, by which Raft decides who may write (docs/protocols/failover.md).
 * The functions edit a row from row_load, which the caller saves. Unless noted, they do nothing to a
 * group that has no disk.
 */
#pragma once

#include "manager/volumes/row.h"

/** Stores a node's report, and grants what it asks for if that is safe. The report is not trusted. */
void sync_apply_report(struct store_tx *tx, Pb__VolumeGroup *g, uint64_t node_id,
		       const Pb__SyncReport *r);
/** Call this when the members or the size change. The nodes must then show anew that both have all. */
void sync_recheck(struct store_tx *tx, Pb__VolumeGroup *g);
/** Call this when the managers go back to older state. */
void sync_distrust(struct store_tx *tx, Pb__VolumeGroup *g);
/** For a disk in SYNC_IN_DOUBT. Call it after looking for newer data in the inventories. */
void sync_resolve_doubt(struct store_tx *tx, Pb__VolumeGroup *g);

/** Whether the standby could take over now without losing an acknowledged write. */
bool sync_standby_has_everything(const Pb__VolumeGroup *g);
/** Likewise, and it has disconnected, so that this holds however late its report is. */
bool sync_standby_is_sealed(const Pb__VolumeGroup *g);
/** Makes the primary the standby, provided the above holds. The caller sets the new primary. */
void sync_swap_roles(struct store_tx *tx, Pb__VolumeGroup *g);
/** Gives the disk another standby, or none. The old one keeps its half until the new one is complete. */
void sync_set_standby(struct store_tx *tx, Pb__VolumeGroup *g, uint64_t node_id);
/** Leaves the disk without a standby. The node that loses its role keeps its files as other volumes. */
void sync_disown_peer(struct store_tx *tx, Pb__VolumeGroup *g);

/**
 * Takes the disk out of the row, so that the primary makes ordinary volumes of its files. Unless the
 * primary is known to have all of the data, the other nodes keep theirs too.
 */
void sync_give_up(Pb__VolumeGroup *g, bool has_whole_primary);
/** Has the halves of disks that were given up deleted. Call it once the primary has settled. */
void sync_drop_former_disks(Pb__VolumeGroup *g);
/** Has all halves deleted, if an operator has removed every member. */
void sync_discard_if_empty(Pb__VolumeGroup *g);

/** Checks that the node, which has a description, could hold a half of the disk that `g` wants. */
int sync_check_node(const Pb__VolumeGroup *g, const Pb__Node *n,
		    struct sw_error *err) SW_MUST_CHECK;
/** Checks that the leader would let a standby that has everything take over (failover.c). */
int failover_check_takeover(const struct store_tx *tx, const Pb__VolumeGroup *g,
			    struct sw_error *err) SW_MUST_CHECK;
