/*
 * Removes a service's unused revisions (versions of its task spec) and its old tasks. A task that
 * has ended is removed if it is marked for removal, or if its slot has too many old tasks.
 */
#include "manager/orch/internal.h"

#include "proto/cluster.h"
#include "proto/service_state.h"
#include "proto/task_state.h"

/* The number of ended tasks to keep in each slot (replica); negative if there is no limit. */
static int64_t history_limit_per_slot(const struct service_view *v)
{
	const Pb__Cluster *c = store_cluster(v->orch->store);
	const Pb__RestartPolicy *p = v->revision != NULL && v->revision->task != NULL
					     ? v->revision->task->restart
					     : NULL;
	int64_t n_to_keep = c != NULL ? c->task_history_limit : CLUSTER_DEFAULT_TASK_HISTORY;

	/* restart.c needs enough history to count the restart attempts. */
	if (n_to_keep >= 0 && p != NULL && p->max_attempts > 0 &&
	    n_to_keep < (int64_t)p->max_attempts + 1)
		n_to_keep = (int64_t)p->max_attempts + 1;
	/* As in Docker, the limit includes the slot's live task, so subtract one. */
	if (n_to_keep > 0)
		n_to_keep--;
	/* During an update, keep at least one ended task, so that update.c can see if it failed. */
	return n_to_keep == 0 && service_is_updating(v->service) ? 1 : n_to_keep;
}

/*
 * A task can be removed if it has ended or was never assigned. It can also be removed if its node
 * is down or no longer exists. If the node comes back, it will see that the task is no longer
 * assigned to it, and will clean up.
 */
static bool can_remove(struct service_view *v, const Pb__Task *t)
{
	const Pb__Node *n;

	if (task_has_ended(t) || t->node_id == 0 || t->state < PB__TASK_STATE__TASK_ASSIGNED)
		return true;
	if (t->may_stop && task_is_on_failed_disk(v, t) && !task_is_stopping(v, t))
		return true; /* it has been killed, but can't end until the disk answers */
	n = store_tx_get(v->tx, PB__KIND__KIND_NODE, t->node_id);
	return n == NULL || n->state == PB__NODE_STATE__NODE_DOWN;
}

static void remove_task(struct service_view *v, size_t i)
{
	store_tx_remove(v->tx, PB__KIND__KIND_TASK, v->tasks[i]->id);
}

/*
 * Whether the task is part of the slot's history, and may therefore be trimmed. If a job's task has
 * completed, it must be kept, or else the job would run again in that slot. run.c removes such
 * tasks later.
 */
static bool counts_as_history(const Pb__Task *t)
{
	return t->desired == PB__TASK_STATE__TASK_SHUTDOWN && task_has_ended(t) &&
	       (t->job_run == 0 || t->state != PB__TASK_STATE__TASK_COMPLETE);
}

/* The progress deadline counts from the update's first task, however many thwarted ones follow. */
static const Pb__Task *find_start_of_deadline(const struct service_view *v, const struct slot *s)
{
	for (size_t i = 0; service_is_updating(v->service) && i < s->n_tasks; i++) {
		const Pb__Task *t = s->tasks[i];

		if (t->created_ms >= v->service->update->started_ms &&
		    service_view_task_in_current_family(v, t))
			return task_was_thwarted(v, t) ? t : NULL;
	}
	return NULL;
}

/*
 * Trims the slot's history to `n_to_keep` tasks. The newest task is never trimmed, because an empty
 * slot would be refilled regardless of the restart policy.
 */
static void trim_slot(struct service_view *v, const struct slot *s, int64_t n_to_keep)
{
	const Pb__Task *spared = find_start_of_deadline(v, s);
	int64_t n_history = 0;

	/* comeback.c looks at the predecessor of a task that waits to start. */
	if (n_to_keep == 0 && v->service->spec->n_depends_on > 0 &&
	    s->tasks[s->n_tasks - 1]->desired == PB__TASK_STATE__TASK_READY)
		n_to_keep = 1;
	/* The next run of a project's container takes its ID and files from the last one. */
	if (n_to_keep == 0 && spec_follows_compose(v->service->spec) &&
	    s->tasks[s->n_tasks - 1]->state < PB__TASK_STATE__TASK_STARTING)
		n_to_keep = 1;
	for (size_t i = 0; i < s->n_tasks; i++)
		n_history += counts_as_history(s->tasks[i]) && s->tasks[i] != spared;
	for (size_t i = 0; i < s->n_tasks; i++) {
		const Pb__Task *t = s->tasks[i];

		if (t->desired == PB__TASK_STATE__TASK_REMOVE && can_remove(v, t)) {
			remove_task(v, (size_t)(&s->tasks[i] - v->tasks));
		} else if (counts_as_history(t) && n_to_keep >= 0 && n_history > n_to_keep &&
			   i + 1 < s->n_tasks && t != spared) {
			remove_task(v, (size_t)(&s->tasks[i] - v->tasks));
			n_history--;
		} else if (t->desired > PB__TASK_STATE__TASK_RUNNING && !task_has_ended(t) &&
			   t->state < PB__TASK_STATE__TASK_ASSIGNED) {
			/*
			 * The task was stopped before it was assigned, so no node will report that
			 * it has ended.
			 */
			Pb__Task *edited = service_view_edit_task(v, t);

			edited->state = PB__TASK_STATE__TASK_SHUTDOWN;
			edited->state_ms = v->now_ms;
		}
	}
}

static bool is_revision_used(const struct service_view *v, uint64_t revision_id)
{
	if (revision_id == v->service->revision_id || revision_id == v->service->prev_revision_id)
		return true;
	for (size_t i = 0; i < v->n_tasks; i++)
		if (v->tasks[i]->revision_id == revision_id)
			return true;
	return false;
}

void reaper_remove_unused_revisions(struct service_view *v)
{
	struct store_iter it = {0};

	for (const Pb__Revision *r;
	     (r = store_next_revision(v->orch->store, v->service->id, &it)) != NULL;)
		if (!is_revision_used(v, r->id))
			store_tx_remove(v->tx, PB__KIND__KIND_REVISION, r->id);
}

void reaper_reconcile(struct service_view *v)
{
	int64_t n_to_keep = history_limit_per_slot(v);

	/*
	 * Revisions are handled first, so that a revision is not removed in the same transaction as
	 * its last task. Removing a task releases its resources, and the revision says what those
	 * resources are.
	 */
	reaper_remove_unused_revisions(v);
	for (size_t i = 0; i < v->n_slots && !service_view_tx_is_full(v); i++)
		trim_slot(v, &v->slots[i], n_to_keep);
}

/* Returns true if no task is left. */
bool reaper_remove_all_tasks(struct service_view *v)
{
	bool any_left = false;

	for (size_t i = 0; i < v->n_tasks; i++) {
		if (service_view_tx_is_full(v))
			return false;
		service_view_stop_task(v, v->tasks[i], PB__TASK_STATE__TASK_REMOVE);
		if (can_remove(v, v->tasks[i]))
			remove_task(v, i);
		else
			any_left = true;
	}
	return !any_left;
}
