// links: agent_call
/* Tests how the agent streams the logs of its tasks to a caller. The tasks are simulated. */
#include "agent/call/call.h"
#include "base/fs.h"
#include "proto/peer.pb-c.h"
#include "runtime/container/container.h"
#include "tests/unit/rpc_fixture.h"

enum { MAX_TASKS = 4 };

static const uint64_t node_id = 9;

/* ---- the tasks ---- */

static struct {
	/* There are no real containers. A task's `struct rt_container *` points to its log path. */
	char log_paths[MAX_TASKS][80];
	size_t count;
	bool all_ended;
	/*
	 * A scan is a call to tasks_for_each_container. While the agent is following logs, it scans
	 * once per loop iteration.
	 */
	unsigned n_scans;
	/* Counted in tasks_is_task_finished, which the agent calls before each read of a log. */
	unsigned n_reads_in_first_scan;
} tasks;

const char *rt_log_path(const struct rt_container *c)
{
	return (const char *)c;
}

void tasks_for_each_container(const struct tasks *unused,
			      void (*cb)(const Pb__TaskAssignment *a, const struct rt_container *c,
					 void *arg),
			      void *arg)
{
	(void)unused;
	tasks.n_scans++;
	for (size_t i = 0; i < tasks.count; i++) {
		Pb__Task t = PB__TASK__INIT;
		Pb__TaskAssignment a = PB__TASK_ASSIGNMENT__INIT;

		t.id = i + 1;
		t.service_id = 7;
		t.slot = (uint32_t)i + 1;
		a.task = &t;
		a.service_name = (char *)"web";
		cb(&a, (const struct rt_container *)tasks.log_paths[i], arg);
	}
}

char *task_display_name(const Pb__TaskAssignment *a)
{
	return sw_asprintf("%s.%u", a->service_name, a->task->slot);
}

bool tasks_is_task_finished(const struct tasks *unused, uint64_t task_id)
{
	(void)unused, (void)task_id;
	tasks.n_reads_in_first_scan += tasks.n_scans == 1;
	return tasks.all_ended;
}

static void write_line(size_t task_index, const char *text)
{
	FILE *f = fopen(tasks.log_paths[task_index], "a");

	assert_non_null(f);
	fprintf(f, "2026-12-17T10:00:00.000000000Z stdout F %s\n", text);
	fclose(f);
}

/* Adds the next task, web.N, whose log has the lines "N-1", "N-2" and so on. Returns its index. */
static size_t add_task(const char *dir, unsigned n_lines)
{
	size_t i = tasks.count++;

	snprintf(tasks.log_paths[i], sizeof tasks.log_paths[i], "%s/%zu", dir, i);
	for (unsigned k = 1; k <= n_lines; k++) {
		char text[20];

		snprintf(text, sizeof text, "%zu-%u", i + 1, k);
		write_line(i, text);
	}
	return i;
}

/* ---- the caller ---- */

static struct {
	char text[4000];
	unsigned n_lines, n_ended_streams;
} received;

static void caller_on_line(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__LogLine *l = (const Pb__LogLine *)m;
	size_t n = strlen(received.text);

	(void)s, (void)arg;
	assert_int_equal(l->node_id, node_id);
	snprintf(received.text + n, sizeof received.text - n, "%s:%.*s ", l->task, (int)l->line.len,
		 l->line.data);
	received.n_lines++;
}

static void caller_on_end(struct rpc_stream *s, const struct sw_error *status, void *arg)
{
	(void)s, (void)arg;
	assert_int_equal(status->code, 0);
	received.n_ended_streams++;
}

static const struct rpc_method served_methods[] = {
	{"/swarm.v1.Peer/Logs", &pb__task_logs_request__descriptor, &pb__log_line__descriptor,
	 RPC_SERVER_STREAM, AUTHENTICATED_ROLES, RPC_NOT_ROUTED, logs_on_call},
	{0},
};

static struct rpc_stream *request_logs(struct world *w, const struct call_env *env,
				       Pb__TaskLogsRequest *request)
{
	static const struct rpc_stream_ops ops = {.on_message = caller_on_line,
						  .on_end = caller_on_end};
	static uint64_t service_id = 7;
	const struct rpc_method_table tables[] = {{served_methods, (void *)env}, {0}};
	const struct rpc_server_options options = {.tables = tables};
	struct rpc_stream *s;

	memset(&received, 0, sizeof received);
	w->server = rpc_server_new(&w->loop, &options);
	listen_on(w, w->server, "127.0.0.1:0");
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->server));
	start_channel(w, make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS));
	request->service_ids = &service_id;
	request->n_service_ids = 1;
	s = rpc_call(w->channel, &served_methods[0], 0, &ops, NULL);
	assert_true(rpc_stream_send(s, &request->base));
	rpc_stream_half_close(s);
	return s;
}

static int setup_without_tasks(void **state)
{
	memset(&tasks, 0, sizeof tasks);
	return setup(state);
}

static void the_tail_limit_applies_to_each_task_separately(void **state)
{
	struct world *w = *state;
	const struct call_env env = {
		.loop = &w->loop, .state_dir = "/none", .hostname = "n1", .node_id = &node_id};
	char dir[] = "/tmp/test_task_logs.XXXXXX";
	Pb__TaskLogsRequest request = PB__TASK_LOGS_REQUEST__INIT;
	struct sw_error err;

	assert_non_null(mkdtemp(dir));
	add_task(dir, 5);
	add_task(dir, 1);
	request.tail = 2;
	request_logs(w, &env, &request);
	run_until(w, &received.n_ended_streams, 1);
	assert_string_equal(received.text, "web.1:1-4 web.1:1-5 web.2:2-1 ");
	assert_int_equal(sw_remove_tree(dir, &err), 0);
}

static void follow_mode_picks_up_new_tasks_and_the_last_lines_of_ended_tasks(void **state)
{
	struct world *w = *state;
	const struct call_env env = {
		.loop = &w->loop, .state_dir = "/none", .hostname = "n1", .node_id = &node_id};
	char dir[] = "/tmp/test_task_logs.XXXXXX";
	Pb__TaskLogsRequest request = PB__TASK_LOGS_REQUEST__INIT;
	struct sw_error err;

	assert_non_null(mkdtemp(dir));
	add_task(dir, 3);
	request.tail = 1;
	request.follow = request.until_tasks_end = true;
	request_logs(w, &env, &request);
	run_until(w, &received.n_lines, 1);
	add_task(dir, 3);
	run_until(w, &received.n_lines, 4);
	assert_string_equal(received.text, "web.1:1-3 web.2:2-1 web.2:2-2 web.2:2-3 ");
	write_line(0, "last");
	tasks.all_ended = true;
	run_until(w, &received.n_ended_streams, 1);
	assert_non_null(strstr(received.text, "web.1:last"));
	assert_int_equal(sw_remove_tree(dir, &err), 0);
}

static void the_log_of_a_task_stays_open_until_the_task_has_ended(void **state)
{
	struct world *w = *state;
	const struct call_env env = {
		.loop = &w->loop, .state_dir = "/none", .hostname = "n1", .node_id = &node_id};
	char dir[] = "/tmp/test_task_logs.XXXXXX";
	Pb__TaskLogsRequest request = PB__TASK_LOGS_REQUEST__INIT;

	assert_non_null(mkdtemp(dir));
	add_task(dir, 1);
	request.tail = -1;
	request.follow = request.until_tasks_end = true;
	request_logs(w, &env, &request);
	run_until(w, &received.n_lines, 1);
	tasks.count = 0; /* the task is temporarily without a container */
	write_line(0, "next");
	run_until(w, &received.n_lines, 2);
	write_line(0, "last");
	tasks.all_ended = true;
	run_until(w, &received.n_ended_streams, 1);
	assert_string_equal(received.text, "web.1:1-1 web.1:next web.1:last ");
	assert_int_equal(sw_remove_tree(dir, NULL), 0);
}

static void a_long_log_arrives_in_full(void **state)
{
	struct world *w = *state;
	const struct call_env env = {
		.loop = &w->loop, .state_dir = "/none", .hostname = "n1", .node_id = &node_id};
	char dir[] = "/tmp/test_task_logs.XXXXXX";
	Pb__TaskLogsRequest request = PB__TASK_LOGS_REQUEST__INIT;

	assert_non_null(mkdtemp(dir));
	add_task(dir, 5000);
	request.tail = -1;
	request_logs(w, &env, &request);
	run_until(w, &received.n_ended_streams, 1);
	assert_int_equal(received.n_lines, 5000);
	assert_int_equal(sw_remove_tree(dir, NULL), 0);
}

static bool is_file_open(const char *path)
{
	for (int fd = 0; fd < 256; fd++) {
		sw_autofree char *link = sw_asprintf("/proc/self/fd/%d", fd);
		char target[100] = "";

		if (readlink(link, target, sizeof target - 1) > 0 && sw_streq(target, path))
			return true;
	}
	return false;
}

static void the_log_of_a_removed_task_is_closed(void **state)
{
	struct world *w = *state;
	const struct call_env env = {
		.loop = &w->loop, .state_dir = "/none", .hostname = "n1", .node_id = &node_id};
	char dir[] = "/tmp/test_task_logs.XXXXXX";
	Pb__TaskLogsRequest request = PB__TASK_LOGS_REQUEST__INIT;
	struct rpc_stream *s;

	assert_non_null(mkdtemp(dir));
	add_task(dir, 1);
	add_task(dir, 1);
	request.tail = -1;
	request.follow = true;
	s = request_logs(w, &env, &request);
	run_until(w, &received.n_lines, 2);
	write_line(0, "next");
	write_line(1, "last");
	/* The second task is removed. */
	tasks.count = 1;
	tasks.all_ended = true;
	run_until(w, &received.n_lines, 4);
	assert_true(is_file_open(tasks.log_paths[0]));
	assert_false(is_file_open(tasks.log_paths[1]));
	rpc_stream_set_ops(s, NULL, NULL);
	rpc_stream_cancel(s);
	while (is_file_open(tasks.log_paths[0]))
		uv_run(&w->loop, UV_RUN_ONCE);
	assert_int_equal(sw_remove_tree(dir, NULL), 0);
}

static void skipping_many_damaged_lines_does_not_block_the_loop(void **state)
{
	struct world *w = *state;
	const struct call_env env = {
		.loop = &w->loop, .state_dir = "/none", .hostname = "n1", .node_id = &node_id};
	char dir[] = "/tmp/test_task_logs.XXXXXX";
	Pb__TaskLogsRequest request = PB__TASK_LOGS_REQUEST__INIT;
	FILE *f;

	assert_non_null(mkdtemp(dir));
	f = fopen(tasks.log_paths[add_task(dir, 0)], "w");
	assert_non_null(f);
	for (int i = 0; i < 2000; i++)
		fprintf(f, "%999s\n", "not a record");
	fclose(f);
	write_line(0, "last");
	request.tail = -1;
	request.follow = request.until_tasks_end = tasks.all_ended = true;
	request_logs(w, &env, &request);
	run_until(w, &received.n_ended_streams, 1);
	assert_string_equal(received.text, "web.1:last ");
	/* The agent returned to the event loop after one read, instead of reading the whole log. */
	assert_int_equal(tasks.n_reads_in_first_scan, 1);
	assert_int_equal(sw_remove_tree(dir, NULL), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(the_tail_limit_applies_to_each_task_separately,
						setup_without_tasks, teardown),
		cmocka_unit_test_setup_teardown(
			follow_mode_picks_up_new_tasks_and_the_last_lines_of_ended_tasks,
			setup_without_tasks, teardown),
		cmocka_unit_test_setup_teardown(
			the_log_of_a_task_stays_open_until_the_task_has_ended, setup_without_tasks,
			teardown),
		cmocka_unit_test_setup_teardown(a_long_log_arrives_in_full, setup_without_tasks,
						teardown),
		cmocka_unit_test_setup_teardown(the_log_of_a_removed_task_is_closed,
						setup_without_tasks, teardown),
		cmocka_unit_test_setup_teardown(skipping_many_damaged_lines_does_not_block_the_loop,
						setup_without_tasks, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
