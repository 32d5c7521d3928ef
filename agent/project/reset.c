#include "agent/project/reset.h"

#include "agent/project/marks.h"
#include "base/date.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#define ATTRIBUTE "trusted.swarm.reset"

struct announcement {
	uint64_t id;
	uint64_t inode; /* a mirror or a backup copies the attribute, but not this */
};

int reset_announce(const struct workdir *w, const char *place, uint64_t id, struct sw_error *err)
{
	sw_autoclose int fd = workdir_open_entry(w, place);
	struct stat st;

	if (fd < 0 && errno == ENOENT)
		return 0;
	if (fd < 0 || fstat(fd, &st) != 0 ||
	    fsetxattr(fd, ATTRIBUTE, &(struct announcement){id, st.st_ino},
		      sizeof(struct announcement), 0) != 0 ||
	    fsync(fd) != 0)
		return sw_fail_sys(err, errno, "can't mark %s/%s", w->path, place);
	return 0;
}

char *reset_find_due(const struct workdir *w, const char *place, uint64_t id)
{
	sw_autofree char *parent = entry_path_parent(place);
	sw_autoclose int fd = workdir_open_entry(w, place);
	struct announcement found;
	struct stat st;

	if (fd >= 0 && fgetxattr(fd, ATTRIBUTE, &found, sizeof found) == sizeof found &&
	    found.id == id && fstat(fd, &st) == 0 && found.inode == st.st_ino)
		return sw_strdup(place);
	return *parent != 0 ? reset_find_due(w, parent, id) : NULL;
}

static bool is_empty_directory(const struct workdir *w, const char *path)
{
	sw_autoclose int fd = workdir_open_path(w, path, O_RDONLY | O_DIRECTORY);
	sw_autostrv char **names = NULL;

	return sw_list_dir(fd, ".", /* max_names */ 0, &names) == 0;
}

/*
 * Directories with the same suffix are put back together, so it must be that of this reset alone.
 * An empty directory is what a crash has left of a reset, so its name is free.
 */
char *reset_choose_kept_place(const struct workdir *w, const char *place, uint64_t id)
{
	sw_autoclose int parent_fd = workdir_open_parent(w, place);
	struct sw_date d = sw_date_from_unix((int64_t)(id / 1000));
	sw_autofree char *first =
		sw_asprintf("%s.kept-%04lld%02d%02d-%02d%02d%02d", place, (long long)d.year,
			    d.month, d.day, d.hour, d.minute, d.second);

	for (unsigned n = 1;; n++) {
		char *kept = n == 1 ? sw_strdup(first) : sw_asprintf("%s-%u", first, n);
		struct stat st;

		if (fstatat(parent_fd, basename(kept), &st, AT_SYMLINK_NOFOLLOW) != 0 ||
		    is_empty_directory(w, kept))
			return kept;
		free(kept);
	}
}

/* A volume group takes a missing directory for a lost disk, so there is one at every moment. */
static bool exchange_directory(const struct workdir *w, int parent_fd, const char *place,
			       const char *kept)
{
	sw_autoclose int fd = -1;

	if (mkdirat(parent_fd, basename(kept), 0755) != 0 ||
	    (fd = workdir_open_path(w, kept, O_RDONLY | O_DIRECTORY)) < 0 || fchmod(fd, 0755) != 0)
		return false;
	mark_as_new(fd, place);
	if (renameat2(parent_fd, basename(kept), parent_fd, basename(place), RENAME_EXCHANGE) != 0)
		return false;
	(void)unlinkat(parent_fd, basename(kept), AT_REMOVEDIR); /* if there is nothing to keep */
	return true;
}

int reset_perform(const struct workdir *w, const char *place, uint64_t id, struct sw_error *err)
{
	sw_autofree char *kept = reset_choose_kept_place(w, place, id);
	sw_autoclose int parent_fd = workdir_open_parent(w, place),
			 fd = workdir_open_entry(w, place);
	struct stat st;
	bool is_done = fd >= 0 && fstat(fd, &st) == 0;

	(void)unlinkat(parent_fd, basename(kept), AT_REMOVEDIR);
	if (is_done && S_ISDIR(st.st_mode))
		is_done = exchange_directory(w, parent_fd, place, kept);
	else if (is_done)
		is_done = renameat2(parent_fd, basename(place), parent_fd, basename(kept),
				    RENAME_NOREPLACE) == 0;
	if (!is_done || fsync(parent_fd) != 0)
		return sw_fail_sys(err, errno, "can't rename %s/%s to %s", w->path, place,
				   basename(kept));
	/* What is kept may be put back, while the tasks still carry the ID. */
	(void)fremovexattr(fd, ATTRIBUTE);
	(void)fsync(fd);
	return 0;
}
