/* `stack undo`. cli/backup/undo.c has the steps that bring the data and the release back. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/undo.h"
#include "cli/cmd/volume_data.h"
#include "cli/output/question.h"

#include <inttypes.h>
#include <stdio.h>

static bool parse_entry(const char *text, uint64_t *ret)
{
	enum { DIGITS_MAX = 18 };
	const char *digits = sw_skip_prefix(text, "d") ?: "";
	size_t n = strspn(digits, "0123456789");

	if (n == 0 || n > DIGITS_MAX || digits[n] != 0)
		return false;
	*ret = strtoull(digits, NULL, 10);
	return *ret != 0;
}

/* Without a number, a script could undo somebody else's later change. */
static int read_number(struct cli *cli, uint64_t *ret, struct sw_error *err)
{
	const char *stack = cli->args[0];
	uint64_t misplaced;

	bool has_entry = cli->n_args > 1 && parse_entry(cli->args[1], ret);

	if (!has_entry && parse_entry(stack, &misplaced))
		return sw_fail(err, SW_EINVAL,
			       "name the stack before the entry: swarmctl stack undo %s %s",
			       cli->n_args > 1 ? cli->args[1] : "STACK", stack);
	if (!has_entry && cli->n_args > 1)
		return sw_fail(err, SW_EINVAL,
			       "%.40s: expected an entry such as d7, from \"swarmctl stack history "
			       "--all %s\". To return to a generation without its data, use "
			       "\"swarmctl stack rollback\"",
			       cli->args[1], stack);
	if (has_entry)
		return 0;
	if (cli_flag_is_on(cli, "dry-run") || question_is_possible(cli_reporter(cli)))
		return 0;
	return sw_fail(
		err, SW_EINVAL,
		"name the entry to undo, such as d7. \"swarmctl stack history --all %s\" lists "
		"them",
		stack);
}

static int confirm(const struct undo *u, struct sw_error *err)
{
	if (question_ask(u->out, &(struct question){"Continue?"}) == ANSWER_YES)
		return 0;
	return sw_fail(
		err, SW_ECANCELED,
		"nothing was undone. To continue, run: swarmctl stack undo --yes %s d%" PRIu64,
		u->stack, u->number);
}

int cmd_stack_undo(struct cli *cli, struct sw_error *err)
{
	sw_auto(undo) struct undo u = {.out = cli_reporter(cli), .stack = cli->args[0]};

	if (read_number(cli, &u.number, err) != 0 || volume_check_timeout(cli, err) != 0 ||
	    cli_get_client(cli, &u.client, err) != 0 || undo_prepare(&u, err) != 0)
		return err->code;
	if (cli_flag_is_on(cli, "dry-run"))
		return 0;
	if (confirm(&u, err) != 0 || volume_note_routes(cli, err) != 0 || undo_run(&u, err) != 0)
		return err->code;
	/* The entry's failure may have paused an update, which says nothing about the earlier data. */
	cli_waiting(cli)->keeps_specs = u.plan->generation == 0 && *u.plan->release == 0;
	return u.plan->is_deployed ? volume_await_stack(cli, u.stack, err) : 0;
}
