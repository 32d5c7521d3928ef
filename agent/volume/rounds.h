/**
 * The rounds of an update, stored beside the mirror that they are for. `dir` is always that mirror's
 * directory (copies_side_dir). These functions run on a worker's thread.
 */
#pragma once

#include "agent/volume/worker.h"

enum { ROUNDS_MAX = 8 };

/** The caller frees the result. */
char *rounds_path(const char *dir, unsigned round);
/** Applies and deletes each round. Returns SW_ECORRUPT if they don't fit the mirror. */
int rounds_apply(struct worker *w, const char *dir, struct sw_error *err) SW_MUST_CHECK;
int rounds_discard(const char *dir, struct sw_error *err) SW_MUST_CHECK;
/** Adds to *sum how much the mirror may grow while the rounds are applied. */
int rounds_measure(struct worker *w, const char *dir, uint64_t *sum,
		   struct sw_error *err) SW_MUST_CHECK;

/**
 * Holds the rounds back for the next update to continue, because they don't end at one instant. They
 * lead from the update `base_id` to `update_id`. rounds_discard leaves them alone.
 */
int rounds_hold(const char *dir, uint64_t base_id, uint64_t update_id,
		struct sw_error *err) SW_MUST_CHECK;
/**
 * If the held rounds follow `base_id`, makes them the first of a new update, and sets *ret_update_id.
 * Returns how many that has now. They also stay held, in case that update fails.
 */
unsigned rounds_take_up(const char *dir, uint64_t base_id, uint64_t *ret_update_id);
int rounds_drop_held(const char *dir, struct sw_error *err) SW_MUST_CHECK;
