/**
 * A guard is removed last. The old version of a service may rely on one that its update drops, so the guard stays
 * until that update has completed (docs/protocols/changes.md). This module does no I/O.
 */
#pragma once

#include "manager/store/tx.h"

/** Edits `wanted`, the site that the service's spec asks for. It gets the guards of the stored one, if they must stay. */
void late_guards_keep(const struct store_tx *tx, const Pb__Service *s, Pb__HttpSite *wanted);
