/** Names the kinds of problem, for `status --format` and the metrics. */
#pragma once

#include "base/mem.h"
#include "proto/overview.pb-c.h"

static inline const char *problem_kind_name(Pb__ProblemKind kind)
{
	static const char *const names[] = {"outage",  "quorum",    "update", "node",
					    "failing", "placement", "notice"};

	return (size_t)kind < SW_COUNT(names) ? names[kind] : "other";
}
