/** The scheduler's index of the nodes' claims to data. */
#pragma once

#include "manager/data/claims.h"
#include "manager/sched/sched.h"

/** Iterates, in order of ID, over the nodes that have files under the name, even if they are down. */
const Pb__Node *holders_next(const struct sched *s, const char *name, const Pb__Node *after);
/** For a node that is down, returns its host's new entry, which has the same name; or NULL. */
const Pb__Node *holders_find_namesake(const struct sched *s, uint64_t node_id);
