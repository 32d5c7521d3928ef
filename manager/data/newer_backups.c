#include "manager/data/newer_backups.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/internal.h"
#include "proto/backup/backup_rules.h"
#include "proto/data/held_data.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

enum { UNSEEN_MAX = 1000 }; /* for each target, so that its row stays small */

static const Pb__BackupTarget *next_surveyed_target(const struct store *s, struct store_iter *it)
{
	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_BACKUP_TARGET, it)) != NULL;)
		if (((const Pb__BackupTarget *)o)->survey != NULL)
			return (const Pb__BackupTarget *)o;
	return NULL;
}

static Pb__TargetSurvey *edit_survey(struct store_tx *tx, uint64_t target_id)
{
	Pb__BackupTarget *target = store_tx_edit(tx, PB__KIND__KIND_BACKUP_TARGET, target_id);

	if (target->survey == NULL)
		target->survey = msg_new(&pb__target_survey__descriptor);
	return target->survey;
}

static Pb__UnseenBackup *find_unseen(const Pb__TargetSurvey *survey, const char *name)
{
	for (size_t i = 0; i < survey->n_unseen; i++)
		if (sw_streq(survey->unseen[i]->member, name))
			return survey->unseen[i];
	return NULL;
}

/* ---- reading the lists ---- */

/* The state may be that of a restored cluster. What that one had not seen to still holds. */
void newer_backups_begin_surveys(struct store_tx *tx, int64_t state_ms)
{
	const struct store *s = store_tx_get_store(tx);
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_BACKUP_TARGET, &it)) != NULL;) {
		bool was_unread = newer_backups_awaits_list((const Pb__BackupTarget *)o);
		Pb__TargetSurvey *survey = edit_survey(tx, o->id);

		if (!was_unread)
			survey->state_ms = state_ms;
		survey->restored_ms = store_tx_now(tx);
		survey->read_ms = 0;
		msg_set_str(&survey->error, "");
	}
}

bool newer_backups_awaits_list(const Pb__BackupTarget *target)
{
	return target->survey != NULL && target->survey->read_ms == 0;
}

/*
 * A backup from before the state, of data for which the state has none on record, is of data that was
 * removed on purpose. A snapshot's time may be in whole seconds.
 */
static bool is_news(const struct store_tx *tx, const Pb__TargetSurvey *survey,
		    const Pb__BackupSnapshot *snapshot, const char *name)
{
	const Pb__VolumeGroup *g = copies_find_group(tx, name);

	if (g == NULL || !group_backup_holds(g, name))
		return snapshot->time_ms / 1000 >= survey->state_ms / 1000;
	const Pb__GroupBackup *known = group_backup(g);

	if (*known->snapshot != 0 && sw_skip_prefix(snapshot->id, known->snapshot) != NULL)
		return false;
	return snapshot->time_ms > known->instant_ms;
}

static void record_unseen(Pb__TargetSurvey *survey, const Pb__BackupSnapshot *snapshot,
			  const char *name)
{
	Pb__UnseenBackup *unseen = find_unseen(survey, name);

	if (unseen == NULL && survey->n_unseen < UNSEEN_MAX) {
		unseen = msg_new(&pb__unseen_backup__descriptor);
		msg_set_str(&unseen->member, name);
		msg_add(&survey->unseen, &survey->n_unseen, unseen);
	}
	if (unseen == NULL || unseen->time_ms > snapshot->time_ms)
		return;
	unseen->time_ms = snapshot->time_ms;
	msg_set_str(&unseen->project, snapshot->project);
	msg_set_str(&unseen->snapshot, snapshot->id);
	msg_set_str(&unseen->origin, snapshot->host);
}

/* Other clusters may share the repository, and use the same names. */
static bool is_of_relative(const char *own_origin, const Pb__BackupSnapshot *snapshot)
{
	sw_autofree char *cluster_id = sw_strndup(own_origin, strcspn(own_origin, "-"));

	return !sw_streq(snapshot->host, own_origin) &&
	       backup_origin_descends_from(snapshot->host, cluster_id);
}

void newer_backups_record_list(struct store_tx *tx, uint64_t target_id, const char *origin,
			       const Pb__ResticReply *list)
{
	Pb__TargetSurvey *survey = edit_survey(tx, target_id);

	survey->read_ms = store_tx_now(tx);
	msg_set_str(&survey->error, "");
	for (size_t i = 0; i < list->n_snapshots; i++) {
		const Pb__BackupSnapshot *snapshot = list->snapshots[i];

		if (!is_of_relative(origin, snapshot))
			continue;
		for (size_t k = 0; k < snapshot->n_members; k++) {
			const char *name = snapshot->members[k];

			if (member_name_is_valid(name) && is_news(tx, survey, snapshot, name))
				record_unseen(survey, snapshot, name);
		}
	}
}

/* ---- whether a record still matters ---- */

static bool has_been_restored(const Pb__VolumeGroup *g)
{
	const Pb__GroupOperation *op = group_operation(g);

	return g->state == PB__GROUP_STATE__GROUP_STEADY && *op->snapshot != 0 && *op->error == 0;
}

/* Returns the time of the data that the operation has brought back, or 0 if that is not known. */
static int64_t time_of_restored_data(const Pb__TargetSurvey *survey, const Pb__GroupOperation *op)
{
	for (size_t i = 0; op->snapshot_ms == 0 && i < survey->n_unseen; i++)
		if (sw_streq(survey->unseen[i]->snapshot, op->snapshot))
			return survey->unseen[i]->time_ms;
	return op->snapshot_ms;
}

/* A project's restore may bring the data back under another name. One with --as does not count. */
static bool is_restored(const struct store *s, const Pb__BackupTarget *target,
			const Pb__UnseenBackup *backup)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;) {
		const Pb__VolumeGroup *g = (const Pb__VolumeGroup *)o;
		const Pb__GroupOperation *op = group_operation(g);
		bool is_of_project = *op->project != 0 && sw_streq(op->project, backup->project);

		if (has_been_restored(g) &&
		    (is_of_project || group_find_member(g, backup->member) != NULL) &&
		    time_of_restored_data(target->survey, op) >= backup->time_ms)
			return true;
	}
	return false;
}

/* If only the managers were lost, a worker has the data itself, and no backup is newer than that. */
static bool is_on_surviving_node(const struct store_tx *tx, const Pb__TargetSurvey *survey,
				 const char *name)
{
	struct store_iter it = {0};

	for (const struct store_object *o;
	     (o = store_next(store_tx_get_store(tx), PB__KIND__KIND_NODE, &it)) != NULL;) {
		const Pb__Node *n = (const Pb__Node *)o;
		bool is_back = n->created_ms < survey->restored_ms &&
			       n->state == PB__NODE_STATE__NODE_READY &&
			       !held_data_of(n)->is_outdated;

		if (is_back && held_data_has_files(held_data_find(n, name)))
			return true;
	}
	return false;
}

bool newer_backup_is_pending(const struct store_tx *tx, const Pb__BackupTarget *target,
			     const Pb__UnseenBackup *backup)
{
	return !is_on_surviving_node(tx, target->survey, backup->member) &&
	       !is_restored(store_tx_get_store(tx), target, backup);
}

static bool has_other_name(void *backup, const void *name)
{
	return !sw_streq(((const Pb__UnseenBackup *)backup)->member, name);
}

static void drop_record(struct store_tx *tx, uint64_t target_id, const char *name)
{
	Pb__TargetSurvey *survey = edit_survey(tx, target_id);

	msg_filter(survey->unseen, &survey->n_unseen, has_other_name, name);
}

void newer_backups_tidy(struct store_tx *tx, const Pb__BackupTarget *target)
{
	for (size_t i = 0; target->survey != NULL && i < target->survey->n_unseen; i++) {
		const Pb__UnseenBackup *backup = target->survey->unseen[i];

		if (!newer_backup_is_pending(tx, target, backup))
			drop_record(tx, target->id, backup->member);
	}
}

size_t newer_backups_dismiss(struct store_tx *tx, const char *name)
{
	struct store_iter it = {0};
	size_t n = 0;

	for (const Pb__BackupTarget *target;
	     (target = next_surveyed_target(store_tx_get_store(tx), &it)) != NULL;) {
		if (find_unseen(target->survey, name) == NULL)
			continue;
		drop_record(tx, target->id, name);
		n++;
	}
	return n;
}

/* ---- advice ---- */

char *newer_backups_restore_command(const char *project, const char *name)
{
	return *project != 0 ? sw_asprintf("swarmctl stack restore %s", project)
			     : tie_command("restore", name);
}

char *newer_backup_command(const struct store *s, const Pb__BackupTarget *target,
			   const Pb__UnseenBackup *backup)
{
	sw_autofree char *command = newer_backups_restore_command(backup->project, backup->member);
	bool has_other_targets = store_count(s, PB__KIND__KIND_BACKUP_TARGET) > 1;
	const char *own_origin =
		*target->origin != 0 ? target->origin : store_cluster(s)->backup_origin;
	bool is_of_ancestor = backup_origin_descends_from(own_origin, backup->origin);

	return sw_asprintf("%s%s%s%s%s", command, has_other_targets ? " --from " : "",
			   has_other_targets ? target->spec->name : "",
			   is_of_ancestor ? "" : " --origin ",
			   is_of_ancestor ? "" : backup->origin);
}

/* ---- the rule for deploys ---- */

/* No task starts while the data's node is away, so nothing is lost by going on. */
static bool makes_tasks_wait(const struct store_tx *tx, const char *name)
{
	const Pb__VolumeGroup *g = copies_find_group(tx, name);
	const Pb__Node *home = g != NULL ? store_node(store_tx_get_store(tx), g->primary_id) : NULL;

	return home != NULL && home->state == PB__NODE_STATE__NODE_DOWN;
}

static void add_risk(struct data_review *r, const Pb__Service *s, const Pb__BackupTarget *target,
		     const Pb__UnseenBackup *backup)
{
	bool exists = copies_next(r->tx, backup->member, &(struct copy_iter){0}) != NULL;
	sw_autofree char *name = member_display_name(backup->member);
	sw_autofree char *restore = newer_backup_command(store_tx_get_store(r->tx), target, backup);
	struct risk risk = {PB__RISK_KIND__RISK_NEWER_BACKUP, s->spec->name, backup->member};

	risk.owned_text = sw_asprintf(
		"%s would start with %s %s, although %s has a %sbackup of it, "
		"which is %s old",
		s->spec->name, exists ? "older data in" : "an empty", name, target->spec->name,
		exists ? "newer " : "", age_text(store_tx_now(r->tx) - backup->time_ms).text);
	risk.owned_advice = sw_asprintf("to bring that back, run: %s", restore);
	review_add_risk(r, risk);
}

/* Returns whether the place is of data that would be new to the cluster. */
static bool judge_place(struct data_review *r, const Pb__Service *s, const Pb__BackupTarget *target,
			const char *name)
{
	const Pb__UnseenBackup *backup = find_unseen(target->survey, name);

	if (backup != NULL && !makes_tasks_wait(r->tx, name) &&
	    newer_backup_is_pending(r->tx, target, backup))
		add_risk(r, s, target, backup);
	return copies_next(r->tx, name, &(struct copy_iter){0}) == NULL;
}

static void judge_changes(struct data_review *r, const Pb__BackupTarget *target)
{
	bool has_new_data = false;

	for (size_t i = 0; i < r->n_changes; i++) {
		const Pb__Service *s = r->changes[i].new;

		for (uint32_t slot = 1; s != NULL && slot <= places_count_slots(s); slot++) {
			const struct places *places = review_places_after(r, s, slot);

			for (size_t k = 0; k < places_count(places); k++)
				if (places_nth(places, k)->name != NULL)
					has_new_data |= judge_place(r, s, target,
								    places_nth(places, k)->name);
		}
	}
	if (has_new_data && newer_backups_awaits_list(target))
		review_warn(r, sw_asprintf("this restored cluster has not read the list of %s yet, "
					   "so data may start empty although it has a backup there "
					   "(swarmctl status)",
					   target->spec->name));
}

void newer_backups_find(struct data_review *r)
{
	struct store_iter it = {0};

	for (const Pb__BackupTarget *target;
	     (target = next_surveyed_target(store_tx_get_store(r->tx), &it)) != NULL;)
		if (target->survey->n_unseen > 0 || newer_backups_awaits_list(target))
			judge_changes(r, target);
}
