// links: container
/* Tests how a container's user and groups are looked up in the image's passwd and group files. */
#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/user.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* Both files contain malformed lines, which the lookup must skip. */
static const char passwd_text[] = "root:x:0:0:root:/root:/bin/sh\n"
				  "# a comment:x:5:5::/:\n"
				  "app:x:1\n"
				  "app:x:bad:1::/bad:\n"
				  "app:x:1:bad::/bad:\n"
				  "short:x:3:4\n"
				  "app:x:1000:100:App:/home/app:/bin/sh\n"
				  "99:x:7:8::/seven:\n",
		  group_text[] = "root:x:0:\n"
				 "video:x\n"
				 "video:x:bad:app\n"
				 "staff:x:50:bob,app\n"
				 "video:x:44:app\n"
				 "98:x:0:\n"
				 "audio:x:45:bob\n";

static struct rt_user lookup_user(const char *name)
{
	struct rt_user u;
	struct sw_error err;

	if (rt_user_resolve(name, NULL, passwd_text, group_text, &u, &err) != 0)
		fail_msg("%s", err.msg);
	return u;
}

static void expect_user(const char *name, uint32_t uid, uint32_t gid, size_t n_groups,
			const char *home)
{
	struct rt_user u = lookup_user(name);

	assert_int_equal(u.uid, uid);
	assert_int_equal(u.gid, gid);
	assert_int_equal(u.n_groups, n_groups);
	assert_int_equal(u.groups[0], gid);
	assert_string_equal(u.home, home);
	rt_user_fini(&u);
}

static void users_and_groups_are_looked_up_by_name_or_id(void **state)
{
	(void)state;
	expect_user("", 0, 0, 1, "/root");
	expect_user("app", 1000, 100, 3, "/home/app");
	expect_user("1000", 1000, 100, 3, "/home/app");
	/* A number is always an ID, even if the image has a user or group with that name. */
	expect_user("99", 99, 0, 1, "/");
	expect_user("app:98", 1000, 98, 1, "/home/app");
	expect_user("1234", 1234, 0, 1, "/");
	expect_user("app:video", 1000, 44, 1, "/home/app");
	expect_user("app:3", 1000, 3, 1, "/home/app");
	expect_user("app:", 1000, 100, 3, "/home/app");
	expect_user(":video", 0, 44, 1, "/root");
	expect_user("5", 5, 0, 1, "/"); /* this ID appears only in a comment */
	expect_user("short", 3, 4, 1, "/");
}

static void long_lines_and_excess_groups_are_ignored(void **state)
{
	/* The first line is one byte too long; the second just fits. */
	sw_autofree char *long_passwd_text =
		sw_asprintf("a:x:1:1:%04088d\na:x:2:2:%04087d\n", 0, 0);
	sw_auto(sw_buf) struct sw_buf long_group_text = SW_BUF_INIT(1 << 16);
	struct rt_user u;

	(void)state;
	for (int gid = 1; gid <= 1025; gid++)
		sw_buf_addf(&long_group_text, "g:x:%d:a\n", gid);
	assert_int_equal(
		rt_user_resolve("a", NULL, long_passwd_text, long_group_text.data, &u, NULL), 0);
	assert_int_equal(u.uid, 2);
	assert_int_equal(u.n_groups, 1024);
	rt_user_fini(&u);
}

static void supplementary_groups_are_added_once_and_unknown_names_are_refused(void **state)
{
	char *extra_groups[] = {(char *)"video", (char *)"audio", (char *)"77", NULL},
	     *unknown_group[] = {(char *)"x", NULL};
	struct rt_user u;
	struct sw_error err;

	(void)state;
	assert_int_equal(rt_user_resolve("app", extra_groups, passwd_text, group_text, &u, &err),
			 0);
	assert_int_equal(u.n_groups, 5);
	assert_int_equal(u.groups[3], 45);
	assert_int_equal(u.groups[4], 77);
	rt_user_fini(&u);
	assert_int_equal(rt_user_resolve("app", unknown_group, passwd_text, group_text, &u, &err),
			 SW_EINVAL);
	assert_int_equal(rt_user_resolve("bob", NULL, passwd_text, group_text, &u, &err),
			 SW_EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(users_and_groups_are_looked_up_by_name_or_id),
		cmocka_unit_test(long_lines_and_excess_groups_are_ignored),
		cmocka_unit_test(supplementary_groups_are_added_once_and_unknown_names_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
