#include "manager/data/deletions.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/undo_log.h"
#include "manager/store/events.h"
#include "proto/data/held_data.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"
#include "proto/service_state.h"
#include "proto/volume_name.h"

#include <inttypes.h>

/* The node is not trusted, so its suffix must lead to the very item. */
char *deletions_find_kept(const struct store *s, const Pb__ReplacedData *piece)
{
	const Pb__DataInventory *inventory = held_data_of(store_node(s, piece->node_id));

	for (size_t i = 0; i < inventory->n_items; i++) {
		const Pb__HeldData *item = inventory->items[i];

		if (item->replacing_lineage != piece->lineage ||
		    member_kept_suffix(item->own_suffix) != item->own_suffix)
			continue;
		sw_autofree char *kept = sw_asprintf("%s%.40s", piece->name, item->own_suffix);

		if (held_data_key(kept) == item->key)
			return take_ptr(&kept);
	}
	return NULL;
}

bool deletions_may_be_unlisted(const struct store *s, const Pb__ReplacedData *piece)
{
	return held_data_of(store_node(s, piece->node_id))->n_items >= HELD_DATA_MAX;
}

/* ---- data that is missing ---- */

static bool has_piece(const Pb__DataChange *e, const char *name)
{
	for (size_t i = 0; i < e->n_pieces; i++)
		if (sw_streq(e->pieces[i]->name, name))
			return true;
	return false;
}

bool deletions_came_last(const struct store *s, const char *name)
{
	const Pb__DataChange *last = NULL;
	struct store_iter it = {0};

	for (const Pb__DataChange *e;
	     (e = (const Pb__DataChange *)store_next(s, PB__KIND__KIND_DATA_CHANGE, &it)) != NULL;)
		if (has_piece(e, name) && (last == NULL || e->created_ms >= last->created_ms))
			last = e;
	return last != NULL && last->kind == PB__DATA_CHANGE_KIND__CHANGE_DELETE;
}

static bool is_mounted(const Pb__StackSpec *spec, const char *name)
{
	for (size_t i = 0; i < spec->n_services; i++) {
		const Pb__ContainerSpec *c = spec->services[i]->task->container;

		for (size_t k = 0; k < c->n_mounts; k++)
			if (member_contains(name, c->mounts[k]->source))
				return true;
	}
	return false;
}

/* An anonymous volume never gets its name again, so its place counts. A new service there has its own. */
static bool is_missing(const struct store *s, const Pb__ReplacedData *piece,
		       const Pb__StackSpec *spec)
{
	if (!volume_name_is_anonymous(piece->name))
		return store_next_volume_copy(s, piece->name, &(struct store_iter){0}) == NULL &&
		       (spec == NULL || is_mounted(spec, piece->name));
	sw_automsg Pb__DataPlace *place =
		msg_unpack(&pb__data_place__descriptor, piece->place.data, piece->place.len);

	return place != NULL && *place->service != 0 &&
	       store_find_by_name(s, PB__KIND__KIND_SERVICE, place->service) == NULL &&
	       (spec == NULL || stack_spec_find_service(spec, place->service) != NULL);
}

/* `seen` has the names of later entries. Of several anonymous volumes, only those of the last deletion count. */
static char *describe_missing(const struct store *s, const Pb__DataChange *e,
			      const Pb__StackSpec *spec, char *const *seen)
{
	sw_auto(sw_buf) struct sw_buf names = SW_BUF_INIT(1 << 20);

	for (size_t i = 0; e->kind == PB__DATA_CHANGE_KIND__CHANGE_DELETE && i < e->n_pieces; i++) {
		const Pb__ReplacedData *piece = e->pieces[i];
		bool is_anonymous = volume_name_is_anonymous(piece->name);

		if ((is_anonymous && seen != NULL) || sw_strv_has(seen, piece->name) ||
		    !is_missing(s, piece, spec))
			continue;
		sw_autofree char *kept = deletions_find_kept(s, piece);
		sw_autofree char *shown = member_display_name(piece->name);

		if (kept != NULL)
			sw_buf_addf(&names, "%s%s", names.len > 0 ? ", " : "",
				    is_anonymous ? "an anonymous volume" : shown);
	}
	if (names.len == 0)
		return NULL;
	return sw_asprintf("%s starts without %.300s, which d%" PRIu64
			   " has deleted. If that was a mistake, "
			   "\"swarmctl stack undo %s d%" PRIu64 "\" brings the data back",
			   e->project, sw_buf_str(&names), e->number, e->project, e->number);
}

void deletions_warn_of_missing(const struct store *s, const char *project, uint64_t except,
			       const Pb__StackSpec *spec, char ***warnings, size_t *n_warnings)
{
	sw_autostrv char **seen = NULL;

	for (const Pb__DataChange *e = undo_log_find(s, project, 0); e != NULL;
	     e = e->number > 1 ? undo_log_find(s, project, e->number - 1) : NULL) {
		char *warning = e->number != except ? describe_missing(s, e, spec, seen) : NULL;

		if (warning != NULL)
			msg_add(warnings, n_warnings, warning);
		for (size_t i = 0; i < e->n_pieces; i++)
			if (!sw_strv_has(seen, e->pieces[i]->name))
				seen = sw_strv_add(seen, e->pieces[i]->name);
	}
}

/* ---- inventories ---- */

static bool has_key(const Pb__DataInventory *inventory, uint64_t key)
{
	for (size_t i = 0; i < inventory->n_items; i++)
		if (inventory->items[i]->key == key)
			return true;
	return false;
}

/* Kept data that is deleted keeps its record until it is purged, so that an undo can still use it. */
static void drop_record(struct store_tx *tx, const Pb__Node *n, uint64_t key)
{
	struct store_iter it = {0};

	for (const Pb__VolumeCopy *c;
	     (c = store_next_volume_copy_by_key(store_tx_get_store(tx), key, &it)) != NULL;)
		if (c->node_id == n->id && c->group_id == 0 &&
		    member_kept_suffix(c->name) != NULL &&
		    store_tx_get(tx, PB__KIND__KIND_VOLUME_COPY, c->id) != NULL)
			store_tx_remove(tx, PB__KIND__KIND_VOLUME_COPY, c->id);
}

static bool is_known(const Pb__DataInventory *known, const Pb__PurgedData *purged)
{
	for (size_t i = 0; i < known->n_purged; i++)
		if (msg_equal(&known->purged[i]->base, &purged->base))
			return true;
	return false;
}

static void add_purge_event(struct store_tx *tx, const Pb__Node *n, const Pb__PurgedData *purged)
{
	sw_autofree char *name = member_display_name(purged->name);
	sw_autofree char *message =
		sw_asprintf("%s ran low on space, and has purged this deleted data before its week "
			    "was over",
			    store_object_name(PB__KIND__KIND_NODE, (const struct store_object *)n));
	struct sw_rand rand;

	sw_rand_init(&rand, n->id + held_data_key(purged->name));
	events_add(tx, &rand, &(struct event){"volume", "purge", 0, name, message});
}

void deletions_follow_inventory(struct store_tx *tx, const Pb__Node *n,
				const Pb__DataInventory *reported)
{
	const Pb__DataInventory *known = held_data_of(n);

	for (size_t i = 0; reported != NULL && i < known->n_items; i++)
		if (known->items[i]->deleted_ms != 0 && !has_key(reported, known->items[i]->key))
			drop_record(tx, n, known->items[i]->key);
	for (size_t i = 0; reported != NULL && i < reported->n_purged; i++) {
		const Pb__PurgedData *purged = reported->purged[i];

		if (is_known(known, purged) || !member_name_is_valid(purged->name))
			continue;
		drop_record(tx, n, held_data_key(purged->name));
		add_purge_event(tx, n, purged);
	}
}
