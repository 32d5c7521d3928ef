/**
 * The project's HTTP/1.1 server, without TLS. Everything runs on one libuv loop.
 *
 * A connection carries one request at a time. The handler gets the request once its head (the
 * request line and headers) has arrived, and answers now or later in one of three ways:
 *
 *     http_reply                                       the whole response at once
 *     http_begin_stream, http_write ..., http_finish   a stream of chunks
 *     http_hijack, http_write ..., http_finish         raw bytes in both directions
 *
 * The functions in this header never invoke a callback synchronously. If a request has an `on_end`
 * callback, the request is freed after that callback returns. Otherwise it stays valid until the
 * handler calls http_reply, http_finish or http_abort, even if the client disconnects.
 */
#pragma once

#include "base/error.h"

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

struct http_server;
struct http_request;

/* ---- The server ---- */

struct http_server_options {
	void (*on_request)(struct http_request *r, void *arg);
	/**
	 * Called when the server itself refuses a request (400, 408, 413, 431, 503). The callback
	 * must send the error with http_reply. The request may have an empty method and path. If
	 * this callback is NULL, the server sends `message` as plain text.
	 */
	void (*on_refusal)(struct http_request *r, int status, const char *message, void *arg);
	/** Called when a client is turned away because a limit below is reached. May be NULL. */
	void (*on_overload)(const char *message, void *arg);
	/** Whether a request, whose head has arrived, counts as a stream. If NULL, none does. */
	bool (*is_stream)(const struct http_request *r, void *arg);
	/** Called when the number of open connections has changed. May be NULL. */
	void (*on_connection_count_changed)(unsigned n_connections, void *arg);
	void *arg;
	/* "Name: value\r\n" lines added to every response; not copied; may be NULL */
	const char *headers;
	unsigned max_connections; /* defaults to 256; further clients get a 503 */
	/**
	 * A request takes a place from the arrival of its head until its response has been sent.
	 * Streams and short requests have separate places; each number defaults to max_connections.
	 * A stream that finds none gets a 503. A short request first waits for up to `timeout_ms`.
	 */
	unsigned max_streams, max_short_requests;
	/* size limit for the request line and headers; defaults to 64 KiB */
	size_t max_head_bytes;
	/**
	 * How long a client may take to send all of its headers, to send more of a body, or to read
	 * more of a finished response. Defaults to 60 seconds. There is no time limit for handlers,
	 * open streams or hijacked connections.
	 */
	uint64_t timeout_ms;
};

/** Creates a server. The options are copied. */
struct http_server *http_server_new(uv_loop_t *loop, const struct http_server_options *options);
/**
 * Accepts connections on a listening socket, which may be inherited from the parent process or
 * opened with base/listen.h. Call this once per server.
 */
void http_server_listen(struct http_server *s, int owned_fd);
/** Ends all requests and connections, then calls `cb` (may be NULL) and frees `s`. */
void http_server_close(struct http_server *s, void (*cb)(void *), void *arg);

/* ---- The request (returned strings live as long as the request) ---- */

/**
 * Returns the method, such as "GET". A handler should treat HEAD like GET; the server omits the
 * response's body.
 */
const char *http_method(const struct http_request *r);
/**
 * Returns the path, percent-decoded and without the query. It begins with "/"; ".." is not
 * resolved.
 */
const char *http_path(const struct http_request *r);
/** The first header with that name, ignoring case, or NULL. */
const char *http_header(const struct http_request *r, const char *name);
/**
 * The decoded value of the first query parameter with that name, or NULL. A parameter without a
 * value, as in "?all", yields "".
 */
const char *http_query(const struct http_request *r, const char *name);
/** Like http_query, for a parameter that is repeated; `i` counts from 0. */
const char *http_query_nth(const struct http_request *r, const char *name, size_t i);
/** The process that connected to a Unix socket, or 0 if it is unknown. */
pid_t http_peer_pid(const struct http_request *r);

/** Any callback may be NULL. After http_reply, http_finish or http_abort, only on_end is called. */
struct http_request_ops {
	/**
	 * Receives the whole body if http_read_body was called. The body is NUL-terminated, and
	 * lives as long as the request.
	 */
	void (*on_body)(struct http_request *r, const char *body, size_t n, void *arg);
	/** Receives bytes as they arrive, if http_stream_body or http_hijack was called. */
	void (*on_data)(struct http_request *r, const void *p, size_t n, void *arg);
	/**
	 * Called when the streamed body is complete, or when the client of a hijacked connection
	 * has closed its sending side.
	 */
	void (*on_data_end)(struct http_request *r, void *arg);
	/**
	 * After http_write has returned false, this is called once the output queue has drained.
	 */
	void (*on_writable)(struct http_request *r, void *arg);
	/**
	 * The final callback. It is called exactly once: when the request has been answered or
	 * refused, when its client has disconnected, or when the server is closing.
	 */
	void (*on_end)(struct http_request *r, void *arg);
};

/**
 * Sets or replaces the request's callbacks. `ops` is not copied. A handler that needs on_end must
 * call this before on_request returns.
 */
void http_set_ops(struct http_request *r, const struct http_request_ops *ops, void *arg);
/**
 * Collects the body for on_body. A body larger than `max_bytes` is refused with 413. No body is
 * read, and no "100 Continue" is sent, until this function or http_stream_body is called. Both
 * functions require an on_end callback, because the body may never arrive.
 */
void http_read_body(struct http_request *r, size_t max_bytes);
/**
 * Passes the body to on_data as it arrives, with no size limit. The response may begin before the
 * body ends.
 */
void http_stream_body(struct http_request *r);
/**
 * Pauses or resumes on_data and on_data_end. During a pause, the socket applies back pressure to
 * the client.
 */
void http_set_paused(struct http_request *r, bool paused);

/* ---- The response ---- */

/** Adds a header before the response begins. Control characters in the value become spaces. */
void http_add_header(struct http_request *r, const char *name, const char *value);
/** Sends a complete response. The body is copied. `content_type` may be NULL. */
void http_reply(struct http_request *r, int status, const char *content_type, const void *body,
		size_t n);
/** Replies with one line of plain text. */
void http_reply_text(struct http_request *r, int status, const char *line);
/** Sends the head of a response of unknown length. */
void http_begin_stream(struct http_request *r, int status, const char *content_type);
/**
 * Sends the response's head, after which the connection carries raw bytes. If `protocol` is NULL,
 * the status is 200. Otherwise it is 101, and an Upgrade header names the protocol. Any bytes of
 * the request body that have arrived but have not been read are dropped.
 */
void http_hijack(struct http_request *r, const char *protocol, const char *content_type);
/**
 * Queues bytes for sending. If the queue is full, the bytes are still queued, but the function
 * returns false; the caller should then stop writing until on_writable is called. A connection
 * whose queue reaches 256 MiB is aborted.
 */
bool http_write(struct http_request *r, const void *p, size_t n);
/** Ends a stream or a hijacked connection. Queued bytes are sent first. */
void http_finish(struct http_request *r);
/** Closes the connection at once, so that the client sees an incomplete response. */
void http_abort(struct http_request *r);
