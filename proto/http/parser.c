/* Parses an HTTP/1.1 request with llhttp. The request line and headers are called the "head". */
#include "proto/http/parser.h"

#include "base/percent.h"
#include "base/str.h"

#include <llhttp.h>
#include <strings.h>

struct http_parser {
	llhttp_t llhttp;
	struct http_head head;
	struct sw_buf url, headers; /* the URL and headers received so far */
	struct sw_buf *body;        /* the caller's buffer; set during http_parser_feed */
	size_t max_head_bytes, n_head_bytes_read;
	bool head_complete, request_complete;
};

static struct http_parser *parser_of(llhttp_t *llhttp)
{
	return container_of(llhttp, struct http_parser, llhttp);
}

static int parser_on_url(llhttp_t *llhttp, const char *data, size_t n)
{
	return sw_buf_add(&parser_of(llhttp)->url, data, n) ? 0 : -1;
}

/* Receives fragments of header names and values. Trailers arrive here too, and are dropped. */
static int parser_on_header_text(llhttp_t *llhttp, const char *data, size_t n)
{
	struct http_parser *p = parser_of(llhttp);

	return p->head_complete || sw_buf_add(&p->headers, data, n) ? 0 : -1;
}

/* Trims trailing whitespace from a name or value, and appends its terminating NUL. */
static int parser_on_header_text_end(llhttp_t *llhttp)
{
	struct sw_buf *b = &parser_of(llhttp)->headers;

	while (b->len > 0 && (b->data[b->len - 1] == ' ' || b->data[b->len - 1] == '\t'))
		b->len--;
	return parser_on_header_text(llhttp, "", 1);
}

static int parser_on_head_complete(llhttp_t *llhttp)
{
	parser_of(llhttp)->head_complete = true;
	return HPE_PAUSED;
}

static int parser_on_body(llhttp_t *llhttp, const char *data, size_t n)
{
	/* If the body is too large, this sets the buffer's `overflow` flag for the caller. */
	sw_buf_add(parser_of(llhttp)->body, data, n);
	return 0;
}

static int parser_on_request_complete(llhttp_t *llhttp)
{
	parser_of(llhttp)->request_complete = true;
	return HPE_PAUSED;
}

static const llhttp_settings_t settings = {
	.on_url = parser_on_url,
	.on_header_field = parser_on_header_text,
	.on_header_value = parser_on_header_text,
	.on_header_field_complete = parser_on_header_text_end,
	.on_header_value_complete = parser_on_header_text_end,
	.on_headers_complete = parser_on_head_complete,
	.on_body = parser_on_body,
	.on_message_complete = parser_on_request_complete,
};

/* Decodes in place. Returns false if there is an invalid escape or a %00. */
static bool decode_query_word(char *word)
{
	for (char *plus = word; (plus = strchr(plus, '+')) != NULL;)
		*plus = ' ';
	return sw_percent_decode(word);
}

static bool parse_query(char *query, struct sw_buf *pairs)
{
	for (char *value; (value = strsep(&query, "&")) != NULL;) {
		/* Split "name=value". If there is no "=", `value` becomes NULL. */
		char *name = strsep(&value, "=");

		if (*name == 0)
			continue;
		if (!decode_query_word(name) || (value != NULL && !decode_query_word(value)))
			return false;
		sw_buf_addf(pairs, "%s%c%s%c", name, 0, value != NULL ? value : "", 0);
	}
	return true;
}

static int finish_head(struct http_parser *p, struct sw_error *err)
{
	struct http_head *h = &p->head;
	char *query = p->url.data, *path = strsep(&query, "?");

	if (p->llhttp.http_major != 1)
		return sw_fail(err, SW_EINVAL, "expected HTTP/1.1, found HTTP/%d.%d",
			       p->llhttp.http_major, p->llhttp.http_minor);
	if (path == NULL || path[0] != '/')
		return sw_fail(err, SW_EINVAL, "expected a path that begins with /");
	if (!sw_percent_decode(path) || !parse_query(query, &h->query))
		return sw_fail(err, SW_EINVAL,
			       "invalid URL escape: expected a code from %%01 to %%ff");
	h->method = llhttp_method_name(p->llhttp.method);
	h->path = path;
	h->headers = p->headers;
	p->headers = (struct sw_buf){0};
	h->content_length = p->llhttp.content_length;
	h->has_body = h->content_length > 0 || (p->llhttp.flags & F_TRANSFER_ENCODING) != 0;
	h->is_http_1_0 = p->llhttp.http_minor == 0;
	h->keep_alive = !h->is_http_1_0 && llhttp_should_keep_alive(&p->llhttp);
	if (http_head_find_header(h, "Host", 1) != NULL) /* looks for a second Host header */
		return sw_fail(err, SW_EINVAL, "expected one Host header, found several");
	return 0;
}

enum http_parse_result http_parser_feed(struct http_parser *p, struct sw_buf *in,
					struct sw_buf *body, struct sw_error *err)
{
	const char *text = sw_buf_str(in);
	size_t n = in->len;
	llhttp_errno_t rc;

	if (!p->head_complete) {
		if (n > p->max_head_bytes - p->n_head_bytes_read)
			n = p->max_head_bytes - p->n_head_bytes_read;
		p->n_head_bytes_read += n;
	}
	p->body = body;
	rc = llhttp_execute(&p->llhttp, text, n);
	if (rc != HPE_OK && rc != HPE_PAUSED) {
		sw_fail(err, SW_EINVAL, "malformed HTTP request: %s",
			llhttp_get_error_reason(&p->llhttp));
		return HTTP_PARSE_ERROR;
	}
	if (!p->head_complete && p->n_head_bytes_read == p->max_head_bytes) {
		sw_fail(err, SW_ETOOBIG, "the request headers are larger than %zu bytes",
			p->max_head_bytes);
		return HTTP_PARSE_ERROR;
	}
	sw_buf_drop_front(in, rc == HPE_OK ? n : (size_t)(llhttp_get_error_pos(&p->llhttp) - text));
	if (rc == HPE_OK)
		return HTTP_PARSE_INCOMPLETE;
	if (p->request_complete)
		return HTTP_PARSE_REQUEST_COMPLETE;
	llhttp_resume(&p->llhttp);
	return finish_head(p, err) == 0 ? HTTP_PARSE_HEAD_COMPLETE : HTTP_PARSE_ERROR;
}

struct http_parser *http_parser_new(size_t max_head_bytes)
{
	struct http_parser *p = sw_new(struct http_parser);

	llhttp_init(&p->llhttp, HTTP_REQUEST, &settings);
	p->max_head_bytes = p->url.max = p->headers.max = max_head_bytes;
	p->head = (struct http_head){
		.method = "", .path = "", .query = SW_BUF_INIT(2 * max_head_bytes)};
	return p;
}

void http_parser_free(struct http_parser *p)
{
	sw_buf_fini(&p->url);
	sw_buf_fini(&p->headers);
	sw_buf_fini(&p->head.headers);
	sw_buf_fini(&p->head.query);
	free(p);
}

const struct http_head *http_parser_head(const struct http_parser *p)
{
	return &p->head;
}

static const char *find_value(const struct sw_buf *pairs,
			      int (*compare)(const char *, const char *), const char *name,
			      size_t nth)
{
	const char *key = sw_buf_str(pairs), *end = key + pairs->len;

	while (key < end) {
		const char *value = key + strlen(key) + 1;

		if (compare(key, name) == 0 && nth-- == 0)
			return value;
		key = value + strlen(value) + 1;
	}
	return NULL;
}

const char *http_head_find_header(const struct http_head *h, const char *name, size_t nth)
{
	return find_value(&h->headers, strcasecmp, name, nth);
}

const char *http_head_find_query_param(const struct http_head *h, const char *name, size_t nth)
{
	return find_value(&h->query, strcmp, name, nth);
}
