#include "agent/volume/standby/sync_plan.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/str.h"
#include "proto/msg.h"
#include "proto/standby/sync_state.h"

#include <sys/param.h>

/* DRBD refuses a half that may have writes which the primary lacks. It is then kept, and replaced. */
enum { REFUSALS_MAX = 5 };
enum {
	COMPARE_PERIOD_MS = 7 * 24 * 3600 * 1000,
	TALLY_PERIOD_MS = 10 * 1000, /* each new tally costs a Raft entry */
};

/* ---- the node's part ---- */

static bool has_role(const Pb__VolumeGroup *g, uint64_t node_id, uint64_t disk_id)
{
	return g->sync != NULL && g->sync->id == disk_id &&
	       (g->primary_id == node_id || g->sync->standby_id == node_id);
}

bool sync_plan_is_named(const Pb__VolumeGroup *g, uint64_t node_id, uint64_t disk_id)
{
	for (size_t i = 0; i < g->n_spares; i++)
		if (g->spares[i]->node_id == node_id && g->spares[i]->disk_id == disk_id)
			return true;
	return has_role(g, node_id, disk_id);
}

static bool is_ours(const struct sync_node *n, const Pb__SpareDisk *spare)
{
	return spare->node_id == n->node_id && spare->disk_id == n->disk_id;
}

enum sync_part sync_plan_part(const struct sync_node *n)
{
	const Pb__VolumeGroup *g = n->duty != NULL ? n->duty->group : NULL;
	const Pb__SyncRecord *r = n->record;

	if (r != NULL && r->is_retired)
		return PART_RETIRED;
	if (!n->has_heard)
		return PART_UNKNOWN;
	if (g == NULL || (n->n_refusals >= REFUSALS_MAX && n->drbd.link == LINK_OFF))
		return PART_RETIRED;
	if (has_role(g, n->node_id, n->disk_id)) {
		if (r != NULL && r->generation > g->sync->generation)
			return PART_RETIRED; /* the managers have forgotten a change of roles */
		if (g->primary_id == n->node_id)
			return PART_PRIMARY;
		if (r == NULL || r->pair == g->sync->pair)
			return PART_STANDBY;
	}
	for (size_t i = 0; r != NULL && i < g->n_spares; i++)
		if (is_ours(n, g->spares[i]) && g->spares[i]->pair == r->pair)
			return g->spares[i]->is_dropped ? PART_DROPPED : PART_SPARE;
	return PART_RETIRED;
}

static bool is_paired(enum sync_part part)
{
	return part == PART_PRIMARY || part == PART_STANDBY;
}

static bool is_attached(const struct sync_node *n)
{
	return n->drbd.content != PB__SYNC_CONTENT__CONTENT_NONE;
}

static bool is_serving(const struct sync_node *n)
{
	return n->drbd.is_primary && !n->drbd.is_held &&
	       n->drbd.content == PB__SYNC_CONTENT__CONTENT_CURRENT;
}

/* For the primary and the standby. */
static const Pb__VolumeGroup *group_of(const struct sync_node *n)
{
	SW_ASSERT(n->duty != NULL && n->duty->group != NULL);
	return n->duty->group;
}

/* For the primary. */
static bool must_release(const struct sync_node *n)
{
	return n->is_shutting_down || group_of(n)->state == PB__GROUP_STATE__GROUP_CLOSING;
}

/*
 * A node saves each tally before it reports it, so no crash can lower it. A grant comes in a row that has
 * all earlier tallies, so a node can't act on the one without seeing the other.
 */
bool sync_plan_went_back(const struct sync_node *n)
{
	enum sync_part part = sync_plan_part(n);
	const Pb__SyncAudit *audit = is_paired(part) ? group_of(n)->sync->audit : NULL;

	if (audit == NULL || n->record == NULL)
		return false;
	return n->record->tally <
	       (part == PART_PRIMARY ? audit->primary_tally : audit->standby_tally);
}

static bool is_damaged(const struct sync_node *n)
{
	return n->drbd.has_failed || n->drbd.content == PB__SYNC_CONTENT__CONTENT_PARTIAL ||
	       n->record->is_behind || sync_plan_went_back(n);
}

static bool is_unmounted(const struct sync_node *n)
{
	return n->reached >= GOAL_UNMOUNT;
}

/* ---- what DRBD can't know ---- */

/* A clock that was set back must not put the work off. */
static bool has_passed(const struct sync_node *n, int64_t since_ms, int64_t period_ms)
{
	return since_ms <= n->now_ms - period_ms || since_ms >= n->now_ms + period_ms;
}

/* A resync that was too short to be seen still follows a grant, and so a new turn. */
static bool is_flushed(const struct sync_node *n)
{
	return n->flush.is_set && n->flush.drbd.is_in_sync &&
	       n->flush.turn == group_of(n)->sync->turn;
}

/* A primary that hands over goes on listening, so a resync can begin before it hears of its new role. */
static bool may_miss_resync(const struct sync_node *n)
{
	return n->drbd.link != LINK_OFF && n->record->flushed_uuids == 0;
}

/* To DRBD, a snapshot of a running standby looks like a power cut, and it copies too little to it. */
static bool is_unproven(const struct sync_node *n)
{
	return n->record->can_compare && n->record->crash_ms != 0;
}

static bool is_comparison_due(const struct sync_node *n)
{
	int64_t peer_crash_ms = group_primary_checks(group_of(n))->crash_ms;

	if (is_unproven(n) || (peer_crash_ms != 0 && peer_crash_ms != n->record->peer_crash_ms))
		return true;
	return !n->is_host_comparing && has_passed(n, n->record->compared_ms, COMPARE_PERIOD_MS);
}

/* DRBD does not say whether a comparison ended or broke off. But nothing else reads a standby's half. */
static bool has_compared_everything(const struct sync_node *n)
{
	const struct drbd_state *before = &n->comparison.drbd;
	uint32_t read_kib = (n->drbd.read_kib - before->read_kib) & DRBD_COUNTER_MAX;

	return n->comparison.is_set && read_kib >= (before->size / 1024 & DRBD_COUNTER_MAX);
}

/* For the primary. */
static bool was_compared_since_crash(const struct sync_node *n)
{
	return n->record->crash_ms != 0 &&
	       n->record->crash_ms == group_standby_checks(group_of(n))->peer_crash_ms;
}

static bool is_tally_due(const struct sync_node *n)
{
	if (!n->tally.is_set)
		return true;
	return has_passed(n, n->tally.time_ms, TALLY_PERIOD_MS) &&
	       (n->drbd.written_kib != n->tally.drbd.written_kib || was_compared_since_crash(n));
}

static void observe(struct sync_node *n)
{
	bool is_standby = n->record != NULL && sync_plan_part(n) == PART_STANDBY;
	bool is_resyncing = n->drbd.link == LINK_CONNECTED && !n->drbd.is_in_sync;

	/* A difference also counts if the primary was lost right after it was found. */
	if ((n->comparison.is_set || n->drbd.is_comparing) && !is_resyncing &&
	    n->drbd.content == PB__SYNC_CONTENT__CONTENT_CURRENT)
		n->has_found_difference |= n->drbd.has_unequal_blocks;
	n->has_found_difference &= is_standby;
	n->has_met_peer |= n->drbd.link == LINK_CONNECTED;
	if (is_standby && group_of(n)->sync->audit != NULL)
		n->seen_tally = MAX(n->seen_tally, group_of(n)->sync->audit->primary_tally);
	else
		n->seen_tally = 0;
	if (!is_standby || !n->drbd.is_in_sync)
		n->flush.is_set = n->comparison.is_set = false;
	n->tally.is_set &= n->drbd.is_primary;
	n->step = (struct sync_moment){.is_set = true, .drbd = n->drbd, .time_ms = n->now_ms};
	if (is_standby) {
		n->step.turn = group_of(n)->sync->turn;
		n->step.peer_crash_ms = group_primary_checks(group_of(n))->crash_ms;
	}
}

/* ---- the record ---- */

static void add_name(Pb__SyncRecord *r, const char *name)
{
	for (size_t i = 0; i < r->n_names; i++)
		if (sw_streq(r->names[i], name))
			return;
	msg_add_str(&r->names, &r->n_names, name);
}

Pb__SyncRecord *sync_plan_record(const struct sync_node *n)
{
	enum sync_part part = sync_plan_part(n);
	Pb__SyncRecord *r = n->record != NULL ? msg_clone_with_unknown_fields(&n->record->base)
					      : msg_new(&pb__sync_record__descriptor);
	const Pb__VolumeGroup *g;

	r->disk_id = n->disk_id;
	r->is_retired = part == PART_RETIRED;
	/* After a reboot, such a half would look as good as any. */
	r->is_behind |= n->drbd.has_failed && n->drbd.is_primary && n->drbd.link == LINK_CONNECTED;
	r->is_behind &= !n->drbd.is_in_sync;
	if (!is_paired(part))
		return r;
	g = n->duty->group;
	if (n->duty->link != NULL || r->pair != g->sync->pair) {
		msg_free((ProtobufCMessage *)r->link);
		r->link = n->duty->link != NULL ? msg_clone(&n->duty->link->base) : NULL;
	}
	r->pair = g->sync->pair;
	r->generation = g->sync->generation;
	r->can_compare = g->sync->audit != NULL;
	r->differs = part == PART_STANDBY && (r->differs || n->has_found_difference);
	if (part == PART_PRIMARY && !must_release(n)) /* its UUIDs change without any resync */
		r->flushed_uuids = 0;
	/* In that state, the primary has taken all former members off the disk. */
	while (g->sync->state == PB__SYNC_STATE__SYNC_BOTH && r->n_names > 0)
		free(r->names[--r->n_names]);
	for (size_t i = 0; i < g->n_members; i++) {
		add_name(r, g->members[i]->name);
		r->epoch = g->members[i]->epoch;
	}
	return r;
}

Pb__SyncRecord *sync_plan_record_for(const struct sync_node *n, enum sync_step step)
{
	/* A host that shuts down may take a half down before it has acted on a new row. */
	Pb__SyncRecord *r = step == SYNC_DOWN ? msg_clone_with_unknown_fields(&n->record->base)
					      : sync_plan_record(n);

	switch (step) {
	case SYNC_CREATE:
		r->is_closed = true;
		r->compared_ms = n->now_ms;
		r->tally = r->can_compare ? group_of(n)->sync->audit->standby_tally : 0;
		break;
	case SYNC_UP:
		if (!r->is_closed)
			r->crash_ms = n->now_ms;
		r->is_closed = false;
		break;
	case SYNC_DOWN:
		r->is_closed = !n->drbd.has_failed;
		if (r->is_closed)
			r->flushed_uuids = 0;
		break;
	case SYNC_APPROVE:
		r->compared_ms = n->now_ms;
		r->crash_ms = 0;
		r->peer_crash_ms = n->comparison.peer_crash_ms;
		break;
	case SYNC_RETIRE:
		r->is_retired = true;
		break;
	case SYNC_TALLY:
		/* With the generation, it also exceeds that of any earlier half on this node. */
		r->tally = MAX(r->tally, r->generation << 32) + 1;
		if (was_compared_since_crash(n))
			r->crash_ms = 0;
		break;
	default:
		break;
	}
	return r;
}

static bool record_is_current(const struct sync_node *n)
{
	sw_automsg Pb__SyncRecord *wanted = sync_plan_record(n);

	return n->record != NULL && msg_equal(&wanted->base, &n->record->base);
}

/* ---- the files ---- */

enum sync_goal sync_plan_goal(const struct sync_node *n)
{
	enum sync_part part = sync_plan_part(n);

	if (n->record == NULL)
		return GOAL_NONE;
	if (n->is_shutting_down)
		return GOAL_UNMOUNT;
	switch (part) {
	case PART_UNKNOWN:
		return GOAL_NONE;
	case PART_PRIMARY:
		if (must_release(n) || !n->drbd.is_primary ||
		    (!is_attached(n) && !n->drbd.has_failed))
			return GOAL_UNMOUNT;
		return record_is_current(n) ? GOAL_SERVE : GOAL_NONE;
	case PART_RETIRED:
		if (!n->record->is_retired)
			return GOAL_NONE;
		/* The files are read through a device that still works, or else without DRBD. */
		return !n->drbd.exists || is_serving(n) || n->reached == GOAL_UNPACK ? GOAL_UNPACK
										     : GOAL_UNMOUNT;
	default:
		return GOAL_DISOWN;
	}
}

enum sync_member_step sync_plan_member(const Pb__GroupMember *m, uint64_t disk_id,
				       const struct copy_facts *f)
{
	if (plan_newest_epoch(m, f) > m->epoch || (f->disk_id != 0 && f->disk_id != disk_id))
		return MEMBER_AWAIT_SETTLING;
	if (f->disk_id == disk_id)
		return MEMBER_MOUNT;
	if (m->origin == PB__ORIGIN__ORIGIN_DISK && !m->is_established)
		return f->has_files ? MEMBER_PUT_ASIDE : MEMBER_MOUNT;
	return f->has_data && f->stamp_lineage == m->lineage && f->stamp_epoch == m->epoch
		       ? MEMBER_PACK
		       : MEMBER_AWAIT_SETTLING;
}

/* ---- the device ---- */

/* The number was made up after the need arose, so no earlier answer can pass for this one. */
static enum sync_step if_granted(const struct sync_node *n, uint64_t grant, enum sync_step step)
{
	return n->ask != 0 && n->ask == grant ? step : SYNC_ASK;
}

/* Held writes must fail, and may do so only once nobody is left to take that for a success. */
static enum sync_step step_to_take_down(const struct sync_node *n)
{
	if (n->drbd.is_primary && (n->drbd.is_held || n->has_users))
		return SYNC_EVICT;
	return n->drbd.exists && is_unmounted(n) ? SYNC_DOWN : SYNC_WAIT;
}

static enum sync_step step_to_serve(const struct sync_node *n, const Pb__SyncDisk *s)
{
	if (n->drbd.is_held)
		return if_granted(n, s->primary_grant, SYNC_RESUME);
	if (must_release(n) && !n->drbd.is_primary)
		return may_miss_resync(n) ? SYNC_FLUSH : SYNC_WAIT;
	if (must_release(n))
		return is_unmounted(n) ? SYNC_DEMOTE : SYNC_WAIT;
	/* A former primary that is still connected can acknowledge nothing after the disconnect. */
	if (!n->drbd.is_primary)
		return n->drbd.link != LINK_OFF ? SYNC_DISCONNECT
						: if_granted(n, s->primary_grant, SYNC_PROMOTE);
	if (s->audit != NULL && is_tally_due(n))
		return SYNC_TALLY;
	/* The managers may have gone back in time with this node, so the standby has its say first. */
	if (n->drbd.link == LINK_OFF && n->record->link != NULL &&
	    (s->audit == NULL || s->standby != NULL || n->has_met_peer))
		return SYNC_CONNECT;
	if (n->drbd.is_in_sync && !n->drbd.is_comparing && n->drbd.size < n->record->size &&
	    n->drbd.size < group_standby_report(n->duty->group)->file_size)
		return SYNC_RESIZE;
	return n->record->size < s->size ? SYNC_GROW : SYNC_WAIT;
}

static enum sync_step step_for_primary(const struct sync_node *n, const Pb__SyncDisk *s)
{
	if (!n->drbd.exists)
		return SYNC_UP;
	if (is_damaged(n))
		return SYNC_WAIT;
	return is_attached(n) ? step_to_serve(n, s) : step_to_take_down(n);
}

/* The leader swaps the roles only once the standby has disconnected with its half intact. */
static bool is_about_to_take_over(const Pb__VolumeGroup *g)
{
	return g->state == PB__GROUP_STATE__GROUP_CLOSING
		       ? group_primary_report(g)->is_released
		       : g->state == PB__GROUP_STATE__GROUP_PROMOTING && g->operation->is_takeover;
}

/*
 * Either half may be the wrong one, so no resync may touch this one. It stays connected until the leader
 * knows, because the primary can't go on alone without a leader. While the primary is lost, it stays
 * as it is, so that an operator can promote it.
 */
static enum sync_step step_to_keep(const struct sync_node *n, const Pb__SyncDisk *s)
{
	const Pb__SyncChecks *known = group_standby_checks(group_of(n));

	if (n->drbd.link != LINK_OFF && !n->drbd.is_in_sync)
		return SYNC_DISCONNECT;
	if ((known->differs || known->went_back) && s->state == PB__SYNC_STATE__SYNC_ALONE &&
	    group_primary_report(group_of(n))->is_serving && n->reached == GOAL_DISOWN)
		return SYNC_RETIRE;
	return SYNC_WAIT;
}

static enum sync_step step_for_standby(const struct sync_node *n, const Pb__SyncDisk *s)
{
	if (!n->drbd.exists)
		return SYNC_UP;
	if (n->drbd.is_primary || !is_attached(n))
		return step_to_take_down(n);
	if (n->record->differs || sync_plan_went_back(n))
		return step_to_keep(n, s);
	if (n->drbd.link != LINK_OFF && is_about_to_take_over(n->duty->group))
		return SYNC_DISCONNECT;
	if (n->record->flushed_uuids == 0 || (n->drbd.is_in_sync && !is_flushed(n)))
		return SYNC_FLUSH;
	if (n->drbd.link == LINK_OFF && n->record->link != NULL)
		return if_granted(n, s->standby_grant, SYNC_CONNECT);
	if (n->record->can_compare && n->drbd.is_in_sync && !n->drbd.is_comparing) {
		if (has_compared_everything(n))
			return SYNC_APPROVE;
		if (is_comparison_due(n))
			return SYNC_COMPARE;
	}
	return n->record->size < s->size ? SYNC_GROW : SYNC_WAIT;
}

static enum sync_step step_for_leftover(const struct sync_node *n, enum sync_part part)
{
	if (!n->drbd.exists)
		return part != PART_SPARE && n->reached == sync_plan_goal(n) ? SYNC_DELETE
									     : SYNC_WAIT;
	/* A primary that is copying its files out has nobody to ask, so it needs its peer to the end. */
	if (part != PART_DROPPED && n->drbd.peer_is_primary && n->drbd.is_in_sync)
		return SYNC_WAIT;
	if (part == PART_RETIRED && is_serving(n) && n->reached != GOAL_UNPACK)
		return SYNC_WAIT;
	return step_to_take_down(n);
}

/* The leader gives the disk to the standby as soon as it hears that the primary has released it. */
static bool is_handing_over(const struct sync_node *n)
{
	return sync_plan_part(n) == PART_PRIMARY && n->drbd.is_in_sync &&
	       group_of(n)->sync->state == PB__SYNC_STATE__SYNC_BOTH;
}

static enum sync_step choose_step(const struct sync_node *n)
{
	enum sync_part part = sync_plan_part(n);
	const Pb__SyncDisk *s = is_paired(part) ? group_of(n)->sync : NULL;

	if (n->is_shutting_down && !is_handing_over(n))
		return step_to_take_down(n);
	if (part == PART_UNKNOWN)
		return SYNC_WAIT;
	if (n->record == NULL) {
		if (s == NULL || s->state != PB__SYNC_STATE__SYNC_ALONE)
			return SYNC_WAIT;
		return part == PART_STANDBY || !s->is_made ? SYNC_CREATE : SYNC_WAIT;
	}
	if (s != NULL && (n->record->pair != s->pair || n->is_stuck) && n->drbd.link != LINK_OFF)
		return SYNC_DISCONNECT;
	if (!record_is_current(n))
		return SYNC_SAVE;
	if (s == NULL)
		return step_for_leftover(n, part);
	return part == PART_PRIMARY ? step_for_primary(n, s) : step_for_standby(n, s);
}

enum sync_step sync_plan_step(struct sync_node *n, uint64_t nonce)
{
	enum sync_step step;

	if (n->drbd.link == LINK_CONNECTED || n->record == NULL || n->duty == NULL ||
	    group_sync(n->duty->group)->standby_id != n->node_id)
		n->n_refusals = 0;
	observe(n);
	step = choose_step(n);
	n->ask = step == SYNC_ASK ? n->ask ?: nonce : 0;
	return step;
}

void sync_plan_end_step(struct sync_node *n, enum sync_step step, bool has_succeeded)
{
	if (step == SYNC_TALLY) /* one that fails must leave time for the other steps */
		n->tally = n->step;
	if (!has_succeeded)
		return;
	if (step == SYNC_CONNECT)
		n->n_refusals++;
	else if (step == SYNC_FLUSH)
		n->flush = n->step;
	else if (step == SYNC_COMPARE)
		n->comparison = n->step;
	else if (step == SYNC_APPROVE)
		n->comparison.is_set = false;
}

/* ---- what others are told ---- */

static Pb__SyncChecks *report_checks(const struct sync_node *n)
{
	Pb__SyncChecks *c = msg_new(&pb__sync_checks__descriptor);

	c->tally = n->record->tally;
	c->crash_ms = n->record->crash_ms;
	c->peer_crash_ms = n->record->peer_crash_ms;
	c->differs = n->record->differs;
	if (n->seen_tally > group_of(n)->sync->audit->primary_tally)
		c->forgotten_tally = n->seen_tally;
	c->went_back = sync_plan_went_back(n);
	c->is_unproven = sync_plan_part(n) == PART_STANDBY && n->drbd.is_in_sync && is_unproven(n);
	return c;
}

/* Takes back what DRBD says of a standby, as far as it is not known to be true. */
static void limit_claims(const struct sync_node *n, Pb__SyncReport *r)
{
	if (is_unproven(n) || n->record->differs) { /* only an operator may promote it */
		r->is_in_sync = false;
		r->content = MIN(r->content, PB__SYNC_CONTENT__CONTENT_PAST);
	}
	r->is_in_sync = r->is_in_sync && is_flushed(n);
}

static void add_deleted_pairs(const struct sync_node *n, Pb__SyncReport *r)
{
	const Pb__VolumeGroup *g = n->duty->group;

	r->deleted_pairs = sw_new_n(uint64_t, g->n_spares + 1);
	for (size_t i = 0; i < g->n_spares; i++)
		if (is_ours(n, g->spares[i]) && g->spares[i]->is_dropped &&
		    (n->record == NULL || n->record->pair != g->spares[i]->pair))
			r->deleted_pairs[r->n_deleted_pairs++] = g->spares[i]->pair;
}

Pb__SyncReport *sync_plan_report(const struct sync_node *n)
{
	const Pb__VolumeGroup *g = n->duty->group;
	const Pb__SyncDisk *s = group_sync(g);
	Pb__SyncReport *r = msg_new(&pb__sync_report__descriptor);
	enum sync_part part = sync_plan_part(n);

	r->disk_id = n->disk_id;
	r->turn = s->turn;
	add_deleted_pairs(n, r);
	r->is_stranger = n->record == NULL || !is_paired(part);
	r->is_broken = g->primary_id == n->node_id && s->is_made &&
		       (r->is_stranger || n->cannot_attach || is_damaged(n));
	if (!r->is_stranger && s->audit != NULL)
		r->checks = report_checks(n);
	/* Until the record is saved, what the kernel says may be about another peer or role. */
	if (r->is_stranger || !record_is_current(n) || (part == PART_STANDBY && n->drbd.is_primary))
		return r;
	r->ask = n->ask;
	r->content = n->drbd.content;
	if ((n->record->is_behind || sync_plan_went_back(n)) &&
	    r->content > PB__SYNC_CONTENT__CONTENT_PARTIAL)
		r->content = PB__SYNC_CONTENT__CONTENT_PARTIAL; /* so that nobody promotes it */
	r->is_serving = is_serving(n);
	r->is_connected = n->drbd.link == LINK_CONNECTED;
	r->is_in_sync = n->drbd.is_in_sync;
	r->holds_members = n->reached == GOAL_SERVE;
	r->is_released = part == PART_PRIMARY && must_release(n) && is_unmounted(n) &&
			 !n->drbd.is_primary && !may_miss_resync(n);
	r->percent = n->drbd.percent / 10 * 10;
	r->file_size = n->record->size;
	r->device_size = n->drbd.size;
	if (part == PART_STANDBY)
		limit_claims(n, r);
	return r;
}

bool sync_plan_is_open(const struct sync_node *n)
{
	enum sync_part part = sync_plan_part(n);

	return is_serving(n) &&
	       (part == PART_UNKNOWN || (part == PART_PRIMARY && !must_release(n)));
}
