/*
 * A file whose content has changed although its times have not was probably damaged by the source's
 * disk, and the mirror may have its last good version. Before an update overwrites such files, they are
 * copied to an ordinary volume, which only an operator removes.
 */
#include "agent/volume/internal.h"
#include "agent/volume/rounds.h"
#include "base/clock.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/str.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>

/* The name depends only on the mirror's state, so a crash and a retry leave one volume. */
static char *name_volume(const Pb__VolumeGroup *g, size_t member, int64_t instant_ms)
{
	sw_autofree char *prefix = member_aside_prefix(g->members[member]->name);
	char t[32];

	sw_time_rfc3339(instant_ms, t);
	return sw_asprintf("%s%.4s%.2s%.2s-%.2s%.2s%.2s-%zu", prefix, t, t + 5, t + 8, t + 11,
			   t + 14, t + 17, member + 1);
}

static int make_volume(const struct copies *c, struct worker *w, const char *name, int delta_fd,
		       struct sw_error *err)
{
	sw_autofree char *dir = copies_side_dir(c, AREA_SNAPSHOTS, name);
	sw_autofree char *volume = sw_asprintf("%s/%s", vol_store_dir(c->volumes), name);
	struct mirror_scan scan = {.root_fd = -1, .delta_fd = delta_fd};
	int rc = sw_remove_tree(dir, err) ?: copies_open_side(dir, &scan.root_fd, err);

	(void)lseek(delta_fd, 0, SEEK_SET);
	rc = rc ?: worker_run_mirror(w, MIRROR_APPLY, &scan, WORK_TIMEOUT_MS, NULL, err);
	sw_close_fd(&scan.root_fd);
	return rc ?: sw_rename(dir, volume, err);
}

static void describe(Pb__CopyState *state, const char *volume, struct mirror_summary *found)
{
	sw_autofree char *file = NULL, *others = NULL, *text = NULL;

	found->first_missed[sizeof found->first_missed - 1] = 0;
	file = sw_shorten(found->first_missed, 100);
	others = found->n_missed > 1 ? sw_asprintf(" and %" PRIu64 " more", found->n_missed - 1)
				     : sw_strdup("");
	text = sw_asprintf(
		"the content of \"%s\"%s changed without a write, so check the disk of the "
		"volume's node. The earlier content is in the volume %s: copy back what "
		"you need, and then remove that volume",
		file, others, volume);
	msg_set_str(&state->damage, text);
	msg_set_str(&state->set_aside, volume);
}

int aside_save(const struct job *job, struct worker *w, size_t member, int root_fd,
	       Pb__CopyState *state, bool *ret_found, struct sw_error *err)
{
	const struct copies *c = &job->duties->copies;
	const Pb__VolumeGroup *g = job->duty->group;
	sw_autofree char *dir = copies_side_dir(c, AREA_MIRRORS, g->members[member]->name);
	sw_autofree char *path = rounds_path(dir, 0); /* only that round reads every file */
	sw_autofree char *volume = name_volume(g, member, state->instant_ms);
	sw_autoclose int round_fd = open(path, O_RDONLY | O_CLOEXEC);
	sw_autoclose int aside_fd =
		open(vol_store_dir(c->volumes), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	struct mirror_scan scan = {.root_fd = root_fd, .delta_fd = round_fd, .aside_fd = aside_fd};
	struct mirror_summary found = {0};
	int rc;

	if (round_fd < 0 || aside_fd < 0)
		return sw_fail_sys(err, errno, "can't look for damaged files in %s", path);
	scan.max_bytes = sw_disk_room(aside_fd) / 2; /* they are stored once more */
	rc = worker_run_mirror(w, MIRROR_SET_ASIDE, &scan, WORK_TIMEOUT_MS, &found, err);
	if (rc == 0 && found.n_missed > 0 && !vol_exists(c->volumes, volume))
		rc = make_volume(c, w, volume, aside_fd, err);
	if (rc != 0)
		return sw_wrap(err, "files have changed without a write, and the mirror's versions "
				    "can't be set aside");
	if (found.n_missed > 0)
		describe(state, volume, &found);
	*ret_found |= found.n_missed > 0;
	return 0;
}

bool aside_is_pending(const struct job *job, const Pb__CopyState *state)
{
	return *state->set_aside != 0 && vol_exists(job->duties->copies.volumes, state->set_aside);
}

void aside_report_damage(struct job *job, const Pb__CopyState *state)
{
	if (aside_is_pending(job, state))
		msg_add_str(&job->report->set_aside, &job->report->n_set_aside, state->set_aside);
	else if (*state->set_aside != 0 || job->report->n_set_aside > 0)
		return; /* the operator has dealt with it, or another member's news is worse */
	msg_set_str(&job->report->damage, state->damage);
}
