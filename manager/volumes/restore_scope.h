/** Finds out what a restore would replace, so that the operator can be asked before it begins. */
#pragma once

#include "manager/store/tx.h"
#include "proto/volume.pb-c.h"

/**
 * Fills in `members` and `others`. They cover the group that the restore would use, even if it does
 * not exist yet. Both stay empty if the cluster has no such volume.
 */
void restore_scope_describe(const struct store *s, const char *member,
			    Pb__VolumeBackupsReply *reply);
/**
 * Returns who owns or uses the data besides `stack`, such as "the stack blog", or NULL. The caller
 * frees the result.
 */
char *restore_scope_name_others(const struct store_tx *tx, const char *member, const char *stack);
/**
 * Fails if a service outside `stack` uses the data. Who has declared it does not count, because a
 * volume with a `name:` keeps that owner when its project is renamed.
 */
int restore_scope_check_no_other_user(const struct store_tx *tx, const char *member,
				      const char *stack, struct sw_error *err) SW_MUST_CHECK;
