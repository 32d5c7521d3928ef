// links: base
// wraps: sw_write_file_nosync
/* Tests that a disk which hangs holds up no caller, and that it gets the latest contents afterward. */
#include "base/write_behind.h"

#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/types.h>

#include <cmocka.h>

static sem_t has_begun, may_write, has_written;
static char written[100];

int __wrap_sw_write_file_nosync(const char *path, const void *data, size_t n, mode_t mode,
				struct sw_error *err);
int __wrap_sw_write_file_nosync(const char *path, const void *data, size_t n, mode_t mode,
				struct sw_error *err)
{
	size_t len = strlen(written);

	(void)mode;
	(void)err;
	sem_post(&has_begun);
	sem_wait(&may_write);
	snprintf(written + len, sizeof written - len, "%s=%.*s ", path, (int)n, (const char *)data);
	sem_post(&has_written);
	return 0;
}

static void only_the_latest_change_waits_for_a_hanging_disk(void **state)
{
	(void)state;
	sem_init(&has_begun, 0, 0);
	sem_init(&may_write, 0, 0);
	sem_init(&has_written, 0, 0);
	assert_int_equal(sw_write_behind("a", "1", 1, NULL), 0);
	sem_wait(&has_begun);
	assert_int_equal(sw_write_behind("a", "2", 1, NULL), 0);
	assert_int_equal(sw_write_behind("a", "3", 1, NULL), 0);
	assert_int_equal(sw_write_behind("/dev/null/b", "4", 1, NULL), 0);
	sw_remove_behind("/dev/null/b");
	assert_int_equal(sw_write_behind("c", "", 64 << 20, NULL), SW_EFULL);
	for (int i = 0; i < 2; i++) {
		sem_post(&may_write);
		sem_wait(&has_written);
	}
	assert_string_equal(written, "a=1 a=3 ");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_the_latest_change_waits_for_a_hanging_disk),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
