// links: volume
/* Tests how a volume with only an image's files is told from one with data. */
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/volume/filling.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>
#include <stdlib.h>
#include <sys/xattr.h>

static char dir[] = "/tmp/filling-XXXXXX";
static struct vol_store *store;

static void run_in(const char *path, const char *script)
{
	sw_autofree char *command = sw_asprintf("mkdir -p %s && cd %s && %s", path, path, script);

	assert_int_equal(system(command), 0); // NOLINT(cert-env33-c): the scripts are this file's
}

static void only_a_change_of_files_is_a_write(void **state)
{
	static const struct {
		const char *script;
		bool is_filled, is_as_filled;
	} rows[] = {
		{"true", false, true},
		{"mkdir -p a/b && mkfifo pipe", false, true},
		{"touch marker", false, false},
		{"true", true, true},
		{"chmod -R go-r . && mkdir .cache", true, true},
		{"rm -r lib link", true, true},
		{"echo row >lib/new", true, false},
		{"echo b >lib/a.js", true, false},
		{"mv lib/a.js lib/b.js", true, false},
		{"cp -p lib/a.js old.js", true, false},
		{"rm link", true, false},
	};
	sw_autofree char *image = sw_asprintf("%s/image", dir);

	(void)state;
	if (setxattr(dir, "user.test", "", 0, 0) != 0)
		skip(); /* on such a file system, every filled volume counts as written */
	run_in(image,
	       "mkdir lib && echo a >lib/a.js && touch -d 2020-01-01 lib/a.js && ln -s lib link");
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *name = sw_asprintf("v%zu", i),
				 *data = vol_path(store, name, "_data");

		print_message("%s\n", rows[i].script);
		run_in(data, "true");
		if (rows[i].is_filled) {
			assert_int_equal(vol_populate(data, image, NULL), 0);
			vol_note_filling(store, name, image);
		}
		run_in(data, rows[i].script);
		assert_int_equal(vol_is_as_filled(store, name, UINT64_MAX), rows[i].is_as_filled);
	}
}

static void what_is_not_seen_counts_as_written(void **state)
{
	sw_autofree char *data = vol_path(store, "slow", "_data");

	(void)state;
	run_in(data, "mkdir empty");
	assert_true(vol_is_as_filled(store, "slow", UINT64_MAX));
	assert_false(vol_is_as_filled(store, "slow", /* deadline_ms */ 0));
	assert_false(vol_is_as_filled(store, "missing", UINT64_MAX));
}

static void an_empty_filling_is_remembered_unless_the_volume_has_options(void **state)
{
	sw_autofree char *image = sw_asprintf("%s/empty-image", dir);
	sw_autofree char *data = vol_path(store, "shared", "_data");

	(void)state;
	if (setxattr(dir, "user.test", "", 0, 0) != 0) {
		print_message("skipped: the file system has no extended attributes\n");
		skip();
	}
	run_in(image, "true");
	run_in(data, "true");
	assert_false(vol_was_filled(store, "shared"));
	vol_note_filling(store, "shared", image);
	assert_true(vol_was_filled(store, "shared"));
	assert_true(vol_is_as_filled(store, "shared", UINT64_MAX));
	run_in(data, "echo type=tmpfs >../options");
	assert_false(vol_was_filled(store, "shared"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_a_change_of_files_is_a_write),
		cmocka_unit_test(what_is_not_seen_counts_as_written),
		cmocka_unit_test(an_empty_filling_is_remembered_unless_the_volume_has_options),
	};

	if (mkdtemp(dir) == NULL || vol_store_open(dir, &store, NULL) != 0)
		return 1;
	int n_failed = cmocka_run_group_tests(tests, NULL, NULL);

	vol_store_close(store);
	return sw_remove_tree(dir, NULL) != 0 || n_failed != 0;
}
