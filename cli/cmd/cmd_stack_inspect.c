/* `stack inspect`: lists what a project may use outside itself (docs/guides/ci.md). */
#include "cli/cmd/cmd.h"

#include "base/json.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/project.pb-c.h"

int cmd_stack_inspect(struct cli *cli, struct sw_error *err)
{
	Pb__ProjectGetRequest request = PB__PROJECT_GET_REQUEST__INIT;
	sw_automsg Pb__ProjectGetReply *reply = NULL;
	sw_automsg Pb__Stack *stack = NULL;
	sw_autojson json_t *rows = json_array();

	request.stack = cli->args[0];
	request.wants_given = true;
	if (cli_call_rpc(cli, METHOD_ProjectGet, &request.base, &reply, err) != 0)
		return err->code;
	if (reply->given == NULL)
		return sw_fail(err, SW_ECORRUPT, "the manager's answer lacks the project's gifts");
	/* A project's record outlives its stack. Without either, the name is a mistake. */
	if ((reply->project == NULL || reply->project->id == 0) &&
	    client_get(cli->client, PB__KIND__KIND_STACK, request.stack, &stack, err) != 0)
		return err->code;
	if (stack != NULL && !sw_streq(stack->name, request.stack))
		return sw_fail(err, SW_EINVAL, "name the stack, as in: swarmctl stack inspect %s",
			       stack->name);
	for (size_t i = 0; i < reply->given->n_items; i++) {
		bool gives_root = false;

		for (size_t k = 0; k < reply->given->n_root_items; k++)
			gives_root |= sw_streq(reply->given->root_items[k], reply->given->items[i]);
		json_array_append_new(rows, json_pack("{ss ss}", "Given", reply->given->items[i],
						      "Root", gives_root ? "yes" : "no"));
	}
	return cli_print_rows(cli, rows, "table {{.Given}}\t{{.Root}}", NULL, err);
}
