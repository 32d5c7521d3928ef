// links: agent_task
/*
 * Tests how an agent detects that its disk is full. The disk is simulated, and there is no delay
 * between checks.
 */
#include "agent/task/disk.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/trouble.h"
#include "tests/unit/frozen_time.h"
#include "tests/unit/loop_time.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cmocka.h>

#define MB ((uint64_t)1 << 20)

static struct {
	uint64_t free_bytes, total_bytes;
	uint64_t used_bytes;
	uint64_t free_inodes, total_inodes;
	unsigned n_cleanups;
	bool unreadable;
} fake_disk = {.total_bytes = 100000 * MB, .used_bytes = 10 * MB};

/* ---- fakes for functions in the C library, libuv and the agent ---- */

int statvfs(const char *path, struct statvfs *s)
{
	(void)path;
	*s = (struct statvfs){.f_frsize = 1,
			      .f_blocks = fake_disk.total_bytes,
			      .f_bfree = fake_disk.total_bytes - fake_disk.used_bytes,
			      .f_bavail = fake_disk.free_bytes,
			      .f_files = fake_disk.total_inodes,
			      .f_favail = fake_disk.free_inodes};
	return fake_disk.unreadable ? -1 : 0;
}

/* Lists two fake containers, "a" and "b". Each container pointer really points to an ID string. */
void tasks_for_each_container(const struct tasks *tasks,
			      void (*cb)(const Pb__TaskAssignment *a, const struct rt_container *c,
					 void *arg),
			      void *arg)
{
	(void)tasks;
	cb(&(Pb__TaskAssignment){.service_name = "web", .task = &(Pb__Task){.slot = 1}},
	   (const struct rt_container *)"a", arg);
	cb(&(Pb__TaskAssignment){.service_name = "db", .task = &(Pb__Task){.slot = 0}},
	   (const struct rt_container *)"b", arg);
}

int tasks_describe(const struct tasks *tasks, uint64_t task_id, Pb__Container *ret,
		   struct sw_error *err)
{
	static Pb__TaskSpec spec = PB__TASK_SPEC__INIT;
	static Pb__Revision revision = {.task = &spec};

	(void)tasks, (void)task_id, (void)err;
	ret->revision = &revision;
	return 0;
}

const char *rt_container_id(const struct rt_container *c)
{
	return (const char *)c;
}

char *task_display_name(const Pb__TaskAssignment *a)
{
	return sw_strdup(a->service_name);
}

/* ---- the tests and their helpers ---- */

static void clean_up(void *arg)
{
	(void)arg;
	fake_disk.n_cleanups++;
}

static const struct sw_check_kind kind = {.phrase = "is full", .begin = disk_monitor_begin_check};

/* Returns the check's error, once any search has ended. */
static const char *check_with(uv_loop_t *loop, struct sw_check *c, uint64_t free_bytes)
{
	fake_disk.free_bytes = free_bytes;
	sw_check_begin(c);
	uv_run(loop, UV_RUN_DEFAULT);
	return c->error;
}

/* A large disk counts as full when less than 32 MB is free, and recovers when 64 MB is free. */
static void a_full_disk_recovers_only_when_64_mb_is_free(void **state)
{
	/*
	 * The loop and the monitor are never freed. They are static so that the leak sanitizer does
	 * not report them.
	 */
	static uv_loop_t loop;
	static struct sw_check c = {.kind = &kind};
	char dir[] = "/tmp/test_disk.XXXXXX";
	struct disk_monitor_env env = {
		.loop = &loop, .state_dir = dir, .hostname = "n1", .clean_up = clean_up};
	struct sw_error err;

	(void)state;
	assert_non_null(mkdtemp(dir));
	uv_loop_init(&loop);
	assert_int_equal(vol_store_open(dir, &env.volumes, &err), 0);
	c.part = disk_monitor_new(&env);
	assert_string_equal(check_with(&loop, &c, 32 * MB), "");
	assert_int_equal(fake_disk.n_cleanups, 1);
	fake_disk.unreadable = true;
	assert_string_equal(check_with(&loop, &c, 0), "");
	fake_disk.unreadable = false;
	assert_string_equal(check_with(&loop, &c, 32 * MB - 1), "the disk on node n1 is full");
	assert_string_equal(check_with(&loop, &c, 64 * MB - 1), "the disk on node n1 is full");
	assert_string_equal(check_with(&loop, &c, 64 * MB), "");
	vol_store_close(env.volumes);
	assert_int_equal(sw_remove_tree(dir, &err), 0);
}

static void the_disk_full_message_says_what_uses_the_most_space(void **state)
{
	/* Each row is {directory that receives a large file, part of the expected message}. */
	static const char *const rows[][2] = {
		{"containers/containers/a/upper/deep", "task web takes up"},
		{"containers/containers/b/log", "task db takes up"},
		{"volumes/old_db/_data", "volume old_db (not used by any task) takes up"},
		{"volumes/pgdata/_data", "task db (via volume pgdata) takes up"},
		{"containers/containers/a/log", "task web takes up"},
	};
	static char content[256 << 10];
	static uv_loop_t loop;
	char dir[] = "/tmp/test_disk.XXXXXX";
	sw_autofree char *volumes_dir = sw_asprintf("%s/volumes", mkdtemp(dir));
	sw_autofree char *sparse_dir = sw_asprintf("%s/sparse/_data", volumes_dir),
			 *sparse_file = sw_asprintf("%s/file", sparse_dir);
	struct disk_monitor_env env = {
		.loop = &loop, .state_dir = dir, .hostname = "n1", .clean_up = clean_up};
	static struct sw_check c = {.kind = &kind};

	(void)state;
	uv_loop_init(&loop);
	assert_int_equal(vol_store_open(volumes_dir, &env.volumes, NULL), 0);
	vol_mark_used(env.volumes, "pgdata", "b");
	sw_rand_secure_bytes(content, sizeof content); /* random data, which can't be compressed */
	/* A sparse file uses no space, whatever its apparent size. */
	assert_int_equal(sw_mkdir_p(sparse_dir, 0700, NULL), 0);
	assert_int_equal(sw_write_file_nosync(sparse_file, "", 0, 0600, NULL), 0);
	assert_int_equal(truncate(sparse_file, 100 * MB), 0);
	/* A disk this small counts as full when less than 10 MB is free, and recovers at 20 MB. */
	fake_disk.total_bytes = 320 * MB;
	c.part = disk_monitor_new(&env);
	assert_string_equal(check_with(&loop, &c, 10 * MB), "");
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *directory = sw_asprintf("%s/%s", dir, rows[i][0]),
				 *file = sw_asprintf("%s/file", directory);

		assert_int_equal(sw_mkdir_p(directory, 0700, NULL), 0);
		assert_int_equal(sw_write_file_nosync(file, content, sizeof content, 0600, NULL),
				 0);
		assert_non_null(strstr(check_with(&loop, &c, 9 * MB), rows[i][1]));
		assert_non_null(strstr(check_with(&loop, &c, 19 * MB), rows[i][1]));
		assert_string_equal(check_with(&loop, &c, 20 * MB), "");
		unlink(file);
	}
	fake_disk.total_inodes = 1000;
	assert_string_equal(check_with(&loop, &c, 300 * MB),
			    "the disk on node n1 is full (out of inodes)");
	vol_store_close(env.volumes);
	assert_int_equal(sw_remove_tree(dir, NULL), 0);
}

static const char *low_space_warning(void)
{
	static struct sw_trouble troubles[SW_TROUBLES_MAX];

	for (size_t i = sw_trouble_list(troubles); i-- > 0;)
		if (sw_streq(troubles[i].phrase, "is running out of disk space"))
			return troubles[i].detail;
	return "";
}

static void the_warning_says_how_to_get_the_space_back(void **state)
{
	static const struct {
		const char *directory, *advice;
		uint64_t used_bytes;
	} rows[] = {
		{"containers/containers/a/upper", "\"swarmctl service scale web=0\"", MB / 3},
		{"containers/containers/a/upper", "\"swarmctl service scale web=0\"", MB},
		{"containers/containers/b/upper", "remove the container or its service", MB / 3},
		{"volumes/pgdata/_data", "delete files in that volume", MB / 3},
		{"volumes/old_db/_data", "\"swarmctl stack data\"", MB / 3},
		{"volumes/old_db/_data",
		 "GB free. \"swarmctl node df n1\" lists what fills it, and how", 100 * MB},
	};
	static char content[256 << 10];
	static uv_loop_t loop;
	static struct sw_check c = {.kind = &kind};
	char dir[] = "/tmp/test_disk.XXXXXX";
	sw_autofree char *volumes_dir = sw_asprintf("%s/volumes", mkdtemp(dir));
	struct disk_monitor_env env = {
		.loop = &loop, .state_dir = dir, .hostname = "n1", .clean_up = clean_up};

	(void)state;
	uv_loop_init(&loop);
	assert_int_equal(vol_store_open(volumes_dir, &env.volumes, NULL), 0);
	vol_mark_used(env.volumes, "pgdata", "b");
	sw_rand_secure_bytes(content, sizeof content);
	fake_disk.total_bytes = 320 * MB;
	fake_disk.total_inodes = 0;
	c.part = disk_monitor_new(&env);
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *directory = sw_asprintf("%s/%s", dir, rows[i].directory),
				 *file = sw_asprintf("%s/file", directory);

		assert_int_equal(sw_mkdir_p(directory, 0700, NULL), 0);
		assert_int_equal(sw_write_file_nosync(file, content, sizeof content, 0600, NULL),
				 0);
		fake_disk.used_bytes = rows[i].used_bytes;
		assert_string_equal(check_with(&loop, &c, 300 * MB), "");
		assert_non_null(strstr(check_with(&loop, &c, 1), "is full"));
		if (strstr(low_space_warning(), rows[i].advice) == NULL)
			fail_msg("expected %s, got: %s", rows[i].advice, low_space_warning());
		assert_non_null(strstr(low_space_warning(), "\"swarmctl node df n1\""));
		unlink(file);
	}
	vol_store_close(env.volumes);
	assert_int_equal(sw_remove_tree(dir, NULL), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_full_disk_recovers_only_when_64_mb_is_free),
		cmocka_unit_test(the_disk_full_message_says_what_uses_the_most_space),
		cmocka_unit_test(the_warning_says_how_to_get_the_space_back),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
