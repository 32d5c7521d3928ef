#include "cli/in_project.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/command.h"
#include "cli/project/project.h"
#include "proto/msg.h"

enum takes { TAKES_NO_NAME, TAKES_STACK, TAKES_SERVICE_FIRST, TAKES_SERVICES };

/* Commands that remove something are absent, because a guess must not do that. */
static const struct {
	const char *command;
	enum takes takes;
} commands[] = {
	{"cp", TAKES_SERVICES},
	{"exec", TAKES_SERVICE_FIRST},
	{"explain", TAKES_SERVICE_FIRST},
	{"logs", TAKES_SERVICE_FIRST},
	{"port-forward", TAKES_SERVICE_FIRST},
	{"service logs", TAKES_SERVICE_FIRST},
	{"service ps", TAKES_SERVICES},
	{"service rollback", TAKES_SERVICE_FIRST},
	{"service scale", TAKES_SERVICE_FIRST},
	{"service update", TAKES_SERVICE_FIRST},
	{"stack backup", TAKES_STACK},
	{"stack backups", TAKES_STACK},
	{"stack history", TAKES_STACK},
	{"stack inspect", TAKES_STACK},
	{"stack logs", TAKES_STACK},
	{"stack ps", TAKES_STACK},
	{"stack restore", TAKES_STACK},
	{"stack rollback", TAKES_STACK},
	{"stack run", TAKES_SERVICE_FIRST},
	{"stack services", TAKES_STACK},
	{"top", TAKES_SERVICES},
};

static enum takes takes_of(const struct command *c)
{
	for (size_t i = 0; c != NULL && i < SW_COUNT(commands); i++)
		if (sw_streq(commands[i].command, c->name))
			return commands[i].takes;
	return TAKES_NO_NAME;
}

bool in_project_load_as(const struct cli *cli, const char *name, struct compose_result *ret)
{
	sw_autostrv char **files = NULL;
	struct compose_options options = {.project_dir = cli_shared_value(cli, "project-directory"),
					  .name = name,
					  .compose_rules = true,
					  .skip_stack_spec = true,
					  .skip_env_files = true};

	for (const char *file; (file = cli_shared_nth_value(cli, "file", options.n_files)) != NULL;
	     options.n_files++)
		files = sw_strv_add(files, file);
	options.files = (const char *const *)files;
	/* Standard input can be read only once. */
	return !sw_strv_has(files, "-") && compose_load(&options, ret) == 0;
}

bool in_project_load(const struct cli *cli, struct compose_result *ret)
{
	return in_project_load_as(cli, NULL, ret);
}

bool in_project_has_service(const struct cli *cli, const char *key)
{
	sw_auto(compose_result) struct compose_result project = {0};

	return in_project_load(cli, &project) && compose_has_service(&project, key);
}

/* Returns the key that begins an argument such as "web", "web.2", "web:/file" or "web=3", or NULL. */
static char *find_key(const struct compose_result *project, const char *arg)
{
	char *key = sw_strndup(arg, strcspn(arg, ":=")), *dot = strrchr(key, '.');

	if (!compose_has_service(project, key) && dot != NULL)
		*dot = 0;
	if (!compose_has_service(project, key))
		free(take_ptr(&key));
	return key;
}

/*
 * Returns the command and its options again, aimed at the project's cluster and ready for arguments.
 * Returns NULL if the project can't be used there, or its name belongs to another.
 */
static char **begin_line(struct cli *cli, const struct compose_result *project)
{
	sw_autofree char *context = NULL;
	struct client *c;
	struct sw_error err;
	char **words;
	int rc = cli_pin_context(cli, project->context, &err);

	client_free(take_ptr(&cli->client)); /* it may lead to another cluster */
	if (rc != 0 || cli_get_client(cli, &c, &err) != 0 ||
	    project_check_claim(c, cli_reporter(cli), project, &err) != 0) {
		cli_warn("the project in this directory is not used: %s", err.msg);
		return NULL;
	}
	words = sw_strv_split(cli->command->name, ' ');
	for (size_t i = 0; i < cli->n_options; i++) {
		sw_autofree char *word =
			sw_asprintf("--%s=%s", cli->options[i].name, cli->options[i].value);

		words = sw_strv_add(words, word);
	}
	context = sw_asprintf("--context=%s", cli_selected_context(cli));
	return sw_strv_add(sw_strv_add(words, context), "--");
}

/* Returns the line behind "compose", if it then is valid and is about the project. */
static char **as_compose_line(int argc, char **argv)
{
	sw_auto(compose_result) struct compose_result project = {0};
	sw_autostrv char **line = sw_strv_add(NULL, "compose"), **words = NULL;
	sw_auto(cli) struct cli cli = {0};
	sw_autofree char *key = NULL;

	for (int i = 0; i < argc; i++)
		line = sw_strv_add(line, argv[i]);
	if (cli_parse_line(&cli, argc + 1, line, &words, NULL) != 0 || cli.command == NULL ||
	    !in_project_load(&cli, &project))
		return NULL;
	/* "run -it busybox" and "stop CONTAINER" are better served by their own errors. */
	for (size_t i = 0;
	     key == NULL && i < cli.n_args && (i == 0 || !cli.command->stop_at_first_arg); i++)
		key = find_key(&project, cli.args[i]);
	return cli.n_args == 0 || key != NULL ? take_ptr(&line) : NULL;
}

char **in_project_after_usage_error(struct cli *cli, int argc, char **argv)
{
	sw_auto(compose_result) struct compose_result project = {0};
	sw_autostrv char **line = NULL, **words = NULL;
	sw_auto(cli) struct cli completed = {0};

	/* "config" by itself has always listed its commands. */
	if (argc == 0 || (cli->command == NULL &&
			  (sw_streq(argv[argc - 1], "config") ||
			   sw_streq(argv[argc - 1], "--help") || sw_streq(argv[argc - 1], "-h"))))
		return NULL;
	if (takes_of(cli->command) != TAKES_STACK)
		return as_compose_line(argc, argv);
	if (cli->n_args > 0 || !in_project_load(cli, &project))
		return NULL;
	/* The missing name must be the line's only fault. */
	for (int i = 0; i < argc; i++)
		line = sw_strv_add(line, argv[i]);
	line = sw_strv_add(line, project.name);
	if (cli_parse_line(&completed, argc + 1, line, &words, NULL) != 0)
		return NULL;
	char **aimed = begin_line(&completed, &project);

	return aimed != NULL ? sw_strv_add(aimed, project.name) : NULL;
}

/*
 * In "stack rollback 2", the number is a generation, unless a stack has this very name. The managers
 * would take it for the start of an ID, and might roll back another project.
 */
static char **name_stack_before_generation(struct cli *cli)
{
	enum { GENERATION_MAX = 99999 }; /* a longer number may well be meant as an ID */
	sw_auto(compose_result) struct compose_result project = {0};
	sw_auto(object_list) struct object_list stacks = {0};
	struct sw_error ignored; /* the command meets the same error, and reports it */
	char **line;

	if (cli->n_args != 1 || !sw_parse_u64(cli->args[0], GENERATION_MAX, &(uint64_t){0}) ||
	    !in_project_load(cli, &project))
		return NULL;
	if (cli_fetch_all(cli, PB__KIND__KIND_STACK, &stacks, &ignored) == 0)
		for (size_t i = 0; i < stacks.n_items; i++)
			if (sw_streq(((const Pb__Stack *)stacks.items[i])->name, cli->args[0]))
				return NULL;
	line = begin_line(cli, &project);
	return line != NULL ? sw_strv_add(sw_strv_add(line, project.name), cli->args[0]) : NULL;
}

char **in_project_before_command(struct cli *cli, int argc, char **argv)
{
	if (sw_streq(cli->command->name, "stack rollback"))
		return name_stack_before_generation(cli);
	sw_autostrv char **line =
		sw_streq(cli->command->name, "image ls") ? as_compose_line(argc, argv) : NULL;

	return line != NULL && cli_is_remote(cli) && !client_has_host(cli->client) ? take_ptr(&line)
										   : NULL;
}

/* What was not found may be something else, such as a file in a service that has this very name. */
static bool is_cluster_service(struct cli *cli, const char *name)
{
	sw_automsg Pb__Service *s = NULL;
	struct sw_error ignored;
	int rc = client_get(cli->client, PB__KIND__KIND_SERVICE, name, &s, &ignored);

	return rc == 0 ? sw_streq(s->spec->name, name) : rc != SW_ENOTFOUND;
}

char **in_project_after_failure(struct cli *cli, int argc, char **argv, const struct sw_error *err)
{
	sw_auto(compose_result) struct compose_result project = {0};
	enum takes takes = takes_of(cli->command);
	/* A laptop may have no context but the one that the project pins. */
	bool has_no_cluster = err->code == SW_EUNAVAIL && *cli_selected_context(cli) == 0;
	sw_autostrv char **args = NULL;
	size_t n_changed = 0;
	char **line;

	if (sw_streq(cli->command->name, "ps") || sw_streq(cli->command->name, "image ls"))
		return err->code == SW_EPRECOND || has_no_cluster ? as_compose_line(argc, argv)
								  : NULL;
	if (takes < TAKES_SERVICE_FIRST || cli->client == NULL ||
	    (err->code != SW_ENOTFOUND && !has_no_cluster) || !in_project_load(cli, &project) ||
	    (has_no_cluster && project.context == NULL))
		return NULL;
	for (size_t i = 0; i < cli->n_args; i++) {
		bool is_local_path =
			sw_streq(cli->command->name, "cp") && strchr(cli->args[i], ':') == NULL;
		sw_autofree char *key = (i == 0 || takes == TAKES_SERVICES) && !is_local_path
						? find_key(&project, cli->args[i])
						: NULL;
		sw_autofree char *full = sw_asprintf("%s_%s", project.name, cli->args[i]);
		bool is_meant = key != NULL && (has_no_cluster || !is_cluster_service(cli, key));

		args = sw_strv_add(args, is_meant ? full : cli->args[i]);
		n_changed += is_meant;
	}
	line = n_changed > 0 ? begin_line(cli, &project) : NULL;
	for (size_t i = 0; line != NULL && i < cli->n_args; i++)
		line = sw_strv_add(line, args[i]);
	return line;
}
