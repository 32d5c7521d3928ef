// links: cli
/* The pure parts of cli/ssh: destinations, a release's index, and the order of an upgrade. */
#include "base/mem.h"
#include "cli/ssh/release_index.h"
#include "cli/ssh/upgrade_plan.h"
#include "cli/tunnel/destination.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#define DIGEST     "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define LINE(name) DIGEST "  " name "\n"

static void destinations_are_parsed(void **state)
{
	static const char *const good[][4] = {
		{"a", "a", "", "ssh://a"},
		{"ssh://u@a:22", "u@a", "22", "ssh://u@a:22"},
		{"u@corp@[::1]:7", "u@corp@::1", "7", "ssh://u@corp@[::1]:7"},
		{"fe80::1", "fe80::1", "", "ssh://[fe80::1]"},
		{"-o $(x);'", "-o $(x);'", "", "ssh://-o $(x);'"},
	};
	static const char *const bad[] = {"",     "ssh://", "u@",      "@a",
					  "a:",   "a:0",    "a:65536", "[::1",
					  "[a]b", "a\nb",   "tcp://a", "ssh://a/b"};
	struct ssh_destination d;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(good); i++) {
		assert_int_equal(ssh_destination_parse(good[i][0], &d, NULL), 0);
		assert_string_equal(d.login, good[i][1]);
		assert_string_equal(d.port, good[i][2]);
		assert_string_equal(d.url, good[i][3]);
	}
	for (size_t i = 0; i < SW_COUNT(bad); i++)
		assert_int_equal(ssh_destination_parse(bad[i], &d, NULL), SW_EINVAL);
}

static void the_newest_files_for_a_host_are_chosen(void **state)
{
	// clang-format off
	static const char index[] =
		LINE("swarm_0.9_linux_arm64.tar.gz")
		LINE("pool/swarm-node_0.10_amd64.deb")
		LINE("pool/swarmctl_0.10_amd64.deb")
		LINE("swarm-node-0.10-1.aarch64.rpm")
		LINE("swarm-node_0.10~rc1_amd64.deb")
		LINE("swarm-node_9;reboot_amd64.deb")
		"junk";
	// clang-format on
	sw_autofree char *v = release_index_newest(index);
	struct release_files f;

	(void)state;
	assert_string_equal(v, "0.10");
	assert_null(release_index_newest(LINE("install.sh")));
	assert_int_equal(release_index_select(index, v, "apt", "amd64", &f, NULL), 0);
	assert_int_equal(f.n_items, 2);
	assert_string_equal(f.items[1].name, "swarmctl_0.10_amd64.deb");
	assert_string_equal(f.items[1].digest, DIGEST);
	assert_int_equal(release_index_select(index, v, "dnf", "arm64", &f, NULL), 0);
	assert_int_equal(f.n_items, 1);
	assert_int_equal(release_index_select(index, v, "archive", "arm64", &f, NULL),
			 SW_ENOTFOUND);
	assert_int_equal(release_index_select(index, v, "apt", "mips", &f, NULL), SW_EUNSUPP);
	assert_true(release_index_has(index, v, "arm64"));
	assert_true(release_index_has(index, v, NULL));
	assert_false(release_index_has(index, v, "mips"));
	assert_false(release_index_has(index, "7.0", NULL));
	assert_true(release_version_is_valid("0.6.0~rc1"));
	assert_false(release_version_is_valid("1/../2"));
	assert_false(release_version_is_valid(""));
}

static struct upgrade_node nodes[4];
static struct upgrade_goal goal;

/* Afterward, the order is w1, w2, m2, m1. */
static int make_cluster(void **state)
{
	(void)state;
	nodes[0] = (struct upgrade_node){1, "m1", "1", UPGRADE_LEADER, true, true};
	nodes[1] = (struct upgrade_node){2, "w2", "1", UPGRADE_WORKER, true};
	nodes[2] = (struct upgrade_node){3, "m2", "1", UPGRADE_FOLLOWER, true, true};
	nodes[3] = (struct upgrade_node){4, "w1", "1", UPGRADE_WORKER, true};
	goal = (struct upgrade_goal){.version = "2"};
	upgrade_sort(nodes, SW_COUNT(nodes));
	return 0;
}

static void expect_step(unsigned action, const char *name)
{
	struct upgrade_step step = upgrade_decide(&goal, nodes, SW_COUNT(nodes));

	assert_int_equal(step.action, action);
	assert_string_equal(step.node != NULL ? step.node->name : "", name);
}

static void workers_go_first_and_the_leader_last(void **state)
{
	static const char *const order[] = {"w1", "w2", "m2", "m1"};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(order); i++) {
		expect_step(UPGRADE_INSTALL, order[i]);
		nodes[i].was_installed = true;
		expect_step(UPGRADE_WAIT, order[i]);
		nodes[i].version[0] = '2';
		nodes[i].has_lost_tasks = true;
		expect_step(UPGRADE_WAIT, order[i]);
		nodes[i].has_lost_tasks = false;
	}
	expect_step(UPGRADE_DONE, "");
}

static void an_upgraded_node_is_skipped_only_if_healthy(void **state)
{
	(void)state;
	nodes[0].version[0] = '2';
	expect_step(UPGRADE_INSTALL, "w2");
	nodes[0].has_problem = true;
	expect_step(UPGRADE_WAIT, "w1");
	goal.force = true;
	expect_step(UPGRADE_INSTALL, "w1");
	nodes[0].is_ready = false;
	expect_step(UPGRADE_WAIT, "w1");
}

static void a_missing_manager_or_an_older_release_stops_everything(void **state)
{
	(void)state;
	nodes[2].is_reachable = false;
	expect_step(UPGRADE_WAIT, "m2");
	nodes[3].version[0] = '3';
	expect_step(UPGRADE_REFUSE, "m1");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(destinations_are_parsed),
		cmocka_unit_test(the_newest_files_for_a_host_are_chosen),
		cmocka_unit_test_setup(workers_go_first_and_the_leader_last, make_cluster),
		cmocka_unit_test_setup(an_upgraded_node_is_skipped_only_if_healthy, make_cluster),
		cmocka_unit_test_setup(a_missing_manager_or_an_older_release_stops_everything,
				       make_cluster),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
