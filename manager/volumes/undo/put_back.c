/*
 * Begins the undo of an entry whose earlier data is kept on the nodes. It finds each piece by its mark,
 * gives it a group, and has the groups adopt the kept data together (joint_restore.c).
 *
 * Nothing is begun if a piece is gone, is mounted or is on a node that is down, or if data that is used
 * together would end up on two nodes. Beside a restore, such a piece stays as it is instead. So does
 * a piece of a deletion that its node has purged, since the others will go the same way.
 */
#include "manager/volumes/undo/put_back.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/claims.h"
#include "manager/data/copies.h"
#include "manager/data/deletions.h"
#include "manager/data/left_behind.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/restore/joint_restore.h"
#include "proto/data/held_data.h"
#include "proto/volume_name.h"

#include <inttypes.h>

/* A node's inventory follows its report of kept data within this time. */
enum { INVENTORY_LAG_MS = 5000 };

struct returning {
	const Pb__ReplacedData *piece;
	Pb__DataPlace *place; /* as in the piece, or NULL */
	char *name;           /* that gets the data */
	char *shown;
	char *kept;       /* NULL if it returns to having no files */
	bool is_needless; /* nothing is done for it, as when it had no files, and does not exist now */
};

struct put_back {
	struct store_tx *tx;
	const struct store *store;
	const Pb__DataChange *entry;
	struct returning *items; /* one for each piece */
};

static struct returning *end_of_items(const struct put_back *p)
{
	return p->items + p->entry->n_pieces;
}

static void put_back_fini(struct put_back *p)
{
	for (struct returning *x = p->items; x < end_of_items(p); x++) {
		msg_cleanup(&x->place);
		free(x->name);
		free(x->shown);
		free(x->kept);
	}
	free(p->items);
}

static bool is_of_deletion(const struct put_back *p)
{
	return p->entry->kind == PB__DATA_CHANGE_KIND__CHANGE_DELETE;
}

/* ---- finding the kept data ---- */

static bool is_claimed_by_later_entry(const struct put_back *p, const Pb__ReplacedData *piece,
				      uint64_t epoch)
{
	const Pb__DataChange *e;

	for (uint64_t n = p->entry->number + 1;
	     (e = undo_log_find(p->store, p->entry->project, n)) != NULL; n++)
		for (size_t i = 0; i < e->n_pieces; i++)
			if (e->pieces[i]->lineage == piece->lineage &&
			    e->pieces[i]->node_id == piece->node_id && e->pieces[i]->epoch <= epoch)
				return true;
	return false;
}

/* A node that was down puts its data aside only when it is back, perhaps some epochs later. */
static bool has_mark_of(const struct put_back *p, const Pb__ReplacedData *piece,
			const Pb__HeldData *item)
{
	if (item->replacing_lineage != piece->lineage || item->replacing_epoch < piece->epoch)
		return false;
	if (item->replacing_epoch == piece->epoch)
		return true;
	return *piece->kept == 0 && !piece->was_empty &&
	       !is_claimed_by_later_entry(p, piece, item->replacing_epoch);
}

/* The node is not trusted, so its suffix must lead to the very item. The caller frees the result. */
static char *find_marked(const struct put_back *p, const Pb__ReplacedData *piece, const Pb__Node *n)
{
	const Pb__DataInventory *inventory = held_data_of(n);

	for (size_t i = 0; i < inventory->n_items; i++) {
		const Pb__HeldData *item = inventory->items[i];

		if (!has_mark_of(p, piece, item) || !held_data_has_files(item) ||
		    member_kept_suffix(item->own_suffix) != item->own_suffix)
			continue;
		sw_autofree char *kept = sw_asprintf("%s%.40s", piece->name, item->own_suffix);
		/* The record goes first when the data is deleted or put back. */
		bool is_gone =
			sw_streq(kept, piece->kept) && copies_find(p->tx, kept, n->id) == NULL;

		if (held_data_key(kept) == item->key && !is_gone)
			return take_ptr(&kept);
	}
	return NULL;
}

/* A node with very many names lists only some of them, and then the cluster's own record has to do. */
static char *find_unlisted(const struct put_back *p, const Pb__ReplacedData *piece,
			   const Pb__Node *n)
{
	const Pb__DataInventory *inventory = held_data_of(n);
	const Pb__VolumeCopy *record = copies_find(p->tx, piece->kept, n->id);

	if (inventory->is_complete || record == NULL ||
	    undo_log_find_maker(p->store, record) != p->entry)
		return NULL;
	for (size_t i = 0; i < inventory->n_items; i++)
		if (inventory->items[i]->key == held_data_key(piece->kept))
			return NULL; /* it has another mark */
	return sw_strdup(piece->kept);
}

static bool has_yet_to_put_aside(const struct put_back *p, const Pb__ReplacedData *piece)
{
	const Pb__VolumeGroup *g = copies_find_group(p->tx, piece->name);
	const Pb__GroupMember *m = g != NULL ? group_find_member(g, piece->name) : NULL;

	if (m == NULL || m->lineage != piece->lineage || *piece->kept != 0)
		return false;
	if (g->primary_id == piece->node_id)
		return m->epoch == piece->epoch && !m->is_established && *g->problem == 0;
	const Pb__GroupMirror *mirror = group_find_mirror(g, piece->node_id);

	return mirror != NULL && mirror->was_primary;
}

static const Pb__DataChange *find_undo_of(const struct put_back *p)
{
	const Pb__DataChange *e;

	for (uint64_t n = p->entry->number + 1;
	     (e = undo_log_find(p->store, p->entry->project, n)) != NULL; n++)
		if (e->undoes == p->entry->number)
			return e;
	return NULL;
}

static int fail_for_missing(const struct put_back *p, const struct returning *x,
			    struct sw_error *err)
{
	const char *node = row_node_name(p->store, x->piece->node_id);
	const Pb__DataChange *undo = find_undo_of(p);
	bool has_record = copies_find(p->tx, x->piece->kept, x->piece->node_id) != NULL;
	bool is_fresh = store_tx_now(p->tx) < p->entry->updated_ms + INVENTORY_LAG_MS;

	if (undo != NULL)
		return sw_fail(err, SW_EPRECOND, "d%" PRIu64 " has undone it already",
			       undo->number);
	if (is_fresh && (has_record || *x->piece->kept == 0))
		return sw_fail(err, SW_EUNAVAIL, "%s has not listed the earlier %.200s yet", node,
			       x->shown);
	if (is_of_deletion(p) && deletions_may_be_unlisted(p->store, x->piece))
		return sw_fail(err, SW_ETOOBIG,
			       "%s has more than %d names of data, and does not list the deleted "
			       "%.200s. Purge some others (swarmctl volume ls --deleted)",
			       node, HELD_DATA_MAX, x->shown);
	if (is_of_deletion(p))
		return sw_fail(
			err, SW_ENOTFOUND,
			"%s no longer has the deleted %.200s. It has been purged or put back", node,
			x->shown);
	return sw_fail(err, SW_EPRECOND,
		       "%s no longer has the earlier data of %.200s. It has been deleted, moved or "
		       "put back (swarmctl stack data %s)",
		       node, x->shown, p->entry->project);
}

static int expect_no_files(const struct put_back *p, struct returning *x, struct sw_error *err)
{
	if (find_undo_of(p) != NULL)
		return fail_for_missing(p, x, err);
	x->is_needless = !copies_any_is_written(p->tx, x->piece->name);
	return 0;
}

static int find_kept(const struct put_back *p, struct returning *x, struct sw_error *err)
{
	const Pb__ReplacedData *piece = x->piece;
	const Pb__Node *n = store_node(p->store, piece->node_id);

	if (n == NULL && piece->was_empty && *piece->kept == 0)
		return expect_no_files(p, x, err);
	if (n == NULL)
		return sw_fail(err, SW_EPRECOND,
			       "the earlier data of %.200s was kept on a node that is no longer in "
			       "the cluster, and no backup holds kept data",
			       x->shown);
	if (!row_node_is_ready(p->store, n->id) || held_data_of(n)->is_outdated)
		return sw_fail(err, SW_EPRECOND,
			       "the earlier data of %.200s is on %s, which is down", x->shown,
			       row_node_name(p->store, n->id));
	if ((x->kept = find_marked(p, piece, n) ?: find_unlisted(p, piece, n)) != NULL)
		return 0;
	if (has_yet_to_put_aside(p, piece))
		return sw_fail(err, SW_EUNAVAIL, "%s has not put the earlier %.200s aside yet",
			       row_node_name(p->store, n->id), x->shown);
	if (!piece->was_empty || *piece->kept != 0)
		return fail_for_missing(p, x, err);
	return expect_no_files(p, x, err);
}

/* ---- checks ---- */

/* The earlier release mounts a carry's original again. Without a backup, nothing else has its files. */
static int check_source_is_there(const struct put_back *p, const struct returning *x,
				 struct sw_error *err)
{
	const char *source = x->piece->source;
	sw_autofree char *shown = member_display_name(source);

	if (*source == 0 || p->entry->new_generation_id == 0 || p->entry->n_backups > 0)
		return 0;
	const Pb__VolumeCopy *c = copies_next(p->tx, source, &(struct copy_iter){0});

	if (c == NULL)
		return sw_fail(
			err, SW_EPRECOND,
			"%.200s, from which %.200s was copied, has been deleted or forgotten",
			shown, x->shown);
	if (!row_node_is_ready(p->store, c->node_id))
		return sw_fail(err, SW_EPRECOND, "%.200s is on %s, which is down", shown,
			       row_node_name(p->store, c->node_id));
	return 0;
}

static int check_piece(const struct put_back *p, struct returning *x, struct sw_error *err)
{
	if (find_kept(p, x, err) != 0 || check_source_is_there(p, x, err) != 0)
		return err->code;
	return x->kept != NULL ? volumes_check_kept_is_free(p->tx, x->kept, x->piece->node_id, err)
			       : 0;
}

/* ---- the groups ---- */

static const struct returning *find_item(const struct put_back *p, const char *name)
{
	for (const struct returning *x = p->items; x < end_of_items(p); x++)
		if (!x->is_needless && sw_streq(x->name, name))
			return x;
	return NULL;
}

/* Kept data can't leave its node in an undo. Data that had no files can begin anywhere. */
static int choose_node(const struct put_back *p, const Pb__VolumeGroup *g, uint64_t *ret_id,
		       struct sw_error *err)
{
	sw_autofree char *name = group_display_name(g);
	bool has_other_member = false;
	uint64_t node_id = 0;

	for (size_t i = 0; i < g->n_members; i++) {
		const struct returning *x = find_item(p, g->members[i]->name);

		has_other_member |= x == NULL;
		if (x == NULL || x->kept == NULL)
			continue;
		if (node_id != 0 && node_id != x->piece->node_id)
			return sw_fail(err, SW_EPRECOND,
				       "%.200s are used together now, but their earlier data is on "
				       "both %s and %s",
				       name, row_node_name(p->store, node_id),
				       row_node_name(p->store, x->piece->node_id));
		node_id = x->piece->node_id;
	}
	*ret_id = node_id ?: g->primary_id;
	if (!row_node_is_ready(p->store, *ret_id))
		return sw_fail(err, SW_EPRECOND, "%.200s is on %s, which is down", name,
			       row_node_name(p->store, *ret_id));
	if (*ret_id == g->primary_id || !has_other_member)
		return 0;
	sw_autofree char *move = tie_command("move", g->members[0]->name);

	return sw_fail(err, SW_EPRECOND,
		       "the earlier data is on %s, but the data that is used with it is on %s. "
		       "First run: %s %s",
		       row_node_name(p->store, *ret_id), row_node_name(p->store, g->primary_id),
		       move, row_node_name(p->store, *ret_id));
}

static Pb__BackupItem describe_place(const Pb__DataPlace *place)
{
	Pb__BackupItem item = PB__BACKUP_ITEM__INIT;

	item.service = place->service;
	item.slot = place->slot;
	item.path = place->target;
	return item;
}

/* A deletion has ended the records that say whose the data is, and the next deploy goes by those. */
static void return_to_place(const struct put_back *p, const Pb__VolumeGroup *g, Pb__GroupMember *m,
			    const Pb__DataPlace *place)
{
	const Pb__VolumeCopy *record = copies_find(p->tx, m->name, g->primary_id);
	const Pb__BackupItem item = describe_place(place);

	if (record == NULL || m->origin != PB__ORIGIN__ORIGIN_NONE ||
	    store_tx_find_by_name(p->tx, PB__KIND__KIND_SERVICE, place->service) != NULL)
		return;
	if (volume_name_is_anonymous(m->name))
		m->awaited_by = msg_clone(&item.base);
	else
		left_behind_restore_place(p->tx, record, place);
}

/* Without its record, the volume would belong to no project, and the project's key could not mount it. */
static void declare_again(const struct put_back *p, const Pb__ReplacedData *piece)
{
	if (piece->volume.len == 0 ||
	    store_tx_find_by_name(p->tx, PB__KIND__KIND_VOLUME, piece->name) != NULL)
		return;
	sw_automsg Pb__Volume *v = msg_new(&pb__volume__descriptor);

	v->id = row_new_token(p->tx, held_data_key(piece->name));
	v->spec = msg_unpack(&pb__volume_spec__descriptor, piece->volume.data, piece->volume.len);
	if (v->spec != NULL)
		store_tx_create(p->tx, PB__KIND__KIND_VOLUME, take_ptr(&v));
}

static void aim_member(const struct put_back *p, Pb__VolumeGroup *g, Pb__GroupMember *m,
		       const struct returning *x, Pb__StackUndoReply *reply)
{
	Pb__GroupOperation *op = g->operation;
	Pb__UndoneData *row = msg_new(&pb__undone_data__descriptor);

	row_aim_member(p->tx, g, m, x->kept, x->piece->series);
	if (!sw_streq(x->name, x->piece->name))
		msg_set_str(&m->restored_from, x->kept);
	declare_again(p, x->piece);
	if (x->place != NULL)
		return_to_place(p, g, m, x->place);
	claims_set_forgotten(p->tx, op->target_id, m->name, false);
	msg_set_str(&row->name, m->name);
	row->action =
		x->kept != NULL ? PB__UNDO_ACTION__UNDO_PUTS_BACK : PB__UNDO_ACTION__UNDO_EMPTIES;
	row->node_id = m->origin != PB__ORIGIN__ORIGIN_NONE ? g->primary_id : 0;
	msg_set_str(&row->from, x->kept ?: "");
	row->from_node_id = op->target_id;
	msg_add(&reply->data, &reply->n_data, row);
}

static int check_member_is_whole(const struct put_back *p, const Pb__VolumeGroup *g,
				 const struct returning *x, struct sw_error *err)
{
	const Pb__GroupMember *m = group_find_member(g, x->name);

	if (x->is_needless || m == NULL || sw_streq(m->name, x->name))
		return 0;
	sw_autofree char *outer = member_display_name(m->name);

	return sw_fail(err, SW_EPRECOND,
		       "%.200s is now a folder inside %.200s (swarmctl stack data %s)", x->shown,
		       outer, p->entry->project);
}

static int begin_group(const struct put_back *p, Pb__VolumeGroup *g, Pb__StackUndoReply *reply,
		       struct sw_error *err)
{
	Pb__VolumeReply begun = PB__VOLUME_REPLY__INIT;
	uint64_t target_id = 0;

	for (const struct returning *x = p->items; x < end_of_items(p); x++)
		if (check_member_is_whole(p, g, x, err) != 0)
			return err->code;
	if (volumes_check_is_steady(p->store, g, err) != 0 ||
	    volumes_check_tasks_can_stop(p->tx, g, err) != 0 ||
	    choose_node(p, g, &target_id, err) != 0)
		return err->code;
	volumes_begin_operation(p->tx, g, PB__GROUP_STATE__GROUP_PROMOTING, target_id, &begun);
	g->operation->is_adoption = true;
	msg_set_str(&g->operation->project, p->entry->project);
	for (size_t i = 0; i < g->n_members; i++) {
		const struct returning *x = find_item(p, g->members[i]->name);

		if (x != NULL)
			aim_member(p, g, g->members[i], x, reply);
	}
	SW_ASSERT(g->operation->n_kept + g->operation->n_emptied > 0);
	return 0;
}

/* ---- the whole ---- */

/* A service that has been created anew since a deletion has another anonymous volume in that place. */
static char *choose_name(const struct store_tx *tx, const struct returning *x)
{
	if (x->place == NULL || !volume_name_is_anonymous(x->piece->name))
		return sw_strdup(x->piece->name);
	const Pb__BackupItem item = describe_place(x->place);
	sw_autofree char *present = project_find_data_at(tx, &item);

	return sw_strdup(present != NULL && volume_name_is_anonymous(present) ? present
									      : x->piece->name);
}

static struct put_back make_put_back(struct store_tx *tx, const Pb__DataChange *entry)
{
	struct put_back p = {tx, store_tx_get_store(tx), entry,
			     sw_new_n(struct returning, entry->n_pieces + 1)};

	for (size_t i = 0; i < entry->n_pieces; i++) {
		struct returning *x = &p.items[i];

		x->piece = entry->pieces[i];
		if (x->piece->place.len > 0)
			x->place = msg_unpack(&pb__data_place__descriptor, x->piece->place.data,
					      x->piece->place.len);
		x->name = choose_name(tx, x);
		x->shown = member_display_name(x->piece->name);
	}
	return p;
}

/* The set may have groups already, whose operations have begun. */
static int begin_groups(const struct put_back *p, struct row_set *groups, Pb__StackUndoReply *reply,
			struct sw_error *err)
{
	sw_autofree struct arrival *arrivals = sw_new_n(struct arrival, p->entry->n_pieces + 1);
	size_t n_begun = groups->n, n = 0;

	for (const struct returning *x = p->items; x < end_of_items(p); x++)
		if (!x->is_needless)
			arrivals[n++] = (struct arrival){x->name, x->piece->node_id};
	if (joint_restore_load_groups(p->tx, arrivals, n, groups, err) != 0)
		return err->code;
	if (groups->n == 0)
		return sw_fail(err, SW_EPRECOND, "it has replaced nothing, and its data is gone");
	for (size_t i = n_begun; i < groups->n; i++)
		if (begin_group(p, groups->items[i], reply, err) != 0)
			return err->code;
	joint_restore_join(groups);
	return 0;
}

int put_back_begin(struct store_tx *tx, const Pb__DataChange *entry, struct row_set *groups,
		   Pb__StackUndoReply *reply, struct sw_error *err)
{
	sw_auto(put_back) struct put_back p = make_put_back(tx, entry);
	size_t n_purged = 0;

	for (struct returning *x = p.items; x < end_of_items(&p); x++) {
		if (check_piece(&p, x, err) == 0)
			continue;
		if (!is_of_deletion(&p) || err->code != SW_ENOTFOUND ||
		    ++n_purged == entry->n_pieces)
			return err->code;
		x->is_needless = true;
		msg_add_str(&reply->doubts, &reply->n_doubts, err->msg);
	}
	return begin_groups(&p, groups, reply, err);
}

/* ---- beside a restore ---- */

static bool is_restored(const struct put_back *p, const struct returning *x)
{
	const Pb__VolumeGroup *g = copies_find_group(p->tx, x->piece->name);

	return g != NULL && group_is_restoring(g) &&
	       !group_find_member(g, x->piece->name)->is_spared;
}

/* A group goes through one kind of operation at a time. */
static int check_beside_restore(const struct put_back *p, struct returning *x, struct sw_error *err)
{
	const Pb__VolumeGroup *g = copies_find_group(p->tx, x->piece->name);

	if (g != NULL && group_is_restoring(g))
		return sw_fail(err, SW_EPRECOND, "it is used together with data that is restored");
	return check_piece(p, x, err);
}

int put_back_add_unsaved(struct store_tx *tx, const Pb__DataChange *entry, struct row_set *groups,
			 Pb__StackUndoReply *reply, struct sw_error *err)
{
	sw_auto(put_back) struct put_back p = make_put_back(tx, entry);

	for (struct returning *x = p.items; x < end_of_items(&p); x++) {
		x->is_needless = is_restored(&p, x);
		if (x->is_needless || check_beside_restore(&p, x, err) == 0)
			continue;
		if (err->code == SW_EUNAVAIL)
			return err->code;
		x->is_needless = true;
		if (!x->piece->was_empty)
			msg_add(&reply->doubts, &reply->n_doubts,
				sw_asprintf("%s stays as it is: %s", x->shown, err->msg));
	}
	return begin_groups(&p, groups, reply, err);
}
