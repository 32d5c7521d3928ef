/*
 * While this node is a manager, the agent runs swarm-managerd as an unprivileged child process in a
 * separate session (setsid). The manager keeps running if the agent exits. A restarted agent finds
 * the manager through a pid file, and checks that the pid still belongs to swarm-managerd. If the
 * manager exits unexpectedly, it is restarted after a backoff.
 */
#include "agent/cluster/managerd.h"

#include "agent/cluster/address.h"
#include "base/backoff.h"
#include "base/blocking.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/record.h"
#include "base/str.h"
#include "base/trouble.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
	BACKOFF_FIRST_MS = 200,
	BACKOFF_MAX_MS = 1000,
	STABLE_UPTIME_MS = 1000, /* the backoff is reset if the manager ran for this long */
	STOP_TIMEOUT_MS = 5000
};

struct managerd {
	struct managerd_env env;
	pid_t pid; /* 0 if the manager is not running */
	int pidfd;
	int exit_status; /* the last exit status, as a shell would report it; -1 if unknown */
	unsigned n_exits;
	struct sw_error failure;
	uv_poll_t exit_poll;
	bool should_run;
	bool stopping; /* the process was told to stop; no new one starts until it has exited */
	/* The manager's state must be deleted once the process exits, even if a restart follows. */
	bool wipe_requested;
	bool wiping; /* the manager's state is being deleted */
	struct sw_job wipe_job;
	struct sw_error wipe_err;
	uint64_t started_at_ms;
	/* Restarts the manager after a backoff, or kills it if it takes too long to stop. */
	struct sw_timer timer;
	struct sw_backoff backoff;
	void (*on_stopped)(void *); /* the callback passed to managerd_stop */
	void *on_stopped_arg;
};

static void ensure_running(struct managerd *m);

static char *pid_file_path(const struct managerd *m)
{
	return sw_asprintf("%s/manager.pid", m->env.run_dir);
}

static char *outdated_marker_path(const struct managerd *m)
{
	return sw_asprintf("%s/manager.outdated", m->env.run_dir);
}

/*
 * Creates a marker file to record that the manager is outdated: it must be restarted because of an
 * upgrade. The file is deleted only when a new manager process starts, so the pending restart is
 * not forgotten if the agent is killed in the meantime.
 */
void managerd_mark_outdated(const struct managerd *m)
{
	sw_autofree char *path = outdated_marker_path(m);

	if (m->pid != 0)
		(void)!sw_write_file_nosync(path, "", 0, 0644, NULL);
}

bool managerd_is_outdated(const struct managerd *m)
{
	sw_autofree char *path = outdated_marker_path(m);

	return m->pid != 0 && !m->stopping && sw_path_exists(path);
}

/* Detects an upgrade that left no marker: the old agent was killed, or was of the first release. */
static bool runs_another_program(const struct managerd *m)
{
	sw_autofree char *path = sw_asprintf("/proc/%d/exe", (int)m->pid);
	struct stat running, installed;

	return stat(path, &running) == 0 && stat(m->env.program, &installed) == 0 &&
	       (running.st_dev != installed.st_dev || running.st_ino != installed.st_ino);
}

static void wipe_in_thread(struct sw_job *j)
{
	struct managerd *m = container_of(j, struct managerd, wipe_job);

	(void)!sw_remove_tree(m->env.manager_dir, &m->wipe_err);
}

/* The restart is too quick for the other managers to notice, so the crash would leave no trace. */
static void report_crash(int exit_status)
{
	sw_autofree char *detail = sw_asprintf(
		"it exited with status %d, and was restarted; the agent's log may say why",
		exit_status);

	if (exit_status > 128) /* a signal; other statuses come with a message, or are intended */
		sw_trouble_note("has had a crash of its manager", detail, SW_TROUBLE_INCIDENT_MS);
}

/* A manager leaves the reason for its exit next to its socket. It is not trusted with root's rights. */
static void record_exit(struct managerd *m)
{
	static const char name[] = "manager/manager.sock.error";
	sw_autoclose int dir_fd = open(m->env.run_dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	sw_autofree char *reason =
		sw_read_regular_file(dir_fd, name, SW_FOLLOW_NO_SYMLINKS, sizeof m->failure.msg);

	unlinkat(dir_fd, name, 0);
	m->n_exits++;
	if (sw_is_empty(reason))
		sw_fail(&m->failure, SW_EUNAVAIL, "it exited with status %d", m->exit_status);
	else
		sw_fail(&m->failure, SW_EUNAVAIL, "it exited: %s", reason);
}

static void managerd_on_wiped(struct sw_job *j);

/*
 * Runs after the process has exited: deletes the manager's state if requested, calls `on_stopped`,
 * and restarts the manager if `should_run` is set.
 */
static void handle_exit(struct managerd *m)
{
	sw_autofree char *path = pid_file_path(m);
	void (*cb)(void *) = m->on_stopped;

	unlink(path);
	m->pid = 0;
	sw_timer_stop(&m->timer);
	if (m->wipe_requested) { /* `stopping` stays set, so no manager starts during the wipe */
		m->wipe_requested = false;
		m->wiping = true;
		sw_job_start_on_own_thread(&m->wipe_job, m->env.loop, NULL, wipe_in_thread,
					   managerd_on_wiped);
		return;
	}
	m->on_stopped = NULL;
	if (cb != NULL)
		cb(m->on_stopped_arg);
	if (m->should_run && m->stopping) {
		m->stopping = false;
		ensure_running(m);
	} else if (m->should_run) {
		if (sw_mono_ms() - m->started_at_ms > STABLE_UPTIME_MS)
			sw_backoff_reset(&m->backoff);
		/*
		 * In this warning, status 126 means that spawn_managerd could not drop its root
		 * privileges, and 127 means that it could not execute the program.
		 */
		sw_warn("manager exited and will be restarted", SW_INT("status", m->exit_status));
		report_crash(m->exit_status);
		record_exit(m);
		sw_timer_set(&m->timer, sw_backoff_next(&m->backoff, m->env.rand));
	}
	m->stopping = false;
}

static void managerd_on_wiped(struct sw_job *j)
{
	struct managerd *m = container_of(j, struct managerd, wipe_job);

	if (m->wipe_err.code != 0)
		sw_warn("failed to delete the manager's state", SW_ERR(&m->wipe_err));
	m->wipe_err = (struct sw_error){0};
	m->wiping = false;
	handle_exit(m);
}

static void managerd_on_poll_closed(uv_handle_t *h)
{
	struct managerd *m = container_of((uv_poll_t *)h, struct managerd, exit_poll);

	close(m->pidfd);
	m->pidfd = -1;
	handle_exit(m);
}

static void managerd_on_process_exit(uv_poll_t *p, int status, int events)
{
	struct managerd *m = container_of(p, struct managerd, exit_poll);
	int wait_status;

	(void)status;
	(void)events;
	/* If an earlier agent started the manager, it is not our child, so waitpid fails. */
	m->exit_status = waitpid(m->pid, &wait_status, WNOHANG) != m->pid ? -1
			 : WIFEXITED(wait_status)                         ? WEXITSTATUS(wait_status)
						  : 128 + WTERMSIG(wait_status);
	uv_close((uv_handle_t *)p, managerd_on_poll_closed);
}

static bool watch_process(struct managerd *m, pid_t pid)
{
	m->pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
	if (m->pidfd < 0)
		return false;
	fcntl(m->pidfd, F_SETFD, FD_CLOEXEC);
	m->pid = pid;
	uv_poll_init(m->env.loop, &m->exit_poll, m->pidfd);
	uv_poll_start(&m->exit_poll, UV_READABLE, managerd_on_process_exit);
	return true;
}

/* ---- the manager's command line ---- */

char *managerd_address(const struct identity *id)
{
	return sw_asprintf("%s:%u", id->address, host_address_port(id->listen, MANAGER_PORT));
}

/*
 * Builds the manager's base arguments: its whole command line except for --join and --disk-key. A
 * running manager is restarted if it was started with different base arguments.
 */
static char **build_base_arguments(const struct managerd *m)
{
	const struct managerd_env *env = &m->env;
	sw_autofree char *socket_path = sw_asprintf("%s/manager/manager.sock", env->run_dir);
	sw_autofree char *advertise = managerd_address(env->identity);
	const char *const arguments[] = {env->program,     "--state-dir",     env->manager_dir,
					 "--identity-dir", env->identity_dir, "--socket",
					 socket_path,      "--listen",        env->identity->listen,
					 "--advertise",    advertise};
	char **argv = NULL;

	for (size_t i = 0; i < SW_COUNT(arguments); i++)
		argv = sw_strv_add(argv, arguments[i]);
	if (identity_is_behind_nat(env->identity))
		argv = sw_strv_add(sw_strv_add(argv, "--local-address"),
				   env->identity->local_address);
	return argv;
}

static char **add_join_options(char **argv, char *const *managers)
{
	for (; managers != NULL && *managers != NULL; managers++)
		argv = sw_strv_add(sw_strv_add(argv, "--join"), *managers);
	return argv;
}

/* ---- taking over a running manager ---- */

/*
 * Whether the process is a swarm-managerd, judging by its executable rather than its name. The
 * manager is started with fexecve, so at first its process name is just a file descriptor number.
 */
static bool is_managerd(pid_t pid)
{
	sw_autofree char *path = sw_asprintf("/proc/%d/exe", (int)pid);
	char exe[PATH_MAX];
	ssize_t n = readlink(path, exe, sizeof exe - 1);
	const char *name;

	if (n <= 0)
		return false;
	exe[n] = 0;
	name = strrchr(exe, '/');
	/* The name ends in " (deleted)" if an upgrade has replaced the file. */
	return name != NULL && sw_skip_prefix(name, "/swarm-managerd") != NULL;
}

/*
 * Whether the process has the same base arguments that a new manager would get, apart from the
 * program's path. The arguments differ if, for example, this host's address has changed.
 */
static bool has_current_arguments(const struct managerd *m, pid_t pid)
{
	sw_autofree char *path = sw_asprintf("/proc/%d/cmdline", (int)pid);
	sw_autofree char *cmdline = NULL;
	char **expected = build_base_arguments(m);
	size_t cmdline_len = 0, offset = 0, i = 1;

	if (sw_read_file(path, 1 << 20, &cmdline, &cmdline_len, NULL) != 0)
		cmdline_len = 0;
	else
		offset = strlen(cmdline) + 1;
	while (expected[i] != NULL && offset < cmdline_len &&
	       sw_streq(expected[i], cmdline + offset)) {
		offset += strlen(cmdline + offset) + 1;
		i++;
	}
	bool all_match = expected[i] == NULL;

	sw_strv_free(expected);
	return all_match;
}

/* Takes over the manager named by the pid file. Returns false if no such manager is running. */
static bool take_over_managerd(struct managerd *m)
{
	sw_autofree char *path = pid_file_path(m);
	sw_autofree char *text = NULL;
	uint64_t pid;

	if (sw_record_read(path, 32, &text, NULL, NULL) != 0)
		return false;
	text[strcspn(text, "\n")] = 0;
	if (!sw_parse_u64(text, INT32_MAX, &pid) || pid == 0 || !is_managerd((pid_t)pid))
		return false;
	if (!watch_process(m, (pid_t)pid))
		return false;
	sw_info("reattached to the running manager", SW_INT("pid", pid));
	return true;
}

/* ---- starting ---- */

static int make_dirs(struct managerd *m, struct sw_error *err)
{
	SW_ALLOW_BLOCKING(); /* safe: one fsync, and only when the node becomes a manager */
	const struct managerd_env *env = &m->env;
	sw_autofree char *sock_dir = sw_asprintf("%s/manager", env->run_dir);
	sw_autofree char *link_path = sw_asprintf("%s/manager.sock", env->run_dir);
	struct stat st;
	/* A restart must write nothing to the state's disk, which may hang. */
	bool is_ready =
		stat(env->manager_dir, &st) == 0 && st.st_uid == env->uid && st.st_gid == env->gid;
	int rc = is_ready ? 0 : sw_mkdir_p_durable(env->manager_dir, 0700, err);

	if (rc == 0)
		rc = sw_mkdir_p(sock_dir, 0750, err);
	if (rc != 0)
		return rc;
	if ((!is_ready && chown(env->manager_dir, env->uid, env->gid) < 0) ||
	    chown(sock_dir, env->uid, env->gid) < 0)
		return sw_fail_sys(err, errno, "failed to change the owner of %s to %s",
				   env->manager_dir, env->user);
	unlink(link_path);
	if (symlink("manager/manager.sock", link_path) < 0)
		return sw_fail_sys(err, errno, "failed to create %s", link_path);
	return 0;
}

/*
 * The child inherits the agent's signal handlers, which write to a pipe that the agent reads. So a
 * SIGTERM for a manager that has yet to exec would stop the agent instead.
 */
static pid_t fork_without_handlers(void)
{
	sigset_t all_signals, earlier;

	sigfillset(&all_signals);
	pthread_sigmask(SIG_SETMASK, &all_signals, &earlier);
	pid_t pid = fork();

	if (pid != 0) {
		pthread_sigmask(SIG_SETMASK, &earlier, NULL);
		return pid;
	}
	for (int number = 1; number < NSIG; number++) {
		struct sigaction action;

		if (sigaction(number, NULL, &action) == 0 && action.sa_handler != SIG_IGN)
			(void)signal(number, SIG_DFL);
	}
	return 0; /* all signals are still blocked */
}

static pid_t spawn_managerd(struct managerd *m, char **argv)
{
	const struct managerd_env *env = &m->env;
	/*
	 * The executable is opened while we are still root, because it may be in a directory that
	 * the manager's user can't access, such as a home directory.
	 */
	sw_autoclose int program_fd = open(argv[0], O_PATH | O_CLOEXEC);
	sigset_t no_signals;
	pid_t pid;

	if (program_fd < 0)
		return -1;
	sigemptyset(&no_signals);
	pid = fork_without_handlers();
	if (pid != 0)
		return pid;
	setsid();
	sigprocmask(SIG_SETMASK, &no_signals, NULL);
	if (env->uid != 0 &&
	    (setgroups(0, NULL) < 0 || setresgid(env->gid, env->gid, env->gid) < 0 ||
	     setresuid(env->uid, env->uid, env->uid) < 0))
		_exit(126);
	prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
	/* Some libraries open sockets without CLOEXEC. */
	(void)close_range(3, ~0u, CLOSE_RANGE_CLOEXEC);
	fexecve(program_fd, argv, environ);
	_exit(127);
}

static void managerd_on_timer(struct sw_timer *t)
{
	struct managerd *m = container_of(t, struct managerd, timer);

	if (m->stopping && m->pid != 0)
		kill(m->pid, SIGKILL);
	else if (m->should_run)
		ensure_running(m);
}

static void ensure_running(struct managerd *m)
{
	sw_autofree char *pid_file = pid_file_path(m);
	sw_autofree char *marker_path = outdated_marker_path(m);
	sw_autofree char *disk_key_path = sw_asprintf("%s/disk-key", m->env.run_dir);
	struct sw_error err;
	char pid_text[16];
	char **argv;
	pid_t pid;

	if (m->pid != 0)
		return;
	if (take_over_managerd(m)) {
		if (!has_current_arguments(m, m->pid))
			managerd_restart(m);
		else if (runs_another_program(m))
			managerd_mark_outdated(m);
		return;
	}
	if (make_dirs(m, &m->failure) != 0) {
		sw_timer_set(&m->timer, sw_backoff_next(&m->backoff, m->env.rand));
		return;
	}
	argv = add_join_options(
		add_join_options(build_base_arguments(m), m->env.identity->managers),
		m->env.identity->fallback_managers);
	argv = sw_strv_add(sw_strv_add(argv, "--disk-key"), disk_key_path);
	pid = spawn_managerd(m, argv);
	sw_strv_free(argv);
	m->started_at_ms = sw_mono_ms();
	if (pid < 0 || !watch_process(m, pid)) {
		sw_fail_sys(&m->failure, errno, "can't start %s", m->env.program);
		sw_timer_set(&m->timer, sw_backoff_next(&m->backoff, m->env.rand));
		return;
	}
	unlink(marker_path);
	snprintf(pid_text, sizeof pid_text, "%d\n", (int)pid);
	if (sw_write_file_nosync(pid_file, pid_text, strlen(pid_text), 0644, &err) != 0)
		sw_warn("failed to record the manager's pid", SW_ERR(&err));
	sw_info("manager started", SW_INT("pid", pid));
}

/* ---- lifecycle ---- */

struct managerd *managerd_new(const struct managerd_env *env)
{
	struct managerd *m = sw_new(struct managerd);

	m->env = *env;
	m->pidfd = -1;
	m->backoff = (struct sw_backoff){.first_ms = BACKOFF_FIRST_MS, .max_ms = BACKOFF_MAX_MS};
	sw_timer_init(&m->timer, env->loop, NULL, managerd_on_timer);
	return m;
}

void managerd_start(struct managerd *m)
{
	if (m->should_run)
		return;
	m->should_run = true;
	if (!m->stopping)
		ensure_running(m);
}

void managerd_restart(struct managerd *m)
{
	if (!m->should_run || m->stopping || m->pid == 0)
		return; /* either no manager is wanted, or a new one will start soon anyway */
	sw_info("restarting the manager", SW_INT("pid", m->pid));
	m->stopping = true;
	kill(m->pid, SIGTERM);
	sw_timer_set(&m->timer, STOP_TIMEOUT_MS);
}

void managerd_kill(struct managerd *m)
{
	managerd_restart(m);
	if (m->pid != 0)
		kill(m->pid, SIGKILL);
}

struct managerd_process managerd_get_process(const struct managerd *m)
{
	return (struct managerd_process){m->should_run, m->pid, m->n_exits, m->failure.msg};
}

void managerd_stop(struct managerd *m, bool wipe, void (*cb)(void *), void *arg)
{
	m->should_run = false;
	m->wipe_requested = wipe;
	m->on_stopped = cb;
	m->on_stopped_arg = arg;
	m->stopping = true;
	if (m->wiping)
		return; /* managerd_on_wiped calls handle_exit */
	if (m->pid == 0 && !take_over_managerd(m)) {
		handle_exit(m);
		return;
	}
	kill(m->pid, SIGTERM);
	sw_timer_set(&m->timer, STOP_TIMEOUT_MS);
}

void managerd_reload(struct managerd *m)
{
	if (m->pid != 0)
		kill(m->pid, SIGHUP);
}

bool managerd_is_started(const struct managerd *m)
{
	return m->should_run;
}
