/**
 * Describes data that was left behind, beside what its service uses instead. Swarm can't know which of
 * the two is wanted, so it lists every way to go on, and prefers none.
 */
#pragma once

#include "manager/store/tx.h"

/** `hidden` has a `hidden_from`. The caller frees the result. */
Pb__TwoSets *two_sets_describe(const struct store_tx *tx, const Pb__VolumeCopy *hidden);
