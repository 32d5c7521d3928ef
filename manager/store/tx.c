#include "manager/store/tx.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/store/internal.h"
#include "proto/format_version.h"
#include "proto/msg.h"

#include <string.h>

enum { COMMAND_ROWS_FIELD = 2, ROW_OBJECT_FIELD = 4 }; /* see store.proto */

/* A change to one object. store_tx_pack turns each edit into one row of a Raft command. */
struct edit {
	/* A reference to the version that was read, or NULL for a new object. */
	struct store_item *original;
	struct store_object *object; /* NULL if the object is removed */
};

struct store_tx {
	const struct store *store;
	struct ordered_map edits;          /* (kind, id) -> struct edit */
	bool has_edited[STORE_KIND_COUNT]; /* if not, a read need not search `edits` */
	struct ordered_map new_names;      /* the set of (hash of name, id) of created objects */
	int64_t now_ms;
};

struct store_tx *store_tx_new(const struct store *s, int64_t now_ms)
{
	struct store_tx *tx = sw_new(struct store_tx);

	tx->store = s;
	tx->now_ms = now_ms;
	return tx;
}

static struct edit *edit_new(struct store_item *original)
{
	struct edit *e = sw_new(struct edit);

	e->original = original;
	original->refs++;
	return e;
}

static void edit_free(struct edit *e)
{
	store_item_unref(e->original);
	if (e->object != NULL)
		msg_free(&e->object->base);
	free(e);
}

void store_tx_clear(struct store_tx *tx)
{
	struct ordered_map_iter it = ordered_map_begin(&tx->edits);

	for (struct edit *e; (e = ordered_map_next(&it)) != NULL;)
		edit_free(e);
	ordered_map_fini(&tx->edits);
	ordered_map_fini(&tx->new_names);
	*tx = (struct store_tx){.store = tx->store, .now_ms = tx->now_ms};
}

void store_tx_free(struct store_tx *tx)
{
	if (tx == NULL)
		return;
	store_tx_clear(tx);
	free(tx);
}

static struct ordered_map_key edit_key(Pb__Kind kind, uint64_t id)
{
	return ordered_map_pair_key(kind, id);
}

static void add_edit(struct store_tx *tx, Pb__Kind kind, uint64_t id, struct edit *owned_edit)
{
	tx->has_edited[kind] = true;
	ordered_map_set(&tx->edits, edit_key(kind, id), owned_edit);
}

void *store_tx_create(struct store_tx *tx, Pb__Kind kind, void *owned_object)
{
	struct store_object *object = owned_object;
	struct edit *e = ordered_map_get(&tx->edits, edit_key(kind, object->id));

	SW_ASSERT(object->id != 0 && object->base.descriptor == store_kinds[kind].descriptor);
	SW_ASSERT(e == NULL || e->object == NULL);
	object->version = e != NULL ? e->original->object->version : 0;
	object->created_ms = object->updated_ms = tx->now_ms;
	if (e == NULL) {
		e = sw_new(struct edit);
		add_edit(tx, kind, object->id, e);
	}
	e->object = object;
	if (store_kinds[kind].name_of != NULL) {
		uint64_t hash = sw_hash_str(store_object_name(kind, object));

		ordered_map_set(&tx->new_names, ordered_map_pair_key(hash, object->id), tx);
	}
	return object;
}

void *store_tx_edit(struct store_tx *tx, Pb__Kind kind, uint64_t id)
{
	struct edit *e = ordered_map_get(&tx->edits, edit_key(kind, id));
	struct store_item *old;

	if (e != NULL) {
		SW_ASSERT(e->object != NULL);
		return e->object;
	}
	old = store_get_item(tx->store, kind, id);
	SW_ASSERT(old != NULL);
	e = edit_new(old);
	/* Keep unknown fields: they were written by a newer release, which may still need them. */
	e->object = msg_clone_with_unknown_fields(&old->object->base);
	e->object->updated_ms = tx->now_ms;
	add_edit(tx, kind, id, e);
	return e->object;
}

void store_tx_remove(struct store_tx *tx, Pb__Kind kind, uint64_t id)
{
	struct edit *e = ordered_map_get(&tx->edits, edit_key(kind, id));
	struct store_item *old = store_get_item(tx->store, kind, id);

	if (e != NULL) {
		if (e->object != NULL)
			msg_free(&e->object->base);
		e->object = NULL;
		if (old == NULL) {
			ordered_map_remove(&tx->edits, edit_key(kind, id));
			edit_free(e);
		}
		return;
	}
	if (old == NULL)
		return;
	e = edit_new(old);
	add_edit(tx, kind, id, e);
}

const void *store_tx_get(const struct store_tx *tx, Pb__Kind kind, uint64_t id)
{
	const struct edit *e =
		tx->has_edited[kind] ? ordered_map_get(&tx->edits, edit_key(kind, id)) : NULL;

	return e != NULL ? e->object : store_get(tx->store, kind, id);
}

static const void *get_if_named(const struct store_tx *tx, Pb__Kind kind, uint64_t id,
				const char *name)
{
	const struct store_object *object = store_tx_get(tx, kind, id);

	return object != NULL && sw_streq(store_object_name(kind, object), name) ? object : NULL;
}

const void *store_tx_find_by_name(const struct store_tx *tx, Pb__Kind kind, const char *name)
{
	const struct store_object *stored = store_find_by_name(tx->store, kind, name);
	const void *found = stored != NULL ? get_if_named(tx, kind, stored->id, name) : NULL;
	uint64_t hash = sw_hash_str(name);
	struct ordered_map_iter it = ordered_map_seek(&tx->new_names, ordered_map_id_key(hash));

	while (found == NULL && ordered_map_next_with_prefix(&it, hash) != NULL)
		found = get_if_named(tx, kind, it.key.second, name);
	return found;
}

bool store_tx_changes_object(const struct store_tx *tx, Pb__Kind kind, uint64_t id)
{
	return ordered_map_has(&tx->edits, edit_key(kind, id));
}

bool store_tx_is_empty(const struct store_tx *tx)
{
	return ordered_map_count(&tx->edits) == 0;
}

size_t store_tx_change_count(const struct store_tx *tx)
{
	return ordered_map_count(&tx->edits);
}

int64_t store_tx_now(const struct store_tx *tx)
{
	return tx->now_ms;
}

const struct store *store_tx_get_store(const struct store_tx *tx)
{
	return tx->store;
}

static const struct edit *next_edit(const struct store_tx *tx, Pb__Kind kind, struct store_iter *it)
{
	if (it->n_calls++ == 0)
		it->map_iter = ordered_map_seek(&tx->edits, edit_key(kind, 0));
	else if (it->map_iter.key.first == kind)
		/* The caller may have added edits since the last call. */
		ordered_map_resume(&it->map_iter);
	else
		return NULL;
	return ordered_map_next_with_prefix(&it->map_iter, kind);
}

bool store_tx_next_changed_object(const struct store_tx *tx, Pb__Kind kind, struct store_iter *it,
				  uint64_t *ret_id, const struct store_object **ret)
{
	const struct edit *e = next_edit(tx, kind, it);

	if (e == NULL)
		return false;
	*ret_id = it->map_iter.key.second;
	*ret = e->object;
	return true;
}

bool store_tx_next_change(const struct store_tx *tx, Pb__Kind kind, struct store_iter *it,
			  struct store_change *ret)
{
	const struct edit *e = next_edit(tx, kind, it);

	if (e == NULL)
		return false;
	*ret = (struct store_change){.kind = kind, .id = it->map_iter.key.second, .new = e->object};
	if (e->original != NULL)
		ret->old = e->original->object;
	return true;
}

/* The transaction that creates the cluster is written in that cluster's format version. */
static uint32_t format_version_of_tx(const struct store_tx *tx)
{
	const Pb__Cluster *cluster = store_cluster(tx->store);
	struct ordered_map_iter it = ordered_map_begin(&tx->edits);

	for (const struct edit *e; cluster == NULL && (e = ordered_map_next(&it)) != NULL;)
		if (it.key.first == PB__KIND__KIND_CLUSTER)
			cluster = (const Pb__Cluster *)e->object;
	return format_version_of_cluster(cluster);
}

int store_tx_check_format_version(const struct store_tx *tx, struct sw_error *err)
{
	uint32_t format_version = format_version_of_tx(tx);
	struct ordered_map_iter it = ordered_map_begin(&tx->edits);

	if (format_version >= newest_supported_format)
		return 0;
	for (const struct edit *e; (e = ordered_map_next(&it)) != NULL;)
		if (e->object != NULL &&
		    format_check_message(format_version, &e->object->base, err) != 0)
			return SW_EPRECOND;
	return 0;
}

/* Appends a Row. `object` is scratch space. */
static void pack_row(struct ordered_map_key key, const struct edit *e, struct sw_buf *object,
		     struct sw_buf *out)
{
	Pb__Row row = PB__ROW__INIT;

	row.kind = (Pb__Kind)key.first;
	row.id = key.second;
	row.expected_version = e->original != NULL ? e->original->object->version : 0;
	msg_append(out, &row.base);
	if (e->object == NULL)
		return;
	sw_buf_reset(object);
	msg_append(object, &e->object->base);
	msg_append_field(out, ROW_OBJECT_FIELD, object);
}

/* The rows are appended one by one, which saves an allocation for each, and measuring it twice. */
size_t store_tx_pack(const struct store_tx *tx, uint8_t **ret)
{
	sw_auto(sw_buf) struct sw_buf object = SW_BUF_INIT(SIZE_MAX);
	sw_auto(sw_buf) struct sw_buf row = SW_BUF_INIT(SIZE_MAX);
	struct sw_buf out = SW_BUF_INIT(SIZE_MAX);
	Pb__Command command = PB__COMMAND__INIT;
	struct ordered_map_iter it = ordered_map_begin(&tx->edits);

	SW_ASSERT(store_tx_check_format_version(tx, NULL) == 0);
	command.format_version = format_version_of_tx(tx);
	msg_append(&out, &command.base);
	for (const struct edit *e; (e = ordered_map_next(&it)) != NULL;) {
		sw_buf_reset(&row);
		pack_row(it.key, e, &object, &row);
		msg_append_field(&out, COMMAND_ROWS_FIELD, &row);
	}
	SW_ASSERT(!out.overflow);
	*ret = (uint8_t *)out.data;
	return out.len;
}
