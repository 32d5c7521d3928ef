/* tests/integration/guides/help_examples.sh runs each example, and fails for one that it does not know. */
#include "cli/daily.h"

const struct daily_command daily_commands[] = {
	{"up",
	 "Build and deploy the Compose project in this directory",
	 "detach dry-run file remove-orphans force-recreate yes",
	 {{"up -d", "Deploy what has changed, and wait until it works"},
	  {"up --dry-run", "Only show what would change"},
	  {"up -d --force-recreate web", "Replace the containers of web"}}},
	{"status",
	 "Show what is wrong, and what to do about it",
	 "format",
	 {{"status", "List the problems, each with a next step"},
	  {"status --format json", "The same for a script"}}},
	{"compose ps",
	 "List the project's containers",
	 "all no-trunc format",
	 {{"compose ps", "Show what runs, and on which node"},
	  {"compose ps --all", "Include the containers that have exited"}}},
	{"compose logs",
	 "Show their output",
	 "follow tail since grep timestamps",
	 {{"compose logs -f -n 20 web", "Show the last 20 lines of web, and follow it"},
	  {"compose logs --since 1h --grep error", "Search the last hour of all services"}}},
	{"compose exec",
	 "Run a command in one of them",
	 "user env no-tty index",
	 {{"compose exec web sh", "Open a shell in a container of web"},
	  {"compose exec -T db pg_dump -U shop >shop.sql", "Save a command's output here"}}},
	{"compose run",
	 "Run a one-off command, such as a migration",
	 "rm env no-deps entrypoint",
	 {{"compose run --rm web ./migrate", "Run a script with the settings and data of web"},
	  {"compose run --rm --no-deps web sh", "Open a shell, without starting other services"}}},
	{"explain",
	 "Say why a service is not running",
	 "",
	 {{"explain web", "Say what the service web does or waits for"},
	  {"explain cluster", "The same for the cluster as a whole"}}},
	{"top",
	 "Show CPU, memory and network usage",
	 "sort since no-stream",
	 {{"top", "Watch all containers, the busiest first"},
	  {"top --sort memory web", "Watch those of web, the largest first"},
	  {"top --since 12h", "Draw the last 12 hours of each service"}}},
	{"stack rollback",
	 "Go back to the previous deploy",
	 "dry-run yes",
	 {{"stack rollback --dry-run", "Only show what would change"},
	  {"stack rollback", "Take back the last deploy of the project in this directory"},
	  {"stack rollback shop 2", "Return shop to its generation 2"}}},
	{"down",
	 "Remove the project, but keep its data",
	 "volumes file",
	 {{"down", "Remove the services and networks"},
	  {"down --volumes", "Also delete the data in the project's volumes"}}},
	{0},
};

const struct daily_command *daily_find(const struct command *c)
{
	bool is_alias = sw_streq(c->name, "compose up") || sw_streq(c->name, "compose down");
	const char *name = is_alias ? sw_skip_prefix(c->name, "compose ") : c->name;

	for (const struct daily_command *d = daily_commands; d->name != NULL; d++)
		if (sw_streq(d->name, name))
			return d;
	return NULL;
}
