// links: manager
/* Tests the manager's cache of time zones, which are read from the host's tzdata. */
#include "base/fs.h"
#include "manager/internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void valid_zones_are_loaded_once_and_invalid_ones_are_refused(void **state)
{
	static struct manager m;
	const struct sw_zone *zone;

	(void)state;
	if (!sw_path_exists("/usr/share/zoneinfo/Etc/UTC"))
		skip();
	zone = time_zone_cache_get(&m, "Etc/UTC");
	assert_non_null(zone);
	assert_ptr_equal(time_zone_cache_get(&m, "Etc/UTC"), zone);
	assert_null(time_zone_cache_get(&m, "../zoneinfo/Etc/UTC"));
	assert_null(time_zone_cache_get(&m, "Etc/Nowhere"));
	/* This file exists in tzdata, but is not a zone. */
	assert_null(time_zone_cache_get(&m, "leapseconds"));
	time_zone_cache_close(&m);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(valid_zones_are_loaded_once_and_invalid_ones_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
