/**
 * What a caller sees of the store. One that is limited to projects sees their objects, and an outline
 * of what they need around them: the cluster, its nodes, and the networks that they have been given.
 * To such a caller, everything else does not exist.
 */
#pragma once

#include "manager/control/operator/rights.h"

/** `object` may be NULL, which only a caller without a scope gets true for. */
bool visible_to(const struct rights *r, Pb__Kind kind, const void *object);
/** Like store_find_by_id_or_name, among the objects that the caller sees. */
int visible_find(const struct rights *r, Pb__Kind kind, const char *ref,
		 const struct store_object **ret, struct sw_error *err) SW_MUST_CHECK;
/** Returns a copy of a visible object, with only what the caller may read. The caller frees it. */
struct store_object *visible_copy(const struct rights *r, Pb__Kind kind,
				  const struct store_object *object);
/**
 * For a group that the caller does not see. If its project has been given a member, returns what it needs
 * to follow a backup, and otherwise NULL. `g` may be NULL. The caller frees the result.
 */
Pb__VolumeGroup *visible_outline_backup(const struct rights *r, const Pb__VolumeGroup *g);
