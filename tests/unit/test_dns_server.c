// links: overlay
/*
 * Tests how the embedded DNS server shuts down, and how it defers queries. A query for a task's
 * address is deferred until the node has applied the network rules that make the task reachable.
 *
 * A sandbox is a container's network namespace. A view is what the node knows about one network,
 * including the names and addresses of its tasks.
 */
#include "base/mem.h"
#include "overlay/dns/dns_msg.h"
#include "overlay/dns/dns_server.h"
#include "tests/unit/frozen_time.h"
#include "tests/unit/loop_time.h"
#include "tests/unit/view_fixture.h"

#include <arpa/inet.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

static bool all_handles_closed;

static void refcount_on_zero(struct sw_refcount *refcount)
{
	(void)refcount;
	all_handles_closed = true;
}

static size_t get_no_views(void *arg, uint64_t task_id, const struct view **ret, size_t max)
{
	(void)arg;
	(void)task_id;
	(void)ret;
	(void)max;
	return 0;
}

/*
 * When the agent exits, it closes the sandboxes and the server at the same time. libuv closes
 * handles asynchronously, so the server must not be freed until the sandboxes have finished
 * closing.
 */
static void the_server_outlives_its_sandboxes_at_shutdown(void **state)
{
	char *upstreams[] = {(char *)"192.0.2.1", NULL};
	struct sw_refcount refcount = {0};
	struct dns_sandbox *sandboxes[3];
	struct dns_server *server;
	uv_loop_t loop;

	(void)state;
	assert_int_equal(uv_loop_init(&loop), 0);
	server = dns_server_new(&loop, &refcount, upstreams, get_no_views, NULL);
	for (size_t i = 0; i < SW_COUNT(sandboxes); i++) {
		int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);

		assert_true(fd >= 0);
		sandboxes[i] = dns_sandbox_open(server, i + 1, fd, NULL, /* may_forward */ true);
	}
	for (size_t i = 0; i < SW_COUNT(sandboxes); i++)
		dns_sandbox_close(sandboxes[i]);
	dns_server_close(server);
	sw_refcount_call_when_zero(&refcount, refcount_on_zero);
	assert_false(all_handles_closed);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_true(all_handles_closed);
	assert_int_equal(refcount.n_open_handles, 0);
	assert_int_equal(uv_loop_close(&loop), 0);
}

/* ---- names whose addresses are not reachable yet ---- */

/*
 * The helpers feed_network and feed_endpoint update this view as if a manager had sent a message.
 */
static struct view_fixture network_view;

static size_t get_single_view(void *arg, uint64_t task_id, const struct view **ret, size_t max)
{
	(void)arg, (void)task_id, (void)max;
	*ret = network_view.view;
	return 1;
}

/*
 * Creates a view with one task of the service "web". The task's network rules are not applied yet.
 */
static void create_view_with_web_task(void)
{
	Pb__Endpoint endpoint = PB__ENDPOINT__INIT;

	feed_network(&network_view, 7);
	endpoint.task_id = 1;
	endpoint.service_id = 2;
	endpoint.service = (char *)"web";
	endpoint.address = 0x0a000001;
	endpoint.slot = 1;
	endpoint.ready = true;
	feed_endpoint(&network_view, &endpoint);
}

/* Sends a query for "web", and returns the socket on which the answer will arrive. */
static int send_query(int server_fd)
{
	static const uint8_t query[] = {0, 9, 1,   0,   0,   1, 0, 0, 0, 0, 0,
					0, 3, 'w', 'e', 'b', 0, 0, 1, 0, 1};
	struct sockaddr_in addr;
	socklen_t addr_len = sizeof addr;
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	assert_int_equal(getsockname(server_fd, (struct sockaddr *)&addr, &addr_len), 0);
	assert_int_equal(connect(fd, (struct sockaddr *)&addr, sizeof addr), 0);
	assert_int_equal(send(fd, query, sizeof query, 0), sizeof query);
	return fd;
}

/* Returns the response code, or -1 if there is no answer yet. */
static int receive_response_code(int fd)
{
	uint8_t answer[512];

	return recv(fd, answer, sizeof answer, 0) > 3 ? answer[3] & 15 : -1;
}

static void a_query_is_deferred_until_the_rules_are_applied_or_it_times_out(void **state)
{
	const struct sockaddr_in loopback = {.sin_family = AF_INET,
					     .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	char *upstreams[] = {(char *)"192.0.2.1", NULL};

	(void)state;
	for (int apply_rules = 0; apply_rules < 2; apply_rules++) {
		struct sw_refcount refcount = {0};
		uint64_t start_ms = fake_now_ms;
		struct dns_server *server;
		struct dns_sandbox *sandbox;
		int server_fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0), client_fd, code = -1;
		uv_loop_t loop;

		create_view_with_web_task();
		assert_int_equal(uv_loop_init(&loop), 0);
		server = dns_server_new(&loop, &refcount, upstreams, get_single_view, NULL);
		assert_int_equal(
			bind(server_fd, (const struct sockaddr *)&loopback, sizeof loopback), 0);
		sandbox = dns_sandbox_open(server, 1, server_fd, NULL, /* may_forward */ true);
		client_fd = send_query(server_fd);
		uv_run(&loop, UV_RUN_ONCE);
		assert_int_equal(receive_response_code(client_fd), -1);
		if (apply_rules)
			view_mark_applied(network_view.view, network_view.version);
		for (int i = 0; i < 10 && code < 0; i++) {
			fake_now_ms += 1000;
			dns_server_retry_deferred_queries(server);
			code = receive_response_code(client_fd);
		}
		assert_int_equal(code, apply_rules ? DNS_OK : DNS_SERVFAIL);
		assert_int_equal(fake_now_ms - start_ms, apply_rules ? 1000 : 3000);
		dns_sandbox_close(sandbox);
		dns_server_close(server);
		uv_run(&loop, UV_RUN_DEFAULT);
		assert_int_equal(uv_loop_close(&loop), 0);
		close(client_fd);
		view_free(network_view.view);
	}
}

static void a_sandbox_can_have_at_most_512_deferred_queries(void **state)
{
	const struct sockaddr_in loopback = {.sin_family = AF_INET,
					     .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	int server_fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	struct sw_refcount refcount = {0};
	struct dns_server *server;
	struct dns_sandbox *sandbox;
	uv_loop_t loop;

	(void)state;
	create_view_with_web_task();
	assert_int_equal(uv_loop_init(&loop), 0);
	server = dns_server_new(&loop, &refcount, (char *[]){"192.0.2.1", NULL}, get_single_view,
				NULL);
	assert_int_equal(bind(server_fd, (const struct sockaddr *)&loopback, sizeof loopback), 0);
	sandbox = dns_sandbox_open(server, 1, server_fd, NULL, /* may_forward */ true);
	for (int i = 0; i <= 512; i++) {
		sw_autoclose int fd = send_query(server_fd);

		uv_run(&loop, UV_RUN_ONCE);
		assert_true(poll(&(struct pollfd){fd, POLLIN}, 1, i < 512 ? 0 : 30000) >= 0);
		assert_int_equal(receive_response_code(fd), i < 512 ? -1 : DNS_SERVFAIL);
	}
	dns_sandbox_close(sandbox);
	dns_server_close(server);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	view_free(network_view.view);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_server_outlives_its_sandboxes_at_shutdown),
		cmocka_unit_test(a_query_is_deferred_until_the_rules_are_applied_or_it_times_out),
		cmocka_unit_test(a_sandbox_can_have_at_most_512_deferred_queries),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
