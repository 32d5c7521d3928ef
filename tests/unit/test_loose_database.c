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
	sw_autofree char *found =
		rt_files_find_database(&(struct rt_files){.dir = dir}, sw_mono_ms() + 60000);

	assert_int_equal(sw_remove_tree(dir, &err), 0);
	if (found != NULL)
		assert_string_equal(found, path);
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

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(databases_are_found),
		cmocka_unit_test(scratch_and_links_are_not),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
