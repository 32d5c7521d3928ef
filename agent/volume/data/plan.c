#include "agent/volume/data/plan.h"

static bool is_stamped(const Pb__GroupMember *m, const struct copy_facts *f)
{
	return f->stamp_lineage == m->lineage;
}

static bool is_complete(const Pb__GroupMember *m, const struct side_copy *c)
{
	return c->exists && c->lineage == m->lineage && c->instant_ms != 0;
}

uint64_t plan_newest_epoch(const Pb__GroupMember *m, const struct copy_facts *f)
{
	uint64_t live = is_stamped(m, f) && f->has_data ? f->stamp_epoch : 0;
	uint64_t mirrored = is_complete(m, &f->mirror) ? f->mirror.epoch : 0;

	return live > mirrored ? live : mirrored;
}

static enum plan_step put_aside(const struct copy_facts *f)
{
	return f->has_files ? PLAN_KEEP : PLAN_CLEAR;
}

/* The step that fills the place that tasks mount, or PLAN_MISSING if there is nothing to use. */
static enum plan_step step_to_fill(const Pb__GroupMember *m, const struct copy_facts *f)
{
	if (m->origin == PB__ORIGIN__ORIGIN_RESTORE)
		return is_complete(m, &f->restored) ? PLAN_ADOPT_RESTORED : PLAN_MISSING;
	if (m->origin == PB__ORIGIN__ORIGIN_COPY)
		return is_complete(m, &f->restored) && f->restored.epoch == m->epoch
			       ? PLAN_ADOPT_RESTORED
			       : PLAN_COPY;
	if (m->origin == PB__ORIGIN__ORIGIN_KEPT && *m->kept_name == 0)
		return PLAN_CREATE;
	if (m->origin == PB__ORIGIN__ORIGIN_KEPT)
		return f->has_kept ? PLAN_ADOPT_KEPT : PLAN_MISSING;
	if (is_complete(m, &f->mirror))
		return PLAN_ADOPT_MIRROR;
	return m->origin == PB__ORIGIN__ORIGIN_EMPTY ? PLAN_CREATE : PLAN_MISSING;
}

/*
 * Whether the target of a move no longer has the mirror that it reported. Its disk may have gone back
 * in time. Or the managers have, and the mirror is what remains of an epoch that they think is new.
 */
static bool has_lost_last_update(const Pb__VolumeGroup *g, const Pb__GroupMember *m,
				 const struct side_copy *mirror)
{
	const Pb__GroupMirror *entry = group_find_mirror(g, g->primary_id);

	if (entry == NULL || !group_operation(g)->is_move)
		return false;
	if (mirror->epoch >= m->epoch)
		return true;
	for (size_t i = 0; i < entry->n_positions; i++) {
		const Pb__MirrorPosition *p = entry->positions[i];

		if (p->lineage == m->lineage)
			return p->epoch > mirror->epoch ||
			       (p->epoch == mirror->epoch && p->serial > mirror->serial);
	}
	return false;
}

/* The stamp comes before the data, so data under this epoch's stamp is always the adopted data. */
static enum plan_step plan_for_primary(const Pb__VolumeGroup *g, const Pb__GroupMember *m,
				       const struct copy_facts *f)
{
	bool is_current = is_stamped(m, f) && f->stamp_epoch == m->epoch;
	enum plan_step fill = step_to_fill(m, f);

	if (m->origin == PB__ORIGIN__ORIGIN_NONE || (is_current && f->has_data))
		return PLAN_DONE;
	if (m->is_established)
		return PLAN_MISSING;
	if (m->origin == PB__ORIGIN__ORIGIN_DISK)
		return PLAN_AWAIT_DISK;
	if (m->origin == PB__ORIGIN__ORIGIN_FOUND && m->is_new && !f->has_data)
		return PLAN_CREATE;
	if (m->origin == PB__ORIGIN__ORIGIN_FOUND)
		return f->has_data ? PLAN_STAMP : PLAN_MISSING;
	if (m->origin == PB__ORIGIN__ORIGIN_NEWEST && is_stamped(m, f) && f->has_data &&
	    f->stamp_epoch == plan_newest_epoch(m, f))
		return PLAN_STAMP;
	if (fill == PLAN_MISSING ||
	    (fill == PLAN_ADOPT_MIRROR && has_lost_last_update(g, m, &f->mirror)))
		return PLAN_MISSING;
	if (fill == PLAN_COPY) /* it may fail, so nothing is put aside before */
		return fill;
	if (f->has_data)
		return put_aside(f);
	return is_current ? fill : PLAN_STAMP;
}

/* Only a copy that is known to have been handed over whole becomes a mirror, which may be deleted. */
static enum plan_step plan_for_former_primary(const Pb__GroupMember *m,
					      const Pb__GroupMirror *entry,
					      const struct copy_facts *f)
{
	if (!is_stamped(m, f))
		return entry != NULL && entry->was_primary && f->has_data ? put_aside(f)
									  : PLAN_DONE;
	if (!f->has_data || entry == NULL || entry->handed_over_ms == 0 ||
	    f->stamp_epoch >= m->epoch)
		return put_aside(f);
	return f->mirror.exists ? PLAN_DELETE_MIRROR : PLAN_RETIRE;
}

enum plan_step plan_step_for_orphan(const struct copy_facts *f)
{
	if (f->mirror.exists)
		return f->mirror.instant_ms != 0 || f->mirror.is_unknown ? PLAN_KEEP_MIRROR
									 : PLAN_DELETE_MIRROR;
	return f->restored.exists ? PLAN_DELETE_RESTORED : PLAN_DONE;
}

static enum plan_step plan_for_mirror(const Pb__GroupMember *m, const Pb__GroupMirror *entry,
				      const struct copy_facts *f)
{
	if (!f->mirror.exists)
		return PLAN_DONE;
	if (entry == NULL || f->mirror.is_unknown ||
	    (f->mirror.lineage != 0 && f->mirror.lineage != m->lineage))
		return plan_step_for_orphan(f);
	if (entry->keep_after_ms != 0 && f->mirror.epoch < m->epoch &&
	    f->mirror.instant_ms > entry->keep_after_ms)
		return PLAN_KEEP_MIRROR;
	return entry->is_dropped ? PLAN_DELETE_MIRROR : PLAN_DONE;
}

enum plan_step plan_next_step(const Pb__VolumeGroup *g, const Pb__GroupMember *m, uint64_t node_id,
			      const struct copy_facts *f)
{
	const Pb__GroupMirror *entry = group_find_mirror(g, node_id);
	enum plan_step step;

	if (plan_newest_epoch(m, f) > m->epoch)
		return PLAN_NEWER;
	/* The node is not the primary yet, but what it has is the very data that is being adopted. */
	if (g->state == PB__GROUP_STATE__GROUP_PROMOTING && g->operation->is_adoption &&
	    group_target_id(g) == node_id)
		return PLAN_DONE;
	/* A mount point can't be renamed, so no step below may touch one. */
	if (f->disk_id != 0 && (f->disk_id != group_sync(g)->id || g->primary_id != node_id ||
				!is_stamped(m, f) || f->stamp_epoch != m->epoch))
		return PLAN_AWAIT_DISK;
	step = g->primary_id == node_id ? plan_for_primary(g, m, f)
					: plan_for_former_primary(m, entry, f);
	/* While the data is missing, whatever else the node has may be all that is left. */
	if (step != PLAN_DONE || (step = plan_for_mirror(m, entry, f)) != PLAN_DONE)
		return step;
	return f->restored.exists && !(group_is_restoring(g) && group_target_id(g) == node_id)
		       ? PLAN_DELETE_RESTORED
		       : PLAN_DONE;
}

static bool is_in_joint_restore(const Pb__VolumeGroup *g)
{
	return group_is_restoring(g) && g->operation->n_joint_ids > 0;
}

void plan_distrust_saved(Pb__VolumeGroup *g)
{
	if (is_in_joint_restore(g) && g->operation->stopped_ms == 0)
		g->operation->stopped_ms = 1;
}

enum plan_access plan_access(const Pb__VolumeGroup *g, const Pb__GroupMember *m, uint64_t node_id)
{
	if (g->state == PB__GROUP_STATE__GROUP_CLOSING || m->origin == PB__ORIGIN__ORIGIN_NONE)
		return ACCESS_MOVING;
	if (g->primary_id != node_id)
		return ACCESS_ELSEWHERE;
	/* The target of an adoption counts as settled whatever its disk holds. */
	if (g->state == PB__GROUP_STATE__GROUP_PROMOTING && g->operation->is_adoption)
		return ACCESS_MOVING;
	/* The services are held, so a task that wants to start is meant for the restored data. */
	if (is_in_joint_restore(g) && g->operation->stopped_ms != 0)
		return ACCESS_MOVING;
	if (g->newer != NULL)
		return ACCESS_IN_DOUBT;
	/* Nothing has been copied from it yet, and its tasks may be about to create it. */
	return m->origin == PB__ORIGIN__ORIGIN_FOUND && !m->is_established ? ACCESS_GRANTED
									   : ACCESS_IF_SETTLED;
}

void plan_describe_instant(const Pb__VolumeGroup *g, uint64_t node_id, const int64_t *instants_ms,
			   Pb__VolumeReport *report)
{
	const Pb__GroupMirror *entry = group_find_mirror(g, node_id);
	int64_t common_ms = -1;

	for (size_t i = 0; i < g->n_members; i++)
		if (!group_mirror_lacks(entry, g->members[i]->name))
			common_ms =
				common_ms < 0 || common_ms == instants_ms[i] ? instants_ms[i] : 0;
	report->instant_ms = common_ms > 0 ? common_ms : 0;
	report->lacks_members = false;
	for (size_t i = 0; common_ms > 0 && i < g->n_members; i++)
		report->lacks_members |= instants_ms[i] != common_ms;
}
