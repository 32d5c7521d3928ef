// links: cli
/*
 * Tests `swarmctl port-forward`. The local client uses real sockets, but the RPCs to the task's
 * agent are faked. Each test is a list of steps, which run on the command's event loop. A step
 * performs an action or waits for an event, and returns true when it is done.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/cmd.h"
#include "proto/format_version.h"
#include "proto/rpc/link.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#pragma GCC diagnostic ignored "-Wunused-parameter" /* most fakes ignore their parameters */

enum { TASK_ID = 77 };

/* The current call to the task's agent. */
static struct rpc_stream {
	const struct rpc_stream_ops *ops; /* NULL when the call has ended */
	void *arg;
	unsigned task_port, n_refused_sends;
	bool is_full; /* while this is set, rpc_stream_send refuses data */
	bool paused, half_closed, canceled;
	char received[16];
} agent_call;

static struct {
	uv_loop_t loop;
	uv_idle_t idle;
	bool (*const *current_step)(void); /* repeated until it returns true */
	int output_fd, client_fd;
	unsigned local_ports[2];
	size_t bytes_in_transit; /* sent by the task, but not yet read by the client */
} fixture;

int cli_find_task_and_connect(struct cli *cli, const char *task_ref, Pb__TaskLocation *ret,
			      struct rpc_channel **ret_channel, uv_loop_t **ret_loop,
			      struct sw_error *err)
{
	ret->task_id = TASK_ID;
	*ret_loop = &fixture.loop;
	return 0;
}

struct rpc_stream *rpc_call(struct rpc_channel *c, const struct rpc_method *m, uint64_t timeout_ms,
			    const struct rpc_stream_ops *ops, void *arg)
{
	assert_int_equal(timeout_ms, 0);
	agent_call = (struct rpc_stream){.ops = ops, .arg = arg, .is_full = true};
	return &agent_call;
}

struct rpc_channel *rpc_channel_new(uv_loop_t *loop, const struct rpc_channel_options *o)
{
	return NULL;
}

struct rpc_link rpc_channel_link(const struct rpc_channel *c)
{
	return (struct rpc_link){0};
}

void rpc_channel_probe(struct rpc_channel *c)
{
}

void rpc_channel_close(struct rpc_channel *c, void (*cb)(void *), void *arg)
{
}

void rpc_call_unary(struct rpc_channel *c, const struct rpc_method *m,
		    const ProtobufCMessage *request, uint64_t timeout_ms,
		    void (*cb)(const ProtobufCMessage *, const struct sw_error *, void *),
		    void *arg)
{
}

size_t rpc_stream_queued_bytes(const struct rpc_stream *s)
{
	return 0;
}

uint32_t rpc_stream_peer_release(const struct rpc_stream *s)
{
	(void)s;
	return newest_supported_format;
}

bool rpc_stream_send(struct rpc_stream *s, const ProtobufCMessage *m)
{
	const Pb__ForwardRequest *request = (const void *)m;

	if (request->part_case == PB__FORWARD_REQUEST__PART_START) {
		assert_int_equal(request->start->location->task_id, TASK_ID);
		s->task_port = request->start->port;
		return true;
	}
	s->n_refused_sends += s->is_full;
	if (!s->is_full)
		strncat(s->received, (const char *)request->data.data, request->data.len);
	return !s->is_full;
}

/* No command under test calls this, but the linker needs it. */
void rpc_stream_set_ops(struct rpc_stream *s, const struct rpc_stream_ops *ops, void *arg)
{
	abort();
}

void rpc_stream_set_paused(struct rpc_stream *s, bool paused)
{
	s->paused = paused;
}

void rpc_stream_half_close(struct rpc_stream *s)
{
	s->half_closed = true;
}

void rpc_stream_cancel(struct rpc_stream *s)
{
	s->canceled = true;
}

static void end_call(int code)
{
	const struct rpc_stream_ops *ops = agent_call.ops;

	agent_call.ops = NULL;
	ops->on_end(&agent_call, &(struct sw_error){.code = code, .msg = "the task has ended"},
		    agent_call.arg);
}

static void run_step_on_idle(uv_idle_t *h)
{
	if (agent_call.canceled && agent_call.ops != NULL)
		end_call(SW_ECANCELED);
	else if (*fixture.current_step != NULL && (*fixture.current_step)())
		fixture.current_step++;
}

/* ---- steps ---- */

static void connect_to(const char *address, unsigned port)
{
	struct sockaddr_in addr = {AF_INET, htons((uint16_t)port), {inet_addr(address)}};

	sw_close_fd(&fixture.client_fd);
	agent_call = (struct rpc_stream){0};
	fixture.client_fd = socket(AF_INET, SOCK_STREAM, 0);
	assert_int_equal(connect(fixture.client_fd, (struct sockaddr *)&addr, sizeof addr), 0);
}

static bool connect_to_first_port(void)
{
	char text[200] = "";

	assert_true(pread(fixture.output_fd, text, sizeof text - 1, 0) > 0);
	assert_int_equal(sscanf(text, "127.0.0.1:%u -> port 8080 of task web\n127.0.0.2:%u",
				&fixture.local_ports[0], &fixture.local_ports[1]),
			 2);
	connect_to("127.0.0.1", fixture.local_ports[0]);
	return true;
}

static bool connect_to_second_port(void)
{
	connect_to("127.0.0.2", fixture.local_ports[1]);
	return true;
}

static bool wait_for_call(void)
{
	return agent_call.task_port != 0;
}

/* Increments *arg if `h` is a listener with SO_REUSEADDR or a connection with TCP_NODELAY. */
static void count_configured_socket(uv_handle_t *h, void *arg)
{
	int fd, is_listener, is_set;
	socklen_t option_len = sizeof is_set;

	if (uv_fileno(h, &fd) != 0 ||
	    getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &is_listener, &option_len) != 0)
		return;
	assert_int_equal(is_listener
				 ? getsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &is_set, &option_len)
				 : getsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &is_set, &option_len),
			 0);
	*(unsigned *)arg += is_set != 0;
}

static bool check_socket_options(void)
{
	unsigned n_configured = 0;

	uv_walk(&fixture.loop, count_configured_socket, &n_configured);
	assert_int_equal(n_configured, 3); /* two listeners and a connection */
	return true;
}

static bool client_sends_ping(void)
{
	assert_int_equal(agent_call.task_port, 8080);
	assert_int_equal(write(fixture.client_fd, "ping", 4), 4);
	return shutdown(fixture.client_fd, SHUT_WR) == 0;
}

static bool unblock_full_stream(void)
{
	if (agent_call.n_refused_sends == 0)
		return false;
	assert_false(agent_call.half_closed);
	agent_call.is_full = false;
	agent_call.ops->on_writable(&agent_call, agent_call.arg);
	return true;
}

static bool wait_until_task_receives_ping(void)
{
	if (agent_call.half_closed)
		assert_string_equal(agent_call.received, "ping");
	return agent_call.half_closed;
}

static bool task_sends_until_paused(void)
{
	static uint8_t data[1 << 16];
	Pb__ForwardReply reply = PB__FORWARD_REPLY__INIT;

	assert_true(fixture.bytes_in_transit < 256 << 20);
	reply.data = (ProtobufCBinaryData){sizeof data, data};
	fixture.bytes_in_transit += sizeof data;
	agent_call.ops->on_message(&agent_call, &reply.base, agent_call.arg);
	return agent_call.paused;
}

static bool task_closes_its_output(void)
{
	Pb__ForwardReply reply = PB__FORWARD_REPLY__INIT;

	reply.eof = true;
	agent_call.ops->on_message(&agent_call, &reply.base, agent_call.arg);
	return true;
}

static bool end_call_successfully(void)
{
	end_call(0);
	return true;
}

static bool end_call_with_error(void)
{
	assert_int_equal(agent_call.task_port, 65535);
	end_call(SW_EUNAVAIL);
	return true;
}

static bool client_sends_late_data(void)
{
	assert_int_equal(write(fixture.client_fd, "late", 4), 4);
	return shutdown(fixture.client_fd, SHUT_WR) == 0;
}

static bool client_reads_until_eof(void)
{
	static char data[1 << 16];
	ssize_t n = recv(fixture.client_fd, data, sizeof data, MSG_DONTWAIT);

	if (n > 0)
		fixture.bytes_in_transit -= (size_t)n;
	if (n == 0)
		assert_int_equal(fixture.bytes_in_transit, 0);
	return n == 0;
}

static bool wait_for_stream_to_resume(void)
{
	return !agent_call.paused;
}

static bool client_resets_connection(void)
{
	setsockopt(fixture.client_fd, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0},
		   sizeof(struct linger));
	sw_close_fd(&fixture.client_fd);
	return true;
}

static bool wait_for_cancellation(void)
{
	assert_false(agent_call.half_closed);
	return agent_call.canceled;
}

static bool raise_sigint(void)
{
	return raise(SIGINT) == 0;
}

static bool raise_sigterm(void)
{
	return raise(SIGTERM) == 0;
}

/* ---- tests ---- */

static int run_steps(bool (*const *steps)(void))
{
	char *argv[] = {"swarmctl", "port-forward", "web", "0:8080", "127.0.0.2:0:65535", NULL};
	sw_autoclose int saved_stdout = dup(1);
	int status;

	fixture.current_step = steps;
	fixture.client_fd = -1;
	fixture.bytes_in_transit = 0;
	fixture.output_fd = memfd_create("output", 0);
	fflush(stdout);
	dup2(fixture.output_fd, 1);
	uv_loop_init(&fixture.loop);
	uv_idle_init(&fixture.loop, &fixture.idle);
	uv_idle_start(&fixture.idle, run_step_on_idle);
	status = cli_main(SW_COUNT(argv) - 1, argv);
	dup2(saved_stdout, 1);
	uv_close((uv_handle_t *)&fixture.idle, NULL);
	uv_run(&fixture.loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&fixture.loop), 0);
	assert_null(*fixture.current_step);
	sw_close_fd(&fixture.client_fd);
	sw_close_fd(&fixture.output_fd);
	return status;
}

#define RUN(...) run_steps((bool (*const[])(void)){__VA_ARGS__, NULL})

static void flow_control_works_in_both_directions(void **state)
{
	assert_int_equal(RUN(connect_to_first_port, wait_for_call, client_sends_ping,
			     unblock_full_stream, wait_until_task_receives_ping,
			     task_sends_until_paused, task_closes_its_output,
			     client_reads_until_eof, wait_for_stream_to_resume,
			     end_call_successfully, raise_sigterm),
			 0);
}

static void listeners_set_reuseaddr_and_connections_set_nodelay(void **state)
{
	assert_int_equal(
		RUN(connect_to_first_port, wait_for_call, check_socket_options, raise_sigterm), 0);
}

static void queued_data_is_still_delivered_after_the_call_ends(void **state)
{
	assert_int_equal(RUN(connect_to_first_port, wait_for_call, task_sends_until_paused,
			     end_call_successfully, client_reads_until_eof, raise_sigterm),
			 0);
}

static void client_data_is_dropped_once_the_call_has_ended(void **state)
{
	assert_int_equal(RUN(connect_to_first_port, wait_for_call, task_sends_until_paused,
			     end_call_successfully, client_sends_late_data, client_reads_until_eof,
			     raise_sigterm),
			 0);
	assert_int_equal(agent_call.n_refused_sends, 0);
	assert_false(agent_call.half_closed);
}

static void sigterm_ends_the_command_even_if_data_is_still_queued(void **state)
{
	assert_int_equal(RUN(connect_to_first_port, wait_for_call, task_sends_until_paused,
			     end_call_successfully, raise_sigterm),
			 0);
	assert_false(agent_call.canceled);
}

static void a_failure_on_either_side_ends_only_that_connection(void **state)
{
	assert_int_equal(RUN(connect_to_first_port, wait_for_call, client_resets_connection,
			     wait_for_cancellation, connect_to_second_port, wait_for_call,
			     end_call_with_error, client_reads_until_eof, raise_sigterm),
			 0);
}

static void an_interrupt_cancels_open_calls(void **state)
{
	assert_int_equal(RUN(connect_to_first_port, wait_for_call, raise_sigint), 128 + SIGINT);
	assert_true(agent_call.canceled);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(flow_control_works_in_both_directions),
		cmocka_unit_test(listeners_set_reuseaddr_and_connections_set_nodelay),
		cmocka_unit_test(queued_data_is_still_delivered_after_the_call_ends),
		cmocka_unit_test(client_data_is_dropped_once_the_call_has_ended),
		cmocka_unit_test(sigterm_ends_the_command_even_if_data_is_still_queued),
		cmocka_unit_test(a_failure_on_either_side_ends_only_that_connection),
		cmocka_unit_test(an_interrupt_cancels_open_calls),
	};

	setenv("SWARM_CONTEXT", "default", 1);
	alarm(300);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
