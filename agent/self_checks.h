/** Runs the table of this node's self-checks (base/self_check.h). There is one, which is never freed. */
#pragma once

#include "base/loop.h"

enum part {
	PART_DISK,
	PART_MANAGER,
	PART_PROXY,
	PART_OVERLAY,
	PART_IMAGES,
	PART_AGENT,
	PART_COUNT
};

struct self_checks;

/** `parts` has the objects that the rows' functions take. They must never be freed. */
struct self_checks *self_checks_new(uv_loop_t *loop, void *const parts[PART_COUNT]);
