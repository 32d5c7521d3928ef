/** Judges whether routes answer on a node, from what its agent has seen. This module does no I/O. */
#pragma once

#include "manager/store/store.h"

/** Says why no route answers on the node, or returns NULL. The caller frees the result. */
char *node_answers_find_problem(const struct store *store, const Pb__Node *n);
/** Counts the routes whose tasks the node can't reach. A task that refuses has been reached. */
size_t node_answers_count_silent_routes(const Pb__Node *n);
