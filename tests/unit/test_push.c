// links: image
/*
 * Pushing to a registry that temporarily refuses requests. The registry is a thread that follows a
 * script: it answers 429 a few times, with or without Retry-After, and then succeeds.
 */
#include "base/buf.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "runtime/image/registry.h"
#include "runtime/image/retry.h"

#include <arpa/inet.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#define DIGEST "sha256:00000000000000000000000000000000000000000000000000000000000000aa"
enum { SIZE = 100000, REQUEST_MAX = 64 << 10, TLS_HANDSHAKE = 22 };

/* ---- the registry ---- */

enum { HEAD_BLOB, POST_MOUNT, POST_UPLOAD, GET_UPLOAD, PATCH_UPLOAD, PUT_UPLOAD, KINDS };

static const struct {
	const char *method, *path_fragment;
	const char *success; /* the normal response, without Content-Length */
} kinds[KINDS] = {
	[HEAD_BLOB] = {"HEAD", "/blobs/", "404 Not Found\r\n"},
	[POST_MOUNT] = {"POST", "mount=", "201 Created\r\n"},
	[POST_UPLOAD] = {"POST", "/uploads/", "202 Accepted\r\nLocation: /v2/r/up\r\n"},
	[GET_UPLOAD] = {"GET", "/up", "204 No Content\r\nRange: 0-0\r\n"},
	[PATCH_UPLOAD] = {"PATCH", "/up", "202 Accepted\r\nLocation: /v2/r/up\r\n"},
	[PUT_UPLOAD] = {"PUT", "/up", "201 Created\r\n"},
};

static struct {
	int fd;
	atomic_int conn; /* the connection being served; a failing test leaves it open */
	char host[32];
	pthread_t thread;
	/* the script */
	int kind;                   /* the kind of request that is refused */
	unsigned refusals;          /* how many times it is refused */
	const char *refusal;        /* the response that refuses it */
	const char *final_response; /* the response after the refusals, or NULL for success */
	bool stored;                /* HEAD reports that the blob exists */
	/* the received data */
	unsigned seen[KINDS];
	size_t bytes; /* total size of received chunks */
} registry;

/* Reads one request with its body. Returns false at EOF, or if the client speaks TLS. */
static bool read_request(int fd, struct sw_buf *head, size_t *ret_body_size)
{
	const char *end = NULL, *length;
	uint64_t n = 0;
	char chunk[4096];
	size_t received;

	sw_buf_reset(head);
	while (end == NULL) {
		ssize_t got = recv(fd, chunk, sizeof chunk, 0);

		if (got <= 0 || !sw_buf_add(head, chunk, (size_t)got) ||
		    head->data[0] == TLS_HANDSHAKE)
			return false;
		end = strstr(sw_buf_str(head), "\r\n\r\n");
	}
	length = strcasestr(sw_buf_str(head), "content-length: ");
	if (length != NULL && length < end) {
		sw_autofree char *text = sw_strndup(length + 16, strcspn(length + 16, "\r"));

		if (!sw_parse_u64(text, SIZE, &n))
			return false;
	}
	received = head->len - (size_t)(end + 4 - sw_buf_str(head));
	while (received < n) {
		ssize_t got = recv(fd, chunk, sizeof chunk, 0);

		if (got <= 0)
			return false;
		received += (size_t)got;
	}
	*ret_body_size = n;
	return true;
}

static int kind_of(const char *request)
{
	sw_autofree char *line = sw_strndup(request, strcspn(request, "\r"));

	for (int k = 0; k < KINDS; k++)
		if (sw_skip_prefix(line, kinds[k].method) != NULL &&
		    strstr(line, kinds[k].path_fragment) != NULL)
			return k;
	return -1;
}

static void serve(int fd)
{
	struct sw_buf head = SW_BUF_INIT(REQUEST_MAX);
	size_t body;

	while (read_request(fd, &head, &body)) {
		int kind = kind_of(sw_buf_str(&head));
		bool refused = kind >= 0 && kind == registry.kind &&
			       registry.seen[kind] < registry.refusals;
		const char *status = kind < 0                               ? "400 Bad Request\r\n"
				     : refused                              ? registry.refusal
				     : kind == HEAD_BLOB && registry.stored ? "200 OK\r\n"
				     : kind == registry.kind && registry.final_response != NULL
					     ? registry.final_response
					     : kinds[kind].success;
		sw_autofree char *text =
			sw_asprintf("HTTP/1.1 %sContent-Length: 0\r\n\r\n", status);

		if (kind >= 0)
			registry.seen[kind]++;
		if (kind == PATCH_UPLOAD && !refused)
			registry.bytes += body;
		if (send(fd, text, strlen(text), MSG_NOSIGNAL) < 0)
			break;
	}
	sw_buf_fini(&head);
}

static void *registry_thread(void *arg)
{
	int fd;

	(void)arg;
	while ((fd = accept(registry.fd, NULL, NULL)) >= 0) {
		atomic_store(&registry.conn, fd);
		serve(fd);
		atomic_store(&registry.conn, -1);
		close(fd);
	}
	return NULL;
}

static int setup(void **state)
{
	struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t n = sizeof a;

	(void)state;
	memset(&registry, 0, sizeof registry);
	atomic_store(&registry.conn, -1);
	registry.fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (bind(registry.fd, (struct sockaddr *)&a, sizeof a) < 0 || listen(registry.fd, 8) < 0 ||
	    getsockname(registry.fd, (struct sockaddr *)&a, &n) < 0)
		return -1;
	snprintf(registry.host, sizeof registry.host, "127.0.0.1:%u", ntohs(a.sin_port));
	return pthread_create(&registry.thread, NULL, registry_thread, NULL);
}

static int teardown(void **state)
{
	(void)state;
	shutdown(registry.fd, SHUT_RDWR);
	shutdown(atomic_load(&registry.conn), SHUT_RDWR);
	pthread_join(registry.thread, NULL);
	close(registry.fd);
	return 0;
}

/* ---- pushing to it ---- */

static struct img_registry *make_client(void)
{
	struct img_ref ref = {.domain = registry.host, .path = (char *)"r"};
	const struct img_registries none = {0};
	struct img_registry *r = img_registry_new(&ref, &none, NULL, NULL);

	img_registry_enable_push(r, "other");
	return r;
}

static int push(struct sw_error *err)
{
	struct img_registry *r = make_client();
	int fd = memfd_create("blob", MFD_CLOEXEC), rc;

	assert_int_equal(ftruncate(fd, SIZE), 0);
	rc = img_registry_send_blob(r, DIGEST, fd, SIZE, err);
	close(fd);
	img_registry_free(r);
	return rc;
}

static void refuse(int kind, unsigned times, const char *response)
{
	registry.kind = kind;
	registry.refusals = times;
	registry.refusal = response;
}

#define BUSY "429 Too Many Requests\r\n"

static void a_mount_waits_for_the_registry(void **state)
{
	struct img_registry *r;

	(void)state;
	refuse(POST_MOUNT, 1, BUSY "Retry-After: 1\r\n");
	r = make_client();
	assert_true(img_registry_mount(r, DIGEST));
	assert_int_equal(registry.seen[POST_MOUNT], 2);
	img_registry_free(r);
}

static void a_refused_mount_is_not_repeated(void **state)
{
	struct img_registry *r;

	(void)state;
	refuse(POST_MOUNT, UINT32_MAX, "405 Method Not Allowed\r\n");
	r = make_client();
	assert_false(img_registry_mount(r, DIGEST));
	assert_int_equal(registry.seen[POST_MOUNT], 1);
	img_registry_free(r);
}

static void a_failed_chunk_resumes_at_the_offset_that_the_registry_reports(void **state)
{
	struct sw_error err = {0};

	(void)state;
	refuse(PATCH_UPLOAD, 1, BUSY "Retry-After: 1\r\n");
	assert_int_equal(push(&err), 0);
	assert_int_equal(registry.seen[PATCH_UPLOAD], 2);
	assert_int_equal(registry.seen[GET_UPLOAD], 1);
	assert_int_equal(registry.bytes, SIZE);
}

static void the_final_put_is_retried(void **state)
{
	struct sw_error err = {0};

	(void)state;
	refuse(PUT_UPLOAD, 1, BUSY "Retry-After: 1\r\n");
	assert_int_equal(push(&err), 0);
	assert_int_equal(registry.seen[PUT_UPLOAD], 2);
}

static void the_final_put_is_retried_even_without_retry_after(void **state)
{
	struct sw_error err = {0};

	(void)state;
	refuse(PUT_UPLOAD, 2, "503 Service Unavailable\r\n");
	assert_int_equal(push(&err), 0);
	assert_int_equal(registry.seen[PUT_UPLOAD], 3);
}

static void an_upload_succeeds_if_only_its_response_was_lost(void **state)
{
	struct sw_error err = {0};

	(void)state;
	refuse(PUT_UPLOAD, 1, "502 Bad Gateway\r\n");
	registry.final_response = "404 Not Found\r\n"; /* this upload no longer exists */
	assert_int_equal(push(&err), SW_ENOTFOUND);
	registry.seen[PUT_UPLOAD] = 0;
	registry.stored = true;
	assert_int_equal(push(&err), 0);
}

static void a_permanent_failure_of_an_upload_is_reported(void **state)
{
	struct sw_error err = {0};

	(void)state;
	refuse(PUT_UPLOAD, UINT32_MAX, "400 Bad Request\r\n");
	registry.stored = true; /* the error is reported even though the blob exists */
	assert_int_equal(push(&err), SW_EIO);
	assert_int_equal(registry.seen[PUT_UPLOAD], 1);
}

static void a_retry_after_of_an_hour_fails_the_push_at_once(void **state)
{
	static const int refused_kinds[] = {POST_UPLOAD, PATCH_UPLOAD, PUT_UPLOAD};
	struct sw_error err;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(refused_kinds); i++) {
		memset(registry.seen, 0, sizeof registry.seen);
		refuse(refused_kinds[i], UINT32_MAX, BUSY "Retry-After: 3600\r\n");
		err = (struct sw_error){0};
		assert_int_equal(push(&err), SW_EUNAVAIL);
		assert_non_null(strstr(err.msg, "answered 429"));
		assert_non_null(strstr(err.msg, "3600 s"));
		assert_int_equal(registry.seen[refused_kinds[i]], 1);
	}
}

static void retry_after_can_be_a_date(void **state)
{
	struct sw_error err = {0};

	(void)state;
	refuse(PATCH_UPLOAD, UINT32_MAX, BUSY "Retry-After: Fri, 31 Dec 2060 23:59:59 GMT\r\n");
	assert_int_equal(push(&err), SW_EUNAVAIL);
	assert_non_null(strstr(err.msg, "asks to retry"));
	assert_int_equal(registry.seen[PATCH_UPLOAD], 1);
}

/* ---- the retry policy ---- */

static void retry_after_is_honoured(void **state)
{
	struct sw_rand rand;
	struct img_retry retry;
	uint64_t now = 5000;

	(void)state;
	sw_rand_init(&rand, 1);
	img_retry_begin(&retry, now);
	for (int k = 0; k < 3; k++) { /* these waits do not count as attempts */
		assert_int_equal(img_retry_next_delay(&retry, now, 30, &rand), 30000);
		now += 30000;
	}
	assert_int_equal(img_retry_next_delay(&retry, now, 31, &rand), -1);
	assert_true(retry.delay_too_long);
	assert_int_equal(img_retry_next_delay(&retry, now, 30, &rand), 30000);
	now += IMG_RETRY_TIMEOUT_MS;
	assert_int_equal(img_retry_next_delay(&retry, now, 1, &rand), -1);
	img_retry_begin(&retry, now); /* a chunk was accepted */
	assert_int_equal(img_retry_next_delay(&retry, now, 120, &rand), 120000);
}

static void without_retry_after_the_attempts_are_limited(void **state)
{
	struct sw_rand rand;
	struct img_retry retry;
	int64_t last = 0;

	(void)state;
	sw_rand_init(&rand, 1);
	img_retry_begin(&retry, 0);
	for (int k = 1; k < IMG_RETRY_ATTEMPTS; k++) {
		int64_t ms = img_retry_next_delay(&retry, 0, 0, &rand);

		assert_true(ms > last);
		last = ms;
	}
	assert_int_equal(img_retry_next_delay(&retry, 0, 0, &rand), -1);
	assert_false(retry.delay_too_long);
	img_retry_begin(&retry, 0);
	assert_int_equal(img_retry_next_delay(&retry, IMG_RETRY_TIMEOUT_MS, 0, &rand), -1);
}

static void only_retryable_statuses_are_retried(void **state)
{
	(void)state;
	assert_true(img_retry_is_retryable(429, SW_EUNAVAIL));
	assert_true(img_retry_is_retryable(503, SW_EUNAVAIL));
	assert_true(img_retry_is_retryable(0, SW_EUNAVAIL));
	assert_false(img_retry_is_retryable(0, SW_ECANCELED));
	assert_false(img_retry_is_retryable(405, SW_EIO));
	assert_false(img_retry_is_retryable(404, SW_ENOTFOUND));
}

#define WITH_REGISTRY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_REGISTRY(a_mount_waits_for_the_registry),
		WITH_REGISTRY(a_refused_mount_is_not_repeated),
		WITH_REGISTRY(a_failed_chunk_resumes_at_the_offset_that_the_registry_reports),
		WITH_REGISTRY(the_final_put_is_retried),
		WITH_REGISTRY(the_final_put_is_retried_even_without_retry_after),
		WITH_REGISTRY(an_upload_succeeds_if_only_its_response_was_lost),
		WITH_REGISTRY(a_permanent_failure_of_an_upload_is_reported),
		WITH_REGISTRY(a_retry_after_of_an_hour_fails_the_push_at_once),
		WITH_REGISTRY(retry_after_can_be_a_date),
		cmocka_unit_test(retry_after_is_honoured),
		cmocka_unit_test(without_retry_after_the_attempts_are_limited),
		cmocka_unit_test(only_retryable_statuses_are_retried),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
