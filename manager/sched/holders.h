/** The scheduler's index of the nodes' claims to data. */
#pragma once

#include "manager/data/claims.h"
#include "manager/sched/sched.h"

/** Iterates, in order of ID, over the nodes that have files under the name, even if they are down. */
const Pb__Node *holders_next(const struct sched *s, const char *name, const Pb__Node *after);
