// links: agent_cluster
/*
 * How the agent supervises swarm-managerd. If this test program is started with arguments, it acts
 * as the manager.
 */
#include "agent/cluster/managerd.h"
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

enum { LIMIT_MS = 20000, USER = 60001, GROUP = 60002, STRAY_FD = 99 };

struct world {
	uv_loop_t loop;
	struct sw_rand rand;
	struct identity id;
	char top[40], program[80], state[80], run[80];
	struct managerd *managerd;
	struct sw_timer poll_timer;
	unsigned stopped;
	uid_t uid;
	gid_t gid;
};

/* ---- the manager ---- */

static void increment_counter(const char *state, const char *counter)
{
	sw_autofree char *path = sw_asprintf("%s/%s", state, counter);
	FILE *f = fopen(path, "a");

	if (f == NULL)
		exit(2);
	fputc('x', f);
	fclose(f);
}

/*
 * Appends a byte to STATE/starts, then one to STATE/reloads for each SIGHUP. Exits at once if
 * STATE/../broken exists.
 */
static int fake_manager_main(const char *state)
{
	sw_autofree char *broken = sw_asprintf("%s/../broken", state);
	sigset_t hup, blocked;
	int sig;

	sigemptyset(&hup);
	sigaddset(&hup, SIGHUP);
	if (getenv("IGNORE_SIGTERM") != NULL)
		signal(SIGTERM, SIG_IGN);
	sigprocmask(SIG_BLOCK, &hup, NULL);
	if (getsid(0) == getpid() && prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) == 1)
		increment_counter(state, "confined");
	if (getuid() == USER && getgid() == GROUP && getgroups(0, NULL) == 0 &&
	    fcntl(STRAY_FD, F_GETFD) < 0)
		increment_counter(state, "unprivileged");
	if (sigprocmask(SIG_BLOCK, NULL, &blocked) == 0 && !sigismember(&blocked, SIGUSR1))
		increment_counter(state, "unblocked");
	increment_counter(state, "starts");
	if (access(broken, F_OK) == 0)
		return 1;
	alarm(LIMIT_MS / 1000); /* in case the test ends without its teardown */
	for (;;)
		if (sigwait(&hup, &sig) == 0)
			increment_counter(state, "reloads");
}

/* ---- the agent ---- */

static enum { NO_CALL, SETGROUPS, SETRESGID, SETRESUID } failing_call;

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

static int last_signal;

/* A pid of 0 or less would signal a whole group of processes. */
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

static struct managerd *make_managerd(struct world *w, uv_loop_t *loop)
{
	const struct managerd_env env = {.loop = loop,
					 .rand = &w->rand,
					 .id = &w->id,
					 .program = w->program,
					 .identity_dir = w->top,
					 .manager_dir = w->state,
					 .run_dir = w->run,
					 .user = "root",
					 .uid = w->uid,
					 .gid = w->gid};

	return managerd_new(&env);
}

/* struct managerd is never freed. The worlds are static, so that the leak sanitizer ignores it. */
static int setup(void **state)
{
	static struct world worlds[32], *next = worlds;
	struct world *w = next++;
	char self[200] = "";

	*state = w;
	strcpy(w->top, "/tmp/test_managerd.XXXXXX");
	if (mkdtemp(w->top) == NULL || readlink("/proc/self/exe", self, sizeof self - 1) < 0)
		return -1;
	snprintf(w->program, sizeof w->program, "%s/swarm-managerd", w->top);
	snprintf(w->state, sizeof w->state, "%s/state", w->top);
	snprintf(w->run, sizeof w->run, "%s/run", w->top);
	sw_autofree char *copy = sw_asprintf("cp %s %s", self, w->program);
	if (system(copy) != 0 || mkdir(w->run, 0755) != 0)
		return -1;
	uv_loop_init(&w->loop);
	sw_rand_init(&w->rand, 1);
	w->id.listen = (char *)"127.0.0.1:2377";
	w->id.address = (char *)"127.0.0.1";
	w->managerd = make_managerd(w, &w->loop);
	sw_timer_init(&w->poll_timer, &w->loop, NULL, poll_timer_on_due);
	sw_timer_set(&w->poll_timer, 2);
	return 0;
}

static void managerd_on_stopped(void *arg)
{
	((struct world *)arg)->stopped++;
}

static int teardown(void **state)
{
	struct world *w = *state;
	struct sw_error err;
	unsigned n = w->stopped;

	loop_time_resume();
	managerd_stop(w->managerd, false, managerd_on_stopped, w);
	while (w->stopped == n)
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_int_equal(sw_remove_tree(w->top, &err), 0);
	return 0;
}

static unsigned read_counter(const struct world *w, const char *counter)
{
	sw_autofree char *path = sw_asprintf("%s/%s", w->state, counter);
	struct stat st;

	return stat(path, &st) == 0 ? (unsigned)st.st_size : 0;
}

static unsigned count_starts(const struct world *w)
{
	return read_counter(w, "starts");
}

static void run_until_counted(struct world *w, const char *counter, unsigned n)
{
	uint64_t end = sw_mono_ms() + LIMIT_MS;

	while (read_counter(w, counter) < n) {
		assert_true(sw_mono_ms() < end);
		uv_run(&w->loop, UV_RUN_ONCE);
	}
}

static void run_until_started(struct world *w, unsigned n)
{
	run_until_counted(w, "starts", n);
}

/* Runs an agent that starts the manager and exits. */
static void run_earlier_agent(struct world *w, bool outdated)
{
	pid_t pid = fork();
	int status;

	if (pid == 0) {
		struct managerd *m;
		uv_loop_t loop;

		uv_loop_init(&loop);
		m = make_managerd(w, &loop);
		managerd_start(m);
		while (count_starts(w) == 0)
			usleep(1000);
		if (outdated)
			managerd_mark_outdated(m);
		_exit(0);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
}

static void a_manager_that_exits_is_restarted_with_a_back_off(void **state)
{
	struct world *w = *state;
	sw_autofree char *broken = sw_asprintf("%s/broken", w->top);
	uint64_t started = sw_mono_ms();
	struct sw_error err;

	if (geteuid() != 0)
		skip();
	assert_int_equal(sw_write_file_nosync(broken, "", 0, 0644, &err), 0);
	managerd_start(w->managerd);
	run_until_started(w, 3);
	/* The delays are 200 and 400 ms, minus at most 25 % jitter. */
	assert_true(sw_mono_ms() - started >= 150 + 300);
}

static void a_start_requested_during_a_stop_takes_effect_afterwards(void **state)
{
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	managerd_start(w->managerd);
	run_until_started(w, 1);
	managerd_stop(w->managerd, false, managerd_on_stopped, w);
	managerd_start(w->managerd);
	assert_int_equal(w->stopped, 0);
	run_until_started(w, 2);
	assert_int_equal(w->stopped, 1);
}

static void the_state_of_a_former_manager_is_deleted_before_the_next_start(void **state)
{
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	managerd_start(w->managerd);
	run_until_started(w, 1);
	managerd_stop(w->managerd, true, managerd_on_stopped, w);
	managerd_start(w->managerd);
	while (w->stopped == 0)
		uv_run(&w->loop, UV_RUN_ONCE);
	run_until_started(w, 1);
	assert_int_equal(count_starts(w), 1);
}

static void the_next_agent_takes_over_a_running_manager(void **state)
{
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	run_earlier_agent(w, false);
	managerd_start(w->managerd);
	managerd_reload(w->managerd);
	run_until_counted(w, "reloads", 1);
	assert_int_equal(count_starts(w), 1);
	assert_false(managerd_is_outdated(w->managerd));
}

static void a_manager_is_restarted_when_its_options_change(void **state)
{
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	run_earlier_agent(w, false);
	w->id.address = (char *)"127.0.0.2";
	managerd_start(w->managerd);
	run_until_started(w, 2);
}

/* The mark survives even if the next agent is killed before it is the manager's turn to restart. */
static void an_outdated_manager_stays_marked_until_it_restarts(void **state)
{
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	run_earlier_agent(w, true);
	managerd_start(w->managerd);
	assert_int_equal(count_starts(w), 1);
	assert_true(managerd_is_outdated(w->managerd));
	managerd_restart(w->managerd);
	run_until_started(w, 2);
	assert_false(managerd_is_outdated(w->managerd));
}

static void a_reused_process_id_is_not_mistaken_for_the_manager(void **state)
{
	struct world *w = *state;
	sw_autofree char *path = sw_asprintf("%s/manager.pid", w->run),
			 *own_pid = sw_asprintf("%d\n", getpid());
	struct sw_error err;

	if (geteuid() != 0)
		skip();
	assert_int_equal(sw_write_file_nosync(path, own_pid, strlen(own_pid), 0644, &err), 0);
	managerd_start(w->managerd);
	run_until_started(w, 1);
}

static void a_manager_has_its_own_session_and_keeps_its_state_when_stopped(void **state)
{
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	managerd_start(w->managerd);
	run_until_started(w, 1);
	assert_int_equal(read_counter(w, "confined"), 1);
	managerd_stop(w->managerd, false, managerd_on_stopped, w);
	while (w->stopped == 0)
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_false(managerd_should_run(w->managerd));
	assert_int_equal(count_starts(w), 1);
}

static void a_manager_runs_as_its_user_and_gets_the_addresses_of_all_others(void **state)
{
	static char *known[] = {"a:1", "b:1", NULL}, *fallback[] = {"c:1", NULL};
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	sw_autofree char *check =
		sw_asprintf("cd %s && test $(stat --printf %%a, state run/manager) = 700,750, && "
			    "test $(readlink run/manager.sock) = manager/manager.sock && "
			    "xargs -0 </proc/$(cat run/manager.pid)/cmdline | grep -q -- '--listen "
			    "0.0.0.0:99 --advertise 127.0.0.1:99 --join a:1 --join b:1 --join c:1 "
			    "--disk-key .*/run/disk-key$'",
			    w->top);
	sw_autoclose int stray = dup2(STDERR_FILENO, STRAY_FD);

	assert_int_equal(stray, STRAY_FD);
	assert_int_equal(chmod(w->top, 0755) | chmod(w->program, 0755) | setgroups(1, &(gid_t){0}),
			 0);
	w->uid = USER;
	w->gid = GROUP;
	w->id.listen = "0.0.0.0:99";
	w->id.managers = known;
	w->id.fallbacks = fallback;
	w->managerd = make_managerd(w, &w->loop);
	managerd_start(w->managerd);
	run_until_started(w, 1);
	assert_int_equal(read_counter(w, "unprivileged"), 1);
	assert_int_equal(system(check), 0);
}

static void expire_timer(uv_handle_t *h, void *arg)
{
	(void)arg;
	if (h->type == UV_TIMER && uv_is_active(h))
		sw_timer_set(container_of((uv_timer_t *)h, struct sw_timer, uv), 0);
}

static void a_manager_that_does_not_stop_is_killed(void **state)
{
	struct world *w = *state;
	uint64_t end = sw_mono_ms() + LIMIT_MS;

	if (geteuid() != 0)
		skip();
	setenv("IGNORE_SIGTERM", "1", 1);
	managerd_start(w->managerd);
	run_until_started(w, 1);
	managerd_restart(w->managerd);
	uv_walk(&w->loop, expire_timer, NULL);
	run_until_started(w, 2);
	unsetenv("IGNORE_SIGTERM");
	managerd_stop(w->managerd, false, managerd_on_stopped, w);
	uv_walk(&w->loop, expire_timer, NULL);
	while (w->stopped == 0)
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_true(sw_mono_ms() < end); /* otherwise the manager was killed by its own alarm */
}

static bool has_run_file(const struct world *w, const char *name)
{
	sw_autofree char *path = sw_asprintf("%s/%s", w->run, name);

	return sw_path_exists(path);
}

static void run_until_stopped(struct world *w)
{
	while (w->stopped == 0)
		uv_run(&w->loop, UV_RUN_ONCE);
}

static void a_wipe_deletes_the_state_and_the_pid_file(void **state)
{
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	managerd_start(w->managerd);
	run_until_started(w, 1);
	assert_true(has_run_file(w, "manager.pid"));
	managerd_stop(w->managerd, true, managerd_on_stopped, w);
	run_until_stopped(w);
	assert_false(sw_path_exists(w->state));
	assert_false(has_run_file(w, "manager.pid"));
}

static void a_stop_or_a_start_during_a_wipe_waits_for_it(void **state)
{
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	managerd_stop(w->managerd, true, NULL, NULL);
	managerd_stop(w->managerd, false, managerd_on_stopped, w);
	managerd_start(w->managerd);
	assert_int_equal(w->stopped, 0);
	assert_false(has_run_file(w, "manager.pid"));
	run_until_stopped(w);
	assert_true(has_run_file(w, "manager.pid")); /* it starts without a back-off */
	run_until_started(w, 1);
	managerd_restart(w->managerd);
	run_until_started(w, 2);
	assert_int_equal(w->stopped, 1);
}

static void a_manager_can_be_started_after_a_stop(void **state)
{
	struct world *w = *state;
	sigset_t usr1;

	if (geteuid() != 0)
		skip();
	managerd_stop(w->managerd, false, managerd_on_stopped, w);
	run_until_stopped(w);
	assert_false(has_run_file(w, "manager.pid"));
	sigemptyset(&usr1);
	sigaddset(&usr1, SIGUSR1);
	sigprocmask(SIG_BLOCK, &usr1, NULL);
	managerd_start(w->managerd);
	sigprocmask(SIG_UNBLOCK, &usr1, NULL);
	assert_true(has_run_file(w, "manager.pid"));
	run_until_started(w, 1);
	assert_int_equal(read_counter(w, "unblocked"), 1);
}

static void only_a_running_manager_can_be_outdated(void **state)
{
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	managerd_mark_outdated(w->managerd);
	assert_false(has_run_file(w, "manager.outdated"));
	managerd_start(w->managerd);
	run_until_started(w, 1);
	managerd_mark_outdated(w->managerd);
	assert_true(managerd_is_outdated(w->managerd));
	managerd_stop(w->managerd, false, managerd_on_stopped, w);
	assert_false(managerd_is_outdated(w->managerd));
	run_until_stopped(w);
	assert_false(managerd_is_outdated(w->managerd));
}

static void a_start_is_retried_if_the_socket_link_cannot_be_created(void **state)
{
	struct world *w = *state;
	sw_autofree char *link = sw_asprintf("%s/manager.sock", w->run);

	if (geteuid() != 0)
		skip();
	assert_int_equal(mkdir(link, 0700), 0);
	managerd_start(w->managerd);
	assert_false(has_run_file(w, "manager.pid"));
	assert_int_equal(rmdir(link), 0);
	managerd_start(w->managerd); /* this does not shorten the back-off */
	assert_false(has_run_file(w, "manager.pid"));
	uv_walk(&w->loop, expire_timer, NULL);
	run_until_started(w, 1);
}

static void without_a_manager_no_signal_is_sent(void **state)
{
	struct world *w = *state;

	w->program[0] = '?';
	managerd_start(w->managerd);
	assert_false(has_run_file(w, "manager.pid"));
	managerd_reload(w->managerd);
	managerd_restart(w->managerd);
}

/* Kills the manager, and waits until the agent has noticed. */
static void kill_manager(struct world *w)
{
	sw_autofree char *path = sw_asprintf("%s/manager.pid", w->run), *pid = NULL;

	assert_int_equal(sw_read_file(path, 32, &pid, NULL, NULL), 0);
	kill(atoi(pid), SIGKILL);
	LOOP_UNTIL(&w->loop, !sw_path_exists(path));
	assert_int_equal(waitpid(atoi(pid), NULL, WNOHANG), -1); /* it has been reaped */
}

static void the_back_off_starts_over_after_a_second_of_running(void **state)
{
	static const struct {
		int64_t uptime_ms, delay_ms;
	} rows[] = {{0, 200}, {0, 400}, {1000, 800}, {0, 1000}, {1001, 200}};
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	loop_time_freeze();
	managerd_start(w->managerd);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		LOOP_UNTIL(&w->loop, count_starts(w) == i + 1);
		loop_time_advance(&w->loop, rows[i].uptime_ms);
		kill_manager(w);
		loop_time_advance(&w->loop, rows[i].delay_ms * 3 / 4 - 1);
		assert_false(has_run_file(w, "manager.pid"));
		loop_time_advance(&w->loop, rows[i].delay_ms / 2 + 1);
		assert_true(has_run_file(w, "manager.pid"));
	}
}

static void a_manager_that_cannot_drop_its_privileges_does_not_run(void **state)
{
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	assert_int_equal(chmod(w->top, 0755) | chmod(w->program, 0755), 0);
	w->uid = USER;
	w->gid = GROUP;
	w->managerd = make_managerd(w, &w->loop);
	loop_time_freeze();
	for (int call = SETGROUPS; call <= SETRESUID; call++) {
		failing_call = call;
		managerd_start(w->managerd);
		failing_call = NO_CALL;
		LOOP_UNTIL(&w->loop, !has_run_file(w, "manager.pid") || count_starts(w) > 0);
		assert_int_equal(count_starts(w), 0);
		managerd_stop(w->managerd, false, NULL, NULL);
	}
}

static void a_pid_file_without_a_process_is_ignored(void **state)
{
	static const char *const contents[] = {"", "nonsense\n", "0\n", "2147483647\n"};
	struct world *w = *state;
	sw_autofree char *path = sw_asprintf("%s/manager.pid", w->run);

	for (size_t i = 0; i < SW_COUNT(contents); i++) {
		assert_int_equal(
			sw_write_file_nosync(path, contents[i], strlen(contents[i]), 0644, NULL),
			0);
		managerd_stop(w->managerd, false, managerd_on_stopped, w);
		LOOP_UNTIL(&w->loop, w->stopped == i + 1);
		assert_false(sw_path_exists(path));
	}
}

static void a_manager_gets_five_seconds_to_stop(void **state)
{
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	loop_time_freeze();
	setenv("IGNORE_SIGTERM", "1", 1);
	managerd_start(w->managerd);
	unsetenv("IGNORE_SIGTERM");
	LOOP_UNTIL(&w->loop, count_starts(w) == 1);
	managerd_restart(w->managerd);
	loop_time_advance(&w->loop, 4999);
	managerd_restart(w->managerd); /* this does not extend the time */
	assert_int_equal(last_signal, SIGTERM);
	loop_time_advance(&w->loop, 1);
	assert_int_equal(last_signal, SIGKILL);
	LOOP_UNTIL(&w->loop, count_starts(w) == 2);
}

static void a_worker_stops_the_manager_of_an_earlier_agent(void **state)
{
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	run_earlier_agent(w, false);
	managerd_stop(w->managerd, false, managerd_on_stopped, w);
	assert_int_equal(w->stopped, 0);
	while (w->stopped == 0)
		uv_run(&w->loop, UV_RUN_ONCE);
}

static void a_missing_program_is_tried_again(void **state)
{
	struct world *w = *state;

	if (geteuid() != 0)
		skip();
	w->program[0] = '?';
	managerd_start(w->managerd);
	w->program[0] = '/';
	run_until_started(w, 1);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(an_outdated_manager_stays_marked_until_it_restarts,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_manager_that_exits_is_restarted_with_a_back_off,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_start_requested_during_a_stop_takes_effect_afterwards, setup, teardown),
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
			a_manager_runs_as_its_user_and_gets_the_addresses_of_all_others, setup,
			teardown),
		cmocka_unit_test_setup_teardown(a_manager_that_does_not_stop_is_killed, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_wipe_deletes_the_state_and_the_pid_file, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_stop_or_a_start_during_a_wipe_waits_for_it, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_manager_can_be_started_after_a_stop, setup,
						teardown),
		cmocka_unit_test_setup_teardown(only_a_running_manager_can_be_outdated, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			a_start_is_retried_if_the_socket_link_cannot_be_created, setup, teardown),
		cmocka_unit_test_setup_teardown(without_a_manager_no_signal_is_sent, setup,
						teardown),
		cmocka_unit_test_setup_teardown(the_back_off_starts_over_after_a_second_of_running,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_manager_that_cannot_drop_its_privileges_does_not_run, setup, teardown),
		cmocka_unit_test_setup_teardown(a_pid_file_without_a_process_is_ignored, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_manager_gets_five_seconds_to_stop, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_worker_stops_the_manager_of_an_earlier_agent,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_missing_program_is_tried_again, setup, teardown),
	};

	if (argc > 2)
		return fake_manager_main(argv[2]);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
