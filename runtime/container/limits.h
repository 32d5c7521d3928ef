/** Applies a task's limits, under cgroup v1 or v2. */
#pragma once

#include "base/buf.h"
#include "base/json.h"
#include "proto/types.pb-c.h"

/** Returns linux.resources for config.json, without the device rules. `limits` may be NULL. */
json_t *rt_limits_to_oci(const Pb__Resources *limits, bool host_has_swap);
/** Fails if `cpuset` has a CPU that the list in the file `online_path` lacks. */
int rt_limits_check_cpuset(const char *cpuset, const char *online_path,
			   struct sw_error *err) SW_MUST_CHECK;

/** A container's cgroup directories. Each is NULL if the node lacks the controller. */
struct rt_cgroups {
	bool is_v2;
	const char *memory, *io;
};

/**
 * Sets the limits on swap and disk I/O, between a container's creation and its start. The OCI
 * runtime can't be left to do this: support depends on the kernel and on each disk's scheduler, and
 * only an attempt shows it. What the container can run without is described in `warnings`.
 */
int rt_limits_write(const Pb__Resources *limits, const struct rt_cgroups *cgroups,
		    struct sw_buf *warnings, struct sw_error *err) SW_MUST_CHECK;
/**
 * Under cgroup v1, a memory limit can't be raised past the limit on memory and swap together. This
 * removes the latter, so call it only before setting both.
 */
void rt_limits_lift_swap(const struct rt_cgroups *cgroups);
void rt_limits_lift_pids(const char *cgroup);
void rt_limits_lift_cpu(const char *cgroup, bool is_v2);
bool rt_host_has_swap(void);
