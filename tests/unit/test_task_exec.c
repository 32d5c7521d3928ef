// links: agent_call
// with: lib/msg_text.c
/*
 * Tests how the agent starts a command in a container, relays its output and cancels it. The
 * command's process is simulated. The fixture, `struct world`, runs an RPC server and a client.
 */
#include "agent/call/call.h"
#include "agent/call/event_history.h"
#include "proto/msg.h"
#include "proto/task_access.pb-c.h"
#include "runtime/container/access.h"
#include "runtime/container/process.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/rpc_fixture.h"

static struct {
	const struct rt_process_ops *ops;
	void *ctx;
	unsigned n_starts, n_stops;
} process;
/*
 * To write the process's output, a test points this at an array of two descriptors. The next call
 * to rt_process_start fills the array with copies of the process's stdout and stderr.
 */
static int *output_fds;
static size_t output_bytes[2]; /* received from stdout and from stderr */
static int reported_exit_code;

struct rt_container *tasks_get_running_container(const struct tasks *tasks, uint64_t task_id,
						 struct sw_error *err)
{
	(void)tasks, (void)task_id, (void)err;
	return (struct rt_container *)&process;
}

void event_history_add_exec(struct event_history *history, uint64_t task_id, enum task_event event,
			    const char *exec_id, const char *detail)
{
	(void)history, (void)task_id, (void)event, (void)exec_id, (void)detail;
}

int rt_container_open_root(const struct rt_container *c, int *ret_fd, struct sw_error *err)
{
	(void)c, (void)err;
	*ret_fd = -1;
	return 0;
}

int rt_process_start(struct rt_container *c, const struct rt_process_spec *s,
		     const struct rt_process_ops *ops, void *ctx, struct rt_process **ret,
		     struct sw_error *err)
{
	(void)c, (void)err;
	assert_string_equal(s->argv[0], "sleep");
	if (output_fds != NULL) {
		output_fds[0] = dup(s->stdout_fd);
		output_fds[1] = dup(s->stderr_fd);
		output_fds = NULL;
	}
	process.ops = ops;
	process.ctx = ctx;
	process.n_starts++;
	*ret = (struct rt_process *)&process;
	return 0;
}

static void end_process(int code)
{
	const struct rt_process_result result = {.started = true, .code = code};

	process.ops->on_end(&result, process.ctx);
}

void rt_process_stop(struct rt_process *p, uint64_t grace_ms)
{
	(void)p;
	assert_true(grace_ms > 0);
	process.n_stops++;
}

/* Counts the bytes of output, and records the exit code. */
static void client_on_exec_reply(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__ExecReply *r = (const Pb__ExecReply *)m;

	(void)s;
	(void)arg;
	output_bytes[0] += r->out.len;
	output_bytes[1] += r->err.len;
	if (r->ended)
		reported_exit_code = r->exit_code;
}

static const struct rpc_method served_methods[] = {
	{"/swarm.v1.Control/Exec", &pb__exec_request__descriptor, &pb__exec_reply__descriptor,
	 RPC_BIDI, AUTHENTICATED_ROLES, RPC_NOT_ROUTED, exec_on_call},
	{0},
};

static struct rpc_stream *start_exec(struct world *w, struct call_env *env, bool detach)
{
	static const struct rpc_stream_ops ops = {.on_message = client_on_exec_reply,
						  .on_end = client_on_end};
	const struct rpc_method_table tables[] = {{served_methods, env}, {0}};
	const struct rpc_server_options options = {.tables = tables};
	char *command[] = {(char *)"sleep"};
	Pb__ExecRequest request = PB__EXEC_REQUEST__INIT;
	Pb__ExecStart start = PB__EXEC_START__INIT;
	Pb__TaskLocation location = PB__TASK_LOCATION__INIT;
	struct rpc_stream *s;

	memset(&process, 0, sizeof process);
	reported_exit_code = -1;
	env->loop = &w->loop;
	w->server = rpc_server_new(&w->loop, &options);
	listen_on(w, w->server, "127.0.0.1:0");
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->server));
	start_channel(w, make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS));
	location.task_id = 5;
	start.location = &location;
	start.command = command;
	start.n_command = 1;
	start.detach = detach;
	request.part_case = PB__EXEC_REQUEST__PART_START;
	request.start = &start;
	s = rpc_call(w->channel, &served_methods[0], 0, &ops, w);
	assert_true(rpc_stream_send(s, &request.base));
	run_until(w, &process.n_starts, 1);
	return s;
}

static void a_command_is_stopped_when_its_caller_cancels(void **state)
{
	struct world *w = *state;
	struct call_env env = {.hostname = "n1"};

	rpc_stream_cancel(start_exec(w, &env, false));
	run_until(w, &process.n_stops, 1);
	end_process(137);
}

static void the_caller_gets_the_exit_code(void **state)
{
	struct world *w = *state;
	struct call_env env = {.hostname = "n1"};

	start_exec(w, &env, false);
	end_process(3);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, 0);
	assert_int_equal(reported_exit_code, 3);
	assert_int_equal(process.n_stops, 0);
}

static void invalid_commands_are_not_started(void **state)
{
	static const char *const invalid_commands[] = {"",
						       "command: \"\"",
						       "command: x detach: true input: true",
						       "command: x detach: true tty: true",
						       "command: x env: A",
						       "command: x env: \"=a\""};
	static const struct rpc_stream_ops ops = {.on_end = client_on_end};
	struct world *w = *state;
	struct call_env env = {.hostname = "n1"};

	start_exec(w, &env, false);
	end_process(0);
	run_until(w, &w->n_ended_client_calls, 1);
	for (size_t i = 0; i < SW_COUNT(invalid_commands); i++) {
		sw_autofree char *text = sw_asprintf(
			"start { location { task_id: 0000000000005 } %s }", invalid_commands[i]);
		sw_automsg ProtobufCMessage *request =
			msg_text_read(served_methods[0].request_type, text);

		assert_true(rpc_stream_send(rpc_call(w->channel, &served_methods[0], 0, &ops, w),
					    request));
		run_until(w, &w->n_ended_client_calls, w->n_ended_client_calls + 1);
		assert_int_equal(w->client_status.code, SW_EINVAL);
	}
}

static void timer_on_tick(uv_timer_t *t)
{
	++*(unsigned *)t->data;
}

/* The output pipes stay open after the command exits, as if it had left a child process running. */
static void a_slow_reader_gets_all_output_before_the_exit_code(void **state)
{
	static const char chunk[4096];
	static uv_timer_t timer;
	struct world *w = *state;
	struct call_env env = {.hostname = "n1"};
	struct rpc_stream *s;
	unsigned n_ticks = 0;
	size_t n_written = 0;
	int fds[2];

	output_fds = fds;
	s = start_exec(w, &env, false);
	rpc_stream_set_paused(s, true);
	assert_int_equal(write(fds[1], "e", 1), 1);
	fcntl(fds[0], F_SETFL, O_NONBLOCK);
	/* Write until the pipe stays full, which shows that the agent has stopped reading. */
	for (int n_failed_writes = 0; n_failed_writes < 100; uv_run(&w->loop, UV_RUN_NOWAIT)) {
		bool write_succeeded = write(fds[0], chunk, sizeof chunk) > 0;

		n_written += write_succeeded * sizeof chunk;
		n_failed_writes = write_succeeded ? 0 : n_failed_writes + 1;
		assert_true(n_written < 100 << 20);
	}
	end_process(3);
	/*
	 * The agent waits 200 ms for a command's last output. Timers fire in order, so the agent's
	 * timer will have fired before our 300 ms timer does.
	 */
	uv_timer_init(&w->loop, &timer);
	timer.data = &n_ticks;
	uv_timer_start(&timer, timer_on_tick, 300, 10);
	run_until(w, &n_ticks, 1);
	uv_close((uv_handle_t *)&timer, NULL);
	rpc_stream_set_paused(s, false);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(output_bytes[0], n_written);
	assert_int_equal(output_bytes[1], 1);
	assert_int_equal(reported_exit_code, 3);
	close(fds[0]);
	close(fds[1]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_command_is_stopped_when_its_caller_cancels, setup,
						teardown),
		cmocka_unit_test_setup_teardown(the_caller_gets_the_exit_code, setup, teardown),
		cmocka_unit_test_setup_teardown(invalid_commands_are_not_started, setup, teardown),
		cmocka_unit_test_setup_teardown(a_slow_reader_gets_all_output_before_the_exit_code,
						setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
