/* The functions that a handler uses to read a request and send the response. */
#include "base/assert.h"
#include "base/str.h"
#include "proto/http/internal.h"

#include <ctype.h>
#include <stdio.h>
#include <strings.h>

enum { RESPONSE_HEADERS_MAX_BYTES = 64 << 10 };

static const struct http_request_ops empty_ops;

static const struct {
	int status;
	const char *text;
} reason_phrases[] = {
	{101, "Switching Protocols"},
	{200, "OK"},
	{201, "Created"},
	{204, "No Content"},
	{304, "Not Modified"},
	{400, "Bad Request"},
	{401, "Unauthorized"},
	{403, "Forbidden"},
	{404, "Not Found"},
	{405, "Method Not Allowed"},
	{408, "Request Timeout"},
	{409, "Conflict"},
	{413, "Content Too Large"},
	{421, "Misdirected Request"},
	{431, "Request Header Fields Too Large"},
	{500, "Internal Server Error"},
	{501, "Not Implemented"},
	{503, "Service Unavailable"},
};

static const char *reason_phrase(int status)
{
	for (size_t i = 0; i < SW_COUNT(reason_phrases); i++)
		if (reason_phrases[i].status == status)
			return reason_phrases[i].text;
	return "";
}

struct http_request *http_request_new(struct http_connection *c)
{
	struct http_request *r = sw_new(struct http_request);

	r->connection = c;
	r->parser = http_parser_new(c->server->options.max_head_bytes);
	r->head = http_parser_head(r->parser);
	r->ops = &empty_ops;
	r->response_headers.max = RESPONSE_HEADERS_MAX_BYTES;
	return r;
}

static void request_free(struct http_request *r)
{
	http_parser_free(r->parser);
	sw_buf_fini(&r->body);
	sw_buf_fini(&r->response_headers);
	free(r);
}

/*
 * Detaches the request from its connection, and normally frees it. There is one exception: a
 * handler that has no on_end callback and has not finished its response still needs the request.
 * The request is then marked as abandoned, and response_end frees it later.
 */
void http_request_end(struct http_request *r)
{
	take_ptr(&r->connection)->request = NULL;
	if (r->ops->on_end != NULL)
		r->ops->on_end(r, r->arg);
	else
		r->abandoned = r->input != HTTP_INPUT_HEAD &&
			       r->input != HTTP_INPUT_AWAITING_PLACE &&
			       r->output != HTTP_OUTPUT_DONE;
	if (!r->abandoned)
		request_free(r);
}

const char *http_method(const struct http_request *r)
{
	return r->head->method;
}

pid_t http_peer_pid(const struct http_request *r)
{
#ifdef __linux__
	struct ucred peer;

	if (r->connection != NULL && getsockopt(r->connection->fd, SOL_SOCKET, SO_PEERCRED, &peer,
						&(socklen_t){sizeof peer}) == 0)
		return peer.pid;
#endif
	(void)r;
	return 0;
}

const char *http_path(const struct http_request *r)
{
	return r->head->path;
}

const char *http_header(const struct http_request *r, const char *name)
{
	return http_head_find_header(r->head, name, 0);
}

const char *http_query(const struct http_request *r, const char *name)
{
	return http_head_find_query_param(r->head, name, 0);
}

const char *http_query_nth(const struct http_request *r, const char *name, size_t i)
{
	return http_head_find_query_param(r->head, name, i);
}

void http_set_ops(struct http_request *r, const struct http_request_ops *ops, void *arg)
{
	r->ops = ops ?: &empty_ops;
	r->arg = arg;
}

/* Schedules the next step of the connection's state machine (see connection.c). */
static void request_schedule_step(struct http_request *r)
{
	if (r->connection != NULL)
		sw_deferred_schedule(&r->connection->step);
}

static bool request_send(struct http_request *r, const void *p, size_t n)
{
	return r->connection != NULL && r->output != HTTP_OUTPUT_DONE &&
	       http_connection_send(r->connection, p, n);
}

static bool request_send_text(struct http_request *r, const char *text)
{
	return request_send(r, text, strlen(text));
}

static void request_start_body(struct http_request *r, enum http_input mode, size_t max_bytes)
{
	SW_ASSERT(r->input == HTTP_INPUT_AWAITING_HANDLER);
	r->input = mode;
	r->body.max = max_bytes;
	if (strcasecmp(http_header(r, "Expect") ?: "", "100-continue") == 0 &&
	    !r->head->is_http_1_0 && r->output == HTTP_OUTPUT_NONE &&
	    r->head->content_length <= max_bytes)
		request_send_text(r, "HTTP/1.1 100 Continue\r\n\r\n");
	request_schedule_step(r);
}

void http_read_body(struct http_request *r, size_t max_bytes)
{
	request_start_body(r, HTTP_INPUT_WHOLE_BODY, max_bytes);
}

void http_stream_body(struct http_request *r)
{
	request_start_body(r, HTTP_INPUT_STREAM, SIZE_MAX);
}

void http_set_paused(struct http_request *r, bool paused)
{
	r->paused = paused;
	request_schedule_step(r);
}

void http_add_header(struct http_request *r, const char *name, const char *value)
{
	sw_autofree char *sanitized = sw_strdup(value);

	for (char *p = sanitized; *p != 0; p++)
		if (iscntrl((unsigned char)*p))
			*p = ' ';
	sw_buf_addf(&r->response_headers, "%s: %s\r\n", name, sanitized);
}

/*
 * Sends the response's status line and headers. `framing` is a complete Content-Length or
 * Transfer-Encoding header line, or an empty string. If `close_after` is true, the connection is
 * closed after this response.
 */
static void response_begin(struct http_request *r, int status, const char *content_type,
			   const char *framing, bool close_after)
{
	struct http_connection *c = r->connection;
	sw_autofree char *head = NULL;

	if (c == NULL || r->output == HTTP_OUTPUT_DONE)
		return;
	SW_ASSERT(r->output == HTTP_OUTPUT_NONE);
	c->no_more_requests |= close_after || !r->head->keep_alive;
	/*
	 * If the request's body is left unread, the connection must be closed. Tell the client, so
	 * that it does not try to reuse the connection.
	 */
	c->no_more_requests |= r->input == HTTP_INPUT_AWAITING_HANDLER && !r->body_complete;
	if (content_type != NULL)
		http_add_header(r, "Content-Type", content_type);
	if (c->no_more_requests && r->input != HTTP_INPUT_RAW)
		http_add_header(r, "Connection", "close");
	head = sw_asprintf("HTTP/1.1 %d %s\r\n%s%s%s\r\n", status, reason_phrase(status),
			   c->server->options.headers, sw_buf_str(&r->response_headers), framing);
	request_send_text(r, head);
	r->output = r->input == HTTP_INPUT_RAW ? HTTP_OUTPUT_RAW : HTTP_OUTPUT_STREAM;
}

static void response_end(struct http_request *r)
{
	r->output = HTTP_OUTPUT_DONE;
	/* The rest of an unread body must not be mistaken for the next request. */
	if (r->connection != NULL && !r->body_complete)
		r->connection->no_more_requests = true;
	request_schedule_step(r);
	if (r->abandoned)
		request_free(r);
}

static bool response_has_body(const struct http_request *r)
{
	return !sw_streq(r->head->method, "HEAD");
}

static bool response_is_chunked(const struct http_request *r)
{
	return r->output == HTTP_OUTPUT_STREAM && !r->head->is_http_1_0 && response_has_body(r);
}

void http_reply(struct http_request *r, int status, const char *content_type, const void *body,
		size_t n)
{
	bool has_length = status != 204 && status != 304;
	char length_header[48];

	snprintf(length_header, sizeof length_header, "Content-Length: %zu\r\n", n);
	response_begin(r, status, content_type, has_length ? length_header : "", !r->body_complete);
	if (has_length && response_has_body(r))
		request_send(r, body, n);
	response_end(r);
}

void http_reply_text(struct http_request *r, int status, const char *line)
{
	sw_autofree char *body = sw_asprintf("%s\n", line);

	http_reply(r, status, "text/plain; charset=utf-8", body, strlen(body));
}

void http_begin_stream(struct http_request *r, int status, const char *content_type)
{
	response_begin(r, status, content_type,
		       r->head->is_http_1_0 ? "" : "Transfer-Encoding: chunked\r\n", false);
}

void http_hijack(struct http_request *r, const char *protocol, const char *content_type)
{
	if (r->connection != NULL && !r->body_complete)
		sw_buf_reset(&r->connection->in);
	if (protocol != NULL) {
		http_add_header(r, "Connection", "Upgrade");
		http_add_header(r, "Upgrade", protocol);
	}
	r->input = HTTP_INPUT_RAW;
	response_begin(r, protocol != NULL ? 101 : 200, content_type, "", true);
}

bool http_write(struct http_request *r, const void *p, size_t n)
{
	char chunk_header[24];

	if (n == 0 || !response_has_body(r))
		return !r->queue_full;
	if (response_is_chunked(r)) {
		snprintf(chunk_header, sizeof chunk_header, "%zx\r\n", n);
		request_send_text(r, chunk_header);
	}
	r->queue_full |= !request_send(r, p, n);
	if (response_is_chunked(r))
		request_send_text(r, "\r\n");
	return !r->queue_full;
}

void http_finish(struct http_request *r)
{
	if (response_is_chunked(r))
		request_send_text(r, "0\r\n\r\n");
	response_end(r);
}

void http_abort(struct http_request *r)
{
	if (r->connection != NULL)
		http_connection_abort(r->connection);
	response_end(r);
}
