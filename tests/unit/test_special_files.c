// links: build
/*
 * Tests that special files in an image are never opened. An image may contain a device node where a
 * regular file is expected, and merely opening a device can affect the host. FIFOs stand in for
 * devices here, and inotify shows whether they were opened.
 */
#include "base/fs.h"
#include "base/mem.h"
#include "runtime/builder/root.h"
#include "runtime/container/access.h"
#include "runtime/container/container_internal.h"
#include "runtime/container/rootfs.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/inotify.h>

#include <cmocka.h>

static char root_dir[64];
static int inotify_fd;

static bool fifo_was_opened(void)
{
	char events[4096];

	return read(inotify_fd, events, sizeof events) > 0;
}

static int setup(void **state)
{
	(void)state;
	snprintf(root_dir, sizeof root_dir, "/tmp/test_special_files.XXXXXX");
	assert_non_null(mkdtemp(root_dir));
	assert_int_equal(chdir(root_dir) ?: mkdir("etc", 0755) ?: mkfifo("etc/passwd", 0644), 0);
	inotify_fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
	assert_true(inotify_add_watch(inotify_fd, "etc/passwd", IN_OPEN) >= 0);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	close(inotify_fd);
	return chdir("/") ?: sw_remove_tree(root_dir, NULL);
}

/*
 * The code under test inspects files with O_PATH, which does not really open them. On older
 * kernels, inotify reports an IN_OPEN event anyway, so the tests can't work there.
 */
static void skip_unless_inotify_ignores_o_path(void)
{
	close(open("etc/passwd", O_PATH | O_CLOEXEC));
	if (fifo_was_opened())
		skip();
	close(open("etc/passwd", O_RDONLY | O_NONBLOCK | O_CLOEXEC));
	assert_true(fifo_was_opened());
}

static void preparing_a_container_opens_no_special_file(void **state)
{
	Pb__ContainerSpec c = PB__CONTAINER_SPEC__INIT;
	Pb__TaskSpec task = PB__TASK_SPEC__INIT;
	struct img_image image = {.layer_dirs = (char *[]){root_dir, NULL},
				  .config.cmd = (char *[]){"x", NULL}};
	const struct rt_spec spec = {.id = "task", .task = &task, .netns = ""};
	const struct rt_bundle_args args = {.spec = &spec,
					    .dir = "container",
					    .shim = "/shim",
					    .cgroup_parent = "/swarm",
					    .image = &image};
	sw_autofree char *overlay_options = NULL;
	struct sw_error err;

	(void)state;
	skip_unless_inotify_ignores_o_path();
	task.container = &c;
	assert_int_equal(rt_prepare_bundle(&args, &overlay_options, &err), 0);
	assert_false(fifo_was_opened());
}

static void a_build_opens_no_special_file(void **state)
{
	sw_autofree char *text = NULL;
	struct bld_root root;

	(void)state;
	skip_unless_inotify_ignores_o_path();
	assert_int_equal(bld_root_open_dir(root_dir, &root, NULL), 0);
	text = bld_root_read_text(&root, "/etc/passwd");
	bld_root_close(&root, NULL);
	assert_string_equal(text, "");
	assert_false(fifo_was_opened());
}

static void reading_from_a_container_opens_no_special_file(void **state)
{
	const struct rt_container c = {.pid = getpid()};
	sw_autofree char *text = NULL;
	sw_autoclose int root_fd = -1;

	(void)state;
	skip_unless_inotify_ignores_o_path();
	root_fd = open(root_dir, O_PATH | O_CLOEXEC);
	text = rt_container_read_file(&c, root_fd, "/etc/passwd");
	assert_string_equal(text, "");
	assert_false(fifo_was_opened());
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(preparing_a_container_opens_no_special_file, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_build_opens_no_special_file, setup, teardown),
		cmocka_unit_test_setup_teardown(reading_from_a_container_opens_no_special_file,
						setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
