// links: tar
/*
 * Tests how the helper program swarm-tar confines itself to limit the damage that a malicious
 * archive can do. The restrictions depend on the job: unpacking an image layer, or copying into or
 * out of a container. Forbidden system calls fail with ENOSYS.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/tar/tar.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cmocka.h>

static char root_dir[64];

/*
 * Runs `action` in a confined process. Returns 0 if the action succeeds, errno if the action fails,
 * or 255 if the process can't be confined.
 */
static int run_confined(enum tar_job job, int (*action)(void))
{
	int status;
	pid_t pid = fork();

	if (pid == 0) {
		struct sw_error err;
		int fd = open(root_dir, O_PATH | O_DIRECTORY);

		dup2(fd, TAR_ROOT_FD);
		if (tar_confine(job, &err) != 0) {
			dprintf(2, "%s\n", err.msg);
			_exit(255);
		}
		_exit(action() == 0 ? 0 : errno);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFEXITED(status));
	return WEXITSTATUS(status);
}

static int write_layer_entries(void)
{
	int fd = open("/file", O_WRONLY | O_CREAT, 0600);

	if (fd < 0 || write(fd, "x", 1) != 1 || fchown(fd, 1000, 1000) != 0)
		return -1;
	if (mkdir("/dir", 0755) != 0 || mknod("/whiteout", S_IFCHR, 0) != 0)
		return -1;
	return setxattr("/dir", "trusted.overlay.opaque", "y", 1, 0);
}

static int create_and_open_device(void)
{
	return mknod("/null", S_IFCHR | 0600, makedev(1, 3)) == 0 && open("/null", O_RDWR) >= 0
		       ? 0
		       : -1;
}

static int mount_proc(void)
{
	return mount("proc", "/dir", "proc", 0, NULL);
}

static int change_root(void)
{
	return chroot("/dir");
}

static int run_program(void)
{
	return execl("/file", "file", NULL);
}

static int create_namespace(void)
{
	return unshare(CLONE_NEWUSER);
}

static int open_socket(void)
{
	return socket(AF_INET, SOCK_STREAM, 0) >= 0 ? 0 : -1;
}

static int write_file(void)
{
	return open("/written", O_WRONLY | O_CREAT, 0600) >= 0 ? 0 : -1;
}

static void files_can_be_written_when_unpacking_or_copying_into_a_container(void **state)
{
	(void)state;
	assert_int_equal(run_confined(TAR_JOB_UNPACK, write_layer_entries), 0);
	assert_int_equal(run_confined(TAR_JOB_COPY_IN, write_file), 0);
}

static void no_job_can_make_dangerous_system_calls(void **state)
{
	static int (*const actions[])(void) = {mount_proc, change_root, run_program,
					       create_namespace, open_socket};

	(void)state;
	for (enum tar_job job = TAR_JOB_UNPACK; job <= TAR_JOB_COPY_OUT; job++)
		for (size_t i = 0; i < SW_COUNT(actions); i++)
			assert_int_equal(run_confined(job, actions[i]), ENOSYS);
}

static void the_unpack_job_can_create_devices_but_not_open_them(void **state)
{
	(void)state;
	assert_int_equal(run_confined(TAR_JOB_UNPACK, create_and_open_device), EACCES);
}

static int setup(void **state)
{
	(void)state;
	if (geteuid() != 0) {
		printf("skipped: not root\n");
		exit(77); /* CTest's code for a skipped test */
	}
	snprintf(root_dir, sizeof root_dir, "/tmp/test_confine.XXXXXX");
	return mkdtemp(root_dir) == NULL;
}

static int teardown(void **state)
{
	struct sw_error err;

	(void)state;
	return sw_remove_tree(root_dir, &err);
}

static int map_executable_memory(void)
{
	return mmap(NULL, 1, PROT_READ | PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) ==
	       MAP_FAILED;
}

static int change_owner(void)
{
	return chown("/", 1, 1);
}

static int set_overlay_opaque_xattr(void)
{
	return setxattr("/", "trusted.overlay.opaque", "y", 1, 0);
}

static void each_job_has_only_the_privileges_that_it_needs(void **state)
{
	(void)state;
	assert_int_equal(run_confined(TAR_JOB_UNPACK, map_executable_memory), ENOSYS);
	assert_int_equal(run_confined(TAR_JOB_COPY_IN, set_overlay_opaque_xattr), EPERM);
	assert_int_equal(run_confined(TAR_JOB_COPY_OUT, change_owner), EPERM);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(files_can_be_written_when_unpacking_or_copying_into_a_container),
		cmocka_unit_test(no_job_can_make_dangerous_system_calls),
		cmocka_unit_test(the_unpack_job_can_create_devices_but_not_open_them),
		cmocka_unit_test(each_job_has_only_the_privileges_that_it_needs),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
