#include "cli/deploy/wait_backup.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/client/group_poll.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

enum { TURN_WAIT_MS = 60 * 60 * 1000 };

void backing_up_fini(struct backing_up *b)
{
	progress_line_fini(&b->line);
	msg_cleanup(&b->started);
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
int backing_up_begin(struct backing_up *b, struct sw_error *err)
{
	Pb__StackBackupRequest request = PB__STACK_BACKUP_REQUEST__INIT;
	/* This grows long for a run that the list does not show, as of data that two projects share. */
	struct sw_backoff backoff = {.first_ms = 200, .max_ms = 30000};
	uint64_t deadline_ms = b->deadline_ms ?: sw_mono_ms() + TURN_WAIT_MS;
	int rc;

	request.stack = (char *)b->stack;
	request.target = (char *)(b->target ?: "");
	if (b->asked_by != NULL) {
		request.is_before_deploy = true;
		request.returning_data = b->asked_by->returning_data;
		request.n_returning_data = b->asked_by->n_returning_data;
	}
	while ((rc = client_call(b->client, METHOD_StackBackup, &request.base, &b->started, err)) ==
		       SW_EEXIST &&
	       sw_mono_ms() < deadline_ms) {
		if ((rc = await_turn(b, deadline_ms, err)) != 0)
			break;
		client_backoff_sleep(&backoff);
	}
	progress_line_fini(&b->line);
	for (size_t i = 0; rc == 0 && i < b->started->n_warnings; i++)
		reporter_warn(b->out, "%s", b->started->warnings[i]);
	return rc;
}

static char *describe_phase(const Pb__VolumeStatusReply *s)
{
	const char *target = s->group->backup->target, *awaits = s->group->backup->awaits;

	switch (s->activity) {
	case PB__VOLUME_ACTIVITY__ACTIVITY_COPYING:
		return sw_strdup("copying the changes to a manager");
	case PB__VOLUME_ACTIVITY__ACTIVITY_SAVING:
		return sw_asprintf("writing to %s", target);
	case PB__VOLUME_ACTIVITY__ACTIVITY_TIDYING:
		return sw_asprintf("checking %s", target);
	default:
		return sw_asprintf("waiting for %s", *awaits != 0 ? awaits : target);
	}
}

static int fail_as_late(const Pb__GroupBackup *run, struct sw_error *err)
{
	if (*run->awaits != 0)
		return sw_fail(err, SW_EPRECOND, "it is still waiting for %.200s", run->awaits);
	return sw_fail(err, SW_EPRECOND, "it has not ended in time, and is still running");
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
		if (b->deadline_ms != 0 && sw_mono_ms() >= b->deadline_ms)
			return fail_as_late(g->backup, err);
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
		reporter_warn(b->out, "%s was not backed up to %s: %s", name, outcome->target,
			      outcome->error);
		b->has_failed = true;
		return;
	}
	sw_buf_addf(&b->saved, "%s%s", b->saved.len > 0 ? ", " : "", name);
	for (size_t i = 0; i < outcome->n_failed_commands; i++) {
		reporter_warn(b->out, "the backup of %s is incomplete: %s", name,
			      outcome->failed_commands[i]->error);
		b->is_incomplete = true;
	}
	if (outcome->joint != NULL && *outcome->joint->why_apart != 0)
		reporter_warn(b->out, "the volumes were not backed up at one instant: %s",
			      outcome->joint->why_apart);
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
	if (b->on_snapshot != NULL)
		b->on_snapshot(&saved, sw_buf_str(&b->saved));
	return 0;
}

int backing_up_follow(struct backing_up *b, struct sw_error *err)
{
	for (size_t i = 0; i < b->started->n_runs; i++)
		if (follow_run(b, b->started->runs[i], err) != 0)
			return err->code;
	if (b->has_failed)
		return sw_fail(err, SW_EPRECOND, "not all of the data of %s was backed up",
			       b->stack);
	if (b->is_incomplete)
		return sw_fail(err, SW_EPRECOND, "the backup of %s was made, but is incomplete",
			       b->stack);
	return 0;
}
