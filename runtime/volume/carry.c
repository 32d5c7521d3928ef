/* Containers can write to the destination, so it is walked by descriptor, following no link. */
#include "runtime/volume/carry.h"

#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "runtime/volume/volume.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#define STAGING_DIR ".swarm-carry"

enum { DEPTH_MAX = 256 };

static int open_dir(int parent_fd, const char *name)
{
	return openat(parent_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

static bool is_from_image(char *const *image_dirs, const char *path, const struct stat *st)
{
	for (; image_dirs != NULL && *image_dirs != NULL; image_dirs++) {
		sw_autofree char *original = sw_asprintf("%s%s", *image_dirs, path);
		struct stat other;

		if (lstat(original, &other) == 0 && other.st_mode == st->st_mode &&
		    other.st_size == st->st_size && other.st_mtim.tv_sec == st->st_mtim.tv_sec &&
		    other.st_mtim.tv_nsec == st->st_mtim.tv_nsec)
			return true;
	}
	return false;
}

/* With `clear`, also removes the image's files. Whatever can't be read counts as data. */
static bool holds_no_data(int fd, const char *path, char *const *image_dirs, bool clear, int depth)
{
	sw_autostrv char **names = NULL;
	bool ok = depth < DEPTH_MAX && sw_list_dir(fd, ".", SIZE_MAX, &names) == 0;

	for (char **name = names; ok && *name != NULL; name++) {
		sw_autofree char *child = sw_asprintf("%s/%s", path, *name);
		sw_autoclose int child_fd = open_dir(fd, *name);
		struct stat st;

		if (sw_streq(child, "/" STAGING_DIR))
			continue;
		if (child_fd >= 0)
			ok = holds_no_data(child_fd, child, image_dirs, clear, depth + 1);
		else if (fstatat(fd, *name, &st, AT_SYMLINK_NOFOLLOW) != 0 || S_ISDIR(st.st_mode))
			ok = false;
		else if (st.st_size > 0)
			ok = is_from_image(image_dirs, child, &st) &&
			     (!clear || unlinkat(fd, *name, 0) == 0);
	}
	return ok;
}

static int copy_to_staging(const char *from, int to_fd, struct sw_error *err)
{
	sw_autoclose int fd =
		mkdirat(to_fd, STAGING_DIR, 0700) == 0 ? open_dir(to_fd, STAGING_DIR) : -1;

	if (fd < 0)
		return sw_fail_sys(err, errno, "can't create " STAGING_DIR);
	sw_autofree char *path = sw_asprintf("/proc/self/fd/%d", fd);
	int rc = vol_populate(path, from, err);

	return rc == 0 && syncfs(fd) != 0 ? sw_fail_sys(err, errno, "can't sync the copy") : rc;
}

int vol_carry_stage(const char *from, const char *to, char *const *image_dirs, struct sw_error *err)
{
	sw_autofree char *staging = sw_asprintf("%s/" STAGING_DIR, to);
	sw_autoclose int fd = open(to, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rc;

	if (fd < 0)
		return sw_fail_sys(err, errno, "can't open %s", to);
	if (!holds_no_data(fd, "", image_dirs, false, 0))
		return sw_fail(err, SW_EEXIST, "%s holds other data", to);
	rc = sw_remove_tree(staging, err);
	if (rc == 0)
		rc = copy_to_staging(from, fd, err);
	if (rc == 0 && !holds_no_data(fd, "", image_dirs, true, 0))
		rc = sw_fail(err, SW_EEXIST, "%s holds other data", to);
	if (rc != 0)
		(void)!sw_remove_tree(staging, &(struct sw_error){0});
	return rc;
}

/*
 * Directories and empty files that exist on both sides stay where they are. They may be mount
 * points in a container, and replacing one would detach its mount. Sets errno on failure.
 */
static bool move_entries(int from_fd, int to_fd, int depth)
{
	sw_autostrv char **names = NULL;
	struct stat st;
	bool ok = fstat(from_fd, &st) == 0 && fchown(to_fd, st.st_uid, st.st_gid) == 0 &&
		  fchmod(to_fd, st.st_mode & 07777) == 0 &&
		  sw_list_dir(from_fd, ".", SIZE_MAX, &names) == 0;

	for (char **name = names; ok && *name != NULL; name++) {
		sw_autoclose int in = open_dir(from_fd, *name);
		sw_autoclose int out = open_dir(to_fd, *name);

		if (in >= 0 && out >= 0 && depth < DEPTH_MAX)
			ok = move_entries(in, out, depth + 1);
		else if (in >= 0 || fstatat(to_fd, *name, &st, AT_SYMLINK_NOFOLLOW) != 0 ||
			 fstatat(from_fd, *name, &st, AT_SYMLINK_NOFOLLOW) != 0 || st.st_size > 0)
			ok = renameat(from_fd, *name, to_fd, *name) == 0;
	}
	return ok;
}

int vol_carry_finish(const char *to, struct sw_error *err)
{
	sw_autofree char *staging = sw_asprintf("%s/" STAGING_DIR, to);
	sw_autoclose int to_fd = open(to, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (to_fd < 0)
		return sw_fail_sys(err, errno, "can't open %s", to);
	sw_autoclose int from_fd = open_dir(to_fd, STAGING_DIR);

	if (from_fd < 0 && errno == ENOENT)
		return 0;
	if (from_fd < 0 || !move_entries(from_fd, to_fd, 0) || syncfs(to_fd) != 0)
		return sw_fail_sys(err, errno, "can't move the files out of %s", staging);
	return sw_remove_tree(staging, err);
}
