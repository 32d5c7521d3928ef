// links: front
/* Tests shell-style word expansion in Dockerfiles, which must behave as it does in BuildKit. */
#include "base/buf.h"
#include "runtime/builder/front/shellpattern.h"
#include "runtime/builder/front/shellword.h"
#include "tests/unit/dockerfile_cases.h"

/* Looks up a variable in `ctx`, a JSON array of "NAME=VALUE" strings. The last match wins. */
static const char *get_env_var(void *ctx, const char *name)
{
	size_t i;
	json_t *entry;
	const char *found = NULL;

	json_array_foreach ((json_t *)ctx, i, entry) {
		const char *s = json_string_value(entry);
		size_t name_len = strlen(name);

		if (strncmp(s, name, name_len) == 0 && s[name_len] == '=')
			found = s + name_len + 1;
	}
	return found;
}

static void run_word_cases(const char *file, bool split_words)
{
	json_t *json = load_cases(file), *test_case;
	size_t i, k;

	json_array_foreach (json_object_get(json, "cases"), i, test_case) {
		json_t *env = json_object_get(test_case, "env"),
		       *expected = json_object_get(test_case, "words"), *item;
		struct bld_shell_options shell = {.get_var = get_env_var, .ctx = env};
		const char *input = string_field(test_case, "input");
		bool expect_ok = sw_streq(string_field(test_case, "expect"), "ok");
		struct sw_error err = {0};
		sw_autofree char *word = NULL;
		char **words = NULL;
		int rc;

		if (env == NULL)
			shell.ctx = json_object_get(json, "env");
		rc = split_words ? bld_shell_expand_words(&shell, input, &words, &err)
				 : bld_shell_expand(&shell, input, &word, &err);
		if ((rc == 0) != expect_ok)
			fail_msg("%s: %s returned %d (%s)", file, input, rc, err.msg);
		if (!expect_ok && string_field(test_case, "error_contains") != NULL)
			assert_non_null(strstr(err.msg, string_field(test_case, "error_contains")));
		if (expect_ok && !split_words && !sw_streq(word, string_field(test_case, "value")))
			fail_msg("%s: %s expanded to \"%s\", not \"%s\"", file, input, word,
				 string_field(test_case, "value"));
		if (expect_ok && split_words) {
			assert_int_equal(sw_strv_len(words), json_array_size(expected));
			json_array_foreach (expected, k, item)
				assert_string_equal(words[k], json_string_value(item));
		}
		sw_strv_free(words);
	}
	json_decref(json);
}

static void variables_in_words_are_expanded(void **state)
{
	(void)state;
	run_word_cases("shell-envvar.json", /* split_words */ false);
	run_word_cases("shell-modifiers.json", /* split_words */ false);
}

static void words_are_split(void **state)
{
	(void)state;
	run_word_cases("shell-words.json", /* split_words */ true);
}

/* Returns `ctx` as the value of every variable. */
static const char *get_same_value_for_any_var(void *ctx, const char *name)
{
	(void)name;
	return ctx;
}

static void words_are_expanded_according_to_the_options(void **state)
{
	static const struct {
		const char *text;
		const char *result; /* the expanded text, or the end of the error message */
		struct bld_shell_options shell;
	} rows[] = {
		{"$u ${u} ${u/a/b} ${u//a/b}",
		 "$u ${u} ${u/a/b} ${u//a/b}",
		 {.keep_unset_vars = true}},
		{"$z ${z} ${z/a/b}", "aa aa ba", {.keep_unset_vars = true}},
		{"\"\\a\\$\\\"\"", "\\a\\$\\\"", {.keep_escapes = true}},
		{"\"`$z\\$z\"", "$z\\aa", {.escape = '`'}},
		{"${z#a}\\b", "ab", {0}},
		{"<${u#a}${u/a/b}$é>", "<>", {0}},
		{"${star#\\*}", "b*", {0}},
		{"${wide#?} ${wide%?} ${wide/è/e} ${wide//?/.}", "अ€ éअ éअ€ ...", {0}},
		{"${z//x*/y} ${z//a/}", "aa ", {0}},
		{"${u?gone}", "u: gone", {0}},
		{"${empty:?blank}", "empty: blank", {0}},
		{"${empty:?}", "empty: is not allowed to be empty", {0}},
		{"${z", "missing '}'", {0}},
		{"${z:", "unsupported modifier (:) in substitution", {0}},
		{"${z:/a/b}", "unsupported modifier (:/) in substitution", {0}},
		{"'a", "matching single-quote", {0}},
		{"\"a\\", "matching double-quote", {0}},
	};
	json_t *env = json_pack("[ssss]", "z=aa", "empty=", "star=*b*", "wide=éअ€");

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		struct bld_shell_options shell = rows[i].shell;
		sw_autofree char *word = NULL;
		struct sw_error err;

		shell.get_var = get_env_var;
		shell.ctx = env;
		if (bld_shell_expand(&shell, rows[i].text, &word, &err) == 0)
			assert_string_equal(word, rows[i].result);
		else if (!sw_ends_with(err.msg, rows[i].result))
			fail_msg("%s: %s", rows[i].text, err.msg);
	}
	json_decref(env);
}

static void any_whitespace_character_separates_words(void **state)
{
	const struct bld_shell_options shell = {0};
	char **words;

	(void)state;
	assert_int_equal(bld_shell_expand_words(&shell, "a\tb\rc\bd $unset ", &words, NULL), 0);
	assert_int_equal(sw_strv_len(words), 3);
	assert_string_equal(words[2], "c\bd");
	sw_strv_free(words);
}

static void the_cost_of_pattern_matching_is_bounded(void **state)
{
	sw_autofree char *value = sw_asprintf("%5000s", ""), *result = NULL;
	sw_autofree char *pattern = sw_asprintf("x%s", value);

	(void)state;
	assert_int_equal(bld_pattern_trim(value, value, false, true, &result, NULL), SW_ETOOBIG);
	assert_int_equal(bld_pattern_replace(value, "?", value, true, &result, NULL), SW_ETOOBIG);
	assert_int_equal(bld_pattern_trim(value, pattern, false, true, &result, NULL), 0);
	free(result);
	/* A byte that is not valid UTF-8 counts as one character. */
	assert_int_equal(bld_pattern_replace("\xc3z", "?", ".", true, &result, NULL), 0);
	assert_string_equal(result, "..");
}

static void word_nesting_and_size_are_bounded(void **state)
{
	struct sw_buf b = SW_BUF_INIT(1 << 20);
	struct sw_error err;
	sw_autofree char *word = NULL;
	struct bld_shell_options shell = {0};

	(void)state;
	for (int i = 0; i < 1000; i++)
		sw_buf_add_str(&b, "${a:-");
	assert_int_equal(bld_shell_expand(&shell, sw_buf_str(&b), &word, &err), SW_ETOOBIG);
	sw_buf_reset(&b);
	/* Many substitutions in a row do not count as nesting. */
	for (int i = 0; i <= BLD_WORD_MAX_DEPTH; i++)
		sw_buf_add_str(&b, "${a}");
	assert_int_equal(bld_shell_expand(&shell, sw_buf_str(&b), &word, &err), 0);
	free(take_ptr(&word));
	sw_buf_reset(&b);
	sw_autofree char *long_value = sw_alloc(100001);
	memset(long_value, 'x', 100000);
	for (int i = 0; i < 100; i++)
		sw_buf_add_str(&b, "$a");
	shell.get_var = get_same_value_for_any_var;
	shell.ctx = long_value;
	assert_int_equal(bld_shell_expand(&shell, sw_buf_str(&b), &word, &err), SW_ETOOBIG);
	/* Matching a pathological pattern must finish. The result does not matter. */
	(void)!bld_shell_expand(&shell, "${a//*a*b*c*d*e*f*g*h*i*j*k/y}", &word, &err);
	sw_buf_fini(&b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(variables_in_words_are_expanded),
		cmocka_unit_test(words_are_split),
		cmocka_unit_test(words_are_expanded_according_to_the_options),
		cmocka_unit_test(any_whitespace_character_separates_words),
		cmocka_unit_test(the_cost_of_pattern_matching_is_bounded),
		cmocka_unit_test(word_nesting_and_size_are_bounded),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
