// links: agent_cluster
/* The timers and flow control of a node's session, with a frozen clock and fake calls. */
#include "agent/cluster/session.h"
#include "base/loop.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/cluster.h"
#include "proto/msg.h"
#include "tests/unit/loop_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* Sessions are never freed. The worlds are static, so that the leak sanitizer sees them. */
static struct world {
	uv_loop_t loop;
	struct sw_rand rand;
	struct identity id;
	struct rpc_tls *tls;
	struct session *session;
	const struct rpc_stream_ops *ops; /* NULL while there is no stream */
	bool full;
	unsigned dials, cancels, hellos, heartbeats, statuses, last_batch;
	unsigned assigned, removed, distrusted, saves;
} worlds[16], *w = worlds;

/* ---- fakes ---- */

struct rpc_channel *rpc_channel_new(uv_loop_t *loop, const struct rpc_channel_options *o)
{
	(void)loop;
	assert_int_equal(o->max_message, 16 << 20);
	assert_int_equal(o->connect_ms, 2000);
	assert_int_equal(o->keepalive_ms, 1000);
	assert_true(o->fail_fast);
	w->dials++;
	return (struct rpc_channel *)w;
}

void rpc_channel_close(struct rpc_channel *c, void (*cb)(void *), void *arg)
{
	(void)c, (void)cb, (void)arg;
}

struct rpc_stream *rpc_call(struct rpc_channel *c, const struct rpc_method *m, uint64_t deadline_ms,
			    const struct rpc_stream_ops *ops, void *arg)
{
	(void)c, (void)m, (void)deadline_ms, (void)arg;
	w->ops = ops;
	return (struct rpc_stream *)w;
}

bool rpc_stream_send(struct rpc_stream *s, const ProtobufCMessage *msg)
{
	const Pb__AgentMessage *m = (const Pb__AgentMessage *)msg;

	assert_non_null(s);
	if (w->full)
		return false;
	w->hellos += m->hello != NULL;
	w->heartbeats += m->hello == NULL && m->heartbeat;
	w->last_batch = (unsigned)m->n_statuses;
	w->statuses += w->last_batch;
	return true;
}

void rpc_stream_cancel(struct rpc_stream *s)
{
	(void)s;
	w->cancels++;
}

/* Jobs only write the managers' addresses, so they are counted instead of run. */
int uv_queue_work(uv_loop_t *loop, uv_work_t *request, uv_work_cb work, uv_after_work_cb done)
{
	(void)loop, (void)work;
	assert_in_range(++w->saves, 1, 10);
	done(request, 0);
	return 0;
}

static Pb__NodeDescription *describe(void *arg)
{
	(void)arg;
	return msg_new(&pb__node_description__descriptor);
}

static void node_on_attached(void *arg)
{
	(void)arg;
}

/* Only the first assignments have a task. */
static void node_on_assign(void *arg, const Pb__Assignments *m)
{
	(void)arg;
	assert_int_equal(m->n_tasks, w->assigned++ == 0);
}

static void node_on_removed(void *arg)
{
	(void)arg;
	w->removed++;
}

static void node_on_distrusted(void *arg)
{
	(void)arg;
	w->distrusted++;
}

/* ---- steps ---- */

static void advance(int64_t ms)
{
	loop_time_advance(&w->loop, ms);
}

static void receive(Pb__ManagerMessage m)
{
	w->ops->on_message(NULL, &m.base, w->session);
}

static void attach(void)
{
	session_start(w->session);
	receive((Pb__ManagerMessage){0});
	advance(0);
}

static void end_stream(int code)
{
	take_ptr(&w->ops)->on_end(NULL, &(struct sw_error){.code = code}, w->session);
}

static int setup(void **state)
{
	(void)state;
	w++;
	loop_time_freeze();
	uv_loop_init(&w->loop);
	sw_rand_init(&w->rand, 1);
	w->id = (struct identity){.cert = "cert",
				  .node_id = 1,
				  .not_after_ms = INT64_MAX,
				  .managers = sw_strv_add(NULL, "m:1")};
	w->tls = (struct rpc_tls *)w;
	w->session = session_new(&(struct session_env){.loop = &w->loop,
						       .rand = &w->rand,
						       .id = &w->id,
						       .tls = &w->tls,
						       .describe = describe,
						       .on_attached = node_on_attached,
						       .on_assign = node_on_assign,
						       .on_removed = node_on_removed,
						       .on_distrusted = node_on_distrusted});
	return 0;
}

/* ---- the tests ---- */

static void heartbeats_are_sent_twice_per_period(void **state)
{
	(void)state;
	attach();
	for (unsigned n = 0; n < 2; n++) {
		advance(CLUSTER_HEARTBEAT_MS / 2 - 1);
		assert_int_equal(w->heartbeats, n);
		advance(1);
		assert_int_equal(w->heartbeats, n + 1);
	}
	assert_int_equal(w->hellos, 1);
}

static void reconnects_back_off_until_a_manager_answers(void **state)
{
	static const int64_t delays_ms[] = {100, 200, 400, 800, 1600, 2000, 2000};

	(void)state;
	for (int round = 0; round < 2; round++) {
		attach();
		for (size_t i = 0; i < SW_COUNT(delays_ms); i++) {
			end_stream(SW_EUNAVAIL);
			session_start(w->session); /* this does not shorten the delay */
			advance(delays_ms[i] * 3 / 4 - 1);
			assert_null(w->ops);
			advance(delays_ms[i] / 2 + 1);
			assert_non_null(w->ops);
		}
	}
}

static void a_node_is_not_attached_until_a_manager_answers(void **state)
{
	(void)state;
	session_start(w->session);
	assert_null(session_channel(w->session));
	end_stream(SW_EAUTH);
	assert_int_equal(w->distrusted, 1);
	assert_false(session_was_attached(w->session, UINT64_MAX));
	session_stop(w->session);
	assert_false(uv_loop_alive(&w->loop));
}

static void dialling_waits_for_credentials_and_a_manager(void **state)
{
	char **managers = take_ptr(&w->id.managers);
	struct rpc_tls *tls;

	(void)state;
	session_start(w->session);
	w->id.managers = managers;
	tls = take_ptr(&w->tls);
	advance(2500);
	assert_int_equal(w->dials, 0);
	w->tls = tls;
	advance(2500);
	assert_int_equal(w->dials, 1);
}

static void the_end_of_a_stopped_session_has_no_effect(void **state)
{
	static const int codes[] = {SW_EREVOKED, SW_EAUTH};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(codes); i++) {
		attach();
		session_stop(w->session);
		end_stream(codes[i]);
		assert_false(uv_loop_alive(&w->loop));
	}
	assert_int_equal(w->removed + w->distrusted, 0);
}

static void a_restart_waits_for_the_previous_stream_to_end(void **state)
{
	(void)state;
	attach();
	session_stop(w->session);
	session_start(w->session);
	assert_int_equal(w->dials, 1);
	end_stream(SW_ECANCELED);
	advance(2500);
	assert_int_equal(w->dials, 2);
}

static void a_stream_that_refuses_the_hello_is_cancelled(void **state)
{
	(void)state;
	w->full = true;
	session_start(w->session);
	assert_int_equal(w->cancels, 1);
}

static void updates_wait_for_room_and_are_sent_in_batches(void **state)
{
	Pb__TaskStatus status = PB__TASK_STATUS__INIT;

	(void)state;
	attach();
	w->full = true;
	for (status.task_id = 1; status.task_id <= 1003; status.task_id++)
		session_send_status(w->session, &status);
	advance(0);
	session_send_description(w->session);
	advance(0);
	w->full = false;
	w->ops->on_writable(NULL, w->session);
	assert_int_equal(w->hellos, 2);
	assert_int_equal(w->statuses, 1003);
	assert_int_equal(w->last_batch, 3);
}

static void assignments_do_not_include_earlier_parts(void **state)
{
	Pb__TaskAssignment task = PB__TASK_ASSIGNMENT__INIT, *tasks[] = {&task};
	Pb__Assignments a = PB__ASSIGNMENTS__INIT;

	(void)state;
	attach();
	a.version = 1;
	a.tasks = tasks;
	for (int i = 0; i < 2; i++) {
		sw_autofree uint8_t *packed = NULL;
		size_t size;

		a.n_tasks = i == 0;
		size = msg_pack(&a.base, &packed);
		receive((Pb__ManagerMessage){.assignments_part = {size, packed},
					     .last_part = true});
	}
	assert_int_equal(w->assigned, 2);
}

static void the_managers_are_saved_once_for_each_change(void **state)
{
	char *managers[] = {"m:2", "m:3"};

	(void)state;
	attach();
	for (int i = 0; i < 2; i++)
		receive((Pb__ManagerMessage){.managers = managers, .n_managers = 2});
	assert_int_equal(w->saves, 1);
	w->id.leaving = true;
	receive((Pb__ManagerMessage){.managers = managers, .n_managers = 1});
	assert_int_equal(w->saves, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(heartbeats_are_sent_twice_per_period, setup),
		cmocka_unit_test_setup(reconnects_back_off_until_a_manager_answers, setup),
		cmocka_unit_test_setup(a_node_is_not_attached_until_a_manager_answers, setup),
		cmocka_unit_test_setup(dialling_waits_for_credentials_and_a_manager, setup),
		cmocka_unit_test_setup(the_end_of_a_stopped_session_has_no_effect, setup),
		cmocka_unit_test_setup(a_restart_waits_for_the_previous_stream_to_end, setup),
		cmocka_unit_test_setup(a_stream_that_refuses_the_hello_is_cancelled, setup),
		cmocka_unit_test_setup(updates_wait_for_room_and_are_sent_in_batches, setup),
		cmocka_unit_test_setup(assignments_do_not_include_earlier_parts, setup),
		cmocka_unit_test_setup(the_managers_are_saved_once_for_each_change, setup),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
