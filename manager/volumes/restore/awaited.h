/**
 * An anonymous volume is named after the ID of its service. So when one is restored for a service
 * that does not exist, the restore chooses that ID, and the deploy that creates the service takes it.
 */
#pragma once

#include "manager/store/tx.h"

/** Returns the ID that an earlier restore has chosen for the service, or else a new one. */
uint64_t awaited_choose_service_id(const struct store_tx *tx, const char *service);
/** Returns the ID that restored volumes expect the service to get, or 0. */
uint64_t awaited_find_service_id(const struct store_tx *tx, const char *service);
/** Call this for a service that was created with such an ID. Its tasks then find the volumes. */
void awaited_hand_over(struct store_tx *tx, uint64_t service_id);

/**
 * Returns the ID that a removed service had, if it has left anonymous volumes and no restored ones await it. Else 0.
 * An undo brings the service back under that ID.
 */
uint64_t awaited_find_former_id(const struct store_tx *tx, const char *service);
/** Call this for a service that was created with such an ID. */
void awaited_return_volumes(struct store_tx *tx, uint64_t service_id);
