// links: agent_task log volume consensus
// wraps: readdir
/*
 * A record that can't be read is not an absent record. Each store gets one, and must not delete
 * or replace what it describes. A link to itself stands in for an I/O error: every access fails.
 */
#include "agent/task/records.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/consensus/disk_db.h"
#include "runtime/log/store.h"
#include "runtime/volume/volume.h"

#include <dirent.h>
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

static char *root;
static bool listing_fails;

struct dirent *__real_readdir(DIR *dir);
struct dirent *__wrap_readdir(DIR *dir);

struct dirent *__wrap_readdir(DIR *dir)
{
	if (!listing_fails)
		return __real_readdir(dir);
	errno = EIO;
	return NULL;
}

static int set_up(void **state)
{
	(void)state;
	root = sw_strdup("/tmp/test_unreadable.XXXXXX");
	return mkdtemp(root) == NULL;
}

static int tear_down(void **state)
{
	sw_autofree char *dir = take_ptr(&root);

	(void)state;
	listing_fails = false;
	return sw_remove_tree(dir, NULL);
}

/* Returns the path. */
static char *put_unreadable(const char *dir, const char *name)
{
	char *path = sw_asprintf("%s/%s", dir, name);

	assert_int_equal(sw_mkdir_p(dir, 0700, NULL), 0);
	assert_int_equal(symlink(name, path), 0);
	return path;
}

static void expect_untouched(const char *path)
{
	struct stat st;

	assert_true(lstat(path, &st) == 0 && S_ISLNK(st.st_mode));
}

static void a_task_is_not_discarded(void **state)
{
	sw_autofree char *path = put_unreadable(root, sw_id_format(5).text);
	struct sw_error err;
	unsigned n_damaged;

	(void)state;
	assert_int_equal(records_load(root, NULL, NULL, &n_damaged, &err), SW_EIO);
	assert_non_null(strstr(err.msg, path));
	expect_untouched(path);
}

static void a_kept_log_is_not_swept(void **state)
{
	sw_autofree char *dir =
		log_store_dir_of(root, &(struct log_owner){"shop_db", "shop", 1, 5});
	sw_autofree char *path = put_unreadable(dir, "log");

	(void)state;
	log_store_sweep(root,
			&(struct log_limits){.max_age_ms = 1000, .max_service_bytes = 1 << 20},
			NULL, 0);
	expect_untouched(path);
}

static void a_volume_is_not_taken_for_empty(void **state)
{
	(void)state;
	assert_true(vol_dir_is_empty(root));
	listing_fails = true;
	assert_false(vol_dir_is_empty(root));
}

static void a_raft_log_is_not_made_anew(void **state)
{
	sw_autofree char *path = sw_asprintf("%s/raft.db", root),
			 *twin = sw_asprintf("%s/twin", root);
	struct disk_db *db = NULL;
	struct sw_error err;
	struct stat st;

	(void)state;
	assert_int_equal(disk_db_open(root, &db, &err), 0);
	disk_db_close(db);
	assert_int_equal(link(path, twin), 0);
	listing_fails = true;
	assert_int_equal(disk_db_open(root, &db, &err), 0);
	disk_db_close(db);
	assert_true(stat(path, &st) == 0 && st.st_nlink == 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_task_is_not_discarded, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_kept_log_is_not_swept, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_volume_is_not_taken_for_empty, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_raft_log_is_not_made_anew, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
