#include "agent/http/survivor.h"

#include "base/mem.h"
#include "base/process.h"
#include "base/str.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/syscall.h>
#include <sys/wait.h>

enum { KILL_WAIT_MS = 5000, RECORD_WAIT_MS = 2000, RECORD_POLL_MS = 10 };

static bool is_locked(int fd)
{
	return fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) != 0;
}

/* The record is "SIGNATURE PID". */
static bool read_record(int fd, uint64_t *ret_signature, uint64_t *ret_pid)
{
	char text[64] = "";

	if (pread(fd, text, sizeof text - 1, 0) <= 0)
		return false;
	text[strcspn(text, "\n")] = 0;
	sw_autostrv char **words = sw_strv_split(text, ' ');

	return sw_strv_len(words) == 2 && sw_parse_u64(words[0], UINT64_MAX, ret_signature) &&
	       sw_parse_u64(words[1], INT32_MAX, ret_pid);
}

void survivor_init(struct survivor *s, char *owned_path)
{
	sw_autoclose int fd = open(owned_path, O_RDONLY | O_CLOEXEC);
	uint64_t pid = 0;

	*s = (struct survivor){.path = owned_path, .pidfd = -1};
	for (int ms = 0;
	     ms < RECORD_WAIT_MS && is_locked(fd) && !read_record(fd, &s->signature, &pid);
	     ms += RECORD_POLL_MS)
		uv_sleep(RECORD_POLL_MS);
	s->pid = (int)pid;
	if (pid != 0)
		s->pidfd = (int)syscall(SYS_pidfd_open, (pid_t)pid, 0);
	if (!is_locked(fd)) /* the pid may be another process's by now */
		sw_close_fd(&s->pidfd);
}

/*
 * The process writes its own record, so that it can be found even if the agent dies right now. Its
 * descriptor is read-only, so it can't change the record once it has given up root.
 */
int survivor_start(struct survivor *s, char *const *argv, int log_fd, const int fds[3],
		   uint64_t signature, struct sw_error *err)
{
	sw_autofree char *script = sw_asprintf(
		"echo %" PRIu64 " $$ >/proc/self/fd/0 && exec env -i \"$0\" \"$@\"", signature);
	sw_autostrv char **command = sw_strv_add(sw_strv_split("/bin/sh -c", ' '), script);
	sw_autoclose int fd = -1;
	pid_t pid;

	for (; *argv != NULL; argv++)
		command = sw_strv_add(command, *argv);
	unlink(s->path);
	fd = open(s->path, O_RDONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0 || is_locked(fd))
		return sw_fail_sys(err, errno, "can't create %s", s->path);
	const int all_fds[] = {fd, log_fd, log_fd, fds[0], fds[1], fds[2]};

	if (sw_spawn(command, all_fds, SW_COUNT(all_fds), &pid, err) != 0)
		return err->code;
	s->signature = signature;
	s->pid = pid;
	s->pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
	if (s->pidfd >= 0)
		return 0;
	sw_fail_sys(err, errno, "can't watch process %d", pid);
	kill(pid, SIGKILL);
	sw_child_wait(pid);
	return err->code;
}

bool survivor_is_alive(struct survivor *s, int wait_ms)
{
	siginfo_t info;

	if (s->pidfd < 0 || poll(&(struct pollfd){s->pidfd, POLLIN, 0}, 1, wait_ms) <= 0)
		return s->pidfd >= 0;
	waitid(P_PIDFD, (id_t)s->pidfd, &info,
	       WEXITED | WNOHANG); /* fails unless it is our child */
	sw_close_fd(&s->pidfd);
	return false;
}

bool survivor_has_old_library(const struct survivor *s)
{
	sw_autofree char *path = sw_asprintf("/proc/%d/maps", s->pid), *line = NULL;
	FILE *maps = s->pidfd >= 0 ? fopen(path, "re") : NULL;
	bool found = false;
	size_t size;

	/* Memory that is shared or generated counts as deleted from the start. */
	while (maps != NULL && !found && getline(&line, &size, maps) > 0)
		found = strstr(line, " r-xp ") != NULL && sw_ends_with(line, " (deleted)\n") &&
			strstr(line, " /memfd:") == NULL && strstr(line, " /dev/zero") == NULL;
	if (maps != NULL)
		fclose(maps);
	return found;
}

void survivor_signal(const struct survivor *s, int signal)
{
	if (s->pidfd >= 0)
		syscall(SYS_pidfd_send_signal, s->pidfd, signal, NULL, 0);
}

void survivor_kill(struct survivor *s)
{
	survivor_signal(s, SIGKILL);
	survivor_is_alive(s, KILL_WAIT_MS);
	sw_close_fd(&s->pidfd);
}

void survivor_move(struct survivor *from, struct survivor *to)
{
	survivor_kill(to);
	if (rename(from->path, to->path) != 0)
		survivor_kill(from); /* no later agent would find it */
	to->pidfd = take_fd(&from->pidfd);
	to->pid = from->pid;
	to->signature = from->signature;
}

int survivor_copy_fd(const struct survivor *s, int fd)
{
	return s->pidfd >= 0 ? (int)syscall(SYS_pidfd_getfd, s->pidfd, fd, 0) : -1;
}
