/**
 * The current role of nodes and operators, from the cluster's state. A certificate only shows the
 * role that its owner had when it was signed.
 */
#pragma once

#include "manager/store/store.h"

/** The role of a node: a demoted manager remains one until it has left the Raft group. */
Pb__NodeRole access_role(const Pb__Node *n);
/** Whether the node or operator was removed, which revokes its certificate. */
bool access_is_revoked(const struct store *s, const char *name);
/**
 * Whether the change affects revocations, operators, the set of managers, the trusted roots or the
 * unlock key.
 */
bool access_is_affected_by(const struct store_change *c);
