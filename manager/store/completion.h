/** Finds the replicas that need not run, in services that are not jobs. */
#pragma once

#include "base/ordered_map.h"
#include "manager/store/store.h"

/** Returns the map that newest_tasks_add makes of the service's tasks. The caller frees it. */
struct ordered_map store_newest_tasks(const struct store *store, const Pb__Service *s);
/** Counts the slots whose newest task has completed. Returns 0 unless service_may_complete. */
uint64_t store_count_completed_slots(const struct store *store, const Pb__Service *s);
/** Counts the replicas that a user has stopped. */
uint64_t store_count_stopped_slots(const struct store *store, const Pb__Service *s);
/** Returns how many tasks of a replicated service should be running. */
uint64_t store_count_unfinished_replicas(const struct store *store, const Pb__Service *s);
