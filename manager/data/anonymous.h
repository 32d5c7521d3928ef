/**
 * Gives a service's anonymous volumes their names. Only a node sees an image's VOLUME lines. Until one
 * has reported them, a single record, anon-SERVICE, stands for all the volumes.
 */
#pragma once

#include "manager/store/tx.h"
#include "proto/dispatch.pb-c.h"

/** Notes in the task's service where the task has such volumes. `data` is a worker's word, or NULL. */
void anonymous_learn_targets(struct store_tx *tx, const Pb__Task *t, const Pb__TaskData *data);
/** Likewise, from the spec and its image, before a task has started. `image` may be NULL. */
void anonymous_foresee_targets(struct store_tx *tx, uint64_t service_id,
			       const Pb__ImageFacts *image);
/** Whether the service's policy is ANONYMOUS_WAIT_IF_WRITTEN. */
bool anonymous_only_written_are_kept(const Pb__Service *s);
/** Returns the names of the service's volumes that are on record, as a string vector. */
char **anonymous_list_recorded(const struct store *s, uint64_t service_id);
