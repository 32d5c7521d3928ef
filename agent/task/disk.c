/*
 * Watches the free space in the node's state directory. When space runs out, a thread searches for
 * the container or volume that uses the most space. The search is limited to one second. That is
 * enough in practice, because a disk that fills up quickly is usually filled by a few large files.
 */
#include "agent/task/disk.h"

#include "base/clock.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/strmap.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

enum {
	POLL_INTERVAL_MS = 500,
	SEARCH_TIMEOUT_MS = 1000, /* time limit for the whole search */
};

/*
 * The disk counts as full once its free space drops below FULL_THRESHOLD_BYTES. It continues to
 * count as full until the free space reaches RECOVERY_THRESHOLD_BYTES.
 *
 * Small disks get lower thresholds: at most 1/32 and 1/16 of the disk's size, respectively.
 */
#define FULL_THRESHOLD_BYTES     ((uint64_t)32 << 20)
#define RECOVERY_THRESHOLD_BYTES ((uint64_t)64 << 20)
enum { FULL_THRESHOLD_DIVISOR = 32, RECOVERY_THRESHOLD_DIVISOR = 16 };

struct disk_monitor {
	struct disk_monitor_env env;
	struct sw_timer timer;
	bool full, searching;
	char *full_message; /* NULL unless the disk is full */
	/* state of the search */
	struct sw_job job;
	struct sw_strmap task_names; /* container ID -> its task's name */
	uint64_t deadline_ms;
	char *largest_consumer; /* describes the largest task or volume so far */
	uint64_t largest_consumer_bytes;
};

static bool is_full(const struct disk_monitor *d)
{
	struct statvfs fs;
	uint64_t free_bytes, relative_threshold,
		absolute_threshold = d->full ? RECOVERY_THRESHOLD_BYTES : FULL_THRESHOLD_BYTES;

	if (statvfs(d->env.state_dir, &fs) != 0 || fs.f_blocks == 0)
		return false;
	free_bytes = (uint64_t)fs.f_bavail * fs.f_frsize;
	relative_threshold = (uint64_t)fs.f_blocks * fs.f_frsize /
			     (d->full ? RECOVERY_THRESHOLD_DIVISOR : FULL_THRESHOLD_DIVISOR);
	return free_bytes <
	       (relative_threshold < absolute_threshold ? relative_threshold : absolute_threshold);
}

/* ---- the search ---- */

/*
 * Measures the directory `path`. If it is the largest so far, stores its size and description in
 * `d`. Takes ownership of the description.
 */
static void measure_candidate(struct disk_monitor *d, const char *path, char *owned_description)
{
	struct sw_tree_usage usage = {0};

	sw_measure_tree(open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC), d->deadline_ms, &usage);
	if (usage.n_bytes > d->largest_consumer_bytes) {
		d->largest_consumer_bytes = usage.n_bytes;
		free(d->largest_consumer);
		d->largest_consumer = take_ptr(&owned_description);
	}
	free(owned_description);
}

static void search_in_thread(struct sw_job *j)
{
	struct disk_monitor *d = container_of(j, struct disk_monitor, job);
	char **volumes = NULL;
	struct sw_error ignored;

	d->deadline_ms = sw_mono_ms() + SEARCH_TIMEOUT_MS;
	for (size_t i = 0; i < d->task_names.n_entries; i++) {
		/* the container's writable layer and its log */
		static const char *const subdirectories[] = {"upper", "log"};

		for (size_t k = 0; k < SW_COUNT(subdirectories); k++) {
			sw_autofree char *path =
				sw_asprintf("%s/containers/containers/%s/%s", d->env.state_dir,
					    d->task_names.entries[i].key, subdirectories[k]);

			measure_candidate(
				d, path,
				sw_asprintf("task %s", (char *)d->task_names.entries[i].value));
		}
	}
	if (vol_list(d->env.volumes, &volumes, &ignored) != 0)
		return;
	for (char **volume = volumes; volume != NULL && *volume != NULL; volume++) {
		sw_autofree char *path =
			sw_asprintf("%s/volumes/%s/_data", d->env.state_dir, *volume);
		char **container_ids = vol_list_containers(d->env.volumes, *volume);
		const char *task_name = container_ids != NULL
						? sw_strmap_get(&d->task_names, container_ids[0])
						: NULL;

		measure_candidate(
			d, path,
			task_name != NULL
				? sw_asprintf("task %s (via volume %s)", task_name, *volume)
				: sw_asprintf("volume %s (not used by any task)", *volume));
		sw_strv_free(container_ids);
	}
	sw_strv_free(volumes);
}

static void disk_on_search_done(struct sw_job *j)
{
	struct disk_monitor *d = container_of(j, struct disk_monitor, job);

	d->searching = false;
	sw_strmap_fini(&d->task_names, free);
	d->task_names = (struct sw_strmap){0};
	if (!d->full)
		return;
	free(d->full_message);
	d->full_message = d->largest_consumer != NULL
				  ? sw_asprintf("the disk on node %s is full: %s takes up %.1f GB",
						d->env.hostname, d->largest_consumer,
						(double)d->largest_consumer_bytes / 1e9)
				  : sw_asprintf("the disk on node %s is full", d->env.hostname);
	sw_err("disk full", SW_STR("reason", d->full_message));
	d->env.on_change(d->env.arg, /* full */ true);
}

static void record_task_name(const Pb__TaskAssignment *a, const struct rt_container *c, void *arg)
{
	struct disk_monitor *d = arg;

	free(sw_strmap_set(&d->task_names, rt_container_id(c), task_display_name(a)));
}

static void start_search(struct disk_monitor *d)
{
	d->searching = true;
	d->largest_consumer_bytes = 0;
	free(take_ptr(&d->largest_consumer));
	tasks_for_each_container(d->env.tasks, record_task_name, d);
	sw_job_start_on_own_thread(&d->job, d->env.loop, NULL, search_in_thread,
				   disk_on_search_done);
}

/* ---- polling ---- */

static void disk_on_poll(struct sw_timer *t)
{
	struct disk_monitor *d = container_of(t, struct disk_monitor, timer);
	bool full = is_full(d);

	sw_timer_set(t, sw_ms_until_next_period(POLL_INTERVAL_MS));
	if (full == d->full || d->searching)
		return;
	d->full = full;
	if (full) {
		start_search(d);
		return;
	}
	free(take_ptr(&d->full_message));
	sw_info("disk no longer full");
	d->env.on_change(d->env.arg, /* full */ false);
}

struct disk_monitor *disk_monitor_new(const struct disk_monitor_env *env)
{
	struct disk_monitor *d = sw_new(struct disk_monitor);

	d->env = *env;
	sw_timer_init(&d->timer, env->loop, NULL, disk_on_poll);
	sw_timer_set(&d->timer, 0);
	return d;
}

const char *disk_full_message(const struct disk_monitor *d)
{
	return d->full_message;
}
