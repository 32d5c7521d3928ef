#include "base/cron.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/volumes/backup/project_backup.h"
#include "manager/volumes/reconcile.h"
#include "manager/volumes/requests.h"
#include "manager/volumes/standby/project_standby.h"
#include "proto/node/node_fault.h"

#include <sys/param.h>

/* A standby whose node is away for this long is replaced. A reboot takes less. */
enum { STANDBY_PATIENCE_MS = 10 * 60 * 1000 };
/* New data gets this long to be set up, as by a database's first start, before its first backup. */
enum { FIRST_BACKUP_DELAY_MS = 5 * 60 * 1000 };
enum { RUN_RECHECK_MS = 1000 }; /* nothing marks a group when another of its project changes */

/* ---- backups ---- */

static int64_t next_scheduled_ms(const struct group_view *v, const Pb__BackupPolicy *p,
				 int64_t after_ms)
{
	const struct sw_zone *zone = *p->timezone != 0 && v->find_zone != NULL
					     ? v->find_zone(v->zone_arg, p->timezone)
					     : NULL;
	struct sw_cron cron;
	int64_t next_s = sw_cron_parse(p->cron, &cron, NULL) == 0
				 ? sw_cron_next(&cron, zone, after_ms / 1000)
				 : INT64_MAX;

	return next_s == INT64_MAX ? INT64_MAX : next_s * 1000;
}

static int64_t find_time_in_own_schedule(const void *view, int64_t after_ms)
{
	const struct group_view *v = view;

	return next_scheduled_ms(v, v->g->policy->backup, after_ms);
}

/* While no service mounts the volumes, as between `down` and `up`, the last policy stands. */
static void adopt_policy(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;
	const Pb__VolumePolicy *p = v->gathering.policy;

	if (!v->gathering.is_mounted) {
		project_standby_release_if_left(v->tx, g);
		return;
	}
	/* This alone is no new policy: a backup that is due must not be put off by an upgrade. */
	if (g->policy != NULL && !sw_streq(g->policy->project, p->project))
		msg_set_str(&g->policy->project, p->project);
	if (msg_equal(&p->base, &group_policy(g)->base))
		return;
	/* Two groups that are about to merge must not get a disk each. */
	for (size_t i = 0; p->sync_size != 0 && i < v->gathering.n_copies; i++)
		if (v->gathering.copies[i]->group_id != g->id)
			return;
	if (p->backup != NULL || g->backup != NULL)
		row_need_backup(g)->next_ms =
			p->backup != NULL ? next_scheduled_ms(v, p->backup, v->now_ms) : 0;
	if (g->backup != NULL &&
	    (p->backup == NULL || g->backup->due_ms == 0 || g->backup->due_ms > v->now_ms))
		g->backup->due_ms = g->backup->next_ms;
	msg_free((ProtobufCMessage *)g->policy);
	g->policy = msg_clone_of(Pb__VolumePolicy, p);
	g->policy_ms = v->now_ms;
}

static void watch_run(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;

	if (!row_node_is_ready(v->store, g->backup->node_id))
		volumes_end_backup(v->tx, g, "the node that ran restic went down");
	/* No update can even be tried before the primary has confirmed that it has the data. */
	else if (!group_is_established(g) && !row_node_is_ready(v->store, g->primary_id))
		volumes_end_backup(v->tx, g, "its node went down");
	else if (g->backup->joint != NULL && project_backup_has_lost_group(v->tx, g))
		volumes_end_backup(v->tx, g, "another volume of the project was lost or removed");
	else if (g->backup->joint != NULL)
		group_view_has_reached(v, (v->now_ms / RUN_RECHECK_MS + 1) * RUN_RECHECK_MS);
}

/* Returns when the group got data that its last backup does not show, as by an undo, or 0. */
static int64_t find_time_of_switch(const Pb__VolumeGroup *g)
{
	const Pb__GroupOperation *op = group_operation(g);
	bool has_switched = g->state == PB__GROUP_STATE__GROUP_STEADY && *op->error == 0;
	bool brings_last_backup = op->snapshot_ms != 0 && op->snapshot_ms >= g->backup->instant_ms;

	return has_switched && !op->is_move && !op->is_takeover && !brings_last_backup
		       ? op->stopped_ms
		       : 0;
}

/* Brings the next run forward if some data has no backup, and no run has tried since it came. */
static void plan_first_backup(const struct group_view *v)
{
	const Pb__VolumeGroup *g = v->g;
	Pb__GroupBackup *b = g->backup;
	bool has_new_target = !sw_streq(b->target, g->policy->backup->target);
	int64_t since_ms = MAX(has_new_target ? g->policy_ms : 0, find_time_of_switch(g));

	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__GroupMember *m = g->members[i];

		if (!group_backup_holds(g, m->name))
			since_ms = MAX(since_ms, MAX(g->policy_ms, MAX(m->joined_ms, m->copy_ms)));
	}
	if (since_ms <= b->started_ms)
		return;
	b->next_ms = MIN(b->next_ms, since_ms + FIRST_BACKUP_DELAY_MS);
	b->due_ms = MIN(b->due_ms, b->next_ms);
}

static void follow_schedule(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;
	const Pb__BackupPolicy *p = group_policy(g)->backup;
	const Pb__Cluster *cluster = store_cluster(v->store);

	if (group_backup(g)->is_running)
		watch_run(v);
	if (p == NULL)
		return;
	if (g->backup->next_ms > next_scheduled_ms(v, p, v->now_ms + SW_CRON_SET_BACK_MAX_MS)) {
		g->backup->next_ms = next_scheduled_ms(v, p, v->now_ms);
		if (g->backup->due_ms > g->backup->next_ms)
			g->backup->due_ms = g->backup->next_ms;
	}
	plan_first_backup(v);
	bool is_paused = cluster != NULL && cluster->pause != NULL;

	if (is_paused || g->backup->is_running || g->state != PB__GROUP_STATE__GROUP_STEADY ||
	    !group_view_has_reached(v, g->backup->next_ms))
		return;
	const struct backup_schedule schedule = {find_time_in_own_schedule, v};

	if (project_backup_begin_scheduled(v->tx, g, &schedule))
		group_view_has_reached(v, g->backup->next_ms);
	else
		group_view_has_reached(v, (v->now_ms / RUN_RECHECK_MS + 1) * RUN_RECHECK_MS);
}

/* ---- mirrors ---- */

static bool should_replace(struct group_view *v, const Pb__GroupMirror *standby)
{
	const Pb__Node *n = store_node(v->store, standby->node_id);

	if (n == NULL || n->id == v->g->primary_id)
		return true;
	if (n->state != PB__NODE_STATE__NODE_READY)
		return group_view_has_reached(v, n->state_ms + STANDBY_PATIENCE_MS);
	if (node_disk_fault(n->description) != NULL)
		return true;
	return n->spec->availability != PB__AVAILABILITY__PAUSE &&
	       node_task_fault(n->description) == NULL &&
	       members_check_node(v->tx, NULL, v->g, &v->gathering, n, NULL) != 0;
}

/* Returns 0 if the standby is to stay as it is. */
static uint64_t find_better_node(struct group_view *v, const Pb__GroupMirror *old)
{
	bool is_old_fit = old != NULL && !should_replace(v, old);
	uint64_t node_id = project_standby_choose_node(v->tx, v->g, is_old_fit);

	if (node_id != 0)
		return old != NULL && node_id == old->node_id ? 0 : node_id;
	return is_old_fit ? 0 : members_choose_node(v->tx, NULL, v->g, &v->gathering);
}

static void choose_standby(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;
	Pb__GroupMirror *old = (Pb__GroupMirror *)group_find_standby(g), *chosen;
	bool is_wanted = group_policy(g)->standby_every_ms != 0;
	uint64_t node_id = is_wanted ? find_better_node(v, old) : 0;

	if (is_wanted && node_id == 0)
		return;
	if (old != NULL)
		old->is_standby = false;
	if (node_id == 0)
		return;
	chosen = row_need_mirror(g, node_id);
	chosen->is_standby = true;
	chosen->since_ms = v->now_ms;
	chosen->expires_ms = 0;
}

/* Whether the mirror is all that a promotion could fall back on, though a standby is wanted. */
static bool is_last_resort(const Pb__VolumeGroup *g, const Pb__GroupMirror *m)
{
	const Pb__GroupMirror *standby = group_find_standby(g);

	if (group_policy(g)->sync_size != 0)
		return m->instant_ms != 0 && group_sync(g)->state != PB__SYNC_STATE__SYNC_BOTH;
	return group_policy(g)->standby_every_ms != 0 && m->instant_ms != 0 &&
	       (standby == NULL || standby->instant_ms == 0);
}

static void drop_unneeded_mirrors(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;
	const Pb__GroupBackup *b = group_backup(g);

	for (size_t i = 0; i < g->n_mirrors; i++) {
		Pb__GroupMirror *m = g->mirrors[i];

		if (m->is_backup && (m->node_id != b->node_id ||
				     (!b->is_running && group_policy(g)->backup == NULL))) {
			m->is_backup = false;
			m->expires_ms = v->now_ms + MIRROR_LIFETIME_MS;
		}
		if (m->is_standby || m->is_backup || m->was_primary || m->keep_after_ms != 0 ||
		    is_last_resort(g, m) || !group_view_has_reached(v, m->expires_ms))
			continue;
		m->is_dropped = true;
		m->instant_ms = 0;
	}
}

/*
 * The managers may have gone back in time together with the primary, and then a mirror is newer than
 * they think. So one whose node is away is not dropped before it has reported again. If the data
 * moves meanwhile, the mirror is kept, unless it is the one on record.
 */
static void protect_unheard_mirrors(struct group_view *v)
{
	for (size_t i = 0; i < v->g->n_mirrors; i++) {
		Pb__GroupMirror *m = v->g->mirrors[i];

		if (m->n_positions > 0 && m->keep_after_ms == 0 &&
		    !row_node_is_ready(v->store, m->node_id))
			m->keep_after_ms = m->instant_ms;
	}
}

void upkeep_reconcile(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;

	adopt_policy(v);
	follow_schedule(v);
	protect_unheard_mirrors(v);
	/* While the primary's data is in doubt, every mirror may be the one that is needed. */
	if (g->state != PB__GROUP_STATE__GROUP_STEADY || !group_is_established(g) ||
	    !row_primary_can_serve(v->store, g))
		return;
	choose_standby(v);
	drop_unneeded_mirrors(v);
}
