// links: agent_volume
/* Tests when a standby is updated next. */
#include "agent/volume/standby/pace.h"
#include "base/error.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { MINUTE_MS = 60000, HOUR_MS = 60 * MINUTE_MS };

static void a_pause_that_is_too_long_backs_off_until_an_update_succeeds(void **state)
{
	static const uint64_t minutes[] = {2, 4, 8, 16, 32, 60, 60};
	unsigned n = 0;

	(void)state;
	for (size_t i = 0; i < sizeof minutes / sizeof *minutes; i++)
		assert_int_equal(pace_next_update_ms(MINUTE_MS, 0, SW_ETIMEOUT, &n),
				 minutes[i] * MINUTE_MS);
	assert_int_equal(pace_next_update_ms(MINUTE_MS, 1000, 0, &n), MINUTE_MS - 1000);
	assert_int_equal(pace_next_update_ms(MINUTE_MS, 0, SW_EFULL, &n), 2 * MINUTE_MS);
}

static void it_is_never_repeated_sooner_than_the_period(void **state)
{
	unsigned n = 0;

	(void)state;
	for (int i = 0; i < 100; i++)
		assert_int_equal(pace_next_update_ms(5ULL * HOUR_MS, 0, SW_ETIMEOUT, &n),
				 5ULL * HOUR_MS);
}

static void a_lost_connection_is_tried_again_soon(void **state)
{
	unsigned n = 0;

	(void)state;
	assert_int_equal(pace_next_update_ms(HOUR_MS, 0, SW_EUNAVAIL, &n), 30000);
	assert_int_equal(pace_next_update_ms(1000, 0, SW_EUNAVAIL, &n), 1000);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_pause_that_is_too_long_backs_off_until_an_update_succeeds),
		cmocka_unit_test(it_is_never_repeated_sooner_than_the_period),
		cmocka_unit_test(a_lost_connection_is_tried_again_soon),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
