/**
 * Recognizes a primary whose disk has gone back in time, such as a server that was restored from a
 * snapshot. Its lineage and epoch are still right, so they can't tell.
 *
 * Each update that changes a mirror gets a larger serial number. The primary stores it in the
 * member's stamp, which goes back together with the data, before the mirror can learn it. So a
 * mirror with a larger number than the stamp's has writes that the primary has lost. Each mirror has
 * numbers of its own, or else updates of one could hide that another is ahead. This file does no I/O.
 */
#pragma once

#include "proto/data/volume_group.h"

/** Whether the node's mirror, which is at `positions`, has an update that `stamp` does not know. */
bool serials_is_ahead(const Pb__CopyState *stamp, uint64_t node_id,
		      Pb__MirrorPosition *const *positions, size_t n_positions);
/** Returns the node with the newest such mirror, going by the group's row, or 0. */
uint64_t serials_find_mirror_ahead(const Pb__VolumeGroup *g, const Pb__CopyState *stamp);
/** Whether `mirror` has come further, for one of the members, than the earlier row `old` says. */
bool serials_has_advanced(const Pb__VolumeGroup *old, const Pb__GroupMirror *mirror);

/** The number of the last update for the node's mirror, or 0. */
uint64_t serials_last_sent(const Pb__CopyState *stamp, uint64_t node_id);
/**
 * Notes in `stamp` an update after which the node's mirror has `digest`. Returns false, and changes
 * nothing, if the last update had the same result: an idle volume loses nothing by going back.
 */
bool serials_note_update(Pb__CopyState *stamp, uint64_t node_id, uint64_t digest, int64_t now_ms);
/** Appends the position of a mirror with this state, if it is complete and has a number. */
void serials_add_position(const Pb__CopyState *state, Pb__MirrorPosition ***positions, size_t *n);
