// links: cli
/* Tests how a command line is parsed into a command, options and arguments. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/command.h"

#include <ctype.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

/* Parses a line such as "service ls -q", whose words are separated by single spaces. */
static int parse(const char *line, struct cli *cli, struct sw_error *err)
{
	char **argv = sw_strv_split(line, ' ');
	int argc = (int)sw_strv_len(argv), n_words, rc;
	const struct command *c = cli_find_command(argc, argv, &n_words);

	assert_non_null(c);
	memset(cli, 0, sizeof *cli);
	rc = cli_parse(cli, c, argc - n_words, argv + n_words, err);
	/* Copy the values, because they point into argv, which is about to be freed. */
	for (size_t i = 0; i < cli->n_options; i++)
		cli->options[i].value = strdup(cli->options[i].value);
	sw_strv_free(argv);
	return rc;
}

static void free_cli(struct cli *cli)
{
	for (size_t i = 0; i < cli->n_options; i++)
		free((char *)cli->options[i].value);
	cli_fini(cli);
}

static void exec_does_not_parse_the_options_of_the_command_it_runs(void **state)
{
	struct cli cli;
	struct sw_error err;

	(void)state;
	assert_int_equal(parse("exec -t web.1 ls -l --help", &cli, &err), 0);
	assert_true(cli_flag_is_on(&cli, "tty"));
	assert_false(cli_flag_is_on(&cli, "help"));
	assert_int_equal(cli.n_args, 4);
	assert_string_equal(cli.args[2], "-l");
	free_cli(&cli);
}

static void options_can_be_repeated_and_invalid_command_lines_are_refused(void **state)
{
	struct cli cli;
	struct sw_error err;

	(void)state;
	assert_int_equal(parse("service ls --filter name=a -q --filter=name=b", &cli, &err), 0);
	assert_true(cli_flag_is_on(&cli, "quiet"));
	assert_string_equal(cli_option_nth_value(&cli, "filter", 0), "name=a");
	assert_string_equal(cli_option_nth_value(&cli, "filter", 1), "name=b");
	assert_null(cli_option_nth_value(&cli, "filter", 2));
	free_cli(&cli);
	assert_int_equal(parse("service ls --color", &cli, &err), SW_EINVAL);
	free_cli(&cli);
	assert_int_equal(parse("service ls --filter", &cli, &err), SW_EINVAL);
	free_cli(&cli);
	assert_int_equal(parse("service ps", &cli, &err), SW_EINVAL);
	free_cli(&cli);
}

static void options_may_follow_an_argument(void **state)
{
	struct cli cli;
	struct sw_error err;

	(void)state;
	assert_int_equal(parse("service ps web -q", &cli, &err), 0);
	assert_true(cli_flag_is_on(&cli, "quiet"));
	assert_int_equal(cli.n_args, 1);
	free_cli(&cli);
}

static void global_options_are_parsed_even_if_there_is_no_command(void **state)
{
	char *argv[] = {(char *)"word", (char *)"--context", (char *)"prod"};
	struct cli cli = {0};
	struct sw_error err;

	(void)state;
	assert_int_equal(cli_parse(&cli, NULL, 2, argv, &err), SW_EINVAL);
	assert_string_equal(err.msg, "--context needs a value: NAME");
	assert_int_equal(cli_parse(&cli, NULL, 3, argv, &err), 0);
	assert_string_equal(cli_option_value(&cli, "context"), "prod");
	cli_fini(&cli);
}

static void the_command_name_is_found_after_any_leading_options(void **state)
{
	static const struct {
		const char *line;
		int n_words_before;
	} rows[] = {
		{"--context prod ps", 2}, {"--context=prod ps", 1}, {"--context", 1},
		{"--help ps", 1},         {"-xcontext ps", 1},      {"-h -- ps", 1},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autostrv char **argv = sw_strv_split(rows[i].line, ' ');

		assert_int_equal(cli_count_leading_options(NULL, (int)sw_strv_len(argv), argv),
				 rows[i].n_words_before);
	}
}

static void short_options_have_several_forms(void **state)
{
	static const char *const spellings[] = {"-q -f name=a", "-qf name=a", "-qfname=a",
						"-qf=name=a", "-q=true -f=name=a"};
	struct cli cli;
	struct sw_error err;

	(void)state;
	for (size_t i = 0; i < SW_COUNT(spellings); i++) {
		sw_autofree char *line = sw_asprintf("service ls %s", spellings[i]);

		assert_int_equal(parse(line, &cli, &err), 0);
		assert_true(cli_flag_is_on(&cli, "quiet"));
		assert_string_equal(cli_option_value(&cli, "filter"), "name=a");
		free_cli(&cli);
	}
	assert_int_equal(parse("service ls -q=false", &cli, &err), 0);
	assert_false(cli_flag_is_on(&cli, "quiet"));
	free_cli(&cli);
	assert_int_equal(parse("service ls -qxtrue", &cli, &err), SW_EINVAL);
	free_cli(&cli);
	assert_int_equal(parse("service ls -q=maybe", &cli, &err), SW_EINVAL);
	free_cli(&cli);
}

static void each_command_takes_as_many_arguments_as_its_usage_says(void **state)
{
	/* A command whose usage contains "..." must accept at least this many arguments. */
	enum { MANY_ARGS = 16 };
	unsigned n_mismatches = 0;

	(void)state;
	for (const struct command *c = cli_commands; c->name != NULL; c++) {
		sw_autostrv char **words = sw_strv_split(c->usage, ' ');
		size_t usage_min_args = 0, usage_max_args = 0, bracket_depth = 0;

		for (char **w = words; w != NULL && *w != NULL && !sw_streq(*w, "|"); w++) {
			bool required = false;

			if (**w == 0 || sw_streq(*w, "[OPTIONS]"))
				continue;
			for (const char *p = *w; *p != 0; p++) {
				bracket_depth += (*p == '[') - (*p == ']');
				required = required ||
					   (bracket_depth == 0 && isalpha((unsigned char)*p));
			}
			usage_min_args += required;
			usage_max_args++;
		}
		if (strstr(c->usage, "...") != NULL)
			usage_max_args = c->max_args >= MANY_ARGS ? c->max_args : MANY_ARGS;
		if (usage_min_args != c->min_args || usage_max_args != c->max_args) {
			print_message("\"%s %s\" actually takes %zu to %zu arguments\n", c->name,
				      c->usage, c->min_args, c->max_args);
			n_mismatches++;
		}
	}
	assert_int_equal(n_mismatches, 0);
}

/* Scripts written for Docker rely on the option letters listed below. */
static void short_options_use_the_same_letters_as_docker(void **state)
{
	static const char *const rows[][2] = {
		{"config create", "l=label"},
		{"cp", "a=archive L=follow-link"},
		{"events", "f=filter"},
		{"exec", "i=interactive t=tty d=detach e=env u=user w=workdir"},
		{"image build", "f=file t=tag o=output m=memory q=quiet"},
		{"image load", "i=input q=quiet"},
		{"image prune", "a=all f=force"},
		{"image rm", "f=force"},
		{"image save", "o=output"},
		{"inspect", "f=format"},
		{"leave", "f=force"},
		{"login", "u=username p=password"},
		{"network create", "d=driver o=opt"},
		{"node rm", "f=force"},
		{"ps", "a=all f=filter q=quiet"},
		{"secret create", "l=label"},
		{"service create",
		 "u=user w=workdir t=tty e=env l=label p=publish d=detach q=quiet"},
		{"service logs", "f=follow n=tail t=timestamps"},
		{"service ls", "f=filter q=quiet"},
		{"service update", "u=user w=workdir t=tty d=detach q=quiet"},
		{"stack deploy", "c=compose-file d=detach q=quiet"},
		{"volume create", "d=driver o=opt"},
		{"volume rm", "f=force"},
	};

	(void)state;
	for (size_t i = 0; i < SW_COUNT(rows); i++) {
		sw_autostrv char **words = sw_strv_split(rows[i][0], ' '),
				 **pairs = sw_strv_split(rows[i][1], ' ');
		const struct command *c =
			cli_find_command((int)sw_strv_len(words), words, &(int){0});

		for (char **p = pairs; *p != NULL; p++) {
			const struct cli_option *o = c->options;

			while (o->name != NULL && o->letter != **p)
				o++;
			if (o->name == NULL || !sw_streq(o->name, *p + 2))
				fail_msg("%s lacks -%s", c->name, *p);
		}
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(exec_does_not_parse_the_options_of_the_command_it_runs),
		cmocka_unit_test(options_can_be_repeated_and_invalid_command_lines_are_refused),
		cmocka_unit_test(options_may_follow_an_argument),
		cmocka_unit_test(global_options_are_parsed_even_if_there_is_no_command),
		cmocka_unit_test(the_command_name_is_found_after_any_leading_options),
		cmocka_unit_test(short_options_have_several_forms),
		cmocka_unit_test(each_command_takes_as_many_arguments_as_its_usage_says),
		cmocka_unit_test(short_options_use_the_same_letters_as_docker),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
