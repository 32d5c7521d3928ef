// links: rpc
#include "base/mem.h"
#include "proto/rpc/internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static void anonymous_ipv6_callers_are_counted_by_their_subnet(void **state)
{
	static const char *const rows[][2] = {
		{"192.0.2.1:5", "192.0.2.1"},
		{"[2001:db8:0:1::1]:5", "2001:db8:0:1::"},
		{"[2001:db8:0:1:ffff:2:3:4]:6", "2001:db8:0:1::"},
		{"[2001:db8:0:2::1]:5", "2001:db8:0:2::"},
		{"unix", "unix"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct address_source source = address_source_of(rows[i][0]);

		assert_string_equal(source.text, rows[i][1]);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(anonymous_ipv6_callers_are_counted_by_their_subnet),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
