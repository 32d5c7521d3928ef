#include "cli/backup/joint_follow.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/project_calls.h"
#include "cli/backup/restore_report.h"
#include "cli/output/progress_line.h"
#include "cli/output/way_back.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"
#include "proto/standby/sync_state.h"

/* ---- the release ---- */

static int cancel(const struct joint_follow *f, struct sw_error *err)
{
	Pb__StackRestoreRequest request = PB__STACK_RESTORE_REQUEST__INIT;
	sw_automsg Pb__StackRestoreReply *reply = NULL;

	request.stack = (char *)f->stack;
	request.cancel = true;
	return client_call(f->client, METHOD_StackRestore, &request.base, &reply, err);
}

/*
 * Only a leader of release 0.6 leaves this to the client. A call that fails may have been applied all the
 * same, so only the operation's end says what has happened.
 */
static void bring_release(struct joint_follow *f, struct sw_error *deploy_err)
{
	struct sw_error ignored;
	int rc = f->deploy(f->arg, deploy_err);

	f->has_deployed = rc == 0;
	if (rc == 0)
		deploy_err->code = 0;
	else if (!sw_code_is_retryable(rc))
		(void)!cancel(f, &ignored);
}

/* ---- progress ---- */

static char *describe_phase(const struct joint_follow *f, const Pb__VolumeStatusReply *s)
{
	const Pb__GroupOperation *op = group_operation(s->group);
	Pb__GroupState state = s->group->state;

	if (state == PB__GROUP_STATE__GROUP_STEADY)
		return sw_asprintf("starting on %s", s->primary);
	if (state == PB__GROUP_STATE__GROUP_CLOSING && !op->uses_disk)
		return sw_strdup("stopping the tasks, and copying the last changes");
	if (op->stopped_ms != 0 || state == PB__GROUP_STATE__GROUP_PROMOTING)
		return sw_strdup(f->stack != NULL ? "stopping the services" : "stopping the tasks");
	if (state == PB__GROUP_STATE__GROUP_UNPACKING ||
	    s->activity == PB__VOLUME_ACTIVITY__ACTIVITY_READING)
		return sw_asprintf("reading the backup from %s", op->backup_target);
	return f->stack != NULL ? sw_strdup("copying the data to its nodes")
				: sw_asprintf("copying to %s", s->target);
}

static bool is_resyncing(const Pb__VolumeGroup *g)
{
	return g->state == PB__GROUP_STATE__GROUP_COPYING && group_operation(g)->uses_disk &&
	       group_sync(g)->standby_id == group_target_id(g) &&
	       !group_standby_report(g)->is_in_sync;
}

static void show_progress(const struct joint_follow *f, struct progress_line *line,
			  const Pb__VolumeStatusReply *s)
{
	sw_autofree char *name =
		f->stack != NULL ? sw_strdup(f->stack) : group_display_name(s->group);
	sw_autofree char *phase = describe_phase(f, s);
	sw_autofree char *percent = sw_asprintf("%u %%", group_standby_report(s->group)->percent);
	bool is_held = f->stack != NULL && group_operation(s->group)->stopped_ms != 0;

	if (is_resyncing(s->group))
		progress_line_show(line, name, phase, percent);
	else
		progress_line_show_bytes(line, name, phase, is_held ? 0 : s->n_bytes);
}

/* ---- the switch ---- */

bool joint_follow_is_in(const Pb__VolumeGroup *g, uint64_t operation_id)
{
	return g != NULL && g->n_members > 0 && operation_id != 0 &&
	       group_operation(g)->id == operation_id;
}

static int fail_unchanged(const struct joint_follow *f, const Pb__VolumeStatusReply *s,
			  const char *error, const struct sw_error *deploy_err,
			  struct sw_error *err)
{
	if (deploy_err->code != 0)
		return sw_fail(
			err, SW_EPRECOND,
			"no data was replaced, because the release could not be deployed: %s",
			deploy_err->msg);
	if (f->is_preview)
		return sw_fail(err, SW_EPRECOND, "the backup could not be restored: %s", error);
	if (f->stack != NULL)
		return sw_fail(err, SW_EPRECOND, "nothing of %s was replaced: %s", f->stack, error);
	if (!joint_follow_is_in(s->group, f->operation_id))
		return sw_fail(err, SW_EPRECOND, "nothing was changed: %s", error);
	sw_autofree char *name = group_display_name(s->group);

	return sw_fail(err, SW_EPRECOND, "%s %s unchanged on %s: %s", name,
		       s->group->n_members > 1 ? "stay" : "stays", s->primary, error);
}

/* The managers give each step a deadline. */
static int look_for_switch(struct joint_follow *f, const Pb__VolumeStatusReply *s,
			   struct progress_line *line, struct sw_error *deploy_err,
			   struct sw_error *err)
{
	bool is_ours = joint_follow_is_in(s->group, f->operation_id);

	if (!is_ours && *s->last_event == 0)
		return sw_fail(err, SW_EUNKNOWN,
			       "another command has superseded this one: \"swarmctl events --since "
			       "10m\" says how this one ended");
	if (!is_ours)
		return fail_unchanged(f, s, s->last_event, deploy_err, err);
	const Pb__GroupOperation *op = s->group->operation;
	bool has_ended = s->group->state == PB__GROUP_STATE__GROUP_STEADY;

	f->has_deployed |= op->has_release;
	if (has_ended && *op->error != 0)
		return fail_unchanged(f, s, op->error, deploy_err, err);
	f->has_switched = has_ended;
	bool needs_release = f->deploy != NULL && !f->has_deployed && op->awaits_release &&
			     op->release == NULL && op->stopped_ms != 0 && *op->error == 0;

	if (needs_release && !has_ended) {
		progress_line_fini(line);
		bring_release(f, deploy_err);
	}
	return 0;
}

static int check_node(const struct joint_follow *f, const Pb__VolumeStatusReply *s,
		      uint64_t since_ms, struct sw_error *err)
{
	sw_autofree char *name = group_display_name(s->group);
	bool is_late = f->timeout_ms != 0 && sw_mono_ms() - since_ms > f->timeout_ms;

	if (*s->group->problem != 0)
		return sw_fail(err, SW_EPRECOND, "%s can't put %.200s in place: %s", s->primary,
			       name, s->group->problem);
	if (is_late && !group_is_established(s->group))
		return sw_fail(err, SW_ETIMEOUT,
			       "%s has yet to put %.200s in place. Its services wait for that "
			       "(swarmctl status)",
			       s->primary, name);
	return 0;
}

/* After the switch, this only waits until the group's node has put the data in place. */
static int follow_group(struct joint_follow *f, uint64_t group_id, uint64_t operation_id,
			struct sw_error *err)
{
	sw_auto(progress_line) struct progress_line line = {f->out->is_quiet};
	sw_automsg Pb__VolumeStatusReply *s = NULL;
	struct sw_error deploy_err = {0};
	uint64_t switched_ms = 0;

	while (group_poll(f->client, group_id, operation_id, &s, err) == 0) {
		if (!f->has_switched && look_for_switch(f, s, &line, &deploy_err, err) != 0)
			break;
		/* It has been merged into another group, which happens only once its tasks run. */
		if (s->group == NULL)
			return 0;
		bool is_ours = joint_follow_is_in(s->group, operation_id);

		if (f->has_switched && is_ours) {
			msg_cleanup(&f->status);
			f->status = msg_clone_of(Pb__VolumeStatusReply, s);
		}
		if (f->has_switched && switched_ms == 0)
			switched_ms = sw_mono_ms();
		if (f->has_switched && check_node(f, s, switched_ms, err) != 0)
			break;
		if (f->has_switched && group_is_established(s->group)) {
			progress_line_fini(&line);
			if (f->operation_id != 0)
				restore_report_own_paths(f->out, s);
			return 0;
		}
		if (is_ours)
			show_progress(f, &line, s);
	}
	return err->code;
}

const Pb__HistoryItem *joint_follow_change(const struct joint_follow *f)
{
	return f->status != NULL ? f->status->change : NULL;
}

int joint_follow_run(struct joint_follow *f, struct sw_error *err)
{
	int rc = follow_group(f, f->group_id, f->operation_id, err);

	if (f->status == NULL)
		return rc;
	const Pb__GroupOperation *op = f->status->group->operation;

	for (size_t i = 0; rc == 0 && i < op->n_joint_ids; i++)
		if (op->joint_ids[i] != f->group_id)
			rc = follow_group(f, op->joint_ids[i], /* operation_id */ 0, err);
	return rc;
}

void joint_follow_say_how_to_go_back(const struct joint_follow *f)
{
	way_back_print(f->out->out, joint_follow_change(f));
	fflush(f->out->out);
}

void joint_follow_fini(struct joint_follow *f)
{
	msg_free((ProtobufCMessage *)take_ptr(&f->status));
}
