/* Accepts connections, up to a limit. */
#include "base/assert.h"
#include "base/portable.h"
#include "proto/http/internal.h"

#include <errno.h>
#include <sys/socket.h>

enum {
	/*
	 * Connections beyond options.max_connections are answered with status 503. If there are
	 * already this many of them, new ones are closed without an answer.
	 */
	EXCESS_CONNECTIONS_MAX = 16,
	ACCEPT_BATCH_SIZE = 64,
	ACCEPT_RETRY_MS = 100,
};

static void server_report_connection_count(struct http_server *s)
{
	if (s->options.on_connection_count_changed != NULL && !s->refcount.closing)
		s->options.on_connection_count_changed(s->n_connections, s->options.arg);
}

void http_server_report_overload(const struct http_server *s, const char *message)
{
	if (s->options.on_overload != NULL)
		s->options.on_overload(message, s->options.arg);
}

void http_server_on_connection_closed(struct http_server *s)
{
	s->n_connections--;
	server_report_connection_count(s);
	sw_refcount_release(&s->refcount);
}

static void server_on_poll(uv_poll_t *poll, int status, int events)
{
	struct http_server *s = container_of(poll, struct http_server, poll);

	(void)status, (void)events;
	for (int i = 0; i < ACCEPT_BATCH_SIZE && !s->refcount.closing; i++) {
		sw_autoclose int fd = sw_accept(s->fd);

		if (fd < 0 && errno != EAGAIN) {
			/*
			 * We are probably out of file descriptors. The socket stays readable in
			 * that case, so pause listening to keep the event loop from spinning.
			 */
			uv_poll_stop(&s->poll);
			sw_timer_set(&s->accept_retry_timer, ACCEPT_RETRY_MS);
		}
		if (fd < 0)
			return;
		if (s->n_connections >= s->options.max_connections)
			http_server_report_overload(s, HTTP_TOO_MANY_CONNECTIONS);
		if (s->n_connections >= s->options.max_connections + EXCESS_CONNECTIONS_MAX)
			continue;
		sw_refcount_acquire(&s->refcount);
		http_connection_open(s, take_fd(&fd),
				     ++s->n_connections > s->options.max_connections);
		server_report_connection_count(s);
	}
}

static void server_on_accept_retry(struct sw_timer *t)
{
	uv_poll_start(&container_of(t, struct http_server, accept_retry_timer)->poll, UV_READABLE,
		      server_on_poll);
}

struct http_server *http_server_new(uv_loop_t *loop, const struct http_server_options *options)
{
	struct http_server *s = sw_new(struct http_server);

	*s = (struct http_server){.loop = loop, .options = *options, .fd = -1};
	s->options.headers = options->headers ?: "";
	s->options.max_connections = options->max_connections ?: 256;
	s->options.max_streams = options->max_streams ?: s->options.max_connections;
	s->options.max_short_requests = options->max_short_requests ?: s->options.max_connections;
	s->options.max_head_bytes = options->max_head_bytes ?: 64 << 10;
	s->options.timeout_ms = options->timeout_ms ?: 60000;
	sw_list_init(&s->connections);
	sw_list_init(&s->waiting);
	sw_timer_init(&s->accept_retry_timer, loop, &s->refcount, server_on_accept_retry);
	return s;
}

void http_server_listen(struct http_server *s, int owned_fd)
{
	SW_ASSERT(s->fd < 0);
	s->fd = owned_fd;
	SW_ASSERT(uv_poll_init(s->loop, &s->poll, s->fd) == 0);
	sw_refcount_acquire(&s->refcount);
	uv_poll_start(&s->poll, UV_READABLE, server_on_poll);
}

static void server_on_poll_closed(uv_handle_t *h)
{
	sw_refcount_release(&container_of(h, struct http_server, poll)->refcount);
}

static void server_on_closed(struct sw_refcount *refcount)
{
	struct http_server *s = container_of(refcount, struct http_server, refcount);

	if (s->on_closed != NULL)
		s->on_closed(s->on_closed_arg);
	free(s);
}

void http_server_close(struct http_server *s, void (*cb)(void *), void *arg)
{
	s->on_closed = cb;
	s->on_closed_arg = arg;
	if (s->fd >= 0)
		uv_close((uv_handle_t *)&s->poll, server_on_poll_closed);
	sw_close_fd(&s->fd);
	sw_timer_close(&s->accept_retry_timer);
	sw_list_each (link, &s->connections)
		http_connection_abort(sw_list_entry(link, struct http_connection, link));
	sw_refcount_call_when_zero(&s->refcount, server_on_closed);
}
