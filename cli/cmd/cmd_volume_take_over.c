/* `volume take-over`. */
#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/volume_data.h"
#include "cli/deploy/carry_check.h"
#include "cli/deploy/wait.h"
#include "cli/output/human.h"
#include "cli/project/project.h"
#include "proto/local_data.h"
#include "proto/msg.h"
#include "proto/volume_group.h"

#include <stdio.h>

enum { COPY_TIMEOUT_MS = 48 * 3600 * 1000 };

/* The tasks stop as soon as the managers agree, so what would make the copy fail is found out first. */
static int check_path(struct cli *cli, const Pb__VolumeCopy *c, struct sw_error *err)
{
	sw_automsg Pb__PathFacts *path =
		project_examine_path(cli->client, c->node_id, c->name, err);
	char size[32], room[32];

	if (path == NULL)
		return sw_wrap(err, "can't look at %s", c->name);
	if (!path->is_directory)
		return sw_fail(err, SW_EPRECOND,
			       "%s is a single file. If it is the project's, deploy with \"--reset "
			       "./FILE\" to use your copy; if it is data, mount its directory",
			       c->name);
	if (carry_check_path(c->name, path, err) != 0)
		return err->code;
	if (path->n_bytes > path->free_bytes)
		return sw_fail(err, SW_EPRECOND, "%s has %s, and its node has room for %s", c->name,
			       human_size(path->n_bytes, size), human_size(path->free_bytes, room));
	if (path->is_partly_measured)
		cli_warn("%s has too many files to measure, so it may not fit: it has over %s, and "
			 "its node has room for %s",
			 c->name, human_size(path->n_bytes, size),
			 human_size(path->free_bytes, room));
	return 0;
}

/* Once it has the files, the group may vanish into that of the tasks' other data. */
static int look_at_copy(struct cli *cli, const char *path, uint64_t group_id, bool *ret_is_done,
			struct sw_error *err)
{
	sw_automsg Pb__VolumeStatusReply *s = NULL;
	int rc = volume_poll(cli, group_id, &s, err);

	if (rc != 0)
		return rc;
	*ret_is_done = s->group == NULL || group_is_established(s->group);
	if (!*ret_is_done && *s->group->problem != 0)
		return sw_fail(err, SW_EPRECOND,
			       "%s is unchanged, and its tasks wait while %s tries again: %s", path,
			       s->primary, s->group->problem);
	return 0;
}

int volume_await_copy(struct cli *cli, const char *original, uint64_t group_id,
		      struct sw_error *err)
{
	uint64_t deadline_ms = sw_mono_ms() + COPY_TIMEOUT_MS;
	bool is_done = false;
	int rc = 0;

	while (rc == 0 && !is_done && sw_mono_ms() < deadline_ms)
		rc = look_at_copy(cli, original, group_id, &is_done, err);
	if (rc != 0 || is_done)
		return rc;
	return sw_fail(err, SW_ETIMEOUT, "the copy goes on (swarmctl status)");
}

static int follow(struct cli *cli, const Pb__VolumeCopy *original, const Pb__VolumeReply *started,
		  struct sw_error *err)
{
	if (volume_await_copy(cli, original->name, started->group_id, err) != 0)
		return err->code;
	printf("%s is now %s. The original stays as it is%s.\n", original->name, started->name,
	       started->n_warnings == 0 ? ", and is no longer mounted" : "");
	if (strstr(started->name, ":.") != NULL)
		printf("Deploys send nothing to it. If it is the project's code or settings, "
		       "deploy with \"--reset %s\".\n",
		       strchr(started->name, ':') + 1);
	fflush(stdout);
	return wait_until_converged(cli_waiting(cli), started->stack_id, 0,
				    /* rollback_requested */ false, err);
}

static int take_over(struct cli *cli, size_t arg_index, void *arg, struct sw_error *err)
{
	const struct object_list *copies = arg;
	sw_autofree char *name = member_parse_name(cli->args[arg_index]);
	Pb__VolumeTakeOverRequest request = PB__VOLUME_TAKE_OVER_REQUEST__INIT;
	sw_automsg Pb__VolumeReply *reply = NULL;
	const Pb__VolumeCopy *original = NULL;
	int rc;

	for (size_t i = 0; tie_is_host_path(name) && i < copies->n_items; i++) {
		const Pb__VolumeCopy *c = (const Pb__VolumeCopy *)copies->items[i];

		if (sw_streq(c->name, name) &&
		    (original == NULL || c->last_used_ms > original->last_used_ms))
			original = c;
	}
	if (original != NULL && (rc = check_path(cli, original, err)) != 0)
		return rc;
	request.name = name;
	request.force = cli_flag_is_on(cli, "force");
	if ((rc = cli_call_rpc(cli, METHOD_VolumeTakeOver, &request.base, &reply, err)) != 0)
		return rc;
	for (size_t i = 0; i < reply->n_warnings; i++)
		cli_warn("%s", reply->warnings[i]);
	if (original != NULL)
		return follow(cli, original, reply, err);
	printf("%s\n", cli->args[arg_index]);
	return 0;
}

int cmd_volume_take_over(struct cli *cli, struct sw_error *err)
{
	sw_auto(object_list) struct object_list copies = {0};
	int rc = volume_check_timeout(cli, err)
			 ?: cli_fetch_all(cli, PB__KIND__KIND_VOLUME_COPY, &copies, err);

	return rc ?: cli_for_each_arg(cli, take_over, &copies, err);
}
