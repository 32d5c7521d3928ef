// links: compose
/*
 * Tests the limits on a stack as a whole, such as the total number of YAML values in its files.
 * The loader keeps a counter for each total. Most tests preset a counter to a value near its limit,
 * so that a small file is enough to exceed the limit.
 */
#include "base/mem.h"
#include "base/str.h"
#include "cli/compose/load.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

/*
 * Pretends to read a file. For the stack file, a.yml, it returns the string that `arg` points to.
 * For any other path, it returns an env file with two variables.
 */
static int fake_read_file(void *arg, const char *path, size_t max, char **ret, size_t *ret_n,
			  struct sw_error *err)
{
	(void)max, (void)err;
	*ret = sw_strdup(sw_streq(path, "a.yml") ? arg : "A=1\nB=2\n");
	*ret_n = strlen(*ret);
	return 0;
}

/*
 * Loads `text`; `loader` supplies the initial values of the counters. Expects exactly one error,
 * which must contain `expected_error`. If `expected_error` is NULL, expects no error.
 */
static void expect_load(struct compose_loader loader, const char *text, const char *expected_error)
{
	const struct compose_options options = {.read = fake_read_file, .arg = (void *)text};
	sw_autofree char *report = NULL;
	char *paths[] = {"a.yml", NULL};
	struct yaml_node *root;

	loader.options = &options;
	loader.stack_name = "s";
	loader.pool = yaml_pool_new();
	loader.diag = diag_new();
	root = load_files(&loader, scope_new(&loader, NULL, "/w"), paths, NULL, NULL);
	if (root != NULL)
		resolve_all_service_environments(&loader, root);
	report = diag_render(loader.diag);
	if (diag_error_count(loader.diag) != (expected_error != NULL) ||
	    strstr(report, expected_error ?: "") == NULL)
		fail_msg("%s\nexpected %s\ngot %s", text, expected_error ?: "no error", report);
	loader_free_extends_cache(&loader);
	diag_free(loader.diag);
	yaml_pool_free(loader.pool);
	scope_free_all(&loader);
}

static struct compose_loader loader_with_room_for_values(size_t n)
{
	return (struct compose_loader){.n_values = YAML_VALUES_MAX - n};
}

static void inherited_values_are_counted_again_for_each_service(void **state)
{
	/* The file has 10 values; b inherits 4 from a, and c inherits 4 from b. */
	static const char text[] = "services: {a: {dns: [x, y]}, c: {extends: b}, b: {extends: a}}";

	(void)state;
	expect_load(loader_with_room_for_values(18), text, NULL);
	expect_load(loader_with_room_for_values(17), text, "the stack becomes too large here");
}

static void variables_from_env_files_count_as_values(void **state)
{
	static const char text[] = "services: {a: {env_file: e}}";

	(void)state;
	expect_load(loader_with_room_for_values(6), text, NULL);
	expect_load(loader_with_room_for_values(5), text,
		    "a.yml:1:26: the stack becomes too large here");
	expect_load(loader_with_room_for_values(6), "services: {a: {env_file: e, environment: {}}}",
		    "a.yml:1:42: the stack becomes too large here");
}

static void yaml_expansion_stops_at_the_first_value_over_the_limit(void **state)
{
	(void)state;
	expect_load(loader_with_room_for_values(1), "x-a: [a, b, c, d]",
		    "a.yml:1:13: the stack is too large after");
	expect_load(loader_with_room_for_values(0), "{x-a: a, x-b: b, x-c: c, <<: {}}",
		    "a.yml:1:15: the stack is too large after");
	expect_load(loader_with_room_for_values(2), "<<: [{}, {}, {}]",
		    "a.yml:1:10: merge keys (<<) are too numerous or nested too deeply");
}

static void no_more_files_are_read_once_the_total_size_exceeds_the_limit(void **state)
{
	static const char text[] = "services: {a: {env_file: e}}";
	const size_t max_initial_bytes_read = LOAD_BYTES_MAX - strlen(text);

	(void)state;
	expect_load((struct compose_loader){.bytes_read = max_initial_bytes_read}, text, NULL);
	expect_load((struct compose_loader){.bytes_read = max_initial_bytes_read + 1}, text,
		    "can't read /w/e: the files read so far already exceed 64 MB");
}

static void the_number_of_comparisons_during_merging_is_limited(void **state)
{
	/*
	 * Service b inherits two lists of two items, and adds "z" to both. Each inherited item is
	 * compared with "z" and then copied. A copy counts as 100 comparisons, so each of the four
	 * items costs 101, for a total of 404.
	 */
	static const char text[] = "services: {a: {dns: [x, y], cap_add: [x, y]}, "
				   "b: {extends: a, dns: [z], cap_add: [z]}}";

	(void)state;
	expect_load((struct compose_loader){.n_comparisons = LOAD_COMPARISONS_MAX - 404}, text,
		    NULL);
	expect_load((struct compose_loader){.n_comparisons = LOAD_COMPARISONS_MAX - 403}, text,
		    "too large to be merged (entries in this value: 1; entries in the value that "
		    "it overrides: 2)");
	expect_load((struct compose_loader){.n_comparisons = LOAD_COMPARISONS_MAX}, text,
		    "too large to be merged");
}

static void an_extends_chain_has_at_most_100_services(void **state)
{
	(void)state;
	for (int length = 100; length <= 101; length++) {
		sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(4096);

		sw_buf_add_str(&text, "services:\n");
		for (int i = 1; i < length; i++)
			sw_buf_addf(&text, "  s%d: {extends: s%d}\n", i, i + 1);
		sw_buf_addf(&text, "  s%d: {}\n", length);
		expect_load((struct compose_loader){0}, sw_buf_str(&text),
			    length > 100 ? "the \"extends\" chain has more than 100 services"
					 : NULL);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(inherited_values_are_counted_again_for_each_service),
		cmocka_unit_test(variables_from_env_files_count_as_values),
		cmocka_unit_test(yaml_expansion_stops_at_the_first_value_over_the_limit),
		cmocka_unit_test(no_more_files_are_read_once_the_total_size_exceeds_the_limit),
		cmocka_unit_test(the_number_of_comparisons_during_merging_is_limited),
		cmocka_unit_test(an_extends_chain_has_at_most_100_services),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
