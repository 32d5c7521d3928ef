/* `volume move`, `volume promote` and `volume adopt`. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/project_calls.h"
#include "cli/cmd/volume_data.h"
#include "cli/cmd/waits.h"
#include "cli/deploy/wait_affected.h"
#include "cli/output/way_back.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"
#include "proto/standby/sync_state.h"

#include <stdio.h>

/* ---- following an operation ---- */

int volume_check_timeout(struct cli *cli, struct sw_error *err)
{
	uint64_t timeout_ms;

	return cli_parse_timeout(cli, &timeout_ms, err);
}

static void print_outcome(const char *name, const Pb__VolumeStatusReply *s)
{
	const Pb__VolumeGroup *g = s->group;
	bool is_move = g->operation->is_move;

	printf("%s %s on %s", name, g->n_members > 1 ? "are" : "is", s->primary);
	if (s->n_running > 0 && s->last_started_ms > g->operation->stopped_ms)
		printf("; %s%s %s %.1f s", s->running[0], s->n_running > 1 ? " and others" : "",
		       !is_move           ? "started after"
		       : s->n_running > 1 ? "were down for"
					  : "was down for",
		       (double)(s->last_started_ms - g->operation->stopped_ms) / 1000);
	printf(".%s\n",
	       is_move && !group_is_synchronous(g) && group_policy(g)->standby_every_ms == 0
		       ? " The old copy stays for 24 hours."
		       : "");
}

struct joint_follow volume_make_follower(struct cli *cli, uint64_t group_id, uint64_t operation_id)
{
	return (struct joint_follow){
		.client = cli->client,
		.out = cli_reporter(cli),
		.group_id = group_id,
		.operation_id = operation_id,
		.timeout_ms = cli_waiting(cli)->timeout_ms,
	};
}

static int await_users(struct cli *cli, const Pb__VolumeGroup *g, struct sw_error *err)
{
	sw_autostrv char **names = NULL;

	for (size_t i = 0; i < g->n_members; i++)
		names = sw_strv_add(names, g->members[i]->name);
	return wait_for_data_users(cli_waiting(cli), names, err);
}

int volume_note_routes(struct cli *cli, struct sw_error *err)
{
	return cli_shared_flag(cli, "detach") ? 0 : cli_note_routes(cli, err);
}

static int await_outcome(struct cli *cli, const Pb__VolumeReply *started,
			 const Pb__VolumeStatusReply *in_place, struct sw_error *err)
{
	sw_automsg Pb__VolumeStatusReply *later = NULL;
	sw_autofree char *name = group_display_name(in_place->group);

	cli_waiting(cli)->has_replaced_data = in_place->change != NULL;
	if (await_users(cli, in_place->group, err) != 0)
		return sw_wrap(err, "%s %s on %s", name,
			       in_place->group->n_members > 1 ? "are" : "is", in_place->primary);
	/* Only now is it known for how long the tasks were down. */
	if (*in_place->waiting != 0 &&
	    group_poll(cli->client, started->group_id, started->operation_id, &later, err) != 0)
		return err->code;
	print_outcome(name, later != NULL && joint_follow_is_in(later->group, started->operation_id)
				    ? later
				    : in_place);
	return 0;
}

int volume_follow_operation(struct cli *cli, const Pb__VolumeReply *started, struct sw_error *err)
{
	if (cli_shared_flag(cli, "detach"))
		return 0;
	sw_auto(joint_follow) struct joint_follow f =
		volume_make_follower(cli, started->group_id, started->operation_id);
	int rc = joint_follow_run(&f, err) ?: await_outcome(cli, started, f.status, err);

	way_back_print(stderr, joint_follow_change(&f));
	return rc;
}

/* ---- move ---- */

int volume_move(struct cli *cli, const char *volume, const char *node, struct sw_error *err)
{
	Pb__VolumeMoveRequest request = PB__VOLUME_MOVE_REQUEST__INIT;
	sw_automsg Pb__VolumeReply *reply = NULL;
	int rc;

	request.volume = (char *)volume;
	request.node = (char *)node;
	request.leave_other_data = cli_flag_is_on(cli, "leave-other-data");
	request.cancel = cli_shared_flag(cli, "cancel");
	if (!request.cancel && volume_note_routes(cli, err) != 0)
		return err->code;
	if ((rc = cli_call_rpc(cli, METHOD_VolumeMove, &request.base, &reply, err)) != 0)
		return rc;
	if (reply->operation_id != 0 && !request.cancel)
		return volume_follow_operation(cli, reply, err);
	if (request.cancel)
		printf("%s\n", volume);
	else
		printf("%s is already on %s.\n", volume, node);
	return 0;
}

int cmd_volume_move(struct cli *cli, struct sw_error *err)
{
	return volume_check_timeout(cli, err)
		       ?: volume_move(cli, cli->args[0], cli->n_args > 1 ? cli->args[1] : "", err);
}

/* ---- promote and adopt ---- */

/* The managers ask again if the node that they would choose has changed meanwhile. */
static int confirm_and_follow(struct cli *cli, enum cli_method method, ProtobufCMessage *request,
			      uint64_t *confirmed_node_id, const char *participle,
			      struct sw_error *err)
{
	int rc = volume_check_timeout(cli, err) ?: volume_note_routes(cli, err);

	while (rc == 0) {
		sw_automsg Pb__VolumeReply *reply = NULL;

		if ((rc = cli_call_rpc(cli, method, request, &reply, err)) != 0)
			break;
		if (*reply->question == 0 && reply->operation_id == 0) {
			printf("%s\n", cli->args[0]);
			break;
		}
		if (*reply->question == 0)
			return volume_follow_operation(cli, reply, err);
		for (size_t i = 0; i < reply->n_warnings; i++)
			cli_warn("%s", reply->warnings[i]);
		sw_autofree char *outcome = sw_asprintf("nothing was %s", participle);

		rc = cli_confirm(cli, reply->question, outcome, err);
		*confirmed_node_id = reply->node_id;
	}
	return rc;
}

int cmd_volume_promote(struct cli *cli, struct sw_error *err)
{
	Pb__VolumePromoteRequest request = PB__VOLUME_PROMOTE_REQUEST__INIT;

	request.volume = cli->args[0];
	request.force = cli_flag_is_on(cli, "force");
	return confirm_and_follow(cli, METHOD_VolumePromote, &request.base,
				  &request.confirmed_node_id, "promoted", err);
}

int cmd_volume_adopt(struct cli *cli, struct sw_error *err)
{
	Pb__VolumeAdoptRequest request = PB__VOLUME_ADOPT_REQUEST__INIT;

	request.volume = cli->args[0];
	request.node = cli->n_args > 1 ? cli->args[1] : "";
	request.alone = cli_flag_is_on(cli, "alone");
	request.kept = (char *)(cli_option_value(cli, "from") ?: "");
	return confirm_and_follow(cli, METHOD_VolumeAdopt, &request.base,
				  &request.confirmed_node_id, "adopted", err);
}
