/** The call `Undo`, which swarmctl answers itself (docs/protocols/dashboard.md). */
#pragma once

#include "cli/dashboard/dashboard.h"

#include <jansson.h>

/** Returns the reply, or NULL after a failure. It waits for the managers, so it needs its own thread. */
json_t *dashboard_undo(const struct dashboard_config *config, const json_t *request,
		       struct sw_error *err);
