// links: container
/* Tests starting a container through crun's FIFO. A child process plays the waiting container. */
#include "base/fs.h"
#include "runtime/container/crun.h"

#include <fcntl.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#define FIFO "root/id/exec.fifo"

static char dir[32];

static int setup(void **state)
{
	(void)state;
	strcpy(dir, "/tmp/test-crun-XXXXXX");
	return mkdtemp(dir) != NULL && chdir(dir) == 0 ? sw_mkdir_p("root/id", 0700, NULL) : -1;
}

static int teardown(void **state)
{
	(void)state;
	return chdir("/") ?: sw_remove_tree(dir, NULL);
}

static void a_waiting_process_gets_its_byte_and_the_fifo_goes(void **state)
{
	int fd, status;
	char byte;
	pid_t pid;

	(void)state;
	assert_int_equal(mkfifo(FIFO, 0600), 0);
	fd = open(FIFO, O_RDONLY | O_NONBLOCK);
	pid = fork();
	if (pid == 0)
		_exit(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 60000) != 1 ||
		      read(fd, &byte, 1) != 1);
	close(fd);
	assert_true(rt_crun_release("root", "id"));
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
	assert_false(sw_path_exists(FIFO));
}

static void anything_else_is_left_to_crun(void **state)
{
	struct stat st;

	(void)state;
	assert_false(rt_crun_release("root", "id")); /* there is no FIFO */

	assert_int_equal(mkfifo(FIFO, 0600), 0);
	assert_false(rt_crun_release("root", "id")); /* the process has died */
	assert_int_equal(unlink(FIFO), 0);

	assert_int_equal(sw_write_file_nosync(FIFO, "", 0, 0600, NULL), 0);
	assert_false(rt_crun_release("root", "id"));
	assert_int_equal(stat(FIFO, &st), 0);
	assert_int_equal(st.st_size, 0);
}

static void crun_is_known_by_the_name_of_its_file(void **state)
{
	(void)state;
	assert_true(rt_is_crun("crun"));
	assert_true(rt_is_crun("/opt/crun-1.21"));
	assert_false(rt_is_crun("/opt/crun/runc"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_waiting_process_gets_its_byte_and_the_fifo_goes,
						setup, teardown),
		cmocka_unit_test_setup_teardown(anything_else_is_left_to_crun, setup, teardown),
		cmocka_unit_test(crun_is_known_by_the_name_of_its_file),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
