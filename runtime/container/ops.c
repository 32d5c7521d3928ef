/*
 * Runs blocking container operations on worker threads. An operation has one or two stages, and
 * each stage runs as a job. Jobs wait in two queues, each with its own limit on how many run at
 * once.
 *
 * One queue is for jobs that run the OCI runtime. Its limit is proportional to the number of
 * processors, because these jobs are mostly CPU-bound and more parallelism only adds latency. The
 * other queue is for mounting volumes and deleting files, which can block for minutes if a file
 * server or a disk is slow. The queues are separate so that one unresponsive file server can't
 * delay the start of other containers.
 */
#include "proto/container.h"
#include "runtime/container/container_internal.h"

#include "base/assert.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/container/container_options.h"
#include "proto/msg.h"
#include "runtime/container/crun.h"
#include "runtime/container/driver.h"
#include "runtime/container/image_mounts.h"
#include "runtime/container/layer_links.h"
#include "runtime/container/limits.h"
#include "runtime/container/log_driver.h"
#include "runtime/container/mounted.h"
#include "runtime/container/profile.h"
#include "runtime/container/rootfs.h"
#include "runtime/container/sealed.h"
#include "runtime/device/cdi.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/param.h>
#include <sys/stat.h>

enum {
	RUNTIME_TIMEOUT_MS = 60000,
	/*
	 * The OCI runtime spends some of its time waiting for the kernel, so one job per processor
	 * would leave the processors partly idle.
	 */
	RUNTIME_JOBS_PER_CPU = 2,
	/* Beyond this limit, jobs would only contend for the kernel's mount and cgroup locks. */
	RUNTIME_JOBS_MAX = 16,
	/* This limit is high because file system jobs spend most of their time waiting. */
	FILE_SYSTEM_JOBS_MAX = 64,
	REMOVAL_NICENESS = 10,
	NOTICE_MAX_BYTES = 800,
	HOOK_LOG_MAX_BYTES = 1 << 20,
	HOOK_LOG_SHOWN_BYTES = 150,
};

char *rt_container_path(const struct rt_container *c, const char *name)
{
	return sw_asprintf("%s/%s", c->dir, name);
}

static int run_runtime(const struct rt_container *c, const char *subcommand, const char *option,
		       struct sw_error *err)
{
	const struct rt *rt = c->rt;
	char out[2000];
	char *argv[8] = {rt->runtime, (char *)"--root", rt->runtime_root, (char *)subcommand};
	int exit_code, argc = 4, rc;

	if (option != NULL)
		argv[argc++] = (char *)option;
	argv[argc++] = c->record.id;
	rc = rt_run_program(argv, RUNTIME_TIMEOUT_MS, out, sizeof out, &exit_code, err);
	if (rc == 0 && exit_code != 0)
		rc = sw_fail(err, exit_code < 0 ? SW_ETIMEOUT : SW_EPRECOND, "%s: %s", subcommand,
			     rt_strip_log_prefix(out));
	return rc;
}

/* Starts the shim, a helper that creates the container and remains its parent process. */
static int spawn_shim(struct rt_op *op, const char *overlay_options, struct sw_error *err)
{
	struct rt_container *c = op->container;
	const struct rt *rt = c->rt;
	char **argv = sw_strv_add(sw_strv_add(NULL, rt->shim), "run");
	sw_autofree char *root_mount_point = rt_container_path(c, "merged");
	sw_autofree char *secret_bundle = sw_asprintf("%s/" RT_SECRET_BUNDLE, c->secrets_dir);
	sw_autofree char *anchor =
		op->spec.anchor_pid != 0 ? sw_asprintf("%d", (int)op->spec.anchor_pid) : NULL;
	const struct {
		const char *key, *value;
	} options[] = {
		{"dir", c->dir},
		{"bundle", op->spec.secret_env != NULL ? secret_bundle : c->dir},
		{"id", c->record.id},
		{"runtime", rt->runtime},
		{"root", rt->runtime_root},
		{"overlay", overlay_options},
		{"merged", root_mount_point},
		{"netns", *op->spec.netns == '/' ? op->spec.netns : NULL},
		{"anchor", anchor},
		{"log", c->record.logging_enabled ? c->log_path : NULL},
	};
	sw_autofree char *log_size_arg =
		sw_asprintf("log_size=%lld", (long long)c->record.log_max_size);
	sw_autofree char *log_files_arg = sw_asprintf("log_files=%d", c->record.log_max_files);
	int rc;

	for (size_t i = 0; i < SW_COUNT(options); i++) {
		const char *value = options[i].value;
		sw_autofree char *arg =
			value != NULL ? sw_asprintf("%s=%s", options[i].key, value) : NULL;

		if (arg != NULL)
			argv = sw_strv_add(argv, arg);
	}
	argv = sw_strv_add(sw_strv_add(argv, log_size_arg), log_files_arg);
	if (c->record.has_shared_mounts)
		argv = sw_strv_add(argv, "shared=1");
	if (op->spec.task->container->tty)
		argv = sw_strv_add(argv, "tty=1");
	if (op->spec.task->container->stdin_open)
		argv = sw_strv_add(argv, "stdin=1");
	argv = sw_strv_add(argv, "attach=1");
	rt_log_add_forwarding(&op->spec, op->image->id, &argv, &op->notice);
	rc = rt_spawn_shim(argv, c->lock_fd, &op->pid, err);
	sw_strv_free(argv);
	return rc;
}

static void note_not_applied(struct rt_op *op, const char *warning)
{
	sw_autofree char *earlier = op->notice;

	op->notice = sw_asprintf("%s%s%s", earlier ?: NOT_APPLIED_PREFIX,
				 earlier != NULL ? "; " : "", warning);
}

static int write_limits(struct rt_op *op)
{
	sw_autofree char *memory = rt_own_cgroup(op->spec.id, op->pid, "memory"),
			 *io = rt_own_cgroup(op->spec.id, op->pid, "blkio");
	sw_auto(sw_buf) struct sw_buf warnings = SW_BUF_INIT(NOTICE_MAX_BYTES);
	int rc = rt_limits_write(op->spec.task->limits,
				 &(struct rt_cgroups){rt_has_cgroup_v2(), memory, io}, &warnings,
				 &op->err);

	if (rc != 0) /* its process would otherwise wait for a start that never comes */
		(void)!run_runtime(op->container, "delete", "--force", NULL);
	else if (warnings.len > 0)
		note_not_applied(op, sw_buf_str(&warnings));
	return rc;
}

static int update_limits(struct rt_op *op)
{
	sw_autofree char *memory = rt_own_cgroup(op->spec.id, op->pid, "memory"),
			 *io = rt_own_cgroup(op->spec.id, op->pid, "blkio");
	sw_autofree char *pids = rt_own_cgroup(op->spec.id, op->pid, "pids");
	sw_autofree char *cpu = rt_own_cgroup(op->spec.id, op->pid, "cpu");
	sw_autofree char *path = rt_container_path(op->container, "limits.json");
	sw_autofree char *option = sw_asprintf("--resources=%s", path);
	sw_auto(sw_buf) struct sw_buf warnings = SW_BUF_INIT(NOTICE_MAX_BYTES);
	const struct rt_cgroups cgroups = {rt_has_cgroup_v2(), memory, io};
	const Pb__Resources *limits = op->spec.task->limits;
	sw_autojson json_t *resources = rt_limits_to_oci(limits, rt_host_has_swap());

	if (limits == NULL)
		return 0;
	if (limits->pids == 0) /* the OCI runtimes disagree on how to say this */
		rt_limits_lift_pids(pids);
	if (limits->nano_cpus == 0)
		rt_limits_lift_cpu(cpu, cgroups.is_v2);
	if (json_dump_file(resources, path, JSON_COMPACT) != 0)
		return sw_fail_sys(&op->err, errno, "can't write %s", path);
	rt_limits_lift_swap(&cgroups);
	return rt_limits_check_cpuset(limits->cpuset, "/sys/devices/system/cpu/online", &op->err)
		       ?: run_runtime(op->container, "update", option, &op->err)
		       ?: rt_limits_write(limits, &cgroups, &warnings, &op->err);
}

/* crun reports only a hook's exit code. */
static void explain_hook_failure(struct rt_op *op, const char *hook_log)
{
	const struct sw_error cause = op->err;
	sw_autofree char *text = NULL;
	const char *tail = "";
	size_t len;

	if (sw_read_file(hook_log, HOOK_LOG_MAX_BYTES, &text, &len, NULL) == 0) {
		while (len > 0 && text[len - 1] == '\n')
			text[--len] = 0;
		tail = text + len - MIN(len, HOOK_LOG_SHOWN_BYTES);
	}
	sw_fail(&op->err, cause.code, "%.200s%s%s%s", cause.msg, *tail != 0 ? ": " : "", tail,
		op->spec.task->container->read_only
			? "; with read_only, older versions of crun keep a device's hooks from "
			  "writing: remove read_only, or use runc"
			: "");
}

static int create_container(struct rt_op *op)
{
	struct rt_container *c = op->container;
	struct rt *rt = c->rt;
	sw_autofree char *overlay_options = NULL, *lock_path = rt_container_path(c, "lock"),
			 *memory_cgroup = NULL;
	sw_autofree char *hook_log = rt_container_path(c, "hooks.log"), *mount_warning = NULL;
	const Pb__Resources *limits = op->spec.task->limits;
	struct rt_bundle_args bundle_args = {
		.spec = &op->spec,
		.device_edits = op->device_edits,
		.hook_log = hook_log,
		.dir = c->dir,
		.secrets_dir = c->secrets_dir,
		.shim = rt->shim,
		.cgroup_parent = rt->cgroup_parent,
		.images = rt->images,
		.volumes = rt->volumes,
		.submount_support = op->spec.files_only ? NULL : &rt->submount_support,
		.ret_mount_warning = &mount_warning,
		.seccomp_cache = op->spec.files_only ? NULL : rt->seccomp_cache};
	int rc = img_store_get_and_pin(rt->images, op->spec.image, &op->image, &op->err);

	/* If the OCI runtime has been upgraded, our in-memory copy of it must be replaced. */
	if (rt->runtime_copy != NULL)
		rt_sealed_copy_refresh(rt->runtime_copy);
	if (rc == 0) {
		bundle_args.image = op->image;
		rt_record_fill_from_image(&c->record, &op->spec, op->image);
		rc = sw_mkdir_p(c->dir, 0700, &op->err);
	}
	if (rc == 0)
		rc = sw_lock_file(lock_path, &c->lock_fd, &op->err);
	if (rc == 0)
		rc = rt_pin_mounted_images(rt->images, op->spec.task->container,
					   &c->record.mounted_images, &op->err);
	if (rc == 0)
		rc = rt_record_save(c->dir, &c->record, &op->err);
	if (rc == 0 && limits != NULL)
		rc = rt_limits_check_cpuset(limits->cpuset, "/sys/devices/system/cpu/online",
					    &op->err);
	/* crun copies config.json into its state, and each `exec` has a file with the variables. */
	if (rc == 0 && op->spec.secret_env != NULL)
		rc = rt_require_tmpfs(rt->run_dir, &op->err);
	if (rc == 0)
		rc = rt_prepare_bundle(&bundle_args, &overlay_options, &op->err);
	if (rc == 0)
		rt_layer_link_add(rt->layer_links_dir, c->dir, op->spec.long_id);
	if (rc == 0 && !op->spec.files_only)
		rc = spawn_shim(op, overlay_options, &op->err);
	if (rc == 0 && mount_warning != NULL)
		note_not_applied(op, mount_warning);
	if (op->device_edits != NULL) {
		if (rc != 0 && strstr(op->err.msg, "hook") != NULL)
			explain_hook_failure(op, hook_log);
		(void)unlink(hook_log);
	}
	if (rc == 0 && !op->spec.files_only &&
	    (memory_cgroup = rt_cgroup_path(op->pid, "memory")) != NULL) {
		c->record.memory_cgroup = take_ptr(&memory_cgroup);
		rc = rt_record_save_cgroup(c->dir, c->record.memory_cgroup, &op->err);
	}
	if (rc == 0 && limits != NULL && !op->spec.files_only)
		rc = write_limits(op);
	if (rc == 0)
		rt_data_load(c);
	rt_unmount_subpaths(c->dir);
	sw_close_fd(&c->lock_fd);
	c->lock_fd = -1;
	return rc;
}

static int take_over_predecessors_volumes(struct rt_op *op)
{
	const struct rt *rt = op->container->rt;
	sw_autofree char *dir =
		sw_asprintf("%s/containers/%s", rt->state_dir, op->spec.predecessor);

	return rt_mounted_give_to_slot(rt->volumes, dir, op->spec.predecessor, &op->spec.slot,
				       &op->err);
}

/* The other container gets an empty layer, so that it can still be inspected. */
static int take_over_files(struct rt_op *op, const char *writable_layer)
{
	const struct rt_container *c = op->container;
	sw_autofree char *from =
		sw_asprintf("%s/containers/%s/upper", c->rt->state_dir, op->spec.files_from);

	if (sw_path_exists(writable_layer) || sw_path_is_absent(from))
		return 0;
	if (sw_mkdir_p(c->dir, 0700, &op->err) != 0)
		return op->err.code;
	if (rename(from, writable_layer) != 0)
		return sw_fail_sys(&op->err, errno, "can't move %s", from);
	return sw_mkdir_p(from, 0755, &op->err);
}

/* The files are read anew for each run, because a driver upgrade changes the libraries' paths. */
static int find_devices(struct rt_op *op)
{
	sw_auto(cdi_catalog) struct cdi_catalog catalog =
		cdi_read(op->container->rt->cdi_dirs, CDI_SETTLE_MS);

	op->device_edits = cdi_find_edits(&catalog, op->spec.devices, &op->err);
	return op->device_edits != NULL ? 0 : op->err.code;
}

static int mount_volumes(struct rt_op *op)
{
	struct rt_container *c = op->container;
	sw_autofree char *writable_layer = rt_container_path(c, "upper");
	/* This comes first, so that the next container finds the files here even after a failure. */
	int rc = op->spec.files_from != NULL ? take_over_files(op, writable_layer) : 0;

	if (rc == 0)
		rc = rt_mount_volumes(c->rt->volumes, &op->spec, &op->err)
			     ?: rt_hidden_carry_own(op);
	if (rc == 0 && op->spec.devices != NULL)
		rc = find_devices(op);
	if (rc == 0 && op->spec.predecessor != NULL)
		rc = take_over_predecessors_volumes(op);
	if (rc == 0 && op->spec.reset_files)
		rc = sw_remove_tree(writable_layer, &op->err);
	if (rc == 0)
		rt_data_find_unbound(c, op->spec.task->container);
	return rc;
}

static int start_container(struct rt_op *op)
{
	const struct rt_container *c = op->container;

	if (c->rt->is_crun && c->has_no_hooks && rt_crun_release(c->rt->runtime_root, c->record.id))
		return 0;
	return run_runtime(c, "start", NULL, &op->err);
}

/*
 * Waits for the shim to exit. The shim writes the file "exit" just before it terminates, so the
 * container's directory must not be removed while the shim is running.
 */
static void wait_for_shim(const struct rt_op *op)
{
	struct pollfd p = {.fd = op->shim_pid_fd, .events = POLLIN};

	if (op->shim_pid_fd >= 0)
		(void)poll(&p, 1, RT_KILL_TIMEOUT_MS);
}

/*
 * Kills the processes left over from the container's previous run, deletes the container from the
 * OCI runtime, and unmounts its root file system. Files are left alone.
 */
static int clean_up_previous_run(struct rt_op *op)
{
	struct rt_container *c = op->container;
	sw_autofree char *root_mount_point = rt_container_path(c, "merged");
	struct sw_error ignored;

	if (c->has_only_files)
		return 0;
	/* Errors are ignored, because "delete" also fails if the container was never created. */
	(void)!run_runtime(c, "delete", "--force", &ignored);
	wait_for_shim(op);
	for (int waited_ms = 0; rt_kill_leftover_processes(c, op->pid_fd);
	     waited_ms += RT_POLL_MIN_MS) {
		if (waited_ms >= RT_KILL_TIMEOUT_MS)
			return sw_fail(
				&op->err, SW_ETIMEOUT,
				"some of the container's processes can't be killed: they are "
				"waiting for a disk or a file server");
		(void)poll(NULL, 0, RT_POLL_MIN_MS);
	}
	umount2(root_mount_point, MNT_DETACH);
	/* An agent that is killed while creating a container can leave volume subpaths mounted. */
	rt_unmount_subpaths(c->dir);
	return 0;
}

/*
 * Removes the secrets and configs, and releases the volumes. Also deletes the files "exit" and
 * "shim.pid", which would otherwise appear to belong to the container's next run.
 */
static int reset_container(struct rt_op *op)
{
	static const char *const stale_files[] = {"exit", "shim.pid", "frozen"};
	int rc = sw_remove_tree(op->container->secrets_dir, &op->err);

	if (op->kind == RT_OP_RESET)
		vol_suspend(op->container->rt->volumes, op->container->record.id);
	else
		vol_release(op->container->rt->volumes, op->container->record.id);
	for (size_t i = 0; rc == 0 && i < SW_COUNT(stale_files); i++) {
		sw_autofree char *path = rt_container_path(op->container, stale_files[i]);

		if (unlink(path) != 0 && errno != ENOENT)
			rc = sw_fail_sys(&op->err, errno, "can't remove %s", path);
	}
	return rc;
}

/*
 * A removal is rarely urgent, so it yields the processor to containers that are starting or
 * stopping. Only this job's thread, and the OCI runtime that it starts, run at the lower priority.
 */
static int clean_up_previous_run_at_low_priority(struct rt_op *op)
{
	(void)!nice(REMOVAL_NICENESS);
	return clean_up_previous_run(op);
}

/* A log that can't be kept must not hold up the removal, which may be what frees the disk. */
static void move_log_away(const struct rt_container *c)
{
	sw_autofree char *dir = rt_container_path(c, "log"),
			 *rotated = rt_container_path(c, "log/log.1");
	sw_autofree char *parent = sw_strdup(c->kept_log_dir);
	struct sw_error err;
	struct stat st;

	if ((stat(c->log_path, &st) == 0 ? st.st_size == 0 : sw_path_is_absent(c->log_path)) &&
	    sw_path_is_absent(rotated))
		return;
	*strrchr(parent, '/') = 0;
	/* The parent is deleted whenever it is found empty, which may happen between the two calls. */
	for (int attempt = 0; attempt < 3; attempt++)
		if (sw_mkdir_p_durable(parent, 0700, &err) == 0 &&
		    sw_rename(dir, c->kept_log_dir, &err) == 0)
			return;
	sw_warn("can't keep a container's log", SW_STR("container", c->record.id), SW_ERR(&err));
}

static int remove_container(struct rt_op *op)
{
	const struct rt_container *c = op->container;
	int rc = rt_hidden_keep(op) ?: reset_container(op);

	if (rc == 0 && c->heir.service_id != 0)
		rc = rt_mounted_give_to_slot(c->rt->volumes, c->dir, c->record.id, &c->heir,
					     &op->err);
	if (rc == 0 && !c->keeps_volumes)
		rc = vol_remove_anonymous(c->rt->volumes, c->record.id, &op->err);
	if (rc == 0 && c->kept_log_dir != NULL)
		move_log_away(c);
	if (rc == 0)
		rt_layer_link_remove(c->rt->layer_links_dir, c->dir);
	return rc != 0 ? rc : sw_remove_tree(op->container->dir, &op->err);
}

/* ---- queues ---- */

/*
 * The stages of each operation, in order, followed by an empty entry. `activity` is shown to users
 * if a stage is slow.
 */
static const struct stage {
	enum rt_queue_kind queue_kind;
	int (*work)(struct rt_op *op);
	const char *activity;
} stages[][3] = {
	[RT_OP_CREATE] = {{RT_QUEUE_FILE_SYSTEM, mount_volumes, "mounting its volumes"},
			  {RT_QUEUE_RUNTIME, create_container, "creating container"}},
	[RT_OP_START] = {{RT_QUEUE_FILE_SYSTEM, rt_hidden_carry_selected,
			  "copying its data out of a hidden volume"},
			 {RT_QUEUE_RUNTIME, start_container, "starting container"}},
	[RT_OP_RESET] = {{RT_QUEUE_RUNTIME, clean_up_previous_run,
			  "stopping processes left from the previous run"},
			 {RT_QUEUE_FILE_SYSTEM, reset_container, "unmounting its volumes"}},
	[RT_OP_REMOVE] = {{RT_QUEUE_RUNTIME, clean_up_previous_run_at_low_priority,
			   "stopping processes left from the previous run"},
			  {RT_QUEUE_FILE_SYSTEM, remove_container, "removing its files"}},
	[RT_OP_UPDATE] = {{RT_QUEUE_RUNTIME, update_limits, "changing its limits"}},
};

static const struct stage *current_stage(const struct rt_op *op)
{
	return &stages[op->kind][op->stage];
}

static void enqueue_stage(struct rt_op *op);
static void start_queued_ops(struct rt *rt, enum rt_queue_kind queue_kind);

static void run_current_stage(struct sw_job *job)
{
	struct rt_op *op = container_of(job, struct rt_op, job);

	op->rc = current_stage(op)->work(op);
}

static void op_on_stage_done(struct sw_job *job)
{
	struct rt_op *op = container_of(job, struct rt_op, job);
	enum rt_queue_kind queue_kind = current_stage(op)->queue_kind;
	struct rt *rt = op->container->rt;

	rt->queues[queue_kind].n_running--;
	op->container->is_mounting = false;
	op->stage++;
	if (op->rc == 0 && current_stage(op)->work != NULL) {
		enqueue_stage(op);
	} else {
		op->container->activity = NULL;
		op->on_ended(op);
		rt_op_free(op);
	}
	start_queued_ops(rt, queue_kind);
}

static void start_queued_ops(struct rt *rt, enum rt_queue_kind queue_kind)
{
	struct rt_op_queue *queue = &rt->queues[queue_kind];

	while (queue->n_running < queue->max_running && !sw_list_is_empty(&queue->waiting_ops)) {
		struct rt_op *op =
			sw_list_entry(sw_list_pop(&queue->waiting_ops), struct rt_op, link);

		queue->n_running++;
		op->container->activity = current_stage(op)->activity;
		op->container->is_mounting = current_stage(op)->work == mount_volumes;
		sw_job_start_on_own_thread(&op->job, rt->loop, NULL, run_current_stage,
					   op_on_stage_done);
	}
}

static void enqueue_stage(struct rt_op *op)
{
	struct rt *rt = op->container->rt;
	enum rt_queue_kind queue_kind = current_stage(op)->queue_kind;

	op->container->activity = "waiting for other containers to be created or removed";
	sw_list_append(&rt->queues[queue_kind].waiting_ops, &op->link);
	start_queued_ops(rt, queue_kind);
}

void rt_op_queues_init(struct rt *rt)
{
	long cpus = sysconf(_SC_NPROCESSORS_ONLN);

	for (int i = 0; i < RT_QUEUE_COUNT; i++)
		sw_list_init(&rt->queues[i].waiting_ops);
	rt->queues[RT_QUEUE_RUNTIME].max_running =
		(unsigned)MIN(MAX(cpus, 1) * RUNTIME_JOBS_PER_CPU, RUNTIME_JOBS_MAX);
	rt->queues[RT_QUEUE_FILE_SYSTEM].max_running = FILE_SYSTEM_JOBS_MAX;
}

/* ---- creating and freeing operations ---- */

static void free_spec(struct rt_spec *s)
{
	free((char *)s->id);
	free((char *)s->long_id);
	free((char *)s->image);
	free((char *)s->files_from);
	free((char *)s->predecessor);
	msg_free((ProtobufCMessage *)s->task);
	free((char *)s->hostname);
	free((char *)s->netns);
	free((char *)s->etc_owner);
	free((char *)s->hosts);
	free((char *)s->resolv_conf);
	sw_strv_free((char **)s->env);
	sw_strv_free((char **)s->secret_env);
	sw_strv_free((char **)s->devices);
	sw_strv_free((char **)s->exposed_dirs);
	sw_strv_free((char **)s->labels);
	for (size_t i = 0; i < s->n_files; i++) {
		free((char *)s->files[i].path);
		explicit_bzero((void *)s->files[i].data, s->files[i].size);
		free((void *)s->files[i].data);
	}
	free((void *)s->files);
}

static void copy_spec(struct rt_spec *to, const struct rt_spec *from)
{
	struct rt_file *files = sw_new_n(struct rt_file, from->n_files + 1);

	for (size_t i = 0; i < from->n_files; i++) {
		files[i] = from->files[i];
		files[i].path = sw_strdup(from->files[i].path);
		files[i].data = sw_memdup(from->files[i].data, from->files[i].size);
	}
	*to = (struct rt_spec){.id = sw_strdup(from->id),
			       .long_id = sw_strdup(from->long_id),
			       .image = sw_strdup(from->image),
			       .files_from = sw_strdup(from->files_from),
			       .task = msg_clone_of(Pb__TaskSpec, from->task),
			       .hostname = sw_strdup(from->hostname),
			       .netns = sw_strdup(from->netns),
			       .anchor_pid = from->anchor_pid,
			       .etc_owner = sw_strdup(from->etc_owner),
			       .hosts = sw_strdup(from->hosts),
			       .resolv_conf = sw_strdup(from->resolv_conf),
			       .slot = from->slot,
			       .predecessor = sw_strdup(from->predecessor),
			       .reset_files = from->reset_files,
			       .files_only = from->files_only,
			       .files = files,
			       .n_files = from->n_files};
	for (char *const *e = from->env; e != NULL && *e != NULL; e++)
		to->env = sw_strv_add((char **)to->env, *e);
	for (char *const *e = from->secret_env; e != NULL && *e != NULL; e++)
		to->secret_env = sw_strv_add((char **)to->secret_env, *e);
	for (char *const *label = from->labels; label != NULL && *label != NULL; label++)
		to->labels = sw_strv_add((char **)to->labels, *label);
	for (char *const *name = from->devices; name != NULL && *name != NULL; name++)
		to->devices = sw_strv_add((char **)to->devices, *name);
	for (char *const *dir = from->exposed_dirs; dir != NULL && *dir != NULL; dir++)
		to->exposed_dirs = sw_strv_add((char **)to->exposed_dirs, *dir);
}

/* Named volumes and bind mounts are the only mounts that may be on a file server. */
static bool has_named_volumes_or_binds(const Pb__ContainerSpec *c)
{
	for (size_t i = 0; i < c->n_mounts; i++)
		if (*c->mounts[i]->source != 0 || mount_host_path(c->mounts[i]) != NULL)
			return true;
	return false;
}

static int duplicate_fd(int fd)
{
	return fd >= 0 ? fcntl(fd, F_DUPFD_CLOEXEC, 0) : -1;
}

void rt_op_enqueue(struct rt_op op)
{
	const struct rt_container *c = op.container;
	struct rt_op *queued = sw_new(struct rt_op);
	const struct rt_spec spec = op.spec;

	*queued = op;
	queued->pid_fd = duplicate_fd(c->pid_fd);
	queued->shim_pid_fd = duplicate_fd(sw_child_is_watched(&c->shim) ? c->shim.pidfd : -1);
	if (op.kind == RT_OP_CREATE) {
		copy_spec(&queued->spec, &spec);
		/* Skip stage 0 (mount_volumes) if it has nothing to do. */
		queued->stage = has_named_volumes_or_binds(spec.task->container) ||
						spec.predecessor != NULL || spec.reset_files ||
						spec.files_from != NULL || spec.devices != NULL
					? 0
					: 1;
	} else if (op.kind == RT_OP_UPDATE) {
		copy_spec(&queued->spec, &spec);
	} else if (op.kind == RT_OP_START) {
		rt_hidden_select(queued);
		queued->stage = queued->n_hidden > 0 ? 0 : 1;
	}
	enqueue_stage(queued);
}

void rt_op_free(struct rt_op *op)
{
	free_spec(&op->spec);
	free(op->hidden);
	free(op->notice);
	json_decref(op->device_edits);
	img_image_free(op->image);
	sw_close_fd(&op->pid_fd);
	sw_close_fd(&op->shim_pid_fd);
	free(op);
}
