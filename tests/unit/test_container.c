// links: container
/* Containers left by an earlier agent: how they exited, and how they are restarted. */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/container/container.h"
#include "runtime/container/container_internal.h"
#include "runtime/container/record.h"
#include "runtime/image/store.h"
#include "runtime/volume/volume.h"

#include <linux/magic.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cmocka.h>

#define FOLDER "state/containers/web1"

static struct {
	char dir[40];
	uv_loop_t loop;
	struct img_store *images;
	struct vol_store *volumes;
	struct rt *rt;
	struct rt_container *exited;
	struct rt_exit exit;
	bool reset_done;
} world;

static char *path_of(const char *name)
{
	return sw_asprintf("%s/%s", world.dir, name);
}

static bool exists(const char *name)
{
	sw_autofree char *path = path_of(name);

	return sw_path_exists(path);
}

static void write_file(const char *name, const char *text)
{
	sw_autofree char *path = path_of(name);
	struct sw_error err;

	assert_int_equal(sw_write_file_nosync(path, text, strlen(text), 0600, &err), 0);
}

static void container_on_exit(struct rt_container *c, const struct rt_exit *e, void *ctx)
{
	(void)ctx;
	world.exited = c;
	world.exit = *e;
}

static void container_on_reset(struct rt_container *c, const struct sw_error *err, void *ctx)
{
	(void)ctx;
	assert_null(err);
	assert_null(c);
	world.reset_done = true;
}

/* Creates the folder of a container that exited with status 3 while no agent was running. */
static void make_exited_container(void)
{
	sw_autofree char *dir = path_of(FOLDER), *log = path_of(FOLDER "/log");
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	Pb__TaskSpec task = PB__TASK_SPEC__INIT;
	const struct rt_spec spec = {.id = "web1", .task = &task};
	struct rt_record record = {0};
	struct sw_error err;

	task.container = &container;
	assert_int_equal(sw_mkdir_p(log, 0700, &err), 0);
	assert_int_equal(rt_record_from_spec(&record, &spec, 1000, 3, &err), 0);
	record.volumes = sw_strv_add(record.volumes, "data");
	assert_int_equal(rt_record_save(dir, &record, &err), 0);
	rt_record_fini(&record);
	write_file(FOLDER "/exit", "3 0 1234\n");
	write_file(FOLDER "/shim.pid", "0\n");
	write_file(FOLDER "/log/log", "a line\n");
}

static int setup(void **state)
{
	sw_autofree char *images = NULL, *volumes = NULL, *state_dir = NULL, *run_dir = NULL;
	struct sw_error err;

	(void)state;
	if (geteuid() != 0) {
		printf("skipped: containers need root\n");
		exit(77);
	}
	strcpy(world.dir, "/tmp/test_container.XXXXXX");
	if (mkdtemp(world.dir) == NULL || uv_loop_init(&world.loop) != 0)
		return -1;
	images = path_of("images");
	volumes = path_of("volumes");
	state_dir = path_of("state");
	run_dir = path_of("run");
	make_exited_container();
	const struct rt_options options = {.state_dir = state_dir,
					   .run_dir = run_dir,
					   .runtime = "/bin/true",
					   .shim = "/bin/false",
					   .cgroup_parent = "/none",
					   .on_exit = container_on_exit};
	if (img_store_open(images, &world.images, &err) != 0 ||
	    vol_open(volumes, &world.volumes, &err) != 0)
		return -1;
	return rt_open(&world.loop, &options, world.images, world.volumes, &world.rt, &err);
}

/* struct rt is never freed, so the loop stays open. */
static int teardown(void **state)
{
	sw_autofree char *files = path_of("run/files");
	struct sw_error err;

	(void)state;
	img_store_close(world.images);
	vol_close(world.volumes);
	umount2(files, MNT_DETACH);
	return sw_remove_tree(world.dir, &err);
}

static void volumes_of_an_exited_container_are_still_in_use(void **state)
{
	sw_autostrv char **users = vol_users(world.volumes, "data");

	(void)state;
	assert_true(sw_strv_has(users, "web1"));
}

static void a_reset_removes_the_exit_status_and_secrets_but_keeps_the_log(void **state)
{
	struct sw_error err;

	(void)state;
	while (world.exited == NULL)
		uv_run(&world.loop, UV_RUN_ONCE);
	assert_string_equal(rt_id(world.exited), "web1");
	assert_int_equal(world.exit.code, 3);
	assert_int_equal(world.exit.at_ms, 1234);
	sw_autofree char *secrets = path_of("run/files/web1");

	assert_int_equal(sw_mkdir_p(secrets, 0700, &err), 0);
	assert_int_equal(rt_reset(world.exited, container_on_reset, NULL, &err), 0);
	while (!world.reset_done)
		uv_run(&world.loop, UV_RUN_ONCE);
	assert_null(rt_find(world.rt, "web1"));
	/* An old exit file would be mistaken for the next run's exit status. */
	assert_false(exists(FOLDER "/exit"));
	assert_false(exists(FOLDER "/shim.pid"));
	assert_true(exists(FOLDER "/log/log"));
	assert_false(sw_path_exists(secrets));
}

static void count_operation(struct rt_container *c, const struct sw_error *err, void *ctx)
{
	(void)c;
	(void)err;
	--*(unsigned *)ctx;
}

static void operations_wait_for_a_free_slot(void **state)
{
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	Pb__TaskSpec task = PB__TASK_SPEC__INIT;
	struct rt_spec spec = {.id = "first", .image = "missing", .task = &task};
	struct rt_container *first, *second;
	unsigned pending = 2;

	(void)state;
	task.container = &container;
	assert_int_equal(world.rt->lanes[RT_LANE_FILES].max_running, 64);
	assert_in_range(world.rt->lanes[RT_LANE_RUNTIME].max_running, 2, 16);
	world.rt->lanes[RT_LANE_RUNTIME].max_running = 1;
	/* A container without a network is refused. */
	assert_int_equal(rt_create(world.rt, &spec, count_operation, &pending, &first, NULL),
			 SW_EINVAL);
	spec.netns = "";
	assert_int_equal(rt_create(world.rt, &spec, count_operation, &pending, &first, NULL), 0);
	spec.id = "second";
	assert_int_equal(rt_create(world.rt, &spec, count_operation, &pending, &second, NULL), 0);
	assert_string_equal(rt_activity(first), "creating container");
	assert_string_equal(rt_activity(second),
			    "waiting for other containers to be created or removed");
	while (pending > 0)
		uv_run(&world.loop, UV_RUN_ONCE);
	assert_null(rt_activity(second));
	assert_null(rt_label(second, "task"));
	assert_int_equal(rt_exit_of(second)->code, 128);
	assert_string_equal(rt_exit_of(second)->reason, "no image missing on this node");
	assert_int_equal(rt_kill(second, 0, NULL), SW_EPRECOND);
}

static void secrets_are_kept_in_memory(void **state)
{
	sw_autofree char *files = path_of("run/files");
	struct statfs fs;

	(void)state;
	assert_int_equal(statfs(files, &fs), 0);
	assert_int_equal(fs.f_type, TMPFS_MAGIC);
}

static void a_runtime_that_fails_has_no_version(void **state)
{
	char text[100];

	(void)state;
	assert_int_equal(rt_runtime_version("/bin/false", text, sizeof text, NULL), SW_EPRECOND);
	assert_int_equal(rt_runtime_version("/bin/true", text, sizeof text, NULL), 0);
	assert_null(strchr(text, '\n'));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(volumes_of_an_exited_container_are_still_in_use),
		cmocka_unit_test(a_reset_removes_the_exit_status_and_secrets_but_keeps_the_log),
		cmocka_unit_test(operations_wait_for_a_free_slot),
		cmocka_unit_test(secrets_are_kept_in_memory),
		cmocka_unit_test(a_runtime_that_fails_has_no_version),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
