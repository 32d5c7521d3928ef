#include "cli/backup/project_restore.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/kept_release.h"
#include "cli/backup/project_calls.h"
#include "cli/output/progress_line.h"
#include "proto/msg.h"
#include "proto/volume_group.h"

#include <unistd.h>

/* For this long after data has started empty, either of its histories may be the one that is meant. */
#define DOUBT_AFTER_EMPTY_MS (7 * 24 * 3600 * 1000LL)
enum { SWAP_WAIT_MS = 5 * 60 * 1000 };

struct restoring {
	struct client *client;
	const struct reporter *out;
	const struct project_wish *wish;
	const char *stack; /* that gets the data */
	Pb__StackBackupsReply *list;
	struct backup_choice choice;
	Pb__StackRestoreRequest request;
	Pb__StackRestoreReply *plan, *started;
	bool has_deployed;
};

static void restoring_fini(struct restoring *r)
{
	backup_choice_fini(&r->choice);
	msg_free((ProtobufCMessage *)r->list);
	msg_free((ProtobufCMessage *)r->plan);
	msg_free((ProtobufCMessage *)r->started);
}

/* ---- choosing ---- */

static int check_earlier_data(const struct restoring *r, struct sw_error *err)
{
	const struct backup_choice *c = &r->choice;
	const struct project_wish *w = r->wish;
	bool has_chosen = w->snapshot != NULL || w->until_ms != INT64_MAX || w->takes_latest;

	if (c->before_empty == NULL || w->snapshot != NULL)
		return 0;
	if (has_chosen || sw_wall_ms() - c->emptied_ms > DOUBT_AFTER_EMPTY_MS) {
		reporter_warn(r->out,
			      "%s started empty before %s. The last backup of its earlier data is "
			      "%.8s, of %s",
			      c->emptied, utc_text(c->emptied_ms).text, c->before_empty->id,
			      utc_text(c->before_empty->time_ms).text);
		return 0;
	}
	return sw_fail(err, SW_EPRECOND,
		       "%.150s has started empty, so %s has backups of two sets of data. Add "
		       "\"--snapshot %.8s\" for the earlier data, as of %s, or \"--snapshot %.8s\" "
		       "for the new data, as of %s. \"swarmctl stack backups %s\" marks each "
		       "empty start",
		       c->emptied, w->stack, c->before_empty->id,
		       utc_text(c->before_empty->time_ms).text, c->main->id,
		       utc_text(c->main->time_ms).text, w->stack);
}

static int choose(struct restoring *r, struct sw_error *err)
{
	const struct project_wish *w = r->wish;
	const struct backup_wish wish = {w->stack, w->snapshot, w->origin, w->until_ms};
	int rc = project_list_backups(r->client, r->out, w->stack, w->target, &r->list, err);

	if (rc == 0)
		rc = backup_choose(r->list, &wish, &r->choice, err);
	if (rc == 0)
		rc = check_earlier_data(r, err);
	return rc;
}

/* ---- saying what will happen ---- */

static void describe_sources(const struct restoring *r)
{
	const char *verb = r->wish->is_dry_run ? "Would restore" : "Restoring";

	for (size_t i = 0; i < r->choice.n_sources; i++) {
		const Pb__BackupSnapshot *s = r->choice.sources[i]->snapshot;

		fprintf(r->out->out, "%s snapshot %.8s in %s, of %s", i == 0 ? verb : "and", s->id,
			s->target, utc_text(s->time_ms).text);
		if (!sw_streq(s->host, r->list->origin))
			fprintf(r->out->out, ", from the cluster %s", s->host);
		fputs(i + 1 < r->choice.n_sources ? ",\n" : ":\n", r->out->out);
	}
}

static void describe_plan(const struct restoring *r)
{
	const Pb__StackRestoreReply *plan = r->plan;

	describe_sources(r);
	for (size_t i = 0; i < plan->n_data; i++) {
		const Pb__RestoredData *d = plan->data[i];

		fprintf(r->out->out, "    %s", d->from);
		if (!sw_streq(d->from, d->to))
			fprintf(r->out->out, " as %s", d->to);
		fprintf(r->out->out, " on %s\n", d->node);
	}
	for (size_t i = 0; i < plan->n_notes; i++)
		fprintf(r->out->out, "%s\n", plan->notes[i]);
	fflush(r->out->out);
}

static void warn_about_release(const struct restoring *r)
{
	const Pb__ProjectPoint *point = r->choice.main->point;
	bool is_comparable = point != NULL && *point->release != 0 && *r->list->release != 0;

	if (!is_comparable || r->wish->new_name != NULL || r->wish->brings_release ||
	    sw_streq(point->release, r->list->release))
		return;
	sw_autofree char *commit =
		*point->commit != 0 ? sw_asprintf(", commit %.12s", point->commit) : sw_strdup("");

	reporter_warn(
		r->out,
		"another release of %s wrote this data (generation %llu%s), and the deployed "
		"one may not be able to use it. If the target keeps releases, --release brings "
		"that one back too",
		r->stack, (unsigned long long)point->generation, commit);
}

static bool replaces_data(const Pb__StackRestoreReply *plan)
{
	for (size_t i = 0; i < plan->n_data; i++)
		if (plan->data[i]->replaces)
			return true;
	return false;
}

static void warn_about_backup(const struct restoring *r)
{
	const struct backup_choice *c = &r->choice;

	if (c->n_sources > 1 || (c->main->point != NULL && c->main->point->is_apart))
		reporter_warn(r->out, "the volumes were not backed up at one instant, so they may "
				      "not match each other");
	for (size_t i = 0; i < sw_strv_len(c->outdated); i++)
		reporter_warn(r->out, "%s", c->outdated[i]);
	if (r->wish->new_name != NULL && replaces_data(r->plan))
		reporter_warn(r->out, "%s has data of its own, which this replaces", r->stack);
	if (c->passed_over != NULL)
		reporter_warn(r->out,
			      "snapshot %.8s, of %s, is newer, but has only a part of the project",
			      c->passed_over->id, utc_text(c->passed_over->time_ms).text);
	if (r->wish->snapshot == NULL && backup_is_dated_ahead(c->main, sw_wall_ms()))
		reporter_warn(r->out,
			      "snapshot %.8s is dated in the future, so a clock is or was wrong; "
			      "\"swarmctl stack backups %s\" lists the others",
			      c->main->id, r->wish->stack);
	warn_about_release(r);
}

static bool is_named_in_a_doubt(const Pb__StackRestoreReply *plan, const char *name)
{
	sw_autofree char *phrase = sw_asprintf("lacks %s,", name);

	for (size_t i = 0; i < plan->n_doubts; i++)
		if (strstr(plan->doubts[i], phrase) != NULL)
			return true;
	return false;
}

static int settle_doubts(const struct restoring *r, struct sw_error *err)
{
	char *const *missing = r->choice.missing;

	for (size_t i = 0; i < r->plan->n_doubts; i++)
		reporter_warn(r->out, "%s", r->plan->doubts[i]);
	for (size_t i = 0; i < sw_strv_len(missing); i++)
		if (!is_named_in_a_doubt(r->plan, missing[i]))
			reporter_warn(r->out, "there is no backup of %s from that time",
				      missing[i]);
	if ((r->plan->n_doubts == 0 && missing == NULL) || r->out->says_yes || r->wish->is_dry_run)
		return 0;
	if (!isatty(STDIN_FILENO))
		return sw_fail(
			err, SW_EPRECOND,
			"nothing was restored, because the backup does not match the project, "
			"and there is no terminal to ask on. To restore all the same, add --yes");
	if (!reporter_confirm(r->out, "Restore all the same?"))
		return sw_fail(err, SW_ECANCELED, "nothing was restored");
	return 0;
}

/* ---- the release ---- */

static int fetch_release(const struct restoring *r, struct sw_error *err)
{
	const Pb__BackupSnapshot *s = r->choice.main;
	sw_autostrv char **lacks = NULL;

	if (s->point == NULL || *s->point->release == 0)
		return sw_fail(
			err, SW_ENOTFOUND,
			"nothing was restored, because snapshot %.8s names no release. Leave "
			"out --release, and deploy the matching files with \"swarmctl up\"",
			s->id);
	if (r->wish->is_dry_run) {
		fprintf(r->out->out,
			"It would also deploy that backup's release, generation %llu.\n",
			(unsigned long long)s->point->generation);
		return 0;
	}
	if (kept_release_fetch(r->client, r->out, s->target, r->stack, s->point->release, &lacks,
			       err) != 0)
		return sw_wrap(err, "nothing was restored");
	for (size_t i = 0; i < sw_strv_len(lacks); i++)
		reporter_warn(r->out, "%s", lacks[i]);
	if (lacks != NULL && !r->out->says_yes)
		return sw_fail(
			err, SW_EPRECOND,
			"nothing was restored, because the release is not complete. To restore "
			"all the same, add --yes");
	return 0;
}

static int deploy_release(struct restoring *r, struct sw_error *err)
{
	const Pb__BackupSnapshot *s = r->choice.main;
	sw_automsg Pb__StackApplyReply *deployed = NULL;
	int rc = kept_release_deploy(r->client, r->out, s->target, r->stack, s->point->release,
				     &deployed, err);

	r->has_deployed = rc == 0;
	if (rc == 0)
		fprintf(r->out->out, "The release of that backup is deployed.\n");
	return rc;
}

/* The services are held now, so neither release gets to see the other's data. */
static int deploy_before_switch(struct restoring *r, struct sw_error *err)
{
	Pb__StackRestoreRequest request = PB__STACK_RESTORE_REQUEST__INIT;
	sw_automsg Pb__StackRestoreReply *reply = NULL;
	int rc = deploy_release(r, err);

	request.stack = (char *)r->stack;
	request.has_deployed_release = rc == 0;
	request.cancel = rc != 0;
	if (rc == 0)
		return client_call(r->client, METHOD_StackRestore, &request.base, &reply, err);
	/* If this fails too, the managers give up by themselves. */
	(void)!client_call(r->client, METHOD_StackRestore, &request.base, &reply,
			   &(struct sw_error){0});
	return sw_wrap(err, "no data was replaced, because the release could not be deployed");
}

/* ---- following ---- */

static const char *describe_phase(const Pb__VolumeStatusReply *s)
{
	if (s->group->operation->stopped_ms != 0)
		return "stopping the services";
	if (s->activity == PB__VOLUME_ACTIVITY__ACTIVITY_READING ||
	    s->group->state == PB__GROUP_STATE__GROUP_UNPACKING)
		return "reading the backup";
	return "copying the data to its nodes";
}

/* The managers give each step a deadline. */
static int await_switch(struct restoring *r, Pb__VolumeStatusReply **s, struct sw_error *err)
{
	sw_auto(progress_line) struct progress_line line = {r->out->is_quiet};
	uint64_t id = r->started->operation_id;
	int rc;

	while ((rc = group_poll(r->client, r->started->group_id, id, s, err)) == 0) {
		const Pb__VolumeGroup *g = (*s)->group;
		bool is_ours = g != NULL && g->n_members > 0 && group_operation(g)->id == id;

		if (!is_ours && *(*s)->last_event == 0)
			return sw_fail(err, SW_EUNKNOWN,
				       "another command has taken over the data of %s: \"swarmctl "
				       "events --since 10m\" says how the restore ended",
				       r->stack);
		bool is_under_way = is_ours && g->state != PB__GROUP_STATE__GROUP_STEADY;
		bool needs_release = is_under_way && r->wish->brings_release &&
				     g->operation->awaits_release && g->operation->stopped_ms != 0;

		if (needs_release) {
			progress_line_fini(&line);
			if ((rc = deploy_before_switch(r, err)) != 0)
				return rc;
		}
		if (is_under_way) {
			progress_line_show_bytes(&line, r->stack, describe_phase(*s),
						 g->operation->stopped_ms == 0 ? (*s)->n_bytes : 0);
			continue;
		}
		const char *error = is_ours ? g->operation->error : (*s)->last_event;

		if (*error != 0)
			return sw_fail(err, SW_EPRECOND, "nothing of %s was replaced: %s", r->stack,
				       error);
		break;
	}
	return rc;
}

/* A group that is gone has been merged into another, which happens only once its tasks run. */
static int await_data_in_place(const struct restoring *r, uint64_t group_id, struct sw_error *err)
{
	uint64_t deadline_ms = sw_mono_ms() + SWAP_WAIT_MS;
	sw_automsg Pb__VolumeStatusReply *s = NULL;
	int rc;

	while ((rc = group_poll(r->client, group_id, 0, &s, err)) == 0 && s->group != NULL &&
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
	return rc;
}

static int follow(struct restoring *r, struct sw_error *err)
{
	sw_automsg Pb__VolumeStatusReply *s = NULL;
	int rc = await_switch(r, &s, err);

	if (rc != 0 && r->has_deployed)
		reporter_warn(r->out,
			      "the backup's release is deployed. \"swarmctl stack rollback %s\" "
			      "returns to the one before",
			      r->stack);

	for (size_t i = 0; rc == 0 && i < s->group->operation->n_joint_ids; i++)
		rc = await_data_in_place(r, s->group->operation->joint_ids[i], err);
	if (rc != 0)
		return rc;
	fprintf(r->out->out, "The data of %s is restored.%s\n", r->stack,
		replaces_data(r->started) ? " What it has replaced is kept (swarmctl volume ls)."
					  : "");
	fflush(r->out->out);
	/* A project that was down has had no services to hold. */
	return r->wish->brings_release && !r->has_deployed ? deploy_release(r, err) : 0;
}

/* ---- the whole ---- */

static int make_plan(struct restoring *r, struct sw_error *err)
{
	r->request.stack = (char *)r->wish->stack;
	r->request.new_name = (char *)(r->wish->new_name ?: "");
	r->request.sources = r->choice.sources;
	r->request.n_sources = r->choice.n_sources;
	r->request.brings_release = r->wish->brings_release;
	r->request.dry_run = true;
	return client_call(r->client, METHOD_StackRestore, &r->request.base, &r->plan, err);
}

static int begin(struct restoring *r, struct sw_error *err)
{
	r->request.dry_run = false;
	r->request.accepted = r->plan->doubts;
	r->request.n_accepted = r->plan->n_doubts;
	return client_call(r->client, METHOD_StackRestore, &r->request.base, &r->started, err);
}

int project_restore(struct client *client, const struct reporter *out,
		    const struct project_wish *wish, struct sw_error *err)
{
	sw_auto(restoring) struct restoring r = {client, out, wish, wish->new_name ?: wish->stack,
						 .request = PB__STACK_RESTORE_REQUEST__INIT};
	int rc = choose(&r, err) ?: make_plan(&r, err);

	if (rc != 0)
		return rc;
	if (r.plan->was_under_way) {
		fprintf(out->out, "Snapshot %.8s is being restored already.\n", r.choice.main->id);
		fflush(out->out);
	} else {
		describe_plan(&r);
		warn_about_backup(&r);
		rc = settle_doubts(&r, err);
	}
	if (rc == 0 && wish->brings_release)
		rc = fetch_release(&r, err);
	if (rc == 0 && wish->on_chosen != NULL)
		wish->on_chosen(wish->arg, &r.choice);
	if (rc != 0 || wish->is_dry_run || (rc = begin(&r, err)) != 0)
		return rc;
	return wish->is_detached ? 0 : follow(&r, err);
}
