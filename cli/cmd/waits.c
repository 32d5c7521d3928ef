#include "cli/cmd/waits.h"

#include "cli/client/dialect.h"
#include "cli/deploy/wait_routes.h"

#include <unistd.h>

bool cli_wants_wait(const struct cli *cli)
{
	if (cli_shared_value(cli, "wait") != NULL)
		return cli_shared_flag(cli, "wait");
	return dialect()->waits_at_terminal && isatty(STDOUT_FILENO);
}

int cli_note_routes(struct cli *cli, struct sw_error *err)
{
	struct client *client;

	return cli_get_client(cli, &client, err) ?: routes_note_all(cli_waiting(cli), err);
}
