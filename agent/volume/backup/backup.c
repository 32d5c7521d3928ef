/*
 * Makes one snapshot. All parts of the run (backup_run.h) update their mirrors. The first of them then
 * runs restic, while the others keep their mirrors as they are.
 */
#include "agent/volume/backup/backup_run.h"
#include "agent/volume/backup/known_ranks.h"
#include "agent/volume/backup/repository.h"
#include "agent/volume/backup/saved_mirror.h"
#include "agent/volume/joint_pause.h"
#include "agent/volume/standby/standby_run.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/outside.h"
#include "base/str.h"
#include "proto/backup/backup_command.h"
#include "proto/backup/backup_retention.h"
#include "proto/backup/backup_rules.h"
#include "proto/backup/backup_snapshot.h"
#include "proto/backup/backup_tags.h"

#include <sys/param.h>
#include <unistd.h>

enum { FIRST_STALL_MS = 15000, FIRST_HANG_MS = 30000, STALLS_MAX = 6 };
_Static_assert(STALLS_MAX + 1 <= RUN_ATTEMPTS_MAX, "the instant may be repeated once");
enum { GATHER_MAX_MS = 5 * 60 * 1000 }; /* a group may be busy with its standby, or a move */
enum { UPDATING_MAX = 8 };              /* at once, if they are too many for one instant */

/* What the leading part knows. */
struct leader {
	struct backup_part *part;
	struct restic restic;
	struct backup_order
		history;      /* the snapshots that the new one follows, if they were listed */
	int64_t highest_rank; /* of those snapshots, even if they were not */
	Pb__BackupSnapshot *snapshot;
	unsigned n_stalls;
	bool has_repeated_instant;
};

static void leader_fini(struct leader *l)
{
	backup_order_fini(&l->history);
	msg_free((ProtobufCMessage *)l->snapshot);
}

static const Pb__VolumeGroup *group_of(const struct backup_part *part)
{
	return part->job->duty->group;
}

static bool is_saved(const struct backup_part *part)
{
	return part->is_present && part->failure.code == 0;
}

/* ---- waiting for each other ---- */

static bool is_also_standby(const struct job *job)
{
	const Pb__GroupMirror *mirror = group_find_mirror(job->duty->group, job->node_id);

	return mirror != NULL && mirror->is_standby;
}

/* A group has one job at a time, so this one does the standby's work while it waits. */
static void update_standby_if_due(struct job *job, struct worker *w)
{
	struct sw_error err = {0};

	if (!is_also_standby(job) || job->must_settle)
		return;
	if (sw_mono_ms() >= job->update_due_ms || standby_run_summons_job(job, w))
		duty_report_update(job, w, job_update_standby(job, w, &err));
}

static void on_restic_waiting(const struct restic *r)
{
	update_standby_if_due(r->arg, r->worker);
}

/* Returns SW_ETIMEOUT or SW_ECANCELED unless all parts have come as far as the stage. */
static int await_stage(struct backup_part *part, struct worker *w, unsigned stage,
		       uint64_t timeout_ms, bool may_change_mirror, struct sw_error *err)
{
	uint64_t began_ms = sw_mono_ms();

	meeting_reach(&part->run->meeting, (size_t)(part - part->run->parts), stage);
	while (!meeting_is_past(&part->run->meeting, stage)) {
		uint64_t waited_ms = sw_mono_ms() - began_ms;

		if (waited_ms > timeout_ms)
			return sw_fail(err, SW_ETIMEOUT,
				       "another volume of the project took too long");
		if (worker_sleep(w, meeting_poll_ms(waited_ms), err) != 0)
			return SW_ECANCELED;
		if (may_change_mirror)
			update_standby_if_due(part->job, w);
	}
	/* All jobs are canceled together, so a part that has left early is noticed here. */
	return worker_check(w, err);
}

static int await_step(struct backup_part *part, struct worker *w, enum run_step step,
		      struct sw_error *err)
{
	/* Whatever the others wait for has a deadline of its own. */
	return await_stage(part, w, backup_run_stage(part, step), UINT64_MAX,
			   /* may_change_mirror */ step == STEP_CONTACTED, err);
}

static void close_run(void *run)
{
	backup_run_close(run);
}

/* The run goes on without the groups that don't come in time. */
static int gather(struct backup_part *part, struct worker *w, struct sw_error *err)
{
	int rc = await_stage(part, w, RUN_SEATED, GATHER_MAX_MS, /* may_change_mirror */ true, err);

	worker_run_on_loop(w, close_run, part->run);
	return rc == SW_ETIMEOUT ? 0 : rc;
}

static struct backup_part *find_leading_part(const struct backup_run *run)
{
	struct backup_part *part = run->parts;

	while (!part->is_present)
		part++;
	return part;
}

/* ---- the mirrors ---- */

static bool can_have_instant(const struct backup_run *run)
{
	for (size_t i = 0; i < run->n_parts; i++)
		if (!run->parts[i].is_present)
			return false;
	return run->n_parts > 1 && run->n_parts <= JOINT_GROUPS_MAX;
}

static int await_turn_to_update(struct backup_run *run, struct worker *w, struct sw_error *err)
{
	enum { POLL_MS = 100 };

	while (run->n_updating++ >= UPDATING_MAX && run->n_parts > JOINT_GROUPS_MAX) {
		run->n_updating--;
		if (worker_sleep(w, POLL_MS, err) != 0)
			return SW_ECANCELED;
	}
	return 0;
}

/*
 * A part without the run's instant can still use a shared standby, by updating all of that. This saves
 * a whole scratch copy, but is not worth a freeze while the standby's own updates fail.
 */
static int update_for_snapshot(struct backup_part *part, struct worker *w, struct sw_error *err)
{
	struct job *job = part->job;

	if (part->shares_standby && !part->asks_for_instant && *job->report->error == 0 &&
	    standby_run_update(job, w, 0, err) == 0)
		return 0;
	int rc = worker_check(w, err) ?: receive_update(job, w, RESTIC_CONTACT_MS, err);

	if (rc == SW_EFULL && part->is_in_scratch)
		return sw_wrap(err, "the project's standby must keep its instant, so this backup "
				    "needs room for a copy of its own");
	return rc;
}

static void update_mirror(struct backup_part *part, struct worker *w)
{
	struct job *job = part->job;
	struct sw_error err = {0};
	int rc = await_turn_to_update(part->run, w, &err);

	part->asks_for_instant = can_have_instant(part->run);
	backup_part_join_commit(part);
	part->is_joint = false;
	part->pause_ms = 0;
	part->setback = part->failure = (struct sw_error){0};
	job->n_bytes = 0;
	job->activity = PB__VOLUME_ACTIVITY__ACTIVITY_COPYING;
	if (rc == 0) {
		part->is_for_snapshot = true;
		rc = update_for_snapshot(part, w, &err);
		part->is_for_snapshot = false;
		part->run->n_updating--;
	}
	backup_part_leave_commit(part);
	job->activity = PB__VOLUME_ACTIVITY__ACTIVITY_NONE;
	settle_describe_mirror(job);
	if (rc != 0)
		sw_fail(&part->failure, rc, "%s", err.msg);
	if (rc == 0 && is_also_standby(job) && !part->is_in_scratch) {
		msg_set_str(&job->report->error, "");
		duty_report_update(job, w, 0);
	}
}

/* ---- describing the snapshot ---- */

static Pb__BackupItem *describe_member(const Pb__VolumeGroup *g, const Pb__GroupMember *m)
{
	Pb__BackupItem *item = NULL;

	for (size_t i = 0; item == NULL && i < g->backup->n_items; i++)
		if (sw_streq(g->backup->items[i]->name, m->name))
			item = msg_clone_of(Pb__BackupItem, g->backup->items[i]);
	item = item ?: msg_new(&pb__backup_item__descriptor);
	msg_set_str(&item->name, m->name);
	item->series = member_series(m);
	item->is_continued = m->series != 0;
	return item;
}

struct absent_group {
	const struct duties *duties;
	uint64_t id;
	Pb__ProjectPoint *point;
};

/* Even a group that this node has not heard of must keep the snapshot from counting as complete. */
static void note_absent_group(void *arg)
{
	const struct absent_group *a = arg;
	const struct duty *duty = ordered_map_get(&a->duties->by_id, ordered_map_id_key(a->id));
	const Pb__VolumeGroup *g = duty != NULL ? duty->current->group : NULL;

	if (g == NULL || g->backup == NULL) {
		Pb__BackupItem *unknown = msg_new(&pb__backup_item__descriptor);

		msg_set_str(&unknown->name, "unknown");
		msg_add(&a->point->absent, &a->point->n_absent, unknown);
		return;
	}
	for (size_t i = 0; i < g->n_members; i++)
		msg_add(&a->point->absent, &a->point->n_absent, describe_member(g, g->members[i]));
}

static void add_members(Pb__BackupSnapshot *s, const struct backup_part *part)
{
	const Pb__VolumeGroup *g = group_of(part);
	int64_t instant_ms = part->is_in_scratch ? part->instant_ms : part->job->report->instant_ms;
	int64_t date_ms = backup_choose_date(instant_ms, g->updated_ms, sw_wall_ms());

	s->time_ms = s->n_members == 0 ? date_ms : MIN(s->time_ms, date_ms);
	for (size_t i = 0; i < g->n_members; i++) {
		msg_add_str(&s->members, &s->n_members, g->members[i]->name);
		msg_add(&s->items, &s->n_items, describe_member(g, g->members[i]));
		msg_set_str(&s->items[s->n_items - 1]->command_failure,
			    part->command_failure ?: "");
	}
}

/* Returns why the saved parts are not of one instant, or NULL. The caller frees the result. */
static char *find_why_apart(const struct backup_run *run)
{
	size_t n_saved = 0, n_joint = 0;

	for (const struct backup_part *p = run->parts; p < run->parts + run->n_parts; p++) {
		n_saved += is_saved(p);
		n_joint += is_saved(p) && p->is_joint;
	}
	if (n_saved <= 1 || n_joint == n_saved)
		return NULL;
	if (run->n_parts > JOINT_GROUPS_MAX)
		return sw_asprintf("the project has over %d separate groups of volumes",
				   JOINT_GROUPS_MAX);
	for (const struct backup_part *p = run->parts; p < run->parts + run->n_parts; p++) {
		if (!p->is_present)
			return sw_strdup("one of the project's volumes was not ready");
		sw_autofree char *name = member_display_name(group_of(p)->members[0]->name);

		if (p->setback.code != 0)
			return sw_asprintf("%s: %s", name, p->setback.msg);
	}
	return sw_strdup("the nodes did not all freeze their tasks within x-max-pause");
}

/* `down -v` may have deleted volumes of the group since the run began. */
static void note_removed_members(const Pb__VolumeGroup *g, Pb__ProjectPoint *point)
{
	for (size_t i = 0; i < g->backup->n_items; i++)
		if (group_find_member(g, g->backup->items[i]->name) == NULL)
			msg_add(&point->absent, &point->n_absent,
				msg_clone(&g->backup->items[i]->base));
}

static void describe_project(struct leader *l)
{
	const struct backup_run *run = l->part->run;
	Pb__ProjectRun *news = msg_new(&pb__project_run__descriptor);
	Pb__ProjectPoint *point = msg_clone_of(Pb__ProjectPoint, run->order->joint->point);
	sw_autofree char *why_apart = find_why_apart(run);

	for (size_t i = 0; i < run->n_parts; i++) {
		const struct backup_part *part = &run->parts[i];

		news->pause_ms = MAX(news->pause_ms, part->pause_ms);
		if (is_saved(part)) {
			note_removed_members(group_of(part), point);
			continue;
		}
		Pb__PartFailure *failure = msg_new(&pb__part_failure__descriptor);
		struct absent_group absent = {l->part->job->duties, run->group_ids[i], point};

		failure->group_id = absent.id;
		msg_set_str(&failure->error,
			    part->is_present ? part->failure.msg : "it was busy, or not usable");
		msg_add(&news->failures, &news->n_failures, failure);
		worker_run_on_loop(l->restic.worker, note_absent_group, &absent);
	}
	point->is_apart = why_apart != NULL ||
			  (run->order->joint->instant_per_node && backup_run_spans_nodes(run));
	msg_set_str(&news->why_apart, why_apart ?: "");
	news->point = msg_new(&pb__project_point__descriptor);
	news->point->is_apart = point->is_apart;
	l->snapshot->point = point;
	msg_free((ProtobufCMessage *)run->outcome->joint);
	run->outcome->joint = news;
}

static void describe_snapshot(struct leader *l)
{
	const struct backup_run *run = l->part->run;
	Pb__BackupSnapshot *s = msg_new(&pb__backup_snapshot__descriptor);

	msg_free((ProtobufCMessage *)l->snapshot);
	l->snapshot = s;
	msg_set_str(&s->host, l->part->job->duty->backup_host);
	msg_set_str(&s->project, run->order->project);
	s->is_extra = run->order->is_extra;
	s->is_scheduled = run->order->is_scheduled && !s->is_extra;
	for (size_t i = 0; i < run->n_parts; i++)
		if (is_saved(&run->parts[i]))
			add_members(s, &run->parts[i]);
	if (run->order->joint != NULL && run->order->joint->point != NULL)
		describe_project(l);
}

/* ---- the leading part ---- */

/* A listing may take long, so only a cheap command can tell that from a target that is away. */
static int list_history(struct leader *l, char *const *filters, struct sw_error *err)
{
	enum { QUICK_MS = 10000 };
	bool may_have_left_lock = l->n_stalls > 0;
	int rc = may_have_left_lock
			 ? SW_ETIMEOUT
			 : repository_read_history(&l->restic, filters, QUICK_MS, &l->history, err);

	if (rc != SW_ETIMEOUT)
		return rc;
	return repository_unlock(&l->restic, err)
		       ?: repository_read_history(&l->restic, filters, WORK_TIMEOUT_MS, &l->history,
						  err);
}

/* Only a scheduled run removes snapshots, so any other needs nothing but their ranks. */
static int learn_history(struct leader *l, char *const *filters, struct sw_error *err)
{
	sw_autostrv char **ids = known_ranks_read_ids(&l->restic);

	if (!l->part->run->order->is_scheduled && l->n_stalls == 0 &&
	    known_ranks_find(l->restic.target, ids, filters, &l->highest_rank))
		return 0;
	if (list_history(l, filters, err) != 0)
		return err->code;
	l->highest_rank = backup_order_next_rank(&l->history, 1) - 1;
	known_ranks_note_listing(l->restic.target, ids, filters, l->highest_rank);
	return 0;
}

/* This comes first, so that no task is frozen for a target that is away. */
static int contact_target(struct leader *l, struct sw_error *err)
{
	const struct backup_run *run = l->part->run;
	sw_autostrv char **filters = NULL;

	if (l->restic.target == NULL)
		return sw_fail(err, SW_EPRECOND,
			       "the target is gone, or this node is no longer a manager");
	for (const struct backup_part *p = run->parts; p < run->parts + run->n_parts; p++)
		for (size_t i = 0; p->is_present && i < group_of(p)->n_members; i++)
			repository_add_filter(&filters, group_of(p)->members[i]->name);
	if (filters == NULL)
		return sw_fail(err, SW_EPRECOND, "the volumes have been removed");
	/* Earlier snapshots may be shared with other volumes, whose policies judge whole series. */
	for (size_t i = 0; i < run->order->n_retentions; i++)
		for (size_t k = 0; k < run->order->retentions[i]->n_members; k++)
			repository_add_filter(&filters, run->order->retentions[i]->members[k]);
	for (size_t i = 0; i < run->order->n_retentions; i++)
		for (size_t k = 0; k < run->order->retentions[i]->n_abandoned; k++)
			repository_add_filter(&filters, run->order->retentions[i]->abandoned[k]);
	/* An attempt that was given up may have left a snapshot all the same. */
	backup_order_fini(&l->history);
	l->history = (struct backup_order){0};
	return learn_history(l, filters, err);
}

/* For a standby's sake, a snapshot that stalls is begun anew. Each attempt gets twice the patience. */
static uint64_t choose_stall_ms(const struct leader *l)
{
	const struct backup_run *run = l->part->run;
	uint64_t least_ms = 0;

	for (const struct backup_part *p = run->parts; p < run->parts + run->n_parts; p++) {
		if (!is_saved(p) || !is_also_standby(p->job))
			continue;
		uint64_t ms = MAX(group_policy(group_of(p))->standby_every_ms, FIRST_STALL_MS);

		least_ms = least_ms == 0 ? ms : MIN(least_ms, ms);
	}
	return least_ms << l->n_stalls;
}

static void add_paths(const struct backup_part *part, char ***args)
{
	const Pb__VolumeGroup *g = group_of(part);

	for (size_t i = 0; i < g->n_members; i++) {
		sw_autofree char *dir = copies_side_dir(
			&part->job->duties->copies,
			part->is_in_scratch ? AREA_SCRATCH : AREA_MIRRORS, g->members[i]->name);

		restic_add_arg(args, "%s/_data", dir);
	}
}

static char **make_arguments(const struct leader *l, int64_t rank)
{
	const struct backup_run *run = l->part->run;
	const Pb__BackupSnapshot *s = l->snapshot;
	sw_autostrv char **tags = backup_tags_write(s, rank);
	char **args = sw_strv_split("backup --quiet --json", ' ');
	char time[32];

	sw_time_rfc3339(s->time_ms, time);
	restic_add_arg(&args, "--host=%s", s->host);
	restic_add_arg(&args, "--time=%.10s %.8s", time, time + 11);
	for (char **tag = tags; *tag != NULL; tag++)
		args = sw_strv_add(sw_strv_add(args, "--tag"), *tag);
	for (size_t i = 0; i < run->n_parts; i++)
		if (is_saved(&run->parts[i]))
			add_paths(&run->parts[i], &args);
	return args;
}

static void report_failed_commands(const struct backup_run *run)
{
	Pb__GroupBackup *outcome = run->outcome;

	for (size_t i = 0; i < run->n_parts; i++)
		if (is_saved(&run->parts[i]) && run->parts[i].command_failure != NULL)
			backup_command_add_failure(&outcome->failed_commands,
						   &outcome->n_failed_commands, run->group_ids[i],
						   run->parts[i].command_failure);
}

/* A standby may have been updated since restic read it. */
static void record_saved_mirrors(const struct backup_run *run)
{
	for (const struct backup_part *p = run->parts; p < run->parts + run->n_parts; p++) {
		if (!is_saved(p) || p->is_in_scratch || is_also_standby(p->job))
			continue;
		for (size_t i = 0; i < group_of(p)->n_members; i++) {
			sw_autofree char *dir =
				copies_side_dir(&p->job->duties->copies, AREA_MIRRORS,
						group_of(p)->members[i]->name);

			saved_mirror_record(dir, run->outcome->snapshot);
		}
	}
}

static int save_snapshot(struct leader *l, struct sw_error *err)
{
	struct job *job = l->part->job;
	Pb__GroupBackup *outcome = l->part->run->outcome;
	int64_t rank = MAX(l->snapshot->time_ms, l->highest_rank + 1);
	sw_autostrv char **args = make_arguments(l, rank);
	sw_autofree char *output = NULL;
	struct restic reader = l->restic;
	const char *id;
	int rc;

	reader.stall_ms = choose_stall_ms(l);
	reader.n_bytes = &job->n_bytes;
	if (reader.stall_ms == 0)
		reader.meanwhile = NULL; /* the mirror must not change while restic reads it */
	/* With a directory, it has no network to wait for. Version 0.14 can deadlock when that is full. */
	if (reader.stall_ms == 0 && *reader.target->repository == '/')
		reader.stall_ms = (uint64_t)FIRST_HANG_MS << l->n_stalls;
	job->n_bytes = 0;
	job->activity = PB__VOLUME_ACTIVITY__ACTIVITY_SAVING;
	if ((rc = repository_run_locking(&reader, args, &output, err)) != 0)
		return rc;
	if ((id = strstr(output, "\"snapshot_id\":\"")) != NULL) {
		sw_autofree char *short_id = sw_strndup(id + strlen("\"snapshot_id\":\""), 8);

		msg_set_str(&outcome->snapshot, short_id);
		record_saved_mirrors(l->part->run);
		known_ranks_note_snapshot(reader.target, short_id, rank);
	}
	outcome->instant_ms = l->snapshot->time_ms;
	report_failed_commands(l->part->run);
	backup_order_add(&l->history, msg_clone(&l->snapshot->base), rank);
	return 0;
}

/* A passing fault before any task was frozen is worth a second try. Another freeze is not. */
static bool should_repeat_instant(struct leader *l)
{
	const struct backup_run *run = l->part->run;
	sw_autofree char *why_apart = find_why_apart(run);
	bool has_frozen = false;

	if (why_apart == NULL || l->has_repeated_instant || !can_have_instant(run))
		return false;
	for (size_t i = 0; i < run->n_parts; i++)
		if (!is_saved(&run->parts[i]))
			return false;
	(void)!meeting_await(&l->part->run->meeting, l->restic.worker,
			     backup_run_stage(l->part, STEP_CAUGHT_UP), 0, &has_frozen,
			     &(struct sw_error){0});
	l->has_repeated_instant = !has_frozen;
	return !has_frozen;
}

static const struct sw_error *find_first_failure(const struct backup_run *run)
{
	const struct backup_part *p = run->parts;

	while (!p->is_present || p->failure.code == 0)
		p++;
	return &p->failure;
}

/* Sets the run's `failure` and `tries_again`. */
static void conclude_attempt(struct leader *l)
{
	struct backup_run *run = l->part->run;
	struct sw_error err = {0};

	run->tries_again = should_repeat_instant(l);
	if (run->tries_again)
		return;
	describe_snapshot(l);
	if (l->snapshot->n_members == 0) {
		run->failure = *find_first_failure(run);
		return;
	}
	int rc = save_snapshot(l, &err);

	run->tries_again = rc == SW_EUNAVAIL && ++l->n_stalls < STALLS_MAX;
	if (rc != 0 && !run->tries_again)
		sw_fail(&run->failure, rc, "%s", err.msg);
}

/* A snapshot of release 0.4 names no series. If it is younger than the data's group, it is of that data. */
static void assume_series(struct leader *l)
{
	const struct backup_run *run = l->part->run;

	for (const struct backup_part *p = run->parts; p < run->parts + run->n_parts; p++)
		for (size_t i = 0; p->is_present && i < group_of(p)->n_members; i++) {
			const Pb__GroupMember *m = group_of(p)->members[i];

			backup_order_assume_series(&l->history, m->name, member_series(m),
						   MAX(group_of(p)->created_ms, m->joined_ms));
		}
}

struct present_policies {
	const struct backup_part *leading;
	Pb__GroupBackup *order; /* a copy of the run's, which gets the parts' retentions too */
};

/* This runs on the loop, because `keep` may have been raised since the jobs got their duties. */
static void add_policies_of_parts(void *arg)
{
	const struct present_policies *x = arg;
	const struct backup_run *run = x->leading->run;
	const struct duties *duties = x->leading->job->duties;

	for (size_t i = 0; i < run->n_parts; i++) {
		const struct duty *duty =
			ordered_map_get(&duties->by_id, ordered_map_id_key(run->group_ids[i]));
		const Pb__VolumeGroup *g = duty != NULL ? duty->current->group : NULL;
		const Pb__BackupPolicy *policy = g != NULL ? group_policy(g)->backup : NULL;

		if (policy == NULL || !sw_streq(policy->target, x->order->target))
			continue;
		Pb__Retention *r = backup_retention_of_group(g, policy);

		/* Data that is backed up alone may have been left behind, with an outdated policy. */
		if (x->order->joint != NULL)
			msg_set_str(&r->project, g->policy->project);
		msg_add(&x->order->retentions, &x->order->n_retentions, r);
	}
}

static char **list_expired(struct leader *l)
{
	sw_automsg Pb__GroupBackup *order = msg_clone_of(Pb__GroupBackup, l->part->run->order);

	worker_run_on_loop(l->restic.worker, add_policies_of_parts,
			   &(struct present_policies){l->part, order});
	assume_series(l);
	const struct retention_terms terms = {l->part->job->duty->backup_host, order->retentions,
					      order->n_retentions, l->snapshot->time_ms};

	return backup_list_expired(&l->history, &terms);
}

static void tidy_target(struct leader *l)
{
	const struct backup_run *run = l->part->run;
	struct job *job = l->part->job;
	bool is_scheduled = run->order->is_scheduled, is_damaged = job->duty->target_is_damaged;
	struct sw_error warning = {0};
	int rc = 0;

	job->n_bytes = 0;
	job->activity = PB__VOLUME_ACTIVITY__ACTIVITY_TIDYING;
	l->restic.is_awaited = false;
	/* In a damaged repository, an old snapshot may be the last one that can be restored. */
	if (is_scheduled && !is_damaged) {
		sw_autostrv char **ids = list_expired(l);

		if (sw_strv_len(ids) > 0) {
			rc = repository_forget(&l->restic, ids, &warning);
			rc = repository_note_deleting(rc, &warning, run->outcome);
		}
	}
	rc = repository_maintain(&l->restic, is_scheduled, is_damaged, run->outcome, &warning)
		     ?: rc;
	if (rc != 0 && rc != SW_ECANCELED)
		msg_set_str(&run->outcome->warning, warning.msg);
}

/* ---- each part ---- */

static int take_run_failure(const struct backup_run *run, struct sw_error *err)
{
	if (run->failure.code != 0)
		*err = run->failure;
	return run->failure.code;
}

/* `l` is NULL for all but the leading part. Sets *ret_again if there is to be another attempt. */
static int attempt(struct backup_part *part, struct worker *w, struct leader *l, bool *ret_again,
		   struct sw_error *err)
{
	struct backup_run *run = part->run;
	int rc;

	if (l != NULL && (rc = contact_target(l, err)) != 0)
		sw_fail(&run->unreachable, rc, "%s", err->msg);
	if (l != NULL)
		worker_run_on_loop(w, backup_run_survey_standbys, run);
	if ((rc = await_step(part, w, STEP_CONTACTED, err)) != 0)
		return rc;
	if (run->unreachable.code != 0) {
		*err = run->unreachable;
		return err->code;
	}
	update_mirror(part, w);
	if ((rc = await_step(part, w, STEP_UPDATED, err)) != 0)
		return rc;
	if (l != NULL)
		conclude_attempt(l);
	if ((rc = await_step(part, w, STEP_SAVED, err)) != 0)
		return rc;
	*ret_again = run->tries_again;
	return take_run_failure(run, err);
}

static int attempt_until_saved(struct backup_part *part, struct worker *w, struct leader *l,
			       struct sw_error *err)
{
	bool is_needed = true;
	int rc = 0;

	for (; rc == 0 && is_needed; part->attempt++) {
		SW_ASSERT(part->attempt < RUN_ATTEMPTS_MAX);
		rc = attempt(part, w, l, &is_needed, err);
	}
	return rc;
}

static int lead(struct backup_part *part, struct worker *w, struct sw_error *err)
{
	struct job *job = part->job;
	sw_autofree char *work_dir = repository_work_dir(job->duties);
	sw_auto(leader) struct leader l = {part,
					   {w, job->duty->target, job->duties->env.run_dir,
					    work_dir, .meanwhile = on_restic_waiting, .arg = job,
					    .is_awaited = !part->run->order->is_scheduled,
					    .patience_ms = SW_OUTAGE_PATIENCE_MS}};
	int rc = attempt_until_saved(part, w, &l, err);

	/* A snapshot that has been written counts, even if the run was interrupted just afterward. */
	if (part->run->outcome->instant_ms == 0)
		return rc;
	tidy_target(&l);
	return 0;
}

/*
 * The leading part reads the other parts' jobs, and restic their mirrors, so those wait for it even
 * after a cancellation. It is then canceled too, and ends as soon as restic has been killed.
 */
static void await_leader(struct backup_part *part, struct worker *w, bool may_change_mirror)
{
	uint64_t began_ms = sw_mono_ms();

	while (!part->run->has_ended) {
		usleep((useconds_t)meeting_poll_ms(sw_mono_ms() - began_ms) * 1000);
		if (may_change_mirror && worker_check(w, NULL) == 0)
			update_standby_if_due(part->job, w);
	}
}

int backup_take_part(struct job *job, struct worker *w, struct sw_error *err)
{
	struct backup_part *part = job->part;
	struct backup_run *run = part->run;
	int rc = gather(part, w, err);

	if (part == find_leading_part(run)) {
		rc = rc ?: lead(part, w, err);
		meeting_reach(&run->meeting, (size_t)(part - run->parts), STAGE_LAST);
		/* The others read the jobs too, until they have stopped updating. */
		while (!meeting_is_past(&run->meeting, STAGE_LAST))
			usleep(1000);
		run->has_ended = true;
	} else {
		rc = rc ?: attempt_until_saved(part, w, NULL, err);
		meeting_reach(&run->meeting, (size_t)(part - run->parts), STAGE_LAST);
		await_leader(part, w, /* may_change_mirror */ rc == 0);
	}
	settle_remove_scratch(job);
	if (run->outcome->instant_ms == 0)
		return rc;
	msg_free(&job->report->backup->base);
	job->report->backup = msg_clone_of(Pb__GroupBackup, run->outcome);
	return 0;
}
