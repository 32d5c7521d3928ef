/** What only a dry run tells about a service: its changed fields, and how many tasks are affected. */
#pragma once

#include "manager/store/tx.h"
#include "proto/deploy.pb-c.h"

/** `edited` is an existing service as `tx` leaves it. `is_rebuilt`: see DeployIntent.rebuilds. */
void plan_add_details(const struct store_tx *tx, const Pb__Service *edited, bool is_rebuilt,
		      bool comes_with_data, Pb__PlanItem *item);
