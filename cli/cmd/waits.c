#include "cli/cmd/waits.h"

#include "cli/deploy/wait_routes.h"

bool cli_is_detached(const struct cli *cli)
{
	bool declines_wait = cli_shared_value(cli, "wait") != NULL && !cli_shared_flag(cli, "wait");

	return cli_shared_flag(cli, "detach") || declines_wait;
}

int cli_note_routes(struct cli *cli, struct sw_error *err)
{
	struct client *client;

	return cli_get_client(cli, &client, err) ?: routes_note_all(cli_waiting(cli), err);
}
