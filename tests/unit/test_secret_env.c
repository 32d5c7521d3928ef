// links: proto
// with: lib/msg_text.c
/* Tests which variables a secret gives, and which secrets are refused (proto/container/secret_env.h). */
#include "proto/container/secret_env.h"

#include "base/buf.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "tests/lib/msg_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#define MARKER      "Qz7marker"
#define AS_FILE     "secret s can't be read as an env file: "
#define AS_KEY      "secret s can't be the variable KEY: "
#define BYTES(text) text, sizeof(text) - 1

static struct sw_error err;

/* `use` holds more fields of the FileRef. */
static int add(struct secret_env *env, const char *use, const char *data, size_t len)
{
	sw_automsg Pb__FileRef *ref =
		msg_text_read(&pb__file_ref__descriptor, "name: s as_env: true");
	Pb__SecretSpec secret = PB__SECRET_SPEC__INIT;

	msg_text_edit(ref, use);
	secret.data = (ProtobufCBinaryData){len, (uint8_t *)data};
	return secret_env_add(env, ref, &secret, &err);
}

/* `expected` has a "|" after each variable. */
static void assert_variables(const struct secret_env *env, const char *expected)
{
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(4096);
	sw_autostrv char **list = secret_env_list(env);

	for (char **entry = list; *entry != NULL; entry++)
		sw_buf_addf(&text, "%s|", *entry);
	assert_string_equal(sw_buf_str(&text), expected);
}

/* The expected values are those of `docker compose config`, with this text as an `env_file`. */
static void an_env_file_means_what_it_does_to_compose(void **state)
{
	static const char text[] = "# a comment\n"
				   "USER=shop\n"
				   "export PLAIN=one two   # a comment\n"
				   "SINGLE='pa$word # \\n'\n"
				   "DOUBLE=\"line\\nfor ${USER}\"\n"
				   "URL=postgres://$USER@db/${DB:-shop}\n"
				   "LINES=\"one\ntwo\"\n"
				   "DOLLAR=pa$$word\n"
				   "COLON: value\n"
				   "EMPTY=\n"
				   "a.b-c=é\n"
				   "CRLF=x\r\n";
	sw_auto(secret_env) struct secret_env env = {0};

	(void)state;
	/* Those of a manager or an agent must not get in. */
	assert_int_equal(setenv("USER", "manager", 1), 0);
	assert_int_equal(setenv("DB", "manager", 1), 0);
	assert_int_equal(add(&env, "", BYTES(text)), 0);
	assert_variables(&env, "COLON=value|CRLF=x|DOLLAR=pa$word|DOUBLE=line\nfor shop|EMPTY=|"
			       "LINES=one\ntwo|PLAIN=one two|SINGLE=pa$word # \\n|"
			       "URL=postgres://shop@db/shop|USER=shop|a.b-c=é|");
}

static void a_single_value_loses_one_final_line_break_and_nothing_else(void **state)
{
	static const char *const rows[][2] = {
		{"a", "KEY=a|"},       {"a\n", "KEY=a|"},       {"a\r\n", "KEY=a|"},
		{"a\n\n", "KEY=a\n|"}, {"a\nb\n", "KEY=a\nb|"}, {" '$a' # b ", "KEY= '$a' # b |"},
		{"\n", "KEY=|"},       {"", "KEY=|"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_auto(secret_env) struct secret_env env = {0};

		assert_int_equal(add(&env, "variable: KEY", rows[i][0], strlen(rows[i][0])), 0);
		assert_variables(&env, rows[i][1]);
	}
}

static void a_refusal_has_the_line_but_none_of_the_content(void **state)
{
	static const struct {
		const char *use, *data;
		size_t len;
		const char *message;
	} rows[] = {
		{"", BYTES(MARKER "\n"), AS_FILE "line 1: expected NAME=VALUE"},
		{"", BYTES("A=1\n\n" MARKER " B=2"), AS_FILE "line 3: expected NAME=VALUE"},
		{"", BYTES("A=1\n=" MARKER), AS_FILE "line 2: expected NAME=VALUE"},
		{"", BYTES("A=1\n" MARKER "/=1"), AS_FILE "line 2: expected NAME=VALUE"},
		{"", BYTES("A=\"1\n2\"\nB='" MARKER "\n"),
		 AS_FILE "line 3: this quote is not closed"},
		{"", BYTES("A=1\nB=pa$" MARKER),
		 AS_FILE
		 "line 2: a $ in this value starts a variable that no earlier line sets; to "
		 "take the value literally, put it in single quotes"},
		{"", BYTES("A=${B:?" MARKER "}"),
		 AS_FILE
		 "line 1: a ${...} in this value is invalid, or requires a variable that is "
		 "not set; to take the value literally, put it in single quotes"},
		{"", BYTES("A=1\nB=" MARKER "\0C=3"),
		 AS_FILE "line 2: a variable can't hold a NUL byte"},
		{"", BYTES("A=1\nB=\"" MARKER "\\0000x\""),
		 AS_FILE "line 2: a variable can't hold a NUL byte"},
		{"", BYTES("A=1\n" MARKER "=\xff"), AS_FILE "line 2: the value is not valid UTF-8"},
		{"", BYTES(MARKER "\xff=1"), AS_FILE "line 1: the name is not valid UTF-8"},
		{"variable: KEY", BYTES(MARKER "\0"),
		 AS_KEY "line 1: a variable can't hold a NUL byte"},
		{"variable: KEY", BYTES(MARKER "\xff"), AS_KEY "the value is not valid UTF-8"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_auto(secret_env) struct secret_env env = {0};

		assert_int_equal(add(&env, rows[i].use, rows[i].data, rows[i].len), SW_EINVAL);
		assert_string_equal(err.msg, rows[i].message);
		assert_variables(&env, "");
	}
}

static void the_limits_are_those_of_linux(void **state)
{
	enum { LONGEST = (128 << 10) - 1 }; /* of NAME=VALUE */
	sw_auto(secret_env) struct secret_env env = {0};
	sw_autofree char *text = sw_alloc(LONGEST + 1);

	(void)state;
	memset(text, 'x', LONGEST + 1);
	text[1] = '=';
	assert_int_equal(add(&env, "", text, LONGEST + 1), SW_EINVAL);
	assert_string_equal(err.msg,
			    AS_FILE "line 1: a variable with its name must be shorter than "
				    "128 KiB, or Linux starts no program");
	assert_int_equal(add(&env, "variable: KEY", text, LONGEST - strlen("KEY=") + 1), SW_EINVAL);
	assert_non_null(strstr(err.msg, AS_KEY "a variable with its name must be shorter"));
	assert_int_equal(add(&env, "variable: KEY", text, LONGEST - strlen("KEY=")), 0);
	for (int i = 1; i < 8; i++)
		assert_int_equal(add(&env, "", text, LONGEST), 0);
	assert_int_equal(add(&env, "", BYTES("A=1")), SW_EINVAL);
	assert_string_equal(err.msg, "with secret s, the variables from secrets exceed 1 MiB: give "
				     "the large secrets as files");
}

static void a_later_secret_wins_unless_it_skips_the_variable(void **state)
{
	sw_auto(secret_env) struct secret_env env = {0};

	(void)state;
	assert_int_equal(add(&env, "", BYTES("A=1\nB=1\nC=1")), 0);
	assert_int_equal(add(&env, "skipped_variables: D", BYTES("B=2\nD=2")), 0);
	assert_int_equal(add(&env, "variable: C", BYTES("3")), 0);
	assert_variables(&env, "A=1|B=2|C=3|");
}

static void secrets_give_way_to_a_value_for_one_command(void **state)
{
	sw_automsg Pb__ContainerSpec *c = msg_text_read(
		&pb__container_spec__descriptor,
		"secrets { target: A } secrets { as_env: true } "
		"secrets { as_env: true variable: A } secrets { as_env: true variable: B }");
	static const size_t n_skipped[] = {0, 1, 1, 0};

	(void)state;
	secret_env_give_way(c, "A=1");
	secret_env_give_way(c, "A");
	for (size_t i = 0; i < SW_COUNT(n_skipped); i++)
		assert_int_equal(c->secrets[i]->n_skipped_variables, n_skipped[i]);
	assert_string_equal(c->secrets[1]->skipped_variables[0], "A");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_env_file_means_what_it_does_to_compose),
		cmocka_unit_test(a_single_value_loses_one_final_line_break_and_nothing_else),
		cmocka_unit_test(a_refusal_has_the_line_but_none_of_the_content),
		cmocka_unit_test(the_limits_are_those_of_linux),
		cmocka_unit_test(a_later_secret_wins_unless_it_skips_the_variable),
		cmocka_unit_test(secrets_give_way_to_a_value_for_one_command),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
