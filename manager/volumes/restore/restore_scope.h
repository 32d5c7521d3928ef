/** Finds out what a restore would replace, so that the operator can be asked before it begins. */
#pragma once

#include "manager/store/tx.h"
#include "proto/volume.pb-c.h"

/**
 * Fills in `members`, `others` and `sparing_node`. They cover the group that the restore would use, even
 * if it does not exist yet. They stay empty if the cluster has no such volume.
 */
void restore_scope_describe(const struct store *s, const char *member,
			    Pb__VolumeBackupsReply *reply);
/** Whether a restore on that node can leave a member as it is. */
bool restore_scope_can_spare(const struct store *s, const Pb__VolumeGroup *g, uint64_t target_id);
/**
 * Returns who owns or uses the data besides `stack`, such as "the stack blog", or NULL. The caller
 * frees the result.
 */
char *restore_scope_name_others(const struct store_tx *tx, const char *member, const char *stack);
/**
 * Returns the sentence with which a plan names those others, or NULL if there are none. `operation` is a
 * noun such as "undo". Whatever replaces a project's data asks this of each member.
 */
char *restore_scope_doubt(const struct store_tx *tx, const char *member, const char *stack,
			  const char *operation);
