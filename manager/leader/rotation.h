/**
 * Completes a rotation of the certificate authority: the former CA is trusted until every node that
 * is up has a certificate from the new one. Nodes that are down get a new certificate when they
 * return (manager/ca/ca.c). This module does no I/O.
 */
#pragma once

#include "manager/store/tx.h"

/** Drops the former CA in `tx` once all nodes that are up have a new certificate. */
void rotation_finish_if_ready(const struct store *s, struct store_tx *tx);
