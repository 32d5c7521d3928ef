/** Tells nodes where a limited operator's containers can put links (runtime/volume/exposed.h). */
#pragma once

#include "manager/store/store.h"

/** Appends the host paths that the stack's project has been given for writing. */
void scope_add_exposed_dirs(const struct store *store, uint64_t stack_id, char ***dirs, size_t *n);
