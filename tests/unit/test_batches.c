// links: manager
/*
 * Tests how a Raft follower forwards its agents' status reports to the leader in batches. The
 * leader and the link (connection) to it are simulated.
 */
#include "manager/internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static struct {
	struct member_link leader_link;
	/* The reply callback of the most recent RPC to the leader. */
	void (*reply_cb)(const ProtobufCMessage *reply, const struct sw_error *status, void *arg);
	void *reply_arg;
	/* The arguments of the last manager_defer call. */
	void (*deferred_cb)(void *arg, int rc);
	void *deferred_arg;
	int deferred_rc;
} fake;

/* ---- stubs for the functions that batches.c calls ---- */

struct member_link *links_find_leader(const struct manager *m, struct sw_error *err)
{
	(void)m, (void)err;
	return &fake.leader_link;
}

const struct rpc_method raft_methods[RAFT_STATUS + 1] = {{0}};

void rpc_call_unary(struct rpc_channel *c, const struct rpc_method *m,
		    const ProtobufCMessage *request, uint64_t timeout_ms,
		    void (*cb)(const ProtobufCMessage *reply, const struct sw_error *status,
			       void *arg),
		    void *arg)
{
	(void)c, (void)m, (void)request, (void)timeout_ms;
	fake.reply_cb = cb;
	fake.reply_arg = arg;
}

void manager_defer(struct manager *m, void (*cb)(void *arg, int rc), void *arg, int rc)
{
	(void)m;
	fake.deferred_cb = cb;
	fake.deferred_arg = arg;
	fake.deferred_rc = rc;
}

/* The real function schedules a pass (one iteration of the leader's loop). */
void manager_set_pass_timer(struct manager *m)
{
	(void)m;
}

void rpc_stream_finish(struct rpc_stream *s, const struct sw_error *err)
{
	(void)s, (void)err;
}

void rpc_stream_reply(struct rpc_stream *s, const ProtobufCMessage *m)
{
	(void)s, (void)m;
}

const struct rpc_peer *rpc_stream_peer(const struct rpc_stream *s)
{
	static const struct rpc_peer peer;

	(void)s;
	return &peer;
}

void compare_state_digest(struct manager *m, uint64_t node_id, const Pb__StatusBatch *b)
{
	(void)m, (void)node_id, (void)b;
}

/* ---- tests ---- */

/* Records the calls to batch_on_done. */
struct outcome {
	int n_calls;
	int last_rc;
};

static void batch_on_done(void *arg, int rc, uint64_t index)
{
	struct outcome *outcome = arg;

	(void)index;
	outcome->n_calls++;
	outcome->last_rc = rc;
}

/* Batches carry the agents' heartbeats, so a batch must not wait for a former leader to answer. */
static void a_batch_is_abandoned_when_the_leader_changes(void **state)
{
	struct manager m = {.store = store_new()};
	Pb__StatusBatch b = PB__STATUS_BATCH__INIT;
	Pb__StatusReply reply = PB__STATUS_REPLY__INIT;
	struct sw_error success = {0};
	struct outcome outcome = {0};

	(void)state;
	batches_send_to_leader(&m, &b, batch_on_done, &outcome);
	batches_on_leader_changed(&m);
	assert_int_equal(outcome.n_calls, 0); /* the callback is deferred */
	fake.deferred_cb(fake.deferred_arg, fake.deferred_rc);
	assert_int_equal(outcome.n_calls, 1);
	assert_int_equal(outcome.last_rc, SW_EUNAVAIL);
	fake.reply_cb(&reply.base, &success, fake.reply_arg); /* the old leader answers after all */
	assert_int_equal(outcome.n_calls, 1);
	store_free(m.store);
}

static void a_late_reply_does_not_affect_the_next_batch(void **state)
{
	struct manager m = {.store = store_new()};
	Pb__StatusBatch b = PB__STATUS_BATCH__INIT;
	struct sw_error timeout = {.code = SW_ETIMEOUT};
	struct outcome first = {0}, second = {0};
	void *first_reply_arg;

	(void)state;
	batches_send_to_leader(&m, &b, batch_on_done, &first);
	first_reply_arg = fake.reply_arg;
	batches_on_leader_changed(&m);
	fake.deferred_cb(fake.deferred_arg, fake.deferred_rc);
	batches_send_to_leader(&m, &b, batch_on_done, &second);
	fake.reply_cb(NULL, &timeout, first_reply_arg);
	fake.deferred_cb = NULL;
	batches_on_leader_changed(&m);
	assert_non_null(fake.deferred_cb);
	fake.deferred_cb(fake.deferred_arg, fake.deferred_rc);
	fake.reply_cb(NULL, &timeout, fake.reply_arg);
	assert_int_equal(second.n_calls, 1);
	assert_int_equal(second.last_rc, SW_EUNAVAIL);
	store_free(m.store);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_batch_is_abandoned_when_the_leader_changes),
		cmocka_unit_test(a_late_reply_does_not_affect_the_next_batch),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
