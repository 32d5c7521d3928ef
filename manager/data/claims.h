/**
 * The nodes whose disks hold data under a name, by their own word (proto/data/held_data.h). The records
 * (copies.h) say where a task goes. These claims only keep it from starting without its data, when
 * the records are wrong: after the managers were restored, or a host has joined anew.
 */
#pragma once

#include "manager/store/tx.h"
#include "proto/data/held_data.h"

bool claims_node_is_ready(const struct store_tx *tx, const Pb__Node *n);
/** Whether an operator has given up the node's data under the name, or a global service owns it. */
bool claims_is_void(const struct store *s, const Pb__Node *n, const char *name);
/** Whether the node is ready, and has files under the name that no operator has given up. */
bool claims_has(const struct store_tx *tx, const Pb__Node *n, const char *name);
/** Whether the node puts its copy aside by itself, so that nobody need choose. `g` may be NULL. */
bool claims_is_former_primary(const Pb__VolumeGroup *g, const Pb__Node *n, const char *name);
/** Sets whether tasks ignore the node's data under the name. Returns true if that is a change. */
bool claims_set_forgotten(struct store_tx *tx, uint64_t node_id, const char *name,
			  bool is_forgotten);
/** Describes the choice when `g->ahead_id` is set, for the member `name`. The caller frees it. */
char *claims_offer_versions(const struct store *s, const Pb__VolumeGroup *g, const char *name);
/** The name that the stack's copy of a host path gets. The caller frees it. */
char *claims_name_after_take_over(const struct store_tx *tx, const char *stack,
				  const char *host_path);
/** Drops the marks of forgotten data that the node no longer has. */
void claims_prune_forgotten(Pb__Node *n);

typedef void claims_rival_fn(void *arg, const Pb__Service *service, const Pb__VolumeCopy *used,
			     const Pb__Node *rival);
/**
 * Calls `fn` for each copy that a service uses while a ready node has other data under its name,
 * which is not on record.
 */
void claims_list_rivals(const struct store *s, claims_rival_fn *fn, void *arg);
/** Likewise, for what one node has under one name. */
void claims_find_rival(const struct store_tx *tx, const Pb__Node *n, const char *name,
		       claims_rival_fn *fn, void *arg);
