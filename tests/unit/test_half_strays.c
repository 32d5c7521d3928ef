// links: proto
// with: ../agent/volume/standby/half_strays.c
/* Tests that a half whose record can't be read is reported, and outlasts the making of a new one. */
#include "agent/volume/standby/half_strays.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/trouble.h"

#include <glob.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#define HALF "disks/0000000000007"

static size_t count_alerts(void)
{
	struct sw_trouble troubles[SW_TROUBLES_MAX];

	half_report_strays("disks");
	return sw_trouble_list(troubles);
}

static void only_a_half_without_a_record_is_deleted(void **state)
{
	static const struct {
		const char *text, *link; /* the record is a file, or a symbolic link */
		size_t n_kept;
	} cases[] = {
		{"", NULL, 1},        {"\xff\xff", NULL, 1}, {NULL, "record", 1},
		{NULL, "nowhere", 1}, {NULL, ".", 1},        {NULL, NULL, 0},
	};
	char dir[] = "/tmp/test_half_strays.XXXXXX";

	(void)state;
	assert_non_null(mkdtemp(dir));
	assert_int_equal(chdir(dir), 0);
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		glob_t kept = {0};

		assert_int_equal(sw_mkdir_p(HALF, 0700, NULL), 0);
		assert_int_equal(sw_write_file_nosync(HALF "/data", "x", 1, 0600, NULL), 0);
		if (cases[i].text != NULL)
			assert_int_equal(sw_write_file_nosync(HALF "/record", cases[i].text,
							      strlen(cases[i].text), 0600, NULL),
					 0);
		if (cases[i].link != NULL)
			assert_int_equal(symlink(cases[i].link, HALF "/record"), 0);
		assert_int_equal(count_alerts(), cases[i].n_kept);
		assert_int_equal(half_clear_dir(HALF, NULL), 0);
		assert_false(sw_path_exists(HALF "/data"));
		glob(HALF ".kept-*/data", 0, NULL, &kept);
		assert_int_equal(kept.gl_pathc, cases[i].n_kept);
		globfree(&kept);
		assert_int_equal(count_alerts(), cases[i].n_kept);
		assert_int_equal(sw_remove_tree("disks", NULL), 0);
	}
	assert_int_equal(rmdir(dir), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_a_half_without_a_record_is_deleted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
