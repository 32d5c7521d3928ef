/** Tells the caller of a removal which nodes to wait for, before the tasks' records are gone. */
#pragma once

#include "manager/store/store.h"
#include "proto/control.pb-c.h"

/** Adds the service and its tasks' nodes. Creates *d if it is NULL, and there is such a node. */
void departures_add(Pb__Departures **d, const struct store *store, uint64_t service_id);
