/*
 * A build context is the list of files that a client sends for a build. The files' contents are
 * stored in the pool, a directory that all builds share. Files in the pool are named after their
 * digests. Some builds need the context as a real directory, which is called the tree. Each file in
 * the tree is a hard link to a file in the pool.
 */
#include "runtime/builder/context_internal.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"
#include "runtime/builder/front/glob.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/sendfile.h>
#include <sys/stat.h>

enum {
	PRUNE_MIN_AGE_S = 600, /* only files that have been unused for this long are pruned */
	SENDFILE_MAX_BYTES = 64 << 20,
};

/* All contexts on this node share one quota. These totals show how much of it is in use. */
static atomic_size_t total_entries, total_path_bytes;

struct bld_context *bld_context_new(const char *pool_dir)
{
	struct bld_context *c = sw_new(struct bld_context);

	c->pool_dir = sw_strdup(pool_dir);
	c->fd = -1;
	pthread_mutex_init(&c->lock, NULL);
	return c;
}

static void stop_receiving(struct bld_context *c)
{
	sw_close_fd(&c->fd);
	c->fd = -1;
	if (c->hash != NULL)
		sw_sha256_end(take_ptr(&c->hash), NULL);
	if (c->tmp_path != NULL)
		unlink(c->tmp_path);
	free(take_ptr(&c->tmp_path));
}

void bld_context_free(struct bld_context *c)
{
	if (c == NULL)
		return;
	stop_receiving(c);
	if (c->borrows_entries)
		c->n_entries = 0;
	for (size_t i = 0; i < c->n_entries; i++) {
		free(c->entries[i].path);
		free(c->entries[i].target);
	}
	if (c->tree_dir != NULL)
		img_store_remove_tmp_dir(c->tree_dir);
	atomic_fetch_sub(&total_entries, c->n_entries);
	atomic_fetch_sub(&total_path_bytes, c->path_bytes);
	free(c->tree_dir);
	free(c->entries);
	free(c->client_to_sorted_index);
	free(c->pool_dir);
	pthread_mutex_destroy(&c->lock);
	free(c);
}

static bool is_valid_path(const char *path)
{
	sw_autofree char *clean_path = sw_path_clean(path);

	return *path != 0 && *path != '/' && strlen(path) <= BLD_CONTEXT_PATH_MAX &&
	       sw_streq(clean_path, path) && !sw_streq(path, ".") && !sw_streq(path, "..") &&
	       sw_skip_prefix(path, "../") == NULL;
}

/* Counts an entry against the quota. Fails if the quota would be exceeded. */
static int charge_quota(struct bld_context *c, size_t bytes, struct sw_error *err)
{
	size_t new_total_entries = atomic_fetch_add(&total_entries, 1) + 1;
	size_t new_total_bytes = atomic_fetch_add(&total_path_bytes, bytes) + bytes;

	if (new_total_entries <= BLD_CONTEXT_ENTRIES_MAX &&
	    new_total_bytes <= BLD_CONTEXT_PATH_BYTES_QUOTA) {
		c->path_bytes += bytes;
		return 0;
	}
	atomic_fetch_sub(&total_entries, 1);
	atomic_fetch_sub(&total_path_bytes, bytes);
	return sw_fail(err, SW_ETOOBIG,
		       "context: the builds on a node share a limit of %d entries and %d MiB of "
		       "paths (entries in this context so far: %zu); exclude files with "
		       ".dockerignore, or wait for other builds to finish",
		       BLD_CONTEXT_ENTRIES_MAX, BLD_CONTEXT_PATH_BYTES_QUOTA >> 20, c->n_entries);
}

int bld_context_add(struct bld_context *c, const char *path, mode_t mode, uint64_t size,
		    int64_t mtime, const char *digest_hex, const char *target, struct sw_error *err)
{
	struct entry e = {
		.mode = mode, .size = size, .mtime = mtime, .client_index = (uint32_t)c->n_entries};
	int rc;

	if (!is_valid_path(path))
		return sw_fail(err, SW_EINVAL, "context: invalid path \"%.200s\"", path);
	if (!S_ISREG(mode) && !S_ISDIR(mode) && !S_ISLNK(mode))
		return sw_fail(err, SW_EINVAL, "context: %.200s is not a file, directory or link",
			       path);
	if (S_ISREG(mode) &&
	    (strlen(digest_hex) != 64 || !sw_unhex(digest_hex, sizeof e.digest, e.digest)))
		return sw_fail(err, SW_EINVAL, "context: %.200s has an invalid digest", path);
	if (S_ISLNK(mode) && (*target == 0 || strlen(target) > BLD_CONTEXT_PATH_MAX))
		return sw_fail(err, SW_EINVAL, "context: the link %.200s has an invalid target",
			       path);
	rc = charge_quota(c, strlen(path) + (S_ISLNK(mode) ? strlen(target) : 0), err);
	if (rc < 0)
		return rc;
	e.path = sw_strdup(path);
	e.target = S_ISLNK(mode) ? sw_strdup(target) : NULL;
	sw_grow(c->entries, c->cap_entries, c->n_entries + 1);
	c->entries[c->n_entries++] = e;
	return 0;
}

static int compare_paths(const void *a, const void *b)
{
	return strcmp(((const struct entry *)a)->path, ((const struct entry *)b)->path);
}

int bld_context_finalize(struct bld_context *c, struct sw_error *err)
{
	if (c->n_entries > 1)
		qsort(c->entries, c->n_entries, sizeof *c->entries, compare_paths);
	c->client_to_sorted_index = sw_new_n(uint32_t, c->n_entries + 1);
	for (size_t i = 0; i < c->n_entries; i++) {
		c->client_to_sorted_index[c->entries[i].client_index] = (uint32_t)i;
		if (i > 0 && sw_streq(c->entries[i - 1].path, c->entries[i].path))
			return sw_fail(err, SW_EINVAL, "context: %.200s is listed twice",
				       c->entries[i].path);
	}
	return 0;
}

const struct entry *context_find_entry(const struct bld_context *c, const char *path)
{
	const struct entry key = {.path = (char *)path};

	return c->n_entries > 0
		       ? bsearch(&key, c->entries, c->n_entries, sizeof *c->entries, compare_paths)
		       : NULL;
}

/* ---- the pool ---- */

/*
 * Returns the path of the entry's content in the pool. The mode is part of the file name, because
 * the files in a tree are hard links into the pool, and all links to a file have the same mode.
 */
static char *pool_path(const struct bld_context *c, const struct entry *e)
{
	char hex[SW_SHA256_HEX_SIZE];

	sw_hex(e->digest, SW_SHA256_SIZE, hex);
	return sw_asprintf("%s/%.2s/%s-%o", c->pool_dir, hex, hex, (unsigned)(e->mode & 07777));
}

/*
 * Whether the pool has the entry's content. If so, refreshes the file's mtime, so that the file is
 * not pruned before the build has read it.
 */
static bool touch_if_in_pool(const struct bld_context *c, const struct entry *e)
{
	sw_autofree char *path = pool_path(c, e);
	struct stat st;

	if (stat(path, &st) < 0 || (uint64_t)st.st_size != e->size)
		return false;
	return st.st_mtime > sw_wall_ms() / 1000 - PRUNE_MIN_AGE_S / 2 ||
	       utimensat(AT_FDCWD, path, NULL, 0) == 0;
}

static int compare_digest_and_mode(const void *a, const void *b)
{
	const struct entry *x = *(const struct entry *const *)a,
			   *y = *(const struct entry *const *)b;
	int cmp = memcmp(x->digest, y->digest, SW_SHA256_SIZE);

	return cmp != 0 ? cmp : (int)(x->mode & 07777) - (int)(y->mode & 07777);
}

size_t bld_context_find_missing(struct bld_context *c, uint32_t **ret, uint64_t *ret_bytes)
{
	const struct entry **files = sw_new_n(const struct entry *, c->n_entries + 1);
	size_t n_files = 0, n_missing = 0;

	for (size_t i = 0; i < c->n_entries; i++)
		if (S_ISREG(c->entries[i].mode))
			files[n_files++] = &c->entries[i];
	if (n_files > 1)
		qsort(files, n_files, sizeof *files, compare_digest_and_mode);
	*ret = sw_new_n(uint32_t, n_files + 1);
	*ret_bytes = 0;
	for (size_t i = 0; i < n_files; i++) {
		if ((i > 0 && compare_digest_and_mode(&files[i - 1], &files[i]) == 0) ||
		    touch_if_in_pool(c, files[i]))
			continue;
		(*ret)[n_missing++] = files[i]->client_index;
		*ret_bytes = files[i]->size <= UINT64_MAX - *ret_bytes ? *ret_bytes + files[i]->size
								       : UINT64_MAX;
	}
	free(files);
	return n_missing;
}

static int begin_receiving(struct bld_context *c, uint32_t index, struct sw_error *err)
{
	sw_autofree char *path = pool_path(c, &c->entries[c->client_to_sorted_index[index]]),
			 *dir = sw_strdup(path);
	int rc;

	*strrchr(dir, '/') = 0;
	rc = sw_mkdir_p(dir, 0700, err);
	if (rc < 0)
		return rc;
	c->tmp_path = sw_asprintf("%s.XXXXXX", path);
	c->fd = mkostemp(c->tmp_path, O_CLOEXEC);
	if (c->fd < 0) {
		free(take_ptr(&c->tmp_path));
		return sw_fail_sys(err, errno, "can't store a file from the build context");
	}
	c->hash = sw_sha256_new();
	c->receiving_index = index;
	c->received_bytes = 0;
	return 0;
}

static int finish_receiving(struct bld_context *c, const struct entry *e, struct sw_error *err)
{
	sw_autofree char *path = pool_path(c, e);
	uint8_t digest[SW_SHA256_SIZE];
	int rc = 0;

	sw_sha256_end(take_ptr(&c->hash), digest);
	if (memcmp(digest, e->digest, sizeof digest) != 0)
		rc = sw_fail(err, SW_ECONFLICT, "context: \"%s\" changed while it was being sent",
			     e->path);
	else if (fchmod(c->fd, e->mode & 07777) < 0 || rename(c->tmp_path, path) < 0)
		rc = sw_fail_sys(err, errno, "can't store a file from the build context");
	if (rc == 0)
		free(take_ptr(&c->tmp_path));
	stop_receiving(c);
	return rc;
}

int bld_context_store_chunk(struct bld_context *c, uint32_t index, const void *p, size_t n,
			    bool is_last, struct sw_error *err)
{
	const struct entry *e;
	int rc = 0;

	if (index >= c->n_entries || c->client_to_sorted_index == NULL ||
	    !S_ISREG(c->entries[c->client_to_sorted_index[index]].mode))
		return sw_fail(err, SW_EINVAL, "context: there is no file with index %u", index);
	e = &c->entries[c->client_to_sorted_index[index]];
	if (c->fd >= 0 && c->receiving_index != index)
		return sw_fail(err, SW_EINVAL, "context: chunks of two files are interleaved");
	if (c->fd < 0)
		rc = begin_receiving(c, index, err);
	c->received_bytes += n;
	if (rc == 0 && (c->received_bytes > e->size || (is_last && c->received_bytes != e->size)))
		rc = sw_fail(err, SW_ECONFLICT, "context: \"%s\" changed while it was being sent",
			     e->path);
	if (rc == 0 && n > 0) {
		int write_rc = sw_write_all(c->fd, p, n);

		if (write_rc < 0)
			rc = sw_fail_sys(err, -write_rc,
					 "can't store a file from the build context");
		sw_sha256_add(c->hash, p, n);
	}
	if (rc == 0 && is_last)
		rc = finish_receiving(c, e, err);
	if (rc < 0)
		stop_receiving(c);
	return rc;
}

int64_t bld_context_mtime(const struct bld_context *c, const char *path)
{
	sw_autofree char *clean_path = sw_path_clean(path);
	const struct entry *e = context_find_entry(c, clean_path);

	return e != NULL && e->mtime > 0 ? e->mtime : -1;
}

int bld_context_read_file(const struct bld_context *c, const char *path, size_t max_bytes,
			  char **ret, size_t *ret_n, struct sw_error *err)
{
	sw_autofree char *clean_path = sw_path_clean(path);
	const struct entry *e = context_find_entry(c, clean_path);

	if (e == NULL || !S_ISREG(e->mode))
		return sw_fail(err, SW_ENOTFOUND, "the context has no file named %s", clean_path);
	sw_autofree char *pool_file = pool_path(c, e);
	return sw_read_file(pool_file, max_bytes, ret, ret_n, err);
}

/* ---- digests ---- */

static void hash_entry(struct sw_sha256 *hash, const struct entry *e, const char *rel_path)
{
	uint32_t mode = e->mode;

	sw_sha256_add(hash, rel_path, strlen(rel_path) + 1);
	sw_sha256_add(hash, &mode, sizeof mode);
	if (S_ISREG(e->mode))
		sw_sha256_add(hash, e->digest, sizeof e->digest);
	if (S_ISLNK(e->mode))
		sw_sha256_add(hash, e->target, strlen(e->target) + 1);
}

/*
 * Hashes everything below a directory. A binary search finds the directory's first entry. For the
 * directory "a", we search for "a/" rather than "a", because an unrelated name such as "a.b" sorts
 * between the two.
 */
static void hash_dir_contents(struct sw_sha256 *hash, const struct bld_context *c, const char *dir,
			      const struct bld_ignore *exclude)
{
	sw_autofree char *prefix = *dir != 0 ? sw_asprintf("%s/", dir) : sw_strdup("");
	size_t prefix_len = strlen(prefix), lo = 0, hi = c->n_entries;

	while (lo < hi) {
		size_t mid = (lo + hi) / 2;

		if (strcmp(c->entries[mid].path, prefix) < 0)
			lo = mid + 1;
		else
			hi = mid;
	}
	for (; lo < c->n_entries && strncmp(c->entries[lo].path, prefix, prefix_len) == 0; lo++) {
		const char *rel_path = c->entries[lo].path + prefix_len;

		if (exclude == NULL || !bld_ignore_is_excluded(exclude, rel_path))
			hash_entry(hash, &c->entries[lo], rel_path);
	}
}

static bool matches_symlink(const struct bld_context *c, const char *pattern)
{
	struct bld_glob *glob = NULL;
	struct sw_error ignored;
	bool found = false;

	if (!bld_glob_has_wildcard(pattern)) {
		const struct entry *e = context_find_entry(c, pattern);

		return e != NULL && S_ISLNK(e->mode);
	}
	if (bld_glob_new(pattern, false, &glob, &ignored) < 0)
		return false;
	for (size_t i = 0; !found && i < c->n_entries; i++)
		found = S_ISLNK(c->entries[i].mode) && bld_glob_match(glob, c->entries[i].path);
	bld_glob_free(glob);
	return found;
}

/*
 * Whether the path or one of its parents is a symbolic link. The path may contain wildcards.
 * Resolving such a path requires the tree on disk.
 */
static bool passes_through_symlink(const struct bld_context *c, const char *path)
{
	sw_autofree char *prefix = sw_strdup(path);

	for (char *s = prefix; *s != 0; s++) {
		if (s[1] != '/' && s[1] != 0)
			continue;
		char saved = s[1];

		s[1] = 0;
		if (matches_symlink(c, prefix))
			return true;
		s[1] = saved;
	}
	return false;
}

int bld_context_digest(const struct bld_context *c, const char *pattern, bool globstar,
		       const struct bld_ignore *exclude, char *hex, struct sw_error *err)
{
	sw_autofree char *absolute_pattern = sw_asprintf("/%s", pattern),
			 *clean_path = sw_path_clean(absolute_pattern);
	const char *path = clean_path + 1;
	struct sw_sha256 *hash = sw_sha256_new();
	uint8_t digest[SW_SHA256_SIZE];
	struct bld_glob *glob = NULL;
	size_t n_matches = 0;
	int rc = 0;

	if (*path == 0) {
		hash_dir_contents(hash, c, "", exclude);
		n_matches = 1;
	} else if (passes_through_symlink(c, path)) {
		rc = sw_fail(err, SW_EUNSUPP, "the path passes through a symbolic link");
	} else if (!bld_glob_has_wildcard(path)) {
		const struct entry *e = context_find_entry(c, path);

		n_matches = e != NULL;
		if (e != NULL)
			hash_entry(hash, e, S_ISDIR(e->mode) ? "" : path);
		if (e != NULL && S_ISDIR(e->mode))
			hash_dir_contents(hash, c, path, exclude);
	} else {
		rc = bld_glob_new(path, globstar, &glob, err);
		for (size_t i = 0; rc == 0 && i < c->n_entries; i++) {
			const struct entry *e = &c->entries[i];

			if (!bld_glob_match(glob, e->path))
				continue;
			if (S_ISLNK(e->mode)) /* "**" reaches deeper than the check above */
				rc = sw_fail(err, SW_EUNSUPP, "the path is a symbolic link");
			n_matches++;
			hash_entry(hash, e, e->path);
			if (S_ISDIR(e->mode))
				hash_dir_contents(hash, c, e->path, exclude);
		}
		bld_glob_free(glob);
	}
	sw_sha256_end(hash, digest);
	sw_hex(digest, SW_SHA256_SIZE, hex);
	if (rc == 0 && n_matches == 0)
		rc = sw_fail(err, SW_ENOTFOUND, "\"%s\": not found in the context", pattern);
	return rc;
}

/* ---- the tree ---- */

static int make_parents(int root_fd, const char *path, struct sw_error *err)
{
	sw_autofree char *parent = sw_strdup(path);

	for (char *slash = strchr(parent, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
		*slash = 0;
		if (mkdirat(root_fd, parent, 0755) < 0 && errno != EEXIST)
			return sw_fail_sys(err, errno, "can't create %s", parent);
		*slash = '/';
	}
	return 0;
}

/*
 * Replaces a file in the pool with a fresh copy. This is needed when the file has reached the file
 * system's limit on hard links (65,000 on ext4). Existing links still refer to the old file.
 */
static int replace_with_copy(const char *path, struct sw_error *err)
{
	sw_autofree char *tmp_path = sw_asprintf("%s.XXXXXX", path);
	sw_autoclose int in = open(path, O_RDONLY | O_CLOEXEC), out = -1;
	struct stat st;
	ssize_t n = -1;

	if (in < 0 || fstat(in, &st) < 0)
		return sw_fail_sys(err, errno, "can't open %s", path);
	out = mkostemp(tmp_path, O_CLOEXEC);
	if (out < 0)
		return sw_fail_sys(err, errno, "can't create %s", tmp_path);
	do
		n = sendfile(out, in, NULL, SENDFILE_MAX_BYTES);
	while (n > 0 || (n < 0 && errno == EINTR));
	if (n == 0 && fchmod(out, st.st_mode & 07777) == 0 && rename(tmp_path, path) == 0)
		return 0;
	sw_fail_sys(err, errno, "can't copy %s", path);
	unlink(tmp_path);
	return err->code;
}

static int make_entry(const struct bld_context *c, int root_fd, const struct entry *e,
		      struct sw_error *err)
{
	sw_autofree char *pool_file = NULL;

	if (S_ISDIR(e->mode)) {
		if (mkdirat(root_fd, e->path, 0755) < 0 && errno != EEXIST)
			return sw_fail_sys(err, errno, "can't create %s", e->path);
		return fchmodat(root_fd, e->path, e->mode & 07777, 0) < 0
			       ? sw_fail_sys(err, errno, "can't change the mode of %s", e->path)
			       : 0;
	}
	if (S_ISLNK(e->mode))
		return symlinkat(e->target, root_fd, e->path) < 0
			       ? sw_fail_sys(err, errno, "can't create link %s", e->path)
			       : 0;
	pool_file = pool_path(c, e);
	if (linkat(AT_FDCWD, pool_file, root_fd, e->path, 0) < 0) {
		int rc = errno == EMLINK ? replace_with_copy(pool_file, err)
					 : sw_fail_sys(err, errno,
						       "can't create a hard link for %s", e->path);

		if (rc < 0)
			return rc;
		if (linkat(AT_FDCWD, pool_file, root_fd, e->path, 0) < 0)
			return sw_fail_sys(err, errno, "can't create a hard link for %s", e->path);
	}
	(void)utimensat(AT_FDCWD, pool_file, NULL, 0); /* mark it as recently used */
	return 0;
}

static bool are_siblings(const char *a, const char *b)
{
	const char *slash = strrchr(b, '/');

	return slash == NULL || strncmp(a, b, (size_t)(slash - b) + 1) == 0;
}

/*
 * Creates the tree in `dir`. Symbolic links are created after all directories and files, so that no
 * directory or file is created through a link.
 */
static int make_tree(const struct bld_context *c, const char *dir, struct sw_error *err)
{
	sw_autoclose int root_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rc = root_fd < 0 ? sw_fail_sys(err, errno, "can't open %s", dir) : 0;

	for (int pass = 0; pass < 2; pass++)
		for (size_t i = 0; rc == 0 && i < c->n_entries; i++) {
			if (pass == 0 &&
			    (i == 0 || !are_siblings(c->entries[i - 1].path, c->entries[i].path)))
				rc = make_parents(root_fd, c->entries[i].path, err);
			if (rc == 0 && S_ISLNK(c->entries[i].mode) == (pass == 1))
				rc = make_entry(c, root_fd, &c->entries[i], err);
		}
	return rc;
}

int bld_context_get_or_create_dir(struct bld_context *c, struct img_store *store, const char **ret,
				  struct sw_error *err)
{
	sw_autofree char *tmp_dir = NULL;
	int rc = 0;

	pthread_mutex_lock(&c->lock);
	if (c->tree_dir == NULL) {
		rc = img_store_create_tmp_dir(store, &tmp_dir, err);
		if (rc == 0)
			rc = make_tree(c, tmp_dir, err);
		if (rc == 0)
			c->tree_dir = take_ptr(&tmp_dir);
		else if (tmp_dir != NULL)
			img_store_remove_tmp_dir(tmp_dir);
	}
	*ret = c->tree_dir;
	pthread_mutex_unlock(&c->lock);
	return rc;
}

/* ---- pruning the pool ---- */

struct pool_file {
	char *path;
	int64_t last_used_s;
	uint64_t size;
};

static int compare_most_recent_first(const void *a, const void *b)
{
	const struct pool_file *x = a, *y = b;

	return x->last_used_s < y->last_used_s   ? 1
	       : x->last_used_s > y->last_used_s ? -1
						 : strcmp(x->path, y->path);
}

/*
 * Appends the pool's files to *files, descending one level into its subdirectories (see pool_path).
 */
static void list_pool(const char *dir, struct pool_file **files, size_t *n_files, size_t *cap,
		      int depth)
{
	DIR *d = opendir(dir);

	for (struct dirent *e; d != NULL && (e = readdir(d)) != NULL;) {
		char *path = sw_asprintf("%s/%s", dir, e->d_name);
		struct stat st;

		if (*e->d_name == '.' || lstat(path, &st) < 0) {
			free(path);
		} else if (S_ISDIR(st.st_mode)) {
			if (depth == 0)
				list_pool(path, files, n_files, cap, 1);
			free(path);
		} else {
			sw_grow(*files, *cap, *n_files + 1);
			(*files)[(*n_files)++] =
				(struct pool_file){path, st.st_mtime, (uint64_t)st.st_size};
		}
	}
	if (d != NULL)
		closedir(d);
}

int bld_context_prune_pool(const char *pool_dir, uint64_t keep_bytes, struct sw_error *err)
{
	struct pool_file *files = NULL;
	size_t n_files = 0, cap = 0;
	uint64_t total_bytes = 0;
	int64_t cutoff_s = sw_wall_ms() / 1000 - PRUNE_MIN_AGE_S;
	int rc = 0;

	list_pool(pool_dir, &files, &n_files, &cap, 0);
	if (n_files > 1)
		qsort(files, n_files, sizeof *files, compare_most_recent_first);
	for (size_t i = 0; i < n_files; i++) {
		total_bytes += files[i].size;
		if (total_bytes > keep_bytes && files[i].last_used_s < cutoff_s &&
		    unlink(files[i].path) < 0 && rc == 0)
			rc = sw_fail_sys(err, errno, "can't remove %s", files[i].path);
		free(files[i].path);
	}
	free(files);
	return rc;
}
