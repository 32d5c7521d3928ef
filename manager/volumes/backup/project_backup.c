#include "manager/volumes/backup/project_backup.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/migrations.h"
#include "manager/volumes/backup/backup_gaps.h"
#include "manager/volumes/backup/left_out.h"
#include "manager/volumes/backup/memory_data.h"
#include "manager/volumes/backup/project_data.h"
#include "manager/volumes/backup/retentions.h"
#include "manager/volumes/backup/unsaved_mounts.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/restore/restore_scope.h"
#include "manager/volumes/row_set.h"
#include "proto/service_state.h"

#include <sys/param.h>

enum { WHY_MAX_BYTES = 300 };
enum { UNSAVED_MEMORY_MAX = 64 }; /* each becomes a tag, and so an argument of restic */

struct run {
	struct store_tx *tx;
	const char *stack, *target;
	bool is_scheduled;
	struct row_set groups; /* all of the project's */
	Pb__ProjectRun *joint;
};

static void run_fini(struct run *run)
{
	row_set_fini(&run->groups);
	msg_free((ProtobufCMessage *)run->joint);
}

/* ---- beginning a run ---- */

static const char *find_commit(const struct store *s, const Pb__Stack *stack)
{
	struct store_iter it = {0};

	for (const Pb__StackGeneration *g; (g = store_next_generation(s, stack->id, &it)) != NULL;)
		if (g->generation == stack->generation)
			return g->commit;
	return "";
}

static void list_unsaved_memory(const struct store_tx *tx, const Pb__Stack *stack,
				Pb__ProjectPoint *point)
{
	struct store_iter it = {0};
	struct unsaved_memory memory;

	for (const Pb__Service *s; (s = project_next_service(tx, stack, &it)) != NULL;)
		if (point->n_unsaved_memory < UNSAVED_MEMORY_MAX && s->spec->replicas > 0 &&
		    memory_data_find_unsaved(s, &memory))
			msg_add_str(&point->unsaved_memory, &point->n_unsaved_memory,
				    s->spec->name);
}

static Pb__ProjectRun *describe_run(const struct store_tx *tx, const char *name, char *const *data)
{
	const Pb__Stack *stack = project_find_deployed(tx, name);
	const Pb__VolumePolicy *policy = members_default_policy(stack);
	Pb__ProjectRun *joint = msg_new(&pb__project_run__descriptor);

	joint->instant_per_node =
		policy != NULL && policy->backup != NULL && policy->backup->instant_per_node;
	joint->point = msg_new(&pb__project_point__descriptor);
	unsaved_mounts_list(tx, name, data, &joint->point->unsaved, &joint->point->n_unsaved);
	if (stack == NULL)
		return joint;
	list_unsaved_memory(tx, stack, joint->point);
	joint->point->release = project_release_of(stack);
	joint->point->generation = stack->generation;
	joint->point->migrated = migrations_list(store_tx_get_store(tx), stack);
	msg_set_str(&joint->point->commit, find_commit(store_tx_get_store(tx), stack));
	return joint;
}

/* `target` is that of the data's own backups, or "" if it should have been in this one. */
static void note_absent(struct run *run, const char *name, const char *target)
{
	Pb__ProjectPoint *point = run->joint->point;
	Pb__BackupItem *item = project_describe_data(run->tx, name, NULL);

	msg_set_str(&item->target, target);
	msg_add(&point->absent, &point->n_absent, item);
}

static void note_absent_group(struct run *run, const Pb__VolumeGroup *g, const char *target)
{
	for (size_t i = 0; i < g->n_members; i++)
		note_absent(run, g->members[i]->name, target);
}

/* A group that can't take part keeps the reason, like one that is backed up alone. */
static void add_part(struct run *run, Pb__VolumeGroup *g)
{
	if (g->state == PB__GROUP_STATE__GROUP_STEADY)
		volumes_start_backup(run->tx, g, run->target, run->is_scheduled);
	if (!group_backup(g)->is_running) {
		note_absent_group(run, g, "");
		return;
	}
	Pb__ProjectRun *joint = run->joint;

	joint->group_ids = sw_realloc(joint->group_ids, (joint->n_group_ids + 1) * sizeof g->id);
	joint->group_ids[joint->n_group_ids++] = g->id;
}

/* Gives all the parts the same run. */
static void join_parts(struct run *run)
{
	uint64_t id = 0;

	for (size_t i = 0; i < run->joint->n_group_ids; i++) {
		Pb__GroupBackup *b = row_set_find(&run->groups, run->joint->group_ids[i])->backup;

		id = id ?: b->run;
		b->run = id;
		b->joint = msg_clone_of(Pb__ProjectRun, run->joint);
		msg_set_str(&b->project, run->stack);
	}
}

static const Pb__VolumeGroup *find_running(const struct row_set *groups)
{
	for (size_t i = 0; i < groups->n; i++)
		if (group_backup(groups->items[i])->is_running)
			return groups->items[i];
	return NULL;
}

/* Loads the groups of the project's data. Data that has none could not be given one. */
static void load_groups(struct run *run, char *const *names)
{
	for (size_t i = 0; i < sw_strv_len(names); i++) {
		const Pb__VolumeGroup *g = copies_find_group(run->tx, names[i]);

		if (g != NULL)
			row_set_add(&run->groups, run->tx, g->id);
		else
			note_absent(run, names[i], "");
	}
}

/* ---- on a schedule ---- */

/*
 * Whether a time of the schedule has come since the group was last saved. If not, the run is a first
 * backup, or repeats one that has failed only for other groups. Whoever may deploy can cause those at
 * will, so they must not count toward `keep`.
 */
static bool is_due_by_cron(const struct store_tx *tx, const Pb__VolumeGroup *g,
			   const struct backup_schedule *schedule)
{
	const Pb__GroupBackup *b = group_backup(g);
	/* Unlike the date of the snapshot, the beginning of the run is by the leader's clock. */
	int64_t saved_ms = *b->error == 0 && b->started_ms != 0 ? b->started_ms : b->instant_ms;
	int64_t since_ms = MAX(saved_ms, g->policy_ms);

	return schedule->find_time_after(schedule->arg, since_ms) <= store_tx_now(tx);
}

/* Call this before the next run begins. */
static bool is_retry(const struct store_tx *tx, const Pb__VolumeGroup *g,
		     const struct backup_schedule *schedule)
{
	const Pb__GroupBackup *b = group_backup(g);

	return *b->error != 0 &&
	       schedule->find_time_after(schedule->arg, b->started_ms) > store_tx_now(tx);
}

/* Tells the agent what it needs to remove old backups afterward. */
static void set_retention_terms(const struct store_tx *tx, Pb__VolumeGroup *g, bool is_extra)
{
	if (!g->backup->is_running)
		return;
	g->backup->is_extra = is_extra;
	retentions_add_for_run(tx, g, g->backup);
}

static void begin_alone(struct store_tx *tx, Pb__VolumeGroup *g,
			const struct backup_schedule *schedule)
{
	bool is_extra = !is_due_by_cron(tx, g, schedule);
	bool repeats = is_retry(tx, g, schedule);

	g->backup->next_ms = schedule->find_time_after(schedule->arg, store_tx_now(tx));
	volumes_start_backup(tx, g, g->policy->backup->target, /* is_scheduled */ true);
	g->backup->is_retry = repeats;
	set_retention_terms(tx, g, is_extra);
}

/* All parts get the same terms, since the agent takes them from whichever it hears of first. */
static void share_retention_terms(struct run *run, bool is_extra)
{
	const Pb__GroupBackup *first = NULL;

	for (size_t i = 0; i < run->joint->n_group_ids; i++) {
		Pb__VolumeGroup *g = row_set_find(&run->groups, run->joint->group_ids[i]);

		if (first == NULL) {
			set_retention_terms(run->tx, g, is_extra);
			first = g->backup;
			continue;
		}
		g->backup->is_extra = first->is_extra;
		for (size_t k = 0; k < first->n_retentions; k++)
			msg_add(&g->backup->retentions, &g->backup->n_retentions,
				msg_clone(&first->retentions[k]->base));
	}
}

bool project_backup_begin_scheduled(struct store_tx *tx, Pb__VolumeGroup *g,
				    const struct backup_schedule *schedule)
{
	const Pb__VolumePolicy *policy = g->policy;

	/*
	 * A group whose node is down tries again and again, which must not freeze the others. And while
	 * the project is down, its backups would name no release, and lack what `down -v` has deleted.
	 * They must not take the place of those from when it ran.
	 */
	if (*policy->project == 0 || !row_primary_can_serve(store_tx_get_store(tx), g) ||
	    project_find_deployed(tx, policy->project) == NULL) {
		begin_alone(tx, g, schedule);
		return true;
	}
	sw_auto(run) struct run run = {tx, policy->project, policy->backup->target,
				       .is_scheduled = true, .groups.borrowed = g};
	sw_autostrv char **names = project_list_data(tx, run.stack);

	run.joint = describe_run(tx, run.stack, names);
	load_groups(&run, names);
	/* Data that the project has left behind keeps its last policy, but is no part of it. */
	if (row_set_find(&run.groups, g->id) == NULL || run.groups.n > PROJECT_GROUPS_MAX) {
		begin_alone(tx, g, schedule);
		return true;
	}
	sw_auto(row_set) struct row_set parts = {.borrowed = g};

	for (size_t i = 0; i < run.groups.n; i++) {
		const Pb__VolumeGroup *each = run.groups.items[i];
		sw_automsg Pb__BackupPolicy *own = project_find_own_backup(tx, each, run.stack);

		if (own != NULL && each != g)
			note_absent_group(&run, each, own->target);
		else
			row_set_add(&parts, tx, each->id);
	}
	if (find_running(&parts) != NULL)
		return false;
	int64_t next_ms = schedule->find_time_after(schedule->arg, store_tx_now(tx));
	bool is_extra = false, repeats = is_retry(tx, g, schedule);

	for (size_t i = 0; i < parts.n; i++) {
		Pb__VolumeGroup *part = row_set_find(&run.groups, parts.items[i]->id);

		is_extra |= !is_due_by_cron(tx, part, schedule);
		/* One that is being moved stays due, and so begins another run afterward. */
		if (part->state == PB__GROUP_STATE__GROUP_STEADY)
			row_need_backup(part)->next_ms = next_ms;
		add_part(&run, part);
		row_need_backup(part)->is_retry = repeats;
	}
	join_parts(&run);
	share_retention_terms(&run, is_extra);
	row_set_save(&run.groups, tx);
	return true;
}

/* ---- on request ---- */

static void make_groups(struct store_tx *tx, char *const *names, Pb__StackBackupReply *reply)
{
	for (size_t i = 0; i < sw_strv_len(names); i++) {
		sw_auto(gathering) struct gathering x = {0};
		struct sw_error why;

		if (members_gather(tx, names[i], &x, &why) == 0)
			members_unite(tx, &x);
		else
			msg_add_str(&reply->warnings, &reply->n_warnings, why.msg);
	}
}

static bool is_tie_of_global(const Pb__Service *s, const char *name)
{
	if (!service_is_global(s))
		return false;
	sw_auto(ties) struct ties ties = ties_mounted_by(s, 1);

	return ties_find(&ties, name) != NULL;
}

/* The remedy that left_out.h gives for other data does not apply to this. */
static void warn_of_data_without_a_slot(const struct run *run, Pb__StackBackupReply *reply)
{
	const Pb__ProjectPoint *point = run->joint->point;

	for (size_t i = 0; i < point->n_unsaved; i++) {
		const Pb__BackupItem *item = point->unsaved[i];
		const Pb__Service *s =
			store_tx_find_by_name(run->tx, PB__KIND__KIND_SERVICE, item->service);

		if (item->state != PB__MOUNT_STATE__MOUNT_LEFT_OUT ||
		    (s != NULL && !is_tie_of_global(s, item->name)))
			continue;
		sw_autofree char *name = member_display_name(item->name);
		const char *why = s != NULL ? "a global service has other files on each node"
					    : "only one-off commands have written to it";

		msg_add(&reply->warnings, &reply->n_warnings,
			sw_asprintf("the backup leaves out %s, because %s", name, why));
	}
}

static void warn_of_left_out_data(const struct store_tx *tx, const char *name,
				  Pb__StackBackupReply *reply)
{
	sw_auto(sw_buf) struct sw_buf list = SW_BUF_INIT(LEFT_OUT_MAX_BYTES);
	const Pb__Stack *stack = project_find_deployed(tx, name);
	struct store_iter it = {0};

	for (const Pb__Service *s; (s = project_next_service(tx, stack, &it)) != NULL;) {
		sw_auto(backup_gaps) struct backup_gaps gaps = backup_gaps_of_service(tx, stack, s);

		left_out_add_service(tx, s, /* is_forecast */ false, &list);
		for (size_t i = 0; i < gaps.n; i++)
			if (!gaps.items[i].is_tie)
				msg_add(&reply->warnings, &reply->n_warnings,
					sw_asprintf("%s; %s", gaps.items[i].text,
						    gaps.items[i].advice));
	}
	if (list.len > 0)
		msg_add(&reply->warnings, &reply->n_warnings,
			sw_asprintf("the backup leaves out %s: " LEFT_OUT_ADVICE,
				    sw_buf_str(&list)));
}

static int check_groups(const struct run *run, struct sw_error *err)
{
	const struct store *s = store_tx_get_store(run->tx);
	const Pb__VolumeGroup *running = find_running(&run->groups);

	if (run->groups.n > PROJECT_GROUPS_MAX)
		return sw_fail(err, SW_ETOOBIG,
			       "%s has over %d separate groups of volumes, which is too many for "
			       "one backup: use \"swarmctl volume backup\" for each",
			       run->stack, PROJECT_GROUPS_MAX);
	for (size_t i = 0; i < run->groups.n; i++)
		if (volumes_check_is_steady(s, run->groups.items[i], err) != 0)
			return err->code;
	if (running == NULL)
		return 0;
	sw_autofree char *name = member_display_name(running->members[0]->name);

	return sw_fail(err, SW_EEXIST, "%s is being backed up: try again afterward", name);
}

static int fail_without_data(const struct store_tx *tx, const char *stack,
			     const Pb__StackBackupReply *reply, struct sw_error *err)
{
	if (reply->n_warnings > 0)
		return sw_fail(err, SW_EPRECOND, "nothing of %s can be backed up: %s", stack,
			       reply->warnings[0]);
	if (project_find_deployed(tx, stack) == NULL)
		return sw_fail(err, SW_ENOTFOUND,
			       "there is no stack %.100s, nor any data of it (swarmctl stack ls)",
			       stack);
	return sw_fail(
		err, SW_EPRECOND,
		"%s has no data to back up: no task has used a volume, or written to a folder",
		stack);
}

static void add_run_to_reply(const Pb__VolumeGroup *g, Pb__StackBackupReply *reply)
{
	for (size_t i = 0; i < reply->n_runs; i++)
		if (reply->runs[i]->operation_id == g->backup->run)
			return;
	Pb__VolumeReply *started = msg_new(&pb__volume_reply__descriptor);

	started->group_id = g->id;
	started->operation_id = g->backup->run;
	msg_add(&reply->runs, &reply->n_runs, started);
}

/* A project's key may make this request, so it must not get to read a neighbor's data. */
static void add_returning_data(const struct store_tx *tx, const Pb__StackBackupRequest *r,
			       char ***names)
{
	for (size_t i = 0; r->is_before_deploy && i < MIN(r->n_returning_data, UNDO_LOG_PIECES_MAX);
	     i++) {
		const char *name = r->returning_data[i];
		sw_autofree char *others = restore_scope_name_others(tx, name, r->stack);

		if (others == NULL && copies_any_is_written(tx, name) && !sw_strv_has(*names, name))
			*names = sw_strv_add(*names, name);
	}
}

int project_back_up(struct store_tx *tx, const Pb__StackBackupRequest *r,
		    Pb__StackBackupReply *reply, struct sw_error *err)
{
	sw_auto(run) struct run run = {tx, r->stack};
	sw_autostrv char **names = project_list_data(tx, r->stack);
	const Pb__BackupTarget *target = NULL;

	add_returning_data(tx, r, &names);
	make_groups(tx, names, reply);
	warn_of_left_out_data(tx, r->stack, reply);
	run.joint = describe_run(tx, r->stack, names);
	warn_of_data_without_a_slot(&run, reply);
	load_groups(&run, names);
	if (run.groups.n == 0)
		return fail_without_data(tx, r->stack, reply, err);
	int rc = project_find_target(tx, r->stack, r->target, &target, err)
			 ?: check_groups(&run, err);
	if (rc != 0)
		return rc;
	run.target = target->spec->name;
	for (size_t i = 0; i < run.groups.n; i++) {
		Pb__VolumeGroup *g = run.groups.items[i];
		sw_automsg Pb__BackupPolicy *own = project_find_own_backup(tx, g, r->stack);
		bool follows_keys = *r->target == 0 || r->is_before_deploy;
		bool goes_elsewhere =
			follows_keys && own != NULL && !sw_streq(own->target, run.target);

		if (goes_elsewhere) {
			volumes_start_backup(tx, g, own->target, /* is_scheduled */ false);
			note_absent_group(&run, g, own->target);
		} else {
			add_part(&run, g);
		}
		/* It expires like a scheduled one, but takes no other's place, and removes none. */
		row_need_backup(g)->is_extra = r->is_before_deploy;
	}
	join_parts(&run);
	row_set_save(&run.groups, tx);
	for (size_t i = 0; i < run.groups.n; i++)
		add_run_to_reply(run.groups.items[i], reply);
	return 0;
}

/* ---- ending a run ---- */

static struct row_set load_parts(const struct store_tx *tx, Pb__VolumeGroup *g)
{
	const Pb__ProjectRun *joint = g->backup->joint;
	struct row_set parts = {.borrowed = g};

	for (size_t i = 0; i < joint->n_group_ids; i++) {
		const Pb__VolumeGroup *stored =
			store_tx_get(tx, PB__KIND__KIND_VOLUME_GROUP, joint->group_ids[i]);

		if (stored != NULL && group_is_in_run(stored, g->backup->run))
			row_set_add(&parts, tx, stored->id);
	}
	return parts;
}

static char *find_failure(const Pb__GroupBackup *outcome, uint64_t group_id)
{
	for (size_t i = 0; outcome->joint != NULL && i < outcome->joint->n_failures; i++)
		if (outcome->joint->failures[i]->group_id == group_id)
			return outcome->joint->failures[i]->error;
	return outcome->error;
}

void project_backup_end(struct store_tx *tx, Pb__VolumeGroup *g, const Pb__GroupBackup *outcome,
			void (*record)(struct store_tx *tx, Pb__VolumeGroup *g,
				       const Pb__GroupBackup *outcome))
{
	static const Pb__ProjectRun nothing = PB__PROJECT_RUN__INIT;
	const Pb__ProjectRun *news = outcome->joint ?: &nothing;
	sw_auto(row_set) struct row_set parts = load_parts(tx, g);
	sw_autofree char *why_apart = sw_shorten(news->why_apart, WHY_MAX_BYTES);
	bool is_first_success = true;

	for (size_t i = 0; i < parts.n; i++) {
		Pb__VolumeGroup *part = parts.items[i];
		Pb__GroupBackup own = *outcome;

		own.error = find_failure(outcome, part->id);
		/* What holds for the whole run is noted once, or `status` would repeat it. */
		if (*own.error == 0 && is_first_success) {
			msg_set_str(&part->backup->joint->why_apart, why_apart);
			is_first_success = false;
		} else {
			own.warning = "";
			own.check = PB__REPOSITORY_CHECK__CHECK_NONE;
		}
		part->backup->joint->pause_ms = news->pause_ms;
		part->backup->joint->point->is_apart = news->point != NULL && news->point->is_apart;
		record(tx, part, &own);
	}
	row_set_save(&parts, tx);
}

bool project_backup_has_lost_group(const struct store_tx *tx, const Pb__VolumeGroup *g)
{
	const Pb__ProjectRun *joint = g->backup->joint;

	for (size_t i = 0; i < joint->n_group_ids; i++) {
		const Pb__VolumeGroup *other =
			store_tx_get(tx, PB__KIND__KIND_VOLUME_GROUP, joint->group_ids[i]);

		if (other == NULL || !group_is_in_run(other, g->backup->run))
			return true;
	}
	return false;
}

static void withdraw(const struct store_tx *tx, Pb__GroupBackup *b)
{
	b->is_running = false;
	if (b->is_scheduled && b->next_ms != 0)
		b->next_ms = store_tx_now(tx);
	else
		msg_set_str(&b->error, "a restore has begun");
}

void project_backup_withdraw(struct store_tx *tx, Pb__VolumeGroup *g)
{
	if (!group_backup(g)->is_running)
		return;
	if (g->backup->joint == NULL) {
		withdraw(tx, g->backup);
		return;
	}
	sw_auto(row_set) struct row_set parts = load_parts(tx, g);

	for (size_t i = 0; i < parts.n; i++)
		withdraw(tx, parts.items[i]->backup);
	row_set_save(&parts, tx);
}
