// links: cli
// with: lib/fake_manager.c lib/canned.c lib/msg_text.c
/*
 * Tests swarmctl's interactive and long-running commands. Each command runs as a child process on a
 * pseudo-terminal, and talks to a fake manager.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/command.h"
#include "tests/lib/fake_manager.h"

#include <arpa/inet.h>
#include <pty.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>

#include <cmocka.h>

enum { TIMEOUT_S = 300 };

static char dir[] = "/tmp/test_cli_sessions.XXXXXX";
static struct fake_manager *manager;
static int terminal_fd;
static pid_t child_pid;

/*
 * Starts a command. `answers` holds the fake manager's canned responses (see lib/fake_manager.h).
 * The manager appends each request to `canned.requests`. The fake cluster always contains one
 * task, whose ID starts with "1task1".
 */
static void start_command(const char *line, const char *answers)
{
	sw_autostrv char **words = split_shell_words(line);

	snprintf(manager->canned.response_lines, CANNED_TEXT_MAX,
		 "object TASK id: 1task10000000 node_id: n\n%s", answers);
	memset(manager->canned.requests, 0, CANNED_TEXT_MAX);
	fflush(NULL);
	child_pid = forkpty(&terminal_fd, NULL, NULL, NULL);
	assert_true(child_pid >= 0);
	if (child_pid == 0)
		_exit(cli_main((int)sw_strv_len(words), words));
}

/* Returns the output up to and including `end_text`. The result is valid until the next call. */
static const char *read_until(const char *end_text)
{
	static char text[4096];

	memset(text, 0, sizeof text);
	for (size_t n = 0; !sw_ends_with(text, end_text); n++)
		if (n == sizeof text - 1 || read(terminal_fd, text + n, 1) != 1)
			fail_msg("expected \"%s\" in: %s", end_text, text);
	return text;
}

static void send_text(int fd, const char *text)
{
	assert_int_equal(sw_write_all(fd, text, strlen(text)), 0);
}

static void await_request(const char *text)
{
	while (strstr(manager->canned.requests, text) == NULL)
		usleep(1000);
}

static bool echo_is_on(void)
{
	struct termios settings;

	assert_int_equal(tcgetattr(terminal_fd, &settings), 0);
	return (settings.c_lflag & ECHO) != 0;
}

/*
 * Returns the command's exit status, or 128 plus the number of the signal that killed it. Also
 * checks that the terminal's mode was restored.
 */
static int wait_for_exit(void)
{
	int status;

	assert_int_equal(waitpid(child_pid, &status, 0), child_pid);
	assert_true(echo_is_on());
	close(terminal_fd);
	return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

static void secrets_are_not_echoed(void **state)
{
	static const struct {
		const char *line, *request;
	} rows[] = {
		{"swarmctl login -u ann", "auth: \"YW5uOndvcmQ=\""}, /* "ann:word" in base64 */
		{"swarmctl unlock", "key: \"word\""},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		start_command(rows[i].line, "answer Info locked: true\n");
		read_until(": ");
		while (echo_is_on())
			usleep(1000);
		send_text(terminal_fd, "word\n");
		assert_string_equal(read_until("\n"), "\r\n");
		assert_int_equal(wait_for_exit(), 0);
		assert_non_null(strstr(manager->canned.requests, rows[i].request));
	}
}

static void login_asks_for_a_missing_user_name(void **state)
{
	(void)state;
	start_command("swarmctl login -p word", "");
	read_until("username: ");
	/* Send the name repeatedly, because setting up the terminal discards pending input. */
	do
		send_text(terminal_fd, "ann\n");
	while (usleep(1000) == 0 && strstr(manager->canned.requests, "RegistryCheck") == NULL);
	assert_int_equal(wait_for_exit(), 0);
	assert_non_null(strstr(manager->canned.requests, "auth: \"YW5uOndvcmQ=\""));
}

static void exec_forwards_every_keystroke_and_the_size_of_the_terminal(void **state)
{
	(void)state;
	start_command("swarmctl exec -it 1task1 sh", "answer Exec ended: true exit_code: 3\n");
	await_request("Exec start");
	while (echo_is_on())
		usleep(1000);
	send_text(terminal_fd, "\003"); /* Ctrl-C is meant for the remote command */
	await_request("Exec data: <1 bytes>");
	assert_int_equal(
		ioctl(terminal_fd, TIOCSWINSZ, &(struct winsize){.ws_row = 5, .ws_col = 9}), 0);
	assert_int_equal(wait_for_exit(), 3);
	assert_non_null(strstr(manager->canned.requests, "Exec size { rows: 5 columns: 9 }"));
}

/*
 * `exec` makes the terminal non-blocking in order to poll for input. Writes become non-blocking
 * too, so `exec` must wait and retry when the terminal's output buffer is full.
 */
static void exec_waits_for_a_slow_terminal(void **state)
{
	enum { OUTPUT_BYTES = 200000 };
	sw_autofree char *answer =
		sw_asprintf("answer Exec out: \"%0*d\" ended: true\n", OUTPUT_BYTES, 0);
	size_t n_bytes_read = 0;

	(void)state;
	start_command("swarmctl exec -it 1task1 sh", answer);
	while (echo_is_on())
		usleep(1000);
	send_text(terminal_fd, "a");
	await_request("Exec data");
	assert_int_equal(
		ioctl(terminal_fd, TIOCSWINSZ, &(struct winsize){.ws_row = 5, .ws_col = 9}), 0);
	for (char c; read(terminal_fd, &c, 1) == 1 && c == '0';)
		n_bytes_read++;
	assert_int_equal(n_bytes_read, OUTPUT_BYTES);
	assert_int_equal(wait_for_exit(), 0);
}

/* Reads a port number from the next line of port-forward's output, and connects to that port. */
static int connect_to_forwarded_port(const char *address)
{
	struct sockaddr_in addr = {.sin_family = AF_INET, .sin_addr.s_addr = inet_addr(address)};
	const char *after_address = sw_skip_prefix(read_until("\n"), address);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_non_null(after_address);
	addr.sin_port = htons((uint16_t)strtol(after_address + 1, NULL, 10));
	assert_int_equal(connect(fd, (struct sockaddr *)&addr, sizeof addr), 0);
	return fd;
}

static void port_forward_relays_each_port_and_listens_on_loopback_by_default(void **state)
{
	char reply[16] = "";

	(void)state;
	start_command("swarmctl port-forward 1task1 0:80 127.0.0.2:0:81",
		      "answer Forward data: \"pong\"\n");
	sw_autoclose int idle_fd = connect_to_forwarded_port("127.0.0.1");
	await_request("node_id: 000000000000n } port: 80");
	sw_autoclose int fd = connect_to_forwarded_port("127.0.0.2");
	send_text(fd, "ping");
	shutdown(fd, SHUT_WR);
	assert_int_equal(recv(fd, reply, sizeof reply, MSG_WAITALL), 4);
	assert_string_equal(reply, "pong");
	assert_non_null(strstr(manager->canned.requests, "port: 81 }\nForward data: \"ping\""));
	kill(child_pid, SIGINT);
	assert_int_equal(wait_for_exit(), 128 + SIGINT);
	assert_true(read(idle_fd, reply, 1) <= 0);
}

static void port_forward_reports_a_refused_connection_and_continues(void **state)
{
	(void)state;
	start_command("swarmctl port-forward 1task1 0:80",
		      "refuse Forward SW_EIO connection refused\n");
	close(connect_to_forwarded_port("127.0.0.1"));
	read_until("port-forward: connection refused");
	kill(child_pid, SIGTERM);
	assert_int_equal(wait_for_exit(), 0);
}

static void port_forward_fails_if_the_local_port_is_taken(void **state)
{
	struct sockaddr_in addr = {.sin_family = AF_INET,
				   .sin_addr.s_addr = inet_addr("127.0.0.1")};
	sw_autoclose int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	char line[64], message[80];

	(void)state;
	assert_int_equal(bind(fd, (struct sockaddr *)&addr, sizeof addr), 0);
	assert_int_equal(listen(fd, 1), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&addr, &(socklen_t){sizeof addr}), 0);
	snprintf(line, sizeof line, "swarmctl port-forward 1task1 %u", ntohs(addr.sin_port));
	snprintf(message, sizeof message, "listen on 127.0.0.1:%u: Address already in use",
		 ntohs(addr.sin_port));
	start_command(line, "");
	assert_non_null(strstr(read_until("\n"), message));
	assert_int_equal(wait_for_exit(), 1);
}

static void the_dashboard_is_read_only_by_default(void **state)
{
	(void)state;
	start_command("swarmctl dashboard", "");
	assert_non_null(strstr(read_until("Ctrl-C"), "read-only"));
	kill(child_pid, SIGKILL);
	wait_for_exit();
}

static void a_build_on_a_terminal_shows_live_progress(void **state)
{
	static const char *const lines[] = {
		"swarmctl build live",
		"swarmctl build --progress auto live",
		"swarmctl build --progress tty live",
		"swarmctl stack deploy -d --build --resolve-image never -c live/s.yml s",
	};

	(void)state;
	assert_int_equal(system("mkdir live && echo FROM a >live/Dockerfile && "
				"echo 'services: {a: {image: a, build: .}}' >live/s.yml"),
			 0);
	for (size_t i = 0; i < SW_COUNT(lines); i++) {
		start_command(lines[i], "answer ImageBuild steps { name: \"FROM\" } image { }\n");
		read_until("[+] Building");
		read_until("=> FROM");
		assert_int_equal(wait_for_exit(), 0);
	}
}

static void a_writable_dashboard_prints_its_link_with_a_warning(void **state)
{
	(void)state;
	start_command("swarmctl dashboard --write", "");
	assert_non_null(sw_skip_prefix(read_until("\n"), "http://"));
	assert_non_null(strstr(read_until("Ctrl-C"), "can change the cluster"));
	kill(child_pid, SIGKILL);
	wait_for_exit();
}

static void scaling_a_service_shows_progress_and_stops_waiting_on_sigterm(void **state)
{
	(void)state;
	start_command("swarmctl service scale web=1",
		      "object SERVICE id: s spec { name: \"web\" replicas: 1 }\n");
	read_until("0/1");
	kill(child_pid, SIGTERM);
	read_until("Interrupted.");
	assert_int_equal(wait_for_exit(), 130);
}

static void new_operator_credentials_are_printed_by_default(void **state)
{
	(void)state;
	start_command("swarmctl operator create ann", "");
	read_until("address 127.0.0.1:");
	read_until("PRIVATE KEY");
	assert_int_equal(wait_for_exit(), 0);
}

static void a_generated_service_name_is_based_on_the_image(void **state)
{
	(void)state;
	start_command("swarmctl service create -d r.example:5000/team/my.app:1", "");
	assert_int_equal(wait_for_exit(), 0);
	assert_non_null(strstr(manager->canned.requests, "spec { name: \"my-app_"));
}

static void a_large_build_context_is_sent_in_parts(void **state)
{
	static const char zeros[600 << 10];
	struct sw_error err;

	(void)state;
	assert_int_equal(sw_mkdir_p("app", 0700, &err), 0);
	assert_int_equal(sw_write_file_nosync("Dockerfile", "FROM a", 6, 0600, &err), 0);
	assert_int_equal(sw_write_file_nosync("app/a", zeros, sizeof zeros, 0600, &err), 0);
	assert_int_equal(symlink("a", "link"), 0);
	for (int i = 1; i <= 1000; i++) {
		sw_autofree char *name = sw_asprintf("app/b%04d", i);

		assert_int_equal(link("link", name), 0);
	}
	start_command("swarmctl build -q -f Dockerfile app", "answer ImageBuild image { }\n");
	assert_int_equal(wait_for_exit(), 0);
	assert_non_null(
		strstr(manager->canned.requests, "ImageBuild entries { entries { path: \"b1000\""));
	assert_true(sw_ends_with(manager->canned.requests,
				 "last: true }\n"
				 "ImageBuild file { data: <262144 bytes> }\n"
				 "ImageBuild file { data: <262144 bytes> }\n"
				 "ImageBuild file { data: <90112 bytes> last_chunk: true }\n"));
}

static int setup(void **state)
{
	(void)state;
	alarm(TIMEOUT_S);
	signal(SIGPIPE, SIG_IGN);
	if (mkdtemp(dir) == NULL || chdir(dir) != 0)
		return -1;
	setenv("SWARM_RUN_DIR", dir, 1);
	setenv("SWARM_CONTEXT", "default", 1);
	setenv("DOCKER_CONFIG", dir, 1);
	manager = fake_manager_start(dir);
	return manager != NULL ? 0 : -1;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	fake_manager_stop(manager);
	return sw_remove_tree(dir, &err);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(secrets_are_not_echoed),
		cmocka_unit_test(login_asks_for_a_missing_user_name),
		cmocka_unit_test(exec_forwards_every_keystroke_and_the_size_of_the_terminal),
		cmocka_unit_test(exec_waits_for_a_slow_terminal),
		cmocka_unit_test(port_forward_relays_each_port_and_listens_on_loopback_by_default),
		cmocka_unit_test(port_forward_reports_a_refused_connection_and_continues),
		cmocka_unit_test(port_forward_fails_if_the_local_port_is_taken),
		cmocka_unit_test(the_dashboard_is_read_only_by_default),
		cmocka_unit_test(a_build_on_a_terminal_shows_live_progress),
		cmocka_unit_test(a_writable_dashboard_prints_its_link_with_a_warning),
		cmocka_unit_test(scaling_a_service_shows_progress_and_stops_waiting_on_sigterm),
		cmocka_unit_test(new_operator_credentials_are_printed_by_default),
		cmocka_unit_test(a_generated_service_name_is_based_on_the_image),
		cmocka_unit_test(a_large_build_context_is_sent_in_parts),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
