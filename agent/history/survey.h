/**
 * Measures what takes too long for a scrape to wait for: the size of the containers' own files, and the
 * states of their processes. A scrape gets the last results, and begins the next survey.
 */
#pragma once

#include "agent/call/call.h"
#include "base/fs.h"
#include "base/loop.h"
#include "runtime/container/processes.h"

struct surveyed_container {
	uint64_t task_id;
	pid_t pid;
	char *id, *dir; /* only while it is being measured */
	struct sw_tree_usage layer;
	struct rt_process_states processes;
};

/** Containers in the order of their tasks' IDs. */
struct survey_results {
	struct surveyed_container *containers;
	size_t n, capacity;
};

/** A zeroed struct is ready for use. It must outlive the loop. */
struct survey {
	struct survey_results results, unfinished;
	struct sw_job job;
	bool is_running;
	uint64_t began_ms, due_ms; /* monotonic */
};

/** Begins a survey, unless one is running or has ended recently. */
void survey_refresh(struct survey *s, const struct call_env *env);
