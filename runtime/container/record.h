/**
 * Reads and writes the small files in a container's folder, from which a restarted agent takes the
 * container over: container.json, memory, pid, shim.pid, exit. All calls block.
 */
#pragma once

#include "runtime/container/container.h"
#include "runtime/container/health.h"

struct rt_record {
	char *id, *image;    /* `image` is an ID, or NULL until it has been resolved */
	char **labels;       /* "key=value" */
	char **volumes;      /* the names of its volumes */
	char *memory_cgroup; /* the cgroup's folder; NULL until the container is created */
	char *boot_id;       /* the kernel's boot ID at creation, to detect a reboot */
	int stop_signal;     /* 0 means SIGTERM */
	int64_t grace_ms;    /* delay between the stop signal and SIGKILL */
	/* whether its output is logged, and whether a mount has shared propagation */
	bool keep_log, shared_mounts;
	int64_t log_max_size;
	int log_max_files;
	struct rt_health health;
};

void rt_record_fini(struct rt_record *r);
/**
 * Fills in the fields that come from the spec. `log_size` and `log_files` are defaults, which its
 * log options override.
 */
int rt_record_from(struct rt_record *r, const struct rt_spec *s, int64_t log_size, int log_files,
		   struct sw_error *err) SW_MUST_CHECK;
/** Fills in settings that the spec leaves to the image. */
void rt_record_add_image(struct rt_record *r, const struct rt_spec *s,
			 const struct img_image *image);
int rt_record_save(const char *dir, const struct rt_record *r, struct sw_error *err) SW_MUST_CHECK;
/**
 * Stores memory_cgroup, which is known later than the rest and is not written by rt_record_save.
 */
int rt_record_save_memory(const char *dir, const char *cgroup, struct sw_error *err) SW_MUST_CHECK;
int rt_record_load(const char *dir, struct rt_record *r, struct sw_error *err) SW_MUST_CHECK;
/** Lists the folders in `containers`. */
int rt_record_list(const char *containers, char ***ret, struct sw_error *err) SW_MUST_CHECK;

/** Reads a PID file; returns 0 if the file does not exist. */
pid_t rt_record_pid(const char *dir, const char *file);
/** Whether the container's first process has executed the container's command. */
bool rt_record_started(pid_t pid);
/** Reads the exit file and the cgroup; sets `lost` and a reason if there is no exit file. */
void rt_record_exit(const char *dir, const struct rt_record *r, struct rt_exit *ret);
