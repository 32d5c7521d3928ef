#include "agent/task/log_keeper.h"

#include "base/clock.h"
#include "base/disk_space.h"
#include "base/id.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/log/reader.h"

enum {
	POLL_INTERVAL_MS = 2000,
	SWEEP_INTERVAL_MS = 600000,
	/* On a disk that stays short of space, a sweep that found nothing is not repeated at once. */
	FUTILE_SWEEP_INTERVAL_MS = 10000,
	SPARED_BYTES = 1 << 20,
};

/*
 * Logs give way to keep this much of the disk free, or a tenth of a small disk. Tasks suffer only
 * far below that (disk.c).
 */
#define RESERVE_BYTES ((uint64_t)2 << 30)

struct log_keeper {
	struct log_keeper_env env;
	struct sw_timer timer;
	bool has_new_logs, must_forget, is_sweeping;
	uint64_t swept_ms; /* when the last sweep began */
	/* state of the job */
	struct sw_job job;
	bool is_forgetting;
	struct log_limits limits;
	struct live_log *live;
	size_t n_live;
	uint64_t n_freed_bytes;
};

int log_keeper_files_per_container(uint64_t max_service_bytes)
{
	uint64_t n = max_service_bytes / 2 / RT_DEFAULT_LOG_FILE_BYTES;

	if (n > LOG_FILES_MAX)
		return LOG_FILES_MAX;
	return n > RT_DEFAULT_LOG_FILES ? (int)n : RT_DEFAULT_LOG_FILES;
}

/* Task records are not synced, so a power failure may leave a container without one. */
static bool find_owner_by_labels(const struct rt_container *c, struct log_owner *owner)
{
	uint64_t slot;

	if (!sw_parse_u64(rt_label(c, LOG_SLOT_LABEL) ?: "", UINT32_MAX, &slot))
		return false;
	owner->service = rt_label(c, "com.docker.swarm.service.name") ?: "";
	owner->stack = rt_label(c, STACK_LABEL) ?: "";
	owner->slot = (uint32_t)slot;
	return true;
}

/* As in Docker, the log of a standalone container lives exactly as long as the container. */
static char *kept_dir_of(const struct log_keeper *k, const struct rt_container *c)
{
	struct log_owner owner = {0};
	struct sw_error ignored;
	Pb__Container task;
	bool is_kept;

	if (k->env.max_age_ms == 0 || !sw_id_parse(rt_container_id(c), &owner.task_id))
		return NULL;
	if (tasks_describe(k->env.tasks, owner.task_id, &task, &ignored) == 0) {
		owner = log_owner_of(task.assignment);
		is_kept = task.revision->task->standalone == NULL;
	} else {
		is_kept = find_owner_by_labels(c, &owner);
	}
	return is_kept ? log_store_dir_of(k->env.state_dir, &owner) : NULL;
}

char *log_keeper_accept(struct log_keeper *k, const struct rt_container *c)
{
	k->has_new_logs = true;
	return kept_dir_of(k, c);
}

static bool wants_all(const char *service, const char *stack, void *arg)
{
	(void)service, (void)stack, (void)arg;
	return true;
}

static void sweep_in_thread(struct sw_job *j)
{
	static const struct log_store_visitor all = {.wants = wants_all};
	struct log_keeper *k = container_of(j, struct log_keeper, job);
	struct sw_error err;

	if (k->is_forgetting && log_store_remove(k->env.state_dir, &all, NULL, &err) != 0)
		sw_warn("can't delete the retained logs", SW_ERR(&err));
	k->n_freed_bytes = log_store_sweep(k->env.state_dir, &k->limits, k->live, k->n_live);
}

static void start_sweep(struct log_keeper *k, uint64_t bytes_to_free, uint64_t spared_bytes);

static void keeper_on_swept(struct sw_job *j)
{
	struct log_keeper *k = container_of(j, struct log_keeper, job);

	if (k->limits.bytes_to_free > 0 && k->n_freed_bytes > 0)
		sw_info("deleted old logs to free disk space", SW_INT("bytes", k->n_freed_bytes));
	for (size_t i = 0; i < k->n_live; i++) {
		free(k->live[i].path);
		free(k->live[i].kept_dir);
	}
	free(take_ptr(&k->live));
	k->n_live = 0;
	k->is_sweeping = false;
	if (k->must_forget)
		start_sweep(k, 0, 0);
}

static void note_live_log(const Pb__TaskAssignment *a, const struct rt_container *c, void *arg)
{
	struct log_keeper *k = arg;
	char *kept_dir = kept_dir_of(k, c);

	(void)a;
	if (kept_dir != NULL)
		k->live[k->n_live++] = (struct live_log){sw_strdup(rt_log_path(c)), kept_dir};
}

static void start_sweep(struct log_keeper *k, uint64_t bytes_to_free, uint64_t spared_bytes)
{
	k->is_sweeping = true;
	k->is_forgetting = k->must_forget;
	k->has_new_logs = k->must_forget = false;
	k->swept_ms = sw_mono_ms();
	k->limits = (struct log_limits){.now_ms = sw_wall_ms(),
					.max_age_ms = k->env.max_age_ms,
					.max_service_bytes = k->env.max_service_bytes,
					.bytes_to_free = bytes_to_free,
					.spared_bytes = spared_bytes};
	k->live = sw_new_n(struct live_log, tasks_count(k->env.tasks) + 1);
	tasks_for_each_container(k->env.tasks, note_live_log, k);
	sw_job_start_on_own_thread(&k->job, k->env.loop, NULL, sweep_in_thread, keeper_on_swept);
}

void log_keeper_forget_cluster(struct log_keeper *k)
{
	k->must_forget = true;
	if (!k->is_sweeping)
		start_sweep(k, 0, 0);
}

static void keeper_on_poll(struct sw_timer *t)
{
	struct log_keeper *k = container_of(t, struct log_keeper, timer);
	uint64_t reserve = 0, free_bytes = 0, interval_ms = SWEEP_INTERVAL_MS;
	struct sw_disk_space fs;

	sw_timer_set(t, sw_ms_until_next_period(POLL_INTERVAL_MS));
	if (k->is_sweeping)
		return;
	/* Only bytes count here: to delete all logs would free next to no inodes. */
	if (sw_disk_space_in(k->env.state_dir, &fs)) {
		free_bytes = fs.free_bytes;
		reserve = fs.total_bytes / 10;
		reserve = reserve < RESERVE_BYTES ? reserve : RESERVE_BYTES;
	}
	if (free_bytes < reserve)
		interval_ms = k->n_freed_bytes > 0 ? 0 : FUTILE_SWEEP_INTERVAL_MS;
	if (k->env.max_age_ms > 0 && (uint64_t)k->env.max_age_ms < interval_ms)
		interval_ms = (uint64_t)k->env.max_age_ms;
	if (k->has_new_logs || sw_mono_ms() - k->swept_ms >= interval_ms)
		start_sweep(k, free_bytes < reserve ? reserve - free_bytes : 0,
			    free_bytes > reserve / 2 ? SPARED_BYTES : 0);
}

struct log_keeper *log_keeper_new(const struct log_keeper_env *env)
{
	struct log_keeper *k = sw_new(struct log_keeper);

	k->env = *env;
	k->has_new_logs = true;
	sw_timer_init(&k->timer, env->loop, NULL, keeper_on_poll);
	sw_timer_set(&k->timer, POLL_INTERVAL_MS);
	return k;
}
