// links: base
// runs: swarm-shim
/*
 * Tests swarm-shim, the parent process of a container. The shim logs the container's output and
 * records its exit status. This test program also acts as the shim's OCI runtime. The "container"
 * runs a script from its OCI bundle. The script may contain these commands:
 *
 *     out TEXT, err TEXT    prints a line
 *     unfinished TEXT       prints to both streams, without a newline
 *     await FIFO            waits until the test opens the FIFO
 *     orphan                leaves behind a process that keeps both streams open
 *     exit N, signal N      exits, or raises the signal
 *     refuse TEXT           makes the runtime fail to create the container
 */
#include "base/buf.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/process.h"
#include "base/str.h"
#include "runtime/shim/attach.h"
#include "runtime/shim/shim.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#include <cmocka.h>

enum { MAX_TEXT_SIZE = 1 << 20, TIME_LIMIT_S = 60 };

/* A harmless shim option, for tests that need no particular one. */
#define PLACEHOLDER_OPTION "log_files=2"

/* ---- the OCI runtime ---- */

static const char *option_value(int argc, char **argv, const char *option)
{
	for (int i = 1; i + 1 < argc; i++)
		if (sw_streq(argv[i], option))
			return argv[i + 1];
	return NULL;
}

static _Noreturn void run_script(char *script)
{
	const char *rest;

	for (char *line = strtok(script, "\n"); line != NULL; line = strtok(NULL, "\n")) {
		if ((rest = sw_skip_prefix(line, "out ")) != NULL)
			dprintf(1, "%s\n", rest);
		else if ((rest = sw_skip_prefix(line, "err ")) != NULL)
			dprintf(2, "%s\n", rest);
		else if ((rest = sw_skip_prefix(line, "unfinished ")) != NULL)
			dprintf(1, "%s", rest), dprintf(2, "%s", rest);
		else if ((rest = sw_skip_prefix(line, "await ")) != NULL)
			close(open(rest, O_RDONLY));
		else if (sw_streq(line, "orphan") && fork() == 0)
			/* The poll returns when the shim exits and closes the stdout pipe. */
			_exit(poll(&(struct pollfd){.fd = 1}, 1, -1));
		else if ((rest = sw_skip_prefix(line, "exit ")) != NULL)
			_exit(atoi(rest));
		else if ((rest = sw_skip_prefix(line, "signal ")) != NULL)
			raise(atoi(rest));
	}
	_exit(0);
}

/*
 * Creates a terminal in the same way as a real runtime. Sends the master side to the shim, and
 * redirects stdout and stderr to the slave side.
 */
static void open_terminal(const char *socket_path)
{
	struct sockaddr_un addr = {.sun_family = AF_UNIX};
	union {
		struct cmsghdr h;
		char buffer[CMSG_SPACE(sizeof(int))];
	} control = {.h = {CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS}};
	struct iovec iov = {(char *)"tty", 3};
	struct msghdr m = {.msg_iov = &iov,
			   .msg_iovlen = 1,
			   .msg_control = &control,
			   .msg_controllen = sizeof control};
	int sock = socket(AF_UNIX, SOCK_STREAM, 0), master = posix_openpt(O_RDWR | O_NOCTTY), slave;
	struct termios attrs;

	snprintf(addr.sun_path, sizeof addr.sun_path, "%s", socket_path);
	if (connect(sock, (struct sockaddr *)&addr, sizeof addr) != 0 || grantpt(master) != 0 ||
	    unlockpt(master) != 0)
		_exit(9);
	slave = open(ptsname(master), O_RDWR | O_NOCTTY);
	tcgetattr(slave, &attrs);
	attrs.c_oflag &= ~(tcflag_t)OPOST;
	tcsetattr(slave, TCSANOW, &attrs);
	memcpy(CMSG_DATA(&control.h), &master, sizeof master);
	(void)!sendmsg(sock, &m, 0);
	close(sock);
	close(master);
	dup2(slave, 1);
	dup2(slave, 2);
}

static int fake_runtime_main(int argc, char **argv)
{
	const char *bundle = option_value(argc, argv, "--bundle"), *refusal;
	const char *console_socket = option_value(argc, argv, "--console-socket");
	sw_autofree char *path = sw_asprintf("%s/script", bundle), *script = NULL;
	sw_autofree char *start_fifo = sw_asprintf("%s/start", bundle);
	struct sw_error err;
	char pid_text[16];
	pid_t child;

	if (sw_read_file(path, MAX_TEXT_SIZE, &script, NULL, &err) != 0)
		return 9;
	if ((refusal = sw_skip_prefix(script, "refuse ")) != NULL) {
		fputs(refusal, stderr);
		return 1;
	}
	if (console_socket != NULL)
		open_terminal(console_socket);
	child = fork();
	if (child == 0) {
		/* As with a real runtime, the container does nothing until it is started. */
		close(open(start_fifo, O_RDONLY));
		run_script(script);
	}
	snprintf(pid_text, sizeof pid_text, "%d", (int)child);
	return sw_write_file_nosync(option_value(argc, argv, "--pid-file"), pid_text,
				    strlen(pid_text), 0600, &err);
}

/* ---- the tests, which play the role of the agent ---- */

static struct {
	char dir[40];
	char *answer; /* the shim's answer at startup: "ok PID" or "err MESSAGE" */
	char *log;    /* lines of the form "TIME STREAM F TEXT", where F marks a full line */
	/* "CODE SIGNAL UNIX_TIME"; the tests compare only a prefix of this text */
	char *exit_file_text;
} fixture;

static char *read_fixture_file(const char *name)
{
	sw_autofree char *path = sw_asprintf("%s/%s", fixture.dir, name);
	struct sw_error err;
	char *text = NULL;

	(void)!sw_read_file(path, MAX_TEXT_SIZE, &text, NULL, &err);
	return text != NULL ? text : sw_strdup("");
}

static int setup(void **state)
{
	(void)state;
	strcpy(fixture.dir, "/tmp/test_shim.XXXXXX");
	return mkdtemp(fixture.dir) != NULL ? 0 : -1;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	free(take_ptr(&fixture.answer));
	free(take_ptr(&fixture.log));
	free(take_ptr(&fixture.exit_file_text));
	return sw_remove_tree(fixture.dir, &err);
}

/*
 * Starts the shim with `option` as an extra argument, and waits for its answer. Then starts the
 * container, if it was created. Returns the shim's PID.
 */
static pid_t start_shim(const char *script, const char *option)
{
	sw_autofree char *shim_path = sw_path_beside_executable("swarm-shim"),
			 *self_path = realpath("/proc/self/exe", NULL);
	sw_autofree char *script_path = sw_asprintf("%s/script", fixture.dir),
			 *start_fifo = sw_asprintf("%s/start", fixture.dir),
			 *dir_arg = sw_asprintf("dir=%s", fixture.dir),
			 *bundle_arg = sw_asprintf("bundle=%s", fixture.dir),
			 *runtime_arg = sw_asprintf("runtime=%s", self_path),
			 *root_arg = sw_asprintf("root=%s", fixture.dir),
			 *log_arg = sw_asprintf("log=%s/log", fixture.dir);
	char *argv[] = {shim_path,   (char *)"run", dir_arg, bundle_arg,     (char *)"id=c1",
			runtime_arg, root_arg,      log_arg, (char *)option, NULL};
	int fds[2], null_fd = open("/dev/null", O_RDWR);
	struct sw_error err;
	char answer[400];
	ssize_t n;
	pid_t pid;

	assert_int_equal(sw_write_file_nosync(script_path, script, strlen(script), 0600, &err), 0);
	assert_int_equal(mkfifo(start_fifo, 0600), 0);
	assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
	assert_int_equal(sw_spawn(argv, (const int[]){-1, -1, -1, fds[1], null_fd}, 5, &pid, &err),
			 0);
	close(fds[1]);
	n = read(fds[0], answer, sizeof answer - 1);
	answer[n > 0 ? n : 0] = 0;
	close(fds[0]);
	close(null_fd);
	fixture.answer = sw_strdup(answer);
	if (sw_skip_prefix(answer, "ok ") != NULL)
		close(open(start_fifo, O_WRONLY));
	return pid;
}

static void wait_for_shim(pid_t shim_pid)
{
	(void)sw_child_wait(shim_pid);
	fixture.log = read_fixture_file("log");
	fixture.exit_file_text = read_fixture_file("exit");
}

/* Runs a container until it exits. */
static void run_container(const char *script, const char *option)
{
	wait_for_shim(start_shim(script, option));
}

/* Compares the log with `expected`, ignoring timestamps. */
static void expect_log(const char *expected)
{
	struct sw_buf b = SW_BUF_INIT(MAX_TEXT_SIZE);

	for (char *line = strtok(fixture.log, "\n"); line != NULL; line = strtok(NULL, "\n"))
		sw_buf_addf(&b, "%s\n", strchr(line, ' ') + 1);
	assert_string_equal(sw_buf_str(&b), expected);
	sw_buf_fini(&b);
}

static void the_shim_records_the_output_and_the_exit_status(void **state)
{
	sw_autofree char *pid_text = NULL, *expected_answer = NULL;

	(void)state;
	run_container("out one\nerr two\nout three\nexit 7\n", PLACEHOLDER_OPTION);
	pid_text = read_fixture_file("pid");
	expected_answer = sw_asprintf("ok %s\n", pid_text);
	assert_string_equal(fixture.answer, expected_answer);
	assert_non_null(sw_skip_prefix(fixture.exit_file_text, "7 0 1"));
	assert_non_null(strstr(fixture.log, "stdout F one\n"));
	assert_non_null(strstr(fixture.log, "stdout F three\n"));
	assert_non_null(strstr(fixture.log, "stderr F two\n"));
}

/* Simulates a busy disk by reading the log slowly from a FIFO. Returns the number of lines. */
static int count_lines_slowly(const char *fifo)
{
	sw_autoclose int fd = open(fifo, O_RDONLY);
	char chunk[4096];
	int n_lines = 0;

	unlink(fifo);
	fcntl(fd, F_SETPIPE_SZ, (int)sizeof chunk);
	for (ssize_t n; (n = read(fd, chunk, sizeof chunk)) > 0; usleep(40 * 1000))
		while (n-- > 0)
			n_lines += chunk[n] == '\n';
	return n_lines;
}

static void the_end_of_the_output_is_not_lost_if_the_disk_is_slow(void **state)
{
	enum { N_LINES = 100 };
	sw_autofree char *fifo = sw_asprintf("%s/log", fixture.dir);
	struct sw_buf script = SW_BUF_INIT(MAX_TEXT_SIZE);
	pid_t reader_pid;
	int status;

	(void)state;
	assert_int_equal(mkfifo(fifo, 0600), 0);
	reader_pid = fork();
	if (reader_pid == 0)
		_exit(count_lines_slowly(fifo));
	for (int i = 0; i < N_LINES; i++)
		sw_buf_addf(&script, "out %01000d\n", i);
	run_container(sw_buf_str(&script), PLACEHOLDER_OPTION);
	sw_buf_fini(&script);
	assert_int_equal(waitpid(reader_pid, &status, 0), reader_pid);
	assert_int_equal(WEXITSTATUS(status), N_LINES);
}

static void death_by_signal_is_distinguished_from_a_normal_exit(void **state)
{
	(void)state;
	run_container("signal 9\n", PLACEHOLDER_OPTION);
	assert_non_null(sw_skip_prefix(fixture.exit_file_text, "137 9 1"));
}

static void a_runtime_error_is_reported(void **state)
{
	(void)state;
	run_container("refuse no such file: /srv\n", PLACEHOLDER_OPTION);
	assert_string_equal(fixture.answer, "err no such file: /srv\n");
	assert_string_equal(fixture.exit_file_text, "");
}

static void a_container_does_not_inherit_ignored_signals(void **state)
{
	(void)state;
	/* Signal 13 is SIGPIPE. */
	run_container("signal 13\nout survived\n", PLACEHOLDER_OPTION);
	assert_null(strstr(fixture.log, "survived"));
}

static void output_is_discarded_if_the_log_cannot_be_opened(void **state)
{
	sw_autofree char *script = sw_asprintf("out %0100000d\nexit 7\n", 0);

	(void)state;
	run_container(script, "log=/no/such/directory/log");
	assert_non_null(sw_skip_prefix(fixture.exit_file_text, "7 0 "));
}

static void terminal_output_is_logged_as_stdout(void **state)
{
	(void)state;
	run_container("out one\nerr two\nexit 0\n", "tty=1");
	assert_non_null(sw_skip_prefix(fixture.exit_file_text, "0 0 1"));
	expect_log("stdout F one\nstdout F two\n");
}

static void the_size_of_a_log_is_limited(void **state)
{
	sw_autofree char *rotated_log = NULL;

	(void)state;
	run_container("out one\nout two\nout three\n", "log_size=50");
	expect_log("stdout F three\n");
	rotated_log = read_fixture_file("log.1");
	assert_string_equal(rotated_log, ""); /* only one file is kept by default */
}

static void unfinished_lines_are_logged_even_if_an_orphan_keeps_the_streams_open(void **state)
{
	(void)state;
	run_container("orphan\nunfinished last\nexit 3\n", PLACEHOLDER_OPTION);
	assert_non_null(sw_skip_prefix(fixture.exit_file_text, "3 0 1"));
	assert_non_null(strstr(fixture.log, " last\n"));
	assert_non_null(strstr(fixture.log, "stdout"));
	assert_non_null(strstr(fixture.log, "stderr"));
}

/*
 * Attaches a client, and stores the read ends of its stdout and stderr pipes in `ret_fds`. If
 * `ret_fds` is NULL, the read ends are closed instead, as if the client had already disconnected.
 */
static void attach_client(int ret_fds[2])
{
	struct sockaddr_un addr = {.sun_family = AF_UNIX};
	union {
		struct cmsghdr h;
		char buffer[CMSG_SPACE(2 * sizeof(int))];
	} control = {.h = {CMSG_LEN(2 * sizeof(int)), SOL_SOCKET, SCM_RIGHTS}};
	struct msghdr m = {.msg_name = &addr,
			   .msg_namelen = sizeof addr,
			   .msg_iov = &(struct iovec){&(char){ATTACH_KEEP_INPUT}, 1},
			   .msg_iovlen = 1,
			   .msg_control = &control,
			   .msg_controllen = sizeof control};
	sw_autoclose int sock = socket(AF_UNIX, SOCK_DGRAM, 0);
	int write_ends[2];

	snprintf(addr.sun_path, sizeof addr.sun_path, "%s/" ATTACH_SOCKET, fixture.dir);
	for (int i = 0; i < 2; i++) {
		int fds[2];

		assert_int_equal(pipe2(fds, O_CLOEXEC | O_NONBLOCK), 0);
		write_ends[i] = fds[1];
		if (ret_fds != NULL)
			ret_fds[i] = fds[0];
		else
			close(fds[0]);
	}
	memcpy(CMSG_DATA(&control.h), write_ends, sizeof write_ends);
	assert_int_equal(sendmsg(sock, &m, 0), 1);
	close(write_ends[0]);
	close(write_ends[1]);
}

static void expect_received(int owned_fd, const char *expected)
{
	char text[16] = "";

	assert_int_equal(read(owned_fd, text, sizeof text - 1), strlen(expected));
	assert_string_equal(text, expected);
	close(owned_fd);
}

static void disconnected_clients_do_not_count_toward_the_attach_limit(void **state)
{
	sw_autofree char *fifo = sw_asprintf("%s/go", fixture.dir),
			 *script = sw_asprintf("await %s\nout one\nerr two\n", fifo);
	int clients[ATTACH_CLIENTS_MAX + 1][2];
	pid_t shim_pid;

	(void)state;
	assert_int_equal(mkfifo(fifo, 0600), 0);
	shim_pid = start_shim(script, "attach=1");
	/*
	 * Attach disconnected and connected clients alternately. Only the connected ones count, so
	 * only the very last client exceeds the limit.
	 */
	for (int i = 0; i <= ATTACH_CLIENTS_MAX; i++) {
		attach_client(NULL);
		attach_client(clients[i]);
	}
	close(open(fifo, O_WRONLY));
	wait_for_shim(shim_pid);
	for (int i = 0; i <= ATTACH_CLIENTS_MAX; i++) {
		expect_received(clients[i][0], i < ATTACH_CLIENTS_MAX ? "one\n" : "");
		expect_received(clients[i][1], i < ATTACH_CLIENTS_MAX ? "two\n" : "");
	}
}

/* ---- init (PID 1) ---- */

/*
 * Runs a shell script under `swarm-shim init`. Once the script has printed something, sends
 * `signum` to init (0 sends nothing). Returns init's exit code.
 */
static int run_init(const char *script, int signum)
{
	sw_autofree char *shim_path = sw_path_beside_executable("swarm-shim");
	char *argv[] = {shim_path,    (char *)"init", (char *)"--", (char *)"/bin/sh",
			(char *)"-c", (char *)script, NULL};
	int fds[2];
	struct sw_error err;
	pid_t pid;
	char byte;

	assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
	assert_int_equal(sw_spawn(argv, (const int[]){-1, fds[1], -1}, 3, &pid, &err), 0);
	close(fds[1]);
	assert_int_equal(read(fds[0], &byte, 1), 1); /* the script has started */
	if (signum != 0)
		kill(pid, signum);
	close(fds[0]);
	return sw_child_wait(pid);
}

static void init_forwards_signals_and_the_exit_status(void **state)
{
	(void)state;
	assert_int_equal(run_init("echo; exit 4", 0), 4);
	assert_int_equal(
		run_init("trap 'exit 5' USR1; echo; while :; do sleep 0.01; done", SIGUSR1), 5);
	assert_int_equal(run_init("echo; exec sleep 60", SIGTERM), 128 + SIGTERM);
}

static void init_reports_why_a_command_cannot_run(void **state)
{
	sw_autofree char *shim_path = sw_path_beside_executable("swarm-shim");

	(void)state;
	for (int is_missing = 0; is_missing <= 1; is_missing++) {
		char *argv[] = {shim_path, "init", "--", is_missing ? "/no/such/file" : "/dev/null",
				NULL};
		pid_t pid;

		assert_int_equal(sw_spawn(argv, (const int[]){-1, -1, -1}, 3, &pid, NULL), 0);
		assert_int_equal(sw_child_wait(pid), is_missing ? 127 : 126);
	}
}

/* ---- a failing disk ---- */

/*
 * This test comes last, because it makes fsync fail permanently in this process and its children.
 */
static void the_exit_file_appears_only_after_it_is_synced(void **state)
{
	struct sock_filter instructions[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EIO),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
	};
	const struct sock_fprog filter = {SW_COUNT(instructions), instructions};

	(void)state;
	assert_int_equal(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
	assert_int_equal(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter), 0);
	run_container("exit 0\n", PLACEHOLDER_OPTION);
	assert_non_null(sw_skip_prefix(fixture.answer, "ok "));
	assert_string_equal(fixture.exit_file_text, "");
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			unfinished_lines_are_logged_even_if_an_orphan_keeps_the_streams_open, setup,
			teardown),
		cmocka_unit_test_setup_teardown(
			disconnected_clients_do_not_count_toward_the_attach_limit, setup, teardown),
		cmocka_unit_test_setup_teardown(
			the_end_of_the_output_is_not_lost_if_the_disk_is_slow, setup, teardown),
		cmocka_unit_test_setup_teardown(a_container_does_not_inherit_ignored_signals, setup,
						teardown),
		cmocka_unit_test_setup_teardown(output_is_discarded_if_the_log_cannot_be_opened,
						setup, teardown),
		cmocka_unit_test_setup_teardown(the_shim_records_the_output_and_the_exit_status,
						setup, teardown),
		cmocka_unit_test_setup_teardown(death_by_signal_is_distinguished_from_a_normal_exit,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_runtime_error_is_reported, setup, teardown),
		cmocka_unit_test_setup_teardown(terminal_output_is_logged_as_stdout, setup,
						teardown),
		cmocka_unit_test_setup_teardown(the_size_of_a_log_is_limited, setup, teardown),
		cmocka_unit_test(init_forwards_signals_and_the_exit_status),
		cmocka_unit_test_setup_teardown(init_reports_why_a_command_cannot_run, setup,
						teardown),
		cmocka_unit_test_setup_teardown(the_exit_file_appears_only_after_it_is_synced,
						setup, teardown),
	};

	if (argc > 1 && sw_streq(argv[1], "--root")) /* the shim has started us as its runtime */
		_exit(fake_runtime_main(argc, argv));
	alarm(TIME_LIMIT_S);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
