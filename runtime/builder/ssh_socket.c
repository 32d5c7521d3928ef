/* In the agent's protocol, each request gets one reply, and each message follows its length. */
#include "runtime/builder/ssh_socket.h"

#include "base/portable.h"
#include "base/str.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>

enum { CONNECTIONS_MAX = 64, LENGTH_BYTES = 4, MESSAGE_MAX_BYTES = 128 << 10, IO_TIMEOUT_S = 10 };

struct ssh_socket {
	const struct bld_host *host;
	const char *id;
	int listen_fd;
	pthread_t thread;
	atomic_bool is_closing;
};

static bool receive_exactly(int fd, void *p, size_t n)
{
	return TEMP_FAILURE_RETRY(recv(fd, p, n, MSG_WAITALL)) == (ssize_t)n;
}

static bool send_exactly(int fd, const void *p, size_t n)
{
	return TEMP_FAILURE_RETRY(send(fd, p, n, MSG_NOSIGNAL)) == (ssize_t)n;
}

/* Returns false if the connection is over. */
static bool relay_request(const struct ssh_socket *s, int fd)
{
	sw_auto(sw_buf) struct sw_buf message = SW_BUF_INIT(MESSAGE_MAX_BYTES);
	uint8_t length[LENGTH_BYTES];
	struct sw_error ignored;
	size_t n;

	if (s->is_closing || !receive_exactly(fd, length, sizeof length))
		return false;
	n = sw_big_endian_get(length, sizeof length);
	if (n == 0 || sw_buf_reserve(&message, n) == NULL || !receive_exactly(fd, message.data, n))
		return false;
	message.len = n;
	if (s->host->ask_ssh_agent(s->host->ctx, s->id, &message, &ignored) != 0)
		return false;
	sw_big_endian_put(length, sizeof length, message.len);
	return send_exactly(fd, length, sizeof length) &&
	       send_exactly(fd, message.data, message.len);
}

static int accept_connection(int listen_fd)
{
	const struct timeval timeout = {.tv_sec = IO_TIMEOUT_S};
	int fd = accept4(listen_fd, NULL, NULL, SOCK_CLOEXEC);

	if (fd >= 0) {
		(void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
		(void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
	}
	return fd;
}

static void *serve(void *arg)
{
	const struct ssh_socket *s = arg;
	struct pollfd fds[1 + CONNECTIONS_MAX] = {{.fd = s->listen_fd}};
	size_t n = 1;

	while (!s->is_closing) {
		fds[0].events = n < SW_COUNT(fds) ? POLLIN : 0;
		if (poll(fds, n, -1) < 0)
			continue;
		for (size_t i = n - 1; i > 0; i--) {
			if (fds[i].revents == 0 || relay_request(s, fds[i].fd))
				continue;
			close(fds[i].fd);
			fds[i] = fds[--n];
		}
		int fd = (fds[0].revents & POLLIN) != 0 ? accept_connection(s->listen_fd) : -1;

		if (fd >= 0)
			fds[n++] = (struct pollfd){.fd = fd, .events = POLLIN};
	}
	while (n > 1)
		close(fds[--n].fd);
	return NULL;
}

int ssh_socket_open(const struct bld_host *host, const char *id, const char *path,
		    struct ssh_socket **ret, struct sw_error *err)
{
	const char *name = sw_basename(path);
	sw_autofree char *dir = sw_strndup(path, (size_t)(name - path));
	sw_autoclose int dir_fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	sw_autoclose int fd = sw_stream_socket(AF_UNIX, SW_IO_NONBLOCKING);
	sw_autofree struct ssh_socket *s = sw_new(struct ssh_socket);
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int rc;

	/* The whole path may be too long for a socket's address. */
	snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/%.64s", dir_fd, name);
	if (fd < 0 || bind(fd, (struct sockaddr *)&address, sizeof address) < 0 ||
	    listen(fd, CONNECTIONS_MAX) < 0)
		return sw_fail_sys(err, errno, "can't create a socket for the ssh agent");
	s->host = host;
	s->id = id;
	s->listen_fd = fd;
	rc = pthread_create(&s->thread, NULL, serve, s);
	if (rc != 0)
		return sw_fail_sys(err, rc, "can't start a thread for the ssh agent");
	(void)take_fd(&fd);
	*ret = take_ptr(&s);
	return 0;
}

void ssh_socket_close(struct ssh_socket *s)
{
	if (s == NULL)
		return;
	s->is_closing = true;
	shutdown(s->listen_fd, SHUT_RDWR); /* wakes the thread */
	pthread_join(s->thread, NULL);
	close(s->listen_fd);
	free(s);
}
