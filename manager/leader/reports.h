/**
 * Holds the agents' reports that are not in the store yet: the latest status of each task, and the
 * latest description of each node. The leader stores the reports in its next pass (a round of
 * decisions that produces one transaction). A report is kept here until that pass is committed,
 * because an agent never sends the same report to this leader twice.
 */
#pragma once

#include "manager/store/tx.h"
#include "proto/dispatch.pb-c.h"

struct reports;

struct reports *reports_new(void);
void reports_free(struct reports *r);
void reports_clear(struct reports *r);

/** The next two functions add a report. They keep their own copy of the status or description. */
void reports_add_status(struct reports *r, uint64_t node_id, const Pb__TaskStatus *s);
void reports_add_description(struct reports *r, uint64_t node_id, const Pb__NodeDescription *d);
/**
 * Writes the pending reports to `tx`, and stops once `tx` holds `max_changes` changes.
 * Returns false if some reports are left for the next pass.
 */
bool reports_apply(struct reports *r, struct store_tx *tx, size_t max_changes);
/**
 * Call this once the pass's transaction has been committed or refused. If it was refused, the
 * reports in it are queued again for the next pass.
 */
void reports_finish_pass(struct reports *r, bool committed);
/** Whether reports are waiting for a pass. */
bool reports_are_pending(const struct reports *r);
