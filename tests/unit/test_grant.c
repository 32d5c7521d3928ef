// links: proto
/*
 * Tests grants. A grant is a node setting that allows containers to use a privilege, such as access
 * to the host's devices.
 */
#include "base/mem.h"
#include "proto/grant.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/*
 * Asserts that `container` still needs the grant `expected` on a node that has only `node_grant`.
 * Either argument may be NULL, which stands for no grant.
 */
static void expect_missing_grant(Pb__ContainerSpec *container, const char *expected,
				 const char *node_grant)
{
	char *grants[] = {(char *)node_grant};
	const char *actual =
		find_ungranted_privilege(container, grants, node_grant != NULL ? 1 : 0);

	if (expected == NULL)
		assert_null(actual);
	else
		assert_string_equal(expected, actual);
}

static void each_privilege_needs_its_own_grant(void **state)
{
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;

	(void)state;
	expect_missing_grant(&container, NULL, NULL);
	container.privileged = true;
	expect_missing_grant(&container, "privileged", NULL);
	expect_missing_grant(&container, "privileged", "pid-host");
	expect_missing_grant(&container, NULL, "privileged");
	container.privileged = false;
	container.pid_mode = (char *)"host";
	expect_missing_grant(&container, "pid-host", "privileged");
	expect_missing_grant(&container, NULL, "pid-host");
	container.pid_mode = (char *)"";
	char *opts[] = {(char *)"no-new-privileges:true", (char *)"seccomp=unconfined"};
	container.security_opt = opts;
	container.n_security_opt = 1;
	expect_missing_grant(&container, NULL, NULL);
	container.n_security_opt = 2;
	expect_missing_grant(&container, "unconfined", NULL);
	expect_missing_grant(&container, NULL, "unconfined");
}

static void a_device_grant_can_be_limited_to_a_path_pattern(void **state)
{
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	Pb__Device device = PB__DEVICE__INIT, *devices[] = {&device};

	(void)state;
	container.devices = devices;
	container.n_devices = 1;
	device.source = (char *)"/dev/dri/card0";
	expect_missing_grant(&container, "devices", NULL);
	expect_missing_grant(&container, NULL, "devices");
	expect_missing_grant(&container, NULL, "devices=/dev/dri/*");
	expect_missing_grant(&container, "devices", "devices=/dev/snd/*");
	expect_missing_grant(&container, "devices", "devices=/dev/*");
	device.source = (char *)"/dev/dri/../sda";
	expect_missing_grant(&container, "devices", "devices=/dev/dri/*");
	expect_missing_grant(&container, "devices", "devices=/dev/dri/*/sda");
}

static void what_loosens_nothing_needs_no_grant(void **state)
{
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	Pb__Device device = PB__DEVICE__INIT, *devices[] = {&device};
	char *options[] = {"label=disable", "label:type:unconfined_t", "systempaths=unconfined"};

	(void)state;
	container.userns_mode = (char *)"host";
	container.devices = devices;
	container.n_devices = 1;
	device.source = (char *)"/dev/net/tun";
	container.security_opt = options;
	container.n_security_opt = 2;
	expect_missing_grant(&container, NULL, NULL);
	container.n_security_opt = 3;
	expect_missing_grant(&container, "unconfined", NULL);
	assert_string_equal(find_unconfining_option(&container), "systempaths=unconfined");
}

static void grant_syntax_is_validated(void **state)
{
	static const char *const valid[] = {"privileged", "devices", "devices=/dev/fuse",
					    "ipc-host"};
	static const char *const invalid[] = {"", "all", "devices=", "devices=sda", "Privileged"};
	struct sw_error err;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(valid); i++)
		assert_int_equal(0, grant_validate(valid[i], &err));
	for (size_t i = 0; i < SW_COUNT(invalid); i++)
		assert_int_equal(SW_EINVAL, grant_validate(invalid[i], &err));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_privilege_needs_its_own_grant),
		cmocka_unit_test(a_device_grant_can_be_limited_to_a_path_pattern),
		cmocka_unit_test(what_loosens_nothing_needs_no_grant),
		cmocka_unit_test(grant_syntax_is_validated),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
