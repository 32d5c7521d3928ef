// links: overlay
/*
 * Tests the timeout for creating a sandbox, which is a task's network namespace. A node can't
 * create the sandbox until the managers have sent a view, which describes the task's network. This
 * test needs root.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "overlay/net.h"
#include "tests/unit/frozen_time.h"
#include "tests/unit/loop_time.h"

#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

#include <cmocka.h>

enum { N_SANDBOXES = 5 };
enum { TICK_MS = 1000, VIEW_WAIT_TIMEOUT_MS = 30000 }; /* the same values as in overlay/ */

static unsigned n_failed_sandboxes;
static bool net_is_closed;

static void sandbox_on_created(void *arg, const char *netns, const struct sw_error *err)
{
	(void)arg;
	assert_null(netns);
	assert_int_equal(err->code, SW_ETIMEOUT);
	n_failed_sandboxes++;
}

static void net_on_closed(void *arg)
{
	(void)arg;
	net_is_closed = true;
}

static void timer_on_timeout(uv_timer_t *t)
{
	*(bool *)t->data = true;
}

/* Runs the loop long enough for the periodic timer of `struct host_networking` to fire. */
static void wait_for_tick(uv_loop_t *loop)
{
	bool timed_out = false;
	uv_timer_t t;

	uv_timer_init(loop, &t);
	t.data = &timed_out;
	uv_timer_start(&t, timer_on_timeout, TICK_MS + TICK_MS / 2, 0);
	while (!timed_out)
		uv_run(loop, UV_RUN_ONCE);
	uv_close((uv_handle_t *)&t, NULL);
	uv_run(loop, UV_RUN_NOWAIT);
}

static void all_overdue_sandboxes_fail_on_the_same_tick(void **state)
{
	Pb__TaskNetwork network = PB__TASK_NETWORK__INIT;
	const Pb__TaskNetwork *networks[] = {&network};
	char dir[] = "/tmp/test-net-XXXXXX";
	struct net_options options = {.name_prefix = "sw0", .underlay_address = 0x7f000001};
	struct sw_error err;
	struct host_networking *net;
	uv_loop_t loop;

	(void)state;
	assert_int_equal(unshare(CLONE_NEWNET | CLONE_NEWNS), 0);
	assert_int_equal(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL), 0);
	assert_int_equal(system("ip link set lo up"), 0);
	assert_non_null(mkdtemp(dir));
	assert_int_equal(uv_loop_init(&loop), 0);
	options.run_dir = dir;
	if (net_open(&loop, &options, &net, &err) != 0)
		fail_msg("%s", err.msg);
	net_remove_leftovers(net);
	network.network_id = 77;
	for (uint64_t i = 1; i <= N_SANDBOXES; i++) {
		const struct net_sandbox_spec sandbox = {
			.task_id = i, .networks = networks, .n_networks = 1};

		net_sandbox_create(net, &sandbox, sandbox_on_created, NULL);
	}
	fake_now_ms += VIEW_WAIT_TIMEOUT_MS;
	wait_for_tick(&loop);
	assert_int_equal(n_failed_sandboxes, 0);
	fake_now_ms++;
	wait_for_tick(&loop);
	assert_int_equal(n_failed_sandboxes, N_SANDBOXES);
	net_destroy(net, net_on_closed, NULL);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_true(net_is_closed);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_int_equal(sw_remove_tree(dir, NULL), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(all_overdue_sandboxes_fail_on_the_same_tick),
	};

	if (geteuid() != 0)
		return 77; /* CTest counts this as skipped */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
