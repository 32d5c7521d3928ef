// links: control
/*
 * Tests how a manager plans a network check: which nodes probe each published port. If a port is
 * skipped, its `skip_reason` field gives the reason, and `fail_if_skipped` says whether that counts
 * as a failure. The fixture (struct world) holds a manager's store.
 */
#include "base/buf.h"
#include "proto/probe.h"
#include "tests/unit/control_fixture.h"

enum { MAX_TASK_NODE_ID = 3 }; /* tasks run only on nodes n1 to n3 */

static void add_node(struct store_tx *tx, uint64_t id, Pb__NodeState state)
{
	Pb__Node *node = sw_new(Pb__Node);

	pb__node__init(node);
	node->id = id;
	node->state = state;
	node->spec = sw_new(Pb__NodeSpec);
	pb__node_spec__init(node->spec);
	node->description = sw_new(Pb__NodeDescription);
	pb__node_description__init(node->description);
	node->description->hostname = sw_asprintf("n%u", (unsigned)id);
	node->description->address = sw_asprintf("10.0.0.%u", (unsigned)id);
	node->description->peer_port = 2378;
	store_tx_create(tx, PB__KIND__KIND_NODE, node);
}

/* Creates nodes n1, n2 and so on. Node `down_id` is down; pass 0 to have all nodes up. */
static struct world *world_with_nodes(unsigned n_nodes, unsigned down_id)
{
	struct world *w = world_new();
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);

	for (unsigned id = 1; id <= n_nodes; id++)
		add_node(tx, id,
			 id == down_id ? PB__NODE_STATE__NODE_DOWN : PB__NODE_STATE__NODE_READY);
	commit(w, tx);
	store_tx_free(tx);
	return w;
}

static Pb__PortConfig *make_port(uint32_t published, Pb__PublishMode mode, const char *host_ip)
{
	Pb__PortConfig *p = sw_new(Pb__PortConfig);

	pb__port_config__init(p);
	p->target = 80;
	p->published = published;
	p->mode = mode;
	msg_set_str(&p->host_ip, host_ip);
	return p;
}

/*
 * Adds a service that publishes the given port. Node N gets one of the service's tasks if bit N of
 * `node_mask` is set. All tasks are in the given state.
 */
static void add_service(struct world *w, uint64_t id, Pb__PortConfig *owned_port,
			unsigned node_mask, Pb__TaskState state)
{
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	sw_autofree char *name = sw_asprintf("s%u", (unsigned)id);
	Pb__Service *s = sw_new(Pb__Service);

	pb__service__init(s);
	s->id = id;
	s->spec = new_service(name, "busybox");
	msg_add(&s->ports, &s->n_ports, owned_port);
	store_tx_create(tx, PB__KIND__KIND_SERVICE, s);
	for (unsigned node_id = 1; node_id <= MAX_TASK_NODE_ID; node_id++) {
		Pb__Task *t;

		if ((node_mask & 1u << node_id) == 0)
			continue;
		t = sw_new(Pb__Task);
		pb__task__init(t);
		t->id = id * 100 + node_id;
		t->service_id = id;
		t->node_id = node_id;
		t->desired = PB__TASK_STATE__TASK_RUNNING;
		t->state = state;
		store_tx_create(tx, PB__KIND__KIND_TASK, t);
	}
	commit(w, tx);
	store_tx_free(tx);
}

static const Pb__TaskState RUNNING_STATE = PB__TASK_STATE__TASK_RUNNING;

/* ---- plans ---- */

/*
 * Plans a check of the named service, or of all services if `service` is NULL. The caller frees the
 * plan.
 */
static Pb__NetCheckReply *make_plan(struct world *w, const char *service)
{
	Pb__NetCheckRequest request = PB__NET_CHECK_REQUEST__INIT;
	Pb__NetCheckReply *plan = sw_new(Pb__NetCheckReply);
	char *names[] = {(char *)service};

	pb__net_check_reply__init(plan);
	request.services = names;
	request.n_services = service != NULL;
	if (ctl_plan_net_check(&w->control, &request, plan, &w->err) != 0)
		fail_msg("%s", w->err.msg);
	return plan;
}

/*
 * Compares the planned probes with `expected`, in which "n1>n2" means that n1 probes n2. Frees
 * `owned_world`.
 */
static void expect_probes(struct world *owned_world, const char *expected)
{
	Pb__NetCheckReply *plan = make_plan(owned_world, NULL);
	struct sw_buf b = SW_BUF_INIT(1 << 16);

	for (size_t i = 0; i < plan->n_nodes; i++)
		for (size_t k = 0; k < plan->nodes[i]->n_probes; k++)
			sw_buf_addf(&b, "%s%s>%s", b.len > 0 ? " " : "", plan->nodes[i]->name,
				    plan->nodes[plan->nodes[i]->probes[k]->node_index]->name);
	assert_string_equal(sw_buf_str(&b), expected);
	sw_buf_fini(&b);
	msg_free(&plan->base);
	world_free(owned_world);
}

static void each_node_probes_itself_and_the_next_node(void **state)
{
	struct world *w = world_with_nodes(3, 0);

	(void)state;
	add_service(w, 10, make_port(8080, PB__PUBLISH_MODE__PUBLISH_INGRESS, ""), 1u << 2,
		    RUNNING_STATE);
	expect_probes(w, "n1>n1 n1>n2 n2>n2 n2>n3 n3>n3 n3>n1");
}

static void a_single_node_probes_only_itself(void **state)
{
	struct world *w = world_with_nodes(1, 0);

	(void)state;
	add_service(w, 10, make_port(8080, PB__PUBLISH_MODE__PUBLISH_INGRESS, ""), 1u << 1,
		    RUNNING_STATE);
	expect_probes(w, "n1>n1");
}

static void nodes_that_are_down_are_not_probed(void **state)
{
	struct world *world_n1_down = world_with_nodes(3, 1),
		     *world_n2_down = world_with_nodes(3, 2),
		     *world_n3_down = world_with_nodes(3, 3);

	(void)state;
	add_service(world_n1_down, 10, make_port(80, PB__PUBLISH_MODE__PUBLISH_INGRESS, ""),
		    1u << 2, RUNNING_STATE);
	add_service(world_n2_down, 10, make_port(80, PB__PUBLISH_MODE__PUBLISH_INGRESS, ""),
		    1u << 1, RUNNING_STATE);
	add_service(world_n3_down, 10, make_port(80, PB__PUBLISH_MODE__PUBLISH_INGRESS, ""),
		    1u << 1, RUNNING_STATE);
	expect_probes(world_n1_down, "n2>n2 n2>n3 n3>n3 n3>n2");
	expect_probes(world_n2_down, "n1>n1 n1>n3 n3>n3 n3>n1");
	expect_probes(world_n3_down, "n1>n1 n1>n2 n2>n2 n2>n1");
}

static void nodes_without_an_address_are_not_probed(void **state)
{
	struct world *w = world_with_nodes(4, 0);
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);
	Pb__Node *node2 = store_tx_edit(tx, PB__KIND__KIND_NODE, 2),
		 *node3 = store_tx_edit(tx, PB__KIND__KIND_NODE, 3);

	(void)state;
	msg_set_str(&node2->description->address, "");
	msg_free(&node3->description->base);
	node3->description = NULL;
	commit(w, tx);
	store_tx_free(tx);
	add_service(w, 10, make_port(80, PB__PUBLISH_MODE__PUBLISH_INGRESS, ""), 1u << 1,
		    RUNNING_STATE);
	expect_probes(w, "n1>n1 n1>n4 n4>n4 n4>n1");
}

static void tasks_on_removed_nodes_are_not_probed(void **state)
{
	struct world *w = world_with_nodes(3, 0);
	struct store_tx *tx = store_tx_new(w->store, ++w->now_ms);

	(void)state;
	store_tx_remove(tx, PB__KIND__KIND_NODE, 1);
	store_tx_remove(tx, PB__KIND__KIND_NODE, 3);
	commit(w, tx);
	store_tx_free(tx);
	add_service(w, 10, make_port(80, PB__PUBLISH_MODE__PUBLISH_HOST, ""), 1u << 1 | 1u << 3,
		    RUNNING_STATE);
	expect_probes(w, "");
}

static void host_mode_ports_are_probed_only_on_nodes_that_run_a_task(void **state)
{
	struct world *w = world_with_nodes(3, 0);

	(void)state;
	add_service(w, 10, make_port(8080, PB__PUBLISH_MODE__PUBLISH_HOST, ""), 1u << 2,
		    RUNNING_STATE);
	expect_probes(w, "n1>n2 n2>n2");
}

static void a_port_bound_to_one_address_is_probed_only_locally(void **state)
{
	struct world *ingress_world = world_with_nodes(3, 0), *host_world = world_with_nodes(3, 0);

	(void)state;
	add_service(ingress_world, 10,
		    make_port(80, PB__PUBLISH_MODE__PUBLISH_INGRESS, "127.0.0.1"), 1u << 2,
		    RUNNING_STATE);
	add_service(host_world, 10, make_port(80, PB__PUBLISH_MODE__PUBLISH_HOST, "127.0.0.1"),
		    1u << 2, RUNNING_STATE);
	expect_probes(ingress_world, "n1>n1 n2>n2 n3>n3");
	expect_probes(host_world, "n2>n2");
}

static void a_port_bound_to_all_ipv4_addresses_is_probed_from_other_nodes(void **state)
{
	struct world *w = world_with_nodes(2, 0);

	(void)state;
	add_service(w, 10, make_port(80, PB__PUBLISH_MODE__PUBLISH_INGRESS, "0.0.0.0"), 1u << 2,
		    RUNNING_STATE);
	expect_probes(w, "n1>n1 n1>n2 n2>n2 n2>n1");
}

/* `only_if_local` tells a node to skip the target unless the address is one of its own. */
static void probes_carry_the_address_and_port_of_their_target(void **state)
{
	struct world *w = world_with_nodes(2, 0);
	Pb__NetCheckReply *plan;
	Pb__ProbeRequest *request;

	(void)state;
	add_service(w, 10, make_port(8080, PB__PUBLISH_MODE__PUBLISH_INGRESS, ""), 1u << 1,
		    RUNNING_STATE);
	add_service(w, 11, make_port(5432, PB__PUBLISH_MODE__PUBLISH_INGRESS, "127.0.0.1"), 1u << 1,
		    RUNNING_STATE);
	plan = make_plan(w, NULL);
	request = ctl_new_probe_request(w->store, plan, 0);
	assert_int_equal(request->n_targets, 3);
	assert_string_equal(request->targets[0]->address, "10.0.0.1");
	assert_string_equal(request->targets[1]->address, "10.0.0.2");
	assert_int_equal(request->targets[1]->port, 8080);
	assert_false(request->targets[1]->only_if_local);
	assert_string_equal(request->targets[2]->address, "127.0.0.1");
	assert_int_equal(request->targets[2]->port, 5432);
	assert_true(request->targets[2]->only_if_local);
	msg_free(&request->base);
	msg_free(&plan->base);
	world_free(w);
}

static void a_reason_is_given_for_each_port_that_is_not_probed(void **state)
{
	static const struct {
		const char *host_ip, *interface;
		Pb__Protocol protocol;
		unsigned node_mask;
		Pb__TaskState task_state;
		uint64_t replicas;
		const char *reason;
		bool is_failure;
	} rows[] = {
		{"", "", PB__PROTOCOL__TCP, 0, 0, 1, "no running task", true},
		{"", "", PB__PROTOCOL__TCP, 0, 0, 0, "none is expected", false},
		{"", "", PB__PROTOCOL__TCP, 1u << 1, PB__TASK_STATE__TASK_STARTING, 1,
		 "no running task", true},
		/* the task is on a node that is down */
		{"", "", PB__PROTOCOL__TCP, 1u << 3, PB__TASK_STATE__TASK_RUNNING, 1,
		 "no running task", true},
		{"", "", PB__PROTOCOL__SCTP, 1u << 1, PB__TASK_STATE__TASK_RUNNING, 1, "SCTP",
		 false},
		{"", "eth0", PB__PROTOCOL__TCP, 1u << 1, PB__TASK_STATE__TASK_RUNNING, 1,
		 "one interface", false},
		{"::", "", PB__PROTOCOL__TCP, 1u << 1, PB__TASK_STATE__TASK_RUNNING, 1, "IPv6",
		 false},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct world *w = world_with_nodes(3, 3);
		Pb__PortConfig *p =
			make_port(80, PB__PUBLISH_MODE__PUBLISH_INGRESS, rows[i].host_ip);
		Pb__Service *s;
		Pb__NetCheckReply *plan;
		struct store_tx *tx;

		msg_set_str(&p->interface, rows[i].interface);
		p->protocol = rows[i].protocol;
		add_service(w, 10, p, rows[i].node_mask, rows[i].task_state);
		tx = store_tx_new(w->store, ++w->now_ms);
		s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, 10);
		s->spec->replicas = rows[i].replicas;
		commit(w, tx);
		store_tx_free(tx);
		plan = make_plan(w, NULL);
		assert_int_equal(plan->n_ports, 1);
		if (strstr(plan->ports[0]->skip_reason, rows[i].reason) == NULL ||
		    (plan->ports[0]->fail_if_skipped != 0) != rows[i].is_failure)
			fail_msg("row %zu: %s", i, plan->ports[0]->skip_reason);
		assert_int_equal(plan->nodes[0]->n_probes, 0);
		assert_string_equal(plan->ports[0]->address, "");
		msg_free(&plan->base);
		world_free(w);
	}
}

static void the_check_can_be_limited_to_named_services(void **state)
{
	struct world *w = world_with_nodes(1, 0);
	Pb__NetCheckRequest request = PB__NET_CHECK_REQUEST__INIT;
	Pb__NetCheckReply *plan;
	char *unknown_names[] = {(char *)"nothing"};

	(void)state;
	add_service(w, 10, make_port(80, PB__PUBLISH_MODE__PUBLISH_INGRESS, ""), 1u << 1,
		    RUNNING_STATE);
	add_service(w, 11, make_port(81, PB__PUBLISH_MODE__PUBLISH_INGRESS, ""), 1u << 1,
		    RUNNING_STATE);
	plan = make_plan(w, "s11");
	assert_int_equal(plan->n_ports, 1);
	assert_int_equal(plan->ports[0]->port, 81);
	request.services = unknown_names;
	request.n_services = 1;
	msg_free(&plan->base);
	plan = sw_new(Pb__NetCheckReply);
	pb__net_check_reply__init(plan);
	assert_int_equal(ctl_plan_net_check(&w->control, &request, plan, &w->err), SW_ENOTFOUND);
	msg_free(&plan->base);
	world_free(w);
}

static void ports_beyond_the_probe_limit_are_skipped(void **state)
{
	enum { N_PORTS = PROBE_TARGETS_PER_NODE_MAX / 2 + 1 };
	struct world *w = world_with_nodes(2, 0);
	struct store_tx *tx;
	Pb__NetCheckReply *plan;
	Pb__Service *s;

	(void)state;
	add_service(w, 10, make_port(1, PB__PUBLISH_MODE__PUBLISH_INGRESS, ""), 1u << 1,
		    RUNNING_STATE);
	tx = store_tx_new(w->store, ++w->now_ms);
	s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, 10);
	for (uint32_t i = 2; i <= N_PORTS; i++)
		msg_add(&s->ports, &s->n_ports,
			make_port(i, PB__PUBLISH_MODE__PUBLISH_INGRESS, ""));
	commit(w, tx);
	store_tx_free(tx);
	plan = make_plan(w, NULL);
	assert_int_equal(plan->n_ports, N_PORTS);
	for (size_t i = 0; i < plan->n_nodes; i++)
		assert_int_equal(plan->nodes[i]->n_probes, PROBE_TARGETS_PER_NODE_MAX);
	assert_string_equal(plan->ports[N_PORTS - 2]->skip_reason, "");
	assert_non_null(
		strstr(plan->ports[N_PORTS - 1]->skip_reason, "too many ports for one check"));
	assert_true(plan->ports[N_PORTS - 1]->fail_if_skipped);
	msg_free(&plan->base);
	world_free(w);
}

static void a_check_covers_a_limited_number_of_services_and_ports(void **state)
{
	enum { MAX_SERVICES = 1000, MAX_PORTS = 20000 };

	(void)state;
	for (unsigned excess = 0; excess <= 2; excess++) {
		struct world *w = world_with_nodes(1, 0);
		sw_automsg Pb__NetCheckRequest *request =
			msg_new(&pb__net_check_request__descriptor);
		sw_automsg Pb__NetCheckReply *named_services_plan =
						     msg_new(&pb__net_check_reply__descriptor),
					     *all_services_plan =
						     msg_new(&pb__net_check_reply__descriptor);
		int expected_rc = excess > 0 ? SW_ETOOBIG : 0;
		struct store_tx *tx;
		Pb__Service *s;

		add_service(w, 10, make_port(1, PB__PUBLISH_MODE__PUBLISH_INGRESS, ""), 0,
			    RUNNING_STATE);
		while (request->n_services < MAX_SERVICES + excess)
			msg_add_str(&request->services, &request->n_services, "s10");
		assert_int_equal(
			ctl_plan_net_check(&w->control, request, named_services_plan, &w->err),
			expected_rc);
		tx = store_tx_new(w->store, ++w->now_ms);
		s = store_tx_edit(tx, PB__KIND__KIND_SERVICE, 10);
		/* With a sanitizer's realloc(), msg_add would copy the list each time. */
		s->ports = sw_realloc(s->ports, (MAX_PORTS + excess) * sizeof *s->ports);
		for (uint32_t i = 2; i <= MAX_PORTS + excess; i++)
			s->ports[s->n_ports++] =
				make_port(i, PB__PUBLISH_MODE__PUBLISH_INGRESS, "");
		commit(w, tx);
		store_tx_free(tx);
		assert_int_equal(
			ctl_plan_net_check(&w->control,
					   &(Pb__NetCheckRequest)PB__NET_CHECK_REQUEST__INIT,
					   all_services_plan, &w->err),
			expected_rc);
		assert_in_range(all_services_plan->n_ports, MAX_PORTS, MAX_PORTS + 1);
		world_free(w);
	}
}

static void the_probe_results_for_a_large_cluster_fit_in_one_message(void **state)
{
	enum { MANY_NODES = 1000 };
	struct world *w = world_with_nodes(MANY_NODES, 0);
	Pb__NetCheckReply *plan;
	size_t total_probes = 0;

	(void)state;
	for (uint64_t id = 10; id < 60; id++)
		add_service(w, id, make_port((uint32_t)id, PB__PUBLISH_MODE__PUBLISH_INGRESS, ""),
			    1u << 1, RUNNING_STATE);
	plan = make_plan(w, NULL);
	for (size_t i = 0; i < plan->n_nodes; i++) {
		for (size_t k = 0; k < plan->nodes[i]->n_probes; k++) {
			Pb__ProbeResult *result = sw_new(Pb__ProbeResult);

			pb__probe_result__init(result);
			result->outcome = PB__PROBE_OUTCOME__PROBE_FAILED;
			result->latency_us = 1000000;
			msg_set_str(&result->error, "Network is unreachable");
			plan->nodes[i]->probes[k]->result = result;
		}
		total_probes += plan->nodes[i]->n_probes;
	}
	assert_int_equal(total_probes, CTL_TOTAL_PROBES_MAX);
	assert_in_range(protobuf_c_message_get_packed_size(&plan->base), 1, 4 << 20);
	msg_free(&plan->base);
	world_free(w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_node_probes_itself_and_the_next_node),
		cmocka_unit_test(a_single_node_probes_only_itself),
		cmocka_unit_test(nodes_that_are_down_are_not_probed),
		cmocka_unit_test(nodes_without_an_address_are_not_probed),
		cmocka_unit_test(tasks_on_removed_nodes_are_not_probed),
		cmocka_unit_test(host_mode_ports_are_probed_only_on_nodes_that_run_a_task),
		cmocka_unit_test(a_port_bound_to_one_address_is_probed_only_locally),
		cmocka_unit_test(a_port_bound_to_all_ipv4_addresses_is_probed_from_other_nodes),
		cmocka_unit_test(probes_carry_the_address_and_port_of_their_target),
		cmocka_unit_test(a_reason_is_given_for_each_port_that_is_not_probed),
		cmocka_unit_test(the_check_can_be_limited_to_named_services),
		cmocka_unit_test(ports_beyond_the_probe_limit_are_skipped),
		cmocka_unit_test(a_check_covers_a_limited_number_of_services_and_ports),
		cmocka_unit_test(the_probe_results_for_a_large_cluster_fit_in_one_message),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
