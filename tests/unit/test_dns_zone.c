// links: overlay_dns
// with: lib/msg_text.c
/*
 * Tests which of several matches a name resolves to. The task that asks belongs to the service
 * "app" in the stack "shop". It is on the networks "proxy", which is shared, and "own". Addresses
 * are written as small numbers; the task's own are 1 and 2.
 */
#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "overlay/dns/dns_zone.h"
#include "overlay/dns/resolv_conf.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"
#include "tests/unit/view_fixture.h"

#include <stdio.h>

#define SERVICE(stack, name, vip)                                                              \
	"services { service_id: " #stack #name " stack_id: " #stack " name: " #stack "_" #name \
	" aliases: " #name " vip: " #vip " } "
#define TASK(stack, name, address, fields)                                                \
	"endpoints { task_id: " #address " service_id: " #stack #name " service: " #stack \
	"_" #name " aliases: " #name " address: " #address " " fields " } "
#define READY    "ready: true "
#define STARTING "starting: true "

struct lookup_case {
	const char *proxy, *own, *name, *expected;
};

static struct view *make_view(const char *network, unsigned own_address, const char *contents)
{
	sw_autofree char *text = sw_asprintf(
		"version: 1 network { %s } endpoints { task_id: 1 service_id: shopapp "
		"service: shop_app aliases: app address: %u } " SERVICE(shop, app, 9) "%s",
		network, own_address, contents);
	sw_automsg Pb__NetworkView *update = msg_text_read(&pb__network_view__descriptor, text);
	struct view *v = view_new(own_address);

	assert_true(view_merge(v, update));
	view_mark_applied(v, 1);
	return v;
}

static void check_lookup(const struct lookup_case *c, struct zone_client client)
{
	struct view *proxy = make_view("spec { name: proxy }", 1, c->proxy);
	struct view *own = make_view("spec { name: own } stack_id: shop", 2, c->own);
	struct dns_query query = {.type = DNS_A, .class = DNS_CLASS_IN};
	sw_auto(sw_buf) struct sw_buf found = SW_BUF_INIT(256);
	struct zone_result result;
	struct sw_rand rand;

	sw_rand_init(&rand, 1);
	(void)snprintf(query.name, sizeof query.name, "%s", c->name);
	if (zone_lookup((const struct view *[]){proxy, own}, 2, &client, &query, &rand, &result) ==
	    ZONE_FORWARD)
		sw_buf_add_str(&found, "forwarded");
	for (uint32_t address = 1; address <= 9; address++)
		for (size_t i = 0; i < result.n_addresses; i++)
			if (result.addresses[i] == address)
				sw_buf_addf(&found, "%u", address);
	if (!sw_streq(sw_buf_str(&found), c->expected))
		fail_msg("%s is \"%s\", not \"%s\", with %s| %s", c->name, sw_buf_str(&found),
			 c->expected, c->proxy, c->own);
	if (client.owns_names && strchr("12", *c->expected) != NULL) /* its own address */
		assert_int_equal(result.addresses[0], *c->expected - '0');
	view_free(proxy);
	view_free(own);
}

static void a_name_means_the_service_of_the_clients_own_stack(void **state)
{
	static const char blog[] = SERVICE(blog, db, 3) TASK(blog, db, 4, READY "slot: 1");
	static const char shop[] = SERVICE(shop, db, 5) TASK(shop, db, 6, READY "slot: 1");
	static const struct lookup_case cases[] = {
		{blog, shop, "db", "5"},
		{shop, blog, "db", "5"},
		{blog, shop, "tasks.db", "6"},
		{blog, shop, "db.1", "6"},
		{blog, shop, "blog_db", "3"},
		{blog, shop, "db.proxy", "3"},
		{blog, "", "db", "3"},
		{SERVICE(blog, db, 3) SERVICE(shop, db, 5), "", "db", "5"},
		{SERVICE(shop, db, 7), shop, "db", "5"},
		{SERVICE(blog, db, 3) SERVICE(wiki, db, 7), "", "db", "37"},
		/* The stack's own service has no task. */
		{blog, SERVICE(shop, db, 0), "db", ""},
		{blog, SERVICE(shop, db, 5), "tasks.db", ""},
		{blog, SERVICE(shop, db, 5), "db.1", ""},
		{blog, shop, "db.org", "forwarded"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++)
		check_lookup(&cases[i], (struct zone_client){.task_id = 1});
}

static const char none_healthy[] = SERVICE(shop, db, 0) TASK(shop, db, 3, STARTING "hostname: one")
	TASK(shop, db, 4, STARTING "draining: true") TASK(shop, db, 5, "hostname: idle");
static const char one_healthy[] = SERVICE(shop, db, 0)
	TASK(shop, db, 3, STARTING "hostname: one slot: 1") TASK(shop, db, 4, READY "slot: 1");

static void healthy_tasks_hide_starting_tasks_of_the_same_name(void **state)
{
	static const struct lookup_case cases[] = {
		{"", none_healthy, "db", "3"},
		{"", none_healthy, "one", "3"},
		{"", none_healthy, "idle", ""},
		{"", none_healthy, "tasks.db", ""},
		{"", none_healthy, "all-tasks.db", "3"},
		{"", one_healthy, "db", "4"},
		{"", one_healthy, "db.1", "4"},
		{"", one_healthy, "tasks.db", "4"},
		{"", one_healthy, "one", "3"},
		{"", one_healthy, "all-tasks.db.own", "34"},
		{"", "", "app", "9"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++)
		check_lookup(&cases[i], (struct zone_client){.task_id = 1});
}

static void a_starting_task_finds_itself_and_its_peers(void **state)
{
	static const struct lookup_case cases[] = {
		{"", TASK(shop, app, 3, READY), "app", "2"},
		{"", TASK(shop, app, 3, READY), "shop_app.proxy", "1"},
		{"", TASK(shop, app, 3, READY), "tasks.app", "3"},
		{"", TASK(shop, app, 3, READY), "all-tasks.app", "23"},
		{"", TASK(shop, app, 3, STARTING), "tasks.app", "23"},
		{"", none_healthy, "tasks.db", "3"},
		{"", one_healthy, "db", "4"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++)
		check_lookup(&cases[i], (struct zone_client){.task_id = 1, .is_starting = true});
}

static void a_task_that_owns_its_names_comes_first_in_their_answers(void **state)
{
	static const char sharers[] = SERVICE(shop, db, 0) TASK(shop, db, 3, READY "aliases: app")
		TASK(shop, db, 4, READY "aliases: app") TASK(shop, db, 5, READY "aliases: app");
	static const struct lookup_case cases[] = {
		{"", TASK(shop, app, 3, READY), "app", "2"},
		{"", "", "shop_app", "2"},
		{"", "", "app.proxy", "1"},
		{"", sharers, "app", "2345"},
		{"", TASK(shop, app, 3, READY), "tasks.app", "3"},
		{"", SERVICE(shop, db, 5), "db", "5"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++)
		check_lookup(&cases[i], (struct zone_client){.task_id = 1, .owns_names = true});
}

static void resolv_conf_gives_servers_and_the_last_search_list(void **state)
{
	static const char *const cases[][3] = {
		{"", "127.0.0.1", ""},
		{"; nameserver ::2\nnameserver\nnameserver\tfe80::1%eth0 # x", "fe80::1%eth0", ""},
		{"domain a\nsearch b.test  c\r\nnameserver ::1\r\n", "::1", "search b.test c\n"},
		{"search a\ndomain b", "127.0.0.1", "search b\n"},
		{"search a\nsearch .\n", "127.0.0.1", ""},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_auto(resolv_conf) struct resolv_conf conf = resolv_conf_parse(cases[i][0]);

		assert_string_equal(conf.servers[0], cases[i][1]);
		assert_null(conf.servers[1]);
		assert_string_equal(conf.search, cases[i][2]);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_name_means_the_service_of_the_clients_own_stack),
		cmocka_unit_test(healthy_tasks_hide_starting_tasks_of_the_same_name),
		cmocka_unit_test(a_starting_task_finds_itself_and_its_peers),
		cmocka_unit_test(a_task_that_owns_its_names_comes_first_in_their_answers),
		cmocka_unit_test(resolv_conf_gives_servers_and_the_last_search_list),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
