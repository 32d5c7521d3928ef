/**
 * Whether a group with a synchronous standby has its data on two disks now. Everything that operators
 * see takes the answer from here. `primary` and `standby` are the group's nodes, or NULL.
 */
#pragma once

#include "proto/data/volume_group.h"
#include "proto/local_data.h"

/** The size that the stack, which may be NULL, gives to a mount's source, or 0. */
uint64_t stack_sync_size(const Pb__Stack *stack, const char *source);
/** Likewise for a tie of the service. */
uint64_t tie_sync_size(const Pb__Stack *stack, const Pb__Service *s, const struct tie *tie);
/** Whether the group has a SyncDisk, or is to get one. */
bool group_is_synchronous(const Pb__VolumeGroup *g);
/** Whether the standby's half holds an instant from which a promotion could go on. */
bool group_has_complete_half(const Pb__VolumeGroup *g);
/** These return the checks in a node's latest report, or empty ones. */
const Pb__SyncChecks *group_primary_checks(const Pb__VolumeGroup *g);
const Pb__SyncChecks *group_standby_checks(const Pb__VolumeGroup *g);
bool group_is_on_two_disks(const Pb__VolumeGroup *g, const Pb__Node *primary,
			   const Pb__Node *standby);
/** Returns "n2, in sync", or "one disk; " and a short reason. The caller frees it. */
char *group_describe_disks(const Pb__VolumeGroup *g, const Pb__Node *primary,
			   const Pb__Node *standby);
/** Returns that reason alone, for a group that is not on two disks. The caller frees it. */
char *group_explain_one_disk(const Pb__VolumeGroup *g, const Pb__Node *primary,
			     const Pb__Node *standby);
