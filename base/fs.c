#include "base/fs.h"

#include "base/blocking.h"
#include "base/mem.h"
#include "base/str.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#ifdef __linux__
#include <linux/openat2.h>
#include <sys/syscall.h>
#endif

static int read_to_end(int fd, const char *path, size_t max_bytes, char **ret, size_t *ret_n,
		       struct sw_error *err)
{
	sw_autofree char *data = NULL;
	size_t n = 0, capacity = 0;

	for (;;) {
		ssize_t n_read;

		sw_grow(data, capacity, n + 4096);
		n_read = read(fd, data + n, capacity - n - 1);
		if (n_read < 0 && errno == EINTR)
			continue;
		if (n_read < 0)
			return sw_fail_sys(err, errno, "can't read %s", path);
		if (n_read == 0)
			break;
		n += (size_t)n_read;
		if (n > max_bytes)
			return sw_fail(err, SW_ETOOBIG, "%s is larger than %zu bytes", path,
				       max_bytes);
	}
	data[n] = 0;
	*ret = take_ptr(&data);
	if (ret_n != NULL)
		*ret_n = n;
	return 0;
}

int sw_read_file(const char *path, size_t max_bytes, char **ret, size_t *ret_n,
		 struct sw_error *err)
{
	sw_autoclose int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return sw_fail_sys(err, errno, "can't open %s", path);
	return read_to_end(fd, path, max_bytes, ret, ret_n, err);
}

int sw_write_all(int fd, const void *p, size_t n)
{
	const char *next = p;

	while (n > 0) {
		ssize_t written = write(fd, next, n);

		if (written < 0 && errno == EINTR)
			continue;
		if (written < 0)
			return -errno;
		next += written;
		n -= (size_t)written;
	}
	return 0;
}

static int sync_parent(const char *path)
{
	sw_autofree char *dir = sw_strdup(path);
	char *slash = strrchr(dir, '/');
	sw_autoclose int fd = -1;

	if (slash == dir)
		dir[1] = 0; /* the parent is "/" */
	else if (slash != NULL)
		*slash = 0;
	fd = open(slash != NULL ? dir : ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return fd >= 0 && fsync(fd) == 0 ? 0 : -errno;
}

static int write_file(const char *path, const void *p, size_t n, mode_t mode, bool should_sync,
		      struct sw_error *err)
{
	sw_autofree char *tmp_path = sw_asprintf("%s.tmp", path);
	sw_autoclose int fd = -1;
	int rc;

	unlink(tmp_path);
	fd = open(tmp_path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
	if (fd < 0)
		return sw_fail_sys(err, errno, "can't create %s", tmp_path);
	rc = sw_write_all(fd, p, n);
	if (rc == 0 && fchmod(fd, mode) < 0)
		rc = -errno;
	if (rc == 0 && should_sync && fsync(fd) < 0)
		rc = -errno;
	if (rc == 0 && rename(tmp_path, path) < 0)
		rc = -errno;
	if (rc == 0 && should_sync)
		rc = sync_parent(path);
	if (rc < 0) {
		unlink(tmp_path);
		return sw_fail_sys(err, -rc, "can't write %s", path);
	}
	return 0;
}

int sw_write_file(const char *path, const void *p, size_t n, mode_t mode, struct sw_error *err)
{
	SW_WARN_IF_ON_LOOP_THREAD();
	return write_file(path, p, n, mode, true, err);
}

int sw_write_file_nosync(const char *path, const void *p, size_t n, mode_t mode,
			 struct sw_error *err)
{
	return write_file(path, p, n, mode, false, err);
}

int sw_rename(const char *from, const char *to, struct sw_error *err)
{
	int rc;

	SW_WARN_IF_ON_LOOP_THREAD();
	rc = rename(from, to) < 0 ? -errno : sync_parent(to);
	return rc == 0 ? 0 : sw_fail_sys(err, -rc, "can't rename %s to %s", from, to);
}

static int make_dirs(const char *path, mode_t mode, bool should_sync, struct sw_error *err)
{
	sw_autofree char *copy = sw_strdup(path);

	for (char *s = copy + (*copy != 0);; s++) {
		if (*s != '/' && *s != 0)
			continue;
		char saved_char = *s;
		int rc;

		*s = 0;
		rc = mkdir(copy, saved_char == 0 ? mode : 0755) < 0 ? -errno : 0;
		if (rc == 0 && should_sync)
			rc = sync_parent(copy);
		if (rc < 0 && rc != -EEXIST)
			return sw_fail_sys(err, -rc, "can't create directory %s", copy);
		*s = saved_char;
		if (saved_char == 0)
			return 0;
	}
}

int sw_mkdir_p(const char *path, mode_t mode, struct sw_error *err)
{
	if (mkdir(path, mode) == 0 || errno == EEXIST) /* the parents usually exist */
		return 0;
	return make_dirs(path, mode, false, err);
}

int sw_mkdir_p_durable(const char *path, mode_t mode, struct sw_error *err)
{
	SW_WARN_IF_ON_LOOP_THREAD();
	return make_dirs(path, mode, true, err);
}

/*
 * These functions work in untrusted trees, and rely on openat2 to stay inside them. Only nodes use
 * them. Other systems get no weaker substitute: a call from swarmctl fails to link there.
 */
#ifdef __linux__

/* openat2 fails with EAGAIN if a mount or rename interrupts the lookup, so it is retried. */
enum { OPEN_ATTEMPTS_MAX = 100 };

int sw_openat2(int dir_fd, const char *path, const struct open_how *how)
{
	int fd, n_attempts = 0;

	do
		fd = (int)syscall(SYS_openat2, dir_fd, path, how, sizeof *how);
	while (fd < 0 && errno == EAGAIN && ++n_attempts < OPEN_ATTEMPTS_MAX);
	return fd;
}

int sw_open_regular_file(int root_fd, const char *path, enum sw_follow_links follow)
{
	const struct open_how how = {
		.flags =
			O_PATH | O_CLOEXEC | (follow == SW_FOLLOW_PARENT_SYMLINKS ? O_NOFOLLOW : 0),
		.resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS |
			   (follow == SW_FOLLOW_NO_SYMLINKS ? RESOLVE_NO_SYMLINKS : 0)};
	sw_autoclose int path_fd = sw_openat2(root_fd, path, &how);
	char fd_path[48];
	struct stat st;

	if (path_fd < 0 || fstat(path_fd, &st) < 0)
		return -1;
	if (!S_ISREG(st.st_mode)) {
		errno = ENXIO;
		return -1;
	}
	/* Reopening through /proc gives the same file, even if `path` now leads elsewhere. */
	snprintf(fd_path, sizeof fd_path, "/proc/self/fd/%d", path_fd);
	return open(fd_path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
}

char *sw_read_regular_file(int root_fd, const char *path, enum sw_follow_links follow,
			   size_t max_bytes)
{
	sw_autoclose int fd = sw_open_regular_file(root_fd, path, follow);
	char *text = NULL;

	if (fd >= 0 && read_to_end(fd, path, max_bytes, &text, NULL, NULL) < 0)
		errno = EIO;
	return text;
}

/*
 * A container can nest directories tens of thousands of levels deep. So when we remove a tree, any
 * directory deeper than REMOVE_DEPTH_MAX is first moved to the top of the tree, and removed from
 * there. This limits both the recursion depth and the number of open descriptors.
 */
enum { REMOVE_DEPTH_MAX = 32 };

struct removal {
	int top_fd;       /* the directory being removed */
	unsigned n_moved; /* how many directories have been moved to the top */
};

static int move_to_top(struct removal *r, int dir_fd, const char *name)
{
	char new_name[32];

	for (;;) {
		snprintf(new_name, sizeof new_name, ".deep-%u", r->n_moved++);
		if (renameat2(dir_fd, name, r->top_fd, new_name, RENAME_NOREPLACE) == 0)
			return 0;
		if (errno != EEXIST)
			return -errno;
	}
}

/*
 * Returns a descriptor, or -errno. Refuses to cross a mount point, even for a bind mount of the
 * same file system.
 */
static int open_dir(int dir_fd, const char *name)
{
	const struct open_how how = {.flags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC,
				     .resolve = dir_fd == AT_FDCWD ? 0 : RESOLVE_NO_XDEV};
	int fd = sw_openat2(dir_fd, name, &how);

	return fd >= 0 ? fd : errno == EXDEV ? -EBUSY : -errno;
}

static int remove_contents(struct removal *r, int fd, int depth);

static int remove_at(struct removal *r, int dir_fd, const char *name, int depth)
{
	int fd, rc;

	if (unlinkat(dir_fd, name, 0) == 0 || errno == ENOENT)
		return 0;
	if (errno != EISDIR)
		return -errno;
	if (unlinkat(dir_fd, name, AT_REMOVEDIR) == 0 || errno == ENOENT)
		return 0;
	if (errno != ENOTEMPTY)
		return -errno;
	if (depth == REMOVE_DEPTH_MAX)
		return move_to_top(r, dir_fd, name);
	fd = open_dir(dir_fd, name);
	rc = fd < 0 ? fd : remove_contents(r, fd, depth + 1);
	if (rc == 0 && unlinkat(dir_fd, name, AT_REMOVEDIR) < 0 && errno != ENOENT)
		rc = -errno;
	return rc;
}

/* Takes ownership of `fd`. */
static int remove_contents(struct removal *r, int fd, int depth)
{
	DIR *d = fdopendir(fd);
	int rc = 0;

	if (d == NULL) {
		rc = -errno;
		close(fd);
		return rc;
	}
	for (struct dirent *e; rc == 0 && (e = readdir(d)) != NULL;)
		if (!sw_streq(e->d_name, ".") && !sw_streq(e->d_name, ".."))
			rc = remove_at(r, fd, e->d_name, depth);
	closedir(d);
	return rc;
}

static int remove_tree(const char *path)
{
	sw_autoclose int top_fd = -1;
	struct removal r;
	unsigned n_moved_before;
	int rc;

	if (unlink(path) == 0 || errno == ENOENT)
		return 0;
	if (errno != EISDIR)
		return -errno;
	top_fd = open_dir(AT_FDCWD, path);
	if (top_fd < 0)
		return top_fd;
	r = (struct removal){.top_fd = top_fd};
	do { /* another pass is needed if this one moves any directories to the top */
		int fd = openat(top_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);

		n_moved_before = r.n_moved;
		rc = fd < 0 ? -errno : remove_contents(&r, fd, 0);
		if (rc == 0 && rmdir(path) < 0 && errno != ENOENT)
			rc = -errno;
	} while (rc == -ENOTEMPTY && r.n_moved != n_moved_before);
	return rc;
}

int sw_remove_tree(const char *path, struct sw_error *err)
{
	int rc;

	SW_WARN_IF_ON_LOOP_THREAD();
	rc = remove_tree(path);
	return rc < 0 ? sw_fail_sys(err, -rc, "can't remove %s", path) : 0;
}

#endif

int sw_lock_file(const char *path, int *ret_fd, struct sw_error *err)
{
	sw_autoclose int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);

	if (fd < 0)
		return sw_fail_sys(err, errno, "can't open %s", path);
	if (flock(fd, LOCK_EX | LOCK_NB) < 0) {
		if (errno == EWOULDBLOCK)
			return sw_fail(err, SW_EEXIST, "%s is held by another process", path);
		return sw_fail_sys(err, errno, "can't lock %s", path);
	}
	*ret_fd = take_fd(&fd);
	return 0;
}

bool sw_path_exists(const char *path)
{
	return access(path, F_OK) == 0;
}

bool sw_path_is_absent(const char *path)
{
	return access(path, F_OK) != 0 &&
	       (errno == ENOENT || errno == ENOTDIR || errno == ENAMETOOLONG);
}
