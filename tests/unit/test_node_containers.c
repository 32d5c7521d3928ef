// links: agent_call
// with: lib/msg_text.c
/*
 * Tests the calls that list a node's containers, act on them and read their events. The tasks are
 * simulated. The fixture (struct world) runs an RPC server and its client in one event loop.
 */
#include "agent/call/call.h"
#include "agent/call/event_history.h"
#include "proto/container.h"
#include "proto/msg.h"
#include "proto/probe.h"
#include "runtime/container/attach.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/rpc_fixture.h"

/*
 * The IDs of the two tasks. The second is a standalone container, as created by `docker run`. It is
 * deliberately named "00", so that its name could be mistaken for a prefix of either ID.
 */
enum { SERVICE_TASK = 1, STANDALONE_TASK, N_TASKS = STANDALONE_TASK };

static Pb__Container *containers[N_TASKS];
static struct call_env env;
/* A log of the calls to the fakes below, and of the replies that the client receives. */
static struct sw_buf trace = SW_BUF_INIT(1 << 20);

bool tasks_describe_next(const struct tasks *tasks, uint64_t after_id, Pb__Container *ret)
{
	(void)tasks;
	if (after_id < N_TASKS)
		*ret = *containers[after_id];
	return after_id < N_TASKS;
}

int tasks_describe(const struct tasks *tasks, uint64_t task_id, Pb__Container *ret,
		   struct sw_error *err)
{
	return tasks_describe_next(tasks, task_id - 1, ret)
		       ? 0
		       : sw_fail(err, SW_ENOTFOUND, "no such task");
}

bool tasks_is_started_by_user(const struct tasks *tasks, uint64_t task_id)
{
	Pb__Container c;

	return tasks_describe(tasks, task_id, &c, NULL) == 0 &&
	       c.revision->task->standalone != NULL;
}

const Pb__Network *tasks_next_network(const struct tasks *tasks, uint64_t after_id)
{
	static Pb__Network network = PB__NETWORK__INIT;

	(void)tasks;
	network.id = after_id + 1;
	return after_id < PB__NETWORK_ID__NETWORK_INGRESS + 2 ? &network : NULL;
}

struct rt_container *tasks_get_created_or_running_container(const struct tasks *tasks,
							    uint64_t task_id, struct sw_error *err)
{
	(void)tasks;
	if (task_id == STANDALONE_TASK)
		return (struct rt_container *)containers;
	sw_fail(err, SW_EPRECOND, "the container has not been created");
	return NULL;
}

int tasks_reserve_removal(struct tasks *tasks, uint64_t task_id, struct sw_error *err)
{
	(void)tasks, (void)task_id, (void)err;
	sw_buf_add_str(&trace, "reserve;");
	return 0;
}

int tasks_start_container(struct tasks *tasks, uint64_t task_id, struct sw_error *err)
{
	(void)tasks, (void)task_id, (void)err;
	sw_buf_add_str(&trace, "start;");
	return 0;
}

int tasks_stop_container(struct tasks *tasks, uint64_t task_id, int signal, int64_t grace_ms,
			 bool restart, struct sw_error *err)
{
	(void)tasks, (void)task_id, (void)err;
	sw_buf_addf(&trace, "%s %d %d;", restart ? "restart" : "stop", signal, (int)grace_ms);
	return 0;
}

int tasks_kill_container(struct tasks *tasks, uint64_t task_id, int signal, struct sw_error *err)
{
	(void)tasks, (void)task_id, (void)err;
	sw_buf_addf(&trace, "kill %d;", signal);
	return 0;
}

struct rt_container *tasks_get_running_container(const struct tasks *tasks, uint64_t task_id,
						 struct sw_error *err)
{
	return tasks_get_created_or_running_container(tasks, task_id, err);
}

int tasks_pause_container(struct tasks *tasks, uint64_t task_id, bool frozen, struct sw_error *err)
{
	(void)tasks, (void)task_id, (void)err;
	sw_buf_addf(&trace, "freeze %d;", frozen);
	return 0;
}

int rt_attach_resize_terminal(const struct rt_container *c, unsigned rows, unsigned columns,
			      struct sw_error *err)
{
	(void)c;
	if (rows == 0)
		return sw_fail(err, SW_EIO, "the terminal refused the size");
	sw_buf_addf(&trace, "resize %ux%u;", columns, rows);
	return 0;
}

enum { LIST, ACT, EVENTS, PROBE };
static const struct rpc_method server_methods[] = {
	{"/test.T/List", &pb__containers_request__descriptor, &pb__containers_reply__descriptor,
	 RPC_UNARY, AUTHENTICATED_ROLES, RPC_NOT_ROUTED, container_list_on_call},
	{"/test.T/Act", &pb__container_action_request__descriptor,
	 &pb__container_action_reply__descriptor, RPC_SERVER_STREAM, AUTHENTICATED_ROLES,
	 RPC_NOT_ROUTED, container_action_on_call},
	{"/test.T/Events", &pb__container_events_request__descriptor, &pb__watch_event__descriptor,
	 RPC_SERVER_STREAM, AUTHENTICATED_ROLES, RPC_NOT_ROUTED, container_events_on_call},
	{"/test.T/Probe", &pb__probe_request__descriptor, &pb__probe_reply__descriptor, RPC_UNARY,
	 AUTHENTICATED_ROLES, RPC_NOT_ROUTED, probe_on_call},
	{0},
};

static void trace_event(const Pb__WatchEvent *m)
{
	sw_automsg Pb__Event *e = msg_unpack(&pb__event__descriptor, m->object.data, m->object.len);

	assert_int_equal(m->kind, PB__KIND__KIND_EVENT);
	if (sw_streq(e->kind, "network")) {
		assert_non_null(msg_kv_get(e->attributes, e->n_attributes, "container"));
	} else if (m->object.len > 0) {
		assert_string_equal(e->kind, "container");
		assert_in_range(e->object_id, SERVICE_TASK, STANDALONE_TASK);
		assert_true(e->created_ms > 0);
		assert_non_null(msg_kv_get(e->attributes, e->n_attributes, "image"));
	}
	if (m->action == PB__WATCH_EVENT__ACTION__SYNC)
		sw_buf_add_str(&trace, "sync;");
	else
		sw_buf_addf(&trace, "%s %s %s;", e->name, e->action,
			    msg_kv_get(e->attributes, e->n_attributes, "exitCode") ?: "-");
}

static void stream_on_message(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__ContainersReply *list = (const Pb__ContainersReply *)m;
	const Pb__ContainerActionReply *act_reply = (const Pb__ContainerActionReply *)m;

	(void)s;
	((struct world *)arg)->n_client_messages++;
	if (m->descriptor == server_methods[EVENTS].reply_type)
		trace_event((const Pb__WatchEvent *)m);
	if (m->descriptor == server_methods[ACT].reply_type && act_reply->done)
		sw_buf_addf(&trace, "done %d", act_reply->exit_code);
	for (size_t i = 0;
	     m->descriptor == server_methods[LIST].reply_type && i < list->n_containers; i++)
		sw_buf_addf(&trace, "%d", (int)list->containers[i]->assignment->task->id);
	if (m->descriptor == server_methods[LIST].reply_type) {
		assert_int_equal(list->n_networks, 2); /* the ingress network is left out */
		sw_buf_add_str(&trace, list->more ? " and more" : "");
	}
}

/* Starts a call, and waits until the first reply arrives or the call ends. */
static void call_method(struct world *w, int method, const char *request_text)
{
	static const struct rpc_stream_ops ops = {.on_message = stream_on_message,
						  .on_end = client_on_end};
	sw_automsg ProtobufCMessage *request =
		msg_text_read(server_methods[method].request_type, request_text);
	struct rpc_stream *s = rpc_call(w->channel, &server_methods[method], 0, &ops, w);

	sw_buf_reset(&trace);
	w->n_client_messages = w->n_ended_client_calls = 0;
	assert_true(rpc_stream_send(s, request));
	rpc_stream_half_close(s);
	while (w->n_client_messages + w->n_ended_client_calls == 0)
		uv_run(&w->loop, UV_RUN_ONCE);
}

/* Waits for the call to end. Returns the name of its error code, or the trace if it succeeded. */
static const char *wait_for_outcome(struct world *w)
{
	run_until(w, &w->n_ended_client_calls, 1);
	return w->client_status.code != 0 ? sw_code_name(w->client_status.code)
					  : sw_buf_str(&trace);
}

static int fixture_setup(void **state)
{
	static const struct rpc_method_table tables[] = {{server_methods, &env}, {0}};
	int rc = setup(state);
	struct world *w = *state;

	containers[0] = msg_text_read(
		&pb__container__descriptor,
		"state: CONTAINER_RUNNING status { } revision { task { container { } } } "
		"assignment { service_name: web task { id: 0000000000001 slot: 4 } }");
	containers[1] = msg_text_read(
		&pb__container__descriptor,
		"state: CONTAINER_EXITED status { } assignment { task { id: 0000000000002 } } "
		"revision { task { standalone { name: 00 } container { } } }");
	env.loop = &w->loop;
	/* The event history is never freed, so all tests share it. */
	env.event_history = env.event_history ?: event_history_new(NULL);
	w->server = rpc_server_new(&w->loop, &(struct rpc_server_options){.tables = tables});
	listen_on(w, w->server, "127.0.0.1:0");
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->server));
	start_channel(w, make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS));
	return rc;
}

static int fixture_teardown(void **state)
{
	for (size_t i = 0; i < N_TASKS; i++)
		msg_free(&containers[i]->base);
	return teardown(state);
}

static void containers_are_selected_by_name_or_by_id_prefix(void **state)
{
	/* Each row has a request and its result. "12" means that tasks 1 and 2 are listed. */
	static const char *const rows[][2] = {
		{"", "12"},
		{"after_id: 0000000000001", "2"},
		{"ref: \"/web.4.0000000000001\"", "1"},
		{"ref: 0000000000000001", "1"},
		/* A name takes precedence over an ID prefix. */
		{"ref: 00", "2"},
		{"ref: 000", "SW_EINVAL"},
		{"ref: web", "SW_ENOTFOUND"},
	};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		call_method(*state, LIST, rows[i][0]);
		assert_string_equal(wait_for_outcome(*state), rows[i][1]);
	}
}

static void a_full_id_takes_precedence_over_a_name(void **state)
{
	sw_autofree char *request = sw_asprintf("ref: \"%s\"", container_id(1).text);

	msg_set_str(&containers[1]->revision->task->standalone->name, container_id(1).text);
	call_method(*state, LIST, request);
	assert_string_equal(wait_for_outcome(*state), "1");
}

static void a_compose_name_means_the_container_that_runs_or_ran_last(void **state)
{
	/* Each row has the second container's state and service, a name, and the result. */
	static const char *const rows[][4] = {
		{"EXITED", "a", "ref: db", "1"},
		{"RUNNING", "a", "ref: db", "2"},
		{"RUNNING", "a", "ref: p_db.1.0000000000001", "1"},
		{"RUNNING", "b", "ref: db", "SW_EINVAL"},
	};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		for (int k = 0; k < N_TASKS; k++) {
			sw_autofree char *text = sw_asprintf(
				"state: CONTAINER_%s status { } revision { task { container { } } "
				"} "
				"assignment { service_name: p_db "
				"task { id: %d created_ms: %d service_id: %s slot: 1 } "
				"service_labels { key: swarm.rules value: compose } "
				"service_labels { key: com.docker.stack.namespace value: p } "
				"service_labels { key: swarm.container_name value: db } }",
				k > 0 ? rows[i][0] : "RUNNING", k + 1, k + 1,
				k > 0 ? rows[i][1] : "a");

			msg_free(&containers[k]->base);
			containers[k] = msg_text_read(&pb__container__descriptor, text);
		}
		call_method(*state, LIST, rows[i][2]);
		assert_string_equal(wait_for_outcome(*state), rows[i][3]);
	}
}

static void the_reply_waits_until_the_action_has_taken_effect(void **state)
{
	/*
	 * After each request, the test emits these four events. In the expected results, "done N"
	 * means that the reply was sent after N of them. To find N, the test uses the container's
	 * exit code as an event counter, since the reply includes that code.
	 */
	static const enum task_event events[] = {TASK_EVENT_DIE, TASK_EVENT_START, TASK_EVENT_FAIL,
						 TASK_EVENT_DESTROY};
	static const struct {
		uint64_t task_id;
		const char *request, *expected;
	} rows[] = {
		{STANDALONE_TASK, "ACTION_START", "start;done 2"},
		{STANDALONE_TASK, "ACTION_STOP signal: INT grace_ms: 5", "stop 2 5;done 1"},
		{STANDALONE_TASK, "ACTION_RESTART", "restart 0 0;done 2"},
		{SERVICE_TASK, "ACTION_RESTART", "restart 0 0;done 1"},
		{STANDALONE_TASK, "ACTION_KILL", "kill 9;done 1"},
		{STANDALONE_TASK, "ACTION_KILL signal: HUP", "kill 1;done 0"},
		{STANDALONE_TASK, "ACTION_KILL signal: NONE", "SW_EINVAL"},
		{STANDALONE_TASK, "ACTION_RESIZE size { rows: 24 columns: 80 }",
		 "resize 80x24;done 0"},
		{STANDALONE_TASK, "ACTION_RESIZE", "SW_EINVAL"},
		{STANDALONE_TASK, "ACTION_RESIZE size { columns: 80 }", "SW_EIO"},
		{SERVICE_TASK, "ACTION_RESIZE size { rows: 24 columns: 80 }", "SW_EPRECOND"},
		{STANDALONE_TASK, "ACTION_WAIT_NOT_RUNNING", "done 0"},
		{SERVICE_TASK, "ACTION_WAIT_NOT_RUNNING", "done 1"},
		{STANDALONE_TASK, "ACTION_WAIT_NEXT_EXIT", "done 1"},
		{STANDALONE_TASK, "ACTION_WAIT_REMOVED", "done 4"},
	};

	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *request =
			sw_asprintf("task_id: %s action: %s", sw_id_format(rows[i].task_id).text,
				    rows[i].request);
		Pb__TaskStatus *status = containers[rows[i].task_id - 1]->status;

		status->exit_code = 0;
		call_method(*state, ACT, request);
		/* An event for the other task must be ignored. */
		event_history_add(env.event_history,
				  rows[i].task_id == STANDALONE_TASK ? SERVICE_TASK
								     : STANDALONE_TASK,
				  TASK_EVENT_DESTROY);
		for (size_t k = 0; k < SW_COUNT(events); k++) {
			status->exit_code++;
			event_history_add(env.event_history, rows[i].task_id, events[k]);
		}
		assert_string_equal(wait_for_outcome(*state), rows[i].expected);
	}
}

static void a_start_request_fails_if_its_container_fails_or_is_removed(void **state)
{
	call_method(*state, ACT, "task_id: 0000000000002 action: ACTION_START");
	msg_set_str(&containers[1]->status->message, "no such image");
	event_history_add(env.event_history, STANDALONE_TASK, TASK_EVENT_FAIL);
	assert_string_equal(wait_for_outcome(*state), "SW_EPRECOND");
	assert_string_equal(((struct world *)*state)->client_status.msg, "no such image");
	call_method(*state, ACT, "task_id: 0000000000002 action: ACTION_START");
	event_history_add(env.event_history, STANDALONE_TASK, TASK_EVENT_DESTROY);
	assert_string_equal(wait_for_outcome(*state), "SW_EPRECOND");
	assert_string_equal(((struct world *)*state)->client_status.msg,
			    "the container was removed");
}

static void clients_get_new_events_and_can_ask_for_recent_ones(void **state)
{
	struct world *w = *state;

	for (int i = 0; i < 1000; i++)
		event_history_add(env.event_history, SERVICE_TASK, TASK_EVENT_START);
	call_method(w, EVENTS, "");
	event_history_add(env.event_history, STANDALONE_TASK, TASK_EVENT_BEFORE_START);
	/* An event for an unknown task is dropped. */
	event_history_add(env.event_history, N_TASKS + 1, TASK_EVENT_START);
	event_history_add(env.event_history, STANDALONE_TASK, TASK_EVENT_START);
	event_history_add(env.event_history, STANDALONE_TASK, TASK_EVENT_DIE);
	run_until(w, &w->n_client_messages, 5);
	assert_string_equal(sw_buf_str(&trace),
			    "sync;bridge connect -;00 start -;00 die 0;bridge disconnect -;");
	call_method(w, EVENTS, "include_past: true");
	while (!sw_ends_with(sw_buf_str(&trace), "sync;"))
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_true(sw_ends_with(sw_buf_str(&trace), "00 die 0;bridge disconnect -;sync;"));
	/* The history has kept only some of the 2000 earlier events. */
	assert_in_range(w->n_client_messages, 100, 1000);
}

static void finished_requests_do_not_count_toward_the_open_request_limit(void **state)
{
	enum { MAX_OPEN_REQUESTS = 1024 };

	for (int i = 0; i <= MAX_OPEN_REQUESTS; i++) {
		call_method(*state, ACT, "task_id: 0000000000002 action: ACTION_RESIZE");
		assert_string_equal(wait_for_outcome(*state), "SW_EINVAL");
	}
}

/* The probe targets in this test have no address, so nothing is actually sent. */
static void the_number_of_targets_in_a_probe_request_is_limited(void **state)
{
	static struct host_networking *const no_network;
	struct sw_buf request = SW_BUF_INIT(1 << 20);

	env.net = &no_network;
	for (int i = 0; i < PROBE_TARGETS_PER_NODE_MAX; i++)
		sw_buf_add_str(&request, "targets { } ");
	call_method(*state, PROBE, sw_buf_str(&request));
	assert_string_equal(wait_for_outcome(*state), "");
	sw_buf_add_str(&request, "targets { }");
	call_method(*state, PROBE, sw_buf_str(&request));
	assert_string_equal(wait_for_outcome(*state), "SW_ETOOBIG");
	sw_buf_fini(&request);
}

static void a_long_list_is_paginated(void **state)
{
	containers[0]->status->message = sw_asprintf("%300000s", "");
	call_method(*state, LIST, "");
	assert_string_equal(wait_for_outcome(*state), "1 and more");
}

/* A container's default hostname is the first 12 characters of its task's ID. */
static void a_container_is_found_by_its_hostname(void **state)
{
	msg_text_edit(containers[1], "assignment { task { id: 1xyzxyzxyzxyz } }");
	call_method(*state, LIST, "ref: 1xyzxyzxyzxy");
	assert_null(strstr(wait_for_outcome(*state), "SW_"));
	call_method(*state, LIST, "ref: 1xyz");
	assert_string_equal(wait_for_outcome(*state), "SW_ENOTFOUND");
}

static void events_have_the_same_names_as_in_docker(void **state)
{
	struct world *w = *state;

	call_method(w, EVENTS, "");
	for (enum task_event e = TASK_EVENT_CREATE; e <= TASK_EVENT_DESTROY; e++)
		event_history_add(env.event_history, STANDALONE_TASK, e);
	run_until(w, &w->n_client_messages, 12);
	assert_string_equal(
		sw_buf_str(&trace),
		"sync;00 create -;bridge connect -;00 start -;00 health_status: healthy -;"
		"00 health_status: unhealthy -;00 kill -;00 stop -;00 oom -;"
		"00 die 0;bridge disconnect -;00 destroy -;");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(containers_are_selected_by_name_or_by_id_prefix,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(a_full_id_takes_precedence_over_a_name,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(the_reply_waits_until_the_action_has_taken_effect,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(
			a_start_request_fails_if_its_container_fails_or_is_removed, fixture_setup,
			fixture_teardown),
		cmocka_unit_test_setup_teardown(clients_get_new_events_and_can_ask_for_recent_ones,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(
			finished_requests_do_not_count_toward_the_open_request_limit, fixture_setup,
			fixture_teardown),
		cmocka_unit_test_setup_teardown(the_number_of_targets_in_a_probe_request_is_limited,
						fixture_setup, fixture_teardown),
		cmocka_unit_test_setup_teardown(
			a_compose_name_means_the_container_that_runs_or_ran_last, fixture_setup,
			fixture_teardown),
		cmocka_unit_test_setup_teardown(a_long_list_is_paginated, fixture_setup,
						fixture_teardown),
		cmocka_unit_test_setup_teardown(a_container_is_found_by_its_hostname, fixture_setup,
						fixture_teardown),
		cmocka_unit_test_setup_teardown(events_have_the_same_names_as_in_docker,
						fixture_setup, fixture_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
