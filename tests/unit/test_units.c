// links: base
/*
 * Tests how the values in stack files and options are parsed and printed: durations, sizes, numbers
 * and commands.
 */
#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define INVALID INT64_MIN

struct row {
	const char *text;
	int64_t value;
};

static void check_rows(bool (*parse)(const char *, int64_t *), const struct row *rows, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		int64_t value = 0;
		bool valid = parse(rows[i].text, &value);

		if (valid != (rows[i].value != INVALID) || (valid && value != rows[i].value))
			fail_msg("unexpected result for \"%s\": valid=%d value=%lld", rows[i].text,
				 valid, (long long)value);
	}
}

static void durations_are_parsed_in_go_syntax(void **state)
{
	static const struct row rows[] = {
		{"0", 0},
		{"7ns", 7},
		{"1us", 1000},
		{"1µs", 1000}, /* the micro sign */
		{"1μs", 1000}, /* the Greek letter mu */
		{"+.25ms", 250000},
		{"-1.1s", -1100000000},
		{"1h2m3s", 3723000000000},
		{"", INVALID},
		{"-", INVALID},
		{"5", INVALID},
		{"1m5", INVALID},
		{"s", INVALID},
		{"1d", INVALID},
		{"1n", INVALID},
		{"3000000h", INVALID},
	};

	(void)state;
	check_rows(unit_parse_duration, rows, SW_COUNT(rows));
	assert_int_equal(unit_ns_to_ms(-1) + unit_ns_to_ms(0), 0);
	assert_int_equal(unit_ns_to_ms(1), 1);
	assert_int_equal(unit_ns_to_ms(2999999), 2);
}

static void durations_are_printed_in_go_syntax(void **state)
{
	static const char *const texts[] = {"0s",   "990ns", "1µs",     "1ms",    "1.05ms",   "1s",
					    "-10s", "1m0s",  "1m30.5s", "1h0m0s", "100h59m1s"};
	char text[40];
	int64_t ns;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(texts); i++) {
		assert_true(unit_parse_duration(texts[i], &ns));
		unit_format_duration(ns, text);
		assert_string_equal(text, texts[i]);
	}
}

static bool parse_binary_size(const char *text, int64_t *ret)
{
	return unit_parse_bytes(text, 1024, ret);
}

static void size_suffixes_are_powers_of_1024_or_1000(void **state)
{
	static const struct row rows[] = {
		{"5", 5},         {"5B", 5},         {"1.5k", 1536},    {"2 MiB", 2 << 20},
		{"1gB", 1 << 30}, {"1t", 1LL << 40}, {"1P", 1LL << 50}, {"9000p", INVALID},
		{"-1", INVALID},  {"k", INVALID},    {"1x", INVALID},   {"1kx", INVALID},
	};
	int64_t n;

	(void)state;
	check_rows(parse_binary_size, rows, SW_COUNT(rows));
	assert_true(unit_parse_bytes("2m", 1000, &n) && n == 2000000);
}

static void cpu_counts_are_parsed_without_rounding(void **state)
{
	static const struct row rows[] = {
		{"+2", 2000000000},
		{"-.07", -70000000},
		{"0.0000000010", 1},
		{"0.0000000011", INVALID},
		{"1.2.3", INVALID},
		{".", INVALID},
		{"1m", INVALID},
		{"10000000000", INVALID},
		{"18446744073709551617", INVALID},
	};

	(void)state;
	check_rows(unit_parse_nano_cpus, rows, SW_COUNT(rows));
}

static void integers_and_booleans_are_parsed_as_in_yaml(void **state)
{
	static const struct row rows[] = {
		{"0", 0},
		{"+1_000", 1000},
		{"-0x1f", -31},
		{"0X1F", 31},
		{"0o17", 15},
		{"0O17", 15},
		{"0440", 288},
		{"0b11", 3},
		{"0B11", 3},
		{"08", INVALID},
		{"0x", INVALID},
		{"0x+1", INVALID},
		{"0x0x1f", INVALID},
		{"++1", INVALID},
		{"1.0", INVALID},
		{"", INVALID},
		{"9223372036854775807", INT64_MAX},
		{"9223372036854775808", INVALID},
	};
	/* The words alternate between false and true. */
	static const char *const words[] = {"False", "True", "n", "Y", "NO", "yes", "off", "ON"};
	sw_autofree char *too_long = sw_asprintf("%080d", 1);
	int64_t number;
	bool value;

	(void)state;
	check_rows(unit_parse_int, rows, SW_COUNT(rows));
	assert_false(unit_parse_int(too_long, &number));
	for (size_t i = 0; i < SW_COUNT(words); i++)
		assert_true(unit_parse_bool(words[i], &value) && value == (i % 2 == 1));
	assert_false(unit_parse_bool("1", &value));
}

static void numbers_are_printed_as_in_docker(void **state)
{
	/* Each case has an input and its printed form, or "" if the input is invalid. */
	static const char *const cases[][2] = {
		{"1.50", "1.5"},        {"0x10", "16"}, {"1e3", "1000"},    {"+1E+2", "100"},
		{"-12.345", "-12.345"}, {"0.0", "0"},   {"1e-4", "0.0001"}, {"1.5e-5", "1.5e-05"},
		{"1e21", "1e+21"},      {"1e", ""},     {"1e3x", ""},       {"1.2.3", ""},
		{"1e999", ""},          {"inf", ""},
	};
	char text[64];
	double value;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++)
		assert_string_equal(unit_normalize_number(cases[i][0], text) ? text : "",
				    cases[i][1]);
	assert_true(unit_parse_float("0x10", &value) && value == 16);
	assert_false(unit_parse_float("x", &value));
}

static void commands_are_split_into_shell_words(void **state)
{
	static const char *const cases[][2] = {
		{" a\tb\r\nc ", "[a][b][c]"},
		{"a' 'b \"\"", "[a b][]"},
		{"a\\ b '\\' \"\\\"'\"", "[a b][\\][\"']"},
		{"a#b #c\nd", "[a#b][d]"},
		{"a\\", "[a\\]"},
		{"", ""},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(cases); i++) {
		sw_auto(sw_buf) struct sw_buf b = SW_BUF_INIT(100);
		char **words = split_shell_words(cases[i][0]);

		for (char **word = words; *word != NULL; word++)
			sw_buf_addf(&b, "[%s]", *word);
		assert_string_equal(sw_buf_str(&b), cases[i][1]);
		sw_strv_free(words);
	}
	assert_null(split_shell_words("a 'b"));
}

static void each_typo_adds_one_to_the_edit_distance(void **state)
{
	static const struct row rows[] = {
		{"image", 0},   {"imagge", 1}, {"imge", 1},  {"mage", 1},  {"imoge", 1},
		{"xximage", 2}, {"", 5},       {"iamge", 1}, {"miaeg", 2}, {"xiage", 2},
		{"mxage", 2},   {"imaeg", 1},  {"imgxe", 2}, {"imxae", 2},
	};
	sw_autofree char *too_long = sw_asprintf("%041d", 0);

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++)
		assert_int_equal(edit_distance(rows[i].text, "image"), rows[i].value);
	/* Words of more than 40 characters are not compared; their distance is always 100. */
	assert_int_equal(edit_distance("a", too_long), 100);
	assert_int_equal(edit_distance(too_long, "a"), 100);
	assert_int_equal(edit_distance(too_long + 1, too_long + 1), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(durations_are_parsed_in_go_syntax),
		cmocka_unit_test(durations_are_printed_in_go_syntax),
		cmocka_unit_test(size_suffixes_are_powers_of_1024_or_1000),
		cmocka_unit_test(cpu_counts_are_parsed_without_rounding),
		cmocka_unit_test(integers_and_booleans_are_parsed_as_in_yaml),
		cmocka_unit_test(numbers_are_printed_as_in_docker),
		cmocka_unit_test(commands_are_split_into_shell_words),
		cmocka_unit_test(each_typo_adds_one_to_the_edit_distance),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
