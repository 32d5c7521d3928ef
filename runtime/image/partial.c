/* Keeps incomplete downloads in "part files", so that the downloads can be resumed. */
#include "runtime/image/partial.h"

#include "base/disk_space.h"
#include "base/fs.h"
#include "base/mem.h"
#include "base/str.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
	MIN_RESUMABLE_BYTES = 1 << 20, /* smaller downloads are not saved */
	BLOCK_BYTES = 256 << 10
};
/*
 * A part file may use at most a quarter of the free disk space, or an eighth if the download's size
 * is unknown.
 */
enum { FREE_SPACE_DIVISOR_KNOWN_SIZE = 4, FREE_SPACE_DIVISOR_UNKNOWN_SIZE = 8 };

struct img_partial {
	int fd; /* holds a lock on the file until img_partial_close */
	char *path;
	int64_t saved_bytes, max_bytes;
	bool discarded; /* the file was deleted because a write failed or exceeded max_bytes */
};

static int64_t max_part_bytes(const char *store_dir, unsigned divisor)
{
	struct sw_disk_space s;

	return sw_disk_space_in(store_dir, &s) ? (int64_t)(s.free_bytes / divisor) : 0;
}

struct img_partial *img_partial_open(const char *store_dir, const char *digest, int64_t size)
{
	const char *hex = sw_skip_prefix(digest, "sha256:");
	sw_autofree char *dir = sw_asprintf("%s/part", store_dir);
	sw_autofree char *path = sw_asprintf("%s/%s", dir, hex != NULL ? hex : "");
	sw_autoclose int fd = -1;
	struct sw_error ignored;
	struct img_partial *p;
	struct stat st;

	if (size < 0)
		size = max_part_bytes(store_dir, FREE_SPACE_DIVISOR_UNKNOWN_SIZE);
	else if (size >= max_part_bytes(store_dir, FREE_SPACE_DIVISOR_KNOWN_SIZE))
		return NULL;
	if (hex == NULL || size < MIN_RESUMABLE_BYTES || sw_mkdir_p(dir, 0700, &ignored) < 0)
		return NULL;
	fd = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	/* st_nlink is 0 if the previous holder of the lock has deleted the file. */
	if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) < 0 || fstat(fd, &st) < 0 || st.st_nlink == 0)
		return NULL;
	if (st.st_size > size && ftruncate(fd, st.st_size = 0) < 0)
		return NULL;
	p = sw_new(struct img_partial);
	p->fd = take_fd(&fd);
	p->path = take_ptr(&path);
	p->saved_bytes = st.st_size;
	p->max_bytes = size;
	return p;
}

void img_partial_close(struct img_partial *p, bool keep)
{
	if (p == NULL)
		return;
	if (!keep && !p->discarded)
		unlink(p->path);
	close(p->fd);
	free(p->path);
	free(p);
}

int img_partial_replay(struct img_partial *p, img_sink sink, void *ctx, struct sw_error *err)
{
	sw_autofree char *block = sw_alloc(BLOCK_BYTES);

	for (int64_t offset = 0; p != NULL && offset < p->saved_bytes;) {
		ssize_t n = pread(p->fd, block, BLOCK_BYTES, offset);
		int rc;

		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return sw_fail_sys(err, n < 0 ? errno : EIO, "can't read %s", p->path);
		rc = sink(ctx, block, (size_t)n, err);
		if (rc < 0)
			return rc;
		offset += n;
	}
	return 0;
}

static void discard_part(struct img_partial *p)
{
	p->discarded = true;
	unlink(p->path);
	/*
	 * Free the space now, because the disk may be full, and unpacking the download needs room
	 * too.
	 */
	(void)!ftruncate(p->fd, 0);
}

void img_partial_append(struct img_partial *p, const void *data, size_t n)
{
	const char *cursor = data;

	if (p == NULL || p->discarded)
		return;
	if ((int64_t)n > p->max_bytes - p->saved_bytes)
		discard_part(p);
	while (n > 0 && !p->discarded) {
		ssize_t written = pwrite(p->fd, cursor, n, p->saved_bytes);

		if (written < 0 && errno == EINTR)
			continue;
		if (written <= 0) {
			discard_part(p);
			break;
		}
		cursor += written;
		n -= (size_t)written;
		p->saved_bytes += written;
	}
}

int64_t img_partial_size(const struct img_partial *p)
{
	return p != NULL ? p->saved_bytes : 0;
}

void img_partial_remove_old(const char *store_dir, int64_t before_ms)
{
	sw_autofree char *dir = sw_asprintf("%s/part", store_dir);
	DIR *d = opendir(dir);

	for (struct dirent *e; d != NULL && (e = readdir(d)) != NULL;) {
		sw_autoclose int fd = *e->d_name == '.' ? -1
							: openat(dirfd(d), e->d_name,
								 O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
		struct stat st;

		if (fd >= 0 && fstat(fd, &st) == 0 &&
		    (int64_t)st.st_mtim.tv_sec * 1000 < before_ms &&
		    flock(fd, LOCK_EX | LOCK_NB) == 0)
			unlinkat(dirfd(d), e->d_name, 0);
	}
	if (d != NULL)
		closedir(d);
}
