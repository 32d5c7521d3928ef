/**
 * `volume take-over` copies a host's directory into the stack's own, where it is like any other data.
 * The stack's files go on naming the host path, and so do its earlier generations. So every spec that
 * the managers are given passes through here.
 */
#pragma once

#include "manager/store/tx.h"

/** Points the mounts of paths that `stack` has taken over at their copies. `stack` may be NULL. */
void take_over_redirect(const struct store_tx *tx, const char *stack, const Pb__ServiceSpec *spec);
/** Likewise for all services and volume policies. The spec need not have been checked. */
void take_over_redirect_stack(const struct store_tx *tx, const Pb__StackSpec *spec);

struct control;
/** Call this after an adoption, which may bring the copy from a take-over that the records lack. */
void take_over_resume(struct control *c, struct store_tx *tx);
