/* `http maintenance on` and `http maintenance off`. */
#include "cli/cmd/cmd.h"

#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/wait_maintenance.h"
#include "proto/msg.h"
#include "proto/route/http_maintenance.h"

enum { DEFAULT_TIMEOUT_MS = 30 * 1000 };

/* `page` is NULL to end the maintenance. */
static int maintain(struct cli *cli, Pb__HttpMaintenance *page, struct sw_error *err)
{
	Pb__HttpMaintainRequest request = PB__HTTP_MAINTAIN_REQUEST__INIT;
	sw_automsg Pb__IdReply *reply = NULL;
	struct maintenance_change change = {cli->args[0], page, .timeout_ms = DEFAULT_TIMEOUT_MS};

	request.ref = cli->args[0];
	request.maintenance = page;
	if (cli_parse_timeout(cli, &change.timeout_ms, err) != 0 ||
	    cli_call_rpc(cli, METHOD_HttpMaintain, &request.base, &reply, err) != 0)
		return err->code;
	change.service_id = reply->id;
	return maintenance_await(cli_waiting(cli), &change, err);
}

int cmd_http_maintenance_on(struct cli *cli, struct sw_error *err)
{
	Pb__HttpMaintenance page = PB__HTTP_MAINTENANCE__INIT;
	sw_autostrv char **ranges = cli_option_values(cli, "allow");

	page.message = (char *)(cli_option_value(cli, "message") ?: "");
	page.allow = ranges;
	page.n_allow = sw_strv_len(ranges);
	return http_maintenance_check(&page, err) ?: maintain(cli, &page, err);
}

int cmd_http_maintenance_off(struct cli *cli, struct sw_error *err)
{
	return maintain(cli, NULL, err);
}
