/**
 * The orchestrators create and stop tasks so that each service matches its spec.
 *
 * They do no I/O and are level-triggered: their actions depend only on the current state of the
 * service, its tasks and the nodes. Events merely select the services to check.
 *
 *   replicated.c, global.c   decide which slots (replicas) a service has
 *   slot.c                   reconciles each slot
 *   restart.c                decides whether and when a dead task is replaced
 *   update.c                 rolls out new revisions of the task spec, and moves tasks off nodes
 *   dependencies.c           makes a service wait for its dependencies
 *   jobs.c, run.c            start each run of a job, and create its tasks
 *   balance.c                evens out the load across the nodes
 *   sick_nodes.c             takes tasks off nodes whose disks have failed
 *   removal.c                removes a service, after those that depend on it
 *   reaper.c                 removes old tasks and revisions
 *   stacks.c                 removes the objects that a stack no longer uses
 */
#pragma once

#include "base/rand.h"
#include "base/zone.h"
#include "manager/store/tx.h"

struct orch;

/** Placement predicates, which the scheduler provides. */
struct orch_placement {
	/** Whether a task of this spec may stay on the node. */
	bool (*task_may_stay)(const Pb__TaskSpec *spec, const Pb__Node *n);
	/** Whether a global service with this spec should have a task on the node. */
	bool (*is_node_eligible)(const Pb__TaskSpec *spec, const Pb__Node *n);
	/** Whether a task of the revision could move to the node. */
	bool (*can_move_to)(void *arg, uint64_t service_id, uint64_t revision_id, uint64_t node_id,
			    int64_t now_ms);
	/** Whether the spec's tasks are bin-packed rather than spread. */
	bool (*uses_binpack)(const struct store *s, const Pb__TaskSpec *spec);
	/** Whether the service's tasks must stay with their data or with other services. */
	bool (*is_tied)(const struct store *s, const Pb__Service *service);
	void *arg; /* the argument of `can_move_to` */
};

/**
 * Plans how to spread a replicated service evenly over the nodes. Selects up to `max_moves` running
 * tasks to move, and writes their IDs to `ret_task_ids`. Tasks that have run for less than
 * `min_uptime_ms` are skipped, and *ret_retry_at_ms is lowered to the time when the first of them
 * becomes old enough. Returns the number of tasks selected. Selects nothing if the service is
 * bin-packed, has placement preferences, or stores data on its nodes.
 */
size_t orch_plan_moves(const struct store *s, const struct orch_placement *p,
		       const Pb__Service *svc, int64_t now_ms, int64_t min_uptime_ms,
		       uint64_t *ret_task_ids, size_t max_moves, int64_t *ret_retry_at_ms);

struct orch *orch_new(struct store *s, const struct orch_placement *p);
void orch_free(struct orch *o);

/**
 * Looks up a time zone, and returns NULL for an unknown name. The orchestrator does not copy or
 * free the returned zone. Until orch_set_time_zone_source is called, only UTC is known.
 */
typedef const struct sw_zone *(*orch_find_time_zone_fn)(void *arg, const char *name);
void orch_set_time_zone_source(struct orch *o, orch_find_time_zone_fn find_time_zone, void *arg);

/**
 * Says whether the leader is hearing from a node now. If not, the stored states of its tasks may
 * predate a reboot. Until orch_set_contact_source is called, all nodes count as in contact.
 */
typedef bool (*orch_is_in_contact_fn)(void *arg, uint64_t node_id);
void orch_set_contact_source(struct orch *o, orch_is_in_contact_fn is_in_contact, void *arg);

/**
 * Call this in the transaction that marks a node as ready again, before orch_run. Keeps each of its
 * running tasks that has not been replaced in the meantime, and lets the others stop.
 */
void orch_handle_node_return(struct orch *o, struct store_tx *tx, uint64_t node_id);

/** Marks the services and stacks affected by a committed change, so that orch_run checks them. */
void orch_on_change(struct orch *o, const struct store_change *c);
/** Forgets all pending checks and timers, and schedules a check of every service and stack. */
void orch_reset(struct orch *o);

/**
 * Reconciles each service that has changed or whose timer has expired. The current time comes from
 * `tx`. Uses `rng` to generate IDs. Stops after changing about `max_changes` stored objects, or
 * after checking a limited number of services. Returns true if there is more to do now.
 */
bool orch_run(struct orch *o, struct store_tx *tx, struct sw_rand *rng, uint64_t max_changes);
/** The wall-clock time of the next scheduled action, in ms, or INT64_MAX if there is none. */
int64_t orch_next_due_ms(const struct orch *o);

/** Whether an update starts the service's new tasks first by default, to keep its route or port answering. */
bool orch_starts_first_for_visitors(const struct store *store, const Pb__Service *s);
