/*
 * Mounts a half's file system, and takes members onto it and off it. A member is the directory KEY in
 * its root, and is bind-mounted where tasks look for it. Its stamp alone says where its data is, so
 * writing the stamp is the moment at which it changes places. Names with a leading dot are rubbish.
 *
 * Another node may have made the file system, so no link in its root is followed.
 */
#include "agent/volume/standby/halves.h"

#include "agent/volume/data/holdings.h"
#include "agent/volume/data/local_copy.h"
#include "agent/volume/data/own_path.h"
#include "agent/volume/standby/half_strays.h"
#include "base/clock.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/id.h"
#include "base/log.h"
#include "base/str.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>

#define DIR_FLAGS          (O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
#define EXT4_IOC_RESIZE_FS _IOW('f', 16, uint64_t) /* in the kernel's headers only since 6.4 */

enum { USERS_POLL_MS = 50, USERS_WAIT_MS = 30 * 60 * 1000 };

enum direction { ONTO_DISK, INTO_PLACE, TO_KEPT };

struct transfer {
	const char *name;
	enum direction direction;
	struct copy_facts facts; /* when it was decided on */
	char *destination;
	struct local_copy copy;
};

struct work {
	const struct half_job *job;
	struct worker *worker;
	const struct copies *copies;
	char *root; /* where the file system is mounted */
	struct transfer *transfers;
	size_t n_transfers, cap_transfers;
	char **names; /* that containers must let go of */
	bool interrupts, is_clear;
};

static char *path_on_disk(const struct work *k, const char *name)
{
	sw_autofree char *key = member_file_name(name);

	return sw_asprintf("%s/%s", k->root, key);
}

static char *rubbish_path(const struct work *k)
{
	return sw_asprintf("%s/.%s", k->root, sw_id_format(sw_rand_new_seed()).text);
}

static bool is_stamped(const struct work *k, const char *name)
{
	return copies_disk_of(k->copies, name) == k->job->record->disk_id;
}

/* ---- containers ---- */

static void clear_users(void *arg)
{
	struct work *k = arg;

	k->is_clear = half_clear_users(k->job->half, k->names, k->interrupts);
}

static int wait_for_users(struct work *k, bool interrupts, struct sw_error *err)
{
	uint64_t deadline_ms = sw_mono_ms() + USERS_WAIT_MS;
	int rc = worker_check(k->worker, err);

	k->interrupts = interrupts;
	for (; rc == 0; rc = worker_sleep(k->worker, USERS_POLL_MS, err)) {
		worker_run_on_loop(k->worker, clear_users, k);
		if (k->is_clear)
			break;
		if (sw_mono_ms() > deadline_ms)
			return sw_fail(err, SW_ETIMEOUT,
				       "a container has not let go of the files for 30 minutes");
	}
	sw_strv_free(take_ptr(&k->names));
	return rc;
}

static void announce_change(void *arg)
{
	struct half *h = ((const struct work *)arg)->job->half;

	h->is_closed = false;
	half_notify_duties(h, /* must_settle */ true);
	duties_survey_soon(h->duties);
	tasks_retry_waiting_for_volumes(*h->duties->env.tasks);
}

/* ---- the file system ---- */

static bool is_root_mounted(const struct work *k)
{
	struct stat root, parent;

	return stat(k->root, &root) == 0 && stat(k->job->drbd.dir, &parent) == 0 &&
	       root.st_dev != parent.st_dev;
}

static int mount_root(const struct work *k, struct sw_error *err)
{
	if (is_root_mounted(k))
		return 0;
	return sw_mkdir_p(k->root, 0700, err) ?: drbd_mount(&k->job->drbd, k->root, err);
}

static int grow_file_system(const struct work *k, struct sw_error *err)
{
	sw_autoclose int fd = open(k->root, DIR_FLAGS);
	uint64_t n_blocks = k->job->device_size / DRBD_BLOCK_BYTES;

	if (fd < 0 || ioctl(fd, EXT4_IOC_RESIZE_FS, &n_blocks) != 0)
		return sw_fail_sys(err, errno, "can't enlarge the file system");
	return 0;
}

static int discard(const struct work *k, const char *name, struct sw_error *err)
{
	sw_autofree char *path = path_on_disk(k, name), *rubbish = rubbish_path(k);

	return sw_path_exists(path) ? sw_rename(path, rubbish, err) : 0;
}

/* This takes long, so it comes after the containers have been let in. */
static void remove_rubbish(const struct work *k)
{
	sw_autostrv char **entries = NULL;

	sw_list_dir(AT_FDCWD, k->root, SIZE_MAX, &entries);
	for (char **entry = entries; *entry != NULL && !k->job->record->is_retired; entry++) {
		sw_autofree char *path = sw_asprintf("%s/%s", k->root, *entry);

		if (**entry == '.')
			(void)!sw_remove_tree(path, NULL);
	}
	for (size_t i = 0; i < k->job->record->n_names; i++) {
		sw_autofree char *trash =
			copies_side_dir(k->copies, AREA_TRASH, k->job->record->names[i]);

		(void)!sw_remove_tree(trash, NULL);
	}
}

/* ---- one member ---- */

static int bind_member(const struct work *k, const char *name, struct sw_error *err)
{
	sw_autofree char *path = path_on_disk(k, name);
	sw_autoclose int fd = open(path, DIR_FLAGS);

	return fd < 0 ? sw_fail_sys(err, errno, "can't open %s", path)
		      : copies_mount(k->copies, name, fd, err);
}

static int unbind_member(const struct work *k, const char *name, bool disowns, struct sw_error *err)
{
	HOLD_MEMBER(name);
	const Pb__GroupMember m = {.name = (char *)name};
	int rc;

	if (!is_stamped(k, name))
		return 0;
	rc = copies_vacate(k->copies, name, err);
	return rc == 0 && disowns ? copies_take_step(k->copies, &m, PLAN_CLEAR, NULL, 0, NULL, err)
				  : rc;
}

static void note_kept(const struct work *k, const char *name, const char *kept)
{
	holdings_mark(k->copies, name, MARK_KNOWN);
	sw_warn("kept replaced data", SW_STR("volume", name), SW_STR("as", kept));
}

/* Only a promotion that an operator has forced can find a member missing from the disk. */
static int claim_member(const struct work *k, const Pb__GroupMember *m, enum sync_member_step step,
			const struct copy_facts *f, struct sw_error *err)
{
	sw_autofree char *path = path_on_disk(k, m->name), *kept = NULL;
	int rc = f->disk_id == 0 ? sw_mkdir_p_durable(path, 0755, err) : 0;

	if (rc == 0 && step == MEMBER_PUT_ASIDE &&
	    (rc = copies_take_step(k->copies, m, PLAN_KEEP, f, 0, &kept, err)) == 0)
		note_kept(k, m->name, kept);
	return rc ?: copies_stamp(k->copies, m, k->job->record->disk_id, err);
}

/* ---- transfers ---- */

static void add_transfer(struct work *k, const char *name, enum direction direction,
			 const struct copy_facts *f)
{
	sw_grow(k->transfers, k->cap_transfers, k->n_transfers + 1);
	k->transfers[k->n_transfers++] =
		(struct transfer){name, direction, *f, .copy = {-1, -1, -1, k->job->drbd.dir}};
	if (direction != TO_KEPT)
		k->names = sw_strv_add(k->names, name);
}

static Pb__GroupMember member_of(const struct transfer *t)
{
	return (Pb__GroupMember){.name = (char *)t->name,
				 .lineage = t->facts.stamp_lineage,
				 .epoch = t->facts.stamp_epoch};
}

/* A copy that fails for lack of room would first fill the disk for the tasks that run on it. */
static int check_room(const struct transfer *t, struct sw_error *err)
{
	enum { MEASURE_MS = 60000 };
	sw_autofree char *shown = member_display_name(t->name);
	struct sw_tree_usage usage = {0};
	uint64_t room = sw_disk_room(t->copy.to_fd);

	sw_measure_tree(openat(t->copy.from_fd, ".", DIR_FLAGS), sw_mono_ms() + MEASURE_MS, &usage);
	if (usage.n_bytes <= room)
		return 0;
	return sw_fail(err, SW_EFULL, "%.150s has %ju MiB, and %s", shown,
		       (uintmax_t)usage.n_bytes >> 20,
		       t->direction == ONTO_DISK
			       ? "does not fit on its synchronous disk: raise x-standby.size"
			       : "the node has no room to take it off its synchronous disk: free "
				 "some space");
}

/* The disk would get the stack's empty directory, and the tasks would go on writing beside it. */
static int check_is_stacks_own(const struct work *k, const char *name, struct sw_error *err)
{
	const Pb__VolumeGroup *g = k->job->group;
	const Pb__GroupMember *m = g != NULL ? group_find_member(g, name) : NULL;

	if (m == NULL || !own_path_is_data(k->copies, m))
		return 0;
	return sw_fail(
		err, SW_EPRECOND,
		"its tasks mount the node's own %s, which can't be put on a synchronous disk: "
		"deploy without \"sync\", and make it the stack's data with \"swarmctl "
		"volume move\"",
		m->host_path);
}

static int open_transfer(const struct work *k, struct transfer *t, struct sw_error *err)
{
	sw_autofree char *path = path_on_disk(k, t->name);
	const Pb__GroupMember m = member_of(t);
	int rc = 0;

	if (t->direction == ONTO_DISK) {
		t->destination = rubbish_path(k);
		rc = check_is_stacks_own(k, t->name, err);
		if (rc == 0)
			rc = copies_open_live(k->copies, &m, &t->copy.from_fd, err);
	} else {
		sw_autofree char *area = sw_asprintf(AREA_UNLOADED "/%u", k->job->record->minor);

		t->destination = copies_side_dir(k->copies, area, t->name);
		if ((t->copy.from_fd = open(path, DIR_FLAGS)) < 0)
			rc = sw_fail_sys(err, errno, "can't open %s", path);
	}
	if (rc == 0)
		rc = sw_remove_tree(t->destination, err);
	return rc ?: copies_open_side(t->destination, &t->copy.to_fd, err) ?: check_room(t, err);
}

static int change_places(const struct work *k, const struct transfer *t, struct sw_error *err)
{
	HOLD_MEMBER(t->name);
	const Pb__GroupMember m = member_of(t);
	sw_autofree char *kept = NULL;
	struct copy_facts f;
	int rc = copies_look(k->copies, t->name, &f, err);

	if (rc != 0)
		return rc;
	if (t->direction == TO_KEPT) {
		kept = copies_choose_kept_name(k->copies, t->name, k->job->record->epoch);
		if ((rc = copies_adopt_side(k->copies, kept, t->destination, err)) == 0)
			note_kept(k, t->name, kept);
		return rc;
	}
	if (f.stamp_lineage != m.lineage || f.stamp_epoch != m.epoch ||
	    f.disk_id != t->facts.disk_id)
		return sw_fail(err, SW_EUNAVAIL, "%s has been replaced or removed meanwhile",
			       t->name);
	if (t->direction == ONTO_DISK)
		return copies_stamp(k->copies, &m, k->job->record->disk_id, err)
			       ?: bind_member(k, t->name, err);
	if ((rc = copies_vacate(k->copies, t->name, err)) == 0)
		rc = copies_adopt_side(k->copies, t->name, t->destination, err);
	return rc ?: copies_stamp(k->copies, &m, 0, err);
}

static int finish_transfer(const struct work *k, struct transfer *t, struct sw_error *err)
{
	sw_autofree char *copied = sw_asprintf("%s/_data", t->destination),
			 *path = path_on_disk(k, t->name);
	int rc = local_copy_finish(&t->copy, k->worker, err);

	if (rc == 0 && t->direction == ONTO_DISK)
		rc = discard(k, t->name, err) ?: sw_rename(copied, path, err);
	if (rc == 0)
		rc = worker_check(k->worker, err) ?: change_places(k, t, err);
	if (rc == 0 && t->direction != ONTO_DISK)
		(void)!discard(k, t->name, NULL); /* at worst, it is kept once more */
	return rc;
}

/* The containers stop once, and only for the last changes. */
static int run_transfers(struct work *k, struct sw_error *err)
{
	int rc = 0;

	if (k->n_transfers == 0)
		return 0;
	remove_rubbish(k);
	for (size_t i = 0; rc == 0 && i < k->n_transfers; i++)
		if ((rc = open_transfer(k, &k->transfers[i], err)) == 0)
			rc = local_copy_begin(&k->transfers[i].copy, k->worker, err);
	if (rc == 0 && (rc = wait_for_users(k, /* interrupts */ true, err)) == 0) {
		for (size_t i = 0; rc == 0 && i < k->n_transfers; i++)
			rc = finish_transfer(k, &k->transfers[i], err);
		worker_run_on_loop(k->worker, announce_change, k);
	}
	while (k->n_transfers > 0) {
		struct transfer *t = &k->transfers[--k->n_transfers];

		local_copy_fini(&t->copy);
		if (t->destination != NULL)
			(void)!sw_remove_tree(t->destination, NULL);
		free(t->destination);
	}
	return rc;
}

/* ---- goals ---- */

static bool belongs_on_disk(const struct work *k, const char *name)
{
	const Pb__GroupMember *m =
		k->job->goal == GOAL_SERVE ? group_find_member(k->job->group, name) : NULL;

	return m != NULL && sw_streq(m->name, name);
}

/* Nothing is deleted but what an operator has removed. Files that may lack writes are only kept. */
static int unload_others(struct work *k, struct sw_error *err)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < k->job->record->n_names; i++) {
		const char *name = k->job->record->names[i];
		sw_autofree char *path = path_on_disk(k, name);
		struct copy_facts f;
		struct stat st;

		if (belongs_on_disk(k, name) || (rc = copies_look(k->copies, name, &f, err)) != 0)
			continue;
		if (k->job->group != NULL && group_has_discarded(k->job->group, name))
			rc = unbind_member(k, name, /* disowns */ true, err)
				     ?: discard(k, name, err);
		else if (f.disk_id == k->job->record->disk_id && !k->job->record->is_behind)
			add_transfer(k, name, INTO_PLACE, &f);
		else if ((lstat(path, &st) == 0 || errno != ENOENT) && !vol_dir_is_empty(path))
			add_transfer(k, name, TO_KEPT, &f);
	}
	return rc ?: run_transfers(k, err);
}

static int mount_member(struct work *k, const Pb__GroupMember *m, bool *has_changed,
			struct sw_error *err)
{
	HOLD_MEMBER(m->name);
	sw_autoclose int fd = -1;
	struct copy_facts f;
	int rc = copies_look(k->copies, m->name, &f, err);
	enum sync_member_step step = sync_plan_member(m, k->job->record->disk_id, &f);

	if (rc != 0 || (step != MEMBER_MOUNT && step != MEMBER_PUT_ASIDE) ||
	    (f.disk_id != 0 && copies_open_live(k->copies, m, &fd, NULL) == 0))
		return rc;
	*has_changed = true;
	if (f.disk_id == 0 || f.stamp_lineage != m->lineage || f.stamp_epoch != m->epoch)
		rc = claim_member(k, m, step, &f, err);
	return rc ?: bind_member(k, m->name, err);
}

static int pack_members(struct work *k, struct sw_error *err)
{
	for (size_t i = 0; i < k->job->group->n_members; i++) {
		const Pb__GroupMember *m = k->job->group->members[i];
		struct copy_facts f;
		int rc = copies_look(k->copies, m->name, &f, err);

		if (rc != 0)
			return rc;
		if (sync_plan_member(m, k->job->record->disk_id, &f) == MEMBER_PACK)
			add_transfer(k, m->name, ONTO_DISK, &f);
		else if (f.disk_id != k->job->record->disk_id)
			return sw_fail(err, SW_EUNAVAIL, "%s is not in place yet", m->name);
	}
	return run_transfers(k, err);
}

static int serve(struct work *k, struct sw_error *err)
{
	bool has_changed = false;
	int rc = mount_root(k, err);

	for (size_t i = 0; rc == 0 && i < k->job->group->n_members; i++)
		rc = mount_member(k, k->job->group->members[i], &has_changed, err);
	if (has_changed)
		worker_run_on_loop(k->worker, announce_change, k);
	if (rc != 0)
		return rc;
	rc = grow_file_system(k, err) ?: unload_others(k, err) ?: pack_members(k, err);
	remove_rubbish(k);
	return rc;
}

/* Removing a mount point also unmounts it for the containers that see all of the host's mounts. */
static int unmount(struct work *k, bool disowns, struct sw_error *err)
{
	const Pb__SyncRecord *r = k->job->record;
	bool has_members;
	int rc;

	for (size_t i = 0; i < r->n_names; i++)
		if (is_stamped(k, r->names[i]))
			k->names = sw_strv_add(k->names, r->names[i]);
	has_members = k->names != NULL;
	rc = wait_for_users(k, /* interrupts */ false, err);
	for (size_t i = 0; rc == 0 && i < r->n_names; i++)
		rc = unbind_member(k, r->names[i], disowns, err);
	if (rc != 0)
		return rc;
	if (has_members)
		worker_run_on_loop(k->worker, announce_change, k);
	(void)umount2(k->root, MNT_DETACH);
	if (rmdir(k->root) != 0 && errno != ENOENT)
		return sw_fail_sys(err, errno, "can't unmount %s", k->root);
	remove_rubbish(k);
	return 0;
}

static bool has_stamped_member(const struct work *k)
{
	for (size_t i = 0; i < k->job->record->n_names; i++)
		if (is_stamped(k, k->job->record->names[i]))
			return true;
	return false;
}

static bool has_files_to_keep(const struct work *k, const char *data)
{
	if (access(data, F_OK) != 0 && errno == ENOENT)
		return false;
	return has_stamped_member(k) || is_root_mounted(k) || !drbd_is_partial(&k->job->drbd);
}

static int unpack(struct work *k, struct sw_error *err)
{
	sw_autofree char *data = sw_asprintf("%s/data", k->job->drbd.dir);
	int rc = has_files_to_keep(k, data) ? mount_root(k, err) ?: unload_others(k, err) : 0;

	/* A half that differs may have no sound file system, and the next standby waits for its place. */
	if (rc != 0 && rc != SW_ECANCELED && k->job->record->differs && !has_stamped_member(k)) {
		sw_warn("can't copy the files off a synchronous disk, so its image is kept",
			SW_ERR(err));
		*err = (struct sw_error){0};
		return unmount(k, /* disowns */ true, err) ?: half_set_aside(k->job->drbd.dir, err);
	}
	return rc ?: unmount(k, /* disowns */ true, err);
}

int half_files_run(const struct half_job *job, struct worker *w, struct sw_error *err)
{
	struct work k = {job, w, &job->half->duties->copies, sw_asprintf("%s/root", job->drbd.dir)};
	int rc;

	if (job->goal == GOAL_SERVE)
		rc = serve(&k, err);
	else if (job->goal == GOAL_UNPACK)
		rc = unpack(&k, err);
	else
		rc = unmount(&k, job->goal == GOAL_DISOWN, err);
	sw_strv_free(k.names);
	free(k.transfers);
	free(k.root);
	return rc;
}
