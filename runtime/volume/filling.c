#include "runtime/volume/filling.h"

#include "base/blocking.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

/* It is on the directory around the data, which containers can't reach, and which is renamed along. */
#define FILLING_ATTRIBUTE "user.swarm.filling"

enum { DEPTH_MAX = 64, NOTING_MS = 10000 };

/* The note never leaves its node, so it is stored as it is. */
struct filling {
	uint64_t n_files;
	uint64_t digest; /* a sum, since two directories may list the same names in another order */
};

struct walk {
	struct filling found;
	uint64_t n_files_max;
	uint64_t deadline_ms;
};

static bool walk_directory(struct walk *w, int owned_fd, uint64_t path_hash, int depth);

static bool walk_entry(struct walk *w, int dir_fd, const char *name, uint64_t dir_hash, int depth)
{
	const uint64_t path[] = {dir_hash, sw_hash_str(name)};
	uint64_t path_hash = sw_hash(path, sizeof path);
	struct stat st;

	if (sw_mono_ms() >= w->deadline_ms || fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0)
		return false;
	if (S_ISDIR(st.st_mode)) {
		int fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

		return walk_directory(w, fd, path_hash, depth + 1);
	}
	if (!S_ISREG(st.st_mode) && !S_ISLNK(st.st_mode))
		return true;
	const uint64_t facts[] = {path_hash, (uint64_t)st.st_size, (uint64_t)st.st_mtim.tv_sec,
				  (uint64_t)st.st_mtim.tv_nsec};

	w->found.digest += sw_hash(facts, sizeof facts);
	return ++w->found.n_files <= w->n_files_max;
}

/* Returns false unless it has seen everything. */
static bool walk_directory(struct walk *w, int owned_fd, uint64_t path_hash, int depth)
{
	sw_autoclose int fd = owned_fd;
	DIR *dir = fd >= 0 && depth <= DEPTH_MAX ? fdopendir(fd) : NULL;
	bool is_whole = true;

	if (dir == NULL)
		return false;
	(void)take_fd(&fd);
	while (is_whole) {
		errno = 0;
		const struct dirent *e = readdir(dir);

		if (e == NULL) {
			is_whole = errno == 0;
			break;
		}
		if (!sw_streq(e->d_name, ".") && !sw_streq(e->d_name, ".."))
			is_whole = walk_entry(w, dirfd(dir), e->d_name, path_hash, depth);
	}
	closedir(dir);
	return is_whole;
}

static bool walk_path(struct walk *w, const char *path)
{
	return walk_directory(w, open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC), 0, 0);
}

/* The source is read, because another container may already be writing to the copy. */
void vol_note_filling(const struct vol_store *s, const char *name, const char *source_dir)
{
	sw_autofree char *dir = vol_path(s, name, "");
	struct walk w = {.n_files_max = UINT64_MAX, .deadline_ms = sw_mono_ms() + NOTING_MS};

	SW_WARN_IF_ON_LOOP_THREAD();
	if (!walk_path(&w, source_dir))
		return;
	/* An empty filling of one subpath must not replace the note about another's files. */
	int flags = w.found.n_files > 0 ? 0 : XATTR_CREATE;

	(void)setxattr(dir, FILLING_ATTRIBUTE, &w.found, sizeof w.found, flags);
}

bool vol_was_filled(const struct vol_store *s, const char *name)
{
	sw_autofree char *dir = vol_path(s, name, ""), *options = vol_path(s, name, "options");

	SW_WARN_IF_ON_LOOP_THREAD();
	return sw_path_is_absent(options) && getxattr(dir, FILLING_ATTRIBUTE, NULL, 0) > 0;
}

static bool is_as_new(const struct vol_store *s, const char *name, const char *data)
{
	sw_autofree char *options = vol_path(s, name, "options");
	struct stat st;

	if (!sw_path_is_absent(options) || vol_was_filled(s, name) || lstat(data, &st) != 0)
		return false;
	bool is_roots = st.st_uid == 0 && st.st_gid == 0 && st.st_mode == (S_IFDIR | 0755);

	return is_roots && vol_dir_is_empty(data);
}

int vol_give_if_new(struct vol_store *s, const char *name, uint32_t uid, uint32_t gid,
		    struct sw_error *err)
{
	sw_autofree char *data = vol_path(s, name, "_data");
	int rc = 0;

	SW_WARN_IF_ON_LOOP_THREAD();
	vol_claim(s, name); /* another container may be about to fill it */
	if (is_as_new(s, name, data) && lchown(data, uid, gid) != 0)
		rc = sw_fail_sys(err, errno, "can't change the owner of volume %s", name);
	vol_release_claim(s, name);
	return rc;
}

static struct filling read_note(const struct vol_store *s, const char *name)
{
	sw_autofree char *dir = vol_path(s, name, "");
	struct filling noted;

	SW_WARN_IF_ON_LOOP_THREAD();
	if (getxattr(dir, FILLING_ATTRIBUTE, &noted, sizeof noted) != (ssize_t)sizeof noted)
		noted = (struct filling){0};
	return noted;
}

bool vol_was_given_files(const struct vol_store *s, const char *name)
{
	return read_note(s, name).n_files > 0;
}

bool vol_is_as_filled(const struct vol_store *s, const char *name, uint64_t deadline_ms)
{
	sw_autofree char *data = vol_path(s, name, "_data");
	const struct filling noted = read_note(s, name);
	struct walk w = {.n_files_max = noted.n_files, .deadline_ms = deadline_ms};

	if (!walk_path(&w, data))
		return false;
	return w.found.n_files == 0 ||
	       (w.found.n_files == noted.n_files && w.found.digest == noted.digest);
}
