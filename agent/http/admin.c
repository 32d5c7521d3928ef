#include "agent/http/admin.h"

#include "base/assert.h"
#include "base/blocking.h"
#include "base/buf.h"
#include "base/clock.h"
#include "base/str.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>

enum { TIMEOUT_S = 20, CHECK_TIMEOUT_S = 4, ANSWER_MAX = 64 << 20, CHUNK_SIZE = 16384 };

static int fail_to_talk(struct sw_error *err, int errnum)
{
	return sw_fail(err, errnum == EAGAIN ? SW_ETIMEOUT : SW_EUNAVAIL,
		       "HAProxy does not answer: %s",
		       strerror(errnum == EAGAIN ? ETIMEDOUT : errnum));
}

static int exchange(const char *dir, const char *socket_name, unsigned timeout_s,
		    const char *command, char **ret, struct sw_error *err)
{
	const struct timeval timeout = {.tv_sec = timeout_s};
	uint64_t deadline_ms = sw_mono_ms() + timeout_s * 1000ULL;
	sw_auto(sw_buf) struct sw_buf answer = SW_BUF_INIT(ANSWER_MAX);
	sw_autoclose int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	char chunk[CHUNK_SIZE];

	SW_WARN_IF_ON_LOOP_THREAD();
	snprintf(address.sun_path, sizeof address.sun_path, "%s/%s", dir, socket_name);
	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) != 0 ||
	    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) != 0 ||
	    connect(fd, (struct sockaddr *)&address, sizeof address) != 0 ||
	    send(fd, command, strlen(command), MSG_NOSIGNAL) != (ssize_t)strlen(command))
		return fail_to_talk(err, errno);
	for (ssize_t n; (n = read(fd, chunk, sizeof chunk)) != 0;) {
		if (n < 0 && errno != EINTR)
			return fail_to_talk(err, errno);
		if ((n > 0 && !sw_buf_add(&answer, chunk, (size_t)n)) || sw_mono_ms() > deadline_ms)
			return fail_to_talk(err, EAGAIN);
	}
	if (answer.len == 0) /* even a silent command is answered with an empty line */
		return fail_to_talk(err, ECONNRESET);
	*ret = sw_buf_take(&answer);
	return 0;
}

int admin_ask(const char *dir, const char *command, char **ret, struct sw_error *err)
{
	return exchange(dir, "admin.sock", TIMEOUT_S, command, ret, err);
}

int admin_tell(const char *dir, const char *expected, struct sw_error *err, const char *fmt, ...)
{
	sw_autofree char *command = NULL, *answer = NULL;
	va_list ap;
	int rc;

	va_start(ap, fmt);
	rc = vasprintf(&command, fmt, ap);
	va_end(ap);
	SW_ASSERT(rc >= 0);
	rc = admin_ask(dir, command, &answer, err);
	explicit_bzero(command, strlen(command)); /* it may hold a key */
	if (answer == NULL)
		return rc;
	if (expected != NULL ? strstr(answer, expected) != NULL : answer[strspn(answer, "\n")] == 0)
		return 0;
	for (char *newline; (newline = strchr(answer, '\n')) != NULL;)
		*newline = ' ';
	return sw_fail(err, SW_EINVAL, "HAProxy says: %.300s", answer);
}

/* Returns the number that follows `label` in the answer, or 0 if there is none. */
static int64_t ask_number(const char *dir, unsigned timeout_s, const char *command,
			  const char *label)
{
	sw_autofree char *answer = NULL;
	const char *found;

	exchange(dir, "admin.sock", timeout_s, command, &answer, NULL);
	found = strstr(answer ?: "", label);
	return found != NULL ? strtoll(found + strlen(label), NULL, 10) : 0;
}

int admin_check_proxy(const char *dir, struct sw_error *err)
{
	sw_autofree char *answer = NULL;
	int rc = exchange(dir, "check.sock", CHECK_TIMEOUT_S,
			  "GET /.well-known/swarm/ready HTTP/1.0\r\n\r\n", &answer, err);

	/* A full frontend accepts nobody, and to replace it would cut off all who are served. */
	if (rc == SW_ETIMEOUT &&
	    ask_number(dir, 1, "show info\n", "\nCurrConns: ") >= PROXY_CLIENTS_MAX * 9 / 10)
		return 0;
	if (answer == NULL || sw_ends_with(answer, " ready.\n"))
		return rc;
	answer[strcspn(answer, "\r\n")] = 0;
	return sw_fail(err, SW_EIO, "HAProxy answers a test request with \"%.60s\"", answer);
}

bool admin_has_balancer(const char *dir)
{
	return ask_number(dir, CHECK_TIMEOUT_S, "get var proc.asked\n", "value=<") >=
	       sw_wall_ms() / 1000 - 60;
}
