/*
 * Assigns waiting tasks to nodes. The tasks are placed one group at a time. A group's tasks have
 * the same service and the same revision (version of the service's task spec).
 *
 * For each group, filters select the cluster nodes that can run its tasks. Those nodes are sorted
 * into a tree, with one level for each label that the service is spread over, such as zone and
 * rack. Each leaf is a heap of cluster nodes, ordered by rank. Each task goes to the best node in
 * the emptiest branch.
 *
 * During a pass (one call to sched_run), each task's resources are reserved tentatively. These
 * reservations are undone at the end of the pass. The permanent reservations are made when the
 * committed transaction is applied.
 */
#include "manager/sched/internal.h"

#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/companions.h"
#include "manager/sched/returns.h"
#include "manager/store/reasons.h"
#include "proto/condition/placeless.h"
#include "proto/condition/task.h"
#include "proto/condition/texts.h"
#include "proto/container/compose_container.h"
#include "proto/msg.h"
#include "proto/service_state.h"

#include <stdlib.h>

/* ---- the tree ---- */

/* A cluster node's sort keys, most significant first. Lower is better. */
struct rank {
	uint64_t is_faulty;  /* 1 if the revision's tasks keep failing on the node */
	uint64_t free_share; /* the node's unreserved fraction; 0 unless bin packing is on */
	/*
	 * How many of the node's tasks are in the same family as the tasks being placed. Tasks are
	 * in one family if their revisions differ at most in placement or pull policy.
	 */
	uint64_t n_family_tasks;
	uint64_t n_service_tasks, n_all_tasks;
	uint64_t reserved_share; /* the reserved fraction of the node's fullest resource */
	struct node_info *info;
};

struct branch {
	char *label_value;       /* the value of the spread label that the branch's nodes share */
	uint64_t n_family_tasks; /* the sum over the branch's nodes */
	struct branch **children;
	size_t n_children;
	struct rank *heap; /* only leaves have a heap */
	size_t heap_len;
	size_t n_available; /* nodes in the branch that can still take a task */
};

static void branch_free(struct branch *b)
{
	for (size_t i = 0; i < b->n_children; i++)
		branch_free(b->children[i]);
	free(b->children);
	free(b->heap);
	free(b->label_value);
	free(b);
}

static bool rank_less(const struct rank *a, const struct rank *b)
{
	if (a->is_faulty != b->is_faulty)
		return a->is_faulty < b->is_faulty;
	if (a->free_share != b->free_share)
		return a->free_share < b->free_share;
	if (a->n_family_tasks != b->n_family_tasks)
		return a->n_family_tasks < b->n_family_tasks;
	if (a->n_service_tasks != b->n_service_tasks)
		return a->n_service_tasks < b->n_service_tasks;
	if (a->n_all_tasks != b->n_all_tasks)
		return a->n_all_tasks < b->n_all_tasks;
	if (a->reserved_share != b->reserved_share)
		return a->reserved_share < b->reserved_share;
	return a->info->id < b->info->id;
}

static void rank_update_shares(struct rank *r, bool binpack)
{
	r->reserved_share = sched_dominant_share(r->info);
	r->free_share = binpack ? FULL_SHARE - r->reserved_share + 1 : 0;
}

static void sift_down(struct rank *heap, size_t n, size_t i)
{
	for (;;) {
		size_t smallest = i;

		for (size_t child = 2 * i + 1; child <= 2 * i + 2 && child < n; child++)
			if (rank_less(&heap[child], &heap[smallest]))
				smallest = child;
		if (smallest == i)
			return;
		struct rank tmp = heap[i];
		heap[i] = heap[smallest];
		heap[smallest] = tmp;
		i = smallest;
	}
}

/*
 * Returns the child with this label value, creating it if necessary. Children are ordered by value.
 */
static struct branch *get_or_add_child(struct branch *b, const char *value)
{
	size_t i = 0;
	struct branch *child;

	while (i < b->n_children && strcmp(b->children[i]->label_value, value) < 0)
		i++;
	if (i < b->n_children && sw_streq(b->children[i]->label_value, value))
		return b->children[i];
	child = sw_new(struct branch);
	child->label_value = sw_strdup(value);
	b->children = sw_realloc(b->children, (b->n_children + 1) * sizeof *b->children);
	memmove(&b->children[i + 1], &b->children[i], (b->n_children - i) * sizeof *b->children);
	b->children[i] = child;
	b->n_children++;
	return child;
}

static const char *spread_key(const char *preference)
{
	const char *key = sw_skip_prefix(preference, "spread=");

	return key != NULL ? key : preference;
}

static void tree_add(struct branch *root, const struct task_group *g, const struct rank *r)
{
	const Pb__Placement *p = g->revision != NULL ? g->revision->task->placement : NULL;
	struct branch *b = root;
	char buf[64];

	b->n_family_tasks += r->n_family_tasks;
	b->n_available++;
	for (size_t i = 0; p != NULL && i < p->n_spread; i++) {
		const char *value =
			constraint_get_node_attribute(spread_key(p->spread[i]), r->info->node, buf);

		b = get_or_add_child(b, value != NULL ? value : "");
		b->n_family_tasks += r->n_family_tasks;
		b->n_available++;
	}
	/* The heap grows by doubling, so it is full when heap_len is 0 or a power of two. */
	if ((b->heap_len & (b->heap_len - 1)) == 0)
		b->heap =
			sw_realloc(b->heap, (b->heap_len ? b->heap_len * 2 : 1) * sizeof *b->heap);
	b->heap[b->heap_len++] = *r;
}

static void tree_heapify(struct branch *b)
{
	for (size_t i = b->heap_len / 2; i-- > 0;)
		sift_down(b->heap, b->heap_len, i);
	for (size_t i = 0; i < b->n_children; i++)
		tree_heapify(b->children[i]);
}

/* ---- one group ---- */

struct pass {
	struct ordered_map returns;    /* returns_find, for the group that is being placed */
	struct ordered_map containers; /* returns_find_containers, likewise */
	struct sched *sched;
	struct store_tx *tx;
	Pb__Task **placed; /* the tasks are owned by the transaction */
	size_t n_placed, cap_placed;
	size_t n_new_wait_reasons; /* tasks that were given a new reason for waiting */
	bool is_managers_only;     /* tree_build leaves out the workers */
};

/*
 * Places the task on the best node of the emptiest branch that has an available node. Returns the
 * node, or NULL if there is none. A node that is now full is removed from its heap.
 */
static struct node_info *tree_place_task(struct pass *p, const struct task_group *g,
					 struct branch *b, Pb__Task *t)
{
	struct branch *best = NULL;
	struct node_info *n;

	if (b->n_available == 0)
		return NULL;
	if (b->n_children > 0) {
		for (size_t i = 0; i < b->n_children; i++)
			if (b->children[i]->n_available > 0 &&
			    (best == NULL || b->children[i]->n_family_tasks < best->n_family_tasks))
				best = b->children[i];
		size_t n_available_before = best->n_available;
		n = tree_place_task(p, g, best, t);
		b->n_available -= n_available_before - best->n_available;
		b->n_family_tasks++;
		return n;
	}
	n = b->heap[0].info;
	t->node_id = n->id;
	sched_claim_generic_resources(n, g->revision, t);
	sched_add_tentative_task(p->sched, n, t, g->revision);
	n->new_sync_bytes += g->new_sync_bytes;
	b->n_family_tasks++;
	b->heap[0].n_family_tasks++;
	b->heap[0].n_service_tasks++;
	b->heap[0].n_all_tasks++;
	rank_update_shares(&b->heap[0], g->binpack);
	if (first_failing_filter(p->sched, g, n) >= 0) {
		b->heap[0] = b->heap[--b->heap_len];
		b->n_available--;
	}
	sift_down(b->heap, b->heap_len, 0);
	return n;
}

/*
 * Builds the tree of nodes that pass all filters. `refusal_counts` receives the number of nodes
 * that each filter refused. The nodes must also suit each of the `others`.
 *
 * The tree is for at most `n_tasks` tasks. When tasks are simply spread, each goes to the least loaded
 * node that is not faulty and has none of the service's tasks. Once there are enough such nodes, the
 * rest need not be looked at.
 */
static struct branch *tree_build(struct pass *p, const struct task_group *g,
				 const struct task_group *others, size_t n_others, size_t n_tasks,
				 unsigned *refusal_counts)
{
	struct branch *root = sw_new(struct branch);
	const Pb__Placement *placement = g->revision != NULL ? g->revision->task->placement : NULL;
	bool is_simply_spread = !g->binpack && (placement == NULL || placement->n_spread == 0);
	struct ordered_map_iter it = sched_nodes_by_load(p->sched);
	int64_t now_ms = store_tx_now(p->tx);
	size_t n_ideal = 0;

	for (struct node_info *n; n_ideal < n_tasks && (n = ordered_map_next(&it)) != NULL;) {
		int refusing_filter = first_failing_filter(p->sched, g, n);
		struct rank r = {.info = n};

		if (p->is_managers_only && !node_info_is_manager(n))
			continue;
		for (size_t i = 0; refusing_filter < 0 && i < n_others; i++)
			refusing_filter = first_failing_filter(p->sched, &others[i], n);
		if (refusing_filter >= 0) {
			refusal_counts[refusing_filter]++;
			continue;
		}
		r.n_service_tasks = sched_service_task_count(p->sched, g->service_id, n->id);
		if (r.n_service_tasks > 0 && g->revision != NULL)
			r.n_family_tasks = sched_family_task_count(p->sched, g->revision, n->id);
		r.n_all_tasks = n->n_tasks;
		rank_update_shares(&r, g->binpack);
		r.is_faulty = g->revision != NULL &&
			      sched_node_is_faulty(p->sched, g->revision->id, n->id, now_ms);
		tree_add(root, g, &r);
		n_ideal += is_simply_spread && !r.is_faulty && r.n_service_tasks == 0;
	}
	tree_heapify(root);
	return root;
}

/* Builds the tree of nodes that the companions could follow to. Returns NULL if there are none. */
static struct branch *tree_build_for_companions(struct pass *p, const struct task_group *g,
						const struct companions *c, size_t n_tasks)
{
	sw_autofree struct task_group *others = sw_new_n(struct task_group, c->n);
	unsigned refusal_counts[SCHED_FILTERS_MAX] = {0};
	struct branch *root;

	for (size_t i = 1; i < c->n; i++) {
		task_group_init_for_service(&others[i - 1], p->sched, p->tx, c->members[i].service);
		others[i - 1].new_sync_bytes =
			standbys_new_bytes(p->sched, p->tx, &others[i - 1], 1);
	}
	root = tree_build(p, g, others, c->n - 1, n_tasks, refusal_counts);
	for (size_t i = 1; i < c->n; i++)
		task_group_fini(&others[i - 1]);
	if (root->n_available > 0)
		return root;
	branch_free(root);
	return NULL;
}

/*
 * Returns the tree of the nodes that the group prefers, or NULL if none can take a task. Only a
 * manager's Docker socket shows other nodes' containers, but a worker is better than no node.
 */
static struct branch *tree_build_preferred(struct pass *p, const struct task_group *g,
					   const struct companions *all, size_t n_tasks)
{
	struct companions c = *all; /* borrows */
	struct branch *root = NULL;

	if (c.n > 1 && spec_needs_several_nodes(g->service->spec))
		c.n = 1;
	p->is_managers_only = companions_read_cluster(&c);
	if (p->is_managers_only)
		root = tree_build_for_companions(p, g, &c, n_tasks);
	p->is_managers_only = false;
	return root == NULL && companions_need_one_node(&c)
		       ? tree_build_for_companions(p, g, &c, n_tasks)
		       : root;
}

static void assign_task(struct pass *p, const struct task_group *g, struct node_info *n,
			Pb__Task *t)
{
	sched_choose_ports(n, g->revision, t);
	returns_continue_container(p->tx, &p->containers, t);
	t->state = PB__TASK_STATE__TASK_ASSIGNED;
	t->state_ms = store_tx_now(p->tx);
	task_set_message(p->tx, t, PB__TASK_REASON__REASON_OTHER, "");
	sw_grow(p->placed, p->cap_placed, p->n_placed + 1);
	p->placed[p->n_placed++] = t;
}

static const struct wait_cause other_cause = {PB__TASK_REASON__REASON_OTHER};

static void set_wait_reason(struct pass *p, uint64_t task_id, struct wait_cause cause,
			    const char *message)
{
	const Pb__Task *t = store_tx_get(p->tx, PB__KIND__KIND_TASK, task_id);

	if (sw_streq(t->message, message))
		return;
	Pb__Task *edited = store_tx_edit(p->tx, PB__KIND__KIND_TASK, task_id);

	task_set_message(p->tx, edited, cause.reason, message);
	if (cause.filter != NULL)
		msg_set_str(&edited->refused_by, cause.filter);
	p->n_new_wait_reasons++;
}

static void place_on_node(struct pass *p, const struct task_group *g, uint64_t task_id,
			  uint64_t node_id)
{
	Pb__Task *t = store_tx_edit(p->tx, PB__KIND__KIND_TASK, task_id);
	struct node_info *n = node_info_get(p->sched, node_id);

	t->node_id = node_id;
	t->home_node_id = 0;
	sched_claim_generic_resources(n, g->revision, t);
	sched_add_tentative_task(p->sched, n, t, g->revision);
	n->new_sync_bytes += g->new_sync_bytes;
	assign_task(p, g, n, t);
}

/*
 * Leaves the task waiting, because a filter has refused the node that holds the task's data (its
 * home node). If that node is unavailable, its ID is recorded in the task.
 */
static void wait_for_home_node(struct pass *p, const Pb__Task *t, uint64_t node_id,
			       int refusing_filter, struct wait_cause cause, const char *reason)
{
	bool is_unavailable = sched_filters[refusing_filter].accepts == passes_availability_filter;
	uint64_t unavailable_node_id = is_unavailable ? node_id : 0;

	if (t->home_node_id != unavailable_node_id)
		((Pb__Task *)store_tx_edit(p->tx, PB__KIND__KIND_TASK, t->id))->home_node_id =
			unavailable_node_id;
	set_wait_reason(p, t->id, cause, reason);
}

/* A global service's task has a node from the start. That node only has to pass the filters. */
static void place_preassigned(struct pass *p, const struct task_group *g, const Pb__Task *t)
{
	struct node_info *n = node_info_get(p->sched, t->node_id);
	unsigned refusal_counts[SCHED_FILTERS_MAX] = {0};
	/* A node that no longer exists counts as refused by filter 0 (availability). */
	int refusing_filter = n == NULL ? 0 : first_failing_filter(p->sched, g, n);

	if (refusing_filter >= 0) {
		refusal_counts[refusing_filter]++;
		sw_autofree char *reason = describe_filter_refusals(g, refusal_counts);
		set_wait_reason(p, t->id, cause_of_refusals(refusal_counts), reason);
		return;
	}
	place_on_node(p, g, t->id, t->node_id);
}

/*
 * Places the task on its home node (the one with its data), or makes it wait for that node. Returns
 * false if the caller should choose a node instead. That happens if the task has no home node, or
 * if a placement constraint excludes that node.
 */
static bool place_on_home_node(struct pass *p, const struct task_group *g, const Pb__Task *t)
{
	sw_auto(home_node) struct home_node home =
		sched_find_home_node(p->sched, p->tx, g, t, p->placed, p->n_placed);
	struct node_info *n = node_info_get(p->sched, home.node_id);
	sw_autofree char *reason = NULL;
	int refusing_filter;

	if (home.obstacle != NULL) {
		wait_for_home_node(p, t, home.node_id, /* the availability filter */ 0, other_cause,
				   home.obstacle);
		return true;
	}
	if (n == NULL || is_excluded_by_constraints(p->sched, g, n))
		return false;
	refusing_filter = first_failing_filter(p->sched, g, n);
	if (home.is_undecided) {
		reason = sw_asprintf("waiting for %s to start", home.subject);
		set_wait_reason(p, t->id, other_cause, reason);
		p->sched->has_undecided_tasks = true;
	} else if (refusing_filter < 0) {
		place_on_node(p, g, t->id, home.node_id);
	} else if (sched_fits_after_predecessor(p->sched, g, t, n)) {
		wait_for_home_node(p, t, home.node_id, refusing_filter,
				   (struct wait_cause){PB__TASK_REASON__REASON_AWAITS_ROOM},
				   TASK_NEEDS_ROOM_OF_PREDECESSOR);
	} else {
		unsigned refusal_counts[SCHED_FILTERS_MAX] = {0};

		refusal_counts[refusing_filter]++;
		struct wait_cause cause = cause_of_refusals(refusal_counts);

		if (cause.reason ==
		    PB__TASK_REASON__REASON_NO_NODE) /* other nodes were not asked */
			cause.reason = PB__TASK_REASON__REASON_OTHER;
		reason = sched_explain_wait_for_home_node(p->sched, &home, refusing_filter);
		wait_for_home_node(p, t, home.node_id, refusing_filter, cause, reason);
	}
	return true;
}

static void place_sidecar(struct pass *p, const struct task_group *g, const Pb__Task *t)
{
	sw_autofree char *reason = NULL;
	uint64_t node_id = sched_bind_sidecar(p->sched, p->tx, g, t, &reason);

	if (node_id != 0) {
		place_on_node(p, g, t->id, node_id);
		return;
	}
	set_wait_reason(p, t->id, other_cause, reason);
	p->sched->has_waiting_sidecars = true;
}

/* Places the task on the node that has its last container's files, if that node can take it. */
static bool place_on_last_node(struct pass *p, const struct task_group *g, const Pb__Task *t)
{
	uint64_t node_id = returns_node_of(p->tx, &p->returns, t);
	struct node_info *n = node_id != 0 ? node_info_get(p->sched, node_id) : NULL;

	if (n == NULL)
		return false;
	int refusing_filter = first_failing_filter(p->sched, g, n);

	if (refusing_filter < 0)
		place_on_node(p, g, t->id, n->id);
	else if (sched_fits_after_predecessor(p->sched, g, t, n))
		wait_for_home_node(p, t, n->id, refusing_filter,
				   (struct wait_cause){PB__TASK_REASON__REASON_AWAITS_ROOM},
				   TASK_NEEDS_ROOM_OF_PREDECESSOR);
	else
		return false;
	return true;
}

/*
 * When all nodes reboot, the first one that is back must not get everybody's tasks. So a task that
 * has had nowhere to go waits a little longer for its last node. Its `updated_ms` is when that began.
 */
static bool wait_for_last_node(struct pass *p, const Pb__Task *t)
{
	const Pb__Node *n =
		store_tx_get(p->tx, PB__KIND__KIND_NODE, returns_node_of(p->tx, &p->returns, t));
	int64_t now_ms = store_tx_now(p->tx);
	const struct wait_cause cause = {PB__TASK_REASON__REASON_AWAITS_LAST_NODE};
	int64_t until_ms = (t->reason == cause.reason ? t->updated_ms : now_ms) + RETURNS_WAIT_MS;

	if (n == NULL || *t->message == 0 || now_ms >= until_ms ||
	    (n->state == PB__NODE_STATE__NODE_READY &&
	     (n->description == NULL || !n->description->shutting_down)))
		return false;
	set_wait_reason(p, t->id, cause, TASK_AWAITS_LAST_NODE);
	if (p->sched->retry_at_ms == 0 || until_ms < p->sched->retry_at_ms)
		p->sched->retry_at_ms = until_ms;
	return true;
}

/*
 * Places the tasks that are tied to one node. These go first, so that other tasks can't use up that
 * node's resources. Moves the IDs of the remaining tasks to the front of `ids`, and returns how
 * many there are.
 */
static size_t place_pinned_tasks(struct pass *p, struct task_group *g, uint64_t *ids, size_t n,
				 bool may_have_home)
{
	uint64_t most_bytes = 0;
	size_t n_unpinned = 0;

	for (size_t i = 0; i < n; i++) {
		const Pb__Task *t = store_tx_get(p->tx, PB__KIND__KIND_TASK, ids[i]);

		g->new_sync_bytes = standbys_new_bytes(p->sched, p->tx, g, t->slot);
		if (g->revision != NULL && g->revision->task != NULL &&
		    g->revision->task->n_anchors > 0)
			place_sidecar(p, g, t);
		else if (t->node_id != 0)
			place_preassigned(p, g, t);
		else if ((!may_have_home || !place_on_home_node(p, g, t)) &&
			 !place_on_last_node(p, g, t)) {
			ids[n_unpinned++] = ids[i];
			if (g->new_sync_bytes > most_bytes)
				most_bytes = g->new_sync_bytes;
		}
	}
	g->new_sync_bytes = most_bytes; /* the remaining tasks share one tree of nodes */
	return n_unpinned;
}

static bool may_keep_data(const struct companions *c)
{
	for (size_t i = 0; c->n > 0 && i < c->members[0].ties.n; i++)
		if (c->members[0].ties.items[i].hold != HOLD_NONE)
			return true;
	return false;
}

/*
 * An update is about to replace the task. Until then, the task must not take the room that the update
 * frees for the other slots. An update that waits for its dependencies frees none.
 */
static bool leaves_room_to_update(const struct task_group *g, const Pb__Task *t)
{
	const Pb__Service *s = g->service;

	if (s == NULL || !service_is_updating(s) || *s->blocked_reason != 0)
		return false;
	return t->revision_id != s->revision_id && s->spec->replicas > 1 &&
	       task_lacked_place_before(t, s->update->started_ms);
}

/* Returns the number of IDs that are left. */
static size_t drop_tasks_that_leave_room(const struct pass *p, const struct task_group *g,
					 uint64_t *ids, size_t n)
{
	size_t n_left = 0;

	for (size_t i = 0; i < n; i++)
		if (!leaves_room_to_update(g, store_tx_get(p->tx, PB__KIND__KIND_TASK, ids[i])))
			ids[n_left++] = ids[i];
	return n_left;
}

/* Places the `n` tasks of one group. Some of them may exist only in the transaction. */
static void place_group(struct pass *p, uint64_t *ids, size_t n)
{
	const Pb__Task *first = store_tx_get(p->tx, PB__KIND__KIND_TASK, ids[0]);
	unsigned refusal_counts[SCHED_FILTERS_MAX] = {0};
	struct branch *root = NULL;
	struct task_group g;
	sw_auto(companions) struct companions companions = {0};
	bool colocate;

	task_group_init(&g, p->sched, p->tx, first);
	if (g.service != NULL && g.revision != NULL && first->node_id == 0)
		companions = companions_find(p->tx, g.service, g.revision->task, first);
	colocate = companions_need_one_node(&companions);
	p->returns = returns_find(p->tx, g.service);
	p->containers = returns_find_containers(p->tx, g.service);
	n = drop_tasks_that_leave_room(p, &g, ids, n);
	n = place_pinned_tasks(p, &g, ids, n, colocate || may_keep_data(&companions));
	for (size_t i = 0; i < n; i++) {
		if (i > 0 && colocate &&
		    place_on_home_node(p, &g, store_tx_get(p->tx, PB__KIND__KIND_TASK, ids[i]))) {
			if (root != NULL)
				branch_free(root); /* its task counts are now out of date */
			root = NULL;
			continue;
		}
		if (root != NULL && root->n_available == 0 && companions_read_cluster(&companions))
			branch_free(take_ptr(&root)); /* the managers are full */
		if (root == NULL)
			root = tree_build_preferred(p, &g, &companions, n - i);
		if (root == NULL)
			root = tree_build(p, &g, NULL, 0, n - i, refusal_counts);
		if (root->n_available > 0 && ordered_map_count(&p->returns) > 0 &&
		    wait_for_last_node(p, store_tx_get(p->tx, PB__KIND__KIND_TASK, ids[i])))
			continue;
		if (root->n_available > 0) {
			Pb__Task *edited = store_tx_edit(p->tx, PB__KIND__KIND_TASK, ids[i]);

			edited->home_node_id = 0;
			assign_task(p, &g, tree_place_task(p, &g, root, edited), edited);
			continue;
		}
		/*
		 * No node is left. Count the refusals again, to include the nodes that filled up
		 * during this pass.
		 */
		unsigned final_refusal_counts[SCHED_FILTERS_MAX] = {0};
		struct branch *empty_tree =
			tree_build(p, &g, NULL, 0, SIZE_MAX, final_refusal_counts);
		sw_autofree char *reason = describe_filter_refusals(&g, final_refusal_counts);

		branch_free(empty_tree);
		for (; i < n; i++)
			set_wait_reason(p, ids[i], cause_of_refusals(final_refusal_counts), reason);
	}
	if (root != NULL)
		branch_free(root);
	ordered_map_fini(&p->returns);
	ordered_map_fini(&p->containers);
	task_group_fini(&g);
}

/* ---- the pass ---- */

struct waiting_task {
	uint64_t turn; /* the service's ID minus sched.next_turn, which may wrap around */
	uint64_t revision_id, id;
};

static int compare_waiting_tasks(const void *pa, const void *pb)
{
	const struct waiting_task *a = pa, *b = pb;

	if (a->turn != b->turn)
		return a->turn < b->turn ? -1 : 1;
	if (a->revision_id != b->revision_id)
		return a->revision_id < b->revision_id ? -1 : 1;
	return a->id < b->id ? -1 : a->id > b->id;
}

static bool is_waiting(const Pb__Task *t)
{
	return t != NULL && t->state == PB__TASK_STATE__TASK_PENDING &&
	       t->desired <= PB__TASK_STATE__TASK_RUNNING;
}

/*
 * Returns the tasks to place, sorted by group. These are the waiting tasks in the transaction and,
 * if `must_retry_waiting_tasks` is set, the committed ones too.
 */
static struct waiting_task *collect_waiting_tasks(struct sched *s, struct store_tx *tx,
						  size_t *ret_n)
{
	struct waiting_task *waiting = NULL;
	size_t n = 0, cap = 0;
	struct store_iter it = {0};
	const struct store_object *object;
	struct ordered_map_iter committed_it = ordered_map_begin(&s->waiting_tasks);
	uint64_t id;

	while (store_tx_next_changed_object(tx, PB__KIND__KIND_TASK, &it, &id, &object)) {
		const Pb__Task *t = (const Pb__Task *)object;

		if (!is_waiting(t))
			continue;
		sw_grow(waiting, cap, n + 1);
		waiting[n++] =
			(struct waiting_task){t->service_id - s->next_turn, t->revision_id, t->id};
	}
	for (const Pb__Task *t;
	     s->must_retry_waiting_tasks && (t = ordered_map_next(&committed_it)) != NULL;) {
		if (store_tx_changes_object(tx, PB__KIND__KIND_TASK, t->id) || !is_waiting(t))
			continue;
		sw_grow(waiting, cap, n + 1);
		waiting[n++] =
			(struct waiting_task){t->service_id - s->next_turn, t->revision_id, t->id};
	}
	if (n > 0)
		qsort(waiting, n, sizeof *waiting, compare_waiting_tasks);
	*ret_n = n;
	return waiting;
}

static void undo_reservations(const struct pass *p)
{
	const Pb__Revision *r = NULL;

	for (size_t i = 0; i < p->n_placed; i++) {
		const Pb__Task *t = p->placed[i];
		struct node_info *n = node_info_get(p->sched, t->node_id);

		if (r == NULL || r->id != t->revision_id) /* they were placed group by group */
			r = store_tx_get(p->tx, PB__KIND__KIND_REVISION, t->revision_id);
		sched_account_for_task(p->sched, n, t, r, -1);
		n->new_sync_bytes = 0;
	}
	ordered_map_fini(&p->sched->tentative_service_counts);
	ordered_map_fini(&p->sched->tentative_family_counts);
}

bool sched_run(struct sched *s, struct store_tx *tx, uint64_t max_tasks)
{
	struct pass p = {.sched = s, .tx = tx};
	size_t n, next = 0;

	if (s->retry_at_ms != 0 && store_tx_now(tx) >= s->retry_at_ms) {
		s->retry_at_ms = 0;
		s->must_retry_waiting_tasks = true;
	}
	sw_autofree struct waiting_task *waiting = collect_waiting_tasks(s, tx, &n);
	sw_autofree uint64_t *ids = sw_new_n(uint64_t, n);

	s->has_waiting_sidecars &= !s->must_retry_waiting_tasks;
	s->has_undecided_tasks &= !s->must_retry_waiting_tasks;
	while (next < n && p.n_placed + p.n_new_wait_reasons < max_tasks) {
		size_t group_size = 0;

		while (next < n && group_size < max_tasks - p.n_placed - p.n_new_wait_reasons &&
		       (group_size == 0 ||
			(waiting[next].turn == waiting[next - 1].turn &&
			 waiting[next].revision_id == waiting[next - 1].revision_id)))
			ids[group_size++] = waiting[next++].id;
		place_group(&p, ids, group_size);
	}
	s->must_retry_waiting_tasks = next < n; /* some tasks were not reached */
	/* The service that filled this pass goes last in the next one. */
	s->next_turn = next > 0 && next < n ? s->next_turn + waiting[next - 1].turn + 1 : 0;
	undo_reservations(&p);
	free(p.placed);
	return next < n;
}

int64_t sched_next_due_ms(const struct sched *s)
{
	return s->retry_at_ms != 0 ? s->retry_at_ms : INT64_MAX;
}

bool sched_can_move_to_node(void *sched, uint64_t service_id, uint64_t revision_id,
			    uint64_t node_id, int64_t now_ms)
{
	const struct sched *s = sched;
	const Pb__Task t = {.service_id = service_id, .revision_id = revision_id};
	const struct node_info *n = node_info_get(s, node_id);
	struct task_group g;
	bool fits;

	if (n == NULL || sched_node_is_faulty(s, revision_id, node_id, now_ms))
		return false;
	task_group_init(&g, s, NULL, &t);
	fits = first_failing_filter(s, &g, n) < 0 &&
	       (node_info_is_manager(n) || g.service == NULL ||
		!spec_reads_cluster(g.service->spec));
	task_group_fini(&g);
	return fits;
}
