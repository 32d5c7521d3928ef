/*
 * Reads a container's CPU time, memory use and process count from its cgroups, and its network
 * traffic from /proc.
 */
#include "runtime/container/usage.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/container_internal.h"
#include "runtime/container/driver.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { TEXT_FILE_MAX_BYTES = 1 << 20 };

/* cgroup v1 reports "no limit" as a huge number, just below 2^63. */
#define NO_LIMIT_THRESHOLD (1ull << 62)

static char *read_text_or_empty(const char *dir, const char *name)
{
	sw_autofree char *path = sw_asprintf("%s/%s", dir, name);
	struct sw_error ignored;
	char *text = NULL;

	return sw_read_file(path, TEXT_FILE_MAX_BYTES, &text, NULL, &ignored) == 0 ? text
										   : sw_strdup("");
}

/* Returns the number in the file, or 0 if the file contains "max" or can't be read. */
static uint64_t read_number(const char *dir, const char *name)
{
	sw_autofree char *text = read_text_or_empty(dir, name);

	return strtoull(text, NULL, 10);
}

uint64_t rt_usage_parse_field(const char *text, const char *key)
{
	size_t key_len = strlen(key);

	for (const char *line = text; line != NULL; line = strchr(line, '\n')) {
		line += *line == '\n';
		if (strncmp(line, key, key_len) == 0 && line[key_len] == ' ')
			return strtoull(line + key_len + 1, NULL, 10);
	}
	return 0;
}

static bool has_any_prefix(const char *text, const char *const *prefixes)
{
	for (; prefixes != NULL && *prefixes != NULL; prefixes++)
		if (sw_skip_prefix(text, *prefixes) != NULL)
			return true;
	return false;
}

/*
 * /proc/net/dev has two header lines, then a line per interface: its name, eight receive counters
 * and eight transmit counters. In each group of eight, the first is the byte count.
 */
void rt_usage_parse_net_dev(const char *text, const char *const *skipped_prefixes,
			    uint64_t *ret_received_bytes, uint64_t *ret_sent_bytes)
{
	*ret_received_bytes = *ret_sent_bytes = 0;
	for (const char *line = text; line != NULL; line = strchr(line, '\n')) {
		uint64_t received, sent;
		const char *colon;

		line += *line == '\n' || *line == ' ';
		line += strspn(line, " ");
		colon = line + strcspn(line, ":\n");
		if (*colon != ':' || (colon - line == 2 && strncmp(line, "lo", 2) == 0) ||
		    has_any_prefix(line, skipped_prefixes) ||
		    sscanf(colon + 1, "%" SCNu64 " %*u %*u %*u %*u %*u %*u %*u %" SCNu64, &received,
			   &sent) != 2)
			continue;
		*ret_received_bytes += received;
		*ret_sent_bytes += sent;
	}
}

static uint64_t read_memory_limit(const char *cgroup_dir, bool is_cgroup_v2)
{
	uint64_t limit =
		read_number(cgroup_dir, is_cgroup_v2 ? "memory.max" : "memory.limit_in_bytes");

	return limit < NO_LIMIT_THRESHOLD ? limit : 0;
}

static void read_memory(const char *id, pid_t pid, bool is_cgroup_v2, struct rt_usage *u)
{
	sw_autofree char *cgroup_dir = rt_own_cgroup(id, pid, "memory"), *stat_text = NULL;
	uint64_t inactive_cache_bytes;

	if (cgroup_dir == NULL)
		return;
	stat_text = read_text_or_empty(cgroup_dir, "memory.stat");
	inactive_cache_bytes = rt_usage_parse_field(
		stat_text, is_cgroup_v2 ? "inactive_file" : "total_inactive_file");
	u->memory_bytes =
		read_number(cgroup_dir, is_cgroup_v2 ? "memory.current" : "memory.usage_in_bytes");
	u->memory_bytes -=
		inactive_cache_bytes < u->memory_bytes ? inactive_cache_bytes : u->memory_bytes;
	u->memory_limit_bytes = read_memory_limit(cgroup_dir, is_cgroup_v2);
}

static void read_cpu(const char *cgroup_dir, bool is_cgroup_v2, struct rt_usage *u)
{
	sw_autofree char *stat_text = NULL;

	if (cgroup_dir == NULL)
		return;
	if (!is_cgroup_v2) {
		u->cpu_ns = read_number(cgroup_dir, "cpuacct.usage");
		return;
	}
	stat_text = read_text_or_empty(cgroup_dir, "cpu.stat");
	u->cpu_ns = rt_usage_parse_field(stat_text, "usage_usec") * 1000;
}

static void read_process_count(const char *id, pid_t pid, struct rt_usage *u)
{
	sw_autofree char *cgroup_dir = rt_own_cgroup(id, pid, "pids");

	if (cgroup_dir != NULL)
		u->n_processes = (uint32_t)read_number(cgroup_dir, "pids.current");
}

static void read_network(pid_t pid, struct rt_usage *u)
{
	sw_autofree char *proc_dir = sw_asprintf("/proc/%d", (int)pid), *text = NULL;
	sw_autofree char *netns_path = sw_asprintf("%s/ns/net", proc_dir);
	struct stat container_netns, host_netns;

	u->has_own_netns = stat(netns_path, &container_netns) == 0 &&
			   stat("/proc/self/ns/net", &host_netns) == 0 &&
			   container_netns.st_ino != host_netns.st_ino;
	if (!u->has_own_netns)
		return;
	text = read_text_or_empty(proc_dir, "net/dev");
	rt_usage_parse_net_dev(text, NULL, &u->received_bytes, &u->sent_bytes);
}

void rt_read_host_traffic(const char *own_prefix, uint64_t *ret_received_bytes,
			  uint64_t *ret_sent_bytes)
{
	/* What passes these interfaces either stays on the host, or passes another one too. */
	const char *const inner_prefixes[] = {"veth", "docker", "br-", own_prefix, NULL};
	sw_autofree char *text = read_text_or_empty("/proc/self", "net/dev");

	rt_usage_parse_net_dev(text, inner_prefixes, ret_received_bytes, ret_sent_bytes);
}

void rt_read_usage(const char *id, pid_t pid, struct rt_usage *ret)
{
	sw_autofree char *cpu_dir = rt_own_cgroup(id, pid, "cpuacct");
	bool is_cgroup_v2 = rt_has_cgroup_v2();

	*ret = (struct rt_usage){0};
	read_memory(id, pid, is_cgroup_v2, ret);
	read_cpu(cpu_dir, is_cgroup_v2, ret);
	read_process_count(id, pid, ret);
	read_network(pid, ret);
}

/* The peak includes the page cache, so it means something only if the kernel had to drop that. */
void rt_read_final_usage(const struct rt_container *c, const struct rt_exit *e,
			 struct rt_usage *ret)
{
	const char *dir = c->record.memory_cgroup, *v1_name;
	sw_autofree char *v1_cpu_dir = NULL;
	bool is_v2 = rt_has_cgroup_v2();

	*ret = (struct rt_usage){0};
	if (dir == NULL)
		return;
	if ((v1_name = sw_skip_prefix(dir, "/sys/fs/cgroup/memory/")) != NULL)
		v1_cpu_dir = sw_asprintf("/sys/fs/cgroup/cpuacct/%s", v1_name);
	read_cpu(is_v2 ? dir : v1_cpu_dir, is_v2, ret);
	sw_autofree char *events =
		read_text_or_empty(dir, is_v2 ? "memory.events" : "memory.oom_control");

	ret->n_oom_kills = rt_usage_parse_field(events, "oom_kill");
	if (!e->oom_killed && ret->n_oom_kills == 0)
		return;
	ret->memory_limit_bytes = read_memory_limit(dir, is_v2);
	/* Linux has had memory.peak since 5.19. */
	ret->memory_bytes = read_number(dir, is_v2 ? "memory.peak" : "memory.max_usage_in_bytes")
				    ?: ret->memory_limit_bytes;
}

/* ---- details ---- */

static uint64_t sum_numbers_after(const char *text, const char *word)
{
	uint64_t sum = 0;

	for (const char *p = text; (p = strstr(p, word)) != NULL;)
		sum += strtoull(p += strlen(word), NULL, 10);
	return sum;
}

/* A line is "8:0 rbytes=1 wbytes=2 …" in cgroup v2, and "8:0 Read 1" in v1. */
void rt_usage_parse_io(const char *text, uint64_t *ret_read_bytes, uint64_t *ret_written_bytes)
{
	*ret_read_bytes = sum_numbers_after(text, " rbytes=") + sum_numbers_after(text, " Read ");
	*ret_written_bytes =
		sum_numbers_after(text, " wbytes=") + sum_numbers_after(text, " Write ");
}

static char *read_cgroup_file(const char *id, pid_t pid, const char *controller, const char *name)
{
	sw_autofree char *dir = rt_own_cgroup(id, pid, controller);

	return dir != NULL ? read_text_or_empty(dir, name) : sw_strdup("");
}

/* cgroup v1 tells only the sum of the kernel's memory. Where that is large, it is mostly cache. */
static uint64_t read_kernel_cache(const char *id, pid_t pid, bool is_v2, const char *memory_stat)
{
	if (is_v2)
		return rt_usage_parse_field(memory_stat, "slab_reclaimable");
	sw_autofree char *text = read_cgroup_file(id, pid, "memory", "memory.kmem.usage_in_bytes");

	return strtoull(text, NULL, 10);
}

static void count_requests(const char *id, pid_t pid, bool is_v2, const char *io_stat,
			   struct rt_usage_details *ret)
{
	if (is_v2) {
		ret->n_reads = sum_numbers_after(io_stat, " rios=");
		ret->n_writes = sum_numbers_after(io_stat, " wios=");
		return;
	}
	sw_autofree char *text =
		read_cgroup_file(id, pid, "blkio", "blkio.throttle.io_serviced_recursive");

	rt_usage_parse_io(text, &ret->n_reads, &ret->n_writes);
}

void rt_read_usage_details(const char *id, pid_t pid, struct rt_usage_details *ret)
{
	bool is_v2 = rt_has_cgroup_v2();
	sw_autofree char *events =
		read_cgroup_file(id, pid, "memory", is_v2 ? "memory.events" : "memory.oom_control");
	sw_autofree char *cpu = read_cgroup_file(id, pid, "cpu", "cpu.stat");
	sw_autofree char *io = read_cgroup_file(
		id, pid, "blkio", is_v2 ? "io.stat" : "blkio.throttle.io_service_bytes_recursive");
	sw_autofree char *memory = read_cgroup_file(
		id, pid, "memory", is_v2 ? "memory.current" : "memory.usage_in_bytes");
	sw_autofree char *v1_times =
		is_v2 ? NULL : read_cgroup_file(id, pid, "cpuacct", "cpuacct.stat");
	uint64_t tick_ns = 1000000000 / (uint64_t)sysconf(_SC_CLK_TCK);

	ret->cpu_user_ns = is_v2 ? rt_usage_parse_field(cpu, "user_usec") * 1000
				 : rt_usage_parse_field(v1_times, "user") * tick_ns;
	ret->cpu_system_ns = is_v2 ? rt_usage_parse_field(cpu, "system_usec") * 1000
				   : rt_usage_parse_field(v1_times, "system") * tick_ns;
	ret->cpu_periods = rt_usage_parse_field(cpu, "nr_periods");
	ret->cpu_throttled_periods = rt_usage_parse_field(cpu, "nr_throttled");
	ret->cpu_throttled_ns = is_v2 ? rt_usage_parse_field(cpu, "throttled_usec") * 1000
				      : rt_usage_parse_field(cpu, "throttled_time");
	rt_usage_parse_io(io, &ret->read_bytes, &ret->written_bytes);
	count_requests(id, pid, is_v2, io, ret);
	ret->memory_with_cache_bytes = strtoull(memory, NULL, 10);
	ret->n_oom_kills = rt_usage_parse_field(events, "oom_kill");
	ret->memory_stat = read_cgroup_file(id, pid, "memory", "memory.stat");
	ret->kernel_cache_bytes = read_kernel_cache(id, pid, is_v2, ret->memory_stat);
}
