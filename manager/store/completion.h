/** Gives the judge in proto/condition a stored service's tasks, and finds replicas that need not run. */
#pragma once

#include "base/ordered_map.h"
#include "manager/store/store.h"
#include "proto/condition/service.h"

/** Returns the map that newest_tasks_add makes of the service's tasks. The caller frees it. */
struct ordered_map store_newest_tasks(const struct store *store, const Pb__Service *s);
/** Counts the slots whose newest task has completed. Returns 0 unless service_may_complete. */
uint64_t store_count_completed_slots(const struct store *store, const Pb__Service *s);
/** Counts the replicas that a user has stopped. */
uint64_t store_count_stopped_slots(const struct store *store, const Pb__Service *s);
/** Returns the service's condition, which lasts until the store changes. */
struct condition store_judge(const struct store *store, const Pb__Service *s, int64_t now_ms);
/** Returns a condition that has yet to learn of the tasks. */
struct condition store_begin_condition(const struct store *store, const Pb__Service *s,
				       int64_t now_ms);
