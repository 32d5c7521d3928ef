/** Runs several builds side by side, each on a connection of its own, under one progress display. */
#pragma once

#include "cli/image/build.h"

struct build_job {
	const char *label; /* shown with its steps */
	bool *awaits;      /* for each earlier job, whether that must end first */
	void *arg;
};

/** Called on any thread. It sees whatever the jobs that it has awaited have written. */
typedef int build_job_fn(void *arg, struct client *client, const struct build_observer *observer,
			 struct sw_error *err);

/** Returns once no job is running. The first failure cancels the others, and is the result. */
int build_batch_run(struct cli *cli, const struct build_job *jobs, size_t n, build_job_fn *run,
		    struct sw_error *err) SW_MUST_CHECK;
/** Whether any of the command's options asks for builds without a log. */
bool build_batch_is_quiet(const struct cli *cli);
