/** Editing a VolumeGroup. Private to volumes/. */
#pragma once

#include "manager/store/tx.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

/** Returns a copy to edit and to pass to row_save, or NULL if there is no such group. */
Pb__VolumeGroup *row_load(const struct store_tx *tx, uint64_t id);
/** Stores a copy of `g`, unless nothing has changed. Starts a new transition if one is needed. */
void row_save(struct store_tx *tx, const Pb__VolumeGroup *g);
/** Returns a number that is not 0, and that this cluster is unlikely to have used before. */
uint64_t row_new_token(const struct store_tx *tx, uint64_t salt);

void row_set_state(Pb__VolumeGroup *g, Pb__GroupState state, int64_t now_ms);
/** Returns the node's mirror, which is added or taken back from deletion if necessary. */
Pb__GroupMirror *row_need_mirror(Pb__VolumeGroup *g, uint64_t node_id);
Pb__GroupBackup *row_need_backup(Pb__VolumeGroup *g);
/**
 * Says what the group's restore or adoption makes of the member: `source` is its name in the snapshot or
 * the kept data, or NULL for no files. If `series` is 0, the data gets a new one, so that its backups
 * never displace those of other data.
 */
void row_aim_member(const struct store_tx *tx, Pb__VolumeGroup *g, Pb__GroupMember *m,
		    const char *source, uint64_t series);
/** Frees an element of a repeated field of messages, and closes the gap. */
void row_remove_at(void *items, size_t *n, size_t i);
/** Records the event "volume.ACTION". */
void row_add_event(struct store_tx *tx, const Pb__VolumeGroup *g, const char *action,
		   const char *format, ...) __attribute__((format(printf, 4, 5)));

/** Finds a node that is to get data. A host that has joined again wins over its former self. */
int row_find_node(const struct store *s, const char *ref, const Pb__Node **ret,
		  struct sw_error *err) SW_MUST_CHECK;
const char *row_node_name(const struct store *s, uint64_t node_id);
bool row_node_is_ready(const struct store *s, uint64_t node_id);
/** Whether the primary is up, and has the data as far as anyone knows. */
bool row_primary_can_serve(const struct store *s, const Pb__VolumeGroup *g);
/** Whether the node last said that writes to its disk fail or hang. */
bool row_disk_has_failed(const struct store *s, uint64_t node_id);
