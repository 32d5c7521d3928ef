// links: overlay
/* The orders that the agent hands to the applier thread, and how it handles their results. */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/net_internal.h"
#include "proto/msg.h"
#include "tests/unit/seen_view.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

enum { NET = 77, VNI = 4100, LOCAL_ADDR = 0x0a000001, REMOTE_ADDR = 0x0a000002 };

struct world {
	struct net net;
	struct network network;
	struct seen_view seen;
	struct sync_order *order;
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
	w->net.underlay_address = LOCAL_ADDR;
	w->net.underlay_mtu = w->net.smallest_mtu = 1500;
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
	order_add_networks(&w.net, w.order);
	assert_int_equal(w.order->n_nets, 1);
	assert_int_equal(w.order->nets[0].plan.n_peers, 1);
	assert_int_equal(w.order->nets[0].plan.peers[0].address, 0x0a090002);
	assert_int_equal(w.order->nets[0].plan.peers[0].node_address, REMOTE_ADDR);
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
		order_add_networks(&w.net, w.order);
		assert_int_equal(w.order->n_nets, !rows[i].waits);
		omap_remove(&w.net.removals, k);
		order_add_networks(&w.net, w.order);
		assert_int_equal(w.order->n_nets, 1);
		world_fini(&w);
	}
}

static void egress_addresses_are_reused_as_late_as_possible(void **state)
{
	static const struct {
		uint8_t prefix;
		uint32_t last, used_up_to, expected;
	} rows[] = {
		{24, 249, 0, 250},
		{24, 250, 0, 2},
		{16, PLAN_BRANCH_SIZE - 2, 0, PLAN_BRANCH_SIZE - 1},
		{16, PLAN_BRANCH_SIZE - 1, 0, 2},
		{16, PLAN_BRANCH_SIZE + 5, 3, 4},
		/* Branches are used only when the main bridge is full. */
		{16, 7, PLAN_BRANCH_SIZE - 1, PLAN_BRANCH_SIZE},
		{22, 7, 1017, 1018},
	};
	const struct net_sandbox sandbox = {.task_id = 1, .egress = true};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct net net = {.run_dir = "/run/x",
				  .host.prefix = rows[i].prefix,
				  .last_offset = rows[i].last,
				  .gate = gate_new(gate_local_address, NULL),
				  .closing = true};

		for (uint32_t offset = 2; offset <= rows[i].used_up_to; offset++)
			omap_set(&net.used_offsets, omap_id(offset), &net);
		net_sandbox_create(&net, &sandbox, NULL, NULL);
		assert_int_equal(sandbox_get(&net, 1)->offset, rows[i].expected);
		net.dirty = false;
		net_sandbox_remove(&net, 1);
		assert_true(net.dirty);
		assert_false(omap_has(&net.used_offsets, omap_id(rows[i].expected)));
		gate_free(net.gate);
		omap_fini(&net.sandboxes);
		omap_fini(&net.used_offsets);
	}
}

static void a_sandbox_uses_only_networks_whose_views_have_arrived(void **state)
{
	Pb__TaskNetwork joined[] = {
		{.network_id = NET + 1}, {.network_id = NET + 2}, {.network_id = NET}};
	struct sandbox b = {
		.task_id = 1, .state = SANDBOX_READY, .networks = joined, .n_networks = 3};
	struct network found = {.view = view_new(NET + 1), .dirty = true};
	const struct view *views[3];
	struct world w;

	(void)state;
	world_init(&w);
	omap_set(&w.net.networks, omap_id(NET + 1), &found);
	omap_set(&w.net.sandboxes, omap_id(1), &b);
	assert_int_equal(sandbox_views(&w.net, 1, views, 3), 1);
	assert_ptr_equal(views[0], w.seen.view);
	assert_int_equal(sandbox_views(&w.net, 2, views, 3), 0);
	b.n_networks = 1;
	assert_false(sandbox_can_be_created(&w.net, &b));
	assert_false(network_awaits_removal(&w.net, &found));
	assert_int_equal(gate_local_address(&w.net, 1), 0); /* it has no egress */
	order_add_networks(&w.net, w.order);
	assert_int_equal(w.order->n_nets, 1);
	assert_true(found.dirty);
	found.dirty = false;
	w.network.kernel_version = 1;
	assert_int_equal(net_count_pending(&w.net), 1); /* its sandboxes are not up to date yet */
	view_free(found.view);
	omap_fini(&w.net.sandboxes);
	world_fini(&w);
}

static void an_order_has_the_ports_and_rules_of_existing_sandboxes(void **state)
{
	struct net_port port = {.published = 8080, .target = 80};
	struct sandbox b = {.task_id = 5,
			    .path = "/ns",
			    .egress = true,
			    .offset = 3,
			    .nft_generation = 9,
			    .ports = &port,
			    .n_ports = 1};
	struct world w;

	(void)state;
	world_init(&w);
	w.net.name_prefix = "x";
	w.net.update_all_due_ms = 1;
	omap_set(&w.net.sandboxes, omap_id(5), &b);
	order_add_sandboxes(&w.net, w.order);
	assert_true(w.order->update_all); /* no new sandbox is waiting */
	assert_int_equal(w.order->n_ports, 0);
	b.state = SANDBOX_READY;
	b.dirty = true;
	order_add_sandboxes(&w.net, w.order);
	assert_int_equal(w.order->n_ports, 1);
	assert_int_equal(w.order->ports[0].task_id, 5);
	assert_int_equal(w.order->sandboxes[0].nft_generation, 9);
	b.state = SANDBOX_WAITING;
	b.dirty = true;
	order_add_sandboxes(&w.net, w.order);
	assert_false(w.order->update_all);
	assert_true(w.net.dirty); /* a full order follows */
	assert_int_equal(w.order->n_ports, 2);
	omap_fini(&w.net.sandboxes);
	world_fini(&w);
}

/* The same number names another file in the event loop's descriptor table. */
static void freeing_an_order_closes_no_descriptors(void **state)
{
	struct sync_order *order = sw_new(struct sync_order);
	int fd = dup(STDERR_FILENO);

	(void)state;
	sw_grow(order->to_close.fds, order->to_close.cap, 1);
	order->to_close.fds[order->to_close.n++] = fd;
	sync_free(order);
	assert_int_equal(close(fd), 0);
}

/* The number of sandboxes in one order is limited; the next order contains the rest. */
static void many_sandboxes_are_created_in_several_batches(void **state)
{
	enum { SANDBOXES = 20, BATCH_SIZE = 16 };
	struct net net = {0};
	struct sandbox sandboxes[SANDBOXES];
	struct sync_order *first = sync_new("/run/x", "x"), *second = sync_new("/run/x", "x");

	(void)state;
	for (uint64_t i = 0; i < SANDBOXES; i++) {
		sandboxes[i] = (struct sandbox){.task_id = i + 1,
						.state = SANDBOX_WAITING,
						.dirty = true,
						.path = (char *)"x"};
		omap_set(&net.sandboxes, omap_id(i + 1), &sandboxes[i]);
	}
	order_add_sandboxes(&net, first);
	assert_int_equal(first->n_sandboxes, BATCH_SIZE);
	assert_true(net.dirty);
	net.dirty = false;
	order_add_sandboxes(&net, second);
	assert_int_equal(second->n_sandboxes, SANDBOXES - BATCH_SIZE);
	assert_false(net.dirty);
	sync_free(first);
	sync_free(second);
	omap_fini(&net.sandboxes);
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
	order_add_wireguard(&w.net, w.order);
	assert_false(w.order->wireguard.needed); /* not for an unencrypted network */
	msg_kv_set(&spec->driver_opts, &spec->n_driver_opts, "encrypted", "");
	w.net.node_id = 1;
	put_peer(&w.seen, 1, LOCAL_ADDR);
	put_peer(&w.seen, 2, REMOTE_ADDR);
	order_add_wireguard(&w.net, w.order);
	assert_true(w.order->wireguard.needed);
	assert_int_equal(w.order->wireguard.node_number, 1);
	peer = strstr(w.order->wireguard.config, "[Peer]");
	assert_non_null(peer);
	assert_non_null(strstr(peer, "10.0.0.2:"));
	assert_null(strstr(peer + 1, "[Peer]"));
	world_fini(&w);
}

static void encryption_waits_for_node_numbers(void **state)
{
	Pb__NetworkSpec *spec;
	struct world w;

	(void)state;
	world_init(&w);
	spec = w.seen.view->network->spec;
	msg_kv_set(&spec->driver_opts, &spec->n_driver_opts, "encrypted", "");
	put_task(&w.seen, 2, REMOTE_ADDR);
	order_add_networks(&w.net, w.order);
	assert_int_equal(w.order->nets[0].plan.n_peers, 0);
	order_add_wireguard(&w.net, w.order);
	assert_false(w.order->wireguard.needed);
	assert_int_equal(w.order->wireguard.err.code, SW_EUNAVAIL);
	world_fini(&w);
}

/* Otherwise managers would believe that the sandbox can reach the network's services. */
static void a_network_does_not_count_as_applied_if_a_sandbox_failed(void **state)
{
	Pb__TaskNetwork joined = PB__TASK_NETWORK__INIT;
	uint64_t balanced = 7;
	struct sandbox b = {.task_id = 1,
			    .state = SANDBOX_READY,
			    .path = (char *)"x",
			    .networks = &joined,
			    .lb_generations = &balanced,
			    .n_networks = 1};
	struct sync_lb *lb = sw_new(struct sync_lb);
	struct world w;

	(void)state;
	world_init(&w);
	joined.network_id = NET;
	omap_set(&w.net.sandboxes, omap_id(1), &b);
	order_add_networks(&w.net, w.order);
	lb->task_id = 1;
	lb->path = sw_strdup("x");
	lb->lb_generations = sw_new_n(uint64_t, 1);
	sw_fail(&lb->err, SW_EIO, "no rules");
	w.order->lbs = lb;
	w.order->n_lbs = w.order->cap_lbs = 1;
	net_lb_record_results(&w.net, w.order);
	assert_int_equal(w.order->nets[0].err.code, SW_EIO);
	assert_true(w.network.update_failed && w.net.retry_rules);
	assert_int_equal(balanced, 0); /* all rules are loaded again */
	omap_fini(&w.net.sandboxes);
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
	struct net net = {.underlay_address =
				  0x7f000001, /* the loopback interface has an MTU over 9000 */
			  .underlay_mtu = 1500,
			  .smallest_mtu = 1500,
			  .closing = true,
			  .on_mtu_change = net_on_underlay,
			  .arg = &reported};

	(void)state;
	net_check_underlay(&net, true);
	assert_int_equal(net.underlay_mtu, 9000);
	assert_int_equal(reported, 1);
	net_check_underlay(&net, false);
	assert_int_equal(reported, 1);
	/* The MTU stays as it is while no interface has the address. */
	net.underlay_address = 0xffffffff;
	net_check_underlay(&net, true);
	assert_string_equal(net.underlay_name, "");
	assert_int_equal(net.underlay_mtu, 9000);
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
static bool balance(struct world *w, struct sandbox *b, int code)
{
	struct sync_order *s = sync_new("/run/x", "x");
	bool written;

	order_add_lb(&w->net, b, s);
	written = s->n_lbs > 0;
	if (written) {
		s->lbs[0].err.code = code;
		s->lbs[0].nft_generation = 7;
	}
	net_lb_record_results(&w->net, s);
	assert_int_equal(b->nft_generation, code == 0 ? 7 : 0);
	net_lb_trim_history(&w->net);
	assert_int_equal(w->net.retry_rules, code != 0);
	sync_free(s);
	return written;
}

static void balancing_rules_are_written_again_after_a_failure_or_a_foreign_change(void **state)
{
	struct sandbox b = {.task_id = 1,
			    .path = "/ns",
			    .networks = &(Pb__TaskNetwork){.network_id = NET},
			    .n_networks = 1,
			    .lb_generations = &(uint64_t){0}};
	struct world w;

	(void)state;
	world_init(&w);
	w.net.closing = true; /* there is no loop to wake */
	w.network.lb = lb_new(NET);
	omap_set(&w.net.sandboxes, omap_id(1), &b);
	put_service(&w.seen);
	put_task(&w.seen, 2, REMOTE_ADDR);
	lb_refresh(w.network.lb, w.seen.view, 0);
	assert_true(balance(&w, &b, SW_EIO));
	assert_true(w.network.update_failed);
	assert_true(balance(&w, &b, 0));
	assert_false(balance(&w, &b, 0));
	net_lb_reset(&w.net, &b);
	assert_true(w.net.dirty);
	assert_int_equal(b.nft_generation, 0);
	assert_true(balance(&w, &b, 0));
	omap_fini(&w.net.sandboxes);
	lb_free(w.network.lb);
	world_fini(&w);
}

static void net_on_applied(void *arg, uint64_t network, uint64_t version,
			   const struct sw_error *err)
{
	(void)network, (void)version;
	*(int *)arg = err != NULL ? err->code : 1;
}

static void history_is_kept_for_the_sandbox_that_is_furthest_behind(void **state)
{
	Pb__TaskNetwork joined[] = {{.network_id = NET}, {.network_id = NET + 1}};
	uint64_t behind[] = {2, 0}, current[] = {3, 0};
	struct sandbox sandboxes[] = {{.task_id = 1,
				       .path = "/ns",
				       .networks = joined,
				       .n_networks = 2,
				       .lb_generations = behind},
				      {.task_id = 2,
				       .path = "/ns",
				       .networks = joined,
				       .n_networks = 2,
				       .lb_generations = current}};
	struct world w;

	(void)state;
	world_init(&w);
	w.network.lb = lb_new(NET);
	put_service(&w.seen);
	for (uint64_t i = 0; i < 2; i++) {
		omap_set(&w.net.sandboxes, omap_id(i + 1), &sandboxes[i]);
		put_task(&w.seen, 2 + i, REMOTE_ADDR);
		lb_refresh(w.network.lb, w.seen.view, 0);
	}
	feed_task_removal(&w.seen, 2);
	lb_refresh(w.network.lb, w.seen.view, 0);
	net_lb_trim_history(&w.net);
	order_add_lb(&w.net, &sandboxes[0], w.order);
	assert_null(strstr(w.order->lbs[0].text, "delete table"));
	assert_int_equal(w.order->lbs[0].n_flows, 1);
	assert_int_equal(w.order->lbs[0].flows[0].backend, 0x0a090002);
	behind[0] = 1; /* older than the history */
	order_add_lb(&w.net, &sandboxes[0], w.order);
	assert_non_null(strstr(w.order->lbs[1].text, "delete table"));
	omap_fini(&w.net.sandboxes);
	lb_free(w.network.lb);
	world_fini(&w);
}

/* Makes the world's network the ingress network, with one open service on another node. */
static void open_gate(struct world *w, char *run_dir, int *reported)
{
	world_init(w);
	omap_set(&w->net.networks, omap_id(PB__NETWORK_ID__NETWORK_INGRESS), &w->network);
	w->net.gate = gate_new(gate_local_address, &w->net);
	w->net.run_dir = run_dir;
	w->net.on_applied = net_on_applied;
	w->net.arg = reported;
	w->net.host.node_number = 1;
	put_peer(&w->seen, 1, LOCAL_ADDR);
	put_peer(&w->seen, 2, REMOTE_ADDR);
	put_service(&w->seen);
	put_task(&w->seen, 2, REMOTE_ADDR);
	gate_refresh(w->net.gate, w->seen.view, 1, 0);
}

static void the_gate_is_taken_over_once_and_its_generation_is_tracked(void **state)
{
	static const struct {
		int gate_code, host_code;
		bool takeover;
		uint32_t rules;
		int reported;
	} rounds[] = {
		{SW_EIO, 0, true, 0, SW_EIO},
		{0, SW_EFULL, false, 0, SW_EFULL},
		{0, 0, false, 7, 1},
		{0, 0, false, 7, 0},
	};
	struct world w;
	int reported;

	(void)state;
	open_gate(&w, "/nonexistent", &reported);
	for (size_t i = 0; i < SW_COUNT(rounds); i++) {
		struct sync_order *s = sync_new("/run/x", "x");

		order_add_gate(&w.net, s);
		assert_int_equal(s->gate.takeover_text != NULL, rounds[i].takeover);
		assert_int_equal(s->gate.nft_generation, rounds[i].rules);
		s->gate.nft_generation = s->gate.text != NULL ? 7 : 8;
		s->gate.err.code = rounds[i].gate_code;
		s->err.code = rounds[i].host_code;
		reported = 0;
		gate_record_result(&w.net, s);
		assert_int_equal(reported, rounds[i].reported);
		assert_true(w.net.gate_taken_over);
		sync_free(s);
	}
	gate_free(w.net.gate);
	world_fini(&w);
}

static void open_ports_are_saved_for_the_next_run(void **state)
{
	char folder[] = "/tmp/net-order-XXXXXX";
	sw_autofree char *path = sw_asprintf("%s/ingress", mkdtemp(folder)), *data = NULL;
	struct net next = {.run_dir = folder, .closing = true};
	struct sync_order *unchanged = sync_new("/run/x", "x");
	Pb__NetworkView *saved;
	struct world w;
	size_t size;

	(void)state;
	open_gate(&w, folder, NULL);
	order_add_gate(&w.net, w.order);
	assert_int_equal(sw_read_file(path, 4096, &data, &size, NULL), 0);
	saved = pb__network_view__unpack(NULL, size, (const uint8_t *)data);
	assert_true(saved->snapshot && saved->network_id == NET);
	assert_true(saved->n_services == 1 && saved->n_peers == 2);
	pb__network_view__free_unpacked(saved, NULL);
	gate_remove_saved(&w.net);
	order_add_gate(&w.net, unchanged); /* the same layout is not saved again */
	assert_int_equal(access(path, F_OK), -1);

	assert_int_equal(sw_write_file_nosync(path, "\xff", 1, 0600, NULL), 0);
	gate_load_saved(&next); /* a damaged file is ignored */
	assert_false(next.gate_from_saved_state);
	gate_remove_saved(&next);
	assert_int_equal(rmdir(folder), 0);
	sync_free(unchanged);
	gate_free(w.net.gate);
	world_fini(&w);
}

static void the_gate_follows_the_sandboxes_of_local_tasks(void **state)
{
	const struct net_sandbox sandbox = {.task_id = 3, .egress = true};
	struct sync_sandbox result = {.plan.task_id = 3, .resolver_fd = -1};
	struct sandbox *b = sw_new(struct sandbox);
	struct world w;

	(void)state;
	open_gate(&w, "/nonexistent", NULL);
	w.net.closing = true; /* there is no loop to wake */
	w.net.node_id = 1;
	w.net.host.gateway = 0xac120001;
	feed_task_removal(&w.seen, 2);
	put_task(&w.seen, 3, LOCAL_ADDR);
	*b = (struct sandbox){
		.task_id = 3, .state = SANDBOX_LEFTOVER, .offset = 2, .path = sw_strdup("/ns")};
	omap_set(&w.net.sandboxes, omap_id(3), b);
	w.network.dirty = false;
	gate_update(&w.net);
	assert_true(w.network.dirty && w.net.dirty);
	assert_false(gate_service_is_open(w.net.gate, 1));
	assert_string_equal(net_sandbox_keep(&w.net, &sandbox), "/ns");
	assert_true(gate_service_is_open(w.net.gate, 1));

	b->state = SANDBOX_WAITING;
	gate_update_task(&w.net, 3);
	assert_false(gate_service_is_open(w.net.gate, 1));
	b->state = SANDBOX_CREATING;
	sandbox_record_result(&w.net, &result);
	assert_true(gate_service_is_open(w.net.gate, 1));

	b->state = SANDBOX_WAITING; /* leaves no namespace to remove */
	net_sandbox_remove(&w.net, 3);
	assert_false(gate_service_is_open(w.net.gate, 1));
	sandbox_record_result(&w.net, &result); /* a late result is ignored */
	omap_fini(&w.net.sandboxes);
	gate_free(w.net.gate);
	world_fini(&w);
}

static void count_call(void *arg)
{
	++*(int *)arg;
}

static void a_serving_task_waits_for_an_order_that_began_after_its_change(void **state)
{
	struct sandbox b = {.task_id = 3, .state = SANDBOX_READY, .offset = 2};
	int reported = 0, calls = 0;
	struct world w;

	(void)state;
	open_gate(&w, NULL, &reported);
	w.net.closing = true; /* there is no loop to wake */
	put_task(&w.seen, 3, LOCAL_ADDR);
	assert_false(net_sandbox_set_serving(&w.net, 3, true, count_call, &calls)); /* no sandbox */
	omap_set(&w.net.sandboxes, omap_id(3), &b);
	assert_true(net_sandbox_set_serving(&w.net, 3, true, count_call, &calls));
	serving_callbacks_run(&w.net); /* an order that was already running */
	assert_int_equal(calls, 0);

	serving_callbacks_assign(&w.net);
	assert_true(net_sandbox_set_serving(&w.net, 3, true, count_call, &calls));
	serving_callbacks_run(&w.net); /* the second change is not part of this order */
	assert_int_equal(calls, 0);
	serving_callbacks_assign(&w.net);
	serving_callbacks_run(&w.net);
	assert_int_equal(calls, 1);

	assert_true(net_sandbox_set_serving(&w.net, 3, true, count_call, &calls));
	serving_callbacks_assign(&w.net);
	omap_remove(&w.net.sandboxes, omap_id(3));
	serving_callbacks_run(&w.net); /* the task may have been freed with its sandbox */
	assert_int_equal(calls, 1);

	omap_set(&w.net.sandboxes, omap_id(3), &b);
	w.net.gate_applied_state = gate_state(w.net.gate);
	assert_false(net_sandbox_set_serving(&w.net, 3, true, count_call, &calls));
	omap_fini(&w.net.sandboxes);
	gate_free(w.net.gate);
	world_fini(&w);
}

static void a_saved_state_holds_ports_but_leaves_the_rules_alone(void **state)
{
	struct world w;

	(void)state;
	open_gate(&w, "/nonexistent", NULL);
	feed_task_removal(&w.seen, 2);
	gate_refresh(w.net.gate, w.seen.view, 1, 0);
	w.net.gate_from_saved_state = true;
	order_add_gate(&w.net, w.order);
	assert_int_equal(w.order->n_ingress, 1);
	assert_null(w.order->gate.text);
	gate_free(w.net.gate);
	world_fini(&w);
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
	open_gate(&w, "/nonexistent", &reported);
	for (size_t i = 0; i < SW_COUNT(rounds); i++) {
		struct sync_order *s = sync_new("/run/x", "x");

		order_add_gate(&w.net, s);
		assert_int_equal(s->n_ingress, 1);
		assert_int_equal(s->gate.text != NULL, rounds[i].written);
		s->gate.err.code = rounds[i].code;
		/*
		 * Setting `closing` keeps gate_record_result from waking the loop, which does not
		 * exist here.
		 */
		s->gate.rules_changed = w.net.closing = rounds[i].rules_changed;
		reported = w.net.retry_rules = false;
		gate_record_result(&w.net, s);
		assert_int_equal(reported, rounds[i].reported);
		assert_int_equal(w.net.retry_rules, rounds[i].code != 0);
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
	before = lb_generation(lb);
	empty.snapshot = true;
	feed_view(&w.seen, &empty);
	lb_refresh(lb, w.seen.view, 0);
	assert_true(lb_generation(lb) > before);
	lb_free(lb);
	world_fini(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(tasks_of_this_host_are_not_peers),
		cmocka_unit_test(a_network_waits_until_its_predecessor_is_removed),
		cmocka_unit_test(egress_addresses_are_reused_as_late_as_possible),
		cmocka_unit_test(a_sandbox_uses_only_networks_whose_views_have_arrived),
		cmocka_unit_test(an_order_has_the_ports_and_rules_of_existing_sandboxes),
		cmocka_unit_test(many_sandboxes_are_created_in_several_batches),
		cmocka_unit_test(freeing_an_order_closes_no_descriptors),
		cmocka_unit_test(encrypted_traffic_goes_to_other_hosts_only),
		cmocka_unit_test(encryption_waits_for_node_numbers),
		cmocka_unit_test(a_network_does_not_count_as_applied_if_a_sandbox_failed),
		cmocka_unit_test(a_new_underlay_mtu_is_reported),
		cmocka_unit_test(
			balancing_rules_are_written_again_after_a_failure_or_a_foreign_change),
		cmocka_unit_test(history_is_kept_for_the_sandbox_that_is_furthest_behind),
		cmocka_unit_test(the_gate_is_taken_over_once_and_its_generation_is_tracked),
		cmocka_unit_test(open_ports_are_saved_for_the_next_run),
		cmocka_unit_test(the_gate_follows_the_sandboxes_of_local_tasks),
		cmocka_unit_test(a_serving_task_waits_for_an_order_that_began_after_its_change),
		cmocka_unit_test(a_saved_state_holds_ports_but_leaves_the_rules_alone),
		cmocka_unit_test(a_failed_gate_update_is_retried_and_acknowledged_once),
		cmocka_unit_test(a_service_that_a_snapshot_omits_loses_its_rules),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
