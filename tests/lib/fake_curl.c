#include "tests/lib/fake_curl.h"

#include "base/assert.h"
#include "base/curl.h"
#include "base/fs.h"
#include "base/str.h"
#include "tests/lib/sandbox.h"

#include <dlfcn.h>
#include <stdarg.h>
#include <stdio.h>

enum { MAX_BLOB_SIZE = 1 << 20, FIRST_BODY_PIECE_SIZE = 3 };

struct request {
	const char *url, *method, *range, *body;
	char *error_message;
	const atomic_bool *cancel;
	struct curl_slist *headers;
	curl_write_callback on_reply_header, on_reply_body;
	void *ctx;
	curl_read_callback read_body; /* supplies `body` if the request is streamed */
	void *read_ctx;
	curl_off_t body_size;
	long status;
	bool skip_verify_peer, skip_verify_host, has_custom_ca;
};

/* Replies that replace the default ones; see fake_curl_set_reply. */
static struct {
	int uses_left;
	char substring[100], reply[300];
} overrides[200];
static size_t n_overrides;
static enum { TRACE_OFF, TRACE_URLS, TRACE_HEADERS } trace_level;

void fake_curl_set_reply(char *args)
{
	size_t i = n_overrides++;

	SW_ASSERT(i < SW_COUNT(overrides));
	SW_ASSERT(sscanf(args, "%d %99s %299[^\n]", &overrides[i].uses_left, overrides[i].substring,
			 overrides[i].reply) == 3);
}

void fake_curl_set_trace_level(char *level)
{
	trace_level = sw_streq(level, "off")    ? TRACE_OFF
		      : sw_streq(level, "urls") ? TRACE_URLS
						: TRACE_HEADERS;
}

bool fake_curl_is_tracing(void)
{
	return trace_level != TRACE_OFF;
}

/* Returns a reply in the form "STATUS|ITEM|…" (see deliver_reply_item). The caller frees it. */
static char *choose_reply(const struct request *r)
{
	sw_autofree char *request_line = sw_asprintf("%s %s", r->method, r->url), *blob_name = NULL;
	const char *last_segment = strrchr(r->url, '/') + 1,
		   *hex = sw_skip_prefix(last_segment, "sha256:");

	for (size_t i = 0; i < n_overrides; i++)
		if (overrides[i].uses_left > 0 &&
		    strstr(request_line, overrides[i].substring) != NULL) {
			overrides[i].uses_left--;
			return sw_strdup(overrides[i].reply);
		}
	if (sw_streq(r->method, "PUT")) {
		SW_ASSERT(sw_write_file_nosync("pushed", r->body, (size_t)r->body_size, 0600,
					       NULL) == 0);
		return sw_strdup("201");
	}
	if (r->body != NULL) /* any other request with a body is treated as part of an upload */
		return sw_strdup("202|Location: /upload");
	blob_name = hex != NULL ? sandbox_blob_name(hex) : sw_strdup(last_segment);
	/* sandbox_blob_name returns "?" for an unknown digest. */
	return sw_streq(blob_name, "?") ? sw_strdup("404") : sw_asprintf("200|@%s", blob_name);
}

static void print_request(const struct request *r)
{
	sandbox_print("%s %s%s%s -> %ld", r->method, r->url,
		      r->skip_verify_peer && r->skip_verify_host   ? " (unverified)"
		      : r->skip_verify_peer || r->skip_verify_host ? " (partly verified)"
								   : "",
		      r->has_custom_ca ? " (custom CA)" : "", r->status);
	if (r->range != NULL)
		sandbox_print("  Range: %s", r->range);
	for (struct curl_slist *h = r->headers; h != NULL; h = h->next)
		if (trace_level == TRACE_HEADERS ||
		    sw_skip_prefix(h->data, "Authorization") != NULL)
			sandbox_print("  %s", h->data);
	if (trace_level == TRACE_HEADERS && r->body_size > 0)
		sandbox_print("  %ld bytes: %.*s", (long)r->body_size,
			      r->body_size < 10 ? (int)r->body_size : 10, r->body);
}

/* Delivers the body in two pieces, to exercise callers that must reassemble it. */
static CURLcode deliver_reply_body(const struct request *r, char *p, size_t n)
{
	size_t first_size = n < FIRST_BODY_PIECE_SIZE ? n : FIRST_BODY_PIECE_SIZE;

	return r->on_reply_body(p, 1, first_size, r->ctx) == first_size &&
			       r->on_reply_body(p + first_size, 1, n - first_size, r->ctx) ==
				       n - first_size
		       ? CURLE_OK
		       : CURLE_WRITE_ERROR;
}

/*
 * Delivers one ITEM of a reply: "!MESSAGE" is a transport error, "=TEXT" is body text, and "@NAME"
 * sends the file blobs/NAME. Anything else is a header.
 */
static CURLcode deliver_reply_item(const struct request *r, char *item)
{
	sw_autofree char *blob_path = sw_asprintf("blobs/%s", item + 1), *text = NULL;
	size_t n;

	switch (*item) {
	case '!':
		snprintf(r->error_message, CURL_ERROR_SIZE, "%s", item + 1);
		return CURLE_RECV_ERROR;
	case '=':
		return deliver_reply_body(r, item + 1, strlen(item + 1));
	case '@':
		return sw_read_file(blob_path, MAX_BLOB_SIZE, &text, &n, NULL) == 0
			       ? deliver_reply_body(r, text, n)
			       : CURLE_OK;
	default:
		text = sw_asprintf("%s\r\n", item);
		r->on_reply_header(text, 1, strlen(text), r->ctx);
		return CURLE_OK;
	}
}

static CURLcode easy_perform(CURL *handle)
{
	struct request *r = handle;
	sw_autofree char *reply = NULL, *streamed_body = NULL;
	CURLcode rc = CURLE_OK;
	char *rest;

	if (r->cancel != NULL && atomic_load(r->cancel))
		return CURLE_ABORTED_BY_CALLBACK;
	if (r->read_body != NULL) {
		size_t size = (size_t)r->body_size;

		r->body = streamed_body = sw_alloc(size + 1);
		SW_ASSERT(r->read_body(streamed_body, 1, size + 1, r->read_ctx) == size);
	}
	rest = reply = choose_reply(r);
	r->status = atol(strsep(&rest, "|"));
	if (trace_level != TRACE_OFF)
		print_request(r);
	while (rc == CURLE_OK && rest != NULL)
		rc = deliver_reply_item(r, strsep(&rest, "|"));
	return rc;
}

static CURLcode easy_setopt(CURL *handle, CURLoption option, ...)
{
	struct request *r = handle;
	va_list ap;

	va_start(ap, option);
	switch ((int)option) {
	case CURLOPT_HTTPHEADER:
		r->headers = va_arg(ap, struct curl_slist *);
		break;
	case CURLOPT_HEADERFUNCTION:
		r->on_reply_header = va_arg(ap, curl_write_callback);
		break;
	case CURLOPT_WRITEFUNCTION:
		r->on_reply_body = va_arg(ap, curl_write_callback);
		break;
	case CURLOPT_WRITEDATA:
		r->ctx = va_arg(ap, void *);
		break;
	case CURLOPT_RANGE:
		r->range = va_arg(ap, char *);
		break;
	case CURLOPT_POSTFIELDS:
		r->body = va_arg(ap, char *);
		break;
	case CURLOPT_READFUNCTION:
		r->read_body = va_arg(ap, curl_read_callback);
		break;
	case CURLOPT_READDATA:
		r->read_ctx = va_arg(ap, void *);
		break;
	case CURLOPT_INFILESIZE_LARGE:
	case CURLOPT_POSTFIELDSIZE_LARGE:
		r->body_size = va_arg(ap, curl_off_t);
		break;
	case CURLOPT_CUSTOMREQUEST:
		r->method = va_arg(ap, char *);
		break;
	case CURLOPT_NOBODY:
		r->method = "HEAD";
		break;
	case CURLOPT_SSL_VERIFYPEER:
		r->skip_verify_peer = va_arg(ap, long) == 0;
		break;
	case CURLOPT_SSL_VERIFYHOST:
		r->skip_verify_host = va_arg(ap, long) == 0;
		break;
	case CURLOPT_CAINFO_BLOB:
		r->has_custom_ca = true;
		break;
	}
	va_end(ap);
	return CURLE_OK;
}

static CURLcode easy_getinfo(CURL *h, CURLINFO info, ...)
{
	va_list ap;

	va_start(ap, info);
	*va_arg(ap, long *) = info == CURLINFO_RESPONSE_CODE ? ((struct request *)h)->status : 0;
	va_end(ap);
	return CURLE_OK;
}

static struct curl_slist *add_header(struct curl_slist *list, const char *text)
{
	struct curl_slist *h = sw_new(struct curl_slist);

	*h = (struct curl_slist){sw_strdup(text), list};
	return h;
}

static void free_headers(struct curl_slist *list)
{
	for (struct curl_slist *next; list != NULL; list = next) {
		next = list->next;
		free(list->data);
		free(list);
	}
}

/* A fake curl_getdate. It returns Unix time 100 for any date that ends in "GMT". */
static time_t parse_date(const char *date, const time_t *unused)
{
	(void)unused;
	return sw_ends_with(date, "GMT") ? 100 : -1;
}

static char *easy_escape(CURL *h, const char *text, int n)
{
	(void)h, (void)n;
	return sw_asprintf("escaped(%s)", text);
}

int sw_curl_open(const struct curl_lib **ret_lib, CURL **ret, struct sw_error *err)
{
	static struct curl_lib lib = {.easy_cleanup = free,
				      .easy_escape = easy_escape,
				      .easy_getinfo = easy_getinfo,
				      .easy_perform = easy_perform,
				      .easy_setopt = easy_setopt,
				      .free = free,
				      .getdate = parse_date,
				      .slist_append = add_header,
				      .slist_free_all = free_headers};

	void *real = dlopen("libcurl.so.4", RTLD_NOW); /* parsing a URL needs no fake */

	(void)err;
	*(void **)&lib.url = dlsym(real, "curl_url");
	*(void **)&lib.url_cleanup = dlsym(real, "curl_url_cleanup");
	*(void **)&lib.url_get = dlsym(real, "curl_url_get");
	*(void **)&lib.url_set = dlsym(real, "curl_url_set");
	*ret_lib = &lib;
	*ret = sw_new(struct request);
	return 0;
}

void sw_curl_prepare(const struct curl_lib *lib, CURL *h, const char *url,
		     char message[CURL_ERROR_SIZE], const atomic_bool *cancel)
{
	(void)lib;
	*(struct request *)h = (struct request){
		.url = url, .method = "GET", .error_message = message, .cancel = cancel};
}
