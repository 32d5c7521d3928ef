/* A mock of proto/http. Whatever a handler sends to its client is printed with the prefix "<". */
#include "base/assert.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/map/map.h"
#include "tests/lib/mock_client.h"
#include "tests/lib/transcript.h"

#include <stdio.h>

enum { TEXT_MAX = 1 << 16, WEBSOCKET_TEXT_FRAME = 0x81, WEBSOCKET_CLOSE_FRAME = 0x88 };

struct http_request {
	struct sw_list link;
	/* These four strings share one allocation, which starts at `method`. */
	char *method, *path, *body, *selected_fields;
	char **query;
	const struct http_request_ops *ops;
	void *arg;
	bool ended, paused, is_websocket;
};

struct http_server_options mock_http_server_options;
char mock_http_last_returned_id[65]; /* the latest "Id" field seen in a response body */

static struct sw_list requests = {&requests, &requests};
static json_t *headers;        /* request headers by name; they apply to every request */
static char etag[80];          /* the latest response's ETag; $ETAG in transcripts */
static bool client_is_stalled; /* the client has stopped reading */

struct http_server *http_server_new(uv_loop_t *loop, const struct http_server_options *o)
{
	mock_http_server_options = *o;
	return NULL;
}

void http_server_listen(struct http_server *s, int owned_fd)
{
}

/* ---- the request ---- */

struct http_request *mock_http_new_request(const char *line)
{
	struct http_request *r = sw_new(struct http_request);
	char *after_bar = sw_strdup(line);
	char *words = strsep(&after_bar, "|");
	char *query;

	r->selected_fields = after_bar;
	r->method = transcript_next_word(&words);
	query = transcript_next_word(&words);
	r->body = words;
	r->path = strsep(&query, "?");
	while (query != NULL)
		r->query = sw_strv_add(r->query, strsep(&query, "&"));
	sw_list_append(&requests, &r->link);
	return r;
}

const char *http_method(const struct http_request *r)
{
	return r->method;
}

pid_t http_peer_pid(const struct http_request *r)
{
	return 0;
}

const char *http_path(const struct http_request *r)
{
	return r->path;
}

const char *http_header(const struct http_request *r, const char *name)
{
	return json_string_value(json_object_get(headers, name));
}

const char *http_query_nth(const struct http_request *r, const char *name, size_t i)
{
	for (char **p = r->query; p != NULL && *p != NULL; p++) {
		const char *rest = sw_skip_prefix(*p, name);

		if (rest != NULL && *rest == '=' && i-- == 0)
			return rest + 1;
	}
	return NULL;
}

const char *http_query(const struct http_request *r, const char *name)
{
	return http_query_nth(r, name, 0);
}

void http_set_ops(struct http_request *r, const struct http_request_ops *ops, void *arg)
{
	r->ops = ops;
	r->arg = arg;
}

static void request_on_body(void *arg)
{
	struct http_request *r = arg;

	r->ops->on_body(r, r->body, strlen(r->body), r->arg);
}

void http_read_body(struct http_request *r, size_t max)
{
	mock_loop_defer(request_on_body, r);
}

void http_stream_body(struct http_request *r)
{
}

void http_set_paused(struct http_request *r, bool paused)
{
	if (paused != r->paused)
		mock_print("input is %s", paused ? "paused" : "resumed");
	r->paused = paused;
}

static void request_on_ended(void *arg)
{
	struct http_request *r = arg;

	if (r->ops != NULL)
		r->ops->on_end(r, r->arg);
	sw_strv_free(r->query);
	free(r->method);
	free(r);
}

static void end_request(struct http_request *r)
{
	SW_ASSERT(!r->ended);
	r->ended = true;
	sw_list_remove(&r->link);
	mock_loop_defer(request_on_ended, r);
}

/* ---- the response ---- */

/*
 * Prints selected fields of `j`. The test script selects them by listing them after a "|" at the
 * end of the request. If `j` is an array, the fields of each element are printed.
 */
static void print_fields(const struct http_request *r, const json_t *j)
{
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(TEXT_MAX);
	sw_autofree char *fields = sw_strdup(r->selected_fields);

	for (size_t i = 0; i < json_array_size(j); i++)
		print_fields(r, json_array_get(j, i));
	for (char *rest = fields; json_is_object(j) && *rest != 0;) {
		sw_autofree char *text = json_dumps(json_at_path(j, transcript_next_word(&rest)),
						    JSON_COMPACT | JSON_ENCODE_ANY);

		sw_buf_addf(&b, " %s", text ?: "-");
	}
	if (b.len > 0)
		mock_print("<%s", b.data);
}

static void print_body(const struct http_request *r, const char *p, size_t n)
{
	/* An element of a streamed JSON array may start with a comma. */
	size_t comma_len = n > 0 && *p == ',' ? 1 : 0;
	sw_autojson json_t *j = json_loadb(p + comma_len, n - comma_len, 0, NULL);
	sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(TEXT_MAX);

	if (*json_text_at_path(j, "Id") != 0)
		snprintf(mock_http_last_returned_id, sizeof mock_http_last_returned_id, "%s",
			 json_text_at_path(j, "Id"));
	if (r->selected_fields != NULL) {
		print_fields(r, j);
		return;
	}
	for (size_t i = 0; i < n; i++)
		if (p[i] == '\n' || p[i] == '\r')
			sw_buf_add_str(&b, p[i] == '\n' ? "\\n" : "\\r");
		else
			sw_buf_addf(&b, (uint8_t)p[i] < ' ' ? "\\%o" : "%c", p[i]);
	if (n > 0)
		mock_print("< %s", b.data);
}

void http_add_header(struct http_request *r, const char *name, const char *value)
{
	if (sw_streq(name, "ETag"))
		snprintf(etag, sizeof etag, "%s", value);
	else
		mock_print("< %s: %s", name, value);
}

void http_begin_stream(struct http_request *r, int status, const char *type)
{
	if (type == NULL || sw_streq(type, "application/json"))
		mock_print("< %d", status);
	else
		mock_print("< %d %s", status, type);
}

void http_reply(struct http_request *r, int status, const char *type, const void *body, size_t n)
{
	http_begin_stream(r, status, type);
	print_body(r, body, n);
	end_request(r);
}

void http_reply_text(struct http_request *r, int status, const char *line)
{
	mock_print("< %d %s", status, line);
	end_request(r);
}

void http_hijack(struct http_request *r, const char *protocol, const char *type)
{
	r->is_websocket = sw_streq(protocol ?: "", "websocket");
	mock_print("< %d hijacked for %s", protocol != NULL ? 101 : 200, type ?: protocol);
}

/*
 * A WebSocket frame's header and payload arrive in separate calls. Frame headers are not printed. A
 * payload is either JSON or a close code.
 */
bool http_write(struct http_request *r, const void *p, size_t n)
{
	const uint8_t *bytes = p;

	if (!r->is_websocket || *bytes == '{')
		print_body(r, p, n);
	else if (*bytes != WEBSOCKET_TEXT_FRAME && *bytes != WEBSOCKET_CLOSE_FRAME)
		mock_print("< close code %d", bytes[0] << 8 | bytes[1]);
	return !client_is_stalled;
}

void http_finish(struct http_request *r)
{
	mock_print("< finished");
	end_request(r);
}

void http_abort(struct http_request *r)
{
	mock_print("< aborted");
	end_request(r);
}

/* ---- transcript commands ---- */

static struct http_request *newest_request(void)
{
	SW_ASSERT(requests.prev != &requests);
	return sw_list_entry(requests.prev, struct http_request, link);
}

void mock_http_set_header(char *args)
{
	const char *name = transcript_next_word(&args);

	headers = headers ?: json_object();
	json_object_set_new(headers, name,
			    *args == 0 ? json_null()
				       : json_string(sw_streq(args, "$ETAG") ? etag : args));
}

void mock_http_feed_bytes(const void *p, size_t n)
{
	newest_request()->ops->on_data(newest_request(), p, n, newest_request()->arg);
}

void mock_http_feed_text(char *args)
{
	mock_http_feed_bytes(args, strlen(args));
}

void mock_http_end_input(char *args)
{
	newest_request()->ops->on_data_end(newest_request(), newest_request()->arg);
}

void mock_http_stop_reading(char *args)
{
	client_is_stalled = true;
}

void mock_http_resume_reading(char *args)
{
	client_is_stalled = false;
	if (requests.prev != &requests)
		newest_request()->ops->on_writable(newest_request(), newest_request()->arg);
}

void mock_http_hang_up(char *args)
{
	end_request(newest_request());
}

void mock_http_reset(void)
{
	while (requests.prev != &requests)
		end_request(newest_request());
	json_decref(take_ptr(&headers));
	client_is_stalled = false;
}
