#include "cli/backup/project_restore.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/str.h"
#include "cli/backup/joint_follow.h"
#include "cli/backup/project_calls.h"
#include "cli/backup/restore_report.h"
#include "cli/backup/saved_release.h"
#include "cli/output/question.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

/* For this long after data has started empty, either of its histories may be the one that is meant. */
#define DOUBT_AFTER_EMPTY_MS (7 * 24 * 3600 * 1000LL)

struct restoring {
	struct client *client;
	const struct reporter *out;
	const struct project_wish *wish;
	const char *stack; /* that gets the data */
	struct restore_table *table;
	Pb__StackRestoreRequest *request;
	Pb__StackRestoreReply *plan, *started;
	bool has_asked_for_release; /* that was the answer to the question */
};

static void restoring_fini(struct restoring *r)
{
	msg_free((ProtobufCMessage *)r->request);
	msg_free((ProtobufCMessage *)r->plan);
	msg_free((ProtobufCMessage *)r->started);
}

/* ---- choosing ---- */

void project_choice_fini(struct project_choice *choice)
{
	restore_table_fini(&choice->table);
	msg_free((ProtobufCMessage *)take_ptr(&choice->list));
}

int project_choose_backups(struct client *client, const struct reporter *out,
			   const struct project_wish *w, struct project_choice *ret,
			   struct sw_error *err)
{
	const struct backup_wish wish = {w->stack,           w->snapshot,
					 w->origin,          w->until_ms,
					 .is_project = true, .keeps_to_release = w->brings_release};

	if (project_list_backups(client, out, w->stack, w->target, &ret->list, err) != 0)
		return err->code;
	return restore_table_make(ret->list, &wish, &ret->table, err);
}

/* Returns the row whose data has started empty last, or NULL. */
static const struct restore_row *find_emptied_row(const struct restore_table *t)
{
	const struct restore_row *latest = NULL;

	for (const struct restore_row *row = t->rows; row < t->rows + t->n_rows; row++) {
		if (row->action != ROW_RESTORED || row->empty_start.before == NULL)
			continue;
		if (latest == NULL || row->empty_start.first_ms > latest->empty_start.first_ms)
			latest = row;
	}
	return latest;
}

static bool has_started_empty_lately(const struct restoring *r, const struct restore_row *row)
{
	bool has_chosen =
		r->wish->snapshot != NULL || r->wish->until_ms != INT64_MAX || r->wish->is_recovery;

	return !has_chosen && row->action == ROW_RESTORED && row->empty_start.before != NULL &&
	       sw_wall_ms() - row->empty_start.first_ms <= DOUBT_AFTER_EMPTY_MS;
}

static int refuse_two_sets(const struct restoring *r, const struct restore_row *row,
			   struct sw_error *err)
{
	sw_autofree char *name = restore_row_display_name(row);
	const Pb__BackupSnapshot *before = row->empty_start.before;

	return sw_fail(err, SW_EPRECOND,
		       "%.150s has started empty, so %s has backups of two sets of data. Add "
		       "\"--snapshot %.8s\" for the earlier data, as of %s, or \"--snapshot %.8s\" "
		       "for the new data, as of %s. \"swarmctl stack backups %s\" marks each "
		       "empty start",
		       name, r->wish->stack, before->id, utc_text(before->time_ms).text,
		       row->chosen->id, utc_text(row->chosen->time_ms).text, r->wish->stack);
}

static int check_earlier_data(const struct restoring *r, struct sw_error *err)
{
	const struct restore_table *t = r->table;
	const struct restore_row *emptied = find_emptied_row(t);

	if (emptied == NULL || r->wish->snapshot != NULL)
		return 0;
	/* For data beside the main snapshot's, a script has always gone on. A person is asked later. */
	for (const struct restore_row *row = t->rows; row < t->rows + t->n_rows; row++)
		if (has_started_empty_lately(r, row) && snapshot_has(t->main, row->saved.name))
			return refuse_two_sets(r, row, err);
	sw_autofree char *name = restore_row_display_name(emptied);
	const struct empty_start *start = &emptied->empty_start;

	reporter_warn(
		r->out,
		"%s started empty before %s. The last backup of its earlier data is %.8s, of %s",
		name, utc_text(start->first_ms).text, start->before->id,
		utc_text(start->before->time_ms).text);
	return 0;
}

/* ---- saying what will happen ---- */

static void describe_sources(const struct restoring *r)
{
	const char *verb = r->wish->is_dry_run ? "Would restore" : "Restoring";

	for (size_t i = 0; i < r->request->n_sources; i++) {
		const Pb__BackupSnapshot *s = r->request->sources[i]->snapshot;

		fprintf(r->out->out, "%s snapshot %.8s in %s, of %s", i == 0 ? verb : "and", s->id,
			s->target, utc_text(s->time_ms).text);
		if (!sw_streq(s->host, r->table->list->origin))
			fprintf(r->out->out, ", from the cluster %s", s->host);
		fputs(i + 1 < r->request->n_sources ? ",\n" : ":\n", r->out->out);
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

static bool replaces_data(const Pb__StackRestoreReply *plan)
{
	for (size_t i = 0; i < plan->n_data; i++)
		if (plan->data[i]->replaces)
			return true;
	return false;
}

static void warn_about_backup(const struct restoring *r)
{
	const Pb__BackupSnapshot *first = r->request->sources[0]->snapshot;

	if (r->request->n_sources > 1 || (first->point != NULL && first->point->is_apart))
		reporter_warn(r->out, "the volumes were not backed up at one instant, so they may "
				      "not match each other");
	if (r->wish->new_name != NULL && replaces_data(r->plan))
		reporter_warn(r->out, "%s has data of its own, which this replaces", r->stack);
	if (r->wish->snapshot == NULL && backup_is_dated_ahead(first, sw_wall_ms()))
		reporter_warn(r->out,
			      "snapshot %.8s is dated in the future, so a clock is or was wrong; "
			      "\"swarmctl stack backups %s\" lists the others",
			      first->id, r->wish->stack);
}

/* ---- asking ---- */

struct doubts {
	bool concern_data;
	bool concern_an_image;
};

static bool warn_if_any(const struct restoring *r, char *owned_sentence)
{
	sw_autofree char *sentence = owned_sentence;

	if (sentence != NULL)
		reporter_warn(r->out, "%s", sentence);
	return sentence != NULL;
}

static void raise_doubts_of_row(const struct restoring *r, const struct restore_row *row,
				struct doubts *d)
{
	bool has_no_backup = row->action == ROW_STAYS || row->action == ROW_EMPTIED;
	/* The leader speaks of the data that the services use now, if a backup could hold that. */
	bool is_left_to_leader = row->is_present && r->plan->is_deployed &&
				 row->data.state != PB__MOUNT_STATE__MOUNT_LEFT_OUT;

	(void)warn_if_any(r, restore_report_outdated(row));
	d->concern_data |= warn_if_any(r, restore_report_passed_over(row));
	d->concern_data |= warn_if_any(r, restore_report_incomplete(r->table, row));
	d->concern_an_image |= warn_if_any(r, restore_report_other_image(row));
	if (!is_left_to_leader)
		(void)warn_if_any(r, restore_report_no_backup(row));
	d->concern_data |= has_no_backup || has_started_empty_lately(r, row);
}

static bool could_bring_release(const struct restoring *r)
{
	const Pb__ProjectPoint *point = r->table->main->point;
	const struct project_wish *w = r->wish;

	return point != NULL && *point->release != 0 && !w->brings_release && w->new_name == NULL &&
	       !w->is_detached;
}

static int ask(struct restoring *r, const struct doubts *d, struct sw_error *err)
{
	const struct question question = {
		.text = "Restore anyway?",
		.third_answer = d->concern_an_image && could_bring_release(r) ? "release" : NULL,
		.choices = "[y]es, [N]o, or with the backup's [r]elease:",
	};
	enum answer answer = question_ask(r->out, &question);

	r->has_asked_for_release = answer == ANSWER_THIRD;
	if (answer == ANSWER_THIRD) /* the restore begins again */
		return sw_fail(err, SW_ECANCELED, "nothing was restored");
	return answer == ANSWER_YES ? 0 : question_refuse(r->out, "nothing was restored", err);
}

static int settle_doubts(struct restoring *r, struct sw_error *err)
{
	bool replaces_other_data = r->wish->new_name != NULL && replaces_data(r->plan);
	struct doubts d = {.concern_data = r->plan->n_doubts > 0 || replaces_other_data};

	restore_table_take_plan(r->table, r->plan);
	restore_report_print(r->out, &r->table, 1);
	for (size_t i = 0; i < r->table->n_rows; i++)
		raise_doubts_of_row(r, &r->table->rows[i], &d);
	if (d.concern_an_image && could_bring_release(r))
		reporter_warn(r->out,
			      "if the target keeps releases, --release also brings back the "
			      "release that wrote the data");
	for (size_t i = 0; i < r->plan->n_doubts; i++)
		reporter_warn(r->out, "%s", r->plan->doubts[i]);
	bool has_any = d.concern_data || d.concern_an_image;

	return has_any && !r->wish->is_dry_run ? ask(r, &d, err) : 0;
}

/* ---- the release ---- */

static int fetch_release(const struct restoring *r, struct sw_error *err)
{
	const Pb__BackupSnapshot *s = r->table->main;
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
		return saved_release_print_plan(r->client, r->out, s->target, r->stack,
						s->point->release, err);
	}
	if (saved_release_fetch(r->client, r->out, s->target, r->stack, s->point->release, &lacks,
				err) != 0)
		return sw_wrap(err, "nothing was restored");
	for (size_t i = 0; i < sw_strv_len(lacks); i++)
		reporter_warn(r->out, "%s", lacks[i]);
	if (lacks != NULL && !r->out->says_yes)
		return question_refuse(
			r->out, "nothing was restored, because the release is not complete", err);
	if (saved_release_print_plan(r->client, r->out, s->target, r->stack, s->point->release,
				     err) != 0)
		return sw_wrap(err, "nothing was restored");
	return 0;
}

static int deploy_release(const struct restoring *r, uint64_t operation_id, struct sw_error *err)
{
	const Pb__BackupSnapshot *s = r->table->main;
	sw_automsg Pb__StackApplyReply *deployed = NULL;

	return saved_release_deploy(r->client, r->out, s->target, r->stack, s->point->release,
				    operation_id, &deployed, err);
}

static int restoring_on_held(void *arg, struct sw_error *err)
{
	struct restoring *r = arg;

	return deploy_release(r, r->started->operation_id, err);
}

/* ---- following ---- */

/* In a recovery, the earlier data has gone with its nodes. */
static bool keeps_replaced_data(const struct restoring *r)
{
	return replaces_data(r->started) && !r->wish->is_recovery;
}

static int follow(struct restoring *r, struct sw_error *err)
{
	sw_auto(joint_follow) struct joint_follow f = {
		.client = r->client,
		.out = r->out,
		.stack = r->stack,
		.group_id = r->started->group_id,
		.operation_id = r->started->operation_id,
		.timeout_ms = JOINT_FOLLOW_TIMEOUT_MS,
		.deploy = r->wish->brings_release ? restoring_on_held : NULL,
		.arg = r,
	};
	int rc = joint_follow_run(&f, err);

	if (rc == 0)
		fprintf(r->out->out, "The data of %s is restored.%s\n", r->stack,
			keeps_replaced_data(r) ? " What it has replaced is kept." : "");
	if (keeps_replaced_data(r) || r->plan->was_under_way)
		joint_follow_say_how_to_go_back(&f);
	if (rc != 0 || !r->wish->brings_release)
		return rc;
	/* A project that was down has had no services to hold. */
	if (!f.has_deployed && deploy_release(r, /* operation_id */ 0, err) != 0)
		return err->code;
	fprintf(r->out->out, "The release of that backup is deployed.\n");
	return 0;
}

/* ---- the whole ---- */

static int make_plan(struct restoring *r, struct sw_error *err)
{
	msg_set_str(&r->request->stack, r->wish->stack);
	msg_set_str(&r->request->new_name, r->wish->new_name ?: "");
	r->request->brings_release = r->wish->brings_release;
	r->request->dry_run = true;
	return client_call(r->client, METHOD_StackRestore, &r->request->base, &r->plan, err);
}

static int begin(struct restoring *r, struct sw_error *err)
{
	r->request->dry_run = false;
	r->request->accepted_keys = sw_new_n(uint64_t, r->plan->n_coded_doubts + 1);
	for (size_t i = 0; i < r->plan->n_coded_doubts; i++)
		r->request->accepted_keys[r->request->n_accepted_keys++] =
			r->plan->coded_doubts[i]->key;
	return client_call(r->client, METHOD_StackRestore, &r->request->base, &r->started, err);
}

static int restore(struct restoring *r, struct sw_error *err)
{
	r->stack = r->wish->new_name ?: r->wish->stack;
	r->request = msg_new(&pb__stack_restore_request__descriptor);
	restore_table_add_sources(r->table, r->request);
	if (r->request->n_sources == 0 && r->wish->is_recovery)
		return 0; /* other projects bring all of its data back */
	int rc = check_earlier_data(r, err) ?: make_plan(r, err);

	if (rc != 0)
		return rc;
	if (r->plan->was_under_way) {
		fprintf(r->out->out, "Snapshot %.8s is being restored already.\n",
			r->table->main->id);
		fflush(r->out->out);
	} else {
		describe_plan(r);
		warn_about_backup(r);
		rc = r->wish->is_recovery ? 0 : settle_doubts(r, err);
	}
	if (rc == 0 && r->wish->brings_release && !r->plan->was_under_way)
		rc = fetch_release(r, err);
	if (rc != 0 || r->wish->is_dry_run || (rc = begin(r, err)) != 0)
		return rc;
	return r->wish->is_detached ? 0 : follow(r, err);
}

int project_restore_chosen(struct client *client, const struct reporter *out,
			   const struct project_wish *wish, struct project_choice *choice,
			   struct sw_error *err)
{
	sw_auto(restoring) struct restoring r = {client, out, wish, .table = &choice->table};
	int rc = restore(&r, err);

	if (!r.has_asked_for_release)
		return rc;
	struct project_wish with_release = *wish;

	with_release.brings_release = true;
	with_release.snapshot = choice->table.main->id;
	return project_restore(client, out, &with_release, err);
}

int project_restore(struct client *client, const struct reporter *out,
		    const struct project_wish *wish, struct sw_error *err)
{
	sw_auto(project_choice) struct project_choice choice = {0};

	if (project_choose_backups(client, out, wish, &choice, err) != 0)
		return err->code;
	return project_restore_chosen(client, out, wish, &choice, err);
}
