/* Records what nodes report about a group. A node speaks only for its own part in it. */
#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/data/undo_log.h"
#include "manager/volumes/backup/project_backup.h"
#include "manager/volumes/members.h"
#include "manager/volumes/reconcile.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/standby/sync.h"
#include "proto/backup/backup_command.h"
#include "proto/backup/backup_rules.h"

enum { TEXT_MAX_BYTES = 400, KEPT_PER_MEMBER_MAX = 2 };

static void set_text(char **field, const char *text)
{
	sw_autofree char *shortened = sw_shorten(text, TEXT_MAX_BYTES);

	msg_set_str(field, shortened);
}

/* With a record of it, a service that mounts a kept volume is placed where it is. */
static void record_kept(struct store_tx *tx, const Pb__VolumeGroup *g, const Pb__VolumeReport *r)
{
	for (size_t i = 0; i < r->n_kept && i < KEPT_PER_MEMBER_MAX * g->n_members; i++) {
		sw_autofree char *name = sw_strdup(r->kept[i]), *shown = member_display_name(name);
		char *suffix = (char *)member_kept_suffix(name);

		if (suffix == NULL || !member_name_is_valid(name) || strlen(suffix) > 40 ||
		    copies_find(tx, name, r->node_id) != NULL)
			continue;
		*suffix = 0;
		const Pb__GroupMember *m = group_find_member(g, name);

		if (m == NULL)
			continue;
		undo_log_note_kept(tx, r->node_id, m, r->kept[i]);
		copies_record_unused(tx, r->kept[i], r->node_id);
		row_add_event(tx, g, "keep", "%s keeps the replaced data as %s",
			      row_node_name(store_tx_get_store(tx), r->node_id), shown);
	}
}

/* Damage belongs to the target, so that no other group's run, and no other manager's, can hide it. */
static void record_check(struct store_tx *tx, const char *target_name,
			 const Pb__GroupBackup *outcome)
{
	const Pb__BackupTarget *target = (const Pb__BackupTarget *)store_find_by_name(
		store_tx_get_store(tx), PB__KIND__KIND_BACKUP_TARGET, target_name);
	const char *damage = target != NULL ? backup_damage_after(target->damage, outcome) : NULL;
	Pb__BackupTarget *edited;

	if (target == NULL || sw_streq(damage, target->damage))
		return;
	edited = store_tx_edit(tx, PB__KIND__KIND_BACKUP_TARGET, target->id);
	if (*edited->damage == 0)
		edited->damage_ms = store_tx_now(tx);
	set_text(&edited->damage, damage);
}

static void record_deleting(struct store_tx *tx, const char *target_name, Pb__Deleting deleting)
{
	const struct store *s = store_tx_get_store(tx);
	const Pb__BackupTarget *target = (const Pb__BackupTarget *)store_find_by_name(
		s, PB__KIND__KIND_BACKUP_TARGET, target_name);
	bool is_refused = deleting == PB__DELETING__DELETING_REFUSED;
	bool is_news = target != NULL && deleting != PB__DELETING__DELETING_NOT_TRIED &&
		       is_refused != (bool)target->refuses_deleting;

	if (is_news) {
		Pb__BackupTarget *edited =
			store_tx_edit(tx, PB__KIND__KIND_BACKUP_TARGET, target->id);

		edited->refuses_deleting = is_refused;
	}
}

static void record_failed_command(Pb__VolumeGroup *g, const Pb__GroupBackup *outcome)
{
	const char *failure = backup_command_find_failure(outcome->failed_commands,
							  outcome->n_failed_commands, g->id);
	Pb__GroupBackup *b = g->backup;

	while (b->n_failed_commands > 0)
		msg_free(&b->failed_commands[--b->n_failed_commands]->base);
	if (failure == NULL) {
		b->incomplete_since_ms = 0;
		return;
	}
	backup_command_add_failure(&b->failed_commands, &b->n_failed_commands, g->id, failure);
	b->incomplete_since_ms = b->incomplete_since_ms ?: b->instant_ms;
}

static void record_outcome(struct store_tx *tx, Pb__VolumeGroup *g, const Pb__GroupBackup *outcome)
{
	Pb__GroupBackup *b = g->backup;
	sw_autofree char *error = sw_shorten(outcome->error, TEXT_MAX_BYTES);

	if (*error == 0) {
		/* A date in the future would hide the backup's age, and vouch for members that join later. */
		b->instant_ms = outcome->instant_ms < store_tx_now(tx) ? outcome->instant_ms
								       : store_tx_now(tx);
		set_text(&b->snapshot, outcome->snapshot);
		set_text(&b->warning, outcome->warning);
		record_failed_command(g, outcome);
	}
	if (outcome->check == PB__REPOSITORY_CHECK__CHECK_FOUND_DAMAGE)
		msg_set_str(&b->warning, "");
	record_check(tx, b->target, outcome);
	record_deleting(tx, b->target, outcome->deleting);
	volumes_end_backup(tx, g, error);
}

static void record_backup(struct store_tx *tx, Pb__VolumeGroup *g, const Pb__VolumeReport *r)
{
	Pb__GroupBackup *b = g->backup;

	if (b == NULL || !b->is_running || b->node_id != r->node_id)
		return;
	set_text(&b->awaits, r->backup_awaits);
	if (r->backup == NULL || b->run != r->backup->run)
		return;
	if (b->joint != NULL)
		project_backup_end(tx, g, r->backup, record_outcome);
	else
		record_outcome(tx, g, r->backup);
}

/*
 * With a record, a container that mounts such a volume runs where it is. Each is recorded only along
 * with the news, or a repeated report would bring back the record of a removed one.
 */
static void record_set_aside(struct store_tx *tx, const Pb__VolumeGroup *g,
			     const Pb__VolumeReport *r)
{
	const Pb__GroupMirror *m = group_find_mirror(g, r->node_id);
	sw_autofree char *damage = sw_shorten(r->damage, TEXT_MAX_BYTES);

	if (m == NULL || sw_streq(damage, m->damage))
		return;
	for (size_t i = 0; i < r->n_set_aside && i < g->n_members; i++)
		for (size_t k = 0; k < g->n_members; k++) {
			sw_autofree char *prefix = member_aside_prefix(g->members[k]->name);
			const char *name = r->set_aside[i];

			if (sw_skip_prefix(name, prefix) != NULL && member_name_is_valid(name) &&
			    copies_next(tx, name, &(struct copy_iter){0}) == NULL)
				copies_record_unused(tx, name, r->node_id);
		}
}

/* Only a member's own host path is taken from the node. */
static void record_own_paths(Pb__VolumeGroup *g, const Pb__VolumeReport *r)
{
	Pb__GroupOperation *op = g->operation;

	if (op == NULL || op->n_own_paths > 0 || !r->is_settled || group_is_established(g))
		return;
	for (size_t i = 0; i < g->n_members; i++) {
		const char *path = g->members[i]->host_path;
		bool is_reported = false;

		for (size_t k = 0; k < r->n_own_paths; k++)
			is_reported |= *path != 0 && sw_streq(r->own_paths[k], path);
		if (is_reported)
			msg_add_str(&op->own_paths, &op->n_own_paths, path);
	}
}

static void record_primary(Pb__VolumeGroup *g, const Pb__VolumeReport *r)
{
	set_text(&g->problem, r->problem);
	for (size_t i = 0; r->is_settled && i < g->n_members; i++)
		g->members[i]->is_established = g->members[i]->origin != PB__ORIGIN__ORIGIN_NONE;
	if (r->is_settled)
		sync_drop_former_disks(g);
}

/* The primary compares these with its disk. See agent/volume/data/serials.h. */
static void record_positions(Pb__VolumeGroup *g, const Pb__VolumeReport *r, int64_t now_ms)
{
	Pb__GroupMirror *m = group_find_mirror(g, r->node_id);

	/* A node in trouble may merely be unable to read its mirror, so its last word stands. */
	if (m == NULL || (!r->is_settled && r->ahead_id == 0))
		return;
	/* A mirror that returns with news must last until the primary has had a look at them. */
	if (m->keep_after_ms != 0 && r->instant_ms > m->keep_after_ms && !m->is_standby)
		m->expires_ms = now_ms + MIRROR_LIFETIME_MS;
	while (m->n_positions > 0)
		msg_free(&m->positions[--m->n_positions]->base);
	for (size_t i = 0; i < r->n_positions && i < g->n_members; i++)
		msg_add(&m->positions, &m->n_positions, msg_clone(&r->positions[i]->base));
}

static void record_step_back(struct store_tx *tx, Pb__VolumeGroup *g, const Pb__VolumeReport *r)
{
	const struct store *s = store_tx_get_store(tx);
	bool was_known = g->ahead_id != 0;

	g->ahead_id =
		*r->problem != 0 && group_find_mirror(g, r->ahead_id) != NULL ? r->ahead_id : 0;
	if (was_known || g->ahead_id == 0)
		return;
	row_add_event(tx, g, "went_back", "%s has older data than the mirror on %s",
		      row_node_name(s, g->primary_id), row_node_name(s, g->ahead_id));
	/* They may have started before the mirror's node was heard. Their successors wait. */
	members_stop_tasks_on(tx, g, g->primary_id);
}

static void record_mirror(Pb__VolumeGroup *g, Pb__GroupMirror *m, const Pb__VolumeReport *r,
			  int64_t now_ms)
{
	bool is_being_overwritten = m->node_id == group_target_id(g) && !group_is_restoring(g) &&
				    !group_mirror_is_protected(g, m->node_id);

	set_text(&m->error, r->is_settled || m->node_id == g->primary_id ? r->error : r->problem);
	set_text(&m->damage, r->damage);
	if (!r->is_settled && m->node_id != g->primary_id)
		return;
	m->instant_ms = is_being_overwritten || r->instant_ms < 0 ? 0
			: r->instant_ms < now_ms                  ? r->instant_ms
			: m->instant_ms >= r->instant_ms          ? m->instant_ms
								  : now_ms;
	/* Only that key implies a format with this field, and a node may report anything. */
	m->joint_id =
		m->instant_ms != 0 && *group_policy(g)->standby_project != 0 ? r->joint_id : 0;
	if (!r->is_settled)
		return;
	while (m->n_lacks > 0 && (!r->lacks_members || m->instant_ms == 0))
		free(m->lacks[--m->n_lacks]);
	m->was_primary = false;
	m->handed_over_ms = m->keep_after_ms = 0;
	if (r->_pause_case != 0) {
		g->_pause_case = PB__VOLUME_GROUP___PAUSE_PAUSE_MS;
		g->pause_ms = r->pause_ms;
	}
	for (size_t i = 0; m->is_dropped && i < g->n_mirrors; i++)
		if (g->mirrors[i] == m) {
			row_remove_at(g->mirrors, &g->n_mirrors, i);
			return;
		}
}

/* Each mirror repeats its last forecast, so only the one that is updated most often counts. */
static void record_forecast(Pb__VolumeGroup *g, const Pb__VolumeReport *r)
{
	enum { FORECAST_MAX_MS = 24 * 3600 * 1000 };
	const Pb__GroupMirror *standby = group_find_standby(g);
	uint64_t speaker_id = standby != NULL ? standby->node_id : group_backup(g)->node_id;

	if (r->node_id == speaker_id && r->forecast_ms != 0 && r->forecast_ms < FORECAST_MAX_MS)
		g->forecast_ms = r->forecast_ms;
}

static void record_step(Pb__VolumeGroup *g, const Pb__VolumeReport *r)
{
	Pb__GroupOperation *op = g->operation;
	uint64_t actor_id =
		g->state == PB__GROUP_STATE__GROUP_UNPACKING ? op->unpacker_id : op->target_id;

	if (r->node_id != actor_id || *op->error != 0)
		return;
	op->step_is_done = r->step_is_done;
	if (op->is_for_preview && op->step_is_done && g->state == PB__GROUP_STATE__GROUP_UNPACKING)
		op->unpacked_bytes = r->n_bytes;
	set_text(&op->error, r->step_error);
}

/*
 * The target of an adoption leaves its disk as it is, and calls that settled. It may still hold the
 * data of the last move as a mirror, which must not count as taken over.
 */
static bool awaits_adoption(const Pb__VolumeGroup *g, const Pb__VolumeReport *r)
{
	return g->state == PB__GROUP_STATE__GROUP_PROMOTING && g->operation->is_adoption &&
	       group_target_id(g) == r->node_id && r->is_settled;
}

void volumes_apply_report(struct store_tx *tx, const Pb__VolumeReport *r)
{
	sw_automsg Pb__VolumeGroup *g = row_load(tx, r->group_id);
	Pb__GroupMirror *m;

	if (g == NULL || !group_involves_node(g, r->node_id))
		return;
	if (r->sync != NULL)
		sync_apply_report(tx, g, r->node_id, r->sync);
	record_kept(tx, g, r);
	record_backup(tx, g, r);
	if (r->transition == g->transition && !awaits_adoption(g, r)) {
		if (r->newer_epoch > (g->newer != NULL ? g->newer->epoch : 0) &&
		    r->newer_epoch < GROUP_EPOCH_MAX) {
			g->newer = g->newer ?: msg_new(&pb__newer_epoch__descriptor);
			g->newer->node_id = r->node_id;
			g->newer->epoch = r->newer_epoch;
		}
		if (r->node_id == g->primary_id) {
			record_own_paths(g, r);
			record_primary(g, r);
		}
		record_positions(g, r, store_tx_now(tx));
		if (r->node_id == g->primary_id)
			record_step_back(tx, g, r);
		if (g->state != PB__GROUP_STATE__GROUP_STEADY)
			record_step(g, r);
		record_set_aside(tx, g, r);
		record_forecast(g, r);
		if ((m = group_find_mirror(g, r->node_id)) != NULL)
			record_mirror(g, m, r, store_tx_now(tx));
	}
	row_save(tx, g);
}
