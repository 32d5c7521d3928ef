/** What project_review.c needs of the warnings about data. review.h has their entry point. */
#pragma once

#include "manager/data/companions.h"

/** Whether their constraints or their data keep the companions from running on one node. */
bool companions_conflict(const struct store_tx *tx, const struct companions *c);
