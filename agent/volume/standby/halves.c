#include "agent/volume/standby/halves.h"

#include "agent/volume/room.h"
#include "agent/volume/standby/half_strays.h"
#include "base/assert.h"
#include "base/blocking.h"
#include "base/clock.h"
#include "base/dir.h"
#include "base/disk_space.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/log.h"
#include "base/str.h"
#include "base/trouble.h"
#include "proto/methods.h"

#include <fcntl.h>

enum {
	TICK_MS = 200,
	RETRY_MS = 250,
	DEVICE_DOUBLINGS_MAX = 5,
	FILES_DOUBLINGS_MAX = 9,  /* each attempt may copy a whole volume */
	QUIET_FAILURES_MAX = 3,   /* a device is often busy, or an address missing, for a moment */
	REPORT_TIMEOUT_MS = 3000, /* writes may be waiting for the answer */
	REPORT_PERIOD_MS = 5000,  /* a late report may have replaced the last one */
	BITMAP_WAIT_MS = 20000,
	SHUTDOWN_WAIT_MS = 30000,
	EVICTION_WAIT_MS = 45000,
};

struct halves_waiter {
	struct halves_waiter *next;
	void (*cb)(void *arg);
	void *arg;
};

static struct half *find_half(const struct duties *d, uint64_t disk_id)
{
	return ordered_map_get(&d->halves.by_id, ordered_map_id_key(disk_id));
}

static const struct duty *find_duty(const struct half *h)
{
	struct ordered_map_iter it = ordered_map_begin(&h->duties->by_id);

	for (const struct duty *duty; (duty = ordered_map_next(&it)) != NULL;)
		if (!duty->is_removed &&
		    sync_plan_is_named(duty->current->group, h->node.node_id, h->node.disk_id))
			return duty;
	return NULL;
}

/*
 * The record has the peer, so that a restarted agent keeps the tunnel without any manager. A half
 * without a role hears of no new key, and must not impose the old one on other disks' tunnels.
 */
static void update_tunnel(const struct half *h)
{
	struct host_networking *net = *h->duties->env.net;
	bool is_needed =
		h->record != NULL && (sync_plan_part(&h->node) <= PART_STANDBY ||
				      !h->node.has_heard || h->node.drbd.link == LINK_CONNECTED);

	if (net != NULL)
		net_set_disk_link(net, h->node.disk_id, is_needed ? h->record->link : NULL);
}

static void set_record(struct half *h, Pb__SyncRecord *owned_record)
{
	msg_free((ProtobufCMessage *)h->record);
	h->node.record = h->record = owned_record;
	update_tunnel(h);
}

/* ---- the threads ---- */

static struct half_job *job_new(struct half *h, Pb__SyncRecord *owned_record)
{
	struct half_job *job = sw_new(struct half_job);

	job->half = h;
	job->record = owned_record;
	job->drbd = (struct drbd_half){h->dir, h->duties->env.run_dir, job->record};
	if (h->node.duty != NULL)
		job->group = msg_clone_of(Pb__VolumeGroup, h->node.duty->group);
	job->is_primary = sync_plan_part(&h->node) == PART_PRIMARY;
	job->device_size = h->node.drbd.size;
	return job;
}

static void end_job(struct half_job *job, struct half_thread *t, const struct sw_error *err,
		    unsigned doublings_max)
{
	struct half *h = job->half;

	t->worker = NULL;
	if (err->code != SW_ECANCELED && job->step != SYNC_TALLY) {
		if (err->code != 0 && err->code != SW_EUNAVAIL &&
		    (t == &h->device ? t->n_failures == QUIET_FAILURES_MAX
				     : !sw_streq(err->msg, t->err.msg)))
			sw_warn("failed to look after a synchronous disk",
				SW_ID("disk", h->node.disk_id), SW_ERR(err));
		t->err = err->code != 0 && err->code != SW_EUNAVAIL ? *err : (struct sw_error){0};
		t->n_failures = err->code != 0 ? t->n_failures + 1 : 0;
		t->again_ms = sw_mono_ms() +
			      ((uint64_t)RETRY_MS
			       << (t->n_failures < doublings_max ? t->n_failures : doublings_max));
	}
	sw_timer_set(&h->duties->halves.timer, 0);
	msg_free((ProtobufCMessage *)job->record);
	msg_free((ProtobufCMessage *)job->group);
	free(job);
}

const char *half_error(const struct half *h)
{
	if (h->node.drbd.has_failed ||
	    (h->record != NULL && h->record->is_behind && sync_plan_part(&h->node) == PART_PRIMARY))
		return "its half of the disk has had an I/O error: see the kernel's log";
	if (h->record == NULL && sync_plan_part(&h->node) == PART_PRIMARY &&
	    h->node.duty->group->sync->is_made)
		return "its half of the disk is gone or can't be read: was the node's disk "
		       "replaced?";
	if (sync_plan_part(&h->node) == PART_PRIMARY && sync_plan_went_back(&h->node))
		return "its half of the disk has gone back in time (swarmctl status)";
	return h->device.n_failures > QUIET_FAILURES_MAX ? h->device.err.msg : h->files.err.msg;
}

/* ---- steps ---- */

/* Writes may be waiting for this, so a full disk must not stop it. */
static int save_record(const struct half_job *job, struct sw_error *err)
{
	sw_autofree char *path = sw_asprintf("%s/record", job->half->dir);
	int rc = copies_write_message(path, &job->record->base, err);

	if (rc != 0 && room_draw_on_reserve(job->half->duties->env.state_dir))
		rc = copies_write_message(path, &job->record->base, err);
	return rc;
}

/* The record goes last, so that the next agent finishes what a crash has left. */
static int delete_half(const struct drbd_half *half, struct sw_error *err)
{
	sw_autofree char *data = sw_asprintf("%s/data", half->dir);

	return drbd_down(half, err) ?: copies_remove_file(data, err) ?: sw_remove_tree(half->dir, err);
}

static const struct {
	const char *name;
	int (*run)(const struct drbd_half *half, struct sw_error *err);
	bool saves_record;
} steps[SYNC_N_STEPS] = {
	[SYNC_CREATE] = {"create", NULL, true},
	[SYNC_SAVE] = {"save", NULL, true},
	[SYNC_UP] = {"up", NULL, true},
	[SYNC_DISCONNECT] = {"disconnect", drbd_disconnect},
	[SYNC_PROMOTE] = {"promote", drbd_promote},
	[SYNC_RESUME] = {"resume", drbd_resume},
	[SYNC_CONNECT] = {"connect", drbd_connect},
	[SYNC_GROW] = {"grow", drbd_grow, true},
	[SYNC_RESIZE] = {"resize", drbd_resize},
	[SYNC_DEMOTE] = {"demote", drbd_demote},
	[SYNC_EVICT] = {"evict", drbd_evict},
	[SYNC_DOWN] = {"down", drbd_close, true},
	[SYNC_DELETE] = {"delete", delete_half},
	[SYNC_FLUSH] = {"flush", NULL, true},
	[SYNC_COMPARE] = {"compare", drbd_compare},
	[SYNC_APPROVE] = {"approve", NULL, true},
	[SYNC_RETIRE] = {"retire", drbd_disconnect, true},
	[SYNC_TALLY] = {"tally", NULL, true},
};

/* The record comes first, so that a half which is in use never counts as closed. */
static int bring_up(const struct half_job *job, struct sw_error *err)
{
	int rc = save_record(job, err) ?: drbd_up(&job->drbd, job->is_primary, err);

	if (rc != 0)
		(void)!drbd_down(&job->drbd, NULL); /* so that the next step is this one again */
	return rc;
}

static int take_step(struct worker *w, void *arg, struct sw_error *err)
{
	const struct half_job *job = arg;
	int rc = 0;

	(void)w;
	if (job->step == SYNC_UP)
		return bring_up(job, err);
	if (job->must_allow_comparing) /* held writes may be waiting, so a failure must not stop this */
		(void)!drbd_allow_comparing(&job->drbd, NULL);
	if (job->step == SYNC_CREATE)
		rc = drbd_create(&job->drbd, job->is_primary, err);
	else if (job->step == SYNC_FLUSH)
		rc = drbd_flush(&job->drbd, &job->record->flushed_uuids, err);
	else if (steps[job->step].run != NULL)
		rc = steps[job->step].run(&job->drbd, err);
	return rc == 0 && steps[job->step].saves_record ? save_record(job, err) : rc;
}

static void half_on_step_end(void *arg, const struct sw_error *err)
{
	struct half_job *job = arg;
	struct half *h = job->half;

	if (job->step == SYNC_UP)
		h->node.cannot_attach =
			err->code != 0 && h->device.n_failures >= QUIET_FAILURES_MAX;
	if (job->step == SYNC_TALLY && err->code != 0)
		sw_trouble_note("can't record the writes to a synchronous disk", err->msg,
				SW_TROUBLE_INCIDENT_MS);
	sync_plan_end_step(&h->node, job->step, err->code == 0);
	if (err->code == 0 && (steps[job->step].saves_record || job->step == SYNC_DELETE)) {
		set_record(h, job->step == SYNC_DELETE ? NULL : take_ptr(&job->record));
		if (job->step != SYNC_TALLY)
			duties_survey_soon(h->duties);
	}
	end_job(job, &h->device, err, DEVICE_DOUBLINGS_MAX);
}

/* A tally has its own pace, and comes between the attempts at another step without hiding their error. */
static bool may_begin(struct half *h, enum sync_step step)
{
	if (step == SYNC_ASK || step == SYNC_TALLY)
		return step == SYNC_TALLY;
	if (step != h->device.key)
		h->device = (struct half_thread){.key = step};
	return step != SYNC_WAIT && sw_mono_ms() >= h->device.again_ms;
}

static void advance_device(struct half *h)
{
	enum sync_step step;
	struct half_job *job;

	/* A step that needs a grant must not spin through the managers while it fails. */
	if (h->device.n_failures > 0 && sw_mono_ms() < h->device.again_ms && h->node.ask != 0)
		return;
	step = sync_plan_step(&h->node, sw_rand_new_seed() | 1);
	if (!may_begin(h, step))
		return;
	if (h->device.n_failures == 0 && step != SYNC_TALLY)
		sw_info("synchronous disk", SW_ID("disk", h->node.disk_id),
			SW_STR("step", steps[step].name));
	if (step == SYNC_EVICT) {
		half_kill_users(h);
		h->evicted_ms = h->evicted_ms ?: sw_mono_ms();
	}
	job = job_new(h, steps[step].saves_record ? sync_plan_record_for(&h->node, step)
						  : msg_clone(&h->record->base));
	job->step = step;
	job->record->minor = h->minor;
	job->must_allow_comparing = h->record != NULL && h->node.drbd.link != LINK_OFF &&
				    job->record->can_compare && !h->record->can_compare;
	if (step == SYNC_CREATE || step == SYNC_GROW) {
		SW_ASSERT(job->group != NULL);
		job->record->size = job->group->sync->size;
	}
	h->device.worker =
		worker_start(h->duties->env.loop, NULL, take_step, half_on_step_end, job);
}

/* ---- goals ---- */

static uint64_t key_of_goal(const struct half *h, enum sync_goal goal)
{
	uint64_t key = goal;

	for (size_t i = 0; goal == GOAL_SERVE && i < h->node.duty->group->n_members; i++) {
		const Pb__GroupMember *m = h->node.duty->group->members[i];
		const uint64_t parts[] = {key, m->lineage, m->epoch, h->node.drbd.size};

		key = sw_hash(parts, sizeof parts);
	}
	return key;
}

static int reach_goal(struct worker *w, void *arg, struct sw_error *err)
{
	return half_files_run(arg, w, err);
}

static void half_on_goal_end(void *arg, const struct sw_error *err)
{
	struct half_job *job = arg;
	struct half *h = job->half;

	h->node.reached = err->code == 0 ? job->goal : GOAL_NONE;
	h->is_closed = false;
	end_job(job, &h->files, err,
		err->code == SW_EUNAVAIL ? DEVICE_DOUBLINGS_MAX : FILES_DOUBLINGS_MAX);
}

static void advance_files(struct half *h)
{
	enum sync_goal goal = sync_plan_goal(&h->node);
	uint64_t key = key_of_goal(h, goal);
	struct half_job *job;

	if (h->files.worker != NULL) {
		/* GOAL_NONE passes whenever the record is saved, which must not undo a long copy. */
		if (key != h->files.key && goal != GOAL_NONE)
			worker_cancel(h->files.worker);
		return;
	}
	if (key != h->files.key) {
		h->files = (struct half_thread){.key = key};
		h->node.reached = GOAL_NONE;
	}
	if (goal == h->node.reached || sw_mono_ms() < h->files.again_ms || h->device.worker != NULL)
		return;
	job = job_new(h, msg_clone(&h->record->base));
	job->goal = goal;
	h->files.worker =
		worker_start(h->duties->env.loop, NULL, reach_goal, half_on_goal_end, job);
}

/* ---- reports ---- */

static void half_on_reported(const ProtobufCMessage *reply, const struct sw_error *status,
			     void *arg)
{
	struct half *h = arg;

	(void)status;
	h->is_reporting = false;
	h->report_again_ms = reply != NULL ? sw_mono_ms() + REPORT_PERIOD_MS : 0;
	if (reply != NULL)
		sw_timer_set(&h->duties->halves.timer, 0);
}

static void report_if_needed(struct half *h)
{
	static const struct rpc_method method = {RPC_Dispatch_VolumeReport};
	struct rpc_channel *channel = session_channel(h->duties->env.session);
	Pb__VolumeReport report = PB__VOLUME_REPORT__INIT;
	const struct duty *duty = find_duty(h);
	sw_automsg Pb__SyncReport *r = NULL;

	if (channel == NULL || duty == NULL || !h->node.has_heard || h->is_reporting)
		return;
	r = sync_plan_report(&h->node);
	msg_set_str(&r->error, half_error(h));
	if (sync_plan_part(&h->node) == PART_STANDBY)
		msg_set_str(&r->image_error, duty->report->error);
	if (sw_mono_ms() < h->report_again_ms && msg_equal(&r->base, &h->reported->base))
		return;
	msg_free((ProtobufCMessage *)h->reported);
	report.group_id = duty->current->group->id;
	report.sync = h->reported = take_ptr(&r);
	h->is_reporting = true;
	rpc_call_unary(channel, &method, &report.base, REPORT_TIMEOUT_MS, half_on_reported, h);
}

/* ---- the halves ---- */

static bool is_any_comparing(const struct duties *d)
{
	struct ordered_map_iter it = ordered_map_begin(&d->halves.by_id);

	for (const struct half *h; (h = ordered_map_next(&it)) != NULL;)
		if (h->node.drbd.is_comparing ||
		    (h->device.worker != NULL && h->device.key == SYNC_COMPARE))
			return true;
	return false;
}

/* Returns false if the kernel's state is not known. */
static bool look(struct half *h)
{
	const struct drbd_half drbd = {h->dir, h->duties->env.run_dir, h->record};
	struct sync_node *n = &h->node;

	if (h->record == NULL)
		n->drbd = (struct drbd_state){0};
	else if (!drbd_read_state(&drbd, &n->drbd))
		return false;
	if (n->drbd.is_held && !h->is_holding) {
		sw_warn("holding a volume's writes, because its other node is lost",
			SW_ID("disk", n->disk_id));
		half_notify_duties(h, /* must_settle */ false);
	}
	/* The freeze is repeated, because the end of a backup's pause thaws. */
	if (n->drbd.is_held || h->is_holding)
		half_hold_users(h, n->drbd.is_held);
	h->is_holding = n->drbd.is_held;
	if (!n->drbd.is_primary)
		h->evicted_ms = 0;
	h->bitmap_ms = n->drbd.awaits_bitmap ? h->bitmap_ms ?: sw_mono_ms() : 0;
	n->is_stuck = h->bitmap_ms != 0 && sw_mono_ms() - h->bitmap_ms > BITMAP_WAIT_MS;
	n->now_ms = sw_wall_ms();
	n->is_host_comparing = is_any_comparing(h->duties);
	n->has_users = n->drbd.is_primary && !sync_plan_is_open(n) && half_has_users(h);
	return true;
}

static void advance(struct half *h)
{
	if (!look(h))
		return;
	update_tunnel(h);
	advance_files(h);
	if (h->device.worker == NULL)
		advance_device(h);
	if (h->device.worker == NULL)
		report_if_needed(h);
}

/* Returns NULL unless less than a tenth is free. ext4 answers from memory, even while I/O is held. */
static char *describe_shortage(const struct half *h)
{
	sw_autofree char *root = sw_asprintf("%s/root", h->dir), *name = NULL;
	struct sw_disk_space fs;

	if (h->node.reached != GOAL_SERVE || h->node.duty == NULL || !sw_disk_space_in(root, &fs) ||
	    sw_disk_headroom(&fs) >= fs.total_bytes / 10)
		return NULL;
	name = group_display_name(h->node.duty->group);
	return sw_asprintf(
		"the disk of %.200s has less than a tenth of its %s free: raise x-standby.size",
		name, sw_disk_inodes_are_scarcer(&fs) ? "inodes" : "space");
}

/*
 * After a disk has hung, DRBD 8.4 may never end a flush that was under way. Its sender then can't be
 * killed, and whatever syncs all file systems hangs too, as an orderly shutdown does.
 */
static const char *describe_stuck_eviction(const struct half *h)
{
	if (h->evicted_ms == 0 || sw_mono_ms() - h->evicted_ms < EVICTION_WAIT_MS)
		return NULL;
	return "the kernel does not end a write from before the failover. Drain this node, and "
	       "then "
	       "reset or power-cycle its host: an orderly reboot may hang";
}

static bool is_idle(const struct half *h)
{
	return h->device.worker == NULL && h->files.worker == NULL && !h->is_reporting;
}

static void half_free(struct half *h)
{
	ordered_map_remove(&h->duties->halves.by_id, ordered_map_id_key(h->node.disk_id));
	msg_free((ProtobufCMessage *)h->reported);
	free(h->dir);
	free(h);
}

static void halves_on_timer(struct sw_timer *timer)
{
	struct halves *halves = container_of(timer, struct halves, timer);
	struct ordered_map_iter it = ordered_map_begin(&halves->by_id);
	struct half *unneeded = NULL;
	sw_autofree char *shortage = NULL;
	const char *stuck = NULL;
	bool are_down = true;

	if (ordered_map_count(&halves->by_id) > 0)
		sw_timer_set(timer, TICK_MS);
	for (struct half *h; (h = ordered_map_next(&it)) != NULL;) {
		h->node.is_shutting_down = halves->shutdown_ms != 0;
		advance(h);
		shortage = shortage ?: describe_shortage(h);
		stuck = stuck ?: describe_stuck_eviction(h);
		are_down &= !h->node.drbd.exists && h->device.worker == NULL;
		if (h->record == NULL && h->node.duty == NULL && is_idle(h))
			unneeded = h;
	}
	sw_trouble_set("has a synchronous volume that is almost full", shortage);
	sw_trouble_set("cannot release a synchronous disk", stuck);
	halves->needs_reset = stuck != NULL;
	if (unneeded != NULL)
		half_free(unneeded);
	while (halves->waiters != NULL &&
	       (are_down || sw_mono_ms() > halves->shutdown_ms + SHUTDOWN_WAIT_MS)) {
		sw_autofree struct halves_waiter *waiter = halves->waiters;

		halves->waiters = waiter->next;
		waiter->cb(waiter->arg);
	}
}

static bool is_minor_taken(const struct duties *d, unsigned minor)
{
	SW_ALLOW_BLOCKING(); /* safe: the file is in memory */
	sw_autofree char *device = sw_asprintf("/sys/block/drbd%u", minor);
	struct ordered_map_iter it = ordered_map_begin(&d->halves.by_id);

	for (const struct half *h; (h = ordered_map_next(&it)) != NULL;)
		if (h->minor == minor)
			return true;
	return sw_path_exists(device); /* a half whose record can't be read may still be attached */
}

static struct half *need_half(struct duties *d, uint64_t disk_id)
{
	struct half *h = find_half(d, disk_id);

	if (h != NULL)
		return h;
	h = sw_new(struct half);
	h->duties = d;
	h->dir = copies_disk_dir(&d->copies, disk_id);
	h->node.disk_id = disk_id;
	for (h->minor = DRBD_FIRST_MINOR; is_minor_taken(d, h->minor); h->minor++)
		;
	ordered_map_set(&d->halves.by_id, ordered_map_id_key(disk_id), h);
	return h;
}

void halves_wake(struct duties *d)
{
	struct ordered_map_iter it = ordered_map_begin(&d->by_id);
	uint64_t node_id = d->env.identity->node_id;

	for (const struct duty *duty; (duty = ordered_map_next(&it)) != NULL;) {
		const Pb__VolumeGroup *g = duty->current->group;

		for (size_t i = 0; i <= g->n_spares; i++) {
			uint64_t disk_id =
				i < g->n_spares ? g->spares[i]->disk_id : group_sync(g)->id;

			if (sync_plan_is_named(g, node_id, disk_id))
				need_half(d, disk_id);
		}
	}
	it = ordered_map_begin(&d->halves.by_id);
	for (struct half *h; (h = ordered_map_next(&it)) != NULL;) {
		h->node.node_id = node_id;
		h->node.has_heard = d->halves.has_heard;
		h->node.duty = find_duty(h) != NULL ? find_duty(h)->current : NULL;
		if (h->files.err.code == 0) /* it may have been waiting for just this */
			h->files.again_ms = 0;
		sw_timer_set(&d->halves.timer, 0);
	}
}

void halves_init(struct duties *d)
{
	sw_timer_init(&d->halves.timer, d->env.loop, NULL, halves_on_timer);
}

void halves_start(struct duties *d)
{
	SW_ALLOW_BLOCKING(); /* safe: the node is not sending heartbeats yet */
	sw_autostrv char **entries = NULL;

	half_report_strays(d->copies.disks_dir);
	sw_list_dir(AT_FDCWD, d->copies.disks_dir, SIZE_MAX, &entries);
	for (char **entry = entries; *entry != NULL; entry++) {
		sw_automsg Pb__SyncRecord *r = half_read_record(d->copies.disks_dir, *entry);
		struct half *h;

		if (r == NULL)
			continue;
		h = need_half(d, r->disk_id);
		h->minor = r->minor;
		h->is_holding = true; /* the last agent may have been */
		set_record(h, take_ptr(&r));
	}
}

void duties_shut_down_host(struct duties *d, void (*cb)(void *arg), void *arg)
{
	const struct halves_waiter waiter = {d->halves.waiters, cb, arg};

	d->halves.waiters = sw_memdup(&waiter, sizeof waiter);
	d->halves.shutdown_ms = sw_mono_ms();
	sw_timer_set(&d->halves.timer, 0);
}
