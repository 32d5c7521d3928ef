/* `volume move`, `volume promote` and `volume adopt`. */
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/project_calls.h"
#include "cli/backup/restore_report.h"
#include "cli/cmd/volume_data.h"
#include "cli/deploy/wait.h"
#include "cli/output/progress_line.h"
#include "proto/condition/legacy.h"
#include "proto/msg.h"
#include "proto/sync_state.h"
#include "proto/volume_group.h"

#include <stdio.h>

enum { ADVICE_PATIENCE_MS = 5000 }; /* longer than a node takes to report its data */

static int poll_operation(struct cli *cli, uint64_t group_id, uint64_t operation_id,
			  Pb__VolumeStatusReply **status, struct sw_error *err)
{
	struct client *client;

	return cli_get_client(cli, &client, err)
		       ?: group_poll(client, group_id, operation_id, status, err);
}

int volume_poll(struct cli *cli, uint64_t group_id, Pb__VolumeStatusReply **status,
		struct sw_error *err)
{
	return poll_operation(cli, group_id, 0, status, err);
}

/* ---- following an operation ---- */

int volume_check_timeout(struct cli *cli, struct sw_error *err)
{
	uint64_t timeout_ms;

	return cli_parse_timeout(cli, &timeout_ms, err);
}

static char *describe_phase(const Pb__VolumeStatusReply *s)
{
	switch (s->group->state) {
	case PB__GROUP_STATE__GROUP_UNPACKING:
		return sw_asprintf("reading the backup from %s",
				   s->group->operation->backup_target);
	case PB__GROUP_STATE__GROUP_COPYING:
		return sw_asprintf("copying to %s", s->target);
	case PB__GROUP_STATE__GROUP_CLOSING:
		return sw_strdup(group_operation(s->group)->uses_disk
					 ? "stopping the tasks"
					 : "stopping the tasks, and copying the last changes");
	default:
		return sw_asprintf("starting on %s", s->target);
	}
}

static bool is_resyncing(const Pb__VolumeGroup *g)
{
	return g->state == PB__GROUP_STATE__GROUP_COPYING && group_operation(g)->uses_disk &&
	       group_sync(g)->standby_id == group_target_id(g) &&
	       !group_standby_report(g)->is_in_sync;
}

static void show_progress(struct progress_line *line, const char *name,
			  const Pb__VolumeStatusReply *s)
{
	sw_autofree char *phase = describe_phase(s);
	sw_autofree char *percent = sw_asprintf("%u %%", group_standby_report(s->group)->percent);

	if (is_resyncing(s->group))
		progress_line_show(line, name, phase, percent);
	else
		progress_line_show_bytes(line, name, phase, s->n_bytes);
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

int volume_follow_operation(struct cli *cli, const Pb__VolumeReply *started, struct sw_error *err)
{
	sw_auto(progress_line) struct progress_line progress = {cli_shared_flag(cli, "quiet")};
	sw_automsg Pb__VolumeStatusReply *s = NULL;
	sw_automsg Pb__VolumeStatusReply *done = NULL; /* as last seen with the data in place */
	uint64_t timeout_ms = 0, steady_since_ms = 0, advised_since_ms = 0;
	int rc = cli_parse_timeout(cli, &timeout_ms, err);

	while (rc == 0 && !cli_shared_flag(cli, "detach") &&
	       (rc = poll_operation(cli, started->group_id, started->operation_id, &s, err)) == 0) {
		const Pb__VolumeGroup *g = s->group;
		sw_autofree char *name = g != NULL ? group_display_name(g) : NULL;
		bool is_over = g == NULL || g->n_members == 0 ||
			       group_operation(g)->id != started->operation_id;

		if (is_over && done != NULL) { /* a later command has taken over */
			sw_autofree char *done_name = group_display_name(done->group);

			progress_line_fini(&progress);
			print_outcome(done_name, done);
			return 0;
		}
		if (*s->last_event != 0)
			return sw_fail(err, SW_EPRECOND, "nothing was changed: %s", s->last_event);
		if (is_over)
			return sw_fail(err, SW_EPRECOND,
				       "the work has ended early: \"swarmctl events --since 10m\" "
				       "says why");
		if (g->state == PB__GROUP_STATE__GROUP_STEADY) {
			steady_since_ms = steady_since_ms ?: sw_mono_ms();
			if (*g->operation->error != 0)
				return sw_fail(err, SW_EPRECOND, "%s %s unchanged on %s: %s", name,
					       g->n_members > 1 ? "stay" : "stays", s->primary,
					       g->operation->error);
			if (*g->problem != 0)
				return sw_fail(err, SW_EPRECOND, "%s can't take over %s: %s",
					       s->primary, name, g->problem);
			if (group_is_established(g) && *s->waiting == 0) {
				progress_line_fini(&progress);
				print_outcome(name, s);
				restore_report_own_paths(cli_reporter(cli), s);
				return 0;
			}
			msg_cleanup(&done);
			done = group_is_established(g) ? msg_clone(&s->base) : NULL;
			/* A task that advises a command waits for the operator, not for time. */
			if (!wait_needs_data_command(s->waiting))
				advised_since_ms = sw_mono_ms();
			advised_since_ms = advised_since_ms ?: sw_mono_ms();
			if ((timeout_ms != 0 && sw_mono_ms() - steady_since_ms > timeout_ms) ||
			    sw_mono_ms() - advised_since_ms > ADVICE_PATIENCE_MS)
				return sw_fail(err, SW_ETIMEOUT,
					       "%s is on %s, but not all of its tasks run: %s",
					       name, s->primary, s->waiting);
		}
		show_progress(&progress, name, s);
	}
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
	int rc = volume_check_timeout(cli, err);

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
		if (!cli_confirm(cli,
				 method == METHOD_VolumePromote ? ASK_PROMOTE_STANDBY
								: ASK_ADOPT_COPY,
				 reply->question))
			rc = sw_fail(err, SW_ECANCELED, "nothing was %s (--yes skips the question)",
				     participle);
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
