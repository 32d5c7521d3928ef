#include "agent/adopt/ask_port.h"

#include "base/blocking.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/adopt_record.h"
#include "proto/msg.h"

#include <netdb.h>
#include <poll.h>
#include <pthread.h>
#include <sys/socket.h>

enum { GREETING_MS = 200, TIMEOUT_S = 3 };

struct question {
	const char *endpoint; /* "PORT ADDRESS" */
	pthread_t thread;
	uint32_t status;
	bool has_thread;
};

/* Returns a socket whose calls time out, or -1. */
static int connect_locally(const char *address, const char *port)
{
	const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV,
				       .ai_socktype = SOCK_STREAM};
	const struct timeval timeout = {.tv_sec = TIMEOUT_S};
	struct addrinfo *from = NULL, *to = NULL;
	int fd = -1;

	if (getaddrinfo(address, "0", &hints, &from) == 0 &&
	    getaddrinfo(address, port, &hints, &to) == 0)
		fd = socket(to->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	/* Binding fails unless the address is this host's own. */
	if (fd >= 0 && (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) != 0 ||
			setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) != 0 ||
			bind(fd, from->ai_addr, from->ai_addrlen) != 0 ||
			connect(fd, to->ai_addr, to->ai_addrlen) != 0)) {
		close(fd);
		fd = -1;
	}
	if (from != NULL)
		freeaddrinfo(from);
	if (to != NULL)
		freeaddrinfo(to);
	return fd;
}

static uint32_t read_status(int fd)
{
	/* There is no Host header, which Redis would log as an attack. */
	static const char request[] = "GET / HTTP/1.0\r\n\r\n";
	struct pollfd readable = {.fd = fd, .events = POLLIN};
	char line[sizeof "HTTP/1.1 200"] = "";
	int64_t status;

	/* Docker's proxy accepts every connection, and closes it if the container does not. */
	if (poll(&readable, 1, GREETING_MS) > 0)
		return recv(fd, line, 1, 0) > 0 ? PB__PORT_STATUS__PORT_STATUS_OPEN
						: PB__PORT_STATUS__PORT_STATUS_CLOSED;
	if (send(fd, request, strlen(request), MSG_NOSIGNAL) > 0 &&
	    recv(fd, line, sizeof line - 1, MSG_WAITALL) > 0 &&
	    sw_skip_prefix(line, "HTTP/1.") != NULL &&
	    sw_parse_i64(line + strlen("HTTP/1.1 "), 100, 599, &status))
		return (uint32_t)status;
	return PB__PORT_STATUS__PORT_STATUS_OPEN;
}

static void *ask(void *arg)
{
	struct question *q = arg;
	sw_autostrv char **words = sw_strv_split(q->endpoint, ' ');
	sw_autoclose int fd = words[1] != NULL ? connect_locally(words[1], words[0]) : -1;

	q->status = fd >= 0 ? read_status(fd) : PB__PORT_STATUS__PORT_STATUS_CLOSED;
	return NULL;
}

void ask_ports(Pb__DockerCall *const *calls, size_t n, Pb__NodeAdoptReply *reply)
{
	struct question questions[ADOPT_ASKED_PORTS_MAX] = {0};

	SW_WARN_IF_ON_LOOP_THREAD();
	if (n > SW_COUNT(questions))
		n = SW_COUNT(questions);
	for (size_t i = 0; i < n; i++) {
		struct question *q = &questions[i];

		q->endpoint = calls[i]->path;
		q->has_thread = pthread_create(&q->thread, NULL, ask, q) == 0;
	}
	for (size_t i = 0; i < n; i++) {
		Pb__DockerAnswer *answer = msg_new(&pb__docker_answer__descriptor);

		if (questions[i].has_thread)
			pthread_join(questions[i].thread, NULL);
		else
			ask(&questions[i]);
		answer->status = questions[i].status;
		msg_add(&reply->answers, &reply->n_answers, answer);
	}
}
