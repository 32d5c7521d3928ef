// links: base
/*
 * Tests what a child process inherits (descriptors and signal settings), and how its exit is
 * reported.
 */
#include "base/mem.h"
#include "base/process.h"
#include "base/str.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>

#include <cmocka.h>

/*
 * Starts a shell without waiting for it. The shell's descriptor `i` is a copy of fds[i], or
 * /dev/null if fds[i] is -1.
 */
static pid_t spawn_script(const char *script, const int *fds, size_t n_fds)
{
	char *argv[] = {(char *)"sh", (char *)"-c", (char *)script, NULL};
	struct sw_error err;
	pid_t pid;

	assert_int_equal(sw_spawn(argv, fds, n_fds, &pid, &err), 0);
	return pid;
}

/* Runs a script and reads what it writes to file descriptor 3. */
static void read_output(const char *script, char *out, size_t size)
{
	int fds[2];
	ssize_t n;
	pid_t pid;

	assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
	pid = spawn_script(script, (const int[]){-1, -1, -1, fds[1]}, 4);
	close(fds[1]);
	n = read(fds[0], out, size - 1);
	out[n > 0 ? n : 0] = 0;
	close(fds[0]);
	(void)sw_child_wait(pid);
}

/* ---- inheritance ---- */

static void only_the_listed_descriptors_are_inherited(void **state)
{
	/* This descriptor lacks O_CLOEXEC, like those that some libraries open. */
	int unlisted_fd = open("/dev/zero", O_RDONLY);
	char out[4096];

	(void)state;
	assert_int_equal(fcntl(unlisted_fd, F_DUPFD, 50), 50);
	read_output("ls -l /proc/$$/fd >&3", out, sizeof out);
	assert_non_null(strstr(out, "/dev/null"));
	assert_null(strstr(out, "/dev/zero"));
	close(unlisted_fd);
	close(50);
}

static void standard_streams_default_to_dev_null(void **state)
{
	static const char script[] =
		"for i in 0 1 2; do [ /proc/$$/fd/$i -ef /dev/null ] || exit 1; done";

	(void)state;
	assert_int_equal(sw_child_wait(spawn_script(script, NULL, 0)), 0);
	assert_int_equal(sw_child_wait(spawn_script(script, (const int[]){-1}, 1)), 0);
}

static void a_closed_descriptor_is_an_error(void **state)
{
	char *argv[] = {(char *)"true", NULL};
	int fd = open("/dev/null", O_RDONLY);
	struct sw_error err;
	pid_t pid;

	(void)state;
	close(fd);
	assert_int_equal(sw_spawn(argv, &fd, 1, &pid, &err), SW_EIO);
	assert_int_equal(err.sys_errno, EBADF);
}

/* Opens a pipe whose descriptors are 20 or higher, so that 3 and 4 stay free. */
static void open_high_numbered_pipe(int ends[2])
{
	int fds[2];

	assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
	for (int i = 0; i < 2; i++) {
		ends[i] = fcntl(fds[i], F_DUPFD_CLOEXEC, 20);
		close(fds[i]);
	}
}

/* Our descriptors 3 and 4 become the child's 4 and 3. */
static void descriptors_can_be_swapped(void **state)
{
	int a[2], b[2];
	char byte;
	pid_t pid;

	(void)state;
	open_high_numbered_pipe(a);
	open_high_numbered_pipe(b);
	assert_int_equal(dup3(a[1], 3, O_CLOEXEC), 3);
	assert_int_equal(dup3(b[1], 4, O_CLOEXEC), 4);
	pid = spawn_script("printf b >&3; printf a >&4", (const int[]){-1, -1, -1, 4, 3}, 5);
	assert_int_equal(sw_child_wait(pid), 0);
	assert_int_equal(read(a[0], &byte, 1), 1);
	assert_int_equal(byte, 'a');
	assert_int_equal(read(b[0], &byte, 1), 1);
	assert_int_equal(byte, 'b');
	for (int i = 0; i < 2; i++) {
		close(3 + i);
		close(a[i]);
		close(b[i]);
	}
}

static void ignored_and_blocked_signals_are_reset(void **state)
{
	sigset_t sigpipe_set;
	char out[200];

	(void)state;
	signal(SIGPIPE, SIG_IGN);
	sigemptyset(&sigpipe_set);
	sigaddset(&sigpipe_set, SIGPIPE);
	sigprocmask(SIG_BLOCK, &sigpipe_set, NULL);
	read_output("kill -PIPE $$; echo survived >&3", out, sizeof out);
	assert_string_equal(out, "");
}

static void a_child_gets_a_new_session_unless_it_joins_our_process_group(void **state)
{
	char *argv[] = {(char *)"sleep", (char *)"60", NULL};
	struct sw_error err;
	pid_t child_in_our_group, child_in_new_session;

	(void)state;
	assert_int_equal(sw_spawn_in_our_process_group(argv, NULL, 0, &child_in_our_group, &err),
			 0);
	assert_int_equal(sw_spawn(argv, NULL, 0, &child_in_new_session, &err), 0);
	assert_int_equal(getsid(child_in_our_group), getsid(0));
	assert_int_equal(getsid(child_in_new_session), child_in_new_session);
	kill(child_in_our_group, SIGKILL);
	kill(child_in_new_session, SIGKILL);
	assert_int_equal(sw_child_wait(child_in_our_group), 128 + SIGKILL);
	assert_int_equal(sw_child_wait(child_in_new_session), 128 + SIGKILL);
}

/* ---- waiting ---- */

static void the_status_is_the_exit_code_or_128_plus_the_signal(void **state)
{
	(void)state;
	assert_int_equal(sw_child_wait(spawn_script("exit 0", NULL, 0)), 0);
	assert_int_equal(sw_child_wait(spawn_script("exit 7", NULL, 0)), 7);
	assert_int_equal(sw_child_wait(spawn_script("kill -TERM $$", NULL, 0)), 128 + SIGTERM);
}

static void a_missing_program_is_an_error(void **state)
{
	char *argv[] = {(char *)"no-such-program", NULL};
	struct sw_error err;
	pid_t pid = -7;

	(void)state;
	assert_int_equal(sw_spawn(argv, NULL, 0, &pid, &err), SW_ENOTFOUND);
	assert_non_null(strstr(err.msg, "no-such-program"));
	assert_int_equal(waitpid(-1, NULL, WNOHANG), -1);
	assert_int_equal(errno, ECHILD);
}

static void a_status_can_be_read_without_waiting(void **state)
{
	pid_t pid = spawn_script("exec sleep 60", NULL, 0);
	int status = -7; /* a sentinel */

	(void)state;
	assert_false(sw_child_try_wait(pid, &status));
	assert_int_equal(status, -7);
	kill(pid, SIGKILL);
	while (!sw_child_try_wait(pid, &status))
		usleep(1000);
	assert_int_equal(status, 128 + SIGKILL);
}

/* ---- watching processes and locating programs ---- */

enum { N_CHILDREN = 100 };

struct watched_child {
	struct sw_child child;
	int status;
	unsigned n_exits;
};

struct fixture {
	uv_loop_t loop;
	struct sw_refcount refcount; /* counts the handles that are still open */
	struct watched_child watched[N_CHILDREN];
	bool closed;
};

static void child_on_exit(struct sw_child *c, int status)
{
	struct watched_child *watched = container_of(c, struct watched_child, child);

	watched->status = status;
	watched->n_exits++;
}

static void fixture_on_closed(struct sw_refcount *refcount)
{
	container_of(refcount, struct fixture, refcount)->closed = true;
}

/* Runs the loop until no handle is open, then frees the fixture. */
static void fixture_free(struct fixture *f)
{
	sw_refcount_call_when_zero(&f->refcount, fixture_on_closed);
	uv_run(&f->loop, UV_RUN_DEFAULT);
	assert_true(f->closed);
	assert_int_equal(waitpid(-1, NULL, WNOHANG), -1); /* every child has been reaped */
	assert_int_equal(uv_loop_close(&f->loop), 0);
	free(f);
}

static struct fixture *fixture_new(void)
{
	struct fixture *f = sw_new(struct fixture);

	assert_int_equal(uv_loop_init(&f->loop), 0);
	return f;
}

static void simultaneous_exits_are_each_reported_once(void **state)
{
	struct fixture *f = fixture_new();

	(void)state;
	for (int i = 0; i < N_CHILDREN; i++) {
		sw_autofree char *script = sw_asprintf(i % 10 == 9 ? "kill -9 $$" : "exit %d", i);

		assert_true(sw_child_watch(&f->watched[i].child, &f->loop, &f->refcount,
					   spawn_script(script, NULL, 0), child_on_exit));
	}
	uv_run(&f->loop, UV_RUN_DEFAULT);
	for (int i = 0; i < N_CHILDREN; i++) {
		assert_int_equal(f->watched[i].n_exits, 1);
		assert_int_equal(f->watched[i].status, i % 10 == 9 ? 128 + SIGKILL : i);
		assert_false(sw_child_is_watched(&f->watched[i].child));
	}
	fixture_free(f);
}

static void respawning_child_on_exit(struct sw_child *c, int status)
{
	struct watched_child *watched = container_of(c, struct watched_child, child);

	child_on_exit(c, status);
	if (watched->n_exits < 3)
		assert_true(sw_child_watch(c, c->poll.loop, c->refcount,
					   spawn_script("exit 5", NULL, 0),
					   respawning_child_on_exit));
}

static void the_exit_callback_may_watch_another_process(void **state)
{
	struct fixture *f = fixture_new();
	struct watched_child *watched = &f->watched[0];

	(void)state;
	assert_true(sw_child_watch(&watched->child, &f->loop, &f->refcount,
				   spawn_script("exit 4", NULL, 0), respawning_child_on_exit));
	uv_run(&f->loop, UV_RUN_DEFAULT);
	assert_int_equal(watched->n_exits, 3);
	assert_int_equal(watched->status, 5);
	fixture_free(f);
}

static void a_reaped_process_cannot_be_watched(void **state)
{
	struct fixture *f = fixture_new();
	pid_t pid = spawn_script("exit 0", NULL, 0);

	(void)state;
	assert_int_equal(sw_child_wait(pid), 0);
	assert_false(
		sw_child_watch(&f->watched[0].child, &f->loop, &f->refcount, pid, child_on_exit));
	assert_false(
		sw_child_watch(&f->watched[0].child, &f->loop, &f->refcount, 0, child_on_exit));
	fixture_free(f);
}

static void a_file_beside_the_executable_is_found(void **state)
{
	sw_autofree char *self = realpath("/proc/self/exe", NULL);
	sw_autofree char *sibling = sw_path_beside_executable(strrchr(self, '/') + 1);

	(void)state;
	assert_string_equal(sibling, self);
}

/* The sleep process outlives the shell that started it, and is adopted by another process. */
static void the_status_is_unknown_if_the_process_is_not_our_child(void **state)
{
	struct fixture *f = fixture_new();
	char pid_text[40];

	(void)state;
	read_output("sleep 60 >/dev/null 2>&1 3>&- & echo $! >&3", pid_text, sizeof pid_text);
	assert_true(sw_child_watch(&f->watched[0].child, &f->loop, &f->refcount, atoi(pid_text),
				   child_on_exit));
	kill(atoi(pid_text), SIGKILL);
	uv_run(&f->loop, UV_RUN_DEFAULT);
	assert_int_equal(f->watched[0].n_exits, 1);
	assert_int_equal(f->watched[0].status, -1);
	fixture_free(f);
}

static void watching_a_process_group_leader_leaks_no_descriptors(void **state)
{
	char *argv[] = {(char *)"sleep", (char *)"60", NULL};
	struct fixture *f = fixture_new();
	int pidfd;
	pid_t pid;

	(void)state;
	assert_int_equal(sw_spawn_in_new_process_group(argv, (const int[]){2}, 1, &pid, NULL), 0);
	assert_int_equal(getsid(pid), getsid(0));
	assert_true(
		sw_child_watch(&f->watched[0].child, &f->loop, &f->refcount, pid, child_on_exit));
	pidfd = f->watched[0].child.pidfd;
	assert_true(pidfd > STDERR_FILENO);
	assert_int_equal(kill(-pid, SIGKILL), 0);
	fixture_free(f);
	assert_int_equal(fcntl(pidfd, F_GETFD), -1);
}

static void the_first_executable_on_the_path_is_found(void **state)
{
	sw_autofree char *saved_path = sw_strdup(getenv("PATH") ?: ""), *first_match = NULL,
			 *default_path_match = NULL;

	(void)state;
	setenv("PATH", "/etc:/bin/.:/bin", 1);
	first_match = sw_find_program("sh");
	assert_string_equal(first_match, "/bin/./sh");
	/* /etc/group exists, but is not executable. */
	assert_null(sw_find_program("group") ?: sw_find_program("/etc/group"));
	unsetenv("PATH");
	default_path_match = sw_find_program("sh");
	assert_non_null(default_path_match);
	setenv("PATH", saved_path, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_the_listed_descriptors_are_inherited),
		cmocka_unit_test(standard_streams_default_to_dev_null),
		cmocka_unit_test(a_closed_descriptor_is_an_error),
		cmocka_unit_test(descriptors_can_be_swapped),
		cmocka_unit_test(ignored_and_blocked_signals_are_reset),
		cmocka_unit_test(a_child_gets_a_new_session_unless_it_joins_our_process_group),
		cmocka_unit_test(the_status_is_the_exit_code_or_128_plus_the_signal),
		cmocka_unit_test(a_missing_program_is_an_error),
		cmocka_unit_test(a_status_can_be_read_without_waiting),
		cmocka_unit_test(simultaneous_exits_are_each_reported_once),
		cmocka_unit_test(the_exit_callback_may_watch_another_process),
		cmocka_unit_test(a_reaped_process_cannot_be_watched),
		cmocka_unit_test(a_file_beside_the_executable_is_found),
		cmocka_unit_test(the_status_is_unknown_if_the_process_is_not_our_child),
		cmocka_unit_test(watching_a_process_group_leader_leaks_no_descriptors),
		cmocka_unit_test(the_first_executable_on_the_path_is_found),
	};

	alarm(300); /* kills this program if a polling loop never finishes */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
