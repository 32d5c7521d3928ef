// links: agent_host
/*
 * Tests how the agent decides whether a host is fit to be a cluster node. This "host check" turns
 * facts about the host into findings. Each finding concerns one checklist item, such as "kernel",
 * and has a verdict and a message.
 */
#include "agent/host/findings.h"

#include "base/mem.h"
#include "base/str.h"
#include "overlay/apply/kernel_check.h"
#include "proto/msg.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum {
	OK = PB__HOST_VERDICT__HOST_OK,
	WARNING = PB__HOST_VERDICT__HOST_WARNING,
	ERROR = PB__HOST_VERDICT__HOST_ERROR
};

#define LIST(...) ((char *[]){(char *)__VA_ARGS__, NULL})

/* A host on which everything works. */
static struct host_facts good_host(void)
{
	return (struct host_facts){.state_dir = "/var/lib/swarm",
				   .free_bytes = 100ULL << 30,
				   .tried_container = true,
				   .ports[HOST_PORT_MANAGER_FALLBACK].number = 2387};
}

/*
 * Runs the check on the facts in `f`. The finding for the checklist item `item` must have the given
 * verdict and contain `substring`, and all other findings must be OK. If `substring` is empty, the
 * finding's text must be empty too.
 */
static void expect_finding(const struct host_facts *f, const char *item, int verdict,
			   const char *substring)
{
	Pb__HostCheckReply *reply = sw_new(Pb__HostCheckReply);
	bool found = false;

	pb__host_check_reply__init(reply);
	host_evaluate_facts(f, reply);
	for (size_t i = 0; i < reply->n_findings; i++) {
		const Pb__HostFinding *finding = reply->findings[i];

		if (!sw_streq(finding->item, item)) {
			assert_int_equal(finding->verdict, OK);
			continue;
		}
		if ((int)finding->verdict != verdict || strstr(finding->text, substring) == NULL ||
		    (*substring == 0 && *finding->text != 0))
			fail_msg("%s: verdict %d, text \"%s\"", finding->item, finding->verdict,
				 finding->text);
		found = true;
	}
	assert_true(found);
	msg_free(&reply->base);
}

static void a_good_host_has_no_problems(void **state)
{
	struct host_facts f = good_host();

	(void)state;
	f.user_chose_manager_port = true;
	expect_finding(&f, "kernel", OK, "");
}

static void missing_kernel_features_and_tools_are_reported(void **state)
{
	struct host_facts f = good_host();

	(void)state;
	f.missing_features = LIST("overlayfs");
	expect_finding(&f, "kernel", ERROR, "overlayfs");
	f = good_host();
	f.missing_controllers = LIST("memory");
	expect_finding(&f, "kernel", ERROR, "cgroup_enable=memory");
	f = good_host();
	f.encryption_error = (char *)"wg is not installed";
	expect_finding(&f, "encryption", WARNING, "wg is not installed");
	f = good_host();
	f.lacks_haproxy = true;
	expect_finding(&f, "programs", WARNING, "haproxy is not installed");
	f = good_host();
	f.lacks_uacme = true;
	expect_finding(&f, "programs", WARNING, "uacme is not installed");
	f = good_host();
	f.lacks_restic = true;
	expect_finding(&f, "programs", WARNING, "restic is not installed");
	f = good_host();
	f.is_in_user_namespace = true;
	f.missing_features = LIST("nf_tables for bridges");
	expect_finding(&f, "kernel", ERROR, "unprivileged LXC guest");
}

static void an_old_kernel_is_named_with_its_remedy(void **state)
{
	struct host_facts f = good_host();

	(void)state;
	f.kernel_release = (char *)"5.14.0-284.el9.x86_64"; /* has the hook as a backport */
	expect_finding(&f, "kernel", OK, "");
	f.missing_features = LIST("overlayfs");
	expect_finding(&f, "kernel", ERROR, "the kernel lacks overlayfs");
	f.missing_features = LIST(NET_FEATURE_EGRESS_HOOK ": Operation not supported");
	f.kernel_release = (char *)"5.4.0";
	expect_finding(&f, "kernel", ERROR, "Linux 5.16; install a newer kernel");
	f.os_release = (char *)"ID=\"rocky\"\nPLATFORM_ID=\"platform:el9\"\n";
	expect_finding(&f, "kernel", ERROR, "9.2 or later");
	f.kernel_release = (char *)"5.15.0-91-generic";
	f.os_release = (char *)"ID=ubuntu\nUBUNTU_CODENAME=jammy\n";
	expect_finding(&f, "kernel", ERROR, "Linux 5.15.0-91-generic is too old");
	expect_finding(&f, "kernel", ERROR, "(apt install linux-generic-hwe-22.04), then reboot");
	f.kernel_release = (char *)"5.16.0";
	expect_finding(&f, "kernel", ERROR, "use the standard kernel");
	f.kernel_release = (char *)"6.1.0";
	expect_finding(&f, "kernel", ERROR, "use the standard kernel");
}

/*
 * If port 2377 is in use, the manager falls back to port 2387. It does not do so if the user has
 * specified a listen address.
 */
static void ports_in_use_are_reported(void **state)
{
	struct host_facts f = good_host();

	(void)state;
	f.ports[HOST_PORT_MANAGER] = (struct host_port_status){2377, (char *)"dockerd"};
	expect_finding(&f, "ports", WARNING,
		       "2377/tcp is in use by dockerd; this host's manager will listen on 2387");
	f.user_chose_manager_port = true;
	expect_finding(&f, "ports", ERROR, "--listen-addr");
	f = good_host();
	f.ports[HOST_PORT_AGENT] = (struct host_port_status){2378, (char *)"nginx"};
	expect_finding(&f, "ports", ERROR, "peer-port");
	f = good_host();
	f.ports[HOST_PORT_VXLAN] = (struct host_port_status){4789, (char *)"ovs"};
	expect_finding(&f, "ports", ERROR, "--data-path-port");
	f = good_host();
	f.ports[HOST_PORT_WIREGUARD] = (struct host_port_status){51820, (char *)"other-vpn"};
	expect_finding(&f, "ports", WARNING, "encrypted");
	f = good_host();
	f.ports[HOST_PORT_HTTP] = (struct host_port_status){80, (char *)"nginx"};
	expect_finding(&f, "ports", WARNING, "80/tcp is in use by nginx; routes");
	f = good_host();
	f.ports[HOST_PORT_HTTPS] = (struct host_port_status){443, (char *)"caddy"};
	expect_finding(&f, "ports", WARNING, "443/tcp is in use by caddy; routes");
}

static void the_fallback_port_is_offered_only_if_it_is_free(void **state)
{
	struct host_facts f = good_host();

	(void)state;
	f.ports[HOST_PORT_MANAGER_FALLBACK] = (struct host_port_status){2387, (char *)"nginx"};
	expect_finding(&f, "ports", OK, "");
	f.ports[HOST_PORT_MANAGER] = (struct host_port_status){2377, (char *)"dockerd"};
	/* Both ports are now taken. That is only a warning, because a worker needs neither. */
	expect_finding(&f, "ports", WARNING,
		       "2377/tcp is in use by dockerd, and 2387/tcp by nginx; to run a manager");
}

static void chains_that_drop_packets_are_listed(void **state)
{
	struct host_facts f = good_host();

	(void)state;
	expect_finding(&f, "firewall", OK, "");
	f.chains_that_drop_packets = LIST("ip filter FORWARD", "inet filter forward");
	/* The finding says that a rule to accept container traffic will be added. */
	expect_finding(&f, "firewall", OK, "added to ip filter FORWARD, inet filter forward");
	f.firewall_error = (char *)"table inet firewalld: not permitted";
	expect_finding(&f, "firewall", WARNING, "not permitted");
}

/*
 * Certificates are backdated by an hour, so they tolerate that much clock skew. A host is refused
 * only if its clock is off by more than an hour.
 */
static void moderate_clock_skew_gives_a_warning_and_large_skew_is_refused(void **state)
{
	struct host_manager_probe manager = {.address = (char *)"10.0.0.1:2377",
					     .clock_ahead_of_ours_ms = 4000};
	struct host_facts f = good_host();

	(void)state;
	f.managers = &manager;
	f.n_managers = 1;
	expect_finding(&f, "clock", OK, "");
	manager.clock_ahead_of_ours_ms = 5000;
	expect_finding(&f, "clock", WARNING, "5 s behind");
	manager.clock_ahead_of_ours_ms = 3600999;
	expect_finding(&f, "clock", WARNING, "3600 s behind");
	manager.clock_ahead_of_ours_ms = 3601000;
	expect_finding(&f, "clock", ERROR, "3601 s behind");
	manager.clock_ahead_of_ours_ms = 60000;
	expect_finding(&f, "clock", WARNING, "60 s behind that of the manager at 10.0.0.1:2377");
	manager.clock_ahead_of_ours_ms = -7200000;
	expect_finding(&f, "clock", ERROR, "7200 s ahead of");
	manager.error = (char *)"is not responding"; /* so the clocks can't be compared */
	expect_finding(&f, "managers", ERROR, "is not responding");
	f = good_host();
	f.clock_unsynchronized = true;
	expect_finding(&f, "clock", WARNING, "chrony");
}

static void one_reachable_manager_is_enough(void **state)
{
	struct host_manager_probe managers[] = {
		{.address = (char *)"a:1", .error = (char *)"is not responding"},
		{.address = (char *)"b:1"}};
	struct host_facts f = good_host();

	(void)state;
	f.managers = managers;
	f.n_managers = 2;
	expect_finding(&f, "managers", WARNING, "a:1 is not responding");
	f.n_managers = 1;
	expect_finding(&f, "managers", ERROR, "a:1 is not responding");
	managers[0] =
		(struct host_manager_probe){.address = (char *)"a:1", .drops_large_packets = true};
	expect_finding(&f, "managers", WARNING, "MTU");
}

static void an_ambiguous_address_is_refused_and_a_dhcp_address_gives_a_warning(void **state)
{
	struct host_facts f = good_host();

	(void)state;
	f.address_error = (char *)"this host has several addresses";
	expect_finding(&f, "address", ERROR, "several");
	f = good_host();
	f.dhcp_interface = (char *)"eth0";
	expect_finding(&f, "address", WARNING, "--advertise-addr eth0");
}

/*
 * Networks get their subnets from address pools. If a pool contains a name server's address, a new
 * subnet could include that address and make the server unreachable. The server is safe if the host
 * has a specific route to it, because new subnets never overlap such routes.
 */
static void a_pool_that_contains_a_name_server_is_reported(void **state)
{
	struct egress_route route = {"eth0", 0x0a010000, 16}; /* 10.1.0.0/16 */
	struct host_facts f = good_host();

	(void)state;
	f.pools = LIST("10.0.0.0/8");
	f.resolvers = LIST("10.1.0.2", "192.0.2.1", "fd00::1");
	expect_finding(&f, "pools", WARNING, "10.1.0.2 is within the address pool 10.0.0.0/8");
	f.routes = &route;
	f.n_routes = 1;
	expect_finding(&f, "pools", OK, "");
	f.resolvers = LIST("10.2.0.2", "fd00::1"); /* outside the route */
	expect_finding(&f, "pools", WARNING, "--default-addr-pool 172.24.0.0/13");
	f.pools = LIST("invalid", "10.0.0.0/8", "172.24.0.0/13");
	f.resolvers = LIST("172.24.0.2");
	expect_finding(&f, "pools", WARNING,
		       "172.24.0.0/13, so a new network could make it unreachable; "
		       "choose another pool, such as "
		       "--default-addr-pool 10.0.0.0/8");
	f.resolvers = LIST("fd00::1");
	f.pools = LIST("0.0.0.0/1", "128.0.0.0/1");
	expect_finding(&f, "pools", OK, "");
	f.resolvers = LIST("172.24.0.2");
	f.pools = NULL;
	expect_finding(&f, "pools", OK, "");
}

static void a_full_or_unsuitable_disk_is_reported(void **state)
{
	struct host_facts f = good_host();

	(void)state;
	f.free_bytes = 5ULL << 30;
	expect_finding(&f, "disk", OK, "");
	f.free_bytes--;
	expect_finding(&f, "disk", WARNING, "at least 5 GiB");
	f.free_bytes = 1 << 30;
	expect_finding(&f, "disk", WARNING, "1.0 GiB");
	f = good_host();
	f.overlayfs_error = (char *)"mount: Invalid argument";
	expect_finding(&f, "disk", ERROR, "/var/lib/swarm");
	f.state_dir = "/mnt/usb-0:0/swarm";
	expect_finding(&f, "disk", ERROR, "comma, colon");
}

static void the_default_pool_is_one_that_the_routes_leave_free(void **state)
{
	struct egress_route routes[] = {{"eth0", 0x0a000000, 9},  {"eth0", 0x0a800001, 32},
					{"eth0", 0xac100000, 12}, {"eth0", 0x64400000, 10},
					{"eth0", 0xc0a80000, 16}, {"eth0", 0x0a800000, 9}};
	const char *const choices[] = {"10.0.0.0/8",    "10.0.0.0/8",       "172.24.0.0/13",
				       "100.80.0.0/12", "192.168.128.0/17", "10.0.0.0/8"};
	struct host_facts f = good_host();

	(void)state;
	f.routes = routes;
	f.must_choose_pool = true;
	for (f.n_routes = 0; f.n_routes < SW_COUNT(choices); f.n_routes++)
		expect_finding(&f, "pools", OK, choices[f.n_routes]);
	expect_finding(&f, "pools", WARNING, "choose an unused range with --default-addr-pool");
	f.must_choose_pool = false;
	f.pools = LIST("10.0.0.0/8");
	expect_finding(&f, "pools", WARNING, "routes cover the address pool 10.0.0.0/8");
}

static void an_mtu_too_small_for_ipv6_gives_a_warning(void **state)
{
	struct host_facts f = good_host();

	(void)state;
	f.mtu = 1330;
	expect_finding(&f, "address", OK, "");
	f.mtu = 1329;
	expect_finding(&f, "address", WARNING, "MTU of 1329 is too small for IPv6");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_mtu_too_small_for_ipv6_gives_a_warning),
		cmocka_unit_test(the_default_pool_is_one_that_the_routes_leave_free),
		cmocka_unit_test(a_good_host_has_no_problems),
		cmocka_unit_test(missing_kernel_features_and_tools_are_reported),
		cmocka_unit_test(an_old_kernel_is_named_with_its_remedy),
		cmocka_unit_test(ports_in_use_are_reported),
		cmocka_unit_test(the_fallback_port_is_offered_only_if_it_is_free),
		cmocka_unit_test(chains_that_drop_packets_are_listed),
		cmocka_unit_test(moderate_clock_skew_gives_a_warning_and_large_skew_is_refused),
		cmocka_unit_test(one_reachable_manager_is_enough),
		cmocka_unit_test(
			an_ambiguous_address_is_refused_and_a_dhcp_address_gives_a_warning),
		cmocka_unit_test(a_pool_that_contains_a_name_server_is_reported),
		cmocka_unit_test(a_full_or_unsuitable_disk_is_reported),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
