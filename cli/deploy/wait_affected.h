/** Leads a command that has changed something other than a service into the wait that `up` uses. */
#pragma once

#include "base/ordered_map.h"
#include "cli/client/waiting.h"

typedef bool service_filter_fn(const Pb__Service *s, const void *arg);

/**
 * Calls wait_until_converged for the services that `is_affected` selects, a stack at a time, and ends
 * with the first failure. Jobs are left out, because only a deploy or a schedule runs them.
 */
int wait_for_affected(struct waiting *waiting, service_filter_fn *is_affected, const void *arg,
		      struct sw_error *err) SW_MUST_CHECK;
/** The same for the services that mount one of these volumes or paths, whose list ends with NULL. */
int wait_for_data_users(struct waiting *waiting, char *const *names,
			struct sw_error *err) SW_MUST_CHECK;
/** The same for the services whose IDs are the keys of the map. */
int wait_for_listed(struct waiting *waiting, const struct ordered_map *ids,
		    struct sw_error *err) SW_MUST_CHECK;

/** The current content of a secret or config. */
struct file_version {
	bool is_secret;
	const char *name;
	uint64_t id;
	uint64_t earlier_id; /* the same, unless this command has stored new content */
};

/**
 * Waits until the services that have the file run with this version. That includes the jobs that it
 * makes run again. Fails if a service was rolled back to other content, even before this command.
 */
int wait_for_file_users(struct waiting *waiting, const struct file_version *version,
			struct sw_error *err) SW_MUST_CHECK;
