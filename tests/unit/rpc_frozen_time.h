/** The fixture from rpc_fixture.h, with a clock that moves only when the test advances it. */
#pragma once

#include "tests/unit/loop_time.h"
#include "tests/unit/rpc_fixture.h"

/* Runs the fixture's loop until the condition holds. The caller's fixture must be named `w`. */
#define RUN_UNTIL(condition) LOOP_UNTIL(&w->loop, condition)

static inline int setup_frozen_clock(void **state)
{
	loop_time_freeze();
	setup(state);
	sw_timer_stop(&((struct world *)*state)->watchdog);
	alarm(2 * TEST_TIMEOUT_MS / 1000);
	return 0;
}

static inline int teardown_frozen_clock(void **state)
{
	loop_time_resume();
	teardown(state);
	alarm(0);
	return 0;
}

static inline void advance_clock(struct world *w, int64_t ms)
{
	loop_time_advance(&w->loop, ms);
}

/**
 * Waits until `n_calls` of the client's calls have ended. The last one must have ended with `code`
 * and a message that contains `text`.
 */
static inline void expect_calls_ended(struct world *w, unsigned n_calls, int code, const char *text)
{
	RUN_UNTIL(w->n_ended_client_calls >= n_calls);
	if (w->n_ended_client_calls != n_calls || w->client_status.code != code ||
	    strstr(w->client_status.msg, text) == NULL)
		fail_msg("call %u ended with %s: %s", w->n_ended_client_calls,
			 sw_code_name(w->client_status.code), w->client_status.msg);
}

/** Calls one of the fixture's `methods`, and checks the result with expect_calls_ended. */
static inline void call_and_expect(struct world *w, int method_index, int code, const char *text)
{
	start_unary_call(w, &methods[method_index], "hello", 0);
	expect_calls_ended(w, w->n_ended_client_calls + 1, code, text);
}

static inline struct conn *newest_conn(const struct rpc_server *s)
{
	return sw_list_entry(s->conns.prev, struct conn, link);
}

/** Starts a call with a single request. */
static inline struct rpc_stream *start_call(struct world *w, const struct rpc_method *m)
{
	struct rpc_stream *s = rpc_call(w->channel, m, 0, &client_ops, w);

	assert_true(send_request(s, 1));
	rpc_stream_half_close(s);
	return s;
}
