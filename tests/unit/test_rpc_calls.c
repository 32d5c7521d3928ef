// links: rpc
/*
 * Tests malformed requests and replies, the ways in which an RPC call can end, and health checks.
 * The clock moves only when a test calls advance_clock().
 *
 * The helpers come from rpc_connections.h:
 * - start_held_call starts a call that the server leaves unanswered. It returns the client's
 *   stream, and stores the server's stream in w->unanswered_stream.
 * - RUN_UNTIL runs the loop until a condition holds.
 * - expect_calls_ended waits until the given number of calls have ended, and checks the last call's
 *   error code and message.
 */
#include "tests/unit/rpc_connections.h"

/* ---- Replies ---- */

static void a_paused_reader_gets_its_messages_before_the_call_ends(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	struct rpc_stream *s = start_held_call(w);

	rpc_stream_set_paused(s, true);
	reply_with_text(w->unanswered_stream, "last words");
	RUN_UNTIL(w->n_ended_client_calls > 0 || s->got_trailers);
	advance_clock(w, 0);
	assert_int_equal(w->n_client_messages + w->n_half_closes + w->n_ended_client_calls, 0);
	rpc_stream_set_paused(s, false);
	expect_calls_ended(w, 1, 0, "");
	assert_int_equal(w->bytes_received, 10);
}

static void a_unary_call_needs_exactly_one_valid_reply(void **state)
{
	static const struct {
		int n_replies;
		const char *bytes, *error;
	} cases[] = {{0, "", "without a reply"},
		     {2, "", "a second one"},
		     {1, "\xff", "can't be decoded"}};
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	for (unsigned i = 0; i < SW_COUNT(cases); i++) {
		start_unary_call(w, &methods[SLOW], "", 0);
		RUN_UNTIL(w->n_dispatched_calls > i);
		for (int k = 0; k < cases[i].n_replies; k++)
			assert_true(rpc_stream_send_packed(w->unanswered_stream, cases[i].bytes,
							   strlen(cases[i].bytes)));
		rpc_stream_finish(w->unanswered_stream, NULL);
		expect_calls_ended(w, i + 1, SW_EINTERNAL, cases[i].error);
	}
}

static void non_grpc_http_replies_are_errors(void **state)
{
	static const struct {
		const char *status;
		int code;
	} cases[] = {{"200", SW_EINTERNAL}, {"400", SW_EINTERNAL}, {"401", SW_EAUTH},
		     {"403", SW_EDENIED},   {"404", SW_EUNSUPP},   {"429", SW_EUNAVAIL},
		     {"503", SW_EUNAVAIL},  {"500", SW_EUNKNOWN}};
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	for (unsigned i = 0; i < SW_COUNT(cases); i++) {
		nghttp2_nv status = {(uint8_t *)":status", (uint8_t *)cases[i].status, 7, 3, 0};

		start_held_call(w);
		nghttp2_submit_response(w->unanswered_stream->conn->h2, w->unanswered_stream->id,
					&status, 1, NULL);
		conn_schedule_flush(w->unanswered_stream->conn);
		expect_calls_ended(w, i + 1, cases[i].code, "the server");
	}
}

/* Fills `nv` from a NULL-terminated list of names and values. Returns the number of headers. */
static size_t make_headers(nghttp2_nv *nv, const char *const *names_and_values)
{
	size_t n = 0;

	for (; *names_and_values != NULL; names_and_values += 2)
		nv[n++] =
			(nghttp2_nv){(uint8_t *)names_and_values[0], (uint8_t *)names_and_values[1],
				     strlen(names_and_values[0]), strlen(names_and_values[1]), 0};
	return n;
}

static void the_status_from_a_third_party_grpc_server_is_understood(void **state)
{
	static const struct {
		const char *headers[7];
		int code;
		const char *text;
	} cases[] = {
		{{":status", "200", "grpc-status", "5"}, SW_ENOTFOUND, "the server gave no reason"},
		{{":status", "503", "grpc-status", "5", "grpc-message", "a%20b"},
		 SW_ENOTFOUND,
		 "a b"},
		{{":status", "200", "grpc-status", "5", "swarm-code", "E"}, SW_ENOTFOUND, ""},
		{{":status", "200", "grpc-status", "5", "grpc-stat", "0"}, SW_ENOTFOUND, ""},
		{{":status", "200", "grpc-status", ""}, SW_EINTERNAL, "without a status"},
		{{":status", "200", "grpc-status", "ok"}, SW_EINTERNAL, "without a status"},
		{{":status", "200", "grpc-status", "00000000"}, SW_EINTERNAL, "without a status"},
		{{":status", "502"}, SW_EUNAVAIL, "HTTP status 502"},
		{{":status", "504"}, SW_EUNAVAIL, "HTTP status 504"},
	};
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	nghttp2_nv nv[3];

	for (unsigned i = 0; i < SW_COUNT(cases); i++) {
		start_held_call(w);
		nghttp2_submit_response(w->unanswered_stream->conn->h2, w->unanswered_stream->id,
					nv, make_headers(nv, cases[i].headers), NULL);
		conn_schedule_flush(w->unanswered_stream->conn);
		expect_calls_ended(w, i + 1, cases[i].code, cases[i].text);
	}
}

/* ---- Requests and headers ---- */

/* Sends a request without a body. `extra_headers` alternates between names and values. */
static void send_headers(struct world *w, struct conn *c, const char *method,
			 const char *const *extra_headers)
{
	struct rpc_stream *s = stream_new(c->reactor, RPC_MAX_MESSAGE_BYTES);
	nghttp2_nv nv[10];
	size_t n = make_headers(nv, (const char *[]){":method", method, ":scheme", "https",
						     ":authority", "swarm", ":path",
						     methods[BIDI].path, NULL});

	s->method = &methods[BIDI];
	s->phase = PHASE_OPEN;
	rpc_stream_set_ops(s, &client_ops, w);
	stream_attach(s, c);
	s->id = nghttp2_submit_request(c->h2, NULL, nv, n + make_headers(nv + n, extra_headers),
				       NULL, s);
	conn_schedule_flush(c);
}

#define GRPC_CONTENT_TYPE "content-type", "application/grpc"

static void only_grpc_post_requests_are_served(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	struct conn *c = start_held_call(w)->conn;

	send_headers(w, c, "GET", (const char *[]){GRPC_CONTENT_TYPE, NULL});
	expect_calls_ended(w, 1, SW_EINVAL, "not a gRPC request");
	send_headers(w, c, "POST", (const char *[]){NULL});
	expect_calls_ended(w, 2, SW_EINVAL, "not a gRPC request");
	send_headers(w, c, "POST", (const char *[]){"content-type", "text/plain", NULL});
	expect_calls_ended(w, 3, SW_EINVAL, "not a gRPC request");
	send_headers(w, c, "POST",
		     (const char *[]){"content-type", "application/grpc+proto", NULL});
	expect_calls_ended(w, 4, 0, "");
}

/*
 * A manager may forward a call on behalf of another caller. If one of the swarm-* headers is
 * missing, the call counts as the manager's own.
 */
static void a_forwarded_call_needs_all_three_forwarding_headers(void **state)
{
	static const struct {
		const char *headers[9];
		enum rpc_role role;
	} cases[] = {
		{{GRPC_CONTENT_TYPE, "swarm-forwarded", "1", "swarm-role", "local", "swarm-caller",
		  "x"},
		 RPC_ROLE_LOCAL},
		{{GRPC_CONTENT_TYPE, "swarm-role", "local", "swarm-caller", "x"}, RPC_ROLE_MANAGER},
		{{GRPC_CONTENT_TYPE, "swarm-forwarded", "1", "swarm-caller", "x"},
		 RPC_ROLE_MANAGER},
		{{GRPC_CONTENT_TYPE, "swarm-forwarded", "1", "swarm-role", "local"},
		 RPC_ROLE_MANAGER},
	};
	struct world *w = start_server_and_channel(state, PKI_OU_MANAGER);
	struct conn *c = start_held_call(w)->conn;

	for (unsigned i = 0; i < SW_COUNT(cases); i++) {
		send_headers(w, c, "POST", cases[i].headers);
		expect_calls_ended(w, i + 1, 0, "");
		assert_int_equal(w->caller_role, cases[i].role);
	}
	send_headers(w, c, "POST",
		     (const char *[]){GRPC_CONTENT_TYPE, "swarm-forwarded", "1", "swarm-role",
				      "no-such-role", "swarm-caller", "x", NULL});
	expect_calls_ended(w, 5, SW_EAUTH, "the caller's role is none");
}

static void metadata_excludes_transport_headers_and_is_limited_in_size(void **state)
{
	static const char *const names[] = {
		"te",     "user-agent", "grpc-encoding", "grpc-accept-encoding", "accept-encoding",
		":scheme"};
	static const char filler[RPC_MAX_HEADER_BYTES];
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	start_held_call(w);
	for (size_t i = 0; i < SW_COUNT(names); i++) {
		assert_true(stream_receive_header(w->unanswered_stream, names[i], strlen(names[i]),
						  "x", 1));
		assert_null(rpc_stream_metadata(w->unanswered_stream, names[i]));
	}
	/*
	 * This header brings the total size to exactly the limit. The 33 bytes are its one-byte
	 * name and HTTP/2's overhead of 32 bytes per header.
	 */
	assert_true(stream_receive_header(w->unanswered_stream, "t", 1, filler,
					  RPC_MAX_HEADER_BYTES -
						  w->unanswered_stream->headers_size - 33));
	assert_non_null(rpc_stream_metadata(w->unanswered_stream, "t"));
	assert_false(stream_receive_header(w->unanswered_stream, "u", 1, "", 0));
}

static void extreme_header_values_are_converted_correctly(void **state)
{
	static const struct {
		uint64_t ms;
		const char *text;
	} timeouts[] = {{99999999, "99999999m"}, {100000000, "100000S"}, {UINT64_MAX, "99999999S"}};
	sw_autofree char *truncated = grpc_message_decode("a%41", 3),
			 *with_nul = grpc_message_decode("a%00b", 5);
	char text[16];
	uint64_t ms;

	(void)state;
	assert_string_equal(truncated, "a%4");
	assert_string_equal(with_nul, "a%00b");
	/* Looking up an error code by only the start of its name finds nothing. */
	assert_int_equal(error_code_by_name(sw_code_name(SW_ENOTFOUND), 3), 0);
	for (size_t i = 0; i < SW_COUNT(timeouts); i++) {
		grpc_timeout_format(timeouts[i].ms, text);
		assert_string_equal(text, timeouts[i].text);
	}
	assert_false(grpc_timeout_parse("000000001S", 10, &ms));
	assert_true(grpc_timeout_parse("6000000H", 8, &ms));
	assert_int_equal(ms, 100 * DAY_MS);
}

/* ---- How calls end ---- */

static void nothing_is_sent_after_a_call_has_finished(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	struct rpc_stream *s = start_held_call(w);

	assert_true(send_reply(w->unanswered_stream, 7));
	rpc_stream_finish(w->unanswered_stream, &(struct sw_error){.msg = "not an error"});
	assert_true(send_reply(w->unanswered_stream, 1) &&
		    rpc_stream_send_packed(w->unanswered_stream, "", 0));
	stream_send_ignoring_queue_limit(w->unanswered_stream, "", 0);
	stream_finish_with_error(w->unanswered_stream, &(struct sw_error){.code = SW_EIO});
	reply_with_text(w->unanswered_stream, "again");
	RUN_UNTIL(w->n_ended_client_calls == 1 && w->n_ended_server_calls == 1);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->n_client_messages, 1);
	assert_int_equal(w->bytes_received, 7);
	assert_int_equal(w->n_half_closes, 1);

	/* If a call is ended twice, the first reason is reported. */
	s = start_held_call(w);
	rpc_stream_cancel(s);
	stream_abort(s, &(struct sw_error){.code = SW_EIO}, NGHTTP2_CANCEL);
	expect_calls_ended(w, 2, SW_ECANCELED, "canceled");
	assert_int_equal(w->n_half_closes, 1);
	RUN_UNTIL(w->n_ended_server_calls == 2);
	assert_string_equal(w->server_status.msg, "the caller has canceled the call");
}

static void a_handler_learns_how_its_call_ended(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	/* Even if its stream is paused, the handler is told when its call ends. */
	start_held_call(w);
	rpc_stream_set_paused(w->unanswered_stream, true);
	reply_with_text(w->unanswered_stream, "done");
	RUN_UNTIL(w->n_ended_server_calls == 1 && w->n_ended_client_calls == 1);
	/* Finishing with an error drops the message that is still queued. */
	start_held_call(w);
	assert_true(send_reply(w->unanswered_stream, 1));
	stream_finish_with_error(w->unanswered_stream, &(struct sw_error){.code = SW_EIO});
	expect_calls_ended(w, 2, SW_EIO, "");
	assert_int_equal(w->n_client_messages, 1);
	/* A call that has been answered counts as a success, even if its connection then fails. */
	start_held_call(w);
	reply_with_text(w->unanswered_stream, "done");
	conn_fail(w->unanswered_stream->conn, &(struct sw_error){.code = SW_EIO});
	RUN_UNTIL(w->n_ended_server_calls == 3);
	assert_int_equal(w->server_status.code, 0);
}

static void a_reply_to_an_abandoned_call_is_ignored(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	stream_abort(start_held_call(w), &(struct sw_error){.code = SW_EIO}, NGHTTP2_NO_ERROR);
	expect_calls_ended(w, 1, SW_EIO, "");
	reply_with_text(w->unanswered_stream, "late");
	call_and_expect(w, UNARY, 0, "");
	assert_int_equal(w->n_client_messages, 0);
}

static void a_response_may_consist_of_only_a_status(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	struct rpc_stream *s = start_held_call(w);

	rpc_stream_set_paused(s, true);
	rpc_stream_finish(w->unanswered_stream, &(struct sw_error){0});
	RUN_UNTIL(s->got_trailers);
	assert_non_null(s->content_type);
	assert_string_equal(s->content_type, "application/grpc");
	assert_null(s->grpc_message);
	rpc_stream_set_paused(s, false);
	expect_calls_ended(w, 1, 0, "");
}

static void callbacks_are_optional_and_a_half_close_is_reported_once(void **state)
{
	static const struct rpc_stream_ops ops = {.on_half_close = client_on_half_close};
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	struct rpc_stream *s = rpc_call(w->channel, &methods[BIDI], 0, NULL, NULL);
	Pb__IssueRequest request = PB__ISSUE_REQUEST__INIT;

	rpc_call_unary(w->channel, &methods[UNARY], &request.base, 0, NULL, NULL);
	rpc_stream_notify_when_empty(s);
	rpc_stream_half_close(s);
	RUN_UNTIL(w->n_ended_server_calls == 1 && w->n_dispatched_calls == 2);
	s = rpc_call(w->channel, &methods[COUNT_REQUESTS], 0, &client_ops, w);
	call_and_expect(w, UNARY, 0, "");
	w->unanswered_stream =
		sw_list_entry(newest_conn(w->server)->streams.next, struct rpc_stream, link);
	rpc_stream_set_ops(w->unanswered_stream, &ops, w);
	rpc_stream_half_close(s);
	RUN_UNTIL(w->n_half_closes == 1);
	rpc_stream_notify_when_empty(w->unanswered_stream);
	advance_clock(w, 0);
	assert_int_equal(w->n_half_closes, 1);

	/*
	 * The handler has no on_end callback, so its stream is not freed when the call ends. The
	 * stream is freed only when the handler calls rpc_stream_finish.
	 */
	rpc_stream_cancel(s);
	RUN_UNTIL(newest_conn(w->server)->n_streams == 0);
	advance_clock(w, 0);
	assert_int_equal(w->server->reactor.n_streams, 1);
	rpc_stream_finish(w->unanswered_stream, NULL);
	RUN_UNTIL(w->server->reactor.n_streams == 0);
}

static void a_client_streaming_call_gets_only_one_reply(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);
	struct rpc_method upload_method = methods[SLOW];

	upload_method.kind = RPC_CLIENT_STREAM;
	start_call(w, &upload_method);
	RUN_UNTIL(w->unanswered_stream != NULL);
	assert_true(send_reply(w->unanswered_stream, 1));
	reply_with_text(w->unanswered_stream, "again");
	expect_calls_ended(w, 1, SW_EINTERNAL, "a second one");
}

static void every_error_code_arrives_unchanged(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_WORKER);

	for (int code = SW_EREVOKED; code < 0; code++) { /* SW_EREVOKED is the lowest code */
		start_held_call(w);
		rpc_stream_finish(w->unanswered_stream,
				  &(struct sw_error){.code = code, .msg = "100%"});
		expect_calls_ended(w, w->n_ended_client_calls + 1, code, "");
		assert_string_equal(w->client_status.msg, "100%");
	}
}

/* ---- Health checks ---- */

static void health_on_reply(const ProtobufCMessage *m, const struct sw_error *status, void *arg)
{
	*(int *)arg = m != NULL ? (int)((const Pb__HealthCheckResponse *)m)->status : status->code;
}

/* Runs a health check. Returns the serving status, or a negative error code. */
static int check_health(struct world *w, const char *service)
{
	Pb__HealthCheckRequest request = PB__HEALTH_CHECK_REQUEST__INIT;
	int result = 0;

	request.service = (char *)service;
	rpc_call_unary(w->channel, &health_methods[HEALTH_CHECK], &request.base, 0, health_on_reply,
		       &result);
	while (result == 0)
		uv_run(&w->loop, UV_RUN_ONCE);
	return result;
}

static void a_health_check_reports_the_state_of_a_known_service(void **state)
{
	struct world *w = start_server_and_channel(state, PKI_OU_VIEWER);

	assert_int_equal(check_health(w, "test.T"),
			 PB__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING);
	assert_int_equal(check_health(w, "test"), SW_ENOTFOUND);
	assert_int_equal(check_health(w, "test.U"), SW_ENOTFOUND);
	rpc_server_set_serving(w->server, false);
	assert_int_equal(check_health(w, ""),
			 PB__HEALTH_CHECK_RESPONSE__SERVING_STATUS__NOT_SERVING);
}

static void health_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	(void)s;
	health_on_reply(m, NULL, arg);
}

static void health_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s;
	health_on_reply(NULL, status, arg);
}

static void a_health_watch_reports_changes_from_either_initial_state(void **state)
{
	static const struct rpc_stream_ops ops = {.on_message = health_on_message,
						  .on_end = health_on_end};
	struct world *w = start_server_and_channel(state, PKI_OU_VIEWER);
	Pb__HealthCheckRequest request = PB__HEALTH_CHECK_REQUEST__INIT;

	for (int initially_serving = 0; initially_serving < 2; initially_serving++) {
		static int status;
		struct rpc_stream *s;

		status = 0;
		rpc_server_set_serving(w->server, initially_serving);
		s = rpc_call(w->channel, &health_methods[HEALTH_WATCH], 0, &ops, &status);
		assert_true(rpc_stream_send(s, &request.base));
		rpc_stream_half_close(s);
		for (int i = initially_serving; i < initially_serving + 3; i++) {
			rpc_server_set_serving(w->server, i % 2);
			RUN_UNTIL(status != 0);
			assert_int_equal(status, check_health(w, ""));
			status = 0;
		}
		rpc_stream_cancel(s);
		RUN_UNTIL(status == SW_ECANCELED);
	}
}

/*
 * Starts watching a service's health. `*status` receives each serving status, and finally the error
 * code with which the watch ends.
 */
static struct rpc_stream *watch_health(struct world *w, const char *service, int *status)
{
	static const struct rpc_stream_ops ops = {.on_message = health_on_message,
						  .on_end = health_on_end};
	Pb__HealthCheckRequest request = PB__HEALTH_CHECK_REQUEST__INIT;
	struct rpc_stream *s = rpc_call(w->channel, &health_methods[HEALTH_WATCH], 0, &ops, status);

	*status = 0;
	request.service = (char *)service;
	assert_true(rpc_stream_send(s, &request.base));
	rpc_stream_half_close(s);
	RUN_UNTIL(*status != 0);
	return s;
}

static void a_health_watch_is_updated_only_when_a_known_service_changes_state(void **state)
{
	static int known_service_status, unknown_service_status;
	struct world *w = start_server_and_channel(state, PKI_OU_VIEWER);
	struct rpc_stream *s = watch_health(w, "test.T", &known_service_status);

	watch_health(w, "test.U", &unknown_service_status);
	rpc_server_set_serving(w->server, true);
	rpc_server_set_serving(w->server, false);
	/* Two round trips give all pending messages time to arrive. */
	check_health(w, "");
	check_health(w, "");
	assert_int_equal(s->n_received, 2);
	assert_int_equal(unknown_service_status,
			 PB__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVICE_UNKNOWN);

	/* A watcher that has fallen too far behind is canceled. */
	for (int i = 0; i < RPC_QUEUE_BYTES / RPC_FRAME_PREFIX_BYTES; i++)
		rpc_server_set_serving(w->server, i % 2);
	RUN_UNTIL(known_service_status == SW_ECANCELED);
	rpc_server_set_serving(w->server, true);
	s = watch_health(w, "", &known_service_status);
	rpc_server_close(take_ptr(&w->server), DAY_MS, NULL, NULL);
	rpc_stream_set_paused(s, true);
	RUN_UNTIL(s->got_trailers);
	/* The watcher receives a final message when the server stops serving. */
	assert_int_equal(s->in.len, RPC_FRAME_PREFIX_BYTES + 2);
	rpc_stream_cancel(s);
	advance_clock(w, DAY_MS);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup_frozen_clock, teardown_frozen_clock)
	const struct CMUnitTest tests[] = {
		TEST(a_paused_reader_gets_its_messages_before_the_call_ends),
		TEST(a_unary_call_needs_exactly_one_valid_reply),
		TEST(non_grpc_http_replies_are_errors),
		TEST(the_status_from_a_third_party_grpc_server_is_understood),
		TEST(only_grpc_post_requests_are_served),
		TEST(a_forwarded_call_needs_all_three_forwarding_headers),
		TEST(metadata_excludes_transport_headers_and_is_limited_in_size),
		TEST(extreme_header_values_are_converted_correctly),
		TEST(nothing_is_sent_after_a_call_has_finished),
		TEST(a_handler_learns_how_its_call_ended),
		TEST(a_reply_to_an_abandoned_call_is_ignored),
		TEST(a_response_may_consist_of_only_a_status),
		TEST(callbacks_are_optional_and_a_half_close_is_reported_once),
		TEST(a_client_streaming_call_gets_only_one_reply),
		TEST(every_error_code_arrives_unchanged),
		TEST(a_health_check_reports_the_state_of_a_known_service),
		TEST(a_health_watch_reports_changes_from_either_initial_state),
		TEST(a_health_watch_is_updated_only_when_a_known_service_changes_state),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
