#include "manager/monitor/post.h"

#include "base/blocking.h"
#include "base/curl.h"
#include "base/mem.h"
#include "base/outside.h"
#include "base/str.h"
#include "proto/monitor/webhook_body.h"

enum { POST_TIMEOUT_S = 30, ANSWER_MAX_BYTES = 200, SECRET_MIN_BYTES = 8 };

/* The first line of the server's answer, in printable ASCII. */
struct answer {
	char text[ANSWER_MAX_BYTES + 1];
	size_t len;
	bool is_complete;
};

static void answer_add(struct answer *a, char c)
{
	bool is_blank = c == ' ' || c == '\t' || c == '\r' || c == '\n';

	/* The first line of indented JSON is only a brace, so JSON counts as one line. */
	a->is_complete =
		a->len == ANSWER_MAX_BYTES || (c == '\n' && a->len > 0 && a->text[0] != '{');
	if (a->is_complete || (is_blank && (a->len == 0 || a->text[a->len - 1] == ' ')))
		return;
	if (is_blank)
		c = ' ';
	else if (c < ' ' || c > '~')
		c = '?';
	a->text[a->len++] = c;
}

static size_t post_on_answer(char *p, size_t size, size_t n, void *arg)
{
	struct answer *a = arg;

	for (size_t i = 0; i < size * n && !a->is_complete; i++)
		answer_add(a, p[i]);
	return size * n;
}

/* Some servers repeat the path. It may hold a token, and read-only operators see our error. */
static void hide_url(struct answer *a, const char *url)
{
	const struct answer original = *a;
	size_t url_len = strlen(url);

	for (size_t i = 0; i + SECRET_MIN_BYTES <= a->len; i++)
		if (memmem(url, url_len, original.text + i, SECRET_MIN_BYTES) != NULL)
			memset(a->text + i, '*', SECRET_MIN_BYTES);
}

static void fail_with_answer(struct post *p, long status, struct answer *a)
{
	bool is_final = p->body != NULL && (status == 400 || status == 413 || status == 422);

	if (a->len > 0 && a->text[a->len - 1] == ' ')
		a->text[--a->len] = 0;
	hide_url(a, p->url);
	sw_fail(&p->err, is_final ? SW_EINVAL : SW_EUNAVAIL,
		"the server answered with status %ld%s%s", status, a->len > 0 ? ": " : "", a->text);
}

static void send_request(struct post *p, const char *body, const atomic_bool *cancel)
{
	char message[CURL_ERROR_SIZE] = "";
	struct curl_slist *headers = NULL;
	struct answer answer = {0};
	const struct curl_lib *lib;
	long status = 0;
	curl_off_t retry_after_s = 0;
	CURLcode rc;
	CURL *handle;

	if (sw_curl_open(&lib, &handle, &p->err) != 0)
		return;
	sw_curl_prepare(lib, handle, p->url, message, cancel);
	lib->easy_setopt(handle, CURLOPT_FOLLOWLOCATION, 0L); /* a redirect would drop the body */
	lib->easy_setopt(handle, CURLOPT_TIMEOUT, (long)POST_TIMEOUT_S);
	if (body != NULL) {
		headers = lib->slist_append(NULL,
					    webhook_body_is_json(body)
						    ? "Content-Type: application/json"
						    : "Content-Type: text/plain; charset=utf-8");
		lib->easy_setopt(handle, CURLOPT_HTTPHEADER, headers);
		lib->easy_setopt(handle, CURLOPT_POSTFIELDS, body);
	}
	lib->easy_setopt(handle, CURLOPT_WRITEFUNCTION, post_on_answer);
	lib->easy_setopt(handle, CURLOPT_WRITEDATA, &answer);
	rc = lib->easy_perform(handle);
	lib->easy_getinfo(handle, CURLINFO_RESPONSE_CODE, &status);
	if (sw_status_is_outage(status))
		lib->easy_getinfo(handle, CURLINFO_RETRY_AFTER, &retry_after_s);
	p->retry_after_s = retry_after_s;
	if (rc != CURLE_OK)
		sw_fail(&p->err, SW_EUNAVAIL, "%s",
			message[0] != 0 ? message : lib->easy_strerror(rc));
	else if (status / 100 != 2)
		fail_with_answer(p, status, &answer);
	lib->easy_cleanup(handle);
	lib->slist_free_all(headers);
}

void post_send(struct post *p, const atomic_bool *cancel)
{
	SW_WARN_IF_ON_LOOP_THREAD();
	sw_auto(sw_buf) struct sw_buf rendered = SW_BUF_INIT(WEBHOOK_BODY_MAX_BYTES);

	p->err = (struct sw_error){0};
	if (p->body == NULL || *p->body_template == 0)
		send_request(p, p->body, cancel);
	else if (webhook_body_render(p->body_template, p->body, &rendered, &p->err) == 0)
		send_request(p, sw_buf_str(&rendered), cancel);
}

void post_prepare(struct post *p, const Pb__Webhook *hook, char *owned_body)
{
	post_fini(p);
	p->url = sw_strdup(hook->url);
	p->body_template = sw_strdup(hook->body_template);
	p->body = owned_body;
}

void post_fini(struct post *p)
{
	free(p->url);
	free(p->body_template);
	free(p->body);
	*p = (struct post){0};
}
