/*
 * Finds, hashes and copies the source files of a Dockerfile's COPY or ADD instruction. Directories
 * may contain untrusted symbolic links, so we traverse directories by file descriptor rather than
 * by path, and never follow the links that we find.
 */
#include "runtime/builder/copy.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/digest.h"
#include "base/dir.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "runtime/builder/front/glob.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/xattr.h>

enum {
	BLOCK_BYTES = 64 << 10,
	COPY_RANGE_BYTES = 64 << 20, /* per call to copy_file_range */
	DEPTH_MAX = 500,
	DIR_ENTRIES_MAX = 4 << 20,
	LINK_TARGET_MAX = 4096,
};

/* ---- names and paths ---- */

/* Lists the names in a directory, in sorted order. Fails if the directory has too many entries. */
static int list_names(int fd, char ***ret, struct sw_error *err)
{
	int rc = sw_list_dir(fd, ".", DIR_ENTRIES_MAX, ret);

	if (rc == -E2BIG)
		return sw_fail(err, SW_ETOOBIG,
			       "a directory has more than %d entries: split it into "
			       "smaller directories",
			       DIR_ENTRIES_MAX);
	return rc != 0 ? sw_fail_sys(err, -rc, "can't read a directory") : 0;
}

static char *join_path(const char *dir, const char *name)
{
	return *dir != 0 ? sw_asprintf("%s/%s", dir, name) : sw_strdup(name);
}

static const char *base_name(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash != NULL ? slash + 1 : path;
}

/* ---- copying ---- */

static int copy_data(const struct bld_copy_options *o, int in, int out, const char *name,
		     struct sw_error *err)
{
	char block[BLOCK_BYTES];

	/* Try a reflink first, then copy_file_range, and finally read() and write(). */
	if (ioctl(out, FICLONE, in) == 0)
		return 0;
	for (;;) {
		ssize_t n = copy_file_range(in, NULL, out, NULL, COPY_RANGE_BYTES, 0);

		if (n == 0)
			return 0;
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			break;
		if (o->cancel != NULL && atomic_load(o->cancel))
			return sw_fail(err, SW_ECANCELED, "canceled");
	}
	if (errno != EXDEV && errno != EINVAL && errno != EOPNOTSUPP && errno != ENOSYS)
		return sw_fail_sys(err, errno, "can't copy %s", name);
	for (;;) {
		ssize_t n = read(in, block, sizeof block), written = 0;

		if (n < 0 && errno == EINTR)
			continue;
		if (n == 0)
			return 0;
		if (n < 0)
			return sw_fail_sys(err, errno, "can't read %s", name);
		while (written < n) {
			ssize_t w = write(out, block + written, (size_t)(n - written));

			if (w < 0 && errno != EINTR)
				return sw_fail_sys(err, errno, "can't write %s", name);
			written += w > 0 ? w : 0;
		}
	}
}

typedef void xattr_fn(const char *name, const void *value, size_t len, void *arg);

/* Visits the extended attributes that a copy preserves: user.* and the file capabilities. */
static void visit_xattrs(int fd, xattr_fn *visit, void *arg)
{
	char names[4096], value[4096];
	ssize_t n = flistxattr(fd, names, sizeof names);

	for (char *name = names; n > 0 && name < names + n; name += strlen(name) + 1) {
		ssize_t len;

		if (sw_skip_prefix(name, "user.") == NULL && !sw_streq(name, "security.capability"))
			continue;
		len = fgetxattr(fd, name, value, sizeof value);
		if (len >= 0)
			visit(name, value, (size_t)len, arg);
	}
}

/* `arg` points to the destination's file descriptor. Failures are ignored. */
static void copy_xattr(const char *name, const void *value, size_t len, void *arg)
{
	(void)!fsetxattr(*(int *)arg, name, value, len, 0);
}

/*
 * Returns the modification time that the build context (o->mtime_provider) has recorded for the
 * file. If there is none, returns the time in `st`. `rel_path` is the file's path relative to
 * o->source.
 */
static int64_t source_mtime(const struct bld_copy_options *o, const char *rel_path,
			    const struct stat *st)
{
	sw_autofree char *path = o->mtime_provider != NULL ? join_path(o->source, rel_path) : NULL;
	int64_t mtime = path != NULL ? bld_context_mtime(o->mtime_provider, path) : -1;

	return mtime >= 0 ? mtime : st->st_mtime;
}

/*
 * Sets an entry's mode and times. Also sets its owner, except for a regular file, which gets its
 * owner when its content is written.
 */
static int set_metadata(const struct bld_copy_options *o, int dir_fd, const char *name,
			const struct stat *st, struct sw_error *err)
{
	int64_t mtime = st->st_mtime < o->max_mtime ? st->st_mtime : o->max_mtime;
	const struct timespec ts[2] = {{.tv_sec = mtime}, {.tv_sec = mtime}};
	uid_t uid = o->set_owner ? o->uid : st->st_uid;
	gid_t gid = o->set_owner ? o->gid : st->st_gid;
	mode_t mode = bld_mode_apply(&o->mode, st->st_mode, S_ISDIR(st->st_mode));

	if (!S_ISREG(st->st_mode) && fchownat(dir_fd, name, uid, gid, AT_SYMLINK_NOFOLLOW) < 0)
		return sw_fail_sys(err, errno, "can't change the owner of %s", name);
	/* chmod must come after chown, because chown clears the setuid and setgid bits. */
	if (!S_ISLNK(st->st_mode) && fchmodat(dir_fd, name, mode, 0) < 0)
		return sw_fail_sys(err, errno, "can't change the mode of %s", name);
	(void)utimensat(dir_fd, name, ts, AT_SYMLINK_NOFOLLOW);
	return 0;
}

/*
 * Copies a regular file's content, owner and extended attributes. The owner is set before the
 * attributes, because chown clears file capabilities.
 */
static int copy_data_and_attrs(const struct bld_copy_options *o, int in, int out, const char *name,
			       struct sw_error *err)
{
	struct stat st;
	int rc = copy_data(o, in, out, name, err);

	if (rc != 0)
		return rc;
	if (fstat(in, &st) < 0 ||
	    fchown(out, o->set_owner ? o->uid : st.st_uid, o->set_owner ? o->gid : st.st_gid) < 0)
		return sw_fail_sys(err, errno, "can't change the owner of %s", name);
	visit_xattrs(in, copy_xattr, &out);
	return 0;
}

static int copy_file(const struct bld_copy_options *o, int from_dir_fd, const char *name,
		     int to_dir_fd, const char *to_name, struct sw_error *err)
{
	sw_autoclose int in =
		openat(from_dir_fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	sw_autoclose int out = -1;

	if (in < 0)
		return sw_fail_sys(err, errno, "can't open %s", name);
	out = openat(to_dir_fd, to_name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC,
		     0600);
	if (out < 0)
		return sw_fail_sys(err, errno, "can't create %s", to_name);
	return copy_data_and_attrs(o, in, out, to_name, err);
}

static int copy_link_or_special_file(int from_dir_fd, const char *name, int to_dir_fd,
				     const char *to_name, const struct stat *st,
				     struct sw_error *err)
{
	char target[LINK_TARGET_MAX];
	ssize_t n;

	if (S_ISLNK(st->st_mode)) {
		n = readlinkat(from_dir_fd, name, target, sizeof target - 1);
		if (n < 0)
			return sw_fail_sys(err, errno, "can't read link %s", name);
		target[n] = 0;
		return symlinkat(target, to_dir_fd, to_name) < 0
			       ? sw_fail_sys(err, errno, "can't create link %s", to_name)
			       : 0;
	}
	if (mknodat(to_dir_fd, to_name, st->st_mode, st->st_rdev) < 0)
		return sw_fail_sys(err, errno, "can't create %s", to_name);
	return 0;
}

/* Removes a file that is in the way. Fails if a file would replace a directory, or vice versa. */
static int remove_existing_dest(int to_dir_fd, const char *to_name, bool source_is_dir,
				struct sw_error *err)
{
	struct stat st;

	if (fstatat(to_dir_fd, to_name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return errno == ENOENT ? 0 : sw_fail_sys(err, errno, "can't stat %s", to_name);
	if (source_is_dir && S_ISDIR(st.st_mode))
		return 0;
	if (S_ISDIR(st.st_mode))
		return sw_fail(err, SW_EINVAL, "cannot copy a file over the directory \"%s\"",
			       to_name);
	if (source_is_dir)
		return sw_fail(err, SW_EINVAL, "cannot copy a directory over the file \"%s\"",
			       to_name);
	return unlinkat(to_dir_fd, to_name, 0) < 0
		       ? sw_fail_sys(err, errno, "can't replace %s", to_name)
		       : 0;
}

static int copy_dir_contents(const struct bld_copy_options *o, int from_dir_fd, int to_dir_fd,
			     const char *rel_path, unsigned depth, struct sw_error *err);

static int copy_dir(const struct bld_copy_options *o, int from_dir_fd, const char *name,
		    int to_dir_fd, const char *to_name, const char *rel_path, unsigned depth,
		    struct sw_error *err)
{
	sw_autoclose int in =
		openat(from_dir_fd, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	sw_autoclose int out = -1;

	if (in < 0)
		return sw_fail_sys(err, errno, "can't open %s", name);
	if (mkdirat(to_dir_fd, to_name, 0755) < 0 && errno != EEXIST)
		return sw_fail_sys(err, errno, "can't create %s", to_name);
	out = openat(to_dir_fd, to_name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (out < 0)
		return sw_fail_sys(err, errno, "can't open %s", to_name);
	return copy_dir_contents(o, in, out, rel_path, depth + 1, err);
}

static int copy_entry(const struct bld_copy_options *o, int from_dir_fd, const char *name,
		      int to_dir_fd, const char *to_name, const char *rel_path, unsigned depth,
		      struct sw_error *err)
{
	struct stat st;
	bool is_dir;
	int rc;

	if (o->cancel != NULL && atomic_load(o->cancel))
		return sw_fail(err, SW_ECANCELED, "canceled");
	if (fstatat(from_dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return sw_fail_sys(err, errno, "can't stat %s", rel_path);
	if (S_ISSOCK(st.st_mode))
		return 0;
	st.st_mtime = source_mtime(o, rel_path, &st);
	is_dir = S_ISDIR(st.st_mode);
	rc = remove_existing_dest(to_dir_fd, to_name, is_dir, err);
	if (rc == 0 && is_dir)
		rc = copy_dir(o, from_dir_fd, name, to_dir_fd, to_name, rel_path, depth, err);
	else if (rc == 0 && S_ISREG(st.st_mode))
		rc = copy_file(o, from_dir_fd, name, to_dir_fd, to_name, err);
	else if (rc == 0)
		rc = copy_link_or_special_file(from_dir_fd, name, to_dir_fd, to_name, &st, err);
	return rc == 0 ? set_metadata(o, to_dir_fd, to_name, &st, err) : rc;
}

static bool is_excluded(const struct bld_ignore *exclude, const char *rel_path)
{
	return exclude != NULL && bld_ignore_is_excluded(exclude, rel_path);
}

static int copy_dir_contents(const struct bld_copy_options *o, int from_dir_fd, int to_dir_fd,
			     const char *rel_path, unsigned depth, struct sw_error *err)
{
	char **names = NULL;
	int rc = depth > DEPTH_MAX ? sw_fail(err, SW_ETOOBIG, "directories are nested too deeply")
				   : list_names(from_dir_fd, &names, err);

	for (char **name = names; rc == 0 && name != NULL && *name != NULL; name++) {
		sw_autofree char *path = join_path(rel_path, *name);

		if (!is_excluded(o->exclude, path))
			rc = copy_entry(o, from_dir_fd, *name, to_dir_fd, *name, path, depth, err);
	}
	sw_strv_free(names);
	return rc;
}

/*
 * Opens the directory that holds `path`, creating any missing directories, and stores the last
 * component of the path in *ret_name.
 */
static int open_parent(const struct bld_copy_options *o, const char *path, int *ret_fd,
		       char **ret_name, struct sw_error *err)
{
	sw_autofree char *clean_path = sw_path_clean(path);
	char *slash = strrchr(clean_path, '/');
	int rc;

	*ret_name = sw_strdup(slash[1] != 0 ? slash + 1 : ".");
	*slash = 0;
	rc = bld_root_mkdir_p(o->to, clean_path, o->set_owner ? o->uid : 0,
			      o->set_owner ? o->gid : 0, ret_fd, err);
	if (rc < 0)
		free(take_ptr(ret_name));
	return rc;
}

static bool dest_is_dir(const struct bld_copy_options *o, const char *dest)
{
	struct stat st;

	return sw_ends_with(dest, "/") || sw_ends_with(dest, "/.") ||
	       (bld_root_stat(o->to, dest, &st) && S_ISDIR(st.st_mode));
}

/*
 * Works out the path of the copy of `source`, and passes that path to open_parent. If `dest` is a
 * directory, the copy goes inside it and keeps its name. Otherwise, the path is `dest` itself.
 */
static int open_dest_parent(const struct bld_copy_options *o, const char *source, const char *dest,
			    int *ret_fd, char **ret_name, struct sw_error *err)
{
	sw_autofree char *path_in_dest = NULL;

	if (!dest_is_dir(o, dest))
		return open_parent(o, dest, ret_fd, ret_name, err);
	path_in_dest = sw_asprintf("%s/%s", dest, base_name(source));
	return open_parent(o, path_in_dest, ret_fd, ret_name, err);
}

/*
 * Copies `source`, which is a regular file. `path_fd` is an O_PATH descriptor of the source. A
 * symbolic link at the destination is replaced, not followed.
 */
static int copy_source_file(const struct bld_copy_options *o, int path_fd, const struct stat *st,
			    const char *source, const char *dest, struct sw_error *err)
{
	sw_autoclose int to_dir_fd = -1, out = -1, in = -1;
	sw_autofree char *name = NULL;
	char fd_path[48];
	int rc = open_dest_parent(o, source, dest, &to_dir_fd, &name, err);

	if (rc == 0)
		rc = remove_existing_dest(to_dir_fd, name, /* source_is_dir */ false, err);
	if (rc < 0)
		return rc;
	snprintf(fd_path, sizeof fd_path, "/proc/self/fd/%d", path_fd);
	in = open(fd_path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	if (in < 0)
		return sw_fail_sys(err, errno, "can't open %s", source);
	out = openat(to_dir_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (out < 0)
		return sw_fail_sys(err, errno, "can't create %s", dest);
	rc = copy_data_and_attrs(o, in, out, source, err);
	return rc == 0 ? set_metadata(o, to_dir_fd, name, st, err) : rc;
}

int bld_copy_path(const struct bld_copy_options *options, const char *source, const char *dest,
		  struct sw_error *err)
{
	struct bld_copy_options options_with_source = *options;
	const struct bld_copy_options *o = &options_with_source;
	sw_autoclose int in = bld_root_openat(o->from, source, O_PATH), to_dir_fd = -1;
	uid_t uid = o->set_owner ? o->uid : 0;
	gid_t gid = o->set_owner ? o->gid : 0;
	struct stat st;
	int rc;

	if (in < 0 || fstat(in, &st) < 0)
		return sw_fail(err, SW_ENOTFOUND, "\"%s\": not found", source);
	options_with_source.source = source;
	st.st_mtime = source_mtime(o, "", &st);
	if (S_ISREG(st.st_mode))
		return copy_source_file(o, in, &st, source, dest, err);
	if (!S_ISDIR(st.st_mode)) {
		sw_autofree char *name = NULL;

		rc = open_dest_parent(o, source, dest, &to_dir_fd, &name, err);
		if (rc == 0)
			rc = remove_existing_dest(to_dir_fd, name, /* source_is_dir */ false, err);
		if (rc == 0 && mknodat(to_dir_fd, name, st.st_mode, st.st_rdev) < 0)
			rc = sw_fail_sys(err, errno, "can't create %s", dest);
		return rc == 0 ? set_metadata(o, to_dir_fd, name, &st, err) : rc;
	}
	rc = bld_root_mkdir_p(o->to, dest, uid, gid, &to_dir_fd, err);
	return rc == 0 ? copy_dir_contents(o, in, to_dir_fd, "", 0, err) : rc;
}

int bld_copy_bytes(const struct bld_copy_options *o, const void *p, size_t n, mode_t mode,
		   const char *dest, struct sw_error *err)
{
	struct stat st = {.st_mode = S_IFREG | mode, .st_mtime = sw_wall_ms() / 1000};
	sw_autoclose int to_dir_fd = -1, out = -1;
	sw_autofree char *name = NULL;
	int rc = open_parent(o, dest, &to_dir_fd, &name, err);

	if (rc == 0)
		rc = remove_existing_dest(to_dir_fd, name, /* source_is_dir */ false, err);
	if (rc < 0)
		return rc;
	out = openat(to_dir_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (out < 0)
		return sw_fail_sys(err, errno, "can't create %s", dest);
	if (o->set_owner && fchown(out, o->uid, o->gid) < 0)
		return sw_fail_sys(err, errno, "can't change the owner of %s", dest);
	for (const char *s = p; n > 0;) {
		ssize_t written = write(out, s, n);

		if (written < 0 && errno == EINTR)
			continue;
		if (written < 0)
			return sw_fail_sys(err, errno, "can't write %s", dest);
		s += written;
		n -= (size_t)written;
	}
	return set_metadata(o, to_dir_fd, name, &st, err);
}

/* ---- patterns ---- */

/*
 * Appends to *found each path below `dir` that matches `parts`, the remaining components of a
 * pattern.
 */
static int collect_matches(const struct bld_root *from, char **parts, const char *dir,
			   char ***found, struct sw_error *err)
{
	sw_autoclose int fd = bld_root_openat(from, dir, O_PATH | O_DIRECTORY);
	struct bld_glob *glob = NULL;
	struct sw_error ignored;
	char **names = NULL;
	int rc;

	if (fd < 0 || bld_glob_new(*parts, false, &glob, &ignored) < 0)
		return 0;
	rc = list_names(fd, &names, err);
	for (char **name = names; rc == 0 && name != NULL && *name != NULL; name++) {
		sw_autofree char *path = join_path(dir, *name);

		if (!bld_glob_match(glob, *name))
			continue;
		if (parts[1] == NULL)
			*found = sw_strv_add(*found, path);
		else
			rc = collect_matches(from, parts + 1, path, found, err);
	}
	sw_strv_free(names);
	bld_glob_free(glob);
	return rc;
}

/*
 * Appends to *found each path below `dir` that `glob` matches as a whole. The search enters neither
 * a matching directory, which is copied with all that it holds, nor a link, which may form a cycle.
 */
static int collect_at_any_depth(const struct bld_root *from, const struct bld_glob *glob,
				const char *dir, unsigned depth, char ***found,
				struct sw_error *err)
{
	sw_autoclose int fd = bld_root_openat(from, dir, O_PATH | O_DIRECTORY);
	sw_autostrv char **names = NULL;
	int rc;

	if (fd < 0)
		return errno == ENOENT || errno == ENOTDIR
			       ? 0
			       : sw_fail_sys(err, errno, "can't open %s", dir);
	if (depth > DEPTH_MAX)
		return sw_fail(err, SW_ETOOBIG, "directories are nested too deeply");
	rc = list_names(fd, &names, err);
	for (char **name = names; rc == 0 && name != NULL && *name != NULL; name++) {
		sw_autofree char *path = join_path(dir, *name);
		struct stat st;

		if (bld_glob_match(glob, path))
			*found = sw_strv_add(*found, path);
		else if (fstatat(fd, *name, &st, AT_SYMLINK_NOFOLLOW) < 0)
			rc = sw_fail_sys(err, errno, "can't stat %s", path);
		else if (S_ISDIR(st.st_mode))
			rc = collect_at_any_depth(from, glob, path, depth + 1, found, err);
	}
	return rc;
}

/* Starts in the last directory before the first wildcard, since `from` may be a whole image. */
static int collect_globstar_matches(const struct bld_root *from, const char *pattern, char ***found,
				    struct sw_error *err)
{
	sw_autofree char *start = bld_glob_fixed_dir(pattern);
	struct bld_glob *glob = NULL;
	int rc = bld_glob_new(pattern, /* globstar */ true, &glob, err);

	if (rc == 0)
		rc = collect_at_any_depth(from, glob, start, 0, found, err);
	bld_glob_free(glob);
	return rc;
}

int bld_copy_find_matches(const struct bld_root *from, const char *pattern, bool globstar,
			  char ***ret, struct sw_error *err)
{
	sw_autofree char *absolute_pattern = sw_asprintf("/%s", pattern);
	sw_autofree char *clean_path = sw_path_clean(absolute_pattern);
	sw_autostrv char **found = NULL, **parts = NULL;
	struct stat st;
	int rc = 0;

	if (globstar && strstr(clean_path, "**") != NULL) {
		rc = collect_globstar_matches(from, clean_path + 1, &found, err);
	} else if (bld_glob_has_wildcard(clean_path)) {
		parts = sw_strv_split(clean_path + 1, '/');
		rc = collect_matches(from, parts, "", &found, err);
	} else if (bld_root_stat(from, clean_path, &st)) {
		found = sw_strv_add(NULL, clean_path[1] != 0 ? clean_path + 1 : ".");
	}
	if (rc == 0 && found == NULL)
		rc = sw_fail(err, SW_ENOTFOUND, "\"%s\": not found", pattern);
	if (rc == 0)
		*ret = take_ptr(&found);
	return rc;
}

/* ---- digests ---- */

static void hash_number(struct sw_sha256 *h, uint64_t v)
{
	sw_sha256_add(h, &v, sizeof v);
}

static void hash_xattr(const char *name, const void *value, size_t len, void *arg)
{
	sw_sha256_add(arg, name, strlen(name) + 1);
	hash_number(arg, len);
	sw_sha256_add(arg, value, len);
}

/* Hashes a regular file's extended attributes and content. */
static int hash_file(struct sw_sha256 *h, int fd, struct sw_error *err)
{
	char block[BLOCK_BYTES];

	visit_xattrs(fd, hash_xattr, h);
	for (;;) {
		ssize_t n = read(fd, block, sizeof block);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return sw_fail_sys(err, errno, "can't read a file");
		if (n == 0)
			return 0;
		sw_sha256_add(h, block, (size_t)n);
	}
}

static int hash_dir_contents(struct sw_sha256 *h, int dir_fd, const char *rel_path,
			     const struct bld_ignore *exclude, unsigned depth,
			     struct sw_error *err);

static int hash_entry(struct sw_sha256 *h, int dir_fd, const char *name, const char *rel_path,
		      const struct bld_ignore *exclude, unsigned depth, struct sw_error *err)
{
	sw_autoclose int fd = openat(dir_fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	char target[LINK_TARGET_MAX], fd_path[48];
	struct stat st;
	ssize_t n;

	if (fd < 0 || fstat(fd, &st) < 0)
		return sw_fail_sys(err, errno, "can't stat %s", rel_path);
	sw_sha256_add(h, rel_path, strlen(rel_path) + 1);
	hash_number(h, st.st_mode);
	hash_number(h, (uint64_t)st.st_uid << 32 | st.st_gid);
	hash_number(h, S_ISREG(st.st_mode) ? (uint64_t)st.st_size : st.st_rdev);
	if (S_ISDIR(st.st_mode))
		return hash_dir_contents(h, fd, rel_path, exclude, depth + 1, err);
	if (S_ISLNK(st.st_mode)) {
		n = readlinkat(dir_fd, name, target, sizeof target);
		sw_sha256_add(h, target, n > 0 ? (size_t)n : 0);
	}
	if (!S_ISREG(st.st_mode))
		return 0;
	snprintf(fd_path, sizeof fd_path, "/proc/self/fd/%d", fd);
	sw_autoclose int in = open(fd_path, O_RDONLY | O_CLOEXEC);
	return in < 0 ? sw_fail_sys(err, errno, "can't open %s", rel_path) : hash_file(h, in, err);
}

static int hash_dir_contents(struct sw_sha256 *h, int dir_fd, const char *rel_path,
			     const struct bld_ignore *exclude, unsigned depth, struct sw_error *err)
{
	char **names = NULL;
	int rc = depth > DEPTH_MAX ? sw_fail(err, SW_ETOOBIG, "directories are nested too deeply")
				   : list_names(dir_fd, &names, err);

	for (char **name = names; rc == 0 && name != NULL && *name != NULL; name++) {
		sw_autofree char *path = join_path(rel_path, *name);

		if (!is_excluded(exclude, path))
			rc = hash_entry(h, dir_fd, *name, path, exclude, depth, err);
	}
	sw_strv_free(names);
	return rc;
}

int bld_hash_files_to_copy(const struct bld_root *from, const char *source,
			   const struct bld_ignore *exclude, char *hex, struct sw_error *err)
{
	sw_autoclose int fd = bld_root_openat(from, source, O_PATH);
	struct sw_sha256 *h = sw_sha256_new();
	uint8_t digest[SW_SHA256_SIZE];
	struct stat st;
	char fd_path[48];
	int rc;

	if (fd < 0 || fstat(fd, &st) < 0) {
		sw_sha256_end(h, NULL);
		return sw_fail(err, SW_ENOTFOUND, "\"%s\": not found", source);
	}
	if (S_ISDIR(st.st_mode)) {
		rc = hash_dir_contents(h, fd, "", exclude, 0, err);
	} else {
		hash_number(h, st.st_mode);
		hash_number(h, (uint64_t)st.st_uid << 32 | st.st_gid);
		snprintf(fd_path, sizeof fd_path, "/proc/self/fd/%d", fd);
		sw_autoclose int in =
			S_ISREG(st.st_mode) ? open(fd_path, O_RDONLY | O_CLOEXEC) : -1;
		if (in >= 0)
			rc = hash_file(h, in, err);
		else
			rc = S_ISREG(st.st_mode) ? sw_fail_sys(err, errno, "can't open %s", source)
						 : 0;
	}
	sw_sha256_end(h, digest);
	sw_hex(digest, SW_SHA256_SIZE, hex);
	return rc;
}
