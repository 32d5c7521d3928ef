/**
 * Writes the messages of tasks and nodes. A message is for people, and its reason for programs, so
 * the two are only ever set together.
 */
#pragma once

#include "manager/store/tx.h"

/** `t` must be editable. Also clears the fields that gave details of the last message. */
void task_set_message(const struct store_tx *tx, Pb__Task *t, Pb__TaskReason reason,
		      const char *message);
void node_set_message(const struct store_tx *tx, Pb__Node *n, Pb__NodeReason reason,
		      const char *message);
/** Makes the restarts that the editable task has had so far count no longer against it. */
void task_forgive_restarts(const struct store_tx *tx, Pb__Task *t);
