/* The core of swarmctl: runs a command, and reports its errors and exit status. */
#include "cli/command.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/as_compose.h"
#include "cli/client/dialect.h"
#include "cli/client/outdated.h"
#include "cli/compose_variables.h"
#include "cli/implied.h"
#include "cli/names/offer.h"
#include "cli/names/resolve.h"
#include "cli/output/guard.h"
#include "cli/output/output.h"
#include "cli/output/way_back.h"
#include "cli/suggest.h"
#include "cli/synonyms.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

enum { MAX_HELP_BYTES = 1 << 20 };

void cli_fini(struct cli *cli)
{
	client_free(cli->client);
	free(cli->options);
	sw_strv_free(cli->args);
	free(cli->current_context_name);
	waiting_fini(&cli->waiting);
	reporter_fini(&cli->reporter);
	*cli = (struct cli){0};
}

static void write_and_free(struct sw_buf *b, FILE *f)
{
	fwrite(sw_buf_str(b), 1, b->len, f);
	sw_buf_fini(b);
}

/*
 * Returns an error if any write to standard output failed. Pipes and sockets are exempt, because
 * their reader may exit early, as `head -1` does.
 */
static int check_stdout(struct sw_error *err)
{
	struct stat st;

	if (!ferror(stdout) ||
	    (fstat(STDOUT_FILENO, &st) == 0 && (S_ISFIFO(st.st_mode) || S_ISSOCK(st.st_mode))))
		return 0;
	return sw_fail(err, SW_EIO, "standard output could not be written");
}

/*
 * Runs the command, and then restores the fcntl flags of standard input. Some commands make
 * standard input non-blocking in order to poll it, and that setting would otherwise affect the next
 * program that reads from it.
 */
static int run_command(const struct command *c, struct cli *cli, struct sw_error *err)
{
	int stdin_flags = fcntl(STDIN_FILENO, F_GETFL), rc = c->run(cli, err);

	if (stdin_flags >= 0)
		(void)fcntl(STDIN_FILENO, F_SETFL, stdin_flags);
	return rc;
}

static int exit_status_of(int rc)
{
	switch (rc) {
	case 0:
		return 0;
	case SW_ETIMEOUT:
		return EXIT_TIMEOUT;
	case SW_EUNAVAIL:
		return EXIT_UNREACHABLE;
	default:
		return EXIT_FAILED;
	}
}

static int report_usage_error(const struct sw_error *err, const struct command *c)
{
	fprintf(stderr, "swarmctl: %s\nSee 'swarmctl %s%s--help'.\n", err->msg,
		c != NULL ? c->name : "", c != NULL ? " " : "");
	if (c != NULL)
		fprintf(stderr, "\nUsage: swarmctl %s %s\n", c->name, c->usage);
	return dialect()->has_one_error_status ? EXIT_FAILED : EXIT_USAGE;
}

/* Appends the help of the longest group that the words begin with. Returns its number of words, or 0. */
static int append_help_of_group(int argc, char **argv, struct sw_buf *out)
{
	sw_autofree char *inner = argc > 1 ? sw_asprintf("%s %s", argv[0], argv[1]) : NULL;

	if (inner != NULL && cli_append_group_help(inner, out))
		return 2;
	return cli_append_group_help(argv[0], out) ? 1 : 0;
}

static int show_help_or_reject_command(int argc, char **argv)
{
	struct sw_buf out = SW_BUF_INIT(MAX_HELP_BYTES);
	const char *advice = synonyms_advice_for_unsupported_command(argc, argv);
	sw_autofree char *suggestion = suggest_command(argc, argv);
	struct sw_error err;
	int n_command_words;

	if (argc == 0 || argv[0][0] == '-' || sw_streq(argv[0], "help")) {
		const struct command *c =
			argc > 1 ? cli_find_command(argc - 1, argv + 1, &n_command_words) : NULL;

		if (c != NULL || argc < 2 || append_help_of_group(argc - 1, argv + 1, &out) == 0)
			cli_append_help(c, &out);
		write_and_free(&out, stdout);
		return 0;
	}
	if (advice != NULL) {
		sw_fail(&err, SW_EINVAL, "this Docker command is not supported: %s", advice);
		return report_usage_error(&err, NULL);
	}
	int n = append_help_of_group(argc, argv, &out);

	if (n > 0) {
		bool wants_help =
			argc == n || sw_streq(argv[n], "--help") || sw_streq(argv[n], "-h");

		write_and_free(&out, wants_help ? stdout : stderr);
		if (wants_help)
			return 0;
		sw_fail(&err, SW_EINVAL, "no such command: %s %s%s%s", argv[0], argv[1],
			n > 1 ? " " : "", n > 1 ? argv[2] : "");
	} else {
		sw_fail(&err, SW_EINVAL, "no such command: %s", argv[0]);
	}
	if (suggestion != NULL) {
		const struct sw_error unknown = err;

		sw_fail(&err, SW_EINVAL, "%s; did you mean %s?", unknown.msg, suggestion);
	}
	return report_usage_error(&err, NULL);
}

/* Compose's commands call an unknown service invalid, as Compose does. */
static bool may_have_unknown_name(const struct cli *cli, int rc)
{
	return rc == SW_ENOTFOUND || (rc == SW_EINVAL && command_is_of_compose(cli->command));
}

/* Ctrl-C says nothing against a deploy. */
static bool has_failed(const struct cli *cli, int rc)
{
	return cli->exit_status != EXIT_INTERRUPTED && (rc != 0 || cli->exit_status != 0);
}

/* Returns the exit status. Under the name docker-compose, a name means only what it does to Compose. */
static int resolve_and_run(struct cli *cli, bool resolves_names)
{
	sw_autostrv char **values = NULL;
	struct sw_error err = {0};
	/* An invalid --timeout must be refused before the command changes anything. */
	int rc = cli_parse_timeout(cli, &(uint64_t){0}, &err);

	if (rc == 0 && dialect()->heeds_docker_host)
		rc = as_compose_check_target(cli, &err);
	if (rc == 0 && resolves_names)
		rc = names_resolve(cli, &values, &err);
	if (rc == 0 && cli_check_argument_count(cli, &err) != 0)
		return report_usage_error(&err, cli->command);
	rc = rc ?: run_command(cli->command, cli, &err);
	fflush(stdout);
	if (rc == 0)
		rc = check_stdout(&err);
	if (rc != 0) {
		outdated_name_nodes(cli, &err);
		cli_print_error(cli, &err);
	}
	if (resolves_names && may_have_unknown_name(cli, rc))
		names_suggest(cli);
	if (has_failed(cli, rc))
		way_back_print_choices(&cli->waiting);
	/* A higher status is a refusal, Ctrl-C's, or a program's that could not be run. */
	if (rc != 0 && dialect()->has_one_error_status && cli->exit_status <= EXIT_ROLLED_BACK)
		return EXIT_FAILED;
	return cli->exit_status != 0 ? cli->exit_status : exit_status_of(rc);
}

static int run_line(int argc, char **argv, bool is_compose)
{
	struct sw_buf out = SW_BUF_INIT(MAX_HELP_BYTES);
	sw_autostrv char **words = NULL, **implied = NULL, **variables = NULL;
	sw_auto(cli) struct cli cli = {0};
	struct sw_error err = {0};
	int rc = cli_parse_line(&cli, argc, argv, &words, &err);

	if (!is_compose && (implied = implied_line(&cli, rc == 0, argc, argv)) != NULL) {
		cli_fini(&cli);
		sw_strv_free(take_ptr(&words));
		rc = cli_parse_line(&cli, (int)sw_strv_len(implied), implied, &words, &err);
		cli.omits_compose = sw_streq(implied[0], "compose");
	}
	if (rc == 0 && cli.command != NULL)
		rc = compose_variables_apply(&cli, &variables, &err);
	if (rc != 0)
		return report_usage_error(&err, cli.command);
	if (cli.command == NULL)
		return show_help_or_reject_command((int)sw_strv_len(words), words);
	if (cli_flag_is_on(&cli, "help")) {
		cli_append_help(cli.command, &out);
		write_and_free(&out, stdout);
		return 0;
	}
	cli_choose_colors(&cli);
	return resolve_and_run(&cli, /* resolves_names */ !is_compose);
}

static int run_compose_line(int argc, char **argv)
{
	sw_autostrv char **line = as_compose_translate(argc, argv);

	if (as_compose_describe_plugin(argc, argv))
		return 0;
	return run_line((int)sw_strv_len(line), line, /* is_compose */ true);
}

int cli_main(int argc, char **argv)
{
	struct sw_buf out = SW_BUF_INIT(MAX_HELP_BYTES);
	bool is_compose = dialect_choose(argv[0]);
	sw_autostrv char **line = NULL;

	if (argc == 1 && !is_compose && isatty(STDOUT_FILENO)) {
		cli_append_first_screen(&out);
		write_and_free(&out, stdout);
		return 0;
	}
	if (argc < 2 || !sw_streq(argv[1], "__complete")) {
		int status;

		guard_begin();
		if (is_compose)
			status = run_compose_line(argc - 1, argv + 1);
		else
			status = run_line(argc - 1, argv + 1, /* is_compose */ false);
		guard_end();
		return status;
	}
	if (is_compose) {
		line = as_compose_translate(argc - 2, argv + 2);
		cli_complete((int)sw_strv_len(line), line, &out);
	} else {
		cli_complete(argc - 2, argv + 2, &out);
	}
	write_and_free(&out, stdout);
	return 0;
}
