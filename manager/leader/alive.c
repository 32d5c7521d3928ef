#include "manager/leader/alive.h"

#include "base/mem.h"
#include "base/omap.h"
#include "proto/cluster.h"

/*
 * What the leader has heard from one node. "Listening time" is a clock that stops while the leader
 * is paused and can't receive heartbeats.
 */
struct contact {
	/* when the node was last heard from, in listening time */
	uint64_t last_heard_ms;
	/* when its host last refused a connection, in listening time; a heartbeat resets it to 0 */
	uint64_t refused_at_ms;
	/*
	 * Whether this leader has heard from the node. If not, last_heard_ms is the time at which
	 * this manager became the leader.
	 */
	bool was_heard;
};

struct alive {
	const struct store *store;
	struct omap contacts;  /* (node, 0) -> struct contact */
	uint64_t mono_ms;      /* the time given to the last alive_set_time */
	uint64_t heartbeat_ms; /* the heartbeat interval at that time */
	/* until this listening time, nodes count as alive even if they have not been heard from */
	uint64_t reconnect_deadline_ms;
	uint64_t listening_ms; /* the listening time as of `mono_ms` */
	/* when the latest node to reconnect reached this leader, in listening time */
	uint64_t last_reconnect_ms;
};

struct alive *alive_new(const struct store *s)
{
	struct alive *a = sw_new(struct alive);

	a->store = s;
	return a;
}

void alive_free(struct alive *a)
{
	if (a == NULL)
		return;
	alive_stop_tracking(a);
	free(a);
}

/* ---- heartbeats ---- */

static uint64_t listening_time_at(const struct alive *a, uint64_t mono_ms)
{
	uint64_t gap_ms = mono_ms > a->mono_ms ? mono_ms - a->mono_ms : 0;

	return a->listening_ms + (gap_ms < ALIVE_MAX_GAP_MS ? gap_ms : ALIVE_MAX_GAP_MS);
}

/*
 * Restarts every node's grace period when the heartbeat interval is shortened, so that nodes still
 * using the old interval don't count as late.
 */
static void restart_grace_periods(struct alive *a)
{
	struct omap_iter it = omap_begin(&a->contacts);

	for (struct contact *c; (c = omap_next(&it)) != NULL;)
		c->last_heard_ms = a->listening_ms;
}

void alive_set_time(struct alive *a, uint64_t mono_ms)
{
	uint64_t interval_ms = cluster_heartbeat_ms(store_cluster(a->store));

	a->listening_ms = listening_time_at(a, mono_ms);
	a->mono_ms = mono_ms;
	if (interval_ms < a->heartbeat_ms)
		restart_grace_periods(a);
	a->heartbeat_ms = interval_ms;
}

static struct contact *reset_contact(struct alive *a, uint64_t node_id)
{
	struct contact *c = omap_get(&a->contacts, omap_id(node_id));

	if (c == NULL) {
		c = sw_new(struct contact);
		omap_set(&a->contacts, omap_id(node_id), c);
	}
	c->last_heard_ms = a->listening_ms;
	c->refused_at_ms = 0;
	return c;
}

static bool is_ready(const struct alive *a, uint64_t node_id)
{
	const Pb__Node *n = store_node(a->store, node_id);

	return n != NULL && n->state == PB__NODE_STATE__NODE_READY;
}

void alive_start_tracking(struct alive *a, uint64_t mono_ms)
{
	struct store_iter it = {0};

	alive_stop_tracking(a);
	alive_set_time(a, mono_ms);
	a->reconnect_deadline_ms = 0;
	for (const struct store_object *object;
	     (object = store_next(a->store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (is_ready(a, object->id))
			reset_contact(a, object->id);
}

void alive_allow_reconnect_time(struct alive *a)
{
	a->reconnect_deadline_ms = a->listening_ms + ALIVE_RECONNECT_MS;
}

void alive_stop_tracking(struct alive *a)
{
	struct omap_iter it = omap_begin(&a->contacts);

	for (void *contact; (contact = omap_next(&it)) != NULL;)
		free(contact);
	omap_fini(&a->contacts);
}

void alive_record_heartbeat(struct alive *a, uint64_t node_id)
{
	struct contact *c = reset_contact(a, node_id);

	if (!c->was_heard)
		a->last_reconnect_ms = a->listening_ms;
	c->was_heard = true;
}

void alive_record_refusal(struct alive *a, uint64_t node_id)
{
	struct contact *c = omap_get(&a->contacts, omap_id(node_id));

	if (c != NULL)
		c->refused_at_ms = a->listening_ms;
}

bool alive_is_host_refusing(const struct alive *a, uint64_t node_id)
{
	const struct contact *c = omap_get(&a->contacts, omap_id(node_id));

	return c != NULL && c->refused_at_ms != 0;
}

void alive_forget_node(struct alive *a, uint64_t node_id)
{
	free(omap_remove(&a->contacts, omap_id(node_id)));
}

/* ---- deadlines ---- */

static uint64_t grace_ms(const struct alive *a)
{
	return ALIVE_GRACE_HEARTBEATS * a->heartbeat_ms;
}

/*
 * Returns the listening time until which a host that refuses connections is assumed to be up, or 0
 * if the host has not refused a connection.
 */
static uint64_t refusal_deadline(const struct alive *a, const struct contact *c)
{
	uint64_t restart_deadline = c->last_heard_ms + ALIVE_RESTART_MS;
	uint64_t grace_end = c->refused_at_ms + grace_ms(a);

	return c->refused_at_ms == 0          ? 0
	       : grace_end < restart_deadline ? grace_end
					      : restart_deadline;
}

/*
 * The deadline of the node's next heartbeat, in listening time. A node that this leader has not
 * heard from yet gets up to ALIVE_NEW_LEADER_WAIT_MS as long as other nodes are still reconnecting.
 */
static uint64_t heartbeat_deadline(const struct alive *a, const struct contact *c)
{
	uint64_t grace = grace_ms(a), deadline = c->last_heard_ms + grace;
	uint64_t straggler_deadline = a->last_reconnect_ms + grace / 2;

	if (refusal_deadline(a, c) > deadline)
		return refusal_deadline(a, c);
	if (!c->was_heard && a->reconnect_deadline_ms > deadline)
		deadline = a->reconnect_deadline_ms;
	if (c->was_heard || straggler_deadline <= deadline)
		return deadline;
	return straggler_deadline < c->last_heard_ms + ALIVE_NEW_LEADER_WAIT_MS
		       ? straggler_deadline
		       : c->last_heard_ms + ALIVE_NEW_LEADER_WAIT_MS;
}

bool alive_is_node_alive(const struct alive *a, uint64_t node_id)
{
	const struct contact *c = omap_get(&a->contacts, omap_id(node_id));

	return c != NULL && a->listening_ms < heartbeat_deadline(a, c);
}

size_t alive_late_nodes(const struct alive *a, uint64_t *ret, size_t max)
{
	struct omap_iter it = omap_begin(&a->contacts);
	size_t n = 0;

	for (const struct contact *c; n < max && (c = omap_next(&it)) != NULL;)
		if (a->listening_ms >= c->last_heard_ms + grace_ms(a) / 2 &&
		    is_ready(a, it.key.first))
			ret[n++] = it.key.first;
	return n;
}

uint64_t alive_ms_until_due(const struct alive *a, uint64_t mono_ms)
{
	struct omap_iter it = omap_begin(&a->contacts);
	uint64_t now_ms = listening_time_at(a, mono_ms), soonest_ms = ALIVE_MAX_GAP_MS;

	if (omap_count(&a->contacts) == 0)
		return UINT64_MAX;
	for (const struct contact *c; (c = omap_next(&it)) != NULL;) {
		uint64_t deadline = heartbeat_deadline(a, c);
		uint64_t remaining_ms = deadline > now_ms ? deadline - now_ms : 0;

		if (is_ready(a, it.key.first) && remaining_ms < soonest_ms)
			soonest_ms = remaining_ms;
	}
	return soonest_ms;
}
