/** Tells the user where a stack's published ports can be reached. */
#pragma once

#include "cli/client/outcome.h"
#include "cli/output/output.h"

/** Prints one line for each port or range of the observed services. */
void addresses_print(const struct observed_state *observed, const struct object_list *nodes);
