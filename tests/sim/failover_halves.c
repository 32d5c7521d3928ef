/* A model of the agent's two threads for each half. The real sync_plan.c tells them what to do. */
#include "tests/sim/failover.h"

struct half *halves_find(struct node *n, uint64_t disk_id)
{
	EACH (h, n->halves)
		if (h->plan.disk_id == disk_id)
			return h;
	return NULL;
}

void half_forget(struct half *h)
{
	h->plan = (struct sync_node){h->plan.node_id, h->plan.disk_id};
	h->step = SYNC_WAIT;
	h->report_hash = 0;
}

void half_wipe(struct half *h)
{
	for (int i = 0; i < N_VOLUMES; i++) {
		check_destroy(i, &h->files[i].version);
		h->files[i].exists = false;
	}
	msg_free((ProtobufCMessage *)take_ptr(&h->record));
	h->is_whole = h->is_refused = h->has_holes = h->has_rotted = h->is_unflushed = false;
	h->branch = 0;
}

static bool is_stamped(const struct half *h, int volume)
{
	return h->node->copies[volume].facts.disk_id == h->plan.disk_id;
}

/* ---- the files: each function makes one change, or returns true if none is left ---- */

static bool unmount(struct half *h, int volume)
{
	if (!h->is_mounted[volume])
		return true;
	if (h->goal == GOAL_SERVE || h->goal == GOAL_UNPACK)
		node_release(h->node, volume);
	h->is_mounted[volume] = node_uses(h->node, volume);
	return false;
}

static bool disown(struct half *h, int volume)
{
	if (!is_stamped(h, volume))
		return true;
	copies_put_aside(h->node, volume);
	return false;
}

static bool unpack(struct half *h, int volume)
{
	struct copy *c = &h->node->copies[volume];
	struct file file = drbd_read(h, volume);

	if (!file.exists || (!h->drbd.exists && !h->is_whole))
		return disown(h, volume);
	if (h->drbd.exists && !drbd_can_write(h))
		return false;
	if (is_stamped(h, volume)) {
		c->version = file.version;
		c->facts.disk_id = 0;
	} else {
		copies_keep(h->node, volume, file.version, h->record->epoch);
	}
	if (h->goal == GOAL_SERVE)
		drbd_write(h, volume, (struct file){0});
	else
		h->files[volume].exists = false;
	return false;
}

static bool serve(struct half *h, int volume)
{
	const Pb__GroupMember *m = group_find_member(h->plan.duty->group, volume == 0 ? "a" : "b");
	struct copy *c = &h->node->copies[volume];
	struct file file = drbd_read(h, volume);
	struct copy_facts facts;
	enum sync_member_step step;

	if (m == NULL)
		return unmount(h, volume) && unpack(h, volume);
	facts = copies_look(h->node, m);
	step = sync_plan_member(m, h->plan.disk_id, &facts);
	if (step == MEMBER_AWAIT_SETTLING || !drbd_can_write(h) ||
	    (step != MEMBER_MOUNT && !node_release(h->node, volume)))
		return false;
	if (step == MEMBER_PUT_ASIDE) {
		copies_put_aside(h->node, volume);
		return false;
	}
	drbd_write(h, volume, (struct file){true, step == MEMBER_PACK ? c->version : file.version});
	check_destroy(volume, &file.version);
	check_destroy(volume, &c->version);
	c->facts.has_data = true;
	c->facts.disk_id = h->plan.disk_id;
	c->facts.stamp_lineage = m->lineage;
	c->facts.stamp_epoch = m->epoch;
	return h->is_mounted[volume] = step == MEMBER_MOUNT;
}

static void work_on_files(struct half *h)
{
	if (h->plan.reached == h->goal || h->drbd.is_held ||
	    (h->drbd.is_primary && h->notice_ticks > 0))
		return;
	for (int i = 0; i < N_VOLUMES; i++)
		if (!(h->goal == GOAL_SERVE ? serve(h, i) : unmount(h, i)) ||
		    (h->goal == GOAL_DISOWN && !disown(h, i)) ||
		    (h->goal == GOAL_UNPACK && !unpack(h, i)))
			return;
	h->plan.reached = h->goal;
	trace("n%u reaches goal %d", (unsigned)h->node->id, h->goal);
}

static void choose_goal(struct half *h)
{
	enum sync_goal goal = sync_plan_goal(&h->plan);
	uint64_t hash = 0;

	for (size_t i = 0; goal == GOAL_SERVE && i < h->plan.duty->group->n_members; i++)
		hash += h->plan.duty->group->members[i]->lineage *
			h->plan.duty->group->members[i]->epoch;
	if (goal != h->goal || hash != h->members_hash)
		h->plan.reached = GOAL_NONE;
	h->goal = goal;
	h->members_hash = hash;
}

/* ---- the device ---- */

static void step_save(struct half *h)
{
	msg_free((ProtobufCMessage *)h->record);
	h->record = take_ptr(&h->next_record);
}

static void step_grow(struct half *h)
{
	h->record->size = h->next_size;
}

static void step_create(struct half *h)
{
	step_save(h);
	h->agreed_size = h->record->size = h->next_size;
	h->is_whole = h->step_part == PART_PRIMARY;
}

static void step_flush(struct half *h)
{
	step_save(h);
	h->is_unflushed = h->resync_ticks > 0;
	h->record->flushed_uuids = h->is_unflushed ? UINT64_MAX : 1 + h->n_resyncs;
}

static void step_compare(struct half *h)
{
	h->drbd.is_comparing = h->drbd.is_in_sync;
	h->compare_ticks = h->peer != NULL ? 1 + below(2 * SECOND) : 0;
}

static void step_up(struct half *h)
{
	step_save(h);
	/* The next resync then copies every block. */
	if (h->step_part != PART_PRIMARY && h->record->flushed_uuids != 0 &&
	    h->record->flushed_uuids != 1 + h->n_resyncs)
		h->is_whole = h->has_holes = false;
	h->drbd = (struct drbd_state){.exists = true, .size = h->agreed_size};
	h->drbd.content = !h->is_whole                   ? PB__SYNC_CONTENT__CONTENT_PARTIAL
			  : h->step_part == PART_PRIMARY ? PB__SYNC_CONTENT__CONTENT_CURRENT
							 : PB__SYNC_CONTENT__CONTENT_PAST;
}

static void step_promote(struct half *h)
{
	if (h->drbd.has_failed || h->drbd.peer_is_primary)
		return;
	check_promotion(h);
	h->drbd.is_primary = true;
	h->drbd.content = PB__SYNC_CONTENT__CONTENT_CURRENT;
	drbd_go_alone(h);
}

static void step_connect(struct half *h)
{
	EACH (n, w.nodes)
		if (n->id == (h->record->link->peer_address & 0xff))
			h->peer_id = n->id;
	h->drbd.link = LINK_WAITING;
}

static void step_resize(struct half *h)
{
	struct half *peer = h->peer;

	if (peer != NULL)
		h->drbd.size = h->agreed_size = peer->drbd.size = peer->agreed_size =
			h->record->size < peer->record->size ? h->record->size : peer->record->size;
}

static bool is_busy(const struct half *h)
{
	return h->is_mounted[0] || h->is_mounted[1];
}

static void step_demote(struct half *h)
{
	if (!is_busy(h) && !h->drbd.is_held)
		h->drbd.is_primary = false;
}

static void step_evict(struct half *h)
{
	for (int i = 0; i < N_VOLUMES; i++)
		if (h->is_mounted[i])
			node_release(h->node, i);
	h->drbd.content = PB__SYNC_CONTENT__CONTENT_NONE;
	h->drbd.is_held = false;
}

static void step_down(struct half *h)
{
	if (is_busy(h))
		return;
	h->drbd = (struct drbd_state){0};
	step_save(h);
	h->is_unflushed &= !h->record->is_closed;
}

static const struct {
	const char *name;
	void (*run)(struct half *h);
	bool disconnects_first;
} steps[SYNC_N_STEPS] = {
	[SYNC_CREATE] = {"create", step_create},
	[SYNC_SAVE] = {"save", step_save},
	[SYNC_UP] = {"up", step_up},
	[SYNC_DISCONNECT] = {"disconnect", drbd_disconnect},
	[SYNC_PROMOTE] = {"promote", step_promote},
	[SYNC_RESUME] = {"resume", drbd_go_alone, true},
	[SYNC_CONNECT] = {"connect", step_connect},
	[SYNC_GROW] = {"grow", step_grow},
	[SYNC_RESIZE] = {"resize", step_resize},
	[SYNC_DEMOTE] = {"demote", step_demote},
	[SYNC_EVICT] = {"evict", step_evict, true},
	[SYNC_DOWN] = {"down", step_down, true},
	[SYNC_DELETE] = {"delete", half_wipe},
	[SYNC_FLUSH] = {"flush", step_flush},
	[SYNC_COMPARE] = {"compare", step_compare},
	[SYNC_APPROVE] = {"approve", step_save},
	[SYNC_RETIRE] = {"retire", step_save, true},
	[SYNC_TALLY] = {"tally", step_save},
};

static void continue_step(struct half *h)
{
	if (h->step == SYNC_WAIT || h->step_ticks-- > 0)
		return;
	if (steps[h->step].disconnects_first && h->drbd.link != LINK_OFF) {
		drbd_disconnect(h);
		return;
	}
	trace("n%u: %s", (unsigned)h->node->id, steps[h->step].name);
	steps[h->step].run(h);
	sync_plan_end_step(&h->plan, h->step, /* has_succeeded */ true);
	h->step = SYNC_WAIT;
}

static void report(struct half *h)
{
	sw_automsg Pb__SyncReport *sync = sync_plan_report(&h->plan);
	Pb__VolumeReport r = PB__VOLUME_REPORT__INIT;

	r.group_id = h->plan.duty->group->id;
	r.sync = sync;
	node_report(h->node, &r, &h->report_hash, &h->report_tick);
}

static void begin_step(struct half *h)
{
	enum sync_step step =
		h->plan.ask != 0 && w.tick < h->node->back_off_until
			? SYNC_ASK
			: sync_plan_step(&h->plan, 1 + sw_rand_below(&sim.rand, INT64_MAX));

	/* A step that fails has no effect, and the agent reports while it backs off. */
	if (steps[step].run == NULL || (w.has_faults && below(20) == 0)) {
		if (h->plan.duty != NULL && h->plan.has_heard)
			report(h);
		return;
	}
	h->step = step;
	h->step_ticks = w.has_faults && below(30) == 0 ? below(8 * SECOND) : 0;
	h->step_part = sync_plan_part(&h->plan);
	msg_free((ProtobufCMessage *)h->next_record);
	h->next_record = sync_plan_record_for(&h->plan, step);
	h->next_size = h->plan.duty != NULL ? group_sync(h->plan.duty->group)->size : 0;
}

/* ---- each tick ---- */

static void look(struct half *h)
{
	struct node *n = h->node;

	h->plan.duty = NULL;
	EACH (d, n->duties)
		if (d->current != NULL &&
		    sync_plan_is_named(d->current->group, n->id, h->plan.disk_id))
			h->plan.duty = d->current;
	h->plan.has_heard = n->has_heard;
	h->plan.now_ms = sim.now_ms;
	h->plan.record = h->record;
	h->plan.drbd = h->drbd;
	h->plan.is_shutting_down = n->shutdown_tick != 0 && !node_uses(n, 0);
	h->plan.has_users = false;
	for (int i = 0; i < N_VOLUMES; i++)
		h->plan.has_users |= h->is_mounted[i] && node_uses(n, i);
}

static void add_if_named(struct node *n, const Pb__VolumeGroup *g, uint64_t disk_id)
{
	struct half *h = halves_find(n, 0);

	if (!sync_plan_is_named(g, n->id, disk_id) || halves_find(n, disk_id) != NULL)
		return;
	REQUIRE(h != NULL);
	msg_free((ProtobufCMessage *)h->next_record);
	*h = (struct half){.node = n, .plan = {n->id, disk_id}};
}

void halves_run(struct node *n)
{
	EACH (d, n->duties) {
		const Pb__VolumeGroup *g = d->current != NULL ? d->current->group : NULL;

		if (g == NULL)
			continue;
		add_if_named(n, g, group_sync(g)->id);
		for (size_t i = 0; i < g->n_spares; i++)
			add_if_named(n, g, g->spares[i]->disk_id);
	}
	EACH (h, n->halves) {
		if (h->plan.disk_id == 0)
			continue;
		continue_step(h);
		look(h);
		choose_goal(h);
		if (h->step == SYNC_WAIT)
			begin_step(h);
		if (below(4) != 0 && w.tick >= n->copying_until)
			work_on_files(h);
		if (h->record == NULL && h->plan.duty == NULL && h->step == SYNC_WAIT)
			h->plan.disk_id = 0;
	}
}
