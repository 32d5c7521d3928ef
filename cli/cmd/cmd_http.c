/* `http ls` lists the addresses that the cluster serves, and `http ca` prints its internal CA. */
#include "cli/cmd/cmd.h"

#include "base/clock.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/deploy/wait_http.h"
#include "proto/msg.h"
#include "proto/route/http_maintenance.h"
#include "proto/route/http_status.h"

#include <stdio.h>

static int find_stack(struct cli *cli, const char *name, uint64_t *ret_id, struct sw_error *err)
{
	sw_auto(object_list) struct object_list stacks = {0};
	int rc = cli_fetch_all(cli, PB__KIND__KIND_STACK, &stacks, err);

	for (size_t i = 0; rc == 0 && i < stacks.n_items; i++) {
		const Pb__Stack *stack = (const Pb__Stack *)stacks.items[i];

		*ret_id = stack->id;
		if (sw_streq(stack->name, name))
			return 0;
	}
	return rc ?: sw_fail(err, SW_ENOTFOUND, "no such stack: %s", name);
}

#define COLUMNS "table {{.Address}}\t{{.Service}}\t{{.Port}}\t{{.Nodes}}\t{{.Certificate}}"

int cmd_http_ls(struct cli *cli, struct sw_error *err)
{
	Pb__HttpListRequest request = PB__HTTP_LIST_REQUEST__INIT;
	sw_automsg Pb__HttpListReply *list = NULL;
	sw_autojson json_t *rows = json_array();
	bool has_guards = false, has_maintenance = false;
	int rc = cli->n_args > 0 ? find_stack(cli, cli->args[0], &request.stack_id, err) : 0;

	if (rc != 0 || (rc = cli_call_rpc(cli, METHOD_HttpList, &request.base, &list, err)) != 0)
		return rc;
	for (size_t i = 0; i < list->n_addresses; i++) {
		const Pb__HttpAddress *a = list->addresses[i];
		sw_autofree char *text = http_describe_certificate(a->certificate, sw_wall_ms());
		sw_autofree char *nodes = http_describe_nodes(list, a);
		sw_autofree char *maintenance = a->maintenance != NULL
							? http_maintenance_describe(a->maintenance)
							: sw_strdup("");
		json_t *row = json_object();

		json_object_set_new(row, "Address", json_string(a->url));
		json_object_set_new(row, "Service", json_string(a->service));
		json_object_set_new(row, "Port",
				    *a->redirect != 0 ? json_sprintf("→ %s", a->redirect)
						      : json_integer(a->port));
		json_object_set_new(row, "Nodes", json_string(nodes));
		json_object_set_new(
			row, "Certificate",
			json_string(a->secure ? sw_skip_prefix(text, "certificate ") ?: text
					      : "none"));
		json_object_set_new(row, "Guards", json_string(a->guards));
		json_object_set_new(row, "Maintenance", json_string(maintenance));
		if (*list->entry_node != 0)
			json_object_set_new(row, "EntryNode", json_string(list->entry_node));
		has_guards |= *a->guards != 0;
		has_maintenance |= a->maintenance != NULL;
		json_array_append_new(rows, row);
	}
	warn_about_http_nodes(cli_reporter(cli), list);
	for (size_t i = 0; i < list->n_problems; i++)
		cli_warn("%s", list->problems[i]);
	sw_autofree char *columns = sw_asprintf(COLUMNS "%s%s", has_guards ? "\t{{.Guards}}" : "",
						has_maintenance ? "\t{{.Maintenance}}" : "");

	rc = cli_print_rows(cli, rows, columns, NULL, err);
	if (rc == 0 && *list->entry_node != 0 && cli_option_value(cli, "format") == NULL)
		printf("\nThe entry node is %s.\n", list->entry_node);
	return rc;
}

int cmd_http_ca(struct cli *cli, struct sw_error *err)
{
	Pb__HttpListRequest request = PB__HTTP_LIST_REQUEST__INIT;
	sw_automsg Pb__HttpListReply *list = NULL;
	int rc = cli_call_rpc(cli, METHOD_HttpList, &request.base, &list, err);

	if (rc != 0)
		return rc;
	if (list->ca_cert.len == 0)
		return sw_fail(err, SW_ENOTFOUND,
			       "the internal CA does not exist yet: it is created with the first "
			       "HTTPS route");
	printf("%.*s", (int)list->ca_cert.len, (const char *)list->ca_cert.data);
	return 0;
}
