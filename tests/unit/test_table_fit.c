// links: cli_output
/* Tests how text and tables are fitted to a terminal. data/commands/screen.txt has whole commands. */
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/output/state_style.h"
#include "cli/output/table.h"
#include "cli/output/text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define PS_TABLE "table {{.Name}}\t{{.Image}}\t{{.Command}}\t{{.Status}}\t{{.Ports}}"
#define PS_ROWS                                                                              \
	"[{\"Name\": \"bookshop-storefront-1\", \"Image\": \"ghcr.io/acme/storefront:2.1\"," \
	"  \"Command\": \"\\\"\\\"\", \"Status\": \"Up 3 hours (healthy)\","                 \
	"  \"Ports\": \"0.0.0.0:80->80/tcp, 10.0.0.0:53->53/udp\"}]"

static char *fit(const char *rows_text, const char *format, unsigned width, bool has_color)
{
	const struct table_screen screen = {width, has_color, "--no-trunc"};
	sw_autojson json_t *rows = json_loads(rows_text, 0, NULL);
	struct sw_buf out = SW_BUF_INIT(1 << 16);
	struct sw_error err;

	assert_non_null(rows);
	assert_int_equal(table_render_for_screen(rows, format, NULL, &screen, &out, &err), 0);
	return sw_buf_take(&out);
}

static void expect_table(const char *rows_text, const char *format, unsigned width,
			 const char *expected)
{
	sw_autofree char *table = fit(rows_text, format, width, /* has_color */ false);

	assert_string_equal(table, expected);
}

/* The widths are those of glibc's wcwidth. */
static void width_counts_columns_and_not_bytes(void **state)
{
	static const struct {
		const char *text;
		size_t width;
	} rows[] = {{"", 0},        {"магазин", 7}, {"書店", 4}, {"서점", 4},
		    {"e\u0301", 1}, {"🚀", 2},       {"→…", 2},   {"\xe6\x9b", 2}};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++)
		assert_int_equal(text_width(rows[i].text), rows[i].width);
}

static void shortening_splits_no_character(void **state)
{
	static const struct {
		const char *text;
		size_t width;
		enum text_cut cut;
		const char *expected;
	} rows[] = {
		{"abcdef", 6, CUT_END, "abcdef"},    {"abcdef", 5, CUT_END, "abcd…"},
		{"abcdef", 5, CUT_START, "…cdef"},   {"abcdef", 4, CUT_MIDDLE, "a…ef"},
		{"abcdef", 1, CUT_MIDDLE, "…"},      {"書店書店", 4, CUT_END, "書…"},
		{"書店書店", 4, CUT_START, "…店"},   {"ae\u0301io", 3, CUT_END, "ae\u0301…"},
		{"ae\u0301io", 3, CUT_START, "…io"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autofree char *shown = text_shorten(rows[i].text, rows[i].width, rows[i].cut);

		assert_string_equal(shown, rows[i].expected);
	}
}

static void columns_give_way_in_order(void **state)
{
	(void)state;
	expect_table(PS_ROWS, PS_TABLE, 0,
		     "NAME                    IMAGE                         STATUS                 "
		     "PORTS\n"
		     "bookshop-storefront-1   ghcr.io/acme/storefront:2.1   Up 3 hours (healthy)   "
		     "0.0.0.0:80->80/tcp, 10.0.0.0:53->53/udp\n");
	expect_table(PS_ROWS, PS_TABLE, 89,
		     "NAME                   IMAGE                  STATUS                PORTS\n"
		     "bookshop-storefront-1  …/acme/storefront:2.1  Up 3 hours (healthy)  80->80,\n"
		     "                                                                    "
		     "10.0.0.0:53->53/udp\n");
	expect_table(PS_ROWS, PS_TABLE, 72,
		     "NAME                   STATUS                PORTS\n"
		     "bookshop-storefront-1  Up 3 hours (healthy)  80->80, 10.0.0.0:53->53/udp\n"
		     "(add --no-trunc for 1 more column)\n");
	expect_table(PS_ROWS, PS_TABLE, 34,
		     "NAME                   STATUS\n"
		     "bookshop-storefront-1  Up 3 hours\n"
		     "                       (healthy)\n"
		     "(add --no-trunc for 2 more\n"
		     "columns)\n");
	expect_table(PS_ROWS, PS_TABLE, 17,
		     "NAME\n"
		     "bookshop…efront-1\n"
		     "(add --no-trunc\n"
		     "for 3 more\n"
		     "columns)\n");
}

static void no_line_is_too_wide_and_a_name_is_cut_last(void **state)
{
	static const char name[] = "書店-storefront-1";
	sw_autofree char *rows = sw_asprintf(
		"[{\"Name\": \"%s\", \"Image\": \"書店/店:%060d\", \"Command\": \"🚀🚀🚀 go\","
		"\"Status\": \"Created (没有合适的节点没有合适的节点)\", \"Ports\": \"%050d\"}]",
		name, 1, 2);

	(void)state;
	for (unsigned width = 1; width <= 220; width++) {
		sw_autofree char *table = fit(rows, PS_TABLE, width, /* has_color */ false);
		sw_autostrv char **lines = sw_strv_split(table, '\n');

		for (char **line = lines; *line != NULL; line++)
			assert_in_range(text_width(*line), 0, width);
		assert_int_equal(strstr(table, name) != NULL, width >= text_width(name));
	}
}

static void wide_characters_keep_the_columns_aligned(void **state)
{
	(void)state;
	expect_table("[{\"Name\": \"書店書\", \"Node\": \"a\"}, {\"Name\": \"e\\u0301\", \"Node\": "
		     "\"b\"}]",
		     "table {{.Name}}\t{{.Node}}", 80,
		     "NAME     NODE\n"
		     "書店書   a\n"
		     "e\u0301        b\n");
}

static void a_table_without_rows_keeps_its_headers(void **state)
{
	(void)state;
	expect_table("[]", PS_TABLE, 80, "NAME   IMAGE   COMMAND   STATUS   PORTS\n");
}

static void the_only_escape_codes_are_the_colors_of_states(void **state)
{
	sw_autofree char *table =
		fit("[{\"Name\": \"Up \\u001b[2J\\t\\n\", \"Status\": \"Up \\u009b2J\\r\"}]",
		    "table {{.Name}}\t{{.Status}}", 80, /* has_color */ true);

	(void)state;
	assert_string_equal(table, "NAME        STATUS\n"
				   "Up ?[2J??   \033[32mUp ?2J?\033[0m\n");
}

static void a_state_has_the_color_of_its_meaning(void **state)
{
	static const struct {
		const char *text;
		enum style style;
	} rows[] = {
		{"Up 3 hours (healthy)", STYLE_GOOD},
		{"Up 3 hours (unhealthy)", STYLE_BAD},
		{"Up 1 second (health: starting)", STYLE_UNSETTLED},
		{"Up 3 hours (Paused)", STYLE_UNSETTLED},
		{"Exited (0) 1 second ago", STYLE_PLAIN},
		{"Exited (137) 1 second ago", STYLE_BAD},
		{"Restarting (1) 1 second ago", STYLE_BAD},
		{"Ready", STYLE_GOOD},
		{"Ready 1 second ago", STYLE_PLAIN}, /* a task that has yet to start */
		{"rolled back", STYLE_BAD},
		{"2/2", STYLE_GOOD},
		{"1/2", STYLE_UNSETTLED},
		{"0/2", STYLE_BAD},
		{"0/0", STYLE_PLAIN},
		{"0/1 (1/1 completed)", STYLE_PLAIN},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++)
		if (state_style(rows[i].text) != rows[i].style)
			fail_msg("\"%s\" has the style %d", rows[i].text,
				 state_style(rows[i].text));
}

static void expect_whole_table(unsigned width, const char *expected)
{
	sw_autojson json_t *rows =
		json_loads("[{\"Name\": \"db\", \"WrittenBy\": \"postgres:15\"}]", 0, NULL);
	sw_auto(sw_buf) struct sw_buf out = SW_BUF_INIT(1 << 16);
	struct sw_error err;

	assert_int_equal(
		table_render_whole(rows, "table {{.Name}}\t{{.WrittenBy}}", width, &out, &err), 0);
	assert_string_equal(sw_buf_str(&out), expected);
}

static void a_whole_table_becomes_paragraphs_on_a_narrow_screen(void **state)
{
	(void)state;
	expect_whole_table(0, "NAME      WRITTEN BY\ndb        postgres:15\n");
	expect_whole_table(21, "NAME      WRITTEN BY\ndb        postgres:15\n");
	expect_whole_table(20, "NAME: db\n  WRITTEN BY: postgres:15\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(width_counts_columns_and_not_bytes),
		cmocka_unit_test(shortening_splits_no_character),
		cmocka_unit_test(columns_give_way_in_order),
		cmocka_unit_test(no_line_is_too_wide_and_a_name_is_cut_last),
		cmocka_unit_test(a_whole_table_becomes_paragraphs_on_a_narrow_screen),
		cmocka_unit_test(wide_characters_keep_the_columns_aligned),
		cmocka_unit_test(a_table_without_rows_keeps_its_headers),
		cmocka_unit_test(the_only_escape_codes_are_the_colors_of_states),
		cmocka_unit_test(a_state_has_the_color_of_its_meaning),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
