// links: http
/*
 * Tests the HTTP server with clients that use real sockets. In tests that freeze the clock,
 * advancing the clock by 0 ms just lets the server handle pending events.
 */
#include "base/buf.h"
#include "base/listen.h"
#include "base/str.h"
#include "proto/http/server.h"
#include "tests/unit/loop_time.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <sys/resource.h>
#include <sys/un.h>
#include <time.h>

#include <cmocka.h>

enum {
	WAIT_LIMIT_S = 60,                          /* RUN_UNTIL fails after this long */
	USE_DEFAULT_TIMEOUT = 0,                    /* selects the server's default of 60 seconds */
	LONG_TIMEOUT_MS = 10 * WAIT_LIMIT_S * 1000, /* never expires during a test */
	MAX_CONNECTIONS = 2,
	MAX_HEAD_BYTES = 256, /* the size limit for the request line plus the headers */
	LARGE_BODY_BYTES = 32 << 20,
};

static struct {
	uv_loop_t loop;
	struct http_server *server;
	struct sockaddr_storage address;
	socklen_t address_size;
	struct http_request *last_request; /* the last request to reach the handler */
	unsigned n_connections;
	/* These two counters cover only requests that have an on_end callback. */
	unsigned n_requests_started, n_requests_ended;
	size_t n_zeros_written;
	const char *overload;   /* the last one reported */
	struct sw_buf received; /* what the client has read */
} fixture;

static const char zeros[16 << 10];

#define RUN_UNTIL(condition)                                            \
	for (time_t deadline = time(NULL) + WAIT_LIMIT_S; !(condition); \
	     uv_run(&fixture.loop, UV_RUN_NOWAIT))                      \
	assert_true(time(NULL) < deadline)

static void request_on_body(struct http_request *r, const char *body, size_t n, void *arg)
{
	(void)arg;
	if (http_query(r, "hijack") != NULL)
		http_hijack(r, http_header(r, "upgrade"), NULL);
	else
		http_reply(r, 200, NULL, body, n);
}

static void request_on_data(struct http_request *r, const void *p, size_t n, void *arg)
{
	(void)arg;
	http_write(r, p, n);
}

static void request_on_data_end(struct http_request *r, void *arg)
{
	(void)arg;
	http_finish(r);
}

/*
 * Writes zeros until the output queue is full. Finishes the response once LARGE_BODY_BYTES
 * bytes have been written in total.
 */
static void write_zeros(struct http_request *r, void *arg)
{
	(void)arg;
	while (fixture.n_zeros_written < LARGE_BODY_BYTES) {
		fixture.n_zeros_written += sizeof zeros;
		if (!http_write(r, zeros, sizeof zeros))
			return;
	}
	http_finish(r);
}

static void request_on_end(struct http_request *r, void *arg)
{
	(void)r, (void)arg;
	fixture.n_requests_ended++;
}

/*
 * The path selects the behavior:
 *
 *   /later    leaves the request for the test to answer
 *   /body     echoes a body of up to 8 bytes; with ?hijack, discards the body, takes over the
 *             connection, and echoes whatever follows
 *   /stream   echoes the body as it arrives; with ?paused, starts paused
 *   /flood    sends a large body filled with zeros
 *
 * For any other path, the server echoes one of the following, in order of preference:
 *
 *   1. a second value for the query parameter "q" (the B in ?q=A&q=B)
 *   2. the value of the header X
 *   3. the path itself
 *
 * With ?header=VALUE, that response also has the header "X: VALUE".
 */
static void server_on_request(struct http_request *r, void *arg)
{
	static const struct http_request_ops ops = {
		request_on_body, request_on_data, request_on_data_end, write_zeros, request_on_end};
	const char *path = http_path(r);

	fixture.last_request = r;
	if (sw_streq(path, "/later"))
		return;
	fixture.n_requests_started++;
	http_set_ops(r, &ops, arg);
	if (sw_streq(path, "/body")) {
		http_read_body(r, 8);
	} else if (sw_streq(path, "/stream")) {
		http_stream_body(r);
		http_begin_stream(r, 200, NULL);
		http_set_paused(r, http_query(r, "paused") != NULL);
	} else if (sw_streq(path, "/flood")) {
		http_begin_stream(r, 200, NULL);
		write_zeros(r, arg);
	} else {
		const char *text = http_query_nth(r, "q", 1) ?: http_header(r, "x") ?: path;

		if (http_query(r, "header") != NULL)
			http_add_header(r, "X", http_query(r, "header"));
		http_reply(r, 200, NULL, text, strlen(text));
	}
}

static void server_on_connection_count_changed(unsigned n, void *arg)
{
	(void)arg;
	fixture.n_connections = n;
}

static bool server_is_stream(const struct http_request *r, void *arg)
{
	(void)arg;
	return sw_streq(http_path(r), "/stream");
}

static void server_on_overload(const char *message, void *arg)
{
	(void)arg;
	fixture.overload = message;
}

/* `n_places` is for streams, and again for short requests. */
static void start_limited_server(int family, uint64_t timeout_ms, unsigned n_connections,
				 unsigned n_places)
{
	struct http_server_options o = {.on_request = server_on_request,
					.on_overload = server_on_overload,
					.is_stream = server_is_stream,
					.max_streams = n_places,
					.max_short_requests = n_places,
					.on_connection_count_changed =
						server_on_connection_count_changed,
					.max_connections = n_connections,
					.max_head_bytes = MAX_HEAD_BYTES,
					.timeout_ms = timeout_ms};
	sw_autofree char *path = sw_asprintf("/tmp/test_http.%d", getpid());
	int fd;

	memset(&fixture, 0, sizeof fixture);
	fixture.received.max = 2 * LARGE_BODY_BYTES;
	uv_loop_init(&fixture.loop);
	assert_int_equal(family == AF_UNIX ? sw_listen_unix(path, 0600, &fd, NULL)
					   : sw_listen_tcp("127.0.0.1:0", &fd, NULL),
			 0);
	assert_int_equal(sw_socket_port(fd) == 0, family == AF_UNIX);
	fixture.address_size = sizeof fixture.address;
	getsockname(fd, (struct sockaddr *)&fixture.address, &fixture.address_size);
	fixture.server = http_server_new(&fixture.loop, &o);
	http_server_listen(fixture.server, fd);
}

static void start_server(int family, uint64_t timeout_ms)
{
	start_limited_server(family, timeout_ms, MAX_CONNECTIONS, 0);
}

static void stop_server(void)
{
	http_server_close(fixture.server, NULL, NULL);
	uv_run(&fixture.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&fixture.loop), 0);
	assert_int_equal(fixture.n_requests_started, fixture.n_requests_ended);
	sw_buf_fini(&fixture.received);
	if (fixture.address.ss_family == AF_UNIX)
		unlink(((struct sockaddr_un *)&fixture.address)->sun_path);
}

static int connect_client(const char *request)
{
	int fd = socket(fixture.address.ss_family, SOCK_STREAM, 0);

	assert_int_equal(connect(fd, (struct sockaddr *)&fixture.address, fixture.address_size), 0);
	assert_int_equal(write(fd, request, strlen(request)), strlen(request));
	return fd;
}

/* Adds the available bytes to `fixture.received`. Returns true at the end of the input. */
static bool read_and_check_eof(int fd)
{
	char bytes[64 << 10];
	ssize_t n = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT);

	assert_true(n >= 0 ? sw_buf_add(&fixture.received, bytes, (size_t)n) : errno == EAGAIN);
	return n == 0;
}

/* Returns everything that the server sends until it closes the connection. Closes `owned_fd`. */
static const char *read_response(int owned_fd)
{
	sw_buf_reset(&fixture.received);
	RUN_UNTIL(read_and_check_eof(owned_fd));
	close(owned_fd);
	return sw_buf_str(&fixture.received);
}

/* Sends the request on a new connection, and returns the response. */
static const char *exchange(const char *request)
{
	int fd = connect_client(request);

	shutdown(fd, SHUT_WR);
	return read_response(fd);
}

static int status_of(const char *response)
{
	return atoi(sw_skip_prefix(response, "HTTP/1.1 ") ?: "");
}

#define HTTP11    " HTTP/1.1\r\n"
#define OK        "HTTP/1.1 200 OK\r\n"
#define CHUNKED   "Transfer-Encoding: chunked\r\n\r\n"
#define LENGTH(n) "Content-Length: " #n "\r\n\r\n"
#define UPGRADE   "Connection: Upgrade\r\nUpgrade: tcp\r\n"

static void valid_requests_are_answered(void **state)
{
	static const char *const cases[][2] = {
		{"GET /a%2Fb+" HTTP11 "\r\n", OK LENGTH(5) "/a/b+"},
		{"GET /?q=1&&z&q=a+%26=" HTTP11 "\r\n", OK LENGTH(4) "a &="},
		{"GET /" HTTP11 "Empty:\r\nX:  y z \r\n\r\n", OK LENGTH(3) "y z"},
		{"GET /?header=a%0d%0ab" HTTP11 "\r\n", OK "X: a  b\r\n" LENGTH(1) "/"},
		{"HEAD /a" HTTP11 "\r\nGET /b" HTTP11 "\r\n", OK LENGTH(2) OK LENGTH(2) "/b"},
		{"GET /a" HTTP11 UPGRADE "\r\nGET /b" HTTP11 "\r\n",
		 OK LENGTH(2) "/a" OK LENGTH(2) "/b"},
		{"POST /body" HTTP11 "\r\n", OK LENGTH(0)},
		{"POST /body" HTTP11 LENGTH(2) "abGET /" HTTP11 "\r\n",
		 OK LENGTH(2) "ab" OK LENGTH(1) "/"},
		{"POST /body" HTTP11 CHUNKED "1\r\na\r\n1\r\nb\r\n0\r\nX: y\r\n\r\nGET /" HTTP11
		 "\r\n",
		 OK LENGTH(2) "ab" OK LENGTH(1) "/"},
		{"POST /body" HTTP11 "Expect: 100-continue\r\n" LENGTH(1) "a",
		 "HTTP/1.1 100 Continue\r\n\r\n" OK LENGTH(1) "a"},
		/* An unread body must not be parsed as the next request. */
		{"POST /" HTTP11 LENGTH(18) "GET /" HTTP11 "\r\n",
		 OK "Connection: close\r\n" LENGTH(1) "/"},
		{"POST /stream" HTTP11 LENGTH(2) "ab", OK CHUNKED "2\r\nab\r\n0\r\n\r\n"},
		{"POST /stream" HTTP11 LENGTH(3) "ab", OK CHUNKED "2\r\nab\r\n"},
		{"POST /stream HTTP/1.0\r\n" LENGTH(2) "ab", OK "Connection: close\r\n\r\nab"},
		{"POST /body?hijack" HTTP11 UPGRADE LENGTH(2) "{}raw",
		 "HTTP/1.1 101 Switching Protocols\r\n" UPGRADE "\r\nraw"},
		{"POST /body?hijack" HTTP11 "\r\nraw", OK "\r\nraw"},
		{"GET /a" HTTP11 "Connection: close\r\n\r\nGET /b" HTTP11 "\r\n",
		 OK "Connection: close\r\n" LENGTH(2) "/a"},
		{"GET /?q=1&q&=%zz" HTTP11 "\r\n", OK LENGTH(0)},
		{"GET /?Q=1&q=2&%71=3" HTTP11 "\r\n", OK LENGTH(1) "3"},
		{"GET /" HTTP11 "X: a\t\r\nX: b\r\n\r\n", OK LENGTH(1) "a"},
		{"POST /body" HTTP11 LENGTH(8) "12345678", OK LENGTH(8) "12345678"},
		{"POST /body" HTTP11 "Expect: 100-continue\r\n" LENGTH(8) "12345678",
		 "HTTP/1.1 100 Continue\r\n\r\n" OK LENGTH(8) "12345678"},
		{"GET /a HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
		 OK "Connection: close\r\n" LENGTH(2) "/a"},
		{"HEAD /stream" HTTP11 LENGTH(2) "ab", OK CHUNKED},
		{"POST /body HTTP/1.0\r\nExpect: 100-continue\r\n" LENGTH(1) "a",
		 OK "Connection: close\r\n" LENGTH(1) "a"},
	};

	(void)state;
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	for (size_t i = 0; i < SW_COUNT(cases); i++)
		assert_string_equal(exchange(cases[i][0]), cases[i][1]);
	stop_server();
}

static void invalid_requests_are_refused(void **state)
{
	sw_autofree char *long_head = sw_asprintf("GET /" HTTP11 "X: %0300d\r\n\r\n", 0);
	const struct {
		int status;
		const char *request;
	} cases[] = {
		{400, "\x16\x03\x01"},
		{400, "GET /" HTTP11 "X: half"},
		{400, "GET /" HTTP11 "X: a\rY: b\r\n\r\n"},
		{400, "GET /" HTTP11 "Host: a\r\nhost: b\r\n\r\n"},
		{400, "GET /%00" HTTP11 "\r\n"},
		{400, "GET /?a=%f" HTTP11 "\r\n"},
		{400, "GET http://a/" HTTP11 "\r\n"},
		{400, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"},
		{400, "POST /body" HTTP11 "Content-Length: 1\r\n" CHUNKED "0\r\n\r\n"},
		{400, "POST /body" HTTP11 CHUNKED "x\r\n"},
		{400, "POST /body" HTTP11 LENGTH(2) "a"},
		{413, "POST /body" HTTP11 "Expect: 100-continue\r\n" LENGTH(9)},
		{413, "POST /body" HTTP11 CHUNKED "9\r\n123456789\r\n"},
		{431, long_head},
		{400, "GET / HTTP/2.0\r\n\r\n"},
		{400, "GET /?%zz=1" HTTP11 "\r\n"},
	};

	(void)state;
	start_server(AF_INET, USE_DEFAULT_TIMEOUT);
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		if (status_of(exchange(cases[i].request)) != cases[i].status)
			fail_msg("%s: %s", cases[i].request, fixture.received.data);
		RUN_UNTIL(fixture.n_connections == 0);
	}
	stop_server();
}

static void a_malformed_chunk_is_refused_at_once(void **state)
{
	const char *response;

	(void)state;
	start_server(AF_UNIX, LONG_TIMEOUT_MS);
	response = read_response(connect_client("POST /body" HTTP11 CHUNKED "x\r\n"));
	assert_int_equal(status_of(response), 400);
	assert_non_null(strstr(response, "Connection: close\r\n"));
	assert_non_null(strstr(response, "malformed HTTP request: "));
	stop_server();
}

static void the_header_size_limit_does_not_apply_to_the_body(void **state)
{
	sw_autofree char *request =
		sw_asprintf("POST /stream HTTP/1.0\r\nX: %0205d\r\n" LENGTH(300) "%0300d", 0, 1);
	sw_autofree char *expected = sw_asprintf(OK "Connection: close\r\n\r\n%0300d", 1);

	(void)state;
	assert_int_equal(strlen(request), MAX_HEAD_BYTES + 300);
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	assert_string_equal(exchange(request), expected);
	stop_server();
}

static void silent_clients_are_dropped(void **state)
{
	(void)state;
	start_server(AF_UNIX, 20);
	assert_string_equal(read_response(connect_client("")), "");
	assert_int_equal(status_of(read_response(connect_client("GET /"))), 408);
	assert_int_equal(status_of(read_response(connect_client("POST /body" HTTP11 LENGTH(2)))),
			 408);
	stop_server();
}

static void the_number_of_connections_is_limited(void **state)
{
	sw_autoclose int first_fd = -1, second_fd = -1;

	(void)state;
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	first_fd = connect_client("GET /stream?paused" HTTP11 "\r\n");
	second_fd = connect_client("");
	assert_int_equal(status_of(exchange("GET /" HTTP11 "\r\n")), 503);
	assert_string_equal(fixture.overload, "too many connections: try again later");
	sw_close_fd(&second_fd);
	RUN_UNTIL(fixture.n_connections == 1);
	assert_int_equal(status_of(exchange("GET /" HTTP11 "\r\n")), 200);
	assert_true(first_fd >= 0 && fixture.n_requests_ended < fixture.n_requests_started);
	stop_server();
}

static void streams_leave_room_for_short_requests(void **state)
{
	sw_autoclose int stream_fd = -1;

	(void)state;
	start_limited_server(AF_UNIX, USE_DEFAULT_TIMEOUT, /* n_connections */ 9, /* n_places */ 1);
	stream_fd = connect_client("GET /stream?paused" HTTP11 "\r\n");
	RUN_UNTIL(fixture.n_requests_started == 1);
	assert_int_equal(status_of(exchange("GET /" HTTP11 "\r\n")), 200);
	assert_null(fixture.overload);
	assert_int_equal(status_of(exchange("GET /stream" HTTP11 "\r\n")), 503);
	assert_string_equal(fixture.overload, "too many streams: try again later");
	sw_close_fd(&stream_fd);
	RUN_UNTIL(fixture.n_connections == 0);
	assert_int_equal(status_of(exchange("GET /stream" HTTP11 "\r\n")), 200);
	stop_server();
}

static void short_requests_take_turns(void **state)
{
	sw_autoclose int unread_fd = -1;
	int waiting_fd;

	(void)state;
	start_limited_server(AF_UNIX, LONG_TIMEOUT_MS, /* n_connections */ 9, /* n_places */ 1);
	unread_fd = connect_client("GET /flood" HTTP11 "\r\n");
	RUN_UNTIL(fixture.n_requests_started == 1);
	close(connect_client("GET /gives-up" HTTP11 "\r\n"));
	waiting_fd = connect_client("GET / HTTP/1.0\r\n\r\n");
	for (int i = 0; i < 100; i++)
		uv_run(&fixture.loop, UV_RUN_NOWAIT);
	assert_int_equal(fixture.n_requests_started, 1);
	sw_close_fd(&unread_fd);
	assert_int_equal(status_of(read_response(waiting_fd)), 200);
	assert_null(fixture.overload);
	stop_server();
}

static void a_short_request_does_not_wait_for_ever(void **state)
{
	sw_autoclose int unread_fd = -1;

	(void)state;
	start_limited_server(AF_UNIX, /* timeout_ms */ 50, /* n_connections */ 9, /* n_places */ 1);
	unread_fd = connect_client("GET /flood" HTTP11 "\r\n");
	RUN_UNTIL(fixture.n_requests_started == 1);
	assert_int_equal(status_of(exchange("GET /" HTTP11 "\r\n")), 503);
	assert_string_equal(fixture.overload, "too many requests are in progress: try again later");
	assert_true(unread_fd >= 0);
	stop_server();
}

static void a_slow_reader_throttles_the_handler(void **state)
{
	int fd;

	(void)state;
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	fd = connect_client("GET /flood HTTP/1.0\r\n\r\n");
	for (int i = 0; i < 1000; i++)
		uv_run(&fixture.loop, UV_RUN_NOWAIT);
	assert_in_range(fixture.n_zeros_written, 1, LARGE_BODY_BYTES / 2);
	read_response(fd);
	/* The body is all zero bytes, so strlen gives the size of the headers. */
	assert_int_equal(fixture.received.len - strlen(fixture.received.data), LARGE_BODY_BYTES);
	stop_server();
}

static void a_paused_handler_throttles_the_client(void **state)
{
	size_t n_bytes_sent = 0;
	int fd;

	(void)state;
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	fd = connect_client("POST /body?hijack" HTTP11 "\r\n");
	RUN_UNTIL(fixture.last_request != NULL);
	http_set_ops(fixture.last_request,
		     &(struct http_request_ops){.on_data = request_on_data,
						.on_data_end = request_on_data_end,
						.on_end = request_on_end},
		     NULL);
	http_set_paused(fixture.last_request, true);
	for (size_t i = 0; i < LARGE_BODY_BYTES / sizeof zeros; i++) {
		ssize_t n = send(fd, zeros, sizeof zeros, MSG_DONTWAIT);

		n_bytes_sent += n > 0 ? (size_t)n : 0;
		uv_run(&fixture.loop, UV_RUN_NOWAIT);
	}
	assert_in_range(n_bytes_sent, 1, LARGE_BODY_BYTES / 2);
	shutdown(fd, SHUT_WR);
	http_set_paused(fixture.last_request, false);
	read_response(fd);
	assert_int_equal(fixture.received.len - strlen(fixture.received.data), n_bytes_sent);
	stop_server();
}

static void a_hang_up_ends_an_idle_stream(void **state)
{
	(void)state;
	for (int i = 0; i < 2; i++) {
		int fd;

		start_server(i == 0 ? AF_UNIX : AF_INET, USE_DEFAULT_TIMEOUT);
		fd = connect_client("GET /stream?paused" HTTP11 "\r\n");
		RUN_UNTIL(!read_and_check_eof(fd) && fixture.received.len > 0);
		close(fd);
		RUN_UNTIL(fixture.n_requests_ended == 1);
		stop_server();
	}
}

static void a_request_without_an_on_end_callback_outlives_its_server(void **state)
{
	int fd;

	(void)state;
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	fd = connect_client("GET /later" HTTP11 "\r\n");
	RUN_UNTIL(fixture.last_request != NULL);
	stop_server();
	assert_string_equal(http_path(fixture.last_request), "/later");
	http_reply_text(take_ptr(&fixture.last_request), 200, "late");
	close(fd);
}

static void an_aborted_response_closes_the_connection_without_its_last_chunk(void **state)
{
	int fd;

	(void)state;
	start_server(AF_UNIX, LONG_TIMEOUT_MS);
	fd = connect_client("GET /later" HTTP11 "\r\n");
	RUN_UNTIL(fixture.last_request != NULL);
	http_begin_stream(fixture.last_request, 200, NULL);
	http_abort(fixture.last_request);
	assert_null(strstr(read_response(fd), "0\r\n\r\n"));
	stop_server();
}

/* Sends a request and waits until the handler has received it. Returns the client's socket. */
static int start_request(const char *request)
{
	int fd = connect_client(request);

	fixture.last_request = NULL;
	RUN_UNTIL(fixture.last_request != NULL);
	return fd;
}

static void send_text(int fd, const char *text)
{
	assert_int_equal(send(fd, text, strlen(text), MSG_NOSIGNAL), strlen(text));
	loop_time_advance(&fixture.loop, 0);
}

static void progress_extends_the_deadline_for_a_body_but_not_for_headers(void **state)
{
	int headers_fd, body_fd;

	(void)state;
	loop_time_freeze();
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	headers_fd = connect_client("GET /");
	body_fd = start_request("POST /body HTTP/1.0\r\n" LENGTH(2));
	loop_time_advance(&fixture.loop, 59999);
	send_text(headers_fd, "a");
	send_text(body_fd, "a");
	loop_time_advance(&fixture.loop, 1);
	assert_int_equal(status_of(read_response(headers_fd)), 408);
	/* This byte arrives in time, but the server stalls before reading it. */
	assert_int_equal(write(body_fd, "b", 1), 1);
	loop_time_advance(&fixture.loop, 100000);
	assert_int_equal(status_of(read_response(body_fd)), 200);
	stop_server();
	loop_time_resume();
}

static void a_body_gets_the_full_timeout_even_after_slow_headers(void **state)
{
	int fd;

	(void)state;
	loop_time_freeze();
	start_server(AF_UNIX, 1000);
	fd = connect_client("POST /body HTTP/1.0\r\n");
	RUN_UNTIL(fixture.n_connections == 1);
	loop_time_advance(&fixture.loop, 999);
	send_text(fd, LENGTH(1));
	RUN_UNTIL(fixture.last_request != NULL);
	loop_time_advance(&fixture.loop, 999);
	assert_int_equal(fixture.n_requests_ended, 0);
	send_text(fd, "a");
	assert_int_equal(status_of(read_response(fd)), 200);
	stop_server();
	loop_time_resume();
}

static void paused_uploads_and_hijacked_connections_have_no_deadline(void **state)
{
	static const char *const cases[][2] = {
		{"POST /body?hijack" HTTP11 "\r\n", OK "\r\na"},
		{"POST /stream?paused" HTTP11 LENGTH(1), OK CHUNKED "1\r\na\r\n0\r\n\r\n"},
	};

	(void)state;
	loop_time_freeze();
	start_server(AF_UNIX, 1000);
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		int fd = start_request(cases[i][0]);

		loop_time_advance(&fixture.loop, 100000);
		assert_int_equal(fixture.n_requests_ended, i);
		http_set_paused(fixture.last_request, false);
		send_text(fd, "a");
		shutdown(fd, SHUT_WR);
		assert_string_equal(read_response(fd), cases[i][1]);
	}
	stop_server();
	loop_time_resume();
}

static void a_client_is_dropped_only_when_it_stops_reading(void **state)
{
	sw_autofree char *body = sw_alloc(LARGE_BODY_BYTES / 4);
	sw_autoclose int fd = -1;

	(void)state;
	loop_time_freeze();
	start_server(AF_UNIX, 1000);
	fd = start_request("GET /later" HTTP11 "\r\n");
	http_reply(fixture.last_request, 200, NULL, body, LARGE_BODY_BYTES / 4);
	for (int i = 0; i < 4; i++) {
		loop_time_advance(&fixture.loop, 999);
		assert_true(read(fd, body, LARGE_BODY_BYTES / 4) > 0);
		loop_time_advance(&fixture.loop, 0);
		assert_int_equal(fixture.n_connections, 1);
	}
	loop_time_advance(&fixture.loop, 1000);
	assert_int_equal(fixture.n_connections, 0);
	stop_server();
	loop_time_resume();
}

static void a_closing_connection_lingers_for_five_seconds(void **state)
{
	sw_autoclose int fd = -1;

	(void)state;
	loop_time_freeze();
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	fd = connect_client("GET / HTTP/1.0\r\n\r\n");
	RUN_UNTIL(read_and_check_eof(fd));
	loop_time_advance(&fixture.loop, 4999);
	send_text(fd, "a");
	assert_int_equal(fixture.n_connections, 1);
	assert_int_equal(write(fd, "b", 1), 1);
	loop_time_advance(&fixture.loop, 1);
	assert_int_equal(fixture.n_connections, 0);
	stop_server();
	loop_time_resume();
}

static void a_slow_handler_does_not_shorten_the_timeout_of_the_next_request(void **state)
{
	int fd;

	(void)state;
	loop_time_freeze();
	start_server(AF_UNIX, 1000);
	fd = start_request("POST /later" HTTP11 LENGTH(1));
	fixture.n_requests_started++;
	http_set_ops(fixture.last_request, &(struct http_request_ops){.on_end = request_on_end},
		     NULL);
	http_read_body(fixture.last_request, 1);
	send_text(fd, "a");
	loop_time_advance(&fixture.loop, 999);
	http_reply(fixture.last_request, 200, NULL, "", 0);
	loop_time_advance(&fixture.loop, 0);
	loop_time_advance(&fixture.loop, 999);
	send_text(fd, "GET / HTTP/1.0\r\n\r\n");
	assert_string_equal(read_response(fd),
			    OK LENGTH(0) OK "Connection: close\r\n" LENGTH(1) "/");
	stop_server();
	loop_time_resume();
}

static void pausing_an_upload_restarts_its_timeout(void **state)
{
	int fd;

	(void)state;
	loop_time_freeze();
	start_server(AF_UNIX, 1000);
	fd = start_request("POST /stream HTTP/1.0\r\n" LENGTH(1));
	loop_time_advance(&fixture.loop, 0);
	http_set_paused(fixture.last_request, true);
	loop_time_advance(&fixture.loop, 0);
	loop_time_advance(&fixture.loop, 999);
	http_set_paused(fixture.last_request, false);
	loop_time_advance(&fixture.loop, 0);
	loop_time_advance(&fixture.loop, 999);
	assert_int_equal(fixture.n_requests_ended, 0);
	loop_time_advance(&fixture.loop, 1);
	assert_int_equal(fixture.n_requests_ended, 1);
	close(fd);
	stop_server();
	loop_time_resume();
}

static void a_full_output_queue_accepts_writes_again_once_it_has_drained(void **state)
{
	enum { QUEUE_SIZE = 256 << 10 };
	sw_autofree char *bytes = sw_alloc(QUEUE_SIZE);
	sw_autoclose int fd = -1;

	(void)state;
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	fd = start_request("GET /later HTTP/1.0\r\n\r\n");
	http_begin_stream(fixture.last_request, 200, NULL);
	RUN_UNTIL(!read_and_check_eof(fd) && fixture.received.len > 0);
	sw_buf_reset(&fixture.received);
	assert_true(http_write(fixture.last_request, bytes, QUEUE_SIZE - 1));
	assert_false(http_write(fixture.last_request, bytes, 1));
	RUN_UNTIL(!read_and_check_eof(fd) && fixture.received.len == QUEUE_SIZE);
	assert_true(http_write(fixture.last_request, bytes, 1));
	http_abort(fixture.last_request);
	stop_server();
}

static void a_client_that_shuts_down_its_reading_side_is_dropped(void **state)
{
	sw_autoclose int fd = -1;

	(void)state;
	start_server(AF_UNIX, LONG_TIMEOUT_MS);
	fd = start_request("GET /later" HTTP11 "\r\n");
	shutdown(fd, SHUT_RD);
	http_reply_text(fixture.last_request, 200, "unwanted");
	RUN_UNTIL(fixture.n_connections == 0);
	stop_server();
}

static void a_request_can_be_hijacked_and_aborted_after_its_client_has_gone(void **state)
{
	(void)state;
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	close(start_request("POST /later" HTTP11 LENGTH(1)));
	RUN_UNTIL(fixture.n_connections == 0);
	http_hijack(fixture.last_request, "tcp", NULL);
	assert_false(http_write(fixture.last_request, "a", 1));
	http_abort(take_ptr(&fixture.last_request));
	stop_server();
}

static void only_the_first_response_to_a_request_is_sent(void **state)
{
	int fd;

	(void)state;
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	fd = start_request("GET /later" HTTP11 "\r\n");
	http_reply(fixture.last_request, 200, NULL, "a", 1);
	http_reply(fixture.last_request, 500, NULL, "b", 1);
	shutdown(fd, SHUT_WR);
	assert_string_equal(read_response(fd), OK LENGTH(1) "a");
	stop_server();
}

static void a_response_that_has_begun_is_not_interrupted_by_100_continue(void **state)
{
	int fd;

	(void)state;
	loop_time_freeze();
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	fd = start_request("POST /later" HTTP11 "Expect: 100-continue\r\n" LENGTH(1) "a");
	fixture.n_requests_started++;
	http_set_ops(fixture.last_request,
		     &(struct http_request_ops){.on_data_end = request_on_data_end,
						.on_end = request_on_end},
		     NULL);
	http_begin_stream(fixture.last_request, 200, NULL);
	http_stream_body(fixture.last_request);
	assert_string_equal(read_response(fd), OK "Connection: close\r\n" CHUNKED "0\r\n\r\n");
	stop_server();
	loop_time_resume();
}

static void a_hijacked_connection_closes_when_its_response_ends(void **state)
{
	int fd;

	(void)state;
	start_server(AF_UNIX, LONG_TIMEOUT_MS);
	fd = start_request("GET /later" HTTP11 "\r\nGET /" HTTP11 "\r\n");
	http_hijack(fixture.last_request, NULL, NULL);
	http_finish(fixture.last_request);
	assert_string_equal(read_response(fd), OK "\r\n");
	stop_server();
}

static void statuses_204_and_304_have_no_body(void **state)
{
	(void)state;
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	for (int status = 204; status <= 304; status += 100) {
		int fd = start_request("GET /later" HTTP11 "\r\n");

		http_reply(fixture.last_request, status, "a/b", "body", 4);
		shutdown(fd, SHUT_WR);
		assert_string_equal(strchr(read_response(fd), '\n'), "\nContent-Type: a/b\r\n\r\n");
	}
	stop_server();
}

static void an_empty_write_does_not_end_a_stream(void **state)
{
	int fd;

	(void)state;
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	fd = start_request("POST /later" HTTP11 LENGTH(1));
	http_begin_stream(fixture.last_request, 200, NULL);
	assert_true(http_write(fixture.last_request, "", 0) &&
		    http_write(fixture.last_request, "0123456789", 10));
	http_finish(fixture.last_request);
	assert_string_equal(read_response(fd),
			    OK "Connection: close\r\n" CHUNKED "a\r\n0123456789\r\n0\r\n\r\n");
	stop_server();
}

static void the_rest_of_an_abandoned_upload_is_not_parsed_as_a_request(void **state)
{
	int fd;

	(void)state;
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	fd = start_request("POST /stream?paused" HTTP11 LENGTH(18) "GET /" HTTP11 "\r\n");
	http_finish(fixture.last_request);
	shutdown(fd, SHUT_WR);
	assert_string_equal(read_response(fd), OK CHUNKED "0\r\n\r\n");
	stop_server();
}

static void a_half_closed_client_still_gets_its_response(void **state)
{
	(void)state;
	loop_time_freeze();
	for (int use_tcp = 0; use_tcp <= 1; use_tcp++) {
		int fd;

		start_server(use_tcp ? AF_INET : AF_UNIX, USE_DEFAULT_TIMEOUT);
		fd = start_request("POST /later" HTTP11 LENGTH(2) "{}");
		http_set_ops(fixture.last_request,
			     &(struct http_request_ops){.on_data = request_on_data}, NULL);
		if (use_tcp)
			http_hijack(fixture.last_request, NULL, NULL);
		else
			http_begin_stream(fixture.last_request, 200, NULL);
		shutdown(fd, SHUT_WR);
		loop_time_advance(&fixture.loop, 0);
		http_write(fixture.last_request, "late", 4);
		http_finish(fixture.last_request);
		assert_non_null(strstr(read_response(fd), "\r\nlate"));
		stop_server();
	}
	loop_time_resume();
}

/* The first 16 connections over the limit receive a 503. Any further ones get no response. */
static void connections_far_over_the_limit_are_closed_at_once(void **state)
{
	int fds[MAX_CONNECTIONS + 16];

	(void)state;
	start_server(AF_UNIX, LONG_TIMEOUT_MS);
	for (size_t i = 0; i < SW_COUNT(fds); i++)
		fds[i] = connect_client("");
	assert_string_equal(read_response(connect_client("")), "");
	assert_int_equal(fixture.n_connections, SW_COUNT(fds));
	for (size_t i = 0; i < SW_COUNT(fds); i++)
		close(fds[i]);
	stop_server();
}

static void no_connection_is_accepted_while_descriptors_are_exhausted(void **state)
{
	struct rlimit limit;
	int fd;

	(void)state;
	loop_time_freeze();
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	fd = connect_client("GET / HTTP/1.0\r\n\r\n");
	getrlimit(RLIMIT_NOFILE, &limit);
	setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, limit.rlim_max});
	loop_time_advance(&fixture.loop, 0);
	setrlimit(RLIMIT_NOFILE, &limit);
	loop_time_advance(&fixture.loop, 1);
	assert_int_equal(fixture.n_connections, 0);
	loop_time_advance(&fixture.loop, 100); /* the server's retry interval */
	assert_int_equal(status_of(read_response(fd)), 200);
	stop_server();
	loop_time_resume();
}

static void server_on_refusal(struct http_request *r, int status, const char *message, void *arg)
{
	(void)message;
	http_reply(r, status, NULL, arg, strlen(arg));
}

static void server_on_closed(void *arg)
{
	*(bool *)arg = true;
}

static void a_server_can_restart_with_custom_headers_and_error_format(void **state)
{
	const struct http_server_options o = {
		.on_refusal = server_on_refusal, .arg = (char *)"{}", .headers = "A: b\r\n"};
	bool closed = false;
	int fd;

	(void)state;
	start_server(AF_UNIX, USE_DEFAULT_TIMEOUT);
	http_server_close(fixture.server, server_on_closed, &closed);
	uv_run(&fixture.loop, UV_RUN_DEFAULT);
	assert_true(closed);
	assert_int_equal(
		sw_listen_unix(((struct sockaddr_un *)&fixture.address)->sun_path, 0600, &fd, NULL),
		0);
	fixture.server = http_server_new(&fixture.loop, &o);
	http_server_listen(fixture.server, fd);
	assert_string_equal(
		exchange("?"),
		"HTTP/1.1 400 Bad Request\r\nA: b\r\nConnection: close\r\n" LENGTH(2) "{}");
	stop_server();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(valid_requests_are_answered),
		cmocka_unit_test(invalid_requests_are_refused),
		cmocka_unit_test(a_malformed_chunk_is_refused_at_once),
		cmocka_unit_test(the_header_size_limit_does_not_apply_to_the_body),
		cmocka_unit_test(silent_clients_are_dropped),
		cmocka_unit_test(the_number_of_connections_is_limited),
		cmocka_unit_test(streams_leave_room_for_short_requests),
		cmocka_unit_test(short_requests_take_turns),
		cmocka_unit_test(a_short_request_does_not_wait_for_ever),
		cmocka_unit_test(a_slow_reader_throttles_the_handler),
		cmocka_unit_test(a_paused_handler_throttles_the_client),
		cmocka_unit_test(a_hang_up_ends_an_idle_stream),
		cmocka_unit_test(a_request_without_an_on_end_callback_outlives_its_server),
		cmocka_unit_test(an_aborted_response_closes_the_connection_without_its_last_chunk),
		cmocka_unit_test(progress_extends_the_deadline_for_a_body_but_not_for_headers),
		cmocka_unit_test(paused_uploads_and_hijacked_connections_have_no_deadline),
		cmocka_unit_test(a_client_is_dropped_only_when_it_stops_reading),
		cmocka_unit_test(a_closing_connection_lingers_for_five_seconds),
		cmocka_unit_test(a_slow_handler_does_not_shorten_the_timeout_of_the_next_request),
		cmocka_unit_test(pausing_an_upload_restarts_its_timeout),
		cmocka_unit_test(a_full_output_queue_accepts_writes_again_once_it_has_drained),
		cmocka_unit_test(a_client_that_shuts_down_its_reading_side_is_dropped),
		cmocka_unit_test(a_request_can_be_hijacked_and_aborted_after_its_client_has_gone),
		cmocka_unit_test(only_the_first_response_to_a_request_is_sent),
		cmocka_unit_test(a_response_that_has_begun_is_not_interrupted_by_100_continue),
		cmocka_unit_test(a_hijacked_connection_closes_when_its_response_ends),
		cmocka_unit_test(statuses_204_and_304_have_no_body),
		cmocka_unit_test(an_empty_write_does_not_end_a_stream),
		cmocka_unit_test(the_rest_of_an_abandoned_upload_is_not_parsed_as_a_request),
		cmocka_unit_test(a_half_closed_client_still_gets_its_response),
		cmocka_unit_test(connections_far_over_the_limit_are_closed_at_once),
		cmocka_unit_test(no_connection_is_accepted_while_descriptors_are_exhausted),
		cmocka_unit_test(a_server_can_restart_with_custom_headers_and_error_format),
		cmocka_unit_test(a_body_gets_the_full_timeout_even_after_slow_headers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
