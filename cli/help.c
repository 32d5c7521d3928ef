/* Generates help text from the table of commands. */
#include "cli/command.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/units.h"
#include "cli/daily.h"
#include "cli/output/terminal.h"
#include "cli/output/text.h"

#include <stdio.h>
#include <unistd.h>

enum { COMMAND_WIDTH = 20, SHORT_COMMAND_WIDTH = 16 };
enum { FOLDED_WIDTH_MIN = 20 }; /* a narrower column reads worse than a line that wraps */
enum { LINE_BYTES_MAX = 4096 };

const struct cli_exit_status cli_exit_statuses[] = {
	{0, "Success (for stack deploy, the stack has converged)"},
	{EXIT_FAILED, "The command failed"},
	{EXIT_USAGE, "The command line is invalid"},
	{EXIT_TIMEOUT, "The command timed out, or a deploy could not check a tag"},
	{EXIT_UNREACHABLE, "No manager or agent could be reached"},
	{EXIT_PAUSED, "An update failed and was paused"},
	{EXIT_ROLLED_BACK, "An update failed and was rolled back"},
	{EXIT_REFUSED, "Nothing was changed, because the command needs confirmation (--yes)"},
	{EXIT_INTERRUPTED, "The command was interrupted"},
	{0},
};

/* The first screen has these beside the daily commands. */
static const struct {
	const char *name, *summary;
} setup_commands[] = {
	{"init", "Create a cluster on this host, or on another over ssh"},
	{"node add", "Add servers to it over ssh"},
	{"adopt", "Move a project here from Docker, with its data"},
	{"dashboard", "Watch the cluster in a browser"},
};

/* Groups of commands. The main help text shows one line per group, not the individual commands. */
static const struct {
	const char *name, *summary;
} groups[] = {
	{"backup-target", "Manage the places where volumes are backed up"},
	{"builder", "Manage the build cache"},
	{"cluster", "Inspect, back up and recover the cluster"},
	{"compose", "Run Compose's commands on the project in this directory"},
	{"config", "Manage configs"},
	{"context", "Manage contexts for remote clusters"},
	{"http", "Show the addresses that are served over HTTPS"},
	{"image", "Manage images"},
	{"network", "Manage networks"},
	{"node", "Manage nodes"},
	{"operator", "Manage remote access to the cluster"},
	{"registry", "Manage the nodes' registry credentials"},
	{"secret", "Manage secrets"},
	{"service", "Manage services"},
	{"stack", "Manage stacks"},
	{"volume", "Manage volumes"},
};

/* Formats an option as "--name VALUE"; the caller frees the result. */
static char *format_option(const struct cli_option *o)
{
	return sw_asprintf("--%s%s%s", o->name, o->placeholder != NULL ? " " : "",
			   o->placeholder != NULL ? o->placeholder : "");
}

/* Such an option is there for scripts that were written for Docker or Compose. */
static bool has_no_effect(const struct cli_option *o)
{
	return sw_skip_prefix(o->help, "Accepted for compatibility") != NULL;
}

/* Returns the width of the widest formatted option, but at least `min_width`. */
static size_t max_option_width(const struct cli_option *options, size_t min_width)
{
	size_t width = min_width;

	for (const struct cli_option *option = options; option != NULL && option->name != NULL;
	     option++) {
		sw_autofree char *text = format_option(option);

		if (strlen(text) > width && !has_no_effect(option))
			width = strlen(text);
	}
	return width;
}

/*
 * Returns the option that follows `name` in alphabetical order, or NULL if there is none. `options`
 * need not be sorted.
 */
static const struct cli_option *next_option_by_name(const struct cli_option *options,
						    const char *name)
{
	const struct cli_option *next = NULL;

	for (const struct cli_option *option = options; option != NULL && option->name != NULL;
	     option++)
		if (strcmp(option->name, name) > 0 &&
		    (next == NULL || strcmp(option->name, next->name) < 0))
			next = option;
	return next;
}

/* Appends a line. On a terminal, what does not fit continues below the start of `text`. */
static void add_entry(const char *lead, const char *text, struct sw_buf *out)
{
	size_t indent = strlen(lead), screen_width = terminal_width(STDOUT_FILENO);
	size_t width = screen_width >= indent + FOLDED_WIDTH_MIN ? screen_width - indent : SIZE_MAX;

	do {
		sw_autofree char *line = text_take_line(&text, width);

		sw_buf_addf(out, "%-*s%s\n", (int)indent, lead, line);
		lead = "";
	} while (*text != 0);
}

static void add_command(const char *name, int width, const char *summary, struct sw_buf *out)
{
	sw_autofree char *lead = sw_asprintf("  %-*s ", width, name);

	add_entry(lead, summary, out);
}

static void add_option(const struct cli_option *o, size_t width, struct sw_buf *out)
{
	sw_autofree char *text = format_option(o);
	sw_autofree char *lead = o->letter != 0
					 ? sw_asprintf("  -%c, %-*s  ", o->letter, (int)width, text)
					 : sw_asprintf("      %-*s  ", (int)width, text);

	add_entry(lead, o->help, out);
}

/* Lists the options that have an effect, except for those that `listed_names` has. */
static void add_options_help(const struct cli_option *options, char *const *listed_names,
			     size_t width, struct sw_buf *out)
{
	for (const struct cli_option *o = next_option_by_name(options, ""); o != NULL;
	     o = next_option_by_name(options, o->name))
		if (!has_no_effect(o) && !sw_strv_has(listed_names, o->name))
			add_option(o, width, out);
}

static void add_options_without_effect(const struct cli_option *options, struct sw_buf *out)
{
	sw_auto(sw_buf) struct sw_buf list = SW_BUF_INIT(LINE_BYTES_MAX);

	for (const struct cli_option *o = next_option_by_name(options, ""); o != NULL;
	     o = next_option_by_name(options, o->name)) {
		sw_autofree char *text = format_option(o);

		if (!has_no_effect(o))
			continue;
		sw_buf_addf(&list, "%s%s", list.len > 0 ? ", " : "", text);
		if (o->letter != 0)
			sw_buf_addf(&list, " (-%c)", o->letter);
	}
	if (list.len == 0)
		return;
	sw_buf_add_char(out, '\n');
	add_entry("Ignored: ", sw_buf_str(&list), out);
}

static void add_examples(const struct daily_command *daily, struct sw_buf *out)
{
	sw_buf_add_str(out, "\nExamples:\n");
	for (const struct daily_example *e = daily->examples; e->line != NULL; e++) {
		sw_buf_addf(out, "  swarmctl %s\n", e->line);
		add_entry("      ", e->purpose, out);
	}
}

static void add_usual_options(const struct command *c, char *const *names, size_t width,
			      struct sw_buf *out)
{
	sw_buf_add_str(out, "\nUsual options:\n");
	for (; *names != NULL; names++) {
		const struct cli_option *o = cli_find_option(c, *names, 0);

		SW_ASSERT(o != NULL);
		add_option(o, width, out);
	}
}

static void add_command_help(const struct command *c, struct sw_buf *out)
{
	const struct daily_command *daily = daily_find(c);
	size_t width = max_option_width(cli_global_options, max_option_width(c->options, 0));
	sw_autostrv char **usual_names = NULL;

	sw_buf_addf(out, "Usage: swarmctl %s%s%s\n\n", c->name, *c->usage != 0 ? " " : "",
		    c->usage);
	add_entry("", c->summary, out);
	if (daily != NULL)
		add_examples(daily, out);
	if (daily != NULL && *daily->usual_options != 0) {
		usual_names = sw_strv_split(daily->usual_options, ' ');
		add_usual_options(c, usual_names, width, out);
	}
	sw_buf_add_str(out, usual_names != NULL ? "\nOther options:\n" : "\nOptions:\n");
	add_options_help(c->options, usual_names, width, out);
	add_options_help(cli_global_options, NULL, width, out);
	add_options_without_effect(c->options, out);
}

void cli_append_first_screen(struct sw_buf *out)
{
	sw_buf_add_str(out, "Usage: swarmctl [OPTIONS] COMMAND\n\nIn a project's directory:\n");
	for (const struct daily_command *d = daily_commands; d->name != NULL; d++)
		add_command(d->name, SHORT_COMMAND_WIDTH, d->summary, out);
	sw_buf_add_str(out, "\nFor the cluster:\n");
	for (size_t i = 0; i < SW_COUNT(setup_commands); i++)
		add_command(setup_commands[i].name, SHORT_COMMAND_WIDTH, setup_commands[i].summary,
			    out);
	sw_buf_add_str(out, "\nRun 'swarmctl COMMAND --help' for more about a command.\n"
			    "Run 'swarmctl --help' for all commands.\n");
}

static bool is_in_group(const struct command *c)
{
	for (size_t i = 0; i < SW_COUNT(groups); i++) {
		const char *rest = sw_skip_prefix(c->name, groups[i].name);

		if (rest != NULL && *rest == ' ')
			return true;
	}
	return false;
}

/* Writes the help for command `c`, or the main help if `c` is NULL. */
void cli_append_help(const struct command *c, struct sw_buf *out)
{
	if (c != NULL) {
		add_command_help(c, out);
		return;
	}
	sw_buf_add_str(out, "Usage: swarmctl [OPTIONS] COMMAND\n\nDaily Commands:\n");
	for (const struct daily_command *d = daily_commands; d->name != NULL; d++)
		add_command(d->name, COMMAND_WIDTH, d->summary, out);
	sw_buf_add_str(out, "\nManagement Commands:\n");
	for (size_t i = 0; i < SW_COUNT(groups); i++)
		add_command(groups[i].name, COMMAND_WIDTH, groups[i].summary, out);
	sw_buf_add_str(out, "\nCommands:\n");
	for (c = cli_commands; c->name != NULL; c++)
		if (!is_in_group(c))
			add_command(c->name, COMMAND_WIDTH, c->summary, out);
	sw_buf_add_str(out, "\nOptions:\n");
	add_options_help(cli_global_options, NULL, max_option_width(cli_global_options, 0), out);
	sw_buf_add_str(out, "\nExit status:\n");
	for (const struct cli_exit_status *e = cli_exit_statuses; e->meaning != NULL; e++)
		sw_buf_addf(out, "  %-4d %s\n", e->status, e->meaning);
	sw_buf_add_str(out, "\nRun 'swarmctl COMMAND --help' for more information on a command.\n");
}

bool cli_append_group_help(const char *group, struct sw_buf *out)
{
	bool found = false;

	for (const struct command *c = cli_commands; c->name != NULL; c++) {
		const char *rest = sw_skip_prefix(c->name, group);

		if (rest == NULL || *rest != ' ')
			continue;
		if (!found)
			sw_buf_addf(out, "Usage: swarmctl %s COMMAND\n\nCommands:\n", group);
		found = true;
		add_command(rest + 1, COMMAND_WIDTH, c->summary, out);
	}
	if (sw_streq(group, compose_command.name)) {
		sw_buf_add_str(out, "\nOptions, before the command:\n");
		add_options_help(compose_command.options, NULL,
				 max_option_width(compose_command.options, 0), out);
		add_options_without_effect(compose_command.options, out);
	}
	return found;
}
