/**
 * Gives the objects that earlier releases have stored today's form, so that no other code has to know
 * the old ones. The format's number says nothing about that form, because an upgrade of the format
 * changes no object. So the leader looks at all of them at the start of each term.
 *
 * Only the leader migrates, in ordinary transactions. If the store did it while it loads, managers of
 * two releases would hold different objects under one version. This module does no I/O.
 */
#pragma once

#include "manager/store/tx.h"
#include "proto/dispatch.pb-c.h"

/** How far a migration has come. A zeroed one is at the beginning. */
struct migration {
	size_t step;
	uint64_t after_id;
};

/**
 * Continues the migration, until `tx` has `max_changes` changes. Returns false if it is complete,
 * and this call has changed nothing. The format must be at least the floor when `tx` is committed.
 */
bool migrate_objects(struct migration *m, struct store_tx *tx, size_t max_changes);
/** A node may report a status that an earlier release has left on its disk. */
void migrate_status(Pb__TaskStatus *s);
