/*
 * Manages the directories that back RUN --mount=type=cache mounts. Each directory is in
 * `caches_dir`, and is named after a hash of the cache's ID. In this file, a "step" is one
 * execution of a RUN instruction.
 *
 * A step holds a shared or exclusive flock on its directory, depending on the mount's `sharing`
 * option; removing a directory requires an exclusive lock. If the process that holds a lock is
 * killed, the kernel releases the lock.
 *
 * A directory may be removed after a step has opened it but before the step has locked it. So once
 * the step holds the lock, it checks that the directory is still at its path.
 *
 * A directory is renamed before it is emptied, so that a step never gets a partly deleted cache. If
 * a process is killed while emptying a renamed directory, the next bld_caches_prune deletes the
 * rest.
 */
#include "runtime/builder/caches.h"

#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define TRASH_PREFIX '.' /* directories with this prefix are being removed */

enum { DIR_BUSY = 1 };

static int lock_dir(int fd, int lock_mode)
{
	int rc;

	do
		rc = flock(fd, lock_mode);
	while (rc < 0 && errno == EINTR);
	return rc;
}

static bool is_still_at_path(int fd, const char *dir)
{
	struct stat opened, at_path;

	return fstat(fd, &opened) == 0 && lstat(dir, &at_path) == 0 &&
	       opened.st_dev == at_path.st_dev && opened.st_ino == at_path.st_ino;
}

/* Returns DIR_BUSY if another step holds a conflicting lock. */
static int open_and_lock_dir(const char *dir, const char *id, int lock_mode, int *ret_fd,
			     struct sw_error *err)
{
	for (;;) {
		int rc = sw_mkdir_p(dir, 0755, err), fd;

		if (rc < 0)
			return rc;
		fd = open(dir, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
		if (fd < 0 && errno == ENOENT)
			continue;
		if (fd < 0)
			return sw_fail_sys(err, errno, "can't open cache %s", id);
		if (lock_dir(fd, lock_mode | LOCK_NB) < 0) {
			rc = errno == EWOULDBLOCK
				     ? DIR_BUSY
				     : sw_fail_sys(err, errno, "can't lock cache %s", id);
			close(fd);
			return rc;
		}
		if (is_still_at_path(fd, dir)) {
			(void)!futimens(fd, NULL); /* the mtime records the last use */
			*ret_fd = fd;
			return 0;
		}
		close(fd);
	}
}

int bld_cache_open(const char *caches_dir, const char *id, enum bld_sharing sharing, char **ret_dir,
		   int *ret_fd, struct sw_error *err)
{
	unsigned n_dirs = sharing == BLD_PRIVATE ? BLD_MAX_PRIVATE_DIRS : 1;
	char id_hash[SW_SHA256_HEX_SIZE];
	int rc = DIR_BUSY;

	sw_sha256_hex(id, strlen(id), id_hash);
	for (unsigned k = 0; rc == DIR_BUSY && k < n_dirs; k++) {
		sw_autofree char *dir = k == 0 ? sw_asprintf("%s/%.32s", caches_dir, id_hash)
					       : sw_asprintf("%s/%.32s-%u", caches_dir, id_hash, k);

		rc = open_and_lock_dir(dir, id, sharing == BLD_SHARED ? LOCK_SH : LOCK_EX, ret_fd,
				       err);
		if (rc == 0)
			*ret_dir = take_ptr(&dir);
	}
	return rc;
}

void bld_cache_close(int fd)
{
	(void)!futimens(fd, NULL); /* the mtime records the last use */
	close(fd);
}

/* ---- pruning ---- */

struct directory {
	char *name;
	int64_t last_used_ms;
};

static int compare_most_recent_first(const void *a, const void *b)
{
	const struct directory *x = a, *y = b;

	return x->last_used_ms < y->last_used_ms   ? 1
	       : x->last_used_ms > y->last_used_ms ? -1
						   : strcmp(x->name, y->name);
}

/*
 * Returns a directory's disk usage in bytes. If a file has N hard links, each link counts for 1/N
 * of its size.
 */
static uint64_t disk_usage(char *dir)
{
	char *const roots[] = {dir, NULL};
	FTS *walk = fts_open(roots, FTS_PHYSICAL | FTS_XDEV | FTS_NOCHDIR, NULL);
	uint64_t bytes = 0;

	for (FTSENT *e; walk != NULL && (e = fts_read(walk)) != NULL;)
		if (e->fts_info != FTS_DP && e->fts_info != FTS_NS && e->fts_statp->st_nlink > 0)
			bytes += (uint64_t)e->fts_statp->st_blocks * 512 /
				 (S_ISDIR(e->fts_statp->st_mode) ? 1 : e->fts_statp->st_nlink);
	if (walk != NULL)
		fts_close(walk);
	return bytes;
}

static size_t list_dirs(const char *caches_dir, struct directory **ret)
{
	DIR *d = opendir(caches_dir);
	struct directory *directories = NULL;
	size_t n = 0, cap = 0;

	for (struct dirent *e; d != NULL && (e = readdir(d)) != NULL;) {
		struct stat st;

		if (sw_streq(e->d_name, ".") || sw_streq(e->d_name, "..") ||
		    fstatat(dirfd(d), e->d_name, &st, AT_SYMLINK_NOFOLLOW) < 0 ||
		    !S_ISDIR(st.st_mode))
			continue;
		sw_grow(directories, cap, n + 1);
		directories[n++] = (struct directory){sw_strdup(e->d_name),
						      st.st_mtim.tv_sec * 1000ll +
							      st.st_mtim.tv_nsec / 1000000};
	}
	if (d != NULL)
		closedir(d);
	if (n > 1)
		qsort(directories, n, sizeof *directories, compare_most_recent_first);
	*ret = directories;
	return n;
}

/* Returns 1 if the directory was removed, or 0 if it is in use or no longer exists. */
static int remove_dir(const char *caches_dir, const char *name, struct sw_error *err)
{
	sw_autofree char *dir = sw_asprintf("%s/%s", caches_dir, name);
	sw_autofree char *trash_path =
		*name == TRASH_PREFIX ? sw_strdup(dir)
				      : sw_asprintf("%s/%c%s", caches_dir, TRASH_PREFIX, name);
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC), rc = 0;

	if (fd < 0)
		return errno == ENOENT ? 0 : sw_fail_sys(err, errno, "can't open %s", dir);
	if (lock_dir(fd, LOCK_EX | LOCK_NB) < 0 || !is_still_at_path(fd, dir)) {
		close(fd);
		return 0;
	}
	if (*name != TRASH_PREFIX && rename(dir, trash_path) < 0) {
		/* ENOTEMPTY or EEXIST: an older directory of this name is still being removed. */
		if (errno != ENOTEMPTY && errno != EEXIST)
			rc = sw_fail_sys(err, errno, "can't rename %s", dir);
		close(fd);
		return rc;
	}
	/*
	 * Deleting is slow, so downgrade the lock first. A step that opened the directory just
	 * before the rename can then get a shared lock, see that the directory has moved, and
	 * create a new one. Another bld_caches_prune is still locked out, because it needs an
	 * exclusive lock.
	 */
	if (lock_dir(fd, LOCK_SH | LOCK_NB) == 0) {
		rc = sw_remove_tree(trash_path, err);
		rc = rc == 0 ? 1 : rc;
	}
	close(fd);
	return rc;
}

int bld_caches_prune(const char *caches_dir, int64_t cutoff_ms, uint64_t keep_bytes,
		     size_t *ret_count, uint64_t *ret_bytes, struct sw_error *err)
{
	struct directory *directories;
	size_t n = list_dirs(caches_dir, &directories);
	uint64_t surviving_bytes = 0;
	int rc = 0;

	for (size_t i = 0; i < n; i++) {
		sw_autofree char *dir = sw_asprintf("%s/%s", caches_dir, directories[i].name);
		bool is_trash_or_stale = *directories[i].name == TRASH_PREFIX ||
					 directories[i].last_used_ms < cutoff_ms;
		uint64_t bytes =
			is_trash_or_stale || keep_bytes != UINT64_MAX ? disk_usage(dir) : 0;
		struct sw_error dir_err = {0};
		int remove_rc = 0;

		if (is_trash_or_stale ||
		    (keep_bytes != UINT64_MAX && surviving_bytes + bytes > keep_bytes))
			remove_rc = remove_dir(caches_dir, directories[i].name, &dir_err);
		if (remove_rc == 1) {
			*ret_count += *directories[i].name != TRASH_PREFIX;
			*ret_bytes += bytes;
		} else {
			surviving_bytes += bytes;
		}
		if (remove_rc < 0 && rc == 0) {
			*err = dir_err;
			rc = remove_rc;
		}
		free(directories[i].name);
	}
	free(directories);
	return rc;
}
