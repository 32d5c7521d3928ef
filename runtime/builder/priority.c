#include "runtime/builder/priority.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/container/container_options.h"
#include "runtime/container/driver.h"
#include "runtime/container/limits.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/ioprio.h>
#include <signal.h>
#include <sys/syscall.h>

enum {
	OOM_SCORE_HIGHEST = 1000,
	CPU_SHARES_LOWEST = 2, /* a weight of 1 under cgroup v2 */
	IO_LEVEL_LOWEST = 7,
	TEXT_MAX_BYTES = 64 << 10,
	LOG_RECORD_MAX_BYTES = 8192,
	LOG_RECORDS_MAX = 100000,
};

/* The idle class could starve this thread while it holds the image store's lock. */
void priority_lower_for_thread(void)
{
	(void)syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0,
		      IOPRIO_PRIO_VALUE(IOPRIO_CLASS_BE, IO_LEVEL_LOWEST));
}

void priority_lower_in_spec(Pb__TaskSpec *task)
{
	task->container->oom_score_adj = OOM_SCORE_HIGHEST;
	task->limits->cpu_shares = CPU_SHARES_LOWEST;
}

static uint64_t count_host_kills(void)
{
	sw_autofree char *text = NULL;
	const char *field;

	if (sw_read_file("/proc/vmstat", TEXT_MAX_BYTES, &text, NULL, NULL) != 0)
		return 0;
	field = strstr(text, "\noom_kill ");
	return field != NULL ? strtoull(field + strlen("\noom_kill "), NULL, 10) : 0;
}

struct priority_watch priority_watch_begin(const char *cgroup)
{
	bool is_v2 = rt_has_cgroup_v2();
	struct priority_watch w = {
		.cgroup = cgroup,
		.memory_dir = sw_asprintf("/sys/fs/cgroup/%s%s", is_v2 ? "" : "memory/", cgroup),
		.io_dir = sw_asprintf("/sys/fs/cgroup/%s%s", is_v2 ? "" : "blkio/", cgroup),
		.n_host_kills = count_host_kills(),
		.kernel_log_fd = open("/dev/kmsg", O_RDONLY | O_NONBLOCK | O_CLOEXEC)};

	if (w.kernel_log_fd >= 0)
		(void)lseek(w.kernel_log_fd, 0, SEEK_END);
	return w;
}

/* The OCI runtime would refuse to start on a node whose I/O scheduler has no weights. */
static void lower_io_weight(const char *dir)
{
	const struct rt_cgroups cgroups = {.is_v2 = rt_has_cgroup_v2(), .io = dir};
	sw_auto(sw_buf) struct sw_buf ignored = SW_BUF_INIT(TEXT_MAX_BYTES);
	Pb__Resources limits = PB__RESOURCES__INIT;
	Pb__BlockIo io = PB__BLOCK_IO__INIT;

	io.weight = BLOCK_IO_WEIGHT_MIN;
	limits.block_io = &io;
	(void)!rt_limits_write(&limits, &cgroups, &ignored, NULL);
}

void priority_watch_poll(struct priority_watch *w)
{
	uint64_t n_host_kills = count_host_kills();

	if (!w->has_io_weight && sw_path_exists(w->io_dir)) {
		lower_io_weight(w->io_dir);
		w->has_io_weight = true;
	}
	w->ran_out_of_memory |= rt_cgroup_oom_kill_count(w->memory_dir) > 0;
	if (sw_path_exists(w->memory_dir))
		w->n_host_kills = n_host_kills;
}

static bool is_victim_in_kernel_log(const struct priority_watch *w)
{
	sw_autofree char *victim = sw_asprintf("task_memcg=%s", w->cgroup);
	char record[LOG_RECORD_MAX_BYTES];

	for (int i = 0; w->kernel_log_fd >= 0 && i < LOG_RECORDS_MAX; i++) {
		ssize_t n = read(w->kernel_log_fd, record, sizeof record);

		if (n > 0 && memmem(record, (size_t)n, victim, strlen(victim)) != NULL)
			return true;
		if (n <= 0 && errno != EPIPE) /* EPIPE: older records were overwritten */
			break;
	}
	return false;
}

/*
 * The runtime removes the cgroup, with its count of kills, as soon as the step ends. A kill since the
 * last poll shows only in the host's count, and needs a second sign that it was this step's.
 */
bool priority_watch_end(struct priority_watch *w, int exit_code)
{
	if (!w->ran_out_of_memory && count_host_kills() > w->n_host_kills)
		w->ran_out_of_memory = exit_code == 128 + SIGKILL || is_victim_in_kernel_log(w);
	sw_close_fd(&w->kernel_log_fd);
	free(w->memory_dir);
	free(w->io_dir);
	return w->ran_out_of_memory;
}
