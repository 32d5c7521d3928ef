/**
 * Turns the bytes of one HTTP/1.1 request into its head (the request line and headers) and its
 * body. This module is a wrapper around llhttp, and does no I/O.
 */
#pragma once

#include "base/buf.h"

/** Each parser reads only one request. */
struct http_parser;

struct http_head {
	const char *method, *path;
	/* Alternating names and values, each NUL-terminated. */
	struct sw_buf headers, query;
	uint64_t content_length; /* Content-Length, or 0 */
	bool has_body, keep_alive, is_http_1_0;
};

enum http_parse_result {
	HTTP_PARSE_INCOMPLETE,       /* all input was consumed, and more is needed */
	HTTP_PARSE_HEAD_COMPLETE,    /* the request line and headers are complete */
	HTTP_PARSE_REQUEST_COMPLETE, /* the whole request is complete */
	HTTP_PARSE_ERROR,            /* `err` is SW_ETOOBIG for an oversized head, else SW_EINVAL */
};

struct http_parser *http_parser_new(size_t max_head_bytes);
void http_parser_free(struct http_parser *p);
/**
 * Consumes bytes from `in`, up to the end of the head or of the request, and appends any body bytes
 * to `body`. Don't feed the parser after HTTP_PARSE_REQUEST_COMPLETE or HTTP_PARSE_ERROR.
 */
enum http_parse_result http_parser_feed(struct http_parser *p, struct sw_buf *in,
					struct sw_buf *body, struct sw_error *err);
/** The head is empty until http_parser_feed has returned HTTP_PARSE_HEAD_COMPLETE. */
const struct http_head *http_parser_head(const struct http_parser *p);

/**
 * These functions return the value of the `nth` header or query parameter called `name`, or NULL.
 * `nth` counts from 0. Header names are case-insensitive.
 */
const char *http_head_find_header(const struct http_head *h, const char *name, size_t nth);
const char *http_head_find_query_param(const struct http_head *h, const char *name, size_t nth);
