/* `stack backup`, `stack backups` and `backup-target prune`. */
#include "base/clock.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/project_calls.h"
#include "cli/cmd/volume_data.h"
#include "cli/output/progress_line.h"
#include "proto/backup_series.h"
#include "proto/backup_snapshot.h"
#include "proto/msg.h"
#include "proto/volume_group.h"

enum { TURN_WAIT_MS = 60 * 60 * 1000, PRUNE_WAIT_MS = 24 * 3600 * 1000, PRUNE_TICK_MS = 1000 };

/* ---- stack backup ---- */

struct backing_up {
	struct client *client;
	const char *stack;
	struct progress_line line;
	struct sw_buf saved; /* names, with commas between them */
	bool has_failed;
	bool is_incomplete; /* a command has failed */
};

static void backing_up_fini(struct backing_up *b)
{
	progress_line_fini(&b->line);
	sw_buf_fini(&b->saved);
}

static bool is_being_backed_up(const struct object_list *groups, const char *stack)
{
	for (size_t i = 0; i < groups->n_items; i++) {
		const Pb__GroupBackup *b = group_backup((const Pb__VolumeGroup *)groups->items[i]);

		if (b->is_running && sw_streq(b->project, stack))
			return true;
	}
	return false;
}

/* Each refused request is a line in the audit trail, so the waiting is done by reading. */
static int await_turn(struct backing_up *b, uint64_t deadline_ms, struct sw_error *err)
{
	struct sw_backoff backoff = {.first_ms = 200, .max_ms = 1000};

	progress_line_show(&b->line, b->stack, "waiting for an earlier backup to end", "");
	while (sw_mono_ms() < deadline_ms) {
		sw_auto(object_list) struct object_list groups = {0};

		if (client_list_all(b->client, PB__KIND__KIND_VOLUME_GROUP, &groups, err) != 0)
			return err->code;
		if (!is_being_backed_up(&groups, b->stack))
			break;
		client_backoff_sleep(&backoff);
	}
	return 0;
}

/* A scheduled run may be under way, whose instant would be from before the command. */
static int begin(struct backing_up *b, const char *target, Pb__StackBackupReply **ret,
		 struct sw_error *err)
{
	Pb__StackBackupRequest request = PB__STACK_BACKUP_REQUEST__INIT;
	/* This grows long for a run that the list does not show, as of data that two projects share. */
	struct sw_backoff backoff = {.first_ms = 200, .max_ms = 30000};
	uint64_t deadline_ms = sw_mono_ms() + TURN_WAIT_MS;
	int rc;

	request.stack = (char *)b->stack;
	request.target = (char *)(target ?: "");
	while ((rc = client_call(b->client, METHOD_StackBackup, &request.base, ret, err)) ==
		       SW_EEXIST &&
	       sw_mono_ms() < deadline_ms) {
		if ((rc = await_turn(b, deadline_ms, err)) != 0)
			break;
		client_backoff_sleep(&backoff);
	}
	progress_line_fini(&b->line);
	return rc;
}

static char *describe_phase(const Pb__VolumeStatusReply *s)
{
	const char *target = s->group->backup->target;

	switch (s->activity) {
	case PB__VOLUME_ACTIVITY__ACTIVITY_COPYING:
		return sw_strdup("copying the changes to a manager");
	case PB__VOLUME_ACTIVITY__ACTIVITY_SAVING:
		return sw_asprintf("writing to %s", target);
	case PB__VOLUME_ACTIVITY__ACTIVITY_TIDYING:
		return sw_asprintf("checking %s", target);
	default:
		return sw_asprintf("waiting for %s", target);
	}
}

static int fail_as_overtaken(const struct backing_up *b, const Pb__VolumeStatusReply *s,
			     struct sw_error *err)
{
	bool is_known = s->group != NULL && s->group->n_members > 0;
	sw_autofree char *name = is_known ? group_display_name(s->group) : sw_strdup("its data");

	return sw_fail(
		err, SW_EUNKNOWN,
		"another run for %.200s has begun, so the result of this one is not known. "
		"\"swarmctl stack backups %s\" shows what was saved, and \"swarmctl status\" "
		"says what is in the way",
		name, b->stack);
}

/* Leaves the group in *s, as it is after the run. *ret points into it. */
static int await_group(struct backing_up *b, uint64_t group_id, uint64_t run,
		       Pb__VolumeStatusReply **s, Pb__BackupResult *ret, struct sw_error *err)
{
	int rc;

	while ((rc = group_poll(b->client, group_id, 0, s, err)) == 0) {
		const Pb__VolumeGroup *g = (*s)->group;

		if (g != NULL && group_find_backup_result(g, run, ret))
			break;
		if (g == NULL || group_backup(g)->run != run)
			return fail_as_overtaken(b, *s, err);
		sw_autofree char *phase = describe_phase(*s);

		progress_line_show_bytes(&b->line, b->stack, phase, (*s)->n_bytes);
	}
	progress_line_fini(&b->line);
	return rc;
}

static void note_outcome(struct backing_up *b, const Pb__VolumeGroup *g,
			 const Pb__BackupResult *outcome)
{
	sw_autofree char *name = group_display_name(g);

	if (*outcome->error != 0) {
		cli_warn("%s was not backed up to %s: %s", name, outcome->target, outcome->error);
		b->has_failed = true;
		return;
	}
	sw_buf_addf(&b->saved, "%s%s", b->saved.len > 0 ? ", " : "", name);
	for (size_t i = 0; i < outcome->n_failed_commands; i++) {
		cli_warn("the backup of %s is incomplete: %s", name,
			 outcome->failed_commands[i]->error);
		b->is_incomplete = true;
	}
	if (outcome->joint != NULL && *outcome->joint->why_apart != 0)
		cli_warn("the volumes were not backed up at one instant: %s",
			 outcome->joint->why_apart);
}

static void print_snapshot(struct backing_up *b, const Pb__BackupResult *outcome)
{
	printf("Snapshot %s in %s holds %s as of %s.\n", outcome->snapshot, outcome->target,
	       sw_buf_str(&b->saved), utc_text(outcome->instant_ms).text);
	if (outcome->joint != NULL && outcome->joint->pause_ms > 0)
		printf("The longest pause of a task was %.2f s.\n",
		       (double)outcome->joint->pause_ms / 1000);
}

static int follow_run(struct backing_up *b, const Pb__VolumeReply *run, struct sw_error *err)
{
	sw_automsg Pb__VolumeStatusReply *first = NULL, *success = NULL;
	Pb__BackupResult result = PB__BACKUP_RESULT__INIT, saved = PB__BACKUP_RESULT__INIT;
	int rc = await_group(b, run->group_id, run->operation_id, &first, &result, err);

	if (rc != 0)
		return rc;
	const Pb__ProjectRun *joint = result.joint;
	const uint64_t *ids = joint != NULL ? joint->group_ids : &run->group_id;

	sw_buf_fini(&b->saved);
	b->saved = (struct sw_buf)SW_BUF_INIT(1 << 16);
	for (size_t i = 0; i < (joint != NULL ? joint->n_group_ids : 1); i++) {
		sw_automsg Pb__VolumeStatusReply *s = NULL;

		if ((rc = await_group(b, ids[i], run->operation_id, &s, &result, err)) != 0)
			return rc;
		note_outcome(b, s->group, &result);
		if (success == NULL && *result.error == 0) {
			success = take_ptr(&s);
			saved = result;
		}
	}
	for (size_t i = 0; joint != NULL && i < joint->point->n_absent; i++)
		b->has_failed |= *joint->point->absent[i]->target == 0;
	if (success == NULL)
		return 0;
	if (*success->damage != 0)
		return sw_fail(
			err, SW_ECORRUPT,
			"snapshot %s was written, but may not restore, because %s is damaged "
			"(swarmctl status): %s",
			saved.snapshot, saved.target, success->damage);
	print_snapshot(b, &saved);
	return 0;
}

int cmd_stack_backup(struct cli *cli, struct sw_error *err)
{
	sw_auto(backing_up) struct backing_up b = {.stack = cli->args[0],
						   .line.is_quiet = cli_flag_is_on(cli, "quiet")};
	sw_automsg Pb__StackBackupReply *started = NULL;
	int rc = cli_get_client(cli, &b.client, err)
			 ?: begin(&b, cli_option_value(cli, "to"), &started, err);

	if (rc != 0)
		return rc;
	for (size_t i = 0; i < started->n_warnings; i++)
		cli_warn("%s", started->warnings[i]);
	for (size_t i = 0; rc == 0 && !cli_flag_is_on(cli, "detach") && i < started->n_runs; i++)
		rc = follow_run(&b, started->runs[i], err);
	if (rc == 0 && b.has_failed)
		return sw_fail(err, SW_EPRECOND, "not all of the data of %s was backed up",
			       b.stack);
	if (rc == 0 && b.is_incomplete)
		return sw_fail(err, SW_EPRECOND, "the backup of %s was made, but is incomplete",
			       b.stack);
	return rc;
}

/* ---- stack backups ---- */

static void add_name(struct sw_buf *list, const Pb__BackupItem *item)
{
	sw_autofree char *name = backup_item_display_name(item);

	sw_buf_addf(list, "%s%s", list->len > 0 ? ", " : "", name);
}

static json_t *list_volumes(const Pb__BackupSnapshot *s)
{
	sw_auto(sw_buf) struct sw_buf list = SW_BUF_INIT(1 << 16);

	for (size_t i = 0; i < s->n_members; i++) {
		Pb__BackupItem bare = PB__BACKUP_ITEM__INIT;

		bare.name = s->members[i];
		add_name(&list, snapshot_find_item(s, bare.name) ?: &bare);
	}
	return json_string(sw_buf_str(&list));
}

static json_t *describe_coverage(const Pb__BackupSnapshot *s, const char *stack)
{
	sw_auto(sw_buf) struct sw_buf lacking = SW_BUF_INIT(1 << 16);

	if (s->point == NULL || !sw_streq(s->project, stack)) {
		sw_autojson json_t *volumes = list_volumes(s);

		return json_sprintf("only %s", json_string_value(volumes) ?: "");
	}
	for (size_t i = 0; i < s->point->n_absent; i++)
		add_name(&lacking, s->point->absent[i]);
	for (size_t i = 0; i < s->point->n_unsaved; i++)
		if (s->point->unsaved[i]->state == PB__MOUNT_STATE__MOUNT_LEFT_OUT)
			add_name(&lacking, s->point->unsaved[i]);
	const char *all = snapshot_find_failed_command(s, NULL) != NULL ? "all files" : "all data";

	return json_sprintf("%s%s, %s", lacking.len > 0 ? "all but " : all, sw_buf_str(&lacking),
			    s->point->is_apart ? "not of one instant" : "of one instant");
}

static json_t *describe_release(const Pb__ProjectPoint *point)
{
	if (point == NULL || *point->release == 0)
		return json_string("");
	if (*point->commit != 0)
		return json_sprintf("%llu (%.7s)", (unsigned long long)point->generation,
				    point->commit);
	return json_sprintf("%llu", (unsigned long long)point->generation);
}

static json_t *describe_content(const Pb__StackBackupsReply *list, size_t index, const char *stack)
{
	sw_autostrv char **emptied = backup_list_fresh_starts(list, index);
	sw_autojson json_t *coverage = describe_coverage(list->snapshots[index], stack);
	sw_auto(sw_buf) struct sw_buf text = SW_BUF_INIT(1 << 17);

	sw_buf_add_str(&text, json_string_value(coverage) ?: "");
	for (size_t i = 0; i < sw_strv_len(emptied); i++)
		sw_buf_addf(&text, "%s%s", i == 0 ? "; started empty: " : ", ", emptied[i]);
	sw_autofree char *failures = snapshot_list_failed_commands(list->snapshots[index]);

	if (*failures != 0)
		sw_buf_addf(&text, "; incomplete: %s", failures);
	return json_string(sw_buf_str(&text));
}

static json_t *make_row(const Pb__StackBackupsReply *list, size_t index, const char *stack)
{
	const Pb__BackupSnapshot *s = list->snapshots[index];
	sw_autofree char *id = sw_strndup(s->id, 8);
	json_t *origin = json_sprintf("%s%s", s->host,
				      sw_streq(s->host, list->origin) ? " (this cluster)" : "");

	return json_pack("{ss, ss, ss, ss, so?, so?, so?, so?}", "ID", id, "Time",
			 utc_text(s->time_ms).text, "Target", s->target, "Kind", snapshot_kind(s),
			 "Origin", origin, "Generation", describe_release(s->point), "Holds",
			 describe_content(list, index, stack), "Volumes", list_volumes(s));
}

int cmd_stack_backups(struct cli *cli, struct sw_error *err)
{
	sw_automsg Pb__StackBackupsReply *list = NULL;
	sw_autojson json_t *rows = json_array();
	bool has_other_origins = false;
	struct client *client;
	int rc = cli_get_client(cli, &client, err)
			 ?: project_list_backups(client, cli_reporter(cli), cli->args[0],
						 cli_option_value(cli, "from"), &list, err);

	if (rc != 0)
		return rc;
	for (size_t i = 0; i < list->n_snapshots; i++) {
		has_other_origins |= !sw_streq(list->snapshots[i]->host, list->origin);
		json_array_append_new(rows, make_row(list, i, cli->args[0]));
	}
	sw_autofree char *format = sw_asprintf(
		"table {{.ID}}\t{{.Time}}\t{{.Target}}\t{{.Kind}}\t%s{{.Generation}}\t{{.Holds}}",
		has_other_origins ? "{{.Origin}}\t" : "");

	return cli_print_rows(cli, rows, format, NULL, err);
}

/* ---- backup-target prune ---- */

struct pruning {
	const char *target;
	struct progress_line line;
	uint64_t began_ms;
	uint32_t n_removed;
};

static void pruning_on_tick(void *arg)
{
	struct pruning *p = arg;

	progress_line_show(&p->line, p->target, "removing old backups, and freeing their room",
			   age_text((int64_t)(sw_mono_ms() - p->began_ms)).text);
}

static void pruning_on_reply(const ProtobufCMessage *m, void *arg)
{
	((struct pruning *)arg)->n_removed = ((const Pb__BackupTargetPruneReply *)m)->n_removed;
}

int cmd_backup_target_prune(struct cli *cli, struct sw_error *err)
{
	const struct client_stream_ops ops = {.on_message = pruning_on_reply,
					      .on_tick = pruning_on_tick,
					      .tick_ms = PRUNE_TICK_MS,
					      .timeout_ms = PRUNE_WAIT_MS};
	struct pruning p = {cli->args[0], .began_ms = sw_mono_ms()};
	Pb__Ref request = PB__REF__INIT;
	struct client *client;

	request.ref = cli->args[0];
	int rc = cli_get_client(cli, &client, err)
			 ?: client_call_streaming(client, METHOD_BackupTargetPrune, &request.base,
						  &ops, &p, err);

	progress_line_fini(&p.line);
	if (rc == 0)
		printf("Removed %u backup%s that no \"keep\" asks for, and freed the unused room "
		       "in %s.\n",
		       p.n_removed, p.n_removed == 1 ? "" : "s", p.target);
	return rc;
}
