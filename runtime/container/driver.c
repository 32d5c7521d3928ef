/*
 * Runs the OCI runtime and the shim (swarm-shim, the helper that becomes a container's parent
 * process). Also reads the host's settings, and finds and kills the processes in cgroups.
 */
#include "runtime/container/driver.h"

#include "base/blocking.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/process.h"
#include "base/run.h"
#include "base/str.h"
#include "proto/container.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/resource.h>

enum { CREATE_TIMEOUT_MS = 120000, SHIM_REPLY_MAX_BYTES = 2200, CGROUP_DEPTH_MAX = 16 };

int rt_run_program(char *const *argv, uint64_t timeout_ms, char *out, size_t out_size,
		   int *ret_exit_code, struct sw_error *err)
{
	return rt_run_program_on(-1, argv, timeout_ms, out, out_size, ret_exit_code, err);
}

int rt_run_program_on(int input_fd, char *const *argv, uint64_t timeout_ms, char *out,
		      size_t out_size, int *ret_exit_code, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf output = SW_BUF_INIT(out_size - 1);
	struct sw_run run = {.argv = argv,
			     .output = &output,
			     .errors = &output,
			     .drops_excess_output = true,
			     .fds = &input_fd,
			     .n_fds = 1,
			     .timeout_ms = timeout_ms};
	int rc = sw_run_start(&run, err);

	if (rc != 0)
		return rc;
	(void)!sw_run_wait(&run, NULL); /* after a timeout, the status is -1 */
	sw_run_finish(&run);
	memcpy(out, sw_buf_str(&output), output.len + 1);
	*ret_exit_code = run.status;
	return 0;
}

int rt_spawn_shim(char *const *argv, int lock_fd, pid_t *ret_pid, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf output = SW_BUF_INIT(SHIM_REPLY_MAX_BYTES);
	/*
	 * The shim replies "ok PID" or "err MESSAGE" on descriptor 3, and inherits `lock_fd` as
	 * descriptor 4. A timeout kills the runtime along with the shim.
	 */
	struct sw_run run = {.argv = argv,
			     .group = SW_RUN_IN_NEW_SESSION,
			     .output = &output,
			     .drops_excess_output = true,
			     .fds = (const int[]){-1, -1, -1, -1, lock_fd},
			     .n_fds = 5,
			     .daemon_reply_fd = 3,
			     .timeout_ms = CREATE_TIMEOUT_MS};
	sw_autofree char *reply = NULL;
	const char *text;
	uint64_t container_pid;
	int rc = sw_run(&run, err);

	if (rc == SW_ETIMEOUT)
		return sw_fail(err, rc, "the OCI runtime did not create the container within %d s",
			       CREATE_TIMEOUT_MS / 1000);
	if (rc != 0)
		return rc;
	reply = sw_buf_take(&output);
	reply[strcspn(reply, "\n")] = 0;
	text = sw_skip_prefix(reply, "ok ");
	if (text != NULL && sw_parse_u64(text, INT32_MAX, &container_pid)) {
		*ret_pid = (pid_t)container_pid;
		return 0;
	}
	(void)sw_child_wait(run.pid);
	text = sw_skip_prefix(reply, "err ");
	if (text == NULL)
		return sw_fail(err, SW_EIO, "swarm-shim died before the container was created");
	return sw_fail(err, SW_EPRECOND, "OCI runtime create failed: %s",
		       rt_strip_log_prefix((char *)text));
}

char *rt_strip_log_prefix(char *msg)
{
	char *marker = strstr(msg, "msg=\"");
	char *end;

	if (marker != NULL) { /* runc: time="…" level=error msg="…" */
		msg = marker + 5;
		end = strrchr(msg, '"');
		if (end != NULL)
			*end = 0;
	} else if (strlen(msg) > 22 && msg[4] == '-' && msg[10] == 'T' &&
		   (marker = strstr(msg, "Z: ")) != NULL &&
		   marker - msg < 40) { /* crun: "2026-…Z: message" */
		msg = marker + 3;
	}
	for (end = msg + strlen(msg); end > msg && (end[-1] == '\n' || end[-1] == ' ');)
		*--end = 0;
	for (char *p = msg; *p != 0; p++)
		if (*p == '\n')
			*p = ' ';
	return msg;
}

uint64_t rt_host_open_files_limit(void)
{
	struct rlimit limit;

	return getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_max : 1024;
}

bool rt_has_cgroup_v2(void)
{
	return sw_path_exists("/sys/fs/cgroup/cgroup.controllers");
}

/* Whether `controller` is in `controllers`, a comma-separated list such as "cpu,cpuacct". */
static bool has_controller(const char *controllers, const char *controller)
{
	size_t n = strlen(controller);

	for (const char *s = controllers; s != NULL; s = strchr(s, ',')) {
		s += *s == ',';
		if (strncmp(s, controller, n) == 0 && (s[n] == 0 || s[n] == ','))
			return true;
	}
	return false;
}

/* Lines in /proc/PID/cgroup have the form "ID:CONTROLLERS:PATH", or "0::PATH" with cgroup v2. */
char *rt_cgroup_parse_path(char *text, bool is_v2, const char *controller)
{
	for (char *save = NULL, *line = strtok_r(text, "\n", &save); line != NULL;
	     line = strtok_r(NULL, "\n", &save)) {
		char *controllers = strchr(line, ':');
		char *dir = controllers != NULL ? strchr(controllers + 1, ':') : NULL;

		if (dir == NULL)
			continue;
		*dir++ = 0;
		if (is_v2 && controllers[1] == 0)
			return sw_asprintf("/sys/fs/cgroup%s", dir);
		if (!is_v2 && has_controller(controllers + 1, controller))
			return sw_asprintf("/sys/fs/cgroup/%s%s", controller, dir);
	}
	return NULL;
}

char *rt_cgroup_path(pid_t pid, const char *controller)
{
	sw_autofree char *path = sw_asprintf("/proc/%d/cgroup", (int)pid);
	sw_autofree char *text = NULL;
	struct sw_error ignored_err;

	if (sw_read_file(path, 65536, &text, NULL, &ignored_err) < 0)
		return NULL;
	return rt_cgroup_parse_path(text, rt_has_cgroup_v2(), controller);
}

char *rt_own_cgroup(const char *id, pid_t pid, const char *controller)
{
	sw_autofree char *dir = rt_cgroup_path(pid, controller);
	char *name = dir != NULL ? strstr(dir, id) : NULL;
	uint64_t task_id;

	if (name == NULL && dir != NULL && sw_id_parse(id, &task_id))
		name = strstr(dir, container_id(task_id).text);
	if (name == NULL)
		return NULL;
	name[strcspn(name, "/")] = 0; /* the process may be in a cgroup below the container's */
	return take_ptr(&dir);
}

static bool visit_cgroup_procs(const char *cgroup_dir, void (*visit)(pid_t, void *), void *arg)
{
	sw_autofree char *path = sw_asprintf("%s/cgroup.procs", cgroup_dir);
	FILE *f = fopen(path, "re");
	bool has_any = false;
	int pid;

	while (f != NULL && fscanf(f, "%d", &pid) == 1) {
		/* A process in another PID namespace is listed with PID 0, so skip it. */
		has_any = has_any || pid > 0;
		if (pid > 0)
			visit(pid, arg);
	}
	if (f != NULL)
		fclose(f);
	return has_any;
}

/* Also visits the processes in nested cgroups, which a privileged container can create. */
static bool visit_cgroup_tree(const char *cgroup_dir, int max_depth, void (*visit)(pid_t, void *),
			      void *arg)
{
	DIR *d = max_depth > 0 ? opendir(cgroup_dir) : NULL;
	bool has_any = visit_cgroup_procs(cgroup_dir, visit, arg);

	for (struct dirent *e; d != NULL && (e = readdir(d)) != NULL;) {
		sw_autofree char *path = sw_asprintf("%s/%s", cgroup_dir, e->d_name);

		if (e->d_type == DT_DIR && *e->d_name != '.')
			has_any = visit_cgroup_tree(path, max_depth - 1, visit, arg) || has_any;
	}
	if (d != NULL)
		closedir(d);
	return has_any;
}

bool rt_cgroup_for_each_process(const char *cgroup_dir, void (*visit)(pid_t pid, void *arg),
				void *arg)
{
	return visit_cgroup_tree(cgroup_dir, CGROUP_DEPTH_MAX, visit, arg);
}

static void kill_process(pid_t pid, void *arg)
{
	(void)arg;
	(void)kill(pid, SIGKILL);
}

bool rt_cgroup_kill(const char *cgroup_dir)
{
	return rt_cgroup_for_each_process(cgroup_dir, kill_process, NULL);
}

uint64_t rt_cgroup_oom_kill_count(const char *cgroup_dir)
{
	static const char *const files[] = {"memory.events", "memory.oom_control"}; /* v2, v1 */

	for (size_t i = 0; i < SW_COUNT(files); i++) {
		sw_autofree char *path = sw_asprintf("%s/%s", cgroup_dir, files[i]);
		sw_autofree char *text = NULL;
		struct sw_error ignored_err;
		char *field;

		if (sw_read_file(path, 65536, &text, NULL, &ignored_err) < 0)
			continue;
		field = strstr(text, "oom_kill ");
		if (field != NULL)
			return strtoull(field + strlen("oom_kill "), NULL, 10);
	}
	return 0;
}
