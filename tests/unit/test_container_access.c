// links: container
/*
 * Tests rt_path_locality, which determines whether a file in a container is on a network file
 * system. Reading such a file could block the event loop. Each case supplies a mount table in the
 * format of /proc/PID/mounts. The result RT_PATH_MAYBE_REMOTE means that the path itself is
 * local, but a symbolic link could lead to a network file system.
 */
#include "runtime/container/access.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#define ROOT_MOUNT "overlay / overlay rw 0 0\n"

static enum rt_locality classify_etc_passwd(const char *mounts)
{
	char text[1000];

	snprintf(text, sizeof text, "%s", mounts);
	return rt_path_locality("/etc/passwd", text);
}

static void files_on_network_file_systems_are_recognized(void **state)
{
	(void)state;
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT), RT_PATH_LOCAL);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "server:/x /data nfs4 rw 0 0\n"),
			 RT_PATH_MAYBE_REMOTE);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "server:/x /etc nfs rw 0 0\n"),
			 RT_PATH_REMOTE);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "x /etc/passwd fuse.sshfs rw 0 0\n"),
			 RT_PATH_REMOTE);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "x /etcetera cifs rw 0 0\n"),
			 RT_PATH_MAYBE_REMOTE);
	assert_int_equal(classify_etc_passwd("s:/x / nfs rw 0 0\n"), RT_PATH_REMOTE);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "x /var 9p rw 0 0\n"),
			 RT_PATH_MAYBE_REMOTE);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "x /etc smb3 rw 0 0\n"), RT_PATH_REMOTE);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "x /etc afs rw 0 0\n"), RT_PATH_REMOTE);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "x /etc glusterfs rw 0 0\n"),
			 RT_PATH_REMOTE);
	assert_int_equal(classify_etc_passwd("s:/x /etc nfs rw 0 0\n" ROOT_MOUNT), RT_PATH_REMOTE);
	assert_int_equal(rt_path_locality("/my files/passwd",
					  (char[]){ROOT_MOUNT "s:/x /my\\040files nfs rw 0 0\n"}),
			 RT_PATH_REMOTE);
	/* Incomplete lines are skipped. */
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "nfs\n"), RT_PATH_LOCAL);
	/* The innermost mount applies. If two have the same mount point, the later one wins. */
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "s:/x /etc nfs rw 0 0\n"
							"/dev/sda1 /etc/passwd ext4 rw 0 0\n"),
			 RT_PATH_MAYBE_REMOTE);
	assert_int_equal(classify_etc_passwd(ROOT_MOUNT "x /etc ext4 rw 0 0\nx /etc ceph rw 0 0\n"),
			 RT_PATH_REMOTE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(files_on_network_file_systems_are_recognized)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
