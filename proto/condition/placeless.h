/** A replica that had no node before a change neither holds that change up nor fails it. */
#pragma once

#include "proto/condition/task.h"

/** Whether the task has no node, and its replica had none before `change_ms` either. */
static inline bool task_lacked_place_before(const Pb__Task *t, int64_t change_ms)
{
	return task_phase(t) == PHASE_UNPLACED && (t->lacked_place || t->created_ms < change_ms);
}
