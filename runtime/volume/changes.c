#include "runtime/volume/changes.h"

#include "base/blocking.h"
#include "base/dir.h"
#include "base/mem.h"
#include "base/str.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

enum { ENTRIES_MAX = 10000, DEPTH_MAX = 64 };

struct search {
	int64_t since_ms;
	dev_t device;
	size_t n_entries_left;
};

static bool is_newer_file(const struct search *s, const struct stat *st)
{
	int64_t modified_ms = (int64_t)st->st_mtim.tv_sec * 1000 + st->st_mtim.tv_nsec / 1000000;

	return S_ISREG(st->st_mode) && modified_ms >= s->since_ms;
}

/* A container may replace a directory with a link meanwhile, so none is followed. */
static bool find_change(struct search *s, int dir_fd, int depth)
{
	sw_autostrv char **names = NULL;

	if (depth > DEPTH_MAX || sw_list_dir(dir_fd, ".", s->n_entries_left, &names) == -E2BIG)
		return true;
	s->n_entries_left -= sw_strv_len(names);
	for (char **name = names; *name != NULL; name++) {
		struct stat st;

		if (fstatat(dir_fd, *name, &st, AT_SYMLINK_NOFOLLOW) != 0)
			continue;
		if (is_newer_file(s, &st))
			return true;
		if (!S_ISDIR(st.st_mode) || st.st_dev != s->device)
			continue;
		sw_autoclose int fd =
			openat(dir_fd, *name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

		if (fd >= 0 && find_change(s, fd, depth + 1))
			return true;
	}
	return false;
}

bool vol_path_has_changed(const char *path, int64_t since_ms)
{
	struct stat st;

	SW_WARN_IF_ON_LOOP_THREAD();
	if (stat(path, &st) != 0)
		return false;
	struct search s = {since_ms, st.st_dev, ENTRIES_MAX};

	if (!S_ISDIR(st.st_mode))
		return is_newer_file(&s, &st);
	sw_autoclose int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd >= 0 && find_change(&s, fd, 0);
}
