/* `volume take-over`. */
#include "base/mem.h"
#include "base/str.h"
#include "cli/cmd/volume_data.h"
#include "cli/deploy/carry_check.h"
#include "cli/deploy/wait.h"
#include "cli/output/human.h"
#include "cli/project/project.h"
#include "proto/data/volume_group.h"
#include "proto/local_data.h"
#include "proto/msg.h"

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

int volume_await_copy(struct cli *cli, const char *original, uint64_t group_id,
		      struct sw_error *err)
{
	sw_auto(joint_follow) struct joint_follow f =
		volume_make_follower(cli, group_id, /* operation_id */ 0);

	f.has_switched = true;
	f.timeout_ms = COPY_TIMEOUT_MS;
	int rc = joint_follow_run(&f, err);

	return rc == SW_EPRECOND
		       ? sw_wrap(err, "%s is unchanged, and its tasks wait for another try",
				 original)
		       : rc;
}

/* One path of the command. */
struct take_over {
	char *name;
	Pb__VolumeReply *started; /* NULL unless the managers have agreed */
	uint64_t copied_stack_id; /* the stack that has its copy now, or 0 */
	bool is_refused;          /* by check_path */
};

struct take_overs {
	struct object_list copies;
	struct take_over *items; /* one for each argument */
	size_t n;
};

static void take_overs_fini(struct take_overs *all)
{
	for (size_t i = 0; i < all->n; i++) {
		free(all->items[i].name);
		msg_free((ProtobufCMessage *)all->items[i].started);
	}
	free(all->items);
	object_list_fini(&all->copies);
}

static int check(struct cli *cli, size_t arg_index, void *arg, struct sw_error *err)
{
	const struct take_overs *all = arg;
	struct take_over *t = &all->items[arg_index];
	const Pb__VolumeCopy *original = NULL;

	t->name = member_parse_name(cli->args[arg_index]);
	for (size_t i = 0; tie_is_host_path(t->name) && i < all->copies.n_items; i++) {
		const Pb__VolumeCopy *c = (const Pb__VolumeCopy *)all->copies.items[i];

		if (sw_streq(c->name, t->name) &&
		    (original == NULL || c->last_used_ms > original->last_used_ms))
			original = c;
	}
	int rc = original != NULL ? check_path(cli, original, err) : 0;

	t->is_refused = rc != 0;
	return rc;
}

static int begin(struct cli *cli, size_t arg_index, void *arg, struct sw_error *err)
{
	struct take_over *t = &((struct take_overs *)arg)->items[arg_index];
	Pb__VolumeTakeOverRequest request = PB__VOLUME_TAKE_OVER_REQUEST__INIT;

	if (t->is_refused)
		return 0;
	request.name = t->name;
	request.force = cli_flag_is_on(cli, "force");
	int rc = cli_call_rpc(cli, METHOD_VolumeTakeOver, &request.base, &t->started, err);

	for (size_t i = 0; rc == 0 && i < t->started->n_warnings; i++)
		cli_warn("%s", t->started->warnings[i]);
	return rc;
}

static int follow_copy(struct cli *cli, size_t arg_index, void *arg, struct sw_error *err)
{
	struct take_over *t = &((struct take_overs *)arg)->items[arg_index];
	const Pb__VolumeReply *started = t->started;

	if (started == NULL)
		return 0;
	if (!tie_is_host_path(t->name)) {
		printf("%s\n", cli->args[arg_index]);
		return 0;
	}
	if (volume_await_copy(cli, t->name, started->group_id, err) != 0)
		return err->code;
	printf("%s is now %s. The original stays as it is%s.\n", t->name, started->name,
	       started->n_warnings == 0 ? ", and is no longer mounted" : "");
	if (strstr(started->name, ":.") != NULL)
		printf("Deploys send nothing to it. If it is the project's code or settings, "
		       "deploy with \"--reset %s\".\n",
		       strchr(started->name, ':') + 1);
	fflush(stdout);
	t->copied_stack_id = started->stack_id;
	return 0;
}

/* A stack's tasks start only when it has all its copies, so it is awaited once, at its last path. */
static int await_stack(struct cli *cli, size_t arg_index, void *arg, struct sw_error *err)
{
	const struct take_overs *all = arg;
	uint64_t stack_id = all->items[arg_index].copied_stack_id;

	if (stack_id == 0)
		return 0;
	for (size_t i = 0; i < all->n; i++) {
		const struct take_over *other = &all->items[i];
		bool is_of_stack = other->started != NULL && other->started->stack_id == stack_id;

		if (is_of_stack && (i > arg_index || other->copied_stack_id == 0))
			return 0;
	}
	cli_waiting(cli)->has_replaced_data = true;
	return wait_until_converged(cli_waiting(cli), stack_id, 0, /* rollback_requested */ false,
				    err);
}

/* Each step is taken for all paths before the next, so that the tasks stop once for all of them. */
int cmd_volume_take_over(struct cli *cli, struct sw_error *err)
{
	sw_auto(take_overs) struct take_overs all = {
		.items = sw_new_n(struct take_over, cli->n_args), .n = cli->n_args};
	static cli_arg_fn *const steps[] = {check, begin, follow_copy, await_stack};
	int rc = volume_check_timeout(cli, err);

	if (rc == 0)
		rc = cli_fetch_all(cli, PB__KIND__KIND_VOLUME_COPY, &all.copies, err);
	if (rc == 0)
		rc = volume_note_routes(cli, err);
	if (rc != 0)
		return rc;
	/* A path that fails does not hold up the others. The last error is the command's. */
	for (size_t i = 0; i < SW_COUNT(steps); i++) {
		struct sw_error step_err;

		if (cli_for_each_arg(cli, steps[i], &all, &step_err) == 0)
			continue;
		if (rc != 0)
			cli_print_error(cli, err);
		*err = step_err;
		rc = err->code;
	}
	return rc;
}
