/*
 * Reads a container's CPU time, memory use and process count from its cgroups, and its network
 * traffic from /proc.
 */
#include "runtime/container/usage.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/driver.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

enum { TEXT_FILE_MAX_BYTES = 1 << 20 };

/* cgroup v1 reports "no limit" as a huge number, just below 2^63. */
#define NO_LIMIT_THRESHOLD (1ull << 62)

static char *read_text(const char *folder, const char *name)
{
	sw_autofree char *path = sw_asprintf("%s/%s", folder, name);
	struct sw_error ignored;
	char *text = NULL;

	return sw_read_file(path, TEXT_FILE_MAX_BYTES, &text, NULL, &ignored) == 0 ? text
										   : sw_strdup("");
}

/* Returns the number in the file, or 0 if the file contains "max" or can't be read. */
static uint64_t read_number(const char *folder, const char *name)
{
	sw_autofree char *text = read_text(folder, name);

	return strtoull(text, NULL, 10);
}

uint64_t rt_usage_parse_field(const char *text, const char *key)
{
	size_t n = strlen(key);

	for (const char *line = text; line != NULL; line = strchr(line, '\n')) {
		line += *line == '\n';
		if (strncmp(line, key, n) == 0 && line[n] == ' ')
			return strtoull(line + n + 1, NULL, 10);
	}
	return 0;
}

/*
 * /proc/net/dev has two header lines, then a line per interface: its name, eight receive counters
 * and eight transmit counters. Each group begins with the byte count.
 */
void rt_usage_parse_net(const char *text, uint64_t *ret_received, uint64_t *ret_sent)
{
	*ret_received = *ret_sent = 0;
	for (const char *line = text; line != NULL; line = strchr(line, '\n')) {
		uint64_t received, sent;
		const char *colon;

		line += *line == '\n' || *line == ' ';
		line += strspn(line, " ");
		colon = line + strcspn(line, ":\n");
		if (*colon != ':' || (colon - line == 2 && strncmp(line, "lo", 2) == 0) ||
		    sscanf(colon + 1, "%" SCNu64 " %*u %*u %*u %*u %*u %*u %*u %" SCNu64, &received,
			   &sent) != 2)
			continue;
		*ret_received += received;
		*ret_sent += sent;
	}
}

static void read_memory(pid_t pid, bool is_cgroup_v2, struct rt_usage *u)
{
	sw_autofree char *folder = rt_cgroup_path(pid, "memory"), *stat = NULL;
	uint64_t inactive_cache_bytes;

	if (folder == NULL)
		return;
	stat = read_text(folder, "memory.stat");
	inactive_cache_bytes =
		rt_usage_parse_field(stat, is_cgroup_v2 ? "inactive_file" : "total_inactive_file");
	u->memory_bytes =
		read_number(folder, is_cgroup_v2 ? "memory.current" : "memory.usage_in_bytes");
	u->memory_bytes -=
		inactive_cache_bytes < u->memory_bytes ? inactive_cache_bytes : u->memory_bytes;
	u->memory_limit =
		read_number(folder, is_cgroup_v2 ? "memory.max" : "memory.limit_in_bytes");
	if (u->memory_limit >= NO_LIMIT_THRESHOLD)
		u->memory_limit = 0;
}

static void read_cpu(pid_t pid, bool is_cgroup_v2, struct rt_usage *u)
{
	sw_autofree char *folder = rt_cgroup_path(pid, "cpuacct"), *stat = NULL;

	if (folder == NULL)
		return;
	if (!is_cgroup_v2) {
		u->cpu_ns = read_number(folder, "cpuacct.usage");
		return;
	}
	stat = read_text(folder, "cpu.stat");
	u->cpu_ns = rt_usage_parse_field(stat, "usage_usec") * 1000;
}

static void read_process_count(pid_t pid, struct rt_usage *u)
{
	sw_autofree char *folder = rt_cgroup_path(pid, "pids");

	if (folder != NULL)
		u->n_processes = (uint32_t)read_number(folder, "pids.current");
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
	text = read_text(proc_dir, "net/dev");
	rt_usage_parse_net(text, &u->received_bytes, &u->sent_bytes);
}

void rt_read_usage(pid_t pid, struct rt_usage *ret)
{
	bool is_cgroup_v2 = rt_has_cgroup_v2();

	*ret = (struct rt_usage){0};
	read_memory(pid, is_cgroup_v2, ret);
	read_cpu(pid, is_cgroup_v2, ret);
	read_process_count(pid, ret);
	read_network(pid, ret);
}
