/** The rule for a rollback that names no generation. The managers follow it, and so does all advice. */
#pragma once

#include "proto/types.pb-c.h"

#include <stdbool.h>

/** Whether a stack whose generation is `current` can return to `g`. It takes the newest such one. */
static inline bool generation_is_way_back(const Pb__StackGeneration *g, uint64_t current)
{
	return g->generation < current && !g->failed;
}
