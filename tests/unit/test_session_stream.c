// links: agent_cluster
/*
 * Tests the timers and flow control of a node's session with a manager, using a frozen clock and
 * fake RPCs. The node opens a stream and sends a hello; it is "attached" once the manager answers.
 */
#include "agent/cluster/session.h"
#include "base/clock.h"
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

/*
 * Each test gets a fresh fixture from this array, and `f` points to the current one. Sessions are
 * never freed; the array keeps them reachable so that they are not reported as leaks.
 */
static struct fixture {
	uv_loop_t loop;
	struct sw_rand rand;
	struct identity identity;
	struct rpc_tls *tls;
	struct session *session;
	const struct rpc_stream_ops *ops; /* NULL while there is no stream */
	bool queue_full;                  /* makes rpc_stream_send refuse messages */
	unsigned n_connection_attempts, n_cancels, n_hellos, n_heartbeats, n_statuses,
		last_batch_size;
	unsigned n_assignment_updates, n_node_removals, n_cert_rejections, n_address_saves;
} fixtures[16], *f = fixtures;

/* ---- fakes ---- */

struct rpc_channel *rpc_channel_new(uv_loop_t *loop, const struct rpc_channel_options *o)
{
	(void)loop;
	assert_int_equal(o->max_message_bytes, 16 << 20);
	assert_int_equal(o->connect_timeout_ms, 2000);
	assert_int_equal(o->keepalive_ms, 1000);
	assert_true(o->fail_fast);
	f->n_connection_attempts++;
	return (struct rpc_channel *)f;
}

void rpc_channel_close(struct rpc_channel *c, void (*cb)(void *), void *arg)
{
	(void)c, (void)cb, (void)arg;
}

struct rpc_stream *rpc_call(struct rpc_channel *c, const struct rpc_method *m, uint64_t timeout_ms,
			    const struct rpc_stream_ops *ops, void *arg)
{
	(void)c, (void)m, (void)timeout_ms, (void)arg;
	f->ops = ops;
	return (struct rpc_stream *)f;
}

bool rpc_stream_send(struct rpc_stream *s, const ProtobufCMessage *msg)
{
	const Pb__AgentMessage *m = (const Pb__AgentMessage *)msg;

	assert_non_null(s);
	if (f->queue_full)
		return false;
	f->n_hellos += m->hello != NULL;
	f->n_heartbeats += m->hello == NULL && m->heartbeat;
	f->last_batch_size = (unsigned)m->n_statuses;
	f->n_statuses += f->last_batch_size;
	return true;
}

void rpc_stream_reply(struct rpc_stream *s, const ProtobufCMessage *msg)
{
	(void)s, (void)msg;
	fail_msg("no manager calls the node in these tests");
}

void rpc_stream_cancel(struct rpc_stream *s)
{
	(void)s;
	f->n_cancels++;
}

/*
 * The session's only background job is saving the managers' addresses. This fake counts the job
 * instead of running it.
 */
int uv_queue_work(uv_loop_t *loop, uv_work_t *request, uv_work_cb work, uv_after_work_cb done)
{
	(void)loop, (void)work;
	assert_in_range(++f->n_address_saves, 1, 10);
	done(request, 0);
	return 0;
}

static Pb__NodeDescription *describe_node(void *arg)
{
	(void)arg;
	return msg_new(&pb__node_description__descriptor);
}

static void node_on_attached(void *arg)
{
	(void)arg;
}

/* Expects one task in the first Assignments message, and none in later ones. */
static void node_on_assignments(void *arg, const Pb__Assignments *m)
{
	(void)arg;
	assert_int_equal(m->n_tasks, f->n_assignment_updates == 0 ? 1 : 0);
	f->n_assignment_updates++;
}

static void node_on_removed(void *arg)
{
	(void)arg;
	f->n_node_removals++;
}

static void node_on_cert_rejected(void *arg)
{
	(void)arg;
	f->n_cert_rejections++;
}

/* ---- helpers ---- */

static void advance_clock(int64_t ms)
{
	loop_time_advance(&f->loop, ms);
}

static void receive_from_manager(Pb__ManagerMessage m)
{
	f->ops->on_message(NULL, &m.base, f->session);
}

static void start_and_attach(void)
{
	session_start(f->session);
	receive_from_manager((Pb__ManagerMessage){0});
	advance_clock(0);
}

static void end_stream(int code)
{
	take_ptr(&f->ops)->on_end(NULL, &(struct sw_error){.code = code}, f->session);
}

static int setup(void **state)
{
	(void)state;
	f++;
	loop_time_freeze();
	/* Start the clock at the beginning of a heartbeat interval. */
	frozen_at_ms += (int64_t)sw_ms_until_next_period(CLUSTER_DEFAULT_HEARTBEAT_MS);
	uv_loop_init(&f->loop);
	sw_rand_init(&f->rand, 1);
	f->identity = (struct identity){.cert = "cert",
					.node_id = 1,
					.not_after_ms = INT64_MAX,
					.managers = sw_strv_add(NULL, "m:1")};
	f->tls = (struct rpc_tls *)f;
	f->session = session_new(&(struct session_env){.loop = &f->loop,
						       .rand = &f->rand,
						       .identity = &f->identity,
						       .tls = &f->tls,
						       .describe_node = describe_node,
						       .on_attached = node_on_attached,
						       .on_assignments = node_on_assignments,
						       .on_removed = node_on_removed,
						       .on_cert_rejected = node_on_cert_rejected});
	return 0;
}

/* ---- the tests ---- */

static void two_heartbeats_are_sent_per_heartbeat_interval(void **state)
{
	(void)state;
	start_and_attach();
	for (unsigned n = 0; n < 2; n++) {
		advance_clock(CLUSTER_DEFAULT_HEARTBEAT_MS / 2 - 1);
		assert_int_equal(f->n_heartbeats, n);
		advance_clock(1);
		assert_int_equal(f->n_heartbeats, n + 1);
	}
	assert_int_equal(f->n_hellos, 1);
}

static void reconnection_attempts_back_off_until_a_manager_answers(void **state)
{
	static const int64_t delays_ms[] = {100, 200, 400, 800, 1600, 2000, 2000};

	(void)state;
	for (int round = 0; round < 2; round++) {
		start_and_attach();
		for (size_t i = 0; i < SW_COUNT(delays_ms); i++) {
			end_stream(SW_EUNAVAIL);
			session_start(f->session); /* this does not shorten the delay */
			advance_clock(delays_ms[i] * 3 / 4 - 1);
			assert_null(f->ops);
			advance_clock(delays_ms[i] / 2 + 1);
			assert_non_null(f->ops);
		}
	}
}

static void a_node_is_not_attached_until_a_manager_answers(void **state)
{
	(void)state;
	session_start(f->session);
	assert_null(session_channel(f->session));
	end_stream(SW_EAUTH);
	assert_int_equal(f->n_cert_rejections, 1);
	assert_false(session_was_attached_within(f->session, UINT64_MAX));
	session_stop(f->session);
	assert_false(uv_loop_alive(&f->loop));
}

static void a_node_connects_only_after_it_has_credentials_and_a_manager_address(void **state)
{
	char **managers = take_ptr(&f->identity.managers);
	struct rpc_tls *tls;

	(void)state;
	session_start(f->session);
	f->identity.managers = managers;
	tls = take_ptr(&f->tls);
	advance_clock(2500);
	assert_int_equal(f->n_connection_attempts, 0);
	f->tls = tls;
	advance_clock(2500);
	assert_int_equal(f->n_connection_attempts, 1);
}

static void an_error_on_the_stream_of_a_stopped_session_has_no_effect(void **state)
{
	static const int codes[] = {SW_EREVOKED, SW_EAUTH};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(codes); i++) {
		start_and_attach();
		session_stop(f->session);
		end_stream(codes[i]);
		assert_false(uv_loop_alive(&f->loop));
	}
	assert_int_equal(f->n_node_removals + f->n_cert_rejections, 0);
}

static void a_restarted_session_waits_for_its_previous_stream_to_end(void **state)
{
	(void)state;
	start_and_attach();
	session_stop(f->session);
	session_start(f->session);
	assert_int_equal(f->n_connection_attempts, 1);
	end_stream(SW_ECANCELED);
	advance_clock(2500);
	assert_int_equal(f->n_connection_attempts, 2);
}

static void the_stream_is_canceled_if_the_hello_cannot_be_sent(void **state)
{
	(void)state;
	f->queue_full = true;
	session_start(f->session);
	assert_int_equal(f->n_cancels, 1);
}

static void statuses_wait_for_room_in_the_queue_and_are_sent_in_batches(void **state)
{
	Pb__TaskStatus status = PB__TASK_STATUS__INIT;

	(void)state;
	start_and_attach();
	f->queue_full = true;
	/* A batch holds 1000 statuses. */
	for (status.task_id = 1; status.task_id <= 1003; status.task_id++)
		session_send_status(f->session, &status);
	advance_clock(0);
	session_send_description(f->session);
	advance_clock(0);
	f->queue_full = false;
	f->ops->on_writable(NULL, f->session);
	assert_int_equal(f->n_hellos, 2); /* the node's description is sent in a second hello */
	assert_int_equal(f->n_statuses, 1003);
	assert_int_equal(f->last_batch_size, 3);
}

static void a_status_that_can_wait_goes_with_an_urgent_one_or_after_100_ms(void **state)
{
	Pb__TaskStatus status = PB__TASK_STATUS__INIT;

	(void)state;
	start_and_attach();
	for (status.task_id = 1; status.task_id <= 3; status.task_id++) {
		session_send_status_soon(f->session, &status);
		session_send_network_ack(f->session, 7, status.task_id, NULL);
		advance_clock(30);
	}
	assert_int_equal(f->n_statuses, 0);
	advance_clock(10); /* later statuses have not put the first one off */
	assert_int_equal(f->n_statuses, 3);

	session_send_status_soon(f->session, &status);
	status.task_id++;
	session_send_status(f->session, &status);
	status.task_id++;
	session_send_status_soon(f->session, &status);
	advance_clock(0);
	assert_int_equal(f->n_statuses, 6);
}

static void new_assignments_contain_no_leftovers_from_earlier_ones(void **state)
{
	Pb__TaskAssignment task = PB__TASK_ASSIGNMENT__INIT, *tasks[] = {&task};
	Pb__Assignments assignments = PB__ASSIGNMENTS__INIT;

	(void)state;
	start_and_attach();
	assignments.version = 1;
	assignments.tasks = tasks;
	for (int i = 0; i < 2; i++) {
		sw_autofree uint8_t *packed = NULL;
		size_t size;

		assignments.n_tasks = i == 0 ? 1 : 0;
		size = msg_pack(&assignments.base, &packed);
		receive_from_manager((Pb__ManagerMessage){.assignments_part = {size, packed},
							  .last_part = true});
	}
	assert_int_equal(f->n_assignment_updates, 2);
}

static void manager_addresses_are_saved_once_for_each_change(void **state)
{
	char *managers[] = {"m:2", "m:3"};

	(void)state;
	start_and_attach();
	for (int i = 0; i < 2; i++)
		receive_from_manager((Pb__ManagerMessage){.managers = managers, .n_managers = 2});
	assert_int_equal(f->n_address_saves, 1);
	/* Nothing is saved while the node is leaving the cluster. */
	f->identity.leaving = true;
	receive_from_manager((Pb__ManagerMessage){.managers = managers, .n_managers = 1});
	assert_int_equal(f->n_address_saves, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(two_heartbeats_are_sent_per_heartbeat_interval, setup),
		cmocka_unit_test_setup(reconnection_attempts_back_off_until_a_manager_answers,
				       setup),
		cmocka_unit_test_setup(a_node_is_not_attached_until_a_manager_answers, setup),
		cmocka_unit_test_setup(
			a_node_connects_only_after_it_has_credentials_and_a_manager_address, setup),
		cmocka_unit_test_setup(an_error_on_the_stream_of_a_stopped_session_has_no_effect,
				       setup),
		cmocka_unit_test_setup(a_restarted_session_waits_for_its_previous_stream_to_end,
				       setup),
		cmocka_unit_test_setup(the_stream_is_canceled_if_the_hello_cannot_be_sent, setup),
		cmocka_unit_test_setup(statuses_wait_for_room_in_the_queue_and_are_sent_in_batches,
				       setup),
		cmocka_unit_test_setup(
			a_status_that_can_wait_goes_with_an_urgent_one_or_after_100_ms, setup),
		cmocka_unit_test_setup(new_assignments_contain_no_leftovers_from_earlier_ones,
				       setup),
		cmocka_unit_test_setup(manager_addresses_are_saved_once_for_each_change, setup),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
