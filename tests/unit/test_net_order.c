// links: overlay
/* The orders that the agent hands to the applier thread, and how it handles their results. */
#include "base/mem.h"
#include "base/str.h"
#include "overlay/net_internal.h"
#include "proto/msg.h"
#include "tests/unit/seen_view.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { NET = 77, VNI = 4100, LOCAL_ADDR = 0x0a000001, REMOTE_ADDR = 0x0a000002 };

struct world {
	struct net net;
	struct network network;
	struct seen_view seen;
	struct sync *order;
};

static void put_task(struct seen_view *s, uint64_t id, uint32_t node)
{
	Pb__Endpoint e = PB__ENDPOINT__INIT;

	e.task_id = id;
	e.service_id = 1;
	e.service = (char *)"s";
	e.address = 0x0a090000 + (uint32_t)id;
	e.node_id = node - LOCAL_ADDR + 1;
	e.node_address = node;
	e.ready = true;
	feed_endpoint(s, &e);
}

static void world_init(struct world *w)
{
	*w = (struct world){0};
	feed_network(&w->seen, NET);
	w->seen.view->network->vni = VNI;
	w->net.underlay = LOCAL_ADDR;
	w->net.mtu = w->net.smallest_mtu = 1500;
	w->network.view = w->seen.view;
	w->network.dirty = true;
	omap_set(&w->net.networks, omap_id(NET), &w->network);
	w->order = sync_new("/run/x", "x");
}

static void world_fini(struct world *w)
{
	sync_free(w->order);
	omap_fini(&w->net.networks);
	omap_fini(&w->net.removals);
	view_free(w->seen.view);
}

/* Otherwise the host would tunnel packets for its own tasks back to itself. */
static void tasks_of_this_host_are_not_peers(void **state)
{
	struct world w;

	(void)state;
	world_init(&w);
	put_task(&w.seen, 1, LOCAL_ADDR);
	put_task(&w.seen, 2, REMOTE_ADDR);
	put_task(&w.seen, 3, LOCAL_ADDR);
	net_order_networks(&w.net, w.order);
	assert_int_equal(w.order->n_nets, 1);
	assert_int_equal(w.order->nets[0].plan.n_peers, 1);
	assert_int_equal(w.order->nets[0].plan.peers[0].address, 0x0a090002);
	assert_int_equal(w.order->nets[0].plan.peers[0].node, REMOTE_ADDR);
	world_fini(&w);
}

/* The kernel refuses a second interface with the same VNI until the first one is gone. */
static void a_network_waits_until_its_predecessor_is_removed(void **state)
{
	static const struct {
		uint64_t number;
		enum removal_kind kind;
		bool waits;
	} rows[] = {{VNI, REMOVAL_VNI, true},
		    /* left by an earlier run, so it may have any VNI */
		    {0, REMOVAL_VNI, true},
		    {NET, REMOVAL_NETWORK, true},
		    {VNI + 1, REMOVAL_VNI, false},
		    {NET + 1, REMOVAL_NETWORK, false}};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct omap_key k = {rows[i].number, rows[i].kind};
		struct world w;

		world_init(&w);
		omap_set(&w.net.removals, k, (void *)1);
		net_order_networks(&w.net, w.order);
		assert_int_equal(w.order->n_nets, !rows[i].waits);
		omap_remove(&w.net.removals, k);
		net_order_networks(&w.net, w.order);
		assert_int_equal(w.order->n_nets, 1);
		world_fini(&w);
	}
}

/* The number of sandboxes in one order is limited; the next order contains the rest. */
static void many_sandboxes_are_created_in_several_batches(void **state)
{
	enum { SANDBOXES = 20, BATCH_SIZE = 16 };
	struct net net = {0};
	struct box boxes[SANDBOXES];
	struct sync *first = sync_new("/run/x", "x"), *second = sync_new("/run/x", "x");

	(void)state;
	for (uint64_t i = 0; i < SANDBOXES; i++) {
		boxes[i] = (struct box){
			.task_id = i + 1, .state = BOX_WAITING, .dirty = true, .path = (char *)"x"};
		omap_set(&net.boxes, omap_id(i + 1), &boxes[i]);
	}
	net_order_boxes(&net, first);
	assert_int_equal(first->n_boxes, BATCH_SIZE);
	assert_true(net.dirty);
	net.dirty = false;
	net_order_boxes(&net, second);
	assert_int_equal(second->n_boxes, SANDBOXES - BATCH_SIZE);
	assert_false(net.dirty);
	sync_free(first);
	sync_free(second);
	omap_fini(&net.boxes);
}

static void put_peer(struct seen_view *s, uint64_t id, uint32_t address)
{
	Pb__NodePeer p = PB__NODE_PEER__INIT;

	p.node_id = id;
	p.number = (uint32_t)id;
	p.address = address;
	p.wireguard_key = (char *)"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
	feed_peer(s, &p);
}

static void encrypted_traffic_goes_to_other_hosts_only(void **state)
{
	Pb__NetworkSpec *spec;
	struct world w;
	const char *peer;

	(void)state;
	world_init(&w);
	spec = w.seen.view->network->spec;
	wireguard_order(&w.net, w.order);
	assert_false(w.order->wireguard.want); /* not for an unencrypted network */
	msg_kv_set(&spec->driver_opts, &spec->n_driver_opts, "encrypted", "");
	w.net.node_id = 1;
	put_peer(&w.seen, 1, LOCAL_ADDR);
	put_peer(&w.seen, 2, REMOTE_ADDR);
	wireguard_order(&w.net, w.order);
	assert_true(w.order->wireguard.want);
	assert_int_equal(w.order->wireguard.number, 1);
	peer = strstr(w.order->wireguard.text, "[Peer]");
	assert_non_null(peer);
	assert_non_null(strstr(peer, "10.0.0.2:"));
	assert_null(strstr(peer + 1, "[Peer]"));
	world_fini(&w);
}

/* Otherwise managers would believe that the sandbox can reach the network's services. */
static void a_network_does_not_count_as_applied_if_a_sandbox_failed(void **state)
{
	Pb__TaskNetwork joined = PB__TASK_NETWORK__INIT;
	uint64_t balanced = 7;
	struct box b = {.task_id = 1,
			.state = BOX_READY,
			.path = (char *)"x",
			.networks = &joined,
			.balanced = &balanced,
			.n_networks = 1};
	struct sync_lb *lb = sw_new(struct sync_lb);
	struct world w;

	(void)state;
	world_init(&w);
	joined.network_id = NET;
	omap_set(&w.net.boxes, omap_id(1), &b);
	net_order_networks(&w.net, w.order);
	lb->task_id = 1;
	lb->path = sw_strdup("x");
	lb->states = sw_new_n(uint64_t, 1);
	sw_fail(&lb->err, SW_EIO, "no rules");
	w.order->lbs = lb;
	w.order->n_lbs = w.order->cap_lbs = 1;
	balance_record_results(&w.net, w.order);
	assert_int_equal(w.order->nets[0].err.code, SW_EIO);
	assert_true(w.network.update_failed && w.net.lb_failed);
	assert_int_equal(balanced, 0); /* all rules are loaded again */
	omap_fini(&w.net.boxes);
	world_fini(&w);
}

static void net_on_underlay(void *arg)
{
	++*(unsigned *)arg;
}

/* The other nodes must be notified, because overlays use the smallest underlay MTU. */
static void a_new_underlay_mtu_is_reported(void **state)
{
	unsigned reported = 0;
	struct net net = {.underlay = 0x7f000001, /* the loopback interface has an MTU over 9000 */
			  .mtu = 1500,
			  .smallest_mtu = 1500,
			  .closing = true,
			  .on_underlay = net_on_underlay,
			  .arg = &reported};

	(void)state;
	net_follow_underlay(&net, true);
	assert_int_equal(net.mtu, 9000);
	assert_int_equal(reported, 1);
	net_follow_underlay(&net, false);
	assert_int_equal(reported, 1);
}

static void put_service(struct seen_view *s)
{
	Pb__PortConfig port = PB__PORT_CONFIG__INIT, *ports = &port;
	Pb__ServiceView service = PB__SERVICE_VIEW__INIT, *services = &service;

	port.target = port.published = 80;
	service.service_id = 1;
	service.vip = 0x0a0900ff;
	service.ports = &ports;
	service.n_ports = 1;
	feed_services(s, &services, 1);
}

/* Returns whether the sandbox's rules had to be written. The write ends with `code`. */
static bool balance(struct world *w, struct box *b, int code)
{
	struct sync *s = sync_new("/run/x", "x");
	bool written;

	box_balance(&w->net, b, s);
	written = s->n_lbs > 0;
	if (written) {
		s->lbs[0].err.code = code;
		s->lbs[0].rules = 7;
	}
	balance_record_results(&w->net, s);
	assert_int_equal(b->rules, code == 0 ? 7 : 0);
	balance_trim_history(&w->net);
	assert_int_equal(w->net.lb_failed, code != 0);
	sync_free(s);
	return written;
}

static void balancing_rules_are_written_again_after_a_failure_or_a_foreign_change(void **state)
{
	struct box b = {.task_id = 1,
			.path = "/ns",
			.networks = &(Pb__TaskNetwork){.network_id = NET},
			.n_networks = 1,
			.balanced = &(uint64_t){0}};
	struct world w;

	(void)state;
	world_init(&w);
	w.net.closing = true; /* there is no loop to wake */
	w.network.lb = lb_new(NET);
	omap_set(&w.net.boxes, omap_id(1), &b);
	put_service(&w.seen);
	put_task(&w.seen, 2, REMOTE_ADDR);
	lb_refresh(w.network.lb, w.seen.view, 0);
	assert_true(balance(&w, &b, SW_EIO));
	assert_true(w.network.update_failed);
	assert_true(balance(&w, &b, 0));
	assert_false(balance(&w, &b, 0));
	balance_reset(&w.net, &b);
	assert_true(w.net.dirty);
	assert_true(balance(&w, &b, 0));
	omap_fini(&w.net.boxes);
	lb_free(w.network.lb);
	world_fini(&w);
}

static void net_on_applied(void *arg, uint64_t network, uint64_t version,
			   const struct sw_error *err)
{
	(void)network, (void)version;
	*(int *)arg = err != NULL ? err->code : 1;
}

static void a_failed_gate_update_is_retried_and_acknowledged_once(void **state)
{
	static const struct {
		int code;
		bool rules_changed, written;
		int reported;
	} rounds[] = {
		{SW_EIO, false, true, SW_EIO}, {0, false, true, 1}, {0, false, false, 0},
		{0, true, false, 0},           {0, false, true, 0},
	};
	struct world w;
	int reported;

	(void)state;
	world_init(&w);
	omap_set(&w.net.networks, omap_id(PB__NETWORK_ID__NETWORK_INGRESS), &w.network);
	w.net.gate = gate_new(gate_local_address, &w.net);
	w.net.run_dir = "/nonexistent";
	w.net.on_applied = net_on_applied;
	w.net.arg = &reported;
	w.net.host.number = 1;
	put_peer(&w.seen, 1, LOCAL_ADDR);
	put_peer(&w.seen, 2, REMOTE_ADDR);
	put_service(&w.seen);
	put_task(&w.seen, 2, REMOTE_ADDR);
	gate_refresh(w.net.gate, w.seen.view, 1, 0);
	for (size_t i = 0; i < SW_COUNT(rounds); i++) {
		struct sync *s = sync_new("/run/x", "x");

		gate_order(&w.net, s);
		assert_int_equal(s->n_entries, 1);
		assert_int_equal(s->gate.text != NULL, rounds[i].written);
		s->gate.err.code = rounds[i].code;
		/*
		 * Setting `closing` keeps gate_record_result from waking the loop, which does not
		 * exist here.
		 */
		s->gate.rules_changed = w.net.closing = rounds[i].rules_changed;
		reported = w.net.lb_failed = false;
		gate_record_result(&w.net, s);
		assert_int_equal(reported, rounds[i].reported);
		assert_int_equal(w.net.lb_failed, rounds[i].code != 0);
		sync_free(s);
	}
	gate_free(w.net.gate);
	world_fini(&w);
}

static void a_service_that_a_snapshot_omits_loses_its_rules(void **state)
{
	Pb__NetworkView empty = PB__NETWORK_VIEW__INIT;
	struct lb *lb = lb_new(NET);
	struct world w;
	uint64_t before;

	(void)state;
	world_init(&w);
	put_service(&w.seen);
	put_task(&w.seen, 2, REMOTE_ADDR);
	lb_refresh(lb, w.seen.view, 0);
	before = lb_state(lb);
	empty.snapshot = true;
	feed_view(&w.seen, &empty);
	lb_refresh(lb, w.seen.view, 0);
	assert_true(lb_state(lb) > before);
	lb_free(lb);
	world_fini(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(tasks_of_this_host_are_not_peers),
		cmocka_unit_test(a_network_waits_until_its_predecessor_is_removed),
		cmocka_unit_test(many_sandboxes_are_created_in_several_batches),
		cmocka_unit_test(encrypted_traffic_goes_to_other_hosts_only),
		cmocka_unit_test(a_network_does_not_count_as_applied_if_a_sandbox_failed),
		cmocka_unit_test(a_new_underlay_mtu_is_reported),
		cmocka_unit_test(
			balancing_rules_are_written_again_after_a_failure_or_a_foreign_change),
		cmocka_unit_test(a_failed_gate_update_is_retried_and_acknowledged_once),
		cmocka_unit_test(a_service_that_a_snapshot_omits_loses_its_rules),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
