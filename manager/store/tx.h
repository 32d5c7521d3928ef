/**
 * A transaction: edits on top of the committed state, packed into one command for Raft.
 *
 * Reads through the transaction see its own edits. The store does not change until the command is
 * applied; then either all rows take effect or none (store_apply).
 */
#pragma once

#include "manager/store/store.h"

struct store_tx;

/**
 * Begins a transaction. The wall-clock time `now_ms` becomes the created_ms and updated_ms of
 * objects.
 */
struct store_tx *store_tx_new(const struct store *s, int64_t now_ms);
void store_tx_free(struct store_tx *tx);

/**
 * Adds a new object. Takes ownership of the object, `head`, whose ID must be set, and returns it.
 * It may be edited until the transaction is packed.
 */
void *store_tx_create(struct store_tx *tx, Pb__Kind kind, void *head);
/** Returns an editable copy of the object, the same one on each call. The object must exist. */
void *store_tx_edit(struct store_tx *tx, Pb__Kind kind, uint64_t id);
/** Does nothing if the object has already been removed. */
void store_tx_remove(struct store_tx *tx, Pb__Kind kind, uint64_t id);

const void *store_tx_get(const struct store_tx *tx, Pb__Kind kind, uint64_t id);
bool store_tx_is_empty(const struct store_tx *tx);
size_t store_tx_rows(const struct store_tx *tx);
int64_t store_tx_now(const struct store_tx *tx);
const struct store *store_tx_store(const struct store_tx *tx);

/**
 * Iterates over the edits of one kind in ID order. A NULL in *ret means that the object was
 * removed. Zero `it` before the first call.
 */
bool store_tx_next(const struct store_tx *tx, Pb__Kind kind, struct store_iter *it,
		   uint64_t *ret_id, const struct store_head **ret);

/**
 * Returns SW_EPRECOND if the transaction contains anything that the cluster's level does not allow
 * yet (proto/level.h).
 */
int store_tx_check(const struct store_tx *tx, struct sw_error *err) SW_MUST_CHECK;
/** Packs the command, which must pass store_tx_check; the caller frees *ret. */
size_t store_tx_pack(const struct store_tx *tx, uint8_t **ret);
