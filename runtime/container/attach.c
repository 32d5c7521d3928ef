/*
 * Attaches to a running container through its shim, the helper process that manages the container's
 * standard streams. For input, pidfd_getfd copies the shim's descriptor for the container's stdin.
 * For output, the caller's pipes are sent to the shim over a socket in the container's directory.
 */
#include "runtime/container/attach.h"

#include "base/mem.h"
#include "runtime/container/container_internal.h"
#include "runtime/shim/attach.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

int rt_attach_open_input(const struct rt_container *c)
{
	return sw_child_is_watched(&c->shim)
		       ? (int)syscall(SYS_pidfd_getfd, c->shim.pidfd, ATTACH_INPUT_FD, 0)
		       : -1;
}

int rt_attach_output(const struct rt_container *c, int out_fd, int err_fd, bool close_input,
		     struct sw_error *err)
{
	sw_autoclose int dir_fd = open(c->dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	sw_autoclose int socket_fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	const int pipes[] = {out_fd, err_fd};
	char request = close_input ? ATTACH_CLOSE_INPUT : ATTACH_KEEP_INPUT;
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	union {
		struct cmsghdr h;
		char buffer[CMSG_SPACE(sizeof pipes)];
	} control = {.h = {.cmsg_len = CMSG_LEN(sizeof pipes),
			   .cmsg_level = SOL_SOCKET,
			   .cmsg_type = SCM_RIGHTS}};
	struct iovec iov = {&request, 1};
	const struct msghdr message = {.msg_name = &address,
				       .msg_namelen = sizeof address,
				       .msg_iov = &iov,
				       .msg_iovlen = 1,
				       .msg_control = &control,
				       .msg_controllen = sizeof control};

	/*
	 * Go through /proc, because the directory's real path may be too long for a socket address.
	 */
	snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/" ATTACH_SOCKET,
		 dir_fd);
	memcpy(CMSG_DATA(&control.h), pipes, sizeof pipes);
	if (faccessat(dir_fd, ATTACH_SOCKET, F_OK, 0) != 0 && errno == ENOENT)
		return sw_fail(err, SW_EPRECOND,
			       "a release before 0.4 started this container: restart it to attach");
	if (fcntl(out_fd, F_SETFL, O_NONBLOCK) < 0 || fcntl(err_fd, F_SETFL, O_NONBLOCK) < 0 ||
	    sendmsg(socket_fd, &message, 0) < 0)
		return sw_fail_sys(err, errno, "can't attach to container %s", c->record.id);
	return 0;
}

int rt_attach_resize_terminal(const struct rt_container *c, unsigned rows, unsigned columns,
			      struct sw_error *err)
{
	const struct winsize size = {.ws_row = (unsigned short)rows,
				     .ws_col = (unsigned short)columns};
	sw_autoclose int fd = rt_attach_open_input(c); /* the terminal, if the container has one */

	return ioctl(fd, TIOCSWINSZ, &size) == 0
		       ? 0
		       : sw_fail(err, SW_EPRECOND, "container %s has no terminal", c->record.id);
}
