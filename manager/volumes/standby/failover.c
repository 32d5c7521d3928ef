/* The part of the leader's pass for a group with a synchronous standby. */
#include "base/mem.h"
#include "manager/volumes/backup/left_out.h"
#include "manager/volumes/reconcile.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/standby/sync.h"
#include "proto/node/node_fault.h"
#include "proto/standby/sync_state.h"

enum {
	/* The primary may notice a break this much later than the standby, and serves reads until then. */
	NOTICE_MS = 2000,
	/* A primary that is down, but still replicates, may only be restarting its agent. */
	AGENT_PATIENCE_MS = 60 * 1000,
	/* A standby that returns needs only what has changed, and a new one needs the whole disk. */
	STANDBY_PATIENCE_MS = 2 * 60 * 1000,
	RETRY_MS = 10 * 1000,
	MIB = 1 << 20,
};

/* Room, tools and inventories appear on a node without any change to the group. */
static void retry_later(struct group_view *v)
{
	group_view_has_reached(v, (v->now_ms / RETRY_MS + 1) * RETRY_MS);
}

/* ---- the disk ---- */

static void mark_port(const struct store_object *group, bool *is_taken)
{
	uint32_t port = group != NULL ? group_sync((const Pb__VolumeGroup *)group)->port : 0;

	if (port >= SYNC_FIRST_PORT && port < SYNC_FIRST_PORT + SYNC_DISKS_MAX)
		is_taken[port - SYNC_FIRST_PORT] = true;
}

/* Returns 0 if none is free. A disk that was just given up may still use its port, hence `salt`. */
static uint32_t choose_port(const struct group_view *v, uint64_t salt)
{
	bool is_taken[SYNC_DISKS_MAX] = {0};
	struct store_iter stored = {0}, changed = {0};
	struct store_change change;

	for (const struct store_object *o;
	     (o = store_next(v->store, PB__KIND__KIND_VOLUME_GROUP, &stored)) != NULL;)
		mark_port(o, is_taken);
	while (store_tx_next_change(v->tx, PB__KIND__KIND_VOLUME_GROUP, &changed, &change))
		mark_port(change.new, is_taken);
	for (uint64_t i = salt / 2; i < salt / 2 + SYNC_DISKS_MAX; i++)
		if (!is_taken[i % SYNC_DISKS_MAX])
			return SYNC_FIRST_PORT + (uint32_t)(i % SYNC_DISKS_MAX);
	return 0;
}

static void add_disk(struct group_view *v, uint64_t size)
{
	Pb__VolumeGroup *g = v->g;
	uint64_t id = row_new_token(v->tx, ~g->id);
	uint32_t port = choose_port(v, id);

	if (port == 0 || sync_check_node(g, store_node(v->store, g->primary_id), NULL) != 0) {
		retry_later(v);
		return;
	}
	g->sync = msg_new(&pb__sync_disk__descriptor);
	g->sync->id = g->sync->turn = g->sync->pair = id;
	g->sync->size = size;
	g->sync->port = port;
	g->sync->state_ms = v->now_ms;
}

/* Only then is it safe to lose the standby's half. */
static bool primary_is_serving(const struct group_view *v)
{
	return row_primary_can_serve(v->store, v->g) && group_primary_report(v->g)->is_serving &&
	       group_is_established(v->g);
}

static void follow_policy(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;
	uint64_t size = group_policy(g)->sync_size;

	size = size < SYNC_SIZE_MAX ? (size + MIB - 1) / MIB * MIB : SYNC_SIZE_MAX;
	if (!row_primary_can_serve(v->store, g))
		return;
	if (g->sync == NULL) {
		if (size != 0)
			add_disk(v, size);
	} else if (size == 0) {
		/* Removing the key is also the way out for a primary that can't run DRBD any more. */
		if (primary_is_serving(v) || !g->sync->is_made ||
		    group_primary_report(g)->is_broken) {
			sync_give_up(g, primary_is_serving(v));
			row_add_event(v->tx, g, "one_disk",
				      "no stack asks for its synchronous standby any more");
		}
	} else if (size > g->sync->size && primary_is_serving(v)) {
		g->sync->size = size;
		sync_recheck(v->tx, g);
	} else if (size != g->sync->size && !g->sync->is_made) {
		sync_give_up(g, /* has_whole_primary */ true);
		add_disk(v, size);
	}
}

/* ---- the standby ---- */

static bool should_replace_standby(struct group_view *v)
{
	const Pb__Node *n = store_node(v->store, v->g->sync->standby_id);

	/* The first resync would compete with the conversion, at whose end the tasks are down. */
	if (v->g->sync->generation == 0)
		return group_primary_report(v->g)->holds_members ||
		       *group_primary_report(v->g)->error != 0;
	if (n == NULL)
		return true;
	if (n->state != PB__NODE_STATE__NODE_READY)
		return group_view_has_reached(v, n->state_ms + STANDBY_PATIENCE_MS);
	/* While it is connected, each write waits for it. After a takeover, a copy would slow the start. */
	if (node_disk_fault(n->description) != NULL)
		return group_primary_report(v->g)->is_connected ||
		       group_view_has_reached(v, v->g->sync->state_ms + STANDBY_PATIENCE_MS);
	return n->spec->availability != PB__AVAILABILITY__PAUSE &&
	       node_task_fault(n->description) == NULL &&
	       members_check_node(v->tx, v->sched, v->g, &v->gathering, n, NULL) != 0 &&
	       group_view_has_reached(v, v->g->sync->paired_ms + RETRY_MS);
}

static void choose_standby(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;
	uint64_t node_id = group_operation(g)->uses_disk ? group_target_id(g) : 0;

	if (node_id == 0) {
		if (!should_replace_standby(v))
			return;
		/* A primary that has lost its tools could not connect to another standby. */
		if (sync_check_node(g, store_node(v->store, g->primary_id), NULL) == 0)
			node_id = members_choose_node(v->tx, v->sched, g, &v->gathering);
	}
	if (node_id == 0)
		retry_later(v);
	else if (node_id != g->sync->standby_id)
		sync_set_standby(v->tx, g, node_id);
}

/* ---- switching ---- */

int failover_check_takeover(const struct store_tx *tx, const Pb__VolumeGroup *g,
			    struct sw_error *err)
{
	const Pb__Node *n = store_tx_get(tx, PB__KIND__KIND_NODE, group_sync(g)->standby_id);
	sw_autofree char *left_out = left_out_of_group(tx, g);
	sw_auto(gathering) struct gathering x = {0};

	if (n == NULL)
		return sw_fail(err, SW_EPRECOND, "it has no standby");
	if (left_out != NULL)
		return sw_fail(err, SW_EPRECOND, "the tasks would start without %.300s", left_out);
	members_gather_group(tx, g, &x);
	for (size_t i = 0; i < x.n_copies; i++)
		if (x.copies[i]->group_id != g->id)
			return sw_fail(err, SW_EPRECOND, "%.200s has yet to join its group",
				       x.copies[i]->name);
	return members_check_node(tx, NULL, g, &x, n, err);
}

static bool primary_is_lost(struct group_view *v, const Pb__Node *n)
{
	int64_t apart_ms = v->g->sync->apart_ms;

	if (group_primary_report(v->g)->is_broken ||
	    row_disk_has_failed(v->store, v->g->primary_id))
		return true;
	if (n != NULL && n->state == PB__NODE_STATE__NODE_READY)
		return false;
	if (apart_ms != 0)
		return group_view_has_reached(v, apart_ms + NOTICE_MS);
	return n == NULL || group_view_has_reached(v, n->state_ms + AGENT_PATIENCE_MS);
}

static bool primary_is_leaving(struct group_view *v, const Pb__Node *n)
{
	const Pb__VolumeGroup *g = v->g;

	if (n == NULL || !row_primary_can_serve(v->store, g) ||
	    (n->spec->availability != PB__AVAILABILITY__DRAIN && !n->description->shutting_down))
		return false;
	retry_later(v);
	return (*group_operation(g)->error == 0 || v->now_ms >= g->state_ms + RETRY_MS) &&
	       (n->description->shutting_down || volumes_check_tasks_can_stop(v->tx, g, NULL) == 0);
}

/* Returns true if it has begun a takeover or a move. */
static bool switch_if_needed(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;
	const Pb__Node *primary = store_node(v->store, g->primary_id);
	Pb__VolumeReply unused = PB__VOLUME_REPLY__INIT;
	bool is_lost;

	/* Whoever has restored the primary from a snapshot may want the older data. */
	if (!sync_standby_has_everything(g) || group_primary_checks(g)->went_back)
		return false;
	is_lost = primary_is_lost(v, primary);
	if (!is_lost && !primary_is_leaving(v, primary))
		return false;
	if (failover_check_takeover(v->tx, g, NULL) != 0) {
		retry_later(v);
		return false;
	}
	volumes_begin_operation(v->tx, g,
				is_lost ? PB__GROUP_STATE__GROUP_PROMOTING
					: PB__GROUP_STATE__GROUP_COPYING,
				g->sync->standby_id, &unused);
	g->operation->uses_disk = true;
	g->operation->is_takeover = is_lost;
	return true;
}

static void forget_removed_nodes(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;

	for (size_t i = g->n_spares; i-- > 0;)
		if (store_node(v->store, g->spares[i]->node_id) == NULL)
			row_remove_at(g->spares, &g->n_spares, i);
	/* While in doubt, the primary must first say that it knows of no later standby. */
	if (group_sync(g)->standby_id != 0 && store_node(v->store, g->sync->standby_id) == NULL &&
	    g->sync->primary != NULL && !g->sync->primary->is_stranger)
		sync_disown_peer(v->tx, g);
}

void failover_reconcile(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;

	forget_removed_nodes(v);
	if (g->n_members == 0) {
		sync_give_up(g, /* has_whole_primary */ false);
		return;
	}
	if (group_sync(g)->state == PB__SYNC_STATE__SYNC_IN_DOUBT) {
		sync_resolve_doubt(v->tx, g);
		retry_later(v);
		return;
	}
	if (g->state == PB__GROUP_STATE__GROUP_STEADY) {
		if (switch_if_needed(v))
			return;
		follow_policy(v);
	}
	if (g->sync == NULL || !primary_is_serving(v))
		return;
	members_gather_group(v->tx, g, &v->gathering);
	choose_standby(v);
	gathering_fini(&v->gathering);
}
