/* Alerts go by the age of the last success, because a job that never runs reports no error. */
#include "manager/volumes/status.h"

#include "base/mem.h"
#include "base/metrics.h"
#include "base/str.h"
#include "manager/data/claims.h"
#include "manager/data/copies.h"
#include "manager/data/newer_backups.h"
#include "manager/volumes/backup/left_out.h"
#include "manager/volumes/backup/pauses.h"
#include "manager/volumes/carry/mounters.h"
#include "manager/volumes/standby/project_standby.h"
#include "manager/volumes/standby/sync_status.h"
#include "proto/backup/save_schedule.h"
#include "proto/condition/sentences.h"
#include "proto/condition/task.h"
#include "proto/data/held_data.h"
#include "proto/standby/sync_state.h"
#include "proto/volume_name.h"

enum { BACKUP_MARGIN_MS = 3600 * 1000, STANDBY_MARGIN_MS = 30 * 1000, STANDBY_PERIODS = 3 };

Pb__Problem *volume_alert_describe(const struct volume_alert *alert)
{
	Pb__Problem *p = problem_new(&problem_rows[alert->id], &alert->words);

	p->since_ms = alert->since_ms;
	if (alert->command != NULL)
		problem_set_next_step(p, sw_strdup(alert->command));
	problem_add_sentence(p, alert->detail);
	return p;
}

/* Reports an alert about `member`. If `subcommand` is not NULL, it follows "swarmctl volume" in the next step. */
static void alert(const struct alert_search *a, const char *member, const char *subcommand,
		  struct volume_alert what)
{
	sw_autofree char *name = member_display_name(member);
	sw_autofree char *command = subcommand != NULL ? tie_command(subcommand, member) : NULL;

	what.words.volume = name;
	if (command != NULL)
		what.command = command;
	a->fn(a->arg, &what);
}

/* Promoting one volume of a project would leave the others at another instant. */
static void alert_to_promote(const struct alert_search *a, const Pb__VolumeGroup *g,
			     struct volume_alert what)
{
	sw_autofree char *command = project_standby_advise(g);

	what.command = command;
	alert(a, g->members[0]->name, command == NULL ? "promote" : NULL, what);
}

static int64_t standby_due_ms(const Pb__VolumeGroup *g)
{
	const Pb__GroupMirror *m = group_find_standby(g);
	int64_t from_ms = m == NULL            ? g->policy_ms
			  : m->instant_ms != 0 ? m->instant_ms
					       : m->since_ms;

	return from_ms + STANDBY_PERIODS * (int64_t)group_policy(g)->standby_every_ms +
	       STANDBY_MARGIN_MS;
}

static void report_no_standby(const struct alert_search *a, const Pb__VolumeGroup *g)
{
	struct store_tx *tx = store_tx_new(a->store, a->now_ms);
	struct sw_error why;

	members_explain_no_node(tx, NULL, g, &why);
	alert(a, g->members[0]->name, NULL,
	      (struct volume_alert){PROBLEM_STANDBY_MISSING, .detail = why.msg,
				    .since_ms = g->policy_ms});
	store_tx_free(tx);
}

/* There is nothing to promote, as after the loss of all nodes, so only a backup can help. */
static void report_loss_with_standby(const struct alert_search *a, const Pb__VolumeGroup *g,
				     const Pb__GroupMirror *standby)
{
	const Pb__GroupBackup *b = group_backup(g);
	const char *name = g->members[0]->name;
	sw_autofree char *restore = newer_backups_restore_command(b->project, name);
	struct volume_alert loss = {PROBLEM_STANDBY_LOST_TOO,
				    .detail = "both nodes are down, and no backup is on record",
				    .since_ms = standby->instant_ms};

	if (b->instant_ms != 0) {
		loss.detail =
			"both nodes are down. If neither will return, restore the last backup";
		loss.command = restore;
	}
	alert(a, name, NULL, loss);
}

static void report_late_standby(const struct alert_search *a, const Pb__VolumeGroup *g,
				const Pb__GroupMirror *standby)
{
	bool has_primary = row_node_is_ready(a->store, g->primary_id);
	const struct age_text age = age_text(a->now_ms - standby->instant_ms);
	struct volume_alert late = {PROBLEM_STANDBY_LATE,
				    {.age = age.text},
				    .detail = standby->error,
				    .since_ms = standby->instant_ms};

	if (!has_primary)
		late.detail = "the volume's node is down";
	else if (!row_node_is_ready(a->store, standby->node_id))
		late.detail = "the standby's node is down";
	if (has_primary)
		alert(a, g->members[0]->name, NULL, late);
	else
		alert_to_promote(a, g, late);
}

/* Nothing will mount an anonymous volume again once its service has gone, so no advice would help. */
static bool has_only_leftovers(const struct store *s, const Pb__VolumeGroup *g)
{
	for (size_t i = 0; i < g->n_members; i++)
		if (!volume_name_is_anonymous(g->members[i]->name) ||
		    mounters_exist_anywhere(s, g->members[i]->name))
			return false;
	return true;
}

static void check_standby(const struct alert_search *a, const Pb__VolumeGroup *g)
{
	const Pb__GroupMirror *m = group_find_standby(g);
	const char *name = g->members[0]->name;

	/* The data has gone with its node. If a task needs it, that task's service has the alert. */
	bool has_nothing_to_copy = m == NULL && store_node(a->store, g->primary_id) == NULL;

	if (group_policy(g)->standby_every_ms == 0 || a->now_ms < standby_due_ms(g) ||
	    has_nothing_to_copy || has_only_leftovers(a->store, g))
		return;
	if (m == NULL)
		report_no_standby(a, g);
	else if (!row_node_is_ready(a->store, g->primary_id) &&
		 !row_node_is_ready(a->store, m->node_id))
		report_loss_with_standby(a, g, m);
	else if (m->instant_ms == 0)
		alert(a, name, NULL,
		      (struct volume_alert){PROBLEM_STANDBY_INCOMPLETE,
					    {.node = row_node_name(a->store, m->node_id)},
					    .detail = m->error,
					    .since_ms = m->since_ms});
	else
		report_late_standby(a, g, m);
}

static void check_project_standby(const struct alert_search *a, const Pb__VolumeGroup *g)
{
	sw_autofree char *move = NULL;
	sw_autofree char *why = project_standby_explain_split(a->store, a->now_ms, g, &move);

	if (why != NULL)
		a->fn(a->arg, &(struct volume_alert){PROBLEM_STANDBY_NOT_ONE_INSTANT,
						     {.project = g->policy->standby_project},
						     .detail = why,
						     .command = move});
}

static const char *find_member_without_backup(const Pb__VolumeGroup *g)
{
	for (size_t i = 0; i < g->n_members; i++)
		if (!group_backup_holds(g, g->members[i]->name))
			return g->members[i]->name;
	return NULL;
}

static void check_instant(const struct alert_search *a, const Pb__GroupBackup *b)
{
	if (b->joint == NULL || *b->joint->why_apart == 0)
		return;
	a->fn(a->arg, &(struct volume_alert){PROBLEM_BACKUP_NOT_ONE_INSTANT,
					     {.project = b->project},
					     .detail = b->joint->why_apart,
					     .since_ms = b->instant_ms});
}

/* The error is that of the last attempt, whose cause may have ended since. */
static char *explain_late_backup(const struct store *store, const Pb__VolumeGroup *g)
{
	const Pb__GroupBackup *b = group_backup(g);

	if (b->is_running && *b->awaits != 0)
		return sw_asprintf("a run is waiting for %s", b->awaits);
	if (*b->error == 0 && b->is_running)
		return sw_strdup("a run is under way");
	if (row_primary_can_serve(store, g) && sw_skip_prefix(b->error, "its node, ") != NULL)
		return sw_strdup("its node was not available at the last attempt");
	return sw_strdup(b->error);
}

/* Returns NULL if a backup by hand, the usual next step, could work now. */
static char *find_step_before_backup(const struct store *store, const Pb__VolumeGroup *g)
{
	if (row_node_is_ready(store, g->primary_id))
		return NULL;
	return sw_asprintf("swarmctl explain %s", row_node_name(store, g->primary_id));
}

static void check_backup(const struct alert_search *a, const Pb__VolumeGroup *g)
{
	const Pb__GroupBackup *b = group_backup(g);
	const Pb__Cluster *cluster = store_cluster(a->store);
	const char *unsaved = find_member_without_backup(g);
	int64_t since_ms = b->instant_ms != 0 ? b->instant_ms : g->policy_ms;
	bool is_paused = cluster != NULL && cluster->pause != NULL;
	/* No backup can be made any more. If a service needs the data, it says so itself. */
	bool is_gone = store_node(a->store, g->primary_id) == NULL;
	bool is_overdue = a->now_ms - BACKUP_MARGIN_MS > b->due_ms ||
			  (a->now_ms > b->due_ms && *b->error != 0);
	const struct age_text age = age_text(a->now_ms - since_ms);
	sw_autofree char *better_step = find_step_before_backup(a->store, g);
	sw_autofree char *why_late = explain_late_backup(a->store, g);

	check_instant(a, b);
	if (b->due_ms != 0 && is_overdue && !is_paused && !is_gone)
		alert(a, unsaved ?: g->members[0]->name, NULL,
		      (struct volume_alert){PROBLEM_BACKUP_LATE,
					    {.age = age.text},
					    .detail = why_late,
					    .command = better_step,
					    .since_ms = since_ms});
	if (b->n_failed_commands > 0)
		alert(a, g->members[0]->name, NULL,
		      (struct volume_alert){PROBLEM_BACKUP_INCOMPLETE,
					    .detail = b->failed_commands[0]->error,
					    .since_ms = b->incomplete_since_ms});
	if (*b->warning != 0)
		alert(a, g->members[0]->name, NULL,
		      (struct volume_alert){PROBLEM_BACKUP_WARNING,
					    {.target = b->target},
					    .detail = b->warning,
					    .since_ms = b->instant_ms});
}

static void check_pause(const struct alert_search *a, const Pb__VolumeGroup *g)
{
	sw_autofree char *danger = pauses_describe_danger(g);

	if (danger != NULL)
		alert(a, g->members[0]->name, NULL,
		      (struct volume_alert){PROBLEM_LONG_PAUSE, .detail = danger});
}

/* A deploy refuses a second x-backup, but an earlier release or another stack may have brought one. */
static void check_coverage(const struct alert_search *a, const Pb__VolumeGroup *g)
{
	const Pb__VolumePolicy *p = group_policy(g);
	sw_auto(gathering) struct gathering x = {0};
	sw_autofree char *left_out = NULL;
	struct store_tx *tx;

	if (p->backup == NULL && p->standby_every_ms == 0)
		return;
	tx = store_tx_new(a->store, a->now_ms);
	members_gather_group(tx, g, &x);
	if (x.ignored != NULL) {
		sw_autofree char *detail = sw_asprintf(
			"its group is backed up as one, to %s: keep only one of the group's keys",
			x.policy->backup->target);

		alert(a, x.ignored->source, NULL,
		      (struct volume_alert){PROBLEM_BACKUP_IGNORED, .detail = detail,
					    .since_ms = g->policy_ms});
	}
	if ((left_out = left_out_of_group(tx, g)) != NULL) {
		sw_autofree char *detail = sw_asprintf("left out: %s; " LEFT_OUT_ADVICE, left_out);

		alert(a, g->members[0]->name, NULL,
		      (struct volume_alert){PROBLEM_VOLUME_LEFT_OUT,
					    {.what = p->backup != NULL ? "backup" : "standby"},
					    .detail = detail,
					    .since_ms = g->policy_ms});
	}
	store_tx_free(tx);
}

static void check_target(const struct alert_search *a, const Pb__BackupTarget *target)
{
	sw_autofree char *detail = NULL;

	if (target->refuses_deleting)
		a->fn(a->arg,
		      &(struct volume_alert){PROBLEM_TARGET_APPEND_ONLY,
					     {.target = target->spec->name},
					     .detail = "backups succeed, but \"keep\" removes "
						       "none, so the repository grows"});
	if (*target->damage == 0)
		return;
	detail =
		sw_asprintf("old and new backups may not restore. Remove the damaged data with "
			    "\"restic repair packs\" and \"restic repair snapshots --forget\" (the "
			    "manual's page on backups has the steps). Then back up by hand, which "
			    "checks the whole repository. The last check said: %s",
			    target->damage);
	a->fn(a->arg, &(struct volume_alert){PROBLEM_TARGET_DAMAGED,
					     {.target = target->spec->name},
					     .detail = detail,
					     .since_ms = target->damage_ms});
}

static void check_kept_state(const struct alert_search *a, const Pb__BackupTarget *target)
{
	static const enum problem_id ids[] = {
		[SAVE_FAILED] = PROBLEM_KEPT_STATE_FAILED,
		[SAVE_LATE] = PROBLEM_KEPT_STATE_LATE,
		[SAVE_INCOMPLETE] = PROBLEM_KEPT_RELEASE_INCOMPLETE,
	};
	struct save_problem problem = save_find_problem(store_cluster(a->store), target, a->now_ms);

	if (problem.kind != SAVE_FINE)
		a->fn(a->arg, &(struct volume_alert){ids[problem.kind],
						     {.target = target->spec->name},
						     .detail = problem.detail,
						     .since_ms = problem.since_ms});
	free(problem.detail);
}

void volumes_list_target_alerts(const struct alert_search *search, const Pb__BackupTarget *target)
{
	check_target(search, target);
	check_kept_state(search, target);
}

static void report_newer_data(const struct alert_search *a, const Pb__VolumeGroup *g)
{
	const char *name = g->members[0]->name;
	const Pb__Node *n = store_node(a->store, g->newer->node_id);
	bool is_mirror = held_data_epoch(held_data_find(n, name)) == 0;

	alert(a, name, is_mirror ? "promote" : NULL,
	      (struct volume_alert){PROBLEM_VOLUME_NEWER_ELSEWHERE,
				    {.node = row_node_name(a->store, g->newer->node_id)},
				    .detail = "the managers' state is older than that data, so no "
					      "new task gets the volume",
				    .since_ms = g->updated_ms});
}

static void report_unusable_data(const struct alert_search *a, const Pb__VolumeGroup *g)
{
	bool has_standby = group_find_standby(g) != NULL || group_has_complete_half(g);
	const char *detail = *g->problem != 0 ? g->problem : "the disk of that node has failed";
	const struct volume_alert unusable = {PROBLEM_VOLUME_UNUSABLE,
					      {.node = row_node_name(a->store, g->primary_id)},
					      .detail = detail,
					      .since_ms = g->updated_ms};

	if (has_standby)
		alert_to_promote(a, g, unusable);
	else
		alert(a, g->members[0]->name, NULL, unusable);
}

static void check_group(const struct alert_search *a, const Pb__VolumeGroup *g)
{
	const char *name = g->members[0]->name;

	/* Its standby and its backups wait on purpose, so their age would only distract. */
	if (g->ahead_id != 0 && g->newer == NULL) {
		sw_autofree char *choice = claims_offer_versions(a->store, g, name);

		alert(a, name, NULL,
		      (struct volume_alert){PROBLEM_VOLUME_WENT_BACK,
					    {.node = row_node_name(a->store, g->primary_id)},
					    .detail = choice,
					    .since_ms = g->updated_ms});
		return;
	}
	if (g->newer != NULL)
		report_newer_data(a, g);
	else if (*g->problem != 0 || row_disk_has_failed(a->store, g->primary_id))
		report_unusable_data(a, g);
	for (size_t i = 0; i < g->n_mirrors; i++)
		if (*g->mirrors[i]->damage != 0)
			alert(a, name, NULL,
			      (struct volume_alert){
				      PROBLEM_MIRROR_DIFFERED,
				      {.node = row_node_name(a->store, g->mirrors[i]->node_id)},
				      .detail = g->mirrors[i]->damage,
				      .since_ms = 0});
	if (group_is_synchronous(g))
		sync_list_alerts(a->store, a->sched, g, a->now_ms, a->fn, a->arg);
	check_standby(a, g);
	check_project_standby(a, g);
	check_backup(a, g);
	check_pause(a, g);
	check_coverage(a, g);
}

static bool any_stack_has_policies(const struct store *s)
{
	struct store_iter it = {0};

	for (const struct store_object *o; (o = store_next(s, PB__KIND__KIND_STACK, &it)) != NULL;)
		if (((const Pb__Stack *)o)->n_volume_policies > 0)
			return true;
	return false;
}

static void check_copy(const struct alert_search *a, struct store_tx *tx, const Pb__VolumeCopy *c)
{
	sw_auto(gathering) struct gathering x = {0};
	struct sw_error err;

	if (c->group_id == 0 && members_copy_has_policy(tx, c) &&
	    members_gather(tx, c->name, &x, &err) != 0)
		alert(a, c->name, NULL,
		      (struct volume_alert){PROBLEM_VOLUME_UNPROTECTED,
					    {.node = row_node_name(a->store, c->node_id)},
					    .detail = err.msg,
					    .since_ms = c->updated_ms});
}

static void check_copies_without_group(const struct alert_search *a)
{
	struct store_tx *tx = store_tx_new(a->store, a->now_ms);
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(a->store, PB__KIND__KIND_VOLUME_COPY, &it)) != NULL;)
		check_copy(a, tx, (const Pb__VolumeCopy *)o);
	store_tx_free(tx);
}

void volumes_list_data_alerts(const struct alert_search *search, const struct sw_strmap *names)
{
	sw_auto(ordered_map) struct ordered_map seen = {0};
	struct store_tx *tx = store_tx_new(search->store, search->now_ms);

	for (size_t i = 0; i < names->n_entries; i++) {
		const char *name = names->entries[i].key;
		const Pb__VolumeGroup *g = copies_find_group(tx, name);
		struct store_iter it = {0};

		for (const Pb__VolumeCopy *c;
		     (c = store_next_volume_copy(search->store, name, &it)) != NULL;)
			check_copy(search, tx, c);
		if (g == NULL || g->n_members == 0)
			continue;
		if (ordered_map_set(&seen, ordered_map_id_key(g->id), tx) == NULL)
			check_group(search, g);
	}
	store_tx_free(tx);
}

void volumes_list_alerts(const struct store *s, const struct sched *sched, int64_t now_ms,
			 volume_alert_fn *fn, void *arg)
{
	const struct alert_search a = {s, sched, now_ms, fn, arg};
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;)
		if (((const Pb__VolumeGroup *)o)->n_members > 0)
			check_group(&a, (const Pb__VolumeGroup *)o);
	it = (struct store_iter){0};
	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_BACKUP_TARGET, &it)) != NULL;)
		volumes_list_target_alerts(&a, (const Pb__BackupTarget *)o);
	if (any_stack_has_policies(s))
		check_copies_without_group(&a);
}

/* Carried data goes on from the backups of its original. */
static bool has_backup_under_former_name(const struct store *s, const Pb__GroupMember *m)
{
	for (size_t i = 0; i < m->n_formers; i++) {
		const char *name = m->formers[i]->name;
		struct store_iter it = {0};

		for (const Pb__VolumeCopy *c; (c = store_next_volume_copy(s, name, &it)) != NULL;) {
			const Pb__VolumeGroup *g = store_volume_group(s, c->group_id);

			if (g != NULL && group_backup_holds(g, name))
				return true;
		}
	}
	return false;
}

static bool is_used_since(const struct store *s, const char *name, int64_t since_ms)
{
	struct store_iter it = {0};

	for (const Pb__VolumeCopy *c; (c = store_next_volume_copy(s, name, &it)) != NULL;)
		if (c->last_used_ms > since_ms)
			return true;
	return false;
}

/* Adds the originals that no task has used since their carry. What counts is the backup of their heir. */
static void add_carried_names(const struct store *s, const Pb__GroupMember *m,
			      struct sw_strmap *names)
{
	for (size_t i = 0; i < m->n_formers; i++)
		if (!is_used_since(s, m->formers[i]->name, m->formers[i]->until_ms))
			sw_strmap_set(names, m->formers[i]->name, (void *)m);
}

static void list_carried_names(const struct store *s, struct sw_strmap *names)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)o;

		for (size_t i = 0; group_policy(g)->backup != NULL && i < g->n_members; i++)
			add_carried_names(s, g->members[i], names);
	}
}

static bool is_unsaved(const struct store *s, const Pb__VolumeGroup *g, const Pb__GroupMember *m,
		       const struct sw_strmap *carried)
{
	const Pb__GroupMember *heir = sw_strmap_get(carried, m->name);
	/* Data that has been carried back is the heir itself. */
	bool is_superseded = heir != NULL && heir->copy_ms > m->copy_ms;

	return !group_backup_holds(g, m->name) && !is_superseded &&
	       !has_backup_under_former_name(s, m);
}

char *volumes_name_unsaved(const struct store *s)
{
	enum { NAMED_MAX = 3 };
	sw_auto(sw_buf) struct sw_buf names = SW_BUF_INIT(2048);
	struct sw_strmap carried = {0};
	struct store_iter it = {0};
	size_t n = 0;

	list_carried_names(s, &carried);
	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)o;

		for (size_t i = 0; group_policy(g)->backup != NULL && i < g->n_members; i++) {
			if (!is_unsaved(s, g, g->members[i], &carried) || ++n > NAMED_MAX)
				continue;
			sw_autofree char *name = member_display_name(g->members[i]->name);

			sw_buf_addf(&names, "%s%s", n > 1 ? ", " : "", name);
		}
	}
	sw_strmap_fini(&carried, NULL);
	if (n > NAMED_MAX)
		sw_buf_addf(&names, " and %zu more", n - NAMED_MAX);
	return n > 0 ? sw_asprintf("There is no backup yet of %s.", sw_buf_str(&names)) : NULL;
}

/* ---- explain ---- */

static char *summarize(const struct store *s, const Pb__VolumeGroup *g, int64_t now_ms)
{
	const Pb__GroupMirror *standby = group_find_standby(g);
	sw_autofree char *name = group_display_name(g);
	sw_autofree char *disks = group_is_synchronous(g) ? sync_describe(s, g) : NULL;
	struct sw_buf b = SW_BUF_INIT(8192);

	sw_buf_addf(&b, "data: %s on %s", name, row_node_name(s, g->primary_id));
	if (group_target_id(g) != 0)
		sw_buf_addf(&b, "; being %s to %s", group_is_restoring(g) ? "restored" : "moved",
			    row_node_name(s, group_target_id(g)));
	if (disks != NULL)
		sw_buf_addf(&b, "; %s%s", sync_due_ms(s, g) == 0 ? "two disks; standby on " : "",
			    disks);
	else if (standby != NULL && standby->instant_ms != 0)
		sw_buf_addf(&b, "; standby on %s, %s old", row_node_name(s, standby->node_id),
			    age_text(now_ms - standby->instant_ms).text);
	if (group_backup(g)->instant_ms != 0)
		sw_buf_addf(&b, "; last backup %s ago",
			    age_text(now_ms - g->backup->instant_ms).text);
	return sw_buf_take(&b);
}

void volumes_explain(const struct store *s, const Pb__Service *service, int64_t now_ms,
		     char ***lines, size_t *n_lines)
{
	enum { SLOTS_MAX = 16 };
	sw_auto(ordered_map) struct ordered_map seen = {0};
	struct store_tx *tx = store_tx_new(s, now_ms);

	for (uint32_t slot = 1; slot <= service->spec->replicas && slot <= SLOTS_MAX; slot++) {
		sw_auto(ties) struct ties ties = ties_of_slot(service, slot);

		for (size_t i = 0; i < ties.n; i++) {
			const Pb__VolumeGroup *g = copies_find_group(tx, ties.items[i].name);

			if (g == NULL || g->n_members == 0 ||
			    ordered_map_set(&seen, ordered_map_id_key(g->id), tx) != NULL)
				continue;
			msg_add(lines, n_lines, summarize(s, g, now_ms));
		}
	}
	store_tx_free(tx);
}

/* ---- progress ---- */

static void describe_tasks_on(const struct store_tx *tx, const Pb__VolumeGroup *g, uint64_t node_id,
			      Pb__VolumeStatusReply *reply)
{
	struct store_iter it = {0};

	for (const Pb__Task *t; (t = members_next_task(tx, g, node_id, &it)) != NULL;) {
		const Pb__Service *s = store_tx_get(tx, PB__KIND__KIND_SERVICE, t->service_id);
		sw_autofree char *name = task_short_name(t, s);

		if (task_is_up(t)) {
			msg_add_str(&reply->running, &reply->n_running, name);
			if (t->running_ms > reply->last_started_ms)
				reply->last_started_ms = t->running_ms;
		} else if (*reply->waiting == 0 && !task_is_stopped(t)) {
			reply->waiting = sw_asprintf("%s: %s", name,
						     *t->message != 0 ? t->message : "starting");
		}
	}
}

void volumes_describe(const struct store *s, const Pb__VolumeGroup *g, Pb__VolumeStatusReply *reply)
{
	const Pb__BackupTarget *target = (const Pb__BackupTarget *)store_find_by_name(
		s, PB__KIND__KIND_BACKUP_TARGET, group_backup(g)->target);
	struct store_tx *tx = store_tx_new(s, 0);

	msg_set_str(&reply->damage, target != NULL ? target->damage : "");
	reply->group = msg_clone_of(Pb__VolumeGroup, g);
	msg_set_str(&reply->primary, row_node_name(s, g->primary_id));
	msg_set_str(&reply->target, row_node_name(s, group_operation(g)->target_id));
	if (g->state == PB__GROUP_STATE__GROUP_STEADY) {
		describe_tasks_on(tx, g, g->primary_id, reply);
		describe_tasks_on(tx, g, 0, reply);
	}
	store_tx_free(tx);
}

/* ---- metrics ---- */

/* Each returns a negative number if the group has no such figure. */
static double usable_of(const Pb__VolumeGroup *g)
{
	return *g->problem == 0 && g->newer == NULL;
}

static double backup_of(const Pb__VolumeGroup *g)
{
	return g->backup != NULL ? (double)g->backup->instant_ms / 1000 : -1;
}

static double backup_due_of(const Pb__VolumeGroup *g)
{
	return group_backup(g)->due_ms != 0 ? (double)g->backup->due_ms / 1000 : -1;
}

static double standby_of(const Pb__VolumeGroup *g)
{
	const Pb__GroupMirror *m = group_find_standby(g);

	return group_policy(g)->standby_every_ms == 0 ? -1
	       : m != NULL                            ? (double)m->instant_ms / 1000
						      : 0;
}

static double standby_due_of(const Pb__VolumeGroup *g)
{
	return group_policy(g)->standby_every_ms != 0 ? (double)standby_due_ms(g) / 1000 : -1;
}

static double pause_of(const Pb__VolumeGroup *g)
{
	return g->_pause_case != 0 ? (double)g->pause_ms / 1000 : -1;
}

static double disks_of(const struct store *s, const Pb__VolumeGroup *g)
{
	return !group_is_synchronous(g) ? -1 : sync_due_ms(s, g) == 0 ? 2 : 1;
}

static double sync_due_of(const struct store *s, const Pb__VolumeGroup *g)
{
	int64_t due_ms = group_is_synchronous(g) ? sync_due_ms(s, g) : 0;

	return due_ms != 0 ? (double)due_ms / 1000 : -1;
}

void volumes_write_metrics(const struct store *s, struct sw_buf *out)
{
	static const struct {
		const char *name, *help;
		double (*value)(const Pb__VolumeGroup *g);
		double (*value_in_store)(const struct store *s, const Pb__VolumeGroup *g);
	} metrics[] = {
		{"swarm_volume_usable", "Whether a volume's node has its newest data.", usable_of},
		{"swarm_volume_backup_timestamp_seconds",
		 "The time of the data in a volume's last backup; 0 if it has none.", backup_of},
		{"swarm_volume_backup_due_timestamp_seconds",
		 "The first scheduled backup that no success has followed.", backup_due_of},
		{"swarm_volume_standby_timestamp_seconds",
		 "The time of the data in a volume's standby; 0 if it has none.", standby_of},
		{"swarm_volume_standby_due_timestamp_seconds",
		 "When a volume's standby counts as too old.", standby_due_of},
		{"swarm_volume_pause_seconds",
		 "How long a volume's tasks were last frozen for a copy.", pause_of},
		{"swarm_volume_disks",
		 "2 while a volume's synchronous standby is in sync, and otherwise 1.", NULL,
		 disks_of},
		{"swarm_volume_sync_due_timestamp_seconds",
		 "When a volume has been on one disk for too long.", NULL, sync_due_of},
	};

	for (size_t k = 0; k < SW_COUNT(metrics); k++) {
		struct sw_metric m =
			sw_metric_begin(out, metrics[k].name, "gauge", metrics[k].help);
		struct store_iter it = {0};

		for (const struct store_object *o;
		     (o = store_next(s, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;) {
			const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)o;
			double value = metrics[k].value != NULL ? metrics[k].value(g)
								: metrics[k].value_in_store(s, g);

			for (size_t i = 0; i < g->n_members && value >= 0; i++) {
				sw_autofree char *name = member_display_name(g->members[i]->name);

				sw_metric_add(m, value, "volume", name, NULL);
			}
		}
	}
}
