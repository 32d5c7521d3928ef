/*
 * An HTTP connection. The work is done in a deferred step (connection_on_step), which parses the
 * input, calls the request handler, writes the output, and decides what to wait for next. On a
 * socket event, a timeout or a call from the handler, we only update the connection's state and
 * schedule that step.
 */
#include "base/assert.h"
#include "proto/http/internal.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

enum {
	IN_MAX_BYTES = 64 << 10,          /* reading pauses at this many unparsed bytes */
	OUT_HIGH_WATER_BYTES = 256 << 10, /* http_write returns false at this many queued bytes */
	OUT_MAX_BYTES = 256 << 20,        /* the connection is aborted at this many queued bytes */
	/* With more streams than this, each gets a lower mark, in case all their clients stall. */
	CROWD_SIZE = 32,
	CROWD_HIGH_WATER_BYTES = 16 << 10,
	/*
	 * If a socket is closed with unread input, the connection is reset and the client may lose
	 * the response. We therefore keep reading for this long after the last response.
	 */
	LINGER_MS = 5000,
};

static size_t queued_bytes(const struct http_connection *c)
{
	return c->out.len - c->out_sent;
}

void http_connection_abort(struct http_connection *c)
{
	c->must_close = true;
	sw_deferred_schedule(&c->step);
}

bool http_connection_send(struct http_connection *c, const void *p, size_t n)
{
	bool is_in_crowd = c->place == HTTP_PLACE_STREAM && c->server->n_streams > CROWD_SIZE;

	if (!c->must_close && !sw_buf_add(&c->out, p, n))
		c->must_close = true;
	sw_deferred_schedule(&c->step);
	return !c->must_close &&
	       queued_bytes(c) < (is_in_crowd ? CROWD_HIGH_WATER_BYTES : OUT_HIGH_WATER_BYTES);
}

static void connection_write(struct http_connection *c)
{
	ssize_t n;

	if (queued_bytes(c) == 0)
		return;
	n = send(c->fd, c->out.data + c->out_sent, queued_bytes(c), MSG_NOSIGNAL);
	if (n < 0) {
		c->must_close |= errno != EAGAIN && errno != EINTR;
		return;
	}
	sw_timer_stop(&c->timeout_timer);
	c->out_sent += (size_t)n;
	if (c->out_sent >= queued_bytes(c)) {
		sw_buf_drop_front(&c->out, c->out_sent);
		c->out_sent = 0;
	}
	if (c->out.len == 0)
		sw_buf_fini(&c->out);
}

static void connection_read(struct http_connection *c)
{
	char bytes[IN_MAX_BYTES];
	ssize_t n = recv(c->fd, bytes, IN_MAX_BYTES - c->in.len, 0);

	if (n < 0)
		c->must_close |= errno != EAGAIN && errno != EINTR;
	else if (n == 0)
		c->eof = true;
	else
		sw_buf_add(&c->in, bytes, (size_t)n);
	/*
	 * The whole head (the request line and headers) must arrive within one timeout period.
	 * For the body, the timeout restarts after each read: we stop the timer here, and
	 * connection_on_step starts it again.
	 */
	if (n > 0 && c->request != NULL && c->request->input != HTTP_INPUT_HEAD &&
	    c->place != HTTP_PLACE_AWAITED)
		sw_timer_stop(&c->timeout_timer);
}

static void request_refuse(struct http_request *r, int status, const char *message)
{
	const struct http_server_options *options = &r->connection->server->options;

	r->connection->no_more_requests = true;
	if (r->output != HTTP_OUTPUT_NONE)
		http_abort(r);
	else if (options->on_refusal != NULL)
		options->on_refusal(r, status, message, options->arg);
	else
		http_reply_text(r, status, message);
}

static bool request_accepts_input(const struct http_request *r)
{
	return !r->connection->must_close && !r->paused && r->output != HTTP_OUTPUT_DONE &&
	       r->input != HTTP_INPUT_AWAITING_PLACE && r->input != HTTP_INPUT_AWAITING_HANDLER &&
	       r->input != HTTP_INPUT_DONE;
}

static void request_parse_head(struct http_request *r)
{
	struct http_connection *c = r->connection;
	struct sw_error err;
	enum http_parse_result result = http_parser_feed(r->parser, &c->in, &r->body, &err);

	if (result == HTTP_PARSE_ERROR)
		request_refuse(r, err.code == SW_ETOOBIG ? 431 : 400, err.msg);
	if (result != HTTP_PARSE_HEAD_COMPLETE)
		return;
	sw_timer_stop(&c->timeout_timer);
	c->timed_out = false;
	r->input = HTTP_INPUT_AWAITING_PLACE;
	r->body_complete = !r->head->has_body;
	if (!c->over_connection_limit)
		http_place_take(c);
}

static void request_turn_away(struct http_request *r, const char *message)
{
	http_place_leave(r->connection);
	http_server_report_overload(r->connection->server, message);
	request_refuse(r, 503, message);
}

/* Hands the request to its handler or refuses it, unless it may go on waiting for a place. */
static void request_admit(struct http_request *r)
{
	struct http_connection *c = r->connection;

	if (c->must_close || (c->place == HTTP_PLACE_AWAITED && !c->timed_out))
		return;
	sw_timer_stop(&c->timeout_timer);
	c->timed_out = false;
	r->input = HTTP_INPUT_AWAITING_HANDLER;
	if (c->over_connection_limit)
		request_refuse(r, 503, HTTP_TOO_MANY_CONNECTIONS);
	else if (c->place == HTTP_PLACE_NONE)
		request_turn_away(r, "too many streams: try again later");
	else if (c->place == HTTP_PLACE_AWAITED)
		request_turn_away(r, "too many requests are in progress: try again later");
	else
		c->server->options.on_request(r, c->server->options.arg);
}

/* Passes streamed bytes to on_data and then, if `at_end` is set, calls on_data_end. */
static void request_deliver_data(struct http_request *r, struct sw_buf *bytes, bool at_end)
{
	enum http_input input_before = r->input;

	if (bytes->len > 0 && r->ops->on_data != NULL)
		r->ops->on_data(r, bytes->data, bytes->len, r->arg);
	sw_buf_reset(bytes);
	if (!at_end || r->input != input_before || !request_accepts_input(r))
		return;
	r->input = HTTP_INPUT_DONE;
	if (r->ops->on_data_end != NULL)
		r->ops->on_data_end(r, r->arg);
}

static void request_parse_body(struct http_request *r)
{
	struct sw_error err;
	enum http_parse_result result = HTTP_PARSE_REQUEST_COMPLETE;

	if (!r->body_complete)
		result = http_parser_feed(r->parser, &r->connection->in, &r->body, &err);
	r->body_complete = result == HTTP_PARSE_REQUEST_COMPLETE;
	if (result == HTTP_PARSE_ERROR) {
		request_refuse(r, 400, err.msg);
	} else if (r->input == HTTP_INPUT_STREAM) {
		request_deliver_data(r, &r->body, r->body_complete);
	} else if (r->body.overflow || r->head->content_length > r->body.max) {
		sw_fail(&err, SW_ETOOBIG, "the request body is larger than %zu bytes", r->body.max);
		request_refuse(r, 413, err.msg);
	} else if (r->body_complete) {
		r->input = HTTP_INPUT_DONE;
		if (r->ops->on_body != NULL)
			r->ops->on_body(r, sw_buf_str(&r->body), r->body.len, r->arg);
	}
}

static void request_advance(struct http_request *r)
{
	struct http_connection *c = r->connection;

	if (request_accepts_input(r) && r->input == HTTP_INPUT_HEAD)
		request_parse_head(r);
	if (r->input == HTTP_INPUT_AWAITING_PLACE)
		request_admit(r);
	if (request_accepts_input(r) &&
	    (r->input == HTTP_INPUT_WHOLE_BODY || r->input == HTTP_INPUT_STREAM))
		request_parse_body(r);
	if (request_accepts_input(r) && r->input == HTTP_INPUT_RAW)
		request_deliver_data(r, &c->in, c->eof);
	if (request_accepts_input(r) && c->eof)
		request_refuse(r, 400, "the request is incomplete");
	else if (request_accepts_input(r) && c->timed_out)
		request_refuse(r, 408, "the rest of the request did not arrive in time");
	/*
	 * Until we write to a TCP client, we can't tell whether it has disconnected or has only
	 * closed its sending side. Treat both cases as a disconnection; otherwise an idle stream
	 * would stay open forever.
	 */
	if (c->eof && c->is_tcp && r->output == HTTP_OUTPUT_STREAM)
		c->must_close = true;
	if (r->output == HTTP_OUTPUT_DONE)
		http_request_end(r);
}

static void connection_on_poll(uv_poll_t *poll, int status, int events)
{
	struct http_connection *c = container_of(poll, struct http_connection, poll);

	if (status < 0 || (events & UV_PRIORITIZED) != 0)
		c->must_close = true;
	else if ((events & UV_READABLE) != 0 && c->in.len < IN_MAX_BYTES)
		connection_read(c);
	sw_deferred_schedule(&c->step);
}

static void connection_on_timeout(struct sw_timer *t)
{
	struct http_connection *c = container_of(t, struct http_connection, timeout_timer);
	bool expects_input = c->request != NULL ? c->place != HTTP_PLACE_AWAITED
						: queued_bytes(c) == 0 && !c->no_more_requests;

	/*
	 * The delay may be our fault: if the event loop was stalled, the client's bytes are waiting
	 * in the socket. Read them before declaring a timeout.
	 */
	if (expects_input && c->in.len == 0)
		connection_read(c);
	if (!expects_input || c->in.len == 0) {
		c->timed_out = true;
		c->must_close |= c->request == NULL;
	}
	sw_deferred_schedule(&c->step);
}

static void connection_update_poll_and_timeout(struct http_connection *c)
{
	const struct http_request *r = c->request;
	/*
	 * libuv reports a hang-up only if we are watching for at least one event. While we are not
	 * reading, we therefore watch for urgent data (UV_PRIORITIZED), which HTTP never uses.
	 */
	int events = !c->eof && c->in.len < IN_MAX_BYTES ? UV_READABLE : UV_PRIORITIZED;

	uv_poll_start(&c->poll, events | (queued_bytes(c) > 0 ? UV_WRITABLE : 0),
		      connection_on_poll);
	if (r != NULL && c->place != HTTP_PLACE_AWAITED &&
	    (!request_accepts_input(r) || r->input == HTTP_INPUT_RAW))
		sw_timer_stop(&c->timeout_timer);
	else if (!sw_timer_is_set(&c->timeout_timer))
		sw_timer_set(&c->timeout_timer,
			     c->write_side_closed ? LINGER_MS : c->server->options.timeout_ms);
}

static void connection_on_poll_closed(uv_handle_t *h)
{
	sw_refcount_release(&container_of(h, struct http_connection, poll)->refcount);
}

static void connection_on_closed(struct sw_refcount *refcount)
{
	struct http_connection *c = container_of(refcount, struct http_connection, refcount);

	close(c->fd);
	sw_buf_fini(&c->in);
	sw_buf_fini(&c->out);
	http_server_on_connection_closed(c->server);
	free(c);
}

static void connection_close(struct http_connection *c)
{
	if (c->request != NULL)
		http_request_end(c->request);
	http_place_leave(c);
	sw_list_remove(&c->link);
	uv_close((uv_handle_t *)&c->poll, connection_on_poll_closed);
	sw_deferred_close(&c->step);
	sw_timer_close(&c->timeout_timer);
	sw_refcount_call_when_zero(&c->refcount, connection_on_closed);
}

/*
 * Called when all output has been written. Only now do we begin the next request, so that a client
 * can't fill the output queue by sending requests without reading the responses.
 */
static void connection_on_drained(struct http_connection *c)
{
	struct http_request *r = c->request;

	if (r == NULL)
		http_place_leave(c);
	if (r != NULL) {
		bool was_full = r->queue_full;

		r->queue_full = false;
		if (was_full && r->ops->on_writable != NULL)
			r->ops->on_writable(r, r->arg);
	} else if (c->in.len > 0) {
		c->request = http_request_new(c);
		sw_deferred_schedule(&c->step);
	} else if (c->eof) {
		c->must_close = true;
	} else if (c->no_more_requests && !c->write_side_closed) {
		shutdown(c->fd, SHUT_WR);
		c->write_side_closed = true;
	}
}

static void connection_on_step(struct sw_deferred *d)
{
	struct http_connection *c = container_of(d, struct http_connection, step);

	if (c->request != NULL)
		request_advance(c->request);
	c->timed_out = false;
	if (c->request == NULL && c->no_more_requests)
		sw_buf_reset(&c->in);
	connection_write(c);
	if (!c->must_close && queued_bytes(c) == 0)
		connection_on_drained(c);
	if (c->must_close)
		connection_close(c);
	else
		connection_update_poll_and_timeout(c);
}

void http_connection_open(struct http_server *s, int owned_fd, bool over_connection_limit)
{
	struct http_connection *c = sw_new(struct http_connection);

	c->server = s;
	c->fd = owned_fd;
	c->over_connection_limit = over_connection_limit;
	c->is_tcp = setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) == 0;
	c->in.max = IN_MAX_BYTES;
	c->out.max = OUT_MAX_BYTES;
	SW_ASSERT(uv_poll_init(s->loop, &c->poll, c->fd) == 0);
	sw_refcount_acquire(&c->refcount);
	sw_deferred_init(&c->step, s->loop, &c->refcount, connection_on_step);
	sw_timer_init(&c->timeout_timer, s->loop, &c->refcount, connection_on_timeout);
	sw_list_append(&s->connections, &c->link);
	connection_update_poll_and_timeout(c);
}
