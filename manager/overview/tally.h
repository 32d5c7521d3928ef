/**
 * Keeps task counts up to date for the dashboard's grid. There are separate counts for each
 * revision (a version of a service's task spec) and each column of the grid. This module does no
 * I/O.
 *
 * Tasks are counted by phase (enum task_phase). A task's phase depends only on the task itself, so
 * a change to a service or a node never reclassifies tasks. The caller assigns each node to a
 * column. Tasks are not counted until their node has a column. This lets the caller do the initial
 * count a few nodes at a time.
 */
#pragma once

#include "manager/store/store.h"
#include "proto/condition/task.h"

/** The task counts for one revision in one column. */
struct tally_cell {
	uint32_t n_tasks[N_TASK_PHASES]; /* the number of tasks in each phase */
	uint32_t n_with_reservation;     /* tasks that have resources reserved on their nodes */
};

/**
 * The key of each map is a pair, shown in parentheses. Callers may read the maps, but must not
 * change them.
 */
struct tally {
	const struct store *store;
	struct ordered_map cells; /* (revision, column) -> struct tally_cell */
	/* (revision, task): tasks that are unhealthy, have failed or crashed, or keep a port closed */
	struct ordered_map troubled_tasks;
	struct ordered_map waiting_tasks; /* (revision, task): tasks in PHASE_UNPLACED */
	/* (revision, time of the last change) -> Pb__Task whose node has yet to start it */
	struct ordered_map unstarted_tasks;
	struct ordered_map tasks_by_slot; /* (hash of service and slot, task): all counted tasks */
	struct ordered_map columns;       /* (node, 0) -> the node's column */
};

/** Empties the maps; `store` stays set. */
void tally_clear(struct tally *t);
void tally_on_change(struct tally *t, const struct store_change *c);
/**
 * Assigns the node to `column`, where its tasks are counted from now on. A `node_id` of 0 stands
 * for the tasks that have no node. Returns how many tasks were recounted.
 */
size_t tally_assign_column(struct tally *t, uint64_t node_id, uint64_t column);
/** Stops counting the tasks of nodes that were removed. */
void tally_drop_removed_nodes(struct tally *t);
uint64_t tally_column_of(const struct tally *t, uint64_t node_id);
/** Whether a newer task in the same slot (replica) has run, failed or been stopped. */
bool tally_task_is_superseded(const struct tally *t, const Pb__Task *task);
