// links: agent_cluster
/* Tests how a node describes itself to the managers. */
#include "agent/cluster/describe.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"

#include <linux/magic.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cmocka.h>

/*
 * The C library's uname() and statfs() are replaced with fakes, so that the results don't depend on
 * the host.
 */
static const char *fake_machine = "x86_64"; /* the architecture that uname() reports */

int uname(struct utsname *ret)
{
	*ret = (struct utsname){.release = "6.1.0"};
	snprintf(ret->machine, sizeof ret->machine, "%s", fake_machine);
	return 0;
}

int statfs(const char *path, struct statfs *ret)
{
	*ret = (struct statfs){.f_type = CGROUP2_SUPER_MAGIC};
	return sw_streq(path, "/sys/fs/cgroup") ? 0 : -1;
}

static void a_description_covers_the_agent_options_and_the_host(void **state)
{
	char *labels[] = {(char *)"zone=a=b", (char *)"ssd", NULL};
	char *generic_resources[] = {(char *)"gpu=2", NULL},
	     *allowed_privileges[] = {(char *)"privileged", NULL};
	const struct node_description_input input = {.hostname = "host1",
						     .address = "10.0.0.7",
						     .runtime = "crun 1.2",
						     .labels = labels,
						     .allowed_privileges = allowed_privileges,
						     .generic_resources = generic_resources,
						     .reserved_nano_cpus = 1000,
						     .reserved_memory = 1 << 20,
						     .peer_port = 2378};
	Pb__NodeDescription *description = describe_node(&input);

	(void)state;
	assert_string_equal(description->hostname, "host1");
	assert_string_equal(description->address, "10.0.0.7");
	assert_string_equal(description->runtime, "crun 1.2");
	assert_string_equal(description->version, SW_VERSION);
	assert_string_equal(description->problem, "");
	assert_string_equal(description->platform->os, "linux");
	assert_string_equal(description->platform->arch, "amd64");
	assert_string_equal(host_kernel_arch(), "x86_64");
	assert_string_equal(description->kernel, "6.1.0");
	assert_string_equal(description->cgroup, "v2");
	assert_int_equal(description->resources->nano_cpus, host_total_nano_cpus() - 1000);
	assert_int_equal(description->resources->memory, host_total_memory_bytes() - (1 << 20));
	assert_int_equal(description->resources->n_generic, 1);
	assert_int_equal(description->n_engine_labels, 2);
	assert_string_equal(description->engine_labels[1]->key, "ssd");
	assert_string_equal(description->engine_labels[1]->value, "");
	assert_string_equal(description->engine_labels[0]->key, "zone");
	assert_string_equal(description->engine_labels[0]->value, "a=b");
	assert_int_equal(description->n_privileges, 1);
	assert_int_equal(description->peer_port, 2378);
	assert_string_equal(description->wireguard_key, "");
	for (size_t i = 0; i < description->n_routes; i++) {
		assert_non_null(strchr(description->routes[i], '/'));
		assert_false(sw_ends_with(description->routes[i], "/0"));
	}
	msg_free(&description->base);
}

static void architectures_are_named_as_in_docker(void **state)
{
	static const char *const rows[][2] = {{"aarch64", "arm64"},
					      {"armv7l", "arm"},
					      {"i686", "386"},
					      {"riscv64", "riscv64"},
					      {"x86_64", "amd64"}};
	const struct node_description_input input = {.address = "", .runtime = ""};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_automsg Pb__NodeDescription *description = NULL;

		fake_machine = rows[i][0];
		description = describe_node(&input);
		assert_string_equal(description->platform->arch, rows[i][1]);
	}
}

static void resources_never_go_negative(void **state)
{
	const struct node_description_input input = {.address = "",
						     .runtime = "",
						     .reserved_nano_cpus = UINT64_MAX,
						     .reserved_memory = UINT64_MAX};
	Pb__NodeDescription *description = describe_node(&input);
	char hostname[256] = "";

	(void)state;
	gethostname(hostname, sizeof hostname - 1);
	assert_string_equal(description->hostname, hostname);
	assert_int_equal(description->resources->nano_cpus, 0);
	assert_int_equal(description->resources->memory, 0);
	msg_free(&description->base);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_description_covers_the_agent_options_and_the_host),
		cmocka_unit_test(architectures_are_named_as_in_docker),
		cmocka_unit_test(resources_never_go_negative),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
