/** Defines struct rt and struct rt_container, and declares functions private to this directory. */
#pragma once

#include "base/list.h"
#include "base/process.h"
#include "base/strmap.h"
#include "runtime/container/container.h"
#include "runtime/container/migrate_hidden.h"
#include "runtime/container/record.h"
#include "runtime/container/seccomp_cache.h"
#include "runtime/container/submounts.h"

/*
 * There are two queues of blocking operations: one for running the OCI runtime, and one for
 * mounting volumes and deleting files. They are separate so that an unresponsive file server can't
 * delay the OCI runtime.
 */
enum rt_queue_kind { RT_QUEUE_RUNTIME, RT_QUEUE_FILE_SYSTEM, RT_QUEUE_COUNT };

/** A queue of blocking operations. A limited number of them run at once, each on its own thread. */
struct rt_op_queue {
	struct sw_list waiting_ops; /* list of struct rt_op */
	unsigned n_running;         /* how many operations are running */
	unsigned max_running;       /* how many operations may run at once */
};

/** Manages all the containers on this node. rt_open creates it. */
struct rt {
	uv_loop_t *loop;
	char *state_dir, *run_dir, *runtime, *shim, *cgroup_parent; /* as in struct rt_options */
	char *layer_links_dir;                                      /* likewise */
	char *runtime_root; /* the OCI runtime's state directory (--root) */
	char *secrets_dir;  /* on tmpfs; holds the secrets and configs of all containers */
	int64_t log_max_size;
	int log_max_files;
	char *const *cdi_dirs;
	void *ctx;
	void (*on_exit)(struct rt_container *, const struct rt_exit *, void *);
	char *(*keep_log)(const struct rt_container *, void *);
	struct img_store *images;
	struct vol_store *volumes;
	bool is_crun;
	struct rt_submount_support submount_support;
	struct rt_seccomp_cache *seccomp_cache; /* NULL unless the runtime is crun */
	/*
	 * A sealed (unmodifiable) in-memory copy of the OCI runtime, or NULL if the installed
	 * program is used. If there is a copy, `runtime` is its path.
	 */
	struct rt_sealed_copy *runtime_copy;
	struct sw_strmap containers; /* ID -> struct rt_container */
	struct rt_op_queue queues[RT_QUEUE_COUNT];
	struct sw_list processes;         /* commands started by `exec` (struct rt_process) */
	unsigned n_processes;             /* length of that list */
	struct sw_deferred exit_reporter; /* calls on_exit for exits discovered by rt_open */
	struct rt_hidden *hidden;         /* constant after rt_open, so any thread may read it */
	size_t n_hidden, hidden_cap;
	unsigned n_surveys; /* running jobs of rt_survey_mounts */
};

struct rt_container {
	struct rt *rt;
	struct rt_record record; /* the part that is also stored on disk */
	char *dir;               /* the container's directory */
	char *log_path;          /* the container's log file */
	char *kept_log_dir;      /* where rt_remove moves the log, or NULL */
	char *secrets_dir;       /* holds the container's secrets and configs */
	enum rt_state state;
	struct rt_exit exit;
	bool exit_unreported; /* on_exit has yet to be called */
	pid_t pid;            /* the PID of the container's main process */
	int pid_fd;           /* a pidfd for that process, or -1 */
	int lock_fd;          /* a lock that is taken during creation and inherited by the shim */
	struct sw_child shim; /* the parent of the container's main process */
	struct sw_timer stop_timer;  /* sends SIGKILL, or polls for leftover processes */
	uint64_t stop_grace_ms;      /* what rt_stop has set that timer to */
	bool has_outlasted_grace;    /* the timer has sent SIGKILL */
	struct sw_refcount refcount; /* frees the container once the handles above are closed */
	bool is_killing_leftovers;   /* the shim has exited, but processes are still alive */
	uint64_t poll_delay_ms;      /* delay until the next check for those processes */
	const char *activity;        /* the current operation, for display; may be NULL */
	bool is_mounting;            /* the container's volumes are being mounted */
	Pb__ContainerSpec *mounted;  /* see mounted.h; NULL until the container is created */
	char *pause_lock;            /* NULL unless it is frozen */
	bool is_thaw_due;            /* rt_thaw was called while `pause_lock` was set */
	uint64_t thawed_at_ms;       /* monotonic, or 0 */
	struct rt_data data;         /* its volumes point into `mounted` */
	bool is_held;                /* by rt_set_held */
	bool survey_started;
	bool has_no_hooks;   /* known only of a container that this process has created */
	bool has_only_files; /* the OCI runtime doesn't know it (rt_spec.files_only, rt_reset) */
	bool is_reset;       /* rt_create may replace it */
	bool keeps_volumes;  /* set by rt_keep_volumes, like `heir` */
	struct volume_slot heir;
	struct rt_writes *writes; /* NULL unless some of its data is watched (writes.c) */
	void *ctx;
};

/** The path of a file in the container's directory. The caller frees the result. */
char *rt_container_path(const struct rt_container *c, const char *name);

enum {
	RT_KILL_TIMEOUT_MS = 10000, /* how long to wait for killed processes to exit */
	RT_POLL_MIN_MS = 20,        /* the shortest interval between checks for those processes */
	RT_POLL_MAX_MS = 1000       /* the longest interval */
};
/**
 * Kills the container's leftover processes. Returns false if there are none. `pid_fd` is a pidfd
 * for the main process. A worker thread must pass a dup() of c->pid_fd, because the event loop may
 * close the original and reuse its number for another container.
 */
bool rt_kill_leftover_processes(const struct rt_container *c, int pid_fd);

/* ---- data.c ---- */

/** Reads c->mounted and the volumes in c->data from the container's directory. */
void rt_data_load(struct rt_container *c);
/** Fills in c->data.unbound_mounts. May wait for a file server. */
void rt_data_find_unbound(struct rt_container *c, const Pb__ContainerSpec *spec);
void rt_data_fini(struct rt_container *c);
void rt_writes_free(struct rt_writes *w);

/* ---- freeze.c ---- */

/** Finishes a freeze that an earlier agent has begun or done. */
void rt_take_over_freeze(struct rt_container *c);

/* ---- ops.c ---- */

struct rt_hidden_use {
	const struct rt_hidden *volume;
	bool in_use; /* its container has not stopped */
};

enum rt_op_kind {
	RT_OP_CREATE,
	RT_OP_START,
	RT_OP_RESET, /* cleans up an exited container, but keeps its writable layer and its log */
	RT_OP_REMOVE,
	RT_OP_UPDATE /* applies the limits in `spec.task` */
};

/** A blocking operation on a container. */
struct rt_op {
	enum rt_op_kind kind;
	struct rt_container *container;
	rt_done_fn done; /* the API caller's callback */
	void *ctx;
	struct rt_spec spec; /* for RT_OP_CREATE; rt_op_enqueue copies it */
	/**
	 * The internal callback, which must call `done`. It runs on the event loop after the
	 * operation has ended, just before `op` is freed.
	 */
	void (*on_ended)(struct rt_op *op);
	struct rt_hidden_use *hidden; /* for RT_OP_START */
	size_t n_hidden;
	/* results */
	char *notice; /* becomes rt_data.notice */
	int rc;
	struct sw_error err;
	struct img_image *image;
	struct json_t *device_edits;
	pid_t pid;
	/*
	 * The remaining fields are private to ops.c. The operation has its own copies of the
	 * container's pidfds, because the event loop may close the originals at any time.
	 */
	int pid_fd;      /* a pidfd for the container's main process */
	int shim_pid_fd; /* a pidfd for the shim */
	struct sw_list link;
	struct sw_job job;
	unsigned stage; /* index of the operation's current stage */
};

void rt_op_queues_init(struct rt *rt);
/** Queues a copy of `op`. */
void rt_op_enqueue(struct rt_op op);
void rt_op_free(struct rt_op *op);

/* ---- process.c ---- */

/**
 * Part of rt_open: kills any `exec` commands left over from the agent's previous run, and removes
 * their directories.
 */
int rt_kill_leftover_exec_processes(struct rt *rt, struct sw_error *err) SW_MUST_CHECK;
