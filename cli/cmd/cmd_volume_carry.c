/* `volume carry`. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/volume_data.h"
#include "cli/deploy/carry_check.h"
#include "cli/deploy/wait.h"
#include "cli/output/way_back.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

#include <stdio.h>

static int call(struct cli *cli, const Pb__VolumeCarryRequest *request, Pb__VolumeCarryReply **ret,
		struct sw_error *err)
{
	int rc = cli_call_rpc(cli, METHOD_VolumeCarry, &request->base, ret, err);

	if (rc == 0 && ((*ret)->carries == NULL || (*ret)->carries->n_items == 0))
		return sw_fail(err, SW_EPRECOND, "the managers have found nothing to copy");
	return rc;
}

static void print_plan(const Pb__Carry *carry)
{
	sw_autofree char *from = member_display_name(carry->from);
	sw_autofree char *to = member_display_name(carry->to);

	printf("%s would get a copy of %s.\n", to, from);
}

/* The tasks stop as soon as the managers agree, so what would make the copy fail is found out first. */
static int check_first(struct cli *cli, Pb__VolumeCarryRequest request, struct sw_error *err)
{
	sw_automsg Pb__VolumeCarryReply *plan = NULL;

	request.dry_run = true;
	if (call(cli, &request, &plan, err) != 0)
		return err->code;
	bool is_dry_run = cli_flag_is_on(cli, "dry-run");
	const struct carry_check check = {cli->client, cli_reporter(cli), .may_ask = !is_dry_run};

	if (is_dry_run)
		print_plan(plan->carries->items[0]);
	for (size_t i = 0; i < plan->n_warnings; i++)
		cli_warn("%s", plan->warnings[i]);
	return carry_check_list(&check, plan->carries, err);
}

static int follow(struct cli *cli, const Pb__VolumeCarryReply *started, struct sw_error *err)
{
	const Pb__Carry *carry = started->carries->items[0];
	sw_autofree char *from = member_display_name(carry->from);
	sw_autofree char *to = member_display_name(carry->to);

	if (volume_await_copy(cli, from, started->group_id, err) != 0)
		return err->code;
	printf("%s now has a copy of %s. The original stays as it is.\n", to, from);
	fflush(stdout);
	if (started->stack_id == 0)
		return 0;
	cli_waiting(cli)->has_replaced_data = true;
	int rc = wait_until_converged(cli_waiting(cli), started->stack_id, 0 /* all services */,
				      /* rollback_requested */ false, err);

	/* A rollback would return to another release, and leave the copy where it is. */
	way_back_announce(cli->client, cli_reporter(cli), started->project, started->change,
			  /* operation_id */ 0);
	return rc;
}

int cmd_volume_carry(struct cli *cli, struct sw_error *err)
{
	sw_autofree char *from = member_parse_name(cli->args[0]);
	sw_autofree char *to = member_parse_name(cli->n_args > 1 ? cli->args[1] : "");
	Pb__VolumeCarryRequest request = PB__VOLUME_CARRY_REQUEST__INIT;
	sw_automsg Pb__VolumeCarryReply *reply = NULL;

	request.name = from;
	request.to = to;
	if (volume_check_timeout(cli, err) != 0 || check_first(cli, request, err) != 0)
		return err->code;
	if (cli_flag_is_on(cli, "dry-run"))
		return 0;
	if (volume_note_routes(cli, err) != 0 || call(cli, &request, &reply, err) != 0)
		return err->code;
	return follow(cli, reply, err);
}
