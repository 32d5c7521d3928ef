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

enum { SWAP_WAIT_MS = 5 * 60 * 1000 };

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

/* ---- the switch ---- */

static const char *describe_phase(const Pb__VolumeStatusReply *s)
{
	if (s->group->operation->stopped_ms != 0 ||
	    s->group->state == PB__GROUP_STATE__GROUP_PROMOTING)
		return "stopping the services";
	if (s->activity == PB__VOLUME_ACTIVITY__ACTIVITY_READING ||
	    s->group->state == PB__GROUP_STATE__GROUP_UNPACKING)
		return "reading the backup";
	return "copying the data to its nodes";
}

static int judge_end(struct joint_follow *f, const char *error, const struct sw_error *deploy_err,
		     struct sw_error *err)
{
	f->has_switched = *error == 0;
	if (f->has_switched)
		return 0;
	if (deploy_err->code != 0)
		return sw_fail(
			err, SW_EPRECOND,
			"no data was replaced, because the release could not be deployed: %s",
			deploy_err->msg);
	return sw_fail(err, SW_EPRECOND, "nothing of %s was replaced: %s", f->stack, error);
}

/* The managers give each step a deadline. */
static int await_switch(struct joint_follow *f, Pb__VolumeStatusReply **s, struct sw_error *err)
{
	sw_auto(progress_line) struct progress_line line = {f->out->is_quiet};
	struct sw_error deploy_err = {0};

	while (group_poll(f->client, f->group_id, f->operation_id, s, err) == 0) {
		const Pb__VolumeGroup *g = (*s)->group;
		bool is_ours =
			g != NULL && g->n_members > 0 && group_operation(g)->id == f->operation_id;

		if (!is_ours && *(*s)->last_event == 0)
			return sw_fail(err, SW_EUNKNOWN,
				       "another command has taken over the data of %s: \"swarmctl "
				       "events --since 10m\" says how this one ended",
				       f->stack);
		if (!is_ours)
			return judge_end(f, (*s)->last_event, &deploy_err, err);
		const Pb__GroupOperation *op = g->operation;

		f->has_deployed |= op->has_release;
		if (g->state == PB__GROUP_STATE__GROUP_STEADY)
			return judge_end(f, op->error, &deploy_err, err);
		bool needs_release = f->deploy != NULL && !f->has_deployed && op->awaits_release &&
				     op->release == NULL && op->stopped_ms != 0 && *op->error == 0;

		if (needs_release) {
			progress_line_fini(&line);
			bring_release(f, &deploy_err);
		}
		progress_line_show_bytes(&line, f->stack, describe_phase(*s),
					 op->stopped_ms == 0 ? (*s)->n_bytes : 0);
	}
	return err->code;
}

/* A group that is gone has been merged into another, which happens only once its tasks run. */
static int await_data_in_place(const struct joint_follow *f, uint64_t group_id,
			       struct sw_error *err)
{
	uint64_t deadline_ms = sw_mono_ms() + SWAP_WAIT_MS;
	sw_automsg Pb__VolumeStatusReply *s = NULL;
	int rc;

	while ((rc = group_poll(f->client, group_id, 0, &s, err)) == 0 && s->group != NULL &&
	       !group_is_established(s->group)) {
		sw_autofree char *name = group_display_name(s->group);

		if (*s->group->problem != 0)
			return sw_fail(err, SW_EPRECOND, "%s can't put %.200s in place: %s",
				       s->primary, name, s->group->problem);
		if (sw_mono_ms() > deadline_ms)
			return sw_fail(
				err, SW_ETIMEOUT,
				"%s has the restored %.200s, but has not put it in place. Its "
				"services wait for that (swarmctl status)",
				s->primary, name);
	}
	if (rc == 0 && s->group != NULL)
		restore_report_own_paths(f->out, s);
	return rc;
}

static void warn_of_owed_migrations(const struct joint_follow *f, const Pb__DataChange *entry)
{
	for (size_t i = 0; i < entry->n_owed_migrations; i++)
		reporter_warn(f->out,
			      "the migration %s has not completed on this data. It was not "
			      "started, and the next \"swarmctl up\" runs it",
			      entry->owed_migrations[i]);
}

int joint_follow_run(struct joint_follow *f, struct sw_error *err)
{
	sw_automsg Pb__VolumeStatusReply *s = NULL;
	int rc = await_switch(f, &s, err);

	if (rc == 0 && s->change != NULL)
		f->change = take_ptr(&s->change);
	if (f->change != NULL && f->change->entry != NULL)
		warn_of_owed_migrations(f, f->change->entry);
	for (size_t i = 0; rc == 0 && i < s->group->operation->n_joint_ids; i++)
		rc = await_data_in_place(f, s->group->operation->joint_ids[i], err);
	return rc;
}

void joint_follow_say_how_to_go_back(const struct joint_follow *f)
{
	way_back_print(f->out->out, f->change);
	fflush(f->out->out);
}

void joint_follow_fini(struct joint_follow *f)
{
	msg_free((ProtobufCMessage *)take_ptr(&f->change));
}
