/* `cluster start` and `cluster resume`, which undo what `init --from-target` has held back. */
#include "cli/cmd/cmd.h"

#include "proto/cluster_pause.h"
#include "proto/msg.h"

#include <stdio.h>

static void warn_of_held_stacks(const Pb__ClusterResumeReply *reply)
{
	for (size_t i = 0; i < reply->n_held_stacks; i++)
		cli_warn("%s stays stopped, because its data is not back (swarmctl status)",
			 reply->held_stacks[i]);
}

int cmd_cluster_start(struct cli *cli, struct sw_error *err)
{
	Pb__ClusterResumeRequest request = PB__CLUSTER_RESUME_REQUEST__INIT;
	sw_automsg Pb__ClusterResumeReply *reply = NULL;

	request.stacks = cli->args;
	request.n_stacks = cli->n_args;
	request.starts_services = true;
	if (cli_call_rpc(cli, METHOD_ClusterResume, &request.base, &reply, err) != 0)
		return err->code;
	printf("The services may start now: \"swarmctl status\" shows their progress.\n");
	if (reply->was_paused)
		printf(CLUSTER_PAUSED_PARTS " stay paused until you run: " CLUSTER_RESUME_COMMAND
					    "\n");
	warn_of_held_stacks(reply);
	return 0;
}

int cmd_cluster_resume(struct cli *cli, struct sw_error *err)
{
	Pb__ClusterResumeRequest request = PB__CLUSTER_RESUME_REQUEST__INIT;
	sw_automsg Pb__ClusterResumeReply *reply = NULL;

	request.ends_pause = true;
	if (cli_call_rpc(cli, METHOD_ClusterResume, &request.base, &reply, err) != 0)
		return err->code;
	puts(reply->was_paused ? CLUSTER_PAUSED_PARTS " run again." : "The cluster is not paused.");
	warn_of_held_stacks(reply);
	return 0;
}
