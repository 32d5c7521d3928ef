#include "cli/output/terminal.h"

#include "base/fs.h"
#include "base/mem.h"
#include "base/portable.h"
#include "base/str.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <termios.h>
#include <unistd.h>

enum { MAX_LINE_BYTES = 12 * 1024 }; /* a password may be a long token */

static struct termios saved_settings;
static int raw_fd = -1; /* the terminal that is in raw mode, or -1 */

void terminal_restore(void)
{
	if (raw_fd >= 0)
		(void)tcsetattr(raw_fd, TCSADRAIN, &saved_settings);
	raw_fd = -1;
}

int terminal_set_raw(int fd, struct sw_error *err)
{
	struct termios raw;

	if (tcgetattr(fd, &saved_settings) != 0)
		return sw_fail_sys(err, errno, "can't read the terminal's settings");
	raw = saved_settings;
	cfmakeraw(&raw);
	if (tcsetattr(fd, TCSADRAIN, &raw) != 0)
		return sw_fail_sys(err, errno, "can't switch the terminal to raw mode");
	raw_fd = fd;
	(void)atexit(terminal_restore);
	return 0;
}

int terminal_write(int fd, const void *p, size_t n, struct sw_error *err)
{
	for (size_t offset = 0; offset < n;) {
		ssize_t written = write(fd, (const char *)p + offset, n - offset);

		if (written >= 0)
			offset += (size_t)written;
		else if (errno == EAGAIN)
			(void)poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1);
		else if (errno == EPIPE)
			break;
		else if (errno != EINTR)
			return sw_fail_sys(err, errno, "can't write to standard %s",
					   fd == STDERR_FILENO ? "error" : "output");
	}
	return 0;
}

bool terminal_get_size(int fd, unsigned *ret_rows, unsigned *ret_columns)
{
	struct winsize w;

	if (ioctl(fd, TIOCGWINSZ, &w) != 0)
		return false;
	*ret_rows = w.ws_row;
	*ret_columns = w.ws_col;
	return true;
}

unsigned terminal_width(int fd)
{
	unsigned n_rows, n_columns;

	return terminal_get_size(fd, &n_rows, &n_columns) ? n_columns : 0;
}

unsigned terminal_width_of(const FILE *f)
{
	if (f == stdout)
		return terminal_width(STDOUT_FILENO);
	return f == stderr ? terminal_width(STDERR_FILENO) : 0;
}

struct copy_thread_args {
	int from_fd, to_fd;
};

static void *copy_thread_main(void *arg)
{
	struct copy_thread_args *args = arg;
	char buf[32768];
	ssize_t n;

	while ((n = read(args->from_fd, buf, sizeof buf)) > 0)
		if (sw_write_all(args->to_fd, buf, (size_t)n) != 0)
			break;
	close(args->from_fd);
	close(args->to_fd);
	free(args);
	return NULL;
}

static bool is_pollable(int fd)
{
	struct stat st;

#ifdef __linux__ /* on macOS, kqueue can't watch every terminal or named pipe */
	if (isatty(fd) || (fstat(fd, &st) == 0 && S_ISFIFO(st.st_mode)))
		return true;
#endif
	return fstat(fd, &st) == 0 && S_ISSOCK(st.st_mode);
}

int terminal_open_pollable(int fd, int *ret_fd, struct sw_error *err)
{
	sw_autoclose int duplicate = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
	int fds[2];
	struct copy_thread_args *args;
	pthread_t thread;

	if (duplicate < 0)
		return sw_fail_sys(err, errno, "can't duplicate standard input");
	if (is_pollable(duplicate)) {
		*ret_fd = take_fd(&duplicate);
		return 0;
	}
	if (sw_pipe(fds) != 0)
		return sw_fail_sys(err, errno, "can't create a pipe");
	args = sw_new(struct copy_thread_args);
	*args = (struct copy_thread_args){take_fd(&duplicate), fds[1]};
	if (pthread_create(&thread, NULL, copy_thread_main, args) != 0)
		abort(); /* treated like running out of memory */
	pthread_detach(thread);
	*ret_fd = fds[0];
	return 0;
}

int terminal_prompt(const char *prompt, bool is_secret, char **ret, struct sw_error *err)
{
	struct termios saved, modified;
	bool is_tty = isatty(STDIN_FILENO) && tcgetattr(STDIN_FILENO, &saved) == 0;
	char buf[MAX_LINE_BYTES];

	if (is_tty) {
		fprintf(stderr, "%s: ", prompt);
		modified = saved;
		modified.c_lflag &= ~(tcflag_t)(is_secret ? ECHO : 0);
		(void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &modified);
	}
	*ret = fgets(buf, sizeof buf, stdin) != NULL ? sw_strndup(buf, strcspn(buf, "\r\n")) : NULL;
	if (is_tty) {
		(void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &saved);
		if (is_secret)
			fputc('\n', stderr);
	}
	sw_wipe(buf, sizeof buf);
	if (sw_is_empty(*ret)) {
		free(take_ptr(ret));
		return sw_fail(err, SW_EINVAL, "no %s was given",
			       sw_skip_prefix(prompt, "Enter ") ?: prompt);
	}
	return 0;
}
