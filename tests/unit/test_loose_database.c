// links: container
/* Tests which of a container's own files count as a database. */
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "runtime/container/loose_database.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <unistd.h>

/* Without a `text`, the file is a link to a directory that has a database. */
static bool is_found(const char *path, const char *text)
{
	char dir[] = "/tmp/test_loose_database.XXXXXX";
	struct sw_error err;

	assert_non_null(mkdtemp(dir));
	sw_autofree char *file = sw_asprintf("%s/upper%s", dir, path),
			 *parent = sw_path_resolve(file, ".."),
			 *outside = sw_asprintf("%s/host.db", dir);

	assert_int_equal(sw_mkdir_p(parent, 0700, &err), 0);
	assert_int_equal(sw_write_file_nosync(outside, "x", 1, 0600, &err), 0);
	if (text != NULL)
		assert_int_equal(sw_write_file_nosync(file, text, strlen(text), 0600, &err), 0);
	else
		assert_int_equal(symlink(dir, file), 0);
	sw_autostrv char **found =
		rt_files_find_databases(&(struct rt_files){.dir = dir}, 4, sw_mono_ms() + 60000);

	assert_int_equal(sw_remove_tree(dir, &err), 0);
	if (found != NULL)
		assert_string_equal(found[0], path);
	return found != NULL;
}

static void databases_are_found(void **state)
{
	(void)state;
	assert_true(is_found("/app/data/notes.db", "x"));
	assert_true(is_found("/usr/src/app/db.sqlite3", "x"));
	assert_true(is_found("/var/lib/postgresql/18/docker/PG_VERSION", "18"));
	assert_true(is_found("/dump.rdb", "x"));
}

static void scratch_and_links_are_not(void **state)
{
	(void)state;
	assert_false(is_found("/app/notes.txt", "x"));
	assert_false(is_found("/app/empty.db", ""));
	assert_false(is_found("/tmp/session.db", "x"));
	assert_false(is_found("/root/.cache/fonts.db", "x"));
	assert_false(is_found("/root/.mozilla/firefox/a/places.sqlite", "x"));
	assert_false(is_found("/var/lib/rpm/rpmdb.sqlite", "x"));
	assert_false(is_found("/app/link.db", NULL));
}

static void each_folder_counts_once(void **state)
{
	static const char *const paths[] = {"/dump.rdb", "/app/a.db", "/app/b.db", "/pg/PG_VERSION",
					    "/pg/base/1/PG_VERSION"};
	char dir[] = "/tmp/test_loose_database.XXXXXX";
	const struct rt_files files = {.dir = dir};
	struct sw_error err;

	(void)state;
	assert_non_null(mkdtemp(dir));
	for (size_t i = 0; i < SW_COUNT(paths); i++) {
		sw_autofree char *file = sw_asprintf("%s/upper%s", dir, paths[i]),
				 *parent = sw_path_resolve(file, "..");

		assert_int_equal(sw_mkdir_p(parent, 0700, &err), 0);
		assert_int_equal(sw_write_file_nosync(file, "x", 1, 0600, &err), 0);
	}
	sw_autostrv char **all = rt_files_find_databases(&files, 9, sw_mono_ms() + 60000);
	sw_autostrv char **two = rt_files_find_databases(&files, 2, sw_mono_ms() + 60000);

	assert_int_equal(sw_remove_tree(dir, &err), 0);
	assert_int_equal(sw_strv_len(all), 3);
	assert_true(sw_strv_has(all, "/dump.rdb") && sw_strv_has(all, "/pg/PG_VERSION"));
	assert_int_equal(sw_strv_len(two), 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(databases_are_found),
		cmocka_unit_test(scratch_and_links_are_not),
		cmocka_unit_test(each_folder_counts_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
