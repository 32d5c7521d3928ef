/** Tells the user of a Compose project what several nodes mean for it. */
#pragma once

#include "manager/store/tx.h"
#include "proto/control.pb-c.h"

/** What only the scheduler knows. */
struct placement_forecast {
	/* Whether the node accepts new tasks, and meets the spec's constraints. */
	bool (*is_eligible)(const Pb__TaskSpec *spec, const Pb__Node *n);
	/* Returns the node to which data or companions draw the service's first task, or 0. */
	uint64_t (*find_home)(const void *arg, const struct store_tx *tx, const Pb__Service *s);
	const void *arg;
};

/**
 * Says where a project's services go, if that would surprise a user of Compose: a note for each group
 * that runs on one node, and warnings about what will not work across nodes.
 */
void project_review(const struct placement_forecast *forecast, const struct store_tx *tx,
		    const uint64_t *service_ids, size_t n_services, Pb__StackApplyReply *reply);
