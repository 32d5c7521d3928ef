// links: base
/* Tests subnet parsing, overlap detection and the validation of address pools. */
#include "base/cidr.h"

#include "base/mem.h"
#include "base/str.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

static void subnets_are_parsed(void **state)
{
	static const struct {
		const char *text;
		uint32_t addr;
		unsigned prefix_len; /* 0 if the text is invalid */
	} cases[] = {
		{"10.0.0.0/8", 0x0a000000, 8},
		{"192.168.1.252/30", 0xc0a801fc, 30},
		{"10.0.0.0/7", 0, 0},
		{"10.0.0.0/31", 0, 0},
		{"10.0.0.0/", 0, 0},
		{"10.0.0.0", 0, 0},
		{"10.0.0.1/8", 0, 0},
		{"10.0.0/8", 0, 0},
		{"10.0.0.0/8/8", 0, 0},
		{"1111.1111.1111.1111/8", 0, 0},
		{"fd00::/8", 0, 0},
		{"/8", 0, 0},
		{"", 0, 0},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		struct sw_error err = {0};
		uint32_t addr = 0;
		unsigned prefix_len = 0;
		int rc = cidr_parse(cases[i].text, &addr, &prefix_len, &err);

		assert_int_equal(rc, cases[i].prefix_len != 0 ? 0 : SW_EINVAL);
		assert_int_equal(addr, cases[i].addr);
		assert_int_equal(prefix_len, cases[i].prefix_len);
		assert_true((err.msg[0] != 0) == (rc != 0));
	}
}

static void parse_errors_describe_the_expected_format(void **state)
{
	static const char *const texts[] = {"10.0.0.0", "10.0.0.0/x", "100.100.100.1000/8"};
	struct sw_error err;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(texts); i++) {
		assert_int_equal(cidr_parse(texts[i], &(uint32_t){0}, &(unsigned){0}, &err),
				 SW_EINVAL);
		assert_non_null(
			strstr(err.msg, "expected ADDRESS/PREFIX with a prefix length of 8 to 30"));
	}
}

static void overlap_is_symmetric(void **state)
{
	(void)state;
	assert_true(cidr_overlaps(0x0a000000, 8, 0x0a010000, 16));
	assert_true(cidr_overlaps(0x0a010000, 16, 0x0a000000, 8));
	assert_true(cidr_overlaps(0x0a010000, 16, 0x0a010000, 16));
	assert_false(cidr_overlaps(0x0a010000, 16, 0x0a020000, 16));
	assert_false(cidr_overlaps(0x0a000000, 8, 0x0b000000, 8));
}

static void invalid_undersized_or_overlapping_pools_are_refused(void **state)
{
	static const struct {
		const char *pools[3];
		unsigned subnet_size; /* the prefix length of each network's subnet */
		/* Part of the expected error, or NULL if the pools are valid. */
		const char *message;
	} cases[] = {
		{{"10.0.0.0/8"}, 20, NULL},
		{{"10.0.0.0/20"}, 20, NULL},
		{{"10.0.0.0/8"}, 8, NULL},
		{{"10.0.0.0/8"}, 30, NULL},
		{{"10.0.0.0/16", "10.1.0.0/16", "172.16.0.0/12"}, 24, NULL},
		{{"10.0.0.0/24"}, 20, "too small to hold a /20 subnet"},
		{{"10.0.0.0/16", "10.0.0.0/16"},
		 20,
		 "10.0.0.0/16 overlaps address pool 10.0.0.0/16"},
		{{"10.0.0.0/16", "172.16.0.0/12", "10.0.0.0/8"}, 20, "overlaps"},
		{{"10.0.0.0/8"}, 4, "subnet size 4: expected a prefix length of 8 to 30"},
		{{"10.0.0.0/8"}, 31, "subnet size 31"},
		{{"nonsense"}, 20, "address pool: subnet \"nonsense\""},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		struct sw_error err = {0};
		char *pools[3];
		size_t n = 0;

		for (; n < 3 && cases[i].pools[n] != NULL; n++)
			pools[n] = (char *)cases[i].pools[n];
		int rc = cidr_check_pools(pools, n, cases[i].subnet_size, &err);

		assert_int_equal(rc, cases[i].message == NULL ? 0 : SW_EINVAL);
		if (cases[i].message != NULL && strstr(err.msg, cases[i].message) == NULL)
			fail_msg("case %zu: %s", i, err.msg);
	}
}

static void every_pool_is_checked_against_every_other(void **state)
{
	char *pools[] = {(char *)"10.0.0.0/8", (char *)"11.0.0.0/24", (char *)"12.0.0.0/8",
			 (char *)"11.0.0.0/16"};
	struct sw_error err;

	(void)state;
	assert_int_equal(cidr_check_pools(pools, 3, 24, &err), 0);
	assert_int_equal(cidr_check_pools(pools, 3, 23, &err), SW_EINVAL);
	assert_int_equal(cidr_check_pools(pools, 4, 24, &err), SW_EINVAL);
	pools[1] = (char *)"11.0.0/24";
	assert_int_equal(cidr_check_pools(pools, 2, 24, &err), SW_EINVAL);
	assert_non_null(strstr(err.msg, "not an IPv4 address"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(subnets_are_parsed),
		cmocka_unit_test(parse_errors_describe_the_expected_format),
		cmocka_unit_test(overlap_is_symmetric),
		cmocka_unit_test(invalid_undersized_or_overlapping_pools_are_refused),
		cmocka_unit_test(every_pool_is_checked_against_every_other),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
