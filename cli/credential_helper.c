/*
 * Runs `docker-credential-NAME get`, which reads a server name from standard input and prints the
 * credentials for that server as JSON.
 */
#include "cli/credential_helper.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/process.h"
#include "base/str.h"
#include "cli/command.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { MAX_OUTPUT_BYTES = 64 * 1024 };

/* On success, ret_fds[0] reads from the helper's stdout, and ret_fds[1] writes to its stdin. */
static int spawn_helper(const char *program, int ret_fds[2], pid_t *ret_pid, struct sw_error *err)
{
	char *argv[] = {(char *)program, (char *)"get", NULL};
	int stdin_pipe[2], stdout_pipe[2], rc;

	if (pipe2(stdin_pipe, O_CLOEXEC) < 0)
		return sw_fail_sys(err, errno, "can't create a pipe");
	if (pipe2(stdout_pipe, O_CLOEXEC) < 0) {
		rc = sw_fail_sys(err, errno, "can't create a pipe");
		close(stdin_pipe[0]);
		close(stdin_pipe[1]);
		return rc;
	}
	rc = sw_spawn_in_our_process_group(
		argv, (const int[]){stdin_pipe[0], stdout_pipe[1], STDERR_FILENO}, 3, ret_pid, err);
	close(stdin_pipe[0]);
	close(stdout_pipe[1]);
	ret_fds[0] = stdout_pipe[0];
	ret_fds[1] = stdin_pipe[1];
	if (rc == 0)
		return 0;
	close(ret_fds[0]);
	close(ret_fds[1]);
	return rc;
}

static size_t read_all(int fd, char *buf, size_t cap)
{
	size_t n = 0;

	for (ssize_t n_read; n < cap && ((n_read = read(fd, buf + n, cap - n)) > 0 ||
					 (n_read < 0 && errno == EINTR));)
		n += n_read > 0 ? (size_t)n_read : 0;
	return n;
}

static char *encode_auth(const char *user, const char *secret)
{
	sw_autofree char *plain = sw_asprintf("%s:%s", user, secret);
	char *auth = sw_base64(plain, strlen(plain));

	explicit_bzero(plain, strlen(plain));
	return auth;
}

char *credential_helper_get(const char *name, const char *server)
{
	sw_autofree char *program = sw_asprintf("docker-credential-%s", name);
	sw_autofree char *output = sw_alloc(MAX_OUTPUT_BYTES + 1);
	struct sw_error err;
	int fds[2] = {-1, -1}, status;
	const char *user, *secret;
	char *auth = NULL;
	size_t output_len;
	pid_t pid;
	json_t *reply;

	if (spawn_helper(program, fds, &pid, &err) != 0) {
		cli_warn("could not get the credentials for %s: %s", server, err.msg);
		return NULL;
	}
	signal(SIGPIPE, SIG_IGN);
	(void)sw_write_all(fds[1], server, strlen(server));
	close(fds[1]);
	output_len = read_all(fds[0], output, MAX_OUTPUT_BYTES);
	output[output_len] = 0;
	close(fds[0]);
	status = sw_child_wait(pid);
	reply = json_loads(output, 0, NULL);
	user = json_string_value(json_object_get(reply, "Username"));
	secret = json_string_value(json_object_get(reply, "Secret"));
	if (status == 0 && !sw_is_empty(user) && secret != NULL)
		auth = encode_auth(user, secret);
	else
		cli_warn("%s has no credentials for %s%s%.200s", program, server,
			 status != 0 && output_len > 0 ? ": " : "", status != 0 ? output : "");
	json_decref(reply);
	explicit_bzero(output, output_len);
	return auth;
}
