#include "base/cron.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/volumes/reconcile.h"
#include "manager/volumes/requests.h"
#include "proto/node_fault.h"

/* A standby whose node is away for this long is replaced. A reboot takes less. */
enum { STANDBY_PATIENCE_MS = 10 * 60 * 1000 };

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

/* While no service mounts the volumes, as between `down` and `up`, the last policy stands. */
static void adopt_policy(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;
	const Pb__VolumePolicy *p = v->gathering.policy;

	if (!v->gathering.is_mounted || msg_equal(&p->base, &group_policy(g)->base))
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

static void follow_schedule(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;
	const Pb__BackupPolicy *p = group_policy(g)->backup;

	if (group_backup(g)->is_running && !row_node_is_ready(v->store, g->backup->node_id))
		volumes_end_backup(v->tx, g, "the node that ran restic went down");
	if (p != NULL &&
	    g->backup->next_ms > next_scheduled_ms(v, p, v->now_ms + SW_CRON_SET_BACK_MAX_MS)) {
		g->backup->next_ms = next_scheduled_ms(v, p, v->now_ms);
		if (g->backup->due_ms > g->backup->next_ms)
			g->backup->due_ms = g->backup->next_ms;
	}
	if (p == NULL || g->backup->is_running || g->state != PB__GROUP_STATE__GROUP_STEADY ||
	    !group_view_has_reached(v, g->backup->next_ms))
		return;
	g->backup->next_ms = next_scheduled_ms(v, p, v->now_ms);
	volumes_start_backup(v->tx, g, p->target, /* is_scheduled */ true);
	group_view_has_reached(v, g->backup->next_ms);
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

static void choose_standby(struct group_view *v)
{
	Pb__VolumeGroup *g = v->g;
	Pb__GroupMirror *old = (Pb__GroupMirror *)group_find_standby(g), *chosen;
	bool is_wanted = group_policy(g)->standby_every_ms != 0;
	uint64_t node_id = 0;

	if (is_wanted && ((old != NULL && !should_replace(v, old)) ||
			  (node_id = members_choose_node(v->tx, NULL, g, &v->gathering)) == 0))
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
