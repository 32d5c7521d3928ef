// links: container
/*
 * Tests rt_path_locality, which determines whether a file in a container is on a network file
 * system. Reading such a file could block the event loop. Each case supplies a mount table in the
 * format of /proc/PID/mountinfo. The result RT_PATH_MAYBE_REMOTE means that the path itself is
 * local, but a symbolic link could lead to a network file system.
 */
#include "runtime/container/access.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#define ROOT_MOUNT "1 0 0:1 / / rw - overlay overlay rw\n"

static enum rt_locality classify_etc_passwd(const char *mountinfo)
{
	char text[1000];

	snprintf(text, sizeof text, "%s", mountinfo);
	return rt_path_locality("/etc/passwd", text);
}

static void files_on_network_file_systems_are_recognized(void **state)
{
	(void)state;
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT), RT_PATH_LOCAL);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "2 1 0:2 / /data rw - nfs4 server:/x rw\n"),
			 RT_PATH_MAYBE_REMOTE);
	assert_int_equal(
		classify_etc_passwd(ROOT_MOUNT "2 1 0:2 / /etc rw master:1 - nfs server:/x rw\n"),
		RT_PATH_REMOTE);
	assert_int_equal(
		classify_etc_passwd(ROOT_MOUNT "2 1 0:2 / /etc/passwd rw - fuse.sshfs x rw\n"),
		RT_PATH_REMOTE);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "2 1 0:2 / /etcetera rw - cifs x rw\n"),
			 RT_PATH_MAYBE_REMOTE);
	assert_int_equal(classify_etc_passwd("1 0 0:1 / / rw - nfs s:/x rw\n"), RT_PATH_REMOTE);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "2 1 0:2 / /var rw - 9p x rw\n"),
			 RT_PATH_MAYBE_REMOTE);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "2 1 0:2 / /etc rw - smb3 x rw\n"),
			 RT_PATH_REMOTE);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "2 1 0:2 / /etc rw - afs x rw\n"),
			 RT_PATH_REMOTE);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "2 1 0:2 / /etc rw - glusterfs x rw\n"),
			 RT_PATH_REMOTE);
	assert_int_equal(classify_etc_passwd("2 1 0:2 / /etc rw - nfs s:/x rw\n" ROOT_MOUNT),
			 RT_PATH_REMOTE);
	/* Incomplete lines are skipped. */
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "2 1 0:2 / /etc rw\n3 - nfs\n"),
			 RT_PATH_LOCAL);
	/* The innermost mount applies. If two have the same mount point, the later one wins. */
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT
					     "2 1 0:2 / /etc rw - nfs s:/x rw\n"
					     "3 2 8:1 /f /etc/passwd rw - ext4 /dev/sda1 rw\n"),
			 RT_PATH_MAYBE_REMOTE);
	assert_int_equal(classify_etc_passwd(
				 ROOT_MOUNT
				 "2 1 8:1 / /etc rw - ext4 x rw\n3 2 0:2 / /etc rw - ceph x rw\n"),
			 RT_PATH_REMOTE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(files_on_network_file_systems_are_recognized)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
