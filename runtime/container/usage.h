/**
 * Reads a container's resource usage from the kernel's counters. Supports cgroup v1, cgroup v2 and
 * hybrid setups.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct rt_usage {
	uint64_t cpu_ns;                     /* total CPU time so far */
	uint64_t memory_bytes;               /* excluding the inactive page cache */
	uint64_t memory_limit_bytes;         /* 0 if there is no limit */
	uint64_t received_bytes, sent_bytes; /* network traffic; 0 unless has_own_netns */
	uint64_t n_oom_kills;                /* set only by rt_read_final_usage */
	uint32_t n_processes;
	bool has_own_netns; /* false if the container uses the host's network namespace */
};

/**
 * Reads the usage of the container `id`, whose main process is `pid`, with all cgroups below its own.
 * Blocks briefly, so call it on a worker thread. A counter that can't be read is set to 0.
 */
void rt_read_usage(const char *id, pid_t pid, struct rt_usage *ret);

struct rt_container;
struct rt_exit;
/**
 * Reads what is left in the cgroup of a container that has just exited: its CPU time, its kills and, if it ran
 * out of memory, its limit and the peak of its memory. The rest is set to 0. It reads three of the
 * kernel's files at most, so the loop may call it.
 */
void rt_read_final_usage(const struct rt_container *c, const struct rt_exit *e,
			 struct rt_usage *ret);

/** What `swarmctl top` does not need. */
struct rt_usage_details {
	uint64_t cpu_user_ns, cpu_system_ns;
	uint64_t cpu_periods, cpu_throttled_periods, cpu_throttled_ns;
	uint64_t read_bytes, written_bytes; /* on all block devices */
	uint64_t memory_with_cache_bytes;
	char *memory_stat; /* the text of that file; the caller frees it */
	uint64_t n_oom_kills;
	uint64_t
		kernel_cache_bytes; /* file names and inodes, which the kernel drops when it must */
	uint64_t n_reads, n_writes; /* requests to block devices */
};
/** Like rt_read_usage. */
void rt_read_usage_details(const char *id, pid_t pid, struct rt_usage_details *ret);

/** The host's traffic, without the interfaces of Docker and those whose names begin with `own_prefix`. */
void rt_read_host_traffic(const char *own_prefix, uint64_t *ret_received_bytes,
			  uint64_t *ret_sent_bytes);

/** Adds up the bytes in io.stat, or in its counterpart in cgroup v1. Does no I/O. */
void rt_usage_parse_io(const char *text, uint64_t *ret_read_bytes, uint64_t *ret_written_bytes);
/**
 * Parses `text`, the contents of /proc/net/dev, and adds up the traffic of all interfaces except
 * loopback, and except those that begin with one of `skipped_prefixes`. That list ends with NULL,
 * and may be NULL. Does no I/O.
 */
void rt_usage_parse_net_dev(const char *text, const char *const *skipped_prefixes,
			    uint64_t *ret_received_bytes, uint64_t *ret_sent_bytes);
/**
 * Searches `text` for a line of the form "KEY NUMBER" and returns the number. Returns 0 if no line
 * has the given key. Does no I/O.
 */
uint64_t rt_usage_parse_field(const char *text, const char *key);
