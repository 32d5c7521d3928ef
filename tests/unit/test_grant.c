// links: proto
/*
 * Tests grants: the settings with which a node's administrator allows containers to use privileges,
 * such as access to the host's devices.
 */
#include "base/mem.h"
#include "proto/grant.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/*
 * Checks that the container lacks the grant `expected` on a host whose only grant is `granted`. For
 * both arguments, NULL means no grant.
 */
static void expect_missing_grant(Pb__ContainerSpec *c, const char *expected, const char *granted)
{
	char *grants[] = {(char *)granted};
	const char *actual = grant_find_missing(c, grants, granted != NULL ? 1 : 0);

	if (expected == NULL)
		assert_null(actual);
	else
		assert_string_equal(expected, actual);
}

static void each_privilege_needs_its_own_grant(void **state)
{
	Pb__ContainerSpec c = PB__CONTAINER_SPEC__INIT;

	(void)state;
	expect_missing_grant(&c, NULL, NULL);
	c.privileged = true;
	expect_missing_grant(&c, "privileged", NULL);
	expect_missing_grant(&c, "privileged", "pid-host");
	expect_missing_grant(&c, NULL, "privileged");
	c.privileged = false;
	c.pid_mode = (char *)"host";
	expect_missing_grant(&c, "pid-host", "privileged");
	expect_missing_grant(&c, NULL, "pid-host");
	c.pid_mode = (char *)"";
	char *opts[] = {(char *)"no-new-privileges:true", (char *)"seccomp=unconfined"};
	c.security_opt = opts;
	c.n_security_opt = 1;
	expect_missing_grant(&c, NULL, NULL);
	c.n_security_opt = 2;
	expect_missing_grant(&c, "unconfined", NULL);
	expect_missing_grant(&c, NULL, "unconfined");
}

static void a_device_grant_can_be_limited_to_a_path_pattern(void **state)
{
	Pb__ContainerSpec c = PB__CONTAINER_SPEC__INIT;
	Pb__Device d = PB__DEVICE__INIT, *devices[] = {&d};

	(void)state;
	c.devices = devices;
	c.n_devices = 1;
	d.source = (char *)"/dev/dri/card0";
	expect_missing_grant(&c, "devices", NULL);
	expect_missing_grant(&c, NULL, "devices");
	expect_missing_grant(&c, NULL, "devices=/dev/dri/*");
	expect_missing_grant(&c, "devices", "devices=/dev/snd/*");
	expect_missing_grant(&c, "devices", "devices=/dev/*");
	d.source = (char *)"/dev/dri/../sda";
	expect_missing_grant(&c, "devices", "devices=/dev/dri/*");
	expect_missing_grant(&c, "devices", "devices=/dev/dri/*/sda");
}

static void grant_syntax_is_validated(void **state)
{
	static const char *const valid[] = {"privileged", "devices", "devices=/dev/fuse",
					    "ipc-host"};
	static const char *const invalid[] = {"", "all", "devices=", "devices=sda", "Privileged"};
	struct sw_error err;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(valid); i++)
		assert_int_equal(0, grant_check_name(valid[i], &err));
	for (size_t i = 0; i < SW_COUNT(invalid); i++)
		assert_int_equal(SW_EINVAL, grant_check_name(invalid[i], &err));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_privilege_needs_its_own_grant),
		cmocka_unit_test(a_device_grant_can_be_limited_to_a_path_pattern),
		cmocka_unit_test(grant_syntax_is_validated),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
