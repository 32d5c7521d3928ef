// links: overlay
/*
 * Tests the gate's nftables rules in the real kernel, and so must run as root. The gate is the
 * network namespace that routes a node's published ports. Updating the rules incrementally must
 * give the same result as creating them from scratch. In a takeover, a restarted agent adopts the
 * existing rules instead of recreating them.
 *
 * WEB is a service ID, and SELF is this node's ID. Besides its ID, each node has a node number,
 * which the rules use to mark connections. This node's number is initially equal to SELF.
 *
 * A gate_fixture holds the gate and its view of the cluster, and generates nftables commands. A
 * rules_fixture is the network namespace in which those commands are run. The rules refer to an
 * interface named "vx", so the tests create one.
 */
#include "base/rand.h"
#include "tests/unit/gate_fixture.h"
#include "tests/unit/rules_fixture.h"

/* ---- taking over the rules of an earlier run ---- */

/*
 * Loads the rules of an earlier run of the agent. The rules publish two ports: one for the service
 * WEB, and one for a service that will be gone when the agent restarts.
 */
static void load_old_rules(struct rules_fixture *netns)
{
	struct gate_fixture g;
	struct sw_buf commands;

	rules_enter_namespace(netns);
	run_shell("ip link add vx up type bridge");
	gate_fixture_setup_with_web(&g, &commands);
	rules_load(netns, &commands);
	put_service(&g.ingress, WEB + 2, 0, PUBLISHED_PORT + 1);
	gate_fixture_generate_commands(&g, &commands);
	rules_load(netns, &commands);
	gate_fixture_teardown(&g, &commands);
}

static void a_takeover_drops_a_port_that_was_removed_in_the_meantime(void **state)
{
	sw_autofree char *after_takeover = NULL, *after_republish = NULL;
	struct sw_buf commands, takeover = SW_BUF_INIT(TEXT_MAX);
	struct rules_fixture netns;
	struct gate_fixture g;

	(void)state;
	load_old_rules(&netns);
	gate_fixture_setup_with_web(&g, &commands);
	gate_append_takeover_commands(g.gate, &takeover);
	rules_load(&netns, &takeover);
	after_takeover = rules_dump(&netns);
	assert_non_null(strstr(after_takeover, "tcp . 8080 : jump pick_node_tcp_8080"));
	assert_null(strstr(after_takeover, "tcp . 8081"));
	put_service(&g.ingress, WEB + 2, 0, PUBLISHED_PORT + 1);
	gate_fixture_generate_commands(&g, &commands);
	rules_load(&netns, &commands);
	after_republish = rules_dump(&netns);
	assert_non_null(strstr(after_republish, "tcp . 8081 : jump pick_node_tcp_8081"));
	sw_buf_fini(&takeover);
	gate_fixture_teardown(&g, &commands);
	rules_leave_namespace(&netns);
}

static void a_failed_takeover_leaves_the_rules_unchanged(void **state)
{
	sw_autofree char *before = NULL, *after = NULL;
	struct sw_buf commands, takeover = SW_BUF_INIT(TEXT_MAX);
	struct rules_fixture netns;
	struct gate_fixture g;
	struct sw_error err;

	(void)state;
	load_old_rules(&netns);
	before = rules_dump(&netns);
	gate_fixture_setup_with_web(&g, &commands);
	put_node(&g.ingress, SELF + 50, NODE_ADDRESS); /* changes this node's number */
	gate_fixture_generate_commands(&g, &commands);
	gate_append_takeover_commands(g.gate, &takeover);
	assert_int_not_equal(nftables_run(sw_buf_str(&takeover), NULL, &err), 0);
	after = rules_dump(&netns);
	assert_string_equal(before, after);
	rules_load(&netns, &commands); /* creates the rules from scratch */
	sw_buf_fini(&takeover);
	gate_fixture_teardown(&g, &commands);
	rules_leave_namespace(&netns);
}

/* ---- random changes ---- */

enum { N_SERVICES = 3, N_NODES = 3, N_PORTS = 4, NO_OWNER = N_SERVICES, N_ROUNDS = 100 };

/* As in a real cluster, each combination of port and protocol belongs to at most one service. */
struct fixture {
	struct gate_fixture gate_fixture;
	struct sw_rand rand;
	/* The next two arrays list the TCP ports first, and then the UDP ports. */
	unsigned port_owners[2 * N_PORTS]; /* the service's index, or NO_OWNER */
	uint32_t target_ports[2 * N_PORTS];
	uint32_t own_node_number;    /* this node's number */
	uint32_t loaded_node_number; /* this node's number in the loaded rules */
};

static size_t random_below(struct fixture *f, size_t limit)
{
	return (size_t)(sw_rand_u64(&f->rand) % limit);
}

/* Sends all services in one message, so that a port can change owners in a single update. */
static void publish_ports(struct fixture *f)
{
	Pb__ServiceView views[N_SERVICES], *services[N_SERVICES];
	Pb__PortConfig port_configs[2 * N_PORTS], *ports[N_SERVICES][2 * N_PORTS];

	for (size_t i = 0; i < N_SERVICES; i++) {
		views[i] = (Pb__ServiceView)PB__SERVICE_VIEW__INIT;
		views[i].service_id = WEB + i;
		views[i].name = "s";
		views[i].ports = ports[i];
		services[i] = &views[i];
	}
	for (size_t i = 0; i < SW_COUNT(port_configs); i++) {
		Pb__ServiceView *service =
			f->port_owners[i] != NO_OWNER ? &views[f->port_owners[i]] : NULL;

		port_configs[i] = (Pb__PortConfig)PB__PORT_CONFIG__INIT;
		port_configs[i].protocol = i < N_PORTS ? PB__PROTOCOL__TCP : PB__PROTOCOL__UDP;
		port_configs[i].published = PUBLISHED_PORT + (uint32_t)i % N_PORTS;
		port_configs[i].target = f->target_ports[i];
		if (i % N_PORTS == N_PORTS - 1) { /* the last port begins a range */
			port_configs[i].extra_ports = 2;
			port_configs[i].single_target = f->port_owners[i] == 0;
			port_configs[i].lane = f->port_owners[i] == 1;
		}
		port_configs[i].mode = PB__PUBLISH_MODE__PUBLISH_INGRESS;
		if (service != NULL)
			service->ports[service->n_ports++] = &port_configs[i];
	}
	feed_services(&f->gate_fixture.ingress, services, N_SERVICES);
}

static void reassign_random_ports(struct fixture *f)
{
	for (size_t n = 1 + random_below(f, 3); n > 0; n--) {
		size_t port = random_below(f, SW_COUNT(f->port_owners));

		f->port_owners[port] = (unsigned)random_below(f, N_SERVICES + 1);
		f->target_ports[port] = TARGET_PORT + (uint32_t)random_below(f, 2);
	}
	publish_ports(f);
}

static void remove_random_service(struct fixture *f)
{
	unsigned service = (unsigned)random_below(f, N_SERVICES);

	for (size_t i = 0; i < SW_COUNT(f->port_owners); i++)
		if (f->port_owners[i] == service)
			f->port_owners[i] = NO_OWNER;
	feed_service_removal(&f->gate_fixture.ingress, WEB + service);
}

static void put_random_task(struct fixture *f)
{
	Pb__Endpoint endpoint = PB__ENDPOINT__INIT;
	uint32_t node_offset = (uint32_t)random_below(f, N_NODES + 1);

	endpoint.task_id = 1 + random_below(f, 6);
	endpoint.service_id = WEB + endpoint.task_id % N_SERVICES;
	endpoint.service = "s";
	endpoint.node_id = SELF + node_offset;
	endpoint.node_address = NODE_ADDRESS + node_offset;
	endpoint.slot = (uint32_t)endpoint.task_id;
	endpoint.ready = random_below(f, 4) != 0;
	endpoint.draining = random_below(f, 3) == 0;
	feed_endpoint(&f->gate_fixture.ingress, &endpoint);
}

static void remove_random_task(struct fixture *f)
{
	feed_endpoint_removal(&f->gate_fixture.ingress, 1 + random_below(f, 6));
}

/* Adds or updates one of the other nodes. An update may change the node's number. */
static void put_random_node(struct fixture *f)
{
	uint32_t node_offset = 1 + (uint32_t)random_below(f, N_NODES);

	put_node(&f->gate_fixture.ingress, SELF + node_offset + 10 * (uint32_t)random_below(f, 2),
		 NODE_ADDRESS + node_offset);
}

static void remove_random_node(struct fixture *f)
{
	feed_peer_removal(&f->gate_fixture.ingress, SELF + 1 + random_below(f, N_NODES));
}

static void maybe_change_own_node_number(struct fixture *f)
{
	if (random_below(f, 4) == 0)
		f->own_node_number = SELF + 100 + (uint32_t)random_below(f, 2);
	put_node(&f->gate_fixture.ingress, f->own_node_number, NODE_ADDRESS);
}

static const struct {
	size_t weight;
	void (*change)(struct fixture *f);
} changes[] = {
	{5, reassign_random_ports}, {1, remove_random_service},        {2, put_random_node},
	{1, remove_random_node},    {1, maybe_change_own_node_number}, {1, remove_random_task},
	{5, put_random_task},
};

static void make_random_change(struct fixture *f)
{
	size_t total_weight = 0, roll;

	for (size_t i = 0; i < SW_COUNT(changes); i++)
		total_weight += changes[i].weight;
	roll = random_below(f, total_weight);
	for (size_t i = 0; i < SW_COUNT(changes); i++) {
		if (roll < changes[i].weight) {
			changes[i].change(f);
			return;
		}
		roll -= changes[i].weight;
	}
}

static void update_kernel_rules(struct fixture *f, struct rules_fixture *netns)
{
	struct sw_buf commands = SW_BUF_INIT(TEXT_MAX);

	gate_fixture_append_commands(&f->gate_fixture, 0, &commands);
	rules_load(netns, &commands);
	f->loaded_node_number = gate_node_number(f->gate_fixture.gate);
	sw_buf_fini(&commands);
}

/*
 * Takes over the rules as a restarted agent would, without knowing which ports they publish. Does
 * nothing if this node's number has changed, because a takeover would then fail.
 */
static void take_over(struct fixture *f, struct rules_fixture *netns)
{
	struct sw_buf commands = SW_BUF_INIT(TEXT_MAX);

	gate_refresh(f->gate_fixture.gate, f->gate_fixture.ingress.view, SELF, 0);
	if (gate_node_number(f->gate_fixture.gate) == f->loaded_node_number) {
		gate_append_takeover_commands(f->gate_fixture.gate, &commands);
		rules_load(netns, &commands);
		f->gate_fixture.applied_generation = gate_rules_generation(f->gate_fixture.gate);
	}
	sw_buf_fini(&commands);
}

static void change_and_compare(struct fixture *f, struct rules_fixture *netns)
{
	sw_autofree char *updated_rules = NULL, *fresh_rules = NULL;

	for (size_t changes_left = random_below(f, 6); changes_left > 0; changes_left--) {
		make_random_change(f);
		if (random_below(f, 2) == 0) /* refresh the gate without loading its rules */
			gate_refresh(f->gate_fixture.gate, f->gate_fixture.ingress.view, SELF, 0);
	}
	if (random_below(f, 4) == 0)
		take_over(f, netns);
	update_kernel_rules(f, netns);
	updated_rules = rules_dump(netns);
	f->gate_fixture.applied_generation = 0; /* makes the next load start from scratch */
	update_kernel_rules(f, netns);
	fresh_rules = rules_dump(netns);
	assert_string_equal(updated_rules, fresh_rules);
}

/* The resulting rules must not depend on how many changes arrive at once. */
static void incremental_updates_give_the_same_rules_as_starting_from_scratch(void **state)
{
	struct fixture f = {.own_node_number = SELF};
	struct rules_fixture netns;

	(void)state;
	rules_enter_namespace(&netns);
	run_shell("ip link add vx up type bridge");
	gate_fixture_init(&f.gate_fixture);
	sw_rand_init(&f.rand, 7);
	for (size_t i = 0; i < SW_COUNT(f.port_owners); i++)
		f.port_owners[i] = NO_OWNER;
	update_kernel_rules(&f, &netns);
	for (unsigned round = 0; round < N_ROUNDS; round++)
		change_and_compare(&f, &netns);
	gate_fixture_fini(&f.gate_fixture);
	rules_leave_namespace(&netns);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_takeover_drops_a_port_that_was_removed_in_the_meantime),
		cmocka_unit_test(a_failed_takeover_leaves_the_rules_unchanged),
		cmocka_unit_test(incremental_updates_give_the_same_rules_as_starting_from_scratch),
	};

	if (geteuid() != 0) {
		print_message("skipped: network namespaces need root\n");
		return 77; /* CTest's code for a skipped test */
	}
	return cmocka_run_group_tests(tests, NULL, NULL);
}
