// links: agent_call
/* Tests how the agent forwards connections to a task's ports. */
#include "agent/call/call.h"
#include "proto/task_access.pb-c.h"
#include "runtime/container/access.h"
#include "tests/unit/rpc_fixture.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <net/if.h>
#include <pthread.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

/* The server that runs in the simulated task. */
static struct {
	int listen_fd, netns_fd;
	int queue_filler_fd; /* a connection that fills the listen queue, or -1 */
	char received[20];
} task_server;

struct rt_container *tasks_get_running_container(const struct tasks *tasks, uint64_t task_id,
						 struct sw_error *err)
{
	(void)tasks, (void)task_id, (void)err;
	return (struct rt_container *)&task_server;
}

int rt_container_open_netns(const struct rt_container *c, int *ret_fd, struct sw_error *err)
{
	(void)c, (void)err;
	*ret_fd = dup(task_server.netns_fd);
	return 0;
}

/* Opens task_server's socket in a separate network namespace, as if it were inside a task. */
static void open_listener(bool fill_queue)
{
	sw_autoclose int original_netns = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
	struct ifreq loopback_up = {.ifr_name = "lo", .ifr_flags = IFF_UP};

	assert_int_equal(unshare(CLONE_NEWNET), 0);
	task_server.netns_fd = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
	task_server.listen_fd = socket(AF_INET, SOCK_STREAM, 0);
	task_server.queue_filler_fd = fill_queue ? socket(AF_INET, SOCK_STREAM, 0) : -1;
	assert_int_equal(ioctl(task_server.listen_fd, SIOCSIFFLAGS, &loopback_up), 0);
	assert_int_equal(setns(original_netns, CLONE_NEWNET), 0);
}

/* Sends a greeting, half-closes the connection, and then reads what the client sends. */
static void *serve(void *arg)
{
	size_t n_received = 0;
	int fd;

	(void)arg;
	if (task_server.queue_filler_fd >= 0) {
		uv_sleep(1500); /* keep the queue full until after TCP's first retransmission */
		close(accept(task_server.listen_fd, NULL, NULL));
		close(task_server.queue_filler_fd);
	}
	fd = accept(task_server.listen_fd, NULL, NULL);
	memset(task_server.received, 0, sizeof task_server.received);
	assert_int_equal(write(fd, "hello", 5), 5);
	shutdown(fd, SHUT_WR);
	for (ssize_t n_read; (n_read = read(fd, task_server.received + n_received,
					    sizeof task_server.received - 1 - n_received)) > 0;)
		n_received += (size_t)n_read;
	close(fd);
	return NULL;
}

static void client_on_data(struct rpc_stream *s, const ProtobufCMessage *m, void *arg)
{
	const Pb__ForwardReply *r = (const Pb__ForwardReply *)m;
	struct world *w = arg;

	(void)s;
	w->bytes_received += r->data.len;
	w->n_client_messages += r->eof; /* only end-of-file replies are counted */
}

static const struct rpc_method served_methods[] = {
	{"/swarm.v1.Control/Forward", &pb__forward_request__descriptor,
	 &pb__forward_reply__descriptor, RPC_BIDI, AUTHENTICATED_ROLES, RPC_NOT_ROUTED,
	 port_forward_on_call},
	{0},
};

static void forward_one_connection(struct world *w, bool fill_queue)
{
	static const struct rpc_stream_ops ops = {.on_message = client_on_data,
						  .on_end = client_on_end};
	struct call_env env = {.loop = &w->loop};
	const struct rpc_method_table tables[] = {{served_methods, &env}, {0}};
	const struct rpc_server_options options = {.tables = tables};
	struct sockaddr_in address = {.sin_family = AF_INET,
				      .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof address;
	Pb__ForwardRequest request = PB__FORWARD_REQUEST__INIT;
	Pb__ForwardStart start = PB__FORWARD_START__INIT;
	Pb__TaskLocation location = PB__TASK_LOCATION__INIT;
	struct rpc_stream *s;
	pthread_t thread;

	if (geteuid() != 0)
		skip();
	open_listener(fill_queue);
	assert_int_equal(bind(task_server.listen_fd, (struct sockaddr *)&address, len), 0);
	assert_int_equal(getsockname(task_server.listen_fd, (struct sockaddr *)&address, &len), 0);
	assert_int_equal(listen(task_server.listen_fd, fill_queue ? 0 : 1), 0);
	if (fill_queue)
		assert_int_equal(
			connect(task_server.queue_filler_fd, (struct sockaddr *)&address, len), 0);
	assert_int_equal(pthread_create(&thread, NULL, serve, NULL), 0);
	w->server = rpc_server_new(&w->loop, &options);
	listen_on(w, w->server, "127.0.0.1:0");
	snprintf(w->address, sizeof w->address, "127.0.0.1:%d", rpc_server_port(w->server));
	start_channel(w, make_tls(w, PKI_OU_MANAGER, "cluster1", DAY_MS));
	location.task_id = 5;
	start.location = &location;
	start.port = ntohs(address.sin_port);
	request.part_case = PB__FORWARD_REQUEST__PART_START;
	request.start = &start;
	s = rpc_call(w->channel, &served_methods[0], 0, &ops, w);
	assert_true(rpc_stream_send(s, &request.base));
	run_until(w, &w->n_client_messages, 1); /* until task_server has half-closed its end */
	assert_int_equal(w->bytes_received, 5);
	request.part_case = PB__FORWARD_REQUEST__PART_DATA;
	request.data = (ProtobufCBinaryData){3, (uint8_t *)"bye"};
	assert_int_equal(w->n_ended_client_calls, 0);
	assert_true(rpc_stream_send(s, &request.base));
	rpc_stream_half_close(s);
	run_until(w, &w->n_ended_client_calls, 1);
	assert_int_equal(w->client_status.code, 0);
	pthread_join(thread, NULL);
	assert_string_equal(task_server.received, "bye");
	close(task_server.listen_fd);
	close(task_server.netns_fd);
}

static void each_direction_of_a_connection_is_closed_separately(void **state)
{
	forward_one_connection(*state, false);
}

static void a_connection_waits_while_the_listen_queue_is_full(void **state)
{
	forward_one_connection(*state, true);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(each_direction_of_a_connection_is_closed_separately,
						setup, teardown),
		cmocka_unit_test_setup_teardown(a_connection_waits_while_the_listen_queue_is_full,
						setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
