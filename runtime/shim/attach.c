/* Copies a container's output to attached clients. attach.h describes the protocol. */
#include "runtime/shim/attach.h"

#include "runtime/shim/shim.h"

#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { ENLARGED_PIPE_BYTES = 1 << 20 };

/* Binds to a relative path, since the absolute one may be too long for a socket address. */
int attach_server_listen(struct attach_server *a, const char *dir)
{
	struct sockaddr_un addr = {.sun_family = AF_UNIX, .sun_path = ATTACH_SOCKET};

	a->socket = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (a->socket < 0 || chdir(dir) < 0)
		return -1;
	unlink(ATTACH_SOCKET);
	return bind(a->socket, (struct sockaddr *)&addr, sizeof addr) < 0 ? -1 : chdir("/");
}

static void drop_client(struct attach_server *a, int i)
{
	close(a->pipes[i][0]);
	close(a->pipes[i][1]);
	a->n_clients--;
	memmove(a->pipes[i], a->pipes[a->n_clients], sizeof a->pipes[i]);
}

/* When a client closes its end of a pipe, poll() reports POLLERR on our end. */
static void drop_disconnected_clients(struct attach_server *a)
{
	for (int i = a->n_clients; i-- > 0;)
		if (poll(&(struct pollfd){.fd = a->pipes[i][0]}, 1, 0) > 0)
			drop_client(a, i);
}

void attach_server_accept(struct attach_server *a)
{
	int pipes[2];
	char request;
	union {
		struct cmsghdr header;
		char buffer[CMSG_SPACE(sizeof pipes)];
	} control = {0};
	struct iovec iov = {&request, 1};
	struct msghdr msg = {.msg_iov = &iov,
			     .msg_iovlen = 1,
			     .msg_control = &control,
			     .msg_controllen = sizeof control};

	if (recvmsg(a->socket, &msg, MSG_CMSG_CLOEXEC) != 1 ||
	    control.header.cmsg_len != CMSG_LEN(sizeof pipes))
		return;
	memcpy(pipes, CMSG_DATA(&control.header), sizeof pipes);
	drop_disconnected_clients(a);
	if (a->n_clients == ATTACH_CLIENTS_MAX) {
		close(pipes[0]);
		close(pipes[1]);
		return;
	}
	memcpy(a->pipes[a->n_clients++], pipes, sizeof pipes);
	if (request == ATTACH_CLOSE_INPUT)
		close(ATTACH_INPUT_FD);
}

int attach_server_find_full_pipe(const struct attach_server *a)
{
	for (int i = 0; i < a->n_clients; i++)
		for (int stream = 0; stream < 2; stream++)
			if (poll(&(struct pollfd){.fd = a->pipes[i][stream], .events = POLLOUT}, 1,
				 0) == 0)
				return a->pipes[i][stream];
	return -1;
}

void attach_server_enlarge_pipes(const struct attach_server *a)
{
	for (int i = 0; i < a->n_clients; i++)
		for (int stream = 0; stream < 2; stream++)
			fcntl(a->pipes[i][stream], F_SETPIPE_SZ, ENLARGED_PIPE_BYTES);
}

void attach_server_write(struct attach_server *a, bool is_stderr, const char *p, size_t n)
{
	for (int i = a->n_clients; i-- > 0;)
		if (write(a->pipes[i][is_stderr], p, n) != (ssize_t)n)
			drop_client(a, i);
}
