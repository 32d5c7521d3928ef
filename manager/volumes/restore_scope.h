/** Finds out what a restore would replace, so that the operator can be asked before it begins. */
#pragma once

#include "manager/store/store.h"
#include "proto/volume.pb-c.h"

/**
 * Fills in `members` and `others`. They cover the group that the restore would use, even if it does
 * not exist yet. Both stay empty if the cluster has no such volume.
 */
void restore_scope_describe(const struct store *s, const char *member,
			    Pb__VolumeBackupsReply *reply);
