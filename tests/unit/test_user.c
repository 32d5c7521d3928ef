// links: container
/* Resolving a container's user and groups against the image's passwd and group files. */
#include "base/str.h"
#include "runtime/container/user.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static const char passwd[] = "root:x:0:0:root:/root:/bin/sh\n"
			     "# a comment:x:5:5::/:\n"
			     "app:x:1000:100:App:/home/app:/bin/sh\n"
			     "99:x:7:8::/seven:\n",
		  group[] = "root:x:0:\n"
			    "staff:x:50:bob,app\n"
			    "video:x:44:app\n"
			    "audio:x:45:bob\n";

static struct rt_user lookup_user(const char *name)
{
	struct rt_user u;
	struct sw_error err;

	if (rt_user_resolve(name, NULL, passwd, group, &u, &err) != 0)
		fail_msg("%s", err.msg);
	return u;
}

static void expect_user(const char *name, uint32_t uid, uint32_t gid, size_t groups,
			const char *home)
{
	struct rt_user u = lookup_user(name);

	assert_int_equal(u.uid, uid);
	assert_int_equal(u.gid, gid);
	assert_int_equal(u.n, groups);
	assert_string_equal(u.home, home);
	rt_user_fini(&u);
}

static void names_and_numbers_are_looked_up(void **state)
{
	(void)state;
	expect_user("", 0, 0, 0, "/root");
	expect_user("app", 1000, 100, 2, "/home/app");
	expect_user("1000", 1000, 100, 2, "/home/app");
	expect_user("99", 7, 8, 0, "/seven"); /* a name that looks like a number */
	expect_user("1234", 1234, 0, 0, "/");
	expect_user("app:video", 1000, 44, 0, "/home/app");
	expect_user("app:3", 1000, 3, 0, "/home/app");
}

static void supplementary_groups_are_added_once(void **state)
{
	char *extra[] = {(char *)"video", (char *)"audio", (char *)"77", NULL},
	     *unknown[] = {(char *)"x", NULL};
	struct rt_user u;
	struct sw_error err;

	(void)state;
	assert_int_equal(rt_user_resolve("app", extra, passwd, group, &u, &err), 0);
	assert_int_equal(u.n, 4);
	assert_int_equal(u.groups[2], 45);
	assert_int_equal(u.groups[3], 77);
	rt_user_fini(&u);
	assert_int_equal(rt_user_resolve("app", unknown, passwd, group, &u, &err), SW_EINVAL);
	assert_int_equal(rt_user_resolve("bob", NULL, passwd, group, &u, &err), SW_EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(names_and_numbers_are_looked_up),
		cmocka_unit_test(supplementary_groups_are_added_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
