// links: overlay
/*
 * Tests that the agent periodically compares the kernel's network state with the desired state, in
 * case other programs have changed the interfaces and rules that the agent created.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "overlay/net_internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

enum { NETWORK_ID = 77, LOCAL_ADDR = 0x0a000001, TICKS_PER_MINUTE = 60 };

/*
 * The agent hands batches of network changes to "applier" threads. Here those threads
 * are simulated, and each batch completes at once.
 */
static struct {
	void (*on_batch_done)(void *arg, struct sync_batch *batch);
	void *arg;
	struct sync_batch *batch; /* the pending batch */
	unsigned n_full_checks;   /* batches that verified both the host and the network */
	unsigned n_batches;
	char dir[32];
	uv_loop_t loop;
} fixture;

int appliers_start(uv_loop_t *loop,
		   void (*const done[APPLIER_COUNT])(void *arg, struct sync_batch *batch),
		   void *arg, struct applier *ret[APPLIER_COUNT], struct sw_error *err)
{
	(void)loop, (void)ret, (void)err;
	fixture.on_batch_done = done[MAIN_APPLIER];
	fixture.arg = arg;
	return 0;
}

void applier_submit(struct applier *applier, struct sync_batch *owned_batch)
{
	(void)applier;
	fixture.batch = owned_batch;
	fixture.n_batches++;
	fixture.n_full_checks +=
		owned_batch->should_verify_host_setup && owned_batch->n_networks == 1;
}

void applier_stop(struct applier *applier, void (*cb)(void *arg))
{
	(void)applier;
	cb(fixture.arg);
}

static void ignore_applied_view(void *arg, uint64_t network_id, uint64_t version,
				const struct sw_error *err)
{
	(void)arg, (void)network_id, (void)version, (void)err;
}

/* Runs the loop, and completes any batches that the agent submits. */
static void run_until_idle(uv_loop_t *loop)
{
	for (int i = 0; i < 5; i++) {
		struct sync_batch *batch;

		uv_run(loop, UV_RUN_NOWAIT);
		batch = take_ptr(&fixture.batch);
		if (batch != NULL)
			fixture.on_batch_done(fixture.arg, batch);
	}
}

static void apply_network_view(struct host_networking *net)
{
	Pb__NetworkView view = PB__NETWORK_VIEW__INIT;
	Pb__Network network = PB__NETWORK__INIT;
	Pb__NetworkSpec spec = PB__NETWORK_SPEC__INIT;

	spec.name = (char *)"net";
	network.spec = &spec;
	network.vni = 4100;
	view.network = &network;
	view.network_id = NETWORK_ID;
	view.version = 1;
	view.snapshot = true;
	net_apply_view(net, &view);
}

static int setup(void **state)
{
	struct net_options o = {.name_prefix = "tst",
				.node_id = 1,
				.underlay_address = LOCAL_ADDR,
				.underlay_mtu = 1500,
				.on_applied = ignore_applied_view};
	struct sw_error err;
	struct host_networking *net;

	o.run_dir = mkdtemp(strcpy(fixture.dir, "/tmp/test_net_drift.XXXXXX"));
	uv_loop_init(&fixture.loop);
	if (net_open(&fixture.loop, &o, &net, &err) != 0)
		fail_msg("%s", err.msg);
	apply_network_view(net);
	run_until_idle(&fixture.loop);
	fixture.n_batches = fixture.n_full_checks = 0;
	*state = net;
	return 0;
}

static int teardown(void **state)
{
	net_close(*state, NULL, NULL);
	uv_run(&fixture.loop, UV_RUN_DEFAULT);
	return uv_loop_close(&fixture.loop) ?: sw_remove_tree(fixture.dir, NULL);
}

/* Fires the agent's periodic timer, which normally fires once a second. */
static void tick(struct host_networking *net)
{
	net->tick_timer.cb(&net->tick_timer);
	run_until_idle(&fixture.loop);
}

static void the_whole_kernel_state_is_verified_at_least_once_a_minute(void **state)
{
	for (int i = 0; i < TICKS_PER_MINUTE; i++)
		tick(*state);
	assert_in_range(fixture.n_full_checks, 1, 4);
}

static void a_failed_load_balancer_update_is_retried_at_the_next_tick(void **state)
{
	struct host_networking *net = *state;

	/*
	 * Keep the agent from watching this machine's real firewall. Otherwise, an unrelated
	 * firewall change could cause an extra batch.
	 */
	sw_close_fd(&net->nft_generation_fd);
	net->has_legacy_iptables = false;
	tick(net);
	fixture.n_batches = 0;
	tick(net);
	assert_int_equal(fixture.n_batches, 0);
	net->rules_need_retry = true;
	tick(net);
	assert_int_equal(fixture.n_batches, 1);
	tick(net);
	assert_int_equal(fixture.n_batches, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			the_whole_kernel_state_is_verified_at_least_once_a_minute, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_failed_load_balancer_update_is_retried_at_the_next_tick, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
