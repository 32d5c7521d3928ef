// links: agent_http
/* Tests that the proxy and the gate agree on the addresses of a sticky service's tasks. */
#include "agent/http/route_map.h"
#include "base/str.h"
#include "proto/network/ports.h"
#include "tests/unit/gate_fixture.h"

static void put_route(struct gate_fixture *g, bool is_sticky)
{
	Pb__ServiceView view = PB__SERVICE_VIEW__INIT, *view_ptr = &view;
	Pb__PortConfig config = PB__PORT_CONFIG__INIT, *port = &config;

	config.published = PUBLISHED_PORT;
	config.target = TARGET_PORT;
	config.lane = PORT_LANE_HTTP;
	view.service_id = WEB;
	view.name = "s";
	view.ports = &port;
	view.n_ports = 1;
	view.is_sticky = is_sticky;
	feed_services(&g->ingress, &view_ptr, 1);
}

/* Both tasks' IDs ask for the lane's last address, so the second gets the first of its half. */
static void expect_tasks(struct gate_fixture *g, bool has_first, bool has_second)
{
	static const char *const texts[][3] = {
		{"=f3ffffff,", "243.255.255.255 ct mark set",
		 "243.255.255.255 meta l4proto tcp dnat ip to 172.18.128.0:80"},
		{"=f3ff8000,", "243.255.128.0 ct mark set",
		 "243.255.128.0 meta l4proto tcp dnat ip to 172.19.0.0:80"},
	};
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(TEXT_MAX);
	sw_auto(route_map) struct route_map map = {0};

	gate_fixture_generate_commands(g, &text);
	assert_non_null(strstr(sw_buf_str(&text), "flush chain inet gate pick_task_inside"));
	route_map_build_tasks(&map, g->ingress.view);
	route_map_append_file(&map, &text);
	for (size_t i = 0; i < SW_COUNT(texts[0]); i++) {
		assert_int_equal(strstr(sw_buf_str(&text), texts[0][i]) != NULL, has_first);
		assert_int_equal(strstr(sw_buf_str(&text), texts[1][i]) != NULL, has_second);
	}
}

static void only_ready_tasks_of_sticky_services_have_addresses(void **state)
{
	struct gate_fixture g;

	(void)state;
	gate_fixture_init(&g);
	put_route(&g, false);
	put_task(&g.ingress, WEB, 0xffff, 0, false);
	put_task(&g.ingress, WEB, 0x7fff, 0, false);
	expect_tasks(&g, false, false);
	put_route(&g, true);
	expect_tasks(&g, true, true);
	put_task(&g.ingress, WEB, 0x7fff, 0, /* draining */ true);
	expect_tasks(&g, false, true);
	put_route(&g, false);
	expect_tasks(&g, false, false);
	gate_fixture_fini(&g);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_ready_tasks_of_sticky_services_have_addresses),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
