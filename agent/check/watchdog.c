#include "agent/check/watchdog.h"

#include "base/assert.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <uv.h>

enum { REPORTS_PER_TIMEOUT = 6 };

struct watchdog {
	int fd;
	uint64_t timeout_us; /* 0 if systemd keeps no watch */
	atomic_bool has_turned;
};

/*
 * Connects to the socket on which systemd waits for the readiness notification (sd_notify(3)).
 * Returns -1 if there is none.
 */
static int open_notify_socket(void)
{
	const char *path = getenv("NOTIFY_SOCKET");
	struct sockaddr_un addr = {.sun_family = AF_UNIX};
	size_t n = path != NULL ? strlen(path) : 0;
	sw_autoclose int fd = -1;

	if (n == 0 || n >= sizeof addr.sun_path)
		return -1;
	memcpy(addr.sun_path, path, n);
	if (path[0] == '@') /* an abstract socket */
		addr.sun_path[0] = 0;
	unsetenv("NOTIFY_SOCKET"); /* OCI runtimes would pass it on to containers */
	fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	n += offsetof(struct sockaddr_un, sun_path);
	return connect(fd, (struct sockaddr *)&addr, (socklen_t)n) == 0 ? take_fd(&fd) : -1;
}

static void notify(const struct watchdog *w, const char *text, int flags)
{
	(void)send(w->fd, text, strlen(text), flags | MSG_NOSIGNAL);
}

/*
 * Whether a thread is in the state "D", from which not even SIGKILL frees it. The loop may be that
 * thread, or need its lock. A restart would then hang half done, and leave no agent to release the
 * writes that a synchronous disk holds.
 */
static bool is_waiting_for_a_disk(void)
{
	sw_autostrv char **threads = NULL;

	sw_list_dir(AT_FDCWD, "/proc/self/task", SIZE_MAX, &threads);
	for (char **thread = threads; *thread != NULL; thread++) {
		sw_autofree char *path = sw_asprintf("/proc/self/task/%s/status", *thread);
		sw_autofree char *status = NULL;

		if (sw_read_file(path, 64 << 10, &status, NULL, NULL) == 0 &&
		    strstr(status, "\nState:\tD") != NULL)
			return true;
	}
	return false;
}

_Noreturn static void report_in_thread(void *arg)
{
	struct watchdog *w = arg;

	for (;;) {
		uv_sleep((unsigned)(w->timeout_us / 1000 / REPORTS_PER_TIMEOUT) + 1);
		if (atomic_exchange(&w->has_turned, false) || is_waiting_for_a_disk())
			notify(w, "WATCHDOG=1", MSG_DONTWAIT);
	}
}

struct watchdog *watchdog_new(void)
{
	struct watchdog *w = sw_new(struct watchdog);

	w->fd = open_notify_socket();
	if (!sw_parse_u64(getenv("WATCHDOG_USEC") ?: "0", UINT64_MAX, &w->timeout_us))
		w->timeout_us = 0;
	unsetenv("WATCHDOG_USEC");
	unsetenv("WATCHDOG_PID");
	return w;
}

void watchdog_start(struct watchdog *w)
{
	uv_thread_t thread;

	if (w->fd < 0)
		return;
	notify(w, "READY=1", 0);
	if (w->timeout_us == 0)
		return;
	int rc = uv_thread_create(&thread, report_in_thread, w);

	SW_ASSERT(rc == 0);
}

void watchdog_note_turn(void *part, struct sw_check *c)
{
	((struct watchdog *)part)->has_turned = true;
	sw_check_finish(c, NULL);
}
