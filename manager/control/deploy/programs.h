/**
 * Finds the services that one command updates together, so that they succeed or return together
 * (docs/protocols/changes.md). manager/orch acts on the record that each of them gets.
 */
#pragma once

#include "manager/control/deploy/deployment.h"

/** Joins the updates of each program. Call this once the deploy has made all its updates. */
void programs_join_updates(struct deployment *d);
/** Joins all updates in `tx`, which has given a secret or config other content. */
void programs_join_file_updates(struct control *c, struct store_tx *tx);
