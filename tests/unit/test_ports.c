// links: overlay
/* Tests port ranges, the listeners that keep published ports, and the neighbor table's limits. */
#include "base/fs.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/str.h"
#include "overlay/apply/host_settings.h"
#include "overlay/apply/nat_flows.h"
#include "overlay/gate/held_ports.h"
#include "proto/msg.h"
#include "proto/network/ports.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/stat.h>

#include <cmocka.h>

static Pb__PortConfig *add_ports(Pb__ServiceSpec *s, uint32_t published, uint32_t extra_ports)
{
	Pb__PortConfig *p = msg_new(&pb__port_config__descriptor);

	p->published = published;
	p->target = 80;
	p->extra_ports = extra_ports;
	msg_add(&s->ports, &s->n_ports, p);
	return p;
}

static void ranges_survive_being_expanded(void **state)
{
	sw_automsg Pb__ServiceSpec *s = msg_new(&pb__service_spec__descriptor), *copy = NULL;

	(void)state;
	add_ports(s, 10000, 10000);
	add_ports(s, 20001, 99)->single_target = true;
	add_ports(s, 1, 0);
	add_ports(s, 2, 0);
	copy = msg_clone(&s->base);
	ports_expand_all(&copy->base);
	assert_int_equal(copy->n_ports, 10103);
	assert_int_equal(copy->ports[10000]->target, 10080);
	assert_int_equal(copy->ports[10100]->target, 80);
	assert_true(ports_equivalent(s->ports, s->n_ports, copy->ports, copy->n_ports));
	ports_compact(&copy->ports, &copy->n_ports);
	assert_true(msg_equal(&s->base, &copy->base));
	copy->ports[1]->single_target = false;
	assert_false(ports_equivalent(s->ports, s->n_ports, copy->ports, copy->n_ports));
}

static void a_port_that_is_chosen_per_task_keeps_its_position(void **state)
{
	sw_automsg Pb__ServiceSpec *s = msg_new(&pb__service_spec__descriptor);

	(void)state;
	add_ports(s, 100, 19);
	add_ports(s, 0, 0)->mode = PB__PUBLISH_MODE__PUBLISH_HOST;
	add_ports(s, 200, 19);
	ports_compact(&s->ports, &s->n_ports);
	assert_int_equal(s->n_ports, 22);
	assert_int_equal(s->ports[20]->published, 0);
}

static void an_index_finds_what_a_scan_finds(void **state)
{
	sw_auto(ordered_map) struct ordered_map index = {0};
	Pb__PortConfig ports[200];
	struct sw_rand rand;

	(void)state;
	sw_rand_init(&rand, 1);
	for (size_t i = 0; i < SW_COUNT(ports); i++) {
		size_t n_expected = 0, n_found = 0;

		ports[i] = (Pb__PortConfig){.protocol = (Pb__Protocol)(i % 3),
					    .published = 1 + (uint32_t)(sw_rand_u64(&rand) % 100),
					    .extra_ports = (uint32_t)(i % 2 * i % 17)};
		struct port_search search = port_search_begin(&index, &ports[i]);

		for (const Pb__PortConfig *p; (p = port_search_next(&search)) != NULL; n_found++)
			assert_int_equal(search.shared, port_first_shared(p, &ports[i]));
		for (size_t k = 0; k < i; k++)
			n_expected += port_first_shared(&ports[k], &ports[i]) != 0;
		assert_int_equal(n_found, n_expected);
		ordered_map_set(&index, port_index_key(&ports[i], i), &ports[i]);
	}
}

static void a_claim_lasts_as_long_as_its_port_is_published(void **state)
{
	const struct ingress_port range = {.published = 20,
					   .extra_ports = 20,
					   .binding.any_address = true,
					   .is_open = true,
					   .service_id = 7};
	struct host_listener sshd = {.port = 22, .binding.any_address = true, .program = "sshd"};
	struct host_listener latecomer = {.port = 23, .binding.any_address = true}, active;
	sw_auto(held_ports) struct held_ports before = {0}, k = {0};
	sw_autofree uint8_t *saved = NULL;
	size_t size;

	(void)state;
	held_ports_set(&before, &range, 1, true);
	assert_true(held_ports_may_claim(&before, &sshd));
	held_ports_add_claim(&before, &sshd);
	held_ports_settle(&before);
	size = held_ports_pack(&before, &saved);
	assert_false(held_ports_unpack(&k, saved, size - 1));
	assert_true(held_ports_unpack(&k, saved, size));
	held_ports_set(&k, NULL, 0, false); /* after a reboot, until a manager answers */
	held_ports_set(&k, &range, 1, true);
	assert_false(held_ports_may_claim(&k, &latecomer));
	assert_int_equal(held_ports_select(&k, &latecomer, 1, &active), 0);
	assert_int_equal(held_ports_select(&k, &sshd, 1, &active), 1);
	assert_int_equal(active.service_id, 7);
	held_ports_set(&k, NULL, 0, true);
	held_ports_set(&k, &range, 1, true);
	assert_int_equal(k.n_claims, 0);
	assert_true(held_ports_may_claim(&k, &latecomer));
}

static void a_udp_flow_follows_its_range_lane_and_listener(void **state)
{
	const struct host_net_config host = {
		.node_number = 1, .gateway = 0xac120001, .prefix_len = 16};
	struct ingress_port range = {.protocol = PB__PROTOCOL__UDP,
				     .published = 20,
				     .extra_ports = 33,
				     .lane = 2,
				     .binding.any_address = true};
	const struct host_listener resolver = {.protocol = PB__PROTOCOL__UDP,
					       .port = 53,
					       .binding.address = addr_to_v4_mapped(0x7f000035)};
	const struct nat_mappings m = {.host = &host,
				       .ingress_ports = &range,
				       .n_ingress_ports = 1,
				       .exemptions = &resolver,
				       .n_exemptions = 1};
	struct udp_flow flow = {resolver.binding.address,
				addr_to_v4_mapped(node_lane_address(1, 2)), 53};

	(void)state;
	assert_true(nat_flow_is_stale(&m, &flow));
	flow.destination = addr_to_v4_mapped(0x7f000001);
	assert_false(nat_flow_is_stale(&m, &flow));
	range.lane = 0;
	assert_true(nat_flow_is_stale(&m, &flow));
}

static void neighbor_limits_are_raised_but_never_lowered(void **state)
{
	static const char *const rows[][4] = {
		{"ipv4", "1", "128", "8192"},
		{"ipv4", "3", "262144", "262144"},
		{"ipv6", "2", "512", "49152"},
		{"ipv6", "3", "1024", "65536"},
	};
	char dir[] = "/tmp/test_ports.XXXXXX";

	(void)state;
	assert_non_null(mkdtemp(dir));
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *parent = sw_asprintf("%s/%s/neigh/default", dir, rows[i][0]);
		sw_autofree char *path = sw_asprintf("%s/gc_thresh%s", parent, rows[i][1]),
				 *text = NULL;

		assert_int_equal(sw_mkdir_p(parent, 0700, NULL), 0);
		assert_int_equal(
			sw_write_file_nosync(path, rows[i][2], strlen(rows[i][2]), 0600, NULL), 0);
		host_raise_neighbor_limits(dir);
		assert_int_equal(sw_read_file(path, 32, &text, NULL, NULL), 0);
		assert_string_equal(text, rows[i][3]);
	}
	assert_int_equal(sw_remove_tree(dir, NULL), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(ranges_survive_being_expanded),
		cmocka_unit_test(a_port_that_is_chosen_per_task_keeps_its_position),
		cmocka_unit_test(an_index_finds_what_a_scan_finds),
		cmocka_unit_test(a_claim_lasts_as_long_as_its_port_is_published),
		cmocka_unit_test(a_udp_flow_follows_its_range_lane_and_listener),
		cmocka_unit_test(neighbor_limits_are_raised_but_never_lowered),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
