/*
 * Has the state saved to each target that keeps it, whenever proto/backup/save_schedule.h says so. An attempt
 * has three steps: it is recorded, the upload runs, and its outcome is recorded.
 */
#include "manager/control/backup/saved_cluster.h"

#include "base/assert.h"
#include "base/clock.h"
#include "base/str.h"
#include "manager/control/backup/releases.h"
#include "manager/control/backup/save_triggers.h"
#include "manager/scope/preview_holdings.h"
#include "proto/backup/save_schedule.h"
#include "proto/data/volume_group.h"
#include "proto/msg.h"

enum { LOOK_INTERVAL_MS = 60000, CONFLICT_DELAY_MS = 200, EARLIER_RELEASES_MAX = 1000 };

struct keeper { /* of one target */
	struct cluster_saves *saves;
	uint64_t target_id;
	struct save_pace pace;
	bool is_proposing;
	struct save_upload *upload; /* or NULL */
	bool is_outdated;         /* the upload goes to a repository that the target no longer is */
	Pb__KeptState *outcome;   /* that is yet to be recorded, or NULL */
	struct sw_strmap earlier; /* name -> KeptRelease that a backup names, until it is saved */
	struct sw_strmap sent;    /* a set: those of `earlier` that the upload has */
};

struct cluster_saves {
	struct control *control;
	bool is_leader;
	struct sw_timer timer;
	struct ordered_map keepers; /* by the ID of the target */
};

static void look_soon(struct cluster_saves *saves, uint64_t delay_ms)
{
	if (saves->is_leader)
		sw_timer_set(&saves->timer, delay_ms);
}

static struct store_tx *new_tx(const struct control *c)
{
	return store_tx_new(c->env.store, c->env.proposer.wall_ms(c->env.proposer.arg));
}

static void propose(struct control *c, struct store_tx *owned_tx,
		    void (*cb)(void *arg, int rc, const struct sw_error *err), void *arg)
{
	sw_refcount_acquire(&c->refcount); /* the callback releases it */
	c->env.proposer.propose(c->env.proposer.arg, owned_tx, cb, arg);
	store_tx_free(owned_tx);
}

/* ---- one attempt ---- */

/* Returns NULL if the target is gone, or no longer keeps the cluster. */
static const Pb__BackupTarget *target_of(const struct keeper *k)
{
	const Pb__BackupTarget *target =
		store_backup_target(k->saves->control->env.store, k->target_id);

	return target != NULL && target->spec->keeps_cluster ? target : NULL;
}

static Pb__KeptState *edit_record(struct store_tx *tx, uint64_t target_id)
{
	Pb__BackupTarget *target = store_tx_edit(tx, PB__KIND__KIND_BACKUP_TARGET, target_id);

	if (target->kept == NULL)
		target->kept = msg_new(&pb__kept_state__descriptor);
	return target->kept;
}

static void keeper_on_recorded(void *arg, int rc, const struct sw_error *err)
{
	struct keeper *k = arg;

	(void)err;
	k->is_proposing = false;
	if (rc == 0)
		msg_free((ProtobufCMessage *)take_ptr(&k->outcome));
	look_soon(k->saves, rc == 0 ? 0 : CONFLICT_DELAY_MS);
	sw_refcount_release(&k->saves->control->refcount);
}

static void record_outcome(struct keeper *k)
{
	struct store_tx *tx = new_tx(k->saves->control);
	Pb__KeptState *record = edit_record(tx, k->target_id);

	if (*k->outcome->error != 0) {
		msg_set_str(&record->error, k->outcome->error);
		record->failed_ms = store_tx_now(tx);
	} else {
		Pb__BackupTarget *target =
			store_tx_edit(tx, PB__KIND__KIND_BACKUP_TARGET, k->target_id);

		msg_free(&record->base);
		target->kept = msg_clone_of(Pb__KeptState, k->outcome);
		target->kept->changed_ms = k->pace.has_changes ? store_tx_now(tx) : 0;
	}
	k->is_proposing = true;
	propose(k->saves->control, tx, keeper_on_recorded, k);
}

static void keeper_on_uploaded(void *arg, const Pb__KeptState *outcome)
{
	struct keeper *k = arg;
	bool is_complete = *outcome->error == 0 && outcome->n_lacks == 0;

	k->upload = NULL;
	if (!k->is_outdated) {
		k->outcome = msg_clone_of(Pb__KeptState, outcome);
		save_pace_note_end(&k->pace, is_complete, sw_mono_ms());
	}
	/* Once the target has a release, the backup that names it keeps it there. */
	for (size_t i = 0; *outcome->error == 0 && i < k->sent.n_entries; i++)
		release_free(sw_strmap_remove(&k->earlier, k->sent.entries[i].key));
	sw_strmap_fini(&k->sent, NULL);
	k->sent = (struct sw_strmap){0};
	look_soon(k->saves, 0);
}

static void start_upload(struct keeper *k, const Pb__BackupTarget *target)
{
	Pb__KeptState failure = PB__KEPT_STATE__INIT;
	struct sw_error err;

	k->is_outdated = false;
	save_pace_note_start(&k->pace);
	for (size_t i = 0; i < k->earlier.n_entries; i++)
		sw_strmap_set(&k->sent, k->earlier.entries[i].key, k);
	if (save_upload_start(k->saves->control, target, &k->earlier, keeper_on_uploaded, k,
			      &k->upload, &err) == 0)
		return;
	failure.error = err.msg;
	keeper_on_uploaded(k, &failure);
}

static void keeper_on_announced(void *arg, int rc, const struct sw_error *err)
{
	struct keeper *k = arg;
	struct control *c = k->saves->control;

	(void)err;
	k->is_proposing = false;
	if (rc == 0 && k->saves->is_leader && target_of(k) != NULL &&
	    store_cluster(c->env.store)->pause == NULL)
		start_upload(k, target_of(k));
	else
		look_soon(k->saves, CONFLICT_DELAY_MS);
	sw_refcount_release(&c->refcount);
}

static void keeper_on_marked(void *arg, int rc, const struct sw_error *err)
{
	struct keeper *k = arg;

	(void)err;
	k->is_proposing = false;
	look_soon(k->saves, rc == 0 ? 0 : CONFLICT_DELAY_MS);
	sw_refcount_release(&k->saves->control->refcount);
}

/* Once this is committed, the state is known to be the latest, and this manager to be the leader. */
static void mark_as_unsaved(struct keeper *k,
			    void (*cb)(void *arg, int rc, const struct sw_error *err))
{
	struct store_tx *tx = new_tx(k->saves->control);
	Pb__KeptState *record = edit_record(tx, k->target_id);

	if (record->changed_ms == 0)
		record->changed_ms = store_tx_now(tx);
	k->is_proposing = true;
	propose(k->saves->control, tx, cb, k);
}

/* ---- the targets ---- */

static void keeper_free(struct keeper *k)
{
	sw_strmap_fini(&k->earlier, release_free);
	sw_strmap_fini(&k->sent, NULL);
	msg_free((ProtobufCMessage *)k->outcome);
	free(k);
}

static void abandon_attempt(struct keeper *k)
{
	if (k->upload != NULL && !k->is_outdated)
		save_upload_cancel(k->upload);
	k->is_outdated = true;
	msg_free((ProtobufCMessage *)take_ptr(&k->outcome));
}

/* A later deploy, or `down`, may take the release away before the next save. So it is copied now. */
static void note_backup(struct keeper *k, const Pb__VolumeGroup *g)
{
	const struct store *s = k->saves->control->env.store;
	const Pb__BackupTarget *target = target_of(k);
	const Pb__ProjectPoint *point =
		target != NULL ? saved_cluster_point_of_group(g, target->spec->name) : NULL;

	if (point == NULL || sw_strmap_has(&k->earlier, point->release) ||
	    k->earlier.n_entries >= EARLIER_RELEASES_MAX)
		return;
	const Pb__Stack *stack =
		(const Pb__Stack *)store_find_by_name(s, PB__KIND__KIND_STACK, g->backup->project);

	/* A stack that was removed and deployed anew counts its generations from 1 again. */
	if (stack == NULL || stack->created_ms > g->backup->started_ms)
		return;
	sw_autofree char *current = release_name_of(stack);
	bool is_current = sw_streq(current, point->release);
	Pb__KeptRelease *release =
		release_make(s, stack, is_current ? RELEASE_CURRENT : point->generation);

	if (release != NULL)
		sw_strmap_set(&k->earlier, point->release, release);
}

/* An earlier leader may have known of changes, and of releases that backups name. */
static void catch_up(struct keeper *k)
{
	const struct store *s = k->saves->control->env.store;
	struct store_iter it = {0};

	save_pace_note_change(&k->pace, sw_mono_ms());
	for (const struct store_object *o;
	     (o = store_next(s, PB__KIND__KIND_VOLUME_GROUP, &it)) != NULL;)
		note_backup(k, (const Pb__VolumeGroup *)o);
}

static void add_keeper(struct cluster_saves *saves, const Pb__BackupTarget *target)
{
	if (!target->spec->keeps_cluster)
		return;
	struct keeper *k = ordered_map_get(&saves->keepers, ordered_map_id_key(target->id));

	if (k == NULL) {
		k = sw_new(struct keeper);
		*k = (struct keeper){saves, target->id};
		ordered_map_set(&saves->keepers, ordered_map_id_key(target->id), k);
	}
	catch_up(k);
}

/* Takes the keeper's next step if that is due. Returns how long it is until another is. */
static uint64_t advance(struct keeper *k)
{
	const struct control *c = k->saves->control;

	if (k->is_proposing || k->upload != NULL)
		return SAVE_NEVER;
	if (k->outcome != NULL) {
		record_outcome(k);
		return SAVE_NEVER;
	}
	uint64_t delay_ms =
		save_delay_ms(store_cluster(c->env.store), target_of(k), &k->pace, sw_mono_ms(),
			      c->env.proposer.wall_ms(c->env.proposer.arg));

	if (delay_ms == 0) {
		mark_as_unsaved(k, keeper_on_announced);
		return SAVE_NEVER;
	}
	/* Somebody may give up the cluster as soon as the list of targets says that it is saved. */
	if (save_record_hides_change(store_cluster(c->env.store), target_of(k), &k->pace)) {
		mark_as_unsaved(k, keeper_on_marked);
		return SAVE_NEVER;
	}
	return delay_ms;
}

static void remove_idle_keepers(struct cluster_saves *saves)
{
	struct ordered_map_iter it = ordered_map_begin(&saves->keepers);

	for (struct keeper *k; (k = ordered_map_next(&it)) != NULL;) {
		if (target_of(k) != NULL || k->is_proposing || k->upload != NULL)
			continue;
		ordered_map_remove(&saves->keepers, ordered_map_id_key(k->target_id));
		keeper_free(k);
		it = ordered_map_begin(&saves->keepers);
	}
}

static void saves_on_timer(struct sw_timer *timer)
{
	struct cluster_saves *saves = container_of(timer, struct cluster_saves, timer);
	uint64_t next_ms = LOOK_INTERVAL_MS; /* the wall clock may jump */

	remove_idle_keepers(saves);
	if (saves->keepers.count == 0)
		return;
	struct ordered_map_iter it = ordered_map_begin(&saves->keepers);

	for (struct keeper *k; (k = ordered_map_next(&it)) != NULL;) {
		uint64_t delay_ms = advance(k);

		next_ms = delay_ms < next_ms ? delay_ms : next_ms;
	}
	sw_timer_set(timer, next_ms);
}

/* ---- changes ---- */

static void note_new_backup(struct cluster_saves *saves, const Pb__VolumeGroup *old,
			    const Pb__VolumeGroup *new)
{
	if (new == NULL || (old != NULL && group_backup(old)->run == group_backup(new)->run &&
			    group_backup(old)->started_ms == group_backup(new)->started_ms))
		return;
	struct ordered_map_iter it = ordered_map_begin(&saves->keepers);

	/* This needs no save of its own: the deploy of that release has made one due. */
	for (struct keeper *k; (k = ordered_map_next(&it)) != NULL;)
		note_backup(k, new);
}

void cluster_saves_on_change(struct cluster_saves *saves, const struct store_change *change)
{
	if (!saves->is_leader)
		return;
	if (change->kind == PB__KIND__KIND_VOLUME_GROUP)
		note_new_backup(saves, (const Pb__VolumeGroup *)change->old,
				(const Pb__VolumeGroup *)change->new);
	if (!save_is_triggered_by(change) ||
	    preview_holds_object(saves->control->env.store, change->kind,
				 change->new ?: change->old))
		return;
	if (change->kind == PB__KIND__KIND_BACKUP_TARGET && change->new != NULL)
		add_keeper(saves, (const Pb__BackupTarget *)change->new);
	struct ordered_map_iter it = ordered_map_begin(&saves->keepers);

	for (struct keeper *k; (k = ordered_map_next(&it)) != NULL;) {
		if (change->kind == PB__KIND__KIND_BACKUP_TARGET && change->id == k->target_id)
			abandon_attempt(k);
		save_pace_note_change(&k->pace, sw_mono_ms());
	}
	look_soon(saves, 0);
}

/* ---- lifecycle ---- */

void cluster_saves_set_is_leader(struct control *c, bool is_leader)
{
	struct cluster_saves *saves = c->cluster_saves;
	struct ordered_map_iter keepers = ordered_map_begin(&saves->keepers);
	struct store_iter targets = {0};

	if (saves->is_leader == is_leader || c->refcount.closing)
		return;
	saves->is_leader = is_leader;
	if (!is_leader) {
		for (struct keeper *k; (k = ordered_map_next(&keepers)) != NULL;)
			abandon_attempt(k);
		sw_timer_stop(&saves->timer);
		return;
	}
	for (const struct store_object *o;
	     (o = store_next(c->env.store, PB__KIND__KIND_BACKUP_TARGET, &targets)) != NULL;)
		add_keeper(saves, (const Pb__BackupTarget *)o);
	look_soon(saves, 0);
}

struct cluster_saves *cluster_saves_new(struct control *c)
{
	struct cluster_saves *saves = sw_new(struct cluster_saves);

	saves->control = c;
	sw_timer_init(&saves->timer, c->env.loop, &c->refcount, saves_on_timer);
	return saves;
}

void cluster_saves_close(struct cluster_saves *saves)
{
	cluster_saves_set_is_leader(saves->control, false);
	sw_timer_close(&saves->timer);
}

void cluster_saves_free(struct cluster_saves *saves)
{
	struct ordered_map_iter it = ordered_map_begin(&saves->keepers);

	for (struct keeper *k; (k = ordered_map_next(&it)) != NULL;)
		keeper_free(k);
	ordered_map_fini(&saves->keepers);
	free(saves);
}
