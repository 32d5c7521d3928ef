/**
 * Looks up the current roles of nodes and operators in the cluster's state. A certificate is not
 * enough, because it shows only the role that its owner had when the certificate was issued.
 */
#pragma once

#include "manager/store/store.h"

/**
 * Returns the node's role. A demoted manager still counts as a manager until it has left the Raft
 * group.
 */
Pb__NodeRole access_effective_role(const Pb__Node *n);
/**
 * Whether the certificate issued to `cert_name` is revoked. Removing a node revokes the node's
 * certificate.
 */
bool access_is_revoked(const struct store *s, const char *cert_name);
/**
 * Whether the change affects revocations, operators, the set of managers, the trusted root
 * certificates or the unlock key.
 */
bool access_is_affected_by(const struct store_change *c);
