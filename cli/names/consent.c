#include "cli/names/consent.h"

#include "base/mem.h"
#include "cli/output/question.h"

enum { NAMES_BYTES_MAX = 1 << 20 };

static bool reads_standard_input(const struct cli *cli)
{
	for (size_t i = 0; i < cli->n_options; i++)
		if (sw_streq(cli->options[i].value, "-"))
			return true;
	return sw_strv_has(cli->args, "-");
}

int consent_ask(struct cli *cli, char *const *names, bool is_pinned, struct sw_error *err)
{
	sw_auto(sw_buf) struct sw_buf list = SW_BUF_INIT(NAMES_BYTES_MAX);
	const char *context = cli_selected_context(cli);
	const struct question question = {"Continue?", .is_beside_data = reads_standard_input(cli),
					  .ignores_yes = true};

	for (char *const *name = names; *name != NULL; name++)
		sw_buf_addf(&list, "%s%s", name > names ? ", " : "", *name);
	if (is_pinned)
		sw_buf_addf(&list, " (with --context %s)", *context != 0 ? context : "default");
	if (question_will_be_asked(cli_reporter(cli), &question))
		fprintf(stderr, "In this project, \"%s\" would act on %s.\n", cli->command->name,
			sw_buf_str(&list));
	if (question_ask(cli_reporter(cli), &question) == ANSWER_YES)
		return 0;
	return sw_fail(err, SW_ECANCELED,
		       "nothing was changed. To continue, write the full name: %s",
		       sw_buf_str(&list));
}

int consent_to_namesake(struct cli *cli, const char *word, const char *full_name,
			const char *context, bool destroys, struct sw_error *err)
{
	sw_autofree char *option =
		context != NULL ? sw_asprintf(" (with --context %s)", context) : NULL;
	const struct question question = {"Continue?", .is_beside_data = reads_standard_input(cli)};

	cli_warn("this command uses what is really called %s, not this project's %s; for the "
		 "project's, write %s%s",
		 word, word, full_name, option ?: "");
	return destroys ? question_confirm(cli_reporter(cli), &question, "nothing was changed", err)
			: 0;
}
