/**
 * The nodes whose disks hold data under a name, by their own word (proto/held_data.h). The records
 * (copies.h) say where a task goes. These claims only keep it from starting without its data, when
 * the records are wrong: after the managers were restored, or a host has joined anew.
 */
#pragma once

#include "manager/sched/sched.h"
#include "proto/held_data.h"

/** Whether the cluster's format can store the operator's answers. Until then, claims don't count. */
bool holders_are_heeded(const struct store *s);
/** Iterates, in order of ID, over the nodes that have files under the name, even if they are down. */
const Pb__Node *holders_next(const struct sched *s, const char *name, const Pb__Node *after);
/** Whether the node is ready, and has files under the name that no operator has given up. */
bool holders_has_claim(const struct store_tx *tx, const Pb__Node *n, const char *name);
/** Whether the node puts its copy aside by itself, so that nobody need choose. `g` may be NULL. */
bool holders_is_former_primary(const Pb__VolumeGroup *g, const Pb__Node *n, const char *name);
/** Sets whether tasks ignore the node's data under the name. Returns true if that is a change. */
bool holders_set_forgotten(struct store_tx *tx, uint64_t node_id, const char *name,
			   bool is_forgotten);
/** Describes the choice when `g->ahead_id` is set, for the member `name`. The caller frees it. */
char *holders_offer_versions(const struct store *s, const Pb__VolumeGroup *g, const char *name);
/** Drops the marks of forgotten data that the node no longer has. */
void holders_prune_forgotten(Pb__Node *n);

/**
 * Calls `fn` for each copy that a service uses while a ready node has other data under its name,
 * which is not on record.
 */
void holders_list_rivals(const struct store *s,
			 void (*fn)(void *arg, const Pb__Service *service,
				    const Pb__VolumeCopy *used, const Pb__Node *rival),
			 void *arg);
