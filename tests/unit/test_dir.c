// links: base
/* Tests the directory lister. */
#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void names_are_sorted_by_byte_and_bounded(void **state)
{
	static const char *const sorted[] = {".hidden", "B", "a b", "\xc3\xa4"};
	char dir[] = "/tmp/test_dir.XXXXXX";
	sw_autostrv char **names = NULL, **too_many = NULL;

	(void)state;
	assert_non_null(mkdtemp(dir));
	sw_autoclose int fd = open(dir, O_PATH | O_DIRECTORY);

	for (size_t i = SW_COUNT(sorted); i-- > 0;)
		assert_int_equal(close(openat(fd, sorted[i], O_CREAT | O_WRONLY, 0600)), 0);
	assert_int_equal(sw_list_dir(fd, ".", SW_COUNT(sorted), &names), 0);
	assert_int_equal(sw_strv_len(names), SW_COUNT(sorted));
	for (size_t i = 0; i < SW_COUNT(sorted); i++)
		assert_string_equal(names[i], sorted[i]);
	assert_int_equal(sw_list_dir(fd, ".", SW_COUNT(sorted) - 1, &too_many), -E2BIG);
	assert_null(too_many[0]);
	assert_int_equal(sw_remove_tree(dir, NULL), 0);
}

static void a_failure_leaves_an_empty_list(void **state)
{
	sw_autostrv char **names = NULL;

	(void)state;
	assert_int_equal(sw_list_dir(AT_FDCWD, "/dev/null", SIZE_MAX, &names), -ENOTDIR);
	assert_null(names[0]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(names_are_sorted_by_byte_and_bounded),
		cmocka_unit_test(a_failure_leaves_an_empty_list),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
