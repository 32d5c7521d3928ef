/*
 * Shared by server.c (the listener), connection.c (reading, writing, timeouts), places.c (how many
 * requests are served at a time) and request.c (the functions that handlers call).
 */
#pragma once

#include "base/list.h"
#include "base/loop.h"
#include "proto/http/parser.h"
#include "proto/http/server.h"

struct http_server {
	uv_loop_t *loop;
	struct http_server_options options;
	int fd; /* -1 = not listening */
	uv_poll_t poll;
	struct sw_timer accept_retry_timer; /* resumes listening after accept has failed */
	struct sw_list connections;
	unsigned n_connections;
	unsigned n_streams, n_short_requests; /* the places that are taken */
	struct sw_list waiting;               /* connections that await a place, oldest first */
	struct sw_refcount refcount;
	void (*on_closed)(void *);
	void *on_closed_arg;
};

enum http_place { HTTP_PLACE_NONE, HTTP_PLACE_AWAITED, HTTP_PLACE_SHORT, HTTP_PLACE_STREAM };

struct http_connection {
	struct http_server *server;
	struct sw_list link;
	enum http_place place;
	struct sw_list waiting_link;
	int fd;
	uv_poll_t poll;
	/* runs the connection's state machine, which calls all of the request's callbacks */
	struct sw_deferred step;
	struct sw_timer timeout_timer;
	struct sw_refcount refcount;
	struct sw_buf in, out;
	size_t out_sent;              /* bytes at the start of `out` that have been written */
	struct http_request *request; /* NULL between requests */
	bool is_tcp;
	bool over_connection_limit; /* max_connections was exceeded, so requests are refused */
	bool eof;                   /* the client has closed its side */
	bool timed_out;             /* `timeout_timer` has fired */
	bool no_more_requests;      /* do not read any more requests */
	bool write_side_closed;     /* we have closed our side */
	bool must_close;            /* the next step closes the connection */
};

/* How the client's bytes are being handled. */
enum http_input {
	HTTP_INPUT_HEAD,             /* reading the request line and headers */
	HTTP_INPUT_AWAITING_PLACE,   /* the handler has not been called yet */
	HTTP_INPUT_AWAITING_HANDLER, /* the handler has not asked for the body yet */
	HTTP_INPUT_WHOLE_BODY,       /* buffering the whole body (http_read_body) */
	HTTP_INPUT_STREAM,           /* delivering the body as it arrives (http_stream_body) */
	HTTP_INPUT_RAW,              /* delivering unparsed bytes (http_hijack) */
	HTTP_INPUT_DONE,
};

/* How far the response has progressed. */
enum http_output {
	HTTP_OUTPUT_NONE,   /* not started */
	HTTP_OUTPUT_STREAM, /* sending the body */
	HTTP_OUTPUT_RAW,    /* sending raw bytes (http_hijack) */
	HTTP_OUTPUT_DONE,
};

struct http_request {
	struct http_connection *connection; /* NULL once the request has ended */
	struct http_parser *parser;
	const struct http_head *head;
	const struct http_request_ops *ops; /* never NULL */
	void *arg;
	enum http_input input;
	enum http_output output;
	struct sw_buf body, response_headers;
	bool body_complete, paused;
	bool queue_full; /* the output queue filled up; on_writable is called once it is empty */
	bool abandoned; /* the connection is gone; the request is freed when the handler responds */
};

#define HTTP_TOO_MANY_CONNECTIONS "too many connections: try again later"

void http_server_on_connection_closed(struct http_server *s);
void http_server_report_overload(const struct http_server *s, const char *message);

/**
 * Sets c->place for the connection's request. It stays HTTP_PLACE_NONE if that is a stream for which
 * there is no room. A connection that has to wait gets a step once it has its place.
 */
void http_place_take(struct http_connection *c);
/** Gives up the connection's place, or its wait for one, if it has either. */
void http_place_leave(struct http_connection *c);

/** Starts serving an accepted socket, and takes ownership of its descriptor. */
void http_connection_open(struct http_server *s, int owned_fd, bool over_connection_limit);
/** Queues bytes for sending. Returns false if the queue is now full. */
bool http_connection_send(struct http_connection *c, const void *p, size_t n);
void http_connection_abort(struct http_connection *c);

struct http_request *http_request_new(struct http_connection *c);
/**
 * Detaches the request from its connection and calls on_end. The request is freed right after
 * on_end or, if there is no such callback, once the handler has responded.
 */
void http_request_end(struct http_request *r);
