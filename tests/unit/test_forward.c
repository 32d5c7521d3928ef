// links: rpc
/*
 * Tests how a follower handles calls that only the leader can serve: it forwards them, queues them
 * and retries them. The follower also tells the client when the outcome of a call is unknown.
 *
 * The fixture (struct world) is in rpc_fixture.h and rpc_frozen_time.h:
 * - The SLOW methods leave a call unanswered, and store it in w->unanswered_stream.
 * - RUN_UNTIL runs the loop until a condition holds.
 * - expect_calls_ended(w, n, code, text) waits until n client calls have ended, and checks the
 *   status of the last one.
 * - call_and_expect makes a call and checks its status in the same way.
 *
 * Tests use the UNARY method as a barrier. The follower answers it without forwarding, so once a
 * UNARY call has ended, all earlier calls have reached the follower.
 */
#include "tests/unit/rpc_frozen_time.h"

/*
 * The follower's copy of the method table. The RPC server forwards the LEADER_* methods to the
 * leader automatically. The FORWARDED_* methods are forwarded explicitly by their handler,
 * forward_call.
 */
static struct rpc_method follower_methods[N_METHODS + 1];

static struct rpc_channel *find_leader(void *arg, struct sw_error *ret_err)
{
	struct world *w = arg;

	w->n_leader_lookups++;
	if (w->no_leader)
		sw_fail(ret_err, SW_EUNAVAIL, "no leader now");
	return w->no_leader || w->follower_became_leader ? NULL : w->leader_channel;
}

static void forward_call(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	rpc_forward(s, ((struct world *)arg)->leader_channel, m);
}

/*
 * Sets up two servers: w->server is the leader and w->second_server is the follower. The client
 * calls the follower. `org_unit` is the organizational unit in the client's certificate, and
 * determines the client's role.
 */
static struct world *setup_follower(void **state, const char *org_unit)
{
	struct world *w = *state;
	const struct rpc_method_table tables[] = {{follower_methods, w}, {0}};
	const struct rpc_server_options options = {
		.tables = tables, .arg = w, .leader_channel = find_leader};
	struct rpc_channel_options leader_channel_options = {0};
	struct rpc_tls *tls;

	for (int i = 0; i < N_METHODS; i++) {
		follower_methods[i] = methods[i];
		follower_methods[i].routing =
			i >= LEADER_UNARY && i < FORWARDED_BIDI ? RPC_TO_LEADER : RPC_NOT_ROUTED;
	}
	follower_methods[LEADER_IDEMPOTENT].routing = RPC_TO_LEADER_WITH_RETRY;
	follower_methods[FORWARDED_BIDI].handle = forward_call;
	follower_methods[FORWARDED_UNARY].handle = forward_call;
	start_server(w);
	tls = make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS);
	leader_channel_options.address = w->address;
	leader_channel_options.tls = tls;
	w->leader_channel = rpc_channel_new(&w->loop, &leader_channel_options);
	rpc_tls_unref(tls);
	w->second_server = rpc_server_new(&w->loop, &options);
	listen_on(w, w->second_server, "127.0.0.1:0");
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->second_server));
	start_channel(w, make_tls(w, org_unit, "cluster1", DAY_MS));
	return w;
}

static void a_follower_forwards_calls_to_the_leader(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);
	struct rpc_stream *s;

	call_and_wait(w, &methods[LEADER_UNARY]);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->bytes_received, 5);
	assert_int_equal(w->caller_role, RPC_ROLE_OPERATOR);
	assert_string_equal(w->caller_name, "alice");

	w->bytes_received = 0;
	s = rpc_call(w->channel, &methods[FORWARDED_BIDI], 5000, &client_ops, w);
	for (unsigned i = 1; i <= 20; i++) {
		assert_true(send_request(s, 100000));
		run_until(w, &w->n_client_messages, i);
	}
	rpc_stream_half_close(s);
	run_until(w, &w->n_ended_client_calls, 2);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->bytes_received, 2000000);

	w->bytes_received = 0;
	start_unary_call(w, &methods[FORWARDED_UNARY], "hello", 5000);
	run_until(w, &w->n_ended_client_calls, 3);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->bytes_received, 5);

	start_unary_call(w, &methods[LEADER_SLOW], "x", 100);
	RUN_UNTIL(w->unanswered_stream != NULL);
	advance_clock(w, 100);
	run_until(w, &w->n_ended_client_calls, 4);
	assert_int_equal(w->client_status.code, SW_ETIMEOUT);
	run_until(w, &w->n_ended_server_calls, 2);
}

static void a_follower_reports_that_there_is_no_leader(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	w->no_leader = true;
	start_unary_call(w, &methods[LEADER_UNARY], "hello", 60000);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, SW_EUNAVAIL);
	assert_string_equal(w->client_status.msg, "no leader now");
	w->no_leader = false;
	rpc_server_close(w->server, 0, NULL, NULL);
	w->server = NULL;
	start_unary_call(w, &methods[LEADER_UNARY], "hello", 60000);
	run_until(w, &w->n_ended_client_calls, 2);
	assert_int_equal(w->client_status.code, SW_EUNAVAIL);
}

static void a_call_waits_for_a_leader(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);
	struct rpc_stream *s;

	w->no_leader = true;
	start_unary_call(w, &methods[LEADER_UNARY], "hello", 60000);
	run_until(w, &w->n_leader_lookups, 3);
	w->no_leader = false;
	rpc_server_leader_changed(w->second_server);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->bytes_received, 5);
	assert_string_equal(w->caller_name, "alice");

	/* The follower itself becomes the leader while the call waits. */
	w->no_leader = true;
	w->n_leader_lookups = 0;
	start_unary_call(w, &methods[LEADER_UNARY], "hello", 60000);
	run_until(w, &w->n_leader_lookups, 3);
	w->no_leader = false;
	w->follower_became_leader = true;
	rpc_server_leader_changed(w->second_server);
	run_until(w, &w->n_ended_client_calls, 2);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->n_dispatched_calls, 2);

	/* When the follower shuts down, it answers the waiting calls with an error. */
	w->second_server->leader_wait_ms = TEST_TIMEOUT_MS / 2;
	w->no_leader = true;
	w->n_leader_lookups = 0;
	s = rpc_call(w->channel, &methods[LEADER_UNARY], 60000, &client_ops, w);
	assert_true(send_request(s, 10));
	start_unary_call(w, &methods[LEADER_UNARY], "hello", 60000);
	run_until(w, &w->n_leader_lookups, 5);
	rpc_stream_cancel(s);
	rpc_server_close(w->second_server, 10 * TEST_TIMEOUT_MS, NULL, NULL);
	w->second_server = NULL;
	run_until(w, &w->n_ended_client_calls, 4);
	assert_int_equal(w->client_status.code, SW_EUNAVAIL);
	assert_string_equal(w->client_status.msg, "this manager is stopping: try another manager");
	assert_int_equal(w->n_dispatched_calls, 2);
}

/*
 * The total size of the waiting calls is limited. Once those calls have ended, there is room for
 * new ones.
 */
static void only_a_limited_number_of_large_calls_can_wait_for_a_leader(void **state)
{
	enum { N_CALLS = 18, MAX_WAITING_CALLS = 16 };
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);
	struct rpc_stream *streams[N_CALLS];

	w->second_server->leader_wait_ms = 60000; /* sending takes a while on a busy machine */
	w->no_leader = true;
	for (int i = 0; i < N_CALLS; i++) {
		streams[i] = rpc_call(w->channel, &methods[LEADER_UNARY], 60000, &client_ops, w);
		assert_true(send_request(streams[i], 4000000));
		rpc_stream_half_close(streams[i]);
		/* Wait until the follower queues the call, or refuses it for lack of room. */
		while (w->second_server->buffered_request_bytes <
			       4000000 * (size_t)(i < MAX_WAITING_CALLS ? i + 1 : 0) ||
		       (i >= MAX_WAITING_CALLS &&
			w->n_ended_client_calls <= (unsigned)(i - MAX_WAITING_CALLS)))
			uv_run(&w->loop, UV_RUN_ONCE);
	}
	assert_int_equal(w->n_ended_client_calls, N_CALLS - MAX_WAITING_CALLS);
	assert_int_equal(w->client_status.code, SW_EFULL);
	w->no_leader = false;
	rpc_server_leader_changed(w->second_server);
	run_until(w, &w->n_ended_client_calls, N_CALLS);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->n_dispatched_calls, MAX_WAITING_CALLS);
	call_and_wait(w, &methods[LEADER_UNARY]);
	assert_int_equal(w->client_status.code, 0);
}

/*
 * If the follower forwarded calls before their requests were complete, a stalled client could tie
 * up the connection to the leader.
 */
static void a_call_is_forwarded_only_after_its_request_is_complete(void **state)
{
	enum { N_CALLS = 50 };
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);
	struct rpc_stream *streams[N_CALLS];

	for (int i = 0; i < N_CALLS; i++)
		streams[i] = rpc_call(w->channel, &methods[LEADER_UNARY], 60000, &client_ops, w);
	assert_true(send_request(streams[0], 10));
	call_and_wait(w, &methods[LEADER_UNARY]);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->second_server->n_forwarded_calls, N_CALLS);
	assert_int_equal(w->server->reactor.n_streams, 0);
	rpc_stream_half_close(streams[0]);
	run_until(w, &w->n_ended_client_calls, 2);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->n_dispatched_calls, 2);
}

/* Calls beyond a worker's quota of 128 are refused, but other clients are still served. */
static void forwarded_calls_per_caller_are_limited(void **state)
{
	enum { N_CALLS = 200 };
	struct world *w = setup_follower(state, PKI_OU_WORKER);
	struct rpc_channel *worker_channel = w->channel;

	w->no_leader = true;
	for (int i = 0; i < N_CALLS; i++)
		start_unary_call(w, &methods[LEADER_UNARY], "x", 10000);
	run_until(w, &w->n_ended_client_calls, N_CALLS - 128);
	assert_int_equal(w->client_status.code, SW_EFULL);
	assert_int_equal(w->second_server->n_forwarded_calls, 128);
	start_channel(w, make_tls(w, PKI_OU_OPERATOR, "cluster1", DAY_MS));
	start_unary_call(w, &methods[LEADER_UNARY], "x", 10000);
	while (w->second_server->n_forwarded_calls < 129)
		uv_run(&w->loop, UV_RUN_ONCE);
	w->no_leader = false;
	rpc_server_leader_changed(w->second_server);
	run_until(w, &w->n_ended_client_calls, N_CALLS + 1);
	assert_int_equal(w->n_dispatched_calls, 129);
	rpc_channel_close(worker_channel, NULL, NULL);
}

/* In these tests, a "write" is any call that is not idempotent. */
static void the_outcome_of_a_write_is_unknown_when_the_leader_is_lost(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	start_unary_call(w, &methods[LEADER_SLOW], "hello", 5000);
	run_until(w, &w->n_dispatched_calls, 1);
	rpc_server_close(w->server, 0, NULL, NULL);
	w->server = NULL;
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, SW_EUNKNOWN);
	assert_int_equal(w->n_dispatched_calls, 1);
}

static void idempotent_calls_are_retried(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	start_unary_call(w, &methods[LEADER_IDEMPOTENT], "hello", 5000);
	run_until(w, &w->n_dispatched_calls, 1);
	rpc_server_close(w->server, 0, NULL, NULL);
	w->server = NULL;
	w->follower_became_leader = true;
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->n_dispatched_calls, 2);
	assert_int_equal(w->bytes_received, 5);
}

/* The old leader is up but silent, because it has been cut off from the other managers. */
static void a_call_does_not_wait_for_a_deposed_leader(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	start_unary_call(w, &methods[LEADER_IDEMPOTENT], "hello", 60000);
	run_until(w, &w->n_dispatched_calls, 1);
	w->follower_became_leader = true;
	rpc_server_leader_changed(w->second_server);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->n_dispatched_calls, 2);
}

/* The old leader is silent, and a third manager has been elected. */
static void a_call_is_retried_with_the_next_leader(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);
	struct rpc_tls *tls = make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS);
	char address[64];
	struct rpc_channel_options options = {.address = address, .tls = tls};
	struct rpc_channel *old_leader_channel = w->leader_channel;

	snprintf(address, sizeof address, "127.0.0.1:%d", rpc_server_port(w->server));
	start_unary_call(w, &methods[LEADER_IDEMPOTENT], "hello", 60000);
	run_until(w, &w->n_dispatched_calls, 1);
	w->leader_channel = rpc_channel_new(&w->loop, &options);
	rpc_tls_unref(tls);
	rpc_server_leader_changed(w->second_server);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(w->n_dispatched_calls, 2);
	rpc_channel_close(old_leader_channel, NULL, NULL);
}

/*
 * The follower believes that its own address is the leader's. It therefore forwards the call to
 * itself, sees that the call has already been forwarded, and refuses it.
 */
static void forwarding_does_not_loop(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);
	struct rpc_channel_options options = {.address = w->address};
	struct rpc_tls *tls = make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS);

	rpc_channel_close(w->leader_channel, NULL, NULL);
	options.tls = tls;
	w->leader_channel = rpc_channel_new(&w->loop, &options);
	rpc_tls_unref(tls);
	start_unary_call(w, &methods[LEADER_UNARY], "hello", 60000);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, SW_ENOTLEADER);
}

static void a_missing_leader_is_reported_before_a_short_deadline_expires(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	w->no_leader = true;
	start_unary_call(w, &methods[LEADER_UNARY], "x", 1000);
	call_and_expect(w, UNARY, 0, "");
	advance_clock(w, 800);
	assert_int_equal(w->second_server->n_forwarded_calls, 1);
	advance_clock(w, 150);
	expect_calls_ended(w, 2, SW_EUNAVAIL, "no leader now");
}

static void identity_deadline_and_cancellation_are_propagated_to_the_leader(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_WORKER);

	start_unary_call(w, &methods[LEADER_SLOW], "x", 7000);
	RUN_UNTIL(w->unanswered_stream != NULL);
	assert_int_equal(rpc_stream_deadline(w->unanswered_stream), uv_now(&w->loop) + 7000);
	assert_int_equal(rpc_stream_peer(w->unanswered_stream)->role, RPC_ROLE_WORKER);
	assert_string_equal(sw_id_format(rpc_stream_peer(w->unanswered_stream)->node_id).text,
			    "0000000000abc");
	assert_string_equal(rpc_stream_peer(w->unanswered_stream)->address,
			    w->unanswered_stream->conn->address);
	rpc_channel_close(take_ptr(&w->channel), NULL, NULL);
	RUN_UNTIL(w->unanswered_stream == NULL && w->second_server->n_forwarded_calls == 0);
	assert_int_equal(w->second_server->buffered_request_bytes, 0);
	assert_int_equal(w->second_server->calls_per_caller.n_entries, 0);
}

static void a_call_waits_five_seconds_for_a_leader_unless_its_deadline_is_near(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	w->no_leader = true;
	start_unary_call(w, &methods[LEADER_UNARY], "x", 60000);
	call_and_expect(w, UNARY, 0, "");
	advance_clock(w, 4950);
	assert_int_equal(w->second_server->n_forwarded_calls, 1);
	advance_clock(w, 50);
	expect_calls_ended(w, 2, SW_EUNAVAIL, "no leader now");
	start_unary_call(w, &methods[LEADER_UNARY], "x", 90);
	RUN_UNTIL(w->n_ended_client_calls == 3 ||
		  sw_timer_is_set(&w->second_server->leader_poll_timer));
	advance_clock(w, 50);
	expect_calls_ended(w, 3, SW_EUNAVAIL, "no leader now");
}

static void a_follower_that_becomes_the_leader_validates_the_queued_requests(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	for (unsigned n_messages = 0; n_messages < 2; n_messages++) {
		struct rpc_stream *s =
			rpc_call(w->channel, &methods[LEADER_UNARY], 0, &client_ops, w);

		w->no_leader = true;
		assert_true(n_messages == 0 || rpc_stream_send_packed(s, "\xff", 1));
		rpc_stream_half_close(s);
		call_and_expect(w, UNARY, 0, "");
		w->no_leader = false;
		w->follower_became_leader = true;
		advance_clock(w, 50);
		expect_calls_ended(w, 2 * n_messages + 2, SW_EINVAL,
				   n_messages == 0 ? "but got none" : "can't be decoded");
		RUN_UNTIL(w->second_server->n_forwarded_calls == 0);
	}
}

static void a_follower_accepts_calls_up_to_its_limits(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	for (unsigned over_limit = 0; over_limit < 2; over_limit++) {
		w->second_server->n_forwarded_calls = 19999 + over_limit;
		call_and_expect(w, LEADER_UNARY, over_limit ? SW_EFULL : 0,
				over_limit ? "forwarding 20000 calls" : "");
		RUN_UNTIL(sw_list_is_empty(&w->second_server->forwarded_calls));
		w->second_server->n_forwarded_calls = 0;
		/* The request is 7 bytes long. */
		w->second_server->buffered_request_bytes = (64 << 20) - 7 + over_limit;
		call_and_expect(w, LEADER_UNARY, over_limit ? SW_EFULL : 0,
				over_limit ? "MiB of requests" : "");
		RUN_UNTIL(sw_list_is_empty(&w->second_server->forwarded_calls));
		w->second_server->buffered_request_bytes = 0;
	}
}

static void operators_may_have_more_calls_in_progress_than_workers(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	w->no_leader = true;
	for (int i = 0; i < 129; i++)
		start_call(w, &methods[LEADER_UNARY]);
	call_and_expect(w, UNARY, 0, "");
	assert_int_equal(
		(uintptr_t)sw_strmap_get(&w->second_server->calls_per_caller, "operator alice"),
		129);
}

static void a_call_forwarded_to_a_specific_server_is_never_retried(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	follower_methods[SLOW].handle = forward_call;
	start_call(w, &methods[SLOW]);
	RUN_UNTIL(w->unanswered_stream != NULL);
	rpc_stream_finish(w->unanswered_stream,
			  &(struct sw_error){.code = SW_ECANCELED, .msg = "by the handler"});
	expect_calls_ended(w, 1, SW_ECANCELED, "by the handler");
	start_call(w, &methods[SLOW]);
	RUN_UNTIL(w->n_dispatched_calls == 2);
	rpc_stream_cancel(w->unanswered_stream);
	expect_calls_ended(w, 2, SW_EUNAVAIL, "the connection was closed");
	rpc_server_close(take_ptr(&w->server), 0, NULL, NULL);
	RUN_UNTIL(!rpc_channel_is_up(w->leader_channel));
	call_and_expect(w, SLOW, SW_EUNAVAIL, "no connection to");
}

static void a_follower_whose_certificate_is_revoked_reports_the_reason_at_once(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	w->refuse_all = true;
	call_and_expect(w, LEADER_UNARY, SW_EREVOKED, "revoked yesterday");
}

static void a_call_that_cannot_be_retried_in_time_ends_with_the_last_error(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	start_call(w, &methods[LEADER_SLOW]);
	RUN_UNTIL(w->unanswered_stream != NULL);
	rpc_stream_finish(w->unanswered_stream,
			  &(struct sw_error){.code = SW_ENOTLEADER, .msg = "deposed"});
	RUN_UNTIL(sw_timer_is_set(&w->second_server->leader_poll_timer));
	advance_clock(w, 5000);
	expect_calls_ended(w, 1, SW_ENOTLEADER, "deposed");
}

/*
 * A peer is unconfirmed if it has a manager's certificate but is not yet listed as a manager. An
 * admission recheck makes the server look up the current role of each connected peer.
 */
static void only_a_confirmed_manager_may_call_on_behalf_of_others(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	start_call(w, &methods[LEADER_SLOW]);
	RUN_UNTIL(w->unanswered_stream != NULL);
	newest_conn(w->server)->peer.is_unconfirmed_manager = true;
	call_and_expect(w, FORWARDED_UNARY, SW_ENOTLEADER, "still catching up");
	admission_recheck_now(w->server);
	call_and_expect(w, LEADER_UNARY, 0, "");
	assert_int_equal(w->caller_role, RPC_ROLE_OPERATOR);
	w->role_override = RPC_ROLE_WORKER; /* the next recheck demotes the follower */
	rpc_server_recheck_admission(w->server);
	expect_calls_ended(w, 3, SW_EDENIED, "no longer a manager");
	call_and_expect(w, LEADER_UNARY, 0, "");
	assert_int_equal(w->caller_role, RPC_ROLE_WORKER);
}

static void a_forwarded_call_does_not_gain_the_role_of_the_follower(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_VIEWER);

	follower_methods[LEADER_UNARY].roles |= RPC_ROLE_VIEWER;
	call_and_expect(w, LEADER_UNARY, SW_EDENIED, "is read-only");
}

static void a_write_is_retried_only_if_the_leader_has_not_started_to_process_it(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);
	const struct sw_error deposed = {.code = SW_ENOTLEADER};

	start_call(w, &methods[LEADER_SLOW]);
	RUN_UNTIL(w->n_dispatched_calls == 1);
	rpc_stream_finish(w->unanswered_stream, &deposed);
	RUN_UNTIL(sw_timer_is_set(&w->second_server->leader_poll_timer));
	advance_clock(w, 50);
	RUN_UNTIL(w->n_dispatched_calls == 2);
	stream_abort(w->unanswered_stream, &deposed, NGHTTP2_REFUSED_STREAM);
	RUN_UNTIL(sw_timer_is_set(&w->second_server->leader_poll_timer));
	advance_clock(w, 50);
	RUN_UNTIL(w->n_dispatched_calls == 3);
	w->follower_became_leader = true;
	rpc_server_leader_changed(w->second_server);
	advance_clock(w, 1);
	expect_calls_ended(w, 1, SW_EUNKNOWN, "the leader has changed");
	assert_int_equal(w->n_dispatched_calls, 3);
}

static void reelecting_the_same_leader_does_not_disturb_calls(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	start_call(w, &methods[LEADER_SLOW]);
	RUN_UNTIL(w->unanswered_stream != NULL);
	for (int election_in_progress = 1; election_in_progress >= 0; election_in_progress--) {
		w->no_leader = election_in_progress;
		rpc_server_leader_changed(w->second_server);
		advance_clock(w, 1);
	}
	call_and_expect(w, LEADER_UNARY, 0, "");
	assert_int_equal(w->n_dispatched_calls, 2);
	reply_with_text(w->unanswered_stream, "done");
	expect_calls_ended(w, 2, 0, "");
}

static void an_admission_recheck_that_demotes_nobody_does_not_disturb_calls(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	start_call(w, &methods[LEADER_SLOW]);
	RUN_UNTIL(w->unanswered_stream != NULL);
	admission_recheck_now(w->server);
	/* Pretend that the follower is a worker, so that the next recheck promotes it. */
	w->unanswered_stream->conn->peer.role = RPC_ROLE_WORKER;
	admission_recheck_now(w->server);
	reply_with_text(w->unanswered_stream, "done");
	expect_calls_ended(w, 1, 0, "");
}

static void a_follower_that_has_become_the_leader_handles_a_forwarded_call(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_MANAGER);
	struct rpc_peer caller = {.role = RPC_ROLE_OPERATOR, .name = "bob"};
	const struct rpc_stream served = {.server_side = true, .on_behalf_of = &caller};
	struct rpc_stream *s;

	w->follower_became_leader = true;
	s = channel_start_call(w->channel, &methods[LEADER_UNARY], 0, &served, &client_ops, w);
	assert_true(send_request(s, 1));
	rpc_stream_half_close(s);
	expect_calls_ended(w, 1, 0, "");
	assert_string_equal(w->caller_name, "bob");
}

static void a_follower_that_is_shutting_down_lets_forwarded_calls_finish(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	start_call(w, &methods[LEADER_SLOW]);
	RUN_UNTIL(w->unanswered_stream != NULL);
	rpc_server_close(take_ptr(&w->second_server), 1000, NULL, NULL);
	reply_with_text(w->unanswered_stream, "done");
	expect_calls_ended(w, 1, 0, "");
}

static void a_partly_answered_call_is_not_retried(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);

	start_call(w, &methods[LEADER_IDEMPOTENT]);
	RUN_UNTIL(w->unanswered_stream != NULL);
	assert_true(send_reply(w->unanswered_stream, 1));
	RUN_UNTIL(w->n_client_messages == 1);
	conn_fail(w->unanswered_stream->conn, &(struct sw_error){.code = SW_EIO});
	expect_calls_ended(w, 1, SW_EUNAVAIL, "lost");
}

static void a_follower_refuses_an_extra_or_oversized_request_message(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);
	struct rpc_stream *s = rpc_call(w->channel, &methods[LEADER_UNARY], 0, &client_ops, w);

	assert_true(send_request(s, 1) && send_request(s, 2));
	expect_calls_ended(w, 1, SW_EINVAL, "a second one");
	follower_methods[LEADER_UNARY].max_request_bytes = 7;
	call_and_expect(w, LEADER_UNARY, 0, "");
	follower_methods[LEADER_UNARY].max_request_bytes = 6;
	call_and_expect(w, LEADER_UNARY, SW_ETOOBIG, "at most 6");
}

static void anonymous_callers_share_the_quota_of_their_address(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);
	struct rpc_channel *old_channels[5];

	follower_methods[PUBLIC].routing = RPC_TO_LEADER;
	w->no_leader = true;
	for (size_t i = 0; i < SW_COUNT(old_channels); i++) {
		old_channels[i] = w->channel;
		start_channel(w, rpc_tls_new(NULL, NULL, NULL, NULL));
		for (int k = 0; k < RPC_MAX_ANONYMOUS_STREAMS; k++)
			start_call(w, &methods[PUBLIC]);
	}
	expect_calls_ended(w, 4, SW_EFULL, "16 calls from 127.0.0.1 to");
	for (size_t i = 0; i < SW_COUNT(old_channels); i++)
		rpc_channel_close(old_channels[i], NULL, NULL);
}

/* Returns the only stream on the server's newest connection. */
static struct rpc_stream *sole_stream_of(const struct rpc_server *server)
{
	return sw_list_entry(newest_conn(server)->streams.next, struct rpc_stream, link);
}

static void a_slow_caller_throttles_the_leader(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);
	struct rpc_stream *s = start_call(w, &methods[FLOOD_REPLIES]);

	follower_methods[FLOOD_REPLIES].routing = RPC_TO_LEADER;
	rpc_stream_set_paused(s, true);
	RUN_UNTIL(s->in.len == RPC_STREAM_WINDOW_BYTES &&
		  sole_stream_of(w->second_server)->queue_full);
	for (int i = 0; i < 10; i++)
		advance_clock(w, 0);
	assert_true(w->n_flood_messages_sent < FLOOD_COUNT);
	rpc_stream_set_paused(s, false);
	expect_calls_ended(w, 1, 0, "");
	assert_int_equal(w->bytes_received, FLOOD_COUNT * FLOOD_BYTES);
}

static void a_slow_receiver_throttles_a_forwarded_upload(void **state)
{
	struct world *w = setup_follower(state, PKI_OU_OPERATOR);
	struct rpc_stream *s = rpc_call(w->channel, &methods[COUNT_REQUESTS], 0, &client_ops, w);
	unsigned n_sent = 1;

	follower_methods[COUNT_REQUESTS].handle = forward_call;
	assert_true(send_request(s, 1));
	RUN_UNTIL(w->n_server_messages == 1);
	rpc_stream_set_paused(sole_stream_of(w->server), true);
	for (; !sole_stream_of(w->second_server)->paused; uv_run(&w->loop, UV_RUN_NOWAIT)) {
		n_sent += send_request(s, FLOOD_BYTES);
		assert_true(n_sent < FLOOD_COUNT);
	}
	rpc_stream_half_close(s);
	rpc_stream_set_paused(sole_stream_of(w->server), false);
	expect_calls_ended(w, 1, 0, "");
	assert_int_equal(w->n_server_messages, n_sent);
}

int main(void)
{
#define REAL_TIME(f)   cmocka_unit_test_setup_teardown(f, setup, teardown)
#define FROZEN_TIME(f) cmocka_unit_test_setup_teardown(f, setup_frozen_clock, teardown_frozen_clock)
	const struct CMUnitTest tests[] = {
		FROZEN_TIME(a_follower_forwards_calls_to_the_leader),
		REAL_TIME(a_follower_reports_that_there_is_no_leader),
		REAL_TIME(a_call_waits_for_a_leader),
		REAL_TIME(only_a_limited_number_of_large_calls_can_wait_for_a_leader),
		REAL_TIME(a_call_is_forwarded_only_after_its_request_is_complete),
		REAL_TIME(forwarded_calls_per_caller_are_limited),
		REAL_TIME(the_outcome_of_a_write_is_unknown_when_the_leader_is_lost),
		REAL_TIME(idempotent_calls_are_retried),
		REAL_TIME(a_call_does_not_wait_for_a_deposed_leader),
		REAL_TIME(a_call_is_retried_with_the_next_leader),
		REAL_TIME(forwarding_does_not_loop),
		FROZEN_TIME(a_missing_leader_is_reported_before_a_short_deadline_expires),
		FROZEN_TIME(identity_deadline_and_cancellation_are_propagated_to_the_leader),
		FROZEN_TIME(a_call_waits_five_seconds_for_a_leader_unless_its_deadline_is_near),
		FROZEN_TIME(a_follower_that_becomes_the_leader_validates_the_queued_requests),
		FROZEN_TIME(a_follower_accepts_calls_up_to_its_limits),
		FROZEN_TIME(operators_may_have_more_calls_in_progress_than_workers),
		FROZEN_TIME(a_call_forwarded_to_a_specific_server_is_never_retried),
		FROZEN_TIME(a_follower_whose_certificate_is_revoked_reports_the_reason_at_once),
		FROZEN_TIME(a_call_that_cannot_be_retried_in_time_ends_with_the_last_error),
		FROZEN_TIME(only_a_confirmed_manager_may_call_on_behalf_of_others),
		FROZEN_TIME(a_forwarded_call_does_not_gain_the_role_of_the_follower),
		FROZEN_TIME(a_write_is_retried_only_if_the_leader_has_not_started_to_process_it),
		FROZEN_TIME(reelecting_the_same_leader_does_not_disturb_calls),
		FROZEN_TIME(an_admission_recheck_that_demotes_nobody_does_not_disturb_calls),
		FROZEN_TIME(a_follower_that_has_become_the_leader_handles_a_forwarded_call),
		FROZEN_TIME(a_follower_that_is_shutting_down_lets_forwarded_calls_finish),
		FROZEN_TIME(a_partly_answered_call_is_not_retried),
		FROZEN_TIME(a_follower_refuses_an_extra_or_oversized_request_message),
		FROZEN_TIME(anonymous_callers_share_the_quota_of_their_address),
		FROZEN_TIME(a_slow_caller_throttles_the_leader),
		FROZEN_TIME(a_slow_receiver_throttles_a_forwarded_upload),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
