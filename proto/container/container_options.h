/**
 * Parses and checks a container's low-level options: limits, mount options, device rules and
 * annotations. Clients, managers and agents all use these functions, so they agree on what is valid.
 */
#pragma once

#include "base/error.h"
#include "proto/types.pb-c.h"

#include <stdbool.h>

enum {
	CPU_PERIOD_DEFAULT_US = 100000,
	CPU_PERIOD_MIN_US = 1000, /* also the smallest quota */
	CPU_PERIOD_MAX_US = 1000000,
	BLOCK_IO_WEIGHT_MIN = 10,
	BLOCK_IO_WEIGHT_MAX = 1000,
	DEVICE_NUMBER_ANY = -1,
};

/** In a running task's message, this precedes the limits that its node could not apply. */
#define NOT_APPLIED_PREFIX "not applied: "

/** Adds options such as "size=64m,exec,uid=70" to a tmpfs mount. Defaults are not stored. */
int tmpfs_parse_options(Pb__Mount *m, const char *text, struct sw_error *err) SW_MUST_CHECK;

struct device_rule {
	char type; /* 'a' (all), 'b' or 'c' */
	int major, minor;
	char access[4];
};
/** Parses a rule for the device cgroup, such as "c 189:* rwm". */
int device_rule_parse(const char *text, struct device_rule *ret,
		      struct sw_error *err) SW_MUST_CHECK;

enum { CPUSET_SIZE = 1024 };
struct cpuset {
	bool has[CPUSET_SIZE];
};
/** Parses a list of CPUs, such as "0-2,5". */
int cpuset_parse(const char *text, struct cpuset *ret, struct sw_error *err) SW_MUST_CHECK;
/** Converts a quota per period to a CPU limit, in such a way that cpu_quota_of gives it back. */
uint64_t cpu_quota_to_nano_cpus(uint32_t quota_us, uint64_t period_us);
uint64_t cpu_quota_of(const Pb__Resources *limits);
int check_swap_limit(const Pb__Resources *limits, struct sw_error *err) SW_MUST_CHECK;

/** Whether the annotation would instruct the agent or the OCI runtime, and so bypass a grant. */
bool annotation_is_reserved(const char *key);

/** Checks all of these options in a task's spec, and its seccomp profile. */
int task_check_options(const Pb__TaskSpec *task, struct sw_error *err) SW_MUST_CHECK;
