#include "cli/image/build_context.h"

#include "base/digest.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/text.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

enum { DEPTH_MAX = 500, LINK_TARGET_MAX = 4096, READ_SIZE = 256 << 10 };

/* The state of a walk through the context's directories. */
struct walk {
	struct build_context_files *files;
	const struct bld_ignore *ignore;
	char *read_buffer;
	struct sw_error *err;
};

static int compute_file_digest(struct walk *w, int fd, struct build_context_file *file)
{
	struct sw_sha256 *hash = sw_sha256_new();
	uint64_t size = 0;

	for (;;) {
		ssize_t n = read(fd, w->read_buffer, READ_SIZE);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0) {
			int sys_errno = errno;

			sw_sha256_end(hash, NULL);
			return sw_fail_sys(w->err, sys_errno, "can't read %s", file->path);
		}
		if (n == 0)
			break;
		sw_sha256_add(hash, w->read_buffer, (size_t)n);
		size += (uint64_t)n;
	}
	sw_sha256_end(hash, file->digest);
	file->size = size;
	return 0;
}

/*
 * Adds a file's size to the total, and fails if the context would then exceed one of the builder's
 * limits. Call this before reading the file.
 */
static int count_against_limits(struct walk *w, const char *rel_path, const struct stat *st)
{
	uint64_t size = S_ISREG(st->st_mode) ? (uint64_t)st->st_size : 0;

	if (strlen(rel_path) > BLD_CONTEXT_PATH_MAX)
		return sw_fail(w->err, SW_ETOOBIG,
			       "%.100s…: the path is %zu bytes long, but the limit is %d; "
			       "use .dockerignore to exclude its directory",
			       rel_path, strlen(rel_path), BLD_CONTEXT_PATH_MAX);
	if (w->files->n_items == BLD_CONTEXT_ENTRIES_MAX)
		return sw_fail(w->err, SW_ETOOBIG,
			       "more than %d files in the context: "
			       "use .dockerignore to exclude what the build does not need",
			       BLD_CONTEXT_ENTRIES_MAX);
	w->files->total_size += size;
	if (w->files->total_size > (uint64_t)BLD_CONTEXT_GIB_MAX << 30)
		return sw_fail(w->err, SW_ETOOBIG,
			       "more than %d GiB of files in the context, including %s (%llu MiB): "
			       "use .dockerignore to exclude what the build does not need",
			       BLD_CONTEXT_GIB_MAX, rel_path, (unsigned long long)(size >> 20));
	return 0;
}

/* Takes ownership of fd. */
static int walk_dir(struct walk *w, int fd, const char *rel_path, unsigned depth);

static int visit_entry(struct walk *w, int dir_fd, const char *name, const char *rel_path,
		       unsigned depth)
{
	struct build_context_file file = {0};
	char target[LINK_TARGET_MAX];
	struct stat st;
	size_t n_listed_before = w->files->n_items;
	bool excluded;
	int rc = 0;

	if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return errno == ENOENT ? 0 : sw_fail_sys(w->err, errno, "can't stat %s", rel_path);
	excluded = w->ignore != NULL && bld_ignore_is_excluded(w->ignore, rel_path);
	if (excluded && (!S_ISDIR(st.st_mode) || !bld_ignore_may_reinclude(w->ignore, rel_path)))
		return 0;
	if (!S_ISDIR(st.st_mode) && !S_ISREG(st.st_mode) && !S_ISLNK(st.st_mode)) {
		if (w->files->n_skipped++ == 0)
			w->files->first_skipped = sw_strdup(rel_path);
		return 0;
	}
	rc = count_against_limits(w, rel_path, &st);
	if (rc < 0)
		return rc;
	file.path = sw_strdup(rel_path);
	file.mode = st.st_mode;
	file.mtime = st.st_mtime;
	if (S_ISLNK(st.st_mode)) {
		ssize_t n = readlinkat(dir_fd, name, target, sizeof target - 1);

		target[n > 0 ? n : 0] = 0;
		file.link_target = sw_strdup(target);
	} else {
		sw_autoclose int fd =
			openat(dir_fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

		if (fd < 0)
			rc = sw_fail_sys(w->err, errno, "can't open %s", rel_path);
		else if (S_ISREG(st.st_mode))
			rc = compute_file_digest(w, fd, &file);
		else
			rc = walk_dir(w, take_fd(&fd), rel_path, depth + 1);
	}
	/* An excluded directory is listed only if a "!" pattern has re-included something in it. */
	if (rc < 0 || (excluded && w->files->n_items == n_listed_before)) {
		free(file.path);
		free(file.link_target);
		return rc;
	}
	sw_grow(w->files->items, w->files->cap, w->files->n_items + 1);
	w->files->items[w->files->n_items++] = file;
	return 0;
}

static int walk_dir(struct walk *w, int fd, const char *rel_path, unsigned depth)
{
	sw_autostrv char **names = NULL;
	int rc = sw_list_dir(fd, ".", SIZE_MAX, &names);

	if (rc != 0)
		rc = sw_fail_sys(w->err, -rc, "can't read %s", rel_path);
	else if (depth > DEPTH_MAX)
		rc = sw_fail(w->err, SW_ETOOBIG, "%.100s…: directories are nested too deeply",
			     rel_path);
	for (char **name = names; rc == 0 && *name != NULL; name++) {
		sw_autofree char *child_path =
			*rel_path != 0 ? sw_asprintf("%s/%s", rel_path, *name) : sw_strdup(*name);

		rc = visit_entry(w, fd, *name, child_path, depth);
	}
	close(fd);
	return rc;
}

static int compare_paths(const void *a, const void *b)
{
	return strcmp(((const struct build_context_file *)a)->path,
		      ((const struct build_context_file *)b)->path);
}

int build_context_scan(const char *root, const struct bld_ignore *ignore,
		       struct build_context_files *ret, struct sw_error *err)
{
	sw_autofree char *read_buffer = sw_alloc(READ_SIZE);
	struct build_context_files f = {.root_fd = open(root, O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
	struct walk w = {&f, ignore, read_buffer, err};
	int rc = f.root_fd < 0 ? sw_fail_sys(err, errno, "can't open the context %s", root) : 0;

	if (rc == 0)
		rc = walk_dir(&w, fcntl(f.root_fd, F_DUPFD_CLOEXEC, 3), "", 0);
	if (rc < 0) {
		build_context_files_fini(&f);
		return rc;
	}
	if (f.n_items > 1)
		qsort(f.items, f.n_items, sizeof *f.items, compare_paths);
	*ret = f;
	return 0;
}

void build_context_files_fini(struct build_context_files *f)
{
	for (size_t k = 0; k < f->n_items; k++) {
		free(f->items[k].path);
		free(f->items[k].link_target);
	}
	free(f->items);
	free(f->first_skipped);
	if (f->root_fd > 0)
		close(f->root_fd);
	*f = (struct build_context_files){0};
}

int build_context_read_dockerignore(const char *root, const char *dockerfile,
				    struct bld_ignore **ret, struct sw_error *err)
{
	sw_autofree char *dockerfile_ignore_path =
		dockerfile != NULL ? sw_asprintf("%s.dockerignore", dockerfile) : NULL;
	sw_autofree char *context_ignore_path = sw_asprintf("%s/.dockerignore", root), *text = NULL;
	const char *path = dockerfile != NULL && sw_path_exists(dockerfile_ignore_path)
				   ? dockerfile_ignore_path
				   : context_ignore_path;
	char **lines;
	size_t n;
	int rc;

	*ret = NULL;
	if (!sw_path_exists(path))
		return 0;
	rc = sw_text_read_file(path, BLD_IGNORE_FILE_MAX_BYTES, &text, &n, err);
	if (rc < 0)
		return rc;
	lines = bld_ignore_parse(text, n);
	rc = bld_ignore_new(lines, ret, err);
	sw_strv_free(lines);
	return rc < 0 ? sw_wrap(err, "%s", path) : 0;
}
