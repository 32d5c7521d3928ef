/* Copies other data of this node to where a restore would put it. plan.h does the rest. */
#include "agent/project/places.h"
#include "agent/volume/data/local_copy.h"
#include "agent/volume/internal.h"
#include "base/clock.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/str.h"
#include "proto/local_data.h"

#include <errno.h>
#include <fcntl.h>

enum { STOP_WAIT_MS = 120000, MEASURE_MS = 10000 };

/* Tasks mount the node's own path instead of a stack's directory, if only that one has files. */
static char *name_original(const struct copies *c, const Pb__GroupMember *m)
{
	sw_autofree char *place =
		member_name_is_valid(m->copy_from) ? copies_live_path(c, m->copy_from) : NULL;

	if (place != NULL && *m->host_path != 0 && !path_has_files(place) &&
	    path_has_files(m->host_path))
		return m->host_path;
	return m->copy_from;
}

static int wait_for_writers(struct job *job, struct worker *w, const Pb__GroupMember *m,
			    struct sw_error *err)
{
	Pb__GroupMember original = {.name = name_original(&job->duties->copies, m)},
			copy = {.name = m->name};
	const Pb__VolumeGroup both = {.members = (Pb__GroupMember *[]){&original, &copy},
				      .n_members = 2};
	sw_auto(pause) struct pause pause = PAUSE_INIT(job->duties, w, &both);

	pause.stop_deadline_ms = sw_mono_ms() + STOP_WAIT_MS;
	return pause_wait_for_stop(&pause, err);
}

static int open_original(const struct copies *c, const char *name, int *ret_fd,
			 struct sw_error *err)
{
	sw_autoclose int fd = -1;

	errno = EINVAL;
	if (tie_is_host_path(name))
		fd = open(name, O_PATH | O_CLOEXEC);
	else if (member_name_is_valid(name))
		fd = copies_open_in_place(c, name, /* parent */ false);
	if (fd < 0 || (*ret_fd = openat(fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0)
		return sw_fail_sys(err, errno, "can't open it");
	return 0;
}

/* The step is repeated until it works, and must not fill the node's disk each time. */
static int check_room(int from_fd, const char *dir, struct sw_error *err)
{
	struct sw_tree_usage usage = {0};

	sw_measure_tree(openat(from_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC),
			sw_mono_ms() + MEASURE_MS, &usage);
	return sw_check_disk_room(dir, usage.n_bytes, err);
}

int carry_copy(struct job *job, struct worker *w, const Pb__GroupMember *m, struct sw_error *err)
{
	const struct copies *c = &job->duties->copies;
	sw_autofree char *dir = copies_side_dir(c, AREA_RESTORED, m->name),
			 *shown = member_display_name(m->copy_from);
	sw_auto(local_copy) struct local_copy copy = {-1, -1, -1, dir};
	Pb__CopyState state = PB__COPY_STATE__INIT;
	int rc = copies_write_state(dir, NULL, err) ?: sw_remove_tree(dir, err);

	if (rc == 0)
		rc = open_original(c, name_original(c, m), &copy.from_fd, err)
			     ?: copies_open_side(dir, &copy.to_fd, err);
	if (rc == 0)
		rc = check_room(copy.from_fd, dir, err) ?: local_copy_begin(&copy, w, err);
	if (rc == 0)
		rc = wait_for_writers(job, w, m, err) ?: local_copy_finish(&copy, w, err);
	if (rc != 0) {
		(void)!sw_remove_tree(dir, NULL);
		return sw_wrap(err, "can't copy %s", shown);
	}
	state.lineage = m->lineage;
	state.epoch = m->epoch;
	state.instant_ms = sw_wall_ms();
	return copies_write_state(dir, &state, err);
}
