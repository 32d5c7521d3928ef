/** Describes a path so that a node's and a laptop's can be compared. */
#pragma once

#include "proto/project.pb-c.h"

/** Blocks for about a second at most. Returns NULL if nothing is there. The caller frees the result. */
Pb__PathFacts *path_facts_of(const char *path);
