/*
 * Builds a struct service_view: one service with its tasks, grouped by slot (replica). Also
 * classifies, creates and stops those tasks. Each task has a revision, which is a version of the
 * service's task spec. Revisions that differ only in placement or pull policy form a family.
 */
#include "manager/orch/internal.h"

#include "base/id.h"
#include "base/mem.h"
#include "manager/store/anchors.h"
#include "manager/store/reasons.h"
#include "proto/container.h"
#include "proto/msg.h"
#include "proto/task_state.h"

#include <stdlib.h>

enum { DEFAULT_DRAIN_TIMEOUT_MS = 10 * 60 * 1000 };

static uint64_t slot_key(const Pb__Service *s, const Pb__Task *t)
{
	return service_is_global(s) ? t->node_id : t->slot;
}

struct sort_entry {
	uint64_t key;
	const Pb__Task *task;
};

static int compare_tasks(const void *pa, const void *pb)
{
	const struct sort_entry *a = pa, *b = pb;

	if (a->key != b->key)
		return a->key < b->key ? -1 : 1;
	if (a->task->created_ms != b->task->created_ms)
		return a->task->created_ms < b->task->created_ms ? -1 : 1;
	/* If two tasks were created at the same time, the one that was told to stop sorts first. */
	if (a->task->desired != b->task->desired)
		return a->task->desired > b->task->desired ? -1 : 1;
	return a->task->id < b->task->id ? -1 : a->task->id > b->task->id;
}

/*
 * Usually, the tasks fill the slots 1 to n, so each task's position is known without comparing. If
 * they don't, returns false and leaves them in some other order.
 */
static bool sort_by_position(struct sort_entry *entries, size_t n)
{
	for (size_t i = 0; i < n; i++)
		while (entries[i].key != i + 1) {
			struct sort_entry e = entries[i];

			if (e.key == 0 || e.key > n || entries[e.key - 1].key == e.key)
				return false;
			entries[i] = entries[e.key - 1];
			entries[e.key - 1] = e;
		}
	return true;
}

static void load_tasks(struct service_view *v)
{
	bool has_edits = !store_tx_is_empty(v->tx);
	sw_autofree struct sort_entry *sorted = NULL;
	size_t n = 0, cap = 0;
	struct store_iter it = {0};

	for (const Pb__Task *t;
	     (t = store_next_service_task(v->orch->store, v->service->id, &it)) != NULL;) {
		if (has_edits)
			t = store_tx_get(v->tx, PB__KIND__KIND_TASK, t->id);
		if (t == NULL)
			continue;
		sw_grow(sorted, cap, n + 1);
		sorted[n++] = (struct sort_entry){slot_key(v->service, t), t};
	}
	if (n > 0 && !sort_by_position(sorted, n))
		qsort(sorted, n, sizeof *sorted, compare_tasks);
	v->tasks = sw_new_n(const Pb__Task *, n);
	v->slots = sw_new_n(struct slot, n);
	v->n_tasks = n;
	for (size_t i = 0; i < n; i++) {
		v->tasks[i] = sorted[i].task;
		if (i == 0 || sorted[i].key != sorted[i - 1].key)
			v->slots[v->n_slots++] =
				(struct slot){.key = sorted[i].key, .tasks = &v->tasks[i]};
		v->slots[v->n_slots - 1].n_tasks++;
	}
}

void service_view_init(struct service_view *v, struct orch *o, struct store_tx *tx,
		       struct sw_rand *rng, const Pb__Service *s)
{
	*v = (struct service_view){.orch = o,
				   .tx = tx,
				   .rand = rng,
				   .service = s,
				   .now_ms = store_tx_now(tx),
				   .wake_at_ms = INT64_MAX};
	v->revision = store_tx_get(tx, PB__KIND__KIND_REVISION, s->revision_id);
	v->family_id = v->revision != NULL ? revision_family_id(v->revision) : s->revision_id;
	load_tasks(v);
	while (v->node_cache_mask < 2 * v->n_tasks)
		v->node_cache_mask = 2 * v->node_cache_mask + 1;
	v->node_cache = sw_new_n(const Pb__Node *, v->node_cache_mask + 1);
}

void service_view_fini(struct service_view *v)
{
	free(v->tasks);
	free(v->slots);
	free(v->node_cache);
	free(v->blocked.text);
	free(v->blocked.dependency);
}

const struct slot *service_view_find_slot(const struct service_view *v, uint64_t key)
{
	size_t lo = 0, hi = v->n_slots;

	while (lo < hi) {
		size_t mid = (lo + hi) / 2;

		if (v->slots[mid].key < key)
			lo = mid + 1;
		else
			hi = mid;
	}
	return lo < v->n_slots && v->slots[lo].key == key ? &v->slots[lo] : NULL;
}

/*
 * Returns an editable copy of the task. The copy replaces the task in the view, so that later
 * decisions see the edit.
 */
Pb__Task *service_view_edit_task(struct service_view *v, const Pb__Task *t)
{
	Pb__Task *edited = store_tx_edit(v->tx, PB__KIND__KIND_TASK, t->id);
	const struct slot *s = service_view_find_slot(v, slot_key(v->service, t));
	const void *stored = store_get(v->orch->store, PB__KIND__KIND_TASK, t->id);

	/* Only addresses are compared, because a task that this pass has removed may be freed. */
	for (size_t i = 0; s != NULL && i < s->n_tasks; i++)
		if (s->tasks[i] == t || s->tasks[i] == stored)
			s->tasks[i] = edited;
	return edited;
}

Pb__Service *service_view_edit_service(struct service_view *v)
{
	Pb__Service *s = store_tx_edit(v->tx, PB__KIND__KIND_SERVICE, v->service->id);

	v->service = s;
	return s;
}

uint64_t revision_family_id(const Pb__Revision *r)
{
	return r->family_id != 0 ? r->family_id : r->id;
}

int64_t node_drain_deadline_ms(const Pb__Node *n)
{
	int64_t since_ms =
		n->availability_changed_ms != 0 ? n->availability_changed_ms : n->updated_ms;

	if (n->spec == NULL || n->spec->availability != PB__AVAILABILITY__DRAIN)
		return INT64_MAX;
	return since_ms + (n->spec->drain_timeout_ms != 0 ? (int64_t)n->spec->drain_timeout_ms
							  : DEFAULT_DRAIN_TIMEOUT_MS);
}

/* Reconciling a service asks for each task's node about ten times. */
const Pb__Node *service_view_node_of(const struct service_view *v, const Pb__Task *t)
{
	const Pb__Node **cached = &v->node_cache[t->node_id & v->node_cache_mask];

	if (t->node_id == 0)
		return NULL;
	if (*cached == NULL || (*cached)->id != t->node_id)
		*cached = store_tx_get(v->tx, PB__KIND__KIND_NODE, t->node_id);
	return *cached;
}

/* A node counts as lost if it was removed, is down, or has passed its drain deadline. */
static bool is_node_lost(const struct service_view *v, const Pb__Node *n)
{
	return n == NULL || n->state == PB__NODE_STATE__NODE_DOWN ||
	       node_drain_deadline_ms(n) <= v->now_ms;
}

bool service_view_is_node_lost(const struct service_view *v, const Pb__Task *t)
{
	return t->node_id != 0 && is_node_lost(v, service_view_node_of(v, t));
}

/*
 * Whether the node is being drained, or is excluded by the task's placement constraints.
 *
 * An update that changes only the placement leaves tasks on their old revision, yet they must obey
 * the new constraints. So the constraints come from the service's current revision if the task's
 * revision is in the same family. Otherwise they come from the task's own revision.
 */
static bool is_node_drained_or_excluded(const struct service_view *v, const Pb__Task *t,
					const Pb__Node *n)
{
	const Pb__Revision *r =
		service_view_task_in_current_family(v, t)
			? v->revision
			: store_tx_get(v->tx, PB__KIND__KIND_REVISION, t->revision_id);

	return r != NULL && r->task != NULL && !v->orch->placement.task_may_stay(r->task, n);
}

bool service_view_is_node_drained_or_excluded(const struct service_view *v, const Pb__Task *t)
{
	const Pb__Node *n = service_view_node_of(v, t);

	return n != NULL && is_node_drained_or_excluded(v, t, n);
}

bool service_view_task_must_move(const struct service_view *v, const Pb__Task *t)
{
	return t->node_id != 0 && (t->moving || service_view_is_node_drained_or_excluded(v, t));
}

/*
 * A task is live if it counts as a replica and its node is not lost. There is one exception: a task
 * that must move to another node is not live unless it is already running. Until then, it can be
 * replaced without disruption.
 */
bool service_view_task_is_live(const struct service_view *v, const Pb__Task *t)
{
	const Pb__Node *n;

	if (!task_counts_as_replica(t) || t->node_id == 0)
		return task_counts_as_replica(t);
	n = service_view_node_of(v, t);
	if (is_node_lost(v, n) || task_has_lost_anchor(v->tx, t) ||
	    (node_is_shutting_down(n) && t->state >= PB__TASK_STATE__TASK_ASSIGNED))
		return false;
	return t->state == PB__TASK_STATE__TASK_RUNNING ||
	       !(t->moving || is_node_drained_or_excluded(v, t, n));
}

bool service_view_task_in_current_family(const struct service_view *v, const Pb__Task *t)
{
	const Pb__Revision *r;

	if (t->revision_id == v->service->revision_id)
		return true;
	r = store_tx_get(v->tx, PB__KIND__KIND_REVISION, t->revision_id);
	return r != NULL && revision_family_id(r) == v->family_id;
}

bool service_view_task_is_current(const struct service_view *v, const Pb__Task *t)
{
	return service_view_task_in_current_family(v, t) && !service_view_task_must_move(v, t);
}

/* `key` is the slot number or, for a global service, the node ID. */
Pb__Task *service_view_create_task(struct service_view *v, uint64_t key, int64_t not_before_ms,
				   uint32_t attempt, bool wait_for_predecessor)
{
	Pb__Task *t = sw_new(Pb__Task);

	pb__task__init(t);
	t->id = container_task_id_from(sw_id_new(v->rand));
	t->service_id = v->service->id;
	t->revision_id = v->service->revision_id;
	t->job_run = v->run_number;
	if (service_is_global(v->service))
		t->node_id = key;
	else
		t->slot = (uint32_t)key;
	t->attempt = attempt;
	if (not_before_ms ==
	    0) /* its predecessor was lost, and the failures before that are over */
		task_forgive_restarts(v->tx, t);
	t->awaits_ports = replacement_awaits_ports(v, service_view_find_slot(v, key));
	t->not_before_ms = not_before_ms;
	t->state_ms = v->now_ms;
	t->desired = not_before_ms > v->now_ms || wait_for_predecessor
			     ? PB__TASK_STATE__TASK_READY
			     : PB__TASK_STATE__TASK_RUNNING;
	if (not_before_ms > v->now_ms)
		service_view_wake_at(v, not_before_ms);
	if (v->service->must_create) {
		t->request = msg_new(&pb__task_request__descriptor);
		t->request->serial = 1;
		t->request->action = PB__TASK_ACTION__TASK_ACTION_STOP;
	}
	return store_tx_create(v->tx, PB__KIND__KIND_TASK, t);
}

void service_view_stop_task(struct service_view *v, const Pb__Task *t, Pb__TaskState desired)
{
	if (t->desired < desired)
		service_view_edit_task(v, t)->desired = desired;
}
