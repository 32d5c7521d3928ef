// links: base
/*
 * Tests the parsers for numbers, hex, base64 and socket addresses. Also tests the helpers that
 * truncate text, validate an interface name and listen on a port.
 */
#include "base/listen.h"
#include "base/mem.h"
#include "base/str.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

static void a_number_must_be_in_range_and_have_no_extra_characters(void **state)
{
	static const char *const invalid[] = {"", "-", "1x", "1 ", " 1", "+1", "0x1", "11", "-6"};
	uint64_t u64 = 0;
	int64_t i64 = 0;

	(void)state;
	for (size_t k = 0; k < SW_COUNT(invalid); k++)
		if (sw_parse_u64(invalid[k], 10, &u64) || sw_parse_i64(invalid[k], -5, 10, &i64))
			fail_msg("\"%s\" was accepted", invalid[k]);
	assert_true(sw_parse_u64("010", 10, &u64) && u64 == 10);
	assert_true(sw_parse_i64("010", -5, 10, &i64) && i64 == 10);
	assert_true(sw_parse_i64("-5", -5, 10, &i64) && i64 == -5);
	assert_false(sw_parse_u64("-1", UINT64_MAX, &u64));
	assert_false(sw_parse_u64("18446744073709551616", UINT64_MAX, &u64));
	assert_false(sw_parse_i64("9223372036854775808", 0, INT64_MAX, &i64));
}

static void malformed_hex_and_base64_are_refused(void **state)
{
	uint8_t bytes[3];
	size_t n;

	(void)state;
	assert_true(sw_unhex("09afAF", 3, bytes));
	assert_memory_equal(bytes, "\x09\xaf\xaf", 3);
	assert_false(sw_unhex("0", 1, bytes));
	assert_false(sw_unhex("0g", 1, bytes));
	assert_false(sw_unhex("G0", 1, bytes));
	assert_false(sw_unhex("0/", 1, bytes) || sw_unhex("0:", 1, bytes) ||
		     sw_unhex("0@", 1, bytes));
	assert_null(sw_unbase64("YWJj\n", &n));
	assert_null(sw_unbase64("YQ=", &n));
	assert_null(sw_unbase64("Y!==", &n));
}

static void text_is_truncated_at_a_character_boundary(void **state)
{
	sw_autofree char *unchanged = sw_shorten("aä", 3), *truncated = sw_shorten("aä", 2);
	sw_autofree char *malformed = sw_shorten("\x80\x80\x80", 2);

	(void)state;
	assert_string_equal(unchanged, "aä");
	assert_string_equal(truncated, "a…");
	assert_string_equal(malformed, "…");
}

static void interface_names_must_be_short_and_safe_in_firewall_rules(void **state)
{
	(void)state;
	assert_true(sw_is_interface_name("enp0s31f6.10-_x"));
	assert_false(sw_is_interface_name("enp0s31f6.10-_xy"));
	assert_false(sw_is_interface_name("eth0\" drop"));
	assert_false(sw_is_interface_name(""));
}

static void a_listen_address_is_numeric_and_has_a_port(void **state)
{
	static const char *const invalid[] = {"10.0.0.1",     "10.0.0.1:65536", ":80",
					      "localhost:80", "[::11:80",       "x::1]:80"};
	struct sockaddr_storage parsed;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(invalid); i++)
		assert_int_equal(sw_parse_listen_address(invalid[i], &parsed, NULL), SW_EINVAL);
	assert_int_equal(sw_parse_listen_address("[::1]:65535", &parsed, NULL), 0);
	assert_int_equal(parsed.ss_family, AF_INET6);
}

static void a_listen_address_with_an_overlong_host_is_refused(void **state)
{
	sw_autofree char *address = sw_asprintf("%064d:80", 0);
	struct sockaddr_storage parsed;
	struct sw_error err;

	(void)state;
	assert_int_equal(sw_parse_listen_address(address, &parsed, &err), SW_EINVAL);
	assert_non_null(strstr(err.msg, "is not in the form address:port"));
}

static void a_listening_port_cannot_be_shared_but_can_be_reused_after_a_restart(void **state)
{
	sw_autoclose int fd = -1, second_fd = -1;
	sw_autofree char *address = NULL;
	int reusable = 0;

	(void)state;
	assert_int_equal(sw_listen_tcp("127.0.0.1:0", &fd, NULL), 0);
	address = sw_asprintf("127.0.0.1:%d", sw_socket_port(fd));
	assert_int_not_equal(sw_listen_tcp(address, &second_fd, NULL), 0);
	getsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &reusable, &(socklen_t){sizeof reusable});
	assert_true(reusable);
}

static void a_stale_errno_does_not_affect_parsing(void **state)
{
	(void)state;
	errno = ERANGE;
	assert_true(sw_parse_u64("1", 1, &(uint64_t){0}));
	errno = ERANGE;
	assert_true(sw_parse_i64("1", 1, 1, &(int64_t){0}));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_number_must_be_in_range_and_have_no_extra_characters),
		cmocka_unit_test(malformed_hex_and_base64_are_refused),
		cmocka_unit_test(text_is_truncated_at_a_character_boundary),
		cmocka_unit_test(interface_names_must_be_short_and_safe_in_firewall_rules),
		cmocka_unit_test(a_listen_address_is_numeric_and_has_a_port),
		cmocka_unit_test(a_listen_address_with_an_overlong_host_is_refused),
		cmocka_unit_test(
			a_listening_port_cannot_be_shared_but_can_be_reused_after_a_restart),
		cmocka_unit_test(a_stale_errno_does_not_affect_parsing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
