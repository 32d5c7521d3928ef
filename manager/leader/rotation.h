/**
 * Completes a rotation of the certificate authority (CA). The former CA is trusted until all online
 * nodes have a certificate from the new CA. Offline nodes get a new certificate when they return
 * (manager/ca/ca.c). This module does no I/O.
 */
#pragma once

#include "manager/store/tx.h"

/** Removes the former CA, as part of `tx`, if all online nodes have a new certificate. */
void rotation_try_retire_former_ca(const struct store *s, struct store_tx *tx);
