#include "manager/volumes/undo/undo_view.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/deletions.h"
#include "manager/data/undo_log.h"
#include "manager/volumes/row.h"
#include "manager/volumes/undo/undo_release.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"

#include <inttypes.h>

enum { NAMES_SHOWN_MAX = 3, SUMMARY_MAX_BYTES = 1 << 16 };

/* ---- whether it can be undone, as far as the records show; the undo itself checks more ---- */

static bool has_kept(const Pb__DataChange *e, const Pb__ReplacedData *piece)
{
	for (size_t i = 0; i < e->n_pieces; i++)
		if (e->pieces[i]->node_id == piece->node_id &&
		    sw_streq(e->pieces[i]->kept, piece->kept))
			return true;
	return false;
}

/* The name of kept data can recur, once the data has been put back or deleted. */
static bool is_kept_name_reused(const struct store *s, const Pb__DataChange *e,
				const Pb__ReplacedData *piece)
{
	struct store_iter it = {0};

	for (const Pb__DataChange *other;
	     (other = store_next_data_change(s, e->project, &it)) != NULL;)
		if (other->number > e->number && has_kept(other, piece))
			return true;
	return false;
}

static bool is_still_kept(const struct store *s, const Pb__DataChange *e,
			  const Pb__ReplacedData *piece)
{
	struct store_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = store_next_volume_copy(s, piece->kept, &it)) != NULL;)
		if (c->node_id == piece->node_id && c->created_ms <= e->updated_ms)
			return !is_kept_name_reused(s, e, piece);
	return false;
}

static bool has_record(const struct store *s, const char *name)
{
	return store_next_volume_copy(s, name, &(struct store_iter){0}) != NULL;
}

static bool had_files(const Pb__ReplacedData *piece)
{
	return *piece->kept != 0 || !piece->was_empty;
}

static char *find_lost_piece(const struct store *s, const Pb__DataChange *e)
{
	for (size_t i = 0; i < e->n_pieces; i++) {
		const Pb__ReplacedData *piece = e->pieces[i];
		sw_autofree char *name = member_display_name(piece->name);
		sw_autofree char *kept = member_display_name(piece->kept);
		sw_autofree char *source = member_display_name(piece->source);
		/* The release before a carry mounts the original again. */
		bool needs_source = *piece->source != 0 && e->new_generation_id != 0;

		if (had_files(piece) && store_node(s, piece->node_id) == NULL)
			return sw_asprintf("the node that had %s has left the cluster", name);
		if (*piece->kept != 0 && !is_still_kept(s, e, piece))
			return sw_asprintf("%s has been put back or deleted", kept);
		if (needs_source && !has_record(s, piece->source))
			return sw_asprintf("%s has been deleted or forgotten", source);
	}
	return NULL;
}

static char *find_purged_deletion(const struct store *s, const Pb__DataChange *e)
{
	for (size_t i = 0; i < e->n_pieces; i++) {
		sw_autofree char *kept = deletions_find_kept(s, e->pieces[i]);

		if (kept != NULL || deletions_may_be_unlisted(s, e->pieces[i]))
			return NULL;
	}
	return sw_strdup("its data has been purged or put back");
}

/* Only the repository knows whether it still has the snapshot. */
static char *find_lost_target(const struct store *s, const Pb__DataChange *e)
{
	for (size_t i = 0; i < e->n_backups; i++) {
		const char *target = e->backups[i]->target;

		if (store_find_by_name(s, PB__KIND__KIND_BACKUP_TARGET, target) == NULL)
			return sw_asprintf("the cluster has no backup target %s", target);
	}
	return NULL;
}

static bool has_anything_to_return(const struct store *s, const Pb__DataChange *e)
{
	for (size_t i = 0; i < e->n_pieces; i++) {
		const Pb__ReplacedData *piece = e->pieces[i];

		if (had_files(piece) || has_record(s, piece->name))
			return true;
	}
	return false;
}

static const Pb__DataChange *find_undo_of(const struct store *s, const Pb__DataChange *e)
{
	struct store_iter it = {0};

	for (const Pb__DataChange *other;
	     (other = store_next_data_change(s, e->project, &it)) != NULL;)
		if (other->undoes == e->number)
			return other;
	return NULL;
}

static char *find_lost_data(const struct store *s, const Pb__DataChange *e)
{
	if (e->kind == PB__DATA_CHANGE_KIND__CHANGE_TAKE_OVER)
		return sw_strdup("Swarm never writes to a host path");
	/* A backup can be restored again and again, unlike kept data. */
	if (e->n_backups > 0 && undo_log_find_fresh_undo(s, e) == NULL)
		return find_lost_target(s, e);
	if (e->n_backups > 0)
		return sw_strdup("the last entry has undone it already");
	if (e->lacks_pieces)
		return sw_strdup("it replaced too many volumes and folders");
	if (!has_anything_to_return(s, e))
		return sw_strdup("it replaced nothing");
	const Pb__DataChange *undo = find_undo_of(s, e);

	if (undo != NULL)
		return sw_asprintf("d%" PRIu64 " has undone it already", undo->number);
	if (e->kind == PB__DATA_CHANGE_KIND__CHANGE_DELETE)
		return find_purged_deletion(s, e);
	return find_lost_piece(s, e);
}

static char *find_lost_release(const struct store_tx *tx, const Pb__DataChange *e)
{
	sw_automsg Pb__StackUndoReply *plan = msg_new(&pb__stack_undo_reply__descriptor);
	struct sw_error why;

	if (*e->project == 0 || undo_release_choose(tx, e, plan, &why) == 0)
		return NULL;
	return sw_strdup("the release of that time is gone");
}

/* Returns a phrase that reads well before "now", or NULL. */
static char *find_passing_obstacle(const struct store_tx *tx, const Pb__DataChange *e)
{
	const struct store *s = store_tx_get_store(tx);

	for (size_t i = 0; e->n_backups == 0 && i < e->n_pieces; i++) {
		const Pb__ReplacedData *piece = e->pieces[i];
		const Pb__VolumeCopy *c = copies_find(tx, piece->kept, piece->node_id);
		sw_autofree char *kept = member_display_name(piece->kept);

		if (store_node(s, piece->node_id) != NULL && !row_node_is_ready(s, piece->node_id))
			return sw_asprintf("%s is down", row_node_name(s, piece->node_id));
		if (c != NULL && copy_firmest_hold(tx, c) != HOLD_NONE)
			return sw_asprintf("%s is in use", kept);
	}
	return NULL;
}

/* ---- what it did ---- */

static const char *verb_of(Pb__DataChangeKind kind)
{
	static const char *const verbs[] = {
		[PB__DATA_CHANGE_KIND__CHANGE_NONE] = "replaced",
		[PB__DATA_CHANGE_KIND__CHANGE_CARRY] = "carried data to",
		[PB__DATA_CHANGE_KIND__CHANGE_RESTORE] = "restored",
		[PB__DATA_CHANGE_KIND__CHANGE_PROMOTE] = "promoted",
		[PB__DATA_CHANGE_KIND__CHANGE_ADOPT] = "adopted",
		[PB__DATA_CHANGE_KIND__CHANGE_TAKE_OVER] = "copied a host path to",
		[PB__DATA_CHANGE_KIND__CHANGE_DEPLOY] = "carried data to",
		[PB__DATA_CHANGE_KIND__CHANGE_UNDO] = "returned",
		[PB__DATA_CHANGE_KIND__CHANGE_DELETE] = "deleted",
	};

	/* A later release may know more kinds. */
	return verbs[(size_t)kind < SW_COUNT(verbs) ? kind : PB__DATA_CHANGE_KIND__CHANGE_NONE];
}

static struct sw_buf *begin_clause(struct sw_buf *b)
{
	if (b->len > 0)
		sw_buf_add_str(b, "; ");
	return b;
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

/* The pieces are in the order in which their groups happened to switch. */
static void add_names(const Pb__DataChange *e, struct sw_buf *b)
{
	sw_autostrv char **names = sw_new_n(char *, e->n_pieces + 1);

	for (size_t i = 0; i < e->n_pieces; i++)
		names[i] = member_display_name(e->pieces[i]->name);
	qsort(names, e->n_pieces, sizeof *names, compare_names);
	for (size_t i = 0; i < e->n_pieces && i < NAMES_SHOWN_MAX; i++)
		sw_buf_addf(b, "%s %s", i > 0 ? "," : "", names[i]);
	if (e->n_pieces > NAMES_SHOWN_MAX)
		sw_buf_addf(b, " and %zu more", e->n_pieces - NAMES_SHOWN_MAX);
}

static char *summarize(const Pb__DataChange *e)
{
	struct sw_buf b = SW_BUF_INIT(SUMMARY_MAX_BYTES);

	if (e->undoes != 0)
		sw_buf_addf(begin_clause(&b), "undoes d%" PRIu64, e->undoes);
	if (*e->one_off != 0)
		sw_buf_addf(begin_clause(&b), "ran %s", e->one_off);
	if (e->n_backups > 0)
		sw_buf_add_str(begin_clause(&b), "backed up first");
	if (e->n_pieces > 0) {
		sw_buf_add_str(begin_clause(&b), verb_of(e->kind));
		add_names(e, &b);
	}
	/* An operation that brings a release gets its pieces after that deploy. */
	if (b.len == 0)
		sw_buf_add_str(&b, "no data replaced yet");
	return sw_buf_take(&b);
}

static char *make_undo_command(const Pb__DataChange *e)
{
	return sw_asprintf("swarmctl stack undo %s d%" PRIu64, e->project, e->number);
}

/* Data outside projects changes one group at a time, and an adoption takes the whole group along. */
static char *make_adopt_command(const struct store *s, const Pb__DataChange *e)
{
	for (size_t i = 0; i < e->n_pieces; i++) {
		const Pb__ReplacedData *piece = e->pieces[i];

		if (*piece->kept == 0)
			continue;
		sw_autofree char *adopt = tie_command("adopt", piece->name);
		sw_autofree char *kept = tie_quote(piece->kept);

		return sw_asprintf("%s %s --from %s", adopt, row_node_name(s, piece->node_id),
				   kept);
	}
	return NULL;
}

Pb__HistoryItem *undo_view_describe(const struct store *s, const Pb__DataChange *e)
{
	Pb__HistoryItem *item = msg_new(&pb__history_item__descriptor);
	struct store_tx *unchanged = store_tx_new(s, e->updated_ms);
	sw_autofree char *obstacle = find_lost_data(s, e) ?: find_lost_release(unchanged, e);

	item->entry = msg_clone(&e->base);
	item->summary = summarize(e);
	if (obstacle == NULL) {
		sw_autofree char *command =
			*e->project != 0 ? make_undo_command(e) : make_adopt_command(s, e);

		msg_set_str(&item->undo_command, command ?: "");
		obstacle = find_passing_obstacle(unchanged, e);
	}
	store_tx_free(unchanged);
	msg_set_str(&item->obstacle, obstacle ?: "");
	return item;
}

static int compare_newest_first(const void *pa, const void *pb)
{
	uint64_t a = (*(Pb__HistoryItem *const *)pa)->entry->number;
	uint64_t b = (*(Pb__HistoryItem *const *)pb)->entry->number;

	return (a < b) - (a > b);
}

void undo_view_list(const struct store *s, const char *project, Pb__StackHistoryReply *reply)
{
	struct store_iter it = {0};

	for (const Pb__DataChange *e; (e = store_next_data_change(s, project, &it)) != NULL;)
		msg_add(&reply->items, &reply->n_items, undo_view_describe(s, e));
	if (reply->n_items > 0)
		qsort(reply->items, reply->n_items, sizeof *reply->items, compare_newest_first);
}

char *undo_view_advise_undo(const struct store *s, const Pb__DataChange *e)
{
	if (*e->project == 0 || !undo_release_is_certain(s, e))
		return NULL;
	sw_automsg Pb__HistoryItem *item = undo_view_describe(s, e);

	return *item->obstacle == 0 ? sw_strdup(item->undo_command) : NULL;
}

/* An operation on a single volume names no project, so this reads all entries. */
const Pb__DataChange *undo_view_find_for_group(const struct store *s, const Pb__VolumeGroup *g)
{
	const Pb__GroupOperation *op = group_operation(g);
	struct store_iter it = {0};

	if (op->id == 0 || op->is_move || g->state != PB__GROUP_STATE__GROUP_STEADY)
		return NULL;
	for (const Pb__DataChange *e;
	     (e = (const Pb__DataChange *)store_next(s, PB__KIND__KIND_DATA_CHANGE, &it)) != NULL;)
		if (e->operation_id == op->id)
			return e;
	return NULL;
}
