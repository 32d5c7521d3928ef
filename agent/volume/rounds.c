#include "agent/volume/rounds.h"

#include "agent/volume/data/copies.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "proto/msg.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

char *rounds_path(const char *dir, unsigned round)
{
	return sw_asprintf("%s/round-%u", dir, round);
}

static int open_data(const char *dir, int *ret_fd, struct sw_error *err)
{
	sw_autofree char *data = sw_asprintf("%s/_data", dir);

	*ret_fd = open(data, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (*ret_fd < 0 && errno != ENOENT && errno != ENOTDIR)
		return sw_fail_sys(err, errno, "can't open %s", data);
	return *ret_fd < 0 ? sw_fail(err, SW_ECORRUPT, "%s has disappeared", data) : 0;
}

/* Sets *ret_fd to -1 if there is no such round. */
static int open_round(const char *dir, unsigned round, int *ret_fd, struct sw_error *err)
{
	sw_autofree char *path = rounds_path(dir, round);

	*ret_fd = open(path, O_RDONLY | O_CLOEXEC);
	return *ret_fd < 0 && errno != ENOENT ? sw_fail_sys(err, errno, "can't open %s", path) : 0;
}

static int run(struct worker *w, enum mirror_command command, int root_fd, int round_fd,
	       struct mirror_summary *ret, struct sw_error *err)
{
	(void)lseek(round_fd, 0, SEEK_SET);
	return worker_run_mirror(w, command,
				 &(struct mirror_scan){.root_fd = root_fd, .delta_fd = round_fd},
				 WORK_TIMEOUT_MS, ret, err);
}

/* A renamed file comes as a new one, perhaps before its old name goes. */
static int apply_round(struct worker *w, int root_fd, int round_fd, struct sw_error *err)
{
	struct stat st;
	int rc = 0;

	if (fstat(round_fd, &st) != 0 || (uint64_t)st.st_size > sw_disk_room(root_fd))
		rc = run(w, MIRROR_REMOVE, root_fd, round_fd, NULL, err);
	return rc ?: run(w, MIRROR_APPLY, root_fd, round_fd, NULL, err);
}

int rounds_apply(struct worker *w, const char *dir, struct sw_error *err)
{
	sw_autoclose int root_fd = -1;
	int rc = open_data(dir, &root_fd, err);

	/* A round may be repeated, but never after a later one has begun. */
	for (unsigned round = 0; rc == 0 && round < ROUNDS_MAX; round++) {
		sw_autofree char *path = rounds_path(dir, round);
		sw_autoclose int fd = -1;

		if ((rc = open_round(dir, round, &fd, err)) == 0 && fd >= 0)
			rc = apply_round(w, root_fd, fd, err) ?: copies_remove_file(path, err);
	}
	return rc;
}

int rounds_discard(const char *dir, struct sw_error *err)
{
	int rc = 0;

	for (unsigned round = 0; rc == 0 && round < ROUNDS_MAX; round++) {
		sw_autofree char *path = rounds_path(dir, round);

		rc = copies_remove_file(path, err);
	}
	return rc;
}

int rounds_measure(struct worker *w, const char *dir, uint64_t *sum, struct sw_error *err)
{
	sw_autoclose int root_fd = -1;
	int rc = open_data(dir, &root_fd, err);

	for (unsigned round = 0; rc == 0 && round < ROUNDS_MAX; round++) {
		struct mirror_summary s = {0};
		sw_autoclose int fd = -1;

		if ((rc = open_round(dir, round, &fd, err)) == 0 && fd >= 0)
			rc = run(w, MIRROR_MEASURE, root_fd, fd, &s, err);
		if (round > 0) /* an earlier round may have freed the same files */
			s.freed_bytes = 0;
		*sum += s.grown_bytes > s.freed_bytes ? s.grown_bytes - s.freed_bytes : 0;
	}
	return rc;
}

/* ---- rounds that are held back ---- */

static char *held_dir(const char *dir)
{
	return sw_asprintf("%s/held", dir);
}

/* The held rounds count only while they have a state, which therefore comes last and goes first. */
int rounds_drop_held(const char *dir, struct sw_error *err)
{
	sw_autofree char *held = held_dir(dir);

	return copies_write_state(held, NULL, err) ?: sw_remove_tree(held, err);
}

int rounds_hold(const char *dir, uint64_t base_id, uint64_t update_id, struct sw_error *err)
{
	sw_autofree char *held = held_dir(dir);
	Pb__CopyState state = PB__COPY_STATE__INIT;
	int rc = rounds_drop_held(dir, err) ?: sw_mkdir_p_durable(held, 0700, err);

	for (unsigned round = 0; rc == 0 && round < ROUNDS_MAX; round++) {
		sw_autofree char *from = rounds_path(dir, round), *to = rounds_path(held, round);

		if (!sw_path_is_absent(from))
			rc = sw_rename(from, to, err);
	}
	state.base_id = base_id;
	state.update_id = update_id;
	return rc ?: copies_write_state(held, &state, err);
}

unsigned rounds_take_up(const char *dir, uint64_t base_id, uint64_t *ret_update_id)
{
	sw_autofree char *held = held_dir(dir), *path = sw_asprintf("%s/state", held);
	sw_automsg Pb__CopyState *state = copies_read_message(path, &pb__copy_state__descriptor);
	sw_autoclose int dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	unsigned n = 0;

	if (state == NULL || state->base_id != base_id)
		return 0;
	for (; n < ROUNDS_MAX; n++) {
		sw_autofree char *from = rounds_path(held, n), *to = rounds_path(dir, n);

		if (link(from, to) != 0)
			break;
	}
	/* A commit record must never name an update of which a round is missing. */
	if ((n < ROUNDS_MAX && errno != ENOENT) || fsync(dir_fd) != 0) {
		(void)!rounds_discard(dir, NULL);
		return 0;
	}
	*ret_update_id = state->update_id;
	return n;
}
