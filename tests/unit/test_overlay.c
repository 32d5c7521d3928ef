// links: overlay
/*
 * Tests views and name resolution. A "view" is what a node knows about a network.
 *
 * The fixture is the network "net", with two services: shop_web has the virtual IP (VIP) 10.0.0.5
 * and tasks at 10.0.0.10 and 10.0.0.11; shop_db has no VIP and one task at 10.0.0.12.
 */
#include "base/id.h"
#include "base/mem.h"
#include "overlay/dns/dns_zone.h"
#include "overlay/model/view.h"
#include "proto/msg.h"
#include "tests/unit/view_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

enum { NETWORK_ID = 77, WEB_ID = 5, DB_ID = 6, VIP = 0x0a000005 };

struct fixture {
	struct view_fixture view_feed; /* holds the view, which the feed_* functions update */
	struct sw_rand rand;
};

static void put_task(struct fixture *f, uint64_t task_id, uint64_t service_id,
		     const char *service_name, uint32_t address, bool ready)
{
	Pb__Endpoint e = PB__ENDPOINT__INIT;

	e.task_id = task_id;
	e.service_id = service_id;
	e.service = (char *)service_name;
	e.address = address;
	e.slot = (uint32_t)task_id;
	e.ready = ready;
	feed_endpoint(&f->view_feed, &e);
}

static int setup(void **state)
{
	struct fixture *f = sw_new(struct fixture);
	Pb__ServiceView s = PB__SERVICE_VIEW__INIT, *services = &s;
	char *alias = "front";

	feed_network(&f->view_feed, NETWORK_ID);
	sw_rand_init(&f->rand, 1);
	s.service_id = WEB_ID;
	s.name = "shop_web";
	s.vip = VIP;
	s.aliases = &alias;
	s.n_aliases = 1;
	feed_services(&f->view_feed, &services, 1);
	put_task(f, 1, WEB_ID, "shop_web", 0x0a00000a, true);
	put_task(f, 2, WEB_ID, "shop_web", 0x0a00000b, true);
	put_task(f, 3, DB_ID, "shop_db", 0x0a00000c, true);
	view_mark_applied(f->view_feed.view, f->view_feed.version);
	*state = f;
	return 0;
}

static int teardown(void **state)
{
	struct fixture *f = *state;

	view_free(f->view_feed.view);
	free(f);
	return 0;
}

/* ---- name resolution ---- */

static struct zone_result lookup(struct fixture *f, const char *name, uint16_t type,
				 enum zone_verdict expected)
{
	struct dns_query query = {.class = DNS_CLASS_IN, .type = type};
	const struct view *v = f->view_feed.view;
	struct zone_result r;

	snprintf(query.name, sizeof query.name, "%s", name);
	assert_int_equal(zone_lookup(&v, 1, &(struct zone_client){0}, &query, &f->rand, &r),
			 expected);
	return r;
}

static void a_service_name_resolves_to_its_virtual_ip(void **state)
{
	struct zone_result r = lookup(*state, "shop_web", DNS_A, ZONE_ANSWER);

	assert_int_equal(r.n_addresses, 1);
	assert_int_equal(r.addresses[0], VIP);
	r = lookup(*state, "FRONT", DNS_A, ZONE_ANSWER);
	assert_int_equal(r.n_addresses, 1);
	assert_int_equal(r.addresses[0], VIP);
}

static void tasks_have_their_own_names(void **state)
{
	assert_int_equal(lookup(*state, "tasks.shop_web", DNS_A, ZONE_ANSWER).n_addresses, 2);
	assert_int_equal(lookup(*state, "shop_web.2", DNS_A, ZONE_ANSWER).addresses[0], 0x0a00000b);
}

/* Most clients use the first address, so a fixed order would send them all to one task. */
static void addresses_are_shuffled(void **state)
{
	unsigned n_task1_first = 0;

	for (int i = 0; i < 100; i++) {
		struct zone_result r = lookup(*state, "tasks.shop_web", DNS_A, ZONE_ANSWER);

		assert_int_not_equal(r.addresses[0], r.addresses[1]);
		n_task1_first += r.addresses[0] == 0x0a00000a;
	}
	assert_in_range(n_task1_first, 25, 75);
}

static void the_number_of_addresses_is_limited(void **state)
{
	struct fixture *f = *state;

	for (uint32_t i = 0; i < ZONE_ADDRESSES_MAX; i++)
		put_task(f, 10 + i, DB_ID, "shop_db", 0x0a010000 + i, true);
	view_mark_applied(f->view_feed.view, f->view_feed.version);
	assert_int_equal(lookup(f, "shop_db", DNS_A, ZONE_ANSWER).n_addresses, ZONE_ADDRESSES_MAX);
}

static void the_hostname_of_a_container_resolves_to_its_address(void **state)
{
	struct fixture *f = *state;
	uint64_t task_id = 0x123456789abcdef0;
	char name[DNS_NAME_SIZE];

	put_task(f, task_id, DB_ID, "shop_db", 0x0a00000d, true);
	view_mark_applied(f->view_feed.view, f->view_feed.version);
	snprintf(name, sizeof name, "%.12s", sw_id_format(task_id).text);
	assert_int_equal(lookup(f, name, DNS_A, ZONE_ANSWER).addresses[0], 0x0a00000d);
	assert_int_equal(lookup(f, "123456789abc", DNS_A, ZONE_ANSWER).addresses[0], 0x0a00000d);
}

static void a_name_can_be_qualified_by_its_network(void **state)
{
	assert_int_equal(lookup(*state, "shop_db.net", DNS_A, ZONE_ANSWER).addresses[0],
			 0x0a00000c);
	assert_int_equal(lookup(*state, "tasks.shop_web.NET", DNS_A, ZONE_ANSWER).n_addresses, 2);
	lookup(*state, "shop_db.other", DNS_A, ZONE_FORWARD);
	lookup(*state, "shop_db.org", DNS_A, ZONE_FORWARD);
}

static void a_one_letter_name_can_be_qualified(void **state)
{
	struct fixture *f = *state;

	put_task(f, 4, 99, "a", 0x0a00000d, true);
	view_mark_applied(f->view_feed.view, f->view_feed.version);
	assert_int_equal(lookup(f, "a.net", DNS_A, ZONE_ANSWER).addresses[0], 0x0a00000d);
}

static void a_service_without_a_virtual_ip_resolves_to_its_tasks(void **state)
{
	struct zone_result r = lookup(*state, "shop_db", DNS_A, ZONE_ANSWER);

	assert_int_equal(r.n_addresses, 1);
	assert_int_equal(r.addresses[0], 0x0a00000c);
}

static void a_task_that_is_not_ready_is_left_out_of_answers(void **state)
{
	put_task(*state, 2, WEB_ID, "shop_web", 0x0a00000b, false);
	assert_int_equal(lookup(*state, "tasks.shop_web", DNS_A, ZONE_ANSWER).n_addresses, 1);
	assert_int_equal(lookup(*state, "shop_web", DNS_A, ZONE_ANSWER).n_addresses, 1);
}

/*
 * A view is "applied" once the kernel has been configured to match it. Answering sooner would send
 * the client to an address that the kernel does not know yet.
 */
static void a_lookup_waits_until_the_view_is_applied(void **state)
{
	struct fixture *f = *state;

	put_task(f, 4, DB_ID, "shop_db", 0x0a00000d, true);
	put_task(f, 5, DB_ID + 1, "shop_new", 0x0a00000e, true);
	assert_int_equal(lookup(f, "shop_db", DNS_A, ZONE_ANSWER).n_addresses, 1);
	lookup(f, "shop_new", DNS_A, ZONE_NOT_YET_REACHABLE);
	assert_int_equal(lookup(f, "shop_new", DNS_AAAA, ZONE_ANSWER).n_addresses, 0);
	view_mark_applied(f->view_feed.view, f->view_feed.version - 1);
	assert_int_equal(lookup(f, "shop_db", DNS_A, ZONE_ANSWER).n_addresses, 2);
	lookup(f, "shop_new", DNS_A, ZONE_NOT_YET_REACHABLE);
	view_mark_applied(f->view_feed.view, f->view_feed.version);
	assert_int_equal(lookup(f, "shop_new", DNS_A, ZONE_ANSWER).n_addresses, 1);
	/* Repeating an update that has already been applied does not make lookups wait again. */
	put_task(f, 5, DB_ID + 1, "shop_new", 0x0a00000e, true);
	assert_int_equal(lookup(f, "shop_new", DNS_A, ZONE_ANSWER).n_addresses, 1);
}

static void addresses_resolve_to_names(void **state)
{
	assert_string_equal(lookup(*state, "5.0.0.10.in-addr.arpa", DNS_PTR, ZONE_ANSWER).ptr_name,
			    "shop_web.net");
	assert_string_equal(lookup(*state, "11.0.0.10.in-addr.arpa", DNS_PTR, ZONE_ANSWER).ptr_name,
			    "shop_web.2.0000000000002.net");
	lookup(*state, "9.9.9.9.in-addr.arpa", DNS_PTR, ZONE_FORWARD);
}

static void a_reverse_lookup_needs_exactly_four_valid_octets(void **state)
{
	/* The first four names would match a task if octets above 255 were allowed to overflow. */
	static const char *const invalid_names[] = {"256.1.1.1.in-addr.arpa",
						    "0.257.1.1.in-addr.arpa",
						    "0.1.257.1.in-addr.arpa",
						    "0.1.1.257.in-addr.arpa",
						    "0.1.1.1",
						    "0.1.1.1.in-addr.arpa.org",
						    "1.1.1.in-addr.arpa",
						    ""};

	put_task(*state, 4, DB_ID, "shop_db", 0x01010100, true);
	put_task(*state, 5, DB_ID, "shop_db", 0xffffffff, true);
	lookup(*state, "0.1.1.1.in-addr.arpa", DNS_PTR, ZONE_ANSWER);
	lookup(*state, "255.255.255.255.in-addr.arpa", DNS_PTR, ZONE_ANSWER);
	for (size_t i = 0; i < SW_COUNT(invalid_names); i++)
		lookup(*state, invalid_names[i], DNS_PTR, ZONE_FORWARD);
}

static void known_names_have_no_ipv6_address(void **state)
{
	assert_int_equal(lookup(*state, "shop_web", DNS_AAAA, ZONE_ANSWER).n_addresses, 0);
	lookup(*state, "example.org", DNS_AAAA, ZONE_FORWARD);
}

/* ---- MTUs and other cases ---- */

static void the_smallest_underlay_mtu_determines_the_overlay_mtu(void **state)
{
	struct fixture *f = *state;
	uint64_t low_mtu_node_id; /* receives the ID of a node whose MTU is too small, or 0 */
	Pb__NodePeer large_mtu_node = PB__NODE_PEER__INIT, small_mtu_node = PB__NODE_PEER__INIT,
		     legacy_node = PB__NODE_PEER__INIT;

	large_mtu_node.node_id = 1;
	large_mtu_node.mtu = 9000;
	small_mtu_node.node_id = 2;
	small_mtu_node.mtu = 1400;
	legacy_node.node_id = 3; /* runs an older release, so it reports no MTU */
	feed_peer(&f->view_feed, &large_mtu_node);
	feed_peer(&f->view_feed, &small_mtu_node);
	feed_peer(&f->view_feed, &legacy_node);
	assert_int_equal(view_smallest_mtu(f->view_feed.view, 1500, &low_mtu_node_id), 1400);
	assert_int_equal(view_smallest_mtu(f->view_feed.view, 1280, &low_mtu_node_id), 1280);
	feed_peer_removal(&f->view_feed, 2);
	assert_int_equal(view_smallest_mtu(f->view_feed.view, 1500, &low_mtu_node_id), 1500);
	assert_int_equal(low_mtu_node_id, 0);
}

/*
 * One node with a small MTU normally lowers the MTU of all containers. An MTU is "tiny" if it would
 * push the containers' MTU below the minimum for IPv6.
 */
static void the_overlay_mtu_ignores_tiny_mtus_and_nodes_that_are_down(void **state)
{
	struct fixture *f = *state;
	Pb__NodePeer down_node = PB__NODE_PEER__INIT, tiny_mtu_node = PB__NODE_PEER__INIT;
	uint64_t low_mtu_node_id; /* receives the ID of a node whose MTU is too small, or 0 */

	down_node.node_id = 1;
	down_node.mtu = 1400;
	down_node.down = true;
	feed_peer(&f->view_feed, &down_node);
	assert_int_equal(view_smallest_mtu(f->view_feed.view, 1500, &low_mtu_node_id), 1500);
	assert_int_equal(low_mtu_node_id, 0);
	tiny_mtu_node.node_id = 2;
	tiny_mtu_node.mtu = 576;
	feed_peer(&f->view_feed, &tiny_mtu_node);
	assert_int_equal(view_smallest_mtu(f->view_feed.view, 1500, &low_mtu_node_id), 1500);
	assert_int_equal(low_mtu_node_id, 2);
}

static void a_shared_alias_resolves_to_all_of_its_services(void **state)
{
	struct fixture *f = *state;
	Pb__ServiceView web = PB__SERVICE_VIEW__INIT, db, *services[] = {&web, &db};
	char *alias = "shop";

	web.service_id = WEB_ID;
	web.name = "shop_web";
	web.vip = VIP;
	web.aliases = &alias;
	web.n_aliases = 1;
	db = web;
	db.service_id = DB_ID;
	db.name = "shop_db";
	db.vip = VIP + 1;
	feed_services(&f->view_feed, services, 2);
	view_mark_applied(f->view_feed.view, f->view_feed.version);
	assert_int_equal(lookup(f, "shop", DNS_A, ZONE_ANSWER).n_addresses, 2);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_smallest_underlay_mtu_determines_the_overlay_mtu),
		TEST(the_overlay_mtu_ignores_tiny_mtus_and_nodes_that_are_down),
		TEST(a_service_name_resolves_to_its_virtual_ip),
		TEST(tasks_have_their_own_names),
		TEST(addresses_are_shuffled),
		TEST(the_number_of_addresses_is_limited),
		TEST(the_hostname_of_a_container_resolves_to_its_address),
		TEST(a_name_can_be_qualified_by_its_network),
		TEST(a_one_letter_name_can_be_qualified),
		TEST(a_service_without_a_virtual_ip_resolves_to_its_tasks),
		TEST(a_task_that_is_not_ready_is_left_out_of_answers),
		TEST(a_lookup_waits_until_the_view_is_applied),
		TEST(addresses_resolve_to_names),
		TEST(a_reverse_lookup_needs_exactly_four_valid_octets),
		TEST(known_names_have_no_ipv6_address),
		TEST(a_shared_alias_resolves_to_all_of_its_services),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
