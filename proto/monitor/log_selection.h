/** Decides which tasks' logs a LogSelection includes. A NULL selection includes all of them. */
#pragma once

#include "proto/control.pb-c.h"

#include <stdbool.h>

bool log_selection_has_service(const Pb__LogSelection *s, const char *service_name);
bool log_selection_has_task(const Pb__LogSelection *s, const char *service_name, uint32_t slot,
			    uint64_t task_id);
