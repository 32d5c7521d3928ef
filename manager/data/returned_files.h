/**
 * A secret's or config's name returns to its earlier content when the update that brought the new content is
 * rolled back. Otherwise the next change of each service would bring the bad content again. This module does no I/O.
 */
#pragma once

#include "manager/store/tx.h"

/** Does that for the automatic rollbacks that a pass of the leader has just begun. */
void returned_files_follow_pass(struct store_tx *tx);
