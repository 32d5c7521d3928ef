/*
 * Shuts hosts down in order, and checks the leader's passes against these invariants:
 * - The successor of a task that a reboot ended is neither delayed nor counted as an attempt.
 * - After a reboot, "dependent" does not start while all tasks of "device" are still being
 * prepared.
 * - When a silent node returns, its running global task is kept.
 * - A task that is kept still has its addresses, and no newer task in its slot has run.
 *
 * cluster_check.c checks that no agent stops a task that was kept, and that it gets connections.
 */
#include "proto/condition/task.h"
#include "proto/msg.h"
#include "tests/sim/cluster.h"

enum { MAX_DEPENDENCY_WAIT_MS = 5 * 60 * 1000 };

static void tasks_on_host_shut_down(void *arg)
{
	((struct agent *)arg)->shutdown_is_done = true;
}

void agent_shut_down_host(struct agent *a)
{
	a->shutdown_since_ms = a->world->sim.now_ms;
	a->statuses_sent_epoch = 0; /* the next report includes the node's description */
	tasks_shut_down_host(a->host.tasks, SHUTDOWN_MANAGERS_WAIT_MS, tasks_on_host_shut_down, a);
}

static bool share_slot(const Pb__Task *a, const Pb__Task *b)
{
	return a->id != b->id && a->job_run == b->job_run && a->slot == b->slot &&
	       (a->slot != 0 || a->node_id == b->node_id);
}

/* Returns the newest other task in the slot, if a reboot ended it. */
static const Pb__Task *rebooted_predecessor(const struct manager *m, const Pb__Task *t)
{
	struct store_iter it = {0};
	const Pb__Task *newest = NULL;

	for (const Pb__Task *other;
	     (other = store_next_service_task(m->store, t->service_id, &it)) != NULL;)
		if (share_slot(other, t) &&
		    (newest == NULL || other->created_ms > newest->created_ms))
			newest = other;
	return newest != NULL && newest->revision_id == t->revision_id &&
			       task_was_ended_by_reboot(newest)
		       ? newest
		       : NULL;
}

static bool is_usable(const Pb__Node *n)
{
	return n != NULL && n->state == PB__NODE_STATE__NODE_READY &&
	       !n->description->shutting_down && n->spec->availability == PB__AVAILABILITY__ACTIVE;
}

static void check_start_order(struct manager *m, const struct store_tx *tx, const Pb__Task *t)
{
	struct store_iter it = {0};
	bool is_preparing = false;

	if (t->service_id != m->world->dependent_service_id || rebooted_predecessor(m, t) == NULL ||
	    store_tx_now(tx) >= t->state_ms + MAX_DEPENDENCY_WAIT_MS)
		return;
	for (const Pb__Task *stored;
	     (stored = store_next_service_task(m->store, m->world->device_service_id, &it)) !=
	     NULL;) {
		const Pb__Task *d = store_tx_get(tx, PB__KIND__KIND_TASK, stored->id);

		if (d != NULL && !task_has_ended(d) && d->state >= PB__TASK_STATE__TASK_STARTING &&
		    (task_counts_as_replica(d) || task_counts_as_replica(stored)))
			return;
		is_preparing |= task_counts_as_replica(stored) &&
				is_usable(store_tx_get(tx, PB__KIND__KIND_NODE, stored->node_id));
	}
	if (is_preparing)
		world_fail(m->world, "a task came back before its dependency", t->id, 0);
}

static void check_new_task(struct manager *m, const Pb__Task *t)
{
	const Pb__Task *predecessor = rebooted_predecessor(m, t);

	if (predecessor != NULL && (t->attempt > predecessor->attempt || t->not_before_ms != 0))
		world_fail(m->world, "a reboot was counted as a failure", t->id, t->attempt);
}

static void check_kept_task(struct manager *m, const Pb__Task *before, const Pb__Task *after)
{
	struct store_iter it = {0};

	for (size_t i = 0; i < before->n_networks; i++)
		if (i >= after->n_networks ||
		    !msg_equal(&before->networks[i]->base, &after->networks[i]->base))
			world_fail(m->world, "a task that was kept lost an address", after->id, i);
	for (const Pb__Task *other;
	     (other = store_next_service_task(m->store, after->service_id, &it)) != NULL;)
		if (share_slot(other, after) && other->created_ms > after->created_ms &&
		    other->running_ms != 0)
			world_fail(m->world, "a task was kept although its successor has run",
				   after->id, other->id);
}

/* Checks a task whose agent is about to be told to stop it. */
static void check_released_task(struct manager *m, const struct store_tx *tx, const Pb__Task *t)
{
	const Pb__Node *before = store_node(m->store, t->node_id);
	const Pb__Node *after = store_tx_get(tx, PB__KIND__KIND_NODE, t->node_id);
	struct store_iter it = {0};

	if (t->service_id != m->world->global_service_id || t->moving ||
	    t->state != PB__TASK_STATE__TASK_RUNNING || before == NULL || after == NULL)
		return;
	/* A drain before the silence may have given the task a successor. */
	for (const Pb__Task *other;
	     (other = store_next_service_task(m->store, t->service_id, &it)) != NULL;)
		if (share_slot(other, t) && other->created_ms > t->created_ms)
			return;
	if (after->state == PB__NODE_STATE__NODE_DOWN ||
	    (before->state == PB__NODE_STATE__NODE_DOWN && is_usable(after)))
		world_fail(m->world, "a global task was stopped because its node was silent", t->id,
			   t->node_id);
}

void reboots_check_pass(struct manager *m, const struct store_tx *tx)
{
	struct store_iter it = {0};
	struct store_change c;

	while (store_tx_next_change(tx, PB__KIND__KIND_TASK, &it, &c)) {
		const Pb__Task *before = (const Pb__Task *)c.old, *after = (const Pb__Task *)c.new;

		if (after == NULL)
			continue;
		if (before == NULL)
			check_new_task(m, after);
		else if (after->desired < before->desired)
			check_kept_task(m, before, after);
		else if (after->may_stop && !before->may_stop)
			check_released_task(m, tx, after);
		if (after->desired == PB__TASK_STATE__TASK_RUNNING &&
		    (before == NULL || before->desired < after->desired))
			check_start_order(m, tx, after);
	}
}
