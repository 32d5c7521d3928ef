#include "manager/leader/propagation.h"

#include "base/mem.h"
#include "base/ordered_map.h"
#include "base/str.h"
#include "manager/leader/liveness.h"
#include "proto/condition/task.h"
#include "proto/route/http_route.h"

/*
 * For each of its networks, a node receives a "view" that lists the network's endpoints. A task
 * that has started is not reachable until the nodes have applied a view that includes it. Likewise,
 * a task may not stop until the nodes have applied a view that takes it out of service.
 */
enum wait_kind { WAIT_NONE, WAIT_UNTIL_REACHABLE, WAIT_UNTIL_MAY_STOP };

struct task_wait {
	enum wait_kind kind;
	uint64_t index;    /* the log entry that marked the task as running, or asked it to stop */
	uint64_t since_ms; /* when the wait began (monotonic clock); 0 until the first check */
};

struct node_progress {
	uint64_t index; /* the node has applied its views up to this log entry */
};

struct propagation {
	const struct store *store;
	struct ordered_map waits;    /* task ID -> struct task_wait */
	struct ordered_map progress; /* node ID -> struct node_progress */
	/* (network, node) -> number of the node's tasks on that network */
	struct ordered_map task_counts;
};

static void free_map_and_values(struct ordered_map *m)
{
	struct ordered_map_iter it = ordered_map_begin(m);

	for (void *p; (p = ordered_map_next(&it)) != NULL;)
		free(p);
	ordered_map_fini(m);
}

struct propagation *propagation_new(const struct store *s)
{
	struct propagation *prop = sw_new(struct propagation);

	prop->store = s;
	return prop;
}

void propagation_free(struct propagation *prop)
{
	if (prop == NULL)
		return;
	free_map_and_values(&prop->waits);
	free_map_and_values(&prop->progress);
	ordered_map_fini(&prop->task_counts);
	free(prop);
}

/* ---- current state ---- */

/* Must match task_uses_networks in manager/dispatch/assigner.c, which sends networks to agents. */
static bool uses_networks(const Pb__Task *t)
{
	return t->node_id != 0 && t->state >= PB__TASK_STATE__TASK_ASSIGNED && !task_has_ended(t);
}

static void update_task_counts(struct propagation *prop, const Pb__Task *t, bool add)
{
	for (size_t i = 0; i < t->n_networks; i++) {
		struct ordered_map_key key = {t->networks[i]->network_id, t->node_id};
		uintptr_t n = (uintptr_t)ordered_map_get(&prop->task_counts, key);

		n = add ? n + 1 : n - 1;
		if (n > 0)
			ordered_map_set(&prop->task_counts, key, (void *)n);
		else
			ordered_map_remove(&prop->task_counts, key);
	}
}

static enum wait_kind wait_kind_of(const Pb__Task *t)
{
	if (t == NULL || task_has_ended(t))
		return WAIT_NONE;
	if (t->desired > PB__TASK_STATE__TASK_RUNNING)
		return t->may_stop ? WAIT_NONE : WAIT_UNTIL_MAY_STOP;
	return task_is_up(t) && !t->reachable ? WAIT_UNTIL_REACHABLE : WAIT_NONE;
}

static bool is_silent(const Pb__Node *n)
{
	return n != NULL && n->state == PB__NODE_STATE__NODE_DOWN &&
	       n->reason == PB__NODE_REASON__NODE_SILENT;
}

/* Whether the task's fate is decided only when its node `n` returns. */
static bool may_be_kept(const Pb__Task *t, const Pb__Node *n)
{
	return t->desired == PB__TASK_STATE__TASK_SHUTDOWN &&
	       t->state == PB__TASK_STATE__TASK_RUNNING && is_silent(n);
}

/* `new` is NULL if the task was removed. */
static void update_wait(struct propagation *prop, uint64_t task_id, const Pb__Task *new,
			uint64_t index)
{
	struct ordered_map_key key = ordered_map_id_key(task_id);
	struct task_wait *w = ordered_map_get(&prop->waits, key);
	enum wait_kind kind = wait_kind_of(new);

	if (kind == WAIT_UNTIL_MAY_STOP && may_be_kept(new, store_node(prop->store, new->node_id)))
		kind = WAIT_NONE;
	if (kind == (w != NULL ? w->kind : WAIT_NONE))
		return;
	free(ordered_map_remove(&prop->waits, key));
	if (kind == WAIT_NONE)
		return;
	w = sw_new(struct task_wait);
	w->kind = kind;
	w->index = index;
	ordered_map_set(&prop->waits, key, w);
}

static void propagation_on_task_changed(struct propagation *prop, const Pb__Task *old,
					const Pb__Task *new, uint64_t index)
{
	if (old != NULL && uses_networks(old))
		update_task_counts(prop, old, /* add */ false);
	if (new != NULL && uses_networks(new))
		update_task_counts(prop, new, /* add */ true);
	update_wait(prop, new != NULL ? new->id : old->id, new, index);
}

static void update_waits_of_node(struct propagation *prop, uint64_t node_id, uint64_t index)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = store_next_node_task(prop->store, node_id, &it)) != NULL;)
		update_wait(prop, t->id, t, index);
}

void propagation_on_change(struct propagation *prop, const struct store_change *c, uint64_t index)
{
	if (c->kind == PB__KIND__KIND_TASK)
		propagation_on_task_changed(prop, (const Pb__Task *)c->old,
					    (const Pb__Task *)c->new, index);
	else if (c->kind == PB__KIND__KIND_NODE && c->new == NULL)
		free(ordered_map_remove(&prop->progress, ordered_map_id_key(c->id)));
	if (c->kind == PB__KIND__KIND_NODE &&
	    is_silent((const Pb__Node *)c->old) != is_silent((const Pb__Node *)c->new))
		update_waits_of_node(prop, c->id, index);
}

void propagation_reset(struct propagation *prop)
{
	struct store_iter it = {0};

	free_map_and_values(&prop->waits);
	free_map_and_values(&prop->progress);
	ordered_map_fini(&prop->task_counts);
	for (const struct store_object *object;
	     (object = store_next(prop->store, PB__KIND__KIND_TASK, &it)) != NULL;)
		propagation_on_task_changed(prop, NULL, (const Pb__Task *)object, object->version);
}

void propagation_on_elected(struct propagation *prop)
{
	struct ordered_map_iter it = ordered_map_begin(&prop->waits);

	for (struct task_wait *w; (w = ordered_map_next(&it)) != NULL;)
		w->since_ms = 0;
	free_map_and_values(&prop->progress);
}

bool propagation_set_applied_index(struct propagation *prop, uint64_t node_id, uint64_t index)
{
	struct node_progress *p = ordered_map_get(&prop->progress, ordered_map_id_key(node_id));

	if (p == NULL) {
		p = sw_new(struct node_progress);
		ordered_map_set(&prop->progress, ordered_map_id_key(node_id), p);
	}
	/* The index may also decrease, because a restarted agent starts with nothing applied. */
	if (p->index == index)
		return false;
	p->index = index;
	return ordered_map_count(&prop->waits) > 0;
}

uint64_t propagation_applied_index(const struct propagation *prop, uint64_t node_id)
{
	const struct node_progress *p =
		ordered_map_get(&prop->progress, ordered_map_id_key(node_id));

	return p != NULL ? p->index : 0;
}

/* ---- ending the waits ---- */

/* UINT64_MAX for a node that is gone or not ready, so that no task waits for such a node. */
static uint64_t awaited_index_of(const struct propagation *prop, const struct store_tx *tx,
				 uint64_t node_id)
{
	const Pb__Node *n = store_tx_get(tx, PB__KIND__KIND_NODE, node_id);

	if (n == NULL || n->state != PB__NODE_STATE__NODE_READY)
		return UINT64_MAX;
	return propagation_applied_index(prop, node_id);
}

/* The index up to which every ready node has applied its views. */
static uint64_t lowest_applied_index(const struct propagation *prop, const struct store_tx *tx)
{
	struct store_iter it = {0};
	uint64_t lowest = UINT64_MAX;

	for (const struct store_object *object;
	     (object = store_next(prop->store, PB__KIND__KIND_NODE, &it)) != NULL;) {
		uint64_t index = awaited_index_of(prop, tx, object->id);

		lowest = index < lowest ? index : lowest;
	}
	return lowest;
}

/*
 * How far one pass has got in checking a network's nodes. The network's tasks share this, or else
 * the work would grow with the square of their number.
 */
struct network_check {
	struct ordered_map_iter unchecked; /* in task_counts */
	uint64_t lowest;                   /* of the checked nodes' applied indexes */
	bool is_complete;
};

/* `checks` maps network IDs to struct network_check. */
static bool network_has_applied(const struct propagation *prop, const struct store_tx *tx,
				struct ordered_map *checks, uint64_t network_id, uint64_t index)
{
	struct ordered_map_key key = ordered_map_id_key(network_id);
	struct network_check *c = ordered_map_get(checks, key);

	if (c == NULL) {
		c = sw_new(struct network_check);
		c->unchecked = ordered_map_seek(&prop->task_counts, key);
		c->lowest = UINT64_MAX;
		ordered_map_set(checks, key, c);
	}
	while (!c->is_complete && c->lowest >= index) {
		uint64_t applied;

		c->is_complete = ordered_map_next_with_prefix(&c->unchecked, network_id) == NULL;
		if (c->is_complete)
			break;
		applied = awaited_index_of(prop, tx, c->unchecked.key.second);
		c->lowest = applied < c->lowest ? applied : c->lowest;
	}
	return c->lowest >= index;
}

/* Whether every node that uses one of the task's networks has applied its views up to `index`. */
static bool peers_have_applied(const struct propagation *prop, const struct store_tx *tx,
			       struct ordered_map *checks, const Pb__Task *t, uint64_t index)
{
	for (size_t i = 0; i < t->n_networks; i++)
		if (!network_has_applied(prop, tx, checks, t->networks[i]->network_id, index))
			return false;
	return true;
}

/* Whether the task has an ingress port or a route, so that any node may send traffic to it. */
static bool publishes_ingress_port(const struct store_tx *tx, const Pb__Task *t)
{
	const Pb__Revision *r = store_tx_get(tx, PB__KIND__KIND_REVISION, t->revision_id);

	for (size_t i = 0; r != NULL && i < r->n_ports; i++)
		if (r->ports[i]->mode == PB__PUBLISH_MODE__PUBLISH_INGRESS)
			return true;
	return http_site_forwards(store_tx_get(tx, PB__KIND__KIND_HTTP_SITE, t->service_id));
}

/*
 * A task need not wait if it has no networks and no ingress port. A stopping task also need not
 * wait if it never got connections or if its node is down.
 */
static bool can_skip_wait(const struct store_tx *tx, const Pb__Task *t)
{
	const Pb__Node *n;

	if (t->n_networks == 0 && !publishes_ingress_port(tx, t))
		return true;
	if (wait_kind_of(t) != WAIT_UNTIL_MAY_STOP)
		return false;
	n = store_tx_get(tx, PB__KIND__KIND_NODE, t->node_id);
	return (t->state != PB__TASK_STATE__TASK_RUNNING && !task_is_left_unhealthy(t)) ||
	       n == NULL || n->state == PB__NODE_STATE__NODE_DOWN;
}

/* `lowest_applied` is the result of lowest_applied_index. */
static bool is_wait_over(const struct propagation *prop, const struct store_tx *tx,
			 struct ordered_map *checks, const Pb__Task *t, const struct task_wait *w,
			 uint64_t lowest_applied, uint64_t mono_ms)
{
	return w->index <= lowest_applied || can_skip_wait(tx, t) ||
	       mono_ms >= w->since_ms + PROPAGATION_TIMEOUT_MS ||
	       (peers_have_applied(prop, tx, checks, t, w->index) &&
		!publishes_ingress_port(tx, t));
}

static void end_wait(struct store_tx *tx, const Pb__Task *t)
{
	enum wait_kind kind = wait_kind_of(t);
	Pb__Task *edited;

	if (may_be_kept(t, store_tx_get(tx, PB__KIND__KIND_NODE, t->node_id)))
		return;
	edited = store_tx_edit(tx, PB__KIND__KIND_TASK, t->id);
	if (kind == WAIT_UNTIL_REACHABLE)
		edited->reachable = true;
	else
		edited->may_stop = true;
}

/*
 * Looks at the tasks that `tx` has changed, and ends each wait that can be skipped. Doing this in
 * the same transaction saves a Raft entry.
 */
static void end_skippable_waits(struct store_tx *tx)
{
	struct store_iter it = {0};
	const struct store_object *object;
	uint64_t id;

	while (store_tx_next_changed_object(tx, PB__KIND__KIND_TASK, &it, &id, &object)) {
		const Pb__Task *t = (const Pb__Task *)object;

		/*
		 * The task is in the transaction already, so editing it again does not disturb the
		 * iteration.
		 */
		if (wait_kind_of(t) != WAIT_NONE && can_skip_wait(tx, t))
			end_wait(tx, t);
	}
}

void propagation_run(struct propagation *prop, struct store_tx *tx, uint64_t mono_ms,
		     size_t max_changes)
{
	struct ordered_map_iter it = ordered_map_begin(&prop->waits);
	uint64_t lowest_applied =
		ordered_map_count(&prop->waits) > 0 ? lowest_applied_index(prop, tx) : 0;
	struct ordered_map checks = {0};

	end_skippable_waits(tx);
	for (struct task_wait *w;
	     (w = ordered_map_next(&it)) != NULL && store_tx_change_count(tx) < max_changes;) {
		const Pb__Task *t = store_tx_get(tx, PB__KIND__KIND_TASK, it.key.first);

		if (w->since_ms == 0)
			w->since_ms = mono_ms > 0 ? mono_ms : 1;
		if (wait_kind_of(t) == w->kind &&
		    is_wait_over(prop, tx, &checks, t, w, lowest_applied, mono_ms))
			end_wait(tx, t);
	}
	free_map_and_values(&checks);
}

uint64_t propagation_ms_until_due(const struct propagation *prop, uint64_t mono_ms)
{
	struct ordered_map_iter it = ordered_map_begin(&prop->waits);
	uint64_t soonest_ms = UINT64_MAX;

	for (const struct task_wait *w; (w = ordered_map_next(&it)) != NULL;) {
		uint64_t deadline_ms = w->since_ms + PROPAGATION_TIMEOUT_MS;
		uint64_t remaining_ms =
			w->since_ms == 0 || deadline_ms <= mono_ms ? 0 : deadline_ms - mono_ms;

		soonest_ms = remaining_ms < soonest_ms ? remaining_ms : soonest_ms;
	}
	return soonest_ms;
}
