#include "manager/volumes/backup/saved_points.h"

#include "base/mem.h"
#include "base/str.h"
#include "manager/data/copies.h"
#include "manager/volumes/backup/project_data.h"

#include <sys/param.h>

void saved_points_fini(struct saved_points *p)
{
	while (p->n_items > 0)
		msg_free(&p->items[--p->n_items]->base);
	free(take_ptr(&p->items));
}

/* A backup that began before the last deploy or entry shows another release, or other files. */
static int64_t find_last_change_ms(const struct saved_points *p)
{
	const struct store *s = store_tx_get_store(p->tx);
	const Pb__Stack *stack = project_find_deployed(p->tx, p->project);
	const Pb__DataChange *entry = undo_log_find(s, p->project, 0);
	int64_t last_ms = entry != NULL ? entry->created_ms : 0;
	struct store_iter it = {0};

	if (stack == NULL)
		return last_ms;
	for (const Pb__StackGeneration *g; (g = store_next_generation(s, stack->id, &it)) != NULL;)
		if (g->generation == stack->generation)
			last_ms = MAX(last_ms, g->created_ms);
	return last_ms;
}

static bool find_result(const struct saved_points *p, const Pb__VolumeGroup *g,
			Pb__BackupResult *ret)
{
	for (size_t i = 0; i < p->n_runs; i++)
		if (p->runs[i]->operation_id != 0 &&
		    group_find_backup_result(g, p->runs[i]->operation_id, ret))
			return true;
	return false;
}

static int check_outcome(const struct saved_points *p, const char *shown,
			 const Pb__BackupResult *result, struct sw_error *err)
{
	bool is_apart = result->joint != NULL && result->joint->point->is_apart;
	const Pb__BackupTarget *target =
		store_tx_find_by_name(p->tx, PB__KIND__KIND_BACKUP_TARGET, result->target);

	if (*result->error != 0)
		return sw_fail(err, SW_EPRECOND, "%s was not backed up to %s: %s", shown,
			       result->target, result->error);
	if (*result->snapshot == 0)
		return sw_fail(err, SW_EPRECOND, "restic has not named the snapshot of %s", shown);
	if (target != NULL && *target->damage != 0)
		return sw_fail(err, SW_EPRECOND, "%s is damaged (swarmctl status): %s",
			       result->target, target->damage);
	if (result->n_failed_commands > 0)
		return sw_fail(err, SW_EPRECOND, "the backup of %s is incomplete: %s", shown,
			       result->failed_commands[0]->error);
	if (is_apart && !p->allows_apart)
		return sw_fail(err, SW_EPRECOND,
			       "the volumes were not backed up at one instant, and x-swarm-backup "
			       "has no \"instant: node\"");
	return 0;
}

/* Only data with an x-backup may be in a snapshot of its own. */
static bool is_in_right_snapshot(const struct saved_points *p, const Pb__VolumeGroup *g,
				 const Pb__BackupResult *result)
{
	const Pb__Stack *stack = project_find_deployed(p->tx, p->project);
	uint64_t generation = stack != NULL ? stack->generation : 0;

	if (result->joint != NULL)
		return sw_streq(result->target, p->target) &&
		       result->joint->point->generation == generation;
	sw_automsg Pb__BackupPolicy *own = project_find_own_backup(p->tx, g, p->project);

	return own != NULL && sw_streq(own->target, result->target);
}

static bool is_fresh(const struct saved_points *p, const Pb__VolumeGroup *g, const char *name,
		     const Pb__BackupResult *result, int64_t last_change_ms)
{
	const Pb__GroupMember *m = group_find_member(g, name);
	/* Only the latest run has its beginning by the leader's clock. */
	int64_t began_ms =
		g->backup->run == result->run ? g->backup->started_ms : result->instant_ms;

	if (m == NULL || store_tx_now(p->tx) - result->ended_ms > SAVED_POINTS_FRESH_MS)
		return false;
	return began_ms >= MAX(last_change_ms, MAX(m->joined_ms, m->copy_ms));
}

static bool is_point_of(const Pb__SavedPoint *point, const Pb__BackupResult *result)
{
	return sw_streq(point->target, result->target) &&
	       sw_streq(point->snapshot, result->snapshot);
}

static void add_point(struct saved_points *p, const Pb__BackupResult *result)
{
	for (size_t i = 0; i < p->n_items; i++)
		if (is_point_of(p->items[i], result))
			return;
	Pb__SavedPoint *point = msg_new(&pb__saved_point__descriptor);

	msg_set_str(&point->target, result->target);
	msg_set_str(&point->snapshot, result->snapshot);
	point->instant_ms = result->instant_ms;
	msg_add(&p->items, &p->n_items, point);
	if (result->joint == NULL)
		return;
	/* The project's snapshot comes first. */
	p->items[p->n_items - 1] = p->items[0];
	p->items[0] = point;
}

static int fail_as_outdated(const char *shown, struct sw_error *err)
{
	return sw_fail(err, SW_ECONFLICT, "%s has no backup from just before this deploy", shown);
}

int saved_points_find(struct saved_points *p, char *const *data, struct sw_error *err)
{
	int64_t last_change_ms = find_last_change_ms(p);
	uint64_t joint_run = 0;

	for (char *const *name = data; *name != NULL; name++) {
		const Pb__VolumeGroup *g = copies_find_group(p->tx, *name);
		sw_autofree char *shown = member_display_name(*name);
		Pb__BackupResult result;

		if (g == NULL || !find_result(p, g, &result))
			return fail_as_outdated(shown, err);
		if (check_outcome(p, shown, &result, err) != 0)
			return err->code;
		if (!is_in_right_snapshot(p, g, &result) ||
		    !is_fresh(p, g, *name, &result, last_change_ms))
			return fail_as_outdated(shown, err);
		/* Two runs of the project are two instants. */
		if (result.joint != NULL && joint_run != 0 && result.run != joint_run)
			return fail_as_outdated(shown, err);
		if (result.joint != NULL)
			joint_run = result.run;
		add_point(p, &result);
	}
	return 0;
}

bool saved_points_are_of_entry(const struct saved_points *p, const Pb__DataChange *entry)
{
	if (p->n_runs == 0)
		return false;
	const Pb__VolumeGroup *g =
		store_tx_get(p->tx, PB__KIND__KIND_VOLUME_GROUP, p->runs[0]->group_id);
	Pb__BackupResult result;

	if (g == NULL || !find_result(p, g, &result) || *result.error != 0)
		return false;
	for (size_t i = 0; i < entry->n_backups; i++)
		if (is_point_of(entry->backups[i], &result))
			return true;
	return false;
}
