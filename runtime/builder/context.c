/*
 * A build context is the list of files that a client sends for a build. The files' contents are
 * stored in the pool, a directory that all builds share. Files in the pool are named after their
 * digests.
 */
#include "runtime/builder/context_internal.h"

#include "base/clock.h"
#include "base/digest.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/path.h"
#include "base/str.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/stat.h>

enum { POOL_KEEP_MS = 14 * 24 * 3600 * 1000 };

/* All contexts on this node share one quota. These totals show how much of it is in use. */
static atomic_size_t total_entries, total_path_bytes;

struct bld_context *bld_context_new(const char *pool_dir)
{
	struct bld_context *c = sw_new(struct bld_context);

	c->pool_dir = sw_strdup(pool_dir);
	c->fd = -1;
	bld_pool_enter(&c->pool_user);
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
	for (size_t i = 0; i < c->n_entries; i++) {
		free(c->entries[i].path);
		free(c->entries[i].target);
	}
	atomic_fetch_sub(&total_entries, c->n_entries);
	atomic_fetch_sub(&total_path_bytes, c->path_bytes);
	free(c->entries);
	free(c->client_to_sorted_index);
	free(c->pool_dir);
	bld_pool_leave(&c->pool_user);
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

char *context_content_path(const struct bld_context *c, const struct entry *e)
{
	char hex[SW_SHA256_HEX_SIZE], mode[8];

	snprintf(mode, sizeof mode, "%o", (unsigned)(e->mode & 07777));
	return bld_pool_path(c->pool_dir, sw_hex(e->digest, SW_SHA256_SIZE, hex), mode);
}

static bool touch_if_in_pool(const struct bld_context *c, const struct entry *e)
{
	sw_autofree char *path = context_content_path(c, e);

	return bld_pool_claim(path, e->size);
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
	sw_autofree char *path = context_content_path(
				 c, &c->entries[c->client_to_sorted_index[index]]),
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
	sw_autofree char *path = context_content_path(c, e);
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

int bld_context_read_file(const struct bld_context *c, const char *path, size_t max_bytes,
			  char **ret, size_t *ret_n, struct sw_error *err)
{
	sw_autofree char *clean_path = sw_path_clean(path);
	const struct entry *e = context_find_entry(c, clean_path);

	if (e == NULL || !S_ISREG(e->mode))
		return sw_fail(err, SW_ENOTFOUND, "the context has no file named %s", clean_path);
	sw_autofree char *pool_file = context_content_path(c, e);
	return sw_read_file(pool_file, max_bytes, ret, ret_n, err);
}

int bld_context_prune_pool(const char *pool_dir, uint64_t keep_bytes, struct sw_error *err)
{
	uint64_t freed_bytes = 0;

	return bld_pool_prune(pool_dir, sw_wall_ms() - POOL_KEEP_MS, keep_bytes, &freed_bytes, err);
}
