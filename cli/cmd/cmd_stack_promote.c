/* `stack promote`. The leader makes the plan, and words it (manager/volumes/standby/project_promotion.c). */
#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/volume_data.h"
#include "cli/output/two_sets.h"
#include "cli/output/way_back.h"
#include "proto/msg.h"

#include <stdio.h>

/* Once the promotion has begun, the other choices are gone, so --yes does not list them. */
static void print_plan(const struct cli *cli, const Pb__StackPromoteReply *plan)
{
	for (size_t i = 0; i < plan->n_lines; i++)
		printf("%s\n", plan->lines[i]);
	for (size_t i = 0; i < plan->n_doubts; i++)
		printf("%s\n", plan->doubts[i]);
	if (cli_flag_is_on(cli, "dry-run") || !cli_flag_is_on(cli, "yes"))
		choices_print(stdout, "", plan->choices, plan->n_choices);
	fflush(stdout);
}

/* The leader describes the plan again if it has changed meanwhile. *ret stays NULL after a dry run. */
static int confirm_and_begin(struct cli *cli, Pb__StackPromoteReply **ret, struct sw_error *err)
{
	enum { PLANS_MAX = 5 };
	Pb__StackPromoteRequest request = PB__STACK_PROMOTE_REQUEST__INIT;

	request.stack = cli->args[0];
	request.common_instant = cli_flag_is_on(cli, "common-instant");
	for (unsigned n_plans = 0; n_plans < PLANS_MAX; n_plans++) {
		sw_automsg Pb__StackPromoteReply *reply = NULL;

		if (cli_call_rpc(cli, METHOD_StackPromote, &request.base, &reply, err) != 0)
			return err->code;
		if (reply->operation_id != 0) {
			*ret = take_ptr(&reply);
			return 0;
		}
		print_plan(cli, reply);
		if (cli_flag_is_on(cli, "dry-run"))
			return 0;
		if (cli_confirm(cli, "Promote?", "nothing was promoted", err) != 0)
			return err->code;
		request.confirmed_key = reply->key;
	}
	return sw_fail(err, SW_EUNAVAIL,
		       "nothing was promoted, because the plan keeps changing: try again");
}

static int await_data(struct cli *cli, const Pb__StackPromoteReply *begun, struct sw_error *err)
{
	sw_auto(joint_follow) struct joint_follow f =
		volume_make_follower(cli, /* group_id */ 0, begun->operation_id);

	f.stack = cli->args[0];
	for (size_t i = 0; f.group_id == 0 && i < begun->n_data; i++)
		f.group_id = *begun->data[i]->to != 0 ? begun->data[i]->group_id : 0;
	if (f.group_id != 0 && joint_follow_run(&f, err) != 0)
		return err->code;
	for (size_t i = 0; i < begun->n_data; i++)
		if (*begun->data[i]->to != 0)
			printf("Promoted %s on %s.\n", begun->data[i]->name, begun->data[i]->to);
	fflush(stdout);
	return 0;
}

int cmd_stack_promote(struct cli *cli, struct sw_error *err)
{
	sw_automsg Pb__StackPromoteReply *begun = NULL;
	int rc = volume_check_timeout(cli, err);

	if (rc == 0 && !cli_flag_is_on(cli, "dry-run"))
		rc = volume_note_routes(cli, err);
	rc = rc ?: confirm_and_begin(cli, &begun, err);
	if (rc != 0 || begun == NULL || cli_flag_is_on(cli, "detach"))
		return rc;
	rc = await_data(cli, begun, err);
	if (rc == 0 && begun->is_deployed)
		rc = volume_await_stack(cli, cli->args[0], err);
	else if (rc == 0)
		printf("To start the services, run this in the project's folder: swarmctl up -d\n");
	way_back_announce(cli->client, cli_reporter(cli), cli->args[0], /* number */ 0,
			  begun->operation_id);
	return rc;
}
