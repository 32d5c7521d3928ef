/* A model of a node's host, its tasks, and its session with the managers. */
#include "manager/volumes/requests.h"
#include "proto/data/held_data.h"
#include "tests/lib/assignments.h"
#include "tests/sim/failover.h"

static struct {
	Pb__VolumeReport *report; /* NULL in a free entry */
	int tick;
} in_flight[96];

bool node_is_connected(const struct node *n)
{
	return w.tick >= n->agent_until && w.tick >= n->managers_until && w.tick >= w.quorum_until;
}

/* ---- reports ---- */

static void post(const Pb__VolumeReport *r, int delay)
{
	EACH (entry, in_flight)
		if (entry->report == NULL) {
			entry->report = msg_clone(&r->base);
			entry->tick = w.tick + delay;
			return;
		}
}

void node_report(const struct node *n, Pb__VolumeReport *r, uint64_t *hash, int *tick)
{
	uint8_t packed[1024];
	uint64_t new_hash;

	r->node_id = n->id;
	new_hash = sw_hash(packed, pb__volume_report__pack(r, packed));
	if (!node_is_connected(n) || (new_hash == *hash && w.tick < *tick + 5 * SECOND))
		return;
	*hash = new_hash;
	*tick = w.tick;
	if (w.tick >= n->mute_until && (!w.has_faults || below(20) != 0))
		post(r, 0);
	if (w.has_faults && below(4) == 0)
		post(r, below(below(2) ? 2 * SECOND : 20 * SECOND));
}

void reports_deliver(void)
{
	EACH (entry, in_flight)
		if (entry->report != NULL && w.tick >= entry->tick) {
			sw_automsg Pb__VolumeReport *r = take_ptr(&entry->report);
			struct store_tx *tx = store_tx_new(sim.store, sim.now_ms);

			volumes_apply_report(tx, r);
			REQUIRE(managers_commit(tx) == 0);
		}
}

/* ---- tasks ---- */

bool node_uses(const struct node *n, int volume)
{
	EACH (t, n->tasks)
		if (t->has_container && volume < t->n_volumes)
			return true;
	return false;
}

bool node_release(struct node *n, int volume)
{
	bool was_used = node_uses(n, volume);

	EACH (t, n->tasks)
		t->has_container &= volume >= t->n_volumes;
	return !was_used;
}

static struct half *half_of(struct node *n, int volume)
{
	uint64_t disk_id = n->copies[volume].facts.disk_id;

	return disk_id != 0 ? halves_find(n, disk_id) : NULL;
}

static void write_once(struct node *n, const struct task *t, int volume)
{
	struct half *h = half_of(n, volume);
	struct copy *c = &n->copies[volume];

	if (h == NULL)
		c->version = check_write(t, NULL, volume, c->version);
	else if (drbd_can_write(h))
		drbd_write(h, volume,
			   (struct file){true,
					 check_write(t, h, volume, drbd_read(h, volume).version)});
	else
		return;
	w.writer_id = n->id;
	w.write_tick = w.tick;
}

static void try_to_start(struct node *n, struct task *t)
{
	for (int i = 0; i < t->n_volumes; i++)
		if (!copies_may_mount(n, i) || node_uses(n, i))
			return;
	for (int i = 0; i < t->n_volumes; i++)
		n->copies[i].facts.has_data = true;
	trace("n%u starts a container", (unsigned)n->id);
	t->has_container = true;
	t->state = PB__TASK_STATE__TASK_RUNNING;
	t->era = n->era;
}

static void manage_task(struct node *n, struct task *t)
{
	const struct half *h = half_of(n, 0);
	const Pb__Task *row = store_task(sim.store, t->id);
	Pb__TaskStatus status = PB__TASK_STATUS__INIT;

	if (t->must_stop || t->is_removed || n->shutdown_tick != 0) {
		/* A process can't exit while DRBD holds its write. */
		if (!t->has_container || ((h == NULL || !h->drbd.is_held) && below(3) == 0)) {
			t->has_container = false;
			t->state = PB__TASK_STATE__TASK_SHUTDOWN;
		}
	} else if (t->may_run && !t->has_container && t->state <= PB__TASK_STATE__TASK_RUNNING) {
		try_to_start(n, t);
	}
	status.task_id = t->id;
	status.state = t->state;
	if (node_is_connected(n) && row != NULL && row->state < t->state)
		leader_record_status(sim.leader, n->id, &status);
	if (t->is_removed && !t->has_container)
		*t = (struct task){0};
}

/* ---- assignments ---- */

static struct task *find_task(struct node *n, uint64_t id)
{
	EACH (t, n->tasks)
		if (t->id == id)
			return t;
	return NULL;
}

static void apply_task(struct node *n, const Pb__Task *assigned)
{
	struct task *t = find_task(n, assigned->id);

	if (t == NULL) {
		t = find_task(n, 0);
		REQUIRE(t != NULL);
		t->id = assigned->id;
		t->n_volumes =
			1 + (int)(assigned->revision_id % N_VOLUMES); /* see deploy_service */
		t->state = assigned->state >= PB__TASK_STATE__TASK_STARTING
				   ? PB__TASK_STATE__TASK_SHUTDOWN
				   : PB__TASK_STATE__TASK_READY;
	}
	t->is_removed = false;
	t->must_stop |= assigned->desired > PB__TASK_STATE__TASK_RUNNING;
	t->may_run = assigned->desired == PB__TASK_STATE__TASK_RUNNING;
}

static void set_duty(struct node *n, uint64_t group_id, const Pb__VolumeDuty *duty)
{
	struct duty *found = NULL;

	EACH (d, n->duties)
		if (d->current != NULL ? d->current->group->id == group_id : found == NULL)
			found = d;
	REQUIRE(found != NULL);
	msg_free((ProtobufCMessage *)found->current);
	found->current = duty != NULL ? msg_clone(&duty->base) : NULL;
}

static void apply_assignments(struct node *n, const Pb__Assignments *m)
{
	EACH (d, n->duties)
		if (m->snapshot)
			msg_free((ProtobufCMessage *)take_ptr(&d->current));
	EACH (t, n->tasks) {
		t->is_removed |= m->snapshot;
		for (size_t i = 0; i < m->n_removed_tasks; i++)
			t->is_removed |= m->removed_tasks[i] == t->id;
	}
	for (size_t i = 0; i < m->n_removed_duties; i++)
		set_duty(n, m->removed_duties[i], NULL);
	for (size_t i = 0; i < m->n_duties; i++)
		set_duty(n, m->duties[i]->group->id, m->duties[i]);
	for (size_t i = 0; i < m->n_tasks; i++)
		apply_task(n, m->tasks[i]->task);
	n->has_heard = true;
}

static void receive_assignments(struct node *n)
{
	if (n->late == NULL) {
		n->late = assigner_next_message(sim.assigner, n->id);
		n->late_era = w.era;
	}
	if (n->late == NULL || w.tick < n->deaf_until || below(4) == 0)
		return;
	apply_assignments(n, n->late);
	n->era = n->late_era;
	msg_free(&take_ptr(&n->late)->base);
}

/* ---- the session ---- */

static void describe_copy(const struct copy *c, const char *name, Pb__DataInventory *data)
{
	Pb__HeldData item = PB__HELD_DATA__INIT;

	EACH (k, c->kept) {
		item.key = held_data_key(k->name);
		if (*k->name != 0)
			msg_add(&data->items, &data->n_items, msg_clone(&item.base));
	}
	item.key = held_data_key(name);
	item.is_empty = c->version == 0 && c->facts.disk_id == 0;
	item.lineage = c->facts.stamp_lineage;
	item.epoch = c->facts.stamp_epoch;
	if (c->facts.has_data)
		msg_add(&data->items, &data->n_items, msg_clone(&item.base));
}

static void send_description(struct node *n)
{
	sw_automsg Pb__NodeDescription *d = NULL;
	uint64_t hash = 2 * n->shutdown_tick + (w.tick < n->sick_until);

	EACH (c, n->copies) {
		const uint64_t parts[] = {hash,
					  c->n_kept,
					  c->version == 0,
					  c->facts.has_data,
					  c->facts.disk_id,
					  c->facts.stamp_lineage,
					  c->facts.stamp_epoch};

		hash = sw_hash(parts, sizeof parts);
	}
	if (hash == n->description_hash)
		return;
	n->description_hash = hash;
	d = msg_clone(&store_node(sim.store, n->id)->description->base);
	msg_free((ProtobufCMessage *)d->data);
	d->data = msg_new(&pb__data_inventory__descriptor);
	d->data->is_complete = true;
	describe_copy(&n->copies[0], "a", d->data);
	describe_copy(&n->copies[1], "b", d->data);
	d->sync = d->sync ?: msg_new(&pb__sync_support__descriptor);
	d->sync->free_bytes = 1ULL << 40;
	d->shutting_down = n->shutdown_tick != 0;
	msg_set_str(&d->problem, d->shutting_down ? "it is shutting down" : "");
	while (d->n_troubles > 0)
		msg_free(&d->troubles[--d->n_troubles]->base);
	if (w.tick < n->sick_until) {
		msg_add(&d->troubles, &d->n_troubles, msg_new(&pb__node_trouble__descriptor));
		d->troubles[0]->fault = PB__NODE_FAULT__FAULT_DISK_FAILED;
	}
	leader_record_description(sim.leader, n->id, d);
}

void node_end_session(struct node *n)
{
	if (assigner_is_attached(sim.assigner, n->id))
		assigner_detach(sim.assigner, n->id);
	msg_free((ProtobufCMessage *)take_ptr(&n->late));
	n->description_hash = 0;
}

static void run_session(struct node *n)
{
	if (!assigner_is_attached(sim.assigner, n->id))
		assigner_attach(sim.assigner, n->id, 0);
	send_description(n);
	leader_record_heartbeat(sim.leader, n->id, sim.mono_ms);
	leader_record_network_applied_index(sim.leader, n->id, sim.index);
	receive_assignments(n);
}

/* ---- the host ---- */

void node_kill_agent(struct node *n, int ticks)
{
	if (n->agent_until < w.tick + ticks)
		n->agent_until = w.tick + ticks;
	n->has_heard = false;
	node_end_session(n);
	EACH (h, n->halves)
		half_forget(h);
	EACH (d, n->duties)
		d->report.transition = 0;
}

void node_power_off(struct node *n, int ticks)
{
	node_kill_agent(n, ticks);
	n->shutdown_tick = 0;
	EACH (h, n->halves)
		drbd_power_off(h);
	EACH (t, n->tasks) {
		t->has_container = false;
		t->state = PB__TASK_STATE__TASK_SHUTDOWN;
	}
}

void node_lose_disk(struct node *n)
{
	EACH (c, n->copies) {
		check_write_off(c->version);
		check_write_off(c->mirror_version);
		*c = (struct copy){0};
	}
	EACH (h, n->halves) {
		EACH (f, h->files)
			check_write_off(f->version);
		half_wipe(h);
	}
}

void node_run(struct node *n)
{
	bool is_busy = node_uses(n, 0);

	EACH (h, n->halves) {
		drbd_run(h);
		is_busy |= h->drbd.exists;
	}
	EACH (t, n->tasks)
		if (t->has_container)
			write_once(n, t, below(t->n_volumes));
	if (w.tick == n->crash_tick)
		node_power_off(n, below(3 * SECOND));
	if (n->shutdown_tick != 0 && (!is_busy || w.tick >= n->shutdown_tick))
		node_power_off(n, w.has_faults ? below(20 * SECOND) : 30 * SECOND);
	(node_is_connected(n) ? run_session : node_end_session)(n);
	if (w.tick < n->agent_until)
		return;
	halves_run(n);
	copies_run(n);
	EACH (t, n->tasks)
		if (t->id != 0)
			manage_task(n, t);
}
