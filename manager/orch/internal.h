/*
 * Shared by the files of orch/. A pass is one round of the leader's decision-making, and produces
 * one transaction. A slot is one replica of a service, filled by successive tasks. A revision is
 * one version of a service's task spec. A family is a group of revisions that differ only in
 * placement or pull policy.
 */
#pragma once

#include "base/ordered_map.h"
#include "manager/orch/orch.h"
#include "proto/condition/task.h"
#include "proto/service_state.h"

#include <stdbool.h>
#include <string.h>

/* Each ordered_map below is used as a set. Its keys are pairs of numbers, shown in parentheses. */
struct orch {
	struct store *store;
	struct orch_placement placement;
	uint64_t max_changes;              /* how many stored objects this pass may change */
	struct ordered_map dirty_services; /* (service, 0): services to reconcile */
	uint64_t next_turn;                /* the service ID at which the next pass begins */
	/* These call for a look at every service or stack, once for all changes since the last run. */
	bool nodes_have_changed, must_check_all_stacks;
	bool sweeping;                   /* a sweep (a check of all services) is in progress */
	uint64_t sweep_cursor;           /* services up to this ID have been checked */
	struct ordered_map timers;       /* (wall-clock ms, service): scheduled checks */
	struct ordered_map dirty_stacks; /* (stack, 0): stacks to check for unused objects */
	/* (hash of a dependency's name, ID of a service that is waiting for that dependency) */
	struct ordered_map dependents;
	struct stop_order {                  /* see removal.c */
		struct ordered_map stale;    /* (stack, 0): stacks whose order must be worked out */
		struct ordered_map after;    /* (service that is being removed, its dependent) */
		struct ordered_map watchers; /* (dependent, service that waits for it) */
	} stop_order;
	orch_find_time_zone_fn find_time_zone;
	void *time_zone_arg;
	orch_is_in_contact_fn is_in_contact;
	void *contact_arg;
};

/** The tasks of one slot (or, for global services, of one node), oldest first. */
struct slot {
	uint64_t key; /* slot number or node ID */
	const Pb__Task **tasks;
	size_t n_tasks;
};

/** One service and its tasks during a pass, including the transaction's edits. */
struct service_view {
	struct orch *orch;
	struct store_tx *tx;
	struct sw_rand *rand;
	const Pb__Service *service;
	const Pb__Revision *revision; /* the service's current revision */
	uint64_t family_id;           /* the current revision's family */
	uint64_t run_number;          /* for a job, the run that new tasks belong to */
	int64_t now_ms;               /* the transaction's wall-clock time, in ms */
	int64_t wake_at_ms;           /* when to check again; INT64_MAX if no check is scheduled */
	const Pb__Task **tasks;       /* the service's tasks, sorted by slot, age and ID */
	size_t n_tasks;
	struct slot *slots;
	size_t n_slots;
	/* Nodes that have been looked up, by their IDs' low bits. No node is edited through a view. */
	const Pb__Node **node_cache;
	size_t node_cache_mask;
	bool has_sought_listeners;
	const struct slot *listeners[2]; /* the first slots with a task that listens, or NULL */
	/* Why the service gets no tasks. This is stored at the end, so that it changes only once. */
	struct {
		char *text;       /* NULL if nothing is in its way */
		char *dependency; /* the one that it waits for, or NULL */
		Pb__Block block;
	} blocked;
};

static inline void orch_mark_service_dirty(struct orch *o, uint64_t service_id)
{
	ordered_map_set(&o->dirty_services, ordered_map_id_key(service_id), o);
}

static inline void service_view_wake_at(struct service_view *v, int64_t time_ms)
{
	if (time_ms < v->wake_at_ms)
		v->wake_at_ms = time_ms;
}

/**
 * Whether the transaction has reached this pass's limit on changes. If so, also schedules the
 * service for the next pass, which does the remaining work.
 */
static inline bool service_view_tx_is_full(struct service_view *v)
{
	if (store_tx_change_count(v->tx) < v->orch->max_changes)
		return false;
	service_view_wake_at(v, v->now_ms);
	return true;
}

/* service_view.c */
void service_view_init(struct service_view *v, struct orch *o, struct store_tx *tx,
		       struct sw_rand *rng, const Pb__Service *s);
void service_view_fini(struct service_view *v);
/** Returns the slot with this number or node ID, or NULL. */
const struct slot *service_view_find_slot(const struct service_view *v, uint64_t key);
/** Returns an editable copy of the task. The view uses that copy from then on. */
Pb__Task *service_view_edit_task(struct service_view *v, const Pb__Task *t);
/** Returns an editable copy of the service. The view uses that copy from then on. */
Pb__Service *service_view_edit_service(struct service_view *v);
/** Returns the task's node, or NULL if it has none or the node was removed. */
const Pb__Node *service_view_node_of(const struct service_view *v, const Pb__Task *t);
/**
 * Whether the task's node is lost. A node is lost if it has been removed, is down, or is past its
 * drain deadline.
 */
bool service_view_is_node_lost(const struct service_view *v, const Pb__Task *t);
/**
 * Whether the task must leave its node: the task is marked as moving, the node is drained, or the
 * placement constraints exclude the node.
 */
bool service_view_task_must_move(const struct service_view *v, const Pb__Task *t);
/** Whether the task's node is drained, or is excluded by the placement constraints. */
bool service_view_is_node_drained_or_excluded(const struct service_view *v, const Pb__Task *t);
/**
 * A task is live if it is meant to be running, has not ended, and is not on a node that is lost or
 * shutting down. A task that must move (see above) is live only if it is already running. A
 * sidecar's task is live only as long as the tasks of its anchors.
 */
bool service_view_task_is_live(const struct service_view *v, const Pb__Task *t);
/** Whether the task's revision is in the same family as the service's current revision. */
bool service_view_task_in_current_family(const struct service_view *v, const Pb__Task *t);
/**
 * A task is current if it belongs to the current family and does not have to leave its node. Any
 * other task is outdated.
 */
bool service_view_task_is_current(const struct service_view *v, const Pb__Task *t);
/**
 * Creates a task in the slot `key`. The task does not start before the wall-clock time
 * `not_before_ms`, which may be 0. `attempt` counts the slot's consecutive restarts. If
 * `wait_for_predecessor` is set, the task is prepared, but does not start until
 * slot_start_task_when_due is called.
 */
Pb__Task *service_view_create_task(struct service_view *v, uint64_t key, int64_t not_before_ms,
				   uint32_t attempt, bool wait_for_predecessor);
/** Returns the ID of the revision's family, which is the ID of the family's first revision. */
uint64_t revision_family_id(const Pb__Revision *r);
/**
 * Returns the deadline for draining the node, in wall-clock ms, or INT64_MAX if the node is not
 * being drained.
 */
int64_t node_drain_deadline_ms(const Pb__Node *n);
/**
 * Stops the task by setting its desired state to `desired`. A desired state only moves forward in
 * the lifecycle, so a task whose desired state is already past `desired` is left unchanged.
 */
void service_view_stop_task(struct service_view *v, const Pb__Task *t, Pb__TaskState desired);

static inline bool node_is_shutting_down(const Pb__Node *n)
{
	return n->description != NULL && n->description->shutting_down;
}

/* sick_nodes.c: what becomes of tasks whose node is up, but can't do its work */
bool task_is_on_failed_disk(const struct service_view *v, const Pb__Task *t);
/** Whether its node has kept the task from starting. That is no failure of the service. */
bool task_was_thwarted(const struct service_view *v, const Pb__Task *t);
/** Marks the tasks on failed disks as moving, if they are free to go and have somewhere to go. */
void sick_nodes_evacuate(struct service_view *v);

/* node_return.c */
/** After a promotion or a restore, even in place, the task's copy is not the one to write to. */
bool task_has_lost_its_data(const struct service_view *v, const Pb__Task *t);

/* removal.c: the steps of a service's removal */
void removal_reconcile(struct service_view *v);
/** Takes note of a committed change of a service. Either version may be NULL. */
void removal_on_service_change(struct orch *o, const Pb__Service *old, const Pb__Service *new);
/** Call this when a service or one of its tasks has changed. Wakes the services that wait for it. */
void removal_wake_watchers(struct orch *o, uint64_t service_id);
/** Works out the order of the removals that have begun since the last call. */
void removal_update_order(struct orch *o);
/** Forgets the order, so that the next removal_update_order takes it from the store. */
void removal_reset(struct orch *o);
void removal_fini(struct orch *o);

/* stacks.c */
/** Removes the unused objects of the dirty stacks, and those stacks that have lost all services. */
void stacks_reconcile(struct orch *o, struct store_tx *tx);

/* replicated.c, global.c */
void replicated_reconcile(struct service_view *v);
void global_reconcile(struct service_view *v);

/* dependencies.c: the start order of services (depends_on) */
/**
 * Returns true once the service's dependencies have been met. Until then, the service gets no
 * tasks, and the view's `blocked` says what it is waiting for.
 */
bool dependencies_check_if_met(struct service_view *v);
/** Calls `visit` for each service that is waiting for this one. */
void dependencies_for_each_dependent(struct orch *o, const Pb__Service *s,
				     void (*visit)(struct orch *o, uint64_t service_id));
/** While `watching` is set, the service is reconciled whenever one of its dependencies changes. */
void dependencies_set_watch(struct service_view *v, bool watching);

/* comeback.c: the start order of tasks after their node went down */
/** Whether the task was ended by a reboot, or its node is down or shutting down. */
bool task_was_interrupted(const struct service_view *v, const Pb__Task *t);
/** Whether the slot's next task must be created as READY, for comeback_must_wait to judge. */
bool comeback_is_ordered(const struct service_view *v, const struct slot *s);
/** Whether the task must wait for the service's dependencies. If so, its message says for which. */
bool comeback_must_wait(struct service_view *v, const struct slot *s, const Pb__Task *t);
/** Whether the dependency has no task that is up, but can be expected to get one. */
bool comeback_expects(const struct service_view *v, const Pb__Dependency *d);

/* holds.c: stopping all of a project's services, and starting them again in order */
/** Whether the service must have no tasks now. If so, stops them, and sets the view's `blocked`. */
bool holds_block_service(struct service_view *v);
/** Call this once a service that was not blocked has been given its tasks. */
void holds_end(struct service_view *v);

/* jobs.c */
void job_reconcile(struct service_view *v);
/** Returns an editable record of one run of the job. The run must be in the job's history. */
Pb__JobRun *job_edit_run(struct service_view *v, uint64_t run_number);

/* turns.c */
/** Whether the run must create no task yet. A migration's `blocked` then says why. */
bool job_must_wait_for_turn(struct service_view *v, const Pb__JobRun *run);
/** Like service_view_stop_task for a task of an earlier run, but lets a migration finish. */
void job_retire_task(struct service_view *v, const Pb__Task *t, Pb__TaskState desired);

/* run.c */
/** Creates and stops the tasks of an active run, and ends the run when it is finished. */
void job_reconcile_run(struct service_view *v, const Pb__JobRun *run);
/** Stops the live tasks of a run that has ended. */
void job_stop_tasks_of_run(struct service_view *v, uint64_t run_number, Pb__TaskState desired);

/* slot.c */
/**
 * Finds the slot's tasks that are no longer live, and sets their desired state to SHUTDOWN.
 * Marks the tasks of removed nodes as ORPHANED.
 */
void slot_retire_dead_tasks(struct service_view *v, const struct slot *s);
/**
 * Whether a user has stopped the slot's container. Nothing is then created or replaced in the slot,
 * whatever happens to its node or its service.
 */
bool slot_is_stopped(const struct slot *s);
/** Asks each of the slot's stopped containers to start. */
void slot_start_stopped(struct service_view *v, const struct slot *s);
/**
 * Lets a prepared task start once its restart delay and any wait for dependencies are over, by
 * changing its desired state from READY to RUNNING.
 */
void slot_start_task_when_due(struct service_view *v, const struct slot *s, const Pb__Task *t);
/**
 * Replaces the slot's dead task, starts a prepared task, and stops duplicates. Call it only for
 * slots that the service should keep.
 */
void slot_reconcile(struct service_view *v, const struct slot *s);
/** Whether the slot has no live task, and the restart policy allows no new one. */
bool slot_has_stopped_permanently(const struct service_view *v, const struct slot *s);
/**
 * Whether a task of the current revision has died in this slot. If so, it is up to the restart
 * policy to replace the task, and an update must not do so.
 */
bool slot_is_restarting(const struct service_view *v, const struct slot *s);
enum { WANT_OUTDATED_TASK = false, WANT_CURRENT_TASK = true }; /* values of `want_current` below */
/**
 * Returns the slot's live task that is furthest along in its lifecycle, or NULL. `want_current`
 * selects whether to search the current tasks or the outdated ones.
 */
const Pb__Task *slot_live_task(const struct service_view *v, const struct slot *s,
			       bool want_current);

/**
 * Whether the task was told to stop but has not ended yet. To limit the wait of its successor, this
 * turns false once its node is lost, or a minute after its grace period.
 */
bool task_is_stopping(struct service_view *v, const Pb__Task *t);
/** Records for the judge (proto/condition) whether the task is replaced, if it has failed. */
void task_note_successor(struct service_view *v, const Pb__Task *t, Pb__Successor successor);

/* replace.c */
/**
 * Whether the slot's old task keeps running until the new one is running. This is the case if the
 * spec's update order is start-first, or if the old task is merely being moved to rebalance the
 * service.
 */
bool slot_uses_start_first(const struct service_view *v, const struct slot *s);
/** Whether a new task gets no connections until it listens. `s` is NULL for a new slot. */
bool replacement_awaits_ports(struct service_view *v, const struct slot *s);
/** Where the spec does not say how to update, a failed hook must not cost the running version. */
bool replacement_has_hooks(const Pb__Service *s);

/* restart.c */
/**
 * Whether `dead_task` gets a successor. If so, sets the successor's earliest start time and
 * attempt number. `dead_task` must be the newest task of its revision in the slot.
 */
bool restart_is_needed(const struct service_view *v, const struct slot *s,
		       const Pb__Task *dead_task, int64_t *ret_not_before_ms,
		       uint32_t *ret_attempt);

/* stand_in.c */
/** `current` is the slot's live task of the new version. Returns whether a task was created. */
bool stand_in_start_if_needed(struct service_view *v, const struct slot *s,
			      const Pb__Task *current);

/* update.c */
/** Whether the task can write to files that stay on its node. */
bool task_has_local_data(const struct store *store, const Pb__Service *s, const Pb__Task *t);
/**
 * Returns the rollback settings during a rollback, and the update settings otherwise. Never returns
 * NULL.
 */
const Pb__UpdateConfig *effective_update_config(const Pb__Service *s);
int64_t update_progress_timeout_ms(const Pb__Service *s);
/**
 * Whether `t`, a task of `s` or NULL, has local data and awaits its health check under Compose's
 * rules. It may be halfway through an import or a migration that the next start would not resume.
 */
bool task_may_be_loading(const struct store *store, const Pb__Service *s, const Pb__Task *t);
/** Restores the previous spec, which must exist. The view must not be reconciled further. */
void update_roll_back(struct service_view *v, const char *reason);
/** Whether the service can return to its previous spec, because another of its program has failed. */
bool update_can_follow_failure(const struct service_view *v);
void rolling_update_reconcile(struct service_view *v);

/* program.c */
/** Rolls back the services that were updated together with this one. Call it before its own rollback. */
void program_return_others(struct service_view *v);

/* balance.c */
/**
 * Marks one task as moving, if the service rebalances automatically and none of its tasks is
 * already moving or starting.
 */
void rebalancer_reconcile(struct service_view *v);

/* reaper.c */
/** Removes the service's old tasks and unused revisions. */
void reaper_reconcile(struct service_view *v);
void reaper_remove_unused_revisions(struct service_view *v);
/** Stops and removes all tasks of the service; returns true when nothing is left. */
bool reaper_remove_all_tasks(struct service_view *v);

/* future_times.c */
/** Moves the times of the service's tasks and update back to the present, if they lie ahead. */
void future_times_correct(struct service_view *v);
