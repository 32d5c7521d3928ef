// links: container
/*
 * Tests the container runtime module (`rt`) without running real containers. The tests cover
 * recovering a container that exited while the agent was down, resetting a container before a
 * restart, and queuing operations. They share one fixture and run in order.
 */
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

#define CONTAINER_DIR "state/containers/web1"

static struct {
	char dir[40];
	uv_loop_t loop;
	struct img_store *images;
	struct vol_store *volumes;
	struct rt *rt;
	struct rt_container *exited_container;
	struct rt_exit exit_info;
	bool reset_done;
} fixture;

static char *fixture_path(const char *name)
{
	return sw_asprintf("%s/%s", fixture.dir, name);
}

static bool exists(const char *name)
{
	sw_autofree char *path = fixture_path(name);

	return sw_path_exists(path);
}

static void write_file(const char *name, const char *text)
{
	sw_autofree char *path = fixture_path(name);
	struct sw_error err;

	assert_int_equal(sw_write_file_nosync(path, text, strlen(text), 0600, &err), 0);
}

static void container_on_exit(struct rt_container *c, const struct rt_exit *e, void *ctx)
{
	(void)ctx;
	fixture.exited_container = c;
	fixture.exit_info = *e;
}

static void container_on_reset(struct rt_container *c, const struct sw_error *err, void *ctx)
{
	(void)ctx;
	assert_null(err);
	assert_ptr_equal(c, fixture.exited_container);
	fixture.reset_done = true;
}

/* Creates the directory of a container that exited with status 3 while no agent was running. */
static void make_exited_container(void)
{
	sw_autofree char *dir = fixture_path(CONTAINER_DIR),
			 *log_dir = fixture_path(CONTAINER_DIR "/log");
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	Pb__TaskSpec task = PB__TASK_SPEC__INIT;
	const struct rt_spec spec = {.id = "web1", .task = &task};
	struct rt_record record = {0};
	struct sw_error err;

	task.container = &container;
	assert_int_equal(sw_mkdir_p(log_dir, 0700, &err), 0);
	assert_int_equal(
		rt_record_from_spec(&record, &spec, /* log size */ 1000, /* log files */ 3, &err),
		0);
	record.volumes = sw_strv_add(record.volumes, "data");
	assert_int_equal(rt_record_save(dir, &record, &err), 0);
	rt_record_fini(&record);
	write_file(CONTAINER_DIR "/exit", "3 0 1234\n"); /* code, signal, time */
	write_file(CONTAINER_DIR "/shim.pid", "0\n");
	write_file(CONTAINER_DIR "/log/log", "a line\n");
}

static int setup(void **state)
{
	sw_autofree char *images_dir = NULL, *volumes_dir = NULL, *state_dir = NULL,
			 *run_dir = NULL;
	struct sw_error err;

	(void)state;
	if (geteuid() != 0) {
		printf("skipped: containers need root\n");
		exit(77); /* CTest's code for a skipped test */
	}
	strcpy(fixture.dir, "/tmp/test_container.XXXXXX");
	if (mkdtemp(fixture.dir) == NULL || uv_loop_init(&fixture.loop) != 0)
		return -1;
	images_dir = fixture_path("images");
	volumes_dir = fixture_path("volumes");
	state_dir = fixture_path("state");
	run_dir = fixture_path("run");
	make_exited_container();
	const struct rt_options options = {.state_dir = state_dir,
					   .run_dir = run_dir,
					   .runtime = "/bin/true",
					   .shim = "/bin/false",
					   .cgroup_parent = "/none",
					   .on_exit = container_on_exit};
	if (img_store_open(images_dir, &fixture.images, &err) != 0 ||
	    vol_store_open(volumes_dir, &fixture.volumes, &err) != 0)
		return -1;
	return rt_open(&fixture.loop, &options, fixture.images, fixture.volumes, &fixture.rt, &err);
}

/* There is no way to free fixture.rt, so the loop that it uses is left open. */
static int teardown(void **state)
{
	sw_autofree char *secrets_root = fixture_path("run/files");
	struct sw_error err;

	(void)state;
	img_store_close(fixture.images);
	vol_store_close(fixture.volumes);
	umount2(secrets_root, MNT_DETACH);
	return sw_remove_tree(fixture.dir, &err);
}

static void volumes_of_an_exited_container_are_still_in_use(void **state)
{
	sw_autostrv char **users = vol_list_containers(fixture.volumes, "data");

	(void)state;
	assert_true(sw_strv_has(users, "web1"));
}

static void a_reset_removes_the_exit_status_and_secrets_but_keeps_the_log(void **state)
{
	struct sw_error err;

	(void)state;
	while (fixture.exited_container == NULL)
		uv_run(&fixture.loop, UV_RUN_ONCE);
	assert_string_equal(rt_container_id(fixture.exited_container), "web1");
	assert_int_equal(fixture.exit_info.code, 3);
	assert_int_equal(fixture.exit_info.exited_at_ms, 1234);
	sw_autofree char *secrets_dir = fixture_path("run/files/web1");

	assert_int_equal(sw_mkdir_p(secrets_dir, 0700, &err), 0);
	assert_int_equal(rt_reset(fixture.exited_container, container_on_reset, NULL, &err), 0);
	while (!fixture.reset_done)
		uv_run(&fixture.loop, UV_RUN_ONCE);
	assert_ptr_equal(rt_find(fixture.rt, "web1"), fixture.exited_container);
	assert_int_equal(rt_state_of(fixture.exited_container), RT_EXITED);
	/* An old exit file would be mistaken for the next run's exit status. */
	assert_false(exists(CONTAINER_DIR "/exit"));
	assert_false(exists(CONTAINER_DIR "/shim.pid"));
	assert_true(exists(CONTAINER_DIR "/log/log"));
	assert_false(sw_path_exists(secrets_dir));
}

/* `ctx` points to the number of pending operations. */
static void operation_on_done(struct rt_container *c, const struct sw_error *err, void *ctx)
{
	(void)c;
	(void)err;
	--*(unsigned *)ctx;
}

/* Each queue limits how many of its operations run at once. */
static void operations_wait_while_their_queue_is_at_its_limit(void **state)
{
	Pb__ContainerSpec container = PB__CONTAINER_SPEC__INIT;
	Pb__TaskSpec task = PB__TASK_SPEC__INIT;
	struct rt_spec spec = {.id = "first", .image = "nginx", .task = &task};
	struct rt_container *first, *second;
	unsigned n_pending = 2;

	(void)state;
	task.container = &container;
	assert_int_equal(fixture.rt->queues[RT_QUEUE_FILE_SYSTEM].max_running, 64);
	assert_in_range(fixture.rt->queues[RT_QUEUE_RUNTIME].max_running, 2, 16);
	fixture.rt->queues[RT_QUEUE_RUNTIME].max_running = 1;
	/* A spec without a network namespace is refused. */
	assert_int_equal(rt_create(fixture.rt, &spec, operation_on_done, &n_pending, &first, NULL),
			 SW_EINVAL);
	spec.netns = "";
	assert_int_equal(rt_create(fixture.rt, &spec, operation_on_done, &n_pending, &first, NULL),
			 0);
	spec.id = "second";
	assert_int_equal(rt_create(fixture.rt, &spec, operation_on_done, &n_pending, &second, NULL),
			 0);
	assert_string_equal(rt_describe_current_op(first), "creating container");
	assert_string_equal(rt_describe_current_op(second),
			    "waiting for other containers to be created or removed");
	while (n_pending > 0)
		uv_run(&fixture.loop, UV_RUN_ONCE);
	assert_null(rt_describe_current_op(second));
	assert_null(rt_label(second, "task"));
	assert_int_equal(rt_exit_info(second)->code, 128);
	assert_string_equal(rt_exit_info(second)->reason, "no image named nginx on this node");
	assert_int_equal(rt_kill(second, 0, NULL), SW_EPRECOND);
}

static void secrets_are_kept_in_memory(void **state)
{
	sw_autofree char *secrets_root = fixture_path("run/files");
	struct statfs fs;

	(void)state;
	assert_int_equal(statfs(secrets_root, &fs), 0);
	assert_int_equal(fs.f_type, TMPFS_MAGIC);
}

static void getting_the_version_fails_if_the_oci_runtime_fails(void **state)
{
	char version[100];

	(void)state;
	assert_int_equal(rt_runtime_version("/bin/false", version, sizeof version, NULL),
			 SW_EPRECOND);
	assert_int_equal(rt_runtime_version("/bin/true", version, sizeof version, NULL), 0);
	assert_null(strchr(version, '\n'));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(volumes_of_an_exited_container_are_still_in_use),
		cmocka_unit_test(a_reset_removes_the_exit_status_and_secrets_but_keeps_the_log),
		cmocka_unit_test(operations_wait_while_their_queue_is_at_its_limit),
		cmocka_unit_test(secrets_are_kept_in_memory),
		cmocka_unit_test(getting_the_version_fails_if_the_oci_runtime_fails),
	};

	return cmocka_run_group_tests(tests, setup, teardown);
}
