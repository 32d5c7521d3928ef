#include "runtime/container/processes.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "runtime/container/driver.h"

#include <dirent.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* A container can make its process list arbitrarily large, and the list must fit in one message. */
enum { PROC_FILE_BYTES_MAX = 16 << 10, LIST_BYTES_MAX = 3 << 20, BYTES_PER_ENTRY = 32 };
/* Positions in /proc/PID/stat, counted from the end of the name. */
enum {
	STAT_STATE = 1,
	STAT_PARENT = 2,
	STAT_TERMINAL = 5,
	STAT_USER_TICKS = 12,
	STAT_SYSTEM_TICKS = 13,
	STAT_START_TICKS = 20,
};

/*
 * Reads /proc/PID/FILE, replacing NUL separators with spaces. The text is truncated to
 * PROC_FILE_BYTES_MAX. Returns NULL if the process has exited.
 */
static char *read_proc_file(uint64_t pid, const char *file)
{
	sw_autofree char *path = sw_asprintf("/proc/%u/%s", (unsigned)pid, file);
	FILE *in = fopen(path, "re");
	char *text;
	size_t n;

	if (in == NULL)
		return NULL;
	text = sw_alloc(PROC_FILE_BYTES_MAX + 1);
	n = fread(text, 1, PROC_FILE_BYTES_MAX, in);
	if (ferror(in))
		free(take_ptr(&text));
	fclose(in);
	for (size_t i = 0; text != NULL && i + 1 < n; i++)
		if (text[i] == 0)
			text[i] = ' ';
	return text;
}

/* Returns the fields from the end of the process's name on. `line` is NULL if the process is gone. */
static char **split_stat_line(const char *line)
{
	/* The name, which may hold anything, ends with the last ")". */
	const char *end_of_name = line != NULL ? strrchr(line, ')') : NULL;

	return sw_strv_split(end_of_name ?: "", ' ');
}

/* Returns NULL if the process has exited. */
static Pb__TaskProcess *describe_process(uint64_t pid)
{
	sw_autofree char *stat_line = read_proc_file(pid, "stat"),
			 *command = read_proc_file(pid, "cmdline"),
			 *dir = sw_asprintf("/proc/%u", (unsigned)pid);
	sw_autostrv char **fields = split_stat_line(stat_line);
	uint64_t parent_pid, terminal, user_ticks, system_ticks, start_ticks;
	struct timespec uptime = {0};
	Pb__TaskProcess *p;
	struct stat st;

	if (command == NULL || stat(dir, &st) != 0 || sw_strv_len(fields) <= STAT_START_TICKS ||
	    !sw_parse_u64(fields[STAT_TERMINAL], UINT32_MAX, &terminal) ||
	    !sw_parse_u64(fields[STAT_START_TICKS], INT64_MAX / 1000, &start_ticks) ||
	    !sw_parse_u64(fields[STAT_PARENT], INT32_MAX, &parent_pid) ||
	    !sw_parse_u64(fields[STAT_USER_TICKS], INT64_MAX, &user_ticks) ||
	    !sw_parse_u64(fields[STAT_SYSTEM_TICKS], INT64_MAX, &system_ticks))
		return NULL;
	p = msg_new(&pb__task_process__descriptor);
	p->uid = st.st_uid;
	p->pid = (uint32_t)pid;
	p->parent_pid = (uint32_t)parent_pid;
	p->cpu_seconds = (user_ticks + system_ticks) / (unsigned long)sysconf(_SC_CLK_TCK);
	p->terminal = (uint32_t)terminal;
	clock_gettime(CLOCK_BOOTTIME, &uptime);
	p->started_ms = sw_wall_ms() - uptime.tv_sec * 1000 - uptime.tv_nsec / 1000000 +
			(int64_t)start_ticks * 1000 / sysconf(_SC_CLK_TCK);
	p->command = (ProtobufCBinaryData){strlen(command), (uint8_t *)sw_strdup(command)};
	return p;
}

void rt_list_processes(pid_t main_pid, Pb__TaskUsage *ret)
{
	sw_autofree char *main_cgroups = read_proc_file((uint64_t)main_pid, "cgroup");
	DIR *proc = main_cgroups != NULL ? opendir("/proc") : NULL;
	size_t n_bytes = 0;

	if (proc == NULL)
		return;
	for (const struct dirent *e; !ret->process_list_is_cut && (e = readdir(proc)) != NULL;) {
		sw_autofree char *cgroups = NULL;
		Pb__TaskProcess *p;
		uint64_t pid;

		if (!sw_parse_u64(e->d_name, INT32_MAX, &pid) ||
		    (cgroups = read_proc_file(pid, "cgroup")) == NULL ||
		    !sw_streq(cgroups, main_cgroups) || (p = describe_process(pid)) == NULL)
			continue;
		msg_add(&ret->process_list, &ret->n_process_list, p);
		n_bytes += BYTES_PER_ENTRY + p->command.len;
		ret->process_list_is_cut = n_bytes > LIST_BYTES_MAX;
	}
	closedir(proc);
}

/* Returns 0 unless the process is a zombie. */
static uint64_t find_parent_of_zombie(uint64_t pid)
{
	sw_autofree char *stat_line = read_proc_file(pid, "stat");
	sw_autostrv char **fields = split_stat_line(stat_line);
	uint64_t parent_pid;

	if (sw_strv_len(fields) <= STAT_PARENT || !sw_streq(fields[STAT_STATE], "Z"))
		return 0;
	return sw_parse_u64(fields[STAT_PARENT], INT32_MAX, &parent_pid) ? parent_pid : 0;
}

/* A zombie has left its cgroup, so only its parent tells whose it is. */
void rt_count_zombies(const pid_t *main_pids, Pb__TaskUsage *const *tasks, size_t n)
{
	DIR *proc = opendir("/proc");

	if (proc == NULL)
		return;
	for (const struct dirent *e; (e = readdir(proc)) != NULL;) {
		uint64_t pid;

		if (!sw_parse_u64(e->d_name, INT32_MAX, &pid))
			continue;
		uint64_t parent_pid = find_parent_of_zombie(pid);

		for (size_t i = 0; parent_pid != 0 && i < n; i++)
			tasks[i]->zombies += (uint64_t)main_pids[i] == parent_pid;
	}
	closedir(proc);
}

static void count_state(pid_t pid, void *arg)
{
	struct rt_process_states *counts = arg;
	sw_autofree char *stat_line = read_proc_file((uint64_t)pid, "stat");
	sw_autostrv char **fields = split_stat_line(stat_line);
	const char *state = sw_strv_len(fields) > STAT_STATE ? fields[STAT_STATE] : "";

	counts->n_running += sw_streq(state, "R");
	counts->n_sleeping += sw_streq(state, "S");
	counts->n_uninterruptible += sw_streq(state, "D");
	counts->n_stopped += sw_streq(state, "T") || sw_streq(state, "t");
}

void rt_count_process_states(const char *id, pid_t pid, struct rt_process_states *ret)
{
	sw_autofree char *dir = rt_own_cgroup(id, pid, "memory");

	*ret = (struct rt_process_states){0};
	if (dir != NULL)
		(void)rt_cgroup_for_each_process(dir, count_state, ret);
}
