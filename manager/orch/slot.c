/*
 * Reconciles one slot, which is one replica of a service. A slot may contain these tasks, oldest
 * first:
 *
 *	dead …  [stopping]  [old revision]  [current revision]
 *
 * A revision is a version of the service's task spec. Revisions that differ only in placement or
 * pull policy form a "family". This file treats a family as a single revision.
 *
 * A task is "current" if it uses the service's current revision and is allowed to stay on its node.
 * Any other task is "outdated", and update.c decides when to replace it. The goal is for each slot
 * to have one live, current task.
 */
#include "manager/orch/internal.h"

#include "manager/store/reasons.h"
#include "manager/store/task_requests.h"
#include "proto/condition/task.h"
#include "proto/container/grace_period.h"
#include "proto/service_state.h"

enum { STOP_MARGIN_MS = 60 * 1000, KILL_MARGIN_MS = 3000 };

const Pb__Task *slot_live_task(const struct service_view *v, const struct slot *s,
			       bool want_current)
{
	const Pb__Task *most_advanced = NULL;

	for (size_t i = 0; i < s->n_tasks; i++) {
		const Pb__Task *t = s->tasks[i];

		if (service_view_task_is_live(v, t) &&
		    service_view_task_is_current(v, t) == want_current &&
		    (most_advanced == NULL || t->state > most_advanced->state))
			most_advanced = t;
	}
	return most_advanced;
}

/*
 * Whether an update has ruled out the node on which the task died. The update would have moved a
 * live task, so it gets a successor whatever the restart policy says.
 */
static bool was_moved_by_update(const struct service_view *v, const Pb__Task *t)
{
	const Pb__Node *n = service_view_node_of(v, t);

	return t->revision_id != v->service->revision_id && task_has_ended(t) &&
	       t->state != PB__TASK_STATE__TASK_COMPLETE && !service_is_global(v->service) &&
	       n != NULL && node_drain_deadline_ms(n) == INT64_MAX &&
	       service_view_is_node_drained_or_excluded(v, t);
}

/*
 * Among the tasks of the current revision, returns the newest one that has died or lost its node.
 * Returns NULL if there is none, or if that task was shut down or moved on request.
 */
static const Pb__Task *last_dead_task(const struct service_view *v, const struct slot *s)
{
	for (size_t i = s->n_tasks; i-- > 0;) {
		const Pb__Task *t = s->tasks[i];

		if (service_view_task_in_current_family(v, t) && !service_view_task_is_live(v, t))
			return (t->state == PB__TASK_STATE__TASK_SHUTDOWN &&
				!task_was_ended_by_reboot(t)) ||
					       was_moved_by_update(v, t)
				       ? NULL
				       : t;
	}
	return NULL;
}

static int64_t stop_grace_ms(const struct service_view *v, const Pb__Task *t)
{
	const Pb__Revision *r = store_tx_get(v->tx, PB__KIND__KIND_REVISION, t->revision_id);
	const Pb__Service *s = store_tx_get(v->tx, PB__KIND__KIND_SERVICE, t->service_id);
	const Pb__TaskSpec *own = r != NULL ? r->task : NULL;

	return (int64_t)grace_period_in_update_ms(own, s != NULL ? s->spec->task : own);
}

bool task_is_stopping(struct service_view *v, const Pb__Task *t)
{
	if (t->desired <= PB__TASK_STATE__TASK_RUNNING || task_has_ended(t) || t->node_id == 0 ||
	    service_view_is_node_lost(v, t))
		return false;
	/* A database's grace period may be minutes, and nothing that it writes there counts now. */
	if (task_is_on_failed_disk(v, t) && task_has_lost_its_data(v, t))
		return false;
	/* A process that waits for a disk outlasts SIGKILL, but runs none of its code after that. */
	int64_t margin_ms =
		t->may_stop && task_is_on_failed_disk(v, t) ? KILL_MARGIN_MS : STOP_MARGIN_MS;
	int64_t timeout_ms = stop_grace_ms(v, t) + margin_ms;

	if (t->updated_ms + timeout_ms <= v->now_ms)
		return false;
	service_view_wake_at(v, t->updated_ms + timeout_ms);
	return true;
}

static bool has_stopping_task(struct service_view *v, const struct slot *s)
{
	bool any = false;

	for (size_t i = 0; i < s->n_tasks; i++)
		any |= task_is_stopping(v, s->tasks[i]);
	return any;
}

static bool is_stopped_container(const struct slot *s, size_t i)
{
	return task_is_stopped(s->tasks[i]) &&
	       (i + 1 == s->n_tasks || task_counts_as_replica(s->tasks[i]));
}

bool slot_is_stopped(const struct slot *s)
{
	for (size_t i = 0; i < s->n_tasks; i++)
		if (is_stopped_container(s, i))
			return true;
	return false;
}

void slot_start_stopped(struct service_view *v, const struct slot *s)
{
	for (size_t i = 0; i < s->n_tasks; i++)
		if (is_stopped_container(s, i))
			task_requests_put_action(v->tx, v->service,
						 service_view_edit_task(v, s->tasks[i]),
						 PB__TASK_ACTION__TASK_ACTION_START);
}

void slot_retire_dead_tasks(struct service_view *v, const struct slot *s)
{
	for (size_t i = 0; i < s->n_tasks; i++) {
		const Pb__Task *t = s->tasks[i];
		bool is_orphan =
			t->node_id != 0 && !task_has_ended(t) && service_view_node_of(v, t) == NULL;
		/* A stopped container waits on its node, even if that is down or drained. */
		bool is_kept = task_is_stopped(t) && !task_has_ended(t) && !is_orphan;

		if (t->desired <= PB__TASK_STATE__TASK_RUNNING && !is_kept &&
		    !service_view_task_is_live(v, t))
			service_view_stop_task(v, t, PB__TASK_STATE__TASK_SHUTDOWN);
		t = s->tasks[i];
		if (is_orphan) {
			Pb__Task *edited = service_view_edit_task(v, t);

			edited->state = PB__TASK_STATE__TASK_ORPHANED;
			edited->state_ms = v->now_ms;
		}
	}
}

/* If the task is being held in the READY state, lets it start once its restart delay is over. */
void slot_start_task_when_due(struct service_view *v, const struct slot *s, const Pb__Task *t)
{
	if (t->desired != PB__TASK_STATE__TASK_READY)
		return;
	if (t->not_before_ms > v->now_ms)
		service_view_wake_at(v, t->not_before_ms);
	else if (!comeback_must_wait(v, s, t))
		service_view_edit_task(v, t)->desired = PB__TASK_STATE__TASK_RUNNING;
}

/* If the update order is stop-first, the new task waits for the outdated one to end. */
static void start_in_update_order(struct service_view *v, const struct slot *s, const Pb__Task *t)
{
	/*
	 * Always wake up when the new task's restart delay ends (not_before_ms), because that is
	 * when update.c stops the outdated task.
	 */
	if (t->not_before_ms > v->now_ms)
		service_view_wake_at(v, t->not_before_ms);
	if (t->desired == PB__TASK_STATE__TASK_READY && !slot_uses_start_first(v, s) &&
	    (slot_live_task(v, s, WANT_OUTDATED_TASK) != NULL || has_stopping_task(v, s)))
		return;
	slot_start_task_when_due(v, s, t);
}

/*
 * A slot needs at most two live tasks: one current and one outdated. Of each kind, the task that
 * has progressed furthest is kept. A slot can have two outdated tasks if an update begins before
 * the previous one has finished.
 */
static void stop_duplicates(struct service_view *v, const struct slot *s, bool want_current)
{
	const Pb__Task *keep;

	if (s->n_tasks < 2)
		return;
	keep = slot_live_task(v, s, want_current);
	for (size_t i = 0; i < s->n_tasks; i++) {
		const Pb__Task *t = s->tasks[i];

		if (t != keep && service_view_task_is_live(v, t) &&
		    service_view_task_is_current(v, t) == want_current)
			service_view_stop_task(v, t, PB__TASK_STATE__TASK_SHUTDOWN);
	}
}

bool slot_has_stopped_permanently(const struct service_view *v, const struct slot *s)
{
	const Pb__Task *last_dead = last_dead_task(v, s);
	int64_t not_before_ms;
	uint32_t attempt;

	return last_dead != NULL && slot_live_task(v, s, WANT_CURRENT_TASK) == NULL &&
	       slot_live_task(v, s, WANT_OUTDATED_TASK) == NULL &&
	       !restart_is_needed(v, s, last_dead, &not_before_ms, &attempt);
}

bool slot_is_restarting(const struct service_view *v, const struct slot *s)
{
	const Pb__Task *last_dead = last_dead_task(v, s),
		       *outdated = slot_live_task(v, s, WANT_OUTDATED_TASK);

	return last_dead != NULL &&
	       (outdated == NULL || last_dead->created_ms > outdated->created_ms);
}

void task_note_successor(struct service_view *v, const Pb__Task *t, Pb__Successor successor)
{
	if (t->successor != successor && task_state_info(t->state)->failed)
		service_view_edit_task(v, t)->successor = successor;
}

/* For `compose create`, which replaces outdated containers all at once, by ones that are stopped. */
static void recreate_if_outdated(struct service_view *v, const struct slot *s)
{
	const Pb__Task *newest = s->tasks[s->n_tasks - 1];

	if (slot_live_task(v, s, WANT_CURRENT_TASK) != NULL ||
	    (service_view_task_in_current_family(v, newest) &&
	     newest->state != PB__TASK_STATE__TASK_REJECTED))
		return;
	for (size_t i = 0; i < s->n_tasks; i++)
		service_view_stop_task(v, s->tasks[i], PB__TASK_STATE__TASK_SHUTDOWN);
	service_view_create_task(v, s->key, /* not_before_ms */ 0, /* attempt */ 0,
				 /* wait_for_predecessor */ true);
}

void slot_reconcile(struct service_view *v, const struct slot *s)
{
	const Pb__Task *current, *outdated, *last_dead;
	int64_t not_before_ms = 0;
	uint32_t attempt = 0;

	slot_retire_dead_tasks(v, s);
	if (v->service->must_create) {
		recreate_if_outdated(v, s);
		return;
	}
	if (slot_is_stopped(s))
		return;
	current = slot_live_task(v, s, WANT_CURRENT_TASK);
	stop_duplicates(v, s, WANT_OUTDATED_TASK);
	/* A change of placement replaces no task, but one without a node must be placed by it. */
	if (current != NULL && current->node_id == 0 &&
	    current->revision_id != v->service->revision_id) {
		Pb__Task *edited = service_view_edit_task(v, current);

		edited->revision_id = v->service->revision_id;
		current = edited;
	}
	if (current != NULL && stand_in_start_if_needed(v, s, current))
		return;
	if (current != NULL) {
		start_in_update_order(v, s, current);
		stop_duplicates(v, s, WANT_CURRENT_TASK);
		return;
	}
	outdated = slot_live_task(v, s, WANT_OUTDATED_TASK);
	last_dead = last_dead_task(v, s);
	if (last_dead != NULL && !restart_is_needed(v, s, last_dead, &not_before_ms, &attempt)) {
		task_note_successor(v, last_dead, PB__SUCCESSOR__SUCCESSOR_REFUSED);
		return;
	}
	if (last_dead != NULL)
		task_note_successor(v, last_dead, PB__SUCCESSOR__SUCCESSOR_AS_NEEDED);
	if (outdated != NULL && !slot_is_restarting(v, s))
		return; /* update.c decides when the outdated task is stopped */
	/*
	 * A successor is normally created now, so that its node can prepare it during the restart
	 * delay. But if a node rejected the last task, the successor would probably be rejected at
	 * once too, defeating the delay. In that case the successor is not created until the delay
	 * is over.
	 */
	if (last_dead != NULL && last_dead->state == PB__TASK_STATE__TASK_REJECTED &&
	    not_before_ms > v->now_ms) {
		service_view_wake_at(v, not_before_ms);
		return;
	}
	service_view_create_task(
		v, /* slot number or node ID */ s->key, not_before_ms, attempt,
		((outdated != NULL || has_stopping_task(v, s)) && !slot_uses_start_first(v, s)) ||
			comeback_is_ordered(v, s));
}
