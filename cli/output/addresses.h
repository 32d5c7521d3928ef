/** Tells the user where a stack's published ports can be reached. */
#pragma once

#include "cli/client/watch.h"
#include "cli/output/output.h"

/** Prints one line for each port or range of the observed services. */
void addresses_print(const struct watch *observed, const struct object_list *nodes);
