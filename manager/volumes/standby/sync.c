#include "manager/volumes/standby/sync.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/volumes/members.h"
#include "proto/data/held_data.h"
#include "proto/standby/sync_state.h"
#include "proto/standby/sync_support.h"

enum { TEXT_MAX_BYTES = 400 };

/* ---- turns ---- */

static void set_state(struct store_tx *tx, Pb__VolumeGroup *g, Pb__SyncState state)
{
	const struct store *store = store_tx_get_store(tx);
	Pb__SyncDisk *s = g->sync;

	if (s->state == state)
		return;
	if (s->state == PB__SYNC_STATE__SYNC_BOTH) {
		s->both_until_ms = store_tx_now(tx);
		row_add_event(tx, g, "one_disk", "%s is not ready for a failover",
			      row_node_name(store, s->standby_id));
	} else if (state == PB__SYNC_STATE__SYNC_BOTH) {
		row_add_event(tx, g, "two_disks", "on %s and %s",
			      row_node_name(store, g->primary_id),
			      row_node_name(store, s->standby_id));
	}
	s->state = state;
	s->state_ms = store_tx_now(tx);
}

/* Voids all that the nodes have said so far, including what is still on its way. */
static void begin_turn(struct store_tx *tx, Pb__VolumeGroup *g, Pb__SyncState state)
{
	Pb__SyncDisk *s = g->sync;

	set_state(tx, g, state);
	s->turn = row_new_token(tx, s->turn);
	s->apart_ms = 0;
	msg_free((ProtobufCMessage *)take_ptr(&s->primary));
	msg_free((ProtobufCMessage *)take_ptr(&s->standby));
}

void sync_recheck(struct store_tx *tx, Pb__VolumeGroup *g)
{
	if (g->sync != NULL && g->sync->state != PB__SYNC_STATE__SYNC_IN_DOUBT)
		begin_turn(tx, g, PB__SYNC_STATE__SYNC_ALONE);
}

void sync_distrust(struct store_tx *tx, Pb__VolumeGroup *g)
{
	if (g->sync != NULL)
		begin_turn(tx, g, PB__SYNC_STATE__SYNC_IN_DOUBT);
}

/* ---- roles ---- */

static void add_spare(Pb__VolumeGroup *g, uint64_t node_id)
{
	Pb__SpareDisk *spare;

	if (node_id == 0)
		return;
	spare = msg_new(&pb__spare_disk__descriptor);
	spare->node_id = node_id;
	spare->disk_id = g->sync->id;
	spare->pair = g->sync->pair;
	msg_add(&g->spares, &g->n_spares, spare);
}

static void drop_spares(Pb__VolumeGroup *g)
{
	for (size_t i = 0; i < g->n_spares; i++)
		g->spares[i]->is_dropped = true;
}

/* A node that has no part in the row keeps what its half holds. */
static void disown_spares(Pb__VolumeGroup *g)
{
	for (size_t i = g->n_spares; i-- > 0;)
		if (!g->spares[i]->is_dropped)
			row_remove_at(g->spares, &g->n_spares, i);
}

static void begin_pair(struct store_tx *tx, Pb__VolumeGroup *g, uint64_t standby_id)
{
	Pb__SyncDisk *s = g->sync;

	begin_turn(tx, g, PB__SYNC_STATE__SYNC_ALONE);
	s->standby_id = standby_id;
	s->pair = s->turn;
	s->paired_ms = store_tx_now(tx);
	s->both_until_ms = 0;
	s->generation++;
	if (s->audit != NULL)
		s->audit->standby_tally = 0;
}

bool sync_standby_has_everything(const Pb__VolumeGroup *g)
{
	return group_sync(g)->state == PB__SYNC_STATE__SYNC_BOTH && g->newer == NULL &&
	       group_standby_report(g)->content == PB__SYNC_CONTENT__CONTENT_CURRENT;
}

/*
 * While the two are connected, the standby's disk may fail, and the primary then goes on without
 * asking. A standby that asks has disconnected, and can't connect again in this turn.
 */
bool sync_standby_is_sealed(const Pb__VolumeGroup *g)
{
	return sync_standby_has_everything(g) && group_standby_report(g)->ask != 0;
}

/* Both still have everything, until the new primary asks to write. */
void sync_swap_roles(struct store_tx *tx, Pb__VolumeGroup *g)
{
	SW_ASSERT(sync_standby_is_sealed(g));
	begin_turn(tx, g, PB__SYNC_STATE__SYNC_BOTH);
	g->sync->standby_id = g->primary_id;
	g->sync->generation++;
	if (g->sync->audit != NULL) {
		uint64_t tally = g->sync->audit->primary_tally;

		g->sync->audit->primary_tally = g->sync->audit->standby_tally;
		g->sync->audit->standby_tally = tally;
	}
}

void sync_set_standby(struct store_tx *tx, Pb__VolumeGroup *g, uint64_t node_id)
{
	SW_ASSERT(g->sync->state != PB__SYNC_STATE__SYNC_IN_DOUBT && node_id != g->primary_id);
	add_spare(g, g->sync->standby_id);
	begin_pair(tx, g, node_id);
	/* DRBD tracks the differences to one peer only, so an earlier half is of no use. */
	for (size_t i = 0; i < g->n_spares; i++)
		if (g->spares[i]->node_id == node_id && g->spares[i]->disk_id == g->sync->id)
			g->spares[i]->is_dropped = true;
}

void sync_disown_peer(struct store_tx *tx, Pb__VolumeGroup *g)
{
	if (g->sync->audit != NULL && group_target_id(g) == g->sync->standby_id &&
	    g->state == PB__GROUP_STATE__GROUP_PROMOTING) /* the operator has chosen that half */
		g->sync->audit->primary_tally = 0;
	begin_pair(tx, g, 0);
}

void sync_give_up(Pb__VolumeGroup *g, bool has_whole_primary)
{
	if (!has_whole_primary || group_sync(g)->state == PB__SYNC_STATE__SYNC_IN_DOUBT)
		disown_spares(g);
	else
		add_spare(g, group_sync(g)->standby_id);
	msg_free((ProtobufCMessage *)take_ptr(&g->sync));
	/* A later disk starts empty, and must not pass for the origin of this epoch. */
	for (size_t i = 0; i < g->n_members; i++)
		g->members[i]->is_established |= g->members[i]->origin == PB__ORIGIN__ORIGIN_DISK;
}

void sync_drop_former_disks(Pb__VolumeGroup *g)
{
	for (size_t i = 0; g->n_members > 0 && i < g->n_spares; i++)
		g->spares[i]->is_dropped |= g->spares[i]->disk_id != group_sync(g)->id;
}

void sync_discard_if_empty(Pb__VolumeGroup *g)
{
	for (size_t i = 0; i < g->n_members; i++)
		if (!group_has_discarded(g, g->members[i]->name))
			return;
	if (g->sync != NULL) {
		add_spare(g, g->primary_id);
		sync_give_up(g, /* has_whole_primary */ true);
	}
	drop_spares(g);
}

/* ---- doubt ---- */

static bool knows_all_inventories(const struct store *store)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store, PB__KIND__KIND_NODE, &it)) != NULL;)
		if (held_data_of((const Pb__Node *)o)->is_outdated)
			return false;
	return true;
}

/*
 * A node saves each change of roles before it acts on it. So if both know of no later one, the
 * primary is still the primary. Otherwise any node may have the newest data, as its inventory shows.
 */
void sync_resolve_doubt(struct store_tx *tx, Pb__VolumeGroup *g)
{
	const Pb__SyncDisk *s = g->sync;

	if (group_primary_report(g)->is_stranger || group_standby_report(g)->is_stranger) {
		if (knows_all_inventories(store_tx_get_store(tx)))
			sync_give_up(g, /* has_whole_primary */ false);
	} else if (s->primary != NULL && (s->standby != NULL || s->standby_id == 0)) {
		begin_turn(tx, g, PB__SYNC_STATE__SYNC_ALONE);
	}
}

/* ---- reports ---- */

static void forget_deleted_spares(Pb__VolumeGroup *g, uint64_t node_id, const Pb__SyncReport *r)
{
	for (size_t k = 0; k < r->n_deleted_pairs; k++)
		for (size_t i = g->n_spares; i-- > 0;)
			if (g->spares[i]->is_dropped && g->spares[i]->node_id == node_id &&
			    g->spares[i]->pair == r->deleted_pairs[k])
				row_remove_at(g->spares, &g->n_spares, i);
}

static void store_report(const Pb__SyncDisk *s, Pb__SyncReport **field, const Pb__SyncReport *r)
{
	sw_autofree char *error = sw_shorten(r->error, TEXT_MAX_BYTES);
	sw_autofree char *image_error = sw_shorten(r->image_error, TEXT_MAX_BYTES);
	Pb__SyncReport bounded = *r;

	bounded.error = error;
	bounded.image_error = image_error;
	bounded.n_deleted_pairs = 0;
	if (s->audit == NULL)
		bounded.checks = NULL;
	msg_free((ProtobufCMessage *)*field);
	*field = msg_clone(&bounded.base);
}

/* Call this before the report is stored. */
static void record_checks(struct store_tx *tx, Pb__VolumeGroup *g, uint64_t node_id,
			  const Pb__SyncChecks *c)
{
	const struct store *store = store_tx_get_store(tx);
	Pb__SyncDisk *s = g->sync;

	if (s->audit == NULL)
		s->audit = msg_new(&pb__sync_audit__descriptor);
	if (c == NULL || (node_id != g->primary_id && node_id != s->standby_id))
		return;
	if (node_id == g->primary_id && c->tally > s->audit->primary_tally)
		s->audit->primary_tally = c->tally;
	/* A tally begins with its generation. That of another generation may be another node's. */
	if (node_id == s->standby_id && c->forgotten_tally >> 32 == s->generation &&
	    c->forgotten_tally > s->audit->primary_tally)
		s->audit->primary_tally = c->forgotten_tally;
	/* Its tasks have then started before the standby was heard. */
	if (node_id == g->primary_id && c->went_back && !group_primary_checks(g)->went_back &&
	    group_primary_report(g)->is_serving)
		members_stop_tasks_on(tx, g, node_id);
	if (c->went_back &&
	    !(node_id == g->primary_id ? group_primary_checks(g) : group_standby_checks(g))
		     ->went_back)
		row_add_event(tx, g, "went_back", "the disk of %s has gone back in time",
			      row_node_name(store, node_id));
	/* One event is enough until the data has been on two disks again. */
	if (node_id == s->standby_id && c->differs &&
	    (s->audit->differed_id != node_id || s->audit->differed_ms < s->state_ms)) {
		s->audit->differed_ms = store_tx_now(tx);
		s->audit->differed_id = node_id;
		row_add_event(tx, g, "differs", "the copies on %s and %s differ",
			      row_node_name(store, g->primary_id), row_node_name(store, node_id));
	}
}

/* A primary that still asks could use its grant later. A disk that grows may need a resync. */
static bool are_in_sync(const Pb__SyncReport *primary, const Pb__SyncReport *standby)
{
	return primary->ask == 0 && primary->is_serving && primary->is_in_sync &&
	       primary->holds_members && standby->is_in_sync &&
	       (primary->device_size >= primary->file_size ||
		primary->device_size >= standby->file_size);
}

static void decide(struct store_tx *tx, Pb__VolumeGroup *g)
{
	const Pb__SyncReport *primary = group_primary_report(g), *standby = group_standby_report(g);
	Pb__SyncDisk *s = g->sync;

	/* The standby has hung up in order to take over. A grant would leave the data on the bad disk. */
	if (primary->ask != 0 && g->state == PB__GROUP_STATE__GROUP_PROMOTING &&
	    g->operation->is_takeover && row_disk_has_failed(store_tx_get_store(tx), g->primary_id))
		return;
	if (primary->ask != 0 && primary->ask != s->primary_grant) {
		s->primary_grant = primary->ask;
		s->is_made = true;
		begin_turn(tx, g, PB__SYNC_STATE__SYNC_ALONE);
	} else if (primary->is_serving && !primary->is_in_sync && standby->ask != 0 &&
		   standby->ask != s->standby_grant) {
		/* A primary that claims to be in sync has yet to notice the break, or is lost. */
		s->standby_grant = standby->ask;
		begin_turn(tx, g, PB__SYNC_STATE__SYNC_ALONE);
	} else if (s->state == PB__SYNC_STATE__SYNC_BOTH) {
		/* DRBD does not hold writes when the standby's disk fails, or differs. */
		if ((primary->is_serving && !primary->is_in_sync) ||
		    group_standby_checks(g)->differs)
			begin_turn(tx, g, PB__SYNC_STATE__SYNC_ALONE);
	} else if (are_in_sync(primary, standby)) {
		set_state(tx, g, PB__SYNC_STATE__SYNC_BOTH);
		drop_spares(g);
		while (s->n_lacks > 0)
			free(s->lacks[--s->n_lacks]);
		for (size_t i = 0; i < g->n_members; i++)
			g->members[i]->is_new = false;
	}
}

void sync_apply_report(struct store_tx *tx, Pb__VolumeGroup *g, uint64_t node_id,
		       const Pb__SyncReport *r)
{
	Pb__SyncDisk *s = g->sync;

	forget_deleted_spares(g, node_id, r);
	if (s == NULL || r->disk_id != s->id || r->turn != s->turn)
		return;
	record_checks(tx, g, node_id, r->checks);
	if (node_id == g->primary_id) {
		store_report(s, &s->primary, r);
	} else if (node_id == s->standby_id) {
		store_report(s, &s->standby, r);
		s->apart_ms = r->is_connected ? 0 : s->apart_ms ?: store_tx_now(tx);
	}
	if (s->state != PB__SYNC_STATE__SYNC_IN_DOUBT && g->newer == NULL)
		decide(tx, g);
}

/* ---- nodes ---- */

static bool has_half(const Pb__VolumeGroup *g, uint64_t node_id)
{
	for (size_t i = 0; i < g->n_spares; i++)
		if (g->spares[i]->node_id == node_id)
			return true;
	return node_id == g->primary_id || node_id == group_sync(g)->standby_id;
}

int sync_check_node(const Pb__VolumeGroup *g, const Pb__Node *n, struct sw_error *err)
{
	const Pb__SyncReport *r = group_standby_report(g);
	uint64_t size = g->sync != NULL ? g->sync->size : group_policy(g)->sync_size;

	if (n->id == group_sync(g)->standby_id && r->content == PB__SYNC_CONTENT__CONTENT_NONE &&
	    *r->error != 0)
		return sw_fail(err, SW_EPRECOND, "%s: %s", n->description->hostname, r->error);
	return sync_support_check(n->description, has_half(g, n->id) ? 0 : size, err);
}
