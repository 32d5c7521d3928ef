// links: image
/* Tests which errors cause a registry request to be retried, and how long the retry waits. */
#include "base/error.h"
#include "runtime/image/retry.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { NOW_MS = 1000 }; /* time stands still in these tests */

static void only_temporary_errors_are_retried(void **state)
{
	(void)state;
	/* The arguments are the HTTP status (0 if there was no response) and our error code. */
	assert_true(img_is_retryable_error(429, 0) && img_is_retryable_error(408, 0) &&
		    img_is_retryable_error(503, 0));
	assert_false(img_is_retryable_error(401, 0) || img_is_retryable_error(404, 0));
	assert_true(img_is_retryable_error(0, SW_EUNAVAIL));
	assert_false(img_is_retryable_error(0, SW_ECORRUPT));
}

static void a_delay_requested_by_the_registry_is_respected(void **state)
{
	struct img_retry retry;

	(void)state;
	img_retry_begin(&retry, NOW_MS);
	for (int i = 0; i < 2 * IMG_RETRY_ATTEMPTS_MAX; i++)
		assert_int_equal(
			img_retry_next_delay_ms(&retry, NOW_MS, /* retry_after_s */ 5, NULL), 5000);
	assert_int_equal(
		img_retry_next_delay_ms(&retry, NOW_MS, IMG_RETRY_TIMEOUT_MS / 1000 + 1, NULL), -1);
	assert_true(retry.requested_delay_too_long);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_temporary_errors_are_retried),
		cmocka_unit_test(a_delay_requested_by_the_registry_is_respected),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
