/**
 * The dashboard calls that swarmctl answers itself instead of forwarding them to a manager
 * (docs/protocols/dashboard.md). Each returns NULL on an error.
 */
#pragma once

#include "base/json.h"
#include "cli/dashboard/dashboard.h"

/**
 * Loads stack files that the user dragged onto the page. The loader has no access to this
 * host's files or environment variables. This function blocks.
 */
json_t *dashboard_load_stack(const struct dashboard_config *config, const json_t *request,
			     struct sw_error *err);
/**
 * Returns the differences between two ServiceSpecs, in the format that `swarmctl stack plan`
 * prints.
 */
json_t *dashboard_diff_specs(const json_t *request, struct sw_error *err);
/** Adds to a rollback's request the facts that its plan needs. This function blocks. */
json_t *dashboard_prepare_rollback(const struct dashboard_config *config, const json_t *request,
				   struct sw_error *err);
