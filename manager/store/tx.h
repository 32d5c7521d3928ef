/**
 * A transaction is a set of edits on top of the committed state. It is packed into one command for
 * Raft. The command has one row for each object that is created, edited or removed.
 *
 * Reads through the transaction see its own edits. The store does not change until the command is
 * applied; then either all rows take effect or none do (store_apply).
 */
#pragma once

#include "manager/store/store.h"

struct store_tx;

/**
 * Begins a transaction. The wall-clock time `now_ms` is used for the created_ms and updated_ms of
 * the objects that it writes.
 */
struct store_tx *store_tx_new(const struct store *s, int64_t now_ms);
void store_tx_free(struct store_tx *tx);
/** Drops all edits, and frees the objects that the transaction has returned for editing. */
void store_tx_clear(struct store_tx *tx);

/**
 * Adds a new object. Its ID must be set. Takes ownership of the object and returns it; the caller
 * may edit it until the transaction is packed. It may replace one that the transaction has removed.
 */
void *store_tx_create(struct store_tx *tx, Pb__Kind kind, void *owned_object);
/** Returns an editable copy of the object, which must exist. Later calls return the same copy. */
void *store_tx_edit(struct store_tx *tx, Pb__Kind kind, uint64_t id);
/** Removes the object. Does nothing if it has already been removed. */
void store_tx_remove(struct store_tx *tx, Pb__Kind kind, uint64_t id);

/** Returns the object with the transaction's edits applied, or NULL if it doesn't exist. */
const void *store_tx_get(const struct store_tx *tx, Pb__Kind kind, uint64_t id);
/**
 * Like store_tx_get, but by name. An object is found under the name with which it was stored or
 * created, as long as it still has that name.
 */
const void *store_tx_find_by_name(const struct store_tx *tx, Pb__Kind kind, const char *name);
/** Whether the transaction creates, edits or removes the object. */
bool store_tx_changes_object(const struct store_tx *tx, Pb__Kind kind, uint64_t id);
bool store_tx_is_empty(const struct store_tx *tx);
size_t store_tx_change_count(const struct store_tx *tx);
/** Returns the `now_ms` that was passed to store_tx_new. */
int64_t store_tx_now(const struct store_tx *tx);
const struct store *store_tx_get_store(const struct store_tx *tx);

/**
 * Iterates in ID order over the objects of one kind that the transaction creates, edits or removes.
 * *ret is NULL if the object was removed. The iterator must be zeroed before the first call.
 */
bool store_tx_next_changed_object(const struct store_tx *tx, Pb__Kind kind, struct store_iter *it,
				  uint64_t *ret_id, const struct store_object **ret);
/**
 * Like store_tx_next_changed_object, but also returns the object as it was before the change (NULL
 * if it is new).
 */
bool store_tx_next_change(const struct store_tx *tx, Pb__Kind kind, struct store_iter *it,
			  struct store_change *ret);

/**
 * Returns SW_EPRECOND if any part of the transaction needs a newer format version than the cluster
 * uses (see proto/format_version.h).
 */
int store_tx_check_format_version(const struct store_tx *tx, struct sw_error *err) SW_MUST_CHECK;
/**
 * Packs the transaction into a command, and returns the command's length. The caller frees *ret.
 * The transaction must pass store_tx_check_format_version.
 */
size_t store_tx_pack(const struct store_tx *tx, uint8_t **ret);
