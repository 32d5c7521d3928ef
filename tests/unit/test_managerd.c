// links: agent_cluster
/*
 * Tests how the agent supervises swarm-managerd. If this test program is started with arguments, it
 * acts as the manager. To "wipe" a manager is to delete its state. A manager is "outdated" if it
 * must be restarted to complete an upgrade.
 */
#include "agent/cluster/manager_check.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "tests/unit/loop_time.h"

#include <grp.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

enum { TIMEOUT_MS = 60000, TEST_UID = 60001, TEST_GID = 60002 };
enum { STRAY_FD = 99 }; /* a file descriptor that the manager must not inherit */

struct fixture {
	uv_loop_t loop;
	struct sw_rand rand;
	struct identity identity;
	char top_dir[40], program[80], state_dir[80], run_dir[80];
	struct managerd *managerd;
	struct sw_timer poll_timer; /* wakes the loop, so that tests can poll for files */
	unsigned n_stops;           /* how many times managerd_on_stopped has run */
	uid_t uid;
	gid_t gid;
};

/* ---- the fake manager ---- */

/* A counter is a file in the state directory, and its value is the file's size. */
static void increment_counter(const char *state_dir, const char *counter)
{
	sw_autofree char *path = sw_asprintf("%s/%s", state_dir, counter);
	FILE *file = fopen(path, "a");

	if (file == NULL)
		exit(2);
	fputc('x', file);
	fclose(file);
}

/*
 * The fake manager counts its starts and its reloads (SIGHUP). It also uses counters to report how
 * it was started. For example, it increments "confined" if it has its own session and cannot gain
 * privileges.
 *
 * A test can make the manager exit at once by creating the file "broken" in the fixture's
 * `top_dir`.
 */
static int fake_manager_main(const char *state_dir)
{
	sw_autofree char *broken_path = sw_asprintf("%s/../broken", state_dir);
	sigset_t sighup_set, blocked_signals;
	int sig;

	sigemptyset(&sighup_set);
	sigaddset(&sighup_set, SIGHUP);
	if (getenv("IGNORE_SIGTERM") != NULL)
		signal(SIGTERM, SIG_IGN);
	sigprocmask(SIG_BLOCK, &sighup_set, NULL);
	if (getsid(0) == getpid() && prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) == 1)
		increment_counter(state_dir, "confined");
	if (getuid() == TEST_UID && getgid() == TEST_GID && getgroups(0, NULL) == 0 &&
	    fcntl(STRAY_FD, F_GETFD) < 0)
		increment_counter(state_dir, "unprivileged");
	if (sigprocmask(SIG_BLOCK, NULL, &blocked_signals) == 0 &&
	    !sigismember(&blocked_signals, SIGUSR1))
		increment_counter(state_dir, "sigusr1-unblocked");
	increment_counter(state_dir, "starts");
	if (access(broken_path, F_OK) == 0)
		return 1;
	alarm(TIMEOUT_MS / 1000); /* kills this process if the test's teardown never runs */
	for (;;)
		if (sigwait(&sighup_set, &sig) == 0)
			increment_counter(state_dir, "reloads");
}

/* ---- the agent ---- */

/* The three functions below replace those in libc. `failing_call` selects which one fails. */
static enum { NONE_FAILS, SETGROUPS, SETRESGID, SETRESUID } failing_call;

int setgroups(size_t n, const gid_t *groups)
{
	return failing_call == SETGROUPS ? -1 : (int)syscall(SYS_setgroups, n, groups);
}

int setresgid(gid_t real, gid_t effective, gid_t saved)
{
	return failing_call == SETRESGID ? -1 : (int)syscall(SYS_setresgid, real, effective, saved);
}

int setresuid(uid_t real, uid_t effective, uid_t saved)
{
	return failing_call == SETRESUID ? -1 : (int)syscall(SYS_setresuid, real, effective, saved);
}

/* This replaces libc's too. It stands for a SIGTERM that reaches the child before its exec. */
static bool is_terminated_early;

pid_t setsid(void)
{
	if (is_terminated_early)
		syscall(SYS_kill, getpid(), SIGTERM);
	return (pid_t)syscall(SYS_setsid);
}

static int last_signal;

/* Records the signal. Rejects a pid of 0 or less, which would signal a whole group of processes. */
int kill(pid_t pid, int sig)
{
	assert_true(pid > 0);
	last_signal = sig;
	return (int)syscall(SYS_kill, pid, sig);
}

static void poll_timer_on_due(struct sw_timer *t)
{
	sw_timer_set(t, 2);
}

static struct managerd *make_managerd(struct fixture *f, uv_loop_t *loop)
{
	const struct managerd_env env = {.loop = loop,
					 .rand = &f->rand,
					 .identity = &f->identity,
					 .program = f->program,
					 .identity_dir = f->top_dir,
					 .manager_dir = f->state_dir,
					 .run_dir = f->run_dir,
					 .user = "root",
					 .uid = f->uid,
					 .gid = f->gid};

	return managerd_new(&env);
}

/*
 * There is no function to free a struct managerd. The fixtures that point to these structs are
 * static, so that the leak sanitizer does not report them.
 */
static int setup(void **state)
{
	static struct fixture fixtures[32], *next = fixtures;
	struct fixture *f = next++;
	char own_path[200] = "";

	*state = f;
	strcpy(f->top_dir, "/tmp/test_managerd.XXXXXX");
	if (mkdtemp(f->top_dir) == NULL ||
	    readlink("/proc/self/exe", own_path, sizeof own_path - 1) < 0)
		return -1;
	snprintf(f->program, sizeof f->program, "%s/swarm-managerd", f->top_dir);
	snprintf(f->state_dir, sizeof f->state_dir, "%s/state", f->top_dir);
	snprintf(f->run_dir, sizeof f->run_dir, "%s/run", f->top_dir);
	sw_autofree char *copy_command = sw_asprintf("cp %s %s", own_path, f->program);
	if (system(copy_command) != 0 || mkdir(f->run_dir, 0755) != 0)
		return -1;
	uv_loop_init(&f->loop);
	sw_rand_init(&f->rand, 1);
	f->identity.listen = (char *)"127.0.0.1:2377";
	f->identity.address = (char *)"127.0.0.1";
	f->managerd = make_managerd(f, &f->loop);
	sw_timer_init(&f->poll_timer, &f->loop, NULL, poll_timer_on_due);
	sw_timer_set(&f->poll_timer, 2);
	return 0;
}

static void managerd_on_stopped(void *arg)
{
	((struct fixture *)arg)->n_stops++;
}

static int teardown(void **state)
{
	struct fixture *f = *state;
	struct sw_error err;
	unsigned n_stops_before = f->n_stops;

	loop_time_resume();
	managerd_stop(f->managerd, /* wipe */ false, managerd_on_stopped, f);
	while (f->n_stops == n_stops_before)
		uv_run(&f->loop, UV_RUN_ONCE);
	assert_int_equal(sw_remove_tree(f->top_dir, &err), 0);
	return 0;
}

static unsigned read_counter(const struct fixture *f, const char *counter)
{
	sw_autofree char *path = sw_asprintf("%s/%s", f->state_dir, counter);
	struct stat st;

	return stat(path, &st) == 0 ? (unsigned)st.st_size : 0;
}

static unsigned count_starts(const struct fixture *f)
{
	return read_counter(f, "starts");
}

static void run_until_counter_reaches(struct fixture *f, const char *counter, unsigned n)
{
	uint64_t deadline_ms = sw_mono_ms() + TIMEOUT_MS;

	while (read_counter(f, counter) < n) {
		assert_true(sw_mono_ms() < deadline_ms);
		uv_run(&f->loop, UV_RUN_ONCE);
	}
}

static void run_until_start_count(struct fixture *f, unsigned n)
{
	run_until_counter_reaches(f, "starts", n);
}

/* Simulates an earlier run of the agent: a child process starts the manager and then exits. */
static void run_earlier_agent(struct fixture *f, bool mark_outdated)
{
	pid_t pid = fork();
	int status;

	if (pid == 0) {
		struct managerd *m;
		uv_loop_t loop;

		uv_loop_init(&loop);
		m = make_managerd(f, &loop);
		managerd_start(m);
		while (count_starts(f) == 0)
			usleep(1000);
		if (mark_outdated)
			managerd_mark_outdated(m);
		_exit(0);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
}

static void a_manager_that_exits_is_restarted_with_a_backoff(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *broken_path = sw_asprintf("%s/broken", f->top_dir);
	uint64_t start_ms = sw_mono_ms();
	struct sw_error err;

	if (geteuid() != 0)
		skip();
	assert_int_equal(sw_write_file_nosync(broken_path, "", 0, 0644, &err), 0);
	managerd_start(f->managerd);
	run_until_start_count(f, 3);
	/* The delays are 200 and 400 ms, minus at most 25% jitter. */
	assert_true(sw_mono_ms() - start_ms >= 150 + 300);
	assert_string_equal(managerd_get_process(f->managerd).failure, "it exited with status 1");
}

static void starting_waits_until_the_previous_manager_has_stopped(void **state)
{
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	managerd_start(f->managerd);
	run_until_start_count(f, 1);
	managerd_stop(f->managerd, /* wipe */ false, managerd_on_stopped, f);
	managerd_start(f->managerd);
	assert_int_equal(f->n_stops, 0);
	run_until_start_count(f, 2);
	assert_int_equal(f->n_stops, 1);
}

static void the_state_of_a_former_manager_is_deleted_before_the_next_start(void **state)
{
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	managerd_start(f->managerd);
	run_until_start_count(f, 1);
	managerd_stop(f->managerd, /* wipe */ true, managerd_on_stopped, f);
	managerd_start(f->managerd);
	while (f->n_stops == 0)
		uv_run(&f->loop, UV_RUN_ONCE);
	run_until_start_count(f, 1);
	assert_int_equal(count_starts(f), 1);
}

static void the_next_agent_takes_over_a_running_manager(void **state)
{
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	run_earlier_agent(f, /* mark_outdated */ false);
	managerd_start(f->managerd);
	managerd_reload(f->managerd);
	run_until_counter_reaches(f, "reloads", 1);
	assert_int_equal(count_starts(f), 1);
	assert_false(managerd_is_outdated(f->managerd));
}

static void a_manager_is_restarted_when_its_options_change(void **state)
{
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	run_earlier_agent(f, /* mark_outdated */ false);
	f->identity.address = (char *)"127.0.0.2";
	managerd_start(f->managerd);
	run_until_start_count(f, 2);
}

/*
 * An agent may be killed after it marks the manager as outdated but before it restarts the manager.
 * The next agent must still see the mark.
 */
static void an_outdated_manager_stays_marked_until_it_restarts(void **state)
{
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	run_earlier_agent(f, /* mark_outdated */ true);
	managerd_start(f->managerd);
	assert_int_equal(count_starts(f), 1);
	assert_true(managerd_is_outdated(f->managerd));
	managerd_restart(f->managerd);
	run_until_start_count(f, 2);
	assert_false(managerd_is_outdated(f->managerd));
}

static void a_reused_process_id_is_not_mistaken_for_the_manager(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *path = sw_asprintf("%s/manager.pid", f->run_dir),
			 *own_pid = sw_asprintf("%d\n", getpid());
	struct sw_error err;

	if (geteuid() != 0)
		skip();
	assert_int_equal(sw_write_file_nosync(path, own_pid, strlen(own_pid), 0644, &err), 0);
	managerd_start(f->managerd);
	run_until_start_count(f, 1);
}

static void a_manager_has_its_own_session_and_keeps_its_state_when_stopped(void **state)
{
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	managerd_start(f->managerd);
	run_until_start_count(f, 1);
	assert_int_equal(read_counter(f, "confined"), 1);
	managerd_stop(f->managerd, /* wipe */ false, managerd_on_stopped, f);
	while (f->n_stops == 0)
		uv_run(&f->loop, UV_RUN_ONCE);
	assert_false(managerd_is_started(f->managerd));
	assert_int_equal(count_starts(f), 1);
}

static void a_manager_runs_unprivileged_and_is_given_all_known_manager_addresses(void **state)
{
	static char *known_addresses[] = {"a:1", "b:1", NULL},
		    *fallback_addresses[] = {"c:1", NULL};
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	sw_autofree char *verification_script =
		sw_asprintf("cd %s && test $(stat --printf %%a, state run/manager) = 700,750, && "
			    "test $(readlink run/manager.sock) = manager/manager.sock && "
			    "xargs -0 </proc/$(cat run/manager.pid)/cmdline | grep -q -- '--listen "
			    "0.0.0.0:99 --advertise 127.0.0.1:99 --join a:1 --join b:1 --join c:1 "
			    "--disk-key .*/run/disk-key$'",
			    f->top_dir);
	sw_autoclose int stray_fd = dup2(STDERR_FILENO, STRAY_FD);

	assert_int_equal(stray_fd, STRAY_FD);
	assert_int_equal(
		chmod(f->top_dir, 0755) | chmod(f->program, 0755) | setgroups(1, &(gid_t){0}), 0);
	f->uid = TEST_UID;
	f->gid = TEST_GID;
	f->identity.listen = "0.0.0.0:99";
	f->identity.managers = known_addresses;
	f->identity.fallback_managers = fallback_addresses;
	f->managerd = make_managerd(f, &f->loop);
	managerd_start(f->managerd);
	run_until_start_count(f, 1);
	assert_int_equal(read_counter(f, "unprivileged"), 1);
	assert_int_equal(system(verification_script), 0);
}

static void expire_timer(uv_handle_t *h, void *arg)
{
	(void)arg;
	if (h->type == UV_TIMER && uv_is_active(h))
		sw_timer_set(container_of((uv_timer_t *)h, struct sw_timer, uv), 0);
}

static void a_manager_that_does_not_stop_is_killed(void **state)
{
	struct fixture *f = *state;
	uint64_t deadline_ms = sw_mono_ms() + TIMEOUT_MS;

	if (geteuid() != 0)
		skip();
	setenv("IGNORE_SIGTERM", "1", 1);
	managerd_start(f->managerd);
	run_until_start_count(f, 1);
	managerd_restart(f->managerd);
	uv_walk(&f->loop, expire_timer, NULL);
	run_until_start_count(f, 2);
	unsetenv("IGNORE_SIGTERM");
	managerd_stop(f->managerd, /* wipe */ false, managerd_on_stopped, f);
	uv_walk(&f->loop, expire_timer, NULL);
	while (f->n_stops == 0)
		uv_run(&f->loop, UV_RUN_ONCE);
	/* The manager ended before its own alarm() was due, so the agent must have killed it. */
	assert_true(sw_mono_ms() < deadline_ms);
}

static bool has_run_file(const struct fixture *f, const char *name)
{
	sw_autofree char *path = sw_asprintf("%s/%s", f->run_dir, name);

	return sw_path_exists(path);
}

static void run_until_stopped(struct fixture *f)
{
	while (f->n_stops == 0)
		uv_run(&f->loop, UV_RUN_ONCE);
}

static void a_wipe_deletes_the_state_and_the_pid_file(void **state)
{
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	managerd_start(f->managerd);
	run_until_start_count(f, 1);
	assert_true(has_run_file(f, "manager.pid"));
	managerd_stop(f->managerd, /* wipe */ true, managerd_on_stopped, f);
	run_until_stopped(f);
	assert_false(sw_path_exists(f->state_dir));
	assert_false(has_run_file(f, "manager.pid"));
}

static void stopping_and_starting_both_wait_for_a_wipe_to_finish(void **state)
{
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	managerd_stop(f->managerd, /* wipe */ true, NULL, NULL);
	managerd_stop(f->managerd, /* wipe */ false, managerd_on_stopped, f);
	managerd_start(f->managerd);
	assert_int_equal(f->n_stops, 0);
	assert_false(has_run_file(f, "manager.pid"));
	run_until_stopped(f);
	assert_true(has_run_file(f, "manager.pid")); /* started right after the wipe */
	run_until_start_count(f, 1);
	managerd_restart(f->managerd);
	run_until_start_count(f, 2);
	assert_int_equal(f->n_stops, 1);
}

static void a_manager_does_not_inherit_blocked_signals(void **state)
{
	struct fixture *f = *state;
	sigset_t sigusr1_set;

	if (geteuid() != 0)
		skip();
	managerd_stop(f->managerd, /* wipe */ false, managerd_on_stopped, f);
	run_until_stopped(f);
	assert_false(has_run_file(f, "manager.pid"));
	sigemptyset(&sigusr1_set);
	sigaddset(&sigusr1_set, SIGUSR1);
	sigprocmask(SIG_BLOCK, &sigusr1_set, NULL);
	managerd_start(f->managerd);
	sigprocmask(SIG_UNBLOCK, &sigusr1_set, NULL);
	assert_true(has_run_file(f, "manager.pid"));
	run_until_start_count(f, 1);
	assert_int_equal(read_counter(f, "sigusr1-unblocked"), 1);
}

static void only_a_running_manager_can_be_outdated(void **state)
{
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	managerd_mark_outdated(f->managerd);
	assert_false(has_run_file(f, "manager.outdated"));
	managerd_start(f->managerd);
	run_until_start_count(f, 1);
	managerd_mark_outdated(f->managerd);
	assert_true(managerd_is_outdated(f->managerd));
	managerd_stop(f->managerd, /* wipe */ false, managerd_on_stopped, f);
	assert_false(managerd_is_outdated(f->managerd));
	run_until_stopped(f);
	assert_false(managerd_is_outdated(f->managerd));
}

static void a_start_is_retried_if_the_socket_link_cannot_be_created(void **state)
{
	struct fixture *f = *state;
	sw_autofree char *link_path = sw_asprintf("%s/manager.sock", f->run_dir);

	if (geteuid() != 0)
		skip();
	assert_int_equal(mkdir(link_path, 0700), 0);
	managerd_start(f->managerd);
	assert_false(has_run_file(f, "manager.pid"));
	assert_int_equal(rmdir(link_path), 0);
	managerd_start(f->managerd); /* this does not shorten the backoff */
	assert_false(has_run_file(f, "manager.pid"));
	uv_walk(&f->loop, expire_timer, NULL);
	run_until_start_count(f, 1);
}

static void no_signal_is_sent_if_no_manager_is_running(void **state)
{
	struct fixture *f = *state;

	f->program[0] = '?'; /* makes the path invalid */
	managerd_start(f->managerd);
	assert_false(has_run_file(f, "manager.pid"));
	managerd_reload(f->managerd);
	managerd_restart(f->managerd);
}

/* Kills the manager, and waits until the agent has noticed. */
static void kill_manager(struct fixture *f)
{
	sw_autofree char *path = sw_asprintf("%s/manager.pid", f->run_dir), *pid_text = NULL;

	assert_int_equal(sw_read_file(path, 32, &pid_text, NULL, NULL), 0);
	kill(atoi(pid_text), SIGKILL);
	LOOP_UNTIL(&f->loop, !sw_path_exists(path));
	assert_int_equal(waitpid(atoi(pid_text), NULL, WNOHANG), -1); /* already reaped */
}

static void the_backoff_is_reset_after_more_than_a_second_of_uptime(void **state)
{
	static const struct {
		int64_t uptime_ms, delay_ms;
	} rows[] = {{0, 200}, {0, 400}, {1000, 800}, {0, 1000}, {1001, 200}};
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	loop_time_freeze();
	managerd_start(f->managerd);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		LOOP_UNTIL(&f->loop, count_starts(f) == i + 1);
		loop_time_advance(&f->loop, rows[i].uptime_ms);
		kill_manager(f);
		/* Jitter changes the delay by at most 25%. */
		loop_time_advance(&f->loop, rows[i].delay_ms * 3 / 4 - 1);
		assert_false(has_run_file(f, "manager.pid"));
		loop_time_advance(&f->loop, rows[i].delay_ms / 2 + 1);
		assert_true(has_run_file(f, "manager.pid"));
	}
}

static void a_manager_that_cannot_drop_its_privileges_does_not_run(void **state)
{
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	assert_int_equal(chmod(f->top_dir, 0755) | chmod(f->program, 0755), 0);
	f->uid = TEST_UID;
	f->gid = TEST_GID;
	f->managerd = make_managerd(f, &f->loop);
	loop_time_freeze();
	for (int call = SETGROUPS; call <= SETRESUID; call++) {
		failing_call = call;
		managerd_start(f->managerd);
		failing_call = NONE_FAILS;
		LOOP_UNTIL(&f->loop, !has_run_file(f, "manager.pid") || count_starts(f) > 0);
		assert_int_equal(count_starts(f), 0);
		managerd_stop(f->managerd, /* wipe */ false, NULL, NULL);
	}
}

static void agent_on_signal(uv_signal_t *handle, int signal_number)
{
	*(int *)handle->data = signal_number;
}

static void a_signal_for_a_starting_manager_does_not_stop_the_agent(void **state)
{
	struct fixture *f = *state;
	static uv_signal_t handle;
	static int agents_signal;

	uv_signal_init(&f->loop, &handle);
	handle.data = &agents_signal;
	uv_signal_start(&handle, agent_on_signal, SIGTERM);
	loop_time_freeze();
	is_terminated_early = true;
	managerd_start(f->managerd);
	is_terminated_early = false;
	LOOP_UNTIL(&f->loop, !has_run_file(f, "manager.pid") || count_starts(f) > 0);
	uv_run(&f->loop, UV_RUN_NOWAIT);
	uv_close((uv_handle_t *)&handle, NULL);
	assert_int_equal(agents_signal, 0);
	assert_int_equal(count_starts(f), 0);
}

static void a_pid_file_that_names_no_live_process_is_ignored(void **state)
{
	static const char *const contents[] = {"", "nonsense\n", "0\n", "2147483647\n"};
	struct fixture *f = *state;
	sw_autofree char *path = sw_asprintf("%s/manager.pid", f->run_dir);

	for (size_t i = 0; i < SW_COUNT(contents); i++) {
		assert_int_equal(
			sw_write_file_nosync(path, contents[i], strlen(contents[i]), 0644, NULL),
			0);
		managerd_stop(f->managerd, /* wipe */ false, managerd_on_stopped, f);
		LOOP_UNTIL(&f->loop, f->n_stops == i + 1);
		assert_false(sw_path_exists(path));
	}
}

static void a_manager_gets_five_seconds_to_stop(void **state)
{
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	loop_time_freeze();
	setenv("IGNORE_SIGTERM", "1", 1);
	managerd_start(f->managerd);
	unsetenv("IGNORE_SIGTERM");
	LOOP_UNTIL(&f->loop, count_starts(f) == 1);
	managerd_restart(f->managerd);
	loop_time_advance(&f->loop, 4999);
	managerd_restart(f->managerd); /* this does not extend the deadline */
	assert_int_equal(last_signal, SIGTERM);
	loop_time_advance(&f->loop, 1);
	assert_int_equal(last_signal, SIGKILL);
	LOOP_UNTIL(&f->loop, count_starts(f) == 2);
}

static void an_agent_can_stop_a_manager_that_an_earlier_agent_started(void **state)
{
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	run_earlier_agent(f, /* mark_outdated */ false);
	managerd_stop(f->managerd, /* wipe */ false, managerd_on_stopped, f);
	assert_int_equal(f->n_stops, 0);
	while (f->n_stops == 0)
		uv_run(&f->loop, UV_RUN_ONCE);
}

static void a_start_is_retried_if_the_program_is_missing(void **state)
{
	struct fixture *f = *state;

	if (geteuid() != 0)
		skip();
	f->program[0] = '?'; /* makes the path invalid */
	managerd_start(f->managerd);
	f->program[0] = '/';
	run_until_start_count(f, 1);
}

static void a_slow_manager_is_not_taken_for_a_sick_one(void **state)
{
	static const struct {
		struct manager_symptoms symptoms;
		enum manager_ailment ailment;
	} rows[] = {
		{{.state = 'R'}, AILMENT_NONE},
		{{.state = 'R', .n_exits = 1, .n_busy_checks = 59}, AILMENT_NONE},
		{{.state = 'D', .has_run = true}, AILMENT_NONE},
		{{.state = 'R', .n_busy_checks = 60}, AILMENT_HANGS},
		{{.state = 'S'}, AILMENT_HANGS},
		{{.state = 'D'}, AILMENT_AWAITS_DISK},
		{{.state = 'T', .has_run = true}, AILMENT_STOPPED},
		{{.state = 'R', .n_exits = 2}, AILMENT_EXITS},
		{{.state = 0}, AILMENT_EXITS},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++)
		assert_int_equal(manager_check_diagnose(&rows[i].symptoms), rows[i].ailment);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_slow_manager_is_not_taken_for_a_sick_one),
		cmocka_unit_test_setup_teardown(an_outdated_manager_stays_marked_until_it_restarts,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_manager_that_exits_is_restarted_with_a_backoff,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			starting_waits_until_the_previous_manager_has_stopped, setup, teardown),
		cmocka_unit_test_setup_teardown(
			the_state_of_a_former_manager_is_deleted_before_the_next_start, setup,
			teardown),
		cmocka_unit_test_setup_teardown(the_next_agent_takes_over_a_running_manager, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_manager_is_restarted_when_its_options_change,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_reused_process_id_is_not_mistaken_for_the_manager,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_manager_has_its_own_session_and_keeps_its_state_when_stopped, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			a_manager_runs_unprivileged_and_is_given_all_known_manager_addresses, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_manager_that_does_not_stop_is_killed, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_wipe_deletes_the_state_and_the_pid_file, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			stopping_and_starting_both_wait_for_a_wipe_to_finish, setup, teardown),
		cmocka_unit_test_setup_teardown(a_manager_does_not_inherit_blocked_signals, setup,
						teardown),
		cmocka_unit_test_setup_teardown(only_a_running_manager_can_be_outdated, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			a_start_is_retried_if_the_socket_link_cannot_be_created, setup, teardown),
		cmocka_unit_test_setup_teardown(no_signal_is_sent_if_no_manager_is_running, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			the_backoff_is_reset_after_more_than_a_second_of_uptime, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_manager_that_cannot_drop_its_privileges_does_not_run, setup, teardown),
		cmocka_unit_test_setup_teardown(a_pid_file_that_names_no_live_process_is_ignored,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_signal_for_a_starting_manager_does_not_stop_the_agent, setup, teardown),
		cmocka_unit_test_setup_teardown(a_manager_gets_five_seconds_to_stop, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			an_agent_can_stop_a_manager_that_an_earlier_agent_started, setup, teardown),
		cmocka_unit_test_setup_teardown(a_start_is_retried_if_the_program_is_missing, setup,
						teardown),
	};

	if (argc > 2)
		return fake_manager_main(argv[2]);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
