/** Adds to a reply what its change does to routes, as far as the caller may know of them. */
#pragma once

#include "manager/data/review.h"
#include "manager/store/tx.h"

struct control;

/** `service_ids` are the services that the caller has deployed. A removal has none. */
void route_warnings_add(const struct control *c, const struct store_tx *tx,
			const uint64_t *service_ids, size_t n_services, char ***warnings,
			size_t *n_warnings);
/** Adds a risk for each route that the transaction leaves with fewer guards, a neighbor's too. */
void route_risks_add(struct data_review *r);
