#include "cli/image/build_ssh.h"

#include "base/clock.h"
#include "base/fs.h"
#include "base/portable.h"
#include "base/process.h"
#include "base/str.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

enum {
	ANSWER_TIMEOUT_MS = 120000, /* the user may have to confirm, or touch a key */
	POLL_MS = 100,
};

static int start_own_agent(struct build_ssh_agent *a, const char *paths, struct sw_error *err)
{
	static const char script[] = "set -f; IFS=,; SSH_ASKPASS_REQUIRE=never ssh-add -q -- $1 "
				     "</dev/null && echo && cat; kill $SSH_AGENT_PID";
	sw_autofree char *dir = sw_strdup("/tmp/swarm-keys.XXXXXX");
	char ready;
	int pair[2], rc;

	if (mkdtemp(dir) == NULL)
		return sw_fail_sys(err, errno, "can't create a directory for ssh-agent");
	a->dir = take_ptr(&dir);
	a->socket_path = sw_asprintf("%s/agent", a->dir);
	if (sw_socketpair(pair) < 0)
		return sw_fail_sys(err, errno, "can't create a socket pair");
	char *argv[] = {"ssh-agent",    "-a", a->socket_path, "sh", "-c",
			(char *)script, "sh", (char *)paths,  NULL};

	a->lifeline_fd = pair[0];
	rc = sw_spawn(argv, (const int[]){pair[1], pair[1], STDERR_FILENO}, 3, &a->pid, err);
	close(pair[1]);
	if (rc == 0 && (poll(&(struct pollfd){pair[0], POLLIN}, 1, ANSWER_TIMEOUT_MS) != 1 ||
			read(pair[0], &ready, 1) != 1))
		rc = sw_fail(err, SW_EINVAL,
			     "can't load %s: expected an agent's socket, or private keys without a "
			     "passphrase",
			     paths);
	return rc;
}

int build_ssh_agent_open(const char *paths, struct build_ssh_agent *ret, struct sw_error *err)
{
	const char *path = *paths != 0 ? paths : getenv("SSH_AUTH_SOCK");
	struct stat st;

	*ret = (struct build_ssh_agent){.lifeline_fd = -1};
	if (path != NULL && stat(path, &st) == 0 && S_ISSOCK(st.st_mode)) {
		ret->socket_path = sw_strdup(path);
		return 0;
	}
	if (*paths == 0)
		return sw_fail(
			err, SW_EPRECOND,
			"SSH_AUTH_SOCK names no ssh agent: start one, or name a key with ID=FILE");
	return start_own_agent(ret, paths, err);
}

void build_ssh_agent_fini(struct build_ssh_agent *a)
{
	sw_close_fd(&a->lifeline_fd);
	if (a->pid > 0)
		(void)sw_child_wait(a->pid);
	if (a->dir != NULL) {
		(void)unlink(a->socket_path);
		(void)rmdir(a->dir);
	}
	free(a->dir);
	free(a->socket_path);
}

bool build_ssh_is_complete(const struct sw_buf *message)
{
	return message->len > BUILD_SSH_LENGTH_BYTES &&
	       message->len - BUILD_SSH_LENGTH_BYTES ==
		       sw_big_endian_get(message->data, BUILD_SSH_LENGTH_BYTES);
}

bool build_ssh_agent_ask(const struct build_ssh_agent *a, struct sw_buf *message,
			 const atomic_bool *cancel)
{
	const struct timeval send_timeout = {.tv_sec = ANSWER_TIMEOUT_MS / 1000};
	sw_autoclose int fd = sw_stream_socket(AF_UNIX, SW_IO_BLOCKING);
	uint64_t deadline_ms = sw_mono_ms() + ANSWER_TIMEOUT_MS;
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	if (fd < 0 || strlen(a->socket_path) >= sizeof address.sun_path)
		return false;
	memcpy(address.sun_path, a->socket_path, strlen(a->socket_path) + 1);
	(void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &send_timeout, sizeof send_timeout);
	if (connect(fd, (struct sockaddr *)&address, sizeof address) < 0 ||
	    send(fd, message->data, message->len, MSG_NOSIGNAL) != (ssize_t)message->len)
		return false;
	sw_buf_reset(message);
	while (!build_ssh_is_complete(message) && !*cancel && sw_mono_ms() < deadline_ms) {
		char block[4096];
		ssize_t n;

		if (poll(&(struct pollfd){fd, POLLIN}, 1, POLL_MS) <= 0)
			continue;
		n = read(fd, block, sizeof block);
		if (n <= 0 || !sw_buf_add(message, block, (size_t)n))
			return false;
	}
	return build_ssh_is_complete(message);
}
