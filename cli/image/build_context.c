#include "cli/image/build_context.h"

#include "base/digest.h"
#include "base/dir.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"
#include "base/text.h"
#include "cli/image/build_digests.h"
#include "cli/image/build_paths.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

enum { DEPTH_MAX = 500, LINK_TARGET_MAX = 4096, READ_SIZE = 256 << 10 };

/* The state of a walk through the context's directories. */
struct walk {
	struct build_context_files *files;
	const struct bld_ignore *ignore;
	const struct build_paths *wanted;
	struct build_digests *digests;
	bool no_cache;
	char *read_buffer;
	struct sw_error *err;
};

static int compute_file_digest(struct walk *w, int fd, struct build_context_file *file)
{
	struct sw_sha256 *hash = sw_sha256_new();
	uint64_t size = 0;

	while (!*w->wanted->cancel) {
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
	return *w->wanted->cancel ? sw_fail(w->err, SW_ECANCELED, "canceled") : 0;
}

static int open_entry(struct walk *w, int dir_fd, const char *name, const char *rel_path)
{
	int fd = openat(dir_fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

	return fd >= 0 ? fd : sw_fail_sys(w->err, errno, "can't open %s", rel_path);
}

static int find_file_digest(struct walk *w, int dir_fd, const char *name, const struct stat *st,
			    struct build_context_file *file)
{
	file->size = (uint64_t)st->st_size;
	if (w->no_cache || !build_digests_find(w->digests, st, file->digest)) {
		sw_autoclose int fd = open_entry(w, dir_fd, name, file->path);

		if (fd < 0 || compute_file_digest(w, fd, file) != 0)
			return w->err->code;
	}
	build_digests_add(w->digests, st, file->digest);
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

/* Takes ownership of fd. `is_whole` says that all of the directory is wanted. */
static int walk_dir(struct walk *w, int fd, const char *rel_path, unsigned depth, bool is_whole);

static int visit_entry(struct walk *w, int dir_fd, const char *name, const char *rel_path,
		       unsigned depth, bool is_whole)
{
	struct build_context_file file = {0};
	char target[LINK_TARGET_MAX];
	struct stat st;
	size_t n_listed_before = w->files->n_items;
	bool excluded;
	int rc = 0;

	is_whole = is_whole || sw_strmap_has(&w->wanted->matches, rel_path);
	if (!is_whole && !sw_strmap_has(&w->wanted->waypoints, rel_path))
		return 0;
	if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return errno == ENOENT ? 0 : sw_fail_sys(w->err, errno, "can't stat %s", rel_path);
	excluded = w->ignore != NULL && bld_ignore_is_excluded(w->ignore, rel_path);
	if (excluded && (!S_ISDIR(st.st_mode) || !bld_ignore_may_reinclude(w->ignore, rel_path)))
		return 0;
	if (!is_whole && !S_ISDIR(st.st_mode) && !S_ISLNK(st.st_mode))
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
	} else if (S_ISREG(st.st_mode)) {
		rc = find_file_digest(w, dir_fd, name, &st, &file);
	} else {
		int fd = open_entry(w, dir_fd, name, rel_path);

		rc = fd < 0 ? fd : walk_dir(w, fd, rel_path, depth + 1, is_whole);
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

static int walk_dir(struct walk *w, int fd, const char *rel_path, unsigned depth, bool is_whole)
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

		rc = visit_entry(w, fd, *name, child_path, depth, is_whole);
	}
	close(fd);
	return rc;
}

static int compare_paths(const void *a, const void *b)
{
	return strcmp(((const struct build_context_file *)a)->path,
		      ((const struct build_context_file *)b)->path);
}

int build_context_open(struct build_context_files *f, const char *root, struct sw_error *err)
{
	f->root_fd = open(root, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (f->root_fd < 0)
		return sw_fail_sys(err, errno, "can't open the context %s", root);
	f->root = sw_strdup(root);
	return 0;
}

int build_context_scan(struct build_context_files *f, bool no_cache, const atomic_bool *cancel,
		       struct sw_error *err)
{
	sw_auto(build_paths) struct build_paths wanted = {f->root_fd, f->ignore, cancel};
	sw_autofree char *read_buffer = sw_alloc(READ_SIZE);
	struct walk w = {.files = f,
			 .ignore = f->ignore,
			 .wanted = &wanted,
			 .no_cache = no_cache,
			 .read_buffer = read_buffer,
			 .err = err};
	int rc = 0;

	if (f->root == NULL || f->patterns == NULL)
		return 0;
	w.digests = build_digests_open(f->root, f->patterns);
	for (char **pattern = f->patterns; rc == 0 && *pattern != NULL; pattern++)
		rc = build_paths_add(&wanted, *pattern, err);
	if (rc == 0)
		rc = walk_dir(&w, fcntl(f->root_fd, F_DUPFD_CLOEXEC, 3), "", 0,
			      sw_strmap_has(&wanted.matches, ""));
	if (rc == 0)
		build_digests_save(w.digests);
	build_digests_free(w.digests);
	if (f->n_items > 1)
		qsort(f->items, f->n_items, sizeof *f->items, compare_paths);
	return rc;
}

void build_context_files_fini(struct build_context_files *f)
{
	for (size_t k = 0; k < f->n_items; k++) {
		free(f->items[k].path);
		free(f->items[k].link_target);
	}
	free(f->items);
	free(f->root);
	bld_ignore_free(f->ignore);
	sw_strv_free(f->patterns);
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
