/*
 * The request behind `down -v`, `volume rm` and `volume prune`. It ends the records of each name as VolumeRemove
 * does, and gives each project one entry for its written data. The client then has the nodes remove the data, which
 * they keep under the entry's mark (docs/protocols/deleting.md).
 *
 * A name is refused, and the others go on, if it is in use, or if its files could not be kept.
 */
#include "manager/control/internal.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/left_behind.h"
#include "manager/scope/owner.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/requests.h"
#include "proto/data/deletion.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"
#include "proto/standby/sync_state.h"

struct deleting {
	struct control *control;
	struct store_tx *tx;
	const Pb__VolumeDeleteRequest *request;
	uint64_t mark;
};

/* ---- checks ---- */

int ctl_check_can_be_kept(const struct store_tx *tx, const char *name, struct sw_error *err)
{
	const Pb__VolumeGroup *g = copies_find_group(tx, name);
	sw_autofree char *shown = member_display_name(name), *remove = tie_command("rm", name);

	/* Its nodes delete whatever is removed from the disk. */
	if (g != NULL && group_is_synchronous(g))
		return sw_fail(err, SW_EPRECOND,
			       "volume %s is on a synchronous disk, where its files can't be kept. "
			       "To delete them for good, a full operator can run: %s --purge",
			       shown, remove);
	return 0;
}

static int check_is_not_missed(const struct store_tx *tx, const char *name, struct sw_error *err)
{
	struct copy_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = copies_next(tx, name, &it)) != NULL;)
		if (left_behind_is_hidden(tx, c))
			return sw_fail(err, SW_EPRECOND, "%s has left volume %s behind",
				       c->hidden_from->service, name);
	return 0;
}

/* Any other answer would tell of another project's data. The whole call fails, so that the audit trail has a refusal. */
static int check_rights(const struct rights *rights, const Pb__VolumeDeleteRequest *r,
			struct sw_error *err)
{
	for (size_t i = 0; i < r->n_names; i++)
		if (!rights_cover_data(rights, r->names[i]))
			return sw_fail(err, SW_ENOTFOUND,
				       "no such volume in the context's project: %.100s",
				       r->names[i]);
	return r->purges ? ctl_check_may_purge(rights, err) : 0;
}

static int check_name(const struct deleting *d, const char *name, struct sw_error *err)
{
	if (d->request->is_prune && check_is_not_missed(d->tx, name, err) != 0)
		return err->code;
	return d->request->purges ? 0 : ctl_check_can_be_kept(d->tx, name, err);
}

/* ---- the entry ---- */

static const Pb__DataPlace *find_last_place(const Pb__VolumeCopy *c)
{
	return c != NULL && c->hidden_from == NULL && c->n_former_places > 0 ? c->former_places[0]
									     : NULL;
}

/* `before` still has the data's records. */
static void add_piece(const struct deleting *d, const struct store_tx *before,
		      const Pb__DataSet *copy)
{
	const Pb__VolumeGroup *g = copies_find_group(before, copy->name);
	const Pb__GroupMember *m = g != NULL ? group_find_member(g, copy->name) : NULL;
	const Pb__DataPlace *place =
		find_last_place(copies_find(before, copy->name, copy->node_id));
	const Pb__Volume *declared =
		store_tx_find_by_name(before, PB__KIND__KIND_VOLUME, copy->name);
	const char *stack;
	sw_automsg Pb__BackupItem *item = project_describe_data(before, copy->name, &stack);
	sw_autofree char *owner = owner_of_data(before, copy->name);
	const struct undo_log_change change = {owner ?: stack, PB__DATA_CHANGE_KIND__CHANGE_DELETE,
					       .actor = ""};
	Pb__ReplacedData piece = PB__REPLACED_DATA__INIT;

	if (*change.project == 0)
		return;
	piece.name = copy->name;
	piece.node_id = copy->node_id;
	piece.series = m != NULL ? member_series(m) : 0;
	if (project_has_written(before, change.project, item))
		piece.image_line = item->image;
	piece.lineage = d->mark;
	piece.epoch = DELETION_EPOCH;
	if (place != NULL)
		piece.place.len = msg_pack(&place->base, &piece.place.data);
	if (declared != NULL)
		piece.volume.len = msg_pack(&declared->spec->base, &piece.volume.data);
	undo_log_add(d->tx, &change, &piece);
	free(piece.place.data);
	free(piece.volume.data);
}

/* An undo can give a name only one copy back. Any other can be put back by hand. */
static const Pb__DataSet *choose_copy(const struct deleting *d, const struct store_tx *before,
				      const char *name)
{
	const Pb__DataSet *chosen = NULL;
	int64_t latest_ms = -1;

	for (size_t i = 0; i < d->request->n_written; i++) {
		const Pb__DataSet *set = d->request->written[i];

		if (!sw_streq(set->name, name))
			continue;
		const Pb__VolumeCopy *c = copies_find(before, name, set->node_id);
		int64_t used_ms = c == NULL ? 0 : c->group_id != 0 ? INT64_MAX : c->last_used_ms;

		if (used_ms > latest_ms) {
			chosen = set;
			latest_ms = used_ms;
		}
	}
	return chosen;
}

/* ---- the request ---- */

/* Kept data keeps its record while it lasts, and an undo of the entry that has made it still works. */
static bool keeps_record(const struct deleting *d, const char *name)
{
	return member_kept_suffix(name) != NULL && !d->request->purges &&
	       copies_next(d->tx, name, &(struct copy_iter){0}) != NULL &&
	       copies_find_group(d->tx, name) == NULL &&
	       store_tx_find_by_name(d->tx, PB__KIND__KIND_VOLUME, name) == NULL;
}

static int delete_name(const struct deleting *d, const struct store_tx *before, char *name,
		       struct sw_error *err)
{
	Pb__Ref ref = PB__REF__INIT;
	Pb__IdReply unread = PB__ID_REPLY__INIT;

	ref.ref = name;
	if (check_name(d, name, err) != 0)
		return err->code;
	if (keeps_record(d, name))
		return ctl_check_volume_unused(d->control, name, err)
			       ?: volumes_discard(d->tx, name, err);
	int rc = ctl_tx_for_volume_remove(d->control, d->tx, &ref.base, &unread.base, err);
	const Pb__DataSet *copy = choose_copy(d, before, name);

	if (rc == 0 && copy != NULL && !d->request->purges && member_kept_suffix(name) == NULL)
		add_piece(d, before, copy);
	return rc;
}

static void add_refusal(Pb__VolumeDeleteReply *reply, const char *name, const struct sw_error *why)
{
	Pb__VolumeRefusal *refusal = msg_new(&pb__volume_refusal__descriptor);

	msg_set_str(&refusal->name, name);
	msg_set_str(&refusal->error, why->msg);
	refusal->is_unknown = why->code == SW_ENOTFOUND;
	msg_add(&reply->refusals, &reply->n_refusals, refusal);
}

int ctl_tx_for_volume_delete(struct control *c, struct store_tx *tx, const ProtobufCMessage *m,
			     ProtobufCMessage *reply, struct sw_error *err)
{
	const struct deleting d = {c, tx, (const Pb__VolumeDeleteRequest *)m, ctl_new_id(c)};
	Pb__VolumeDeleteReply *r = (Pb__VolumeDeleteReply *)reply;
	struct sw_strmap seen = {0};
	struct store_iter it = {0};

	if (d.request->n_names > DELETED_NAMES_MAX || d.request->n_written > 64 * DELETED_NAMES_MAX)
		return sw_fail(err, SW_ETOOBIG, "one call can delete at most %d volumes",
			       DELETED_NAMES_MAX);
	if (c->writer != NULL && check_rights(c->writer, d.request, err) != 0)
		return err->code;
	struct store_tx *before = store_tx_new(c->env.store, store_tx_now(tx));

	r->mark = d.mark;
	for (size_t i = 0; i < d.request->n_names; i++) {
		char *name = d.request->names[i];
		struct sw_error why;

		/* The store still has the records that the first mention has removed. */
		if (sw_strmap_set(&seen, name, name) == NULL &&
		    delete_name(&d, before, name, &why) != 0)
			add_refusal(r, name, &why);
	}
	sw_strmap_fini(&seen, NULL);
	store_tx_free(before);
	for (struct store_change e; store_tx_next_change(tx, PB__KIND__KIND_DATA_CHANGE, &it, &e);)
		if (e.old == NULL)
			msg_add(&r->entries, &r->n_entries, msg_clone(&e.new->base));
	return 0;
}
