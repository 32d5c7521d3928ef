// links: leader
/*
 * Tests the allocator. Addresses, VXLAN IDs (VNIs), ports and node numbers must stay unique, even
 * when the leader changes or a subnet is full. The allocator runs once per iteration of the
 * leader's loop; each iteration is called a pass.
 *
 * In most tests, network IDs start at 1 and service IDs at 100.
 */
#include "base/cidr.h"
#include "tests/unit/leader_fixture.h"

enum { MAX_CHANGES = 100 }; /* limits the size of the transaction in allocator_run */

/* If `subnet` is NULL, the cluster chooses one. */
static void add_network(struct world *w, uint64_t id, const char *subnet)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	Pb__Network *n = sw_new(Pb__Network);

	pb__network__init(n);
	n->id = id;
	n->spec = sw_new(Pb__NetworkSpec);
	pb__network_spec__init(n->spec);
	n->spec->name = sw_asprintf("net%u", (unsigned)id);
	if (subnet != NULL) {
		Pb__IpamConfig *ipam = sw_new(Pb__IpamConfig);

		pb__ipam_config__init(ipam);
		msg_set_str(&ipam->subnet, subnet);
		msg_add(&n->spec->ipam, &n->spec->n_ipam, ipam);
	}
	store_tx_create(tx, PB__KIND__KIND_NETWORK, n);
	assert_int_equal(commit(w, tx), 0);
}

static void use_network(Pb__TaskSpec *t, uint64_t network_id, const char *address)
{
	Pb__NetworkAttachment *attachment = sw_new(Pb__NetworkAttachment);

	pb__network_attachment__init(attachment);
	attachment->network_id = network_id;
	msg_set_str(&attachment->ipv4_address, address);
	msg_add(&t->networks, &t->n_networks, attachment);
}

/*
 * Adds a service without a virtual IP. `second_network_id` may be 0.
 *
 * `address` is the address requested for the first replica (slot 1); the other replicas get the
 * addresses that follow it. If `address` is "", the allocator chooses the addresses.
 *
 * To keep the service from getting any tasks, set `depends_on` to the name of a service that does
 * not exist.
 */
static void add_service(struct world *w, uint64_t id, uint64_t replicas, uint64_t network_id,
			uint64_t second_network_id, const char *address, const char *depends_on)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	Pb__Service *s = sw_new(Pb__Service);
	Pb__Revision *r = new_revision(w, id, "v1");

	pb__service__init(s);
	s->id = id;
	s->spec = sw_new(Pb__ServiceSpec);
	pb__service_spec__init(s->spec);
	s->spec->name = sw_asprintf("s%u", (unsigned)id);
	s->spec->replicas = replicas;
	s->spec->endpoint_mode = PB__ENDPOINT_MODE__ENDPOINT_DNSRR;
	use_network(r->task, network_id, address);
	if (second_network_id != 0)
		use_network(r->task, second_network_id, "");
	if (depends_on != NULL) {
		Pb__Dependency *d = sw_new(Pb__Dependency);

		pb__dependency__init(d);
		msg_set_str(&d->service, depends_on);
		msg_add(&s->spec->depends_on, &s->spec->n_depends_on, d);
	}
	s->spec->task = msg_clone_of(Pb__TaskSpec, r->task);
	s->revision_id = r->id;
	store_tx_create(tx, PB__KIND__KIND_REVISION, r);
	store_tx_create(tx, PB__KIND__KIND_SERVICE, s);
	assert_int_equal(commit(w, tx), 0);
}

static size_t count_running_tasks(struct world *w, uint64_t service_id)
{
	struct store_iter it = {0};
	size_t n_running = 0;

	for (const Pb__Task *t; (t = store_next_service_task(w->store, service_id, &it)) != NULL;)
		n_running += t->state == PB__TASK_STATE__TASK_RUNNING;
	return n_running;
}

static void set_replicas(struct world *w, uint64_t service_id, uint64_t replicas)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, service_id))->spec->replicas =
		replicas;
	assert_int_equal(commit(w, tx), 0);
}

/* Hands leadership to `next_leader`, a manager that has applied every log entry so far. */
static void switch_leader(struct world *w, struct leader *next_leader)
{
	leader_free(w->leader);
	w->leader = next_leader;
	leader_begin_term(next_leader, w->now_ms);
}

static void a_new_leader_does_not_assign_a_vni_that_is_in_use(void **state)
{
	struct world *w = world_new();

	(void)state;
	for (uint64_t id = 1; id <= 5; id++) {
		add_network(w, id, NULL);
		run_for_ms(w, 20);
		assert_true(store_network(w->store, id)->vni != 0);
		for (uint64_t k = 1; k < id; k++)
			assert_int_not_equal(store_network(w->store, k)->vni,
					     store_network(w->store, id)->vni);
		switch_leader(w, leader_new(w->store, id));
	}
	world_free(w);
}

static void enable_vip(struct world *w, uint64_t service_id)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));

	((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, service_id))
		->spec->endpoint_mode = PB__ENDPOINT_MODE__ENDPOINT_VIP;
	assert_int_equal(commit(w, tx), 0);
}

/*
 * The first leader assigns addresses to a network, its services and their tasks in a single pass.
 * The next leader saw that pass only as a follower, and must not assign those addresses again.
 */
static void a_new_leader_does_not_assign_an_address_that_is_in_use(void **state)
{
	struct world *w = world_new();
	struct leader *next_leader = leader_new(w->store, 2);
	uint32_t vip;

	(void)state;
	add_network(w, 1, "10.9.0.0/24");
	add_service(w, 100, 3, 1, 0, "", NULL);
	enable_vip(w, 100);
	add_service(w, 101, 2, 1, 0, "10.9.0.20", "missing"); /* reserves .20 and .21 */
	run_for_ms(w, 200);
	assert_int_equal(count_running_tasks(w, 100), 3);
	vip = store_service(w->store, 100)->vips[0]->address;
	switch_leader(w, next_leader);
	add_service(w, 102, 100, 1, 0, "", NULL);
	run_for_ms(w, 500); /* also checks that no two tasks have the same address */
	assert_int_equal(count_running_tasks(w, 102), 100);
	struct store_iter it = {0};
	for (const Pb__Task *t; (t = store_next_service_task(w->store, 102, &it)) != NULL;) {
		assert_int_not_equal(t->networks[0]->address, vip);
		assert_int_not_equal(t->networks[0]->address, 0x0a090014);
		assert_int_not_equal(t->networks[0]->address, 0x0a090015);
	}
	world_free(w);
}

/* Nodes with outdated routes may still send connections to the addresses of removed tasks. */
static void a_new_leader_does_not_reuse_an_address_immediately(void **state)
{
	struct world *w = world_new();
	struct leader *next_leader = leader_new(w->store, 2);
	struct store_iter it = {0};
	uint32_t highest_address = 0;

	(void)state;
	add_network(w, 1, "10.9.0.0/24");
	add_service(w, 100, 3, 1, 0, "", NULL);
	run_for_ms(w, 200);
	for (const Pb__Task *t; (t = store_next_service_task(w->store, 100, &it)) != NULL;)
		highest_address = t->networks[0]->address > highest_address
					  ? t->networks[0]->address
					  : highest_address;
	set_replicas(w, 100, 0);
	run_for_ms(w, 200);
	switch_leader(w, next_leader);
	add_service(w, 101, 1, 1, 0, "", NULL);
	run_for_ms(w, 200);
	assert_int_equal(count_running_tasks(w, 101), 1);
	it = (struct store_iter){0};
	assert_int_equal(store_next_service_task(w->store, 101, &it)->networks[0]->address,
			 highest_address + 1);
	world_free(w);
}

/* Reusing the number would be unsafe, because connections to the removed node may still exist. */
static void a_node_number_is_not_reused_after_its_node_is_removed(void **state)
{
	struct world *w = world_new();
	struct leader *next_leader = leader_new(w->store, 2);
	struct store_tx *tx;
	uint32_t highest_number;

	(void)state;
	run_for_ms(w, 20);
	highest_number = store_node(w->store, N_NODES)->number;
	for (uint64_t id = 1; id <= N_NODES; id++)
		assert_true(store_node(w->store, id)->number <= highest_number);
	tx = store_tx_new(w->store, wall_ms(w));
	store_tx_remove(tx, PB__KIND__KIND_NODE, N_NODES);
	assert_int_equal(commit(w, tx), 0);
	switch_leader(w, next_leader);
	tx = store_tx_new(w->store, wall_ms(w));
	add_node(w, tx, N_NODES + 1);
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 20);
	assert_int_equal(store_node(w->store, N_NODES + 1)->number, highest_number + 1);
	world_free(w);
}

/* If a task needs two addresses and only one is available, the task must get neither. */
static void a_task_gets_all_its_addresses_or_none(void **state)
{
	struct world *w = world_new();

	(void)state;
	add_network(w, 1, "10.9.0.0/28");
	add_network(w, 2, "10.9.1.0/30");
	add_service(w, 100, 3, 1, 2, "", NULL);
	for (int i = 0; i < 20; i++) {
		run_for_ms(w, 20);
		leader_end_term(w->leader);
		leader_begin_term(w->leader, w->now_ms); /* a new term retries the allocation */
	}
	assert_int_equal(count_running_tasks(w, 100), 1);
	add_service(w, 101, 12, 1, 0, "", NULL);
	run_for_ms(w, 200);
	assert_int_equal(count_running_tasks(w, 101), 12);
	world_free(w);
}

static void a_waiting_task_gets_an_address_when_one_is_freed(void **state)
{
	struct world *w = world_new();

	(void)state;
	add_network(w, 1, "10.9.0.0/29");
	add_service(w, 100, 5, 1, 0, "", NULL);
	run_for_ms(w, 200);
	add_service(w, 101, 1, 1, 0, "", NULL);
	run_for_ms(w, 200);
	assert_int_equal(count_running_tasks(w, 100), 5);
	assert_int_equal(count_running_tasks(w, 101), 0);
	set_replicas(w, 100, 4);
	run_for_ms(w, 200);
	assert_int_equal(count_running_tasks(w, 101), 1);
	world_free(w);
}

/* Creates task `id` of service 100, runs the allocator once, and returns the task. */
static const Pb__Task *allocate_new_task(struct world *w, struct allocator *a, struct store_tx *tx,
					 uint64_t id)
{
	Pb__Task *t = msg_new(&pb__task__descriptor);

	t->id = id;
	t->service_id = 100;
	t->revision_id = store_service(w->store, 100)->revision_id;
	t->desired = PB__TASK_STATE__TASK_RUNNING;
	store_tx_create(tx, PB__KIND__KIND_TASK, t);
	assert_false(allocator_run(a, tx, MAX_CHANGES));
	return store_tx_get(tx, PB__KIND__KIND_TASK, id);
}

static void a_task_without_an_address_reports_why_it_is_waiting(void **state)
{
	struct world *w = world_new();
	const Pb__Task *waiting;
	struct store_tx *tx;
	struct allocator *a;

	(void)state;
	add_network(w, 1, "10.9.0.0/30");
	add_service(w, 100, 0, 1, 0, "", NULL);
	a = allocator_new(w->store);
	tx = store_tx_new(w->store, wall_ms(w));
	assert_int_equal(allocate_new_task(w, a, tx, 1)->n_networks, 1);
	waiting = allocate_new_task(w, a, tx, 2);
	assert_string_equal(waiting->message, "network net1 has no free address (capacity: 1)");
	assert_int_equal(commit(w, tx), 0);
	tx = store_tx_new(w->store, wall_ms(w));
	store_tx_remove(tx, PB__KIND__KIND_TASK, 1);
	assert_int_equal(commit(w, tx), 0);
	allocator_rebuild(a);
	tx = store_tx_new(w->store, wall_ms(w) + 7);
	assert_false(allocator_run(a, tx, MAX_CHANGES));
	waiting = store_tx_get(tx, PB__KIND__KIND_TASK, 2);
	assert_int_equal(waiting->state, PB__TASK_STATE__TASK_PENDING);
	assert_int_equal(waiting->state_ms, wall_ms(w) + 7);
	assert_string_equal(waiting->message, "");
	store_tx_free(tx);
	allocator_free(a);
	world_free(w);
}

static void a_requested_address_is_reserved_as_soon_as_its_network_has_a_subnet(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;
	struct allocator *a;
	Pb__Service *s;

	(void)state;
	add_network(w, 1, "10.9.0.0/29");
	add_service(w, 100, 0, 1, 0, "", NULL);
	add_service(w, 101, 1, 1, 0, "", NULL);
	add_service(w, 102, 1, 1, 0, "", NULL);
	a = allocator_new(w->store);
	tx = store_tx_new(w->store, wall_ms(w));
	s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, 101);
	msg_set_str(&s->spec->task->networks[0]->ipv4_address, "10.9.0.2");
	store_tx_remove(tx, PB__KIND__KIND_SERVICE, 102);
	assert_int_equal(allocate_new_task(w, a, tx, 1)->networks[0]->address, 0x0a090003);
	store_tx_free(tx);
	allocator_free(a);
	world_free(w);
}

static void a_follower_reserves_requested_addresses_when_a_network_gets_its_subnet(void **state)
{
	struct store_change change = {.kind = PB__KIND__KIND_NETWORK, .id = 1};
	struct world *w = world_new();
	struct allocator *leader, *follower;
	struct store_tx *tx;
	Pb__Network *old_network;

	(void)state;
	add_network(w, 1, "10.9.0.0/29");
	add_service(w, 100, 0, 1, 0, "", NULL);
	add_service(w, 101, 1, 1, 0, "10.9.0.2", NULL);
	old_network = msg_clone_of(Pb__Network, store_network(w->store, 1));
	leader = allocator_new(w->store);
	follower = allocator_new(w->store);
	tx = store_tx_new(w->store, wall_ms(w));
	assert_false(allocator_run(leader, tx, MAX_CHANGES));
	assert_int_equal(commit(w, tx), 0);
	change.old = (const struct store_object *)old_network;
	change.new = (const struct store_object *)store_network(w->store, 1);
	allocator_on_change(follower, &change);
	tx = store_tx_new(w->store, wall_ms(w));
	assert_int_equal(allocate_new_task(w, follower, tx, 1)->networks[0]->address, 0x0a090003);
	store_tx_free(tx);
	msg_free(&old_network->base);
	allocator_free(leader);
	allocator_free(follower);
	world_free(w);
}

/* Scales the service up to one task and back down to none. Returns the address that the task had. */
static uint32_t run_and_remove_task(struct world *w, uint64_t service_id)
{
	uint32_t address;

	set_replicas(w, service_id, 1);
	run_for_ms(w, 1000);
	address = store_next_service_task(w->store, service_id, &(struct store_iter){0})
			  ->networks[0]
			  ->address;
	set_replicas(w, service_id, 0);
	run_for_ms(w, 10000);
	assert_null(store_next_service_task(w->store, service_id, &(struct store_iter){0}));
	return address;
}

/* A node with outdated rules would send one service's connections to the address's new owner. */
static void a_freed_address_is_not_reused_at_once(void **state)
{
	struct world *w = world_new();
	struct leader *follower = leader_new(w->store, 2);
	uint32_t first;

	(void)state;
	add_network(w, 1, "10.9.0.0/24");
	add_service(w, 100, 0, 1, 0, "", NULL);
	enable_vip(w, 100);
	first = run_and_remove_task(w, 100);
	assert_int_equal(run_and_remove_task(w, 100), first + 1);

	switch_leader(w, follower);
	assert_int_equal(run_and_remove_task(w, 100), first + 2);

	/* A failed commit makes the leader rebuild its allocator. */
	set_replicas(w, 100, 1);
	store_tx_free(leader_compute_pass(w->leader, wall_ms(w), w->now_ms));
	leader_finish_pass(w->leader, SW_ECONFLICT);
	assert_true(run_and_remove_task(w, 100) > first + 2);
	world_free(w);
}

static void a_waiting_task_reports_that_its_network_was_removed(void **state)
{
	struct world *w = world_new();
	struct store_iter it = {0};
	struct store_tx *tx;

	(void)state;
	add_network(w, 1, "10.9.0.0/30");
	add_service(w, 100, 1, 1, 0, "", NULL);
	run_for_ms(w, 200);
	add_service(w, 101, 1, 1, 0, "", NULL);
	run_for_ms(w, 200);
	tx = store_tx_new(w->store, wall_ms(w));
	store_tx_remove(tx, PB__KIND__KIND_NETWORK, 1);
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 20);
	assert_non_null(
		strstr(store_next_service_task(w->store, 101, &it)->message, "was removed"));
	world_free(w);
}

/* A requested address is reserved even while the service that requested it has no tasks. */
static void a_requested_address_is_not_assigned_to_another_service(void **state)
{
	struct world *w = world_new();
	struct store_iter it = {0};

	(void)state;
	add_network(w, 1, "10.9.0.0/29");
	run_for_ms(w, 20);
	add_service(w, 100, 2, 1, 0, "10.9.0.3", "missing");
	add_service(w, 101, 5, 1, 0, "", NULL);
	run_for_ms(w, 200);
	assert_int_equal(count_running_tasks(w, 100), 0);
	assert_int_equal(count_running_tasks(w, 101), 3);
	for (const Pb__Task *t; (t = store_next_service_task(w->store, 101, &it)) != NULL;)
		if (t->n_networks > 0)
			assert_true(t->networks[0]->address != 0x0a090003 &&
				    t->networks[0]->address != 0x0a090004);
	world_free(w);
}

static void the_gateway_is_at_the_configured_address(void **state)
{
	enum { NETWORK = 50, SERVICE = 60, GATEWAY = 0x0a090003 };
	struct world *w = world_new();
	struct store_iter it = {0};
	struct store_tx *tx;
	Pb__Network *n;

	(void)state;
	add_network(w, NETWORK, "10.9.0.0/29");
	tx = store_tx_new(w->store, wall_ms(w));
	n = store_tx_edit(tx, PB__KIND__KIND_NETWORK, NETWORK);
	msg_set_str(&n->spec->ipam[0]->gateway, "10.9.0.3");
	assert_int_equal(commit(w, tx), 0);
	add_service(w, SERVICE, 5, NETWORK, 0, "", NULL); /* fills the subnet */
	run_for_ms(w, 500);
	assert_int_equal(store_network(w->store, NETWORK)->gateway, GATEWAY);
	for (const Pb__Task *t; (t = store_next_service_task(w->store, SERVICE, &it)) != NULL;) {
		assert_int_equal(t->state, PB__TASK_STATE__TASK_RUNNING);
		assert_int_not_equal(t->networks[0]->address, GATEWAY);
	}
	world_free(w);
}

/* If a subnet overlapped a node's route, containers could not reach the hosts behind that route. */
static void an_automatic_subnet_avoids_node_routes(void **state)
{
	struct world *w = world_new();
	Pb__NodeDescription d = PB__NODE_DESCRIPTION__INIT;
	char *routes[] = {(char *)"10.0.0.0/16", (char *)"10.2.0.0/16"};

	(void)state;
	d.routes = routes;
	d.n_routes = 2;
	leader_record_description(w->leader, 2, &d);
	run_for_ms(w, 20);
	for (uint64_t id = 1; id <= 300; id++)
		add_network(w, id, NULL);
	run_for_ms(w, 20);
	for (uint64_t id = 1; id <= 300; id++) {
		const Pb__Network *n = store_network(w->store, id);

		assert_true(n->prefix_len != 0);
		assert_false(cidr_overlaps(n->subnet, n->prefix_len, 0x0a000000, 16));
		assert_false(cidr_overlaps(n->subnet, n->prefix_len, 0x0a020000, 16));
	}
	world_free(w);
}

/* Publishes the container port `target` on a port that the allocator chooses. */
static void publish_automatic_port(struct world *w, uint64_t service_id, uint32_t target)
{
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	Pb__Service *s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, service_id);
	Pb__PortConfig *p = sw_new(Pb__PortConfig);

	pb__port_config__init(p);
	p->target = target;
	msg_add(&s->spec->ports, &s->spec->n_ports, p);
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 20);
}

static void an_automatic_port_is_freed_when_its_target_port_changes(void **state)
{
	struct world *w = world_new();
	Pb__PortConfig port = PB__PORT_CONFIG__INIT, *ports[] = {&port};
	struct store_tx *tx;
	struct allocator *a;
	Pb__Service *s;

	(void)state;
	add_network(w, 1, NULL);
	add_service(w, 100, 0, 1, 0, "", NULL);
	publish_automatic_port(w, 100, 80);
	port.published = store_service(w->store, 100)->ports[0]->published;
	a = allocator_new(w->store);
	tx = store_tx_new(w->store, wall_ms(w));
	assert_int_equal(allocator_check_ports(a, tx, 101, ports, 1, NULL), SW_EPRECOND);
	s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, 100);
	s->spec->ports[0]->target = 81;
	assert_int_equal(allocator_check_ports(a, tx, 101, ports, 1, NULL), 0);
	/* Services can share a port in host mode, as long as they run on different nodes. */
	s->spec->ports[0]->published = port.published;
	s->spec->ports[0]->mode = port.mode = PB__PUBLISH_MODE__PUBLISH_HOST;
	assert_int_equal(allocator_check_ports(a, tx, 101, ports, 1, NULL), 0);
	store_tx_remove(tx, PB__KIND__KIND_SERVICE, 100);
	port.mode = PB__PUBLISH_MODE__PUBLISH_INGRESS;
	assert_int_equal(allocator_check_ports(a, tx, 101, ports, 1, NULL), 0);
	store_tx_free(tx);
	allocator_free(a);
	world_free(w);
}

static void a_service_reserves_at_least_1_and_at_most_4096_addresses(void **state)
{
	static const struct {
		const char *address;
		uint64_t replicas;
		int rc;
	} cases[] = {
		{"10.9.0.1", 0, SW_EINVAL}, /* the gateway */
		{"10.9.0.2", 0, 0},
		{"10.9.239.255", 5000, 0},       /* exactly 4096 addresses fit */
		{"10.9.240.0", 5000, SW_EINVAL}, /* only 4095 fit */
	};
	struct world *w = world_new();
	struct store_tx *tx;
	struct allocator *a;
	Pb__Service *s;

	(void)state;
	add_network(w, 1, "10.9.0.0/16");
	add_service(w, 100, 0, 1, 0, "", NULL);
	a = allocator_new(w->store);
	tx = store_tx_new(w->store, wall_ms(w));
	s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, 100);
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		s->spec->replicas = cases[i].replicas;
		msg_set_str(&s->spec->task->networks[0]->ipv4_address, cases[i].address);
		assert_int_equal(allocator_check_fixed_addresses(a, tx, 100, s->spec, NULL),
				 cases[i].rc);
	}
	s->spec->task->networks[0]->network_id = 2; /* does not exist */
	assert_int_equal(allocator_check_fixed_addresses(a, tx, 100, s->spec, NULL), SW_EINVAL);
	store_tx_free(tx);
	allocator_free(a);
	world_free(w);
}

static void a_published_port_is_kept_when_another_is_added(void **state)
{
	struct world *w = world_new();
	uint32_t first_port;

	(void)state;
	add_network(w, 1, NULL);
	add_service(w, 100, 1, 1, 0, "", NULL);
	publish_automatic_port(w, 100, 80);
	first_port = store_service(w->store, 100)->ports[0]->published;
	assert_true(first_port != 0);
	publish_automatic_port(w, 100, 443);
	assert_int_equal(store_service(w->store, 100)->n_ports, 2);
	assert_int_equal(store_service(w->store, 100)->ports[0]->published, first_port);
	assert_int_not_equal(store_service(w->store, 100)->ports[1]->published, first_port);
	world_free(w);
}

static void replicas_get_consecutive_addresses_starting_at_the_requested_one(void **state)
{
	struct world *w = world_new();
	struct store_iter it = {0};

	(void)state;
	add_network(w, 1, "10.9.0.0/24");
	add_service(w, 100, 2, 1, 0, "10.9.0.20", NULL);
	run_for_ms(w, 200);
	assert_int_equal(count_running_tasks(w, 100), 2);
	for (const Pb__Task *t; (t = store_next_service_task(w->store, 100, &it)) != NULL;)
		assert_int_equal(t->networks[0]->address, 0x0a090014 + (t->slot - 1));
	add_service(w, 101, 1, 1, 0, "10.9.0.21", NULL);
	run_for_ms(w, 200);
	assert_int_equal(count_running_tasks(w, 101), 0);
	set_replicas(w, 100, 1);
	run_for_ms(w, 200);
	assert_int_equal(count_running_tasks(w, 101), 1);
	world_free(w);
}

static void a_virtual_ip_is_freed_when_the_service_no_longer_needs_it(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;

	(void)state;
	add_network(w, 1, "10.9.0.0/29");
	add_service(w, 100, 4, 1, 0, "", NULL);
	enable_vip(w, 100);
	run_for_ms(w, 200);
	tx = store_tx_new(w->store, wall_ms(w));
	((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, 100))->spec->endpoint_mode =
		PB__ENDPOINT_MODE__ENDPOINT_DNSRR;
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 20);
	assert_int_equal(store_service(w->store, 100)->n_vips, 0);
	set_replicas(w, 100, 5);
	run_for_ms(w, 200);
	assert_int_equal(count_running_tasks(w, 100), 5);
	world_free(w);
}

static void an_automatic_subnet_does_not_overlap_a_larger_one(void **state)
{
	struct world *w = world_new();

	(void)state;
	add_network(w, 1, "10.0.0.0/16");
	run_for_ms(w, 20);
	add_network(w, 2, "");
	run_for_ms(w, 20);
	assert_int_not_equal(store_network(w->store, 2)->prefix_len, 0);
	assert_false(cidr_overlaps(store_network(w->store, 2)->subnet, 24, 0x0a000000, 16));
	world_free(w);
}

static void the_range_of_the_proxy_is_assigned_last(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	Pb__Cluster *c = store_tx_edit(tx, PB__KIND__KIND_CLUSTER, store_cluster(w->store)->id);

	(void)state;
	c->subnet_size = 24;
	while (c->n_address_pools > 0)
		free(c->address_pools[--c->n_address_pools]);
	msg_add_str(&c->address_pools, &c->n_address_pools, "172.16.243.0/24");
	msg_add_str(&c->address_pools, &c->n_address_pools, "172.16.244.0/24");
	assert_int_equal(commit(w, tx), 0);
	for (uint64_t id = 1; id <= 2; id++) {
		add_network(w, id, "");
		run_for_ms(w, 20);
	}
	assert_int_equal(store_network(w->store, 1)->subnet, 0xac10f400);
	assert_int_equal(store_network(w->store, 2)->subnet, 0xac10f300);
	world_free(w);
}

static void the_allocator_continues_after_a_partial_pass(void **state)
{
	struct world *w = world_new();
	uint64_t service_id = new_service(w, PB__SERVICE_MODE__REPLICATED, 0, 0);
	struct store_tx *tx = store_tx_new(w->store, wall_ms(w));
	struct allocator *a;

	(void)state;
	for (uint64_t id = 1; id <= 20; id++) {
		Pb__Task *t = msg_new(&pb__task__descriptor);

		t->id = id;
		t->service_id = service_id;
		t->revision_id = store_service(w->store, service_id)->revision_id;
		t->desired = PB__TASK_STATE__TASK_RUNNING;
		store_tx_create(tx, PB__KIND__KIND_TASK, t);
	}
	assert_int_equal(commit(w, tx), 0);
	a = allocator_new(w->store);
	allocator_schedule_retry(a);
	tx = store_tx_new(w->store, wall_ms(w));
	assert_true(allocator_run(a, tx, /* max_changes */ 2));
	assert_false(allocator_run(a, tx, MAX_CHANGES));
	assert_int_equal(commit(w, tx), 0);
	assert_int_equal(count_tasks(w, 0, NULL, PB__TASK_STATE__TASK_PENDING), 20);
	allocator_free(a);
	world_free(w);
}

static void a_published_port_is_not_kept_when_the_protocol_changes(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;
	Pb__PortConfig *p;

	(void)state;
	add_network(w, 1, NULL);
	add_service(w, 100, 1, 1, 0, "", NULL);
	publish_automatic_port(w, 100, 53);
	for (int is_udp = 0; is_udp <= 1; is_udp++) {
		tx = store_tx_new(w->store, wall_ms(w));
		p = ((Pb__Service *)store_tx_edit(tx, PB__KIND__KIND_SERVICE, 100))->spec->ports[0];
		p->protocol = is_udp ? PB__PROTOCOL__UDP : PB__PROTOCOL__TCP;
		p->published = is_udp ? 0 : 5353;
		assert_int_equal(commit(w, tx), 0);
		run_for_ms(w, 20);
		assert_int_equal(store_service(w->store, 100)->ports[0]->published == 5353,
				 !is_udp);
	}
	world_free(w);
}

static void the_highest_automatic_port_is_32767(void **state)
{
	struct world *w = world_new();
	struct store_tx *tx;
	Pb__Service *s;

	(void)state;
	add_network(w, 1, NULL);
	add_service(w, 100, 0, 1, 0, "", NULL);
	add_service(w, 101, 0, 1, 0, "", NULL);
	tx = store_tx_new(w->store, wall_ms(w));
	s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, 100);
	for (uint32_t port = 30000; port < 32767; port++) {
		Pb__PortConfig *p = msg_new(&pb__port_config__descriptor);

		p->target = p->published = port;
		msg_add(&s->spec->ports, &s->spec->n_ports, p);
	}
	assert_int_equal(commit(w, tx), 0);
	run_for_ms(w, 20);
	publish_automatic_port(w, 101, 80);
	publish_automatic_port(w, 101, 81);
	assert_int_equal(store_service(w->store, 101)->ports[0]->published, 32767);
	assert_int_equal(store_service(w->store, 101)->ports[1]->published, 0);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_highest_automatic_port_is_32767),
		cmocka_unit_test(a_new_leader_does_not_assign_a_vni_that_is_in_use),
		cmocka_unit_test(a_new_leader_does_not_assign_an_address_that_is_in_use),
		cmocka_unit_test(a_new_leader_does_not_reuse_an_address_immediately),
		cmocka_unit_test(a_node_number_is_not_reused_after_its_node_is_removed),
		cmocka_unit_test(a_task_gets_all_its_addresses_or_none),
		cmocka_unit_test(a_waiting_task_gets_an_address_when_one_is_freed),
		cmocka_unit_test(a_task_without_an_address_reports_why_it_is_waiting),
		cmocka_unit_test(
			a_requested_address_is_reserved_as_soon_as_its_network_has_a_subnet),
		cmocka_unit_test(
			a_follower_reserves_requested_addresses_when_a_network_gets_its_subnet),
		cmocka_unit_test(a_freed_address_is_not_reused_at_once),
		cmocka_unit_test(a_waiting_task_reports_that_its_network_was_removed),
		cmocka_unit_test(a_requested_address_is_not_assigned_to_another_service),
		cmocka_unit_test(the_gateway_is_at_the_configured_address),
		cmocka_unit_test(an_automatic_subnet_avoids_node_routes),
		cmocka_unit_test(an_automatic_port_is_freed_when_its_target_port_changes),
		cmocka_unit_test(a_service_reserves_at_least_1_and_at_most_4096_addresses),
		cmocka_unit_test(a_published_port_is_kept_when_another_is_added),
		cmocka_unit_test(replicas_get_consecutive_addresses_starting_at_the_requested_one),
		cmocka_unit_test(a_virtual_ip_is_freed_when_the_service_no_longer_needs_it),
		cmocka_unit_test(an_automatic_subnet_does_not_overlap_a_larger_one),
		cmocka_unit_test(the_range_of_the_proxy_is_assigned_last),
		cmocka_unit_test(the_allocator_continues_after_a_partial_pass),
		cmocka_unit_test(a_published_port_is_not_kept_when_the_protocol_changes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
