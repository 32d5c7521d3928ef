/**
 * Resolves conflicts between nodes that report the same address. Among the nodes that are up, the
 * one that claimed the address first owns it. As a result, a later claim can't take the address
 * from a node that is up. A reinstalled host joins as a new node, and gets its address back as soon
 * as the old node is marked as down.
 */
#pragma once

#include "manager/store/store.h"

struct addresses;

struct addresses *addresses_new(const struct store *s);
void addresses_free(struct addresses *a);
/** Call this when a node has been added, changed or removed. */
void addresses_invalidate(struct addresses *a);
/**
 * If the address that `node_id` reports belongs to another node, returns the owner's ID. Otherwise
 * returns 0.
 */
uint64_t addresses_conflicting_owner(struct addresses *a, uint64_t node_id);
